#include "chaos/check/exhausted.h"

#include <inttypes.h>
#include <stdlib.h>

#include "chaos/check/spending.h"
#include "chaos/world/place.h"

/* How many units had been admitted by a time. */
struct reading {
    uint64_t admitted;
    hr_ns at;
};

struct account {
    hr_ns period_end; /* of a quota */
    uint64_t admitted;
    struct reading older, newer; /* at least copied_ns apart */
    bool was_credited;
};

struct hr_exhausted_checker {
    struct hr_exhausted_config config;
    bool is_excused;
    struct account accounts[]; /* of each region and counter */
};

struct hr_exhausted_checker *hr_exhausted_new(const struct hr_exhausted_config *config)
{
    size_t count = (size_t)config->regions * config->space->counter_count;
    struct hr_exhausted_checker *exhausted = calloc(1, sizeof(*exhausted) + count * sizeof(struct account));
    if (exhausted != NULL) {
        exhausted->config = *config;
    }
    return exhausted;
}

void hr_exhausted_free(struct hr_exhausted_checker *exhausted)
{
    free(exhausted);
}

void hr_exhausted_excuse(struct hr_exhausted_checker *exhausted)
{
    exhausted->is_excused = true;
}

static struct account *account_of(struct hr_exhausted_checker *exhausted, uint32_t region, uint32_t counter)
{
    return &exhausted->accounts[(size_t)region * exhausted->config.space->counter_count + counter];
}

static bool is_covered(const struct hr_exhausted_checker *exhausted, const struct hr_limit *limit)
{
    return (limit->rule.algorithm == HR_QUOTA || hr_algorithm_is_bucket(limit->rule.algorithm)) &&
           limit->durability != HR_MEMORY && limit->on_unavailable != HR_UNAVAILABLE_ALLOW &&
           (limit->scope != HR_SCOPE_GLOBAL || exhausted->config.regions == 1);
}

/* Empties a quota's account if the call is in a new period. False: it may be in another period than the account. */
static bool enter_period(struct account *account, const struct hr_rule *rule, hr_ns earliest, hr_ns latest)
{
    const hr_ns end = hr_spending_end(rule, earliest);
    if (end < account->period_end || end <= latest) {
        return false;
    }
    if (end != account->period_end) {
        *account = (struct account){.period_end = end, .was_credited = account->was_credited};
    }
    return true;
}

/* The units that every copy shows by the time the call was sent. */
static uint64_t copied_units(const struct hr_exhausted_checker *exhausted, struct account *account,
                             const struct hr_bounds_query *query)
{
    const hr_ns copied_by = query->sent - exhausted->config.copied_ns;
    if (account->newer.at <= copied_by) {
        account->older = account->newer;
        account->newer = (struct reading){account->admitted, query->at};
    }
    return account->older.at <= copied_by ? account->older.admitted : 0;
}

void hr_exhausted_answer(struct hr_exhausted_checker *exhausted, const struct hr_bounds_query *query,
                         const struct hr_response_decision *told, hr_ns clock_error)
{
    const struct hr_exhausted_config *config = &exhausted->config;
    for (uint32_t i = 0; i < query->shape->touch_count && !query->was_admitted; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_limit *limit = &config->space->limits->limits[touch->limit];
        struct account *account = account_of(exhausted, query->region, touch->counter);
        if (!is_covered(exhausted, limit) || touch->cost == 0) {
            continue;
        }
        const hr_ns earliest = config->epoch + query->sent - clock_error,
                    latest = config->epoch + query->at + clock_error;
        const enum hr_excuse excuse = exhausted->is_excused ? HR_EXCUSE_SEEMED_DEAD
                                      : account->was_credited
                                          ? HR_EXCUSE_CREDIT
                                          : hr_excuse_if(limit->rule.algorithm == HR_QUOTA &&
                                                             !enter_period(account, &limit->rule, earliest, latest),
                                                         HR_EXCUSE_PERIOD_EDGE);
        if (hr_checker_skip(config->checker, HR_CHECK_SPENT, excuse)) {
            continue;
        }

        const uint64_t spent = copied_units(exhausted, account, query);
        const uint64_t refilled = hr_rule_refill(&limit->rule, (query->at + clock_error) / HR_NS_PER_MS);
        if (spent + touch->cost > limit->rule.capacity + refilled) {
            hr_checker_note(config->checker, HR_CHECK_SPENT, !told->allowed, query->at,
                            "%.*s, counter %u: region %s admitted a request of cost %" PRIu64
                            " in an overload, with %" PRIu64 " of %" PRIu64 " spent",
                            (int)limit->name.bytes, limit->name.at, touch->counter, hr_sim_region_name(query->region),
                            touch->cost, spent, limit->rule.capacity);
        }
        if (told->allowed && !told->degraded) {
            account->admitted += touch->cost;
        }
    }
}

void hr_exhausted_adjust(struct hr_exhausted_checker *exhausted, const struct hr_bounds_query *query)
{
    const bool is_credit = query->adjusts == HR_ADJUST_REFUND || query->adjusts == HR_ADJUST_RESET;
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        account_of(exhausted, query->region, query->shape->touches[i].counter)->was_credited |= is_credit;
    }
}
