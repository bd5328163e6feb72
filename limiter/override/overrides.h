/* Run-time overrides as requests name them: by a limit and attributes. Also tells whether the limits in force honour
 * an entry of the table (override_table.h).
 *
 * Thread: the limiter's. Pure. */
#ifndef HR_LIMITER_OVERRIDE_OVERRIDES_H
#define HR_LIMITER_OVERRIDE_OVERRIDES_H

#include "limiter/limiter.h"
#include "limiter/override/override_table.h"

/* From this call on, checks read the table. It is borrowed, and a node's limiters share it. Checks cost less before,
 * so call it when the table has its first entry. */
void hr_limiter_use_overrides(struct hr_limiter *limiter, const struct hr_override_table *overrides);

/* The parameters of overrides.set. The first three name a counter. */
struct hr_override_request {
    struct hr_span limit;
    const struct hr_attribute *attributes;
    uint32_t attribute_count; /* 0 for a limit without a key */
    uint64_t amount;
    uint64_t ttl_ns; /* 0: forever. At most HR_PERIOD_NS_MAX */
    struct hr_span note;
    struct hr_span full_path; /* as in a check, as is the next */
    struct hr_written_paths written;
};

/* The id of the counter that the request names, whatever the limit's `when`. Both errors set hr_limiter_fault.
 * HR_E_NOT_FOUND: no limit has that name. HR_E_INVALID: the attributes do not fit its key. */
HR_MUST enum hr_err hr_override_identify(struct hr_limiter *limiter, const struct hr_override_request *request,
                                         struct hr_id128 *ret_id);

/* The entry for hr_override_table_set. Errors as above; HR_E_INVALID also if the limit cannot take the amount. */
HR_MUST enum hr_err hr_override_make(struct hr_limiter *limiter, const struct hr_override_request *request,
                                     struct hr_wall now, struct hr_override_entry *ret_entry);

/* The entry that a check with these attributes gets for the limit. NULL: none. */
const struct hr_override_entry *hr_override_of_request(struct hr_limiter *limiter, const struct hr_limit *limit,
                                                       const struct hr_request *request, struct hr_wall now);

enum hr_override_state {
    HR_OVERRIDE_ACTIVE,
    HR_OVERRIDE_NO_LIMIT,    /* no limit in force has the name */
    HR_OVERRIDE_OTHER_KEY,   /* the limit has got another key or shard_by */
    HR_OVERRIDE_UNSUPPORTED, /* it has become a strict cap or a retry budget */
};

/* *ret_limit is the limit's name, or empty. */
enum hr_override_state hr_override_state(const struct hr_limiter *limiter, const struct hr_override_entry *entry,
                                         struct hr_span *ret_limit);

/* What entries have in `limit` for this name. */
uint64_t hr_override_limit_hash(const struct hr_limiter *limiter, struct hr_span name);

#endif
