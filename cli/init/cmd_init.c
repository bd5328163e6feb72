#include <string.h>

#include "cli/commands.h"
#include "cli/init/init.h"
#include "cli/init/init_settings.h"
#include "limiter/policy/limit.h"

static const struct hr_help help = {
    .before = "usage: headroom init FOLDER REGION=HOST,... [REGION=HOST,...] [OPTION...]\n"
              "       headroom init FOLDER --add [REGION=HOST,...] [OPTION...]\n"
              "\n"
              "Writes all that a cluster with TLS and tokens needs, and prints how to start it:\n"
              "\n"
              "  headroom init prod eu=10.0.1.1,10.0.1.2,10.0.1.3 us=us1.example,us2.example,us3.example\n"
              "\n"
              "FOLDER/nodes gets a folder for each node, which becomes its /etc/headroom. FOLDER/clients\n"
              "gets the addresses, tokens and CA certificate for clients, and FOLDER/ca the key that signs\n"
              "certificates. The Ansible playbook also reads FOLDER/inventory.ini, and the limits, tokens and\n"
              "settings of all nodes in FOLDER/shared. A HOST is a name or an IP address. HOST:PORT sets the\n"
              "first of the node's four ports, which is otherwise 7400. No file is overwritten.\n",
    .after = "Exit status: 0 done, 2 wrong usage or a file that cannot be written; then nothing was changed.\n",
};

#define SERVICE_DATA "/var/lib/headroom"
#define PLAYBOOK "/usr/share/headroom/ansible/playbook.yaml"
#define NAME_MUST "be 1 to 64 of a-z, 0-9 and -"

static bool parse_name(const char *text, void *name)
{
    *(const char **)name = text;
    return hr_node_name_is_valid(hr_span_of(text));
}

static bool parse_listen(const char *text, void *to)
{
    struct hr_address *address = to;
    bool has_port = hr_address_parse(hr_span_of(text), address) == HR_OK;
    return !has_port && hr_init_host_parse(hr_span_of(text), address) &&
           (strchr(address->host, ':') != NULL || address->host[strspn(address->host, "0123456789.")] == '\0');
}

static bool parse_tls_name(const char *text, void *to)
{
    struct hr_init_plan *plan = to;
    if (plan->tls_name_count == HR_INIT_TLS_NAMES_MAX) {
        return false;
    }
    return hr_init_host_parse(hr_span_of(text), &plan->tls_names[plan->tls_name_count++]);
}

static bool parse_layout(const char *text, void *to)
{
    struct hr_init_plan *plan = to;
    plan->has_layout = true;
    return hr_layout_parse(text, &plan->layout);
}

/* Instructions */

static void print_playbook(const struct hr_init_plan *plan)
{
    (void)printf("\nWith Headroom's package as %s/headroom.deb, this installs and starts the nodes. Run it again\n"
                 "after each change to the limits, tokens or settings in %s/shared:\n"
                 "  ansible-playbook -i %s/" HR_INIT_INVENTORY " " PLAYBOOK "\n",
                 plan->folder, plan->folder, plan->folder);
}

static void print_by_hand(const struct hr_init_plan *plan)
{
    if (plan->old_node_count > 0) {
        (void)printf("\nOr do it by hand. A new folder lacks the edits in %s/shared, so it may have revoked tokens\n"
                     "and old limits: repeat those edits in it. Then copy it to its machine, as /etc/headroom:\n",
                     plan->folder);
    } else {
        (void)printf("\nOr do it by hand, and ignore %s/shared. Copy each folder to its machine, as /etc/headroom:\n",
                     plan->folder);
    }
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        (void)printf("  %s/nodes/%s  to  %s\n", plan->folder, plan->nodes[i].name, plan->nodes[i].rpc.host);
    }
    (void)puts("On each of these machines, with Headroom installed, run as root:\n"
               "  chown -R headroom: /etc/headroom\n"
               "  systemctl enable --now --no-block headroomd\n"
               "  headroom status");
}

static void print_ports(const struct hr_init_plan *plan)
{
    static const char *const users[] = {
        [HR_INIT_RPC] = "applications, operators and the nodes of the same region (RPC)",
        [HR_INIT_GOSSIP] = "the nodes of all regions (gossip)",
        [HR_INIT_HTTP] = "monitoring (probes, metrics, dashboard)",
        [HR_INIT_API] = "applications and gateways (HTTP API)",
    };
    unsigned first = plan->nodes[plan->old_node_count].rpc.port;
    bool is_same = true;
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        is_same &= plan->nodes[i].rpc.port == first;
    }
    (void)puts("\nOpen these TCP ports, but not to the internet. All use TLS:");
    for (unsigned port = HR_INIT_RPC; port <= HR_INIT_API; port++) {
        (void)printf("  %s%u  to  %s\n", is_same ? "" : "PORT+", (is_same ? first : 0) + port, users[port]);
    }
}

static void print_model(const struct hr_init_plan *plan, const struct hr_init_node *node)
{
    const struct hr_init_node *model = hr_init_plan_model(plan, node);
    (void)printf("%s has the settings and files of %s/nodes/%s.\n", node->name, plan->folder, model->name);
    if (model->has_host) {
        (void)printf("note: %s has node.host; set that for %s too\n", model->name, node->name);
    }
    for (const struct hr_init_node *other = model + 1; other < plan->nodes + plan->old_node_count; other++) {
        const struct hr_span section = hr_init_settings_difference(model->settings, other->settings);
        if (other->region == model->region && section.bytes > 0) {
            (void)printf("note: %s and %s differ in \"%.*s\"; check which is right for %s\n", model->name, other->name,
                         (int)section.bytes, section.at, node->name);
        }
    }
}

/* The steps are those of docs/operate/runbook/regions.md. */
static void print_before_start(const struct hr_init_plan *plan)
{
    for (uint32_t i = plan->old_node_count; i < plan->node_count; i++) {
        print_model(plan, &plan->nodes[i]);
    }
    (void)puts("Changes that were made only on the machines are missing. Make them here first.");
    if (plan->region_count > plan->old_region_count) {
        (void)printf("\nPut this line into %s/shared/node.yaml. By hand, put it into every other node file, on the\n"
                     "machines and in %s/nodes, and restart those nodes in turn before you start the new ones:\n  ",
                     plan->folder, plan->folder);
        hr_init_print_regions(plan, stdout);
    }
}

static void print_after_start(const struct hr_init_plan *plan)
{
    const char *region = plan->regions[plan->nodes[plan->old_node_count].region].name;
    if (plan->old_node_count == 0) {
        (void)printf("\nThen try it from here:\n  headroom check --profile %s/clients/%s/check api_key=demo\n",
                     plan->folder, region);
        (void)printf("To put a gateway before your application:\n"
                     "  headroom gateway nginx %s --region %s --app 127.0.0.1:8080 --out gw\n",
                     plan->folder, region);
    } else if (plan->region_count > plan->old_region_count) {
        (void)puts("\nThen give the new region its weight, and send it traffic: docs/operate/runbook/regions.md.");
    } else {
        (void)printf("\nThen add each new address to the clients, and to %s/clients/%s/*/nodes.\n", plan->folder,
                     region);
    }
    (void)printf("\n%s/clients/REGION has the addresses, token and CA certificate for applications (check),\n"
                 "monitoring (read) and operators (admin). Keep %s, and keep it secret: --add needs it.\n",
                 plan->folder, plan->folder);
}

static void print_instructions(const struct hr_init_plan *plan)
{
    uint32_t count = plan->node_count - plan->old_node_count;
    (void)printf("Wrote %u node%s of the cluster %s to %s.\n", count, count == 1 ? "" : "s", plan->cluster,
                 plan->folder);
    for (const struct hr_region_config *region = plan->regions; region < plan->regions + plan->region_count; region++) {
        if (hr_init_plan_count(plan, region, plan->node_count) < 3) {
            (void)printf("note: %s has fewer than three nodes, so it cannot survive the loss of one\n", region->name);
        }
    }
    if (strcmp(plan->data, SERVICE_DATA) != 0 && strncmp(plan->data, SERVICE_DATA "/", sizeof(SERVICE_DATA)) != 0) {
        (void)puts("note: the service may write only to " SERVICE_DATA
                   ". Make the --data folder for the user headroom,\n"
                   "      and allow it with ReadWritePaths= in: systemctl edit headroomd");
    }
    if (plan->old_node_count > 0) {
        print_before_start(plan);
    }
    print_ports(plan);
    print_playbook(plan);
    print_by_hand(plan);
    print_after_start(plan);
}

static int write_cluster(struct hr_init_plan *plan, struct hr_operands hosts, const char *name)
{
    if (plan->data == NULL) {
        plan->data = SERVICE_DATA;
    }
    int status = hr_init_plan_add(plan, hosts, name);
    if (status == HR_EXIT_DONE) {
        status = hr_init_files_write(plan);
    }
    if (status == HR_EXIT_DONE && hosts.count > 0) {
        print_instructions(plan);
    } else if (status == HR_EXIT_DONE) {
        (void)printf("Added no node. %s has an inventory; --check --diff shows what the playbook would change.\n",
                     plan->folder);
        print_playbook(plan);
    }
    return status;
}

int hr_cmd_init(int argc, char **argv)
{
    static struct hr_init_plan plan = {.cluster = "headroom"};
    const char *cluster = NULL, *name = NULL;
    bool is_adding = false;
    const struct hr_option options[] = {
        {"name", "NAME", "the name of a new cluster (default headroom)", .parse = parse_name, .to = &cluster,
         .must = NAME_MUST},
        {"add", NULL,
         "add nodes, or a region, to the cluster in FOLDER; they get the settings and files of their region's first "
         "node. Without hosts, only add the inventory and FOLDER/shared to the folder of an earlier release",
         .flag = &is_adding},
        {"as", "NAME",
         "the name of the one node to add (default: REGION-NUMBER). To replace a machine or a certificate, first "
         "move the old folder out of FOLDER/nodes",
         .parse = parse_name, .to = &name, .must = NAME_MUST},
        {"data", "PATH", "where the nodes keep their data (default " SERVICE_DATA ")", .text = &plan.data, .min = 1},
        {"layout", "NAME", "spread (default), or single-owner: one node of a region owns all counters, which saves CPU",
         .parse = parse_layout, .to = &plan, .must = HR_LAYOUT_MUST},
        {"listen", "IP", "the address to listen on (default: 0.0.0.0, :: for an IPv6 host, or a loopback host itself)",
         .parse = parse_listen, .to = &plan.listen, .must = "be an IP address without a port"},
        {"tls-name", "HOST", "one more name for the certificates, such as a load balancer's; may be repeated",
         .parse = parse_tls_name, .to = &plan,
         .must = "be a name or an IP address, and be given at most " HR_LITERAL(HR_INIT_TLS_NAMES_MAX) " times"},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    const uint32_t operands_min = is_adding && name == NULL ? 1 : 2;
    if (operands.count < operands_min || operands.at[0][0] == '\0' || strchr(operands.at[0], '=') != NULL) {
        return hr_cmd_usage("expected a folder and hosts, such as: init prod eu=10.0.1.1,10.0.1.2,10.0.1.3");
    }
    if (is_adding ? cluster != NULL : name != NULL) {
        return hr_cmd_usage(is_adding ? "--name is for a new cluster; --as names a node" : "--as needs --add");
    }
    char *folder = operands.at[0];
    for (size_t end = strlen(folder); end > 1 && folder[end - 1] == '/'; end--) {
        folder[end - 1] = '\0';
    }
    plan.folder = folder;
    if (cluster != NULL) {
        (void)snprintf(plan.cluster, sizeof(plan.cluster), "%s", cluster);
    }
    int status = is_adding ? hr_init_plan_load(&plan) : HR_EXIT_DONE;
    if (status == HR_EXIT_DONE) {
        status = write_cluster(&plan, (struct hr_operands){operands.at + 1, operands.count - 1}, name);
    }
    hr_init_plan_deinit(&plan);
    return status;
}
