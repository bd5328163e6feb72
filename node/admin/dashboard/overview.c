#include "base/minmax.h"
#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/status/status.h"
#include "region/global/loose/exchange.h"
#include "rpc/msgpack/reader.h"

#define PROBLEMS_BYTES_MAX (48U << 10)
#define PROBLEMS_SHOWN_BYTES_MAX (4U << 10)

/* --- this node --- */

static void pack_cap(struct hr_span name, const struct hr_cap_limit_status *status, struct hr_packer *out)
{
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", name);
    hr_map_add_number(&map, "base", status->base_share);
    hr_map_add_number(&map, "hot", status->hot);
    hr_map_add_number(&map, "share", status->share);
    hr_map_add_number(&map, "lent", status->lent);
    hr_map_add_number(&map, "borrowed", status->borrowed);
}

static void pack_caps(const struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    struct hr_cap_keeper *keeper = hr_core_caps(control->cores[0]);
    struct hr_array caps = hr_array_begin(out);
    for (uint32_t i = 0, count = 0; keeper != NULL && i < set->limit_count && count < HR_OVERVIEW_CAPS_MAX; i++) {
        if (hr_limit_is_strict(&set->limits[i])) {
            struct hr_cap_limit_status status;
            hr_cap_keeper_limit_status(keeper, i, now, &status);
            pack_cap(set->limits[i].name, &status, hr_array_add(&caps));
            count++;
        }
    }
}

static uint32_t fullest_pool_percent(const struct hr_control *control, hr_ns now)
{
    struct hr_metrics_pool pools[HR_NODE_POOLS] = {0};
    uint32_t percent = 0;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        hr_add_pools(control, i, now, pools);
    }
    for (uint32_t i = 0; i < HR_NODE_POOLS; i++) {
        percent = hr_max(pools[i].percent, percent);
    }
    return percent;
}

/* The first problems of `status`. Those about a refused file or limit are left out, as they may quote a value. */
static void pack_problems(const struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    char all[PROBLEMS_BYTES_MAX];
    struct hr_packer packed = {all, sizeof(all), 0};
    struct hr_items items = {0};
    struct hr_span problem;
    const size_t end = out->wanted + PROBLEMS_SHOWN_BYTES_MAX;
    struct hr_array shown = hr_array_begin(out);
    hr_pack_problems(control, now, &packed);
    bool is_read = hr_packer_fits(&packed) && hr_items_begin(hr_packer_bytes(&packed), &items) == HR_OK;
    while (is_read && hr_items_next(&items, &problem) && out->wanted + problem.bytes <= end) {
        struct hr_span kind = HR_SPAN("");
        hr_map_read_optional(problem, (struct hr_map_field[]){{"kind", .text = &kind}, {0}});
        if (!hr_span_equal(kind, HR_SPAN("limits_refused")) && !hr_span_equal(kind, HR_SPAN("put_refused"))) {
            hr_pack_raw(hr_array_add(&shown), problem.at, problem.bytes);
        }
    }
}

/* For each other region, how long the oldest report of each class has waited. */
static void pack_report_ages(const struct hr_core *first, struct hr_packer *out)
{
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(first));
    struct hr_array regions = hr_array_begin(out);
    for (uint32_t region = 0; loose.is_active && region < loose.regions->count; region++) {
        if (region != loose.regions->self) {
            struct hr_map map = hr_map_begin(hr_array_add(&regions));
            hr_map_add_span(&map, "region", loose.regions->names[region]);
            hr_pack_report_ages(&loose.reports[region], hr_map_add(&map, "age_ms"));
        }
    }
}

void hr_overview_add_node(const struct hr_control *control, struct hr_now now, struct hr_map *map)
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    hr_map_add_text(map, "version", HEADROOM_VERSION);
    hr_map_add_number(map, "uptime_ms", hr_ms_between(control->started.steady, now.steady));
    hr_map_add_number(map, "workers", control->worker_count);
    hr_map_add_number(map, "counters", hr_total_usage(control).counters);
    hr_map_add_number(map, "pool_percent", fullest_pool_percent(control, now.steady));
    hr_map_add_flag(map, "ready", hr_is_ready(control));
    hr_map_add_flag(map, "draining", control->is_draining);
    hr_map_add_flag(map, "has_lease", ownership == NULL || hr_ownership_counts(ownership, now.steady).has_lease);
    hr_map_add_flag(map, "store_failing", hr_store_fault_text(control, now.steady) != NULL);
    hr_map_add_flag(map, "reload_failed", control->has_reload_fault || control->has_door_fault);
    pack_caps(control, now, hr_map_add(map, "caps"));
    pack_report_ages(control->cores[0], hr_map_add(map, "reports"));
    pack_problems(control, now, hr_map_add(map, "problems"));
}

/* --- regions --- */

void hr_overview_pack_regions(const struct hr_control *control, hr_ns now, struct hr_packer *out)
{
    struct hr_cap_status status = {0};
    if (hr_core_caps(control->cores[0]) != NULL) {
        hr_cap_keeper_status(hr_core_caps(control->cores[0]), now, &status);
    }
    hr_pack_array(out, status.region_count);
    for (uint32_t i = 0; i < status.region_count; i++) {
        struct hr_map map = hr_map_begin(out);
        hr_map_add_span(&map, "name", status.regions[i].name);
        hr_map_add_flag(&map, "removed", status.regions[i].is_stopped);
    }
}

/* --- limits and lists --- */

void hr_overview_pack_lists(const struct hr_policy *policy, struct hr_packer *out)
{
    const uint32_t count = policy == NULL ? 0 : policy->list_count;
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, policy->lists[i].name);
    }
}

static bool is_notable(const struct hr_limit *limit)
{
    return limit->mode == HR_SHADOW || limit->has_canary || limit->scope == HR_SCOPE_GLOBAL;
}

static void pack_limit(const struct hr_limit *limit, struct hr_packer *out)
{
    static const char *const units[] = {"hour", "day", "week", "month", "year", [HR_LIFETIME] = "lifetime"};
    const struct hr_rule *rule = &limit->rule;
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", limit->name);
    hr_map_add_text(&map, "algorithm", hr_algorithm_name(rule->algorithm));
    hr_map_add_text(&map, "mode", limit->mode == HR_SHADOW ? "shadow" : limit->has_canary ? "canary" : "enforce");
    hr_map_add_number(&map, "canary_ppm", limit->canary_ppm);
    hr_map_add_text(&map, "cap", hr_limit_is_strict(limit) ? "strict" : hr_limit_is_loose(limit) ? "loose" : "");
    hr_map_add_number(&map, "amount", limit->denies_all ? 0 : rule->rate > 0 ? rule->rate : rule->capacity);
    hr_map_add_number(&map, "period_us", rule->period_ns / 1000);
    hr_map_add_text(&map, "unit", hr_algorithm_has_calendar(rule->algorithm) ? units[rule->unit] : "");
    hr_map_add_number(&map, "capacity", rule->capacity);
    hr_map_add_flag(&map, "penalty", limit->penalty != NULL);
    hr_map_add_flag(&map, "keep_previous", limit->keep_previous);
    hr_map_add_span(&map, "shard_by", limit->shard_by);
    hr_pack_array(hr_map_add(&map, "key"), limit->key_count);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        hr_pack_text(out, limit->key[i]);
    }
}

/* Returns how much room is left. */
static uint32_t pack_some_limits(const struct hr_limit_set *set, bool notable, uint32_t room, struct hr_packer *out)
{
    for (uint32_t i = 0; i < set->limit_count && room > 0; i++) {
        if (is_notable(&set->limits[i]) == notable) {
            pack_limit(&set->limits[i], out);
            room--;
        }
    }
    return room;
}

void hr_overview_pack_limits(const struct hr_limit_set *set, struct hr_packer *out)
{
    uint32_t room = hr_min(set->limit_count, HR_OVERVIEW_LIMITS_MAX);
    hr_pack_array(out, room);
    room = pack_some_limits(set, true, room, out);
    (void)pack_some_limits(set, false, room, out);
}
