/* The audit after a run. Once the cluster is at rest, every counter that was asked is read in every region: by a peek,
 * and a quota also by `usage`. The ledger judges both, and the incidents that each node lists. Regions that share a
 * loose cap must also have the same overrides. */
#include "chaos/sim/probes/sim_audit.h"

#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_overrides.h"
#include "chaos/sim/judges/sim_usage.h"
#include "chaos/sim/state/sim_procedures.h"

#define QUIET_NS (12 * HR_NS_PER_S)     /* since the last fault or step of the operator */
#define FAR_QUIET_NS (30 * HR_NS_PER_S) /* with loose caps, whose regions must have found each other again */
#define REPORTED_NS (4 * HR_NS_PER_S)   /* after the run; loose caps have then reported the last requests */
#define PATIENCE_NS (120 * HR_NS_PER_S) /* for an operator who is still at work */
#define SHAPES_AT_ONCE 32               /* more would exceed what a node coordinates at a time */
#define APART_NS (20 * HR_NS_PER_MS)
#define ANSWERED_NS (2 * HR_NS_PER_S)

static bool is_at_rest(const struct hr_sim *sim)
{
    const bool is_far = sim->loose.checker != NULL;
    /* A region takes no report of a period that its own clocks have not reached. */
    const hr_ns reported_ns = REPORTED_NS + 2 * sim->ledger.clocks.wall_error;
    return sim->at - sim->struck_at >= (is_far ? FAR_QUIET_NS : QUIET_NS) &&
           sim->at - sim->options->lasts_ns >= (is_far ? reported_ns : 0) && hr_ledger_is_settled(sim->ledger.book) &&
           (sim->ops == NULL || hr_sim_operator_is_done(sim));
}

/* False: earlier shapes have covered all of its counters. */
static bool audit_shape(struct hr_sim *sim, uint32_t index)
{
    const struct hr_shape *shape = &sim->universe->shapes[index];
    bool is_new = false, has_bill = false;
    for (uint32_t i = 0; i < shape->touch_count && sim->ledger.was_asked[index]; i++) {
        bool *is_audited = &sim->ledger.is_audited[shape->touches[i].counter];
        has_bill |= !*is_audited &&
                    hr_ledger_has_bill(sim->ledger.book, &sim->universe->limits->limits[shape->touches[i].limit]);
        is_new |= !*is_audited;
        *is_audited = true;
    }
    for (uint32_t region = 0; region < sim->options->shape.regions && is_new; region++) {
        struct hr_sim_query ask = {.shape = index, .is_look = true, .check = HR_CHECK_HEALS};
        if (hr_sim_region_runs(sim, region)) {
            hr_sim_send(sim, &ask, region, 0);
            ask.is_usage = true;
        }
        if (ask.is_usage && has_bill) {
            hr_sim_send(sim, &ask, region, APART_NS / 2);
        }
    }
    return is_new;
}

void hr_sim_audit_ledger(struct hr_sim *sim, uint32_t shape)
{
    if (shape == 0 && !is_at_rest(sim)) {
        if (sim->at - sim->options->lasts_ns < PATIENCE_NS) {
            hr_sim_put(sim, sim->at + HR_NS_PER_S, HR_SIM_LEDGER, 0, 0);
        } else {
            hr_checker_skip(sim->checker, HR_CHECK_USAGE, HR_EXCUSE_NOT_AT_REST);
            hr_checker_skip(sim->checker, HR_CHECK_STORED, HR_EXCUSE_NOT_AT_REST);
            sim->ends_at = sim->at;
        }
        return;
    }
    sim->stored.is_at_rest = true;
    for (uint32_t count = 0; count < SHAPES_AT_ONCE && shape < sim->universe->shape_count; shape++) {
        count += audit_shape(sim, shape);
    }
    if (shape < sim->universe->shape_count) {
        hr_sim_put(sim, sim->at + APART_NS, HR_SIM_LEDGER, 0, shape);
    } else {
        hr_sim_judge_incidents(sim);
        if (sim->loose.checker != NULL) {
            hr_sim_check_overrides(sim);
        }
        sim->ends_at = sim->at + ANSWERED_NS;
    }
}
