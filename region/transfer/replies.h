/* Callbacks for data besides counters that moves with a partition, such as the stored replies of idempotent requests
 * (node/core/core_partition.c). Each may be NULL. */
#ifndef HR_REGION_TRANSFER_REPLIES_H
#define HR_REGION_TRANSFER_REPLIES_H

#include <stdint.h>

#include "base/span.h"
#include "base/units.h"
#include "limiter/persist/age.h"

#define HR_OWNERSHIP_REPLY_BYTES_MAX 65536U

struct hr_ownership_replies {
    /* Yields the next item from *cursor (0 at first), of at most HR_OWNERSHIP_REPLY_BYTES_MAX; false at the end. */
    bool (*next)(void *user, uint32_t partition, uint64_t *cursor, struct hr_span *ret_reply);
    /* The same for a partition that this node has lost, for its holder (recovery.h). */
    bool (*next_returned)(void *user, uint32_t partition, uint64_t *cursor, struct hr_span *ret_item);
    /* When an item was written, on a clock of its sender that has the rate of the steady one; -1: it does not say. */
    hr_ns (*written_at)(struct hr_span reply);
    /* Installs an item on the receiving node. The age is a lower bound. */
    void (*apply)(void *user, uint32_t partition, struct hr_span reply, struct hr_age age, hr_ns now);
    /* Discards the items of a partition that has left this node. */
    void (*drop)(void *user, uint32_t partition);
    /* True while an open hold or a claimed id may still change the frozen partition; the hand-over waits. */
    bool (*is_busy)(void *user, uint32_t partition);
    void *user;
};

#endif
