#include <netinet/tcp.h>
#include <string.h>

#include "base/assert.h"
#include "node/net/connection_state.h"

/* The content type of a TLS handshake record. No MessagePack-RPC message begins with it. */
#define TLS_HANDSHAKE '\x16'

/* Connections that have left the queue of handshakes and wait for their read. The loop polls these in each turn. */
#define HANDSHAKES_POLLED 16

/* As hr_connection_on_read, for either kind of protocol. */
static void take_plaintext(struct hr_connection *connection, ssize_t count, const uv_buf_t *buffer)
{
    struct hr_connections *all = connection->all;
    if (connection->coded == NULL || count <= 0 || connection->state != HR_CONNECTION_SERVING) {
        hr_connection_on_read(hr_connection_stream(connection), count, buffer);
        return;
    }
    if (all->config.yield != NULL) {
        all->config.yield(all->config.user);
    }
    size_t kept = connection->kept_bytes;
    all->stats.bytes_in += (uint64_t)count;
    const struct hr_now now = hr_clock_now(all->config.clock);
    hr_connection_watch_lateness(connection, now.steady);
    hr_codec_connection_read(connection, (struct hr_span){buffer->base - kept, kept + (size_t)count}, now);
}

static uv_buf_t plaintext_buffer(struct hr_connection *connection)
{
    uv_buf_t buffer;
    hr_connection_on_alloc((uv_handle_t *)&connection->tcp, 0, &buffer);
    return buffer;
}

/* After the handshake, RPC and Redis clients may be idle. Without tokens, an RPC client also becomes safe from
 * eviction, because it has nothing more to prove. */
static void note_handshake(struct hr_connection *connection)
{
    if (connection->door == HR_DOOR_RPC || connection->door == HR_DOOR_REDIS) {
        hr_link_remove(&connection->partial);
    }
    if (connection->door == HR_DOOR_RPC && connection->all->config.doors->tokens == NULL) {
        hr_link_remove(&connection->evictable);
    }
}

/* No reply carries the ACK for the last message of a TLS 1.3 handshake, or for part of any other. The kernel would
 * delay it by 40 ms, and a client without TCP_NODELAY sends nothing more until it arrives. */
static void acknowledge_now(struct hr_connection *connection)
{
    const int on = 1;
    uv_os_fd_t fd;
    if (uv_fileno((uv_handle_t *)&connection->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof(on)); /* a failure costs only that delay */
    }
}

/* There is no room for more of the request that has arrived in part. */
static void refuse_kept(struct hr_connection *connection)
{
    struct hr_now now = hr_clock_now(connection->all->config.clock);
    if (connection->coded != NULL) {
        connection->all->stats.closed_full++;
        hr_codec_connection_refuse(connection, HR_REFUSAL_NO_ROOM, now);
    } else {
        hr_connection_refuse_partial(connection, (struct hr_span){connection->kept, connection->kept_bytes},
                                     now.steady);
    }
}

static void take_ciphertext(struct hr_connection *connection, struct hr_span ciphertext)
{
    struct hr_connections *all = connection->all;
    if (!hr_connection_make_room(connection, ciphertext.bytes + HR_TLS_RECORD_BYTES)) {
        refuse_kept(connection);
        return;
    }
    uv_buf_t buffer = plaintext_buffer(connection);
    bool was_handshaking = hr_tls_state(connection->tls) == HR_TLS_HANDSHAKING;
    hr_ns begin = was_handshaking ? hr_clock_steady() : 0;
    size_t bytes = hr_tls_decrypt(connection->tls, &ciphertext, buffer.base, buffer.len);
    all->handshakes_ns += was_handshaking ? hr_clock_steady() - begin : 0;
    enum hr_tls_state state = hr_tls_state(connection->tls);
    if (was_handshaking && bytes == 0 && hr_tls_output(connection->tls).bytes == 0) {
        acknowledge_now(connection);
    }
    hr_connection_send_tls_output(connection);
    if (state == HR_TLS_FAILED && connection->state == HR_CONNECTION_SERVING) {
        all->stats.closed_tls++;
        hr_connection_end(connection, hr_clock_steady_now(all->config.clock));
        return;
    }
    if (was_handshaking && state != HR_TLS_HANDSHAKING) {
        note_handshake(connection);
    }
    take_plaintext(connection, (ssize_t)bytes, &buffer);
    if (state == HR_TLS_CLOSED) {
        take_plaintext(connection, UV_EOF, &buffer);
    }
}

/* Chooses by the first byte on the RPC port, and removes that byte if it is a node's preface. False: no memory. */
static bool choose_transport(struct hr_connection *connection, struct hr_span *first)
{
    struct hr_connections *all = connection->all;
    const struct hr_doors *doors = all->config.doors;
    const struct hr_tls_context *context = NULL;
    connection->transport = HR_TRANSPORT_CLEAR;
    if (first->at[0] == HR_NODE_TLS_PREFACE && doors->node_server != NULL) {
        connection->transport = HR_TRANSPORT_NODE_TLS;
        context = doors->node_server;
        *first = (struct hr_span){first->at + 1, first->bytes - 1};
    } else if (first->at[0] == TLS_HANDSHAKE && doors->tls[HR_DOOR_RPC] != NULL) {
        connection->transport = HR_TRANSPORT_TLS;
        context = doors->tls[HR_DOOR_RPC];
    }
    connection->lacks_tls = context == NULL && doors->tls[HR_DOOR_RPC] != NULL;
    hr_connection_review_roles(connection);
    if (context == NULL) {
        hr_link_remove(&connection->partial);
        return true;
    }
    hr_connection_set_deadline(connection, hr_clock_steady_now(all->config.clock));
    connection->tls = hr_tls_new(context, NULL);
    return connection->tls != NULL;
}

/* --- taking turns with handshakes --- */

bool hr_connection_may_handshake(const struct hr_connection *connection)
{
    return connection->state == HR_CONNECTION_SERVING &&
           (connection->tls != NULL ? hr_tls_state(connection->tls) == HR_TLS_HANDSHAKING
                                    : connection->transport == HR_TRANSPORT_UNKNOWN);
}

/* True if a read may be a step of a handshake, and this turn has no time for it, or others are before it. */
static bool must_wait(const struct hr_connection *connection)
{
    const struct hr_connections *all = connection->all;
    bool is_late =
        all->handshakes_ns >= HR_HANDSHAKES_NS_MAX || (!connection->has_queued && !hr_link_is_alone(&all->handshakes));
    return is_late && hr_connection_may_handshake(connection);
}

/* Its bytes stay in the socket. A connection queues only once, so that under overload the handshakes that have begun
 * also finish. After that it stays readable, and the next turn gets it again. */
static void put_off(struct hr_connection *connection)
{
    if (connection->has_queued) {
        connection->all->handshakes_left++;
        return;
    }
    connection->has_queued = connection->is_paused = true;
    hr_link_remove(&connection->link);
    hr_link_append(&connection->all->handshakes, &connection->link);
    hr_connection_settle_reading(connection);
}

void hr_connections_resume_handshakes(struct hr_connections *all)
{
    for (uint32_t i = all->handshakes_left; i < HANDSHAKES_POLLED && !hr_link_is_alone(&all->handshakes); i++) {
        struct hr_connection *connection = (struct hr_connection *)all->handshakes.next;
        hr_assert(connection->state == HR_CONNECTION_SERVING && connection->has_queued);
        hr_link_remove(&connection->link);
        connection->is_paused = false;
        hr_connection_settle_reading(connection);
    }
    all->handshakes_ns = 0;
    all->handshakes_left = 0;
}

/* --- libuv's callbacks --- */

void hr_connection_on_other_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct hr_connection *connection = handle->data;
    if (connection->transport == HR_TRANSPORT_CLEAR) {
        hr_connection_on_alloc(handle, suggested, ret_buffer);
    } else if (must_wait(connection)) {
        *ret_buffer = (uv_buf_t){.base = NULL}; /* libuv then reads nothing, and reports UV_ENOBUFS */
    } else {
        *ret_buffer = (uv_buf_t){.base = connection->all->ciphertext, .len = sizeof(connection->all->ciphertext)};
    }
}

void hr_connection_on_other_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct hr_connection *connection = stream->data;
    if (count == UV_ENOBUFS && buffer->base == NULL) {
        put_off(connection);
        return;
    }
    if (connection->transport == HR_TRANSPORT_CLEAR || count <= 0 || connection->state != HR_CONNECTION_SERVING) {
        take_plaintext(connection, count, buffer);
        return;
    }
    struct hr_span bytes = {buffer->base, (size_t)count};
    if (connection->transport == HR_TRANSPORT_UNKNOWN && !choose_transport(connection, &bytes)) {
        hr_connection_close(connection);
    } else if (connection->tls != NULL) {
        take_ciphertext(connection, bytes);
    } else {
        uv_buf_t plaintext = plaintext_buffer(connection);
        memcpy(plaintext.base, bytes.at, bytes.bytes);
        take_plaintext(connection, count, &plaintext);
    }
}
