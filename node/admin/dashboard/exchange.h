/* Exchange: fetches the samples and the status of the region's other nodes. A node asks only while its dashboard is
 * open, so a closed one sends nothing. Messages may be lost, duplicated or late: a request is repeated every second,
 * and a response counts only if it begins at the asker's cursor. Both are MessagePack:
 *
 *   request   [0, run, cursor]
 *   response  [1, run, cursor, next cursor, has more, status, [[age in ms, sample]...]]
 *
 * `run` tells the runs of the asked node apart, as its cursors begin anew at each start.
 *
 * Thread: one at a time. Memory: the struct, zero-filled but for its config; the heap for each peer's status. */
#ifndef HR_NODE_ADMIN_DASHBOARD_EXCHANGE_H
#define HR_NODE_ADMIN_DASHBOARD_EXCHANGE_H

#include "gossip/swim/member.h"
#include "node/admin/dashboard/dashboard.h"
#include "rpc/msgpack/pack_msgpack.h"

#define HR_EXCHANGE_INTERVAL_NS HR_NS_PER_S
#define HR_EXCHANGE_WATCH_NS (10 * HR_NS_PER_S) /* how long it goes on after the page last asked */
#define HR_EXCHANGE_STATUS_BYTES_MAX (16U << 10)

/* Small, because forwarded requests share the connection. */
#define HR_EXCHANGE_SAMPLES_BYTES_MAX (32U << 10)
#define HR_EXCHANGE_MESSAGE_BYTES_MAX (HR_EXCHANGE_STATUS_BYTES_MAX + HR_EXCHANGE_SAMPLES_BYTES_MAX + 64)

struct hr_exchange_config {
    const struct hr_members *members;
    struct hr_activity_history *history;
    uint64_t run;
    void (*send)(void *user, uint64_t to, struct hr_span message);
    void (*pack_status)(void *user, struct hr_packer *out); /* one value of up to HR_EXCHANGE_STATUS_BYTES_MAX */
    void *user;
};

struct hr_exchange_peer {
    uint64_t id, run, cursor;
    bool is_current; /* its whole history was fetched since the page was opened */
    bool is_awaited; /* it has not answered since asked_at */
    hr_ns asked_at;
    char *status; /* its latest; NULL: none */
    size_t status_bytes;
};

struct hr_exchange {
    struct hr_exchange_config config;
    hr_ns watched_until, ask_at;
    struct hr_exchange_peer peers[HR_MEMBERS_MAX]; /* by member index */
    char message[HR_EXCHANGE_MESSAGE_BYTES_MAX];
};

void hr_exchange_deinit(struct hr_exchange *exchange);

/* The page is open. */
void hr_exchange_watch(struct hr_exchange *exchange, hr_ns now);

void hr_exchange_tick(struct hr_exchange *exchange, hr_ns now);

/* A malformed message changes nothing. */
void hr_exchange_receive(struct hr_exchange *exchange, uint64_t from, struct hr_span message, hr_ns now);

/* NULL: that member was never asked. */
const struct hr_exchange_peer *hr_exchange_peer(const struct hr_exchange *exchange, uint32_t member);

#endif
