#include "gossip/transport/acceptor_nng.h"

#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "gossip/transport/frame.h"
#include "gossip/transport/inbound.h"
#include "gossip/transport/steady_clock.h"
#include "gossip/transport/watchdog.h"

#define SLOTS (HR_INBOUND_MAX + 64) /* an evicted connection keeps its slot until its callback has run */
#define RETRY_MS 50
#define GREETING_MS_MAX 10000
#define TLS_HANDSHAKE '\x16' /* the first byte of a TLS connection; that of a greeting is 0 */

#define REPLY_BYTES (2 * (size_t)HR_FRAME_HEAD_BYTES) /* the greeting, and an acknowledgement */
#define AHEAD_BYTES 2048U

/* Has one operation pending at all times: it reads the greeting, answers it, and then reads and acknowledges packets.
 */
struct connection {
    struct hr_acceptor *acceptor;
    nng_stream *stream; /* NULL: the slot is free */
    nng_aio *aio;       /* stays with the slot: an aio cannot be freed in its own callback */
    uint64_t accepted_at, acknowledged_at;
    bool is_evicted;
    size_t reply_sent;
    struct hr_frame_reader reader;
    struct hr_tls_session *session; /* NULL: cleartext */
    char ahead[AHEAD_BYTES];        /* in cleartext: what a read has brought beyond the reader's space */
};

struct hr_acceptor {
    hr_gossip_take *take;
    void *user;
    bool requires_tls;
    nng_stream_listener *listener;
    nng_aio *accept;
    int port;
    char reply[REPLY_BYTES];
    atomic_uint_least64_t received, turned_away, tls_faults[HR_TLS_FAULT_OUTBOUND];
    pthread_mutex_t lock; /* guards the fields below */
    bool is_stopped;
    struct hr_tls_server *tls;
    struct hr_inbound inbound; /* an id is the slot's index plus 1 */
    struct connection slots[SLOTS];
};

/* --- one connection --- */

static uint32_t id_of(const struct connection *connection)
{
    return (uint32_t)(connection - connection->acceptor->slots) + 1;
}

static bool is_answering(const struct connection *connection)
{
    return connection->reader.is_greeted && connection->reply_sent < REPLY_BYTES;
}

/* The part of the reply to send, or else the room for what arrives next. */
static nng_iov next_plaintext(struct connection *connection)
{
    nng_iov iov = {connection->acceptor->reply + connection->reply_sent, REPLY_BYTES - connection->reply_sent};
    if (!is_answering(connection)) {
        iov.iov_buf = hr_frame_space(&connection->reader, &iov.iov_len);
    }
    return iov;
}

static void acknowledge(struct connection *connection)
{
    uint64_t now = hr_steady_ms();
    if (now - connection->acknowledged_at >= HR_FRAME_ACK_MS) {
        connection->acknowledged_at = now;
        connection->reply_sent = HR_FRAME_HEAD_BYTES; /* the reply's second half is sent again */
    }
}

/* Reports that so many bytes of the reader's space were filled. False: the stream is malformed. */
static bool advance_reader(struct connection *connection, size_t bytes)
{
    struct hr_acceptor *acceptor = connection->acceptor;
    struct hr_span packet;
    if (connection->reader.is_greeted) { /* also within a packet, which may take long on a narrow link */
        acknowledge(connection);
    }
    bool is_valid = hr_frame_advance(&connection->reader, bytes, &packet);
    if (packet.bytes > 0) {
        hr_assert(connection->session != NULL || !acceptor->requires_tls);
        atomic_fetch_add(&acceptor->received, 1);
        hr_inbound_hear(&acceptor->inbound, id_of(connection));
        acceptor->take(acceptor->user, packet);
    }
    return is_valid;
}

/* Reports that so many bytes of next_plaintext were sent or filled. What exceeds it is in `ahead`. False: the stream is
 * malformed. */
static bool advance_plaintext(struct connection *connection, size_t bytes)
{
    if (is_answering(connection)) {
        connection->reply_sent += bytes;
        return true;
    }
    const size_t direct = hr_min(bytes, next_plaintext(connection).iov_len);
    bool is_valid = advance_reader(connection, direct);
    for (size_t done = 0, part; is_valid && direct + done < bytes; done += part) {
        char *space = hr_frame_space(&connection->reader, &part);
        part = hr_min(part, bytes - direct - done);
        memcpy(space, connection->ahead + done, part);
        is_valid = advance_reader(connection, part);
    }
    return is_valid;
}

/* Each read involves nng's threads, so a length and its packet come in one: a session has its own buffer for that, and
 * cleartext goes on into `ahead`. The greeting is read alone, since it decides whether the connection is served. */
static void start_transfer(struct connection *connection)
{
    nng_iov iov[2] = {[1] = {connection->ahead, sizeof(connection->ahead)}};
    bool sends = is_answering(connection);
    if (connection->session != NULL) {
        iov[0].iov_buf = hr_tls_session_next(connection->session, &iov[0].iov_len, &sends);
    } else {
        iov[0] = next_plaintext(connection);
    }
    const bool reads_ahead = !sends && connection->session == NULL && connection->reader.is_greeted;
    (void)nng_aio_set_iov(connection->aio, reads_ahead ? 2 : 1, iov); /* fails only for more than four buffers */
    (sends ? nng_stream_send : nng_stream_recv)(connection->stream, connection->aio);
}

/* Returns false, for a function that then has the connection released. */
static bool refuse(struct connection *connection, enum hr_tls_fault fault)
{
    hr_assert(fault < HR_TLS_FAULT_OUTBOUND);
    atomic_fetch_add(&connection->acceptor->tls_faults[fault], 1);
    return false;
}

/* As hr_tls_session_transfer. A handshake takes milliseconds, so it runs without the lock, while the packets of other
 * connections pass. */
static int transfer_plaintext(struct connection *connection)
{
    struct hr_acceptor *acceptor = connection->acceptor;
    const nng_iov iov = next_plaintext(connection);
    if (connection->reader.is_greeted) {
        return hr_tls_session_transfer(connection->session, iov.iov_buf, iov.iov_len, is_answering(connection));
    }
    (void)pthread_mutex_unlock(&acceptor->lock);
    int bytes = hr_tls_session_transfer(connection->session, iov.iov_buf, iov.iov_len, false);
    (void)pthread_mutex_lock(&acceptor->lock);
    return acceptor->is_stopped ? 0 : bytes;
}

/* Passes plaintext until the session needs the network. False: the connection is to be released. */
static bool run_session(struct connection *connection)
{
    int bytes;
    do {
        bytes = transfer_plaintext(connection);
    } while (bytes > 0 && advance_plaintext(connection, (size_t)bytes));
    if (bytes == HR_TLS_SESSION_FAILED && !connection->reader.is_greeted) {
        return refuse(connection, hr_tls_session_fault(connection->session));
    }
    return bytes == 0;
}

/* False: the connection is to be released. */
static bool finish_transfer(struct connection *connection)
{
    struct hr_acceptor *acceptor = connection->acceptor;
    const struct hr_frame_reader *reader = &connection->reader;
    size_t bytes = nng_aio_count(connection->aio);
    if (nng_aio_result(connection->aio) != 0 || bytes == 0) {
        return false;
    }
    if (connection->session != NULL) {
        hr_tls_session_advance(connection->session, bytes);
        return run_session(connection);
    }
    if (reader->is_greeted || reader->head[0] != TLS_HANDSHAKE) {
        bool is_valid = advance_plaintext(connection, bytes);
        return reader->is_greeted && acceptor->requires_tls ? refuse(connection, HR_TLS_FAULT_CLEARTEXT) : is_valid;
    }
    if (acceptor->tls == NULL) {
        return refuse(connection, HR_TLS_FAULT_UNEXPECTED);
    }
    connection->session = hr_tls_session_new(acceptor->tls, (struct hr_span){reader->head, bytes});
    return connection->session != NULL && run_session(connection);
}

static void release(struct connection *connection)
{
    hr_inbound_leave(&connection->acceptor->inbound, id_of(connection));
    hr_frame_reset(&connection->reader);
    hr_tls_session_free(connection->session);
    connection->session = NULL;
    nng_stream_free(connection->stream);
    connection->stream = NULL;
}

static void on_transfer(void *user)
{
    struct connection *connection = user;
    struct hr_acceptor *acceptor = connection->acceptor;
    (void)pthread_mutex_lock(&acceptor->lock);
    bool goes_on = !acceptor->is_stopped && finish_transfer(connection);
    if (!acceptor->is_stopped) { /* it may have stopped during a handshake */
        if (goes_on && !connection->is_evicted) {
            start_transfer(connection);
        } else {
            release(connection);
        }
    }
    (void)pthread_mutex_unlock(&acceptor->lock);
}

/* Closing fails the pending operation, whose callback releases the connection. */
static void evict(struct connection *connection)
{
    if (!connection->is_evicted) {
        connection->is_evicted = true;
        atomic_fetch_add(&connection->acceptor->turned_away, 1);
        nng_stream_close(connection->stream);
    }
}

/* --- accepting --- */

static void evict_ungreeted(struct hr_acceptor *acceptor)
{
    uint64_t now = hr_steady_ms();
    for (uint32_t i = 0; i < acceptor->inbound.count; i++) {
        struct connection *connection = &acceptor->slots[acceptor->inbound.all[i].id - 1];
        /* A handshake gets as long as its dialler waits, who would only begin another. */
        uint64_t wait_ms = connection->session != NULL ? HR_WATCHDOG_WAIT_MS_MAX : GREETING_MS_MAX;
        if (!connection->reader.is_greeted && now - connection->accepted_at > wait_ms) {
            evict(connection);
        }
    }
}

static struct connection *find_free_slot(struct hr_acceptor *acceptor)
{
    for (struct connection *slot = acceptor->slots; slot < acceptor->slots + SLOTS; slot++) {
        if (slot->stream == NULL) {
            return slot->aio != NULL || nng_aio_alloc(&slot->aio, on_transfer, slot) == 0 ? slot : NULL;
        }
    }
    return NULL;
}

static void admit(struct hr_acceptor *acceptor, nng_stream *stream)
{
    struct connection *slot = acceptor->is_stopped ? NULL : find_free_slot(acceptor);
    if (slot == NULL) {
        nng_stream_free(stream);
        return;
    }
    *slot = (struct connection){.acceptor = acceptor, .stream = stream, .aio = slot->aio};
    slot->accepted_at = slot->acknowledged_at = hr_steady_ms();
    uint32_t evicted = hr_inbound_enter(&acceptor->inbound, id_of(slot));
    if (evicted != 0) {
        evict(&acceptor->slots[evicted - 1]);
    }
    start_transfer(slot);
}

static void accept_next(struct hr_acceptor *acceptor)
{
    (void)pthread_mutex_lock(&acceptor->lock);
    if (!acceptor->is_stopped) {
        evict_ungreeted(acceptor);
        nng_stream_listener_accept(acceptor->listener, acceptor->accept);
    }
    (void)pthread_mutex_unlock(&acceptor->lock);
}

/* Accepting fails when descriptors run out, for example. The pause then holds one of nng's threads, of which there are
 * two or more, because a step of the wall clock could lengthen a timer of nng's (steady_clock.h). */
static void on_accept(void *user)
{
    struct hr_acceptor *acceptor = user;
    bool is_accepted = nng_aio_result(acceptor->accept) == 0;
    (void)pthread_mutex_lock(&acceptor->lock);
    if (is_accepted) {
        admit(acceptor, nng_aio_get_output(acceptor->accept, 0));
    }
    bool must_pause = !is_accepted && !acceptor->is_stopped;
    (void)pthread_mutex_unlock(&acceptor->lock);
    if (must_pause) {
        nng_msleep(RETRY_MS);
    }
    accept_next(acceptor);
}

static int listen_at(struct hr_acceptor *acceptor, const char *address)
{
    int rc = nng_stream_listener_alloc(&acceptor->listener, address);
    nng_stream_listener *listener = acceptor->listener;
    if (rc == 0) {
        rc = nng_stream_listener_set_bool(listener, NNG_OPT_TCP_NODELAY, true);
    }
    if (rc == 0) {
        rc = nng_stream_listener_set_bool(listener, NNG_OPT_TCP_KEEPALIVE, true);
    }
    if (rc == 0) {
        rc = nng_stream_listener_listen(listener);
    }
    if (rc == 0) {
        rc = nng_stream_listener_get_int(listener, NNG_OPT_TCP_BOUND_PORT, &acceptor->port);
    }
    return rc != 0 ? rc : nng_aio_alloc(&acceptor->accept, on_accept, acceptor);
}

int hr_acceptor_open(const struct hr_gossip_config *config, struct hr_tls_server *tls,
                     struct hr_acceptor **ret_acceptor)
{
    struct hr_acceptor *acceptor = calloc(1, sizeof(*acceptor));
    if (acceptor == NULL || pthread_mutex_init(&acceptor->lock, NULL) != 0) {
        free(acceptor);
        return NNG_ENOMEM;
    }
    acceptor->take = config->take;
    acceptor->user = config->user;
    acceptor->tls = tls;
    acceptor->requires_tls = tls != NULL && !config->accepts_both;
    memcpy(acceptor->reply, HR_FRAME_PULL_GREETING, HR_FRAME_HEAD_BYTES);
    int rc = listen_at(acceptor, config->listen);
    if (rc != 0) {
        hr_acceptor_close(acceptor);
        return rc;
    }
    accept_next(acceptor);
    *ret_acceptor = acceptor;
    return 0;
}

void hr_acceptor_set_tls(struct hr_acceptor *acceptor, struct hr_tls_server *tls)
{
    (void)pthread_mutex_lock(&acceptor->lock);
    acceptor->tls = tls;
    (void)pthread_mutex_unlock(&acceptor->lock);
}

uint16_t hr_acceptor_port(const struct hr_acceptor *acceptor)
{
    return (uint16_t)acceptor->port;
}

void hr_acceptor_count(struct hr_acceptor *acceptor, struct hr_gossip_counts *counts)
{
    counts->received = atomic_load(&acceptor->received);
    counts->turned_away = atomic_load(&acceptor->turned_away);
    counts->tls_failures = 0;
    for (enum hr_tls_fault fault = 0; fault < HR_TLS_FAULT_OUTBOUND; fault++) {
        counts->tls_faults[fault] = atomic_load(&acceptor->tls_faults[fault]);
        counts->tls_failures += counts->tls_faults[fault];
    }
}

void hr_acceptor_stop(struct hr_acceptor *acceptor)
{
    (void)pthread_mutex_lock(&acceptor->lock);
    acceptor->is_stopped = true;
    (void)pthread_mutex_unlock(&acceptor->lock);
}

static void free_aio(nng_aio *aio)
{
    if (aio != NULL) {
        nng_aio_stop(aio); /* waits for its callback */
        nng_aio_free(aio);
    }
}

void hr_acceptor_close(struct hr_acceptor *acceptor)
{
    hr_acceptor_stop(acceptor);
    free_aio(acceptor->accept);
    if (acceptor->listener != NULL) {
        nng_stream_listener_close(acceptor->listener);
        nng_stream_listener_free(acceptor->listener);
    }
    for (struct connection *slot = acceptor->slots; slot < acceptor->slots + SLOTS; slot++) {
        if (slot->stream != NULL) {
            evict(slot);
            nng_aio_stop(slot->aio);
            release(slot);
        }
        free_aio(slot->aio);
    }
    (void)pthread_mutex_destroy(&acceptor->lock);
    free(acceptor);
}
