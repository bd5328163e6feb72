#include "gossip/transport/watchdog.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/transport/frame.h"

bool hr_watchdog_is_confirmed(const struct hr_watchdog *watchdog)
{
    return watchdog->received_bytes > 0 && watchdog->was_heard;
}

void hr_watchdog_opened(struct hr_watchdog *watchdog, uint64_t now)
{
    hr_assert(now > 0);
    bool starts_over = watchdog->opening_ms == 0 || hr_watchdog_is_confirmed(watchdog);
    uint64_t opening_ms = starts_over ? HR_WATCHDOG_WAIT_MS : watchdog->opening_ms;
    *watchdog = (struct hr_watchdog){.opening_ms = opening_ms, .opened_at = now};
}

void hr_watchdog_greeted(struct hr_watchdog *watchdog, uint64_t now)
{
    if (watchdog->received_bytes == 0) {
        watchdog->unacknowledged_since = now; /* every release answers the greeting */
    }
}

void hr_watchdog_received(struct hr_watchdog *watchdog, size_t bytes, uint64_t now)
{
    watchdog->received_bytes += bytes;
    watchdog->received_at = now;
    watchdog->unacknowledged_since = 0;
}

void hr_watchdog_heard(struct hr_watchdog *watchdog, uint64_t now)
{
    bool never_acknowledges = watchdog->received_bytes == HR_FRAME_HEAD_BYTES;
    watchdog->was_heard = true;
    if (never_acknowledges && now - watchdog->opened_at <= HR_WATCHDOG_WAIT_MS_MAX) {
        watchdog->unacknowledged_since = 0;
    }
}

bool hr_watchdog_put(struct hr_watchdog *watchdog, uint64_t now)
{
    hr_assert(watchdog->opened_at != 0 && now >= watchdog->opened_at);
    if (!hr_watchdog_is_confirmed(watchdog) && now - watchdog->opened_at > watchdog->opening_ms) {
        watchdog->opening_ms = hr_min(2 * watchdog->opening_ms, (uint64_t)HR_WATCHDOG_WAIT_MS_MAX);
        return false;
    }
    if (watchdog->unacknowledged_since != 0) {
        return now - watchdog->unacknowledged_since <= HR_WATCHDOG_WAIT_MS;
    }
    /* A packet that follows an acknowledgement closely gets none of its own. */
    if (watchdog->received_bytes > 0 && now - watchdog->received_at > HR_FRAME_ACK_MS) {
        watchdog->unacknowledged_since = now;
    }
    return true;
}
