#include "rpc/msgpack/to_json.h"

#include "base/utf8.h"
#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/scalar.h"
#include "rpc/msgpack/unpack.h"

static enum hr_err unpack_utf8(struct hr_unpacker *in, struct hr_span *ret_text)
{
    enum hr_err err = hr_unpack_text(in, ret_text);
    return err == HR_OK && !hr_utf8_is_valid(*ret_text) ? HR_E_INVALID : err;
}

static enum hr_err write_string(struct hr_unpacker *in, struct hr_json *json)
{
    struct hr_span text;
    enum hr_err err = unpack_utf8(in, &text);
    if (err == HR_OK) {
        hr_json_text(json, NULL, text);
    }
    return err;
}

static enum hr_err write_number(struct hr_unpacker *in, struct hr_json *json)
{
    int64_t number;
    enum hr_err err = hr_unpack_signed(in, &number);
    if (err == HR_OK) {
        hr_json_signed(json, NULL, number);
    }
    return err;
}

/* Writes a whole number exactly, and any other number to six decimals, which is the precision of gauges. */
static enum hr_err write_real(struct hr_unpacker *in, struct hr_json *json)
{
    uint64_t whole;
    int64_t millionths;
    if (hr_unpack_integral(in, &whole) == HR_OK) {
        hr_json_whole(json, NULL, whole);
    } else if (hr_unpack_millionths(in, &millionths) == HR_OK) {
        hr_json_millionths(json, NULL, millionths);
    } else {
        return HR_E_INVALID;
    }
    return HR_OK;
}

static enum hr_err write_value(struct hr_unpacker *in, struct hr_json *json, unsigned depth);

static enum hr_err write_array(struct hr_unpacker *in, struct hr_json *json, unsigned depth)
{
    uint32_t count = 0;
    enum hr_err err = hr_unpack_array(in, &count);
    hr_json_begin_array(json);
    for (uint32_t i = 0; i < count && err == HR_OK; i++) {
        err = write_value(in, json, depth + 1);
    }
    if (err == HR_OK) {
        hr_json_end_array(json);
    }
    return err;
}

static enum hr_err write_map(struct hr_unpacker *in, struct hr_json *json, unsigned depth)
{
    uint32_t count = 0;
    enum hr_err err = hr_unpack_map(in, &count);
    hr_json_begin_object(json);
    for (uint32_t i = 0; i < count && err == HR_OK; i++) {
        struct hr_span key;
        err = unpack_utf8(in, &key);
        if (err == HR_OK) {
            hr_json_key(json, key);
            err = write_value(in, json, depth + 1);
        }
    }
    if (err == HR_OK) {
        hr_json_end_object(json);
    }
    return err;
}

static enum hr_err write_value(struct hr_unpacker *in, struct hr_json *json, unsigned depth)
{
    enum hr_kind kind;
    bool flag;
    enum hr_err err = depth > HR_NESTING_MAX ? HR_E_TOO_MANY : hr_unpack_peek(in, &kind);
    if (err != HR_OK) {
        return err;
    }
    switch (kind) {
    case HR_KIND_NIL:
        hr_json_null(json, NULL);
        return hr_unpack_nil(in);
    case HR_KIND_BOOL:
        err = hr_unpack_bool(in, &flag);
        hr_json_bool(json, NULL, err == HR_OK && flag);
        return err;
    case HR_KIND_WHOLE:
    case HR_KIND_NEGATIVE:
        return write_number(in, json);
    case HR_KIND_TEXT:
        return write_string(in, json);
    case HR_KIND_ARRAY:
        return write_array(in, json, depth);
    case HR_KIND_MAP:
        return write_map(in, json, depth);
    case HR_KIND_REAL:
        return write_real(in, json);
    case HR_KIND_EXT:
        return HR_E_INVALID;
    }
    return HR_E_INVALID;
}

enum hr_err hr_json_strict_value(struct hr_json *json, struct hr_span value)
{
    struct hr_unpacker in = {.left = value};
    enum hr_err err = write_value(&in, json, 1);
    return err == HR_OK && in.left.bytes > 0 ? HR_E_CORRUPT : err;
}

enum hr_err hr_value_to_json(struct hr_span value, struct hr_packer *text)
{
    return hr_json_strict_value(&(struct hr_json){.packer = text}, value);
}
