/* Schedule: which faults strike a simulated cluster, where, and from when until when. It is drawn from a seed, or read
 * from a text that a person may write or keep:
 *
 *     # from_ms  for_ms  kind         where     number
 *       12500    30000   cut          eu us
 *       14000    5000    crash        us-2
 *       20000    60000   loss         eu ap     200000
 *       19000    6000    pause        us        on merge 3 receiver
 *
 * Whatever strikes is undone when its time is over: at every instant the cluster's condition is that of a healthy one,
 * and what the faults of that instant add to it. So any of a schedule's lines may be left out, which is how a failing
 * one is made small. An operator's procedure begins and is undone at those times too, but takes as long as it needs.
 *
 * Thread: one at a time. Memory: heap. */
#ifndef HR_CHAOS_SIM_PLAN_SCHEDULE_H
#define HR_CHAOS_SIM_PLAN_SCHEDULE_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/rng.h"
#include "base/span.h"
#include "base/units.h"
#include "chaos/world/place.h"
#include "node/text/problem.h"

/* HR_STRIKE_ before it in C, name, places, unit of the number or "", what it does */
#define HR_STRIKE_LIST(X)                                                                                       \
    X(CRASH, "crash", 1, "", "the process is killed and later restarted")                                       \
    X(STOP, "stop", 1, "", "the process is stopped cleanly and later restarted")                                \
    X(PAUSE, "pause", 1, "", "the process is paused, as by SIGSTOP; its clocks keep running")                   \
    X(SLOW, "slow", 1, "us", "each request waits this long before the node reads it")                           \
    X(STEP_WALL, "step-wall", 1, "ms", "the wall clock is stepped by up to 40d, and later stepped back")        \
    X(DRIFT, "drift", 1, "ppm", "the steady clock runs too fast, or too slow if negative")                      \
    X(DISK_SLOW, "disk-slow", 1, "ms", "each sync of the disk takes this long")                                 \
    X(DISK_FAIL, "disk-fail", 1, "", "each sync of the disk fails")                                             \
    X(DISK_FULL, "disk-full", 1, "", "the disk is full")                                                        \
    X(CUT, "cut", 2, "", "nothing passes between two places")                                                   \
    X(CUT_ONE_WAY, "cut-one-way", 2, "", "nothing passes from the first place to the second")                   \
    X(LOSS, "loss", 2, "ppm", "packets between two places are lost")                                            \
    X(DELAY, "delay", 2, "ms", "packets between two places take longer")                                        \
    X(TWICE, "twice", 2, "ppm", "packets between two places arrive twice")                                      \
    X(OVERTAKE, "overtake", 2, "ppm", "packets between two places are reordered")                               \
    X(NARROW, "narrow", 2, "B/s", "the bandwidth between two places is limited")                                \
    X(CLOG, "clog", 2, "", "packets between two places are held back until the fault ends")                     \
    X(SWIZZLE, "swizzle", 1, "", "the nodes of a region are clogged one by one, and released in another order") \
    HR_INCIDENT_LIST(X)                                                                                         \
    X(STARVE, "starve", 1, "", "the nodes pause in turn, for 20 to 300 ms each and sometimes together")         \
    X(OVERLOAD, "overload", 1, "calls/s", "each worker is this slow, and gets three times what it can decide")  \
    HR_ACTION_LIST(X)

/* Incidents are faults that are rarer and last longer. A seed draws them apart from the basic faults above. */
#define HR_INCIDENT_LIST(X)                                                                                       \
    X(DEAD_FLOW, "dead-flow", 2, "", "one node's gossip connection to another loses everything, without a reset") \
    X(DEAD_FLOW_RPC, "dead-flow-rpc", 2, "", "the same for one direction of the connection within a region")      \
    X(CONGEST, "congest", 2, "B/s", "packets between two places wait in a bounded queue, in order")               \
    X(DISK_HANG, "disk-hang", 1, "", "no sync of the disk completes until the fault ends")                        \
    X(REBOOT, "reboot", 1, "ms", "a region's nodes stop cleanly together, and return this far apart")             \
    X(POWER_LOSS, "power-loss", 1, "ms", "a region's nodes are killed together, and return this far apart")       \
    X(LOSE_MAJORITY, "lose-majority", 1, "", "a majority of a region is killed, and returns with its stores")     \
    X(WIPE_MAJORITY, "wipe-majority", 1, "", "the same, but it returns with empty stores, 15 s before the end")   \
    X(LIMITS_MISSING, "limits-missing", 1, "", "a new node gets a file that lacks quotas and long rates")         \
    X(LIMITS_LOWER, "limits-lower", 1, "", "a node is restarted with a tenth of its quotas and strict buckets")

/* The same for what an operator does (sim_operator.c). From RESTART on, actions take rolling restarts; from
 * SHORT_MEMORY on they name a region, and from RESTORE on they need a second one. The last two are drawn only on
 * request (transfer_faults.h), and need neither. */
#define HR_ACTION_LIST(X)                                                                                       \
    X(LOSE_STORE, "lose-store", 1, "", "the process is killed, and later restarted with an empty store")        \
    X(RELOAD, "reload", 1, "", "a limit that matches no request is added, until a rollback")                    \
    X(RELOAD_LOWER, "reload-lower", 1, "", "quotas and strict buckets are cut to a tenth, until a rollback")    \
    X(RELOAD_DROP, "reload-drop", 1, "", "quotas and rates over an hour are missing, until a rollback")         \
    X(RELOAD_RENAME, "reload-rename", 1, "", "their names are misspelt, until a rollback")                      \
    X(RELOAD_REKEY, "reload-rekey", 1, "", "their keys are missing, until a rollback")                          \
    X(PUT, "put", 1, "", "limits with the numbers of reload-lower are put, and later reverted")                 \
    X(DELETE, "delete", 1, "", "the limits of reload-drop are deleted, and later reverted")                     \
    X(RESTART, "restart", 1, "", "the nodes are restarted in turn")                                             \
    X(RESTART_DROP, "restart-drop", 1, "", "as reload-drop, but there and back by rolling restarts")            \
    X(WIPE, "wipe", 1, "", "the nodes are restarted in turn, with empty stores")                                \
    X(LATE_SEEDS, "late-seeds", 1, "", "as wipe, but a node reaches no other until the action ends")            \
    X(RESHARD, "reshard", 1, "", "a reload refuses a new shard_by, and the nodes are restarted with that file") \
    X(WIPE_RESHARD, "wipe-reshard", 1, "", "as wipe, but with that file until the node refuses it")             \
    X(ROTATE_KEY, "rotate-key", 0, "", "the authentication key is replaced in three rolling restarts")          \
    X(SHORT_MEMORY, "short-memory", 1, "%",                                                                     \
      "a region has room for this part of the counters on each node, and one stops")                            \
    X(RESTORE, "restore", 1, "", "a region is drained, backed up, wiped and restored")                          \
    X(WEIGHT, "weight", 1, "shares", "all nodes are restarted with this weight for a region, and later with 1") \
    X(RETIRE, "retire", 1, "", "a region is retired and later added again; from 0 ms, it is a new one")         \
    X(LOSE_REGION, "lose-region", 1, "", "a region is killed for good, and later removed with --lost")          \
    X(SMALL_POOLS, "small-pools", 1, "%", "nodes are restarted with room for this part of the counters in use") \
    X(DOWNGRADE, "downgrade", 1, "", "nodes are restarted at protocol level 6; from 0 ms, they begin at it")

enum hr_sim_fault_kind {
#define X(strike, name, places, unit, text) HR_STRIKE_##strike,
    HR_STRIKE_LIST(X)
#undef X
        HR_STRIKE_COUNT,
};

/* Basic faults come first, then incidents, then `starve` and `overload`, then operator actions. The masks have a bit
 * for each kind. None has `overload`, whose flood takes long to simulate: it is drawn only on request. */
#define HR_BASIC_KINDS ((uint32_t)HR_STRIKE_DEAD_FLOW)
#define HR_FAULT_KINDS ((uint32_t)HR_STRIKE_LOSE_STORE)
#define HR_STRIKE_BIT(strike) (UINT64_C(1) << (strike))
#define HR_FAULT_MASK (HR_STRIKE_BIT(HR_STRIKE_OVERLOAD) - 1)
#define HR_BASIC_MASK (HR_STRIKE_BIT(HR_BASIC_KINDS) - 1)
#define HR_INCIDENT_MASK ((HR_STRIKE_BIT(HR_STRIKE_STARVE) - 1) & ~HR_BASIC_MASK)
#define HR_ACTION_MASK (HR_STRIKE_BIT(HR_STRIKE_SMALL_POOLS) - HR_STRIKE_BIT(HR_FAULT_KINDS))
#define HR_ANY_ACTION_MASK (HR_STRIKE_BIT(HR_STRIKE_COUNT) - HR_STRIKE_BIT(HR_FAULT_KINDS))

static inline bool hr_strike_is_wrong_limits(enum hr_sim_fault_kind strike)
{
    return strike == HR_STRIKE_LIMITS_MISSING || strike == HR_STRIKE_LIMITS_LOWER;
}

static inline bool hr_strike_is_dead_flow(enum hr_sim_fault_kind strike)
{
    return strike == HR_STRIKE_DEAD_FLOW || strike == HR_STRIKE_DEAD_FLOW_RPC;
}

static inline bool hr_strike_is_of_links(enum hr_sim_fault_kind strike)
{
    return strike >= HR_STRIKE_CUT && strike <= HR_STRIKE_CONGEST;
}

/* True if the operator carries it out step by step. All other kinds take effect at once. */
static inline bool hr_strike_is_procedure(enum hr_sim_fault_kind strike)
{
    return strike >= HR_STRIKE_RELOAD || hr_strike_is_wrong_limits(strike);
}

struct hr_strike_form {
    const char *name;
    uint32_t places;
    const char *unit; /* empty: it has no number */
    const char *text;
};
extern const struct hr_strike_form hr_strike_forms[HR_STRIKE_COUNT];

enum hr_transfer_kind { HR_TRANSFER_NONE, HR_TRANSFER_HANDOVER, HR_TRANSFER_MERGE, HR_TRANSFER_COPY };
extern const char *const hr_transfer_names[HR_TRANSFER_COPY + 1];

#define HR_TRIGGER_WAITS_NS (6 * HR_NS_PER_S)

/* A fault with a trigger waits from its time on, for HR_TRIGGER_WAITS_NS at most. It counts the messages of such
 * transfers whose sender, or receiver, is in its place. When the awaited one arrives, it strikes that node for its
 * whole length. */
struct hr_trigger {
    enum hr_transfer_kind transfer; /* NONE: the fault has no trigger */
    uint32_t message;               /* from 1 */
    bool strikes_sender;
};

struct hr_striking {
    hr_ns from, until; /* since the run began */
    enum hr_sim_fault_kind strike;
    struct hr_sim_place places[2];
    int64_t number;
    struct hr_trigger trigger;
};

static inline bool hr_striking_has_trigger(const struct hr_striking *striking)
{
    return striking->trigger.transfer != HR_TRANSFER_NONE;
}

/* When a node returns from a `reboot`, `power-loss`, `lose-majority` or `wipe-majority`. The seed orders the nodes of a
 * region. The result is `from` for a node that is spared, and for every other kind. */
hr_ns hr_striking_returns_at(const struct hr_striking *striking, struct hr_sim_shape shape, uint64_t seed,
                             uint32_t node);

#define HR_SCHEDULE_MAX 65536
#define HR_STEP_MS_MAX (INT64_C(40) * 86400 * 1000) /* of one step-wall, either way */

struct hr_schedule {
    struct hr_striking *all; /* in the order of `from` */
    uint32_t count, room;
};

/* What a seed's schedule is drawn from. */
struct hr_schedule_wish {
    struct hr_sim_shape shape;
    hr_ns from, until; /* nothing strikes before or after */
    uint64_t seed;
    uint64_t strikes; /* bits of enum hr_sim_fault_kind that may be drawn */
};

/* Draws it: which of the strikes this seed has at all, how often, how long and how hard. Incidents, `starve` and
 * operator actions have their own generators, so they leave a seed's other lines as they are. HR_E_MEMORY. */
HR_MUST enum hr_err hr_schedule_draw(struct hr_schedule *schedule, const struct hr_schedule_wish *wish);

/* Copies a schedule, with each `starve` replaced by the lines of its pauses. The simulator runs that copy, so no
 * checker has a rule for `starve`. The pauses follow from the seed and the fault's start; none begins after `ends_at`.
 * *ret_expanded is to be given to deinit in any case. HR_E_MEMORY; HR_E_TOO_MANY. */
HR_MUST enum hr_err hr_schedule_expand(const struct hr_schedule *schedule, struct hr_sim_shape shape, uint64_t seed,
                                       hr_ns ends_at, struct hr_schedule *ret_expanded);

bool hr_schedule_has_actions(const struct hr_schedule *schedule);
bool hr_schedule_has_wrong_limits(const struct hr_schedule *schedule);

/* The faults, not actions, that have begun before that time and have not ended. */
uint32_t hr_schedule_count_open(const struct hr_schedule *schedule, hr_ns at);

/* HR_E_MEMORY; HR_E_TOO_MANY: HR_SCHEDULE_MAX are there. */
HR_MUST enum hr_err hr_schedule_add(struct hr_schedule *schedule, const struct hr_striking *striking);

/* Both forms of one text. False: *ret_problem says what is wrong and in which line of `path`. */
HR_MUST bool hr_schedule_parse(struct hr_schedule *schedule, struct hr_span text, const char *path,
                               struct hr_sim_shape shape, struct hr_problem *ret_problem);
void hr_schedule_print(const struct hr_schedule *schedule, struct hr_sim_shape shape, FILE *out);

void hr_striking_print(const struct hr_striking *striking, struct hr_sim_shape shape, FILE *out);

/* False: there is no strike of that name. */
bool hr_strike_find(struct hr_span name, enum hr_sim_fault_kind *ret_strike);

void hr_schedule_deinit(struct hr_schedule *schedule);

#endif
