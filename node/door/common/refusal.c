#include "node/door/common/common.h"

/* The longest wait that a denial names for a loan from another region, doubled by the greatest jitter. */
#define LOAN_MS_MAX 10000

/* A region's share is spent also when the whole cap is, so wants_share alone does not tell. Nor do units elsewhere,
 * which may be too few for the cost: the wait is then the limit's own. */
static bool awaits_loan(const struct hr_response_row *row)
{
    return row->wants_share && row->remaining > row->region_remaining && row->retry_after_ms <= LOAN_MS_MAX;
}

/* A payment ends no penalty, and none is due while other regions can lend enough of the cap. */
static bool would_payment_help(const struct hr_response_decision *decision)
{
    if (hr_span_equal(decision->reason, HR_SPAN("block")) || hr_span_equal(decision->reason, HR_SPAN("challenge"))) {
        return false;
    }
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (hr_span_equal(decision->rows[i].name, decision->decided_by)) {
            return !awaits_loan(&decision->rows[i]);
        }
    }
    return true;
}

const struct hr_api_refusal *hr_api_refusal_for(const struct hr_api_refusals *refusals,
                                                const struct hr_response_decision *decision)
{
    if (decision->allowed || decision->degraded) {
        return NULL;
    }
    const struct hr_api_refusal *refusal = hr_api_refusals_find(refusals, decision->decided_by);
    if (refusal != NULL && refusal->status == 402 && !would_payment_help(decision)) {
        return NULL;
    }
    return refusal;
}
