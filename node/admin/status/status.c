#include "node/admin/status/status.h"

#include <stdio.h>

#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/lists/lists.h"
#include "node/admin/overrides/overrides.h"
#include "rpc/api/hex.h"

#define HOT_KEYS_SHOWN 50

static struct hr_worker_traffic sum_traffic(const struct hr_control *control)
{
    struct hr_worker_traffic sum = {0};
    for (uint32_t i = 0; i < control->worker_count && control->workers[i] != NULL; i++) {
        struct hr_worker_traffic one = hr_worker_traffic(control->workers[i]);
        sum.gossip_sent += one.gossip_sent;
        sum.gossip_received += one.gossip_received;
        sum.peer_sent += one.peer_sent;
        sum.dropped += one.dropped;
    }
    return sum;
}

static void pack_limits_status(struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    char error[sizeof(control->reload_fault.what) + sizeof(control->reload_fault.where) + 4];
    if (control->has_reload_fault) {
        (void)snprintf(error, sizeof(error), "%s (%s)", control->reload_fault.what, control->reload_fault.where);
    }
    struct hr_map map = hr_map_begin(out);
    hr_map_add_number(&map, "count", hr_catalog_set(control->catalog)->limit_count);
    hr_map_add_number(&map, "overruled", hr_catalog_overruled_count(control->catalog));
    hr_map_add_number(&map, "reloaded_ms_ago", hr_ms_between(control->reloaded.steady, now.steady));
    if (control->refused != NULL) {
        hr_refused_pack(control->refused, hr_map_add(&map, "refused"));
    }
    hr_map_add_text(&map, "error", control->has_reload_fault ? error : NULL);
}

static void pack_store_status(struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    struct hr_shard_counts counts = hr_total_counts(control);
    if (control->store == NULL) {
        hr_pack_nil(out);
        return;
    }
    int64_t lag_ns = now.steady - hr_total_oldest_change(control, now.steady);
    const char *fault = hr_store_fault_text(control, now.steady);
    uv_mutex_lock(&control->watch->mutex);
    uint64_t commit_ns = hr_histogram_quantile(&control->watch->commits, 500), failures = control->watch->failures;
    uv_mutex_unlock(&control->watch->mutex);
    struct hr_map map = hr_map_begin(out);
    hr_map_add_text(&map, "state", fault == NULL ? "ok" : "failing: serving from memory");
    hr_map_add_text(&map, "error", fault);
    hr_map_add_number(&map, "batches", counts.batches);
    hr_map_add_number(&map, "batches_failed", failures);
    hr_map_add_number(&map, "records", counts.records);
    hr_map_add_number(&map, "lag_ms", (uint64_t)(lag_ns / HR_NS_PER_MS));
    hr_map_add_number(&map, "commit_us", commit_ns / 1000);
    hr_map_add_number(&map, "damaged_records", control->damaged_records);
    hr_map_add_number(&map, "damaged_bytes", control->damaged_bytes);
}

static void pack_by_limit(struct hr_control *control, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    hr_pack_array(out, set->limit_count);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        struct hr_tally tally = hr_total_tally(control, i);
        struct hr_account_report account = hr_total_account(control, i);
        struct hr_map map = hr_map_begin(out);
        hr_map_add_span(&map, "name", set->limits[i].name);
        hr_map_add_text(&map, "mode", set->limits[i].mode == HR_ENFORCE ? "enforce" : "shadow");
        hr_map_add_number(&map, "admitted", tally.admitted);
        hr_map_add_number(&map, "denied", tally.denied);
        hr_map_add_number(&map, "counters", account.counters);
        hr_map_add_number(&map, "evicted", account.evicted);
        hr_map_add_number(&map, "refused", account.refused);
    }
}

void hr_status_pack(struct hr_control *control, uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    struct hr_shard_counts counts = hr_total_counts(control);
    struct hr_limiter_usage usage = hr_total_usage(control);
    struct hr_connections_stats connections;
    hr_total_connections(control, &connections);
    uint64_t errors = 0;
    for (int code = 0; code < HR_CODE_COUNT; code++) {
        errors += connections.errors[code];
    }
    const enum hr_wait_reason reason = hr_core_wait_reason(control->cores[0]);
    struct hr_map map = hr_pack_result_map(out, msgid);
    hr_map_add_text(&map, "node", control->config->name);
    hr_map_add_text(&map, "region", control->config->region);
    hr_map_add_text(&map, "version", HEADROOM_VERSION);
    hr_map_add_text(&map, "state", control->is_draining ? "draining" : "serving");
    hr_map_add_flag(&map, "ready", hr_is_ready(control));
    if (reason != HR_WAIT_NONE) {
        hr_map_add_text(&map, "waiting", hr_wait_reason_text(reason));
    }
    hr_map_add_number(&map, "uptime_ms", hr_ms_between(control->started.steady, now.steady));
    hr_map_add_number(&map, "connections", connections.open);
    hr_map_add_number(&map, "counters", usage.counters);
    hr_map_add_number(&map, "counters_max", usage.counters_max);
    hr_map_add_number(&map, "leases", usage.leases);
    hr_map_add_number(&map, "leases_max", usage.leases_max);
    hr_map_add_number(&map, "log_blocks", usage.log_blocks);
    hr_map_add_number(&map, "log_blocks_max", usage.log_blocks_max);
    hr_map_add_number(&map, "overrides", hr_overrides_count(control, now));
    hr_map_add_number(&map, "overrides_max", HR_OVERRIDE_TABLE_MAX);
    hr_map_add_number(&map, "decisions", counts.decisions);
    hr_map_add_number(&map, "denied", counts.denied);
    hr_map_add_number(&map, "waited_for_store", counts.waited);
    hr_map_add_number(&map, "repeated_by_id", counts.repeated);
    hr_map_add_number(&map, "errors", errors);
    hr_map_add_number(&map, "restored", counts.restored);
    hr_map_add_number(&map, "restored_without_room", counts.restored_without_room);
    hr_map_add_number(&map, "shards", control->worker_count);
    pack_limits_status(control, now, hr_map_add(&map, "limits"));
    pack_store_status(control, now, hr_map_add(&map, "store"));
    hr_pack_memory_status(control, now.steady, hr_map_add(&map, "memory"));
    hr_pack_region_status(control->cores, control->worker_count, sum_traffic(control), now,
                          hr_map_add(&map, "cluster"));
    hr_pack_caps_status(control->cores[0], hr_catalog_set(control->catalog), now, hr_map_add(&map, "caps"));
    hr_pack_loose_status(control->cores[0], hr_map_add(&map, "loose"));
    hr_pack_signals_status(control->cores[0], now.steady, hr_map_add(&map, "signals"));
    hr_pack_lists_status(control->cores[0], hr_catalog_set(control->catalog)->policy,
                         hr_core_wall(control->cores[0], now), hr_map_add(&map, "lists"));
    pack_by_limit(control, hr_map_add(&map, "by_limit"));
    hr_unused_watch_pack(control->unused, HR_LIMITS_MAX, hr_map_add(&map, "unused_limits"));
    hr_pack_problems(control, now, hr_map_add(&map, "problems"));
}

void hr_status_pack_hot_keys(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    struct hr_topk_entry entries[HOT_KEYS_SHOWN];
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    uint32_t count = 0;
    for (uint32_t i = 0; i < control->worker_count; i++) { /* a counter is one worker's */
        count = hr_topk_list(hr_shard_hot_keys(hr_core_shard(control->cores[i])), HOT_KEYS_SHOWN, count, entries);
    }
    struct hr_map result = hr_pack_result_map(out, msgid);
    hr_pack_array(hr_map_add(&result, "keys"), count);
    for (uint32_t i = 0; i < count; i++) {
        char hex[HR_LEASE_TEXT_BYTES];
        hr_hex_write(entries[i].id, hex);
        struct hr_map map = hr_map_begin(out);
        hr_map_add_span(&map, "counter", (struct hr_span){hex, sizeof(hex)});
        hr_map_add_span(&map, "limit",
                        entries[i].limit < set->limit_count ? set->limits[entries[i].limit].name : HR_SPAN(""));
        hr_map_add_number(&map, "count", entries[i].count * HR_HOT_KEYS_SAMPLE);
        hr_map_add_number(&map, "error", entries[i].error * HR_HOT_KEYS_SAMPLE);
        hr_map_add_number(&map, "denied", entries[i].denied * HR_HOT_KEYS_SAMPLE);
        hr_dashboard_add_name(control->dashboard, entries[i].id, &map);
    }
    hr_dashboard_add_lists(control->dashboard, &result);
}
