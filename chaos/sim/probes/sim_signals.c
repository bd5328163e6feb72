/* Drives the breaker and the gauge of the built-in limits, which no rule reads, and checks `signals-agree`. In each
 * round a region gets some reports, spread over its nodes and workers, and a new value of the gauge. A little later all
 * its workers must show both, and before the next round both must have expired. */
#include "chaos/sim/probes/sim_signals.h"

#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_regions.h"

#define BREAKER "chaos-errors"
#define GAUGE "chaos-load"
#define AGREES_NS (1100 * HR_NS_PER_MS) /* the last report, and the promised second */

/* Only these reports count for the breaker. */
static struct hr_params report_params = {
    .present = HR_PARAM_BIT(HR_PARAM_ATTRIBUTES), .attribute_count = 1, .attributes = {{{"chaos", 5}, {"signal", 6}}}};
static const struct hr_shape report_shape = {.unpacked = &report_params};

static void check_region(struct hr_sim *sim, uint32_t region, struct hr_sim_signals expected)
{
    uint32_t nodes = sim->options->shape.nodes;
    bool is_calm = hr_sim_was_calm(sim, region, sim->signals_sent_at);
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        is_calm &= hr_sim_node_is_up(&sim->members[i].node);
    }
    if (hr_checker_waive(sim->checker, hr_excuse_if(!is_calm, HR_EXCUSE_UNSETTLED))) {
        return;
    }
    for (struct hr_sim_member *member = &sim->members[region * nodes]; member < &sim->members[(region + 1) * nodes];
         member++) {
        for (uint32_t worker = 0; worker < member->node.config.workers; worker++) {
            const struct hr_signal_states *signals = &hr_core_live(member->node.cores[worker])->signals;
            hr_ns now = hr_sim_now(sim, member).steady;
            const struct hr_signal_reading gauge =
                hr_signals_read(signals, hr_signals_find(signals, HR_SPAN(GAUGE)), now);
            enum hr_breaker_state state = hr_signals_breaker(signals, hr_signals_find(signals, HR_SPAN(BREAKER)), now);
            hr_checker_note(sim->checker, HR_CHECK_SIGNALS,
                            state == (expected.is_open ? HR_BREAKER_OPEN : HR_BREAKER_CLOSED), sim->at,
                            "%s, worker %u: the breaker is not %s", member->name, worker,
                            expected.is_open ? "open" : "closed");
            hr_checker_note(sim->checker, HR_CHECK_SIGNALS, (gauge.is_present ? gauge.value : 0) == expected.gauge,
                            sim->at, "%s, worker %u: the gauge has an outdated value, or lacks the latest",
                            member->name, worker);
        }
    }
}

/* The successes come first, so that no early part of the reports has more errors than the whole. */
static struct hr_sim_signals begin_round(struct hr_sim *sim, uint32_t region, const struct hr_signal *breaker)
{
    uint32_t nodes = sim->options->shape.nodes, node = region * nodes + (uint32_t)hr_rng_below(&sim->rng, nodes);
    struct hr_sim_member *member = &sim->members[node];
    uint64_t count = breaker->min_requests - 1 + hr_rng_below(&sim->rng, 8),
             errors = hr_rng_below(&sim->rng, count + 1);
    const struct hr_sim_signals expected = {count >= breaker->min_requests &&
                                                errors * HR_PPM > count * breaker->above_ppm,
                                            hr_random_between(&sim->rng, 1, 100) * HR_GAUGE_ONE};
    for (uint64_t i = 0; i < count; i++) {
        const struct hr_sim_query report = {
            .part = &report_shape, .adjusts = HR_ADJUST_REPORT, .status = i < count - errors ? 200 : 500};
        hr_sim_send(sim, &report, region, (hr_ns)i * HR_NS_PER_MS);
    }
    if (hr_sim_takes_calls(member)) {
        struct hr_core *core = member->node.core;
        hr_core_set_gauge(core, hr_signals_find(&hr_core_live(core)->signals, HR_SPAN(GAUGE)), expected.gauge,
                          hr_sim_now(sim, member));
        hr_sim_turn(sim, node, hr_sim_now(sim, member));
    }
    return expected;
}

void hr_sim_drive_signals(struct hr_sim *sim, bool is_mid_round)
{
    const struct hr_signal *breaker = hr_policy_signal(sim->options->limits->policy, HR_SPAN(BREAKER));
    if (breaker == NULL || hr_policy_signal(sim->options->limits->policy, HR_SPAN(GAUGE)) == NULL ||
        sim->at >= sim->options->lasts_ns - HR_SIM_AUDITED_QUIET_NS - AGREES_NS) {
        return;
    }
    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        check_region(sim, region, is_mid_round ? sim->signals[region] : (struct hr_sim_signals){0});
        if (!is_mid_round) {
            sim->signals[region] = begin_round(sim, region, breaker);
        }
    }
    if (!is_mid_round) {
        sim->signals_sent_at = sim->at;
    }
    hr_ns closes_ns = (hr_ns)(2 * breaker->cool_down_ns + breaker->window_ns);
    hr_sim_put(sim, sim->at + (is_mid_round ? closes_ns : AGREES_NS), HR_SIM_SIGNALS, 0, !is_mid_round);
}
