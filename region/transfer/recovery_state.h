/* Private to recovery: what both of its sides ask about a partition. Neither calls the other:
 *
 *   recovery.c          keeps the partitions that this node has lost, and sends them
 *   recovery_receive.c  merges what former owners send */
#ifndef HR_REGION_TRANSFER_RECOVERY_STATE_H
#define HR_REGION_TRANSFER_RECOVERY_STATE_H

#include "limiter/memory/estimates.h"
#include "region/transfer/recovery.h"

static inline struct hr_estimates *hr_recovery_estimates(const struct hr_recovery *recovery, uint32_t partition)
{
    return hr_limiter_estimates(hr_holdings_limiter(recovery->hand->holdings, partition));
}

static inline struct hr_merge_turn hr_recovery_turn(const struct hr_recovery *recovery, uint32_t partition)
{
    return hr_estimates_turn(hr_recovery_estimates(recovery, partition), partition, recovery->held_epochs[partition]);
}

static inline bool hr_recovery_is_complete(const struct hr_recovery *recovery, uint32_t partition)
{
    return recovery->is_complete[partition] && !hr_recovery_estimates(recovery, partition)->has_crashed;
}

#endif
