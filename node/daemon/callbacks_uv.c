#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/drift/drift_watch.h"
#include "node/admin/limits/limits.h"
#include "node/admin/lists/lists.h"
#include "node/admin/status/status.h"
#include "node/daemon/daemon.h"
#include "node/daemon/daemon_state_uv.h"
#include "node/daemon/store/store.h"

/* Size of a batch with only the boot generation's record. */
#define GENERATION_BYTES 256

#define STALL_LOOK_NS (250 * HR_NS_PER_MS)

/* --- any worker --- */

static void answer(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    const struct hr_worker_thread *thread = user;
    struct hr_control *control = &thread->daemon->control;
    hr_control_pause_all(control, thread->number);
    if (control->pool != NULL) {
        now = hr_clock_now(control->clock); /* the others ran meanwhile */
    }
    hr_admin_answer(control, call, now, out);
    hr_control_resume_all(control, thread->number);
}

static enum hr_served begin_deferred(void *user, const struct hr_call *call, struct hr_packer *out)
{
    struct hr_worker_thread *thread = user;
    if (call->method == HR_METHOD_CHAOS_CLOCK) {
        return hr_clock_calls_begin(&thread->clock_calls, call, out);
    }
    return hr_searches_begin(&thread->searches, call, out);
}

static bool find_page(void *user, struct hr_span path, struct hr_page *ret_page)
{
    struct hr_worker_thread *thread = user;
    return hr_pages_find(&thread->daemon->control, thread->number, path, &thread->page, ret_page);
}

static void turn_of_each(void *user, struct hr_now now)
{
    struct hr_worker_thread *thread = user;
    hr_memory_log_turn(&thread->memory_log, &thread->daemon->control, thread->number, now.steady);
    hr_audit_turn(thread->daemon->control.audit, thread->number, now.steady);
    hr_searches_turn(&thread->searches, thread->worker, now.steady);
    hr_clock_calls_turn(&thread->clock_calls, thread->worker);
}

/* --- the first worker --- */

static void take_search_message(void *user, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_daemon *daemon = user;
    struct hr_relay_message message;
    (void)now;
    if (!hr_relay_read(body, &message)) {
        return;
    }
    if (!message.is_answer) {
        hr_searches_take_request(&daemon->threads[0].searches, from, &message);
    }
    for (uint32_t i = 0; message.is_answer && i < daemon->thread_count; i++) {
        hr_relay_take_answer(&daemon->threads[i].searches.relay, from, &message);
    }
}

/* A draining node ignores a reload, because it may have saved its counters already. */
void hr_daemon_take_limits(void *user, struct hr_limits_file *file, const struct hr_problem *problem)
{
    struct hr_daemon *daemon = user;
    if (daemon->control.is_draining) {
        hr_limits_file_free(file);
        return;
    }
    hr_control_pause_all(&daemon->control, 0);
    hr_limits_reload(&daemon->control, file, problem, hr_clock_now(&daemon->clock));
    hr_audit_note_reload(daemon->control.audit, "limits", !daemon->control.has_reload_fault);
    hr_control_resume_all(&daemon->control, 0);
}

static void worker_stopped(void *user)
{
    struct hr_daemon *daemon = ((struct hr_worker_thread *)user)->daemon;
    hr_signals_close(&daemon->signals);
}

static void stop(struct hr_daemon *daemon)
{
    daemon->control.is_draining = true;
    hr_worker_drain(daemon->control.workers[0]);
}

/* The next boot generation must be above the one that the other nodes know. */
static void store_generation(struct hr_daemon *daemon, uint64_t boot)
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

/* Logs membership changes, and stops the node if another process has its name. */
static void check_displacement(struct hr_daemon *daemon, struct hr_now now)
{
    uint64_t boot = 0;
    enum hr_cluster_verdict verdict =
        hr_cluster_log_turn(&daemon->cluster_log, daemon->control.cores[0], &daemon->log, now, &boot);
    if (verdict == HR_CLUSTER_OUTLIVED) {
        store_generation(daemon, boot);
    }
    if (verdict != HR_CLUSTER_FINE) {
        daemon->is_displaced = true;
        daemon->is_usurped |= verdict == HR_CLUSTER_USURPED;
        stop(daemon);
    }
}

static void cluster_turn(struct hr_daemon *daemon, struct hr_now now)
{
    struct hr_swim *swim = hr_core_swim(daemon->control.cores[0]);
    hr_ns uptime = now.steady - daemon->control.started.steady;
    hr_seeds_turn(&daemon->draft.seeds, daemon->config, swim, uptime);
    if (!hr_is_ready(&daemon->control)) {
        struct hr_core_search search = hr_seeds_search(&daemon->draft.seeds, hr_swim_members(swim));
        search.tls_failures = hr_worker_traffic(daemon->control.workers[0]).tls_failures;
        hr_core_note_search(daemon->control.cores[0], search);
    } else if (!daemon->has_saved_region) {
        daemon->has_saved_region = hr_region_mark_save(&daemon->control);
    }
    hr_refusals_turn(&daemon->control, now.steady);
    if (daemon->draft.seeds.resolved_count < daemon->config->join_count && uptime < HR_SEEDS_LOOKUP_NS_MAX &&
        hr_swim_is_unanswered(swim)) {
        hr_core_extend_discovery(daemon->control.cores[0], now.steady);
    }
    hr_readiness_log_turn(&daemon->readiness_log, &daemon->control, now.steady);
    if (!hr_version_gate_turn(&daemon->gate, &daemon->control, &daemon->signals.reload)) {
        stop(daemon);
    }
}

/* Reports readiness to systemd (Type=notify) at NOTIFY_SOCKET, without blocking. False: try again later. */
static bool notify_ready(const char *address)
{
    static const char message[] = "READY=1";
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t bytes = strnlen(address, sizeof(to.sun_path));
    memcpy(to.sun_path, address, bytes);
    if (address[0] == '@') { /* the abstract namespace */
        to.sun_path[0] = '\0';
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return false;
    }
    socklen_t to_bytes = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + bytes);
    bool is_done =
        sendto(fd, message, strlen(message), MSG_NOSIGNAL, (struct sockaddr *)&to, to_bytes) >= 0 || errno != EAGAIN;
    (void)close(fd);
    return is_done;
}

/* The store's thread cannot report a write that hangs. */
static void look_for_stall(struct hr_daemon *daemon, hr_ns now)
{
    if (now < daemon->stall_look_at) {
        return;
    }
    daemon->stall_look_at = now + STALL_LOOK_NS;
    if (hr_store_stall_ns(&daemon->control) > 0) {
        hr_daemon_log_store(daemon, HR_STORE_STALL_TEXT);
    }
}

static void turn_of_first(void *user, struct hr_now now)
{
    turn_of_each(user, now);
    struct hr_daemon *daemon = ((struct hr_worker_thread *)user)->daemon;
    hr_limits_compare_turn(&daemon->limits_compare, &daemon->control, now.steady);
    check_displacement(daemon, now);
    look_for_stall(daemon, now.steady);
    if (!daemon->draft.core.is_alone) {
        cluster_turn(daemon, now);
    }
    hr_readiness_turn(&daemon->control, now);
    hr_reload_turn(&daemon->signals.reload, now.steady);
    hr_door_reload_turn(&daemon->signals.door_reload, now.steady);
    if (daemon->notify_socket != NULL && hr_is_ready(&daemon->control) && notify_ready(daemon->notify_socket)) {
        daemon->notify_socket = NULL;
    }
    hr_live_log_turn(&daemon->control, now.steady);
    hr_live_store_turn(&daemon->control, now);
    hr_dashboard_turn(daemon->control.dashboard, now);
    hr_unused_watch_turn(daemon->control.unused, now.steady);
    hr_drift_watch_turn(daemon->control.drift, now.steady);
    if (hr_core_has_map_entry(daemon->control.cores[0]) || hr_cap_aliases_are_due(&daemon->control)) {
        hr_control_pause_all(&daemon->control, 0);
        hr_limits_receive(&daemon->control, now);
        hr_control_resume_all(&daemon->control, 0);
    }
}

void hr_daemon_set_callbacks(struct hr_worker_thread *thread, struct hr_worker_config *config)
{
    config->control = answer;
    config->deferred = begin_deferred;
    config->page = find_page;
    config->turn = thread->number == 0 ? turn_of_first : turn_of_each;
    config->stopped = thread->number == 0 ? worker_stopped : NULL;
    config->user = thread;
    thread->searches =
        (struct hr_searches){.control = &thread->daemon->control, .loop = &thread->loop, .worker = thread->number};
    thread->clock_calls = (struct hr_clock_calls){.control = &thread->daemon->control, .worker = thread->number};
    if (thread->number == 0) {
        hr_core_set_handler(thread->daemon->control.cores[0], HR_PEER_MESSAGE_SEARCH, take_search_message,
                            thread->daemon);
    }
}
