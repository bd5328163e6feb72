#include "chaos/sim/faults/sim_faults.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "chaos/sim/cluster/sim_nodes.h"
#include "chaos/sim/faults/sim_overload.h"
#include "chaos/sim/faults/sim_pause.h"
#include "chaos/sim/judges/sim_regions.h"
#include "chaos/sim/state/sim_struck.h"

/* A healthy disk's sync. */
#define SYNC_MIN_NS HR_NS_PER_MS
#define SYNC_MAX_NS (8 * HR_NS_PER_MS)

#define CONGESTED_QUEUE_BYTES (128U << 10)   /* a socket's send buffer */
#define ENDED_DELAY_NS_MAX (3 * HR_NS_PER_S) /* more than one random fault adds */

#define STEPS_NS_MAX (10 * HR_STEP_MS_MAX * HR_NS_PER_MS) /* of all that strike one clock at a time */

/* What strikes a node now, all together. */
struct condition {
    bool is_down, is_stopped, is_paused, is_wiped;
    hr_ns slow_ns;
    uint64_t calls_per_s; /* 0: unlimited */
    int64_t stepped_ns;
    int64_t drift_ppm;
    struct hr_sim_disk_state disk;
};

/* Within a region a fraction of a millisecond, between two regions 20 to 140 ms, the same both ways. */
static struct hr_sim_link healthy_link(const struct hr_sim *sim, uint32_t from, uint32_t to)
{
    uint32_t a = hr_sim_region_of(sim->options->shape, from), b = hr_sim_region_of(sim->options->shape, to);
    if (a == b) {
        return (struct hr_sim_link){.delay_ns = 200 * HR_NS_PER_US, .jitter_ns = 50 * HR_NS_PER_US};
    }
    struct hr_rng rng = hr_random_fork(sim->options->seed, 64 + (a < b ? a * 8 + b : b * 8 + a));
    hr_ns delay_ns = hr_random_between(&rng, 20, 140) * HR_NS_PER_MS;
    return (struct hr_sim_link){.delay_ns = delay_ns, .jitter_ns = delay_ns / 20};
}

static hr_ns returns_at(const struct hr_sim *sim, const struct hr_striking *striking, uint32_t node)
{
    return hr_striking_returns_at(striking, sim->options->shape, sim->options->seed, node);
}

static void plan_returns(struct hr_sim *sim, const struct hr_striking *striking)
{
    for (uint32_t node = 0; node < sim->node_count; node++) {
        hr_ns at = returns_at(sim, striking, node);
        if (at > striking->from && at < striking->until) {
            hr_sim_put(sim, at, HR_SIM_RETURN, node, 0);
        }
    }
}

enum hr_err hr_sim_faults_init(struct hr_sim *sim)
{
    uint32_t count = sim->node_count;
    sim->links = calloc((size_t)count * count, sizeof(*sim->links));
    sim->active = calloc((size_t)sim->schedule->count + 1, sizeof(*sim->active));
    if (sim->links == NULL || sim->active == NULL) {
        return HR_E_MEMORY;
    }
    for (uint32_t from = 0; from < count; from++) {
        for (uint32_t to = 0; to < count; to++) {
            sim->links[from * count + to] = healthy_link(sim, from, to);
            *hr_net_link(sim->net, from, to) = sim->links[from * count + to];
        }
    }
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        if (hr_striking_has_trigger(&sim->schedule->all[i])) {
            sim->outcome->untriggered++;
            continue;
        }
        hr_sim_put(sim, sim->schedule->all[i].from, HR_SIM_BEGIN, 0, i);
        hr_sim_put(sim, sim->schedule->all[i].until, HR_SIM_END, 0, i);
        plan_returns(sim, &sim->schedule->all[i]);
        if (sim->schedule->all[i].strike == HR_STRIKE_WIPE_MAJORITY && sim->options->seed % 2 == 0) {
            hr_sim_put(sim, sim->schedule->all[i].from + HR_NS_PER_S, HR_SIM_RECOVER, 0, i);
        }
    }
    return sim->err;
}

/* --- nodes --- */

static void set_links_from(struct hr_sim *sim, uint32_t from);

static void add_to_node(struct condition *condition, const struct hr_striking *striking, bool is_away)
{
    int64_t number = striking->number;
    switch ((int)striking->strike) {
    case HR_STRIKE_CRASH:
        condition->is_down = true;
        break;
    case HR_STRIKE_LOSE_STORE:
        condition->is_down = condition->is_wiped = true;
        break;
    case HR_STRIKE_STOP:
        condition->is_stopped = true;
        break;
    case HR_STRIKE_REBOOT:
        condition->is_stopped |= is_away;
        break;
    case HR_STRIKE_POWER_LOSS:
    case HR_STRIKE_LOSE_MAJORITY:
        condition->is_down |= is_away;
        break;
    case HR_STRIKE_WIPE_MAJORITY:
        condition->is_down |= is_away;
        condition->is_wiped |= is_away;
        break;
    case HR_STRIKE_PAUSE:
        condition->is_paused = true;
        break;
    case HR_STRIKE_SLOW:
        condition->slow_ns += number * HR_NS_PER_US;
        break;
    case HR_STRIKE_OVERLOAD: /* the slowest counts */
        if (condition->calls_per_s == 0 || (uint64_t)number < condition->calls_per_s) {
            condition->calls_per_s = (uint64_t)number;
        }
        break;
    case HR_STRIKE_STEP_WALL:
        condition->stepped_ns =
            hr_min(hr_max(condition->stepped_ns + number * HR_NS_PER_MS, -STEPS_NS_MAX), STEPS_NS_MAX);
        break;
    case HR_STRIKE_DRIFT:
        condition->drift_ppm += number;
        break;
    case HR_STRIKE_DISK_SLOW:
        condition->disk.sync_min_ns = condition->disk.sync_max_ns = number * HR_NS_PER_MS;
        break;
    case HR_STRIKE_DISK_FAIL:
        condition->disk.is_failing = true;
        break;
    case HR_STRIKE_DISK_FULL:
        condition->disk.is_full = true;
        break;
    case HR_STRIKE_DISK_HANG:
        condition->disk.is_hung = true;
        break;
    default:
        break; /* of links, or the operator's */
    }
}

static struct condition condition_of(const struct hr_sim *sim, uint32_t node)
{
    struct condition condition = {.is_stopped = sim->members[node].is_held,
                                  .disk = {.sync_min_ns = SYNC_MIN_NS, .sync_max_ns = SYNC_MAX_NS}};
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *striking = &sim->schedule->all[sim->active[i]];
        if (hr_sim_place_holds(striking->places[0], sim->options->shape, node)) {
            add_to_node(&condition, striking, sim->at < returns_at(sim, striking, node));
        }
    }
    int64_t max = HR_SIM_DRIFT_PPM_MAX / 2; /* two clocks may differ by twice that */
    condition.drift_ppm = hr_min(hr_max(condition.drift_ppm, -max), max);
    return condition;
}

static void set_clock(struct hr_sim *sim, uint32_t node, const struct condition *condition)
{
    struct hr_sim_member *member = &sim->members[node];
    bool is_same = condition->stepped_ns == member->stepped_ns && condition->drift_ppm == member->clock.drift_ppm;
    if (is_same) {
        return;
    }
    hr_checker_stepped(sim->checker, hr_sim_domain(sim, node), hr_sim_now(sim, member));
    hr_sim_clock_step_wall(&member->clock, condition->stepped_ns - member->stepped_ns);
    hr_sim_clock_set_drift(&member->clock, sim->at, (int32_t)condition->drift_ppm);
    member->stepped_ns = condition->stepped_ns;
    hr_checker_stepped(sim->checker, hr_sim_domain(sim, node), hr_sim_now(sim, member));
}

static bool has_crashes(const struct hr_sim *sim)
{
    bool has = false;
    for (uint32_t i = 0; i < sim->schedule->count; i++) {
        has |= sim->schedule->all[i].strike == HR_STRIKE_CRASH;
    }
    return has;
}

/* A node that is still stopping when it is due to start gives that up, as after its timeout; in a schedule with
 * crashes it is killed. A start syncs the store, so it waits for a disk that hangs. Unless it follows a crash,
 * it also fails until the disk takes writes. */
static void set_boot(struct hr_sim *sim, uint32_t node, const struct condition *condition)
{
    struct hr_sim_member *member = &sim->members[node];
    bool is_up = hr_sim_node_is_up(&member->node);
    bool is_late = member->stop != HR_SIM_SERVING && !condition->is_stopped;
    if (is_up && (condition->is_down || is_late)) {
        if (condition->is_down || member->is_paused || has_crashes(sim)) {
            hr_sim_crash(sim, node);
        } else {
            hr_sim_end_cleanly(sim, node);
        }
        is_up = false;
    }
    if (condition->is_wiped) {
        hr_sim_wipe(sim, node);
    }
    if (condition->is_stopped && is_up && member->stop == HR_SIM_SERVING && !member->is_paused) {
        hr_sim_leave(sim, node);
    } else if (!condition->is_stopped && !condition->is_down && !is_up && !member->is_paused &&
               (member->has_crashed_store ? !condition->disk.is_hung : hr_sim_disk_is_writable(&condition->disk))) {
        member->started_at = sim->at;
        set_links_from(sim, node); /* its connections are new */
        hr_sim_start(sim, node);
    }
}

static void set_node(struct hr_sim *sim, uint32_t node)
{
    struct hr_sim_member *member = &sim->members[node];
    struct condition condition = condition_of(sim, node);
    member->slow_ns = condition.slow_ns;
    if (member->disk.state.is_hung && !condition.disk.is_hung && member->disk.is_overdue) {
        hr_sim_put(sim, sim->at, HR_SIM_SYNC, node, member->node.boots);
    }
    member->disk.state = condition.disk;
    set_clock(sim, node, &condition);
    hr_sim_set_speed(sim, node, condition.calls_per_s);
    bool was_paused = member->is_paused;
    member->is_paused = condition.is_paused || sim->at < member->speed.busy_until;
    if (!was_paused) {
        member->paused_at = sim->at;
    }
    set_boot(sim, node, &condition);
    if (was_paused && !member->is_paused) {
        hr_sim_resume(sim, node);
    }
}

void hr_sim_return(struct hr_sim *sim, uint32_t node)
{
    hr_sim_note_regions(sim);
    set_node(sim, node);
    hr_sim_note_regions(sim);
}

/* --- links --- */

static void narrow(struct hr_sim_link *link, uint64_t bytes_per_s)
{
    link->bytes_per_s = link->bytes_per_s == 0 ? bytes_per_s : hr_min(link->bytes_per_s, bytes_per_s);
}

/* A dead flow ends early if its sender starts again, which opens a new connection. */
static void add_to_link(struct hr_sim_link *link, const struct hr_striking *striking, hr_ns sender_started_at)
{
    uint64_t number = (uint64_t)striking->number;
    switch ((int)striking->strike) {
    case HR_STRIKE_CUT:
    case HR_STRIKE_CUT_ONE_WAY:
        link->cuts++;
        break;
    case HR_STRIKE_LOSS:
        link->loss_ppm += (uint32_t)number;
        break;
    case HR_STRIKE_DELAY:
        link->delay_ns += striking->number * HR_NS_PER_MS;
        break;
    case HR_STRIKE_TWICE:
        link->twice_ppm += (uint32_t)number;
        break;
    case HR_STRIKE_OVERTAKE:
        link->overtake_ppm += (uint32_t)number;
        break;
    case HR_STRIKE_NARROW:
        narrow(link, number);
        break;
    case HR_STRIKE_CONGEST:
        narrow(link, number);
        link->keeps_order = true;
        link->queue_bytes = CONGESTED_QUEUE_BYTES;
        break;
    case HR_STRIKE_DEAD_FLOW:
        link->is_dead[HR_CHANNEL_GOSSIP] |= sender_started_at <= striking->from;
        break;
    case HR_STRIKE_DEAD_FLOW_RPC:
        link->is_dead[HR_CHANNEL_PEER] |= sender_started_at <= striking->from;
        break;
    case HR_STRIKE_CLOG:
    case HR_STRIKE_SWIZZLE:
        link->clogs++;
        break;
    default:
        break; /* of nodes */
    }
}

static void set_link(struct hr_sim *sim, uint32_t from, uint32_t to)
{
    struct hr_sim_link *link = hr_net_link(sim->net, from, to);
    bool was_clogged = link->clogs > 0;
    uint64_t was_narrow = link->bytes_per_s;
    hr_ns old_delay_ns = link->delay_ns;
    *link = sim->links[from * sim->node_count + to];
    link->cuts += sim->members[from].is_isolated || sim->members[to].is_isolated;
    for (uint32_t i = 0; i < sim->active_count; i++) {
        const struct hr_striking *striking = &sim->schedule->all[sim->active[i]];
        if (hr_sim_is_on_link(striking, sim->options->shape, from, to)) {
            add_to_link(link, striking, sim->members[from].started_at);
        }
    }
    if (was_narrow != 0 && (link->bytes_per_s == 0 || link->bytes_per_s > was_narrow)) {
        hr_net_widen(sim->net, from, to, sim->at);
    }
    /* The delays of several faults add up, and would outlast the time that a cluster is given to heal. */
    if (old_delay_ns > link->delay_ns && link->bytes_per_s == 0) {
        hr_net_hasten(sim->net, from, to, sim->at + link->delay_ns + ENDED_DELAY_NS_MAX);
    }
    if (was_clogged && link->clogs == 0) {
        hr_net_unclog(sim->net, from, to, sim->at);
    }
}

static void set_links_from(struct hr_sim *sim, uint32_t from)
{
    for (uint32_t to = 0; to < sim->node_count; to++) {
        set_link(sim, from, to);
    }
}

void hr_sim_set_active(struct hr_sim *sim, uint32_t index, bool begins)
{
    if (begins) {
        sim->outcome->strikes[sim->schedule->all[index].strike]++;
        sim->active[sim->active_count++] = index;
        return;
    }
    uint32_t at = 0;
    while (sim->active[at] != index) {
        at++;
    }
    for (sim->active_count--; at < sim->active_count; at++) {
        sim->active[at] = sim->active[at + 1];
    }
}

void hr_sim_apply_faults(struct hr_sim *sim)
{
    for (uint32_t node = 0; node < sim->node_count; node++) {
        set_links_from(sim, node);
    }
    for (uint32_t node = 0; node < sim->node_count && sim->err == HR_OK; node++) {
        set_node(sim, node);
    }
}

void hr_sim_apply_strike(struct hr_sim *sim, enum hr_sim_fault_kind strike)
{
    for (uint32_t node = 0; node < sim->node_count && sim->err == HR_OK; node++) {
        if (hr_strike_is_of_links(strike)) {
            set_links_from(sim, node);
        } else {
            set_node(sim, node);
        }
    }
}
