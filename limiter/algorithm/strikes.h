/* Strikes: the state of one key's penalty. A sliding log of its strikes, and the steps that hold.
 *
 * It is an algorithm, so that it is stored, replicated, handed over and shared between regions like any counter. No
 * limit can name it. Its rule's period is the penalty's `within`; to give anything back clears it.
 *
 * Thread: the caller's. Pure. Conditions as in algorithm.h. */
#ifndef HR_LIMITER_ALGORITHM_STRIKES_H
#define HR_LIMITER_ALGORITHM_STRIKES_H

#include "limiter/algorithm/sliding_log.h"

/* Stored, and apart from HR_ALGORITHM_LIST. */
#define HR_STRIKES ((enum hr_algorithm)15)

/* One step of each kind can hold at a time. */
enum hr_sanction_kind { HR_SANCTION_REDUCES, HR_SANCTION_DENIES, HR_SANCTION_KINDS };

/* A step that was started. */
struct hr_sanction {
    hr_ns ends_at; /* whole milliseconds; 0: none holds */
    uint8_t step;  /* its index in the penalty at the time */
    bool is_block; /* kept apart from the index, which a reload may give to another step */
};

struct hr_strikes {
    struct hr_sliding_log log;
    uint16_t sanctions[HR_SANCTION_KINDS][3]; /* 48 bits each */
};

struct hr_sanction hr_strikes_sanction(const struct hr_strikes *strikes, enum hr_sanction_kind kind);
bool hr_strikes_is_sanctioned(const struct hr_strikes *strikes);

/* Starts the steps that the number of strikes calls for, unless they or higher ones hold: a step is never extended.
 * Call it after strikes were added. True: one was started. */
bool hr_strikes_escalate(struct hr_strikes *strikes, const struct hr_penalty *penalty, struct hr_log_pool *pool,
                         hr_ns now);

/* Takes over those of another copy's steps that are higher. */
void hr_strikes_merge_sanctions(struct hr_strikes *strikes, const struct hr_strikes *other);

#endif
