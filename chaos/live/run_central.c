/* Chooses the customer of each request, and passes the decisions to the central limiter. The callbacks run on the
 * load's thread. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/customers.h"
#include "chaos/live/run.h"
#include "cli/replay/replay.h"

static uint64_t next_customer(void *user, uint32_t node, hr_ns due)
{
    struct hr_run *run = user;
    const struct hr_customers customers = {run->scenario.customers.count, run->local.plan.region_count};
    return hr_customers_draw(customers, &run->central.rng, run->local.plan.nodes[node].region, due);
}

static uint32_t count_keys(const struct hr_run *run)
{
    return run->traffic != NULL ? run->traffic->check_count : hr_max(run->scenario.customers.count, 1U);
}

static uint32_t *pending_of(struct hr_run *run, uint64_t key, hr_ns due)
{
    return &run->central.pending[key][hr_phase_at(run->central.results.timing, due)];
}

static void note_due(void *user, uint64_t key, hr_ns due)
{
    *pending_of(user, key, due) += 1;
}

static void compare(void *user, const struct hr_run_outcome *outcome)
{
    struct hr_run *run = user;
    struct hr_unpacker result = {outcome->result};
    struct hr_response_decision told;
    struct hr_params params;
    char tenant[HR_RUN_TENANT_BYTES];
    if (outcome->is_error || hr_unpack_decision(&result, &told) != HR_OK) {
        return;
    }
    const struct hr_central_event event = {run->local.plan.nodes[outcome->node].region, outcome->answered,
                                           hr_clock_now(&run->central.clock)};
    hr_run_params(run, outcome->key, tenant, &params);
    uint64_t under_85 = hr_comparison_total(run->central.results.all).denied_under_85;
    (void)hr_central_compare(run->central.limiter, event, hr_params_request(&params, 0), &told);
    bool is_under_85 = hr_comparison_total(run->central.results.all).denied_under_85 > under_85;
    *pending_of(run, outcome->key, outcome->due) -= 1;
    hr_run_masked_note(run, outcome, &told, is_under_85);
    hr_run_bounds_note(run, outcome, &told, is_under_85);
}

void hr_run_central_count_unanswered(struct hr_run *run)
{
    const struct hr_timing timing = run->central.results.timing;
    const hr_ns begins[HR_PHASE_COUNT] = {0, timing.faults_from, timing.healed_from};
    struct hr_params params;
    char tenant[HR_RUN_TENANT_BYTES];
    for (uint32_t key = 0; key < count_keys(run); key++) {
        for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
            uint32_t count = run->central.pending[key][phase];
            if (count > 0) {
                const struct hr_central_event event = {.at = begins[phase], .now = hr_clock_now(&run->central.clock)};
                hr_run_params(run, key, tenant, &params);
                hr_central_note_unanswered(run->central.limiter, event, hr_params_request(&params, 0), count);
            }
        }
    }
}

void hr_run_params(const struct hr_run *run, uint64_t key, char tenant[HR_RUN_TENANT_BYTES],
                   struct hr_params *ret_params)
{
    struct hr_fault fault;
    if (run->traffic != NULL && hr_params_decode(HR_METHOD_CHECK, run->traffic->checks[key], ret_params, &fault)) {
        return;
    }
    (void)snprintf(tenant, HR_RUN_TENANT_BYTES, "k%010" PRIu64, key);
    *ret_params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES),
                                     .cost = 1,
                                     .attribute_count = 1,
                                     .attributes = {{HR_SPAN("tenant"), hr_span_of(tenant)}}};
}

bool hr_run_central_open(struct hr_run *run, struct hr_run_load_plan *plan, struct hr_problem *ret_problem)
{
    uint32_t customers = run->scenario.customers.count;
    const struct hr_central_config config = {
        .limits = run->limits,
        .regions = run->local.plan.region_count,
        .counters_max = HR_REPLAY_COUNTERS_DEFAULT + customers,
        .timing = plan->timing,
    };
    run->central.pending = calloc(count_keys(run), sizeof(*run->central.pending));
    if (run->central.pending == NULL) {
        return hr_problem_set(ret_problem, "", "no memory for the central limiter");
    }
    run->central.rng.state = 1;
    hr_clock_start(&run->central.clock);
    run->central.limiter = hr_central_new(&config, &run->central.results, ret_problem);
    plan->next_key = customers > 0 ? next_customer : NULL;
    plan->on_due = note_due;
    plan->on_outcome = compare;
    plan->user = run;
    return run->central.limiter != NULL;
}

void hr_run_central_close(struct hr_run *run)
{
    hr_central_free(run->central.limiter);
    free(run->central.pending);
    run->central.pending = NULL;
    run->central.limiter = NULL;
}
