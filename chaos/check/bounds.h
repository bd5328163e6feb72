/* Bounds: what a region may admit, also during an outage, when the ledger (ledger.h) cannot tell. Each counter has a
 * model (model.h) of what was surely spent: by requests that were answered "allowed", each as early as can be, on a
 * clock 1000 ppm too fast. What is admitted beyond this low bound is a violation.
 *
 * A bucket's low bound: of the charges since it was untouched none was decided more than L before its answer came, so
 * whatever they sum up to by their answers, they were decided within a time that is L longer. Windows that nodes with
 * other clocks hand to each other are bounded as buckets of twice their size.
 *
 * What a fault makes a region forget: while all its nodes answer, what a node spends is soon on its disk and at its
 * standby, and until when is noted. Once a node dies, or rights move unasked, the limits of durability `periodic` may
 * have forgotten what was spent since; those of `memory` all; those of `reserved` nothing. An outage lasts from a fault
 * until all has been well for a while. If it strikes several nodes, an owner may go on without its standby, so
 * `reserved` may forget what was spent during it. What was safe before it is forgiven only if both copies may be gone:
 * a partition was taken over without a complete copy. While a region is founded twice, its groups cannot know what the
 * other has spent, so an answer that exceeds the low bound is skipped.
 *
 * An answer that says `degraded` was decided, in part at least, by a node that could not ask. What one node admits so
 * is held to twice the limit: once for what owners decided of it, once for the node's own part, which one request for
 * each worker may exceed. What the whole region admits during an outage is held to fallback_bound.h. After the outage a
 * quota must show what the fallback admitted, unless a process ended or a right moved.
 *
 * A `charge` counts like an admitted request that needs no room. A refund or reset lowers the low bound when it is
 * sent. If the count is forgotten while a journal may still have the refund, that may lower the new count instead.
 * A quota's debt ends with its period, so its low bound leaves out what a charge or the fallback adds beyond the limit.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_BOUNDS_H
#define HR_CHAOS_CHECK_BOUNDS_H

#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "chaos/check/check.h"
#include "chaos/check/key_space.h"
#include "rpc/api/response.h"

struct hr_bounds;

/* Numbers that change: one whenever a region's rights move unasked, or a process of it dies; the other whenever rights
 * move at all. */
struct hr_bounds_marks {
    uint64_t moves, shifts;
    uint64_t losses; /* changes when a partition is taken over without a complete copy, or a cluster id changes */
    uint64_t lapses; /* changes when an ownership lease runs out */
    bool is_apart;   /* running nodes have different cluster ids, so each group has counters of its own */
};

struct hr_bounds_config {
    const struct hr_key_space *universe; /* borrowed, as is all below */
    struct hr_checker *checker;          /* takes the verdicts */
    uint32_t regions, nodes;             /* nodes in each */
    struct hr_bounds_marks (*marks)(void *user, uint32_t region);
    void *user;
    uint32_t workers; /* of each node */
};

/* NULL: no memory. */
struct hr_bounds *hr_bounds_new(const struct hr_bounds_config *config);
void hr_bounds_free(struct hr_bounds *bounds);

/* A node has stopped without handing over: what is of durability memory is gone, and nothing else. */
void hr_bounds_forget_memory(struct hr_bounds *bounds, uint32_t region);

/* A region is gone for good, and the others cannot know what it spent of strict caps. */
void hr_bounds_lose_region(struct hr_bounds *bounds, uint32_t region);

/* The counter's limit is deleted, so no region need remember what it has admitted, even during the present outage. */
void hr_bounds_restart_counter(struct hr_bounds *bounds, uint32_t counter);

/* The region need not charge the counter for what the fallback has admitted so far in the present outage. */
void hr_bounds_drop_late_charges(struct hr_bounds *bounds, uint32_t region, uint32_t counter);

/* One request of a client, in flight or answered. */
struct hr_bounds_query {
    uint32_t region, node; /* node: among all */
    const struct hr_shape *shape;
    hr_ns sent, at;
    bool has_id;
    bool was_admitted;           /* an earlier answer to its id has admitted it */
    bool was_degraded;           /* an earlier answer to its id was */
    bool has_other_limits;       /* a node of its region had small pools, or a file that changes one of its limits */
    bool has_small_pools;        /* ... and it was the pools */
    bool is_misconfigured;       /* ... or it was a fault, not an operator's rollout */
    bool is_joint;               /* of a peek: all running regions get it at the same time */
    enum hr_check check;         /* of a peek: the invariant that it is for */
    uint32_t max_wait_ms;        /* of a check that may wait; else 0 */
    hr_ns age_ns;                /* of a refund: the time since its charge, if it names one; else 0 */
    enum hr_adjust_kind adjusts; /* NONE: it is a check. Else its decision says only whether it was degraded */
    /* Of each counter, the units of hot blocks that other regions may still count as spent. May be NULL. */
    const uint64_t *in_blocks;
};

static inline uint64_t hr_query_in_blocks(const struct hr_bounds_query *query, uint32_t counter)
{
    return query->in_blocks != NULL ? query->in_blocks[counter] : 0;
}

static inline enum hr_excuse hr_query_limits_excuse(const struct hr_bounds_query *query)
{
    return hr_excuse_if(query->has_other_limits,
                        query->has_small_pools ? HR_EXCUSE_SHORT_MEMORY : HR_EXCUSE_OTHER_LIMITS);
}

/* For a call whose owner was given up on, and may have charged it too. */
static inline enum hr_excuse hr_query_silence_excuse(const struct hr_bounds_query *query,
                                                     const struct hr_response_decision *told)
{
    return told->degraded && !told->allowed ? HR_EXCUSE_DEGRADED_DENIAL
           : query->has_id                  ? HR_EXCUSE_RETRY
                                            : HR_EXCUSE_DECIDED_TWICE;
}

static inline bool hr_query_is_credit(const struct hr_bounds_query *query)
{
    return query->adjusts == HR_ADJUST_REFUND || query->adjusts == HR_ADJUST_RESET;
}

/* It is sent. */
void hr_bounds_ask(struct hr_bounds *bounds, const struct hr_bounds_query *query);

/* Its decision has come. HR_E_MEMORY. */
HR_MUST enum hr_err hr_bounds_answer(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                                     const struct hr_response_decision *told);

/* There is none, or an error. */
void hr_bounds_lose(struct hr_bounds *bounds, const struct hr_bounds_query *query);

/* What a look at the counters has shown: the answer of a peek, with all its rows. */
void hr_bounds_look(struct hr_bounds *bounds, const struct hr_bounds_query *query,
                    const struct hr_response_decision *told);

/* A lease is about to be given back. True: it is surely still there, for some seconds. */
bool hr_bounds_release(struct hr_bounds *bounds, const struct hr_bounds_query *query, struct hr_id128 lease);

/* It is back, or was gone. */
void hr_bounds_released(struct hr_bounds *bounds, const struct hr_bounds_query *query, bool is_surely_there,
                        bool was_there);

/* Faults that strike now, in the region of this index. safe_until: all that was spent before is on disks and at
 * standbys. Called before each fault begins, after each ends, and now and then. */
struct hr_bounds_condition {
    uint32_t faults;
    bool is_wide;      /* more than one node is struck */
    uint64_t founders; /* more than one: nodes began before they had found each other (region/ownership/ownership.h) */
    hr_ns safe_until;
    struct hr_wall wall_min, wall_max; /* that its nodes' clocks show */
};
void hr_bounds_condition(struct hr_bounds *bounds, uint32_t index, const struct hr_bounds_condition *condition,
                         hr_ns at);

/* The node's process has ended: what it decided alone is forgotten. */
void hr_bounds_end_boot(struct hr_bounds *bounds, uint32_t node);

/* True if nothing has struck, started or moved in the region since then, nor lately before. */
bool hr_bounds_was_calm(const struct hr_bounds *bounds, uint32_t region, hr_ns since);

/* True if the region must still know what a counter of this limit was at that time. It must through one outage, if the
 * counter was safe before it and one copy has survived. */
bool hr_bounds_remembers(const struct hr_bounds *bounds, uint32_t index, const struct hr_limit *limit, hr_ns since);

#endif
