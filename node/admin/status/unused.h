/* Unused limits: those that have applied to no request of the region since they were last changed.
 *
 * A node sees only some of the region's requests. So once it finds a limit unused after HR_UNUSED_REQUESTS_MIN of them,
 * it asks the other members, and names the limit only if all that run have reported the same. A question is a report
 * too. Messages may be lost, duplicated or late: questions are repeated, and a limit that has applied stays so.
 *
 * Message (HR_PEER_MESSAGE_UNUSED), little-endian: 1 for a question or 0, a digest of the sender's limits (8 bytes),
 * the requests that it has decided under them (8), and a bit for each limit in the order of their ids: it has applied.
 *
 * Thread: one at a time. Memory: the struct, zero-filled but for its config; the heap for the limits. */
#ifndef HR_NODE_ADMIN_STATUS_UNUSED_H
#define HR_NODE_ADMIN_STATUS_UNUSED_H

#include "base/span.h"
#include "gossip/swim/member.h"
#include "limiter/policy/limit.h"

struct hr_unused_config {
    const struct hr_members *members; /* NULL: the node is alone */
    void (*send)(void *user, uint64_t to, struct hr_span message);
    void *user;
};

struct hr_watched_limit {
    uint64_t id;              /* a digest of its definition and the policy */
    uint64_t requests_before; /* that this node had decided when the limit got this definition */
    uint32_t generation;      /* the limiter's first in which it may have had it */
    uint32_t index;           /* in the set */
    bool has_applied;         /* at any node */
};

struct hr_unused_report {
    uint64_t member, requests; /* member 0: there is none for the present limits */
};

struct hr_unused {
    struct hr_unused_config config;
    uint64_t requests;               /* that this node has decided; the caller updates it, and `has_applied` */
    struct hr_watched_limit *limits; /* sorted by id */
    uint32_t count;
    uint64_t digest, requests_before;                /* of all limits together */
    uint32_t turn;                                   /* the member that was last asked in turn */
    struct hr_unused_report reports[HR_MEMBERS_MAX]; /* by member index */
};

void hr_unused_deinit(struct hr_unused *unused);

/* Takes over the array, which is from the heap and has at most HR_LIMITS_MAX entries. A limit whose id is known keeps
 * its state. `requests_before` is the number of requests that this node had decided at the load. */
void hr_unused_load(struct hr_unused *unused, struct hr_watched_limit *limits, uint32_t count,
                    uint64_t requests_before);

/* Call regularly. If a limit seems unused, asks each member that has not reported, and one of the others. */
void hr_unused_ask(struct hr_unused *unused);

/* A malformed message changes nothing. */
void hr_unused_receive(struct hr_unused *unused, uint64_t from, struct hr_span message);

/* The requests that the region's other running members have reported. False: one has not, or has other limits. */
bool hr_unused_region_requests(const struct hr_unused *unused, uint64_t *ret_requests);

/* The requests to none of which the limit has applied, if those are many; else 0. */
uint64_t hr_unused_requests_of(const struct hr_unused *unused, const struct hr_watched_limit *limit,
                               uint64_t region_requests);

#endif
