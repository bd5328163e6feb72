/* Fair queue: the checks that wait for their turn, served so that a flood delays only itself.
 *
 * This is stochastic fair queuing. Checks are hashed to flows by their counters, and the flows are served in turn. A
 * counter is heavy while a few per cent of the recent arrivals touch it. A check with a heavy counter is hashed by
 * those alone, so that one API key is one flow from however many addresses it comes, and one address whatever keys it
 * makes up.
 *
 * A flow whose checks arrive mixed with others has only a few in flight at first, and more as they are admitted. So a
 * spent key cannot fill the window, where its checks would all go to one owner, and wait for each other's holds.
 *
 * Entries are numbered by the caller, from 0 to entries_max - 1.
 *
 * Thread: the caller's. Pure. Memory: handed in. Every call is O(1), amortized. */
#ifndef HR_REGION_ROUTING_FAIR_QUEUE_H
#define HR_REGION_ROUTING_FAIR_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/units.h"

#define HR_FAIR_FLOWS 1024U
#define HR_FAIR_KEYS_MAX 4U
#define HR_FAIR_IN_FLIGHT_MIN 8U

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
    uint32_t extra_places; /* in flight, beyond HR_FAIR_IN_FLIGHT_MIN */
    bool is_mixed;         /* other flows have arrived between its checks, since it last had none */
    bool is_denied;        /* its last answer was a denial, and left it no extra place */
    bool has_turn;         /* it is in `turns`, and may have become empty or full there */
};

struct hr_fair_queue {
    uint32_t count;
    uint32_t oldest, newest; /* valid if count > 0 */
    struct hr_fair_entry *entries;
    struct hr_fair_flow *flows;
    uint32_t *key_arrivals; /* the recent arrivals with each key */
    uint32_t flow_arrivals_max;
    uint32_t arrivals_since_decay;
    uint16_t last_flow; /* that was pushed or passed */
    uint16_t *turns;    /* a ring of flows, the next to be served first */
    uint32_t first_turn, turn_count;
};

/* Takes zero-filled memory from the bump. */
void hr_fair_queue_init(struct hr_fair_queue *queue, uint32_t entries_max, struct hr_bump *bump);

/* Does nothing if `keys` is full. */
void hr_fair_keys_add(struct hr_fair_keys *keys, struct hr_id128 counter);

/* Call for each check that arrives while others wait. */
void hr_fair_queue_count_arrival(struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

/* True if the flow of these keys is heavy, and has at least half as many arrivals as any other. */
bool hr_fair_queue_is_heaviest(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

/* The flow of a check with these keys. */
const struct hr_fair_flow *hr_fair_queue_flow(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

/* How many entries a check with these keys would wait behind in its own flow. */
uint32_t hr_fair_queue_flow_length(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);

void hr_fair_queue_push(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys, hr_ns now);

/* Removes the first entry of the flow whose turn it is, which is then in flight. False: no waiting flow has a place. */
bool hr_fair_queue_pop(struct hr_fair_queue *queue, uint32_t *ret_index);

/* True if a check with these keys would be popped at once. `pass` then puts it in flight without queuing it. */
bool hr_fair_queue_may_pass(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys);
void hr_fair_queue_pass(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys);

/* An error counts as an admission, since callers fail open on it. */
enum hr_fair_outcome { HR_FAIR_ADMITTED, HR_FAIR_DENIED, HR_FAIR_UNANSWERED };

/* Ends the entry's flight, if it has one. True: its flow is of the heaviest, and is_denied. */
bool hr_fair_queue_finish(struct hr_fair_queue *queue, uint32_t index, enum hr_fair_outcome outcome);

/* These need a queue that is not empty. */
uint32_t hr_fair_queue_pop_oldest(struct hr_fair_queue *queue);
const struct hr_fair_flow *hr_fair_queue_oldest_flow(const struct hr_fair_queue *queue);
hr_ns hr_fair_queue_oldest_at(const struct hr_fair_queue *queue);

#endif
