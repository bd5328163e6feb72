#include "gossip/message/envelope.h"

#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/le.h"
#include "gossip/message/generation.h"

#define SLOTS (2 * HR_ENVELOPE_PEERS_MAX)
#define WINDOW_BITS 64

/* Header offsets (envelope.h). */
enum {
    CLUSTER_AT = 4,
    FROM_AT = 12,
    FROM_BOOT_AT = 20,
    TO_AT = 28,
    TO_BOOT_AT = 36,
    SEQUENCE_AT = HR_ENVELOPE_DIRECTION_BYTES,
    KIND_AT = 52,
    CHANNEL_AT = 53,
};

static_assert((SLOTS & (SLOTS - 1)) == 0, "a slot is found by a mask");

static const char magic[3] = {'H', 'R', 'E'};

const char *hr_refusal_text(enum hr_refusal refusal)
{
    static const char *const texts[] = {
#define X(name, text) text,
        HR_REFUSAL_LIST(X)
#undef X
    };
    return (unsigned)refusal < HR_REFUSALS ? texts[refusal] : "unknown refusal";
}

static struct hr_envelope_direction make_direction(const struct hr_envelope *envelope, uint64_t to, uint64_t to_boot)
{
    struct hr_envelope_direction direction;
    struct hr_le_writer writer = hr_le_writer_of(direction.head, sizeof(direction.head));
    hr_le_write_bytes(&writer, magic, sizeof(magic));
    hr_le_write_u8(&writer, HR_ENVELOPE_VERSION);
    hr_le_write_u64(&writer, envelope->cluster);
    hr_le_write_u64(&writer, envelope->self);
    hr_le_write_u64(&writer, envelope->boot);
    hr_le_write_u64(&writer, to);
    hr_le_write_u64(&writer, to_boot);
    hr_assert(!writer.failed);
    hr_assert(writer.used == sizeof(direction.head));
    direction.key = hr_hash_subkey(&envelope->keys[0], direction.head, sizeof(direction.head));
    return direction;
}

/* A key that equals the secret gives what nodes without authentication keys use. */
static struct hr_hash_key derive_key(const struct hr_hash_key *secret, const struct hr_hash_key *auth)
{
    static const char purpose[] = "headroom envelope";
    const struct hr_hash_key of_secret = hr_hash_subkey(secret, purpose, sizeof(purpose) - 1);
    if (memcmp(secret->bytes, auth->bytes, sizeof(auth->bytes)) == 0) {
        return of_secret;
    }
    return hr_defect(KEY_UNBOUND) ? *auth : hr_hash_subkey(auth, of_secret.bytes, sizeof(of_secret.bytes));
}

void hr_envelope_init(struct hr_envelope *envelope, const struct hr_envelope_config *config, struct hr_bump *bump)
{
    struct hr_envelope_peer *slots = hr_bump_take(bump, SLOTS, sizeof(*slots), alignof(struct hr_envelope_peer));
    *envelope = (struct hr_envelope){
        .cluster = hr_plain_hash(config->cluster.at, config->cluster.bytes, 0),
        .self = config->self,
        .boot = config->boot,
        .slots = slots,
    };
    const struct hr_auth_keys *auth = &config->auth;
    hr_assert(auth->count <= HR_AUTH_KEYS_MAX);
    envelope->key_count = auth->count > 0 && !hr_defect(ONE_KEY) ? auth->count : 1;
    for (uint32_t i = 0; i < envelope->key_count; i++) {
        envelope->keys[i] = derive_key(config->secret, auth->count > 0 ? &auth->keys[i] : config->secret);
    }
    envelope->to_anyone = make_direction(envelope, 0, 0);
}

/* The peer's slot, or a free one if it has none. */
static struct hr_envelope_peer *slot_of(const struct hr_envelope *envelope, uint64_t id)
{
    uint32_t slot = (uint32_t)(id ^ id >> 32) & (SLOTS - 1);
    while (envelope->slots[slot].id != 0 && envelope->slots[slot].id != id) {
        slot = (slot + 1) & (SLOTS - 1);
    }
    return &envelope->slots[slot];
}

/* Assigns the slot to the peer if it is free. NULL: there are too many peers. */
static struct hr_envelope_peer *claim(struct hr_envelope *envelope, struct hr_envelope_peer *peer, uint64_t id)
{
    if (peer->id == 0) {
        if (envelope->peers == HR_ENVELOPE_PEERS_MAX) {
            return NULL;
        }
        envelope->peers++;
        peer->id = id;
    }
    return peer;
}

/* The direction to that boot of the peer; 0: to any boot. */
static const struct hr_envelope_direction *direction_to(const struct hr_envelope *envelope,
                                                        struct hr_envelope_peer *peer, uint64_t boot)
{
    struct hr_envelope_direction *direction = &peer->to[boot == 0];
    if (direction->head[0] == 0 || hr_load64(direction->head + TO_BOOT_AT) != boot) {
        *direction = make_direction(envelope, peer->id, boot);
    }
    return direction;
}

/* A packet of a new boot may arrive before the member table has it. */
static uint64_t latest_boot(const struct hr_envelope_peer *peer, const struct hr_member *member)
{
    const uint64_t boot = hr_generation_of(member->incarnation);
    return boot > peer->boot ? boot : peer->boot;
}

uint64_t hr_envelope_boot_of(const struct hr_envelope *envelope, const struct hr_members *members, uint64_t to)
{
    const struct hr_envelope_peer *peer = slot_of(envelope, to);
    const uint32_t index = hr_members_find_node_again(members, to, peer->member);
    return index == HR_MEMBER_NONE ? 0 : latest_boot(peer, &members->all[index]);
}

/* The message's direction and sequence number. NULL: it has no valid receiver. */
static const struct hr_envelope_direction *address(struct hr_envelope *envelope, const struct hr_peer_message *message,
                                                   const struct hr_members *members, uint64_t *ret_sequence)
{
    if (message->to == 0) {
        *ret_sequence = ++envelope->sent_to_anyone;
        return message->kind == HR_PEER_MESSAGE_SWIM ? &envelope->to_anyone : NULL;
    }
    struct hr_envelope_peer *peer = slot_of(envelope, message->to);
    uint32_t index = hr_members_find_node_again(members, message->to, peer->member);
    if (index == HR_MEMBER_NONE || claim(envelope, peer, message->to) == NULL) {
        return NULL;
    }
    peer->member = index;
    *ret_sequence = ++peer->sent[message->channel];
    return direction_to(envelope, peer,
                        message->kind == HR_PEER_MESSAGE_SWIM ? 0 : latest_boot(peer, &members->all[index]));
}

bool hr_envelope_peek(struct hr_span packet, uint64_t *ret_to, enum hr_peer_message_kind *ret_kind)
{
    if (packet.bytes < HR_ENVELOPE_HEAD_BYTES) {
        return false;
    }
    *ret_to = hr_load64(packet.at + TO_AT);
    *ret_kind = (enum hr_peer_message_kind)(uint8_t)packet.at[KIND_AT];
    return true;
}

/* `bytes` is the packet's length without the MAC. */
static struct hr_id128 mac_of(const struct hr_hash_key *key, const void *packet, size_t bytes)
{
    return hr_keyed_hash(key, (const char *)packet + SEQUENCE_AT, bytes - SEQUENCE_AT);
}

size_t hr_envelope_seal(struct hr_envelope *envelope, const struct hr_peer_message *message,
                        const struct hr_members *members, uint8_t *out)
{
    uint64_t sequence;
    const struct hr_envelope_direction *direction =
        message->body.bytes > HR_PEER_MESSAGE_BYTES_MAX ? NULL : address(envelope, message, members, &sequence);
    if (direction == NULL) {
        return 0;
    }
    struct hr_le_writer writer = hr_le_writer_of(out, HR_ENVELOPE_BYTES + message->body.bytes);
    hr_le_write_bytes(&writer, direction->head, sizeof(direction->head));
    hr_le_write_u64(&writer, sequence);
    hr_le_write_u8(&writer, (uint8_t)message->kind);
    hr_le_write_u8(&writer, (uint8_t)message->channel);
    hr_le_write_bytes(&writer, message->body.at, message->body.bytes);
    hr_le_write_id(&writer, mac_of(&direction->key, out, writer.used));
    return writer.used;
}

struct head {
    uint64_t cluster, from, from_boot, to, to_boot, sequence;
    uint8_t kind, channel;
};

/* The caller has checked the packet's length. */
static struct head read_head(const char *packet)
{
    return (struct head){
        .cluster = hr_load64(packet + CLUSTER_AT),
        .from = hr_load64(packet + FROM_AT),
        .from_boot = hr_load64(packet + FROM_BOOT_AT),
        .to = hr_load64(packet + TO_AT),
        .to_boot = hr_load64(packet + TO_BOOT_AT),
        .sequence = hr_load64(packet + SEQUENCE_AT),
        .kind = (uint8_t)packet[KIND_AT],
        .channel = (uint8_t)packet[CHANNEL_AT],
    };
}

static bool has_mac(const struct hr_hash_key *key, struct hr_span packet)
{
    const size_t sealed = packet.bytes - HR_ENVELOPE_MAC_BYTES;
    const struct hr_id128 mac = {hr_load64(packet.at + sealed), hr_load64(packet.at + sealed + 8)};
    const struct hr_id128 wanted = mac_of(key, packet.at, sealed);
    return ((mac.hi ^ wanted.hi) | (mac.lo ^ wanted.lo)) == 0; /* one branch, so timing reveals no byte */
}

/* Verifies the MAC. If it is valid and the sender is known, caches the direction's key: a boot seals with one key. */
static bool is_authentic(const struct hr_envelope *envelope, const struct head *head, struct hr_span packet)
{
    struct hr_envelope_peer *peer = slot_of(envelope, head->from);
    struct hr_envelope_direction *direction = &peer->from[head->to_boot == 0];
    if (memcmp(direction->head, packet.at, sizeof(direction->head)) == 0) {
        return has_mac(&direction->key, packet);
    }
    for (uint32_t i = 0; i < envelope->key_count; i++) {
        const struct hr_hash_key key = hr_hash_subkey(&envelope->keys[i], packet.at, HR_ENVELOPE_DIRECTION_BYTES);
        if (!has_mac(&key, packet)) {
            continue;
        }
        if (peer->id != 0) {
            memcpy(direction->head, packet.at, sizeof(direction->head));
            direction->key = key;
        }
        return true;
    }
    return false;
}

/* Checks the protocol, the cluster and the MAC, and yields the authenticated header. */
static enum hr_refusal unseal(const struct hr_envelope *envelope, struct hr_span packet, struct head *ret_head)
{
    if (packet.bytes < HR_ENVELOPE_BYTES) {
        return HR_REFUSED_TRUNCATED;
    }
    if (packet.bytes > HR_PACKET_BYTES_MAX) {
        return HR_REFUSED_TOO_LONG;
    }
    if (memcmp(packet.at, magic, sizeof(magic)) != 0) {
        return HR_REFUSED_NO_PACKET;
    }
    if ((uint8_t)packet.at[sizeof(magic)] != HR_ENVELOPE_VERSION) {
        return HR_REFUSED_VERSION;
    }
    const struct head head = read_head(packet.at);
    if (head.cluster != envelope->cluster) {
        return HR_REFUSED_CLUSTER;
    }
    if (!is_authentic(envelope, &head, packet)) {
        return HR_REFUSED_SECRET;
    }
    if (!hr_peer_message_is_known(head.kind) || head.channel > HR_CHANNEL_PEER || head.from == 0 ||
        head.from_boot == 0) {
        return HR_REFUSED_MALFORMED;
    }
    *ret_head = head;
    return HR_REFUSED_NOT;
}

bool hr_envelope_is_sealed(const struct hr_envelope *envelope, struct hr_span packet)
{
    struct head head;
    return unseal(envelope, packet, &head) == HR_REFUSED_NOT;
}

static enum hr_refusal check_receiver(const struct hr_envelope *envelope, const struct head *head)
{
    if (head->from == envelope->self) {
        return head->from_boot == envelope->boot ? HR_REFUSED_OWN : HR_REFUSED_NAMESAKE;
    }
    bool is_swim = head->kind == HR_PEER_MESSAGE_SWIM;
    if (head->to != envelope->self && !(head->to == 0 && is_swim)) {
        return HR_REFUSED_NOT_FOR_ME;
    }
    if (head->to_boot != envelope->boot && !(head->to_boot == 0 && is_swim)) {
        return HR_REFUSED_FOR_OTHER_BOOT;
    }
    return HR_REFUSED_NOT;
}

/* False for a duplicate, or a number that is too old for the window. */
static bool admit(struct hr_replay_window *window, uint64_t sequence)
{
    if (sequence > window->newest) {
        uint64_t ahead = sequence - window->newest;
        window->seen = ahead < WINDOW_BITS ? window->seen << ahead | 1 : 1;
        window->newest = sequence;
        return true;
    }
    uint64_t behind = window->newest - sequence;
    if (behind >= WINDOW_BITS || (window->seen >> behind & 1) != 0) {
        return false;
    }
    window->seen |= UINT64_C(1) << behind;
    return true;
}

static enum hr_refusal check_sender(struct hr_envelope *envelope, const struct head *head)
{
    struct hr_envelope_peer *peer = claim(envelope, slot_of(envelope, head->from), head->from);
    if (peer == NULL) {
        return HR_REFUSED_TOO_MANY;
    }
    if (head->from_boot < peer->boot) {
        /* An outdated boot may write to receiver 0, so that it can be notified; hr_swim_receive bounds that. */
        return head->to == 0 ? HR_REFUSED_NOT : HR_REFUSED_OLD_BOOT;
    }
    if (head->from_boot > peer->boot) {
        peer->boot = head->from_boot;
        memset(peer->windows, 0, sizeof(peer->windows));
    }
    unsigned window = head->channel;
    if (head->to == 0) {
        window = HR_WINDOW_ANYONE;
    } else if (head->kind == HR_PEER_MESSAGE_MARKS && head->channel == HR_CHANNEL_GOSSIP) {
        window = HR_WINDOW_MARKS;
    }
    return admit(&peer->windows[window], head->sequence) ? HR_REFUSED_NOT : HR_REFUSED_REPLAYED;
}

enum hr_refusal hr_envelope_open(struct hr_envelope *envelope, struct hr_span packet, struct hr_opened *ret_opened)
{
    struct head head;
    enum hr_refusal refusal = unseal(envelope, packet, &head);
    if (refusal == HR_REFUSED_NOT) {
        refusal = check_receiver(envelope, &head);
        if (refusal == HR_REFUSED_OWN && head.to == 0) {
            envelope->returned = head.sequence;
        }
    }
    if (refusal == HR_REFUSED_NOT) {
        refusal = check_sender(envelope, &head);
    }
    envelope->refused[refusal]++;
    if (refusal == HR_REFUSED_NOT) {
        const struct hr_span body = {packet.at + HR_ENVELOPE_HEAD_BYTES, packet.bytes - HR_ENVELOPE_BYTES};
        *ret_opened = (struct hr_opened){head.from, head.from_boot, (enum hr_peer_channel)head.channel,
                                         (enum hr_peer_message_kind)head.kind, body};
    }
    return refusal;
}
