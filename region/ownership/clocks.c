#include "region/ownership/clocks.h"

#include "base/le.h"
#include "base/minmax.h"
#include "limiter/limiter.h"
#include "region/ownership/quorum.h"

#define MESSAGE_VERSION 1
/* How long a node that has just started waits for its peers' clocks. */
#define AWAITED_NS (10 * HR_NS_PER_S)

void hr_clock_message_encode(struct hr_wall wall, uint8_t out[HR_CLOCK_MESSAGE_BYTES])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CLOCK_MESSAGE_BYTES);
    hr_le_write_u8(&writer, MESSAGE_VERSION);
    hr_le_write_i64(&writer, wall.ns);
}

enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_wall *ret_wall)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint8_t version = hr_le_read_u8(&reader);
    struct hr_wall wall = {hr_le_read_i64(&reader)};
    if (!hr_le_is_at_end(&reader) || version != MESSAGE_VERSION || wall.ns < 0 || wall.ns > HR_TIME_NS_MAX) {
        return HR_E_CORRUPT;
    }
    *ret_wall = wall;
    return HR_OK;
}

/* Does not subtract: both values are within HR_TIME_NS_MAX of 0, so their difference could overflow. */
bool hr_clocks_are_near(int64_t ahead_ns, int64_t other_ahead_ns)
{
    int64_t less = hr_min(ahead_ns, other_ahead_ns);
    int64_t more = hr_max(ahead_ns, other_ahead_ns);
    return more <= less + HR_WALLS_APART_NS;
}

bool hr_clocks_agree(const int64_t *ahead_ns, uint32_t count, uint32_t all, int64_t *ret_ahead_ns)
{
    bool is_found = false;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t near = 0;
        for (uint32_t k = 0; k < count; k++) {
            near += hr_clocks_are_near(ahead_ns[i], ahead_ns[k]);
        }
        if (2 * near > all && (!is_found || ahead_ns[i] < *ret_ahead_ns)) {
            *ret_ahead_ns = ahead_ns[i];
            is_found = true;
        }
    }
    return is_found;
}

/* --- the common wall time --- */

/* The clocks of the region's nodes, this node's first. Nodes that are neither live nor in the map do not count. */
struct readings {
    int64_t ahead_ns[HR_REGION_NODES_MAX + 1];
    uint32_t known, all;
};

static void list_clocks(const struct hr_clocks *clocks, struct hr_now now, struct readings *ret_readings)
{
    ret_readings->ahead_ns[0] = hr_clamp_time(now.wall.ns) - now.steady;
    ret_readings->known = ret_readings->all = 1;
    for (uint32_t i = 0; i < clocks->view->peer_count; i++) {
        const struct hr_peer *peer = &clocks->view->peers[i];
        bool counts = peer->node != HR_NODE_NONE || hr_member_is_live(hr_view_member(clocks->view, peer));
        ret_readings->all += counts;
        if (counts && clocks->peers[i].is_known) {
            ret_readings->ahead_ns[ret_readings->known++] = clocks->peers[i].ahead_ns;
        }
    }
}

static int64_t earliest_of(const struct readings *readings)
{
    int64_t earliest = readings->ahead_ns[0];
    for (uint32_t i = 1; i < readings->known; i++) {
        earliest = hr_min(readings->ahead_ns[i], earliest);
    }
    return earliest;
}

/* The time that a clock shows, clamped so that any two can be subtracted. */
static int64_t shown_by(int64_t ahead_ns, hr_ns now)
{
    return ahead_ns > HR_TIME_NS_MAX - now ? HR_TIME_NS_MAX : hr_clamp_time(now + ahead_ns);
}

/* The distance from this node's clock to the one that it follows or, without a majority, to any that differs. */
static struct hr_clock_doubt doubt_of(const struct readings *readings, const struct hr_common_wall *wall,
                                      bool is_agreed, hr_ns now)
{
    int64_t own = readings->ahead_ns[0], other = wall->is_known ? wall->ahead_ns : own;
    bool is_overruled = !hr_clocks_are_near(own, other);
    for (uint32_t i = 1; i < readings->known && !is_agreed && hr_clocks_are_near(own, other); i++) {
        other = readings->ahead_ns[i];
    }
    bool is_off = !hr_clocks_are_near(own, other);
    return (struct hr_clock_doubt){is_off ? shown_by(own, now) - shown_by(other, now) : 0, is_overruled};
}

/* Until a peer reports, a node follows its own clock. If it has run for a while by then, that clock stays the
 * reference. */
static void weigh(struct hr_clocks *clocks, struct hr_now now)
{
    struct hr_common_wall *wall = &clocks->wall;
    struct readings readings;
    list_clocks(clocks, now, &readings);
    bool is_new = now.steady - clocks->view->started_at < AWAITED_NS;
    bool is_agreed = hr_clocks_agree(readings.ahead_ns, readings.known, readings.all, &wall->ahead_ns);
    if (!is_agreed && !wall->is_known) {
        wall->ahead_ns = is_new ? earliest_of(&readings) : readings.ahead_ns[0];
    }
    wall->is_known = readings.all > 1 && (is_agreed || wall->is_known || readings.known > 1);
    wall->is_awaited = is_new && !wall->is_known;
    clocks->doubt = doubt_of(&readings, wall, is_agreed, now.steady);
    for (uint32_t i = 0; i < clocks->worker_count; i++) {
        hr_limiter_set_common_wall(clocks->limiters[i], *wall);
    }
}

/* A peer that has just appeared gets the clock with each heartbeat, because any of them may bring it its ownership
 * lease. */
void hr_clocks_tick(struct hr_clocks *clocks, struct hr_now now)
{
    const struct hr_view *view = clocks->view;
    uint8_t body[HR_CLOCK_MESSAGE_BYTES];
    weigh(clocks, now);
    hr_clock_message_encode((struct hr_wall){hr_clamp_time(now.wall.ns)}, body);
    for (uint32_t i = 0; i < view->peer_count && now.steady >= view->silent_until; i++) {
        const struct hr_peer *peer = &view->peers[i];
        bool is_due = now.steady >= clocks->peers[i].send_at || now.steady - peer->met_at < HR_LEASE_NS;
        if (now.steady >= peer->heartbeat_at && is_due) {
            clocks->peers[i].send_at = hr_next_beat(now.steady, HR_CLOCK_TOLD_NS);
            hr_view_send(view, peer, HR_PEER_MESSAGE_CLOCK, body, sizeof(body));
        }
    }
}

void hr_clocks_receive(struct hr_clocks *clocks, const struct hr_peer *peer, struct hr_span body, struct hr_now now)
{
    struct hr_wall wall;
    if (hr_clock_message_decode(body, &wall) != HR_OK) {
        clocks->view->malformed++;
        return;
    }
    clocks->peers[peer->slot].is_known = true;
    clocks->peers[peer->slot].ahead_ns = wall.ns - now.steady;
    weigh(clocks, now);
}
