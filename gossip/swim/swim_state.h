/* The state and functions shared by the files that implement swim.h. Each file calls only those listed before it, and
 * swim.c calls all. */
#ifndef HR_GOSSIP_SWIM_SWIM_STATE_H
#define HR_GOSSIP_SWIM_SWIM_STATE_H

#include <stdint.h>

#include "gossip/swim/swim.h"
#include "gossip/swim/swim_wire.h"

#define HR_SWIM_HELPERS_MAX 3  /* asked when a direct ping is not answered */
#define HR_SWIM_ACCUSERS_MAX 4 /* the first, and three confirmations */
#define HR_SWIM_HEALTH_MAX 4   /* timeouts at most five times as long */
#define HR_SWIM_RELAYS_MAX 64  /* concurrent indirect probes for other members */
#define HR_SWIM_EVENTS_MAX 64
#define HR_SWIM_ANSWERS_MAX 16        /* whole tables, and notices to namesakes, sent in one near period */
#define HR_SWIM_PROBE_BYTES_MAX 1400  /* with its envelope, almost always one Ethernet frame */
#define HR_SWIM_TABLE_BYTES_MAX 16384 /* one part of a table */

/* Local state for a member, besides its table entry. */
struct hr_swim_peer {
    bool is_near;     /* in this node's region */
    bool is_news[2];  /* its state is still to be spread: to far members (0), to near ones (1) */
    bool is_mine;     /* this node itself suspects it */
    uint8_t sends[2]; /* how often it was sent */
    uint8_t accuser_count;
    uint64_t accusers[HR_SWIM_ACCUSERS_MAX];
    hr_ns suspected_at;
    uint64_t conflict_boot; /* the boot for which a name conflict was reported */
};

enum hr_swim_stage {
    HR_SWIM_IDLE,     /* no probe is open */
    HR_SWIM_DIRECT,   /* pinged */
    HR_SWIM_INDIRECT, /* helpers were asked to ping it */
};

struct hr_swim_rotation {
    struct hr_swim_pace pace;
    uint32_t *order; /* members by index, in random order */
    uint32_t count, next;
    uint32_t urgent; /* a suspect to probe next, out of turn */
    enum hr_swim_stage stage;
    uint32_t target, seq;
    uint32_t asked, nacks;
    hr_ns ask_at, period_at; /* when helpers are asked; when the period ends */
    hr_ns question_at;       /* when suspects are pinged again; INT64_MAX: there are none */
};

struct hr_swim_relay {
    uint64_t asker; /* 0: free */
    uint64_t target;
    uint32_t asker_seq, seq;
    hr_ns nack_at, ends_at;
    bool is_nacked;
};

struct hr_swim {
    struct hr_members members;
    struct hr_swim_peer *peers; /* parallel to members.all */
    struct hr_outbox *outbox;
    struct hr_swim_timings timings;
    struct hr_swim_rotation near, far;
    struct hr_swim_relay relays[HR_SWIM_RELAYS_MAX];
    uint32_t relay_end; /* past the last relay that may be in use; usually 0 */
    struct hr_rng rng;
    uint32_t seq;
    uint32_t news_count[2]; /* for far members, for near ones */
    uint32_t suspect_count;
    uint32_t answers_left; /* in this near period */
    uint32_t retry_cursor; /* the member after the last dead one that was tried */
    bool has_begun, has_contact, is_usurped, is_outlived;
    char usurper[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    hr_ns retry_at, exchange_at, exchange_wait_ns;
    hr_ns deadline; /* a real time, never 0 for "now": a tick after it takes the difference for a pause */
    struct hr_swim_event events[HR_SWIM_EVENTS_MAX];
    uint32_t event_first, event_count;
    struct hr_swim_counts counts;
    bool has_new_seeds; /* the next tick contacts them */
    uint32_t seed_count;
    char seeds[HR_SWIM_SEEDS_MAX][HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    uint32_t region_count;
    char regions[HR_SWIM_REGIONS_MAX][HR_MEMBER_NAME_BYTES_MAX + 1];
    struct hr_swim_stranger stranger;
    uint8_t *message; /* buffer for one outgoing message */
    bool hears_region;
    uint32_t skipped_probes; /* near periods since the last probe */
};

static inline struct hr_member *hr_swim_self(struct hr_swim *swim)
{
    return &swim->members.all[swim->members.self];
}

/* False if this node runs as level 6. */
static inline bool hr_swim_states_levels(const struct hr_swim *swim)
{
    return swim->members.all[swim->members.self].level != 0;
}

/* swim_news.c: sends messages, with piggybacked news. */
void hr_swim_spread(struct hr_swim *swim, uint32_t index);
/* Includes this node. */
uint32_t hr_swim_live_count(const struct hr_swim *swim, bool near_only);
/* A uniformly random live member other than this node and `but`. HR_MEMBER_NONE: there is none. */
uint32_t hr_swim_pick_live(struct hr_swim *swim, bool near_only, uint32_t but);
/* Appends a rumor to `count` others. False if it does not fit with their levels; the writer is then unchanged. */
bool hr_swim_append_rumor(struct hr_le_writer *writer, const struct hr_rumor *rumor, uint16_t count);
/* Ends a message whose rumors are about these members. */
void hr_swim_append_levels(struct hr_swim *swim, struct hr_le_writer *writer, const uint32_t *members, uint16_t count);
/* Sends a message with as much news as fits. If `about` is not HR_MEMBER_NONE, that member and this node come first,
 * with their metadata. */
void hr_swim_send(struct hr_swim *swim, uint32_t to, const struct hr_swim_head *head, uint32_t about);
/* The same, to whichever node is at the address. */
void hr_swim_send_to_address(struct hr_swim *swim, struct hr_span address, const struct hr_swim_head *head,
                             uint32_t about);
/* Sends to a member, on both channels if it is near: after a short outage either channel may reconnect first. */
void hr_swim_put_both(struct hr_swim *swim, uint32_t to, size_t bytes);
void hr_swim_ping(struct hr_swim *swim, uint32_t to, uint32_t seq);

/* swim_exchange.c: compares whole tables, and contacts seeds and dead members. */
void hr_swim_step_exchange(struct hr_swim *swim, hr_ns now);
void hr_swim_exchange_soon(struct hr_swim *swim, hr_ns now);
void hr_swim_take_hello(struct hr_swim *swim, uint32_t from, uint64_t digest);
void hr_swim_take_table(struct hr_swim *swim, uint32_t from, const struct hr_swim_head *head);

/* swim_merge.c: changes the member table, and follows up suspicions. */
void hr_swim_merge(struct hr_swim *swim, const struct hr_rumor *rumor, hr_ns now);
bool hr_swim_notify_outlived(struct hr_swim *swim, const struct hr_rumor *rumor); /* False: its boot is not outdated */
uint32_t hr_swim_add(struct hr_swim *swim, const struct hr_rumor *rumor);         /* HR_MEMBER_NONE: no room */
void hr_swim_merge_level(struct hr_swim *swim, uint32_t index, uint64_t generation, uint8_t level);
hr_ns hr_swim_suspicion_end(const struct hr_swim *swim, uint32_t index);
void hr_swim_expire_suspicions(struct hr_swim *swim, hr_ns now);
void hr_swim_question_again(struct hr_swim *swim, struct hr_swim_rotation *rotation, hr_ns now);
void hr_swim_lower_health(struct hr_swim *swim, uint32_t by);

/* swim_probe.c: probes members. */
void hr_swim_begin_probes(struct hr_swim *swim, hr_ns now);
void hr_swim_step_probes(struct hr_swim *swim, hr_ns now);
void hr_swim_postpone_probes(struct hr_swim *swim, hr_ns late_ns);
hr_ns hr_swim_probes_deadline(const struct hr_swim *swim);
void hr_swim_take_ping_req(struct hr_swim *swim, uint32_t from, const struct hr_swim_head *head, hr_ns now);
void hr_swim_take_ack(struct hr_swim *swim, uint32_t seq);
void hr_swim_take_nack(struct hr_swim *swim, uint32_t seq);

#endif
