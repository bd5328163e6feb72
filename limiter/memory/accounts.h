/* Accounts: ties limits to the budget (budget.h), and reports their memory use, evictions and refusals. Thread: the
 * limiter's. Pure. */
#ifndef HR_LIMITER_MEMORY_ACCOUNTS_H
#define HR_LIMITER_MEMORY_ACCOUNTS_H

#include "limiter/limiter.h"
#include "limiter/memory/budget.h"

/* Gives each limit of a set that was just loaded its account. */
void hr_limiter_open_accounts(struct hr_limiter *limiter);

/* What customers use of a pool: without fallback counters, and without the receipts that fit the margin. */
struct hr_pool_use hr_limiter_pool_use(const struct hr_limiter *limiter, enum hr_pool pool);
struct hr_pool_use hr_limiter_throttle_rates(const struct hr_limiter *limiter);

/* The level of the fullest pool. */
enum hr_memory_level hr_limiter_memory_level(struct hr_limiter *limiter);

/* True if no pool would be above the high level, were its use multiplied by whole / part. */
bool hr_limiter_would_fit(const struct hr_limiter *limiter, uint32_t part, uint32_t whole);

struct hr_account_report {
    struct hr_span name;
    uint64_t counters;
    uint64_t evicted; /* counters that had spent something */
    uint64_t refused; /* requests; a shadow limit left them uncounted instead */
    enum hr_pool short_of;
};

/* `limit` is an index into the set in force. The index after the last is `throttle`, named "(throttle)". */
struct hr_account_report hr_limiter_account(const struct hr_limiter *limiter, uint32_t limit);

/* The same for all dormant counters (persist/dormant.h), without a name. `refused` found no room. */
struct hr_account_report hr_limiter_dormant(const struct hr_limiter *limiter);

/* Finds the next limit from *cursor (0 at first) that has evicted or refused since it was last found. Each is found
 * once a minute at most. After `throttle` come all fallback counters, named "(fallback)". */
bool hr_limiter_next_overflow(struct hr_limiter *limiter, hr_ns now, uint32_t *cursor,
                              struct hr_account_report *ret_report);

#endif
