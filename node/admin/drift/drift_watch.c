#include "node/admin/drift/drift_watch.h"

#include <stdlib.h>
#include <string.h>

#include "base/le.h"
#include "node/admin/drift/digests.h"

struct hr_drift_watch {
    const struct hr_control *control;
    struct hr_hash_key key;
    hr_ns tick_at;
    bool has_limits;
    uint32_t generation; /* of the limits in `drift` */
    struct hr_drift drift;
};

/* Gossip may be in cleartext. Without the cluster's secret, the result does not help to guess a token, an entry of a
 * list or a value in a condition. */
static uint64_t conceal(const struct hr_drift_watch *watch, enum hr_drift_topic topic, uint64_t digest)
{
    uint8_t bytes[1 + sizeof(digest)];
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u8(&out, (uint8_t)topic);
    hr_le_write_u64(&out, digest);
    return hr_keyed_hash(&watch->key, bytes, sizeof(bytes)).lo;
}

/* False: no memory, and the earlier limits stay. */
static bool load_limits(struct hr_drift_watch *watch, const struct hr_limit_set *set)
{
    struct hr_drift_limit *limits = calloc((size_t)set->limit_count + 1, sizeof(*limits));
    if (limits == NULL) {
        return false;
    }
    uint32_t count = 0;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        const struct hr_limit *limit = &set->limits[i];
        uint64_t digest = 0;
        if (limit->scope != HR_SCOPE_GLOBAL) {
            continue;
        }
        if (!hr_digest_limit(limit, set->policy, &digest)) {
            free(limits);
            return false;
        }
        limits[count].id = hr_keyed_hash(&watch->key, limit->name.at, limit->name.bytes).hi;
        limits[count].digest = conceal(watch, HR_DRIFT_GLOBAL_LIMITS, digest);
        memcpy(limits[count].name, limit->name.at, limit->name.bytes);
        count++;
    }
    hr_drift_set_limits(&watch->drift, limits, count);
    return true;
}

static void refresh(struct hr_drift_watch *watch)
{
    const struct hr_control *control = watch->control;
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    const uint64_t tokens = control->doors.tokens != NULL ? hr_tokens_digest(control->doors.tokens) : 0;
    hr_drift_set_digest(&watch->drift, HR_DRIFT_TOKENS, conceal(watch, HR_DRIFT_TOKENS, tokens));
    hr_drift_set_digest(&watch->drift, HR_DRIFT_LISTS, conceal(watch, HR_DRIFT_LISTS, hr_digest_lists(set->policy)));

    const uint32_t generation = hr_limiter_generation(hr_shard_limiter(hr_core_shard(control->cores[0])));
    if (control->config->region_count > 1 && (!watch->has_limits || generation != watch->generation)) {
        watch->has_limits = load_limits(watch, set);
        watch->generation = generation;
    }
}

static void send_message(void *user, uint64_t to, struct hr_span message)
{
    const struct hr_drift_watch *watch = user;
    hr_core_send_for_driver(watch->control->cores[0], HR_PEER_MESSAGE_DRIFT, to, message);
}

static void receive_message(void *user, uint64_t from, struct hr_span message, struct hr_now now)
{
    struct hr_drift_watch *watch = user;
    hr_drift_receive(&watch->drift, from, message, now.steady);
}

/* The RPC port reads nothing of the section `api`. */
static bool uses_api(const struct hr_node_config *config)
{
    const struct hr_endpoints *listen = &config->listen;
    return listen->api.host[0] != '\0' || listen->grpc.host[0] != '\0' || listen->redis.host[0] != '\0';
}

struct hr_drift_watch *hr_drift_watch_new(const struct hr_control *control, const struct hr_hash_key *secret)
{
    static const char purpose[] = "drift";
    struct hr_core *first = control->cores[0];
    struct hr_drift_watch *watch = calloc(1, sizeof(*watch));
    if (watch == NULL || hr_core_swim(first) == NULL) {
        return watch;
    }
    watch->control = control;
    watch->key = hr_hash_subkey(secret, purpose, sizeof(purpose) - 1);
    watch->drift.config = (struct hr_drift_config){hr_core_members(first), send_message, watch};
    if (uses_api(control->config)) {
        const uint64_t digest = hr_digest_api(&control->config->api);
        hr_drift_set_digest(&watch->drift, HR_DRIFT_API, conceal(watch, HR_DRIFT_API, digest));
    }
    refresh(watch);
    hr_core_set_handler(first, HR_PEER_MESSAGE_DRIFT, receive_message, watch);
    return watch;
}

void hr_drift_watch_free(struct hr_drift_watch *watch)
{
    if (watch != NULL) {
        hr_drift_deinit(&watch->drift);
        free(watch);
    }
}

void hr_drift_watch_turn(struct hr_drift_watch *watch, hr_ns now)
{
    if (watch->drift.config.members == NULL || now < watch->tick_at) {
        return;
    }
    watch->tick_at = now + HR_DRIFT_TICK_NS;
    refresh(watch);
    hr_drift_tick(&watch->drift, now);
}

const struct hr_drift *hr_drift_watch_state(const struct hr_drift_watch *watch)
{
    return watch != NULL && watch->drift.config.members != NULL ? &watch->drift : NULL;
}
