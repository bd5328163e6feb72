/* Replication under load, from a node with two workers to standbys that acknowledge late. */
#include <stdio.h>

#include "node/core/core_state.h"
#include "tests/unit/chaos/sim/faulty_region.h"

#define WORKERS 2
#define ROUND_TRIP_MS 40
#define CHECKS_PER_MS 45 /* of each worker; their answers are replicated */

static const char limits_text[] = "limits:\n  - {name: monthly, key: [monthly], quota: 1G/month}\n";

/* Returns a key whose counter this worker of node 0 owns, with node 1 as its standby. */
static struct hr_span key_of(uint32_t worker)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    static struct hr_touches touches;
    struct hr_core *core = hr_node_of(region.nodes[0].sim.core)->cores[worker];
    for (const char *key = letters; *key != '\0'; key++) {
        choose("monthly", hr_span_of(key));
        const struct hr_request request = hr_params_request(&region.params, 0);
        assert_int_equal(hr_limiter_touches(core->limiter, &request, &touches), HR_OK);
        if (region.standby == 1 && hr_core_is_own(core, touches.at[0].counter, region.now)) {
            return hr_span_of(key);
        }
    }
    fail_msg("no key fits");
    return HR_SPAN("");
}

static void check_with_new_id(struct hr_span key)
{
    static char id[16];
    (void)snprintf(id, sizeof(id), "%u", region.asked);
    region.params.attributes[0].value = key;
    region.params.id = hr_span_of(id);
    region.params.present |= HR_PARAM_BIT(HR_PARAM_ID);
    send_requests(0, 1, 1);
}

static void the_copies_of_every_worker_keep_up(void **state)
{
    (void)state;
    const struct hr_span keys[WORKERS] = {key_of(0), key_of(1)};
    for (uint32_t ms = 0; ms < 1500; ms++) {
        for (uint32_t i = 0; i < WORKERS * CHECKS_PER_MS; i++) {
            check_with_new_id(keys[i % WORKERS]);
        }
        region.nodes[1].is_paused = ms % ROUND_TRIP_MS != 0;
        run_ms(1);
        for (uint32_t worker = 0; worker < WORKERS; worker++) {
            const struct hr_shard *shard = hr_node_of(region.nodes[0].sim.core)->cores[worker]->shard;
            const hr_ns lag_ns = region.now.steady - hr_shard_oldest_uncopied(shard, region.now.steady);
            assert_in_range(lag_ns / HR_NS_PER_MS, 0, 500);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_copies_of_every_worker_keep_up, set_up, tear_down),
    };
    region.limits_text = limits_text;
    region.workers = WORKERS;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
