#include "limiter/decide/fast_path.h"

#include "base/inline.h"
#include "limiter/decide/resolve.h"

/* What the fast path can do for a counter. For a request, the minimum over its counters. */
enum reach {
    REACH_NONE,   /* the general path must decide */
    REACH_LOOK,   /* it can read the counter, but not charge it: the counter is not in the table */
    REACH_CHARGE, /* it can also charge */
};

static inline bool is_strict(const struct hr_touched *touched)
{
    return touched->version->cap.number != 0;
}

static inline bool is_quota(const struct hr_touched *touched)
{
    return touched->version->rule.algorithm == HR_QUOTA;
}

static inline const union hr_state *state_of(const struct hr_touched *touched)
{
    static const union hr_state untouched;
    return touched->cell != NULL ? &touched->cell->state : &untouched;
}

/* --- judging --- */

/* Handles a bucket under a strict cap only while it has plenty. With less, the request must count as demand for a
 * loan. */
static inline enum reach judge_strict(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    const struct hr_version *version = touched->version;
    struct hr_allocation *allocation = touched->allocation =
        is_quota(touched) ? NULL : hr_allocation_find(&limiter->allocations, touched->id, version->cap.number);
    if (allocation == NULL || allocation->version != hr_limiter_version_number(limiter, version) ||
        !hr_allocation_is_current(&limiter->allocations, allocation)) {
        return REACH_NONE;
    }
    hr_share_advance(&allocation->share, &version->cap.scale, now);
    touched->fits = hr_share_has_plenty(&allocation->share, &version->cap.scale, cost);
    return touched->fits ? REACH_CHARGE : REACH_NONE;
}

/* True if the cell is of the version in force, and can be charged without waiting for the store. */
static inline bool is_ready(const struct hr_limiter *limiter, const struct hr_cell *cell,
                            const struct hr_version *version, uint64_t cost)
{
    if (cell->version != hr_limiter_version_number(limiter, version)) {
        return false;
    }
    return cell->reserve == 0 ? hr_limiter_durability(limiter, version) != HR_RESERVED
                              : hr_reserve_has(&limiter->reserves, cell->reserve, cost);
}

/* While other nodes hold hot blocks, a denial is not final: the general path recalls them. */
static inline enum reach judge_cell(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    struct hr_version *version = touched->version;
    struct hr_cell *cell = touched->cell;
    bool has_outstanding = (cell->flags & HR_CELL_OUTSTANDING) != 0;
    if (is_quota(touched)) {
        hr_quota_clock_set(&version->clock, &version->rule, limiter->wall);
        if (!hr_quota_is_current(&cell->state.quota, &version->rule, &version->clock)) {
            return REACH_NONE;
        }
        touched->fits = cost <= hr_quota_remaining(&cell->state.quota, &version->rule);
    } else {
        if (has_outstanding) {
            hr_outstanding_hold_refill(limiter, cell, now);
        }
        touched->fits = hr_gcra_fits(&cell->state.gcra, &version->rule, cost, now);
    }
    return touched->fits || !has_outstanding ? REACH_CHARGE : REACH_NONE;
}

/* Finds the counter and sets `fits`. */
static inline enum reach judge(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    struct hr_version *version = touched->version;
    if (version->path != HR_PATH_FAST || cost > version->rule.capacity) {
        return REACH_NONE;
    }
    if (is_strict(touched)) {
        return judge_strict(limiter, touched, cost, now);
    }
    touched->cell = hr_table_find(&limiter->table, touched->id);
    if (touched->cell == NULL) {
        touched->fits = true;
        return REACH_LOOK;
    }
    return is_ready(limiter, touched->cell, version, cost) ? judge_cell(limiter, touched, cost, now) : REACH_NONE;
}

struct verdict {
    enum reach reach;
    bool all_fit, has_strict;
};

static inline struct verdict judge_all(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t count,
                                       uint64_t cost, hr_ns now)
{
    struct verdict verdict = {.reach = cost > 0 && count > 0 ? REACH_CHARGE : REACH_NONE, .all_fit = true};
    for (uint32_t i = 0; verdict.reach != REACH_NONE && i < count; i++) {
        enum reach reach = judge(limiter, &touched[i], cost, now);
        verdict.reach = reach < verdict.reach ? reach : verdict.reach;
        verdict.all_fit &= reach != REACH_NONE && touched[i].fits;
        verdict.has_strict |= is_strict(&touched[i]);
    }
    return verdict;
}

/* --- charging --- */

static inline void take_from_cell(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost,
                                  hr_ns now)
{
    struct hr_version *version = touched->version;
    struct hr_cell *cell = touched->cell;
    if (version->is_loose) {
        struct hr_context context = hr_limiter_context(limiter, (struct hr_now){now, limiter->wall});
        hr_context_select(&context, version);
        hr_usage_note_take(cell, version, cost, &context);
    }
    if (is_quota(touched)) {
        hr_quota_take(&cell->state.quota, cost);
    } else {
        hr_gcra_take(&cell->state.gcra, &version->rule, cost, now);
    }
    if (cell->reserve != 0) {
        hr_reserve_take(&limiter->reserves, cell->reserve, cost);
    }
    hr_limiter_note_change(limiter, cell, version);
}

static inline void take(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    if (is_strict(touched)) {
        hr_share_take_of_plenty(&touched->allocation->share, &touched->version->cap.scale, cost);
    } else {
        take_from_cell(limiter, touched, cost, now);
    }
    touched->version->tally.admitted++;
}

/* Charges all counters or none. */
static inline bool admit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t count, uint64_t cost,
                         hr_ns now)
{
    const struct verdict verdict = judge_all(limiter, touched, count, cost, now);
    bool is_admitted = verdict.reach == REACH_CHARGE && verdict.all_fit;
    for (uint32_t i = 0; is_admitted && i < count; i++) {
        take(limiter, &touched[i], cost, now);
    }
    return is_admitted;
}

/* A request with one counter stays in registers. */
HR_FLAT bool hr_limiter_admit_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared, uint64_t cost,
                                       struct hr_now now)
{
    hr_ns steady = hr_limiter_set_time(limiter, now).steady;
    if (prepared->count == 1 && hr_resolve_is_current(limiter, prepared)) {
        struct hr_touched one = {.id = prepared->ids[0]};
        hr_resolve_limit(limiter, &one, prepared->limits[0]);
        return admit(limiter, &one, 1, cost, steady);
    }
    return hr_resolve_prepared(limiter, prepared) && admit(limiter, limiter->touched, prepared->count, cost, steady);
}

/* --- rows --- */

static void report_strict(const struct hr_touched *touched, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    int64_t reset_ms = hr_share_reset_ms(&touched->allocation->share, &version->cap.scale);
    row->is_shared = true;
    row->elsewhere = hr_allocation_elsewhere(touched->allocation, &version->cap, &version->rule);
    row->remaining = hr_share_remaining(&touched->allocation->share, &version->cap.scale) + row->elsewhere;
    row->reset_after_ms = reset_ms == HR_NEVER_MS ? 0 : reset_ms;
}

static void report(const struct hr_touched *touched, struct hr_now now, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    if (is_strict(touched)) {
        report_strict(touched, row);
    } else if (is_quota(touched)) {
        const struct hr_quota *quota = &state_of(touched)->quota;
        row->remaining = hr_quota_remaining(quota, &version->rule);
        row->reset_after_ms = quota->used == 0 ? 0 : hr_quota_ms_until_end(version->clock.current, now.wall);
    } else {
        row->remaining = hr_gcra_remaining(&state_of(touched)->gcra, &version->rule, now.steady);
        row->reset_after_ms = hr_gcra_reset_ms(&state_of(touched)->gcra, &version->rule, now.steady);
    }
}

static int64_t retry_ms(const struct hr_touched *touched, uint64_t cost, struct hr_now now)
{
    const struct hr_version *version = touched->version;
    return is_quota(touched) ? hr_quota_ms_until_end(version->clock.current, now.wall)
                             : hr_gcra_retry_ms(&state_of(touched)->gcra, &version->rule, cost, now.steady);
}

static void fill_row(const struct hr_touched *touched, const struct hr_request *request, struct hr_now now,
                     struct hr_row *row)
{
    hr_row_init(row, touched->limit, touched->id, touched->fits);
    if (!touched->fits) {
        row->retry_after_ms = retry_ms(touched, request->cost, now);
    }
    if (!request->brief) {
        report(touched, now, row);
    }
    if (request->wants_windows) {
        row->window_ms = hr_rule_window_ms(&touched->limit->rule, now.wall);
    }
}

HR_FLAT bool hr_fast_path_decide(struct hr_limiter *limiter, const struct hr_request *request, hr_ns now,
                                 struct hr_decision *decision)
{
    if (request->only_reserves) {
        return false;
    }
    const struct verdict verdict = judge_all(limiter, limiter->touched, limiter->touched_count, request->cost, now);
    bool charges = verdict.all_fit && !request->peek && !request->is_denied;
    if (verdict.reach < (charges ? REACH_CHARGE : REACH_LOOK) || (verdict.has_strict && !charges)) {
        return false;
    }
    decision->row_count = limiter->touched_count;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        if (charges) {
            take(limiter, touched, request->cost, now);
        } else if (!touched->fits && !request->peek && !request->is_trial) {
            touched->version->tally.denied++;
        }
        fill_row(touched, request, (struct hr_now){now, limiter->wall}, &decision->rows[i]);
    }
    hr_decision_reduce(decision, 0);
    return true;
}
