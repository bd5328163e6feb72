#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "node/net/connection_state.h"

/* After a long answer, the outbox's pages beyond this size are returned to the kernel. */
#define OUTBOX_BYTES_KEPT (1U << 20)

/* The most runs of answers in one write. */
#define RUNS_OF_WRITE 32U

/* Bytes that the socket did not take. */
struct unsent {
    uv_write_t write;
    struct hr_connection *connection;
    size_t bytes;
    char data[];
};

/* --- closing --- */

void hr_connection_drop_kept(struct hr_connection *connection)
{
    connection->all->stats.partial_bytes -= hr_connection_counted(connection->kept_room);
    free(connection->kept);
    connection->kept = NULL;
    connection->kept_bytes = 0;
    connection->kept_room = 0;
}

static void free_connection(struct hr_connection *connection)
{
    connection->all->handles--;
    hr_connection_drop_kept(connection);
    hr_tls_free(connection->tls);
    free(connection->coded);
    free(connection);
}

static void on_timer_closed(uv_handle_t *handle)
{
    free_connection(handle->data);
}

/* The codec is closed only now, because the connection may have been closed from within one of its operations. */
static void on_closed(uv_handle_t *handle)
{
    struct hr_connection *connection = handle->data;
    struct hr_codec_connection *coded = connection->coded;
    if (coded == NULL) {
        free_connection(connection);
        return;
    }
    if (coded->codec->close != NULL) {
        coded->codec->close(coded->state);
    }
    uv_close((uv_handle_t *)&coded->timer, on_timer_closed);
}

void hr_connection_close(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    if (connection->state == HR_CONNECTION_CLOSED) {
        return;
    }
    connection->state = HR_CONNECTION_CLOSED;
    hr_link_remove(&connection->link);
    hr_link_remove(&connection->partial);
    hr_link_remove(&connection->evictable);
    hr_link_remove(&connection->unread);
    hr_reserve_leave(connection);
    hr_answer_box_drop(&all->outbox, &connection->owed);
    uint32_t slot = (uint32_t)(connection->id & ((1U << HR_CONNECTIONS_BITS) - 1));
    all->slots[slot] = NULL;
    all->free_slots[all->free_count++] = slot;
    all->stats.open -= connection->door != HR_DOOR_OPERATOR;
    all->stats.doors[connection->door].open--;
    all->stats.partial_bytes -= connection->coded != NULL ? connection->coded->reserved_bytes : 0;
    all->drainable_count -= hr_connection_is_drainable(connection);
    uv_close((uv_handle_t *)&connection->tcp, on_closed);
}

/* --- starting and stopping reads --- */

bool hr_connection_is_held_up(const struct hr_connection *connection)
{
    return connection->is_choked && !connection->carries_peer_output;
}

bool hr_connection_may_go_on(const struct hr_connection *connection)
{
    const struct hr_connections *all = connection->all;
    return (!all->is_stopped && (!all->is_draining || connection->is_node)) || connection->door == HR_DOOR_OPERATOR;
}

bool hr_connection_is_busy(const struct hr_connection *connection)
{
    bool is_held_back = connection->kept_bytes > 0 && (connection->is_paused || connection->is_choked);
    return connection->session.in_flight > 0 || is_held_back ||
           (connection->coded != NULL && connection->coded->channel.wake_at != 0);
}

void hr_connection_set_deadline(struct hr_connection *connection, hr_ns now)
{
    connection->partial_ends_at = now + HR_PARTIAL_NS_MAX;
    hr_link_remove(&connection->partial);
    hr_link_append(&connection->all->partial, &connection->partial);
}

static bool wants_to_read(const struct hr_connection *connection)
{
    if (connection->has_ended) {
        return false;
    }
    bool may_serve =
        hr_connection_may_go_on(connection) && !hr_connection_is_held_up(connection) && !connection->is_paused;
    return connection->state == HR_CONNECTION_ENDING || (connection->state == HR_CONNECTION_SERVING && may_serve);
}

void hr_connection_settle_reading(struct hr_connection *connection)
{
    bool wants = wants_to_read(connection);
    if (wants == connection->is_reading) {
        return;
    }
    connection->is_reading = wants;
    if (!wants) {
        hr_link_remove(&connection->unread);
        connection->backlog = (struct hr_read_backlog){0};    /* a wait under back-pressure is no sign of overload */
        (void)uv_read_stop(hr_connection_stream(connection)); /* it never fails */
        return;
    }
    const struct hr_connections *all = connection->all;
    bool is_other = connection->coded != NULL || connection->transport != HR_TRANSPORT_CLEAR;
    if (uv_read_start(hr_connection_stream(connection), is_other ? all->on_other_alloc : all->on_alloc,
                      is_other ? all->on_other_read : all->on_read) != 0) {
        hr_connection_close(connection);
    }
}

/* --- writes --- */

void hr_connection_make_due(struct hr_connection *connection)
{
    if (connection->state == HR_CONNECTION_SERVING && hr_link_is_alone(&connection->link)) {
        hr_link_append(&connection->all->due, &connection->link);
    }
}

void hr_connection_rest(struct hr_connection *connection)
{
    connection->is_paused = true;
    hr_link_remove(&connection->link);
    hr_link_append(&connection->all->later, &connection->link);
}

static void on_written(uv_write_t *write, int status)
{
    struct unsent *unsent = write->data;
    struct hr_connection *connection = unsent->connection;
    connection->all->stats.unsent_bytes -= unsent->bytes;
    connection->unsent_bytes -= unsent->bytes;
    free(unsent);
    if (status != 0) {
        hr_connection_close(connection);
        return;
    }
    if (connection->is_choked && connection->unsent_bytes < HR_UNSENT_BYTES_LOW) {
        hr_connection_make_due(connection);
    }
}

static size_t total_of(const uv_buf_t *buffers, uint32_t count)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += buffers[i].len;
    }
    return bytes;
}

/* Copies all but the first `done` bytes. */
static void copy_rest(const uv_buf_t *buffers, uint32_t count, size_t done, char *to)
{
    for (uint32_t i = 0; i < count; i++) {
        size_t skipped = done < buffers[i].len ? done : buffers[i].len;
        memcpy(to, buffers[i].base + skipped, buffers[i].len - skipped);
        to += buffers[i].len - skipped;
        done -= skipped;
    }
}

/* False: no memory, or the socket is broken. */
static bool queue_copy(struct hr_connection *connection, const uv_buf_t *buffers, uint32_t count, size_t done)
{
    size_t bytes = total_of(buffers, count) - done;
    struct unsent *unsent = malloc(sizeof(*unsent) + bytes);
    if (unsent == NULL) {
        return false;
    }
    unsent->connection = connection;
    unsent->bytes = bytes;
    unsent->write.data = unsent;
    copy_rest(buffers, count, done, unsent->data);
    uv_buf_t buffer = {.base = unsent->data, .len = bytes};
    if (uv_write(&unsent->write, hr_connection_stream(connection), &buffer, 1, on_written) != 0) {
        free(unsent);
        return false;
    }
    connection->all->stats.unsent_bytes += bytes;
    connection->unsent_bytes += bytes;
    return true;
}

static void queue_unsent(struct hr_connection *connection, const uv_buf_t *buffers, uint32_t count, size_t done)
{
    struct hr_connections *all = connection->all;
    size_t bytes = total_of(buffers, count) - done;
    uint64_t all_bytes_max = HR_UNSENT_BYTES_ALL_MAX / (hr_connection_is_stranger(connection) ? 4 : 1);
    bool is_full = connection->unsent_bytes > HR_UNSENT_BYTES_MAX || all->stats.unsent_bytes + bytes > all_bytes_max;
    all->stats.closed_slow += is_full;
    if (is_full || !queue_copy(connection, buffers, count, done)) {
        hr_connection_close(connection);
        return;
    }
    if (!connection->is_choked && connection->unsent_bytes > HR_UNSENT_BYTES_HIGH) {
        connection->is_choked = true;
        connection->stalled_bytes = uv_stream_get_write_queue_size(hr_connection_stream(connection));
        if (hr_connection_is_held_up(connection) && connection->state == HR_CONNECTION_SERVING) {
            all->stats.paused++;
            hr_connection_set_deadline(connection, hr_clock_steady_now(all->config.clock));
        }
        hr_connection_settle_reading(connection);
    }
}

static void send_raw(struct hr_connection *connection, const uv_buf_t *buffers, uint32_t count)
{
    size_t bytes = total_of(buffers, count);
    int sent = uv_try_write(hr_connection_stream(connection), buffers, count);
    connection->all->stats.bytes_out += bytes;
    if (sent < 0 && sent != UV_EAGAIN) {
        hr_connection_close(connection);
        return;
    }
    size_t done = sent > 0 ? (size_t)sent : 0;
    if (done < bytes) {
        queue_unsent(connection, buffers, count, done);
    }
}

void hr_connection_send_tls_output(struct hr_connection *connection)
{
    struct hr_span output = hr_tls_output(connection->tls);
    union {
        const char *given;
        char *base; /* libuv only reads it */
    } bytes = {output.at};
    if (output.bytes > 0) {
        const uv_buf_t buffer = {.base = bytes.base, .len = output.bytes};
        send_raw(connection, &buffer, 1);
        hr_tls_clear_output(connection->tls);
    }
}

static void send_encrypted(struct hr_connection *connection, const uv_buf_t *buffers, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!hr_tls_encrypt(connection->tls, (struct hr_span){buffers[i].base, buffers[i].len})) {
            hr_connection_close(connection);
            return;
        }
    }
    hr_connection_send_tls_output(connection);
}

static inline void send_buffers(struct hr_connection *connection, const uv_buf_t *buffers, uint32_t count)
{
    if (connection->tls == NULL) {
        send_raw(connection, buffers, count);
    } else {
        send_encrypted(connection, buffers, count);
    }
}

/* --- out of the outbox --- */

/* Sends what the outbox holds for this connection. */
static void send_runs(struct hr_connection *connection)
{
    struct hr_answer_box *outbox = &connection->all->outbox;
    while (connection->owed.first != 0) {
        uv_buf_t buffers[RUNS_OF_WRITE];
        uint32_t count = 0;
        for (; count < RUNS_OF_WRITE && connection->owed.first != 0; count++) {
            const struct hr_answer_run *run = hr_answer_box_take(outbox, &connection->owed);
            buffers[count] = (uv_buf_t){.base = outbox->at + run->from, .len = run->to - run->from};
        }
        send_buffers(connection, buffers, count); /* if this closes the connection, its runs are dropped */
    }
}

void hr_connections_flush(struct hr_connections *all)
{
    struct hr_answer_box *outbox = &all->outbox;
    for (uint32_t i = 0; i < outbox->count; i++) {
        if (outbox->runs[i].owner != NULL) {
            send_runs(outbox->runs[i].owner);
        }
    }
    if (outbox->bytes > OUTBOX_BYTES_KEPT) { /* if madvise fails, the pages only stay resident */
        (void)madvise(outbox->at + OUTBOX_BYTES_KEPT, HR_OUTBOX_BYTES - OUTBOX_BYTES_KEPT, MADV_DONTNEED);
    }
    hr_answer_box_empty(outbox);
    all->held_since = 0;
}

/* Sends the answers of connections that have no request in flight. Returns whether other answers are left. */
static bool flush_whole(struct hr_connections *all)
{
    struct hr_answer_box *outbox = &all->outbox;
    bool is_any_left = false;
    for (uint32_t i = 0; i < outbox->count; i++) {
        struct hr_connection *owner = outbox->runs[i].owner;
        if (owner != NULL && owner->session.in_flight > 0) {
            is_any_left = true;
        } else if (owner != NULL) {
            send_runs(owner);
        }
    }
    return is_any_left;
}

/* A connection's remaining answers come from other nodes or workers within one or two turns. Waiting for them saves a
 * write, which costs more than a decision. */
void hr_connections_flush_in_company(struct hr_connections *all, hr_ns now)
{
    bool is_old = all->held_since != 0 && now - all->held_since >= HR_ANSWERS_HELD_NS_MAX;
    if (is_old || !flush_whole(all)) {
        hr_connections_flush(all);
    } else if (all->held_since == 0) {
        all->held_since = now;
    }
}

/* While the connection has requests in flight, its finished answers wait for the end of the loop's turn, so that
 * answers from other nodes can share the write. */
void hr_connection_send_or_wait(struct hr_connection *connection)
{
    struct hr_answer_box *outbox = &connection->all->outbox;
    bool waits = connection->state == HR_CONNECTION_SERVING && connection->session.in_flight > 0;
    if (!waits && outbox->count == 1) {
        hr_connections_flush(connection->all);
    } else if (!waits) {
        send_runs(connection);
    }
}

/* --- graceful shutdown --- */

static void on_shut(uv_shutdown_t *shutdown, int status)
{
    struct hr_connection *connection = shutdown->data;
    connection->is_shut = true;
    if (status != 0 || connection->has_ended || connection->all->is_stopped) {
        hr_connection_close(connection);
    }
}

void hr_connection_end(struct hr_connection *connection, hr_ns now)
{
    send_runs(connection);
    if (connection->tls != NULL && connection->state != HR_CONNECTION_CLOSED) {
        hr_tls_shut_down(connection->tls);
        hr_connection_send_tls_output(connection);
    }
    if (connection->state == HR_CONNECTION_CLOSED) {
        return;
    }
    connection->state = HR_CONNECTION_ENDING;
    connection->ends_at = now + HR_ENDING_NS_MAX;
    hr_link_remove(&connection->link);
    hr_link_append(&connection->all->ending, &connection->link);
    hr_link_remove(&connection->partial);
    hr_connection_drop_kept(connection);
    connection->shutdown.data = connection;
    if (uv_shutdown(&connection->shutdown, hr_connection_stream(connection), on_shut) != 0) {
        hr_connection_close(connection);
        return;
    }
    hr_connection_settle_reading(connection);
}

void hr_connection_note_peers_end(struct hr_connection *connection, hr_ns now)
{
    connection->has_ended = true;
    hr_connection_settle_reading(connection);
    if (connection->state == HR_CONNECTION_SERVING && !hr_connection_is_busy(connection)) {
        hr_connection_end(connection, now);
    } else if (connection->state == HR_CONNECTION_ENDING && connection->is_shut) {
        hr_connection_close(connection);
    }
}

/* --- lookup by id --- */

struct hr_connection *hr_connections_find(const struct hr_connections *all, uint64_t id)
{
    uint64_t slot = id & ((1U << HR_CONNECTIONS_BITS) - 1);
    struct hr_connection *connection = slot < all->slot_count ? all->slots[slot] : NULL;
    return connection != NULL && connection->id == id && connection->state == HR_CONNECTION_SERVING ? connection : NULL;
}

bool hr_connections_send(struct hr_connections *connections, uint64_t id, const uv_buf_t *messages)
{
    struct hr_connection *connection = hr_connections_find(connections, id);
    if (connection == NULL || connection->is_choked) {
        return false;
    }
    connection->carries_peer_output = true;
    send_buffers(connection, messages, 1);
    return true;
}

bool hr_connections_is_open(const struct hr_connections *connections, uint64_t id)
{
    return hr_connections_find(connections, id) != NULL;
}

bool hr_connections_has_node_tls(const struct hr_connections *connections, uint64_t id)
{
    const struct hr_connection *connection = hr_connections_find(connections, id);
    return connection != NULL && connection->transport == HR_TRANSPORT_NODE_TLS;
}

/* --- into the outbox --- */

struct hr_packer hr_connections_begin_answer(struct hr_connections *connections)
{
    return (struct hr_packer){.at = connections->outbox.at + connections->outbox.bytes, .room = HR_ANSWER_BYTES_MAX};
}

static void pack_too_long(struct hr_connections *all, uint64_t msgid, struct hr_packer *answer)
{
    struct hr_fault fault;
    all->stats.answers_too_long++;
    hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "an answer may hold at most ");
    hr_fault_add_number(&fault, HR_ANSWER_BYTES_MAX);
    hr_fault_add(&fault, " bytes: ask for less at a time, or for no detail");
    answer->wanted = 0;
    hr_pack_error(answer, msgid, &fault);
}

static void note_error(struct hr_connections *all, struct hr_span answer)
{
    struct hr_message message;
    struct hr_fault fault;
    const struct hr_span overload = HR_SPAN(HR_OVERLOADED_TEXT "\xc0");
    bool ends_in_nil = answer.bytes > 0 && answer.at[answer.bytes - 1] == '\xc0'; /* all errors do, few results */
    if (ends_in_nil && answer.bytes > overload.bytes &&
        memcmp(answer.at + answer.bytes - overload.bytes, overload.at, overload.bytes) == 0) {
        all->stats.errors[HR_CODE_RESOURCE_EXHAUSTED]++; /* most answers in a flood, so they are not decoded */
    } else if (ends_in_nil && hr_message_decode(answer, &message) == HR_OK && hr_unpack_error(message.error, &fault)) {
        all->stats.errors[fault.code]++;
    }
}

void hr_connection_put_answers(struct hr_connection *connection, size_t bytes)
{
    struct hr_connections *all = connection->all;
    hr_answer_box_add(&all->outbox, &connection->owed, connection, bytes);
    if (all->outbox.bytes >= HR_UNSENT_BYTES_HIGH || all->outbox.count == HR_ANSWER_RUNS_MAX) {
        hr_connections_flush(all);
    }
}

void hr_connection_put_answer(struct hr_connection *connection, uint64_t msgid, struct hr_packer *answer)
{
    struct hr_connections *all = connection->all;
    if (!hr_packer_fits(answer)) {
        pack_too_long(all, msgid, answer);
    }
    note_error(all, hr_packer_bytes(answer));
    hr_connection_put_answers(connection, answer->wanted);
}

void hr_connection_end_answer(struct hr_connection *connection, uint64_t msgid, struct hr_packer *answer)
{
    hr_session_answered(&connection->session, 1);
    hr_connection_put_answer(connection, msgid, answer);
    if (connection->is_paused || (connection->has_ended && connection->session.in_flight == 0)) {
        hr_connection_make_due(connection);
    }
}
