/* Envelope: wraps every message between nodes, and authenticates it with the cluster's secret. Little-endian:
 *
 *      0  magic           "HRE" and HR_ENVELOPE_VERSION
 *      4  cluster         u64  plain hash of the cluster's name
 *     12  sender          u64  its member id, or that of one of its workers (member.h)
 *     20  sender's boot   u64  generation.h
 *     28  receiver        u64  likewise; 0: any node, for HR_PEER_MESSAGE_SWIM only
 *     36  receiver's boot u64  as the sender knows it; 0: any, for HR_PEER_MESSAGE_SWIM only
 *     44  sequence        u64  rises by one for each message to this receiver on this channel
 *     52  kind            u8   enum hr_peer_message_kind
 *     53  channel         u8   enum hr_peer_channel
 *     54  body
 *   last  MAC             16 bytes, hr_keyed_hash from the sequence on, under the direction's key
 *
 * A packet that opens was written by a holder of the secret, for this boot of this node, and is not a replay. Each
 * sender's boot has a window of 64 sequence numbers for each channel, and one for receiver 0 (RFC 4303, section 3.4.3).
 * SWIM messages are valid for any boot of the receiver, because a restarted node must hear from its old peers. Those to
 * receiver 0 are also valid for any boot of the sender, because an outdated node must be notified. SWIM's own rules
 * make such old messages harmless.
 *
 * The first 44 bytes, the direction, are the same for all messages between two boots. The direction's key is their
 * hr_hash_subkey under a subkey of the secret, so the MAC covers them without hashing them again. The key is cached
 * with the peer; nothing is cached from a packet that fails authentication.
 *
 * Authentication keys replace the secret for this purpose, so that they can be rotated. A node seals with its first and
 * opens with any. Each is bound to the secret, so nodes that would name counters differently still refuse each other.
 *
 * The body is not encrypted: use TLS on untrusted networks. The cluster's name is hashed without the key, only so that
 * a wrong secret can be distinguished from a wrong cluster.
 *
 * Thread: the owner's. Pure. Memory: handed in. */
#ifndef HR_GOSSIP_MESSAGE_ENVELOPE_H
#define HR_GOSSIP_MESSAGE_ENVELOPE_H

#include <stddef.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/hash.h"
#include "base/span.h"
#include "gossip/message/auth_keys.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"

#define HR_ENVELOPE_VERSION 2
#define HR_ENVELOPE_DIRECTION_BYTES 44
#define HR_ENVELOPE_HEAD_BYTES 54
#define HR_ENVELOPE_MAC_BYTES 16
#define HR_ENVELOPE_BYTES (HR_ENVELOPE_HEAD_BYTES + HR_ENVELOPE_MAC_BYTES) /* overhead */
#define HR_PACKET_BYTES_MAX (HR_ENVELOPE_BYTES + HR_PEER_MESSAGE_BYTES_MAX)

/* Distinct ids that one boot can exchange messages with: nodes, and the workers of nodes in its own region. */
#define HR_ENVELOPE_PEERS_MAX (8 * HR_MEMBERS_MAX)

/* name, text for the operator */
#define HR_REFUSAL_LIST(X)                                                                                      \
    X(HR_REFUSED_NOT, "opened")                                                                                 \
    X(HR_REFUSED_TRUNCATED, "a packet is shorter than its envelope")                                            \
    X(HR_REFUSED_TOO_LONG, "a packet exceeds the maximum message size")                                         \
    X(HR_REFUSED_NO_PACKET, "received data that is not a Headroom packet")                                      \
    X(HR_REFUSED_VERSION, "a node speaks another version of the protocol")                                      \
    X(HR_REFUSED_CLUSTER, "a packet came from another cluster (cluster: name)")                                 \
    X(HR_REFUSED_SECRET, "a packet failed authentication (cluster: secret_file, auth_key_files)")               \
    X(HR_REFUSED_MALFORMED, "an authenticated packet is malformed")                                             \
    X(HR_REFUSED_OWN, "this node received its own packet")                                                      \
    X(HR_REFUSED_NAMESAKE, "another node has this node's name and region")                                      \
    X(HR_REFUSED_NOT_FOR_ME, "a packet is for another node")                                                    \
    X(HR_REFUSED_FOR_OTHER_BOOT, "a packet is addressed to an earlier run of this node")                        \
    X(HR_REFUSED_OLD_BOOT, "a packet predates its sender's restart, or the sender lost its data and its clock") \
    X(HR_REFUSED_REPLAYED, "a packet is a duplicate or far too late")                                           \
    X(HR_REFUSED_TOO_MANY, "too many distinct senders")

enum hr_refusal {
#define X(name, text) name,
    HR_REFUSAL_LIST(X)
#undef X
        HR_REFUSALS
};

const char *hr_refusal_text(enum hr_refusal refusal);

/* One replay window for each channel, and one for messages to receiver 0. Marks have their own too: between regions
 * they take a second connection, so they can overtake the other gossip, or fall behind it, by any number of packets. */
enum { HR_WINDOW_ANYONE = HR_CHANNEL_PEER + 1, HR_WINDOW_MARKS, HR_WINDOWS };

/* The sequence numbers seen: the newest, and the 63 before it. */
struct hr_replay_window {
    uint64_t newest;
    uint64_t seen; /* bit i: newest - i */
};

/* What all messages between two boots have in common. */
struct hr_envelope_direction {
    uint8_t head[HR_ENVELOPE_DIRECTION_BYTES]; /* all 0: there is no key yet */
    struct hr_hash_key key;
};

struct hr_envelope_peer {
    uint64_t id; /* 0: the slot is free */
    uint64_t boot;
    uint32_t member;                    /* cached index in the member table */
    uint64_t sent[HR_CHANNEL_PEER + 1]; /* by channel: the last sequence number to this peer */
    struct hr_replay_window windows[HR_WINDOWS];
    struct hr_envelope_direction to[2], from[2]; /* [1]: for any boot of the receiver */
};

struct hr_envelope {
    struct hr_hash_key keys[HR_AUTH_KEYS_MAX];
    uint32_t key_count;
    uint64_t cluster, self, boot;
    uint64_t sent_to_anyone;
    uint64_t returned; /* the sequence number of the last packet to any node that came back to this one */
    struct hr_envelope_direction to_anyone;
    struct hr_envelope_peer *slots; /* open addressing by id; never more than half full */
    uint32_t peers;
    uint64_t refused[HR_REFUSALS]; /* counts by reason */
};

struct hr_envelope_config {
    const struct hr_hash_key *secret; /* the cluster's */
    struct hr_span cluster;           /* its name */
    uint64_t self;                    /* this node's member id */
    uint64_t boot;                    /* of this node, 1 or more */
    struct hr_auth_keys auth;
};

/* Takes its memory, zero-filled, from the bump. */
void hr_envelope_init(struct hr_envelope *envelope, const struct hr_envelope_config *config, struct hr_bump *bump);

/* Writes a message's packet to `out`, which has room for HR_ENVELOPE_BYTES and the body, and does not overlap the body.
 * `members` supplies the receiver's boot. Returns the length, or 0 if the body is too long, the receiver is not a
 * member (only SWIM may send to id 0), or there are too many receivers. */
size_t hr_envelope_seal(struct hr_envelope *envelope, const struct hr_peer_message *message,
                        const struct hr_members *members, uint8_t *out);

/* The only boot of that node or worker that can open a message sealed now. 0: it is not a member. */
uint64_t hr_envelope_boot_of(const struct hr_envelope *envelope, const struct hr_members *members, uint64_t to);

/* Reads a packet's receiver and kind without authenticating them. False: it is too short. */
bool hr_envelope_peek(struct hr_span packet, uint64_t *ret_to, enum hr_peer_message_kind *ret_kind);

/* True if the packet was sealed with this cluster's secret, for whichever node and however long ago. */
bool hr_envelope_is_sealed(const struct hr_envelope *envelope, struct hr_span packet);

struct hr_opened {
    uint64_t from; /* a member id; not necessarily a known member */
    uint64_t from_boot;
    enum hr_peer_channel channel;
    enum hr_peer_message_kind kind;
    struct hr_span body; /* points into the packet */
};

/* Writes *ret_opened unless the packet is refused. Counts each result; refused[HR_REFUSED_NOT] counts successes.
 * O(packet). */
enum hr_refusal hr_envelope_open(struct hr_envelope *envelope, struct hr_span packet, struct hr_opened *ret_opened);

#endif
