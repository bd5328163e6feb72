/* The cores of one node, each a slice of it, as nodes inside a node: messages through rings are all that passes between
 * them, in turns whose order follows from a seed, under virtual time, with a store that is slow and fails now and then.
 */
#include "base/ring.h"
#include "tests/lib/check_many.h"
#include "tests/lib/cluster.h"

#define MS(n) ((n) * HR_NS_PER_MS)
#define CORES_MAX 4
#define LIMITS_MAX 3
#define RING_BYTES (256U << 10)

static struct hr_ring *ring_of(const struct cluster *pool, uint32_t from, uint32_t to)
{
    return (struct hr_ring *)pool->user + (size_t)from * pool->count + to;
}

static struct cluster *open_small_worker_pool(uint64_t seed, uint32_t count, uint32_t calls_max,
                                              const struct hr_limit *limits, uint32_t limit_count)
{
    struct cluster *pool = malloc(sizeof(*pool));
    assert_non_null(pool);
    cluster_init(pool, count, (struct hr_rng){seed}, 1700000000);
    cluster_set_limits(pool, limits, limit_count);
    pool->config.shard.sizes = (struct hr_limiter_sizes){.counters_max = 4096,
                                                         .leases_max = 256,
                                                         .log_blocks_max = 64,
                                                         .limits_max = 8,
                                                         .reserves_max = 64,
                                                         .saves = true};
    pool->config.shard.waiting_max = pool->config.shard.replies_max = 1024;
    pool->config.calls_max = calls_max;
    pool->are_workers = pool->store_fails = true;
    pool->store_ns = MS(3);
    pool->user = aligned_alloc(alignof(struct hr_ring), sizeof(struct hr_ring) * count * count);
    assert_non_null(pool->user);
    for (uint32_t i = 0; i < count; i++) {
        pool->config.rng_seed = (uint64_t)(i + 1) << 40;
        cluster_boot(pool, i);
        for (uint32_t to = 0; to < count; to++) {
            void *memory = aligned_alloc(8, RING_BYTES);
            assert_non_null(memory);
            hr_ring_init(ring_of(pool, i, to), memory, RING_BYTES);
        }
    }
    return pool;
}

static struct cluster *open_worker_pool(uint64_t seed, uint32_t count, const struct hr_limit *limits,
                                        uint32_t limit_count)
{
    return open_small_worker_pool(seed, count, 8192, limits, limit_count);
}

static void close_worker_pool(struct cluster *pool)
{
    for (uint32_t from = 0; from < pool->count; from++) {
        for (uint32_t to = 0; to < pool->count; to++) {
            free(ring_of(pool, from, to)->memory);
        }
    }
    free(pool->user);
    cluster_deinit(pool);
    free(pool);
}

/* --- turns --- */

static void take_messages(struct cluster *pool, uint32_t number)
{
    for (uint32_t from = 0; from < pool->count; from++) {
        uint8_t kind;
        struct hr_span body;
        while (hr_ring_next(ring_of(pool, from, number), &kind, &body)) {
            hr_core_receive_message(pool->cores[number], from, (enum hr_peer_message_kind)kind, body, pool->now);
        }
    }
}

static bool has_room(struct cluster *pool, uint32_t number)
{
    bool has = true;
    for (uint32_t to = 0; to < pool->count; to++) {
        has &= hr_ring_has_room(ring_of(pool, number, to), HR_CORE_MESSAGE_BYTES_MAX);
    }
    return has;
}

static void send_messages(struct cluster *pool, uint32_t number)
{
    struct hr_packet message;
    while (has_room(pool, number) && hr_core_next_packet(pool->cores[number], pool->now, &message)) {
        assert_true(message.is_inside && message.member < pool->count && message.member != number);
        assert_true(hr_ring_put(ring_of(pool, number, message.member), (uint8_t)message.kind, message.bytes));
    }
    for (uint32_t to = 0; to < pool->count; to++) {
        (void)hr_ring_publish(ring_of(pool, number, to));
    }
}

/* Runs a worker's cross-shard requests at idle hosts. Chance decides which are busy. Returns how many were visited. */
static uint32_t run_cross_requests(struct cluster *pool, uint32_t number, bool is_any_at_work)
{
    uint32_t visits = 0;
    for (uint32_t host = 0; hr_core_has_cross_request(pool->cores[number], &host); host++) {
        if (!is_any_at_work || hr_rng_below(&pool->rng, 2) == 0) {
            (void)hr_core_visit(pool->cores[number], host, pool->now);
            visits++;
        }
    }
    return visits;
}

/* One turn of a worker, in the order of worker_uv.c. */
static void turn(struct cluster *pool, uint32_t number)
{
    (void)cluster_finish_write(pool, number);
    cluster_start_write(pool, number);
    take_messages(pool, number);
    hr_core_tick(pool->cores[number], pool->now);
    (void)run_cross_requests(pool, number, true);
    cluster_take_answers(pool, number, pool->on_answer);
    send_messages(pool, number);
}

/* Cores take their turns as it comes: some often, some seldom. */
static void run(struct cluster *pool, hr_ns ns)
{
    hr_ns end = pool->now.steady + ns;
    while (pool->now.steady < end) {
        cluster_set_time(pool, pool->now.steady + MS(1) / 20);
        turn(pool, (uint32_t)hr_rng_below(&pool->rng, pool->count));
    }
}

static uint32_t ask(struct cluster *pool, uint32_t core, enum hr_method method, const struct hr_params *params)
{
    return cluster_ask(pool, core, method, cluster_encode(params));
}

/* --- requests --- */

static const char *const names[] = {"user", "plan"};

/* Either may be NULL: not given. */
static void params_of(const char *user, const char *plan, struct hr_params *params)
{
    const char *const values[] = {user, plan};
    *params = (struct hr_params){.cost = 1, .detail = true};
    params->present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST);
    for (uint32_t i = 0; i < COUNT(values); i++) {
        if (values[i] != NULL) {
            params->attributes[params->attribute_count++] =
                (struct hr_attribute){hr_span_of(names[i]), hr_span_of(values[i])};
        }
    }
}

static uint32_t check(struct cluster *pool, uint32_t core, const char *user, const char *plan, const char *id)
{
    static struct hr_params params;
    params_of(user, plan, &params);
    if (id != NULL) {
        params.id = hr_span_of(id);
        params.present |= HR_PARAM_BIT(HR_PARAM_ID);
    }
    return ask(pool, core, HR_METHOD_CHECK, &params);
}

static const struct hr_span user_key = {"user", 4}, plan_key = {"plan", 4};

static struct cluster *open_quotas(uint64_t seed, uint32_t cores, uint64_t user_n, uint64_t plan_n,
                                   enum hr_durability durability)
{
    const struct hr_rule user = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = user_n};
    const struct hr_rule plan = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = plan_n};
    const struct hr_limit limits[] = {
        {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = user, .durability = durability},
        {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = plan, .durability = durability},
    };
    return open_worker_pool(seed, cores, limits, COUNT(limits));
}

static const char *text_of(const char *prefix, uint32_t number)
{
    static char texts[4][32];
    static uint32_t next;
    char *text = texts[next++ % 4];
    (void)snprintf(text, sizeof(texts[0]), "%s%u", prefix, number);
    return text;
}

/* Every request has one answer, none of them a fault or a guess. How many were admitted. */
static uint32_t admitted(const struct cluster *pool, uint32_t first)
{
    uint32_t count = 0;
    for (uint32_t i = first; i < pool->request_count; i++) {
        const struct request *request = &pool->requests[i];
        if (request->answers != 1 || request->is_fault || request->degraded) {
            fail_msg("request %u: %u answers, fault \"%s\", degraded %d", i, request->answers, request->fault,
                     request->degraded);
        }
        count += request->allowed;
    }
    return count;
}

/* What is left of a user's quota, as any core says it. */
static uint64_t left_of(struct cluster *pool, uint32_t core, const char *user, const char *plan)
{
    static struct hr_params params;
    params_of(user, plan, &params);
    params.peek = true;
    params.present |= HR_PARAM_BIT(HR_PARAM_PEEK);
    uint32_t number = ask(pool, core, HR_METHOD_CHECK, &params);
    run(pool, MS(20));
    assert_int_equal(pool->requests[number].answers, 1);
    return pool->requests[number].remaining;
}

/* --- tests --- */

static void a_limit_is_counted_exactly_whichever_core_is_asked(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        uint32_t cores = 2 + (uint32_t)(seed % 3);
        struct cluster *pool = open_quotas(seed, cores, 50, 50, seed % 2 == 0 ? HR_PERIODIC : HR_RESERVED);
        for (uint32_t i = 0; i < 800; i++) {
            (void)check(pool, (uint32_t)hr_rng_below(&pool->rng, cores), text_of("u", i % 8), NULL, NULL);
            run(pool, i % 7 == 0 ? MS(1) : 0);
        }
        run(pool, MS(200));
        if (admitted(pool, 0) != 8 * 50) {
            fail_msg("seed %u: %u admitted", (unsigned)seed, admitted(pool, 0));
        }
        for (uint32_t core = 0; core < cores; core++) {
            assert_int_equal(left_of(pool, core, text_of("u", core), NULL), 0);
        }
        close_worker_pool(pool);
    }
}

static void several_limits_on_several_cores_are_all_or_nothing(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        uint32_t cores = 2 + (uint32_t)(seed % 3);
        struct cluster *pool = open_quotas(seed, cores, 60, 100, seed % 2 == 0 ? HR_PERIODIC : HR_RESERVED);
        for (uint32_t i = 0; i < 900; i++) {
            const char *user = text_of("u", i % 8), *plan = text_of("p", (i / 8) % 3);
            (void)check(pool, (uint32_t)hr_rng_below(&pool->rng, cores), user, plan, NULL);
            run(pool, MS(1) / 2);
        }
        run(pool, MS(400));
        uint32_t allowed = admitted(pool, 0);
        uint64_t user_spent = 0, plan_spent = 0;
        for (uint32_t i = 0; i < 8; i++) {
            user_spent += 60 - left_of(pool, i % cores, text_of("u", i), NULL);
        }
        for (uint32_t i = 0; i < 3; i++) {
            plan_spent += 100 - left_of(pool, i % cores, NULL, text_of("p", i));
        }
        if (allowed != 300 || user_spent != allowed || plan_spent != allowed) {
            fail_msg("seed %u: %u admitted, users spent %u, plans %u", (unsigned)seed, allowed, (unsigned)user_spent,
                     (unsigned)plan_spent);
        }
        for (uint32_t core = 0; core < cores; core++) {
            assert_int_equal(hr_holds_open_count(hr_core_holds(pool->cores[core])), 0);
        }
        close_worker_pool(pool);
    }
}

/* As many as fit ask, and as many whom another limit denies: those only hold for a moment what the others are to get.
 */
static void nobody_is_denied_for_what_others_only_hold(void **state)
{
    (void)state;
    enum { UNITS = 60 };
    const struct hr_rule all = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = UNITS};
    const struct hr_rule none = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = 1};
    for (uint64_t seed = 1; seed <= 60; seed++) {
        enum hr_durability durability = seed % 2 == 0 ? HR_PERIODIC : HR_RESERVED;
        const struct hr_limit limits[] = {
            {.name = HR_SPAN("all"), .rule = all, .durability = durability},
            {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = none, .durability = durability},
        };
        uint32_t cores = 2 + (uint32_t)(seed % 3), fitting = UNITS - 8;
        struct cluster *pool = open_worker_pool(seed, cores, limits, COUNT(limits));
        for (uint32_t i = 0; i < 8; i++) { /* from here on these plans deny */
            (void)check(pool, i % cores, NULL, text_of("p", i), NULL);
        }
        run(pool, MS(50));
        for (uint32_t i = 0; fitting > 0; i++) {
            bool fits = hr_rng_below(&pool->rng, 2) == 0;
            (void)check(pool, (uint32_t)hr_rng_below(&pool->rng, cores), "u", fits ? NULL : text_of("p", i % 8), NULL);
            fitting -= fits;
            run(pool, i % 5 == 0 ? MS(1) / 10 : 0);
        }
        run(pool, MS(400));
        if (admitted(pool, 0) != UNITS) {
            fail_msg("seed %u: %u of %u admitted", (unsigned)seed, admitted(pool, 0), UNITS);
        }
        close_worker_pool(pool);
    }
}

/* However busy its counters are: nothing that others may give back would help it. */
static void what_is_above_a_limit_is_denied_while_others_hold_its_counters(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct cluster *pool = open_quotas(seed, 2 + (uint32_t)(seed % 3), 100000, 100000, HR_PERIODIC);
        static struct hr_params params;
        for (uint32_t i = 0; i < 40; i++) {
            params_of("u", "p", &params);
            params.cost = 1000000;
            uint32_t number = 0;
            for (uint32_t k = 0; k < 100; k++) { /* somebody always holds them */
                (void)check(pool, (uint32_t)hr_rng_below(&pool->rng, pool->count), "u", "p", NULL);
                if (k == 50) {
                    number = ask(pool, i % pool->count, HR_METHOD_CHECK, &params);
                }
                run(pool, MS(1) / 20);
            }
            if (pool->requests[number].answers != 1 || pool->requests[number].allowed) {
                fail_msg("seed %u, request %u: %u answers", (unsigned)seed, number, pool->requests[number].answers);
            }
        }
        close_worker_pool(pool);
    }
}

/* Two units are left, which others take and give back all the time: three do not fit, whatever they do. */
static void what_does_not_fit_even_without_the_holds_of_others_does_not_wait_for_them(void **state)
{
    (void)state;
    const struct hr_rule all = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = 10};
    const struct hr_rule none = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = 1};
    const struct hr_limit limits[] = {
        {.name = HR_SPAN("all"), .rule = all},
        {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = none},
    };
    static struct hr_params params;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct cluster *pool = open_worker_pool(seed, 2 + (uint32_t)(seed % 3), limits, COUNT(limits));
        for (uint32_t i = 0; i < 8; i++) { /* from here on these plans deny */
            (void)check(pool, i % pool->count, NULL, text_of("p", i), NULL);
        }
        run(pool, MS(50));
        for (uint32_t i = 0; i < 60; i++) {
            uint32_t number = 0;
            params_of("u", NULL, &params);
            params.cost = 3;
            for (uint32_t k = 0; k < 150; k++) {
                (void)check(pool, (uint32_t)hr_rng_below(&pool->rng, pool->count), "u", text_of("p", k % 8), NULL);
                if (k == 50) {
                    number = ask(pool, i % pool->count, HR_METHOD_CHECK, &params);
                }
                run(pool, MS(1) / 20);
            }
            if (pool->requests[number].answers != 1 || pool->requests[number].allowed) {
                fail_msg("seed %u, request %u: %u answers", (unsigned)seed, number, pool->requests[number].answers);
            }
        }
        close_worker_pool(pool);
    }
}

/* Each of them waits for the store, and what is decided already stays so. */
static void a_check_many_that_has_begun_goes_on_whatever_others_hold(void **state)
{
    (void)state;
    enum { PARTS = 40, USERS = 8 };
    static char bytes[HR_FRAME_BYTES_MAX];
    static struct hr_params params;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct cluster *pool = open_quotas(seed, 2 + (uint32_t)(seed % 3), 100000, 100000, HR_RESERVED);
        for (uint32_t i = 0; i < 400; i++) {
            uint32_t core = (uint32_t)hr_rng_below(&pool->rng, pool->count);
            (void)check(pool, core, text_of("u", i % USERS), text_of("p", i % 5), NULL);
            if (i % 20 == 0) {
                struct hr_packer many = {.at = bytes, .room = sizeof(bytes)};
                pack_requests_head(&many, PARTS);
                for (uint32_t part = 0; part < PARTS; part++) {
                    params_of(text_of("u", i / 20 % USERS), NULL, &params);
                    params.cost = 1 + part * 20;
                    hr_params_encode(&params, &many);
                }
                (void)cluster_ask(pool, core, HR_METHOD_CHECK_MANY, hr_packer_bytes(&many));
            }
            run(pool, MS(1) / 5);
        }
        run(pool, MS(400));
        for (uint32_t i = 0; i < pool->request_count; i++) {
            const struct request *request = &pool->requests[i];
            if (request->answers != 1 || request->is_fault || (request->allowed_count % PARTS) != 0) {
                fail_msg("seed %u, request %u: %u answers, fault \"%s\", %u allowed", (unsigned)seed, i,
                         request->answers, request->fault, request->allowed_count);
            }
        }
        close_worker_pool(pool);
    }
}

static void an_id_is_charged_once_whichever_core_it_comes_to(void **state)
{
    (void)state;
    struct cluster *pool = open_quotas(5, 4, 1000, 1000, HR_PERIODIC);
    for (uint32_t i = 0; i < 400; i++) {
        uint32_t id = i / 4;
        (void)check(pool, i % 4, text_of("u", id % 5), id % 2 == 0 ? NULL : text_of("p", id % 7), text_of("id", id));
        run(pool, i % 3 == 0 ? MS(1) : 0);
    }
    run(pool, MS(200));
    (void)admitted(pool, 0);
    uint64_t spent = 0;
    for (uint32_t i = 0; i < 5; i++) {
        spent += 1000 - left_of(pool, i % 4, text_of("u", i), NULL);
    }
    assert_int_equal(spent, 100);
    close_worker_pool(pool);
}

static void a_lease_is_released_and_a_cost_given_back_through_any_core(void **state)
{
    (void)state;
    const struct hr_rule slots = {.algorithm = HR_CONCURRENCY, .capacity = 3, .ttl_ns = (uint64_t)(60 * HR_NS_PER_S)};
    const struct hr_rule quota = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = 20};
    const struct hr_limit limits[] = {
        {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = slots},
        {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = quota},
    };
    struct cluster *pool = open_worker_pool(9, 3, limits, COUNT(limits));
    static struct hr_params params;
    for (uint32_t i = 0; i < 12; i++) {
        uint32_t got = check(pool, i % 3, text_of("u", i), NULL, NULL);
        run(pool, MS(10));
        assert_true(pool->requests[got].allowed);
        params = (struct hr_params){.present = HR_PARAM_BIT(HR_PARAM_LEASE), .lease = pool->requests[got].lease};
        uint32_t first = ask(pool, (i + 1) % 3, HR_METHOD_RELEASE, &params);
        run(pool, MS(10));
        uint32_t second = ask(pool, (i + 2) % 3, HR_METHOD_RELEASE, &params);
        run(pool, MS(10));
        assert_true(pool->requests[first].flag);
        assert_false(pool->requests[second].flag);
        assert_int_equal(left_of(pool, i % 3, text_of("u", i), NULL), 3);
    }
    uint32_t both = check(pool, 0, "u1", "p1", NULL);
    run(pool, MS(20));
    assert_true(pool->requests[both].allowed);
    params_of("u1", "p1", &params);
    uint32_t refund = ask(pool, 1, HR_METHOD_REFUND, &params);
    run(pool, MS(20));
    assert_true(pool->requests[refund].flag);
    assert_int_equal(left_of(pool, 2, NULL, "p1"), 20);
    close_worker_pool(pool);
}

/* More at a time than a core has places for, so that some are refused: nobody is left without an answer, and nothing
 * is admitted that was not counted. */
static void more_than_there_is_room_for_is_refused_and_never_lost(void **state)
{
    (void)state;
    enum { REQUESTS = 12000 }; /* at once: more than cross-shard requests and calls can be in flight */
    const struct hr_rule quota = {.algorithm = HR_QUOTA, .unit = HR_YEAR, .capacity = 100000};
    const struct hr_limit limit = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = quota};
    struct cluster *pool = open_small_worker_pool(3, 2, 512, &limit, 1);
    for (uint32_t i = 0; i < REQUESTS; i++) {
        (void)check(pool, i % 2, text_of("u", i % 16), NULL, NULL);
    }
    run(pool, MS(300));
    uint32_t allowed = 0, refused = 0;
    for (uint32_t i = 0; i < REQUESTS; i++) {
        assert_int_equal(pool->requests[i].answers, 1);
        allowed += !pool->requests[i].is_fault && pool->requests[i].allowed;
        refused += pool->requests[i].is_fault;
    }
    uint64_t spent = 0;
    for (uint32_t i = 0; i < 16; i++) {
        spent += 100000 - left_of(pool, i % 2, text_of("u", i), NULL);
    }
    assert_true(refused > 0);
    assert_int_equal(allowed + refused, REQUESTS);
    assert_int_equal(spent, allowed);
    close_worker_pool(pool);
}

/* --- cross-shard requests (node/core/cross_shard.h) --- */

/* What it gets back within a test is nothing. */
static const struct hr_rule bucket = {
    .algorithm = HR_TOKEN_BUCKET, .capacity = 100, .rate = 1, .period_ns = (uint64_t)HR_PERIOD_NS_MAX};

static uint32_t ask_bucket(struct cluster *pool, uint32_t core, const char *user, bool detail)
{
    static struct hr_params params;
    params_of(user, NULL, &params);
    params.detail = detail;
    params.present |= HR_PARAM_BIT(HR_PARAM_DETAIL);
    return ask(pool, core, HR_METHOD_CHECK, &params);
}

static uint32_t ask_whether(struct cluster *pool, uint32_t core, const char *user)
{
    return ask_bucket(pool, core, user, false);
}

static uint64_t calls_sent(const struct cluster *pool)
{
    uint64_t sent = 0;
    for (uint32_t i = 0; i < pool->count; i++) {
        sent += hr_router_counts(hr_core_router(pool->cores[i])).sent;
    }
    return sent;
}

static void what_one_counter_decides_crosses_without_a_call_and_is_counted_exactly(void **state)
{
    (void)state;
    const struct hr_limit limit = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = bucket};
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct cluster *pool = open_worker_pool(seed, 2 + (uint32_t)(seed % 3), &limit, 1);
        for (uint32_t i = 0; i < 8 * 113; i++) {
            uint32_t core = (uint32_t)hr_rng_below(&pool->rng, pool->count);
            (void)ask_bucket(pool, core, text_of("u", i % 8), i % 3 == 0);
            run(pool, i % 7 == 0 ? MS(1) : 0);
        }
        run(pool, MS(20));
        assert_int_equal(calls_sent(pool), 0);
        assert_int_equal(admitted(pool, 0), 8 * 100);
        close_worker_pool(pool);
    }
}

/* What all cores say that they decided is the same, as a whole and for each limit. */
static void assert_same_counts(const struct cluster *one, const struct cluster *other)
{
    struct hr_shard_counts counts[2] = {0};
    struct hr_tally tallies[2][LIMITS_MAX] = {0};
    const struct cluster *const worker_pools[] = {one, other};
    for (uint32_t i = 0; i < COUNT(worker_pools); i++) {
        for (uint32_t core = 0; core < worker_pools[i]->count; core++) {
            struct hr_shard *shard = hr_core_shard(worker_pools[i]->cores[core]);
            counts[i].decisions += hr_shard_counts(shard).decisions;
            counts[i].denied += hr_shard_counts(shard).denied;
            for (uint32_t limit = 0; limit < worker_pools[i]->set.limit_count; limit++) {
                tallies[i][limit].admitted += hr_limiter_tally(hr_shard_limiter(shard), limit).admitted;
                tallies[i][limit].denied += hr_limiter_tally(hr_shard_limiter(shard), limit).denied;
            }
        }
    }
    assert_int_equal(counts[0].decisions, counts[1].decisions);
    assert_int_equal(counts[0].denied, counts[1].denied);
    for (uint32_t limit = 0; limit < one->set.limit_count; limit++) {
        if (tallies[0][limit].admitted != tallies[1][limit].admitted ||
            tallies[0][limit].denied != tallies[1][limit].denied) {
            fail_msg("%u cores, limit %u: %u and %u admitted, %u and %u denied", other->count, limit,
                     (unsigned)tallies[0][limit].admitted, (unsigned)tallies[1][limit].admitted,
                     (unsigned)tallies[0][limit].denied, (unsigned)tallies[1][limit].denied);
        }
    }
}

/* The answer to one more request, whoever decides it, at this very moment. */
static struct hr_span answer_now(struct cluster *pool, uint32_t core, bool detail)
{
    uint32_t request = ask_bucket(pool, core, "u", detail);
    (void)run_cross_requests(pool, core, false);
    turn(pool, core);
    assert_int_equal(pool->requests[request].answers, 1);
    return cluster_last_answer(pool).result;
}

static void a_cross_request_is_answered_as_whoever_decides_it_would(void **state)
{
    (void)state;
    const uint64_t day = (uint64_t)HR_S_PER_DAY * HR_NS_PER_S;
    const struct hr_rule rules[] = {
        {.algorithm = HR_TOKEN_BUCKET, .capacity = 10, .rate = 1, .period_ns = day},
        {.algorithm = HR_GCRA, .capacity = 10, .rate = 3, .period_ns = day},
        {.algorithm = HR_FIXED_WINDOW, .capacity = 10, .period_ns = day},
        {.algorithm = HR_SLIDING_WINDOW, .capacity = 10, .period_ns = day},
        {.algorithm = HR_SLIDING_LOG, .capacity = 10, .period_ns = day},
        {.algorithm = HR_QUOTA, .capacity = 10, .unit = HR_YEAR},
    };
    for (size_t rule = 0; rule < COUNT(rules); rule++) {
        const struct hr_limit limit = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = rules[rule]};
        struct cluster *one = open_worker_pool(3, 2, &limit, 1), *other = open_worker_pool(3, 2, &limit, 1);
        for (uint32_t i = 0; i < 24; i++) { /* of which 14 are denied */
            assert_true(hr_span_equal(answer_now(one, 0, i % 2 == 0), answer_now(other, 1, i % 2 == 0)));
        }
        assert_int_equal(admitted(one, 0), 10);
        assert_int_equal(calls_sent(one) + calls_sent(other), 0);
        assert_same_counts(one, other);
        close_worker_pool(one);
        close_worker_pool(other);
    }
}

/* All cores take turns until one more request is answered; no time passes. */
static struct hr_span answer_of_all(struct cluster *pool, uint32_t core, const char *user, const char *plan,
                                    bool detail)
{
    static struct hr_params params;
    params_of(user, plan, &params);
    params.detail = detail;
    params.present |= HR_PARAM_BIT(HR_PARAM_DETAIL);
    uint32_t request = ask(pool, core, HR_METHOD_CHECK, &params);
    for (uint32_t i = 0; pool->requests[request].answers == 0; i++) {
        assert_true(i < 100);
        turn(pool, i % pool->count);
    }
    return cluster_last_answer(pool).result;
}

static uint64_t coordinated(const struct cluster *pool)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < pool->count; i++) {
        const struct hr_holds *holds = hr_core_holds(pool->cores[i]);
        sum += holds == NULL ? 0 : hr_holds_counts(holds).coordinated;
    }
    return sum;
}

/* User, plan and all together, each counted on whichever core; and none is led as over several nodes. */
static void counters_of_several_cores_answer_as_those_of_one(void **state)
{
    (void)state;
    struct hr_rule all = bucket, user = bucket;
    all.capacity = 60;
    user.capacity = 12;
    const struct hr_limit limits[] = {
        {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = user},
        {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = bucket},
        {.name = HR_SPAN("all"), .rule = all},
    };
    for (uint32_t cores = 2; cores <= CORES_MAX; cores++) {
        struct cluster *one = open_worker_pool(cores, 1, limits, COUNT(limits));
        struct cluster *many = open_worker_pool(cores, cores, limits, COUNT(limits));
        for (uint32_t i = 0; i < 120; i++) {
            const char *who = text_of("u", i % 10), *plan = text_of("p", i % 3);
            uint64_t led_before = coordinated(many);
            struct hr_span told = answer_of_all(many, i % cores, who, plan, i % 4 < 2);
            if (!hr_span_equal(told, answer_of_all(one, 0, who, plan, i % 4 < 2))) {
                fail_msg("%u cores, request %u is answered otherwise", cores, i);
            }
            if (coordinated(many) != led_before) {
                fail_msg("%u cores, request %u was led", cores, i);
            }
        }
        assert_int_equal(admitted(many, 0), 60);
        assert_same_counts(one, many);
        close_worker_pool(one);
        close_worker_pool(many);
    }
}

static void a_cross_request_to_a_core_that_is_not_at_work_is_done_without_a_message(void **state)
{
    (void)state;
    const struct hr_limit limit = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = bucket};
    struct cluster *pool = open_worker_pool(5, 2, &limit, 1);
    (void)ask_whether(pool, 0, "u");
    run(pool, MS(5));
    uint32_t other = hr_shard_counts(hr_core_shard(pool->cores[0])).decisions > 0 ? 1 : 0;
    uint32_t request = ask_whether(pool, other, "u");
    assert_int_equal(pool->requests[request].answers, 0);
    assert_int_equal(run_cross_requests(pool, other, false), 1);
    assert_int_equal(run_cross_requests(pool, other, false), 0);
    assert_false(hr_core_has_packet(pool->cores[other]));
    assert_true(hr_core_has_answer(pool->cores[other]));
    turn(pool, other);
    assert_int_equal(pool->requests[request].answers, 1);
    assert_int_equal(admitted(pool, 0), 2);
    close_worker_pool(pool);
}

static void what_a_cross_request_spent_is_due_for_the_store(void **state)
{
    (void)state;
    const struct hr_limit limit = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = bucket};
    struct cluster *pool = open_worker_pool(4, 2, &limit, 1);
    (void)ask_whether(pool, 0, "u");
    run(pool, MS(250)); /* all is stored */
    uint32_t owner = hr_shard_counts(hr_core_shard(pool->cores[0])).decisions > 0 ? 0 : 1;
    const struct hr_shard *shard = hr_core_shard(pool->cores[owner]);
    assert_int_equal(hr_shard_oldest_change(shard, pool->now.steady), pool->now.steady);
    (void)ask_whether(pool, 1 - owner, "u");
    run(pool, MS(2));
    assert_int_equal(hr_shard_counts(shard).decisions, 2);
    assert_true(hr_shard_oldest_change(shard, pool->now.steady) < pool->now.steady);
    close_worker_pool(pool);
}

/* The limit has another number then, and the one that has its own admits anything. */
static void a_cross_request_that_meets_new_limits_is_decided_by_them(void **state)
{
    (void)state;
    static const struct hr_rule wide = {
        .algorithm = HR_TOKEN_BUCKET, .capacity = 1000000, .rate = 1, .period_ns = (uint64_t)HR_PERIOD_NS_MAX};
    const struct hr_limit old = {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = bucket};
    const struct hr_limit all[] = {{.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = wide}, old};
    struct hr_limit_set set;
    size_t bytes = hr_limit_set_bytes(all, 2);
    void *memory = malloc(bytes);
    assert_non_null(memory);
    assert_int_equal(hr_limit_set_build(&set, all, 2, memory, bytes), HR_OK);
    struct cluster *pool = open_worker_pool(9, 4, &old, 1);
    (void)ask_whether(pool, 0, "u");
    run(pool, MS(5));
    for (uint32_t i = 0; i < 400; i++) {
        (void)ask_whether(pool, i % 4, "u");
    }
    run(pool, MS(1) / 20); /* some are in flight */
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(hr_core_load(pool->cores[i], &set, pool->now), HR_OK);
    }
    run(pool, MS(50));
    assert_int_equal(admitted(pool, 0), 100);
    close_worker_pool(pool);
    free(memory);
}

/* Some are in flight when the user's limit becomes one that cross-shard requests cannot answer for. */
static struct cluster *change_user_limit(enum hr_mode mode, const struct hr_rule *user, void **ret_memory)
{
    const struct hr_limit old[] = {
        {.name = HR_SPAN("user"), .key = &user_key, .key_count = 1, .rule = bucket},
        {.name = HR_SPAN("plan"), .key = &plan_key, .key_count = 1, .rule = bucket},
    };
    static struct hr_limit changed[2];
    memcpy(changed, old, sizeof(old));
    changed[0].rule = *user;
    changed[0].mode = mode;
    static struct hr_limit_set set;
    size_t bytes = hr_limit_set_bytes(changed, 2);
    *ret_memory = malloc(bytes);
    assert_non_null(*ret_memory);
    assert_int_equal(hr_limit_set_build(&set, changed, 2, *ret_memory, bytes), HR_OK);
    struct cluster *pool = open_worker_pool(9, 4, old, 2);
    for (uint32_t i = 0; i < 400; i++) {
        (void)check(pool, i % 4, text_of("u", i % 20), i % 3 == 0 ? NULL : text_of("p", i % 20), NULL);
    }
    run(pool, MS(1) / 10);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(hr_core_load(pool->cores[i], &set, pool->now), HR_OK);
    }
    run(pool, MS(50));
    return pool;
}

static void a_cross_request_takes_no_slot_of_which_nobody_hears(void **state)
{
    (void)state;
    const struct hr_rule slots = {.algorithm = HR_CONCURRENCY, .capacity = 50, .ttl_ns = (uint64_t)(60 * HR_NS_PER_S)};
    void *memory;
    struct cluster *pool = change_user_limit(HR_ENFORCE, &slots, &memory);
    uint32_t told = 0, lent = 0;
    (void)admitted(pool, 0);
    for (uint32_t i = 0; i < pool->request_count; i++) {
        told += pool->requests[i].lease.hi != 0;
    }
    for (uint32_t i = 0; i < pool->count; i++) {
        lent += hr_limiter_usage(hr_shard_limiter(hr_core_shard(pool->cores[i]))).leases;
    }
    assert_true(told > 0);
    assert_int_equal(told, lent);
    close_worker_pool(pool);
    free(memory);
}

static void a_cross_request_charges_nothing_for_a_limit_that_is_now_in_shadow_and_denies_nobody(void **state)
{
    (void)state;
    struct hr_rule none = bucket;
    none.capacity = 10;
    void *memory;
    struct cluster *pool = change_user_limit(HR_SHADOW, &none, &memory);
    uint32_t plans_admitted = 0;
    uint64_t spent = 0;
    (void)admitted(pool, 0);
    for (uint32_t i = 0; i < pool->request_count; i++) {
        plans_admitted += i % 3 != 0 && pool->requests[i].allowed;
    }
    for (uint32_t i = 0; i < 20; i++) {
        spent += 100 - left_of(pool, i % 4, NULL, text_of("p", i));
    }
    assert_int_equal(plans_admitted, spent);
    close_worker_pool(pool);
    free(memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_limit_is_counted_exactly_whichever_core_is_asked),
        cmocka_unit_test(several_limits_on_several_cores_are_all_or_nothing),
        cmocka_unit_test(nobody_is_denied_for_what_others_only_hold),
        cmocka_unit_test(what_is_above_a_limit_is_denied_while_others_hold_its_counters),
        cmocka_unit_test(what_does_not_fit_even_without_the_holds_of_others_does_not_wait_for_them),
        cmocka_unit_test(a_check_many_that_has_begun_goes_on_whatever_others_hold),
        cmocka_unit_test(an_id_is_charged_once_whichever_core_it_comes_to),
        cmocka_unit_test(a_lease_is_released_and_a_cost_given_back_through_any_core),
        cmocka_unit_test(more_than_there_is_room_for_is_refused_and_never_lost),
        cmocka_unit_test(what_one_counter_decides_crosses_without_a_call_and_is_counted_exactly),
        cmocka_unit_test(a_cross_request_is_answered_as_whoever_decides_it_would),
        cmocka_unit_test(counters_of_several_cores_answer_as_those_of_one),
        cmocka_unit_test(a_cross_request_to_a_core_that_is_not_at_work_is_done_without_a_message),
        cmocka_unit_test(what_a_cross_request_spent_is_due_for_the_store),
        cmocka_unit_test(a_cross_request_that_meets_new_limits_is_decided_by_them),
        cmocka_unit_test(a_cross_request_takes_no_slot_of_which_nobody_hears),
        cmocka_unit_test(a_cross_request_charges_nothing_for_a_limit_that_is_now_in_shadow_and_denies_nobody),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
