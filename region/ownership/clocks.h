/* Clocks: the wall time that a region's nodes agree on (docs/internals/adr/0010).
 *
 * Calendar quotas never return to an earlier period, so one wrong clock must not decide when a period begins. Each node
 * keeps the region's time on its steady clock (limiter.h: hr_common_wall). That time moves forward only to one that
 * more than half of the wall clocks have reached, and back only if more than half are behind it. So a minority cannot
 * take it outside the range of the other clocks, and a node that hears too few keeps the time that it has.
 *
 * A starting node takes the time from the peers that serve, or else from the clocks that it hears. It decides nothing
 * before that. A node that has never heard a peer follows its own wall clock.
 *
 * All clocks of a region often have one source, and step together. So if there are other regions, a step of more than
 * HR_CLOCK_STEP_NS is held until they show that time (remote_clocks.h). The region's time runs on meanwhile.
 *
 * A clock is represented by its offset from this node's steady clock. Pure. */
#ifndef HR_REGION_OWNERSHIP_CLOCKS_H
#define HR_REGION_OWNERSHIP_CLOCKS_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "region/ownership/discovery.h"
#include "region/ownership/grants.h"
#include "region/ownership/hub.h"
#include "region/ownership/ownership.h"
#include "region/ownership/remote_clocks.h"
#include "region/view/holdings.h"

/* The interval between clock messages to a peer. One is sent with the next heartbeat if the peer has just appeared, or
 * the wall clock was stepped. */
#define HR_CLOCK_TOLD_NS HR_NS_PER_S

struct hr_clock_message {
    struct hr_wall own;    /* the sender's wall clock */
    bool has_common;       /* from HR_LEVEL_COMMON_WALL on, if the sender serves */
    struct hr_wall common; /* the time that it goes by */
};

/* Version 1 (1 byte), own (8); or version 2, own, common (8). */
#define HR_CLOCK_MESSAGE_BYTES_MAX 17

size_t hr_clock_message_encode(const struct hr_clock_message *message, uint8_t out[HR_CLOCK_MESSAGE_BYTES_MAX]);

/* HR_E_CORRUPT: a wrong length, an unknown version, or a time out of range. */
HR_MUST enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_clock_message *ret_message);

/* The clocks that were heard lately, out of `all`. A message takes time, so each lies in a range. */
struct hr_clock_readings {
    int64_t least_ns[HR_REGION_NODES_MAX + 1], most_ns[HR_REGION_NODES_MAX + 1];
    uint32_t known, all;
};

/* The region's time, given that it was `ahead_ns` so far. One clock alone never changes it. */
int64_t hr_clocks_agree(const struct hr_clock_readings *readings, int64_t ahead_ns);

struct hr_clocks {
    struct hr_view *view;
    const struct hr_holdings *holdings; /* its limiters are given the common wall time */
    const struct hr_discovery *discovery;
    const struct hr_grants *grants;
    struct hr_hub *hub;
    struct hr_common_wall agreed; /* what the region's clocks show */
    struct hr_common_wall wall;   /* the region's time: the same, unless a step is held */
    bool has_time;                /* this node has served by that time, or has it from a peer that does */
    struct hr_clock_hold {
        hr_ns since;  /* 0: no step is held */
        bool is_long; /* it is more than the wait for regions that step together */
    } hold;
    struct hr_late_step late_step; /* valid if has_late_step, which its reader clears */
    bool has_late_step;
    struct hr_remote_clocks remote;
    struct hr_clock_doubt doubt;
    struct hr_peer_clock {
        hr_ns valid_until;                       /* of what follows; 0: nothing was heard */
        int64_t least_ns, most_ns;               /* its wall clock */
        int64_t common_least_ns, common_most_ns; /* the time that it goes by, if has_common */
        bool has_common;
        int64_t told_ns; /* this node's clock, as last sent to the peer */
        hr_ns send_at;   /* when the next message to the peer is due */
    } peers[HR_REGION_NODES_MAX];
};

/* Updates the common wall time. In all these functions, `now` is by this node's own clocks. */
void hr_clocks_weigh(struct hr_clocks *clocks, struct hr_now now);

struct hr_clock_report hr_clocks_report(const struct hr_clocks *clocks, hr_ns now);

/* Sends this node's clock to the peers whose heartbeat is due, and the region's to the other regions. Call it just
 * before sending those heartbeats. */
void hr_clocks_send(struct hr_clocks *clocks, struct hr_now now);

void hr_clocks_receive(struct hr_clocks *clocks, const struct hr_peer *peer, struct hr_span body, hr_ns arrived_at,
                       struct hr_now now);

#endif
