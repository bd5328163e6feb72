#include <stdio.h>

#include "base/minmax.h"
#include "node/admin/status/status.h"
#include "rpc/msgpack/writer.h"

#define HIGH_PERCENT 80
#define RECOVERED_PERCENT 70
#define LOOK_EVERY_NS (250 * HR_NS_PER_MS)
#define QUIET_NS (60 * HR_NS_PER_S)

static const struct {
    const char *name, *advice;
} pools[HR_NODE_POOLS] = {
    [HR_POOL_COUNTERS] = {"counters", "raise memory.counters"},
    [HR_POOL_LOG_BLOCKS] = {"log_blocks", "raise memory.log_blocks"},
    [HR_POOL_LEASES] = {"leases", "raise memory.leases"},
    [HR_POOL_RESERVES] = {"reserved", "raise memory.reserved"},
    [HR_POOL_REPLIES] = {"replies", "send a shorter id_ttl_ms, or raise memory.replies"},
    [HR_POOL_REPLY_BYTES] = {"reply_bytes", "send a shorter id_ttl_ms, or raise memory.replies"},
    [HR_POOL_THROTTLE_RATES] = {"throttle_rates", "use fewer distinct rates"},
    [HR_POOL_GLOBAL] = {"global", "raise memory.global"},
    [HR_POOL_STRICT_COUNTERS] = {"strict_counters", "raise memory.counters"},
};

static struct hr_limiter *limiter_of(const struct hr_control *control, uint32_t worker)
{
    return hr_shard_limiter(hr_core_shard(control->cores[worker]));
}

static struct hr_metrics_use widen(struct hr_pool_use use)
{
    return (struct hr_metrics_use){use.used, use.max};
}

/* Strict caps and copies belong to the whole node, and are reported with its first worker. */
static struct hr_cap_status caps_of(const struct hr_control *control, uint32_t worker, hr_ns now)
{
    struct hr_cap_status caps = {0};
    if (worker == 0 && hr_core_caps(control->cores[0]) != NULL) {
        hr_cap_keeper_status(hr_core_caps(control->cores[0]), now, &caps);
    }
    return caps;
}

void hr_add_spare_memory(const struct hr_control *control, uint32_t worker, hr_ns now, struct hr_metrics_memory *sums)
{
    const struct hr_account_report dormant = hr_limiter_dormant(limiter_of(control, worker));
    const struct hr_cap_status caps = caps_of(control, worker, now);
    const struct hr_ownership *ownership = worker == 0 ? hr_core_ownership(control->cores[0]) : NULL;
    sums->dormant += dormant.counters + caps.dormant;
    sums->dormant_dropped += dormant.evicted + dormant.refused + caps.dormant_dropped;
    sums->copies_missing += ownership == NULL ? 0 : hr_ownership_counts(ownership, now).copies_missing;
}

static void read_pools(const struct hr_control *control, uint32_t worker, hr_ns now,
                       struct hr_metrics_use ret_uses[HR_NODE_POOLS])
{
    struct hr_shard *shard = hr_core_shard(control->cores[worker]);
    const struct hr_replies *replies = hr_shard_parts(shard).replies;
    const struct hr_cap_status caps = caps_of(control, worker, now);
    for (enum hr_pool pool = 0; pool < HR_POOLS; pool++) {
        ret_uses[pool] = widen(hr_limiter_pool_use(hr_shard_limiter(shard), pool));
    }
    ret_uses[HR_POOL_REPLIES] = (struct hr_metrics_use){replies->known_count, replies->sizes.count_max};
    ret_uses[HR_POOL_REPLY_BYTES] = hr_shard_replies(shard);
    ret_uses[HR_POOL_THROTTLE_RATES] = widen(hr_limiter_throttle_rates(hr_shard_limiter(shard)));
    ret_uses[HR_POOL_GLOBAL] = (struct hr_metrics_use){caps.hot, caps.hot_max};
    ret_uses[HR_POOL_STRICT_COUNTERS] = (struct hr_metrics_use){caps.counters, caps.counters_max};
}

static uint32_t percent_of(struct hr_metrics_use use)
{
    return use.max == 0 ? 0 : (uint32_t)(use.used * 100 / use.max);
}

/* --- the log --- */

static void log_pools(struct hr_memory_log *state, const struct hr_control *control, uint32_t worker, hr_ns now)
{
    struct hr_metrics_use uses[HR_NODE_POOLS];
    read_pools(control, worker, now, uses);
    for (uint32_t i = 0; i < HR_NODE_POOLS; i++) {
        const struct hr_log_field pool = hr_log_text("pool", hr_span_of(pools[i].name));
        if (percent_of(uses[i]) >= HIGH_PERCENT && now >= state->quiet_until[i]) {
            state->is_high[i] = true;
            state->quiet_until[i] = now + QUIET_NS;
            hr_control_log(control, HR_LOG_WARN, "memory_high",
                           HR_LOG_FIELDS(pool, hr_log_uint("used", uses[i].used), hr_log_uint("max", uses[i].max),
                                         hr_log_uint("worker", worker),
                                         hr_log_text("advice", hr_span_of(pools[i].advice))));
        } else if (percent_of(uses[i]) < RECOVERED_PERCENT && state->is_high[i]) {
            state->is_high[i] = false;
            hr_control_log(control, HR_LOG_INFO, "memory_ok", HR_LOG_FIELDS(pool, hr_log_uint("worker", worker)));
        }
    }
}

static void log_spare(struct hr_memory_log *state, const struct hr_control *control, uint32_t worker, hr_ns now)
{
    const struct hr_log_field of_worker = hr_log_uint("worker", worker);
    const struct hr_log_field advice = hr_log_text("advice", HR_SPAN("raise the pool's size in memory, or add a node"));
    struct hr_metrics_memory spare = {0};
    hr_add_spare_memory(control, worker, now, &spare);
    if (spare.dormant > 0 && !state->has_dormant) {
        hr_control_log(control, HR_LOG_INFO, "counters_dormant", HR_LOG_FIELDS(of_worker));
    }
    if (spare.dormant_dropped > state->dormant_dropped && now >= state->dormant_quiet_until) {
        state->dormant_dropped = spare.dormant_dropped;
        state->dormant_quiet_until = now + QUIET_NS;
        hr_control_log(control, HR_LOG_WARN, "dormant_dropped",
                       HR_LOG_FIELDS(hr_log_uint("counters", spare.dormant_dropped), of_worker));
    }
    if (spare.copies_missing > 0 && !state->lacks_copies) {
        hr_control_log(control, HR_LOG_WARN, "copies_missing",
                       HR_LOG_FIELDS(hr_log_uint("partitions", spare.copies_missing), advice));
    } else if (spare.copies_missing == 0 && state->lacks_copies) {
        hr_control_log(control, HR_LOG_INFO, "copies_complete", 0, NULL);
    }
    state->has_dormant = spare.dormant > 0;
    state->lacks_copies = spare.copies_missing > 0;
}

void hr_memory_log_turn(struct hr_memory_log *state, const struct hr_control *control, uint32_t worker, hr_ns now)
{
    if (now < state->look_at) {
        return;
    }
    state->look_at = now + LOOK_EVERY_NS;
    log_pools(state, control, worker, now);
    log_spare(state, control, worker, now);
    struct hr_account_report report;
    for (uint32_t cursor = 0; hr_limiter_next_overflow(limiter_of(control, worker), now, &cursor, &report);) {
        hr_control_log(control, HR_LOG_WARN, "limit_overflow",
                       HR_LOG_FIELDS(hr_log_text("limit", report.name),
                                     hr_log_text("pool", hr_span_of(pools[report.short_of].name)),
                                     hr_log_uint("evicted", report.evicted), hr_log_uint("refused", report.refused),
                                     hr_log_uint("worker", worker)));
    }
}

/* --- status and metrics --- */

struct hr_account_report hr_total_account(const struct hr_control *control, uint32_t limit)
{
    struct hr_account_report sum = hr_limiter_account(limiter_of(control, 0), limit);
    for (uint32_t worker = 1; worker < control->worker_count; worker++) {
        struct hr_account_report one = hr_limiter_account(limiter_of(control, worker), limit);
        sum.counters += one.counters;
        sum.evicted += one.evicted;
        sum.refused += one.refused;
    }
    return sum;
}

void hr_add_pools(const struct hr_control *control, uint32_t worker, hr_ns now,
                  struct hr_metrics_pool sums[HR_NODE_POOLS])
{
    struct hr_metrics_use uses[HR_NODE_POOLS];
    read_pools(control, worker, now, uses);
    for (uint32_t i = 0; i < HR_NODE_POOLS; i++) {
        struct hr_metrics_pool *pool = &sums[i];
        pool->name = hr_span_of(pools[i].name);
        pool->use.used += uses[i].used;
        pool->use.max += uses[i].max;
        pool->percent = hr_max(pool->percent, percent_of(uses[i]));
    }
}

static void add_workers(const struct hr_control *control, hr_ns now, struct hr_metrics_pool totals[HR_NODE_POOLS],
                        struct hr_metrics_memory *spare)
{
    for (uint32_t worker = 0; worker < control->worker_count; worker++) {
        hr_add_pools(control, worker, now, totals);
        hr_add_spare_memory(control, worker, now, spare);
    }
}

struct hr_memory_shortage hr_memory_shortage_of(const struct hr_metrics_pool totals[HR_NODE_POOLS],
                                                const struct hr_metrics_memory *spare)
{
    struct hr_memory_shortage shortage = {.copies_missing = spare->copies_missing};
    for (int i = 0, used = 0; i < HR_NODE_POOLS; i++) {
        if (totals[i].percent >= HIGH_PERCENT) {
            used += snprintf(shortage.warning + used, sizeof(shortage.warning) - (size_t)used, "%s%s %u%% full: %s",
                             used > 0 ? "; " : "", pools[i].name, totals[i].percent, pools[i].advice);
        }
    }
    return shortage;
}

struct hr_memory_shortage hr_memory_shortage(const struct hr_control *control, hr_ns now)
{
    struct hr_metrics_pool totals[HR_NODE_POOLS] = {0};
    struct hr_metrics_memory spare = {0};
    add_workers(control, now, totals, &spare);
    return hr_memory_shortage_of(totals, &spare);
}

void hr_pack_memory_status(const struct hr_control *control, hr_ns now, struct hr_packer *out)
{
    struct hr_metrics_pool totals[HR_NODE_POOLS] = {0};
    struct hr_metrics_memory spare = {0};
    uint64_t evicted = 0, refused = 0;
    add_workers(control, now, totals, &spare);
    for (uint32_t i = 0; i <= hr_catalog_set(control->catalog)->limit_count; i++) {
        struct hr_account_report report = hr_total_account(control, i);
        evicted += report.evicted;
        refused += report.refused;
    }
    const struct hr_memory_shortage shortage = hr_memory_shortage_of(totals, &spare);
    struct hr_map map = hr_map_begin(out);
    hr_map_add_text(&map, "warning", shortage.warning[0] != '\0' ? shortage.warning : NULL);
    hr_map_add_number(&map, "evicted", evicted);
    hr_map_add_number(&map, "refused", refused);
    hr_map_add_number(&map, "dormant", spare.dormant);
    hr_map_add_number(&map, "dormant_dropped", spare.dormant_dropped);
    hr_map_add_number(&map, "copies_missing", spare.copies_missing);
    hr_pack_array(hr_map_add(&map, "pools"), HR_NODE_POOLS);
    for (uint32_t i = 0; i < HR_NODE_POOLS; i++) {
        struct hr_map pool = hr_map_begin(out);
        hr_map_add_text(&pool, "name", pools[i].name);
        hr_map_add_number(&pool, "used", totals[i].use.used);
        hr_map_add_number(&pool, "max", totals[i].use.max);
        hr_map_add_number(&pool, "percent", totals[i].percent);
    }
}
