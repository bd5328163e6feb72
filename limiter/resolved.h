/* The state of one request inside the limiter. Each entry point keeps it on its stack and passes it down, so nothing of
 * a request outlives the call. Private to the limiter. */
#ifndef HR_LIMITER_RESOLVED_H
#define HR_LIMITER_RESOLVED_H

#include "limiter/decision.h"
#include "limiter/memory/table.h"
#include "limiter/policy/terms.h"
#include "limiter/policy/version.h"

/* The current effect of a key's penalty (decide/penalty.h). */
struct hr_penalty_effect {
    enum hr_reason reason; /* set during a challenge or block */
    uint32_t to_ppm;       /* set during a `reduce` step; otherwise 0 */
    hr_ns ends_at;         /* of the challenge or block, if any; otherwise of the reduction */
};

/* One counter of a request. Resolving sets the first four members, opening (decide/counter.h) the others. */
struct hr_touched {
    const struct hr_limit *limit;
    struct hr_version *version; /* once open, the variant that applies */
    struct hr_id128 id;
    struct hr_terms terms;
    struct hr_cell *cell;             /* NULL: the counter is not in the table */
    union hr_state fresh;             /* the state of a new counter, or a working copy until the charge */
    union hr_state *state;            /* points to the cell's state, or to `fresh` */
    uint64_t cost;                    /* what the request costs this counter */
    uint64_t logged;                  /* its entry in the shadow log (decide/shadow_log.h); 0: none */
    struct hr_allocation *allocation; /* of a strict cap; otherwise NULL */
    uint64_t twin_spent;              /* of a retry budget's other counter (decide/row.c) */
    struct hr_penalty_effect penalty;
    enum hr_mode mode;
    uint16_t slowed_from; /* once charged: as in hr_taken */
    bool needs_gap;       /* once judged: as in hr_turn (decide/wait.h) */
    bool is_crowded;      /* hot blocks might leave too little for its queue */
    bool is_closed;       /* its amount is 0 */
    bool is_too_late;     /* it has room, but its queue has none, or only after too long a delay */
    bool is_presumed;     /* once it is judged not to fit: only presumed usage of silent regions is the cause */
    bool fits;
    bool is_charged;
};

/* True if the request is denied regardless of the counter's level. */
static inline bool hr_touched_is_barred(const struct hr_touched *touched)
{
    return touched->is_closed || touched->penalty.reason != HR_REASON_NONE;
}

/* Large: leave it uninitialized, for a function of decide/resolve.h to fill. */
struct hr_resolved {
    const struct hr_access_rule *rule; /* the entry of `rules` that applies, or NULL */
    uint32_t count;
    bool draws_room; /* once open: a charge may need a cell, log block, lease or reserve */
    struct hr_touched at[HR_TOUCHED_MAX];
};

/* What the fast path (decide/fast_path.h) can do with a counter. With neither, the general path must decide. */
enum { HR_FAST_READS = 1, HR_FAST_CHARGES = 2 };

#endif
