/* Ballot: how a region agrees on its next partition map. Single-decree Paxos (Lamport 2001), one instance for each
 * version, among the members of the previous version.
 *
 * A proposer asks the members to promise to reject lower ballot numbers. With a majority of promises it asks them to
 * accept its map, or the map with the highest number that any of them has already accepted. A map accepted by a
 * majority is final. A member replies only after its store has the promise or the vote, so a restart forgets nothing.
 * One rule is added to Paxos (quorum.h): a member accepts a map that evicts a node only when its grants to that node
 * have lapsed.
 *
 * A ballot must finish, or the nodes that it affects stay without an ownership lease. So the leader proposes again when
 * members report that they are stuck. If it is bound to a map that evicts, it sets `is_adopted`: members whose grants
 * have not lapsed stop granting, so that they can accept later.
 *
 * Thread: the owner's. Pure. Memory: the struct, about 100 KiB. */
#ifndef HR_REGION_OWNERSHIP_BALLOT_H
#define HR_REGION_OWNERSHIP_BALLOT_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "region/view/partition_map.h"

/* A proposer without a majority gives up after this time, and may try again. */
#define HR_BALLOT_NS_MAX HR_NS_PER_S
#define HR_BALLOT_RESEND_NS (50 * HR_NS_PER_MS)

/* On the wire: never renumbered. */
enum hr_vote_kind {
    HR_VOTE_PREPARE = 1,       /* asks for a promise */
    HR_VOTE_PROMISE = 2,       /* the promise, with the map accepted earlier, if any */
    HR_VOTE_ACCEPT = 3,        /* asks to accept a map */
    HR_VOTE_ACCEPTED = 4,      /* the map was accepted */
    HR_VOTE_REFUSED = 5,       /* a higher number was promised, or grants have not lapsed */
    HR_VOTE_PARTITION_MAP = 6, /* announces an agreed map */
};

/* The body of an HR_PEER_MESSAGE_OWNERSHIP. */
struct hr_vote {
    enum hr_vote_kind kind;
    uint64_t cluster_id, version; /* of the proposed or announced map */
    uint64_t number;              /* the ballot number; 0 for an announcement */
    uint64_t accepted;            /* PROMISE: the number accepted earlier, or 0. REFUSED: the number promised */
    bool is_adopted;              /* ACCEPT: the proposer is bound to this map by an earlier vote */
    struct hr_span map;           /* encoded; empty if the kind has none */
};

/* version 1, kind 1, adopted 1, cluster id 8, version 8, number 8, accepted 8, partition map */
#define HR_VOTE_HEAD_BYTES 35
#define HR_VOTE_BYTES_MAX (HR_VOTE_HEAD_BYTES + HR_PARTITION_MAP_BYTES_MAX)

size_t hr_vote_encode(const struct hr_vote *vote, uint8_t out[HR_VOTE_BYTES_MAX]);

/* HR_E_CORRUPT: too short, an unknown kind, or a missing or unexpected map. The map itself is not checked. */
HR_MUST enum hr_err hr_vote_decode(struct hr_span body, struct hr_vote *ret_vote);

enum hr_ballot_phase { HR_BALLOT_IDLE, HR_BALLOT_PREPARING, HR_BALLOT_ACCEPTING };

struct hr_ballot {
    /* acceptor, stored */
    uint64_t promised, accepted;  /* ballot numbers; 0: none */
    struct hr_partition_map vote; /* the accepted map */
    /* acceptor, not stored */
    hr_node_set suspended; /* nodes that get no grants until the ballot is over */
    hr_ns accepted_at;
    /* proposer */
    enum hr_ballot_phase phase;
    uint64_t number, seen; /* its own ballot number; the highest one seen */
    hr_node_set answered, refused;
    uint64_t best; /* the highest accepted number in any promise */
    bool is_adopted;
    hr_ns began_at, resend_at;
    struct hr_partition_map proposal;
};

/* Starts afresh after a map was agreed. */
void hr_ballot_reset(struct hr_ballot *ballot);

/* --- acceptor --- */

/* True if the number is promised, by this call or an earlier one. */
bool hr_ballot_promise(struct hr_ballot *ballot, uint64_t number);

/* Accepts the map under that number; false if it refuses. lapsed: members of the current map whose grants have
 * lapsed. */
bool hr_ballot_accept(struct hr_ballot *ballot, uint64_t number, const struct hr_partition_map *map, bool is_adopted,
                      hr_node_set lapsed, hr_ns now);

/* The nodes that must get no grants, because the open ballot affects them. */
hr_node_set hr_ballot_denied(const struct hr_ballot *ballot);

/* --- proposer: node `self` of the map `in_force` --- */

/* Starts a ballot for ballot->proposal, which the caller has filled in, with a number above all seen. */
void hr_ballot_begin(struct hr_ballot *ballot, uint8_t self, hr_ns now);

/* Records a promise; *vote is the map that it carries, if any. True if a majority has promised: the accept phase
 * begins. */
bool hr_ballot_promised(struct hr_ballot *ballot, const struct hr_partition_map *in_force, uint8_t from,
                        const struct hr_vote *promise, const struct hr_partition_map *vote, hr_node_set gone);

/* Records an acceptance. True if a majority has accepted ballot->proposal, which is then agreed. */
bool hr_ballot_accepted(struct hr_ballot *ballot, const struct hr_partition_map *in_force, uint8_t from,
                        uint64_t number, hr_node_set gone);

void hr_ballot_refused(struct hr_ballot *ballot, uint8_t from, uint64_t promised);

/* True if the request must be resent to members that have not answered. Abandons a ballot that has timed out. */
bool hr_ballot_resend_is_due(struct hr_ballot *ballot, hr_ns now);

#endif
