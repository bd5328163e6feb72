/* The entries of changes: see entry.h. */
#include <stdlib.h>

#include "node/audit/entry.h"
#include "rpc/api/hex.h"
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
static void put_limit(const struct hr_entry_author *author, struct hr_span limit, struct hr_json *json)
{
    enum { BYTES_MAX = 24 << 10 };
    struct hr_packer redacted = {.at = malloc(BYTES_MAX), .room = BYTES_MAX};
    const struct hr_json before = *json;
    const size_t bytes_before = json->packer->wanted;
    hr_json_key(json, HR_SPAN("limit"));
    if (redacted.at == NULL || !redact(author, &(struct hr_unpacker){limit}, PLACE_LIMIT, &redacted) ||
        !hr_packer_fits(&redacted) || hr_json_strict_value(json, hr_packer_bytes(&redacted)) != HR_OK) {
        *json = before;
        json->packer->wanted = bytes_before;
    }
    free(redacted.at);
}

/* --- other parameters --- */

/* Any attribute may be looked up in a list, so its entries are never safe. */
static void put_values(const struct hr_entry_author *author, struct hr_values values, struct hr_json *json)
{
    char hash[HR_HASHED_VALUE_BYTES];
    struct hr_span value;
    hr_json_begin_array_at(json, "values");
    while (hr_values_next(&values, &value)) {
        hr_json_name(json, NULL, hr_attribute_hash(&author->key, value, hash));
    }
    hr_json_end_array(json);
}

static void put_params(const struct hr_entry_author *author, const struct hr_params *params, struct hr_json *json)
{
    if ((params->present & HR_PARAM_BIT(HR_PARAM_VALUES)) != 0) {
        put_values(author, params->values, json);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_TTL)) != 0) {
        hr_json_whole(json, "ttl_ms", params->ttl_ns / HR_NS_PER_MS);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_VALUE)) != 0) {
        hr_json_millionths(json, "value", params->value_millionths);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_AMOUNT)) != 0) {
        hr_json_whole(json, "amount", params->amount);
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_ID)) != 0 && hr_hex_read(params->id, &(struct hr_id128){0})) {
        hr_json_name(json, "override", params->id); /* no other change has an id */
    }
    if (params->limit_count > 0) {
        hr_json_begin_array_at(json, "names");
        for (uint32_t i = 0; i < params->limit_count; i++) {
            hr_json_text(json, NULL, params->limits[i]);
        }
        hr_json_end_array(json);
    }
}

static void put_field(const char *key, struct hr_span text, struct hr_json *json)
{
    if (text.bytes > 0) {
        hr_json_text(json, key, text);
    }
}

void hr_entry_change(struct hr_entry_author *author, const struct hr_change *change, struct hr_wall at,
                     struct hr_packer *out)
{
    struct hr_json *json = &(struct hr_json){.packer = out};
    hr_entry_begin(author, HR_SPAN("change"), at, json);
    put_field("action", change->action, json);
    put_field("name", change->name, json);
    put_field("result", change->result, json);
    put_field("token", change->token, json);
    if (change->token.bytes == 0) {
        hr_json_null(json, "token");
    }
    put_field("door", change->door, json);
    put_field("policy_version", hr_policy_version_text(&author->policy), json);
    if (change->params != NULL) {
        put_params(author, change->params, json);
    }
    if (change->attribute_count > 0) {
        hr_entry_attributes(author, change->attributes, change->attribute_count, json);
    }
    if (change->limit.bytes > 0) {
        put_limit(author, change->limit, json);
    }
    hr_entry_end(json);
}
