#include "limiter/algorithm/strikes.h"

#include <assert.h>

#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/packing.h"

extern const struct hr_algorithm_ops hr_sliding_log_ops;

/* A packed sanction, from the high bits down: its end in milliseconds, is_block, the step. */
#define STEP_MASK 7U
#define BLOCK_BIT 8U
#define END_SHIFT 4
#define SANCTION_BITS 48

static_assert(HR_PENALTY_STEPS_MAX <= STEP_MASK + 1, "a step's index has three bits");
static_assert(HR_TIME_NS_MAX / HR_NS_PER_MS < INT64_C(1) << (SANCTION_BITS - END_SHIFT), "any time fits");

static uint64_t pack(struct hr_sanction sanction)
{
    return (uint64_t)(sanction.ends_at / HR_NS_PER_MS) << END_SHIFT | (sanction.is_block ? BLOCK_BIT : 0) |
           sanction.step;
}

static struct hr_sanction unpack(uint64_t bits)
{
    return (struct hr_sanction){.ends_at = (hr_ns)(bits >> END_SHIFT) * HR_NS_PER_MS,
                                .step = (uint8_t)(bits & STEP_MASK),
                                .is_block = (bits & BLOCK_BIT) != 0};
}

struct hr_sanction hr_strikes_sanction(const struct hr_strikes *strikes, enum hr_sanction_kind kind)
{
    const uint16_t *words = strikes->sanctions[kind];
    return unpack((uint64_t)words[2] << 32 | (uint64_t)words[1] << 16 | words[0]);
}

static void set_sanction(struct hr_strikes *strikes, enum hr_sanction_kind kind, struct hr_sanction sanction)
{
    uint64_t bits = pack(sanction);
    for (int i = 0; i < 3; i++) {
        strikes->sanctions[kind][i] = (uint16_t)(bits >> 16 * i);
    }
}

static hr_ns last_end(const struct hr_strikes *strikes)
{
    hr_ns reduces = hr_strikes_sanction(strikes, HR_SANCTION_REDUCES).ends_at;
    hr_ns denies = hr_strikes_sanction(strikes, HR_SANCTION_DENIES).ends_at;
    return reduces > denies ? reduces : denies;
}

bool hr_strikes_is_sanctioned(const struct hr_strikes *strikes)
{
    return last_end(strikes) != 0;
}

static hr_ns after(hr_ns at, uint64_t duration_ns)
{
    return duration_ns < (uint64_t)(HR_TIME_NS_MAX - at) ? at + (hr_ns)duration_ns : HR_TIME_NS_MAX;
}

static bool raise_to(struct hr_strikes *strikes, enum hr_sanction_kind kind, struct hr_sanction sanction)
{
    struct hr_sanction held = hr_strikes_sanction(strikes, kind);
    bool is_higher = held.is_block != sanction.is_block ? sanction.is_block : sanction.step > held.step;
    if (sanction.ends_at == 0 || (held.ends_at != 0 && !is_higher)) {
        return false;
    }
    set_sanction(strikes, kind, sanction);
    return true;
}

bool hr_strikes_escalate(struct hr_strikes *strikes, const struct hr_penalty *penalty, struct hr_log_pool *pool,
                         hr_ns now)
{
    bool is_started = false;
    for (uint8_t i = 0; i < penalty->step_count && penalty->steps[i].after <= strikes->log.used; i++) {
        const struct hr_penalty_step *step = &penalty->steps[i];
        const struct hr_sanction sanction = {after(now, step->for_ns), i, step->action == HR_PENALTY_BLOCK};
        is_started |=
            raise_to(strikes, step->action == HR_PENALTY_REDUCE ? HR_SANCTION_REDUCES : HR_SANCTION_DENIES, sanction);
    }
    hr_sliding_log_keep_newest(&strikes->log, pool, penalty->steps[penalty->step_count - 1].after);
    return is_started;
}

void hr_strikes_merge_sanctions(struct hr_strikes *strikes, const struct hr_strikes *other)
{
    for (enum hr_sanction_kind kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        (void)raise_to(strikes, kind, hr_strikes_sanction(other, kind));
    }
}

/* --- algorithm operations --- */

static void advance(union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    hr_sliding_log_advance(&state->strikes.log, rule, context->logs, context->now.steady);
    for (enum hr_sanction_kind kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        if (hr_strikes_sanction(&state->strikes, kind).ends_at <= context->now.steady) {
            set_sanction(&state->strikes, kind, (struct hr_sanction){0});
        }
    }
}

/* A sanction that outlasts its strikes counts as one unit, so that the counter is kept and can be refunded. */
static uint64_t spent(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    return state->strikes.log.used > 0 ? state->strikes.log.used : hr_strikes_is_sanctioned(&state->strikes);
}

static void take(union hr_state *state, const struct hr_rule *rule, uint64_t cost, struct hr_grant grant,
                 const struct hr_context *context)
{
    hr_sliding_log_ops.take(state, rule, cost, grant, context);
}

static void clear(union hr_state *state, const struct hr_context *context)
{
    hr_sliding_log_clear(&state->strikes.log, context->logs);
    state->strikes = (struct hr_strikes){0};
}

static void give_back(union hr_state *state, const struct hr_rule *rule, uint64_t cost,
                      const struct hr_context *context)
{
    clear(state, context);
}

static int64_t reset_ms(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context)
{
    hr_ns end = last_end(&state->strikes);
    int64_t sanctions_ms = end == 0 ? 0 : hr_ms_ceil(end - context->now.steady);
    int64_t log_ms = state->strikes.log.used == 0 ? 0 : hr_sliding_log_ops.reset_ms(state, rule, context);
    return sanctions_ms > log_ms ? sanctions_ms : log_ms;
}

static bool undo(union hr_state *state, const struct hr_rule *rule, const struct hr_taken *taken,
                 const struct hr_context *context)
{
    return false;
}

static void save(const union hr_state *state, const struct hr_rule *rule, const struct hr_context *context,
                 struct hr_counter_snapshot *snapshot)
{
    struct hr_saved_strikes saved;
    hr_sliding_log_ops.save(state, rule, context, snapshot);
    for (enum hr_sanction_kind kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        const struct hr_sanction sanction = hr_strikes_sanction(&state->strikes, kind);
        const int64_t left_ms = sanction.ends_at == 0 ? 0 : hr_ms_ceil(sanction.ends_at - context->now.steady);
        saved.sanctions[kind] = (struct hr_saved_sanction){
            .left_ms = (uint64_t)left_ms, .step = sanction.step, .is_block = sanction.is_block};
    }
    hr_saved_strikes_pack(saved, snapshot);
}

static bool is_valid(const struct hr_counter_snapshot *snapshot)
{
    const struct hr_saved_strikes saved = hr_saved_strikes_unpack(snapshot);
    const uint64_t left_ms_max = HR_PERIOD_NS_MAX / HR_NS_PER_MS;
    return hr_sliding_log_ops.is_valid(snapshot) && saved.sanctions[HR_SANCTION_REDUCES].left_ms <= left_ms_max &&
           saved.sanctions[HR_SANCTION_DENIES].left_ms <= left_ms_max;
}

static void restore(union hr_state *state, const struct hr_rule *rule, const struct hr_restoring *restoring,
                    const struct hr_context *context)
{
    const struct hr_saved_strikes saved = hr_saved_strikes_unpack(restoring->snapshot);
    hr_sliding_log_ops.restore(state, rule, restoring, context);
    for (enum hr_sanction_kind kind = 0; kind < HR_SANCTION_KINDS; kind++) {
        const struct hr_saved_sanction *sanction = &saved.sanctions[kind];
        const hr_ns ends_at = sanction->left_ms == 0 ? 0 : after(restoring->at, sanction->left_ms * HR_NS_PER_MS);
        set_sanction(&state->strikes, kind,
                     (struct hr_sanction){.ends_at = ends_at, .step = sanction->step, .is_block = sanction->is_block});
    }
}

const struct hr_algorithm_ops hr_strikes_ops = {.advance = advance,
                                                .spent = spent,
                                                .take = take,
                                                .give_back = give_back,
                                                .reset_ms = reset_ms,
                                                .undo = undo,
                                                .clear = clear,
                                                .save = save,
                                                .is_valid = is_valid,
                                                .restore = restore};
