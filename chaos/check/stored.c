#include "chaos/check/stored.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/check/spending.h"
#include "chaos/world/place.h"

#define RESET_TAKES_NS (5 * HR_NS_PER_S) /* in a calm region */

struct account {
    hr_ns period_end;
    hr_ns counts_from; /* a reset may clear what was sent before */
    uint64_t this_round, last_round, stored;
    uint64_t refunded; /* in any period, since a refund may arrive late */
    uint64_t left;     /* by the peeks of the regions in `peeked` */
    uint32_t peeked;
};

struct hr_stored_checker {
    struct hr_stored_config config;
    size_t count;
    struct account accounts[]; /* of each region and counter; a shared cap uses the first region's */
};

struct hr_stored_checker *hr_stored_new(const struct hr_stored_config *config)
{
    const size_t count = (size_t)config->regions * config->space->counter_count;
    struct hr_stored_checker *stored = calloc(1, sizeof(*stored) + count * sizeof(struct account));
    if (stored != NULL) {
        stored->config = *config;
        stored->count = count;
    }
    return stored;
}

void hr_stored_free(struct hr_stored_checker *stored)
{
    free(stored);
}

static const struct hr_limit *limit_of(const struct hr_stored_checker *stored, const struct hr_sim_touch *touch)
{
    return &stored->config.space->limits->limits[touch->limit];
}

static bool is_shared(const struct hr_stored_checker *stored, const struct hr_sim_touch *touch)
{
    return stored->config.shares_caps && limit_of(stored, touch)->scope == HR_SCOPE_GLOBAL;
}

static struct account *account_of(struct hr_stored_checker *stored, uint32_t region, const struct hr_sim_touch *touch)
{
    const size_t row = is_shared(stored, touch) ? 0 : region;
    return &stored->accounts[row * stored->config.space->counter_count + touch->counter];
}

static void clear(struct account *account)
{
    account->this_round = account->last_round = account->stored = 0;
}

void hr_stored_admit(struct hr_stored_checker *stored, const struct hr_bounds_query *query)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_limit *limit = limit_of(stored, touch);
        if (limit->rule.algorithm != HR_QUOTA || limit->durability == HR_MEMORY) {
            continue;
        }
        struct account *account = account_of(stored, query->region, touch);
        const hr_ns end =
            hr_spending_end(&limit->rule, stored->config.epoch + query->sent - stored->config.clock_error);
        if (end > account->period_end) {
            clear(account);
            account->period_end = end;
        }
        if (end == account->period_end && query->sent >= account->counts_from) {
            account->this_round += touch->cost;
        }
    }
}

void hr_stored_credit(struct hr_stored_checker *stored, const struct hr_bounds_query *query)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        struct account *account = account_of(stored, query->region, touch);
        if (query->adjusts == HR_ADJUST_REFUND) {
            account->refunded += touch->cost;
        } else { /* another region may hear of a reset at any later time */
            hr_checker_widen(stored->config.checker, HR_EXCUSE_CREDIT, account->stored);
            clear(account);
            account->counts_from = is_shared(stored, touch) ? INT64_MAX : query->at + RESET_TAKES_NS;
        }
    }
}

void hr_stored_end_round(struct hr_stored_checker *stored, bool was_calm)
{
    for (struct account *account = stored->accounts; account < stored->accounts + stored->count; account++) {
        if (was_calm) {
            account->stored += account->last_round;
        }
        account->last_round = was_calm ? account->this_round : 0;
        account->this_round = 0;
    }
}

/* A peek cannot show more than `shown_max`. */
struct reading {
    const char *source;
    uint64_t spent, shown_max;
};

static void judge(struct hr_stored_checker *stored, const struct hr_bounds_query *query,
                  const struct hr_sim_touch *touch, struct reading reading)
{
    const struct hr_stored_config *config = &stored->config;
    const struct account *account = account_of(stored, query->region, touch);
    if (account->stored <= account->refunded) {
        return;
    }
    const uint32_t regions = is_shared(stored, touch) ? UINT32_MAX : 1U << query->region;
    const uint32_t skipped = config->skipped_regions & regions;
    const enum hr_excuse destroyed = config->is_deleted                      ? HR_EXCUSE_DELETED
                                     : (skipped & ~config->old_regions) != 0 ? HR_EXCUSE_LOST_STORE
                                                                             : HR_EXCUSE_OLD_LEVEL;
    const bool may_have_ended = account->period_end <= config->epoch + query->at + config->clock_error;
    if (hr_checker_skip(config->checker, HR_CHECK_STORED,
                        skipped != 0 ? destroyed : hr_excuse_if(may_have_ended, HR_EXCUSE_PERIOD_EDGE))) {
        return;
    }
    const struct hr_span name = limit_of(stored, touch)->name;
    const uint64_t least = account->stored - account->refunded;
    hr_checker_note(config->checker, HR_CHECK_STORED, reading.spent >= hr_min(least, reading.shown_max), query->at,
                    "%.*s, counter %u: %s in %s shows %" PRIu64 " as spent, but %" PRIu64 " were stored",
                    (int)name.bytes, name.at, touch->counter, reading.source, hr_sim_region_name(query->region),
                    reading.spent, least);
}

void hr_stored_judge_peek(struct hr_stored_checker *stored, const struct hr_bounds_query *query,
                          const struct hr_response_decision *decision)
{
    for (uint32_t i = 0; i < query->shape->touch_count; i++) {
        const struct hr_sim_touch *touch = &query->shape->touches[i];
        const struct hr_limit *limit = limit_of(stored, touch);
        const struct hr_response_row *row = hr_decision_row(decision, limit->name);
        struct account *account = account_of(stored, query->region, touch);
        if (row == NULL || (account->peeked >> query->region & 1) != 0) {
            continue;
        }
        account->peeked |= 1U << query->region;
        if (is_shared(stored, touch) && hr_limit_is_strict(limit)) {
            account->left += row->region_remaining;
            if (account->peeked != (1U << stored->config.regions) - 1 && stored->config.skipped_regions == 0) {
                continue;
            }
        } else {
            account->left = row->remaining;
        }
        const uint64_t capacity = limit->rule.capacity;
        judge(stored, query, touch, (struct reading){"a peek", capacity - hr_min(account->left, capacity), capacity});
    }
}

void hr_stored_judge_usage(struct hr_stored_checker *stored, const struct hr_bounds_query *query,
                           const struct hr_sim_touch *touch, uint64_t used)
{
    judge(stored, query, touch, (struct reading){"usage", used, UINT64_MAX});
}
