#include <assert.h>
#include <string.h>

#include "base/defect.h"
#include "region/ownership/ownership_state.h"

/* A node that may have forgotten a vote abstains for this long, or until the next map. */
#define FORGETFUL_NS (10 * HR_NS_PER_S)

/* How often the leader plans, and how long it waits after a map before it proposes a change that is not urgent. */
#define PLAN_NS (100 * HR_NS_PER_MS)
#define MAP_INTERVAL_NS (250 * HR_NS_PER_MS)

/* A node that owns nothing becomes eligible after this much uninterrupted contact. */
#define STEADY_NS HR_NS_PER_S

/* A node is dead this long after a majority stopped hearing it. By then the grants to it have lapsed. */
#define DEAD_NS (HR_LAPSE_NS - HR_HEARD_NS + 30 * HR_NS_PER_MS)

/* How long a node that lost its store waits for the others to reassign its partitions. They need about 1.5 s. */
#define STORE_LOST_WAIT_NS (5 * HR_NS_PER_S)

/* The shortest interval between sending the map to a peer that lacks it. */
#define PUSH_NS (100 * HR_NS_PER_MS)

static bool is_node(const struct hr_ownership *ownership)
{
    return ownership->self != HR_NODE_NONE;
}

/* --- messages --- */

static void send_vote(struct hr_ownership *ownership, const struct hr_peer *peer, struct hr_vote *vote,
                      const struct hr_partition_map *map)
{
    static_assert(sizeof(ownership->message) >= HR_VOTE_BYTES_MAX, "a vote fits");
    vote->map = (struct hr_span){"", 0};
    size_t bytes = hr_vote_encode(vote, ownership->message);
    if (map != NULL) { /* encoded in place, after the header */
        bytes += hr_partition_map_encode(map, ownership->message + bytes);
    }
    hr_ownership_send(ownership, peer, HR_PEER_MESSAGE_OWNERSHIP, (struct hr_span){(char *)ownership->message, bytes});
}

void hr_ownership_push_partition_map(struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now)
{
    if (ownership->current.cluster_id == 0 || now < peer->push_at) {
        return;
    }
    peer->push_at = now + PUSH_NS;
    struct hr_vote vote = {.kind = HR_VOTE_PARTITION_MAP,
                           .cluster_id = ownership->current.cluster_id,
                           .version = ownership->current.version};
    send_vote(ownership, peer, &vote, &ownership->current);
}

static struct hr_vote vote_of(const struct hr_ownership *ownership, enum hr_vote_kind kind, uint64_t number)
{
    return (struct hr_vote){.kind = kind,
                            .cluster_id = ownership->current.cluster_id,
                            .version = ownership->current.version + 1,
                            .number = number};
}

/* --- adopting a partition map --- */

/* The holder of a partition that is not held here. */
static uint8_t holder_of(const struct hr_ownership *ownership, const struct hr_assignment *assignment)
{
    bool may_be_source = hr_assignment_is_moving(assignment) && assignment->mode != HR_SOURCE_COPY &&
                         assignment->source != ownership->self;
    return may_be_source ? assignment->source : assignment->owner;
}

void hr_ownership_note_held(struct hr_ownership *ownership, const struct hr_peer *peer)
{
    const struct hr_partition_map *map = &ownership->current;
    bool is_current = peer->cluster_id == map->cluster_id && peer->version == map->version;
    for (uint32_t p = 0; p < HR_PARTITIONS && is_current && peer->has_held && peer->node != HR_NODE_NONE; p++) {
        bool holds = (peer->held[p / 8] >> (p % 8) & 1) != 0;
        ownership->holders[p] = holds && map->assignments[p].owner == peer->node ? peer->node : ownership->holders[p];
    }
}

void hr_ownership_locate_peers(struct hr_ownership *ownership)
{
    const struct hr_partition_map *map = &ownership->current;
    ownership->self = hr_partition_map_find(map, ownership->self_id);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        ownership->holders[p] = holder_of(ownership, &map->assignments[p]);
    }
    for (uint32_t i = 0; i < HR_REGION_NODES_MAX; i++) {
        ownership->peer_of[i] = UINT32_MAX;
    }
    ownership->gone = 0;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        peer->node = peer->id == 0 ? HR_NODE_NONE : hr_partition_map_find(map, peer->id);
        if (peer->node != HR_NODE_NONE) {
            ownership->peer_of[peer->node] = i;
            hr_ownership_note_held(ownership, peer);
            ownership->gone |= peer->is_gone ? hr_node_bit(peer->node) : 0;
        }
    }
}

static bool has_same_members(const struct hr_partition_map *a, const struct hr_partition_map *b)
{
    return a->cluster_id == b->cluster_id && a->count == b->count &&
           memcmp(a->members, b->members, a->count * sizeof(a->members[0])) == 0;
}

static uint64_t name_of(const struct hr_partition_map *map, uint8_t node)
{
    return node == HR_NODE_NONE ? 0 : map->members[node];
}

/* True if this node, as holder, has copied the partition to that member. */
static bool has_copy(const struct hr_ownership *ownership, uint32_t p, uint64_t member)
{
    const struct hr_partition_map *map = &ownership->current;
    const struct hr_assignment *assignment = &map->assignments[p];
    uint8_t part = ownership->parts[p];
    return member != 0 &&
           (((part & HR_PART_COPIED) && name_of(map, hr_assignment_keeper(assignment, ownership->self)) == member) ||
            ((part & HR_PART_COPIED_TOO) && name_of(map, hr_assignment_next_standby(assignment)) == member));
}

/* The copy flags that stay valid under the next map, for a partition held under both. */
static uint8_t copies_of(const struct hr_ownership *ownership, const struct hr_partition_map *map, uint8_t self,
                         uint32_t p)
{
    const struct hr_assignment *assignment = &map->assignments[p];
    bool has_keeper = has_copy(ownership, p, name_of(map, hr_assignment_keeper(assignment, self)));
    bool has_next_standby = has_copy(ownership, p, name_of(map, hr_assignment_next_standby(assignment)));
    return (uint8_t)((has_keeper ? HR_PART_COPIED : 0) | (has_next_standby ? HR_PART_COPIED_TOO : 0));
}

/* This node's HR_PART flags for a partition under the next map. */
static uint8_t part_of(const struct hr_ownership *ownership, const struct hr_partition_map *map, uint8_t self,
                       uint32_t p)
{
    const struct hr_assignment *old = &ownership->current.assignments[p], *assignment = &map->assignments[p];
    bool is_same_cluster = ownership->current.cluster_id == map->cluster_id;
    uint8_t part = is_same_cluster ? ownership->parts[p] : 0;
    bool is_same_right = is_same_cluster && old->epoch == assignment->epoch;
    bool is_owner = self != HR_NODE_NONE && assignment->owner == self;
    bool is_source = self != HR_NODE_NONE && assignment->source == self;
    bool is_standby = self != HR_NODE_NONE && assignment->standby == self;
    bool held = (part & HR_PART_HOLDS) != 0;
    bool holds = (is_owner && (!hr_assignment_is_moving(assignment) || (held && is_same_right))) ||
                 (is_source && held && hr_assignment_is_moving(assignment) && assignment->mode != HR_SOURCE_COPY);
    bool stays_next_standby = is_same_right && is_source && hr_assignment_next_standby(assignment) == self &&
                              hr_assignment_next_standby(old) == ownership->self;
    bool keeps_given = is_source && !holds && is_same_right &&
                       name_of(&ownership->current, old->source) == name_of(map, assignment->source) &&
                       name_of(&ownership->current, old->owner) == name_of(map, assignment->owner);
    uint8_t next = holds ? HR_PART_HOLDS : 0;
    next |= holds && is_source ? part & HR_PART_FROZEN : 0;
    next |= is_same_cluster && holds && held ? copies_of(ownership, map, self, p) : 0;
    next |= stays_next_standby ? part & HR_PART_WHOLE : 0;
    next |= keeps_given ? part & HR_PART_GIVEN : 0;
    next |= !is_owner && !is_source && !is_standby ? HR_PART_DROPPED : 0;
    return next;
}

static void take_parts(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    uint8_t self = hr_partition_map_find(map, ownership->self_id);
    ownership->dropped_count = 0;
    ownership->counts.held = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        uint8_t part = part_of(ownership, map, self, p);
        bool is_new = (part & HR_PART_HOLDS) && !(ownership->parts[p] & HR_PART_HOLDS);
        if (is_new) { /* without a hand-over: its owner died, or this is the first map */
            hr_limiter_range_take_over(hr_ownership_limiter_of(ownership, p), hr_partition_range(p), now);
            ownership->counts.uncopied += ownership->current.cluster_id != 0 && !ownership->has_copy[p];
            ownership->counts.inherited += ownership->current.cluster_id != 0;
        }
        hr_recovery_review(ownership, map, p, part & HR_PART_HOLDS);
        ownership->has_copy[p] &=
            ownership->current.cluster_id == map->cluster_id && !(part & (HR_PART_HOLDS | HR_PART_DROPPED));
        ownership->parts[p] = part;
        ownership->counts.held += (part & HR_PART_HOLDS) != 0;
        ownership->dropped_count += (part & HR_PART_DROPPED) != 0;
    }
}

/* A node that receives a map of an unknown cluster may have voted under it before losing its store, unless the
 * membership has just changed. */
static void mind_forgotten_votes(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    bool is_stranger = ownership->current.cluster_id != map->cluster_id;
    bool may_have_voted = map->version > 1 && !map->has_other_members;
    if (is_stranger && may_have_voted) {
        ownership->forgetful_version = map->version;
        ownership->forgetful_until = now + FORGETFUL_NS;
    }
}

static void begin_support(struct hr_ownership *ownership, bool is_remade, hr_ns now)
{
    for (uint32_t i = 0; i < HR_REGION_NODES_MAX && is_remade; i++) {
        ownership->supported_at[i] = ownership->supported_since[i] = now;
    }
}

void hr_ownership_adopt(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    bool is_remade = !has_same_members(&ownership->current, map);
    mind_forgotten_votes(ownership, map, now);
    take_parts(ownership, map, now);
    hr_partition_map_copy(&ownership->current, map);
    ownership->remade_at = is_remade ? now : ownership->remade_at;
    ownership->adopted_at = now;
    ownership->store_lost_until = 0;
    hr_ballot_reset(&ownership->ballot);
    ownership->owed.is_owed = false;
    ownership->self_granted = INT64_MAX;
    hr_ownership_locate_peers(ownership);
    begin_support(ownership, is_remade, now);
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        ownership->peers[i].has_held = false; /* it refers to the previous map */
        ownership->peers[i].heartbeat_at = 0;
    }
    hr_handover_review(ownership);
    hr_ownership_renew_lease(ownership);
    hr_ownership_note_change(ownership, true);
    ownership->map_seq = ownership->change_seq;
}

/* --- acceptor --- */

bool hr_ownership_may_vote(const struct hr_ownership *ownership, hr_ns now)
{
    bool is_forgetful = ownership->current.version == ownership->forgetful_version && now < ownership->forgetful_until;
    return is_node(ownership) && !is_forgetful &&
           (ownership->config.saves || now - ownership->started_at > HR_LAPSE_NS);
}

/* The nodes that have had no grant, under any map, for longer than an ownership lease. */
static hr_node_set lapsed_nodes(struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set set = 0;
    if (hr_defect(EVICTS_EARLY)) {
        return UINT64_MAX;
    }
    if (now - ownership->started_at <= HR_LAPSE_NS || now - ownership->remade_at <= HR_LAPSE_NS) {
        return 0;
    }
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(ownership, i);
        bool has_lapsed =
            i == ownership->self ? ownership->lease_until <= now : peer == NULL || now - peer->granted_at > HR_LAPSE_NS;
        set |= has_lapsed ? hr_node_bit(i) : 0;
    }
    return set;
}

/* Defers a reply until the store has the vote. A repeated request does not delay it further. */
static void owe(struct hr_ownership *ownership, uint8_t to, enum hr_vote_kind kind, uint64_t number)
{
    const struct hr_owed *owed = &ownership->owed;
    if (owed->is_owed && owed->to == to && owed->kind == kind && owed->number == number) {
        return;
    }
    hr_ownership_note_change(ownership, true);
    ownership->owed = (struct hr_owed){true, to, kind, number, ownership->change_seq};
}

/* A vote that affects this node ends its grants to itself. A vote for its own eviction also voids the earlier ones,
 * because they have not lapsed. */
static void note_own_denial(struct hr_ownership *ownership, hr_ns now)
{
    const struct hr_ballot *ballot = &ownership->ballot;
    hr_node_set self = hr_node_bit(ownership->self);
    if (ballot->accepted != 0 && (ballot->vote.evicted & self)) {
        ownership->self_granted = -1;
    } else if ((hr_ballot_denied(ballot) & self) && ownership->self_granted == INT64_MAX) {
        ownership->self_granted = now;
    }
    hr_ownership_renew_lease(ownership);
}

/* The proposer abandons its own plan when it cannot win. It pursues a map that it is bound to until the ballot times
 * out. */
static void take_refusal(struct hr_ownership *ownership, uint8_t from, uint64_t promised)
{
    struct hr_ballot *ballot = &ownership->ballot;
    hr_ballot_refused(ballot, from, promised);
    hr_node_set rest = hr_partition_map_all(&ownership->current) & ~ballot->refused;
    if (!ballot->is_adopted && !hr_partition_map_is_majority(&ownership->current, rest, ownership->gone)) {
        ballot->phase = HR_BALLOT_IDLE;
    }
}

static void refuse(struct hr_ownership *ownership, uint8_t to, uint64_t number)
{
    const struct hr_peer *peer = hr_ownership_peer_of(ownership, to);
    if (to == ownership->self) {
        take_refusal(ownership, to, ownership->ballot.promised);
        ownership->ballot.phase = ownership->ballot.is_adopted ? ownership->ballot.phase : HR_BALLOT_IDLE;
        return;
    }
    if (peer != NULL) {
        struct hr_vote vote = vote_of(ownership, HR_VOTE_REFUSED, number);
        vote.accepted = ownership->ballot.promised;
        send_vote(ownership, peer, &vote, NULL);
    }
}

static void promise(struct hr_ownership *ownership, uint8_t to, uint64_t number)
{
    if (hr_ballot_promise(&ownership->ballot, number)) {
        owe(ownership, to, HR_VOTE_PROMISE, number);
    } else {
        refuse(ownership, to, number);
    }
}

static void accept(struct hr_ownership *ownership, uint8_t to, const struct hr_vote *vote,
                   const struct hr_partition_map *map, hr_ns now)
{
    bool is_done =
        hr_ballot_accept(&ownership->ballot, vote->number, map, vote->is_adopted, lapsed_nodes(ownership, now), now);
    note_own_denial(ownership, now);
    if (is_done) {
        owe(ownership, to, HR_VOTE_ACCEPTED, vote->number);
    } else {
        refuse(ownership, to, vote->number);
    }
}

/* --- proposer --- */

static void agree(struct hr_ownership *ownership, hr_ns now)
{
    hr_partition_map_copy(&ownership->scratch, &ownership->ballot.proposal);
    hr_ownership_adopt(ownership, &ownership->scratch, now);
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        if (ownership->peers[i].id != 0) {
            ownership->peers[i].push_at = 0;
            hr_ownership_push_partition_map(ownership, &ownership->peers[i], now);
        }
    }
}

/* The proposer accepts first. */
static void vote_self(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_vote vote = vote_of(ownership, HR_VOTE_ACCEPT, ownership->ballot.number);
    vote.is_adopted = ownership->ballot.is_adopted;
    accept(ownership, ownership->self, &vote, &ownership->ballot.proposal, now);
}

static void take_promise(struct hr_ownership *ownership, uint8_t from, const struct hr_vote *vote,
                         const struct hr_partition_map *map, hr_ns now)
{
    if (hr_ballot_promised(&ownership->ballot, &ownership->current, from, vote, map, ownership->gone)) {
        ownership->ballot.resend_at = now;
        vote_self(ownership, now);
    }
}

static void take_accepted(struct hr_ownership *ownership, uint8_t from, uint64_t number, hr_ns now)
{
    if (hr_ballot_accepted(&ownership->ballot, &ownership->current, from, number, ownership->gone)) {
        agree(ownership, now);
    }
}

/* Asks the members that have not answered. The proposer's own promise is stored first, so that it never reuses a ballot
 * number. */
static void ask(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_ballot *ballot = &ownership->ballot;
    bool is_preparing = ballot->phase == HR_BALLOT_PREPARING;
    bool has_self = (ballot->answered & hr_node_bit(ownership->self)) != 0;
    if (!hr_ballot_resend_is_due(ballot, now) || (is_preparing && !has_self)) {
        return;
    }
    if (!has_self && !ownership->owed.is_owed) {
        vote_self(ownership, now); /* it refused earlier */
    }
    struct hr_vote vote = vote_of(ownership, is_preparing ? HR_VOTE_PREPARE : HR_VOTE_ACCEPT, ballot->number);
    vote.is_adopted = !is_preparing && ballot->is_adopted;
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(ownership, i);
        if (peer != NULL && !(ballot->answered & hr_node_bit(i))) {
            send_vote(ownership, peer, &vote, is_preparing ? NULL : &ballot->proposal);
        }
    }
}

void hr_ownership_pay_owed(struct hr_ownership *ownership, hr_ns now)
{
    const struct hr_owed owed = ownership->owed;
    if (!owed.is_owed || owed.seq > ownership->saved_seq) {
        return;
    }
    ownership->owed.is_owed = false;
    struct hr_vote vote = vote_of(ownership, owed.kind, owed.number);
    bool has_voted = owed.kind == HR_VOTE_PROMISE && ownership->ballot.accepted != 0;
    vote.accepted = has_voted ? ownership->ballot.accepted : 0;
    const struct hr_peer *peer = hr_ownership_peer_of(ownership, owed.to);
    if (owed.to == ownership->self && owed.kind == HR_VOTE_PROMISE) {
        ownership->ballot.resend_at = now;
        take_promise(ownership, owed.to, &vote, &ownership->ballot.vote, now);
    } else if (owed.to == ownership->self) {
        take_accepted(ownership, owed.to, owed.number, now);
    } else if (peer != NULL) {
        send_vote(ownership, peer, &vote, has_voted ? &ownership->ballot.vote : NULL);
    }
}

/* --- leader --- */

/* The nodes that each node reports hearing. Only reports under the current map count. */
static void list_heard(struct hr_ownership *ownership, hr_ns now, hr_node_set heard[HR_REGION_NODES_MAX])
{
    const struct hr_partition_map *current = &ownership->current;
    for (uint8_t i = 0; i < current->count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(ownership, i);
        bool counts = peer != NULL && peer->cluster_id == current->cluster_id && peer->version == current->version &&
                      hr_ownership_is_in_contact(peer, now);
        heard[i] = counts ? peer->hears : 0;
    }
    heard[ownership->self] = hr_ownership_heard_nodes(ownership, now);
}

/* True if a majority hears the node. */
static bool is_supported(const struct hr_ownership *ownership, uint8_t node,
                         const hr_node_set heard[HR_REGION_NODES_MAX])
{
    hr_node_set hearers = hr_node_bit(node);
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        hearers |= (heard[i] >> node & 1) << i;
    }
    return hr_partition_map_is_majority(&ownership->current, hearers, ownership->gone);
}

/* True if every node hears every other, which is the usual case. */
static bool is_whole(const struct hr_ownership *ownership, const hr_node_set heard[HR_REGION_NODES_MAX])
{
    hr_node_set all = hr_partition_map_all(&ownership->current), by_all = all;
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        by_all &= heard[i] | hr_node_bit(i);
    }
    return by_all == all;
}

static void note_support(struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set heard[HR_REGION_NODES_MAX];
    list_heard(ownership, now, heard);
    bool are_all = is_whole(ownership, heard);
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        if (are_all || is_supported(ownership, i, heard)) {
            bool was_away = now - ownership->supported_at[i] > HR_HEARD_NS;
            ownership->supported_since[i] = was_away ? now : ownership->supported_since[i];
            ownership->supported_at[i] = now;
        }
    }
}

static bool is_present(const struct hr_ownership *ownership, uint8_t node, hr_ns now)
{
    return now - ownership->supported_at[node] <= HR_HEARD_NS;
}

static bool is_mute(struct hr_ownership *ownership, uint8_t node)
{
    const struct hr_peer *peer = hr_ownership_peer_of(ownership, node);
    return peer != NULL && peer->is_mute;
}

/* The leader is the voting member with the lowest id that a majority hears. */
static bool is_leader(struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set heard[HR_REGION_NODES_MAX];
    if (!is_node(ownership)) {
        return false;
    }
    list_heard(ownership, now, heard);
    if (!is_supported(ownership, ownership->self, heard)) {
        return false;
    }
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        if (ownership->current.members[i] < ownership->self_id && is_present(ownership, i, now) &&
            !is_mute(ownership, i)) {
            return false;
        }
    }
    return true;
}

static bool owns_any(const struct hr_ownership *ownership, uint8_t node)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (ownership->current.assignments[p].owner == node) {
            return true;
        }
    }
    return false;
}

static struct hr_plan_node plan_node(struct hr_ownership *ownership, uint8_t node, hr_ns now)
{
    const struct hr_peer *peer = hr_ownership_peer_of(ownership, node);
    bool is_self = node == ownership->self;
    uint32_t member = is_self ? ownership->config.members->self : peer == NULL ? HR_MEMBER_NONE : peer->member;
    struct hr_plan_node plan = {.candidate = {.id = ownership->current.members[node]}};
    if (member != HR_MEMBER_NONE) {
        plan.candidate = hr_partition_candidate(&ownership->config.members->all[member], member);
    }
    bool is_leaving = is_self ? ownership->is_leaving : peer != NULL && peer->is_leaving;
    plan.is_gone = is_leaving || (peer != NULL && peer->has_left); /* left, or forgotten by the operator */
    bool is_sought = ownership->current.count == 2 && (peer == NULL || peer->heard_at < 0) &&
                     now - ownership->started_at < HR_OWNERSHIP_SEEKS_NS;
    plan.is_dead =
        !is_self && !is_sought && now - ownership->supported_at[node] > (hr_defect(EVICTS_EARLY) ? 0 : DEAD_NS);
    plan.is_silent = !is_self && (peer == NULL || !hr_ownership_is_in_contact(peer, now));
    bool is_steady = is_present(ownership, node, now) && now - ownership->supported_since[node] >= STEADY_NS;
    bool is_recovering = is_self ? hr_recovery_is_active(ownership, now) : peer != NULL && peer->is_recovering;
    plan.is_eligible =
        !plan.is_dead && !plan.is_gone && (((is_self || is_steady) && !is_recovering) || owns_any(ownership, node));
    bool has_held = peer != NULL && peer->has_held && peer->version == ownership->current.version &&
                    peer->cluster_id == ownership->current.cluster_id;
    plan.held = has_held ? peer->held : NULL;
    return plan;
}

static bool is_newcomer(const struct hr_peer *peer, hr_ns now)
{
    return peer->id != 0 && peer->node == HR_NODE_NONE && !peer->is_leaving && hr_ownership_is_in_contact(peer, now) &&
           now - peer->contact_since >= HR_HEARD_NS;
}

static void add_newcomers(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_plan *plan = &ownership->plan;
    for (uint32_t i = 0; i < ownership->peer_count && plan->count < ownership->config.nodes_max; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        const struct hr_member *member = &ownership->config.members->all[peer->member];
        if (is_newcomer(peer, now) && member->state != HR_MEMBER_LEFT) {
            plan->nodes[plan->count++] = (struct hr_plan_node){
                .candidate = hr_partition_candidate(member, peer->member), .is_eligible = !peer->is_recovering};
        }
    }
}

static void list_own_held(struct hr_ownership *ownership, uint8_t held[HR_PARTITION_SET_BYTES], hr_ns now)
{
    memset(held, 0, HR_PARTITION_SET_BYTES);
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        held[p / 8] |= (uint8_t)(hr_ownership_has_awaited(ownership, p, now) << (p % 8));
    }
}

static bool is_any_stuck(const struct hr_ownership *ownership, hr_ns now)
{
    bool is_stuck = ownership->ballot.accepted != 0 && now - ownership->ballot.accepted_at > HR_BALLOT_NS_MAX / 4;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        is_stuck |=
            peer->id != 0 && peer->node != HR_NODE_NONE && peer->is_stuck && hr_ownership_is_in_contact(peer, now);
    }
    return is_stuck;
}

static bool make_plan(struct hr_ownership *ownership, hr_ns now)
{
    struct hr_plan *plan = &ownership->plan;
    uint8_t held[HR_PARTITION_SET_BYTES];
    bool is_urgent = false;
    plan->current = &ownership->current;
    plan->count = ownership->current.count;
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        plan->nodes[i] = plan_node(ownership, i, now);
    }
    if (hr_ownership_is_any_moving(ownership)) { /* otherwise the plan does not read it */
        list_own_held(ownership, held, now);
        plan->nodes[ownership->self].held = held;
    }
    add_newcomers(ownership, now);
    bool is_changed = hr_plan_next(plan, &ownership->ballot.proposal, &is_urgent);
    plan->nodes[ownership->self].held = NULL;
    return is_changed && (is_urgent || now - ownership->adopted_at >= MAP_INTERVAL_NS);
}

void hr_ownership_run_leader(struct hr_ownership *ownership, hr_ns now)
{
    if (ownership->current.cluster_id == 0 || !is_node(ownership)) {
        return;
    }
    note_support(ownership, now);
    ask(ownership, now);
    if (ownership->ballot.phase != HR_BALLOT_IDLE || now < ownership->plan_at) {
        return;
    }
    ownership->plan_at = now + PLAN_NS + ownership->self * (PLAN_NS / 8);
    if (!is_leader(ownership, now) || !hr_ownership_may_vote(ownership, now)) {
        return;
    }
    bool is_stuck = is_any_stuck(ownership, now);
    if (!make_plan(ownership, now)) {
        if (!is_stuck) {
            return;
        }
        hr_partition_map_copy(&ownership->ballot.proposal, &ownership->current); /* unchanged, to end the open ballot */
        ownership->ballot.proposal.version++;
        ownership->ballot.proposal.evicted = 0;
        ownership->ballot.proposal.has_other_members = false;
    }
    hr_ballot_begin(&ownership->ballot, ownership->self, now);
    promise(ownership, ownership->self, ownership->ballot.number);
    hr_ownership_pay_owed(ownership, now);
}

/* --- receiving --- */

/* True if a map of an unknown cluster says that this node holds something. The node then lost its store, and came back
 * before it was evicted. */
static bool has_lost_store(const struct hr_ownership *ownership, const struct hr_partition_map *map)
{
    uint8_t self = hr_partition_map_find(map, ownership->self_id);
    bool holds = false;
    for (uint32_t p = 0; p < HR_PARTITIONS && self != HR_NODE_NONE; p++) {
        const struct hr_assignment *assignment = &map->assignments[p];
        bool is_moving = hr_assignment_is_moving(assignment);
        holds |= (assignment->owner == self && !is_moving) ||
                 (assignment->source == self && is_moving && assignment->mode != HR_SOURCE_COPY);
    }
    return holds && map->cluster_id != ownership->current.cluster_id;
}

/* Returns to the state before any map, discarding a region that this node founded meanwhile. */
static void forget_map(struct hr_ownership *ownership)
{
    memset(&ownership->current, 0, sizeof(ownership->current));
    memset(ownership->parts, 0, sizeof(ownership->parts));
    memset(&ownership->recovery, 0, sizeof(ownership->recovery));
    memset(ownership->has_copy, 0, sizeof(ownership->has_copy));
    ownership->dropped_count = ownership->counts.held = 0;
    hr_ballot_reset(&ownership->ballot);
    ownership->owed.is_owed = false;
    hr_ownership_locate_peers(ownership);
    hr_handover_review(ownership);
    hr_ownership_renew_lease(ownership);
}

/* A node that lost its store stays silent, as if dead, until its standbys have taken over with their copies. It does so
 * only if the others are a majority without it. */
static bool must_wait(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    hr_node_set others = hr_partition_map_all(map) & ~hr_node_bit(hr_partition_map_find(map, ownership->self_id));
    if (!has_lost_store(ownership, map) || !hr_partition_map_is_majority(map, others, 0)) {
        return false;
    }
    if (ownership->store_lost_until == 0) {
        ownership->store_lost_until = now + STORE_LOST_WAIT_NS;
        forget_map(ownership);
    }
    return now < ownership->store_lost_until;
}

static void take_map(struct hr_ownership *ownership, const struct hr_partition_map *map, hr_ns now)
{
    if (hr_partition_map_outranks(map->cluster_id, map->version, ownership->current.cluster_id,
                                  ownership->current.version) &&
        !must_wait(ownership, map, now)) {
        hr_ownership_adopt(ownership, map, now);
    }
}

/* Handles a message of the ballot on the next map, from a member of the current one. */
static void take_vote(struct hr_ownership *ownership, uint8_t from, const struct hr_vote *vote, hr_ns now)
{
    const struct hr_partition_map *map = vote->map.bytes > 0 ? &ownership->scratch : NULL;
    switch (vote->kind) {
    case HR_VOTE_PREPARE:
        if (hr_ownership_may_vote(ownership, now)) {
            promise(ownership, from, vote->number);
        }
        break;
    case HR_VOTE_ACCEPT:
        if (hr_ownership_may_vote(ownership, now)) {
            accept(ownership, from, vote, map, now);
        }
        break;
    case HR_VOTE_PROMISE:
        take_promise(ownership, from, vote, map, now);
        break;
    case HR_VOTE_ACCEPTED:
        take_accepted(ownership, from, vote->number, now);
        break;
    case HR_VOTE_REFUSED:
        take_refusal(ownership, from, vote->accepted);
        break;
    case HR_VOTE_PARTITION_MAP:
        break;
    }
    hr_ownership_pay_owed(ownership, now);
    ask(ownership, now);
}

void hr_ownership_receive_vote(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body, hr_ns now)
{
    struct hr_vote vote;
    struct hr_partition_map *map = &ownership->scratch;
    bool is_sound = hr_vote_decode(body, &vote) == HR_OK;
    if (is_sound && vote.map.bytes > 0) {
        is_sound = hr_partition_map_decode(vote.map, map) == HR_OK && map->cluster_id == vote.cluster_id &&
                   map->version == vote.version;
    }
    if (!is_sound) {
        ownership->counts.refused++;
        return;
    }
    if (vote.kind == HR_VOTE_PARTITION_MAP) {
        take_map(ownership, map, now);
        return;
    }
    const struct hr_partition_map *current = &ownership->current;
    if (vote.cluster_id != current->cluster_id || vote.version <= current->version) {
        if (hr_partition_map_outranks(current->cluster_id, current->version, vote.cluster_id, vote.version - 1)) {
            hr_ownership_push_partition_map(ownership, peer, now);
        }
        return;
    }
    if (vote.version == current->version + 1 && peer->node != HR_NODE_NONE && is_node(ownership)) {
        take_vote(ownership, peer->node, &vote, now);
    }
}
