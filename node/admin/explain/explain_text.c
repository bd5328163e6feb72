#include <inttypes.h>

#include "limiter/policy/amount_text.h"
#include "node/admin/explain/explain.h"
#include "node/core/limit_map.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"

#define PATTERNS_SHOWN_MAX 8

static void print_percent(FILE *out, uint32_t ppm)
{
    (void)fprintf(out, "%.7g%%", ppm / 1e4);
}

static void print_period(FILE *out, uint64_t ns)
{
    char text[HR_WAIT_TEXT_BYTES];
    hr_wait_text(hr_ms_ceil((int64_t)ns), text);
    (void)fputs(text, out);
}

static void print_value(FILE *out, const struct hr_span *value)
{
    (void)fputs("it is ", out);
    if (value != NULL) {
        hr_text_print_json(out, *value);
    }
    (void)fputs(value == NULL ? "missing\n" : "\n", out);
}

/* Conditions */

static void print_range(FILE *out, const struct hr_number_range *range)
{
    if (range->low.bytes > 0) {
        (void)fprintf(out, "%s %.*s%s", range->includes_low ? "at least" : "above", (int)range->low.bytes,
                      range->low.at, range->high.bytes > 0 ? " and " : "");
    }
    if (range->high.bytes > 0) {
        (void)fprintf(out, "%s %.*s", range->includes_high ? "at most" : "below", (int)range->high.bytes,
                      range->high.at);
    }
}

static void print_pattern(FILE *out, const struct hr_pattern *pattern)
{
    (void)fputs(pattern->negated ? "not " : "", out);
    if (pattern->kind == HR_MATCH_RANGE) {
        print_range(out, pattern->range);
        return;
    }
    (void)fputs(pattern->kind == HR_MATCH_CIDR ? "in " : pattern->kind == HR_MATCH_LIST ? "in the list " : "", out);
    hr_text_print_json(out, pattern->text);
}

static void print_patterns(FILE *out, const struct hr_condition *condition)
{
    uint32_t shown = condition->pattern_count < PATTERNS_SHOWN_MAX ? condition->pattern_count : PATTERNS_SHOWN_MAX;
    (void)fputs(condition->negated ? " is not " : " is ", out);
    (void)fputs(condition->pattern_count > 1 ? "any of " : "", out);
    for (uint32_t i = 0; i < shown; i++) {
        (void)fputs(i > 0 ? ", " : "", out);
        print_pattern(out, &condition->patterns[i]);
    }
    if (shown < condition->pattern_count) {
        (void)fprintf(out, " and %u more", (unsigned)(condition->pattern_count - shown));
    }
}

static void print_when(FILE *out, const struct hr_staged *staged, struct hr_when when, const char *indent)
{
    for (uint32_t i = 0; i < when.count; i++) {
        const struct hr_condition *condition = &when.conditions[i];
        const struct hr_span *value = hr_staged_value(staged, condition->attribute);
        (void)fprintf(out, "%swhen ", indent);
        hr_text_print(out, condition->attribute);
        print_patterns(out, condition);
        (void)fputs(hr_staged_condition_holds(staged, condition, value) ? ": holds, " : ": fails, ", out);
        print_value(out, value);
    }
}

/* Attributes and rules */

static const struct hr_span *sent_value(const struct hr_request *request, struct hr_span name)
{
    for (uint32_t i = 0; i < request->attribute_count; i++) {
        if (hr_span_equal(request->attributes[i].name, name)) {
            return &request->attributes[i].value;
        }
    }
    return NULL;
}

static void print_attributes(FILE *out, const struct hr_explain *explain)
{
    (void)fputs("attributes:\n", out);
    for (uint32_t i = 0; i < explain->staged->attribute_count; i++) {
        const struct hr_attribute *attribute = &explain->staged->attributes[i];
        const struct hr_span *sent = sent_value(explain->request, attribute->name);
        (void)fprintf(out, "  %.*s is ", (int)attribute->name.bytes, attribute->name.at);
        hr_text_print_json(out, attribute->value);
        if (sent != NULL && !hr_span_equal(*sent, attribute->value)) {
            (void)fputs(", sent as ", out);
            hr_text_print_json(out, *sent);
        }
        const struct hr_span *second = hr_staged_second(explain->staged, attribute->name);
        if (second != NULL) {
            (void)fputs(", and also ", out);
            hr_text_print_json(out, *second);
        } else if (!hr_span_equal(explain->staged->keys[i].value, attribute->value)) {
            (void)fputs(", keyed as ", out);
            hr_text_print_json(out, explain->staged->keys[i].value);
        }
        (void)fputc('\n', out);
    }
    for (uint32_t i = 0; explain->policy != NULL && i < explain->policy->attribute_count; i++) {
        const struct hr_declared_attribute *a = &explain->policy->attributes[i];
        if (hr_staged_is_non_integer(explain->staged, explain->policy, a->name)) {
            (void)fprintf(out, "  %.*s is not an integer, and is left out\n", (int)a->name.bytes, a->name.at);
        } else if (a->match.bytes > 0 && hr_staged_value(explain->staged, a->name) == NULL) {
            (void)fprintf(out, "  %.*s is absent: a check has it only if %.*s matches %.*s%s\n", (int)a->name.bytes,
                          a->name.at, (int)a->of.bytes, a->of.at, (int)a->match.bytes, a->match.at,
                          a->is_integer ? " with a number" : "");
        }
    }
}

/* Up to the first that matches. */
static void print_rules(FILE *out, const struct hr_explain *explain)
{
    for (uint32_t i = 0; i < explain->policy->rule_count; i++) {
        const struct hr_access_rule *rule = &explain->policy->rules[i];
        bool matches = rule == explain->staged->rule;
        (void)fprintf(out, "rule %.*s: %s%s\n", (int)rule->name.bytes, rule->name.at,
                      matches ? "matches, " : "does not match", matches ? hr_access_name(rule->action) : "");
        print_when(out, explain->staged, rule->when, "  ");
        if (matches) {
            return;
        }
    }
}

/* Limits */

static void print_numbers(FILE *out, const struct hr_rule *rule, bool denies_all)
{
    (void)fprintf(out, ": limit %" PRIu64, denies_all ? 0 : rule->capacity);
    if (rule->rate > 0 && !denies_all) {
        (void)fprintf(out, ", %" PRIu64 " per ", rule->rate);
        print_period(out, rule->period_ns);
    }
    (void)fputc('\n', out);
}

static void print_warn_levels(FILE *out, const struct hr_limit *limit, uint64_t capacity)
{
    for (uint32_t i = 0; i < limit->warn_count; i++) {
        (void)fputs(i == 0 ? "  warns at " : ", ", out);
        if (limit->has_warn_left) {
            (void)fprintf(out, "%" PRIu64 " left", limit->warn_levels[i]);
        } else {
            print_percent(out, (uint32_t)limit->warn_levels[i]);
        }
        if (!hr_limit_level_applies(limit, i, capacity)) {
            (void)fputs(" (ignored: not below the limit)", out);
        }
    }
    (void)fputs(limit->warn_in_shadow ? "; gives notices in shadow too\n" : "\n", out);
}

static void print_amount(FILE *out, const struct hr_limit *limit, const struct hr_terms *terms)
{
    const struct hr_rule rule = hr_terms_numbers(terms, limit);
    (void)fprintf(out, "  amount from %.*s", (int)limit->amount_from.bytes, limit->amount_from.at);
    if (!terms->has_amount) {
        (void)fputs(": not given\n", out);
        return;
    }
    (void)fputs(terms->amount != 0 && terms->amount == limit->amount_max ? ", at its max" : "", out);
    print_numbers(out, &rule, terms->amount == 0);
}

static void print_override(FILE *out, const struct hr_explain *explain, const struct hr_limit *limit, uint32_t number)
{
    if (number == 0) {
        (void)fputs("  no override matches\n", out);
        return;
    }
    const struct hr_override *override = &limit->overrides[number - 1];
    (void)fprintf(out, "  override %" PRIu32, number);
    print_numbers(out, &override->rule, override->denies_all);
    print_when(out, explain->staged, override->when, "    ");
}

static void print_penalty(FILE *out, const struct hr_penalty *penalty)
{
    for (uint32_t i = 0; i < penalty->step_count; i++) {
        const struct hr_penalty_step *step = &penalty->steps[i];
        (void)fprintf(out, "  penalty after %" PRIu32 " strikes within ", step->after);
        print_period(out, penalty->within_ns);
        (void)fprintf(out, ": %s", hr_penalty_action_name(step->action));
        if (step->action == HR_PENALTY_REDUCE) {
            (void)fputs(" to ", out);
            print_percent(out, step->to_ppm);
        }
        (void)fputs(" for ", out);
        print_period(out, step->for_ns);
        (void)fputc('\n', out);
    }
}

static void print_refund_on(FILE *out, const struct hr_status_set *statuses)
{
    char bytes[HR_STATUS_SET_BYTES_MAX];
    struct hr_packer packer = {.at = bytes, .room = sizeof(bytes)};
    hr_pack_status_set(&packer, statuses);
    (void)fputs("  a report gives the cost back on ", out);
    enum hr_err err = hr_value_print_flow(out, hr_packer_bytes(&packer));
    hr_assert(err == HR_OK);
    (void)fputc('\n', out);
}

static void print_terms(FILE *out, const struct hr_explain *explain, const struct hr_limit *limit,
                        const struct hr_terms *terms)
{
    if (limit->cost_count > 0) {
        (void)fprintf(out, "  cost %" PRIu64 "%s\n", hr_terms_cost(terms, explain->request->cost),
                      terms->has_cost ? "" : ", the request's own");
    }
    if (limit->refund_on != NULL) {
        print_refund_on(out, limit->refund_on);
    }
    if (limit->override_count > 0) {
        print_override(out, explain, limit, terms->override);
    }
    if (limit->amount_from.bytes > 0) {
        print_amount(out, limit, terms);
    }
    const uint8_t day = terms->anchor_day != 0 ? terms->anchor_day : limit->anchor_day;
    if (day != 0 && limit->rule.unit == HR_WEEK) {
        (void)fprintf(out, "  the week begins on %s\n", hr_weekday_name(day));
    } else if (day != 0) {
        (void)fprintf(out, "  the month begins on day %d\n", day);
    } else if (limit->rule.unit == HR_LIFETIME) {
        (void)fputs("  the count never restarts\n", out);
    }
    if (limit->keep_previous) {
        (void)fputs("  the count of the last period is kept\n", out);
    }
    if (limit->rule.starts == HR_STARTS_FIRST_USE) {
        (void)fputs("  the window starts at first use, and lasts ", out);
        print_period(out, limit->rule.period_ns);
        (void)fputc('\n', out);
    }
    if (limit->retry_when.count > 0) {
        (void)fputs(terms->is_retry ? "  a retry\n" : "  a first try\n", out);
        print_when(out, explain->staged, limit->retry_when, "    ");
    }
    if (limit->borrow_from.bytes > 0) {
        (void)fputs("  above its rate it borrows from ", out);
        hr_text_print(out, limit->borrow_from);
        (void)fputs(", if that is touched, enforced and stays half full\n", out);
    }
    if (hr_wait_concerns(explain->request, limit)) {
        (void)fputs("  delays for at most ", out);
        print_period(out, (uint64_t)explain->request->max_wait_ms * HR_NS_PER_MS);
        (void)fputs(limit->borrow_from.bytes > 0 ? ", but only without its lender\n" : "\n", out);
    }
    if (limit->has_canary) {
        (void)fputs("  canary of ", out);
        print_percent(out, limit->canary_ppm);
        (void)fputs(hr_terms_mode(terms, limit) == HR_SHADOW ? ": shadow for this key\n" : ": enforced for this key\n",
                    out);
    }
    if (limit->warn_count > 0) {
        print_warn_levels(out, limit, hr_terms_numbers(terms, limit).capacity);
    }
    if (limit->penalty != NULL) {
        print_penalty(out, limit->penalty);
    }
}

static void print_run_time_override(FILE *out, const struct hr_explain *explain, const struct hr_limit *limit,
                                    const struct hr_explained_limit *explained)
{
    const struct hr_override_entry *entry = explained->run_time;
    const struct hr_terms terms = hr_explained_terms(explained);
    const struct hr_rule rule = hr_terms_numbers(&terms, limit);
    (void)fputs("  run-time override", out);
    if (entry->note_bytes > 0) {
        (void)fputc(' ', out);
        hr_text_print_json(out, (struct hr_span){entry->note, entry->note_bytes});
    }
    if (entry->ends_at != HR_OVERRIDE_FOREVER) {
        (void)fputs(" for another ", out);
        print_period(out, (uint64_t)hr_clamp_time(entry->ends_at - explain->staged->now.wall.ns));
    }
    (void)fputs(", in place of the file's numbers", out);
    print_numbers(out, &rule, entry->amount == 0);
}

static void print_limit(FILE *out, const struct hr_explain *explain, const struct hr_limit *limit,
                        const struct hr_explained_limit *explained)
{
    hr_text_print(out, limit->name);
    (void)fputs(explained->is_touched ? ": touched\n" : ": not touched\n", out);
    if (limit->key_count == 0) {
        (void)fputs("  one counter for all requests\n", out);
    }
    for (uint32_t i = 0; i < limit->key_count; i++) {
        (void)fputs("  key ", out);
        hr_text_print(out, limit->key[i]);
        (void)fputs(": ", out);
        print_value(out, hr_staged_key_of(explain->staged, limit, limit->key[i]));
    }
    print_when(out, explain->staged, (struct hr_when){limit->when, limit->when_count}, "  ");
    if (explained->is_invalid) {
        (void)fprintf(out, "  the request is invalid: %s\n", explained->fault.text);
    } else if (explained->is_touched) {
        print_terms(out, explain, limit, &explained->terms);
        if (explained->run_time != NULL) {
            print_run_time_override(out, explain, limit, explained);
        }
    }
}

void hr_explain_print(const struct hr_explain *explain, FILE *out)
{
    const struct hr_access_rule *rule = explain->staged->rule;
    uint32_t touched = 0, enforced = 0, satisfying = 0;
    if (explain->policy != NULL || explain->staged->second_count > 0) {
        print_attributes(out, explain);
    }
    if (explain->policy != NULL) {
        print_rules(out, explain);
    }
    for (uint32_t i = 0; i < explain->limit_count && !hr_explain_skips_limits(explain); i++) {
        struct hr_explained_limit explained;
        hr_explain_limit(explain, &explain->limits[i], &explained);
        print_limit(out, explain, &explain->limits[i], &explained);
        touched += explained.is_touched;
        enforced += explained.is_touched && hr_terms_mode(&explained.terms, &explain->limits[i]) == HR_ENFORCE;
        satisfying += explained.is_touched && hr_limit_satisfies_rule(&explain->limits[i], explain->staged);
    }
    (void)fprintf(out, "touched: %" PRIu32 " of %" PRIu32 " limits\n", touched, explain->limit_count);
    struct hr_request_fault fault;
    if (hr_explain_is_refused(explain, &fault)) {
        (void)fprintf(out, "the request is invalid: %s\n", fault.text);
    } else if (rule != NULL && satisfying == 0) {
        const char *why =
            enforced == 0 ? ": no enforced limit applies" : ": each enforced limit has an empty value in its key";
        (void)fprintf(out, "%s by rule %.*s%s\n", rule->action == HR_ACCESS_ALLOW ? "allowed" : "denied",
                      (int)rule->name.bytes, rule->name.at, rule->action == HR_ACCESS_REQUIRE_LIMIT ? why : "");
    }
}
