#include "node/door/envoy/metrics.h"

#include <inttypes.h>
#include <stdio.h>

#define FAMILY "headroom_envoy_hits_total"

static void put(struct hr_packer *out, const char *text)
{
    hr_pack_raw(out, text, strlen(text));
}

/* As in a counter's key, so that two descriptors never have one label. The files are UTF-8. */
static void put_escaped(struct hr_packer *out, struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        unsigned char byte = (unsigned char)text.at[i];
        char escape[4];
        if (byte >= ' ' && strchr("%|=\"\\", byte) == NULL) {
            hr_pack_byte(out, byte);
        } else {
            (void)snprintf(escape, sizeof(escape), "%%%02X", byte);
            put(out, escape);
        }
    }
}

static void put_series(struct hr_packer *out, const struct hr_envoy_node *node, const char *result, uint64_t hits)
{
    const struct hr_envoy_node *path[HR_ENVOY_DEPTH_MAX + 1];
    uint32_t count = hr_envoy_node_path(node, path);
    char end[64];
    put(out, FAMILY "{domain=\"");
    for (uint32_t i = 0; i < count; i++) {
        put(out, i == 0 ? "" : i == 1 ? "\",descriptor=\"" : "|");
        put_escaped(out, path[i]->key);
        put(out, path[i]->value.bytes > 0 ? "=" : "");
        put_escaped(out, path[i]->value);
    }
    (void)snprintf(end, sizeof(end), "\",result=\"%s\"} %" PRIu64 "\n", result, hits);
    put(out, end);
}

void hr_envoy_metrics(const struct hr_envoy_tree *tree, struct hr_packer *out)
{
    if (tree->limit_count > 0) {
        put(out, "# HELP " FAMILY " Hits on the limits of envoy.config since it was loaded.\n");
        put(out, "# TYPE " FAMILY " counter\n");
    }
    for (const struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
        if (node->limit == NULL) {
            continue;
        }
        uint64_t within = atomic_load_explicit(&node->limit->hits[HR_ENVOY_WITHIN], memory_order_relaxed);
        uint64_t over = atomic_load_explicit(&node->limit->hits[HR_ENVOY_OVER], memory_order_relaxed);
        if (within > 0 || over > 0) {
            put_series(out, node, "ok", within);
            put_series(out, node, node->limit->is_shadow ? "shadow_over_limit" : "over_limit", over);
        }
    }
}
