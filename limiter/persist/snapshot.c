#include "limiter/persist/snapshot.h"

bool hr_algorithm_is_long_lived(enum hr_algorithm algorithm, uint64_t period_ns)
{
    return algorithm == HR_STRIKES || hr_algorithm_has_calendar(algorithm) ||
           (hr_algorithm_has_rate(algorithm) && period_ns >= HR_LONG_LIVED_NS_MIN);
}

/* The result is stored and sent, so it must never change. The multiplier is odd, so different inputs never collide. */
uint64_t hr_dormant_id_mask(enum hr_algorithm algorithm, uint32_t shape)
{
    uint64_t kind = algorithm == HR_STRIKES ? HR_STRIKES : hr_algorithm_canonical(algorithm);
    return ((kind + 1) << 32 | (shape == 0 ? 0 : shape | HR_SHAPE_REGIONAL)) * UINT64_C(0x9e3779b97f4a7c15);
}

void hr_snapshot_flip(struct hr_counter_snapshot *snapshot)
{
    snapshot->id.lo ^= hr_dormant_id_mask((enum hr_algorithm)snapshot->algorithm, snapshot->shape);
    snapshot->is_dormant = !snapshot->is_dormant;
}
