#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>

#include "node/net/connection_state.h"

/* The bound on the params that one operation of a codec submits. */
#define SUBMITTED_BYTES_MAX (16U << 20)

/* A larger buffer of params is freed after use. */
#define SUBMITTED_BYTES_KEPT (256U << 10)

/* Ordinary requests need a little memory too. A connection that holds no more than this may use half of what is kept
 * for other nodes, so that a few with huge requests do not shut it out. A stranger gets no more. */
#define MODEST_BYTES (256U << 10)

static struct hr_connection *connection_of(struct hr_channel *channel)
{
    return ((struct hr_codec_connection *)(void *)channel)->connection;
}

/* True until the connection ends or the codec asks to end it. After that, the codec is not called and its output is
 * dropped. */
static bool is_alive(const struct hr_connection *connection)
{
    return connection->state == HR_CONNECTION_SERVING && !connection->coded->wants_end;
}

/* --- the channel --- */

static struct hr_packer begin_call(struct hr_channel *channel)
{
    return (struct hr_packer){.at = connection_of(channel)->all->call_buffer, .room = HR_FRAME_BYTES_MAX};
}

static bool grow_calls(struct hr_submitted *list)
{
    uint32_t room = 2 * list->room + HR_TOGETHER_MAX;
    struct hr_submitted_call *calls = realloc(list->calls, room * sizeof(*calls));
    if (calls != NULL) {
        list->calls = calls;
        list->room = room;
    }
    return calls != NULL;
}

static bool append_params(struct hr_submitted *list, struct hr_span params)
{
    size_t bytes = list->params_bytes + params.bytes;
    if (bytes > list->params_room) {
        char *grown = bytes > SUBMITTED_BYTES_MAX ? NULL : realloc(list->params, 2 * bytes);
        if (grown == NULL) {
            return false;
        }
        list->params = grown;
        list->params_room = 2 * bytes;
    }
    memcpy(list->params + list->params_bytes, params.at, params.bytes);
    list->params_bytes = bytes;
    return true;
}

static void submit(struct hr_channel *channel, enum hr_method method, uint64_t tag, const struct hr_packer *params)
{
    struct hr_connection *connection = connection_of(channel);
    struct hr_submitted *list = &connection->all->submitted;
    if (list->count == list->room && !grow_calls(list)) {
        hr_connection_close(connection);
    }
    if (connection->state != HR_CONNECTION_SERVING) {
        return;
    }
    size_t from = list->params_bytes;
    bool fits = hr_packer_fits(params) && params->wanted > 0 && append_params(list, hr_packer_bytes(params));
    list->calls[list->count++] =
        (struct hr_submitted_call){tag, method, connection->roles, connection->digest, from, fits ? params->wanted : 0};
    connection->session.in_flight++;
    if (method != HR_METHOD_CHECK && hr_method_info(method)->routing == HR_ROUTING_NONE) {
        hr_connection_rest(connection); /* such a call pauses all workers, so allow one per turn */
    }
}

static bool has_room(struct hr_channel *channel)
{
    const struct hr_connection *connection = connection_of(channel);
    return is_alive(connection) && !connection->is_choked && !connection->is_paused &&
           connection->session.in_flight < connection->session.limits.in_flight_max;
}

static void write_bytes(struct hr_channel *channel, struct hr_span bytes)
{
    struct hr_connection *connection = connection_of(channel);
    while (bytes.bytes > 0 && is_alive(connection)) {
        struct hr_packer out = hr_connections_begin_answer(connection->all);
        size_t part = bytes.bytes < out.room ? bytes.bytes : out.room;
        memcpy(out.at, bytes.at, part);
        hr_connection_put_answers(connection, part);
        bytes = (struct hr_span){bytes.at + part, bytes.bytes - part};
    }
}

static void end(struct hr_channel *channel)
{
    connection_of(channel)->coded->wants_end = true;
}

static bool may_reserve(struct hr_connection *connection, size_t bytes)
{
    const struct hr_connections *all = connection->all;
    if (connection->coded->reserved_bytes + bytes > MODEST_BYTES) {
        return !hr_connection_is_stranger(connection) && hr_connection_find_memory(connection, bytes);
    }
    return hr_connection_find_memory(connection, bytes) ||
           all->stats.partial_bytes + bytes <= all->config.partial_bytes_max / 8 * 7;
}

static bool reserve(struct hr_channel *channel, ptrdiff_t bytes)
{
    struct hr_connection *connection = connection_of(channel);
    struct hr_codec_connection *coded = connection->coded;
    struct hr_connections *all = connection->all;
    if (connection->state == HR_CONNECTION_CLOSED) {
        return bytes <= 0; /* closing has released all its memory */
    }
    if (bytes > 0 && !may_reserve(connection, (size_t)bytes)) {
        return false;
    }
    coded->reserved_bytes += (uint64_t)bytes;
    all->stats.partial_bytes += (uint64_t)bytes;
    return true;
}

static enum hr_login login(struct hr_channel *channel, struct hr_span token)
{
    return hr_connection_login(connection_of(channel), token);
}

static bool permits(struct hr_channel *channel, enum hr_role role, struct hr_fault *ret_fault)
{
    const struct hr_connection *connection = connection_of(channel);
    const bool has_role = (connection->roles & HR_ROLE_BIT(role)) != 0;
    if (has_role || ret_fault == NULL) {
        return has_role;
    }
    hr_connection_explain_refusal(connection, connection->roles, role, ret_fault);
    connection->all->stats.errors[ret_fault->code]++;
    return false;
}

static bool find_page(struct hr_channel *channel, struct hr_span path, struct hr_page *ret_page)
{
    struct hr_connection *connection = connection_of(channel);
    const struct hr_connections_config *config = &connection->all->config;
    struct hr_fault fault;
    if (hr_span_equal(path, HR_SPAN("/livez")) || hr_span_equal(path, HR_SPAN("/readyz")) ||
        hr_span_equal(path, HR_SPAN("/ownerz"))) {
        return config->page != NULL && config->page(config->user, path, ret_page);
    }
    if (!permits(channel, HR_ROLE_READ, &fault)) {
        bool is_anonymous = fault.code == HR_CODE_UNAUTHENTICATED;
        *ret_page = (struct hr_page){is_anonymous ? 401 : 403, "text/plain; charset=utf-8",
                                     HR_SPAN("this page needs a token with the role read\n")};
        return true;
    }
    bool is_found = config->page != NULL && config->page(config->user, path, ret_page);
    if (is_found && connection->state == HR_CONNECTION_SERVING) {
        hr_connection_rest(connection); /* a page is slow to build, so allow one per turn */
    }
    return is_found;
}

static bool is_node_ready(struct hr_channel *channel)
{
    struct hr_page page;
    return find_page(channel, HR_SPAN("/readyz"), &page) && page.status == 200;
}

static const void *shared(struct hr_channel *channel, enum hr_door door)
{
    return connection_of(channel)->all->config.doors->shared[door];
}

static void note_refusal(struct hr_channel *channel, enum hr_code code, const char *why)
{
    const struct hr_connection *connection = connection_of(channel);
    connection->all->stats.errors[code]++;
    hr_connection_log_refused_request(connection, why);
}

static const struct hr_channel_ops channel_ops = {
    begin_call, submit,  has_room,  write_bytes,   end,    reserve,
    login,      permits, find_page, is_node_ready, shared, note_refusal,
};

/* --- calls and their answers --- */

/* `answer`: a whole RPC response in the answer buffer. */
static void put_answer(struct hr_connection *connection, uint64_t tag, const struct hr_packer *answer)
{
    struct hr_message message;
    struct hr_fault fault;
    struct hr_call_answer outcome = {.tag = tag, .fault = &fault};
    if (!hr_packer_fits(answer) || hr_message_decode(hr_packer_bytes(answer), &message) != HR_OK) {
        connection->all->stats.answers_too_long++;
        hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "the answer is too long: ask for less at a time");
    } else if (!hr_unpack_error(message.error, &fault)) {
        outcome.fault = NULL;
        outcome.result = message.result;
    }
    if (outcome.fault != NULL) {
        connection->all->stats.errors[fault.code]++;
    }
    hr_session_answered(&connection->session, 1);
    if (is_alive(connection)) {
        connection->coded->codec->put_answer(connection->coded->state, &outcome);
    }
}

/* Returns whether it was answered at once. */
static bool run_call(struct hr_connection *connection, const struct hr_call *call,
                     const struct hr_submitted_call *submitted)
{
    unsigned roles = submitted->roles;
    struct hr_connections *all = connection->all;
    struct hr_now now = connection->coded->channel.now;
    struct hr_packer answer = {.at = all->answer_buffer, .room = HR_ANSWER_BYTES_MAX};
    bool may_admit = call->prepared != 0 && (roles & HR_ROLE_BIT(HR_ROLE_CHECK)) != 0 && all->config.admit != NULL;
    all->stats.codec_calls++;
    if (call->params.bytes == 0) {
        struct hr_fault fault;
        all->stats.requests[call->method]++;
        hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "the request is too large");
        hr_pack_error(&answer, call->msgid, &fault);
    } else if (may_admit && all->config.admit(all->config.user, call, 1, now, &answer) == 1) {
        all->stats.requests[HR_METHOD_CHECK]++;
    } else if (hr_connection_serve(connection, roles, &submitted->digest, call, now, &answer) == HR_SERVED_WAITING) {
        return false;
    }
    put_answer(connection, call->msgid, &answer);
    return true;
}

static bool is_check(const struct hr_submitted_call *call)
{
    return call->method == HR_METHOD_CHECK && call->bytes > 0;
}

/* Takes the calls from `first` on that are carried out together: a run of checks, or one of another kind. */
static uint32_t gather(struct hr_connection *connection, uint32_t first, struct hr_call calls[HR_TOGETHER_MAX])
{
    struct hr_connections *all = connection->all;
    const struct hr_submitted *list = &all->running;
    bool are_checks = is_check(&list->calls[first]);
    uint32_t count = 0;
    do {
        const struct hr_submitted_call *call = &list->calls[first + count];
        struct hr_span params = {call->bytes == 0 ? "" : list->params + call->from, call->bytes};
        calls[count++] = (struct hr_call){
            .connection = connection->id, .msgid = call->tag, .method = call->method, .params = params};
    } while (are_checks && count < HR_TOGETHER_MAX && first + count < list->count &&
             is_check(&list->calls[first + count]));
    if (are_checks && all->config.prepare != NULL) {
        all->config.prepare(all->config.user, calls, count);
    }
    return count;
}

static void clear_submitted(struct hr_submitted *list)
{
    list->count = 0;
    list->params_bytes = 0;
    if (list->params_room > SUBMITTED_BYTES_KEPT) {
        free(list->params);
        list->params = NULL;
        list->params_room = 0;
    }
}

/* Carries out what was submitted, and what the answers submit in turn. Returns how many were answered at once. */
static uint32_t run_submitted(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    uint32_t answered = 0;
    while (all->submitted.count > 0) {
        struct hr_submitted empty = all->running;
        all->running = all->submitted;
        all->submitted = empty;
        for (uint32_t done = 0; done < all->running.count;) {
            struct hr_call calls[HR_TOGETHER_MAX];
            uint32_t count = gather(connection, done, calls);
            for (uint32_t i = 0; i < count; i++) {
                answered += run_call(connection, &calls[i], &all->running.calls[done++]);
            }
        }
        clear_submitted(&all->running);
    }
    return answered;
}

/* --- after an operation --- */

static void on_timer(uv_timer_t *timer)
{
    struct hr_connection *connection = timer->data;
    struct hr_codec_connection *coded = connection->coded;
    coded->timer_is_for = 0;
    coded->channel.now = hr_clock_now(connection->all->config.clock);
    if (is_alive(connection) && coded->channel.wake_at != 0 && coded->channel.wake_at <= coded->channel.now.steady) {
        coded->channel.wake_at = 0;
        coded->codec->timer(coded->state);
        (void)run_submitted(connection);
    }
    hr_connection_make_due(connection);
}

static void set_timer(struct hr_codec_connection *coded)
{
    hr_ns wake_at = coded->channel.wake_at, now = coded->channel.now.steady;
    if (wake_at == coded->timer_is_for) {
        return;
    }
    coded->timer_is_for = wake_at;
    if (wake_at == 0) {
        (void)uv_timer_stop(&coded->timer); /* neither call can fail */
    } else {
        (void)uv_timer_start(&coded->timer, on_timer, wake_at > now ? (uint64_t)hr_ms_ceil(wake_at - now) : 1, 0);
    }
}

static void flush(struct hr_connection *connection)
{
    struct hr_codec_connection *coded = connection->coded;
    bool can_send = connection->tls == NULL || hr_tls_state(connection->tls) != HR_TLS_HANDSHAKING;
    if (coded->codec->flush != NULL && is_alive(connection) && can_send) {
        coded->codec->flush(coded->state);
        (void)run_submitted(connection);
    }
}

/* Returns whether a request has arrived since the last call. */
static bool count_requests(struct hr_connection *connection)
{
    struct hr_connections *all = connection->all;
    struct hr_codec_connection *coded = connection->coded;
    uint64_t count = coded->channel.requests - coded->requests;
    coded->requests = coded->channel.requests;
    all->stats.doors[connection->door].requests += count;
    if (count > 0 && connection->door == HR_DOOR_OPERATOR) {
        hr_link_remove(&connection->evictable);
        hr_link_append(&all->operators, &connection->evictable);
    } else if (count > 0 && all->config.doors->tokens == NULL) {
        hr_link_remove(&connection->evictable);
    }
    return count > 0;
}

/* A request must be complete HR_PARTIAL_NS_MAX after its first byte, unless this node has paused the connection. */
static void watch_request(struct hr_connection *connection, bool has_progress)
{
    const struct hr_channel *channel = &connection->coded->channel;
    if (connection->is_choked) {
        return; /* the deadline for unread answers applies instead */
    }
    if (connection->is_paused || (connection->kept_bytes == 0 && !channel->is_partial)) {
        hr_link_remove(&connection->partial);
    } else if (has_progress || hr_link_is_alone(&connection->partial)) {
        hr_connection_set_deadline(connection, channel->now.steady);
    }
}

static void end_now(struct hr_connection *connection)
{
    connection->all->stats.closed_broken += connection->coded->channel.is_broken;
    if (connection->state == HR_CONNECTION_SERVING) {
        hr_connection_end(connection, connection->coded->channel.now.steady);
    }
}

/* --- events --- */

/* Returns how many bytes the codec consumed. */
static size_t read_requests(struct hr_connection *connection, struct hr_span arrived, uint32_t *answered)
{
    struct hr_codec_connection *coded = connection->coded;
    size_t used = 0;
    bool goes_on = hr_connection_may_go_on(connection);
    while (goes_on && used < arrived.bytes && has_room(&coded->channel)) {
        size_t bytes = coded->codec->read(coded->state, (struct hr_span){arrived.at + used, arrived.bytes - used});
        uint32_t count = run_submitted(connection);
        used += bytes;
        *answered += count;
        goes_on = bytes > 0 || count > 0;
    }
    return used;
}

void hr_codec_connection_read(struct hr_connection *connection, struct hr_span arrived, struct hr_now now)
{
    struct hr_codec_connection *coded = connection->coded;
    uint32_t answered = 0;
    coded->channel.now = now;
    size_t used = read_requests(connection, arrived, &answered);
    flush(connection);
    hr_connection_send_or_wait(connection);
    hr_connections_note_latency(connection->all, now.steady, answered);
    bool has_progress = connection->state == HR_CONNECTION_SERVING && count_requests(connection);
    if (!is_alive(connection)) {
        end_now(connection);
        return;
    }
    struct hr_span rest = {used == 0 ? arrived.at : arrived.at + used, arrived.bytes - used};
    if (rest.bytes > HR_UNCONSUMED_BYTES_MAX ||
        !hr_connection_keep(connection, &rest, arrived.at == connection->kept)) {
        connection->all->stats.closed_full++;
        hr_codec_connection_refuse(connection, HR_REFUSAL_NO_ROOM, now);
        return;
    }
    /* What is left may be whole requests, for which the codec has no room until an answer comes. */
    if (rest.bytes > 0 && (connection->session.in_flight > 0 || coded->channel.wake_at != 0)) {
        connection->is_paused = true;
    }
    set_timer(coded);
    watch_request(connection, has_progress);
    hr_connection_settle_reading(connection);
}

void hr_codec_connection_end_answer(struct hr_connection *connection, uint64_t tag, const struct hr_packer *answer)
{
    struct hr_connections *all = connection->all;
    struct hr_packer copy = {.at = all->answer_buffer, .room = answer->room, .wanted = answer->wanted};
    if (hr_packer_fits(answer)) { /* the answer is in the outbox, which the codec will overwrite */
        memcpy(copy.at, answer->at, answer->wanted);
    }
    connection->coded->channel.now = hr_clock_now(all->config.clock);
    put_answer(connection, tag, &copy);
    (void)run_submitted(connection);
    hr_connection_make_due(connection);
}

void hr_codec_connection_drain(struct hr_connection *connection, struct hr_now now)
{
    struct hr_codec_connection *coded = connection->coded;
    coded->channel.now = now;
    if (is_alive(connection)) {
        coded->codec->drain(coded->state);
        (void)run_submitted(connection);
    }
    hr_connection_make_due(connection);
}

void hr_codec_connection_refuse(struct hr_connection *connection, enum hr_door_refusal why, struct hr_now now)
{
    struct hr_codec_connection *coded = connection->coded;
    coded->channel.now = now;
    if (coded->codec->refuse != NULL && is_alive(connection)) {
        coded->codec->refuse(coded->state, why);
        (void)run_submitted(connection);
    }
    flush(connection);
    end_now(connection);
}

/* All zeros if the peer is gone already. */
static struct hr_peer_address peer_of(const struct hr_connection *connection)
{
    struct hr_peer_address peer = {{0}};
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } name = {0};
    int bytes = sizeof(name);
    (void)uv_tcp_getpeername(&connection->tcp, &name.any, &bytes);
    if (name.any.sa_family == AF_INET6) {
        memcpy(peer.bytes, &name.v6.sin6_addr, sizeof(peer.bytes));
    } else if (name.any.sa_family == AF_INET) {
        peer.bytes[10] = peer.bytes[11] = 0xff;
        memcpy(peer.bytes + 12, &name.v4.sin_addr, 4);
    }
    return peer;
}

bool hr_codec_connection_open(struct hr_connection *connection, const struct hr_codec *codec)
{
    struct hr_connections *all = connection->all;
    struct hr_codec_connection *coded = calloc(1, sizeof(*coded) + codec->state_bytes);
    if (coded == NULL) {
        return false;
    }
    coded->channel = (struct hr_channel){.ops = &channel_ops,
                                         .config = all->config.doors->config,
                                         .door = connection->door,
                                         .id = connection->id,
                                         .peer = peer_of(connection),
                                         .now = hr_clock_now(all->config.clock)};
    coded->connection = connection;
    coded->codec = codec;
    connection->coded = coded;
    if (!codec->open(coded->state, &coded->channel)) {
        all->stats.partial_bytes -= coded->reserved_bytes;
        connection->coded = NULL;
        free(coded);
        return false;
    }
    (void)uv_timer_init(all->config.loop, &coded->timer); /* it never fails */
    coded->timer.data = connection;
    all->drainable_count += hr_connection_is_drainable(connection);
    return true;
}
