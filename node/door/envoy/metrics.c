#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/door/envoy/envoy.h"
#include "node/door/envoy/usage.h"

#define FAMILY "headroom_envoy_hits_total"
#define UNKNOWN_FAMILY "headroom_envoy_unknown_domain_requests_total"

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

static void put_head(FILE *out, const char *name, const char *help)
{
    (void)fprintf(out, "# HELP %s %s\n# TYPE %s counter\n", name, help, name);
}

static void put_service_metrics(FILE *out, struct hr_envoy_usage *usage)
{
#define X(stat, name, help) [HR_ENVOY_##stat] = { "ratelimit_service_rate_limit_" name, help }
    static const char *const families[HR_ENVOY_STAT_COUNT][2] = {
        X(TOTAL_HITS, "total_hits", "Hits on a limit."),
        X(WITHIN_LIMIT, "within_limit", "Hits within a limit."),
        X(NEAR_LIMIT, "near_limit", "Hits within a limit, but above NEAR_LIMIT_RATIO of it."),
        X(OVER_LIMIT, "over_limit", "Hits over a limit."),
        X(SHADOW_MODE, "shadow_mode", "Hits over a limit that shadow_mode has admitted."),
    };
#undef X
    put_head(out, "ratelimit_service_total_requests", "Requests to the rate limit service.");
    (void)fprintf(out, "ratelimit_service_total_requests{grpc_method=\"ShouldRateLimit\"} %" PRIu64 "\n",
                  (uint64_t)usage->requests);
    for (unsigned stat = 0; stat < HR_ENVOY_STAT_COUNT; stat++) {
        put_head(out, families[stat][0], families[stat][1]);
        for (uint32_t i = 0; i < HR_ENVOY_SERIES_SLOTS; i++) {
            struct hr_envoy_series *series = usage->series[i];
            if (series != NULL) {
                (void)fprintf(out, "%s{%s} %" PRIu64 "\n", families[stat][0], series->labels,
                              (uint64_t)series->hits[stat]);
            }
        }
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
    put_head(out, UNKNOWN_FAMILY, "Requests of Envoy that nothing limits, because their domain is not configured.");
    (void)fprintf(out, UNKNOWN_FAMILY " %" PRIu64 "\n", (uint64_t)tree->usage->unknown_requests);
    if (tree->usage->requests > 0) {
        put_service_metrics(out, tree->usage);
    }
    if (tree->limit_count > 0) {
        put_head(out, FAMILY, "Hits on the limits of envoy.config since it was loaded.");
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
