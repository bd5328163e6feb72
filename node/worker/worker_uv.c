#include <poll.h>
#include <sched.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "node/net/listener.h"
#include "node/worker/worker_state.h"

/* Longest sleep, however distant the core's next deadline, so that a clock step cannot stall the worker. */
#define SLEEP_MS_MAX 1000

/* The longest wait after a stall for the packets that other workers read for this one. */
#define PASS_ON_NS_MAX (50 * HR_NS_PER_MS)

/* --- turns --- */

/* True if there is node-wide work. Most turns have none, and skip both the region's protocols and the inbox's lock. */
static bool has_node_wide_work(struct hr_worker *worker, struct hr_now now)
{
    bool is_woken = worker->is_woken;
    worker->is_woken = false;
    return (is_woken && worker->inbox != NULL && hr_inbox_has_any(worker->inbox)) ||
           hr_core_is_region_due(worker->config.core, now);
}

/* The loop polls its sockets between two turns. But a packet may arrive at another worker, which has stalled with this
 * one. So the others get as long as this turn is late. */
static void advance_read_time(struct hr_worker *worker, hr_ns now)
{
    if (now < worker->read.next_at) {
        return;
    }
    const hr_ns late_ns = hr_max(0, now - hr_max(worker->timer_is_for, worker->read.next_at));
    worker->read.until = worker->read.next_until;
    worker->read.next_until = now;
    worker->read.next_at = worker->config.pool == NULL ? now : now + hr_min(late_ns, PASS_ON_NS_MAX);
}

/* Handles the store's result, the inbox and the core's timers. Returns the latest clock reading. */
static struct hr_now take_events(struct hr_worker *worker, struct hr_now now)
{
    struct hr_store_result result;
    bool has_result = worker->is_committing && hr_worker_take_result(worker, &result);
    if (has_node_wide_work(worker, now) || has_result) {
        now = hr_worker_pause_others(worker, now);
        if (has_result) {
            hr_worker_finish_commit(worker, result.err, now);
        }
        hr_worker_take_packets(worker, now);
        hr_core_tick_region(worker->config.core, now);
        hr_worker_resume_others(worker);
    }
    advance_read_time(worker, now.steady);
    hr_core_set_unread_time(worker->config.core, now.steady - worker->read.until);
    hr_core_tick(worker->config.core, now);
    return now;
}

/* The timer, the store and gossip only wake the loop. The turn does the work. */
static void on_timer(uv_timer_t *timer)
{
    (void)timer;
}

static void on_wake(uv_async_t *wake)
{
    struct hr_worker *worker = wake->data;
    worker->is_woken = true;
    if (worker->must_close_doors) {
        hr_worker_close_doors(worker);
    }
}

static void on_busy_poll(uv_idle_t *busy_poll)
{
    (void)busy_poll;
}

static void set_busy_polling(struct hr_worker *worker, bool is_busy_polling)
{
    if (is_busy_polling) {
        (void)uv_idle_start(&worker->busy_poll, on_busy_poll); /* fails only without a callback */
    } else {
        (void)uv_idle_stop(&worker->busy_poll); /* never fails */
    }
}

static void set_timer(struct hr_worker *worker, hr_ns now)
{
    hr_ns deadline = hr_core_deadline(worker->config.core);
    hr_ns held_until = hr_connections_deadline(worker->connections);
    deadline = hr_min(held_until, deadline);
    if ((worker->phase != HR_WORKER_SERVING || worker->are_doors_waiting) && deadline > now + HR_DRAIN_STEP_NS) {
        deadline = now + HR_DRAIN_STEP_NS;
    }
    if (worker->is_stalled) {
        deadline = now;
    }
    if (uv_is_active((uv_handle_t *)&worker->timer) && deadline == worker->timer_is_for) {
        return;
    }
    int64_t sleep_ms = deadline > now ? hr_ms_ceil(deadline - now) : 1;
    worker->timer_is_for = deadline;
    (void)uv_timer_start(&worker->timer, on_timer, (uint64_t)hr_min(sleep_ms, SLEEP_MS_MAX), 0);
}

static void take_turn(struct hr_worker *worker)
{
    if (worker->config.pool != NULL && hr_worker_pool_is_draining(worker->config.pool)) {
        hr_worker_drain(worker);
    }
    struct hr_now now = take_events(worker, hr_worker_take_messages(worker, hr_clock_now(worker->config.clock)));
    if (worker->config.reloads.turn != NULL && worker->phase < HR_WORKER_SAVING) {
        worker->config.reloads.turn(worker->config.reloads.user, now);
    }
    if (worker->config.turn != NULL && worker->phase < HR_WORKER_SAVING) {
        worker->config.turn(worker->config.user, now);
    }
    if (worker->are_doors_waiting) {
        hr_worker_start_doors(worker, now.steady);
    }
    now = hr_worker_answer_waiting(worker, now);
    hr_connections_turn(worker->connections, now);
    hr_core_set_read_wait(worker->config.core, hr_connections_read_wait(worker->connections));
    do {
        hr_worker_commit_next(worker, now);
    } while (hr_worker_next_phase(worker, now));
    bool holds_packets = hr_worker_may_hold_packets(worker, now.steady);
    if (!holds_packets) {
        hr_worker_write_out(worker, now);
    }
    if (worker->phase < HR_WORKER_CLOSING) {
        set_busy_polling(worker, holds_packets);
        set_timer(worker, now.steady);
    }
    /* A worker with a backlog never sleeps. On a shared core it would run for a whole time slice, and a call that has
     * to wait for the slices of many workers misses its deadline. A single worker gains more from long runs. */
    if (worker->config.pool != NULL && hr_connections_was_turn_full(worker->connections)) {
        (void)sched_yield();
    }
}

static void on_turn(uv_prepare_t *turn)
{
    take_turn(turn->data);
}

/* Sleeps until the loop has an event. Other workers may use this worker's core meanwhile. */
static void sleep_unlocked(const struct hr_worker *worker)
{
    uv_loop_t *loop = worker->config.loop;
    struct pollfd events = {.fd = uv_backend_fd(loop), .events = POLLIN};
    uv_update_time(loop);
    int timeout_ms = uv_backend_timeout(loop);
    if (timeout_ms != 0 && hr_worker_pool_rest(worker->config.pool, worker->config.number)) {
        (void)poll(&events, 1, timeout_ms); /* the loop polls again, whatever the result */
    }
    hr_worker_pool_enter(worker->config.pool, worker->config.number);
}

void hr_worker_run(struct hr_worker *worker)
{
    uv_loop_t *loop = worker->config.loop;
    if (worker->config.pool == NULL) {
        (void)uv_run(loop, UV_RUN_DEFAULT);
        return;
    }
    hr_worker_pool_enter(worker->config.pool, worker->config.number);
    while (uv_run(loop, UV_RUN_NOWAIT) != 0) {
        if (worker->phase < HR_WORKER_CLOSING) {
            hr_worker_report_connections(worker);
            take_turn(worker);
        }
        sleep_unlocked(worker);
    }
    hr_worker_pool_leave(worker->config.pool, worker->config.number);
}

/* --- starting --- */

/* Closes a worker that failed to open. It frees itself when the loop runs. */
static void abandon(struct hr_worker *worker)
{
    worker->is_abandoned = true;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        hr_worker_close_listener(worker, door);
    }
    hr_worker_close_handles(worker);
}

/* False: out of descriptors or memory. */
static bool open_handles(struct hr_worker *worker)
{
    uv_loop_t *loop = worker->config.loop;
    if (uv_async_init(loop, &worker->wake, on_wake) != 0) {
        return false;
    }
    (void)uv_timer_init(loop, &worker->timer); /* these three cannot fail: they allocate nothing */
    (void)uv_prepare_init(loop, &worker->turn);
    (void)uv_idle_init(loop, &worker->busy_poll);
    worker->handles = 4;
    worker->wake.data = worker;
    worker->timer.data = worker;
    worker->turn.data = worker;
    worker->busy_poll.data = worker;
    if (worker->config.pool == NULL) {                  /* otherwise hr_worker_run takes the turns */
        (void)uv_prepare_start(&worker->turn, on_turn); /* fails only without a callback */
    }
    worker->mailbox.is_open = true;
    return true;
}

/* NULL: out of memory, or this worker does not listen for gossip. */
static struct hr_inbox *new_inbox(const struct hr_worker_config *config)
{
    struct hr_inbox *inbox = config->gossip.listen == NULL ? NULL : malloc(sizeof(*inbox));
    if (inbox != NULL && hr_inbox_open(inbox, HR_WORKER_INBOX_BYTES) != HR_OK) {
        free(inbox);
        return NULL;
    }
    return inbox;
}

static struct hr_worker *new_worker(const struct hr_worker_config *config)
{
    struct hr_worker *worker = calloc(1, sizeof(*worker));
    if (worker == NULL) {
        return NULL;
    }
    worker->config = *config;
    worker->connections = hr_worker_new_connections(worker);
    worker->inbox = new_inbox(config);
    bool is_whole = worker->connections != NULL && (worker->inbox != NULL || config->gossip.listen == NULL);
    if (is_whole && uv_mutex_init(&worker->mailbox.lock) == 0) {
        return worker;
    }
    hr_worker_free_parts(worker);
    return NULL;
}

enum hr_err hr_worker_open(const struct hr_worker_config *config, struct hr_worker **ret_worker,
                           struct hr_problem *ret_problem)
{
    if (config->connections_max == 0 || config->connections_max > HR_CONNECTIONS_MAX) {
        hr_listener_explain(ret_problem, &config->listen, "the number of connections is out of range");
        return HR_E_RANGE;
    }
    struct hr_worker *worker = new_worker(config);
    if (worker == NULL || !open_handles(worker)) {
        if (worker != NULL) {
            hr_worker_free(worker);
        }
        hr_listener_explain(ret_problem, &config->listen, "out of memory or descriptors");
        return HR_E_MEMORY;
    }
    if (!hr_worker_open_listeners(worker, ret_problem) || !hr_worker_open_transports(worker, ret_problem)) {
        abandon(worker);
        return HR_E_IO;
    }
    if (config->pool != NULL) {
        hr_worker_pool_join(config->pool, config->number, &worker->wake);
    }
    *ret_worker = worker;
    return HR_OK;
}

void hr_worker_review_roles(struct hr_worker *worker)
{
    hr_connections_review_roles(worker->connections);
}

bool hr_worker_swap_gossip_tls(struct hr_worker *worker, struct hr_gossip_tls *tls)
{
    return worker->gossip == NULL || hr_gossip_swap_tls(worker->gossip, tls);
}

const struct hr_connections_stats *hr_worker_stats(const struct hr_worker *worker)
{
    return hr_connections_stats(worker->connections);
}
