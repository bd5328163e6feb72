#include "region/routing/fair_queue.h"

#include "base/assert.h"
#include "base/minmax.h"

/* All counts of arrivals are halved after so many. A key or flow is then heavy with 2 to 3 % of the arrivals, while
 * unrelated checks give each hash a count of under 32. */
#define DECAY_ARRIVALS 4096U
#define HEAVY_ARRIVALS 128U

/* They are also halved after this time. Otherwise the key of an earlier flood would still seem the heaviest. */
#define DECAY_NS HR_NS_PER_S

/* Unrelated checks give each flow 4 to 8 arrivals, and a check may have been counted twice itself. */
#define SPARSE_ARRIVALS_MAX 2U

/* More than any window holds. */
#define EXTRA_PLACES_MAX (1U << 30)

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

static void decay(struct hr_fair_queue *queue, hr_ns now)
{
    const hr_ns periods = (now - queue->decayed_at) / DECAY_NS;
    const unsigned halvings = (unsigned)hr_min(hr_max(periods, (hr_ns)1), (hr_ns)31);
    for (uint32_t i = 0; i < HR_FAIR_FLOWS; i++) {
        queue->key_arrivals[i] >>= halvings;
        queue->flows[i].arrivals >>= halvings;
    }
    queue->flow_arrivals_max >>= halvings;
    queue->arrivals_since_decay = 0;
    queue->decayed_at = now;
}

void hr_fair_queue_count_arrival(struct hr_fair_queue *queue, const struct hr_fair_keys *keys, hr_ns now)
{
    if (++queue->arrivals_since_decay == DECAY_ARRIVALS || now - queue->decayed_at >= DECAY_NS) {
        decay(queue, now);
    }
    for (uint32_t i = 0; i < keys->count; i++) {
        queue->key_arrivals[keys->at[i]]++;
    }
    struct hr_fair_flow *flow = &queue->flows[flow_of(queue, keys)];
    flow->arrivals++;
    queue->flow_arrivals_max = hr_max(queue->flow_arrivals_max, flow->arrivals);
}

static bool is_heaviest(const struct hr_fair_queue *queue, uint16_t flow)
{
    const uint32_t arrivals = queue->flows[flow].arrivals;
    return arrivals >= HEAVY_ARRIVALS && arrivals >= queue->flow_arrivals_max / 2;
}

bool hr_fair_queue_is_heaviest(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return is_heaviest(queue, flow_of(queue, keys));
}

bool hr_fair_queue_is_entry_heaviest(const struct hr_fair_queue *queue, uint32_t index)
{
    return is_heaviest(queue, queue->entries[index].flow);
}

bool hr_fair_queue_is_contended(const struct hr_fair_queue *queue)
{
    if (queue->count == 0) {
        return false;
    }
    const struct hr_fair_flow *oldest = &queue->flows[queue->entries[queue->oldest].flow];
    return queue->count > oldest->length || queue->in_flight > oldest->in_flight;
}

bool hr_fair_queue_is_sparse(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    const struct hr_fair_flow *flow = &queue->flows[flow_of(queue, keys)];
    return flow->length == 0 && flow->arrivals <= SPARSE_ARRIVALS_MAX;
}

uint32_t hr_fair_queue_flow_length(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return queue->flows[flow_of(queue, keys)].length;
}

static void give_turn(struct hr_fair_queue *queue, uint16_t flow)
{
    hr_assert(queue->turn_count < HR_FAIR_FLOWS && !queue->flows[flow].has_turn);
    queue->turns[(queue->first_turn + queue->turn_count++) % HR_FAIR_FLOWS] = flow;
    queue->flows[flow].has_turn = true;
}

static void end_turn(struct hr_fair_queue *queue)
{
    hr_assert(queue->turn_count > 0);
    const uint16_t flow = queue->turns[queue->first_turn];
    queue->first_turn = (queue->first_turn + 1) % HR_FAIR_FLOWS;
    queue->turn_count--;
    queue->served_in_turn = 0;
    queue->flows[flow].has_turn = false;
    if (queue->flows[flow].length > 0) {
        give_turn(queue, flow);
    }
}

static bool is_idle(const struct hr_fair_flow *flow)
{
    return flow->in_flight == 0 && flow->length == 0;
}

/* Returns the flow of a check that is pushed or passed. */
static uint16_t join_flow(struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    const uint16_t number = flow_of(queue, keys);
    struct hr_fair_flow *flow = &queue->flows[number];
    if (number != queue->last_flow) {
        queue->flows[queue->last_flow].is_mixed = true;
        queue->last_flow = number;
    }
    if (is_idle(flow)) {
        flow->extra_places = 0;
        flow->is_mixed = false;
    }
    return number;
}

void hr_fair_queue_push(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys, hr_ns now)
{
    struct hr_fair_entry *entry = &queue->entries[index];
    hr_assert(!entry->is_in_flight);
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
        queue->waiting_flows++;
    } else {
        queue->entries[flow->tail].next_in_flow = index;
    }
    flow->tail = index;
    if (!flow->has_turn) {
        give_turn(queue, entry->flow);
    }
}

/* Removes the first entry of a flow. */
static uint32_t remove_head(struct hr_fair_queue *queue, struct hr_fair_flow *flow)
{
    hr_assert(flow->length > 0 && queue->count > 0);
    const uint32_t index = flow->head;
    const struct hr_fair_entry *entry = &queue->entries[index];
    flow->head = entry->next_in_flow;
    if (--flow->length == 0) {
        queue->waiting_flows--;
    }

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

static bool has_room_in_flight(const struct hr_fair_flow *flow)
{
    return !flow->is_mixed || flow->in_flight < HR_FAIR_FIRST_PLACES + flow->extra_places;
}

static bool may_be_served(const struct hr_fair_flow *flow)
{
    return flow->length > 0 && has_room_in_flight(flow);
}

const struct hr_fair_entry *hr_fair_queue_next(const struct hr_fair_queue *queue)
{
    for (uint32_t i = 0; queue->count > 0 && i < queue->turn_count; i++) {
        const struct hr_fair_flow *flow = &queue->flows[queue->turns[(queue->first_turn + i) % HR_FAIR_FLOWS]];
        if (may_be_served(flow)) {
            return &queue->entries[flow->head];
        }
    }
    return NULL;
}

static void begin_flight(struct hr_fair_queue *queue, struct hr_fair_entry *entry)
{
    hr_assert(!entry->is_in_flight && has_room_in_flight(&queue->flows[entry->flow]));
    entry->is_in_flight = true;
    queue->flows[entry->flow].in_flight++;
    queue->in_flight++;
}

bool hr_fair_queue_may_pass(const struct hr_fair_queue *queue, const struct hr_fair_keys *keys)
{
    return hr_fair_queue_next(queue) == NULL && has_room_in_flight(&queue->flows[flow_of(queue, keys)]);
}

void hr_fair_queue_pass(struct hr_fair_queue *queue, uint32_t index, const struct hr_fair_keys *keys)
{
    queue->entries[index].flow = join_flow(queue, keys);
    begin_flight(queue, &queue->entries[index]);
}

void hr_fair_queue_end_flight(struct hr_fair_queue *queue, uint32_t index, bool is_admitted)
{
    struct hr_fair_entry *entry = &queue->entries[index];
    struct hr_fair_flow *flow = &queue->flows[entry->flow];
    hr_assert(entry->is_in_flight && flow->in_flight > 0);
    entry->is_in_flight = false;
    flow->in_flight--;
    queue->in_flight--;
    flow->extra_places = is_admitted ? EXTRA_PLACES_MAX : hr_min(flow->extra_places + 1, EXTRA_PLACES_MAX);
}

void hr_fair_queue_lift_oldest_bound(struct hr_fair_queue *queue)
{
    hr_assert(queue->count > 0);
    queue->flows[queue->entries[queue->oldest].flow].extra_places = EXTRA_PLACES_MAX;
}

uint32_t hr_fair_queue_pop(struct hr_fair_queue *queue)
{
    hr_assert(hr_fair_queue_next(queue) != NULL);
    while (!may_be_served(&queue->flows[queue->turns[queue->first_turn]])) {
        end_turn(queue);
    }
    struct hr_fair_flow *flow = &queue->flows[queue->turns[queue->first_turn]];
    const uint32_t index = remove_head(queue, flow);
    begin_flight(queue, &queue->entries[index]);
    if (++queue->served_in_turn == HR_FAIR_QUANTUM || flow->length == 0) {
        end_turn(queue);
    }
    return index;
}

uint32_t hr_fair_queue_pop_oldest(struct hr_fair_queue *queue)
{
    struct hr_fair_flow *flow = &queue->flows[queue->entries[queue->oldest].flow];
    hr_assert(flow->head == queue->oldest);
    return remove_head(queue, flow);
}

uint32_t hr_fair_queue_oldest_flow_length(const struct hr_fair_queue *queue)
{
    hr_assert(queue->count > 0);
    return queue->flows[queue->entries[queue->oldest].flow].length;
}

hr_ns hr_fair_queue_oldest_at(const struct hr_fair_queue *queue)
{
    hr_assert(queue->count > 0);
    return queue->entries[queue->oldest].queued_at;
}
