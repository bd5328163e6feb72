/* Fair queue: the checks that wait for their turn, served so that a flood delays only itself.
 *
 * This is stochastic fair queuing. Checks are hashed to flows by their counters, and the flows are served in turn. A
 * counter is heavy while a few per cent of the recent arrivals touch it. A check with a heavy counter is hashed by
 * those alone, so that one API key is one flow from however many addresses it comes, and one address whatever keys it
 * makes up.
 *
 * A flow whose checks arrive mixed with others starts with a few places in flight. An admission lifts that bound, and
 * any other outcome adds one place, as in TCP's slow start. Otherwise a spent key would send a whole window to one
 * owner, from every worker at once.
 *
 * Entries are numbered by the caller, from 0 to entries_max - 1.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1), amortized. */
#ifndef HR_REGION_ROUTING_FAIR_QUEUE_H
#define HR_REGION_ROUTING_FAIR_QUEUE_H

#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

#define HR_FAIR_FLOWS 1024U
#define HR_FAIR_KEYS_MAX 4U

/* The most entries that a flow is served in its turn. With only one, a check that shares its flow with a few others by
 * chance would wait for several rounds, and expire long before the queue is full. */
#define HR_FAIR_QUANTUM 8U

#define HR_FAIR_FIRST_PLACES 8U

/* The hashes of a check's first few counters. */
struct hr_fair_keys {
    uint16_t count;
    uint16_t at[HR_FAIR_KEYS_MAX];
};

struct hr_fair_entry {
    hr_ns queued_at;
    uint32_t older, newer; /* in the whole queue */
    uint32_t next_in_flow;
    uint16_t flow;
    bool is_in_flight;
};

struct hr_fair_flow {
    uint32_t head, tail, length;
    uint32_t arrivals; /* recent ones, whether they were queued or not */
    uint32_t in_flight;
    uint32_t extra_places; /* in flight, earned since it was last idle */
    bool is_mixed;         /* since then, another flow's check has followed one of its own */
    bool has_turn;         /* it is in `turns`, and may have become empty there */
};

struct hr_fair_queue {
    uint32_t count, in_flight;
    uint32_t waiting_flows;  /* that are not empty */
    uint32_t oldest, newest; /* valid if count > 0 */
    struct hr_fair_entry *entries;
    struct hr_fair_flow *flows;
    uint32_t *key_arrivals; /* the recent arrivals with each key */
    uint32_t flow_arrivals_max;
    uint32_t arrivals_since_decay;
    hr_ns decayed_at;
    uint16_t last_flow; /* that was pushed or passed */
    uint16_t *turns;    /* a ring of flows, the next to be served first */
    uint32_t first_turn, turn_count;
    uint32_t served_in_turn; /* of the first flow */
};

/* Takes zero-filled memory from the bump. */
void hr_fair_queue_init(struct hr_fair_queue *queue, uint32_t entries_max, struct hr_bump *bump);

/* Does nothing if `keys` is full. */
void hr_fair_keys_add(struct hr_fair_keys *keys, struct hr_id128 counter);

/* Call for each check that arrives while others wait. */
void hr_fair_queue_count_arrival(struct hr_fair_queue *queue, const struct hr_fair_keys *keys, hr_ns now);

/* True if the flow of these keys is heavy, and has at least half as many arrivals as any other. */
bool hr_fair_queue_is_heaviest(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

/* The same for an entry that is queued or in flight. */
bool hr_fair_queue_is_entry_heaviest(const struct hr_fair_queue *queue, uint32_t index);

/* True if the flow of these keys is empty, and has had next to no other arrival of late. */
bool hr_fair_queue_is_sparse(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

/* How many entries a check with these keys would wait behind in its own flow. */
uint32_t hr_fair_queue_flow_length(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

void hr_fair_queue_push(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys, hr_ns now);

/* The first entry of the flow whose turn it is. NULL: no flow that waits may have more in flight. pop needs one, and
 * puts it in flight. */
const struct hr_fair_entry *hr_fair_queue_next(const struct hr_fair_queue *queue);
uint32_t hr_fair_queue_pop(struct hr_fair_queue *queue);

/* True if a check with these keys would be the next. pass then puts it in flight without queuing it. */
bool hr_fair_queue_may_pass(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);
void hr_fair_queue_pass(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys);

static inline bool hr_fair_queue_is_in_flight(const struct hr_fair_queue *queue, uint32_t index)
{
    return queue->entries[index].is_in_flight;
}
void hr_fair_queue_end_flight(struct hr_fair_queue *queue, uint32_t index, bool is_admitted);

/* These need a queue that is not empty. */
uint32_t hr_fair_queue_pop_oldest(struct hr_fair_queue *queue);
hr_ns hr_fair_queue_oldest_at(const struct hr_fair_queue *queue);
uint32_t hr_fair_queue_oldest_flow_length(const struct hr_fair_queue *queue);
void hr_fair_queue_lift_oldest_bound(struct hr_fair_queue *queue);

/* True if checks of several flows wait, or those of one wait while others are in flight. */
bool hr_fair_queue_is_contended(const struct hr_fair_queue *queue);

#endif
