#include <stddef.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"
#include "node/net/connection_state.h"
#include "node/net/listener.h"

#define KEEPALIVE_S 60

/* A new connection has this long to prove itself before it may be evicted. A stranger has no such time, or strangers
 * that reconnect quickly would hold all places. */
#define OPERATOR_GRACE_NS (100 * HR_NS_PER_MS)
#define CLIENT_GRACE_NS HR_NS_PER_S

/* Address space; only the pages in use take memory. */
#define BUFFERS_BYTES ((size_t)HR_OUTBOX_BYTES + HR_FRAME_BYTES_MAX + HR_ANSWER_BYTES_MAX)

static struct hr_connection *of_link(struct hr_link *link)
{
    return (struct hr_connection *)link;
}

static struct hr_connection *of_partial(struct hr_link *link)
{
    return (struct hr_connection *)(void *)((char *)link - offsetof(struct hr_connection, partial));
}

/* --- accepting --- */

static bool has_place(const struct hr_connections *all, enum hr_door door)
{
    uint32_t most = all->config.connections_max;
    if (door == HR_DOOR_OPERATOR) {
        return all->stats.doors[door].open < HR_OPERATOR_CONNECTIONS_MAX;
    }
    return hr_connections_clients(&all->stats) < (door == HR_DOOR_RPC ? most : hr_connections_doors_max(most));
}

static bool make_place(struct hr_connections *all, enum hr_door door, hr_ns now)
{
    struct hr_link *list = door == HR_DOOR_OPERATOR ? &all->operators : &all->unproven;
    struct hr_link *link = list->next;
    while (!has_place(all, door) && link != list) {
        struct hr_connection *oldest = hr_connection_of_evictable(link);
        link = link->next;
        if (oldest->is_reserved) {
            continue; /* closing it would free no client's place */
        }
        if (oldest->evictable_at > now && !hr_connection_is_stranger(oldest)) {
            break;
        }
        all->stats.evicted++;
        hr_connection_close(oldest);
    }
    return has_place(all, door);
}

static void on_unserved_closed(uv_handle_t *handle)
{
    struct hr_connection *connection = handle->data;
    connection->all->handles--;
    free(connection);
}

static void refuse(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    const struct hr_doors *doors = all->config.doors;
    const struct hr_codec *codec = doors->codecs[connection->door];
    uv_os_fd_t fd;
    all->stats.refused += connection->door != HR_DOOR_OPERATOR;
    all->stats.doors[connection->door].refused++;
    if (codec != NULL && doors->tls[connection->door] == NULL && uv_fileno((uv_handle_t *)&connection->tcp, &fd) == 0) {
        /* Unread bytes would turn the close into a reset. If either call fails, the client only loses the reason. */
        (void)recv(fd, all->ciphertext, sizeof(all->ciphertext), MSG_DONTWAIT);
        (void)send(fd, codec->busy.at, codec->busy.bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
    }
    uv_close((uv_handle_t *)&connection->tcp, on_unserved_closed);
}

/* False: no memory. */
static bool choose_protocol(struct hr_connection *connection)
{
    const struct hr_doors *doors = connection->all->config.doors;
    const struct hr_tls_context *tls = doors->tls[connection->door];
    if (connection->door == HR_DOOR_RPC) {
        connection->transport = tls != NULL || doors->node_server != NULL ? HR_TRANSPORT_UNKNOWN : HR_TRANSPORT_CLEAR;
        return true;
    }
    connection->transport = tls != NULL ? HR_TRANSPORT_TLS : HR_TRANSPORT_CLEAR;
    connection->tls = tls != NULL ? hr_tls_new(tls, NULL) : NULL;
    return (tls == NULL || connection->tls != NULL) &&
           hr_codec_connection_open(connection, doors->codecs[connection->door]);
}

/* Cleartext RPC and Redis connections get no deadline: clients' pools open them long before they use them. */
static void watch_newcomer(struct hr_connection *connection, hr_ns now)
{
    struct hr_connections *all = connection->all;
    const struct hr_doors *doors = all->config.doors;
    enum hr_door door = connection->door;
    if (doors->tls[door] != NULL || (door != HR_DOOR_RPC && door != HR_DOOR_REDIS)) {
        hr_connection_set_deadline(connection, now);
    }
    if (door != HR_DOOR_RPC || doors->tokens != NULL || doors->tls[door] != NULL) {
        connection->evictable_at = now + (door == HR_DOOR_OPERATOR ? OPERATOR_GRACE_NS : CLIENT_GRACE_NS);
        hr_link_append(door == HR_DOOR_OPERATOR ? &all->operators : &all->unproven, &connection->evictable);
    }
}

static void enter(struct hr_connection *connection, struct hr_now now)
{
    struct hr_connections *all = connection->all;
    uint32_t slot = all->free_slots[--all->free_count];
    all->slots[slot] = connection;
    connection->id = ++all->serial << HR_CONNECTIONS_BITS | slot;
    connection->next_round = all->pacing.round + 1; /* or a stream of newcomers would never let this round end */
    hr_session_init(&connection->session, &all->config.session);
    connection->session.template = all->config.template;
    all->stats.open += connection->door != HR_DOOR_OPERATOR;
    all->stats.total += connection->door != HR_DOOR_OPERATOR;
    all->stats.doors[connection->door].open++;
    all->stats.doors[connection->door].total++;
    (void)uv_tcp_nodelay(&connection->tcp, 1); /* a failure of either only delays answers or cleanup */
    (void)uv_tcp_keepalive(&connection->tcp, 1, KEEPALIVE_S);
    watch_newcomer(connection, now.steady);
    hr_connection_review_roles(connection);
    if (!choose_protocol(connection)) {
        all->stats.accept_failures++;
        hr_connection_close(connection);
    }
    hr_connection_settle_reading(connection);
}

static void enter_or_refuse(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    struct hr_now now = hr_clock_now(all->config.clock);
    bool is_open = !all->is_stopped || connection->door == HR_DOOR_OPERATOR;
    if (is_open && make_place(all, connection->door, now.steady) && all->free_count > 0) {
        enter(connection, now);
    } else if (is_open && connection->door == HR_DOOR_RPC && hr_reserve_make_place(all, now.steady) &&
               all->free_count > 0) {
        hr_reserve_enter(connection, now.steady);
        enter(connection, now);
    } else {
        refuse(connection);
    }
}

/* The connection has no socket yet. NULL: no memory. */
static struct hr_connection *new_connection(struct hr_connections *all, enum hr_door door)
{
    struct hr_connection *connection = calloc(1, sizeof(*connection));
    if (connection == NULL || uv_tcp_init(all->config.loop, &connection->tcp) != 0) {
        all->stats.accept_failures++;
        free(connection);
        return NULL;
    }
    hr_link_init(&connection->link);
    hr_link_init(&connection->partial);
    hr_link_init(&connection->evictable);
    hr_link_init(&connection->guest);
    hr_link_init(&connection->unread);
    connection->all = all;
    connection->door = door;
    connection->tcp.data = connection;
    all->handles++;
    return connection;
}

static void on_spare_closed(uv_handle_t *handle)
{
    struct hr_connections *all = handle->data;
    all->handles--;
    all->spare.data = NULL;
}

/* libuv stops polling a listener until its pending connection is accepted. */
static void accept_and_close(struct hr_connections *all, enum hr_door door, uv_stream_t *listener)
{
    if (all->spare.data != NULL) {
        all->waiting_listeners[door] = listener;
        all->has_waiting_listener = true;
        return;
    }
    (void)uv_tcp_init(all->config.loop, &all->spare); /* cannot fail: no socket is made yet */
    all->spare.data = all;
    all->handles++;
    (void)uv_accept(listener, (uv_stream_t *)&all->spare); /* closes the socket if it fails */
    uv_close((uv_handle_t *)&all->spare, on_spare_closed);
}

static bool hand_off(const struct hr_connection *connection)
{
    const struct hr_connections_config *config = &connection->all->config;
    uv_os_fd_t fd;
    return config->hand_off != NULL && connection->door == HR_DOOR_RPC &&
           uv_fileno((const uv_handle_t *)&connection->tcp, &fd) == 0 && config->hand_off(config->user, fd);
}

void hr_connections_accept(struct hr_connections *connections, enum hr_door door, uv_stream_t *listener, int status)
{
    if (status != 0) {
        connections->stats.accept_failures++;
        return;
    }
    if (door == HR_DOOR_OPERATOR && !make_place(connections, door, hr_clock_steady_now(connections->config.clock))) {
        connections->waiting_listeners[door] = listener; /* a probe is never refused */
        connections->has_waiting_listener = true;
        return;
    }
    struct hr_connection *connection = new_connection(connections, door);
    if (connection == NULL) {
        accept_and_close(connections, door, listener);
    } else if (uv_accept(listener, hr_connection_stream(connection)) != 0) {
        connections->stats.accept_failures++;
        uv_close((uv_handle_t *)&connection->tcp, on_unserved_closed);
    } else if (hand_off(connection)) {
        uv_close((uv_handle_t *)&connection->tcp, on_unserved_closed);
    } else {
        enter_or_refuse(connection);
    }
}

static void accept_waiting(struct hr_connections *all)
{
    all->has_waiting_listener = false;
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        uv_stream_t *listener = all->waiting_listeners[door];
        all->waiting_listeners[door] = NULL;
        if (listener != NULL && !uv_is_closing((uv_handle_t *)listener)) {
            hr_connections_accept(all, door, listener, 0);
        }
    }
}

void hr_connections_adopt(struct hr_connections *connections, enum hr_door door, int fd)
{
    struct hr_connection *connection = new_connection(connections, door);
    if (connection != NULL && uv_tcp_open(&connection->tcp, fd) == 0) {
        enter_or_refuse(connection);
        return;
    }
    (void)close(fd); /* nothing was written to it */
    connections->stats.doors[door].refused++;
    if (connection != NULL) {
        uv_close((uv_handle_t *)&connection->tcp, on_unserved_closed);
    }
}

void hr_connections_accept_last(struct hr_connections *connections, enum hr_door door, uv_stream_t *listener)
{
    uv_os_fd_t listening = -1;
    (void)uv_fileno((uv_handle_t *)listener, &listening); /* else accept fails */
    for (uint32_t i = 0; i < HR_LISTENER_BACKLOG; i++) {
        int fd = accept4(listening, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            return;
        }
        hr_connections_adopt(connections, door, fd);
    }
}

/* --- turns and shutdown --- */

void hr_connections_end_answer(struct hr_connections *connections, const struct hr_call *call, struct hr_packer *answer)
{
    struct hr_connection *connection = hr_connections_find(connections, call->connection);
    if (connection == NULL) {
        connections->stats.unclaimed++;
    } else if (connection->coded == NULL) {
        hr_connection_end_answer(connection, call->msgid, answer);
    } else {
        hr_codec_connection_end_answer(connection, call->msgid, answer);
    }
}

static void resume(struct hr_connection *connection, struct hr_now now)
{
    if (connection->is_choked && connection->unsent_bytes < HR_UNSENT_BYTES_LOW) {
        connection->is_choked = false;
        hr_link_remove(&connection->partial);
    }
    connection->is_paused = false;
    if (connection->coded == NULL) {
        hr_connection_resume(connection, now);
    } else {
        hr_codec_connection_read(connection, (struct hr_span){connection->kept, connection->kept_bytes}, now);
    }
    if (connection->has_ended && connection->state == HR_CONNECTION_SERVING && !hr_connection_is_busy(connection)) {
        hr_connection_end(connection, now.steady);
    }
}

bool hr_connections_resume(struct hr_connections *connections, struct hr_now now)
{
    bool any = connections->small_count > 0 || !hr_link_is_alone(&connections->due);
    hr_connections_serve_small(connections, now);
    /* The loop ends, because a resumed connection is not due again before it has written. */
    while (!hr_link_is_alone(&connections->due)) {
        struct hr_connection *connection = of_link(connections->due.next);
        hr_link_remove(&connection->link);
        resume(connection, now);
    }
    return any;
}

hr_ns hr_connections_deadline(const struct hr_connections *connections)
{
    hr_ns since = connections->held_since;
    if (!hr_link_is_alone(&connections->due) || !hr_link_is_alone(&connections->handshakes) ||
        !hr_link_is_alone(&connections->read_queue) || connections->has_waiting_listener) {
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

static void pass_deadline(struct hr_connection *connection, struct hr_now now)
{
    size_t stalled_bytes = uv_stream_get_write_queue_size(hr_connection_stream(connection));
    if (connection->is_choked && (stalled_bytes < connection->stalled_bytes || connection->carries_peer_output)) {
        connection->stalled_bytes = stalled_bytes; /* the peer is still reading, or is a node */
        hr_connection_set_deadline(connection, now.steady);
        return;
    }
    connection->all->stats.closed_slow++;
    if (connection->coded != NULL && !connection->is_choked) {
        hr_codec_connection_refuse(connection, HR_REFUSAL_SLOW, now);
    } else {
        hr_connection_close(connection);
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
        pass_deadline(of_partial(connections->partial.next), now);
    }
    if (connections->has_waiting_listener) {
        accept_waiting(connections);
    }
    make_later_ones_due(connections);
    if (connections->handshakes_ns > 0 || !hr_link_is_alone(&connections->handshakes)) {
        hr_connections_resume_handshakes(connections);
    }
    hr_connections_renew_pacing(connections, now.steady);
}

static void for_each(struct hr_connections *all, hr_ns now, void (*act)(struct hr_connection *connection, hr_ns now))
{
    for (uint32_t i = 0; i < all->slot_count; i++) {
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

static void review_one(struct hr_connection *connection, hr_ns now)
{
    (void)now;
    hr_connection_review_roles(connection);
}

void hr_connections_review_roles(struct hr_connections *connections)
{
    for_each(connections, 0, review_one);
}

static void drain_one(struct hr_connection *connection, hr_ns now)
{
    (void)now;
    if (hr_connection_is_drainable(connection) && connection->state == HR_CONNECTION_SERVING) {
        hr_codec_connection_drain(connection, hr_clock_now(connection->all->config.clock));
    }
}

void hr_connections_drain_doors(struct hr_connections *connections)
{
    for_each(connections, 0, drain_one);
}

uint32_t hr_connections_draining_count(const struct hr_connections *connections)
{
    return connections->drainable_count;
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
    uint32_t count = connections->slot_count;
    void *outbox =
        mmap(NULL, BUFFERS_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (outbox == MAP_FAILED) {
        return false;
    }
    connections->outbox.at = outbox;
    connections->call_buffer = connections->outbox.at + HR_OUTBOX_BYTES;
    connections->answer_buffer = connections->call_buffer + HR_FRAME_BYTES_MAX;
    connections->slots = calloc(count, sizeof(*connections->slots));
    connections->free_slots = calloc(count, sizeof(*connections->free_slots));
    return connections->slots != NULL && connections->free_slots != NULL;
}

struct hr_connections *hr_connections_new(const struct hr_connections_config *config)
{
    static const struct hr_doors rpc_alone = {.config = NULL};
    uint32_t slot_count = config->connections_max + HR_OPERATOR_CONNECTIONS_MAX + HR_RESERVED_MAX;
    struct hr_connections *connections = calloc(1, sizeof(*connections));
    if (connections == NULL) {
        return NULL;
    }
    connections->config = *config;
    connections->on_alloc = hr_connection_on_alloc;
    connections->on_read = hr_connection_on_read;
    connections->on_other_alloc = hr_connection_on_other_alloc;
    connections->on_other_read = hr_connection_on_other_read;
    if (config->peer != NULL) {
        connections->on_alloc = connections->on_other_alloc = hr_connection_on_paced_alloc;
        connections->on_read = connections->on_other_read = hr_connection_on_paced_read;
    }
    connections->config.doors = config->doors != NULL ? config->doors : &rpc_alone;
    connections->slot_count = slot_count < HR_CONNECTIONS_MAX ? slot_count : HR_CONNECTIONS_MAX;
    if (config->partial_bytes_max == 0) {
        connections->config.partial_bytes_max = HR_PARTIAL_BYTES_ALL_MAX;
    }
    hr_link_init(&connections->due);
    hr_link_init(&connections->later);
    hr_link_init(&connections->read_queue);
    hr_link_init(&connections->handshakes);
    hr_link_init(&connections->ending);
    hr_link_init(&connections->partial);
    hr_link_init(&connections->unproven);
    hr_link_init(&connections->operators);
    hr_link_init(&connections->guests);
    if (!allocate(connections)) {
        hr_connections_free(connections);
        return NULL;
    }
    while (connections->free_count < connections->slot_count) { /* slot 0 is the first to be taken */
        connections->free_slots[connections->free_count] = connections->slot_count - 1 - connections->free_count;
        connections->free_count++;
    }
    return connections;
}

void hr_connections_free(struct hr_connections *connections)
{
    hr_assert(hr_connections_are_gone(connections));
    if (connections->outbox.at != NULL) {
        (void)munmap(connections->outbox.at, BUFFERS_BYTES);
    }
    free(connections->submitted.calls);
    free(connections->submitted.params);
    free(connections->running.calls);
    free(connections->running.params);
    free(connections->slots);
    free(connections->free_slots);
    free(connections);
}
