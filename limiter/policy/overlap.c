#include "limiter/policy/overlap.h"

#include "limiter/policy/decimal.h"
#include "limiter/policy/match.h"

/* --- patterns without negation --- */

/* True if every number in `a` is less than every number in `b`. */
static bool is_below(const struct hr_number_range *a, const struct hr_number_range *b)
{
    int order = a->high.bytes == 0 || b->low.bytes == 0 ? 1 : hr_decimal_compare(a->high, b->low);
    return order < 0 || (order == 0 && !(a->includes_high && b->includes_low));
}

static bool range_covers(const struct hr_number_range *outer, const struct hr_number_range *inner)
{
    int low = outer->low.bytes == 0 ? -1 : inner->low.bytes == 0 ? 1 : hr_decimal_compare(outer->low, inner->low);
    int high = outer->high.bytes == 0 ? 1 : inner->high.bytes == 0 ? -1 : hr_decimal_compare(outer->high, inner->high);
    return (low < 0 || (low == 0 && (outer->includes_low || !inner->includes_low))) &&
           (high > 0 || (high == 0 && (outer->includes_high || !inner->includes_high)));
}

static bool matches(const struct hr_pattern *pattern, struct hr_span value)
{
    const struct hr_condition condition = {.pattern_count = 1, .patterns = pattern};
    return hr_condition_holds(&condition, &value);
}

static bool covers(const struct hr_pattern *outer, const struct hr_pattern *inner)
{
    if (outer->kind == HR_MATCH_LIST) {
        return inner->kind == HR_MATCH_LIST && inner->list == outer->list;
    }
    if (inner->kind == HR_MATCH_EXACT) {
        return matches(outer, inner->text);
    }
    if (outer->kind == HR_MATCH_GLOB) { /* a star in `inner` can be matched only by a star in `outer` */
        return hr_glob_matches(outer->text, inner->kind == HR_MATCH_GLOB ? inner->text : HR_SPAN("*"));
    }
    return outer->kind == inner->kind && (outer->kind == HR_MATCH_CIDR ? hr_cidr_contains(&outer->cidr, &inner->cidr)
                                                                       : range_covers(outer->range, inner->range));
}

/* True if two globs differ before the first star of either. */
static bool prefixes_differ(struct hr_span a, struct hr_span b)
{
    size_t i = 0;
    while (a.at[i] != '*' && a.at[i] == b.at[i]) {
        i++;
    }
    return a.at[i] != '*' && b.at[i] != '*';
}

static bool are_disjoint(const struct hr_pattern *a, const struct hr_pattern *b)
{
    if (a->kind == HR_MATCH_LIST || b->kind == HR_MATCH_LIST) {
        return false;
    }
    if (a->kind == HR_MATCH_EXACT || b->kind == HR_MATCH_EXACT) {
        return a->kind == HR_MATCH_EXACT ? !matches(b, a->text) : !matches(a, b->text);
    }
    return a->kind == b->kind &&
           (a->kind == HR_MATCH_GLOB   ? prefixes_differ(a->text, b->text)
            : a->kind == HR_MATCH_CIDR ? !covers(a, b) && !covers(b, a)
                                       : is_below(a->range, b->range) || is_below(b->range, a->range));
}

/* --- conditions: the union of their patterns, or its complement --- */

static bool is_union(const struct hr_condition *condition)
{
    for (uint32_t i = 0; i < condition->pattern_count; i++) {
        if (condition->patterns[i].negated) {
            return false;
        }
    }
    return true;
}

static bool union_covers(const struct hr_condition *outer, const struct hr_condition *inner)
{
    bool is_covered = true;
    for (uint32_t i = 0; is_covered && i < inner->pattern_count; i++) {
        is_covered = false;
        for (uint32_t k = 0; !is_covered && k < outer->pattern_count; k++) {
            is_covered = covers(&outer->patterns[k], &inner->patterns[i]);
        }
    }
    return is_covered;
}

static bool unions_are_disjoint(const struct hr_condition *a, const struct hr_condition *b)
{
    for (uint32_t i = 0; i < a->pattern_count; i++) {
        for (uint32_t k = 0; k < b->pattern_count; k++) {
            if (!are_disjoint(&a->patterns[i], &b->patterns[k])) {
                return false;
            }
        }
    }
    return true;
}

static bool implies(const struct hr_condition *given, const struct hr_condition *then)
{
    if (!hr_span_equal(given->attribute, then->attribute) || !is_union(given) || !is_union(then)) {
        return false;
    }
    if (given->negated) {
        return then->negated && union_covers(given, then);
    }
    return then->negated ? unions_are_disjoint(given, then) : union_covers(then, given);
}

bool hr_condition_is_empty(const struct hr_condition *condition)
{
    bool is_empty = !condition->negated;
    for (uint32_t i = 0; is_empty && i < condition->pattern_count; i++) {
        const struct hr_pattern *pattern = &condition->patterns[i];
        is_empty = !pattern->negated && pattern->kind == HR_MATCH_RANGE && is_below(pattern->range, pattern->range);
    }
    return is_empty;
}

static bool some_implies(struct hr_when when, const struct hr_condition *then)
{
    for (uint32_t i = 0; i < when.count; i++) {
        if (implies(&when.conditions[i], then)) {
            return true;
        }
    }
    return false;
}

bool hr_when_implies(struct hr_when when, struct hr_when also, struct hr_when then)
{
    for (uint32_t i = 0; i < then.count; i++) {
        if (!some_implies(when, &then.conditions[i]) && !some_implies(also, &then.conditions[i])) {
            return false;
        }
    }
    return true;
}

bool hr_when_excludes(struct hr_when a, struct hr_when b)
{
    for (uint32_t i = 0; i < b.count; i++) {
        struct hr_condition opposite = b.conditions[i];
        opposite.negated = !opposite.negated;
        if (some_implies(a, &opposite)) {
            return true;
        }
    }
    return false;
}
