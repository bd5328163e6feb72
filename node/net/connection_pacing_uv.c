/* Pacing: a node of a cluster reads from its clients for only so long in each turn of the loop. A backlog of requests
 * would otherwise keep other nodes waiting until they give up on this one, and until its hot blocks have lapsed.
 *
 * Connections take turns: each gets one read in a round, and a round lasts until a turn has had time for all. How long
 * requests wait for that is measured, so that the core can refuse some before the wait makes callers give up.
 *
 * The kernel reports a connection that waits again in every turn. With thousands of them, as a gateway opens in a
 * flood, that would leave no time for reading. So a round has room for only so many, and the others queue unpolled. */
#include <sys/ioctl.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "node/net/connection_state.h"

#define READING_NS_MAX (HR_NS_PER_MS / 2)
#define ROUND_CONNECTIONS_MAX 64U

/* All that is read is served at once. The checks in a whole buffer would take several times READING_NS_MAX. */
#define PACED_READ_BYTES (16U << 10)

/* A turn counts for at most this long in a wait, so that one pause of the process is no sign of a flood. Workers that
 * share a core take nearly this long for each turn in a flood, and must still notice that their answers are late. */
#define TURN_NS_MAX (40 * HR_NS_PER_MS)

/* --- the wait of unread bytes --- */

static size_t unread_bytes(const struct hr_connection *connection)
{
    uv_os_fd_t fd;
    int bytes = 0;
    if (uv_fileno((const uv_handle_t *)&connection->tcp, &fd) != 0 || ioctl(fd, FIONREAD, &bytes) != 0) {
        return 0;
    }
    return (size_t)bytes;
}

/* Times the bytes that wait now. After a short read they are few, and the next read is taken to get them all. */
static void note_skip(struct hr_connection *connection)
{
    struct hr_read_backlog *backlog = &connection->backlog;
    if (backlog->timed_bytes == 0) {
        backlog->timed_bytes = backlog->was_read_full ? unread_bytes(connection) : 1;
        backlog->timed_since = connection->all->pacing.running_ns;
    }
}

static void note_read(struct hr_connection *connection, size_t bytes, bool is_full)
{
    struct hr_read_backlog *backlog = &connection->backlog;
    struct hr_read_pacing *pacing = &connection->all->pacing;
    const hr_ns wait_ns = backlog->timed_bytes > 0 ? pacing->running_ns - backlog->timed_since : 0;
    pacing->wait_ns = hr_max(pacing->wait_ns, hr_max(wait_ns, backlog->last_wait_ns));

    backlog->was_read_full = is_full;
    if (!is_full) {
        backlog->timed_bytes = 0;
        backlog->last_wait_ns = 0;
    } else if (backlog->timed_bytes > bytes) {
        backlog->timed_bytes -= bytes;
    } else {
        backlog->timed_bytes = 0;
        backlog->last_wait_ns = wait_ns;
    }
}

/* --- the queue for later rounds --- */

static bool would_overtake_queue(const struct hr_connection *connection)
{
    return !connection->is_dequeued && !hr_link_is_alone(&connection->all->read_queue);
}

static void queue_if_round_is_full(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    hr_assert(connection->is_reading && hr_link_is_alone(&connection->unread));
    if (connection->is_dequeued) {
        return;
    }
    if (would_overtake_queue(connection) || ++all->pacing.skipped_count > ROUND_CONNECTIONS_MAX) {
        (void)uv_read_stop(hr_connection_stream(connection)); /* it never fails */
        hr_link_append(&all->read_queue, &connection->unread);
    }
}

static void fill_round_from_queue(struct hr_connections *all)
{
    for (uint32_t i = 0; i < ROUND_CONNECTIONS_MAX && !hr_link_is_alone(&all->read_queue); i++) {
        struct hr_connection *connection =
            (struct hr_connection *)(void *)((char *)all->read_queue.next - offsetof(struct hr_connection, unread));
        hr_link_remove(&connection->unread);
        connection->is_dequeued = true;
        connection->is_reading = false;
        hr_connection_settle_reading(connection);
    }
}

/* --- rounds --- */

/* Handshakes have their own time and queue. In this queue, a crowd of them would hold up open connections. */
static bool is_paced(const struct hr_connection *connection)
{
    return !connection->is_member && connection->door != HR_DOOR_OPERATOR && !hr_connection_may_handshake(connection);
}

static bool is_time_used_up(const struct hr_read_pacing *pacing, hr_ns now)
{
    return pacing->has_read && now - pacing->first_read_at >= READING_NS_MAX;
}

static bool has_time(struct hr_connections *all)
{
    struct hr_read_pacing *pacing = &all->pacing;
    if (pacing->is_out_of_time) {
        return false;
    }
    const hr_ns now = hr_clock_steady_now(all->config.clock);
    if (!pacing->has_read) {
        pacing->has_read = true;
        pacing->first_read_at = now;
    }
    pacing->is_out_of_time = is_time_used_up(pacing, now);
    return !pacing->is_out_of_time;
}

static bool may_read(struct hr_connection *connection)
{
    const uint64_t round = connection->all->pacing.round;
    if (connection->next_round > round || would_overtake_queue(connection) || !has_time(connection->all)) {
        note_skip(connection);
        return false;
    }
    connection->next_round = round + 1;
    connection->is_dequeued = false;
    return true;
}

void hr_connections_renew_pacing(struct hr_connections *connections, hr_ns now)
{
    const struct hr_read_pacing before = connections->pacing;
    const hr_ns turn_ns = hr_min(hr_max(now - before.turn_at, (hr_ns)0), (hr_ns)TURN_NS_MAX);
    connections->pacing = (struct hr_read_pacing){.round = before.is_out_of_time ? before.round : before.round + 1,
                                                  .running_ns = before.running_ns + turn_ns,
                                                  .last_turn_wait_ns = before.wait_ns,
                                                  .was_last_turn_full = is_time_used_up(&before, now),
                                                  .turn_at = now};
    if (!before.is_out_of_time) {
        fill_round_from_queue(connections);
    }
}

hr_ns hr_connections_read_wait(const struct hr_connections *connections)
{
    return connections->pacing.last_turn_wait_ns;
}

bool hr_connections_was_turn_full(const struct hr_connections *connections)
{
    return connections->pacing.was_last_turn_full;
}

/* --- libuv's callbacks --- */

static bool is_clear_rpc(const struct hr_connection *connection)
{
    return connection->coded == NULL && connection->transport == HR_TRANSPORT_CLEAR;
}

/* Without a buffer libuv reads nothing, and reports the connection again in the next turn. */
void hr_connection_on_paced_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct hr_connection *connection = handle->data;
    connection->all->pacing.is_skipping = is_paced(connection) && !may_read(connection);
    if (connection->all->pacing.is_skipping) {
        *ret_buffer = (uv_buf_t){.base = NULL};
    } else if (is_clear_rpc(connection)) {
        hr_connection_on_alloc(handle, suggested, ret_buffer);
    } else {
        hr_connection_on_other_alloc(handle, suggested, ret_buffer);
    }

    const bool is_in_large_request = connection->kept_bytes > HR_LEFT_OVER_SMALL;
    if (is_paced(connection) && connection->coded == NULL && !is_in_large_request) {
        ret_buffer->len = hr_min(ret_buffer->len, (size_t)PACED_READ_BYTES);
    }
}

void hr_connection_on_paced_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct hr_connection *connection = stream->data;
    if (count == UV_ENOBUFS && connection->all->pacing.is_skipping) {
        queue_if_round_is_full(connection);
        return;
    }
    if (is_paced(connection)) {
        const size_t bytes = count > 0 ? (size_t)count : 0;
        note_read(connection, bytes, bytes > 0 && bytes == buffer->len);
    }

    if (is_clear_rpc(connection)) {
        hr_connection_on_read(stream, count, buffer);
    } else {
        hr_connection_on_other_read(stream, count, buffer);
    }
}
