/* Clients that charge, refund, reset, report, settle and wait. Five times a second, a decision is followed by one of
 * these for some of its counters, and that by a peek. Most counters are never adjusted, because the checkers know less
 * of one that is. */
#include <stdlib.h>

#include "chaos/sim/state/sim_state.h"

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

/* --- planning --- */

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

static void follow_up(struct hr_sim *sim, const struct hr_sim_query *ask, bool is_booked)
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

/* --- params --- */

void hr_sim_name_limits(const struct hr_sim *sim, const struct hr_shape *part, struct hr_params *params)
{
    params->present |= HR_PARAM_BIT(HR_PARAM_LIMITS);
    params->limit_count = part->touch_count;
    for (uint32_t i = 0; i < part->touch_count; i++) {
        params->limits[i] = sim->universe->limits->limits[part->touches[i].limit].name;
    }
}

void hr_sim_adjustment_params(const struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_params *ret_params)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    *ret_params = *query.shape->unpacked;
    ret_params->present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES);
    ret_params->status = ask->status;
    if (ask->adjusts == HR_ADJUST_REPORT) {
        ret_params->present |= HR_PARAM_BIT(HR_PARAM_STATUS);
        return;
    }
    ret_params->cost = query.shape->cost;
    ret_params->settle = ask->settles;
    ret_params->age_ms = (uint64_t)(query.age_ns / HR_NS_PER_MS);
    if (ask->max_wait_ms > 0) {
        ret_params->max_wait_ms = ask->max_wait_ms;
    }
    ret_params->present |= (ask->adjusts != HR_ADJUST_RESET ? HR_PARAM_BIT(HR_PARAM_COST) : 0) |
                           (ask->settles ? HR_PARAM_BIT(HR_PARAM_SETTLE) : 0) |
                           (ask->charged_at != 0 ? HR_PARAM_BIT(HR_PARAM_AGE_MS) : 0) |
                           (ask->max_wait_ms > 0 ? HR_PARAM_BIT(HR_PARAM_MAX_WAIT_MS) : 0);
    hr_sim_name_limits(sim, ask->part, ret_params);
}

/* --- telling the checkers --- */

/* To these checkers a check that may wait is a charge, since it needs no room. */
static void note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    hr_sim_balance_note(sim, event, query);
    hr_sim_loose_note(sim, event, query);
    if (event == HR_LOOSE_SENT) {
        hr_bounds_ask(sim->bounds, query);
    } else if (event == HR_LOOSE_LOST) {
        hr_bounds_lose(sim->bounds, query);
    } else if (event == HR_LOOSE_DECIDED) {
        enum hr_err err = hr_bounds_answer(sim->bounds, query, &sim->told);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
}

static void book(struct hr_sim *sim, enum hr_loose_event event, struct hr_bounds_query query)
{
    if (query.max_wait_ms > 0) {
        query.adjusts = HR_ADJUST_NONE;
    }
    if (sim->bounds != NULL) {
        hr_sim_note_hot(sim, &query);
    }
    (void)hr_sim_ledger_note(sim, event, &query);
}

void hr_sim_begin_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    if (ask->adjusts == HR_ADJUST_REPORT) {
        hr_policy_checker_ask(sim->policy, query.shape);
        return;
    }
    book(sim, HR_LOOSE_SENT, query);
    hr_reserved_adjust(sim->reserved, &query);
    if (sim->exhausted != NULL) {
        hr_exhausted_adjust(sim->exhausted, &query);
    }
    if (sim->bounds != NULL && !ask->is_booked) {
        note(sim, HR_LOOSE_SENT, &query);
    }
    if (ask->adjusts == HR_ADJUST_RESET) {
        hr_policy_checker_begin_reset(sim->policy, query.shape);
    }
}

/* Puts the answer into sim->told, as the ledger takes it. False: it cannot be read. */
static bool read_answer(struct hr_sim *sim, const struct hr_sim_query *ask, struct hr_span result)
{
    static const char *const keys[] = {[HR_ADJUST_REFUND] = "refunded",
                                       [HR_ADJUST_CHARGE] = "charged",
                                       [HR_ADJUST_RESET] = "reset",
                                       [HR_ADJUST_REPORT] = "reported"};
    struct hr_unpacker unpacker = {result};
    bool is_degraded = false;
    sim->told = (struct hr_response_decision){0};
    bool is_read =
        (ask->max_wait_ms > 0 ? hr_unpack_decision(&unpacker, &sim->told)
                              : hr_unpack_flag(result, hr_span_of(keys[ask->adjusts]), &sim->told.allowed)) == HR_OK;
    sim->told.degraded = hr_unpack_flag(result, HR_SPAN("degraded"), &is_degraded) == HR_OK && is_degraded;
    hr_checker_note(sim->checker, HR_CHECK_ANSWERS, is_read, sim->at, "%s gave an answer that cannot be read",
                    sim->members[ask->node].name);
    return is_read;
}

/* A repeat changes nothing, unless a fault has made the region forget its id. */
static void end_in_cluster(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_bounds_query *query,
                           enum hr_loose_event event)
{
    if (!ask->is_booked) {
        note(sim, event, query);
    } else if (event == HR_LOOSE_LOST || !hr_sim_was_calm(sim, query->region, ask->sent_at)) {
        note(sim, HR_LOOSE_SENT, query);
        note(sim, HR_LOOSE_LOST, query);
    }
}

/* REPEATED stands for a wait that was denied, and cost nothing. */
static enum hr_loose_event event_of(const struct hr_sim *sim, const struct hr_sim_query *ask, bool is_answered)
{
    bool is_denied = ask->max_wait_ms > 0 && !sim->told.allowed;
    return !is_answered || (is_denied && sim->told.degraded) ? HR_LOOSE_LOST
           : is_denied                                       ? HR_LOOSE_REPEATED
                                                             : HR_LOOSE_DECIDED;
}

void hr_sim_end_adjustment(struct hr_sim *sim, const struct hr_sim_query *ask, const struct hr_span *result)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    const struct hr_policy_query policy = {query.region, query.shape, query.sent, query.at};
    bool is_read = result != NULL && read_answer(sim, ask, *result), is_answered = is_read && !query.has_other_limits;
    enum hr_loose_event event = event_of(sim, ask, is_answered);
    if (event_of(sim, ask, is_read) == HR_LOOSE_DECIDED && !ask->is_booked) {
        hr_sim_compare_adjustment(sim, ask);
    }
    if (ask->adjusts == HR_ADJUST_REPORT) {
        if (is_answered && !sim->told.degraded) {
            hr_policy_checker_report(sim->policy, &policy, ask->status);
        }
        return;
    }
    if (ask->adjusts == HR_ADJUST_RESET) {
        hr_policy_checker_end_reset(sim->policy, &policy, is_answered && !sim->told.degraded);
    }
    book(sim, !is_read ? HR_LOOSE_LOST : ask->is_booked ? HR_LOOSE_REPEATED : HR_LOOSE_DECIDED, query);
    const bool is_booked = sim->told.allowed;
    sim->told =
        (struct hr_response_decision){.allowed = true, .degraded = sim->told.degraded, .delay_ms = sim->told.delay_ms};
    if (sim->bounds != NULL) {
        end_in_cluster(sim, ask, &query, event);
    } else if (event == HR_LOOSE_DECIDED && !ask->is_booked) {
        const struct hr_decided decided = {ask->node, query.shape, hr_sim_now(sim, &sim->members[ask->node]), sim->at,
                                           sim->told.delay_ms};
        enum hr_err err = hr_checker_adjust(sim->checker, &decided, ask->adjusts);
        if (sim->err == HR_OK) {
            sim->err = err;
        }
    }
    if (is_answered) {
        follow_up(sim, ask, is_booked);
    }
}
