/* Remember: for how long a client may repeat a denial without asking again (docs/internals/adr/0043).
 *
 * Thread: any. Pure. */
#ifndef HR_RPC_API_REMEMBER_H
#define HR_RPC_API_REMEMBER_H

#include <stdint.h>

#include "limiter/decision.h"
#include "limiter/policy/limit_set.h"

/* A client cannot see a reset, a refund or a reload from elsewhere, so it may deny for this long after one. */
#define HR_REMEMBER_MS_MAX 250U

/* The `remember_ms` of a denial that is not degraded, at most max_ms. Until then each limit that denies the request
 * would deny it again, and only counts of denials would change. 0: the client must ask each time. */
uint32_t hr_remember_ms(const struct hr_decision *denial, uint32_t max_ms);

/* False if an audited rule may have matched a request that limits deny. A decision does not show that. */
bool hr_remember_suits(const struct hr_limit_set *set);

#endif
