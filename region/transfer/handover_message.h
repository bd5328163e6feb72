/* Hand-over messages: builds them and queues them in the peers' streams. handover.h gives the format.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_HANDOVER_MESSAGE_H
#define HR_REGION_TRANSFER_HANDOVER_MESSAGE_H

#include "base/le.h"
#include "limiter/persist/receive.h"
#include "region/transfer/replies.h"
#include "region/transfer/stream.h"
#include "region/view/holdings.h"
#include "region/view/save_marks.h"
#include "region/view/succession.h"
#include "storage/format/segment.h"

/* On the wire: never renumbered. */
enum hr_hand_kind {
    HR_HAND_BEGIN = 1,
    HR_HAND_SNAPSHOTS = 2,
    HR_HAND_REPLY = 3,
    HR_HAND_END = 4,
    HR_HAND_COPY = 5,
    HR_HAND_CAP = 6,
    HR_HAND_REPLIES = 7,
    HR_HAND_MERGE = 8,
    HR_HAND_RESEND = 9,
    HR_HAND_MERGED = 10,  /* protocol level 4 */
    HR_HAND_RETURN = 11,  /* protocol level 4 */
    HR_HAND_MARKS = 12,   /* protocol level 4 */
    HR_HAND_QUERY = 13,   /* protocol level 7 */
    HR_HAND_ANSWERS = 14, /* protocol level 7 */
    HR_HAND_RECEIPT = 15, /* protocol level 7 */
};
enum hr_hand_lease { HR_HAND_LEASE_PUT = 1, HR_HAND_LEASE_END = 2, HR_HAND_LEASE_NONE = 3, HR_HAND_LEASE_PUT_AGED = 4 };

#define HR_HAND_HEAD_BYTES 24
#define HR_HAND_GIVES 1U    /* the partition is handed over; otherwise it is copied */
#define HR_HAND_EMPTY 2U    /* no counters follow: the receiver keeps its own copy */
#define HR_HAND_FIRST 4U    /* MERGE, MERGED: the first message of its partition */
#define HR_HAND_COMPLETE 8U /* MERGE, MERGED: the sender has not crashed since it last held the partition */
/* The flag 16 is taken: 0.2.0 sends it. */
#define HR_HAND_OPTIONAL 32U            /* a full copy that even a receiver below HR_LEVEL_CUSTODY may refuse */
#define HR_HAND_RETAINED 64U            /* MERGE, MERGED: the sender keeps the counters until it has a receipt */
#define HR_HAND_CHUNK_BYTES (16U << 10) /* the approximate size of a snapshot message */
#define HR_HAND_LEASE_BYTES_MAX (8U << 10)

/* The header, without the sender's map. */
struct hr_hand_head {
    uint8_t kind, flags;
    uint32_t partition, epoch;
};

/* The standby copies that this node lacks for want of memory (shedding.h), or has refused (custody.h). */
enum hr_copy_state { HR_COPY_KEPT, HR_COPY_MISSING, HR_COPY_REQUESTED, HR_COPY_REFUSED };
struct hr_shed {
    uint8_t states[HR_PARTITIONS]; /* enum hr_copy_state */
    uint32_t missing;              /* partitions that are not HR_COPY_KEPT */
    uint32_t refused;              /* those of them that are HR_COPY_REFUSED */
    uint32_t next;                 /* where the review continues */
    bool is_reviewing;             /* at the last tick, memory was short or copies were missing */
};

/* What migration, replication and recovery share: the streams, and buffers for one message. */
struct hr_hand {
    struct hr_view *view;
    struct hr_holdings *holdings;
    struct hr_succession *successions; /* of each partition */
    struct hr_save_marks *changes;
    struct hr_ownership_replies replies;
    struct hr_stream *streams; /* by slot */
    uint64_t left_out;         /* see hr_ownership_counts */
    struct hr_shed shed;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    struct hr_segment_reader reader;
    struct hr_segment_writer segment; /* the counters collected for the next message, in `memory` */
    uint8_t memory[HR_SEGMENT_BYTES_MAX];
    uint8_t leases[HR_HAND_LEASE_BYTES_MAX];
    size_t lease_bytes;
    uint8_t message[HR_STREAM_PACKET_BYTES_MAX];
};

/* Starts a message under the current map. hr_hand_put queues it and returns its number; the stream must have room. */
struct hr_le_writer hr_hand_begin(struct hr_hand *hand, struct hr_hand_head head);
uint64_t hr_hand_put(struct hr_hand *hand, const struct hr_peer *peer, const struct hr_le_writer *writer);

/* Reads the header and the sender's map. False: it is malformed. */
bool hr_hand_read_head(struct hr_le_reader *reader, struct hr_hand_head *ret_head, uint64_t *ret_cluster_id,
                       uint64_t *ret_version);

/* A lower bound on the age of a record that the peer saved at `saved_at`, by the peer's clock. The age may be large: a
 * message stays in the stream for as long as the link is cut. */
struct hr_age hr_hand_age(const struct hr_hand *hand, const struct hr_peer *peer, hr_ns saved_at, hr_ns now);

/* The same for an item of hr_ownership_replies, whose clock is known only from the peer's earlier items. The result is
 * how much longer this item took to arrive than the fastest of the last minute; 0 if there was none. */
struct hr_age hr_hand_reply_age(struct hr_hand *hand, const struct hr_peer *peer, struct hr_span reply, hr_ns now);

/* True if this node and the peer are at HR_LEVEL_CUSTODY. peer may be NULL, to ask about this node alone. */
bool hr_hand_has_receipts(const struct hr_hand *hand, const struct hr_peer *peer);

/* True if so little is queued that another partition would not wait for room. */
bool hr_hand_is_queue_short(const struct hr_hand *hand, const struct hr_peer *peer);

/* Queues the marks that this boot of the peer has not been sent yet, so that counters cannot overtake a mark. False:
 * the stream is busy and some are left; call again. */
bool hr_hand_send_marks(struct hr_hand *hand, const struct hr_peer *peer);
void hr_hand_receive_marks(struct hr_hand *hand, struct hr_span entries, struct hr_wall now);

void hr_hand_clear_snapshots(struct hr_hand *hand);
bool hr_hand_has_lease_room(const struct hr_hand *hand);
void hr_hand_add_lease_id(struct hr_hand *hand, enum hr_hand_lease kind, struct hr_id128 id);
void hr_hand_add_lease(struct hr_hand *hand, const struct hr_lease_snapshot *lease);

/* Queues the snapshots collected so far. Returns the number of the message, or 0 if there were none. */
uint64_t hr_hand_put_snapshots(struct hr_hand *hand, const struct hr_peer *peer, struct hr_hand_head head);

/* Reads the segment of a snapshot message, which may be empty, as a record. `key` is memory for the record. */
struct hr_record hr_hand_read_segment(struct hr_le_reader *reader, struct hr_store_key *key);

#endif
