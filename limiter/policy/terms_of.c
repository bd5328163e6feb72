#include "limiter/policy/terms_of.h"

#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/u128.h"
#include "limiter/policy/amount_text.h"
#include "limiter/policy/decimal.h"

#define TOO_LARGE (HR_COST_MAX + 1)

void hr_request_fault_set(struct hr_request_fault *fault, const struct hr_span *parts, uint32_t count)
{
    size_t used = 0;
    for (uint32_t i = 0; i < count; i++) {
        size_t room = sizeof(fault->text) - 1 - used, bytes = hr_min(parts[i].bytes, room);
        memcpy(fault->text + used, parts[i].at, bytes);
        used += bytes;
    }
    fault->text[used] = '\0';
}

static enum hr_err attribute_error(const struct hr_limit *limit, struct hr_span attribute, struct hr_span problem,
                                   struct hr_request_fault *ret_fault)
{
    const struct hr_span parts[] = {HR_SPAN("limit "), limit->name, HR_SPAN(": attribute "), attribute, problem};
    hr_request_fault_set(ret_fault, parts, sizeof(parts) / sizeof(parts[0]));
    return HR_E_INVALID;
}

/* Accepts digits with an optional fraction of zeros ("12.00"). Saturates at TOO_LARGE. */
static bool read_whole(struct hr_span text, uint64_t *ret_number)
{
    uint64_t number = 0;
    size_t at = 0;
    for (; at < text.bytes && text.at[at] >= '0' && text.at[at] <= '9'; at++) {
        number = number * 10 + (uint64_t)(text.at[at] - '0');
        number = hr_min(number, TOO_LARGE);
    }
    size_t digits = at;
    if (at + 1 < text.bytes && text.at[at] == '.') {
        for (at++; at < text.bytes && text.at[at] == '0';) {
            at++;
        }
    }
    *ret_number = number;
    return digits > 0 && at == text.bytes;
}

/* An attribute's actual amount. A settling request has that, or for cost_from its difference from the estimate. */
static uint64_t actual_of(const struct hr_request *settling, struct hr_span attribute, uint64_t estimate)
{
    for (uint32_t i = 0; i < settling->actual_count; i++) {
        if (hr_span_equal(settling->actuals[i].attribute, attribute)) {
            return settling->actuals[i].cost;
        }
    }
    if (!hr_span_equal(attribute, settling->cost_from)) {
        return estimate;
    }
    return settling->is_refund ? estimate - hr_min(estimate, settling->cost) : estimate + settling->cost;
}

/* A product or a sum. With `settling`, attributes count with their actual amounts. */
static enum hr_err compute_cost(const struct hr_limit *limit, const struct hr_cost *cost,
                                const struct hr_staged *staged, const struct hr_request *settling, uint64_t *ret_cost,
                                struct hr_request_fault *ret_fault)
{
    uint64_t total = cost->weights == NULL;
    for (uint32_t i = 0; i < cost->from_count; i++) {
        const struct hr_span *value = hr_staged_value(staged, cost->from[i]);
        uint64_t factor = cost->default_value;
        if (value == NULL && !cost->has_default) {
            return attribute_error(limit, cost->from[i], HR_SPAN(" gives the cost, but is missing"), ret_fault);
        }
        if (value != NULL && !read_whole(*value, &factor)) {
            return attribute_error(limit, cost->from[i], HR_SPAN(" gives the cost, but is not a whole number"),
                                   ret_fault);
        }
        if (settling != NULL) {
            factor = actual_of(settling, cost->from[i], factor);
        }
        uint64_t product =
            hr_u128_saturate(hr_u128_mul(cost->weights == NULL ? total : cost->weights[i], factor), TOO_LARGE);
        total = cost->weights == NULL ? product : hr_min(total + product, TOO_LARGE);
    }
    if (cost->max != 0 && total > cost->max) {
        total = cost->max;
    }
    if (total == TOO_LARGE) {
        return attribute_error(limit, cost->from[0], HR_SPAN(" gives a cost above 2^53 - 1"), ret_fault);
    }
    *ret_cost = total;
    return HR_OK;
}

static enum hr_err read_cost(const struct hr_limit *limit, const struct hr_staged *staged, struct hr_terms *terms,
                             struct hr_request_fault *ret_fault)
{
    const struct hr_cost *cost = HR_STAGED_FIRST(staged, limit->costs, limit->cost_count);
    if (cost == NULL) {
        return HR_OK;
    }
    terms->has_cost = true;
    terms->cost = cost->amount;
    return cost->from_count == 0 ? HR_OK : compute_cost(limit, cost, staged, NULL, &terms->cost, ret_fault);
}

/* The cost entry that the actual amounts select. They stand in for the staged estimates meanwhile. */
static const struct hr_cost *actual_entry(const struct hr_limit *limit, struct hr_staged *staged,
                                          const struct hr_request *settling)
{
    const struct hr_attribute *estimates = staged->attributes;
    struct hr_attribute actuals[HR_STAGED_MAX];
    char texts[HR_STAGED_MAX][HR_DECIMAL_TEXT_BYTES];
    for (uint32_t i = 0; i < staged->attribute_count; i++) {
        uint64_t estimate = 0;
        bool is_number = read_whole(estimates[i].value, &estimate);
        uint64_t actual = actual_of(settling, estimates[i].name, estimate);
        actuals[i].name = estimates[i].name;
        actuals[i].value = is_number && actual != estimate ? hr_decimal_text(actual, 1, texts[i]) : estimates[i].value;
    }
    staged->attributes = actuals;
    const struct hr_cost *cost = HR_STAGED_FIRST(staged, limit->costs, limit->cost_count);
    staged->attributes = estimates;
    return cost;
}

enum hr_err hr_terms_settle(const struct hr_limit *limit, struct hr_staged *staged, const struct hr_request *request,
                            struct hr_terms *terms, struct hr_request_fault *ret_fault)
{
    if (request->cost_from.bytes == 0 && request->actual_count == 0) {
        return terms->has_cost ? HR_E_NOT_FOUND : HR_OK;
    }
    const struct hr_cost *cost = actual_entry(limit, staged, request);
    uint64_t actual = cost == NULL ? 1 : cost->amount; /* a check that estimates attributes costs 1 */
    if (cost != NULL && cost->from_count > 0) {
        enum hr_err err = compute_cost(limit, cost, staged, request, &actual, ret_fault);
        if (err != HR_OK) {
            return err;
        }
    }
    if (!terms->has_cost) {
        terms->cost = 1;
    }
    terms->has_cost = true;
    terms->cost = request->is_refund ? terms->cost - hr_min(actual, terms->cost) : actual - hr_min(actual, terms->cost);
    return terms->cost > 0 ? HR_OK : HR_E_NOT_FOUND;
}

static enum hr_err read_anchor_day(const struct hr_limit *limit, const struct hr_staged *staged, struct hr_terms *terms,
                                   struct hr_request_fault *ret_fault)
{
    const struct hr_span *value = limit->anchor_from.bytes == 0 ? NULL : hr_staged_value(staged, limit->anchor_from);
    if (value != NULL && limit->rule.unit == HR_WEEK) {
        return hr_weekday_parse(*value, &terms->anchor_day) == HR_OK
                   ? HR_OK
                   : attribute_error(limit, limit->anchor_from,
                                     HR_SPAN(" gives the anchor day, but is not a weekday or 1 (Monday) to 7"),
                                     ret_fault);
    }
    uint64_t day = 0;
    if (value != NULL && (!read_whole(*value, &day) || day < 1 || day > 31)) {
        return attribute_error(limit, limit->anchor_from, HR_SPAN(" gives the anchor day, but is not from 1 to 31"),
                               ret_fault);
    }
    terms->anchor_day = (uint8_t)day;
    return HR_OK;
}

/* An amount with its period, as "600/m" or "1M/month". NULL, or what is wrong with it. */
static const char *read_amount_per(const struct hr_rule *rule, struct hr_span text, uint64_t *ret_amount)
{
    struct hr_rate rate = {0};
    struct hr_quota_text quota = {0};
    bool is_rate = hr_rate_parse_or_zero(text, &rate) == HR_OK, is_quota = hr_quota_parse(text, &quota) == HR_OK;
    if (!is_rate && !is_quota) {
        return " gives the amount, but is not a whole number such as 600 or 10k";
    }
    bool has_calendar = hr_algorithm_has_calendar(rule->algorithm);
    if (has_calendar ? !is_quota || quota.unit != rule->unit : !is_rate || rate.period_ns != rule->period_ns) {
        return " gives the amount, but for another period than the limit's";
    }
    *ret_amount = has_calendar ? quota.amount : rate.amount;
    return NULL;
}

/* An empty value counts as absent: gateways send one for a customer whose record has no number. */
static enum hr_err read_amount(const struct hr_limit *limit, const struct hr_staged *staged, struct hr_terms *terms,
                               struct hr_request_fault *ret_fault)
{
    const struct hr_span *value = limit->amount_from.bytes == 0 ? NULL : hr_staged_value(staged, limit->amount_from);
    uint64_t amount = 0;
    if (value == NULL || value->bytes == 0) {
        return HR_OK;
    }
    bool is_number = read_whole(*value, &amount) || hr_amount_parse_or_zero(*value, &amount) == HR_OK;
    const char *problem = is_number ? NULL : read_amount_per(&limit->rule, *value, &amount);
    if (problem != NULL) {
        return attribute_error(limit, limit->amount_from, hr_span_of(problem), ret_fault);
    }
    terms->has_amount = true;
    terms->amount = hr_min(amount, limit->amount_max != 0 ? limit->amount_max : HR_COST_MAX);
    return HR_OK;
}

static uint8_t find_override(const struct hr_limit *limit, const struct hr_staged *staged)
{
    const struct hr_override *found = HR_STAGED_FIRST(staged, limit->overrides, limit->override_count);
    return found == NULL ? 0 : (uint8_t)(found - limit->overrides + 1);
}

/* The hash has no secret, so that a replay picks the same keys as a cluster. */
static bool is_in_canary(const struct hr_limit *limit, const struct hr_staged *staged)
{
    uint64_t hash = hr_plain_hash(limit->name.at, limit->name.bytes, 0);
    for (uint32_t k = 0; k < limit->key_count; k++) {
        const struct hr_span *value = hr_staged_key_of(staged, limit, limit->key[k]);
        if (value != NULL) {
            hash = hr_plain_hash(value->at, value->bytes, hash);
        }
    }
    return hash % HR_PPM < limit->canary_ppm;
}

bool hr_limit_is_enforced_for(const struct hr_limit *limit, const struct hr_staged *staged)
{
    return limit->mode == HR_ENFORCE && (!limit->has_canary || is_in_canary(limit, staged));
}

bool hr_limit_satisfies_rule(const struct hr_limit *limit, const struct hr_staged *staged)
{
    for (uint32_t i = 0; i < limit->key_count; i++) {
        const struct hr_span *value = hr_staged_key(staged, limit->key[i]);
        if (value == NULL || value->bytes == 0) {
            return false;
        }
    }
    return hr_limit_is_enforced_for(limit, staged);
}

const struct hr_key_cost *hr_key_cost_of(const struct hr_limit *limit, const struct hr_request *request)
{
    for (uint32_t i = 0; i < (limit->key_count > 0 ? limit->key_count : limit->when_count); i++) {
        struct hr_span attribute = limit->key_count > 0 ? limit->key[i] : limit->when[i].attribute;
        for (uint32_t k = 0; k < request->key_cost_count; k++) {
            if (hr_span_equal(request->key_costs[k].attribute, attribute)) {
                return &request->key_costs[k];
            }
        }
    }
    return NULL;
}

bool hr_limit_has_terms(const struct hr_limit *limit)
{
    return limit->cost_count > 0 || limit->override_count > 0 || limit->anchor_from.bytes > 0 || limit->has_canary ||
           limit->retry_when.count > 0 || limit->borrow_from.bytes > 0 || limit->amount_from.bytes > 0;
}

enum hr_err hr_terms_of(const struct hr_limit *limit, const struct hr_staged *staged, enum hr_purpose purpose,
                        struct hr_terms *ret_terms, struct hr_request_fault *ret_fault)
{
    struct hr_terms terms = {
        .override = find_override(limit, staged),
        .is_retry = limit->retry_when.count > 0 && hr_staged_holds(staged, limit->retry_when),
        .is_shadow = limit->has_canary && !is_in_canary(limit, staged),
    };
    enum hr_err err = read_amount(limit, staged, &terms, ret_fault);
    if (purpose == HR_FOR_CHECK || purpose == HR_FOR_CHARGE) {
        if (err == HR_OK) {
            err = read_cost(limit, staged, &terms, ret_fault);
        }
        if (err == HR_OK) {
            err = read_anchor_day(limit, staged, &terms, ret_fault);
        }
    } else if (purpose == HR_FOR_USAGE) {
        if (err == HR_OK) {
            err = read_anchor_day(limit, staged, &terms, ret_fault);
        }
    }
    if (err == HR_OK) {
        *ret_terms = terms;
    }
    return err;
}

bool hr_wait_is_refused(const struct hr_request *request, const struct hr_limit *limit,
                        struct hr_request_fault *ret_fault)
{
    bool is_refused =
        request->may_wait && hr_wait_concerns(request, limit) && hr_limit_is_strict(limit) && limit->mode == HR_ENFORCE;
    if (is_refused) {
        const struct hr_span parts[] = {HR_SPAN("max_wait_ms: limit "), limit->name,
                                        HR_SPAN(" is a strict cap, which cannot be spent ahead; use cap: loose")};
        hr_request_fault_set(ret_fault, parts, sizeof(parts) / sizeof(parts[0]));
    }
    return is_refused;
}
