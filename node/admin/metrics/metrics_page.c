#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "node/admin/admin.h"
#include "node/admin/metrics/metrics.h"
#include "node/admin/status/problems.h"
#include "node/admin/status/status.h"
#include "node/audit/writer_uv.h"
#include "node/door/envoy/envoy.h"
#include "node/metrics/metrics_labels.h"
#include "node/metrics/metrics_text.h"

/* A combination of labels that has had no request for so long makes room for others. */
#define LABELS_IDLE_NS (3600 * HR_NS_PER_S)

enum { CLOSED_SLOW, CLOSED_BROKEN, CLOSED_FULL, CLOSED_TLS, CLOSED_EVICTED, CLOSED_REASONS };

/* All that the page shows. It points to nothing that a reload frees. */
struct sample {
    bool is_overloaded;
    struct hr_metrics_source source;
    struct hr_metrics_limit *limits;
    char (*names)[HR_LIMIT_NAME_BYTES_MAX];
    char *envoy_text, *labels_text; /* or NULL */
    struct hr_connections_stats connections;
    struct hr_histogram commits;
    struct hr_metrics_pool pools[HR_NODE_POOLS];
    struct hr_metrics_tally methods[HR_METHOD_UNKNOWN], errors[HR_CODE_COUNT], closed[CLOSED_REASONS];
    struct hr_metrics_tally members[HR_MEMBER_LEFT + 1];
    struct hr_metrics_tally dissenters[HR_CAP_TOPICS];
    struct hr_metrics_tally problems[HR_PROBLEM_KINDS];
    struct hr_metrics_tally certificates[HR_DOOR_COUNT + 1];
    struct hr_metrics_tally region_clocks[HR_SWIM_REGIONS_MAX + 1];
    struct hr_metrics_listener listeners[HR_DOOR_COUNT];
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    struct hr_metrics_shard shards[HR_WORKERS_MAX];
    struct hr_metrics_signal signals[HR_SIGNALS_MAX];
    struct hr_label_counts *labels; /* the node's; only until the survey ends */
};

/* --- the node as a whole; all workers are paused --- */

static bool name_limits(struct sample *sample, const struct hr_limit_set *set)
{
    sample->limits = calloc((size_t)set->limit_count + 1, sizeof(*sample->limits));
    sample->names = calloc((size_t)set->limit_count + 1, sizeof(*sample->names));
    if (sample->limits == NULL || sample->names == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < set->limit_count; i++) {
        struct hr_span name = set->limits[i].name;
        name.bytes = hr_min(name.bytes, sizeof(*sample->names));
        memcpy(sample->names[i], name.at, name.bytes);
        sample->limits[i] = (struct hr_metrics_limit){
            .name = {sample->names[i], name.bytes},
            .algorithm = set->limits[i].rule.algorithm,
            .is_loose = hr_limit_is_loose(&set->limits[i]),
            .is_on_trial = set->limits[i].mode == HR_SHADOW || set->limits[i].has_canary,
        };
    }
    sample->source.limits = sample->limits;
    sample->source.limit_count = set->limit_count;
    return true;
}

static uint32_t read_signals(const struct hr_signal_states *states, hr_ns now, struct hr_metrics_signal *signals)
{
    for (uint32_t i = 0; i < states->count; i++) {
        const struct hr_signal *spec = states->all[i].spec;
        const struct hr_signal_reading reading = hr_signals_read(states, i, now);
        (void)snprintf(signals[i].name, sizeof(signals[i].name), "%.*s", (int)spec->name.bytes, spec->name.at);
        if (spec->kind != HR_SIGNAL_GAUGE) {
            signals[i].state = (enum hr_metrics_signal_state)hr_signals_breaker(states, i, now);
        } else if (reading.is_present) {
            signals[i].state = HR_METRICS_FRESH;
            (void)snprintf(signals[i].value, sizeof(signals[i].value), "%.*s", (int)reading.text.bytes,
                           reading.text.at);
        } else {
            signals[i].state = HR_METRICS_STALE;
        }
    }
    return states->count;
}

static void read_store(struct sample *sample, const struct hr_control *control)
{
    struct hr_metrics_store *store = &sample->source.store;
    store->commits = &sample->commits;
    store->stall_ns = hr_store_stall_ns(control);
    store->damaged_records = control->damaged_records;
    store->damaged_bytes = control->damaged_bytes;
    store->map_bytes_max = control->config->map_bytes_max;
    if (control->store != NULL) {
        uv_mutex_lock(&control->watch->mutex);
        sample->commits = control->watch->commits;
        store->failures = control->watch->failures;
        store->map_bytes = control->watch->disk_bytes;
        uv_mutex_unlock(&control->watch->mutex);
    }
}

static struct hr_metrics_tallies read_region_clocks(const struct hr_ownership *ownership, hr_ns now,
                                                    struct hr_metrics_tally *ret_tallies)
{
    const struct hr_clock_report report = hr_ownership_clock_report(ownership, now);
    for (uint32_t i = 0; i <= report.count; i++) {
        const struct hr_region_clock clock = i < report.count ? report.others[i] : report.own;
        ret_tallies[i] = (struct hr_metrics_tally){hr_span_of(clock.region), hr_region_clock_off_s(clock)};
    }
    return (struct hr_metrics_tallies){ret_tallies, report.count + 1};
}

static void read_node(struct sample *sample, const struct hr_control *control, struct hr_now now)
{
    struct hr_metrics_source *source = &sample->source;
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    source->version = hr_span_of(HEADROOM_VERSION);
    source->region = hr_span_of(control->config->region);
    source->node = hr_span_of(control->config->name);
    source->started_at_unix_ns = (uint64_t)control->started.wall.ns;
    source->log_losses = control->log_fd->lost_lines;
    source->reload = (struct hr_metrics_reload){!control->has_reload_fault, (uint64_t)control->reloaded.wall.ns,
                                                source->limit_count};
    source->has_door_fault = control->has_door_fault;
    hr_metrics_read_members(control, sample->members);
    source->members = (struct hr_metrics_tallies){sample->members, HR_MEMBER_LEFT + 1};
    source->view = control->cluster == NULL ? 1 : control->cluster->members->view;
    source->health.has_majority = ownership == NULL || hr_ownership_has_majority(ownership, now.steady);
    source->health.is_ready = hr_is_ready(control);
    source->health.overruled_limits = hr_catalog_overruled_count(control->catalog);
    source->health.certificates = hr_metrics_read_certificates(&control->doors, sample->certificates);
    const struct hr_cap_keeper *caps = hr_core_caps(control->cores[0]);
    source->health.dissenters = (struct hr_metrics_tallies){sample->dissenters, caps == NULL ? 0 : HR_CAP_TOPICS};
    for (uint32_t topic = 0; topic < source->health.dissenters.count; topic++) {
        sample->dissenters[topic] =
            (struct hr_metrics_tally){hr_span_of(hr_cap_topic_name(topic)), hr_cap_keeper_dissent(caps, topic).count};
    }
    source->loose = hr_loose_metrics(control->cores[0]);
    source->regions = sample->regions;
    source->region_count = hr_metrics_read_regions(control, now.steady, sample->regions);
    source->shards = sample->shards;
    source->shard_count = control->worker_count;
    source->imbalance_permille = hr_metrics_read_partitions(control, sample->shards);
    const struct hr_core_journals journals = hr_core_journals(control->cores[0], now.steady);
    source->journal = (struct hr_metrics_journal){journals.entries, journals.dropped, (uint64_t)journals.age_ns};
    source->signals = sample->signals;
    source->signal_count = read_signals(&hr_core_live(control->cores[0])->signals, now.steady, sample->signals);
    sample->labels = &hr_shard_meter(hr_core_shard(control->cores[0]))->node_labels;
    if (ownership != NULL) {
        source->left_out = hr_ownership_counts(ownership, now.steady).left_out;
        source->clock_off_s = hr_clock_off_s(hr_ownership_clock_doubt(ownership));
        source->region_clocks = read_region_clocks(ownership, now.steady, sample->region_clocks);
    }
    if (control->audit_writer != NULL) {
        const struct hr_writer_counts entries = hr_writer_counts(control->audit_writer);
        source->audit_written = entries.written;
        source->audit_lost = entries.lost;
    }
    read_store(sample, control);
}

/* --- one worker, which is paused --- */

static void add_account(struct hr_account_report *sum, struct hr_account_report one)
{
    sum->counters += one.counters;
    sum->evicted += one.evicted;
    sum->refused += one.refused;
}

static void add_cap(struct hr_metrics_cap *sum, const struct hr_cap_limit_status *one)
{
    *sum = (struct hr_metrics_cap){true, sum->share + one->share, one->reserve, sum->lent + one->lent,
                                   sum->borrowed + one->borrowed};
}

static void add_limits(struct sample *sample, const struct hr_control *control, uint32_t worker, struct hr_now now)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(control->cores[worker]));
    struct hr_cap_keeper *caps = hr_core_caps(control->cores[0]);
    hr_limiter_count_slots(limiter, now);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        struct hr_metrics_limit *limit = &sample->limits[i];
        struct hr_tally tally = hr_limiter_tally(limiter, i);
        limit->allowed += tally.admitted;
        limit->denied += tally.denied - tally.shadow_denied;
        limit->shadow_denied += tally.shadow_denied;
        limit->canary_denied += tally.canary_denied;
        hr_stats_add(&limit->stats, hr_limiter_stats(limiter, i));
        add_account(&limit->memory, hr_limiter_account(limiter, i));
        if (caps != NULL && hr_limit_is_strict(&set->limits[i])) {
            struct hr_cap_limit_status status;
            hr_cap_keeper_worker_status(caps, limiter, i, now, &status);
            add_cap(&limit->cap, &status);
        }
    }
    struct hr_account_report throttle = hr_limiter_account(limiter, set->limit_count);
    sample->source.throttle.name = throttle.name;
    add_account(&sample->source.throttle.memory, throttle);
    hr_stats_add(&sample->source.throttle.stats, hr_limiter_stats(limiter, set->limit_count));
}

static void add_answers(struct sample *sample, struct hr_shard *shard, uint32_t worker, hr_ns now)
{
    const struct hr_shard_counts counts = hr_shard_counts(shard);
    struct hr_meter *meter = hr_shard_meter(shard);
    sample->shards[worker].decisions = counts.decisions;
    sample->source.allowed += counts.decisions - counts.denied;
    sample->source.denied += counts.denied;
    sample->source.rule_denials += meter->rule_denials;
    hr_label_counts_move(&meter->labels, sample->labels);
    hr_label_counts_expire(&meter->labels, now - LABELS_IDLE_NS);
}

static void add_use(struct hr_metrics_use *sum, struct hr_metrics_use one)
{
    sum->used += one.used;
    sum->max += one.max;
}

static void add_hot(struct hr_metrics_hot *sum, struct hr_hot_counts one)
{
    sum->counters += one.counters;
    sum->blocks += one.blocks;
    sum->issued += one.grantor.issued;
    sum->returned += one.grantor.returned;
    sum->lost += one.grantor.lost;
    sum->spent += one.grantor.spent;
}

static void add_worker(struct sample *sample, const struct hr_control *control, uint32_t worker, struct hr_now now)
{
    struct hr_metrics_source *source = &sample->source;
    struct hr_shard *shard = hr_core_shard(control->cores[worker]);
    const struct hr_holds *holds = hr_core_holds(control->cores[worker]);
    const struct hr_router *router = hr_core_router(control->cores[worker]);
    struct hr_limiter_usage usage = hr_limiter_usage(hr_shard_limiter(shard));
    uint64_t lag_ns = (uint64_t)(hr_ms_between(hr_shard_oldest_change(shard, now.steady), now.steady) * HR_NS_PER_MS);
    add_use(&source->counters, (struct hr_metrics_use){usage.counters, usage.counters_max});
    add_use(&source->leases, (struct hr_metrics_use){usage.leases, usage.leases_max});
    add_use(&source->log_blocks, (struct hr_metrics_use){usage.log_blocks, usage.log_blocks_max});
    add_use(&source->replies, hr_shard_replies(shard));
    source->replies_evicted += hr_shard_parts(shard).replies->evicted_count;
    source->degraded += holds == NULL ? 0 : hr_holds_counts(holds).degraded;
    if (router != NULL) {
        source->overload_refusals += hr_router_counts(router).overloaded;
    }
    sample->is_overloaded |= hr_is_worker_overloaded(control, worker, now.steady);
    source->store.lag_ns = hr_max(source->store.lag_ns, lag_ns);
    add_hot(&source->hot, hr_core_hot_counts(control->cores[worker]));
    add_limits(sample, control, worker, now);
    add_answers(sample, shard, worker, now.steady);
    hr_add_pools(control, worker, now.steady, sample->pools);
    hr_add_spare_memory(control, worker, now.steady, &source->memory);
    if (control->workers[worker] != NULL) {
        hr_add_connections(&sample->connections, hr_worker_stats(control->workers[worker]));
        hr_histogram_merge(&sample->connections.latency, hr_worker_waits(control->workers[worker]));
    }
}

/* After all workers have been read, while they are paused again. */
static void read_problems(struct sample *sample, const struct hr_control *control)
{
    const struct hr_worker_sums sums = {.store_lag_ns = (hr_ns)sample->source.store.lag_ns,
                                        .memory = hr_memory_shortage_of(sample->pools, &sample->source.memory),
                                        .is_overloaded = sample->is_overloaded};
    struct hr_problems problems;
    hr_find_problems(control, &sums, hr_clock_now(control->clock), &problems);
    for (enum hr_problem_kind kind = 0; kind < HR_PROBLEM_KINDS; kind++) {
        sample->problems[kind] =
            (struct hr_metrics_tally){hr_span_of(hr_problem_kind_name(kind)), problems.of_kind[kind]};
    }
    sample->source.health.problems = (struct hr_metrics_tallies){sample->problems, HR_PROBLEM_KINDS};
}

/* The node's label counts are the survey's, so they are written before it ends. False: no memory. */
static bool write_labels(struct sample *sample, hr_ns now)
{
    size_t bytes = hr_metrics_write_labels(sample->labels, 0, NULL);
    sample->labels_text = calloc(bytes + 1, 1);
    if (sample->labels_text == NULL) {
        return false;
    }
    (void)hr_metrics_write_labels(sample->labels, bytes, sample->labels_text);
    hr_label_counts_expire(sample->labels, now - LABELS_IDLE_NS);
    return true;
}

static void pause_workers(const struct hr_control *control, uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; control->pool != NULL && i < count; i++) {
        hr_worker_pool_pause_one(control->pool, first + i);
    }
}

static void resume_workers(const struct hr_control *control, uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; control->pool != NULL && i < count; i++) {
        hr_worker_pool_resume_one(control->pool, first + i);
    }
}

/* The node's figures and problems include sums over its workers, such as their journals. False: no memory. */
static bool survey(struct sample *sample, const struct hr_control *control)
{
    const hr_ns now = hr_clock_now(control->clock).steady;
    pause_workers(control, 0, control->worker_count);
    const bool has_names = name_limits(sample, hr_catalog_set(control->catalog));
    if (has_names) {
        read_node(sample, control, hr_clock_now(control->clock));
    }
    resume_workers(control, 0, control->worker_count);
    if (!has_names) {
        return false;
    }
    for (uint32_t i = 0; i < control->worker_count; i++) {
        pause_workers(control, i, 1);
        add_worker(sample, control, i, hr_clock_now(control->clock));
        resume_workers(control, i, 1);
    }
    pause_workers(control, 0, control->worker_count);
    read_problems(sample, control);
    resume_workers(control, 0, control->worker_count);
    if (control->doors.shared[HR_DOOR_GRPC] != NULL) {
        sample->envoy_text = hr_envoy_metrics(control->doors.shared[HR_DOOR_GRPC]);
    }
    return write_labels(sample, now);
}

/* With several workers, this one has left its core when it returns. False: no memory. */
static bool take_sample(struct sample *sample, const struct hr_control *control, uint32_t self)
{
    if (control->pool == NULL) {
        return survey(sample, control);
    }
    hr_worker_pool_begin_survey(control->pool, self);
    const bool is_whole = survey(sample, control);
    hr_worker_pool_end_survey(control->pool);
    return is_whole;
}

/* --- the text --- */

static void label_requests(struct sample *sample)
{
    const struct hr_connections_stats *stats = &sample->connections;
    for (int i = 0; i < HR_METHOD_UNKNOWN; i++) {
        sample->methods[i] = (struct hr_metrics_tally){hr_method_name((enum hr_method)i), stats->requests[i]};
    }
    for (int code = 0; code < HR_CODE_COUNT; code++) {
        sample->errors[code] = (struct hr_metrics_tally){hr_code_name((enum hr_code)code), stats->errors[code]};
    }
    sample->source.methods = (struct hr_metrics_tallies){sample->methods, HR_METHOD_UNKNOWN};
    sample->source.errors = (struct hr_metrics_tallies){sample->errors, HR_CODE_COUNT};
    sample->source.decisions = &stats->latency;
}

/* The RPC has no codec that counts its requests. */
static void label_listeners(struct sample *sample, const struct hr_node_config *config)
{
    const struct hr_connections_stats *stats = &sample->connections;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        const struct hr_door_stats *of = &stats->doors[door];
        if (door <= HR_DOOR_OPERATOR || hr_door_address(config, door)->host[0] != '\0') {
            sample->listeners[sample->source.listener_count++] = (struct hr_metrics_listener){
                hr_span_of(hr_door_name(door)), of->open, of->total, of->refused, of->requests};
        }
    }
    for (int method = 0; method <= HR_METHOD_UNKNOWN; method++) {
        sample->listeners[HR_DOOR_RPC].requests += method == HR_METHOD_PEER ? 0 : stats->requests[method];
    }
    sample->listeners[HR_DOOR_RPC].requests -= stats->codec_calls;
    sample->source.listeners = sample->listeners;
    sample->closed[CLOSED_SLOW] = (struct hr_metrics_tally){HR_SPAN("slow"), stats->closed_slow};
    sample->closed[CLOSED_BROKEN] = (struct hr_metrics_tally){HR_SPAN("protocol"), stats->closed_broken};
    sample->closed[CLOSED_FULL] = (struct hr_metrics_tally){HR_SPAN("memory"), stats->closed_full};
    sample->closed[CLOSED_TLS] = (struct hr_metrics_tally){HR_SPAN("tls"), stats->closed_tls};
    sample->closed[CLOSED_EVICTED] = (struct hr_metrics_tally){HR_SPAN("evicted"), stats->evicted};
    sample->source.closed = (struct hr_metrics_tallies){sample->closed, CLOSED_REASONS};
}

static struct hr_span write_page(struct sample *sample, const struct hr_node_config *config,
                                 struct hr_page_buffer *buffer)
{
    label_requests(sample);
    label_listeners(sample, config);
    sample->source.memory.pools = sample->pools;
    sample->source.memory.pool_count = HR_NODE_POOLS;
    const struct hr_span envoy = hr_span_of(sample->envoy_text == NULL ? "" : sample->envoy_text);
    const struct hr_span labels = hr_span_of(sample->labels_text);
    size_t own_bytes = hr_metrics_write(&sample->source, buffer->room, buffer->at);
    size_t bytes = own_bytes + labels.bytes + envoy.bytes;
    if (bytes > buffer->room) {
        char *grown = realloc(buffer->at, 2 * bytes);
        if (grown == NULL) {
            return HR_SPAN("");
        }
        buffer->at = grown;
        buffer->room = 2 * bytes;
        (void)hr_metrics_write(&sample->source, buffer->room, buffer->at);
    }
    memcpy(buffer->at + own_bytes, labels.at, labels.bytes);
    memcpy(buffer->at + own_bytes + labels.bytes, envoy.at, envoy.bytes);
    return (struct hr_span){buffer->at, bytes};
}

struct hr_span hr_metrics_scrape(struct hr_control *control, uint32_t worker, struct hr_page_buffer *buffer)
{
    struct sample sample = {.limits = NULL};
    struct hr_span text =
        take_sample(&sample, control, worker) ? write_page(&sample, control->config, buffer) : HR_SPAN("");
    free(sample.limits);
    free(sample.names);
    free(sample.envoy_text);
    free(sample.labels_text);
    if (control->pool != NULL) {
        hr_worker_pool_enter(control->pool, worker);
    }
    return text;
}
