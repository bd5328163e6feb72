/* Doors: what the listeners of all workers share: codecs, certificates, tokens, and the node behind them.
 *
 * Thread: workers read it; it is changed only while all of them are paused. Memory: the daemon's. */
#ifndef HR_NODE_NET_DOORS_H
#define HR_NODE_NET_DOORS_H

#include "node/config/node/config_yaml.h"
#include "node/config/node/tokens_sodium.h"
#include "node/net/codec.h"
#include "node/net/tls_openssl.h"
#include "node/text/log.h"

/* A node sends this byte before its TLS handshake on another's RPC port, so that it is answered with the cluster's
 * certificate and not the listener's. No MessagePack value and no TLS record begins with it. */
#define HR_NODE_TLS_PREFACE '\xc1'

/* On a stop, clients that were told to go elsewhere have this long to do so. */
#define HR_DOOR_GRACE_NS HR_NS_PER_S

/* Of the operator's port, for each worker. They are not part of rpc.connections. */
#define HR_OPERATOR_CONNECTIONS_MAX 64U

/* A call that changes something (hr_method_is_change) and had the role for it. Borrowed for the call of on_change. */
struct hr_door_change {
    enum hr_method method;
    enum hr_door door;
    struct hr_span token; /* its name; empty: the node has no tokens */
    struct hr_span params;
    struct hr_span answer; /* the whole response; empty: it went to other workers or nodes, and follows later */
};

struct hr_doors {
    const struct hr_node_config *config;
    const struct hr_codec *codecs[HR_DOOR_COUNT];     /* NULL for the RPC, which is part of the layer */
    void *shared[HR_DOOR_COUNT];                      /* what each has loaded */
    struct hr_tls_context *tls[HR_DOOR_COUNT];        /* NULL: cleartext */
    struct hr_tls_context *node_server, *node_client; /* from cluster.tls; NULL without */
    struct hr_tokens *tokens;                         /* NULL: the node file has no `auth` */
    const struct hr_log *log;                         /* for refused tokens; may be NULL */
    void (*on_change)(void *user, const struct hr_door_change *change); /* on the worker's thread; may be NULL */
    void *on_change_user;
};

#endif
