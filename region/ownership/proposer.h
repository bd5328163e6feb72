/* Proposer: takes one proposal through a ballot (ballot.h). Its state is the proposer's half of the voter's ballot, and
 * it gets this node's own promise and vote from that voter.
 *
 * Where a function returns true, a majority has accepted ballot.proposal, and the caller must adopt it.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_OWNERSHIP_PROPOSER_H
#define HR_REGION_OWNERSHIP_PROPOSER_H

#include "region/ownership/voter.h"

/* Starts a ballot for ballot.proposal, which the caller has filled in. */
void hr_proposer_begin(struct hr_voter *voter, hr_ns now);

/* Asks the members that have not answered, if that is due. */
void hr_proposer_ask(struct hr_voter *voter, hr_ns now);

/* A PROMISE, ACCEPTED or REFUSED of that node. `map` is what a promise carries, if anything. */
HR_MUST bool hr_proposer_receive(struct hr_voter *voter, uint8_t from, const struct hr_vote *vote,
                                 const struct hr_partition_map *map, hr_ns now);

/* Lets the voter reply (hr_voter_reply), and takes the reply if it is for this node. */
HR_MUST bool hr_proposer_poll(struct hr_voter *voter, hr_ns now);

#endif
