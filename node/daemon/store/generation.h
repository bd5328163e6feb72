/* Generation: stores the node's boot generation (gossip/message/generation.h).
 *
 * Thread: one at a time, before the node serves. Reads the store. */
#ifndef HR_NODE_DAEMON_STORE_GENERATION_H
#define HR_NODE_DAEMON_STORE_GENERATION_H

#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "storage/storage.h"

/* Returns the next generation: above the stored one, and at least the wall clock's seconds. Errors: of
 * hr_store_load. */
HR_MUST enum hr_err hr_generation_read(struct hr_store *store, struct hr_wall now, uint64_t *ret_boot);

/* Adds the record to a batch. It must be durable before another node learns of this boot generation. */
HR_MUST enum hr_err hr_generation_put(uint64_t boot, struct hr_store_batch *batch);

#endif
