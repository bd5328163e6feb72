/* A node that is paused, as by SIGSTOP. Packets and requests wait for it, and its clocks run on.
 *
 * A real worker goes on at any point of its loop. It may run its overdue timers before it reads the answers that they
 * wait for, and it reads one connection after another, not in the order of arrival. So after a short pause the seed
 * orders these steps. After a long one the node reads all packets, then runs its timers, and then reads requests. */
#include "chaos/sim/faults/sim_pause.h"

#include <stdlib.h>
#include <string.h>

#include "chaos/sim/cluster/sim_client.h"
#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/world/starve.h"

#define ANY_SENDER UINT32_MAX

void hr_sim_hold_packet(struct hr_sim *sim, const struct hr_sim_packet *packet)
{
    struct hr_sim_member *member = &sim->members[packet->to];
    const struct hr_span bytes = packet->bytes;
    if (member->packet_count == HR_SIM_HELD_PACKETS_MAX) {
        return;
    }
    if (member->packets == NULL) {
        member->packets = calloc(HR_SIM_HELD_PACKETS_MAX, sizeof(*member->packets));
    }
    char *copy = malloc(bytes.bytes > 0 ? bytes.bytes : 1);
    if (member->packets == NULL || copy == NULL) {
        free(copy);
        sim->err = HR_E_MEMORY;
        return;
    }
    memcpy(copy, bytes.at, bytes.bytes);
    struct hr_sim_held_packet *held = &member->packets[member->packet_count++];
    held->at = copy;
    held->bytes = bytes.bytes;
    held->from = packet->from;
}

static void read_packets(struct hr_sim *sim, struct hr_sim_member *member, uint32_t from)
{
    for (uint32_t i = 0; i < member->packet_count; i++) {
        const struct hr_sim_held_packet *held = &member->packets[i];
        if (from == ANY_SENDER || held->from == from) {
            hr_sim_node_receive(&member->node, (struct hr_span){held->at, held->bytes}, hr_sim_now(sim, member));
        }
    }
}

/* The timers come first in half of the cases. */
static void resume_in_any_order(struct hr_sim *sim, uint32_t node)
{
    struct hr_rng rng = hr_random_fork(sim->options->seed ^ (uint64_t)sim->at ^ node, 17);
    const uint32_t count = sim->node_count, first = (uint32_t)hr_rng_below(&rng, count);
    const uint32_t timers_at = hr_rng_chance(&rng, 1, 2) ? 0 : 1 + (uint32_t)hr_rng_below(&rng, count);
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t from = (first + i) % count;
        if (i == timers_at) {
            hr_sim_wake(sim, node);
        }
        if (from == node) { /* in its own place come its clients */
            hr_sim_resume_asks(sim, node);
        } else {
            read_packets(sim, &sim->members[node], from);
        }
    }
    hr_sim_drop_packets(&sim->members[node]);
    hr_sim_wake(sim, node);
}

void hr_sim_resume(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    if (!hr_sim_node_is_up(&member->node)) {
        return;
    }
    if (sim->at - member->paused_at <= HR_STARVE_PAUSE_NS_MAX && member->stop == HR_SIM_SERVING) {
        resume_in_any_order(sim, node);
        return;
    }
    read_packets(sim, member, ANY_SENDER);
    hr_sim_drop_packets(member);
    hr_sim_wake(sim, node);
    hr_sim_resume_asks(sim, node);
}
