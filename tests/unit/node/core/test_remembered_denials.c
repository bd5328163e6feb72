/* Which denials have `remember_ms` in a region of three. Each test uses many keys, so that their owners vary. */
#include "gossip/message/protocol_level.h"
#include "node/config/limits/limits_yaml.h"
#include "rpc/api/remember.h"
#include "tests/lib/cluster.h"

#define KEYS 200
#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

static const char limits_text[] = "limits:\n"
                                  "- {name: small, key: [a], quota: 1/month, durability: memory}\n"
                                  "- {name: large, key: [b], quota: 100/month, durability: memory}\n"
                                  "- {name: tries, key: [c], quota: 20/month, durability: memory, count_denied: true}\n"
                                  "- {name: cap, key: [d], quota: 10/month, scope: global}\n";

static struct cluster cluster;

static void keep_answer(struct cluster *answered, const struct hr_call *call, struct hr_span frame)
{
    (void)call;
    answered->answer.wanted = frame.bytes;
}

static int set_up(void **state)
{
    struct hr_problem problem;
    const struct hr_limits_file *file = *state = hr_limits_file_parse(hr_span_of(limits_text), "limits.yaml", &problem);
    if (file == NULL) {
        fail_msg("%s", problem.what);
        return -1;
    }
    cluster_init(&cluster, 3, (struct hr_rng){1}, 1700006380);
    cluster_set_limits(&cluster, file->limits, file->limit_count);
    cluster.config.region_count = 2;
    cluster.config.regions[0].name = cluster.config.shard.region = HR_SPAN("eu");
    cluster.config.regions[1].name = HR_SPAN("us");
    cluster.config.regions[0].weight = cluster.config.regions[1].weight = 1;
    cluster.config.hot_max = cluster.config.map_entries_max = 16;
    cluster.config.map_entry_bytes = 4096;
    cluster.config.shard.sizes = (struct hr_limiter_sizes){.counters_max = 1024,
                                                           .leases_max = 8,
                                                           .log_blocks_max = 8,
                                                           .limits_max = 8,
                                                           .reserves_max = 64,
                                                           .shares_max = 64,
                                                           .saves = true};
    cluster.config.shard.remember_ms_max = HR_REMEMBER_MS_MAX;
    cluster.config.self.incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL);
    cluster.on_answer = keep_answer;
    for (uint32_t i = 0; i < cluster.count; i++) {
        cluster_boot(&cluster, i);
    }
    cluster_run(&cluster, 10 * HR_NS_PER_S);
    return 0;
}

static int tear_down(void **state)
{
    cluster_deinit(&cluster);
    hr_limits_file_free(*state);
    return 0;
}

/* Sends a check of cost 20. Each letter of `names` is an attribute. */
static void send_check(uint32_t node, const char *names, uint32_t key, bool detail)
{
    char value[16];
    (void)snprintf(value, sizeof(value), "%u", key);
    struct hr_params params = {.present = BIT(ATTRIBUTES) | BIT(COST) | BIT(DETAIL), .cost = 20, .detail = detail};
    for (const char *name = names; *name != '\0'; name++) {
        params.attributes[params.attribute_count++] = (struct hr_attribute){{name, 1}, hr_span_of(value)};
    }
    const struct hr_call call = {.connection = 1, .method = HR_METHOD_CHECK, .params = cluster_encode(&params)};
    cluster.answer.wanted = 0;
    cluster_serve(&cluster, node, &call, keep_answer);
    (void)cluster_drain(&cluster, node);
}

static const struct hr_response_decision *await_decision(void)
{
    static struct hr_response_decision decision;
    for (uint32_t ms = 0; cluster.answer.wanted == 0; ms++) {
        assert_true(ms < 2000);
        cluster_step(&cluster);
    }
    assert_int_equal(hr_unpack_decision(&(struct hr_unpacker){cluster_last_answer(&cluster).result}, &decision), HR_OK);
    return &decision;
}

static const struct hr_response_decision *denial(const char *names, uint32_t key, bool detail)
{
    send_check(0, names, key, detail);
    const struct hr_response_decision *decision = await_decision();
    assert_false(decision->allowed);
    return decision;
}

static void a_denial_by_plain_limits_is_remembered(void **state)
{
    (void)state;
    for (uint32_t key = 0; key < KEYS; key++) {
        assert_int_equal(denial("ab", key, true)->remember_ms, HR_REMEMBER_MS_MAX);
        assert_int_equal(denial("ab", key, false)->remember_ms, HR_REMEMBER_MS_MAX);
    }
}

/* A hold takes all of `tries`, and its commit is lost. So that owner stays busy until the call deadline. */
static void a_denial_that_lacks_a_row_is_not_remembered(void **state)
{
    (void)state;
    uint32_t incomplete = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        send_check(1, "bc", key, true);
        cluster.is_mute[1] = true;
        assert_true(await_decision()->allowed);
        const struct hr_response_decision *decision = denial("ac", key, true);
        assert_int_equal(decision->remember_ms, 0);
        incomplete += decision->row_count == 1 && !decision->degraded;
        cluster.is_mute[1] = false;
        cluster_run(&cluster, 300 * HR_NS_PER_MS);
    }
    assert_true(incomplete > 0);
}

static void a_denial_by_a_strict_cap_is_not_remembered(void **state)
{
    (void)state;
    for (uint32_t key = 0; key < KEYS; key++) {
        assert_true(denial("d", key, true)->rows[0].is_shared);
        assert_int_equal(denial("d", key, true)->remember_ms, 0);
        assert_int_equal(denial("d", key, false)->remember_ms, 0);
        assert_int_equal(denial("bd", key, false)->remember_ms, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_denial_by_plain_limits_is_remembered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_denial_that_lacks_a_row_is_not_remembered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_denial_by_a_strict_cap_is_not_remembered, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
