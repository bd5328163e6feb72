#include <envoy/service.pb-c.h>

#include "base/assert.h"
#include "node/door/envoy/envoy.h"
#include "node/door/envoy/grpc/arena_protobuf.h"
#include "node/door/envoy/grpc/grpc.h"

#define METADATA_FIELD 6

typedef Envoy__Service__Ratelimit__V3__RateLimitRequest wire_request;
typedef Envoy__Extensions__Common__Ratelimit__V3__RateLimitDescriptor wire_descriptor;
typedef Envoy__Config__Core__V3__HeaderValue wire_header;
typedef Envoy__Service__Ratelimit__V3__RateLimitResponse wire_response;
typedef Envoy__Service__Ratelimit__V3__RateLimitResponse__Code wire_code;
typedef Envoy__Service__Ratelimit__V3__RateLimitResponse__DescriptorStatus wire_status;
typedef Envoy__Service__Ratelimit__V3__RateLimitResponse__RateLimit wire_limit;
typedef Envoy__Service__Ratelimit__V3__RateLimitResponse__RateLimit__Unit wire_unit;

static bool read_descriptor(struct hr_arena *arena, const wire_descriptor *wire,
                            struct hr_envoy_descriptor *ret_descriptor)
{
    struct hr_envoy_entry *entries = hr_arena_take(arena, wire->n_entries * sizeof(*entries));
    if (entries == NULL) {
        return false;
    }
    for (size_t i = 0; i < wire->n_entries; i++) {
        entries[i].key = hr_span_of_binary(wire->entries[i]->key);
        entries[i].value = hr_span_of_binary(wire->entries[i]->value);
    }
    *ret_descriptor = (struct hr_envoy_descriptor){
        .entries = entries,
        .entry_count = wire->n_entries,
        .has_limit = wire->limit != NULL,
        .has_hits = wire->hits_addend != NULL,
        .is_refund = wire->is_negative_hits != 0,
        .hits = wire->hits_addend == NULL ? 0 : wire->hits_addend->value,
    };
    if (wire->limit != NULL) {
        ret_descriptor->limit = (struct hr_envoy_rate){
            .requests = wire->limit->requests_per_unit,
            .unit = hr_envoy_unit_of_number(wire->limit->unit),
            .multiplier = wire->limit->unit_multiplier == NULL ? 0 : wire->limit->unit_multiplier->value,
        };
    }
    return true;
}

static bool read_request(struct hr_arena *arena, struct hr_span message, struct hr_envoy_request *ret_request)
{
    const wire_request *wire =
        hr_arena_unpack(arena, &envoy__service__ratelimit__v3__rate_limit_request__descriptor, message);
    struct hr_envoy_descriptor *descriptors =
        wire == NULL ? NULL : hr_arena_take(arena, wire->n_descriptors * sizeof(*descriptors));
    if (descriptors == NULL) {
        return false;
    }
    for (size_t i = 0; i < wire->n_descriptors; i++) {
        if (!read_descriptor(arena, wire->descriptors[i], &descriptors[i])) {
            return false;
        }
    }
    *ret_request = (struct hr_envoy_request){hr_span_of_binary(wire->domain), descriptors, wire->n_descriptors,
                                             wire->hits_addend, HR_SPAN("")};
    return true;
}

static struct hr_envoy_exchange *begin(struct hr_channel *channel, const struct hr_envoy_request *request,
                                       uint64_t first_tag, struct hr_grpc_status *ret_status)
{
    struct hr_fault fault;
    struct hr_envoy_exchange *exchange = hr_envoy_exchange_new(channel, request, first_tag, &fault);
    if (exchange == NULL) {
        hr_grpc_status_of_fault(ret_status, &fault);
        if (request->domain.bytes == 0 || request->descriptor_count == 0) {
            ret_status->code = HR_GRPC_UNKNOWN; /* as envoyproxy/ratelimit */
        }
    }
    return exchange;
}

struct hr_envoy_exchange *hr_envoy_protobuf_begin(struct hr_channel *channel, struct hr_span message, struct hr_span id,
                                                  uint64_t first_tag, struct hr_grpc_status *ret_status)
{
    struct hr_fault fault;
    if (!hr_channel_permits(channel, HR_ROLE_CHECK, &fault)) {
        hr_grpc_status_of_fault(ret_status, &fault);
        return NULL;
    }
    struct hr_arena arena;
    struct hr_envoy_request request;
    struct hr_envoy_exchange *exchange = NULL;
    hr_arena_init(&arena);
    if (read_request(&arena, message, &request)) {
        request.id = id;
        exchange = begin(channel, &request, first_tag, ret_status);
    } else {
        hr_grpc_status_set(ret_status, HR_GRPC_INVALID_ARGUMENT,
                           HR_SPAN("the message is no RateLimitRequest, or has too many fields"));
    }
    hr_arena_deinit(&arena);
    return exchange;
}

static wire_code code_of(bool is_over)
{
    return is_over ? ENVOY__SERVICE__RATELIMIT__V3__RATE_LIMIT_RESPONSE__CODE__OVER_LIMIT
                   : ENVOY__SERVICE__RATELIMIT__V3__RATE_LIMIT_RESPONSE__CODE__OK;
}

/* A status with all that it points to. */
struct whole_status {
    wire_status status;
    wire_limit limit;
    Google__Protobuf__UInt32Value multiplier;
    Google__Protobuf__Duration reset;
};

static wire_status *fill_status(struct whole_status *whole, const struct hr_envoy_status *status)
{
    envoy__service__ratelimit__v3__rate_limit_response__descriptor_status__init(&whole->status);
    envoy__service__ratelimit__v3__rate_limit_response__rate_limit__init(&whole->limit);
    google__protobuf__uint32_value__init(&whole->multiplier);
    google__protobuf__duration__init(&whole->reset);
    whole->multiplier.value = status->limit.multiplier;
    whole->reset.seconds = status->reset_s;
    whole->limit.requests_per_unit = status->limit.requests;
    whole->limit.unit = (wire_unit)status->limit.unit;
    whole->limit.name = hr_binary_of_span(status->name);
    whole->limit.unit_multiplier = status->limit.multiplier == 0 ? NULL : &whole->multiplier;
    whole->status.code = code_of(status->is_over);
    whole->status.current_limit = status->has_limit ? &whole->limit : NULL;
    whole->status.limit_remaining = status->remaining;
    whole->status.duration_until_reset = status->reset_s == 0 ? NULL : &whole->reset;
    return &whole->status;
}

/* Envoy names a policy in its headers for each status with a limit, and sends a Retry-After of at least 1 for any
 * status that is over. So one decision shows its limit once, and no status is over if waiting does not help. */
static void fit_to_headers(wire_status *status, bool is_first)
{
    if (!is_first) {
        status->current_limit = NULL;
    }
    if (status->duration_until_reset == NULL) {
        status->code = code_of(false);
    }
}

struct whole_headers {
    wire_header headers[HR_ENVOY_HEADERS_MAX], *pointers[HR_ENVOY_HEADERS_MAX];
};

static void fill_header(struct whole_headers *whole, size_t index, const char *name, const char *value)
{
    hr_assert(index < HR_ENVOY_HEADERS_MAX);
    whole->pointers[index] = &whole->headers[index];
    envoy__config__core__v3__header_value__init(&whole->headers[index]);
    whole->headers[index].key = hr_binary_of_span(hr_span_of(name));
    whole->headers[index].value = hr_binary_of_span(hr_span_of(value));
}

static wire_header **fill_headers(struct whole_headers *whole, const struct hr_envoy_headers *headers)
{
    for (uint32_t i = 0; i < headers->count; i++) {
        fill_header(whole, i, headers->at[i].name, headers->at[i].value);
    }
    return whole->pointers;
}

/* What Envoy's client reads. `headers` are those of `wire`. */
static void fill_body(wire_response *wire, struct whole_headers *headers, const struct hr_envoy_response *response)
{
    if (response->complaint != NULL) {
        wire->raw_body = hr_binary_of_span(hr_fault_text(response->complaint));
    } else if (response->refusal != NULL && response->refusal->body[0] != '\0') {
        wire->raw_body = hr_binary_of_span(hr_span_of(response->refusal->body));
        fill_header(headers, wire->n_response_headers_to_add++, "Content-Type", response->refusal->content_type);
    }
}

bool hr_envoy_protobuf_pack(const struct hr_envoy_response *response, struct hr_packer *out)
{
    struct hr_arena arena;
    wire_response wire = ENVOY__SERVICE__RATELIMIT__V3__RATE_LIMIT_RESPONSE__INIT;
    struct whole_headers headers, request_headers;
    hr_arena_init(&arena);
    struct whole_status *wholes = hr_arena_take(&arena, response->status_count * sizeof(*wholes));
    wire.statuses = hr_arena_take(&arena, response->status_count * sizeof(wire_status *));
    bool has_memory = wholes != NULL && wire.statuses != NULL;
    if (has_memory) {
        wire.overall_code = code_of(response->is_over);
        wire.n_statuses = response->status_count;
        for (uint32_t i = 0; i < response->status_count; i++) {
            wire.statuses[i] = fill_status(&wholes[i], &response->statuses[i]);
            if (response->is_one_decision) {
                fit_to_headers(wire.statuses[i], i == 0);
            }
        }
        wire.n_response_headers_to_add = response->headers.count;
        wire.response_headers_to_add = fill_headers(&headers, &response->headers);
        wire.n_request_headers_to_add = response->request_headers.count;
        wire.request_headers_to_add = fill_headers(&request_headers, &response->request_headers);
        fill_body(&wire, &headers, response);
        hr_protobuf_pack(&wire.base, out);
    }
    if (response->metadata != NULL) {
        hr_envoy_metadata_pack(response->metadata, METADATA_FIELD, out);
    }
    hr_arena_deinit(&arena);
    return has_memory;
}
