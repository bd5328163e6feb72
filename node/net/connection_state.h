/* Connection state: what the files of connection_uv.h share. Nobody else includes this.
 *
 * Lowest first; each calls only those before it:
 *
 *   connection_out_uv.c     sending answers, and closing connections
 *   connection_access_uv.c  tokens and roles
 *   connection_in_uv.c      bytes that arrive, and MessagePack-RPC, whose checks are batched across connections
 *   connection_codec_uv.c   the other protocols
 *   connection_tls_uv.c     reading from all but cleartext RPC connections
 *   connection_pacing_uv.c  how much is read from clients in each loop iteration
 *   connection_lateness_uv.c  whether requests wait too long to be read
 *   connection_uv.c         accepting connections, and the work of each loop iteration
 */
#ifndef HR_NODE_NET_CONNECTION_STATE_H
#define HR_NODE_NET_CONNECTION_STATE_H

#include <stdatomic.h>
#include <stddef.h>

#include "node/net/answer_box.h"
#include "node/net/connection_uv.h"
#include "node/net/link.h"

/* The size of one read. */
#define HR_READ_BYTES (64U << 10)

/* Up to this many unconsumed bytes are copied in front of the next read in the shared buffer. More stay in a growing
 * buffer of the connection, so that a long message is not copied again for each piece that arrives. */
#define HR_LEFT_OVER_SMALL (4U << 10)

/* The outbox is flushed at HR_UNSENT_BYTES_HIGH, so this leaves room for one more answer of any length. */
#define HR_OUTBOX_BYTES (HR_ANSWER_BYTES_MAX + HR_UNSENT_BYTES_HIGH)

/* A read of at most this size that holds exactly one check is batched with those of other connections, because
 * preparing a check (hr_shard_prepare) pays off only in a batch. */
#define HR_SMALL_READ_BYTES 512

/* SERVING -> ENDING -> CLOSED, or straight to CLOSED. The memory is freed in libuv's close callback. */
enum hr_connection_state { HR_CONNECTION_SERVING, HR_CONNECTION_ENDING, HR_CONNECTION_CLOSED };

/* UNKNOWN: the RPC port accepts several transports, and the first byte has not arrived yet. */
enum hr_transport { HR_TRANSPORT_CLEAR, HR_TRANSPORT_UNKNOWN, HR_TRANSPORT_TLS, HR_TRANSPORT_NODE_TLS };

#define HR_ROLE_BIT(role) (1U << (role))

/* The additional state of a connection that has a codec. */
struct hr_codec_connection {
    struct hr_channel channel; /* first: see connection_of */
    struct hr_connection *connection;
    const struct hr_codec *codec;
    bool wants_end;    /* the codec has asked for it */
    uint64_t requests; /* the part of channel.requests that is in the stats */
    uint64_t reserved_bytes;
    hr_ns timer_is_for; /* 0: it is stopped */
    uv_timer_t timer;
    max_align_t state[];
};

/* Calls that a codec has submitted, and that are carried out when its operation has returned. */
struct hr_submitted_call {
    uint64_t tag;
    enum hr_method method;
    unsigned roles;                /* the connection's, at that time */
    struct hr_token_digest digest; /* likewise */
    size_t from, bytes;            /* of its params; 0 bytes: they did not fit */
};

struct hr_submitted {
    struct hr_submitted_call *calls;
    uint32_t count, room;
    char *params;
    size_t params_bytes, params_room;
};

enum hr_token_refusal { HR_TOKEN_MISSING, HR_TOKEN_INVALID, HR_TOKEN_LACKS_ROLE, HR_TOKEN_REFUSALS };

/* Refusals for one cause at one door. */
struct hr_refusal_log {
    hr_ns quiet_until;
    uint64_t count; /* since the last line */
};

/* A connection's unread bytes. Those that were there at one moment are timed until the last of them is read. */
struct hr_read_backlog {
    size_t timed_bytes; /* that are left; 0: none are timed */
    hr_ns timed_since;  /* by hr_read_pacing.running_ns */
    hr_ns last_wait_ns; /* of the bytes that were timed before; 0: the socket has been empty since */
    bool was_read_full; /* the last read filled its buffer */
};

struct hr_connection {
    struct hr_link link;      /* in `due`, `later`, `handshakes`, `ending` or no list. First: see of_link */
    struct hr_link partial;   /* in `partial` while a message is incomplete or the peer does not read */
    struct hr_link evictable; /* in `unproven` or `operators` while it may be closed to make room */
    struct hr_link guest;     /* in `guests` */
    struct hr_link unread;    /* in `read_queue` */
    hr_ns partial_ends_at, evictable_at;
    struct hr_connections *all;
    uint64_t id; /* a serial number and, in the low bits, the slot */
    enum hr_connection_state state;
    enum hr_door door;
    enum hr_transport transport;
    unsigned roles;           /* HR_ROLE_BIT of each that it may act in */
    bool has_token;           /* `digest` is of a token that was valid */
    bool lacks_tls;           /* cleartext on an RPC port with TLS: good for other nodes' packets only */
    bool is_node;             /* it has sent a `peer` notification, and so claims to be another node */
    bool is_member;           /* one of its packets was sealed with the cluster's key */
    bool is_reserved;         /* it has a place in the reserve */
    bool listens;             /* that node also reads packets from this connection */
    bool carries_peer_output; /* packets have been sent to that node on this connection */
    bool has_small;           /* it has a check in the batch `small` */
    bool is_choked;           /* its peer does not read */
    bool is_paused;           /* too many in flight */
    bool has_queued;          /* it is or was in `handshakes` */
    bool is_reading;          /* uv_read_start is in effect, or it is in `read_queue` */
    bool is_dequeued;         /* it has left `read_queue`, and has not been read since */
    bool has_ended;           /* the peer will send no more */
    bool is_shut;             /* we will send no more, and all was sent */
    hr_ns ends_at;            /* ENDING: when it is closed at the latest */
    hr_ns read_at;            /* when bytes were last read */
    uint64_t next_round;      /* in which it may read again; see hr_read_pacing */
    struct hr_read_backlog backlog;
    struct hr_owed owed; /* its answers in the outbox */
    char *kept;          /* what has arrived and no event has consumed yet */
    size_t kept_bytes, kept_room;
    size_t unsent_bytes;               /* held for writes that libuv has not finished */
    size_t stalled_bytes;              /* choked: what libuv had left to write when the deadline was set */
    struct hr_session session;         /* with a codec, only its count of calls in flight is used */
    struct hr_codec_connection *coded; /* NULL: it speaks MessagePack-RPC */
    struct hr_tls *tls;
    struct hr_token_digest digest;
    uv_tcp_t tcp;
    uv_shutdown_t shutdown;
};

struct hr_read_lateness {
    hr_ns sample_at;       /* the first read from then on is sampled */
    uint64_t pauses;       /* stats.paused at the last sample */
    uint32_t late_samples; /* less the timely ones since */
};

/* The reads from clients. All but the first four fields are of this turn. */
struct hr_read_pacing {
    uint64_t round;
    hr_ns running_ns; /* the clock for waits, which leaves out pauses */
    hr_ns last_turn_wait_ns;
    bool was_last_turn_full;
    hr_ns turn_at, first_read_at;
    hr_ns wait_ns; /* the longest that the bytes read have waited */
    uint32_t skipped_count;
    bool has_read;
    bool is_out_of_time; /* a connection has found the turn's time used up */
    bool is_skipping;    /* the last connection got no buffer, because it is not its turn */
};

struct hr_connections {
    struct hr_connections_config config;
    struct hr_connections_stats stats;
    uv_alloc_cb on_alloc, on_other_alloc; /* libuv's callbacks, as pointers because a lower file starts reading */
    uv_read_cb on_read, on_other_read;    /* other: with TLS or a codec */
    uint32_t slot_count;
    struct hr_connection **slots; /* NULL: free */
    uint32_t *free_slots;         /* a stack */
    uint32_t free_count;
    uint64_t serial;
    uint64_t handles; /* on the loop, those that are closing included */
    bool is_draining; /* only other nodes are still read, because they answer forwarded requests */
    bool is_stopped;  /* nothing is read any more */
    struct hr_link due, later, ending, partial; /* later: due in the next turn */
    struct hr_link unproven, operators;         /* evictable, oldest first */
    struct hr_link guests;                      /* in the reserve, and no members; least recently used first */
    uint32_t guest_count;
    struct hr_read_pacing pacing;
    struct hr_read_lateness lateness;
    struct hr_link read_queue;        /* not polled until a round has room for them, oldest first */
    struct hr_link handshakes;        /* paused until a turn has time for them, oldest first */
    hr_ns handshakes_ns;              /* what handshakes have taken in this turn */
    uint32_t handshakes_left;         /* those out of the queue that this turn had no time for */
    _Atomic uint32_t drainable_count; /* connections whose codec has `drain`, but the operator's */
    struct hr_refusal_log refusals[HR_DOOR_COUNT][HR_TOKEN_REFUSALS];
    struct hr_refusal_log refused_requests[HR_DOOR_COUNT];
    struct hr_submitted submitted, running;
    char *call_buffer, *answer_buffer;     /* for codecs: HR_FRAME_BYTES_MAX, HR_ANSWER_BYTES_MAX; behind the outbox */
    struct hr_answer_box outbox;           /* answers that are not written yet */
    hr_ns held_since;                      /* since when answers have been held back in the outbox; 0: none are */
    struct hr_call small[HR_TOGETHER_MAX]; /* each a part of the read buffer */
    uint32_t small_count;
    hr_ns small_since;             /* when the first of them was read */
    struct hr_session_event event; /* if has_event: decoded already, and the next to be served */
    bool has_event;
    uv_tcp_t spare; /* accepts a connection for which there is no memory; in use while data is set */
    uv_stream_t *waiting_listeners[HR_DOOR_COUNT]; /* their next connection waits for the spare or a free slot */
    bool has_waiting_listener;
    char ciphertext[HR_READ_BYTES - HR_TLS_RECORD_BYTES]; /* so that its plaintext fits one read */
    char read_buffer[HR_TOGETHER_MAX * HR_SMALL_READ_BYTES + HR_LEFT_OVER_SMALL + HR_READ_BYTES];
};

static inline uv_stream_t *hr_connection_stream(struct hr_connection *connection)
{
    return (uv_stream_t *)&connection->tcp;
}

/* True if a clean stop asks the client to leave, and waits for that. */
static inline bool hr_connection_is_drainable(const struct hr_connection *connection)
{
    return connection->coded != NULL && connection->coded->codec->drain != NULL && connection->door != HR_DOOR_OPERATOR;
}

/* True if the node asks for tokens, and the connection has shown neither a valid one nor a sealed packet. */
static inline bool hr_connection_is_stranger(const struct hr_connection *connection)
{
    return connection->all->config.doors->tokens != NULL && connection->door != HR_DOOR_OPERATOR &&
           !hr_link_is_alone(&connection->evictable);
}

static inline struct hr_connection *hr_connection_of_evictable(struct hr_link *link)
{
    return (struct hr_connection *)(void *)((char *)link - offsetof(struct hr_connection, evictable));
}

/* The bytes that a buffer of this size adds to partial_bytes. */
static inline uint64_t hr_connection_counted(size_t room)
{
    return room > HR_LEFT_OVER_SMALL ? room : 0;
}

/* --- connection_out_uv.c --- */

/* NULL: the connection is closed or ending. */
struct hr_connection *hr_connections_find(const struct hr_connections *all, uint64_t id);

/* Closes at once, and drops unsent answers. The memory stays until libuv is done with it. */
void hr_connection_close(struct hr_connection *connection);

/* Sends the pending answers, then closes. */
void hr_connection_end(struct hr_connection *connection, hr_ns now);

/* The peer will send no more. The connection ends once its calls are answered. */
void hr_connection_note_peers_end(struct hr_connection *connection, hr_ns now);

/* Starts or stops reading to match the state of the connection. Closes it if reading cannot start. */
void hr_connection_settle_reading(struct hr_connection *connection);

/* False once a stop of the node forbids serving more of its requests. Other nodes are served while draining, and the
 * operator's port always. */
bool hr_connection_may_go_on(const struct hr_connection *connection);

/* True if its requests are not served because the peer does not read its answers. A connection that carries packets to
 * another node is exempt: its input holds answers to forwarded requests, and its output is queued in peer_uv.c. */
bool hr_connection_is_held_up(const struct hr_connection *connection);

/* True if answers are still to come: a call is in flight, requests are held back, or the codec has set a timer. */
bool hr_connection_is_busy(const struct hr_connection *connection);

/* Queues the connection for hr_connections_resume in this iteration of the loop. */
void hr_connection_make_due(struct hr_connection *connection);

/* Pauses the connection until the next iteration of the loop. */
void hr_connection_rest(struct hr_connection *connection);

/* The connection is closed as slow after HR_PARTIAL_NS_MAX, unless it leaves the list `partial` before. */
void hr_connection_set_deadline(struct hr_connection *connection, hr_ns now);

void hr_connection_drop_kept(struct hr_connection *connection);

/* Sends the pending output of the TLS session: handshake, records or alerts. */
void hr_connection_send_tls_output(struct hr_connection *connection);

/* Assigns to this connection the bytes that were packed after hr_connections_begin_answer. */
void hr_connection_put_answers(struct hr_connection *connection, size_t bytes);

/* The same for one answer. One that did not fit is replaced by an error. */
void hr_connection_put_answer(struct hr_connection *connection, uint64_t msgid, struct hr_packer *answer);

/* Answers a call that had to wait, on a connection without a codec. */
void hr_connection_end_answer(struct hr_connection *connection, uint64_t msgid, struct hr_packer *answer);

/* Called after a read. Sends the connection's answers now, unless it has calls in flight whose answers may join
 * them. */
void hr_connection_send_or_wait(struct hr_connection *connection);

/* Sends all answers in the outbox. */
void hr_connections_flush(struct hr_connections *all);

/* As hr_connections_flush, but holds back the answers of connections with calls in flight, for at most
 * HR_ANSWERS_HELD_NS_MAX. */
void hr_connections_flush_in_company(struct hr_connections *all, hr_ns now);

/* --- connection_access_uv.c --- */

/* Sets its roles by its door, its transport and its token. */
void hr_connection_review_roles(struct hr_connection *connection);

/* As hr_channel_login. */
enum hr_login hr_connection_login(struct hr_connection *connection, struct hr_span token);

/* The log line of hr_channel_note_refusal. */
void hr_connection_log_refused_request(const struct hr_connection *connection, const char *why);

/* Fills in the fault for a call that needs `role`. `roles` are the connection's at the time of the call. */
void hr_connection_explain_refusal(const struct hr_connection *connection, unsigned roles, enum hr_role role,
                                   struct hr_fault *ret_fault);

/* Carries out one call, if those roles permit it. `digest` is of the token that they came from. */
enum hr_served hr_connection_serve(struct hr_connection *connection, unsigned roles,
                                   const struct hr_token_digest *digest, const struct hr_call *call, struct hr_now now,
                                   struct hr_packer *out);

/* --- connection_reserve_uv.c --- */

/* May evict a guest. False: the reserve is full. */
bool hr_reserve_make_place(struct hr_connections *all, hr_ns now);
void hr_reserve_enter(struct hr_connection *connection, hr_ns now);

/* These two accept any connection. After end_visit it keeps its place, and is not evicted. */
void hr_reserve_end_visit(struct hr_connection *connection);
void hr_reserve_leave(struct hr_connection *connection);

/* For a call on a connection in the reserve. False: it is a client's, for which there is no room, and is now closed. */
bool hr_reserve_admits(struct hr_connection *connection, enum hr_method method, hr_ns now);

/* --- connection_in_uv.c --- */

/* Saves the unconsumed bytes in the connection's own buffer, and points *rest there. is_kept: they are in that buffer
 * already, not in the shared one. False: no room. */
bool hr_connection_keep(struct hr_connection *connection, struct hr_span *rest, bool is_kept);

/* Makes room for so many more bytes where hr_connection_on_alloc points. False: there is none. */
bool hr_connection_make_room(struct hr_connection *connection, size_t bytes);

/* There is no room for an RPC message that has arrived in part. */
void hr_connection_refuse_partial(struct hr_connection *connection, struct hr_span rest, hr_ns now);

/* True if rpc.partial_max lets it hold so many more bytes. Closes older strangers to make room. */
bool hr_connection_find_memory(struct hr_connection *connection, size_t bytes);

void hr_connections_note_latency(struct hr_connections *all, hr_ns since, uint32_t answered);

void hr_connection_on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer);
void hr_connection_on_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer);

/* Serves the requests that were held back, and reads again, once back-pressure has ended. */
void hr_connection_resume(struct hr_connection *connection, struct hr_now now);

/* Serves the batch of small checks. Each is answered by a write of its own. */
void hr_connections_serve_small(struct hr_connections *all, struct hr_now now);

/* --- connection_codec_uv.c --- */

/* False: no memory. */
bool hr_codec_connection_open(struct hr_connection *connection, const struct hr_codec *codec);

/* Shows the codec what has arrived, which begins with what was kept, and may be empty. */
void hr_codec_connection_read(struct hr_connection *connection, struct hr_span arrived, struct hr_now now);

void hr_codec_connection_end_answer(struct hr_connection *connection, uint64_t tag, const struct hr_packer *answer);
void hr_codec_connection_drain(struct hr_connection *connection, struct hr_now now);
void hr_codec_connection_refuse(struct hr_connection *connection, enum hr_door_refusal why, struct hr_now now);

/* --- connection_tls_uv.c --- */

/* True if its next read may be a step of a handshake. */
bool hr_connection_may_handshake(const struct hr_connection *connection);

/* Renews the time for handshakes, and reads from the next few of `handshakes` again. Call it once in each turn. */
void hr_connections_resume_handshakes(struct hr_connections *all);

void hr_connection_on_other_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer);
void hr_connection_on_other_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer);

/* --- connection_lateness_uv.c --- */

void hr_connection_sample_lateness(const struct hr_connection *connection, hr_ns now);

/* Call it after each read of requests. */
static inline void hr_connection_watch_lateness(const struct hr_connection *connection, hr_ns now)
{
    if (now >= connection->all->lateness.sample_at) {
        hr_connection_sample_lateness(connection, now);
    }
}

/* --- connection_pacing_uv.c --- */

void hr_connections_renew_pacing(struct hr_connections *connections, hr_ns now);

/* These stand for both pairs of callbacks above. */
void hr_connection_on_paced_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_buffer);
void hr_connection_on_paced_read(uv_stream_t *stream, ssize_t count, const uv_buf_t *buffer);

#endif
