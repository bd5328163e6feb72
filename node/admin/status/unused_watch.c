#include <stdlib.h>

#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/admin/status/status.h"
#include "node/admin/status/unused.h"

#define ASK_INTERVAL_NS (2 * HR_NS_PER_S)

struct hr_unused_watch {
    const struct hr_control *control;
    hr_ns ask_at;
    uint32_t noticed, loaded;  /* generations: the last that was noticed, and that of the limits in `unused` */
    uint64_t requests_noticed; /* that had been decided then */
    struct hr_unused unused;
};

static const struct hr_limiter *limiter_of(const struct hr_control *control, uint32_t worker)
{
    return hr_shard_limiter(hr_core_shard(control->cores[worker]));
}

/* --- reading the workers, which are paused --- */

static void notice_load(struct hr_unused_watch *watch)
{
    const uint32_t generation = hr_limiter_generation(limiter_of(watch->control, 0));
    if (generation != watch->noticed) {
        watch->noticed = generation;
        watch->requests_noticed = hr_total_counts(watch->control).decisions;
    }
}

/* False: no memory. */
static bool load_limits(struct hr_unused_watch *watch)
{
    const struct hr_limit_set *set = hr_catalog_set(watch->control->catalog);
    const uint64_t policy = hr_limits_digest_policy(set);
    struct hr_watched_limit *limits = calloc((size_t)set->limit_count + 1, sizeof(*limits));
    if (limits == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < set->limit_count; i++) {
        limits[i] = (struct hr_watched_limit){
            .id = hr_limits_digest_limit(set, i) + policy, .generation = watch->loaded + 1, .index = i};
    }
    hr_unused_load(&watch->unused, limits, set->limit_count, watch->requests_noticed);
    watch->loaded = watch->noticed;
    return true;
}

/* False: no memory, and `unused` is of earlier limits. */
static bool refresh(struct hr_unused_watch *watch)
{
    const struct hr_control *control = watch->control;
    struct hr_unused *unused = &watch->unused;
    notice_load(watch);
    if (watch->loaded != watch->noticed && !load_limits(watch)) {
        return false;
    }
    unused->requests = hr_total_counts(control).decisions;
    for (uint32_t i = 0; i < unused->count; i++) {
        struct hr_watched_limit *limit = &unused->limits[i];
        for (uint32_t worker = 0; worker < control->worker_count && !limit->has_applied; worker++) {
            limit->has_applied =
                hr_limiter_last_applied(limiter_of(control, worker), limit->index) >= limit->generation;
        }
    }
    return true;
}

/* --- other nodes --- */

static void send_message(void *user, uint64_t to, struct hr_span message)
{
    const struct hr_unused_watch *watch = user;
    hr_core_send_for_driver(watch->control->cores[0], HR_PEER_MESSAGE_UNUSED, to, message);
}

static void receive_message(void *user, uint64_t from, struct hr_span message, struct hr_now now)
{
    struct hr_unused_watch *watch = user;
    (void)now;
    if (refresh(watch)) {
        hr_unused_receive(&watch->unused, from, message);
    }
}

struct hr_unused_watch *hr_unused_watch_new(const struct hr_control *control)
{
    struct hr_core *first = control->cores[0];
    struct hr_unused_watch *watch = calloc(1, sizeof(*watch));
    if (watch == NULL) {
        return NULL;
    }
    watch->control = control;
    watch->unused.config =
        (struct hr_unused_config){hr_core_swim(first) != NULL ? hr_core_members(first) : NULL, send_message, watch};
    hr_core_set_handler(first, HR_PEER_MESSAGE_UNUSED, receive_message, watch);
    return watch;
}

void hr_unused_watch_free(struct hr_unused_watch *watch)
{
    if (watch != NULL) {
        hr_unused_deinit(&watch->unused);
        free(watch);
    }
}

/* A load is noticed at once, but its limits are digested only at the next interval, since puts may come in bursts. */
void hr_unused_watch_turn(struct hr_unused_watch *watch, hr_ns now)
{
    const bool is_due = now >= watch->ask_at;
    if (!is_due && hr_limiter_generation(limiter_of(watch->control, 0)) == watch->noticed) {
        return;
    }
    hr_control_pause_all(watch->control, 0);
    notice_load(watch);
    if (is_due) {
        watch->ask_at = now + ASK_INTERVAL_NS;
        if (refresh(watch)) {
            hr_unused_ask(&watch->unused);
        }
    }
    hr_control_resume_all(watch->control, 0);
}

/* --- the answer --- */

static void pack_limit(const struct hr_limit *limit, uint64_t requests, struct hr_packer *out)
{
    struct hr_map map = hr_map_begin(out);
    hr_map_add_span(&map, "name", limit->name);
    hr_pack_array(hr_map_add(&map, "key"), limit->key_count);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        hr_pack_text(out, limit->key[i]);
    }
    hr_pack_array(hr_map_add(&map, "when"), limit->when_count);
    for (uint32_t i = 0; i < limit->when_count; i++) {
        hr_pack_text(out, limit->when[i].attribute);
    }
    hr_map_add_number(&map, "requests", requests);
}

void hr_unused_watch_pack(struct hr_unused_watch *watch, uint32_t count_max, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(watch->control->catalog);
    const struct hr_unused *unused = &watch->unused;
    struct hr_array array = hr_array_begin(out);
    uint64_t region_requests;
    if (!refresh(watch) || !hr_unused_region_requests(unused, &region_requests)) {
        return;
    }
    uint64_t *requests = calloc((size_t)unused->count + 1, sizeof(*requests)); /* in the order of the set */
    if (requests == NULL) {
        return;
    }
    for (uint32_t i = 0; i < unused->count; i++) {
        requests[unused->limits[i].index] = hr_unused_requests_of(unused, &unused->limits[i], region_requests);
    }
    for (uint32_t i = 0, count = 0; i < unused->count && count < count_max; i++) {
        if (requests[i] > 0) {
            pack_limit(&set->limits[i], requests[i], hr_array_add(&array));
            count++;
        }
    }
    free(requests);
}
