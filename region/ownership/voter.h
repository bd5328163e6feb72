/* Voter: this node as an acceptor of Paxos (ballot.h). It promises and accepts, replies once its store has the vote,
 * and sends the current map to peers that lack it.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_VOTER_H
#define HR_REGION_OWNERSHIP_VOTER_H

#include "region/ownership/grants.h"
#include "region/view/save_marks.h"

struct hr_voter {
    const struct hr_view *view;
    struct hr_save_marks *changes;
    struct hr_grants *grants;
    struct hr_owed_vote { /* a reply that waits for the store */
        bool is_owed;
        uint8_t to; /* a node of the current map */
        enum hr_vote_kind kind;
        uint64_t number, change;
    } owed;
    uint64_t forgetful_version; /* the node abstains while this version is current, */
    hr_ns forgetful_until;      /* at most until this time: it may have cast a vote that it has forgotten */
    hr_ns promised_until;       /* when the proposer of the last promise gives up, at the latest */
    struct hr_ballot ballot;
    uint8_t message[HR_VOTE_BYTES_MAX];
};

bool hr_voter_may_vote(const struct hr_voter *voter, hr_ns now);

/* True if the voter has accepted a map, and the ballot has not finished in time. */
bool hr_voter_is_stuck(const struct hr_voter *voter, hr_ns now);

/* True unless a ballot may still be decided. A promise outlasts its ballot if the proposer dropped its plan. */
bool hr_voter_is_idle(const struct hr_voter *voter, hr_ns now);

/* Handle a request of the node `to`, which may be this one. False: it is refused; a peer is sent the refusal. */
bool hr_voter_promise(struct hr_voter *voter, uint8_t to, uint64_t number, hr_ns now);
bool hr_voter_accept(struct hr_voter *voter, uint8_t to, uint64_t number, const struct hr_partition_map *map,
                     bool is_adopted, hr_ns now);

/* Sends the reply that was waiting, if the store has its vote. True if the reply is for this node's own proposer: it is
 * then written to *ret_own instead. */
bool hr_voter_reply(struct hr_voter *voter, struct hr_vote *ret_own);

/* Ends the ballot, just before `next` replaces the current map. `next` is NULL if the node forgets its map. */
void hr_voter_end_ballot(struct hr_voter *voter, const struct hr_partition_map *next, hr_ns now);

/* Sends a message of the ballot on the next map. `map` is NULL if its kind carries none. */
void hr_voter_send(struct hr_voter *voter, const struct hr_peer *peer, struct hr_vote vote,
                   const struct hr_partition_map *map);

/* Sends the current map, unless the peer was sent one a moment ago. */
void hr_voter_push_map(struct hr_voter *voter, struct hr_peer *peer, hr_ns now);

#endif
