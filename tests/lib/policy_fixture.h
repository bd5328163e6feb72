/* Policy fixture: one limiter under a limits file given as text, on clocks that the test moves. */
#ifndef HR_TESTS_LIB_POLICY_FIXTURE_H
#define HR_TESTS_LIB_POLICY_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "limiter/calendar/civil.h"
#include "limiter/limiter.h"
#include "limiter/loose/report.h"
#include "limiter/persist/range.h"
#include "limiter/persist/save.h"
#include "node/config/limits/limits_yaml.h"
#include "tests/lib/arrivals.h"

#define SECONDS(n) ((n) * HR_NS_PER_S)
#define MINUTES(n) SECONDS((n) * INT64_C(60))
#define DAY_MS (HR_S_PER_DAY * 1000)

struct policy_set {
    struct hr_limit_set set;
    struct hr_limits_file *file;
    void *memory;
};

struct policy_node {
    struct hr_limiter *limiter;
    struct hr_limiter_sizes sizes;
    void *memory;
    struct policy_set *set;
    const char *text;
};

static struct hr_now now;
static struct hr_decision decision; /* the last */
static uint64_t serial;

static inline void go_to(int64_t year, int month, int day)
{
    now.steady = now.wall.ns = SECONDS((hr_civil_month_begin(year, month) + day - 1) * HR_S_PER_DAY);
}

static inline void pass(int64_t ns)
{
    now.steady += ns;
    now.wall.ns += ns;
}

static inline void free_set(struct policy_set *set)
{
    if (set != NULL) {
        hr_limits_file_free(set->file);
        free(set->memory);
        free(set);
    }
}

/* The old set is freed at once, so that the address sanitizer catches whatever still points into it. */
static inline void load(struct policy_node *node, const char *text)
{
    struct hr_problem problem;
    struct policy_set *set = calloc(1, sizeof(*set));
    assert_non_null(set);
    set->file = hr_limits_file_parse((struct hr_span){text, strlen(text)}, "limits.yaml", &problem);
    if (set->file == NULL) {
        fail_msg("%s", problem.what);
    }
    size_t bytes = hr_limit_set_bytes(set->file->limits, set->file->limit_count);
    set->memory = calloc(1, bytes);
    assert_int_equal(hr_limit_set_build(&set->set, set->file->limits, set->file->limit_count, set->memory, bytes),
                     HR_OK);
    set->set.policy = set->file->policy;
    assert_int_equal(hr_limiter_load(node->limiter, &set->set, now), HR_OK);
    free_set(node->set);
    node->set = set;
    node->text = text;
}

static inline void open_sized(struct policy_node *node, const char *text, struct hr_limiter_sizes sizes)
{
    static const struct hr_hash_key secret = {"0123456789abcde"};
    size_t bytes = (hr_limiter_bytes(&sizes) + 63) & ~(size_t)63;
    *node = (struct policy_node){.sizes = sizes, .memory = aligned_alloc(64, bytes)};
    assert_non_null(node->memory);
    memset(node->memory, 0, bytes);
    node->limiter = hr_limiter_init(&sizes, &secret, node->memory, bytes);
    load(node, text);
}

static inline struct hr_limiter_sizes ample_sizes(void)
{
    return (struct hr_limiter_sizes){.counters_max = 2048,
                                     .leases_max = 64,
                                     .log_blocks_max = 256,
                                     .limits_max = 16,
                                     .reserves_max = 64,
                                     .saves = true};
}

/* On 20 January 2026 at midnight. */
static inline void open_node(struct policy_node *node, const char *text)
{
    go_to(2026, 1, 20);
    open_sized(node, text, ample_sizes());
}

static inline void open_regions(struct policy_node nodes[2], const char *text)
{
    go_to(2026, 1, 20);
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_limiter_sizes sizes = ample_sizes();
        sizes.regions = (struct hr_usage_regions){.count = 2, .self = i, .tags = {1, 2}};
        open_sized(&nodes[i], text, sizes);
    }
}

static inline void close_node(struct policy_node *node)
{
    free_set(node->set);
    free(node->memory);
}

/* "user=ann plan=pro". Good until the next call. */
static inline struct hr_request request_of(const char *text, uint64_t cost)
{
    static struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    uint32_t count = 0;
    while (*text != '\0') {
        size_t name = strcspn(text, "="), value = strcspn(text + name + 1, " ");
        attributes[count++] = (struct hr_attribute){{text, name}, {text + name + 1, value}};
        text += name + 1 + value;
        text += *text == ' ';
    }
    serial++;
    return (struct hr_request){.attributes = attributes, .attribute_count = count, .cost = cost, .serial = serial};
}

/* As a shard does it: through the shortcuts, if they take it. */
static inline enum hr_err ask(struct policy_node *node, const struct hr_request *request)
{
    struct hr_prepared prepared;
    hr_limiter_advance(node->limiter, now);
    hr_limiter_prepare(node->limiter, request, &prepared);
    return hr_limiter_check_prepared(node->limiter, request, &prepared, now, &decision);
}

static inline bool take(struct policy_node *node, const char *attributes, uint64_t cost)
{
    const struct hr_request request = request_of(attributes, cost);
    assert_int_equal(ask(node, &request), HR_OK);
    return decision.allowed;
}

static inline bool peek(struct policy_node *node, const char *attributes)
{
    struct hr_request request = request_of(attributes, 1);
    request.peek = true;
    assert_int_equal(ask(node, &request), HR_OK);
    return decision.allowed;
}

/* Of the first limit. */
static inline uint64_t remaining(struct policy_node *node, const char *attributes)
{
    (void)peek(node, attributes);
    return decision.rows[0].remaining;
}

static inline bool is_decided_by(const char *name)
{
    return hr_span_equal(hr_decision_decider(&decision), (struct hr_span){name, strlen(name)});
}

/* Long enough for unused versions to be freed. */
static inline void sweep(struct policy_node *node)
{
    hr_limiter_sweep(node->limiter, 4 * (uint32_t)hr_limiter_cell_count(node->limiter), now);
}

/* A new limiter gets what a flush would store, after the downtime. */
static inline void restart(struct policy_node *node, int64_t downtime_ns)
{
    struct policy_node next;
    struct hr_counter_snapshot snapshot;
    const struct hr_now then = now;
    pass(downtime_ns);
    open_sized(&next, node->text, node->sizes);
    while (hr_limiter_next_changed(node->limiter, then, &snapshot)) {
        assert_int_equal(receive_counter(next.limiter, HR_FROM_STORE, &snapshot, downtime_ns, now), HR_OK);
    }
    close_node(node);
    *node = next;
}

/* A new limiter gets all partitions. */
static inline void hand_over(struct policy_node *node)
{
    const struct hr_range all = {0, UINT64_MAX};
    struct policy_node next;
    struct hr_range_cursor cursor;
    struct hr_counter_snapshot counter;
    struct hr_lease_snapshot lease;
    enum hr_range_kind kind;
    open_sized(&next, node->text, node->sizes);
    hr_range_cursor_init(&cursor, all);
    while ((kind = hr_limiter_range_next(node->limiter, &cursor, HR_RANGE_EXACT, now, &counter, &lease)) !=
           HR_RANGE_END) {
        assert_int_equal(kind == HR_RANGE_LEASE ? receive_lease(next.limiter, HR_FROM_HANDOVER, &lease, 0, now)
                                                : receive_counter(next.limiter, HR_FROM_HANDOVER, &counter, 0, now),
                         HR_OK);
    }
    hr_limiter_range_accept(next.limiter, all, now.steady);
    close_node(node);
    *node = next;
}

/* Each region books all that the other has not reported yet. */
static inline void exchange_after(struct policy_node nodes[2], hr_ns silence_ns)
{
    for (uint32_t from = 0; from < 2; from++) {
        struct hr_usage_export export;
        const struct hr_usage_origin origin = {.region = from, .silence_ns = silence_ns};
        (void)hr_usage_scan(nodes[from].limiter, &(struct hr_usage_cursor){.range = {0, UINT64_MAX}},
                            (struct hr_usage_scan){0}, now);
        while (hr_usage_export(nodes[from].limiter, now, &export)) {
            const struct hr_usage_report *report = hr_usage_address(&export, 1 - from);
            assert_int_not_equal(hr_usage_import(nodes[1 - from].limiter, report, &origin, now), HR_USAGE_FAILED);
        }
    }
}

static inline void exchange(struct policy_node nodes[2])
{
    exchange_after(nodes, 0);
}

#endif
