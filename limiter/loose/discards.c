#include "limiter/loose/discards.h"

#include "limiter/limiter_state.h"
#include "limiter/loose/merge.h"

/* Clocks that are apart by less than this cost a few repeated reports at a period's end, and no resync. */
#define REPEATED_S_MAX 60

static bool has_limit_for(const struct hr_versions *versions, const struct hr_usage_rule *rule)
{
    const struct hr_version *version = &versions->versions[hr_versions_named(versions, rule->name)];
    if (!version->is_loose) {
        return false;
    }
    if (rule->algorithm == HR_STRIKES) {
        return versions->limits[version->limit].penalty != NULL;
    }
    return hr_usage_rule_is_compatible(&version->rule, rule);
}

static void remember(struct hr_usage_discards *discards, const struct hr_usage_rule *rule)
{
    for (uint32_t i = 0; i < discards->count; i++) {
        const struct hr_usage_rule *known = &discards->rules[i];
        if (known->name == rule->name && known->algorithm == rule->algorithm && known->period == rule->period) {
            return;
        }
    }
    if (discards->count < HR_USAGE_DISCARDS_MAX) {
        discards->rules[discards->count++] = *rule;
    } else {
        discards->has_more = true;
    }
}

bool hr_usage_discard(struct hr_limiter *limiter, const struct hr_usage_rule *rule)
{
    if (rule->name == 0 || has_limit_for(&limiter->versions, rule)) { /* a rule of `throttle` needs no limit */
        return false;
    }
    remember(&limiter->usage.discards, rule);
    return true;
}

/* A sender forgets a counter that a reset or refund has emptied, once that is acknowledged. No resync would then
 * correct the counter that this region has kept. */
static bool must_be_repeated(const struct hr_limiter *limiter, const struct hr_usage_report *report)
{
    /* The sender keeps the refunds of a quota or fixed window for its whole period. */
    const bool has_refunds = report->totals.refunded > 0 && !hr_algorithm_resets_each_period(report->rule.algorithm);
    if (!report->epoch.is_reset && !has_refunds) {
        return false;
    }
    const struct hr_cell *cell = hr_table_first_with_hi(&limiter->table, report->id.hi); /* live or dormant */
    return cell->version != 0 && cell->id.hi == report->id.hi;
}

/* True if `own` is a good estimate of the sender's part of its level. After long use of a bucket or log it is only an
 * upper bound, which can be the whole level in each region. */
static bool knows_own_part(const struct hr_usage_report *report)
{
    if (hr_algorithm_is_bucket(report->rule.algorithm)) {
        return report->own >= hr_usage_totals_net(report->totals);
    }
    return hr_algorithm_weighs_previous(report->rule.algorithm);
}

/* Decaying usage that was accepted is later booked only up to its sender's level, which may lack the usage of this and
 * of third regions. What was dropped is added in full. */
enum hr_usage_outcome hr_usage_discard_outcome(const struct hr_limiter *limiter, const struct hr_usage_report *report)
{
    if (must_be_repeated(limiter, report)) {
        return HR_USAGE_FAILED;
    }
    return knows_own_part(report) ? HR_USAGE_DROPPED : HR_USAGE_ACCEPTED;
}

bool hr_usage_discard_early(struct hr_limiter *limiter, const struct hr_version *version,
                            const struct hr_usage_report *report, int64_t current)
{
    if (!hr_algorithm_has_calendar(version->rule.algorithm)) {
        return false;
    }
    /* Under another anchor day the period may have begun, and the next request makes the days agree. */
    if (hr_unit_is_anchored(version->rule.unit) && hr_quota_anchor_of(report->period) != hr_quota_anchor_of(current)) {
        return false;
    }
    const int64_t end_s = version->clock.current.end_s;
    if (end_s - limiter->now.wall.ns / HR_NS_PER_S <= REPEATED_S_MAX) {
        return false;
    }
    struct hr_usage_discards *discards = &limiter->usage.discards;
    if (discards->resync_at_s == 0 || end_s < discards->resync_at_s) {
        discards->resync_at_s = end_s;
    }
    return true;
}

void hr_usage_review_early(struct hr_limiter *limiter, struct hr_now now)
{
    struct hr_usage_discards *discards = &limiter->usage.discards;
    if (discards->resync_at_s != 0 && hr_limiter_wall(limiter, now).ns / HR_NS_PER_S >= discards->resync_at_s) {
        limiter->usage.needs_resync = true;
        discards->resync_at_s = 0;
    }
}

void hr_usage_review_discards(struct hr_limiter *limiter)
{
    struct hr_usage_discards *discards = &limiter->usage.discards;
    bool is_wanted = discards->has_more || discards->resync_at_s != 0; /* a time zone may have changed */
    for (uint32_t i = 0; i < discards->count; i++) {
        is_wanted |= has_limit_for(&limiter->versions, &discards->rules[i]);
    }
    if (is_wanted) { /* the resync brings back the rules that are still missing */
        limiter->usage.needs_resync = true;
        *discards = (struct hr_usage_discards){.count = 0};
    }
}
