#include "region/routing/heavy_share.h"

#include "base/defect.h"
#include "base/minmax.h"

#define PARTS 1024U

/* In a step with a wait the share loses a quarter of itself. After a calm time it gains a part, and this fraction of
 * itself, in each step: a small share of a flood is much work. From nothing it is whole within a second. */
#define STEP_NS (4 * HR_NS_PER_MS)
#define CALM_NS (100 * HR_NS_PER_MS)
#define GAIN_DIVISOR 64U

/* A short wait is this fraction of a long one. */
#define SHORT_WAIT_PARTS 8
#define SHORT_WAITS_COUNT_NS HR_NS_PER_S

/* In CALM_NS. The smallest call window carries this many checks even if each takes as long as a long wait. */
#define FLOOD_CHECKS_MIN 256U

static void start_counting(struct hr_heavy_share *share, hr_ns now)
{
    share->counted_from = now;
    share->checks = 0;
}

static void take_steps(struct hr_heavy_share *share, hr_ns now)
{
    if (share->has_waited) {
        share->refused_parts += (PARTS - share->refused_parts + 3) / 4;
        share->gains_from = share->updated_at + CALM_NS;
    }
    hr_ns calm_steps = (now - hr_max(share->updated_at, share->gains_from)) / STEP_NS;
    for (; calm_steps > 0 && share->refused_parts > 0 && !hr_defect(SHEDDING_STAYS); calm_steps--) {
        share->refused_parts -= hr_min((PARTS - share->refused_parts) / GAIN_DIVISOR + 1, share->refused_parts);
    }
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
        start_counting(share, now);
    } else if (now - share->counted_from >= CALM_NS) {
        if (!hr_heavy_share_is_whole(share) && share->checks < FLOOD_CHECKS_MIN && !hr_defect(SHEDDING_STAYS)) {
            *share = (struct hr_heavy_share){.updated_at = now};
        }
        start_counting(share, now);
    }
    if (wait_ns >= long_ns / SHORT_WAIT_PARTS && now < share->short_waits_count_until) {
        share->has_waited = true;
    }
}

void hr_heavy_share_note_slow_answer(struct hr_heavy_share *share)
{
    if (share->updated_at < share->short_waits_count_until) {
        share->has_waited = true;
    }
}

void hr_heavy_share_note_denial(struct hr_heavy_share *share)
{
    if (!hr_heavy_share_is_whole(share)) {
        share->short_waits_count_until = share->updated_at + SHORT_WAITS_COUNT_NS;
    }
}

bool hr_heavy_share_refuses(struct hr_heavy_share *share)
{
    share->checks++;
    share->owed_parts += share->refused_parts;
    if (share->owed_parts < PARTS) {
        return false;
    }
    share->owed_parts -= PARTS;
    return true;
}
