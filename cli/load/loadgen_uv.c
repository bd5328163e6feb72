#include "cli/load/loadgen_uv.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <uv.h>

#include "base/assert.h"
#include "cli/load/load_tls_uv.h"

#define CONTROL_BYTES ((size_t)16 * 1024) /* output room for a handshake and acknowledgements */
#define WATCH_MS 50
#define NS_PER_S UINT64_C(1000000000)
#define NS_PER_MS UINT64_C(1000000)
#define STEADY_TICK_NS (5 * NS_PER_MS)

struct connection {
    uv_tcp_t tcp;
    uv_connect_t connecting;
    uv_write_t writing;
    struct hr_load *load;
    uint32_t node;
    enum { CLOSED, CONNECTING, OPEN, CLOSING } state;
    struct hr_tls *tls; /* NULL: in clear */
    void *codec_state;
    struct hr_load_call *calls; /* by slot; due_ns 0: free */
    uint32_t *free_slots, free_count;
    char *input, *output;
    size_t input_bytes, output_bytes;
    size_t writing_bytes; /* the start of the output, which libuv is using */
    bool is_in_batch;
    struct connection *next_in_batch;
};

struct hr_load {
    struct hr_load_plan plan;
    struct hr_load_result result;
    struct hr_problem problem;
    uv_loop_t loop;
    uv_timer_t watch;
    uv_async_t stop;
    uv_idle_t spinner;
    uv_poll_t pacer;
    int pacer_fd; /* a timerfd: libuv's own timers know milliseconds only */
    struct hr_load_schedule schedule;
    size_t window_bytes;
    uint32_t connected, turn;
    uint64_t issued, in_flight, end_ns;
    uint64_t last_ns;     /* of the last read */
    uint64_t progress_ns; /* when an answer last came, or none was awaited */
    bool is_started, is_over, has_failed;
    bool is_closed;                       /* open loop: the time is over, and what was due has had its last chance */
    char ciphertext[HR_TLS_RECORD_BYTES]; /* of the last read */
    struct connection connections[];
};

/* Ending */

static void fail(struct hr_load *load, uint32_t node, const char *what, const char *why)
{
    if (!load->is_over) {
        hr_problem_what(&load->problem, "%s%s%s", what, why[0] != '\0' ? ": " : "", why);
        hr_problem_where(&load->problem, "%s", load->plan.nodes->all[node].where);
        load->has_failed = load->is_over = true;
    }
}

static void on_closed(uv_handle_t *handle)
{
    struct connection *connection = handle->data;
    connection->state = CLOSED;
}

/* Ends the run; or, under faults, only this connection and its requests. */
static void disconnect(struct connection *connection, const char *what, const char *why)
{
    struct hr_load *load = connection->load;
    if (load->plan.pacing != HR_LOAD_STEADY || !load->is_started) {
        fail(load, connection->node, what, why);
    }
    if (!uv_is_closing((uv_handle_t *)&connection->tcp)) {
        load->in_flight -= load->plan.pipeline - connection->free_count;
        connection->state = CLOSING;
        uv_close((uv_handle_t *)&connection->tcp, on_closed);
    }
}

/* True if no request is left to send. In an open loop, one that came due before the end may still be sent a little
 * later. */
static bool is_drained(const struct hr_load *load, uint64_t now_ns)
{
    bool is_late = now_ns >= load->end_ns && (load->plan.per_second == 0 || load->is_closed);
    return is_late || load->issued == load->plan.requests;
}

/* Sending */

static void resume(struct connection *connection, uint64_t now_ns);

static void on_written(uv_write_t *writing, int status)
{
    struct connection *connection = writing->handle->data;
    if (status != 0) {
        disconnect(connection, "the node closed the connection", uv_strerror(status));
        return;
    }
    connection->output_bytes -= connection->writing_bytes;
    memmove(connection->output, connection->output + connection->writing_bytes, connection->output_bytes);
    connection->writing_bytes = 0;
    resume(connection, uv_hrtime());
}

static void flush_tls(struct connection *connection)
{
    struct hr_span plaintext = {connection->output, connection->output_bytes};
    int status = hr_load_tls_send(connection->tls, (uv_stream_t *)&connection->tcp, &plaintext);
    connection->output_bytes = plaintext.bytes;
    if (status != 0) {
        disconnect(connection, "the node closed the connection", uv_strerror(status));
    }
}

static void flush(struct connection *connection)
{
    if (connection->state == OPEN && connection->tls != NULL) {
        flush_tls(connection);
        return;
    }
    if (connection->state != OPEN || connection->output_bytes == 0 || connection->writing_bytes > 0) {
        return;
    }
    uv_stream_t *stream = (uv_stream_t *)&connection->tcp;
    uv_buf_t buffer = uv_buf_init(connection->output, (unsigned)connection->output_bytes);
    int status = uv_try_write(stream, &buffer, 1);
    size_t done = status > 0 ? (size_t)status : 0;
    if (done == connection->output_bytes) {
        connection->output_bytes = 0;
    } else if (status >= 0 || status == UV_EAGAIN) {
        buffer = uv_buf_init(connection->output + done, (unsigned)(connection->output_bytes - done));
        connection->writing_bytes = connection->output_bytes;
        status = uv_write(&connection->writing, stream, &buffer, 1, on_written);
    }
    if (status < 0) {
        disconnect(connection, "the node closed the connection", uv_strerror(status));
    }
}

static void put_control(struct connection *connection, struct hr_span bytes)
{
    if (connection->output_bytes + bytes.bytes > connection->load->window_bytes + CONTROL_BYTES) {
        disconnect(connection, "the node reads too slowly", "");
    } else if (bytes.bytes > 0) {
        memcpy(connection->output + connection->output_bytes, bytes.at, bytes.bytes);
        connection->output_bytes += bytes.bytes;
    }
}

/* True if the next request may be sent now. Its latency counts from *ret_due_ns. */
static bool is_due(const struct hr_load *load, uint64_t now_ns, uint64_t *ret_due_ns)
{
    *ret_due_ns = load->plan.per_second > 0 ? hr_load_due_ns(&load->schedule, load->issued) : now_ns;
    return !is_drained(load, now_ns) && *ret_due_ns <= now_ns && *ret_due_ns < load->end_ns;
}

static struct hr_load_call next_call(const struct connection *connection, uint64_t due_ns)
{
    const struct hr_load_workload *workload = &connection->load->plan.workload;
    uint64_t key = workload->next_key != NULL ? workload->next_key(workload->user, connection->node, due_ns) : 0;
    return (struct hr_load_call){.node = connection->node, .key = key, .due_ns = due_ns};
}

static bool has_room(const struct connection *connection)
{
    const struct hr_load *load = connection->load;
    return connection->state == OPEN && connection->free_count > 0 &&
           connection->output_bytes + load->plan.codec.request_bytes <= load->window_bytes;
}

/* False: the codec holds it back. */
static bool put_call(struct connection *connection, struct hr_load_call call)
{
    hr_assert(has_room(connection));
    const struct hr_load_codec *codec = &connection->load->plan.codec;
    call.slot = connection->free_slots[connection->free_count - 1];
    char *end = connection->output + connection->output_bytes;
    size_t bytes = codec->write(codec->user, connection->codec_state, &call, end);
    if (bytes == 0) {
        return false;
    }
    connection->calls[call.slot] = call;
    connection->free_count--;
    connection->output_bytes += bytes;
    connection->load->in_flight++;
    return true;
}

/* Sends what is due and fits the window, in one write. */
static void pump(struct connection *connection, uint64_t count_max, uint64_t now_ns)
{
    struct hr_load *load = connection->load;
    uint64_t due_ns = 0;
    for (; count_max > 0 && has_room(connection) && is_due(load, now_ns, &due_ns) &&
           put_call(connection, next_call(connection, due_ns));
         count_max--) {
        load->issued++;
    }
    flush(connection);
}

/* The connection has room again. */
static void resume(struct connection *connection, uint64_t now_ns)
{
    const struct hr_load *load = connection->load;
    bool is_eager = load->is_started && (load->plan.per_second == 0 || load->plan.pacing == HR_LOAD_SPREAD);
    if (!load->is_over) {
        pump(connection, is_eager ? UINT64_MAX : 0, now_ns);
    }
}

/* Open loop */

/* Returns the connection of the next request that is due, or NULL. */
static struct connection *next_steady(struct hr_load *load, uint64_t now_ns, struct hr_load_call *ret_call)
{
    const struct hr_load_workload *workload = &load->plan.workload;
    struct connection *connection = &load->connections[load->issued % load->plan.connections];
    uint64_t due_ns = 0;
    if (workload->next_call != NULL) {
        bool has_call = workload->next_call(workload->user, now_ns < load->end_ns ? now_ns : load->end_ns, ret_call);
        return has_call ? &load->connections[ret_call->node] : NULL;
    }
    if (!is_due(load, now_ns, &due_ns)) {
        return NULL;
    }
    *ret_call = next_call(connection, due_ns);
    return connection;
}

/* Writes once to each connection that has a request due. There may be thousands of others. */
static void pump_steady(struct hr_load *load, uint64_t now_ns)
{
    struct hr_load_call call = {0};
    struct connection *batch = NULL, **batch_end = &batch;
    for (struct connection *connection; (connection = next_steady(load, now_ns, &call)) != NULL; load->issued++) {
        load->result.unsent += !has_room(connection) || !put_call(connection, call);
        if (!connection->is_in_batch) {
            connection->is_in_batch = true;
            *batch_end = connection;
            batch_end = &connection->next_in_batch;
        }
    }
    *batch_end = NULL;

    for (struct connection *connection = batch; connection != NULL; connection = connection->next_in_batch) {
        connection->is_in_batch = false;
        flush(connection);
    }
}

static void pump_due(struct hr_load *load)
{
    const uint32_t connections = load->plan.connections;
    const uint64_t now_ns = uv_hrtime(), due = hr_load_due_count(&load->schedule, now_ns);
    if (load->plan.pacing == HR_LOAD_STEADY) {
        pump_steady(load, now_ns);
        return;
    }
    uint64_t share = load->plan.pacing == HR_LOAD_BURSTS ? UINT64_MAX : (due - load->issued) / connections + 1;
    for (uint32_t i = 0; i < connections && load->issued < due; i++) {
        pump(&load->connections[load->turn], share, now_ns);
        load->turn = (load->turn + 1) % connections;
    }
}

/* Wakes up when the next request is due; where one is overdue, an answer will make room for it, or this looks again. */
static void arm_pacer(struct hr_load *load)
{
    uint64_t now_ns = uv_hrtime(), due_ns = hr_load_due_ns(&load->schedule, load->issued);
    if (load->plan.pacing == HR_LOAD_STEADY) {
        due_ns = now_ns + STEADY_TICK_NS;
    } else if (due_ns <= now_ns) {
        due_ns = now_ns + NS_PER_MS;
    }
    const struct itimerspec when = {
        .it_value = {.tv_sec = (time_t)(due_ns / NS_PER_S), .tv_nsec = (long)(due_ns % NS_PER_S)}};
    if (timerfd_settime(load->pacer_fd, TFD_TIMER_ABSTIME, &when, NULL) != 0) {
        fail(load, 0, "cannot set a timer", strerror(errno));
    }
}

static void on_pacer(uv_poll_t *pacer, int status, int events)
{
    struct hr_load *load = pacer->loop->data;
    uint64_t expired;
    (void)status;
    (void)events;
    if (read(load->pacer_fd, &expired, sizeof(expired)) < 0) {
        return; /* nothing had expired */
    }
    pump_due(load);
    if (!is_drained(load, uv_hrtime())) {
        arm_pacer(load);
    }
}

static void on_spin(uv_idle_t *spinner)
{
    pump_due(spinner->loop->data);
}

static void start_pacer(struct hr_load *load)
{
    if (load->plan.pacing == HR_LOAD_BURSTS) {
        (void)uv_idle_init(&load->loop, &load->spinner); /* both always succeed */
        (void)uv_idle_start(&load->spinner, on_spin);
        return;
    }
    load->pacer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (load->pacer_fd < 0 || uv_poll_init(&load->loop, &load->pacer, load->pacer_fd) != 0) {
        fail(load, 0, "cannot make a timer", strerror(errno));
        return;
    }
    (void)uv_poll_start(&load->pacer, UV_READABLE, on_pacer); /* it fails for a closing handle only */
    pump_due(load);
    arm_pacer(load);
}

/* Receiving */

static void take_answer(struct connection *connection, const struct hr_load_answer *answer, uint64_t now_ns)
{
    struct hr_load *load = connection->load;
    if (answer->slot >= load->plan.pipeline || connection->calls[answer->slot].due_ns == 0) {
        disconnect(connection, "the node sent an answer that matches no request", "");
        return;
    }
    struct hr_load_call *call = &connection->calls[answer->slot];
    hr_histogram_add(&load->result.latency, now_ns - call->due_ns);
    load->result.errors += answer->is_error;
    load->result.allowed += !answer->is_error && answer->allowed;
    load->result.denied += !answer->is_error && !answer->allowed;
    if (load->plan.workload.on_answer != NULL) {
        load->plan.workload.on_answer(load->plan.workload.user, call, answer, now_ns);
    }
    call->due_ns = 0;
    connection->free_slots[connection->free_count++] = call->slot;
    load->in_flight--;
    load->progress_ns = now_ns;
}

static void take_answers(struct connection *connection, uint64_t now_ns)
{
    size_t begin = 0;
    enum hr_load_read status = HR_LOAD_READ_DONE;
    while (status == HR_LOAD_READ_DONE && connection->state == OPEN) {
        const struct hr_span arrived = {connection->input + begin, connection->input_bytes - begin};
        struct hr_load_answer answer = {0};
        status = connection->load->plan.codec.read(connection->codec_state, arrived, &answer);
        begin += answer.consumed;
        if (answer.is_answer) {
            take_answer(connection, &answer, now_ns);
        }
        put_control(connection, answer.reply);
    }
    if (status == HR_LOAD_READ_BROKEN) {
        disconnect(connection, "the server at this address is not a Headroom node", "");
    }
    connection->input_bytes -= begin;
    memmove(connection->input, connection->input + begin, connection->input_bytes);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct connection *connection = handle->data;
    size_t room = connection->load->plan.codec.input_bytes - connection->input_bytes;
    (void)suggested;
    *ret_buffer = connection->tls != NULL ? uv_buf_init(connection->load->ciphertext, HR_TLS_RECORD_BYTES)
                                          : uv_buf_init(connection->input + connection->input_bytes, (unsigned)room);
}

static void take_ciphertext(struct connection *connection, struct hr_span ciphertext, uint64_t now_ns)
{
    struct hr_load *load = connection->load;
    const bool was_handshaking = hr_tls_state(connection->tls) == HR_TLS_HANDSHAKING;
    size_t count = 0;
    do {
        size_t room = connection->load->plan.codec.input_bytes - connection->input_bytes;
        count = hr_tls_decrypt(connection->tls, &ciphertext, connection->input + connection->input_bytes, room);
        connection->input_bytes += count;
        take_answers(connection, now_ns);
    } while (count > 0 && connection->state == OPEN);
    if (hr_tls_state(connection->tls) == HR_TLS_FAILED) {
        disconnect(connection, "the TLS connection failed", hr_tls_failure(connection->tls));
    } else if (was_handshaking && hr_tls_state(connection->tls) != HR_TLS_HANDSHAKING && !load->is_started) {
        load->connected++;
        load->progress_ns = now_ns;
    }
    flush(connection);
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct connection *connection = stream->data;
    struct hr_load *load = connection->load;
    if (count < 0) {
        disconnect(connection, "the node closed the connection", count == UV_EOF ? "" : uv_strerror((int)count));
        return;
    }
    uint64_t now_ns = load->last_ns = uv_hrtime();
    if (connection->tls != NULL) {
        take_ciphertext(connection, (struct hr_span){buffer->base, (size_t)count}, now_ns);
    } else {
        connection->input_bytes += (size_t)count;
        take_answers(connection, now_ns);
    }
    resume(connection, now_ns);
    load->is_over |= load->in_flight == 0 && is_drained(load, now_ns);
}

/* Connecting */

static void on_connected(uv_connect_t *connecting, int status)
{
    struct connection *connection = connecting->handle->data;
    const struct hr_load_plan *plan = &connection->load->plan;
    if (status == 0 && plan->tls != NULL) {
        hr_tls_free(connection->tls);
        connection->tls = hr_load_tls_begin(plan->tls, &plan->nodes->all[connection->node]);
        status = connection->tls != NULL ? 0 : UV_ENOMEM;
    }
    if (status == 0) {
        status = uv_read_start(connecting->handle, on_alloc, on_read);
    }
    if (status != 0) {
        disconnect(connection, "the node cannot be reached", uv_strerror(status));
        return;
    }
    (void)uv_tcp_nodelay(&connection->tcp, 1); /* without it, it is only slower */
    connection->state = OPEN;
    connection->load->connected += connection->tls == NULL; /* else after its handshake, which is not measured */
    put_control(connection, plan->codec.open(plan->codec.user, connection->codec_state));
    put_control(connection, plan->login);
    flush(connection);
}

static void start_connecting(struct connection *connection)
{
    struct hr_load *load = connection->load;
    const struct sockaddr *address = (const struct sockaddr *)&load->plan.nodes->all[connection->node].at;
    connection->state = CONNECTING;
    connection->input_bytes = connection->output_bytes = connection->writing_bytes = 0;
    connection->free_count = load->plan.pipeline;
    for (uint32_t i = 0; i < load->plan.pipeline; i++) {
        connection->free_slots[i] = load->plan.pipeline - 1 - i;
        connection->calls[i].due_ns = 0;
    }
    (void)uv_tcp_init(&load->loop, &connection->tcp); /* makes no socket yet, so it cannot fail */
    connection->tcp.data = connection;
    int status = uv_tcp_connect(&connection->connecting, &connection->tcp, address, on_connected);
    if (status != 0) {
        disconnect(connection, "the node cannot be reached", uv_strerror(status));
    }
}

static void open_connection(struct hr_load *load, uint32_t index)
{
    struct connection *connection = &load->connections[index];
    connection->load = load;
    connection->node = index % load->plan.nodes->count;
    connection->codec_state = malloc(load->plan.codec.state_bytes);
    connection->calls = calloc(load->plan.pipeline, sizeof(*connection->calls));
    connection->free_slots = calloc(load->plan.pipeline, sizeof(*connection->free_slots));
    connection->input = malloc(load->plan.codec.input_bytes);
    connection->output = malloc(load->window_bytes + CONTROL_BYTES);
    if (connection->codec_state == NULL || connection->calls == NULL || connection->free_slots == NULL ||
        connection->input == NULL || connection->output == NULL) {
        fail(load, connection->node, "no memory for the connections", "");
        return;
    }
    start_connecting(connection);
}

/* A run */

static void on_watch(uv_timer_t *watch)
{
    struct hr_load *load = watch->loop->data;
    uint64_t now_ns = uv_hrtime();
    for (uint32_t i = 0; load->plan.pacing == HR_LOAD_STEADY && i < load->plan.connections; i++) {
        if (load->connections[i].state == CLOSED) {
            start_connecting(&load->connections[i]);
        }
    }
    if (now_ns >= load->end_ns && load->plan.per_second > 0 && !load->is_closed) {
        pump_due(load);
        load->is_closed = true;
    }
    if (load->is_started && load->in_flight == 0) {
        load->progress_ns = now_ns;
        load->is_over |= is_drained(load, now_ns);
    } else if (now_ns - load->progress_ns > load->plan.timeout_ns) {
        fail(load, 0, "the node does not answer any more", "");
    }
}

static void on_stop(uv_async_t *stop)
{
    struct hr_load *load = stop->loop->data;
    load->is_over = true;
}

static void connect_all(struct hr_load *load)
{
    int status = uv_async_init(&load->loop, &load->stop, on_stop);
    if (status != 0) {
        fail(load, 0, "cannot start", uv_strerror(status));
    }
    (void)uv_timer_init(&load->loop, &load->watch); /* both always succeed */
    (void)uv_timer_start(&load->watch, on_watch, WATCH_MS, WATCH_MS);
    load->progress_ns = uv_hrtime();
    for (uint32_t i = 0; i < load->plan.connections && !load->is_over; i++) {
        open_connection(load, i);
    }
    while (load->connected < load->plan.connections && !load->is_over) {
        (void)uv_run(&load->loop, UV_RUN_ONCE);
    }
}

struct hr_load *hr_load_open(const struct hr_load_plan *plan, struct hr_problem *ret_problem)
{
    struct hr_load *load = calloc(1, sizeof(*load) + plan->connections * sizeof(load->connections[0]));
    int status = load != NULL ? uv_loop_init(&load->loop) : UV_ENOMEM;
    if (status != 0) {
        hr_problem_what(ret_problem, "cannot start: %s", uv_strerror(status));
        hr_problem_where(ret_problem, "%s", plan->nodes->all[0].where);
        free(load);
        return NULL;
    }
    load->loop.data = load;
    load->plan = *plan;
    load->pacer_fd = -1;
    load->end_ns = UINT64_MAX;
    load->window_bytes = plan->pipeline * plan->codec.request_bytes + CONTROL_BYTES;
    connect_all(load);
    if (load->has_failed) {
        *ret_problem = load->problem;
        hr_load_close(load);
        return NULL;
    }
    uint64_t now_ns = load->progress_ns = uv_hrtime();
    load->schedule = (struct hr_load_schedule){now_ns, plan->per_second};
    load->end_ns = plan->duration_ns < UINT64_MAX - now_ns ? now_ns + plan->duration_ns : UINT64_MAX;
    load->is_started = true;
    return load;
}

uint64_t hr_load_start_ns(const struct hr_load *load)
{
    return load->schedule.start_ns;
}

/* From the start to the last answer; or to the end of the time, which was waited for. */
static void conclude(struct hr_load *load)
{
    const struct hr_load_schedule *schedule = &load->schedule;
    bool is_timed = load->end_ns != UINT64_MAX;
    uint64_t ended_ns = is_timed && load->end_ns > load->last_ns ? load->end_ns : load->last_ns;
    load->result.elapsed_ns = ended_ns > schedule->start_ns ? ended_ns - schedule->start_ns : 0;
    if (is_timed && schedule->per_second > 0) {
        load->result.unsent += hr_load_due_count(schedule, load->end_ns - 1) - load->issued;
    }
}

bool hr_load_run(struct hr_load *load, struct hr_load_result *ret_result, struct hr_problem *ret_problem)
{
    if (load->plan.per_second > 0) {
        start_pacer(load);
    }
    for (uint32_t i = 0; load->plan.per_second == 0 && i < load->plan.connections; i++) {
        resume(&load->connections[i], uv_hrtime());
    }
    while (!load->is_over) {
        (void)uv_run(&load->loop, UV_RUN_ONCE);
    }
    if (load->has_failed) {
        *ret_problem = load->problem;
        return false;
    }
    conclude(load);
    *ret_result = load->result;
    return true;
}

void hr_load_stop(struct hr_load *load)
{
    (void)uv_async_send(&load->stop); /* fails only for a closed handle */
}

static void close_handle(uv_handle_t *handle, void *unused)
{
    (void)unused;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

void hr_load_close(struct hr_load *load)
{
    if (load == NULL) {
        return;
    }
    load->is_over = true;
    uv_walk(&load->loop, close_handle, NULL);
    (void)uv_run(&load->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&load->loop); /* no handle is left */
    for (uint32_t i = 0; i < load->plan.connections; i++) {
        struct connection *connection = &load->connections[i];
        hr_tls_free(connection->tls);
        free(connection->codec_state);
        free(connection->calls);
        free(connection->free_slots);
        free(connection->input);
        free(connection->output);
    }
    if (load->pacer_fd >= 0) {
        (void)close(load->pacer_fd); /* nothing was written to it */
    }
    free(load);
}
