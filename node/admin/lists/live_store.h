/* Live store: keeps the live tables (list edits, run-time overrides) and the state of the signals across restarts.
 *
 * A record of HR_RECORD_LIST or HR_RECORD_OVERRIDE is one segment's entries. The one record of HR_RECORD_SIGNAL is the
 * wall time at which it was written (8 bytes), and the last change of each signal (limiter/signal/live_codec.h).
 *
 * Thread: the first worker's, or any while the others stand still. */
#ifndef HR_NODE_ADMIN_LISTS_LIVE_STORE_H
#define HR_NODE_ADMIN_LISTS_LIVE_STORE_H

#include "node/admin/control.h"

/* Waits until the tables are stored. After an error, a later turn tries again. */
HR_MUST enum hr_err hr_live_store_save(struct hr_control *control);

/* The same for a call that has changed a table. False: it has packed the error. */
HR_MUST bool hr_live_store_confirm(struct hr_control *control, uint64_t msgid, struct hr_packer *out);

/* Gives the store what has changed, without waiting. To be called in each turn. */
void hr_live_store_turn(struct hr_control *control, struct hr_now now);

/* At start, once the limits are loaded: a record of one of these kinds. HR_E_CORRUPT: it is none. */
HR_MUST enum hr_err hr_live_store_restore(struct hr_control *control, const struct hr_record *record,
                                          struct hr_now now);

#endif
