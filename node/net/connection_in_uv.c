#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "node/net/connection_state.h"

/* After a gap this long between two reads, the client may have given up. */
#define STALL_NS_MIN (20 * HR_NS_PER_MS)

/* --- requests in --- */

/* Copies field by field. The session has just stored the fields one by one, so a wider load would stall on them. */
static inline void begin_call(const struct hr_connection *connection, const struct hr_session_event *event,
                              struct hr_call *call)
{
    *call = (struct hr_call){.connection = connection->id,
                             .msgid = event->msgid,
                             .method = event->method,
                             .params = {event->params.at, event->params.bytes},
                             .fit = event->fit};
}

static bool keeps_place(struct hr_connection *connection, enum hr_method method, hr_ns now)
{
    return !connection->is_reserved || hr_reserve_admits(connection, method, now);
}

static void serve_request(struct hr_connection *connection, const struct hr_call *call, struct hr_now now,
                          uint32_t *answered)
{
    struct hr_connections *all = connection->all;
    if (!keeps_place(connection, call->method, now.steady)) {
        return;
    }
    struct hr_packer answer = hr_connections_begin_answer(all);
    if (hr_connection_serve(connection, connection->roles, &connection->digest, call, now, &answer) ==
        HR_SERVED_WAITING) {
        return;
    }
    if (call->method == HR_METHOD_AUTH && !keeps_place(connection, call->method, now.steady)) {
        return; /* the token is a client's */
    }
    hr_session_answered(&connection->session, 1);
    hr_connection_put_answer(connection, call->msgid, &answer);
    (*answered)++;
}

/* Answers the leading calls on the fast path, as long as they qualify for it. Returns how many. */
static uint32_t admit_some(struct hr_connection *connection, const struct hr_call *calls, uint32_t count,
                           struct hr_now now)
{
    struct hr_connections *all = connection->all;
    struct hr_packer answers = hr_connections_begin_answer(all);
    bool may_admit =
        (connection->roles & HR_ROLE_BIT(HR_ROLE_CHECK)) != 0 && all->config.admit != NULL && !connection->is_reserved;
    uint32_t done = !may_admit ? 0 : all->config.admit(all->config.user, calls, count, now, &answers);
    if (done > 0) {
        all->stats.requests[HR_METHOD_CHECK] += done;
        hr_session_answered(&connection->session, done);
        hr_connection_put_answers(connection, answers.wanted);
    }
    return done;
}

static void serve_checks(struct hr_connection *connection, const struct hr_call *calls, uint32_t count,
                         struct hr_now now, uint32_t *answered)
{
    for (uint32_t i = 0; i < count && connection->state == HR_CONNECTION_SERVING; i++) {
        uint32_t admitted = admit_some(connection, &calls[i], count - i, now);
        *answered += admitted;
        i += admitted;
        if (i < count && connection->state == HR_CONNECTION_SERVING) {
            serve_request(connection, &calls[i], now, answered);
        }
    }
}

static void prepare(struct hr_connections *all, struct hr_call *calls, uint32_t count)
{
    if (count > 0 && all->config.prepare != NULL) { /* even for one call: the fast path needs prepared calls */
        all->config.prepare(all->config.user, calls, count);
    }
}

void hr_connection_tune_peer(uv_tcp_t *tcp)
{
    uv_os_fd_t fd;
    unsigned stall_ms = (unsigned)(HR_PEER_STALL_NS_MAX / HR_NS_PER_MS);
    (void)uv_tcp_nodelay(tcp, 1); /* a failure of either option only delays sends, or detecting a stall */
    if (uv_fileno((uv_handle_t *)tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &stall_ms, sizeof(stall_ms));
    }
}

static void take_peer(struct hr_connection *connection, struct hr_span params, struct hr_now now)
{
    const struct hr_connections *all = connection->all;
    const struct hr_doors *doors = all->config.doors;
    if (doors != NULL && doors->node_server != NULL && doors->config->tls_mode == HR_CLUSTER_TLS_REQUIRE &&
        connection->transport != HR_TRANSPORT_NODE_TLS) {
        return;
    }
    connection->is_node = true;
    if (!connection->is_member && all->config.is_sealed != NULL && all->config.is_sealed(all->config.user, params)) {
        connection->is_member = true;
        hr_reserve_end_visit(connection);
        hr_link_remove(&connection->evictable);
    }
    if (all->config.peer(all->config.user, connection->listens ? connection->id : 0, params, now)) {
        connection->listens = true;
        hr_connection_tune_peer(&connection->tcp);
    }
}

/* Serves a notification like a request without a connection id, and drops the answer. */
static void serve_notification(struct hr_connection *connection, const struct hr_session_event *event,
                               struct hr_now now)
{
    struct hr_connections *all = connection->all;
    const struct hr_call call = {.method = event->method, .params = event->params};
    struct hr_packer dropped = hr_connections_begin_answer(all);
    if (event->method == HR_METHOD_UNKNOWN) {
        return;
    }
    if (event->method != HR_METHOD_PEER) {
        if (keeps_place(connection, call.method, now.steady)) {
            (void)hr_connection_serve(connection, connection->roles, &connection->digest, &call, now, &dropped);
        }
        return;
    }
    all->stats.requests[HR_METHOD_PEER]++;
    if (all->config.peer != NULL) {
        take_peer(connection, event->params, now);
    }
}

static void answer_fault(struct hr_connection *connection, const struct hr_session_event *event)
{
    struct hr_packer answer = hr_connections_begin_answer(connection->all);
    connection->all->stats.requests[HR_METHOD_UNKNOWN]++;
    hr_pack_error(&answer, event->msgid, &event->fault);
    hr_connection_put_answer(connection, event->msgid, &answer);
}

/* An admin call may take milliseconds, so a connection gets one per turn. True: the connection is now paused. */
static bool rests_after(struct hr_connection *connection, enum hr_method method)
{
    if (hr_method_info(method)->role != HR_ROLE_ADMIN || connection->state != HR_CONNECTION_SERVING) {
        return false;
    }
    hr_connection_rest(connection);
    return true;
}

/* False: no further event may be handled now. */
static bool act_on(struct hr_connection *connection, const struct hr_session_event *event, struct hr_now now,
                   uint32_t *answered)
{
    switch (event->kind) {
    case HR_SESSION_REQUEST: {
        struct hr_call call;
        begin_call(connection, event, &call);
        serve_request(connection, &call, now, answered);
        return !rests_after(connection, event->method);
    }
    case HR_SESSION_NOTIFICATION:
        serve_notification(connection, event, now);
        return true;
    case HR_SESSION_REFUSED:
        answer_fault(connection, event);
        return true;
    case HR_SESSION_RESPONSE: /* ignored: this side sends no requests */
        return true;
    case HR_SESSION_PAUSED:
        connection->is_paused = true;
        connection->all->stats.paused++;
        return false;
    case HR_SESSION_BROKEN:
        connection->all->stats.closed_broken++;
        if (event->has_msgid) {
            answer_fault(connection, event);
        }
        return false;
    case HR_SESSION_MORE:
        return false;
    }
    return false;
}

static void next_event(struct hr_connection *connection, struct hr_span arrived, struct hr_session_event *event)
{
    struct hr_connections *all = connection->all;
    if (all->has_event) {
        *event = all->event;
        all->has_event = false;
    } else {
        hr_session_next(&connection->session, arrived, event);
    }
}

/* Collects the leading checks that match a parse template. Returns the bytes consumed. */
static size_t gather_alike(struct hr_connection *connection, struct hr_span arrived, struct hr_call *calls,
                           uint32_t *ret_count)
{
    struct hr_check_call checks[HR_TOGETHER_MAX];
    size_t used;
    *ret_count = hr_session_next_checks(&connection->session, arrived, HR_TOGETHER_MAX, checks, &used);
    for (uint32_t i = 0; i < *ret_count; i++) {
        calls[i] = (struct hr_call){.connection = connection->id,
                                    .msgid = checks[i].msgid,
                                    .method = HR_METHOD_CHECK,
                                    .params = {checks[i].params.at, checks[i].params.bytes},
                                    .fit = checks[i].fit};
    }
    return used;
}

/* Collects up to HR_TOGETHER_MAX checks. *event is the first event that is not a check, or else the last check.
 * Returns the bytes consumed. */
static size_t gather(struct hr_connection *connection, struct hr_span arrived, struct hr_call *calls,
                     uint32_t *ret_count, struct hr_session_event *event)
{
    *ret_count = 0;
    size_t used = connection->all->has_event ? 0 : gather_alike(connection, arrived, calls, ret_count);
    event->kind = HR_SESSION_REQUEST;
    event->method = HR_METHOD_CHECK;
    while (*ret_count < HR_TOGETHER_MAX) {
        next_event(connection, (struct hr_span){arrived.at + used, arrived.bytes - used}, event);
        used += event->consumed;
        if (event->kind != HR_SESSION_REQUEST || event->method != HR_METHOD_CHECK) {
            break;
        }
        begin_call(connection, event, &calls[(*ret_count)++]);
    }
    return used;
}

/* Serves the complete requests, and stops if the peer does not read its answers. Returns the bytes consumed. */
static size_t serve_all(struct hr_connection *connection, struct hr_span arrived, struct hr_now now, uint32_t *answered)
{
    struct hr_call calls[HR_TOGETHER_MAX];
    struct hr_session_event event;
    size_t used = 0;
    bool goes_on = true;
    while (goes_on && connection->state == HR_CONNECTION_SERVING && !hr_connection_is_held_up(connection)) {
        uint32_t count;
        struct hr_span rest = {arrived.at + used, arrived.bytes - used};
        used += gather(connection, rest, calls, &count, &event);
        prepare(connection->all, calls, count);
        serve_checks(connection, calls, count, now, answered);
        bool is_check = event.kind == HR_SESSION_REQUEST && event.method == HR_METHOD_CHECK;
        bool may_resume = event.kind == HR_SESSION_PAUSED && count > 0; /* some of them may be answered by now */
        if (!is_check && !may_resume && connection->state == HR_CONNECTION_SERVING) {
            goes_on = act_on(connection, &event, now, answered);
        }
    }
    return used;
}

void hr_connections_note_latency(struct hr_connections *all, hr_ns since, uint32_t answered)
{
    if (answered > 0) {
        hr_ns took = hr_clock_steady_now(all->config.clock) - since;
        hr_histogram_add_many(&all->stats.latency, took > 0 ? (uint64_t)took : 0, answered);
    }
}

/* --- bytes in --- */

/* A quarter of the memory for partial messages is kept for nodes, so that a flood of clients cannot cut them off. */
static bool may_hold(const struct hr_connection *connection, size_t bytes)
{
    const struct hr_connections *all = connection->all;
    bool is_node = connection->is_node && !hr_connection_is_stranger(connection);
    return all->stats.partial_bytes + bytes <= all->config.partial_bytes_max / 4 * (is_node ? 4 : 3);
}

bool hr_connection_find_memory(struct hr_connection *connection, size_t bytes)
{
    struct hr_connections *all = connection->all;
    struct hr_link *link = all->config.doors->tokens != NULL ? all->unproven.next : &all->unproven;
    while (!may_hold(connection, bytes) && link != &all->unproven && link != &connection->evictable) {
        struct hr_connection *stranger = hr_connection_of_evictable(link);
        link = link->next;
        if (stranger->kept_room > HR_LEFT_OVER_SMALL ||
            (stranger->coded != NULL && stranger->coded->reserved_bytes > 0)) {
            all->stats.evicted++;
            hr_connection_close(stranger);
            hr_connection_drop_kept(stranger);
        }
    }
    return may_hold(connection, bytes);
}

static bool has_room(struct hr_connection *connection, size_t room)
{
    return room <= HR_LEFT_OVER_SMALL || room <= connection->kept_room ||
           hr_connection_find_memory(connection, room - hr_connection_counted(connection->kept_room));
}

static bool resize_kept(struct hr_connection *connection, size_t room)
{
    char *kept = has_room(connection, room) ? realloc(connection->kept, room) : NULL;
    if (kept == NULL) {
        return false;
    }
    connection->all->stats.partial_bytes += hr_connection_counted(room) - hr_connection_counted(connection->kept_room);
    connection->kept = kept;
    connection->kept_room = room;
    return true;
}

bool hr_connection_make_room(struct hr_connection *connection, size_t bytes)
{
    size_t kept = connection->kept_bytes;
    return kept <= HR_LEFT_OVER_SMALL || connection->kept_room - kept >= bytes ||
           resize_kept(connection, 2 * kept + bytes);
}

/* A long partial message also gets room for the next read. */
bool hr_connection_keep(struct hr_connection *connection, struct hr_span *rest, bool is_kept)
{
    if (rest->bytes == 0) {
        hr_connection_drop_kept(connection);
        return true;
    }
    if (!is_kept && connection->kept_room < rest->bytes && !resize_kept(connection, rest->bytes)) {
        return false;
    }
    if (rest->at != connection->kept) { /* else a long message would be moved for each of its pieces */
        memmove(connection->kept, rest->at, rest->bytes);
    }
    rest->at = connection->kept;
    connection->kept_bytes = rest->bytes;
    if (rest->bytes <= HR_LEFT_OVER_SMALL) {
        return connection->kept_room <= HR_LEFT_OVER_SMALL || resize_kept(connection, rest->bytes);
    }
    return connection->kept_room - rest->bytes >= HR_LEFT_OVER_SMALL || resize_kept(connection, 2 * rest->bytes);
}

/* Sets the deadline for the rest of a partial message, unless this node has paused the connection. */
static void note_partial(struct hr_connection *connection, hr_ns now)
{
    if (hr_connection_is_held_up(connection)) {
        return; /* the deadline for unread answers applies instead */
    }
    hr_link_remove(&connection->partial);
    if (connection->kept_bytes > 0 && !connection->is_paused) {
        hr_connection_set_deadline(connection, now);
    }
}

void hr_connection_refuse_partial(struct hr_connection *connection, struct hr_span rest, hr_ns now)
{
    struct hr_session_event event;
    connection->all->stats.closed_full++;
    hr_session_refuse(&connection->session, rest, "too many partly received messages: see rpc.partial_max", &event);
    if (event.has_msgid) {
        answer_fault(connection, &event);
    }
    if (connection->state == HR_CONNECTION_SERVING) {
        hr_connection_end(connection, now);
    }
}

static void serve_arrived(struct hr_connection *connection, struct hr_span arrived, struct hr_now now)
{
    uint32_t answered = 0;
    size_t used = serve_all(connection, arrived, now, &answered);
    hr_connection_send_or_wait(connection);
    hr_connections_note_latency(connection->all, now.steady, answered);
    if (connection->state != HR_CONNECTION_SERVING) {
        return;
    }
    if (connection->session.is_broken) {
        hr_connection_end(connection, now.steady);
        return;
    }
    struct hr_span rest = {arrived.at + used, arrived.bytes - used};
    if (!hr_connection_keep(connection, &rest, arrived.at == connection->kept)) {
        hr_connection_refuse_partial(connection, rest, now.steady);
        return;
    }
    note_partial(connection, now.steady);
    hr_connection_settle_reading(connection);
}

/* True: the bytes are one small check, which is now queued to be served with those of other connections. */
static bool put_small(struct hr_connection *connection, struct hr_span arrived)
{
    struct hr_connections *all = connection->all;
    struct hr_session_event *event = &all->event;
    if (arrived.bytes > HR_SMALL_READ_BYTES || connection->kept_bytes > 0 || connection->is_choked) {
        return false;
    }
    hr_session_next(&connection->session, arrived, event);
    all->has_event =
        event->kind != HR_SESSION_REQUEST || event->method != HR_METHOD_CHECK || event->consumed < arrived.bytes;
    if (all->has_event) {
        return false;
    }
    if (all->small_count == 0) {
        all->small_since = connection->read_at;
    }
    begin_call(connection, event, &all->small[all->small_count++]);
    connection->has_small = true;
    return true;
}

void hr_connections_serve_small(struct hr_connections *all, struct hr_now now)
{
    uint32_t count = all->small_count, answered = 0;
    if (count == 0) {
        return;
    }
    prepare(all, all->small, count);
    for (uint32_t i = 0; i < count; i++) {
        struct hr_connection *connection = hr_connections_find(all, all->small[i].connection);
        if (connection != NULL) { /* else it was closed since */
            connection->has_small = false;
            serve_checks(connection, &all->small[i], 1, now, &answered);
        }
    }
    all->small_count = 0;
    hr_connections_flush(all);
    hr_connections_note_latency(all, all->small_since, answered);
}

/* Places the next read directly after the bytes left over from the last one. */
void hr_connection_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct hr_connection *connection = handle->data;
    char *shared = connection->all->read_buffer + (size_t)connection->all->small_count * HR_SMALL_READ_BYTES;
    size_t kept = connection->kept_bytes;
    (void)suggested;
    if (kept <= HR_LEFT_OVER_SMALL) {
        if (kept > 0) {
            memcpy(shared, connection->kept, kept);
        }
        *ret_buffer = (uv_buf_t){.base = shared + kept, .len = HR_READ_BYTES};
        return;
    }
    *ret_buffer = (uv_buf_t){.base = connection->kept + kept, .len = connection->kept_room - kept};
}

/* A client that gives up on a stalled node resets the connection and asks another node. The kernel still delivers what
 * it had sent, and serving that would charge it twice. Only the first read after a gap pays for the system call. */
static bool is_abandoned(struct hr_connection *connection)
{
    hr_ns now = hr_clock_steady_now(connection->all->config.clock);
    bool follows_gap = now - connection->read_at >= STALL_NS_MIN;
    connection->read_at = now;
    if (!follows_gap || connection->is_node) {
        return false;
    }
    struct sockaddr_storage address;
    int bytes = sizeof(address);
    return uv_tcp_getpeername(&connection->tcp, (struct sockaddr *)&address, &bytes) == UV_ENOTCONN;
}

void hr_connection_on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct hr_connection *connection = stream->data;
    struct hr_connections *all = connection->all;
    if (count == 0) {
        return; /* nothing to read (EAGAIN) */
    }
    if (all->config.yield != NULL) {
        all->config.yield(all->config.user);
    }
    bool may_wait = !connection->has_small;
    if (!may_wait) { /* this connection's queued check must be answered first */
        hr_connections_serve_small(all, hr_clock_now(all->config.clock));
    }
    if (count == UV_EOF) {
        hr_connection_note_peers_end(connection, hr_clock_steady_now(all->config.clock));
        return;
    }
    if (count < 0 || is_abandoned(connection)) {
        hr_connection_close(connection);
        return;
    }
    all->stats.bytes_in += (uint64_t)count;
    if (connection->state != HR_CONNECTION_SERVING) {
        return; /* the connection is ending, so input is discarded */
    }
    hr_connection_watch_lateness(connection, connection->read_at);
    size_t kept = connection->kept_bytes;
    struct hr_span arrived = {buffer->base - kept, kept + (size_t)count};
    if (!may_wait || !put_small(connection, arrived)) {
        serve_arrived(connection, arrived, hr_clock_now(all->config.clock));
    } else if (all->small_count == HR_TOGETHER_MAX) {
        hr_connections_serve_small(all, hr_clock_now(all->config.clock));
    }
}

void hr_connection_resume(struct hr_connection *connection, struct hr_now now)
{
    if (connection->kept_bytes > 0 && hr_connection_may_go_on(connection)) {
        serve_arrived(connection, (struct hr_span){connection->kept, connection->kept_bytes}, now);
    } else {
        hr_connection_settle_reading(connection);
    }
}
