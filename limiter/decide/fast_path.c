#include "limiter/decide/fast_path.h"

#include "base/inline.h"
#include "limiter/decide/model.h"
#include "limiter/decide/resolve.h"
#include "limiter/strict/lone_copies.h"

struct verdict {
    unsigned can; /* HR_FAST_..., for all counters */
    bool all_fit;
};

/* The general path refuses such a counter. While the region is settled, no count is awaited. */
static inline bool is_uncopied(const struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return limiter->estimates.is_unsettled && hr_lone_is_uncopied(limiter, touched->version, touched->id);
}

static inline struct verdict judge_all(struct hr_limiter *limiter, struct hr_touched *touched, uint32_t count,
                                       uint64_t cost, hr_ns now)
{
    struct verdict verdict = {.can = cost > 0 && count > 0 ? HR_FAST_READS | HR_FAST_CHARGES : 0, .all_fit = true};
    for (uint32_t i = 0; verdict.can != 0 && i < count; i++) {
        const struct hr_version *version = touched[i].version;
        bool qualifies = version->path == HR_PATH_FAST && !touched[i].terms.has_cost && !touched[i].terms.has_amount &&
                         cost <= version->rule.capacity && !is_uncopied(limiter, &touched[i]);
        verdict.can &= qualifies ? hr_model_fast_judge(limiter, &touched[i], cost, now) : 0;
        verdict.all_fit &= verdict.can != 0 && touched[i].fits;
    }
    return verdict;
}

static inline void charge(struct hr_limiter *limiter, const struct hr_touched *touched, uint64_t cost, hr_ns now)
{
    hr_model_fast_charge(limiter, touched, cost, now);
    touched->version->tally.admitted++;
}

/* Charges all counters or none. `touched` is scratch space for `count` of them. */
static inline bool admit(struct hr_limiter *limiter, const struct hr_prepared *prepared, struct hr_touched *touched,
                         uint32_t count, uint64_t cost, hr_ns now)
{
    for (uint32_t i = 0; i < count; i++) {
        touched[i].version = hr_limiter_version(limiter, prepared->limits[i]);
        touched[i].id = prepared->ids[i];
        touched[i].terms.has_cost = touched[i].terms.has_amount = false;
    }
    const struct verdict verdict = judge_all(limiter, touched, count, cost, now);
    bool is_admitted = (verdict.can & HR_FAST_CHARGES) != 0 && verdict.all_fit;
    for (uint32_t i = 0; is_admitted && i < count; i++) {
        charge(limiter, &touched[i], cost, now);
    }
    return is_admitted;
}

HR_FLAT bool hr_limiter_admit_prepared(struct hr_limiter *limiter, const struct hr_prepared *prepared, uint64_t cost,
                                       struct hr_now now)
{
    bool is_set = now.steady == limiter->now.steady && now.wall.ns == limiter->now.wall.ns; /* by the same read */
    hr_ns steady = is_set ? now.steady : hr_limiter_set_time(limiter, now).steady;
    if (!hr_resolve_is_current(limiter, prepared)) {
        return false;
    }
    if (prepared->count == 1) { /* a single counter stays in registers */
        struct hr_touched one = {0};
        return admit(limiter, prepared, &one, 1, cost, steady);
    }
    struct hr_touched touched[HR_PREPARED_TOUCHED_MAX];
    return admit(limiter, prepared, touched, prepared->count, cost, steady);
}

static void fill_row(const struct hr_touched *touched, const struct hr_request *request, struct hr_now now,
                     struct hr_row *row)
{
    hr_row_init(row, touched->limit, touched->id, touched->fits);
    if (!touched->fits) {
        row->retry_after_ms = hr_model_fast_retry_ms(touched, request->cost, now);
    }
    if (!request->brief) {
        hr_model_fast_report(touched, now, row);
    }
    if (request->wants_windows) {
        row->window_ms = hr_rule_window_ms(&touched->limit->rule, now.wall);
    }
}

static bool can_deny(const struct hr_limiter *limiter, const struct hr_resolved *resolved)
{
    bool can = true;
    for (uint32_t i = 0; i < resolved->count; i++) {
        can &= resolved->at[i].fits || hr_model_fast_can_deny(limiter, &resolved->at[i]);
    }
    return can;
}

HR_FLAT bool hr_fast_path_decide(struct hr_limiter *limiter, struct hr_resolved *resolved,
                                 const struct hr_request *request, struct hr_decision *decision)
{
    if (request->only_reserves) {
        return false;
    }
    const struct hr_now now = limiter->now;
    const struct verdict verdict = judge_all(limiter, resolved->at, resolved->count, request->cost, now.steady);
    bool charges = verdict.all_fit && !request->peek && !request->is_denied;
    if ((verdict.can & (charges ? HR_FAST_CHARGES : HR_FAST_READS)) == 0 ||
        (!verdict.all_fit && limiter->usage.used > 0 && !can_deny(limiter, resolved))) {
        return false;
    }
    decision->row_count = resolved->count;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        if (charges) {
            charge(limiter, touched, request->cost, now.steady);
        } else if (!touched->fits && !request->peek && !request->is_trial) {
            touched->version->tally.denied++;
        }
        fill_row(touched, request, now, &decision->rows[i]);
    }
    hr_decision_reduce(decision, 0);
    return true;
}
