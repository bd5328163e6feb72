/* Usage: counts unknown domains, and hits per descriptor for envoyproxy/ratelimit's metrics, since the config folder
 * was last loaded.
 *
 * Thread: any, without locks. Memory: heap, with at most HR_ENVOY_SERIES_MAX series. */
#ifndef HR_NODE_DOOR_ENVOY_USAGE_H
#define HR_NODE_DOOR_ENVOY_USAGE_H

#include "node/door/envoy/config/tree.h"

#define HR_ENVOY_SERIES_MAX 8192
#define HR_ENVOY_DETAILED_SERIES_MAX 4096 /* beyond this many series, a new one takes no values from a request */
#define HR_ENVOY_SERIES_SLOTS (2 * HR_ENVOY_SERIES_MAX)
#define HR_ENVOY_LABEL_BYTES_MAX 128

enum hr_envoy_stat {
    HR_ENVOY_TOTAL_HITS,
    HR_ENVOY_WITHIN_LIMIT,
    HR_ENVOY_NEAR_LIMIT,
    HR_ENVOY_OVER_LIMIT,
    HR_ENVOY_SHADOW_MODE,
    HR_ENVOY_STAT_COUNT
};

struct hr_envoy_series {
    atomic_uint_fast64_t hits[HR_ENVOY_STAT_COUNT];
    char labels[]; /* as between the braces of Prometheus' format */
};

struct hr_envoy_usage {
    atomic_uint_fast64_t requests; /* counted only with USE_PROMETHEUS */
    atomic_uint_fast64_t unknown_requests;
    atomic_int unknown_state; /* guards unknown_domain */
    char unknown_domain[HR_ENVOY_LABEL_BYTES_MAX];
    atomic_uint series_count;
    struct hr_envoy_series *_Atomic series[HR_ENVOY_SERIES_SLOTS]; /* a hash table; NULL: a free slot */
};

/* NULL is allowed. */
void hr_envoy_usage_free(struct hr_envoy_usage *usage);

void hr_envoy_usage_count_unknown(struct hr_envoy_usage *usage, struct hr_span domain);

/* The first unknown domain since the last call. False: there was none. Only one thread may call it. */
bool hr_envoy_usage_take_unknown(struct hr_envoy_usage *usage, char ret_domain[HR_ENVOY_LABEL_BYTES_MAX]);

/* The series of a descriptor that has reached this node. NULL: there is no room for another. */
struct hr_envoy_series *hr_envoy_usage_series(struct hr_envoy_usage *usage, const struct hr_envoy_node *node,
                                              const struct hr_envoy_descriptor *descriptor, bool hides_dots);

#endif
