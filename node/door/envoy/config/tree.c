#include "node/door/envoy/config/tree.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "limiter/policy/match.h"
#include "node/door/envoy/envoy.h"
#include "node/door/envoy/usage.h"

#define BUCKETS_FIRST 64

struct hr_envoy_tree *hr_envoy_tree_new(void)
{
    static atomic_uint_fast64_t serial;
    struct hr_envoy_tree *tree = calloc(1, sizeof(*tree));
    struct hr_envoy_node **buckets = calloc(BUCKETS_FIRST, sizeof(struct hr_envoy_node *));
    struct hr_envoy_usage *usage = calloc(1, sizeof(*usage));
    if (tree == NULL || buckets == NULL || usage == NULL) {
        free(usage);
        free(tree);
        free(buckets);
        return NULL;
    }
    tree->serial = atomic_fetch_add(&serial, 1) + 1;
    tree->usage = usage;
    tree->buckets = buckets;
    tree->bucket_count = BUCKETS_FIRST;
    return tree;
}

void hr_envoy_tree_free(struct hr_envoy_tree *tree)
{
    if (tree == NULL) {
        return;
    }
    while (tree->first != NULL) {
        struct hr_envoy_node *node = tree->first;
        tree->first = node->next;
        hr_envoy_metadata_free(node->limit == NULL ? NULL : node->limit->metadata);
        free(node->limit);
        free(node);
    }
    hr_envoy_usage_free(tree->usage);
    free(tree->buckets);
    free(tree);
}

/* --- the index: one hash table over parent, key and value --- */

static struct hr_envoy_node **bucket_of(const struct hr_envoy_tree *tree, const struct hr_envoy_node *parent,
                                        struct hr_envoy_entry entry)
{
    uint64_t hash = hr_plain_hash(entry.key.at, entry.key.bytes, (uintptr_t)parent);
    hash = hr_plain_hash(entry.value.at, entry.value.bytes, hash);
    return &tree->buckets[hash & (tree->bucket_count - 1)];
}

static void index_node(struct hr_envoy_tree *tree, struct hr_envoy_node *node)
{
    struct hr_envoy_node **bucket = bucket_of(tree, node->parent, (struct hr_envoy_entry){node->key, node->value});
    node->next_in_bucket = *bucket;
    *bucket = node;
}

static bool grow_index(struct hr_envoy_tree *tree)
{
    struct hr_envoy_node **buckets = calloc((size_t)tree->bucket_count * 2, sizeof(struct hr_envoy_node *));
    if (buckets == NULL) {
        return false;
    }
    free(tree->buckets);
    tree->buckets = buckets;
    tree->bucket_count *= 2;
    for (struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
        index_node(tree, node);
    }
    return true;
}

struct hr_envoy_node *hr_envoy_tree_find(const struct hr_envoy_tree *tree, const struct hr_envoy_node *parent,
                                         struct hr_envoy_entry entry)
{
    struct hr_envoy_node *node = *bucket_of(tree, parent, entry);
    while (node != NULL && !(node->parent == parent && hr_span_equal(node->key, entry.key) &&
                             hr_span_equal(node->value, entry.value))) {
        node = node->next_in_bucket;
    }
    return node;
}

/* --- building --- */

static struct hr_span copy_text(char **room, struct hr_span text)
{
    struct hr_span copy = {*room, text.bytes};
    if (text.bytes > 0) {
        memcpy(*room, text.at, text.bytes);
    }
    *room += text.bytes;
    return copy;
}

struct hr_envoy_node *hr_envoy_tree_add(struct hr_envoy_tree *tree, struct hr_envoy_node *parent,
                                        struct hr_envoy_entry entry)
{
    hr_assert(hr_envoy_tree_find(tree, parent, entry) == NULL);
    if (tree->node_count == tree->bucket_count && !grow_index(tree)) {
        return NULL;
    }
    struct hr_envoy_node *node = calloc(1, sizeof(*node) + entry.key.bytes + entry.value.bytes);
    if (node == NULL) {
        return NULL;
    }
    char *room = (char *)(node + 1);
    node->parent = parent;
    node->key = copy_text(&room, entry.key);
    node->value = copy_text(&room, entry.value);
    *(tree->last == NULL ? &tree->first : &tree->last->next) = node;
    tree->last = node;
    tree->node_count++;
    tree->domain_count += parent == NULL;
    index_node(tree, node);
    if (parent != NULL && memchr(node->value.at, '*', node->value.bytes) != NULL) {
        *(parent->last_wildcard == NULL ? &parent->first_wildcard : &parent->last_wildcard->next_wildcard) = node;
        parent->last_wildcard = node;
    }
    return node;
}

bool hr_envoy_tree_set_limit(struct hr_envoy_tree *tree, struct hr_envoy_node *node, const struct hr_envoy_limit *limit)
{
    size_t text_bytes = limit->name.bytes;
    for (uint32_t i = 0; i < limit->replaces_count; i++) {
        text_bytes += limit->replaces[i].bytes;
    }
    struct hr_envoy_limit *copy = malloc(sizeof(*copy) + limit->replaces_count * sizeof(struct hr_span) + text_bytes);
    if (copy == NULL) {
        return false;
    }
    struct hr_span *replaces = (struct hr_span *)(copy + 1);
    char *room = (char *)(replaces + limit->replaces_count);
    *copy = *limit;
    copy->name = copy_text(&room, limit->name);
    copy->replaces = replaces;
    for (uint32_t i = 0; i < limit->replaces_count; i++) {
        replaces[i] = copy_text(&room, limit->replaces[i]);
    }
    node->limit = copy;
    tree->limit_count++;
    return true;
}

/* --- matching --- */

static const struct hr_envoy_node *child_for(const struct hr_envoy_tree *tree, const struct hr_envoy_node *parent,
                                             struct hr_envoy_entry entry)
{
    const struct hr_envoy_node *exact = entry.value.bytes == 0 ? NULL : hr_envoy_tree_find(tree, parent, entry);
    if (exact != NULL) {
        return exact;
    }
    for (const struct hr_envoy_node *node = parent->first_wildcard; node != NULL; node = node->next_wildcard) {
        if (hr_span_equal(node->key, entry.key) && hr_glob_matches(node->value, entry.value)) {
            return node;
        }
    }
    return hr_envoy_tree_find(tree, parent, (struct hr_envoy_entry){entry.key, HR_SPAN("")});
}

const struct hr_envoy_node *hr_envoy_tree_walk(const struct hr_envoy_tree *tree, const struct hr_envoy_node *domain,
                                               const struct hr_envoy_descriptor *descriptor)
{
    const struct hr_envoy_node *node = descriptor->entry_count == 0 ? NULL : domain;
    for (size_t i = 0; i < descriptor->entry_count && node != NULL; i++) {
        node = child_for(tree, node, descriptor->entries[i]);
    }
    return node;
}

uint32_t hr_envoy_node_path(const struct hr_envoy_node *node,
                            const struct hr_envoy_node *ret_path[HR_ENVOY_DEPTH_MAX + 1])
{
    uint32_t count = 0;
    for (const struct hr_envoy_node *at = node; at != NULL; at = at->parent) {
        count++;
    }
    for (uint32_t i = count; node != NULL; node = node->parent) {
        ret_path[--i] = node;
    }
    return count;
}
