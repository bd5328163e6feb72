#include "chaos/sim/cluster/sim_nodes.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/sim/cluster/sim_answers.h"
#include "chaos/sim/cluster/sim_limits.h"
#include "chaos/sim/cluster/sim_tables.h"
#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_recovery.h"
#include "region/global/loose/exchange.h"

void hr_sim_drop_packets(struct hr_sim_member *member)
{
    for (uint32_t i = 0; i < member->packet_count; i++) {
        free(member->packets[i].at);
    }
    member->packet_count = 0;
}

static void commit(struct hr_sim *sim, uint32_t node, const struct hr_store_batch *batch, uint64_t ticket)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_now now = hr_sim_now(sim, member);
    hr_ns took_ns;
    if (sim->at >= sim->options->lasts_ns) {
        hr_idle_note_batch(&member->idle, batch, sim->at);
    }
    enum hr_err err = hr_sim_disk_commit(&member->disk, ticket, batch, &took_ns);
    if (err != HR_OK) {
        hr_sim_node_persisted(&member->node, ticket, err, now);
        return;
    }
    member->is_committing = true;
    member->built_at = now.steady;
    if (batch->put_count == 0) { /* deletes alone show nothing of what has changed */
        member->whole_from = hr_max(member->whole_from, now.steady + 1);
    }
    hr_sim_put(sim, sim->at + took_ns, HR_SIM_SYNC, node, member->node.boots);
}

static void plan_turn(struct hr_sim *sim, struct hr_sim_member *member, hr_ns deadline)
{
    if (deadline == member->planned_for && member->turn_at != INT64_MAX) {
        return; /* most requests change nothing about it */
    }
    member->planned_for = deadline;
    hr_ns at = hr_sim_clock_when(&member->clock, deadline);
    if (at <= sim->at) {
        at = sim->at + HR_NS_PER_MS;
    }
    if (at < member->turn_at) {
        member->turn_at = at;
        hr_sim_put(sim, at, HR_SIM_TURN, (uint32_t)(member - sim->members), 0);
    }
}

void hr_sim_count_traffic(struct hr_sim *sim, struct hr_sim_member *member, struct hr_span packet)
{
    struct hr_sim_traffic *traffic = &member->traffic, *busiest = &sim->outcome->busiest;
    traffic->messages++;
    traffic->bytes += packet.bytes;
    busiest->messages = hr_max(traffic->messages, busiest->messages);
    busiest->bytes = hr_max(traffic->bytes, busiest->bytes);
}

static void send_packets(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_packet packet;
    uint32_t to;
    while (hr_sim_node_next_packet(&member->node, now, &packet, &to)) {
        const struct hr_sim_packet sent = {node, to, packet.channel, packet.bytes};
        hr_sim_count_traffic(sim, member, packet.bytes);
        hr_sim_note_route(sim, member, packet.bytes);
        if (sim->at >= sim->options->lasts_ns) {
            hr_idle_note_packet(&member->idle, packet.bytes, sim->at);
        }
        hr_net_send(sim->net, &sent, sim->at);
    }
}

/* What came of it goes where it is to go. Apart, for mostly there is nothing, and that is to be seen quickly. */
__attribute__((noinline)) static void take_effects(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    uint64_t ticket;
    if (sim->bounds != NULL) {
        if (hr_sim_node_has_answer(&member->node)) {
            hr_sim_take_answers(sim, node, now);
        }
        if (hr_sim_node_has_packet(&member->node)) {
            send_packets(sim, node, now);
        }
        hr_sim_take_map_entries(sim, node);
    }
    if (!member->is_committing && member->stop != HR_SIM_SAVING) {
        const struct hr_store_batch *batch = hr_sim_node_next_batch(&member->node, now, &ticket);
        if (batch != NULL) {
            commit(sim, node, batch, ticket);
        }
    }
}

void hr_sim_turn(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    hr_ns deadline;
    if (!hr_sim_node_is_quiet(&member->node, now, &deadline)) {
        take_effects(sim, node, now);
        deadline = hr_sim_node_deadline(&member->node);
    }
    plan_turn(sim, member, deadline);
}

static void end_boot(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    if (sim->bounds != NULL) {
        member->inherited += hr_ownership_counts(hr_core_ownership(member->node.core), 0).inherited;
        member->uncopied += hr_ownership_counts(hr_core_ownership(member->node.core), 0).uncopied;
        hr_sim_ledger_end_boot(sim, node);
    }
    hr_sim_node_stop(&member->node);
    member->is_committing = false;
    member->stop = HR_SIM_SERVING;
    hr_sim_drop_packets(member);
    if (sim->bounds != NULL) {
        hr_bounds_end_boot(sim->bounds, node);
    }
}

static bool may_hold_any(const struct hr_ownership *ownership)
{
    bool may = false;
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        may |= hr_ownership_may_hold(ownership, partition);
    }
    return may;
}

/* Drains the node, and puts all that it has onto its disk. False: the disk takes nothing, so it has crashed. */
static bool save(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    send_packets(sim, node, now); /* it says that it leaves */
    if (!hr_sim_disk_is_writable(&member->disk.state)) {
        hr_sim_crash(sim, node);
        return false;
    }
    struct hr_store_result result;
    while (hr_sim_disk_sync(&member->disk, &result)) {
        hr_sim_node_persisted(&member->node, result.ticket, result.err, now);
    }
    enum hr_err err = hr_sim_node_drain(&member->node, &member->disk, member->stop != HR_SIM_SAVING, now);
    if (sim->err == HR_OK) {
        sim->err = err;
    }
    member->stop = HR_SIM_SAVING;
    return true;
}

void hr_sim_end_cleanly(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_now now = hr_sim_now(sim, member);
    if (!save(sim, node, now)) {
        return;
    }
    bool is_last = sim->bounds == NULL || hr_ownership_is_last(hr_core_ownership(member->node.core));
    if (is_last || (member->may_keep_partitions && may_hold_any(hr_core_ownership(member->node.core)))) {
        hr_ledger_forget_memory(sim->ledger.book, member->region, is_last);
        if (sim->bounds != NULL) {
            hr_bounds_forget_memory(sim->bounds, member->region);
        }
    }
    end_boot(sim, node);
    if (sim->bounds == NULL) {
        hr_checker_crash(sim->checker, hr_sim_domain(sim, node), true, now); /* what is in memory alone is gone */
    }
    hr_sim_lose_asks(sim, node);
}

void hr_sim_leave(struct hr_sim *sim, uint32_t node)
{
    sim->members[node].stop = HR_SIM_LEAVING;
    sim->members[node].may_keep_partitions = true;
    hr_sim_wake(sim, node);
}

static bool has_answered(struct hr_sim *sim, uint32_t node)
{
    const struct hr_sim_node *own = &sim->members[node].node;
    return !hr_sim_owes_answers(sim, node) && (own->config.workers == 1 || hr_sim_node_hold_count(own) == 0);
}

/* Follows node/worker/worker_drain_uv.c. A node without loose caps has nothing to report, and ends with its hand-over.
 * Unlike a real node, one that stops with its whole region serves during its farewell, which is the harder case. */
static void continue_stop(struct hr_sim *sim, uint32_t node, struct hr_now now)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_core *core = member->node.core;
    if (member->stop == HR_SIM_LEAVING) {
        bool has_left = hr_sim_node_leave(&member->node, now);
        if (!has_left && !hr_core_is_leave_stalled(core, now.steady)) {
            return;
        }
        member->may_keep_partitions = !has_left || sim->bounds == NULL || hr_ownership_is_last(hr_core_ownership(core));
        member->stop = HR_SIM_FAREWELL;
        member->phase_ends_at = now.steady + HR_FAREWELL_NS;
    } else if (member->stop == HR_SIM_FAREWELL && now.steady >= member->phase_ends_at) {
        member->stop = HR_SIM_ANSWERING;
        member->phase_ends_at = now.steady + HR_DRAIN_NS_MAX;
    }
    bool is_overdue = now.steady >= member->phase_ends_at;
    bool has_stopped = hr_loose_has_stopped(hr_core_loose(core));
    if (is_overdue || has_stopped) {
        member->has_announced = has_stopped && member->stop == HR_SIM_SAVING;
        hr_sim_end_cleanly(sim, node);
    } else if (member->stop == HR_SIM_SAVING || (member->stop == HR_SIM_ANSWERING && has_answered(sim, node))) {
        (void)save(sim, node, now); /* the caller sees whether it still runs */
    }
}

/* Time has come to a node that runs, or something else that no packet or request brings. */
void hr_sim_wake(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    member->turn_at = INT64_MAX;
    if (!hr_sim_node_is_up(&member->node) || member->is_paused) {
        return;
    }
    const struct hr_now now = hr_sim_now(sim, member);
    hr_sim_node_tick(&member->node, now);
    if (sim->bounds == NULL || member->stop != HR_SIM_SERVING) { /* else the turn begins with them */
        hr_sim_take_answers(sim, node, now);
    }
    if (member->stop != HR_SIM_SERVING) {
        continue_stop(sim, node, now);
    }
    if (hr_sim_node_is_up(&member->node)) {
        hr_sim_turn(sim, node, now);
    }
}

static bool is_due(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return member->stop != HR_SIM_SERVING || !hr_sim_node_is_up(&member->node) ||
           hr_sim_node_deadline(&member->node) <= hr_sim_now(sim, member).steady;
}

void hr_sim_on_turn(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    if (sim->at != member->turn_at) {
        return; /* an earlier one has taken its place */
    }
    if (is_due(sim, member)) {
        hr_sim_wake(sim, node);
        return;
    }
    /* What it was for is over, as a request that was answered: production has set its timer anew. */
    member->turn_at = INT64_MAX;
    plan_turn(sim, member, hr_sim_node_deadline(&member->node));
}

/* All that changed a flush interval before an acknowledged batch was built is in it, or in one before it; unless one
 * before it failed, whose changes may take a flush interval to be in another. */
static void note_durable(struct hr_sim *sim, uint32_t node, enum hr_err err)
{
    struct hr_sim_member *member = &sim->members[node];
    hr_ns interval = sim->options->flush_interval_ns;
    if (err != HR_OK) {
        member->whole_from = member->built_at + interval;
        sim->outcome->counts.syncs_failed++;
        return;
    }
    sim->outcome->counts.syncs++;
    if (member->built_at >= member->whole_from && sim->bounds == NULL) {
        hr_checker_durable(sim->checker, hr_sim_domain(sim, node), member->built_at - interval);
    }
}

void hr_sim_on_sync(struct hr_sim *sim, uint32_t node, uint64_t boot)
{
    struct hr_sim_member *member = &sim->members[node];
    struct hr_store_result result;
    if (!hr_sim_node_is_up(&member->node) || member->node.boots != boot) {
        return;
    }
    if (member->is_paused) { /* the disk is done, but nobody looks */
        const bool is_working = member->speed.busy_until > sim->at;
        hr_sim_put(sim, is_working ? member->speed.busy_until : sim->at + HR_NS_PER_MS, HR_SIM_SYNC, node, boot);
        return;
    }
    if (!hr_sim_disk_sync(&member->disk, &result)) {
        return;
    }
    member->is_committing = false;
    hr_sim_fold(sim, result.ticket << 8 | (uint64_t)result.err);
    note_durable(sim, node, result.err);
    const struct hr_now now = hr_sim_now(sim, member);
    hr_sim_node_persisted(&member->node, result.ticket, result.err, now);
    if (sim->bounds == NULL) {
        hr_sim_take_answers(sim, node, now);
    }
    hr_sim_turn(sim, node, now);
}

void hr_sim_start(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    enum hr_err err = sim->ops != NULL ? hr_sim_limits_start(sim, member)
                                       : hr_sim_node_start(&member->node, &member->disk, hr_sim_now(sim, member));
    if (err == HR_OK) {
        err = hr_sim_restore_map_entries(sim, node);
    }
    if (err != HR_OK) {
        sim->err = err;
        return;
    }
    hr_sim_restore_overrides(sim, node);
    hr_sim_ledger_begin_boot(sim, node);
    member->is_committing = member->has_crashed_store = member->has_announced = false;
    member->started_at = sim->at;
    member->whole_from = 0;
    member->turn_at = INT64_MAX;
    hr_sim_turn(sim, node, hr_sim_now(sim, member));
    if (member->node.boots > 1 && sim->bounds == NULL) {
        hr_checker_restart(sim->checker, hr_sim_domain(sim, node), member->has_crashed, hr_sim_now(sim, member));
        hr_sim_put(sim, sim->at, HR_SIM_AUDIT, node, HR_CHECK_DURABLE);
    }
    member->has_crashed = false;
}

void hr_sim_crash(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    member->has_crashed_store = member->stop != HR_SIM_SAVING;
    end_boot(sim, node);
    hr_sim_disk_crash(&member->disk);
    sim->outcome->counts.crashes++;
    member->crashes++;
    member->has_crashed = true;
    sim->crashed_at[member->region] = sim->at;
    hr_net_drop_node(sim->net, node);
    if (sim->bounds == NULL) {
        hr_checker_crash(sim->checker, hr_sim_domain(sim, node), false, hr_sim_now(sim, member));
    }
    hr_sim_lose_asks(sim, node);
}

void hr_sim_wipe(struct hr_sim *sim, uint32_t node)
{
    hr_sim_ledger_wipe(sim, node);
    sim->members[node].wipes++;
    sim->members[node].has_copy = sim->members[node].has_crashed_store = false;
    hr_disk_contents_deinit(&sim->members[node].disk.platter);
    hr_sim_forget_map_entries(sim, (struct hr_sim_place){HR_SIM_PLACE_NODE, node});
}
