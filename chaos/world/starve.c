#include "chaos/world/starve.h"

#include "base/minmax.h"
#include "chaos/world/random.h"

#define PAUSE_MS_MIN 20
#define PAUSE_MS_MAX (HR_STARVE_PAUSE_NS_MAX / HR_NS_PER_MS)
#define REST_MS_MAX 100 /* in which all nodes run */

struct hr_starve hr_starve_begin(uint64_t seed, uint32_t nodes, hr_ns from, hr_ns until)
{
    hr_assert(nodes > 0);
    return (struct hr_starve){hr_random_fork(seed ^ (uint64_t)from, 16), nodes, from, until};
}

bool hr_starve_next(struct hr_starve *starve, struct hr_starve_pause *ret_pause)
{
    if (starve->next >= starve->until) {
        return false;
    }
    int64_t pause_ms = hr_random_between(&starve->rng, PAUSE_MS_MIN, PAUSE_MS_MAX);
    ret_pause->node = (uint32_t)hr_rng_below(&starve->rng, starve->nodes);
    ret_pause->from = starve->next;
    ret_pause->until = hr_min(starve->next + pause_ms * HR_NS_PER_MS, starve->until);
    int64_t apart_ms = hr_rng_chance(&starve->rng, 1, 4)
                           ? hr_random_between(&starve->rng, HR_STARVE_APART_NS_MIN / HR_NS_PER_MS, pause_ms - 1)
                           : pause_ms + hr_random_between(&starve->rng, 1, REST_MS_MAX);
    starve->next += apart_ms * HR_NS_PER_MS;
    return true;
}
