#include "node/admin/limits/limits_install.h"

#include "limiter/policy/placement.h"
#include "node/admin/limits/cap_aliases.h"
#include "node/admin/preflight.h"

#define HOUR_NS (3600 * (uint64_t)HR_NS_PER_S)

static bool is_costly_to_restart(const struct hr_limit *limit)
{
    return limit->mode == HR_ENFORCE &&
           (hr_algorithm_has_calendar(limit->rule.algorithm) || limit->rule.period_ns > HOUR_NS);
}

static bool has_same_key(const struct hr_limit *a, const struct hr_limit *b)
{
    bool is_same = a->key_count == b->key_count;
    for (uint32_t i = 0; is_same && i < a->key_count; i++) {
        is_same = hr_span_equal(a->key[i], b->key[i]);
    }
    return is_same;
}

static bool keeps_counters(const struct hr_limit *old, const struct hr_limit *limit, struct hr_problem *problem)
{
    if (hr_placement_is_same(old, limit) || !is_costly_to_restart(old) || !has_same_key(old, limit)) {
        return true;
    }
    const int bytes = (int)limit->name.bytes;
    if (hr_placement_is_by_key(old) && limit->key_count == 1 && !hr_placement_extends_key(limit)) {
        hr_problem_what(problem,
                        "shard_by would restart the counters of %.*s; to keep them, give it and the tenant's other "
                        "limits \"shard_by: {attribute: %.*s, with: %.*s}\"",
                        bytes, limit->name.at, (int)limit->shard_by.bytes, limit->shard_by.at, bytes, limit->name.at);
    } else {
        hr_problem_what(problem, "changing shard_by would restart the counters of %.*s; if that is meant, rename it",
                        bytes, limit->name.at);
    }
    return false;
}

/* O(limits x limits with shard_by). */
static bool keeps_counters_of_sharded(const struct hr_limit_set *one, const struct hr_limit_set *other, bool is_one_old,
                                      struct hr_problem *problem)
{
    for (const struct hr_limit *a = one->limits; a < one->limits + one->limit_count; a++) {
        for (uint32_t i = 0; a->shard_by.bytes > 0 && i < other->limit_count; i++) {
            const struct hr_limit *b = &other->limits[i];
            if (hr_span_equal(a->name, b->name) && !keeps_counters(is_one_old ? a : b, is_one_old ? b : a, problem)) {
                return false;
            }
        }
    }
    return true;
}

/* Refuses a change of `shard_by` that would make a quota, or a rate over more than an hour, forget what was spent.
 * ret_problem->what then says what to write instead. */
static bool keeps_placement(const struct hr_limit_set *old, const struct hr_limit_set *set,
                            struct hr_problem *ret_problem)
{
    return keeps_counters_of_sharded(old, set, true, ret_problem) &&
           keeps_counters_of_sharded(set, old, false, ret_problem);
}

bool hr_limits_are_acceptable(const struct hr_control *control, const struct hr_limit_set *set,
                              struct hr_problem *ret_problem)
{
    return set != NULL &&
           hr_preflight_limits(set->limits, set->limit_count, control->config->region_count, ret_problem) &&
           keeps_placement(hr_catalog_set(control->catalog), set, ret_problem);
}

/* All or nothing: if one worker has no room, the workers before it get the old set back. */
static enum hr_err load(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now)
{
    (void)hr_cap_aliases_update(control, set);
    for (uint32_t i = 0; i < control->worker_count; i++) {
        enum hr_err err = hr_core_load(control->cores[i], set, now);
        for (uint32_t k = 0; err != HR_OK && k < i; k++) {
            enum hr_err old_err = hr_core_load(control->cores[k], hr_catalog_set(control->catalog), now);
            (void)old_err; /* the old set fitted a moment ago */
        }
        if (err != HR_OK) {
            return err;
        }
    }
    return HR_OK;
}

bool hr_limits_install(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                       struct hr_problem *ret_problem)
{
    if (load(control, set, now) != HR_OK) {
        hr_problem_what(ret_problem, "more limits than this node has room for");
        return false;
    }
    hr_catalog_commit(control->catalog);
    return true;
}

void hr_limits_refresh_aliases(struct hr_control *control, struct hr_now now)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    if (hr_cap_aliases_update(control, set)) {
        (void)load(control, set, now); /* on failure the same set stays in force */
    }
}
