/* Feeds the exact account of quotas (chaos/check/balance.h) for as long as no fault may lose a count. */
#include "chaos/sim/judges/sim_balance.h"

#include <inttypes.h>
#include <stdlib.h>

#include "chaos/sim/state/sim_procedures.h"
#include "limiter/decide/part.h"
#include "limiter/memory/accounts.h"
#include "region/global/loose/exchange.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

static bool is_between_regions(const struct hr_sim *sim, const struct hr_striking *fault)
{
    uint32_t regions[2];
    if (hr_strike_forms[fault->strike].places != 2) {
        return false;
    }
    for (uint32_t i = 0; i < 2; i++) {
        const struct hr_sim_place place = fault->places[i];
        if (place.kind == HR_SIM_PLACE_ALL) {
            return false;
        }
        regions[i] = place.kind == HR_SIM_PLACE_NODE ? sim->members[place.index].region : place.index;
    }
    return regions[0] != regions[1];
}

void hr_sim_balance_watch(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->active_count && sim->balance != NULL; i++) {
        const struct hr_striking *fault = &sim->schedule->all[sim->active[i]];
        if ((hr_strike_is_procedure(fault->strike) && fault->strike != HR_STRIKE_SMALL_POOLS) ||
            fault->strike == HR_STRIKE_TWICE || fault->strike == HR_STRIKE_DRIFT) {
            continue;
        }
        if (is_between_regions(sim, fault)) {
            sim->apart_at = sim->at;
        } else {
            hr_balance_free(sim->balance);
            sim->balance = NULL;
        }
    }
}

static bool had_edits_since(const struct hr_sim *sim, uint32_t region, enum hr_edit first, hr_ns since)
{
    bool had = false;
    for (enum hr_edit edit = first; edit < HR_EDIT_COUNT; edit++) {
        had |= hr_sim_had_edit(sim, region, edit, since);
    }
    return had;
}

static bool were_apart(const struct hr_sim *sim, hr_ns since)
{
    bool were = since - sim->apart_at < HR_SIM_BALANCE_RECOVERS_NS;
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        were |= had_edits_since(sim, i, HR_EDIT_LOWER, since - HR_SIM_BALANCE_RECOVERS_NS);
    }
    return were;
}

/* Presumed usage is given back afterwards, so answers show a short false partition only by chance. */
void hr_sim_check_sides(struct hr_sim *sim)
{
    if (sim->balance == NULL ||
        hr_checker_waive(sim->checker, hr_excuse_if(were_apart(sim, sim->at), HR_EXCUSE_UNSETTLED))) {
        return;
    }
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        const struct hr_loose_status status =
            hr_loose_status(member->is_held || member->is_isolated ? NULL : hr_core_loose(member->node.core));
        if (status.is_active && sim->at - member->reconnected_at >= HR_SIM_BALANCE_RECOVERS_NS) {
            hr_checker_note(sim->checker, HR_CHECK_LOOSE_SERVES, status.share_ppm == HR_PPM, sim->at,
                            "%s divides loose caps as in a partition, although all regions are connected",
                            member->name);
        }
    }
}

/* Standby copies must give way, so a node has room for the counters that it owns. */
void hr_sim_check_room(struct hr_sim *sim, const struct hr_sim_member *member)
{
    uint64_t refused = 0;
    for (uint32_t worker = 0; worker < member->node.config.workers && sim->balance != NULL; worker++) {
        const struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(member->node.cores[worker]));
        for (uint32_t i = 0; i < hr_catalog_set(member->catalog)->limit_count; i++) {
            refused += hr_limiter_account(limiter, i).refused;
        }
    }
    hr_checker_note(sim->checker, HR_CHECK_QUOTA_SERVES, refused == 0, sim->at,
                    "%s had no room for %" PRIu64 " counters", member->name, refused);
}

void hr_sim_balance_note(struct hr_sim *sim, enum hr_loose_event event, const struct hr_bounds_query *query)
{
    hr_sim_balance_watch(sim);
    if (sim->balance == NULL) {
        hr_checker_waive(sim->checker, hr_excuse_if(sim->options->has_operator && event == HR_LOOSE_DECIDED,
                                                    HR_EXCUSE_DURING_FAULTS));
        return;
    }
    struct hr_balance_doubts doubts = {
        .lacked_limit = had_edits_since(sim, query->region, HR_EDIT_DROP, query->sent),
        .had_other_number = hr_sim_had_edit(sim, query->region, HR_EDIT_LOWER, query->sent),
        .were_apart = were_apart(sim, query->sent),
    };
    hr_balance_note(sim->balance, event, query, &sim->told, doubts);
}

static bool is_strict_quota(const struct hr_limit *limit)
{
    return hr_limit_is_strict(limit) && limit->rule.algorithm == HR_QUOTA;
}

static struct hr_id128 identify(struct hr_limiter *limiter, const struct hr_shape *shape, const struct hr_limit *limit)
{
    const struct hr_request request = hr_params_request(shape->unpacked, 0);
    struct hr_touches touches;
    bool is_known = hr_limiter_touches(limiter, &request, &touches) == HR_OK;
    for (uint32_t i = 0; is_known && i < touches.count; i++) {
        if (hr_span_equal(touches.at[i].limit->name, limit->name)) {
            return touches.at[i].counter;
        }
    }
    return (struct hr_id128){0, 0};
}

void hr_sim_identify_quotas(struct hr_sim *sim, const struct hr_sim_member *member)
{
    const struct hr_key_space *space = sim->universe;
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(member->node.core));
    sim->quota_ids = calloc(space->counter_count + 1, sizeof(*sim->quota_ids));
    if (sim->quota_ids == NULL) {
        sim->err = HR_E_MEMORY;
        return;
    }
    for (const struct hr_shape *shape = space->shapes; shape < space->shapes + space->shape_count; shape++) {
        for (const struct hr_sim_touch *touch = shape->touches; touch < shape->touches + shape->touch_count; touch++) {
            const struct hr_limit *limit = &space->limits->limits[touch->limit];
            if (is_strict_quota(limit) && sim->quota_ids[touch->counter].hi == 0) {
                sim->quota_ids[touch->counter] = identify(limiter, shape, limit);
            }
        }
    }
}

/* What an owner has sent to region k, less what it has received from there. */
static int64_t net_loan(const struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t k)
{
    struct hr_caps_counter_state state;
    if (hr_caps_counter_state(keeper->caps, id, keeper->now.steady, &state)) {
        return state.regions[k].given - state.regions[k].received;
    }
    const struct hr_cap_entry *entry = NULL;
    int64_t units = 0;
    while ((entry = hr_cap_ledger_next(&keeper->ledger, hr_partition_of(id), entry)) != NULL) {
        if (hr_id128_equal(entry->id, id) && entry->slot != HR_CAP_SLOT_BUCKET) {
            struct hr_cover_snapshot window;
            hr_cap_ledger_read_window(&keeper->ledger, entry, &window);
            units += window.rows[k].out + window.rows[k].out_base - window.rows[k].in - window.rows[k].in_base;
        }
    }
    return units;
}

/* The lost region's number on a node that has not begun to write it off; otherwise HR_REGIONS_MAX. */
static uint32_t find_borrower(const struct hr_cap_keeper *keeper, uint32_t lost)
{
    for (uint32_t k = 0; keeper != NULL && k < keeper->config.regions.count; k++) {
        if (hr_span_equal(keeper->config.regions.names[k], hr_span_of(hr_sim_region_name(lost))) &&
            ((keeper->peers.stopped >> k & 1) == 0 || keeper->epochs.current.rules.weights[k] > 0)) {
            return k;
        }
    }
    return HR_REGIONS_MAX;
}

/* The lenders are asked, since units that were under way in either direction are lost with the region. They are asked
 * until the write-off, since they may still lend for some seconds. */
void hr_sim_note_loans(struct hr_sim *sim, uint32_t lost)
{
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        const struct hr_cap_keeper *keeper = hr_sim_node_is_up(&member->node) ? hr_core_caps(member->node.core) : NULL;
        const uint32_t k = find_borrower(keeper, lost);
        for (uint32_t i = 0; k < HR_REGIONS_MAX && i < sim->universe->counter_count; i++) {
            const struct hr_id128 id = sim->quota_ids[i];
            if (id.hi != 0 && keeper->partitions.holding[hr_partition_of(id)] == HR_HOLDING) {
                hr_balance_note_loan(sim->balance, i, member->region, lost, net_loan(keeper, id, k));
            }
        }
    }
}
