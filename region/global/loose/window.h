/* Window: how many reports may await their acknowledgement from one peer. It follows the round trips of the
 * acknowledgements, so that the link stays busy and a heartbeat waits about HR_WINDOW_QUEUE_NS behind reports.
 *
 * Thread: the exchange's. Pure. Memory: the caller's, zero-filled. */
#ifndef HR_REGION_GLOBAL_LOOSE_WINDOW_H
#define HR_REGION_GLOBAL_LOOSE_WINDOW_H

#include <stdint.h>

#include "base/units.h"

#define HR_WINDOW_QUEUE_NS (80 * HR_NS_PER_MS)
#define HR_WINDOW_MIN 32U
#define HR_WINDOW_INITIAL 256U /* fits TCP's initial window */

struct hr_window {
    uint32_t size; /* 0: HR_WINDOW_INITIAL */
    uint32_t used;
    hr_ns busy_since; /* the unacknowledged reports were sent after this time */
    hr_ns base_ns;    /* the round trip without a queue; 0: unknown */
};

/* How many more reports fit, if the window is taken to be larger by `extra`. */
uint32_t hr_window_room(const struct hr_window *window, uint32_t extra);

/* A message was acknowledged. `used` is what was in flight once it had been sent. */
void hr_window_adapt(struct hr_window *window, uint32_t used, hr_ns round_trip_ns);

#endif
