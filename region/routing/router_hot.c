/* Hot counters (region/hot/hot.h) in the router: finds the counters of a check that a hot block can decide, and
 * requests blocks for counters in high demand. */
#include "region/routing/router_state.h"

/* --- blocks --- */

struct hr_hot_counters hr_router_find_hot(struct hr_router *router, const struct hr_known *known, uint32_t anchor,
                                          hr_ns now)
{
    struct hr_hot *hot = router->config.hot;
    const struct hr_prepared *counters = &known->counters;
    struct hr_hot_counters found = {0};
    router->plan.count = 0;
    if (hot == NULL || hot->holder.open_count + hot->grantor.held_count == 0 || known->peek || known->cost == 0 ||
        counters->generation != hr_limiter_generation(router->config.limiter)) {
        return found;
    }
    for (uint32_t i = 0; i < counters->count; i++) {
        if (known->has_id && i == anchor) {
            continue;
        }
        struct hr_hot_block *block = hr_holder_find(&hot->holder, counters->ids[i], now);
        if (block == NULL) {
            const struct hr_outstanding *own = hr_outstanding_find(&hot->grantor.outstanding, counters->ids[i]);
            found.hot |= (uint32_t)(own != NULL && own->holders > 0) << i;
            continue;
        }
        const struct hr_limit *limit = hr_limiter_limit(router->config.limiter, counters->limits[i]);
        found.hot |= 1U << i;
        if (hr_hot_block_judge(block, limit, known->cost, now) != HR_HOT_ASK_OWNER) {
            found.by_block |= 1U << i;
            router->plan.blocks[router->plan.count++] = block;
        }
    }
    return found;
}

const struct hr_hot_plan *hr_router_plan(struct hr_router *router, const struct hr_known *known, hr_ns now)
{
    if (router->config.hot == NULL || router->config.hot->holder.open_count == 0) {
        return NULL;
    }
    hr_holder_note_request(&router->config.hot->holder, router->slots.count > 0, now);
    const struct hr_anchor anchor = hr_router_anchor(router, known, now);
    if (anchor.earlier != anchor.at) {
        return NULL;
    }
    uint32_t by_block = hr_router_find_hot(router, known, anchor.at, now).by_block;
    for (uint32_t i = 0; by_block != 0 && i < known->counters.count; i++) {
        const struct hr_id128 id = known->counters.ids[i];
        if ((by_block >> i & 1) == 0 && (hr_place_of(&router->config.places, id, now).kind != HR_PLACE_HERE ||
                                         hr_holds_has(router->config.holds, id))) {
            return NULL;
        }
    }
    return by_block != 0 ? &router->plan : NULL;
}

/* --- demand --- */

static bool is_in_flight(struct hr_router *router, uint64_t id)
{
    const struct hr_job *job = hr_job_find(router, id);
    return job != NULL && (job->state == HR_JOB_ASKING || job->state == HR_JOB_LOCAL || job->state == HR_JOB_PARKED);
}

/* Counts the job's demand for a remote counter. True: the counter is hot. */
static bool count_demand(struct hr_router *router, const struct hr_job *job, struct hr_id128 counter, uint32_t limit,
                         hr_ns now)
{
    struct hr_demand *demand = &router->config.hot->holder.demand;
    struct hr_demand_slot *slot =
        hr_limiter_may_be_hot(router->config.limiter, limit) ? hr_demand_count(demand, counter, now) : NULL;
    if (slot == NULL) {
        return false;
    }
    slot->has_overlap |= slot->last_request != 0 && slot->last_request != job->id && !slot->has_overlap &&
                         is_in_flight(router, slot->last_request);
    slot->last_request = job->id;
    /* has_overlap may be old, so another job must be in flight now. */
    return router->slots.count > 1 && hr_demand_is_hot(demand, slot, now);
}

static bool may_use_blocks(const struct hr_router *router, const struct hr_job *job, const struct hr_known *known)
{
    return router->config.hot != NULL && job->method == HR_METHOD_CHECK && !known->peek && known->cost > 0 &&
           hr_job_silent_member(job) == 0 && hr_hot_is_on(router->config.hot);
}

void hr_router_note_forward(struct hr_router *router, const struct hr_job *job, const struct hr_known *known,
                            uint32_t hot, hr_ns now)
{
    const struct hr_prepared *counters = &known->counters;
    if (!may_use_blocks(router, job, known) || known->has_id || job->hops > 0) {
        return;
    }
    bool are_hot = true;
    for (uint32_t i = 0; i < counters->count; i++) {
        are_hot &= (hot >> i & 1) != 0 || count_demand(router, job, counters->ids[i], counters->limits[i], now);
    }
    if (!are_hot || !hr_limiter_touches_prepared(router->config.limiter, counters, &router->touches)) {
        return;
    }
    for (uint32_t i = 0; i < counters->count; i++) {
        hr_holder_open(&router->config.hot->holder, &router->touches.at[i], known->cost, now);
    }
}

void hr_router_note_coordinator(struct hr_router *router, const struct hr_job *job, const struct hr_known *known,
                                hr_ns now)
{
    for (uint32_t i = 0; may_use_blocks(router, job, known) && i < router->touches.count; i++) {
        struct hr_holder *holder = &router->config.hot->holder;
        const struct hr_touch *touch = &router->touches.at[i];
        uint32_t limit = hr_limiter_limit_index(router->config.limiter, touch->limit);
        if (!touch->terms.has_amount && /* a block has the limit's own numbers */
            touch->terms.options == 0 && hr_place_of(&router->config.places, touch->counter, now).kind == HR_PLACE_AT &&
            hr_holder_find(holder, touch->counter, now) == NULL &&
            count_demand(router, job, touch->counter, limit, now)) {
            hr_holder_open(holder, touch, known->cost, now);
        }
    }
}
