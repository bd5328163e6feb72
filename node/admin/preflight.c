#include <netdb.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "gossip/transport/credentials_mbedtls.h"
#include "node/admin/admin.h"
#include "region/global/strict/keeper/cap_rules.h"

bool hr_preflight_limits(const struct hr_limit *limits, uint32_t count, uint32_t region_count,
                         struct hr_problem *ret_problem)
{
    uint32_t strict = 0;
    for (uint32_t i = 0; i < count; i++) {
        strict += limits[i].scope == HR_SCOPE_GLOBAL && !hr_limit_is_loose(&limits[i]);
    }
    if (region_count <= 1 || strict <= HR_CAP_RULES_MAX) {
        return true;
    }
    hr_problem_what(ret_problem, "%u strict global limits, but several regions can share at most %u", strict,
                    HR_CAP_RULES_MAX);
    return false;
}

bool hr_preflight_http(const struct hr_node_config *config, struct sockaddr_storage *ret_address,
                       struct hr_problem *ret_problem)
{
    hr_assert(config->listen.http.host[0] != '\0');
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
    struct addrinfo *found;
    char text[HR_ADDRESS_TEXT_BYTES], port[8];
    (void)hr_address_text(&config->listen.http, text);
    (void)snprintf(port, sizeof(port), "%u", (unsigned)config->listen.http.port);
    hr_problem_where(ret_problem, "listen.http %s", text);
    if (getaddrinfo(config->listen.http.host, port, &hints, &found) != 0) {
        hr_problem_what(ret_problem, "expected a numeric address for http");
        return false;
    }
    memcpy(ret_address, found->ai_addr, found->ai_addrlen);
    freeaddrinfo(found);
    return true;
}

static bool check_cluster_addresses(const struct hr_node_config *config, struct hr_problem *problem)
{
    const struct hr_self_ports ports = {config->listen.rpc.port, config->listen.gossip.port};
    char url[HR_MEMBER_ADDRESS_BYTES_MAX + 1];
    struct hr_member self;
    hr_problem_where(problem, "node %s", config->name);
    if (ports.rpc == 0 || ports.gossip == 0) {
        hr_problem_what(problem, "a node that joins others needs ports of its own: listen.rpc and listen.gossip");
        return false;
    }
    bool fits = hr_self_describe(config, ports, &self) && hr_self_gossip_url(config, &config->listen.gossip, url);
    for (uint32_t i = 0; i < config->join_count && fits; i++) {
        fits = hr_self_gossip_url(config, &config->joins[i], url);
    }
    hr_problem_what(problem, "an address is longer than %d bytes", HR_MEMBER_ADDRESS_BYTES_MAX);
    return fits;
}

bool hr_preflight_addresses(const struct hr_node_config *config, struct hr_problem *ret_problem)
{
    struct sockaddr_storage http;
    return (config->listen.http.host[0] == '\0' || hr_preflight_http(config, &http, ret_problem)) &&
           (config->listen.gossip.host[0] == '\0' || check_cluster_addresses(config, ret_problem));
}

bool hr_preflight_tls(const struct hr_node_config *config, const char **ret_warning, struct hr_problem *ret_problem)
{
    const struct hr_gossip_config files = {
        .ca = config->tls.ca, .certificate = config->tls.certificate, .key = config->tls.key};
    struct hr_credentials credentials = {0};
    struct hr_gossip_problem why;
    bool has_tls = config->tls.ca[0] != '\0' && config->listen.gossip.host[0] != '\0';
    if (has_tls && !hr_credentials_load(&files, &credentials, &why)) {
        return hr_problem_set(ret_problem, "cluster.tls", why.what);
    }
    *ret_warning = credentials.warning;
    hr_credentials_free(&credentials);
    return true;
}
