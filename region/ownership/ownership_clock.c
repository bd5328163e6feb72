#include "region/ownership/ownership_state.h"

/* How long a node that has just started waits for its peers' clocks. */
#define AWAITED_NS (10 * HR_NS_PER_S)

/* A peer that has just appeared gets the clock with each heartbeat, because any of them may bring it its ownership
 * lease. */
void hr_ownership_tell_clock(struct hr_ownership *ownership, struct hr_now now)
{
    uint8_t body[HR_CLOCK_MESSAGE_BYTES];
    hr_clock_message_encode((struct hr_wall){hr_clamp_time(now.wall.ns)}, body);
    for (uint32_t i = 0; i < ownership->peer_count && now.steady >= ownership->store_lost_until; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        bool is_due = now.steady >= peer->tell_at || now.steady - peer->met_at < HR_LEASE_NS;
        if (peer->id != 0 && now.steady >= peer->heartbeat_at && is_due) {
            peer->tell_at = hr_next_beat(now.steady, HR_CLOCK_TOLD_NS);
            hr_ownership_send(ownership, peer, HR_PEER_MESSAGE_CLOCK, (struct hr_span){(char *)body, sizeof(body)});
        }
    }
}

void hr_ownership_receive_clock(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body,
                                struct hr_now now)
{
    struct hr_wall wall;
    if (hr_clock_message_decode(body, &wall) != HR_OK) {
        ownership->counts.refused++;
        return;
    }
    peer->has_told = true;
    peer->wall_ahead_ns = wall.ns - now.steady;
    hr_ownership_weigh_clocks(ownership, now);
}

/* --- the common wall time --- */

/* The clocks of the region's nodes, this node's first. Nodes that are neither live nor in the map do not count. */
struct clocks {
    int64_t ahead_ns[HR_REGION_NODES_MAX + 1];
    uint32_t known, all;
};

static void list_clocks(const struct hr_ownership *ownership, struct hr_now now, struct clocks *ret_clocks)
{
    ret_clocks->ahead_ns[0] = hr_clamp_time(now.wall.ns) - now.steady;
    ret_clocks->known = ret_clocks->all = 1;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        bool counts = peer->id != 0 &&
                      (peer->node != HR_NODE_NONE || hr_member_is_live(&ownership->config.members->all[peer->member]));
        ret_clocks->all += counts;
        if (counts && peer->has_told) {
            ret_clocks->ahead_ns[ret_clocks->known++] = peer->wall_ahead_ns;
        }
    }
}

static int64_t earliest_of(const struct clocks *clocks)
{
    int64_t earliest = clocks->ahead_ns[0];
    for (uint32_t i = 1; i < clocks->known; i++) {
        earliest = clocks->ahead_ns[i] < earliest ? clocks->ahead_ns[i] : earliest;
    }
    return earliest;
}

/* The time that a clock shows, clamped so that any two can be subtracted. */
static int64_t shown_by(int64_t ahead_ns, hr_ns now)
{
    return ahead_ns > HR_TIME_NS_MAX - now ? HR_TIME_NS_MAX : hr_clamp_time(now + ahead_ns);
}

/* The distance from this node's clock to the one that it follows or, without a majority, to any that differs. */
static struct hr_clock_doubt doubt_of(const struct clocks *clocks, const struct hr_common_wall *wall, bool is_agreed,
                                      hr_ns now)
{
    int64_t own = clocks->ahead_ns[0], other = wall->is_known ? wall->ahead_ns : own;
    bool is_overruled = !hr_clocks_are_near(own, other);
    for (uint32_t i = 1; i < clocks->known && !is_agreed && hr_clocks_are_near(own, other); i++) {
        other = clocks->ahead_ns[i];
    }
    bool is_off = !hr_clocks_are_near(own, other);
    return (struct hr_clock_doubt){is_off ? shown_by(own, now) - shown_by(other, now) : 0, is_overruled};
}

/* Until a peer reports, a node follows its own clock. If it has run for a while by then, that clock stays the
 * reference. */
void hr_ownership_weigh_clocks(struct hr_ownership *ownership, struct hr_now now)
{
    struct hr_common_wall *wall = &ownership->wall;
    struct clocks clocks;
    list_clocks(ownership, now, &clocks);
    bool is_new = now.steady - ownership->started_at < AWAITED_NS;
    bool is_agreed = hr_clocks_agree(clocks.ahead_ns, clocks.known, clocks.all, &wall->ahead_ns);
    if (!is_agreed && !wall->is_known) {
        wall->ahead_ns = is_new ? earliest_of(&clocks) : clocks.ahead_ns[0];
    }
    wall->is_known = clocks.all > 1 && (is_agreed || wall->is_known || clocks.known > 1);
    wall->is_awaited = is_new && !wall->is_known;
    ownership->doubt = doubt_of(&clocks, wall, is_agreed, now.steady);
    for (uint32_t i = 0; i < ownership->config.worker_count; i++) {
        hr_limiter_set_common_wall(ownership->config.limiters[i], *wall);
    }
}

struct hr_clock_doubt hr_ownership_clock_doubt(const struct hr_ownership *ownership)
{
    return ownership->doubt;
}
