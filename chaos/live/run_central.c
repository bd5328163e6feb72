/* Chooses the customer of each request, and passes the decisions to the central limiter. The callbacks run on the
 * load's thread. */
#include "chaos/check/customers.h"
#include "chaos/live/run.h"

static uint64_t next_customer(void *user, uint32_t node, hr_ns due)
{
    struct hr_run *run = user;
    const struct hr_customers customers = {run->scenario.customers.count, run->local.plan.region_count};
    return hr_customers_draw(customers, &run->central.rng, run->local.plan.nodes[node].region, due);
}

static void compare(void *user, const struct hr_run_outcome *outcome)
{
    struct hr_run_central *central = &((struct hr_run *)user)->central;
    const struct hr_central_touch touch = {.counter = (uint32_t)outcome->key, .rule = &central->rule, .cost = 1};
    const struct hr_central_request request = {
        .touches = &touch,
        .touch_count = 1,
        .now = {.steady = outcome->answered},
        .was_admitted = outcome->allowed,
    };
    enum hr_run_time time = outcome->answered < central->faults_from    ? HR_RUN_CALM
                            : outcome->answered < central->faults_until ? HR_RUN_FAULTS
                                                                        : HR_RUN_AFTER;
    if (!outcome->is_error) {
        enum hr_err err = hr_central_compare(central->limiter, &request, &central->comparison[time]);
        (void)err; /* a bucket allocates nothing */
    }
}

bool hr_run_central_open(struct hr_run *run, struct hr_run_load_plan *plan)
{
    uint32_t customers = run->scenario.customers.count;
    run->central = (struct hr_run_central){
        .limiter = hr_central_new(customers > 0 ? customers : 1),
        .rule = hr_scenario_rule(&run->scenario),
        .rng = {.state = 1},
        .faults_from = plan->faults_from,
        .faults_until = plan->faults_until,
    };
    plan->next_key = customers > 0 ? next_customer : NULL;
    plan->on_outcome = compare;
    plan->user = run;
    return run->central.limiter != NULL;
}

void hr_run_central_close(struct hr_run *run)
{
    hr_central_free(run->central.limiter);
    run->central.limiter = NULL;
}
