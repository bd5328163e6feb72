#include "region/hot/demand.h"

#define SUSTAINED_NS (200 * HR_NS_PER_MS)
#define RESUME_NS (20 * HR_NS_PER_MS)
#define FORGOTTEN_NS (2 * HR_NS_PER_S)

/* A hot counter has had at least this many requests, at most this far apart on average. */
#define COUNT_MIN 16U
#define GAP_NS_MAX (20 * HR_NS_PER_MS)
#define BUSY_COUNT_MIN 6U
#define BUSY_GAP_NS_MAX (200 * HR_NS_PER_MS)

/* A worker is busy if it needs remote counters 2,000 times a second. */
#define BUSY_SPAN_NS (100 * HR_NS_PER_MS)
#define BUSY_REQUESTS 200U

/* A worker is loaded for some time after it has routed this many requests within a second. */
#define LOADED_REQUESTS 1000U
#define LOADED_NS (5 * HR_NS_PER_S)

#define SHARED_KEY_RUNS 3U

void hr_demand_init(struct hr_demand *demand, uint32_t slots_min, struct hr_bump *bump)
{
    uint32_t count = 64;
    while (count < slots_min) {
        count *= 2;
    }
    *demand = (struct hr_demand){.mask = count - 1};
    demand->slots = hr_bump_take(bump, count, sizeof(*demand->slots), 64);
}

static struct hr_demand_slot *slot_of(const struct hr_demand *demand, struct hr_id128 counter)
{
    return &demand->slots[counter.lo & demand->mask];
}

struct hr_demand_slot *hr_demand_count(struct hr_demand *demand, struct hr_id128 counter, hr_ns now)
{
    if (now - demand->counted_from >= BUSY_SPAN_NS) {
        demand->is_busy = demand->recent >= BUSY_REQUESTS && now - demand->counted_from < 2 * BUSY_SPAN_NS;
        demand->counted_from = now;
        demand->recent = 0;
    }
    demand->recent++;
    struct hr_demand_slot *slot = slot_of(demand, counter);
    bool is_stale = now - slot->since >= FORGOTTEN_NS;
    if (slot->tag != counter.lo && !is_stale && slot->count > 1) {
        slot->count--;
        return NULL;
    }
    if (slot->tag != counter.lo || is_stale) {
        *slot = (struct hr_demand_slot){.tag = counter.lo, .since = now};
    }
    slot->count++;
    return slot;
}

bool hr_demand_is_hot(const struct hr_demand *demand, const struct hr_demand_slot *slot, bool is_billed, hr_ns now)
{
    const bool is_busy = demand->is_busy && !is_billed;
    hr_ns age = now - slot->since;
    return slot->has_overlap && age >= SUSTAINED_NS && slot->count >= (is_busy ? BUSY_COUNT_MIN : COUNT_MIN) &&
           age <= slot->count * (is_busy ? BUSY_GAP_NS_MAX : GAP_NS_MAX);
}

void hr_demand_count_routed(struct hr_demand *demand, hr_ns now)
{
    if (++demand->routed == LOADED_REQUESTS) {
        if (now - demand->routed_from <= HR_NS_PER_S) {
            demand->loaded_until = now + LOADED_NS;
        }
        demand->routed_from = now;
        demand->routed = 0;
    }
}

/* It takes as long as to become hot, which gets larger blocks. */
bool hr_demand_note_key(const struct hr_demand *demand, struct hr_demand_slot *slot, struct hr_id128 key, hr_ns now)
{
    if (slot->key_runs == 0 || (slot->key_runs < SHARED_KEY_RUNS && slot->last_key != (uint16_t)key.lo)) {
        slot->key_runs++;
        slot->last_key = (uint16_t)key.lo;
    }
    bool is = slot->key_runs == SHARED_KEY_RUNS && now - slot->since >= SUSTAINED_NS && now < demand->loaded_until;
    if (is) {
        slot->key_runs = 0;
    }
    return is;
}

void hr_demand_forget(struct hr_demand *demand, struct hr_id128 counter)
{
    *slot_of(demand, counter) = (struct hr_demand_slot){0};
}

void hr_demand_resume(struct hr_demand *demand, struct hr_id128 counter, hr_ns now)
{
    *slot_of(demand, counter) =
        (struct hr_demand_slot){.tag = counter.lo, .since = now - SUSTAINED_NS + RESUME_NS, .count = COUNT_MIN};
}
