/* The check `bounds`: each of a user's limits keeps what docs/reference/guarantees.md and docs/internals/caps.md
 * promise under the run's faults.
 *
 * Admissions are recorded during the run. Afterwards each counter's are replayed into a model (chaos/check/model.h)
 * whose capacity is the bound, except those that a fault excuses (run_excuses.c). The model takes a request when it
 * was sent and is asked when it was answered, so a slow machine raises no alarm.
 *
 * Thread: the main one; `note` on the load's. Memory: heap, until close. */
#ifndef HR_CHAOS_LIVE_RUN_BOUNDS_H
#define HR_CHAOS_LIVE_RUN_BOUNDS_H

#include "chaos/check/key_space.h"
#include "chaos/live/run_load.h"
#include "node/config/limits/limits.h"

struct hr_run;

struct hr_admission {
    uint32_t counter, region;
    uint32_t domain; /* the region of a regional limit; else 0 */
    uint64_t cost;
    hr_ns sent, answered;
};

struct hr_run_bounds {
    hr_ns flush_ns; /* may be set before: the nodes' storage.flush_interval, if it is not the default */

    struct hr_key_space *space; /* NULL: the run has no traffic, and nothing is judged */
    struct hr_admission *admissions;
    uint32_t admission_count;
    struct hr_bounded_counter {
        bool was_degraded, is_violated;
    } *counters;
    struct hr_wall start;
    hr_ns slowest_ns; /* of all answers */

    uint32_t judged, violated; /* limits */
    char example[256];
    char unjudged[HR_NOTE_BYTES];    /* the names of the other enforced limits */
    bool is_unjudged[HR_LIMITS_MAX]; /* the same limits, by their index in the file */
};

HR_MUST bool hr_run_bounds_open(struct hr_run *run, struct hr_problem *ret_problem);
void hr_run_bounds_note(struct hr_run *run, const struct hr_run_outcome *outcome,
                        const struct hr_response_decision *told, bool is_under_85);
void hr_run_bounds_judge(struct hr_run *run);
void hr_run_bounds_close(struct hr_run *run);

/* --- run_excuses.c: what the run's faults allow --- */

/* How many parts of the cluster may each admit the whole limit. 0: these faults leave it without a simple bound. */
uint32_t hr_run_sides(const struct hr_run *run, const struct hr_limit *limit);

/* True if a crash may have lost the admission, or if it came before the regions could notice a fault. */
bool hr_run_excuses_admission(const struct hr_run *run, const struct hr_limit *limit,
                              const struct hr_admission *admission);

/* True if the limit may deny a key that is well below it, in an answer that is not degraded. */
bool hr_run_excuses_denials(const struct hr_run *run, const struct hr_limit *limit);

/* How long a report of usage may have taken to reach another region. */
hr_ns hr_run_report_time(const struct hr_run *run);

/* By how much a region's time may differ from this program's, as far as the limit depends on it. */
hr_ns hr_run_clock_error(const struct hr_run *run, const struct hr_limit *limit);

#endif
