#include "chaos/live/counted.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "base/u128.h"
#include "chaos/check/check.h"
#include "chaos/check/model.h"
#include "chaos/check/periods.h"
#include "chaos/world/queue.h"

#define CLOCK_ERROR_NS (50 * HR_NS_PER_MS) /* between a region's time and this program's */
#define URGENT_NS (2 * HR_NS_PER_S)   /* to notice a dead link, to send a report around it, and to wait for a core */
#define PERIODIC_NS (5 * HR_NS_PER_S) /* small usage is reported this much later */
#define DRAINED_NS HR_NS_PER_S        /* units that drain from a bucket while their report waits are never booked */

/* An admission is known at once where it was decided, and for an exact limit everywhere. Other regions know it when
 * urgent reports are due, nearly; and wholly when periodic ones are. */
enum stage { AT_ONCE, URGENT, PERIODIC, STAGE_COUNT };

struct hr_counted {
    struct hr_counted_config config;
    struct hr_counted_result *result;
    struct hr_wall start;
    uint64_t largest_miss;
    struct hr_queue admissions[STAGE_COUNT]; /* by when they are charged; kind: region, who: counter, what: cost */
    struct hr_model models[];                /* by counter, region and stage */
};

/* A region has shown room for so many units of a counter. */
struct claim {
    uint32_t region, counter;
    uint64_t units;
    hr_ns at; /* at the latest */
};

bool hr_counted_covers(const struct hr_limit *limit)
{
    return hr_limit_is_modelled(limit) && !hr_model_is_first_use(&limit->rule) && limit->mode != HR_SHADOW;
}

/* --- models --- */

static const struct hr_limit *limit_of(const struct hr_counted *counted, uint32_t counter)
{
    return &counted->config.space->limits->limits[counted->config.space->counter_limits[counter]];
}

static bool is_loose_bucket(const struct hr_limit *limit)
{
    return hr_limit_is_loose(limit) && hr_algorithm_is_bucket(limit->rule.algorithm);
}

/* A bucket must be charged in the order of time, so a loose one gets the usage of its own region late too. */
static bool has_stage(const struct hr_limit *limit, enum stage stage)
{
    if (is_loose_bucket(limit)) {
        return stage == URGENT;
    }
    return stage == AT_ONCE || hr_limit_is_loose(limit);
}

/* Late reports of a window that has ended are dropped, so only the current one is certain. */
static struct hr_rule rule_of(const struct hr_limit *limit)
{
    struct hr_rule rule = limit->rule;
    if (hr_limit_is_loose(limit) && rule.algorithm == HR_SLIDING_WINDOW) {
        rule.algorithm = HR_FIXED_WINDOW;
    }
    return rule;
}

/* What a region must know of a counter at that stage. */
static struct hr_model *model_of(struct hr_counted *counted, uint32_t counter, uint32_t region, enum stage stage)
{
    return &counted->models[((size_t)counter * counted->config.regions + region) * STAGE_COUNT + stage];
}

static struct hr_now true_time(const struct hr_counted *counted, hr_ns at)
{
    return (struct hr_now){.steady = counted->start.ns + at, .wall = {counted->start.ns + at}};
}

/* By how much a region's time may differ from the true time, as far as the limit depends on it. */
static hr_ns clock_error_of(const struct hr_counted *counted, const struct hr_limit *limit)
{
    return CLOCK_ERROR_NS + (hr_follows_wall_clock(limit) ? counted->config.excuses.small_step : 0);
}

/* From the sending of a request until it counts for all answers that arrive. Both may take HR_COUNTED_ANSWER_NS. */
static hr_ns lag_of(const struct hr_counted *counted, enum stage stage)
{
    hr_ns lag = 2 * HR_COUNTED_ANSWER_NS;
    if (stage != AT_ONCE) {
        lag += URGENT_NS + 2 * counted->config.delay + (stage == PERIODIC ? PERIODIC_NS : 0);
    }
    return lag;
}

/* How many of a model's units a region may lack. */
static uint64_t tolerance_of(const struct hr_limit *limit, enum stage stage)
{
    if (hr_limit_is_loose(limit)) {
        return stage == URGENT ? limit->rule.capacity / 8 : 0;
    }
    return hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(limit->rule.capacity, limit->slack_ppm), HR_PPM), HR_COST_MAX);
}

/* --- judging --- */

static void note_miss(struct hr_counted *counted, const struct claim *claim, uint64_t left)
{
    const struct hr_span name = limit_of(counted, claim->counter)->name;
    counted->result->misses++;
    if (claim->units - left > counted->largest_miss) {
        counted->largest_miss = claim->units - left;
        (void)snprintf(counted->result->example, sizeof(counted->result->example),
                       "at %" PRId64 " s, %s had room for %" PRIu64 " of %.*s, but at most %" PRIu64 " were left",
                       claim->at / HR_NS_PER_S, counted->config.names[claim->region], claim->units, (int)name.bytes,
                       name.at, left);
    }
}

static void judge(struct hr_counted *counted, const struct claim *claim)
{
    const struct hr_limit *limit = limit_of(counted, claim->counter);
    const struct hr_now now =
        true_time(counted, claim->at + clock_error_of(counted, limit) + (is_loose_bucket(limit) ? DRAINED_NS : 0));
    uint64_t left = UINT64_MAX;
    for (enum stage stage = AT_ONCE; stage < STAGE_COUNT; stage++) {
        if (!has_stage(limit, stage)) {
            continue;
        }
        /* A copy, since the model stays in the past for its next charge. */
        struct hr_model model = *model_of(counted, claim->counter, claim->region, stage);
        struct hr_rule rule = rule_of(limit);
        rule.capacity += tolerance_of(limit, stage);
        hr_model_advance(&model, &rule, now);
        left = hr_min(left, hr_model_remaining(&model, &rule, now));
    }
    if (claim->units > left) {
        note_miss(counted, claim, left);
    }
}

/* True if the model has been charged in a later window or period. */
static bool has_ended(const struct hr_model *model, const struct hr_rule *rule, struct hr_now at)
{
    if (rule->algorithm == HR_QUOTA) {
        return hr_model_period_at(rule, at.wall.ns / HR_NS_PER_S).number < model->quota.last;
    }
    return rule->algorithm == HR_FIXED_WINDOW && at.steady / (hr_ns)rule->period_ns < model->window.index;
}

static void charge_model(struct hr_counted *counted, const struct claim *claim, hr_ns sent, struct hr_model *model)
{
    const struct hr_limit *limit = limit_of(counted, claim->counter);
    const struct hr_rule rule = rule_of(limit);
    const struct hr_now at = true_time(counted, sent - clock_error_of(counted, limit));
    if (!has_ended(model, &rule, at)) {
        hr_model_advance(model, &rule, at);
        counted->result->skipped += hr_model_charge(model, &rule, claim->units, at, (struct hr_id128){0, 0}) != HR_OK;
    }
}

/* The stage at which an admission enters a region's model of that stage. STAGE_COUNT: never. */
static enum stage stage_of_entry(const struct hr_limit *limit, bool is_own_region, enum stage of_model)
{
    if (!has_stage(limit, of_model)) {
        return STAGE_COUNT;
    }
    if (is_own_region && has_stage(limit, AT_ONCE)) {
        return AT_ONCE;
    }
    bool is_shared = hr_limit_is_strict(limit) || of_model != AT_ONCE;
    return is_shared ? of_model : STAGE_COUNT;
}

/* An exact limit's admission is judged only here, where the model has all that were sent before it. */
static void charge(struct hr_counted *counted, const struct hr_sim_event *admission, enum stage stage)
{
    const struct hr_limit *limit = limit_of(counted, admission->who);
    hr_ns sent = admission->at - lag_of(counted, stage);
    const struct claim claim = {admission->kind, admission->who, admission->what, sent + HR_COUNTED_ANSWER_NS};
    if (!hr_limit_is_loose(limit)) {
        judge(counted, &claim);
    }

    for (uint32_t region = 0; region < counted->config.regions; region++) {
        for (enum stage of_model = AT_ONCE; of_model < STAGE_COUNT; of_model++) {
            if (stage_of_entry(limit, region == claim.region, of_model) == stage) {
                charge_model(counted, &claim, sent, model_of(counted, claim.counter, region, of_model));
            }
        }
    }
}

static void charge_until(struct hr_counted *counted, hr_ns at)
{
    struct hr_sim_event admission;
    for (enum stage stage = AT_ONCE; stage < STAGE_COUNT; stage++) {
        while (hr_queue_deadline(&counted->admissions[stage]) <= at &&
               hr_queue_take(&counted->admissions[stage], &admission)) {
            charge(counted, &admission, stage);
        }
    }
}

static void note_touch(struct hr_counted *counted, const struct hr_counted_answer *answer,
                       const struct hr_sim_touch *touch, uint64_t remaining, bool was_admitted)
{
    const struct hr_limit *limit = limit_of(counted, touch->counter);
    uint64_t cost = was_admitted ? touch->cost : 0;
    if (!hr_limit_is_strict(limit)) { /* its `remaining` is an estimate */
        uint64_t units = hr_limit_is_loose(limit) ? cost + remaining : remaining;
        judge(counted, &(struct claim){answer->region, touch->counter, units, answer->answered});
    }
    for (enum stage stage = AT_ONCE; stage < STAGE_COUNT; stage++) {
        const struct hr_sim_event admission = {
            .at = answer->sent + lag_of(counted, stage), .kind = answer->region, .who = touch->counter, .what = cost};
        if (cost > 0 && has_stage(limit, stage)) {
            counted->result->skipped += hr_queue_put(&counted->admissions[stage], admission) != HR_OK;
        }
    }
}

void hr_counted_note(struct hr_counted *counted, const struct hr_counted_answer *answer,
                     const struct hr_response_decision *told)
{
    const struct hr_shape *shape = &counted->config.space->shapes[answer->shape];
    bool is_skipped = told->degraded || answer->answered - answer->sent > HR_COUNTED_ANSWER_NS, is_covered = false;
    counted->start = answer->start;
    charge_until(counted, answer->answered);

    for (const struct hr_sim_touch *touch = shape->touches; touch < shape->touches + shape->touch_count; touch++) {
        const struct hr_limit *limit = limit_of(counted, touch->counter);
        if (!hr_counted_covers(limit) || hr_is_excused(counted->config.excuses, limit)) {
            continue;
        }
        const struct hr_response_row *row = hr_decision_row(told, limit->name);
        is_covered = true;
        if (row != NULL && !is_skipped) {
            note_touch(counted, answer, touch, row->remaining, told->allowed);
        }
    }
    is_skipped |= told->row_count == 0;
    counted->result->judged += is_covered && !is_skipped;
    counted->result->skipped += is_covered && is_skipped;
}

/* --- its memory --- */

struct hr_counted *hr_counted_new(const struct hr_counted_config *config, struct hr_counted_result *result)
{
    size_t models = (size_t)config->space->counter_count * config->regions * STAGE_COUNT;
    struct hr_counted *counted = calloc(1, sizeof(*counted) + models * sizeof(counted->models[0]));
    if (counted != NULL) {
        counted->config = *config;
        counted->result = result;
        *result = (struct hr_counted_result){0};
    }
    return counted;
}

void hr_counted_free(struct hr_counted *counted)
{
    if (counted == NULL) {
        return;
    }
    size_t each = (size_t)counted->config.regions * STAGE_COUNT;
    for (size_t i = 0; i < counted->config.space->counter_count * each; i++) {
        hr_model_deinit(&counted->models[i], &limit_of(counted, (uint32_t)(i / each))->rule);
    }
    for (enum stage stage = AT_ONCE; stage < STAGE_COUNT; stage++) {
        hr_queue_deinit(&counted->admissions[stage]);
    }
    free(counted);
}
