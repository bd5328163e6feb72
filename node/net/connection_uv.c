#include <stddef.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "node/net/connection_state.h"

#define KEEPALIVE_S 60

static struct hr_connection *of_link(struct hr_link *link)
{
    return (struct hr_connection *)link;
}

static struct hr_connection *of_partial(struct hr_link *link)
{
    return (struct hr_connection *)(void *)((char *)link - offsetof(struct hr_connection, partial));
}

/* --- connections come --- */

static void on_refused(uv_handle_t *handle)
{
    struct hr_connection *connection = handle->data;
    connection->all->handles--;
    free(connection);
}

static void enter(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    uint32_t slot = all->free_slots[--all->free_count];
    all->slots[slot] = connection;
    connection->id = ++all->serial << HR_CONNECTIONS_BITS | slot;
    hr_session_init(&connection->session, &all->config.session);
    connection->session.stencil = all->config.stencil;
    all->stats.open++;
    all->stats.total++;
    (void)uv_tcp_nodelay(&connection->tcp, 1); /* without either it is only slower to answer, or to notice the dead */
    (void)uv_tcp_keepalive(&connection->tcp, 1, KEEPALIVE_S);
    hr_connection_settle_reading(connection);
}

static void on_spare_closed(uv_handle_t *handle)
{
    struct hr_connections *all = handle->data;
    uv_stream_t *listener = all->blocked_listener;
    all->handles--;
    all->spare.data = NULL;
    all->blocked_listener = NULL;
    if (listener != NULL && !uv_is_closing((uv_handle_t *)listener)) {
        hr_connections_accept(all, listener, 0);
    }
}

/* libuv stops polling a listener until its pending connection is accepted. */
static void accept_and_close(struct hr_connections *all, uv_stream_t *listener)
{
    if (all->spare.data != NULL) {
        all->blocked_listener = listener;
        return;
    }
    (void)uv_tcp_init(all->config.loop, &all->spare); /* cannot fail: no socket is made yet */
    all->spare.data = all;
    all->handles++;
    (void)uv_accept(listener, (uv_stream_t *)&all->spare); /* closes the socket if it fails */
    uv_close((uv_handle_t *)&all->spare, on_spare_closed);
}

void hr_connections_accept(struct hr_connections *connections, uv_stream_t *listener, int status)
{
    struct hr_connection *connection = status == 0 ? calloc(1, sizeof(*connection)) : NULL;
    if (connection == NULL || uv_tcp_init(connections->config.loop, &connection->tcp) != 0) {
        connections->stats.accept_failures++;
        free(connection);
        if (status == 0) {
            accept_and_close(connections, listener);
        }
        return;
    }
    hr_link_init(&connection->link);
    hr_link_init(&connection->partial);
    connection->all = connections;
    connection->tcp.data = connection;
    connections->handles++;
    bool is_accepted = uv_accept(listener, hr_connection_stream(connection)) == 0;
    if (is_accepted && connections->free_count > 0 && !connections->is_stopped) {
        enter(connection);
        return;
    }
    connections->stats.accept_failures += !is_accepted;
    connections->stats.refused += is_accepted;
    connection->state = HR_CONNECTION_CLOSED;
    uv_close((uv_handle_t *)&connection->tcp, on_refused);
}

/* --- turns, and the end --- */

bool hr_connections_resume(struct hr_connections *connections, struct hr_now now)
{
    bool any = connections->small_count > 0 || !hr_link_is_alone(&connections->due);
    hr_connections_serve_small(connections, now);
    while (!hr_link_is_alone(
        &connections->due)) { /* it ends: one that is resumed is not due again before it has written */
        struct hr_connection *connection = of_link(connections->due.next);
        hr_link_remove(&connection->link);
        hr_connection_resume(connection, now);
    }
    return any;
}

hr_ns hr_connections_deadline(const struct hr_connections *connections)
{
    hr_ns since = connections->held_since;
    if (!hr_link_is_alone(&connections->due)) {
        return 0;
    }
    return since == 0 ? INT64_MAX : since + HR_ANSWERS_HELD_NS_MAX;
}

static void make_later_ones_due(struct hr_connections *connections)
{
    while (!hr_link_is_alone(&connections->later)) {
        struct hr_link *link = connections->later.next;
        hr_link_remove(link);
        hr_link_append(&connections->due, link);
    }
}

void hr_connections_turn(struct hr_connections *connections, struct hr_now now)
{
    bool has_others = connections->config.peer != NULL || connections->config.yield != NULL;
    if (has_others && connections->outbox.count > 0) {
        hr_connections_flush_in_company(connections, now.steady);
    } else {
        hr_connections_flush(connections);
    }
    while (!hr_link_is_alone(&connections->ending) && of_link(connections->ending.next)->ends_at <= now.steady) {
        hr_connection_close(of_link(connections->ending.next));
    }
    while (!hr_link_is_alone(&connections->partial) &&
           of_partial(connections->partial.next)->partial_ends_at <= now.steady) {
        connections->stats.closed_slow++;
        hr_connection_close(of_partial(connections->partial.next));
    }
    make_later_ones_due(connections);
}

static void for_each(struct hr_connections *all, hr_ns now, void (*act)(struct hr_connection *connection, hr_ns now))
{
    for (uint32_t i = 0; i < all->config.connections_max; i++) {
        if (all->slots[i] != NULL) {
            act(all->slots[i], now);
        }
    }
}

static void stop_one(struct hr_connection *connection, hr_ns now)
{
    (void)now;
    hr_connection_settle_reading(connection);
}

static void end_one(struct hr_connection *connection, hr_ns now)
{
    if (connection->state == HR_CONNECTION_SERVING) {
        hr_connection_end(connection, now);
    } else if (connection->is_shut) {
        hr_connection_close(connection);
    }
}

static void close_one(struct hr_connection *connection, hr_ns now)
{
    (void)now;
    hr_connection_close(connection);
}

void hr_connections_stop_requests(struct hr_connections *connections)
{
    connections->is_draining = true;
    for_each(connections, 0, stop_one);
}

void hr_connections_stop_reading(struct hr_connections *connections)
{
    connections->is_stopped = true;
    for_each(connections, 0, stop_one);
}

void hr_connections_end_all(struct hr_connections *connections, struct hr_now now)
{
    hr_connections_flush(connections);
    for_each(connections, now.steady, end_one);
}

void hr_connections_close_all(struct hr_connections *connections)
{
    for_each(connections, 0, close_one);
}

bool hr_connections_are_gone(const struct hr_connections *connections)
{
    return connections->handles == 0;
}

const struct hr_connections_stats *hr_connections_stats(const struct hr_connections *connections)
{
    return &connections->stats;
}

static bool allocate(struct hr_connections *connections)
{
    uint32_t count = connections->config.connections_max;
    void *outbox =
        mmap(NULL, HR_OUTBOX_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    connections->outbox.at = outbox == MAP_FAILED ? NULL : outbox;
    connections->slots = calloc(count, sizeof(*connections->slots));
    connections->free_slots = calloc(count, sizeof(*connections->free_slots));
    return outbox != MAP_FAILED && connections->slots != NULL && connections->free_slots != NULL;
}

struct hr_connections *hr_connections_new(const struct hr_connections_config *config)
{
    struct hr_connections *connections = calloc(1, sizeof(*connections));
    if (connections == NULL) {
        return NULL;
    }
    connections->config = *config;
    connections->on_alloc = hr_connection_on_alloc;
    connections->on_read = hr_connection_on_read;
    if (config->partial_bytes_max == 0) {
        connections->config.partial_bytes_max = HR_PARTIAL_BYTES_ALL_MAX;
    }
    hr_link_init(&connections->due);
    hr_link_init(&connections->later);
    hr_link_init(&connections->ending);
    hr_link_init(&connections->partial);
    if (!allocate(connections)) {
        hr_connections_free(connections);
        return NULL;
    }
    while (connections->free_count < config->connections_max) { /* slot 0 is the first to be taken */
        connections->free_slots[connections->free_count] = config->connections_max - 1 - connections->free_count;
        connections->free_count++;
    }
    return connections;
}

void hr_connections_free(struct hr_connections *connections)
{
    if (connections->outbox.at != NULL) {
        (void)munmap(connections->outbox.at, HR_OUTBOX_BYTES);
    }
    free(connections->slots);
    free(connections->free_slots);
    free(connections);
}
