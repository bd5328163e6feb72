#include <inttypes.h>

#include "chaos/rehearse/copy.h"
#include "cli/local/local_files.h"
#include "node/text/cmd.h"
#include "node/text/value_text.h"

static void print_cluster(const struct hr_copy *copy, const struct hr_local_plan *plan, uint32_t node, FILE *out)
{
    const struct hr_copy_node *settings = &copy->nodes[node];
    (void)fprintf(out,
                  "cluster:\n  name: rehearsal\n  secret_file: secret\n"
                  "  " HR_LOCAL_TLS "\n  layout: %s\n  bootstrap_expect: %u\n",
                  hr_layout_name(settings->layout), copy->sizes[plan->nodes[node].region] / 2 + 1);
    if (settings->call_deadline_ns > 0) {
        (void)fprintf(out, "  call_deadline: %" PRIu64 "ms\n", settings->call_deadline_ns / HR_NS_PER_MS);
    }
    (void)fputs("  join:\n", out);
    for (uint32_t i = 0; i < plan->node_count; i++) {
        (void)fprintf(out, "    - 'tcp://%s:%u'\n", plan->nodes[i].relay.host, plan->nodes[i].relay.port);
    }
    (void)fputs("regions:\n", out);
    for (uint32_t i = 0; i < copy->listed_count; i++) {
        (void)fprintf(out, "  '%s': {weight: %u}\n", copy->regions[i].name, copy->regions[i].weight);
    }
}

static void print_node_file(const struct hr_copy *copy, const struct hr_local_plan *plan, uint32_t node, FILE *out)
{
    const struct hr_copy_node *settings = &copy->nodes[node];
    const struct hr_local_node *own = &plan->nodes[node];
    (void)fprintf(out, "node: {name: '%s', region: '%s', data: '%s', workers: %u, weight: %u", own->name,
                  plan->regions[own->region], own->name, settings->workers, settings->weight);
    if (settings->host != 0) {
        (void)fprintf(out, ", host: h%" PRIx64, settings->host);
    }
    (void)fprintf(out, "}\nlisten: {rpc: '%s:%u', gossip: 'tcp://%s:%u'}\nadvertise: {gossip: 'tcp://%s:%u'}\n",
                  own->rpc.host, own->rpc.port, own->gossip.host, own->gossip.port, own->relay.host, own->relay.port);
    print_cluster(copy, plan, node, out);
    (void)fprintf(out, "memory: {counters: %u, leases: %u, log_blocks: %u, reserved: %u, replies: %u, global: %u}\n",
                  settings->counters_max, settings->leases_max, settings->log_blocks_max, settings->reserves_max,
                  settings->replies_max, settings->global_max);
    (void)fprintf(out, "storage: {flush_interval: %" PRIu64 "ms}\nrpc: {in_flight: %u}\nchaos: true\nlimits: ",
                  settings->flush_interval_ns / HR_NS_PER_MS, settings->in_flight_max);
    hr_text_print_json(out, hr_span_of(plan->limits));
    (void)fputc('\n', out);
}

int hr_copy_write(const void *copy, const struct hr_local *local)
{
    int status = HR_EXIT_DONE;
    for (uint32_t node = 0; node < local->plan.node_count && status == HR_EXIT_DONE; node++) {
        struct hr_local_file file = hr_local_file_create(local, local->plan.nodes[node].name, ".yaml");
        if (file.out != NULL) {
            print_node_file(copy, &local->plan, node, file.out);
        }
        status = hr_local_file_close(&file);
    }
    return status;
}
