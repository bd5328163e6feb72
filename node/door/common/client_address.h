/* Client address: who sent a request, by the connection's peer and X-Forwarded-For.
 *
 * Each proxy appends the address that it was called from, and anything further left is hearsay. So the list is read
 * from the right, and the first address that is not a trusted proxy is the client.
 *
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_CLIENT_ADDRESS_H
#define HR_NODE_DOOR_COMMON_CLIENT_ADDRESS_H

#include "node/config/node/api_config.h"
#include "node/door/http/request.h"

/* In its one spelling: IPv4 if it is that, else RFC 5952. */
struct hr_ip_text {
    uint32_t bytes;
    char at[46];
};

struct hr_http_peer {
    struct hr_ip_text address;
    bool is_trusted;
};

/* address: IPv6 in network order, with IPv4 mapped. */
struct hr_http_peer hr_http_peer_of(const uint8_t address[16], const struct hr_api_config *config);

/* An entry may have a port and brackets. One that is no address ends the search at the proxy that added it. */
struct hr_ip_text hr_http_client_address(const struct hr_http_peer *peer, const struct hr_forwarded_lines *forwarded,
                                         const struct hr_api_config *config);

#endif
