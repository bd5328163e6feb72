#include <assert.h>
#include <stdlib.h>

#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/status/status.h"
#include "rpc/api/hex.h"

/* Besides its label: heads, a counter's id and three numbers. */
#define ROW_BYTES 68

static_assert(HR_RECORDED_LIMITS_MAX * (HR_LIMIT_NAME_BYTES_MAX + ROW_BYTES - HR_LEASE_TEXT_BYTES) +
                      (HR_RECORDED_ROUTES_MAX + HR_RECORDED_KEYS_MAX + HR_RECORDED_OTHERS_MAX + 1) *
                          (HR_COUNT_LABEL_BYTES_MAX + ROW_BYTES) +
                      HR_RECORDED_KEYS_MAX * HR_KEY_NAME_BYTES_MAX <=
                  HR_SAMPLE_BYTES_MAX,
              "any sample fits");

struct totals {
    hr_ns at;
    uint64_t admitted, denied, degraded;
    struct hr_tallies limits;
};

struct hr_sample_recorder {
    const struct hr_control *control;
    struct totals before; /* when the interval began */
    struct hr_counts routes, keys, others;
    struct hr_key_name names[HR_RECORDED_KEYS_MAX]; /* of the first keys; 0 bytes: not known */
    char body[HR_SAMPLE_BYTES_MAX];
    struct hr_sampler samplers[]; /* by worker */
};

struct hr_sample_recorder *hr_sample_recorder_new(const struct hr_control *control, const struct hr_hash_key *secret,
                                                  hr_ns now)
{
    const struct hr_hash_key key = hr_attribute_hash_key(secret);
    struct hr_sample_recorder *recorder =
        calloc(1, sizeof(*recorder) + control->worker_count * sizeof(struct hr_sampler));
    if (recorder == NULL) {
        return NULL;
    }
    recorder->control = control;
    recorder->before.at = now;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        hr_sampler_init(&recorder->samplers[i], hr_shard_observers(hr_core_shard(control->cores[i])),
                        &control->config->safe_attributes, &key);
    }
    return recorder;
}

void hr_sample_recorder_free(struct hr_sample_recorder *recorder)
{
    if (recorder != NULL) {
        free(recorder->before.limits.at);
        free(recorder);
    }
}

/* --- reading the workers, which are paused --- */

static bool read_limits(const struct hr_control *control, struct hr_tallies *tallies)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    tallies->at = calloc((size_t)set->limit_count + 1, sizeof(*tallies->at));
    for (uint32_t i = 0; tallies->at != NULL && i < set->limit_count; i++) {
        const struct hr_tally tally = hr_total_tally(control, i);
        uint64_t would_deny = tally.shadow_denied + tally.canary_denied;
        if (tally.admitted + tally.denied > 0) {
            struct hr_limit_tally *limit = &tallies->at[tallies->count++];
            memcpy(limit->name, set->limits[i].name.at, set->limits[i].name.bytes);
            limit->total = (struct hr_limit_counts){tally.admitted, tally.denied - would_deny, would_deny};
        }
    }
    return tallies->at != NULL;
}

const struct hr_key_name *hr_sample_recorder_name(const struct hr_sample_recorder *recorder, struct hr_id128 counter)
{
    const struct hr_sighting *found = NULL;
    for (uint32_t i = 0; found == NULL && i < recorder->control->worker_count; i++) {
        found = hr_sightings_find(recorder->samplers[i].names, HR_SAMPLER_NAMES_MAX, counter);
    }
    return found == NULL ? NULL : &found->name;
}

void hr_sample_recorder_add_lists(const struct hr_sample_recorder *recorder, size_t bytes_max, struct hr_map *map)
{
    const hr_ns now = hr_clock_now(recorder->control->clock).steady;
    struct hr_sighting_list denied = {0}, near_quota = {0};
    for (uint32_t i = 0; i < recorder->control->worker_count; i++) {
        hr_sighting_list_add(&denied, recorder->samplers[i].denied, now);
        hr_sighting_list_add(&near_quota, recorder->samplers[i].near_quota, now);
    }
    hr_sighting_list_pack(&denied, now, bytes_max / 2, hr_map_add(map, "denied"));
    hr_sighting_list_pack(&near_quota, now, bytes_max / 2, hr_map_add(map, "near_quota"));
}

static void read_names(struct hr_sample_recorder *recorder)
{
    hr_counts_sort(&recorder->keys);
    for (uint32_t i = 0; i < recorder->keys.count && i < HR_RECORDED_KEYS_MAX; i++) {
        const struct hr_key_name *name = hr_sample_recorder_name(recorder, recorder->keys.entries[i].id);
        recorder->names[i] = name != NULL ? *name : (struct hr_key_name){0};
    }
}

static bool read_workers(struct hr_sample_recorder *recorder, struct totals *totals)
{
    const struct hr_control *control = recorder->control;
    const struct hr_shard_counts counts = hr_total_counts(control);
    if (!read_limits(control, &totals->limits)) {
        return false;
    }
    totals->admitted = counts.decisions - counts.denied;
    totals->denied = counts.denied;
    hr_counts_clear(&recorder->routes);
    hr_counts_clear(&recorder->keys);
    hr_counts_clear(&recorder->others);
    for (uint32_t i = 0; i < control->worker_count; i++) {
        const struct hr_holds *holds = hr_core_holds(control->cores[i]);
        struct hr_sampler *sampler = &recorder->samplers[i];
        totals->degraded += holds == NULL ? 0 : hr_holds_counts(holds).degraded;
        hr_counts_move_top(&sampler->routes, HR_RECORDED_ROUTES_MAX, &recorder->routes);
        hr_counts_move_top(&sampler->keys, HR_RECORDED_KEYS_MAX, &recorder->keys);
        hr_counts_move_top(&sampler->others, HR_RECORDED_OTHERS_MAX, &recorder->others);
        hr_sampler_begin_interval(sampler);
    }
    read_names(recorder);
    return true;
}

/* --- the sample --- */

static void pack_limits(const struct hr_tallies *tallies, struct hr_packer *out)
{
    const struct hr_limit_tally *top[HR_RECORDED_LIMITS_MAX];
    uint32_t count = hr_tallies_top(tallies, HR_RECORDED_LIMITS_MAX, top);
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_array(out, 4);
        hr_pack_text(out, hr_span_of(top[i]->name));
        hr_pack_whole(out, top[i]->recent.admitted);
        hr_pack_whole(out, top[i]->recent.denied);
        hr_pack_whole(out, top[i]->recent.would_deny);
    }
}

/* `names`: only for keys. */
static void pack_counts(struct hr_counts *counts, uint32_t count_max, const struct hr_key_name *names,
                        struct hr_packer *out)
{
    uint32_t count = counts->count < count_max ? counts->count : count_max;
    hr_counts_sort(counts);
    hr_pack_array(out, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_count *entry = &counts->entries[i];
        bool has_name = names != NULL && names[i].bytes > 0;
        hr_pack_array(out, has_name ? 6 : names != NULL ? 4 : 3);
        if (names != NULL) {
            char hex[HR_LEASE_TEXT_BYTES];
            hr_hex_write(entry->id, hex);
            hr_pack_text(out, (struct hr_span){hex, sizeof(hex)});
        }
        hr_pack_text(out, (struct hr_span){entry->label, entry->label_bytes});
        hr_pack_whole(out, entry->admitted);
        hr_pack_whole(out, entry->denied);
        if (has_name) {
            hr_pack_raw(out, names[i].packed, names[i].bytes);
        }
    }
}

static struct hr_span pack_body(struct hr_sample_recorder *recorder, const struct totals *totals)
{
    struct hr_packer out = {recorder->body, sizeof(recorder->body), 0};
    hr_pack_array(&out, 8);
    hr_pack_whole(&out, hr_ms_between(recorder->before.at, totals->at));
    hr_pack_whole(&out, totals->admitted - recorder->before.admitted);
    hr_pack_whole(&out, totals->denied - recorder->before.denied);
    hr_pack_whole(&out, totals->degraded - recorder->before.degraded);
    pack_limits(&totals->limits, &out);
    pack_counts(&recorder->routes, HR_RECORDED_ROUTES_MAX, NULL, &out);
    pack_counts(&recorder->keys, HR_RECORDED_KEYS_MAX, recorder->names, &out);
    pack_counts(&recorder->others, HR_RECORDED_OTHERS_MAX, NULL, &out);
    return hr_packer_bytes(&out);
}

bool hr_sample_recorder_take(struct hr_sample_recorder *recorder, hr_ns now, struct hr_span *ret_body)
{
    struct totals totals = {.at = now};
    hr_control_pause_all(recorder->control, 0);
    bool is_read = read_workers(recorder, &totals);
    hr_control_resume_all(recorder->control, 0);
    if (!is_read) {
        return false;
    }
    hr_tallies_subtract(&totals.limits, &recorder->before.limits);
    *ret_body = pack_body(recorder, &totals);
    free(recorder->before.limits.at);
    recorder->before = totals;
    return true;
}
