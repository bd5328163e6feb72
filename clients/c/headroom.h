/* libheadroom: the C client of the Headroom rate limiter. The manual is clients/c/README.md.
 *
 * Threads: a client is used by one thread at a time, so give each thread its own. Clients share nothing.
 * Every call blocks until it has an answer or its timeout has passed. Once no node has answered in time, calls fail at
 * once with HEADROOM_TIMEOUT, except for one probe a second. No call raises a signal.
 * Memory: arguments are borrowed for the call. What a call returns belongs to the client.
 * ABI: structs grow only at their end. Set `size` to the sizeof of those you pass in, and unused members to zero. */
#ifndef HEADROOM_H
#define HEADROOM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Later versions may add values: treat one that you do not know as a failure. */
enum headroom_status {
    HEADROOM_OK = 0,
    /* The same call will fail again. */
    HEADROOM_INVALID_ARGUMENT = 1,
    HEADROOM_NOT_FOUND = 2,
    HEADROOM_UNAUTHENTICATED = 3,
    HEADROOM_PERMISSION_DENIED = 4,
    HEADROOM_UNIMPLEMENTED = 5,
    /* A node could not serve the call. */
    HEADROOM_UNAVAILABLE = 6,
    HEADROOM_RESOURCE_EXHAUSTED = 7,
    HEADROOM_DEADLINE_EXCEEDED = 8,
    HEADROOM_INTERNAL = 9,
    /* There is no answer. The call may or may not have taken effect. */
    HEADROOM_UNREACHABLE = 10,
    HEADROOM_TIMEOUT = 11,
    HEADROOM_BAD_ANSWER = 12,
    HEADROOM_NO_MEMORY = 13
};

/* Bits of headroom_options.flags. */
#define HEADROOM_FAIL_CLOSED 1U  /* deny a check that no node decides; the default is to allow it */
#define HEADROOM_TLS 2U          /* use TLS; tls_ca and tls_certificate imply it */
#define HEADROOM_IN_ORDER 4U     /* prefer the first node; the default is a random one. It implies the next */
#define HEADROOM_NO_DIRECT 8U    /* send every check to the current node, not to the listed node that owns it */
#define HEADROOM_NO_REMEMBER 16U /* ask for every check, also for one that was denied a moment ago */

struct headroom_options {
    size_t size;
    const char *nodes;           /* of one region: "HOST:PORT,HOST:PORT"; NULL: 127.0.0.1:7400 */
    const char *token;           /* NULL: none */
    const char *tls_ca;          /* PEM file; NULL: the system's CAs */
    const char *tls_certificate; /* PEM file of a client certificate; NULL: none */
    const char *tls_key;         /* NULL: it is in the certificate's file */
    uint32_t timeout_ms;         /* of a whole call; 0: 2 s for a check, 5 s for other calls */
    uint32_t attempt_timeout_ms; /* after which a silent node is left; 0: half the timeout, 500 ms at most */
    uint64_t flags;
};

struct headroom_attribute {
    const char *name;
    const char *value; /* at most 1,024 bytes of UTF-8; NULL: the attribute is absent */
};

struct headroom_request {
    size_t size;
    const struct headroom_attribute *attributes;
    size_t attribute_count;
    const char *const *limits; /* names of the only limits that apply; none: all */
    size_t limit_count;
    const char *id;       /* your own idempotency key; NULL: the library makes one for its retries */
    uint64_t age_ms;      /* for a refund, the time since the charge; 0: unknown */
    uint64_t max_wait_ms; /* for a check, the longest delay_ms to wait for tokens; 0: buckets deny instead */
};

struct headroom_limit {
    const char *name;
    const char *lease; /* for headroom_renew and headroom_release; NULL: no slot was taken */
    int64_t limit, remaining, retry_after_ms, reset_after_ms;
    bool allowed;
    bool shadow; /* it counts, but does not affect the decision */
};

struct headroom_decision {
    bool allowed;
    bool degraded;                /* the node decided without a counter's owner, or denied for a silent region */
    bool warning;                 /* a limit has reached its warn_at */
    enum headroom_status failure; /* not HEADROOM_OK: no node decided, for this reason */
    int64_t retry_after_ms;       /* if denied; -1: waiting does not help */
    int64_t delay_ms;             /* if allowed: wait this long before you go on */
    const char *decided_by;       /* a limit or a rule; may be NULL */
    const char *reason;           /* "rule", "challenge", "block", "full" or NULL */
    const struct headroom_limit *const *limits;
    size_t limit_count;
    bool remembered; /* the library has repeated a recent denial of the same request, without asking a node */
    bool refundable; /* a limit has refund_on: end the request with headroom_report_cost */

    int64_t warning_percent; /* with `warning`: the highest level of warn_at that is reached; 0: not known */
};

struct headroom;

/* Makes a client, and does not connect yet. `options` may be NULL. *ret_client is set after a failure too, so that
 * headroom_error can explain it, and must always be closed. It is NULL only if memory has run out. */
enum headroom_status headroom_open(const struct headroom_options *options, struct headroom **ret_client);
void headroom_close(struct headroom *client);

/* Optional: connects now, to find an unreachable node, or a wrong certificate or token, at start. */
enum headroom_status headroom_connect(struct headroom *client);

/* Why the last call failed, or why its decision has a `failure`, as one line; else "". Valid until the next call. */
const char *headroom_error(const struct headroom *client);

/* Decides a request, and consumes `cost` (usually 1) if it is allowed; a peek consumes nothing. If no node can decide,
 * the result is still HEADROOM_OK, and the decision follows HEADROOM_FAIL_CLOSED. After any other result it denies.
 * *ret_decision is always set, and is valid until the client's next check or peek. */
enum headroom_status headroom_check(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                    const struct headroom_decision **ret_decision);
enum headroom_status headroom_peek(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                   const struct headroom_decision **ret_decision);

/* The output of these four may be NULL. It is false, or 0, if there was no such counter or lease. */
enum headroom_status headroom_charge(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                     bool *ret_charged);
enum headroom_status headroom_refund(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                     bool *ret_refunded);
enum headroom_status headroom_renew(struct headroom *client, const char *lease, int64_t *ret_ttl_ms);
enum headroom_status headroom_release(struct headroom *client, const char *lease, bool *ret_released);

/* Tells breakers and penalties how a request ended: 0 to 999, or HEADROOM_REPORT_TIMEOUT. A report must not count
 * twice, so one that was sent is not sent again, and is HEADROOM_OK even if its answer is lost. */
#define HEADROOM_REPORT_TIMEOUT (-1)
enum headroom_status headroom_report(struct headroom *client, const struct headroom_request *request, int status);

/* The same for a refundable decision. Limits whose refund_on has the status give `cost` back, as headroom_refund does
 * with the request's limits, id and age_ms. Only with an id is it repeated. Report 499 if the client has hung up.
 * Older nodes refuse this call. */
enum headroom_status headroom_report_cost(struct headroom *client, const struct headroom_request *request, int status,
                                          uint64_t cost);

struct headroom_limit_usage {
    const char *name;
    int64_t used;     /* may exceed `limit`; -1: a strict global cap, whose total no region knows */
    int64_t previous; /* `used` of the last period; -1: not known, or the limit has no keep_previous */
    int64_t limit, reset_after_ms;
    bool estimate; /* it may differ from what was spent, as while a region is cut off */
    /* How far `used` and `previous` may be off: "exact", "brief", "pending" or "loss". Treat any other as "loss". */
    const char *accuracy, *previous_accuracy;
};

/* What the request's key has used of each limit. It charges nothing, and needs the role `read`. The *ret_count results
 * are valid until the next call. */
enum headroom_status headroom_usage(struct headroom *client, const struct headroom_request *request,
                                    const struct headroom_limit_usage *const **ret_limits, size_t *ret_count);

struct headroom_bytes {
    const void *data;
    size_t size;
};

/* Calls any method of docs/reference/rpc.md. `params` is one MessagePack map, or empty; the result is one MessagePack
 * value, valid until the next call. The request is sent at most once, unless `flags` has HEADROOM_IDEMPOTENT, which is
 * safe for a `throttle` with an `id`. */
#define HEADROOM_IDEMPOTENT 1U
enum headroom_status headroom_call(struct headroom *client, const char *method, struct headroom_bytes params,
                                   unsigned flags, struct headroom_bytes *ret_result);

/* For logs and diagnosis: the HOST:PORT of the current node, and its socket or -1. Do not read, write or close the
 * socket. */
const char *headroom_node(const struct headroom *client);
int headroom_socket(const struct headroom *client);

#ifdef __cplusplus
}
#endif

#endif
