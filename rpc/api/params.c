#include "rpc/api/params.h"

#include "base/inline.h"
#include "base/minmax.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/amount_text.h"
#include "rpc/api/hex.h"

#define P(name) HR_PARAM_BIT(HR_PARAM_##name)
#define BOUNDS(...) __VA_ARGS__

static const struct param {
    struct hr_span key;
    size_t offset, bytes; /* of its field */
    uint64_t min, max;
} table[HR_PARAM_COUNT] = {
#define X(name, text, field, type, bounds, ...) \
    {{(text), sizeof(text) - 1},                \
     offsetof(struct hr_params, field),         \
     .bytes = sizeof(HR_PARAM_TYPE_##type),     \
     BOUNDS bounds},
    HR_PARAM_LIST(X)
#undef X
};

struct hr_span hr_param_key(enum hr_param param)
{
    return table[param].key;
}

static void set_defaults(struct hr_params *params)
{
    params->present = 0;
    params->is_converted = false;
    params->names = 0;
    params->limit = HR_SPAN("");
#define X(name, key, field, type, bounds, preset, ...) params->field = (preset);
    HR_PARAM_LIST(X)
#undef X
}

uint64_t hr_params_changed(const struct hr_params *params)
{
    struct hr_params defaults;
    uint64_t changed = 0;
    set_defaults(&defaults);
    for (unsigned i = 0; i < HR_PARAM_COUNT; i++) {
        size_t at = table[i].offset;
        if (memcmp((const char *)params + at, (const char *)&defaults + at, table[i].bytes) != 0) {
            changed |= HR_PARAM_BIT(i);
        }
    }
    return changed & params->present;
}

struct reading {
    struct hr_unpacker in;
    struct hr_params *params;
    struct hr_fault *fault;
    const struct param *param; /* whose value is being read */
    bool is_one_of_many;
    uint32_t index; /* of a check in check_many */
};

struct writing {
    struct hr_packer *out;
    const struct hr_params *params;
};

/* --- faults: each function returns false --- */

static bool refuse(struct reading *r, const char *text)
{
    hr_fault_begin(r->fault, HR_CODE_INVALID_ARGUMENT);
    if (r->is_one_of_many) {
        hr_fault_add(r->fault, "requests[");
        hr_fault_add_number(r->fault, r->index);
        hr_fault_add(r->fault, "]: ");
    }
    hr_fault_add(r->fault, text);
    return false;
}

static bool refuse_quoting(struct reading *r, const char *text, struct hr_span quoted)
{
    refuse(r, text);
    hr_fault_quote(r->fault, quoted);
    return false;
}

/* "KEY must be WHAT" */
static bool refuse_value(struct reading *r, const char *what)
{
    refuse(r, r->param->key.at);
    hr_fault_add(r->fault, " must be ");
    hr_fault_add(r->fault, what);
    return false;
}

/* "KEY must be WHAT from MIN to MAX" */
static bool refuse_range(struct reading *r, const char *what)
{
    refuse_value(r, what);
    hr_fault_add(r->fault, " from ");
    hr_fault_add_number(r->fault, r->param->min);
    hr_fault_add(r->fault, " to ");
    hr_fault_add_number(r->fault, r->param->max);
    return false;
}

/* --- numbers --- */

static inline bool is_in_range(const struct reading *r, uint64_t value)
{
    return value >= r->param->min && value <= r->param->max;
}

/* An integer, or a float without a fraction. */
static inline bool unpack_whole(struct reading *r, uint64_t *ret_value)
{
    if (hr_unpack_whole(&r->in, ret_value) == HR_OK) {
        return true;
    }
    r->params->is_converted = true;
    return hr_unpack_integral(&r->in, ret_value) == HR_OK;
}

static bool read_flag(struct reading *r, bool *flag)
{
    return hr_unpack_bool(&r->in, flag) == HR_OK || refuse_value(r, "true or false");
}

static void write_flag(struct writing w, bool flag)
{
    hr_pack_bool(w.out, flag);
}

static inline bool read_whole(struct reading *r, uint64_t *whole)
{
    return (unpack_whole(r, whole) && is_in_range(r, *whole)) || refuse_range(r, "a whole number");
}

static void write_whole(struct writing w, uint64_t whole)
{
    hr_pack_whole(w.out, whole);
}

static bool read_whole16(struct reading *r, uint16_t *whole)
{
    uint64_t wide = 0;
    bool is_read = read_whole(r, &wide);
    *whole = (uint16_t)wide;
    return is_read;
}

#define write_whole16 write_whole

static bool read_amount(struct reading *r, uint64_t *amount)
{
    struct hr_span text;
    if (hr_unpack_text(&r->in, &text) != HR_OK) {
        return read_whole(r, amount);
    }
    return hr_amount_parse_or_zero(text, amount) == HR_OK ||
           refuse_value(r, "a whole number such as 600 or \"10k\", without a period: the limit's own stays");
}

#define write_amount write_whole

static bool read_age(struct reading *r, uint64_t *age_ms)
{
    if (!unpack_whole(r, age_ms)) {
        return refuse_value(r, "a whole number of milliseconds, 0 or more");
    }
    *age_ms = hr_min(*age_ms, r->param->max);
    return true;
}

#define write_age write_whole

static bool read_offset(struct reading *r, int64_t *offset_ms)
{
    int64_t max = (int64_t)r->param->max;
    return (hr_unpack_signed(&r->in, offset_ms) == HR_OK && *offset_ms >= -max && *offset_ms <= max) ||
           refuse(r, "an offset must be a whole number of milliseconds, 366 days at most either way");
}

static void write_offset(struct writing w, int64_t offset_ms)
{
    hr_pack_signed(w.out, offset_ms);
}

static bool read_millionths(struct reading *r, int64_t *millionths)
{
    return hr_unpack_millionths(&r->in, millionths) == HR_OK ||
           refuse_value(r, "a number of at most 9000000000000 either way");
}

/* Packs two texts as one. */
static void pack_joined(struct hr_packer *packer, struct hr_span first, struct hr_span second)
{
    char text[2 * sizeof(struct hr_digits)];
    memcpy(text, first.at, first.bytes);
    memcpy(text + first.bytes, second.at, second.bytes);
    hr_pack_text(packer, (struct hr_span){text, first.bytes + second.bytes});
}

/* A fraction is written as a decimal text, which is exact. */
static void write_millionths(struct writing w, int64_t millionths)
{
    if (millionths % HR_MILLIONTHS == 0) {
        hr_pack_signed(w.out, millionths / HR_MILLIONTHS);
        return;
    }
    uint64_t magnitude = (uint64_t)(millionths < 0 ? -millionths : millionths);
    struct hr_digits whole, fraction;
    size_t whole_bytes = hr_digits_of(magnitude / HR_MILLIONTHS, &whole).bytes;
    if (millionths < 0) {
        whole.at[sizeof(whole.at) - ++whole_bytes] = '-';
    }
    struct hr_span decimals = hr_digits_of(HR_MILLIONTHS + magnitude % HR_MILLIONTHS, &fraction);
    fraction.at[sizeof(fraction.at) - decimals.bytes] = '.'; /* in place of the leading 1 */
    pack_joined(w.out, (struct hr_span){whole.at + sizeof(whole.at) - whole_bytes, whole_bytes}, decimals);
}

static bool read_period(struct reading *r, uint64_t *period_ns)
{
    struct hr_span text;
    return (hr_unpack_text(&r->in, &text) == HR_OK && hr_period_parse(text, period_ns) == HR_OK) ||
           refuse_value(r, "text with a unit, such as \"90s\" or \"1h\", from 1 ms to 366 days");
}

static void write_period(struct writing w, uint64_t period_ns)
{
    struct hr_digits digits;
    pack_joined(w.out, hr_digits_of(period_ns / HR_NS_PER_MS, &digits), HR_SPAN("ms"));
}

static bool read_status(struct reading *r, uint16_t *status)
{
    struct hr_digits digits;
    struct hr_span text = HR_SPAN("");
    bool is_read = hr_unpack_as_text(&r->in, &digits, &text) == HR_OK;
    if (is_read && hr_span_equal(text, HR_SPAN("timeout"))) {
        *status = HR_STATUS_TIMEOUT;
        return true;
    }
    is_read = is_read && text.bytes >= 1 && text.bytes <= 3;
    for (size_t i = 0; is_read && i < text.bytes; i++) {
        is_read = text.at[i] >= '0' && text.at[i] <= '9';
        *status = (uint16_t)(*status * 10 + text.at[i] - '0');
    }
    return is_read || refuse_value(r, "a number from 0 to 999, such as 503, or \"timeout\"");
}

static void write_status(struct writing w, uint16_t status)
{
    if (status == HR_STATUS_TIMEOUT) {
        hr_pack_text(w.out, HR_SPAN("timeout"));
    } else {
        hr_pack_whole(w.out, status);
    }
}

/* --- texts --- */

/* A text, or the text of an integer or a boolean. */
static inline bool unpack_scalar(struct reading *r, struct hr_digits *digits, struct hr_span *ret_text)
{
    if (hr_unpack_text(&r->in, ret_text) == HR_OK) {
        return true;
    }
    r->params->is_converted = true;
    return hr_unpack_as_text(&r->in, digits, ret_text) == HR_OK;
}

static inline bool skip_null(struct reading *r)
{
    if (hr_unpack_first(&r->in) != 0xc0) {
        return false;
    }
    hr_unpack_step(&r->in, 1);
    r->params->is_converted = true;
    return true;
}

static inline bool read_text(struct reading *r, struct hr_span *text)
{
    return (hr_unpack_text(&r->in, text) == HR_OK && is_in_range(r, text->bytes)) ||
           refuse_range(r, "text with a length in bytes");
}

static void write_text(struct writing w, struct hr_span text)
{
    hr_pack_text(w.out, text);
}

#define read_bytes read_text

static void write_bytes(struct writing w, struct hr_span bytes)
{
    hr_pack_bin(w.out, bytes);
}

static bool read_rate(struct reading *r, struct hr_span *rate)
{
    return read_text(r, rate) || refuse_value(r, "text as in a limits file, such as \"50/s\" or \"10 per 30s\"");
}

#define write_rate write_text

/* It can use the first attribute's digits, because a request has a key or attributes, never both. */
static bool read_key(struct reading *r, struct hr_span *key)
{
    return (unpack_scalar(r, &r->params->digits[0], key) && hr_attribute_value_is_valid(*key)) ||
           refuse_value(r, "text of at most 1024 bytes of UTF-8 without NUL");
}

#define write_key write_text

static bool read_path(struct reading *r, struct hr_span *path)
{
    return (hr_unpack_text(&r->in, path) == HR_OK && path->bytes > 0 && hr_attribute_value_is_valid(*path)) ||
           refuse_value(r, "text of 1 to 1024 bytes of UTF-8 without NUL");
}

#define write_path write_text

static bool read_name(struct reading *r, struct hr_span *name)
{
    return (hr_unpack_text(&r->in, name) == HR_OK && hr_limit_name_is_valid(*name)) ||
           refuse_value(r, "1 to 64 letters, digits, _ . or -");
}

#define write_name write_text

static bool read_lease(struct reading *r, struct hr_id128 *lease)
{
    struct hr_span digits;
    return (hr_unpack_text(&r->in, &digits) == HR_OK && hr_hex_read(digits, lease)) ||
           refuse_value(r, "32 hexadecimal digits");
}

static void write_lease(struct writing w, struct hr_id128 lease)
{
    char digits[HR_LEASE_TEXT_BYTES];
    hr_hex_write(lease, digits);
    hr_pack_text(w.out, (struct hr_span){digits, sizeof(digits)});
}

/* --- keywords --- */

static bool read_algorithm(struct reading *r, enum hr_algorithm *algorithm)
{
#define X(value, name, ...) {(name), sizeof(name) - 1},
    static const struct hr_span names[] = {HR_ALGORITHM_LIST(X)};
#undef X
    struct hr_span name = HR_SPAN("");
    bool is_text = hr_unpack_text(&r->in, &name) == HR_OK;
    unsigned choices = 0;
    for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        *algorithm = (enum hr_algorithm)i;
        if (is_text && hr_span_equal(names[i], name) && hr_algorithm_has_rate(*algorithm)) {
            return true;
        }
        choices |= (unsigned)hr_algorithm_has_rate(*algorithm) << i;
    }
    refuse_value(r, "");
    while (choices != 0) {
        hr_fault_add_text(r->fault, names[__builtin_ctz(choices)]);
        choices &= choices - 1;
        hr_fault_add(r->fault, choices == 0 ? "" : (choices & (choices - 1)) == 0 ? " or " : ", ");
    }
    return false;
}

static void write_algorithm(struct writing w, enum hr_algorithm algorithm)
{
    hr_pack_text(w.out, hr_span_of(hr_algorithm_name(algorithm)));
}

/* Returns the index of the next value in `keywords`, or `count`. */
static size_t unpack_keyword(struct reading *r, const char *const *keywords, size_t count)
{
    struct hr_span text;
    size_t i = hr_unpack_text(&r->in, &text) == HR_OK ? 0 : count;
    while (i < count && !hr_span_equal(text, hr_span_of(keywords[i]))) {
        i++;
    }
    return i;
}

/* Defines the reader and writer of an enum from its keywords. `choices` lists them for the fault. */
#define KEYWORD_TYPE(type, choices, ...)                                     \
    static const char *const type##_keywords[] = {__VA_ARGS__};              \
    static bool read_##type(struct reading *r, HR_PARAM_TYPE_##type *value)  \
    {                                                                        \
        size_t count = sizeof(type##_keywords) / sizeof(type##_keywords[0]); \
        size_t index = unpack_keyword(r, type##_keywords, count);            \
        *value = (HR_PARAM_TYPE_##type)index;                                \
        return index < count || refuse_value(r, choices);                    \
    }                                                                        \
    static void write_##type(struct writing w, HR_PARAM_TYPE_##type value)   \
    {                                                                        \
        hr_pack_text(w.out, hr_span_of(type##_keywords[value]));             \
    }

KEYWORD_TYPE(scope, "region or global", [HR_SCOPE_REGION] = "region", [HR_SCOPE_GLOBAL] = "global")
KEYWORD_TYPE(cap, "strict or loose", [HR_CAP_STRICT] = "strict", [HR_CAP_LOOSE] = "loose")
KEYWORD_TYPE(on_partition, "share, whole or observed", [HR_PARTITION_SHARE] = "share", [HR_PARTITION_WHOLE] = "whole",
             [HR_PARTITION_OBSERVED] = "observed")
KEYWORD_TYPE(starts, "clock or first_use", [HR_STARTS_CLOCK] = "clock", [HR_STARTS_FIRST_USE] = "first_use")
#define DURABILITIES [HR_PERIODIC] = "periodic", [HR_MEMORY] = "memory", [HR_RESERVED] = "reserved"
KEYWORD_TYPE(durability, "memory, periodic or reserved", DURABILITIES)

/* --- collections --- */

static bool has_attribute(const struct hr_params *params, struct hr_span name)
{
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        if (hr_span_equal(params->attributes[i].name, name)) {
            return true;
        }
    }
    return false;
}

static bool read_attribute(struct reading *r, uint32_t *count)
{
    struct hr_attribute attribute = {HR_SPAN(""), HR_SPAN("")};
    if (hr_unpack_text(&r->in, &attribute.name) != HR_OK || !hr_attribute_name_is_valid(attribute.name)) {
        return refuse_quoting(r, "an attribute's name must be 1 to 64 letters, digits, _ . or -, not ", attribute.name);
    }
    if (has_attribute(r->params, attribute.name)) {
        return refuse_quoting(r, "an attribute is given twice: ", attribute.name);
    }
    if (skip_null(r)) {
        return true;
    }
    if (!unpack_scalar(r, &r->params->digits[*count], &attribute.value) ||
        !hr_attribute_value_is_valid(attribute.value)) {
        return refuse_quoting(
            r, "an attribute must be an integer, a boolean, or text of at most 1024 bytes of UTF-8 without NUL: ",
            attribute.name);
    }
    r->params->attributes[(*count)++] = attribute;
    return true;
}

static bool read_attributes(struct reading *r, uint32_t *count)
{
    uint32_t sent;
    if (hr_unpack_map(&r->in, &sent) != HR_OK || !is_in_range(r, sent)) {
        return refuse_range(r, "a map with a size");
    }
    for (uint32_t i = 0; i < sent; i++) {
        if (!read_attribute(r, count)) {
            return false;
        }
    }
    return true;
}

static void write_pairs(struct writing w, const struct hr_attribute *pairs, uint32_t count)
{
    hr_pack_map(w.out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(w.out, pairs[i].name);
        hr_pack_text(w.out, pairs[i].value);
    }
}

static void write_attributes(struct writing w, uint32_t count)
{
    if (count == 0 && w.params->is_converted) { /* all were null, and an empty map is refused */
        hr_pack_map(w.out, 1);
        hr_pack_text(w.out, HR_SPAN("_"));
        hr_pack_nil(w.out);
        return;
    }
    write_pairs(w, w.params->attributes, count);
}

static bool read_limits(struct reading *r, uint32_t *count)
{
    if (hr_unpack_array(&r->in, count) != HR_OK || !is_in_range(r, *count)) {
        return refuse_range(r, "an array of names with a length");
    }
    for (uint32_t i = 0; i < *count; i++) {
        struct hr_span name = HR_SPAN("");
        if (hr_unpack_text(&r->in, &name) != HR_OK || !hr_limit_name_is_valid(name)) {
            return refuse_quoting(r, "limits must hold names of limits, not ", name);
        }
        r->params->limits[i] = name;
    }
    return true;
}

static void write_limits(struct writing w, uint32_t count)
{
    hr_pack_array(w.out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(w.out, w.params->limits[i]);
    }
}

static bool read_numbers(struct reading *r, struct hr_key_cost *entries, uint32_t *count)
{
    if (hr_unpack_map(&r->in, count) != HR_OK || !is_in_range(r, *count)) {
        return refuse_range(r, "a map with a size");
    }
    for (struct hr_key_cost *entry = entries; entry < entries + *count; entry++) {
        if (hr_unpack_text(&r->in, &entry->attribute) != HR_OK || !hr_attribute_name_is_valid(entry->attribute) ||
            !unpack_whole(r, &entry->cost) || entry->cost > HR_COST_MAX) {
            return refuse_value(r, "a map from names of attributes to whole numbers from 0 to 2^53 - 1");
        }
    }
    return true;
}

static void write_numbers(struct writing w, const struct hr_key_cost *entries, uint32_t count)
{
    hr_pack_map(w.out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(w.out, entries[i].attribute);
        hr_pack_whole(w.out, entries[i].cost);
    }
}

#define read_key_costs(r, count) read_numbers(r, (r)->params->key_costs, count)
#define write_key_costs(w, count) write_numbers(w, (w).params->key_costs, count)
#define read_actuals(r, count) read_numbers(r, (r)->params->actuals, count)
#define write_actuals(w, count) write_numbers(w, (w).params->actuals, count)

static bool read_invalid(struct reading *r, uint32_t *count)
{
    if (hr_unpack_map(&r->in, count) != HR_OK || !is_in_range(r, *count)) {
        return refuse_range(r, "a map with a size");
    }
    for (struct hr_attribute *entry = r->params->invalid; entry < r->params->invalid + *count; entry++) {
        if (hr_unpack_text(&r->in, &entry->name) != HR_OK || !hr_attribute_name_is_valid(entry->name) ||
            hr_unpack_text(&r->in, &entry->value) != HR_OK || entry->value.bytes < 1 ||
            entry->value.bytes > HR_REASON_BYTES_MAX) {
            return refuse_value(r, "a map from names of attributes to texts of 1 to 200 bytes");
        }
    }
    return true;
}

#define write_invalid(w, count) write_pairs(w, (w).params->invalid, count)

bool hr_values_next(struct hr_values *values, struct hr_span *ret_value)
{
    struct hr_unpacker in = {values->packed};
    if (values->count == 0 || hr_unpack_as_text(&in, &values->digits, ret_value) != HR_OK) {
        return false;
    }
    values->packed = in.left;
    values->count--;
    return true;
}

static bool read_values(struct reading *r, struct hr_values *values)
{
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || !is_in_range(r, count)) {
        return refuse_range(r, "an array with a length");
    }
    struct hr_values rest = {.packed = r->in.left, .count = count};
    while (rest.count > 0) {
        struct hr_span value;
        if (!hr_values_next(&rest, &value) || !hr_attribute_value_is_valid(value)) {
            return refuse(r, "each of values must be an integer, or text of at most 1024 bytes of UTF-8 without NUL");
        }
    }
    values->packed = (struct hr_span){r->in.left.at, r->in.left.bytes - rest.packed.bytes};
    values->count = count;
    r->in.left = rest.packed;
    return true;
}

static void write_values(struct writing w, struct hr_values values)
{
    hr_pack_array(w.out, values.count);
    hr_pack_raw(w.out, values.packed.at, values.packed.bytes);
}

static bool read_maps(struct reading *r, struct hr_values *maps)
{
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || !is_in_range(r, count)) {
        return refuse_range(r, "an array with a length");
    }
    *maps = (struct hr_values){.packed = r->in.left, .count = count};
    for (uint32_t i = 0; i < count; i++) {
        enum hr_kind kind;
        struct hr_span map;
        if (hr_unpack_peek(&r->in, &kind) != HR_OK || kind != HR_KIND_MAP || hr_unpack_skip(&r->in, &map) != HR_OK) {
            return refuse_value(r, "an array of maps");
        }
    }
    maps->packed.bytes -= r->in.left.bytes;
    return true;
}

#define write_maps write_values

static bool read_map(struct reading *r, enum hr_method method);

/* Validates each request but keeps only their bytes: a thousand decoded ones would take a megabyte. */
static bool read_requests(struct reading *r, struct hr_requests *requests)
{
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || !is_in_range(r, count)) {
        return refuse_range(r, "an array with a length");
    }
    struct hr_params params;
    struct reading one = {.in = r->in, .params = &params, .fault = r->fault, .is_one_of_many = true};
    for (; one.index < count; one.index++) {
        if (!read_map(&one, HR_METHOD_CHECK)) {
            return false;
        }
    }
    *requests = (struct hr_requests){{r->in.left.at, r->in.left.bytes - one.in.left.bytes}, count};
    r->in = one.in;
    return true;
}

static void write_requests(struct writing w, struct hr_requests requests)
{
    hr_pack_array(w.out, requests.count);
    hr_pack_raw(w.out, requests.values.at, requests.values.bytes);
}

/* --- the map --- */

/* HR_PARAM_COUNT: no parameter has this key. */
static enum hr_param find_param(struct hr_span text)
{
#pragma GCC unroll 64 /* so that each comparison is with a constant */
    for (enum hr_param param = 0; param < HR_PARAM_COUNT; param++) {
        if (hr_span_equal(text, table[param].key)) {
            return param;
        }
    }
    return HR_PARAM_COUNT;
}

/* One small function for each parameter is quicker than a switch, which would need the stack frame of its largest case.
 */
#define X(name, key, field, type, ...)               \
    static bool read_param_##name(struct reading *r) \
    {                                                \
        r->param = &table[HR_PARAM_##name];          \
        return read_##type(r, &r->params->field);    \
    }
HR_PARAM_LIST(X)
#undef X

static inline bool read_value(struct reading *r, enum hr_param param)
{
#define X(name, ...) read_param_##name,
    static bool (*const readers[])(struct reading *) = {HR_PARAM_LIST(X)};
#undef X
    r->params->present |= HR_PARAM_BIT(param);
    return readers[param](r);
}

static void write_value(struct writing w, enum hr_param param)
{
    switch ((int)param) {
#define X(name, key, field, type, ...)    \
    case HR_PARAM_##name:                 \
        write_##type(w, w.params->field); \
        break;
        HR_PARAM_LIST(X)
#undef X
    default:
        break;
    }
}

static bool read_pair(struct reading *r, uint64_t allowed)
{
    struct hr_span key;
    if (hr_unpack_text(&r->in, &key) != HR_OK) {
        return refuse(r, "a key must be text");
    }
    enum hr_param param = find_param(key);
    if (param == HR_PARAM_COUNT || (allowed & HR_PARAM_BIT(param)) == 0) {
        return refuse_quoting(r, "unknown key ", key); /* part of the protocol: newer clients read the key from it */
    }
    if ((r->params->present & HR_PARAM_BIT(param)) != 0) {
        return refuse_quoting(r, "a key is given twice: ", key);
    }
    return skip_null(r) || read_value(r, param);
}

/* Checks that the keys fit one form of the method. A fault names the first key that does not. */
static bool check_form(struct reading *r, const struct hr_method_info *form)
{
    uint64_t present = r->params->present;
    uint64_t foreign = present & ~(form->required | form->optional), missing = form->required & ~present;
    missing &= (present & P(ACTUAL)) != 0 ? ~P(COST) : missing;
    if (foreign != 0) {
        return refuse_quoting(
            r, (present & P(KEY)) != 0 ? "a request with key cannot have " : "only a request with key can have ",
            table[__builtin_ctzll(foreign)].key);
    }
    return missing == 0 || refuse_quoting(r, "a key is missing: ", table[__builtin_ctzll(missing)].key);
}

static bool check_combination(struct reading *r)
{
    const struct hr_params *params = r->params;
    if ((params->present & (P(ID) | P(ID_TTL_MS))) == P(ID_TTL_MS)) {
        return refuse(r, "id_ttl_ms needs an id");
    }
    if ((params->present & P(ACTUAL)) != 0 && (params->present & (P(COST) | P(COST_FROM) | P(KEY_COSTS))) != 0) {
        return refuse(r, "actual takes the place of cost, cost_from and key_costs");
    }
    for (uint32_t i = 0; i < params->invalid_count; i++) {
        if (has_attribute(params, params->invalid[i].name)) {
            return refuse_quoting(r, "an attribute is in invalid_attributes too: ", params->invalid[i].name);
        }
    }
    if ((params->present & P(CAP)) != 0 && params->scope != HR_SCOPE_GLOBAL) {
        return refuse(r, "cap needs scope: global");
    }
    if ((params->present & P(ON_PARTITION)) != 0 && params->cap != HR_CAP_LOOSE) {
        return refuse(r, "on_partition needs cap: loose");
    }
    if ((params->present & P(STARTS)) != 0 && params->algorithm != HR_FIXED_WINDOW) {
        return refuse(r, "starts needs algorithm: fixed_window");
    }
    if (params->starts == HR_STARTS_FIRST_USE && params->scope == HR_SCOPE_GLOBAL) {
        return refuse(r, "starts: first_use needs scope: region, or each region would open a window of its own");
    }
    if (params->scope == HR_SCOPE_GLOBAL && params->cap == HR_CAP_STRICT &&
        !hr_algorithm_can_be_strict(params->algorithm)) {
        refuse(r, "a global "); /* as in a limits file */
        hr_fault_add(r->fault, hr_algorithm_name(params->algorithm));
        hr_fault_add(r->fault, " needs cap: loose");
        return false;
    }
    return true;
}

static bool read_map(struct reading *r, enum hr_method method)
{
    uint32_t count;
    set_defaults(r->params);
    if (hr_unpack_map(&r->in, &count) != HR_OK) {
        return refuse(r, r->is_one_of_many ? "a request must be a map" : "params must be an array holding one map");
    }
    const struct hr_method_info *info = hr_method_info(method);
    const struct hr_method_info *by_key = method == HR_METHOD_CHECK ? info : hr_method_form(method, P(KEY));
    for (uint32_t i = 0; i < count; i++) {
        if (!read_pair(r, info->required | info->optional | by_key->required | by_key->optional)) {
            return false;
        }
    }
    return check_form(r, (r->params->present & P(KEY)) != 0 ? by_key : info) && check_combination(r);
}

/* One pair of limits.put. Only `name` is read here; the limits' compiler reads the other keys. */
static bool read_limit_pair(struct reading *r, struct hr_span *seen, uint32_t seen_count)
{
    struct hr_span key, value;
    if (hr_unpack_text(&r->in, &key) != HR_OK) {
        return refuse(r, "a key must be text");
    }
    for (uint32_t i = 0; i < seen_count; i++) {
        if (hr_span_equal(seen[i], key)) {
            return refuse_quoting(r, "a key is given twice: ", key);
        }
    }
    seen[seen_count] = key;
    if (hr_span_equal(key, table[HR_PARAM_NAME].key)) {
        return read_value(r, HR_PARAM_NAME);
    }
    return hr_unpack_skip(&r->in, &value) == HR_OK || refuse_quoting(r, "a value cannot be read: ", key);
}

static bool read_limit(struct reading *r)
{
    static const struct param whole_limit = {.key = {"a limit", 7}, .min = 1, .max = HR_LIMIT_KEYS_MAX};
    struct hr_span map = r->in.left, seen[HR_LIMIT_KEYS_MAX];
    uint32_t count;
    set_defaults(r->params);
    r->param = &whole_limit;
    if (hr_unpack_map(&r->in, &count) != HR_OK || count > HR_LIMIT_KEYS_MAX) {
        return refuse_range(r, "a map with a size");
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!read_limit_pair(r, seen, i)) {
            return false;
        }
    }
    if ((r->params->present & P(NAME)) == 0) {
        return refuse_quoting(r, "a key is missing: ", table[HR_PARAM_NAME].key);
    }
    r->params->limit = (struct hr_span){map.at, map.bytes - r->in.left.bytes};
    return true;
}

bool hr_params_decode(enum hr_method method, struct hr_span map, struct hr_params *ret_params,
                      struct hr_fault *ret_fault)
{
    struct reading r = {.in = {map}, .params = ret_params, .fault = ret_fault};
    return method == HR_METHOD_LIMITS_PUT ? read_limit(&r) : read_map(&r, method);
}

bool hr_requests_next(struct hr_requests *requests, struct hr_params *ret_params)
{
    if (requests->count == 0) {
        return false;
    }
    struct hr_fault fault;
    struct reading r = {.in = {requests->values}, .params = ret_params, .fault = &fault};
    if (!read_map(&r, HR_METHOD_CHECK)) {
        return false; /* the bytes have changed since they were accepted */
    }
    *requests = (struct hr_requests){r.in.left, requests->count - 1};
    return true;
}

void hr_params_encode(const struct hr_params *params, struct hr_packer *packer)
{
    if (params->limit.bytes > 0) {
        hr_pack_raw(packer, params->limit.at, params->limit.bytes);
        return;
    }
    uint32_t count = 0;
    for (uint64_t left = params->present; left != 0; left &= left - 1) {
        count++;
    }
    hr_pack_map(packer, count);
    for (uint64_t left = params->present; left != 0; left &= left - 1) {
        enum hr_param param = (enum hr_param)__builtin_ctzll(left);
        hr_pack_text(packer, table[param].key);
        write_value((struct writing){packer, params}, param);
    }
}

/* --- parse templates --- */

/* Only every nth check that does not match becomes the template, in case no two checks are alike. */
#define LEARNED_OF_OTHERS 4

/* A template can stand for a flag or a number. Other values may point into the map that they came from. */
#define IS_NUMBER(field) _Generic(from->field, bool: true, uint16_t: true, uint64_t: true, default: false)
#define IF_NUMBER(name, key, field, ...) | (IS_NUMBER(field) ? P(name) : 0)

#define IS_OF_CHECK(name) ((P(name) & HR_CHECK_PARAMS & ~P(ATTRIBUTES)) != 0)

/* Copies a check's flags and numbers between hr_params and hr_alike, and resets its other fields. The conditions are
 * constants, so it is an expression: an `if` for each parameter would count against a function's branches. */
#define COPY_FIELD(name, key, field, type, bounds, preset, ...) \
    IS_OF_CHECK(name) ? (void)(to->field = IS_NUMBER(field) ? from->field : (preset)) : (void)0;

static void learn(struct hr_alike *to, struct hr_span map, const struct hr_params *from)
{
    struct hr_span texts[HR_TEMPLATE_TEXTS_MAX];
    bool has_id = from->id.bytes > 0;
    uint32_t count = from->attribute_count + has_id;
    uint64_t learnable = P(ATTRIBUTES) | P(ID) HR_PARAM_LIST(IF_NUMBER);
    if (count > HR_TEMPLATE_TEXTS_MAX || (from->present & ~learnable) != 0 || from->is_converted) {
        return;
    }
    bool is_id_first = has_id && from->id.at < from->attributes[0].name.at;
    if (has_id) {
        texts[is_id_first ? 0 : count - 1] = from->id;
        to->name_bytes[is_id_first ? 0 : count - 1] = 0;
    }
    for (uint32_t i = 0; i < from->attribute_count; i++) {
        texts[is_id_first + i] = from->attributes[i].value;
        to->name_bytes[is_id_first + i] = (uint32_t)from->attributes[i].name.bytes;
    }
    to->present = from->present;
    HR_PARAM_LIST(COPY_FIELD)
    hr_template_cut(&to->template, map, texts, count);
}

/* Reads the texts of a map that matches. An attribute's name directly precedes its value. False: one is invalid. */
static bool read_texts_alike(const struct hr_alike *alike, struct hr_span map, struct hr_params *params)
{
    const char *at = map.at;
    struct hr_attribute *attribute = params->attributes;
    for (uint32_t i = 0; i < alike->template.text_count; i++) {
        at += alike->template.pieces[i];
        const struct hr_span name = {at - alike->name_bytes[i], alike->name_bytes[i]}, text = hr_template_text(at);
        if (name.bytes > 0 ? !hr_attribute_value_is_valid(text) : text.bytes < 1 || text.bytes > HR_ID_BYTES_MAX) {
            return false;
        }
        if (name.bytes > 0) {
            *attribute++ = (struct hr_attribute){name, text};
        } else {
            params->id = text;
        }
        at = text.at + text.bytes;
    }
    params->attribute_count = (uint32_t)(attribute - params->attributes);
    return true;
}

/* False: the map does not match, or is invalid. */
static bool read_alike(const struct hr_alike *from, struct hr_span map, hr_fit fit, struct hr_params *to)
{
    if (!hr_fit_is_to(fit, &from->template) &&
        (map.bytes == 0 || hr_template_match(&from->template, map, &fit) != map.bytes)) {
        return false;
    }
    to->names = from->template.number;
    to->present = from->present;
    HR_PARAM_LIST(COPY_FIELD)
    return read_texts_alike(from, map, to);
}

HR_APART static bool read_unlike(struct hr_alike *alike, struct hr_span map, struct hr_params *ret_params,
                                 struct hr_fault *ret_fault)
{
    struct reading r = {.in = {map}, .params = ret_params, .fault = ret_fault};
    if (!read_map(&r, HR_METHOD_CHECK)) {
        return false;
    }
    if (alike->others++ % LEARNED_OF_OTHERS == 0 && r.in.left.bytes == 0) {
        learn(alike, map, ret_params);
    }
    return true;
}

bool hr_params_decode_alike(struct hr_alike *alike, struct hr_span map, hr_fit fit, struct hr_params *ret_params,
                            struct hr_fault *ret_fault)
{
    return read_alike(alike, map, fit, ret_params) || read_unlike(alike, map, ret_params, ret_fault);
}

/* --- for the limiter --- */

struct hr_request hr_params_request(const struct hr_params *params, uint64_t serial)
{
    bool has_max_wait = (params->present & P(MAX_WAIT_MS)) != 0;
    return (struct hr_request){
        .attributes = params->attributes,
        .attribute_count = params->attribute_count,
        .peek = params->peek,
        .cost = params->cost,
        .serial = serial,
        .names = params->names,
        .wants_windows = params->windows,
        .limits = params->limits,
        .limit_count = params->limit_count,
        .key_costs = (params->present & P(KEY_COSTS)) != 0 ? params->key_costs : NULL,
        .key_cost_count = params->key_cost_count,
        .age_ms = params->age_ms,
        .has_max_wait = (params->present & (P(MAX_WAIT_MS) | P(MAX_DELAY_MS) | P(DELAY_LEFT_MS))) != 0,
        .may_wait = has_max_wait && params->max_wait_ms > 0,
        .max_wait_ms = (uint32_t)(has_max_wait                                ? params->max_wait_ms
                                  : (params->present & P(DELAY_LEFT_MS)) != 0 ? params->delay_left_ms
                                                                              : params->max_delay_ms),
        .other_path = params->other_path,
        .settles = params->settle || params->cost_from.bytes > 0 || (params->present & P(ACTUAL)) != 0,
        .cost_from = params->cost_from,
        .full_path = params->full_path,
        .other_full_path = params->other_full_path,
        .written = {params->written_path, params->written_full_path},
        .actuals = params->actuals,
        .actual_count = params->actual_count,
        .invalid = params->invalid,
        .invalid_count = params->invalid_count,
    };
}

struct hr_adjustment hr_method_adjustment(enum hr_method method, uint16_t status)
{
    switch ((int)method) {
    case HR_METHOD_REFUND:
        return (struct hr_adjustment){.kind = HR_ADJUST_REFUND, .status = status};
    case HR_METHOD_CHARGE:
        return (struct hr_adjustment){.kind = HR_ADJUST_CHARGE};
    case HR_METHOD_RESET:
        return (struct hr_adjustment){.kind = HR_ADJUST_RESET};
    case HR_METHOD_REPORT:
        return (struct hr_adjustment){.kind = HR_ADJUST_REPORT, .status = status};
    case HR_METHOD_USAGE:
        return (struct hr_adjustment){.kind = HR_ADJUST_USAGE};
    default:
        return (struct hr_adjustment){.kind = HR_ADJUST_NONE};
    }
}
