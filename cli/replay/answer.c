#include <stdint.h>

#include "base/assert.h"
#include "cli/replay/replay.h"
#include "rpc/api/decision_fields.h"
#include "rpc/api/hex.h"
#include "rpc/api/usage.h"
#include "rpc/msgpack/json_out.h"
#include "rpc/msgpack/to_json.h"

/* The values, by type. */

#define put_text hr_pack_json_text
#define put_flag hr_pack_json_bool
#define put_whole hr_pack_json_whole
#define put_in_region hr_pack_json_whole

static void put_wait(struct hr_packer *out, int64_t number)
{
    if (number < 0) {
        HR_JSON_PUT(out, "-");
    }
    hr_pack_json_whole(out, number < 0 ? 0 - (uint64_t)number : (uint64_t)number);
}

static void put_text_or_nil(struct hr_packer *out, struct hr_span text)
{
    if (text.bytes == 0) {
        HR_JSON_PUT(out, "null");
    } else {
        put_text(out, text);
    }
}

static void put_mode(struct hr_packer *out, enum hr_mode mode)
{
    hr_pack_json_name(out, hr_span_of(hr_mode_name(mode)));
}

static void put_action(struct hr_packer *out, enum hr_action action)
{
    hr_pack_json_name(out, hr_span_of(hr_action_name(action)));
}

static void put_lease(struct hr_packer *out, struct hr_id128 lease)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(lease, digits);
    hr_pack_json_name(out, (struct hr_span){digits, sizeof(digits)});
}

/* A JSON object that is being written. */
struct object {
    struct hr_packer *out;
    unsigned output; /* HR_IN_CHECK or HR_IN_REPLAY */
    bool is_verdict; /* the fields with HR_IN_VERDICT are being written, or else the others */
    char separator;  /* before the next key */
};

/* False: the field is not written now. */
static bool put_key(struct object *object, struct hr_span quoted_key, unsigned traits)
{
    if ((traits & object->output) == 0 || ((traits & HR_IN_VERDICT) != 0) != object->is_verdict) {
        return false;
    }
    hr_pack_byte(object->out, (uint8_t)object->separator);
    hr_pack_raw(object->out, quoted_key.at, quoted_key.bytes);
    object->separator = ',';
    return true;
}

#define PUT_FIELD(key, member, type, traits, value)         \
    if (put_key(object, HR_SPAN("\"" key "\":"), traits)) { \
        put_##type(object->out, fields->member);            \
    }
#define PUT_IF_SET(key, member, type, traits, value) \
    if (HR_IS_SET_##type(fields, member)) {          \
        PUT_FIELD(key, member, type, traits, value)  \
    }

static void put_row(struct object *object, const struct hr_response_row *fields)
{
    HR_ROW_BASE_LIST(PUT_FIELD)
    HR_ROW_OPTIONAL_LIST(PUT_IF_SET)
    HR_JSON_PUT(object->out, "}");
}

static void put_row_array(const struct object *object, const struct hr_response_row *rows, uint32_t count)
{
    HR_JSON_PUT(object->out, "[");
    for (uint32_t i = 0; i < count; i++) {
        if (i > 0) {
            HR_JSON_PUT(object->out, ",");
        }
        put_row(&(struct object){.out = object->out, .output = object->output, .separator = '{'}, &rows[i]);
    }
    HR_JSON_PUT(object->out, "]");
}

#define put_rows(out, count) put_row_array(object, fields->rows, count)

static void put_fields(struct object *object, const struct hr_response_decision *fields)
{
    HR_DECISION_BASE_LIST(PUT_FIELD)
    HR_DECISION_OPTIONAL_LIST(PUT_IF_SET)
}

/* Writes the rest of the line. */
static void put_decision(struct object *object, const struct hr_response_decision *fields)
{
    object->is_verdict = true;
    put_fields(object, fields);
    object->is_verdict = false;
    put_fields(object, fields);
    HR_JSON_PUT(object->out, "}\n");
}

static void put_replayed(struct hr_packer *out, char separator, const struct hr_decision *decision)
{
    struct hr_response_decision fields;
    hr_decision_fields(decision, &(struct hr_decision_form){0}, 0, &fields);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        hr_row_fields(&decision->rows[i], &fields.rows[i]);
    }
    put_decision(&(struct object){.out = out, .output = HR_IN_REPLAY, .separator = separator}, &fields);
}

void hr_answer_checked(const struct hr_response_decision *decision, struct hr_packer *out)
{
    put_decision(&(struct object){.out = out, .output = HR_IN_CHECK, .separator = '{'}, decision);
}

size_t hr_answer_decision(const struct hr_decision *decision, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    put_replayed(&out, '{', decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_numbered(const struct hr_decision *decision, uint64_t line, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    HR_JSON_PUT(&out, "{\"line\":");
    hr_pack_json_whole(&out, line);
    put_replayed(&out, ',', decision);
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_flag(const char *key, bool value, char *ret_line)
{
    struct hr_packer out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    HR_JSON_PUT(&out, "{");
    hr_pack_json_name(&out, hr_span_of(key));
    HR_JSON_PUT(&out, ":");
    hr_pack_json_bool(&out, value);
    HR_JSON_PUT(&out, "}\n");
    return hr_packer_bytes(&out).bytes;
}

size_t hr_answer_usage(const struct hr_decision *reading, char *ret_line)
{
    char bytes[HR_ANSWER_BYTES_MAX];
    struct hr_packer packed = {.at = bytes, .room = sizeof(bytes)}, out = {.at = ret_line, .room = HR_ANSWER_BYTES_MAX};
    hr_pack_usage(&packed, reading);
    enum hr_err err = hr_value_to_json(hr_packer_bytes(&packed), &out);
    hr_assert(err == HR_OK);
    HR_JSON_PUT(&out, "\n");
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
