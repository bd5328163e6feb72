#include "limiter/decide/wait.h"

#include "base/defect.h"
#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/decide/part.h"
#include "limiter/memory/room.h"
#include "limiter/regional/regional.h"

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

/* The ids of a queue's two cells are the bucket's with these bits flipped, which keeps them in its partition. */
#define END_MASK UINT64_C(0x7175657565656e64)
#define RUN_MASK UINT64_C(0x717565756572756e)

static struct hr_id128 id_of(struct hr_id128 bucket, uint64_t mask)
{
    return (struct hr_id128){bucket.hi, bucket.lo ^ mask};
}

static bool has_queue(uint8_t options, const struct hr_version *version)
{
    return (options & (HR_TERM_WAITS | HR_TERM_BORROWS)) == HR_TERM_WAITS &&
           hr_algorithm_is_bucket(version->rule.algorithm) && !hr_version_is_strict(version);
}

/* The state of one of a queue's cells, under the bucket's rule. */
static union hr_state load(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_rule *rule,
                           struct hr_context context)
{
    union hr_state state = {0};
    const struct hr_cell *cell = hr_cell_find(limiter, id, &context);
    if (cell != NULL && hr_algorithm_is_bucket(hr_cell_version(limiter, cell)->rule.algorithm)) {
        state.gcra = cell->state.gcra;
        hr_gcra_adopt(&state.gcra, &hr_cell_version(limiter, cell)->rule, rule, context.now.steady);
    }
    return state;
}

/* Invalidates pointers to cells. False: there is no memory. */
static bool store(struct hr_limiter *limiter, struct hr_id128 id, const struct hr_version *version, struct hr_gcra gcra)
{
    struct hr_cell *cell = hr_table_find(&limiter->table, id);
    cell = cell != NULL ? cell : hr_room_insert_cell(limiter, id, version);
    if (cell == NULL) {
        return false;
    }
    cell->state.gcra = gcra;
    if (hr_cell_version(limiter, cell) != version) {
        hr_cell_set_version(limiter, cell, version);
        hr_cell_note_converted(limiter, cell, version);
    }
    hr_cell_note_change(limiter, cell, version);
    return true;
}

HR_APART struct hr_turn hr_wait_turn(struct hr_limiter *limiter, const struct hr_touched *touched,
                                     const struct hr_context *context)
{
    const struct hr_rule *rule = &touched->version->rule;
    if (!has_queue(touched->terms.options, touched->version) || touched->cost == 0 || touched->cost > rule->capacity) {
        return (struct hr_turn){0};
    }
    const union hr_state end = load(limiter, id_of(touched->id, END_MASK), rule, *context);
    if (hr_state_is_untouched(&end, rule, context)) {
        return (struct hr_turn){0};
    }
    const union hr_state run = load(limiter, id_of(touched->id, RUN_MASK), rule, *context);
    union hr_state charged = {.gcra = touched->state->gcra};
    (void)hr_state_book(&charged, rule, touched->cost, context);
    bool is_before_run = hr_u128_le(charged.gcra.arrival, run.gcra.arrival);
    if (is_before_run && (touched->terms.options & HR_TERM_QUEUED) == 0) {
        return (struct hr_turn){0};
    }
    int64_t most_ms = touched->terms.max_wait_ms;
    int64_t delay_ms = hr_algorithm_delays(rule->algorithm)
                           ? hr_state_delay_ms(&end, rule, context)
                           : hr_gcra_retry_ms(&end.gcra, rule, touched->cost, context->now.steady);
    int64_t retry_ms = hr_max(delay_ms - most_ms, (int64_t)0);
    /* The delay that sent the request here is over within max_wait_ms, and it then goes before the run. */
    return (struct hr_turn){delay_ms, is_before_run ? hr_min(retry_ms, most_ms) : retry_ms};
}

/* Books a cost that `bucket` has been charged. A queue that ends no later than the bucket's own arrival time would
 * change no answer, so a request with one bucket needs no cells. False: there is no memory. */
static bool enqueue(struct hr_limiter *limiter, const struct hr_taken *taken, const struct hr_version *version,
                    struct hr_gcra bucket, hr_ns delay_ns, const struct hr_context *context)
{
    const struct hr_rule *rule = &version->rule;
    union hr_state end = load(limiter, id_of(taken->counter, END_MASK), rule, *context), run = {0};
    (void)hr_state_book(&end, rule, taken->cost, context);
    end.gcra = hr_u128_le(end.gcra.arrival, bucket.arrival) ? bucket : end.gcra;
    const struct hr_u128 without_gap = end.gcra.arrival;
    hr_bucket_postpone(&end, rule, taken->cost, delay_ns, context);
    hr_bucket_postpone(&run, rule, 0, delay_ns, context);
    return hr_u128_le(end.gcra.arrival, bucket.arrival) ||
           (store(limiter, id_of(taken->counter, END_MASK), version, end.gcra) &&
            (hr_u128_le(end.gcra.arrival, without_gap) ||
             store(limiter, id_of(taken->counter, RUN_MASK), version, run.gcra)));
}

/* A delay is rounded up. Taking the earliest time that rounds to it keeps the exact rate of the bucket that set it. A
 * fallback counter has no queue, nor has a bucket while memory is full: their own arrival time is moved instead. */
void hr_limiter_postpone(struct hr_limiter *limiter, const struct hr_taken *taken, int64_t delay_ms, struct hr_now now)
{
    if (delay_ms == 0 || (taken->options & HR_TERM_WAITS) == 0 || hr_defect(DELAYS_BUNCH)) {
        return;
    }
    struct hr_context context = hr_limiter_context(limiter, hr_limiter_set_time(limiter, now));
    struct hr_cell *cell = hr_cell_find(limiter, taken->counter, &context);
    const struct hr_version *version = cell == NULL ? NULL : hr_cell_version(limiter, cell);
    hr_ns delay_ns = (delay_ms - 1) * HR_NS_PER_MS + 1;
    if (version == NULL || !has_queue(taken->options, version) ||
        (!version->is_share && enqueue(limiter, taken, version, cell->state.gcra, delay_ns, &context))) {
        return;
    }
    cell = hr_table_find(&limiter->table, taken->counter);
    if (cell != NULL) {
        hr_bucket_postpone(&cell->state, &version->rule, taken->cost, delay_ns, &context);
        hr_cell_note_change(limiter, cell, version);
    }
}

bool hr_wait_clear_queue(struct hr_limiter *limiter, const struct hr_touched *touched, struct hr_context *context)
{
    (void)hr_regional_reset(limiter, id_of(touched->id, RUN_MASK), context);
    return hr_regional_reset(limiter, id_of(touched->id, END_MASK), context);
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
