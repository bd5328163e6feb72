/* The worker pool of a node's workers, on threads: no message is left lying while its reader rests, and nobody is in a
 * core beside its worker. */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "node/worker/worker_pool_uv.h"

#define WORKERS 2U
#define MESSAGES 6000U

/* A message that wakes nobody is found out by this. */
#define LOST_MS 10000

struct worker {
    uv_loop_t loop;
    uv_async_t wake;
    struct hr_worker_pool *pool;
    uint32_t number;
    uint64_t turns, visits;
    uint64_t *in_core; /* of both: touched by whoever is in that core */
};

static _Atomic bool has_lost;

static void on_wake(uv_async_t *wake)
{
    (void)wake;
}

/* Rests as worker_uv.c does. */
static void rest(struct worker *worker)
{
    struct pollfd events = {.fd = uv_backend_fd(&worker->loop), .events = POLLIN};
    if (hr_worker_pool_rest(worker->pool, worker->number) && poll(&events, 1, LOST_MS) == 0) {
        atomic_store(&has_lost, true);
    }
    (void)uv_run(&worker->loop, UV_RUN_NOWAIT);
    hr_worker_pool_enter(worker->pool, worker->number);
}

static void visit(struct worker *worker)
{
    uint32_t host = 1 - worker->number;
    if (hr_worker_pool_visit(worker->pool, host)) {
        worker->in_core[host]++;
        worker->visits++;
        hr_worker_pool_end_visit(worker->pool, host, false);
    }
}

/* Each answers the other's message by one. The first never rests, and answers after a while that is another each time;
 * the second looks a few times more before it does: so now and then the message comes just then. */
static bool wants_rest(const struct worker *worker, uint32_t seen, uint32_t looked)
{
    return worker->number == 1 && looked == seen * 7919 % 16;
}

static void dawdle(const struct worker *worker, uint32_t seen)
{
    for (volatile uint32_t left = worker->number == 0 ? seen * 104729 % 256 : 0; left > 0; left--) {
    }
}

static void play(void *user)
{
    struct worker *worker = user;
    uint32_t from, seen = 0, looked = 0;
    uint8_t kind;
    struct hr_span body;
    (void)uv_run(&worker->loop, UV_RUN_NOWAIT); /* from then on its descriptor tells of wakes */
    hr_worker_pool_enter(worker->pool, worker->number);
    while (seen < MESSAGES && !atomic_load(&has_lost)) {
        worker->in_core[worker->number]++;
        worker->turns++;
        if (hr_worker_pool_next(worker->pool, worker->number, &from, &kind, &body)) {
            seen++;
            looked = 0;
            visit(worker);
            dawdle(worker, seen);
            assert_true(hr_worker_pool_put(worker->pool, worker->number, from, kind, body));
            hr_worker_pool_publish(worker->pool, worker->number);
        } else if (wants_rest(worker, seen, looked++)) {
            rest(worker);
        }
    }
    hr_worker_pool_leave(worker->pool, worker->number);
}

static void open_worker(struct worker *worker, struct hr_worker_pool *pool, uint32_t number, uint64_t *in_core)
{
    *worker = (struct worker){.pool = pool, .number = number, .in_core = in_core};
    assert_int_equal(uv_loop_init(&worker->loop), 0);
    assert_int_equal(uv_async_init(&worker->loop, &worker->wake, on_wake), 0);
    hr_worker_pool_join(pool, number, &worker->wake);
}

static void close_worker(struct worker *worker)
{
    hr_worker_pool_part(worker->pool, worker->number);
    uv_close((uv_handle_t *)&worker->wake, NULL);
    (void)uv_run(&worker->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&worker->loop), 0);
}

static void every_message_finds_its_reader_at_work_or_wakes_it(void **state)
{
    (void)state;
    struct worker workers[WORKERS];
    uv_thread_t threads[WORKERS];
    uint64_t in_core[WORKERS] = {0};
    struct hr_worker_pool *pool = hr_worker_pool_new(WORKERS);
    assert_non_null(pool);
    for (uint32_t i = 0; i < WORKERS; i++) {
        open_worker(&workers[i], pool, i, in_core);
    }
    assert_true(hr_worker_pool_put(pool, 0, 1, 7, HR_SPAN("ball")));
    hr_worker_pool_publish(pool, 0);
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(uv_thread_create(&threads[i], play, &workers[i]), 0);
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_int_equal(uv_thread_join(&threads[i]), 0);
    }
    for (uint32_t i = 0; i < WORKERS; i++) {
        assert_false(atomic_load(&has_lost));
        assert_int_equal(in_core[i], workers[i].turns + workers[1 - i].visits);
        close_worker(&workers[i]);
    }
    hr_worker_pool_free(pool);
}

static void a_burst_of_connections_fills_no_worker_beyond_its_room(void **state)
{
    (void)state;
    struct hr_worker_pool *pool = hr_worker_pool_new(WORKERS);
    assert_non_null(pool);
    hr_worker_pool_report_connections(pool, 0, 0, 16);
    hr_worker_pool_report_connections(pool, 1, 0, 2);
    uint32_t given[WORKERS] = {0};
    for (uint32_t i = 0; i < 10; i++) {
        const uint32_t to = hr_worker_pool_least_connected(pool, i % WORKERS);
        hr_worker_pool_count_connection(pool, to);
        given[to]++;
    }
    assert_int_equal(given[1], 2);

    hr_worker_pool_report_connections(pool, 1, 1, 3);
    assert_int_equal(hr_worker_pool_least_connected(pool, 0), 1);
    hr_worker_pool_free(pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_message_finds_its_reader_at_work_or_wakes_it),
        cmocka_unit_test(a_burst_of_connections_fills_no_worker_beyond_its_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
