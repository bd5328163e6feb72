/* Run: a scenario on a cluster of real processes on loopback: started, loaded, struck, healed, held against what it
 * promises, and stopped.
 *
 * The cap. Over any time t a cap of rate R and burst B admits R t + B, over all regions together. Two faults may add
 * to that, by so much and no more: a node that is killed may have forgotten what it admitted just before
 * (docs/reference/guarantees.md, durability periodic), and a clock that jumps ahead refills what that time refills.
 *
 * Thread: the main one; the load has its own (chaos/live/run_load.h). Memory: one struct, the caller's, of some 200
 * KiB; heap for what is counted, which run->load has when hr_run is done: the caller frees it, and
 * run->central.results. */
#ifndef HR_CHAOS_LIVE_RUN_H
#define HR_CHAOS_LIVE_RUN_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/rng.h"
#include "chaos/live/packets.h"
#include "chaos/live/run_bounds.h"
#include "chaos/live/run_flood.h"
#include "chaos/live/run_gossip.h"
#include "chaos/live/run_load.h"
#include "chaos/live/run_masked.h"
#include "chaos/live/scenario.h"
#include "chaos/live/syncs.h"
#include "chaos/report/comparison.h"
#include "chaos/world/starve.h"
#include "cli/local/local_links.h"
#include "cli/local/local_run.h"
#include "node/net/clock.h"
#include "rpc/api/params.h"
#include "rpc/msgpack/json_writer.h"

/* The last phase is called `after` here. */
extern const char *const hr_run_phase_names[HR_PHASE_COUNT];

struct hr_run_phase {
    const char *name;
    const struct hr_histogram *latency;
    hr_ns from, to;
    struct hr_run_slot regions[HR_LOCAL_REGIONS_MAX]; /* by the plan's order */
    uint64_t admitted, bound;                         /* of all regions; what the cap allows for the phase by itself */
};

#define HR_RUN_CHECKS_MAX 16

struct hr_run_check {
    const char *name;
    char bound[64], measured[64]; /* in words */
    char example[256];            /* of a violation; may be empty */
    bool is_held;
};

/* Belongs to the load's thread until the load is stopped. */
struct hr_run_central {
    struct hr_central *limiter;
    struct hr_rng rng;
    struct hr_clock clock; /* as the nodes have it */
    struct hr_comparisons results;
    uint32_t (*pending)[HR_PHASE_COUNT]; /* of each key: requests that were due, and have no decision */
};

struct hr_run_starve {
    uint32_t region;
    struct hr_starve turns;
    struct hr_starve_pause next;
    bool has_next;
};

struct hr_run {
    /* To be set before, as is local.plan. */
    struct hr_scenario scenario;
    const char *limits_path;             /* NULL: the scenario's own limit */
    const struct hr_limits_file *limits; /* of that file, or as hr_scenario_write_limits gives them */
    const struct hr_traffic *traffic;    /* NULL: the scenario's own load */
    const char *command;                 /* that repeats it */
    const char *folder; /* for the cluster's files; NULL: a temporary one, which is removed where all went well */
    bool is_quiet;      /* prints no line for each strike */
    bool is_faketime;   /* nodes' wall clocks go wrong by libfaketime, instead of by the nodes' own word */
    bool has_failover;  /* the load avoids nodes that are down, and a `stop` waits until all nodes serve */
    bool ends_by_kill;  /* which saves the seconds that a whole cluster takes to stop */
    /* Optional: replaces the nodes' files once their ports are known. Returns an exit status. */
    int (*configure)(const void *user, const struct hr_local *local);
    const void *user;
    struct hr_run_net {
        bool is_own; /* a network of its own, where faults act on packets; else they are the relays' */
        struct hr_local_links links;
        struct hr_packets *packets;
    } net; /* the rest of it: none */

    struct hr_local local;
    bool has_disk[HR_LOCAL_NODES_MAX]; /* a small one is mounted for its data */
    struct hr_syncs syncs;
    struct hr_run_name names[HR_LOCAL_NODES_MAX];
    struct hr_run_load *load;
    uint64_t avoided; /* the nodes that the load avoids */
    struct hr_run_central central;
    struct hr_run_masked masked;
    struct hr_run_bounds bounds;
    struct hr_run_floods floods;
    bool is_in_force[HR_SCENARIO_FAULTS_MAX]; /* of each fault of the network */
    uint32_t strike_count;
    struct hr_strike_plan strikes[HR_SCENARIO_STRIKES_MAX];
    struct {
        uint32_t node; /* node_count: of none */
        hr_ns at;
    } struck[HR_SCENARIO_STRIKES_MAX];                    /* what the strike of that place did */
    hr_ns done_at[HR_SCENARIO_STRIKES_MAX];               /* when each of `strikes` had been carried out */
    struct hr_run_starve starves[HR_SCENARIO_FAULTS_MAX]; /* of each fault */
    hr_ns starved_until[HR_LOCAL_NODES_MAX];              /* 0: `starve` has not paused it */
    bool is_paused[HR_LOCAL_NODES_MAX];                   /* by `pause` or `abort` */
    struct hr_histogram latency[HR_PHASE_COUNT];
    hr_ns healed;                           /* how long after the last fault all was well; -1: it was not */
    uint64_t ledgers[HR_LOCAL_REGIONS_MAX]; /* what each has counted in the end; 0 where nobody can tell */

    uint32_t phase_count, check_count;
    struct hr_run_phase phases[HR_PHASE_COUNT];
    struct hr_run_check checks[HR_RUN_CHECKS_MAX];
};

/* HR_EXIT_DONE: all checks were held. HR_EXIT_FAILED: not, and run->checks tell which; or it was told to stop, and
 * there are none. HR_EXIT_INVALID, HR_EXIT_UNREACHABLE: it could not be run, and why was printed. */
int hr_run(struct hr_run *run);
bool hr_run_has_held(const struct hr_run *run);

/* For a traffic that fits the run's limits and faults. The scenario's load is the most that it may send. */
struct hr_traffic_plan hr_run_traffic_plan(const struct hr_run *run);

/* (run_disk.c) A disk of HR_RUN_DISK_MIB for each node that the scenario may fill one of: a file system in memory,
 * which only root can mount; else HR_EXIT_UNREACHABLE. Not in its place any more after close. And run->syncs, where
 * it may slow one down: from then on the run stays where it is until the process ends. */
#define HR_RUN_DISK_MIB 32
int hr_run_disks_open(struct hr_run *run);
void hr_run_disks_close(struct hr_run *run);
int hr_run_disk_fill(const struct hr_run *run, uint32_t node);
int hr_run_disk_free(const struct hr_run *run, uint32_t node);

/* (run_net.c) Where run->net.is_own, which open sets if the scenario needs it, this process and its children have the
 * network of packets.h from open on. Only root can have that: else HR_EXIT_UNREACHABLE. To be called before there is
 * any other thread. `region` is that of the fault, if it has one. */
int hr_run_net_open(struct hr_run *run);
int hr_run_net_strike(struct hr_run *run, const struct hr_fault_plan *fault, uint32_t region, bool is_over);

/* (run_net.c) A delay as a scenario has it. */
hr_ns hr_run_delay_of(const char *text);

/* (run_net.c) The links that those of a scenario's faults cut which are in force. */
struct hr_local_cuts hr_run_cuts(const struct hr_scenario *scenario, const bool is_in_force[HR_SCENARIO_FAULTS_MAX]);

/* (run_clock.c) Where run->is_faketime, nodes that are started from open on have a wall clock that is off by what set
 * says, right from the start. Without the library: HR_EXIT_UNREACHABLE. */
int hr_run_clock_open(struct hr_run *run);
int hr_run_clock_set(const struct hr_run *run, uint32_t node, int64_t wall_ms);

/* (run_starve.c) `until` waits for that time of the load, and meanwhile pauses nodes for each `starve` between its
 * begin and its end. It leaves none of them paused, since the next fault may need them. True: the run was told to stop.
 */
void hr_run_starve_begin(struct hr_run *run, const struct hr_strike_plan *strike, uint32_t region);
void hr_run_starve_end(struct hr_run *run, const struct hr_strike_plan *strike);
bool hr_run_starve_until(struct hr_run *run, hr_ns until);

/* (run_failover.c) These do nothing unless run->has_failover. The load avoids a node from `leave` on, until `look`
 * finds that it serves again. `await` goes on looking until the strike may be carried out. */
void hr_run_failover_leave(struct hr_run *run, uint32_t node);
void hr_run_failover_look(struct hr_run *run);
void hr_run_failover_await(struct hr_run *run, const struct hr_strike_plan *strike);

/* (run_central.c) Connects the load's plan to the workload and the central limiter. */
HR_MUST bool hr_run_central_open(struct hr_run *run, struct hr_run_load_plan *plan, struct hr_problem *ret_problem);
void hr_run_central_count_unanswered(struct hr_run *run); /* once the load is stopped */
void hr_run_central_close(struct hr_run *run);

/* The check that the load sends for a key. It may point into `tenant`. */
#define HR_RUN_TENANT_BYTES 24
void hr_run_params(const struct hr_run *run, uint64_t key, char tenant[HR_RUN_TENANT_BYTES],
                   struct hr_params *ret_params);

/* (run_verdict.c) Its phases, in whole slots. */
struct hr_timing hr_run_timing(const struct hr_run *run);

/* Its place in the plan; region_count: there is none of that name. */
static inline uint32_t hr_run_find_region(const struct hr_local_plan *plan, struct hr_span name)
{
    uint32_t i = 0;
    while (i < plan->region_count && !hr_span_equal(hr_span_of(plan->regions[i]), name)) {
        i++;
    }
    return i;
}

/* True if all requests are for the scenario's one cap, whose bound can then be checked. */
static inline bool hr_run_has_cap(const struct hr_run *run)
{
    return run->scenario.customers.count == 0 && run->traffic == NULL;
}

/* Fills in phases and checks from what was counted. */
void hr_run_judge(struct hr_run *run);

/* Requests that were due in it and never got a decision, so that the figures of phases add up to that of the run. */
static inline uint32_t hr_run_unanswered(const struct hr_run_slot *slot)
{
    return slot->offered - slot->due_decided;
}

struct hr_run_slot hr_run_total(const struct hr_run *run);

/* (run_report.c) A strike's title is as `kill us-1` or `cut eu us`. */
#define HR_RUN_TITLE_BYTES 160
void hr_run_strike_title(const struct hr_run *run, const struct hr_strike_plan *strike,
                         char ret_title[HR_RUN_TITLE_BYTES]);
void hr_run_print_strike(const struct hr_run *run, const struct hr_strike_plan *strike);
void hr_run_print_load(const struct hr_run *run, FILE *out); /* one line, which is valid HTML too */
void hr_run_find(const struct hr_run *run, struct hr_findings *ret_findings);
struct hr_caveats hr_run_caveats(const struct hr_run *run);
bool hr_run_is_incomplete(const struct hr_run *run); /* it has an untested limit or a caveat */
void hr_run_print(const struct hr_run *run);
void hr_run_print_json(const struct hr_run *run);
void hr_run_print_checks_json(const struct hr_run *run, struct hr_json *json); /* its members "checks" and "held" */

/* (run_html.c) As a page. */
void hr_run_print_html(const struct hr_run *run, FILE *out);
void hr_run_print_html_sections(const struct hr_run *run, FILE *out); /* for a page of several runs */

#endif
