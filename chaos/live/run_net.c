#include <arpa/inet.h>
#include <string.h>

#include "chaos/live/run.h"
#include "node/text/cmd.h"

static int refuse(const struct hr_problem *problem)
{
    (void)hr_cmd_fail(problem);
    return HR_EXIT_UNREACHABLE;
}

hr_ns hr_run_delay_of(const char *text)
{
    hr_ns delay = 0;
    return hr_notation_duration(hr_span_of(text), &delay) ? delay : 0; /* the scenario's reader has checked it */
}

static bool needs_packets(const struct hr_scenario *scenario)
{
    bool needs = scenario->bits_per_s > 0 || scenario->loss_ppm > 0;
    for (uint32_t i = 0; i < scenario->fault_count; i++) {
        needs |=
            scenario->faults[i].deed == HR_LIVE_FAULT_DEAD_FLOW || scenario->faults[i].deed == HR_LIVE_FAULT_BANDWIDTH;
    }
    return needs;
}

int hr_run_net_open(struct hr_run *run)
{
    const struct hr_local_plan *plan = &run->local.plan;
    struct hr_local_links *links = &run->net.links;
    struct hr_problem problem;
    run->net.is_own |= needs_packets(&run->scenario);
    if (!run->net.is_own) {
        return HR_EXIT_DONE;
    }
    *links = (struct hr_local_links){.delay_ns = hr_run_delay_of(run->scenario.delay),
                                     .loss_ppm = run->scenario.loss_ppm,
                                     .bits_per_s = run->scenario.bits_per_s,
                                     .region_count = plan->region_count};
    for (uint32_t i = 0; i < plan->node_count; i++) {
        (void)inet_pton(AF_INET, plan->nodes[i].gossip.host, &links->regions[plan->nodes[i].region].at);
    }
    run->net.packets = hr_packets_open(links, &problem);
    return run->net.packets != NULL ? HR_EXIT_DONE : refuse(&problem);
}

int hr_run_net_strike(struct hr_run *run, const struct hr_fault_plan *fault, uint32_t region, bool is_over)
{
    struct hr_local_links *links = &run->net.links;
    struct hr_problem problem;
    switch ((int)fault->deed) {
    case HR_LIVE_FAULT_DELAY:
        links->delay_ns = hr_run_delay_of(is_over ? run->scenario.delay : fault->subject);
        break;
    case HR_LIVE_FAULT_LOSS:
        links->loss_ppm = is_over ? run->scenario.loss_ppm : fault->loss_ppm;
        break;
    case HR_LIVE_FAULT_BANDWIDTH:
        links->bits_per_s = is_over ? run->scenario.bits_per_s : fault->bits_per_s;
        break;
    case HR_LIVE_FAULT_DEAD_FLOW:
        links->regions[region].has_dead_flow = !is_over;
        break;
    default:
        links->cuts = hr_run_cuts(&run->scenario, run->is_in_force);
    }
    return hr_packets_set(run->net.packets, links, &problem) ? HR_EXIT_DONE : refuse(&problem);
}

struct hr_local_cuts hr_run_cuts(const struct hr_scenario *scenario, const bool is_in_force[HR_SCENARIO_FAULTS_MAX])
{
    struct hr_local_cuts cuts = {0};
    for (uint32_t i = 0; i < scenario->fault_count; i++) {
        for (uint32_t from = 0; is_in_force[i] && from < HR_LOCAL_REGIONS_MAX; from++) {
            for (uint32_t to = 0; to < HR_LOCAL_REGIONS_MAX; to++) {
                cuts.is_cut[from][to] |= scenario->faults[i].cuts.is_cut[from][to];
            }
        }
    }
    return cuts;
}
