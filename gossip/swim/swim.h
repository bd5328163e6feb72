/* SWIM: cluster membership and failure detection.
 *
 * Each period a node probes the next member: a ping, then pings through three others, then suspicion. A suspect that
 * does not refute it in time is dead. Updates (rumors) are piggybacked on the probes. See Das, Gupta, Motivala 2002,
 * "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol". Local health, the shrinking
 * suspicion timeout, and notifying the suspect first are from Dadgar, Phillips, Currey 2018, "Lifeguard: Local Health
 * Awareness for More Accurate Failure Detection".
 *
 * One membership spans all regions, probed in two rotations: the own region (near) fast, the others (far) slowly. Of
 * two rumors about a member the greater wins, by incarnation and then by state (alive < suspect < dead < left). That is
 * a total order, so views converge regardless of message order and duplicates. Only a member itself raises its
 * incarnation.
 *
 * Dead nodes, and seeds that are not live members, are retried periodically, so a network split heals by itself. Of
 * two nodes with the same region and name, the later boot generation stays, or on a tie the greater address. The other
 * is notified (HR_SWIM_USURPED) and falls silent.
 *
 * Thread: the owner's. Pure. Memory: handed in, hr_swim_bytes(). Time: supplied, the steady clock. */
#ifndef HR_GOSSIP_SWIM_SWIM_H
#define HR_GOSSIP_SWIM_SWIM_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/rng.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"

#define HR_SWIM_SEEDS_MAX 64
#define HR_SWIM_REGIONS_MAX 8
#define HR_SWIM_PERIOD_NS_MAX (60 * HR_NS_PER_S)

/* The timing of one rotation. */
struct hr_swim_pace {
    hr_ns period_ns;
    hr_ns timeout_ns;   /* of a direct ping; below the period */
    hr_ns suspicion_ns; /* the minimum; up to 1.5 times this without confirmations */
};

/* A field of 0 selects the default. */
struct hr_swim_timings {
    struct hr_swim_pace near;   /* members of the own region: 200, 100, 800 ms */
    struct hr_swim_pace far;    /* all others: 1, 0.6, 5 s */
    hr_ns retry_interval_ns;    /* 3 s */
    hr_ns exchange_interval_ns; /* between table comparisons with a random member: 30 s */
};

/* self.level is 0 for this build's protocol level. With 6 the node neither states nor reads levels, like 0.4.0. */
struct hr_swim_config {
    struct hr_member self;       /* incarnation holds the boot generation; init sets id and state */
    uint32_t members_max;        /* including this node; 0: HR_MEMBERS_MAX */
    uint32_t seed_count;         /* up to HR_SWIM_SEEDS_MAX */
    const struct hr_span *seeds; /* gossip addresses, which may include this node's; borrowed during init */
    uint32_t region_count;       /* up to HR_SWIM_REGIONS_MAX; 0: members of any region are admitted */
    struct hr_span regions[HR_SWIM_REGIONS_MAX]; /* admitted besides the own one; borrowed during init */
    uint64_t rng_seed;
    struct hr_swim_timings timings;
};

enum hr_swim_event_kind {
    HR_SWIM_JOINED,    /* a new member, or a new boot of one */
    HR_SWIM_SUSPECTED, /* it does not answer */
    HR_SWIM_RECOVERED, /* it refuted the suspicion, or its death */
    HR_SWIM_DIED,
    HR_SWIM_LEFT,
    HR_SWIM_REFUTED,       /* this node refuted a suspicion */
    HR_SWIM_NAME_CONFLICT, /* two nodes share region, name and boot: the greater gossip address stays */
    HR_SWIM_USURPED,       /* a namesake with a later boot or a greater address replaced this node */
    HR_SWIM_OUTLIVED,      /* peers know a later boot of this node: restart with a generation above `boot` */
    HR_SWIM_TABLE_FULL,    /* a member could not be admitted */
};

struct hr_swim_event {
    enum hr_swim_event_kind kind;
    uint32_t member; /* index; HR_MEMBER_NONE for HR_SWIM_TABLE_FULL */
    uint64_t boot;   /* from the rumor that caused it */
};

struct hr_swim_counts {
    uint64_t probes, failed;     /* probes begun; those unanswered */
    uint64_t suspicions, deaths; /* declared by this node */
    uint64_t tables;             /* whole tables sent */
    uint64_t malformed;          /* messages and rumors */
    uint64_t table_full;         /* members refused for lack of room */
    uint64_t events_lost;        /* overwritten before they were read */
    uint32_t health;             /* Lifeguard's local health multiplier: 0 is healthy; timeouts scale by 1 + health */
};

struct hr_swim;

size_t hr_swim_bytes(const struct hr_swim_config *config);

/* NULL if memory is too small or not 8-byte aligned, or the config is invalid: a generation of 0 or above
 * HR_GENERATION_MAX; a name, region or gossip address that is empty or not printable ASCII; a weight of 0; too many
 * seeds or members; a period above HR_SWIM_PERIOD_NS_MAX or not above its timeout; a level below 6 or above this
 * build's. The outbox is borrowed. */
HR_MUST struct hr_swim *hr_swim_init(const struct hr_swim_config *config, struct hr_outbox *outbox, void *memory,
                                     size_t memory_bytes);

/* The body of an authenticated HR_PEER_MESSAGE_SWIM. */
void hr_swim_receive(struct hr_swim *swim, uint64_t from, struct hr_span body, hr_ns now);

/* Call at or before the deadline. The first call starts the protocol; earlier messages are ignored. */
void hr_swim_tick(struct hr_swim *swim, hr_ns now);
hr_ns hr_swim_deadline(const struct hr_swim *swim);

/* Tells whether the heartbeats of all near members arrive. While they do and there is no rumor to spread, a probe would
 * find nothing new, so only every fifth near period has one. */
void hr_swim_set_hears_region(struct hr_swim *swim, bool hears_region);

/* Announces that this node is leaving. It keeps answering, but stops probing. */
void hr_swim_leave(struct hr_swim *swim, hr_ns now);

/* The operator declares that a dead member will not return: it counts as left, everywhere. A member that is still
 * alive refutes that. HR_E_NOT_FOUND: no member has that name. HR_E_INVALID: it is not dead, or `region` is empty and
 * the name is ambiguous. */
HR_MUST enum hr_err hr_swim_forget(struct hr_swim *swim, struct hr_span region, struct hr_span name, hr_ns now);

const struct hr_members *hr_swim_members(const struct hr_swim *swim);

/* Refusals of nodes from regions that the config does not list: their count, and the last node. */
struct hr_swim_stranger {
    uint64_t count;
    char name[HR_MEMBER_NAME_BYTES_MAX + 1], region[HR_MEMBER_NAME_BYTES_MAX + 1];
};
const struct hr_swim_stranger *hr_swim_stranger(const struct hr_swim *swim);

/* True if this node has seeds other than itself, and no node has ever answered. */
bool hr_swim_is_unanswered(const struct hr_swim *swim);

/* What is known of the seeds. One is recognized by being the gossip address of a live member. */
struct hr_swim_seeds {
    uint32_t count;
    bool has_silent;    /* one is not recognized */
    bool has_first;     /* the first is recognized */
    bool is_first_self; /* the first is this node */
    bool is_unanswered; /* hr_swim_is_unanswered: it may know only members that have written to it */
};
struct hr_swim_seeds hr_swim_seeds(const struct hr_swim *swim);

bool hr_swim_is_first_seed(const struct hr_swim *swim, struct hr_span address);

/* True if peers know a later boot under this node's region and name, and so refuse all its messages. */
bool hr_swim_is_displaced(const struct hr_swim *swim);

/* The gossip address of the node that took this node's region and name; empty if none did. */
const char *hr_swim_usurper(const struct hr_swim *swim);

/* Removes the oldest event. False: there is none. */
bool hr_swim_next_event(struct hr_swim *swim, struct hr_swim_event *ret_event);

struct hr_swim_counts hr_swim_counts(const struct hr_swim *swim);
const char *hr_swim_event_text(enum hr_swim_event_kind kind);

/* Replaces the seeds, which are bounded as in the config. They are contacted at the next tick. */
void hr_swim_set_seeds(struct hr_swim *swim, const struct hr_span *seeds, uint32_t count);

#endif
