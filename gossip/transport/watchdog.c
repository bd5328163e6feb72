#include "gossip/transport/watchdog.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/transport/frame.h"

#define PROMPT_MS 1000

bool hr_watchdog_is_confirmed(const struct hr_watchdog *watchdog)
{
    return watchdog->received_bytes > 0 && watchdog->was_heard;
}

void hr_watchdog_opened(struct hr_watchdog *watchdog, uint64_t now)
{
    hr_assert(now > 0);
    uint64_t wait_ms = hr_max(watchdog->wait_ms, (uint64_t)HR_WATCHDOG_WAIT_MS);
    *watchdog = (struct hr_watchdog){.wait_ms = wait_ms, .opened_at = now};
}

static uint64_t waited_ms(const struct hr_watchdog *watchdog, uint64_t now)
{
    uint64_t since = hr_watchdog_is_confirmed(watchdog) ? watchdog->unacknowledged_since : watchdog->opened_at;
    hr_assert(watchdog->opened_at != 0 && now >= since);
    return since == 0 ? 0 : now - since;
}

static void acknowledge(struct hr_watchdog *watchdog, uint64_t now)
{
    if (hr_watchdog_is_confirmed(watchdog) && waited_ms(watchdog, now) <= PROMPT_MS) {
        watchdog->wait_ms = HR_WATCHDOG_WAIT_MS;
    }
    watchdog->unacknowledged_since = 0;
}

void hr_watchdog_received(struct hr_watchdog *watchdog, size_t bytes, uint64_t now)
{
    acknowledge(watchdog, now);
    watchdog->received_bytes += bytes;
    watchdog->received_at = now;
}

void hr_watchdog_heard(struct hr_watchdog *watchdog, uint64_t now)
{
    bool never_acknowledges = watchdog->received_bytes == HR_FRAME_HEAD_BYTES;
    watchdog->was_heard = true;
    watchdog->unheard_since = 0;
    if (never_acknowledges && now - watchdog->opened_at <= HR_WATCHDOG_WAIT_MS_MAX) {
        acknowledge(watchdog, now);
    }
}

bool hr_watchdog_put(struct hr_watchdog *watchdog, uint64_t now)
{
    if (watchdog->unheard_since == 0) {
        watchdog->unheard_since = now;
    } else if (now - watchdog->unheard_since > HR_WATCHDOG_WAIT_MS_MAX) {
        watchdog->was_heard = false;
    }
    if (waited_ms(watchdog, now) > watchdog->wait_ms) {
        watchdog->wait_ms = hr_min(2 * watchdog->wait_ms, (uint64_t)HR_WATCHDOG_WAIT_MS_MAX);
        return false;
    }
    /* A packet that follows an acknowledgement closely gets none of its own. */
    if (watchdog->unacknowledged_since == 0 && now - watchdog->received_at > HR_FRAME_ACK_MS) {
        watchdog->unacknowledged_since = now;
    }
    return true;
}
