#include "limiter/strict/strict.h"

#include "base/assert.h"
#include "base/inline.h"
#include "limiter/regional/regional.h"
#include "limiter/strict/allocations.h"

/* A touched counter with its allocation. */
static struct hr_capped capped_of(const struct hr_touched *touched, const struct hr_context *context)
{
    return (struct hr_capped){touched->allocation, &touched->version->cap, &touched->version->rule, touched->state,
                              context};
}

/* --- judging --- */

/* False if the pool is full. */
static bool get_allocations(struct hr_limiter *limiter, struct hr_resolved *resolved, hr_ns now)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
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

enum hr_err hr_strict_open_all(struct hr_limiter *limiter, struct hr_resolved *resolved, struct hr_now now)
{
    if (get_allocations(limiter, resolved, now.steady)) {
        return HR_OK;
    }
    hr_limiter_evict_allocations(limiter, resolved->count, now);
    return get_allocations(limiter, resolved, now.steady) ? HR_OK : HR_E_FULL;
}

HR_APART void hr_strict_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, bool asks,
                              bool has_waited, const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    struct hr_allocation_pool *allocations = &limiter->allocations;
    hr_capped_advance(&capped);
    if (allocations->backend.size != NULL && hr_capped_needs_size(allocations, &capped)) {
        allocations->backend.size(allocations->backend.context, touched->id, touched->version->cap.number,
                                  context->now);
    }
    if (asks && cost > 0) {
        hr_capped_ask(allocations, &capped, cost, has_waited);
    }
    touched->fits &= hr_capped_fits(&capped, cost) || (asks && touched->allocation->is_awaited);
}

bool hr_strict_wants_share(const struct hr_touched *touched, uint64_t cost, const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    return hr_state_fits(touched->state, capped.rule, cost, context) && hr_capped_is_short(&capped);
}

int64_t hr_strict_retry_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    bool state_fits = touched->cost > 0 && hr_state_fits(touched->state, capped.rule, touched->cost, context);
    return state_fits ? hr_capped_retry_ms(&capped, touched->cost)
                      : hr_state_retry_ms(touched->state, capped.rule, touched->cost, context);
}

int64_t hr_strict_delay_ms(const struct hr_touched *touched, const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    return hr_capped_delay_ms(&capped);
}

HR_APART void hr_strict_report(const struct hr_touched *touched, const struct hr_context *context, struct hr_row *row)
{
    const struct hr_capped capped = capped_of(touched, context);
    row->is_shared = true;
    row->elsewhere = hr_allocation_elsewhere(capped.allocation, capped.cap, capped.rule);
    row->remaining = hr_capped_remaining(&capped) + row->elsewhere;
    row->reset_after_ms = hr_capped_reset_ms(&capped);
}

/* --- charging --- */

static enum hr_err await_log(const struct hr_allocation_backend *backend, const struct hr_touched *touched,
                             const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    struct hr_allocation *allocation = touched->allocation;
    if (allocation->is_awaited) {
        return HR_E_PENDING;
    }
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

HR_APART enum hr_err hr_strict_reserve_all(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                           const struct hr_context *context)
{
    bool waits = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_touched *touched = &resolved->at[i];
        bool is_strict = touched->is_charged && touched->allocation != NULL;
        enum hr_err err = is_strict ? await_log(&limiter->allocations.backend, touched, context) : HR_OK;
        waits |= err == HR_E_PENDING;
        if (err != HR_E_FULL) {
            continue;
        }
        struct hr_budget_account *account = &limiter->budget.accounts[touched->version->account];
        account->refused++;
        account->short_of = HR_POOL_COUNTERS;
        if (touched->mode == HR_ENFORCE) {
            return HR_E_FULL;
        }
        touched->is_charged = false;
    }
    return waits ? HR_E_PENDING : HR_OK;
}

HR_APART void hr_strict_charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t serial,
                               const struct hr_context *context, struct hr_row *row)
{
    const struct hr_capped capped = capped_of(touched, context);
    hr_assert(touched->allocation->number == touched->version->cap.number);
    hr_assert(touched->allocation->is_admitted);
    hr_capped_take(&capped, touched->cost);
    if (hr_version_has_cell(touched->version)) {
        hr_regional_charge(limiter, touched, serial, context, row);
    }
}

/* --- undoing --- */

/* The mark of a share is the time, to deduct later refill from an undo. The mark of an escrow is its window. */
void hr_strict_mark(const struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_taken *taken)
{
    const struct hr_cap *cap = &touched->version->cap;
    taken->number = cap->number;
    taken->mark = cap->kind == HR_ALLOCATION_SHARE ? limiter->now.steady : touched->allocation->escrow.label;
}

/* At worst, all refill since the charge would have overflowed without it. Only the rest is returned. */
static void give_share(struct hr_share *share, const struct hr_share_scale *scale, const struct hr_taken *taken,
                       hr_ns now)
{
    hr_share_advance(share, scale, now);
    struct hr_u128 minted = hr_u128_mul((uint64_t)share->size.refill, (uint64_t)(now - taken->mark));
    uint64_t units = hr_u128_saturate(hr_u128_div_ceil(minted, scale->period_ns), INT64_MAX);
    uint64_t taken_units = taken->cost << scale->shift;
    if (units < taken_units) {
        hr_share_add(share, (int64_t)(taken_units - units));
    }
}

void hr_strict_undo(struct hr_limiter *limiter, const struct hr_taken *taken)
{
    struct hr_allocation *allocation = hr_allocation_find(&limiter->allocations, taken->counter, taken->number);
    const struct hr_version *version = &limiter->versions.versions[taken->version];
    if (allocation == NULL || version->cap.number != taken->number) {
        return;
    }
    if (allocation->kind == HR_ALLOCATION_SHARE) {
        give_share(&allocation->share, &version->cap.scale, taken, limiter->now.steady);
    } else if (allocation->escrow.label == taken->mark) {
        hr_escrow_give_back(&allocation->escrow, taken->cost);
    }
}

/* The windows of an escrow use the wall clock. */
bool hr_strict_refund(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t units, hr_ns age_ns,
                      const struct hr_context *context)
{
    const struct hr_capped capped = capped_of(touched, context);
    const struct hr_wall wall = context->now.wall;
    if (age_ns > 0 && capped.cap->kind == HR_ALLOCATION_ESCROW &&
        wall.ns - age_ns < hr_allocation_window_of(capped.rule, context->clock, wall).begin_ns) {
        return false;
    }
    hr_strict_judge(limiter, touched, units, false, false, context);
    bool is_given = !hr_version_has_cell(touched->version) && hr_capped_reset_ms(&capped) > 0;
    if (is_given) {
        hr_capped_give_back(&capped, units);
    }
    return is_given;
}

/* A region's share cannot go into debt, and no region can clear what the others have spent. */
const char *hr_strict_refusal(const struct hr_limit *limit, enum hr_adjust_kind kind)
{
    if (kind == HR_ADJUST_CHARGE && limit->mode == HR_ENFORCE) {
        return " is a strict global cap, which cannot go into debt: give it cap: loose, or name the others in limits";
    }
    if (kind == HR_ADJUST_RESET && limit->penalty == NULL) {
        return " is a strict global cap, which cannot be reset: give it cap: loose, or use refund";
    }
    return NULL;
}

/* --- fast path --- */

/* Handles a bucket under a strict cap only while it has plenty. With less, the request must count as demand for a
 * loan. */
unsigned hr_strict_fast_judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    const struct hr_version *version = touched->version;
    struct hr_allocation *allocation = touched->allocation =
        version->cap.kind == HR_ALLOCATION_SHARE
            ? hr_allocation_find(&limiter->allocations, touched->id, version->cap.number)
            : NULL;
    if (allocation == NULL || allocation->version != hr_limiter_version_number(limiter, version) ||
        !hr_allocation_is_current(&limiter->allocations, allocation)) {
        return 0;
    }
    hr_share_advance(&allocation->share, &version->cap.scale, now);
    touched->fits = hr_share_has_plenty(&allocation->share, &version->cap.scale, cost);
    return touched->fits ? HR_FAST_CHARGES : 0;
}

void hr_strict_fast_charge(const struct hr_touched *touched, uint64_t cost)
{
    hr_share_take_of_plenty(&touched->allocation->share, &touched->version->cap.scale, cost);
}

void hr_strict_fast_report(const struct hr_touched *touched, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    int64_t reset_ms = hr_share_reset_ms(&touched->allocation->share, &version->cap.scale);
    row->is_shared = true;
    row->elsewhere = hr_allocation_elsewhere(touched->allocation, &version->cap, &version->rule);
    row->remaining = hr_share_remaining(&touched->allocation->share, &version->cap.scale) + row->elsewhere;
    row->reset_after_ms = reset_ms == HR_NEVER_MS ? 0 : reset_ms;
}
