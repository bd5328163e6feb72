#include "node/daemon/daemon_uv.h"

#include <stdlib.h>
#include <sys/resource.h>
#include <unistd.h>

#include "gossip/transport/resolver.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/admin/status/status.h"
#include "node/daemon/daemon.h"
#include "node/daemon/daemon_state_uv.h"
#include "node/daemon/start/start.h"

/* Descriptors that clients cannot use. ALONE: the store and the threads. WORKER: each worker's listeners and operator
 * connections. CLUSTER: connections to and from each member. REGION: each further worker's, within the region. */
#define DESCRIPTORS_ALONE 60U
#define DESCRIPTORS_WORKER (12U + HR_OPERATOR_CONNECTIONS_MAX + HR_RESERVED_GUESTS_MAX)
#define DESCRIPTORS_CLUSTER (2U * HR_MEMBERS_MAX)
#define DESCRIPTORS_REGION (2U * HR_REGION_NODES_MAX)

/* --- opening the workers --- */

/* The most clients at a time. Raises the descriptor limit, which is usually 1,024. If it stays too low, the node
 * accepts fewer clients, so that they leave descriptors for the store and the other nodes. */
static uint32_t clients_max(struct hr_control *control)
{
    uint32_t clients = control->config->connections_max, workers = control->worker_count;
    rlim_t peers = control->cluster == NULL ? 0 : DESCRIPTORS_CLUSTER + DESCRIPTORS_REGION * (workers - 1);
    rlim_t own = DESCRIPTORS_ALONE + DESCRIPTORS_WORKER * workers + peers, wanted = own + clients;
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < wanted) {
        limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) {
        return clients;
    }
    rlim_t half = limit.rlim_cur / 2 + 1, fewer = limit.rlim_cur > half + own ? limit.rlim_cur - own : half;
    if (fewer < clients) {
        clients = (uint32_t)fewer;
        control->descriptors_max = limit.rlim_cur;
    }
    hr_control_log(control, HR_LOG_WARN, "few_descriptors",
                   HR_LOG_FIELDS(hr_log_uint("descriptors", limit.rlim_cur), hr_log_uint("wanted", wanted),
                                 hr_log_uint("connections", clients)));
    return clients;
}

static struct hr_gossip_config gossip_config(const struct hr_daemon *daemon)
{
    const struct hr_tls_config *tls = &daemon->config->tls;
    bool has_tls = tls->ca[0] != '\0';
    return (struct hr_gossip_config){
        .listen = daemon->draft.core.is_alone ? NULL : daemon->draft.listen,
        .ca = has_tls ? tls->ca : NULL,
        .certificate = has_tls ? tls->certificate : NULL,
        .key = has_tls ? tls->key : NULL,
        .accepts_both = has_tls && daemon->config->tls_mode != HR_CLUSTER_TLS_REQUIRE,
    };
}

/* The first worker also does the node-wide work. The others listen on its ports. */
static bool open_worker(struct hr_daemon *daemon, struct hr_worker_thread *thread, struct hr_problem *problem)
{
    struct hr_worker_config config = {
        .loop = &thread->loop,
        .core = daemon->control.cores[thread->number],
        .clock = &daemon->clock,
        .store = daemon->control.store,
        .number = thread->number,
        .shares_port = daemon->thread_count > 1,
        .pool = daemon->control.pool,
        .reloads = hr_reload_calls_attach(&daemon->signals.calls, thread->number),
        .listen = daemon->config->listen.rpc,
        .doors = &daemon->control.doors,
        .first = daemon->control.workers[0],
        .has_peers = !daemon->draft.core.is_alone,
        .gossip = gossip_config(daemon),
        .connections_max = daemon->control.clients_max,
        .session = {.frame_bytes_max = HR_FRAME_BYTES_MAX, .in_flight_max = daemon->config->in_flight_max},
        .partial_bytes_max = daemon->config->partial_bytes_max / daemon->thread_count,
    };
    struct hr_worker *worker = NULL;
    hr_daemon_set_callbacks(thread, &config);
    if (thread->number > 0) {
        config.gossip.listen = NULL;
    }
    if (hr_worker_open(&config, &worker, problem) != HR_OK) {
        return false;
    }
    thread->worker = daemon->control.workers[thread->number] = worker;
    return true;
}

/* After a failure, the workers that did open must be able to drain without the rest. */
static bool open_workers(struct hr_daemon *daemon, struct hr_problem *problem)
{
    bool is_open = true;
    daemon->control.clients_max = (clients_max(&daemon->control) - 1) / daemon->thread_count + 1;
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        is_open = is_open && open_worker(daemon, &daemon->threads[i], problem);
        if (!is_open && daemon->control.pool != NULL) {
            hr_worker_pool_reach(daemon->control.pool, HR_WORKER_POOL_ANSWERED);
            hr_worker_pool_reach(daemon->control.pool, HR_WORKER_POOL_SILENT);
        }
    }
    if (!is_open) { /* on a machine without IPv4, nng cannot listen on 0.0.0.0, and does not say why */
        hr_resolver_wait();
        hr_log_unreachable_name(&daemon->control);
    }
    return is_open;
}

/* --- lifecycle --- */

static void run_thread(void *user)
{
    struct hr_worker_thread *thread = user;
    struct hr_worker *worker = thread->worker;
    if (worker != NULL) {
        hr_worker_run(worker);
    } else {
        (void)uv_run(&thread->loop, UV_RUN_DEFAULT); /* it did not open: only its handles have to close */
    }
}

/* Runs the first loop on this thread and the others on their own, until all have ended. */
static void run_threads(struct hr_daemon *daemon)
{
    for (uint32_t i = 1; i < daemon->thread_count; i++) {
        struct hr_worker_thread *thread = &daemon->threads[i];
        if (uv_thread_create(&thread->id, run_thread, thread) != 0) {
            hr_control_log(&daemon->control, HR_LOG_ERROR, "no_thread", HR_LOG_FIELDS(hr_log_uint("worker", i)));
            _exit(1); /* no request has been answered yet; the others would wait for this worker forever */
        }
    }
    hr_signals_block_reloads(!daemon->signals.is_open);
    run_thread(&daemon->threads[0]);
    for (uint32_t i = 1; i < daemon->thread_count; i++) {
        (void)uv_thread_join(&daemon->threads[i].id); /* fails only for an invalid thread */
    }
}

static bool serve(struct hr_daemon *daemon, struct hr_problem *problem)
{
    struct hr_control *control = &daemon->control;
    control->started = control->reloaded = hr_clock_now(&daemon->clock);
    if (!daemon->draft.core.is_alone) {
        daemon->view = hr_members_api_view(control);
        control->cluster = &daemon->view;
    }
    const uint64_t digest = hr_limits_identity_digest(hr_catalog_file(control->catalog));
    daemon->signals.control = control;
    daemon->signals.reload = (struct hr_reload){.loop = &daemon->threads[0].loop,
                                                .catalog = control->catalog,
                                                .done = hr_daemon_take_limits,
                                                .user = daemon,
                                                .watch = daemon->watches.limits,
                                                .path = daemon->config->limits,
                                                .control = control,
                                                .digest = digest};
    daemon->signals.calls.limits = &daemon->signals.reload;
    daemon->signals.calls.doors = &daemon->signals.door_reload;
    daemon->signals.calls.data = daemon->data.path;
    hr_readiness_turn(control, control->started);
    hr_signals_defer_stops();
    bool is_up = open_workers(daemon, problem);
    if (is_up && !hr_signals_open(&daemon->signals)) {
        hr_problem_what(problem, "cannot listen to signals");
        hr_problem_where(problem, "start");
        is_up = false;
    }
    if (is_up) {
        hr_announce_ready(control, daemon->is_dev ? daemon->data.path : NULL);
    } else if (control->workers[0] != NULL) {
        hr_worker_drain(control->workers[0]);
    }
    run_threads(daemon);
    if (daemon->is_displaced) {
        hr_problem_what(problem, "another process runs under this node's name: see the log");
        hr_problem_where(problem, "node %s", daemon->config->name);
    }
    if (daemon->gate.is_closed) {
        *problem = daemon->gate.problem;
    }
    return is_up && !daemon->is_displaced && !daemon->gate.is_closed;
}

static void close_all(struct hr_daemon *daemon)
{
    hr_audit_close(daemon->control.audit);
    hr_store_close(daemon->control.store); /* answers all tickets first */
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (daemon->threads[i].worker != NULL) {
            hr_worker_free(daemon->threads[i].worker);
        }
        hr_searches_turn(&daemon->threads[i].searches, NULL, 0);
        free(daemon->threads[i].page.at);
    }
    hr_reload_close(&daemon->signals.reload);
    hr_daemon_unprepare(daemon);
    if (daemon->data.is_temporary) {
        hr_data_folder_remove(&daemon->data);
    }
}

static bool make_loops(struct hr_daemon *daemon)
{
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        struct hr_worker_thread *thread = &daemon->threads[i];
        thread->daemon = daemon;
        thread->number = (uint16_t)i;
        thread->has_loop = uv_loop_init(&thread->loop) == 0;
        if (!thread->has_loop) {
            return false;
        }
    }
    return true;
}

/* False: handles were left open. */
static bool close_loops(struct hr_daemon *daemon)
{
    bool are_closed = true;
    for (uint32_t i = 0; i < daemon->thread_count && daemon->threads[i].has_loop; i++) {
        are_closed &= uv_loop_close(&daemon->threads[i].loop) == 0;
    }
    return are_closed;
}

static struct hr_daemon *new_daemon(const struct hr_daemon_options *options)
{
    struct hr_daemon *daemon = calloc(1, sizeof(*daemon));
    if (daemon == NULL) {
        return NULL;
    }
    daemon->config = options->config;
    daemon->is_dev = options->is_dev;
    daemon->thread_count = hr_core_worker_count(options->config);
    daemon->notify_socket = getenv("NOTIFY_SOCKET");
    daemon->log_fd.fd = STDERR_FILENO;
    daemon->log =
        (struct hr_log){options->config->log_format, options->config->log_level_min, hr_log_fd_sink, &daemon->log_fd};
    daemon->in_force = *options->config;
    daemon->control.config = &daemon->in_force;
    daemon->control.log = &daemon->log;
    daemon->control.log_fd = &daemon->log_fd;
    daemon->control.clock = &daemon->clock;
    daemon->control.watch = &daemon->watch;
    daemon->control.worker_count = daemon->thread_count;
    hr_doors_init(&daemon->control.doors, options->config);
    daemon->control.doors.log = daemon->control.log;
    hr_clock_start(&daemon->clock);
    if (!make_loops(daemon)) {
        (void)close_loops(daemon); /* they have no handles */
        free(daemon);
        return NULL;
    }
    return daemon;
}

enum hr_daemon_end hr_daemon_run(const struct hr_daemon_options *options, struct hr_problem *ret_problem)
{
    struct hr_daemon *daemon = new_daemon(options);
    if (daemon == NULL) {
        hr_problem_what(ret_problem, "not enough memory");
        hr_problem_where(ret_problem, "start");
        return HR_DAEMON_FAILED;
    }
    bool is_done = uv_mutex_init(&daemon->watch.mutex) == 0 &&
                   hr_data_folder_make(&daemon->data, &daemon->control, ret_problem) &&
                   hr_daemon_prepare(daemon, ret_problem) && serve(daemon, ret_problem);
    close_all(daemon);
    if (is_done && daemon->watch.last != HR_OK) {
        hr_control_log(&daemon->control, HR_LOG_ERROR, "not_saved",
                       HR_LOG_FIELDS(hr_log_text("why", hr_span_of(hr_err_text(daemon->watch.last)))));
    }
    uv_mutex_destroy(&daemon->watch.mutex);
    if (!close_loops(daemon)) {
        hr_control_log(&daemon->control, HR_LOG_ERROR, "handles_left_open", 0, NULL);
    } else if (is_done) {
        hr_control_log(&daemon->control, HR_LOG_INFO, "stopped", 0, NULL);
    }
    enum hr_daemon_end end = daemon->is_usurped ? HR_DAEMON_USURPED : HR_DAEMON_FAILED;
    free(daemon);
    return is_done ? HR_DAEMON_STOPPED : end;
}

bool hr_daemon_read(const struct hr_node_config *config, hr_daemon_reader *read, void *user,
                    struct hr_problem *ret_problem)
{
    struct hr_daemon *daemon = new_daemon(&(struct hr_daemon_options){.config = config});
    if (daemon == NULL) {
        return hr_problem_set(ret_problem, "start", "not enough memory");
    }
    const int lock = hr_data_folder_lock_to_read(&daemon->data, config->data, ret_problem);
    const bool is_read = lock >= 0 && hr_daemon_prepare_to_read(daemon, ret_problem);
    if (is_read) {
        read(user, daemon->control.cores[0], daemon->control.damaged_records > 0, hr_clock_now(&daemon->clock));
    }
    hr_store_close(daemon->control.store);
    hr_daemon_unprepare(daemon);
    if (lock >= 0) {
        (void)close(lock); /* it was only locked */
    }
    (void)close_loops(daemon); /* they have no handles */
    free(daemon);
    return is_read;
}
