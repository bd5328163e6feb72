#include "node/daemon/daemon_uv.h"

#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>
#include <uv.h>

#include "node/admin/cluster_log.h"
#include "node/admin/control.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/limits/cap_aliases.h"
#include "node/admin/limits/envoy_caps.h"
#include "node/admin/limits/limits_reload.h"
#include "node/admin/limits/limits_replication.h"
#include "node/admin/lists/live_status.h"
#include "node/admin/lists/live_store.h"
#include "node/admin/log_fd.h"
#include "node/admin/members_api.h"
#include "node/admin/pages.h"
#include "node/admin/preflight.h"
#include "node/admin/status/memory_status.h"
#include "node/admin/status/readiness.h"
#include "node/daemon/audit_search_uv.h"
#include "node/daemon/audit_uv.h"
#include "node/daemon/signals_uv.h"
#include "node/daemon/start/announce.h"
#include "node/daemon/start/bootstrap.h"
#include "node/daemon/start/core_config.h"
#include "node/daemon/start/core_memory.h"
#include "node/daemon/start/notify.h"
#include "node/daemon/start/resources.h"
#include "node/daemon/start/version_gate.h"
#include "node/daemon/store/data_folder.h"
#include "node/daemon/store/generation.h"
#include "node/daemon/store/restore.h"
#include "node/daemon/watches.h"
#include "node/net/clock.h"
#include "node/shard/shard.h"
#include "node/worker/worker_pool_uv.h"
#include "node/worker/worker_uv.h"

/* Size of a batch with only the boot generation's record. */
#define GENERATION_BYTES 256

/* A failing store counts as recovered after this long without an error, because a full disk may accept some batches. */
#define STORE_CALM_NS (10 * HR_NS_PER_S)

struct daemon;

/* One worker and its resources. The first runs on the daemon's own thread. */
struct worker_thread {
    struct daemon *daemon;
    uint16_t number;
    bool has_loop;
    uv_loop_t loop;
    uv_thread_t id;
    struct hr_core_memory memory;
    struct hr_memory_log memory_log;
    struct hr_page_buffer page;
    struct hr_searches searches;
    struct hr_worker *_Atomic worker; /* read by the store's thread */
};

struct daemon {
    const struct hr_node_config *config;
    bool is_dev;
    const char *notify_socket; /* NULL: there is none, or readiness was reported */
    struct hr_data_folder data;
    struct hr_clock clock;
    struct hr_log log;
    struct hr_log_fd log_fd;
    struct hr_store_watch watch;
    bool is_store_failing; /* as logged; this and the next are used by the store's thread */
    hr_ns store_failed;    /* time of the last failure */
    struct hr_core_draft draft;
    uint64_t boot;
    uint32_t thread_count;
    uint32_t clients_max; /* per worker */
    struct worker_thread threads[HR_WORKERS_MAX];
    struct hr_core *core; /* the first worker's */
    struct hr_cluster_view view;
    struct hr_cluster_log cluster_log;
    bool is_displaced; /* it stops because another process has its name */
    bool is_usurped;   /* that process took the name from this one */
    struct hr_control control;
    struct hr_signals signals;
    struct hr_watches watches;
    struct hr_bootstrap bootstrap;
    struct hr_version_gate gate;
};

/* --- the store --- */

/* Runs on the store's thread. */
static void tell_of_store(struct daemon *daemon, enum hr_err err)
{
    hr_ns now = hr_clock_steady();
    if (err == HR_OK && daemon->is_store_failing && now - daemon->store_failed >= STORE_CALM_NS) {
        daemon->is_store_failing = false;
        hr_control_log(&daemon->control, HR_LOG_INFO, "store_recovered", 0, NULL);
    }
    if (err != HR_OK && !daemon->is_store_failing) {
        daemon->is_store_failing = true;
        hr_control_log(&daemon->control, HR_LOG_ERROR, "store_failing",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of("spending is not being saved")),
                                     hr_log_text("why", hr_span_of(hr_err_text(err)))));
    }
    daemon->store_failed = err != HR_OK ? now : daemon->store_failed;
}

/* Runs on the store's thread. */
static void store_done(void *user, const struct hr_store_result *results, size_t count)
{
    struct daemon *daemon = user;
    for (size_t i = 0; i < count; i++) {
        hr_store_watch_result(&daemon->watch, &results[i]);
        tell_of_store(daemon, results[i].err);
        uint16_t number = hr_worker_number_of(results[i].ticket);
        struct hr_worker *worker = number < daemon->thread_count ? daemon->threads[number].worker : NULL;
        if (worker != NULL) {
            hr_worker_persisted(worker, &results[i]);
        }
    }
}

/* --- the cores --- */

static bool make_core(struct daemon *daemon, struct worker_thread *thread, struct hr_now now,
                      struct hr_problem *problem)
{
    const struct hr_slice slice = {thread->number, daemon->thread_count};
    struct hr_core_config config = hr_core_slice(&daemon->draft.core, slice);
    config.first = daemon->threads[0].memory.core; /* NULL for the first core itself */
    if (daemon->thread_count > 1) {
        config.guard = (struct hr_cap_guard){hr_worker_pool_lock, hr_worker_pool_unlock, daemon->control.pool};
    }
    return hr_core_memory_open(&thread->memory, &config, now, problem);
}

static bool make_pool(struct daemon *daemon, struct hr_problem *problem)
{
    if (daemon->thread_count > 1) {
        daemon->control.pool = hr_worker_pool_new(daemon->thread_count);
        hr_problem_what(problem, "not enough memory for %u workers", daemon->thread_count);
        hr_problem_where(problem, "node.workers");
    }
    return daemon->control.pool != NULL || daemon->thread_count == 1;
}

static bool make_cores(struct daemon *daemon, struct hr_problem *problem)
{
    struct hr_core_draws draws;
    struct hr_now now = hr_clock_now(&daemon->clock);
    hr_problem_what(problem, "cannot draw random numbers, or read the store");
    hr_problem_where(problem, "%s", daemon->data.path);
    if (getrandom(&draws, sizeof(draws), 0) != sizeof(draws) ||
        hr_generation_read(daemon->control.store, now.wall, &daemon->boot) != HR_OK ||
        !hr_core_draft_fill(&daemon->draft, daemon->config, &daemon->data.secret, daemon->boot, draws, problem) ||
        !make_pool(daemon, problem)) {
        return false;
    }
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (!make_core(daemon, &daemon->threads[i], now, problem)) {
            return false;
        }
        daemon->control.cores[i] = daemon->threads[i].memory.core;
    }
    daemon->core = daemon->threads[0].memory.core;
    return true;
}

static bool preflight(const struct daemon *daemon, struct hr_problem *problem)
{
    const struct hr_node_config *config = daemon->config;
    const struct hr_limit_set *set = hr_catalog_set(daemon->control.catalog);
    const char *warning = NULL;
    struct sockaddr_storage http;
    if (config->listen.http.host[0] != '\0' && !hr_preflight_http(config, &http, problem)) {
        return false;
    }
    hr_problem_where(problem, "%s", config->limits);
    bool is_good = hr_preflight_limits(set->limits, set->limit_count, config->region_count, problem) &&
                   hr_preflight_tls(config, &warning, problem);
    hr_announce_doubt(&daemon->control, warning);
    return is_good;
}

static bool load_doors(struct daemon *daemon, struct hr_problem *problem)
{
    daemon->signals.door_reload = (struct hr_door_reload){.loop = &daemon->threads[0].loop,
                                                          .control = &daemon->control,
                                                          .watches = daemon->watches.doors,
                                                          .fingerprint = hr_doors_fingerprint(&daemon->control.doors)};
    return hr_doors_load(&daemon->control.doors, problem) && hr_envoy_caps_start(&daemon->control, problem);
}

static bool make_dashboard(struct daemon *daemon, struct hr_problem *problem)
{
    daemon->control.dashboard = hr_dashboard_new(&daemon->control, &daemon->data.secret);
    hr_problem_what(problem, "not enough memory");
    hr_problem_where(problem, "start");
    return daemon->control.dashboard != NULL;
}

static bool prepare(struct daemon *daemon, struct hr_problem *problem)
{
    const struct hr_node_config *config = daemon->config;
    struct hr_restore restore;
    bool has_secret = hr_watches_open(&daemon->watches, config, problem) &&
                      hr_data_folder_load_secret(&daemon->data, &daemon->control, problem);
    hr_restore_init(&restore, &daemon->control, daemon->data.path);
    daemon->control.catalog =
        has_secret ? hr_catalog_new(config->limits[0] == '\0' ? NULL : config->limits, problem) : NULL;
    if (daemon->control.catalog == NULL || !preflight(daemon, problem) || !load_doors(daemon, problem) ||
        !hr_data_folder_open_store(&daemon->data, &daemon->control, store_done, daemon, problem) ||
        !hr_data_folder_check_secret(&daemon->data, &daemon->control, problem) ||
        !hr_restore_limits(&restore, problem) || !make_cores(daemon, problem)) {
        return false;
    }
    hr_cap_aliases_restore(&daemon->control);
    struct hr_now now = hr_clock_now(&daemon->clock);
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (hr_core_load(daemon->threads[i].memory.core, hr_catalog_set(daemon->control.catalog), now) != HR_OK) {
            hr_problem_what(problem, "more limits than a node has room for");
            hr_problem_where(problem, "%s", config->limits);
            return false;
        }
    }
    return hr_restore_counters(&restore, daemon->boot, &daemon->data.secret, problem) &&
           make_dashboard(daemon, problem) && hr_audit_open(&daemon->control, &daemon->data, problem);
}

/* --- what one worker does for all --- */

static void stop_others(const struct worker_thread *thread)
{
    hr_control_pause_all(&thread->daemon->control, thread->number);
}

static void let_others_go(const struct worker_thread *thread)
{
    hr_control_resume_all(&thread->daemon->control, thread->number);
}

static void answer(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    const struct worker_thread *thread = user;
    stop_others(thread);
    now = thread->daemon->control.pool == NULL ? now
                                               : hr_clock_now(&thread->daemon->clock); /* the others ran meanwhile */
    hr_control_answer(&thread->daemon->control, call, now, out);
    let_others_go(thread);
}

static enum hr_served search(void *user, const struct hr_call *call, struct hr_packer *out)
{
    struct worker_thread *thread = user;
    return hr_searches_begin(&thread->searches, &thread->daemon->control, &thread->loop, call, out);
}

static bool find_page(void *user, struct hr_span path, struct hr_page *ret_page)
{
    struct worker_thread *thread = user;
    return hr_pages_find(&thread->daemon->control, thread->number, path, &thread->page, ret_page);
}

/* A draining node ignores a reload, because it may have saved its counters already. */
static void take_limits(void *user, struct hr_limits_file *file, const struct hr_problem *problem)
{
    struct daemon *daemon = user;
    if (daemon->control.is_draining) {
        hr_limits_file_free(file);
        return;
    }
    stop_others(&daemon->threads[0]);
    hr_limits_reload(&daemon->control, file, problem, hr_clock_now(&daemon->clock));
    hr_audit_note_reload(daemon->control.audit, "limits", !daemon->control.has_reload_fault);
    let_others_go(&daemon->threads[0]);
}

static void worker_stopped(void *user)
{
    struct daemon *daemon = ((struct worker_thread *)user)->daemon;
    hr_signals_close(&daemon->signals);
}

/* --- listeners --- */

/* The next boot generation must be above the one that the other nodes know. */
static void store_generation(struct daemon *daemon, uint64_t boot)
{
    uint8_t memory[GENERATION_BYTES];
    struct hr_store_batch batch;
    uint64_t ticket = HR_CONTROL_TICKETS | ++daemon->control.ticket;
    hr_batch_init(&batch, memory, sizeof(memory));
    if (hr_generation_put(boot, &batch) != HR_OK ||
        hr_store_watch_commit(&daemon->watch, daemon->control.store, ticket, &batch) != HR_OK) {
        hr_control_log(&daemon->control, HR_LOG_ERROR, "store_failing",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of("cannot save the boot generation"))));
    }
}

static void turn_of_each(void *user, struct hr_now now)
{
    struct worker_thread *thread = user;
    hr_memory_log_turn(&thread->memory_log, &thread->daemon->control, thread->number, now.steady);
    hr_audit_turn(thread->daemon->control.audit, thread->number, now.steady);
    hr_searches_turn(&thread->searches, thread->worker);
}

static void turn(void *user, struct hr_now now)
{
    turn_of_each(user, now);
    struct daemon *daemon = ((struct worker_thread *)user)->daemon;
    uint64_t boot = 0;
    enum hr_cluster_word word = hr_cluster_log_turn(&daemon->cluster_log, daemon->core, &daemon->log, now, &boot);
    if (word == HR_CLUSTER_OUTLIVED) {
        store_generation(daemon, boot);
    }
    if (word != HR_CLUSTER_FINE) {
        daemon->is_displaced = true;
        daemon->control.is_draining = true;
        daemon->is_usurped |= word == HR_CLUSTER_USURPED;
        hr_worker_drain(daemon->control.workers[0]);
    }
    if (!daemon->draft.core.is_alone) {
        struct hr_swim *swim = hr_core_swim(daemon->core);
        hr_ns uptime = now.steady - daemon->control.started.steady;
        hr_seeds_turn(&daemon->draft.seeds, daemon->config, swim, uptime);
        if (daemon->draft.seeds.has_unresolved && uptime < HR_SEEDS_LOOKUP_NS_MAX && hr_swim_is_unanswered(swim)) {
            hr_core_extend_discovery(daemon->core, now.steady);
        }
        hr_bootstrap_turn(&daemon->bootstrap, &daemon->control, now.steady);
        if (!hr_version_gate_turn(&daemon->gate, &daemon->control, &daemon->signals.reload)) {
            daemon->control.is_draining = true;
            hr_worker_drain(daemon->control.workers[0]);
        }
    }
    hr_readiness_turn(&daemon->control, now);
    hr_reload_turn(&daemon->signals.reload, now.steady);
    hr_door_reload_turn(&daemon->signals.door_reload, now.steady);
    if (daemon->notify_socket != NULL && hr_is_ready(&daemon->control) && hr_notify_ready(daemon->notify_socket)) {
        daemon->notify_socket = NULL;
    }
    hr_live_log_turn(&daemon->control, now.steady);
    hr_live_store_turn(&daemon->control, now);
    hr_dashboard_turn(daemon->control.dashboard, now);
    if (hr_core_has_map_entry(daemon->core) || hr_cap_aliases_are_due(&daemon->control)) {
        stop_others(&daemon->threads[0]);
        hr_limits_receive(&daemon->control, now);
        let_others_go(&daemon->threads[0]);
    }
}

static struct hr_gossip_config gossip_config(const struct daemon *daemon)
{
    const struct hr_tls_config *tls = &daemon->config->tls;
    bool has_tls = tls->ca[0] != '\0';
    return (struct hr_gossip_config){
        .listen = daemon->draft.core.is_alone ? NULL : daemon->draft.listen,
        .ca = has_tls ? tls->ca : NULL,
        .certificate = has_tls ? tls->certificate : NULL,
        .key = has_tls ? tls->key : NULL,
    };
}

/* The first worker also does the node-wide work. The others listen on its ports. */
static bool open_worker(struct daemon *daemon, struct worker_thread *thread, struct hr_problem *problem)
{
    bool is_first = thread->number == 0;
    struct hr_worker_config config = {
        .loop = &thread->loop,
        .core = thread->memory.core,
        .clock = &daemon->clock,
        .store = daemon->control.store,
        .number = thread->number,
        .shares_port = daemon->thread_count > 1,
        .pool = daemon->control.pool,
        .listen = daemon->config->listen.rpc,
        .doors = &daemon->control.doors,
        .first = daemon->control.workers[0],
        .has_peers = !daemon->draft.core.is_alone,
        .gossip = gossip_config(daemon),
        .connections_max = daemon->clients_max,
        .session = {.frame_bytes_max = HR_FRAME_BYTES_MAX, .in_flight_max = daemon->config->in_flight_max},
        .partial_bytes_max = daemon->config->partial_bytes_max / daemon->thread_count,
        .control = answer,
        .search = search,
        .page = find_page,
        .turn = is_first ? turn : turn_of_each,
        .stopped = is_first ? worker_stopped : NULL,
        .user = thread,
    };
    struct hr_worker *worker = NULL;
    if (!is_first) {
        config.gossip.listen = NULL;
    }
    if (hr_worker_open(&config, &worker, problem) != HR_OK) {
        return false;
    }
    thread->worker = daemon->control.workers[thread->number] = worker;
    return true;
}

/* After a failure, the workers that did open must be able to drain without the rest. */
static bool open_workers(struct daemon *daemon, struct hr_problem *problem)
{
    bool is_open = true;
    daemon->clients_max = (hr_resources_clients_max(&daemon->control) - 1) / daemon->thread_count + 1;
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        is_open = is_open && open_worker(daemon, &daemon->threads[i], problem);
        if (!is_open && daemon->control.pool != NULL) {
            hr_worker_pool_reach(daemon->control.pool, HR_WORKER_POOL_ANSWERED);
            hr_worker_pool_reach(daemon->control.pool, HR_WORKER_POOL_SILENT);
        }
    }
    return is_open;
}

/* --- from start to end --- */

static void run_thread(void *user)
{
    struct worker_thread *thread = user;
    struct hr_worker *worker = thread->worker;
    if (worker != NULL) {
        hr_worker_run(worker);
    } else {
        (void)uv_run(&thread->loop, UV_RUN_DEFAULT); /* it did not open: only its handles have to close */
    }
}

/* Runs the first loop on this thread and the others on their own, until all have ended. */
static void run_threads(struct daemon *daemon)
{
    for (uint32_t i = 1; i < daemon->thread_count; i++) {
        struct worker_thread *thread = &daemon->threads[i];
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

static bool serve(struct daemon *daemon, struct hr_problem *problem)
{
    struct hr_control *control = &daemon->control;
    control->started = control->reloaded = hr_clock_now(&daemon->clock);
    if (!daemon->draft.core.is_alone) {
        daemon->view = hr_members_api_view(control);
        control->cluster = &daemon->view;
    }
    daemon->signals.control = control;
    daemon->signals.reload = (struct hr_reload){.loop = &daemon->threads[0].loop,
                                                .catalog = control->catalog,
                                                .done = take_limits,
                                                .user = daemon,
                                                .watch = daemon->watches.limits,
                                                .path = daemon->config->limits,
                                                .control = control,
                                                .digest = daemon->watches.limits_digest};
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

static void close_all(struct daemon *daemon)
{
    hr_audit_close(daemon->control.audit);
    hr_store_close(daemon->control.store); /* answers all tickets first */
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (daemon->threads[i].worker != NULL) {
            hr_worker_free(daemon->threads[i].worker);
        }
        hr_searches_turn(&daemon->threads[i].searches, NULL);
        free(daemon->threads[i].page.at);
        hr_core_memory_close(&daemon->threads[i].memory);
    }
    hr_worker_pool_free(daemon->control.pool);
    hr_dashboard_free(daemon->control.dashboard);
    hr_catalog_free(daemon->control.catalog);
    hr_refused_free(daemon->control.refused);
    hr_doors_free(&daemon->control.doors);
    hr_reload_close(&daemon->signals.reload);
    hr_watches_close(&daemon->watches);
    if (daemon->data.is_temporary) {
        hr_data_folder_remove(&daemon->data);
    }
}

static bool make_loops(struct daemon *daemon)
{
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        struct worker_thread *thread = &daemon->threads[i];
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
static bool close_loops(struct daemon *daemon)
{
    bool are_closed = true;
    for (uint32_t i = 0; i < daemon->thread_count && daemon->threads[i].has_loop; i++) {
        are_closed &= uv_loop_close(&daemon->threads[i].loop) == 0;
    }
    return are_closed;
}

static struct daemon *new_daemon(const struct hr_daemon_options *options)
{
    struct daemon *daemon = calloc(1, sizeof(*daemon));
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
    daemon->control.config = options->config;
    daemon->control.log = &daemon->log;
    daemon->control.log_fd = &daemon->log_fd;
    daemon->control.clock = &daemon->clock;
    daemon->control.watch = &daemon->watch;
    daemon->control.worker_count = daemon->thread_count;
    hr_doors_init(&daemon->control.doors, options->config);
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
    struct daemon *daemon = new_daemon(options);
    if (daemon == NULL) {
        hr_problem_what(ret_problem, "not enough memory");
        hr_problem_where(ret_problem, "start");
        return HR_DAEMON_FAILED;
    }
    bool is_done = uv_mutex_init(&daemon->watch.mutex) == 0 &&
                   hr_data_folder_make(&daemon->data, &daemon->control, ret_problem) && prepare(daemon, ret_problem) &&
                   serve(daemon, ret_problem);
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
