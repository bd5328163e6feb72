#include "node/audit/entry.h"

#include "base/assert.h"
#include "base/u128.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/json_out.h"

void hr_entry_begin(struct hr_entry_author *author, struct hr_span event, struct hr_wall at, struct hr_packer *out)
{
    if (author->time_text[0] == '\0' || author->time_ms != at.ns / HR_NS_PER_MS) {
        author->time_ms = at.ns / HR_NS_PER_MS;
        hr_instant_text(at, author->time_text);
    }
    HR_JSON_PUT(out, HR_ENTRY_START);
    hr_pack_raw(out, author->time_text, HR_INSTANT_TEXT_BYTES - 1);
    HR_JSON_PUT(out, "\",\"event\":");
    hr_pack_json_name(out, event);
    HR_JSON_PUT(out, ",\"node\":");
    hr_pack_json_name(out, author->node);
    HR_JSON_PUT(out, ",\"region\":");
    hr_pack_json_name(out, author->region);
}

/* --- attributes --- */

/* A signal's value is the node's own: the stage drops what a request says for one. */
static bool is_signal(const struct hr_entry_author *author, struct hr_span name)
{
    struct hr_span signal = hr_signal_name_in(name);
    return signal.bytes > 0 && hr_policy_signal(author->policy.policy, signal) != NULL;
}

static void put_attribute(const struct hr_entry_author *author, const struct hr_attribute *attribute, bool is_own,
                          struct hr_packer *out)
{
    char hash[HR_HASHED_VALUE_BYTES];
    hr_pack_json_name(out, attribute->name);
    hr_pack_byte(out, ':');
    if (is_own || hr_attribute_is_safe(author->safe, attribute->name)) {
        hr_pack_json_text(out, attribute->value);
    } else {
        hr_pack_json_name(out, hr_attribute_hash(&author->key, attribute->value, hash));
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
                           struct hr_packer *out)
{
    struct envoy_key key;
    uint32_t at = 0;
    while (at < count && !split_envoy_key(attributes[at].value, &key)) {
        at++;
    }
    for (uint32_t i = 0; at < count && i < key.count; i++) {
        if (!has_name(attributes, count, key.entries[i].name) && !has_name(key.entries, i, key.entries[i].name)) {
            hr_pack_byte(out, ',');
            put_attribute(author, &key.entries[i], false, out);
        }
    }
}

void hr_entry_attributes(const struct hr_entry_author *author, const struct hr_attribute *attributes, uint32_t count,
                         struct hr_packer *out)
{
    HR_JSON_PUT(out, ",\"attributes\":{");
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0) {
            hr_pack_byte(out, ',');
        }
        put_attribute(author, &attributes[i], is_signal(author, attributes[i].name), out);
    }
    put_descriptor(author, attributes, count, out);
    hr_pack_byte(out, '}');
}

/* --- decisions --- */

/* null: no wait helps. */
static void put_wait(int64_t wait_ms, struct hr_packer *out)
{
    if (wait_ms == HR_NEVER_MS) {
        HR_JSON_PUT(out, "null");
    } else {
        hr_pack_json_whole(out, (uint64_t)wait_ms);
    }
}

static void put_id(struct hr_id128 id, struct hr_packer *out)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(id, digits);
    hr_pack_json_name(out, (struct hr_span){digits, sizeof(digits)});
}

static void put_numbers(const struct hr_row *row, struct hr_packer *out)
{
    HR_JSON_PUT(out, ",\"limit\":");
    hr_pack_json_whole(out, hr_row_capacity(row));
    HR_JSON_PUT(out, ",\"remaining\":");
    hr_pack_json_whole(out, row->remaining);
    HR_JSON_PUT(out, ",\"reset_after_ms\":");
    put_wait(row->reset_after_ms, out);
    HR_JSON_PUT(out, ",\"counter\":");
    put_id(row->counter, out);
}

static void put_mode(const struct hr_row *row, struct hr_packer *out)
{
    if (hr_row_mode(row) == HR_SHADOW) {
        HR_JSON_PUT(out, ",\"mode\":\"shadow\"");
    }
}

static void put_row(const struct hr_row *row, struct hr_packer *out)
{
    HR_JSON_PUT(out, "{\"name\":");
    hr_pack_json_name(out, row->limit->name);
    HR_JSON_PUT(out, ",\"allowed\":");
    hr_pack_json_bool(out, row->allowed);
    put_mode(row, out);
    put_numbers(row, out);
    hr_pack_byte(out, '}');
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

static void put_verdict(const struct hr_decision *decision, struct hr_packer *out)
{
    struct hr_span decider = hr_decision_decider(decision);
    HR_JSON_PUT(out, ",\"allowed\":");
    hr_pack_json_bool(out, decision->allowed);
    HR_JSON_PUT(out, ",\"reason\":");
    hr_pack_json_name(out, reason_of(decision));
    if (decider.bytes > 0) {
        HR_JSON_PUT(out, ",\"decided_by\":");
        hr_pack_json_name(out, decider);
    }
    if (!decision->allowed) {
        HR_JSON_PUT(out, ",\"retry_after_ms\":");
        put_wait(decision->retry_after_ms, out);
    }
    if (decision->delay_ms > 0) {
        HR_JSON_PUT(out, ",\"delay_ms\":");
        put_wait(decision->delay_ms, out);
    }
}

static void put_circumstances(const struct hr_entry_author *author, const struct hr_observation *observation,
                              struct hr_packer *out)
{
    if (observation->rule != NULL) {
        HR_JSON_PUT(out, ",\"rule\":");
        hr_pack_json_name(out, observation->rule->name);
    }
    if (observation->is_degraded) {
        HR_JSON_PUT(out, ",\"degraded\":true");
    }
    if (observation->is_audited) {
        HR_JSON_PUT(out, ",\"audit\":true");
    }
    HR_JSON_PUT(out, ",\"cost\":");
    hr_pack_json_whole(out, observation->cost);
    HR_JSON_PUT(out, ",\"sample_rate\":");
    hr_pack_json_millionths(out, observation->rate_ppm);
    HR_JSON_PUT(out, ",\"policy_version\":");
    hr_pack_json_name(out, hr_policy_version_text(&author->policy));
}

void hr_entry_decision(struct hr_entry_author *author, const struct hr_observation *observation, struct hr_packer *out)
{
    const struct hr_decision *decision = observation->decision;
    hr_entry_begin(author, HR_SPAN("decision"), observation->now.wall, out);
    put_verdict(decision, out);
    put_circumstances(author, observation, out);
    hr_entry_attributes(author, observation->attributes, observation->attribute_count, out);
    HR_JSON_PUT(out, ",\"limits\":[");
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (i > 0) {
            hr_pack_byte(out, ',');
        }
        put_row(&decision->rows[i], out);
    }
    HR_JSON_PUT(out, "]}\n");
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
    hr_entry_begin(author, HR_SPAN("threshold"), at, out);
    HR_JSON_PUT(out, ",\"id\":");
    put_id(threshold->id, out);
    HR_JSON_PUT(out, ",\"percent\":");
    hr_pack_json_millionths(out, (int64_t)spent_ppm_of(threshold) * 100);
    if (threshold->row->limit->has_warn_left) {
        HR_JSON_PUT(out, ",\"left\":");
        hr_pack_json_whole(out, threshold->level);
    }
    HR_JSON_PUT(out, ",\"name\":");
    hr_pack_json_name(out, threshold->row->limit->name);
    put_mode(threshold->row, out);
    put_numbers(threshold->row, out);
    hr_entry_attributes(author, threshold->staged->attributes, threshold->staged->attribute_count, out);
    HR_JSON_PUT(out, "}\n");
}

/* --- the log's own --- */

void hr_entry_loss(struct hr_entry_author *author, const struct hr_audit_loss *loss, struct hr_wall at,
                   struct hr_packer *out)
{
    char since[HR_INSTANT_TEXT_BYTES];
    hr_entry_begin(author, HR_SPAN("lost"), at, out);
    HR_JSON_PUT(out, ",\"missing\":");
    hr_pack_json_whole(out, loss->count);
    HR_JSON_PUT(out, ",\"cause\":");
    hr_pack_json_name(out, hr_span_of(loss->cause));
    if (loss->since.ns != 0) {
        hr_instant_text(loss->since, since);
        HR_JSON_PUT(out, ",\"since\":");
        hr_pack_json_name(out, hr_span_of(since));
    }
    HR_JSON_PUT(out, "}\n");
}

void hr_entry_mark(struct hr_entry_author *author, const char *event, struct hr_wall at, struct hr_packer *out)
{
    hr_entry_begin(author, hr_span_of(event), at, out);
    HR_JSON_PUT(out, "}\n");
}
