/* Feeds arbitrary bytes to the reader of envoyproxy/ratelimit's files. A refusal has a reason and a place. In what it
 * accepts, each descriptor can be found again, and its strict caps and metrics can be written. */
#include <stdlib.h>

#include "base/utf8.h"
#include "node/door/envoy/config/config.h"
#include "node/door/envoy/envoy.h"

#define INPUT_BYTES_MAX 4096 /* the grammar has no more to show in longer files */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_tree(const struct hr_envoy_tree *tree)
{
    struct hr_problem problem;
    uint32_t strict_count = 0;
    for (const struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
        require(node->key.bytes > 0);
        require(hr_envoy_tree_find(tree, node->parent, (struct hr_envoy_entry){node->key, node->value}) == node);
        if (node->limit != NULL) {
            require(hr_utf8_is_valid(node->limit->name));
            strict_count += hr_envoy_is_strict(node->limit);
            atomic_store(&node->limit->hits[HR_ENVOY_OVER], 1);
        }
    }
    char *metrics = hr_envoy_metrics(tree);
    require(metrics != NULL && hr_utf8_is_valid(hr_span_of(metrics)));
    free(metrics);
    struct hr_limits_file *caps = hr_envoy_strict_caps(tree, "f", &problem);
    require(caps != NULL ? caps->limit_count == strict_count : strict_count > HR_LIMITS_MAX);
    hr_limits_file_free(caps);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static const struct hr_envoy_config config = {.merge_domains = false};
    const struct hr_span text = {(const char *)data, bytes > INPUT_BYTES_MAX ? INPUT_BYTES_MAX : bytes};
    struct hr_problem problem = {0};
    struct hr_envoy_tree *tree = hr_envoy_tree_new();
    require(tree != NULL);
    if (hr_envoy_file_parse(tree, &config, text, "f", &problem)) {
        require(hr_envoy_file_is_one(text));
        check_tree(tree);
    } else {
        require(problem.what[0] != '\0' && strncmp(problem.where, "f:", 2) == 0);
    }
    hr_envoy_tree_free(tree);
    return 0;
}
