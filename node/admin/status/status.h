/* Status: the answers to `status`, `hot_keys` and /readyz, and the sums over workers that metrics and the dashboard
 * use too.
 *
 * Thread: any while all workers are paused (node/admin/control.h), unless a comment differs. */
#ifndef HR_NODE_ADMIN_STATUS_STATUS_H
#define HR_NODE_ADMIN_STATUS_STATUS_H

#include "base/units.h"
#include "limiter/memory/accounts.h"
#include "limiter/policy/limit_set.h"
#include "node/admin/control.h"
#include "node/core/core.h"
#include "node/metrics/metrics_text.h"
#include "node/worker/worker_uv.h"
#include "rpc/msgpack/pack_msgpack.h"

/* --- status.c ---
 * Status: the responses to status and hot_keys. */

void hr_status_pack(struct hr_control *control, uint64_t msgid, struct hr_now now, struct hr_packer *out);
void hr_status_pack_hot_keys(struct hr_control *control, uint64_t msgid, struct hr_packer *out);

/* --- caps_status.c ---
 * Caps status: what a node says of global caps, in its answer to `status`.
 * Thread: the loop's. Memory: the packer's. Time: supplied. */

/* The value of the key "caps": a map, or nil where there is no other region. */
void hr_pack_caps_status(const struct hr_core *core, const struct hr_limit_set *set, struct hr_now now,
                         struct hr_packer *out);

/* --- health.c ---
 * Health: runs the checks of problems.h. */

/* An array of {kind, what, advice, runbook}, the gravest first; empty if the node is healthy. */
void hr_pack_problems(const struct hr_control *control, struct hr_now now, struct hr_packer *out);

/* --- health_node.c ---
 * The state of the store, for `status`, metrics and the log. */

/* A disk that hangs reports no error, so a write that has lasted this long counts as failing. */
#define HR_STORE_STALL_NS (5 * HR_NS_PER_S)
#define HR_STORE_STALL_TEXT "a write to the disk has not finished for over 5 s"

/* For how long the running write has lasted, if that is HR_STORE_STALL_NS or more; else 0. It needs no pause. */
uint64_t hr_store_stall_ns(const struct hr_control *control);

/* Why the store does not save; NULL: it does, or there is none. */
const char *hr_store_fault_text(const struct hr_control *control, hr_ns now);

/* --- loose_status.c ---
 * Loose caps for operators: their part of `status` and of the metrics.
 * Thread: the control plane's, while all workers stand still. */

/* A map, or nil while no usage is exchanged. */
void hr_pack_loose_status(const struct hr_core *core, struct hr_packer *out);

/* For each class, how long the oldest report has waited, in ms. */
struct hr_loose_reports;
void hr_pack_report_ages(const struct hr_loose_reports *reports, struct hr_packer *out);

struct hr_metrics_loose hr_loose_metrics(const struct hr_core *core);

/* --- memory_status.c ---
 * Memory status: how full the pools are and which limits overflow, for the log, `status` and metrics. */

/* The limiter's pools (enum hr_pool) come first. */
enum {
    HR_POOL_REPLIES = HR_POOLS,
    HR_POOL_REPLY_BYTES,
    HR_POOL_THROTTLE_RATES,
    HR_POOL_GLOBAL,
    HR_POOL_STRICT_COUNTERS,
    HR_NODE_POOLS
};

struct hr_memory_log {
    hr_ns look_at, quiet_until[HR_NODE_POOLS];
    bool is_high[HR_NODE_POOLS];
    bool has_dormant, lacks_copies; /* as last logged */
    uint64_t dormant_dropped;
    hr_ns dormant_quiet_until;
};

/* Called in each turn of a worker, on its thread. Logs each pool and each limit once a minute at most. */
void hr_memory_log_turn(struct hr_memory_log *state, const struct hr_control *control, uint32_t worker, hr_ns now);

/* Adds the pools of one worker, which must be paused, to sums that began as zeros. */
void hr_add_pools(const struct hr_control *control, uint32_t worker, hr_ns now,
                  struct hr_metrics_pool sums[HR_NODE_POOLS]);

/* The same for its dormant counters and missing copies. */
void hr_add_spare_memory(const struct hr_control *control, uint32_t worker, hr_ns now, struct hr_metrics_memory *sums);

/* The rest sum over all workers, which must be paused. `limit` as for hr_limiter_account. */
struct hr_account_report hr_total_account(const struct hr_control *control, uint32_t limit);
void hr_pack_memory_status(const struct hr_control *control, hr_ns now, struct hr_packer *out);

struct hr_memory_shortage {
    char warning[HR_NODE_POOLS * 128]; /* the pools that are nearly full, each with advice; empty: none */
    uint64_t copies_missing;
};
struct hr_memory_shortage hr_memory_shortage(const struct hr_control *control, hr_ns now);

/* The same from the sums of hr_add_pools and hr_add_spare_memory. It needs no pause. */
struct hr_memory_shortage hr_memory_shortage_of(const struct hr_metrics_pool totals[HR_NODE_POOLS],
                                                const struct hr_metrics_memory *spare);

/* --- readiness.c ---
 * Readiness: the answer to /readyz. */

/* How long a node that answers requests waits to join its region. */
#define HR_UNREADY_NS_MAX (10 * HR_NS_PER_S)

/* A node of a region is ready once it has joined (hr_ownership_has_joined), so that a rolling restart can go on. It may
 * get no partitions, so it is also ready HR_UNREADY_NS_MAX after it began to answer; but never while it has a reason to
 * wait (region/ownership/discovery.h), or is outside the partition map. */
bool hr_is_ready(const struct hr_control *control); /* any thread */

/* True once the region's vote has put this node into the partition map. The node must be of a cluster. */
bool hr_is_admitted(const struct hr_core *first);

/* True if a region has nodes with stores left, but no majority is alive. Forgetting its dead nodes then repairs
 * nothing, since only a majority can remove them from the partition map. Other regions are judged by gossip alone. */
bool hr_needs_recovery(const struct hr_core *first, const char *region, hr_ns now);

/* True if a node that is not ready would become so at this time. */
bool hr_may_turn_ready(const struct hr_core *first, struct hr_now now);

/* In each turn of the first worker. */
void hr_readiness_turn(struct hr_control *control, struct hr_now now);

struct hr_readiness_log {
    hr_ns waiting_logged_at; /* as uptime */
    bool has_logged_waiting;
};

/* Logs why a node of a cluster waits, and when it has stopped waiting. In each turn of the first worker. */
void hr_readiness_log_turn(struct hr_readiness_log *log, const struct hr_control *control, hr_ns now);

/* --- refusals.c ---
 * Refusals: why this node and another have lately refused each other. A node that is refused looks like one that is
 * down or cut off, and the advice for that would mislead. */

/* In each turn of the first worker of a node in a cluster. Logs each TLS fault once a minute at most. */
void hr_refusals_turn(struct hr_control *control, hr_ns now);

/* The cause and its remedy; NULL: there was no refusal lately. */
const char *hr_refusals_advice(const struct hr_control *control, hr_ns now);

/* --- region_status.c ---
 * Region status: what a node says of its part in the region, in its answer to `status`.
 * Thread: the loop's. Memory: the packer's. Time: supplied. */

/* The value of the key "cluster": a map, or nil where the node is alone. Of all its cores, which stand still. */
void hr_pack_region_status(struct hr_core *const *cores, uint32_t count, struct hr_worker_traffic traffic,
                           struct hr_now now, struct hr_packer *out);

/* --- totals.c ---
 * Totals: sums over all workers, which must be paused (control.h). */

struct hr_shard_counts hr_total_counts(const struct hr_control *control);
struct hr_limiter_usage hr_total_usage(const struct hr_control *control);
struct hr_tally hr_total_tally(const struct hr_control *control, uint32_t limit);

/* Since when the oldest change of any worker waits for the store. */
hr_ns hr_total_oldest_change(const struct hr_control *control, hr_ns now);

/* Of what metrics and status show. */
void hr_add_connections(struct hr_connections_stats *sum, const struct hr_connections_stats *one);
void hr_total_connections(const struct hr_control *control, struct hr_connections_stats *ret_sum);

/* --- unused_watch.c ---
 * Unused watch: feeds unused.h from the workers, and shows its result. Memory: heap. */

/* When the cores are made, and before the workers run. NULL: no memory. Free accepts NULL. */
struct hr_unused_watch *hr_unused_watch_new(const struct hr_control *control);
void hr_unused_watch_free(struct hr_unused_watch *watch);

/* In each turn of the first worker. It pauses the others itself. */
void hr_unused_watch_turn(struct hr_unused_watch *watch, hr_ns now);

/* An array of up to count_max {name, key, when, requests}, in the order of the limits. It has no attribute's value. */
void hr_unused_watch_pack(struct hr_unused_watch *watch, uint32_t count_max, struct hr_packer *out);

#endif
