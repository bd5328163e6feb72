#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/door/common/common.h"
#include "node/door/envoy/envoy.h"

#define PLAIN_TEXT "text/plain; charset=utf-8"
#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* --- reading --- */

/* A field under the two names that protobuf's JSON mapping accepts. */
struct field {
    const char *name, *json_name;
};

struct reader {
    struct hr_fault *fault;
    struct hr_envoy_entry *entries; /* room for all entries that are not read yet */
};

static bool refuse(const struct reader *r, const char *what, const char *expected)
{
    hr_fault_set(r->fault, HR_CODE_INVALID_ARGUMENT, what);
    hr_fault_add(r->fault, " must be ");
    hr_fault_add(r->fault, expected);
    return false;
}

static bool refuse_field(const struct reader *r, const char *why, const char *name)
{
    hr_fault_set(r->fault, HR_CODE_INVALID_ARGUMENT, why);
    hr_fault_quote(r->fault, hr_span_of(name));
    return false;
}

/* values[i], all NULL before, becomes the value of fields[i] unless that is missing or null. */
static bool read_fields(const struct reader *r, json_t *object, const char *what, const struct field *fields,
                        size_t count, json_t **values)
{
    if (!json_is_object(object)) {
        return refuse(r, what, "an object");
    }
    for (void *pair = json_object_iter(object); pair != NULL; pair = json_object_iter_next(object, pair)) {
        const char *name = json_object_iter_key(pair);
        size_t i = 0;
        while (i < count && strcmp(name, fields[i].name) != 0 && strcmp(name, fields[i].json_name) != 0) {
            i++;
        }
        if (i == count || values[i] != NULL) {
            return refuse_field(r, i == count ? "unknown field " : "repeated field ", name);
        }
        json_t *value = json_object_iter_value(pair);
        values[i] = json_is_null(value) ? NULL : value;
    }
    return true;
}

static struct hr_span text_of(const json_t *value)
{
    return json_is_string(value) ? (struct hr_span){json_string_value(value), json_string_length(value)} : HR_SPAN("");
}

static bool read_text(const struct reader *r, const json_t *value, const char *what, struct hr_span *ret_text)
{
    *ret_text = text_of(value);
    return value == NULL || json_is_string(value) || refuse(r, what, "a string");
}

static bool parse_digits(struct hr_span text, uint64_t *ret_number)
{
    uint64_t number = 0;
    for (size_t i = 0; i < text.bytes; i++) {
        unsigned digit = (unsigned)(unsigned char)text.at[i] - '0';
        if (digit > 9 || number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    *ret_number = number;
    return text.bytes > 0;
}

/* 5, 5.0, 5e0 or "5". All JSON numbers were read as reals: jansson has no integers above 2^63. */
static bool parse_number(const json_t *value, uint64_t *ret_number)
{
    if (!json_is_real(value)) {
        return parse_digits(text_of(value), ret_number);
    }
    double real = json_real_value(value);
    if (real < 0 || real > 0x1p64) {
        return false;
    }
    *ret_number = real < 0x1p64 ? (uint64_t)real : UINT64_MAX;
    return (double)*ret_number >= real;
}

static bool read_uint32(const struct reader *r, const json_t *value, const char *what, uint32_t *ret_number)
{
    uint64_t number = 0;
    if (value != NULL && (!parse_number(value, &number) || number > UINT32_MAX)) {
        return refuse(r, what, "a whole number from 0 to 2^32 - 1");
    }
    *ret_number = (uint32_t)number;
    return true;
}

static bool read_unit(const struct reader *r, const json_t *value, enum hr_envoy_unit *ret_unit)
{
    uint64_t number = 0;
    bool is_number = json_is_real(value) && parse_number(value, &number) && number <= INT32_MAX;
    *ret_unit = is_number ? hr_envoy_unit_of_number((int64_t)number) : hr_envoy_unit_of_name(text_of(value));
    return value == NULL || is_number || hr_span_equal(text_of(value), hr_span_of(hr_envoy_unit_name(*ret_unit))) ||
           refuse(r, "unit", "SECOND, MINUTE, HOUR, DAY, WEEK, MONTH or YEAR");
}

static bool read_override(const struct reader *r, json_t *object, struct hr_envoy_rate *ret_rate)
{
    static const struct field fields[] = {
        {"requests_per_unit", "requestsPerUnit"}, {"unit", "unit"}, {"unit_multiplier", "unitMultiplier"}};
    json_t *values[COUNT_OF(fields)] = {NULL};
    return read_fields(r, object, "limit", fields, COUNT_OF(fields), values) &&
           read_uint32(r, values[0], fields[0].name, &ret_rate->requests) && read_unit(r, values[1], &ret_rate->unit) &&
           read_uint32(r, values[2], fields[2].name, &ret_rate->multiplier);
}

static bool read_entries(struct reader *r, const json_t *array, struct hr_envoy_descriptor *descriptor)
{
    static const struct field fields[] = {{"key", "key"}, {"value", "value"}};
    if (array != NULL && !json_is_array(array)) {
        return refuse(r, "entries", "an array");
    }
    descriptor->entries = r->entries;
    descriptor->entry_count = json_array_size(array);
    for (size_t i = 0; i < descriptor->entry_count; i++, r->entries++) {
        json_t *values[COUNT_OF(fields)] = {NULL};
        if (!read_fields(r, json_array_get(array, i), "an entry", fields, COUNT_OF(fields), values) ||
            !read_text(r, values[0], "key", &r->entries->key) ||
            !read_text(r, values[1], "value", &r->entries->value)) {
            return false;
        }
    }
    return true;
}

static bool read_descriptor(struct reader *r, json_t *object, struct hr_envoy_descriptor *descriptor)
{
    enum { ENTRIES, LIMIT, HITS, NEGATIVE, COUNT };
    static const struct field fields[COUNT] = {{"entries", "entries"},
                                               {"limit", "limit"},
                                               {"hits_addend", "hitsAddend"},
                                               {"is_negative_hits", "isNegativeHits"}};
    json_t *values[COUNT] = {NULL};
    if (!read_fields(r, object, "a descriptor", fields, COUNT, values) ||
        !read_entries(r, values[ENTRIES], descriptor)) {
        return false;
    }
    descriptor->has_limit = values[LIMIT] != NULL;
    descriptor->has_hits = values[HITS] != NULL;
    descriptor->is_refund = json_is_true(values[NEGATIVE]);
    if (descriptor->has_hits && !parse_number(values[HITS], &descriptor->hits)) {
        return refuse(r, fields[HITS].name, "a whole number from 0 to 2^64 - 1");
    }
    if (values[NEGATIVE] != NULL && !json_is_boolean(values[NEGATIVE])) {
        return refuse(r, fields[NEGATIVE].name, "true or false");
    }
    return !descriptor->has_limit || read_override(r, values[LIMIT], &descriptor->limit);
}

/* Reads the descriptors into a request that has the rest, and begins its exchange. */
static struct hr_envoy_exchange *begin(struct hr_channel *channel, struct hr_envoy_request request, const json_t *array,
                                       uint64_t first_tag, struct hr_fault *ret_fault)
{
    size_t count = json_array_size(array), entry_count = 0;
    for (size_t i = 0; i < count; i++) {
        entry_count += json_array_size(json_object_get(json_array_get(array, i), "entries"));
    }
    struct hr_envoy_descriptor *descriptors = calloc(count + 1, sizeof(*descriptors));
    struct hr_envoy_entry *entries = calloc(entry_count + 1, sizeof(*entries));
    struct reader r = {ret_fault, entries};
    bool is_read = descriptors != NULL && entries != NULL;
    if (!is_read) {
        hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "no memory for another request");
    }
    for (size_t i = 0; is_read && i < count; i++) {
        is_read = read_descriptor(&r, json_array_get(array, i), &descriptors[i]);
    }
    request.descriptors = descriptors;
    request.descriptor_count = count;
    struct hr_envoy_exchange *exchange =
        is_read ? hr_envoy_exchange_new(channel, &request, first_tag, ret_fault) : NULL;
    free(descriptors);
    free(entries);
    return exchange;
}

static struct hr_envoy_exchange *read_request(struct hr_channel *channel, json_t *root, uint64_t first_tag,
                                              struct hr_fault *ret_fault)
{
    static const struct field fields[] = {
        {"domain", "domain"}, {"descriptors", "descriptors"}, {"hits_addend", "hitsAddend"}};
    json_t *values[COUNT_OF(fields)] = {NULL};
    const struct reader r = {.fault = ret_fault};
    struct hr_envoy_request request = {.hits = 0};
    bool is_read = read_fields(&r, root, "the request", fields, COUNT_OF(fields), values) &&
                   read_text(&r, values[0], fields[0].name, &request.domain) &&
                   (values[1] == NULL || json_is_array(values[1]) || refuse(&r, fields[1].name, "an array")) &&
                   read_uint32(&r, values[2], fields[2].name, &request.hits);
    return is_read ? begin(channel, request, values[1], first_tag, ret_fault) : NULL;
}

/* --- writing --- */

static unsigned http_status_of(enum hr_code code)
{
    static const unsigned statuses[HR_CODE_COUNT] = {
        [HR_CODE_INVALID_ARGUMENT] = 400,   [HR_CODE_UNAUTHENTICATED] = 401, [HR_CODE_PERMISSION_DENIED] = 403,
        [HR_CODE_RESOURCE_EXHAUSTED] = 503, [HR_CODE_UNAVAILABLE] = 503,     [HR_CODE_DEADLINE_EXCEEDED] = 503,
    };
    return statuses[code] == 0 ? 500 : statuses[code];
}

static struct hr_page page_of_fault(struct hr_channel *channel, const struct hr_fault *fault)
{
    struct hr_packer body = hr_channel_begin_call(channel);
    hr_pack_raw(&body, fault->text, fault->bytes);
    hr_pack_byte(&body, '\n');
    return (struct hr_page){http_status_of(fault->code), PLAIN_TEXT, hr_packer_bytes(&body)};
}

struct hr_envoy_exchange *hr_envoy_json_begin(struct hr_channel *channel, struct hr_span body, uint64_t first_tag,
                                              struct hr_page *ret_page)
{
    struct hr_fault fault;
    if (!hr_channel_permits(channel, HR_ROLE_CHECK, &fault) || !hr_json_is_within_bound(body, &fault)) {
        *ret_page = page_of_fault(channel, &fault);
        return NULL;
    }
    json_error_t error;
    json_t *root = json_loadb(body.bytes == 0 ? "" : body.at, body.bytes,
                              JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    if (root == NULL) {
        hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT, "the body is not valid JSON: ");
        hr_fault_add_text(&fault, hr_span_of(error.text));
    }
    struct hr_envoy_exchange *exchange = root == NULL ? NULL : read_request(channel, root, first_tag, &fault);
    json_decref(root);
    if (exchange == NULL) {
        *ret_page = page_of_fault(channel, &fault);
    }
    return exchange;
}

static const char *code_name(bool is_over)
{
    return is_over ? "OVER_LIMIT" : "OK";
}

/* NULL for 0, which protobuf's JSON leaves out, as json_pack's `o*` and `s*` leave out NULL. */
static json_t *unless_zero(uint32_t number)
{
    return number == 0 ? NULL : json_integer(number);
}

static json_t *json_of_limit(const struct hr_envoy_status *status)
{
    json_t *name = status->name.bytes == 0 ? NULL : json_stringn(status->name.at, status->name.bytes);
    const char *unit = status->limit.unit == HR_ENVOY_NO_UNIT ? NULL : hr_envoy_unit_name(status->limit.unit);
    return json_pack("{s:o*, s:o*, s:s*, s:o*}", "name", name, "requestsPerUnit", unless_zero(status->limit.requests),
                     "unit", unit, "unitMultiplier", unless_zero(status->limit.multiplier));
}

static json_t *json_of_status(const struct hr_envoy_status *status)
{
    char reset[sizeof("4294967295s")];
    (void)snprintf(reset, sizeof(reset), "%us", status->reset_s);
    return json_pack("{s:s, s:o*, s:o*, s:s*}", "code", code_name(status->is_over), "currentLimit",
                     status->has_limit ? json_of_limit(status) : NULL, "limitRemaining", unless_zero(status->remaining),
                     "durationUntilReset", status->reset_s == 0 ? NULL : reset);
}

/* NULL if there are none. */
static json_t *json_of_headers(const struct hr_envoy_headers *headers)
{
    json_t *all = headers->count == 0 ? NULL : json_array();
    for (uint32_t i = 0; i < headers->count; i++) {
        (void)json_array_append_new(all,
                                    json_pack("{s:s, s:s}", "key", headers->at[i].name, "value", headers->at[i].value));
    }
    return all;
}

/* NULL: no memory. */
static json_t *json_of_response(const struct hr_envoy_response *response)
{
    json_t *statuses = json_array();
    for (uint32_t i = 0; i < response->status_count; i++) {
        if (json_array_append_new(statuses, json_of_status(&response->statuses[i])) != 0) {
            json_decref(statuses);
            return NULL;
        }
    }
    return json_pack("{s:s, s:o, s:o*, s:o*, s:O*}", "overallCode", code_name(response->is_over), "statuses", statuses,
                     "responseHeadersToAdd", json_of_headers(&response->headers), "requestHeadersToAdd",
                     json_of_headers(&response->request_headers), "dynamicMetadata", response->metadata);
}

struct hr_page hr_envoy_json_page(struct hr_channel *channel, const struct hr_envoy_exchange *exchange)
{
    struct hr_envoy_response response;
    const struct hr_fault *fault = hr_envoy_exchange_result(exchange, &response);
    if (fault != NULL || response.complaint != NULL) {
        return page_of_fault(channel, fault != NULL ? fault : response.complaint);
    }
    struct hr_packer body = hr_channel_begin_call(channel);
    json_t *root = json_of_response(&response);
    body.wanted = root == NULL ? 0 : json_dumpb(root, body.at, body.room, JSON_COMPACT);
    json_decref(root);
    if (body.wanted == 0 || !hr_packer_fits(&body)) {
        return (struct hr_page){500, PLAIN_TEXT, HR_SPAN("no room for the response\n")};
    }
    return (struct hr_page){response.is_over ? 429 : 200, "application/json", hr_packer_bytes(&body)};
}

struct hr_page hr_envoy_healthcheck(struct hr_channel *channel)
{
    return hr_channel_is_node_ready(channel) ? (struct hr_page){200, PLAIN_TEXT, HR_SPAN("OK")}
                                             : (struct hr_page){500, PLAIN_TEXT, HR_SPAN("not ready\n")};
}
