/* Run-time overrides: the methods overrides.*, and the form of an override in answers. For the admin methods and
 * `explain`.
 *
 * Thread: see node/admin/control.h. */
#ifndef HR_NODE_ADMIN_OVERRIDES_OVERRIDES_H
#define HR_NODE_ADMIN_OVERRIDES_OVERRIDES_H

#include "limiter/override/overrides.h"
#include "node/admin/control.h"
#include "rpc/msgpack/writer.h"

/* --- override_map.c ---
 * A run-time override as answers show it. Thread: the limiter's. */

/* Packs a current entry as a map (docs/reference/usage.md). */
void hr_override_pack(const struct hr_limiter *limiter, const struct hr_override_entry *entry, struct hr_wall now,
                      struct hr_packer *out);

/* Adds a key with the entry's id, or with nil for NULL. */
void hr_override_add_id(struct hr_map *map, const char *key, const struct hr_override_entry *entry);

/* --- overrides_api.c ---
 * Overrides API: the methods overrides.set, .set_many, .get, .delete and .list. */

/* Packs nothing for any other method. A change is answered when it is in this node's store. */
void hr_overrides_api(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                      struct hr_now now, struct hr_packer *out);

/* The overrides that have not ended. */
uint32_t hr_overrides_count(struct hr_control *control, struct hr_now now);

#endif
