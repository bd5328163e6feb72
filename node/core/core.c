#include "node/core/core.h"

#include "base/minmax.h"
#include "limiter/override/overrides.h"
#include "limiter/strict/allocations.h"
#include "node/core/core_state.h"

/* --- limits --- */

enum hr_err hr_core_load(struct hr_core *core, const struct hr_limit_set *set, struct hr_now now)
{
    enum hr_err err = hr_shard_load(core->shard, set, now);
    if (err == HR_OK) {
        hr_signal_exchange_reset(&core->signals);
    }
    if (err == HR_OK && hr_core_is_first(core)) {
        hr_node_to_change(core)->list_exchange.is_expected = set->policy != NULL && set->policy->list_count > 0;
    }
    if (err == HR_OK && core->router != NULL) {
        hr_router_note_limits(core->router, now.steady);
    }
    if (err == HR_OK && core->hot != NULL) {
        hr_holder_return_all(&core->hot->holder, now.steady);
    }
    if (err == HR_OK && core->caps != NULL) {
        if (hr_core_is_first(core)) {
            hr_cap_keeper_load(core->caps, set, now);
            hr_loose_load(hr_node_to_change(core)->loose, set);
        }
        hr_limiter_invalidate_allocations(core->limiter); /* they were sized under the old limits */
    }
    return err;
}

struct hr_replicated_entry_version hr_core_next_version(const struct hr_core *core, struct hr_now now)
{
    return hr_replicated_map_next_version(&hr_node_of(core)->replicated_map, now);
}

const struct hr_replicated_map *hr_core_map(const struct hr_core *core)
{
    return &hr_node_of(core)->replicated_map;
}

enum hr_err hr_core_write_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                    struct hr_replicated_entry_version version)
{
    return hr_replicated_map_write(&hr_node_to_change(core)->replicated_map, name, value, version, core->members,
                                   &core->outbox);
}

enum hr_err hr_core_restore_map_entry(struct hr_core *core, struct hr_span name, struct hr_span value,
                                      struct hr_replicated_entry_version version)
{
    return hr_replicated_map_restore(&hr_node_to_change(core)->replicated_map, name, value, version);
}

bool hr_core_find_map_entry(const struct hr_core *core, struct hr_span name, struct hr_span *ret_value)
{
    return hr_replicated_map_find(&hr_node_of(core)->replicated_map, name, ret_value);
}

bool hr_core_has_map_entry(const struct hr_core *core)
{
    return hr_core_is_first(core) && hr_replicated_map_has_change(&hr_node_of(core)->replicated_map);
}

bool hr_core_next_map_entry(struct hr_core *core, struct hr_span *ret_name, struct hr_span *ret_value,
                            struct hr_replicated_entry_version *ret_version)
{
    while (hr_replicated_map_next_change(&hr_node_to_change(core)->replicated_map, ret_name, ret_value, ret_version)) {
        if (ret_name->at[0] != HR_CAP_MAP_ENTRY_MARK) {
            return true;
        }
    }
    return false;
}

bool hr_core_is_quiet(const struct hr_core *core, struct hr_now now)
{
    return !hr_core_has_answer(core) && !hr_core_has_packet(core) && !hr_core_has_batch(core, now) &&
           !hr_core_has_map_entry(core);
}

/* --- signals and lists --- */

struct hr_override_table *hr_core_overrides(struct hr_core *core)
{
    return &hr_node_to_change(hr_node_of(core)->first)->overrides;
}

void hr_core_note_overrides(struct hr_core *core)
{
    struct hr_node_state *node = hr_node_to_change(hr_node_of(core)->first);
    bool is_first_entry = node->first->live->overrides == NULL && node->overrides.table.count > 0;
    for (uint32_t i = 0; is_first_entry && i < node->worker_count; i++) {
        hr_limiter_use_overrides(node->limiters[i], &node->overrides);
    }
}

struct hr_wall hr_core_wall(const struct hr_core *core, struct hr_now now)
{
    return hr_limiter_wall(core->limiter, now);
}

struct hr_wall hr_core_expiry_time(const struct hr_core *core, struct hr_now now)
{
    if (hr_limiter_awaits_wall(core->limiter)) {
        return (struct hr_wall){0};
    }
    return hr_core_wall(core, now);
}

struct hr_live *hr_core_live(struct hr_core *core)
{
    return core->live;
}

void hr_core_set_gauge(struct hr_core *first, uint32_t gauge, int64_t value, struct hr_now now)
{
    struct hr_signal_states *signals = &first->live->signals;
    hr_signals_set(signals, gauge, value, now);
    for (uint32_t worker = 1; worker < first->slice.count; worker++) {
        hr_signals_merge(&hr_node_of(first)->cores[worker]->live->signals, gauge, signals->all[gauge].change);
    }
}

struct hr_report_counts hr_core_breaker_counts(const struct hr_core *first, uint32_t breaker, hr_ns now)
{
    return hr_signal_exchange_counts(&first->signals, breaker, now);
}

/* --- dashboard and reload barrier --- */

void hr_core_set_handler(struct hr_core *first, enum hr_peer_message_kind kind, hr_core_handler *handler, void *user)
{
    struct hr_node_state *node = hr_node_to_change(first);
    node->handlers[kind].handle = handler;
    node->handlers[kind].user = user;
}

void hr_core_send_for_driver(struct hr_core *first, enum hr_peer_message_kind kind, uint64_t to, struct hr_span body)
{
    hr_outbox_send(&first->outbox, kind, to, body);
}

void hr_core_set_newest_limits(struct hr_core *first, uint64_t digest, hr_ns now)
{
    hr_reload_barrier_set(&hr_node_to_change(first)->reload_barrier, digest, now);
}

const struct hr_member *hr_core_await_limits(struct hr_core *first, hr_ns now)
{
    return hr_reload_barrier_poll(&hr_node_to_change(first)->reload_barrier, first->members, &first->outbox, now);
}

/* --- operator commands --- */

enum hr_err hr_core_forget(struct hr_core *core, struct hr_span region, struct hr_span name, struct hr_now now)
{
    struct hr_node_state *node = hr_node_to_change(core);
    if (core->is_alone) {
        return HR_E_NOT_FOUND;
    }
    const uint64_t id = hr_member_id(region, name);
    const uint32_t member = hr_members_find(core->members, id);
    const bool was_dead = member != HR_MEMBER_NONE && core->members->all[member].state == HR_MEMBER_DEAD;
    enum hr_err err = hr_swim_forget(node->swim, region, name, now.steady);
    hr_node_note_members(node, now.steady);
    const bool is_lost = (err == HR_OK || err == HR_E_NOT_FOUND) && hr_node_write_off(node, region, id, was_dead);
    return is_lost ? HR_OK : err;
}

enum hr_err hr_core_remove_region(struct hr_core *core, struct hr_span region, struct hr_now now)
{
    enum hr_err err = core->caps == NULL ? HR_E_NOT_FOUND : hr_cap_keeper_remove_region(core->caps, region, now);
    if (err == HR_OK) { /* it may not have reported its last spending */
        hr_estimates_mark_loose(core->estimates);
    }
    return err;
}

/* --- accessors --- */

struct hr_cap_keeper *hr_core_caps(const struct hr_core *core)
{
    return core->caps;
}

const struct hr_loose *hr_core_loose(const struct hr_core *core)
{
    return hr_core_is_first(core) ? hr_node_of(core)->loose : NULL;
}

struct hr_shard *hr_core_shard(struct hr_core *core)
{
    return core->shard;
}

const struct hr_members *hr_core_members(const struct hr_core *core)
{
    return core->members;
}

struct hr_swim *hr_core_swim(struct hr_core *core)
{
    return hr_node_of(core)->swim;
}

const struct hr_detours *hr_core_detours(const struct hr_core *first)
{
    return hr_node_of(first)->detours;
}

const struct hr_ownership *hr_core_ownership(const struct hr_core *core)
{
    return core->ownership;
}

const struct hr_router *hr_core_router(const struct hr_core *core)
{
    return core->router;
}

const struct hr_holds *hr_core_holds(const struct hr_core *core)
{
    return core->holds;
}

const struct hr_hot *hr_core_hot(const struct hr_core *core)
{
    return core->hot;
}

struct hr_hot_counts hr_core_hot_counts(const struct hr_core *core)
{
    if (core->hot == NULL) {
        return (struct hr_hot_counts){0};
    }
    return hr_hot_counts(core->hot);
}

uint64_t hr_core_refused(const struct hr_core *core, enum hr_refusal reason)
{
    return core->envelope.refused[reason] + (hr_core_is_first(core) ? hr_node_of(core)->refused[reason] : 0);
}
