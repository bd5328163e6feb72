/* `headroom gateway`: writes a gateway's configuration for one region of a cluster (docs/internals/adr/0093).
 *
 * Thread: the main one. Memory: plain data, the caller's; keep it off small stacks. */
#ifndef HR_CLI_GATEWAY_GATEWAY_H
#define HR_CLI_GATEWAY_GATEWAY_H

#include "cli/client/client.h"
#include "cli/init/init.h"

#define HR_GATEWAY_CA_BYTES_MAX 65536
#define HR_GATEWAY_HEADERS_MAX (HR_ATTRIBUTES_MAX + 1)

/* All texts are validated, so that none can end a string or a directive of any gateway. */
struct hr_gateway {
    bool is_recipe; /* the form in deploy/gateways: no TLS, token or bounds */
    bool fails_closed;
    uint64_t capacity; /* checks a second */
    struct hr_address listen, app;
    struct hr_address inner; /* on loopback, for the gateway's calls to itself */

    /* From the cluster's folder. */
    char region[HR_CONFIG_NAME_BYTES_MAX + 1];
    uint32_t node_count;
    struct hr_address nodes[HR_INIT_NODES_MAX]; /* of the HTTP API */
    bool nodes_use_ipv6;                        /* some node may be reachable over IPv6 */
    uint32_t connections_max;                   /* of all these nodes together */
    struct hr_api_config api;                   /* the first node's, with the longest max_delay */
    uint32_t header_count;
    char headers[HR_GATEWAY_HEADERS_MAX][HR_HEADER_NAME_BYTES_MAX + 1]; /* with attributes; the key's is first */
    char token[HR_PROFILE_FILE_BYTES_MAX + 1];
    char ca[HR_GATEWAY_CA_BYTES_MAX + 1]; /* PEM */
};

/* --- gateway_cluster.c --- */

/* Fills in what comes from the cluster's folder. Refuses a region that the gateway could not ask. */
HR_MUST bool hr_gateway_read_cluster(struct hr_gateway *gateway, const struct hr_init_plan *plan, uint32_t region,
                                     struct hr_problem *ret_problem);

/* --- gateway_kinds.c --- */

struct hr_gateway_file {
    const char *name;
    const unsigned char *text; /* its template */
    const size_t *bytes;
    const char *recipe; /* the file of deploy/gateways that is made from the same template, or NULL */
};

struct hr_gateway_kind {
    const char *name;
    const char *start;               /* the command, in the written folder */
    struct hr_gateway_file files[3]; /* ends with {0} */
    bool uses_inner;
    bool hides_headers; /* it shows RateLimit to clients only in denials */
};

extern const struct hr_gateway_kind hr_gateway_kinds[]; /* ends with {0} */

/* --- gateway_text.c --- */

bool hr_gateway_host_is_name(const struct hr_address *address);

/* False: the template is malformed. The caller asks `out` whether all was written. */
HR_MUST bool hr_gateway_print(const struct hr_gateway *gateway, const struct hr_gateway_file *file, FILE *out);

#endif
