/* Connection state: what the files of connection_uv.h share. Nobody else includes this.
 *
 * Lowest first: connection_out_uv.c is how answers leave, and connections end; connection_in_uv.c is what becomes of
 * the bytes that arrive; connection_uv.c has connections come, and takes their turns. Each calls only those before it.
 */
#ifndef HR_NODE_NET_CONNECTION_STATE_H
#define HR_NODE_NET_CONNECTION_STATE_H

#include "node/net/answer_box.h"
#include "node/net/connection_uv.h"
#include "node/net/link.h"

/* One read. */
#define HR_READ_BYTES (64U << 10)

/* Left over bytes up to this many are put before the next read in the shared buffer; more stay in a buffer of their
 * own, which grows as they do, so that a long message is never copied for each piece of it that arrives. */
#define HR_LEFT_OVER_SMALL (4U << 10)

/* The outbox: address space for one more answer of any length behind what makes it be sent. */
#define HR_OUTBOX_BYTES (HR_ANSWER_BYTES_MAX + HR_UNSENT_BYTES_HIGH)

/* A check that is all that was read, and no longer than this, waits for those of other connections: what one by itself
 * asks cannot be prepared, as it is wanted at once. */
#define HR_SMALL_READ_BYTES 512

/* SERVING -> ENDING -> CLOSED, or straight to CLOSED. The memory is freed in libuv's close callback. */
enum hr_connection_state { HR_CONNECTION_SERVING, HR_CONNECTION_ENDING, HR_CONNECTION_CLOSED };

struct hr_connection {
    struct hr_link link;    /* SERVING: of those due, or alone. ENDING: of those ending. First: see of_link */
    struct hr_link partial; /* of those that owe the rest of a message, or alone */
    hr_ns partial_ends_at;
    struct hr_connections *all;
    uint64_t id; /* a serial number and, in the low bits, the slot */
    enum hr_connection_state state;
    bool is_node;        /* another node's: it brings packets */
    bool listens;        /* ... and takes some */
    bool is_way_back;    /* ... and was sent some */
    bool has_small;      /* one of the small reads that wait is its */
    bool is_choked;      /* its peer does not read */
    bool is_paused;      /* too many in flight */
    bool is_reading;     /* libuv is told to */
    bool has_ended;      /* the peer will send no more */
    bool is_shut;        /* we will send no more, and all was sent */
    hr_ns ends_at;       /* ENDING: the latest */
    struct hr_owed owed; /* what the outbox has for it */
    char *kept;          /* what has arrived and no event has consumed yet */
    size_t kept_bytes, kept_room;
    struct hr_session session;
    uv_tcp_t tcp;
    uv_shutdown_t shutdown;
};

struct hr_connections {
    struct hr_connections_config config;
    struct hr_connections_stats stats;
    uv_alloc_cb on_alloc; /* when bytes arrive, for libuv: who starts to read need not know what becomes of them */
    uv_read_cb on_read;
    struct hr_connection **slots; /* NULL: free */
    uint32_t *free_slots;         /* a stack */
    uint32_t free_count;
    uint64_t serial;
    uint64_t handles; /* on the loop, those that are closing included */
    bool is_draining; /* only packets of other nodes are read any more: answers to what waits are among them */
    bool is_stopped;  /* nothing is read any more */
    struct hr_link due, later, ending, partial; /* later: due in the next turn */
    struct hr_answer_box outbox;                /* answers that are not written yet */
    hr_ns held_since;                           /* the end of a turn at which some of them stayed; 0: none has */
    struct hr_call small[HR_TOGETHER_MAX];      /* each a part of the read buffer */
    uint32_t small_count;
    hr_ns small_since;             /* the first of them was read */
    struct hr_session_event event; /* of the session that is served, where has_event: it comes first */
    bool has_event;
    uv_tcp_t spare;                /* accepts a connection for which there is no memory; in use while data is set */
    uv_stream_t *blocked_listener; /* has another such connection, and waits for the spare */
    char read_buffer[HR_TOGETHER_MAX * HR_SMALL_READ_BYTES + HR_LEFT_OVER_SMALL + HR_READ_BYTES];
};

static inline uv_stream_t *hr_connection_stream(struct hr_connection *connection)
{
    return (uv_stream_t *)&connection->tcp;
}

static inline size_t hr_connection_unsent_bytes(struct hr_connection *connection)
{
    return uv_stream_get_write_queue_size(hr_connection_stream(connection));
}

/* What a buffer of that size counts for in partial_bytes. */
static inline uint64_t hr_connection_counted(size_t room)
{
    return room > HR_LEFT_OVER_SMALL ? room : 0;
}

/* --- connection_out_uv.c --- */

/* NULL: it is closed, or ends. */
struct hr_connection *hr_connections_find(const struct hr_connections *all, uint64_t id);

/* At once; the memory stays until libuv is done with it. */
void hr_connection_close(struct hr_connection *connection);

/* Sends what is to be sent, then closes. */
void hr_connection_end(struct hr_connection *connection, hr_ns now);
void hr_connection_note_peers_end(struct hr_connection *connection, hr_ns now);

/* Has libuv read, or not, as what is known of the connection has it. That may close it. */
void hr_connection_settle_reading(struct hr_connection *connection);

/* May more be carried out for it, as far as a stop is concerned? */
bool hr_connection_may_go_on(const struct hr_connection *connection);

/* It is asked for no more answers. What another node says is read all the same: there are answers in it, and what is
 * for that node waits elsewhere. */
bool hr_connection_is_held_up(const struct hr_connection *connection);

void hr_connection_drop_kept(struct hr_connection *connection);

/* Puts the bytes that begin_answer's packer holds into the outbox for this connection; the other, one answer, which may
 * be too long. */
void hr_connection_put_answers(struct hr_connection *connection, size_t bytes);
void hr_connection_put_answer(struct hr_connection *connection, uint64_t msgid, struct hr_packer *answer);

/* After a read. */
void hr_connection_send_or_wait(struct hr_connection *connection);

/* Sends all that the outbox holds; the other leaves out, for a while, what more is to come for. */
void hr_connections_flush(struct hr_connections *all);
void hr_connections_flush_in_company(struct hr_connections *all, hr_ns now);

/* --- connection_in_uv.c --- */

void hr_connection_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer);
void hr_connection_on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer);

/* Goes on where an earlier bound has been lifted. */
void hr_connection_resume(struct hr_connection *connection, struct hr_now now);

/* Carries out the small checks that wait. Each is answered by a write of its own. */
void hr_connections_serve_small(struct hr_connections *all, struct hr_now now);

#endif
