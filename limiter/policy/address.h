/* IPv4 and IPv6 addresses and networks, as text and as bytes. An address is a network with a full-length prefix. An
 * IPv4-mapped address (::ffff:10.1.2.3) is read as IPv4. Unused bytes are 0, so equal networks have equal bytes.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_ADDRESS_H
#define HR_LIMITER_POLICY_ADDRESS_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"

#define HR_NETWORK_TEXT_BYTES 48

struct hr_cidr {
    uint8_t family_bytes; /* 4 or 16 */
    uint8_t prefix_bits;
    uint8_t address[16];
};

/* Parses "192.0.2.1" or "2001:db8::1". Returns false for anything else. */
bool hr_ip_parse(struct hr_span text, struct hr_cidr *ret_address);

/* Like hr_ip_parse, but drops a port, brackets and a zone: "192.0.2.1:80", "[fe80::1%eth0]:80". */
bool hr_ip_parse_endpoint(struct hr_span text, struct hr_cidr *ret_address);

/* Parses "10.0.0.0/8" or "2001:db8::/32". HR_E_INVALID: malformed. HR_E_RANGE: host bits are set. */
HR_MUST enum hr_err hr_cidr_parse(struct hr_span text, struct hr_cidr *ret_cidr);

/* The network with a prefix of `bits` that contains the address. `bits` is at most address->prefix_bits. */
struct hr_cidr hr_cidr_truncate(const struct hr_cidr *address, unsigned bits);

bool hr_cidr_contains(const struct hr_cidr *network, const struct hr_cidr *address);

/* The canonical text (RFC 5952), with "/bits" unless it is a single address. The result points into the buffer. */
struct hr_span hr_cidr_text(const struct hr_cidr *network, char buffer[HR_NETWORK_TEXT_BYTES]);

#endif
