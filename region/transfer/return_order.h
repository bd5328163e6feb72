/* Return order: when a former owner can give back the entries of its strict caps.
 *
 * After several failovers, former owners must return a forfeited share in reverse order, latest first, because each
 * names its predecessor (docs/internals/adr/0060). The absences in the table of marks give that order: each has the
 * version of the map that evicted its node, and stays open until that node has been merged.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_RETURN_ORDER_H
#define HR_REGION_TRANSFER_RETURN_ORDER_H

#include "limiter/memory/estimates.h"
#include "region/view/view.h"

struct hr_return_order {
    bool has_later; /* a node that was evicted after this one is not merged yet */
    bool may_wait;  /* all owners are in contact, or there is no majority to replace one anyway */
    /* The node that was evicted last is back, but its merge may be waiting for this node: for the room that this node
     * has, or for a move to it. So this node must not wait for ever. */
    bool may_block_later;
    /* Set if an owner is silent, all nodes that could replace it have counters to merge, and this node was evicted
     * first: the peer evicted next. This node gives it the strict entries, and can then take over. Otherwise NULL. */
    const struct hr_peer *next;
};

struct hr_return_order hr_return_order_of(const struct hr_view *view, const struct hr_estimates *estimates, hr_ns now);

#endif
