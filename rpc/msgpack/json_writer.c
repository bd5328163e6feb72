#include "rpc/msgpack/json_writer.h"

#include "base/json_string.h"
#include "rpc/msgpack/scalar.h"

/* Not inline: a byte whose address is taken costs its function a stack guard. */
__attribute__((noinline)) static void stream_byte(struct hr_json *json, char byte)
{
    json->write(json->stream, (struct hr_span){&byte, 1});
}

HR_JSON_INLINE void put_byte(struct hr_json *json, char byte)
{
    if (json->packer != NULL) {
        hr_pack_byte(json->packer, (uint8_t)byte);
    } else {
        stream_byte(json, byte);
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

/* Not inline, so that the common case of hr_json_put_name needs no stack frame. */
__attribute__((noinline)) static void put_name_in_pieces(struct hr_json *json, struct hr_span name)
{
    put_byte(json, '"');
    hr_json_put_raw(json, name);
    put_byte(json, '"');
}

void hr_json_put_name(struct hr_json *json, struct hr_span name)
{
    struct hr_packer *packer = json->packer;
    if (packer == NULL || name.bytes == 0 || packer->wanted + name.bytes + 2 > packer->room) {
        put_name_in_pieces(json, name);
        return;
    }
    char *at = packer->at + packer->wanted;
    packer->wanted += name.bytes + 2;
    at[0] = '"';
    at[name.bytes + 1] = '"';
    memcpy(at + 1, name.at, name.bytes);
}

static void put_characters(struct hr_json *json, struct hr_span text)
{
    char piece[256];
    while (text.bytes > 0) {
        hr_json_put_raw(json, (struct hr_span){piece, hr_json_escape(&text, piece, sizeof(piece))});
    }
}

void hr_json_put_text(struct hr_json *json, const struct hr_span *parts, size_t count)
{
    struct hr_packer *packer = json->packer;
    put_byte(json, '"');
    for (size_t i = 0; i < count; i++) {
        struct hr_span rest = parts[i];
        if (packer != NULL && packer->wanted < packer->room) {
            packer->wanted += hr_json_escape(&rest, packer->at + packer->wanted, packer->room - packer->wanted);
        }
        if (rest.bytes > 0) {
            put_characters(json, rest);
        }
    }
    put_byte(json, '"');
}

void hr_json_put_whole(struct hr_json *json, uint64_t number)
{
    struct hr_digits digits;
    hr_json_put_raw(json, hr_digits_of(number, &digits));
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
    if (json->needs_comma) {
        put_separator(json, ',');
    }
    if (key != NULL) {
        hr_json_put_name(json, hr_span_of(key));
        put_separator(json, ':');
    }
}

HR_JSON_INLINE void begin_key(struct hr_json *json)
{
    hr_assert((json->objects & 1) != 0 && !json->has_key);
    if (json->needs_comma) {
        put_separator(json, ',');
    }
    json->needs_comma = false;
    json->has_key = true;
}

void hr_json_key(struct hr_json *json, struct hr_span key)
{
    begin_key(json);
    hr_json_put_text(json, &key, 1);
    put_separator(json, ':');
}

void hr_json_name_key(struct hr_json *json, struct hr_span key)
{
    begin_key(json);
    hr_json_put_name(json, key);
    put_separator(json, ':');
}

void hr_json_bare_key(struct hr_json *json, struct hr_span key)
{
    begin_key(json);
    hr_json_put_raw(json, key);
    put_separator(json, ':');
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
