/* Signals and list edits among three nodes of one region and one of another, with two workers each, in virtual time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "gossip/sync/signal_exchange.h"
#include "gossip/sync/table_exchange.h"
#include "limiter/signal/list_edits.h"

#define S HR_NS_PER_S
#define STEP_NS (10 * HR_NS_PER_MS)
#define NODES 4U
#define FOREIGN 3U
#define WORKERS (2 * NODES)
#define IN_REGION (2 * FOREIGN) /* workers */
#define OUTBOX_BYTES (2U << 20)

enum { BREAKER, GAUGE };

static const struct hr_signal specs[] = {
    {.name = {"payments", 8}, .above_ppm = HR_PPM / 2, .min_requests = 24, .window_ns = 10 * S, .cool_down_ns = 30 * S},
    {.name = {"cpu", 3}, .kind = HR_SIGNAL_GAUGE, .ttl_ns = 5 * S}};
static const struct hr_policy policy = {.signal_count = 2, .signals = specs};
static const struct hr_list list = {.name = {"banned", 6}};

static struct worker {
    struct hr_signal_states signals;
    struct hr_signal_exchange exchange;
    struct hr_list_edits edits;
    struct hr_table_exchange lists;
    struct hr_outbox outbox;
    struct hr_members members;
    void *memory;
} workers[WORKERS];

static struct hr_member all[NODES];
static struct hr_rng rng;
static uint64_t loss_percent, messages;
static hr_ns now;

static uint64_t id_of(uint32_t worker)
{
    return 100 * (1 + worker / 2) + worker % 2;
}

/* No two nodes have the same steady clock. */
static hr_ns clock_of(uint32_t worker)
{
    return now + worker / 2 * 777 * S;
}

static void lay_out(uint32_t number, struct hr_bump *bump)
{
    struct worker *worker = &workers[number];
    const struct hr_signal_exchange_config config = {&worker->signals,    &worker->outbox, &worker->members,
                                                     id_of(number & ~1U), number % 2,      2};
    hr_outbox_init(&worker->outbox, OUTBOX_BYTES, bump);
    hr_signal_exchange_init(&worker->exchange, &config, bump);
    hr_list_edits_init(&worker->edits, bump);
    hr_table_exchange_init(&worker->lists, &worker->edits.table, HR_PEER_MESSAGE_LISTS, &worker->outbox, number + 1,
                           bump);
}

static void boot(uint32_t number)
{
    struct worker *worker = &workers[number];
    struct hr_bump measure = {0};
    free(worker->memory);
    memset(worker, 0, sizeof(*worker));
    lay_out(number, &measure);
    worker->memory = calloc(1, measure.taken);
    lay_out(number, &(struct hr_bump){.at = worker->memory});
    worker->members = (struct hr_members){all, NODES, NODES, number / 2, 1};
    worker->lists.is_expected = true;
    hr_signals_load(&worker->signals, &policy);
}

static void deliver(uint32_t from, const struct hr_peer_message *message)
{
    uint32_t to = (uint32_t)(2 * (message->to / 100 - 1) + message->to % 100);
    messages++;
    if (to / 2 != from / 2 && hr_rng_below(&rng, 100) < loss_percent) {
        return;
    }
    if (message->kind == HR_PEER_MESSAGE_SIGNALS) {
        hr_signal_exchange_receive(&workers[to].exchange, id_of(from), message->body, clock_of(to));
    } else {
        hr_table_exchange_receive(&workers[to].lists, id_of(from), message->body, (struct hr_wall){now});
    }
    assert_int_equal(workers[to].exchange.malformed + workers[to].lists.malformed, 0);
}

static void run(hr_ns duration)
{
    for (const hr_ns end = now + duration; now < end; now += STEP_NS) {
        for (uint32_t i = 0; i < WORKERS; i++) {
            struct hr_peer_message message;
            hr_signal_exchange_tick(&workers[i].exchange, clock_of(i));
            assert_true(hr_signal_exchange_deadline(&workers[i].exchange) > clock_of(i));
            if (i % 2 == 0) {
                hr_table_exchange_tick(&workers[i].lists, &workers[i].members, (struct hr_now){clock_of(i), {now}});
            }
            while (hr_outbox_next(&workers[i].outbox, &message)) {
                deliver(i, &message);
            }
        }
    }
}

static void start(uint64_t loss, uint64_t seed)
{
    now = 1000 * S;
    loss_percent = loss;
    rng = (struct hr_rng){seed};
    for (uint32_t i = 0; i < NODES; i++) {
        all[i] = (struct hr_member){
            .id = id_of(2 * i), .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL_MIN), .last_worker = 1};
        memcpy(all[i].region, i == FOREIGN ? "us" : "eu", 3);
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        boot(i);
    }
    run(S);
}

static int tear_down(void **unused)
{
    (void)unused;
    for (uint32_t i = 0; i < WORKERS; i++) {
        free(workers[i].memory);
        workers[i].memory = NULL;
    }
    return 0;
}

static void report(uint32_t worker, int times, bool is_error)
{
    for (int i = 0; i < times; i++) {
        hr_signals_count(&workers[worker].signals, BREAKER, is_error, clock_of(worker));
    }
}

/* How many workers of both regions read this. */
static uint32_t reading(uint32_t signal, const char *text)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < WORKERS; i++) {
        count += hr_span_equal(hr_signals_read(&workers[i].signals, signal, clock_of(i)).text, hr_span_of(text));
    }
    return count;
}

static void reports_add_up_and_the_region_agrees_within_a_second(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        start(seed == 1 ? 0 : 5, seed);
        for (uint32_t i = 0; i < IN_REGION; i++) {
            report(i, i == 5 ? 3 : 4, true);
        }
        report(2 * FOREIGN, 20, true);
        run(2 * S);
        assert_int_equal(reading(BREAKER, "closed"), WORKERS);
        assert_int_equal(hr_signal_exchange_counts(&workers[0].exchange, BREAKER, clock_of(0)).errors, 23);
        report(5, 1, true);
        run(S);
        assert_int_equal(reading(BREAKER, "open"), IN_REGION);
        run(30 * S);
        assert_int_equal(reading(BREAKER, "half_open"), IN_REGION);
        report(3, 1, false);
        run(S);
        assert_int_equal(reading(BREAKER, "closed"), WORKERS);
    }
}

static void errors_at_one_node_are_weighed_against_successes_at_another(void **state)
{
    (void)state;
    start(0, 1);
    report(0, 100, true);
    report(5, 100, false);
    for (int i = 0; i < 8; i++) { /* a reload, at any moment between two repeats, forgets the others' counts */
        run(S / 2 + 3 * STEP_NS);
        hr_signals_load(&workers[0].signals, &policy);
        hr_signal_exchange_reset(&workers[0].exchange);
    }
    run(20 * S);
    assert_int_equal(reading(BREAKER, "closed"), WORKERS);
}

static void a_node_that_starts_learns_the_state_and_its_age(void **state)
{
    (void)state;
    start(0, 1);
    report(1, 24, true);
    run(20 * S);
    hr_signals_set(&workers[0].signals, GAUGE, 85 * HR_GAUGE_ONE, (struct hr_now){clock_of(0), {now}});
    run(3 * S);
    boot(2);
    boot(3);
    run(S);
    assert_int_equal(reading(BREAKER, "open"), IN_REGION);
    assert_int_equal(reading(GAUGE, "85"), IN_REGION);
    run(2 * S);
    assert_int_equal(reading(GAUGE, "85"), 0);
    run(5 * S);
    assert_int_equal(reading(BREAKER, "half_open"), IN_REGION);
}

static void nothing_is_sent_without_need(void **state)
{
    (void)state;
    start(0, 1);
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i].lists.is_expected = false;
    }
    messages = 0;
    run(3 * S);
    assert_int_equal(messages, 0);
}

static void add(uint32_t worker, uint32_t first, uint32_t count)
{
    for (uint32_t i = first; i < first + count; i++) {
        char text[16];
        const struct hr_list_entry entry = {.text = {text, (size_t)snprintf(text, sizeof(text), "u%u", i)}};
        const struct hr_list_change change = {.list = &list, .entries = &entry, .entry_count = 1};
        assert_int_equal(hr_list_edits_apply(&workers[worker].edits, &change, (struct hr_wall){now}), HR_OK);
    }
}

static void assert_all_hold(uint32_t count)
{
    for (uint32_t i = 0; i < WORKERS; i += 2) {
        assert_int_equal(hr_list_edits_count(&workers[i].edits, list.name, (struct hr_wall){now}).added, count);
    }
}

static void edits_reach_all_regions_at_once(void **state)
{
    (void)state;
    start(0, 1);
    add(0, 0, 3000);
    add(6, 2500, 1000);
    run(STEP_NS);
    assert_all_hold(3500);
}

static void edits_that_were_lost_are_repaired(void **state)
{
    (void)state;
    start(100, 1);
    add(0, 0, 12000);
    add(6, 12000, 10);
    run(S);
    loss_percent = 10;
    run(20 * S);
    assert_all_hold(12010);
    boot(2);
    run(20 * S);
    assert_all_hold(12010);
}

static void a_confirmation_ends_when_the_region_has_the_entries(void **unused)
{
    (void)unused;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        start(100, seed);
        add(0, 0, 10);
        hr_table_exchange_confirm(&workers[0].lists);
        run(S);
        loss_percent = 30;
        for (const hr_ns end = now + 30 * S; workers[0].lists.confirmation.is_due; run(STEP_NS)) {
            assert_true(now < end);
        }
        for (uint32_t i = 0; i < IN_REGION; i += 2) {
            assert_int_equal(workers[i].edits.table.count, 10);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(reports_add_up_and_the_region_agrees_within_a_second, tear_down),
        cmocka_unit_test_teardown(errors_at_one_node_are_weighed_against_successes_at_another, tear_down),
        cmocka_unit_test_teardown(a_node_that_starts_learns_the_state_and_its_age, tear_down),
        cmocka_unit_test_teardown(nothing_is_sent_without_need, tear_down),
        cmocka_unit_test_teardown(edits_reach_all_regions_at_once, tear_down),
        cmocka_unit_test_teardown(edits_that_were_lost_are_repaired, tear_down),
        cmocka_unit_test_teardown(a_confirmation_ends_when_the_region_has_the_entries, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
