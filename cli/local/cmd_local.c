#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/units.h"
#include "cli/commands.h"
#include "cli/local/local_files.h"
#include "cli/local/local_links.h"
#include "cli/local/local_plan.h"
#include "cli/local/local_run.h"
#include "limiter/policy/amount_text.h"
#include "node/text/json_stream.h"

static const struct hr_help help = {
    .before = "usage: headroom local [--regions NAMES] [--nodes N] [OPTION...]\n"
              "       headroom local cut | cut-one-way | mute | deaf | heal REGION [PEER] --data DIR\n"
              "\n"
              "Starts a cluster on free loopback ports, one headroomd per node, and prints the addresses once\n"
              "all are ready. Ctrl-C stops the cluster. SIGHUP reloads the limits file on every node.\n"
              "\n"
              "In a cluster started with --wan-delay, cut drops all traffic between REGION and PEER, or without\n"
              "PEER all other regions. cut-one-way and mute drop only what REGION sends, deaf drops only what it\n"
              "receives, and heal restores both directions.\n",
    .after = "Exit status: 0 stopped cleanly, 1 a node exited unexpectedly or had to be killed, 2 wrong usage or an\n"
             "invalid limits file, 3 a node did not come up.\n",
    .subcommands = "cut cut-one-way mute deaf heal",
};

#define FILE_PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + 8)
#define WAN_DELAY_NS_MAX (10 * HR_NS_PER_S)

struct options {
    const char *regions, *limits, *envoy_config, *data, *wan_delay;
    uint64_t nodes;
    bool is_json;
};

/* --- where they are --- */

struct texts {
    char rpc[HR_ADDRESS_TEXT_BYTES], http[HR_ADDRESS_TEXT_BYTES], gossip[HR_ADDRESS_TEXT_BYTES];
    char api[HR_ADDRESS_TEXT_BYTES], grpc[HR_ADDRESS_TEXT_BYTES], redis[HR_ADDRESS_TEXT_BYTES];
};

static void addresses_of(const struct hr_local_node *node, struct texts *ret_texts)
{
    (void)hr_address_text(&node->rpc, ret_texts->rpc);
    (void)hr_address_text(&node->http, ret_texts->http);
    (void)hr_address_text(&node->gossip, ret_texts->gossip);
    (void)hr_address_text(&node->api, ret_texts->api);
    (void)hr_address_text(&node->grpc, ret_texts->grpc);
    (void)hr_address_text(&node->redis, ret_texts->redis);
}

static void print_json(const struct hr_local *local)
{
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_string(&json, "data", local->folder);
    hr_json_begin_array_at(&json, "nodes");
    for (uint32_t i = 0; i < local->plan.node_count; i++) {
        const struct hr_local_node *node = &local->plan.nodes[i];
        struct texts texts;
        addresses_of(node, &texts);
        hr_json_begin_object(&json);
        hr_json_string(&json, "name", node->name);
        hr_json_string(&json, "region", local->plan.regions[node->region]);
        hr_json_string(&json, "rpc", texts.rpc);
        hr_json_string(&json, "http", texts.http);
        hr_json_joined(&json, "gossip", (struct hr_span[]){HR_SPAN("tcp://"), hr_span_of(texts.gossip)}, 2);
        hr_json_string(&json, "api", texts.api);
        hr_json_string(&json, "grpc", texts.grpc);
        hr_json_string(&json, "redis", texts.redis);
        hr_json_signed(&json, "pid", local->nodes[i].pid);
        hr_json_end_object(&json);
    }
    hr_json_end_array(&json);
    hr_json_end_object(&json);
    hr_json_end_line(&json);
    (void)fflush(stdout); /* whether it could be written, main asks at the end */
}

static void print_doors(const struct hr_local_plan *plan, int name_width)
{
    (void)printf("\n%-*s  %-22s  %-15s  %s\n", name_width, "name", "api", "grpc", "redis");
    for (uint32_t i = 0; i < plan->node_count; i++) {
        struct texts texts;
        addresses_of(&plan->nodes[i], &texts);
        (void)printf("%-*s  http://%-15s  %-15s  %s\n", name_width, plan->nodes[i].name, texts.api, texts.grpc,
                     texts.redis);
    }
}

static void print_table(const struct hr_local *local)
{
    int name = 4, region = 6; /* the widths of the columns' own names */
    struct texts texts;
    for (uint32_t i = 0; i < local->plan.node_count; i++) {
        int bytes = (int)strlen(local->plan.nodes[i].name);
        name = hr_max(bytes, name);
        bytes = (int)strlen(local->plan.regions[local->plan.nodes[i].region]);
        region = hr_max(bytes, region);
    }
    (void)printf("%-*s  %-*s  %-15s  %-22s  %-21s  %s\n", name, "name", region, "region", "rpc", "http", "gossip",
                 "pid");
    for (uint32_t i = 0; i < local->plan.node_count; i++) {
        const struct hr_local_node *node = &local->plan.nodes[i];
        addresses_of(node, &texts);
        (void)printf("%-*s  %-*s  %-15s  http://%-15s  tcp://%-15s  %" PRIdMAX "\n", name, node->name, region,
                     local->plan.regions[node->region], texts.rpc, texts.http, texts.gossip,
                     (intmax_t)local->nodes[i].pid);
    }
    print_doors(&local->plan, name);
    addresses_of(&local->plan.nodes[0], &texts);
    (void)printf("\nfiles and logs are in %s\nask one with --node %s; stop all with Ctrl-C\n", local->folder,
                 texts.rpc);
    (void)printf("the dashboard of %s is at http://%s/\n", local->plan.regions[local->plan.nodes[0].region],
                 texts.http);
    (void)fflush(stdout); /* whether it could be written, main asks at the end */
}

/* --- from start to end --- */

static int prepare(struct hr_local *local, const struct options *options)
{
    struct hr_problem problem;
    if (!hr_local_plan_init(&local->plan, options->regions, (uint32_t)options->nodes, &problem)) {
        return hr_cmd_fail(&problem);
    }
    local->plan.has_links = options->wan_delay != NULL;
    if (options->envoy_config != NULL && realpath(options->envoy_config, local->plan.envoy_config) == NULL) {
        return hr_cmd_fail_errno("cannot use the folder", options->envoy_config);
    }
    int status = hr_local_take_limits(local, options->limits);
    return status == HR_EXIT_DONE ? hr_local_find_programs(local) : status;
}

static int run(const struct options *options)
{
    static struct hr_local local;
    int status = prepare(&local, options);
    if (status == HR_EXIT_DONE) {
        status = hr_local_make_folder(&local, options->data);
    }
    if (status != HR_EXIT_DONE) {
        return status;
    }
    status = hr_local_write_files(&local, options->wan_delay);
    if (status == HR_EXIT_DONE) {
        status = hr_local_run(&local, options->is_json ? print_json : print_table);
    }
    if (options->data == NULL && status == HR_EXIT_DONE) { /* else its logs may tell why */
        hr_local_remove_folder(&local);
    }
    return status;
}

/* Cuts or heals links of a cluster that runs. */
static int change_links(struct hr_operands operands, const struct options *options)
{
    struct hr_problem problem;
    char path[FILE_PATH_BYTES];
    enum hr_local_cut cut;
    if (!hr_local_cut_find(operands.at[0], &cut)) {
        return hr_cmd_usage("expected cut, cut-one-way, mute, deaf or heal, not %s", operands.at[0]);
    }
    if (operands.count < 2 || operands.count > 3 || options->data == NULL) {
        return hr_cmd_usage("local %s takes one or two regions, and --data DIR", operands.at[0]);
    }
    if (snprintf(path, sizeof(path), "%s/links", options->data) > HR_CONFIG_PATH_BYTES_MAX) {
        return hr_cmd_usage("--data is too long");
    }
    bool is_set = operands.count == 2 ? hr_local_links_set(path, operands.at[1], cut, &problem)
                                      : hr_local_links_set_pair(path, operands.at[1], cut, operands.at[2], &problem);
    return is_set ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}

/* --- options --- */

/* Keeps the text, which goes into the links file. */
static bool parse_wan_delay(const char *text, void *to)
{
    uint64_t ns;
    *(const char **)to = text;
    return hr_period_parse(hr_span_of(text), &ns) == HR_OK && ns <= (uint64_t)WAN_DELAY_NS_MAX;
}

int hr_cmd_local(int argc, char **argv)
{
    struct options options = {.regions = "eu", .nodes = 1};
    const struct hr_option table[] = {
        {"regions", "NAMES", "region names, such as eu,us,ap (default eu)", .text = &options.regions},
        {"nodes", "N", "nodes per region (default 1)", .number = &options.nodes, .min = 1, .max = HR_LOCAL_NODES_MAX},
        {"limits", "FILE", "the limits file of all nodes", .text = &options.limits},
        {"envoy-config", "DIR", "a folder of envoyproxy/ratelimit files, for all nodes", .text = &options.envoy_config},
        {"data", "DIR",
         "keep the nodes' files, data and logs there (default: a fresh temporary folder, which is removed after a "
         "clean stop)",
         .text = &options.data},
        {"wan-delay", "TIME", "one-way delay between regions, such as 80ms; needs headroom-chaos beside headroom",
         .parse = parse_wan_delay, .to = &options.wan_delay, .must = "be a time from 1ms to 10s, as 80ms"},
        {"json", NULL, "print the addresses as JSON, on one line", .flag = &options.is_json},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, table, NULL);
    return operands.count > 0 ? change_links(operands, &options) : run(&options);
}
