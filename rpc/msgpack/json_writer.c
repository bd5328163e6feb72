#include "rpc/msgpack/json_writer.h"

#include "base/json_string.h"
#include "rpc/msgpack/scalar.h"

HR_JSON_INLINE void put(struct hr_json *json, struct hr_span bytes)
{
    if (json->packer != NULL) {
        hr_pack_raw(json->packer, bytes.at, bytes.bytes);
    } else {
        json->write(json->stream, bytes);
    }
}

HR_JSON_INLINE void put_byte(struct hr_json *json, char byte)
{
    if (json->packer != NULL) {
        hr_pack_byte(json->packer, (uint8_t)byte);
    } else {
        json->write(json->stream, (struct hr_span){&(char){byte}, 1});
    }
}

HR_JSON_INLINE void put_separator(struct hr_json *json, char separator)
{
    put_byte(json, separator);
    if (json->is_spaced) {
        hr_assert(json->packer == NULL);
        put_byte(json, ' ');
    }
}

/* --- values --- */

void hr_json_put_raw(struct hr_json *json, struct hr_span value)
{
    put(json, value);
}

void hr_json_put_name(struct hr_json *json, struct hr_span name)
{
    put_byte(json, '"');
    put(json, name);
    put_byte(json, '"');
}

void hr_json_put_text(struct hr_json *json, const struct hr_span *parts, size_t count)
{
    char piece[256];
    put_byte(json, '"');
    for (size_t i = 0; i < count; i++) {
        for (struct hr_span rest = parts[i]; rest.bytes > 0;) {
            put(json, (struct hr_span){piece, hr_json_escape(&rest, piece, sizeof(piece))});
        }
    }
    put_byte(json, '"');
}

void hr_json_put_whole(struct hr_json *json, uint64_t number)
{
    struct hr_digits digits;
    put(json, hr_digits_of(number, &digits));
}

/* Returns the magnitude. */
static uint64_t put_sign(struct hr_json *json, int64_t number)
{
    if (number >= 0) {
        return (uint64_t)number;
    }
    put_byte(json, '-');
    return 0 - (uint64_t)number;
}

void hr_json_put_signed(struct hr_json *json, int64_t number)
{
    hr_json_put_whole(json, put_sign(json, number));
}

void hr_json_put_millionths(struct hr_json *json, int64_t millionths)
{
    const uint64_t magnitude = put_sign(json, millionths);
    uint64_t fraction = magnitude % HR_MILLIONTHS;
    hr_json_put_whole(json, magnitude / HR_MILLIONTHS);
    if (fraction > 0) {
        put_byte(json, '.');
    }
    for (; fraction > 0; fraction = fraction * 10 % HR_MILLIONTHS) {
        put_byte(json, (char)('0' + fraction * 10 / HR_MILLIONTHS));
    }
}

/* --- structure --- */

void hr_json_put_prefix(struct hr_json *json, const char *key)
{
    json->has_key = false;
    if (json->needs_comma) {
        put_separator(json, ',');
    }
    if (key != NULL) {
        hr_json_put_name(json, hr_span_of(key));
        put_separator(json, ':');
    }
}

void hr_json_key(struct hr_json *json, struct hr_span key)
{
    hr_assert((json->objects & 1) != 0 && !json->has_key);
    hr_json_put_prefix(json, NULL);
    hr_json_put_text(json, &key, 1);
    put_separator(json, ':');
    json->needs_comma = false;
    json->has_key = true;
}

void hr_json_put_open(struct hr_json *json, char bracket)
{
    hr_assert(json->depth < HR_JSON_DEPTH_MAX);
    json->depth++;
    json->objects = json->objects << 1 | (bracket == '{');
    json->needs_comma = false;
    put_byte(json, bracket);
}

static void put_close(struct hr_json *json, char bracket)
{
    hr_assert(json->depth > 0 && !json->has_key);
    hr_assert(((json->objects & 1) != 0) == (bracket == '}'));
    json->depth--;
    json->objects >>= 1;
    json->needs_comma = true;
    put_byte(json, bracket);
}

void hr_json_begin_object(struct hr_json *json)
{
    hr_json_begin_object_at(json, NULL);
}

void hr_json_begin_array(struct hr_json *json)
{
    hr_json_begin_array_at(json, NULL);
}

void hr_json_end_object(struct hr_json *json)
{
    put_close(json, '}');
}

void hr_json_end_array(struct hr_json *json)
{
    put_close(json, ']');
}

void hr_json_end_line(struct hr_json *json)
{
    hr_assert(json->depth == 0 && json->needs_comma);
    json->needs_comma = false;
    put_byte(json, '\n');
}
