/* Clocks: what time it is by the wall clocks of a region's nodes together.
 *
 * Calendar quotas go by the wall clock, and never back to an earlier period. So one clock that is far ahead would take
 * counters with it for good. Therefore nodes tell each other their clocks, and where more than half of them agree, a
 * node whose own is far from theirs goes by theirs (limiter.h: hr_common_wall).
 *
 * Where there is no majority, what was known before goes on with the steady clock, and a node that has just started
 * goes by the earliest clock that it hears of: a period that is entered too late is entered when the clock is right
 * again, one that is entered too early is never left. Whatever nodes tell, a counter does no more than after a step of
 * its own node's clock; and those mint nothing (quota.h).
 *
 * Clocks are told as how far they are ahead of this node's steady clock. Pure. */
#ifndef HR_REGION_OWNERSHIP_CLOCKS_H
#define HR_REGION_OWNERSHIP_CLOCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"

/* Between two words to the same node; one that was met a moment ago gets one with each heartbeat. */
#define HR_CLOCK_TOLD_NS HR_NS_PER_S

/* version 1, the sender's wall clock 8 */
#define HR_CLOCK_MESSAGE_BYTES 9

void hr_clock_message_encode(struct hr_wall wall, uint8_t out[HR_CLOCK_MESSAGE_BYTES]);

/* HR_E_CORRUPT: too short or too long, a version that is not known, no time. */
HR_MUST enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_wall *ret_wall);

/* Do two clocks show about the same? */
bool hr_clocks_are_near(int64_t ahead_ns, int64_t other_ahead_ns);

/* Of `count` clocks that are known, the earliest that is near to more than half of all, itself included: so no period
 * begins early. False: there is none. */
bool hr_clocks_agree(const int64_t *ahead_ns, uint32_t count, uint32_t all, int64_t *ret_ahead_ns);

#endif
