#include "gossip/message/detour.h"

#include <string.h>

#include "base/defect.h"
#include "base/feature_level.h"
#include "base/le.h"
#include "base/rng.h"
#include "gossip/message/protocol_level.h"

#define TICK_NS (40 * HR_NS_PER_MS)

/* A relay that has brought nothing for this long is looked for again. */
#define RELAY_SILENCE_NS (2 * HR_DETOUR_PROBE_NS)

/* One for each other region. */
#define RELAYS_MAX 7

/* The packets from a member to this node. */
struct inbound {
    hr_ns heard_at;     /* directly, and in time */
    bool is_late;       /* the latest round trip was too long */
    hr_ns slow_until;   /* renewed by each late answer to a direct probe */
    bool is_awaited;    /* this node has written to the member since then */
    bool is_busy;       /* about global caps */
    uint8_t probes;     /* sent since then; it counts to 2 */
    hr_ns probed_at;    /* the last of those */
    uint32_t relay;     /* valid until relay_until */
    hr_ns relay_until;  /* renewed by what that relay brings */
    hr_ns detour_since; /* valid until detour_until */
    hr_ns detour_until; /* renewed by what any relay brings */
};

/* The packets from this node to a member, as its probes have asked. */
struct outbound {
    uint32_t relay;
    hr_ns copy_until;
    bool is_down;
};

struct hr_detours {
    const struct hr_members *members;
    struct hr_outbox *outbox;
    struct hr_rng rng;
    hr_ns tick_at;
    struct hr_detour_counts counts;
    struct inbound inbound[HR_MEMBERS_MAX]; /* by member index */
    struct outbound outbound[HR_MEMBERS_MAX];
    uint8_t body[HR_PEER_MESSAGE_BYTES_MAX]; /* scratch */
};

struct message {
    enum hr_detour_hop hop;
    enum hr_detour_content content;
    uint32_t third; /* a member index, or HR_MEMBER_NONE */
    struct hr_span packet;
    hr_ns stamp; /* 0: none */
};

struct hr_detours *hr_detours_init(const struct hr_members *members, struct hr_outbox *outbox, uint64_t rng_seed,
                                   struct hr_bump *bump)
{
    struct hr_detours *detours = hr_bump_take(bump, 1, sizeof(*detours), alignof(struct hr_detours));
    if (detours != NULL) {
        detours->members = members;
        detours->outbox = outbox;
        detours->rng.state = rng_seed;
    }
    return detours;
}

/* --- members and packets --- */

static bool share_region(const struct hr_detours *detours, uint32_t a, uint32_t b)
{
    return strcmp(detours->members->all[a].region, detours->members->all[b].region) == 0;
}

/* True if the member is of another region, and can be an end or the relay of a detour. */
static bool takes_part(const struct hr_detours *detours, uint32_t member)
{
    return !share_region(detours, member, detours->members->self) &&
           hr_member_understands(&detours->members->all[member], HR_PEER_MESSAGE_DETOUR);
}

static bool returns_stamps(const struct hr_detours *detours, uint32_t member)
{
    return hr_member_level(&detours->members->all[member]) >= HR_LEVEL_TIMED_PROBES;
}

/* True if the link works in both directions, but too slowly. */
static bool is_slow(const struct inbound *inbound, hr_ns now)
{
    return now < inbound->slow_until;
}

/* True if a direct probe has had no answer in time. */
static bool is_unheard(const struct inbound *inbound)
{
    return inbound->probes > 1;
}

static bool is_inbound_down(const struct inbound *inbound, hr_ns now)
{
    return now < inbound->detour_until && now - inbound->detour_since >= HR_DETOUR_LINK_DOWN_NS;
}

static bool is_probe(enum hr_detour_content content)
{
    return content == HR_DETOUR_PROBE || content == HR_DETOUR_PROBE_LINK_DOWN;
}

/* True if the packet's header names that member, and a kind that may take a detour. */
static bool may_carry(const struct hr_detours *detours, struct hr_span packet, uint32_t receiver)
{
    uint64_t to;
    enum hr_peer_message_kind kind;
    return hr_envelope_peek(packet, &to, &kind) && to == detours->members->all[receiver].id &&
           hr_peer_message_is_known(kind) && kind != HR_PEER_MESSAGE_DETOUR &&
           hr_peer_message_info(kind)->channel == HR_CHANNEL_GOSSIP;
}

enum hr_peer_message_kind hr_detour_carried_kind(struct hr_span packet)
{
    const size_t inner_at = HR_ENVELOPE_HEAD_BYTES + HR_DETOUR_HEAD_BYTES;
    uint64_t to;
    enum hr_peer_message_kind kind = HR_PEER_MESSAGE_DETOUR;
    if (hr_envelope_peek(packet, &to, &kind) && kind == HR_PEER_MESSAGE_DETOUR && packet.bytes > inner_at) {
        (void)hr_envelope_peek((struct hr_span){packet.at + inner_at, packet.bytes - inner_at}, &to, &kind);
    }
    return kind;
}

/* --- sending --- */

/* An answer to a direct probe awaits nothing, or two idle nodes would probe each other for ever. */
static void send(struct hr_detours *detours, uint32_t to, struct message message)
{
    const struct hr_member *all = detours->members->all;
    struct hr_le_writer out = hr_le_writer_of(detours->body, sizeof(detours->body));
    hr_le_write_u8(&out, (uint8_t)message.hop);
    hr_le_write_u8(&out, (uint8_t)message.content);
    hr_le_write_u64(&out, message.third == HR_MEMBER_NONE ? 0 : all[message.third].id);
    hr_le_write_bytes(&out, message.packet.at, message.packet.bytes);
    if (message.stamp != 0) {
        hr_le_write_i64(&out, message.stamp);
    }
    hr_assert(!out.failed);

    hr_outbox_send(detours->outbox, HR_PEER_MESSAGE_DETOUR, all[to].id,
                   (struct hr_span){(const char *)out.at, out.used});
    detours->inbound[to].is_awaited |= message.hop != HR_DETOUR_DIRECT;
}

void hr_detours_sent(struct hr_detours *detours, uint32_t member, struct hr_span packet, hr_ns now)
{
    if (!may_carry(detours, packet, member)) {
        return;
    }
    const struct outbound *outbound = &detours->outbound[member];
    const enum hr_peer_message_kind kind = hr_detour_carried_kind(packet);
    detours->inbound[member].is_awaited = true;
    detours->inbound[member].is_busy |= kind == HR_PEER_MESSAGE_USAGE || kind == HR_PEER_MESSAGE_CAPS;
    const bool is_asked = now < outbound->copy_until || (hr_defect(DETOUR_STAYS) && outbound->copy_until != 0);
    if (is_asked && packet.bytes <= HR_ENVELOPE_BYTES + HR_DETOUR_BODY_BYTES_MAX) {
        send(detours, outbound->relay,
             (struct message){HR_DETOUR_TO_RELAY, HR_DETOUR_PACKET, member, .packet = packet});
        detours->counts.copied++;
    }
}

/* --- probing --- */

struct relays {
    uint32_t count;
    uint32_t members[RELAYS_MAX];
};

struct route {
    uint32_t member, relay;
};

/* A slow relay is better than a dead link, but not than a slow one. Both may share a congested uplink. */
static bool is_no_faster(const struct hr_detours *detours, struct route route, hr_ns now)
{
    return is_slow(&detours->inbound[route.member], now) && detours->inbound[route.relay].is_late;
}

static bool is_reachable(const struct inbound *inbound, hr_ns now)
{
    return !is_unheard(inbound) || is_slow(inbound, now);
}

static bool has_region_of(const struct hr_detours *detours, const struct relays *relays, uint32_t member)
{
    for (uint32_t i = 0; i < relays->count; i++) {
        if (share_region(detours, relays->members[i], member)) {
            return true;
        }
    }
    return false;
}

/* Draws a live node that this one hears from each region, apart from its own and that of `member`. */
static struct relays draw_relays(struct hr_detours *detours, uint32_t member, hr_ns now)
{
    const struct hr_members *members = detours->members;
    const uint32_t first = (uint32_t)hr_rng_below(&detours->rng, members->count);
    struct relays relays = {0};
    for (uint32_t i = 0; i < members->count && relays.count < RELAYS_MAX; i++) {
        const uint32_t relay = (first + i) % members->count;
        if (hr_member_is_live(&members->all[relay]) && is_reachable(&detours->inbound[relay], now) &&
            !is_no_faster(detours, (struct route){.member = member, .relay = relay}, now) &&
            takes_part(detours, relay) && !share_region(detours, relay, member) &&
            !has_region_of(detours, &relays, relay)) {
            relays.members[relays.count++] = relay;
        }
    }
    return relays;
}

/* The direct probe names a relay too, for when this node reaches the member but not the relay. */
static void probe(struct hr_detours *detours, uint32_t member, hr_ns now)
{
    struct inbound *inbound = &detours->inbound[member];
    const enum hr_detour_content content = is_inbound_down(inbound, now) ? HR_DETOUR_PROBE_LINK_DOWN : HR_DETOUR_PROBE;
    inbound->probed_at = now;
    if (!is_unheard(inbound)) {
        inbound->probes++;
    }

    struct relays relays = {0};
    if (now < inbound->relay_until &&
        !is_no_faster(detours, (struct route){.member = member, .relay = inbound->relay}, now)) {
        relays = (struct relays){1, {inbound->relay}};
    } else if (is_unheard(inbound)) {
        relays = draw_relays(detours, member, now);
    }

    const uint32_t named = relays.count > 0 ? relays.members[0] : HR_MEMBER_NONE;
    const hr_ns stamp = returns_stamps(detours, member) ? now : 0;
    send(detours, member,
         (struct message){.hop = HR_DETOUR_DIRECT, .content = content, .third = named, .stamp = stamp});
    for (uint32_t i = 0; i < relays.count; i++) {
        send(detours, relays.members[i],
             (struct message){.hop = HR_DETOUR_TO_RELAY, .content = content, .third = member});
    }
}

/* A member that has left keeps its detour, because it still sends its last reports. */
static bool is_probe_due(const struct hr_detours *detours, uint32_t member, hr_ns now)
{
    const struct inbound *inbound = &detours->inbound[member];
    const hr_ns silence_ns = inbound->is_busy ? HR_DETOUR_BUSY_SILENCE_NS : HR_DETOUR_IDLE_SILENCE_NS;
    return inbound->is_awaited && now - inbound->heard_at >= silence_ns &&
           (inbound->probes == 0 || now - inbound->probed_at >= HR_DETOUR_PROBE_NS) &&
           (hr_member_is_live(&detours->members->all[member]) || now < inbound->detour_until) &&
           takes_part(detours, member);
}

static bool has_third_region(const struct hr_detours *detours, uint32_t member)
{
    for (uint32_t other = 0; other < detours->members->count; other++) {
        if (hr_member_is_live(&detours->members->all[other]) && takes_part(detours, other) &&
            !share_region(detours, other, member)) {
            return true;
        }
    }
    return false;
}

void hr_detours_tick(struct hr_detours *detours, hr_ns now)
{
    if (now < detours->tick_at || hr_defect(NO_RELAY)) {
        return;
    }
    detours->tick_at = now + TICK_NS;
    for (uint32_t member = 0; member < detours->members->count; member++) {
        if (!is_probe_due(detours, member, now)) {
            continue;
        }
        if (has_third_region(detours, member)) {
            probe(detours, member, now);
        } else {
            detours->inbound[member].is_awaited = false;
        }
    }
}

/* --- receiving --- */

void hr_detours_note_round_trip(struct hr_detours *detours, uint32_t member, hr_ns round_trip_ns)
{
    detours->inbound[member].is_late =
        round_trip_ns > HR_DETOUR_ROUND_TRIP_NS_MAX && returns_stamps(detours, member) && !hr_defect(SLOW_LINK_USED);
}

/* The envelope lets some packets of a member's earlier boots pass, however often they are replayed. */
void hr_detours_heard(struct hr_detours *detours, uint32_t member, const struct hr_opened *message, hr_ns now)
{
    if (!detours->inbound[member].is_late &&
        message->from_boot >= hr_generation_of(detours->members->all[member].incarnation)) {
        detours->inbound[member] = (struct inbound){.heard_at = now};
    }
}

/* False: the body is malformed, or its third member is not of a third region. */
static bool read_message(const struct hr_detours *detours, uint32_t from, struct hr_span body,
                         struct message *ret_message)
{
    struct hr_le_reader in = hr_le_reader_of(body);
    const uint8_t hop = hr_le_read_u8(&in), content = hr_le_read_u8(&in);
    const uint64_t id = hr_le_read_u64(&in);
    if (in.failed || body.bytes > HR_PEER_MESSAGE_BYTES_MAX || hop > HR_DETOUR_FROM_RELAY ||
        content > HR_DETOUR_ANSWER) {
        return false;
    }

    const uint32_t third = hr_members_find(detours->members, id);
    const bool has_third = third != HR_MEMBER_NONE && takes_part(detours, third) && !share_region(detours, third, from);
    if (!has_third && hop != HR_DETOUR_DIRECT) {
        return false;
    }

    const bool has_stamp = hop == HR_DETOUR_DIRECT && !hr_le_is_at_end(&in);
    const hr_ns stamp = has_stamp ? hr_le_read_i64(&in) : 0;
    if (in.failed || (has_stamp && stamp <= 0)) {
        return false;
    }

    const struct hr_span packet = hr_le_read_bytes(&in, in.bytes - in.used);
    const uint32_t receiver = hop == HR_DETOUR_TO_RELAY ? third : detours->members->self;
    if (content == HR_DETOUR_PACKET ? hop == HR_DETOUR_DIRECT || !may_carry(detours, packet, receiver)
                                    : packet.bytes > 0) {
        return false;
    }
    *ret_message = (struct message){hop, content, has_third ? third : HR_MEMBER_NONE, packet, stamp};
    return true;
}

/* The answer to a probe could not return through a relay that does not hear the receiver. */
static void forward(struct hr_detours *detours, uint32_t sender, const struct message *message, hr_ns now)
{
    if (is_probe(message->content) && !is_reachable(&detours->inbound[message->third], now)) {
        return;
    }
    if (hr_defect(RELAY_DROPS) && message->content == HR_DETOUR_PACKET) {
        return;
    }
    send(detours, message->third,
         (struct message){HR_DETOUR_FROM_RELAY, message->content, sender, .packet = message->packet});
    detours->counts.forwarded += message->content == HR_DETOUR_PACKET;
}

static void begin_copying(struct hr_detours *detours, struct route route, enum hr_detour_content content, hr_ns now)
{
    if (is_no_faster(detours, route, now)) {
        return;
    }
    detours->outbound[route.member] = (struct outbound){
        .relay = route.relay, .copy_until = now + HR_DETOUR_COPY_NS, .is_down = content == HR_DETOUR_PROBE_LINK_DOWN};
    send(detours, route.relay,
         (struct message){.hop = HR_DETOUR_TO_RELAY, .content = HR_DETOUR_ANSWER, .third = route.member});
}

/* An answer or a copy shows that this node's probes arrive, and that the return path works. */
static void note_detour(struct hr_detours *detours, struct route route, hr_ns now)
{
    struct inbound *inbound = &detours->inbound[route.member];
    if (!is_unheard(inbound)) {
        return;
    }
    if (now >= inbound->relay_until || inbound->relay == route.relay) {
        inbound->relay = route.relay;
        inbound->relay_until = now + RELAY_SILENCE_NS;
    }
    if (now >= inbound->detour_until) {
        inbound->detour_since = now;
    }
    inbound->detour_until = now + HR_DETOUR_COPY_NS;
}

static void answer_direct_probe(struct hr_detours *detours, uint32_t member, const struct message *message, hr_ns now)
{
    send(detours, member,
         (struct message){
             .hop = HR_DETOUR_DIRECT, .content = HR_DETOUR_ANSWER, .third = HR_MEMBER_NONE, .stamp = message->stamp});
    if (message->third != HR_MEMBER_NONE) {
        begin_copying(detours, (struct route){.member = member, .relay = message->third}, message->content, now);
    }
}

static void note_direct_answer(struct hr_detours *detours, uint32_t member, const struct message *message, hr_ns now)
{
    struct inbound *inbound = &detours->inbound[member];
    hr_detours_note_round_trip(detours, member, message->stamp == 0 ? 0 : now - message->stamp);
    if (inbound->is_late) {
        inbound->slow_until = now + HR_DETOUR_COPY_NS;
    } else {
        *inbound = (struct inbound){.heard_at = now};
    }
}

struct hr_span hr_detours_receive(struct hr_detours *detours, uint32_t member, struct hr_span body, hr_ns now)
{
    struct message message;
    if (!read_message(detours, member, body, &message)) {
        detours->counts.refused++;
        return HR_SPAN("");
    }
    const struct route route = {.member = message.third, .relay = member};
    switch (message.hop) {
    case HR_DETOUR_DIRECT:
        if (is_probe(message.content)) {
            answer_direct_probe(detours, member, &message, now);
        } else {
            note_direct_answer(detours, member, &message, now);
        }
        break;
    case HR_DETOUR_TO_RELAY:
        forward(detours, member, &message, now);
        break;
    case HR_DETOUR_FROM_RELAY:
        if (is_probe(message.content)) {
            begin_copying(detours, route, message.content, now);
        } else {
            note_detour(detours, route, now);
        }
        return message.packet;
    }
    return HR_SPAN("");
}

/* --- status --- */

struct hr_dead_links hr_detours_dead_links(const struct hr_detours *detours, struct hr_span region, hr_ns now)
{
    struct hr_dead_links links = {.relay = HR_MEMBER_NONE};
    for (uint32_t member = 0; member < detours->members->count; member++) {
        const struct inbound *inbound = &detours->inbound[member];
        const struct outbound *outbound = &detours->outbound[member];
        if (!hr_span_equal(hr_span_of(detours->members->all[member].region), region)) {
            continue;
        }
        if (outbound->is_down && now < outbound->copy_until) {
            links.is_outbound_down = true;
            links.relay = outbound->relay;
        }
        if (is_inbound_down(inbound, now)) {
            links.is_inbound_down = true;
            links.is_slow |= is_slow(inbound, now);
            links.relay = inbound->relay;
        }
    }
    return links;
}

struct hr_detour_counts hr_detours_counts(const struct hr_detours *detours)
{
    return detours->counts;
}
