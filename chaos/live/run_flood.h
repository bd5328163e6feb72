/* The fault `flood`: more checks than a region can decide, beside the run's own load.
 *
 * A flood is a closed loop with as many requests in flight as a node accepts, so it is an overload on any machine. Its
 * checks are for a limit that is added at run time. Some are for keys that were spent before the run's load.
 *
 * Thread: the main one; each flood has its own while it lasts. Memory: heap, from begin to end. */
#ifndef HR_CHAOS_LIVE_RUN_FLOOD_H
#define HR_CHAOS_LIVE_RUN_FLOOD_H

#include <stdint.h>

#include "base/units.h"
#include "chaos/live/scenario.h"

struct hr_run;
struct hr_flood;

struct hr_flood_counts {
    uint64_t answers;
    uint64_t inexact;                       /* errors, refusals and degraded decisions */
    uint64_t spent_answers, spent_admitted; /* for the spent keys */
};

/* Of the nodes' first threads: time on a processor, and time that they waited for one. */
struct hr_flood_cpu {
    uint64_t running_ns, waiting_ns;
};

struct hr_run_floods {
    struct hr_flood *running[HR_SCENARIO_FAULTS_MAX]; /* of each fault */
    uint32_t spent_keys;                              /* in all regions; 0: the scenario has no flood */
    hr_ns spent_at;                                   /* on the steady clock */
    uint64_t refilled;                                /* what those keys had regained when the last flood ended */
    struct hr_flood_counts counts;                    /* of the floods that have ended */
    struct hr_flood_cpu cpu;                          /* during those by one key */
    bool is_served_skipped;                           /* the verdict has left that check out */
};

/* Those with an int return an exit status, and have printed why. */

/* Adds the limit, and spends its keys in one region. */
int hr_run_flood_prepare(struct hr_run *run, uint32_t region);

/* Floods those nodes of the region that can be reached now. */
int hr_run_flood_begin(struct hr_run *run, uint32_t fault, uint32_t region);

/* Does nothing if the fault has no flood running. */
void hr_run_flood_end(struct hr_run *run, uint32_t fault);

#endif
