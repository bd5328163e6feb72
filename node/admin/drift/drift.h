/* Drift: finds the members whose tokens, lists, `api` settings or global limits differ from this node's
 * (docs/internals/adr/0084). It only reports.
 *
 * A node asks for a member's digests while it has none of that run or they differ from its own, and asks one further
 * member now and then. A question has the sender's digests too. If the digests of the global limits stay different, it
 * asks for the limits in the buckets that differ, to learn their names. Messages may be lost, duplicated or late.
 *
 * Only members that digest files alike compare (hr_members_share_digests). So a change to what
 * a digest covers needs a new level.
 *
 * Message (HR_PEER_MESSAGE_DRIFT), little-endian: one byte of enum hr_drift_form, and then
 *
 *    ASK_DIGESTS, DIGESTS   a digest (8 bytes) for each topic
 *    ASK_LIMITS             the sender's digest of the limits (8), and the sum of the digests in each bucket (8 each)
 *    LIMITS                 that digest again (8), the sender's own (8), a bit for each bucket that differs (8) and for
 *                           each that is listed (8); then each limit of the latter in the order of the ids: its id (8),
 *                           its digest (8), the length of its name (1) and the name
 *
 * Thread: one at a time. Memory: the struct, zero-filled but for its config; the heap for the limits. */
#ifndef HR_NODE_ADMIN_DRIFT_DRIFT_H
#define HR_NODE_ADMIN_DRIFT_DRIFT_H

#include "base/span.h"
#include "base/units.h"
#include "gossip/swim/member.h"
#include "limiter/policy/limit.h"

#define HR_DRIFT_TICK_NS HR_NS_PER_S

/* A difference is reported once it has lasted longer than a rollout takes. Limits are reloaded together. */
#define HR_DRIFT_FILES_NS (120 * HR_NS_PER_S)
#define HR_DRIFT_LIMITS_NS (5 * HR_NS_PER_S)

#define HR_DRIFT_BUCKETS 64
#define HR_DRIFT_NAMES_MAX 8
#define HR_DRIFT_MESSAGE_BYTES_MAX (32U << 10) /* holds a bucket of the largest set of limits */

/* On the wire: never renumbered. */
enum hr_drift_form { HR_DRIFT_ASK_DIGESTS, HR_DRIFT_DIGESTS, HR_DRIFT_ASK_LIMITS, HR_DRIFT_LIMITS };

enum hr_drift_topic {
    HR_DRIFT_TOKENS,        /* compared among all members */
    HR_DRIFT_LISTS,         /* likewise */
    HR_DRIFT_API,           /* only within a region, since each region has its own gateways */
    HR_DRIFT_GLOBAL_LIMITS, /* only between regions; node/core/placement_check.h compares all limits within one */
    HR_DRIFT_TOPICS
};

/* 0: the node takes no part in the topic. Others may read them on the network, so they must be keyed hashes. */
struct hr_drift_digests {
    uint64_t of[HR_DRIFT_TOPICS];
};

struct hr_drift_limit {
    uint64_t id, digest; /* keyed hashes of its name, and of its whole definition */
    char name[HR_LIMIT_NAME_BYTES_MAX + 1];
};

/* The global limits that a member defines differently, or that only one of the two nodes has. */
struct hr_drift_names {
    uint64_t own_digest, member_digest; /* for which they were found */
    uint32_t count;
    bool has_more;
    char at[HR_DRIFT_NAMES_MAX][HR_LIMIT_NAME_BYTES_MAX + 1];
};

struct hr_drift_peer {
    uint64_t generation; /* of the run that has reported; 0: none has */
    struct hr_drift_digests digests;
    hr_ns heard_at;
    bool differs[HR_DRIFT_TOPICS];
    hr_ns differs_since[HR_DRIFT_TOPICS];
    struct hr_drift_names names;
};

struct hr_drift_config {
    const struct hr_members *members;
    void (*send)(void *user, uint64_t to, struct hr_span message);
    void *user;
};

struct hr_drift {
    struct hr_drift_config config;
    struct hr_drift_digests own;
    struct hr_drift_limit *limits; /* sorted by id */
    uint32_t limit_count;
    uint32_t turn; /* the member that was last asked in turn */
    hr_ns turn_at;
    struct hr_drift_peer peers[HR_MEMBERS_MAX]; /* by member index */
    uint8_t message[HR_DRIFT_MESSAGE_BYTES_MAX];
};

void hr_drift_deinit(struct hr_drift *drift);

/* Takes over the array, which is from the heap. */
void hr_drift_set_limits(struct hr_drift *drift, struct hr_drift_limit *limits, uint32_t count);

/* For any topic but the global limits. */
void hr_drift_set_digest(struct hr_drift *drift, enum hr_drift_topic topic, uint64_t digest);

/* Call every HR_DRIFT_TICK_NS, after setting what has changed. */
void hr_drift_tick(struct hr_drift *drift, hr_ns now);

/* A malformed message changes nothing. */
void hr_drift_receive(struct hr_drift *drift, uint64_t from, struct hr_span message, hr_ns now);

/* The running members to name for a lasting difference. */
struct hr_drift_outliers {
    bool has_majority; /* they differ from most nodes, and may include this one; else they differ from this node */
    uint32_t count;
    uint32_t members[HR_MEMBERS_MAX];
};

/* For any topic but the global limits. */
void hr_drift_find_outliers(const struct hr_drift *drift, enum hr_drift_topic topic,
                            struct hr_drift_outliers *ret_outliers);

/* NULL unless the member runs, and has a lasting difference in its global limits. */
const struct hr_drift_names *hr_drift_differing_limits(const struct hr_drift *drift, uint32_t member);

#endif
