#include "chaos/check/reserved.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/spending.h"
#include "chaos/world/place.h"

struct account {
    hr_ns period_end;
    uint64_t admitted; /* in that period */
    uint64_t refunded; /* in any period, since a refund may arrive late */
    bool was_reset;
};

struct hr_reserved_checker {
    struct hr_reserved_config config;
    enum hr_excuse excuses[HR_SIM_REGIONS_MAX]; /* the first of each region */
    struct account accounts[];                  /* of each region and counter */
};

struct hr_reserved_checker *hr_reserved_new(const struct hr_reserved_config *config)
{
    size_t count = (size_t)config->regions * config->space->counter_count;
    struct hr_reserved_checker *reserved = calloc(1, sizeof(*reserved) + count * sizeof(struct account));
    if (reserved != NULL) {
        reserved->config = *config;
    }
    return reserved;
}

void hr_reserved_free(struct hr_reserved_checker *reserved)
{
    free(reserved);
}

void hr_reserved_excuse(struct hr_reserved_checker *reserved, uint32_t region, enum hr_excuse excuse)
{
    if (reserved->excuses[region] == HR_EXCUSE_NONE) {
        reserved->excuses[region] = excuse;
    }
}

static const struct hr_limit *limit_of(const struct hr_reserved_checker *reserved, const struct hr_sim_touch *touch)
{
    return &reserved->config.space->limits->limits[touch->limit];
}

/* NULL: the invariant is not about this counter. */
static struct account *account_of(struct hr_reserved_checker *reserved, uint32_t region,
                                  const struct hr_sim_touch *touch)
{
    const struct hr_limit *limit = limit_of(reserved, touch);
    bool is_covered = limit->rule.algorithm == HR_QUOTA && limit->durability == HR_RESERVED &&
                      limit->on_unavailable == HR_UNAVAILABLE_DENY &&
                      (limit->scope != HR_SCOPE_GLOBAL || reserved->config.regions == 1);
    return is_covered ? &reserved->accounts[(size_t)region * reserved->config.space->counter_count + touch->counter]
                      : NULL;
}

static uint64_t spent_of(const struct account *account)
{
    return account->admitted - hr_min(account->admitted, account->refunded);
}

/* The counter's account for the period of the call. NULL: it is not covered, or has been counted as skipped. */
static struct account *open_account(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query,
                                    const struct hr_sim_touch *touch, hr_ns clock_error)
{
    struct account *account = account_of(reserved, query->region, touch);
    if (account == NULL) {
        return NULL;
    }
    const struct hr_rule *rule = &limit_of(reserved, touch)->rule;
    hr_ns end = hr_spending_end(rule, reserved->config.epoch + query->sent - clock_error);
    const bool is_at_edge = end < account->period_end || end <= reserved->config.epoch + query->at + clock_error;
    if (hr_checker_skip(reserved->config.checker, HR_CHECK_SPENT, reserved->excuses[query->region]) ||
        hr_checker_skip(reserved->config.checker, HR_CHECK_SPENT,
                        account->was_reset ? HR_EXCUSE_CREDIT : hr_excuse_if(is_at_edge, HR_EXCUSE_PERIOD_EDGE))) {
        return NULL;
    }
    if (end != account->period_end) {
        account->admitted = 0;
    }
    account->period_end = end;
    return account;
}

void hr_reserved_admit(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query, hr_ns clock_error)
{
    for (uint32_t i = 0; i < query->shape->touch_count && !query->was_admitted; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_limit *limit = limit_of(reserved, touch);
        struct account *account = open_account(reserved, query, touch, clock_error);
        if (account == NULL) {
            continue;
        }
        account->admitted += touch->cost;
        uint64_t spent = spent_of(account);
        hr_checker_note(reserved->config.checker, HR_CHECK_SPENT, spent <= limit->rule.capacity, query->at,
                        "%.*s, counter %u: region %s has admitted %" PRIu64 " of %" PRIu64, (int)limit->name.bytes,
                        limit->name.at, touch->counter, hr_sim_region_name(query->region), spent, limit->rule.capacity);
    }
}

void hr_reserved_judge_usage(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query,
                             const struct hr_sim_touch *touch, uint64_t used, hr_ns clock_error)
{
    const struct account *account = open_account(reserved, query, touch, clock_error);
    if (account == NULL) {
        return;
    }
    const struct hr_span name = limit_of(reserved, touch)->name;
    uint64_t spent = spent_of(account);
    hr_checker_note(reserved->config.checker, HR_CHECK_SPENT, used >= spent, query->at,
                    "%.*s, counter %u: region %s says that used is %" PRIu64 ", but has admitted %" PRIu64,
                    (int)name.bytes, name.at, touch->counter, hr_sim_region_name(query->region), used, spent);
}

void hr_reserved_adjust(struct hr_reserved_checker *reserved, const struct hr_bounds_query *query)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        struct account *account = account_of(reserved, query->region, &query->shape->touches[i]);
        if (account != NULL) {
            account->refunded += query->adjusts == HR_ADJUST_REFUND ? query->shape->touches[i].cost : 0;
            account->was_reset |= query->adjusts == HR_ADJUST_RESET;
        }
    }
}
