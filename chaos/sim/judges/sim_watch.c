#include "chaos/sim/judges/sim_watch.h"

#include <inttypes.h>

#include "base/minmax.h"
#include "chaos/sim/judges/sim_overrides.h"
#include "chaos/sim/state/sim_procedures.h"
#include "chaos/sim/state/sim_struck.h"
#include "gossip/message/generation.h"

/* By then after the last fault the nodes of a region agree; those of all regions need longer, as they probe each other
 * more seldom. */
#define AGREES_NS (10 * HR_NS_PER_S)
#define AGREES_FAR_NS (30 * HR_NS_PER_S)

static const struct hr_core *core_of(const struct hr_sim *sim, uint32_t node)
{
    return sim->members[node].node.core;
}

static bool is_awake(const struct hr_sim *sim, uint32_t node)
{
    return hr_sim_node_is_up(&sim->members[node].node) && !sim->members[node].is_paused;
}

/* --- what the bounds are to know of a region --- */

static uint64_t mix(uint64_t hash, uint64_t value)
{
    hash = (hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 29;
}

static bool is_one_cluster_id(const struct hr_sim *sim, uint32_t region)
{
    uint32_t nodes = sim->options->shape.nodes;
    uint64_t cluster_id = 0;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        uint64_t own =
            hr_sim_node_is_up(&sim->members[i].node) ? hr_ownership_cluster_id(hr_core_ownership(core_of(sim, i))) : 0;
        if (own != 0 && cluster_id != 0 && own != cluster_id) {
            return false;
        }
        if (own != 0) {
            cluster_id = own;
        }
    }
    return true;
}

/* Counts carry over restarts, so that one that starts again at 0 does not look unchanged. */
struct hr_bounds_marks hr_sim_marks(void *user, uint32_t region)
{
    const struct hr_sim *sim = user;
    struct hr_bounds_marks marks = {.moves = 1, .shifts = 1, .is_apart = !is_one_cluster_id(sim, region)};
    uint32_t nodes = sim->options->shape.nodes;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        struct hr_sim_member *member = &sim->members[i];
        struct hr_ownership_counts counts = {0};
        if (hr_sim_node_is_up(&member->node)) {
            counts = hr_ownership_counts(hr_core_ownership(core_of(sim, i)), 0);
            const uint64_t cluster_id = hr_ownership_cluster_id(hr_core_ownership(core_of(sim, i)));
            member->merges += member->cluster_id != 0 && cluster_id != 0 && cluster_id != member->cluster_id;
            member->cluster_id = cluster_id;
        }
        marks.moves = mix(marks.moves, member->crashes);
        marks.moves = mix(mix(marks.moves, member->inherited + counts.inherited), member->cluster_id);
        marks.shifts = mix(mix(marks.shifts, counts.version), counts.taken);
        marks.losses = mix(mix(marks.losses, member->uncopied + counts.uncopied + member->wipes), member->cluster_id);
        marks.losses = mix(marks.losses, member->merges); /* it may return to an id that it had before */
        marks.lapses = mix(marks.lapses, counts.lapses);
    }
    return marks;
}

/* In true time, and rather too early. */
hr_ns hr_sim_safe_until(const struct hr_sim *sim, uint32_t node)
{
    const struct hr_sim_member *member = &sim->members[node];
    if (!hr_sim_node_is_up(&member->node)) {
        return 0;
    }
    hr_ns now = hr_sim_now(sim, member).steady;
    hr_ns since = now - hr_sim_node_oldest_change(&member->node, now);
    return sim->at - since - since / 1000 - HR_NS_PER_MS;
}

void hr_sim_watch_region(struct hr_sim *sim, uint32_t region)
{
    struct hr_bounds_condition condition = {.safe_until = INT64_MAX, .wall_min = {INT64_MAX}};
    uint32_t nodes = sim->options->shape.nodes;
    condition.faults = hr_sim_faults_of(sim, region, &condition.is_wide);
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        hr_ns safe = hr_sim_safe_until(sim, i), wall = hr_sim_unstepped_wall(sim, &sim->members[i]);
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            condition.founders += hr_ownership_counts(hr_core_ownership(core_of(sim, i)), 0).founded;
        }
        condition.safe_until = hr_min(safe, condition.safe_until);
        condition.wall_min.ns = hr_min(wall + sim->steps.followed.min_ns, condition.wall_min.ns);
        condition.wall_max.ns = hr_max(wall + sim->steps.followed.max_ns, condition.wall_max.ns);
    }
    hr_bounds_condition(sim->bounds, region, &condition, sim->at);
}

/* --- owners --- */

/* True if each partition has one owner, or none where min is 0. It has no branch, since it reads all of them. */
static bool have_all(const uint8_t owners[HR_PARTITIONS], uint8_t min)
{
    uint8_t off = 0;
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        off |= (uint8_t)((owners[partition] > 1) | (owners[partition] < min));
    }
    return off == 0;
}

/* The first partition for which there are fewer or more than one; HR_PARTITIONS: none. */
static uint32_t find_owners(const struct hr_sim *sim, uint32_t region, bool wants_some, uint32_t *ret_owners)
{
    uint8_t owners[HR_PARTITIONS] = {0};
    uint32_t nodes = sim->options->shape.nodes;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        const struct hr_sim_member *member = &sim->members[i];
        if (hr_sim_node_is_up(&member->node)) {
            hr_ownership_add_mine(hr_core_ownership(core_of(sim, i)), hr_sim_now(sim, member).steady, owners);
        }
    }
    if (have_all(owners, wants_some)) {
        return HR_PARTITIONS;
    }
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        if (owners[partition] > 1 || (wants_some && owners[partition] == 0)) {
            *ret_owners = owners[partition];
            return partition;
        }
    }
    return HR_PARTITIONS;
}

/* Two groups that know nothing of each other each have owners of their own: ownership.h's first exception. */
static void check_owners(struct hr_sim *sim, uint32_t region)
{
    uint32_t owners = 0;
    uint32_t partition = find_owners(sim, region, false, &owners);
    hr_checker_note(
        sim->checker, HR_CHECK_OWNER,
        partition == HR_PARTITIONS ||
            hr_checker_waive(sim->checker, hr_excuse_if(!is_one_cluster_id(sim, region), HR_EXCUSE_FOUNDED_TWICE)),
        sim->at, "region %u: %u nodes answer for partition %u", region, owners, partition);
}

/* No simulated node is its own first seed, so one that has met nobody founds nothing. Nor does it use the fallback,
 * unless its stored map makes it a majority alone. */
static void check_guesses(struct hr_sim *sim, uint32_t node)
{
    if (sim->node_count == 1 || !hr_sim_node_is_up(&sim->members[node].node) ||
        hr_core_members(core_of(sim, node))->count > 1) {
        return;
    }
    const struct hr_core *core = core_of(sim, node);
    const struct hr_ownership_counts counts =
        hr_ownership_counts(hr_core_ownership(core), hr_sim_now(sim, &sim->members[node]).steady);
    bool was_majority = counts.has_lease || counts.lapses > 0;
    hr_checker_note(sim->checker, HR_CHECK_OWNER,
                    counts.founded == 0 && (was_majority || hr_holds_counts(hr_core_holds(core)).degraded == 0),
                    sim->at, "node %u answers although it has met nobody", node);
}

/* Where all is well rights do not move. */
void hr_sim_watch_owners(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        if (!hr_bounds_was_calm(sim->bounds, i, sim->at)) {
            check_owners(sim, i);
        }
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        check_guesses(sim, i);
    }
}

/* --- agreement --- */

static const struct hr_member *find_member(const struct hr_members *members, uint64_t id)
{
    uint32_t at = hr_members_find(members, id);
    return at == HR_MEMBER_NONE ? NULL : &members->all[at];
}

/* Each node knows each other as alive, in its current boot generation. */
static void check_members(struct hr_sim *sim, uint32_t node, bool far)
{
    const struct hr_members *members = hr_core_members(core_of(sim, node));
    for (uint32_t i = 0; i < sim->node_count; i++) {
        const struct hr_sim_node *other = &sim->members[i].node;
        bool is_near = hr_sim_region_of(sim->options->shape, i) == hr_sim_region_of(sim->options->shape, node);
        if (is_near == far || sim->members[i].is_held) {
            continue;
        }
        uint64_t id = hr_member_id(hr_span_of(other->config.region), hr_span_of(other->config.name));
        const struct hr_member *member = find_member(members, id);
        bool agrees =
            member != NULL && member->state == HR_MEMBER_ALIVE && hr_generation_of(member->incarnation) == other->boot;
        hr_checker_note(sim->checker, HR_CHECK_VIEWS, agrees, sim->at,
                        "%s sees %s as %s, %" PRId64 " ms after the last fault", sim->members[node].name,
                        sim->members[i].name, member == NULL ? "unknown" : hr_member_state_name(member->state),
                        (sim->at - sim->struck_at) / HR_NS_PER_MS);
    }
}

static void check_region(struct hr_sim *sim, uint32_t region)
{
    uint32_t nodes = sim->options->shape.nodes, owners = 0;
    uint32_t partition = find_owners(sim, region, true, &owners);
    hr_checker_note(sim->checker, HR_CHECK_VIEWS, partition == HR_PARTITIONS, sim->at,
                    "region %u: %u nodes answer for partition %u, %" PRId64 " ms after the last fault", region, owners,
                    partition, (sim->at - sim->struck_at) / HR_NS_PER_MS);
    uint64_t version = hr_ownership_counts(hr_core_ownership(core_of(sim, region * nodes)), 0).version;
    for (uint32_t i = region * nodes; i < (region + 1) * nodes; i++) {
        uint64_t own = hr_ownership_counts(hr_core_ownership(core_of(sim, i)), 0).version;
        hr_checker_note(sim->checker, HR_CHECK_VIEWS, own == version, sim->at,
                        "%s is at version %" PRIu64 " of the partition map, another node of its region at %" PRIu64,
                        sim->members[i].name, own, version);
    }
}

/* --- queues --- */

static void check_queues(struct hr_sim *sim, uint32_t node)
{
    uint32_t jobs = hr_sim_node_job_count(&sim->members[node].node);
    uint32_t holds = hr_sim_node_hold_count(&sim->members[node].node);
    uint32_t max = HR_SIM_CALLS_MAX * sim->options->workers;
    hr_checker_note(sim->checker, HR_CHECK_QUEUES, jobs <= max && holds <= max, sim->at,
                    "%s has %u requests and %u holds under way", sim->members[node].name, jobs, holds);
}

void hr_sim_watch(struct hr_sim *sim)
{
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        hr_sim_watch_region(sim, i);
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (hr_sim_node_is_up(&sim->members[i].node)) {
            check_queues(sim, i);
        }
    }
}

/* --- replicated map --- */

static void check_map_entries(struct hr_sim *sim, uint32_t node)
{
    for (uint32_t i = 0; i < HR_SIM_MAP_ENTRIES; i++) {
        const struct hr_sim_map_entry *own = &sim->members[node].map_entries[i], *latest = &sim->map_entries[i];
        bool agrees = own->version.time == latest->version.time && own->version.writer == latest->version.writer &&
                      own->value == latest->value;
        hr_checker_note(sim->checker, HR_CHECK_MAP_ENTRIES, agrees, sim->at,
                        "%s lacks the latest version of replicated entry %u", sim->members[node].name, i);
    }
}

/* --- the end --- */

void hr_sim_check_healed(struct hr_sim *sim)
{
    bool is_near = sim->at - sim->struck_at >= AGREES_NS, is_far = sim->at - sim->struck_at >= AGREES_FAR_NS;
    bool are_up = true;
    for (uint32_t i = 0; i < sim->node_count; i++) {
        are_up = are_up && (is_awake(sim, i) || sim->members[i].is_held);
    }
    hr_checker_waive(sim->checker, hr_excuse_if(!is_far, HR_EXCUSE_NOT_AT_REST));
    if (!are_up || !is_near) {
        return; /* that is told as such, or too early to be told */
    }
    for (uint32_t i = 0; i < sim->options->shape.regions; i++) {
        if (hr_sim_region_runs(sim, i)) {
            check_region(sim, i);
        }
    }
    if (is_far) {
        hr_sim_check_overrides(sim);
    }
    for (uint32_t i = 0; i < sim->node_count; i++) {
        if (sim->members[i].is_held) {
            continue;
        }
        check_members(sim, i, false);
        if (is_far) {
            check_members(sim, i, true);
            check_map_entries(sim, i);
        }
        uint32_t jobs = hr_sim_node_job_count(&sim->members[i].node);
        hr_checker_note(sim->checker, HR_CHECK_QUEUES, jobs == 0, sim->at, "%s still has %u requests under way",
                        sim->members[i].name, jobs);
        uint32_t holds = hr_sim_node_hold_count(&sim->members[i].node);
        hr_checker_note(sim->checker, HR_CHECK_HOLDS, holds == 0, sim->at, "%s has %u holds open", sim->members[i].name,
                        holds);
    }
}
