/* A run-time override as answers show it. Thread: the limiter's. */
#ifndef HR_NODE_ADMIN_OVERRIDES_OVERRIDE_MAP_H
#define HR_NODE_ADMIN_OVERRIDES_OVERRIDE_MAP_H

#include "limiter/override/overrides.h"
#include "rpc/msgpack/writer.h"

/* Packs a current entry as a map (docs/internals/customers.md). */
void hr_override_pack(const struct hr_limiter *limiter, const struct hr_override_entry *entry, struct hr_wall now,
                      struct hr_packer *out);

/* Adds a key with the entry's id, or with nil for NULL. */
void hr_override_add_id(struct hr_map *map, const char *key, const struct hr_override_entry *entry);

#endif
