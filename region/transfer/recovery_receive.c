/* Merges the counters of former owners in their turn, and closes the failovers that they account for. */
#include "region/transfer/recovery_state.h"

/* The counters know their change since the latest open failover only. That includes the changes of later owners that
 * are merged, so those prove nothing if they send again. A holder of an earlier release records no failover. */
static enum hr_proof proof_of(const struct hr_recovery *recovery, struct hr_hand_head head)
{
    const struct hr_estimates *estimates = hr_recovery_estimates(recovery, head.partition);
    const struct hr_case failover = hr_estimates_failover(estimates, head.partition);
    if (head.epoch == 0 || estimates->has_crashed) {
        return HR_PROOF_NONE;
    }
    if (failover.is_open && failover.version == head.epoch) {
        return (head.flags & HR_HAND_COMPLETE) != 0 ? HR_PROOF_COMPLETE : HR_PROOF_PREDATES;
    }
    const uint32_t last_epoch = hr_estimates_turn(estimates, head.partition, head.epoch).last_epoch;
    bool is_unrecorded = last_epoch < head.epoch && head.epoch <= recovery->failed_epochs[head.partition];
    return is_unrecorded ? HR_PROOF_PREDATES : HR_PROOF_NONE;
}

/* False if the sender's quotas must wait for those of a later owner, or are for another step. */
static bool take_turn(struct hr_recovery *recovery, struct hr_hand_head head)
{
    struct hr_estimates *estimates = hr_recovery_estimates(recovery, head.partition);
    const struct hr_merge_turn turn = hr_estimates_turn(estimates, head.partition, head.epoch);
    if ((head.flags & HR_HAND_COMPLETE) == 0 && (turn.step > HR_MERGE_ONLY || turn.ahead > 0)) {
        hr_estimates_give_up_earlier(estimates, head.partition);
        return true;
    }
    return turn.ahead == 0 && ((head.flags & HR_HAND_CHANGE) != 0) == (turn.step == HR_MERGE_CHANGE);
}

/* True if this node has lost the partition too, right after the sender, and has not begun to send it. Its counters then
 * take the sender's as they would have while it was the holder. */
static bool is_second_owner(const struct hr_recovery *recovery, struct hr_hand_head head)
{
    const uint32_t p = head.partition;
    if (recovery->states[p] != HR_RECOVERY_UNSENT || (recovery->is_begun && recovery->partition == p) ||
        !hr_recovery_is_complete(recovery, p) ||
        (head.flags & (HR_HAND_COMPLETE | HR_HAND_CHANGE)) != HR_HAND_COMPLETE) {
        return false;
    }
    const struct hr_merge_turn own = hr_recovery_turn(recovery, p);
    const struct hr_merge_turn theirs = hr_estimates_turn(hr_recovery_estimates(recovery, p), p, head.epoch);
    return theirs.step == HR_MERGE_ONLY && own.step == HR_MERGE_COUNT && theirs.ahead == own.ahead + 2;
}

/* A sender that has crashed brings all but its last changes. One without any proof leaves its failover open, if there
 * is one, and marks just the counters that it raises. */
static void end_merge(struct hr_recovery *recovery, struct hr_hand_head head, bool has_all, struct hr_now now)
{
    struct hr_estimates *estimates = hr_recovery_estimates(recovery, head.partition);
    struct hr_limiter *limiter = hr_holdings_limiter(recovery->hand->holdings, head.partition);
    const struct hr_merge_turn turn = hr_estimates_turn(estimates, head.partition, head.epoch);
    const enum hr_proof proof = proof_of(recovery, head);
    if (proof == HR_PROOF_NONE) {
        return;
    }
    if (turn.step == HR_MERGE_NONE || !has_all || turn.last_epoch < recovery->failed_epochs[head.partition]) {
        hr_estimates_mark_partition(estimates, head.partition, HR_LOSS_ANY);
        if (turn.step != HR_MERGE_NONE) {
            hr_estimates_close_failover(estimates, head.partition, HR_LOSS_ANY);
        }
        return;
    }
    if (turn.step == HR_MERGE_CHANGE) {
        hr_limiter_range_begin(limiter, hr_partition_range(head.partition)); /* for the next owner's counts */
    } else if (proof == HR_PROOF_COMPLETE) {
        hr_limiter_range_end_merge(limiter, hr_partition_range(head.partition), now);
    }
    if (turn.step == HR_MERGE_COUNT) {
        hr_estimates_note_counted(estimates, head.partition);
    } else {
        hr_estimates_close_failover(estimates, head.partition,
                                    proof == HR_PROOF_COMPLETE ? HR_LOSS_MEMORY : HR_LOSS_UNFLUSHED);
    }
}

static void receive_counters(struct hr_recovery *recovery, const struct hr_peer *from, struct hr_hand_head head,
                             struct hr_le_reader *body, struct hr_now now)
{
    struct hr_hand *hand = recovery->hand;
    struct hr_recovery_peer *peer = &recovery->peers[from->slot];
    struct hr_limiter *limiter = hr_holdings_limiter(hand->holdings, head.partition);
    const bool holds = hr_holdings_is_open(hand->holdings, head.partition);
    hand->changes->counters_due = now.steady + 1; /* the sender drops them after CONFIRM_NS */
    hand->changes->merged_due = hand->changes->counters_due;
    struct hr_store_key key;
    const struct hr_record record = hr_hand_read_segment(body, &key);
    const enum hr_proof proof = holds ? proof_of(recovery, head) : HR_PROOF_COMPLETE;
    const struct hr_merge_turn turn =
        hr_estimates_turn(hr_recovery_estimates(recovery, head.partition), head.partition, head.epoch);
    const bool is_early = holds && turn.ahead > 0 && !turn.is_midway && (head.flags & HR_HAND_CHANGE) == 0;
    bool is_forgotten;
    enum hr_err err = body->failed ? HR_E_CORRUPT : hr_segment_open(&record, &hand->reader);
    while (err == HR_OK && (err = hr_segment_next(&hand->reader, &hand->counter, &is_forgotten)) == HR_OK) {
        if (is_forgotten || hr_partition_of(hand->counter.id) != head.partition) {
            err = HR_E_CORRUPT;
        } else if (peer->is_in_turn || is_early ||
                   !hr_algorithm_has_calendar((enum hr_algorithm)hand->counter.algorithm)) {
            const struct hr_arrival arrival = {HR_FROM_RETURNING_OWNER,
                                               hr_hand_age(hand, from, hand->counter.saved_at, now.steady),
                                               .counter = &hand->counter,
                                               .proof = proof,
                                               .is_change = (head.flags & HR_HAND_CHANGE) != 0,
                                               .is_early = is_early};
            enum hr_err result = hr_limiter_receive(limiter, &arrival, now);
            hand->left_out += result == HR_E_FULL;
            peer->merged_count += result != HR_E_FULL; /* without its limit it is of no use */
        }
    }
    hand->view->malformed += err == HR_E_CORRUPT;
}

bool hr_recovery_receive(struct hr_recovery *recovery, const struct hr_peer *from, struct hr_hand_head head,
                         struct hr_le_reader *body, struct hr_now now)
{
    struct hr_hand *hand = recovery->hand;
    struct hr_recovery_peer *peer = &recovery->peers[from->slot];
    struct hr_estimates *estimates = hr_recovery_estimates(recovery, head.partition);
    const bool holds = hr_holdings_is_open(hand->holdings, head.partition);
    if (!holds && !is_second_owner(recovery, head)) {
        return true; /* the sender will learn of the newer map, and send it to the next holder */
    }
    if (!hr_peer_is_heard(from, HR_HEARD_NS, now.steady)) {
        return false;
    }
    if (head.kind == HR_HAND_RETURN && hand->replies.apply != NULL) {
        const struct hr_span item = hr_le_read_bytes(body, body->bytes - body->used);
        hand->replies.apply(hand->replies.user, head.partition, item, hr_hand_reply_age(hand, from, item, now.steady),
                            now.steady);
    }
    if (head.epoch == 0 && (recovery->senders[head.partition] == from->id ||
                            (recovery->copied_to[head.partition] >> from->slot & 1) != 0)) {
        return true; /* it has only what it handed over, or a copy of what is here */
    }
    struct hr_limiter *limiter = hr_holdings_limiter(hand->holdings, head.partition);
    if ((head.flags & HR_HAND_FIRST) != 0 || peer->partition != head.partition) {
        peer->partition = head.partition;
        peer->merged_count = 0;
        peer->is_in_turn = true;
    }
    recovery->progress_at = holds ? recovery->progress_at : now.steady;
    if (head.kind == HR_HAND_RETURN) {
        peer->merged_count++;
        return true;
    }
    peer->is_in_turn &= !holds || take_turn(recovery, head);
    if (head.kind == HR_HAND_MERGED) {
        if (!peer->is_in_turn && !hr_hand_send_marks(hand, from)) {
            return false; /* without them the sender may take the acknowledgement for a merge */
        }
        const bool has_all = hr_le_read_u32(body) == peer->merged_count && !body->failed;
        hr_estimates_read_new(estimates, head.partition, body);
        if (peer->is_in_turn && holds) {
            end_merge(recovery, head, has_all, now);
        } else if (peer->is_in_turn && has_all) {
            hr_limiter_range_end_merge(limiter, hr_partition_range(head.partition), now);
            hr_estimates_close_first(estimates, head.partition);
        }
        return true;
    }
    receive_counters(recovery, from, head, body, now);
    return true;
}
