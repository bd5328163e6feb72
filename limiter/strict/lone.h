/* Lone counters: a region that knows no other counts a strict cap in ordinary cells, and one of several counts it in a
 * ledger (region/global/strict/keeper/cap_ledger.h). These functions carry a counter's usage between the two forms.
 * Sliding windows and concurrency use cells in both.
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_STRICT_LONE_H
#define HR_LIMITER_STRICT_LONE_H

#include "limiter/limiter.h"
#include "limiter/persist/range.h"

struct hr_lone_usage {
    struct hr_id128 id;
    uint32_t number; /* hr_cap.number */
    bool is_bucket;
    int64_t label, spent; /* of a quota or fixed window */
    int64_t level;        /* of a bucket, in the units of a share (share.h) */
    hr_ns age_ns;         /* of that level */
};

/* Called with the usage of a cell. Returns true to have the cell emptied. */
typedef bool hr_lone_visit(void *context, const struct hr_lone_usage *usage);

/* In a limiter with allocations: visits the cells of a range that a lone node has left. */
void hr_lone_visit_range(struct hr_limiter *limiter, struct hr_range range, hr_lone_visit *visit, void *context,
                         struct hr_now now);

/* A global limit that has dormant cells (persist/dormant.h). They do not tell its cap number. */
struct hr_lone_dormant {
    uint64_t name_id;
    bool is_waking; /* the limit is in force again */
};

/* Iterates over such limits, of which one may appear several times. *cursor starts at 0. False at the end. */
bool hr_lone_next_dormant(const struct hr_limiter *limiter, uint32_t *cursor, struct hr_lone_dormant *ret_dormant);

/* The name_id of the loaded strict cap with this number; 0 if there is none. O(limits). */
uint64_t hr_lone_name_id(const struct hr_limiter *limiter, uint32_t number);

/* In a limiter without allocations: replaces the counter's usage. A copy is saved only when this node takes it over.
 * Nothing happens if the window is not the current one, or there is no room. False: the limit is unknown. */
bool hr_lone_set(struct hr_limiter *limiter, const struct hr_lone_usage *usage, bool is_copy, struct hr_now now);

/* The tokens that the bucket lacks now, rounded up. */
uint64_t hr_lone_spent_of_bucket(const struct hr_lone_usage *usage, const struct hr_rule *rule);

#endif
