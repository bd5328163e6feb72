/* The operator, who follows docs/operate/runbook. The schedule says which limits file and weight each place should have
 * at a time. In each turn the operator takes at most one step towards that, and restarts one node at a time, so a
 * procedure takes as long as the cluster needs for it. */
#include "chaos/sim/faults/sim_operator.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/feature_level.h"
#include "base/minmax.h"
#include "chaos/sim/cluster/sim_limits.h"
#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/cluster/sim_tables.h"
#include "chaos/sim/faults/sim_backup.h"
#include "chaos/sim/faults/sim_faults.h"
#include "chaos/sim/judges/sim_balance.h"
#include "chaos/sim/judges/sim_regions.h"
#include "chaos/sim/probes/sim_balance_audit.h"
#include "chaos/sim/state/sim_operator_state.h"
#include "chaos/sim/state/sim_procedures.h"
#include "chaos/sim/state/sim_struck.h"

#define TURN_NS (100 * HR_NS_PER_MS)
#define ROLLED_BACK_NS (5 * HR_NS_PER_S) /* an answer about the limits may be this old */
#define DRAINED_NS (12 * HR_NS_PER_S)    /* a region that is retired has had no traffic for this long when it stops */
#define COUNTERS_MIN 256U                /* of a worker; fewer are spread too unevenly */
#define PATIENCE_NS (40 * HR_NS_PER_S)   /* for one step, where nothing else is wrong */
#define MERGED_NS (5 * HR_NS_PER_S)      /* after the last small pool is gone, all counters are with their owners */
#define OLD_LEVEL (HR_LEVEL_CUSTODY - 1)

#define EVERYWHERE ((struct hr_sim_place){HR_SIM_PLACE_ALL, 0})

static const char *const wait_texts[] = {
    [STOP] = "has not stopped",
    [RESTART] = "has not stopped",
    [OUTAGE] = "has not stopped",
    [READY] = "is not ready",
    [ADOPTION] = "has not adopted the new weights",
    [BACKUP] = "is not backed up",
    [RESTORE] = "is not restored",
};

/* --- what the schedule asks for --- */

static struct hr_sim_file wanted_file(const struct hr_sim *sim, uint32_t node)
{
    static const enum hr_edit edits[HR_STRIKE_COUNT] = {
        [HR_STRIKE_RELOAD] = HR_EDIT_HARMLESS,     [HR_STRIKE_RELOAD_LOWER] = HR_EDIT_LOWER,
        [HR_STRIKE_RELOAD_DROP] = HR_EDIT_DROP,    [HR_STRIKE_RELOAD_RENAME] = HR_EDIT_RENAME,
        [HR_STRIKE_RELOAD_REKEY] = HR_EDIT_REKEY,  [HR_STRIKE_RESTART_DROP] = HR_EDIT_DROP,
        [HR_STRIKE_LIMITS_MISSING] = HR_EDIT_DROP, [HR_STRIKE_LIMITS_LOWER] = HR_EDIT_LOWER,
    };
    for (uint32_t i = sim->active_count; i-- > 0;) {
        const struct hr_striking *action = active_at(sim, i);
        bool is_corrected = action->strike == HR_STRIKE_LIMITS_MISSING && sim->members[node].is_refused;
        if (edits[action->strike] != HR_EDIT_NONE && !is_corrected &&
            hr_sim_place_holds(action->places[0], sim->options->shape, node)) {
            bool needs_restart = action->strike == HR_STRIKE_RESTART_DROP || hr_strike_is_wrong_limits(action->strike);
            return (struct hr_sim_file){edits[action->strike], needs_restart};
        }
    }
    return (struct hr_sim_file){HR_EDIT_NONE, sim->members[node].file.needs_restart}; /* undone as it was done */
}

static uint32_t wanted_weight(const struct hr_sim *sim, uint32_t region)
{
    uint32_t node = region * sim->options->shape.nodes;
    const struct hr_striking *action = find_action(sim, HR_STRIKE_WEIGHT, node);
    if (sim->ops->regions[region].is_lost || find_action(sim, HR_STRIKE_RETIRE, node) != NULL) {
        return HR_SIM_ABSENT;
    }
    return action != NULL ? (uint32_t)action->number : 1;
}

static uint32_t wanted_counters(const struct hr_sim *sim, uint32_t node)
{
    const struct hr_striking *action = find_action(sim, HR_STRIKE_SMALL_POOLS, node);
    if (action != NULL) {
        return hr_max((uint32_t)(sim->ops->counters_used * action->number / 100), COUNTERS_MIN * sim->options->workers);
    }
    action = find_action(sim, HR_STRIKE_SHORT_MEMORY, node);
    return action == NULL ? sim->ops->counters_max
                          : hr_max((uint32_t)(sim->universe->counter_count * action->number / 100),
                                   COUNTERS_MIN * sim->options->workers);
}

static uint8_t wanted_level(const struct hr_sim *sim, uint32_t node)
{
    return find_action(sim, HR_STRIKE_DOWNGRADE, node) != NULL ? OLD_LEVEL : 0;
}

static bool is_only_one_with_traffic(const struct hr_sim *sim, uint32_t region)
{
    return hr_sim_serving_region(sim, (region + 1) % sim->options->shape.regions) == region;
}

/* --- nodes --- */

static void set_file(struct hr_sim *sim, uint32_t node, struct hr_sim_file file)
{
    struct hr_sim_member *member = &sim->members[node];
    hr_sim_note_edits(sim, member);
    member->file = (struct hr_sim_file){file.edit, file.needs_restart && file.edit != HR_EDIT_NONE};
}

/* A journal cannot deliver a charge whose limit has left its node's file, and marks the counter instead. */
static void drop_late_charges(struct hr_sim *sim, const struct hr_sim_member *member, enum hr_edit edit)
{
    bool drops = (edit == HR_EDIT_DROP || edit == HR_EDIT_RENAME) &&
                 hr_core_journals(member->node.core, hr_sim_now(sim, member).steady).entries > 0;
    for (uint32_t i = 0; i < sim->universe->counter_count && drops; i++) {
        if (hr_edit_changes(edit, &sim->universe->limits->limits[sim->universe->counter_limits[i]])) {
            hr_bounds_drop_late_charges(sim->bounds, member->region, i);
        }
    }
}

/* A node that is down reads the file when it starts. */
static bool reload_one(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        const struct hr_sim_file file = wanted_file(sim, i);
        if (file.edit == member->file.edit || file.needs_restart || member->is_paused || member->is_held ||
            member->stop == HR_SIM_SAVING) {
            continue;
        }
        set_file(sim, i, file);
        if (hr_sim_node_is_up(&member->node)) {
            drop_late_charges(sim, member, file.edit);
            hr_sim_limits_reload(sim, member, file.edit);
            hr_sim_turn(sim, i, hr_sim_now(sim, member));
        }
        sim->struck_at = sim->at;
        return true;
    }
    return false;
}

static bool takes_commands(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return hr_sim_takes_calls(member) && hr_sim_node_is_ready(&member->node, hr_sim_now(sim, member));
}

/* The latest put or delete that lasts is made at its place. Without one, any node that has a change reverts it. */
static bool overrule_one(struct hr_sim *sim)
{
    enum hr_edit edit = HR_EDIT_NONE;
    struct hr_sim_place place = EVERYWHERE;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *action = active_at(sim, i);
        if (action->strike == HR_STRIKE_PUT || action->strike == HR_STRIKE_DELETE) {
            edit = action->strike == HR_STRIKE_PUT ? HR_EDIT_LOWER : HR_EDIT_DROP;
            place = action->places[0];
        }
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        if (hr_sim_place_holds(place, sim->options->shape, i) && takes_commands(sim, member) &&
            hr_sim_limits_overrule(sim, member, edit)) {
            hr_sim_turn(sim, i, hr_sim_now(sim, member));
            return true;
        }
    }
    return false;
}

static void wait_for(struct hr_sim *sim, enum wait what, struct hr_sim_place place)
{
    hr_sim_note_regions(sim);
    sim->ops->waits_for = what;
    sim->ops->waits_at = place;
    sim->ops->waits_since = sim->at;
    hr_sim_note_regions(sim);
}

static void stop_nodes(struct hr_sim *sim, struct hr_sim_place place, enum wait what)
{
    wait_for(sim, what, place);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        sim->members[i].is_held |= hr_sim_place_holds(place, sim->options->shape, i);
    }
    hr_sim_apply_faults(sim);
}

static void start_nodes(struct hr_sim *sim, struct hr_sim_place place)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        if (!hr_sim_place_holds(place, sim->options->shape, i)) {
            continue;
        }
        bool is_new = wanted_file(sim, i).edit == HR_EDIT_DROP && find_action(sim, HR_STRIKE_LIMITS_MISSING, i) != NULL;
        if (member->needs_wipe || is_new) {
            hr_sim_wipe(sim, i);
        }
        set_file(sim, i, wanted_file(sim, i));
        memcpy(member->node.config.weights, sim->ops->weights, sizeof(sim->ops->weights));
        member->node.config.key_step = sim->ops->key_step;
        member->node.config.counters_max = wanted_counters(sim, i);
        member->node.config.level = wanted_level(sim, i);
        member->is_isolated = find_action(sim, HR_STRIKE_LATE_SEEDS, i) != NULL;
        member->is_held = member->needs_wipe = member->needs_restart = false;
    }
    hr_sim_apply_faults(sim);
    wait_for(sim, READY, place);
}

static bool restart_one(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        const struct hr_sim_file file = wanted_file(sim, i);
        bool has_old_files = (file.needs_restart && file.edit != member->file.edit) ||
                             member->node.config.key_step != sim->ops->key_step ||
                             member->node.config.level != wanted_level(sim, i) ||
                             member->node.config.counters_max != wanted_counters(sim, i) ||
                             memcmp(member->node.config.weights, sim->ops->weights, sizeof(sim->ops->weights)) != 0;
        if (!member->is_held && (member->needs_restart || has_old_files)) {
            stop_nodes(sim, (struct hr_sim_place){HR_SIM_PLACE_NODE, i}, RESTART);
            return true;
        }
    }
    return false;
}

/* A new node waits if its region has other quotas. The operator corrects an old file. In a rollout, the file is copied
 * into the node's data folder as the accepted one. */
static void answer_waiting_node(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    bool had_other = false;
    for (enum hr_edit edit = HR_EDIT_LOWER; edit < HR_EDIT_COUNT; edit++) {
        had_other |= hr_sim_had_edit(sim, member->region, edit, sim->at - ROLLED_BACK_NS);
    }
    hr_checker_note(sim->checker, HR_CHECK_HEALS, had_other, sim->at, "%s waits although its region has its limits",
                    member->name);
    member->is_refused = find_action(sim, HR_STRIKE_LIMITS_MISSING, node) != NULL;
    member->has_copy = !member->is_refused;
    hr_sim_crash(sim, node);
    set_file(sim, node, wanted_file(sim, node));
    hr_sim_apply_faults(sim);
}

/* A node whose file contradicts its region exits, and the operator starts it afresh with the right one. */
static void watch_nodes(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        if (member->is_held || !hr_sim_takes_calls(member)) {
            continue;
        }
        if (member->node.config.counters_max != sim->ops->counters_max) {
            hr_sim_check_room(sim, member);
        }
        bool has_conflict = hr_placement_check_conflict(member->node.core) != NULL;
        hr_checker_note(sim->checker, HR_CHECK_HEALS, !has_conflict || member->is_unchecked, sim->at,
                        "%s refuses its region's limits file", member->name);
        if (member->is_unchecked && (has_conflict || !hr_sim_starts_resharded(sim, member))) {
            member->is_refused = true;
            hr_sim_crash(sim, i);
            hr_sim_wipe(sim, i);
            hr_sim_apply_faults(sim);
        } else if (!member->is_unchecked && hr_core_wait_reason(member->node.core) == HR_WAIT_LIMITS) {
            answer_waiting_node(sim, i);
        } else {
            member->has_copy |= !member->is_unchecked && takes_commands(sim, member);
        }
    }
}

/* The last node of a region that is short of memory stops until the action ends. */
static bool begin_outage(struct hr_sim *sim)
{
    for (uint32_t i = sim->options->shape.nodes - 1; i < sim->node_count; i += sim->options->shape.nodes) {
        if (!sim->members[i].is_held && find_action(sim, HR_STRIKE_SHORT_MEMORY, i) != NULL) {
            stop_nodes(sim, (struct hr_sim_place){HR_SIM_PLACE_NODE, i}, OUTAGE);
            return true;
        }
    }
    return false;
}

/* --- regions --- */

static void set_weight(struct hr_sim *sim, uint32_t region, uint32_t weight)
{
    sim->ops->weights[region] = sim->loose.condition.weights[region] = weight;
    sim->ops->needs_adoption = true;
}

/* Takes the next step of adding a region or changing its weight. False if there is none. */
static bool add_region(struct hr_sim *sim, uint32_t index, uint32_t weight)
{
    struct hr_sim_operator *ops = sim->ops;
    struct region *region = &ops->regions[index];
    if (ops->weights[index] == HR_SIM_ABSENT) {
        ops->weights[index] = 0;
    } else if (!region->runs) {
        region->runs = true;
        start_nodes(sim, (struct hr_sim_place){HR_SIM_PLACE_REGION, index});
    } else if (ops->weights[index] != weight) {
        set_weight(sim, index, weight);
    } else if (!region->has_traffic) {
        region->has_traffic = true;
    } else {
        return false;
    }
    return true;
}

/* Likewise for retiring one. The last region stays. */
static bool retire_region(struct hr_sim *sim, uint32_t index)
{
    struct hr_sim_operator *ops = sim->ops;
    struct region *region = &ops->regions[index];
    if (ops->weights[index] == HR_SIM_ABSENT || is_only_one_with_traffic(sim, index)) {
        return false;
    }
    if (region->has_traffic) {
        region->has_traffic = false;
        region->drained_at = sim->at;
    } else if (ops->weights[index] > 0 && !region->is_lost) {
        set_weight(sim, index, 0);
    } else if (!region->runs) {
        ops->weights[index] = HR_SIM_ABSENT;
    } else if (sim->at - region->drained_at >= DRAINED_NS) {
        region->runs = false;
        stop_nodes(sim, (struct hr_sim_place){HR_SIM_PLACE_REGION, index}, STOP);
    }
    return true;
}

static void lose_region(struct hr_sim *sim, uint32_t index)
{
    struct hr_sim_operator *ops = sim->ops;
    uint32_t nodes = sim->options->shape.nodes, sum = 0;
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        sum += ops->weights[i] == HR_SIM_ABSENT ? 0 : ops->weights[i];
    }
    hr_sim_note_regions(sim);
    ops->regions[index].is_lost = true;
    ops->regions[index].runs = ops->regions[index].has_traffic = false;
    for (uint32_t i = index * nodes; i < (index + 1) * nodes; i++) {
        sim->members[i].is_held = true;
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            hr_sim_crash(sim, i);
        }
    }
    hr_sim_forget_map_entries(sim, (struct hr_sim_place){HR_SIM_PLACE_REGION, index});
    hr_bounds_lose_region(sim->bounds, index);
    for (uint32_t i = 0; i < sim->universe->counter_count; i++) {
        if (hr_limit_is_loose(&sim->universe->limits->limits[sim->universe->counter_limits[i]])) {
            hr_ledger_restart_counter(sim->ledger.book, i, HR_EXCUSE_LOST_REGION);
        }
    }
    if (sim->balance != NULL) {
        const bool is_first_fault = sim->schedule->count == 1 || sim->schedule->all[1].from > sim->at;
        hr_balance_lose_region(sim->balance, index, (uint32_t)((uint64_t)ops->weights[index] * HR_PPM / sum),
                               is_first_fault ? sim->at : 0);
    }
}

/* The first node of a place that can take a command, or NULL. */
static struct hr_sim_member *find_console(const struct hr_sim *sim, struct hr_sim_place place)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (hr_sim_place_holds(place, sim->options->shape, i) && takes_commands(sim, &sim->members[i])) {
            return &sim->members[i];
        }
    }
    return NULL;
}

/* Takes the next step of a restore. The region has no traffic meanwhile, so the backup has all of its counts. */
static bool restore_region(struct hr_sim *sim, uint32_t index)
{
    struct region *region = &sim->ops->regions[index];
    const struct hr_sim_place place = {HR_SIM_PLACE_REGION, index};
    switch (region->restore) {
    case NO_RESTORE:
        return false;
    case DRAIN:
        if (!region->has_traffic || is_only_one_with_traffic(sim, index)) {
            region->restore = NO_RESTORE;
            return false;
        }
        region->has_traffic = false;
        region->drained_at = sim->at;
        break;
    case BACK_UP:
        if (sim->at - region->drained_at < DRAINED_NS) {
            return true;
        }
        hr_sim_backup_begin(&sim->ops->backup, HR_BACKUP_READ);
        wait_for(sim, BACKUP, place);
        break;
    case WIPE:
        for (uint32_t i = 0; i < sim->node_count; i++) {
            sim->members[i].needs_wipe |= sim->members[i].region == index;
        }
        if (sim->balance != NULL) {
            hr_balance_forfeit(sim->balance);
        }
        region->runs = false;
        stop_nodes(sim, place, STOP);
        break;
    case START:
        region->runs = true;
        start_nodes(sim, place);
        break;
    case MERGE:
        hr_sim_backup_begin(&sim->ops->backup, HR_BACKUP_RESTORE);
        wait_for(sim, RESTORE, place);
        break;
    }
    region->restore = region->restore == MERGE ? NO_RESTORE : region->restore + 1;
    return true;
}

/* A region is lost between two procedures, and declared so when the action ends. False if there is nothing to do. */
static bool handle_loss(struct hr_sim *sim, uint32_t index)
{
    struct region *region = &sim->ops->regions[index];
    struct hr_sim_member *console = find_console(sim, EVERYWHERE);
    bool lasts = find_action(sim, HR_STRIKE_LOSE_REGION, index * sim->options->shape.nodes) != NULL;
    if (lasts && region->has_traffic && !is_only_one_with_traffic(sim, index)) {
        lose_region(sim, index);
    }
    if (!region->is_lost || region->is_declared_lost) {
        return false;
    }
    sim->apart_at = sim->at;
    if (!lasts && console != NULL) {
        const struct hr_now now = hr_sim_now(sim, console);
        enum hr_err err = hr_core_remove_region(console->node.core, hr_span_of(hr_sim_region_name(index)), now);
        if (err != HR_E_NOT_FOUND) { /* without global limits, nodes name no regions */
            sim->err = err;
        }
        hr_sim_turn(sim, (uint32_t)(console - sim->members), now);
        region->is_declared_lost = sim->ops->needs_adoption = true;
    }
    return true;
}

/* A restore that has begun comes first. Regions are added before any is retired or restored. */
static bool change_regions(struct hr_sim *sim)
{
    uint32_t count = sim->options->shape.regions;
    bool has_step = false;
    for (uint32_t i = 0; i < count && !has_step; i++) {
        has_step = sim->ops->regions[i].restore > DRAIN && restore_region(sim, i);
    }
    for (uint32_t i = 0; i < count && !has_step; i++) {
        has_step = sim->ops->regions[i].is_lost && (handle_loss(sim, i) || retire_region(sim, i));
    }
    for (uint32_t i = 0; i < count && !has_step; i++) {
        has_step = wanted_weight(sim, i) != HR_SIM_ABSENT && add_region(sim, i, wanted_weight(sim, i));
    }
    for (uint32_t i = 0; i < count && !has_step; i++) {
        has_step = wanted_weight(sim, i) == HR_SIM_ABSENT ? retire_region(sim, i)
                                                          : handle_loss(sim, i) || restore_region(sim, i);
    }
    return has_step;
}

/* --- a lost majority --- */

/* True if nothing else has happened in the region, so that the lost nodes cannot have gone on without the others. */
static bool is_first_fault(const struct hr_sim *sim, const struct hr_striking *fault, uint32_t region)
{
    bool is = true;
    for (const struct hr_striking *other = sim->schedule->all; other < sim->schedule->all + sim->schedule->count;
         other++) {
        is &= other == fault || other->from > fault->from ||
              !(hr_strike_is_procedure(other->strike) || hr_sim_strikes_region(sim, other, region));
    }
    return is;
}

/* The command states that all nodes out of the survivor's reach are stopped, so it waits until that is true. */
static void recover_at(struct hr_sim *sim, struct hr_sim_member *survivor, bool keeps_shares)
{
    const struct hr_now now = hr_sim_now(sim, survivor);
    for (const struct hr_sim_member *other = sim->members; other < sim->members + sim->node_count; other++) {
        if (other == survivor || other->region != survivor->region || !hr_sim_node_is_up(&other->node)) {
            continue;
        }
        const struct hr_members *members = hr_core_members(other->node.core);
        if (!hr_ownership_is_in_contact(hr_core_ownership(survivor->node.core), members->all[members->self].id,
                                        2 * TURN_NS, now.steady)) {
            return;
        }
    }
    if (hr_core_recover(survivor->node.core, keeps_shares, now).verdict == HR_FORCE_OK) {
        hr_sim_turn(sim, (uint32_t)(survivor - sim->members), now);
        hr_sim_note_regions(sim);
    }
}

/* Tries `region recover` in each second until the new nodes start. */
void hr_sim_operator_recover(struct hr_sim *sim, uint32_t fault)
{
    const struct hr_striking *striking = &sim->schedule->all[fault];
    bool is_due = false;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        is_due |= sim->at < hr_striking_returns_at(striking, sim->options->shape, sim->options->seed, i);
    }
    for (uint32_t i = 0; i < sim->node_count && is_due; i++) {
        struct hr_sim_member *member = &sim->members[i];
        if (hr_sim_place_holds(striking->places[0], sim->options->shape, i) && hr_sim_takes_calls(member)) {
            recover_at(sim, member, sim->options->seed % 4 == 0 && is_first_fault(sim, striking, member->region));
        }
    }
    if (is_due) {
        hr_sim_put(sim, sim->at + HR_NS_PER_S, HR_SIM_RECOVER, 0, fault);
    }
}

/* --- turns --- */

static bool has_adopted(const struct hr_sim *sim, struct hr_sim_place place)
{
    const struct hr_sim_member *console = find_console(sim, place);
    struct hr_cap_status status = {.is_adopted = console != NULL};
    if (console != NULL && hr_core_caps(console->node.core) != NULL) {
        hr_cap_keeper_status(hr_core_caps(console->node.core), hr_sim_now(sim, console).steady, &status);
    }
    return status.is_adopted;
}

static bool is_wait_over(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops;
    if (ops->waits_for == BACKUP || ops->waits_for == RESTORE) {
        struct hr_sim_member *console = find_console(sim, ops->waits_at);
        return console != NULL && hr_sim_backup_turn(sim, &ops->backup, console);
    }
    if (ops->waits_for == ADOPTION) {
        return has_adopted(sim, EVERYWHERE);
    }
    bool is_over = ops->waits_for != OUTAGE || find_action(sim, HR_STRIKE_SHORT_MEMORY, ops->waits_at.index) == NULL;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        if (hr_sim_place_holds(ops->waits_at, sim->options->shape, i)) {
            is_over &= ops->waits_for == READY ? hr_sim_node_is_ready(&member->node, hr_sim_now(sim, member))
                                               : !hr_sim_node_is_up(&member->node);
        }
    }
    return is_over;
}

static bool has_faults(const struct hr_sim *sim)
{
    bool has = false;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        has |= !hr_strike_is_procedure(active_at(sim, i)->strike);
    }
    return has;
}

/* Faults, late seeds and files that differ are reasons for a step to take long. */
static void check_patience(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops;
    char place[HR_SIM_PLACE_BYTES_MAX];
    bool has_reason = ops->waits_for == OUTAGE || has_faults(sim);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        has_reason |= member->is_isolated ||
                      (ops->waits_for == ADOPTION && !member->is_held && edits_of(member) != 1U << HR_EDIT_NONE);
    }
    if (hr_checker_waive(sim->checker, hr_excuse_if(has_reason, HR_EXCUSE_UNSETTLED))) {
        ops->waits_since = sim->at;
    }
    hr_sim_place_print(ops->waits_at, sim->options->shape, place);
    hr_checker_note(sim->checker, HR_CHECK_HEALS, sim->at - ops->waits_since <= PATIENCE_NS, sim->at,
                    "%s %s after %" PRId64 " s", ops->waits_for == ADOPTION ? "the cluster" : place,
                    wait_texts[ops->waits_for], PATIENCE_NS / HR_NS_PER_S);
}

/* False if there is nothing to do. */
static bool take_step(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops;
    if (ops->waits_for != NOTHING && !is_wait_over(sim)) {
        check_patience(sim);
        if (ops->waits_for == ADOPTION) { /* it may wait for a rollback that takes a restart */
            (void)restart_one(sim);
        }
        return true;
    }
    if (ops->waits_for == RESTART || ops->waits_for == OUTAGE) {
        start_nodes(sim, ops->waits_at);
        return true;
    }
    if (ops->waits_for != NOTHING) {
        ops->needs_adoption &= ops->waits_for != ADOPTION;
        wait_for(sim, NOTHING, ops->waits_at);
    }
    if (restart_one(sim)) {
        return true;
    }
    if (ops->needs_adoption) {
        wait_for(sim, ADOPTION, ops->waits_at);
        return true;
    }
    if (ops->key_step < ops->last_key_step) {
        ops->key_step++;
        return true;
    }
    return change_regions(sim) || begin_outage(sim);
}

static void end_isolation(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (sim->members[i].is_isolated && find_action(sim, HR_STRIKE_LATE_SEEDS, i) == NULL) {
            sim->members[i].is_isolated = false;
            sim->members[i].reconnected_at = sim->at;
            hr_sim_apply_faults(sim);
        }
    }
}

static bool has_equal_weights(const struct hr_sim *sim)
{
    bool has = !sim->ops->needs_adoption;
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        has &= sim->ops->weights[i] == 1;
    }
    return has;
}

/* A region gets a larger share only when all others have agreed. A fault, or a lost region that has not been declared
 * so, prolongs a change that was not adopted before. */
static void watch_shares(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops;
    bool differ = !has_equal_weights(sim) || has_wrong_files(sim), is_open = differ, is_held_up = has_faults(sim);
    for (uint32_t i = 0; i < sim->options->shape.regions && ops->has_open_change; i++) {
        is_open |= ops->regions[i].runs && !has_adopted(sim, (struct hr_sim_place){HR_SIM_PLACE_REGION, i});
        is_held_up |= ops->regions[i].is_lost && !ops->regions[i].is_declared_lost;
    }
    ops->has_open_change = is_open;
    if (differ || (is_open && is_held_up)) {
        hr_ledger_change_shares(sim->ledger.book, sim->at);
    }
}

/* The counts of a deleted limit restart, on each node when the delete arrives. */
static void forget_deleted(struct hr_sim *sim)
{
    bool has_deleted = false;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        has_deleted |= (sim->members[i].overruled >> HR_EDIT_DROP & 1) != 0 && !sim->members[i].is_held;
    }
    for (uint32_t i = 0; i < sim->universe->counter_count && has_deleted; i++) {
        if (hr_edit_changes(HR_EDIT_DROP, &sim->universe->limits->limits[sim->universe->counter_limits[i]])) {
            hr_bounds_restart_counter(sim->bounds, i);
            hr_ledger_restart_counter(sim->ledger.book, i, HR_EXCUSE_DELETED);
        }
    }
    sim->loose.condition.may_lose_all |= has_deleted;
    if (has_deleted && sim->balance != NULL) {
        hr_balance_restart(sim->balance);
    }
}

static void watch_loans(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count && sim->balance != NULL && sim->quota_ids == NULL; i++) {
        if (takes_commands(sim, &sim->members[i]) && edits_of(&sim->members[i]) == 1U << HR_EDIT_NONE) {
            hr_sim_identify_quotas(sim, &sim->members[i]);
        }
    }
    for (uint32_t i = 0; i < sim->options->shape.regions && sim->balance != NULL && sim->quota_ids != NULL; i++) {
        if (sim->ops->regions[i].is_lost) {
            hr_sim_note_loans(sim, i);
        }
    }
}

/* A region lacks room from the start of `small-pools` until its last node has its usual pool again. */
static void watch_pools(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        hr_ns *until = &sim->ops->regions[member->region].lacks_room_until;
        const bool is_back = member->node.config.counters_max == sim->ops->counters_max && !has_faults(sim);
        if (find_action(sim, HR_STRIKE_SMALL_POOLS, i) != NULL || (sim->at < *until && !is_back)) {
            *until = sim->at + MERGED_NS;
        }
    }
}

static void count_used_counters(struct hr_sim *sim)
{
    const struct hr_key_space *space = sim->universe;
    bool *is_used = calloc(space->counter_count + 1, sizeof(*is_used));
    if (is_used == NULL) {
        sim->err = HR_E_MEMORY;
        return;
    }
    sim->ops->counters_used = 0;
    for (uint32_t i = 0; i < space->shape_count; i++) {
        for (uint32_t k = 0; k < space->shapes[i].touch_count && sim->ledger.was_asked[i]; k++) {
            const uint32_t counter = space->shapes[i].touches[k].counter;
            sim->ops->counters_used += !is_used[counter];
            is_used[counter] = true;
        }
    }
    free(is_used);
}

void hr_sim_operator_turn(struct hr_sim *sim)
{
    hr_sim_check_sides(sim);
    end_isolation(sim);
    watch_pools(sim);
    watch_nodes(sim);
    bool has_reloaded = reload_one(sim) || overrule_one(sim);
    forget_deleted(sim);
    sim->ops->is_done = !take_step(sim) && !has_reloaded;
    if (!sim->ops->is_done || has_wrong_files(sim)) {
        sim->struck_at = sim->loose.disturbed_at = sim->at;
    }
    watch_shares(sim);
    watch_loans(sim);
    hr_sim_put(sim, sim->at + TURN_NS, HR_SIM_OPERATOR, 0, 0);
}

void hr_sim_operator_begin(struct hr_sim *sim, const struct hr_striking *action)
{
    enum hr_sim_fault_kind strike = action->strike;
    bool wipes = strike == HR_STRIKE_WIPE || strike == HR_STRIKE_LATE_SEEDS || strike == HR_STRIKE_WIPE_RESHARD;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        if (!hr_sim_place_holds(action->places[0], sim->options->shape, i) || member->is_held) {
            continue;
        }
        member->needs_restart |= wipes || strike == HR_STRIKE_RESTART || strike == HR_STRIKE_RESHARD;
        member->needs_wipe |= wipes;
        member->is_refused &=
            strike != HR_STRIKE_LIMITS_MISSING && find_action(sim, HR_STRIKE_LIMITS_MISSING, i) != NULL;
        if (strike == HR_STRIKE_RESHARD && takes_commands(sim, member) && !has_wrong_files(sim)) {
            hr_sim_limits_reload(sim, member, HR_EDIT_RESHARD);
        }
    }
    if (strike == HR_STRIKE_SMALL_POOLS) {
        count_used_counters(sim);
    }
    sim->ops->last_key_step += strike == HR_STRIKE_ROTATE_KEY ? 3 : 0;
    if (strike == HR_STRIKE_RESTORE && sim->ops->regions[action->places[0].index].restore == NO_RESTORE) {
        sim->ops->regions[action->places[0].index].restore = DRAIN;
    }
}

/* --- setup --- */

static void leave_out_new_regions(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops;
    for (uint32_t i = 0; i < sim->schedule->count && sim->schedule->all[i].from == 0; i++) {
        const struct hr_striking *action = &sim->schedule->all[i];
        uint32_t region = action->places[0].index;
        if (action->strike == HR_STRIKE_RETIRE && !is_only_one_with_traffic(sim, region)) {
            ops->regions[region].runs = ops->regions[region].has_traffic = false;
            ops->weights[region] = HR_SIM_ABSENT;
        }
    }
    for (struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        member->is_held = !ops->regions[member->region].runs;
        memcpy(member->node.config.weights, ops->weights, sizeof(ops->weights));
    }
}

static void set_first_levels(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->schedule->count && sim->schedule->all[i].from == 0; i++) {
        const struct hr_striking *action = &sim->schedule->all[i];
        for (uint32_t node = 0; node < sim->node_count && action->strike == HR_STRIKE_DOWNGRADE; node++) {
            if (hr_sim_place_holds(action->places[0], sim->options->shape, node)) {
                sim->members[node].node.config.level = OLD_LEVEL;
            }
        }
    }
}

enum hr_err hr_sim_operator_init(struct hr_sim *sim)
{
    struct hr_sim_operator *ops = sim->ops = calloc(1, sizeof(*ops));
    enum hr_err err = ops == NULL ? HR_E_MEMORY : HR_OK;
    for (enum hr_edit edit = 0; edit < HR_EDIT_COUNT && err == HR_OK; edit++) {
        err = hr_edited_limits_init(&sim->files[edit], sim->options->limits, edit);
    }
    if (err != HR_OK) {
        return err;
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        ops->weights[i] = 1;
        ops->regions[i].runs = ops->regions[i].has_traffic = true;
        for (enum hr_edit edit = 0; edit < HR_EDIT_COUNT; edit++) {
            ops->regions[i].had_edit_at[edit] = INT64_MIN;
        }
    }
    ops->counters_max = sim->members[0].node.config.counters_max;
    leave_out_new_regions(sim);
    set_first_levels(sim);
    hr_sim_put(sim, TURN_NS, HR_SIM_OPERATOR, 0, 0);
    return sim->options->has_operator ? hr_sim_balance_init(sim) : HR_OK;
}

void hr_sim_operator_deinit(struct hr_sim *sim)
{
    for (enum hr_edit edit = 0; edit < HR_EDIT_COUNT; edit++) {
        hr_edited_limits_deinit(&sim->files[edit]);
    }
    if (sim->ops != NULL) {
        free(sim->ops->backup.records);
    }
    free(sim->ops);
    hr_balance_free(sim->balance);
    free(sim->quota_ids);
}
