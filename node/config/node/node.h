/* Sections of the node file that have their own table of keys. For the file's parser (config_yaml.h), and for the
 * parts of a node that a section configures.
 *
 * Thread: any. Memory: plain data, the caller's. */
#ifndef HR_NODE_CONFIG_NODE_NODE_H
#define HR_NODE_CONFIG_NODE_NODE_H

#include <stdint.h>

#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"
#include "node/config/node/config_values.h"
#include "node/metrics/label_counts.h"
#include "node/metrics/safe_attributes.h"

/* --- refusals_config.c ---
 * `api.refusals` of a node file: an API's own answers to the denials of some limits and rules
 * (docs/reference/http.md). */

#define HR_API_REFUSALS_MAX 32
#define HR_API_REFUSAL_TYPE_BYTES_MAX 100
#define HR_API_REFUSAL_BODY_BYTES_MAX 1024 /* for nginx it is sent as a header (node/door/http/verdict.c) */

struct hr_api_refusal {
    char name[HR_LIMIT_NAME_BYTES_MAX + 1]; /* of the limit or rule */
    uint32_t status;                        /* 402, 403 or 429 */

    /* Both are empty if only the status changes. The body has no control characters but tabs and line breaks. */
    char content_type[HR_API_REFUSAL_TYPE_BYTES_MAX + 1];
    char body[HR_API_REFUSAL_BODY_BYTES_MAX + 1];
};

struct hr_api_refusals {
    uint32_t count;
    struct hr_api_refusal at[HR_API_REFUSALS_MAX];
};

hr_config_reader hr_api_refusals_read; /* into a zero-filled struct hr_api_refusals */

/* NULL: none has this name. */
const struct hr_api_refusal *hr_api_refusals_find(const struct hr_api_refusals *refusals, struct hr_span name);

/* True if no limit or rule has its name. That is no error, since limits change while a node runs. policy may be NULL.
 */
bool hr_api_refusal_is_unused(const struct hr_api_refusal *refusal, const struct hr_limit *limits, uint32_t limit_count,
                              const struct hr_policy *policy);

#define HR_API_REFUSAL_UNUSED_FORMAT "api.refusals has an answer for %s, but no limit or rule has that name"

/* --- api_config.c ---
 * The `api` section of a node file: how forward auth reads a gateway's requests and answers them
 * (docs/reference/http.md). */

#define HR_HEADER_NAME_BYTES_MAX 64
#define HR_TRUSTED_PROXIES_MAX 256
#define HR_CORS_ORIGINS_MAX 32
#define HR_ORIGIN_BYTES_MAX 127

/* The attributes that every node has, by their places in `mappings`. */
enum { HR_MAPPING_IP, HR_MAPPING_METHOD, HR_MAPPING_PATH, HR_MAPPING_HOST, HR_MAPPING_API_KEY, HR_MAPPING_DEFAULTS };

enum hr_source_kind { HR_SOURCE_HEADER, HR_SOURCE_QUERY, HR_SOURCE_COOKIE, HR_SOURCE_BEARER };

/* An attribute, and one source that it is read from. Of an attribute's sources the earliest that is present counts. */
struct hr_mapping {
    char attribute[HR_ATTRIBUTE_NAME_BYTES_MAX];
    char header[HR_HEADER_NAME_BYTES_MAX]; /* that has the source, in lower case */
    char name[HR_HEADER_NAME_BYTES_MAX];   /* of the query parameter or cookie */
    uint8_t attribute_bytes, header_bytes; /* header_bytes 0: no header is read */
    uint8_t name_bytes;
    uint8_t kind;  /* enum hr_source_kind */
    uint8_t first; /* the place of the attribute's first source */
};

/* The nodes of a region compare these: add a new member to hr_digest_api (node/admin/drift/digests.h). */
struct hr_api_config {
    uint32_t mapping_count;
    struct hr_mapping mappings[HR_ATTRIBUTES_MAX];
    uint32_t query_places; /* a bit for each mapping of the query */

    /* Unless the file names them, these are the loopback and private networks, and hold only for the connection's peer:
     * a private address within X-Forwarded-For may be a client's. */
    bool names_proxies;
    uint32_t proxy_count;
    struct hr_cidr proxies[HR_TRUSTED_PROXIES_MAX];

    uint32_t cors_origin_count;
    char cors_origins[HR_CORS_ORIGINS_MAX][HR_ORIGIN_BYTES_MAX + 1]; /* as browsers spell them, or "*" */

    uint64_t max_delay_ns;
    bool x_ratelimit_headers;
    bool hold_slots;

    struct hr_api_refusals refusals;
};

void hr_api_config_init(struct hr_api_config *config);

extern const struct hr_config_key hr_api_keys[];

/* The entry of cors_origins for a request's Origin: its own, or else "*". NULL: there is none, or no Origin. */
const char *hr_api_config_cors_origin(const struct hr_api_config *config, struct hr_span origin);

/* --- audit_config.c ---
 * The node file's `audit` section and `safe_attributes` (docs/reference/logs.md). */

#define HR_AUDIT_FILES_MAX 1000

struct hr_audit_config {
    bool is_on;
    char file[HR_CONFIG_PATH_BYTES_MAX + 1]; /* empty: audit.jsonl in the data folder */
    uint32_t admitted_ppm, denied_ppm;
    bool is_denied_auto; /* instead of denied_ppm: all denials while they are few */
    uint64_t file_bytes_max;
    uint32_t file_count;   /* the current one and the rotated ones */
    uint64_t buffer_bytes; /* of each worker */
};

void hr_audit_config_init(struct hr_audit_config *config);

hr_config_reader hr_audit_config_read;   /* a map or a bool, into a struct hr_audit_config */
hr_config_reader hr_safe_attribute_read; /* one name, into a struct hr_safe_attributes */

/* --- envoy_config.c ---
 * The `envoy` section of a node file (docs/reference/envoy-and-redis.md). */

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

/* --- metrics_config.c ---
 * The `metrics` section of a node file: which attributes become labels (docs/reference/metrics.md). */

/* Reads into a struct hr_node_config, whose safe attributes must be read first. */
extern const struct hr_config_key hr_metrics_keys[];

#endif
