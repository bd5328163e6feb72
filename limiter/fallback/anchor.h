/* Anchor: the counter of a check whose owner remembers the check's id (docs/internals/adr/0044-the-anchor-of-an-id.md).
 *
 * It is the first counter of a limit with a key, or else the first. A limit without a key is shared by many requests,
 * and only a counter that is no anchor can be spent from a hot block.
 *
 * A load can change a request's anchor. Its retry then has to look for the answer at the anchor that it had under the
 * earlier order of the limits.
 *
 * Thread: the limiter's. Pure. Memory: handed in. */
#ifndef HR_LIMITER_FALLBACK_ANCHOR_H
#define HR_LIMITER_FALLBACK_ANCHOR_H

#include "base/bump.h"
#include "limiter/decide/part.h"

/* True if a limit's counter takes the place of an earlier one as the anchor. */
static inline bool hr_anchor_prefers(const struct hr_limit *limit, const struct hr_limit *earlier)
{
    return limit->key_count > 0 && earlier->key_count == 0;
}

/* The limits of a check's counters, as indexes into the set in force. */
struct hr_check_limits {
    const uint16_t *at;
    uint32_t count;
};

/* The anchor's position among the counters; 0 if there are none. */
uint32_t hr_anchor_find(const struct hr_limiter *limiter, struct hr_check_limits limits);

/* How the limits were ordered before the latest load that may have changed an anchor. */
struct hr_earlier_order {
    uint64_t *names, *earlier_names; /* as in hr_counter */
    uint32_t count, earlier_count;
    uint32_t *ranks; /* by index in force: the earlier index; UINT32_MAX: the limit is new */
};

void hr_earlier_order_init(struct hr_earlier_order *order, uint32_t limits_max, struct hr_bump *bump);

/* Call after each load. True: it may have changed an anchor, other than by deleting it. O(limits). */
bool hr_earlier_order_update(struct hr_earlier_order *order, const struct hr_limiter *limiter);

/* The position of the anchor under the earlier order. */
uint32_t hr_earlier_order_anchor(const struct hr_earlier_order *order, const struct hr_limiter *limiter,
                                 struct hr_check_limits limits);

#endif
