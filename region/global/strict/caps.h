/* Caps: this node's side of the protocol between regions. Holds the promoted counters, and reads and writes messages.
 *
 * The hot path spends shares (limiter/strict/share.h) and never waits for another region. A counter within its region's
 * base share needs no state here and no messages: see caps_base.h. A counter is promoted when it runs low
 * (hr_caps_touch) or a peer sends a record about it. It is demoted after a period without activity.
 *
 * A counter's partner in another region is the owner of its partition there (hr_caps_set_owner). All counters with the
 * same partner share one link: one message, one loan lease.
 *
 *    rates (token_bucket, gcra, leaky_bucket)   LEND, on a share
 *    quota, fixed_window                        COVER, on an escrow; the label is the number of the period or window
 *    concurrency, sliding_window                COVER without windows; the host sets the escrow's `used` before touch
 *                                               and tick: slots held, or the estimate rounded up
 *    sliding_log                                refused: a region cannot know what expires from another's log
 *
 * Regions are numbered from 0 in the order of their names. Thread: the shard's. Pure: time and memory are handed in.
 * Effects: messages in the outbox (HR_PEER_MESSAGE_CAPS, channel gossip), and log writes from hr_caps_next_write. */
#ifndef HR_REGION_GLOBAL_STRICT_CAPS_H
#define HR_REGION_GLOBAL_STRICT_CAPS_H

#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "region/global/strict/cap_link.h"
#include "region/global/strict/cap_wire.h"
#include "region/global/strict/cover.h"
#include "region/global/strict/lend.h"
#include "region/partition.h"

/* The holder of the shares. It must outlive the caps. Returned pointers are valid while is_promoted is set. */
struct hr_caps_host {
    void *context;
    /* Find or create the counter's share. NULL if there is no room or no such limit. */
    struct hr_share *(*share)(void *context, struct hr_id128 id, uint32_t limit, hr_ns now);
    struct hr_escrow *(*escrow)(void *context, struct hr_id128 id, uint32_t limit, hr_ns now);
    /* Returns the limit's current window. For a counter without windows, also updates `used`. */
    struct hr_cover_when (*when)(void *context, struct hr_id128 id, uint32_t limit, hr_ns now);

    /* At promotion: reads the window stored in that slot. False if there is none. May be NULL. */
    bool (*load_window)(void *context, struct hr_id128 id, uint32_t limit, uint32_t place,
                        struct hr_cover_snapshot *ret_snapshot);
    /* A host that stores demoted counters sets both of the following, and sizes its shares with caps_base.h. Without
     * them, a count whose units have moved is never demoted. They are called at demotion. may_be_lent: loans may stay
     * in force for one lease time from now. */
    void (*keep_window)(void *context, struct hr_id128 id, uint32_t limit, const struct hr_cover_snapshot *snapshot);
    void (*keep_bucket)(void *context, struct hr_id128 id, uint32_t limit, bool may_be_lent);

    /* The log has all rows of the counter's windows that began after this. INT64_MAX, or NULL: of none. */
    hr_ns (*rows_since)(void *context, struct hr_id128 id);
};

struct hr_caps_config {
    uint32_t region_count, self; /* at most HR_REGIONS_MAX */
    uint32_t counters_max;       /* promoted at one time */
    uint32_t links_max;          /* partners in other regions */
    uint32_t limits_max;
    hr_ns tick, lease;
    uint64_t incarnation; /* greater than in any earlier boot */
    uint64_t log;         /* identity of the log, unchanged while it loses nothing; 0: no log */
    bool is_sole;         /* the previous boot of this node is known to have stopped */
};

/* One global limit, in one epoch. */
struct hr_cap_limit {
    uint32_t number; /* identifies it in all regions and epochs: a hash of its name, key and algorithm */
    bool is_cover;
    struct hr_lend_rule lend;
    struct hr_cover_rule cover;
};

struct hr_caps;

/* Returns NULL while measuring. */
struct hr_caps *hr_caps_init(const struct hr_caps_config *config, const struct hr_caps_host *host, struct hr_bump *bump,
                             hr_ns now);

/* Puts a copy of the limits in force as `epoch` (1 or more). The first call takes effect at once; a later one when
 * every region has lowered its shares to the smaller of both epochs. After a restart, call it with the previous epoch
 * and then with the current one, whose adoption is not known yet.
 * HR_E_PENDING if the previous epoch is still being adopted, or a limit changes its scale (period, or size by a factor
 * of a million) without changing its number. HR_E_RANGE if the epoch is not greater. HR_E_TOO_MANY. */
HR_MUST enum hr_err hr_caps_configure(struct hr_caps *caps, uint32_t epoch, const struct hr_cap_limit *limits,
                                      uint32_t count, hr_ns now);

/* Right after hr_caps_configure: gives a limit that the previous epoch lacks these rules in it. */
void hr_caps_assume_before(struct hr_caps *caps, const struct hr_cap_limit *before);

/* Goes back to the last adopted rules; call hr_caps_configure next. Another region may have adopted the abandoned
 * epoch, so the next must have the same weights. */
void hr_caps_abandon_epoch(struct hr_caps *caps);

/* Demotes every counter, as hr_caps_disown does for a partition. */
void hr_caps_demote_all(struct hr_caps *caps);

/* This node has owned the partition from `since`. is_new: nothing was ever spent there (a new cluster), so its counters
 * start full and without quarantine. `log` is as in the config, for this partition. */
void hr_caps_own(struct hr_caps *caps, uint32_t partition, hr_ns since, bool is_new, uint64_t log);

/* The partition arrived with all its buckets: any other bucket has not been spent or lent since known_since
 * (HR_CAP_LONG_AGO: ever). Call it right after hr_caps_own, which assumes `since`. */
void hr_caps_inherit(struct hr_caps *caps, uint32_t partition, hr_ns known_since);

/* The known_since of an owned partition. */
hr_ns hr_caps_known_since(const struct hr_caps *caps, uint32_t partition);

/* The partition's log is missing everything before lost_at, so windows that began earlier are forfeited. Call it after
 * hr_caps_own, before any of its counters is used. Of several times the latest counts. */
void hr_caps_forfeit(struct hr_caps *caps, uint32_t partition, hr_ns lost_at);

/* Gives up the partition and demotes its counters. Their loans lapse, and what they borrowed is no longer used. */
void hr_caps_disown(struct hr_caps *caps, uint32_t partition);

/* Sets whether this node holds its ownership lease (initially true). Without it the node sends no records and renews no
 * loan lease, so a new owner has to wait for only one lease time. Call it before each tick, after hr_caps_disown. */
void hr_caps_set_ownership_lease(struct hr_caps *caps, bool has_ownership_lease);

/* Makes a node of another region a partner, if there is room. One that owns nothing takes part in epochs too. */
void hr_caps_add_partner(struct hr_caps *caps, uint32_t region, uint64_t member);

/* Sets the partition's owner in another region; member 0 if unknown. HR_E_FULL if there are too many partners. */
HR_MUST enum hr_err hr_caps_set_owner(struct hr_caps *caps, uint32_t region, uint32_t partition, uint64_t member);

/* Sizes the share, and promotes the counter if needed. HR_E_FULL if there is no room (it keeps its base share).
 * HR_E_NOT_FOUND if the limit is unknown or the partition is not owned. */
HR_MUST enum hr_err hr_caps_touch(struct hr_caps *caps, struct hr_id128 id, uint32_t limit, hr_ns now);
uint32_t hr_caps_generation(const struct hr_caps *caps);

/* Processes a message from another region. On an error nothing of it is used. */
HR_MUST enum hr_err hr_caps_receive(struct hr_caps *caps, uint64_t from, struct hr_span body, hr_ns now);

/* The time of the next tick, and the tick: it moves shares and writes messages. One tick visits a bounded number of
 * counters; if more are waiting, the deadline is near. */
hr_ns hr_caps_deadline(const struct hr_caps *caps);
void hr_caps_tick(struct hr_caps *caps, hr_ns now, struct hr_outbox *outbox);

/* The next window to write to the log; false if there is none. Report each write to hr_caps_written, in any order. */
struct hr_caps_write {
    struct hr_id128 id;
    uint32_t limit, window;
    struct hr_cover_snapshot snapshot;
};
bool hr_caps_next_write(struct hr_caps *caps, struct hr_caps_write *ret_write);
void hr_caps_written(struct hr_caps *caps, const struct hr_caps_write *write, bool is_durable, hr_ns now);

/* True if this node and every other region have lowered their shares to the epoch. */
bool hr_caps_is_adopted(const struct hr_caps *caps);

/* While the host checks its demoted counters against a new epoch, this node does not report that it has lowered. */
void hr_caps_set_checking(struct hr_caps *caps, bool is_checking);

/* Nodes below protocol level 4 cannot read an out_base. */
void hr_caps_set_omits_bases(struct hr_caps *caps, bool omits_bases);

/* An operator has declared all nodes of the region stopped. Epochs are adopted without it. */
void hr_caps_declare_stopped(struct hr_caps *caps, uint32_t region);

struct hr_caps_counts {
    uint64_t messages_out, messages_in, bytes_out; /* bodies */
    uint64_t records_out, record_bytes_out;
    uint64_t messages_refused;
    uint64_t counters_refused; /* for lack of room */
};
struct hr_caps_counts hr_caps_counts(const struct hr_caps *caps);
uint32_t hr_caps_hot_count(const struct hr_caps *caps);

/* A promoted counter, for status and the simulator. The function returns false if it is not promoted. */
struct hr_caps_counter_state {
    bool is_cover;
    struct hr_lend_state lend;
    struct hr_cover_state cover;
    struct hr_caps_region_state {
        uint64_t member;      /* 0: unknown */
        hr_ns contact_age_ns; /* since the region's last message; -1: none yet */
        bool is_up;
        int64_t demand; /* as reported */
        int64_t lent_rate, borrowed_rate;
        int64_t given, received;
    } regions[HR_REGIONS_MAX];
};
bool hr_caps_counter_state(const struct hr_caps *caps, struct hr_id128 id, hr_ns now,
                           struct hr_caps_counter_state *ret_state);

/* Internal state, for the simulator's checkers. NULL if the counter is not promoted, or of the other kind. */
struct hr_lend *hr_caps_lend(struct hr_caps *caps, struct hr_id128 id);
struct hr_cover *hr_caps_cover(struct hr_caps *caps, struct hr_id128 id);
const struct hr_cap_link *hr_caps_link(const struct hr_caps *caps, uint32_t region, uint32_t partition);

#endif
