#include "gossip/transport/outbound_nng.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "gossip/transport/frame.h"
#include "gossip/transport/gossip_nng.h"
#include "gossip/transport/resolver.h"
#include "gossip/transport/steady_clock.h"
#include "gossip/transport/watchdog.h"

/* A timer of nng's that is this late has been lengthened by a step of the wall clock. */
#define OVERDUE_MS 250

enum state { IDLE, DIALING, OPEN, BROKEN, PAUSED };

/* Includes the length prefix. */
struct packet {
    uint8_t *at;
    size_t bytes;
    uint64_t put_at;
};

struct hr_outbound {
    pthread_mutex_t lock; /* recursive: nng may call back at once */
    struct hr_outbound_config config;
    uint32_t attempt; /* selects among the host's addresses */
    char dialled[HR_RESOLVER_ADDRESS_BYTES];
    nng_stream_dialer *dialer; /* for that address; NULL before the first attempt */
    bool has_old_tls;          /* the dialer has */
    nng_stream *stream;        /* OPEN, BROKEN */
    nng_aio *dial, *sent, *receive;
    nng_aio *pause; /* separate: after a sleep, nng reports an aio's timeout as success */
    enum state state;
    bool is_closed, is_sending, is_receiving;
    bool has_greeted;
    uint8_t greeting[HR_FRAME_HEAD_BYTES];
    size_t done; /* bytes sent of the current greeting or packet */
    nng_duration pause_ms;
    uint64_t due_at;    /* DIALING, PAUSED: when nng should end the wait */
    uint64_t redial_at; /* after a failed handshake, pauses are repeated until then */
    struct hr_watchdog watchdog;
    uint8_t unread[64]; /* received bytes are only counted */
    uint32_t first, count;
    struct packet waiting[HR_GOSSIP_QUEUE_MAX];
};

/* --- the queue --- */

static void drop_first(struct hr_outbound *outbound)
{
    hr_assert(outbound->count > 0);
    free(outbound->waiting[outbound->first].at);
    outbound->first = (outbound->first + 1) % HR_GOSSIP_QUEUE_MAX;
    outbound->count--;
}

static bool queue(struct hr_outbound *outbound, struct hr_span packet, uint64_t now)
{
    uint8_t *at = outbound->count < HR_GOSSIP_QUEUE_MAX ? malloc(HR_FRAME_HEAD_BYTES + packet.bytes) : NULL;
    if (at == NULL) {
        return false;
    }
    for (unsigned i = 0; i < HR_FRAME_HEAD_BYTES; i++) { /* big-endian */
        at[i] = (uint8_t)((uint64_t)packet.bytes >> (8 * (HR_FRAME_HEAD_BYTES - 1 - i)));
    }
    memcpy(at + HR_FRAME_HEAD_BYTES, packet.at, packet.bytes);
    outbound->waiting[(outbound->first + outbound->count++) % HR_GOSSIP_QUEUE_MAX] =
        (struct packet){at, HR_FRAME_HEAD_BYTES + packet.bytes, now};
    return true;
}

static void give_up_old(struct hr_outbound *outbound)
{
    uint64_t now = hr_steady_ms();
    while (outbound->count > 0 && now - outbound->waiting[outbound->first].put_at > HR_OUTBOUND_WAIT_MS) {
        drop_first(outbound);
    }
}

/* --- the address --- */

static bool parse_loopback(const char *host, struct in_addr *ret_address)
{
    return inet_pton(AF_INET, host, ret_address) == 1 && ntohl(ret_address->s_addr) >> 24 == IN_LOOPBACKNET;
}

/* On loopback a node dials from the address that it listens on, so that relays can distinguish nodes. */
static int set_options(nng_stream_dialer *dialer, const struct hr_outbound_config *config, const char *address)
{
    struct in_addr own, other;
    int rc = nng_stream_dialer_set_bool(dialer, NNG_OPT_TCP_NODELAY, true);
    if (rc == 0) {
        rc = nng_stream_dialer_set_bool(dialer, NNG_OPT_TCP_KEEPALIVE, true);
    }
    if (rc == 0 && parse_loopback(config->own_host, &own) && parse_loopback(address, &other)) {
        const nng_sockaddr from = {.s_in = {.sa_family = NNG_AF_INET, .sa_addr = own.s_addr}};
        rc = nng_stream_dialer_set_addr(dialer, NNG_OPT_LOCADDR, &from);
    }
    return rc != 0 || config->tls == NULL ? rc : nng_stream_dialer_set_ptr(dialer, NNG_OPT_TLS_CONFIG, config->tls);
}

static nng_stream_dialer *new_dialer(const struct hr_outbound_config *config, const char *address)
{
    char url[HR_RESOLVER_ADDRESS_BYTES + 32];
    nng_stream_dialer *dialer;
    (void)snprintf(url, sizeof(url), strchr(address, ':') != NULL ? "%s://[%s]:%s" : "%s://%s:%s",
                   config->tls != NULL ? "tls+tcp" : "tcp", address, config->port);
    if (nng_stream_dialer_alloc(&dialer, url) != 0) {
        return NULL;
    }
    if (set_options(dialer, config, address) != 0) {
        nng_stream_dialer_free(dialer);
        return NULL;
    }
    return dialer;
}

/* Points the dialer at the next address. False: there is none yet. */
static bool choose_address(struct hr_outbound *outbound)
{
    char address[HR_RESOLVER_ADDRESS_BYTES] = "";
    outbound->attempt += outbound->dialled[0] != '\0' && !hr_watchdog_is_confirmed(&outbound->watchdog);
    if (!hr_resolver_pick(outbound->config.host, outbound->attempt, address)) {
        return false;
    }
    if (outbound->dialer != NULL && !outbound->has_old_tls && strcmp(address, outbound->dialled) == 0) {
        return true;
    }
    if (outbound->dialer != NULL) {
        nng_stream_dialer_free(outbound->dialer);
    }
    memcpy(outbound->dialled, address, sizeof(address));
    outbound->has_old_tls = false;
    outbound->dialer = new_dialer(&outbound->config, address);
    return outbound->dialer != NULL;
}

/* --- a connection --- */

/* Sends the rest of the greeting, or of the first queued packet. */
static void start_sending(struct hr_outbound *outbound)
{
    const struct packet *packet = &outbound->waiting[outbound->first];
    nng_iov iov = {outbound->greeting, HR_FRAME_HEAD_BYTES};
    if (outbound->has_greeted) {
        iov = (nng_iov){packet->at, packet->bytes};
    }
    iov.iov_buf = (uint8_t *)iov.iov_buf + outbound->done;
    iov.iov_len -= outbound->done;
    hr_assert(!outbound->is_sending);
    outbound->is_sending = true;
    (void)nng_aio_set_iov(outbound->sent, 1, &iov); /* fails only for more than four buffers */
    nng_stream_send(outbound->stream, outbound->sent);
}

/* Receives the greeting and acknowledgements, and notices when the connection ends. */
static void start_receiving(struct hr_outbound *outbound)
{
    nng_iov iov = {outbound->unread, sizeof(outbound->unread)};
    outbound->is_receiving = true;
    (void)nng_aio_set_iov(outbound->receive, 1, &iov); /* as above */
    nng_stream_recv(outbound->stream, outbound->receive);
}

static void start_pause(struct hr_outbound *outbound)
{
    nng_duration pause = outbound->pause_ms == 0 ? HR_OUTBOUND_PAUSE_MS_MIN : 2 * outbound->pause_ms;
    outbound->pause_ms = pause < HR_OUTBOUND_PAUSE_MS_MAX ? pause : HR_OUTBOUND_PAUSE_MS_MAX;
    outbound->state = PAUSED;
    give_up_old(outbound);
    outbound->due_at = hr_steady_ms() + (uint64_t)outbound->pause_ms;
    nng_sleep_aio(outbound->pause_ms, outbound->pause);
}

static void start_dialling(struct hr_outbound *outbound)
{
    if (hr_steady_ms() < outbound->redial_at || !choose_address(outbound)) {
        start_pause(outbound);
        return;
    }
    outbound->state = DIALING;
    outbound->due_at = hr_steady_ms() + HR_OUTBOUND_DIAL_MS;
    nng_aio_set_timeout(outbound->dial, HR_OUTBOUND_DIAL_MS);
    nng_stream_dialer_dial(outbound->dialer, outbound->dial);
}

/* A partly sent packet is sent again in full on the next connection. */
static void break_off(struct hr_outbound *outbound)
{
    if (outbound->state == OPEN) {
        outbound->state = BROKEN;
        nng_stream_close(outbound->stream);
    }
}

static void count_handshake(const struct hr_outbound *outbound, int error)
{
    if (error == NNG_EPEERAUTH || error == NNG_ECRYPTO || error == NNG_EPROTO) {
        ++*outbound->config.failed_handshakes;
    } else {
        ++*outbound->config.cut_handshakes;
    }
}

/* As break_off, for an error of the connection itself. TLS 1.3 refuses a client only after its greeting. */
static void fail(struct hr_outbound *outbound, int error)
{
    if (outbound->state == OPEN && outbound->config.tls != NULL && outbound->watchdog.received_bytes == 0) {
        if (!outbound->has_greeted) {
            count_handshake(outbound, error);
        }
        outbound->redial_at = hr_steady_ms() + HR_OUTBOUND_HANDSHAKE_PAUSES * (uint64_t)outbound->pause_ms;
    }
    break_off(outbound);
}

static void end_broken(struct hr_outbound *outbound)
{
    if (outbound->is_sending || outbound->is_receiving) {
        return; /* nng is still using the stream */
    }
    nng_stream_free(outbound->stream);
    outbound->stream = NULL;
    start_pause(outbound);
}

/* Starts the next operation, if one is due. */
static void start_next(struct hr_outbound *outbound)
{
    if (outbound->is_closed) {
        return;
    }
    if (outbound->state == BROKEN) {
        end_broken(outbound);
    } else if (outbound->state == IDLE && outbound->count > 0) {
        start_dialling(outbound);
    } else if (outbound->state == OPEN && !outbound->is_sending && outbound->count > 0) {
        start_sending(outbound);
    }
}

/* --- nng's callbacks --- */

static void take_stream(struct hr_outbound *outbound)
{
    hr_assert(outbound->stream == NULL);
    outbound->stream = nng_aio_get_output(outbound->dial, 0);
    outbound->state = OPEN;
    hr_watchdog_opened(&outbound->watchdog, hr_steady_ms());
    outbound->has_greeted = false;
    outbound->done = 0;
    start_receiving(outbound);
}

static void on_dialled(void *user)
{
    struct hr_outbound *outbound = user;
    (void)pthread_mutex_lock(&outbound->lock);
    if (nng_aio_result(outbound->dial) == 0) {
        take_stream(outbound);
    } else if (!outbound->is_closed) {
        outbound->watchdog = (struct hr_watchdog){0}; /* the peer is out of reach, not slow */
        start_pause(outbound);
    }
    start_next(outbound);
    (void)pthread_mutex_unlock(&outbound->lock);
}

static void on_paused(void *user)
{
    struct hr_outbound *outbound = user;
    (void)pthread_mutex_lock(&outbound->lock);
    outbound->state = IDLE;
    start_next(outbound);
    (void)pthread_mutex_unlock(&outbound->lock);
}

/* Valid once the greeting has been sent, which completes the TLS handshake. */
static bool is_trusted(struct hr_outbound *outbound)
{
    bool is_verified = false;
    return outbound->config.tls == NULL ||
           (nng_stream_get_bool(outbound->stream, NNG_OPT_TLS_VERIFIED, &is_verified) == 0 && is_verified);
}

static void note_sent(struct hr_outbound *outbound, size_t bytes)
{
    size_t whole = outbound->has_greeted ? outbound->waiting[outbound->first].bytes : HR_FRAME_HEAD_BYTES;
    outbound->done += bytes;
    if (outbound->done < whole) {
        return;
    }
    if (outbound->has_greeted) {
        drop_first(outbound);
    } else if (!is_trusted(outbound)) {
        fail(outbound, NNG_EPEERAUTH);
    }
    outbound->has_greeted = true;
    outbound->done = 0;
}

static void on_sent(void *user)
{
    struct hr_outbound *outbound = user;
    (void)pthread_mutex_lock(&outbound->lock);
    outbound->is_sending = false;
    if (nng_aio_result(outbound->sent) != 0) {
        fail(outbound, nng_aio_result(outbound->sent));
    } else if (outbound->state == OPEN) {
        note_sent(outbound, nng_aio_count(outbound->sent));
    }
    start_next(outbound);
    (void)pthread_mutex_unlock(&outbound->lock);
}

static void on_received(void *user)
{
    struct hr_outbound *outbound = user;
    (void)pthread_mutex_lock(&outbound->lock);
    outbound->is_receiving = false;
    if (nng_aio_result(outbound->receive) != 0) {
        fail(outbound, nng_aio_result(outbound->receive));
    } else if (hr_resolver_has_moved(outbound->config.host, outbound->dialled)) {
        break_off(outbound); /* the acknowledgement may be another node's */
    } else if (outbound->state == OPEN) {
        hr_watchdog_received(&outbound->watchdog, nng_aio_count(outbound->receive), hr_steady_ms());
        outbound->pause_ms = 0;
        start_receiving(outbound);
    }
    start_next(outbound);
    (void)pthread_mutex_unlock(&outbound->lock);
}

/* --- interface --- */

/* The wait's callback then runs as if it had ended on time.
 *
 * nng 1.5.2 may report a dial as done while it still awaits its answer: its poller can see the socket before the
 * connect, and takes the hang-up of an unconnected socket for the result. In cleartext, nothing else delays a greeting.
 * With TLS, the watchdog ends such a dial as a slow handshake. */
static void end_overdue_wait(struct hr_outbound *outbound, uint64_t now)
{
    if (now <= outbound->due_at + OVERDUE_MS) {
        return;
    }
    if (outbound->state == DIALING || outbound->state == PAUSED) {
        nng_aio_cancel(outbound->state == DIALING ? outbound->dial : outbound->pause);
    } else if (outbound->config.tls == NULL && !outbound->has_greeted) {
        break_off(outbound);
    }
}

bool hr_outbound_put(struct hr_outbound *outbound, struct hr_span packet)
{
    (void)pthread_mutex_lock(&outbound->lock);
    uint64_t now = hr_steady_ms(); /* under the lock, so that it is not before a time that a callback has noted */
    if (outbound->state == OPEN && !hr_watchdog_put(&outbound->watchdog, now)) {
        break_off(outbound);
    }
    end_overdue_wait(outbound, now);
    bool is_queued = queue(outbound, packet, now);
    start_next(outbound);
    (void)pthread_mutex_unlock(&outbound->lock);
    return is_queued;
}

void hr_outbound_heard(struct hr_outbound *outbound)
{
    (void)pthread_mutex_lock(&outbound->lock);
    uint64_t now = hr_steady_ms();
    if (outbound->state == OPEN) {
        hr_watchdog_heard(&outbound->watchdog, now);
    }
    outbound->redial_at = 0; /* a proxy in front of a node that was down fails handshakes too */
    end_overdue_wait(outbound, now);
    (void)pthread_mutex_unlock(&outbound->lock);
}

void hr_outbound_set_tls(struct hr_outbound *outbound, nng_tls_config *tls)
{
    (void)pthread_mutex_lock(&outbound->lock);
    outbound->has_old_tls = true; /* the dialer and its connection hold references of their own */
    outbound->config.tls = tls;
    (void)pthread_mutex_unlock(&outbound->lock);
}

static bool make_lock(pthread_mutex_t *lock)
{
    pthread_mutexattr_t kind;
    if (pthread_mutexattr_init(&kind) != 0) {
        return false;
    }
    (void)pthread_mutexattr_settype(&kind, PTHREAD_MUTEX_RECURSIVE); /* cannot fail for this type */
    bool is_made = pthread_mutex_init(lock, &kind) == 0;
    (void)pthread_mutexattr_destroy(&kind);
    return is_made;
}

struct hr_outbound *hr_outbound_open(const struct hr_outbound_config *config)
{
    struct hr_outbound *outbound = calloc(1, sizeof(*outbound));
    if (outbound == NULL || !make_lock(&outbound->lock)) {
        free(outbound);
        return NULL;
    }
    outbound->config = *config;
    memcpy(outbound->greeting, HR_FRAME_PUSH_GREETING, HR_FRAME_HEAD_BYTES);
    bool is_made = nng_aio_alloc(&outbound->dial, on_dialled, outbound) == 0 &&
                   nng_aio_alloc(&outbound->pause, on_paused, outbound) == 0 &&
                   nng_aio_alloc(&outbound->sent, on_sent, outbound) == 0 &&
                   nng_aio_alloc(&outbound->receive, on_received, outbound) == 0;
    if (is_made) {
        return outbound;
    }
    hr_outbound_close(outbound);
    return NULL;
}

static void stop(nng_aio *aio)
{
    if (aio != NULL) {
        nng_aio_stop(aio); /* waits for its callback */
    }
}

void hr_outbound_close(struct hr_outbound *outbound)
{
    if (outbound == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&outbound->lock);
    outbound->is_closed = true;
    (void)pthread_mutex_unlock(&outbound->lock);
    stop(outbound->dial);
    stop(outbound->pause);
    if (outbound->stream != NULL) {
        nng_stream_close(outbound->stream);
    }
    stop(outbound->sent);
    stop(outbound->receive);
    if (outbound->stream != NULL) {
        nng_stream_free(outbound->stream);
    }
    if (outbound->dialer != NULL) {
        nng_stream_dialer_free(outbound->dialer);
    }
    nng_aio_free(outbound->dial); /* NULL is fine */
    nng_aio_free(outbound->pause);
    nng_aio_free(outbound->sent);
    nng_aio_free(outbound->receive);
    while (outbound->count > 0) {
        drop_first(outbound);
    }
    (void)pthread_mutex_destroy(&outbound->lock);
    free(outbound);
}
