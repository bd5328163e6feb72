#include "limiter/persist/planted.h"

#ifdef HEADROOM_DEFECTS

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"

/* In the order of each source's three rows in HR_DEFECT_LIST. */
enum damage { DOUBLED, EMPTIED, AGED };

static const enum hr_defect first_defects[HR_SOURCE_COUNT] = {
    [HR_FROM_STORE] = HR_DEFECT_STORE_DOUBLED,       [HR_FROM_COPY] = HR_DEFECT_COPY_DOUBLED,
    [HR_FROM_FULL_COPY] = HR_DEFECT_COPY_DOUBLED,    [HR_FROM_HANDOVER] = HR_DEFECT_HANDOVER_DOUBLED,
    [HR_FROM_HANDBACK] = HR_DEFECT_HANDOVER_DOUBLED, [HR_FROM_RETURNING_OWNER] = HR_DEFECT_RETURNING_DOUBLED,
    [HR_FROM_BACKUP] = HR_DEFECT_BACKUP_DOUBLED,
};

/* snapshot.h says which words are amounts. */
static void scale(struct hr_counter_snapshot *counter, uint32_t factor)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)counter->algorithm;
    uint64_t *words = counter->words;
    if (hr_algorithm_has_log(algorithm)) {
        for (uint32_t i = 0; i < counter->entry_count; i++) {
            counter->entries[i].cost *= factor;
        }
        return;
    }
    if (hr_algorithm_is_bucket(algorithm)) {
        words[0] = words[0] * factor + hr_u128_mul(words[1], factor).hi;
    }
    words[1] *= factor;
    words[2] *= hr_algorithm_weighs_previous(algorithm) ? factor : 1;
    counter->reserved_units *= hr_min(factor, 1U);
}

/* calendar.h says how periods are numbered. */
static int64_t period_before(enum hr_calendar_unit unit, int64_t period)
{
    if (unit == HR_ANCHORED_MONTH) {
        return hr_anchored_month(period / HR_ANCHORS - 31, (uint8_t)hr_max((int)hr_quota_anchor_of(period), 1));
    }
    if (unit == HR_ANCHORED_WEEK) {
        return period - INT64_C(7) * HR_ANCHORS;
    }
    return period - (unit == HR_HOUR ? 3600 : 1);
}

const struct hr_arrival *hr_planted_damage(const struct hr_arrival *arrival, struct hr_planted *buffer)
{
    const int damage = (int)hr_defect_chosen - (int)first_defects[arrival->source];
    if (damage < DOUBLED || damage > AGED) {
        return arrival;
    }
    if (arrival->lease != NULL) { /* a lease that is older by its ttl has ended, as has one without slots */
        buffer->lease = *arrival->lease;
        buffer->lease.slots *= 2;
        buffer->lease.remaining_ns *= damage == DOUBLED;
        buffer->arrival.lease = &buffer->lease;
        return &buffer->arrival;
    }
    struct hr_counter_snapshot *counter = &buffer->counter;
    *counter = *arrival->counter;
    buffer->arrival.counter = counter;
    if (damage != AGED) {
        scale(counter, damage == DOUBLED ? 2 : 0);
    } else if (hr_algorithm_has_calendar((enum hr_algorithm)counter->algorithm)) {
        counter->words[0] = (uint64_t)period_before((enum hr_calendar_unit)counter->rate, (int64_t)counter->words[0]);
    } else {
        buffer->arrival.age = hr_age_measured(hr_age_ns(arrival->age) + (hr_ns)counter->period_ns);
    }
    return &buffer->arrival;
}

#endif
