#include "node/admin/status/status.h"

#include <stdio.h>

#include "node/admin/fields.h"
#include "node/admin/lists/live_status.h"
#include "node/admin/overrides/overrides_api.h"
#include "node/admin/status/caps_status.h"
#include "node/admin/status/health.h"
#include "node/admin/status/loose_status.h"
#include "node/admin/status/memory_status.h"
#include "node/admin/status/readiness.h"
#include "node/admin/status/region_status.h"
#include "node/admin/status/totals.h"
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
    hr_pack_key(out, "limits");
    hr_pack_map(out, 4 + (control->refused != NULL));
    hr_pack_number_field(out, "count", hr_catalog_set(control->catalog)->limit_count);
    hr_pack_number_field(out, "overruled", hr_catalog_overruled_count(control->catalog));
    hr_pack_number_field(out, "reloaded_ms_ago", hr_ms_between(control->reloaded.steady, now.steady));
    if (control->refused != NULL) {
        hr_pack_key(out, "refused");
        hr_refused_pack(control->refused, out);
    }
    hr_pack_key(out, "error");
    if (control->has_reload_fault) {
        char line[sizeof(control->reload_fault.what) + sizeof(control->reload_fault.where) + 4];
        int bytes = snprintf(line, sizeof(line), "%s (%s)", control->reload_fault.what, control->reload_fault.where);
        hr_pack_text(out, (struct hr_span){line, bytes > 0 ? (size_t)bytes : 0});
    } else {
        hr_pack_nil(out);
    }
}

static void pack_store_status(struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    struct hr_shard_counts counts = hr_total_counts(control);
    hr_pack_key(out, "store");
    if (control->store == NULL) {
        hr_pack_nil(out);
        return;
    }
    int64_t lag_ns = now.steady - hr_total_oldest_change(control, now.steady);
    enum hr_err fault = hr_store_watch_fault(control->watch, lag_ns, control->config->flush_interval_ns);
    uv_mutex_lock(&control->watch->mutex);
    uint64_t commit_ns = hr_histogram_quantile(&control->watch->commits, 500), failures = control->watch->failures;
    uv_mutex_unlock(&control->watch->mutex);
    hr_pack_map(out, 9);
    hr_pack_text_field(out, "state", fault == HR_OK ? "ok" : "failing: serving from memory");
    hr_pack_key(out, "error");
    if (fault == HR_OK) {
        hr_pack_nil(out);
    } else {
        hr_pack_text(out, hr_span_of(hr_err_text(fault)));
    }
    hr_pack_number_field(out, "batches", counts.batches);
    hr_pack_number_field(out, "batches_failed", failures);
    hr_pack_number_field(out, "records", counts.records);
    hr_pack_number_field(out, "lag_ms", (uint64_t)(lag_ns / HR_NS_PER_MS));
    hr_pack_number_field(out, "commit_us", commit_ns / 1000);
    hr_pack_number_field(out, "damaged_records", control->damaged_records);
    hr_pack_number_field(out, "damaged_bytes", control->damaged_bytes);
}

static void pack_by_limit(struct hr_control *control, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    hr_pack_key(out, "by_limit");
    hr_pack_array(out, set->limit_count);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        struct hr_tally tally = hr_total_tally(control, i);
        struct hr_account_report account = hr_total_account(control, i);
        hr_pack_map(out, 7);
        hr_pack_key(out, "name");
        hr_pack_text(out, set->limits[i].name);
        hr_pack_text_field(out, "mode", set->limits[i].mode == HR_ENFORCE ? "enforce" : "shadow");
        hr_pack_number_field(out, "admitted", tally.admitted);
        hr_pack_number_field(out, "denied", tally.denied);
        hr_pack_number_field(out, "counters", account.counters);
        hr_pack_number_field(out, "evicted", account.evicted);
        hr_pack_number_field(out, "refused", account.refused);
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
    const struct {
        const char *key;
        uint64_t number;
    } numbers[] = {
        {"uptime_ms", hr_ms_between(control->started.steady, now.steady)},
        {"connections", connections.open},
        {"counters", usage.counters},
        {"counters_max", usage.counters_max},
        {"leases", usage.leases},
        {"leases_max", usage.leases_max},
        {"log_blocks", usage.log_blocks},
        {"log_blocks_max", usage.log_blocks_max},
        {"overrides", hr_overrides_count(control, now)},
        {"overrides_max", HR_OVERRIDE_TABLE_MAX},
        {"decisions", counts.decisions},
        {"denied", counts.denied},
        {"waited_for_store", counts.waited},
        {"repeated_by_id", counts.repeated},
        {"errors", errors},
        {"restored", counts.restored},
        {"restored_without_room", counts.restored_without_room},
        {"shards", control->worker_count},
    };
    const uint32_t number_count = sizeof(numbers) / sizeof(numbers[0]);
    const enum hr_wait_reason reason = hr_core_wait_reason(control->cores[0]);
    hr_pack_result_head(out, msgid);
    hr_pack_map(out, number_count + 15 + (reason != HR_WAIT_NONE));
    hr_pack_text_field(out, "node", control->config->name);
    hr_pack_text_field(out, "region", control->config->region);
    hr_pack_text_field(out, "version", HEADROOM_VERSION);
    hr_pack_text_field(out, "state", control->is_draining ? "draining" : "serving");
    hr_pack_key(out, "ready");
    hr_pack_bool(out, hr_is_ready(control));
    if (reason != HR_WAIT_NONE) {
        hr_pack_text_field(out, "waiting", hr_wait_reason_text(reason));
    }
    for (uint32_t i = 0; i < number_count; i++) {
        hr_pack_number_field(out, numbers[i].key, numbers[i].number);
    }
    pack_limits_status(control, now, out);
    pack_store_status(control, now, out);
    hr_pack_key(out, "memory");
    hr_pack_memory_status(control, now.steady, out);
    hr_pack_key(out, "cluster");
    hr_pack_region_status(control->cores, control->worker_count, sum_traffic(control), now, out);
    hr_pack_key(out, "caps");
    hr_pack_caps_status(control->cores[0], hr_catalog_set(control->catalog), now, out);
    hr_pack_key(out, "loose");
    hr_pack_loose_status(control->cores[0], out);
    hr_pack_key(out, "signals");
    hr_pack_signals_status(control->cores[0], now.steady, out);
    hr_pack_key(out, "lists");
    hr_pack_lists_status(control->cores[0], hr_catalog_set(control->catalog)->policy, now.wall, out);
    pack_by_limit(control, out);
    hr_pack_key(out, "problems");
    hr_pack_problems(control, now, out);
}

void hr_status_pack_hot_keys(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    struct hr_topk_entry entries[HOT_KEYS_SHOWN];
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    uint32_t count = 0;
    for (uint32_t i = 0; i < control->worker_count; i++) { /* a counter is one worker's */
        count = hr_topk_list(hr_shard_hot_keys(hr_core_shard(control->cores[i])), HOT_KEYS_SHOWN, count, entries);
    }
    hr_pack_result_head(out, msgid);
    hr_pack_map(out, 1);
    hr_pack_key(out, "keys");
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        char hex[HR_LEASE_TEXT_BYTES];
        hr_hex_write(entries[i].id, hex);
        hr_pack_map(out, 5);
        hr_pack_key(out, "counter");
        hr_pack_text(out, (struct hr_span){hex, sizeof(hex)});
        hr_pack_key(out, "limit");
        hr_pack_text(out, entries[i].limit < set->limit_count ? set->limits[entries[i].limit].name : HR_SPAN(""));
        hr_pack_number_field(out, "count", entries[i].count * HR_HOT_KEYS_SAMPLE);
        hr_pack_number_field(out, "error", entries[i].error * HR_HOT_KEYS_SAMPLE);
        hr_pack_number_field(out, "denied", entries[i].denied * HR_HOT_KEYS_SAMPLE);
    }
}
