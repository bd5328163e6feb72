#include <string.h>

#include "base/minmax.h"
#include "cli/init/init.h"
#include "cli/init/init_settings.h"
#include "node/text/value_text.h"

static void print_address(FILE *out, const char *before, struct hr_address address, const char *after)
{
    char text[HR_ADDRESS_TEXT_BYTES];
    (void)hr_address_text(&address, text);
    (void)fprintf(out, "%s%s\"%s\n", before, text, after);
}

/* A node listens on all addresses, because its host may be a name or a NAT address that it cannot bind. */
static struct hr_address listen_address(const struct hr_init_plan *plan, const struct hr_init_node *node,
                                        enum hr_init_port port)
{
    struct hr_address address = plan->listen;
    const char *host = node->rpc.host;
    if (address.host[0] == '\0') {
        if (hr_address_is_loopback(&node->rpc)) {
            host = hr_init_host_without_localhost(host);
        } else {
            host = strchr(host, ':') != NULL || node->has_ipv6_name ? "::" : "0.0.0.0";
        }
        (void)snprintf(address.host, sizeof(address.host), "%s", host);
    }
    address.port = (uint16_t)(node->rpc.port + port);
    return address;
}

static const struct hr_address *endpoint(const struct hr_endpoints *listen, enum hr_init_port port)
{
    const struct hr_address *const all[] = {&listen->rpc, &listen->gossip, &listen->http,
                                            &listen->api, &listen->grpc,   &listen->redis};
    return all[port];
}

/* A port for clients keeps the model's distance from the RPC port. If the model keeps it on loopback, so does this. */
static struct hr_address like_model(struct hr_address address, const struct hr_init_node *node,
                                    const struct hr_init_node *model, enum hr_init_port port)
{
    const struct hr_address *models = endpoint(&model->listen, port);
    const int number = node->rpc.port + models->port - model->listen.rpc.port;
    if (hr_address_is_loopback(models) && !hr_address_is_loopback(&model->rpc)) {
        address = *models;
    }
    address.port = number > 0 && number <= UINT16_MAX ? (uint16_t)number : models->port;
    return address;
}

static void print_listeners(const struct hr_init_plan *plan, const struct hr_init_node *node,
                            const struct hr_init_node *model, FILE *out)
{
    static const char *const lines[][2] = {
        [HR_INIT_RPC] = {"rpc: \"", "  # client libraries, commands, and the region's nodes"},
        [HR_INIT_GOSSIP] = {"gossip: \"tcp://", "  # the nodes of all regions"},
        [HR_INIT_HTTP] = {"http: \"", "  # probes, metrics and the dashboard"},
        [HR_INIT_API] = {"api: \"", "  # the HTTP API and forward auth"},
        [HR_INIT_GRPC] = {"grpc: \"", "  # Envoy; turn on tls.grpc with it"},
        [HR_INIT_REDIS] = {"redis: \"", "  # Redis clients; turn on tls.redis with it"},
    };
    (void)fputs("\nlisten:\n", out);
    for (enum hr_init_port port = HR_INIT_RPC; port <= HR_INIT_REDIS; port++) {
        struct hr_address address = listen_address(plan, node, port);
        bool is_open = port <= HR_INIT_API;
        if (model != NULL && port >= HR_INIT_HTTP) {
            is_open = endpoint(&model->listen, port)->host[0] != '\0';
            if (is_open) {
                address = like_model(address, node, model, port);
            }
        }
        (void)fputs(is_open ? "  " : "  # ", out);
        print_address(out, lines[port][0], address, lines[port][1]);
    }
    print_address(out, "\nadvertise:\n  rpc: \"", node->rpc, "");
    print_address(out, "  gossip: \"tcp://", node->gossip, "");
}

static void print_first_settings(FILE *out)
{
    (void)fputs("\nlimits: limits.yaml\n\nauth: {tokens_file: tokens}\ntls:\n", out);
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        (void)fprintf(out, "  %s%s: {certificate: node.pem, key: node.key}\n", door > HR_DOOR_API ? "# " : "",
                      hr_door_name(door));
    }
}

/* A majority, so that a region cannot be founded twice. Nodes that are added to a region never found it alone. */
static uint32_t founder_count(const struct hr_init_plan *plan, const struct hr_region_config *region)
{
    uint32_t all = hr_init_plan_count(plan, region, plan->node_count);
    uint32_t old = hr_init_plan_count(plan, region, plan->old_node_count);
    return hr_max(all / 2, old > 0 ? all - old : 0U) + 1;
}

void hr_init_print_regions(const struct hr_init_plan *plan, FILE *out)
{
    for (uint32_t i = 0; i < plan->region_count; i++) {
        (void)fprintf(out, "%s%s: {weight: %u}", i == 0 ? "regions: {" : ", ", plan->regions[i].name,
                      plan->regions[i].weight);
    }
    (void)fputs("}\n", out);
}

static void print_node_section(const struct hr_init_plan *plan, const struct hr_init_node *node,
                               const struct hr_init_node *model, FILE *out)
{
    (void)fprintf(out, "node:\n  name: %s\n  region: %s\n  data: ", node->name, plan->regions[node->region].name);
    if (model != NULL && plan->data == plan->old_data) { /* no --data */
        const hr_doc_node section = hr_doc_find(model->settings, hr_doc_root(model->settings), HR_SPAN("node"));
        hr_init_settings_print_value(model->settings, hr_doc_find(model->settings, section, HR_SPAN("data")), out);
    } else {
        hr_text_print_json(out, hr_span_of(plan->data));
    }
    (void)fputc('\n', out);
    if (model != NULL) {
        hr_init_settings_print_section(model->settings, "node", out);
    }
}

static void print_cluster_section(const struct hr_init_plan *plan, const struct hr_init_node *node,
                                  const struct hr_init_node *model, FILE *out)
{
    (void)fprintf(out, "\ncluster:\n  name: %s\n", plan->cluster);
    if (model != NULL) {
        hr_init_settings_print_section(model->settings, "cluster", out);
    } else {
        (void)fputs("  secret_file: secret\n  tls: {ca: ca.pem, certificate: node.pem, key: node.key}\n", out);
    }
    (void)fprintf(out, "  bootstrap_expect: %u  # so many nodes must meet to found the region\n",
                  founder_count(plan, &plan->regions[node->region]));
    if (node->layout != HR_LAYOUT_SPREAD) {
        (void)fprintf(out, "  layout: %s  # the same on all nodes of the region\n", hr_layout_name(node->layout));
    }
    (void)fputs("  join:\n", out);
    for (uint32_t i = 0; i < plan->node_count; i++) {
        print_address(out, "    - \"tcp://", plan->nodes[i].gossip, "");
    }
}

void hr_init_print_node_file(const struct hr_init_plan *plan, const struct hr_init_node *node, FILE *out)
{
    const struct hr_init_node *model = hr_init_plan_model(plan, node);
    (void)fprintf(out,
                  "# The node file of %s; docs/reference/node-file.md has all keys. Paths start at this folder.\n"
                  "# The playbook merges the keys of shared/node.yaml into it.\n",
                  node->name);
    print_node_section(plan, node, model, out);
    print_listeners(plan, node, model, out);
    if (model != NULL) {
        hr_init_settings_print_others(model->settings, out);
    } else {
        print_first_settings(out);
    }
    print_cluster_section(plan, node, model, out);
    (void)fputs("\n# Weights divide global limits among the regions. This line is the same on all nodes.\n", out);
    hr_init_print_regions(plan, out);
}
