#include "node/audit/entry.h"

#include "base/assert.h"
#include "base/u128.h"
#include "rpc/api/hex.h"

void hr_entry_begin(struct hr_entry_author *author, struct hr_span event, struct hr_wall at, struct hr_json *json)
{
    if (author->time_text[0] == '\0' || author->time_ms != at.ns / HR_NS_PER_MS) {
        author->time_ms = at.ns / HR_NS_PER_MS;
        hr_instant_text(at, author->time_text);
    }
    hr_json_begin_object(json);
    hr_json_name(json, "ts", (struct hr_span){author->time_text, HR_INSTANT_TEXT_BYTES - 1});
    hr_json_name(json, "event", event);
    hr_json_name(json, "node", author->node);
    hr_json_name(json, "region", author->region);
}

void hr_entry_end(struct hr_json *json)
{
    hr_json_end_object(json);
    hr_json_end_line(json);
}

/* --- attributes --- */

/* A signal's value is the node's own: the stage drops what a request says for one. */
static bool is_signal(const struct hr_entry_author *author, struct hr_span name)
{
    struct hr_span signal = hr_signal_name_in(name);
    return signal.bytes > 0 && hr_policy_signal(author->policy.policy, signal) != NULL;
}

static void put_attribute(const struct hr_entry_author *author, const struct hr_attribute *attribute, bool is_own,
                          struct hr_json *json)
{
    char hash[HR_HASHED_VALUE_BYTES];
    hr_json_name_key(json, attribute->name);
    if (is_own || hr_attribute_is_safe(author->safe, attribute->name)) {
        hr_json_text(json, NULL, attribute->value);
    } else {
        hr_json_name(json, NULL, hr_attribute_hash(&author->key, attribute->value, hash));
    }
}

static bool has_name(const struct hr_attribute *attributes, uint32_t count, struct hr_span name)
{
    for (uint32_t i = 0; i < count; i++) {
        if (hr_span_equal(attributes[i].name, name)) {
            return true;
        }
    }
    return false;
}

#define ENVOY_PREFIX "envoy|"

/* The domain and entries of an Envoy descriptor, read back from its counter key, such as envoy|shop|user=ann|route=pay
 * (node/door/envoy/counter_key.c). Do not copy it: it points into itself. */
struct envoy_key {
    uint32_t count;
    struct hr_attribute entries[HR_ATTRIBUTES_MAX]; /* `domain`, then those that are valid as attributes */
    char texts[HR_ATTRIBUTE_VALUE_BYTES_MAX];
};

static int digit_of(char character)
{
    return character >= '0' && character <= '9'   ? character - '0'
           : character >= 'A' && character <= 'F' ? character - 'A' + 10
                                                  : -1;
}

/* Undoes %XX, into `room`. */
static struct hr_span unescape(struct hr_span text, char *room)
{
    size_t bytes = 0;
    for (size_t i = 0; i < text.bytes; i++) {
        room[bytes] = text.at[i];
        if (text.at[i] == '%' && i + 2 < text.bytes && digit_of(text.at[i + 1]) >= 0 && digit_of(text.at[i + 2]) >= 0) {
            room[bytes] = (char)(digit_of(text.at[i + 1]) * 16 + digit_of(text.at[i + 2]));
            i += 2;
        }
        bytes++;
    }
    return (struct hr_span){room, bytes};
}

static void add_envoy_entry(struct envoy_key *key, struct hr_span part, char *room)
{
    const char *equals = memchr(part.at, '=', part.bytes);
    struct hr_attribute entry = {HR_SPAN("domain"), part};
    if (equals != NULL) {
        entry.name = (struct hr_span){part.at, (size_t)(equals - part.at)};
        entry.value = (struct hr_span){equals + 1, part.bytes - entry.name.bytes - 1};
    }
    entry.value = unescape(entry.value, room);
    if (hr_attribute_name_is_valid(entry.name) && hr_attribute_value_is_valid(entry.value)) {
        key->entries[key->count++] = entry;
    }
}

/* False: the text is not such a key. */
static bool split_envoy_key(struct hr_span text, struct envoy_key *ret_key)
{
    size_t at = sizeof(ENVOY_PREFIX) - 1;
    if (text.bytes < at || text.bytes > sizeof(ret_key->texts) || memcmp(text.at, ENVOY_PREFIX, at) != 0) {
        return false;
    }
    ret_key->count = 0;
    while (at < text.bytes && ret_key->count < HR_ATTRIBUTES_MAX) {
        const char *bar = memchr(text.at + at, '|', text.bytes - at);
        size_t end = bar == NULL ? text.bytes : (size_t)(bar - text.at);
        add_envoy_entry(ret_key, (struct hr_span){text.at + at, end - at}, ret_key->texts + at);
        at = end + 1;
    }
    return true;
}

/* The entries of an Envoy descriptor count as attributes, so that a customer is found by them. */
static void put_descriptor(const struct hr_entry_author *author, const struct hr_attribute *attributes, uint32_t count,
                           struct hr_json *json)
{
    struct envoy_key key;
    uint32_t at = 0;
    while (at < count && !split_envoy_key(attributes[at].value, &key)) {
        at++;
    }
    for (uint32_t i = 0; at < count && i < key.count; i++) {
        if (!has_name(attributes, count, key.entries[i].name) && !has_name(key.entries, i, key.entries[i].name)) {
            put_attribute(author, &key.entries[i], false, json);
        }
    }
}

void hr_entry_attributes(const struct hr_entry_author *author, const struct hr_attribute *attributes, uint32_t count,
                         struct hr_json *json)
{
    hr_json_begin_object_at(json, "attributes");
    for (uint32_t i = 0; i < count; i++) {
        put_attribute(author, &attributes[i], is_signal(author, attributes[i].name), json);
    }
    put_descriptor(author, attributes, count, json);
    hr_json_end_object(json);
}

/* --- decisions --- */

/* null: no wait helps. */
HR_JSON_INLINE void put_wait(const char *key, int64_t wait_ms, struct hr_json *json)
{
    if (wait_ms == HR_NEVER_MS) {
        hr_json_null(json, key);
    } else {
        hr_json_whole(json, key, (uint64_t)wait_ms);
    }
}

HR_JSON_INLINE void put_id(const char *key, struct hr_id128 id, struct hr_json *json)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(id, digits);
    hr_json_name(json, key, (struct hr_span){digits, sizeof(digits)});
}

static void put_numbers(const struct hr_row *row, struct hr_json *json)
{
    hr_json_whole(json, "limit", hr_row_capacity(row));
    hr_json_whole(json, "remaining", row->remaining);
    put_wait("reset_after_ms", row->reset_after_ms, json);
    put_id("counter", row->counter, json);
}

static void put_mode(const struct hr_row *row, struct hr_json *json)
{
    if (hr_row_mode(row) == HR_SHADOW) {
        hr_json_name(json, "mode", HR_SPAN("shadow"));
    }
}

static void put_row(const struct hr_row *row, struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_name(json, "name", row->limit->name);
    hr_json_bool(json, "allowed", row->allowed);
    put_mode(row, json);
    put_numbers(row, json);
    hr_json_end_object(json);
}

static struct hr_span reason_of(const struct hr_decision *decision)
{
    if (decision->reason != HR_REASON_NONE) {
        return hr_span_of(hr_reason_name(decision->reason));
    }
    if (!decision->allowed) {
        return HR_SPAN("limit");
    }
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (!decision->rows[i].allowed) {
            return HR_SPAN("shadow");
        }
    }
    return decision->row_count == 0 ? HR_SPAN("no_limit") : HR_SPAN("within_limits");
}

static void put_verdict(const struct hr_decision *decision, struct hr_json *json)
{
    struct hr_span decider = hr_decision_decider(decision);
    hr_json_bool(json, "allowed", decision->allowed);
    hr_json_name(json, "reason", reason_of(decision));
    if (decider.bytes > 0) {
        hr_json_name(json, "decided_by", decider);
    }
    if (!decision->allowed) {
        put_wait("retry_after_ms", decision->retry_after_ms, json);
    }
    if (decision->delay_ms > 0) {
        put_wait("delay_ms", decision->delay_ms, json);
    }
}

static void put_circumstances(const struct hr_entry_author *author, const struct hr_observation *observation,
                              struct hr_json *json)
{
    if (observation->rule != NULL) {
        hr_json_name(json, "rule", observation->rule->name);
    }
    if (observation->is_degraded) {
        hr_json_bool(json, "degraded", true);
    }
    if (observation->is_audited) {
        hr_json_bool(json, "audit", true);
    }
    hr_json_whole(json, "cost", observation->cost);
    hr_json_millionths(json, "sample_rate", observation->rate_ppm);
    hr_json_name(json, "policy_version", hr_policy_version_text(&author->policy));
}

void hr_entry_decision(struct hr_entry_author *author, const struct hr_observation *observation, struct hr_packer *out)
{
    const struct hr_decision *decision = observation->decision;
    struct hr_json *json = &(struct hr_json){.packer = out};
    hr_entry_begin(author, HR_SPAN("decision"), observation->now.wall, json);
    put_verdict(decision, json);
    put_circumstances(author, observation, json);
    hr_entry_attributes(author, observation->attributes, observation->attribute_count, json);
    hr_json_begin_array_at(json, "limits");
    for (uint32_t i = 0; i < decision->row_count; i++) {
        put_row(&decision->rows[i], json);
    }
    hr_json_end_array(json);
    hr_entry_end(json);
}

/* The part of the capacity that is spent at the level. It is rounded down, so that 100 % means that nothing is left. */
static uint64_t spent_ppm_of(const struct hr_threshold *threshold)
{
    if (!threshold->row->limit->has_warn_left) {
        return threshold->level;
    }
    const uint64_t capacity = hr_row_capacity(threshold->row);
    hr_assert(threshold->level < capacity);
    return hr_u128_div(hr_u128_mul(capacity - threshold->level, HR_PPM), capacity).lo;
}

void hr_entry_threshold(struct hr_entry_author *author, const struct hr_threshold *threshold, struct hr_wall at,
                        struct hr_packer *out)
{
    struct hr_json *json = &(struct hr_json){.packer = out};
    hr_entry_begin(author, HR_SPAN("threshold"), at, json);
    put_id("id", threshold->id, json);
    hr_json_millionths(json, "percent", (int64_t)spent_ppm_of(threshold) * 100);
    if (threshold->row->limit->has_warn_left) {
        hr_json_whole(json, "left", threshold->level);
    }
    hr_json_name(json, "name", threshold->row->limit->name);
    put_mode(threshold->row, json);
    put_numbers(threshold->row, json);
    hr_entry_attributes(author, threshold->staged->attributes, threshold->staged->attribute_count, json);
    hr_entry_end(json);
}

/* --- the log's own --- */

void hr_entry_loss(struct hr_entry_author *author, const struct hr_audit_loss *loss, struct hr_wall at,
                   struct hr_packer *out)
{
    char since[HR_INSTANT_TEXT_BYTES];
    struct hr_json *json = &(struct hr_json){.packer = out};
    hr_entry_begin(author, HR_SPAN("lost"), at, json);
    hr_json_whole(json, "missing", loss->count);
    hr_json_name(json, "cause", hr_span_of(loss->cause));
    if (loss->since.ns != 0) {
        hr_instant_text(loss->since, since);
        hr_json_name(json, "since", hr_span_of(since));
    }
    hr_entry_end(json);
}

void hr_entry_mark(struct hr_entry_author *author, const char *event, struct hr_wall at, struct hr_packer *out)
{
    struct hr_json *json = &(struct hr_json){.packer = out};
    hr_entry_begin(author, hr_span_of(event), at, json);
    hr_entry_end(json);
}
