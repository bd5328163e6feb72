#include "region/commit/promises.h"

/* NULL: the counter has no valid block for its terms, or the limits have changed since the request began. */
static struct hr_hot_block *block_of(const struct hr_commit_context *context, const struct hr_transaction *txn,
                                     const struct hr_txn_counter *counter, hr_ns now)
{
    struct hr_hot_block *block = hr_txn_is_current(context, txn)
                                     ? hr_holder_find(&context->config.hot->holder, counter->touch.counter, now)
                                     : NULL;
    return block != NULL && hr_hot_terms_cover(block->terms, &counter->touch.terms) ? block : NULL;
}

static uint64_t cost_of(const struct hr_transaction *txn, const struct hr_txn_counter *counter)
{
    return hr_terms_cost(&counter->touch.terms, txn->request.cost);
}

static uint32_t limit_of(const struct hr_commit_context *context, const struct hr_txn_counter *counter)
{
    return hr_limiter_limit_index(context->config.limiter, counter->touch.limit);
}

/* Sets the row's numbers, both before and after, to the block's current level. */
static void note_level(struct hr_txn_counter *counter, const struct hr_hot_block *block, hr_ns now)
{
    struct hr_row row = {.retry_after_ms = counter->row.retry_after_ms};
    hr_hot_block_report(block, hr_hot_rule(block->terms, counter->touch.limit), now, &row);
    counter->row.remaining_before = counter->row.remaining_after = row.remaining;
    counter->row.reset_before_ms = counter->row.reset_after_ms = row.reset_after_ms;
}

static void use_block(const struct hr_commit_context *context, struct hr_transaction *txn,
                      struct hr_txn_counter *counter, struct hr_hot_block *block, hr_ns now)
{
    const struct hr_rule *rule = hr_hot_rule(block->terms, counter->touch.limit);
    uint64_t cost = cost_of(txn, counter);
    enum hr_hot_verdict verdict = hr_hot_block_judge(block, counter->touch.limit, cost, now);
    hr_hot_block_note_demand(block, cost);
    if (verdict == HR_HOT_ASK_OWNER) {
        if (block->is_exhausted && cost <= rule->capacity) {
            hr_hot_block_presume(block, rule, cost, now);
            counter->block_use = HR_BLOCK_PRESUMED;
        }
        return;
    }
    counter->row = (struct hr_held_row){
        .allowed = verdict == HR_HOT_ADMIT, .has_capacity = block->terms.override != 0, .capacity = rule->capacity};
    counter->is_done = counter->has_row = true;
    counter->row.reached = hr_hot_block_reached(block, counter->touch.limit, now);
    if (verdict == HR_HOT_ADMIT) {
        counter->row.warning = hr_hot_block_warning(block, counter->touch.limit, cost, now);
        block->promised += cost;
        counter->block_use = HR_BLOCK_PROMISED;
    } else {
        counter->row.retry_after_ms =
            hr_limiter_deny_by_block(context->config.limiter, block, limit_of(context, counter), cost, now);
        txn->is_denied |= counter->touch.limit->mode == HR_ENFORCE;
    }
    note_level(counter, block, now);
}

/* Uses no blocks after an unanswered call: if one ended early, the request could not be routed again. */
void hr_promises_make(const struct hr_commit_context *context, struct hr_transaction *txn, hr_ns now)
{
    if (context->config.hot == NULL || txn->request.verb != HR_HOLD_TAKE || txn->request.cost == 0 ||
        txn->request.unanswered.members[0] != 0) {
        return;
    }
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        bool is_open = !counter->is_done && counter->block_use == HR_BLOCK_UNUSED;
        struct hr_hot_block *block = is_open ? block_of(context, txn, counter, now) : NULL;
        if (block != NULL) {
            use_block(context, txn, counter, block, now);
        }
    }
}

bool hr_promises_hold(const struct hr_commit_context *context, const struct hr_transaction *txn, hr_ns now)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        if (txn->counters[i].block_use != HR_BLOCK_PROMISED) {
            continue;
        }
        const struct hr_hot_block *block = block_of(context, txn, &txn->counters[i], now);
        if (block == NULL || block->spent + cost_of(txn, &txn->counters[i]) > block->granted) {
            return false;
        }
    }
    return true;
}

void hr_promises_revoke(const struct hr_commit_context *context, struct hr_transaction *txn, hr_ns now)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        if (counter->block_use != HR_BLOCK_PROMISED) {
            continue;
        }
        struct hr_hot_block *block = block_of(context, txn, counter, now);
        if (block != NULL) {
            (void)hr_subtract(&block->promised, cost_of(txn, counter));
        }
        counter->block_use = HR_BLOCK_UNUSED;
        counter->is_done = counter->has_row = false;
    }
}

void hr_promises_finish(const struct hr_commit_context *context, struct hr_transaction *txn, bool commits, hr_ns now)
{
    for (uint32_t i = 0; i < txn->counter_count; i++) {
        struct hr_txn_counter *counter = &txn->counters[i];
        struct hr_hot_block *block =
            counter->block_use == HR_BLOCK_UNUSED ? NULL : block_of(context, txn, counter, now);
        if (block == NULL) {
            continue;
        }
        uint64_t cost = cost_of(txn, counter);
        if (counter->block_use == HR_BLOCK_PRESUMED) {
            const struct hr_rule *rule = hr_hot_rule(block->terms, counter->touch.limit);
            if (counter->has_row && !counter->row.allowed) {
                const struct hr_hot_denial denial = {cost, counter->row.retry_after_ms, txn->began_at};
                hr_hot_block_note_denial(block, counter->touch.limit, &denial, now);
            } else if (commits) {
                hr_hot_block_note_admission(block, rule, cost, txn->began_at);
            } else {
                hr_hot_block_unpresume(block, rule, now);
            }
            continue;
        }
        (void)hr_subtract(&block->promised, cost);
        if (commits) {
            hr_assert(block->spent + cost <= block->granted);
            hr_limiter_spend_block(context->config.limiter, block, limit_of(context, counter), cost, now);
            note_level(counter, block, now);
        }
    }
}
