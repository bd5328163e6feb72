#include "region/ownership/plan.h"

#include <string.h>

struct draft {
    struct hr_plan *plan;
    uint32_t partition;
    uint8_t first, second; /* the owner and the standby by the placement */
    struct hr_assignment *assignment;
    uint32_t epoch; /* the next map's version */
};

static bool is_named(uint8_t node)
{
    return node != HR_NODE_NONE;
}

static bool is_alive(const struct hr_plan *plan, uint8_t node)
{
    return is_named(node) && !plan->nodes[node].is_dead;
}

static bool may_stand_by(const struct hr_plan *plan, uint8_t node)
{
    return is_alive(plan, node) && !plan->nodes[node].is_gone;
}

static bool is_spare(const struct hr_plan *plan, uint8_t node)
{
    return may_stand_by(plan, node) && plan->nodes[node].is_waiting && !plan->nodes[node].is_eligible;
}

static bool holds(const struct draft *draft, uint8_t node)
{
    const uint8_t *held = draft->plan->nodes[node].held;
    return held != NULL && hr_partition_set_has(held, draft->partition);
}

static bool has_stored(const struct draft *draft, uint8_t node)
{
    return holds(draft, node) && draft->plan->nodes[node].store == HR_STORE_CURRENT;
}

static bool is_failing(const struct hr_plan *plan, uint8_t node)
{
    return is_named(node) && plan->nodes[node].store == HR_STORE_FAILING;
}

/* No partition moves to a failing store. If it must leave its owner, the placement's second choice gets it. */
static void avoid_failing(struct draft *draft)
{
    const struct hr_plan *plan = draft->plan;
    const uint8_t owner = draft->assignment->owner, first = draft->first, second = draft->second;
    if (!is_failing(plan, first)) {
        return;
    }
    if (!plan->nodes[owner].is_eligible && is_named(second) && plan->nodes[second].is_eligible &&
        !is_failing(plan, second)) {
        draft->first = second;
    } else if (is_alive(plan, owner)) {
        draft->first = owner;
    }
    draft->second = draft->first == second ? first : second;
}

static bool share_host(const struct hr_plan *plan, uint8_t a, uint8_t b)
{
    return plan->nodes[a].candidate.host != 0 && plan->nodes[a].candidate.host == plan->nodes[b].candidate.host;
}

/* The placement's standby for this owner. */
static uint8_t standby_for(const struct draft *draft, uint8_t owner)
{
    if (draft->second != owner) {
        return draft->second;
    }
    return draft->first != owner ? draft->first : HR_NODE_NONE;
}

/* True if the standby has the only copy within reach. No other node could get one from the silent owner. A
 * standby that waits to merge does not count, because it must not take over. */
static bool has_last_copy(const struct hr_plan *plan, const struct hr_assignment *assignment)
{
    return plan->nodes[assignment->owner].is_silent && is_alive(plan, assignment->standby) &&
           !plan->nodes[assignment->standby].is_silent && !plan->nodes[assignment->standby].is_waiting;
}

/* A standby with the last copy stays, even if it is badly placed or leaving. */
static void choose_standby(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (has_last_copy(draft->plan, assignment)) {
        return;
    }
    uint8_t better = standby_for(draft, assignment->owner);
    bool stays = assignment->standby != assignment->owner && may_stand_by(draft->plan, assignment->standby);
    if (stays && is_named(better) && share_host(draft->plan, assignment->owner, assignment->standby)) {
        stays = share_host(draft->plan, assignment->owner, better);
    }
    if (!stays) {
        assignment->standby = better;
    }
}

static void give_outright(const struct draft *draft, uint8_t owner)
{
    draft->assignment->owner = owner;
    draft->assignment->source = HR_NODE_NONE;
    draft->assignment->mode = 0;
    draft->assignment->epoch = draft->epoch;
    choose_standby(draft);
}

static void end_move(const struct draft *draft)
{
    draft->assignment->source = HR_NODE_NONE;
    draft->assignment->mode = 0;
    choose_standby(draft);
}

/* The new owner of a partition whose owner and source are dead: preferably the standby, which has the copy. */
static uint8_t heir_of(const struct draft *draft)
{
    return is_alive(draft->plan, draft->assignment->standby) ? draft->assignment->standby : draft->first;
}

/* While a partition moves, its standby must be a node with a copy, even one that is badly placed or leaving. If the
 * source dies, the standby supplies the copy, unless the owner has it. */
static void keep_copy(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (assignment->standby == assignment->owner || !is_alive(draft->plan, assignment->standby)) {
        assignment->standby = assignment->source; /* the source has all counters */
    }
}

/* A standby that is not eligible because it is recovering may lack the copy. The source takes its place: if the new
 * owner dies, an heir without a copy would forfeit the strict shares. */
static void begin_move(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    const struct hr_plan_node *nodes = draft->plan->nodes;
    const uint8_t standby = assignment->standby;
    if (may_stand_by(draft->plan, standby) && nodes[standby].is_recovering && !nodes[standby].is_eligible) {
        assignment->standby = HR_NODE_NONE;
    }
    assignment->source = assignment->owner;
    assignment->mode = HR_SOURCE_HOLDS;
    assignment->owner = draft->first;
    assignment->epoch = draft->epoch;
    keep_copy(draft);
}

/* No move begins at a silent node: if it were evicted meanwhile, nobody could tell who held the partition last. */
static void plan_stationary(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (is_spare(draft->plan, assignment->standby) &&
        (assignment->standby != draft->second || assignment->owner != draft->first)) {
        assignment->standby = HR_NODE_NONE; /* by taking over, it would lose what it has yet to merge */
    }
    if (!is_alive(draft->plan, assignment->owner)) {
        uint8_t heir = heir_of(draft);
        if (is_named(heir)) {
            give_outright(draft, heir);
        }
    } else if (is_named(draft->first) && draft->first != assignment->owner &&
               !draft->plan->nodes[draft->first].is_silent && !draft->plan->nodes[assignment->owner].is_silent) {
        begin_move(draft);
    } else {
        choose_standby(draft);
    }
}

/* The source is dead and the owner has not reported holding the partition. The standby sends its copy, which the owner
 * uses unless it does hold the partition. */
static void find_other_source(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (assignment->standby == assignment->owner || assignment->standby == assignment->source ||
        !is_alive(draft->plan, assignment->standby)) {
        assignment->epoch = draft->epoch;
        end_move(draft);
        return;
    }
    assignment->source = assignment->standby;
    assignment->mode = HR_SOURCE_COPY;
}

/* The owner died before it was known to hold the partition, and the source is alive: either may have held it last. */
static void find_other_owner(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    uint8_t source = assignment->source, standby = assignment->standby;
    if (!is_alive(draft->plan, standby) || standby == source) {
        give_outright(draft, source);
        return;
    }
    assignment->mode = assignment->mode == HR_SOURCE_COPY ? HR_SOURCE_COPY : HR_SOURCE_ASKED;
    assignment->owner = standby;
    assignment->epoch = draft->epoch;
    keep_copy(draft);
}

static void plan_moving(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    bool has_owner = is_alive(draft->plan, assignment->owner), has_source = is_alive(draft->plan, assignment->source);
    if (has_owner && (has_source ? has_stored(draft, assignment->owner) : holds(draft, assignment->owner))) {
        end_move(draft);
    } else if (has_owner && !has_source) {
        find_other_source(draft);
    } else if (!has_owner && has_source) {
        find_other_owner(draft);
    } else if (!has_owner && is_named(heir_of(draft))) {
        give_outright(draft, heir_of(draft));
    } else if (has_owner) {
        keep_copy(draft);
    }
}

/* The next standby waits for its copy, unless another change is due. If the owner dies, the partition goes to the
 * standby, whose copy is known to be complete. */
static void plan_next_standby(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    uint8_t next_standby = hr_assignment_next_standby(assignment);
    bool has_owner = is_alive(draft->plan, assignment->owner), may_come = may_stand_by(draft->plan, next_standby);
    bool has_copy = has_stored(draft, next_standby);
    bool standby_stays = may_stand_by(draft->plan, assignment->standby) || has_last_copy(draft->plan, assignment);
    if (has_owner && assignment->owner == draft->first && may_come && standby_stays && !has_copy) {
        return;
    }
    if (may_come && (has_owner ? has_copy : !is_alive(draft->plan, assignment->standby))) {
        assignment->standby = next_standby;
    }
    assignment->source = HR_NODE_NONE;
    assignment->mode = 0;
    plan_stationary(draft);
}

static bool is_same(const struct hr_assignment *a, const struct hr_assignment *b)
{
    return a->owner == b->owner && a->source == b->source && a->standby == b->standby && a->mode == b->mode &&
           a->epoch == b->epoch;
}

/* Computes the placement of the eligible nodes, in the plan's indices. It takes a few ms, so it is cached. */
static uint32_t place_eligible(struct hr_plan *plan)
{
    struct hr_candidate eligible[HR_REGION_NODES_MAX];
    uint32_t count = 0;
    memset(eligible, 0, sizeof(eligible)); /* including padding: it is compared as bytes */
    for (uint32_t i = 0; i < plan->count; i++) {
        if (plan->nodes[i].is_eligible) {
            eligible[count] = plan->nodes[i].candidate;
            eligible[count++].member = i;
        }
    }
    if (count == plan->placed_count && memcmp(eligible, plan->placed, sizeof(eligible)) == 0) {
        return count;
    }
    plan->placed_count = count;
    memcpy(plan->placed, eligible, sizeof(eligible));
    hr_placement_build(&plan->map, eligible, count);
    for (uint32_t p = 0; p < HR_PARTITIONS && count > 0; p++) {
        uint8_t standby = plan->map.standby[p];
        plan->map.owner[p] = (uint8_t)eligible[plan->map.owner[p]].member;
        plan->map.standby[p] = is_named(standby) ? (uint8_t)eligible[standby].member : HR_NODE_NONE;
    }
    return count;
}

/* The eligible node that is best as the standby of `owner`; for HR_NODE_NONE, the best owner. The criteria, in order:
 * being on another host, weight, the number of partitions that it owns, and the number of which it is the standby. */
static uint8_t best_beside(const struct hr_plan *plan, uint8_t owner)
{
    uint8_t best = HR_NODE_NONE;
    uint64_t best_rank = 0;
    for (uint32_t i = 0; i < plan->count; i++) {
        const bool is_apart = owner == HR_NODE_NONE || !share_host(plan, owner, (uint8_t)i);
        uint64_t rank = (uint64_t)is_apart << 63 | (uint64_t)plan->nodes[i].candidate.weight << 32;
        for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
            const struct hr_assignment *assignment = &plan->current->assignments[p];
            rank += assignment->owner == i ? HR_PARTITIONS + 1 : assignment->standby == i;
        }
        if (i != owner && plan->nodes[i].is_eligible && (!is_named(best) || rank > best_rank)) {
            best = (uint8_t)i;
            best_rank = rank;
        }
    }
    return best;
}

/* False if no node is eligible. */
static bool place(struct hr_plan *plan)
{
    if (plan->layout == HR_LAYOUT_SPREAD) {
        return place_eligible(plan) > 0;
    }
    const uint8_t owner = best_beside(plan, HR_NODE_NONE);
    memset(plan->map.owner, owner, sizeof(plan->map.owner));
    memset(plan->map.standby, best_beside(plan, owner), sizeof(plan->map.standby));
    plan->placed_count = 0;
    return is_named(owner);
}

static bool plan_assignments(struct hr_plan *plan, struct hr_partition_map *next, bool *ret_is_urgent)
{
    bool is_changed = false;
    uint8_t spare = HR_NODE_NONE;
    for (uint8_t i = 0; i < plan->count && plan->layout == HR_LAYOUT_SPREAD; i++) { /* else it keeps all partitions */
        if (is_spare(plan, i)) {
            spare = i;
        }
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        const uint8_t second = is_named(plan->map.standby[p]) ? plan->map.standby[p] : spare;
        struct draft draft = {plan, p, plan->map.owner[p], second, assignment, (uint32_t)next->version};
        const struct hr_assignment before = *assignment;
        avoid_failing(&draft);
        if (is_named(hr_assignment_next_standby(assignment))) {
            plan_next_standby(&draft);
        } else if (is_named(assignment->source)) {
            plan_moving(&draft);
        } else {
            plan_stationary(&draft);
        }
        is_changed |= !is_same(&before, assignment);
        *ret_is_urgent |=
            !is_same(&before, assignment) &&
            (plan->nodes[before.owner].is_dead || (is_named(before.source) && plan->nodes[before.source].is_dead));
    }
    return is_changed;
}

static bool is_in_contact(const struct hr_plan *plan, uint8_t node)
{
    return is_alive(plan, node) && !plan->nodes[node].is_silent;
}

/* The first leaving member that can store a copy from `owner`, or HR_NODE_NONE. */
static uint8_t find_leaving_standby(const struct hr_plan *plan, uint8_t owner)
{
    for (uint8_t i = 0; i < plan->current->count && is_in_contact(plan, owner); i++) {
        const struct hr_plan_node *node = &plan->nodes[i];
        const bool takes_copies = !node->is_mute && !node->is_recovering && !node->is_waiting && !is_failing(plan, i);
        if (i != owner && node->is_gone && is_in_contact(plan, i) && takes_copies) {
            return i;
        }
    }
    return HR_NODE_NONE;
}

/* While every node is leaving, the plan only ends the moves that are complete, and fills the roles of standbys that
 * were relieved before the last node began to leave. Those nodes are still members, so after a restart they could be a
 * majority that has no copy. */
static bool plan_last_changes(struct hr_plan *plan, struct hr_partition_map *next)
{
    bool is_changed = false;
    next->evicted = 0;
    next->has_other_members = false;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        const struct draft draft = {.plan = plan, .partition = p};
        if (hr_assignment_is_moving(assignment) && has_stored(&draft, assignment->owner)) {
            assignment->source = HR_NODE_NONE;
            assignment->mode = 0;
            is_changed = true;
        }
        if (!is_named(assignment->source) && !is_named(assignment->standby)) {
            assignment->standby = find_leaving_standby(plan, assignment->owner);
            is_changed |= is_named(assignment->standby);
        }
    }
    return is_changed;
}

/* The number of partitions for which each node is the standby, now and by the placement. */
struct standbys {
    uint32_t have[HR_REGION_NODES_MAX], fair[HR_REGION_NODES_MAX];
};

/* False if a transfer is in progress, or there is only one node. */
static bool count_standbys(const struct hr_plan *plan, const struct hr_partition_map *next,
                           struct standbys *ret_standbys)
{
    memset(ret_standbys, 0, sizeof(*ret_standbys));
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &next->assignments[p];
        if (is_named(assignment->source) || !is_named(assignment->standby) || !is_named(plan->map.standby[p])) {
            return false;
        }
        ret_standbys->have[assignment->standby]++;
        ret_standbys->fair[plan->map.standby[p]]++;
    }
    return true;
}

/* True if moving a standby role between these nodes improves the balance. If no direct move from a surplus to a deficit
 * exists, indirect moves are allowed. Each move is towards the placement, so they terminate. */
static bool is_better(const struct standbys *standbys, uint8_t from, uint8_t to, bool allows_indirect)
{
    uint32_t have = standbys->have[from], fair = standbys->fair[from];
    uint32_t to_have = standbys->have[to], to_fair = standbys->fair[to];
    bool has_too_much = to_fair == HR_PARTITIONS || have > fair + fair * HR_SHARE_STRAY_PERCENT / 100 + 1;
    bool has_too_little = to_have + to_fair * HR_SHARE_STRAY_PERCENT / 100 + 1 < to_fair;
    return (has_too_much || has_too_little) && (allows_indirect || (have > fair && to_have < to_fair));
}

static bool name_next_standbys(const struct hr_plan *plan, struct hr_partition_map *next, struct standbys *standbys,
                               bool allows_indirect)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS && count < HR_PLAN_NEXT_STANDBYS_MAX; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        uint8_t from = assignment->standby, to = plan->map.standby[p];
        if (from != to && to != assignment->owner && is_better(standbys, from, to, allows_indirect)) {
            assignment->source = to;
            assignment->mode = HR_SOURCE_ASKED;
            standbys->have[from]--;
            standbys->have[to]++;
            count++;
        }
    }
    return count > 0;
}

/* Runs only when all owners are in place and all earlier next standbys have been promoted. */
static bool spread_standbys(const struct hr_plan *plan, struct hr_partition_map *next)
{
    struct standbys standbys;
    return count_standbys(plan, next, &standbys) &&
           (name_next_standbys(plan, next, &standbys, false) || name_next_standbys(plan, next, &standbys, true));
}

/* The nodes that have a role in some assignment. */
static hr_node_set named_by(const struct hr_partition_map *map, bool with_standbys)
{
    hr_node_set named = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        named |= hr_node_bit(assignment->owner) | hr_node_bit(assignment->source);
        named |= with_standbys ? hr_node_bit(assignment->standby) : 0;
    }
    return named;
}

/* Dead owners and sources are evicted. An eviction also records that the node's journal is missing (adoption.c), so in
 * the single-owner layout, where most nodes own nothing, every dead node is evicted once. */
static hr_node_set list_evicted(const struct hr_plan *plan)
{
    hr_node_set holders = named_by(plan->current, false), evicted = 0;
    for (uint8_t i = 0; i < plan->current->count; i++) {
        const struct hr_plan_node *node = &plan->nodes[i];
        const bool is_due = (holders & hr_node_bit(i)) || (plan->layout == HR_LAYOUT_SINGLE_OWNER && !node->is_evicted);
        evicted |= node->is_dead && is_due ? hr_node_bit(i) : 0;
    }
    return evicted;
}

static uint8_t moved(const uint8_t *places, uint8_t node)
{
    return is_named(node) ? places[node] : HR_NODE_NONE;
}

/* The departing nodes that have no role left. If the rest would have no majority that can vote, a live one stays: they
 * could agree on nothing, not even on readmitting it. If one of the rest has a failing store, and so cannot vote, a
 * dead one stays too: a majority may be impossible until it returns. */
static hr_node_set list_removable(const struct hr_plan *plan, const struct hr_partition_map *next)
{
    hr_node_set gone = 0, dead = 0, silent = 0, failing = 0;
    for (uint8_t i = 0; i < next->count && i < HR_REGION_NODES_MAX; i++) {
        silent |= plan->nodes[i].is_silent ? hr_node_bit(i) : 0;
        gone |= plan->nodes[i].is_gone ? hr_node_bit(i) : 0;
        dead |= plan->nodes[i].is_dead ? hr_node_bit(i) : 0;
        failing |= is_failing(plan, i) ? hr_node_bit(i) : 0;
    }
    const hr_node_set going = gone & ~named_by(next, true), voters = hr_partition_map_all(next) & ~(dead | silent);
    if (hr_partition_map_is_majority(next, voters & ~failing, going)) {
        return going;
    }
    return (voters & failing & ~going) != 0 ? 0 : going & dead;
}

/* Removes the departing nodes and renumbers the rest. */
static bool remove_departed(const struct hr_plan *plan, struct hr_partition_map *next)
{
    uint8_t places[HR_REGION_NODES_MAX];
    uint8_t count = 0;
    hr_node_set going = list_removable(plan, next);
    for (uint8_t i = 0; i < next->count && i < HR_REGION_NODES_MAX; i++) {
        places[i] = count;
        next->members[count] = next->members[i];
        count = (uint8_t)(count + !(going & hr_node_bit(i)));
    }
    if (count == next->count || count == 0) {
        return false;
    }
    next->count = count;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        assignment->owner = moved(places, assignment->owner);
        assignment->source = moved(places, assignment->source);
        assignment->standby = moved(places, assignment->standby);
    }
    return true;
}

static bool is_same_node(const struct hr_plan_node *a, const struct hr_plan_node *b)
{
    return a->candidate.id == b->candidate.id && a->candidate.host == b->candidate.host &&
           a->candidate.weight == b->candidate.weight && a->is_eligible == b->is_eligible && a->is_dead == b->is_dead &&
           a->is_gone == b->is_gone && a->is_silent == b->is_silent && a->is_waiting == b->is_waiting &&
           a->is_recovering == b->is_recovering && a->store == b->store;
}

/* True if nothing has changed since the last plan that found nothing to do, which is the usual case. */
static bool is_stable(const struct hr_plan *plan)
{
    bool is_same = plan->stable_cluster_id == plan->current->cluster_id &&
                   plan->stable_version == plan->current->version && plan->stable_count == plan->count &&
                   plan->stable_layout == plan->layout;
    for (uint32_t i = 0; i < plan->count && is_same; i++) {
        is_same = is_same_node(&plan->nodes[i], &plan->stable[i]);
    }
    return is_same;
}

/* Not cached while a partition moves, because the plan then depends on what the nodes report holding. */
static void note_stable(struct hr_plan *plan)
{
    if (hr_partition_map_has_source(plan->current)) {
        return;
    }
    plan->stable_cluster_id = plan->current->cluster_id;
    plan->stable_version = plan->current->version;
    plan->stable_count = plan->count;
    plan->stable_layout = plan->layout;
    memcpy(plan->stable, plan->nodes, plan->count * sizeof(plan->nodes[0]));
}

bool hr_plan_next(struct hr_plan *plan, struct hr_partition_map *ret_next, bool *ret_is_urgent)
{
    const struct hr_partition_map *current = plan->current;
    *ret_is_urgent = false;
    if (is_stable(plan)) {
        return false;
    }
    *ret_next = *current;
    ret_next->version = current->version + 1;
    if (!place(plan)) {
        return plan_last_changes(plan, ret_next);
    }
    for (uint32_t i = current->count; i < plan->count; i++) {
        ret_next->members[i] = plan->nodes[i].candidate.id;
    }
    ret_next->count = (uint8_t)plan->count;
    bool is_changed = plan_assignments(plan, ret_next, ret_is_urgent);
    is_changed |= spread_standbys(plan, ret_next);
    ret_next->evicted = list_evicted(plan);
    bool is_smaller = remove_departed(plan, ret_next);
    ret_next->has_other_members = is_smaller || plan->count > current->count;
    *ret_is_urgent |= is_smaller;
    is_changed |= ret_next->has_other_members || ret_next->evicted != 0;
    if (!is_changed) {
        note_stable(plan);
    }
    return is_changed;
}
