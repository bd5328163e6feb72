#include "node/door/envoy/metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define FAMILY "headroom_envoy_hits_total"

/* As in a counter's key, so that two descriptors never have one label. The files are UTF-8. */
static void put_escaped(FILE *out, const char *before, struct hr_span text)
{
    (void)fputs(before, out);
    for (size_t i = 0; i < text.bytes; i++) {
        unsigned char byte = (unsigned char)text.at[i];
        if (byte >= ' ' && strchr("%|=\"\\", byte) == NULL) {
            (void)fputc(byte, out);
        } else {
            (void)fprintf(out, "%%%02X", byte);
        }
    }
}

static void put_series(FILE *out, const struct hr_envoy_node *node, const char *result, uint64_t hits)
{
    static const char *const before_key[] = {FAMILY "{domain=\"", "\",descriptor=\"", "|"};
    const struct hr_envoy_node *path[HR_ENVOY_DEPTH_MAX + 1];
    uint32_t count = hr_envoy_node_path(node, path);
    for (uint32_t i = 0; i < count; i++) {
        put_escaped(out, before_key[i < 2 ? i : 2], path[i]->key);
        put_escaped(out, path[i]->value.bytes > 0 ? "=" : "", path[i]->value);
    }
    (void)fprintf(out, "\",result=\"%s\"} %" PRIu64 "\n", result, hits);
}

static void put_limit(FILE *out, const struct hr_envoy_node *node)
{
    uint64_t within = atomic_load_explicit(&node->limit->hits[HR_ENVOY_WITHIN], memory_order_relaxed);
    uint64_t over = atomic_load_explicit(&node->limit->hits[HR_ENVOY_OVER], memory_order_relaxed);
    if (within > 0 || over > 0) {
        put_series(out, node, "ok", within);
        put_series(out, node, node->limit->is_shadow ? "shadow_over_limit" : "over_limit", over);
    }
}

char *hr_envoy_metrics(const struct hr_envoy_tree *tree)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    if (out == NULL) {
        return NULL;
    }
    if (tree->limit_count > 0) {
        (void)fputs("# HELP " FAMILY " Hits on the limits of envoy.config since it was loaded.\n", out);
        (void)fputs("# TYPE " FAMILY " counter\n", out);
    }
    for (const struct hr_envoy_node *node = tree->first; node != NULL; node = node->next) {
        if (node->limit != NULL) {
            put_limit(out, node);
        }
    }
    bool is_written = ferror(out) == 0;
    if (fclose(out) != 0 || !is_written) {
        free(text);
        return NULL;
    }
    return text;
}
