#include "gossip/swim/direct_address.h"

#include <string.h>

#include "base/le.h"

/* The length of a text up to its last colon; 0: it has none. */
static size_t bytes_before_port(const char *address)
{
    size_t bytes = strlen(address);
    while (bytes > 0 && address[bytes] != ':') {
        bytes--;
    }
    return bytes;
}

struct hr_span hr_direct_address(const struct hr_members *members, uint32_t index,
                                 char room[HR_MEMBER_ADDRESS_BYTES_MAX])
{
    const struct hr_member *member = &members->all[index];
    const struct hr_span advertised = hr_span_of(member->gossip);
    const char *slash = memchr(advertised.at, '/', advertised.bytes); /* the first of "://" */
    if (slash == NULL || !hr_member_is_near(members, member)) {
        return advertised;
    }
    const size_t scheme_bytes = (size_t)(slash - advertised.at) + 2;
    const size_t port_at = bytes_before_port(member->gossip), host_bytes = bytes_before_port(member->rpc);
    if (port_at <= scheme_bytes || host_bytes == 0) {
        return advertised;
    }
    struct hr_le_writer out = hr_le_writer_of((uint8_t *)room, HR_MEMBER_ADDRESS_BYTES_MAX);
    hr_le_write_bytes(&out, advertised.at, scheme_bytes);
    hr_le_write_bytes(&out, member->rpc, host_bytes);
    hr_le_write_bytes(&out, advertised.at + port_at, advertised.bytes - port_at);
    return out.failed ? advertised : (struct hr_span){room, out.used};
}
