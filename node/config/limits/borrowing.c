#include <inttypes.h>

#include "base/minmax.h"
#include "limiter/decide/loan.h"
#include "limiter/policy/overlap.h"
#include "node/config/limits/limits.h"

#define NAME(limit) (int)(limit)->name.bytes, (limit)->name.at

static const struct hr_limit *lender_of(const struct hr_limit *borrower, const struct hr_limit *limits, uint32_t count)
{
    for (uint32_t i = 0; borrower->borrow_from.bytes > 0 && i < count; i++) {
        if (hr_span_equal(limits[i].name, borrower->borrow_from)) {
            return &limits[i];
        }
    }
    return NULL;
}

const char *hr_borrowing_fault(const struct hr_limit *borrower, const struct hr_limit *limits, uint32_t count)
{
    const struct hr_limit *lender = lender_of(borrower, limits, count);
    if (lender == NULL) {
        return borrower->borrow_from.bytes > 0 ? "is not the name of a limit" : NULL;
    }
    return hr_limit_why_no_lender(lender);
}

/* True if the limit applies only to requests that have the attribute. */
static bool needs(const struct hr_limit *limit, struct hr_span attribute)
{
    bool does = hr_limit_has_in_key(limit, attribute);
    for (uint32_t i = 0; i < limit->when_count; i++) {
        does |= hr_span_equal(limit->when[i].attribute, attribute) && !limit->when[i].negated;
    }
    return does;
}

static bool applies_wherever(const struct hr_limit *lender, const struct hr_limit *borrower)
{
    const struct hr_when given = {borrower->when, borrower->when_count};
    bool applies = true;
    for (uint32_t i = 0; i < lender->when_count; i++) {
        const struct hr_condition *condition = &lender->when[i];
        bool takes_any = !condition->negated && hr_span_equal(condition->patterns[0].text, HR_SPAN("*"));
        applies &= (takes_any && needs(borrower, condition->attribute)) ||
                   hr_when_implies(given, (struct hr_when){0}, (struct hr_when){condition, 1});
    }
    for (uint32_t i = 0; i < lender->key_count; i++) {
        applies &= needs(borrower, lender->key[i]);
    }
    return applies;
}

/* The highest fixed cost that the lender's own `cost` names, or the default cost of a request. */
static uint64_t highest_cost(const struct hr_limit *lender)
{
    uint64_t highest = 1;
    for (uint32_t i = 0; i < lender->cost_count; i++) {
        const struct hr_cost *cost = &lender->costs[i];
        highest = hr_max(highest, cost->from_count == 0 ? cost->amount : cost->max);
    }
    return highest;
}

void hr_notes_add_borrowing(struct hr_notes *notes, const struct hr_limits_file *file, const struct hr_limit *borrower)
{
    const struct hr_limit *lender = lender_of(borrower, file->limits, file->limit_count);
    if (lender == NULL) {
        return;
    }
    if (lender->mode == HR_SHADOW || (lender->has_canary && lender->canary_ppm < HR_PPM)) {
        hr_notes_add(notes,
                     "%.*s cannot borrow from %.*s while that is in shadow mode, since nothing would cap the loans",
                     NAME(borrower), NAME(lender));
    }
    if (!applies_wherever(lender, borrower)) {
        hr_notes_add(notes,
                     "%.*s does not apply to every request of %.*s, because of its key or its when; "
                     "the other requests cannot borrow",
                     NAME(lender), NAME(borrower));
    }
    uint64_t most = lender->rule.capacity - hr_loan_floor(lender->rule.capacity);
    if (highest_cost(lender) > most) {
        hr_notes_add(notes,
                     "%.*s cannot borrow a cost of %" PRIu64 " from %.*s, which lends at most half its burst, %" PRIu64
                     "; raise that burst",
                     NAME(borrower), highest_cost(lender), NAME(lender), most);
    }
}
