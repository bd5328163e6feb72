/* Cores of three regions on a virtual network, with stores in memory and two strict caps: a bucket and a quota. */
#ifndef HR_TESTS_UNIT_NODE_CORE_CAP_CLUSTER_H
#define HR_TESTS_UNIT_NODE_CORE_CAP_CLUSTER_H

#include "gossip/message/generation.h"
#include "tests/lib/cluster.h"

#define MS(n) ((n) * HR_NS_PER_MS)
#define START_NS (INT64_C(1700000100) * HR_NS_PER_S) /* well within an hour of Unix time */
#ifndef REGIONS
#define REGIONS 3
#define NODES_EACH 2
#endif
#define NODES (REGIONS * NODES_EACH)
#define STORE_NS MS(3)

#define ABSENT UINT32_MAX

#define RATE 200
#define UNITS 4000

/* What an answer's own way may hide: 20 ms of the rate, and a token that is half minted. */
#define SLACK 6

struct setting {
    struct hr_rule rules[2];
    uint32_t weights[REGIONS];
    uint32_t counters_max, hot_max;
    bool is_bucket_shadow, is_bucket_in_memory;
};

struct world {
    struct cluster cluster;
    struct setting setting;
    uint64_t seed;
    uint32_t weights[NODES][REGIONS]; /* of each node file; ABSENT: it lacks that region */
    struct hr_limit limits[2];
    struct hr_pattern patterns[2];
    struct hr_condition conditions[2];
    uint32_t customer; /* who asks */
    uint64_t cost;     /* 0 only looks */

    /* What was answered */
    uint64_t answers, errors, admitted[2], denied[2], wants_share;
    struct hr_response_row row; /* of the last decision */
    double level, highest;      /* of the reference bucket that `count` fills */
    hr_ns counted_at;
};

enum { BUCKET, QUOTA };
static const char *const routes[] = {"rate", "units"};
static const char *const region_names[] = {"ap", "eu", "us"};

static inline hr_ns steady_of(const struct world *world, uint32_t index)
{
    return cluster_now(&world->cluster, index).steady;
}

static inline void configure(struct cluster *cluster, uint32_t index, struct hr_core_config *config)
{
    const struct world *world = cluster->user;
    const char *region = region_names[index / NODES_EACH];
    bool all_join_eu = world->setting.weights[0] == ABSENT;
    uint32_t first = all_join_eu ? NODES_EACH : 0, second = all_join_eu ? NODES_EACH + 1 : NODES_EACH;
    config->seeds[0] = hr_span_of(cluster->nodes[index == first ? second : first].gossip);
    for (uint32_t k = 0; k < REGIONS; k++) {
        if (world->weights[index][k] != ABSENT) {
            config->regions[config->region_count].name = hr_span_of(region_names[k]);
            config->regions[config->region_count++].weight = world->weights[index][k];
        }
    }
    config->shard.sizes.counters_max = world->setting.counters_max;
    config->shard.sizes.shares_max = config->region_count > 1 ? 64 : 0;
    config->shard.region = hr_span_of(region);
    config->hot_max = world->setting.hot_max;
    config->self.incarnation = hr_generation_begin(1000 + (uint64_t)cluster->nodes[index].boots);
    (void)snprintf(config->self.region, sizeof(config->self.region), "%s", region);
}

/* keeps_disk: what was committed is there in the next boot. */
static inline void end_boot(struct world *world, uint32_t index, bool keeps_disk)
{
    struct node *node = &world->cluster.nodes[index];
    bool loses_disk = !keeps_disk && world->cluster.cores[index] != NULL;
    cluster_crash(&world->cluster, index);
    if (loses_disk) {
        hr_memory_disk_free(node->disk);
        node->disk = hr_memory_disk_new();
        assert_non_null(node->disk);
    }
}

static inline void fill_limit(struct world *world, int which, struct hr_rule rule)
{
    static const struct hr_span key = {"customer", 8};
    world->patterns[which] = (struct hr_pattern){.kind = HR_MATCH_EXACT, .text = hr_span_of(routes[which])};
    world->conditions[which] =
        (struct hr_condition){.attribute = HR_SPAN("route"), .pattern_count = 1, .patterns = &world->patterns[which]};
    world->limits[which] = (struct hr_limit){.name = hr_span_of(routes[which]),
                                             .key_count = 1,
                                             .key = &key,
                                             .when_count = 1,
                                             .when = &world->conditions[which],
                                             .rule = rule,
                                             .scope = HR_SCOPE_GLOBAL,
                                             .reserve_ppm = HR_RESERVE_PPM_DEFAULT,
                                             .on_unavailable = HR_UNAVAILABLE_DENY};
}

/* Every admission, in the order of time, into a bucket that drains at the rate of the cap. */
static inline void count(struct world *world, int which, const struct hr_response_decision *decision)
{
    if (!decision->allowed) {
        world->denied[which]++;
        world->wants_share += decision->rows[0].wants_share;
        return;
    }
    world->admitted[which]++;
    if (which == BUCKET) {
        double drained = (double)(world->cluster.now.steady - world->counted_at) * RATE / HR_NS_PER_S;
        world->level = (world->level > drained ? world->level - drained : 0) + 1;
        world->counted_at = world->cluster.now.steady;
        if (world->level > world->highest) {
            world->highest = world->level;
        }
    }
}

static inline void note_answer(struct cluster *cluster, const struct hr_call *call, struct hr_span frame)
{
    static struct hr_response_decision decision;
    struct world *world = cluster->user;
    struct hr_message message;
    struct hr_fault fault;
    assert_int_equal(hr_message_decode(frame, &message), HR_OK);
    world->answers++;
    if (hr_unpack_error(message.error, &fault)) {
        world->errors++;
        return; /* nobody was admitted */
    }
    struct hr_unpacker in = {message.result};
    assert_int_equal(hr_unpack_decision(&in, &decision), HR_OK);
    world->row = decision.rows[0];
    count(world, (int)call->msgid, &decision);
}

static inline void open_node(struct world *world, uint8_t index)
{
    struct node *node = &world->cluster.nodes[index];
    (void)snprintf(node->name, sizeof(node->name), "n%d", index);
    node->region = index / NODES_EACH;
    node->steady_off_ns = (1 + 3600 * index) * HR_NS_PER_S - START_NS; /* each steady clock has its own origin */
    node->wall_off_ns = (int64_t)hr_rng_below(&world->cluster.rng, (uint64_t)MS(10000)) - MS(5000);
    node->disk = hr_memory_disk_new();
    assert_non_null(node->disk);
    memcpy(world->weights[index], world->setting.weights, sizeof(world->setting.weights));
    if (world->setting.weights[node->region] != ABSENT) {
        cluster_boot(&world->cluster, index);
    }
}

static inline struct world *open_world(uint64_t seed, const struct setting *setting)
{
    struct world *world = calloc(1, sizeof(*world));
    assert_non_null(world);
    world->seed = seed;
    world->counted_at = START_NS;
    world->setting = *setting;
    world->cost = 1;
    fill_limit(world, BUCKET, setting->rules[BUCKET]);
    fill_limit(world, QUOTA, setting->rules[QUOTA]);
    world->limits[BUCKET].mode = setting->is_bucket_shadow ? HR_SHADOW : HR_ENFORCE;
    world->limits[BUCKET].durability = setting->is_bucket_in_memory ? HR_MEMORY : HR_PERIODIC;

    struct cluster *cluster = &world->cluster;
    cluster_init(cluster, NODES, (struct hr_rng){seed}, START_NS / HR_NS_PER_S);
    cluster_set_limits(cluster, world->limits, 2);
    cluster->config.shard.sizes = (struct hr_limiter_sizes){
        .leases_max = 8, .log_blocks_max = 8, .limits_max = 4, .reserves_max = 8, .saves = true};
    cluster->config.shard.waiting_max = cluster->config.shard.replies_max = 64;
    cluster->config.shard.replies_bytes = 1U << 20;
    cluster->config.calls_max = 256;
    cluster->config.map_entries_max = 16;
    cluster->config.map_entry_bytes = 4096;
    cluster->configure = configure;
    cluster->reorders = true;
    cluster->store_ns = STORE_NS;
    cluster->on_answer = note_answer;
    cluster->user = world;
    for (uint8_t i = 0; i < NODES; i++) {
        open_node(world, i);
    }
    return world;
}

static inline void close_world(struct world *world)
{
    cluster_deinit(&world->cluster);
    free(world);
}

static inline void ask_as(struct world *world, uint32_t index, int which, uint64_t msgid)
{
    static struct hr_params params;
    static char customer[16];
    (void)snprintf(customer, sizeof(customer), "%u", world->customer);
    params = (struct hr_params){.cost = world->cost, .detail = true, .attribute_count = 2};
    params.attributes[1] = (struct hr_attribute){HR_SPAN("customer"), hr_span_of(customer)};
    params.present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES) | HR_PARAM_BIT(HR_PARAM_COST);
    params.attributes[0] = (struct hr_attribute){HR_SPAN("route"), hr_span_of(routes[which])};
    const struct hr_call call = {
        .connection = 1, .msgid = msgid, .method = HR_METHOD_CHECK, .params = cluster_encode(&params)};
    cluster_serve(&world->cluster, index, &call, world->cluster.on_answer);
    (void)cluster_drain(&world->cluster, index);
}

static inline void ask(struct world *world, uint32_t index, int which)
{
    ask_as(world, index, which, (uint64_t)which);
}

/* Requests a second of each region; the milliseconds between two follow from that. */
static inline void offer(struct world *world, const uint32_t offered[REGIONS], int which)
{
    for (uint32_t k = 0; k < REGIONS; k++) {
        uint32_t index = k * NODES_EACH + (uint32_t)hr_rng_below(&world->cluster.rng, NODES_EACH);
        if (world->cluster.cores[index] != NULL && hr_rng_below(&world->cluster.rng, 1000) < offered[k]) {
            ask(world, index, which);
        }
    }
}

static inline void run(struct world *world, hr_ns ns, const uint32_t offered[REGIONS], int which)
{
    for (hr_ns end = world->cluster.now.steady + ns; world->cluster.now.steady < end;) {
        cluster_step(&world->cluster);
        offer(world, offered, which);
    }
}

static inline void cut(struct world *world, uint32_t region, bool is_cut)
{
    for (uint32_t k = 0; k < REGIONS; k++) {
        world->cluster.is_cut[region][k] = world->cluster.is_cut[k][region] = is_cut && k != region;
    }
}

static inline void crash_briefly(struct world *world, uint32_t index, bool keeps_disk)
{
    end_boot(world, index, keeps_disk);
    world->cluster.nodes[index].back_at =
        world->cluster.now.steady + MS(200) + (hr_ns)hr_rng_below(&world->cluster.rng, (uint64_t)MS(2000));
}

static const uint32_t nothing[REGIONS] = {0};

static inline bool is_settled(const struct world *world, uint32_t index)
{
    struct hr_cap_status status;
    hr_cap_keeper_status(hr_core_caps(world->cluster.cores[index]), steady_of(world, index), &status);
    return status.origin != HR_CAP_ORIGIN_UNKNOWN && status.is_adopted && status.is_agreed && status.epoch >= 1;
}

static inline struct world *open_with(uint64_t seed, const struct setting *setting)
{
    struct world *world = open_world(seed, setting);
    run(world, MS(9000), nothing, BUCKET);
    for (uint32_t i = 0; i < NODES; i++) {
        if (world->cluster.cores[i] != NULL && hr_core_caps(world->cluster.cores[i]) != NULL && !is_settled(world, i)) {
            fail_msg("seed %llu: node %u has not settled", (unsigned long long)seed, i);
        }
    }
    return world;
}

#define HOT_MAX 16

/* So many a day, as a bucket and as a quota. No run is long enough for a token to come in. */
static inline struct setting daily(uint64_t units)
{
    struct setting setting = {
        .rules = {{.algorithm = HR_TOKEN_BUCKET, .capacity = units, .rate = units, .period_ns = 86400 * HR_NS_PER_S},
                  {.algorithm = HR_QUOTA, .unit = HR_DAY, .capacity = units}},
        .counters_max = 1000,
        .hot_max = HOT_MAX,
    };
    for (uint32_t k = 0; k < REGIONS; k++) {
        setting.weights[k] = 1;
    }
    return setting;
}

static inline void idle(struct world *world, int64_t ms)
{
    run(world, MS(ms), nothing, BUCKET);
}

/* One request, and the wait for its answer. */
static inline bool spend(struct world *world, uint32_t region, int which, uint32_t customer, uint64_t cost)
{
    uint64_t answers = world->answers, admitted = world->admitted[which];
    uint32_t index = region * NODES_EACH;
    index += world->cluster.cores[index] == NULL;
    if (world->cluster.cores[index] == NULL) {
        return false;
    }
    world->customer = customer;
    world->cost = cost;
    ask(world, index, which);
    for (int ms = 0; world->answers == answers; ms++) {
        assert_true(ms < 5000);
        cluster_step(&world->cluster);
    }
    return world->admitted[which] > admitted;
}

/* The phases of headroomd's stop. */
#define LEAVE_MS_MAX 10000
#define FAREWELL_MS 300
#define SAVE_MS 200

/* One millisecond of a stop. *left_ms, at first 0, is when the node has left. True once the node is down. */
static inline bool continue_stop(struct cluster *cluster, uint32_t index, uint32_t ms, uint32_t *left_ms)
{
    if (*left_ms == 0) {
        *left_ms = hr_core_leave(cluster->cores[index], cluster_now(cluster, index)) || ms > LEAVE_MS_MAX ? ms : 0;
    } else if (ms == *left_ms + FAREWELL_MS) {
        hr_core_drain(cluster->cores[index], cluster_now(cluster, index));
    } else if (ms == *left_ms + FAREWELL_MS + SAVE_MS) {
        cluster_crash(cluster, index);
    }
    return cluster->cores[index] == NULL;
}

static inline void stop_cleanly(struct world *world, uint32_t index)
{
    for (int ms = 0; !hr_core_leave(world->cluster.cores[index], cluster_now(&world->cluster, index)); ms++) {
        assert_true(ms < 20000);
        cluster_step(&world->cluster);
    }
    hr_core_drain(world->cluster.cores[index], cluster_now(&world->cluster, index));
    idle(world, 100);
    end_boot(world, index, true);
}

#endif
