/* The load generator behind `headroom bench`, `headroom-chaos run` and bench/load.c: connections spread over some
 * nodes, each with a window of requests in flight, on one libuv loop.
 *
 * Closed loop (per_second 0): each answer makes room for the next request. Open loop: requests are due at a fixed rate
 * and count their latency from when they were due.
 *
 * Thread: one at a time, except for hr_load_stop. Memory: heap; each connection has the codec's input buffer and room
 * for a window of requests. */
#ifndef HR_CLI_LOAD_LOADGEN_UV_H
#define HR_CLI_LOAD_LOADGEN_UV_H

#include <stdint.h>

#include "base/err.h"
#include "cli/load/load_codec.h"
#include "cli/load/load_nodes.h"
#include "node/net/tls_openssl.h"
#include "node/text/problem.h"

#define HR_LOAD_CONNECTIONS_MAX 10000
#define HR_LOAD_PIPELINE_MAX 4096

/* How an open loop assigns the requests that are due. */
enum hr_load_pacing {
    HR_LOAD_SPREAD, /* evenly over the connections; they wait while all windows are full */
    HR_LOAD_BURSTS, /* all to the next connection with room, as from clients that pipeline; never sleeps */
    /* Strictly in turn, every 5 ms, for a cluster under faults: a connection that breaks is opened again, and a request
     * whose connection is down or full gets no answer. */
    HR_LOAD_STEADY,
};

/* Which keys are asked for, and who sees the answers. Each function may be NULL. */
struct hr_load_workload {
    void *user;
    uint64_t (*next_key)(void *user, uint32_t node, uint64_t due_ns);
    void (*on_answer)(void *user, const struct hr_load_call *call, const struct hr_load_answer *answer,
                      uint64_t now_ns);
    /* HR_LOAD_STEADY, with one connection for each node: replaces the fixed rate and next_key. Sets the node, key and
     * time of a request that is due before until_ns. False: none is. */
    bool (*next_call)(void *user, uint64_t until_ns, struct hr_load_call *ret_call);
};

struct hr_load_plan {
    const struct hr_load_nodes *nodes;
    struct hr_load_codec codec;
    struct hr_load_workload workload;
    const struct hr_tls_context *tls; /* NULL: in clear */
    struct hr_span login;             /* sent first on each connection, and not answered; at most 4 KiB */
    enum hr_load_pacing pacing;
    uint32_t connections, pipeline; /* at least 1 */
    uint64_t requests;              /* how many; UINT64_MAX: until the time is over */
    uint64_t duration_ns;           /* how long; UINT64_MAX: until all requests are answered */
    uint64_t per_second;            /* 0: as fast as answers come */
    uint64_t timeout_ns;            /* without any answer */
};

struct hr_load;

/* Opens all connections, then starts the clock. NULL: *ret_problem says why. */
struct hr_load *hr_load_open(const struct hr_load_plan *plan, struct hr_problem *ret_problem);

/* On the monotonic clock, like every time here. */
uint64_t hr_load_start_ns(const struct hr_load *load);

/* Runs until the plan is done or stopped; once. False: a connection failed, or no answer came for timeout_ns. */
bool hr_load_run(struct hr_load *load, struct hr_load_result *ret_result, struct hr_problem *ret_problem);

/* From any thread: hr_load_run returns without waiting for answers. */
void hr_load_stop(struct hr_load *load);

/* NULL is fine. */
void hr_load_close(struct hr_load *load);

#endif
