/* Tells the ledger (chaos/check/ledger.h) of the calls, and of what the faults do to the cluster. */
#include "chaos/sim/judges/sim_ledger.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/sim/judges/sim_steps.h"
#include "chaos/sim/judges/sim_stored.h"
#include "chaos/sim/judges/sim_watch.h"
#include "chaos/sim/state/sim_procedures.h"
#include "chaos/sim/state/sim_query.h"
#include "chaos/sim/state/sim_struck.h"
#include "limiter/memory/estimates.h"
#include "region/view/succession.h"

#define RECOVERS_NS (12 * HR_NS_PER_S) /* as long as loose.h allows for an outage */

#define COPIED_NS (500 * HR_NS_PER_MS) /* beyond two flushes: the pause after a failed write, and a heartbeat */

#define WATCHED_AGAIN_NS HR_NS_PER_S /* at the latest */

#define GIVEN_UP_S 3600 /* an absent node is, after this time (docs/internals/bounds.md#usage) */

/* A lower number changes no count. */
static bool may_lack(void *user, const struct hr_bounds_query *query, const struct hr_limit *limit)
{
    const struct hr_sim *sim = user;
    bool may = hr_sim_had_small_pools(sim, query);
    for (enum hr_edit edit = HR_EDIT_DROP; edit < HR_EDIT_COUNT && sim->ops != NULL; edit++) {
        may |= hr_edit_changes(edit, limit) && hr_sim_had_edit(sim, query->region, edit, query->sent);
    }
    return may;
}

enum hr_err hr_sim_ledger_init(struct hr_sim *sim)
{
    struct hr_sim_ledger *ledger = &sim->ledger;
    const hr_ns epoch = hr_sim_epoch(sim);
    ledger->book = hr_ledger_new(&(struct hr_ledger_config){
        sim->universe, sim->checker, sim->options->shape.regions, sim->bounds == NULL, epoch, sim->options->lasts_ns,
        may_lack, sim, sim->options->flush_interval_ns, sim->node_count * sim->options->workers});
    ledger->maps = calloc(sim->node_count, sizeof(*ledger->maps));
    ledger->transits = calloc(sim->options->shape.regions, sizeof(*ledger->transits));
    ledger->was_asked = calloc(sim->universe->shape_count + 1, sizeof(bool));
    ledger->is_audited = calloc(sim->universe->counter_count + 1, sizeof(bool));
    ledger->billed_in = calloc(sim->universe->counter_count + 1, sizeof(*ledger->billed_in));
    if (ledger->book == NULL || ledger->billed_in == NULL || ledger->maps == NULL || ledger->was_asked == NULL ||
        ledger->is_audited == NULL || ledger->transits == NULL) {
        return HR_E_MEMORY;
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_now now = hr_sim_now(sim, &sim->members[i]);
        ledger->clocks.steady_error = hr_max(ledger->clocks.steady_error, imaxabs(now.steady - epoch));
        ledger->clocks.wall_error = hr_max(ledger->clocks.wall_error, imaxabs(now.wall.ns - epoch));
    }
    if (ledger->clocks.wall_error > 0 && sim->options->shape.nodes > 1) { /* a region's time may lag all its clocks */
        ledger->clocks.wall_error += HR_WALLS_APART_NS;
    }
    hr_ledger_set_clocks(ledger->book, &ledger->clocks, 0);
    return HR_OK;
}

void hr_sim_ledger_deinit(struct hr_sim *sim)
{
    hr_ledger_free(sim->ledger.book);
    free(sim->ledger.maps);
    free(sim->ledger.transits);
    free(sim->ledger.was_asked);
    free(sim->ledger.is_audited);
    free(sim->ledger.billed_in);
}

/* --- marks --- */

static void add_node_marks(struct hr_sim *sim, uint32_t node, struct hr_ledger_marks *marks)
{
    const struct hr_sim_member *member = &sim->members[node];
    struct hr_ownership_counts counts = {0};
    if (sim->bounds != NULL && hr_sim_node_is_up(&member->node)) {
        const struct hr_ownership *ownership = hr_core_ownership(member->node.core);
        uint64_t id = hr_ownership_cluster_id(ownership), *last = &sim->ledger.maps[node].cluster_id;
        counts = hr_ownership_counts(ownership, 0);
        sim->ledger.foundings[member->region] += id != 0 && *last != 0 && id != *last;
        if (id != 0) {
            *last = id;
        }
        sim->ledger.maps[node].is_wiped &= id == 0;
        if (sim->ledger.has_lost_majority[member->region] && hr_map_timeline(counts.version) > 0) {
            hr_ledger_forfeit_shares(sim->ledger.book, member->region);
        }
    }
    const uint64_t moves[] = {marks->moves,       counts.version,    counts.taken,
                              member->node.boots, member->file.edit, member->overruled};
    marks->moves = hr_plain_hash(moves, sizeof(moves), 0);
    marks->crashes += member->crashes;
    marks->failovers += member->crashes + member->inherited + counts.inherited;
    marks->uncopied += member->uncopied + counts.uncopied;
    marks->wipes += member->wipes;
}

/* After all of a region's nodes were down or leaving, those that return first go on without the others' stores: that is
 * a failover. */
static void note_reboot(struct hr_sim *sim, uint32_t region)
{
    struct hr_sim_reboot *reboot = &sim->ledger.reboots[region];
    uint32_t nodes = sim->options->shape.nodes, up = 0;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        up += hr_sim_node_is_up(&sim->members[i].node) && sim->members[i].stop == HR_SIM_SERVING;
    }
    if (up == 0) {
        reboot->down_at = sim->at;
    }
    reboot->is_on = (reboot->is_on || (up == 0 && sim->at > 0)) && up < nodes;
    sim->ledger.conditions[region].is_stopped = reboot->is_on && nodes > 1;
    reboot->failovers += reboot->is_on && up > 0 && sim->at > reboot->down_at;
}

/* True if the node can go on without a running member of its region, as one node of two can. Only its store tells
 * whether it has done so, and has spent the region's shares. */
static bool is_majority_alone(const struct hr_sim *sim, uint32_t node)
{
    const struct hr_sim_node *own = &sim->members[node].node;
    const uint64_t id = hr_member_id(hr_span_of(own->config.region), hr_span_of(own->config.name));
    bool is_majority = false;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (i != node && hr_sim_node_is_up(&sim->members[i].node)) {
            const struct hr_partition_map *map = hr_ownership_map(hr_core_ownership(sim->members[i].node.core));
            const uint8_t at = hr_partition_map_find(map, id);
            is_majority |= at != HR_NODE_NONE && hr_partition_map_is_majority(map, hr_node_bit(at), 0);
        }
    }
    return is_majority;
}

/* When the last store of the only running region is gone, nothing is left that could mark its figures. */
void hr_sim_ledger_wipe(struct hr_sim *sim, uint32_t node)
{
    if (sim->ledger.book == NULL) {
        return;
    }
    const uint32_t region = sim->members[node].region;
    bool is_known = hr_sim_is_restoring(sim, region);
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        is_known |= i != region && (hr_sim_region_runs(sim, i) || hr_sim_is_restoring(sim, i));
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        is_known |= i != node && !sim->ledger.maps[i].is_wiped &&
                    sim->ledger.maps[i].cluster_id == sim->ledger.maps[node].cluster_id;
    }
    if (!is_known && !sim->ledger.maps[node].is_wiped) {
        hr_ledger_lose_region(sim->ledger.book, region);
        hr_ledger_lose_region(sim->ledger.book, sim->options->shape.regions); /* the loose caps */
    }
    sim->ledger.maps[node].is_wiped = true;
    sim->ledger.has_lost_majority[region] |= is_majority_alone(sim, node);
    bool has_any_store = false; /* a region that runs may not have been founded again yet */
    for (uint32_t i = 0; i < sim->node_count; i++) {
        has_any_store |= !sim->ledger.maps[i].is_wiped || hr_sim_is_restoring(sim, sim->members[i].region);
    }
    for (uint32_t i = 0; !has_any_store && i <= sim->options->shape.regions; i++) {
        hr_ledger_lose_region(sim->ledger.book, i);
    }
}

static const struct hr_estimates *estimates_of(const struct hr_sim_member *member)
{
    return hr_limiter_estimates(hr_shard_limiter(hr_core_shard(member->node.core)));
}

static uint32_t last_boot_of(const struct hr_sim_member *member)
{
    const struct hr_estimates *estimates = estimates_of(member);
    return hr_estimates_last_boot(estimates, estimates->member);
}

/* True if the node's partitions began a move later than in the map after its stored one. It cannot tell then whether
 * they have been elsewhere meanwhile (hr_holdings_has_missed). */
static bool has_missed_move(const struct hr_sim *sim, uint32_t node)
{
    const struct hr_partition_map *stored = hr_ownership_map(hr_core_ownership(sim->members[node].node.core));
    return stored->cluster_id != 0 && sim->ledger.maps[node].last_epoch > (uint32_t)stored->version + 1;
}

/* A store that has not recorded the run or a move before a crash looks like an older copy of itself, and counts as
 * lost. */
void hr_sim_ledger_begin_boot(struct hr_sim *sim, uint32_t node)
{
    const struct hr_sim_member *member = &sim->members[node];
    if (sim->ledger.book != NULL && sim->bounds != NULL && member->has_crashed) {
        const uint32_t stored = last_boot_of(member);
        sim->ledger.conditions[member->region].has_loss_cause |=
            (stored != 0 && stored < sim->ledger.maps[node].last_boot) || has_missed_move(sim, node);
    }
}

void hr_sim_ledger_end_boot(struct hr_sim *sim, uint32_t node)
{
    if (sim->ledger.book == NULL) {
        return;
    }
    sim->ledger.maps[node].last_boot = last_boot_of(&sim->members[node]);
    const struct hr_ownership *ownership = hr_core_ownership(sim->members[node].node.core);
    const struct hr_partition_map *map = hr_ownership_map(ownership);
    const struct hr_sim_node *own = &sim->members[node].node;
    const uint8_t self =
        hr_partition_map_find(map, hr_member_id(hr_span_of(own->config.region), hr_span_of(own->config.name)));
    struct hr_sim_transit *transit = &sim->ledger.transits[sim->members[node].region];
    /* A store that refuses writes may lack whole partitions, and then counts as lost. */
    sim->ledger.conditions[sim->members[node].region].has_loss_cause |=
        !hr_sim_disk_is_writable(&sim->members[node].disk.state);
    uint32_t *last_epoch = &sim->ledger.maps[node].last_epoch;
    *last_epoch = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS && self != HR_NODE_NONE; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        if (hr_assignment_first_holder(assignment) == self) {
            *last_epoch = hr_max(*last_epoch, assignment->epoch);
        }
        if (assignment->source == self && hr_assignment_is_moving(assignment) && assignment->mode == HR_SOURCE_HOLDS &&
            !hr_ownership_succession(ownership, p)->is_pinned) {
            transit->count += transit->epochs[p] == 0;
            transit->epochs[p] = assignment->epoch;
        }
    }
}

/* If such a partition never reaches its owner, and is taken over without a copy, no store can tell who held it last.
 * Its share stays forfeited (docs/internals/adr/0061). */
static void watch_transit(struct hr_sim *sim, uint32_t region)
{
    struct hr_sim_transit *transit = &sim->ledger.transits[region];
    const uint64_t uncopied = sim->ledger.conditions[region].marks.uncopied;
    const uint32_t nodes = sim->options->shape.nodes;
    bool is_taken_over = false;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        const struct hr_sim_node *node = &sim->members[i].node;
        for (uint32_t p = 0; p < HR_PARTITIONS && transit->count > 0 && hr_sim_node_is_up(node); p++) {
            const struct hr_ownership *ownership = hr_core_ownership(node->core);
            if (transit->epochs[p] != 0 && hr_ownership_holding(ownership, p) != HR_HOLDING_NOT) {
                is_taken_over |= hr_ownership_succession(ownership, p)->own_since > transit->epochs[p];
                transit->epochs[p] = 0;
                transit->count--;
            }
        }
    }
    if (is_taken_over && uncopied != transit->uncopied) {
        transit->was_lost = true;
        hr_ledger_forfeit_shares(sim->ledger.book, region);
    }
    transit->uncopied = uncopied;
}

/* A region that is founded again has lost its stores. */
static void update_marks(struct hr_sim *sim, uint32_t region)
{
    struct hr_ledger_marks *marks = &sim->ledger.conditions[region].marks, now = {0};
    for (uint32_t i = 0; i < sim->options->shape.nodes; i++) {
        add_node_marks(sim, region * sim->options->shape.nodes + i, &now);
    }
    uint64_t wipes = now.wipes + sim->ledger.foundings[region] - sim->ledger.wipes[region];
    sim->ledger.wipes[region] += wipes;
    note_reboot(sim, region);
    now.failovers += sim->ledger.reboots[region].failovers;
    now.uncopied += sim->ledger.foundings[region];
    now.wipes = marks->wipes + (hr_sim_is_restoring(sim, region) ? 0 : wipes);
    now.restores = marks->restores + (hr_sim_is_restoring(sim, region) ? wipes : 0);
    *marks = now;
}

/* Loose caps depend on all regions. */
static void update(struct hr_sim *sim, uint32_t region)
{
    uint32_t regions = sim->options->shape.regions;
    struct hr_ledger_condition *conditions = sim->ledger.conditions;
    struct hr_ledger_marks all = {0};
    for (uint32_t i = 0; i < regions; i++) {
        if (i == region || sim->loose.checker != NULL) {
            update_marks(sim, i);
            hr_ledger_update(sim->ledger.book, i, &conditions[i], sim->at);
        }
        const struct hr_ledger_marks *one = &conditions[i].marks;
        all = (struct hr_ledger_marks){all.moves + one->moves,       all.failovers + one->failovers,
                                       all.uncopied + one->uncopied, all.wipes + one->wipes,
                                       all.restores + one->restores, all.crashes + one->crashes};
    }
    if (sim->loose.checker != NULL) {
        conditions[regions].marks = all;
        hr_ledger_update(sim->ledger.book, regions, &conditions[regions], sim->at);
    }
}

/* --- faults --- */

enum hr_ledger_trouble hr_sim_trouble_of(enum hr_sim_fault_kind strike)
{
    if (hr_strike_is_procedure(strike) || strike == HR_STRIKE_SLOW || strike == HR_STRIKE_STEP_WALL ||
        strike == HR_STRIKE_DRIFT || strike == HR_STRIKE_TWICE) {
        return HR_LEDGER_CALM;
    }
    if (strike == HR_STRIKE_STOP || strike == HR_STRIKE_REBOOT) {
        return HR_LEDGER_STOPS;
    }
    const bool stalls = strike == HR_STRIKE_PAUSE || strike == HR_STRIKE_OVERLOAD;
    return stalls || hr_strike_is_of_links(strike) ? HR_LEDGER_DELAYS : HR_LEDGER_LOSSES;
}

static bool holds_messages(enum hr_sim_fault_kind strike)
{
    return hr_sim_trouble_of(strike) == HR_LEDGER_DELAYS && strike != HR_STRIKE_CUT && strike != HR_STRIKE_CUT_ONE_WAY;
}

/* The ledger learns of lost and restored stores from its marks. */
static bool causes_loss(enum hr_sim_fault_kind strike)
{
    return strike == HR_STRIKE_SHORT_MEMORY || strike == HR_STRIKE_SMALL_POOLS || strike == HR_STRIKE_RETIRE ||
           strike == HR_STRIKE_LOSE_REGION;
}

/* True if this node may give up an absent one before the next look. */
static bool has_overdue_absence(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    const hr_ns wall_ns = hr_sim_unstepped_wall(sim, member) + hr_sim_followed_step(sim, member);
    struct hr_absence absence;
    bool has = false;
    for (uint32_t cursor = 0; hr_estimates_next_absence(estimates_of(member), &cursor, &absence);) {
        has |= (wall_ns + WATCHED_AGAIN_NS) / HR_NS_PER_S - absence.state.at_s > GIVEN_UP_S;
    }
    return has;
}

/* True if the node has just started, and was away for an hour or more by clocks that its region may have followed. */
static bool may_return_late(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    return member->node.boots > 1 && sim->at - member->started_at <= WATCHED_AGAIN_NS &&
           sim->steps.followed.max_ns - sim->steps.followed.min_ns > GIVEN_UP_S * HR_NS_PER_S;
}

static void worsen(struct hr_ledger_condition *condition, enum hr_ledger_trouble trouble)
{
    if (trouble > condition->trouble) {
        condition->trouble = trouble;
    }
}

/* While the region's only fault is one disk that refuses writes, each change still reaches the disk of its owner or of
 * its standby. Returns until when that is certain, or 0. */
static hr_ns copied_until(const struct hr_sim *sim, uint32_t region)
{
    const uint32_t nodes = sim->options->shape.nodes;
    uint32_t refusing = 0;
    hr_ns until = sim->at;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        if (!hr_sim_node_is_up(&member->node) || member->stop != HR_SIM_SERVING || member->disk.state.is_hung) {
            return 0;
        }
        const bool is_writable = hr_sim_disk_is_writable(&member->disk.state);
        refusing += !is_writable;
        if (is_writable) {
            until = hr_min(until, hr_sim_safe_until(sim, i));
        }
    }
    return refusing == 1 && nodes > 1 ? until - COPIED_NS - 2 * sim->options->flush_interval_ns : 0;
}

static void watch_region(struct hr_sim *sim, uint32_t region)
{
    struct hr_ledger_condition *own = &sim->ledger.conditions[region];
    struct hr_ledger_condition *all = &sim->ledger.conditions[sim->options->shape.regions];
    bool is_operated =
        hr_sim_is_restoring(sim, region) || (hr_sim_region_runs(sim, region) && hr_sim_operator_disturbs(sim, region));
    bool is_struck = false;
    own->trouble = is_operated ? HR_LEDGER_STOPS : HR_LEDGER_CALM;
    (void)hr_sim_faults_of(sim, region, &own->is_wide);
    own->holds_messages = false;
    own->safe_until = hr_sim_is_restoring(sim, region) ? 0 : sim->at;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *fault = &sim->schedule->all[sim->active[i]];
        if (hr_sim_strikes_region(sim, fault, region)) {
            worsen(own, hr_sim_trouble_of(fault->strike));
            is_struck |= hr_sim_trouble_of(fault->strike) != HR_LEDGER_CALM;
            own->holds_messages |= holds_messages(fault->strike);
        }
        worsen(all, hr_sim_trouble_of(fault->strike));
        own->has_loss_cause |= causes_loss(fault->strike);
    }
    for (uint32_t i = region * sim->options->shape.nodes; i < (region + 1) * sim->options->shape.nodes; i++) {
        worsen(own, sim->members[i].is_isolated ? HR_LEDGER_DELAYS : HR_LEDGER_CALM);
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            own->safe_until = hr_min(own->safe_until, hr_sim_safe_until(sim, i));
        }
    }
    own->copied_until = is_operated || own->is_wide ? 0 : copied_until(sim, region);
    own->is_wide &= is_struck || own->trouble >= HR_LEDGER_LOSSES;
    all->is_wide |= own->is_wide;
    worsen(all, own->trouble);
    all->safe_until = hr_min(all->safe_until, own->safe_until);
}

/* A region is in contact while at most one node is away. So is one whose nodes all announce their stop, if the others
 * hear that and remember it (docs/internals/caps.md). */
static bool may_be_apart(const struct hr_sim *sim, bool was_apart)
{
    const uint32_t nodes = sim->options->shape.nodes;
    uint32_t absent = 0;
    bool is_heard = !was_apart && sim->at > RECOVERS_NS && sim->ops == NULL && hr_sim_has_only_stops(sim) &&
                    sim->ledger.conditions[sim->options->shape.regions].trouble <= HR_LEDGER_STOPS;
    for (uint32_t first = 0; first < sim->node_count; first += nodes) {
        uint32_t away = 0, announcing = 0;
        for (const struct hr_sim_member *member = sim->members + first; member < sim->members + first + nodes;
             member++) {
            away += !hr_sim_node_is_up(&member->node) || member->stop != HR_SIM_SERVING;
            announcing += member->has_announced || member->stop != HR_SIM_SERVING;
        }
        absent += away > 1;
        is_heard &= away <= 1 || announcing == nodes;
    }
    return absent > 1 || (absent == 1 && !is_heard);
}

static bool is_behind(const struct hr_sim *sim, const struct hr_sim_member *member)
{
    const struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(member->node.core));
    return hr_limiter_wall(limiter, hr_sim_now(sim, member)).ns <
           hr_sim_epoch(sim) + sim->at - sim->ledger.clocks.wall_error;
}

/* A starting node takes the time from messages, so it is behind by the delay of their link. That lasts until quicker
 * ones come (docs/internals/adr/0010). */
static hr_ns watch_lag(struct hr_sim *sim, uint32_t region)
{
    struct hr_sim_lag *lag = &sim->ledger.lags[region];
    const uint32_t first = region * sim->options->shape.nodes, end = first + sim->options->shape.nodes;
    const bool is_troubled = sim->ledger.conditions[region].trouble != HR_LEDGER_CALM;
    if (sim->at >= lag->until) {
        lag->ns = 0;
    }
    for (uint32_t to = first; to < end && sim->bounds != NULL; to++) {
        const struct hr_sim_member *member = &sim->members[to];
        if (!hr_sim_node_is_up(&member->node)) {
            continue;
        }
        bool may_lag = lag->ns > 0 && is_troubled && is_behind(sim, member);
        for (uint32_t from = first; from < end && !hr_sim_is_serving(member); from++) {
            const hr_ns delay_ns = from == to ? 0 : hr_net_delay_ns(sim->net, from, to);
            if (delay_ns >= HR_WALLS_APART_NS) {
                lag->ns = hr_max(lag->ns, delay_ns + HR_WALLS_APART_NS);
                may_lag = true;
            }
        }
        if (may_lag) {
            lag->until = sim->at + HR_SIM_CLOCK_REMEMBERED_NS;
        }
    }
    return lag->ns;
}

static void watch_clocks(struct hr_sim *sim)
{
    struct hr_ledger_clocks clocks = sim->ledger.clocks;
    hr_sim_watch_steps(sim);
    clocks.has_steps = sim->steps.all.min_ns != sim->steps.all.max_ns;
    clocks.step_min = sim->steps.followed.min_ns;
    clocks.step_max = sim->steps.followed.max_ns;
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        clocks.drift_ppm = hr_max(clocks.drift_ppm, (uint32_t)abs(member->clock.drift_ppm));
        clocks.lag_ns = hr_max(clocks.lag_ns, hr_sim_stepped_lag_ns(sim, member));
    }
    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        const hr_ns lag_ns = watch_lag(sim, region);
        clocks.lag_ns = hr_max(clocks.lag_ns, lag_ns);
    }
    hr_ledger_set_clocks(sim->ledger.book, &clocks, sim->at);
    for (const struct hr_sim_member *member = sim->members; member < sim->members + sim->node_count; member++) {
        if (sim->bounds != NULL && hr_sim_node_is_up(&member->node) &&
            (has_overdue_absence(sim, member) || may_return_late(sim, member))) {
            sim->ledger.conditions[member->region].has_loss_cause = true;
        }
    }
}

void hr_sim_ledger_watch(struct hr_sim *sim)
{
    uint32_t regions = sim->options->shape.regions;
    watch_clocks(sim);
    const bool was_apart = sim->ledger.conditions[regions].may_be_apart;
    sim->ledger.conditions[regions] = (struct hr_ledger_condition){.safe_until = sim->at};
    for (uint32_t i = 0; i < regions; i++) {
        watch_region(sim, i);
    }
    sim->ledger.conditions[regions].may_be_apart = may_be_apart(sim, was_apart);
    for (uint32_t i = 0; i < regions; i++) {
        update(sim, i);
        watch_transit(sim, i);
    }
    if (sim->ledger.conditions[regions].trouble > HR_LEDGER_STOPS) {
        sim->ledger.disturbed_at = sim->at;
    }
}

bool hr_sim_has_only_stops(const struct hr_sim *sim)
{
    return sim->ledger.disturbed_at == 0 || sim->at - sim->ledger.disturbed_at > RECOVERS_NS;
}

/* --- calls --- */

struct hr_ledger_finding hr_sim_ledger_note(struct hr_sim *sim, enum hr_loose_event event,
                                            const struct hr_bounds_query *query)
{
    struct hr_ledger_condition *own = &sim->ledger.conditions[query->region],
                               *all = &sim->ledger.conditions[sim->options->shape.regions];
    own->may_overflow = false;
    for (uint32_t i = 0; event == HR_LOOSE_DECIDED && sim->told.degraded && i < sim->options->shape.nodes; i++) {
        own->may_overflow |=
            hr_sim_node_is_short_of_claims(&sim->members[query->region * sim->options->shape.nodes + i].node);
    }
    all->may_overflow = own->may_overflow;
    update(sim, query->region);
    hr_sim_stored_note(sim, event, query);
    return hr_ledger_note(sim->ledger.book, event, query, &sim->told);
}

void hr_sim_ledger_release(struct hr_sim *sim, enum hr_loose_event event, const struct hr_sim_query *ask)
{
    const struct hr_bounds_query query = hr_sim_query_of(sim, ask);
    update(sim, query.region);
    hr_ledger_release(sim->ledger.book, event, &query, ask->lease);
}
