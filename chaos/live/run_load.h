/* Run load: asks all nodes of a cluster on a thread of its own, whatever becomes of the nodes: a
 * connection that ends is made anew, and a request that finds none is one that got no answer.
 *
 * A request is one of a traffic, or else a check of {tenant: k and its key in ten digits} at cost 1. What is counted is
 * cut into slots of time: a request belongs to the slot in which it was due, an answer to the one in which it came. An
 * answer's latency counts from when its request was due, however late it was sent.
 *
 * Thread: all functions on the one that starts it; the counts are read when it was stopped. Memory: heap. */
#ifndef HR_CHAOS_LIVE_RUN_LOAD_H
#define HR_CHAOS_LIVE_RUN_LOAD_H

#include <stdint.h>

#include "base/err.h"
#include "base/histogram.h"
#include "base/units.h"
#include "chaos/check/central.h"
#include "chaos/load/traffic.h"
#include "cli/local/local_plan.h"
#include "node/text/problem.h"

#define HR_RUN_SLOT_NS (100 * HR_NS_PER_MS)
#define HR_RUN_TIMEOUT_NS (2 * HR_NS_PER_S) /* that of the client libraries for a check */

struct hr_run_slot {
    uint32_t offered; /* what was due */
    uint32_t admitted, denied;
    uint32_t due_admitted; /* of what was due in it, however late the answer came */
    uint32_t due_decided;  /* likewise: admitted or denied */
    uint32_t due_served;   /* likewise: admitted, or denied and not degraded, within HR_RUN_TIMEOUT_NS */
    uint32_t errors;       /* answers that are none */
    uint32_t degraded;     /* of the admitted: by a node that could not ask the counter's owner */
};

/* A request that was answered. Times count from the start. */
struct hr_run_outcome {
    uint32_t node;
    uint64_t key; /* with a traffic, the number of its check */
    hr_ns due, answered;
    struct hr_wall start; /* by the machine's clock */
    bool is_error, allowed, degraded;
    struct hr_span result;
};

struct hr_run_load_plan {
    const struct hr_local_plan *cluster;
    const struct hr_traffic *traffic; /* NULL: a steady rate of keys */
    uint64_t per_second;              /* that rate, in each region, over all its nodes */
    bool wants_detail;                /* answers have a row for each limit, as those of a traffic always do */
    struct hr_timing timing;          /* at its end nothing more is sent, and answers may come for a while */
    /* Optional, and called on the load's thread. next_key and on_due see every request in the order of their times,
     * sent or not; without next_key the key is 0. */
    uint64_t (*next_key)(void *user, uint32_t node, hr_ns due);
    void (*on_due)(void *user, uint64_t key, hr_ns due);
    void (*on_outcome)(void *user, const struct hr_run_outcome *outcome);
    void *user;
};

struct hr_run_load;

/* NULL: *ret_problem says why. */
struct hr_run_load *hr_run_load_start(const struct hr_run_load_plan *plan, struct hr_problem *ret_problem);

/* Since the start. */
hr_ns hr_run_load_elapsed(const struct hr_run_load *load);

/* The node that has answered last in a region, by its place in the plan; node_count: none has. */
uint32_t hr_run_load_owner(struct hr_run_load *load, uint32_t region);

/* A traffic avoids the nodes of this mask, as clients do that fail over. The requests of a region that has no other
 * node go to the next region. */
void hr_run_load_avoid(struct hr_run_load *load, uint64_t nodes);

/* Ends the thread. */
void hr_run_load_stop(struct hr_run_load *load);

/* The slots of one node, which it has until it is freed; those of answers that came late are at the end. */
uint32_t hr_run_load_slot_count(const struct hr_run_load *load);
const struct hr_run_slot *hr_run_load_slots(const struct hr_run_load *load, uint32_t node);

/* Of all answers that came at that time, errors too. */
const struct hr_histogram *hr_run_load_latency(const struct hr_run_load *load, enum hr_phase time);

/* After it was stopped. NULL is fine. */
void hr_run_load_free(struct hr_run_load *load);

#endif
