/* Cores of one region on a virtual network, with all their protocols: sealed packets are all that passes between them.
 * Nothing here sleeps; schedules follow from a seed. */
#include "base/minmax.h"
#include "limiter/override/override_table.h"
#include "node/core/core_state.h"
#include "region/fallback/journal.h"
#include "storage/format/segment.h"
#include "tests/lib/cluster.h"

#define MS(n) ((n) * HR_NS_PER_MS)
#define REQUESTS_MAX 8192

static void configure(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    config->shard.node = hr_span_of(cluster->nodes[index].name);
    config->self.incarnation = cluster->nodes[index].boots;
}

static struct cluster *open_cluster_with(uint64_t seed, uint32_t count, const struct hr_limit *limits,
                                         uint32_t limit_count, bool saves)
{
    struct cluster *cluster = malloc(sizeof(*cluster));
    assert_non_null(cluster);
    cluster_init(cluster, count, (struct hr_rng){seed}, 1700000000);
    cluster_set_limits(cluster, limits, limit_count);
    cluster->config.shard.sizes = (struct hr_limiter_sizes){.counters_max = 1024,
                                                            .leases_max = 64,
                                                            .log_blocks_max = 64,
                                                            .limits_max = 8,
                                                            .reserves_max = 64,
                                                            .saves = saves};
    cluster->config.calls_max = 1024;
    cluster->configure = configure;
    cluster->store_ns = MS(5);
    cluster->store_fails = true;
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(cluster->nodes[i].name, sizeof(cluster->nodes[i].name), "eu-%u", i + 1);
        cluster_boot(cluster, i);
    }
    return cluster;
}

static struct cluster *open_cluster(uint64_t seed, uint32_t count, const struct hr_limit *limits, uint32_t limit_count)
{
    return open_cluster_with(seed, count, limits, limit_count, false);
}

static void close_cluster(struct cluster *cluster)
{
    cluster_deinit(cluster);
    free(cluster);
}

static uint32_t ask(struct cluster *cluster, uint32_t node, enum hr_method method, const struct hr_params *params)
{
    uint32_t number = cluster_ask(cluster, node, method, cluster_encode(params));
    (void)cluster_drain(cluster, node);
    return number;
}

static void params_of(const char *const *names, const char *const *values, uint32_t count, struct hr_params *params)
{
    *params = (struct hr_params){.cost = 1, .detail = true, .attribute_count = count};
    params->present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST);
    for (uint32_t i = 0; i < count; i++) {
        params->attributes[i] = (struct hr_attribute){hr_span_of(names[i]), hr_span_of(values[i])};
    }
}

static const char *const user_name[] = {"user"}, *const ann[] = {"ann"};
static const char *const three_names[] = {"user", "plan", "route"}, *const three_values[] = {"ann", "pro", "/a"};

static uint32_t check_user(struct cluster *cluster, uint32_t node)
{
    static struct hr_params params;
    params_of(user_name, ann, 1, &params);
    return ask(cluster, node, HR_METHOD_CHECK, &params);
}

/* Touches three limits, whose counters have owners of their own. */
static uint32_t check_three(struct cluster *cluster, uint32_t node, const char *id)
{
    static struct hr_params params;
    params_of(three_names, three_values, 3, &params);
    if (id != NULL) {
        params.id = hr_span_of(id);
        params.present |= HR_PARAM_BIT(HR_PARAM_ID);
    }
    return ask(cluster, node, HR_METHOD_CHECK, &params);
}

static const struct hr_span user_key = {"user", 4}, plan_key = {"plan", 4}, route_key = {"route", 5};

static struct hr_limit limit_of(const char *name, const struct hr_span *key, struct hr_rule rule)
{
    return (struct hr_limit){.name = hr_span_of(name), .key = key, .key_count = 1, .rule = rule};
}

static struct hr_rule quota_of(uint64_t n)
{
    return (struct hr_rule){.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = n};
}

static struct cluster *open_quotas(uint64_t seed, uint32_t nodes, uint64_t user_n, uint64_t other_n)
{
    const struct hr_limit limits[] = {
        limit_of("user", &user_key, quota_of(user_n)),
        limit_of("plan", &plan_key, quota_of(other_n)),
        limit_of("route", &route_key, quota_of(other_n)),
    };
    return open_cluster(seed, nodes, limits, COUNT(limits));
}

/* Runs until the region has settled: each node knows all, and each partition has an owner who answers. */
static void settle(struct cluster *cluster)
{
    for (uint32_t i = 0; i < 100; i++) {
        uint32_t held = 0, live = 0;
        cluster_run(cluster, MS(200));
        for (uint32_t n = 0; n < cluster->count; n++) {
            if (cluster->cores[n] != NULL) {
                held += hr_ownership_counts(hr_core_ownership(cluster->cores[n]), cluster->now.steady).held;
                live++;
            }
        }
        uint32_t most = 0;
        for (uint32_t n = 0; n < cluster->count; n++) {
            if (cluster->cores[n] != NULL) {
                uint32_t own = hr_ownership_counts(hr_core_ownership(cluster->cores[n]), cluster->now.steady).held;
                most = hr_max(most, own);
            }
        }
        if (held == HR_PARTITIONS && (live == 1 || most < HR_PARTITIONS * 3 / 4)) {
            cluster_run(cluster, MS(200));
            return;
        }
    }
    fail_msg("the region does not settle");
}

/* --- tests --- */

static void a_node_that_is_alone_answers_at_once_and_writes_nothing(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(1, 1, 5, 5);
    struct hr_packet packet;
    uint32_t allowed = 0;
    for (int i = 0; i < 8; i++) {
        uint32_t number = check_user(cluster, 0);
        assert_true(cluster->requests[number].answers > 0);
        allowed += cluster->requests[number].allowed;
    }
    assert_int_equal(allowed, 5);
    assert_false(hr_core_next_packet(cluster->cores[0], cluster->now, &packet));
    assert_true(hr_core_leave(cluster->cores[0], cluster->now));
    close_cluster(cluster);
}

static void a_region_admits_exactly_the_limit(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct cluster *cluster = open_quotas(seed, 3, 100, 100);
        uint32_t allowed = 0, degraded = 0;
        settle(cluster);
        for (uint32_t i = 0; i < 300; i++) {
            (void)check_user(cluster, i % 3);
            if (i % 5 == 0) {
                cluster_run(cluster, MS(1));
            }
        }
        cluster_run(cluster, MS(100));
        for (uint32_t i = 0; i < 300; i++) {
            assert_int_equal(cluster->requests[i].answers, 1);
            allowed += cluster->requests[i].allowed;
            degraded += cluster->requests[i].degraded;
        }
        if (allowed != 100 || degraded != 0) {
            fail_msg("seed %llu: %u allowed, %u degraded", (unsigned long long)seed, allowed, degraded);
        }
        close_cluster(cluster);
    }
}

static uint64_t sent_by(const struct cluster *cluster, uint32_t node)
{
    return hr_router_counts(hr_core_router(cluster->cores[node])).sent;
}

static uint64_t messages_of(const struct cluster *cluster)
{
    uint64_t messages = 0;
    for (uint32_t i = 0; i < cluster->count; i++) {
        messages += hr_router_counts(hr_core_router(cluster->cores[i])).messages;
    }
    return messages;
}

/* A node that sends ann's requests on. */
static uint32_t not_owner(struct cluster *cluster)
{
    uint64_t sent = sent_by(cluster, 0);
    (void)check_user(cluster, 0);
    cluster_run(cluster, MS(20));
    return sent_by(cluster, 0) > sent ? 0 : 1;
}

/* As a connection does that reads many requests at once: they are prepared in groups, and nothing is sent before all
 * have been served. */
static void ask_together(struct cluster *cluster, uint32_t node, const struct hr_params *params, uint32_t count)
{
    const struct hr_span encoded = cluster_encode(params);
    for (uint32_t done = 0; done < count; done += HR_TOGETHER_MAX) {
        struct hr_call calls[HR_TOGETHER_MAX];
        for (uint32_t i = 0; i < HR_TOGETHER_MAX; i++) {
            calls[i] = (struct hr_call){
                .connection = 1, .msgid = cluster->request_count++, .method = HR_METHOD_CHECK, .params = encoded};
        }
        hr_core_prepare(cluster->cores[node], calls, HR_TOGETHER_MAX);
        for (uint32_t i = 0; i < HR_TOGETHER_MAX; i++) {
            struct hr_packer out = {.at = cluster->frame, .room = sizeof(cluster->frame)};
            enum hr_served served = hr_core_serve(cluster->cores[node], &calls[i], cluster->now, &out);
            assert_int_equal(served, HR_SERVED_WAITING);
        }
    }
    (void)cluster_drain(cluster, node);
}

/* All messages of a turn to one node leave in one write (peer_uv.h): so these are the writes between the two. */
static void a_batch_of_64_for_another_node_takes_one_message_each_way(void **state)
{
    (void)state;
    static struct hr_params params;
    struct cluster *cluster = open_quotas(21, 3, 1000, 1000);
    settle(cluster);
    uint32_t node = not_owner(cluster), first = cluster->request_count;
    uint64_t messages = messages_of(cluster);
    params_of(user_name, ann, 1, &params);
    ask_together(cluster, node, &params, 64);
    cluster_run(cluster, MS(20));
    assert_int_equal(messages_of(cluster), messages + 2);
    for (uint32_t i = 0; i < 64; i++) {
        const struct request *request = &cluster->requests[first + i];
        if (request->answers != 1 || !request->allowed || request->degraded || request->remaining != 998 - i) {
            fail_msg("request %u: %u answers, %llu left", i, request->answers, (unsigned long long)request->remaining);
        }
    }
    close_cluster(cluster);
}

/* How many of two checks of ann a node admits at once. */
static uint32_t admitted_at_once(struct cluster *cluster, uint32_t node)
{
    static struct hr_params params;
    char bytes[256];
    struct hr_call calls[2];
    struct hr_packer encoded = {.at = bytes, .room = sizeof(bytes)};
    struct hr_packer out = {.at = cluster->frame, .room = sizeof(cluster->frame)};
    params_of(user_name, ann, 1, &params);
    params.detail = false;
    params.present |= HR_PARAM_BIT(HR_PARAM_DETAIL);
    hr_params_encode(&params, &encoded);
    for (uint32_t i = 0; i < 2; i++) {
        calls[i] = (struct hr_call){.method = HR_METHOD_CHECK, .params = hr_packer_bytes(&encoded)};
    }
    hr_core_prepare(cluster->cores[node], calls, 2);
    return hr_core_admit(cluster->cores[node], calls, 2, cluster->now, &out);
}

/* A region that limits users by a bucket of 100. */
static struct cluster *open_bucket(uint64_t seed)
{
    const struct hr_rule bucket = {
        .algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 1, .period_ns = HR_S_PER_DAY * HR_NS_PER_S};
    const struct hr_limit limit = limit_of("user", &user_key, bucket);
    struct cluster *cluster = open_cluster(seed, 3, &limit, 1);
    settle(cluster);
    return cluster;
}

static void a_node_admits_at_once_only_by_counters_of_its_own(void **state)
{
    (void)state;
    struct cluster *cluster = open_bucket(8);
    uint32_t other = not_owner(cluster), admitted = 0;
    for (uint32_t i = 0; i < 3; i++) {
        uint32_t here = admitted_at_once(cluster, i);
        assert_true(i != other || here == 0);
        admitted += here;
    }
    assert_int_equal(admitted, 2);
    uint32_t last = check_user(cluster, other);
    cluster_run(cluster, MS(20));
    assert_int_equal(cluster->requests[last].remaining, 100 - 1 - 2 - 1);
    close_cluster(cluster);
}

/* Checks of ann that came together: every third asks for detail. */
static void prepare_together(struct hr_core *core, struct hr_call *calls)
{
    static char bytes[HR_TOGETHER_MAX][64];
    static struct hr_params params;
    params_of(user_name, ann, 1, &params);
    params.present |= HR_PARAM_BIT(HR_PARAM_DETAIL);
    for (uint32_t i = 0; i < HR_TOGETHER_MAX; i++) {
        struct hr_packer encoded = {.at = bytes[i], .room = sizeof(bytes[i])};
        params.detail = i % 3 == 2;
        hr_params_encode(&params, &encoded);
        calls[i] = (struct hr_call){.msgid = i, .method = HR_METHOD_CHECK, .params = hr_packer_bytes(&encoded)};
    }
    hr_core_prepare(core, calls, HR_TOGETHER_MAX);
}

static void what_a_node_does_not_admit_at_once_is_served_in_its_turn(void **state)
{
    (void)state;
    struct cluster *cluster = open_bucket(8);
    struct hr_call calls[HR_TOGETHER_MAX];
    uint32_t owner = 0;
    (void)not_owner(cluster); /* has the first check made: none before it is admitted at once */
    while (admitted_at_once(cluster, owner) == 0) {
        owner++;
    }
    struct hr_core *core = cluster->cores[owner];
    prepare_together(core, calls);
    for (uint32_t i = 0; i < HR_TOGETHER_MAX; i += 3) {
        uint32_t left = HR_TOGETHER_MAX - i;
        struct hr_packer admitted = {.at = cluster->frame, .room = sizeof(cluster->frame)}, served = admitted;
        assert_int_equal(hr_core_admit(core, &calls[i], left, cluster->now, &admitted), left < 2 ? left : 2);
        if (left > 2) {
            assert_int_equal(hr_core_serve(core, &calls[i + 2], cluster->now, &served), HR_SERVED_ANSWERED);
        }
    }
    uint32_t last = check_user(cluster, owner);
    assert_int_equal(cluster->requests[last].remaining, 100 - 1 - 2 - HR_TOGETHER_MAX - 1);
    close_cluster(cluster);
}

static void an_id_is_answered_once_through_any_node(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(4, 3, 10, 10);
    settle(cluster);
    for (uint32_t round = 0; round < 4; round++) {
        for (uint32_t i = 0; i < 3; i++) {
            (void)check_three(cluster, i, "the-same");
        }
        cluster_run(cluster, round % 2 == 0 ? MS(1) : MS(50));
    }
    cluster_run(cluster, MS(600));
    for (uint32_t i = 0; i < 12; i++) {
        struct request *request = &cluster->requests[i];
        if (request->answers != 1 || !request->allowed || request->remaining != 9) {
            fail_msg("request %u: %u answers, fault %d %d, allowed %d, %llu left", i, request->answers,
                     request->is_fault, request->code, request->allowed, (unsigned long long)request->remaining);
        }
    }
    uint32_t other = check_three(cluster, 1, NULL);
    cluster_run(cluster, MS(50));
    assert_int_equal(cluster->requests[other].remaining, 8);
    close_cluster(cluster);
}

static void a_denial_of_one_limit_spends_nothing_of_the_others(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(5, 3, 1000, 7);
    uint32_t allowed = 0;
    settle(cluster);
    for (uint32_t i = 0; i < 60; i++) {
        (void)check_three(cluster, i % 3, NULL);
        cluster_run(cluster, MS(1));
    }
    cluster_run(cluster, MS(500));
    for (uint32_t i = 0; i < 60; i++) {
        assert_int_equal(cluster->requests[i].answers, 1);
        allowed += cluster->requests[i].allowed;
    }
    assert_int_equal(allowed, 7);
    uint32_t number = check_user(cluster, 2);
    cluster_run(cluster, MS(50));
    assert_int_equal(cluster->requests[number].remaining, 1000 - 7 - 1);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(hr_holds_open_count(hr_core_holds(cluster->cores[i])), 0);
    }
    close_cluster(cluster);
}

static void a_lease_is_released_through_any_node(void **state)
{
    (void)state;
    const struct hr_limit limit =
        limit_of("slots", &user_key,
                 (struct hr_rule){.algorithm = HR_CONCURRENCY, .capacity = 1, .ttl_ns = (uint64_t)(60 * HR_NS_PER_S)});
    struct cluster *cluster = open_cluster(6, 3, &limit, 1);
    settle(cluster);
    for (uint32_t i = 0; i < 9; i++) {
        static struct hr_params params;
        uint32_t taken = check_user(cluster, i % 3);
        cluster_run(cluster, MS(10));
        assert_true(cluster->requests[taken].allowed);
        params = (struct hr_params){.lease = cluster->requests[taken].lease, .present = HR_PARAM_BIT(HR_PARAM_LEASE)};
        uint32_t released = ask(cluster, i / 3, HR_METHOD_RELEASE, &params);
        cluster_run(cluster, MS(10));
        assert_true(cluster->requests[released].flag);
    }
    close_cluster(cluster);
}

static void a_dead_owner_is_answered_for_until_its_counters_have_another(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(7, 3, 1000, 1000);
    settle(cluster);
    uint32_t before = check_user(cluster, 0);
    cluster_run(cluster, MS(20));
    assert_true(cluster->requests[before].allowed && !cluster->requests[before].degraded);
    uint32_t dead = 0;
    for (uint32_t i = 0; i < 3; i++) { /* the owner is the one that does not send it on */
        uint64_t sent = hr_router_counts(hr_core_router(cluster->cores[i])).sent;
        (void)check_user(cluster, i);
        cluster_run(cluster, MS(20));
        if (hr_router_counts(hr_core_router(cluster->cores[i])).sent == sent) {
            dead = i;
        }
    }
    cluster_crash(cluster, dead);
    uint32_t during = check_user(cluster, (dead + 1) % 3);
    cluster_run(cluster, MS(220)); /* there is no copy, so it waits until the owner has missed two heartbeats */
    assert_true(cluster->requests[during].answers > 0 && cluster->requests[during].degraded);
    assert_true(cluster->requests[during].allowed);
    settle(cluster);
    uint32_t after = check_user(cluster, (dead + 2) % 3);
    cluster_run(cluster, MS(60));
    assert_true(cluster->requests[after].answers > 0 && !cluster->requests[after].degraded);
    close_cluster(cluster);
}

/* The answers of 30 ids, some of one owner's counter and some over three; then a node leaves, and all is asked again.
 */
static void an_id_is_remembered_where_its_counters_go(void **state)
{
    (void)state;
    static struct hr_params params;
    static char users[30][8], ids[30][8];
    struct cluster *cluster = open_quotas(11, 3, 1000, 1000);
    settle(cluster);
    for (uint32_t round = 0; round < 2; round++) {
        for (uint32_t i = 0; i < 30; i++) {
            (void)snprintf(users[i], sizeof(users[i]), "user%u", i);
            (void)snprintf(ids[i], sizeof(ids[i]), "id%u", i);
            const char *const values[] = {users[i], "pro", "/a"};
            params_of(three_names, values, i % 2 == 0 ? 1 : 3, &params);
            params.id = hr_span_of(ids[i]);
            params.present |= HR_PARAM_BIT(HR_PARAM_ID);
            (void)ask(cluster, i % 2, HR_METHOD_CHECK, &params);
            cluster_run(cluster, MS(20));
        }
        bool has_left = round > 0;
        for (uint32_t i = 0; i < 500 && !has_left; i++) {
            has_left = hr_core_leave(cluster->cores[2], cluster->now);
            cluster_run(cluster, MS(10));
        }
        cluster_run(cluster, MS(500));
        cluster_crash(cluster, 2);
        assert_true(has_left);
    }
    for (uint32_t i = 0; i < 30; i++) {
        const struct request *first = &cluster->requests[i], *again = &cluster->requests[30 + i];
        if (first->remaining != 999 || again->remaining != 999 || again->degraded) {
            fail_msg("id %u: %llu, then %llu left", i, (unsigned long long)first->remaining,
                     (unsigned long long)again->remaining);
        }
    }
    close_cluster(cluster);
}

static uint32_t ask_for(struct cluster *cluster, enum hr_method method, uint32_t user, uint64_t cost, bool has_id)
{
    static struct hr_params params;
    static char name[16], id[16];
    const char *const names[] = {"user"}, *const values[] = {name};
    (void)snprintf(name, sizeof(name), "user%u", user);
    (void)snprintf(id, sizeof(id), "id%u", user);
    params_of(names, values, 1, &params);
    params.cost = cost;
    params.id = has_id ? hr_span_of(id) : HR_SPAN("");
    params.present |= HR_PARAM_BIT(HR_PARAM_COST) | (has_id ? HR_PARAM_BIT(HR_PARAM_ID) : 0);
    uint32_t number = ask(cluster, user % 2, method, &params);
    cluster_run(cluster, MS(20));
    return number;
}

/* Its standby was told with what it wrote to its store: all but the answers of the last flush interval. */
static void an_id_is_remembered_though_its_owner_died(void **state)
{
    (void)state;
    enum { USERS = 30 };
    struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    limit.durability = HR_PERIODIC;
    struct cluster *cluster = open_cluster_with(12, 3, &limit, 1, true);
    settle(cluster);
    for (uint32_t i = 0; i < 2 * USERS; i++) {
        if (i == USERS) {
            cluster_run(cluster, MS(200));
            cluster_crash(cluster, 2);
            settle(cluster);
        }
        uint32_t check = ask_for(cluster, HR_METHOD_CHECK, i % USERS, 2, true);
        uint32_t refund = ask_for(cluster, HR_METHOD_REFUND, i % USERS, 1, true);
        assert_int_equal(cluster->requests[check].remaining, 998);
        assert_true(cluster->requests[refund].flag && !cluster->requests[check].degraded);
    }
    for (uint32_t i = 0; i < USERS; i++) {
        uint32_t other = ask_for(cluster, HR_METHOD_CHECK, i, 1, false);
        assert_int_equal(cluster->requests[other].remaining, 998);
    }
    close_cluster(cluster);
}

static void a_node_that_leaves_takes_no_count_with_it(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(8, 3, 1000, 1000);
    settle(cluster);
    for (uint32_t i = 0; i < 30; i++) {
        (void)check_three(cluster, i % 3, NULL);
        cluster_run(cluster, MS(2));
    }
    cluster_run(cluster, MS(100));
    bool has_left = false;
    for (uint32_t i = 0; i < 500 && !has_left; i++) {
        has_left = hr_core_leave(cluster->cores[2], cluster->now);
        (void)check_three(cluster, i % 2, NULL);
        cluster_run(cluster, MS(10));
    }
    assert_true(has_left);
    cluster_run(cluster, MS(500));
    cluster_crash(cluster, 2);
    settle(cluster);
    uint32_t admitted = 0, last = check_user(cluster, 0);
    cluster_run(cluster, MS(50));
    for (uint32_t i = 0; i < cluster->request_count; i++) {
        assert_int_equal(cluster->requests[i].answers, 1);
        assert_false(cluster->requests[i].is_fault);
        admitted += cluster->requests[i].allowed;
    }
    assert_int_equal(cluster->requests[last].remaining, 1000 - admitted);
    close_cluster(cluster);
}

static void what_is_reserved_at_several_owners_waits_for_their_stores(void **state)
{
    (void)state;
    struct hr_limit limits[] = {
        limit_of("user", &user_key, quota_of(40)),
        limit_of("plan", &plan_key, quota_of(1000)),
        limit_of("route", &route_key, quota_of(1000)),
    };
    for (size_t i = 0; i < COUNT(limits); i++) {
        limits[i].durability = HR_RESERVED;
    }
    struct cluster *cluster = open_cluster_with(10, 3, limits, COUNT(limits), true);
    uint32_t allowed = 0, faults = 0, degraded = 0;
    settle(cluster);
    for (uint32_t i = 0; i < 200; i++) {
        (void)check_three(cluster, i % 3, NULL);
        cluster_run(cluster, MS(5));
    }
    cluster_run(cluster, MS(2000));
    for (uint32_t i = 0; i < 200; i++) {
        assert_int_equal(cluster->requests[i].answers, 1);
        allowed += cluster->requests[i].allowed && !cluster->requests[i].degraded;
        degraded += cluster->requests[i].degraded;
        faults += cluster->requests[i].is_fault;
    }
    print_message("%u allowed, %u degraded, %u faults\n", allowed, degraded, faults);
    uint32_t last = check_user(cluster, 1);
    cluster_run(cluster, MS(500));
    assert_true(allowed <= 40 && allowed >= 30);
    assert_true(cluster->requests[last].answers > 0 && !cluster->requests[last].degraded);
    close_cluster(cluster);
}

/* Half of its deadline is gone when the store has answered: then it is tried again, not refused. */
static void what_waits_for_a_slow_store_is_not_refused_before_its_deadline(void **state)
{
    enum { REQUESTS = 60 };
    (void)state;
    struct hr_limit limits[] = {limit_of("user", &user_key, quota_of(40)), limit_of("plan", &plan_key, quota_of(1000))};
    limits[0].durability = HR_RESERVED;
    struct cluster *cluster = open_cluster_with(11, 3, limits, COUNT(limits), true);
    cluster->store_ns = MS(6);
    cluster->store_fails = false;
    settle(cluster);
    for (uint32_t i = 0; i < REQUESTS; i++) {
        char user[16];
        const char *const values[] = {user, "pro"};
        struct hr_params params;
        (void)snprintf(user, sizeof(user), "u%u", i); /* each begins a counter, of which the store must know first */
        params_of(three_names, values, 2, &params);
        uint32_t number = ask(cluster, i % 3, HR_METHOD_CHECK, &params);
        cluster_run(cluster, MS(100));
        assert_true(cluster->requests[number].allowed);
    }
    close_cluster(cluster);
}

/* Two limits of durability `reserved`: the store must know of each new user, and of each new plan, first. */
static struct cluster *open_slow_stores(uint64_t seed, hr_ns store_ns)
{
    struct hr_limit limits[] = {limit_of("user", &user_key, quota_of(40)), limit_of("plan", &plan_key, quota_of(40))};
    limits[0].durability = limits[1].durability = HR_RESERVED;
    struct cluster *cluster = open_cluster_with(seed, 3, limits, COUNT(limits), true);
    cluster->store_fails = false;
    settle(cluster);
    cluster->store_ns = store_ns;
    return cluster;
}

/* Every other one has an id. */
static uint32_t check_new(struct cluster *cluster, uint32_t i, uint32_t limits)
{
    char value[16];
    const char *const values[] = {value, value};
    struct hr_params params;
    (void)snprintf(value, sizeof(value), "new-%u", i);
    params_of(three_names, values, limits, &params);
    if (i % 2 == 1) {
        params.id = hr_span_of(value);
        params.present |= HR_PARAM_BIT(HR_PARAM_ID);
    }
    return ask(cluster, i % 3, HR_METHOD_CHECK, &params);
}

static void who_waits_for_a_store_is_waited_for_longer_than_who_is_silent(void **state)
{
    (void)state;
    static const hr_ns commits[] = {MS(15), MS(30), MS(60)};
    for (size_t row = 0; row < COUNT(commits); row++) {
        struct cluster *cluster = open_slow_stores(20 + row, commits[row]);
        for (uint32_t i = 0; i < 24; i++) {
            uint32_t number = check_new(cluster, i, 1 + i / 3 % 2);
            cluster_run(cluster, MS(500));
            const struct request *request = &cluster->requests[number];
            if (!request->allowed || request->degraded || request->remaining != 39) {
                fail_msg("row %zu, request %u: %u answers, allowed %u, degraded %u, code %d, %u left", row, i,
                         request->answers, request->allowed, request->degraded, (int)request->code,
                         (unsigned)request->remaining);
            }
        }
        close_cluster(cluster);
    }
}

static void a_store_that_stands_still_keeps_nobody_for_long(void **state)
{
    (void)state;
    struct cluster *cluster = open_slow_stores(30, MS(60000));
    uint32_t degraded = 0;
    for (uint32_t i = 0; i < 12; i++) {
        (void)check_new(cluster, i, 1);
    }
    cluster_run(cluster, MS(1100)); /* a node that owns the counter itself waits for a second */
    for (uint32_t i = 0; i < 12; i++) {
        assert_true(cluster->requests[i].answers > 0);
        degraded += cluster->requests[i].degraded; /* by on_unavailable */
        assert_true(cluster->requests[i].degraded || cluster->requests[i].code == HR_CODE_UNAVAILABLE);
    }
    assert_true(degraded > 0);
    close_cluster(cluster);
}

/* Several users, so that each node has something for its store; and no more requests than there is room for. */
static void ask_around(struct cluster *cluster, uint32_t but)
{
    static const char *const users[] = {"ann", "bob", "cyd", "dan", "eve", "fay"};
    struct hr_params params;
    const char *user = users[cluster->now.steady / MS(1) % 6];
    params_of(user_name, &user, 1, &params);
    if (cluster->now.steady / MS(1) % 2 == 0 && cluster->request_count < REQUESTS_MAX) {
        (void)ask(cluster, (but + 1) % 3, HR_METHOD_CHECK, &params);
    }
}

/* What the ownership wants stored must not be taken for stored because a batch of the shard's was: tend_store looks. */
static void one_batch_at_a_time_is_with_the_store_while_nodes_come_and_go(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000000));
    struct cluster *cluster = open_cluster_with(11, 3, &limit, 1, true);
    cluster->config.shard.flush_interval_ns = MS(1); /* from the second boot on: there is always a batch */
    for (uint32_t round = 0; round < 12; round++) {
        uint32_t leaver = round % 3;
        bool has_left = false;
        settle(cluster);
        for (uint32_t i = 0; i < 2000 && !has_left; i++) {
            has_left = hr_core_leave(cluster->cores[leaver], cluster->now);
            ask_around(cluster, leaver);
            cluster_run(cluster, MS(1));
        }
        if (!has_left) {
            fail_msg("round %u: a node does not get away", (unsigned)round);
        }
        cluster_run(cluster, MS(300)); /* the others hear of it */
        cluster_crash(cluster, leaver);
        cluster_boot(cluster, leaver);
        for (uint32_t i = 0; i < 500; i++) {
            ask_around(cluster, leaver);
            cluster_run(cluster, MS(1));
        }
    }
    close_cluster(cluster);
}

/* The node that answers for the user at once, without asking another. */
static uint32_t owner_of_user(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        uint32_t number = check_user(cluster, i);
        if (cluster->requests[number].answers > 0) {
            return i;
        }
        cluster_run(cluster, MS(5));
    }
    fail_msg("nobody owns the counter");
    return 0;
}

/* What a batch says was used of a quota that is the only one; 0: it says nothing. */
static uint64_t used_by(const struct hr_store_batch *batch)
{
    struct hr_segment_reader reader;
    struct hr_counter_snapshot snapshot;
    struct hr_record record;
    struct hr_batch_op op;
    size_t offset = 0;
    uint64_t used = 0;
    bool is_forgotten;
    while (hr_batch_next(batch, &offset, &op)) {
        bool is_segment = op.is_put && hr_record_decode(op.key, op.value, &record) == HR_OK &&
                          record.kind == HR_RECORD_COUNTER && hr_segment_open(&record, &reader) == HR_OK;
        while (is_segment && hr_segment_next(&reader, &snapshot, &is_forgotten) == HR_OK) {
            used = snapshot.words[1];
        }
    }
    return used;
}

/* Its last batch is stored, but the network is gone before its standbys have it, and something is spent after that: as
 * where a whole region is stopped at once. */
static void what_is_left_to_be_saved_is_saved_at_a_stop_though_no_standby_answers(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    struct cluster *cluster = open_cluster_with(12, 3, &limit, 1, true);
    settle(cluster);
    uint32_t owner = owner_of_user(cluster);
    const struct node *node = &cluster->nodes[owner];
    struct hr_core *core = cluster->cores[owner];
    do { /* all of that is saved */
        cluster_run(cluster, MS(300));
    } while (node->ticket != 0);
    (void)check_user(cluster, owner);
    const struct hr_store_batch *batch = NULL;
    uint64_t ticket;
    for (uint32_t i = 0; i < 300 && (batch == NULL || used_by(batch) == 0); i++) {
        cluster_set_time(cluster, cluster->now.steady + MS(1)); /* no message comes any more */
        batch = hr_core_next_batch(core, cluster->now, false, &ticket);
        if (batch != NULL && used_by(batch) == 0) {
            hr_core_persisted(core, ticket, HR_OK, cluster->now);
        }
    }
    assert_non_null(batch);
    uint64_t before = used_by(batch), after = before;
    uint32_t last = check_user(cluster, owner);
    assert_true(cluster->requests[last].answers > 0 && cluster->requests[last].allowed);
    hr_core_persisted(core, ticket, HR_OK, cluster->now);
    assert_null(hr_core_next_batch(core, cluster->now, true, &ticket)); /* its standby may answer yet */
    hr_core_drain(core, cluster->now);
    while ((batch = hr_core_next_batch(core, cluster->now, true, &ticket)) != NULL) {
        if (used_by(batch) > 0) {
            after = used_by(batch);
        }
        hr_core_persisted(core, ticket, HR_OK, cluster->now);
    }
    assert_int_equal(after, before + 1);
    close_cluster(cluster);
}

static uint32_t held_by(const struct cluster *cluster, uint32_t node)
{
    return hr_ownership_counts(hr_core_ownership(cluster->cores[node]), cluster->now.steady).held;
}

/* The record of the partition map, if a batch has it, is copied into the bytes. */
static bool take_map(const struct hr_store_batch *batch, char bytes[HR_OWNERSHIP_BATCH_BYTES],
                     struct hr_record *ret_record)
{
    struct hr_record record;
    struct hr_batch_op op;
    for (size_t offset = 0; hr_batch_next(batch, &offset, &op);) {
        bool is_decoded = op.is_put && hr_record_decode(op.key, op.value, &record) == HR_OK;
        if (is_decoded && record.kind == HR_RECORD_OWNERSHIP) { /* the vote comes behind it */
            assert_true(record.key.bytes + record.payload.bytes <= HR_OWNERSHIP_BATCH_BYTES);
            memcpy(bytes, record.key.at, record.key.bytes);
            memcpy(bytes + record.key.bytes, record.payload.at, record.payload.bytes);
            record.key.at = bytes;
            record.payload.at = bytes + record.key.bytes;
            *ret_record = record;
            return true;
        }
    }
    return false;
}

static void a_stop_while_partitions_come_forgets_none_that_has_come(void **state)
{
    (void)state;
    static char bytes[HR_OWNERSHIP_BATCH_BYTES];
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    struct cluster *cluster = open_cluster_with(13, 3, &limit, 1, true);
    settle(cluster);
    const struct node *node = &cluster->nodes[0];
    struct hr_core *core = cluster->cores[0];
    uint32_t before = held_by(cluster, 0);
    for (uint32_t i = 0; i < 1000 && held_by(cluster, 0) < before + 10; i++) {
        (void)hr_core_leave(cluster->cores[2], cluster->now);
        cluster_run(cluster, MS(1));
    }
    uint32_t held = held_by(cluster, 0);
    assert_true(held >= before + 10);
    if (node->ticket != 0) {
        hr_core_persisted(core, node->ticket, HR_OK, cluster->now);
    }
    hr_core_drain(core, cluster->now);
    const struct hr_store_batch *batch;
    struct hr_record map = {.payload = {"", 0}};
    uint64_t ticket;
    while ((batch = hr_core_next_batch(core, cluster->now, true, &ticket)) != NULL) {
        (void)take_map(batch, bytes, &map);
        hr_core_persisted(core, ticket, HR_OK, cluster->now);
    }
    cluster_crash(cluster, 0);
    cluster_boot(cluster, 0);
    assert_int_equal(hr_core_restore_ownership(cluster->cores[0], &map, cluster->now), HR_OK);
    assert_int_equal(held_by(cluster, 0), held);
    close_cluster(cluster);
}

/* Restarts the first node. The cluster restores no marks and no record of a run, as if an old release had the store. */
static bool restarts_outdated(struct cluster *cluster, const struct hr_journal_head *run)
{
    cluster_crash(cluster, 0);
    cluster_boot(cluster, 0);
    if (run != NULL) {
        assert_int_equal(hr_core_restore_journal(cluster->cores[0], run, 0, cluster->now), HR_OK);
    }
    hr_core_end_restore(cluster->cores[0], false, cluster->now);
    cluster_run(cluster, MS(5000));
    return hr_core_has_outdated_store(cluster->cores[0]);
}

static void a_store_of_an_old_release_is_outdated_once_a_later_run_is_known(void **state)
{
    (void)state;
    static const char stopped[18] = {4}; /* a clean stop of one worker */
    const struct hr_journal_head run = {.type = HR_JOURNAL_RUN, .body = {stopped, sizeof(stopped)}};
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    struct cluster *cluster = open_cluster_with(1, 3, &limit, 1, true);
    cluster->store_fails = false;
    for (uint32_t i = 0; i < 3; i++) {
        cluster_crash(cluster, i);
        cluster->nodes[i].disk = hr_memory_disk_new();
        cluster_boot(cluster, i);
    }
    settle(cluster);
    cluster_crash(cluster, 0);
    for (uint32_t i = 1; i < 3; i++) { /* so that no node knows of a run */
        cluster_crash(cluster, i);
        cluster_boot(cluster, i);
    }
    assert_false(restarts_outdated(cluster, NULL)); /* the upgrade */
    assert_true(restarts_outdated(cluster, NULL));
    assert_false(restarts_outdated(cluster, &run)); /* it began empty, and stopped before it had the marks */
    cluster_crash(cluster, 0);
    hr_memory_disk_free(cluster->nodes[0].disk);
    cluster->nodes[0].disk = hr_memory_disk_new();
    assert_false(restarts_outdated(cluster, NULL));
    close_cluster(cluster);
}

/* --- wall clocks --- */

#define DAYS(n) ((n) * HR_S_PER_DAY * HR_NS_PER_S)
#define USERS 60U

/* One request of each user, and what the latest reset among their answers is. Every one must be allowed. */
static int64_t latest_reset_ms(struct cluster *cluster, uint32_t node_count)
{
    static struct hr_params params;
    int64_t latest_ms = 0;
    for (uint32_t i = 0; i < USERS; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "user-%u", i);
        const char *const value[] = {name};
        params_of(user_name, value, 1, &params);
        uint32_t number = ask(cluster, i % node_count, HR_METHOD_CHECK, &params);
        cluster_run(cluster, MS(5));
        const struct request *request = &cluster->requests[number];
        assert_true(request->answers > 0 && request->allowed && !request->degraded);
        latest_ms = hr_max(latest_ms, request->reset_after_ms);
    }
    return latest_ms;
}

/* Each is the whole year's: 47 days of it are left. */
static void must_be_in_this_year(struct cluster *cluster)
{
    assert_in_range(latest_reset_ms(cluster, cluster->count), DAYS(47) / HR_NS_PER_MS, DAYS(48) / HR_NS_PER_MS);
}

static const struct {
    uint32_t nodes;
    int64_t off_ns;
} wrong_clocks[] = {{2, DAYS(400)}, {3, DAYS(400)}, {3, -DAYS(400)}, {2, -DAYS(400)}};

static void restart_with_clock(struct cluster *cluster, uint32_t node, hr_ns after, int64_t off_ns)
{
    cluster_crash(cluster, node);
    cluster_run(cluster, after);
    cluster->nodes[node].wall_off_ns = off_ns;
    cluster_boot(cluster, node);
    settle(cluster);
}

static void a_node_that_starts_with_a_wrong_clock_moves_no_quota_to_another_period(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    for (uint32_t i = 0; i < 2 * COUNT(wrong_clocks); i++) {
        hr_ns after = i % 2 == 0 ? MS(3000) : MS(100);
        struct cluster *cluster = open_cluster(i + 1, wrong_clocks[i / 2].nodes, &limit, 1);
        settle(cluster);
        cluster_run(cluster, MS(10000));
        must_be_in_this_year(cluster);
        restart_with_clock(cluster, 1, after, wrong_clocks[i / 2].off_ns);
        must_be_in_this_year(cluster);
        struct hr_clock_doubt doubt = hr_ownership_clock_doubt(hr_core_ownership(cluster->cores[1]));
        assert_true(doubt.is_overruled && hr_clock_off_s(doubt) / (uint64_t)HR_S_PER_DAY >= 399);
        restart_with_clock(cluster, 1, after, 0);
        must_be_in_this_year(cluster);
        assert_int_equal(hr_ownership_clock_doubt(hr_core_ownership(cluster->cores[1])).off_ns, 0);
        close_cluster(cluster);
    }
}

static void a_clock_that_steps_far_moves_no_quota_to_another_period(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    for (uint32_t i = 0; i < COUNT(wrong_clocks); i++) {
        struct cluster *cluster = open_cluster(i + 1, wrong_clocks[i].nodes, &limit, 1);
        settle(cluster);
        cluster->nodes[1].wall_off_ns = wrong_clocks[i].off_ns;
        must_be_in_this_year(cluster);
        cluster_run(cluster, MS(2000));
        must_be_in_this_year(cluster);
        close_cluster(cluster);
    }
}

/* Each clock in turn is in the next year, or the last, while the year ends. */
static void a_year_begins_on_time_whatever_one_clock_says(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    for (uint32_t i = 0; i < 8; i++) {
        struct cluster *cluster = open_cluster(i + 1, 2 + i % 2, &limit, 1);
        settle(cluster);
        const hr_ns year_ends = 1704067200 * HR_NS_PER_S, skipped = year_ends - cluster->now.wall.ns - MS(3000);
        for (uint32_t n = 0; n < cluster->count; n++) {
            cluster->nodes[n].wall_off_ns = skipped;
        }
        cluster_run(cluster, MS(1000));
        cluster->nodes[i / 2 % 2].wall_off_ns += i < 4 ? MS(5000) : -MS(5000);
        cluster_run(cluster, MS(1650));
        assert_in_range(latest_reset_ms(cluster, cluster->count), 50, 360); /* this takes 300 ms */
        cluster_run(cluster, MS(55));
        for (uint32_t n = 0; n < cluster->count; n++) {
            const struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(cluster->cores[n]));
            assert_in_range(hr_limiter_wall(limiter, cluster_now(cluster, n)).ns, year_ends, year_ends + MS(10));
        }
        close_cluster(cluster);
    }
}

/* Nobody knows then which of the two is right, so they take the earlier. */
static void where_no_majority_agrees_both_nodes_say_so(void **state)
{
    (void)state;
    const struct hr_limit limit = limit_of("user", &user_key, quota_of(1000));
    struct cluster *cluster = open_cluster(1, 2, &limit, 1);
    settle(cluster);
    cluster_crash(cluster, 0);
    cluster_crash(cluster, 1);
    cluster->nodes[1].wall_off_ns = DAYS(400);
    cluster_boot(cluster, 0);
    cluster_boot(cluster, 1);
    settle(cluster);
    must_be_in_this_year(cluster);
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_clock_doubt doubt = hr_ownership_clock_doubt(hr_core_ownership(cluster->cores[i]));
        assert_int_equal(doubt.is_overruled, i == 1);
        assert_in_range(hr_clock_off_s(doubt), 399 * HR_S_PER_DAY, 401 * HR_S_PER_DAY);
    }
    close_cluster(cluster);
}

/* --- catching up --- */

/* A change that the node does not send at once. */
static void override_quietly(struct cluster *cluster, uint32_t node, uint64_t id)
{
    struct hr_override_table *overrides = hr_core_overrides(cluster->cores[node]);
    const struct hr_override_entry entry = {.id = {id, id}, .amount = 5, .ends_at = HR_TIME_NS_MAX};
    assert_int_equal(hr_override_table_set(overrides, &entry, 1, cluster->now.wall), HR_OK);
    overrides->table.has_unsent = false;
}

/* The time until the node answers requests. It must then have so many overrides. */
static hr_ns time_to_serve(struct cluster *cluster, uint32_t node, uint32_t overrides)
{
    const hr_ns began = cluster->now.steady;
    while (hr_core_wait_reason(cluster->cores[node]) != HR_WAIT_NONE) {
        assert_true(cluster->now.steady - began < MS(20000));
        cluster_step(cluster);
    }
    assert_int_equal(hr_core_overrides(cluster->cores[node])->table.count, overrides);
    return cluster->now.steady - began;
}

static void a_starting_node_has_the_overrides_before_it_serves(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(1, 3, 10, 10);
    settle(cluster);
    cluster_crash(cluster, 2);
    settle(cluster);
    override_quietly(cluster, 0, 1);
    override_quietly(cluster, 1, 2);
    cluster_run(cluster, MS(5000));
    cluster_boot(cluster, 2);
    assert_in_range(time_to_serve(cluster, 2, 2), 0, MS(300));
    settle(cluster);
    cluster_crash(cluster, 1);
    cluster_crash(cluster, 2);
    cluster_run(cluster, MS(1200)); /* the first has no majority now, and has yet to find the second dead */
    cluster_boot(cluster, 2);
    cluster_run(cluster, MS(1500));
    assert_int_not_equal(hr_core_wait_reason(cluster->cores[2]), HR_WAIT_CATCH_UP);
    assert_int_equal(hr_core_overrides(cluster->cores[2])->table.count, 2);
    close_cluster(cluster);
}

static void a_node_that_was_cut_off_stays_in_service_and_catches_up_at_once(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 4; seed++) {
        struct cluster *cluster = open_quotas(seed, 3, 10, 10);
        settle(cluster);
        cluster_run(cluster, MS(4000));
        cluster->is_mute[2] = cluster->is_deaf[2] = true;
        override_quietly(cluster, 0, 1);
        cluster_run(cluster, MS(3000));
        assert_int_equal(hr_core_wait_reason(cluster->cores[2]), HR_WAIT_NONE);
        assert_int_equal(hr_core_overrides(cluster->cores[1])->table.count, 1);
        cluster->is_mute[2] = cluster->is_deaf[2] = false;
        cluster_run(cluster, MS(150));
        assert_int_equal(time_to_serve(cluster, 2, 1), 0);
        close_cluster(cluster);
    }
}

static void bytes_that_nobody_sealed_change_nothing(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(9, 3, 10, 10);
    char bytes[600];
    settle(cluster);
    for (uint32_t i = 0; i < 2000; i++) {
        size_t count = (size_t)hr_rng_below(&cluster->rng, sizeof(bytes));
        for (size_t b = 0; b < count; b++) {
            bytes[b] = (char)hr_rng_below(&cluster->rng, 256);
        }
        hr_core_receive(cluster->cores[i % 3], (struct hr_span){bytes, count}, cluster->now);
    }
    uint32_t number = check_user(cluster, 1);
    cluster_run(cluster, MS(20));
    assert_int_equal(cluster->requests[number].remaining, 9);
    close_cluster(cluster);
}

/* Behind the node's back: also of partitions that are not its own. */
static void fill_with_users(struct cluster *cluster, uint32_t node, uint32_t count)
{
    static struct hr_decision decision;
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(cluster->cores[node]));
    for (uint32_t user = 0; user < count; user++) {
        const struct hr_attribute attribute = {user_key, {(const char *)&user, sizeof(user)}};
        const struct hr_request request = {.attributes = &attribute, .attribute_count = 1, .cost = 1};
        assert_int_equal(hr_limiter_check(limiter, &request, cluster->now, &decision), HR_OK);
    }
}

static void many_counters_are_handed_over_with_rests_for_requests(void **state)
{
    (void)state;
    struct cluster *cluster = open_quotas(8, 2, 1000, 1000);
    cluster->config.shard.sizes.counters_max = 300000;
    for (uint32_t node = 0; node < 2; node++) {
        cluster_crash(cluster, node);
        cluster_boot(cluster, node);
    }
    settle(cluster);
    cluster_run(cluster, MS(2000));
    fill_with_users(cluster, 1, 200000);
    uint32_t all = held_by(cluster, 1), moving_ms = 0;
    for (uint32_t ms = 0; ms < 5000 && !hr_core_leave(cluster->cores[1], cluster->now); ms++) {
        cluster_run(cluster, MS(1));
        moving_ms += held_by(cluster, 1) > 0 && held_by(cluster, 1) < all;
    }
    assert_int_equal(held_by(cluster, 0), HR_PARTITIONS);
    assert_in_range(moving_ms, 250, 1000);
    close_cluster(cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_that_is_alone_answers_at_once_and_writes_nothing),
        cmocka_unit_test(a_region_admits_exactly_the_limit),
        cmocka_unit_test(a_batch_of_64_for_another_node_takes_one_message_each_way),
        cmocka_unit_test(a_node_admits_at_once_only_by_counters_of_its_own),
        cmocka_unit_test(what_a_node_does_not_admit_at_once_is_served_in_its_turn),
        cmocka_unit_test(an_id_is_answered_once_through_any_node),
        cmocka_unit_test(a_denial_of_one_limit_spends_nothing_of_the_others),
        cmocka_unit_test(a_lease_is_released_through_any_node),
        cmocka_unit_test(a_dead_owner_is_answered_for_until_its_counters_have_another),
        cmocka_unit_test(an_id_is_remembered_where_its_counters_go),
        cmocka_unit_test(an_id_is_remembered_though_its_owner_died),
        cmocka_unit_test(many_counters_are_handed_over_with_rests_for_requests),
        cmocka_unit_test(a_node_that_leaves_takes_no_count_with_it),
        cmocka_unit_test(what_is_reserved_at_several_owners_waits_for_their_stores),
        cmocka_unit_test(what_waits_for_a_slow_store_is_not_refused_before_its_deadline),
        cmocka_unit_test(who_waits_for_a_store_is_waited_for_longer_than_who_is_silent),
        cmocka_unit_test(a_store_that_stands_still_keeps_nobody_for_long),
        cmocka_unit_test(one_batch_at_a_time_is_with_the_store_while_nodes_come_and_go),
        cmocka_unit_test(what_is_left_to_be_saved_is_saved_at_a_stop_though_no_standby_answers),
        cmocka_unit_test(a_stop_while_partitions_come_forgets_none_that_has_come),
        cmocka_unit_test(a_node_that_starts_with_a_wrong_clock_moves_no_quota_to_another_period),
        cmocka_unit_test(a_clock_that_steps_far_moves_no_quota_to_another_period),
        cmocka_unit_test(a_store_of_an_old_release_is_outdated_once_a_later_run_is_known),
        cmocka_unit_test(a_year_begins_on_time_whatever_one_clock_says),
        cmocka_unit_test(a_starting_node_has_the_overrides_before_it_serves),
        cmocka_unit_test(a_node_that_was_cut_off_stays_in_service_and_catches_up_at_once),
        cmocka_unit_test(where_no_majority_agrees_both_nodes_say_so),
        cmocka_unit_test(bytes_that_nobody_sealed_change_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
