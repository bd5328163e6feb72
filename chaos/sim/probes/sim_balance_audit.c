#include "chaos/sim/probes/sim_balance_audit.h"

#include "chaos/sim/cluster/sim_client.h"
#include "chaos/sim/judges/sim_balance.h"
#include "chaos/sim/state/sim_procedures.h"

#define CLOCKS_APART_S 10
#define AUDITS 4
#define AUDIT_NS (700 * HR_NS_PER_MS)
#define PEEKS_MAX (HR_SIM_CALLS_MAX / 2)
#define PEEKS_AT_ONCE 64 /* more would exceed what a node coordinates at a time */
#define PEEKS_APART_NS (20 * HR_NS_PER_MS)

enum hr_err hr_sim_balance_init(struct hr_sim *sim)
{
    const struct hr_sim_options *options = sim->options;
    int64_t first_s = hr_sim_epoch(sim) / HR_NS_PER_S;
    sim->apart_at = -HR_SIM_BALANCE_RECOVERS_NS;
    sim->balance = hr_balance_new(
        &(struct hr_balance_config){sim->universe, sim->checker, options->shape.regions, first_s - CLOCKS_APART_S,
                                    first_s + options->lasts_ns / HR_NS_PER_S + CLOCKS_APART_S});
    hr_sim_put(sim, options->lasts_ns - (AUDITS + 1) * AUDIT_NS, HR_SIM_BALANCE, 0, 0);
    return sim->balance != NULL ? HR_OK : HR_E_MEMORY;
}

static void begin_audit(struct hr_sim *sim, uint32_t running, uint32_t done)
{
    const struct hr_sim_shape shape = sim->options->shape;
    for (uint32_t i = 0, peeks = 0; i < sim->universe->shape_count && peeks < PEEKS_MAX; i++) {
        if (!hr_balance_expect_peek(sim->balance, &sim->universe->shapes[i])) {
            continue;
        }
        const struct hr_limit *lacking = hr_balance_find_short(sim->balance, &sim->universe->shapes[i]);
        for (uint32_t region = 0; region < shape.regions; region++) {
            uint32_t node = region * shape.nodes + peeks % shape.nodes;
            hr_ns in = peeks / PEEKS_AT_ONCE * PEEKS_APART_NS;
            if ((running >> region & 1) != 0) {
                hr_sim_peek(sim, node, i, HR_CHECK_HEALS, in, true);
            }
            if ((running >> region & 1) != 0 && lacking != NULL && done == 1) {
                hr_sim_ask_for_all(sim, node, i, lacking);
            }
        }
        peeks++;
    }
}

void hr_sim_balance_audit(struct hr_sim *sim, uint32_t done)
{
    uint32_t running = 0;
    const bool is_at_rest = hr_sim_operator_is_done(sim) && sim->at - sim->struck_at >= HR_SIM_BALANCE_RECOVERS_NS;
    if (hr_checker_waive(sim->checker, sim->balance == NULL ? HR_EXCUSE_DURING_FAULTS
                                                            : hr_excuse_if(!is_at_rest, HR_EXCUSE_NOT_AT_REST))) {
        return;
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        running |= (uint32_t)hr_sim_region_runs(sim, i) << i;
    }
    sim->outcome->counts.audited = hr_balance_end_audit(sim->balance, running, done == AUDITS, sim->at);
    if (done < AUDITS) {
        begin_audit(sim, running, done);
        hr_sim_put(sim, sim->at + AUDIT_NS, HR_SIM_BALANCE, 0, done + 1);
    }
}
