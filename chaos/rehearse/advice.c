/* Finds a rehearsal's worst cells, and the setting that changes each. The rules are those of
 * docs/guides/global-limits.md and docs/reference/guarantees.md. */
#include <inttypes.h>
#include <string.h>

#include "base/minmax.h"
#include "chaos/rehearse/rehearsal.h"
#include "limiter/policy/strict_rules.h"

#define ADMITTED_PPM_MIN 10000 /* answers that arrive out of order can cause a smaller difference */

/* --- remedies --- */

static const struct hr_tradeoff observed = {
    "on_partition: observed",
    "in a split, a customer who is new or changes regions can get up to the limit on each side"};
static const struct hr_tradeoff whole = {"on_partition: whole",
                                         "in a split, each side admits all that a customer has left"};
static const struct hr_tradeoff share = {
    "on_partition: share", "in a split, a customer who uses one region gets only that side's share of what is left"};
static const struct hr_tradeoff loose = {
    "cap: loose, on_partition: whole",
    "the limit can be exceeded, in a split by all that is left, and it can have no reserve or slack"};
static const struct hr_tradeoff strict = {
    "cap: strict", "a region denies early until it has borrowed more, and the limit can have no on_partition"};
static const struct hr_tradeoff no_slack = {"slack: 0%", "a burst that moves between regions is denied sooner"};
static const struct hr_tradeoff local = {
    "on_unavailable: local", "while an owner is silent, a customer can exceed the limit by half of what is left"};
static const struct hr_tradeoff allow = {"on_unavailable: allow", "while an owner is silent, its keys have no limit"};
static const struct hr_tradeoff exact = {
    "durability: reserved, on_unavailable: deny",
    "requests can wait for the disk, and a crashed node's keys are denied for about 1.5 s and can lose some units"};
static const struct hr_tradeoff deny = {"on_unavailable: deny", "while an owner is silent, its keys are denied"};
static const struct hr_tradeoff only_loose = {NULL, "Only a strict cap prevents that, and this limit cannot be one"};
static const struct hr_tradeoff unreserved = {NULL,
                                              "A retry budget cannot be reserved, so a crash can lose its counts"};
static const struct hr_tradeoff lone_clock = {NULL, "A cluster of one region follows its own clocks, so run NTP"};
static const struct hr_tradeoff timing = {
    NULL,
    "No setting of the limit explains that. The likely cause is a busy machine, so rehearse again on an idle one"};

static bool loses_owner(enum hr_drill drill)
{
    return drill == HR_DRILL_CRASH || drill == HR_DRILL_RESTART || drill == HR_DRILL_REGION;
}

static const struct hr_tradeoff *against_denials(const struct hr_limit *limit, enum hr_drill drill, bool has_regions)
{
    bool is_presumed = hr_limit_is_loose(limit) && limit->on_partition != HR_PARTITION_WHOLE;
    if (has_regions && hr_limit_is_strict(limit)) {
        return &loose;
    }
    if (is_presumed && drill == HR_DRILL_CUT && limit->on_partition == HR_PARTITION_SHARE && limit->key_count > 0) {
        return &observed;
    }
    if (is_presumed && (drill == HR_DRILL_CUT || drill == HR_DRILL_REGION)) {
        return &whole;
    }
    if (!loses_owner(drill) || limit->on_unavailable == HR_UNAVAILABLE_ALLOW) {
        return &timing;
    }
    return limit->on_unavailable == HR_UNAVAILABLE_DENY ? &local : &allow;
}

static const struct hr_tradeoff *against_lost_owner(const struct hr_limit *limit)
{
    if (!hr_algorithm_has_twin(limit->rule.algorithm)) {
        return &exact;
    }
    return limit->on_unavailable != HR_UNAVAILABLE_DENY ? &deny : &unreserved;
}

static const struct hr_tradeoff *against_admissions(const struct hr_limit *limit, enum hr_drill drill, bool has_regions)
{
    if (!has_regions && drill == HR_DRILL_CLOCKS && hr_follows_wall_clock(limit)) {
        return &lone_clock;
    }
    if (loses_owner(drill) && (limit->durability == HR_MEMORY || limit->on_unavailable == HR_UNAVAILABLE_ALLOW)) {
        return against_lost_owner(limit);
    }
    if (has_regions && hr_limit_is_loose(limit)) {
        if (drill == HR_DRILL_CUT && limit->on_partition != HR_PARTITION_SHARE) {
            return &share;
        }
        return hr_limit_can_be_strict(limit) ? &strict : &only_loose;
    }
    if (has_regions && limit->slack_ppm > 0) {
        return &no_slack;
    }
    bool is_exact = limit->durability == HR_RESERVED && limit->on_unavailable == HR_UNAVAILABLE_DENY;
    return loses_owner(drill) && !is_exact ? against_lost_owner(limit) : &timing;
}

/* --- the worst cells --- */

/* 0: the cell needs no advice. */
static uint64_t weigh(const struct hr_comparison *total, enum hr_harm harm)
{
    if (harm == HR_HARM_DENIED) {
        return total->denied_under_85;
    }
    uint64_t ppm = total->wrongly_admitted * HR_PPM / hr_max(total->central_admitted, UINT64_C(1));
    return ppm >= ADMITTED_PPM_MIN ? ppm : 0;
}

static void write_finding(struct hr_advice *advice, const struct hr_comparison *total)
{
    const char *when = hr_drill_forms[advice->drill].when;
    char percent[HR_PERCENT_TEXT_BYTES];
    if (advice->harm == HR_HARM_DENIED) {
        (void)snprintf(advice->finding, sizeof(advice->finding),
                       "%s, %s denied %" PRIu64 " request%s of customers under their limit.", when, advice->limit,
                       total->denied_under_85, total->denied_under_85 == 1 ? "" : "s");
        return;
    }
    hr_percent_text(total->wrongly_admitted, total->central_admitted, percent);
    (void)snprintf(advice->finding, sizeof(advice->finding), "%s, %s admitted %s more than a central limiter.", when,
                   advice->limit, percent);
}

static bool is_given(const struct hr_advice *advice, const struct hr_advice *given, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (given[i].remedy == advice->remedy && strcmp(given[i].limit, advice->limit) == 0) {
            return true;
        }
    }
    return false;
}

/* Writes given[count]. False: no cell is left. */
static bool add_worst(const struct hr_rehearsal *rehearsal, enum hr_harm harm, struct hr_advice *given, uint32_t count)
{
    bool has_regions = rehearsal->copy.listed_count > 1;
    uint64_t worst = 0;
    for (uint32_t row = 0; row < rehearsal->limits->limit_count; row++) {
        const struct hr_limit *limit = &rehearsal->limits->limits[row];
        for (uint32_t i = 0; i < rehearsal->column_count; i++) {
            const struct hr_limit_comparison *cell = hr_rehearsal_cell(&rehearsal->columns[i], row);
            const struct hr_comparison total = hr_comparison_total(cell->phases);
            struct hr_advice advice = {.limit = cell->name, .drill = rehearsal->columns[i].drill, .harm = harm};
            advice.remedy = harm == HR_HARM_DENIED ? against_denials(limit, advice.drill, has_regions)
                                                   : against_admissions(limit, advice.drill, has_regions);
            if (weigh(&total, harm) > worst && !is_given(&advice, given, count)) {
                worst = weigh(&total, harm);
                write_finding(&advice, &total);
                given[count] = advice;
            }
        }
    }
    return worst > 0;
}

uint32_t hr_rehearsal_advise(const struct hr_rehearsal *rehearsal, struct hr_advice ret_advice[HR_ADVICE_MAX])
{
    uint32_t count = 0;
    for (enum hr_harm harm = HR_HARM_DENIED; harm <= HR_HARM_ADMITTED; harm++) {
        for (uint32_t i = 0; i < HR_ADVICE_MAX / 2 && add_worst(rehearsal, harm, ret_advice, count); i++) {
            count++;
        }
    }
    return count;
}
