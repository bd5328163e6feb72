#include "limiter/fast_path.h"

#include "base/hot.h"
#include "limiter/resolve.h"

static inline bool is_global(const struct hr_touched *touched)
{
    return touched->version->cap.number != 0;
}

/* The counter's cell, if it is there, under the numbers in force, and a cost need not wait for the store; else NULL. */
static inline struct hr_cell *ready_cell(const struct hr_limiter *limiter, const struct hr_touched *touched,
                                         uint64_t cost)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, touched->id);
    if (cell == NULL || cell->version != hr_limiter_version_number(limiter, touched->version)) {
        return NULL;
    }
    bool is_covered = cell->reserve == 0 ? hr_limiter_durability(limiter, touched->version) != HR_RESERVED
                                         : hr_reserve_has(&limiter->reserves, cell->reserve, cost);
    return is_covered ? cell : NULL;
}

/* Finds a bucket's cell or allocation. True: it has room for cost, and needs no loan. */
static inline bool has_room(struct hr_limiter *limiter, struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    const struct hr_version *version = touched->version;
    if (!is_global(touched)) {
        touched->cell = ready_cell(limiter, touched, cost);
        return touched->cell != NULL && hr_gcra_fits(&touched->cell->state.gcra, &version->rule, cost, now);
    }
    struct hr_allocation *stake = touched->stake =
        hr_allocation_find(&limiter->stakes, touched->id, version->cap.number);
    if (stake == NULL || stake->version != hr_limiter_version_number(limiter, version) ||
        !hr_allocation_is_priced(&limiter->stakes, stake) || cost > version->rule.capacity) {
        return false;
    }
    hr_share_advance(&stake->share, &version->cap.scale, now);
    return hr_share_has_plenty(&stake->share, &version->cap.scale, cost);
}

static inline void take(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    struct hr_version *version = touched->version;
    if (is_global(touched)) {
        hr_share_take_of_plenty(&touched->stake->share, &version->cap.scale, cost);
    } else {
        struct hr_cell *cell = touched->cell;
        if (version->is_loose) {
            const struct hr_context context = hr_limiter_context(limiter, (struct hr_now){now, limiter->wall});
            hr_usage_note_take(cell, version, cost, &context);
        }
        hr_gcra_take(&cell->state.gcra, &version->rule, cost, now);
        if (cell->reserve != 0) {
            hr_reserve_take(&limiter->reserves, cell->reserve, cost);
        }
        hr_limiter_note_change(limiter, cell, version);
    }
    version->tally.admitted++;
}

/* Charges all counters if all have opted in and have room; else none. */
static inline bool admit(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t count, uint64_t cost,
                         hr_ns now)
{
    bool fits = cost > 0 && count > 0;
    for (uint32_t i = 0; fits && i < count; i++) {
        fits = touched[i].version->path == HR_PATH_FAST;
    }
    for (uint32_t i = 0; fits && i < count; i++) {
        fits = has_room(limiter, &touched[i], cost, now);
    }
    for (uint32_t i = 0; fits && i < count; i++) {
        take(limiter, &touched[i], cost, now);
    }
    return fits;
}

/* One counter alone, which is what most requests touch, stays in registers. */
HR_FLAT bool hr_limiter_admit_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared, uint64_t cost,
                                       struct hr_now now)
{
    hr_ns steady = hr_limiter_settle_now(limiter, now).steady;
    if (prepared->count == 1 && hr_resolve_is_current(limiter, prepared)) {
        struct hr_touched one = {.id = prepared->ids[0]};
        hr_resolve_limit(limiter, &one, prepared->limits[0]);
        return admit(limiter, &one, 1, cost, steady);
    }
    return hr_resolve_prepared(limiter, prepared) && admit(limiter, limiter->touched, prepared->count, cost, steady);
}

static void report_bucket(const struct hr_touched *touched, hr_ns now, struct hr_row *row)
{
    const struct hr_version *version = touched->version;
    if (is_global(touched)) {
        int64_t reset_ms = hr_share_reset_ms(&touched->stake->share, &version->cap.scale);
        row->is_shared = true;
        row->elsewhere = hr_allocation_elsewhere(touched->stake, &version->cap, &version->rule);
        row->remaining = hr_share_remaining(&touched->stake->share, &version->cap.scale) + row->elsewhere;
        row->reset_after_ms = reset_ms == HR_NEVER_MS ? 0 : reset_ms;
    } else {
        row->remaining = hr_gcra_remaining(&touched->cell->state.gcra, &version->rule, now);
        row->reset_after_ms = hr_gcra_reset_ms(&touched->cell->state.gcra, &version->rule, now);
    }
}

/* After admit has failed: was that only for want of tokens, in the request's one bucket? */
static bool is_lone_denial(const struct hr_limiter *limiter, uint64_t cost)
{
    const struct hr_touched *touched = &limiter->touched[0];
    return limiter->touched_count == 1 && cost > 0 && touched->version->path == HR_PATH_FAST && !is_global(touched) &&
           touched->cell != NULL && cost <= touched->version->rule.capacity;
}

HR_FLAT bool hr_fast_path_decide(struct hr_limiter *limiter, const struct hr_request *request, hr_ns now,
                                 struct hr_decision *decision)
{
    if (request->peek || request->is_ahead || request->is_denied || request->wants_windows) {
        return false;
    }
    bool allowed = admit(limiter, limiter->touched, limiter->touched_count, request->cost, now);
    if (!allowed && !is_lone_denial(limiter, request->cost)) {
        return false;
    }
    decision->row_count = limiter->touched_count;
    for (uint32_t i = 0; i < limiter->touched_count; i++) {
        const struct hr_touched *touched = &limiter->touched[i];
        struct hr_row *row = &decision->rows[i];
        *row = (struct hr_row){.limit = touched->limit, .counter = touched->id, .allowed = allowed};
        if (!allowed) {
            row->retry_after_ms =
                hr_gcra_retry_ms(&touched->cell->state.gcra, &touched->version->rule, request->cost, now);
            touched->version->tally.denied += !request->is_trial;
        }
        if (!request->brief) {
            report_bucket(touched, now, row);
        }
    }
    hr_decision_reduce(decision, 0);
    return true;
}
