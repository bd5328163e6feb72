#include "chaos/sim/plan/limits_builtin.h"

/* For sim_signals.c. The gauge expires before the breaker has closed. */
#define SIGNALS                                                                                                    \
    "signals:\n"                                                                                                   \
    "  chaos-errors: {when: {chaos: signal}, errors: [5xx], above: 50%, min_requests: 12, window: 2s, cool_down: " \
    "2s}\n"                                                                                                        \
    "  chaos-load: {gauge: true, ttl: 5s}\n"

static const char text[] =
    SIGNALS "limits:\n"
            "  - {name: key-rps, key: [api_key], algorithm: token_bucket, rate: 5/s, burst: 20}\n"
            "  - {name: key-minute, key: [api_key], algorithm: sliding_window, rate: 200/m}\n"
            "  - {name: route-rps, key: [route], when: {route: [payments.read, payments.write]},\n"
            "     algorithm: gcra, rate: 40/s, burst: 80, durability: reserved}\n"
            "  - {name: tenant-slow, key: [tenant], algorithm: token_bucket, rate: 100/m,\n"
            "     burst: 200, durability: reserved}\n"
            "  - {name: write-shape, when: {route: '*.write'}, algorithm: leaky_bucket, rate: 60/s,\n"
            "     burst: 120, durability: memory}\n"
            "  - {name: tenant-ten, key: [tenant], algorithm: fixed_window, rate: 100 per 10s}\n"
            "  - {name: login-log, key: [api_key], when: {route: auth.login},\n"
            "     algorithm: sliding_log, rate: 30/m}\n"
            "  - {name: tenant-hour, key: [tenant], algorithm: quota, quota: 20k/hour}\n"
            "  - {name: jobs, key: [tenant], when: {route: jobs.run}, algorithm: concurrency,\n"
            "     slots: 20, ttl: 30s}\n"
            "  - {name: search, key: [tenant], when: {route: search}, algorithm: gcra, rate: 20/m, burst: 10}\n"
            "  - {name: upload, key: [tenant], when: {route: upload}, algorithm: leaky_bucket, rate: 20/m, burst: 10}\n"
            "  - {name: export-day, key: [api_key], when: {route: export}, quota: 40/day, keep_previous: true}\n";

/* The same limits under caps that hold over all regions: one that is often reached, one whose counters are many, and
 * one that a calendar refills. */
static const char text_with_caps[] =
    "limits:\n"
    "  - {name: cap-all, algorithm: token_bucket, rate: 60/s, burst: 120, scope: global, on_unavailable: deny}\n"
    "  - {name: cap-tenant, key: [tenant], algorithm: gcra, rate: 12/s, burst: 60, scope: global, reserve: 40%,\n"
    "     on_unavailable: deny}\n"
    "  - {name: cap-minute, key: [tenant], when: {route: payments.write}, algorithm: fixed_window, rate: 300/m,\n"
    "     scope: global, on_unavailable: deny}\n"
    "  - {name: key-rps, key: [api_key], algorithm: token_bucket, rate: 5/s, burst: 20}\n"
    "  - {name: route-rps, key: [route], when: {route: [payments.read, payments.write]},\n"
    "     algorithm: gcra, rate: 40/s, burst: 80, durability: reserved}\n";

#define LOOSE "key: [customer], scope: global, cap: loose}\n"
#define OBSERVED "on_partition: observed, " LOOSE

static const char text_loose[] =
    "limits:\n"
    "  - {name: rate, algorithm: token_bucket, rate: 5/s, burst: 100, " LOOSE
    "  - {name: day, algorithm: quota, quota: 1000/day, durability: periodic, keep_previous: true, " LOOSE
    "  - {name: month, when: {plan: metered}, algorithm: quota, quota: 400/month, " LOOSE
    "  - {name: fixed, when: {plan: free}, algorithm: fixed_window, rate: 150/m, " LOOSE
    "  - {name: sliding, when: {plan: team}, algorithm: sliding_window, rate: 150/m, " LOOSE
    "  - {name: log, when: {plan: trial}, algorithm: sliding_log, rate: 50 per 20s, " LOOSE
    "  - {name: jobs, when: {plan: batch}, algorithm: concurrency, slots: 30, ttl: 10s, " LOOSE
    "  - {name: whole, when: {plan: pro}, algorithm: gcra, rate: 100/m, on_partition: whole, " LOOSE
    "  - {name: seen-rate, when: {plan: shop}, rate: 2/s, burst: 60, " OBSERVED
    "  - {name: seen-month, when: {plan: media}, quota: 300/month, " OBSERVED
    "  - {name: seen-fixed, when: {plan: games}, algorithm: fixed_window, rate: 150/m, " OBSERVED
    "  - {name: seen-sliding, when: {plan: mail}, algorithm: sliding_window, rate: 100/m, " OBSERVED
    "  - {name: seen-log, when: {plan: chat}, algorithm: sliding_log, rate: 50 per 20s, " OBSERVED
    "  - {name: seen-jobs, when: {plan: video}, slots: 30, ttl: 10s, " OBSERVED;

static const char text_quotas[] =
    "limits:\n"
    "  - {name: strict, key: customer, when: {plan: [strict, both]}, quota: 150/month, scope: global}\n"
    "  - {name: loose, key: customer, when: {plan: loose}, quota: 100/month, scope: global, cap: loose,\n"
    "     keep_previous: true}\n"
    "  - {name: regional, key: customer, when: {plan: [regional, both]}, quota: 100/month}\n"
    "  - {name: periodic, key: customer, when: {plan: periodic}, quota: 60/day, durability: periodic, keep_previous: "
    "true}\n"
    "  - {name: slow, key: customer, when: {plan: slow}, rate: 60/24h}\n"
    "  - {name: rate, when: {plan: rate}, rate: 30/s, burst: 60, scope: global}\n";

/* Generated keys are k1, k2 and so on, the first the most frequent. */
static const char text_policy[] =
    SIGNALS "attributes:\n"
            "  api_key: {fold_case: true, trim: true}\n"
            "lists:\n"
            "  partners: {values: [k5]}\n"
            "  banned: {values: [k6, k9]}\n"
            "  large: {values: [k1, k3]}\n"
            "rules:\n"
            "  - {name: partners, when: {api_key: {in: partners}}, action: allow}\n"
            "  - {name: banned, when: {tenant: {in: banned}}, action: deny}\n"
            "  - {name: critical, when: {route: payments.write}, action: require_limit}\n"
            "limits:\n"
            "  - {name: requests, key: api_key, rate: 10/s, burst: 40, jitter: 20%, warn_at: 80%,\n"
            "     cost: [{when: {route: reports.run}, cost: 5}, {when: {route: batch}, cost: {from: items, max: 6}}],\n"
            "     overrides: [{when: {api_key: {in: large}}, rate: 40/s, burst: 120}]}\n"
            "  - {name: tokens, key: tenant, quota: 20k/hour, keep_previous: true, cost: {from: [items, depth]},\n"
            "     overrides: [{when: {tenant: {in: large}}, scale: 400%}]}\n"
            "  - {name: logins, key: api_key, when: {route: auth.login}, algorithm: sliding_log, rate: 4/m,\n"
            "     penalty: {within: 1m, on_status: [401],\n"
            "               steps: [{after: 2, do: reduce, to: 50%, for: 20s}, {after: 4, do: block, for: 40s}]}}\n"
            "  - {name: exports, key: tenant, when: {route: reports.run}, algorithm: fixed_window, rate: 40 per 10s,\n"
            "     count_denied: true}\n"
            "  - {name: trial, key: api_key, when: {route: batch}, rate: 2/s, burst: 10, canary: 50%}\n"
            "  - {name: jobs, key: tenant, when: {route: jobs.run}, slots: 20, ttl: 30s, cost: 1, max_hold: 1m}\n"
            "  - {name: seats, key: tenant, when: {route: jobs.run}, quota: 300/month, anchor_day: 15,\n"
            "     overrides: [{when: {plan: pro}, quota: 600/month}]}\n"
            "  - {name: retries, key: tenant, when: {route: payments.write}, algorithm: retry_budget,\n"
            "     retry_when: {depth: {above: 6}}, ratio: 10%, min_retries: 3, window: 10s}\n";

const struct hr_span hr_limits_builtin_policy = {text_policy, sizeof(text_policy) - 1};
const struct hr_span hr_limits_builtin_quotas = {text_quotas, sizeof(text_quotas) - 1};
const struct hr_span hr_limits_builtin_loose = {text_loose, sizeof(text_loose) - 1};
const struct hr_span hr_limits_builtin = {text, sizeof(text) - 1};
const struct hr_span hr_limits_builtin_caps = {text_with_caps, sizeof(text_with_caps) - 1};
