/* Standby: decides a counter from this worker's copy of it while its owner is unreachable, for any coordinator of the
 * region (unavailable.h).
 *
 * Thread: the worker's. Pure. Memory: handed in. */
#ifndef HR_REGION_FALLBACK_STANDBY_H
#define HR_REGION_FALLBACK_STANDBY_H

#include "base/id_index.h"
#include "limiter/fallback/fallback.h"
#include "region/commit/context.h"

struct hr_standby_grant;

struct hr_standby {
    struct hr_commit_context *context;
    struct hr_standby_grant *grants; /* a ring of the latest ones, for answering a resent message and for cancelling */
    struct hr_id_index index;
    uint32_t count_max;
    uint64_t added;
};

/* The caller sets `context`. */
void hr_standby_init(struct hr_standby *standby, uint32_t count_max, struct hr_bump *bump);

/* Handles a STANDBY_HOLD. */
void hr_standby_hold(struct hr_standby *standby, uint64_t from, const struct hr_wire_hold *hold, struct hr_now now);

/* Where the counter's copy is: HERE, AT or NOBODY. */
struct hr_place hr_standby_place(const struct hr_commit_context *context, struct hr_counter counter, hr_ns now);

/* Decides by this worker's fallback counter, with or without a copy. Errors as for hr_limiter_take_fallback. */
HR_MUST enum hr_err hr_standby_take(const struct hr_commit_context *context, struct hr_counter counter, uint64_t cost,
                                    bool is_peek, struct hr_now now, struct hr_fallback_result *ret_result);
struct hr_held_row hr_standby_row(const struct hr_fallback_result *result);

#endif
