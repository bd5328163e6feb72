/* Scenario: what `headroom-chaos run` does to a cluster of real nodes, and what must hold all the same. A YAML file,
 * read strictly, as a node's own; the built-in scenarios are such texts too. docs/guides/chaos.md has an example.
 *
 *   cluster: {regions: [eu, us, ap], nodes: 2, delay: 80ms}
 *   cap:     {rate: 900/s, burst: 900, reserve: 20%}        # one limit over all regions
 *   load:    600/s                                          # against the cap, in each region
 *   lasts:   60s
 *   faults:
 *     - {at: 15s, for: 30s, cut: us}
 *   expect:  {reserve: 90%, answers: 99%, heals: 20s}
 *
 * Thread: any. Memory: one struct of plain data, the caller's; it is some 20 KiB. */
#ifndef HR_CHAOS_LIVE_SCENARIO_H
#define HR_CHAOS_LIVE_SCENARIO_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "chaos/sim/plan/notation.h"
#include "cli/local/local_links.h"
#include "cli/local/local_plan.h"
#include "limiter/policy/amount_text.h"
#include "limiter/policy/limit.h"
#include "node/config/doc/doc_yaml.h"
#include "node/text/problem.h"

#define HR_SCENARIO_FAULTS_MAX 64
#define HR_SCENARIO_STRIKES_MAX 1024 /* of all faults: one that repeats strikes often */
#define HR_SCENARIO_TEXT_BYTES_MAX 255
#define HR_SCENARIO_LASTS_NS_MAX (3600 * HR_NS_PER_S)
#define HR_SCENARIO_STEP_DAYS_MAX 40

enum hr_live_fault_kind {
    HR_LIVE_FAULT_CUT,       /* a region: nothing passes between it and a peer, or all others */
    HR_LIVE_FAULT_ONE_WAY,   /* the simulator's name for the next */
    HR_LIVE_FAULT_MUTE,      /* the same for only what it sends */
    HR_LIVE_FAULT_DEAF,      /* the same for only what it receives */
    HR_LIVE_FAULT_DEAD_FLOW, /* a region: one of its connections to another loses all packets */
    HR_LIVE_FAULT_BANDWIDTH, /* between all regions, each way */
    HR_LIVE_FAULT_DELAY,     /* the same */
    HR_LIVE_FAULT_LOSS,      /* the same */
    HR_LIVE_FAULT_STARVE,    /* a region: its nodes pause in turn (chaos/world/starve.h) */
    HR_LIVE_FAULT_FLOOD,     /* a region: it gets more checks than it can decide (run_flood.h) */
    HR_LIVE_FAULT_KILL,      /* a node, with SIGKILL; it is started again when the fault is over */
    HR_LIVE_FAULT_STOP,      /* a node, with SIGTERM; the same */
    HR_LIVE_FAULT_PAUSE,     /* a node, with SIGSTOP, until SIGCONT */
    HR_LIVE_FAULT_FILL,      /* a node's disk, a small one of its own, is full */
    HR_LIVE_FAULT_SLOW,      /* each sync of a node's disk takes longer */

    HR_LIVE_FAULT_ABORT, /* a node is paused, and connections to its gossip port are reset before it can accept them */
    HR_LIVE_FAULT_MOVE,  /* a node is killed, and starts at another gossip address when the fault is over */
    HR_LIVE_FAULT_STALE_DNS,  /* a node's name keeps its address */
    HR_LIVE_FAULT_SILENT_DNS, /* queries for a node's name get no answer */

    HR_LIVE_FAULT_STEP_WALL, /* a node's wall clock is stepped, and later stepped back */
    HR_LIVE_FAULT_CLOCK,     /* a node's clocks go wrong by so much, or more and more */
};
#define HR_LIVE_FAULT_COUNT (HR_LIVE_FAULT_CLOCK + 1)

static inline bool hr_deed_is_of_node(enum hr_live_fault_kind deed)
{
    return deed >= HR_LIVE_FAULT_KILL;
}

static inline bool hr_deed_is_cut(enum hr_live_fault_kind deed)
{
    return deed <= HR_LIVE_FAULT_DEAF;
}

static inline bool hr_deed_is_of_clock(enum hr_live_fault_kind deed)
{
    return deed >= HR_LIVE_FAULT_STEP_WALL;
}

const char *hr_deed_name(enum hr_live_fault_kind deed);

struct hr_fault_plan {
    hr_ns at, lasts;    /* lasts 0: to the end */
    hr_ns every, until; /* every 0: it strikes once; else again and again, up to until */
    enum hr_live_fault_kind deed;
    /* A region, a node as us-1, or us-owner: the node that answers for the cap in its region; of delay and loss, how
     * much. What a file does to all nodes of a region is a fault for each of them here. */
    char subject[HR_CONFIG_NAME_BYTES_MAX + 1];
    char argument[HR_CONFIG_NAME_BYTES_MAX + 1]; /* as written: the second word of a cut, step or flood */
    bool is_of_region;                           /* it befalls all nodes of the subject's region */
    struct hr_local_cuts cuts;                   /* of a cut */
    bool has_many_keys;                          /* of a flood; else it is for one spent key */
    uint32_t loss_ppm;                           /* of a loss, as a number */
    uint64_t bits_per_s;                         /* of a bandwidth */
    hr_ns sync_delay;                            /* of a slow disk */
    int64_t steady_ms, wall_ms;                  /* of a clock */
    int32_t drift_ppm;                           /* of both clocks: of each second so many millionths more */
};

/* A cap's bucket is never stored. So for faults of disks and processes all requests may be counted by a second limit,
 * of each region alone, that is stored and never runs out: in the end it must have all that was admitted. */
enum hr_scenario_ledger { HR_SCENARIO_LEDGER_NONE, HR_SCENARIO_LEDGER_PERIODIC, HR_SCENARIO_LEDGER_RESERVED };

/* As a file says it, which for a ledger is its durability. */
const char *hr_scenario_ledger_name(enum hr_scenario_ledger ledger);

/* A global token bucket per customer instead of the one cap, loaded by chaos/check/customers.h. */
struct hr_scenario_customers {
    uint32_t count; /* 0: the scenario has the one cap */
    char rate_text[32];
    struct hr_rate rate;
    uint64_t burst;
    bool is_strict;
    bool is_observed; /* on_partition */
};
#define HR_SCENARIO_CUSTOMERS_MAX 10000000
#define HR_SCENARIO_MASKED_CUSTOMERS_MAX 100000 /* each then has a model */

/* The most wrong decisions of one kind, as a part of what a central limiter admits. */
struct hr_scenario_tolerance {
    bool is_set;
    uint32_t ppm;
};

struct hr_scenario {
    char name[HR_CONFIG_NAME_BYTES_MAX + 1], about[HR_SCENARIO_TEXT_BYTES_MAX + 1];
    char regions[HR_REGION_LIST_BYTES]; /* as --regions takes them */
    uint32_t nodes_each;
    char delay[32]; /* between regions, as written */
    uint32_t loss_ppm;
    uint64_t bits_per_s; /* 0: no bound */
    uint64_t cap_per_second, burst;
    uint32_t reserve_ppm;
    struct hr_scenario_customers customers;
    enum hr_scenario_ledger ledger;
    uint64_t load_per_second; /* in each region */
    hr_ns lasts;
    uint32_t fault_count;
    struct hr_fault_plan faults[HR_SCENARIO_FAULTS_MAX];
    bool has_widened_faults; /* a schedule named single links for a fault that acts on all */
    /* What must hold besides the cap; 0: not asked for. */
    uint32_t reserve_part_ppm; /* of its reserve, each region has at least so much at all times */
    uint32_t answers_ppm;      /* of the requests, so many are answered */
    uint32_t served_ppm;       /* of those during a flood by one key, so many are served (run_load.h) */
    hr_ns heals;               /* after the last fault all is well within this */
    struct hr_scenario_tolerance wrongly_admitted, wrongly_denied;
    bool is_masked; /* the limits hold as if there were no fault, and `status` reports it (run_masked.h) */
};

/* Replaces a scenario's own cluster, except where it is empty or 0. New regions take the faults of those that they
 * replace. */
struct hr_scenario_cluster {
    char regions[HR_REGION_LIST_BYTES];
    uint64_t nodes_each;
};

/* A document, which is freed and may be NULL after its own problem; or a text that problems call `path`. False:
 * *ret_problem says what is wrong. */
HR_MUST bool hr_scenario_read(struct hr_doc *doc, const struct hr_scenario_cluster *cluster,
                              struct hr_scenario *ret_scenario, struct hr_problem *ret_problem);
HR_MUST bool hr_scenario_parse(struct hr_span text, const char *path, struct hr_scenario *ret_scenario,
                               struct hr_problem *ret_problem);

/* Replaces the faults by those of a YAML list. */
HR_MUST bool hr_scenario_set_faults(struct hr_scenario *scenario, struct hr_span list, struct hr_problem *ret_problem);

/* (scenario_schedule.c) Replaces them by those of a simulator's schedule, whose regions have the names of
 * hr_sim_region_name. *ret_end is when the last one ends. */
HR_MUST bool hr_scenario_load_schedule(struct hr_scenario *scenario, const char *path, uint32_t regions, hr_ns *ret_end,
                                       struct hr_problem *ret_problem);

/* The limits file with its cap or its customers' limit, its ledger, and a quota if faults are to be masked. */
void hr_scenario_write_limits(const struct hr_scenario *scenario, FILE *out);

/* The same in other time: when faults strike and how long they last, but not how often those that repeat do. */
void hr_scenario_scale(struct hr_scenario *scenario, hr_ns lasts);

/* One thing to do, and when. */
struct hr_strike_plan {
    hr_ns at;
    uint32_t fault;
    bool is_over;       /* undo what `strike` has done */
    uint32_t strike;    /* of the strikes; its own place where it is no undoing, and no step of a drift */
    int64_t drifted_ms; /* a step of that strike's drift: so far the clocks are to be off now; 0: it is none */
};

/* Clocks that drift are set anew whenever they are off by so much more. */
#define HR_SCENARIO_DRIFT_STEP_MS 1
#define HR_SCENARIO_DRIFT_PPM_MAX 100000

/* What is to be done, in the order of time; what would come after the end is left out, but for undoing. Returns how
 * many; those beyond HR_SCENARIO_STRIKES_MAX are left out. */
uint32_t hr_scenario_strikes(const struct hr_scenario *scenario, struct hr_strike_plan *ret_strikes);

/* Those that come with the program. */
struct hr_scenario_text {
    const char *name;
    struct hr_span text;
};
extern const struct hr_scenario_text hr_scenarios[];
extern const uint32_t hr_scenario_count;

#endif
