/* The `envoy` section of a node file (docs/reference/envoy-and-redis.md).
 * Thread: any. Memory: plain data. */
#ifndef HR_NODE_CONFIG_NODE_ENVOY_CONFIG_H
#define HR_NODE_CONFIG_NODE_ENVOY_CONFIG_H

#include "node/config/node/config_values.h"

#define HR_NATIVE_DOMAINS_MAX 64
#define HR_NATIVE_DOMAIN_BYTES_MAX 127

#define HR_ENVOY_HEADER_NAME_BYTES_MAX 127

struct hr_envoy_header_names {
    bool is_on;
    char limit[HR_ENVOY_HEADER_NAME_BYTES_MAX + 1], remaining[HR_ENVOY_HEADER_NAME_BYTES_MAX + 1],
        reset[HR_ENVOY_HEADER_NAME_BYTES_MAX + 1];
};

/* Zero-filled, all windows are multiples of Unix time. */
struct hr_envoy_calendar {
    bool has_months;          /* USE_CALENDAR_MONTH_RATE_LIMIT */
    uint32_t week_shift_days; /* WEEK_RATE_LIMIT_RESET_DAY, counted from Thursday */
};

/* The environment variables of envoyproxy/ratelimit that a node honours. */
struct hr_envoy_switches {
    bool is_shadow;        /* SHADOW_MODE */
    bool is_quota;         /* QUOTA_MODE */
    bool spares_others;    /* STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT */
    bool has_metadata;     /* RESPONSE_DYNAMIC_METADATA */
    bool has_metrics;      /* USE_PROMETHEUS */
    bool has_unit_headers; /* LIMIT_PER_UNIT_HEADERS_ENABLED */
    bool hides_dots;       /* SANITIZE_DESCRIPTOR_METRIC_DOTS */
    uint32_t near_ppm;     /* NEAR_LIMIT_RATIO */
    struct hr_envoy_calendar calendar;
    struct hr_envoy_header_names response_headers, request_headers;
};

struct hr_envoy_config {
    struct hr_envoy_switches switches;
    char folder[HR_CONFIG_PATH_BYTES_MAX + 1]; /* envoy.config; empty: none */
    bool merge_domains;                        /* several files may have one domain */
    uint32_t native_domain_count;
    char native_domains[HR_NATIVE_DOMAINS_MAX][HR_NATIVE_DOMAIN_BYTES_MAX + 1];
};

/* The defaults. The switches, and the default of merge_domains, come from the environment. */
void hr_envoy_config_init(struct hr_envoy_config *config);

/* What an operator should know about the environment, one note in each call. *cursor starts at 0. NULL: no more. */
const char *hr_envoy_config_note(size_t *cursor);

extern const struct hr_config_key hr_envoy_keys[];

bool hr_envoy_is_native(const struct hr_envoy_config *config, struct hr_span domain);

#endif
