/* Safe attributes: the names whose values may appear in logs, metrics and pages (`safe_attributes` in the node file).
 * Any other value may be a customer's name or a credential, and is shown only as a keyed hash.
 *
 * Thread: any. Pure. Memory: plain data. */
#ifndef HR_NODE_METRICS_SAFE_ATTRIBUTES_H
#define HR_NODE_METRICS_SAFE_ATTRIBUTES_H

#include <stdint.h>

#include "base/hash.h"
#include "limiter/policy/limit.h"

#define HR_SAFE_ATTRIBUTES_MAX 32

/* "#" and 32 hex digits. */
#define HR_HASHED_VALUE_BYTES 33

/* Zero-filled: none is safe. */
struct hr_safe_attributes {
    uint32_t count;
    char names[HR_SAFE_ATTRIBUTES_MAX][HR_ATTRIBUTE_NAME_BYTES_MAX + 1];
};

bool hr_attribute_is_safe(const struct hr_safe_attributes *safe, struct hr_span name);

/* Derives the key of hr_attribute_hash from the cluster's secret, so a value has the same hash on every node. */
struct hr_hash_key hr_attribute_hash_key(const struct hr_hash_key *secret);

/* Writes the substitute for an unsafe value to ret_text. The attribute's name is not hashed, so a value can be traced
 * across attributes and lists. */
struct hr_span hr_attribute_hash(const struct hr_hash_key *key, struct hr_span value,
                                 char ret_text[HR_HASHED_VALUE_BYTES]);

#endif
