#include "limiter/decide/penalty.h"

#include "base/defect.h"
#include "limiter/decide/model.h"
#include "limiter/memory/accounts.h"
#include "limiter/memory/room.h"

/* Counter ids are keyed hashes already, so flipping bits gives an id that no counter has. */
#define ID_MASK UINT64_C(0x70656e616c747921)

static struct hr_id128 id_of(const struct hr_touched *touched)
{
    struct hr_id128 key = touched->terms.is_retry ? hr_retry_budget_twin(touched->id) : touched->id;
    return (struct hr_id128){key.hi, key.lo ^ ID_MASK};
}

/* The key's penalty cell, up to date and selected in the context. NULL: it has none. */
static struct hr_cell *find(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id_of(touched));
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_update(limiter, cell, context);
    return version != NULL && version->rule.algorithm == HR_STRIKES ? cell : NULL;
}

/* After a reload the step may have another index. 0: the penalty has no `reduce` step. */
static uint32_t reduction_ppm(const struct hr_penalty *penalty, uint8_t step)
{
    uint32_t to_ppm = 0;
    for (uint32_t i = 0; i < penalty->step_count && (i <= step || to_ppm == 0); i++) {
        if (penalty->steps[i].action == HR_PENALTY_REDUCE) {
            to_ppm = penalty->steps[i].to_ppm;
        }
    }
    return to_ppm;
}

struct hr_penalty_effect hr_penalty_effect_of(struct hr_limiter *limiter, const struct hr_touched *touched,
                                              struct hr_context *context)
{
    const struct hr_cell *cell = find(limiter, touched, context);
    if (cell == NULL) {
        return (struct hr_penalty_effect){0};
    }
    struct hr_sanction denies = hr_strikes_sanction(&cell->state.strikes, HR_SANCTION_DENIES);
    struct hr_sanction reduces = hr_strikes_sanction(&cell->state.strikes, HR_SANCTION_REDUCES);
    return (struct hr_penalty_effect){
        .reason = denies.ends_at == 0 ? HR_REASON_NONE
                  : denies.is_block   ? HR_REASON_BLOCK
                                      : HR_REASON_CHALLENGE,
        .to_ppm = reduces.ends_at == 0 ? 0 : reduction_ppm(touched->limit->penalty, reduces.step),
        .ends_at = denies.ends_at != 0 ? denies.ends_at : reduces.ends_at,
    };
}

bool hr_penalty_has_room(const struct hr_limiter *limiter, uint32_t counters)
{
    if (!limiter->sizes.never_evicts) {
        return true;
    }
    struct hr_pool_use cells = hr_limiter_pool_use(limiter, HR_POOL_COUNTERS);
    return cells.used + counters <= cells.max && hr_log_pool_available(&limiter->logs) >= counters;
}

void hr_penalty_escalate(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_context *context)
{
    const struct hr_penalty *penalty = limiter->set->limits[hr_cell_version(limiter, cell)->limit].penalty;
    limiter->changes.wants_flush |=
        hr_strikes_escalate(&cell->state.strikes, penalty, context->logs, context->now.steady);
}

/* The cell with room for one more strike, or NULL. */
static struct hr_cell *open_for_strike(struct hr_limiter *limiter, const struct hr_touched *touched,
                                       struct hr_context *context)
{
    struct hr_version *version =
        hr_versions_strikes(&limiter->versions, hr_limiter_base(limiter, touched->version), limiter->sweep.pass);
    if (version == NULL) {
        return NULL;
    }
    struct hr_cell *cell = hr_table_find(&limiter->table, id_of(touched));
    if (cell == NULL && hr_room_permits_new_log(limiter, version)) {
        cell = hr_room_insert_cell(limiter, id_of(touched), version);
    }
    if (cell == NULL) {
        return NULL;
    }
    if (hr_cell_update(limiter, cell, context) != version) { /* left by a penalty that was removed */
        hr_state_clear(&cell->state, &hr_cell_version(limiter, cell)->rule, context);
        hr_usage_forget(&limiter->usage, cell);
        hr_cell_set_version(limiter, cell, version);
        hr_context_select(context, version);
    }
    return hr_room_for_booking(limiter, cell, context);
}

bool hr_penalty_strike(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context)
{
    struct hr_cell *cell = touched->limit->penalty == NULL ? NULL : open_for_strike(limiter, touched, context);
    if (cell == NULL) {
        return false;
    }
    hr_model_book(limiter, cell, 1, HR_ENFORCE, context);
    hr_penalty_escalate(limiter, cell, context);
    return true;
}

bool hr_penalty_report(struct hr_limiter *limiter, const struct hr_touched *touched, uint32_t status,
                       struct hr_context *context)
{
    const struct hr_penalty *penalty = touched->limit->penalty;
    return penalty != NULL && hr_status_set_has(&penalty->on_status, status) &&
           hr_penalty_strike(limiter, touched, context);
}

bool hr_penalty_clear(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context)
{
    if (touched->limit->penalty == NULL) {
        return false;
    }
    struct hr_version *base = hr_limiter_base(limiter, touched->version);
    const bool is_shared = hr_usage_is_kept(&limiter->usage, hr_usage_was_loose(limiter, id_of(touched)));
    if (base->is_loose && is_shared && !hr_defect(PENALTY_STAYS)) { /* strikes may be elsewhere */
        limiter->changes.wants_flush = true;
        return hr_model_reset(limiter, hr_versions_strikes(&limiter->versions, base, limiter->sweep.pass),
                              id_of(touched), context);
    }
    struct hr_cell *cell = find(limiter, touched, context);
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    if (cell == NULL || hr_state_spent(&cell->state, &version->rule, context) == 0) {
        return false;
    }
    hr_state_clear(&cell->state, &version->rule, context);
    hr_cell_note_change(limiter, cell, version);
    limiter->changes.wants_flush = true;
    return true;
}
