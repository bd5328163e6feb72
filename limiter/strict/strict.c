#include "limiter/strict/strict.h"

#include "base/inline.h"
#include "limiter/strict/allocations.h"

/* False: there is no room for one more. */
static bool get_allocations(struct hr_limiter *limiter, hr_ns now)
{
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        const struct hr_cap *cap = &touched->version->cap;
        touched->allocation = cap->number == 0 ? NULL : hr_allocation_get(&limiter->allocations, touched->id, cap, now);
        if (touched->allocation != NULL) {
            touched->allocation->version = hr_limiter_version_number(limiter, touched->version);
            touched->allocation->is_recent = true;
        } else if (cap->number != 0) {
            return false;
        }
    }
    return true;
}

enum hr_err hr_strict_find(struct hr_limiter *limiter, struct hr_now now)
{
    if (get_allocations(limiter, now.steady)) {
        return HR_OK;
    }
    hr_limiter_evict_allocations(limiter, limiter->touched_count, now);
    return get_allocations(limiter, now.steady) ? HR_OK : HR_E_FULL;
}

HR_APART void hr_strict_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, bool asks,
                              const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    struct hr_allocation_pool *allocations = &limiter->allocations;
    hr_staked_advance(&staked);
    if (allocations->pricer.price != NULL && hr_staked_wants_price(allocations, &staked)) {
        allocations->pricer.price(allocations->pricer.context, touched->id, touched->version->cap.number, context->now);
    }
    if (asks && cost > 0) {
        hr_staked_ask(allocations, &staked, cost);
    }
    touched->fits &= hr_staked_fits(&staked, cost);
}

bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    return touched->allocation != NULL && !touched->fits && hr_state_fits(touched->state, staked.rule, cost, context) &&
           hr_staked_is_short(&staked);
}

static enum hr_err await_log(const struct hr_pricer *pricer, const struct hr_touched *touched,
                             const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    struct hr_allocation *allocation = touched->allocation;
    allocation->is_admitted =
        allocation->is_admitted || pricer->admit == NULL || pricer->admit(pricer->context, allocation, context->now);
    if (!allocation->is_admitted) {
        allocation->is_priced = false; /* which keeps it off the fast path */
        return HR_E_FULL;
    }
    if (!hr_staked_waits(&staked, touched->cost)) {
        return HR_OK;
    }
    bool has_room =
        pricer->reserve == NULL || pricer->reserve(pricer->context, allocation, touched->cost, context->now);
    return has_room ? HR_E_PENDING : HR_E_FULL;
}

HR_APART enum hr_err hr_strict_await_logs(struct hr_limiter *limiter, const struct hr_context *context)
{
    bool waits = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        bool is_strict = touched->is_charged && touched->allocation != NULL;
        enum hr_err err = is_strict ? await_log(&limiter->allocations.pricer, touched, context) : HR_OK;
        waits |= err == HR_E_PENDING;
        if (err != HR_E_FULL) {
            continue;
        }
        struct hr_account *account = &limiter->budget.accounts[touched->version->account];
        account->refused++;
        account->short_of = HR_POOL_COUNTERS;
        if (touched->mode == HR_ENFORCE) {
            return HR_E_FULL;
        }
        touched->is_charged = false;
    }
    return waits ? HR_E_PENDING : HR_OK;
}

HR_APART void hr_strict_charge(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    hr_staked_take(&staked, cost);
}

HR_APART void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    row->is_shared = true;
    row->elsewhere = hr_allocation_elsewhere(staked.allocation, staked.cap, staked.rule);
    row->remaining = hr_staked_remaining(&staked) + row->elsewhere;
    row->reset_after_ms = hr_staked_reset_ms(&staked);
}

bool hr_strict_refund(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_staked staked = hr_limiter_staked(touched, context);
    bool is_given =
        touched->allocation != NULL && hr_limiter_has_no_cell(touched->version) && hr_staked_reset_ms(&staked) > 0;
    if (is_given) {
        hr_staked_give_back(&staked, cost);
    }
    return is_given;
}
