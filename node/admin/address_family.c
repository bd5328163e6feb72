/* A node that listens on IPv4 cannot be reached by a name that has only IPv6 addresses. */
#include <arpa/inet.h>
#include <string.h>

#include "gossip/transport/resolver.h"
#include "node/admin/admin.h"

#define AGE_NS_MAX (5 * HR_NS_PER_S)

bool hr_name_is_ipv6_only(const char *host)
{
    struct hr_host_addresses resolved;
    hr_resolver_lookup(host, AGE_NS_MAX, &resolved);
    for (uint32_t i = 0; i < resolved.count; i++) {
        if (strchr(resolved.addresses[i], ':') == NULL) {
            return false;
        }
    }
    return resolved.count > 0 && !hr_host_is_numeric(host);
}

static bool is_unreachable(const struct hr_address *listen, const char *name)
{
    struct in_addr ipv4;
    return inet_pton(AF_INET, listen->host, &ipv4) == 1 && hr_name_is_ipv6_only(name);
}

const char *hr_unreachable_name(const struct hr_node_config *config)
{
    if (config->listen.gossip.host[0] == '\0') {
        return NULL;
    }
    if (is_unreachable(&config->listen.gossip, config->advertise.gossip.host)) {
        return config->advertise.gossip.host;
    }
    return is_unreachable(&config->listen.rpc, config->advertise.rpc.host) ? config->advertise.rpc.host : NULL;
}

void hr_log_unreachable_name(const struct hr_control *control)
{
    const char *name = hr_unreachable_name(control->config);
    if (name != NULL) {
        hr_control_log(
            control, HR_LOG_ERROR, "name_unreachable",
            HR_LOG_FIELDS(
                hr_log_text("name", hr_span_of(name)),
                hr_log_text(
                    "what",
                    HR_SPAN("it has only IPv6 addresses, but this node listens on IPv4; " HR_ADVICE_LISTEN_IPV6))));
    }
}
