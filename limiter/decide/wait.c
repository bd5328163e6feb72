#include "limiter/decide/wait.h"

#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/decide/part.h"
#include "limiter/decide/queue.h"

void hr_wait_set_terms(struct hr_resolved *resolved, const struct hr_request *request)
{
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_terms *terms = &resolved->at[i].terms;
        if (hr_wait_concerns(request, resolved->at[i].limit)) {
            terms->has_max_wait = true;
            terms->max_wait_ms = request->max_wait_ms;
            terms->options |= request->may_wait ? HR_TERM_WAITS : 0;
        }
    }
}

HR_APART bool hr_wait_note_delay(struct hr_resolved *resolved)
{
    bool is_new = false;
    for (uint32_t i = 0; i < resolved->count; i++) {
        struct hr_terms *terms = &resolved->at[i].terms;
        if ((terms->options & (HR_TERM_WAITS | HR_TERM_QUEUED)) == HR_TERM_WAITS) {
            terms->options |= HR_TERM_QUEUED;
            is_new = true;
        }
    }
    return is_new;
}

/* --- the queue --- */

static bool can_queue(const struct hr_version *version)
{
    return hr_algorithm_is_bucket(version->rule.algorithm) && !hr_version_is_strict(version);
}

static bool takes_turns(uint8_t options)
{
    return (options & (HR_TERM_WAITS | HR_TERM_BORROWS)) == HR_TERM_WAITS;
}

static struct hr_bucket_ref bucket_of(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return (struct hr_bucket_ref){limiter, touched->id, touched->version};
}

static int64_t ms_of(struct hr_bucket_ref bucket, struct hr_u128 time)
{
    return hr_gcra_reset_ms(&(struct hr_gcra){time}, &bucket.version->rule, 0);
}

static struct hr_u128 time_of(struct hr_bucket_ref bucket, hr_ns ns)
{
    return hr_u128_mul((uint64_t)ns, bucket.version->rule.rate);
}

/* When a call that is not booked wants to be made, at a bucket with this level. */
static struct hr_u128 own_time(const struct hr_touched *touched, struct hr_u128 level)
{
    return hr_algorithm_delays(touched->version->rule.algorithm) ? level : (struct hr_u128){0};
}

/* While a limit has a queue on this worker, its checks leave the fast path, which does not look for one. */
static void note_queue(struct hr_bucket_ref bucket, struct hr_u128 end)
{
    hr_version_note_queue(hr_limiter_base(bucket.limiter, bucket.version), bucket.limiter->now.steady,
                          ms_of(bucket, end));
}

HR_APART struct hr_turn hr_wait_turn(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const struct hr_bucket_ref bucket = bucket_of(limiter, touched);
    struct hr_version *base = hr_limiter_base(limiter, touched->version);
    if (base->queued_until != 0 && base->queued_until <= limiter->now.steady) {
        base->queued_until = 0;
        if (base->path == HR_PATH_CROSS_SHARD) {
            base->path = hr_limit_path(touched->limit);
        }
    }
    if (!can_queue(touched->version) || touched->cost == 0 || touched->cost > touched->version->rule.capacity) {
        return (struct hr_turn){0};
    }
    const struct hr_u128 level = hr_u128_sub_floor(touched->state->gcra.arrival, hr_bucket_now(bucket));
    struct hr_bucket_queue queue;
    const struct hr_outstanding *blocks = /* their units are in the level, but use the gaps only once they are spent */
        hr_limiter_has_outstanding(limiter) ? hr_outstanding_find(limiter->outstanding, touched->id) : NULL;
    const struct hr_u128 unspent = hr_bucket_length(bucket, blocks != NULL ? blocks->units : 0);
    if (hr_u128_le(hr_bucket_queue_end(bucket), hr_u128_sub_floor(level, unspent))) {
        return (struct hr_turn){0};
    }
    hr_bucket_queue_load(&queue, bucket, touched->cost);
    const int64_t most_ms = touched->terms.has_max_wait ? touched->terms.max_wait_ms : HR_ANSWER_MAX;
    const int64_t gap_ms = ms_of(bucket, hr_bucket_queue_find(&queue, own_time(touched, level)));
    const bool is_queued = (touched->terms.options & HR_TERM_QUEUED) != 0;
    if (!takes_turns(touched->terms.options) || (gap_ms == 0 && !is_queued)) {
        bool delays = hr_algorithm_delays(touched->version->rule.algorithm);
        return (struct hr_turn){delays ? gap_ms : 0, delays ? hr_max(gap_ms - most_ms, (int64_t)0) : gap_ms, true};
    }
    const int64_t delay_ms = ms_of(bucket, hr_bucket_queue_turn(&queue));
    const int64_t retry_ms = hr_max(delay_ms - most_ms, queue.free_slot == 0 ? ms_of(bucket, queue.first_page_end) : 0);
    /* Another bucket's delay is over within max_wait_ms, and the call may then use a gap. */
    return (struct hr_turn){delay_ms, hr_min(retry_ms, is_queued ? hr_max(gap_ms, most_ms) : gap_ms), false};
}

HR_APART void hr_wait_take_gap(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    struct hr_bucket_queue queue;
    hr_bucket_queue_load(&queue, bucket_of(limiter, touched), touched->cost);
    const struct hr_u128 level = hr_u128_sub_floor(hr_auxiliary_load(queue.bucket, 0), queue.length);
    hr_bucket_queue_take(&queue, own_time(touched, level));
    note_queue(queue.bucket, hr_bucket_queue_end(queue.bucket));
}

void hr_wait_undo_gap(struct hr_limiter *limiter, const struct hr_taken *taken)
{
    const struct hr_bucket_ref bucket = {limiter, taken->counter, &limiter->versions.versions[taken->version]};
    struct hr_bucket_queue queue;
    if (bucket.version->in_use && !bucket.version->is_retired && can_queue(bucket.version)) {
        hr_bucket_queue_load(&queue, bucket, taken->cost);
        (void)hr_bucket_queue_undo(&queue);
    }
}

uint64_t hr_wait_booked(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    struct hr_bucket_queue queue;
    if (!can_queue(touched->version) || hr_limiter_base(limiter, touched->version)->queued_until == 0) {
        return 0;
    }
    hr_bucket_queue_load(&queue, bucket_of(limiter, touched), 0);
    return hr_u128_saturate(hr_u128_div_ceil(hr_bucket_queue_booked(&queue), touched->version->rule.period_ns),
                            HR_COST_MAX);
}

bool hr_wait_is_crowded(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const uint64_t booked = hr_wait_booked(limiter, touched);
    return booked > 0 &&
           hr_gcra_remaining(&touched->state->gcra, &touched->version->rule, limiter->now.steady) < 2 * booked;
}

/* Books a cost that the bucket has been charged. A call that waits for this bucket alone is in its arrival time, so a
 * request with one bucket needs no queue. False: there is no memory. */
static bool enqueue(struct hr_bucket_ref bucket, uint64_t cost, hr_ns delay_ns)
{
    struct hr_bucket_queue queue;
    hr_bucket_queue_load(&queue, bucket, cost);
    const struct hr_u128 at = time_of(bucket, delay_ns), charged = hr_auxiliary_load(bucket, 0);
    const struct hr_u128 level = hr_u128_sub_floor(charged, queue.length);
    hr_bucket_queue_follow(&queue, at, level);
    if (hr_u128_le(queue.end, level) && hr_u128_le(hr_u128_add(at, queue.window), charged)) {
        return true;
    }
    bool is_booked = hr_bucket_queue_book(&queue, at, level);
    note_queue(bucket, hr_bucket_queue_end(bucket));
    return is_booked;
}

/* A delay is rounded up. Taking the earliest time that rounds to it keeps the exact rate of the bucket that set it. A
 * fallback counter has no queue, nor has a bucket while memory is full: their own arrival time is moved instead. */
void hr_limiter_postpone(struct hr_limiter *limiter, const struct hr_taken *taken, int64_t delay_ms, struct hr_now now)
{
    if (delay_ms == 0 || !takes_turns(taken->options) || hr_defect(DELAYS_BUNCH)) {
        return;
    }
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_cell_find(limiter, taken->counter, &context);
    struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    hr_ns delay_ns = (delay_ms - 1) * HR_NS_PER_MS + 1;
    if (version == NULL || !can_queue(version) ||
        (!version->is_share &&
         enqueue((struct hr_bucket_ref){limiter, taken->counter, version}, taken->cost, delay_ns))) {
        return;
    }
    cell = hr_table_find(&limiter->table, taken->counter);
    if (cell != NULL) {
        hr_bucket_postpone(&cell->state, &version->rule, taken->cost, delay_ns, &context);
        hr_cell_note_change(limiter, cell, version);
    }
}

bool hr_wait_has_followers(struct hr_limiter *limiter, const struct hr_touched *touched, hr_ns age_ns,
                           const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (!can_queue(touched->version) || (touched->terms.options & HR_TERM_CORRECTS) != 0) {
        return false;
    }
    if (!touched->terms.has_max_wait) {
        bool corrects_estimate = age_ns > 0 && touched->cost > 1;
        return !corrects_estimate && !hr_u128_is_zero(hr_bucket_queue_followed(bucket_of(limiter, touched)));
    }
    struct hr_gcra last = touched->state->gcra; /* is moved to the last call's turn */
    uint64_t window = hr_algorithm_delays(rule->algorithm) ? touched->cost : rule->capacity;
    hr_gcra_give_back(&last, rule, window, context->now.steady);
    return hr_gcra_reset_ms(&last, rule, context->now.steady) > touched->terms.max_wait_ms;
}

bool hr_wait_refund(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    const struct hr_bucket_ref bucket = bucket_of(limiter, touched);
    struct hr_bucket_queue queue;
    if (!can_queue(touched->version) || hr_u128_is_zero(hr_bucket_queue_end(bucket))) {
        return false;
    }
    hr_bucket_queue_load(&queue, bucket, touched->cost);
    if (touched->terms.has_max_wait) {
        hr_bucket_queue_cancel(&queue, time_of(bucket, touched->terms.max_wait_ms * HR_NS_PER_MS));
    } else {
        hr_bucket_queue_refund(&queue);
    }
    return !hr_u128_le(queue.end, hr_bucket_queue_end(bucket));
}

bool hr_wait_clear_queue(struct hr_limiter *limiter, const struct hr_touched *touched)
{
    return can_queue(touched->version) && hr_bucket_queue_clear(bucket_of(limiter, touched));
}

HR_APART void hr_wait_postpone_all(struct hr_limiter *limiter, const struct hr_resolved *resolved, int64_t delay_ms)
{
    for (const struct hr_touched *touched = resolved->at; touched < resolved->at + resolved->count; touched++) {
        if (touched->is_charged) {
            const struct hr_taken taken = {
                .counter = touched->id, .cost = touched->cost, .options = touched->terms.options};
            hr_limiter_postpone(limiter, &taken, delay_ms, limiter->now);
        }
    }
}
