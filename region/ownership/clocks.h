/* Clocks: the wall time that a region's nodes agree on.
 *
 * Calendar quotas follow the wall clock and never return to an earlier period, so one clock that is far ahead would
 * move counters ahead for good. Nodes therefore exchange their clocks. If more than half agree, a node whose clock is
 * far from theirs uses theirs (limiter.h: hr_common_wall).
 *
 * Without a majority, the last known time continues on the steady clock. A node that has just started uses the earliest
 * clock reported: entering a period late corrects itself, entering it early does not. A false report has no more effect
 * than a step of the local clock, which creates no allowance (quota.h).
 *
 * A clock is represented by its offset from this node's steady clock. Pure. */
#ifndef HR_REGION_OWNERSHIP_CLOCKS_H
#define HR_REGION_OWNERSHIP_CLOCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "region/ownership/ownership.h"
#include "region/view/view.h"

/* The interval between clock messages to a peer. A peer that has just appeared gets one with each heartbeat. */
#define HR_CLOCK_TOLD_NS HR_NS_PER_S

/* version 1, the sender's wall clock 8 */
#define HR_CLOCK_MESSAGE_BYTES 9

void hr_clock_message_encode(struct hr_wall wall, uint8_t out[HR_CLOCK_MESSAGE_BYTES]);

/* HR_E_CORRUPT: a wrong length, an unknown version, or a time out of range. */
HR_MUST enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_wall *ret_wall);

/* True if two clocks are within HR_WALLS_APART_NS. */
bool hr_clocks_are_near(int64_t ahead_ns, int64_t other_ahead_ns);

/* Finds the earliest of `count` known clocks that is near more than half of `all` clocks, itself included. The earliest
 * is chosen so that no period begins early. False: there is none. */
bool hr_clocks_agree(const int64_t *ahead_ns, uint32_t count, uint32_t all, int64_t *ret_ahead_ns);

struct hr_clocks {
    struct hr_view *view;
    struct hr_limiter *const *limiters; /* they are given the common wall time */
    uint32_t worker_count;
    struct hr_common_wall wall;
    struct hr_clock_doubt doubt;
    struct hr_peer_clock {
        bool is_known;
        int64_t ahead_ns;
        hr_ns send_at; /* when the next message to the peer is due */
    } peers[HR_REGION_NODES_MAX];
};

/* Updates the common wall time, and sends this node's clock to the peers whose heartbeat is due. Call it just before
 * sending those, so that a peer knows the time before it gets an ownership lease. `now` is by this node's own clocks.
 */
void hr_clocks_tick(struct hr_clocks *clocks, struct hr_now now);

void hr_clocks_receive(struct hr_clocks *clocks, const struct hr_peer *peer, struct hr_span body, struct hr_now now);

#endif
