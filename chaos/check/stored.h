/* Stored: the invariant `stored-counts-kept`. At rest, a quota has at least what was stored of it, less credits.
 *
 * Each counter has a floor: the cost of the checks that a calm cluster admitted and then had the time to store. What is
 * admitted during a fault is left out, since a merge may take the maximum of two holders. Every refund that was sent
 * lowers the floor, and a reset clears it. Regions that share a cap share its floor. Of a strict cap, they may together
 * have no more left than the floor leaves.
 *
 * It reads only the numbers in answers. No mark, class or state of a node excuses a loss.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_STORED_H
#define HR_CHAOS_CHECK_STORED_H

#include "chaos/check/bounds.h"

struct hr_stored_config {
    const struct hr_key_space *space; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t regions;
    uint32_t skipped_regions; /* a bit for each one whose counts the schedule destroys */
    bool shares_caps;         /* else each region has the whole of a global limit */
    hr_ns epoch;              /* the Unix time at which the run began */
    hr_ns clock_error;        /* of any region's time, at most */
    uint32_t old_regions;     /* of skipped_regions, those that lose no store, but have small pools at an old level */
    bool is_deleted;          /* skipped_regions has all, because the limits are deleted */
};

struct hr_stored_checker;

/* NULL: no memory. */
struct hr_stored_checker *hr_stored_new(const struct hr_stored_config *config);
void hr_stored_free(struct hr_stored_checker *stored);

/* A calm cluster has admitted this check for the first time. */
void hr_stored_admit(struct hr_stored_checker *stored, const struct hr_bounds_query *query);

/* A refund or reset is sent. */
void hr_stored_credit(struct hr_stored_checker *stored, const struct hr_bounds_query *query);

/* Ends a round, which must be long enough to store a change. If all of it was calm, the admissions of the round before
 * raise the floors. Otherwise those of both rounds are dropped. */
void hr_stored_end_round(struct hr_stored_checker *stored, bool was_calm);

/* At rest. All regions must get a peek at the same time. A floor of 0 counts as neither checked nor skipped. */
void hr_stored_judge_peek(struct hr_stored_checker *stored, const struct hr_bounds_query *query,
                          const struct hr_response_decision *decision);
void hr_stored_judge_usage(struct hr_stored_checker *stored, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch, uint64_t used);

#endif
