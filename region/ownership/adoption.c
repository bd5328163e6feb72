/* Adoption: takes every job of ownership from one partition map to the next. */
#include <string.h>

#include "base/assert.h"
#include "base/feature_level.h"
#include "limiter/memory/estimates.h"
#include "region/ownership/ownership_state.h"

/* How long a node that lost its store waits for the others to reassign its partitions. They need about 1.5 s. */
#define STORE_LOST_WAIT_NS (5 * HR_NS_PER_S)

void hr_ownership_locate(struct hr_ownership *ownership)
{
    hr_view_locate(&ownership->view);
    hr_holdings_locate(&ownership->holdings);
    hr_grants_renew(&ownership->grants);
}

static bool has_same_members(const struct hr_partition_map *a, const struct hr_partition_map *b)
{
    return a->cluster_id == b->cluster_id && a->count == b->count &&
           memcmp(a->members, b->members, a->count * sizeof(a->members[0])) == 0;
}

/* True if the map names this node as the holder of a partition, or as the source of its hand-over. */
static bool is_named_holder(const struct hr_view *view, const struct hr_partition_map *map)
{
    uint8_t self = hr_partition_map_find(map, view->self_id);
    bool is = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && self != HR_NODE_NONE; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        is |= hr_assignment_first_holder(assignment) == self &&
              (assignment->source == self || !hr_assignment_is_moving(assignment));
    }
    return is;
}

/* An evicted node may have journal entries. One that finds itself in a map that it does not know has lost them, and
 * two regions that were founded apart are merged only by maximum. */
static void note_losses(const struct hr_ownership *ownership, const struct hr_partition_map *map)
{
    const struct hr_view *view = &ownership->view;
    struct hr_estimates *estimates = hr_limiter_estimates(ownership->holdings.limiters[0]);
    if (map->cluster_id != view->map.cluster_id) {
        bool has_counters = false;
        for (uint32_t i = 0; i < ownership->holdings.worker_count && view->map.cluster_id != 0; i++) {
            has_counters |= hr_limiter_usage(ownership->holdings.limiters[i]).counters > 0;
        }
        if (has_counters || (map->cluster_id != ownership->own_cluster_id && is_named_holder(view, map))) {
            hr_estimates_mark_partition(estimates, HR_ALL_PARTITIONS, HR_LOSS_ANY);
        }
        return;
    }
    for (uint8_t node = 0; node < view->map.count && map->version == view->map.version + 1; node++) {
        const struct hr_peer *peer = hr_view_peer(view, node);
        if ((map->evicted & hr_node_bit(node)) != 0 &&
            (peer == NULL || hr_view_level(view, peer) >= HR_LEVEL_JOURNAL)) {
            hr_estimates_open_absence(estimates, view->map.members[node], (uint32_t)map->version);
        }
    }
}

void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    uint8_t self = hr_partition_map_find(map, view->self_id);
    hr_assert(map != &view->map);
    hr_assert(map->cluster_id != 0);
    note_losses(ownership, map);
    view->first_version = view->first_version != 0 ? view->first_version : map->version;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint8_t part = hr_holdings_part_under(&ownership->holdings, map, self, p);
        hr_recovery_review(&ownership->handover.recovery, map, p, part & HR_PART_HOLDS);
        hr_holdings_adopt(&ownership->holdings, map, p, part, now);
    }
    hr_voter_end_ballot(&ownership->voter, map, now);
    ownership->grants.self_granted = INT64_MAX;
    if (!has_same_members(&view->map, map)) {
        view->remade_at = now;
        hr_leader_reset(&ownership->leader, now);
    }
    view->map = *map;
    view->adopted_at = now;
    view->silent_until = 0;
    hr_ownership_locate(ownership);
    for (uint32_t i = 0; i < view->peer_count; i++) {
        view->peers[i].has_held = false; /* it refers to the previous map */
    }
    hr_view_hurry_heartbeats(view);
    hr_handover_review(&ownership->handover);
    ownership->changes.map = hr_save_marks_note(&ownership->changes, true);
}

/* True if a map of an unknown cluster says that this node holds something, and the others are a majority without it.
 * The node then lost its store and came back before it was evicted, and its standbys can take over. */
static bool has_lost_store(const struct hr_view *view, const struct hr_partition_map *map)
{
    uint8_t self = hr_partition_map_find(map, view->self_id);
    bool holds = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && map->cluster_id != view->map.cluster_id; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        holds |= hr_assignment_first_holder(assignment) == self &&
                 (assignment->source == self || !hr_assignment_is_moving(assignment));
    }
    return holds && hr_partition_map_is_majority(map, hr_partition_map_all(map) & ~hr_node_bit(self), 0);
}

/* Returns to the state before any map, discarding a region that this node founded meanwhile. */
static void forget_map(struct hr_ownership *ownership, hr_ns now)
{
    hr_voter_end_ballot(&ownership->voter, NULL, now);
    hr_holdings_forget(&ownership->holdings);
    hr_recovery_forget(&ownership->handover.recovery);
    memset(&ownership->view.map, 0, sizeof(ownership->view.map));
    hr_ownership_locate(ownership);
    hr_handover_review(&ownership->handover);
}

/* A node that lost its store stays silent, as if dead, until its standbys have taken over with their copies. */
void hr_ownership_offer(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    if (!hr_partition_map_outranks(map->cluster_id, map->version, view->map.cluster_id, view->map.version)) {
        return;
    }
    bool is_lost = has_lost_store(view, map);
    if (is_lost && view->silent_until == 0) {
        view->silent_until = now + STORE_LOST_WAIT_NS;
        forget_map(ownership, now);
    }
    if (!is_lost || now >= view->silent_until) {
        hr_ownership_adopt(ownership, map, now);
    }
}
