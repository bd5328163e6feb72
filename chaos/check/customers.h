/* Customer workload: who sends the next request to a region. Both `sim` and `run` draw from it.
 *
 *   90 % of the customers use one home region.
 *    8 % roam: they move to the next region every 10 s.
 *    2 % abuse all regions at once, and send a fifth of all requests.
 *
 * Customers are numbered from 0 and follow Zipf's law: the n-th is 1/n as active as the first. Abusers are ranked among
 * themselves. Integers only, so that every machine draws the same.
 *
 * Thread: any. Pure. Memory: none. */
#ifndef HR_CHAOS_CHECK_CUSTOMERS_H
#define HR_CHAOS_CHECK_CUSTOMERS_H

#include <stdint.h>

#include "base/rng.h"
#include "base/units.h"

#define HR_CUSTOMERS_MIN 50 /* the fewest among which there is one of each kind */

struct hr_customers {
    uint32_t count;   /* HR_CUSTOMERS_MIN or more */
    uint32_t regions; /* 1 to 8 */
};

/* at: since the run began. */
uint32_t hr_customers_draw(struct hr_customers customers, struct hr_rng *rng, uint32_t region, hr_ns at);

#endif
