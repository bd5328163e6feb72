/* Reads what a gateway needs from the folder of `headroom init`. A gateway takes a failed handshake for an outage and
 * lets everything pass, so what would cause one is an error here. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/gateway/gateway.h"
#include "node/config/node/tokens_sodium.h"

#define PEM_BEGIN "-----BEGIN CERTIFICATE-----"
#define PEM_END "-----END CERTIFICATE-----"

struct reader {
    struct hr_gateway *gateway;
    const struct hr_init_plan *plan;
    struct hr_problem *problem;
    char profile_folder[PATH_MAX];
    struct hr_profile profile;
    struct hr_node_config config; /* of the current node */
};

/* True if the text has only letters, digits and `others`. */
static bool is_plain(struct hr_span text, const char *others)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (!isalnum((unsigned char)text.at[i]) && (text.at[i] == '\0' || strchr(others, text.at[i]) == NULL)) {
            return false;
        }
    }
    return true;
}

/* --- the profile --- */

/* Leaves out all else that the file has, such as comments or a key. */
static void copy_certificates(struct hr_file_bytes file, char *to)
{
    const char *at = file.at, *end = file.at + file.bytes, *last = NULL;
    while ((at = memmem(at, (size_t)(end - at), PEM_BEGIN, strlen(PEM_BEGIN))) != NULL &&
           (last = memmem(at, (size_t)(end - at), PEM_END, strlen(PEM_END))) != NULL) {
        const size_t bytes = (size_t)(last - at) + strlen(PEM_END);
        to = stpcpy(mempcpy(to, at, bytes), "\n");
        at += bytes;
    }
}

static bool read_ca(struct reader *r)
{
    struct hr_file_bytes file;
    if (!hr_file_read(r->profile.ca, HR_GATEWAY_CA_BYTES_MAX / 2, &file, r->problem)) { /* room for added newlines */
        return false;
    }
    copy_certificates(file, r->gateway->ca);
    free(file.at);
    if (r->gateway->ca[0] == '\0' || !is_plain(hr_span_of(r->gateway->ca), "+/=- \r\n")) {
        return hr_problem_set(r->problem, r->profile.ca, "this is not a certificate in PEM");
    }
    return true;
}

static bool read_profile(struct reader *r)
{
    const struct hr_profile *profile = &r->profile;
    (void)snprintf(r->profile_folder, sizeof(r->profile_folder), "%s/clients/%s/check", r->plan->folder,
                   r->gateway->region);
    hr_profile_read(&r->profile, r->profile_folder, true);
    if (profile->token_problem.what[0] != '\0') {
        *r->problem = profile->token_problem;
        return false;
    }
    if (profile->token[0] == '\0' || profile->ca[0] == '\0') {
        return hr_problem_set(r->problem, r->profile_folder,
                              "expected a profile with the files nodes, token and ca.pem");
    }
    if (!is_plain(hr_span_of(profile->token), "-._~+/=")) {
        return hr_problem_set(r->problem, r->profile_folder,
                              "a gateway's token may have only letters, digits and -._~+/=");
    }
    memcpy(r->gateway->token, profile->token, sizeof(profile->token));
    return read_ca(r);
}

/* The playbook installs the shared tokens, and an installation by hand the node's own, so either may have it. */
static bool check_role(struct reader *r)
{
    char shared[PATH_MAX];
    (void)snprintf(shared, sizeof(shared), "%s/shared/%.255s", r->plan->folder, basename(r->config.tokens_file));
    const char *const paths[] = {shared, r->config.tokens_file};
    const struct hr_token_digest digest = hr_token_digest(hr_span_of(r->gateway->token));
    bool is_known = false, can_do_more = false;
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        if (access(paths[i], F_OK) != 0) {
            continue;
        }
        struct hr_tokens *tokens = hr_tokens_load(paths[i], r->problem);
        if (tokens == NULL) {
            return false;
        }
        const struct hr_token *token = hr_tokens_find(tokens, &digest);
        is_known |= token != NULL;
        can_do_more |= token != NULL && token->role != HR_ROLE_CHECK;
        hr_tokens_free(tokens);
    }

    if (!is_known) {
        return hr_problem_set(r->problem, r->profile_folder, "this profile's token is not in the nodes' tokens file");
    }
    return !can_do_more || hr_problem_set(r->problem, r->profile_folder, "a gateway's token must have the role check");
}

/* --- nodes --- */

static bool fail_at_node(struct reader *r, const char *what)
{
    hr_problem_what(r->problem, "%s", what);
    hr_problem_where(r->problem, "the settings of %s", r->config.name);
    return false;
}

static bool check_tls(struct reader *r)
{
    const struct hr_tls_config *tls = &r->config.door_tls[HR_DOOR_API];
    if (tls->certificate[0] == '\0' || tls->ca[0] != '\0') {
        return fail_at_node(r, "the gateway needs tls.api, without client_ca");
    }
    if (access(tls->certificate, F_OK) != 0) {
        (void)printf("note: the certificate of %s is not here; it must have the name " HR_CERTIFICATE_SHARED_NAME "\n",
                     r->config.name);
        return true;
    }

    struct hr_file_bytes chain;
    if (!hr_file_read(tls->certificate, HR_DOC_BYTES_MAX, &chain, r->problem)) {
        return false;
    }
    const char *fault = hr_certificate_fault(chain, r->profile.ca);
    free(chain.at);
    if (fault != NULL) {
        hr_problem_what(r->problem, "%s does not verify this certificate as " HR_CERTIFICATE_SHARED_NAME ": %s",
                        r->profile.ca, fault);
        hr_problem_where(r->problem, "%s", tls->certificate);
    }
    return fault == NULL;
}

/* The API is at the advertised host, unless it listens on an address of its own. */
static bool add_address(struct reader *r)
{
    const struct hr_address *api = &r->config.listen.api, *advertised = &r->config.advertise.rpc;
    if (api->host[0] == '\0' || api->port == 0 ||
        (hr_address_is_loopback(api) && !hr_address_is_loopback(advertised))) {
        return fail_at_node(r, "the gateway needs listen.api, at an address and port that it can reach");
    }
    const bool has_own_host = !hr_address_is_wildcard(api) && strcmp(api->host, r->config.listen.rpc.host) != 0;
    struct hr_address *address = &r->gateway->nodes[r->gateway->node_count++];
    (void)snprintf(address->host, sizeof(address->host), "%s",
                   hr_init_host_without_localhost(has_own_host ? api->host : advertised->host));
    address->port = api->port;
    r->gateway->nodes_use_ipv6 |=
        strchr(api->host, ':') != NULL || strchr(address->host, ':') != NULL || hr_gateway_host_is_name(api);
    return true;
}

static bool add_header(struct reader *r, struct hr_span name)
{
    static const char *const always_sent[] = {
        "", "host", "x-forwarded-for", "x-forwarded-host", "x-forwarded-method", "x-forwarded-uri"};
    struct hr_gateway *gateway = r->gateway;
    bool is_new = true;
    for (size_t i = 0; i < sizeof(always_sent) / sizeof(always_sent[0]); i++) {
        is_new &= !hr_span_equal(name, hr_span_of(always_sent[i]));
    }
    for (uint32_t i = 0; i < gateway->header_count; i++) {
        is_new &= !hr_span_equal(name, hr_span_of(gateway->headers[i]));
    }
    if (!is_new) {
        return true;
    }

    /* nginx and Envoy drop a header with an underscore, which would turn its limits off. */
    if (!is_plain(name, "-")) {
        return fail_at_node(r, "for a gateway, the headers of api.attributes may have only letters, digits and -");
    }
    if (gateway->header_count == HR_GATEWAY_HEADERS_MAX) {
        return fail_at_node(r, "the region's nodes differ in api.attributes");
    }
    memcpy(gateway->headers[gateway->header_count++], name.at, name.bytes);
    return true;
}

static bool add_headers(struct reader *r)
{
    const struct hr_api_config *api = &r->config.api;
    const struct hr_mapping *key = &api->mappings[HR_MAPPING_API_KEY];
    bool is_added = add_header(r, (struct hr_span){key->header, key->header_bytes});
    if (is_added && r->gateway->header_count == 0) {
        is_added = add_header(r, HR_SPAN("x-api-key"));
    }
    for (uint32_t i = 0; i < api->mapping_count && is_added; i++) {
        is_added = add_header(r, (struct hr_span){api->mappings[i].header, api->mappings[i].header_bytes});
    }
    return is_added;
}

static bool add_node(struct reader *r, const struct hr_init_node *node)
{
    struct hr_gateway *gateway = r->gateway;
    if (!hr_init_plan_config(r->plan, node, &r->config, r->problem)) {
        return false;
    }
    if (gateway->node_count == 0) {
        gateway->api = r->config.api;
    }
    gateway->api.max_delay_ns = hr_max(gateway->api.max_delay_ns, r->config.api.max_delay_ns);
    gateway->connections_max += r->config.connections_max;
    return add_address(r) && check_tls(r) && add_headers(r) && (r->config.tokens_file[0] == '\0' || check_role(r));
}

bool hr_gateway_read_cluster(struct hr_gateway *gateway, const struct hr_init_plan *plan, uint32_t region,
                             struct hr_problem *ret_problem)
{
    struct reader *r = calloc(1, sizeof(*r));
    if (r == NULL) {
        return hr_problem_errno(ret_problem, plan->folder, "cannot read the folder");
    }
    r->gateway = gateway;
    r->plan = plan;
    r->problem = ret_problem;
    memcpy(gateway->region, plan->regions[region].name, sizeof(gateway->region));

    bool is_read = read_profile(r);
    for (uint32_t i = 0; i < plan->node_count && is_read; i++) {
        is_read = plan->nodes[i].region != region || add_node(r, &plan->nodes[i]);
    }
    free(r);
    return is_read;
}
