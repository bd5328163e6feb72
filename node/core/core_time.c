#include "base/minmax.h"
#include "node/core/core_state.h"

#define LEAVE_STALL_NS (10 * HR_NS_PER_S)

static hr_ns region_deadline(const struct hr_node_state *node)
{
    if (node->is_alone) { /* it has only its marks to commit */
        return node->estimates->new_causes != 0 ? 0 : node->settling.regions_at;
    }
    hr_ns first = hr_min(hr_swim_deadline(node->swim), hr_ownership_deadline(node->ownership));
    if (node->caps != NULL) {
        first = hr_min(first, hr_cap_keeper_deadline(node->caps));
    }
    if (node->loose != NULL) {
        first = hr_min(first, hr_loose_deadline(node->loose));
    }
    const bool has_unsent =
        node->list_edits.table.has_unsent || node->overrides.table.has_unsent || node->marks.table.has_unsent;
    return node->is_nudged || has_unsent ? 0 : first;
}

hr_ns hr_core_deadline(const struct hr_core *core)
{
    hr_ns first = hr_shard_deadline(core->shard);
    if (hr_core_is_first(core)) {
        first = hr_min(first, region_deadline(hr_node_of(core)));
    }
    if (core->router == NULL) {
        return first;
    }
    first = hr_min(first, hr_router_deadline(core->router));
    first = hr_min(first, hr_signal_exchange_deadline(&core->signals));
    first = hr_min(first, hr_holds_deadline(core->holds));
    if (core->hot != NULL) {
        first = hr_min(first, hr_hot_deadline(core->hot));
    }
    return hr_min(first, hr_journal_deadline(hr_holds_journal(core->holds)));
}

bool hr_core_is_region_due(const struct hr_core *core, struct hr_now now)
{
    return hr_core_is_first(core) && region_deadline(hr_node_of(core)) <= now.steady;
}

void hr_core_set_unread_time(struct hr_core *core, hr_ns unread_ns)
{
    if (core->router != NULL) {
        hr_holds_set_unread_time(core->holds, unread_ns);
    }
}

static void tick_routing(struct hr_core *core, struct hr_now now)
{
    hr_router_note_start(core->router, hr_core_wait_reason(core) != HR_WAIT_NONE, now.steady);
    hr_signal_exchange_tick(&core->signals, now.steady);
    if (core->hot != NULL && hr_hot_tick(core->hot, now)) {
        hr_core_resume_recalled(core, now);
    }
    core->last_shed.params_bytes = 0;
    hr_router_tick(core->router, now);
    bool has_charged = hr_journal_tick(hr_holds_journal(core->holds), now);
    if (has_charged || hr_holds_open_count(core->holds) > 0) { /* a hold may be aborted */
        hr_shard_note_change(core->shard, now.steady);
    }
    hr_holds_tick(core->holds, now);
    hr_core_run_local(core, now);
}

static void sum_refused(struct hr_node_state *node)
{
    for (int reason = 0; reason < HR_REFUSALS; reason++) {
        node->refused[reason] = 0;
        for (uint32_t worker = 1; worker < node->worker_count; worker++) {
            node->refused[reason] += node->cores[worker]->envelope.refused[reason];
        }
    }
}

static void note_seeds(struct hr_node_state *node, hr_ns now)
{
    struct hr_swim_seeds seeds = hr_swim_seeds(node->swim);
    uint64_t refusals =
        hr_core_refused(node->first, HR_REFUSED_SECRET) + hr_core_refused(node->first, HR_REFUSED_CLUSTER);
    if (node->search.seed_count > 0) {
        seeds.count = node->search.seed_count;
    }
    seeds.has_first |= node->search.has_first;
    seeds.is_first_self |= node->search.is_first_self || node->has_reached_self;
    hr_ownership_note_seeds(node->ownership, seeds, refusals + node->search.tls_failures, now);
}

static void note_work(struct hr_node_state *node, hr_ns now)
{
    for (uint32_t worker = 0; worker < node->worker_count; worker++) {
        if (node->cores[worker]->has_sent_work) {
            node->cores[worker]->has_sent_work = false;
            hr_ownership_note_busy(node->ownership, now);
        }
    }
}

static void note_lost_regions(struct hr_node_state *node)
{
    if (node->caps != NULL) {
        const struct hr_lost_regions lost = hr_cap_keeper_lost_regions(node->caps);
        hr_ownership_note_lost_regions(node->ownership, &lost);
    }
}

static void tick_region(struct hr_node_state *node, struct hr_now now)
{
    node->is_nudged = false;
    if (node->worker_count > 1) {
        sum_refused(node);
    }
    if (now.steady >= hr_swim_deadline(node->swim)) {
        const bool is_serving = hr_ownership_wait_state(node->ownership).reason == HR_WAIT_NONE;
        hr_swim_set_hears_region(node->swim, is_serving && hr_ownership_hears_all(node->ownership, NULL, now.steady));
        hr_swim_tick(node->swim, now.steady);
    }
    hr_node_note_members(node, now.steady);
    hr_detours_tick(node->detours, now.steady);
    hr_replicated_map_tick(&node->replicated_map, node->members, node->outbox, now.steady);
    const struct hr_now table_time = {now.steady, hr_core_expiry_time(node->first, now)};
    hr_table_exchange_tick(&node->list_exchange, node->members, table_time);
    hr_table_exchange_tick(&node->override_exchange, node->members, table_time);
    hr_catch_up_tick(node, now.steady);
    if (node->caps != NULL) {
        hr_ownership_set_has_shares(node->ownership,
                                    hr_cap_keeper_has_limits(node->caps) || hr_core_has_map_entry(node->first));
    }
    hr_node_replicate_batches(node, now);
    if (now.steady >= hr_ownership_deadline(node->ownership)) {
        if (hr_ownership_cluster_id(node->ownership) == 0) {
            note_seeds(node, now.steady);
        }
        note_work(node, now.steady);
        note_lost_regions(node);
        hr_ownership_tick(node->ownership, now);
    }
    hr_node_update_estimates(node, now);
    hr_table_exchange_tick(&node->mark_exchange, node->members, now);
    hr_node_replicate_batches(node, now);
    if (node->caps != NULL) {
        hr_cap_keeper_tick(node->caps, now);
        const struct hr_cap_standing standing = hr_cap_keeper_standing(node->caps);
        hr_loose_tick(node->loose, &standing, &node->replicated_map, now);
    }
    hr_core_finish_batch(node->first, now); /* a caps batch affects all cores, so they must be paused */
    hr_node_store_arrivals(node, now.steady);
    if (node->worker_count > 1) {
        hr_node_fill_caps_batch(node, now);
    }
}

void hr_core_tick_region(struct hr_core *core, struct hr_now now)
{
    if (core->is_alone && hr_core_is_region_due(core, now)) {
        hr_node_update_estimates(hr_node_to_change(core), now);
    } else if (!core->is_alone && hr_core_is_first(core)) {
        core->now = now;
        tick_region(hr_node_to_change(core), now);
    }
}

void hr_core_tick(struct hr_core *core, struct hr_now now)
{
    core->now = now;
    hr_shard_tick(core->shard, now);
    if (core->is_alone) {
        if (core->router != NULL) {
            tick_routing(core, now);
        }
        return;
    }
    if (!hr_core_is_first(core) || core->slice.count <= 1) { /* otherwise hr_core_tick_region does it */
        hr_core_finish_batch(core, now);
    }
    hr_router_set_min_deadline(core->router, core->healthy_deadline_ns,
                               !hr_ownership_hears_all(core->ownership, core->answered_at, now.steady));
    tick_routing(core, now);
}

void hr_core_announce_clock_step(struct hr_core *first)
{
    if (!first->is_alone) {
        hr_ownership_announce_clock_step(first->ownership);
    }
}

bool hr_core_is_announcing_clock_step(const struct hr_core *first)
{
    return !first->is_alone && hr_ownership_is_announcing_clock_step(first->ownership);
}

void hr_core_extend_discovery(struct hr_core *core, hr_ns now)
{
    hr_ownership_extend_discovery(core->ownership, now);
}

void hr_core_note_search(struct hr_core *core, struct hr_core_search search)
{
    hr_node_to_change(core)->search = search;
}

enum hr_wait_reason hr_core_wait_reason(const struct hr_core *core)
{
    return core->is_alone ? HR_WAIT_NONE : hr_ownership_wait_state(core->ownership).reason;
}

static bool stop_hot_counters(struct hr_node_state *node, hr_ns now)
{
    bool have_stopped = true;
    for (uint32_t worker = 0; worker < node->worker_count; worker++) {
        have_stopped &= hr_hot_stop(node->cores[worker]->hot, now);
    }
    return have_stopped;
}

static bool leave(struct hr_node_state *node, struct hr_now now)
{
    if (node->has_left || hr_swim_is_displaced(node->swim)) {
        return true;
    }
    if (node->loose != NULL) {
        hr_loose_leave(node->loose);
    }
    bool has_no_blocks = stop_hot_counters(node, now.steady);
    if (!hr_ownership_leave(node->ownership, now.steady)) {
        hr_node_hurry_flushes(node, now.steady);
        if (!has_no_blocks || !hr_ownership_is_last(node->ownership) || !hr_node_may_stop(node, now.steady)) {
            return false;
        }
        hr_ownership_stop(node->ownership);
        return true;
    }
    if (!has_no_blocks || !hr_node_may_leave(node, now.steady)) {
        return false;
    }
    node->has_left = true;
    hr_table_exchange_tick(&node->mark_exchange, node->members, now);
    hr_swim_leave(node->swim, now.steady);
    return true;
}

bool hr_core_leave(struct hr_core *core, struct hr_now now)
{
    core->now = now;
    return core->is_alone || !hr_core_is_first(core) || leave(hr_node_to_change(core), now);
}

/* The timeout restarts with each partition handed over or received, because tens of millions of counters take longer
 * than it. */
bool hr_core_is_leave_stalled(struct hr_core *core, hr_ns now)
{
    struct hr_node_state *node = hr_node_to_change(core);
    const struct hr_ownership_counts counts = hr_ownership_counts(core->ownership, now);
    const uint64_t moved = counts.given + counts.taken;
    if (node->leave.stalls_at == 0 || node->leave.moved != moved) {
        node->leave.moved = moved;
        node->leave.stalls_at = now + LEAVE_STALL_NS;
    }
    return now >= node->leave.stalls_at;
}

/* First finishes a batch that waits only for its standbys. Otherwise it would block all later batches. */
void hr_core_drain(struct hr_core *core, struct hr_now now)
{
    core->now = now;
    core->store.is_draining = true;
    if (!core->is_alone) {
        hr_holds_drain(core->holds, now);
        hr_grantor_drain(&core->hot->grantor);
        hr_core_finish_batch(core, now);
    }
    if (!core->is_alone && hr_core_is_first(core) && hr_ownership_awaits_counters(core->ownership)) {
        hr_ownership_counters_saved(core->ownership, INT64_MAX); /* the last batches have all of them */
    }
    if (core->caps != NULL && hr_core_is_first(core)) {
        hr_cap_keeper_drain(core->caps, now);
        hr_loose_stop(hr_node_to_change(core)->loose, now.steady);
    }
    hr_shard_drain(core->shard);
}
