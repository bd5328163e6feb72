#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "node/admin/limits/limits.h"
#include "node/daemon/daemon.h"
#include "node/daemon/listeners/listeners.h"
#include "rpc/msgpack/writer.h"

/* --- the result --- */

/* `problem` is NULL for a section that was reloaded. Returns whether it was. */
static bool pack_section(const struct hr_control *control, const char *name, const struct hr_problem *problem,
                         struct hr_map *errors)
{
    char line[sizeof(*problem) + sizeof(" ()")] = "the node is stopping";
    if (problem == NULL && !control->is_draining) {
        hr_map_add_nil(errors, name);
        return true;
    }
    if (!control->is_draining) {
        (void)snprintf(line, sizeof(line), "%s (%s)", problem->what, problem->where);
    }
    hr_map_add_text(errors, name, line);
    return false;
}

static void pack_result(const struct hr_reload_calls *calls, uint32_t worker, struct hr_packer *out)
{
    const struct hr_door_reload *doors = calls->doors;
    const struct hr_control *control = doors->control;
    hr_control_pause_all(control, worker);
    struct hr_map result = hr_map_begin(out);
    hr_map_add_text(&result, "node", control->config->name);
    hr_map_add_number(&result, "limits", hr_catalog_set(control->catalog)->limit_count);
    hr_map_add_number(&result, "overruled", hr_catalog_overruled_count(control->catalog));
    struct hr_map errors = hr_map_begin(hr_map_add(&result, "errors"));
    bool is_reloaded =
        pack_section(control, "limits", control->has_reload_fault ? &control->reload_fault : NULL, &errors);
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
        const char *name = hr_doors_section(&control->doors, part);
        is_reloaded &= name == NULL || pack_section(control, name, hr_door_reload_fault(doors, part), &errors);
    }
    hr_map_add_flag(&result, "reloaded", is_reloaded);
    hr_control_resume_all(control, worker);
}

static void answer(const struct hr_reload_calls *calls, uint32_t number, const struct hr_reload_caller *caller)
{
    if (caller->fd < 0) {
        struct hr_worker *worker = calls->doors->control->workers[number];
        struct hr_packer out = hr_worker_begin_answer(worker);
        hr_pack_result_head(&out, caller->call.msgid);
        pack_result(calls, number, &out);
        hr_worker_end_answer(worker, &caller->call, &out);
        return;
    }
    char bytes[HR_RELOAD_RESULT_BYTES_MAX];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    pack_result(calls, number, &out);
    (void)send(caller->fd, bytes, hr_packer_bytes(&out).bytes, MSG_NOSIGNAL); /* the caller may have given up */
    (void)close(caller->fd);
}

/* --- callers --- */

static bool enqueue(struct hr_reload_callers *callers, int fd, struct hr_call call)
{
    if (callers->count == HR_RELOAD_CALLERS_MAX) {
        return false;
    }
    callers->at[callers->count++] = (struct hr_reload_caller){++callers->all->drawn, fd, call};
    return true;
}

static enum hr_served begin(void *user, const struct hr_call *call, struct hr_packer *out)
{
    struct hr_params params;
    struct hr_fault fault;
    const struct hr_call kept = {.connection = call->connection, .msgid = call->msgid, .method = call->method};
    hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "too many reloads are waiting");
    if (hr_params_decode(call->method, call->params, &params, &fault) && enqueue(user, -1, kept)) {
        return HR_SERVED_WAITING;
    }
    hr_pack_error(out, call->msgid, &fault);
    return HR_SERVED_ANSWERED;
}

static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct hr_reload_calls *calls = poll->data;
    (void)status, (void)events; /* accept4 reports any error */
    int fd = accept4(calls->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (fd >= 0 &&
        !(hr_reload_socket_is_trusted(fd, calls->data) && enqueue(&calls->callers[0], fd, (struct hr_call){0}))) {
        (void)close(fd);
    }
}

static void run_reloads(struct hr_reload_calls *calls)
{
    if (calls->served != calls->begun && !calls->limits->is_reading && !calls->doors->is_reading) {
        calls->served = calls->begun;
    }
    if (calls->served == calls->begun && calls->begun != calls->drawn) {
        calls->begun = calls->drawn;
        hr_reload_ask(calls->limits);
        hr_door_reload_ask(calls->doors);
    }
}

static void turn(void *user, struct hr_now now)
{
    struct hr_reload_callers *callers = user;
    struct hr_reload_calls *calls = callers->all;
    (void)now;
    if (callers->worker == 0) {
        hr_accepted_limits_turn(calls->doors->control, calls->data);
        run_reloads(calls);
    }
    for (uint32_t i = callers->count; i-- > 0;) {
        if (callers->at[i].ticket <= calls->served) {
            const struct hr_reload_caller caller = callers->at[i];
            callers->at[i] = callers->at[--callers->count];
            answer(calls, callers->worker, &caller);
        }
    }
}

struct hr_worker_reloads hr_reload_calls_attach(struct hr_reload_calls *calls, uint32_t worker)
{
    calls->callers[worker] = (struct hr_reload_callers){.all = calls, .worker = worker};
    return (struct hr_worker_reloads){begin, turn, &calls->callers[worker]};
}

void hr_reload_calls_open(struct hr_reload_calls *calls)
{
    struct hr_problem problem;
    calls->fd = hr_reload_socket_open(calls->data, true);
    calls->is_listening = calls->fd >= 0 && uv_poll_init(calls->limits->loop, &calls->poll, calls->fd) == 0;
    if (calls->is_listening) {
        calls->poll.data = calls;
        (void)uv_poll_start(&calls->poll, UV_READABLE, on_connection); /* fails only if another handle has the fd */
        return;
    }
    (void)hr_problem_errno(&problem, "", "headroom reload --config cannot reach this node");
    hr_control_log(calls->doors->control, HR_LOG_WARN, "config",
                   HR_LOG_FIELDS(hr_log_text("doubt", hr_span_of(problem.what))));
}

void hr_reload_calls_close(struct hr_reload_calls *calls)
{
    if (calls->is_listening) {
        uv_close((uv_handle_t *)&calls->poll, NULL);
        (void)close(calls->fd);
    }
}
