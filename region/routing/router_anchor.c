/* Anchors (limiter/fallback/anchor.h) in the router: where the id of a check is remembered, and where it may have been
 * remembered before the limits changed, or by release 0.1.0. */
#include "base/defect.h"
#include "region/routing/router_state.h"

/* The nodes of a region begin to serve within this time of each other. */
#define START_SKEW_NS (5 * HR_NS_PER_S)

void hr_router_note_limits(struct hr_router *router, hr_ns now)
{
    if (hr_earlier_order_update(&router->order, router->config.limiter) && !hr_defect(REORDER_FORGETS)) {
        router->reordered_until = now + HR_ID_TTL_MS_MAX * HR_NS_PER_MS;
    }
}

void hr_router_note_start(struct hr_router *router, bool is_starting, hr_ns now)
{
    if (is_starting || router->started_by == 0) {
        router->started_by = now + START_SKEW_NS;
    }
}

static struct hr_anchor anchor_of(const struct hr_router *router, struct hr_check_limits limits, uint16_t ttl_ms,
                                  hr_ns now)
{
    uint32_t keyed = hr_anchor_find(router->config.limiter, limits);
    struct hr_anchor anchor = {keyed, keyed};
    if (now < router->reordered_until) {
        anchor.earlier = hr_earlier_order_anchor(&router->order, router->config.limiter, limits);
    }
    if (anchor.earlier == anchor.at && router->started_by != 0 && !hr_defect(UPGRADE_FORGETS) &&
        now < router->started_by + ttl_ms * HR_NS_PER_MS) {
        anchor.earlier = 0;
    }
    return anchor;
}

struct hr_anchor hr_router_anchor(const struct hr_router *router, const struct hr_decoded_check *known, hr_ns now)
{
    const struct hr_prepared *counters = &known->counters;
    if (!known->has_id || counters->generation != hr_limiter_generation(router->config.limiter)) {
        return (struct hr_anchor){0, 0};
    }
    return anchor_of(router, (struct hr_check_limits){counters->limits, counters->count}, known->id_ttl_ms, now);
}

struct hr_anchor hr_router_anchor_of_touches(const struct hr_router *router, const struct hr_job *job,
                                             const struct hr_decoded_check *known, hr_ns now)
{
    uint16_t limits[HR_TOUCHED_MAX];
    if (!known->has_id || job->method != HR_METHOD_CHECK) {
        return (struct hr_anchor){0, 0};
    }
    for (uint32_t i = 0; i < router->touches.count; i++) {
        limits[i] = (uint16_t)hr_limiter_limit_index(router->config.limiter, router->touches.at[i].limit);
    }
    return anchor_of(router, (struct hr_check_limits){limits, router->touches.count}, known->id_ttl_ms, now);
}
