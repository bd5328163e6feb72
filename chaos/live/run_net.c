#include <arpa/inet.h>
#include <string.h>

#include "chaos/live/run.h"
#include "node/text/cmd.h"

static int refuse(const struct hr_problem *problem)
{
    (void)hr_cmd_fail(problem);
    return HR_EXIT_UNREACHABLE;
}

static hr_ns delay_of(const char *text)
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
    *links = (struct hr_local_links){.delay_ns = delay_of(run->scenario.delay),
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
        links->delay_ns = delay_of(is_over ? run->scenario.delay : fault->subject);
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
        links->regions[region].cut = hr_run_cut_of(fault, is_over);
    }
    return hr_packets_set(run->net.packets, links, &problem) ? HR_EXIT_DONE : refuse(&problem);
}

enum hr_local_cut hr_run_cut_of(const struct hr_fault_plan *fault, bool is_over)
{
    static const enum hr_local_cut cuts[] = {
        [HR_LIVE_FAULT_CUT] = HR_LOCAL_CUT, [HR_LIVE_FAULT_MUTE] = HR_LOCAL_MUTE, [HR_LIVE_FAULT_DEAF] = HR_LOCAL_DEAF};
    return is_over ? HR_LOCAL_HEALED : cuts[fault->deed];
}
