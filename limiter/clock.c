/* The limiter's clocks. */
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/previous.h"

bool hr_limiter_set_common_wall(struct hr_limiter *limiter, struct hr_common_wall wall)
{
    bool must_charge = limiter->has_uncharged && !wall.is_awaited;
    limiter->has_uncharged &= wall.is_awaited;
    limiter->common_wall = wall;
    if (!wall.is_awaited) {
        hr_previous_finish_deletions(limiter);
    }
    return must_charge;
}

bool hr_limiter_awaits_wall(const struct hr_limiter *limiter)
{
    return limiter->common_wall.is_awaited;
}

struct hr_wall hr_limiter_wall(const struct hr_limiter *limiter, struct hr_now now)
{
    int64_t wall = hr_clamp_time(now.wall.ns), steady = hr_clamp_time(now.steady);
    int64_t ahead = limiter->common_wall.ahead_ns;
    if (!limiter->common_wall.is_known) {
        return (struct hr_wall){wall};
    }
    int64_t common = ahead > HR_TIME_NS_MAX - steady ? HR_TIME_NS_MAX : hr_clamp_time(steady + ahead);
    bool is_apart = wall - common > HR_WALLS_APART_NS || common - wall > HR_WALLS_APART_NS;
    return (struct hr_wall){is_apart ? common : wall};
}

struct hr_now hr_limiter_set_time(struct hr_limiter *limiter, struct hr_now now)
{
    hr_ns steady = hr_clamp_time(hr_defect(WALL_RATES) ? now.wall.ns : now.steady);
    limiter->now.steady = hr_max(limiter->now.steady, steady);
    limiter->now.wall = hr_limiter_wall(limiter, now);
    return limiter->now;
}

void hr_limiter_advance(struct hr_limiter *limiter, struct hr_now now)
{
    (void)hr_limiter_set_time(limiter, now);
}
