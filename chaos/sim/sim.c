#include "chaos/sim/sim.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/minmax.h"
#include "chaos/sim/cluster/sim_adjust.h"
#include "chaos/sim/cluster/sim_client.h"
#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/cluster/sim_tables.h"
#include "chaos/sim/faults/sim_faults.h"
#include "chaos/sim/faults/sim_operator.h"
#include "chaos/sim/faults/sim_overload.h"
#include "chaos/sim/faults/sim_pause.h"
#include "chaos/sim/faults/sim_triggers.h"
#include "chaos/sim/judges/sim_calls.h"
#include "chaos/sim/judges/sim_exhausted.h"
#include "chaos/sim/judges/sim_hot.h"
#include "chaos/sim/judges/sim_idle.h"
#include "chaos/sim/judges/sim_ledger.h"
#include "chaos/sim/judges/sim_loose.h"
#include "chaos/sim/judges/sim_recovery.h"
#include "chaos/sim/judges/sim_regions.h"
#include "chaos/sim/judges/sim_stored.h"
#include "chaos/sim/judges/sim_watch.h"
#include "chaos/sim/probes/sim_audit.h"
#include "chaos/sim/probes/sim_balance_audit.h"
#include "chaos/sim/probes/sim_override_changes.h"
#include "chaos/sim/probes/sim_signals.h"
#include "region/global/loose/exchange.h"

#define AUDIT_NS (20 * HR_NS_PER_S) /* of each node */
#define AUDIT_SHAPES 8
#define AUDIT_SHAPES_LAST 100
#define LAST_AUDIT_NS HR_NS_PER_S /* before the end */
#define WATCH_NS HR_NS_PER_S
#define OWNERS_NS (100 * HR_NS_PER_MS)
#define AUDIT_CLUSTER_NS (5 * HR_NS_PER_S)
#define MAP_ENTRY_NS (2 * HR_NS_PER_S) /* an operator puts a limit as often as that */

/* --- packets --- */

/* A packet ends with its seal, which is a hash over all before it. */
static void fold_packet(struct hr_sim *sim, const struct hr_sim_packet *packet)
{
    uint64_t seal = 0;
    if (packet->bytes.bytes >= sizeof(seal)) {
        memcpy(&seal, packet->bytes.at + packet->bytes.bytes - sizeof(seal), sizeof(seal));
    }
    hr_sim_fold(sim, le64toh(seal) ^ (uint64_t)packet->from << 8 ^ packet->to);
}

static void deliver(struct hr_sim *sim, const struct hr_sim_packet *packet)
{
    struct hr_sim_member *member = &sim->members[packet->to];
    fold_packet(sim, packet);
    hr_sim_count_traffic(sim, member, packet->bytes);
    if (!hr_sim_node_is_up(&member->node) || (member->stop == HR_SIM_SAVING && packet->channel == HR_CHANNEL_PEER)) {
        return; /* a node that saves reads only gossip */
    }
    hr_sim_watch_transfers(sim, packet);
    if (member->is_paused) {
        hr_sim_hold_packet(sim, packet);
        return;
    }
    const struct hr_now now = hr_sim_now(sim, member);
    hr_sim_node_receive(&member->node, packet->bytes, now);
    hr_sim_turn(sim, packet->to, now);
}

/* --- a run --- */

/* A node that is alone in its region has the whole of every limit. */
static uint32_t count_cap_regions(const struct hr_sim *sim)
{
    const struct hr_limits_file *limits = sim->options->limits;
    for (uint32_t i = 0; i < limits->limit_count && sim->bounds != NULL; i++) {
        if (limits->limits[i].scope == HR_SCOPE_GLOBAL && sim->options->shape.regions > 1) {
            return sim->options->shape.regions;
        }
    }
    return 0;
}

/* Runs with faults get small journals, so that those fill up. A full journal marks usage, which clean stops must not,
 * so other runs get the journal of a real node on its defaults. */
static bool has_small_journals(const struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        if (hr_sim_trouble_of(sim->schedule->all[i].strike) > HR_LEDGER_STOPS) {
            return true;
        }
    }
    return false;
}

static void name_members(struct hr_sim *sim)
{
    const struct hr_sim_options *options = sim->options;
    uint32_t cap_regions = count_cap_regions(sim);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        hr_sim_place_print((struct hr_sim_place){HR_SIM_PLACE_NODE, i}, options->shape, member->name);
        memcpy(sim->names[i], member->name, sizeof(member->name));
        member->node.config = (struct hr_sim_node_config){
            .name = member->name,
            .is_alone = sim->bounds == NULL,
            .cap_regions = cap_regions,
            .peer_count = sim->node_count,
            .peers = (const char (*)[HR_SIM_PLACE_BYTES_MAX])sim->names,
            .seed = options->seed,
            .region = hr_sim_region_name(hr_sim_region_of(options->shape, i)),
            .set = &sim->universe->set,
            .flush_interval_ns = options->flush_interval_ns,
            .counters_max = 2 * sim->universe->counter_count + 1024,
            .has_small_journal = has_small_journals(sim),
            .workers = sim->bounds == NULL ? 1 : options->workers,
            .layout = options->layout,
            .region_nodes = options->shape.nodes,
        };
        for (uint32_t region = 0; region < options->shape.regions; region++) {
            member->node.config.weights[region] = 1;
        }
    }
}

static void init_members(struct hr_sim *sim)
{
    struct hr_rng rng = hr_random_fork(sim->options->seed, 7);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        struct hr_sim_member *member = &sim->members[i];
        member->turn_at = INT64_MAX;
        member->region = hr_sim_region_of(sim->options->shape, i);
        member->clock = (struct hr_sim_clock){
            .steady_base = hr_sim_epoch(sim) + hr_random_between(&rng, -5 * HR_NS_PER_S, 5 * HR_NS_PER_S),
            .wall_ahead_ns = hr_random_between(&rng, -HR_NS_PER_S, HR_NS_PER_S),
        };
        if (sim->options->has_right_clocks) {
            member->clock = (struct hr_sim_clock){.steady_base = hr_sim_epoch(sim)};
        }
        hr_sim_disk_init(&member->disk, sim->options->seed + i);
    }
}

/* The first limits of the file that anybody asks have a timeline. */
static enum hr_err init_timelines(struct hr_sim *sim)
{
    struct hr_sim_outcome *outcome = sim->outcome;
    outcome->timelines = calloc(HR_SIM_TIMELINES_MAX, sizeof(*outcome->timelines));
    sim->watch = calloc(sim->universe->shape_count, sizeof(*sim->watch));
    if (outcome->timelines == NULL || sim->watch == NULL) {
        return HR_E_MEMORY;
    }
    for (uint32_t i = 0; i < sim->options->limits->limit_count; i++) {
        if (sim->universe->watched[i] != UINT32_MAX && outcome->timeline_count < HR_SIM_TIMELINES_MAX) {
            outcome->timelines[outcome->timeline_count].limit = i;
            outcome->timelines[outcome->timeline_count++].counter = sim->universe->watched[i];
        }
    }
    for (uint32_t i = 0; i < sim->universe->shape_count; i++) {
        const struct hr_shape *shape = &sim->universe->shapes[i];
        for (uint32_t k = 0; k < outcome->timeline_count * shape->touch_count; k++) {
            uint32_t timeline = k / shape->touch_count;
            bool is_on = shape->touches[k % shape->touch_count].counter == outcome->timelines[timeline].counter;
            sim->watch[i] = (uint16_t)(sim->watch[i] | (is_on ? 1U << timeline : 0));
        }
    }
    return HR_OK;
}

static struct hr_key_space *new_key_space(const struct hr_sim_options *options, struct hr_problem *problem)
{
    const struct hr_traffic *traffic = options->traffic;
    uint32_t invalid;
    if (traffic != NULL) {
        return hr_key_space_of_checks(options->limits, traffic->checks, traffic->check_count, &invalid, problem);
    }
    return options->has_customers ? hr_key_space_of_customers(options->limits, options->keys, options->seed, problem)
                                  : hr_key_space_new(options->limits, options->keys, options->seed, problem);
}

/* The first requests of a traffic replace the arrivals that the clients have drawn, which are all that is queued. */
static enum hr_err start_traffic(struct hr_sim *sim)
{
    struct hr_player *player = &sim->load.player;
    hr_queue_deinit(&sim->queue);
    hr_player_init(player, sim->options->traffic, sim->options->shape.regions, HR_SIM_TRAFFIC_FROM_NS);
    for (uint32_t region = 0; region < sim->options->shape.regions; region++) {
        hr_ns at = hr_player_due(player, region);
        hr_sim_put(sim, at, HR_SIM_ARRIVAL, region, hr_player_take(player, region));
    }
    return sim->err;
}

static enum hr_err init(struct hr_sim *sim, struct hr_problem *problem)
{
    const struct hr_sim_options *options = sim->options;
    sim->universe = new_key_space(options, problem);
    sim->members = calloc(sim->node_count, sizeof(*sim->members));
    sim->net = hr_net_new(sim->node_count, options->seed);
    if (sim->universe == NULL || sim->members == NULL || sim->net == NULL) {
        return HR_E_MEMORY;
    }
    sim->names = calloc(sim->node_count, sizeof(*sim->names));
    const struct hr_checker_config checker = {sim->universe, sim->node_count, options->flush_interval_ns};
    sim->checker = hr_checker_new(&checker);
    const struct hr_bounds_config bounds = {sim->universe, sim->checker, options->shape.regions, options->shape.nodes,
                                            hr_sim_marks,  sim,          options->workers};
    bool is_cluster = options->shape.nodes > 1;
    sim->bounds = is_cluster && sim->checker != NULL ? hr_bounds_new(&bounds) : NULL;
    if (sim->names == NULL || sim->checker == NULL || (is_cluster && sim->bounds == NULL)) {
        return HR_E_MEMORY;
    }
    init_members(sim);
    name_members(sim);
    enum hr_err err = init_timelines(sim);
    if (err == HR_OK) {
        err = hr_sim_loose_init(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_hot_init(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_ledger_init(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_stored_init(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_clients_init(sim);
    }
    if (err == HR_OK && options->traffic != NULL) {
        err = start_traffic(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_overrides_init(sim);
    }
    if (err == HR_OK) {
        err = hr_sim_overload_init(sim);
    }
    bool needs_operator = options->has_operator || hr_schedule_has_wrong_limits(sim->schedule);
    if (err == HR_OK && needs_operator) {
        err = hr_sim_operator_init(sim);
    }
    return err != HR_OK ? err : hr_sim_faults_init(sim);
}

static void deinit(struct hr_sim *sim)
{
    for (uint32_t i = 0; sim->members != NULL && i < sim->node_count; i++) {
        hr_sim_node_stop(&sim->members[i].node);
        hr_sim_drop_packets(&sim->members[i]);
        free(sim->members[i].packets);
        hr_catalog_free(sim->members[i].catalog);
        hr_sim_disk_deinit(&sim->members[i].disk);
    }
    hr_sim_clients_deinit(sim);
    free(sim->overrides);
    hr_stored_free(sim->stored.checker);
    hr_exhausted_free(sim->exhausted);
    hr_player_deinit(&sim->load.player);
    hr_sim_adjustments_deinit(sim);
    hr_sim_operator_deinit(sim);
    hr_loose_checker_free(sim->loose.checker);
    hr_sim_ledger_deinit(sim);
    hr_bounds_free(sim->bounds);
    hr_checker_free(sim->checker);
    hr_key_space_free(sim->universe);
    hr_net_free(sim->net);
    hr_queue_deinit(&sim->queue);
    hr_queue_deinit(&sim->asks_later);
    free(sim->members);
    free(sim->names);
    free(sim->hot_counters);
    free(sim->in_blocks);
    free(sim->links);
    free(sim->active);
    free(sim->watch);
}

static void on_audit(struct hr_sim *sim, uint32_t node, enum hr_check check)
{
    hr_sim_audit(sim, node, check, check == HR_CHECK_HEALS ? AUDIT_SHAPES_LAST : AUDIT_SHAPES);
    hr_ns next = sim->at + (sim->bounds == NULL ? AUDIT_NS : AUDIT_CLUSTER_NS);
    if (check == HR_CHECK_DENIES && next < sim->options->lasts_ns - LAST_AUDIT_NS) { /* the last is to be answered */
        hr_sim_put(sim, next, HR_SIM_AUDIT, node, check);
    }
}

static void on_watch(struct hr_sim *sim)
{
    hr_sim_watch_asks(sim);
    hr_sim_stored_watch(sim);
    hr_sim_ledger_watch(sim);
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        hr_checker_note(sim->checker, HR_CHECK_QUEUES, member->disk.count <= 1, sim->at,
                        "%s has %u batches on their way to its disk at once", member->name, member->disk.count);
    }
    if (sim->bounds != NULL) {
        hr_sim_watch(sim);
    }
    hr_sim_watch_recovery(sim);
    hr_sim_put(sim, sim->at + WATCH_NS, HR_SIM_WATCH, 0, 0);
}

static void on_map_entry(struct hr_sim *sim)
{
    const uint32_t node = (uint32_t)hr_rng_below(&sim->rng, sim->node_count);
    if (hr_sim_put_map_entry(sim, node)) {
        hr_sim_turn(sim, node, hr_sim_now(sim, &sim->members[node]));
    }
    hr_sim_put(sim, sim->at + MAP_ENTRY_NS, HR_SIM_MAP_ENTRY, 0, 0);
}

static void on_strike(struct hr_sim *sim, uint32_t index, bool begins)
{
    enum hr_sim_fault_kind strike = sim->schedule->all[index].strike;
    hr_sim_note_regions(sim);
    hr_sim_set_active(sim, index, begins);
    if (hr_strike_is_procedure(strike) && begins) {
        hr_sim_operator_begin(sim, &sim->schedule->all[index]);
    }
    hr_sim_apply_strike(sim, strike);
    hr_sim_note_regions(sim);
}

static void carry_out(struct hr_sim *sim, const struct hr_sim_event *event)
{
    switch ((enum hr_sim_kind)event->kind) {
    case HR_SIM_ARRIVAL:
        hr_sim_arrive(sim, event->who, (uint32_t)event->what);
        break;
    case HR_SIM_ASK:
        hr_sim_ask(sim, (uint32_t)event->what);
        break;
    case HR_SIM_TURN:
        hr_sim_on_turn(sim, event->who);
        break;
    case HR_SIM_SYNC:
        hr_sim_on_sync(sim, event->who, event->what);
        break;
    case HR_SIM_BEGIN:
    case HR_SIM_END:
        on_strike(sim, (uint32_t)event->what, event->kind == HR_SIM_BEGIN);
        break;
    case HR_SIM_RECOVER:
        hr_sim_operator_recover(sim, (uint32_t)event->what);
        break;
    case HR_SIM_FLOOD:
        hr_sim_flood(sim, event->who);
        break;
    case HR_SIM_RETURN:
        hr_sim_return(sim, event->who);
        break;
    case HR_SIM_AUDIT:
        on_audit(sim, event->who, (enum hr_check)event->what);
        break;
    case HR_SIM_WATCH:
        on_watch(sim);
        break;
    case HR_SIM_OWNERS:
        hr_sim_watch_owners(sim);
        hr_sim_watch_blocks(sim);
        hr_sim_put(sim, sim->at + OWNERS_NS, HR_SIM_OWNERS, 0, 0);
        break;
    case HR_SIM_MAP_ENTRY:
        on_map_entry(sim);
        break;
    case HR_SIM_SIGNALS:
        hr_sim_drive_signals(sim, event->what != 0);
        break;
    case HR_SIM_OVERRIDES:
        hr_sim_drive_overrides(sim);
        break;
    case HR_SIM_OPERATOR:
        hr_sim_operator_turn(sim);
        break;
    case HR_SIM_LEDGER:
        hr_sim_audit_ledger(sim, (uint32_t)event->what);
        break;
    case HR_SIM_BALANCE:
        hr_sim_balance_audit(sim, (uint32_t)event->what);
        break;
    }
}

static void start(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count && sim->err == HR_OK; i++) {
        if (!sim->members[i].is_held) {
            hr_sim_start(sim, i);
        }
        hr_sim_put(sim, AUDIT_NS / sim->node_count * i, HR_SIM_AUDIT, i, HR_CHECK_DENIES);
        if (sim->bounds != NULL) { /* which the network has to carry, and to answer */
            hr_sim_put(sim, sim->options->lasts_ns - LAST_AUDIT_NS, HR_SIM_AUDIT, i, HR_CHECK_HEALS);
        }
    }
    hr_sim_put(sim, WATCH_NS, HR_SIM_WATCH, 0, 0);
    hr_sim_put(sim, WATCH_NS, HR_SIM_SIGNALS, 0, 0);
    if (sim->bounds != NULL) {
        hr_sim_put(sim, MAP_ENTRY_NS, HR_SIM_MAP_ENTRY, 0, 0);
        hr_sim_put(sim, OWNERS_NS, HR_SIM_OWNERS, 0, 0);
    }
}

static void step_to(struct hr_sim *sim, hr_ns at)
{
    sim->at = at;
    sim->outcome->counts.events++;
}

/* After the run, only the nodes, the operator and the audit go on. */
static bool outlasts_run(enum hr_sim_kind kind)
{
    return kind == HR_SIM_ASK || kind == HR_SIM_TURN || kind == HR_SIM_SYNC || kind == HR_SIM_WATCH ||
           kind == HR_SIM_OPERATOR || kind == HR_SIM_LEDGER;
}

/* What comes first, a packet or an event; of two events at one instant, what a client does. False: that is after the
 * end. */
static bool step(struct hr_sim *sim)
{
    struct hr_sim_event event;
    struct hr_sim_packet packet;
    hr_ns packet_at = hr_net_deadline(sim->net);
    hr_ns ask_at = hr_queue_deadline(&sim->asks_later), other_at = hr_queue_deadline(&sim->queue);
    hr_ns event_at = hr_min(ask_at, other_at);
    if (hr_min(packet_at, event_at) >= sim->ends_at) {
        return false;
    }
    if (packet_at <= event_at) {
        step_to(sim, packet_at);
        if (hr_net_receive(sim->net, packet_at, &packet)) {
            deliver(sim, &packet);
        }
        return true;
    }
    (void)hr_queue_take(ask_at <= other_at ? &sim->asks_later : &sim->queue, &event); /* there is one */
    step_to(sim, event_at);
    hr_sim_fold(sim, (uint64_t)event.at ^ (uint64_t)event.kind << 56 ^ (uint64_t)event.who << 40);
    if (event_at < sim->options->lasts_ns || outlasts_run((enum hr_sim_kind)event.kind)) {
        carry_out(sim, &event);
    }
    return true;
}

/* False: it has stopped before its end. */
static bool run(struct hr_sim *sim, bool stops_early)
{
    while (sim->err == HR_OK && step(sim)) {
        if (sim->exhausted != NULL) {
            hr_sim_spend_time(sim);
        }
        if (stops_early && hr_checker_first(sim->checker) != HR_CHECK_COUNT) {
            return false;
        }
    }
    sim->at = sim->ends_at;
    return sim->err == HR_OK;
}

/* Nothing has struck for a while: every node is there, and every counter is what it should be. */
static void check_healed(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->node_count; i++) {
        bool is_up = hr_sim_node_is_up(&sim->members[i].node);
        hr_checker_note(sim->checker, HR_CHECK_HEALS, is_up || sim->members[i].is_held, sim->at, "%s is not up again",
                        sim->members[i].name);
        if (is_up && sim->bounds == NULL) {
            hr_sim_audit(sim, i, HR_CHECK_HEALS, AUDIT_SHAPES_LAST);
        }
    }
    if (sim->bounds != NULL) {
        hr_sim_check_healed(sim);
    }
}

static void report(struct hr_sim *sim)
{
    struct hr_sim_outcome *outcome = sim->outcome;
    outcome->trace = sim->trace;
    outcome->ended_at = sim->at;
    outcome->net = hr_net_counts(sim->net);
    outcome->domains = sim->bounds == NULL ? sim->node_count : sim->options->shape.regions;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        outcome->counts.batches_lost += sim->members[i].disk.lost;
        outcome->counts.fast_path += sim->members[i].node.fast_path_count;
        hr_sim_node_add_hot(&sim->members[i].node, &outcome->counts.hot);
        const struct hr_core *core = sim->members[i].node.core;
        const struct hr_loose_status loose = hr_loose_status(core != NULL ? hr_core_loose(core) : NULL);
        outcome->counts.reports += loose.sent;
        outcome->counts.reports_failed += loose.failed;
    }
}

/* The cluster runs on without clients until it is at rest, is audited, and goes idle. That adds only verdicts. */
static void audit_ledger(struct hr_sim *sim, bool stops_early)
{
    struct hr_sim_outcome *outcome = sim->outcome;
    const struct hr_sim_counts counts = outcome->counts;
    const struct hr_sim_traffic busiest = outcome->busiest;
    sim->ends_at = INT64_MAX;
    hr_sim_put(sim, sim->at, HR_SIM_LEDGER, 0, 0);
    bool goes_on = run(sim, stops_early);
    const hr_ns audited_at = sim->at;
    while (goes_on && hr_sim_await_idle(sim, audited_at)) {
        goes_on = run(sim, stops_early);
    }
    outcome->counts = counts;
    outcome->busiest = busiest;
}

static void finish(struct hr_sim *sim, bool stops_early)
{
    struct hr_sim_outcome *outcome = sim->outcome;
    bool may_be_healed = hr_schedule_count_open(sim->schedule, sim->options->lasts_ns) == 0;
    bool goes_on = may_be_healed && (!stops_early || hr_checker_first(sim->checker) == HR_CHECK_COUNT);
    hr_checker_waive(sim->checker, hr_excuse_if(!may_be_healed, HR_EXCUSE_NOT_AT_REST));
    if (goes_on) {
        check_healed(sim);
    }
    report(sim);
    if (goes_on) {
        audit_ledger(sim, stops_early);
    }
    hr_sim_end_recovery(sim);
    outcome->usage = *hr_ledger_tally(sim->ledger.book);
    outcome->first = hr_checker_first(sim->checker);
    memcpy(outcome->verdicts, hr_checker_verdicts(sim->checker), sizeof(outcome->verdicts));
    memcpy(outcome->excused, hr_checker_excused(sim->checker), sizeof(outcome->excused));
    if (sim->err == HR_OK) {
        sim->err = hr_ledger_error(sim->ledger.book);
    }
}

static bool run_expanded(const struct hr_sim_options *options, struct hr_schedule *schedule, bool stops_early,
                         struct hr_sim_outcome *ret_outcome, struct hr_problem *ret_problem)
{
    *ret_outcome = (struct hr_sim_outcome){.first = HR_CHECK_COUNT};
    hr_problem_what(ret_problem, "no memory for a cluster of %u nodes", options->shape.regions * options->shape.nodes);
    struct hr_sim *sim = calloc(1, sizeof(*sim));
    if (sim == NULL) {
        return false;
    }
    sim->options = options;
    sim->schedule = schedule;
    sim->outcome = ret_outcome;
    sim->ends_at = options->lasts_ns;
    sim->phases = hr_sim_phases_of(schedule);
    sim->slot_ns = options->lasts_ns / HR_SIM_SLOTS + 1;
    sim->node_count = options->shape.regions * options->shape.nodes;
    sim->err = init(sim, ret_problem);
    if (sim->err == HR_OK) {
        start(sim);
        (void)run(sim, stops_early);
    }
    if (sim->err == HR_OK) {
        finish(sim, stops_early);
    }
    bool is_done = sim->err == HR_OK;
    deinit(sim);
    free(sim);
    if (!is_done) {
        hr_sim_outcome_deinit(ret_outcome);
    }
    return is_done;
}

bool hr_sim_run(const struct hr_sim_options *options, const struct hr_schedule *schedule, bool stops_early,
                struct hr_sim_outcome *ret_outcome, struct hr_problem *ret_problem)
{
    hr_assert(options->has_operator ? options->shape.nodes > 1 : !hr_schedule_has_actions(schedule));
    struct hr_schedule expanded;
    enum hr_err err = hr_schedule_expand(schedule, options->shape, options->seed, options->lasts_ns, &expanded);
    if (err == HR_E_TOO_MANY) {
        hr_problem_what(ret_problem, "with the pauses of starve, the schedule has more than %d faults",
                        HR_SCHEDULE_MAX);
    } else {
        hr_problem_what(ret_problem, "no memory for a schedule");
    }
    bool is_done = err == HR_OK && run_expanded(options, &expanded, stops_early, ret_outcome, ret_problem);
    for (uint32_t i = 0; is_done && i < schedule->count && schedule->all[i].from < ret_outcome->ended_at; i++) {
        ret_outcome->strikes[HR_STRIKE_STARVE] += schedule->all[i].strike == HR_STRIKE_STARVE;
    }
    hr_schedule_deinit(&expanded);
    return is_done;
}

void hr_sim_outcome_deinit(struct hr_sim_outcome *outcome)
{
    hr_comparisons_deinit(&outcome->central);
    hr_schedule_deinit(&outcome->triggered);
    free(outcome->timelines);
    outcome->timelines = NULL;
}
