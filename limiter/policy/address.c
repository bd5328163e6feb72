#include "limiter/policy/address.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/assert.h"

/* Up to five digits, with a value of at most max. */
static bool read_whole(struct hr_span text, unsigned max, unsigned *ret_number)
{
    unsigned number = 0;
    if (text.bytes < 1 || text.bytes > 5) {
        return false;
    }
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] < '0' || text.at[i] > '9') {
            return false;
        }
        number = number * 10 + (unsigned)(text.at[i] - '0');
    }
    *ret_number = number;
    return number <= max;
}

/* Accepts the same syntax as inet_pton, but needs no NUL-terminated copy and no call for each byte. */
static bool read_v4(struct hr_span text, uint8_t *address)
{
    size_t at = 0;
    for (size_t part = 0; part < 4; part++) {
        if (part > 0) {
            if (at == text.bytes || text.at[at] != '.') {
                return false;
            }
            at++;
        }
        size_t first = at;
        unsigned number = 0;
        for (; at < text.bytes && at < first + 3 && text.at[at] >= '0' && text.at[at] <= '9'; at++) {
            number = number * 10 + (unsigned)(text.at[at] - '0');
        }
        if (at == first || number > UINT8_MAX || (text.at[first] == '0' && at > first + 1)) {
            return false;
        }
        address[part] = (uint8_t)number;
    }
    return at == text.bytes;
}

static bool read_v6(struct hr_span text, uint8_t *address)
{
    char copy[INET6_ADDRSTRLEN];
    if (text.bytes == 0 || text.bytes >= sizeof(copy) || memchr(text.at, ':', text.bytes) == NULL ||
        memchr(text.at, '\0', text.bytes) != NULL) {
        return false;
    }
    memcpy(copy, text.at, text.bytes);
    copy[text.bytes] = '\0';
    return inet_pton(AF_INET6, copy, address) == 1;
}

static bool read_address(struct hr_span text, struct hr_cidr *cidr)
{
    cidr->family_bytes = read_v4(text, cidr->address) ? 4 : 16;
    cidr->prefix_bits = (uint8_t)(cidr->family_bytes * 8);
    return cidr->family_bytes == 4 || read_v6(text, cidr->address);
}

/* Turns an IPv4-mapped IPv6 address into its IPv4 address (RFC 4291, 2.5.5.2). */
static void unmap(struct hr_cidr *cidr)
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    if (cidr->family_bytes != 16 || cidr->prefix_bits < 96 || memcmp(cidr->address, mapped, sizeof(mapped)) != 0) {
        return;
    }
    memmove(cidr->address, cidr->address + sizeof(mapped), 4);
    memset(cidr->address + 4, 0, sizeof(cidr->address) - 4);
    cidr->family_bytes = 4;
    cidr->prefix_bits = (uint8_t)(cidr->prefix_bits - 96);
}

bool hr_ip_parse(struct hr_span text, struct hr_cidr *ret_address)
{
    struct hr_cidr address = {0};
    if (!read_address(text, &address)) {
        return false;
    }
    unmap(&address);
    *ret_address = address;
    return true;
}

/* Splits text around the first `mark`. If there is none, returns false and *ret_before is the whole text. */
static bool split(struct hr_span text, char mark, struct hr_span *ret_before, struct hr_span *ret_after)
{
    const char *at = text.bytes == 0 ? NULL : memchr(text.at, mark, text.bytes);
    *ret_before = at == NULL ? text : (struct hr_span){text.at, (size_t)(at - text.at)};
    *ret_after = at == NULL ? HR_SPAN("") : (struct hr_span){at + 1, text.bytes - ret_before->bytes - 1};
    return at != NULL;
}

static bool is_port(struct hr_span text)
{
    unsigned port;
    return read_whole(text, UINT16_MAX, &port);
}

bool hr_ip_parse_endpoint(struct hr_span text, struct hr_cidr *ret_address)
{
    struct hr_span host, rest;
    if (text.bytes > 0 && text.at[0] == '[') {
        if (!split((struct hr_span){text.at + 1, text.bytes - 1}, ']', &host, &rest) ||
            (rest.bytes > 0 && (rest.at[0] != ':' || !is_port((struct hr_span){rest.at + 1, rest.bytes - 1})))) {
            return false;
        }
    } else if (!split(text, ':', &host, &rest) || is_port(rest)) {
        return hr_ip_parse(host, ret_address);
    } else {
        host = text;
    }
    (void)split(host, '%', &host, &rest);
    if (hr_ip_parse(host, ret_address)) {
        return true;
    }
    /* Some servers write "::ffff:192.0.2.1:80". Only a port can follow a dotted address. */
    const char *colon = host.bytes == 0 ? NULL : memrchr(host.at, ':', host.bytes);
    size_t bytes = colon == NULL ? 0 : (size_t)(colon - host.at);
    return bytes > 0 && memchr(host.at, '.', bytes) != NULL &&
           is_port((struct hr_span){colon + 1, host.bytes - bytes - 1}) &&
           hr_ip_parse((struct hr_span){host.at, bytes}, ret_address);
}

struct hr_cidr hr_cidr_truncate(const struct hr_cidr *address, unsigned bits)
{
    hr_assert(bits <= address->prefix_bits);
    struct hr_cidr network = {.family_bytes = address->family_bytes, .prefix_bits = (uint8_t)bits};
    memcpy(network.address, address->address, bits / 8);
    if (bits % 8 != 0) {
        network.address[bits / 8] = (uint8_t)(address->address[bits / 8] & 0xff00U >> bits % 8);
    }
    return network;
}

enum hr_err hr_cidr_parse(struct hr_span text, struct hr_cidr *ret_cidr)
{
    struct hr_cidr cidr = {0};
    struct hr_span address, prefix;
    unsigned bits;
    if (!split(text, '/', &address, &prefix) || !read_address(address, &cidr) ||
        !read_whole(prefix, cidr.prefix_bits, &bits) || (prefix.bytes > 1 && prefix.at[0] == '0')) {
        return HR_E_INVALID;
    }
    struct hr_cidr network = hr_cidr_truncate(&cidr, bits);
    if (memcmp(network.address, cidr.address, sizeof(cidr.address)) != 0) {
        return HR_E_RANGE;
    }
    unmap(&network);
    *ret_cidr = network;
    return HR_OK;
}

bool hr_cidr_contains(const struct hr_cidr *network, const struct hr_cidr *address)
{
    size_t whole = network->prefix_bits / 8U;
    unsigned rest = network->prefix_bits % 8U;
    return address->family_bytes == network->family_bytes && address->prefix_bits >= network->prefix_bits &&
           memcmp(address->address, network->address, whole) == 0 &&
           (rest == 0 || (address->address[whole] ^ network->address[whole]) >> (8 - rest) == 0);
}

/* Formats by hand because inet_ntop calls sprintf, which would take longer than the rest of a check. */

static char *put_decimal(char *at, uint8_t number)
{
    if (number >= 100) {
        *at++ = (char)('0' + number / 100);
    }
    if (number >= 10) {
        *at++ = (char)('0' + number / 10 % 10);
    }
    *at++ = (char)('0' + number % 10);
    return at;
}

static char *put_v4(char *at, const uint8_t *address)
{
    at = put_decimal(at, address[0]);
    for (size_t i = 1; i < 4; i++) {
        *at++ = '.';
        at = put_decimal(at, address[i]);
    }
    return at;
}

static unsigned group_of(const uint8_t *address, size_t i)
{
    return (unsigned)address[2 * i] << 8 | address[2 * i + 1];
}

/* "::" stands for the first longest run of two or more zero groups. */
static char *put_v6(char *at, const uint8_t *address)
{
    size_t gap = 8, gap_groups = 1, run = 0;
    for (size_t i = 0; i < 8; i++) {
        run = group_of(address, i) == 0 ? run + 1 : 0;
        if (run > gap_groups) {
            gap = i + 1 - run;
            gap_groups = run;
        }
    }
    for (size_t i = 0; i < 8; i += i == gap ? gap_groups : 1) {
        if (i == gap || (i > 0 && i != gap + gap_groups)) {
            *at++ = ':';
        }
        if (i == gap) {
            *at++ = ':';
            continue;
        }
        unsigned group = group_of(address, i);
        for (int shift = 12; shift >= 0; shift -= 4) {
            if (group >> shift != 0 || shift == 0) {
                *at++ = "0123456789abcdef"[group >> shift & 15];
            }
        }
    }
    return at;
}

struct hr_span hr_cidr_text(const struct hr_cidr *network, char buffer[HR_NETWORK_TEXT_BYTES])
{
    char *at = network->family_bytes == 4 ? put_v4(buffer, network->address) : put_v6(buffer, network->address);
    if (network->prefix_bits < network->family_bytes * 8) {
        *at++ = '/';
        at = put_decimal(at, network->prefix_bits);
    }
    return (struct hr_span){buffer, (size_t)(at - buffer)};
}
