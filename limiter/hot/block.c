#include "limiter/hot/block.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/decide/row.h"
#include "limiter/limiter_state.h"
#include "limiter/resolved.h"

/* --- limits --- */

static bool is_bucket(const struct hr_rule *rule)
{
    return hr_algorithm_is_bucket(rule->algorithm);
}

const struct hr_limit *hr_limiter_limit(const struct hr_limiter *limiter, uint32_t limit)
{
    return &limiter->set->limits[limit];
}

uint32_t hr_limiter_limit_index(const struct hr_limiter *limiter, const struct hr_limit *limit)
{
    return (uint32_t)(limit - limiter->set->limits);
}

/* --- one block --- */

/* The level is an estimate, so the cost need not fit it. */
static void lower_level(struct hr_hot_block *block, const struct hr_rule *rule, uint64_t cost, hr_ns now)
{
    if (!is_bucket(rule)) {
        (void)hr_subtract(&block->remaining, cost);
    } else if (hr_gcra_fits(&block->bucket, rule, cost, now)) {
        hr_gcra_take(&block->bucket, rule, cost, now);
    }
}

void hr_hot_block_set_level(struct hr_hot_block *block, const struct hr_rule *rule, const struct hr_hot_update *update,
                            hr_ns now)
{
    const struct hr_u128 most = hr_u128_mul(HR_COST_MAX, rule->period_ns);
    const struct hr_u128 debt = hr_u128_le(update->level.debt, most) ? update->level.debt : most;
    block->bucket.arrival = hr_u128_add(hr_u128_mul((uint64_t)update->asked_at, rule->rate), debt);
    block->remaining = update->level.remaining < rule->capacity ? update->level.remaining : rule->capacity;
    block->reset_ms = update->level.reset_ms;
    block->level_at = update->asked_at;
    block->heard_at = now;
    block->lag_ms = hr_ms_ceil(now - update->asked_at);
    lower_level(block, rule, block->spent - update->spent, now);
}

enum hr_hot_verdict hr_hot_block_judge(const struct hr_hot_block *block, const struct hr_limit *limit, uint64_t cost,
                                       hr_ns now)
{
    const struct hr_rule *rule = hr_hot_rule(block->terms, limit);
    hr_assert(cost > 0);
    if (now >= block->valid_until || cost > rule->capacity) {
        return HR_HOT_ASK_OWNER;
    }
    if (!block->is_exhausted) {
        return block->spent + block->promised + cost <= block->granted ? HR_HOT_ADMIT : HR_HOT_ASK_OWNER;
    }
    if (hr_defect(DENIAL_STAYS)) {
        return HR_HOT_DENY;
    }
    bool may_fit = is_bucket(rule) ? hr_gcra_fits(&block->bucket, rule, cost, now) : cost <= block->remaining;
    bool may_be_estimate = limit->mode == HR_SHADOW && cost > 1; /* the owner must log it (decide/shadow_log.h) */
    return may_fit || may_be_estimate ? HR_HOT_ASK_OWNER : HR_HOT_DENY;
}

void hr_hot_block_presume(struct hr_hot_block *block, const struct hr_rule *rule, uint64_t cost, hr_ns now)
{
    if (is_bucket(rule) && hr_gcra_fits(&block->bucket, rule, cost, now)) {
        hr_gcra_take(&block->bucket, rule, 1, now);
    }
}

void hr_hot_block_unpresume(struct hr_hot_block *block, const struct hr_rule *rule, hr_ns now)
{
    if (is_bucket(rule)) {
        hr_gcra_give_back(&block->bucket, rule, 1, now);
    }
}

void hr_hot_block_note_admission(struct hr_hot_block *block, const struct hr_rule *rule, uint64_t cost, hr_ns asked_at)
{
    if (is_bucket(rule) && block->heard_at < asked_at) {
        lower_level(block, rule, cost - 1, asked_at);
    }
}

void hr_hot_block_note_denial(struct hr_hot_block *block, const struct hr_limit *limit,
                              const struct hr_hot_denial *denial, hr_ns now)
{
    const struct hr_rule *rule = hr_hot_rule(block->terms, limit);
    /* The wait was rounded up, and jitter may have added to it. */
    int64_t told_ms = hr_min(denial->retry_after_ms, (int64_t)INT32_MAX);
    int64_t wait_ms = hr_max(told_ms * HR_PPM / (HR_PPM + limit->jitter_ppm) - 1, (int64_t)0);
    const struct hr_u128 proven =
        hr_u128_add(hr_u128_mul((uint64_t)denial->asked_at + (uint64_t)wait_ms * HR_NS_PER_MS, rule->rate),
                    hr_u128_mul(rule->capacity - hr_min(denial->cost, rule->capacity), rule->period_ns));
    const struct hr_u128 most = block->bucket.arrival;
    hr_hot_block_unpresume(block, rule, now);
    block->heard_at = now;
    if (hr_u128_le(block->bucket.arrival, proven)) {
        block->bucket.arrival = hr_u128_le(most, proven) ? most : proven;
    }
}

void hr_limiter_spend_block(struct hr_limiter *limiter, struct hr_hot_block *block, uint32_t limit, uint64_t cost,
                            hr_ns now)
{
    struct hr_version *version = hr_limiter_version(limiter, limit);
    block->spent += hr_defect(BLOCK_FREE) ? 1 : cost;
    lower_level(block, &version->rule, cost, now);
    version->tally.admitted++;
}

static int64_t reset_after_ms(const struct hr_hot_block *block, hr_ns now)
{
    int64_t passed_ms = (now - block->level_at) / HR_NS_PER_MS;
    return block->reset_ms > passed_ms ? block->reset_ms - passed_ms : 0;
}

/* The extra millisecond covers the drift between the two clocks while a block is valid. */
int64_t hr_limiter_deny_by_block(struct hr_limiter *limiter, struct hr_hot_block *block, uint32_t limit, uint64_t cost,
                                 hr_ns now)
{
    hr_assert(block->is_exhausted);
    struct hr_version *version = hr_limiter_version(limiter, limit);
    const struct hr_rule *rule = &version->rule;
    int64_t wait_ms = is_bucket(rule) ? hr_gcra_retry_ms(&block->bucket, rule, cost, now) : reset_after_ms(block, now);
    wait_ms = hr_min(wait_ms + block->lag_ms + 1, (int64_t)HR_ANSWER_MAX);
    block->has_denied = true;
    version->tally.denied++;
    version->tally.shadow_denied += hr_limiter_limit(limiter, limit)->mode == HR_SHADOW;
    return hr_row_add_jitter(hr_limiter_limit(limiter, limit), block->counter, &version->tally, wait_ms, now);
}

static uint64_t remaining_of(const struct hr_hot_block *block, const struct hr_rule *rule, hr_ns now)
{
    return is_bucket(rule) ? hr_gcra_remaining(&block->bucket, rule, now) : block->remaining;
}

uint8_t hr_hot_block_warning(const struct hr_hot_block *block, const struct hr_limit *limit, uint64_t cost, hr_ns now)
{
    const struct hr_rule *rule = hr_hot_rule(block->terms, limit);
    return limit->warn_count > 0 ? hr_row_level(limit, rule->capacity, remaining_of(block, rule, now), cost) : 0;
}

uint8_t hr_hot_block_reached(const struct hr_hot_block *block, const struct hr_limit *limit, hr_ns now)
{
    const struct hr_rule *rule = hr_hot_rule(block->terms, limit);
    return limit->warn_count > 0
               ? hr_row_reached(limit, rule->capacity, remaining_of(block, rule, now), block->is_exhausted)
               : 0;
}

void hr_hot_block_report(const struct hr_hot_block *block, const struct hr_rule *rule, hr_ns now, struct hr_row *row)
{
    row->remaining = remaining_of(block, rule, now);
    row->reset_after_ms = is_bucket(rule) ? hr_gcra_reset_ms(&block->bucket, rule, now) : reset_after_ms(block, now);
    /* Jitter does not move the end of a period. */
    const int64_t latest_ms = is_bucket(rule) ? row->retry_after_ms : row->reset_after_ms + block->lag_ms + 1;
    row->reset_after_ms = hr_max(row->reset_after_ms, hr_min(row->retry_after_ms, latest_ms));
}

/* --- checks with both hot blocks and local counters --- */

static struct hr_hot_block *block_of(const struct hr_hot_plan *plan, struct hr_id128 counter)
{
    for (uint32_t i = 0; i < plan->count; i++) {
        if (hr_id128_equal(plan->blocks[i]->counter, counter)) {
            return plan->blocks[i];
        }
    }
    return NULL;
}

bool hr_hot_set_aside(const struct hr_hot_plan *plan, struct hr_resolved *resolved, struct hr_hot_rows *ret_rows)
{
    uint32_t own = 0;
    bool all_fit = true;
    ret_rows->count = 0;
    for (uint32_t i = 0; i < resolved->count; i++) {
        const struct hr_touched *touched = &resolved->at[i];
        struct hr_hot_block *block = block_of(plan, touched->id);
        if (block != NULL) {
            hr_assert(ret_rows->count < plan->count);
            ret_rows->at[ret_rows->count++] = (struct hr_hot_row){block, touched->limit, i};
            all_fit &= !block->is_exhausted || touched->limit->mode == HR_SHADOW;
        } else if (own++ != i) {
            resolved->at[own - 1] = *touched;
        }
    }
    resolved->count = own;
    return all_fit;
}

static void decide_by_block(struct hr_limiter *limiter, const struct hr_hot_row *aside,
                            const struct hr_request *request, bool is_admitted, struct hr_row *row)
{
    const struct hr_rule *rule = &aside->limit->rule;
    uint32_t limit = hr_limiter_limit_index(limiter, aside->limit);
    *row = (struct hr_row){
        .limit = aside->limit, .counter = aside->block->counter, .allowed = !aside->block->is_exhausted};
    hr_hot_block_note_demand(aside->block, request->cost);
    if (aside->limit->warn_count > 0) {
        const uint8_t warning =
            row->allowed ? hr_hot_block_warning(aside->block, aside->limit, request->cost, limiter->now.steady) : 0;
        row->warning = warning & HR_ROW_LEVEL_MASK;
        row->reached = hr_hot_block_reached(aside->block, aside->limit, limiter->now.steady) & HR_ROW_LEVEL_MASK;
    }
    if (is_admitted && row->allowed) {
        hr_assert(aside->block->spent + request->cost <= aside->block->granted);
        hr_limiter_spend_block(limiter, aside->block, limit, request->cost, limiter->now.steady);
    } else if (!row->allowed) {
        row->retry_after_ms =
            hr_limiter_deny_by_block(limiter, aside->block, limit, request->cost, limiter->now.steady);
    }
    if (!request->brief) {
        hr_hot_block_report(aside->block, rule, limiter->now.steady, row);
    }
    if (request->wants_windows) {
        row->window_ms = hr_rule_window_ms(rule, limiter->now.wall);
    }
}

void hr_hot_add_rows(struct hr_limiter *limiter, const struct hr_hot_rows *rows, const struct hr_request *request,
                     struct hr_decision *decision)
{
    bool is_admitted = decision->allowed && !request->is_denied;
    uint32_t own = decision->row_count, count = rows->count;
    decision->row_count += count;
    for (uint32_t row = decision->row_count; count > 0;) { /* merges from the back, in the limits' order */
        if (rows->at[count - 1].row == --row) {
            decide_by_block(limiter, &rows->at[--count], request, is_admitted, &decision->rows[row]);
        } else {
            decision->rows[row] = decision->rows[--own];
        }
    }
    hr_decision_reduce(decision, decision->delay_ms);
}
