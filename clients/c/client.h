/* Client: the state behind `struct headroom`. client.c opens and closes it, failover.c finds a node that answers, and
 * calls.c has the public calls. */
#ifndef HR_CLIENTS_C_CLIENT_H
#define HR_CLIENTS_C_CLIENT_H

#include <stdint.h>

#include "clients/c/answer_msgpack.h"
#include "clients/c/buffer.h"
#include "clients/c/connection.h"
#include "clients/c/denials.h"
#include "clients/c/error.h"
#include "clients/c/headroom.h"
#include "clients/c/nodes.h"
#include "clients/c/owners.h"

struct headroom {
    bool is_open; /* false: headroom_open has failed, and `error` stays as it is */
    bool fails_closed, remembers;
    uint32_t timeout_ms, attempt_timeout_ms; /* as in the options */
    struct hrc_buffer login;                 /* the params of `auth`; empty: there is no token */

    struct hrc_nodes nodes;
    struct hrc_connection connection;
    uint32_t msgid;
    const char *node;        /* the text of the one that was tried last */
    int64_t home_at_ms;      /* when to return to the home node */
    struct hrc_place silent; /* the last node that timed out */
    int64_t silent_until_ms; /* ... and until when it is avoided */
    int64_t stays_until_ms;  /* a degraded answer causes no failover before this time */
    int64_t probe_at_ms;     /* not 0: no node answered the last call, and none is asked before this time */

    struct hrc_owners owners;
    struct hrc_denials denials;

    struct hrc_buffer params, request;
    struct msgpack_zone *arena, *decision_arena;
    struct headroom_decision decision;
    struct hrc_error error;
};

/* Starts a public call. False: the client is not open. */
bool hrc_client_begin(struct headroom *client);

/* Copies a struct that starts with its size, from a caller who may know fewer or more members than this library. */
struct hrc_sized {
    const char *name;
    size_t size_min; /* in the first release */
    size_t size;
};
bool hrc_copy_sized(const void *from, const struct hrc_sized *type, void *ret_copy, struct hrc_error *error);

bool hrc_random(void *ret_bytes, size_t size, struct hrc_error *error);

#endif
