/* The run-time override of a counter, as a request is resolved. Private to the limiter. */
#ifndef HR_LIMITER_OVERRIDE_LOOKUP_H
#define HR_LIMITER_OVERRIDE_LOOKUP_H

#include "limiter/limiter_state.h"
#include "limiter/override/overrides.h"

/* Whether a limit in force honours an entry with its name. */
static inline enum hr_override_state hr_override_state_under(const struct hr_limiter *limiter,
                                                             const struct hr_version *version,
                                                             const struct hr_override_entry *entry)
{
    const struct hr_limit *limit = &limiter->set->limits[version->limit];
    if (entry->shape != (uint32_t)version->key_shape.lo) {
        return HR_OVERRIDE_OTHER_KEY;
    }
    bool is_fixed = hr_limit_is_strict(limit) || hr_algorithm_has_twin(limit->rule.algorithm);
    return is_fixed ? HR_OVERRIDE_UNSUPPORTED : HR_OVERRIDE_ACTIVE;
}

/* NULL: the counter has none that is current and active. */
static inline const struct hr_override_entry *hr_override_lookup(const struct hr_limiter *limiter,
                                                                 const struct hr_version *version, struct hr_id128 id,
                                                                 struct hr_wall now)
{
    const struct hr_override_table *overrides = limiter->live.overrides;
    if (overrides == NULL || !hr_override_table_may_have(overrides, version->limit_id.lo)) {
        return NULL;
    }
    const struct hr_override_entry *entry = hr_override_table_find(overrides, id, now);
    return entry != NULL && hr_override_state_under(limiter, version, entry) == HR_OVERRIDE_ACTIVE ? entry : NULL;
}

#endif
