/* Hot counters (region/hot/hot.h) in a two-phase commit. A counter that a hot block decides needs no hold. Its units
 * are promised at the start and spent at the commit, so an abort undoes nothing in the block. */
#include "region/commit/holds_state.h"

/* NULL: the counter has no valid block, or the limits have changed since the request began. */
static struct hr_hot_block *block_of(struct hr_holds *holds, const struct hr_coordinator *coordinator,
                                     const struct hr_coordinator_counter *counter, hr_ns now)
{
    bool is_up_to_date = coordinator->limits == hr_limiter_generation(holds->config.limiter);
    return is_up_to_date ? hr_holder_find(&holds->config.hot->holder, counter->touch.counter, now) : NULL;
}

static uint32_t limit_of(const struct hr_holds *holds, const struct hr_coordinator_counter *counter)
{
    return hr_limiter_limit_index(holds->config.limiter, counter->touch.limit);
}

/* Sets the row's numbers, both before and after, to the block's current level. */
static void note_level(struct hr_coordinator_counter *counter, const struct hr_hot_block *block, hr_ns now)
{
    struct hr_row row = {.retry_after_ms = counter->row.retry_after_ms};
    hr_hot_block_report(block, &counter->touch.limit->rule, now, &row);
    counter->row.remaining_before = counter->row.remaining_after = row.remaining;
    counter->row.reset_before_ms = counter->row.reset_after_ms = row.reset_after_ms;
}

static void use_block(struct hr_holds *holds, struct hr_coordinator *coordinator,
                      struct hr_coordinator_counter *counter, struct hr_hot_block *block, hr_ns now)
{
    const struct hr_rule *rule = &counter->touch.limit->rule;
    uint64_t cost = coordinator->request.cost;
    enum hr_hot_verdict verdict = hr_hot_block_judge(block, rule, cost, now);
    hr_hot_block_note_demand(block, cost);
    if (verdict == HR_HOT_ASK_OWNER) {
        if (block->is_exhausted && cost <= rule->capacity) {
            hr_hot_block_presume(block, rule, cost, now);
            counter->block_use = HR_BLOCK_PRESUMED;
        }
        return;
    }
    counter->row = (struct hr_held_row){.allowed = verdict == HR_HOT_ADMIT};
    counter->is_done = counter->has_row = true;
    if (verdict == HR_HOT_ADMIT) {
        block->promised += cost;
        counter->block_use = HR_BLOCK_PROMISED;
    } else {
        counter->row.retry_after_ms =
            hr_limiter_deny_by_block(holds->config.limiter, block, limit_of(holds, counter), cost, now);
        coordinator->is_denied = true;
    }
    note_level(counter, block, now);
}

/* Uses no blocks after an unanswered call: if one ended early, the request could not be routed again. */
void hr_coordinator_use_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, hr_ns now)
{
    if (holds->config.hot == NULL || coordinator->request.verb != HR_HOLD_TAKE || coordinator->request.cost == 0 ||
        coordinator->request.unanswered.member != 0) {
        return;
    }
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        bool is_open = !counter->is_done && counter->block_use == HR_BLOCK_UNUSED;
        struct hr_hot_block *block = is_open ? block_of(holds, coordinator, counter, now) : NULL;
        if (block != NULL) {
            use_block(holds, coordinator, counter, block, now);
        }
    }
}

bool hr_coordinator_has_blocks(struct hr_holds *holds, const struct hr_coordinator *coordinator, hr_ns now)
{
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        if (coordinator->counters[i].block_use != HR_BLOCK_PROMISED) {
            continue;
        }
        const struct hr_hot_block *block = block_of(holds, coordinator, &coordinator->counters[i], now);
        if (block == NULL || block->spent + coordinator->request.cost > block->granted) {
            return false;
        }
    }
    return true;
}

void hr_coordinator_finish_blocks(struct hr_holds *holds, struct hr_coordinator *coordinator, bool commits, hr_ns now)
{
    uint64_t cost = coordinator->request.cost;
    for (uint32_t i = 0; i < coordinator->counter_count; i++) {
        struct hr_coordinator_counter *counter = &coordinator->counters[i];
        struct hr_hot_block *block =
            counter->block_use == HR_BLOCK_UNUSED ? NULL : block_of(holds, coordinator, counter, now);
        if (block == NULL) {
            continue;
        }
        if (counter->block_use == HR_BLOCK_PRESUMED) {
            if (!commits && (!counter->has_row || counter->row.allowed)) { /* the owner did not charge them */
                hr_hot_block_unpresume(block, &counter->touch.limit->rule, cost, now);
            }
            continue;
        }
        (void)hr_subtract(&block->promised, cost);
        if (commits) {
            hr_limiter_spend_block(holds->config.limiter, block, limit_of(holds, counter), cost, now);
            note_level(counter, block, now);
        }
    }
}
