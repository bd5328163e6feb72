#include <poll.h>
#include <stdlib.h>

#include "node/net/listener.h"
#include "node/worker/worker_state.h"

/* While draining: the retry interval after a store failure, and the longest sleep of the loop. */
#define DRAIN_STEP_NS (10 * HR_NS_PER_MS)

/* Longest sleep, however distant the core's next deadline, so that a clock step cannot stall the worker. */
#define SLEEP_MS_MAX 1000

/* --- requests --- */

static void answer_elsewhere(struct hr_worker *worker, const struct hr_call *call, struct hr_now now,
                             struct hr_packer *out)
{
    if (worker->config.control != NULL) {
        worker->config.control(worker->config.user, call, now, out);
    }
    if (out->wanted == 0) {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_UNIMPLEMENTED, "this node has no method ");
        hr_fault_quote(&fault, hr_method_name(call->method));
        hr_pack_error(out, call->msgid, &fault);
    }
}

static enum hr_served serve(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    struct hr_worker *worker = user;
    enum hr_served served = hr_core_serve(worker->config.core, call, now, out);
    if (served == HR_SERVED_WAITING) {
        worker->waiting++;
        return served;
    }
    if (call->method == HR_METHOD_AUDIT_SEARCH && worker->config.search != NULL) {
        return worker->config.search(worker->config.user, call, out);
    }
    if (served == HR_SERVED_ELSEWHERE) {
        answer_elsewhere(worker, call, now, out);
    }
    return HR_SERVED_ANSWERED;
}

static void prepare(void *user, struct hr_call *calls, uint32_t count)
{
    struct hr_worker *worker = user;
    hr_core_prepare(worker->config.core, calls, count);
}

static uint32_t admit(void *user, const struct hr_call *calls, uint32_t count, struct hr_now now, struct hr_packer *out)
{
    struct hr_worker *worker = user;
    return hr_core_admit(worker->config.core, calls, count, now, out);
}

static bool page(void *user, struct hr_span path, struct hr_page *ret_page)
{
    const struct hr_worker *worker = user;
    return worker->config.page != NULL && worker->config.page(worker->config.user, path, ret_page);
}

static void deliver_answers(struct hr_worker *worker, struct hr_now now)
{
    for (;;) {
        struct hr_packer answer = hr_connections_begin_answer(worker->connections);
        struct hr_call call;
        if (!hr_core_next_answer(worker->config.core, now, &answer, &call)) {
            return;
        }
        worker->waiting--;
        hr_connections_end_answer(worker->connections, &call, &answer);
    }
}

struct hr_packer hr_worker_begin_answer(struct hr_worker *worker)
{
    return hr_connections_begin_answer(worker->connections);
}

void hr_worker_end_answer(struct hr_worker *worker, const struct hr_call *call, struct hr_packer *answer)
{
    hr_connections_end_answer(worker->connections, call, answer);
}

/* --- other workers of this node --- */

/* Runs cross-shard requests directly in the cores of sleeping workers, instead of waking them. The clock is read after
 * entering such a core, because its last user may have had a later time than this turn. Returns the latest reading. */
static struct hr_now run_cross_requests(struct hr_worker *worker, struct hr_now now)
{
    struct hr_core *core = worker->config.core;
    bool may_visit = worker->config.pool != NULL && !worker->is_silent;
    for (uint32_t host = 0; may_visit && hr_core_has_cross_request(core, &host); host++) {
        if (hr_worker_pool_visit(worker->config.pool, host)) {
            now = hr_clock_now(worker->config.clock);
            hr_worker_pool_end_visit(worker->config.pool, host, hr_core_visit(core, host, now));
        }
    }
    return now;
}

static void yield(void *user)
{
    struct hr_worker *worker = user;
    hr_worker_pool_enter(worker->config.pool, worker->config.number);
}

/* True if this worker's step affects the others. The first worker runs the region's protocols for all. It may also be
 * reading any worker's final batches for the standbys. */
static bool affects_others(const struct hr_worker *worker)
{
    return worker->config.pool != NULL && worker->config.has_peers &&
           (worker->config.number == 0 || worker->phase >= HR_WORKER_SAVING);
}

/* Pauses the others if affects_others. Returns the current time, because they may have run meanwhile. */
static struct hr_now pause_others(struct hr_worker *worker, struct hr_now now)
{
    if (!affects_others(worker)) {
        return now;
    }
    hr_worker_pool_stop(worker->config.pool, worker->config.number);
    return hr_clock_now(worker->config.clock);
}

static void resume_others(struct hr_worker *worker)
{
    if (affects_others(worker)) {
        hr_worker_pool_go(worker->config.pool, worker->config.number);
    }
}

/* True when all workers have answered their clients, which may need this worker, and none of its holds is open. */
static bool has_answered(struct hr_worker *worker)
{
    struct hr_worker_pool *pool = worker->config.pool;
    if (pool == NULL) {
        return worker->waiting == 0;
    }
    if (worker->waiting == 0 && !worker->has_answered) {
        worker->has_answered = true;
        hr_worker_pool_reach(pool, HR_WORKER_POOL_ANSWERED);
    }
    return hr_worker_pool_have_reached(pool, HR_WORKER_POOL_ANSWERED) &&
           hr_holds_open_count(hr_core_holds(worker->config.core)) == 0;
}

static bool are_all_silent(const struct hr_worker *worker)
{
    return worker->config.pool == NULL || hr_worker_pool_have_reached(worker->config.pool, HR_WORKER_POOL_SILENT);
}

/* --- the store --- */

void hr_worker_persisted(struct hr_worker *worker, const struct hr_store_result *result)
{
    struct hr_mailbox *mailbox = &worker->mailbox;
    uv_mutex_lock(&mailbox->lock);
    mailbox->result = *result;
    mailbox->is_full = true;
    if (mailbox->is_open) {
        (void)uv_async_send(&worker->wake); /* fails only for a non-async handle */
    }
    uv_mutex_unlock(&mailbox->lock);
}

static bool take_mail(struct hr_mailbox *mailbox, struct hr_store_result *ret_result)
{
    uv_mutex_lock(&mailbox->lock);
    bool is_full = mailbox->is_full;
    *ret_result = mailbox->result;
    mailbox->is_full = false;
    uv_mutex_unlock(&mailbox->lock);
    return is_full;
}

static void close_mailbox(struct hr_mailbox *mailbox)
{
    uv_mutex_lock(&mailbox->lock);
    mailbox->is_open = false;
    uv_mutex_unlock(&mailbox->lock);
}

static void finish_commit(struct hr_worker *worker, enum hr_err err, struct hr_now now)
{
    worker->is_committing = false;
    worker->retry_at = err == HR_OK ? 0 : now.steady + DRAIN_STEP_NS;
    hr_core_persisted(worker->config.core, worker->ticket, err, now);
}

/* True if there is node-wide work. Most turns have none, and skip both the region's protocols and the inbox's lock. */
static bool has_node_wide_work(struct hr_worker *worker, struct hr_now now)
{
    bool is_woken = worker->is_woken;
    worker->is_woken = false;
    return worker->inbox != NULL &&
           ((is_woken && hr_inbox_has_any(worker->inbox)) || hr_core_is_region_due(worker->config.core, now));
}

/* Handles the store's result, the inbox and the core's timers. Returns the latest clock reading. */
static struct hr_now take_events(struct hr_worker *worker, struct hr_now now)
{
    struct hr_store_result result;
    bool has_result = worker->is_committing && take_mail(&worker->mailbox, &result);
    if (has_node_wide_work(worker, now) || has_result) {
        now = pause_others(worker, now);
        if (has_result) {
            finish_commit(worker, result.err, now);
        }
        hr_worker_take_packets(worker, now);
        hr_core_tick_region(worker->config.core, now);
        resume_others(worker);
    }
    hr_core_tick(worker->config.core, now);
    return now;
}

/* The store only borrows the batch: the core leaves it alone until the result arrives, and the store is closed before
 * the core is freed. */
static void commit(struct hr_worker *worker, const struct hr_store_batch *batch)
{
    uint64_t number = worker->config.number, ticket = number << HR_CORE_TICKET_BITS | worker->ticket;
    struct hr_store_batch borrowed = *batch;
    borrowed.is_lent = true;
    worker->is_committing = true;
    if (affects_others(worker)) {
        (void)uv_async_send(&worker->wake); /* another turn sends it to the standbys at once */
    }
    const struct hr_store_result refused = {.ticket = ticket,
                                            .err = hr_store_commit(worker->config.store, ticket, &borrowed)};
    if (refused.err != HR_OK) {
        hr_worker_persisted(worker, &refused);
    }
}

/* Commits the batch that is due. In SAVING, commits any remaining changes. */
static void commit_next(struct hr_worker *worker, struct hr_now now)
{
    bool is_last = worker->phase == HR_WORKER_SAVING;
    if (worker->is_committing || worker->phase > HR_WORKER_SAVING || (is_last && now.steady < worker->retry_at)) {
        return;
    }
    const struct hr_store_batch *batch = NULL;
    if (worker->config.store != NULL && is_last) {
        now = pause_others(worker, now);
        batch = hr_core_next_batch(worker->config.core, now, true, &worker->ticket);
        resume_others(worker);
    } else if (worker->config.store != NULL) {
        batch = hr_core_next_batch(worker->config.core, now, false, &worker->ticket);
    }
    if (batch != NULL) {
        commit(worker, batch);
    }
    worker->is_saved = is_last && batch == NULL;
}

/* --- stopping --- */

void hr_worker_on_handle_closed(uv_handle_t *handle)
{
    struct hr_worker *worker = handle->data;
    if (--worker->handles > 0) {
        return;
    }
    worker->phase = HR_WORKER_STOPPED;
    if (worker->is_abandoned) {
        hr_worker_free(worker);
    } else if (worker->config.stopped != NULL) {
        worker->config.stopped(worker->config.user);
    }
}

/* Closes all handles but the listeners, which are closed earlier. */
static void close_handles(struct hr_worker *worker)
{
    close_mailbox(&worker->mailbox);
    if (worker->config.pool != NULL && !worker->is_abandoned) {
        hr_worker_pool_part(worker->config.pool, worker->config.number);
    }
    uv_close((uv_handle_t *)&worker->turn, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->busy_poll, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->timer, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->wake, hr_worker_on_handle_closed);
}

static bool has_left(struct hr_worker *worker, struct hr_now now)
{
    now = pause_others(worker, now);
    bool has = hr_core_leave(worker->config.core, now);
    resume_others(worker);
    return has;
}

/* The timeout restarts with each partition handed over, because tens of millions of counters take longer than it. */
static bool has_given_up_leaving(struct hr_worker *worker, hr_ns now)
{
    uint64_t given = hr_ownership_counts(hr_core_ownership(worker->config.core), now).given;
    if (worker->given != given) {
        worker->given = given;
        worker->phase_ends_at = now + HR_LEAVE_NS_MAX;
    }
    return now >= worker->phase_ends_at;
}

static void drain_core(struct hr_worker *worker, struct hr_now now)
{
    now = pause_others(worker, now);
    hr_core_drain(worker->config.core, now);
    resume_others(worker);
}

static void enter_phase(struct hr_worker *worker, enum hr_worker_phase phase, struct hr_now now)
{
    worker->phase = phase;
    worker->phase_ends_at = phase == HR_WORKER_SAVING ? worker->phase_ends_at : now.steady + HR_DRAIN_NS_MAX;
    if (phase == HR_WORKER_LEAVING) {
        worker->phase_ends_at = now.steady + HR_LEAVE_NS_MAX;
    } else if (phase == HR_WORKER_FAREWELL) {
        worker->phase_ends_at = now.steady + (worker->gossip == NULL ? 0 : HR_FAREWELL_NS);
    } else if (phase == HR_WORKER_ANSWERING) {
        if (worker->config.pool != NULL) { /* the other workers were serving until now */
            hr_worker_pool_drain(worker->config.pool);
        }
        hr_worker_close_doors(worker);
        hr_worker_close_listener(worker, HR_DOOR_RPC);
        hr_connections_stop_requests(worker->connections);
    } else if (phase == HR_WORKER_SAVING) {
        hr_connections_stop_reading(worker->connections);
        drain_core(worker, now);
    } else if (phase == HR_WORKER_FLUSHING) {
        hr_worker_close_listener(worker, HR_DOOR_OPERATOR);
        hr_connections_end_all(worker->connections, now);
        hr_worker_close_transports(worker);
    } else if (phase == HR_WORKER_CLOSING) {
        close_handles(worker);
    }
}

static bool phase_is_over(struct hr_worker *worker, struct hr_now now)
{
    bool is_overdue = now.steady >= worker->phase_ends_at;
    switch (worker->phase) {
    case HR_WORKER_LEAVING:
        return has_left(worker, now) || has_given_up_leaving(worker, now.steady);
    case HR_WORKER_FAREWELL:
        return is_overdue;
    case HR_WORKER_ANSWERING:
        return (has_answered(worker) && !worker->is_committing) || is_overdue;
    case HR_WORKER_SAVING:
        return worker->is_saved || is_overdue;
    case HR_WORKER_FLUSHING:
        if (is_overdue) {
            hr_connections_close_all(worker->connections);
        }
        return hr_connections_are_gone(worker->connections) && are_all_silent(worker) &&
               (worker->peers == NULL || hr_peers_are_gone(worker->peers));
    case HR_WORKER_SERVING:
    case HR_WORKER_CLOSING:
    case HR_WORKER_STOPPED:
        return false;
    }
    return false;
}

/* Moves to the next phase if the current one is over. SAVING is skipped if the store has stalled, since nothing could
 * be saved. */
static bool next_phase(struct hr_worker *worker, struct hr_now now)
{
    if (!phase_is_over(worker, now)) {
        return false;
    }
    enum hr_worker_phase next = worker->phase + 1;
    enter_phase(worker, next == HR_WORKER_SAVING && worker->is_committing ? HR_WORKER_FLUSHING : next, now);
    return true;
}

void hr_worker_drain(struct hr_worker *worker)
{
    if (worker->phase != HR_WORKER_SERVING) {
        return;
    }
    enter_phase(worker, HR_WORKER_LEAVING, hr_clock_now(worker->config.clock));
}

void hr_worker_ask_to_close_doors(struct hr_worker *worker)
{
    uv_mutex_lock(&worker->mailbox.lock);
    worker->must_close_doors = true;
    if (worker->mailbox.is_open) {
        (void)uv_async_send(&worker->wake); /* fails only for a non-async handle */
    }
    uv_mutex_unlock(&worker->mailbox.lock);
}

/* --- turns --- */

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
    deadline = held_until < deadline ? held_until : deadline;
    if ((worker->phase != HR_WORKER_SERVING || worker->are_doors_waiting) && deadline > now + DRAIN_STEP_NS) {
        deadline = now + DRAIN_STEP_NS;
    }
    deadline = worker->is_stalled ? now : deadline;
    if (uv_is_active((uv_handle_t *)&worker->timer) && deadline == worker->timer_is_for) {
        return;
    }
    int64_t sleep_ms = deadline > now ? hr_ms_ceil(deadline - now) : 1;
    worker->timer_is_for = deadline;
    (void)uv_timer_start(&worker->timer, on_timer, (uint64_t)(sleep_ms < SLEEP_MS_MAX ? sleep_ms : SLEEP_MS_MAX), 0);
}

static void take_turn(struct hr_worker *worker)
{
    if (worker->config.pool != NULL && hr_worker_pool_is_draining(worker->config.pool)) {
        hr_worker_drain(worker);
    }
    struct hr_now now = take_events(worker, hr_worker_take_messages(worker, hr_clock_now(worker->config.clock)));
    if (worker->config.turn != NULL && worker->phase < HR_WORKER_SAVING) {
        worker->config.turn(worker->config.user, now);
    }
    if (worker->are_doors_waiting) {
        hr_worker_start_doors(worker, now.steady);
    }
    do {
        now = run_cross_requests(worker, now);
        deliver_answers(worker, now);
    } while (hr_connections_resume(worker->connections, now));
    hr_connections_turn(worker->connections, now);
    do {
        commit_next(worker, now);
    } while (next_phase(worker, now));
    bool holds_packets = hr_worker_may_hold_packets(worker, now.steady);
    if (!holds_packets) {
        hr_worker_write_out(worker, now);
    }
    if (worker->phase < HR_WORKER_CLOSING) {
        set_busy_polling(worker, holds_packets || hr_worker_expects_answer(worker, now.steady));
        set_timer(worker, now.steady);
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
    close_handles(worker);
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

static void free_parts(struct hr_worker *worker)
{
    if (worker->peers != NULL) {
        hr_peers_free(worker->peers);
    }
    if (worker->inbox != NULL) {
        hr_inbox_close(worker->inbox);
        free(worker->inbox);
    }
    if (worker->connections != NULL) {
        hr_connections_free(worker->connections);
    }
    free(worker);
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
    const struct hr_connections_config connections = {.loop = config->loop,
                                                      .clock = config->clock,
                                                      .connections_max = config->connections_max,
                                                      .session = config->session,
                                                      .template = hr_core_template(config->core),
                                                      .partial_bytes_max = config->partial_bytes_max,
                                                      .serve = serve,
                                                      .prepare = prepare,
                                                      .admit = admit,
                                                      .yield = config->pool != NULL ? yield : NULL,
                                                      .peer = config->has_peers ? hr_worker_on_peer : NULL,
                                                      .page = page,
                                                      .user = worker,
                                                      .doors = config->doors};
    worker->config = *config;
    worker->connections = hr_connections_new(&connections);
    worker->inbox = new_inbox(config);
    bool is_whole = worker->connections != NULL && (worker->inbox != NULL || config->gossip.listen == NULL);
    if (is_whole && uv_mutex_init(&worker->mailbox.lock) == 0) {
        return worker;
    }
    free_parts(worker);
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

void hr_worker_free(struct hr_worker *worker)
{
    uv_mutex_destroy(&worker->mailbox.lock);
    free_parts(worker);
}

void hr_worker_review_roles(struct hr_worker *worker)
{
    hr_connections_review_roles(worker->connections);
}

const struct hr_connections_stats *hr_worker_stats(const struct hr_worker *worker)
{
    return hr_connections_stats(worker->connections);
}
