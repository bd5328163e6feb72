#include "region/ownership/hub.h"

#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"

#define LATE_NS (HR_HEARTBEAT_NS * 3 / 2)
/* How long heartbeats stay direct after the last reason for it. */
#define DIRECT_NS (2 * HR_NS_PER_S)
/* The hub collects heartbeats until the next multiple of this. */
#define COLLECT_NS (HR_HEARTBEAT_NS / 4)
#define ENTRY_BYTES_MAX (22 + 2 * HR_HUB_BODY_BYTES_MAX)

/* --- paths --- */

void hr_hub_note_busy(struct hr_hub *hub, hr_ns now)
{
    hub->busy_until = now + DIRECT_NS;
}

static bool is_punctual(const struct hr_view *view, const struct hr_peer *peer, hr_ns now)
{
    return peer->contact_at >= 0 && now - peer->contact_at <= LATE_NS && peer->node != HR_NODE_NONE &&
           hr_view_is_shared(view, peer) && hr_member_understands(hr_view_member(view, peer), HR_PEER_MESSAGE_RELAY);
}

/* The first node of the map that offers to relay and is punctual. Nodes need not agree, because any node relays. */
static uint8_t choose_hub(const struct hr_view *view, hr_ns now)
{
    for (uint8_t node = 0; node < view->self; node++) {
        const struct hr_peer *peer = hr_view_peer(view, node);
        if (peer != NULL && peer->offers_relay && is_punctual(view, peer, now)) {
            return peer->slot;
        }
    }
    return HR_PEER_NONE;
}

/* The hub's clock, set a little ahead so that a corrected estimate of it cannot make a round repeat. */
static hr_ns hub_time(const struct hr_hub *hub, hr_ns now)
{
    struct hr_heard clock = {0};
    if (hub->slot != HR_PEER_NONE) {
        clock = hub->view->peers[hub->slot].clock;
    }
    return now - clock.at + clock.stamp + COLLECT_NS / 2;
}

void hr_hub_choose(struct hr_hub *hub, hr_ns now)
{
    const struct hr_view *view = hub->view;
    const bool is_idle = view->map.count >= HR_HUB_NODES_MIN && view->self != HR_NODE_NONE && !view->is_any_moving &&
                         !view->is_leaving && now >= hub->busy_until;
    const hr_node_set contacts = is_idle ? hr_view_contacts(view, now) : 0;
    if (is_idle && (hub->contacts & ~contacts) != 0) { /* the leader would hear of it only with the next round */
        hr_view_hurry_heartbeats(hub->view);
    }
    hub->contacts = contacts;
    hub->slot = is_idle ? choose_hub(view, now) : HR_PEER_NONE;
    const bool is_hub = hub->slot == HR_PEER_NONE;
    const hr_node_set reached = is_hub ? UINT64_MAX : view->peers[hub->slot].hears;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        struct hr_hub_peer *path = &hub->peers[peer->slot];
        if (now < peer->heartbeat_at) {
            continue;
        }
        const bool is_hurried = peer->heartbeat_at == 0;
        const bool is_probe = !is_hub && hub_time(hub, now) / HR_HEARTBEAT_NS % view->map.count == peer->node;
        if (!is_punctual(view, peer, now)) {
            path->direct_until = now + DIRECT_NS;
        }
        path->offers = is_idle && now >= path->direct_until;
        path->is_in_step = path->offers && peer->offers_relay && (reached & hr_node_bit(peer->node)) != 0;
        path->is_relayed = path->is_in_step && !is_hurried && !is_probe;
    }
}

hr_ns hr_hub_next_beat(const struct hr_hub *hub, const struct hr_peer *peer, hr_ns now)
{
    if (!hub->peers[peer->slot].is_in_step) {
        return hr_next_beat(now, HR_HEARTBEAT_NS);
    }
    return now + HR_HEARTBEAT_NS + COLLECT_NS / 2 - hub_time(hub, now) % HR_HEARTBEAT_NS;
}

/* --- messages --- */

static bool copy_body(struct hr_relayed_body *to, struct hr_span body)
{
    to->bytes = body.bytes <= sizeof(to->at) ? (uint8_t)body.bytes : 0;
    if (to->bytes > 0) {
        memcpy(to->at, body.at, to->bytes);
    }
    return to->bytes == body.bytes;
}

/* Drops an entry that has waited for HR_HEARD_NS, as in a pause: it no longer shows that its sender is alive. */
static void flush_queue(struct hr_hub *hub, uint8_t slot, hr_ns now)
{
    uint8_t body[HR_REGION_NODES_MAX * ENTRY_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(body, sizeof(body));
    for (uint32_t i = 0; i < hub->peers[slot].count; i++) {
        const struct hr_relayed *entry = &hub->queues[slot][i];
        if (now - entry->at < HR_HEARD_NS) {
            hr_le_write_u64(&out, entry->from);
            hr_le_write_u64(&out, entry->to);
            hr_le_write_u32(&out, (uint32_t)(now - entry->at));
            hr_le_write_u8(&out, entry->clock.bytes);
            hr_le_write_bytes(&out, entry->clock.at, entry->clock.bytes);
            hr_le_write_u8(&out, entry->heartbeat.bytes);
            hr_le_write_bytes(&out, entry->heartbeat.at, entry->heartbeat.bytes);
        }
    }
    hr_assert(!out.failed);
    hub->peers[slot].count = 0;
    hr_view_send(hub->view, &hub->view->peers[slot], HR_PEER_MESSAGE_RELAY, body, out.used);
}

static void enqueue(struct hr_hub *hub, uint8_t slot, const struct hr_relayed *entry, hr_ns now)
{
    struct hr_hub_peer *hop = &hub->peers[slot];
    if (hop->count == 0) {
        hop->flush_at = hr_next_beat(now, COLLECT_NS);
    }
    hub->queues[slot][hop->count++] = *entry;
    if (hop->count == HR_REGION_NODES_MAX) {
        flush_queue(hub, slot, now);
    }
}

void hr_hub_send(struct hr_hub *hub, const struct hr_peer *peer, enum hr_peer_message_kind kind, struct hr_span body,
                 hr_ns now)
{
    struct hr_hub_peer *path = &hub->peers[peer->slot];
    struct hr_relayed entry = {.from = hub->view->self_id, .to = peer->id, .at = now, .clock = path->clock};
    path->clock.bytes = 0;
    if (!path->is_relayed || !copy_body(kind == HR_PEER_MESSAGE_CLOCK ? &path->clock : &entry.heartbeat, body)) {
        hr_view_send(hub->view, peer, kind, (const uint8_t *)body.at, body.bytes);
    } else if (kind == HR_PEER_MESSAGE_HEARTBEAT) {
        enqueue(hub, hub->slot != HR_PEER_NONE ? hub->slot : peer->slot, &entry, now);
    }
}

void hr_hub_flush(struct hr_hub *hub, hr_ns now)
{
    for (uint32_t slot = 0; slot < hub->view->peer_count; slot++) {
        if (hub->peers[slot].count > 0 && (slot == hub->slot || now >= hub->peers[slot].flush_at)) {
            flush_queue(hub, (uint8_t)slot, now);
        }
    }
}

hr_ns hr_hub_deadline(const struct hr_hub *hub)
{
    hr_ns deadline = INT64_MAX;
    for (uint32_t slot = 0; slot < hub->view->peer_count; slot++) {
        if (hub->peers[slot].count > 0) {
            deadline = hr_min(deadline, hub->peers[slot].flush_at);
        }
    }
    return deadline;
}

bool hr_hub_read(struct hr_hub *hub, const struct hr_peer *sender, struct hr_le_reader *in, hr_ns now,
                 struct hr_relayed *ret_entry)
{
    struct hr_view *view = hub->view;
    while (!hr_le_is_at_end(in)) {
        ret_entry->from = hr_le_read_u64(in);
        ret_entry->to = hr_le_read_u64(in);
        const hr_ns waited_ns = hr_le_read_u32(in);
        ret_entry->at = now - waited_ns + waited_ns / HR_CLOCKS_APART;
        if (!copy_body(&ret_entry->clock, hr_le_read_bytes(in, hr_le_read_u8(in))) ||
            !copy_body(&ret_entry->heartbeat, hr_le_read_bytes(in, hr_le_read_u8(in))) || in->failed) {
            view->malformed++;
            return false;
        }
        if (ret_entry->to == view->self_id) {
            return true;
        }
        const uint8_t slot = hr_view_find(view, ret_entry->to);
        if (slot != HR_PEER_NONE && ret_entry->from == sender->id &&
            hr_member_understands(hr_view_member(view, &view->peers[slot]), HR_PEER_MESSAGE_RELAY)) {
            enqueue(hub, slot, ret_entry, now);
        }
    }
    return false;
}
