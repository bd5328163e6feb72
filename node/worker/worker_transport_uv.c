#include <assert.h>
#include <fcntl.h>
#include <string.h>

#include "gossip/swim/direct_address.h"
#include "node/core/peer_wire.h"
#include "node/worker/worker_state.h"

/* A turn that has read this much is likely to be followed by another busy turn. */
#define BUSY_READ_BYTES 512

/* A turn takes this much from the inbox, about a thousand usage reports. It also takes a share of the backlog, so that
 * the inbox does not overflow when turns are long. What has come on the region's connections is not counted: a node
 * with one worker handles that at once, and heartbeats must not wait for many turns behind replication. */
#define TURN_BYTES (32U << 10)
#define BACKLOG_SHARE 32

#define CONNECT_EVERY_NS (100 * HR_NS_PER_MS)

/* Message kinds between workers, beside the core's: a sealed packet from another node, and an accepted socket. */
#define PACKET 0
#define SOCKET UINT8_MAX

static_assert(HR_PACKET_BYTES_MAX + HR_CORE_MESSAGE_BYTES_MAX <= HR_WORKER_POOL_RING_BYTES / 2 - 16,
              "a packet fits a ring");

/* Where gossip for a member goes. A packet for an address, such as a seed's, always goes there. */
static struct hr_span gossip_address(const struct hr_worker *worker, uint32_t member,
                                     char room[HR_MEMBER_ADDRESS_BYTES_MAX])
{
    const struct hr_members *members = hr_core_members(worker->config.core);
    if (worker->config.doors != NULL && worker->config.doors->config->direct_gossip) {
        return hr_direct_address(members, member, room);
    }
    return hr_span_of(members->all[member].gossip);
}

/* --- spreading connections --- */

/* The kernel spreads connections by a hash, and a client has so few that one worker often gets most of the load. */
bool hr_worker_hand_off(void *user, int fd)
{
    const struct hr_worker *worker = user;
    struct hr_worker_pool *pool = worker->config.pool;
    const uint32_t from = worker->config.number, to = hr_worker_pool_least_connected(pool, from);
    int duplicate = -1;
    if (to != from && !hr_worker_pool_is_draining(pool) &&
        hr_worker_pool_has_room(pool, from, sizeof(duplicate) + HR_CORE_MESSAGE_BYTES_MAX)) {
        duplicate = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    }
    if (duplicate < 0) {
        hr_worker_pool_count_connection(pool, from);
        return false;
    }
    const struct hr_span body = {(const char *)&duplicate, sizeof(duplicate)};
    hr_worker_pool_count_connection(pool, to);
    (void)hr_worker_pool_put(pool, from, to, SOCKET, body); /* there is room */
    hr_worker_pool_publish(pool, from);
    return true;
}

static void adopt(struct hr_worker *worker, struct hr_span body)
{
    int fd;
    hr_assert(body.bytes == sizeof(fd));
    memcpy(&fd, body.at, sizeof(fd));
    hr_connections_adopt(worker->connections, HR_DOOR_RPC, fd);
    (void)uv_async_send(&worker->wake); /* the socket is polled only once the loop has run again */
}

void hr_worker_report_connections(const struct hr_worker *worker)
{
    const struct hr_connections_stats *stats = hr_connections_stats(worker->connections);
    const uint64_t given = stats->doors[HR_DOOR_RPC].total + stats->doors[HR_DOOR_RPC].refused - stats->refused_guests;
    const uint64_t open_max = worker->config.connections_max, open = hr_connections_clients(stats);
    const uint64_t room = open < open_max ? open_max - open : 0; /* all doors share it */
    hr_worker_pool_report_connections(worker->config.pool, worker->config.number,
                                      given - stats->doors[HR_DOOR_RPC].open, given + room);
}

/* --- receiving --- */

/* Runs on an nng thread. */
static void on_gossip(void *user, struct hr_span packet)
{
    struct hr_worker *worker = user;
    if (hr_inbox_put(worker->inbox, packet)) {
        (void)uv_async_send(&worker->wake); /* fails only for a non-async handle */
    }
}

/* Two nodes use one of their two connections in both directions (peer_uv.h). A SWIM message does not prove who owns a
 * connection: it may be a replay, and the envelope accepts some replayed SWIM messages. */
static bool uses_connection_of(const struct hr_worker *worker, uint32_t member, struct hr_span packet)
{
    const struct hr_members *members = hr_core_members(worker->config.core);
    uint64_t to;
    enum hr_peer_message_kind kind;
    return members->all[member].id < members->all[members->self].id && hr_envelope_peek(packet, &to, &kind) &&
           kind != HR_PEER_MESSAGE_SWIM;
}

/* Returns the sender, like hr_core_receive. `inbound`: the connection it came on, if the sender reads it, or 0. */
static uint32_t receive(struct hr_worker *worker, uint64_t inbound, struct hr_span packet, struct hr_now now)
{
    uint32_t from = hr_core_receive(worker->config.core, packet, now);
    if (from != HR_MEMBER_NONE && worker->peers != NULL) {
        if (inbound == 0 || !uses_connection_of(worker, from, packet)) {
            inbound = 0;
        }
        hr_peers_heard(worker->peers, from, inbound, now);
    }
    return from;
}

/* Delivers a packet to the right worker, since another node's connection may have landed on any. A node-wide packet
 * waits in the inbox for a pause. Unverified packets never take the ring space that the workers' own messages need. */
static void pass_on(struct hr_worker *worker, uint64_t inbound, struct hr_span packet, struct hr_now now)
{
    struct hr_worker_pool *pool = worker->config.pool;
    uint32_t number = worker->config.number;
    bool is_node_wide;
    uint32_t to = hr_core_worker_for(worker->config.core, packet, &is_node_wide);
    if (to != number) {
        bool is_put = hr_worker_pool_has_room(pool, number, packet.bytes + HR_CORE_MESSAGE_BYTES_MAX) &&
                      hr_worker_pool_put(pool, number, to, PACKET, packet);
        worker->dropped += !is_put;
    } else if (is_node_wide) {
        (void)hr_inbox_put(worker->inbox, packet);
        worker->inbox_peer_bytes += packet.bytes;
        worker->is_woken = true; /* so that this turn handles it */
    } else {
        (void)receive(worker, inbound, packet, now);
    }
}

bool hr_worker_on_peer(void *user, uint64_t inbound, struct hr_span params, struct hr_now now)
{
    struct hr_worker *worker = user;
    struct hr_span packet;
    if (hr_unpack_peer(params, &packet) != HR_OK) {
        return hr_unpack_peer_listens(params);
    }
    if (worker->config.pool == NULL) {
        (void)receive(worker, inbound, packet, now);
    } else {
        pass_on(worker, inbound, packet, now);
    }
    return false;
}

bool hr_worker_is_sealed(void *user, struct hr_span params)
{
    const struct hr_worker *worker = user;
    struct hr_span packet;
    return hr_unpack_peer(params, &packet) == HR_OK && hr_core_is_sealed(worker->config.core, packet);
}

/* hr_worker_on_peer for a connection that this worker has opened. */
static void on_peer_back(void *user, struct hr_span params)
{
    struct hr_worker *worker = user;
    if (worker->config.pool != NULL) {
        hr_worker_pool_enter(worker->config.pool, worker->config.number);
    }
    if (worker->phase < HR_WORKER_SAVING) { /* nothing is read from SAVING on */
        (void)hr_worker_on_peer(worker, 0, params, hr_clock_now(worker->config.clock));
    }
}

/* Reports only members that are alive: one that sends but does not answer may be unable to receive from this node. */
static void note_heard(struct hr_worker *worker, uint32_t from)
{
    const struct hr_members *members = hr_core_members(worker->config.core);
    if (from != HR_MEMBER_NONE && worker->gossip != NULL && members->all[from].state == HR_MEMBER_ALIVE) {
        char room[HR_MEMBER_ADDRESS_BYTES_MAX];
        hr_gossip_heard(worker->gossip, gossip_address(worker, from, room));
    }
}

void hr_worker_take_packets(struct hr_worker *worker, struct hr_now now)
{
    struct hr_span packet;
    const size_t turn_bytes = TURN_BYTES + worker->inbox_peer_bytes;
    size_t taken = 0;
    worker->inbox_peer_bytes = 0;
    while (worker->inbox != NULL && hr_inbox_next(worker->inbox, &packet)) {
        note_heard(worker, receive(worker, 0, packet, now));
        taken += packet.bytes;
        if (taken >= turn_bytes + hr_inbox_backlog(worker->inbox) / BACKLOG_SHARE) {
            (void)uv_async_send(&worker->wake); /* fails only for a non-async handle */
            break;
        }
    }
}

/* Reads the clock after each message has arrived, so that `now` is never before the message's timestamp. */
struct hr_now hr_worker_take_messages(struct hr_worker *worker, struct hr_now now)
{
    uint32_t from;
    uint8_t kind;
    struct hr_span body;
    while (worker->config.pool != NULL &&
           hr_worker_pool_next(worker->config.pool, worker->config.number, &from, &kind, &body)) {
        now = hr_clock_now(worker->config.clock);
        if (kind == PACKET) {
            pass_on(worker, 0, body, now);
        } else if (kind == SOCKET) {
            adopt(worker, body);
        } else {
            hr_core_receive_message(worker->config.core, from, (enum hr_peer_message_kind)kind, body, now);
        }
    }
    return now;
}

/* --- sending --- */

static const struct hr_tls_context *tls_for(void *user)
{
    const struct hr_worker *worker = user;
    return worker->config.doors->node_client;
}

/* A node that starts sends marks for all its partitions at once, which takes seconds between regions. */
static bool is_bulk(const struct hr_worker *worker, const struct hr_packet *packet)
{
    const struct hr_members *members = hr_core_members(worker->config.core);
    return hr_detour_carried_kind(packet->bytes) == HR_PEER_MESSAGE_MARKS && packet->member < members->count &&
           strcmp(members->all[packet->member].region, members->all[members->self].region) != 0;
}

static void send_gossip(struct hr_worker *worker, const struct hr_packet *packet)
{
    char room[HR_MEMBER_ADDRESS_BYTES_MAX];
    const struct hr_span address =
        packet->member == HR_MEMBER_NONE ? packet->address : gossip_address(worker, packet->member, room);
    if (is_bulk(worker, packet)) {
        (void)hr_gossip_send_bulk(worker->gossip, address, packet->bytes);
    } else {
        (void)hr_gossip_send(worker->gossip, address, packet->bytes);
    }
}

/* A transport drops and counts what it cannot send. */
static void send_packet(struct hr_worker *worker, const struct hr_packet *packet, struct hr_now now)
{
    if (packet->is_inside) {
        (void)hr_worker_pool_put(worker->config.pool, worker->config.number, packet->member, (uint8_t)packet->kind,
                                 packet->bytes); /* the caller checked for room */
    } else if (packet->channel == HR_CHANNEL_PEER) {
        (void)hr_peers_put(worker->peers, packet->member, packet->address, packet->bytes, now);
    } else if (worker->gossip != NULL) {
        send_gossip(worker, packet);
    }
}

static bool has_tls(const struct hr_worker *worker)
{
    const struct hr_doors *doors = worker->config.doors;
    return doors != NULL && doors->node_client != NULL && doors->config->tls_mode != HR_CLUSTER_TLS_ACCEPT;
}

/* A TLS handshake may take longer than cluster.call_deadline, so no request should have to wait for one. */
static void preconnect(struct hr_worker *worker, struct hr_now now)
{
    const struct hr_members *members = hr_core_members(worker->config.core);
    worker->connect_at = has_tls(worker) ? now.steady + CONNECT_EVERY_NS : INT64_MAX;
    for (uint32_t i = 0; has_tls(worker) && worker->phase == HR_WORKER_SERVING && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (i != members->self && member->state == HR_MEMBER_ALIVE &&
            strcmp(member->region, members->all[members->self].region) == 0) {
            hr_peers_connect(worker->peers, i, hr_span_of(member->rpc), now);
        }
    }
}

static void send_packets(struct hr_worker *worker, struct hr_now now)
{
    struct hr_worker_pool *pool = worker->config.pool;
    uint32_t number = worker->config.number;
    struct hr_packet packet;
    worker->is_stalled = true;
    while (worker->is_stalled && (pool == NULL || hr_worker_pool_has_room(pool, number, HR_CORE_MESSAGE_BYTES_MAX))) {
        worker->is_stalled = hr_core_next_packet(worker->config.core, now, &packet);
        if (worker->is_stalled) {
            send_packet(worker, &packet, now);
        }
    }
    if (worker->peers != NULL) {
        hr_peers_turn(worker->peers, now);
    }
    if (worker->peers != NULL && now.steady >= worker->connect_at) {
        preconnect(worker, now);
    }
    if (pool != NULL) {
        hr_worker_pool_publish(pool, number);
    }
}

/* The last messages are sent in the turn in which FLUSHING begins. */
void hr_worker_write_out(struct hr_worker *worker, struct hr_now now)
{
    if (worker->is_silent || (worker->config.pool == NULL && worker->peers == NULL)) {
        return;
    }
    send_packets(worker, now);
    if (worker->config.pool != NULL && worker->phase >= HR_WORKER_FLUSHING) {
        worker->is_silent = true;
        hr_worker_pool_reach(worker->config.pool, HR_WORKER_POOL_SILENT);
    }
}

/* A write to another node costs more than a decision. So while turns read a lot, outgoing packets wait to be sent
 * together with the next turn's. Under light load they are sent at once. A full turn also sends them at once: the next
 * is likely to be as long, and on a shared processor it may begin many milliseconds later. */
bool hr_worker_may_hold_packets(struct hr_worker *worker, hr_ns now)
{
    uint64_t bytes_in = hr_connections_stats(worker->connections)->bytes_in;
    bytes_in += worker->peers != NULL ? hr_peers_stats(worker->peers)->bytes_in : 0;
    bool is_busy =
        bytes_in - worker->bytes_in >= BUSY_READ_BYTES && worker->peers != NULL && worker->phase == HR_WORKER_SERVING;
    worker->bytes_in = bytes_in;
    const bool has_time = worker->held_since == 0 || now - worker->held_since < HR_PACKETS_HELD_NS_MAX;
    if (is_busy && has_time && !hr_connections_was_turn_full(worker->connections)) {
        if (worker->held_since == 0) {
            worker->held_since = now;
        }
        return true;
    }
    worker->held_since = 0;
    return false;
}

/* --- opening, closing and counting --- */

void hr_worker_close_transports(struct hr_worker *worker)
{
    hr_gossip_leave(worker->gossip);
    worker->gossip = NULL;
    if (worker->peers != NULL) {
        hr_peers_close(worker->peers);
    }
}

bool hr_worker_open_transports(struct hr_worker *worker, struct hr_problem *problem)
{
    struct hr_gossip_config gossip = worker->config.gossip;
    struct hr_gossip_problem why = {"out of memory"};
    const struct hr_peers_config peers = {.loop = worker->config.loop,
                                          .clock = worker->config.clock,
                                          .peers_max = HR_MEMBERS_MAX,
                                          .connections = worker->connections,
                                          .take = on_peer_back,
                                          .user = worker,
                                          .tls = has_tls(worker) ? tls_for : NULL};
    worker->peers = worker->config.has_peers ? hr_peers_new(&peers) : NULL;
    if (gossip.listen == NULL) {
        hr_problem_what(problem, "%s", why.what);
        hr_problem_where(problem, "node.workers");
        return worker->peers != NULL || !worker->config.has_peers;
    }
    gossip.take = on_gossip;
    gossip.user = worker;
    if (worker->peers != NULL) {
        worker->gossip = hr_gossip_open(&gossip, &why);
    }
    if (worker->gossip == NULL) {
        hr_problem_what(problem, "%s", why.what);
        hr_problem_where(problem, "listen.gossip %s", gossip.listen);
    }
    return worker->gossip != NULL;
}

struct hr_worker_traffic hr_worker_traffic(const struct hr_worker *worker)
{
    struct hr_worker_traffic traffic = {.dropped = worker->dropped};
    if (worker->gossip != NULL) {
        struct hr_gossip_counts gossip = hr_gossip_counts(worker->gossip);
        traffic.gossip_sent = gossip.sent;
        traffic.gossip_received = gossip.received;
        traffic.tls_failures = gossip.tls_failures;
        memcpy(traffic.tls_faults, gossip.tls_faults, sizeof(traffic.tls_faults));
        traffic.dropped += gossip.dropped + gossip.unreachable;
    }
    if (worker->peers != NULL) {
        const struct hr_peers_stats *peers = hr_peers_stats(worker->peers);
        traffic.peer_sent = peers->packets;
        traffic.dropped += peers->dropped;
    }
    if (worker->inbox != NULL) {
        traffic.dropped += hr_inbox_dropped(worker->inbox);
    }
    return traffic;
}
