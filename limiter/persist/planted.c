#include "limiter/persist/planted.h"

#ifdef HEADROOM_DEFECTS

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/packing.h"

/* In the order of each source's three rows in HR_DEFECT_LIST. */
enum damage { DOUBLED, EMPTIED, AGED };

static const enum hr_defect first_defects[HR_SOURCE_COUNT] = {
    [HR_FROM_STORE] = HR_DEFECT_STORE_DOUBLED,       [HR_FROM_COPY] = HR_DEFECT_COPY_DOUBLED,
    [HR_FROM_FULL_COPY] = HR_DEFECT_COPY_DOUBLED,    [HR_FROM_HANDOVER] = HR_DEFECT_HANDOVER_DOUBLED,
    [HR_FROM_HANDBACK] = HR_DEFECT_HANDOVER_DOUBLED, [HR_FROM_RETURNING_OWNER] = HR_DEFECT_RETURNING_DOUBLED,
    [HR_FROM_BACKUP] = HR_DEFECT_BACKUP_DOUBLED,
};

/* Multiplies what the counter has spent. */
static void scale(struct hr_counter_snapshot *counter, uint32_t factor)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)counter->algorithm;
    if (hr_algorithm_has_log(algorithm)) {
        for (uint32_t i = 0; i < counter->entry_count; i++) {
            counter->entries[i].cost *= factor;
        }
        return;
    }
    if (hr_algorithm_is_bucket(algorithm)) {
        const struct hr_u128 debt = hr_saved_bucket_unpack(counter).debt;
        struct hr_saved_bucket saved = {.debt = hr_u128_mul(debt.lo, factor)};
        saved.debt.hi += debt.hi * factor;
        hr_saved_bucket_pack(saved, counter);
    } else if (hr_snapshot_is_quota(counter)) {
        struct hr_saved_quota saved = hr_saved_quota_unpack(counter);
        saved.used *= factor;
        hr_saved_quota_pack(saved, counter);
    } else if (algorithm == HR_FIXED_WINDOW) {
        struct hr_saved_fixed_window saved = hr_saved_fixed_window_unpack(counter);
        saved.used *= factor;
        hr_saved_fixed_window_pack(saved, counter);
    } else if (algorithm == HR_SLIDING_WINDOW) {
        struct hr_saved_sliding_window saved = hr_saved_sliding_window_unpack(counter);
        saved.previous *= factor;
        saved.current *= factor;
        hr_saved_sliding_window_pack(saved, counter);
    } else if (algorithm == HR_RETRY_BUDGET) {
        struct hr_saved_retry_budget saved = hr_saved_retry_budget_unpack(counter);
        saved.counts[0] *= factor;
        saved.counts[1] *= factor;
        hr_saved_retry_budget_pack(saved, counter);
    }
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
    } else if (hr_snapshot_is_quota(counter)) {
        struct hr_saved_quota saved = hr_saved_quota_unpack(counter);
        saved.period = period_before((enum hr_calendar_unit)saved.unit, saved.period);
        hr_saved_quota_pack(saved, counter);
    } else if (counter->algorithm == HR_SLIDING_WINDOW) { /* hr_window_restored forgives a wrong age up to a period */
        struct hr_saved_sliding_window saved = hr_saved_sliding_window_unpack(counter);
        saved.index = hr_max(saved.index - 1, INT64_C(0));
        hr_saved_sliding_window_pack(saved, counter);
    } else {
        buffer->arrival.age = hr_age_measured(hr_age_ns(arrival->age) + (hr_ns)counter->period_ns);
    }
    return &buffer->arrival;
}

#endif
