/* Codec: one protocol of a front door (HTTP, gRPC, Redis), without sockets, TLS or access control.
 *
 *   socket -> TLS -> codec.read -> hr_channel_submit -> role check -> core
 *   socket <- TLS <- hr_channel_write <- codec.put_answer <------------'
 *
 * The connection layer (connection_uv.h) calls the operations of a `struct hr_codec`. Within an operation the codec
 * uses its `struct hr_channel`. No channel function ever calls an operation, so a codec is never re-entered: answers
 * come by put_answer after the operation that submitted them has returned, and in any order. answer_queue.h restores
 * the order for protocols that need it. A test drives a codec through a channel with operations of its own.
 *
 * Thread: a connection stays on one worker; many workers run the same codec at once. Memory: the layer holds each
 * connection's state; what a codec takes from the heap for a peer, it reports with hr_channel_reserve. */
#ifndef HR_NODE_NET_CODEC_H
#define HR_NODE_NET_CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"
#include "base/units.h"
#include "node/config/node/config_yaml.h"
#include "node/text/problem.h"
#include "rpc/api/fault.h"
#include "rpc/api/message.h"
#include "rpc/api/method.h"
#include "rpc/msgpack/pack_msgpack.h"

/* The outcome of one call. Borrowed during put_answer. */
struct hr_call_answer {
    uint64_t tag;                 /* as submitted */
    const struct hr_fault *fault; /* NULL: there is a result. UNAUTHENTICATED, PERMISSION_DENIED: the role check */
    struct hr_span result;        /* one MessagePack value, as docs/reference/rpc.md describes it */
};

/* A page for operators. Borrowed until the operation returns, or another page is asked for. */
struct hr_page {
    unsigned status; /* 200, 500 or 503; 401 or 403 from the role check, with the reason as the body */
    const char *content_type;
    struct hr_span body;
};

/* An IPv6 address in network order. IPv4 is mapped: ::ffff:a.b.c.d. */
struct hr_peer_address {
    uint8_t bytes[16];
};

enum hr_login {
    HR_LOGIN_ACCEPTED,
    HR_LOGIN_REJECTED, /* no such token: the connection is anonymous now */
    HR_LOGIN_UNUSED,   /* the node has no tokens file, and the token is ignored */
};

/* Why the layer ends a connection. */
enum hr_door_refusal {
    HR_REFUSAL_SLOW,    /* a request took more than HR_PARTIAL_NS_MAX to arrive */
    HR_REFUSAL_NO_ROOM, /* the unconsumed bytes exceed HR_UNCONSUMED_BYTES_MAX, or the node's bound for all of them */
};

/* The most that `read` may leave unconsumed. */
#define HR_UNCONSUMED_BYTES_MAX (2U << 20)

struct hr_channel;

/* The layer's side. Codecs use the hr_channel_ functions below, which document these. */
struct hr_channel_ops {
    struct hr_packer (*begin_call)(struct hr_channel *channel);
    void (*submit)(struct hr_channel *channel, enum hr_method method, uint64_t tag, const struct hr_packer *params);
    bool (*has_room)(struct hr_channel *channel);
    void (*write)(struct hr_channel *channel, struct hr_span bytes);
    void (*end)(struct hr_channel *channel);
    bool (*reserve)(struct hr_channel *channel, ptrdiff_t bytes);
    enum hr_login (*login)(struct hr_channel *channel, struct hr_span token);
    bool (*permits)(struct hr_channel *channel, enum hr_role role, struct hr_fault *ret_fault);
    bool (*page)(struct hr_channel *channel, struct hr_span path, struct hr_page *ret_page);
    bool (*is_node_ready)(struct hr_channel *channel);
    const void *(*shared)(struct hr_channel *channel, enum hr_door door);
    void (*note_refusal)(struct hr_channel *channel, enum hr_code code, const char *why);
};

/* One connection as its codec sees it. It stays at its address from open to close. */
struct hr_channel {
    /* Set by the layer. */
    const struct hr_channel_ops *ops;
    const struct hr_node_config *config;
    enum hr_door door; /* the HTTP codec serves HR_DOOR_API, and only pages at HR_DOOR_OPERATOR */
    uint64_t id;       /* unique among the worker's connections */
    struct hr_peer_address peer;
    struct hr_now now; /* of the current operation */

    /* Set by the codec; the layer looks at them after each operation. */
    uint64_t requests; /* add 1 for each request that has arrived whole, good or bad: for metrics and timeouts */
    bool is_partial;   /* a part of a request was consumed, and the rest is due. Unconsumed bytes count by themselves */
    bool is_broken;    /* set it with hr_channel_end if the peer does not speak the protocol: for metrics */
    hr_ns wake_at;     /* steady time at which `timer` is due; 0: never. Cleared before `timer` is called */
};

struct hr_codec {
    size_t state_bytes;  /* of one connection: zero-filled, aligned as by malloc, never moved */
    struct hr_span busy; /* sent as it is to a client beyond the connection limit; may be empty */

    /* It must not write or submit: a TLS handshake may be yet to come. False: no memory; `close` is not called. */
    bool (*open)(void *state, struct hr_channel *channel);

    /* Returns how many bytes it consumed; the layer keeps the rest, and shows it again with what follows. Before each
     * request ask hr_channel_has_room, and stop if there is none; stop too while the answer queue is full. `read` is
     * called again when answers or a timer have changed something and unconsumed bytes are left. `arrived` is not
     * empty, and is borrowed for the call. */
    size_t (*read)(void *state, struct hr_span arrived);

    /* Exactly once for each submitted call, unless the connection ends first. It may submit further calls. */
    void (*put_answer)(void *state, const struct hr_call_answer *answer);

    /* Optional. After a run of other operations, before the output is sent: write what a library has buffered. */
    void (*flush)(void *state);

    /* Optional. wake_at has come. While a timer is set or a call is unanswered, the connection counts as busy. */
    void (*timer)(void *state);

    /* Optional. The node is about to stop, but still reads and answers. Tell the peer to go elsewhere (`Connection:
     * close` on the next answer, GOAWAY), answer what was delayed, and end when that is safe. Leave an idle connection
     * open, as a request may be in flight: the layer ends it after HR_DOOR_GRACE_NS. */
    void (*drain)(void *state);

    /* Optional. The layer ends the connection next: write a last word, if the protocol has one. */
    void (*refuse)(void *state, enum hr_door_refusal why);

    /* Optional. The connection is gone: free everything. Of the channel only hr_channel_reserve may be used. */
    void (*close)(void *state);

    /* Optional, all three. An immutable object for all workers (hr_channel_shared), such as files that were read.
     * `load` runs at start, even if the door is off, and on another thread after SIGHUP or when `fingerprint`, which is
     * asked once a second, has changed. NULL: *ret_problem says why; the node does not start, or keeps what it has. */
    void *(*load)(const struct hr_node_config *config, struct hr_problem *ret_problem);
    void (*unload)(void *shared);
    uint64_t (*fingerprint)(const struct hr_node_config *config);
};

/* --- calls --- */

/* Room for the params of one call: HR_FRAME_BYTES_MAX. Submit it before beginning another, or just drop it. */
static inline struct hr_packer hr_channel_begin_call(struct hr_channel *channel)
{
    return channel->ops->begin_call(channel);
}

/* `params`: from begin_call, holding one well-formed map. `tag`: the codec's own, at most HR_MSGID_MAX. Calls start in
 * the order of submission, with the role that the connection has now. It cannot fail: a missing role or params that did
 * not fit come back as a fault. One request may submit up to 1,024 calls, whatever has_room says. */
static inline void hr_channel_submit(struct hr_channel *channel, enum hr_method method, uint64_t tag,
                                     const struct hr_packer *params)
{
    channel->ops->submit(channel, method, tag, params);
}

/* Back-pressure: true if the codec may begin another request. */
static inline bool hr_channel_has_room(struct hr_channel *channel)
{
    return channel->ops->has_room(channel);
}

/* --- output --- */

/* Copies bytes to the output; many small writes leave as one. A peer that does not read is stopped, and then closed. */
static inline void hr_channel_write(struct hr_channel *channel, struct hr_span bytes)
{
    channel->ops->write(channel, bytes);
}

/* Sends what was written, then closes. Later writes and answers are dropped; only `close` follows this operation. */
static inline void hr_channel_end(struct hr_channel *channel)
{
    channel->ops->end(channel);
}

/* Counts heap that the codec holds for this peer against rpc.partial_max; negative gives it back, as closing does.
 * False: there is no room, and nothing was counted. */
static inline bool hr_channel_reserve(struct hr_channel *channel, ptrdiff_t bytes)
{
    return channel->ops->reserve(channel, bytes);
}

/* Counts a request or connection that the codec itself has refused as an error with this code, and logs it unless the
 * door has done so within a minute. `why` has nothing that the peer sent. */
static inline void hr_channel_note_refusal(struct hr_channel *channel, enum hr_code code, const char *why)
{
    channel->ops->note_refusal(channel, code, why);
}

/* --- access --- */

/* Gives the connection the role of this token until the next login; an empty token makes it anonymous. A protocol with
 * a token in each request logs in before it submits that request's calls. */
static inline enum hr_login hr_channel_login(struct hr_channel *channel, struct hr_span token)
{
    return channel->ops->login(channel, token);
}

/* The role check of submit, for what is answered without a call. False: UNAUTHENTICATED or PERMISSION_DENIED.
 * With a ret_fault of NULL it only asks: no refusal is logged or counted. */
static inline bool hr_channel_permits(struct hr_channel *channel, enum hr_role role, struct hr_fault *ret_fault)
{
    return channel->ops->permits(channel, role, ret_fault);
}

/* --- the node --- */

/* The probes and, after the role check, /metrics. `path` has no query. False: there is no such page. */
static inline bool hr_channel_page(struct hr_channel *channel, struct hr_span path, struct hr_page *ret_page)
{
    return channel->ops->page(channel, path, ret_page);
}

/* What /readyz says, for the health checks of other protocols. */
static inline bool hr_channel_is_node_ready(struct hr_channel *channel)
{
    return channel->ops->is_node_ready(channel);
}

/* What that door's codec has loaded; NULL if it has no `load`. A reload may free it once the operation has returned. */
static inline const void *hr_channel_shared(struct hr_channel *channel, enum hr_door door)
{
    return channel->ops->shared(channel, door);
}

#endif
