/* The fault `overload`: nodes of limited speed, and a flood of about three times what they can decide.
 *
 * A node's work takes time, during which it stands still as in a pause (sim_pause.c). Then it reads all that has come
 * meanwhile, which is its next round of work. So its answers are as late as its own bounds let them become. */
#include "chaos/sim/faults/sim_overload.h"

#include "chaos/sim/cluster/sim_requests.h"
#include "chaos/sim/judges/sim_shedding.h"
#include "chaos/sim/state/sim_procedures.h"

/* Reading or writing a request or a packet is this much cheaper than sending, executing or coordinating a call. */
#define READS_PER_CALL 16

#define ROUND_NS_MIN HR_NS_PER_MS /* less work is added to the next round */

/* A node decides about two checks for every three calls. */
#define FLOOD_PER_CALL 2
#define FLOOD_IDS_ONE_IN 16

/* After a longer round, two nodes may not have heard each other for half a second. */
#define ROUND_NS_ALIVE (200 * HR_NS_PER_MS)

/* --- speed --- */

/* All that a running node has done so far, in reads. A restart lowers it. */
static uint64_t work_of(const struct hr_sim_member *member)
{
    uint64_t calls = 0;
    for (uint32_t i = 0; hr_sim_node_is_up(&member->node) && i < member->node.config.workers; i++) {
        const struct hr_router_counts counts = hr_router_counts(hr_core_router(member->node.cores[i]));
        calls += counts.sent + counts.received + counts.coordinated;
    }
    return READS_PER_CALL * calls + member->traffic.messages + member->speed.requests;
}

void hr_sim_set_speed(struct hr_sim *sim, uint32_t node, uint64_t calls_per_s)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_sim_speed *speed = &member->speed;
    if (calls_per_s == 0) {
        speed->busy_until = 0;
    } else if (speed->calls_per_s == 0) {
        speed->work_done = work_of(member);
    }
    speed->calls_per_s = calls_per_s * member->node.config.workers;
    if (calls_per_s > 0 && !speed->is_flooded) {
        speed->is_flooded = true;
        hr_sim_put(sim, sim->at, HR_SIM_FLOOD, node, 0);
    }
}

static void spend_time(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_sim_speed *speed = &member->speed;
    const uint64_t work = work_of(member);
    speed->work_done = hr_min(speed->work_done, work);
    const hr_ns round_ns = (hr_ns)((work - speed->work_done) * (HR_NS_PER_S / READS_PER_CALL) / speed->calls_per_s);
    if (round_ns < ROUND_NS_MIN) {
        return;
    }

    speed->work_done = work;
    speed->busy_until = sim->at + round_ns;
    member->is_paused = true;
    member->paused_at = sim->at;
    hr_sim_put(sim, speed->busy_until, HR_SIM_RETURN, node, 0);
    if (round_ns > ROUND_NS_ALIVE) {
        hr_exhausted_excuse(sim->exhausted);
    }
}

void hr_sim_spend_time(struct hr_sim *sim)
{
    if (hr_queue_deadline(&sim->queue) == sim->at) {
        return; /* the next event, such as the result of a sync, belongs to this round */
    }
    for (uint32_t node = 0; node < sim->node_count; node++) {
        const struct hr_sim_member *member = &sim->members[node];
        if (member->speed.calls_per_s > 0 && !member->is_paused && hr_sim_node_is_up(&member->node)) {
            spend_time(sim, node);
        }
    }
}

/* --- the flood --- */

void hr_sim_flood(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    if (member->speed.calls_per_s == 0) {
        member->speed.is_flooded = false;
        return;
    }
    hr_sim_note_flood(sim, member->region);
    hr_sim_note_flood(sim, hr_sim_serving_region(sim, member->region));
    struct hr_sim_query ask = {.shape = (uint32_t)hr_rng_below(&sim->rng, sim->universe->shape_count)};
    if (hr_rng_chance(&sim->rng, 1, FLOOD_IDS_ONE_IN) || sim->options->has_all_ids) {
        ask.id = ++sim->last_id;
    }
    sim->outcome->counts.asked++;
    hr_sim_send(sim, &ask, hr_sim_serving_region(sim, member->region), 0);

    const hr_ns mean_ns = HR_NS_PER_S / (hr_ns)(FLOOD_PER_CALL * member->speed.calls_per_s);
    hr_sim_put(sim, sim->at + 1 + hr_random_wait(&sim->waits, &sim->rng, mean_ns), HR_SIM_FLOOD, node, 0);
}
