#include "clients/c/failover.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "clients/c/clock.h"
#include "clients/c/request_msgpack.h"

#define ATTEMPT_MS_MAX 500 /* by default */
#define PAUSE_MS_FIRST 10
#define PAUSE_MS_MAX 200
#define ROUNDS_MAX 2 /* of failed connections: behind one address may be a load balancer */
#define AWAY_MS 30000
#define AVOID_MS 5000
#define DEGRADED_STAY_MS 100
#define PLACEMENT_MS_MAX 50
#define DIRECT_MS_MAX 200 /* twice as long as an owner waits for another */

enum outcome {
    ANSWERED,
    REFUSED,  /* with the node's error */
    NOT_SENT, /* there is no connection */
    LOST,     /* it was sent, and no answer came */
};

/* A probe is short until some node shows that it is back. */
static int64_t timeout_of(const struct hrc_call *call)
{
    return call->probe_ms > 0 && !call->was_answered ? hrc_min(call->probe_ms, call->timeout_ms) : call->timeout_ms;
}

static int64_t left_ms_of(const struct hrc_call *call)
{
    return timeout_of(call) - call->waited_ms;
}

/* --- one attempt --- */

static struct hrc_connection *connection_to(struct headroom *client, unsigned node)
{
    return node == hrc_nodes_index(&client->nodes) ? &client->connection : &client->owners.all[node].connection;
}

static enum outcome exchange(struct headroom *client, struct hrc_connection *connection, const char *method,
                             struct headroom_bytes params, int64_t deadline_ms, struct headroom_bytes *ret_result)
{
    struct headroom_bytes message;
    hrc_encode_request(&client->request, ++client->msgid, method, params);
    if (client->request.is_short) {
        (void)hrc_fail_memory(&client->error);
        return NOT_SENT;
    }
    if (!hrc_connection_send(connection, hrc_buffer_bytes(&client->request), deadline_ms, &client->error)) {
        return LOST;
    }
    while (hrc_connection_receive(connection, deadline_ms, &message, &client->error)) {
        switch (hrc_decode_message(client->arena, message, client->msgid, ret_result, &client->error)) {
        case HRC_MESSAGE_RESULT:
            return ANSWERED;
        case HRC_MESSAGE_REFUSAL:
            return REFUSED;
        case HRC_MESSAGE_INVALID:
            (void)hrc_fail(&client->error, HEADROOM_BAD_ANSWER, HRC_NOT_A_NODE);
            return LOST;
        case HRC_MESSAGE_OTHER: /* a server that never stops sending must not stop the clock */
            connection->clock_ms++;
            break;
        }
    }
    return LOST;
}

/* A node of the first release has no tokens, and does not know the method. */
static enum outcome log_in(struct headroom *client, struct hrc_connection *connection, int64_t deadline_ms)
{
    struct headroom_bytes result;
    enum outcome outcome = exchange(client, connection, "auth", hrc_buffer_bytes(&client->login), deadline_ms, &result);
    if (outcome == ANSWERED || (outcome == REFUSED && client->error.status == HEADROOM_UNIMPLEMENTED)) {
        return ANSWERED;
    }
    hrc_connection_abort(connection);
    return outcome == REFUSED ? REFUSED : NOT_SENT;
}

static enum outcome ensure_connection(struct headroom *client, unsigned node, int64_t deadline_ms)
{
    struct hrc_connection *connection = connection_to(client, node);
    union hrc_address address;
    if (hrc_connection_is_usable(connection)) {
        return ANSWERED;
    }
    hrc_connection_close(connection);
    bool is_resolved = hrc_nodes_resolve(&client->nodes, node, deadline_ms, &address, &client->error);
    connection->clock_ms = hrc_min(hrc_now_ms(), is_resolved ? (connection->clock_ms + deadline_ms) / 2 : deadline_ms);
    if (!is_resolved ||
        !hrc_connection_open(connection, &address, client->nodes.all[node].host.name, deadline_ms, &client->error)) {
        return NOT_SENT;
    }
    return client->login.size > 0 ? log_in(client, connection, deadline_ms) : ANSWERED;
}

static enum outcome attempt(struct headroom *client, struct hrc_call *call, unsigned node, int64_t ms_max)
{
    struct hrc_connection *connection = connection_to(client, node);
    const int64_t began_ms = connection->clock_ms = hrc_now_ms();
    int64_t deadline_ms = began_ms + hrc_min(hrc_min(call->attempt_ms, ms_max), left_ms_of(call));
    enum outcome outcome = ensure_connection(client, node, deadline_ms);
    if (outcome == ANSWERED && call->method != NULL) {
        if (call->delivery == HRC_ONCE) {
            deadline_ms = began_ms + left_ms_of(call);
        }
        outcome = exchange(client, connection, call->method, call->params, deadline_ms, &call->result);
    }
    call->waited_ms += connection->clock_ms - began_ms;
    return outcome;
}

static void note_outcome(const struct headroom *client, struct hrc_call *call, enum outcome outcome)
{
    call->was_answered |= outcome == ANSWERED || outcome == REFUSED;
    call->is_in_doubt |= outcome == LOST || (outcome != ANSWERED && client->error.status == HEADROOM_DEADLINE_EXCEEDED);
}

/* --- direct routing --- */

/* One short attempt, which leaves the current node as it is. */
static enum outcome attempt_at(struct headroom *client, struct hrc_call *call, const struct hrc_owner *owner,
                               int64_t ms_max)
{
    unsigned node = (unsigned)(owner - client->owners.all);
    enum outcome outcome = attempt(client, call, node, ms_max);
    if (outcome == NOT_SENT || outcome == LOST) {
        hrc_connection_abort(connection_to(client, node));
        /* An owner has just fallen silent, so a degraded answer must not cause a failover to it. */
        if (client->error.status == HEADROOM_TIMEOUT && owner->placement.region != NULL) {
            client->stays_until_ms = hrc_now_ms() + AVOID_MS;
        }
    }
    return outcome;
}

static void ask_placement(struct headroom *client, struct hrc_call *check)
{
    struct hrc_owner *owner = hrc_owners_next_to_ask(&client->owners, check->started_ms);
    if (owner != NULL) {
        struct hrc_call call = {.method = "placement",
                                .started_ms = check->started_ms,
                                .timeout_ms = check->timeout_ms / 4,
                                .attempt_ms = check->attempt_ms};
        /* A late connection is dropped, so the wait must cover a busy node's handshake. */
        int64_t ms_max = client->connection.tls != NULL ? DIRECT_MS_MAX : PLACEMENT_MS_MAX;
        bool is_answered = attempt_at(client, &call, owner, ms_max) == ANSWERED;
        check->waited_ms += call.waited_ms;
        hrc_owner_learn(owner, is_answered ? HEADROOM_OK : client->error.status, call.result);
    }
}

/* False: the current node is to be asked. It repeats an error that is the request's own. */
static bool try_owner(struct headroom *client, struct hrc_call *call)
{
    if (call->routed == NULL || call->probe_ms > 0 || call->delivery != HRC_REPEATABLE || client->owners.count == 0) {
        return false;
    }
    ask_placement(client, call);
    struct hrc_owner *owner = hrc_owners_find(&client->owners, hrc_nodes_index(&client->nodes), call->routed);
    if (owner == NULL) {
        return false;
    }
    enum outcome outcome = attempt_at(client, call, owner, hrc_min(DIRECT_MS_MAX, call->timeout_ms / 4));
    enum headroom_status status = client->error.status;
    note_outcome(client, call, outcome);
    if (outcome == ANSWERED) {
        call->owner = owner;
    } else if (status != HEADROOM_INVALID_ARGUMENT && status != HEADROOM_NOT_FOUND &&
               status != HEADROOM_RESOURCE_EXHAUSTED) {
        hrc_owner_forget(owner);
    }
    return outcome == ANSWERED;
}

/* --- between attempts --- */

static void move_on(struct headroom *client)
{
    hrc_connection_abort(&client->connection);
    if (client->owners.count > 0) {
        hrc_owner_forget(&client->owners.all[hrc_nodes_index(&client->nodes)]);
    }
    hrc_nodes_advance(&client->nodes);
    client->home_at_ms = hrc_now_ms() + AWAY_MS;
}

static void swap_with_direct_connection(struct headroom *client)
{
    struct hrc_connection *direct = &client->owners.all[hrc_nodes_index(&client->nodes)].connection;
    const struct hrc_connection current = client->connection;
    client->connection = *direct;
    *direct = current;
}

/* For a node that still answers. Its connection stays for direct requests, and that of the next node is taken over.
 * Otherwise each step would cost a TLS handshake, in all clients at once, while the region is in trouble. */
static void move_on_connected(struct headroom *client)
{
    swap_with_direct_connection(client);
    hrc_connection_close(&client->connection); /* no reset: it may be a parent process's */
    move_on(client);
    swap_with_direct_connection(client);
}

/* Not while a node is known to be silent: it may be the next one, and the cause of the degraded answer. */
void hrc_leave_degraded(struct headroom *client)
{
    const int64_t now_ms = hrc_now_ms();
    const unsigned stops = hrc_nodes_stops(&client->nodes);
    if (now_ms < client->stays_until_ms || now_ms < client->silent_until_ms || stops <= 1) {
        return;
    }
    client->stays_until_ms = now_ms + DEGRADED_STAY_MS;
    if (client->owners.count == stops) { /* there is a direct connection for each address */
        move_on_connected(client);
    } else {
        move_on(client);
    }
}

/* Only with a request that can be repeated, in case the home node is still silent. */
static void return_home_if_due(struct headroom *client, const struct hrc_call *call)
{
    const struct hrc_place home = {0};
    if (call->delivery == HRC_REPEATABLE && !hrc_place_equal(client->nodes.place, home) &&
        call->started_ms >= client->home_at_ms) {
        hrc_connection_close(&client->connection);
        client->nodes.place = home;
    }
}

/* What one call has been through. */
struct retries {
    unsigned failed_connections; /* in a row */
    int64_t pause_ms;
};

/* The node did not answer. True: try the next. */
static bool recover_from_failure(struct headroom *client, struct hrc_call *call, struct retries *retries)
{
    if (client->error.status == HEADROOM_TIMEOUT) {
        client->silent = client->nodes.place;
        client->silent_until_ms = hrc_now_ms() + AVOID_MS;
        call->attempt_ms = hrc_min(2 * call->attempt_ms, call->timeout_ms);
        retries->failed_connections = 0;
    } else {
        retries->failed_connections++;
    }
    move_on(client);
    return retries->failed_connections < ROUNDS_MAX * hrc_nodes_stops(&client->nodes);
}

/* The node answered with an error. True: try again, as during a failover. A silent node is passed over: it is probably
 * the owner that this one could not reach. */
static bool recover_from_refusal(struct headroom *client, struct hrc_call *call, struct retries *retries)
{
    enum headroom_status status = client->error.status;
    const struct timespec until = hrc_timespec(hrc_now_ms() + retries->pause_ms);
    if (call->delivery != HRC_REPEATABLE || (status != HEADROOM_UNAVAILABLE && status != HEADROOM_DEADLINE_EXCEEDED) ||
        2 * retries->pause_ms >= left_ms_of(call)) {
        return false;
    }
    move_on(client);
    if (hrc_now_ms() < client->silent_until_ms && hrc_place_equal(client->nodes.place, client->silent)) {
        move_on(client);
    }
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL) == EINTR) {
    }
    call->waited_ms += retries->pause_ms;
    *retries = (struct retries){.pause_ms = hrc_min(2 * retries->pause_ms, PAUSE_MS_MAX)};
    return true;
}

/* A call that may have run is sent again only while its id is remembered, which is a matter of real time. */
static bool has_time_left(const struct hrc_call *call)
{
    int64_t resend_ms = hrc_min(call->timeout_ms + HRC_ID_TTL_MARGIN_MS / 2, HRC_RESEND_MS_MAX);
    return left_ms_of(call) > 0 && (!call->is_in_doubt || hrc_now_ms() - call->started_ms < resend_ms);
}

static bool give_up(struct headroom *client, const struct hrc_call *call)
{
    struct hrc_error *error = &client->error;
    if (error->status == HEADROOM_TIMEOUT) {
        int64_t timeout_ms = timeout_of(call);
        bool is_seconds = timeout_ms % 1000 == 0;
        size_t used = strlen(error->text);
        (void)snprintf(error->text + used, sizeof(error->text) - used, " within %lld%s",
                       (long long)(is_seconds ? timeout_ms / 1000 : timeout_ms), is_seconds ? "s" : "ms");
    }
    hrc_error_locate(error, client->node);
    return false;
}

struct hrc_call hrc_call_begin(const struct headroom *client, const char *method, int64_t default_timeout_ms)
{
    int64_t timeout_ms = client->timeout_ms > 0 ? client->timeout_ms : default_timeout_ms;
    int64_t attempt_ms = hrc_min((timeout_ms + 1) / 2, ATTEMPT_MS_MAX);
    return (struct hrc_call){.method = method,
                             .delivery = HRC_REPEATABLE,
                             .started_ms = hrc_now_ms(),
                             .timeout_ms = timeout_ms,
                             .attempt_ms = client->attempt_timeout_ms > 0 ? client->attempt_timeout_ms : attempt_ms};
}

static bool run_with_failover(struct headroom *client, struct hrc_call *call)
{
    struct retries retries = {.pause_ms = PAUSE_MS_FIRST};
    bool may_retry = true;
    return_home_if_due(client, call);
    if (try_owner(client, call)) {
        hrc_error_clear(&client->error);
        return true;
    }
    do {
        client->node = hrc_nodes_current(&client->nodes)->text;
        enum outcome outcome = attempt(client, call, hrc_nodes_index(&client->nodes), INT64_MAX);
        note_outcome(client, call, outcome);
        if (outcome == ANSWERED) {
            hrc_error_clear(&client->error);
            return true;
        }
        if (outcome == REFUSED) {
            may_retry = recover_from_refusal(client, call, &retries);
        } else {
            may_retry = recover_from_failure(client, call, &retries) &&
                        (outcome == NOT_SENT || call->delivery == HRC_REPEATABLE);
        }
    } while (may_retry && has_time_left(call));
    return give_up(client, call);
}

/* A circuit breaker: after a call has timed out without any answer, all calls fail at once, except for one short probe
 * a second. Otherwise an outage would stall every request of the application for the whole timeout. */
bool hrc_call_run(struct headroom *client, struct hrc_call *call)
{
    if (call->method == NULL) { /* the kernel accepts connections for a node that has stalled */
        return run_with_failover(client, call);
    }
    if (call->started_ms < client->probe_at_ms) {
        return hrc_fail(&client->error, HEADROOM_TIMEOUT, "no node answered a moment ago (%s)", client->node);
    }
    bool is_probe = client->probe_at_ms != 0;
    call->probe_ms = is_probe && call->delivery != HRC_ONCE ? call->attempt_ms : 0;
    bool is_done = run_with_failover(client, call);
    /* A call that is sent once has tried one node only, so it cannot open the breaker. */
    bool is_outage = client->error.status == HEADROOM_TIMEOUT && !call->was_answered &&
                     (is_probe || call->delivery == HRC_REPEATABLE);
    client->probe_at_ms = is_outage ? hrc_now_ms() + HRC_PROBE_INTERVAL_MS : 0;
    return is_done;
}
