#include "rpc/msgpack/to_json.h"

#include <string.h>

#include "base/utf8.h"
#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/json_out.h"
#include "rpc/msgpack/scalar.h"
#include "rpc/msgpack/unpack.h"

static void write_raw(struct hr_packer *text, const char *string)
{
    hr_pack_raw(text, string, strlen(string));
}

static enum hr_err write_string(struct hr_packer *text, struct hr_span string)
{
    if (!hr_utf8_is_valid(string)) {
        return HR_E_INVALID;
    }
    hr_pack_json_text(text, string);
    return HR_OK;
}

static enum hr_err write_number(struct hr_unpacker *in, struct hr_packer *text)
{
    int64_t number;
    enum hr_err err = hr_unpack_signed(in, &number);
    if (err == HR_OK) {
        write_raw(text, number < 0 ? "-" : "");
        hr_pack_json_whole(text, number < 0 ? 0 - (uint64_t)number : (uint64_t)number);
    }
    return err;
}

/* Writes a whole number exactly, and any other number to six decimals, which is the precision of gauges. */
static enum hr_err write_real(struct hr_unpacker *in, struct hr_packer *text)
{
    uint64_t whole;
    int64_t millionths;
    if (hr_unpack_integral(in, &whole) == HR_OK) {
        hr_pack_json_whole(text, whole);
    } else if (hr_unpack_millionths(in, &millionths) == HR_OK) {
        hr_pack_json_millionths(text, millionths);
    } else {
        return HR_E_INVALID;
    }
    return HR_OK;
}

static enum hr_err write_value(struct hr_unpacker *in, struct hr_packer *text, unsigned depth);

static enum hr_err write_items(struct hr_unpacker *in, struct hr_packer *text, uint32_t count, bool is_map,
                               unsigned depth)
{
    enum hr_err err = HR_OK;
    write_raw(text, is_map ? "{" : "[");
    for (uint32_t i = 0; i < count && err == HR_OK; i++) {
        struct hr_span key;
        write_raw(text, i == 0 ? "" : ",");
        if (is_map) {
            err = hr_unpack_text(in, &key);
            if (err == HR_OK) {
                err = write_string(text, key);
            }
            write_raw(text, ":");
        }
        if (err == HR_OK) {
            err = write_value(in, text, depth + 1);
        }
    }
    write_raw(text, is_map ? "}" : "]");
    return err;
}

static enum hr_err write_value(struct hr_unpacker *in, struct hr_packer *text, unsigned depth)
{
    enum hr_kind kind;
    uint32_t count;
    struct hr_span string;
    bool flag;
    enum hr_err err = depth > HR_NESTING_MAX ? HR_E_TOO_MANY : hr_unpack_peek(in, &kind);
    if (err != HR_OK) {
        return err;
    }
    switch (kind) {
    case HR_KIND_NIL:
        write_raw(text, "null");
        return hr_unpack_nil(in);
    case HR_KIND_BOOL:
        err = hr_unpack_bool(in, &flag);
        write_raw(text, err == HR_OK && flag ? "true" : "false");
        return err;
    case HR_KIND_WHOLE:
    case HR_KIND_NEGATIVE:
        return write_number(in, text);
    case HR_KIND_TEXT:
        err = hr_unpack_text(in, &string);
        return err == HR_OK ? write_string(text, string) : err;
    case HR_KIND_ARRAY:
        err = hr_unpack_array(in, &count);
        return err == HR_OK ? write_items(in, text, count, false, depth) : err;
    case HR_KIND_MAP:
        err = hr_unpack_map(in, &count);
        return err == HR_OK ? write_items(in, text, count, true, depth) : err;
    case HR_KIND_REAL:
        return write_real(in, text);
    case HR_KIND_EXT:
        return HR_E_INVALID;
    }
    return HR_E_INVALID;
}

enum hr_err hr_value_to_json(struct hr_span value, struct hr_packer *text)
{
    struct hr_unpacker in = {.left = value};
    enum hr_err err = write_value(&in, text, 1);
    return err == HR_OK && in.left.bytes > 0 ? HR_E_CORRUPT : err;
}
