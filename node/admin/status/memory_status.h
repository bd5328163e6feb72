/* Memory status: how full the pools are and which limits overflow, for the log, `status` and metrics. */
#ifndef HR_NODE_ADMIN_STATUS_MEMORY_STATUS_H
#define HR_NODE_ADMIN_STATUS_MEMORY_STATUS_H

#include "limiter/memory/accounts.h"
#include "node/admin/control.h"

/* The limiter's pools (enum hr_pool) come first. */
enum {
    HR_POOL_REPLIES = HR_POOLS,
    HR_POOL_REPLY_BYTES,
    HR_POOL_THROTTLE_RATES,
    HR_POOL_GLOBAL,
    HR_POOL_STRICT_COUNTERS,
    HR_NODE_POOLS
};

struct hr_memory_log {
    hr_ns look_at, quiet_until[HR_NODE_POOLS];
    bool is_high[HR_NODE_POOLS];
    bool has_dormant, lacks_copies; /* as last logged */
    uint64_t dormant_dropped;
    hr_ns dormant_quiet_until;
};

/* Called in each turn of a worker, on its thread. Logs each pool and each limit once a minute at most. */
void hr_memory_log_turn(struct hr_memory_log *state, const struct hr_control *control, uint32_t worker, hr_ns now);

/* Adds the pools of one worker, which must be paused, to sums that began as zeros. */
void hr_add_pools(const struct hr_control *control, uint32_t worker, hr_ns now,
                  struct hr_metrics_pool sums[HR_NODE_POOLS]);

/* The same for its dormant counters and missing copies. */
void hr_add_spare_memory(const struct hr_control *control, uint32_t worker, hr_ns now, struct hr_metrics_memory *sums);

/* The rest sum over all workers, which must be paused. `limit` as for hr_limiter_account. */
struct hr_account_report hr_total_account(const struct hr_control *control, uint32_t limit);
void hr_pack_memory_status(const struct hr_control *control, hr_ns now, struct hr_packer *out);

struct hr_memory_shortage {
    char warning[HR_NODE_POOLS * 128]; /* the pools that are nearly full, each with advice; empty: none */
    uint64_t copies_missing;
};
struct hr_memory_shortage hr_memory_shortage(const struct hr_control *control, hr_ns now);

#endif
