#include "chaos/load/sample.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"

#define TEXT_BYTES (HR_ATTRIBUTE_VALUE_BYTES_MAX + 1)
#define REQUESTS_PER_CAPACITY 10 /* where the cost is read from an attribute */

/* Returns the attribute's number. If all are taken, the last is overwritten; the central limiter needs one more. */
static uint32_t find(struct hr_sample *sample, struct hr_span name, bool *ret_is_new)
{
    uint32_t i = 0;
    while (i < sample->count && !hr_span_equal(sample->attributes[i].name, name)) {
        i++;
    }
    *ret_is_new = i == sample->count;
    i = hr_min(i, HR_ATTRIBUTES_MAX - 2U);
    sample->count = hr_max(i + 1, sample->count);
    sample->attributes[i].name = name;
    return i;
}

static struct hr_request request_of(struct hr_sample *sample)
{
    for (uint32_t i = 0; i < sample->count; i++) {
        sample->attributes[i].value = hr_span_of(sample->texts[i]);
    }
    return (struct hr_request){.attributes = sample->attributes, .attribute_count = sample->count, .cost = 1};
}

/* Addresses differ in their first 24 bits, since a key may be cut to a prefix. */
static void write_unique(const struct hr_sample *sample, struct hr_span name, char *text)
{
    const struct hr_declared_attribute *declared = hr_policy_attribute(sample->file->policy, name);
    if (declared != NULL && declared->is_ip) {
        (void)snprintf(text, TEXT_BYTES, "11.%u.%u.1", sample->serial % 256, sample->serial / 256 % 256);
    } else if (declared != NULL && declared->is_integer) {
        (void)snprintf(text, TEXT_BYTES, "%u", sample->serial);
    } else {
        (void)snprintf(text, TEXT_BYTES, "k%u", sample->serial);
    }
}

static void write_address(struct hr_cidr network, uint32_t serial, char *text)
{
    char buffer[HR_NETWORK_TEXT_BYTES];
    uint32_t bits = 8U * network.family_bytes;
    network.address[network.family_bytes - 1] |= (uint8_t)(serial % (1U << hr_min(bits - network.prefix_bits, 8U)));
    network.prefix_bits = (uint8_t)bits;
    const struct hr_span written = hr_cidr_text(&network, buffer);
    (void)snprintf(text, TEXT_BYTES, "%.*s", (int)written.bytes, written.at);
    text[strcspn(text, "/")] = '\0';
}

static void write_glob(struct hr_span glob, uint32_t serial, char *text)
{
    size_t used = 0;
    for (size_t i = 0; i < glob.bytes && used + 16 < TEXT_BYTES; i++) {
        used += (size_t)(glob.at[i] == '*' ? snprintf(text + used, 16, "k%u", serial)
                                           : snprintf(text + used, 16, "%c", glob.at[i]));
    }
}

/* A bound of the range; else the next whole number, or the middle if the range is narrower. */
static void write_number(const struct hr_number_range *range, char *text)
{
    bool has_low = range->low.bytes > 0;
    const struct hr_span bound = has_low ? range->low : range->high;
    (void)snprintf(text, TEXT_BYTES, "%.*s", (int)bound.bytes, bound.at);
    if (has_low ? range->includes_low : range->includes_high) {
        return;
    }
    double number = strtod(text, NULL), next = has_low ? floor(number) + 1 : ceil(number) - 1;
    (void)snprintf(text, TEXT_BYTES, "%.*s", (int)range->high.bytes, range->high.at);
    bool is_narrow = has_low && range->high.bytes > 0 && next >= strtod(text, NULL);
    (void)snprintf(text, TEXT_BYTES, "%.15g", is_narrow ? (number + strtod(text, NULL)) / 2 : next);
}

static void write_match(const struct hr_pattern *pattern, uint32_t serial, char *text)
{
    struct hr_list_entry entry = {.text = pattern->text};
    if (pattern->kind == HR_MATCH_LIST && pattern->list->entry_count > 0) {
        entry = hr_list_entry_near(pattern->list, serial);
    }
    if (pattern->kind == HR_MATCH_CIDR || entry.network.family_bytes != 0) {
        write_address(pattern->kind == HR_MATCH_CIDR ? pattern->cidr : entry.network, serial, text);
    } else if (pattern->kind == HR_MATCH_GLOB) {
        write_glob(pattern->text, serial, text);
    } else if (pattern->kind == HR_MATCH_RANGE) {
        write_number(pattern->range, text);
    } else {
        (void)snprintf(text, TEXT_BYTES, "%.*s", (int)entry.text.bytes, entry.text.at);
    }
}

static bool holds(struct hr_sample *sample, const struct hr_condition *condition)
{
    const struct hr_request request = request_of(sample);
    hr_stage_run(sample->file->policy, &request, NULL, (struct hr_now){0}, &sample->staged);
    return hr_staged_holds(&sample->staged, (struct hr_when){condition, 1});
}

/* Tries the value that the attribute has, or a unique one, then a match of each pattern, and last an IPv6 address,
 * for a condition that excludes the IPv4 ones. */
static void satisfy(struct hr_sample *sample, struct hr_when when)
{
    for (const struct hr_condition *condition = when.conditions; when.count-- > 0; condition++) {
        bool is_new;
        char *text = sample->texts[find(sample, condition->attribute, &is_new)];
        if (is_new) {
            write_unique(sample, condition->attribute, text);
        }
        for (uint32_t i = 0; i < condition->pattern_count && !holds(sample, condition); i++) {
            write_match(&condition->patterns[(sample->serial + i) % condition->pattern_count], sample->serial, text);
        }
        if (!holds(sample, condition)) {
            (void)snprintf(text, TEXT_BYTES, "2001:db8:%x::1", sample->serial);
        }
    }
}

/* number 0 stands for a unique value. An attribute that has a value keeps it. */
static void add(struct hr_sample *sample, struct hr_span name, uint64_t number)
{
    bool is_new = false;
    char *text = name.bytes > 0 ? sample->texts[find(sample, name, &is_new)] : NULL;
    if (is_new && number == 0) {
        write_unique(sample, name, text);
    } else if (is_new) {
        (void)snprintf(text, TEXT_BYTES, "%" PRIu64, number);
    }
}

/* A key that is derived from a path gets a path that fits its pattern, unless a condition has chosen one. */
static void add_key(struct hr_sample *sample, struct hr_span name)
{
    const struct hr_declared_attribute *declared = hr_policy_attribute(sample->file->policy, name);
    add(sample, name, 0);
    if (declared == NULL || declared->match.bytes == 0) {
        return;
    }
    bool is_new;
    char *text = sample->texts[find(sample, declared->of, &is_new)];
    char pattern[TEXT_BYTES] = "";
    write_glob(declared->match, sample->serial, pattern);
    const char *mark = strstr(pattern, "{}");
    if (is_new && mark != NULL) {
        (void)snprintf(text, TEXT_BYTES, "%.*s%u%s", (int)(mark - pattern), pattern, sample->serial, mark + 2);
    }
}

static void add_numbers(struct hr_sample *sample, const struct hr_limit *limit, uint64_t first_factor)
{
    for (uint32_t i = 0; i < limit->cost_count; i++) {
        for (uint32_t k = 0; k < limit->costs[i].from_count; k++) {
            add(sample, limit->costs[i].from[k], k == 0 && limit->costs[i].when.count == 0 ? first_factor : 1);
        }
    }
    add(sample, limit->anchor_from, limit->rule.unit == HR_WEEK ? 4 : 15);
}

/* True if the sample has the limit's key, without which the limit cannot apply. */
static bool has_key(const struct hr_sample *sample, const struct hr_limit *limit)
{
    uint32_t found = 0;
    for (uint32_t i = 0; i < limit->key_count * sample->count; i++) {
        found += hr_span_equal(limit->key[i / sample->count], sample->attributes[i % sample->count].name);
    }
    return found == limit->key_count;
}

struct hr_request hr_sample_add_amount(struct hr_sample *sample, const struct hr_limit *limit)
{
    uint64_t own = limit->rule.rate > 0 ? limit->rule.rate : limit->rule.capacity;
    add(sample, limit->amount_from, limit->denies_all ? REQUESTS_PER_CAPACITY : 2 * own);
    return request_of(sample);
}

struct hr_request hr_sample_request(struct hr_sample *sample, const struct hr_limit *limit, uint32_t override)
{
    const struct hr_rule *rule = override > 0 ? &limit->overrides[override - 1].rule : &limit->rule;
    sample->count = 0;
    satisfy(sample, (struct hr_when){limit->when, limit->when_count});
    satisfy(sample, override > 0 ? limit->overrides[override - 1].when : (struct hr_when){0});
    satisfy(sample, limit->retry_when);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        add_key(sample, limit->key[i]);
    }
    add(sample, limit->shard_by, 0);
    add_numbers(sample, limit, hr_max(rule->capacity / REQUESTS_PER_CAPACITY, UINT64_C(1)));
    for (uint32_t i = 0; i < sample->file->limit_count; i++) {
        const struct hr_limit *other = &sample->file->limits[i];
        if ((other->cost_count > 0 || other->anchor_from.bytes > 0) && has_key(sample, other)) {
            add_numbers(sample, other, 1);
        }
    }
    add(sample, sample->count == 0 ? HR_SPAN("any") : HR_SPAN(""), 1); /* a request needs an attribute */
    return request_of(sample);
}
