/* Clients that charge, refund, reset, report, settle and wait. Five times a second, a decision is followed by one of
 * these for some of its counters, and that by a peek. Most counters are never adjusted, because the checkers know less
 * of one that is. */
#include "chaos/sim/cluster/sim_adjust.h"

#include <stdlib.h>

#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_regions.h"
#include "chaos/sim/state/sim_query.h"

#define EVERY_NS (200 * HR_NS_PER_MS)
#define DELAY_NS_MAX (2 * HR_NS_PER_S) /* from the decision */
#define WAIT_MS_MAX 3000
#define REPORTS_MAX 32
#define REPORTED_NS (100 * HR_NS_PER_MS)

/* A counter is either refunded or reset, so that a refund always finds its units. Both kinds are charged. Some of those
 * that are refunded also settle an estimate, which was the check's cost; or make a denied client wait. */
enum role { REFUNDED, RESET, SETTLED, WAITED, ROLE_COUNT };
#define ROLE_ONE_IN 8
#define PENALTY_ROLE_ONE_IN 2

void hr_sim_adjustments_deinit(struct hr_sim *sim)
{
    for (uint32_t i = 0; sim->parts != NULL && i < sim->universe->shape_count * ROLE_COUNT; i++) {
        free(sim->parts[i].touches);
    }
    free(sim->parts);
}

static bool has_role(const struct hr_sim *sim, const struct hr_sim_touch *touch, enum role role)
{
    const struct hr_limit *limit = &sim->universe->limits->limits[touch->limit];
    struct hr_rng rng = hr_random_fork(sim->options->seed ^ (uint64_t)touch->counter << 32, 12);
    enum hr_algorithm algorithm = limit->rule.algorithm;
    bool is_plain = limit->cost_count == 0 && !hr_limit_denies_early(limit);
    if ((role == SETTLED && !(is_plain && (algorithm == HR_QUOTA || hr_algorithm_is_bucket(algorithm)))) ||
        (role == WAITED && !(is_plain && hr_algorithm_is_token_bucket(algorithm)))) {
        return false;
    }
    return touch->cost > 0 && hr_algorithm_can_owe(limit->rule.algorithm) && !hr_limit_is_strict(limit) &&
           hr_rng_below(&rng, limit->penalty != NULL ? PENALTY_ROLE_ONE_IN : ROLE_ONE_IN) ==
               (role == RESET ? RESET : REFUNDED);
}

/* The shape with only its counters of this role. An estimate is off by half. A client waits for one bucket, because
 * the delays of several depend on each other. NULL: no memory. */
static const struct hr_shape *part_of(struct hr_sim *sim, uint32_t index, enum role role)
{
    const struct hr_shape *whole = &sim->universe->shapes[index];
    if (sim->parts == NULL) {
        sim->parts = calloc((size_t)sim->universe->shape_count * ROLE_COUNT, sizeof(*sim->parts));
    }
    struct hr_shape *part = sim->parts == NULL ? NULL : &sim->parts[index * ROLE_COUNT + role];
    if (part == NULL || part->touches != NULL) {
        return part;
    }
    *part =
        (struct hr_shape){.cost = role == SETTLED ? (whole->cost + 1) / 2 : whole->cost, .unpacked = whole->unpacked};
    part->touches = calloc(whole->touch_count + 1, sizeof(*part->touches));
    for (uint32_t i = 0; part->touches != NULL && i < whole->touch_count; i++) {
        if (has_role(sim, &whole->touches[i], role) && (role != WAITED || part->touch_count == 0)) {
            part->touches[part->touch_count] = whole->touches[i];
            part->touches[part->touch_count++].cost = role == SETTLED ? part->cost : whole->touches[i].cost;
        }
    }
    return part->touches != NULL ? part : NULL;
}

/* A loose cap may be adjusted in any region. The exact account of an operator's run goes by regions. */
static uint32_t choose_region(struct hr_sim *sim, const struct hr_shape *part, uint32_t own)
{
    bool is_global = sim->loose.checker != NULL && sim->ops == NULL;
    for (uint32_t i = 0; i < part->touch_count; i++) {
        is_global &= hr_limit_is_loose(&sim->universe->limits->limits[part->touches[i].limit]);
    }
    return is_global ? (uint32_t)hr_rng_below(&sim->rng, sim->options->shape.regions) : own;
}

/* Only the ledger follows a refund into the previous period, and only for a quota. */
static bool may_name_age(const struct hr_sim *sim, const struct hr_shape *part)
{
    bool may = sim->bounds != NULL;
    for (uint32_t i = 0; i < part->touch_count; i++) {
        may &= sim->universe->limits->limits[part->touches[i].limit].rule.algorithm == HR_QUOTA;
    }
    return may;
}

static void choose_call(struct hr_sim *sim, enum role role, struct hr_sim_query *next)
{
    next->adjusts = HR_ADJUST_CHARGE;
    next->settles = role == SETTLED;
    if (role == WAITED) {
        next->max_wait_ms = 1 + (uint32_t)hr_rng_below(&sim->rng, WAIT_MS_MAX);
        return;
    }
    if (!sim->told.allowed || hr_rng_chance(&sim->rng, 1, 2)) {
        next->adjusts = role == RESET ? HR_ADJUST_RESET : HR_ADJUST_REFUND;
    }
    next->charged_at =
        next->settles && next->adjusts == HR_ADJUST_REFUND && may_name_age(sim, next->part) ? sim->at : 0;
    next->id = next->adjusts != HR_ADJUST_RESET && hr_rng_chance(&sim->rng, 1, 4) ? ++sim->last_id : 0;
}

void hr_sim_plan_adjustment(struct hr_sim *sim, const struct hr_sim_query *check)
{
    bool is_mixed = !sim->options->has_customers && sim->options->traffic == NULL;
    if (!is_mixed || sim->at < sim->adjust_from || sim->told.degraded) {
        return;
    }
    enum role role = (enum role)hr_rng_below(&sim->rng, ROLE_COUNT);
    const struct hr_shape *part = part_of(sim, check->shape, role);
    const struct hr_bounds_query query = hr_sim_query_of(sim, check);
    bool follows = role == RESET || sim->told.allowed == (role != WAITED);
    if (part == NULL) {
        sim->err = HR_E_MEMORY;
    }
    if (part == NULL || part->touch_count == 0 || !follows || query.has_other_limits) {
        return;
    }
    struct hr_sim_query next = {.shape = check->shape, .part = part};
    choose_call(sim, role, &next);
    sim->adjust_from = sim->at + EVERY_NS;
    uint32_t region = choose_region(sim, part, query.region);
    hr_sim_send(sim, &next, region, hr_random_between(&sim->rng, 0, role == WAITED ? HR_NS_PER_MS : DELAY_NS_MAX));
}

/* After a reset, as many reports as block the key, and then a request that must be denied. */
static void plan_reports(struct hr_sim *sim, const struct hr_sim_query *reset, const struct hr_limit *limit)
{
    const struct hr_penalty_step *block = hr_block_step(limit);
    uint32_t region = sim->members[reset->node].region;
    struct hr_sim_query report = {.shape = reset->shape, .adjusts = HR_ADJUST_REPORT};
    if (block == NULL || block->after > REPORTS_MAX || hr_rng_chance(&sim->rng, 1, 2)) {
        return;
    }
    while (report.status < HR_STATUS_TIMEOUT && !hr_status_set_has(&limit->penalty->on_status, report.status)) {
        report.status++;
    }
    for (uint32_t i = 1; i <= block->after; i++) {
        hr_sim_send(sim, &report, region, i * HR_NS_PER_MS);
    }
    hr_sim_send(sim, &(struct hr_sim_query){.shape = reset->shape}, region, REPORTED_NS);
}

void hr_sim_follow_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask, bool is_booked)
{
    uint32_t region = sim->members[ask->node].region;
    struct hr_sim_query next = {.shape = ask->shape, .part = ask->part, .is_look = true, .check = HR_CHECK_ADJUSTS};
    if (ask->id != 0 && ask->tries == 0 && hr_sim_was_calm(sim, region, ask->sent_at)) {
        next = (struct hr_sim_query){.shape = ask->shape,
                                     .part = ask->part,
                                     .adjusts = ask->adjusts,
                                     .settles = ask->settles,
                                     .charged_at = ask->charged_at,
                                     .id = ask->id,
                                     .tries = 1,
                                     .is_booked = is_booked,
                                     .sent_at = ask->sent_at};
    }
    hr_sim_send(sim, &next, region, HR_NS_PER_US);
    for (uint32_t i = 0; ask->adjusts == HR_ADJUST_RESET && i < ask->part->touch_count; i++) {
        plan_reports(sim, ask, &sim->universe->limits->limits[ask->part->touches[i].limit]);
    }
}
