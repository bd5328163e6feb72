/* Migration: transfers whole partitions, one at a time for each peer, to a new owner or to a standby.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_MIGRATION_H
#define HR_REGION_TRANSFER_MIGRATION_H

#include "region/transfer/delivery.h"

/* An outgoing transfer. */
struct hr_departure {
    bool is_active, is_begun, is_give, is_empty;
    bool has_snapshots; /* all snapshots are queued */
    uint32_t partition, epoch;
    bool is_optional; /* HR_HAND_OPTIONAL */
    struct hr_range_cursor cursor;
    struct hr_id128 lease_counter; /* the counter whose slot leases were sent last */
    uint64_t reply_cursor;
    size_t bytes;   /* of snapshots queued so far */
    uint32_t loose; /* loose counters among them */
};

/* An incoming transfer that the map called for when it began. */
struct hr_incoming {
    bool is_active;
    bool is_merged;   /* a hand-over is merged into counters in custody, instead of replacing them (custody.h) */
    bool is_refused;  /* the counters of a full copy are ignored, for the same reason */
    bool is_retained; /* the source keeps what finds no room here */
    bool lacks_room;  /* and some counter has found none */
    struct hr_replication_id id;
    uint8_t flags;
    uint32_t partition, epoch;
};

struct hr_migration {
    struct hr_hand *hand;
    struct hr_recovery *recovery;
    struct hr_migration_peer {
        struct hr_departure out;
        struct hr_incoming in;
        bool has_given, has_copied; /* no partition is left to hand over, or to copy */
        hr_ns give_at, copy_at;     /* when the pauses earned by hand-overs and by full copies end */
        uint64_t last_copy;         /* the number of the message that ended the last full copy; 0: none */
        uint64_t unpinned;          /* the unpinning that must be stored first (hr_save_marks); 0: none */
        hr_ns unpinned_at;
        bool is_store_slow; /* storing the last unpinning took longer than SLOW_STORE_NS */
    } peers[HR_REGION_NODES_MAX];
    hr_ns resume_at; /* when a paused transfer can continue; set by the pump, INT64_MAX: none is paused */
};

/* Makes the next pump look again for partitions to send to the peer. */
void hr_migration_wake(struct hr_migration *migration, const struct hr_peer *peer);

/* Call when the store has confirmed more changes. Resumes the hand-overs that waited for them. */
void hr_migration_note_saved(struct hr_migration *migration, hr_ns now);

/* After a new map: aborts the outgoing transfer unless the map still calls for it. */
void hr_migration_review(struct hr_migration *migration, const struct hr_peer *peer);

/* The peer restarted: transfers to and from it start again. Call hr_migration_lose_copies too. */
void hr_migration_restart(struct hr_migration *migration, const struct hr_peer *peer);

/* The peer's copies of this node's partitions are stale: it will get full ones. */
void hr_migration_lose_copies(struct hr_migration *migration, const struct hr_peer *peer);

/* The peer asks for a full copy of one partition. */
void hr_migration_resend(struct hr_migration *migration, const struct hr_peer *peer, uint32_t partition);

/* True if the peer has acknowledged all full copies that it is due. */
bool hr_migration_has_copied(const struct hr_migration *migration, const struct hr_peer *peer);

/* Queues as much as the peer's stream and the pacing allow. */
void hr_migration_pump(struct hr_migration *migration, const struct hr_peer *peer, struct hr_now now);

/* A BEGIN, SNAPSHOTS, REPLY or END message. */
void hr_migration_receive(struct hr_migration *migration, struct hr_delivery *delivery);

/* True if the first message of the partition's hand-over to the peer is queued, and the last is not. */
static inline bool hr_migration_is_giving(const struct hr_migration *migration, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_departure *out = &migration->peers[peer->slot].out;
    return out->is_active && out->is_give && out->is_begun && out->partition == p;
}

#endif
