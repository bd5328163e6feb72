#include "rpc/msgpack/reader.h"

#include "base/assert.h"
#include "base/minmax.h"
#include "rpc/msgpack/pairs.h"

static enum hr_err copy_text(struct hr_unpacker *in, char *ret_text, size_t room)
{
    struct hr_span text;
    enum hr_err err = hr_unpack_text(in, &text);
    if (err != HR_OK) {
        return err;
    }
    const size_t bytes = hr_min(text.bytes, room - 1);
    for (size_t i = 0; i < bytes; i++) {
        ret_text[i] = text.at[i] >= ' ' && text.at[i] <= '~' ? text.at[i] : '?';
    }
    ret_text[bytes] = '\0';
    return HR_OK;
}

static enum hr_err read_value(const struct hr_map_field *field, struct hr_span value)
{
    struct hr_unpacker in = {value};
    if (field->value != NULL) {
        if (hr_unpack_nil(&in) == HR_OK) {
            return HR_E_INVALID;
        }
        *field->value = value;
        return HR_OK;
    }
    return field->flag != NULL     ? hr_unpack_bool(&in, field->flag)
           : field->whole != NULL  ? hr_unpack_whole(&in, field->whole)
           : field->number != NULL ? hr_unpack_signed(&in, field->number)
           : field->text != NULL   ? hr_unpack_text(&in, field->text)
           : field->items != NULL  ? hr_items_begin(value, field->items)
                                   : copy_text(&in, field->copy, field->copy_bytes);
}

static enum hr_err read_map(struct hr_span map, const struct hr_map_field *fields)
{
    uint64_t missing = 0; /* a bit for each required field that has not been read */
    for (uint32_t i = 0; fields[i].key != NULL; i++) {
        hr_assert(i < HR_MAP_FIELDS_MAX);
        missing |= (uint64_t)fields[i].is_required << i;
    }
    enum hr_err type_err = HR_OK;
    struct hr_pairs pairs;
    struct hr_pair pair;
    enum hr_err err = hr_pairs_begin(&pairs, map);
    while (err == HR_OK && (err = hr_pairs_next(&pairs, &pair)) == HR_OK) {
        uint32_t i = 0;
        while (fields[i].key != NULL && !hr_span_equal(pair.key, hr_span_of(fields[i].key))) {
            i++;
        }
        if (fields[i].key == NULL) {
            continue;
        }
        const enum hr_err value_err = read_value(&fields[i], pair.value);
        if (value_err != HR_OK && (fields[i].is_strict || fields[i].is_required)) {
            type_err = value_err;
        }
        missing &= ~(UINT64_C(1) << i);
    }
    return err == HR_E_NOT_FOUND && missing == 0 ? type_err : err;
}

enum hr_err hr_map_read(struct hr_span map, const struct hr_map_field *fields)
{
    return read_map(map, fields);
}

void hr_map_read_optional(struct hr_span map, const struct hr_map_field *fields)
{
    (void)read_map(map, fields);
}

enum hr_err hr_items_begin(struct hr_span array, struct hr_items *ret_items)
{
    struct hr_items items = {.in = {array}};
    enum hr_err err = hr_unpack_array(&items.in, &items.left);
    if (err == HR_OK) {
        *ret_items = items;
    }
    return err;
}

bool hr_items_next(struct hr_items *items, struct hr_span *ret_item)
{
    if (items->left == 0 || hr_unpack_skip(&items->in, ret_item) != HR_OK) {
        return false;
    }
    items->left--;
    return true;
}
