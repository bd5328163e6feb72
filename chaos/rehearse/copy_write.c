#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "chaos/rehearse/copy.h"
#include "cli/init/init.h"
#include "node/text/value_text.h"

#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + HR_CONFIG_NAME_BYTES_MAX + 8)

static FILE *create(const struct hr_local *local, const char *name, const char *suffix)
{
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof(path), "%s/%s%s", local->folder, name, suffix);
    return fopen(path, "we");
}

/* False: errno says why. */
static bool finish(FILE *out)
{
    bool is_written = ferror(out) == 0 && fchmod(fileno(out), 0600) == 0;
    return fclose(out) == 0 && is_written;
}

static bool write_pem(const struct hr_local *local, const char *name, struct hr_file_bytes pem)
{
    FILE *out = create(local, name, "");
    if (out != NULL) {
        (void)fwrite(pem.at, 1, pem.bytes, out);
    }
    return out != NULL && finish(out);
}

/* Nodes accept any certificate of their CA, so one serves all. */
static int write_certificates(const struct hr_local *local)
{
    static const char *const hosts[] = {"127.0.0.1", NULL};
    struct hr_certificate ca = {0}, node = {0};
    struct hr_problem problem = {0};
    int status = HR_EXIT_DONE;
    if (!hr_certificate_new_ca("rehearsal", &ca, &problem) ||
        !hr_certificate_new_node(&ca, "rehearsal", hosts, (struct hr_file_bytes){NULL, 0}, &node, &problem)) {
        status = hr_cmd_fail(&problem);
    } else if (!write_pem(local, "ca.pem", ca.certificate) || !write_pem(local, "node.pem", node.certificate) ||
               !write_pem(local, "node.key", node.key)) {
        status = hr_cmd_fail_errno("cannot write a certificate", local->folder);
    }
    free(ca.certificate.at);
    free(ca.key.at);
    free(node.certificate.at);
    free(node.key.at);
    return status;
}

static void print_cluster(const struct hr_copy *copy, const struct hr_local_plan *plan, uint32_t node, FILE *out)
{
    const struct hr_copy_node *settings = &copy->nodes[node];
    (void)fprintf(out,
                  "cluster:\n  name: rehearsal\n  secret_file: secret\n"
                  "  tls: {ca: ca.pem, certificate: node.pem, key: node.key}\n  layout: %s\n  bootstrap_expect: %u\n",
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
    for (uint32_t node = 0; node < local->plan.node_count; node++) {
        FILE *out = create(local, local->plan.nodes[node].name, ".yaml");
        if (out != NULL) {
            print_node_file(copy, &local->plan, node, out);
        }
        if (out == NULL || !finish(out)) {
            return hr_cmd_fail_errno("cannot write a node file", local->folder);
        }
    }
    return write_certificates(local);
}
