#include "chaos/sim/state/sim_state.h"

void hr_sim_put(struct hr_sim *sim, hr_ns at, enum hr_sim_kind kind, uint32_t who, uint64_t what)
{
    struct hr_queue *queue = kind == HR_SIM_ASK ? &sim->asks_later : &sim->queue;
    enum hr_err err = hr_queue_put(queue, (struct hr_sim_event){.at = at, .kind = kind, .who = who, .what = what});
    if (sim->err == HR_OK) {
        sim->err = err;
    }
}

bool hr_sim_takes_calls(const struct hr_sim_member *member)
{
    return hr_sim_node_is_up(&member->node) && !member->is_paused && member->stop < HR_SIM_ANSWERING;
}
