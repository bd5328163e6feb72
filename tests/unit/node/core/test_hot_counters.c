/* Hot counters in a region of three cores. Requests are concurrent where several are sent before any message moves. */
#include "base/minmax.h"
#include "limiter/adjust/reading.h"
#include "node/core/core_state.h"
#include "tests/unit/node/core/route_cluster.h"

#define MS UINT64_C(1000) /* advance() takes microseconds */
#define KEYS 3000U
#define ORGS 200U
#define HOT_ORGS 10U

#define PER_KEY "  - {name: key, key: [key], rate: 1000/s}\n"
#define QUOTA(amount) "limits:\n  - {name: all, quota: " amount "/month}\n" PER_KEY
#define BUCKET(numbers) "limits:\n  - {name: all, " numbers "}\n" PER_KEY

static struct cluster cluster;

static struct {
    uint64_t sent, admitted, denied, failed;
    uint64_t other_connection; /* 0: the calls come over the first */
    uint32_t turn, of_org[ORGS];
    struct hr_response_decision last;
} seen;

static void note_answer(struct cluster *from, const struct hr_call *call, struct hr_span answer)
{
    (void)from;
    (void)call;
    struct hr_message message;
    struct hr_fault fault;
    assert_int_equal(hr_message_decode(answer, &message), HR_OK);
    if (hr_unpack_error(message.error, &fault)) {
        seen.failed++;
    } else if (hr_unpack_decision(&(struct hr_unpacker){message.result}, &seen.last) == HR_OK) {
        seen.admitted += seen.last.allowed;
        seen.denied += !seen.last.allowed;
    }
}

static bool exchange_of(uint32_t index)
{
    (void)cluster_tick(&cluster, index);
    cluster_take_answers(&cluster, index, note_answer);
    return cluster_send_packets(&cluster, index);
}

/* Lets time pass, in steps of a millisecond at most, and all messages arrive. */
static void pass(uint64_t us)
{
    do {
        uint64_t step = us < MS ? us : MS;
        us -= step;
        cluster.now.wall.ns = cluster.now.steady += (hr_ns)step * 1000;
        for (bool any = true; any;) {
            any = exchange_of(0);
            any |= exchange_of(1);
            any |= exchange_of(2);
        }
    } while (us > 0);
}

static void send(uint32_t index, enum hr_method method, struct hr_params params)
{
    char key[16];
    int key_bytes = snprintf(key, sizeof(key), "k%u", (unsigned)(seen.sent++ % KEYS));
    params.present |= BIT(ATTRIBUTES);
    params.attributes[params.attribute_count++] = (struct hr_attribute){HR_SPAN("key"), {key, (size_t)key_bytes}};
    struct hr_call call = {
        .connection = 1 + seen.other_connection, .method = method, .params = cluster_encode(&params)};
    hr_core_prepare(cluster.cores[index], &call, 1);
    cluster_serve(&cluster, index, &call, note_answer);
}

static struct hr_params costing(uint64_t cost)
{
    return (struct hr_params){.present = BIT(COST) | BIT(DETAIL), .cost = cost, .detail = true};
}

static struct hr_params reset_of_all(void)
{
    return (struct hr_params){.present = BIT(LIMITS), .limit_count = 1, .limits = {HR_SPAN("all")}};
}

/* Nine concurrent checks each millisecond. */
static void load(uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i++) {
        for (uint32_t k = 0; k < 9; k++) {
            send(k % 3, HR_METHOD_CHECK, costing(1));
        }
        pass(MS);
    }
}

static const struct hr_response_decision *ask(uint32_t index, struct hr_params params)
{
    uint64_t answered = seen.admitted + seen.denied;
    send(index, HR_METHOD_CHECK, params);
    pass(1);
    for (uint32_t ms = 0; seen.admitted + seen.denied == answered; ms++) {
        assert_in_range(ms, 0, 400);
        pass(MS);
    }
    return &seen.last;
}

static uint64_t peek_all(uint32_t index)
{
    struct hr_params params = costing(1);
    params.present |= BIT(PEEK);
    params.peek = true;
    uint64_t admitted = seen.admitted, remaining = ask(index, params)->rows[0].remaining;
    seen.admitted = admitted;
    return remaining;
}

struct totals {
    uint64_t blocks, coordinated, issued, lost, admitted, denied;
};

static struct totals totals(void)
{
    struct totals sum = {0};
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        const struct hr_hot_counts hot = hr_core_hot_counts(cluster.cores[i]);
        const struct hr_tally tally = hr_limiter_tally(hr_shard_limiter(hr_core_shard(cluster.cores[i])), 0);
        sum.blocks += hot.blocks;
        sum.issued += hot.grantor.issued;
        sum.lost += hot.grantor.lost;
        sum.coordinated += hr_holds_counts(hr_core_holds(cluster.cores[i])).coordinated;
        sum.admitted += tally.admitted - tally.returned;
        sum.denied += tally.denied;
    }
    return sum;
}

static uint32_t find_holder(void)
{
    return hr_core_hot_counts(cluster.cores[0]).blocks > 0 ? 0 : 1;
}

static uint32_t find_owner(void)
{
    uint32_t owner = 0;
    while (hr_core_hot_counts(cluster.cores[owner]).counters == 0) {
        assert_in_range(++owner, 1, CORES_MAX - 1);
    }
    return owner;
}

static void open_region(const char *limits)
{
    memset(&seen, 0, sizeof(seen));
    open_cluster(&cluster, NODES, limits, 1);
}

static void open_hot(const char *limits)
{
    open_region(limits);
    load(400);
    assert_int_equal(totals().blocks, 2);
}

static int close_region(void **state)
{
    (void)state;
    close_cluster(&cluster);
    return 0;
}

static void requests_under_a_hot_counter_need_no_hold(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    uint64_t coordinated = totals().coordinated;
    load(500);
    assert_int_equal(totals().coordinated, coordinated);
    assert_int_equal(seen.admitted, seen.sent);
    assert_int_equal(totals().admitted, seen.sent);
    assert_true(hr_span_equal(seen.last.rows[0].name, HR_SPAN("all")));
    assert_in_range(seen.last.rows[0].remaining, 1000000 - seen.sent - 3600, 1000000 - seen.sent + 900);
    assert_int_equal(peek_all(0), 1000000 - seen.admitted);
}

/* Nine concurrent checks each millisecond, each sent at once to two nodes with one id. */
static void load_with_retries(uint32_t ms)
{
    for (uint32_t i = 0; i < 9 * ms; i++) {
        uint64_t id = seen.sent;
        struct hr_params params = costing(1);
        params.present |= BIT(ID) | BIT(ID_TTL_MS);
        params.id = (struct hr_span){(const char *)&id, sizeof(id)};
        params.id_ttl_ms = 20;
        send(i % 3, HR_METHOD_CHECK, params);
        seen.sent--;
        send((i + 1) % 3, HR_METHOD_CHECK, params);
        if (i % 9 == 8) {
            pass(MS);
        }
    }
}

static void checks_with_ids_use_the_blocks_of_a_first_limit(void **state)
{
    (void)state;
    open_region(QUOTA("1000000"));
    load_with_retries(400);
    assert_int_equal(totals().blocks, 2);
    uint64_t coordinated = totals().coordinated;
    load_with_retries(500);
    assert_int_equal(totals().coordinated, coordinated);
    assert_int_equal(seen.admitted, 2 * seen.sent);
    uint64_t spent = seen.sent;
    assert_int_equal(peek_all(0), 1000000 - spent);
}

/* The first try is too large for a block and for its anchor, so it waits for the other owner's row without a hold. Its
 * retry fits the block and reaches the shard, where it finds the id pending. */
static void a_retry_is_answered_as_soon_as_its_first_try(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    for (uint32_t id = 0; id < 12; id++) {
        struct hr_params params = costing(1001);
        params.present |= BIT(ID) | BIT(ID_TTL_MS);
        params.id = (struct hr_span){(const char *)&id, sizeof(id)};
        params.id_ttl_ms = 20;
        uint64_t answered = seen.admitted + seen.denied;
        send(id % 3, HR_METHOD_CHECK, params);
        seen.sent--;
        params.cost = 1;
        send(id % 3, HR_METHOD_CHECK, params);
        pass(2 * MS);
        assert_int_equal(seen.admitted + seen.denied, answered + 2);
    }
}

static void a_sequential_caller_sees_every_unit(void **state)
{
    (void)state;
    open_region(QUOTA("1000000"));
    for (uint32_t i = 1; i <= 5000; i++) {
        assert_int_equal(ask(i % 3, costing(1))->rows[0].remaining, 1000000 - i);
        pass(200);
    }
    assert_int_equal(totals().issued, 0);
}

static void answers_are_exact_again_after_the_load(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    for (uint32_t i = 0; i < 800; i++) {
        uint64_t remaining = ask(i % 3, costing(1))->rows[0].remaining;
        assert_true(i < 520 || remaining == 1000000 - seen.admitted);
        pass(MS);
    }
    assert_int_equal(totals().blocks, 0);
}

static void callers_on_several_connections_keep_their_blocks_without_overlapping(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    const uint64_t coordinated = totals().coordinated;
    for (uint32_t i = 0; i < 400; i++) {
        seen.other_connection = i / 3 % 2;
        assert_true(ask(i % 3, costing(1))->allowed);
        pass(5 * MS);
    }
    assert_int_equal(totals().blocks, 2);
    assert_int_equal(totals().coordinated, coordinated);
}

static void a_quota_admits_all_of_its_units_before_it_denies(void **state)
{
    (void)state;
    open_hot(QUOTA("9000"));
    load(600);
    assert_int_equal(seen.admitted, 9000);
    assert_int_equal(seen.denied, 0);
    load(500);
    assert_int_equal(seen.admitted, 9000);
    assert_int_equal(seen.failed, 0);
    assert_int_equal(totals().denied, seen.denied);
}

static void a_request_that_needs_outstanding_units_waits_for_them(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, quota: 1000000/month}\n");
    assert_true(ask(find_holder(), costing(1000000 - seen.admitted))->allowed);
    assert_false(ask(0, costing(1))->allowed);
}

static void a_request_that_another_limit_denies_spends_no_block(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    uint64_t admitted = seen.admitted;
    for (uint32_t i = 0; i < 6; i++) { /* the same key twice: more than its burst, and less than a block */
        seen.sent = 0;
        admitted += ask(i % 3, costing(i == 0 ? 990 : 100))->allowed ? 990 : 0;
    }
    assert_int_equal(seen.denied, 5);
    assert_int_equal(peek_all(0), 1000000 - admitted);
}

/* The bucket stands full for long while blocks are out, and is then asked for everything at one instant. */
static void a_bucket_does_not_refill_outstanding_units(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, rate: 100000/s, burst: 20000}\n");
    pass(50 * MS);
    uint64_t before = seen.admitted;
    for (uint32_t i = 0; i < 3000; i++) {
        send(i % 3, HR_METHOD_CHECK, costing(10));
        pass(0);
    }
    assert_in_range((seen.admitted - before) * 10, 20000 - 900, 20000);
}

/* A call waits 1 s for another limit. When it is made, the bucket is asked for everything. */
static void blocks_leave_room_for_a_delayed_call(void **state)
{
    (void)state;
    for (uint64_t cost = 2000; cost <= 14000; cost += 12000) {
        open_hot("limits:\n  - {name: all, rate: 100000/s, burst: 20000}\n"
                 "  - {name: slow, key: [slow], rate: 1/s, cost: 1}\n");
        struct hr_params waiter = costing(cost);
        waiter.present |= BIT(MAX_WAIT_MS);
        waiter.max_wait_ms = 5000;
        waiter.attributes[waiter.attribute_count++] = (struct hr_attribute){HR_SPAN("slow"), HR_SPAN("a")};
        assert_int_equal(ask(0, waiter)->action, HR_ALLOW);
        pass(200 * MS);
        const int64_t delay_ms = ask(0, waiter)->delay_ms;
        assert_in_range(delay_ms, 700, 800);
        load((uint32_t)delay_ms);
        assert_int_equal(seen.denied, 0);
        assert_true(cost > 2000 || totals().blocks == 2);
        uint64_t before = seen.admitted;
        for (uint32_t i = 0; i < 3000; i++) {
            send(i % 3, HR_METHOD_CHECK, costing(10));
            pass(0);
        }
        assert_in_range((seen.admitted - before) * 10 + cost, 20000 - 1500, 20000 + 200);
        if (cost == 2000) {
            close_cluster(&cluster);
        }
    }
}

static void an_exhausted_counter_is_denied_without_its_owner(void **state)
{
    (void)state;
    open_hot(BUCKET("rate: 10/s, burst: 10"));
    uint64_t coordinated = totals().coordinated, admitted = seen.admitted;
    load(1000);
    assert_in_range(seen.admitted - admitted, 9, 11);
    assert_in_range(totals().coordinated - coordinated, 1, 100);
    assert_int_equal(seen.failed, 0);
    const struct hr_response_decision *denial = ask(find_holder(), costing(2));
    assert_false(denial->allowed);
    assert_in_range(denial->retry_after_ms, 100, 203);
    pass((uint64_t)denial->retry_after_ms * MS);
    assert_true(ask(find_holder(), costing(2))->allowed);
}

/* The holder has not heard of the charge, so it sends the owner a cost that does not fit. */
static void a_cost_that_the_owner_denies_leaves_room_for_a_smaller_one(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, rate: 200/s, burst: 10}\n");
    pass(26 * MS);
    send(find_owner(), HR_METHOD_CHARGE, (struct hr_params){.present = BIT(COST), .cost = 2});
    assert_false(ask(find_holder(), costing(5))->allowed);
    assert_true(ask(find_holder(), costing(3))->allowed);
}

static void a_cost_in_flight_leaves_room_for_a_smaller_one(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, rate: 200/s, burst: 10}\n");
    pass(26 * MS);
    send(find_owner(), HR_METHOD_CHARGE, (struct hr_params){.present = BIT(COST), .cost = 2});
    uint64_t admitted = seen.admitted, denied = seen.denied;
    send(find_holder(), HR_METHOD_CHECK, costing(5));
    send(find_holder(), HR_METHOD_CHECK, costing(3));
    pass(MS);
    assert_int_equal(seen.admitted - admitted, 1);
    assert_int_equal(seen.denied - denied, 1);
}

static void a_holder_counts_all_of_an_admitted_cost(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, rate: 200/s, burst: 10}\n");
    pass(26 * MS);
    assert_true(ask(find_holder(), costing(5))->allowed);
    uint64_t coordinated = totals().coordinated;
    assert_false(ask(find_holder(), costing(2))->allowed);
    assert_int_equal(totals().coordinated, coordinated);
}

static void a_reset_or_a_refund_ends_local_denials(void **state)
{
    (void)state;
    open_hot(QUOTA("100"));
    send(find_holder(), HR_METHOD_REFUND, (struct hr_params){.present = BIT(COST), .cost = 9});
    pass(MS);
    load(400);
    assert_int_equal(seen.admitted, 109);
    assert_int_equal(totals().blocks, 2);
    send(find_holder(), HR_METHOD_RESET, reset_of_all());
    pass(MS);
    load(1);
    assert_int_equal(seen.admitted, 118);
}

static void a_reset_takes_blocks_back_first(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    send(find_holder(), HR_METHOD_RESET, reset_of_all());
    pass(MS);
    load(5);
    assert_int_equal(peek_all(1), 1000000 - 45);
}

static void a_lowered_limit_takes_blocks_back(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    struct hr_limit limits[] = {cluster.limits[0], cluster.limits[1]};
    struct hr_limit_set set;
    size_t bytes = hr_limit_set_bytes(limits, COUNT(limits));
    void *memory = test_malloc(bytes);
    limits[0].rule.capacity = seen.admitted + 5;
    assert_int_equal(hr_limit_set_build(&set, limits, COUNT(limits), memory, bytes), HR_OK);
    assert_int_equal(hr_core_load(cluster.cores[find_owner()], &set, cluster.now), HR_OK);
    pass(1);
    load(300);
    assert_int_equal(seen.admitted, limits[0].rule.capacity);
    test_free(memory);
}

/* The owner loads first. The blocks come back while its counter is dormant, or only after the rollback. */
static void a_rollback_loses_no_unspent_units(void **state)
{
    static const struct hr_limit_set no_limits;
    static const char *const files[] = {QUOTA("1000000"), BUCKET("rate: 1/24h, burst: 1000000"),
                                        BUCKET("rate: 1000000/24h, algorithm: fixed_window")};
    for (size_t i = 0; i < 2 * COUNT(files); i++) {
        if (i > 0) {
            close_region(state);
        }
        open_hot(files[i / 2]);
        uint32_t owner = find_owner();
        assert_int_equal(hr_core_load(cluster.cores[owner], &no_limits, cluster.now), HR_OK);
        if (i % 2 == 0) {
            pass(50 * MS);
        }
        assert_int_equal(hr_core_load(cluster.cores[owner], &cluster.set, cluster.now), HR_OK);
        pass(50 * MS);
        assert_int_equal(peek_all(owner), 1000000 - seen.admitted);
    }
}

/* The cluster starts 10 s before midnight. */
static void no_block_outlives_its_period(void **state)
{
    (void)state;
    open_region("limits:\n  - {name: all, quota: 1000000/day}\n");
    pass(9500 * MS);
    load(499);
    pass(MS);
    assert_true(totals().issued > 0);
    load(500);
    assert_int_equal(peek_all(0), 1000000 - 4500);
}

static void the_units_of_a_silent_holder_come_back_late(void **state)
{
    (void)state;
    open_hot("limits:\n  - {name: all, quota: 1000000/month}\n");
    uint32_t holder = find_holder(), owner = find_owner();
    cluster.is_mute[holder] = true;
    assert_in_range(peek_all(owner), 1000000 - seen.admitted - 1200, 1000000 - seen.admitted - 1);
    cluster.is_mute[holder] = false;
    pass(200 * MS);
    assert_int_equal(peek_all(owner), 1000000 - seen.admitted);
    assert_int_equal(totals().lost, 0);
}

static void leave(uint32_t index)
{
    for (uint32_t ms = 0; !hr_core_leave(cluster.cores[index], cluster.now); ms++) {
        assert_in_range(ms, 0, 20000);
        pass(MS);
    }
    pass(MS);
    cluster.is_mute[index] = cluster.is_deaf[index] = true;
    assert_int_equal(peek_all((index + 1) % 3), 1000000 - seen.admitted);
}

static void a_holder_that_stops_loses_nothing(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    leave(find_holder());
}

static void an_owner_that_stops_loses_nothing(void **state)
{
    (void)state;
    open_hot(QUOTA("1000000"));
    leave(find_owner());
}

static void reserved_counters_are_never_hot(void **state)
{
    (void)state;
    open_region(BUCKET("rate: 1000000/s, durability: reserved"));
    load(400);
    assert_int_equal(totals().issued, 0);
}

/* A limit by cost has no prepared counters, so with it the blocks are spent by a two-phase commit. */
#define BY_COST "  - {name: costly, key: [key], rate: 1000/s, cost: 1}\n"

static void a_block_warns_by_its_level(void **state)
{
    static const char *const files[] = {BUCKET("quota: 100000/month, warn_at: [10%, 12%], audit: true"),
                                        BUCKET("quota: 100000/month, warn_at: [10%, 12%]") BY_COST,
                                        BUCKET("quota: 100000/month, warn_left: [90k, 88k], audit: true"),
                                        BUCKET("quota: 100000/month, warn_left: [90k, 88k]") BY_COST};
    for (uint32_t i = 0; i < COUNT(files); i++) {
        open_hot(files[i]);
        while (seen.admitted < 13000) {
            load(1);
            const struct hr_response_decision *answer = ask(find_holder(), costing(1));
            assert_int_equal(answer->warning, answer->rows[0].remaining <= 90000);
            assert_int_equal(answer->warning_percent, answer->rows[0].remaining <= 88000 ? 12 : answer->warning * 10);
            assert_true(answer->warning ? seen.admitted > 8000 : seen.admitted < 11000);
        }
        assert_int_equal(totals().blocks, 2);
        (void)close_region(state);
    }
}

static void a_denial_by_a_block_has_jitter(void **state)
{
    (void)state;
    open_hot(BUCKET("rate: 1/h, burst: 10, jitter: 50%"));
    uint64_t coordinated = totals().coordinated, long_waits = 0;
    for (uint32_t i = 0; i < 100; i++) {
        int64_t wait_ms = ask(find_holder(), costing(1))->retry_after_ms;
        assert_in_range(wait_ms, 3599000, 5401000);
        long_waits += wait_ms > 4500000;
    }
    assert_in_range(long_waits, 30, 70);
    assert_int_equal(totals().coordinated, coordinated);
}

/* The usage of the first limit, which has no key, at the node that counts the most. */
static uint64_t used_by_all(void)
{
    static struct hr_decision reading;
    const struct hr_request request = {.limit_count = 1, .limits = &HR_SPAN("all")};
    uint64_t most = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(cluster.cores[i]));
        assert_int_equal(hr_limiter_read(limiter, &request, cluster.now, &reading), HR_OK);
        most = hr_max(most, reading.rows[0].used);
    }
    return most;
}

static void the_block_of_a_shadow_limit_counts_and_denies_nothing(void **state)
{
    static const char *const files[] = {BUCKET("quota: 9000/month, mode: shadow"),
                                        BUCKET("quota: 9000/month, mode: shadow") BY_COST};
    for (uint32_t i = 0; i < COUNT(files); i++) {
        open_hot(files[i]);
        load(1100);
        assert_int_equal(seen.admitted, seen.sent);
        assert_false(seen.last.rows[0].allowed);
        assert_int_equal(totals().admitted, 9000);
        assert_int_equal(totals().denied, seen.sent - 9000);
        pass(500 * MS);
        assert_int_equal(used_by_all(), seen.sent);
        (void)close_region(state);
    }
}

/* --- quotas that keys share --- */

#define PLANS(fields) "limits:\n" PER_KEY "  - {name: org, key: [org], " fields "}\n"
#define TIERS "overrides: [{when: {plan: pro}, quota: 2000000/month}, {when: {plan: big}, quota: 3000000/month}]"
#define FULL_PLAN PLANS("quota: 10/month, cost: 3, anchor_day: {from: day}, " TIERS)
#define BILLED_PLAN PLANS("quota: 10/month, cost: 3, anchor_day: {from: day}, keep_previous: true, " TIERS)

static struct hr_params of_org(uint32_t org, const char *plan, const char *day)
{
    static char name[16];
    struct hr_params params = costing(1);
    (void)snprintf(name, sizeof(name), "o%u", org);
    params.attributes[0] = (struct hr_attribute){HR_SPAN("org"), hr_span_of(name)};
    params.attributes[1] = (struct hr_attribute){HR_SPAN("plan"), hr_span_of(plan)};
    params.attributes[2] = (struct hr_attribute){HR_SPAN("day"), hr_span_of(day)};
    params.attribute_count = 3;
    return params;
}

/* Five concurrent checks each millisecond. The organizations take turns, so none has two in flight. The next day is the
 * 15th. */
static void load_orgs(uint32_t ms)
{
    for (uint32_t i = 0; i < 5 * ms; i++) {
        uint32_t org = seen.turn++ % ORGS;
        seen.of_org[org]++;
        send((uint32_t)hr_rng_below(&cluster.rng, 3), HR_METHOD_CHECK, of_org(org, "pro", "15"));
        if (i % 5 == 4) {
            pass(0);
            pass(MS);
        }
    }
}

static void open_shared(const char *limits)
{
    open_region(limits);
    load_orgs(3000);
    assert_in_range(totals().blocks, 2 * ORGS * 9 / 10, 2 * ORGS);
}

/* The usage at the node that counts the most. */
static struct hr_row usage_of(uint32_t org)
{
    static struct hr_decision reading;
    const struct hr_params params = of_org(org, "pro", "15");
    const struct hr_request request = {
        .attributes = params.attributes, .attribute_count = 2, .limit_count = 1, .limits = &HR_SPAN("org")};
    struct hr_row most = {0};
    for (uint32_t i = 0; i < CORES_MAX; i++) {
        struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(cluster.cores[i]));
        for (uint32_t ms = 0; hr_limiter_read(limiter, &request, cluster.now, &reading) != HR_OK; ms++) {
            assert_in_range(ms, 0, 270);
            pass(MS);
        }
        if (reading.rows[0].used + reading.rows[0].previous > most.used + most.previous) {
            most = reading.rows[0];
        }
    }
    return most;
}

static void assert_exact_usage(uint64_t cost)
{
    for (uint32_t org = 0; org < ORGS; org++) {
        const struct hr_row row = usage_of(org);
        assert_int_equal(row.used, cost * seen.of_org[org]);
        assert_false(hr_row_is_estimate(&row));
    }
    assert_int_equal(seen.failed, 0);
}

static void the_usual_plans_are_decided_by_blocks(void **state)
{
    static const struct {
        const char *file;
        uint64_t cost;
    } plans[] = {{PLANS("quota: 2000000/month"), 1},
                 {PLANS("quota: 10/month, warn_at: 50%, " TIERS), 1},
                 {PLANS("quota: 2000000/month, cost: {from: day}"), 15},
                 {PLANS("quota: 2000000/month, anchor_day: 20"), 1},
                 {PLANS("quota: 2000000/month, anchor_day: {from: day}"), 1},
                 {FULL_PLAN, 3}};
    for (size_t i = 0; i < COUNT(plans); i++) {
        open_shared(plans[i].file);
        uint64_t issued = totals().issued;
        load_orgs(1000);
        assert_in_range((totals().issued - issued) / plans[i].cost, 3000, 4000); /* a third is at the owner anyway */
        pass(250 * MS);
        for (uint32_t org = 0; org < ORGS; org++) {
            const struct hr_response_decision *answer = ask(org % 3, of_org(org, "pro", "15"));
            assert_int_equal(answer->rows[1].limit, 2000000);
            assert_int_equal(answer->rows[1].remaining, 2000000 - ++seen.of_org[org] * plans[i].cost);
            assert_false(answer->warning);
        }
        assert_int_equal(seen.denied, 0);
        assert_exact_usage(plans[i].cost);
        (void)close_region(state);
    }
}

/* The first organizations have blocks out when their other keys fall silent. The last ones never have a second key. */
static void a_lone_caller_in_a_busy_region_sees_every_unit(void **state)
{
    (void)state;
    open_shared(FULL_PLAN);
    pass(250 * MS);
    for (uint32_t i = 1; i <= 100; i++) {
        for (uint32_t k = 0; k < 12; k++) {
            uint64_t sent = seen.sent, before = k < 6 ? seen.of_org[k] : 0;
            seen.sent = k;
            const struct hr_params params = of_org(k < 6 ? k : ORGS + k, "pro", "15");
            assert_int_equal(ask(i % 3, params)->rows[1].remaining, 2000000 - 3 * (before + i));
            seen.sent = sent;
        }
        seen.turn = 6;
        load_orgs(30);
    }
}

static void a_sequential_caller_with_a_pool_of_connections_gets_no_block(void **state)
{
    (void)state;
    open_region(FULL_PLAN);
    for (uint32_t i = 1; i <= 7500; i++) {
        seen.other_connection = i / 3 % 2;
        assert_int_equal(ask(i % 3, of_org(0, "pro", "15"))->rows[1].remaining, 2000000 - 3 * i);
        pass(200);
    }
    assert_int_equal(totals().blocks, 0);
}

static void a_sequential_caller_with_many_keys_gets_no_block(void **state)
{
    (void)state;
    open_region(FULL_PLAN);
    for (uint32_t i = 1; i <= 15000; i++) {
        assert_int_equal(ask(i % 3, of_org(0, "pro", "15"))->rows[1].remaining, 2000000 - 3 * i);
        pass(200);
    }
    assert_int_equal(totals().issued, 0);
}

static void adjust(uint32_t org, enum hr_method method, const char *plan, uint64_t cost)
{
    struct hr_params params = of_org(org, plan, "15");
    params.present = BIT(COST) | BIT(LIMITS);
    params.cost = cost;
    params.limits[params.limit_count++] = HR_SPAN("org");
    send(org % 3, method, params);
    pass(MS);
}

static void a_shared_quota_is_exact_near_its_limit(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 10/month, " TIERS));
    for (uint32_t org = 0; org < ORGS; org++) {
        adjust(org, HR_METHOD_REFUND, "pro", 10);
        adjust(org, HR_METHOD_CHARGE, "pro", 2000000 - seen.of_org[org] - 30);
    }
    uint64_t admitted = seen.admitted;
    load_orgs(40 * ORGS / 5);
    assert_int_equal(seen.denied, 0);
    load_orgs(200);
    assert_int_equal(seen.admitted - admitted, 40 * ORGS);
}

static void a_block_is_only_for_its_tier(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 10/month, " TIERS));
    for (uint32_t org = 0; org < 20; org++) {
        assert_false(ask(0, of_org(org, "free", "15"))->allowed);
        adjust(org + 20, HR_METHOD_CHARGE, "big", 2000000);
        assert_false(ask(0, of_org(org + 20, "pro", "15"))->allowed);
    }
}

static void unspent_units_follow_a_new_anchor_day(void **state)
{
    (void)state;
    open_shared(FULL_PLAN);
    for (uint32_t org = 0; org < ORGS; org++) {
        assert_true(ask(0, of_org(org, "pro", "20"))->allowed);
        seen.of_org[org]++;
    }
    pass(8000 * MS);
    assert_exact_usage(3);
}

static void unspent_units_follow_a_new_calendar(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 2000000/month"));
    struct hr_limit limits[] = {cluster.limits[0], cluster.limits[1]};
    struct hr_limit_set set;
    size_t bytes = hr_limit_set_bytes(limits, COUNT(limits));
    void *memory = test_malloc(bytes);
    limits[1].rule.unit = HR_DAY;
    assert_int_equal(hr_limit_set_build(&set, limits, COUNT(limits), memory, bytes), HR_OK);
    for (uint32_t i = 0; i < 2 * CORES_MAX; i++) {
        assert_int_equal(hr_core_load(cluster.cores[i % CORES_MAX], i < CORES_MAX ? &set : &cluster.set, cluster.now),
                         HR_OK);
        pass(20 * MS);
    }
    assert_exact_usage(1);
    test_free(memory);
}

/* Nine concurrent checks each millisecond, all of one organization. The first `orgs` take turns. */
static void load_in_bursts(uint32_t orgs, uint32_t ms)
{
    for (uint32_t i = 0; i < ms; i++) {
        for (uint32_t k = 0; k < 9; k++) {
            seen.of_org[i % orgs]++;
            send(k % 3, HR_METHOD_CHECK, of_org(i % orgs, "pro", "15"));
        }
        pass(0);
        pass(MS);
    }
}

static void the_previous_period_has_no_unspent_units(void **state)
{
    (void)state;
    open_region(BILLED_PLAN);
    pass(7000 * MS);
    load_in_bursts(HOT_ORGS, 2990);
    assert_int_equal(totals().blocks, 2 * HOT_ORGS);
    load_in_bursts(HOT_ORGS, 10);
    memset(seen.of_org, 0, sizeof(seen.of_org));
    load_in_bursts(HOT_ORGS, 400);
    assert_exact_usage(3);
    for (uint32_t org = 0; org < HOT_ORGS; org++) {
        assert_int_equal(usage_of(org).previous, 3 * 3000 * 9 / HOT_ORGS);
    }
}

static void a_billed_quota_gets_no_shared_blocks(void **state)
{
    (void)state;
    open_region(BILLED_PLAN);
    load_orgs(3000);
    assert_int_equal(totals().issued, 0);
    load_in_bursts(ORGS, 2000); /* 15 a second at each node, which makes another quota hot on so busy a worker */
    assert_int_equal(totals().issued, 0);
    assert_exact_usage(3);
}

/* The nodes that have not reloaded go on asking, as those of an older release do. */
static void an_owner_takes_shared_blocks_back_when_a_quota_becomes_billed(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 10/month, " TIERS));
    struct hr_limit limits[] = {cluster.limits[0], cluster.limits[1]};
    struct hr_limit_set set;
    size_t bytes = hr_limit_set_bytes(limits, COUNT(limits));
    void *memory = test_malloc(bytes);
    limits[1].keep_previous = true;
    assert_int_equal(hr_limit_set_build(&set, limits, COUNT(limits), memory, bytes), HR_OK);
    assert_int_equal(hr_core_load(cluster.cores[0], &set, cluster.now), HR_OK);
    load_orgs(300);
    const struct hr_grantor *grantor = &cluster.cores[0]->hot->grantor;
    const uint64_t issued = grantor->counts.issued;
    load_orgs(1000);
    assert_int_equal(grantor->held_count, 0);
    assert_int_equal(grantor->counts.issued, issued);
    assert_true(cluster.cores[1]->hot->grantor.held_count > 0);
    assert_exact_usage(1);
    assert_int_equal(hr_core_load(cluster.cores[0], &cluster.set, cluster.now), HR_OK);
    test_free(memory);
}

/* Longer than a grant lasts. */
static void miss_renewals(void)
{
    cluster.is_mute[0] = cluster.is_deaf[0] = true;
    pass(300 * MS);
    cluster.is_mute[0] = cluster.is_deaf[0] = false;
}

static void shared_blocks_that_lapse_come_back_without_requests(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 2000000/month"));
    const uint64_t blocks = totals().blocks;
    miss_renewals();
    assert_true(totals().blocks < blocks / 2);
    pass(130 * MS);
    assert_int_equal(totals().blocks, blocks);

    const uint64_t coordinated = totals().coordinated;
    load_orgs(200);
    assert_in_range(totals().coordinated - coordinated, 0, 100);
    assert_exact_usage(1);
}

static void a_block_that_lapsed_before_a_reload_stays_closed(void **state)
{
    (void)state;
    open_shared(FULL_PLAN);
    miss_renewals();
    assert_int_equal(hr_core_load(cluster.cores[0], &cluster.set, cluster.now), HR_OK);
    pass(130 * MS);
    assert_int_equal(hr_core_hot_counts(cluster.cores[0]).blocks, 0);
    assert_exact_usage(3);
}

static void a_lost_node_costs_at_most_a_hundredth_and_is_marked(void **state)
{
    (void)state;
    open_shared(PLANS("quota: 4000/month"));
    cluster.is_mute[0] = cluster.is_deaf[0] = true;
    pass(11000 * MS);
    assert_true(totals().lost > 0);
    for (uint32_t org = 0; org < ORGS; org++) {
        const struct hr_row row = usage_of(org);
        assert_in_range(row.used, seen.of_org[org], seen.of_org[org] + (hr_row_is_estimate(&row) ? 40 : 0));
    }
}

#define TEST(name) cmocka_unit_test_teardown(name, close_region)

/* The large check fits no block, so it needs a hold at each owner. */
static void a_hold_on_a_counter_with_room_needs_no_coordinator(void **state)
{
    (void)state;
    open_region("limits:\n  - {name: a, quota: 1000000/month}\n  - {name: b, quota: 1000000/month}\n"
                "  - {name: c, quota: 1000000/month}\n  - {name: d, quota: 1000000/month}\n");
    load(800);
    const uint32_t owner = find_owner();
    assert_true(hr_core_hot_counts(cluster.cores[owner]).blocks > 0);
    send(owner, HR_METHOD_CHECK, costing(50000));
    cluster_take_answers(&cluster, owner, note_answer);
    assert_int_equal(hr_holds_open_count(hr_core_holds(cluster.cores[owner])), 1);

    const uint64_t admitted = seen.admitted;
    send(owner, HR_METHOD_CHECK, costing(1));
    assert_int_equal(seen.admitted, admitted + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(requests_under_a_hot_counter_need_no_hold),
        TEST(checks_with_ids_use_the_blocks_of_a_first_limit),
        TEST(a_retry_is_answered_as_soon_as_its_first_try),
        TEST(a_sequential_caller_sees_every_unit),
        TEST(answers_are_exact_again_after_the_load),
        TEST(callers_on_several_connections_keep_their_blocks_without_overlapping),
        TEST(a_quota_admits_all_of_its_units_before_it_denies),
        TEST(a_request_that_needs_outstanding_units_waits_for_them),
        TEST(a_request_that_another_limit_denies_spends_no_block),
        TEST(a_bucket_does_not_refill_outstanding_units),
        TEST(blocks_leave_room_for_a_delayed_call),
        TEST(an_exhausted_counter_is_denied_without_its_owner),
        TEST(a_cost_that_the_owner_denies_leaves_room_for_a_smaller_one),
        TEST(a_cost_in_flight_leaves_room_for_a_smaller_one),
        TEST(a_holder_counts_all_of_an_admitted_cost),
        TEST(a_reset_or_a_refund_ends_local_denials),
        TEST(a_reset_takes_blocks_back_first),
        TEST(a_lowered_limit_takes_blocks_back),
        TEST(a_rollback_loses_no_unspent_units),
        TEST(no_block_outlives_its_period),
        TEST(the_units_of_a_silent_holder_come_back_late),
        TEST(a_holder_that_stops_loses_nothing),
        TEST(an_owner_that_stops_loses_nothing),
        TEST(reserved_counters_are_never_hot),
        cmocka_unit_test(a_block_warns_by_its_level),
        TEST(a_denial_by_a_block_has_jitter),
        cmocka_unit_test(the_block_of_a_shadow_limit_counts_and_denies_nothing),
        cmocka_unit_test(the_usual_plans_are_decided_by_blocks),
        TEST(a_lone_caller_in_a_busy_region_sees_every_unit),
        TEST(a_sequential_caller_with_a_pool_of_connections_gets_no_block),
        TEST(a_sequential_caller_with_many_keys_gets_no_block),
        TEST(a_shared_quota_is_exact_near_its_limit),
        TEST(a_block_is_only_for_its_tier),
        TEST(unspent_units_follow_a_new_anchor_day),
        TEST(unspent_units_follow_a_new_calendar),
        TEST(the_previous_period_has_no_unspent_units),
        TEST(a_billed_quota_gets_no_shared_blocks),
        TEST(an_owner_takes_shared_blocks_back_when_a_quota_becomes_billed),
        TEST(shared_blocks_that_lapse_come_back_without_requests),
        TEST(a_block_that_lapsed_before_a_reload_stays_closed),
        TEST(a_lost_node_costs_at_most_a_hundredth_and_is_marked),
        TEST(a_hold_on_a_counter_with_room_needs_no_coordinator),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
