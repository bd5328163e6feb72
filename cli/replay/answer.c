#include <stdint.h>

#include "base/assert.h"
#include "cli/replay/replay.h"
#include "rpc/api/decision_fields.h"
#include "rpc/api/hex.h"
#include "rpc/api/usage.h"
#include "rpc/msgpack/to_json.h"

/* The values, by type. */

#define put_text hr_json_text
#define put_flag hr_json_bool
#define put_whole hr_json_whole
#define put_in_region hr_json_whole
#define put_wait hr_json_signed

static void put_text_or_nil(struct hr_json *json, const char *key, struct hr_span text)
{
    if (text.bytes == 0) {
        hr_json_null(json, key);
    } else {
        hr_json_text(json, key, text);
    }
}

static void put_mode(struct hr_json *json, const char *key, enum hr_mode mode)
{
    hr_json_name(json, key, hr_span_of(hr_mode_name(mode)));
}

static void put_action(struct hr_json *json, const char *key, enum hr_action action)
{
    hr_json_name(json, key, hr_span_of(hr_action_name(action)));
}

static void put_lease(struct hr_json *json, const char *key, struct hr_id128 lease)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(lease, digits);
    hr_json_name(json, key, (struct hr_span){digits, sizeof(digits)});
}

/* The fields that are written. */
struct selection {
    unsigned output; /* HR_IN_CHECK or HR_IN_REPLAY */
    bool is_verdict; /* those with HR_IN_VERDICT, or else the others */
};

static bool is_selected(struct selection selection, unsigned traits)
{
    return (traits & selection.output) != 0 && ((traits & HR_IN_VERDICT) != 0) == selection.is_verdict;
}

#define PUT_FIELD(key, member, type, traits, value) \
    if (is_selected(selection, traits)) {           \
        put_##type(json, key, fields->member);      \
    }
#define PUT_IF_SET(key, member, type, traits, value) \
    if (HR_IS_SET_##type(fields, member)) {          \
        PUT_FIELD(key, member, type, traits, value)  \
    }

static void put_row(struct hr_json *json, struct selection selection, const struct hr_response_row *fields)
{
    hr_json_begin_object(json);
    HR_ROW_BASE_LIST(PUT_FIELD)
    HR_ROW_OPTIONAL_LIST(PUT_IF_SET)
    hr_json_end_object(json);
}

static void put_row_array(struct hr_json *json, const char *key, struct selection selection,
                          const struct hr_response_row *rows, uint32_t count)
{
    hr_json_begin_array_at(json, key);
    for (uint32_t i = 0; i < count; i++) {
        put_row(json, selection, &rows[i]);
    }
    hr_json_end_array(json);
}

#define put_rows(json, key, count) put_row_array(json, key, selection, fields->rows, count)

static void put_fields(struct hr_json *json, struct selection selection, const struct hr_response_decision *fields)
{
    HR_DECISION_BASE_LIST(PUT_FIELD)
    HR_DECISION_OPTIONAL_LIST(PUT_IF_SET)
}

/* Writes the rest of an open object, and ends the line. */
static void put_decision(struct hr_json *json, unsigned output, const struct hr_response_decision *fields)
{
    put_fields(json, (struct selection){output, .is_verdict = true}, fields);
    put_fields(json, (struct selection){output, .is_verdict = false}, fields);
    hr_json_end_object(json);
    hr_json_end_line(json);
}

static void put_replayed(struct hr_json *json, const struct hr_decision *decision)
{
    struct hr_response_decision fields;
    hr_decision_fields(decision, &(struct hr_decision_form){0}, 0, &fields);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        hr_row_fields(&decision->rows[i], &fields.rows[i]);
    }
    put_decision(json, HR_IN_REPLAY, &fields);
}

void hr_answer_checked(const struct hr_response_decision *decision, struct hr_packer *out)
{
    struct hr_json json = {.packer = out};
    hr_json_begin_object(&json);
    put_decision(&json, HR_IN_CHECK, decision);
}

size_t hr_answer_decision(const struct hr_decision *decision, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    struct hr_json json = {.packer = &out};
    hr_json_begin_object(&json);
    put_replayed(&json, decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_numbered(const struct hr_decision *decision, uint64_t line, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    struct hr_json json = {.packer = &out};
    hr_json_begin_object(&json);
    hr_json_whole(&json, "line", line);
    put_replayed(&json, decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_flag(const char *key, bool value, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    struct hr_json json = {.packer = &out};
    hr_json_begin_object(&json);
    hr_json_bool(&json, key, value);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_usage(const struct hr_decision *reading, char *ret_line)
{
    char bytes[HR_ANSWER_BYTES_MAX];
    struct hr_packer packed = {.at = bytes, .room = sizeof(bytes)}, out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    hr_pack_usage(&packed, reading);
    enum hr_err err = hr_value_to_json(hr_packer_bytes(&packed), &out);
    hr_assert(err == HR_OK);
    hr_pack_byte(&out, '\n');
    return hr_packer_bytes(&out).bytes;
}

const char *hr_action_name(enum hr_action action)
{
    switch (action) {
    case HR_ALLOW:
        return "allow";
    case HR_DELAY:
        return "delay";
    case HR_DENY:
        break;
    }
    return "deny";
}

const char *hr_mode_name(enum hr_mode mode)
{
    return mode == HR_SHADOW ? "shadow" : "enforce";
}
