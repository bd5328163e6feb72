/* The invariant `goes-idle`. After the audit the cluster runs on, until no node has worked (idle.h) for QUIET_NS. */
#include "chaos/sim/judges/sim_idle.h"

#include "chaos/sim/judges/sim_recovery.h"
#include "chaos/sim/state/sim_procedures.h"

#define QUIET_NS (5 * HR_NS_PER_S)

/* After the run. By the first, reserved units and idle loans have been given back. */
#define WATCHED_NS_MIN (15 * HR_NS_PER_S)
#define PATIENCE_NS (90 * HR_NS_PER_S)

static hr_ns idle_at(const struct hr_sim_member *member)
{
    return member->idle.worked_at + QUIET_NS;
}

static void judge(struct hr_sim *sim)
{
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        hr_checker_note(sim->checker, HR_CHECK_IDLE, idle_at(member) <= sim->at, sim->at,
                        "%s still %s, %lld s after the last request", member->name, member->idle.work,
                        (long long)((sim->at - sim->options->lasts_ns) / HR_NS_PER_S));
    }
}

bool hr_sim_await_idle(struct hr_sim *sim, hr_ns audited_at)
{
    if (sim->ops != NULL && !hr_sim_operator_is_done(sim)) {
        hr_checker_skip(sim->checker, HR_CHECK_IDLE, HR_EXCUSE_NOT_AT_REST);
        return false;
    }
    hr_ns until = hr_max(sim->options->lasts_ns + WATCHED_NS_MIN, hr_sim_recovered_at(sim));
    for (uint32_t i = 0; i < sim->node_count; i++) {
        until = hr_max(until, idle_at(&sim->members[i]));
    }
    if (until <= sim->at || sim->at - audited_at >= PATIENCE_NS) {
        judge(sim);
        return false;
    }
    sim->ends_at = until;
    return true;
}
