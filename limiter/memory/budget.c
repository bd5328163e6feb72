#include "limiter/memory/budget.h"

#include "base/minmax.h"

/* Fractions of a pool, as divisors. */
#define TIGHT_FREE 5    /* a pool is tight with less than this free */
#define FLOOD_GROWTH 20 /* a limit is flooded if it has grown by this since then, or alone makes it tight */
#define FLOOD_ENDED 64  /* a flood ends when the limit has shrunk to this */
#define ALWAYS_LEFT 100 /* a flooded limit that cannot be evicted leaves this available to the others */
#define KNOWN_LEFT 20   /* its new keys leave this, in the pools on which its known keys draw too */
#define FULL_LEFT 20    /* a pool is full with less than this available to such a limit */

/* Known keys may grow a limit this many times further than new keys. */
#define KNOWN_KEY_FACTOR 4

#define ACCOUNTS_PER_CLAIM 16

void hr_budget_init(struct hr_budget *budget, uint32_t limits_max, struct hr_bump *bump)
{
    /* A deleted limit keeps its account until its counters are swept, as it does its version. */
    uint32_t count = 3 * limits_max + HR_ACCOUNT_FIRST_LIMIT;
    *budget = (struct hr_budget){.account_count = HR_ACCOUNT_FIRST_LIMIT, .account_count_max = count};
    budget->accounts = hr_bump_take(bump, count, sizeof(struct hr_budget_account), alignof(struct hr_budget_account));
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        budget->held[pool] = hr_bump_take(bump, count, sizeof(uint32_t), alignof(uint32_t));
    }
    if (budget->accounts != NULL) {
        budget->accounts[HR_ACCOUNT_THROTTLE] =
            (struct hr_budget_account){.retention = HR_RETAIN_HEAVY, .is_open = true};
        budget->accounts[HR_ACCOUNT_DORMANT] =
            (struct hr_budget_account){.retention = HR_RETAIN_SPARE, .is_open = true};
        budget->accounts[HR_ACCOUNT_FALLBACK] = budget->accounts[HR_ACCOUNT_RECEIPTS] =
            (struct hr_budget_account){.retention = HR_RETAIN_BOOKKEEPING, .is_open = true};
    }
}

void hr_budget_close_all(struct hr_budget *budget)
{
    for (uint32_t i = HR_ACCOUNT_FIRST_LIMIT; i < budget->account_count; i++) {
        budget->accounts[i].is_open = false;
        budget->accounts[i].retention = HR_RETAIN_SPARE;
    }
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        budget->users[pool] = budget->pressure[pool].claims_to_survey = 0;
    }
}

static bool is_free(const struct hr_budget *budget, uint32_t account)
{
    bool is = !budget->accounts[account].is_open;
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        is &= budget->held[pool][account] == 0;
    }
    return is;
}

uint16_t hr_budget_open(struct hr_budget *budget, uint32_t *from)
{
    while (++*from < budget->account_count_max) {
        if (is_free(budget, *from)) {
            budget->accounts[*from] = (struct hr_budget_account){.is_open = true};
            if (*from >= budget->account_count) {
                budget->account_count = *from + 1;
            }
            return (uint16_t)*from;
        }
    }
    return 0;
}

static uint32_t growth(const struct hr_budget *budget, uint32_t account, enum hr_pool pool)
{
    uint32_t held = budget->held[pool][account], baseline = budget->accounts[account].baseline[pool];
    return held > baseline ? held - baseline : 0;
}

static void review(struct hr_budget *budget, uint32_t number, enum hr_pool pool, uint32_t max)
{
    struct hr_budget_account *account = &budget->accounts[number];
    uint32_t held = budget->held[pool][number];
    const struct hr_pressure *pressure = &budget->pressure[pool];
    if (!(account->retention == HR_RETAIN_ALWAYS ? pressure->is_tight_without_floods : pressure->is_tight)) {
        account->baseline[pool] = held;
        account->is_flooded[pool] = false;
    }
    account->is_flooded[pool] |= growth(budget, number, pool) > max / FLOOD_GROWTH || held > max - max / TIGHT_FREE;
    account->is_flooded[pool] &= held > max / FLOOD_ENDED;
}

static void survey(struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use)
{
    const uint32_t *held = budget->held[pool];
    struct hr_pressure sums = {0};
    for (uint32_t i = 1; i < budget->account_count; i++) {
        const struct hr_budget_account *account = &budget->accounts[i];
        review(budget, i, pool, use.max);
        sums.spare += account->retention == HR_RETAIN_SPARE ? held[i] : 0;
        sums.evictable += account->retention == HR_RETAIN_HEAVY ? held[i] : 0;
        if (account->retention == HR_RETAIN_HEAVY && account->is_flooded[pool]) {
            sums.flooded += held[i];
            if (held[i] > held[sums.victim]) {
                sums.victim = (uint16_t)i;
            }
        }
    }
    sums.is_tight = use.max - use.used + sums.spare <= use.max / TIGHT_FREE;
    sums.is_tight_without_floods = use.max - use.used + sums.spare + sums.flooded <= use.max / TIGHT_FREE;
    /* With many limits the sums may be stale, but by well under the part of the pool that is always left. */
    uint32_t claims = budget->account_count / ACCOUNTS_PER_CLAIM, claims_max = use.max / ALWAYS_LEFT / 4;
    sums.claims_to_survey = claims < claims_max ? claims : claims_max;
    budget->pressure[pool] = sums;
}

bool hr_pool_is_tight(struct hr_pool_use use)
{
    return use.max - use.used <= use.max / TIGHT_FREE;
}

void hr_budget_observe(struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use)
{
    struct hr_pressure *pressure = &budget->pressure[pool];
    if (!hr_pool_is_tight(use)) {
        *pressure = (struct hr_pressure){0};
    } else if (pressure->claims_to_survey == 0) {
        survey(budget, pool, use);
    } else {
        pressure->claims_to_survey--;
    }
}

/* What an account that cannot be evicted could still get. */
static uint64_t available_to(const struct hr_budget *budget, uint32_t account, enum hr_pool pool,
                             struct hr_pool_use use)
{
    const struct hr_pressure *pressure = &budget->pressure[pool];
    return (uint64_t)(use.max - use.used) + pressure->spare +
           (budget->accounts[account].is_flooded[pool] ? pressure->flooded : pressure->evictable);
}

/* A limit's new keys are refused once it has grown by what is available. True if one has grown by 1/divisor of that. */
static bool is_near_refusal(const struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use, uint64_t divisor)
{
    for (uint32_t i = 1; i < budget->account_count; i++) {
        if (budget->accounts[i].retention == HR_RETAIN_ALWAYS &&
            divisor * growth(budget, i, pool) > available_to(budget, i, pool, use)) {
            return true;
        }
    }
    return false;
}

/* The least that a limit which cannot be evicted could still get. */
static uint64_t least_available(const struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use)
{
    const struct hr_pressure *pressure = &budget->pressure[pool];
    uint64_t least = (uint64_t)(use.max - use.used) + pressure->spare + pressure->evictable;
    for (uint32_t i = 1; i < budget->account_count; i++) {
        if (budget->accounts[i].retention == HR_RETAIN_ALWAYS) {
            least = hr_min(least, available_to(budget, i, pool, use));
        }
    }
    return least;
}

enum hr_memory_level hr_budget_level(struct hr_budget *budget, enum hr_pool pool, struct hr_pool_use use)
{
    const struct hr_pressure *pressure = &budget->pressure[pool];
    if (use.used == 0 || !hr_pool_is_tight(use)) {
        return HR_MEMORY_AMPLE;
    }
    survey(budget, pool, use);
    if (!pressure->is_tight) {
        return HR_MEMORY_AMPLE;
    }

    if (least_available(budget, pool, use) * FULL_LEFT < use.max) {
        return HR_MEMORY_FULL;
    }
    const struct hr_pool_use retained = {use.used - hr_min(use.used, pressure->spare + pressure->evictable), use.max};
    if (retained.used > (uint64_t)use.max * HR_HIGH_PERCENT / 100 || is_near_refusal(budget, pool, use, 2)) {
        return HR_MEMORY_SHORT;
    }
    return hr_pool_is_tight(retained) || is_near_refusal(budget, pool, use, 4) ? HR_MEMORY_TIGHT : HR_MEMORY_AMPLE;
}

/* A limit may grow until it has grown by as much as is still available. So a flood gets half of what was left when the
 * pool became tight, a second flood half of the rest, and a limit that grows slowly is not affected. */
bool hr_budget_permits(const struct hr_budget *budget, uint16_t account, enum hr_pool pool, struct hr_pool_use use,
                       enum hr_claim claim)
{
    const struct hr_pressure *pressure = &budget->pressure[pool];
    if (!pressure->is_tight || budget->accounts[account].retention != HR_RETAIN_ALWAYS) {
        return true;
    }
    bool is_flooded = budget->accounts[account].is_flooded[pool];
    bool is_alone = budget->users[pool] <= 1 && budget->held[pool][HR_ACCOUNT_THROTTLE] == 0;
    uint64_t available = available_to(budget, account, pool, use);
    uint32_t left = use.max / (claim == HR_CLAIM_NEW_KEY && pool != HR_POOL_COUNTERS ? KNOWN_LEFT : ALWAYS_LEFT);
    if (is_flooded && available <= left) {
        return is_alone && claim != HR_CLAIM_NEW_KEY;
    }
    return is_alone || claim == HR_CLAIM_COPY || claim == HR_CLAIM_HEAVY_KEY ||
           growth(budget, account, pool) < available * (claim == HR_CLAIM_KNOWN_KEY ? KNOWN_KEY_FACTOR : 1);
}
