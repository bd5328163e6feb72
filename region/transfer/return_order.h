/* Return order: when a former owner can give back the entries of its strict caps.
 *
 * After several failovers, a forfeited share comes back only from the latest former owner to the first, because each
 * names the one before it (docs/internals/adr/0060). The absences in the table of marks give that order: each has the
 * version of the map that evicted its node, and stays open until that node has been merged.
 *
 * Thread: the owner's. Pure. */
#ifndef HR_REGION_TRANSFER_RETURN_ORDER_H
#define HR_REGION_TRANSFER_RETURN_ORDER_H

#include "limiter/memory/estimates.h"
#include "region/view/view.h"

struct hr_return_order {
    bool has_later; /* a node that was evicted after this one is not merged yet */
    bool may_wait;  /* waiting keeps no partition from getting an owner */
    /* An owner is silent, and all nodes that could replace it have counters to merge. If this node was evicted first,
     * it gives its entries to the next one, and is then free. Otherwise NULL. */
    const struct hr_peer *next;
};

struct hr_return_order hr_return_order_of(const struct hr_view *view, const struct hr_estimates *estimates, hr_ns now);

#endif
