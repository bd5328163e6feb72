/* The `api` section of a node file: how forward auth reads a gateway's requests and answers them
 * (docs/reference/http.md). Thread: any. Memory: plain data, the caller's. */
#ifndef HR_NODE_CONFIG_NODE_API_CONFIG_H
#define HR_NODE_CONFIG_NODE_API_CONFIG_H

#include <stdbool.h>
#include <stdint.h>

#include "limiter/policy/limit.h"
#include "node/config/node/config_values.h"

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
};

void hr_api_config_init(struct hr_api_config *config);

extern const struct hr_config_key hr_api_keys[];

/* The entry of cors_origins for a request's Origin: its own, or else "*". NULL: there is none, or no Origin. */
const char *hr_api_config_cors_origin(const struct hr_api_config *config, struct hr_span origin);

#endif
