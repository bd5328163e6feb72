/* Addresses: IPv4 and IPv6 addresses and networks as text and as bytes. An address is a network of full length, and an
 * IPv4 address written as IPv6 (::ffff:10.1.2.3) is that IPv4 address. Unused bytes are 0, so equal networks have equal
 * bytes.
 *
 * Thread: any. Pure. */
#ifndef HR_LIMITER_POLICY_ADDRESS_H
#define HR_LIMITER_POLICY_ADDRESS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"

#define HR_NETWORK_TEXT_BYTES 48

struct hr_cidr {
    uint8_t family_bytes; /* 4 or 16 */
    uint8_t prefix_bits;
    uint8_t address[16];
};

/* "192.0.2.1" or "2001:db8::1". False: it is anything else. */
bool hr_ip_parse(struct hr_span text, struct hr_cidr *ret_address);

/* The same, but a port, brackets and a zone are dropped: "192.0.2.1:80", "[fe80::1%eth0]:80". */
bool hr_ip_parse_endpoint(struct hr_span text, struct hr_cidr *ret_address);

/* Parses "10.0.0.0/8" or "2001:db8::/32". HR_E_INVALID: no such network. HR_E_RANGE: bits are set behind the prefix. */
HR_MUST enum hr_err hr_cidr_parse(struct hr_span text, struct hr_cidr *ret_cidr);

/* The network of that many bits, at most prefix_bits, around an address. */
struct hr_cidr hr_cidr_truncate(const struct hr_cidr *address, unsigned bits);

bool hr_cidr_contains(const struct hr_cidr *network, const struct hr_cidr *address);

/* The one spelling of RFC 5952, with "/bits" unless it is a single address. The result is in the buffer. */
struct hr_span hr_cidr_text(const struct hr_cidr *network, char buffer[HR_NETWORK_TEXT_BYTES]);

#endif
