#include "node/door/envoy/exchange.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bump.h"
#include "node/door/envoy/charge.h"
#include "node/door/envoy/config/strict_caps.h"
#include "node/door/envoy/counter_key.h"
#include "node/door/envoy/native.h"

/* A descriptor's call. Zero-filled if it has none. */
struct item {
    struct hr_envoy_charge charge;
    bool is_shadow, is_quota;
    struct hr_envoy_limit *limit; /* for its metrics, while the tree is the same; NULL: an override */
};

struct hr_envoy_exchange {
    struct hr_channel *channel;
    size_t bytes;
    uint64_t first_tag, tree_serial;
    uint32_t count, unanswered;
    enum hr_method native_method; /* HR_METHOD_UNKNOWN: the domain is not native */
    bool has_fault;
    struct hr_fault fault; /* the first */
    struct hr_envoy_status *statuses;
    struct item *items;
    char *names; /* room for the limits' names, not used yet */
};

/* --- memory --- */

/* The exchange is at the start of the block. */
static void lay_out(struct hr_bump *bump, uint32_t count, size_t name_bytes)
{
    struct hr_envoy_exchange *exchange = hr_bump_take(bump, 1, sizeof(*exchange), _Alignof(struct hr_envoy_exchange));
    struct hr_envoy_status *statuses = hr_bump_take(bump, count, sizeof(*statuses), _Alignof(struct hr_envoy_status));
    struct item *items = hr_bump_take(bump, count, sizeof(*items), _Alignof(struct item));
    char *names = hr_bump_take(bump, name_bytes, 1, 1);
    if (exchange != NULL) {
        *exchange = (struct hr_envoy_exchange){.bytes = bump->taken,
                                               .count = count,
                                               .native_method = HR_METHOD_UNKNOWN,
                                               .statuses = statuses,
                                               .items = items,
                                               .names = names};
        memset(statuses, 0, count * sizeof(*statuses));
        memset(items, 0, count * sizeof(*items));
    }
}

static struct hr_envoy_exchange *allocate(struct hr_channel *channel, const struct hr_envoy_request *request,
                                          uint64_t first_tag, size_t name_bytes, struct hr_fault *ret_fault)
{
    uint32_t count = (uint32_t)request->descriptor_count;
    struct hr_bump size = {NULL, 0};
    lay_out(&size, count, name_bytes);
    struct hr_envoy_exchange *exchange = malloc(size.taken);
    if (exchange == NULL || !hr_channel_reserve(channel, (ptrdiff_t)size.taken)) {
        free(exchange);
        hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "no memory for another request");
        return NULL;
    }
    struct hr_bump block = {(uint8_t *)exchange, 0};
    lay_out(&block, count, name_bytes);
    exchange->channel = channel;
    exchange->first_tag = first_tag;
    return exchange;
}

void hr_envoy_exchange_free(struct hr_envoy_exchange *exchange)
{
    if (exchange != NULL) {
        (void)hr_channel_reserve(exchange->channel, -(ptrdiff_t)exchange->bytes);
        free(exchange);
    }
}

/* --- a domain of the config folder --- */

/* The request, and for each of its descriptors the node that it reached, if that has a limit. */
struct matches {
    const struct hr_envoy_request *request;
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

/* Calls start in order, and those for one counter take one route: a repeated descriptor is charged in order. */
static void submit(struct hr_envoy_exchange *exchange, const struct hr_envoy_request *request, uint32_t index,
                   const struct hr_envoy_node *node)
{
    const struct hr_envoy_descriptor *descriptor = &request->descriptors[index];
    struct hr_envoy_charge *charge = &exchange->items[index].charge;
    char key_room[HR_ATTRIBUTE_VALUE_BYTES_MAX], name_room[HR_LIMIT_NAME_BYTES_MAX];
    charge->cost = hr_envoy_cost(request, descriptor);
    charge->is_refund = descriptor->is_refund;
    exchange->statuses[index].has_limit = true;
    exchange->statuses[index].limit = charge->rate;

    struct hr_span key = hr_envoy_counter_key(request->domain, descriptor, node, key_room);
    struct hr_span cap_name = charge->is_strict ? hr_envoy_cap_name(node, name_room) : HR_SPAN("");
    struct hr_packer params = hr_channel_begin_call(exchange->channel);
    enum hr_method method = hr_envoy_charge_pack(charge, key, cap_name, &params);
    hr_channel_submit(exchange->channel, method, exchange->first_tag + index, &params);
    exchange->unanswered++;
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
        *item = (struct item){{limit->rate, limit->placement, .is_strict = hr_envoy_is_strict(limit)},
                              limit->is_shadow,
                              limit->is_quota,
                              limit};
        exchange->statuses[index].name =
            (struct hr_span){memcpy(exchange->names, limit->name.at, limit->name.bytes), limit->name.bytes};
        exchange->names += limit->name.bytes;
        submit(exchange, matches->request, index, node);
    }
}

static bool check_overrides(const struct hr_envoy_request *request, struct hr_fault *ret_fault)
{
    for (size_t i = 0; i < request->descriptor_count; i++) {
        const struct hr_envoy_descriptor *descriptor = &request->descriptors[i];
        uint64_t window_s = hr_envoy_window_s(descriptor->limit);
        if (descriptor->has_limit && (window_s == 0 || window_s > (uint64_t)(HR_PERIOD_NS_MAX / HR_NS_PER_S))) {
            hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT,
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
        tree == NULL ? NULL : hr_envoy_tree_find(tree, NULL, (struct hr_envoy_entry){request->domain, HR_SPAN("")});
    if (domain == NULL) {
        return allocate(channel, request, first_tag, 0, ret_fault);
    }
    if (!check_overrides(request, ret_fault)) {
        return NULL;
    }
    struct matches matches;
    size_t name_bytes = 0;
    matches.request = request;
    matches.count = request->descriptor_count;
    for (size_t i = 0; i < matches.count; i++) {
        const struct hr_envoy_node *node = hr_envoy_tree_walk(tree, domain, &request->descriptors[i]);
        matches.nodes[i] = node != NULL && node->limit != NULL ? node : NULL;
        name_bytes += matches.nodes[i] == NULL ? 0 : node->limit->name.bytes;
    }
    struct hr_envoy_exchange *exchange = allocate(channel, request, first_tag, name_bytes, ret_fault);
    if (exchange == NULL) {
        return NULL;
    }
    exchange->tree_serial = tree->serial;
    for (uint32_t i = 0; i < matches.count; i++) {
        begin_descriptor(exchange, &matches, i);
    }
    return exchange;
}

static void count_hits(const struct hr_envoy_exchange *exchange, const struct item *item, bool is_over)
{
    const struct hr_envoy_tree *tree = hr_channel_shared(exchange->channel, HR_DOOR_GRPC);
    if (item->limit != NULL && !item->charge.is_refund && tree->serial == exchange->tree_serial) {
        atomic_fetch_add_explicit(&item->limit->hits[is_over ? HR_ENVOY_OVER : HR_ENVOY_WITHIN], item->charge.cost,
                                  memory_order_relaxed);
    }
}

static bool read_configured(struct hr_envoy_exchange *exchange, const struct hr_call_answer *answer)
{
    const struct item *item = &exchange->items[answer->tag - exchange->first_tag];
    struct hr_envoy_status *status = &exchange->statuses[answer->tag - exchange->first_tag];
    if (!hr_envoy_charge_read(&item->charge, answer->result, exchange->channel->now.steady, status)) {
        return false;
    }
    count_hits(exchange, item, status->is_over);
    status->is_over = status->is_over && !item->is_shadow;
    return true;
}

/* --- a native domain --- */

static struct hr_envoy_exchange *begin_native(struct hr_channel *channel, const struct hr_envoy_request *request,
                                              uint64_t first_tag, struct hr_fault *ret_fault)
{
    struct hr_packer params = hr_channel_begin_call(channel);
    enum hr_method method = HR_METHOD_CHECK;
    if (!hr_envoy_native_pack(request, &params, &method, ret_fault)) {
        return NULL;
    }
    struct hr_envoy_exchange *exchange = allocate(channel, request, first_tag, HR_LIMIT_NAME_BYTES_MAX, ret_fault);
    if (exchange != NULL) {
        exchange->native_method = method;
        exchange->unanswered = 1;
        hr_channel_submit(channel, method, first_tag, &params);
    }
    return exchange;
}

static bool read_native(struct hr_envoy_exchange *exchange, const struct hr_call_answer *answer)
{
    if (exchange->native_method == HR_METHOD_REFUND) {
        return true;
    }
    if (!hr_envoy_native_read(answer->result, exchange->names, &exchange->statuses[0])) {
        return false;
    }
    for (uint32_t i = 1; i < exchange->count; i++) {
        exchange->statuses[i] = exchange->statuses[0];
    }
    return true;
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
    return hr_envoy_is_native(&channel->config->envoy, request->domain)
               ? begin_native(channel, request, first_tag, ret_fault)
               : begin_configured(channel, request, first_tag, ret_fault);
}

static void fail(struct hr_envoy_exchange *exchange, const struct hr_fault *fault)
{
    if (!exchange->has_fault) {
        exchange->has_fault = true;
        exchange->fault = *fault;
    }
}

void hr_envoy_exchange_answer(struct hr_envoy_exchange *exchange, const struct hr_call_answer *answer)
{
    bool is_native = exchange->native_method != HR_METHOD_UNKNOWN;
    exchange->unanswered--;
    if (answer->fault != NULL) {
        /* A limit that cannot deny must not fail the request either. */
        if (!exchange->items[answer->tag - exchange->first_tag].is_shadow) {
            fail(exchange, answer->fault);
        }
    } else if (!(is_native ? read_native(exchange, answer) : read_configured(exchange, answer))) {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_INTERNAL, "the answer of the counter's owner is no decision");
        fail(exchange, &fault);
    }
}

bool hr_envoy_exchange_is_done(const struct hr_envoy_exchange *exchange)
{
    return exchange->unanswered == 0;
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

const struct hr_fault *hr_envoy_exchange_result(const struct hr_envoy_exchange *exchange,
                                                struct hr_envoy_response *ret_response)
{
    hr_assert(hr_envoy_exchange_is_done(exchange));
    /* Envoy fails open on an error. A denial that is certain therefore stands, whatever became of the other calls. */
    bool is_denied = is_over(exchange);
    if (exchange->has_fault && !is_denied) {
        return &exchange->fault;
    }
    *ret_response = (struct hr_envoy_response){is_denied, exchange->count, exchange->statuses};
    return NULL;
}
