/* Builds a shard's decision from rows that several workers have decided. */
#ifndef HR_NODE_SHARD_SHARD_ROWS_H
#define HR_NODE_SHARD_SHARD_ROWS_H

#include "node/shard/shard.h"

/* The rows' `limit` need not be set. False: only limits that no longer exist denied the check. */
bool hr_shard_join_rows(struct hr_shard *shard, struct hr_counters counters, const struct hr_row *rows);

/* Counts that decision, which is a denial. */
void hr_shard_count_denial(struct hr_shard *shard);

#endif
