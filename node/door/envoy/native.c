#include "node/door/envoy/native.h"

#include "node/door/common/attributes.h"
#include "node/door/common/path.h"
#include "node/door/common/seconds.h"
#include "node/door/common/value.h"
#include "rpc/api/response.h"

struct attributes {
    uint32_t count;
    struct hr_envoy_entry entries[HR_ATTRIBUTES_MAX];
    struct hr_span names[HR_ATTRIBUTES_MAX];
    char name_rooms[HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_NAME_BYTES_MAX];
};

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
static struct hr_span value_of(struct hr_envoy_entry entry, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    if (hr_span_equal(entry.key, HR_SPAN(":path"))) {
        return hr_http_path(entry.value, room);
    }
    return hr_span_equal(entry.key, HR_SPAN(":authority")) ? hr_http_host(entry.value, room)
                                                           : hr_http_value(entry.value, room);
}

/* False: it is one too many. */
static bool add(struct attributes *attributes, struct hr_envoy_entry entry)
{
    char room[HR_ATTRIBUTE_NAME_BYTES_MAX];
    struct hr_span name = name_of(entry.key, room);
    bool is_skipped = name.bytes == 0;
    for (uint32_t i = 0; i < attributes->count && !is_skipped; i++) {
        is_skipped = hr_span_equal(attributes->names[i], name);
    }
    if (is_skipped || attributes->count == HR_ATTRIBUTES_MAX) {
        return is_skipped;
    }
    name.at = memcpy(attributes->name_rooms[attributes->count], name.at, name.bytes);
    attributes->names[attributes->count] = name;
    attributes->entries[attributes->count++] = entry;
    return true;
}

static bool collect(const struct hr_envoy_request *request, struct attributes *attributes)
{
    attributes->count = 0;
    (void)add(attributes, (struct hr_envoy_entry){HR_SPAN("domain"), request->domain});
    for (size_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_descriptor *descriptor = &request->descriptors[i];
        for (size_t k = 0; k < descriptor->entry_count; k++) {
            if (!add(attributes, descriptor->entries[k])) {
                return false;
            }
        }
    }
    /* Envoy's name for the client cannot be chosen. With `ip` too, one limits file serves every gateway. */
    for (uint32_t i = 0; i < attributes->count; i++) {
        if (hr_span_equal(attributes->names[i], HR_SPAN("remote_address"))) {
            return add(attributes, (struct hr_envoy_entry){HR_SPAN("ip"), attributes->entries[i].value});
        }
    }
    return true;
}

static const struct hr_envoy_descriptor *cost_setter(const struct hr_envoy_request *request)
{
    for (size_t i = 0; i < request->descriptor_count; i++) {
        if (request->descriptors[i].has_hits || request->descriptors[i].is_refund) {
            return &request->descriptors[i];
        }
    }
    return &request->descriptors[0];
}

bool hr_envoy_native_pack(const struct hr_envoy_request *request, struct hr_packer *params, enum hr_method *ret_method,
                          struct hr_fault *ret_fault)
{
    struct attributes attributes;
    if (!collect(request, &attributes)) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the entries make more than 32 attributes, with `domain`");
        return false;
    }
    const struct hr_envoy_descriptor *setter = cost_setter(request);
    hr_pack_map(params, setter->is_refund ? 2 : 3);
    if (!setter->is_refund) {
        hr_pack_text(params, HR_SPAN("windows"));
        hr_pack_bool(params, true);
    }
    hr_pack_text(params, HR_SPAN("attributes"));
    hr_pack_map(params, attributes.count);
    for (uint32_t i = 0; i < attributes.count; i++) {
        char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
        hr_pack_text(params, attributes.names[i]);
        hr_pack_text(params, value_of(attributes.entries[i], room));
    }
    uint64_t cost = hr_envoy_cost(request, setter);
    if (cost == 0 && !setter->is_refund) { /* would one request be admitted? */
        hr_pack_text(params, HR_SPAN("peek"));
        hr_pack_bool(params, true);
    } else {
        hr_pack_text(params, HR_SPAN("cost"));
        hr_pack_whole(params, cost);
    }
    *ret_method = setter->is_refund ? HR_METHOD_REFUND : HR_METHOD_CHECK;
    return true;
}

static const struct hr_response_row *telling_row(const struct hr_response_decision *decision)
{
    const struct hr_response_row *least = NULL;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        if (!decision->allowed && hr_span_equal(row->name, decision->decided_by)) {
            return row;
        }
        if (row->mode == HR_ENFORCE && (least == NULL || row->remaining < least->remaining)) {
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
    uint32_t window_s = seconds_of((int64_t)row->window_ms);
    for (rate.unit = HR_ENVOY_NO_UNIT; rate.unit <= HR_ENVOY_WEEK; rate.unit++) {
        if (hr_envoy_window_s(rate) == window_s) {
            return rate;
        }
    }
    return (struct hr_envoy_rate){rate.requests, HR_ENVOY_SECOND, window_s};
}

bool hr_envoy_native_read(struct hr_span result, char room[HR_LIMIT_NAME_BYTES_MAX], struct hr_envoy_status *ret_status)
{
    struct hr_response_decision decision;
    if (hr_unpack_decision(&(struct hr_unpacker){result}, &decision) != HR_OK) {
        return false;
    }
    struct hr_envoy_status status = {.is_over = !decision.allowed, .reset_s = seconds_of(decision.retry_after_ms)};
    const struct hr_response_row *row = telling_row(&decision);
    if (row != NULL && row->name.bytes <= HR_LIMIT_NAME_BYTES_MAX) {
        status.has_limit = true;
        status.limit = rate_of(row);
        status.name = (struct hr_span){memcpy(room, row->name.at, row->name.bytes), row->name.bytes};
    }
    if (row != NULL && decision.allowed) {
        status.remaining = clamp32(row->remaining);
        status.reset_s = seconds_of(row->reset_after_ms);
    }
    *ret_status = status;
    return true;
}
