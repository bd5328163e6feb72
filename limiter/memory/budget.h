/* Budget: how much of each memory pool each limit holds, and which limit yields when a pool runs short (adr/0015).
 *
 * A pool is tight once enforced limits hold 80 % of it. From then on the budget measures how much each limit grows,
 * which distinguishes a flooded limit from one that is merely large. For a limit that cannot be evicted, the counters
 * of flooded rates count as free: they pay for its growth.
 *
 * Fallback counters and the receipts of late charges are *bookkeeping*. They use what customers leave free, and a
 * margin beyond the pool's size. They count for no limit, and never evict a customer (adr/0069).
 *
 * Thread: the limiter's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_LIMITER_MEMORY_BUDGET_H
#define HR_LIMITER_MEMORY_BUDGET_H

#include <stdint.h>

#include "base/bump.h"
#include "base/units.h"

enum hr_pool { HR_POOL_COUNTERS, HR_POOL_LOG_BLOCKS, HR_POOL_LEASES, HR_POOL_RESERVES, HR_POOLS };

enum hr_retention {
    HR_RETAIN_ALWAYS, /* never evicted: new keys are refused instead */
    HR_RETAIN_HEAVY,  /* the least-spent counters may be evicted */
    HR_RETAIN_SPARE,  /* kept only while memory is plentiful: shadow limits, deleted ones, dormant counters */
    HR_RETAIN_BOOKKEEPING,
};

/* A limit keeps its account through all of its versions. Account 0 is not tracked. */
#define HR_ACCOUNT_THROTTLE 1
#define HR_ACCOUNT_DORMANT 2
#define HR_ACCOUNT_FALLBACK 3
#define HR_ACCOUNT_RECEIPTS 4
#define HR_ACCOUNT_FIRST_LIMIT 5

struct hr_budget_account {
    enum hr_retention retention;
    uint32_t baseline[HR_POOLS]; /* held when the pool became tight */
    bool is_flooded[HR_POOLS];
    bool is_open; /* its limit is in force */
    uint64_t evicted, refused;
    uint64_t marked_evicted, marked_refused; /* those that the quota's history has (history.h) */
    enum hr_pool short_of;                   /* at the last eviction or refusal */
    uint64_t reported;                       /* evicted + refused at the last report */
    hr_ns quiet_until;
};

/* A quota in shadow admits a key that finds no room, and so loses its count. */
static inline bool hr_account_has_unmarked_loss(const struct hr_budget_account *account, bool is_shadow)
{
    return account->evicted > account->marked_evicted || (is_shadow && account->refused > account->marked_refused);
}

/* Sums over the accounts, as of the last survey. */
struct hr_pressure {
    bool is_tight;
    bool is_tight_without_floods;       /* also if the flooded limits that may be evicted are left out */
    uint32_t spare, evictable, flooded; /* held under RETAIN_SPARE; RETAIN_HEAVY; of the latter, by flooded limits */
    uint16_t victim;                    /* the largest flooded account that may be evicted; 0: none */
    uint32_t claims_to_survey;
};

struct hr_budget {
    struct hr_budget_account *accounts;
    uint32_t *held[HR_POOLS]; /* by account */
    uint32_t account_count, account_count_max;
    uint32_t users[HR_POOLS]; /* enforced limits that draw on the pool; a previous period counts as another */
    struct hr_pressure pressure[HR_POOLS];
};

struct hr_pool_use {
    uint32_t used, max;
};

/* The margin of the counters and of the log blocks, for a pool of this size. Receipts may use half of it. */
static inline uint32_t hr_pool_margin(uint32_t max)
{
    return max / 32 + 2;
}

/* True from 80 % on. */
bool hr_pool_is_tight(struct hr_pool_use use);

static inline void hr_held_add(uint32_t *held, uint16_t account)
{
    if (account != 0) {
        held[account]++;
    }
}

static inline void hr_held_remove(uint32_t *held, uint16_t account)
{
    if (account != 0 && held[account] > 0) {
        held[account]--;
    }
}

void hr_budget_init(struct hr_budget *budget, uint32_t limits_max, struct hr_bump *bump);

/* Before a limit set is loaded: closes the accounts of all limits. The caller reopens those that stay. */
void hr_budget_close_all(struct hr_budget *budget);

/* Opens an empty account, searching from *from, which starts at 0. Returns 0 if there is none. */
uint16_t hr_budget_open(struct hr_budget *budget, uint32_t *from);

/* Call before each claim on a pool. O(1) while the pool is not tight, and on average. */
void hr_budget_observe(struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use);

/* How much room is left for standby copies in a pool (region/transfer/shedding.h). Counters that may be evicted do not
 * count, since a copy can take their place. */
enum hr_memory_level {
    HR_MEMORY_AMPLE, /* below 80 % */
    HR_MEMORY_TIGHT,
    HR_MEMORY_SHORT, /* above 85 %, or the budget is half way to refusing new keys */
    HR_MEMORY_FULL,  /* above 95 % */
};
#define HR_HIGH_PERCENT 85
enum hr_memory_level hr_budget_level(struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use);

enum hr_claim {
    HR_CLAIM_NEW_KEY,
    HR_CLAIM_KNOWN_KEY, /* another lease, log block or reserve for a counter that exists; or see returning.h */
    HR_CLAIM_HEAVY_KEY, /* a key that spent much more in the last period than most others (returning.h) */
    HR_CLAIM_COPY,      /* state for requests that another node has already admitted */
};

/* True if an enforced limit may take more of a pool. One that cannot be evicted must leave room for the others. */
bool hr_budget_permits(const struct hr_budget *budget, uint16_t account, enum hr_pool pool, struct hr_pool_use use,
                       enum hr_claim claim);

#endif
