#include "node/audit/query.h"

#include <stdio.h>
#include <stdlib.h>

#include "limiter/policy/amount_text.h"
#include "limiter/policy/stage.h"
#include "rpc/api/hex.h"
#include "rpc/api/params.h"
#include "rpc/msgpack/pairs.h"

#define COUNT_DEFAULT 100

struct reading {
    const struct hr_query_context *context;
    struct hr_query *query;
    struct hr_fault *fault;
    struct hr_params params; /* scratch */
    struct hr_staged staged;
    char map[HR_ATTRIBUTES_MAX * (HR_ATTRIBUTE_NAME_BYTES_MAX + HR_ATTRIBUTE_VALUE_BYTES_MAX + 16)];
};

static bool refuse(struct reading *r, const char *words)
{
    hr_fault_set(r->fault, HR_CODE_INVALID_ARGUMENT, words);
    return false;
}

static void set_value(const struct reading *r, struct hr_span text, struct hr_query_value *ret_value)
{
    (void)snprintf(ret_value->clear, sizeof(ret_value->clear), "%.*s", (int)text.bytes, text.at);
    (void)hr_attribute_hash(&r->context->key, text, ret_value->hash);
    ret_value->hash[HR_HASHED_VALUE_BYTES] = '\0';
}

/* They are read as those of a request, and go through the same stage. */
static bool read_attributes(struct reading *r, struct hr_span value)
{
    struct hr_packer map = {.at = r->map, .room = sizeof(r->map)};
    hr_pack_map(&map, 1);
    hr_pack_text(&map, hr_param_key(HR_PARAM_ATTRIBUTES));
    hr_pack_raw(&map, value.at, value.bytes);
    if (!hr_packer_fits(&map)) {
        return refuse(r, "attributes are longer than those of a request may be");
    }
    if (!hr_params_decode(HR_METHOD_EXPLAIN, hr_packer_bytes(&map), &r->params, r->fault)) {
        return false;
    }
    struct hr_request request = hr_params_request(&r->params, 0);
    request.purpose = HR_FOR_USAGE; /* a search may name a segment of a path */
    hr_stage_run(r->context->policy, &request, NULL, (struct hr_now){.wall = r->context->now}, &r->staged);
    r->query->term_count = request.attribute_count;
    for (uint32_t i = 0; i < request.attribute_count; i++) {
        const struct hr_attribute *given = &request.attributes[i];
        const struct hr_span *staged = hr_staged_value(&r->staged, given->name);
        bool is_normalised = staged != NULL && hr_signal_name_in(given->name).bytes == 0;
        struct hr_query_term *term = &r->query->terms[i];
        (void)snprintf(term->name, sizeof(term->name), "%.*s", (int)given->name.bytes, given->name.at);
        set_value(r, given->value, &term->given);
        set_value(r, is_normalised ? *staged : given->value, &term->normalised);
    }
    return true;
}

/* A date stands for its midnight in UTC. */
static bool parse_instant(struct hr_span text, int64_t *ret_us)
{
    char midnight[sizeof("2026-01-31T00:00:00Z")];
    if (text.bytes == sizeof("2026-01-31") - 1) {
        (void)snprintf(midnight, sizeof(midnight), "%.10sT00:00:00Z", text.at);
        return hr_instant_parse(hr_span_of(midnight), ret_us);
    }
    return hr_instant_parse(text, ret_us);
}

static bool read_time(struct reading *r, const struct hr_pair *pair, struct hr_wall *ret_time)
{
    struct hr_span text = HR_SPAN("");
    uint64_t ago_ns = 0;
    int64_t us = 0, now_ns = r->context->now.ns;
    bool is_text = hr_unpack_text(&(struct hr_unpacker){pair->value}, &text) == HR_OK;
    if (is_text && hr_period_parse(text, &ago_ns) == HR_OK) {
        ret_time->ns = now_ns > (int64_t)ago_ns ? now_ns - (int64_t)ago_ns : 0;
        return true;
    }
    if (is_text && parse_instant(text, &us)) {
        ret_time->ns = us * HR_NS_PER_US;
        return true;
    }
    hr_fault_begin(r->fault, HR_CODE_INVALID_ARGUMENT);
    hr_fault_add_text(r->fault, pair->key);
    hr_fault_add(r->fault, " must be a duration such as 1h, a date, or a time such as 2026-01-31T09:30:00Z, not ");
    hr_fault_quote(r->fault, text);
    return false;
}

static bool read_kind(struct reading *r, struct hr_span value)
{
    static const char *const names[] = {[HR_QUERY_ALL] = "all",
                                        [HR_QUERY_DENIED] = "denied",
                                        [HR_QUERY_ADMITTED] = "admitted",
                                        [HR_QUERY_CHANGES] = "changes",
                                        [HR_QUERY_THRESHOLDS] = "thresholds"};
    struct hr_span text;
    bool is_text = hr_unpack_text(&(struct hr_unpacker){value}, &text) == HR_OK;
    for (enum hr_query_kind kind = 0; is_text && kind <= HR_QUERY_THRESHOLDS; kind++) {
        if (hr_span_equal(text, hr_span_of(names[kind]))) {
            r->query->kind = kind;
            return true;
        }
    }
    return refuse(r, "kind must be all, denied, admitted, changes or thresholds");
}

static bool read_count(struct reading *r, struct hr_span value)
{
    uint64_t count = 0;
    if (hr_unpack_integral(&(struct hr_unpacker){value}, &count) != HR_OK || count < 1 || count > HR_QUERY_COUNT_MAX) {
        return refuse(r, "count must be a whole number from 1 to 10000");
    }
    r->query->count = (uint32_t)count;
    return true;
}

static bool read_cursor(struct reading *r, struct hr_span value)
{
    struct hr_span text;
    struct hr_id128 words;
    if (hr_unpack_text(&(struct hr_unpacker){value}, &text) != HR_OK || !hr_hex_read(text, &words)) {
        return refuse(r, "cursor must be that of an earlier answer");
    }
    r->query->cursor = (struct hr_query_cursor){words.hi, words.lo};
    return true;
}

static bool read_after(struct reading *r, struct hr_span value)
{
    struct hr_span text;
    struct hr_id128 words;
    if (hr_unpack_text(&(struct hr_unpacker){value}, &text) != HR_OK || !hr_hex_read(text, &words)) {
        return refuse(r, "after must be the position of an earlier answer");
    }
    r->query->after = (struct hr_log_position){words.hi, words.lo};
    return true;
}

static bool read_node(struct reading *r, struct hr_span value)
{
    return hr_unpack_text(&(struct hr_unpacker){value}, &r->query->node) == HR_OK || refuse(r, "node must be a name");
}

static bool read_region(struct reading *r, struct hr_span value)
{
    return hr_unpack_text(&(struct hr_unpacker){value}, &r->query->region) == HR_OK ||
           refuse(r, "region must be a name");
}

static bool read_pair(struct reading *r, const struct hr_pair *pair)
{
    static const struct {
        const char *key;
        bool (*read)(struct reading *r, struct hr_span value);
    } readers[] = {{"attributes", read_attributes},
                   {"kind", read_kind},
                   {"count", read_count},
                   {"cursor", read_cursor},
                   {"node", read_node},
                   {"region", read_region},
                   {"after", read_after}};
    bool is_null = hr_unpack_nil(&(struct hr_unpacker){pair->value}) == HR_OK;
    bool is_since = hr_span_equal(pair->key, HR_SPAN("since"));
    if (is_since || hr_span_equal(pair->key, HR_SPAN("until"))) {
        return is_null || read_time(r, pair, is_since ? &r->query->since : &r->query->until);
    }
    for (size_t i = 0; i < sizeof(readers) / sizeof(readers[0]); i++) {
        if (hr_span_equal(pair->key, hr_span_of(readers[i].key))) {
            return is_null || readers[i].read(r, pair->value);
        }
    }
    hr_fault_set(r->fault, HR_CODE_INVALID_ARGUMENT, "unknown key ");
    hr_fault_quote(r->fault, pair->key);
    return false;
}

static bool read_map(struct reading *r, struct hr_span params)
{
    struct hr_pairs pairs;
    struct hr_pair pair;
    enum hr_err err = hr_pairs_begin(&pairs, params);
    while (err == HR_OK && (err = hr_pairs_next(&pairs, &pair)) == HR_OK) {
        if (!read_pair(r, &pair)) {
            return false;
        }
    }
    if (err != HR_E_NOT_FOUND) {
        return refuse(r, "params must be a map whose keys are text");
    }
    hr_instant_text(r->query->since, r->query->since_text);
    hr_instant_text(r->query->until, r->query->until_text);
    return true;
}

bool hr_query_read(struct hr_span params, const struct hr_query_context *context, struct hr_query *ret_query,
                   struct hr_fault *ret_fault)
{
    struct reading *r = malloc(sizeof(*r)); /* too large for the stack */
    if (r == NULL) {
        hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "not enough memory");
        return false;
    }
    r->context = context;
    r->query = ret_query;
    r->fault = ret_fault;
    *ret_query = (struct hr_query){.until = {HR_TIME_NS_MAX}, .count = COUNT_DEFAULT};
    bool is_read = read_map(r, params);
    free(r);
    return is_read;
}
