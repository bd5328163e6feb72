/* Adoption: takes every job of ownership from one partition map to the next. */
#include <string.h>

#include "base/assert.h"
#include "base/feature_level.h"
#include "limiter/memory/estimates.h"
#include "region/ownership/ownership_state.h"

/* How long a node that lost its store waits for the others to reassign its partitions. They need about 1.5 s. */
#define STORE_LOST_WAIT_NS (5 * HR_NS_PER_S)
/* How long that node then looks for an heir. It may have to abstain from votes for the first 5 s (voter.c). */
#define EVICTION_WAIT_NS (10 * HR_NS_PER_S)
/* How long a node waits for silent members that could confirm its map. The region has no majority meanwhile. */
#define CONFIRMATION_WAIT_NS (60 * HR_NS_PER_S)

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

/* True if the map says that this node may have counters which the others only have copies of. That includes the new
 * owner of a partition that still moves: the map changes some time after the hand-over. */
static bool names_as_holder(const struct hr_view *view, const struct hr_partition_map *map)
{
    uint8_t self = hr_partition_map_find(map, view->self_id);
    bool holds = false;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        holds |= assignment->owner == self || hr_assignment_first_holder(assignment) == self;
    }
    return holds;
}

/* True if the map is of an unknown cluster, or if this node has missed a forced map, which removed it. In the second
 * case, a role under its name is that of the node that replaced it. */
static bool is_foreign(const struct hr_view *view, const struct hr_partition_map *map)
{
    return map->cluster_id != view->map.cluster_id ||
           (hr_map_era(map->version) != hr_map_era(view->map.version) && map->version % HR_MAP_FORCED_STEP != 0);
}

/* True if the map names this node as a holder of counters that it lacks: the map is foreign, or has partitions that the
 * store missed, or an earlier map did. The node came back before it was evicted, and must not overwrite the copies.
 * False for a map's only member, which nobody could evict (hr_ownership_offer). */
static bool has_lost_store(const struct hr_holdings *holdings, const struct hr_partition_map *map)
{
    const struct hr_view *view = holdings->view;
    bool has_lost = view->has_lost_store || is_foreign(view, map);
    for (uint32_t p = 0; p < HR_PARTITIONS && !has_lost; p++) {
        has_lost = hr_holdings_has_missed(holdings, map, p);
    }
    return has_lost && map->count > 1 && names_as_holder(view, map);
}

/* A node that is behind may lack strict caps that were put at run time. */
static bool may_have_shares(const struct hr_ownership *ownership)
{
    return ownership->has_shares || ownership->view.is_behind;
}

static bool is_next_map(const struct hr_view *view, const struct hr_partition_map *map)
{
    return map->cluster_id == view->map.cluster_id && map->version == view->map.version + 1;
}

static bool is_among_members(const struct hr_view *view, const struct hr_partition_map *map)
{
    return map->count > 1 && hr_partition_map_find(map, view->self_id) != HR_NODE_NONE;
}

/* A new timeline or era counts as confirmed, because it outranks any map that this node may have forgotten. */
static bool is_unconfirmed(const struct hr_view *view, const struct hr_partition_map *map)
{
    const bool stays =
        view->is_unconfirmed && map->version / HR_MAP_ERA_VERSIONS == view->map.version / HR_MAP_ERA_VERSIONS;
    return (stays || is_foreign(view, map)) && is_among_members(view, map);
}

/* True if this node is the standby of a partition whose owner has kept the copy current until it fell silent, and had
 * all counts itself. Nobody knows who last held a partition that was moving, or under a map that this node missed. */
static bool has_complete_copy(const struct hr_ownership *ownership, const struct hr_partition_map *next, uint32_t p)
{
    const struct hr_view *view = &ownership->view;
    const struct hr_holdings *holdings = &ownership->holdings;
    const struct hr_assignment *old = &view->map.assignments[p];
    if (!is_next_map(view, next) || hr_assignment_is_moving(old) || old->standby != view->self) {
        return false;
    }
    const struct hr_peer *owner = hr_view_peer(view, old->owner);
    return holdings->has_copy[p] && owner != NULL && ownership->heartbeats.exposures[owner->slot].has_current_copies &&
           !hr_estimates_lacks_copy(hr_limiter_estimates(holdings->limiters[0]), p);
}

static void adopt_parts(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    struct hr_recovery *recovery = &ownership->handover.recovery;
    uint8_t self = hr_partition_map_find(map, ownership->view.self_id);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint8_t part = hr_holdings_part_under(&ownership->holdings, map, self, p);
        part &= ownership->view.has_lost_store ? HR_PART_DROPPED : UINT8_MAX;
        struct hr_succession_change change = {.will_hold = (part & HR_PART_HOLDS) != 0,
                                              .was_merging = hr_ownership_is_merging(ownership, p),
                                              .pins = ownership->has_shares && ownership->changes.has_store};
        const bool had_custody = hr_recovery_keeps(recovery, p);
        hr_recovery_review(recovery, map, p, change.will_hold);
        change.will_merge = hr_ownership_is_merging(ownership, p);
        hr_succession_adopt(&ownership->successions[p], &ownership->holdings, map, p, change);
        const bool is_copied =
            change.will_hold && !hr_holdings_has(&ownership->holdings, p) && has_complete_copy(ownership, map, p);
        hr_holdings_adopt(&ownership->holdings, map, p, part, now);
        if (had_custody && change.will_hold) { /* the failed owner's count may lack what this node has kept */
            hr_estimates_mix_failover(hr_recovery_estimates(recovery, p), p);
        }
        if (is_copied) {
            hr_estimates_note_copy(hr_limiter_estimates(ownership->holdings.limiters[0]), p);
        }
    }
}

/* Marks all usage if this node lost its store, and so its journal, or joins a separately founded region, whose counts
 * merge only by maximum. If it has come with an empty store, the core judges that once it knows the region's marks. */
static void note_lost_store(const struct hr_ownership *ownership, const struct hr_partition_map *map)
{
    const struct hr_view *view = &ownership->view;
    struct hr_estimates *estimates = hr_limiter_estimates(ownership->holdings.limiters[0]);
    const bool had_map = view->map.cluster_id != 0, is_same_cluster = map->cluster_id == view->map.cluster_id;
    const bool is_lost = view->has_lost_store || (is_foreign(view, map) && is_among_members(view, map));
    bool has_counters = false;
    for (uint32_t i = 0; i < ownership->holdings.worker_count && !is_same_cluster; i++) {
        has_counters |= hr_limiter_usage(ownership->holdings.limiters[i]).counters > 0;
    }
    estimates->is_replacement |= is_lost && !had_map && !has_counters;
    if ((is_lost && !estimates->is_replacement) || (had_map && has_counters)) {
        hr_estimates_mark_partition(estimates, HR_ALL_PARTITIONS, HR_CAUSE_LOST_STORE);
    }
}

/* Opens an absence for each evicted node, which may have journal entries. */
static void note_evictions(const struct hr_ownership *ownership, const struct hr_partition_map *map)
{
    const struct hr_view *view = &ownership->view;
    struct hr_estimates *estimates = hr_limiter_estimates(ownership->holdings.limiters[0]);
    for (uint8_t node = 0; is_next_map(view, map) && node < view->map.count; node++) {
        const struct hr_peer *peer = hr_view_peer(view, node);
        if ((map->evicted & hr_node_bit(node)) == 0) {
            continue;
        }
        if (peer != NULL && ownership->heartbeats.exposures[peer->slot].had_no_backlog) {
            hr_estimates_bound_absence(estimates, peer->id, (uint32_t)map->version);
        }
        if (peer == NULL || hr_view_level(view, peer) >= HR_LEVEL_JOURNAL) {
            hr_estimates_open_absence(estimates, view->map.members[node], (uint32_t)map->version);
        }
    }
}

void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    hr_assert(map != &view->map);
    hr_assert(map->cluster_id != 0);
    view->has_lost_store = has_lost_store(&ownership->holdings, map);
    view->is_withdrawn |= view->has_lost_store;
    view->is_unconfirmed = may_have_shares(ownership) && is_unconfirmed(view, map);
    ownership->majority_since = now;
    if (view->first_version == 0) {
        view->first_version = (uint32_t)map->version;
    }
    ownership->eviction_due_at = now + EVICTION_WAIT_NS;
    note_lost_store(ownership, map);
    note_evictions(ownership, map);
    adopt_parts(ownership, map, now);
    hr_voter_end_ballot(&ownership->voter, map, now);
    ownership->grants.self_granted = INT64_MAX;
    ownership->leader.evicted |= map->evicted;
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

void hr_ownership_announce(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    hr_ownership_adopt(ownership, map, now);
    for (uint32_t i = 0; i < ownership->view.peer_count; i++) {
        ownership->view.peers[i].push_at = 0;
        hr_voter_push_map(&ownership->voter, &ownership->view.peers[i], now);
    }
}

/* The map is confirmed as the latest if a node has a lease under it, or if every majority includes a voter that knows
 * no later one. Failing that, a majority continues with the same map in the next timeline. That changes no role, and so
 * needs no vote. */
void hr_ownership_confirm_map(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    hr_node_set present = hr_node_bit(view->self), voters = 0, leaving = 0, left = 0;
    bool has_lease = false;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (hr_view_is_shared(view, peer) && hr_peer_is_heard(peer, HR_LEASE_NS, now)) {
            present |= hr_node_bit(peer->node);
            voters |= peer->is_mute ? 0 : hr_node_bit(peer->node);
            has_lease |= peer->has_lease && !peer->is_mute;
        }
        leaving |= peer->is_leaving ? hr_node_bit(peer->node) : 0;
        left |= peer->has_left ? hr_node_bit(peer->node) : 0;
    }
    /* A peer that is shutting down abstains too, but it can confirm the map after its next start. */
    const hr_node_set unable_to_confirm = ((present & ~leaving) | left) & ~voters;
    const bool is_in_vain = hr_view_is_majority(view, unable_to_confirm);
    if (!may_have_shares(ownership) || has_lease || !hr_view_is_majority(view, ~voters)) {
        view->is_unconfirmed = false;
        hr_save_marks_note(&ownership->changes, true);
    } else if (!hr_view_is_majority(view, present)) {
        ownership->majority_since = now;
    } else if (now - ownership->majority_since >= (is_in_vain ? HR_LAPSE_NS : CONFIRMATION_WAIT_NS)) {
        ownership->scratch = view->map;
        ownership->scratch.version += HR_MAP_TIMELINE_VERSIONS;
        hr_ownership_announce(ownership, &ownership->scratch, now);
        hr_assert(!view->is_unconfirmed);
    }
}

/* A node that lost its store waits for the members that have the copies: silent ones, and those that could take over
 * once the region can vote. It continues with empty partitions if they have all left, or if a majority has long been
 * present without an heir among them, as when all have lost their stores. */
void hr_ownership_await_eviction(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    hr_node_set heard = 0, remaining = 0, heirs = 0;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        heard |= hr_peer_is_heard(peer, HR_LEASE_NS, now) ? hr_node_bit(peer->node) : 0;
        remaining |= peer->has_left ? 0 : hr_node_bit(peer->node);
        heirs |= hr_peer_is_in_contact(peer, now) && !peer->is_leaving ? hr_node_bit(peer->node) : 0;
    }
    bool have_left = remaining == 0 && now - view->started_at >= HR_OWNERSHIP_SEEKS_NS;
    const bool has_majority = heard != 0 && hr_view_is_majority(view, heard | hr_node_bit(view->self));
    /* The planner accepts only an heir that a majority hears, and withdrawn nodes report that they hear nobody. */
    const bool has_heir = heirs != 0 && hr_view_is_majority(view, hr_view_contacts(view, now));
    if (view->is_unconfirmed || (!have_left && (has_heir || !has_majority))) {
        ownership->eviction_due_at = now + EVICTION_WAIT_NS;
    } else if (have_left || now >= ownership->eviction_due_at) {
        view->has_lost_store = false;
        hr_estimates_mark_partition(hr_limiter_estimates(ownership->holdings.limiters[0]), HR_ALL_PARTITIONS,
                                    HR_CAUSE_LOST_STORE);
        adopt_parts(ownership, &view->map, now);
        hr_handover_review(&ownership->handover);
        hr_save_marks_note(&ownership->changes, true);
    }
}

/* Returns to the state before any map, discarding a region that this node founded meanwhile. */
static void forget_map(struct hr_ownership *ownership, hr_ns now)
{
    hr_voter_end_ballot(&ownership->voter, NULL, now);
    ownership->view.has_lost_store = ownership->view.is_unconfirmed = false;
    hr_holdings_forget(&ownership->holdings);
    hr_recovery_forget(&ownership->handover.recovery);
    memset(ownership->successions, 0, sizeof(ownership->successions));
    memset(&ownership->view.map, 0, sizeof(ownership->view.map));
    hr_ownership_locate(ownership);
    hr_handover_review(&ownership->handover);
}

/* A node that lost its store stays silent, as if dead, until its standbys have taken over with their copies. If they
 * are no majority without it, it adopts the map, holds nothing, and proposes its own eviction (leader.c). */
void hr_ownership_offer(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    struct hr_view *view = &ownership->view;
    if (view->is_stopping ||
        !hr_partition_map_outranks(map->cluster_id, map->version, view->map.cluster_id, view->map.version)) {
        return;
    }
    hr_node_set others = hr_partition_map_all(map) & ~hr_node_bit(hr_partition_map_find(map, view->self_id));
    bool has_lost = is_foreign(view, map) && names_as_holder(view, map);
    bool is_lost = has_lost && hr_partition_map_is_majority(map, others, 0);
    if (has_lost && others == 0) { /* there are no copies */
        hr_estimates_mark_partition(hr_limiter_estimates(ownership->holdings.limiters[0]), HR_ALL_PARTITIONS,
                                    HR_CAUSE_LOST_STORE);
    }
    if (is_lost && view->silent_until == 0) {
        view->silent_until = now + STORE_LOST_WAIT_NS;
        forget_map(ownership, now);
    }
    if (!is_lost || now >= view->silent_until) {
        hr_ownership_adopt(ownership, map, now);
    }
}

bool hr_ownership_has_store(const struct hr_ownership *ownership)
{
    return ownership->view.map.cluster_id != 0 && !ownership->view.has_lost_store && !ownership->view.is_unconfirmed;
}

static enum hr_force_verdict judge_force(const struct hr_ownership *ownership, hr_ns now, uint32_t *ret_member)
{
    const struct hr_view *view = &ownership->view;
    if (!hr_ownership_has_store(ownership)) {
        return HR_FORCE_NO_STORE;
    }
    if (hr_view_is_majority(view, hr_view_contacts(view, now))) {
        return HR_FORCE_HAS_MAJORITY;
    }
    bool is_early = view->is_leaving || now - view->started_at < HR_OWNERSHIP_SEEKS_NS;
    bool has_failing_store = hr_save_marks_state(&ownership->changes) == HR_STORE_FAILING;
    for (const struct hr_peer *peer = view->peers; peer < view->peers + view->peer_count; peer++) {
        if (hr_peer_is_in_contact(peer, now)) {
            is_early |= !hr_view_is_shared(view, peer);
            has_failing_store |= peer->store == HR_STORE_FAILING;
        } else if (hr_member_is_live(hr_view_member(view, peer))) {
            *ret_member = peer->member;
            return HR_FORCE_MEMBER_LIVE;
        }
    }
    if (hr_map_era(view->map.version) >= HR_MAP_ERAS_MAX ||
        (view->self == HR_NODE_NONE && view->map.count == HR_REGION_NODES_MAX)) {
        return HR_FORCE_EXHAUSTED;
    }
    if (has_failing_store) {
        return HR_FORCE_STORE_FAILS;
    }
    return is_early ? HR_FORCE_TOO_EARLY : HR_FORCE_OK;
}

/* Marks all usage, since the removed nodes' journals are lost. The peers get the map as they would after a vote. */
enum hr_force_verdict hr_ownership_force(struct hr_ownership *ownership, bool keeps_timeline, hr_ns now,
                                         uint32_t *ret_member)
{
    struct hr_view *view = &ownership->view;
    const enum hr_force_verdict verdict = judge_force(ownership, now, ret_member);
    if (verdict == HR_FORCE_OK) {
        hr_leader_plan_forced(&ownership->leader, &ownership->scratch, now);
        ownership->scratch.version += keeps_timeline ? 0 : HR_MAP_TIMELINE_VERSIONS;
        hr_ownership_announce(ownership, &ownership->scratch, now);
        hr_assert(hr_view_contacts(view, now) == hr_partition_map_all(&view->map));
        hr_estimates_mark_partition(hr_limiter_estimates(ownership->holdings.limiters[0]), HR_ALL_PARTITIONS,
                                    HR_CAUSE_LOST_STORE);
        hr_ownership_set_deadline(ownership);
    }
    return verdict;
}
