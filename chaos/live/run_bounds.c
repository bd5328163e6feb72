#include "chaos/live/run_bounds.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/model.h"
#include "chaos/live/run.h"

#define ADMISSIONS_MAX 8000000 /* later ones are not judged; only the used pages become real */

/* The admissions of one counter in one domain, in the order of sending. */
struct history {
    const struct hr_admission *first, *end;
};

static const struct hr_limit *limit_of(const struct hr_run_bounds *bounds, uint32_t counter)
{
    return &bounds->space->limits->limits[bounds->space->counter_limits[counter]];
}

/* --- during the run --- */

bool hr_run_bounds_open(struct hr_run *run, struct hr_problem *ret_problem)
{
    struct hr_run_bounds *bounds = &run->bounds;
    uint32_t invalid = 0;
    if (run->traffic == NULL) {
        return true;
    }
    bounds->space =
        hr_key_space_of_checks(run->limits, run->traffic->checks, run->traffic->check_count, &invalid, ret_problem);
    if (bounds->space == NULL) {
        return false;
    }
    bounds->admissions = malloc(ADMISSIONS_MAX * sizeof(*bounds->admissions));
    bounds->counters = calloc(bounds->space->counter_count + 1, sizeof(*bounds->counters));
    return (bounds->admissions != NULL && bounds->counters != NULL) ||
           hr_problem_set(ret_problem, "", "no memory for the models of the limits");
}

void hr_run_bounds_close(struct hr_run *run)
{
    hr_key_space_free(run->bounds.space);
    free(run->bounds.admissions);
    free(run->bounds.counters);
    run->bounds.space = NULL;
    run->bounds.admissions = NULL;
    run->bounds.counters = NULL;
}

/* A degraded request may have been charged twice, or although it was denied. */
static void note_early_denial(struct hr_run *run, uint32_t counter, hr_ns at)
{
    struct hr_run_bounds *bounds = &run->bounds;
    const struct hr_limit *limit = limit_of(bounds, counter);
    if (!bounds->counters[counter].was_degraded && !hr_run_excuses_denials(run, limit)) {
        bounds->counters[counter].is_violated = true;
        (void)snprintf(bounds->example, sizeof(bounds->example),
                       "at %" PRId64 " s, %.*s denied a key that had never used 85 %% of it", at / HR_NS_PER_S,
                       (int)limit->name.bytes, limit->name.at);
    }
}

void hr_run_bounds_note(struct hr_run *run, const struct hr_run_outcome *outcome,
                        const struct hr_response_decision *told, bool is_under_85)
{
    struct hr_run_bounds *bounds = &run->bounds;
    if (bounds->space == NULL) {
        return;
    }
    const struct hr_shape *shape = &bounds->space->shapes[outcome->key];
    uint32_t region = run->local.plan.nodes[outcome->node].region;
    bounds->start = outcome->start;
    bounds->slowest_ns = hr_max(bounds->slowest_ns, outcome->answered - outcome->due);

    for (const struct hr_sim_touch *touch = shape->touches; touch < shape->touches + shape->touch_count; touch++) {
        const struct hr_limit *limit = limit_of(bounds, touch->counter);
        if (!hr_counted_covers(limit)) {
            continue;
        }
        bounds->counters[touch->counter].was_degraded |= told->degraded;
        if (is_under_85 && hr_span_equal(told->decided_by, limit->name)) {
            note_early_denial(run, touch->counter, outcome->answered);
        }
        bool is_fallback = told->degraded && limit->on_unavailable != HR_UNAVAILABLE_DENY;
        if (told->allowed && !is_fallback && touch->cost > 0 && bounds->admission_count < ADMISSIONS_MAX) {
            uint32_t domain = limit->scope == HR_SCOPE_REGION ? region : 0;
            bounds->admissions[bounds->admission_count++] =
                (struct hr_admission){touch->counter, region, domain, touch->cost, outcome->due, outcome->answered};
        }
    }
}

/* --- afterwards --- */

/* The most that was admitted within that time. */
static uint64_t busiest(struct history history, hr_ns within)
{
    uint64_t sum = 0, most = 0;
    for (const struct hr_admission *old = history.first, *last = old; last < history.end; last++) {
        for (sum += last->cost; old->sent < last->sent - within; old++) {
            sum -= old->cost;
        }
        most = hr_max(most, sum);
    }
    return most;
}

/* The limit's rule, with its bound for a capacity. A loose cap may add E of docs/internals/caps.md, "The bound", and a
 * request for each region. */
static struct hr_rule bound_of(const struct hr_run *run, const struct hr_limit *limit, struct history history)
{
    struct hr_rule rule = limit->rule;
    uint64_t regions = run->local.plan.region_count, sides = hr_run_sides(run, limit);
    uint64_t extra =
        hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(rule.capacity, limit->slack_ppm), HR_PPM), HR_COST_MAX);
    if (hr_limit_is_loose(limit) && regions > 1) {
        uint64_t unreported = rule.capacity * (regions - 1) / (8 * regions);
        extra = busiest(history, hr_run_report_time(run)) + unreported + regions * busiest(history, 0);
    }
    if (limit->scope == HR_SCOPE_GLOBAL && rule.algorithm == HR_SLIDING_WINDOW) {
        rule.algorithm = HR_FIXED_WINDOW; /* the bound is for one period */
    }
    rule.capacity = sides * rule.capacity + extra;
    rule.rate *= sides;
    return rule;
}

static struct hr_now true_time(const struct hr_run_bounds *bounds, hr_ns at)
{
    return (struct hr_now){.steady = bounds->start.ns + at, .wall = {bounds->start.ns + at}};
}

/* Returns the units that were admitted beyond the bound. */
static uint64_t replay(const struct hr_run *run, const struct hr_limit *limit, const struct hr_rule *bound,
                       struct history history)
{
    hr_ns error_ns = hr_run_clock_error(run, limit), decided_by = 0;
    hr_ns drained_ns = hr_limit_is_loose(limit) ? hr_run_report_time(run) : 0;
    struct hr_model model = {0};
    uint64_t beyond = 0;
    enum hr_err err = HR_OK;
    for (const struct hr_admission *it = history.first; it < history.end && err == HR_OK; it++) {
        if (hr_run_excuses_admission(run, limit, it)) {
            continue;
        }
        decided_by = hr_max(decided_by, it->answered);
        const struct hr_now early = true_time(&run->bounds, it->sent - error_ns);
        const struct hr_now late = true_time(&run->bounds, decided_by + error_ns + drained_ns);
        hr_model_advance(&model, bound, early);
        struct hr_model later = model;
        hr_model_advance(&later, bound, late);
        if (it->cost > hr_model_remaining(&later, bound, late)) {
            beyond += it->cost;
        } else {
            err = hr_model_charge(&model, bound, it->cost, early, (struct hr_id128){0, 0});
        }
    }
    hr_model_deinit(&model, bound);
    return beyond;
}

static void judge_history(struct hr_run *run, struct history history)
{
    struct hr_run_bounds *bounds = &run->bounds;
    const struct hr_limit *limit = limit_of(bounds, history.first->counter);
    if (hr_run_sides(run, limit) == 0) {
        return;
    }
    const struct hr_rule bound = bound_of(run, limit, history);
    uint64_t beyond = replay(run, limit, &bound, history);
    if (beyond > 0) {
        bounds->counters[history.first->counter].is_violated = true;
        (void)snprintf(bounds->example, sizeof(bounds->example),
                       "%.*s admitted %" PRIu64 " more for one key than its bound of %" PRIu64, (int)limit->name.bytes,
                       limit->name.at, beyond, bound.capacity);
    }
}

static void count_limit(struct hr_run *run, const struct hr_limit *limit, const char *name)
{
    struct hr_run_bounds *bounds = &run->bounds;
    const struct hr_key_space *space = bounds->space;
    bool is_modelled = false, is_violated = false;
    for (const struct hr_shape *shape = space->shapes; shape < space->shapes + space->shape_count; shape++) {
        for (const struct hr_sim_touch *touch = shape->touches; touch < shape->touches + shape->touch_count; touch++) {
            const struct hr_limit *variant = limit_of(bounds, touch->counter);
            if (hr_span_equal(variant->name, limit->name)) {
                is_modelled |= hr_counted_covers(variant);
                is_violated |= bounds->counters[touch->counter].is_violated;
            }
        }
    }
    if (is_modelled && hr_run_sides(run, limit) > 0) {
        bounds->judged++;
        bounds->violated += is_violated;
    } else if (limit->mode != HR_SHADOW) {
        hr_findings_append(bounds->unjudged, name);
        bounds->is_unjudged[limit - run->limits->limits] = true;
    }
}

static uint64_t history_id(const struct hr_admission *admission)
{
    return (uint64_t)admission->counter * HR_LOCAL_REGIONS_MAX + admission->domain;
}

static int compare_admissions(const void *a, const void *b)
{
    const struct hr_admission *one = a, *two = b;
    if (history_id(one) != history_id(two)) {
        return history_id(one) < history_id(two) ? -1 : 1;
    }
    return (one->sent > two->sent) - (one->sent < two->sent);
}

void hr_run_bounds_judge(struct hr_run *run)
{
    struct hr_run_bounds *bounds = &run->bounds;
    if (bounds->space == NULL) {
        return;
    }
    qsort(bounds->admissions, bounds->admission_count, sizeof(*bounds->admissions), compare_admissions);
    const struct hr_admission *end = bounds->admissions + bounds->admission_count;
    for (struct history history = {bounds->admissions, bounds->admissions}; history.first < end;
         history.first = history.end) {
        while (history.end < end && history_id(history.end) == history_id(history.first)) {
            history.end++;
        }
        judge_history(run, history);
    }
    for (uint32_t i = 0; i < run->limits->limit_count; i++) {
        count_limit(run, &run->limits->limits[i], run->central.results.limits[i].name);
    }
}
