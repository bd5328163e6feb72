#include "rpc/api/remember.h"

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/policy/policy.h"

/* The clocks of a client and a node may each be off by 1000 ppm. */
#define DRIFT_PPM 2000U

/* The holder of a hot block adds the age of its estimate to a wait (limiter/hot/block.h). */
#define HOT_LAG_MS 50U

/* True if the limit does something with each denied request that touches it. */
static bool needs_denials(const struct hr_limit *limit)
{
    return (limit->count_denied || limit->penalty != NULL || limit->audit) && !hr_defect(REMEMBERS_STRIKES);
}

/* True if only time ends the row's denial. Other clients free slots and earn retries, and a global cap borrows. A
 * shadow limit exists to have its denials counted. */
static bool only_time_helps(const struct hr_row *row)
{
    return hr_algorithm_can_owe(row->limit->rule.algorithm) && !row->is_shared && !row->wants_share &&
           hr_row_mode(row) == HR_ENFORCE;
}

/* The part of a row's wait that is neither rounding nor an estimate. The anchor of a request with an id is decided by
 * its owner. A wait with jitter must not be repeated, or the callers that got it would return together. */
static uint32_t certain_ms(const struct hr_row *row, bool is_anchor)
{
    if (row->retry_after_ms == HR_NEVER_MS || hr_defect(REMEMBERS_TOO_LONG)) {
        return UINT32_MAX;
    }
    uint64_t wait_ms = row->limit->jitter_ppm != 0 ? 0 : hr_min((uint64_t)row->retry_after_ms, (uint64_t)UINT32_MAX);
    uint64_t plain_ms = wait_ms == 0 ? 0 : (wait_ms - 1) * (HR_PPM - DRIFT_PPM) / HR_PPM;
    uint64_t lag_ms = is_anchor || !hr_algorithm_can_be_hot(row->limit->rule.algorithm) ? 0 : HOT_LAG_MS;
    return plain_ms > lag_ms ? (uint32_t)(plain_ms - lag_ms) : 0;
}

uint32_t hr_remember_ms(const struct hr_decision *denial, uint32_t max_ms)
{
    uint32_t remember_ms = denial->reason == HR_REASON_NONE ? max_ms : 0;
    bool has_anchor = false;
    for (uint32_t i = 0; remember_ms > 0 && i < denial->row_count; i++) {
        const struct hr_row *row = &denial->rows[i];
        bool is_anchor = !has_anchor && row->limit->key_count > 0;
        has_anchor |= is_anchor;
        if (needs_denials(row->limit) || (!row->allowed && !only_time_helps(row))) {
            return 0;
        }
        if (!row->allowed) {
            const uint32_t row_ms = certain_ms(row, is_anchor);
            remember_ms = hr_min(remember_ms, row_ms);
        }
    }
    return remember_ms;
}

bool hr_remember_suits(const struct hr_limit_set *set)
{
    for (uint32_t i = 0; set->policy != NULL && i < set->policy->rule_count; i++) {
        if (set->policy->rules[i].audit && set->policy->rules[i].action == HR_ACCESS_REQUIRE_LIMIT) {
            return false;
        }
    }
    return true;
}
