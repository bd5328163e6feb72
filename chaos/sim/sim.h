/* Sim: a whole cluster in one thread, under virtual time, on the library that production links. Clients ask, faults
 * strike by a schedule, and every answer is held against the invariants. First comes a calm phase, then faults, then
 * all is healed and must be well again within a bound.
 *
 * A run is a function of its options: the same options give the same trace hash, on every machine.
 *
 * Thread: one at a time for each run. Memory: heap, and mappings for the nodes. */
#ifndef HR_CHAOS_SIM_SIM_H
#define HR_CHAOS_SIM_SIM_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/histogram.h"
#include "base/units.h"
#include "chaos/check/central.h"
#include "chaos/check/check.h"
#include "chaos/check/tally.h"
#include "chaos/load/traffic.h"
#include "chaos/sim/plan/schedule.h"
#include "chaos/world/net.h"
#include "chaos/world/place.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"
#include "region/hot/grantor.h"
#include "region/layout.h"

struct hr_sim_options {
    uint64_t seed;
    struct hr_sim_shape shape;
    hr_ns lasts_ns; /* all phases together: HR_SIM_NS_MIN to HR_SIM_NS_MAX */
    hr_ns
        start_ns; /* the Unix time at which it begins, HR_SIM_START_NS_MIN to HR_SIM_START_NS_MAX; 0: near a new year */
    uint32_t rps; /* of all clients together, 1 to HR_SIM_RPS_MAX */
    uint32_t keys; /* different values of each attribute that tells counters apart, 1 to HR_SIM_KEYS_MAX */
    hr_ns flush_interval_ns;
    hr_ns urgent_ns;                     /* a spent loose quota is denied everywhere by then; 0: not under faults */
    uint32_t workers;                    /* of each node that is not alone, 1 to HR_SIM_WORKERS_MAX */
    enum hr_layout layout;               /* of all regions */
    bool has_all_ids;                    /* every check has an id */
    uint32_t route_percent;              /* requests whose clients ask who decided the last one like it; 0 to 100 */
    const struct hr_limits_file *limits; /* borrowed */
    const struct hr_traffic *traffic;    /* borrowed; if not NULL, it replaces rps, keys and has_customers */
    bool has_customers;                  /* the customer workload; `keys` is the number of customers */
    bool do_customers_move;              /* they leave a region that has failed */
    bool has_silent_keys;                /* half of the counters get requests only while the cluster is calm */
    bool has_right_clocks;               /* at the start; else they are seconds apart */
    bool has_operator;                   /* required by a schedule with operator actions; needs two nodes in a region */
};

#define HR_SIM_NS_MIN (20 * HR_NS_PER_S)
#define HR_SIM_NS_MAX (INT64_C(100000) * 3600 * HR_NS_PER_S)
#define HR_SIM_START_NS_MIN (INT64_C(946684800) * HR_NS_PER_S)  /* 2000-01-01 */
#define HR_SIM_START_NS_MAX (INT64_C(3471292800) * HR_NS_PER_S) /* 2080-01-01 */
#define HR_SIM_TRAFFIC_FROM_NS (4 * HR_NS_PER_S)                /* by then a cluster has formed */
#define HR_SIM_RPS_MAX 1000000
#define HR_SIM_KEYS_MAX 1000000
#define HR_SIM_CUSTOMERS_MAX 100000

/* Random faults strike in [faults_from, healed_from) of a run of this length. */
struct hr_sim_phases {
    hr_ns faults_from, healed_from;
};
struct hr_sim_phases hr_sim_phases(hr_ns lasts_ns);
struct hr_sim_phases hr_sim_phases_of(const struct hr_schedule *schedule); /* both INT64_MAX if it is empty */

/* A run is cut into so many slots for its timelines. */
#define HR_SIM_SLOTS 240

struct hr_sim_slot {
    uint64_t offered, admitted;             /* costs */
    uint64_t of_region[HR_SIM_REGIONS_MAX]; /* of what was admitted, that by each region */
};

/* The counter of a limit that most requests touch, over all domains together. */
struct hr_sim_timeline {
    uint32_t limit, counter;
    struct hr_sim_slot slots[HR_SIM_SLOTS];
};

/* Of the first answers to checks. */
struct hr_sim_judged {
    uint64_t judged, skipped;
};

struct hr_sim_counts {
    uint64_t asked; /* by clients, each retry too */
    uint64_t admitted, denied;
    uint64_t refused;   /* answered with an error */
    uint64_t lost;      /* no answer: the node was down, or died */
    uint64_t repeated;  /* the first answer again, by id */
    uint64_t degraded;  /* decided by a node that could not ask the owner */
    uint64_t waited;    /* answered only after the store was */
    uint64_t fast_path; /* answered by hr_core_admit */
    uint64_t crashes, syncs, syncs_failed, batches_lost;
    uint64_t events;
    uint64_t audited;                 /* counters of quotas, in the audit at the end of an operator's run */
    uint64_t reports, reports_failed; /* of loose caps, by the nodes that run at the end, since their start */
    struct hr_sim_judged admissions, denials;
    struct hr_grantor_counts hot;
};

/* What one node sent to other nodes and received from them. */
struct hr_sim_traffic {
    uint64_t messages, bytes;
};

struct hr_sim_outcome {
    uint64_t trace;      /* a hash over everything that happened */
    hr_ns ended_at;      /* the end, or where it was stopped at the first violation */
    enum hr_check first; /* violated; HR_CHECK_COUNT: none was */
    struct hr_verdict verdicts[HR_CHECK_COUNT];
    struct hr_sim_counts counts;
    struct hr_bill_tally usage; /* of the audit after the run */
    struct hr_sim_net_counts net;
    struct hr_sim_traffic busiest;     /* the greatest of each number among the nodes */
    uint64_t strikes[HR_STRIKE_COUNT]; /* how often each kind struck */
    struct hr_schedule triggered;      /* when and where the faults with a trigger struck */
    uint32_t untriggered;              /* those that never did */
    struct hr_histogram latency[HR_PHASE_COUNT];
    struct hr_comparisons central; /* its phases follow the schedule, as do those of `latency` */
    uint32_t domains;
    uint32_t timeline_count;           /* at most HR_SIM_TIMELINES_MAX */
    struct hr_sim_timeline *timelines; /* freed by hr_sim_outcome_deinit */
};

#define HR_SIM_TIMELINES_MAX 16

/* Runs to its end, or to its first violation where stops_early says so. False: it could not be run, *ret_problem says
 * why; else *ret_outcome is to be given to deinit. */
HR_MUST bool hr_sim_run(const struct hr_sim_options *options, const struct hr_schedule *schedule, bool stops_early,
                        struct hr_sim_outcome *ret_outcome, struct hr_problem *ret_problem);

void hr_sim_outcome_deinit(struct hr_sim_outcome *outcome);

#endif
