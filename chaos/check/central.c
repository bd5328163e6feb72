#include "chaos/check/central.h"

#include <stdlib.h>

#include "chaos/check/model.h"

struct counter {
    struct hr_model model;
    const struct hr_rule *rule;             /* NULL: never used */
    const struct hr_comparison *comparison; /* that `excess` belongs to */
    int64_t excess;                         /* wrong admissions minus wrong denials */
    bool was_above_85;
};

struct hr_central {
    uint32_t counter_count;
    struct counter counters[];
};

void hr_comparison_add(struct hr_comparison *sum, const struct hr_comparison *part)
{
    sum->decided += part->decided;
    sum->admitted += part->admitted;
    sum->central_admitted += part->central_admitted;
    sum->wrongly_admitted += part->wrongly_admitted;
    sum->wrongly_denied += part->wrongly_denied;
    sum->denied_under_85 += part->denied_under_85;
}

struct hr_central *hr_central_new(uint32_t counter_count)
{
    struct hr_central *central = calloc(1, sizeof(*central) + counter_count * sizeof(struct counter));
    if (central != NULL) {
        central->counter_count = counter_count;
    }
    return central;
}

void hr_central_free(struct hr_central *central)
{
    for (uint32_t i = 0; central != NULL && i < central->counter_count; i++) {
        if (central->counters[i].rule != NULL) {
            hr_model_deinit(&central->counters[i].model, central->counters[i].rule);
        }
    }
    free(central);
}

/* Returns a counter that has no room for the request; NULL: it is admitted. */
static struct counter *decide(struct hr_central *central, const struct hr_central_request *request)
{
    struct counter *full = NULL;
    for (uint32_t i = 0; i < request->touch_count; i++) {
        const struct hr_rule *rule = request->touches[i].rule;
        struct counter *counter = &central->counters[request->touches[i].counter];
        uint64_t margin = rule->capacity - rule->capacity * 17 / 20;
        counter->rule = rule;
        hr_model_advance(&counter->model, rule, request->now);
        if (!hr_model_fits(&counter->model, rule, request->touches[i].cost + margin, request->now)) {
            counter->was_above_85 = true;
            full = hr_model_fits(&counter->model, rule, request->touches[i].cost, request->now) ? full : counter;
        }
    }
    return full;
}

/* Work that the cluster denied never runs and is never released, so it holds no slot. */
static enum hr_err charge(struct hr_central *central, const struct hr_central_request *request)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < request->touch_count && err == HR_OK; i++) {
        const struct hr_central_touch *touch = &request->touches[i];
        if (request->was_admitted || touch->rule->algorithm != HR_CONCURRENCY) {
            err = hr_model_charge(&central->counters[touch->counter].model, touch->rule, touch->cost, request->now,
                                  touch->lease);
        }
    }
    return err;
}

static void count_difference(struct counter *counter, bool was_admitted, struct hr_comparison *comparison)
{
    if (counter->comparison != comparison) {
        counter->comparison = comparison;
        counter->excess = 0;
    }
    if (was_admitted) {
        comparison->wrongly_denied -= counter->excess < 0;
        comparison->wrongly_admitted += counter->excess >= 0;
        counter->excess++;
    } else {
        comparison->wrongly_admitted -= counter->excess > 0;
        comparison->wrongly_denied += counter->excess <= 0;
        counter->excess--;
    }
}

enum hr_err hr_central_compare(struct hr_central *central, const struct hr_central_request *request,
                               struct hr_comparison *comparison)
{
    struct counter *full = decide(central, request);
    comparison->decided++;
    comparison->admitted += request->was_admitted;
    comparison->central_admitted += full == NULL;
    if (request->was_admitted == (full != NULL)) {
        struct counter unlimited = {0}, *cause = full;
        if (cause == NULL) {
            cause = request->touch_count > 0 ? &central->counters[request->touches[request->denied_by].counter]
                                             : &unlimited;
            comparison->denied_under_85 += !cause->was_above_85;
        }
        count_difference(request->account != 0 ? &central->counters[request->account] : cause, request->was_admitted,
                         comparison);
    }
    return full == NULL ? charge(central, request) : HR_OK;
}

void hr_central_release(struct hr_central *central, uint32_t counter, struct hr_id128 lease)
{
    const struct hr_rule *rule = central->counters[counter].rule;
    if (rule != NULL && rule->algorithm == HR_CONCURRENCY) {
        (void)hr_model_release(&central->counters[counter].model, lease);
    }
}
