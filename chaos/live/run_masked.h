/* What a run needs for `expect: {masked: true}`: a dead link or a region's wrong clocks must change no limit's
 * counts (counted.h), must deny no honest customer, and must show in `status`. run_verdict.c makes the checks.
 *
 * All functions but add_gaps do nothing unless the scenario expects this.
 *
 * Thread: the main one, except that note runs on the load's. Memory: heap, until close. */
#ifndef HR_CHAOS_LIVE_RUN_MASKED_H
#define HR_CHAOS_LIVE_RUN_MASKED_H

#include <stdint.h>

#include "base/err.h"
#include "chaos/live/counted.h"
#include "chaos/live/run_load.h"
#include "chaos/report/comparison.h"
#include "cli/local/local_links.h"
#include "node/text/problem.h"

struct hr_run;

struct hr_run_masked {
    struct hr_excuses excuses;
    struct hr_key_space *space;
    struct hr_counted *checker;
    struct hr_counted_result counted;
    bool *has_fallen_back;      /* of each counter */
    uint64_t honest_denials;    /* under 85 %, by limits for which hr_serves_honest_customers holds */
    uint64_t explained_denials; /* the same, but they need no fault */
    char first_denial[256];
    uint32_t looked_for, reported; /* faults that `status` had to name, and did name */
    uint32_t too_short;            /* faults that ended before it had to */
    const char *missing;           /* the kind of a problem that it did not have */
};

/* Strict caps may deny below their limit without any fault. */
static inline bool hr_serves_honest_customers(struct hr_excuses excuses, const struct hr_limit *limit)
{
    return !hr_limit_is_strict(limit) && limit->mode != HR_SHADOW && !hr_is_excused(excuses, limit);
}

/* True if two of the regions have neither a link that works both ways, nor two such links to a third. */
bool hr_run_is_split(const struct hr_local_cuts *cuts, uint32_t regions);

/* Needs the run's strikes. */
HR_MUST bool hr_run_masked_open(struct hr_run *run, struct hr_problem *ret_problem);
void hr_run_masked_close(struct hr_run *run);

/* is_under_85: the comparison with the central limiter has counted it as such a denial. */
void hr_run_masked_note(struct hr_run *run, const struct hr_run_outcome *outcome,
                        const struct hr_response_decision *told, bool is_under_85);

/* Call before the strike at that place of run->strikes. If it ends a fault, looks for its problem in `status`. */
void hr_run_masked_look(struct hr_run *run, uint32_t place);

/* Adds what the checks could not judge. */
void hr_run_masked_add_gaps(const struct hr_run *run, struct hr_findings *findings);

#endif
