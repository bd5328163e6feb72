/* Hot block: units of another node's counter that this node may spend alone for a short time, with an estimate of the
 * counter's level (docs/internals/adr/0024-hot-counters.md). region/hot/holder.h requests and returns blocks.
 *
 * A block of an exhausted counter has no units. Its level is then a lower bound of what the counter has spent, so a
 * request that does not fit it can be denied locally.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_HOT_BLOCK_H
#define HR_LIMITER_HOT_BLOCK_H

#include "base/minmax.h"
#include "limiter/algorithm/gcra.h"
#include "limiter/limiter.h"
#include "limiter/policy/terms.h"

/* A counter's level at one instant, as its owner reports it. */
struct hr_hot_level {
    uint64_t remaining;
    struct hr_u128 debt; /* of a bucket, in the unit of gcra.h */
    int64_t reset_ms;    /* of a window or quota */
};

/* The terms (policy/terms.h) of all requests that a block decides. Their costs may differ. */
struct hr_hot_terms {
    uint8_t override, anchor_day;
};

static inline struct hr_hot_terms hr_hot_terms_of(const struct hr_terms *terms)
{
    return (struct hr_hot_terms){terms->override, terms->anchor_day};
}

/* True if a block with these terms may decide a counter with those. */
static inline bool hr_hot_terms_cover(struct hr_hot_terms own, const struct hr_terms *terms)
{
    return terms->override == own.override && terms->anchor_day == own.anchor_day && terms->options == 0 &&
           !terms->has_amount && !(terms->has_cost && terms->cost == 0);
}

static inline const struct hr_rule *hr_hot_rule(struct hr_hot_terms terms, const struct hr_limit *limit)
{
    return hr_terms_rule(&(struct hr_terms){.override = terms.override}, limit);
}

/* A zero-filled block decides nothing. */
struct hr_hot_block {
    struct hr_id128 counter;
    hr_ns valid_until;
    uint64_t granted, spent; /* since the block was opened */
    uint64_t promised;       /* to two-phase commits in progress, which spend when they commit */
    uint64_t demanded;       /* units requested, admitted or not; the holder clears this and the next two */
    uint64_t largest_cost;
    bool has_denied;
    struct hr_hot_terms terms;
    bool is_exhausted;
    struct hr_gcra bucket; /* the level of a bucket */
    uint64_t remaining;    /* the level of a window or quota, as of level_at */
    int64_t reset_ms;
    hr_ns level_at;
    int64_t lag_ms; /* the owner may have read the level up to this long after level_at */
    hr_ns heard_at; /* when the owner last told of the level, in a grant or a denial */
};

enum hr_hot_verdict { HR_HOT_ASK_OWNER, HR_HOT_ADMIT, HR_HOT_DENY };

/* True if counters of this limit (an index into the current set) may be hot (hr_limit_why_not_hot). Two nodes compare
 * the digest of its numbers, or of a tier's, to check that they mean the same limit. */
bool hr_limiter_may_be_hot(const struct hr_limiter *limiter, uint32_t limit);
uint64_t hr_hot_digest(const struct hr_rule *rule);

/* Convert between a limit of the current set and its index. */
const struct hr_limit *hr_limiter_limit(const struct hr_limiter *limiter, uint32_t limit);
uint32_t hr_limiter_limit_index(const struct hr_limiter *limiter, const struct hr_limit *limit);

/* A level that the owner read no earlier than `asked_at`, when it knew of `spent` units of this block. */
struct hr_hot_update {
    struct hr_hot_level level;
    uint64_t spent;
    hr_ns asked_at;
};
void hr_hot_block_set_level(struct hr_hot_block *block, const struct hr_rule *rule, const struct hr_hot_update *update,
                            hr_ns now);

/* `cost` is 1 or more, here and below. */
enum hr_hot_verdict hr_hot_block_judge(const struct hr_hot_block *block, const struct hr_limit *limit, uint64_t cost,
                                       hr_ns now);

static inline void hr_hot_block_note_demand(struct hr_hot_block *block, uint64_t cost)
{
    if (block->demanded < HR_COST_MAX) {
        block->demanded = block->demanded + cost;
    }
    block->largest_cost = hr_max(block->largest_cost, cost);
}

/* presume lowers only the level, for a request that goes to the owner of an exhausted bucket. It takes one unit of a
 * cost that fits, because the owner may deny that cost and have room for any smaller one. unpresume undoes that. */
void hr_hot_block_presume(struct hr_hot_block *block, const struct hr_rule *rule, uint64_t cost, hr_ns now);
void hr_hot_block_unpresume(struct hr_hot_block *block, const struct hr_rule *rule, hr_ns now);

/* In place of unpresume, if the request was admitted. Takes the rest of its cost, unless the owner has told of a level
 * since `asked_at`, which may include that cost. */
void hr_hot_block_note_admission(struct hr_hot_block *block, const struct hr_rule *rule, uint64_t cost, hr_ns asked_at);

struct hr_hot_denial {
    uint64_t cost;
    int64_t retry_after_ms; /* the owner's, with jitter */
    hr_ns asked_at;         /* the owner decided no sooner */
};

/* In place of unpresume, if the owner lacked the cost. The level stays as low as the owner's wait proves it to be, but
 * lower by at most one unit than it was before. */
void hr_hot_block_note_denial(struct hr_hot_block *block, const struct hr_limit *limit,
                              const struct hr_hot_denial *denial, hr_ns now);

/* Spend a cost that was judged HR_HOT_ADMIT, or deny one that was judged HR_HOT_DENY and return retry_after_ms. Both
 * count in the limit's statistics. */
void hr_limiter_spend_block(struct hr_limiter *limiter, struct hr_hot_block *block, uint32_t limit, uint64_t cost,
                            hr_ns now);
int64_t hr_limiter_deny_by_block(struct hr_limiter *limiter, struct hr_hot_block *block, uint32_t limit, uint64_t cost,
                                 hr_ns now);

/* Call before the cost is spent: these give a row's `warning` and `reached` by the block's level. */
uint8_t hr_hot_block_warning(const struct hr_hot_block *block, const struct hr_limit *limit, uint64_t cost, hr_ns now);
uint8_t hr_hot_block_reached(const struct hr_hot_block *block, const struct hr_limit *limit, hr_ns now);

/* Sets the row's remaining and reset_after_ms. */
void hr_hot_block_report(const struct hr_hot_block *block, const struct hr_rule *rule, hr_ns now, struct hr_row *row);

/* The blocks that decide some counters of one check. None of them is judged HR_HOT_ASK_OWNER. */
struct hr_hot_plan {
    uint32_t count;
    struct hr_hot_block *blocks[HR_PREPARED_TOUCHED_MAX];
};

/* As hr_limiter_check_prepared, but the plan's counters are decided by their blocks, all or nothing with the request's
 * other counters. The request is not a peek. `plan` may be NULL. */
HR_MUST enum hr_err hr_limiter_check_planned(struct hr_limiter *limiter, const struct hr_request *request,
                                             const struct hr_prepared *prepared, const struct hr_hot_plan *plan,
                                             struct hr_now now, struct hr_decision *ret_decision);

/* --- internal to the limiter --- */

struct hr_resolved;

/* The counters of a request that blocks decide. */
struct hr_hot_rows {
    uint32_t count;
    struct hr_hot_row {
        struct hr_hot_block *block;
        const struct hr_limit *limit;
        uint32_t row; /* its index in the decision */
    } at[HR_PREPARED_TOUCHED_MAX];
};

/* Moves the counters that have a block out of `resolved`. False if the block of an enforced limit denies. */
bool hr_hot_set_aside(const struct hr_hot_plan *plan, struct hr_resolved *resolved, struct hr_hot_rows *ret_rows);

/* After the other counters have been decided: spends from the blocks if the request is admitted, and adds their rows.
 */
void hr_hot_add_rows(struct hr_limiter *limiter, const struct hr_hot_rows *rows, const struct hr_request *request,
                     struct hr_decision *decision);

#endif
