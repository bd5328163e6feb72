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

bool hr_demand_is_hot(const struct hr_demand *demand, const struct hr_demand_slot *slot, hr_ns now)
{
    hr_ns age = now - slot->since;
    return slot->has_overlap && age >= SUSTAINED_NS && slot->count >= (demand->is_busy ? BUSY_COUNT_MIN : COUNT_MIN) &&
           age <= slot->count * (demand->is_busy ? BUSY_GAP_NS_MAX : GAP_NS_MAX);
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
