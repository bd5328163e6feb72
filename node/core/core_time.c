#include "base/minmax.h"
#include "node/core/core_state.h"

#define LEAVE_STALL_NS (10 * HR_NS_PER_S)

static hr_ns region_deadline(const struct hr_core *core)
{
    if (core->is_alone) { /* it has only its marks to commit */
        return core->estimates->new_causes != 0 ? 0 : core->settling.regions_at;
    }
    hr_ns first = hr_min(hr_swim_deadline(core->swim), hr_ownership_deadline(core->ownership));
    if (core->caps != NULL) {
        first = hr_min(first, hr_cap_keeper_deadline(core->caps));
    }
    if (core->loose != NULL) {
        first = hr_min(first, hr_loose_deadline(core->loose));
    }
    return core->is_nudged || core->list_edits.table.has_unsent || core->overrides.table.has_unsent ||
                   core->marks.table.has_unsent
               ? 0
               : first;
}

hr_ns hr_core_deadline(const struct hr_core *core)
{
    hr_ns first = hr_shard_deadline(core->shard);
    if (core->first == core) {
        first = hr_min(first, region_deadline(core));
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
    return core->first == core && region_deadline(core) <= now.steady;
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

static void sum_refused(struct hr_core *core)
{
    for (int reason = 0; reason < HR_REFUSALS; reason++) {
        core->refused[reason] = 0;
        for (uint32_t worker = 1; worker < core->slice.count; worker++) {
            core->refused[reason] += core->all[worker]->envelope.refused[reason];
        }
    }
}

static void note_seeds(struct hr_core *core, hr_ns now)
{
    struct hr_swim_seeds seeds = hr_swim_seeds(core->swim);
    uint64_t refusals = hr_core_refused(core, HR_REFUSED_SECRET) + hr_core_refused(core, HR_REFUSED_CLUSTER);
    if (core->search.seed_count > 0) {
        seeds.count = core->search.seed_count;
    }
    seeds.has_first |= core->search.has_first;
    seeds.is_first_self |= core->search.is_first_self || core->has_reached_self;
    hr_ownership_note_seeds(core->ownership, seeds, refusals + core->search.tls_failures, now);
}

static void note_work(struct hr_core *first, hr_ns now)
{
    for (uint32_t worker = 0; worker < first->slice.count; worker++) {
        if (first->all[worker]->has_sent_work) {
            first->all[worker]->has_sent_work = false;
            hr_ownership_note_busy(first->ownership, now);
        }
    }
}

static void note_lost_regions(struct hr_core *first)
{
    if (first->caps != NULL) {
        const struct hr_lost_regions lost = hr_cap_keeper_lost_regions(first->caps);
        hr_ownership_note_lost_regions(first->ownership, &lost);
    }
}

void hr_core_tick_region(struct hr_core *core, struct hr_now now)
{
    if (core->is_alone && hr_core_is_region_due(core, now)) {
        hr_core_update_estimates(core, now);
    }
    if (core->is_alone || core->first != core) {
        return;
    }
    core->now = now;
    core->is_nudged = false;
    if (core->slice.count > 1) {
        sum_refused(core);
    }
    if (now.steady >= hr_swim_deadline(core->swim)) {
        hr_swim_tick(core->swim, now.steady);
    }
    hr_core_note_members(core, now.steady);
    hr_detours_tick(core->detours, now.steady);
    hr_replicated_map_tick(&core->replicated_map, core->members, &core->outbox, now.steady);
    const struct hr_now table_time = {now.steady, hr_core_expiry_time(core, now)};
    hr_table_exchange_tick(&core->list_exchange, core->members, table_time);
    hr_table_exchange_tick(&core->override_exchange, core->members, table_time);
    hr_catch_up_tick(core, now.steady);
    if (core->caps != NULL) {
        hr_ownership_set_has_shares(core->ownership,
                                    hr_cap_keeper_has_limits(core->caps) || hr_core_has_map_entry(core));
    }
    hr_core_replicate_batches(core, now);
    if (now.steady >= hr_ownership_deadline(core->ownership)) {
        if (hr_ownership_cluster_id(core->ownership) == 0) {
            note_seeds(core, now.steady);
        }
        note_work(core, now.steady);
        note_lost_regions(core);
        hr_ownership_tick(core->ownership, now);
    }
    hr_core_update_estimates(core, now);
    hr_table_exchange_tick(&core->mark_exchange, core->members, now);
    hr_core_replicate_batches(core, now);
    if (core->caps != NULL) {
        hr_cap_keeper_tick(core->caps, now);
        const struct hr_cap_standing standing = hr_cap_keeper_standing(core->caps);
        hr_loose_tick(core->loose, &standing, &core->replicated_map, now);
    }
    hr_core_finish_batch(core, now); /* a caps batch affects all cores, so they must be paused */
    hr_core_store_arrivals(core, now.steady);
    if (core->slice.count > 1) {
        hr_core_fill_caps_batch(core, now);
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
    if (core->first != core || core->slice.count <= 1) { /* otherwise hr_core_tick_region does it */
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
    core->search = search;
}

enum hr_wait_reason hr_core_wait_reason(const struct hr_core *core)
{
    return core->is_alone ? HR_WAIT_NONE : hr_ownership_wait_state(core->ownership).reason;
}

static bool stop_hot_counters(struct hr_core *first, hr_ns now)
{
    bool have_stopped = hr_hot_stop(first->hot, now);
    for (uint32_t worker = 1; worker < first->slice.count; worker++) {
        have_stopped &= hr_hot_stop(first->all[worker]->hot, now);
    }
    return have_stopped;
}

bool hr_core_leave(struct hr_core *core, struct hr_now now)
{
    core->now = now;
    if (core->is_alone || core->first != core || core->has_left || hr_swim_is_displaced(core->swim)) {
        return true;
    }
    if (core->loose != NULL) {
        hr_loose_leave(core->loose);
    }
    bool has_no_blocks = stop_hot_counters(core, now.steady);
    if (!hr_ownership_leave(core->ownership, now.steady)) {
        hr_core_hurry_flushes(core, now.steady);
        return has_no_blocks && hr_ownership_is_last(core->ownership) && hr_core_may_stop(core, now.steady);
    }
    if (!has_no_blocks || !hr_core_may_leave(core, now.steady)) {
        return false;
    }
    core->has_left = true;
    hr_table_exchange_tick(&core->mark_exchange, core->members, now);
    hr_swim_leave(core->swim, now.steady);
    return true;
}

/* The timeout restarts with each partition handed over, because tens of millions of counters take longer than it. */
bool hr_core_is_leave_stalled(struct hr_core *core, hr_ns now)
{
    const uint64_t given = hr_ownership_counts(core->ownership, now).given;
    if (core->leave.stalls_at == 0 || core->leave.given != given) {
        core->leave.given = given;
        core->leave.stalls_at = now + LEAVE_STALL_NS;
    }
    return now >= core->leave.stalls_at;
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
    if (!core->is_alone && core->first == core && hr_ownership_awaits_counters(core->ownership)) {
        hr_ownership_counters_saved(core->ownership, INT64_MAX); /* the last batches have all of them */
    }
    if (core->caps != NULL && core->first == core) {
        hr_cap_keeper_drain(core->caps, now);
        hr_loose_stop(core->loose, now.steady);
    }
    hr_shard_drain(core->shard);
}
