#include "region/routing/fair_queue.h"

#include "base/assert.h"
#include "base/minmax.h"

/* All counts of arrivals are halved after so many. A key or flow is then heavy with 2 to 3 % of the arrivals, while
 * unrelated checks give each hash a count of under 32. */
#define DECAY_ARRIVALS 4096U
#define HEAVY_ARRIVALS 128U

/* An admission gains a flow one place in flight, and a denial loses some. Silence gains many, because checks for a dead
 * owner take far longer. */
#define PLACES_FOR_DENIAL 4U
#define PLACES_FOR_SILENCE 16U

void hr_fair_queue_init(struct hr_fair_queue *queue, uint32_t entries_max, struct hr_bump *bump)
{
    *queue = (struct hr_fair_queue){0};
    queue->entries = hr_bump_take(bump, entries_max, sizeof(*queue->entries), 64);
    queue->flows = hr_bump_take(bump, HR_FAIR_FLOWS, sizeof(*queue->flows), 64);
    queue->key_arrivals = hr_bump_take(bump, HR_FAIR_FLOWS, sizeof(*queue->key_arrivals), 64);
    queue->turns = hr_bump_take(bump, HR_FAIR_FLOWS, sizeof(*queue->turns), 64);
}

void hr_fair_keys_add(struct hr_fair_keys *keys, struct hr_id128 counter)
{
    if (keys->count < HR_FAIR_KEYS_MAX) {
        keys->at[keys->count++] = (uint16_t)((counter.lo ^ counter.hi) % HR_FAIR_FLOWS);
    }
}

static uint16_t flow_of(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    uint32_t all = 0, heavy = 0;
    bool has_heavy = false;
    for (uint32_t i = 0; i < keys->count; i++) {
        all += keys->at[i];
        if (queue->key_arrivals[keys->at[i]] >= HEAVY_ARRIVALS) {
            heavy += keys->at[i];
            has_heavy = true;
        }
    }
    return (uint16_t)((has_heavy ? heavy : all) % HR_FAIR_FLOWS);
}

static void decay(struct hr_fair_queue *queue)
{
    for (uint32_t i = 0; i < HR_FAIR_FLOWS; i++) {
        queue->key_arrivals[i] /= 2;
        queue->flows[i].arrivals /= 2;
    }
    queue->flow_arrivals_max /= 2;
    queue->arrivals_since_decay = 0;
}

void hr_fair_queue_count_arrival(struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    if (++queue->arrivals_since_decay == DECAY_ARRIVALS) {
        decay(queue);
    }
    for (uint32_t i = 0; i < keys->count; i++) {
        queue->key_arrivals[keys->at[i]]++;
    }
    struct hr_fair_flow *flow = &queue->flows[flow_of(queue, keys)];
    flow->arrivals++;
    queue->flow_arrivals_max = hr_max(queue->flow_arrivals_max, flow->arrivals);
}

static bool is_heaviest(const struct hr_fair_queue *queue, const struct hr_fair_flow *flow)
{
    return flow->arrivals >= HEAVY_ARRIVALS && flow->arrivals >= queue->flow_arrivals_max / 2;
}

bool hr_fair_queue_is_heaviest(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return is_heaviest(queue, &queue->flows[flow_of(queue, keys)]);
}

const struct hr_fair_flow *hr_fair_queue_flow(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return &queue->flows[flow_of(queue, keys)];
}

uint32_t hr_fair_queue_flow_length(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return hr_fair_queue_flow(queue, keys)->length;
}

static uint32_t places_of(const struct hr_fair_flow *flow)
{
    return HR_FAIR_IN_FLIGHT_MIN + flow->extra_places;
}

static bool has_place(const struct hr_fair_flow *flow)
{
    return !flow->is_mixed || flow->in_flight < places_of(flow);
}

static bool is_ready(const struct hr_fair_flow *flow)
{
    return flow->length > 0 && has_place(flow);
}

static void give_turn_if_ready(struct hr_fair_queue *queue, uint16_t flow)
{
    if (queue->flows[flow].has_turn || !is_ready(&queue->flows[flow])) {
        return;
    }
    hr_assert(queue->turn_count < HR_FAIR_FLOWS);
    queue->turns[(queue->first_turn + queue->turn_count++) % HR_FAIR_FLOWS] = flow;
    queue->flows[flow].has_turn = true;
}

static uint16_t take_turn(struct hr_fair_queue *queue)
{
    hr_assert(queue->turn_count > 0);
    const uint16_t flow = queue->turns[queue->first_turn];
    queue->first_turn = (queue->first_turn + 1) % HR_FAIR_FLOWS;
    queue->turn_count--;
    queue->flows[flow].has_turn = false;
    return flow;
}

/* Returns the flow of an arriving check. A flow without checks starts anew. */
static uint16_t join_flow(struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    const uint16_t number = flow_of(queue, keys);
    struct hr_fair_flow *flow = &queue->flows[number];
    if (flow->in_flight + flow->length == 0) {
        flow->is_mixed = false;
        flow->extra_places = 0;
    } else if (queue->last_flow != number) {
        flow->is_mixed = true;
    }
    queue->last_flow = number;
    return number;
}

void hr_fair_queue_push(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys, hr_ns now)
{
    struct hr_fair_entry *entry = &queue->entries[index];
    *entry = (struct hr_fair_entry){.queued_at = now, .older = queue->newest, .flow = join_flow(queue, keys)};
    if (queue->count++ == 0) {
        queue->oldest = index;
    } else {
        queue->entries[queue->newest].newer = index;
    }
    queue->newest = index;

    struct hr_fair_flow *flow = &queue->flows[entry->flow];
    if (flow->length++ == 0) {
        flow->head = index;
    } else {
        queue->entries[flow->tail].next_in_flow = index;
    }
    flow->tail = index;
    give_turn_if_ready(queue, entry->flow);
}

/* Removes the first entry of a flow. */
static uint32_t remove_head(struct hr_fair_queue *queue, struct hr_fair_flow *flow)
{
    hr_assert(flow->length > 0 && queue->count > 0);
    const uint32_t index = flow->head;
    const struct hr_fair_entry *entry = &queue->entries[index];
    flow->head = entry->next_in_flow;
    flow->length--;

    queue->count--;
    if (index == queue->oldest) {
        queue->oldest = entry->newer;
    } else if (index == queue->newest) {
        queue->newest = entry->older;
    } else {
        queue->entries[entry->older].newer = entry->newer;
        queue->entries[entry->newer].older = entry->older;
    }
    return index;
}

static void begin_flight(struct hr_fair_queue *queue, struct hr_fair_entry *entry)
{
    hr_assert(!entry->is_in_flight);
    entry->is_in_flight = true;
    queue->flows[entry->flow].in_flight++;
}

bool hr_fair_queue_pop(struct hr_fair_queue *queue, uint32_t *ret_index)
{
    while (queue->turn_count > 0) {
        const uint16_t flow = take_turn(queue);
        if (is_ready(&queue->flows[flow])) {
            *ret_index = remove_head(queue, &queue->flows[flow]);
            begin_flight(queue, &queue->entries[*ret_index]);
            give_turn_if_ready(queue, flow);
            return true;
        }
    }
    return false;
}

bool hr_fair_queue_may_pass(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    const struct hr_fair_flow *flow = &queue->flows[flow_of(queue, keys)];
    return queue->turn_count == 0 && has_place(flow);
}

void hr_fair_queue_pass(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys)
{
    queue->entries[index].flow = join_flow(queue, keys);
    begin_flight(queue, &queue->entries[index]);
}

static void resize(struct hr_fair_flow *flow, enum hr_fair_outcome outcome)
{
    if (outcome == HR_FAIR_DENIED) {
        flow->extra_places -= hr_min(flow->extra_places, PLACES_FOR_DENIAL);
    } else if (flow->in_flight + flow->length > places_of(flow)) {
        flow->extra_places += outcome == HR_FAIR_UNANSWERED ? PLACES_FOR_SILENCE : 1;
    }
    flow->is_denied = outcome == HR_FAIR_DENIED && flow->extra_places == 0;
}

bool hr_fair_queue_finish(struct hr_fair_queue *queue, uint32_t index, enum hr_fair_outcome outcome)
{
    struct hr_fair_entry *entry = &queue->entries[index];
    if (!entry->is_in_flight) {
        return false;
    }
    struct hr_fair_flow *flow = &queue->flows[entry->flow];
    hr_assert(flow->in_flight > 0);
    resize(flow, outcome);

    entry->is_in_flight = false;
    flow->in_flight--;
    give_turn_if_ready(queue, entry->flow);
    return flow->is_denied && is_heaviest(queue, flow);
}

uint32_t hr_fair_queue_pop_oldest(struct hr_fair_queue *queue)
{
    struct hr_fair_flow *flow = &queue->flows[queue->entries[queue->oldest].flow];
    hr_assert(flow->head == queue->oldest);
    return remove_head(queue, flow);
}

const struct hr_fair_flow *hr_fair_queue_oldest_flow(const struct hr_fair_queue *queue)
{
    hr_assert(queue->count > 0);
    return &queue->flows[queue->entries[queue->oldest].flow];
}

hr_ns hr_fair_queue_oldest_at(const struct hr_fair_queue *queue)
{
    hr_assert(queue->count > 0);
    return queue->entries[queue->oldest].queued_at;
}
