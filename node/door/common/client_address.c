#include <arpa/inet.h>

#include "limiter/policy/match.h"
#include "node/door/common/common.h"

static struct hr_ip_text text_of(const uint8_t address[16])
{
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff}; /* RFC 4291, 2.5.5.2 */
    struct hr_ip_text text = {0};
    bool is_v4 = memcmp(address, mapped, sizeof(mapped)) == 0;
    (void)inet_ntop(is_v4 ? AF_INET : AF_INET6, is_v4 ? address + sizeof(mapped) : address, text.at, sizeof(text.at));
    text.bytes = (uint32_t)strlen(text.at);
    return text;
}

static bool is_proxy(const struct hr_ip_text *address, const struct hr_api_config *config)
{
    for (uint32_t i = 0; i < config->proxy_count; i++) {
        if (hr_cidr_matches(&config->proxies[i], (struct hr_span){address->at, address->bytes})) {
            return true;
        }
    }
    return false;
}

struct hr_http_peer hr_http_peer_of(const uint8_t address[16], const struct hr_api_config *config)
{
    struct hr_http_peer peer = {.address = text_of(address)};
    peer.is_trusted = is_proxy(&peer.address, config);
    return peer;
}

/* Of "1.2.3.4:80", "[::1]:80" and "fe80::1%eth0" the address alone. */
static struct hr_span bare(struct hr_span entry)
{
    if (entry.at[0] == '[') {
        entry = hr_http_before((struct hr_span){entry.at + 1, entry.bytes - 1}, ']');
    } else if (memchr(entry.at, ':', entry.bytes) == memrchr(entry.at, ':', entry.bytes)) {
        entry = hr_http_before(entry, ':');
    }
    return hr_http_before(entry, '%');
}

static bool parse_entry(struct hr_span entry, struct hr_ip_text *ret_address)
{
    struct hr_span text = bare(entry);
    struct hr_ip_text copy = {.bytes = (uint32_t)text.bytes};
    uint8_t address[16];
    if (text.bytes >= sizeof(copy.at) || memchr(text.at, '\0', text.bytes) != NULL) {
        return false;
    }
    memcpy(copy.at, text.at, text.bytes);
    if (inet_pton(AF_INET, copy.at, address) == 1) { /* which accepts only one spelling */
        *ret_address = copy;
        return true;
    }
    if (inet_pton(AF_INET6, copy.at, address) == 1) {
        *ret_address = text_of(address);
        return true;
    }
    return false;
}

/* Moves *client leftwards through one line. True: all its entries are trusted proxies. */
static bool walk_line(struct hr_span line, const struct hr_api_config *config, struct hr_ip_text *client)
{
    while (line.bytes > 0) {
        const char *comma = memrchr(line.at, ',', line.bytes);
        size_t start = comma == NULL ? 0 : (size_t)(comma - line.at) + 1;
        struct hr_span entry = hr_http_trim((struct hr_span){line.at + start, line.bytes - start});
        line.bytes = comma == NULL ? 0 : start - 1;
        if (entry.bytes > 0 && !(parse_entry(entry, client) && config->names_proxies && is_proxy(client, config))) {
            return false;
        }
    }
    return true;
}

struct hr_ip_text hr_http_client_address(const struct hr_http_peer *peer, const struct hr_forwarded_lines *forwarded,
                                         const struct hr_api_config *config)
{
    struct hr_ip_text client = peer->address;
    bool is_trusted = peer->is_trusted;
    for (uint32_t back = 1; is_trusted && back <= forwarded->count && back <= HR_FORWARDED_LINES_MAX; back++) {
        is_trusted = walk_line(forwarded->lines[(forwarded->count - back) % HR_FORWARDED_LINES_MAX], config, &client);
    }
    return client;
}
