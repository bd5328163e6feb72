#include <jansson.h>

#include "base/utf8.h"
#include "node/door/common/common.h"
#include "node/door/http/http.h"
#include "rpc/msgpack/frame.h"

/* In an RPC message the params lie within two arrays. */
#define DEPTH_MAX (HR_NESTING_MAX - 2)

/* JSON has one kind of number: 1.0 and 1e3 are whole. */
static void pack_real(struct hr_packer *out, double number)
{
    if (number >= (double)INT64_MIN && number < -(double)INT64_MIN && number == (double)(int64_t)number) {
        hr_pack_signed(out, (int64_t)number);
        return;
    }
    uint64_t bits;
    memcpy(&bits, &number, sizeof(bits));
    hr_pack_byte(out, 0xcb);
    for (int shift = 56; shift >= 0; shift -= 8) {
        hr_pack_byte(out, (uint8_t)(bits >> shift));
    }
}

static bool pack_value(struct hr_packer *out, json_t *value, unsigned depth);

static bool pack_array(struct hr_packer *out, const json_t *array, unsigned depth)
{
    bool is_packed = true;
    hr_pack_array(out, (uint32_t)json_array_size(array));
    for (size_t i = 0; is_packed && i < json_array_size(array); i++) {
        is_packed = pack_value(out, json_array_get(array, i), depth);
    }
    return is_packed;
}

/* Without memory a value stays too long, and is refused. */
static void shorten_values(json_t *attributes)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (void *at = json_object_iter(attributes); at != NULL; at = json_object_iter_next(attributes, at)) {
        json_t *value = json_object_iter_value(at);
        struct hr_span text = {json_string_value(value), json_string_length(value)};
        if (text.bytes > HR_ATTRIBUTE_VALUE_BYTES_MAX && memchr(text.at, '\0', text.bytes) == NULL) {
            text = hr_attribute_shorten(hr_span_of(json_object_iter_key(at)), text, room);
            (void)json_string_setn_nocheck(value, text.at, text.bytes);
        }
    }
}

static bool pack_object(struct hr_packer *out, json_t *object, unsigned depth)
{
    bool is_packed = true;
    shorten_values(json_object_get(object, "attributes"));
    hr_pack_map(out, (uint32_t)json_object_size(object));
    for (void *at = json_object_iter(object); is_packed && at != NULL; at = json_object_iter_next(object, at)) {
        hr_pack_text(out, hr_span_of(json_object_iter_key(at)));
        is_packed = pack_value(out, json_object_iter_value(at), depth);
    }
    return is_packed;
}

/* False: it is nested too deeply. */
static bool pack_value(struct hr_packer *out, json_t *value, unsigned depth)
{
    switch (json_typeof(value)) {
    case JSON_OBJECT:
        return depth < DEPTH_MAX && pack_object(out, value, depth + 1);
    case JSON_ARRAY:
        return depth < DEPTH_MAX && pack_array(out, value, depth + 1);
    case JSON_STRING:
        hr_pack_text(out, (struct hr_span){json_string_value(value), json_string_length(value)});
        break;
    case JSON_INTEGER:
        hr_pack_signed(out, json_integer_value(value));
        break;
    case JSON_REAL:
        pack_real(out, json_real_value(value));
        break;
    case JSON_TRUE:
    case JSON_FALSE:
        hr_pack_bool(out, json_is_true(value));
        break;
    case JSON_NULL:
        hr_pack_nil(out);
        break;
    }
    return true;
}

static void describe(const json_error_t *error, struct hr_fault *ret_fault)
{
    hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the body is not JSON at line ");
    hr_fault_add_number(ret_fault, error->line > 0 ? (uint64_t)error->line : 1);
    hr_fault_add(ret_fault, ", column ");
    hr_fault_add_number(ret_fault, error->column > 0 ? (uint64_t)error->column : 1);
    hr_fault_add(ret_fault, ": ");
    hr_fault_add_text(ret_fault, hr_span_of(error->text));
}

/* NULL, or why not. */
static const char *make_peek(json_t *root)
{
    const json_t *given = json_object_get(root, "peek");
    if (given != NULL && !json_is_true(given) && !json_is_null(given)) {
        return "a peek spends nothing: leave out \"peek\", or use /v1/check";
    }
    return json_object_set_new(root, "peek", json_true()) == 0 ? NULL : "there is no memory for the body";
}

bool hr_http_pack_params(struct hr_packer *params, struct hr_span body, bool is_peek, struct hr_fault *ret_fault)
{
    json_error_t error;
    body = body.bytes == 0 ? HR_SPAN("{}") : hr_utf8_skip_bom(body);
    if (!hr_json_is_within_bound(body, ret_fault)) {
        return false;
    }
    json_t *root = json_loadb(body.at, body.bytes, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_ANY, &error);
    if (root == NULL) {
        describe(&error, ret_fault);
        return false;
    }
    const char *why = json_is_object(root) ? NULL : "the body must be a JSON object";
    if (why == NULL && is_peek) {
        why = make_peek(root);
    }
    if (why == NULL && !pack_value(params, root, 0)) {
        why = "the body is nested too deeply";
    }
    json_decref(root);
    if (why != NULL) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, why);
    }
    return why == NULL;
}
