#include "limiter/decide/wait.h"

#include "base/defect.h"
#include "base/inline.h"
#include "limiter/decide/part.h"
#include "limiter/memory/cell.h"

void hr_wait_set_terms(struct hr_resolved *resolved, const struct hr_request *request)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_terms *terms = &resolved->at[i].terms;
        if (hr_wait_concerns(request, resolved->at[i].limit)) {
            terms->has_max_wait = true;
            terms->max_wait_ms = request->max_wait_ms;
            terms->options |= request->may_wait ? HR_TERM_WAITS : 0;
        }
    }
}

HR_APART void hr_wait_note_delay(struct hr_resolved *resolved)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_terms *terms = &resolved->at[i].terms;
        terms->options |= (terms->options & HR_TERM_WAITS) != 0 ? HR_TERM_QUEUED : 0;
    }
}

/* A delay is rounded up. Taking the earliest time that rounds to it keeps the exact rate of the bucket that set it. */
void hr_limiter_postpone(struct hr_limiter *limiter, const struct hr_taken *taken, int64_t delay_ms, struct hr_now now)
{
    if (delay_ms == 0 || (taken->options & HR_TERM_WAITS) == 0 || hr_defect(DELAYS_BUNCH)) {
        return;
    }
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_cell_find(limiter, taken->counter, &context);
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    if (version != NULL && hr_algorithm_is_bucket(version->rule.algorithm) && !hr_version_is_strict(version)) {
        hr_bucket_postpone(&cell->state, &version->rule, taken->cost, (delay_ms - 1) * HR_NS_PER_MS + 1, &context);
        hr_cell_note_change(limiter, cell, version);
    }
}

HR_APART void hr_wait_postpone_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, int64_t delay_ms)
{
    for (const struct hr_touched *touched = resolved->at; touched < resolved->at + resolved->count; touched++) {
        if (touched->is_charged) {
            const struct hr_taken taken = {
                .counter = touched->id, .cost = touched->cost, .options = touched->terms.options};
            hr_limiter_postpone(limiter, &taken, delay_ms, limiter->now);
        }
    }
}
