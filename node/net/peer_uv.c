#include "node/net/peer_uv.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/transport/resolver.h"
#include "node/core/peer_wire.h"
#include "node/text/address_text.h"

#define QUEUE_BYTES_FIRST (4U << 10)
#define QUEUE_BYTES_KEPT (256U << 10) /* a larger queue is freed when it is empty */
#define READ_BYTES (16U << 10)
#define HANDSHAKE_DOUBLINGS_MAX 3U
#define NAME_CHECK_NS (100 * HR_NS_PER_MS) /* the resolver's cache has a lock, so not for each packet */

enum state { IDLE, CONNECTING, OPEN, CLOSING };

/* A buffer of consecutive notifications. */
struct queue {
    char *at;
    size_t bytes, room;
    uint32_t packets;
};

struct peer {
    struct hr_peers *all;
    uint32_t member;
    enum state state;
    bool is_due;       /* listed in hr_peers.due */
    bool was_rejected; /* the last connection failed in TLS: being heard does not shorten the pause */
    bool is_writing;   /* libuv is sending `writing` */
    hr_ns since;       /* CONNECTING: begun; OPEN: the last write began */
    hr_ns retry_at, pause;
    hr_ns waits_since; /* when `waiting` last ceased to be empty */
    uint32_t tries;
    uint32_t slow_handshakes; /* that have timed out since a connection last opened */
    char address[HR_ADDRESS_TEXT_BYTES];
    struct hr_address parsed;
    char dialled[HR_RESOLVER_ADDRESS_BYTES]; /* the numeric host of its own connection */
    hr_ns name_check_at;
    struct queue waiting, writing, arrived;
    struct hr_session session; /* decodes `arrived` */
    uint64_t inbound;          /* a connection that the member has opened, and listens to; 0: there is none */
    struct hr_tls *tls;        /* of its own connection; NULL: cleartext */
    uv_tcp_t tcp;
    uv_connect_t connect;
    uv_write_t write;
};

struct hr_peers {
    struct hr_peers_config config;
    struct hr_peers_stats stats;
    struct peer **all; /* by member; NULL: nothing was ever put for it */
    uint32_t *due;     /* members */
    uint32_t due_count;
    uint32_t busy; /* libuv handles that are not closed yet */
    bool is_closed;
    char ciphertext[READ_BYTES];
};

/* --- queues --- */

static void queue_clear(struct queue *queue)
{
    queue->bytes = 0;
    queue->packets = 0;
    if (queue->room > QUEUE_BYTES_KEPT) {
        free(queue->at);
        *queue = (struct queue){.at = NULL};
    }
}

static bool queue_grow(struct queue *queue, size_t bytes)
{
    size_t room = queue->room == 0 ? QUEUE_BYTES_FIRST : queue->room;
    while (room < bytes) {
        room *= 2;
    }
    char *at = room == queue->room ? queue->at : realloc(queue->at, room);
    if (at == NULL) {
        return false;
    }
    queue->at = at;
    queue->room = room;
    return true;
}

static bool queue_put(struct queue *queue, struct hr_span packet)
{
    size_t bytes = queue->bytes + HR_PEER_HEAD_BYTES + packet.bytes;
    if (packet.bytes > HR_PEER_PACKET_BYTES_MAX || bytes > HR_PEER_QUEUE_BYTES_MAX || !queue_grow(queue, bytes)) {
        return false;
    }
    struct hr_packer packer = {.at = queue->at + queue->bytes, .room = bytes - queue->bytes};
    hr_pack_peer(&packer, packet);
    queue->bytes += packer.wanted;
    queue->packets++;
    return true;
}

static void drop_waiting(struct peer *peer)
{
    peer->all->stats.dropped += peer->waiting.packets;
    queue_clear(&peer->waiting);
}

/* Removes the first `bytes` bytes. */
static void queue_drop(struct queue *queue, size_t bytes)
{
    queue->bytes -= bytes;
    if (queue->bytes == 0) {
        queue_clear(queue);
    } else if (bytes > 0) {
        memmove(queue->at, queue->at + bytes, queue->bytes);
    }
}

/* --- the end of a connection --- */

static hr_ns now_of(const struct peer *peer)
{
    return hr_clock_now(peer->all->config.clock).steady;
}

static void make_due(struct peer *peer)
{
    if (!peer->is_due) {
        peer->is_due = true;
        peer->all->due[peer->all->due_count++] = peer->member;
    }
}

static void on_closed(uv_handle_t *handle)
{
    struct peer *peer = handle->data;
    peer->state = IDLE;
    hr_tls_free(peer->tls);
    peer->tls = NULL;
    peer->is_writing = false; /* libuv has called on_written by now */
    peer->all->busy--;
    make_due(peer); /* waiting packets use the next connection */
}

static void close_tcp(struct peer *peer)
{
    peer->all->stats.open -= peer->state == OPEN;
    peer->state = CLOSING;
    uv_close((uv_handle_t *)&peer->tcp, on_closed);
}

/* Backs off exponentially. After a TLS failure, the pause is the longest at once. */
static void pause_after_failure(struct peer *peer)
{
    hr_ns pause = peer->pause == 0 ? HR_PEER_PAUSE_NS_MIN : 2 * peer->pause;
    peer->was_rejected = peer->tls != NULL && hr_tls_state(peer->tls) == HR_TLS_FAILED;
    peer->pause = pause < HR_PEER_PAUSE_NS_MAX && !peer->was_rejected ? pause : HR_PEER_PAUSE_NS_MAX;
    peer->retry_at = now_of(peer) + peer->pause;
    peer->all->stats.failures++;
}

static void fail(struct peer *peer)
{
    pause_after_failure(peer);
    close_tcp(peer);
}

/* A failure before the TCP handle exists. */
static void fail_early(struct peer *peer)
{
    pause_after_failure(peer);
    peer->state = IDLE;
    make_due(peer);
}

/* --- receiving --- */

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer)
{
    struct peer *peer = handle->data;
    struct queue *arrived = &peer->arrived;
    (void)suggested;
    if (peer->tls != NULL) {
        *ret_buffer = (uv_buf_t){.base = peer->all->ciphertext, .len = sizeof(peer->all->ciphertext)};
        return;
    }
    bool has_room = queue_grow(arrived, arrived->bytes + READ_BYTES);
    *ret_buffer = has_room ? (uv_buf_t){.base = arrived->at + arrived->bytes, .len = arrived->room - arrived->bytes}
                           : (uv_buf_t){.base = NULL, .len = 0}; /* on_read gets UV_ENOBUFS */
}

/* False: the bytes are malformed, or are not notifications. */
static bool take_arrived(struct peer *peer)
{
    const struct hr_peers_config *config = &peer->all->config;
    struct hr_session_event event;
    size_t used = 0;
    do {
        hr_session_next(&peer->session, (struct hr_span){peer->arrived.at + used, peer->arrived.bytes - used}, &event);
        used += event.consumed;
        if (event.kind == HR_SESSION_NOTIFICATION && event.method == HR_METHOD_PEER) {
            config->take(config->user, event.params);
        }
    } while (event.kind == HR_SESSION_NOTIFICATION);
    queue_drop(&peer->arrived, used);
    return event.kind == HR_SESSION_MORE;
}

/* Needs no queue: a new socket's buffer has room for a handshake and a greeting. */
static bool write_whole(struct peer *peer, struct hr_span bytes)
{
    uv_os_fd_t fd;
    return bytes.bytes == 0 || (uv_fileno((uv_handle_t *)&peer->tcp, &fd) == 0 &&
                                send(fd, bytes.at, bytes.bytes, MSG_NOSIGNAL) == (ssize_t)bytes.bytes);
}

static bool write_tls_output(struct peer *peer)
{
    bool is_written = write_whole(peer, hr_tls_output(peer->tls));
    hr_tls_clear_output(peer->tls);
    return is_written;
}

static bool say_that_we_listen(struct peer *peer)
{
    char bytes[32];
    struct hr_packer packer = {.at = bytes, .room = sizeof(bytes)};
    hr_pack_peer_listens(&packer);
    return peer->tls == NULL ? write_whole(peer, hr_packer_bytes(&packer))
                             : hr_tls_encrypt(peer->tls, hr_packer_bytes(&packer)) && write_tls_output(peer);
}

static bool become_open(struct peer *peer)
{
    if (!say_that_we_listen(peer)) {
        return false;
    }
    peer->state = OPEN;
    peer->since = now_of(peer);
    peer->pause = 0;
    peer->slow_handshakes = 0;
    peer->all->stats.open++;
    peer->all->stats.connects++;
    make_due(peer);
    return true;
}

/* Appends the plaintext to `arrived`, and continues the handshake. Later TLS output is sent with the next packets. */
static bool decrypt(struct peer *peer, struct hr_span ciphertext)
{
    struct queue *arrived = &peer->arrived;
    if (!queue_grow(arrived, arrived->bytes + ciphertext.bytes + HR_TLS_RECORD_BYTES)) {
        return false;
    }
    arrived->bytes +=
        hr_tls_decrypt(peer->tls, &ciphertext, arrived->at + arrived->bytes, arrived->room - arrived->bytes);
    enum hr_tls_state state = hr_tls_state(peer->tls);
    if (peer->state == CONNECTING && (!write_tls_output(peer) || (state == HR_TLS_OPEN && !become_open(peer)))) {
        return false;
    }
    return state <= HR_TLS_OPEN;
}

static void on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer)
{
    struct peer *peer = stream->data;
    if (peer->state == CLOSING || count == 0) {
        return;
    }
    bool is_good = count > 0;
    if (is_good && peer->tls != NULL) {
        is_good = decrypt(peer, (struct hr_span){buffer->base, (size_t)count});
    } else if (is_good) {
        peer->arrived.bytes += (size_t)count;
    }
    peer->all->stats.bytes_in += count > 0 ? (uint64_t)count : 0;
    if (count < 0 || !take_arrived(peer) || !is_good) {
        fail(peer);
    }
}

/* --- connecting --- */

/* Any certificate from the cluster's CA identifies a node, as in gossip. */
static bool begin_handshake(struct peer *peer, const struct hr_tls_context *context)
{
    static const char preface = HR_NODE_TLS_PREFACE;
    peer->tls = hr_tls_new(context, NULL);
    return peer->tls != NULL && write_whole(peer, (struct hr_span){&preface, 1}) && decrypt(peer, HR_SPAN(""));
}

static void on_connect(uv_connect_t *connect, int status)
{
    static const struct hr_session_limits limits = {.frame_bytes_max = HR_FRAME_BYTES_MAX, .in_flight_max = 1};
    struct peer *peer = connect->data;
    if (peer->state != CONNECTING) {
        return; /* it is being closed */
    }
    hr_session_init(&peer->session, &limits);
    queue_clear(&peer->arrived);
    if (status != 0 || uv_read_start((uv_stream_t *)&peer->tcp, on_alloc, on_read) != 0) {
        fail(peer);
        return;
    }
    hr_connection_tune_peer(&peer->tcp);
    const struct hr_peers_config *config = &peer->all->config;
    const struct hr_tls_context *context = config->tls == NULL ? NULL : config->tls(config->user);
    if (context == NULL ? !become_open(peer) : !begin_handshake(peer, context)) {
        fail(peer);
    }
}

static void connect_to(struct peer *peer, const struct sockaddr *address)
{
    if (uv_tcp_init(peer->all->config.loop, &peer->tcp) != 0) {
        fail_early(peer);
        return;
    }
    peer->all->busy++;
    peer->state = CONNECTING;
    peer->tcp.data = peer;
    peer->connect.data = peer;
    if (uv_tcp_connect(&peer->connect, &peer->tcp, address, on_connect) != 0) {
        fail(peer);
    }
}

static void start(struct peer *peer, hr_ns now)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    peer->since = now;
    if (hr_resolver_pick(peer->parsed.host, peer->tries++, peer->dialled) &&
        (uv_ip4_addr(peer->dialled, peer->parsed.port, &address.v4) == 0 ||
         uv_ip6_addr(peer->dialled, peer->parsed.port, &address.v6) == 0)) {
        connect_to(peer, &address.any);
    } else {
        fail_early(peer);
    }
}

/* --- sending --- */

static void count_sent(struct peer *peer, const struct queue *queue)
{
    peer->all->stats.packets += queue->packets;
    peer->all->stats.bytes += queue->bytes;
}

static void on_written(uv_write_t *write, int status)
{
    struct peer *peer = write->data;
    if (status == 0) {
        count_sent(peer, &peer->writing);
    } else {
        peer->all->stats.dropped += peer->writing.packets;
    }
    queue_clear(&peer->writing);
    peer->is_writing = false;
    if (status != 0 && peer->state == OPEN) {
        fail(peer);
    } else if (peer->state == OPEN && peer->waiting.bytes > 0) {
        make_due(peer);
    }
}

/* Passes the waiting bytes from `done` on, which the socket did not take, to libuv. */
static void leave_to_uv(struct peer *peer, size_t done)
{
    struct queue empty = peer->writing;
    peer->writing = peer->waiting;
    peer->waiting = empty;
    peer->is_writing = true;
    peer->write.data = peer;
    uv_buf_t buffer = {.base = peer->writing.at + done, .len = peer->writing.bytes - done};
    if (uv_write(&peer->write, (uv_stream_t *)&peer->tcp, &buffer, 1, on_written) != 0) {
        peer->all->stats.dropped += peer->writing.packets;
        queue_clear(&peer->writing);
        peer->is_writing = false;
        fail(peer);
    }
}

/* Sends over the connection that the member has opened. If that is full, the packets wait: on another connection they
 * would overtake those in flight, which the member would then refuse as too old. False: there is no such connection. */
static bool send_back(struct peer *peer)
{
    const uv_buf_t messages = {.base = peer->waiting.at, .len = peer->waiting.bytes};
    if (peer->inbound != 0 && peer->all->config.tls != NULL &&
        !hr_connections_has_node_tls(peer->all->config.connections, peer->inbound)) {
        peer->inbound = 0;
    }
    if (peer->inbound == 0) {
        return false;
    }
    if (!hr_connections_send(peer->all->config.connections, peer->inbound, &messages)) {
        bool is_full = hr_connections_is_open(peer->all->config.connections, peer->inbound);
        if (!is_full) {
            peer->inbound = 0;
        }
        return is_full;
    }
    peer->all->stats.writes++;
    count_sent(peer, &peer->waiting);
    queue_clear(&peer->waiting);
    return true;
}

/* Encrypts in place, so the waiting bytes are then valid on this connection only. */
static bool encrypt_waiting(struct peer *peer)
{
    struct queue *waiting = &peer->waiting;
    if (!hr_tls_encrypt(peer->tls, (struct hr_span){waiting->at, waiting->bytes}) ||
        !queue_grow(waiting, hr_tls_output(peer->tls).bytes)) {
        return false;
    }
    waiting->bytes = hr_tls_output(peer->tls).bytes;
    memcpy(waiting->at, hr_tls_output(peer->tls).at, waiting->bytes);
    hr_tls_clear_output(peer->tls);
    return true;
}

/* Tries a direct write first. The socket usually takes everything, which saves a turn of the loop. */
static void send_waiting(struct peer *peer, hr_ns now)
{
    if (peer->waiting.bytes > 0 && send_back(peer)) {
        return;
    }
    if (peer->state != OPEN || peer->is_writing || peer->waiting.bytes == 0) {
        return;
    }
    if (peer->tls != NULL && !encrypt_waiting(peer)) {
        fail(peer);
        return;
    }
    peer->since = now;
    peer->all->stats.writes++;
    uv_buf_t buffer = {.base = peer->waiting.at, .len = peer->waiting.bytes};
    int sent = uv_try_write((uv_stream_t *)&peer->tcp, &buffer, 1);
    if (sent < 0 && sent != UV_EAGAIN) {
        if (peer->tls != NULL) {
            drop_waiting(peer);
        }
        fail(peer);
    } else if (sent >= 0 && (size_t)sent == peer->waiting.bytes) {
        count_sent(peer, &peer->waiting);
        queue_clear(&peer->waiting);
    } else {
        leave_to_uv(peer, sent > 0 ? (size_t)sent : 0);
    }
}

/* True if waiting packets must be polled in each turn. Only an open outbound connection reports when it has room. */
static bool is_stuck(const struct peer *peer)
{
    return peer->waiting.bytes > 0 && (peer->state != OPEN || peer->inbound != 0);
}

static void give_up_old(struct peer *peer, hr_ns now)
{
    if (is_stuck(peer) && now - peer->waits_since > HR_PEER_WAIT_NS_MAX) {
        drop_waiting(peer);
    }
}

/* A handshake that has timed out doubles the time of the next, since each one adds to the load of a slow peer. */
static void tend_connecting(struct peer *peer, hr_ns now)
{
    bool is_in_handshake = peer->tls != NULL;
    uint32_t doublings = is_in_handshake ? hr_min(peer->slow_handshakes, HANDSHAKE_DOUBLINGS_MAX) : 0;
    if (now - peer->since > HR_PEER_CONNECT_NS_MAX * (1U << doublings)) {
        peer->slow_handshakes += is_in_handshake;
        fail(peer);
    }
}

/* True if the member's name has lost the address that was dialled. The connection may then lead to another node, or to
 * this one, which drops the packets but keeps it open. */
static bool has_moved(struct peer *peer, hr_ns now)
{
    if (now < peer->name_check_at) {
        return false;
    }
    peer->name_check_at = now + NAME_CHECK_NS;
    return hr_resolver_has_moved(peer->parsed.host, peer->dialled);
}

/* Fails a connection that has timed out or leads to an old address, and reconnects once the pause is over. */
static void tend(struct peer *peer, hr_ns now)
{
    switch (peer->state) {
    case IDLE:
        if (now >= peer->retry_at && !peer->all->is_closed && peer->inbound == 0) {
            start(peer, now);
        }
        return;
    case CONNECTING:
        tend_connecting(peer, now);
        return;
    case OPEN:
        if ((peer->is_writing && now - peer->since > HR_PEER_STALL_NS_MAX) || has_moved(peer, now)) {
            fail(peer);
        }
        return;
    case CLOSING:
        return;
    }
}

/* A peer whose packets are stuck stays due for the next turn. */
void hr_peers_turn(struct hr_peers *peers, struct hr_now now)
{
    uint32_t count = peers->due_count;
    peers->due_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct peer *peer = peers->all[peers->due[i]];
        peer->is_due = false;
        give_up_old(peer, now.steady);
        send_waiting(peer, now.steady);
        if (is_stuck(peer)) {
            tend(peer, now.steady);
            make_due(peer);
        }
    }
}

/* Sets the member's address. A change drops the connections to the old one. False: the address is invalid. */
static bool move(struct peer *peer, struct hr_span address)
{
    if (hr_span_equal(hr_span_of(peer->address), address)) {
        return address.bytes > 0;
    }
    struct hr_address parsed;
    if (address.bytes >= sizeof(peer->address) || hr_address_parse(address, &parsed) != HR_OK || parsed.port == 0) {
        return false;
    }
    if (peer->address[0] != '\0') { /* a first address is no change, so the inbound connection stays */
        peer->inbound = 0;
    }
    peer->parsed = parsed;
    memcpy(peer->address, address.at, address.bytes);
    peer->address[address.bytes] = '\0';
    peer->retry_at = peer->pause = 0;
    if (peer->state == CONNECTING || peer->state == OPEN) {
        close_tcp(peer);
    }
    return true;
}

static struct peer *peer_of(struct hr_peers *peers, uint32_t member)
{
    if (member >= peers->config.peers_max || peers->is_closed) {
        return NULL;
    }
    struct peer *peer = peers->all[member];
    if (peer == NULL) {
        peer = peers->all[member] = calloc(1, sizeof(*peer));
    }
    if (peer != NULL) {
        peer->all = peers;
        peer->member = member;
    }
    return peer;
}

bool hr_peers_put(struct hr_peers *peers, uint32_t member, struct hr_span address, struct hr_span packet,
                  struct hr_now now)
{
    struct peer *peer = peer_of(peers, member);
    if (peer == NULL || !move(peer, address)) {
        peers->stats.dropped++;
        return false;
    }
    give_up_old(peer, now.steady);
    tend(peer, now.steady);
    bool was_empty = peer->waiting.bytes == 0;
    if (!queue_put(&peer->waiting, packet)) {
        peers->stats.dropped++;
        return false;
    }
    if (was_empty) {
        peer->waits_since = now.steady;
    }
    make_due(peer);
    return true;
}

void hr_peers_connect(struct hr_peers *peers, uint32_t member, struct hr_span address, struct hr_now now)
{
    struct peer *peer = peer_of(peers, member);
    if (peer == NULL || !move(peer, address)) {
        return;
    }
    if (peer->inbound != 0 && !hr_connections_is_open(peers->config.connections, peer->inbound)) {
        peer->inbound = 0;
    }
    tend(peer, now.steady);
}

/* Shortens the pause to the minimum, not to zero: a member that is heard but unreachable must not cause a connect for
 * each of its packets. */
void hr_peers_heard(struct hr_peers *peers, uint32_t member, uint64_t inbound, struct hr_now now)
{
    struct peer *peer = inbound != 0                       ? peer_of(peers, member)
                        : member < peers->config.peers_max ? peers->all[member]
                                                           : NULL;
    hr_ns retry_at = now.steady + HR_PEER_PAUSE_NS_MIN;
    if (peer != NULL && peer->inbound == 0) { /* switching connections could reorder packets */
        peer->inbound = inbound;
    }
    if (peer != NULL && peer->state == IDLE && peer->retry_at > retry_at && !peer->was_rejected) {
        peer->retry_at = retry_at;
        peer->pause = 0;
    }
}

/* --- start and end --- */

void hr_peers_close(struct hr_peers *peers)
{
    peers->is_closed = true;
    for (uint32_t i = 0; i < peers->config.peers_max; i++) {
        struct peer *peer = peers->all[i];
        if (peer == NULL) {
            continue;
        }
        drop_waiting(peer);
        if (peer->state == CONNECTING || peer->state == OPEN) {
            close_tcp(peer);
        }
    }
}

bool hr_peers_are_gone(const struct hr_peers *peers)
{
    return peers->busy == 0;
}

const struct hr_peers_stats *hr_peers_stats(const struct hr_peers *peers)
{
    return &peers->stats;
}

struct hr_peers *hr_peers_new(const struct hr_peers_config *config)
{
    struct hr_peers *peers = calloc(1, sizeof(*peers));
    if (peers == NULL) {
        return NULL;
    }
    peers->config = *config;
    peers->all = calloc(config->peers_max, sizeof(struct peer *));
    peers->due = calloc(config->peers_max, sizeof(*peers->due));
    if (peers->all == NULL || peers->due == NULL) {
        free(peers->all);
        free(peers->due);
        free(peers);
        return NULL;
    }
    return peers;
}

void hr_peers_free(struct hr_peers *peers)
{
    hr_assert(hr_peers_are_gone(peers));
    for (uint32_t i = 0; i < peers->config.peers_max; i++) {
        if (peers->all[i] != NULL) {
            free(peers->all[i]->waiting.at);
            free(peers->all[i]->writing.at);
            free(peers->all[i]->arrived.at);
            free(peers->all[i]);
        }
    }
    free(peers->all);
    free(peers->due);
    free(peers);
}
