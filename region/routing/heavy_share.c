#include "region/routing/heavy_share.h"

#include "base/minmax.h"

#define PARTS 1024U

/* In each step the share loses a quarter of itself, or gains so many parts. From nothing it is whole after a second. */
#define STEP_NS (4 * HR_NS_PER_MS)
#define GAINED_PARTS 4U

/* A short wait is this fraction of a long one. */
#define SHORT_WAIT_PARTS 8
#define SHORT_WAITS_COUNT_NS HR_NS_PER_S

/* Only the first of the steps that have passed had checks, and so may have had waits. */
static void take_steps(struct hr_heavy_share *share, hr_ns now)
{
    uint64_t calm_steps = (uint64_t)((now - share->updated_at) / STEP_NS);
    if (share->has_waited) {
        share->refused_parts += (PARTS - share->refused_parts + 3) / 4;
        calm_steps--;
    }
    share->refused_parts -= (uint32_t)hr_min(calm_steps * GAINED_PARTS, (uint64_t)share->refused_parts);
    share->updated_at = now;
    share->has_waited = false;
}

void hr_heavy_share_note_wait(struct hr_heavy_share *share, hr_ns wait_ns, hr_ns long_ns, hr_ns now)
{
    if (now - share->updated_at >= STEP_NS) {
        take_steps(share, now);
    }
    if (wait_ns >= long_ns) {
        share->short_waits_count_until = now + SHORT_WAITS_COUNT_NS;
        share->refused_parts = PARTS;
    }
    if (wait_ns >= long_ns / SHORT_WAIT_PARTS && now < share->short_waits_count_until) {
        share->has_waited = true;
    }
}

bool hr_heavy_share_refuses(struct hr_heavy_share *share)
{
    share->owed_parts += share->refused_parts;
    if (share->owed_parts < PARTS) {
        return false;
    }
    share->owed_parts -= PARTS;
    return true;
}
