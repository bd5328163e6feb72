/* Decision: the answer to a request, and the one reducer that derives its verdict from its rows. Pure. */
#ifndef HR_LIMITER_DECISION_H
#define HR_LIMITER_DECISION_H

#include "base/hash.h"
#include "limiter/policy/limit.h"

enum hr_action { HR_ALLOW, HR_DELAY, HR_DENY };

/* One limit that the request touched. */
struct hr_row {
    const struct hr_limit *limit;
    bool allowed;            /* would this limit alone admit? */
    bool has_lease;          /* a concurrency limit that granted slots */
    bool wants_share;        /* a global cap denies, and this region holds less than the whole of it */
    bool is_shared;          /* a strict cap over several regions: `elsewhere` is set */
    struct hr_id128 counter; /* its identity */
    uint64_t remaining;
    uint64_t elsewhere;     /* of a strict cap: the part of `remaining` that other regions are believed to hold */
    int64_t retry_after_ms; /* 0 if allowed, HR_NEVER_MS if no wait helps */
    int64_t reset_after_ms;
    struct hr_id128 lease;
};

struct hr_decision {
    bool allowed;
    enum hr_action action;
    const struct hr_limit *decided_by; /* the first enforced limit that denies, or NULL */
    int64_t retry_after_ms;
    int64_t delay_ms;
    uint32_t row_count;
    struct hr_row rows[HR_TOUCHED_MAX];
};

/* Sets the verdict from the rows, which are in the file's order. The first enforced limit that denies decides, and the
 * longest wait counts. delay_ms is the longest delay of an enforced limit; it applies only if none denies. */
static inline void hr_decision_reduce(struct hr_decision *decision, int64_t delay_ms)
{
    const struct hr_limit *denier = NULL;
    int64_t wait_ms = 0;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        if (row->allowed || row->limit->mode == HR_SHADOW) {
            continue;
        }
        denier = denier == NULL ? row->limit : denier;
        if (wait_ms != HR_NEVER_MS && (row->retry_after_ms == HR_NEVER_MS || row->retry_after_ms > wait_ms)) {
            wait_ms = row->retry_after_ms;
        }
    }
    decision->allowed = denier == NULL;
    decision->decided_by = denier;
    decision->retry_after_ms = wait_ms;
    decision->delay_ms = denier == NULL ? delay_ms : 0;
    decision->action = denier != NULL ? HR_DENY : delay_ms > 0 ? HR_DELAY : HR_ALLOW;
}

#endif
