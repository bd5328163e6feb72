/* Failover: gets one request answered by some node before a deadline. docs/internals/clients.md has the rules, which
 * the Python client follows too. */
#ifndef HR_CLIENTS_C_FAILOVER_H
#define HR_CLIENTS_C_FAILOVER_H

#include <stdint.h>

#include "clients/c/client.h"

/* A node remembers an id for 60 s at most, so nothing is sent again later than this. */
#define HRC_RESEND_MS_MAX 59000
#define HRC_ID_TTL_MARGIN_MS 1000  /* by which an id outlasts the timeout */
#define HRC_PROBE_INTERVAL_MS 1000 /* during an outage */

enum hrc_delivery {
    HRC_REPEATABLE,  /* running it twice does no harm */
    HRC_ONCE,        /* once it is sent, its answer is awaited until the deadline */
    HRC_BEST_EFFORT, /* once it is sent, its answer is awaited for one attempt, and may be missing */
};

struct hrc_call {
    const char *method; /* NULL: only connect */
    struct headroom_bytes params;
    enum hrc_delivery delivery;
    int64_t started_ms, timeout_ms;
    int64_t waited_ms;  /* for nodes; the process's own delays do not count against the timeout */
    int64_t attempt_ms; /* of the next attempt */
    int64_t probe_ms;   /* not 0: the call probes an outage, and gives up so soon unless a node answers */

    const struct headroom_request *routed; /* a check that may go straight to its owner; else NULL */
    struct hrc_owner *owner;               /* the node that answered in that way, or NULL */

    bool was_answered; /* some node has answered, if only with an error */
    bool is_in_doubt;  /* some node may have run it without saying so */
    struct headroom_bytes result;
};

/* A call that starts now, with the client's timeout, or else `default_timeout_ms`. */
struct hrc_call hrc_call_begin(const struct headroom *client, const char *method, int64_t default_timeout_ms);

/* False: client->error says why. The same call may be run again with other params, in the time that it has left. */
bool hrc_call_run(struct headroom *client, struct hrc_call *call);

/* After a degraded answer of the current node, which may be cut off from the others: later calls go to the next. */
void hrc_leave_degraded(struct headroom *client);

#endif
