/* The entries of changes: see entry.h. */
#include <stdlib.h>

#include "node/audit/entry.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/json_out.h"
#include "rpc/msgpack/to_json.h"

/* --- a limit, whose conditions hold attribute values --- */

enum place {
    PLACE_LIMIT,      /* outside conditions */
    PLACE_CONDITIONS, /* the map of attribute names */
    PLACE_SAFE,       /* in the condition on a safe attribute */
    PLACE_UNSAFE,
};

static enum place place_under(const struct hr_entry_author *author, enum place place, struct hr_span key)
{
    if (place == PLACE_CONDITIONS) {
        return hr_attribute_is_safe(author->safe, key) ? PLACE_SAFE : PLACE_UNSAFE;
    }
    if (place == PLACE_UNSAFE && hr_span_equal(key, HR_SPAN("in"))) {
        return PLACE_SAFE; /* a list's name */
    }
    if (place == PLACE_LIMIT && hr_span_equal(key, HR_SPAN("description"))) {
        return PLACE_UNSAFE; /* free text, which may name a customer */
    }
    bool opens_conditions = hr_span_equal(key, HR_SPAN("when")) || hr_span_equal(key, HR_SPAN("retry_when"));
    return place == PLACE_LIMIT && opens_conditions ? PLACE_CONDITIONS : place;
}

static bool redact_scalar(const struct hr_entry_author *author, struct hr_unpacker *in, enum place place,
                          struct hr_packer *out)
{
    struct hr_span value;
    struct hr_digits digits;
    char hash[HR_HASHED_VALUE_BYTES];
    if (place == PLACE_UNSAFE && hr_unpack_as_text(in, &digits, &value) == HR_OK) {
        hr_pack_text(out, hr_attribute_hash(&author->key, value, hash));
        return true;
    }
    if (hr_unpack_skip(in, &value) != HR_OK) {
        return false;
    }
    hr_pack_raw(out, value.at, value.bytes);
    return true;
}

/* Copies one value, with hashes for what is not safe. Its depth is bounded: this node has packed it. */
static bool redact(const struct hr_entry_author *author, struct hr_unpacker *in, enum place place,
                   struct hr_packer *out)
{
    uint32_t count = 0;
    struct hr_span key = HR_SPAN("");
    bool is_map = hr_unpack_map(in, &count) == HR_OK;
    if (is_map) {
        hr_pack_map(out, count);
    } else if (hr_unpack_array(in, &count) == HR_OK) {
        hr_pack_array(out, count);
    } else {
        return redact_scalar(author, in, place, out);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (is_map && hr_unpack_text(in, &key) == HR_OK) {
            hr_pack_text(out, key);
        }
        if (!redact(author, in, is_map ? place_under(author, place, key) : place, out)) {
            return false;
        }
    }
    return true;
}

/* Left out where it is too long, which a limit with thousands of patterns may be: the change itself must be logged. */
static void put_limit(const struct hr_entry_author *author, struct hr_span limit, struct hr_packer *out)
{
    enum { BYTES_MAX = 24 << 10 };
    struct hr_packer redacted = {.at = malloc(BYTES_MAX), .room = BYTES_MAX};
    size_t before = out->wanted;
    HR_JSON_PUT(out, ",\"limit\":");
    if (redacted.at == NULL || !redact(author, &(struct hr_unpacker){limit}, PLACE_LIMIT, &redacted) ||
        !hr_packer_fits(&redacted) || hr_value_to_json(hr_packer_bytes(&redacted), out) != HR_OK) {
        out->wanted = before;
    }
    free(redacted.at);
}

/* --- other parameters --- */

/* Any attribute may be looked up in a list, so its entries are never safe. */
static void put_values(const struct hr_entry_author *author, struct hr_values values, struct hr_packer *out)
{
    char hash[HR_HASHED_VALUE_BYTES];
    struct hr_span value;
    HR_JSON_PUT(out, ",\"values\":[");
    while (hr_values_next(&values, &value)) {
        hr_pack_json_name(out, hr_attribute_hash(&author->key, value, hash));
        if (values.count > 0) {
            hr_pack_byte(out, ',');
        }
    }
    hr_pack_byte(out, ']');
}

static void put_params(const struct hr_entry_author *author, const struct hr_params *params, struct hr_packer *out)
{
    if ((params->present & HR_PARAM_BIT(HR_PARAM_VALUES)) != 0) {
        put_values(author, params->values, out);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_TTL)) != 0) {
        HR_JSON_PUT(out, ",\"ttl_ms\":");
        hr_pack_json_whole(out, params->ttl_ns / HR_NS_PER_MS);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_VALUE)) != 0) {
        HR_JSON_PUT(out, ",\"value\":");
        hr_pack_json_millionths(out, params->value_millionths);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_AMOUNT)) != 0) {
        HR_JSON_PUT(out, ",\"amount\":");
        hr_pack_json_whole(out, params->amount);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_ID)) != 0 && hr_hex_read(params->id, &(struct hr_id128){0})) {
        HR_JSON_PUT(out, ",\"override\":"); /* no other change has an id */
        hr_pack_json_name(out, params->id);
    }
    if (params->limit_count > 0) {
        HR_JSON_PUT(out, ",\"names\":[");
    }
    for (uint32_t i = 0; i < params->limit_count; i++) {
        hr_pack_json_name(out, params->limits[i]);
        hr_pack_byte(out, i + 1 < params->limit_count ? ',' : ']');
    }
}

static void put_field(const char *key, struct hr_span text, struct hr_packer *out)
{
    if (text.bytes > 0) {
        hr_pack_byte(out, ',');
        hr_pack_json_name(out, hr_span_of(key));
        hr_pack_byte(out, ':');
        hr_pack_json_text(out, text);
    }
}

void hr_entry_change(struct hr_entry_author *author, const struct hr_change *change, struct hr_wall at,
                     struct hr_packer *out)
{
    hr_entry_begin(author, HR_SPAN("change"), at, out);
    put_field("action", change->action, out);
    put_field("name", change->name, out);
    put_field("result", change->result, out);
    put_field("token", change->token, out);
    if (change->token.bytes == 0) {
        HR_JSON_PUT(out, ",\"token\":null");
    }
    put_field("door", change->door, out);
    put_field("policy_version", hr_policy_version_text(&author->policy), out);
    if (change->params != NULL) {
        put_params(author, change->params, out);
    }
    if (change->attribute_count > 0) {
        hr_entry_attributes(author, change->attributes, change->attribute_count, out);
    }
    if (change->limit.bytes > 0) {
        put_limit(author, change->limit, out);
    }
    HR_JSON_PUT(out, "}\n");
}
