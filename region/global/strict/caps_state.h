/* Caps state: private to the files that implement caps.h. */
#ifndef HR_REGION_GLOBAL_STRICT_CAPS_STATE_H
#define HR_REGION_GLOBAL_STRICT_CAPS_STATE_H

#include "base/bits.h"
#include "base/rng.h"
#include "region/global/strict/caps.h"

#define HR_CAPS_NONE HR_BITS_NONE

/* A node of another region that owns at least one of the partitions there. */
struct hr_caps_partner {
    uint64_t member;
    uint32_t region;
    struct hr_cap_link link;
    hr_ns hot_at;               /* when a counter on this link was last active */
    hr_ns left_at;              /* when it left the cluster; INT64_MAX: it is a member */
    struct hr_caps_loan_flags { /* aggregated over the link's counters */
        bool is_lending;        /* one has a loan */
        bool is_stuck;          /* one has an overdue recall */
    } flags, next_flags;        /* in force, and collected so far in this turn */
    uint32_t lacks;             /* how often it has reported an unknown counter */
};

struct hr_caps_limit {
    struct hr_cap_limit banks[2]; /* caps->bank is the one in force */
    bool is_in[2];
};

/* The last record that gave a region the counter's full identity. Later records carry only its key. */
struct hr_caps_introduction {
    hr_ns at; /* HR_CAP_LONG_AGO: never, to this boot of the partner */
    uint32_t message, boots;
    bool has_arrived;
};

struct hr_caps_counter {
    struct hr_id128 id;
    uint32_t limit;  /* index in caps->limits */
    uint32_t number; /* the limit's number */
    uint32_t epoch;  /* whose rules it follows */
    bool is_cover;
    bool is_hot;    /* active at its last visit */
    hr_ns seen_at;  /* time of the last request or record, in or out */
    hr_ns asked_at; /* time of the last request that a loan could help */
    hr_ns heard_at; /* time of the last record from a peer */
    uint32_t next;  /* in its hash chain or the free list */
    struct hr_caps_introduction introductions[HR_REGIONS_MAX];
    uint32_t lacks[HR_REGIONS_MAX]; /* each partner's `lacks` when the counter last resent its state */
    union {
        struct hr_lend lend;
        struct hr_cover cover;
    };
};

struct hr_caps_ownership {
    hr_ns since; /* HR_CAP_LONG_AGO: not owned */
    bool is_new, has_lost_log;
    hr_ns known_since; /* an unknown bucket may have been spent or lent until then; HR_CAP_LONG_AGO: never */
    hr_ns lost_at;     /* valid if has_lost_log */
    uint64_t log;
};

struct hr_caps {
    struct hr_caps_config config;
    struct hr_caps_host host;
    struct hr_cap_times times;
    uint64_t incarnation;
    hr_ns started_at, tick_at, push_at, sent_at;
    uint32_t epoch, epoch_before, generation, bank;
    bool is_adopted, has_ownership_lease, is_checking, wants_check, omits_bases;
    uint32_t grants_before; /* the highest grant number of any demoted counter */
    uint32_t stopped;       /* a bit for each region that an operator has declared stopped */
    struct hr_rng rng;
    struct hr_caps_limit *limits;
    uint32_t limit_count;
    struct hr_caps_partner *partners;
    uint32_t partner_count;
    struct hr_caps_counter *counters; /* they never move */
    uint32_t counter_count;
    uint32_t fresh, free_head;        /* slots from `fresh` on were never used */
    struct hr_bits used;              /* slots in use; the following are subsets */
    struct hr_bits awake;             /* active: visited in each turn */
    struct hr_bits high;              /* not yet lowered to the epoch's smaller base share */
    struct hr_bits unsaved;           /* may have something to write to the log */
    struct hr_bits due;               /* to be visited soon */
    struct hr_bits turn;              /* still to be visited in this turn */
    uint32_t turn_size;               /* size of `turn` when it began */
    uint32_t rest_at;                 /* cursor over the resting counters */
    uint32_t *visited, visited_count; /* slots visited in this tick */
    uint32_t *heads;                  /* hash chains, by the top bits of the id, so a partition's are adjacent */
    uint32_t head_bits;
    uint16_t *owners; /* by region and partition: index in partners + 1; 0: unknown */
    struct hr_caps_ownership *ownerships;
    uint8_t *message; /* buffer of the message being written */
    struct hr_caps_counts counts;
};

struct hr_cap_context hr_caps_context(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now);

struct hr_caps_partner *hr_caps_partner_of(const struct hr_caps *caps, uint32_t region, uint32_t partition);
struct hr_caps_partner *hr_caps_find_partner(struct hr_caps *caps, uint64_t member);
struct hr_caps_counter *hr_caps_find(const struct hr_caps *caps, uint64_t id_hi);
struct hr_caps_limit *hr_caps_find_limit(const struct hr_caps *caps, uint32_t number);

/* NULL if there is no room, or the host has no share. */
struct hr_caps_counter *hr_caps_promote(struct hr_caps *caps, struct hr_id128 id, struct hr_caps_limit *limit,
                                        hr_ns now);
void hr_caps_demote(struct hr_caps *caps, struct hr_caps_counter *counter);

/* The limit's rules in the previous epoch while the current one is being adopted; else its current rules. */
const struct hr_cap_limit *hr_caps_rules_before(const struct hr_caps *caps, const struct hr_caps_limit *limit);

/* The last window whose usage is unknown here; HR_COVER_NO_LABEL if there is none. */
int64_t hr_caps_forfeits_until(const struct hr_caps_ownership *ownership, bool has_log,
                               const struct hr_cover_when *when, hr_ns now);

/* caps_base.c: how long a loan takes for a counter of the partition. */
uint32_t hr_caps_loan_ms(const struct hr_caps *caps, uint32_t partition, hr_ns now);

/* True if the new epoch raises another region's base share. */
bool hr_caps_raises_others(const struct hr_caps *caps, const int64_t *base_shares_before, const int64_t *base_shares);

static inline bool hr_caps_host_keeps(const struct hr_caps *caps)
{
    return caps->host.keep_window != NULL;
}

/* Advance the links, or a counter, to now and to the epoch in force. */
void hr_caps_advance_links(struct hr_caps *caps, hr_ns now);
void hr_caps_advance(struct hr_caps *caps, struct hr_caps_counter *counter, hr_ns now);

/* Has the counter visited, and its records sent, as soon as possible. */
void hr_caps_make_due(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now);

/* caps_config.c: updates a counter after a new epoch has begun or been adopted. */
void hr_caps_follow_epoch(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_cap_context *context);

/* Removes the counter from `high` once it has lowered its share. It never exceeds that share again. */
void hr_caps_note_lowered(struct hr_caps *caps, const struct hr_caps_counter *counter);

static inline uint32_t hr_caps_place(const struct hr_caps *caps, const struct hr_caps_counter *counter)
{
    return (uint32_t)(counter - caps->counters);
}

#endif
