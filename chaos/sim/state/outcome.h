/* Outcome: what a run has counted and found. */
#ifndef HR_CHAOS_SIM_STATE_OUTCOME_H
#define HR_CHAOS_SIM_STATE_OUTCOME_H

#include <stdint.h>

#include "base/histogram.h"
#include "base/units.h"
#include "chaos/check/central.h"
#include "chaos/check/check.h"
#include "chaos/check/tally.h"
#include "chaos/sim/plan/schedule.h"
#include "chaos/world/net.h"
#include "chaos/world/place.h"
#include "region/hot/grantor.h"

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
    struct hr_excused excused[HR_EXCUSE_COUNT];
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

#endif
