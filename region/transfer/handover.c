#include "region/transfer/handover.h"

#include "base/minmax.h"
#include "region/transfer/shedding.h"

/* Requests wait while background work runs. So one tick walks at most this many cells, and drops at most this many
 * partitions and counters. */
#define CELLS_PER_TICK (16U << 10)
#define DROPS_MAX 64
#define DROPPED_COUNTERS_MAX 2048U

void hr_handover_init(struct hr_handover *handover)
{
    handover->recovery.hand = handover->migration.hand = handover->replication.hand = &handover->hand;
    handover->migration.recovery = &handover->recovery;
    handover->migration.resume_at = INT64_MAX;
    handover->replication.migration = &handover->migration;
}

void hr_handover_add_peer(struct hr_handover *handover, const struct hr_peer *peer)
{
    handover->hand.streams[peer->slot].peer_boot = 0;
    handover->migration.peers[peer->slot] = (struct hr_migration_peer){0};
    hr_replication_skip_batches(&handover->replication, peer);
}

void hr_handover_lose_copies(struct hr_handover *handover, const struct hr_peer *peer)
{
    hr_migration_lose_copies(&handover->migration, peer);
    hr_replication_skip_batches(&handover->replication, peer);
}

void hr_handover_open(struct hr_handover *handover, const struct hr_peer *peer, uint64_t boot, hr_ns now)
{
    if (hr_stream_open(&handover->hand.streams[peer->slot], boot)) {
        hr_migration_restart(&handover->migration, peer);
        hr_recovery_restart(&handover->recovery, peer, now);
        hr_handover_lose_copies(handover, peer);
    }
}

void hr_handover_review(struct hr_handover *handover)
{
    for (uint32_t i = 0; i < handover->hand.view->peer_count; i++) {
        hr_migration_review(&handover->migration, &handover->hand.view->peers[i]);
    }
}

/* --- receiving --- */

/* Applies one message. False: it must be resent, as when it was sent under a map not yet known here. */
static bool deliver(struct hr_handover *handover, const struct hr_peer *peer, struct hr_span message, struct hr_now now)
{
    struct hr_view *view = handover->hand.view;
    struct hr_delivery delivery = {.hand = &handover->hand,
                                   .recovery = &handover->recovery,
                                   .from = peer,
                                   .body = hr_le_reader_of(message),
                                   .now = now};
    uint64_t cluster_id, version;
    if (!hr_hand_read_head(&delivery.body, &delivery.head, &cluster_id, &version)) {
        view->malformed++;
        return true;
    }
    if (hr_partition_map_outranks(cluster_id, version, view->map.cluster_id, view->map.version)) {
        return false;
    }
    const uint8_t kind = delivery.head.kind;
    const bool may_be_strict = kind == HR_HAND_REPLY || kind == HR_HAND_CAP || kind == HR_HAND_RETURN;
    if ((cluster_id != view->map.cluster_id && kind != HR_HAND_MARKS) ||
        (may_be_strict && hr_map_timeline(version) != hr_map_timeline(view->map.version))) {
        return true;
    }
    switch ((enum hr_hand_kind)delivery.head.kind) {
    case HR_HAND_BEGIN:
    case HR_HAND_SNAPSHOTS:
    case HR_HAND_REPLY:
    case HR_HAND_END:
        hr_migration_receive(&handover->migration, &delivery);
        break;
    case HR_HAND_MERGE:
        hr_shedding_make_room(&handover->hand, &handover->recovery, delivery.head.partition, now);
        return hr_recovery_receive(&handover->recovery, peer, delivery.head, &delivery.body, now);
    case HR_HAND_MERGED:
    case HR_HAND_RETURN:
        return hr_recovery_receive(&handover->recovery, peer, delivery.head, &delivery.body, now);
    case HR_HAND_QUERY:
        hr_recovery_receive_query(&handover->recovery, peer, &delivery.body);
        break;
    case HR_HAND_ANSWERS:
        hr_recovery_receive_answers(&handover->recovery, peer, &delivery.body, now.steady);
        break;
    case HR_HAND_RECEIPT:
        hr_recovery_receive_receipt(&handover->recovery, peer, &delivery.body);
        break;
    case HR_HAND_MARKS:
        hr_hand_receive_marks(&handover->hand, hr_delivery_rest(&delivery), now.wall);
        break;
    case HR_HAND_RESEND:
        hr_migration_resend(&handover->migration, peer, delivery.head.partition);
        break;
    case HR_HAND_COPY:
    case HR_HAND_CAP:
    case HR_HAND_REPLIES:
        hr_replication_receive(&delivery);
        break;
    }
    return true;
}

void hr_handover_receive(struct hr_handover *handover, const struct hr_peer *peer, struct hr_span body,
                         struct hr_now now)
{
    struct hr_stream *stream = &handover->hand.streams[peer->slot];
    struct hr_stream_packet packet;
    struct hr_span message;
    hr_handover_open(handover, peer, hr_stream_peer_boot(body), now.steady);
    enum hr_err err = hr_stream_receive(stream, body, now.steady, &packet);
    handover->hand.view->malformed += err == HR_E_CORRUPT;
    while (err == HR_OK && hr_stream_next_message(&packet, &message) && deliver(handover, peer, message, now)) {
        hr_stream_take(stream);
    }
}

/* --- sending --- */

static void pump_batches(struct hr_handover *handover, const struct hr_peer *peer, hr_ns now)
{
    const uint32_t worker_count = handover->hand.holdings->worker_count;
    for (uint32_t n = 0; n < worker_count; n++) {
        const uint32_t worker = (handover->replication.first_worker + n) % worker_count;
        if (handover->replication.lent[worker].batch != NULL &&
            hr_replication_pump(&handover->replication, peer, worker)) {
            handover->migration.resume_at = now;
        }
    }
}

/* Answers go first: a source must learn that its hand-over did not fit before changes overwrite what was left out. */
void hr_handover_pump(struct hr_handover *handover, struct hr_now now)
{
    const struct hr_view *view = handover->hand.view;
    handover->migration.resume_at = INT64_MAX;
    for (uint32_t i = 0; i < view->peer_count && view->map.cluster_id != 0; i++) {
        hr_recovery_pump_answers(&handover->recovery, &view->peers[i], now.steady);
    }
    hr_recovery_pump(&handover->recovery, now);
    for (uint32_t i = 0; i < view->peer_count && view->self != HR_NODE_NONE; i++) {
        if (view->peers[i].node != HR_NODE_NONE) {
            pump_batches(handover, &view->peers[i], now.steady);
            hr_migration_pump(&handover->migration, &view->peers[i], now);
        }
    }
    hr_replication_release_batches(&handover->replication);
}

void hr_handover_send(struct hr_handover *handover, hr_ns now)
{
    struct hr_hand *hand = &handover->hand;
    for (uint32_t i = 0; i < hand->view->peer_count; i++) {
        size_t bytes;
        while ((bytes = hr_stream_next_packet(&hand->streams[i], now, hand->message)) > 0) {
            hr_view_send(hand->view, &hand->view->peers[i], HR_PEER_MESSAGE_STREAM, hand->message, bytes);
        }
    }
}

hr_ns hr_handover_deadline(const struct hr_handover *handover)
{
    hr_ns deadline = handover->migration.resume_at;
    for (uint32_t i = 0; i < handover->hand.view->peer_count; i++) {
        hr_ns stream_at = hr_stream_deadline(&handover->hand.streams[i]);
        deadline = hr_min(stream_at, deadline);
    }
    return deadline;
}

/* --- background work --- */

static uint64_t partitions_per_tick(const struct hr_holdings *holdings)
{
    /* A walk over a partition visits every stripe, however few counters the table has. */
    uint64_t cells = hr_limiter_cell_count_max(hr_holdings_limiter(holdings, 0)) * holdings->worker_count;
    return 1 + (uint64_t)CELLS_PER_TICK * HR_PARTITIONS / cells;
}

static bool may_drop(const struct hr_handover *handover, uint32_t p)
{
    return (handover->hand.holdings->parts[p] & HR_PART_DROPPED) != 0 && !hr_recovery_keeps(&handover->recovery, p);
}

/* False: some counters cannot be dropped yet. */
static bool drop(struct hr_handover *handover, uint32_t p, struct hr_now now)
{
    const struct hr_ownership_replies *replies = &handover->hand.replies;
    const bool is_dropped = hr_holdings_drop(handover->hand.holdings, p, now);
    if (is_dropped && replies->drop != NULL) {
        replies->drop(replies->user, p);
    }
    return is_dropped;
}

static void drop_some(struct hr_handover *handover, struct hr_now now)
{
    struct hr_holdings *holdings = handover->hand.holdings;
    uint64_t tries = holdings->dropped > 0 ? partitions_per_tick(holdings) : 0;
    tries = hr_min(tries, DROPS_MAX);
    for (uint32_t i = 0, dropped = 0; i < HR_PARTITIONS && tries > 0 && dropped < DROPPED_COUNTERS_MAX; i++) {
        uint32_t p = handover->drop_at++ % HR_PARTITIONS;
        if (!may_drop(handover, p)) {
            continue;
        }
        const struct hr_limiter *limiter = hr_holdings_limiter(holdings, p);
        const uint32_t before = hr_limiter_usage(limiter).counters;
        tries--;
        (void)drop(handover, p, now);
        dropped += before - hr_limiter_usage(limiter).counters;
    }
}

void hr_handover_drop_leftovers(struct hr_handover *handover, struct hr_now now)
{
    /* Leftovers may be of any age. If a crash kept them under a map that moves their partition here, they would be
     * merged, and undo every refund and reset since. So the store drops them at once. */
    if (handover->hand.holdings->dropped > 0 && handover->hand.changes->has_store) {
        handover->hand.changes->counters_due = now.steady + 1;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (may_drop(handover, p) && !drop(handover, p, now)) {
            return; /* the ticks drop the rest */
        }
    }
}

void hr_handover_tick(struct hr_handover *handover, struct hr_now now)
{
    drop_some(handover, now);
    hr_shedding_tick(&handover->hand, &handover->recovery,
                     hr_min(partitions_per_tick(handover->hand.holdings), DROPS_MAX), now);
    hr_recovery_tick(&handover->recovery, partitions_per_tick(handover->hand.holdings), now.steady);
}

bool hr_handover_has_work(const struct hr_handover *handover)
{
    return handover->hand.holdings->dropped > 0 || handover->hand.shed.is_reviewing ||
           hr_recovery_offered_count(&handover->recovery) > 0;
}
