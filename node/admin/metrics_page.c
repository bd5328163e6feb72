#include "node/admin/metrics_page.h"

#include <stdlib.h>

#include "node/admin/fields.h"
#include "node/admin/loose_status.h"
#include "node/admin/memory_status.h"
#include "node/admin/totals.h"
#include "node/net/http_uv.h"
#include "node/shard/metrics_text.h"

/* The metrics of the limits; NULL: no memory. */
static struct hr_metrics_limit *limit_metrics(struct hr_control *control, uint32_t count)
{
    struct hr_metrics_limit *limits = calloc((size_t)count + 1, sizeof(*limits));
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    for (uint32_t i = 0; limits != NULL && i < count; i++) {
        struct hr_tally tally = hr_total_tally(control, i);
        bool is_shadow = set->limits[i].mode == HR_SHADOW;
        limits[i] = (struct hr_metrics_limit){.name = set->limits[i].name, .allowed = tally.admitted};
        limits[i].memory = hr_total_account(control, i);
        limits[i].denied = is_shadow ? 0 : tally.denied;
        limits[i].shadow_denied = is_shadow ? tally.denied : 0;
        if (hr_core_caps(control->cores[0]) != NULL && hr_limit_is_strict(&set->limits[i])) {
            struct hr_cap_limit_status status;
            hr_cap_keeper_limit_status(hr_core_caps(control->cores[0]), i, hr_clock_now(control->clock), &status);
            limits[i].cap = (struct hr_metrics_cap){true, status.share, status.reserve, status.lent, status.borrowed};
        }
    }
    return limits;
}

/* How many members are in each state, in the order of the states. A node that is alone is one that is alive. */
static void count_members(const struct hr_control *control, struct hr_metrics_tally tallies[HR_MEMBER_LEFT + 1])
{
    for (int state = HR_MEMBER_ALIVE; state <= HR_MEMBER_LEFT; state++) {
        const char *name = hr_member_state_name((enum hr_member_state)state);
        tallies[state] = (struct hr_metrics_tally){.name = hr_span_of(name)};
    }
    if (control->cluster == NULL) {
        tallies[HR_MEMBER_ALIVE].count = 1;
        return;
    }
    const struct hr_members *members = control->cluster->members;
    for (uint32_t i = 0; i < members->count; i++) {
        tallies[members->all[i].state].count++;
    }
}

static void write_page(struct hr_control *control, const struct hr_metrics_source *source)
{
    size_t bytes = hr_metrics_write(source, control->page_room, control->page);
    if (bytes <= control->page_room) {
        return;
    }
    char *page = realloc(control->page, bytes * 2);
    if (page != NULL) {
        control->page = page;
        control->page_room = bytes * 2;
        (void)hr_metrics_write(source, control->page_room, control->page);
    }
}

/* What is known of the other regions. */
static uint32_t region_metrics(const struct hr_control *control, struct hr_now now, struct hr_metrics_region *regions)
{
    struct hr_cap_status status;
    uint32_t count = 0;
    if (hr_core_caps(control->cores[0]) == NULL) {
        return 0;
    }
    hr_cap_keeper_status(hr_core_caps(control->cores[0]), now.steady, &status);
    for (uint32_t k = 0; k < status.region_count; k++) {
        if (k != status.self && status.regions[k].word_age_ns >= 0) {
            regions[count++] =
                (struct hr_metrics_region){status.regions[k].name, (uint64_t)status.regions[k].word_age_ns};
        }
    }
    return count;
}

static uint64_t sum_degraded(const struct hr_control *control)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        const struct hr_holds *holds = hr_core_holds(control->cores[i]);
        sum += holds == NULL ? 0 : hr_holds_counts(holds).degraded;
    }
    return sum;
}

static void count_requests(const struct hr_connections_stats *stats, struct hr_metrics_tally *methods,
                           struct hr_metrics_tally *errors)
{
    for (int i = 0; i < HR_METHOD_UNKNOWN; i++) {
        methods[i] = (struct hr_metrics_tally){hr_method_name((enum hr_method)i), stats->requests[i]};
    }
    for (int code = 0; code < HR_CODE_COUNT; code++) {
        errors[code] = (struct hr_metrics_tally){hr_code_name((enum hr_code)code), stats->errors[code]};
    }
}

struct hr_span hr_metrics_page(struct hr_control *control)
{
    struct hr_now now = hr_clock_now(control->clock);
    struct hr_connections_stats stats;
    hr_total_connections(control, &stats);
    struct hr_limiter_usage usage = hr_total_usage(control);
    struct hr_metrics_tally methods[HR_METHOD_UNKNOWN], errors[HR_CODE_COUNT];
    count_requests(&stats, methods, errors);
    const struct hr_metrics_listener listeners[] = {
        {HR_SPAN("rpc"), stats.open, stats.total, stats.refused},
        {HR_SPAN("http"), hr_http_server_open_count(control->http), hr_http_server_accepted_count(control->http), 0},
    };
    struct hr_metrics_tally members[HR_MEMBER_LEFT + 1];
    count_members(control, members);
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    struct hr_histogram commits = {0};
    uint64_t failures = 0, disk_bytes = 0;
    if (control->store != NULL) {
        uv_mutex_lock(&control->watch->mutex);
        commits = control->watch->commits;
        failures = control->watch->failures;
        disk_bytes = control->watch->disk_bytes;
        uv_mutex_unlock(&control->watch->mutex);
    }
    uint32_t limit_count = hr_catalog_set(control->catalog)->limit_count;
    struct hr_metrics_limit *limits = limit_metrics(control, limit_count);
    const struct hr_ownership *tenure = hr_core_ownership(control->cores[0]);
    struct hr_metrics_pool pools[HR_NODE_POOLS];
    hr_total_pools(control, now.steady, pools);
    const struct hr_metrics_source source = {
        .version = hr_span_of(HEADROOM_VERSION),
        .started_at_unix_ns = (uint64_t)control->started.wall.ns,
        .limits = limits,
        .limit_count = limits == NULL ? 0 : limit_count,
        .memory = {pools, HR_NODE_POOLS, hr_total_account(control, limit_count)},
        .decisions = &stats.latency,
        .methods = {methods, HR_METHOD_UNKNOWN},
        .errors = {errors, HR_CODE_COUNT},
        .log_losses = control->log_fd->lost_lines,
        .degraded = sum_degraded(control),
        .left_out = tenure == NULL ? 0 : hr_ownership_counts(tenure, now.steady).left_out,
        .counters = {usage.counters, usage.counters_max},
        .leases = {usage.leases, usage.leases_max},
        .log_blocks = {usage.log_blocks, usage.log_blocks_max},
        .replies = hr_total_replies(control),
        .store = {.lag_ns = hr_ms_between(hr_total_oldest_change(control, now.steady), now.steady) * 1000000,
                  .commits = &commits,
                  .failures = failures,
                  .damaged_records = control->damaged_records,
                  .damaged_bytes = control->damaged_bytes,
                  .map_bytes = disk_bytes,
                  .map_bytes_max = control->config->map_bytes_max},
        .reload = {!control->has_reload_fault, (uint64_t)control->reloaded.wall.ns, limit_count},
        .listeners = listeners,
        .listener_count = 2,
        .members = {members, HR_MEMBER_LEFT + 1},
        .loose = hr_loose_metrics(control->cores[0]),
        .regions = regions,
        .region_count = region_metrics(control, now, regions),
        .view = control->cluster == NULL ? 1 : control->cluster->members->view,
        .clock_off_s = tenure == NULL ? 0 : hr_clock_off_s(hr_ownership_clock_doubt(tenure)),
    };
    write_page(control, &source);
    size_t bytes = hr_metrics_write(&source, 0, NULL);
    free(limits);
    return (struct hr_span){control->page, bytes <= control->page_room ? bytes : 0};
}
