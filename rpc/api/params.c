#include "rpc/api/params.h"

#include "base/inline.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/amount_text.h"
#include "rpc/api/hex.h"

/* What one map is read into. */
struct reading {
    struct hr_unpacker in;
    struct hr_params *params;
    struct hr_fault *fault;
    bool is_one_of_many;
    uint32_t index; /* of a check in check_many */
};

static const struct hr_span keys[HR_PARAM_COUNT] = {
#define X(param, key) [HR_PARAM_##param] = {(key), sizeof(key) - 1},
    HR_PARAM_LIST(X)
#undef X
};

struct hr_span hr_param_key(enum hr_param param)
{
    return keys[param];
}

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

/* Not by assigning one to the next: the compiler would read back in one piece what it has just written in two, and
 * wait for it. */
static inline void set_empty(struct hr_span *span)
{
    span->at = "";
    span->bytes = 0;
}

static void init_params(struct hr_params *params)
{
    params->present = 0;
    params->attribute_count = 0;
    params->names = 0;
    params->cost = 1;
    params->id_ttl_ms = HR_ID_TTL_MS_MAX;
    params->peek = params->partitions = params->windows = false;
    params->detail = true;
    params->requests.count = 0;
    set_empty(&params->requests.values);
    set_empty(&params->id);
    set_empty(&params->key);
    set_empty(&params->rate);
    set_empty(&params->name);
    set_empty(&params->limit);
    params->burst = 0;
    params->steady_offset_ms = params->wall_offset_ms = 0;
    params->algorithm = HR_TOKEN_BUCKET;
    params->scope = HR_SCOPE_REGION;
    params->cap = HR_CAP_STRICT;
    params->on_partition = HR_PARTITION_SHARE;
    params->lease = (struct hr_id128){0, 0};
    params->age_ms = params->ttl_ns = 0;
    params->status = 0;
    params->any_period = params->count_denied = params->is_converted = false;
    params->durability = HR_PERIODIC;
    params->value_millionths = 0;
    params->values.count = params->limit_count = 0;
    set_empty(&params->values.packed);
    set_empty(&params->token);
}

/* Begins the fault; in a check_many with the request's place. The other words come next. */
static void blame(struct reading *r, const char *words)
{
    hr_fault_begin(r->fault, HR_CODE_INVALID_ARGUMENT);
    if (r->is_one_of_many) {
        hr_fault_add(r->fault, "requests[");
        hr_fault_add_number(r->fault, r->index);
        hr_fault_add(r->fault, "]: ");
    }
    hr_fault_add(r->fault, words);
}

static bool refuse(struct reading *r, const char *words)
{
    blame(r, words);
    return false;
}

static bool refuse_quoting(struct reading *r, const char *words, struct hr_span text)
{
    blame(r, words);
    hr_fault_quote(r->fault, text);
    return false;
}

static bool refuse_range(struct reading *r, const char *words, uint64_t min, uint64_t max)
{
    blame(r, words);
    hr_fault_add(r->fault, " from ");
    hr_fault_add_number(r->fault, min);
    hr_fault_add(r->fault, " to ");
    hr_fault_add_number(r->fault, max);
    return false;
}

static inline enum hr_err read_whole(struct reading *r, uint64_t *ret_value)
{
    if (hr_unpack_whole(&r->in, ret_value) == HR_OK) {
        return HR_OK;
    }
    r->params->is_converted = true;
    return hr_unpack_integral(&r->in, ret_value);
}

/* A text, or the text of an integer or a boolean. */
static inline bool read_scalar(struct reading *r, struct hr_digits *digits, struct hr_span *ret_text)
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

static bool read_cost(struct reading *r)
{
    if (read_whole(r, &r->params->cost) != HR_OK || r->params->cost > HR_COST_MAX) {
        return refuse_range(r, "cost must be a whole number", 0, HR_COST_MAX);
    }
    return true;
}

static bool read_burst(struct reading *r)
{
    uint64_t *burst = &r->params->burst;
    if (read_whole(r, burst) != HR_OK || *burst < 1 || *burst > HR_COST_MAX) {
        return refuse_range(r, "burst must be a whole number", 1, HR_COST_MAX);
    }
    return true;
}

static bool read_id(struct reading *r)
{
    struct hr_span *id = &r->params->id;
    if (hr_unpack_text(&r->in, id) != HR_OK || id->bytes < 1 || id->bytes > HR_ID_BYTES_MAX) {
        return refuse_range(r, "id must be text with a length in bytes", 1, HR_ID_BYTES_MAX);
    }
    return true;
}

static bool read_id_ttl(struct reading *r)
{
    uint64_t ttl_ms;
    if (read_whole(r, &ttl_ms) != HR_OK || ttl_ms < 1 || ttl_ms > HR_ID_TTL_MS_MAX) {
        return refuse_range(r, "id_ttl_ms must be a whole number", 1, HR_ID_TTL_MS_MAX);
    }
    r->params->id_ttl_ms = (uint16_t)ttl_ms;
    return true;
}

static bool read_peek(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->peek) == HR_OK || refuse(r, "peek must be true or false");
}

static bool read_detail(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->detail) == HR_OK || refuse(r, "detail must be true or false");
}

static bool read_windows(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->windows) == HR_OK || refuse(r, "windows must be true or false");
}

static bool read_partitions(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->partitions) == HR_OK || refuse(r, "partitions must be true or false");
}

static bool read_key(struct reading *r)
{
    /* A request has a key or attributes, never both. */
    if (!read_scalar(r, &r->params->digits[0], &r->params->key) || !hr_attribute_value_is_valid(r->params->key)) {
        return refuse(r, "key must be text of at most 1024 bytes of UTF-8 without NUL");
    }
    return true;
}

static bool read_rate(struct reading *r)
{
    struct hr_span *rate = &r->params->rate;
    if (hr_unpack_text(&r->in, rate) != HR_OK || rate->bytes < 1 || rate->bytes > HR_RATE_BYTES_MAX) {
        return refuse(r, "rate must be text as in a limits file, such as \"50/s\" or \"10 per 30s\"");
    }
    return true;
}

static bool read_algorithm(struct reading *r)
{
    static const struct {
        struct hr_span name;
        enum hr_algorithm algorithm;
    } algorithms[] = {
#define X(value, name, ...) {{(name), sizeof(name) - 1}, (value)},
        HR_ALGORITHM_LIST(X)
#undef X
    };
    struct hr_span name = HR_SPAN("");
    bool is_text = hr_unpack_text(&r->in, &name) == HR_OK;
    for (size_t i = 0; is_text && i < sizeof(algorithms) / sizeof(algorithms[0]); i++) {
        if (hr_span_equal(algorithms[i].name, name) && hr_algorithm_has_rate(algorithms[i].algorithm)) {
            r->params->algorithm = algorithms[i].algorithm;
            return true;
        }
    }
    return refuse(r, "algorithm must be token_bucket, gcra, leaky_bucket, fixed_window, sliding_window or sliding_log");
}

static bool read_scope(struct reading *r)
{
    struct hr_span name = HR_SPAN("");
    bool is_text = hr_unpack_text(&r->in, &name) == HR_OK;
    bool is_global = hr_span_equal(name, HR_SPAN("global"));
    if (!is_text || (!is_global && !hr_span_equal(name, HR_SPAN("region")))) {
        return refuse(r, "scope must be region or global");
    }
    r->params->scope = is_global ? HR_SCOPE_GLOBAL : HR_SCOPE_REGION;
    return true;
}

static bool read_cap(struct reading *r)
{
    struct hr_span name = HR_SPAN("");
    bool is_known = hr_unpack_text(&r->in, &name) == HR_OK &&
                    (hr_span_equal(name, HR_SPAN("strict")) || hr_span_equal(name, HR_SPAN("loose")));
    r->params->cap = hr_span_equal(name, HR_SPAN("loose")) ? HR_CAP_LOOSE : HR_CAP_STRICT;
    return is_known || refuse(r, "cap must be strict or loose");
}

static bool read_on_partition(struct reading *r)
{
    struct hr_span name = HR_SPAN("");
    bool is_known = hr_unpack_text(&r->in, &name) == HR_OK &&
                    (hr_span_equal(name, HR_SPAN("share")) || hr_span_equal(name, HR_SPAN("whole")));
    r->params->on_partition = hr_span_equal(name, HR_SPAN("whole")) ? HR_PARTITION_WHOLE : HR_PARTITION_SHARE;
    return is_known || refuse(r, "on_partition must be share or whole");
}

static bool read_lease(struct reading *r)
{
    struct hr_span digits;
    if (hr_unpack_text(&r->in, &digits) != HR_OK || !hr_hex_read(digits, &r->params->lease)) {
        return refuse(r, "lease must be 32 hexadecimal digits");
    }
    return true;
}

static bool read_name(struct reading *r)
{
    if (hr_unpack_text(&r->in, &r->params->name) != HR_OK || !hr_limit_name_is_valid(r->params->name)) {
        return refuse(r, "name must be 1 to 64 letters, digits, _ . or -");
    }
    return true;
}

static bool read_offset(struct reading *r, int64_t *offset_ms)
{
    bool is_read = hr_unpack_signed(&r->in, offset_ms) == HR_OK;
    return (is_read && *offset_ms >= -HR_OFFSET_MS_MAX && *offset_ms <= HR_OFFSET_MS_MAX) ||
           refuse(r, "an offset must be a whole number of milliseconds, 366 days at most either way");
}

static bool read_steady_offset(struct reading *r)
{
    return read_offset(r, &r->params->steady_offset_ms);
}

static bool read_wall_offset(struct reading *r)
{
    return read_offset(r, &r->params->wall_offset_ms);
}

static bool has_attribute(const struct hr_params *params, struct hr_span name)
{
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        if (hr_span_equal(params->attributes[i].name, name)) {
            return true;
        }
    }
    return false;
}

static bool read_attribute(struct reading *r)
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
    if (!read_scalar(r, &r->params->digits[r->params->attribute_count], &attribute.value) ||
        !hr_attribute_value_is_valid(attribute.value)) {
        return refuse_quoting(
            r, "an attribute must be an integer, a boolean, or text of at most 1024 bytes of UTF-8 without NUL: ",
            attribute.name);
    }
    r->params->attributes[r->params->attribute_count++] = attribute;
    return true;
}

static bool read_attributes(struct reading *r)
{
    uint32_t count;
    if (hr_unpack_map(&r->in, &count) != HR_OK || count < 1 || count > HR_ATTRIBUTES_MAX) {
        return refuse_range(r, "attributes must be a map with a size", 1, HR_ATTRIBUTES_MAX);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!read_attribute(r)) {
            return false;
        }
    }
    return true;
}

static bool read_limits(struct reading *r)
{
    struct hr_params *params = r->params;
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || count < 1 || count > HR_SELECTED_MAX) {
        return refuse_range(r, "limits must be an array of names with a length", 1, HR_SELECTED_MAX);
    }
    for (; params->limit_count < count; params->limit_count++) {
        struct hr_span name = HR_SPAN("");
        if (hr_unpack_text(&r->in, &name) != HR_OK || !hr_limit_name_is_valid(name)) {
            return refuse_quoting(r, "limits must hold names of limits, not ", name);
        }
        params->limits[params->limit_count] = name;
    }
    return true;
}

static bool read_age(struct reading *r)
{
    uint64_t age_ms;
    if (read_whole(r, &age_ms) != HR_OK) {
        return refuse(r, "age_ms must be a whole number of milliseconds, 0 or more");
    }
    r->params->age_ms = age_ms < HR_AGE_MS_MAX ? age_ms : HR_AGE_MS_MAX;
    return true;
}

static bool read_status(struct reading *r)
{
    struct hr_digits digits;
    struct hr_span text = HR_SPAN("");
    bool is_read = hr_unpack_as_text(&r->in, &digits, &text) == HR_OK;
    if (is_read && hr_span_equal(text, HR_SPAN("timeout"))) {
        r->params->status = HR_STATUS_TIMEOUT;
        return true;
    }
    is_read = is_read && text.bytes >= 1 && text.bytes <= 3;
    for (size_t i = 0; is_read && i < text.bytes; i++) {
        is_read = text.at[i] >= '0' && text.at[i] <= '9';
        r->params->status = (uint16_t)(r->params->status * 10 + text.at[i] - '0');
    }
    return is_read || refuse(r, "status must be a number from 0 to 999, such as 503, or \"timeout\"");
}

static bool read_value(struct reading *r)
{
    return hr_unpack_millionths(&r->in, &r->params->value_millionths) == HR_OK ||
           refuse(r, "value must be a number of at most 9000000000000 either way");
}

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

static bool read_values(struct reading *r)
{
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || count < 1 || count > HR_VALUES_MAX) {
        return refuse_range(r, "values must be an array with a length", 1, HR_VALUES_MAX);
    }
    struct hr_values rest = {.packed = r->in.left, .count = count};
    while (rest.count > 0) {
        struct hr_span value;
        if (!hr_values_next(&rest, &value) || !hr_attribute_value_is_valid(value)) {
            return refuse(r, "each of values must be an integer, or text of at most 1024 bytes of UTF-8 without NUL");
        }
    }
    r->params->values.packed = (struct hr_span){r->in.left.at, r->in.left.bytes - rest.packed.bytes};
    r->params->values.count = count;
    r->in.left = rest.packed;
    return true;
}

static bool read_ttl(struct reading *r)
{
    struct hr_span text;
    return (hr_unpack_text(&r->in, &text) == HR_OK && hr_period_parse(text, &r->params->ttl_ns) == HR_OK) ||
           refuse(r, "ttl must be text with a unit, such as \"90s\" or \"1h\", from 1 ms to 366 days");
}

static bool read_token(struct reading *r)
{
    struct hr_span *token = &r->params->token;
    if (hr_unpack_text(&r->in, token) != HR_OK || token->bytes < 1 || token->bytes > HR_TOKEN_BYTES_MAX) {
        return refuse_range(r, "token must be text with a length in bytes", 1, HR_TOKEN_BYTES_MAX);
    }
    return true;
}

static bool read_count_denied(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->count_denied) == HR_OK || refuse(r, "count_denied must be true or false");
}

static bool read_any_period(struct reading *r)
{
    return hr_unpack_bool(&r->in, &r->params->any_period) == HR_OK || refuse(r, "any_period must be true or false");
}

static bool read_durability(struct reading *r)
{
    struct hr_span name = HR_SPAN("");
    bool is_text = hr_unpack_text(&r->in, &name) == HR_OK;
    r->params->durability = hr_span_equal(name, HR_SPAN("memory"))     ? HR_MEMORY
                            : hr_span_equal(name, HR_SPAN("reserved")) ? HR_RESERVED
                                                                       : HR_PERIODIC;
    return (is_text && (r->params->durability != HR_PERIODIC || hr_span_equal(name, HR_SPAN("periodic")))) ||
           refuse(r, "durability must be memory, periodic or reserved");
}

static bool read_map(struct reading *r, enum hr_method method);

/* Decodes each request and keeps only where they are: a thousand of them would be a megabyte. */
static bool read_requests(struct reading *r)
{
    uint32_t count;
    if (hr_unpack_array(&r->in, &count) != HR_OK || count > HR_REQUESTS_MAX) {
        return refuse_range(r, "requests must be an array with a length", 0, HR_REQUESTS_MAX);
    }
    struct hr_params params;
    struct reading one = {.in = r->in, .params = &params, .fault = r->fault, .is_one_of_many = true};
    for (; one.index < count; one.index++) {
        init_params(&params);
        if (!read_map(&one, HR_METHOD_CHECK)) {
            return false;
        }
    }
    struct hr_span values = {r->in.left.at, r->in.left.bytes - one.in.left.bytes};
    r->params->requests = (struct hr_requests){values, count};
    r->in = one.in;
    return true;
}

static bool (*const readers[HR_PARAM_COUNT])(struct reading *r) = {
    [HR_PARAM_ATTRIBUTES] = read_attributes,
    [HR_PARAM_COST] = read_cost,
    [HR_PARAM_ID] = read_id,
    [HR_PARAM_ID_TTL_MS] = read_id_ttl,
    [HR_PARAM_PEEK] = read_peek,
    [HR_PARAM_DETAIL] = read_detail,
    [HR_PARAM_REQUESTS] = read_requests,
    [HR_PARAM_KEY] = read_key,
    [HR_PARAM_RATE] = read_rate,
    [HR_PARAM_BURST] = read_burst,
    [HR_PARAM_ALGORITHM] = read_algorithm,
    [HR_PARAM_SCOPE] = read_scope,
    [HR_PARAM_CAP] = read_cap,
    [HR_PARAM_ON_PARTITION] = read_on_partition,
    [HR_PARAM_LEASE] = read_lease,
    [HR_PARAM_NAME] = read_name,
    [HR_PARAM_PARTITIONS] = read_partitions,
    [HR_PARAM_STEADY_OFFSET_MS] = read_steady_offset,
    [HR_PARAM_WALL_OFFSET_MS] = read_wall_offset,
    [HR_PARAM_LIMITS] = read_limits,
    [HR_PARAM_AGE_MS] = read_age,
    [HR_PARAM_STATUS] = read_status,
    [HR_PARAM_VALUE] = read_value,
    [HR_PARAM_VALUES] = read_values,
    [HR_PARAM_TTL] = read_ttl,
    [HR_PARAM_TOKEN] = read_token,
    [HR_PARAM_COUNT_DENIED] = read_count_denied,
    [HR_PARAM_WINDOWS] = read_windows,
    [HR_PARAM_ANY_PERIOD] = read_any_period,
    [HR_PARAM_DURABILITY] = read_durability,
};

/* The keys of most requests, quickly. HR_PARAM_COUNT: it is none of them. */
static enum hr_param find_usual_param(struct hr_span key)
{
    switch (key.bytes) {
    case 2:
        return HR_SPAN_IS(key, "id") ? HR_PARAM_ID : HR_PARAM_COUNT;
    case 3:
        return HR_SPAN_IS(key, "key") ? HR_PARAM_KEY : HR_SPAN_IS(key, "cap") ? HR_PARAM_CAP : HR_PARAM_COUNT;
    case 4:
        return HR_SPAN_IS(key, "cost")   ? HR_PARAM_COST
               : HR_SPAN_IS(key, "peek") ? HR_PARAM_PEEK
               : HR_SPAN_IS(key, "rate") ? HR_PARAM_RATE
               : HR_SPAN_IS(key, "name") ? HR_PARAM_NAME
                                         : HR_PARAM_COUNT;
    case 5:
        return HR_SPAN_IS(key, "burst")   ? HR_PARAM_BURST
               : HR_SPAN_IS(key, "scope") ? HR_PARAM_SCOPE
               : HR_SPAN_IS(key, "lease") ? HR_PARAM_LEASE
                                          : HR_PARAM_COUNT;
    case 6:
        return HR_SPAN_IS(key, "detail") ? HR_PARAM_DETAIL : HR_PARAM_COUNT;
    case 7:
        return HR_SPAN_IS(key, "windows") ? HR_PARAM_WINDOWS : HR_PARAM_COUNT;
    case 8:
        return HR_SPAN_IS(key, "requests") ? HR_PARAM_REQUESTS : HR_PARAM_COUNT;
    case 9:
        return HR_SPAN_IS(key, "algorithm")   ? HR_PARAM_ALGORITHM
               : HR_SPAN_IS(key, "id_ttl_ms") ? HR_PARAM_ID_TTL_MS
                                              : HR_PARAM_COUNT;
    case 10:
        return HR_SPAN_IS(key, "attributes")   ? HR_PARAM_ATTRIBUTES
               : HR_SPAN_IS(key, "any_period") ? HR_PARAM_ANY_PERIOD
               : HR_SPAN_IS(key, "durability") ? HR_PARAM_DURABILITY
                                               : HR_PARAM_COUNT;
    case 12:
        return HR_SPAN_IS(key, "count_denied") ? HR_PARAM_COUNT_DENIED : HR_PARAM_COUNT;
    default:
        return HR_PARAM_COUNT;
    }
}

/* HR_PARAM_COUNT where there is none. */
static enum hr_param find_param(struct hr_span key)
{
    enum hr_param param = find_usual_param(key);
    for (unsigned i = 0; param == HR_PARAM_COUNT && i < HR_PARAM_COUNT; i++) {
        param = hr_span_equal(keys[i], key) ? (enum hr_param)i : HR_PARAM_COUNT;
    }
    return param;
}

static bool read_pair(struct reading *r, unsigned allowed)
{
    struct hr_span key;
    if (hr_unpack_text(&r->in, &key) != HR_OK) {
        return refuse(r, "a key must be text");
    }
    enum hr_param param = find_param(key);
    if (param == HR_PARAM_COUNT || (allowed & HR_PARAM_BIT(param)) == 0) {
        return refuse_quoting(r, "unknown key ", key);
    }
    if ((r->params->present & HR_PARAM_BIT(param)) != 0) {
        return refuse_quoting(r, "a key is given twice: ", key);
    }
    if (skip_null(r)) {
        return true;
    }
    r->params->present |= HR_PARAM_BIT(param);
    return readers[param](r);
}

/* Names the first of some parameters. */
static bool refuse_param(struct reading *r, const char *words, unsigned params)
{
    unsigned first = 0;
    while (first + 1 < HR_PARAM_COUNT && (params & HR_PARAM_BIT(first)) == 0) {
        first++;
    }
    return refuse_quoting(r, words, keys[first]);
}

/* Does it have the keys of one form of its method? */
static bool check_form(struct reading *r, const struct hr_method_info *form)
{
    unsigned present = r->params->present, foreign = present & ~(form->required | form->optional);
    if (foreign != 0) {
        return refuse_param(
            r, (present & BIT(KEY)) != 0 ? "a request with key cannot have " : "only a request with key can have ",
            foreign);
    }
    return (form->required & ~present) == 0 || refuse_param(r, "a key is missing: ", form->required & ~present);
}

static bool read_map(struct reading *r, enum hr_method method)
{
    uint32_t count;
    if (hr_unpack_map(&r->in, &count) != HR_OK) {
        return refuse(r, r->is_one_of_many ? "a request must be a map" : "params must be an array holding one map");
    }
    const struct hr_method_info *info = hr_method_info(method);
    const struct hr_method_info *by_key = method == HR_METHOD_CHECK ? info : hr_method_form(method, BIT(KEY));
    for (uint32_t i = 0; i < count; i++) {
        if (!read_pair(r, info->required | info->optional | by_key->required | by_key->optional)) {
            return false;
        }
    }
    if (!check_form(r, (r->params->present & BIT(KEY)) != 0 ? by_key : info)) {
        return false;
    }
    if ((r->params->present & (BIT(ID) | BIT(ID_TTL_MS))) == BIT(ID_TTL_MS)) {
        return refuse(r, "id_ttl_ms needs an id");
    }
    if ((r->params->present & BIT(CAP)) != 0 && r->params->scope != HR_SCOPE_GLOBAL) {
        return refuse(r, "cap needs scope: global");
    }
    if ((r->params->present & BIT(ON_PARTITION)) != 0 && r->params->cap != HR_CAP_LOOSE) {
        return refuse(r, "on_partition needs cap: loose");
    }
    if (r->params->scope == HR_SCOPE_GLOBAL && r->params->cap == HR_CAP_STRICT &&
        r->params->algorithm == HR_SLIDING_LOG) {
        return refuse(r, "a global sliding_log needs cap: loose"); /* as in a limits file */
    }
    return true;
}

/* One pair of a limit. Only its name is understood here; whoever compiles limits reads the rest. */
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
    if (hr_span_equal(key, keys[HR_PARAM_NAME])) {
        r->params->present |= BIT(NAME);
        return read_name(r);
    }
    return hr_unpack_skip(&r->in, &value) == HR_OK || refuse_quoting(r, "a value cannot be read: ", key);
}

static bool read_limit(struct reading *r)
{
    struct hr_span map = r->in.left, seen[HR_LIMIT_KEYS_MAX];
    uint32_t count;
    if (hr_unpack_map(&r->in, &count) != HR_OK || count > HR_LIMIT_KEYS_MAX) {
        return refuse_range(r, "a limit must be a map with a size", 1, HR_LIMIT_KEYS_MAX);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!read_limit_pair(r, seen, i)) {
            return false;
        }
    }
    if ((r->params->present & BIT(NAME)) == 0) {
        return refuse_quoting(r, "a key is missing: ", keys[HR_PARAM_NAME]);
    }
    r->params->limit = (struct hr_span){map.at, map.bytes - r->in.left.bytes};
    return true;
}

bool hr_params_decode(enum hr_method method, struct hr_span map, struct hr_params *ret_params,
                      struct hr_fault *ret_fault)
{
    struct reading r = {.in = {map}, .params = ret_params, .fault = ret_fault};
    init_params(ret_params);
    return method == HR_METHOD_LIMITS_PUT ? read_limit(&r) : read_map(&r, method);
}

/* Of checks that are not alike, one in so many is learned: where no two are, to learn each would be for nothing. */
#define LEARNED_OF_OTHERS 4

#define ALIKE_KEYS (BIT(ATTRIBUTES) | BIT(COST) | BIT(ID) | BIT(ID_TTL_MS) | BIT(PEEK) | BIT(DETAIL) | BIT(WINDOWS))

static void learn(struct hr_alike *alike, struct hr_span map, const struct hr_params *params)
{
    struct hr_span texts[HR_TEMPLATE_TEXTS_MAX];
    bool has_id = params->id.bytes > 0;
    uint32_t count = params->attribute_count + has_id;
    if (count > HR_TEMPLATE_TEXTS_MAX || (params->present & ~ALIKE_KEYS) != 0 || params->is_converted) {
        return;
    }
    bool is_id_first = has_id && params->id.at < params->attributes[0].name.at;
    if (has_id) {
        texts[is_id_first ? 0 : count - 1] = params->id;
        alike->name_bytes[is_id_first ? 0 : count - 1] = 0;
    }
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        texts[is_id_first + i] = params->attributes[i].value;
        alike->name_bytes[is_id_first + i] = (uint32_t)params->attributes[i].name.bytes;
    }
    alike->present = params->present;
    alike->cost = params->cost;
    alike->id_ttl_ms = params->id_ttl_ms;
    alike->peek = params->peek;
    alike->detail = params->detail;
    alike->windows = params->windows;
    hr_template_cut(&alike->template, map, texts, count);
}

/* The texts of a map that matches. An attribute's name stands right before its value. False: one is not valid. */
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

/* False: it is not alike, or not valid. */
static bool read_alike(const struct hr_alike *alike, struct hr_span map, hr_fit fit, struct hr_params *params)
{
    if (!hr_fit_is_to(fit, &alike->template) &&
        (map.bytes == 0 || hr_template_match(&alike->template, map, &fit) != map.bytes)) {
        return false;
    }
    params->names = alike->template.number;
    params->present = alike->present;
    params->cost = alike->cost;
    params->id_ttl_ms = alike->id_ttl_ms;
    params->peek = alike->peek;
    params->detail = alike->detail;
    params->windows = alike->windows;
    params->limit_count = 0;
    set_empty(&params->id);
    return read_texts_alike(alike, map, params);
}

HR_APART static bool read_unlike(struct hr_alike *alike, struct hr_span map, struct hr_params *ret_params,
                                 struct hr_fault *ret_fault)
{
    struct reading r = {.in = {map}, .params = ret_params, .fault = ret_fault};
    init_params(ret_params);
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

bool hr_requests_next(struct hr_requests *requests, struct hr_params *ret_params)
{
    if (requests->count == 0) {
        return false;
    }
    struct hr_fault fault;
    struct reading r = {.in = {requests->values}, .params = ret_params, .fault = &fault};
    init_params(ret_params);
    if (!read_map(&r, HR_METHOD_CHECK)) {
        return false; /* the bytes have changed since they were accepted */
    }
    *requests = (struct hr_requests){r.in.left, requests->count - 1};
    return true;
}

struct hr_request hr_params_request(const struct hr_params *params, uint64_t serial)
{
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
        .age_ms = params->age_ms,
    };
}

struct hr_adjustment hr_method_adjustment(enum hr_method method, uint16_t status)
{
    switch ((int)method) {
    case HR_METHOD_REFUND:
        return (struct hr_adjustment){.kind = HR_ADJUST_REFUND};
    case HR_METHOD_CHARGE:
        return (struct hr_adjustment){.kind = HR_ADJUST_CHARGE};
    case HR_METHOD_RESET:
        return (struct hr_adjustment){.kind = HR_ADJUST_RESET};
    case HR_METHOD_REPORT:
        return (struct hr_adjustment){HR_ADJUST_REPORT, status};
    default:
        return (struct hr_adjustment){.kind = HR_ADJUST_NONE};
    }
}
