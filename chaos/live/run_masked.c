#include "chaos/live/run_masked.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/check.h"
#include "chaos/live/run.h"
#include "cli/client/client.h"
#include "rpc/msgpack/pairs.h"

#define ASK_MS 2000
#define REPORTED_S 5         /* a fault is in `status` after this time */
#define CLOCK_WRONG_MS 10000 /* a smaller step is no problem */

/* --- what the faults are --- */

static bool is_up(const struct hr_local_cuts *cuts, uint32_t a, uint32_t b)
{
    return !cuts->is_cut[a][b] && !cuts->is_cut[b][a];
}

bool hr_run_is_split(const struct hr_local_cuts *cuts, uint32_t regions)
{
    for (uint32_t a = 0; a < regions; a++) {
        for (uint32_t b = 0; b < a; b++) {
            bool has_path = false;
            for (uint32_t via = 0; via < regions; via++) { /* through a itself is the direct link */
                has_path |= is_up(cuts, a, via) && is_up(cuts, via, b);
            }
            if (!has_path) {
                return true;
            }
        }
    }
    return false;
}

static bool steps_region(const struct hr_fault_plan *fault)
{
    return fault->is_of_region && llabs(fault->wall_ms) > CLOCK_WRONG_MS;
}

static struct hr_excuses find_excuses(const struct hr_run *run)
{
    struct hr_excuses excuses = {0};
    bool is_in_force[HR_SCENARIO_FAULTS_MAX] = {0};
    uint32_t regions = run->local.plan.region_count;
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_strike_plan *strike = &run->strikes[i];
        const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
        is_in_force[strike->fault] = !strike->is_over;
        const struct hr_local_cuts cuts = hr_run_cuts(&run->scenario, is_in_force);
        excuses.has_split |= hr_run_is_split(&cuts, regions);
        excuses.has_lone_step |= regions == 1 && steps_region(fault);
        if (fault->is_of_region && !steps_region(fault)) {
            excuses.small_step = hr_max(excuses.small_step, (hr_ns)llabs(fault->wall_ms) * HR_NS_PER_MS);
        }
    }
    return excuses;
}

/* --- counts --- */

static struct hr_key_space *new_space(const struct hr_run *run, struct hr_problem *problem)
{
    uint32_t invalid = 0, customers = run->scenario.customers.count;
    if (run->traffic != NULL) {
        return hr_key_space_of_checks(run->limits, run->traffic->checks, run->traffic->check_count, &invalid, problem);
    }
    return hr_key_space_of_customers(run->limits, customers > 0 ? customers : 1, 1, problem);
}

bool hr_run_masked_open(struct hr_run *run, struct hr_problem *ret_problem)
{
    struct hr_run_masked *masked = &run->masked;
    if (!run->scenario.is_masked) {
        return true;
    }
    masked->excuses = find_excuses(run);
    masked->space = new_space(run, ret_problem);
    if (masked->space == NULL) {
        return false;
    }

    struct hr_counted_config config = {.space = masked->space,
                                       .regions = run->local.plan.region_count,
                                       .delay = hr_run_delay_of(run->scenario.delay),
                                       .excuses = masked->excuses};
    for (uint32_t i = 0; i < config.regions; i++) {
        config.names[i] = run->local.plan.regions[i];
    }
    masked->checker = hr_counted_new(&config, &masked->counted);
    masked->has_fallen_back = calloc(masked->space->counter_count + 1, sizeof(*masked->has_fallen_back));
    return (masked->checker != NULL && masked->has_fallen_back != NULL) ||
           hr_problem_set(ret_problem, "", "no memory for the models of the limits");
}

void hr_run_masked_close(struct hr_run *run)
{
    hr_counted_free(run->masked.checker);
    hr_key_space_free(run->masked.space);
    free(run->masked.has_fallen_back);
    run->masked.has_fallen_back = NULL;
    run->masked.checker = NULL;
    run->masked.space = NULL;
}

static const struct hr_limit *find_limit(const struct hr_limits_file *limits, struct hr_span name)
{
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        if (hr_span_equal(limits->limits[i].name, name)) {
            return &limits->limits[i];
        }
    }
    return NULL;
}

/* True if a region denies for the usage that it presumes in a split. */
static bool is_presumed(const struct hr_response_decision *told)
{
    const struct hr_response_row *row = hr_decision_row(told, told->decided_by);
    return row != NULL && row->wants_share && !row->is_shared;
}

/* On a busy machine calls to owners time out. The fallback then decides, and the owner may charge the call too. Returns
 * true if that has ever happened to one of the request's counters. */
static bool note_fallback(struct hr_run_masked *masked, uint32_t shape_index, const struct hr_response_decision *told)
{
    const struct hr_shape *shape = &masked->space->shapes[shape_index];
    bool has_fallen_back = false;
    for (uint32_t i = 0; i < shape->touch_count + shape->unmodelled_count; i++) {
        bool *of_counter = &masked->has_fallen_back[shape->touches[i].counter];
        *of_counter |= told->degraded && !is_presumed(told);
        has_fallen_back |= *of_counter;
    }
    return has_fallen_back;
}

/* An entry or a lease that another region books late also expires late there. */
static bool may_expire_late(const struct hr_limit *limit)
{
    return hr_limit_is_loose(limit) &&
           (limit->rule.algorithm == HR_SLIDING_LOG || limit->rule.algorithm == HR_CONCURRENCY);
}

static void note_honest_denial(struct hr_run *run, const struct hr_counted_answer *answer,
                               const struct hr_response_decision *told, bool has_fallen_back)
{
    struct hr_run_masked *masked = &run->masked;
    const struct hr_limit *limit = find_limit(run->limits, told->decided_by);
    if (limit == NULL || !hr_serves_honest_customers(masked->excuses, limit)) {
        return;
    }
    if (!is_presumed(told) && (has_fallen_back || may_expire_late(limit))) {
        masked->explained_denials++;
        return;
    }
    if (masked->honest_denials++ == 0) {
        (void)snprintf(masked->first_denial, sizeof(masked->first_denial), "the first at %lld s, in %s, by %.*s",
                       (long long)(answer->answered / HR_NS_PER_S), run->local.plan.regions[answer->region],
                       (int)limit->name.bytes, limit->name.at);
    }
}

void hr_run_masked_note(struct hr_run *run, const struct hr_run_outcome *outcome,
                        const struct hr_response_decision *told, bool is_under_85)
{
    if (!run->scenario.is_masked) {
        return;
    }
    const struct hr_counted_answer answer = {.region = run->local.plan.nodes[outcome->node].region,
                                             .shape = (uint32_t)outcome->key,
                                             .sent = outcome->due,
                                             .answered = outcome->answered,
                                             .start = outcome->start};
    hr_counted_note(run->masked.checker, &answer, told);
    bool has_fallen_back = note_fallback(&run->masked, answer.shape, told);
    if (is_under_85) {
        note_honest_denial(run, &answer, told, has_fallen_back);
    }
}

/* --- status --- */

static bool has_problem(struct hr_span status, const char *kind)
{
    struct hr_unpacker in = {hr_pairs_find(status, HR_SPAN("problems"))};
    uint32_t count = 0;
    if (hr_unpack_array(&in, &count) != HR_OK) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hr_span problem, own;
        if (hr_unpack_skip(&in, &problem) == HR_OK && hr_unpack_word(problem, HR_SPAN("kind"), &own) == HR_OK &&
            hr_span_equal(own, hr_span_of(kind))) {
            return true;
        }
    }
    return false;
}

static bool is_reported(const struct hr_local_plan *plan, const char *kind)
{
    static const struct hr_params none;
    bool is_found = false;
    for (uint32_t i = 0; i < plan->node_count && !is_found; i++) {
        struct hr_client client;
        struct hr_span status;
        if (hr_client_open(&client, &plan->nodes[i].rpc, ASK_MS)) {
            is_found = hr_client_call(&client, HR_METHOD_STATUS, &none, &status) == HR_CLIENT_ANSWERED &&
                       has_problem(status, kind);
            hr_client_close(&client);
        }
    }
    return is_found;
}

/* The kind of problem that a strike's fault must cause, or NULL. A region's step is a fault of each of its nodes, of
 * which the first stands for all. */
static const char *problem_of(const struct hr_run *run, const struct hr_strike_plan *strike)
{
    const struct hr_local_plan *plan = &run->local.plan;
    const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
    uint32_t node = run->struck[strike->strike].node;
    if (plan->region_count == 1 || run->masked.excuses.has_split) {
        return NULL;
    }
    if (hr_deed_is_cut(fault->deed)) {
        return "link_down";
    }
    return steps_region(fault) && node < plan->node_count && node % plan->nodes_each == 0 ? "clock_wrong" : NULL;
}

static hr_ns beginning_of(const struct hr_run *run, const struct hr_strike_plan *end)
{
    const struct hr_strike_plan *first = run->strikes;
    while (first->strike != end->strike) {
        first++;
    }
    return first->at;
}

void hr_run_masked_look(struct hr_run *run, uint32_t place)
{
    struct hr_run_masked *masked = &run->masked;
    const struct hr_strike_plan *strike = &run->strikes[place];
    const char *kind = run->scenario.is_masked && strike->is_over ? problem_of(run, strike) : NULL;
    if (kind == NULL) {
        return;
    }
    if (strike->at - beginning_of(run, strike) < REPORTED_S * HR_NS_PER_S) {
        masked->too_short++;
        return;
    }

    masked->looked_for++;
    if (is_reported(&run->local.plan, kind)) {
        masked->reported++;
    } else {
        masked->missing = kind;
    }
}

/* --- what was not judged --- */

static bool is_loose(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)comparison;
    return hr_limit_is_loose(limit);
}

static bool follows_wall_clock(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)comparison;
    return hr_follows_wall_clock(limit);
}

static bool is_uncovered(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    return !hr_counted_covers(limit) && !comparison->is_shadow;
}

/* Says so if the faults cannot affect any of the limits. */
static void add_idle_faults(const struct hr_run *run, struct hr_findings *findings)
{
    bool has_cut = false, has_step = false, has_global = false, uses_wall_clock = false;
    for (uint32_t i = 0; i < run->scenario.fault_count; i++) {
        has_cut |= hr_deed_is_cut(run->scenario.faults[i].deed);
        has_step |= run->scenario.faults[i].wall_ms != 0;
    }
    for (uint32_t i = 0; i < run->limits->limit_count; i++) {
        has_global |= run->limits->limits[i].scope == HR_SCOPE_GLOBAL;
        uses_wall_clock |= hr_follows_wall_clock(&run->limits->limits[i]);
    }
    if (has_cut && !has_global) {
        hr_notes_add(&findings->gaps, "no limit is global, so none uses the links between regions");
    }
    if (has_step && !uses_wall_clock) {
        hr_notes_add(&findings->gaps, "no limit is a quota, so none depends on the date");
    }
}

void hr_run_masked_add_gaps(const struct hr_run *run, struct hr_findings *findings)
{
    const struct hr_run_masked *masked = &run->masked;
    add_idle_faults(run, findings);
    if (masked->excuses.has_split) {
        hr_notes_add(&findings->gaps, "no third region can bridge the cut, so it is a network split");
        hr_findings_add_limits(findings, run->limits, is_loose, "not judged, since they follow on_partition then");
    }
    if (masked->excuses.has_lone_step) {
        hr_notes_add(&findings->gaps, "there is no other region to show that the clocks are wrong");
        hr_findings_add_limits(findings, run->limits, follows_wall_clock,
                               "not judged, since they follow the step then");
    }
    hr_findings_add_limits(findings, run->limits, is_uncovered, "compared, but not covered by the check counted");
    hr_findings_add_count(findings, masked->counted.skipped, "answers too slow or degraded for the check counted");
    if (masked->counted.skipped > masked->counted.judged / 10) {
        hr_notes_add(&findings->gaps, "so many suggest an overloaded machine, which can itself violate a check");
    }
    hr_findings_add_count(findings, masked->explained_denials,
                          "denials under 85 % that a slow owner or a late report explains");
    hr_findings_add_count(findings, masked->too_short, "faults too short for the check reported");
}
