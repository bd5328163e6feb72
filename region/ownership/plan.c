#include "region/ownership/plan.h"

#include <string.h>

/* One partition at a time: the seat as it is to be, and what of the plan it looks at. */
struct draft {
    struct hr_plan *plan;
    uint32_t partition;
    uint8_t first, second; /* the owner and the standby by the map */
    struct hr_assignment *assignment;
    uint32_t epoch; /* the new one */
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

static bool holds(const struct draft *draft, uint8_t node)
{
    const uint8_t *held = draft->plan->nodes[node].held;
    return held != NULL && (held[draft->partition / 8] >> (draft->partition % 8) & 1) != 0;
}

static bool share_host(const struct hr_plan *plan, uint8_t a, uint8_t b)
{
    return plan->nodes[a].candidate.host != 0 && plan->nodes[a].candidate.host == plan->nodes[b].candidate.host;
}

/* Who should stand by for an owner. */
static uint8_t standby_for(const struct draft *draft, uint8_t owner)
{
    if (draft->second != owner) {
        return draft->second;
    }
    return draft->first != owner ? draft->first : HR_NODE_NONE;
}

static void settle_standby(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    uint8_t better = standby_for(draft, assignment->owner);
    bool stays = assignment->standby != assignment->owner && may_stand_by(draft->plan, assignment->standby);
    if (stays && is_named(better) && share_host(draft->plan, assignment->owner, assignment->standby)) {
        stays = share_host(draft->plan, assignment->owner, better);
    }
    assignment->standby = stays ? assignment->standby : better;
}

static void give_outright(const struct draft *draft, uint8_t owner)
{
    draft->assignment->owner = owner;
    draft->assignment->source = HR_NODE_NONE;
    draft->assignment->mode = 0;
    draft->assignment->epoch = draft->epoch;
    settle_standby(draft);
}

static void end_move(const struct draft *draft)
{
    draft->assignment->source = HR_NODE_NONE;
    draft->assignment->mode = 0;
    settle_standby(draft);
}

/* Who takes a partition over whose owner, and giver if any, are dead: the standby, which has the copy. */
static uint8_t heir_of(const struct draft *draft)
{
    return is_alive(draft->plan, draft->assignment->standby) ? draft->assignment->standby : draft->first;
}

/* While a partition moves nobody stands by who has no copy, however much better a place it has, and even if the one
 * that has it leaves: should the giver die, the standby is asked for the copy, unless the owner has it. */
static void keep_copy(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (assignment->standby == assignment->owner || !is_alive(draft->plan, assignment->standby)) {
        assignment->standby = assignment->source; /* which has it all */
    }
}

static void begin_move(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    assignment->source = assignment->owner;
    assignment->mode = HR_SOURCE_HOLDS;
    assignment->owner = draft->first;
    assignment->epoch = draft->epoch;
    keep_copy(draft);
}

static void plan_settled(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    if (!is_alive(draft->plan, assignment->owner)) {
        uint8_t heir = heir_of(draft);
        if (is_named(heir)) {
            give_outright(draft, heir);
        }
    } else if (is_named(draft->first) && draft->first != assignment->owner) {
        begin_move(draft);
    } else {
        settle_standby(draft);
    }
}

/* The giver is dead, and the owner does not say that it holds the partition: it is to have the standby's copy, if it
 * does not hold it after all. */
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

/* The owner died before it was known to hold the partition, and the giver is alive: either may have held it last. */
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
    if (has_owner && holds(draft, assignment->owner)) {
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

/* The next standby waits for its copy, unless another change is due. An owner that died leaves its partition
 * to the standby, which surely has all. */
static void plan_next_standby(const struct draft *draft)
{
    struct hr_assignment *assignment = draft->assignment;
    uint8_t next_standby = hr_assignment_next_standby(assignment);
    bool has_owner = is_alive(draft->plan, assignment->owner), may_come = may_stand_by(draft->plan, next_standby);
    bool has_copy = holds(draft, next_standby);
    if (has_owner && assignment->owner == draft->first && may_come && may_stand_by(draft->plan, assignment->standby) &&
        !has_copy) {
        return;
    }
    if (may_come && (has_owner ? has_copy : !is_alive(draft->plan, assignment->standby))) {
        assignment->standby = next_standby;
    }
    assignment->source = HR_NODE_NONE;
    assignment->mode = 0;
    plan_settled(draft);
}

static bool is_same(const struct hr_assignment *a, const struct hr_assignment *b)
{
    return a->owner == b->owner && a->source == b->source && a->standby == b->standby && a->mode == b->mode &&
           a->epoch == b->epoch;
}

/* Draws the map of those that may be given partitions, in the plan's own indices. It takes some ms, so it is kept. */
static uint32_t draw_map(struct hr_plan *plan)
{
    struct hr_candidate eligible[HR_REGION_NODES_MAX];
    uint32_t count = 0;
    memset(eligible, 0, sizeof(eligible)); /* padding and all: it is compared as bytes */
    for (uint32_t i = 0; i < plan->count; i++) {
        if (plan->nodes[i].is_eligible) {
            eligible[count] = plan->nodes[i].candidate;
            eligible[count++].member = i;
        }
    }
    if (count == plan->drawn_count && memcmp(eligible, plan->drawn, sizeof(eligible)) == 0) {
        return count;
    }
    plan->drawn_count = count;
    memcpy(plan->drawn, eligible, sizeof(eligible));
    hr_placement_build(&plan->map, eligible, count);
    for (uint32_t p = 0; p < HR_PARTITIONS && count > 0; p++) {
        uint8_t standby = plan->map.standby[p];
        plan->map.owner[p] = (uint8_t)eligible[plan->map.owner[p]].member;
        plan->map.standby[p] = is_named(standby) ? (uint8_t)eligible[standby].member : HR_NODE_NONE;
    }
    return count;
}

static bool plan_assignments(struct hr_plan *plan, struct hr_partition_map *next, bool *ret_is_urgent)
{
    bool is_changed = false;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        struct draft draft = {plan, p, plan->map.owner[p], plan->map.standby[p], assignment, (uint32_t)next->version};
        const struct hr_assignment before = *assignment;
        if (is_named(hr_assignment_next_standby(assignment))) {
            plan_next_standby(&draft);
        } else if (is_named(assignment->source)) {
            plan_moving(&draft);
        } else {
            plan_settled(&draft);
        }
        is_changed |= !is_same(&before, assignment);
        *ret_is_urgent |=
            !is_same(&before, assignment) &&
            (plan->nodes[before.owner].is_dead || (is_named(before.source) && plan->nodes[before.source].is_dead));
    }
    return is_changed;
}

/* Of how many partitions each node is the standby, and would be by the map. */
struct standbys {
    uint32_t have[HR_REGION_NODES_MAX], fair[HR_REGION_NODES_MAX];
};

/* False: something is on its way already, or there are no two nodes. */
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

/* Is it better for the shares if one passes a standby's place on to the other? Where nobody who has too much can pass
 * it to one who has too little, it goes by way of others: each step is one to the map, so they come to an end. */
static bool is_better(const struct standbys *standbys, uint8_t from, uint8_t to, bool is_by_way)
{
    uint32_t have = standbys->have[from], fair = standbys->fair[from];
    uint32_t to_have = standbys->have[to], to_fair = standbys->fair[to];
    bool has_too_much = have > fair + fair * HR_SHARE_STRAY_PERCENT / 100 + 1;
    bool has_too_little = to_have + to_fair * HR_SHARE_STRAY_PERCENT / 100 + 1 < to_fair;
    return (has_too_much || has_too_little) && (is_by_way || (have > fair && to_have < to_fair));
}

static bool name_next_standbys(const struct hr_plan *plan, struct hr_partition_map *next, struct standbys *standbys,
                               bool is_by_way)
{
    uint32_t count = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS && count < HR_PLAN_NEXT_STANDBYS_MAX; p++) {
        struct hr_assignment *assignment = &next->assignments[p];
        uint8_t from = assignment->standby, to = plan->map.standby[p];
        if (from != to && to != assignment->owner && is_better(standbys, from, to, is_by_way)) {
            assignment->source = to;
            assignment->mode = HR_SOURCE_ASKED;
            standbys->have[from]--;
            standbys->have[to]++;
            count++;
        }
    }
    return count > 0;
}

/* When all owners are where they should be, and the next standbys before these are standbys. */
static bool spread_standbys(const struct hr_plan *plan, struct hr_partition_map *next)
{
    struct standbys standbys;
    return count_standbys(plan, next, &standbys) &&
           (name_next_standbys(plan, next, &standbys, false) || name_next_standbys(plan, next, &standbys, true));
}

/* Whom some seat of a partition map names. */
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

static uint8_t moved(const uint8_t *places, uint8_t node)
{
    return is_named(node) ? places[node] : HR_NODE_NONE;
}

/* Those that are gone and that nothing names. But who leaves stays a member where the others would be no majority
 * without it, as some of them are silent: they could agree on nothing any more, not even to take it in again. */
static hr_node_set list_going(const struct hr_plan *plan, const struct hr_partition_map *next)
{
    hr_node_set gone = 0, dead = 0, silent = 0;
    for (uint8_t i = 0; i < next->count && i < HR_REGION_NODES_MAX; i++) {
        silent |= plan->nodes[i].is_silent ? hr_node_bit(i) : 0;
        gone |= plan->nodes[i].is_gone ? hr_node_bit(i) : 0;
        dead |= plan->nodes[i].is_dead ? hr_node_bit(i) : 0;
    }
    hr_node_set going = gone & ~named_by(next, true);
    return hr_partition_map_is_majority(next, hr_partition_map_all(next) & ~(dead | silent), going) ? going
                                                                                                    : going & dead;
}

/* Takes them out; the others close ranks. */
static bool take_out_gone(const struct hr_plan *plan, struct hr_partition_map *next)
{
    uint8_t places[HR_REGION_NODES_MAX];
    uint8_t count = 0;
    hr_node_set going = list_going(plan, next);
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
           a->is_gone == b->is_gone && a->is_silent == b->is_silent;
}

/* Mostly nothing has changed since the last plan, which was to leave all as it is. */
static bool is_settled(const struct hr_plan *plan)
{
    bool is_same = plan->settled_cluster_id == plan->current->cluster_id &&
                   plan->settled_version == plan->current->version && plan->settled_count == plan->count;
    for (uint32_t i = 0; i < plan->count && is_same; i++) {
        is_same = is_same_node(&plan->nodes[i], &plan->settled[i]);
    }
    return is_same;
}

/* Where a partition moves, the next plan depends on what its nodes say that they hold. */
static void note_settled(struct hr_plan *plan)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (plan->current->assignments[p].source != HR_NODE_NONE) {
            return;
        }
    }
    plan->settled_cluster_id = plan->current->cluster_id;
    plan->settled_version = plan->current->version;
    plan->settled_count = plan->count;
    memcpy(plan->settled, plan->nodes, plan->count * sizeof(plan->nodes[0]));
}

bool hr_plan_next(struct hr_plan *plan, struct hr_partition_map *ret_next, bool *ret_is_urgent)
{
    const struct hr_partition_map *current = plan->current;
    *ret_is_urgent = false;
    if (is_settled(plan)) {
        return false;
    }
    hr_partition_map_copy(ret_next, current);
    if (draw_map(plan) == 0) {
        return false;
    }
    ret_next->version = current->version + 1;
    for (uint32_t i = current->count; i < plan->count; i++) {
        ret_next->members[i] = plan->nodes[i].candidate.id;
    }
    ret_next->count = (uint8_t)plan->count;
    bool is_changed = plan_assignments(plan, ret_next, ret_is_urgent);
    is_changed |= spread_standbys(plan, ret_next);
    hr_node_set dead = 0;
    for (uint8_t i = 0; i < current->count; i++) {
        dead |= plan->nodes[i].is_dead ? hr_node_bit(i) : 0;
    }
    ret_next->evicted = dead & named_by(current, false);
    bool is_smaller = take_out_gone(plan, ret_next);
    ret_next->has_other_members = is_smaller || plan->count > current->count;
    *ret_is_urgent |= is_smaller;
    is_changed |= ret_next->has_other_members;
    if (!is_changed) {
        note_settled(plan);
    }
    return is_changed;
}
