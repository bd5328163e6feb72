/* Holdings: which partitions this node holds or has copies of, and who holds the others. A node starts or stops holding
 * a partition only through these functions, which assert that the map allows it.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_VIEW_HOLDINGS_H
#define HR_REGION_VIEW_HOLDINGS_H

#include "limiter/persist/range.h"
#include "region/slice.h"
#include "region/view/view.h"

#define HR_PART_HOLDS 1U       /* this node, and no other, holds it */
#define HR_PART_FROZEN 2U      /* held, but being handed over: it must not change */
#define HR_PART_GIVEN 4U       /* source: handed over, since the owner's last start */
#define HR_PART_COPIED 8U      /* holder: a full copy was sent to the standby, or is being sent */
#define HR_PART_DROPPED 16U    /* no role: its counters are to be dropped */
#define HR_PART_COPIED_TOO 32U /* holder: like COPIED, for the next standby */
#define HR_PART_WHOLE 64U      /* next standby: a full copy has arrived */

/* Whether a standby lacks counters of strict caps for want of memory (limiter/strict/lone_copies.h). */
enum hr_lone_copy {
    HR_LONE_KEPT,
    HR_LONE_MISSING,
    HR_LONE_ARRIVING, /* some were missing when the current full copy began, and all of that have fitted so far */
};

struct hr_holdings {
    const struct hr_view *view;
    struct hr_limiter *const *limiters; /* one for each worker */
    uint32_t worker_count;
    uint32_t held, dropped;                     /* partitions with HR_PART_HOLDS, and with HR_PART_DROPPED */
    uint64_t taken, given, inherited, uncopied; /* see hr_ownership_counts */
    uint8_t parts[HR_PARTITIONS];               /* HR_PART_... */
    uint8_t holders[HR_PARTITIONS];             /* of those not held, by the map and heartbeats */
    uint32_t prior_epochs[HR_PARTITIONS];       /* of a partition that moves: its epoch before that; 0: unknown */
    hr_ns arrived_by[HR_PARTITIONS];            /* its last hand-over to this node ended before this time */
    bool has_copy[HR_PARTITIONS];               /* of those not held: see hr_ownership_has_copy */
    uint8_t lone_copies[HR_PARTITIONS];         /* of those not held: enum hr_lone_copy */
};

/* Moves a partition to its state under `next`, which is about to replace the view's map, and in which this node is
 * `self`. The first function computes the flags, the second applies them. */
uint8_t hr_holdings_part_under(const struct hr_holdings *holdings, const struct hr_partition_map *next, uint8_t self,
                               uint32_t p);
void hr_holdings_adopt(struct hr_holdings *holdings, const struct hr_partition_map *next, uint32_t p, uint8_t part,
                       hr_ns now);

/* True if this node has crashed, and `next` shows that it may have got the partition after its store's last map. An
 * heir that has missed only the failover does not count: no copy is more complete than its own. */
bool hr_holdings_has_missed(const struct hr_holdings *holdings, const struct hr_partition_map *next, uint32_t p);

/* At start: the node holds what it owns outright, and a moving partition if it had recorded it as held. */
void hr_holdings_restore(struct hr_holdings *holdings, uint32_t p, bool was_held);

void hr_holdings_forget(struct hr_holdings *holdings);

/* Makes this node's copy the partition's state, because its holder under the current map has failed. */
void hr_holdings_take_over(struct hr_holdings *holdings, uint32_t p, hr_ns now);

/* The epoch that names the partition's holder, in a failover and in its merge. A source may not have learnt of the
 * move, so it goes by the epoch before that. */
static inline uint32_t hr_holdings_epoch(const struct hr_holdings *holdings, uint32_t p, bool is_before_move)
{
    const uint32_t prior = is_before_move ? holdings->prior_epochs[p] : 0;
    return prior != 0 ? prior : holdings->view->map.assignments[p].epoch;
}

/* The two ends of a hand-over. is_incomplete: the source had nothing to send, or not all had room. */
void hr_holdings_give(struct hr_holdings *holdings, uint32_t p);
void hr_holdings_take(struct hr_holdings *holdings, uint32_t p, bool is_incomplete, hr_ns now);

/* True if all partitions would fit on this node, judged by those that it has. False while it has too few. */
bool hr_holdings_would_fit_all(const struct hr_holdings *holdings);

/* Drops the counters of a partition with HR_PART_DROPPED. False: some cannot be dropped yet. */
bool hr_holdings_drop(struct hr_holdings *holdings, uint32_t p, struct hr_now now);

/* Recomputes `holders` after hr_view_locate. */
void hr_holdings_locate(struct hr_holdings *holdings);

/* Routes to the peer, instead of the source, the incoming partitions that its last heartbeat reported as held. */
void hr_holdings_note_report(struct hr_holdings *holdings, const struct hr_peer *peer);

/* Lists the transfers to this node that are complete, for the leader: as owner, the partitions that it holds; as next
 * standby, those with an up-to-date copy. False if the map names it in no transfer. */
bool hr_holdings_report(const struct hr_holdings *holdings, uint8_t ret_held[HR_PARTITION_SET_BYTES], hr_ns now);

static inline bool hr_holdings_has(const struct hr_holdings *holdings, uint32_t p)
{
    return (holdings->parts[p] & HR_PART_HOLDS) != 0;
}

/* True if the partition is held here and is not being handed over. */
static inline bool hr_holdings_is_open(const struct hr_holdings *holdings, uint32_t p)
{
    return (holdings->parts[p] & (HR_PART_HOLDS | HR_PART_FROZEN)) == HR_PART_HOLDS;
}

/* The holder's flag that says that the peer has a copy; 0 if the peer should have none. */
static inline uint8_t hr_holdings_copy_flag(const struct hr_holdings *holdings, const struct hr_peer *peer, uint32_t p)
{
    const struct hr_assignment *assignment = &holdings->view->map.assignments[p];
    if (hr_assignment_keeper(assignment, holdings->view->self) == peer->node) {
        return HR_PART_COPIED;
    }
    return hr_assignment_next_standby(assignment) == peer->node ? HR_PART_COPIED_TOO : 0;
}

static inline struct hr_limiter *hr_holdings_limiter(const struct hr_holdings *holdings, uint32_t p)
{
    return holdings->limiters[hr_slice_of(p, holdings->worker_count)];
}

static inline struct hr_range hr_partition_range(uint32_t p)
{
    return (struct hr_range){hr_partition_first(p), hr_partition_last(p)};
}

#endif
