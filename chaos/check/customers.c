#include "chaos/check/customers.h"

/* In each group of 50 customers, number 42 abuses, and 2, 12, 22 and 32 roam. */
#define GROUP HR_CUSTOMERS_MIN
#define ABUSER 42
#define ABUSE_ONE_IN 5
#define STAY_NS (10 * HR_NS_PER_S)

/* Zipf's law over [0, count) by rejection: picks a power of two, then a rank below the next one. */
static uint32_t draw_zipf(struct hr_rng *rng, uint32_t count)
{
    uint32_t bits = 32 - (uint32_t)__builtin_clz(count);
    for (;;) {
        uint64_t first = UINT64_C(1) << hr_rng_below(rng, bits);
        uint64_t rank = first + hr_rng_below(rng, first);
        if (rank <= count && hr_rng_below(rng, rank) < first) {
            return (uint32_t)(rank - 1);
        }
    }
}

static uint32_t region_of(struct hr_customers customers, uint32_t customer, hr_ns at)
{
    bool roams = customer % 10 == ABUSER % 10;
    hr_ns stagger = (hr_ns)customer * 37 * HR_NS_PER_MS;
    hr_ns moves = roams ? (at + stagger) / STAY_NS : 0;
    return (uint32_t)((customer + moves) % customers.regions);
}

uint32_t hr_customers_draw(struct hr_customers customers, struct hr_rng *rng, uint32_t region, hr_ns at)
{
    if (hr_rng_chance(rng, 1, ABUSE_ONE_IN)) {
        return draw_zipf(rng, (customers.count + GROUP - 1 - ABUSER) / GROUP) * GROUP + ABUSER;
    }
    for (;;) {
        uint32_t customer = draw_zipf(rng, customers.count);
        if (customer % GROUP != ABUSER && region_of(customers, customer, at) == region) {
            return customer;
        }
    }
}
