/* Counter key: names the counter of a descriptor, as in envoy|shop|user=ann|route=pay.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_ENVOY_COUNTER_KEY_H
#define HR_NODE_DOOR_ENVOY_COUNTER_KEY_H

#include "base/hash.h"
#include "node/door/envoy/config/tree.h"

/* A valid throttle key in `room`, and another for each domain and list of entries: %, |, = and all but printable ASCII
 * are written as %XX, and what is too long ends in a hash of the whole. `node` is what the descriptor reached, whose
 * shared wildcards stand in for their values; or NULL. */
struct hr_span hr_envoy_counter_key(struct hr_span domain, const struct hr_envoy_descriptor *descriptor,
                                    const struct hr_envoy_node *node, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX]);

/* Folds a text into a hash that is the same on all nodes. */
struct hr_id128 hr_envoy_hash_more(struct hr_id128 hash, struct hr_span text);

#endif
