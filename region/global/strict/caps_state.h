/* Caps state: what the files of the caps share. Nobody else includes this. */
#ifndef HR_REGION_GLOBAL_STRICT_CAPS_STATE_H
#define HR_REGION_GLOBAL_STRICT_CAPS_STATE_H

#include "base/bits.h"
#include "base/rng.h"
#include "region/global/strict/caps.h"

#define HR_CAPS_NONE HR_BITS_NONE

/* A partner: a node of another region that owns something there which this node owns here. */
struct hr_caps_partner {
    uint64_t member;
    uint32_t region;
    struct hr_cap_link link;
    hr_ns hot_at;         /* when a counter on it was hot last */
    struct hr_caps_word { /* what the counters on it say */
        bool is_lending;  /* one has lent something */
        bool is_stuck;    /* ... which it has recalled in vain */
    } word, next_word;    /* in force; and of those that were looked at in this turn */
    uint32_t lacks;       /* how often it has said that it does not know a counter */
};

struct hr_caps_limit {
    struct hr_cap_limit banks[2]; /* the one in force is caps->bank */
    bool is_in[2];
};

/* The last word by which a region was told what the counter is; later ones name it only. */
struct hr_caps_introduction {
    hr_ns at; /* HR_CAP_LONG_AGO: never to this life of the partner */
    uint32_t message, boots;
    bool has_arrived;
};

struct hr_caps_counter {
    struct hr_id128 id;
    uint32_t limit;  /* place in caps->limits */
    uint32_t number; /* ... and its name */
    uint32_t epoch;  /* by whose rules it goes */
    bool is_cover;
    bool is_hot;    /* when it was looked at last */
    hr_ns seen_at;  /* when anything came or went for it */
    hr_ns asked_at; /* when a request last came that lending could help */
    hr_ns heard_at; /* when a peer last told of it */
    uint32_t next;  /* of its chain, or of the free places */
    struct hr_caps_introduction introductions[HR_REGIONS_MAX];
    uint32_t lacks[HR_REGIONS_MAX]; /* of its partners, as far as it has told them all again */
    union {
        struct hr_lend lend;
        struct hr_cover cover;
    };
};

struct hr_caps_ownership {
    hr_ns since; /* HR_CAP_LONG_AGO: not this node's */
    bool is_new, is_forgetful;
    hr_ns known_since; /* a bucket that is not known here may have been spent or lent then; HR_CAP_LONG_AGO: never */
    hr_ns forgot_at;   /* where it is forgetful */
    uint64_t log;
};

struct hr_caps {
    struct hr_caps_config config;
    struct hr_caps_host host;
    struct hr_cap_times times;
    uint64_t incarnation;
    hr_ns started_at, tick_at, push_at, sent_at;
    uint32_t epoch, generation, bank;
    bool is_adopted, is_seated, is_checking;
    uint32_t grants_before; /* the highest grant number of any demoted counter */
    uint32_t stopped;       /* a bit for each region that an operator has declared stopped */
    struct hr_rng rng;
    struct hr_caps_limit *limits;
    uint32_t limit_count;
    struct hr_caps_partner *partners;
    uint32_t partner_count;
    struct hr_caps_counter *counters; /* each stays in its place */
    uint32_t counter_count;
    uint32_t fresh, free_head;      /* places from `fresh` on were never taken */
    struct hr_bits used;            /* the places of all; and among them of those ... */
    struct hr_bits awake;           /* with which something goes on: looked at in each turn */
    struct hr_bits high;            /* that have not yet come down to the epoch's smaller home */
    struct hr_bits unsaved;         /* that may have something for the log */
    struct hr_bits due;             /* that are to be looked at soon */
    struct hr_bits turn;            /* that are still to be looked at in this turn */
    uint32_t turn_size;             /* how many were */
    uint32_t rest_at;               /* the place that is next among those which rest */
    uint32_t *looked, looked_count; /* places of those that are looked at now */
    uint32_t *heads;                /* of chains, by the first bits of the id: a partition's stand together */
    uint32_t head_bits;
    uint16_t *owners; /* by region and partition: place in partners + 1; 0: nobody is known */
    struct hr_caps_ownership *ownerships;
    uint8_t *message; /* being written */
    struct hr_caps_counts counts;
};

/* Everything about one counter at one instant. */
struct hr_caps_at {
    struct hr_cap_link *links[HR_REGIONS_MAX];
    struct hr_lend_context lend;
    struct hr_cover_context cover;
};
void hr_caps_at(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now, struct hr_caps_at *ret_at);

struct hr_caps_partner *hr_caps_partner_of(const struct hr_caps *caps, uint32_t region, uint32_t partition);
struct hr_caps_counter *hr_caps_find(const struct hr_caps *caps, uint64_t id_hi);
struct hr_caps_limit *hr_caps_find_limit(const struct hr_caps *caps, uint32_t number);

/* The counters of a partition, one after another; NULL: the first, or no more. O(those). */
struct hr_caps_counter *hr_caps_next_of(const struct hr_caps *caps, uint32_t partition,
                                        const struct hr_caps_counter *after);

/* Begins to look after a counter. NULL: no room, or the host has no share. */
struct hr_caps_counter *hr_caps_attach(struct hr_caps *caps, struct hr_id128 id, struct hr_caps_limit *limit,
                                       hr_ns now);
void hr_caps_let_go(struct hr_caps *caps, struct hr_caps_counter *counter);

/* The limit as it was in the epoch before while that still matters, else as it is. */
const struct hr_cap_limit *hr_caps_rules_before(const struct hr_caps *caps, const struct hr_caps_limit *limit);

/* The last window of which it is not known here what was spent; HR_COVER_NO_LABEL: none. */
int64_t hr_caps_forfeits_until(const struct hr_caps_ownership *ownership, bool has_log,
                               const struct hr_cover_when *when, hr_ns now);

/* caps_home.c: how long a loan takes for a counter of the partition. */
uint32_t hr_caps_loan_ms(const struct hr_caps *caps, uint32_t partition, hr_ns now);

/* ... and whether a new epoch raises another region's home. */
bool hr_caps_raises_others(const struct hr_caps *caps, const int64_t *base_shares_before, const int64_t *base_shares);

static inline bool hr_caps_host_keeps(const struct hr_caps *caps)
{
    return caps->host.keep_window != NULL;
}

/* Brings links and a counter to now, and to the epoch in force. */
void hr_caps_advance_links(struct hr_caps *caps, hr_ns now);
void hr_caps_advance(struct hr_caps *caps, struct hr_caps_counter *counter, hr_ns now);

/* The counter moves, and tells, at the next turn. */
void hr_caps_make_due(struct hr_caps *caps, const struct hr_caps_counter *counter, hr_ns now);

/* caps_config.c: another epoch has begun since the counter was looked at, or all have gone on to this one. */
void hr_caps_follow_epoch(struct hr_caps *caps, struct hr_caps_counter *counter, const struct hr_caps_at *at);

/* ... and whether it has come down to it. Whoever has goes on as it likes: all that it does is within that. */
void hr_caps_note_height(struct hr_caps *caps, const struct hr_caps_counter *counter);

static inline uint32_t hr_caps_place(const struct hr_caps *caps, const struct hr_caps_counter *counter)
{
    return (uint32_t)(counter - caps->counters);
}

#endif
