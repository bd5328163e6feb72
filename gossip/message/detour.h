/* Detour: routes the packets between two regions through a node of a third, the relay, while their own link is dead
 * or slow.
 *
 * The receiver decides, since only it can tell that packets are lost. A node that has written to a member of another
 * region and hears nothing from it sends a probe, which the member answers. If the answer stays out, it repeats the
 * probe through one relay in each third region, and keeps the relay that answers first. A probe through a relay means
 * "I do not hear you": for HR_DETOUR_COPY_NS the member then sends a copy of each packet through that relay. The
 * packets still go directly too, and the first that arrives directly ends the probes.
 *
 * A link is slow while its latest round trip exceeds HR_DETOUR_ROUND_TRIP_NS_MAX. Its packets are then used, but count
 * as silence. Round trips come from the answers to direct probes, and from other messages that arrive directly.
 *
 * A copy stays sealed for its receiver, whose replay window drops whichever of the two arrives second. The messages of
 * this module are sealed for each hop, so a probe can be neither forged nor replayed. They are never copied, so no
 * packet passes two relays.
 *
 * Message (HR_PEER_MESSAGE_DETOUR), little-endian:
 *
 *      0  hop      u8   enum hr_detour_hop
 *      1  content  u8   enum hr_detour_content
 *      2  third    u64  the member that is not on this hop. DIRECT: the relay that a probe asks for, or 0.
 *                       TO_RELAY: the receiver. FROM_RELAY: the sender.
 *     10  the sealed packet, for HR_DETOUR_PACKET only; or
 *     10  stamp    i64  optional, DIRECT only, from HR_LEVEL_TIMED_PROBES on: the prober's steady clock, above 0
 *
 * Thread: the first worker's. Pure. Memory: handed in, zero-filled. Time: supplied, the steady clock. */
#ifndef HR_GOSSIP_MESSAGE_DETOUR_H
#define HR_GOSSIP_MESSAGE_DETOUR_H

#include "base/units.h"
#include "gossip/message/envelope.h"

/* On the wire: never renumbered. */
enum hr_detour_hop { HR_DETOUR_DIRECT = 0, HR_DETOUR_TO_RELAY = 1, HR_DETOUR_FROM_RELAY = 2 };
enum hr_detour_content {
    HR_DETOUR_PACKET = 0,
    HR_DETOUR_PROBE = 1,
    HR_DETOUR_PROBE_LINK_DOWN = 2, /* a probe whose sender reports the link as down */
    HR_DETOUR_ANSWER = 3,
};

#define HR_DETOUR_HEAD_BYTES 10U

/* The longest body of a message that can take a detour. A longer one only goes directly. */
#define HR_DETOUR_BODY_BYTES_MAX (HR_PEER_MESSAGE_BYTES_MAX - HR_DETOUR_HEAD_BYTES - HR_ENVELOPE_BYTES)

/* The silence before the first probe is a little longer than the gap between the packets of a working link: of one that
 * carries global caps, and of an idle one. A detour begins with the second probe, so before loose caps take the region
 * for silent. */
#define HR_DETOUR_BUSY_SILENCE_NS (350 * HR_NS_PER_MS)
#define HR_DETOUR_IDLE_SILENCE_NS (1500 * HR_NS_PER_MS)
#define HR_DETOUR_PROBE_NS (400 * HR_NS_PER_MS)
#define HR_DETOUR_COPY_NS (2 * HR_NS_PER_S)

/* Loose caps need a round trip, and a heartbeat's interval at each end, to fit into HR_LOOSE_SILENCE_NS. */
#define HR_DETOUR_ROUND_TRIP_NS_MAX HR_NS_PER_S

/* A link is reported as down once its detour has worked for this long. The links of a region that was cut off return up
 * to a dial timeout apart. */
#define HR_DETOUR_LINK_DOWN_NS (3 * HR_NS_PER_S)

struct hr_detours;

/* `members` and `outbox` are borrowed. Returns NULL while the bump only measures. */
struct hr_detours *hr_detours_init(const struct hr_members *members, struct hr_outbox *outbox, uint64_t rng_seed,
                                   struct hr_bump *bump);

/* Call for each packet that was sealed for the member with this index. Queues a copy if the member has asked for it. */
void hr_detours_sent(struct hr_detours *detours, uint32_t member, struct hr_span packet, hr_ns now);

/* Call for each packet of that member that has arrived directly and was opened. */
void hr_detours_heard(struct hr_detours *detours, uint32_t member, const struct hr_opened *message, hr_ns now);

/* Call before hr_detours_heard if that packet completes a round trip. */
void hr_detours_note_round_trip(struct hr_detours *detours, uint32_t member, hr_ns round_trip_ns);

/* Handles the body of a DETOUR message from a member of another region. Returns the sealed packet that it has brought
 * for this node, which is not authenticated yet and points into the body; or an empty span. */
struct hr_span hr_detours_receive(struct hr_detours *detours, uint32_t member, struct hr_span body, hr_ns now);

/* Sends the probes that are due. Call it about ten times a second or more. O(members). */
void hr_detours_tick(struct hr_detours *detours, hr_ns now);

/* The kind of the message in a packet that this node has sealed, or of the one that it wraps. */
enum hr_peer_message_kind hr_detour_carried_kind(struct hr_span packet);

/* The dead links between this node and the nodes of one region. A link counts only while a detour works, so a node that
 * is down or wholly cut off has none. */
struct hr_dead_links {
    bool is_inbound_down, is_outbound_down; /* packets from some of those nodes, or to some, take a detour */
    bool is_slow;                           /* one of those links still answers, but too late */
    uint32_t relay;                         /* the member index of one of the relays, if either is true */
};

struct hr_dead_links hr_detours_dead_links(const struct hr_detours *detours, struct hr_span region, hr_ns now);

struct hr_detour_counts {
    uint64_t copied;    /* packets of this node that were sent to a relay */
    uint64_t forwarded; /* packets of other nodes, as their relay */
    uint64_t refused;   /* messages that were malformed, or named no member of a third region */
};

struct hr_detour_counts hr_detours_counts(const struct hr_detours *detours);

#endif
