/* Routes: what the clients of each region know of who decides which request. Each answer names the node that decided
 * it: a client that routes asks that one the next time, as `headroom bench --route` does. What it knows may be old.
 *
 * Thread: one at a time. Memory: heap, a byte for each region and request. */
#ifndef HR_CHAOS_SIM_STATE_ROUTES_H
#define HR_CHAOS_SIM_STATE_ROUTES_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "chaos/world/place.h"

#define HR_ROUTE_NONE UINT32_MAX

struct hr_routes {
    struct hr_sim_shape shape;
    const char (*names)[HR_SIM_PLACE_BYTES_MAX]; /* of all nodes; borrowed */
    uint32_t request_count;
    uint8_t *of;                /* [region][request]: the node's number in its region, from 1; 0: not known */
    struct hr_denials *denials; /* what the same clients remember (denials.h); the caller sets and frees it */
};

/* HR_E_MEMORY. */
HR_MUST enum hr_err hr_routes_init(struct hr_routes *routes, struct hr_sim_shape shape,
                                   const char (*names)[HR_SIM_PLACE_BYTES_MAX], uint32_t request_count);
void hr_routes_deinit(struct hr_routes *routes);

/* The node that decided the request last; HR_ROUTE_NONE: not known. */
uint32_t hr_routes_find(const struct hr_routes *routes, uint32_t region, uint32_t request);

/* A node was asked, and the one of this name, in its region, has decided. */
void hr_routes_learn(struct hr_routes *routes, uint32_t asked, uint32_t request, struct hr_span name);

/* The node failed, or decided in another's place: it is not asked for this the next time. */
void hr_routes_forget(struct hr_routes *routes, uint32_t node, uint32_t request);

#endif
