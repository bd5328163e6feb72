/* Envoy key: reads the domain and the entries back from a descriptor's counter key, such as
 * envoy|shop|user=ann|route=pay (node/door/envoy/counter_key.h).
 *
 * Thread: any. Pure. */
#ifndef HR_NODE_AUDIT_ENVOY_KEY_H
#define HR_NODE_AUDIT_ENVOY_KEY_H

#include "limiter/policy/limit.h"

/* Not to be copied: it points into itself. */
struct hr_envoy_key {
    uint32_t count;
    struct hr_attribute entries[HR_ATTRIBUTES_MAX]; /* `domain`, then those that are valid as attributes */
    char texts[HR_ATTRIBUTE_VALUE_BYTES_MAX];
};

/* False: it is no such key. */
bool hr_envoy_key_split(struct hr_span text, struct hr_envoy_key *ret_key);

#endif
