/* Hot counters (region/hot/hot.h) in the router: finds the counters of a check that a hot block can decide, and
 * requests blocks for counters in high demand. */
#include "base/feature_level.h"
#include "region/routing/router_state.h"

/* --- blocks --- */

struct hr_hot_counters hr_router_find_hot(struct hr_router *router, const struct hr_decoded_check *known,
                                          uint32_t anchor, hr_ns now)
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

/* This costs one lookup, where hr_router_find_hot costs two for each counter. */
static bool lacks_some_block(struct hr_router *router, const struct hr_prepared *counters, hr_ns now)
{
    for (uint32_t i = 0; i < counters->count; i++) {
        if (hr_place_of(&router->config.places, counters->ids[i], now).kind != HR_PLACE_HERE &&
            hr_holder_find(&router->config.hot->holder, counters->ids[i], now) == NULL) {
            return true;
        }
    }
    return false;
}

bool hr_router_may_holds_deny(struct hr_router *router, const struct hr_decoded_check *known, struct hr_now now)
{
    const struct hr_prepared *counters = &known->counters;
    struct hr_prepared held = {.is_known = true, .generation = counters->generation};
    for (uint32_t i = 0; i < counters->count; i++) {
        if (hr_holds_has(router->config.holds, counters->ids[i])) {
            held.limits[held.count] = counters->limits[i];
            held.ids[held.count++] = counters->ids[i];
        }
    }
    if (held.count == 0) {
        return false;
    }

    const struct hr_request peek = {.cost = known->cost, .peek = true, .is_trial = true, .brief = true};
    return held.generation != hr_limiter_generation(router->config.limiter) ||
           hr_limiter_check_prepared(router->config.limiter, &peek, &held, now, &router->decision) != HR_OK ||
           !router->decision.allowed;
}

const struct hr_hot_plan *hr_router_plan(struct hr_router *router, const struct hr_decoded_check *known,
                                         struct hr_now now)
{
    if (router->config.hot == NULL || router->config.hot->holder.open_count == 0) {
        return NULL;
    }
    hr_holder_note_request(&router->config.hot->holder, router->slots.count > 0, now.steady);
    if (lacks_some_block(router, &known->counters, now.steady)) {
        return NULL;
    }
    const struct hr_anchor anchor = hr_router_anchor(router, known, now.steady);
    if (anchor.earlier != anchor.at) {
        return NULL;
    }
    uint32_t by_block = hr_router_find_hot(router, known, anchor.at, now.steady).by_block;
    for (uint32_t i = 0; by_block != 0 && i < known->counters.count; i++) {
        const struct hr_id128 id = known->counters.ids[i];
        if ((by_block >> i & 1) == 0 && hr_place_of(&router->config.places, id, now.steady).kind != HR_PLACE_HERE) {
            return NULL;
        }
    }
    if (by_block == 0 || hr_router_may_holds_deny(router, known, now)) {
        return NULL;
    }
    hr_demand_count_routed(&router->config.hot->holder.demand, now.steady);
    return &router->plan;
}

/* --- demand --- */

static bool is_in_flight(struct hr_router *router, uint64_t id)
{
    const struct hr_job *job = hr_job_find(router, id);
    return job != NULL && (job->state == HR_JOB_ASKING || hr_job_state_is_local(job->state));
}

/* Counts the job's demand for a remote counter. NULL: it cannot be hot, or has no slot. */
static struct hr_demand_slot *count_demand(struct hr_router *router, const struct hr_job *job, struct hr_id128 counter,
                                           uint32_t limit, hr_ns now)
{
    struct hr_demand *demand = &router->config.hot->holder.demand;
    struct hr_demand_slot *slot =
        hr_limiter_may_be_hot(router->config.limiter, limit) ? hr_demand_count(demand, counter, now) : NULL;
    if (slot == NULL) {
        return NULL;
    }
    slot->has_overlap |= slot->last_request != 0 && slot->last_request != job->id && !slot->has_overlap &&
                         is_in_flight(router, slot->last_request);
    slot->last_request = job->id;
    return slot;
}

/* has_overlap may be old, so another job must be in flight now. */
static bool is_hot(const struct hr_router *router, const struct hr_demand_slot *slot, uint32_t limit, hr_ns now)
{
    return slot != NULL && router->slots.count > 1 &&
           hr_demand_is_hot(&router->config.hot->holder.demand, slot,
                            hr_limiter_limit(router->config.limiter, limit)->keep_previous, now);
}

static bool may_use_blocks(const struct hr_router *router, const struct hr_job *job,
                           const struct hr_decoded_check *known)
{
    return router->config.hot != NULL && job->method == HR_METHOD_CHECK && !known->peek && known->cost > 0 &&
           hr_job_silent_member(job) == 0 && hr_hot_is_on(router->config.hot);
}

void hr_router_note_forward(struct hr_router *router, const struct hr_job *job, const struct hr_decoded_check *known,
                            uint32_t hot, hr_ns now)
{
    const struct hr_prepared *counters = &known->counters;
    if (!may_use_blocks(router, job, known) || known->has_id || job->hops > 0) {
        return;
    }
    bool are_hot = true;
    for (uint32_t i = 0; i < counters->count; i++) {
        are_hot &=
            (hot >> i & 1) != 0 || is_hot(router, count_demand(router, job, counters->ids[i], counters->limits[i], now),
                                          counters->limits[i], now);
    }
    if (!are_hot || !hr_limiter_touches_prepared(router->config.limiter, counters, &router->touches)) {
        return;
    }
    for (uint32_t i = 0; i < counters->count; i++) {
        hr_holder_open(&router->config.hot->holder, &router->touches.at[i], known->cost, now);
    }
}

static bool knows_terms(const struct hr_router *router)
{
    return hr_holds_region_level(router->config.holds) >= HR_LEVEL_BLOCK_TERMS;
}

static bool lacks_block(struct hr_router *router, const struct hr_touch *touch, hr_ns now)
{
    const struct hr_hot_terms terms = knows_terms(router) ? hr_hot_terms_of(&touch->terms) : (struct hr_hot_terms){0};
    return hr_hot_terms_cover(terms, &touch->terms) &&
           hr_place_of(&router->config.places, touch->counter, now).kind == HR_PLACE_AT &&
           hr_holder_find(&router->config.hot->holder, touch->counter, now) == NULL;
}

/* Not a rate, which is seldom far from its limit, nor a loose cap, whose blocks other regions would show as usage, nor
 * a quota that is kept for billing, to which a lost block would be charged. */
static bool may_be_shared(const struct hr_router *router, const struct hr_limit *limit)
{
    return hr_algorithm_has_calendar(limit->rule.algorithm) && !hr_limit_is_loose(limit) && !limit->keep_previous &&
           knows_terms(router);
}

void hr_router_note_coordinator(struct hr_router *router, const struct hr_job *job,
                                const struct hr_decoded_check *known, struct hr_id128 anchor, hr_ns now)
{
    for (uint32_t i = 0; may_use_blocks(router, job, known) && i < router->touches.count; i++) {
        struct hr_holder *holder = &router->config.hot->holder;
        const struct hr_touch *touch = &router->touches.at[i];
        uint32_t limit = hr_limiter_limit_index(router->config.limiter, touch->limit);
        uint64_t cost = hr_terms_cost(&touch->terms, known->cost);
        struct hr_demand_slot *slot =
            lacks_block(router, touch, now) ? count_demand(router, job, touch->counter, limit, now) : NULL;
        if (is_hot(router, slot, limit, now)) {
            hr_holder_open(holder, touch, cost, now);
        } else if (slot != NULL && may_be_shared(router, touch->limit) &&
                   hr_demand_note_key(&holder->demand, slot, anchor, now)) {
            hr_holder_open_shared(holder, touch, cost, now);
        }
    }
}

/* --- checks with terms --- */

bool hr_router_is_hot_touch(struct hr_router *router, const struct hr_job *job, const struct hr_decoded_check *known,
                            const struct hr_touch *touch, hr_ns now)
{
    if (!may_use_blocks(router, job, known) || !knows_terms(router)) {
        return false;
    }
    const struct hr_hot_block *block = hr_holder_find(&router->config.hot->holder, touch->counter, now);
    const struct hr_outstanding *own = hr_outstanding_find(&router->config.hot->grantor.outstanding, touch->counter);
    return block != NULL ? hr_hot_terms_cover(block->terms, &touch->terms)
                         : own != NULL && own->holders > 0 &&
                               hr_hot_terms_cover(hr_hot_terms_of(&own->counter.terms), &touch->terms);
}
