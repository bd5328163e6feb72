/* Stands in for clients that fail over, and for an operator who restarts a node only when the last one is back. */
#include "chaos/live/run.h"

#define LOOK_NS (100 * HR_NS_PER_MS)

void hr_run_failover_leave(struct hr_run *run, uint32_t node)
{
    if (run->has_failover) {
        run->avoided |= UINT64_C(1) << node;
        hr_run_load_avoid(run->load, run->avoided);
    }
}

void hr_run_failover_look(struct hr_run *run)
{
    for (uint32_t node = 0; node < run->local.plan.node_count; node++) {
        bool is_avoided = (run->avoided >> node & 1) != 0;
        if (is_avoided && !run->local.nodes[node].is_ending && hr_local_node_serves(&run->local, node)) {
            run->avoided &= ~(UINT64_C(1) << node);
            hr_run_load_avoid(run->load, run->avoided);
        }
    }
}

void hr_run_failover_await(struct hr_run *run, const struct hr_strike_plan *strike)
{
    bool is_stop = run->scenario.faults[strike->fault].deed == HR_LIVE_FAULT_STOP && !strike->is_over;
    hr_ns until = is_stop ? run->scenario.lasts + run->scenario.heals : strike->at;
    while (run->avoided != 0 && hr_run_load_elapsed(run->load) + LOOK_NS < until &&
           !hr_local_wait(&run->local, LOOK_NS)) {
        hr_run_failover_look(run);
    }
}
