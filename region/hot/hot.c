#include "region/hot/hot.h"

#include "base/defect.h"
#include "base/minmax.h"

/* The shortest time between ticks, each of which visits all blocks. */
#define TICK_NS (10 * HR_NS_PER_MS)
#define HANDOVER_PAUSE_NS HR_NS_PER_S

struct hr_hot *hr_hot_init(const struct hr_hot_config *config, struct hr_bump *bump)
{
    struct hr_hot *hot = hr_bump_take(bump, 1, sizeof(*hot), 64);
    struct hr_grantor_config granting = config->grantor;
    granting.blocks_max = 2 * config->blocks_max;
    granting.batches = hot == NULL ? NULL : &hot->batches;
    const struct hr_holder_config holding = {config->blocks_max, granting.limiter, granting.places, granting.batches};
    struct hr_grantor grantor;
    struct hr_holder holder;
    hr_grantor_init(&grantor, &granting, bump);
    hr_holder_init(&holder, &holding, bump);
    if (hot != NULL) {
        hot->grantor = grantor;
        hot->holder = holder;
        hot->batches.outbox = config->outbox;
        hr_limiter_attach_outstanding(granting.limiter, &hot->grantor.outstanding);
    }
    return hot;
}

bool hr_hot_is_on(const struct hr_hot *hot)
{
    return hot->stopped_at == 0;
}

static bool take_recalled(struct hr_hot *hot)
{
    bool has_recalled = hot->grantor.has_recalled;
    hot->grantor.has_recalled = false;
    return has_recalled;
}

bool hr_hot_receive(struct hr_hot *hot, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_le_reader in = hr_le_reader_of(body);
    struct hr_hot_entry entry;
    while (!hr_le_is_at_end(&in) && hr_hot_get_entry(&in, &entry)) {
        if (entry.verb <= HR_HOT_RETURN) {
            hr_grantor_receive(&hot->grantor, from, &entry, now);
        } else {
            hr_holder_receive(&hot->holder, from, &entry, now.steady);
        }
    }
    return take_recalled(hot);
}

hr_ns hr_hot_deadline(const struct hr_hot *hot)
{
    if (hot->grantor.outstanding.has_new_recall) {
        return 0;
    }
    if (hot->grantor.slots.count + hot->holder.slots.count == 0) {
        return INT64_MAX;
    }
    const hr_ns due_at = hr_hot_is_on(hot) ? hr_min(hot->holder.due_at, hot->grantor.due_at) : 0;
    return hr_max(hot->tick_at, due_at);
}

bool hr_hot_tick(struct hr_hot *hot, struct hr_now now)
{
    if (now.steady < hr_hot_deadline(hot)) {
        return false;
    }
    hot->tick_at = hr_next_beat(now.steady, TICK_NS);
    if (!hr_hot_is_on(hot)) {
        hr_holder_return_all(&hot->holder, now.steady);
    }
    hr_holder_tick(&hot->holder, now.steady);
    hr_grantor_tick(&hot->grantor, now);
    return take_recalled(hot);
}

void hr_hot_flush(struct hr_hot *hot)
{
    hr_hot_flush_batches(&hot->batches);
}

bool hr_hot_delays_handover(struct hr_hot *hot, uint32_t partition, hr_ns now)
{
    if (hr_defect(BLOCK_MOVES)) {
        return false;
    }
    hr_grantor_pause(&hot->grantor, now + HANDOVER_PAUSE_NS);
    return hr_grantor_has_holders_in(&hot->grantor, partition);
}

bool hr_hot_stop(struct hr_hot *hot, hr_ns now)
{
    if (hot->stopped_at == 0) {
        hot->stopped_at = now;
        hr_grantor_pause(&hot->grantor, INT64_MAX);
    }
    return hot->holder.slots.count + hot->grantor.held_count == 0 || now - hot->stopped_at >= HR_HOT_LIFETIME_NS;
}

struct hr_hot_counts hr_hot_counts(const struct hr_hot *hot)
{
    return (struct hr_hot_counts){hot->grantor.outstanding.count, hot->holder.open_count, hot->grantor.counts};
}
