#include "node/text/value_text.h"

#include <math.h>
#include <stdint.h>

#include "base/utf8.h"
#include "node/text/json_stream.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/unpack.h"

#define ITEM_INDENT 4

/* Text */

void hr_text_print(FILE *out, struct hr_span text)
{
    while (text.bytes > 0) {
        const struct hr_utf8_character character = hr_utf8_first(text);
        if (!character.is_valid || hr_utf8_is_control(character.code)) {
            (void)fputc('?', out);
        } else {
            (void)fwrite(text.at, 1, character.bytes, out);
        }
        text = (struct hr_span){text.at + character.bytes, text.bytes - character.bytes};
    }
}

void hr_text_print_json(FILE *out, struct hr_span text)
{
    struct hr_json json = hr_json_stream(out);
    hr_json_text(&json, NULL, text);
}

/* True if the text needs no quotes in YAML, even in flow style. Words that YAML reads as a boolean or null need
 * them. */
static bool is_plain(struct hr_span text)
{
    static const char *const words[] = {"true", "false", "null", "yes", "no", "on", "off", "y", "n"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (hr_span_equal(text, hr_span_of(words[i]))) {
            return false;
        }
    }
    for (size_t i = 0; i < text.bytes; i++) {
        char byte = text.at[i];
        bool is_letter = (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z') || (byte >= '0' && byte <= '9');
        if (!is_letter && (i == 0 || strchr("-_./", byte) == NULL || byte == '\0')) {
            return false;
        }
    }
    return text.bytes > 0;
}

/* Scalars */

/* IEEE 754 as it lies on the wire: big-endian, of 4 or 8 bytes. */
static double read_real(struct hr_span value)
{
    uint64_t bits = 0;
    for (size_t i = 1; i < value.bytes; i++) {
        bits = bits << 8 | (unsigned char)value.at[i];
    }
    if (value.bytes == 1 + sizeof(float)) {
        uint32_t few = (uint32_t)bits;
        float small;
        memcpy(&small, &few, sizeof(small));
        return (double)small;
    }
    double real;
    memcpy(&real, &bits, sizeof(real));
    return real;
}

static void put_real(struct hr_json *json, const char *key, double real)
{
    char digits[sizeof("-1.2345678901234567e-308")];
    (void)snprintf(digits, sizeof(digits), "%.17g", real);
    hr_json_raw(json, key, isfinite(real) ? hr_span_of(digits) : HR_SPAN("null"));
}

static struct hr_head head_of(struct hr_span value)
{
    struct hr_head head = {.kind = HR_KIND_NIL};
    return hr_head_read(value, &head) == HR_OK ? head : (struct hr_head){.kind = HR_KIND_NIL};
}

static struct hr_span text_of(struct hr_span value)
{
    struct hr_unpacker in = {value};
    struct hr_span text = HR_SPAN("");
    return hr_unpack_text(&in, &text) == HR_OK ? text : HR_SPAN("");
}

/* Values on one line: JSON, and YAML's flow style, which differs in its quotes and spaces alone. */

struct line {
    struct hr_json *json;
    bool is_yaml;
};

static enum hr_err put_value(const struct line *line, const char *key, struct hr_span value);

static void put_text(const struct line *line, const char *key, struct hr_span text)
{
    if (line->is_yaml && is_plain(text)) {
        hr_json_raw(line->json, key, text);
    } else {
        hr_json_text(line->json, key, text);
    }
}

static enum hr_err put_array(const struct line *line, const char *key, struct hr_span value)
{
    struct hr_unpacker in = {value};
    uint32_t count = 0;
    enum hr_err err = hr_unpack_array(&in, &count);
    hr_json_begin_array_at(line->json, key);
    for (uint32_t i = 0; err == HR_OK && i < count; i++) {
        struct hr_span item;
        err = hr_unpack_skip(&in, &item);
        if (err == HR_OK) {
            err = put_value(line, NULL, item);
        }
    }
    hr_json_end_array(line->json);
    return err;
}

static enum hr_err put_map(const struct line *line, const char *key, struct hr_span value)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    enum hr_err err = hr_pairs_begin(&pairs, value);
    hr_json_begin_object_at(line->json, key);
    while (err == HR_OK && (err = hr_pairs_next(&pairs, &pair)) == HR_OK) {
        if (line->is_yaml && is_plain(pair.key)) {
            hr_json_bare_key(line->json, pair.key);
        } else {
            hr_json_key(line->json, pair.key);
        }
        err = put_value(line, NULL, pair.value);
    }
    hr_json_end_object(line->json);
    return err == HR_E_NOT_FOUND ? HR_OK : err;
}

/* Goes no deeper than HR_NESTING_MAX: see check_value. NOLINTNEXTLINE(misc-no-recursion) */
static enum hr_err put_value(const struct line *line, const char *key, struct hr_span value)
{
    const struct hr_head head = head_of(value);
    switch (head.kind) {
    case HR_KIND_ARRAY:
        return put_array(line, key, value);
    case HR_KIND_MAP:
        return put_map(line, key, value);
    case HR_KIND_TEXT:
        put_text(line, key, text_of(value));
        break;
    case HR_KIND_BOOL:
        hr_json_bool(line->json, key, head.number != 0);
        break;
    case HR_KIND_WHOLE:
        hr_json_whole(line->json, key, head.number);
        break;
    case HR_KIND_NEGATIVE:
        hr_json_signed(line->json, key, (int64_t)head.number);
        break;
    case HR_KIND_REAL:
        put_real(line->json, key, read_real(value));
        break;
    case HR_KIND_NIL:
    case HR_KIND_EXT:
        hr_json_null(line->json, key);
        break;
    }
    return HR_OK;
}

static enum hr_err print_line(FILE *out, bool is_yaml, struct hr_span value)
{
    struct hr_json json = hr_json_stream(out);
    json.is_spaced = is_yaml;
    return put_value(&(struct line){&json, is_yaml}, NULL, value);
}

/* Checks that the value is complete, and nested no deeper than HR_NESTING_MAX. */
static enum hr_err check_value(struct hr_span value)
{
    struct hr_unpacker in = {value};
    return hr_unpack_skip(&in, &value);
}

enum hr_err hr_json_value(struct hr_json *json, const char *key, struct hr_span value)
{
    enum hr_err err = check_value(value);
    if (err != HR_OK) {
        hr_json_null(json, key);
        return err;
    }
    return put_value(&(struct line){json, false}, key, value);
}

enum hr_err hr_value_print_json(FILE *out, struct hr_span value)
{
    enum hr_err err = check_value(value);
    return err == HR_OK ? print_line(out, false, value) : err;
}

enum hr_err hr_value_print_flow(FILE *out, struct hr_span value)
{
    enum hr_err err = check_value(value);
    return err == HR_OK ? print_line(out, true, value) : err;
}

enum hr_err hr_value_print_item(FILE *out, struct hr_span map)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    bool is_first = true;
    enum hr_err err = check_value(map);
    if (err == HR_OK) {
        err = hr_pairs_begin(&pairs, map);
    }
    while (err == HR_OK && (err = hr_pairs_next(&pairs, &pair)) == HR_OK) {
        (void)fprintf(out, "%*s", ITEM_INDENT, is_first ? "- " : "");
        is_first = false;
        struct hr_json json = hr_json_stream(out);
        put_text(&(struct line){&json, true}, NULL, pair.key);
        (void)fputs(": ", out);
        err = print_line(out, true, pair.value);
        (void)fputc('\n', out);
    }
    return err == HR_E_NOT_FOUND ? HR_OK : err;
}
