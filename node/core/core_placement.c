/* The method `placement`: what a client needs to send a request straight to its owner (docs/internals/adr/0043). */
#include "node/core/core_state.h"
#include "region/view/partition_map.h"
#include "rpc/api/message.h"

/* A client tries the routes in turn for each request, so they are few and short. */
#define ROUTES_MAX 32
#define VALUES_MAX 16

/* How well a client can tell that a limit applies. Routes are listed in this order. */
enum fit { FIT_KNOWN, FIT_GUESSED, FIT_NO_ROUTE };

/* True if the condition is a short list of exact values, which a client can compare. */
static bool is_exact(const struct hr_condition *condition)
{
    bool is = !condition->negated && condition->pattern_count <= VALUES_MAX;
    for (uint32_t i = 0; is && i < condition->pattern_count; i++) {
        is = condition->patterns[i].kind == HR_MATCH_EXACT && !condition->patterns[i].negated;
    }
    return is;
}

/* A tenant has the same partition under all limits that share it, so their conditions do not matter. */
static uint32_t condition_count(const struct hr_limit *limit)
{
    return limit->shard_by.bytes > 0 ? 0 : limit->when_count;
}

/* A limit without a key would send every client to one node. Most requests pass a negated condition. */
static enum fit fit_of(const struct hr_limit *limit)
{
    if (limit->key_count == 0 && limit->shard_by.bytes == 0) {
        return FIT_NO_ROUTE;
    }
    for (uint32_t i = 0; i < condition_count(limit); i++) {
        if (!is_exact(&limit->when[i]) && !limit->when[i].negated) {
            return FIT_GUESSED;
        }
    }
    return FIT_KNOWN;
}

/* Values are sent as hashes: they may be API keys, and the role `check` may not read the limits. */
static void pack_conditions(struct hr_packer *out, const struct hr_limit *limit, struct hr_hash_key key)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < condition_count(limit); i++) {
        count += is_exact(&limit->when[i]);
    }
    hr_pack_map(out, count);
    for (uint32_t i = 0; i < condition_count(limit); i++) {
        const struct hr_condition *condition = &limit->when[i];
        if (is_exact(condition)) {
            hr_pack_text(out, condition->attribute);
            hr_pack_array(out, condition->pattern_count);
            for (uint32_t k = 0; k < condition->pattern_count; k++) {
                const struct hr_span value = condition->patterns[k].text;
                hr_pack_whole(out, hr_keyed_hash(&key, value.at, value.bytes).hi >> 32);
            }
        }
    }
}

static void pack_key(struct hr_packer *out, struct hr_span name, struct hr_hash_key key)
{
    hr_pack_text(out, name);
    hr_pack_bin(out, (struct hr_span){(const char *)key.bytes, sizeof(key.bytes)});
}

/* A single owner has every partition, so its routes have no attributes or conditions, and apply to every request. */
static void pack_route(struct hr_packer *out, const struct hr_limiter *limiter, uint32_t index, bool is_single)
{
    static const struct hr_limit unconditional;
    const struct hr_limit *limit = &hr_limiter_set(limiter)->limits[index];
    bool has_tenant = limit->shard_by.bytes > 0;
    uint32_t count = is_single ? 0 : has_tenant ? 1 : limit->key_count;
    hr_pack_map(out, 4);
    hr_pack_text(out, HR_SPAN("limit"));
    hr_pack_text(out, limit->name);
    hr_pack_text(out, HR_SPAN("by"));
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, has_tenant ? limit->shard_by : limit->key[i]);
    }
    hr_pack_text(out, HR_SPAN("when"));
    pack_conditions(out, is_single ? &unconditional : limit, hr_limiter_throttle_partition_key(limiter));
    pack_key(out, HR_SPAN("hash_key"), hr_limiter_partition_key(limiter, index));
}

static void pack_routes(struct hr_packer *out, const struct hr_limiter *limiter, bool is_single)
{
    const struct hr_limit_set *set = hr_limiter_set(limiter);
    uint32_t limits[ROUTES_MAX], count = 0;
    for (enum fit fit = FIT_KNOWN; set != NULL && fit < FIT_NO_ROUTE; fit++) {
        for (uint32_t i = 0; i < set->limit_count && count < ROUTES_MAX; i++) {
            if ((is_single ? FIT_KNOWN : fit_of(&set->limits[i])) == fit) {
                limits[count++] = i;
            }
        }
    }
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        pack_route(out, limiter, limits[i], is_single);
    }
}

static void pack_owned(struct hr_packer *out, const struct hr_core *core, hr_ns now)
{
    uint8_t owned[HR_PARTITION_SET_BYTES] = {0};
    for (uint32_t partition = 0, member; partition < HR_PARTITIONS; partition++) {
        hr_partition_set_add(owned, partition,
                             hr_ownership_standing(core->ownership, partition, now, &member) == HR_STANDING_MINE);
    }
    hr_pack_bin(out, (struct hr_span){(const char *)owned, sizeof(owned)});
}

/* Standalone nodes that a client lists together share no counters, so none may draw requests from another. */
void hr_core_pack_placement(struct hr_core *core, const struct hr_call *call, hr_ns now, struct hr_packer *out)
{
    struct hr_fault fault;
    if (!hr_params_decode(call->method, call->params, &core->params, &fault)) {
        hr_pack_error(out, call->msgid, &fault);
        return;
    }
    hr_pack_result_head(out, call->msgid);
    if (core->is_alone || hr_node_of(core)->hides_placement) {
        hr_pack_map(out, 0);
        return;
    }
    hr_pack_map(out, 4);
    hr_pack_text(out, HR_SPAN("region"));
    hr_pack_text(out, hr_span_of(core->members->all[core->members->self].region));
    hr_pack_text(out, HR_SPAN("owned"));
    pack_owned(out, core, now);
    hr_pack_text(out, HR_SPAN("routes"));
    pack_routes(out, core->limiter, hr_ownership_counts(core->ownership, now).layout == HR_LAYOUT_SINGLE_OWNER);
    pack_key(out, HR_SPAN("throttle_hash_key"), hr_limiter_throttle_partition_key(core->limiter));
}
