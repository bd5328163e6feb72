#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/replay/replay.h"
#include "node/text/attribute_text.h"
#include "node/text/suggestion.h"
#include "node/text/time_text.h"

/* The largest valid line is a list of values that fills it. With jansson's nodes and scratch around them, that is below
 * 1.5 MiB. So a line that outgrows the arena is malformed, whatever is in it. */
#define ARENA_BYTES ((size_t)2 * 1024 * 1024)
#define ARENA_ALIGNMENT 16

#define EXACT_MAX 9007199254740992.0 /* 2^53: above it, a real number no longer tells neighbouring integers apart */
#define NUMBER_BYTES 32

struct hr_request_decoder {
    size_t used;
    bool is_time_optional;
    enum hr_op_kind default_kind;
    bool outgrown; /* something found no room: what was read cannot be trusted, as jansson may have cut it short */
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    struct hr_key_cost amounts[HR_ATTRIBUTES_MAX];
    char long_values[HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span texts[HR_VALUES_MAX];
    alignas(ARENA_ALIGNMENT) char arena[ARENA_BYTES];
};

static_assert(HR_SELECTED_MAX <= HR_VALUES_MAX, "the texts have room for limits too");

/* What one line is read into. */
struct reading {
    struct hr_request_decoder *decoder;
    struct hr_op op;
    bool has_time;
    unsigned fields;           /* a bit for each that the line had */
    char digits[NUMBER_BYTES]; /* the text of a decimal */
    struct hr_problem *problem;
};

/* jansson knows one allocator for the whole process and hands it no context. Within a decode, this thread's is the
 * decoder's arena; at any other time, and in any other thread, it is the heap. */
static thread_local struct hr_request_decoder *active;

static void *take_from_arena(size_t bytes)
{
    size_t room = ARENA_BYTES - active->used;
    if (bytes > room) {
        active->outgrown = true;
        return NULL;
    }
    void *at = active->arena + active->used;
    size_t rounded = (bytes + ARENA_ALIGNMENT - 1) / ARENA_ALIGNMENT * ARENA_ALIGNMENT;
    active->used += hr_min(rounded, room);
    return at;
}

static void *take(size_t bytes)
{
    return active != NULL ? take_from_arena(bytes) : malloc(bytes);
}

/* The arena is given back as a whole, when the next line is decoded. */
static void give_back(void *at)
{
    if (active == NULL) {
        free(at);
    }
}

struct hr_request_decoder *hr_request_decoder_new(void)
{
    json_set_alloc_funcs(take, give_back);
    struct hr_request_decoder *decoder = aligned_alloc(alignof(struct hr_request_decoder), sizeof(*decoder));
    if (decoder != NULL) {
        decoder->is_time_optional = false;
        decoder->default_kind = HR_OP_CHECK;
    }
    return decoder;
}

void hr_request_decoder_free(struct hr_request_decoder *decoder)
{
    free(decoder);
}

static bool refuse(struct reading *r, const char *words)
{
    hr_problem_what(r->problem, "%s", words);
    return false;
}

/* An integer, also one written as 1.0 or 1e3. */
static bool as_integer(const json_t *value, int64_t *ret_number)
{
    double whole = 0;
    if (json_is_integer(value)) {
        *ret_number = json_integer_value(value);
        return true;
    }
    if (!json_is_real(value) || fabs(modf(json_real_value(value), &whole)) > 0 || fabs(whole) > EXACT_MAX) {
        return false;
    }
    *ret_number = (int64_t)whole;
    return true;
}

static bool read_whole(struct reading *r, const json_t *value, const char *name, uint64_t max, uint64_t *ret_number)
{
    int64_t number = 0;
    if (!as_integer(value, &number) || number < 0 || (uint64_t)number > max) {
        hr_problem_what(r->problem, "%s must be a whole number from 0 to %llu", name, (unsigned long long)max);
        return false;
    }
    *ret_number = (uint64_t)number;
    return true;
}

/* A string, or the text of an integer or a boolean. */
static bool as_text(const json_t *value, struct hr_span *ret_text)
{
    int64_t number = 0;
    if (json_is_string(value)) {
        *ret_text = (struct hr_span){json_string_value(value), json_string_length(value)};
        return true;
    }
    if (json_is_boolean(value)) {
        *ret_text = json_is_true(value) ? HR_SPAN("true") : HR_SPAN("false");
        return true;
    }
    char *digits = as_integer(value, &number) ? take_from_arena(NUMBER_BYTES) : NULL;
    if (digits != NULL) {
        *ret_text = (struct hr_span){digits, (size_t)snprintf(digits, NUMBER_BYTES, "%lld", (long long)number)};
    }
    return digits != NULL;
}

static bool read_time(struct reading *r, const char *key, const json_t *value)
{
    struct hr_span text;
    uint64_t at_us = 0;
    if (r->has_time) {
        return refuse(r, "a line has at or at_us, not both");
    }
    r->has_time = true;
    if (strcmp(key, "at") == 0) {
        return (as_text(value, &text) && hr_instant_parse(text, &r->op.at_us)) ||
               refuse(r, "at must be a time in RFC 3339, with its zone, such as \"2024-01-01T12:00:00.250Z\"; "
                         "Unix time goes into at_us");
    }
    bool is_read = read_whole(r, value, key, HR_OP_AT_US_MAX, &at_us);
    r->op.at_us = (int64_t)at_us;
    return is_read;
}

static bool read_line(struct reading *r, const json_t *value, uint64_t *ret_line)
{
    int64_t line = 0;
    if (!as_integer(value, &line) || line < 1 || (uint64_t)line >= r->op.request.serial) {
        return refuse(r, "line must be the number of an earlier line");
    }
    *ret_line = (uint64_t)line;
    return true;
}

static bool read_attribute(struct reading *r, struct hr_span name, const json_t *value, struct hr_op_value *out)
{
    struct hr_span text;
    if (!hr_attribute_name_is_valid(name)) {
        hr_problem_what(r->problem, "an attribute's name must be 1 to 64 of A-Z, a-z, 0-9, _ . -, not \"%.*s\"",
                        (int)hr_min(name.bytes, 80), name.at);
        return false;
    }
    if (json_is_null(value)) {
        return true;
    }
    if (!as_text(value, &text)) {
        hr_problem_what(r->problem, "attribute %s must be a string, an integer or a boolean", name.at);
        return false;
    }
    text = hr_attribute_shorten(name, text, r->decoder->long_values[out->count]);
    if (!hr_attribute_value_is_valid(text)) {
        hr_problem_what(r->problem, "attribute %s must not contain NUL", name.at);
        return false;
    }
    r->decoder->attributes[out->count++] = (struct hr_attribute){name, text};
    return true;
}

static bool read_attributes(struct reading *r, json_t *value, struct hr_op_value *out)
{
    if (!json_is_object(value)) {
        return refuse(r, "attributes must be an object");
    }
    if (!hr_op_check_pair_count(json_object_size(value), r->problem)) {
        return false;
    }
    out->pairs = r->decoder->attributes;
    for (void *i = json_object_iter(value); i != NULL; i = json_object_iter_next(value, i)) {
        struct hr_span name = hr_span_of(json_object_iter_key(i)); /* jansson refuses NUL in a key */
        if (!read_attribute(r, name, json_object_iter_value(i), out)) {
            return false;
        }
    }
    return true;
}

/* An array of 1 to max texts, or one by itself. No op may have two such fields, so they share one buffer. */
static bool read_texts(struct reading *r, const struct hr_op_field_spec *spec, const json_t *value,
                       struct hr_op_value *out)
{
    struct hr_span *texts = r->decoder->texts;
    size_t count = json_is_array(value) ? json_array_size(value) : 1;
    bool good = count >= 1 && count <= spec->max;
    for (size_t i = 0; good && i < count; i++) {
        good = as_text(json_is_array(value) ? json_array_get(value, i) : value, &texts[i]) &&
               hr_attribute_value_is_valid(texts[i]);
    }
    if (!good) {
        hr_problem_what(r->problem, "%s must be an array of 1 to %u strings of at most %d bytes", spec->name,
                        (unsigned)spec->max, HR_ATTRIBUTE_VALUE_BYTES_MAX);
    }
    *out = (struct hr_op_value){.texts = texts, .count = (uint32_t)count};
    return good;
}

/* Anything but an object of the right size is passed on as an empty one. */
static bool read_amounts(struct reading *r, const struct hr_op_field_spec *spec, json_t *value, struct hr_op_value *out)
{
    out->amounts = r->decoder->amounts;
    void *i = json_object_size(value) <= spec->max ? json_object_iter(value) : NULL;
    for (; i != NULL; i = json_object_iter_next(value, i)) {
        struct hr_key_cost *amount = &r->decoder->amounts[out->count++];
        amount->attribute = hr_span_of(json_object_iter_key(i));
        if (!read_whole(r, json_object_iter_value(i), "an actual amount", HR_COST_MAX, &amount->cost)) {
            return false;
        }
    }
    return true;
}

static bool read_value(struct reading *r, enum hr_op_field field, json_t *value, struct hr_op_value *out)
{
    const struct hr_op_field_spec *spec = &hr_op_fields[field];
    switch (spec->type) {
    case HR_OP_PAIRS:
        return read_attributes(r, value, out);
    case HR_OP_NUMBER:
        return read_whole(r, value, spec->name, spec->max, &out->number);
    case HR_OP_FLAG:
        out->flag = json_is_true(value);
        if (!json_is_boolean(value)) {
            hr_problem_what(r->problem, "%s must be true or false", spec->name);
        }
        return json_is_boolean(value);
    case HR_OP_TEXTS:
        return read_texts(r, spec, value, out);
    case HR_OP_AMOUNTS:
        return read_amounts(r, spec, value, out);
    case HR_OP_EARLIER_LINE:
        return read_line(r, value, &out->number);
    case HR_OP_DECIMAL:
        if (json_is_real(value) && fabs(json_real_value(value)) < EXACT_MAX) {
            (void)snprintf(r->digits, sizeof(r->digits), "%.7f", json_real_value(value));
            out->text = hr_span_of(r->digits);
            return true;
        }
        break;
    case HR_OP_TEXT:
        break;
    }
    /* A value of another type is passed on as an empty text, which every field but the note refuses. */
    return as_text(value, &out->text) || field != HR_FIELD_NOTE || refuse(r, "note must be a string");
}

static bool read_field(struct reading *r, enum hr_op_field field, json_t *json)
{
    struct hr_op_value value = {.text = HR_SPAN("")};
    r->fields |= 1U << field;
    return read_value(r, field, json, &value) && hr_op_set(&r->op, field, &value, r->problem);
}

/* A key whose value is null counts as absent. */
static bool read_pair(struct reading *r, const char *key, json_t *value)
{
    if (strcmp(key, "at_us") == 0 || strcmp(key, "at") == 0) {
        return json_is_null(value) || read_time(r, key, value);
    }
    if (strcmp(key, "op") == 0) {
        struct hr_span name = HR_SPAN("");
        (void)as_text(value, &name);
        return json_is_null(value) || hr_op_kind_parse(name, &r->op.kind, r->problem);
    }
    for (unsigned field = 0; field < HR_FIELD_COUNT; field++) {
        if (strcmp(key, hr_op_fields[field].name) == 0) {
            return json_is_null(value) || read_field(r, (enum hr_op_field)field, value);
        }
    }
    struct hr_suggestion suggestion = hr_suggestion_among(hr_span_of(key), (const char *[]){"at", "at_us", "op"}, 3);
    for (unsigned field = 0; field < HR_FIELD_COUNT; field++) {
        hr_suggestion_offer(&suggestion, hr_span_of(hr_op_fields[field].name));
    }
    hr_problem_what(r->problem, "unknown key \"%.80s\"%s", key, suggestion.text);
    return false;
}

static bool read_root(struct reading *r, json_t *root)
{
    enum hr_op_field wrong;
    if (!json_is_object(root)) {
        return refuse(r, "a request must be a JSON object");
    }
    for (void *i = json_object_iter(root); i != NULL; i = json_object_iter_next(root, i)) {
        if (!read_pair(r, json_object_iter_key(i), json_object_iter_value(i))) {
            return false;
        }
    }
    return (r->has_time || r->decoder->is_time_optional || refuse(r, "at or at_us is missing")) &&
           hr_op_has_form(r->op.kind, r->fields, &wrong, r->problem);
}

/* NULL, with the problem's words, where the line is no JSON. */
static json_t *load(struct hr_request_decoder *decoder, struct hr_span line, struct hr_problem *problem)
{
    if (line.bytes > HR_REQUEST_LINE_BYTES_MAX) {
        hr_problem_what(problem, "a line may hold at most %zu bytes", HR_REQUEST_LINE_BYTES_MAX);
        return NULL;
    }
    json_error_t error;
    json_t *root = json_loadb(line.at, line.bytes, JSON_REJECT_DUPLICATES, &error);
    if (decoder->outgrown) {
        hr_problem_what(problem, "the line has more values than a request can have");
        return NULL;
    }
    if (root == NULL) {
        hr_problem_what(problem, "not valid JSON: %s", error.text);
    }
    return root;
}

void hr_request_decoder_make_time_optional(struct hr_request_decoder *decoder, enum hr_op_kind default_kind)
{
    decoder->default_kind = default_kind;
    decoder->is_time_optional = true;
}

enum hr_err hr_request_decode(struct hr_request_decoder *decoder, struct hr_span line, uint64_t number,
                              struct hr_op *ret_op, struct hr_problem *ret_problem)
{
    struct reading r = {
        .decoder = decoder,
        .op = {.kind = decoder->default_kind, .request = {.cost = 1, .serial = number}},
        .problem = ret_problem,
    };
    decoder->used = 0;
    decoder->outgrown = false;
    active = decoder;
    json_t *root = load(decoder, line, ret_problem);
    bool good = root != NULL && read_root(&r, root);
    active = NULL;
    if (!good) {
        return HR_E_INVALID;
    }
    *ret_op = r.op;
    return HR_OK;
}
