/* An owner crashes while its disk refuses writes, so only its standby has the counts. */
#include <stdio.h>

#include "tests/unit/chaos/sim/faulty_region.h"

#define QUOTA 100
#define KEYS 200

enum { OWNER, STANDBY };

static const char limits_text[] = "limits:\n"
                                  "  - {name: yearly, key: [yearly], quota: 100/year, on_unavailable: deny}\n";

/* Asks for the whole quota of each key that is at OWNER and STANDBY, without waiting. Returns how many they are. */
static uint32_t send_for_all_keys(void)
{
    static char key[16];
    uint32_t count = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "%u", i);
        choose("yearly", hr_span_of(key));
        if (region.owner == OWNER && region.standby == STANDBY) {
            send_requests(OWNER, 1, QUOTA);
            count++;
        }
    }
    assert_true(count > 10);
    return count;
}

static void spend_unstored_and_restart(void)
{
    struct faulty_node *owner = &region.nodes[OWNER];
    owner->disk.state.is_failing = true;
    region.admitted = 0;
    const uint32_t count = send_for_all_keys();
    run_ms(1000);
    assert_int_equal(region.admitted, count);
    region.admitted = 0;

    crash(OWNER);
    hr_sim_disk_crash(&owner->disk);
    owner->disk.state.is_failing = false;
    assert_int_equal(hr_sim_node_start(&owner->sim, &owner->disk, region.now), HR_OK);
}

static void assert_all_spent(void)
{
    run_ms(6000);
    region.may_be_unavailable = false;
    (void)send_for_all_keys();
    run_ms(200);
    assert_int_equal(region.answered, region.asked);
    assert_false(region.last.degraded);
    assert_int_equal(region.admitted, 0);
}

/* The standby also sends full copies of its own partitions, which alone would fill the stream. */
static void a_slow_stream_loses_no_count(void **state)
{
    (void)state;
    spend_unstored_and_restart();
    region.nodes[STANDBY].stream_gap_ns[OWNER] = 2 * HR_NS_PER_S;
    run_ms(20000);
    region.nodes[STANDBY].stream_gap_ns[OWNER] = 0;
    assert_all_spent();
}

static void the_owner_waits_for_a_standby_that_pauses_in_the_merge(void **state)
{
    (void)state;
    spend_unstored_and_restart();
    region.nodes[STANDBY].drops[OWNER] = KIND(STREAM);
    run_ms(600);
    region.nodes[STANDBY].is_paused = true;
    run_ms(700);
    region.nodes[STANDBY].is_paused = false;
    run_ms(300);

    region.may_be_unavailable = true;
    (void)send_for_all_keys();
    run_ms(100);
    region.nodes[STANDBY].drops[OWNER] = 0;
    assert_all_spent();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_slow_stream_loses_no_count),
        TEST(the_owner_waits_for_a_standby_that_pauses_in_the_merge),
    };
    region.limits_text = limits_text;
    region.workers = 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
