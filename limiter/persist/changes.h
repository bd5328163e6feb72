/* Changes: what a limiter has yet to save (save.h), besides dirty cells, raises and leases. Private to the limiter. */
#ifndef HR_LIMITER_PERSIST_CHANGES_H
#define HR_LIMITER_PERSIST_CHANGES_H

#include "limiter/persist/debt_log.h"

/* Ring of dropped counters whose stored records are still to be deleted, oldest first. */
#define HR_FORGOTTEN_MAX 65536

struct hr_forgotten {
    struct hr_id128 *ids;
    uint32_t first, count;
};

/* A refresh (save.h): during sweep pass `pass`, stored counters whose HR_CELL_MARK is not `mark` are saved again. */
struct hr_refresh {
    uint16_t mark; /* HR_CELL_MARK or 0 */
    uint32_t pass;
    bool is_running;
};

struct hr_changes {
    struct hr_forgotten forgotten;
    struct hr_debt_log debt_log;
    struct hr_refresh refresh;
    bool wants_flush; /* a penalty began or was lifted: save it before the next regular flush */
    bool has_flipped; /* a cell may have HR_CELL_FLIPPED */
    bool is_loading;  /* the record being applied comes from this node's store */
    bool has_skipped; /* a stored record was not loaded, as for lack of room; a later start may load it */
};

/* If the ring is full, the old record stays until the log is compacted. At worst it overstates spending. */
static inline void hr_forgotten_add(struct hr_forgotten *forgotten, struct hr_id128 counter)
{
    if (forgotten->count < HR_FORGOTTEN_MAX) {
        forgotten->ids[(forgotten->first + forgotten->count++) % HR_FORGOTTEN_MAX] = counter;
    }
}

#endif
