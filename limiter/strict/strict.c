#include "limiter/strict/strict.h"

#include "base/inline.h"
#include "limiter/strict/allocations.h"

/* False if the pool is full. */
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
    const struct hr_capped capped = hr_touched_strict(touched, context);
    struct hr_allocation_pool *allocations = &limiter->allocations;
    hr_capped_advance(&capped);
    if (allocations->backend.size != NULL && hr_capped_needs_size(allocations, &capped)) {
        allocations->backend.size(allocations->backend.context, touched->id, touched->version->cap.number,
                                  context->now);
    }
    if (asks && cost > 0) {
        hr_capped_ask(allocations, &capped, cost);
    }
    touched->fits &= hr_capped_fits(&capped, cost);
}

bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_capped capped = hr_touched_strict(touched, context);
    return touched->allocation != NULL && !touched->fits && hr_state_fits(touched->state, capped.rule, cost, context) &&
           hr_capped_is_short(&capped);
}

static enum hr_err await_log(const struct hr_allocation_backend *backend, const struct hr_touched *touched,
                             const struct hr_context *context)
{
    const struct hr_capped capped = hr_touched_strict(touched, context);
    struct hr_allocation *allocation = touched->allocation;
    allocation->is_admitted =
        allocation->is_admitted || backend->admit == NULL || backend->admit(backend->context, allocation, context->now);
    if (!allocation->is_admitted) {
        allocation->is_sized = false; /* keeps it off the fast path */
        return HR_E_FULL;
    }
    if (!hr_capped_waits(&capped, touched->cost)) {
        return HR_OK;
    }
    bool has_room =
        backend->reserve == NULL || backend->reserve(backend->context, allocation, touched->cost, context->now);
    return has_room ? HR_E_PENDING : HR_E_FULL;
}

HR_APART enum hr_err hr_strict_await_logs(struct hr_limiter *limiter, const struct hr_context *context)
{
    bool waits = false;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        struct hr_touched *touched = &limiter->touched[i];
        bool is_strict = touched->is_charged && touched->allocation != NULL;
        enum hr_err err = is_strict ? await_log(&limiter->allocations.backend, touched, context) : HR_OK;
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
    const struct hr_capped capped = hr_touched_strict(touched, context);
    hr_capped_take(&capped, cost);
}

HR_APART void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row)
{
    const struct hr_capped capped = hr_touched_strict(touched, context);
    row->is_shared = true;
    row->elsewhere = hr_allocation_elsewhere(capped.allocation, capped.cap, capped.rule);
    row->remaining = hr_capped_remaining(&capped) + row->elsewhere;
    row->reset_after_ms = hr_capped_reset_ms(&capped);
}

bool hr_strict_refund(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_capped capped = hr_touched_strict(touched, context);
    bool is_given =
        touched->allocation != NULL && hr_limiter_has_no_cell(touched->version) && hr_capped_reset_ms(&capped) > 0;
    if (is_given) {
        hr_capped_give_back(&capped, cost);
    }
    return is_given;
}
