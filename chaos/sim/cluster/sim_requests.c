#include "chaos/sim/cluster/sim_requests.h"

#include <stdlib.h>

static bool grow_asks(struct hr_sim *sim)
{
    uint32_t chunk = sim->ask_count / HR_SIM_ASK_CHUNK;
    struct hr_sim_query *asks = chunk == HR_SIM_ASK_CHUNKS ? NULL : calloc(HR_SIM_ASK_CHUNK, sizeof(*asks));
    if (asks == NULL) {
        sim->err = HR_E_MEMORY;
        return false;
    }
    sim->asks[chunk] = asks;
    for (uint32_t i = HR_SIM_ASK_CHUNK; i-- > (chunk == 0 ? 1U : 0U);) {
        asks[i].next = sim->ask_free;
        sim->ask_free = chunk * HR_SIM_ASK_CHUNK + i;
    }
    sim->ask_count += HR_SIM_ASK_CHUNK;
    return true;
}

uint32_t hr_sim_new_ask(struct hr_sim *sim)
{
    if (sim->ask_free == 0 && !grow_asks(sim)) {
        return 0;
    }
    uint32_t slot = sim->ask_free;
    sim->ask_free = hr_sim_ask_at(sim, slot)->next;
    *hr_sim_ask_at(sim, slot) = (struct hr_sim_query){.asked_at = sim->at};
    return slot;
}

void hr_sim_free_ask(struct hr_sim *sim, uint32_t slot)
{
    struct hr_sim_query *ask = hr_sim_ask_at(sim, slot);
    sim->waiting_count -= ask->is_waiting;
    sim->members[ask->node].requests.waiting -= ask->is_waiting;
    ask->is_waiting = false;
    ask->next = sim->ask_free;
    sim->ask_free = slot;
}

uint32_t hr_sim_draw_node(struct hr_sim *sim, uint32_t region)
{
    uint32_t nodes = sim->options->shape.nodes;
    return region * nodes + (uint32_t)hr_rng_below(&sim->rng, nodes);
}

void hr_sim_send(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t region, hr_ns in)
{
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot != 0) {
        struct hr_sim_query *sent = hr_sim_ask_at(sim, slot);
        *sent = *ask;
        sent->node = hr_sim_draw_node(sim, region);
        sent->asked_at = sim->at + in;
        hr_sim_put(sim, sent->asked_at, HR_SIM_ASK, 0, slot);
    }
}

void hr_sim_ask_again(struct hr_sim *sim, const struct hr_sim_query *ask, uint32_t node, hr_ns in)
{
    uint32_t slot = hr_sim_new_ask(sim);
    if (slot == 0) {
        return;
    }
    struct hr_sim_query *again = hr_sim_ask_at(sim, slot);
    *again = *ask;
    again->node = node;
    again->tries++;
    again->is_waiting = again->was_slowed = false;
    again->served_at = 0;
    if (again->id == 0) {
        again->sent_at = 0; /* without an id it is another request */
    }
    again->asked_at = sim->at + in;
    hr_sim_put(sim, sim->at + in, HR_SIM_ASK, 0, slot);
}
