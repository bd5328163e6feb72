#include "gossip/transport/outbound_nng.h"

#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/transport/gossip_nng.h"

enum state { IDLE, DIALING, OPEN, BROKEN, PAUSED };

/* SP over TCP: what each side says first, "SP" and its protocol's number (here push), and a packet's length. */
#define GREETING_BYTES 8U
#define LENGTH_BYTES 8U
static const uint8_t greeting_of_push[GREETING_BYTES] = {0, 'S', 'P', 0, 0, 0x50, 0, 0};

/* As it goes over the connection. */
struct packet {
    uint8_t *at;
    size_t bytes;
    nng_time put_at;
};

struct hr_outbound {
    pthread_mutex_t lock; /* recursive: nng may call back at once */
    nng_stream_dialer *dialer;
    nng_stream *stream; /* OPEN, BROKEN */
    nng_aio *dial, *sent, *receive;
    nng_aio *pause; /* of its own: after a sleep nng takes an operation that timed out for one that was done */
    enum state state;
    bool is_closed, is_sending, is_receiving;
    bool has_greeted;
    uint8_t greeting[GREETING_BYTES];
    size_t done; /* of what is being sent */
    nng_duration pause_ms;
    nng_time opened_at;
    nng_time unheard_since; /* the first packet put since somebody was heard; 0: none was */
    uint8_t unread[64];     /* what the other side says is thrown away */
    uint32_t first, count;
    struct packet waiting[HR_GOSSIP_QUEUE_MAX];
};

/* --- what waits --- */

static void drop_first(struct hr_outbound *way)
{
    free(way->waiting[way->first].at);
    way->first = (way->first + 1) % HR_GOSSIP_QUEUE_MAX;
    way->count--;
}

static bool queue(struct hr_outbound *way, struct hr_span packet, nng_time now)
{
    uint8_t *at = way->count < HR_GOSSIP_QUEUE_MAX ? malloc(LENGTH_BYTES + packet.bytes) : NULL;
    if (at == NULL) {
        return false;
    }
    for (unsigned i = 0; i < LENGTH_BYTES; i++) { /* big-endian */
        at[i] = (uint8_t)((uint64_t)packet.bytes >> (8 * (LENGTH_BYTES - 1 - i)));
    }
    memcpy(at + LENGTH_BYTES, packet.at, packet.bytes);
    way->waiting[(way->first + way->count++) % HR_GOSSIP_QUEUE_MAX] =
        (struct packet){at, LENGTH_BYTES + packet.bytes, now};
    return true;
}

/* --- a connection --- */

static void start_dialling(struct hr_outbound *way)
{
    way->state = DIALING;
    nng_aio_set_timeout(way->dial, HR_OUTBOUND_DIAL_MS);
    nng_stream_dialer_dial(way->dialer, way->dial);
}

/* The rest of the greeting, or of the first packet that waits. */
static void start_sending(struct hr_outbound *way)
{
    const struct packet *packet = &way->waiting[way->first];
    nng_iov iov = {way->greeting, GREETING_BYTES};
    if (way->has_greeted) {
        iov = (nng_iov){packet->at, packet->bytes};
    }
    iov.iov_buf = (uint8_t *)iov.iov_buf + way->done;
    iov.iov_len -= way->done;
    way->is_sending = true;
    (void)nng_aio_set_iov(way->sent, 1, &iov); /* fails only for more than four */
    nng_stream_send(way->stream, way->sent);
}

/* Its end is noticed by that. */
static void start_receiving(struct hr_outbound *way)
{
    nng_iov iov = {way->unread, sizeof(way->unread)};
    way->is_receiving = true;
    (void)nng_aio_set_iov(way->receive, 1, &iov); /* as above */
    nng_stream_recv(way->stream, way->receive);
}

static void start_pause(struct hr_outbound *way)
{
    nng_duration pause = way->pause_ms == 0 ? HR_OUTBOUND_PAUSE_MS_MIN : 2 * way->pause_ms;
    way->pause_ms = pause < HR_OUTBOUND_PAUSE_MS_MAX ? pause : HR_OUTBOUND_PAUSE_MS_MAX;
    way->state = PAUSED;
    nng_sleep_aio(way->pause_ms, way->pause);
}

/* What was begun to be sent goes once more, over the next one: nobody has the whole of it. */
static void break_off(struct hr_outbound *way)
{
    if (way->state == OPEN) {
        way->state = BROKEN;
        nng_stream_close(way->stream);
    }
}

static void end_broken(struct hr_outbound *way)
{
    if (way->is_sending || way->is_receiving) {
        return; /* nng has not let go of it */
    }
    nng_stream_free(way->stream);
    way->stream = NULL;
    start_pause(way);
}

/* Starts what is to be done next, if anything is. */
static void tend(struct hr_outbound *way)
{
    if (way->is_closed) {
        return;
    }
    if (way->state == BROKEN) {
        end_broken(way);
    } else if (way->state == IDLE && way->count > 0) {
        start_dialling(way);
    } else if (way->state == OPEN && !way->is_sending && way->count > 0) {
        start_sending(way);
    }
}

/* --- what nng has done --- */

static void give_up_old(struct hr_outbound *way)
{
    nng_time now = nng_clock();
    while (way->count > 0 && now - way->waiting[way->first].put_at > HR_OUTBOUND_WAIT_MS) {
        drop_first(way);
    }
}

static void take_stream(struct hr_outbound *way)
{
    way->stream = nng_aio_get_output(way->dial, 0);
    way->state = OPEN;
    way->opened_at = nng_clock();
    way->pause_ms = 0;
    way->has_greeted = false;
    way->done = 0;
    start_receiving(way);
}

static void on_dialled(void *user)
{
    struct hr_outbound *way = user;
    (void)pthread_mutex_lock(&way->lock);
    if (nng_aio_result(way->dial) == 0) {
        take_stream(way);
    } else if (!way->is_closed) {
        give_up_old(way);
        start_pause(way);
    }
    tend(way);
    (void)pthread_mutex_unlock(&way->lock);
}

static void on_paused(void *user)
{
    struct hr_outbound *way = user;
    (void)pthread_mutex_lock(&way->lock);
    way->state = IDLE;
    tend(way);
    (void)pthread_mutex_unlock(&way->lock);
}

static void note_sent(struct hr_outbound *way, size_t bytes)
{
    size_t whole = way->has_greeted ? way->waiting[way->first].bytes : GREETING_BYTES;
    way->done += bytes;
    if (way->done < whole) {
        return;
    }
    if (way->has_greeted) {
        drop_first(way);
    }
    way->has_greeted = true;
    way->done = 0;
}

static void on_sent(void *user)
{
    struct hr_outbound *way = user;
    (void)pthread_mutex_lock(&way->lock);
    way->is_sending = false;
    if (nng_aio_result(way->sent) != 0) {
        break_off(way);
    } else if (way->state == OPEN) {
        note_sent(way, nng_aio_count(way->sent));
    }
    tend(way);
    (void)pthread_mutex_unlock(&way->lock);
}

static void on_received(void *user)
{
    struct hr_outbound *way = user;
    (void)pthread_mutex_lock(&way->lock);
    way->is_receiving = false;
    if (nng_aio_result(way->receive) != 0) {
        break_off(way);
    } else if (way->state == OPEN) {
        start_receiving(way);
    }
    tend(way);
    (void)pthread_mutex_unlock(&way->lock);
}

/* --- for the caller --- */

bool hr_outbound_put(struct hr_outbound *way, struct hr_span packet)
{
    nng_time now = nng_clock();
    (void)pthread_mutex_lock(&way->lock);
    if (way->unheard_since != 0 && now - way->unheard_since > HR_OUTBOUND_SILENT_MS) {
        break_off(way);
        way->unheard_since = 0;
    }
    way->unheard_since = way->unheard_since == 0 ? now : way->unheard_since;
    bool is_queued = queue(way, packet, now);
    tend(way);
    (void)pthread_mutex_unlock(&way->lock);
    return is_queued;
}

void hr_outbound_heard(struct hr_outbound *way)
{
    (void)pthread_mutex_lock(&way->lock);
    way->unheard_since = 0;
    (void)pthread_mutex_unlock(&way->lock);
}

void hr_outbound_renew(struct hr_outbound *way)
{
    (void)pthread_mutex_lock(&way->lock);
    if (way->state == OPEN && nng_clock() - way->opened_at > HR_OUTBOUND_SILENT_MS) {
        break_off(way);
        tend(way);
    }
    (void)pthread_mutex_unlock(&way->lock);
}

static bool make_lock(pthread_mutex_t *lock)
{
    pthread_mutexattr_t kind;
    if (pthread_mutexattr_init(&kind) != 0) {
        return false;
    }
    (void)pthread_mutexattr_settype(&kind, PTHREAD_MUTEX_RECURSIVE); /* a kind that there is */
    bool is_made = pthread_mutex_init(lock, &kind) == 0;
    (void)pthread_mutexattr_destroy(&kind);
    return is_made;
}

static bool make_dialer(const struct hr_outbound_config *config, nng_stream_dialer **ret_dialer)
{
    nng_stream_dialer *dialer;
    if (nng_stream_dialer_alloc(&dialer, config->address) != 0) {
        return false;
    }
    int rc = config->from == NULL ? 0 : nng_stream_dialer_set_addr(dialer, NNG_OPT_LOCADDR, config->from);
    if (rc == 0 && config->tls != NULL) {
        rc = nng_stream_dialer_set_ptr(dialer, NNG_OPT_TLS_CONFIG, config->tls);
    }
    if (rc != 0) {
        nng_stream_dialer_free(dialer);
        return false;
    }
    *ret_dialer = dialer;
    return true;
}

struct hr_outbound *hr_outbound_open(const struct hr_outbound_config *config)
{
    struct hr_outbound *way = calloc(1, sizeof(*way));
    if (way == NULL || !make_lock(&way->lock)) {
        free(way);
        return NULL;
    }
    memcpy(way->greeting, greeting_of_push, GREETING_BYTES);
    bool is_made = make_dialer(config, &way->dialer) && nng_aio_alloc(&way->dial, on_dialled, way) == 0 &&
                   nng_aio_alloc(&way->pause, on_paused, way) == 0 && nng_aio_alloc(&way->sent, on_sent, way) == 0 &&
                   nng_aio_alloc(&way->receive, on_received, way) == 0;
    if (is_made) {
        return way;
    }
    hr_outbound_close(way);
    return NULL;
}

static void stop(nng_aio *aio)
{
    if (aio != NULL) {
        nng_aio_stop(aio); /* waits for its callback */
    }
}

void hr_outbound_close(struct hr_outbound *way)
{
    if (way == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&way->lock);
    way->is_closed = true;
    (void)pthread_mutex_unlock(&way->lock);
    stop(way->dial);
    stop(way->pause);
    if (way->stream != NULL) {
        nng_stream_close(way->stream);
    }
    stop(way->sent);
    stop(way->receive);
    if (way->stream != NULL) {
        nng_stream_free(way->stream);
    }
    if (way->dialer != NULL) {
        nng_stream_dialer_free(way->dialer);
    }
    nng_aio_free(way->dial); /* NULL is fine */
    nng_aio_free(way->pause);
    nng_aio_free(way->sent);
    nng_aio_free(way->receive);
    while (way->count > 0) {
        drop_first(way);
    }
    (void)pthread_mutex_destroy(&way->lock);
    free(way);
}
