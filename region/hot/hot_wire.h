/* Hot wire: the body of HR_PEER_MESSAGE_HOT, a sequence of entries, and their batching by receiver.
 *
 *     holder                owner
 *     OPEN     ---------->           which counter
 *              <----------  OPENED   the number of a new block, without units
 *     REPORT   ---------->           units spent so far, and how many unspent ones the holder wants
 *              <----------  GRANT    units granted so far, for how long, and the counter's level
 *              <----------  RECALL   return the block; REFUSE: the same, and do not ask again soon
 *     RETURN   ---------->           the final count of units spent
 *              <----------  CLOSED   the block is unknown, or no longer exists
 *
 * Amounts are totals since OPENED, so entries may be lost, repeated or reordered. Integers are little-endian.
 *
 * Thread: the worker's. Pure. Memory: the struct. */
#ifndef HR_REGION_HOT_HOT_WIRE_H
#define HR_REGION_HOT_HOT_WIRE_H

#include "base/le.h"
#include "gossip/message/outbox.h"
#include "limiter/hot/block.h"

/* The longest validity of a grant, from when the holder sent its report. */
#define HR_HOT_LIFETIME_NS (250 * HR_NS_PER_MS)

/* Blocks are renewed at multiples of this, together with the heartbeats. */
#define HR_HOT_RENEW_NS (100 * HR_NS_PER_MS)

/* At most this fraction of what a counter has left is outstanding, divided among at least two holders. */
#define HR_HOT_PARTS 4U
#define HR_HOT_SHARED_PARTS 100U
#define HR_HOT_SHARES_MIN 2U

/* On both sides, shared counters leave a quarter of the blocks to hot ones. */
static inline uint32_t hr_hot_room(uint32_t blocks_max, bool is_shared)
{
    return is_shared ? blocks_max - blocks_max / 4 : blocks_max;
}

/* On the wire: never renumbered. */
enum hr_hot_verb {
    HR_HOT_OPEN = 1,
    HR_HOT_REPORT,
    HR_HOT_RETURN,
    HR_HOT_OPENED,
    HR_HOT_GRANT,
    HR_HOT_RECALL,
    HR_HOT_REFUSE,
    HR_HOT_CLOSED,
};

struct hr_hot_entry {
    enum hr_hot_verb verb;
    uint32_t slot;             /* the holder's id for the block */
    uint64_t block_id;         /* the owner's id for it; 0 in OPEN, and in a CLOSED that refuses an OPEN */
    struct hr_id128 counter;   /* OPEN, OPENED */
    uint64_t name, digest;     /* OPEN: of its limit */
    struct hr_hot_terms terms; /* OPEN, OPENED; this and the next only for nodes of HR_LEVEL_BLOCK_TERMS */
    bool is_shared;            /* OPEN: the counter is only shared (demand.h) */
    hr_ns stamp;               /* REPORT: the holder's clock. GRANT repeats it */
    uint64_t spent;            /* REPORT, RETURN. GRANT repeats it */
    uint64_t wanted, least;    /* REPORT: unspent units; fewer than `least` are of no use */
    uint64_t granted;          /* this and the rest: GRANT */
    hr_ns lifetime_ns;         /* at most HR_HOT_LIFETIME_NS */
    bool is_exhausted;         /* the holder may deny by the level */
    struct hr_hot_level level; /* counts the holder's unspent units as free; for a quota, all holders' */
};

#define HR_HOT_ENTRY_BYTES_MAX 80U

void hr_hot_put_entry(struct hr_le_writer *out, const struct hr_hot_entry *entry);

/* False: the entry is truncated or out of range, and the rest of the message cannot be read. */
bool hr_hot_get_entry(struct hr_le_reader *in, struct hr_hot_entry *ret_entry);

#define HR_HOT_BATCHES 32U
#define HR_HOT_BATCH_BYTES 4096U

/* Starts zero-filled, except for the outbox. */
struct hr_hot_batches {
    struct hr_outbox *outbox;
    uint32_t count;
    struct hr_hot_batch {
        uint64_t to;
        size_t used;
        uint8_t bytes[HR_HOT_BATCH_BYTES];
    } all[HR_HOT_BATCHES];
};

/* The entry reaches the outbox with the next flush, or sooner. */
void hr_hot_post(struct hr_hot_batches *batches, uint64_t to, const struct hr_hot_entry *entry);
void hr_hot_flush_batches(struct hr_hot_batches *batches);

#endif
