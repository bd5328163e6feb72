#include "region/global/loose/batch.h"

#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "region/slice.h"

/* Each class that waits gets at least this fraction of a link. */
#define SHARE_DIVISOR 16

/* A peer is stuck if an acknowledgement is this much later than usual. It gets only urgent reports, which keeps the
 * queue short when a link narrows, and it holds up no reports for the other peers. */
#define STUCK_NS (650 * HR_NS_PER_MS)

#define SKIPS_MAX 8192 /* in one queue and step */

/* By how many reports each class may exceed a window, so that it finds room when lower classes have filled that. */
static const uint32_t overdraft[HR_USAGE_CLASSES] = {[HR_USAGE_URGENT] = 64, [HR_USAGE_HIGH] = 16};

enum receiver {
    RECEIVER_READY,
    RECEIVER_FULL, /* its window will have room soon */
    RECEIVER_AWAY, /* out of contact, or stuck */
};

/* Which queues to serve, and how far. */
struct turn {
    uint32_t region;
    enum hr_usage_class priority;
    uint32_t reports;
    bool is_share; /* it has the overdraft of urgent reports, or those could starve it */
};

static struct hr_usage_pool *pool_of(const struct hr_loose_batch *batch, uint32_t worker)
{
    return hr_usage_pool_of(batch->limiters[worker]);
}

static enum receiver receiver_of(const struct hr_loose_batch *batch, struct hr_loose_route route,
                                 enum hr_usage_class priority, bool is_share, hr_ns now)
{
    const struct hr_loose_peer *peer = &batch->peers->all[route.member];
    const uint32_t room = hr_window_room(&peer->window, overdraft[is_share ? HR_USAGE_URGENT : priority]);
    const bool is_stuck = peer->window.used > 0 && now - peer->window.busy_since > peer->shortest_ns + STUCK_NS;
    if (!route.is_up || batch->ignores_windows) {
        return route.is_up ? RECEIVER_READY : RECEIVER_AWAY;
    }
    if (batch->added[route.member] >= room) {
        return is_stuck ? RECEIVER_AWAY : RECEIVER_FULL;
    }
    return is_stuck && priority != HR_USAGE_URGENT ? RECEIVER_AWAY : RECEIVER_READY;
}

static void block_from(struct hr_loose_link *link, enum hr_usage_class priority)
{
    link->blocked_count = hr_max(link->blocked_count, (uint32_t)(HR_USAGE_CLASSES - priority));
}

static bool is_blocked(const struct hr_loose_link *link, enum hr_usage_class priority)
{
    return priority + link->blocked_count >= HR_USAGE_CLASSES;
}

/* True if the report goes to the region now. `turn` is NULL unless it was taken from a queue. */
static bool admit(struct hr_loose_batch *batch, const struct hr_usage_export *export, uint32_t region,
                  const struct turn *turn, hr_ns now)
{
    const uint32_t partition = hr_partition_of(export->report.id), worker = hr_slice_of(partition, batch->worker_count);
    const struct hr_usage_receipt receipt = hr_usage_receipt_of(export, region, worker);
    const struct hr_loose_route route = batch->peers->regions[region].routes[partition];
    struct hr_loose_link *link = &batch->links[region];
    if (batch->map[partition] == 0 && !receipt.is_release) { /* only the owner reports */
        hr_usage_note_outcome(pool_of(batch, worker), receipt, HR_USAGE_UNREACHABLE);
        hr_loose_want_scan(batch->peers, partition);
        return false;
    }
    const bool has_turn = turn != NULL && turn->region == region;
    const enum receiver receiver = has_turn ? receiver_of(batch, route, turn->priority, turn->is_share, now)
                                            : receiver_of(batch, route, export->priority, false, now);
    if (receiver == RECEIVER_READY && (has_turn || receipt.is_release || !is_blocked(link, export->priority))) {
        batch->added[route.member]++;
        link->sent++;
        return true;
    }
    if (receiver == RECEIVER_FULL) {
        block_from(link, export->priority);
    }
    hr_usage_enqueue(pool_of(batch, worker), receipt, export->priority);
    return false;
}

/* Keeps the latest export for the regions that can have it now, and queues it for the others. */
static void dispatch(struct hr_loose_batch *batch, const struct turn *turn, hr_ns now)
{
    hr_assert(batch->count < HR_LOOSE_REPORTS_MAX);
    struct hr_usage_export *export = &batch->exports[batch->count];
    for (uint32_t region = 0; region < batch->peers->config.count; region++) {
        if ((export->regions >> region & 1) != 0 && !admit(batch, export, region, turn, now)) {
            export->regions &= (uint8_t)~(1U << region);
        }
    }
    batch->count += export->regions != 0;
}

static void take_due(struct hr_loose_batch *batch, struct hr_now now)
{
    while (batch->work < HR_LOOSE_REPORTS_MAX && batch->next_worker < batch->worker_count) {
        if (hr_usage_export(batch->limiters[batch->next_worker], now, &batch->exports[batch->count])) {
            batch->work++;
            dispatch(batch, NULL, now.steady);
        } else {
            batch->next_worker++;
        }
    }
    batch->has_due = batch->next_worker < batch->worker_count;
    if (!batch->has_due) {
        batch->next_worker = 0;
    }
}

/* Goes round one queue at most once. False: it has stopped at a full window, or at the end of the batch. */
static bool serve_queue(struct hr_loose_batch *batch, uint32_t worker, struct turn *turn, struct hr_now now)
{
    struct hr_usage_pool *pool = pool_of(batch, worker);
    struct hr_usage_queue *queue = &pool->queues[turn->region][turn->priority];
    uint32_t skips = 0;
    for (uint32_t left = queue->count; left > 0 && queue->count > 0 && turn->reports > 0 && skips < SKIPS_MAX; left--) {
        const uint32_t index = hr_usage_queue_front(queue, pool->end, now.steady);
        const uint32_t partition = hr_partition_of(hr_usage_at(pool, index)->id);
        const struct hr_loose_route route = batch->peers->regions[turn->region].routes[partition];
        const enum receiver receiver = batch->map[partition] == 0
                                           ? RECEIVER_READY
                                           : receiver_of(batch, route, turn->priority, turn->is_share, now.steady);
        if (receiver == RECEIVER_FULL || batch->work == HR_LOOSE_REPORTS_MAX) {
            return false;
        }
        if (receiver == RECEIVER_AWAY) {
            hr_usage_queue_skip(queue);
            skips++;
            continue;
        }
        hr_usage_queue_pop(queue);
        batch->work++;
        if (hr_usage_export_queued(batch->limiters[worker], index, now, &batch->exports[batch->count])) {
            turn->reports--;
            dispatch(batch, turn, now.steady);
        }
    }
    return true;
}

static bool serve_class(struct hr_loose_batch *batch, struct turn turn, struct hr_now now)
{
    bool is_served = true;
    for (uint32_t i = 0; i < batch->worker_count && is_served; i++) {
        is_served = serve_queue(batch, (batch->first_worker + i) % batch->worker_count, &turn, now);
    }
    return is_served;
}

static void serve_shares(struct hr_loose_batch *batch, uint32_t region, struct hr_now now)
{
    struct hr_loose_link *link = &batch->links[region];
    const uint32_t share = hr_min(link->sent, HR_LOOSE_REPORTS_MAX) / SHARE_DIVISOR;
    link->sent %= SHARE_DIVISOR;
    link->blocked_count = 0;
    for (enum hr_usage_class priority = HR_USAGE_HIGH; priority < HR_USAGE_CLASSES; priority++) {
        (void)serve_class(batch, (struct turn){region, priority, share, true}, now);
    }
}

static void serve_queues(struct hr_loose_batch *batch, struct hr_now now)
{
    const uint32_t regions = batch->peers->running & hr_usage_other_regions(pool_of(batch, 0));
    batch->first_worker = (batch->first_worker + 1) % batch->worker_count;
    for (uint32_t rest = regions; rest != 0; rest &= rest - 1) {
        serve_shares(batch, (uint32_t)__builtin_ctz(rest), now);
    }
    for (enum hr_usage_class priority = 0; priority < HR_USAGE_CLASSES; priority++) {
        for (uint32_t rest = regions; rest != 0; rest &= rest - 1) {
            const struct turn turn = {(uint32_t)__builtin_ctz(rest), priority, UINT32_MAX, false};
            if (!is_blocked(&batch->links[turn.region], priority) && !serve_class(batch, turn, now)) {
                block_from(&batch->links[turn.region], priority);
            }
        }
    }
    batch->serves_queues = batch->work == HR_LOOSE_REPORTS_MAX;
}

/* Nothing is late for a region that spends nothing: one that has stopped, is lost, or is away and has weight 0. */
static void update_link(struct hr_loose_batch *batch, uint32_t region, hr_ns now)
{
    const struct hr_loose_peers *peers = batch->peers;
    const bool is_expected = ((peers->running | peers->side.regions | peers->side.silent) >> region & 1) != 0;
    struct hr_loose_link *link = &batch->links[region];
    link->waiting = 0;
    for (enum hr_usage_class priority = 0; priority < HR_USAGE_CLASSES; priority++) {
        link->late_ns[priority] = 0;
        for (uint32_t worker = 0; worker < batch->worker_count; worker++) {
            struct hr_usage_queue *queue = &pool_of(batch, worker)->queues[region][priority];
            if (queue->count == 0 || !is_expected) {
                queue->since = now;
            }
            link->waiting += queue->count;
            link->late_ns[priority] = hr_max(link->late_ns[priority], hr_usage_queue_age(queue, now));
        }
    }
}

static void update_links(struct hr_loose_batch *batch, hr_ns now)
{
    for (uint32_t region = 0; region < batch->peers->config.count; region++) {
        update_link(batch, region, now);
    }
}

void hr_loose_batch_fill(struct hr_loose_batch *batch, struct hr_now now)
{
    batch->work = batch->count = 0;
    memset(batch->added, 0, batch->peers->members->count * sizeof(batch->added[0]));
    update_links(batch, now.steady); /* starts the clocks of the empty queues */
    take_due(batch, now);
    if (batch->serves_queues) {
        serve_queues(batch, now);
    }
    update_links(batch, now.steady);
    hr_assert(batch->count <= batch->work);
}
