#include "node/metrics/meter.h"

#include "base/u128.h"

const struct hr_meter_bounds hr_retry_after_bounds_ms = {
    10, {10, 100, 1000, 5000, 15000, 60000, 300000, 3600000, 86400000, 604800000}};
const struct hr_meter_bounds hr_level_bounds_ppm = {6, {100000, 250000, 500000, 750000, 900000, HR_PPM}};

void hr_meter_init(struct hr_meter *meter, const struct hr_meter_config *config, struct hr_bump *bump)
{
    *meter = (struct hr_meter){.admissions.left = HR_METER_BUDGET_MAX, .denials.left = HR_METER_BUDGET_MAX};
    hr_label_counts_init(&meter->labels, &config->labels, bump);
    hr_label_counts_init(&meter->node_labels, &config->labels, bump);
}

/* --- budgets --- */

static struct hr_sample_rates rates_of(const struct hr_meter *meter)
{
    return (struct hr_sample_rates){meter->admissions.is_spent ? HR_PPM / HR_METER_SAMPLE : HR_PPM,
                                    meter->denials.is_spent ? HR_PPM / HR_METER_SAMPLE : HR_PPM};
}

static void spend(struct hr_meter *meter, struct hr_meter_budget *budget)
{
    if (!budget->is_spent && --budget->left == 0) {
        budget->is_spent = true;
        hr_observers_set_rates(meter->observers, meter->observer, rates_of(meter));
    }
}

static void refill(struct hr_meter_budget *budget, uint64_t more)
{
    if (more < HR_METER_BUDGET_MAX - budget->left) {
        budget->left += (uint32_t)more;
    } else {
        *budget = (struct hr_meter_budget){.left = HR_METER_BUDGET_MAX};
    }
}

void hr_meter_tick(struct hr_meter *meter, hr_ns now)
{
    const hr_ns each_ns = HR_NS_PER_S / HR_METER_BUDGET_PER_S;
    if (meter->observers == NULL || now < meter->refilled_at) {
        return;
    }
    hr_ns more = (now - meter->refilled_at) / each_ns;
    meter->refilled_at += more * each_ns;
    refill(&meter->admissions, (uint64_t)more);
    refill(&meter->denials, (uint64_t)more);
    hr_observers_set_rates(meter->observers, meter->observer, rates_of(meter));
}

/* --- one decision --- */

struct sample {
    const struct hr_observation *observation;
    uint64_t weight; /* number of decisions that it represents */
};

static void distribute(struct hr_distribution *distribution, const struct hr_meter_bounds *bounds, uint64_t value,
                       const struct sample *sample)
{
    uint32_t bound = 0;
    while (bound < bounds->count && value > bounds->at[bound]) {
        bound++;
    }
    if (bound < bounds->count) {
        distribution->between[bound] += sample->weight;
    }
    distribution->count += sample->weight;
    distribution->sum += value * sample->weight;
}

static struct hr_limit_stats *stats_of(const struct hr_meter *meter, const struct sample *sample,
                                       const struct hr_limit *limit)
{
    if (sample->observation->is_throttle) {
        return hr_limiter_stats(meter->limiter, HR_LIMITS_MAX);
    }
    return hr_limiter_stats(meter->limiter, (uint32_t)(limit - meter->observers->set->limits));
}

static void measure_denial(struct hr_meter *meter, const struct sample *sample)
{
    const struct hr_decision *decision = sample->observation->decision;
    if (decision->decided_by == NULL || decision->reason == HR_REASON_RULE) {
        meter->rule_denials += sample->weight;
        return;
    }
    struct hr_limit_stats *stats = stats_of(meter, sample, decision->decided_by);
    stats->denials += sample->weight;
    if (decision->retry_after_ms != HR_NEVER_MS) {
        distribute(&stats->retry_after, &hr_retry_after_bounds_ms, (uint64_t)decision->retry_after_ms, sample);
    }
    for (uint32_t i = 0; i < decision->row_count && !sample->observation->is_degraded; i++) {
        const struct hr_row *row = &decision->rows[i];
        if (!row->allowed && hr_algorithm_has_calendar(row->limit->rule.algorithm) && row->reason == HR_REASON_NONE &&
            hr_row_mode(row) == HR_ENFORCE) {
            stats_of(meter, sample, row->limit)->exhausted += sample->weight;
        }
    }
}

static void measure_level(const struct hr_meter *meter, const struct hr_row *row, const struct sample *sample)
{
    uint64_t capacity = hr_row_capacity(row);
    if (!row->allowed || capacity == 0 || hr_algorithm_has_twin(row->limit->rule.algorithm)) {
        return;
    }
    struct hr_limit_stats *stats = stats_of(meter, sample, row->limit);
    uint64_t left_ppm = hr_u128_saturate(hr_u128_div(hr_u128_mul(row->remaining, HR_PPM), capacity), HR_PPM);
    stats->near_misses += left_ppm <= HR_NEAR_MISS_PPM ? sample->weight : 0;
    distribute(&stats->level, &hr_level_bounds_ppm,
               hr_algorithm_has_calendar(row->limit->rule.algorithm) ? left_ppm : HR_PPM - left_ppm, sample);
}

static bool has_denying_row(const struct hr_decision *decision)
{
    bool has = false;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        has |= !decision->rows[i].allowed;
    }
    return has;
}

static void observe(void *user, const struct hr_observation *observation)
{
    struct hr_meter *meter = user;
    const struct hr_decision *decision = observation->decision;
    const struct sample sample = {observation, HR_PPM / observation->rate_ppm};
    bool is_sampled_as_denial = !decision->allowed || has_denying_row(decision);
    /* A fallback does not know the levels, and they may be missing from a request that only a shadow limit denies. */
    bool has_levels = !observation->is_degraded && (!is_sampled_as_denial || !meter->admissions.is_spent);
    if (!decision->allowed) {
        measure_denial(meter, &sample);
    }
    for (uint32_t i = 0; decision->allowed && has_levels && i < decision->row_count; i++) {
        measure_level(meter, &decision->rows[i], &sample);
    }
    const struct hr_label_amounts amounts = {decision->allowed ? sample.weight : 0,
                                             decision->allowed ? 0 : sample.weight, observation->now.steady};
    hr_label_counts_add(&meter->labels, observation->attributes, observation->attribute_count, amounts);
    spend(meter, is_sampled_as_denial ? &meter->denials : &meter->admissions);
}

void hr_meter_start(struct hr_meter *meter, struct hr_observers *observers, struct hr_limiter *limiter)
{
    const struct hr_observer observer = {
        .rates = rates_of(meter), .takes_brief_denials = true, .observe = observe, .user = meter};
    meter->observers = observers;
    meter->limiter = limiter;
    meter->observer = hr_observers_add(observers, &observer);
}
