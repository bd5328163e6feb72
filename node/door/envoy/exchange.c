#include <stdlib.h>

#include "base/assert.h"
#include "base/bump.h"
#include "base/minmax.h"
#include "node/door/common/common.h"
#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"
#include "node/door/envoy/usage.h"
#include "rpc/api/hex.h"
#include "rpc/msgpack/scalar.h"

#define NO_DECISION "the answer of the counter's owner is no decision"
#define ID_TTL_MS 5000 /* above the recipes' timeout, which covers all tries */

/* The first tags of a native domain are for these calls, and the rest for releases. */
enum { CHECK_CALL, CHARGE_CALL, REFUND_CALL, REPORT_CALL, LITERAL_CALL, REFUND_ON_CALL, NATIVE_CALLS };
static const enum hr_method native_methods[NATIVE_CALLS] = {HR_METHOD_CHECK,  HR_METHOD_CHARGE, HR_METHOD_REFUND,
                                                            HR_METHOD_REPORT, HR_METHOD_CHECK,  HR_METHOD_REFUND};

/* A descriptor's call, or one of native_methods. Zero-filled if there is none. */
struct item {
    struct hr_envoy_charge charge;
    bool is_shadow, is_quota;
    struct hr_envoy_limit *limit;   /* for its metrics, while the tree is the same; NULL: an override */
    struct hr_envoy_series *series; /* likewise, or NULL */
    struct json_t *metadata;        /* a reference, or NULL */
    char *spare;                    /* the params of a call that may have to follow, or NULL */
    size_t spare_bytes;
};

struct hr_envoy_exchange {
    struct hr_channel *channel;
    size_t bytes;
    uint64_t first_tag, tree_serial;
    uint32_t count, item_count, unanswered;
    struct hr_wall began_at; /* of a native domain's */
    bool is_native;
    bool has_fault, is_refused; /* is_refused: the fault is no outage */
    struct hr_fault fault;
    const struct hr_api_refusal *refusal; /* or NULL */
    struct json_t *metadata;              /* or NULL */
    struct hr_envoy_status *statuses;
    struct item *items;
    char *names; /* room for the limits' names, not used yet */
};

/* --- memory --- */

/* The exchange is at the start of the block. */
static void lay_out(struct hr_bump *bump, uint32_t count, size_t name_bytes)
{
    struct hr_envoy_exchange *exchange = hr_bump_take(bump, 1, sizeof(*exchange), alignof(struct hr_envoy_exchange));
    struct hr_envoy_status *statuses = hr_bump_take(bump, count, sizeof(*statuses), alignof(struct hr_envoy_status));
    uint32_t item_count = hr_max(count, (uint32_t)NATIVE_CALLS);
    struct item *items = hr_bump_take(bump, item_count, sizeof(*items), alignof(struct item));
    char *names = hr_bump_take(bump, name_bytes, 1, 1);
    if (exchange != NULL) {
        *exchange = (struct hr_envoy_exchange){
            .count = count, .item_count = item_count, .statuses = statuses, .items = items, .names = names};
        memset(statuses, 0, count * sizeof(*statuses));
        memset(items, 0, item_count * sizeof(*items));
    }
}

static const struct hr_envoy_switches *switches_of(const struct hr_channel *channel)
{
    return &channel->config->envoy.switches;
}

static struct hr_envoy_exchange *allocate(struct hr_channel *channel, const struct hr_envoy_request *request,
                                          uint64_t first_tag, size_t name_bytes, struct hr_fault *ret_fault)
{
    uint32_t count = (uint32_t)request->descriptor_count;
    struct hr_bump size = {NULL, 0};
    lay_out(&size, count, name_bytes);
    struct hr_envoy_exchange *exchange = malloc(size.taken);
    bool has_metadata = switches_of(channel)->has_metadata;
    size_t bytes = size.taken + (has_metadata ? hr_envoy_metadata_bytes(request) : 0);
    if (exchange == NULL || !hr_channel_reserve(channel, (ptrdiff_t)bytes)) {
        free(exchange);
        hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "no memory for another request");
        return NULL;
    }
    struct hr_bump block = {(uint8_t *)exchange, 0};
    lay_out(&block, count, name_bytes);
    exchange->channel = channel;
    exchange->bytes = bytes;
    exchange->first_tag = first_tag;
    exchange->metadata = has_metadata ? hr_envoy_metadata_of_request(request) : NULL;
    return exchange;
}

void hr_envoy_exchange_free(struct hr_envoy_exchange *exchange)
{
    if (exchange == NULL) {
        return;
    }
    for (uint32_t i = 0; i < exchange->item_count; i++) {
        hr_envoy_metadata_free(exchange->items[i].metadata);
        free(exchange->items[i].spare);
    }
    hr_envoy_metadata_free(exchange->metadata);
    (void)hr_channel_reserve(exchange->channel, -(ptrdiff_t)exchange->bytes);
    free(exchange);
}

/* --- calls --- */

static void call(struct hr_envoy_exchange *exchange, uint32_t index, enum hr_method method,
                 const struct hr_packer *params)
{
    hr_channel_submit(exchange->channel, method, exchange->first_tag + index, params);
    exchange->unanswered++;
}

/* False: no memory. */
static bool keep_spare(struct hr_envoy_exchange *exchange, struct item *item, const struct hr_packer *params)
{
    char *copy = hr_packer_fits(params) ? malloc(params->wanted) : NULL;
    if (copy == NULL || !hr_channel_reserve(exchange->channel, (ptrdiff_t)params->wanted)) {
        free(copy);
        return false;
    }
    exchange->bytes += params->wanted;
    item->spare = memcpy(copy, params->at, params->wanted);
    item->spare_bytes = params->wanted;
    return true;
}

static void call_spare(struct hr_envoy_exchange *exchange, uint32_t index, enum hr_method method)
{
    struct item *item = &exchange->items[index];
    struct hr_packer params = hr_channel_begin_call(exchange->channel);
    hr_pack_raw(&params, item->spare, item->spare_bytes);
    free(item->spare);
    item->spare = NULL;
    call(exchange, index, method, &params);
}

/* A fault that an end user can cause denies the request, and outranks an outage. */
static void fail(struct hr_envoy_exchange *exchange, uint32_t index, const struct hr_fault *fault)
{
    enum hr_fault_kind kind = hr_fault_kind_of(fault->code);
    if (!exchange->has_fault || (kind != HR_FAULT_OUTAGE && !exchange->is_refused)) {
        exchange->fault = *fault;
    }
    exchange->has_fault = true;
    if (kind != HR_FAULT_OUTAGE) {
        exchange->is_refused = exchange->statuses[index].is_over = true;
        exchange->statuses[index].reset_s = kind == HR_FAULT_FULL ? hr_full_denial_of(fault).retry_after_s : 0;
    }
}

static void fail_with(struct hr_envoy_exchange *exchange, uint32_t index, enum hr_code code, const char *text)
{
    struct hr_fault fault;
    hr_fault_set(&fault, code, text);
    fail(exchange, index, &fault);
}

/* --- a domain of the config folder --- */

/* The request, and for each of its descriptors the node that it reached, if that has a limit. */
struct matches {
    const struct hr_envoy_request *request;
    struct hr_envoy_usage *usage;
    size_t count;
    const struct hr_envoy_node *nodes[HR_ENVOY_DESCRIPTORS_MAX];
};

/* The configured limit that applies to a descriptor, or NULL. */
static const struct hr_envoy_limit *limit_at(const struct matches *matches, size_t index)
{
    const struct hr_envoy_node *node = matches->nodes[index];
    return node == NULL || matches->request->descriptors[index].has_limit ? NULL : node->limit;
}

static bool is_replaced(const struct matches *matches, struct hr_span name)
{
    for (size_t i = 0; name.bytes > 0 && i < matches->count; i++) {
        const struct hr_envoy_limit *other = limit_at(matches, i);
        for (uint32_t k = 0; other != NULL && k < other->replaces_count; k++) {
            if (hr_span_equal(other->replaces[k], name)) {
                return true;
            }
        }
    }
    return false;
}

/* Calls start in order, and those for one counter take one route. So a repeated descriptor is charged in order, unless
 * its counter changes its owner between two of the calls, or the owner is silent. */
static void submit(struct hr_envoy_exchange *exchange, const struct hr_envoy_request *request, uint32_t index,
                   const struct hr_envoy_node *node)
{
    const struct hr_envoy_descriptor *descriptor = &request->descriptors[index];
    struct hr_envoy_charge *charge = &exchange->items[index].charge;
    const struct hr_envoy_switches *switches = switches_of(exchange->channel);
    char key_room[HR_ATTRIBUTE_VALUE_BYTES_MAX], name_room[HR_LIMIT_NAME_BYTES_MAX];
    charge->cost = hr_envoy_cost(request, descriptor);
    charge->is_refund = descriptor->is_refund;
    charge->window = hr_envoy_window_at(charge->rate, switches->calendar, exchange->channel->now.steady);
    charge->is_on_calendar = hr_envoy_is_on_calendar(charge->rate, switches->calendar);
    exchange->statuses[index].has_limit = true;
    exchange->statuses[index].limit = charge->rate;

    struct hr_span key = hr_envoy_counter_key(request->domain, descriptor, node, key_room);
    struct hr_span cap_name = charge->is_strict ? hr_envoy_cap_name(node, name_room) : HR_SPAN("");
    struct hr_packer params = hr_channel_begin_call(exchange->channel);
    enum hr_method method = hr_envoy_charge_pack(charge, key, cap_name, &params);
    call(exchange, index, method, &params);
    if (switches->spares_others && !charge->is_refund && charge->cost > 0) {
        struct hr_envoy_charge refund = *charge;
        refund.is_refund = true;
        params = hr_channel_begin_call(exchange->channel);
        (void)hr_envoy_charge_pack(&refund, key, cap_name, &params);
        (void)keep_spare(exchange, &exchange->items[index], &params); /* without memory, the hits stay counted */
    }
}

static void begin_descriptor(struct hr_envoy_exchange *exchange, const struct matches *matches, uint32_t index)
{
    const struct hr_envoy_descriptor *descriptor = &matches->request->descriptors[index];
    const struct hr_envoy_node *node = matches->nodes[index];
    struct hr_envoy_limit *limit = node == NULL ? NULL : node->limit;
    struct item *item = &exchange->items[index];
    if (descriptor->has_limit) {
        /* It may share the configured limit's counter, so it is kept in the same way. */
        item->charge.rate = descriptor->limit;
        if (limit != NULL) {
            item->charge.placement = limit->placement;
        }
        submit(exchange, matches->request, index, NULL);
    } else if (limit != NULL && limit->rate.unit == HR_ENVOY_NO_UNIT) {
        exchange->statuses[index].remaining = UINT32_MAX;
    } else if (limit != NULL && !is_replaced(matches, limit->name)) {
        const struct hr_envoy_switches *switches = switches_of(exchange->channel);
        *item = (struct item){
            .charge = {limit->rate, limit->placement, .is_strict = hr_envoy_is_strict(limit)},
            .is_shadow = limit->is_shadow,
            .is_quota = limit->is_quota || switches->is_quota,
            .limit = limit,
            .series = switches->has_metrics
                          ? hr_envoy_usage_series(matches->usage, node, descriptor, switches->hides_dots)
                          : NULL,
            .metadata = switches->has_metadata ? hr_envoy_metadata_share(limit->metadata) : NULL,
        };
        exchange->statuses[index].name =
            (struct hr_span){memcpy(exchange->names, limit->name.at, limit->name.bytes), limit->name.bytes};
        exchange->names += limit->name.bytes;
        submit(exchange, matches->request, index, node);
    }
}

static bool check_overrides(struct hr_envoy_exchange *exchange, const struct hr_envoy_request *request)
{
    for (uint32_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_descriptor *descriptor = &request->descriptors[i];
        uint64_t window_s = hr_envoy_window_s(descriptor->limit);
        if (descriptor->has_limit && (window_s == 0 || window_s > (uint64_t)(HR_PERIOD_NS_MAX / HR_NS_PER_S))) {
            fail_with(exchange, i, HR_CODE_INVALID_ARGUMENT,
                      "the limit of a descriptor needs a unit, and a window of at most 366 days");
            return false;
        }
    }
    return true;
}

static struct hr_envoy_exchange *begin_configured(struct hr_channel *channel, const struct hr_envoy_request *request,
                                                  uint64_t first_tag, struct hr_fault *ret_fault)
{
    const struct hr_envoy_tree *tree = hr_channel_shared(channel, HR_DOOR_GRPC);
    const struct hr_envoy_node *domain =
        hr_envoy_tree_find(tree, NULL, (struct hr_envoy_entry){request->domain, HR_SPAN("")});
    if (domain == NULL) {
        hr_envoy_usage_count_unknown(tree->usage, request->domain);
        return allocate(channel, request, first_tag, 0, ret_fault);
    }
    struct matches matches;
    size_t name_bytes = 0;
    matches.request = request;
    matches.usage = tree->usage;
    matches.count = request->descriptor_count;
    for (size_t i = 0; i < matches.count; i++) {
        const struct hr_envoy_node *node = hr_envoy_tree_walk(tree, domain, &request->descriptors[i]);
        matches.nodes[i] = node != NULL && node->limit != NULL ? node : NULL;
        name_bytes += matches.nodes[i] == NULL ? 0 : node->limit->name.bytes;
    }
    struct hr_envoy_exchange *exchange = allocate(channel, request, first_tag, name_bytes, ret_fault);
    if (exchange == NULL || !check_overrides(exchange, request)) {
        return exchange;
    }
    exchange->tree_serial = tree->serial;
    for (uint32_t i = 0; i < matches.count; i++) {
        begin_descriptor(exchange, &matches, i);
    }
    return exchange;
}

static void count_series(const struct hr_envoy_switches *switches, const struct item *item,
                         const struct hr_envoy_status *status)
{
    uint64_t cost = item->charge.cost, limit = item->charge.rate.requests;
    uint64_t near = limit - hr_min(limit, status->remaining);
    (void)hr_subtract(&near, limit * switches->near_ppm / HR_PPM);
    item->series->hits[HR_ENVOY_TOTAL_HITS] += cost;
    item->series->hits[status->is_over ? HR_ENVOY_OVER_LIMIT : HR_ENVOY_WITHIN_LIMIT] += cost;
    item->series->hits[HR_ENVOY_NEAR_LIMIT] += status->is_over ? 0 : hr_min(near, cost);
    item->series->hits[HR_ENVOY_SHADOW_MODE] += status->is_over && item->is_shadow ? cost : 0;
}

static void count_hits(const struct hr_envoy_exchange *exchange, const struct item *item,
                       const struct hr_envoy_status *status)
{
    const struct hr_envoy_tree *tree = hr_channel_shared(exchange->channel, HR_DOOR_GRPC);
    if (item->limit == NULL || item->charge.is_refund || tree->serial != exchange->tree_serial) {
        return;
    }
    atomic_fetch_add_explicit(&item->limit->hits[status->is_over ? HR_ENVOY_OVER : HR_ENVOY_WITHIN], item->charge.cost,
                              memory_order_relaxed);
    if (item->series != NULL) {
        count_series(switches_of(exchange->channel), item, status);
    }
}

static bool is_over(const struct hr_envoy_exchange *exchange)
{
    uint32_t quotas = 0, quotas_over = 0;
    for (uint32_t i = 0; i < exchange->count; i++) {
        if (!exchange->items[i].is_quota && exchange->statuses[i].is_over) {
            return true;
        }
        quotas += exchange->items[i].is_quota;
        quotas_over += exchange->statuses[i].is_over;
    }
    return quotas > 0 && quotas_over == quotas;
}

/* STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: a denied request gets back its hits on the limits that it was within. */
static void refund_others(struct hr_envoy_exchange *exchange)
{
    for (uint32_t i = 0; i < exchange->count; i++) {
        if (exchange->items[i].spare != NULL && !exchange->statuses[i].is_over) {
            exchange->items[i].charge.is_refund = true;
            call_spare(exchange, i, HR_METHOD_REFUND);
        }
    }
}

/* Where two descriptors that are within their limits have one key, the earlier one's value stays. */
static void merge_metadata(struct hr_envoy_exchange *exchange)
{
    for (uint32_t i = exchange->count; i-- > 0;) {
        if (exchange->items[i].metadata != NULL && !exchange->statuses[i].is_over) {
            hr_envoy_metadata_merge(exchange->metadata, exchange->items[i].metadata);
        }
    }
}

static void answer_configured(struct hr_envoy_exchange *exchange, uint32_t index, const struct hr_call_answer *answer)
{
    struct item *item = &exchange->items[index];
    struct hr_envoy_status *status = &exchange->statuses[index];
    if (answer->fault != NULL) {
        free(item->spare);
        item->spare = NULL;
        if (!item->is_shadow) { /* a limit that cannot deny must not fail the request either */
            fail(exchange, index, answer->fault);
        }
    } else if (hr_envoy_charge_read(&item->charge, answer->result, exchange->channel->now.steady, status)) {
        count_hits(exchange, item, status);
        status->is_over = status->is_over && !item->is_shadow;
    } else {
        fail_with(exchange, index, HR_CODE_INTERNAL, NO_DECISION);
    }
    if (exchange->unanswered == 0 && is_over(exchange)) {
        refund_others(exchange);
    }
    if (exchange->unanswered == 0) {
        merge_metadata(exchange);
    }
}

/* --- a native domain --- */

/* The params without the id are kept for a node whose pool of ids is full. */
static void add_id(struct hr_envoy_exchange *exchange, uint32_t index, struct hr_span id, struct hr_packer *params)
{
    if (id.bytes > 0 && index != REPORT_CALL && keep_spare(exchange, &exchange->items[index], params)) {
        params->at[0] = (char)(params->at[0] + 2); /* the size of a short map is in its first byte */
        hr_pack_text(params, HR_SPAN("id"));
        hr_pack_bin(params, id);
        hr_pack_text(params, HR_SPAN("id_ttl_ms"));
        hr_pack_whole(params, ID_TTL_MS);
    }
}

static void release_all(struct hr_envoy_exchange *exchange, struct hr_span leases)
{
    for (uint32_t i = 0; i < HR_TOUCHED_MAX && i < leases.bytes / HR_LEASE_TEXT_BYTES; i++) {
        const struct hr_span text = {leases.at + (size_t)i * HR_LEASE_TEXT_BYTES, HR_LEASE_TEXT_BYTES};
        struct hr_id128 lease;
        if (hr_hex_read(text, &lease)) {
            struct hr_packer params = hr_channel_begin_call(exchange->channel);
            hr_pack_map(&params, 1);
            hr_pack_text(&params, HR_SPAN("lease"));
            hr_pack_text(&params, text);
            call(exchange, NATIVE_CALLS + i, HR_METHOD_RELEASE, &params);
        }
    }
}

static void repeat_status(struct hr_envoy_exchange *exchange)
{
    for (uint32_t i = 1; i < exchange->count; i++) {
        exchange->statuses[i] = exchange->statuses[0];
    }
}

static void begin_call(struct hr_envoy_exchange *exchange, const struct hr_envoy_request *request, uint32_t index)
{
    struct hr_fault fault;
    struct hr_packer params = hr_channel_begin_call(exchange->channel);
    if (index == CHECK_CALL && hr_envoy_native_pack_literal(request, &params) &&
        !keep_spare(exchange, &exchange->items[LITERAL_CALL], &params)) {
        fail_with(exchange, 0, HR_CODE_RESOURCE_EXHAUSTED, "no memory for another request");
        return;
    }
    params = hr_channel_begin_call(exchange->channel);
    if (!hr_envoy_native_pack(request, native_methods[index], &params, &fault)) {
        fail(exchange, 0, &fault);
        return;
    }
    add_id(exchange, index, request->id, &params);
    call(exchange, index, native_methods[index], &params);
}

static struct hr_envoy_exchange *begin_native(struct hr_channel *channel, const struct hr_envoy_request *request,
                                              uint64_t first_tag, struct hr_fault *ret_fault)
{
    struct hr_envoy_exchange *exchange = allocate(channel, request, first_tag, HR_LIMIT_NAME_BYTES_MAX, ret_fault);
    if (exchange == NULL) {
        return NULL;
    }
    exchange->is_native = true;
    exchange->began_at = channel->now.wall;
    for (uint32_t i = 0; i < LITERAL_CALL; i++) {
        if (hr_envoy_native_wants(request, native_methods[i])) {
            begin_call(exchange, request, i);
        }
    }
    struct hr_packer params = hr_channel_begin_call(channel);
    if (hr_envoy_native_pack_refund(request, channel->now.wall, &params)) {
        add_id(exchange, REFUND_ON_CALL, request->id, &params);
        call(exchange, REFUND_ON_CALL, HR_METHOD_REFUND, &params);
    }
    repeat_status(exchange);
    release_all(exchange, hr_envoy_native_leases(request));
    return exchange;
}

static void choose_refusal(struct hr_envoy_exchange *exchange, const struct hr_response_decision *decision)
{
    if (switches_of(exchange->channel)->is_shadow) { /* the request passes */
        return;
    }
    exchange->refusal = hr_api_refusal_for(&exchange->channel->config->api.refusals, decision);
    if (exchange->refusal != NULL) {
        struct hr_digits digits;
        const struct hr_span status = hr_digits_of(exchange->refusal->status, &digits);
        exchange->metadata = hr_envoy_metadata_with(exchange->metadata, HR_ENVOY_STATUS_KEY, status);
    }
}

/* Envoy keeps the leases as dynamic metadata, and the recipes send them back when the response has ended. */
static void read_decision(struct hr_envoy_exchange *exchange, struct hr_span result)
{
    struct hr_response_decision decision;
    char leases[HR_TOUCHED_MAX * HR_LEASE_TEXT_BYTES];
    size_t bytes = 0;
    if (hr_unpack_decision(&(struct hr_unpacker){result}, &decision) != HR_OK) {
        fail_with(exchange, 0, HR_CODE_INTERNAL, NO_DECISION);
        return;
    }
    /* An allow rule has charged nothing, so the check of the path's other reading can take its place. */
    if (exchange->items[LITERAL_CALL].spare != NULL && decision.allowed &&
        hr_span_equal(decision.reason, HR_SPAN("rule"))) {
        call_spare(exchange, LITERAL_CALL, HR_METHOD_CHECK);
        return;
    }
    exchange->statuses[0] = hr_envoy_native_status(&decision, exchange->names);
    choose_refusal(exchange, &decision);
    for (uint32_t i = 0; i < decision.row_count; i++) {
        if (decision.rows[i].has_lease) {
            hr_hex_write(decision.rows[i].lease, leases + bytes);
            bytes += HR_LEASE_TEXT_BYTES;
        }
    }
    if (bytes > 0) {
        exchange->metadata =
            hr_envoy_metadata_with(exchange->metadata, HR_ENVOY_LEASES_KEY, (struct hr_span){leases, bytes});
    }
    if (decision.refundable) {
        struct hr_digits digits;
        const struct hr_span at = hr_digits_of((uint64_t)(exchange->began_at.ns / HR_NS_PER_MS), &digits);
        exchange->metadata = hr_envoy_metadata_with(exchange->metadata, HR_ENVOY_REFUND_KEY, at);
    }
}

static void answer_native(struct hr_envoy_exchange *exchange, uint32_t index, const struct hr_call_answer *answer)
{
    enum hr_method method = index < NATIVE_CALLS ? native_methods[index] : HR_METHOD_RELEASE;
    const struct hr_fault *fault = answer->fault;
    if (fault == NULL && method == HR_METHOD_CHECK) {
        read_decision(exchange, answer->result);
    } else if (fault != NULL && fault->code == HR_CODE_RESOURCE_EXHAUSTED && !hr_fault_is_overload(fault) &&
               index < NATIVE_CALLS && exchange->items[index].spare != NULL) {
        call_spare(exchange, index, method);
    } else if (fault != NULL && index != REPORT_CALL && index != REFUND_ON_CALL) {
        fail(exchange, 0, fault); /* not for those two, since Envoy's retry would count the report twice */
    }
    repeat_status(exchange);
}

/* --- either --- */

struct hr_envoy_exchange *hr_envoy_exchange_new(struct hr_channel *channel, const struct hr_envoy_request *request,
                                                uint64_t first_tag, struct hr_fault *ret_fault)
{
    if (request->domain.bytes == 0 || request->descriptor_count == 0) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT,
                     request->domain.bytes == 0 ? "the request has no domain" : "the request has no descriptors");
        return NULL;
    }
    if (request->descriptor_count > HR_ENVOY_DESCRIPTORS_MAX) {
        hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, "the request has more than 1024 descriptors");
        return NULL;
    }
    if (switches_of(channel)->has_metrics) {
        ((const struct hr_envoy_tree *)hr_channel_shared(channel, HR_DOOR_GRPC))->usage->requests++;
    }
    return hr_envoy_is_native(&channel->config->envoy, request->domain)
               ? begin_native(channel, request, first_tag, ret_fault)
               : begin_configured(channel, request, first_tag, ret_fault);
}

void hr_envoy_exchange_answer(struct hr_envoy_exchange *exchange, const struct hr_call_answer *answer)
{
    exchange->unanswered--;
    (exchange->is_native ? answer_native : answer_configured)(exchange, (uint32_t)(answer->tag - exchange->first_tag),
                                                              answer);
}

bool hr_envoy_exchange_is_done(const struct hr_envoy_exchange *exchange)
{
    return exchange->unanswered == 0;
}

const struct hr_fault *hr_envoy_exchange_result(const struct hr_envoy_exchange *exchange,
                                                struct hr_envoy_response *ret_response)
{
    hr_assert(hr_envoy_exchange_is_done(exchange));
    /* Envoy fails open on an error. A denial that is certain therefore stands, whatever became of the other calls. */
    bool is_denied = is_over(exchange);
    if (exchange->has_fault && !exchange->is_refused && !is_denied) {
        return &exchange->fault;
    }
    const struct hr_envoy_switches *switches = switches_of(exchange->channel);
    *ret_response = (struct hr_envoy_response){.is_over = is_denied && !switches->is_shadow,
                                               .is_one_decision = exchange->is_native,
                                               .status_count = exchange->count,
                                               .statuses = exchange->statuses,
                                               .refusal = exchange->refusal,
                                               .metadata = exchange->metadata};
    if (ret_response->is_over && exchange->is_refused && hr_fault_kind_of(exchange->fault.code) == HR_FAULT_FULL) {
        ret_response->headers = hr_fault_is_overload(&exchange->fault)
                                    ? (struct hr_envoy_headers){1, {{"Headroom-Reason", HR_OVERLOADED_REASON}}}
                                    : (struct hr_envoy_headers){1, {{"Headroom-Reason", HR_FULL_REASON}}};
    } else if (ret_response->is_over && exchange->is_refused) {
        ret_response->complaint = &exchange->fault;
    }
    hr_envoy_headers_add(switches, ret_response);
    return NULL;
}
