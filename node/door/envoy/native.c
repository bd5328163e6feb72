#include <inttypes.h>
#include <stdio.h>

#include "base/minmax.h"
#include "node/door/common/common.h"
#include "node/door/envoy/envoy.h"
#include "rpc/msgpack/scalar.h"

#define LIMIT_TEXT_BYTES 40

struct attributes {
    uint32_t count;
    struct hr_envoy_entry entries[HR_ATTRIBUTES_MAX];
    const struct hr_envoy_descriptor *payers[HR_ATTRIBUTES_MAX]; /* whose hits its limits take; NULL: nobody's */
    struct hr_span names[HR_ATTRIBUTES_MAX];
    char name_rooms[HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_NAME_BYTES_MAX];
    char limit_rooms[HR_ATTRIBUTES_MAX][LIMIT_TEXT_BYTES];
};

/* --- what a request asks for --- */

static const struct hr_envoy_entry *entry_of(const struct hr_envoy_descriptor *descriptor, struct hr_span key)
{
    for (size_t i = 0; i < descriptor->entry_count; i++) {
        if (hr_span_equal(descriptor->entries[i].key, key)) {
            return &descriptor->entries[i];
        }
    }
    return NULL;
}

static enum hr_method method_of(const struct hr_envoy_descriptor *descriptor)
{
    const struct hr_envoy_entry *entry = entry_of(descriptor, HR_SPAN("headroom"));
    enum hr_method named = entry == NULL ? HR_METHOD_UNKNOWN : hr_method_find(entry->value);
    if (descriptor->is_refund) {
        return HR_METHOD_REFUND;
    }
    if (named == HR_METHOD_CHARGE || named == HR_METHOD_REPORT) {
        return named;
    }
    if (entry_of(descriptor, HR_SPAN(HR_ENVOY_REFUND_KEY)) != NULL) {
        return HR_METHOD_UNKNOWN; /* it goes with the report, and is no call by itself */
    }
    return entry_of(descriptor, HR_SPAN(HR_ENVOY_LEASES_KEY)) != NULL ? HR_METHOD_RELEASE : HR_METHOD_CHECK;
}

static const struct hr_envoy_descriptor *first_for(const struct hr_envoy_request *request, enum hr_method method)
{
    for (size_t i = 0; i < request->descriptor_count; i++) {
        if (method_of(&request->descriptors[i]) == method) {
            return &request->descriptors[i];
        }
    }
    return NULL;
}

bool hr_envoy_native_wants(const struct hr_envoy_request *request, enum hr_method method)
{
    const struct hr_envoy_descriptor *first = first_for(request, method);
    for (size_t i = 0; method == HR_METHOD_CHECK && i < request->descriptor_count; i++) {
        if (method_of(&request->descriptors[i]) != method) {
            first = NULL;
        }
    }
    /* A report's hits are the status. That is 0 if the client left early, which says nothing about the upstream. */
    return first != NULL && (method != HR_METHOD_REPORT || (first->hits >= 100 && first->hits <= 999));
}

struct hr_span hr_envoy_native_leases(const struct hr_envoy_request *request)
{
    const struct hr_envoy_descriptor *descriptor = first_for(request, HR_METHOD_RELEASE);
    const struct hr_envoy_entry *entry = descriptor == NULL ? NULL : entry_of(descriptor, HR_SPAN(HR_ENVOY_LEASES_KEY));
    return entry == NULL ? HR_SPAN("") : entry->value;
}

/* True if the descriptor's hits are a cost of this call. A charge books only hits that were given. */
static bool pays(const struct hr_envoy_request *request, const struct hr_envoy_descriptor *descriptor,
                 enum hr_method method)
{
    enum hr_method own = method_of(descriptor);
    if (method != HR_METHOD_CHARGE) {
        return own == method;
    }
    return (own == method || own == HR_METHOD_CHECK) && (descriptor->has_hits || request->hits > 0);
}

/* --- attributes --- */

static char name_byte(char byte)
{
    if (byte >= 'A' && byte <= 'Z') {
        return (char)(byte - 'A' + 'a');
    }
    if ((byte >= 'a' && byte <= 'z') || (byte >= '0' && byte <= '9') || byte == '.' || byte == '-') {
        return byte;
    }
    return '_';
}

/* PATH and :path become path; "X-Api Key" becomes x-api_key. */
static struct hr_span name_of(struct hr_span key, char room[HR_ATTRIBUTE_NAME_BYTES_MAX])
{
    if (hr_span_equal(key, HR_SPAN(":authority"))) {
        return HR_SPAN("host");
    }
    size_t used = 0;
    for (size_t i = key.bytes > 0 && key.at[0] == ':'; i < key.bytes && used < HR_ATTRIBUTE_NAME_BYTES_MAX; i++) {
        room[used++] = name_byte(key.at[i]);
    }
    return (struct hr_span){room, used};
}

/* :path and :authority are as the client spelt them. They get the one spelling that /v1/auth gives them. */
static struct hr_span value_of(struct hr_envoy_entry entry, bool is_literal, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    if (hr_span_equal(entry.key, HR_SPAN(":path"))) {
        return is_literal ? hr_http_literal_path(entry.value, room) : hr_http_path(entry.value, room);
    }
    return hr_span_equal(entry.key, HR_SPAN(":authority")) ? hr_http_host(entry.value, room)
                                                           : hr_attribute_text(entry.value, room);
}

/* False: it is one too many. */
static bool add(struct attributes *attributes, struct hr_envoy_entry entry, const struct hr_envoy_descriptor *payer)
{
    char room[HR_ATTRIBUTE_NAME_BYTES_MAX];
    struct hr_span name = name_of(entry.key, room);
    for (uint32_t i = 0; i < attributes->count; i++) {
        if (hr_span_equal(attributes->names[i], name)) {
            if (attributes->payers[i] == NULL) {
                attributes->payers[i] = payer;
            }
            return true;
        }
    }
    if (name.bytes == 0 || attributes->count == HR_ATTRIBUTES_MAX) {
        return name.bytes == 0;
    }
    name.at = memcpy(attributes->name_rooms[attributes->count], name.at, name.bytes);
    attributes->names[attributes->count] = name;
    attributes->payers[attributes->count] = payer;
    attributes->entries[attributes->count++] = entry;
    return true;
}

/* As a limits file writes it: "100/minute", "100/120s". */
static struct hr_span text_of(struct hr_envoy_rate rate, char room[LIMIT_TEXT_BYTES])
{
    size_t bytes = (size_t)snprintf(room, LIMIT_TEXT_BYTES, "%" PRIu32 "/", rate.requests);
    if (rate.unit == HR_ENVOY_NO_UNIT) {
        return (struct hr_span){room, bytes - 1};
    }
    if (rate.multiplier > 1) {
        bytes += (size_t)snprintf(room + bytes, LIMIT_TEXT_BYTES - bytes, "%" PRIu64 "s", hr_envoy_window_s(rate));
        return (struct hr_span){room, bytes};
    }
    for (const char *name = hr_envoy_unit_name(rate.unit); *name != '\0'; name++) {
        room[bytes++] = name_byte(*name);
    }
    return (struct hr_span){room, bytes};
}

/* A descriptor's limit is for a limit's `amount`. It becomes the attribute `limit`, if it is the first, and KEY.limit
 * after the descriptor's last entry. It takes only room that the entries have left. */
static void add_limit(struct attributes *attributes, const struct hr_envoy_descriptor *descriptor)
{
    char key[HR_ATTRIBUTE_NAME_BYTES_MAX];
    const struct hr_span suffix = HR_SPAN(".limit");
    if (attributes->count == HR_ATTRIBUTES_MAX || descriptor->entry_count == 0) {
        return;
    }
    const struct hr_span text = text_of(descriptor->limit, attributes->limit_rooms[attributes->count]);
    const struct hr_span name = name_of(descriptor->entries[descriptor->entry_count - 1].key, key);
    const size_t bytes = hr_min(name.bytes, sizeof(key) - suffix.bytes);
    memmove(key, name.at, bytes);
    memcpy(key + bytes, suffix.at, suffix.bytes);
    (void)add(attributes, (struct hr_envoy_entry){HR_SPAN("limit"), text}, NULL);
    const uint32_t place = attributes->count;
    if (add(attributes, (struct hr_envoy_entry){{key, bytes + suffix.bytes}, text}, NULL) &&
        attributes->count > place) {
        attributes->entries[place].key = attributes->names[place]; /* `key` ends with this call */
    }
}

static bool collect(const struct hr_envoy_request *request, enum hr_method method, struct attributes *attributes)
{
    attributes->count = 0;
    (void)add(attributes, (struct hr_envoy_entry){HR_SPAN("domain"), request->domain}, NULL);
    for (size_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_descriptor *descriptor = &request->descriptors[i];
        const struct hr_envoy_descriptor *payer = pays(request, descriptor, method) ? descriptor : NULL;
        for (size_t k = 0; k < descriptor->entry_count; k++) {
            if (!add(attributes, descriptor->entries[k], payer)) {
                return false;
            }
        }
    }
    /* Envoy's name for the client cannot be chosen. With `ip` too, one limits file serves every gateway. */
    for (uint32_t i = 0; i < attributes->count; i++) {
        if (hr_span_equal(attributes->names[i], HR_SPAN("remote_address"))) {
            return add(attributes, (struct hr_envoy_entry){HR_SPAN("ip"), attributes->entries[i].value},
                       attributes->payers[i]);
        }
    }
    return true;
}

/* --- params --- */

/* False: the descriptors differ in their hits, or not all of them pay. */
static bool has_one_cost(const struct hr_envoy_request *request, enum hr_method method)
{
    for (size_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_descriptor *descriptor = &request->descriptors[i];
        if (!pays(request, descriptor, method) ||
            hr_envoy_cost(request, descriptor) != hr_envoy_cost(request, &request->descriptors[0])) {
            return false;
        }
    }
    return true;
}

/* In a check, the request's own cost covers the descriptors without hits. */
static bool has_key_cost(const struct hr_envoy_descriptor *payer, enum hr_method method)
{
    return payer != NULL && (payer->has_hits || method != HR_METHOD_CHECK);
}

static void pack_key_costs(const struct hr_envoy_request *request, enum hr_method method,
                           const struct attributes *attributes, bool is_look, struct hr_packer *params)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < attributes->count; i++) {
        count += has_key_cost(attributes->payers[i], method);
    }
    hr_pack_text(params, HR_SPAN("key_costs"));
    hr_pack_map(params, count);
    for (uint32_t i = 0; i < attributes->count; i++) {
        if (has_key_cost(attributes->payers[i], method)) {
            hr_pack_text(params, attributes->names[i]);
            hr_pack_whole(params, is_look ? 1 : hr_envoy_cost(request, attributes->payers[i]));
        }
    }
}

static void pack_whole_pair(struct hr_packer *params, struct hr_span key, uint64_t number)
{
    hr_pack_text(params, key);
    hr_pack_whole(params, number);
}

/* The request's :path, or "/". */
static struct hr_span target_of(const struct hr_envoy_request *request)
{
    for (size_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_entry *entry = entry_of(&request->descriptors[i], HR_SPAN(":path"));
        if (entry != NULL) {
            return entry->value;
        }
    }
    return HR_SPAN("/");
}

/* Begins the map, and packs all but its attributes. */
static void pack_costs(const struct hr_envoy_request *request, enum hr_method method,
                       const struct attributes *attributes, struct hr_packer *params)
{
    bool is_check = method == HR_METHOD_CHECK, is_one = has_one_cost(request, method);
    uint64_t cost = is_check ? hr_max(request->hits, 1U) : 0;
    if (is_one) {
        cost = hr_envoy_cost(request, &request->descriptors[0]);
    }
    bool is_look = is_check && cost == 0; /* it asks whether one request would be admitted */
    bool has_key_costs = !is_one || is_look || method == HR_METHOD_CHARGE;
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span other_path = is_check ? hr_http_other_path(target_of(request), room) : HR_SPAN("");
    hr_pack_map(params, 2U + has_key_costs + 3U * is_check + (other_path.bytes > 0));
    if (other_path.bytes > 0) {
        hr_pack_text(params, HR_SPAN("other_path"));
        hr_pack_text(params, other_path);
    }
    pack_whole_pair(params, HR_SPAN("cost"), is_look ? 1 : cost);
    if (has_key_costs) {
        pack_key_costs(request, method, attributes, is_look, params);
    }
    if (is_check) {
        hr_pack_text(params, HR_SPAN("peek"));
        hr_pack_bool(params, is_look);
        hr_pack_text(params, HR_SPAN("windows"));
        hr_pack_bool(params, true);
        pack_whole_pair(params, HR_SPAN("max_delay_ms"), 0); /* Envoy cannot delay a request */
    }
}

static void pack_attributes(const struct attributes *attributes, bool is_literal, struct hr_packer *params)
{
    hr_pack_text(params, HR_SPAN("attributes"));
    hr_pack_map(params, attributes->count);
    for (uint32_t i = 0; i < attributes->count; i++) {
        char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
        hr_pack_text(params, attributes->names[i]);
        hr_pack_text(params, value_of(attributes->entries[i], is_literal, room));
    }
}

static bool pack(const struct hr_envoy_request *request, enum hr_method method, bool is_literal,
                 struct hr_packer *params)
{
    struct attributes attributes;
    if (!collect(request, method, &attributes)) {
        return false;
    }
    for (size_t i = 0; i < request->descriptor_count; i++) {
        if (request->descriptors[i].has_limit) {
            add_limit(&attributes, &request->descriptors[i]);
        }
    }
    const struct hr_envoy_descriptor *report = method == HR_METHOD_REPORT ? first_for(request, method) : NULL;
    if (report != NULL) {
        hr_pack_map(params, 3);
        pack_whole_pair(params, HR_SPAN("status"), report->hits);
        pack_whole_pair(params, HR_SPAN("cost"), 0); /* no refund: the request may have failed open */
    } else {
        pack_costs(request, method, &attributes, params);
    }
    pack_attributes(&attributes, is_literal, params);
    return true;
}

bool hr_envoy_native_pack(const struct hr_envoy_request *request, enum hr_method method, struct hr_packer *params,
                          struct hr_fault *ret_fault)
{
    if (!pack(request, method, false, params)) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the entries make more than 32 attributes, with `domain`");
        return false;
    }
    return method != HR_METHOD_CHECK || hr_http_path_is_clear(target_of(request), ret_fault);
}

bool hr_envoy_native_pack_refund(const struct hr_envoy_request *request, struct hr_wall now, struct hr_packer *params)
{
    const struct hr_envoy_descriptor *paid = first_for(request, HR_METHOD_UNKNOWN);
    const struct hr_envoy_descriptor *report = paid == NULL ? NULL : first_for(request, HR_METHOD_REPORT);
    if (report == NULL || !hr_envoy_native_wants(request, HR_METHOD_REPORT)) {
        return false;
    }
    const struct hr_envoy_request own = {.domain = request->domain, .descriptors = paid, .descriptor_count = 1};
    const struct hr_envoy_entry *checked_at = entry_of(paid, HR_SPAN(HR_ENVOY_REFUND_KEY));
    struct attributes attributes;
    int64_t millionths = 0;
    if (checked_at == NULL || hr_millionths_parse(checked_at->value, &millionths) != HR_OK ||
        !collect(&own, HR_METHOD_REFUND, &attributes)) {
        return false;
    }
    const int64_t age_ms = now.ns / HR_NS_PER_MS + 1 - millionths / HR_MILLIONTHS;
    hr_pack_map(params, 4);
    pack_whole_pair(params, HR_SPAN("status"), report->hits);
    pack_whole_pair(params, HR_SPAN("cost"), hr_envoy_cost(request, paid));
    pack_whole_pair(params, HR_SPAN("age_ms"), (uint64_t)hr_max(age_ms, INT64_C(1)));
    pack_attributes(&attributes, false, params);
    return true;
}

bool hr_envoy_native_pack_literal(const struct hr_envoy_request *request, struct hr_packer *params)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX], literal_room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span target = target_of(request);
    return !hr_span_equal(hr_http_path(target, room), hr_http_literal_path(target, literal_room)) &&
           pack(request, HR_METHOD_CHECK, true, params);
}

/* --- the decision --- */

static const struct hr_response_row *telling_row(const struct hr_response_decision *decision)
{
    const struct hr_response_row *least = NULL;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        if (!decision->allowed && hr_span_equal(row->name, decision->decided_by)) {
            return row->hidden ? NULL : row;
        }
        if (row->mode == HR_ENFORCE && !row->hidden && (least == NULL || row->remaining < least->remaining)) {
            least = row;
        }
    }
    return decision->allowed ? least : NULL;
}

static uint32_t clamp32(uint64_t number)
{
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

static uint32_t seconds_of(int64_t ms)
{
    return ms > 0 ? clamp32((uint64_t)hr_seconds_up(ms)) : 0;
}

/* In a unit that is the whole window, or else in seconds. A limit without a window has no unit. */
static struct hr_envoy_rate rate_of(const struct hr_response_row *row)
{
    struct hr_envoy_rate rate = {.requests = clamp32(row->limit)};
    uint32_t window_s = row->reset_after_ms == HR_NEVER_MS ? 0 : seconds_of((int64_t)row->window_ms);
    for (rate.unit = HR_ENVOY_NO_UNIT; rate.unit <= HR_ENVOY_WEEK; rate.unit++) {
        if (hr_envoy_window_s(rate) == window_s) {
            return rate;
        }
    }
    return (struct hr_envoy_rate){rate.requests, HR_ENVOY_SECOND, window_s};
}

struct hr_envoy_status hr_envoy_native_status(const struct hr_response_decision *decision,
                                              char room[HR_LIMIT_NAME_BYTES_MAX])
{
    struct hr_envoy_status status = {.is_over = !decision->allowed, .reset_s = seconds_of(decision->retry_after_ms)};
    const struct hr_response_row *row = telling_row(decision);
    if (row != NULL && row->name.bytes <= HR_LIMIT_NAME_BYTES_MAX) {
        status.has_limit = true;
        status.limit = rate_of(row);
        status.name = (struct hr_span){memcpy(room, row->name.at, row->name.bytes), row->name.bytes};
    }
    if (row != NULL && decision->allowed) {
        status.remaining = clamp32(row->remaining);
        status.reset_s = seconds_of(row->reset_after_ms);
    }
    return status;
}
