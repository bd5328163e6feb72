/* Loose caps on a link that carries a part of their reports. It is the trial `narrow_triple` of
 * tests/system/caps/test_congestion.py, with a quarter of its load and bandwidth and a tenth of its keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "chaos/sim/sim.h"
#include "tests/lib/chosen_defect.h"

#define LIMITS                                                                      \
    "limits:\n"                                                                     \
    "- {name: caller, key: caller, quota: 1000/month, scope: global, cap: loose}\n" \
    "- {name: small, key: user, quota: 100000/month, scope: global, cap: loose}\n"  \
    "- {name: medium, key: user, quota: 200000/month, scope: global, cap: loose}\n" \
    "- {name: large, key: user, quota: 400000/month, scope: global, cap: loose}\n"
#define WHOLE 100000
#define CALLER_QUOTA 1000
#define CALLER_MAX 1100

#define HONEST 20000
#define HONEST_PER_S 2500
#define SPENDERS 30
#define CALLERS 4

/* Of the run. Four links share 250 kbit/s from 14 s to 36 s. */
#define SCHEDULE "14s 22s narrow eu us 7800"
#define LOAD_FROM_NS (14 * HR_NS_PER_S)
#define SPEND_FROM_NS (20 * HR_NS_PER_S)
#define SPEND_FOR_NS (12 * HR_NS_PER_S)
#define LASTS_NS (46 * HR_NS_PER_S)

enum { EU, US };

static void add(struct hr_traffic *traffic, struct hr_span attribute, uint32_t customer, uint64_t cost,
                struct hr_traffic_stream stream)
{
    char value[16];
    (void)snprintf(value, sizeof(value), "%u", customer);
    const struct hr_attribute attributes[] = {{attribute, hr_span_of(value)}};
    const struct hr_request request = {.attributes = attributes, .attribute_count = 1, .cost = cost};
    stream.first -= HR_SIM_TRAFFIC_FROM_NS;
    assert_int_equal(hr_traffic_add_check(traffic, &request, &stream.check), HR_OK);
    assert_int_equal(hr_traffic_add_stream(traffic, stream), HR_OK);
}

/* A spender takes a whole quota in eu, and then asks us for single units, which cannot exhaust it there. */
static void add_customers(struct hr_traffic *traffic, uint32_t honest)
{
    const hr_ns apart = HR_NS_PER_S / HONEST_PER_S, probe_every = 100 * HR_NS_PER_MS;
    for (uint32_t i = 0; i < honest; i++) {
        add(traffic, HR_SPAN("user"), SPENDERS + i, 1,
            (struct hr_traffic_stream){LOAD_FROM_NS + i * apart, honest * apart, .region = EU});
    }
    for (uint32_t i = 0; i < SPENDERS; i++) {
        hr_ns at = SPEND_FROM_NS + i * (SPEND_FOR_NS / SPENDERS + 3 * HR_NS_PER_MS);
        add(traffic, HR_SPAN("user"), i, WHOLE, (struct hr_traffic_stream){at, LASTS_NS, .region = EU});
        add(traffic, HR_SPAN("user"), i, 1, (struct hr_traffic_stream){at + probe_every, probe_every, .region = US});
    }
    for (uint32_t i = 0; i < CALLERS; i++) {
        hr_ns at = SPEND_FROM_NS + i * HR_NS_PER_S;
        add(traffic, HR_SPAN("caller"), i, 1, (struct hr_traffic_stream){at, HR_NS_PER_S / 50, .region = EU});
        add(traffic, HR_SPAN("caller"), i, 1, (struct hr_traffic_stream){at, HR_NS_PER_S / 50, .region = US});
    }
}

/* The invariant bounds the others too: they call 100 times in the second that it allows. */
static uint64_t admitted_to_caller(const struct hr_sim_outcome *outcome)
{
    uint64_t sum = 0;
    assert_int_equal(outcome->timelines[0].limit, 0);
    for (uint32_t i = 0; i < HR_SIM_SLOTS; i++) {
        sum += outcome->timelines[0].slots[i].admitted;
    }
    return sum;
}

static void run(uint32_t honest)
{
    struct hr_problem problem;
    struct hr_schedule schedule = {0};
    struct hr_traffic traffic = {0};
    struct hr_sim_outcome outcome;
    struct hr_limits_file *limits = hr_limits_file_parse(HR_SPAN(LIMITS), "limits", &problem);
    assert_non_null(limits);
    add_customers(&traffic, honest);
    const struct hr_sim_options options = {.seed = 1,
                                           .shape = {2, 2},
                                           .lasts_ns = LASTS_NS,
                                           .rps = HONEST_PER_S,
                                           .keys = HONEST,
                                           .flush_interval_ns = 100 * HR_NS_PER_MS,
                                           .urgent_ns = HR_NS_PER_S,
                                           .workers = 1,
                                           .has_right_clocks = true,
                                           .limits = limits,
                                           .traffic = &traffic};
    assert_true(hr_schedule_parse(&schedule, HR_SPAN(SCHEDULE), "schedule", options.shape, &problem));
    assert_true(hr_sim_run(&options, &schedule, false, &outcome, &problem));
    const enum hr_check first = outcome.first;
    const uint64_t admitted = admitted_to_caller(&outcome), denied = outcome.counts.denied;
    print_message("the first caller got %u of %d\n", (unsigned)admitted, CALLER_QUOTA);
    if (first != HR_CHECK_COUNT) {
        print_message("%s, %u times: %s\n", hr_check_forms[first].name, (unsigned)outcome.verdicts[first].violated,
                      outcome.verdicts[first].first);
    }
    hr_sim_outcome_deinit(&outcome);
    hr_schedule_deinit(&schedule);
    hr_traffic_deinit(&traffic);
    hr_limits_file_free(limits);
    assert_int_equal(first, HR_CHECK_COUNT);
    assert_in_range(admitted, CALLER_QUOTA, CALLER_MAX);
    assert_true(denied > CALLERS * 1200 + SPENDERS * 100); /* a caller sends 2,200: spenders were denied too */
}

static void the_link_has_room_for_the_urgent_reports(void **state)
{
    (void)state;
    run(0);
}

static void urgent_reports_pass_the_others_on_a_narrow_link(void **state)
{
    (void)state;
    run(HONEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_link_has_room_for_the_urgent_reports),
        cmocka_unit_test(urgent_reports_pass_the_others_on_a_narrow_link),
    };
    choose_defect();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
