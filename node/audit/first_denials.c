#include "node/audit/first_denials.h"

#include <string.h>

#define COUNT_MASK 3U

static_assert(HR_FIRST_DENIALS <= COUNT_MASK, "a slot counts in two bits");
static_assert(HR_FIRST_DENIALS_COUNTERS_MAX < HR_FIRST_DENIALS_SLOTS, "a probe ends at a free slot");

/* `divisor`: the denial may use that fraction of the bounds. */
static bool count(struct hr_first_denials *firsts, uint64_t id, uint32_t divisor)
{
    if (firsts->in_second >= HR_FIRST_DENIALS_PER_S_MAX / divisor) {
        return false;
    }
    uint32_t tag = (uint32_t)(id >> 32) & ~COUNT_MASK, at = (uint32_t)id % HR_FIRST_DENIALS_SLOTS;
    while (firsts->slots[at] != 0 && (firsts->slots[at] & ~COUNT_MASK) != tag) {
        at = (at + 1) % HR_FIRST_DENIALS_SLOTS;
    }
    uint32_t denials = firsts->slots[at] & COUNT_MASK;
    if (denials == HR_FIRST_DENIALS || (denials == 0 && firsts->counters >= HR_FIRST_DENIALS_COUNTERS_MAX / divisor)) {
        return false;
    }
    firsts->counters += denials == 0;
    firsts->slots[at] = tag | (denials + 1);
    return true;
}

/* The seed changes with each period, so that nobody can aim at a slot. */
static uint64_t id_of_attributes(const struct hr_params *params, uint64_t seed)
{
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        seed = hr_plain_hash(params->attributes[i].value.at, params->attributes[i].value.bytes, seed);
    }
    return seed;
}

bool hr_first_denials_pick(struct hr_first_denials *firsts, const struct hr_params *params,
                           const struct hr_decision *decision)
{
    bool is_first = decision->reason == HR_REASON_RULE &&
                    count(firsts, id_of_attributes(params, (uint64_t)firsts->period_ends_at), 2);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        is_first |= !decision->rows[i].allowed && count(firsts, decision->rows[i].counter.lo, 1);
    }
    firsts->in_second += is_first;
    return is_first;
}

void hr_first_denials_tick(struct hr_first_denials *firsts, hr_ns now)
{
    firsts->in_second = 0;
    if (now >= firsts->period_ends_at && firsts->counters > 0) {
        memset(firsts->slots, 0, sizeof(firsts->slots));
        firsts->counters = 0;
    }
    if (firsts->counters == 0) {
        firsts->period_ends_at = now + HR_FIRST_DENIALS_PERIOD_NS;
    }
}
