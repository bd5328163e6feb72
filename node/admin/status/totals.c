#include "base/minmax.h"
#include "node/admin/status/status.h"

struct hr_shard_counts hr_total_counts(const struct hr_control *control)
{
    struct hr_shard_counts sum = {0};
    for (uint32_t i = 0; i < control->worker_count; i++) {
        struct hr_shard_counts one = hr_shard_counts(hr_core_shard(control->cores[i]));
        sum.decisions += one.decisions;
        sum.denied += one.denied;
        sum.peeks += one.peeks;
        sum.waited += one.waited;
        sum.repeated += one.repeated;
        sum.batches += one.batches;
        sum.batches_failed += one.batches_failed;
        sum.records += one.records;
        sum.restored += one.restored;
        sum.restored_without_room += one.restored_without_room;
    }
    return sum;
}

struct hr_limiter_usage hr_total_usage(const struct hr_control *control)
{
    struct hr_limiter_usage sum = {0};
    for (uint32_t i = 0; i < control->worker_count; i++) {
        struct hr_limiter_usage one = hr_limiter_usage(hr_shard_limiter(hr_core_shard(control->cores[i])));
        sum.counters += one.counters;
        sum.counters_max += one.counters_max;
        sum.leases += one.leases;
        sum.leases_max += one.leases_max;
        sum.log_blocks += one.log_blocks;
        sum.log_blocks_max += one.log_blocks_max;
    }
    return sum;
}

struct hr_tally hr_total_tally(const struct hr_control *control, uint32_t limit)
{
    struct hr_tally sum = {0};
    for (uint32_t i = 0; i < control->worker_count; i++) {
        struct hr_tally one = hr_limiter_tally(hr_shard_limiter(hr_core_shard(control->cores[i])), limit);
        sum.admitted += one.admitted;
        sum.denied += one.denied;
        sum.shadow_denied += one.shadow_denied;
        sum.canary_denied += one.canary_denied;
    }
    return sum;
}

hr_ns hr_total_oldest_change(const struct hr_control *control, hr_ns now)
{
    hr_ns oldest = now;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        hr_ns one = hr_shard_oldest_change(hr_core_shard(control->cores[i]), now);
        oldest = hr_min(oldest, one);
    }
    return oldest;
}

void hr_add_connections(struct hr_connections_stats *sum, const struct hr_connections_stats *one)
{
    sum->open += one->open;
    sum->total += one->total;
    sum->refused += one->refused;
    sum->closed_slow += one->closed_slow;
    sum->closed_broken += one->closed_broken;
    sum->closed_full += one->closed_full;
    sum->closed_tls += one->closed_tls;
    sum->evicted += one->evicted;
    sum->codec_calls += one->codec_calls;
    for (int method = 0; method <= HR_METHOD_UNKNOWN; method++) {
        sum->requests[method] += one->requests[method];
    }
    for (int code = 0; code < HR_CODE_COUNT; code++) {
        sum->errors[code] += one->errors[code];
    }
    for (int door = 0; door < HR_DOOR_COUNT; door++) {
        sum->doors[door].open += one->doors[door].open;
        sum->doors[door].total += one->doors[door].total;
        sum->doors[door].refused += one->doors[door].refused;
        sum->doors[door].requests += one->doors[door].requests;
    }
    hr_histogram_merge(&sum->latency, &one->latency);
}

void hr_total_connections(const struct hr_control *control, struct hr_connections_stats *ret_sum)
{
    *ret_sum = (struct hr_connections_stats){0};
    for (uint32_t i = 0; i < control->worker_count && control->workers[i] != NULL; i++) {
        hr_add_connections(ret_sum, hr_worker_stats(control->workers[i]));
    }
}
