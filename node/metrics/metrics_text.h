/* Metrics text: a node's metrics in Prometheus' text format, version 0.0.4. Names and units follow Prometheus'
 * conventions and pass `promtool check metrics`. A counter's key is never a label: labels are only names from the
 * operator's files or from this program. metrics_labels.h has the one metric with attribute values.
 *
 * Thread: any, while the numbers do not change. Pure. Memory: the caller's. */
#ifndef HR_NODE_METRICS_METRICS_TEXT_H
#define HR_NODE_METRICS_METRICS_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include "base/histogram.h"
#include "base/span.h"
#include "limiter/loose/pool.h"
#include "limiter/memory/accounts.h"
#include "limiter/signal/signals.h"
#include "limiter/stats.h"

#define HR_METRICS_CONTENT_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* A strict cap, summed over its hot counters on this node: tokens per period, or units. */
struct hr_metrics_cap {
    bool is_global;
    uint64_t share, reserve, lent, borrowed;
};

/* Another region. An age below 0 is unknown, or does not apply. */
struct hr_metrics_region {
    struct hr_span name;
    bool is_expected; /* it has a weight, and was not declared lost */
    uint32_t live_nodes;
    bool is_inbound_down, is_outbound_down; /* packets from it, or to it, take a detour */
    hr_ns contact_age_ns;                   /* since its last message about strict caps */
    hr_ns strict_age_ns, loose_age_ns;      /* of its newest report, while such caps are in use */
    hr_ns report_age_ns[HR_USAGE_CLASSES];  /* of the oldest report that waits for the link to it */
};

/* One worker. */
struct hr_metrics_shard {
    uint64_t decisions, partitions;
};

enum hr_metrics_signal_state {
    HR_METRICS_CLOSED = HR_BREAKER_CLOSED,
    HR_METRICS_OPEN = HR_BREAKER_OPEN,
    HR_METRICS_HALF_OPEN = HR_BREAKER_HALF_OPEN,
    HR_METRICS_FRESH, /* this and the next are states of a gauge */
    HR_METRICS_STALE,
};

struct hr_metrics_signal {
    char name[HR_ATTRIBUTE_NAME_BYTES_MAX + 1], value[HR_GAUGE_TEXT_BYTES + 1];
    enum hr_metrics_signal_state state;
};

struct hr_metrics_limit {
    struct hr_span name;
    struct hr_metrics_cap cap;
    struct hr_account_report memory;
    uint64_t allowed, denied; /* by this limit's own verdict */
    uint64_t shadow_denied;   /* denied in shadow mode, which did not change the answer */
    uint64_t canary_denied;   /* the part of `denied` for keys that a canary does not enforce */
    enum hr_algorithm algorithm;
    bool is_loose, is_on_trial; /* on trial: in shadow mode, or a canary */
    struct hr_limit_stats stats;
};

/* A named count, such as requests by method or errors by code. */
struct hr_metrics_tally {
    struct hr_span name;
    uint64_t count;
};

struct hr_metrics_tallies {
    const struct hr_metrics_tally *at;
    uint32_t count;
};

struct hr_metrics_use {
    uint64_t used, max;
};

struct hr_metrics_pool {
    struct hr_span name;
    struct hr_metrics_use use;
    uint32_t percent; /* at the fullest worker */
};

struct hr_metrics_memory {
    const struct hr_metrics_pool *pools;
    uint32_t pool_count;
    uint64_t dormant, dormant_dropped; /* counters whose limit is not in force */
    uint64_t copies_missing;           /* partitions */
};

struct hr_metrics_listener {
    struct hr_span name; /* its key in `listen` */
    uint64_t open, accepted, refused, requests;
};

struct hr_metrics_store {
    uint64_t lag_ns;   /* age of the oldest change that is not committed */
    uint64_t stall_ns; /* age of a commit that hangs; else 0 */
    const struct hr_histogram *commits;
    uint64_t failures, damaged_records, damaged_bytes, map_bytes, map_bytes_max;
};

struct hr_metrics_journal {
    uint64_t entries, dropped, age_ns;
};

struct hr_metrics_reload {
    bool is_ok;             /* the last reload succeeded */
    uint64_t ok_at_unix_ns; /* time of the last successful reload */
    uint64_t limits_loaded;
};

struct hr_metrics_loose {
    bool is_active, is_partitioned;
    uint64_t counters, backlog, sent, received, failed, sent_bytes;
};

/* Hot counters (region/hot/hot.h). */
struct hr_metrics_hot {
    uint64_t counters, blocks;
    uint64_t issued, returned, lost, spent; /* units */
};

/* Whether a node may serve, and what needs an operator soon. */
struct hr_metrics_health {
    bool has_majority, is_ready;
    uint64_t overruled_limits;
    struct hr_metrics_tallies certificates; /* the Unix time of their expiry, by listener */
    struct hr_metrics_tallies dissenters;   /* nodes whose global limits or regions differ, by topic */
    struct hr_metrics_tallies problems;     /* that `status` names, for each kind */
};

/* All pointers are borrowed for the call. */
struct hr_metrics_source {
    struct hr_span version, region, node;
    uint64_t started_at_unix_ns;
    const struct hr_metrics_limit *limits;
    uint32_t limit_count;
    struct hr_metrics_limit throttle; /* only name, memory and stats are set */
    uint64_t allowed, denied;         /* requests */
    uint64_t rule_denials;
    const struct hr_metrics_shard *shards;
    uint32_t shard_count;
    uint64_t imbalance_permille;
    const struct hr_metrics_signal *signals;
    uint32_t signal_count;
    const struct hr_histogram *decisions; /* from a request's last byte to its answer's first */
    struct hr_metrics_tallies methods, errors;
    uint64_t degraded; /* decisions made without asking a counter's owner */
    uint64_t left_out; /* counters and leases from other nodes for which there was no room */
    uint64_t overload_refusals;
    uint64_t replies_evicted;
    uint64_t log_losses;                /* lines */
    uint64_t audit_written, audit_lost; /* entries */
    struct hr_metrics_use counters, leases, log_blocks, replies;
    struct hr_metrics_memory memory;
    struct hr_metrics_store store;
    struct hr_metrics_journal journal;
    struct hr_metrics_reload reload;
    struct hr_metrics_loose loose;
    struct hr_metrics_hot hot;
    struct hr_metrics_health health;
    const struct hr_metrics_listener *listeners;
    uint32_t listener_count;
    struct hr_metrics_tallies closed;        /* connections that the node closed, by reason */
    bool has_door_fault;                     /* a reload of tokens, certificates or Envoy's config was refused */
    const struct hr_metrics_region *regions; /* all other regions */
    uint32_t region_count;
    struct hr_metrics_tallies members;       /* of the cluster, by state */
    uint64_t view;                           /* membership view; increases with each change */
    struct hr_metrics_tallies region_clocks; /* seconds by which each region's clocks are off this region's time */
    uint64_t clock_off_s;                    /* offset of the wall clock from the region's */
};

/* Writes up to `room` bytes of the text, without a NUL, and returns its full size. If that exceeds `room`, the output
 * is unusable. `room` may be 0. */
size_t hr_metrics_write(const struct hr_metrics_source *source, size_t room, char *ret_text);

#endif
