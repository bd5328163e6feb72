#include "chaos/sim/state/node_problems.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

static_assert(HR_SIM_WORKERS_MAX <= HR_WORKERS_MAX && HR_SIM_REGIONS_MAX <= HR_REGIONS_MAX, "a daemon has room");

/* The parts of a daemon that the checks read. */
struct daemon {
    struct hr_node_config config;
    struct hr_cluster_view cluster;
    struct hr_control control;
};

static void write_config(const struct hr_sim_node_config *own, struct hr_node_config *config)
{
    config->layout = own->layout;
    config->bootstrap_expect = own->region_nodes;
    for (uint32_t i = 0; i < own->cap_regions; i++) {
        if (own->weights[i] != HR_SIM_ABSENT) {
            struct hr_region_config *region = &config->regions[config->region_count++];
            (void)snprintf(region->name, sizeof(region->name), "%s", hr_sim_region_name(i));
            region->weight = own->weights[i];
        }
    }
}

static void write_control(const struct hr_sim_node *node, struct hr_now now, struct daemon *daemon)
{
    struct hr_control *control = &daemon->control;
    control->config = &daemon->config;
    control->has_taken_part = hr_sim_node_is_ready(node, now);
    control->worker_count = node->config.workers;
    for (uint32_t i = 0; i < node->config.workers; i++) {
        control->cores[i] = node->cores[i];
    }
    if (!node->config.is_alone) {
        daemon->cluster.members = hr_core_members(node->core);
        control->cluster = &daemon->cluster;
    }
}

enum hr_err hr_sim_node_problems(const struct hr_sim_node *node, struct hr_now now, struct hr_problems *ret_problems)
{
    hr_assert(hr_sim_node_is_up(node));
    struct daemon *daemon = calloc(1, sizeof(*daemon));
    if (daemon == NULL) {
        return HR_E_MEMORY;
    }
    write_config(&node->config, &daemon->config);
    write_control(node, now, daemon);

    struct hr_worker_sums sums = {.memory = hr_memory_shortage(&daemon->control, now.steady)};
    for (uint32_t i = 0; i < node->config.workers; i++) {
        sums.is_overloaded |= hr_is_worker_overloaded(&daemon->control, i, now.steady);
    }
    hr_find_problems(&daemon->control, &sums, now, ret_problems);
    free(daemon);
    return HR_OK;
}
