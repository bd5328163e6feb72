#include "limiter/decide/retry_row.h"

void hr_retry_row_open(struct hr_limiter *limiter, struct hr_touched *touched, const struct hr_context *context)
{
    struct hr_context own = *context;
    struct hr_cell *twin = hr_table_find(&limiter->table, hr_retry_budget_twin(touched->id));
    bool is_there = twin != NULL && hr_cell_update(limiter, twin, &own) == touched->version;
    touched->twin_spent = is_there ? hr_state_spent(&twin->state, &touched->version->rule, &own) : 0;
}

struct budget {
    uint64_t capacity, remaining;
};

static struct budget budget_of(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    uint64_t spent = hr_state_spent(touched->state, rule, context);
    uint64_t retries = touched->terms.is_retry ? spent : touched->twin_spent;
    uint64_t capacity = hr_retry_budget_capacity(rule, touched->terms.is_retry ? touched->twin_spent : spent);
    return (struct budget){capacity, capacity > retries ? capacity - retries : 0};
}

bool hr_retry_row_fits(const struct hr_touched *touched, const struct hr_context *context)
{
    return !touched->terms.is_retry || touched->cost <= budget_of(touched, context).remaining;
}

int64_t hr_retry_row_retry_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    struct hr_rule rule = touched->version->rule;
    rule.capacity = budget_of(touched, context).capacity;
    int64_t wait_ms = hr_state_retry_ms(touched->state, &rule, touched->cost, context);
    return wait_ms == HR_NEVER_MS ? hr_ms_ceil((int64_t)rule.period_ns) : wait_ms;
}

void hr_retry_row_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row)
{
    const struct budget budget = budget_of(touched, context);
    row->has_capacity = true;
    row->capacity = budget.capacity;
    row->remaining = budget.remaining;
}
