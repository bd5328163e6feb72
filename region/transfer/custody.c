#include "region/transfer/custody.h"

bool hr_custody_may_move(enum hr_custody_state from, enum hr_custody_state to)
{
    switch (to) {
    case HR_CUSTODY_NONE:
    case HR_CUSTODY_KEPT:
    case HR_CUSTODY_UNASKED:
    case HR_CUSTODY_UNSENT:
        return true;
    case HR_CUSTODY_ASKED:
        return from == HR_CUSTODY_UNASKED;
    case HR_CUSTODY_SENT:
        return from == HR_CUSTODY_UNSENT;
    case HR_CUSTODY_REFUSED:
        return from == HR_CUSTODY_KEPT || from == HR_CUSTODY_ASKED || from == HR_CUSTODY_SENT;
    case HR_CUSTODY_ACCEPTED:
        return from == HR_CUSTODY_ASKED || from == HR_CUSTODY_SENT;
    case HR_CUSTODY_WAITING:
        return from == HR_CUSTODY_SENT || from == HR_CUSTODY_ACCEPTED;
    }
    return false;
}

/* A legacy history is believed to have redundant counters. Otherwise each step of a rolling upgrade would merge them,
 * and so undo refunds. */
bool hr_custody_is_covered(const struct hr_custody *custody, struct hr_replication_id holder)
{
    const bool is_same_history = hr_replication_id_is_known(holder) && holder.history == custody->id.history;
    if (custody->kind == HR_CUSTODY_REDUNDANT) {
        return is_same_history || (holder.history & HR_HISTORY_LEGACY) != 0;
    }
    return is_same_history && holder.crash == custody->id.crash;
}
