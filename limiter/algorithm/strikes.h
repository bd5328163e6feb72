/* Strikes: the penalty state of one key, which is a sliding log of its strikes and its active sanctions.
 *
 * It is implemented as an algorithm, so that it is stored, replicated, handed over and shared between regions like any
 * counter. A limit cannot select it. Its rule's period is the penalty's `within`. Any refund clears it.
 *
 * Thread: the caller's. Pure. Preconditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_STRIKES_H
#define HR_LIMITER_ALGORITHM_STRIKES_H

#include "limiter/algorithm/sliding_log.h"

/* At most one sanction of each kind is active. */
enum hr_sanction_kind { HR_SANCTION_REDUCES, HR_SANCTION_DENIES, HR_SANCTION_KINDS };

/* A penalty step that has started. */
struct hr_sanction {
    hr_ns ends_at; /* whole milliseconds; 0: not active */
    uint8_t step;  /* its index in the penalty when it started */
    bool is_block; /* stored separately, because a reload may give the index to another step */
};

struct hr_strikes {
    struct hr_sliding_log log;
    uint16_t sanctions[HR_SANCTION_KINDS][3]; /* 48 bits each */
};

struct hr_sanction hr_strikes_sanction(const struct hr_strikes *strikes, enum hr_sanction_kind kind);
bool hr_strikes_is_sanctioned(const struct hr_strikes *strikes);

/* Call after adding strikes. Starts each step whose threshold is reached, unless that step or a higher one is active,
 * so a sanction is never extended. Returns true if a step was started. */
bool hr_strikes_escalate(struct hr_strikes *strikes, const struct hr_penalty *penalty, struct hr_log_pool *pool,
                         hr_ns now);

/* Adopts the sanctions of another copy that are higher than this one's. */
void hr_strikes_merge_sanctions(struct hr_strikes *strikes, const struct hr_strikes *other);

#endif
