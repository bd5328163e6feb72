/* Exchange: carries the usage of loose caps between this node and the owners of its partitions in the other regions
 * (docs/internals/adr/0011). No request waits for it, and it sends nothing until a loose cap is in use somewhere.
 *
 * Each tick sends the reports that are due, as far as the peers' windows allow (window.h). The others wait, and the
 * most urgent go first (batch.h). A lost report marks its counter again.
 *
 * Thread: the first worker's, while all others are paused; hr_loose_deadline at any time. Pure. Memory: handed in,
 * zero-filled. Time: supplied. */
#ifndef HR_REGION_GLOBAL_LOOSE_EXCHANGE_H
#define HR_REGION_GLOBAL_LOOSE_EXCHANGE_H

#include "gossip/message/envelope.h"
#include "gossip/sync/replicated_map.h"
#include "limiter/loose/pool.h"
#include "region/global/strict/keeper/cap_rules.h"
#include "region/ownership/ownership.h"

#define HR_LOOSE_TICK_NS (100 * HR_NS_PER_MS)

/* Everything here must outlive the exchange, including the regions' names. */
struct hr_loose_config {
    struct hr_limiter *const *limiters; /* by worker */
    uint32_t worker_count;              /* 1 or more */
    const struct hr_ownership *ownership;
    const struct hr_members *members;
    struct hr_outbox *outbox;
    struct hr_cap_regions regions;
};

struct hr_loose;

/* Returns NULL while the bump only measures. */
struct hr_loose *hr_loose_init(const struct hr_loose_config *config, struct hr_bump *bump);

void hr_loose_load(struct hr_loose *loose, const struct hr_limit_set *set);
void hr_loose_members_changed(struct hr_loose *loose);

/* Handles a USAGE message from the member with that index. True: counters may have changed. */
bool hr_loose_receive(struct hr_loose *loose, uint32_t member, const struct hr_opened *message, struct hr_now now);

hr_ns hr_loose_deadline(const struct hr_loose *loose);
void hr_loose_tick(struct hr_loose *loose, const struct hr_cap_standing *standing, struct hr_replicated_map *map,
                   struct hr_now now);

/* A clean stop. From hr_loose_leave on, all usage is reported on the next tick. After hr_loose_stop nothing more may be
 * spent: the last reports are sent, and then the other regions are told so. That takes about a second at most. */
void hr_loose_leave(struct hr_loose *loose);
void hr_loose_stop(struct hr_loose *loose, hr_ns now);
bool hr_loose_has_stopped(const struct hr_loose *loose); /* loose may be NULL */

/* The reports between this node and one other region. */
struct hr_loose_reports {
    uint64_t waiting;               /* for the link to it */
    hr_ns age_ns[HR_USAGE_CLASSES]; /* how long the oldest of those has waited, at most */
    hr_ns outgoing_late_ns;         /* the greatest of those; 0 up to HR_LOOSE_LATE_NS */
    hr_ns incoming_late_ns;         /* the same, as its nodes report it */
};

struct hr_loose_status {
    bool is_active;
    const struct hr_cap_regions *regions;
    uint8_t in_contact;             /* bit per other region all of whose owners answer */
    uint8_t stopped;                /* bit per region that has stopped cleanly */
    hr_ns heard_at[HR_REGIONS_MAX]; /* as in hr_loose_region */
    struct hr_loose_reports reports[HR_REGIONS_MAX];
    uint32_t share_ppm; /* this side's fraction of all weights */
    uint64_t counters, backlog;
    uint64_t sent, received, failed; /* reports */
    uint64_t sent_bytes;             /* of the messages that carried reports, with their envelopes */
    uint64_t malformed;              /* messages */
};

/* loose may be NULL. */
struct hr_loose_status hr_loose_status(const struct hr_loose *loose);

#endif
