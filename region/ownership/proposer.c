#include "region/ownership/proposer.h"

#include "base/assert.h"

/* The proposer abandons its own plan if it cannot win, or if its own voter refuses it. A map that an earlier vote binds
 * it to is pursued until the ballot times out. */
static void take_refusal(struct hr_voter *voter, uint8_t from, uint64_t promised)
{
    const struct hr_view *view = voter->view;
    struct hr_ballot *ballot = &voter->ballot;
    hr_ballot_refused(ballot, from, promised);
    hr_node_set rest = hr_partition_map_all(&view->map) & ~ballot->refused;
    if (!ballot->is_adopted && (from == view->self || !hr_view_is_majority(view, rest))) {
        ballot->phase = HR_BALLOT_IDLE;
    }
}

static void accept_own(struct hr_voter *voter, hr_ns now)
{
    const struct hr_ballot *ballot = &voter->ballot;
    hr_assert(ballot->phase == HR_BALLOT_ACCEPTING);
    if (!hr_voter_accept(voter, voter->view->self, ballot->number, &ballot->proposal, ballot->is_adopted, now)) {
        take_refusal(voter, voter->view->self, ballot->promised);
    }
}

bool hr_proposer_receive(struct hr_voter *voter, uint8_t from, const struct hr_vote *vote,
                         const struct hr_partition_map *map, hr_ns now)
{
    const struct hr_view *view = voter->view;
    hr_assert(from < view->map.count);
    if (vote->kind == HR_VOTE_ACCEPTED) {
        return hr_ballot_accepted(&voter->ballot, &view->map, from, vote->number, view->gone);
    }
    if (vote->kind == HR_VOTE_REFUSED) {
        take_refusal(voter, from, vote->accepted);
    } else if (hr_ballot_promised(&voter->ballot, &view->map, from, vote, map, view->gone)) {
        voter->ballot.resend_at = now;
        accept_own(voter, now);
    }
    return false;
}

bool hr_proposer_poll(struct hr_voter *voter, hr_ns now)
{
    struct hr_vote own;
    if (!hr_voter_reply(voter, &own)) {
        return false;
    }
    if (own.kind == HR_VOTE_PROMISE) {
        voter->ballot.resend_at = now;
    }
    return hr_proposer_receive(voter, voter->view->self, &own, &voter->ballot.vote, now);
}

void hr_proposer_begin(struct hr_voter *voter, hr_ns now)
{
    const struct hr_view *view = voter->view;
    struct hr_ballot *ballot = &voter->ballot;
    hr_assert(ballot->phase == HR_BALLOT_IDLE);
    hr_assert(ballot->proposal.cluster_id == view->map.cluster_id);
    hr_assert(ballot->proposal.version == view->map.version + 1);
    hr_ballot_begin(ballot, view->self, now);
    if (!hr_voter_promise(voter, view->self, ballot->number, now)) {
        take_refusal(voter, view->self, ballot->promised);
    }
    bool is_agreed = hr_proposer_poll(voter, now);
    hr_assert(!is_agreed);
}

/* The proposer's own promise is stored before it asks others, so that it never reuses a ballot number. */
void hr_proposer_ask(struct hr_voter *voter, hr_ns now)
{
    struct hr_ballot *ballot = &voter->ballot;
    bool is_preparing = ballot->phase == HR_BALLOT_PREPARING;
    bool has_self = (ballot->answered & hr_node_bit(voter->view->self)) != 0;
    if (!hr_ballot_resend_is_due(ballot, now) || (is_preparing && !has_self)) {
        return;
    }
    if (!has_self && !voter->owed.is_owed) {
        accept_own(voter, now); /* it refused earlier */
    }
    const struct hr_vote request = {.kind = is_preparing ? HR_VOTE_PREPARE : HR_VOTE_ACCEPT,
                                    .number = ballot->number,
                                    .is_adopted = !is_preparing && ballot->is_adopted};
    for (uint8_t i = 0; i < voter->view->map.count; i++) {
        const struct hr_peer *peer = hr_view_peer(voter->view, i);
        if (peer != NULL && !(ballot->answered & hr_node_bit(i))) {
            hr_voter_send(voter, peer, request, is_preparing ? NULL : &ballot->proposal);
        }
    }
}
