#include "limiter/adjust/clear.h"

/* A quota is refunded rather than zeroed: it keeps its period, and a later merge (merge.h) does not undo the reset. */
void hr_counter_clear(struct hr_limiter *limiter, struct hr_cell *cell, const struct hr_version *version,
                      const struct hr_context *context)
{
    const struct hr_rule *rule = &version->rule;
    if (hr_algorithm_is_bucket(rule->algorithm) || rule->algorithm == HR_QUOTA) {
        hr_state_give_back(&cell->state, rule, HR_COST_MAX, context);
    } else {
        hr_state_clear(&cell->state, rule, context);
        hr_state_advance(&cell->state, rule, context);
    }
    hr_limiter_note_change(limiter, cell, version);
    if (cell->reserve != 0) { /* otherwise its stored record would not be rewritten */
        hr_reserve_void(&limiter->reserves, cell->reserve);
    }
}
