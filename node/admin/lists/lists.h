/* Lists and signals at run time: their methods, their part of `status`, and their storage. For the admin methods and
 * the daemon.
 *
 * Thread: see node/admin/control.h. */
#ifndef HR_NODE_ADMIN_LISTS_LISTS_H
#define HR_NODE_ADMIN_LISTS_LISTS_H

#include "node/admin/control.h"

/* --- live_api.c ---
 * Live API: the methods signals.set, lists.add and lists.remove. */

void hr_live_api_set_signal(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                            struct hr_now now, struct hr_packer *out);

/* For either list method. Answers when the change is in this node's store. */
void hr_live_api_change_list(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                             struct hr_now now, struct hr_packer *out);

/* --- live_status.c ---
 * Live status: the signals and the lists in `status`, and changes of signals in the log. */

/* Each packs nil where the policy has none. */
void hr_pack_signals_status(struct hr_core *first, hr_ns now, struct hr_packer *out);
void hr_pack_lists_status(struct hr_core *first, const struct hr_policy *policy, struct hr_wall now,
                          struct hr_packer *out);

/* Logs each breaker whose state has changed, and each gauge that has come or gone stale. To be called in each turn of
 * the first worker; the others need not stand still. */
void hr_live_log_turn(struct hr_control *control, hr_ns now);

/* --- live_store.c ---
 * Live store: keeps the live tables (list edits, run-time overrides) and the state of the signals across restarts.
 *
 * A record of HR_RECORD_LIST or HR_RECORD_OVERRIDE is one segment's entries. The one record of HR_RECORD_SIGNAL is the
 * wall time at which it was written (8 bytes), and the last change of each signal (limiter/signal/live_codec.h).
 * Thread: the first worker's, or any while the others stand still. */

/* For a call that has changed a table: waits until the tables are stored. False: it has packed the error, and a later
 * turn tries again. */
HR_MUST bool hr_live_store_confirm(struct hr_control *control, uint64_t msgid, struct hr_packer *out);

/* Gives the store what has changed, without waiting. To be called in each turn. */
void hr_live_store_turn(struct hr_control *control, struct hr_now now);

/* At start, once the limits are loaded: a record of one of these kinds. HR_E_CORRUPT: it is none. */
HR_MUST enum hr_err hr_live_store_restore(struct hr_control *control, const struct hr_record *record,
                                          struct hr_now now);

#endif
