#include "limiter/loose/urgency.h"

#include "base/defect.h"
#include "base/minmax.h"

#define MEDIUM_DIVISOR 64U
#define NEARLY_SPENT_DIVISOR 16U

static enum hr_usage_class class_of_change(uint64_t units, uint64_t remaining, uint32_t regions)
{
    if (units == 0) {
        return HR_USAGE_LOW;
    }
    if (units == HR_USAGE_UNITS_URGENT || units * regions >= remaining) {
        return HR_USAGE_URGENT;
    }
    if (units * regions * HR_USAGE_HIGH_DIVISOR >= remaining) {
        return HR_USAGE_HIGH;
    }
    return units * regions * MEDIUM_DIVISOR >= remaining ? HR_USAGE_MEDIUM : HR_USAGE_LOW;
}

/* Most reports of a resync repeat what their receiver knows, so none is urgent. */
static enum hr_usage_class class_of_resync(uint64_t capacity, uint64_t remaining)
{
    if (remaining <= capacity / NEARLY_SPENT_DIVISOR) {
        return HR_USAGE_HIGH;
    }
    return remaining <= capacity / 2 ? HR_USAGE_MEDIUM : HR_USAGE_LOW;
}

enum hr_usage_class hr_usage_class_of(const struct hr_usage_counter *counter)
{
    const struct hr_usage *record = counter->record;
    const struct hr_rule *rule = &counter->version->rule;
    if (hr_defect(REPORTS_UNORDERED)) {
        return HR_USAGE_LOW;
    }
    if (counter->kind == HR_USAGE_SLOTS) {
        return HR_USAGE_HIGH;
    }
    const uint64_t remaining = rule->algorithm == HR_STRIKES ? 0 : hr_usage_excess(rule->capacity, counter->level);
    const enum hr_usage_class change = class_of_change(record->withheld, remaining, counter->pool->regions.count);
    const bool may_lack_all = record->resync != 0 || record->withheld == 0;
    const enum hr_usage_class resync = may_lack_all ? class_of_resync(rule->capacity, remaining) : HR_USAGE_LOW;
    return change < resync ? change : resync;
}

void hr_usage_report_change(const struct hr_usage_counter *counter, uint8_t regions, uint64_t units)
{
    struct hr_usage *record = counter->record;
    record->unsent |= regions;
    record->withheld = (uint32_t)hr_min(record->withheld + units, HR_USAGE_UNITS_URGENT);
    record->failures = 0;
    hr_usage_mark(counter->pool, counter->index, true);
}
