#include "node/metrics/observer.h"

#include "base/assert.h"
#include "base/minmax.h"

bool hr_has_audited_limit(const struct hr_limit_set *set)
{
    bool has = false;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        has |= set->limits[i].audit;
    }
    return has;
}

bool hr_has_audited_rule(const struct hr_limit_set *set)
{
    bool has = false;
    for (uint32_t i = 0; set->policy != NULL && i < set->policy->rule_count; i++) {
        has |= set->policy->rules[i].audit;
    }
    return has;
}

bool hr_has_warn_levels(const struct hr_limit_set *set)
{
    bool has = false;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        has |= set->limits[i].warn_count > 0;
    }
    return has;
}

static void find_audited(struct hr_observers *observers)
{
    bool is_wanted = false, wants_levels = false;
    for (uint32_t i = 0; observers->set != NULL && i < observers->count; i++) {
        is_wanted |= observers->at[i].wants_audited;
        wants_levels |= observers->at[i].observe_reached != NULL;
    }
    observers->watches_levels = wants_levels && hr_has_warn_levels(observers->set);
    observers->audits_limits = is_wanted && hr_has_audited_limit(observers->set);
    observers->audits_rules = is_wanted && hr_has_audited_rule(observers->set);
}

void hr_observers_set_rates(struct hr_observers *observers, uint32_t number, struct hr_sample_rates rates)
{
    uint32_t full_denied_ppm = 0;
    observers->at[number].rates = rates;
    for (uint32_t i = 0; i < observers->count; i++) {
        const struct hr_observer *observer = &observers->at[i];
        rates.admitted_ppm = hr_max(rates.admitted_ppm, observer->rates.admitted_ppm);
        rates.denied_ppm = hr_max(rates.denied_ppm, observer->rates.denied_ppm);
        full_denied_ppm = hr_max(full_denied_ppm, observer->takes_brief_denials ? 0 : observer->rates.denied_ppm);
    }
    observers->highest = rates;
    observers->values_ppm = hr_max(rates.admitted_ppm, full_denied_ppm);
}

uint32_t hr_observers_add(struct hr_observers *observers, const struct hr_observer *observer)
{
    hr_assert(observers->count < HR_OBSERVERS_MAX);
    uint32_t number = observers->count++;
    observers->at[number] = *observer;
    hr_observers_set_rates(observers, number, observer->rates);
    find_audited(observers);
    return number;
}

void hr_observers_load(struct hr_observers *observers, const struct hr_limit_set *set)
{
    observers->set = set;
    find_audited(observers);
}

static bool is_denial(const struct hr_decision *decision)
{
    bool is = !decision->allowed;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        is |= !decision->rows[i].allowed;
    }
    return is;
}

static bool has_audited_row(const struct hr_decision *decision)
{
    bool has = false;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        has |= decision->rows[i].limit->audit;
    }
    return has;
}

static struct hr_wall region_time_of(const struct hr_observers *observers, struct hr_now now)
{
    return observers->limiter != NULL ? hr_limiter_wall(observers->limiter, now) : now.wall;
}

/* No route keeps the staged attributes, so the policy stage runs again for the few requests that are observed. */
const struct hr_staged *hr_observers_stage(struct hr_observers *observers, const struct hr_params *params,
                                           struct hr_now now)
{
    const struct hr_request request = hr_params_request(params, 0);
    const struct hr_policy *policy = observers->set != NULL ? observers->set->policy : NULL;
    now.wall = region_time_of(observers, now); /* timed list entries end by it */
    hr_stage_run(policy, &request, observers->live, now, &observers->staged);
    return &observers->staged;
}

static void stage(struct hr_observers *observers, const struct hr_params *params, struct hr_observation *observation)
{
    struct hr_staged *staged = &observers->staged;
    if (observation->is_throttle) {
        staged->own_attributes[0] = (struct hr_attribute){HR_SPAN("key"), params->key};
        observation->attributes = staged->own_attributes;
        observation->attribute_count = 1;
        return;
    }
    (void)hr_observers_stage(observers, params, observation->now);
    observation->attributes = staged->attributes;
    observation->attribute_count = staged->attribute_count;
    observation->rule = staged->rule;
    observation->is_audited |= staged->rule != NULL && staged->rule->audit;
}

static uint32_t rate_of(const struct hr_observer *observer, const struct hr_final_decision *decided, bool is_denied)
{
    if (is_denied && observer->rate_denial != NULL) {
        return observer->rate_denial(observer->user, decided->params, decided->decision);
    }
    return is_denied ? observer->rates.denied_ppm : observer->rates.admitted_ppm;
}

void hr_observers_report(struct hr_observers *observers, const struct hr_final_decision *decided, struct hr_now now)
{
    bool is_denied = is_denial(decided->decision);
    bool is_audited = observers->audits_limits && has_audited_row(decided->decision);
    uint32_t rates_ppm[HR_OBSERVERS_MAX] = {0}, highest_ppm = 0;
    for (uint32_t i = 0; i < observers->count; i++) {
        rates_ppm[i] = rate_of(&observers->at[i], decided, is_denied);
        highest_ppm = hr_max(highest_ppm, rates_ppm[i]);
    }
    if (decided->draw >= highest_ppm && !is_audited && !observers->audits_rules) {
        return;
    }
    struct hr_observation observation = {
        .decision = decided->decision,
        .cost = decided->params->cost,
        .is_denial = is_denied,
        .is_throttle = (decided->params->present & HR_PARAM_BIT(HR_PARAM_KEY)) != 0,
        .is_degraded = decided->is_degraded || hr_decision_is_presumed(decided->decision),
        .is_audited = is_audited,
        .now = now,
    };
    stage(observers, decided->params, &observation);
    for (uint32_t i = 0; i < observers->count; i++) {
        const struct hr_observer *observer = &observers->at[i];
        observation.rate_ppm = observation.is_audited && observer->wants_audited ? HR_PPM : rates_ppm[i];
        if (decided->draw < observation.rate_ppm) {
            observer->observe(observer->user, &observation);
        }
    }
}

/* A request's cost counts only if it was charged. By default, a limit on trial tells no customer anything. */
static uint32_t level_count_of(const struct hr_row *row, bool is_charged)
{
    if (hr_row_mode(row) == HR_SHADOW && !row->limit->warn_in_shadow) {
        return 0;
    }
    const uint32_t before = row->reached, after = is_charged && !row->is_inexact ? row->warning : 0;
    return hr_min(hr_max(before, after), row->limit->warn_count);
}

void hr_observers_report_levels(struct hr_observers *observers, const struct hr_params *params,
                                const struct hr_decision *decision, struct hr_now now)
{
    const struct hr_wall region_time = region_time_of(observers, now);
    for (const struct hr_row *row = decision->rows; row < decision->rows + decision->row_count; row++) {
        const uint32_t level_count = level_count_of(row, decision->allowed && !params->peek);
        const struct hr_reached reached = {row, level_count, params, now, region_time};
        for (uint32_t i = 0; reached.level_count > 0 && i < observers->count; i++) {
            if (observers->at[i].observe_reached != NULL) {
                observers->at[i].observe_reached(observers->at[i].user, &reached);
            }
        }
    }
}
