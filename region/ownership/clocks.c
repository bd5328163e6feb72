#include "region/ownership/clocks.h"

#include "base/defect.h"
#include "base/feature_level.h"
#include "base/le.h"
#include "base/minmax.h"

/* A peer's clock counts for this long. It may have been corrected since. */
#define VALID_NS (3 * HR_CLOCK_TOLD_NS)
/* A clock that is further off is reported to the operator. */
#define WRONG_NS (3600 * HR_NS_PER_S)

size_t hr_clock_message_encode(const struct hr_clock_message *message, uint8_t out[HR_CLOCK_MESSAGE_BYTES_MAX])
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_CLOCK_MESSAGE_BYTES_MAX);
    hr_le_write_u8(&writer, message->has_common ? 2 : 1);
    hr_le_write_i64(&writer, message->own.ns);
    if (message->has_common) {
        hr_le_write_i64(&writer, message->common.ns);
    }
    return writer.used;
}

enum hr_err hr_clock_message_decode(struct hr_span body, struct hr_clock_message *ret_message)
{
    struct hr_le_reader reader = hr_le_reader_of(body);
    uint8_t version = hr_le_read_u8(&reader);
    int64_t own = hr_le_read_i64(&reader), common = version == 2 ? hr_le_read_i64(&reader) : 0;
    if (!hr_le_is_at_end(&reader) || version < 1 || version > 2 || own != hr_clamp_time(own) ||
        common != hr_clamp_time(common)) {
        return HR_E_CORRUPT;
    }
    *ret_message = (struct hr_clock_message){{own}, version == 2, {common}};
    return HR_OK;
}

/* The value that would be at this index if they were sorted. */
static int64_t ranked(const int64_t *values, uint32_t count, uint32_t index)
{
    int64_t found = INT64_MIN;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t less = 0;
        for (uint32_t k = 0; k < count; k++) {
            less += values[k] < values[i];
        }
        if (less <= index) {
            found = hr_max(found, values[i]);
        }
    }
    return found;
}

int64_t hr_clocks_agree(const struct hr_clock_readings *readings, int64_t ahead_ns)
{
    uint32_t known = readings->known, majority = hr_max(readings->all / 2 + 1, 2U);
    if (known < majority) {
        return ahead_ns;
    }
    if (ahead_ns > ranked(readings->most_ns, known, majority - 1)) {
        return ranked(readings->least_ns, known, majority - 1);
    }
    return hr_max(ahead_ns, ranked(readings->least_ns, known, known - majority));
}

/* --- the common wall time --- */

static int64_t own_ahead_ns(struct hr_now now)
{
    return hr_clamp_time(now.wall.ns) - now.steady;
}

/* The earliest time that a serving peer goes by. A message takes time, so it lies in a range. */
struct peers_time {
    int64_t least_ns, most_ns; /* INT64_MAX: unknown */
};

/* Lists this node's clock first. Nodes that are neither live nor in the map do not count. */
static struct peers_time list_clocks(const struct hr_clocks *clocks, struct hr_now now,
                                     struct hr_clock_readings *ret_readings)
{
    struct peers_time peers = {INT64_MAX, INT64_MAX};
    ret_readings->least_ns[0] = ret_readings->most_ns[0] = own_ahead_ns(now);
    ret_readings->known = ret_readings->all = 1;
    for (uint32_t i = 0; i < clocks->view->peer_count; i++) {
        const struct hr_peer *peer = &clocks->view->peers[i];
        const struct hr_peer_clock *clock = &clocks->peers[i];
        bool counts = peer->node != HR_NODE_NONE || hr_member_is_live(hr_view_member(clocks->view, peer));
        ret_readings->all += counts;
        if (counts && now.steady < clock->valid_until) {
            /* Entering a period late corrects itself, so a starting node ignores the transit. */
            ret_readings->most_ns[ret_readings->known] =
                clocks->discovery->has_served ? clock->most_ns : clock->least_ns;
            ret_readings->least_ns[ret_readings->known++] = clock->least_ns;
            if (clock->has_common) {
                peers.least_ns = hr_min(peers.least_ns, clock->common_least_ns);
                peers.most_ns = hr_min(peers.most_ns, clock->common_most_ns);
            }
        }
    }
    return peers;
}

/* How far this node's clock is from the region's time, if it is far off. Otherwise, unless a majority is near that
 * time, how far it is from some clock that is not near. */
static struct hr_clock_doubt doubt_of(const struct hr_clock_readings *readings, int64_t ahead_ns, hr_ns now)
{
    int64_t own = hr_clock_shows(readings->least_ns[0], now), common = hr_clock_shows(ahead_ns, now), other = own;
    uint32_t near = 0;
    for (uint32_t i = 0; i < readings->known; i++) {
        int64_t shown = hr_clock_shows(readings->least_ns[i], now);
        bool is_near = hr_max(shown - common, common - shown) <= WRONG_NS;
        if (i == 0 && !is_near) {
            return (struct hr_clock_doubt){own - common, true};
        }
        near += is_near;
        if (!is_near) {
            other = shown;
        }
    }
    return (struct hr_clock_doubt){2 * near > readings->all ? 0 : own - other, false};
}

/* True if no peer's time is needed. In a region of two, the node waits for the other as long as before a takeover. */
static bool may_go_alone(const struct hr_clocks *clocks, hr_ns now)
{
    const struct hr_view *view = clocks->view;
    return (clocks->holdings->held == HR_PARTITIONS && view->map.assignments[0].standby == HR_NODE_NONE) ||
           (hr_view_is_majority(view, hr_node_bit(view->self)) && now - view->started_at >= HR_OWNERSHIP_SEEKS_NS);
}

/* Once the time is known, the reserved units that were loaded meanwhile can be charged to their period. */
static void tell_limiters(const struct hr_clocks *clocks, struct hr_now now)
{
    const struct hr_holdings *holdings = clocks->holdings;
    bool has_uncharged = false;
    for (uint32_t i = 0; i < holdings->worker_count; i++) {
        has_uncharged |= hr_limiter_set_common_wall(holdings->limiters[i], clocks->wall);
    }
    for (uint32_t p = 0; p < HR_PARTITIONS && has_uncharged; p++) {
        if (hr_holdings_has(holdings, p)) {
            hr_limiter_advance(hr_holdings_limiter(holdings, p), now);
            hr_limiter_range_accept(hr_holdings_limiter(holdings, p), hr_partition_range(p), now.steady);
        }
    }
}

/* `common_ns` is the least of `struct peers_time`. */
static void update_agreed(struct hr_clocks *clocks, const struct hr_clock_readings *readings, int64_t common_ns,
                          struct hr_now now)
{
    struct hr_common_wall *agreed = &clocks->agreed;
    const bool has_served = clocks->discovery->has_served;
    const bool hears_half = readings->known > 1 && 2 * readings->known >= readings->all;
    if (!has_served && common_ns != INT64_MAX) {
        agreed->ahead_ns = common_ns;
        agreed->is_known = true;
    } else if (!has_served && hears_half) {
        agreed->ahead_ns = ranked(readings->least_ns, readings->known, (readings->known - 1) / 2);
        agreed->is_known = true;
    } else if (!agreed->is_known) {
        agreed->ahead_ns = own_ahead_ns(now);
        agreed->is_known = has_served && readings->known > 1;
    }
    if (!hr_defect(STEP_STAYS_HELD) || clocks->hold.since == 0) {
        agreed->ahead_ns = hr_clocks_agree(readings, agreed->ahead_ns);
    }
    agreed->is_awaited = !agreed->is_known && !has_served && !may_go_alone(clocks, now.steady);
}

/* How far the region's clocks are ahead of its time. */
static int64_t step_of(const struct hr_clocks *clocks, hr_ns now)
{
    return hr_clock_shows(clocks->agreed.ahead_ns, now) - hr_clock_shows(clocks->wall.ahead_ns, now);
}

/* True if a region's time may move from one of these clocks to the other without confirmation. */
static bool are_close(int64_t a_ns, int64_t b_ns, hr_ns now)
{
    const int64_t apart_ns = hr_clock_shows(a_ns, now) - hr_clock_shows(b_ns, now);
    return hr_max(apart_ns, -apart_ns) <= HR_CLOCK_STEP_NS;
}

/* If the peers already go by the time of the clocks, only this node is off, as after its machine was frozen.
 * Both ends of the range must show that, because a delayed message looks like a peer that has stepped back. */
static bool is_step_confirmed(const struct hr_clocks *clocks, struct peers_time peers, hr_ns now)
{
    if (hr_defect(STEP_HOLD_ENDS) && clocks->hold.since != 0 && now - clocks->hold.since > HR_NS_PER_S) {
        return true;
    }
    const int64_t agreed_ns = clocks->agreed.ahead_ns;
    const bool have_peers_followed = peers.most_ns != INT64_MAX && are_close(peers.least_ns, agreed_ns, now) &&
                                     are_close(peers.most_ns, agreed_ns, now);
    return have_peers_followed || hr_remote_clocks_confirm(&clocks->remote, agreed_ns, now);
}

static void hold_step(struct hr_clocks *clocks, hr_ns now)
{
    struct hr_clock_hold *hold = &clocks->hold;
    if (hold->since == 0) {
        hold->since = now;
    }
    hold->is_long |= now - hold->since > HR_CLOCK_STEP_NS || !hr_remote_clocks_are_heard(&clocks->remote, now);
}

/* If a held step proves right, usage may have counted in the wrong period. One that was undone has done no harm. */
static void follow_clocks(struct hr_clocks *clocks, hr_ns now)
{
    const int64_t old_ns = clocks->wall.ahead_ns, new_ns = clocks->agreed.ahead_ns;
    if (clocks->hold.is_long && !are_close(old_ns, new_ns, now)) {
        clocks->late_step = (struct hr_late_step){{hr_clock_shows(hr_min(old_ns, new_ns), clocks->hold.since)},
                                                  {hr_clock_shows(hr_max(old_ns, new_ns), now)}};
        clocks->has_late_step = true;
    }
    clocks->hold = (struct hr_clock_hold){0};
    clocks->wall.ahead_ns = new_ns;
}

/* The region's time follows its clocks, unless they have stepped and that is not confirmed yet. */
static void update_wall(struct hr_clocks *clocks, struct peers_time peers, hr_ns now)
{
    if (!clocks->discovery->has_served && peers.least_ns != INT64_MAX) {
        clocks->wall.ahead_ns = peers.least_ns; /* the peers may be holding a step */
        clocks->has_time = true;
    }
    clocks->has_time |= clocks->discovery->has_served;
    const bool is_guarded =
        clocks->has_time && hr_remote_clocks_can_confirm(&clocks->remote) && !hr_defect(NO_CLOCK_HOLD);
    const bool is_held = is_guarded && !are_close(clocks->agreed.ahead_ns, clocks->wall.ahead_ns, now) &&
                         !is_step_confirmed(clocks, peers, now);
    if (is_held) {
        hold_step(clocks, now);
    } else {
        follow_clocks(clocks, now);
    }
    /* A node without peers must not use its wall clock directly either, or it would follow a step at once. */
    clocks->wall.is_known = clocks->agreed.is_known || is_guarded;
    clocks->wall.is_awaited = clocks->agreed.is_awaited && !is_guarded;
}

/* Without peers no majority can take a held step back, so the node's own clock does. The region's time is unchanged. */
static void forget_undone_step(struct hr_clocks *clocks, const struct hr_clock_readings *readings, hr_ns now)
{
    if (readings->known == 1 && are_close(readings->least_ns[0], clocks->wall.ahead_ns, now)) {
        clocks->agreed.ahead_ns = clocks->wall.ahead_ns;
    }
}

void hr_clocks_weigh(struct hr_clocks *clocks, struct hr_now now)
{
    struct hr_clock_readings readings;
    const struct peers_time peers = list_clocks(clocks, now, &readings);
    update_agreed(clocks, &readings, peers.least_ns, now);
    update_wall(clocks, peers, now.steady);
    forget_undone_step(clocks, &readings, now.steady);
    clocks->doubt = doubt_of(&readings, clocks->agreed.ahead_ns, now.steady);
    tell_limiters(clocks, now);
}

struct hr_clock_report hr_clocks_report(const struct hr_clocks *clocks, hr_ns now)
{
    const struct hr_members *members = clocks->view->members;
    struct hr_clock_report report = {.own =
                                         hr_region_clock_of(members->all[members->self].region, step_of(clocks, now))};
    if (clocks->has_time) {
        hr_remote_clocks_compare(&clocks->remote, clocks->wall.ahead_ns, now, &report);
    }
    return report;
}

void hr_clocks_send(struct hr_clocks *clocks, struct hr_now now)
{
    const struct hr_view *view = clocks->view;
    struct hr_clock_message message = {
        {hr_clamp_time(now.wall.ns)}, false, {hr_clock_shows(clocks->wall.ahead_ns, now.steady)}};
    uint8_t body[HR_CLOCK_MESSAGE_BYTES_MAX];
    for (uint32_t i = 0; i < view->peer_count && now.steady >= view->silent_until; i++) {
        const struct hr_peer *peer = &view->peers[i];
        struct hr_peer_clock *clock = &clocks->peers[i];
        int64_t step_ns = message.own.ns - hr_clock_shows(clock->told_ns, now.steady);
        bool is_due = now.steady >= clock->send_at || now.steady - peer->met_at < HR_LEASE_NS ||
                      hr_max(step_ns, -step_ns) > HR_WALLS_APART_NS;
        if (now.steady >= peer->heartbeat_at && is_due) {
            clock->send_at = hr_next_beat(now.steady, HR_CLOCK_TOLD_NS);
            clock->told_ns = own_ahead_ns(now);
            message.has_common = clocks->discovery->has_served && hr_view_level(view, peer) >= HR_LEVEL_COMMON_WALL;
            const size_t bytes = hr_clock_message_encode(&message, body);
            hr_hub_send(clocks->hub, peer, HR_PEER_MESSAGE_CLOCK, (struct hr_span){(const char *)body, bytes},
                        now.steady);
        }
    }
    if (clocks->discovery->has_served) {
        hr_remote_clocks_send(&clocks->remote, clocks->agreed.ahead_ns, now.steady);
    }
}

/* The message was sent after the last stamp that the peer has granted, which bounds its transit and gives `most_ns`. So
 * a delayed message does not make the peer's clock seem to be behind. */
void hr_clocks_receive(struct hr_clocks *clocks, const struct hr_peer *peer, struct hr_span body, hr_ns arrived_at,
                       struct hr_now now)
{
    struct hr_peer_clock *clock = &clocks->peers[peer->slot];
    struct hr_clock_message message;
    if (hr_clock_message_decode(body, &message) != HR_OK) {
        clocks->view->malformed++;
        return;
    }
    hr_ns sent_after = clocks->grants->peers[peer->slot].acked;
    clock->valid_until = now.steady + VALID_NS;
    clock->least_ns = message.own.ns - arrived_at;
    clock->most_ns = sent_after < 0 ? INT64_MAX : message.own.ns - hr_min(sent_after, arrived_at);
    clock->has_common = message.has_common;
    clock->common_least_ns = message.common.ns - arrived_at;
    clock->common_most_ns = sent_after < 0 ? INT64_MAX : message.common.ns - hr_min(sent_after, arrived_at);
    hr_clocks_weigh(clocks, now);
}
