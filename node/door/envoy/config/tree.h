/* Tree: the domains and descriptors of an envoyproxy/ratelimit config, and the walk that finds a descriptor's limit.
 *
 * Thread: one builds it; then any number read it and count hits. Memory: heap, freed by hr_envoy_tree_free. */
#ifndef HR_NODE_DOOR_ENVOY_CONFIG_TREE_H
#define HR_NODE_DOOR_ENVOY_CONFIG_TREE_H

#include <stdatomic.h>

#include "limiter/policy/limit.h"
#include "node/door/envoy/message.h"
#include "node/text/problem.h"

#define HR_ENVOY_NODES_MAX (256 * 1024)
#define HR_ENVOY_DEPTH_MAX 35 /* of descriptors below a domain */
#define HR_ENVOY_NOTES_MAX 8

/* What became of a hit, for metrics. */
enum hr_envoy_outcome { HR_ENVOY_WITHIN, HR_ENVOY_OVER, HR_ENVOY_OUTCOME_COUNT };

/* Headroom's additions to a rate_limit. */
struct hr_envoy_placement {
    enum hr_scope scope;
    enum hr_cap_mode cap;
    enum hr_durability durability;
    enum hr_on_partition on_partition;
    bool has_durability; /* the file sets it; a strict cap has another default */
};

struct hr_envoy_limit {
    struct hr_envoy_rate rate; /* no unit: unlimited */
    struct hr_envoy_placement placement;
    bool is_shadow, is_quota;
    struct hr_span name; /* may be empty */
    uint32_t replaces_count;
    const struct hr_span *replaces;
    struct json_t *metadata; /* the tree's reference, or NULL */
    atomic_uint_fast64_t hits[HR_ENVOY_OUTCOME_COUNT];
};

/* A domain, which has only a key, or a descriptor. */
struct hr_envoy_node {
    const struct hr_envoy_node *parent;    /* NULL: a domain */
    struct hr_span key, value;             /* an empty value stands for any */
    bool is_shared;                        /* share_threshold: all values that match have one counter */
    bool is_detailed, has_value_in_metric; /* detailed_metric, value_to_metric */
    struct hr_envoy_limit *limit;          /* or NULL */

    /* The tree's own. */
    struct hr_envoy_node *next; /* in the order of the files */
    struct hr_envoy_node *next_in_bucket;
    struct hr_envoy_node *first_wildcard, *last_wildcard, *next_wildcard;
};

struct hr_envoy_tree {
    uint64_t serial; /* unique in this process */
    uint32_t domain_count, limit_count, node_count;
    struct hr_envoy_node *first, *last;
    struct hr_envoy_usage *usage;
    struct hr_envoy_calendar calendar;
    uint32_t note_count; /* what is allowed, but has no effect */
    struct hr_problem notes[HR_ENVOY_NOTES_MAX];

    uint32_t bucket_count;
    struct hr_envoy_node **buckets;
};

/* NULL: no memory. */
struct hr_envoy_tree *hr_envoy_tree_new(void);
void hr_envoy_tree_free(struct hr_envoy_tree *tree);

/* Both copy what they are given, and are NULL or false without memory. The entry must be new. */
struct hr_envoy_node *hr_envoy_tree_add(struct hr_envoy_tree *tree, struct hr_envoy_node *parent,
                                        struct hr_envoy_entry entry);
bool hr_envoy_tree_set_limit(struct hr_envoy_tree *tree, struct hr_envoy_node *node,
                             const struct hr_envoy_limit *limit);

/* The child with exactly this key and value, or NULL. A domain is a child of NULL. */
struct hr_envoy_node *hr_envoy_tree_find(const struct hr_envoy_tree *tree, const struct hr_envoy_node *parent,
                                         struct hr_envoy_entry entry);

/* The node that the descriptor's last entry reaches, or NULL. At each level: the exact value, else the first wildcard
 * that matches, else the key alone. It never backtracks. */
const struct hr_envoy_node *hr_envoy_tree_walk(const struct hr_envoy_tree *tree, const struct hr_envoy_node *domain,
                                               const struct hr_envoy_descriptor *descriptor);

/* The nodes from the domain, which is first, down to this one. Returns how many. */
uint32_t hr_envoy_node_path(const struct hr_envoy_node *node,
                            const struct hr_envoy_node *ret_path[HR_ENVOY_DEPTH_MAX + 1]);

#endif
