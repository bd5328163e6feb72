#include "region/ownership/voter.h"

#include "base/assert.h"

/* A node that may have forgotten a vote abstains for at most this long. */
#define FORGETFUL_NS (10 * HR_NS_PER_S)
/* A running proposer has finished or abandoned a ballot this long after it began. */
#define BALLOT_OVER_NS (HR_BALLOT_NS_MAX + 4 * HR_BALLOT_RESEND_NS)
/* By then the other nodes have ended an open vote, unless they need this one for it. */
#define STUCK_NS (7 * HR_NS_PER_S)
/* The shortest interval between sending the map to a peer that lacks it. */
#define PUSH_NS (100 * HR_NS_PER_MS)

void hr_voter_send(struct hr_voter *voter, const struct hr_peer *peer, struct hr_vote vote,
                   const struct hr_partition_map *map)
{
    vote.cluster_id = voter->view->map.cluster_id;
    vote.version = voter->view->map.version + (vote.kind != HR_VOTE_PARTITION_MAP);
    vote.map = (struct hr_span){"", 0};
    size_t bytes = hr_vote_encode(&vote, voter->message);
    if (map != NULL) { /* encoded in place, after the header */
        bytes += hr_partition_map_encode(map, voter->message + bytes);
    }
    hr_view_send(voter->view, peer, HR_PEER_MESSAGE_OWNERSHIP, voter->message, bytes);
}

void hr_voter_push_map(struct hr_voter *voter, struct hr_peer *peer, hr_ns now)
{
    hr_assert(voter->view->map.cluster_id != 0);
    if (now >= peer->push_at) {
        peer->push_at = now + PUSH_NS;
        hr_voter_send(voter, peer, (struct hr_vote){.kind = HR_VOTE_PARTITION_MAP}, &voter->view->map);
    }
}

/* True if no vote that this node cast before its start can decide a ballot: every other node has the current map, and
 * has been heard for longer than a ballot lasts, or for STUCK_NS if it has an open vote. A node that lost its store and
 * is a majority by itself need not wait for that, because it is the only voter that counts. */
static bool are_old_votes_void(const struct hr_view *view)
{
    hr_node_set open = hr_partition_map_all(&view->map) & ~view->gone & ~hr_node_bit(view->self);
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (hr_view_is_shared(view, peer) &&
            peer->heard_at - peer->met_at >= (peer->is_stuck ? STUCK_NS : BALLOT_OVER_NS)) {
            open &= ~hr_node_bit(peer->node);
        }
    }
    return open == 0 || (view->has_lost_store && hr_view_is_majority(view, hr_node_bit(view->self)));
}

bool hr_voter_may_vote(const struct hr_voter *voter, hr_ns now)
{
    const struct hr_view *view = voter->view;
    bool is_forgetful =
        view->map.version == voter->forgetful_version && now < voter->forgetful_until && !are_old_votes_void(view);
    return view->self != HR_NODE_NONE && !is_forgetful && !view->is_unconfirmed && !view->is_stopping &&
           (voter->changes->has_store || now - view->started_at > HR_LAPSE_NS);
}

bool hr_voter_is_stuck(const struct hr_voter *voter, hr_ns now)
{
    return voter->ballot.accepted != 0 && now - voter->ballot.accepted_at > HR_BALLOT_NS_MAX / 4;
}

bool hr_voter_is_idle(const struct hr_voter *voter, hr_ns now)
{
    return voter->ballot.accepted == 0 && (voter->ballot.promised == 0 || now >= voter->promised_until);
}

/* Defers a reply until the store has the vote. A repeated request does not delay it further. */
static void owe(struct hr_voter *voter, uint8_t to, enum hr_vote_kind kind, uint64_t number)
{
    const struct hr_owed_vote *owed = &voter->owed;
    hr_assert(number == voter->ballot.promised);
    hr_assert(voter->ballot.accepted <= number);
    if (!owed->is_owed || owed->to != to || owed->kind != kind || owed->number != number) {
        voter->owed = (struct hr_owed_vote){true, to, kind, number, hr_save_marks_note(voter->changes, true)};
    }
}

static bool answer(struct hr_voter *voter, bool agrees, uint8_t to, enum hr_vote_kind kind, uint64_t number)
{
    const struct hr_peer *peer = hr_view_peer(voter->view, to);
    if (agrees) {
        owe(voter, to, kind, number);
    } else if (peer != NULL) {
        const struct hr_vote refusal = {.kind = HR_VOTE_REFUSED, .number = number, .accepted = voter->ballot.promised};
        hr_voter_send(voter, peer, refusal, NULL);
    }
    return agrees;
}

bool hr_voter_promise(struct hr_voter *voter, uint8_t to, uint64_t number, hr_ns now)
{
    voter->promised_until = now + HR_BALLOT_NS_MAX;
    return answer(voter, hr_ballot_promise(&voter->ballot, number), to, HR_VOTE_PROMISE, number);
}

bool hr_voter_accept(struct hr_voter *voter, uint8_t to, uint64_t number, const struct hr_partition_map *map,
                     bool is_adopted, hr_ns now)
{
    bool agrees = hr_ballot_accept(&voter->ballot, number, map, is_adopted, hr_grants_lapsed(voter->grants, now), now);
    hr_assert(!agrees || (map->evicted & ~hr_ballot_denied(&voter->ballot)) == 0);
    hr_grants_note_ballot(voter->grants, &voter->ballot, now);
    return answer(voter, agrees, to, HR_VOTE_ACCEPTED, number);
}

bool hr_voter_reply(struct hr_voter *voter, struct hr_vote *ret_own)
{
    struct hr_owed_vote *owed = &voter->owed;
    if (!owed->is_owed || owed->change > voter->changes->saved) {
        return false;
    }
    owed->is_owed = false;
    uint64_t accepted = owed->kind == HR_VOTE_PROMISE ? voter->ballot.accepted : 0;
    *ret_own = (struct hr_vote){.kind = owed->kind, .number = owed->number, .accepted = accepted};
    const struct hr_peer *peer = hr_view_peer(voter->view, owed->to);
    if (peer != NULL) {
        hr_voter_send(voter, peer, *ret_own, accepted != 0 ? &voter->ballot.vote : NULL);
    }
    return owed->to == voter->view->self;
}

/* A node that receives a map of an unknown cluster may have voted under it before losing its store, unless the
 * membership has just changed. */
void hr_voter_end_ballot(struct hr_voter *voter, const struct hr_partition_map *next, hr_ns now)
{
    if (next != NULL && next->cluster_id != voter->view->map.cluster_id && next->version > 1 &&
        !next->has_other_members) {
        voter->forgetful_version = next->version;
        voter->forgetful_until = (voter->view->has_lost_store ? voter->view->started_at : now) + FORGETFUL_NS;
    }
    hr_ballot_reset(&voter->ballot);
    voter->owed.is_owed = false;
}
