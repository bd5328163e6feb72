/* Offers the counters in custody to their holders, until there is a receipt. */
#include "base/feature_level.h"
#include "region/transfer/recovery.h"
#include "region/transfer/return_order.h"

/* A node that gives no receipts is taken to have stored a merge if it is heard this long after acknowledging it. */
#define LEGACY_RECEIPT_NS (500 * HR_NS_PER_MS)

/* Refused offers are repeated this often. That is too seldom to keep recovery active. */
#define RETRY_NS (HR_RECOVERY_STALLED_NS + HR_NS_PER_S)

static void advance(struct hr_recovery *recovery, uint32_t p, enum hr_custody_state state)
{
    hr_recovery_move(recovery, p, state, recovery->partitions[p].kind);
}

static void end_custody(struct hr_recovery *recovery, uint32_t p)
{
    const struct hr_view *view = recovery->hand->view;
    hr_recovery_move(recovery, p, HR_CUSTODY_NONE, HR_CUSTODY_REDUNDANT);
    if (!hr_assignment_has_role(&view->map.assignments[p], view->self)) {
        recovery->partitions[p].id = HR_REPLICATION_ID_NONE;
    }
    hr_save_marks_note(recovery->hand->changes, hr_recovery_offered_count(recovery) == 0);
}

static bool is_reachable(const struct hr_recovery *recovery, const struct hr_peer *peer)
{
    return peer != NULL && !peer->is_lost && recovery->hand->streams[peer->slot].peer_boot != 0;
}

/* True if the partition is offered to a later former owner. That takes only strict entries, and gives no receipt. */
static bool goes_to_next(const struct hr_recovery *recovery, uint32_t p)
{
    return recovery->next != NULL && hr_recovery_is_early(recovery, p);
}

/* --- queries --- */

static void send_query(struct hr_recovery *recovery, const struct hr_peer *peer)
{
    struct hr_hand *hand = recovery->hand;
    const struct hr_stream *stream = &hand->streams[peer->slot];
    uint8_t asked[HR_PARTITION_SET_BYTES] = {0};
    if (hr_stream_room(stream) < HR_HAND_HEAD_BYTES + sizeof(asked)) {
        return;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (recovery->partitions[p].state == HR_CUSTODY_UNASKED && hr_recovery_receiver(recovery, p) == peer) {
            hr_partition_set_add(asked, p, true);
            advance(recovery, p, HR_CUSTODY_ASKED);
            recovery->partitions[p].offer = stream->next;
        }
    }
    struct hr_le_writer writer = hr_hand_begin(hand, (struct hr_hand_head){.kind = HR_HAND_QUERY});
    hr_le_write_bytes(&writer, asked, sizeof(asked));
    (void)hr_hand_put(hand, peer, &writer);
}

/* --- merges --- */

/* A receipt is asked of every peer, since its level may be higher than this node knows. */
static struct hr_hand_head head_of(const struct hr_recovery *recovery, enum hr_hand_kind kind)
{
    const uint32_t p = recovery->sender.partition;
    const struct hr_custody *custody = &recovery->partitions[p];
    const bool is_complete = custody->is_complete && !hr_recovery_estimates(recovery, p)->has_crashed;
    unsigned flags = (recovery->sender.sent_count == 0 ? HR_HAND_FIRST : 0) | (is_complete ? HR_HAND_COMPLETE : 0) |
                     (hr_hand_has_receipts(recovery->hand, NULL) ? HR_HAND_RETAINED : 0);
    const uint32_t epoch = kind == HR_HAND_RETURN ? hr_recovery_owned_epoch(recovery, p) : custody->held_epoch;
    return (struct hr_hand_head){(uint8_t)kind, (uint8_t)flags, p, epoch};
}

static void note_sent(struct hr_recovery *recovery, const struct hr_peer *peer, uint64_t number, hr_ns now)
{
    recovery->sender.is_begun = true;
    recovery->partitions[recovery->sender.partition].offer = number;
    recovery->sent[peer->slot].last = number;
    recovery->sent[peer->slot].unacknowledged_at = now;
}

static void send_counters(struct hr_recovery *recovery, const struct hr_peer *peer, struct hr_now now)
{
    struct hr_merge_sender *sender = &recovery->sender;
    struct hr_hand *hand = recovery->hand;
    struct hr_limiter *limiter = hr_holdings_limiter(hand->holdings, sender->partition);
    const struct hr_hand_head head = head_of(recovery, HR_HAND_MERGE);
    enum hr_range_kind kind = HR_RANGE_COUNTER;
    hr_hand_clear_snapshots(hand);
    while (hand->segment.used < HR_HAND_CHUNK_BYTES &&
           (kind = hr_limiter_range_next(limiter, &sender->cursor, HR_RANGE_MERGE, now, &hand->counter,
                                         &hand->lease)) == HR_RANGE_COUNTER) {
        hr_segment_put(&hand->segment, &hand->counter);
        sender->sent_count++;
    }
    sender->has_counters = kind == HR_RANGE_END;
    if (kind == HR_RANGE_PAUSE) { /* the next tick continues */
        sender->is_begun = true;
        sender->budget = 0;
    }
    if (hand->segment.used > 0) {
        note_sent(recovery, peer, hr_hand_put_snapshots(hand, peer, head), now.steady);
    }
}

/* False: there are no more, or the peer cannot take them. */
static bool send_item(struct hr_recovery *recovery, const struct hr_peer *peer, hr_ns now)
{
    struct hr_merge_sender *sender = &recovery->sender;
    struct hr_hand *hand = recovery->hand;
    struct hr_span item;
    if (hr_view_level(hand->view, peer) < HR_LEVEL_CAP_RETURN || hand->replies.next_returned == NULL ||
        !hand->replies.next_returned(hand->replies.user, sender->partition, &sender->item_cursor, &item)) {
        return false;
    }
    struct hr_le_writer writer = hr_hand_begin(hand, head_of(recovery, HR_HAND_RETURN));
    hr_le_write_bytes(&writer, item.at, item.bytes);
    sender->sent_count++;
    note_sent(recovery, peer, hr_hand_put(hand, peer, &writer), now);
    return true;
}

/* Queues the next messages of the current partition, and MERGED after its last. */
static void send_chunk(struct hr_recovery *recovery, const struct hr_peer *peer, struct hr_now now)
{
    struct hr_merge_sender *sender = &recovery->sender;
    struct hr_hand *hand = recovery->hand;
    uint32_t p = sender->partition;
    if (!sender->is_begun) { /* reserved units may have been left uncharged at the start (limiter/limiter.h) */
        hr_limiter_range_accept(hr_holdings_limiter(hand->holdings, p), hr_partition_range(p), now.steady);
        hr_range_cursor_init(&sender->cursor, hr_partition_range(p));
        sender->sent_count = 0;
        sender->item_cursor = 0;
        sender->has_counters = recovery->partitions[p].is_merged;
    }
    if (!sender->has_counters) {
        send_counters(recovery, peer, now);
    }
    bool is_last = sender->has_counters && !send_item(recovery, peer, now.steady);
    if (is_last && hr_view_level(hand->view, peer) >= HR_LEVEL_JOURNAL) {
        struct hr_le_writer writer = hr_hand_begin(hand, head_of(recovery, HR_HAND_MERGED));
        hr_le_write_u32(&writer, sender->sent_count);
        note_sent(recovery, peer, hr_hand_put(hand, peer, &writer), now.steady);
    }
    if (!recovery->partitions[p].lacks_room) {
        recovery->progress_at = now.steady;
    }
    sender->budget -= is_last;
    if (is_last) {
        advance(recovery, p, HR_CUSTODY_SENT);
    }
}

/* Moves on to a partition that can be sent, and returns its holder. NULL: there is none. */
static const struct hr_peer *find_unsent(struct hr_recovery *recovery)
{
    struct hr_merge_sender *sender = &recovery->sender;
    for (uint32_t i = 0; i < HR_PARTITIONS; i++) {
        bool is_unsent = recovery->partitions[sender->partition].state == HR_CUSTODY_UNSENT;
        const struct hr_peer *peer = is_unsent ? hr_recovery_receiver(recovery, sender->partition) : NULL;
        if (is_reachable(recovery, peer)) {
            return peer;
        }
        sender->partition = (sender->partition + 1) % HR_PARTITIONS;
        sender->is_begun = false;
    }
    return NULL;
}

void hr_recovery_pump(struct hr_recovery *recovery, struct hr_now now)
{
    struct hr_merge_sender *sender = &recovery->sender;
    while (sender->budget > 0) {
        const struct hr_peer *peer = find_unsent(recovery);
        if (peer == NULL) {
            sender->budget = 0;
        } else if (hr_hand_send_marks(recovery->hand, peer) && hr_hand_is_queue_short(recovery->hand, peer)) {
            send_chunk(recovery, peer, now);
        } else {
            return;
        }
    }
}

/* --- answers and receipts --- */

static void take_refusal(struct hr_recovery *recovery, uint32_t p, enum hr_offer_answer answer, hr_ns now)
{
    if (answer == HR_OFFER_NO_ROOM) {
        hr_recovery_move(recovery, p, HR_CUSTODY_REFUSED, hr_custody_unmerged_kind(&recovery->partitions[p]));
        hr_recovery_note_no_room(recovery, p);
        hr_save_marks_note(recovery->hand->changes, false);
    } else {
        advance(recovery, p, HR_CUSTODY_REFUSED);
    }
    if (recovery->retry_at == 0) {
        recovery->retry_at = now + RETRY_NS;
    }
}

/* The answer to this node's latest offer of the partition. */
static void take_answer(struct hr_recovery *recovery, uint32_t p, enum hr_offer_answer answer,
                        struct hr_replication_id id, hr_ns now)
{
    struct hr_custody *custody = &recovery->partitions[p];
    if (answer == HR_OFFER_MERGED || (answer == HR_OFFER_HELD && hr_custody_is_covered(custody, id))) {
        if (custody->kind != HR_CUSTODY_OWN || !recovery->has_shares) { /* no id vouches for strict entries */
            custody->id = id;
        }
        advance(recovery, p, HR_CUSTODY_ACCEPTED);
    } else if (answer == HR_OFFER_HELD) {
        hr_recovery_move(recovery, p, HR_CUSTODY_UNSENT, hr_custody_unmerged_kind(custody));
        recovery->progress_at = now;
    } else {
        take_refusal(recovery, p, answer, now);
    }
}

void hr_recovery_receive_answers(struct hr_recovery *recovery, const struct hr_peer *from, struct hr_le_reader *body,
                                 hr_ns now)
{
    const uint64_t answered = hr_le_read_u64(body);
    while (!hr_le_is_at_end(body)) {
        const uint32_t p = hr_le_read_u16(body);
        const uint8_t answer = hr_le_read_u8(body);
        const struct hr_replication_id id = hr_replication_id_read(body);
        if (body->failed || p >= HR_PARTITIONS) {
            recovery->hand->view->malformed++;
            return;
        }
        const struct hr_custody *custody = &recovery->partitions[p];
        const bool is_awaited = (custody->state == HR_CUSTODY_ASKED || custody->state == HR_CUSTODY_SENT) &&
                                hr_recovery_receiver(recovery, p) == from && custody->offer <= answered;
        if (is_awaited && !goes_to_next(recovery, p)) {
            take_answer(recovery, p, answer, id, now);
        } else if (custody->state == HR_CUSTODY_KEPT && answer == HR_OFFER_NO_ROOM &&
                   recovery->hand->view->map.assignments[p].owner == from->node) {
            take_refusal(recovery, p, answer, now);
        }
    }
}

void hr_recovery_receive_receipt(struct hr_recovery *recovery, const struct hr_peer *from, struct hr_le_reader *body)
{
    recovery->sent[from->slot].receipted = hr_le_read_u64(body);
    recovery->hand->view->malformed += body->failed;
}

/* A standby does not wait for the holder's failing store. It must take changes again, so that its copy stays ahead. */
static bool has_receipt(const struct hr_recovery *recovery, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_custody *custody = &recovery->partitions[p];
    const struct hr_offers_sent *sent = &recovery->sent[peer->slot];
    if (!peer->has_lease || !hr_view_is_shared(recovery->hand->view, peer)) {
        return false; /* it may have been replaced */
    }
    if (custody->state == HR_CUSTODY_ACCEPTED) {
        return custody->offer <= sent->receipted || hr_recovery_is_ahead(recovery, p);
    }
    const bool gives_receipts = hr_hand_has_receipts(recovery->hand, peer) && !goes_to_next(recovery, p);
    return custody->state == HR_CUSTODY_SENT && !gives_receipts &&
           peer->heard_at - sent->unacknowledged_at >= LEGACY_RECEIPT_NS &&
           (peer->store == HR_STORE_CURRENT || hr_recovery_is_ahead(recovery, p));
}

static void take_receipt(struct hr_recovery *recovery, uint32_t p, bool has_later)
{
    const struct hr_view *view = recovery->hand->view;
    struct hr_custody *custody = &recovery->partitions[p];
    if (hr_recovery_is_early(recovery, p) && (has_later || !custody->is_merged)) {
        advance(recovery, p, HR_CUSTODY_WAITING);
        custody->is_merged |= recovery->next == NULL;
    } else if (custody->state == HR_CUSTODY_SENT && view->map.assignments[p].owner == view->self) {
        advance(recovery, p, HR_CUSTODY_KEPT); /* an older source ignores a merge unless it holds the partition */
    } else {
        end_custody(recovery, p);
    }
}

/* --- ticks --- */

static void review_query(struct hr_recovery *recovery, const struct hr_peer *peer, uint32_t p, hr_ns now)
{
    const struct hr_custody *custody = &recovery->partitions[p];
    if (hr_hand_has_receipts(recovery->hand, peer)) {
        if (custody->state == HR_CUSTODY_UNASKED) {
            send_query(recovery, peer);
        }
    } else if (!hr_custody_is_covered(custody, HR_REPLICATION_ID_LEGACY)) {
        advance(recovery, p, HR_CUSTODY_UNSENT);
    } else if (hr_peer_is_in_contact(peer, now) && hr_view_is_shared(recovery->hand->view, peer)) {
        end_custody(recovery, p);
    }
}

static void review_offer(struct hr_recovery *recovery, uint32_t p, bool has_later, hr_ns now)
{
    const struct hr_custody *custody = &recovery->partitions[p];
    const struct hr_peer *peer = hr_recovery_receiver(recovery, p);
    if ((custody->state == HR_CUSTODY_WAITING && !has_later) ||
        (custody->state == HR_CUSTODY_REFUSED && now >= recovery->retry_at)) {
        hr_recovery_offer(recovery, p, custody->kind);
    } else if (!is_reachable(recovery, peer)) {
        return;
    } else if (custody->state == HR_CUSTODY_UNASKED || custody->state == HR_CUSTODY_ASKED) {
        review_query(recovery, peer, p, now);
    } else if (has_receipt(recovery, peer, p)) {
        take_receipt(recovery, p, has_later);
    }
}

/* Once `next` has this node's strict entries, recovery is made inactive, so this node can replace the silent holder. */
static void review_offers(struct hr_recovery *recovery, hr_ns now)
{
    const struct hr_return_order order =
        hr_return_order_of(recovery->hand->view, hr_recovery_estimates(recovery, 0), now);
    const bool is_redirected = order.next != recovery->next;
    uint32_t sending_count = 0;
    recovery->next = order.next;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_custody *custody = &recovery->partitions[p];
        if (!hr_custody_is_offered(custody)) {
            continue;
        }
        const bool is_early = hr_recovery_is_early(recovery, p);
        sending_count += is_early && custody->state != HR_CUSTODY_WAITING;
        if (is_redirected && is_early) {
            hr_recovery_offer(recovery, p, custody->kind);
        } else {
            review_offer(recovery, p, order.has_later, now);
        }
    }
    if (recovery->waiting_count > 0 && order.may_wait && !order.may_block_later) {
        recovery->progress_at = now;
    } else if (recovery->waiting_count > 0 && order.next != NULL && sending_count == 0) {
        recovery->progress_at = now - HR_RECOVERY_STALLED_NS;
    }
}

void hr_recovery_tick(struct hr_recovery *recovery, uint64_t budget, hr_ns now)
{
    if (recovery->save_at != 0 && now >= recovery->save_at) {
        recovery->save_at = 0;
        hr_save_marks_note(recovery->hand->changes, true);
    }
    if (hr_recovery_offered_count(recovery) > 0) {
        recovery->sender.budget = budget;
        for (uint32_t i = 0; i < recovery->hand->view->peer_count; i++) {
            if (!hr_stream_is_taken(&recovery->hand->streams[i], recovery->sent[i].last)) {
                recovery->sent[i].unacknowledged_at = now;
            }
        }
        review_offers(recovery, now);
    }
    if (now >= recovery->retry_at) {
        recovery->retry_at = 0;
    }
}
