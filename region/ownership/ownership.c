#include "region/ownership/ownership.h"

#include <assert.h>
#include <string.h>

#include "base/bump.h"
#include "base/defect.h"
#include "region/ownership/ownership_state.h"
#include "region/transfer/replication.h"

/* It is ticked at least so often, on the beat. */
#define TICK_NS (25 * HR_NS_PER_MS)

/* --- start --- */

static bool is_valid(const struct hr_ownership_config *config)
{
    bool has_stream =
        config->stream_bytes == 0 || (config->stream_bytes >= (HR_COPY_MESSAGES + 1) * HR_STREAM_MESSAGE_BYTES_MAX &&
                                      config->stream_bytes <= (1U << 30));
    return config->worker_count <= HR_WORKERS_MAX && config->nodes_max >= 1 &&
           config->nodes_max <= HR_REGION_NODES_MAX && has_stream && config->life != 0;
}

static struct hr_ownership *lay_out(const struct hr_ownership_config *config, struct hr_peer **ret_peers,
                                    struct hr_bump *bump)
{
    uint32_t stream_bytes = config->stream_bytes == 0 ? HR_OWNERSHIP_STREAM_BYTES : config->stream_bytes;
    struct hr_ownership *tenure = hr_bump_take(bump, 1, sizeof(*tenure), 64);
    struct hr_peer *peers = hr_bump_take(bump, config->nodes_max, sizeof(*peers), 64);
    for (uint32_t i = 0; i < config->nodes_max; i++) {
        struct hr_stream stream;
        hr_stream_init(&stream, config->life, stream_bytes, bump);
        if (peers != NULL) {
            peers[i].stream = stream;
        }
    }
    *ret_peers = peers;
    return tenure;
}

size_t hr_ownership_bytes(const struct hr_ownership_config *config)
{
    struct hr_bump bump = {0};
    struct hr_peer *peers;
    if (!is_valid(config)) {
        return 0;
    }
    (void)lay_out(config, &peers, &bump);
    return bump.taken;
}

struct hr_ownership *hr_ownership_init(const struct hr_ownership_config *config, hr_ns now, void *memory,
                                       size_t memory_bytes)
{
    size_t needed = hr_ownership_bytes(config);
    if (needed == 0 || memory_bytes < needed) {
        return NULL;
    }
    struct hr_bump bump = {.at = memory};
    struct hr_peer *peers;
    struct hr_ownership *tenure = lay_out(config, &peers, &bump);
    tenure->config = *config;
    tenure->config.worker_count = config->worker_count == 0 ? 1 : config->worker_count;
    tenure->self_id = config->members->all[config->members->self].id;
    tenure->self = HR_NODE_NONE;
    tenure->peers = peers;
    tenure->started_at = tenure->remade_at = tenure->adopted_at = now;
    tenure->self_granted = INT64_MAX;
    tenure->lease_until = INT64_MIN;
    hr_discovery_begin(tenure, now);
    hr_ownership_members_changed(tenure, now);
    return tenure;
}

/* A node asks for the deadline in each of its turns, and most have nothing to do with this. */
void hr_ownership_set_deadline(struct hr_ownership *tenure)
{
    hr_ns deadline = tenure->tick_at;
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0) {
            hr_ns stream_at = hr_stream_deadline(&peer->stream);
            deadline = peer->pulse_at < deadline ? peer->pulse_at : deadline;
            deadline = peer->resume_at != 0 && peer->resume_at < deadline ? peer->resume_at : deadline;
            deadline = stream_at < deadline ? stream_at : deadline;
        }
    }
    tenure->deadline = deadline;
}

/* --- who is there --- */

static bool is_of_region(const struct hr_ownership *tenure, uint32_t member)
{
    const struct hr_members *members = tenure->config.members;
    return member != members->self && strcmp(members->all[member].region, members->all[members->self].region) == 0;
}

/* Whoever is in no charter and gone makes way. */
static bool may_be_replaced(const struct hr_ownership *tenure, const struct hr_peer *peer)
{
    return peer->id == 0 || (hr_partition_map_find(&tenure->current, peer->id) == HR_NODE_NONE &&
                             !hr_member_is_live(&tenure->config.members->all[peer->member]));
}

static struct hr_peer *slot_for(struct hr_ownership *tenure, uint64_t id)
{
    struct hr_peer *slot = NULL;
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        if (tenure->peers[i].id == id) {
            return &tenure->peers[i];
        }
        if (slot == NULL && may_be_replaced(tenure, &tenure->peers[i])) {
            slot = &tenure->peers[i];
        }
    }
    if (slot == NULL && tenure->peer_count < tenure->config.nodes_max) {
        slot = &tenure->peers[tenure->peer_count++];
    }
    return slot;
}

static void note_member(struct hr_ownership *tenure, uint32_t member, hr_ns now)
{
    const struct hr_member *of = &tenure->config.members->all[member];
    struct hr_peer *peer = slot_for(tenure, of->id);
    if (peer == NULL) {
        return; /* more nodes than there are slots: the others form the region */
    }
    if (peer->id != of->id) {
        struct hr_stream stream = peer->stream;
        stream.peer_life = 0;
        *peer = (struct hr_peer){
            .id = of->id, .heard_at = -1, .contact_at = -1, .stamp = -1, .clock = {-1, 0}, .acked = -1};
        peer->node = HR_NODE_NONE;
        peer->granted_at = now;
        hr_replication_skip_batches(peer);
        peer->stream = stream;
        hr_discovery_note_peer(tenure, now);
    }
    peer->member = member;
}

/* Whoever has left votes no more. But it may have voted before, for a charter that this node has not heard of: where
 * others took this node out meanwhile, and left then, their going must not make it a majority by itself. */
static void note_left(const struct hr_ownership *tenure, struct hr_peer *peer, hr_ns now)
{
    bool has_left = peer->id != 0 && tenure->config.members->all[peer->member].state == HR_MEMBER_LEFT;
    if (has_left && !peer->has_left) {
        peer->is_gone = peer->heard_at >= 0 && now - peer->heard_at <= HR_HEARD_NS &&
                        peer->lineage == tenure->current.lineage && peer->version <= tenure->current.version;
    }
    peer->has_left = has_left;
    peer->is_gone &= has_left;
}

void hr_ownership_members_changed(struct hr_ownership *tenure, hr_ns now)
{
    const struct hr_members *members = tenure->config.members;
    for (uint32_t i = 0; i < members->count; i++) {
        bool is_known = hr_partition_map_find(&tenure->current, members->all[i].id) != HR_NODE_NONE;
        if (is_of_region(tenure, i) && (hr_member_is_live(&members->all[i]) || is_known)) {
            note_member(tenure, i, now);
        }
    }
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        note_left(tenure, &tenure->peers[i], now);
    }
    hr_ownership_assignment_peers(tenure);
    hr_ownership_renew_lease(tenure);
    hr_ownership_set_deadline(tenure);
}

static struct hr_peer *peer_of_member(struct hr_ownership *tenure, uint32_t member)
{
    uint64_t id = tenure->config.members->all[member].id;
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        if (tenure->peers[i].id == id) {
            return &tenure->peers[i];
        }
    }
    return NULL;
}

/* --- events --- */

void hr_ownership_send(struct hr_ownership *tenure, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                       struct hr_span body)
{
    const struct hr_peer_message letter = {
        .to = peer->id, .lane = HR_LANE_PEER, .kind = kind, .address = {"", 0}, .body = body};
    (void)hr_outbox_put(tenure->config.outbox, &letter); /* one that has no room is as one that is lost */
}

static void send_stream(struct hr_ownership *tenure, struct hr_peer *peer, hr_ns now)
{
    size_t bytes;
    while ((bytes = hr_stream_next_letter(&peer->stream, now, tenure->letter)) > 0) {
        hr_ownership_send(tenure, peer, HR_PEER_MESSAGE_STREAM, (struct hr_span){(char *)tenure->letter, bytes});
    }
}

static void send_streams(struct hr_ownership *tenure, hr_ns now)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0 && hr_stream_deadline(&peer->stream) <= now) {
            send_stream(tenure, peer, now);
        }
    }
}

static void receive_stream(struct hr_ownership *tenure, struct hr_peer *peer, struct hr_span body, struct hr_now now)
{
    uint64_t life = hr_stream_peer_life(body);
    struct hr_stream_letter letter;
    struct hr_span message;
    if (hr_stream_open(&peer->stream, life)) {
        hr_handover_restart(tenure, peer);
    }
    enum hr_err err = hr_stream_receive(&peer->stream, body, now.steady, &letter);
    tenure->counts.refused += err == HR_E_CORRUPT;
    while (err == HR_OK && hr_stream_next_message(&letter, &message) && hr_handover_take(tenure, peer, message, now)) {
        hr_stream_take(&peer->stream);
    }
}

static void found_region(struct hr_ownership *tenure, hr_ns now)
{
    hr_partition_map_found(&tenure->scratch, tenure->config.lineage, tenure->self_id);
    hr_ownership_adopt(tenure, &tenure->scratch, now);
    tenure->counts.founded++;
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        if (hr_ownership_is_in_contact(&tenure->peers[i], now)) {
            hr_ownership_push_partition_map(tenure, &tenure->peers[i], now);
        }
    }
}

/* Silence does not tell who is cut off. If it is this node, its standbys will take over from their copies: so it goes
 * on without one only when a majority has answered it since, or when it has ceased to spend. */
static bool may_do_without(const struct hr_ownership *tenure, const struct hr_peer *peer, hr_ns now)
{
    bool is_renewed = tenure->lease_until > peer->heard_at + HR_HEARD_NS / 2 + HR_LEASE_NS;
    return now - peer->heard_at > HR_HEARD_NS &&
           (is_renewed || now >= tenure->lease_until || hr_defect(STANDBY_SPARED));
}

static void look_for_lost(struct hr_ownership *tenure, hr_ns now)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        struct hr_peer *peer = &tenure->peers[i];
        bool is_lost = peer->id != 0 && (peer->heard_at < 0 || may_do_without(tenure, peer, now));
        if (is_lost && !peer->is_lost) {
            peer->is_lost = true;
            hr_ownership_lose_copies(tenure, peer);
        }
    }
}

static void note_lapse(struct hr_ownership *tenure, hr_ns now)
{
    bool has_lease = now < tenure->lease_until;
    tenure->counts.lapses += tenure->had_lease && !has_lease;
    tenure->had_lease = has_lease;
}

/* What was restored may have taken long: its time begins when it can hear others. */
static void begin_time(struct hr_ownership *tenure, hr_ns now)
{
    if (!tenure->has_begun) {
        tenure->has_begun = true;
        tenure->started_at = now;
        hr_discovery_begin(tenure, now);
    }
}

void hr_ownership_tick(struct hr_ownership *tenure, struct hr_now now)
{
    begin_time(tenure, now.steady);
    if (hr_discovery_tick(tenure, now.steady)) {
        found_region(tenure, now.steady);
    }
    look_for_lost(tenure, now.steady);
    note_lapse(tenure, now.steady);
    hr_ownership_pay_owed(tenure, now.steady);
    hr_ownership_lead(tenure, now.steady);
    if (now.steady >= tenure->tick_at) {
        hr_handover_tick(tenure, now);
    }
    hr_handover_pump(tenure, now);
    hr_ownership_weigh_clocks(tenure, now);
    hr_ownership_tell_clock(tenure, now);
    hr_ownership_heartbeat(tenure, now.steady);
    send_streams(tenure, now.steady);
    tenure->tick_at = hr_next_beat(now.steady, TICK_NS);
    hr_ownership_set_deadline(tenure);
}

void hr_ownership_receive(struct hr_ownership *tenure, enum hr_peer_message_kind kind, uint32_t from,
                          struct hr_span body, struct hr_now now)
{
    struct hr_peer *peer =
        from < tenure->config.members->count && is_of_region(tenure, from) ? peer_of_member(tenure, from) : NULL;
    if (peer == NULL) {
        return; /* of another region, or not in the table yet: it will come again */
    }
    if (kind == HR_PEER_MESSAGE_HEARTBEAT) {
        hr_ownership_receive_heartbeat(tenure, peer, body, now.steady);
    } else if (kind == HR_PEER_MESSAGE_CLOCK) {
        hr_ownership_receive_clock(tenure, peer, body, now);
    } else if (kind == HR_PEER_MESSAGE_OWNERSHIP) {
        hr_ownership_receive_vote(tenure, peer, body, now.steady);
    } else if (kind == HR_PEER_MESSAGE_STREAM) {
        receive_stream(tenure, peer, body, now);
    }
    hr_handover_pump(tenure, now);
    send_streams(tenure, now.steady);
    hr_ownership_set_deadline(tenure);
}

hr_ns hr_ownership_deadline(const struct hr_ownership *tenure)
{
    return tenure->deadline;
}

/* Out of the charter; and do so many of the others know that they get on without this node's vote? */
static bool is_out(struct hr_ownership *tenure, hr_ns now)
{
    hr_node_set knowing = 0;
    for (uint8_t i = 0; i < tenure->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(tenure, i);
        bool knows = peer != NULL && hr_ownership_is_in_contact(peer, now) &&
                     peer->lineage == tenure->current.lineage && peer->version >= tenure->current.version;
        knowing |= knows ? hr_node_bit(i) : 0;
    }
    return hr_partition_map_is_majority(&tenure->current, knowing, tenure->gone);
}

static void begin_to_leave(struct hr_ownership *tenure)
{
    for (uint32_t i = 0; i < tenure->peer_count && !tenure->is_leaving; i++) {
        tenure->peers[i].pulse_at = 0; /* to be told at once */
    }
    tenure->is_leaving = true;
    hr_ownership_set_deadline(tenure);
}

bool hr_ownership_is_last(const struct hr_ownership *tenure)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0 && !peer->is_leaving && hr_member_is_live(&tenure->config.members->all[peer->member])) {
            return false;
        }
    }
    return true;
}

bool hr_ownership_leave(struct hr_ownership *tenure, hr_ns now)
{
    begin_to_leave(tenure);
    if (tenure->current.lineage == 0) {
        return true;
    }
    if (tenure->self != HR_NODE_NONE) {
        return tenure->current.count == 1;
    }
    return is_out(tenure, now);
}

/* --- the path of a request --- */

static uint32_t member_of(const struct hr_ownership *tenure, uint8_t node)
{
    if (node == HR_NODE_NONE) {
        return HR_MEMBER_NONE;
    }
    if (node == tenure->self) {
        return tenure->config.members->self;
    }
    uint32_t slot = tenure->peer_of[node];
    return slot == UINT32_MAX ? HR_MEMBER_NONE : tenure->peers[slot].member;
}

static inline bool is_reachable(const struct hr_ownership *tenure, uint8_t node, hr_ns now)
{
    uint32_t slot = tenure->peer_of[node];
    return slot != UINT32_MAX && tenure->peers[slot].heard_at >= 0 && now - tenure->peers[slot].heard_at <= HR_LEASE_NS;
}

/* Just started, it does not know yet who can be asked. */
static enum hr_standing nobody(const struct hr_ownership *tenure, hr_ns now)
{
    return now < tenure->discovery.wait_until ? HR_STANDING_MOVING : HR_STANDING_NOBODY;
}

/* It is held here, and not on its way to another node: with a lease this node answers for it. */
static inline bool is_free(uint8_t part)
{
    return (part & (HR_PART_HOLDS | HR_PART_FROZEN)) == HR_PART_HOLDS;
}

enum hr_standing hr_ownership_standing(const struct hr_ownership *tenure, uint32_t partition, hr_ns now,
                                       uint32_t *ret_member)
{
    uint8_t part = tenure->parts[partition];
    if (part & HR_PART_HOLDS) {
        return now >= tenure->lease_until ? nobody(tenure, now) : is_free(part) ? HR_STANDING_MINE : HR_STANDING_MOVING;
    }
    if (tenure->current.lineage == 0) {
        return nobody(tenure, now);
    }
    uint8_t holder = tenure->holders[partition];
    if (holder == tenure->self) {
        return HR_STANDING_MOVING; /* a copy is on its way here, and nobody holds it */
    }
    if (!is_reachable(tenure, holder, now)) {
        return nobody(tenure, now);
    }
    *ret_member = tenure->peers[tenure->peer_of[holder]].member;
    return HR_STANDING_AT;
}

bool hr_ownership_hears_all(const struct hr_ownership *tenure, hr_ns now)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        const struct hr_peer *peer = &tenure->peers[i];
        if (peer->id != 0 && (peer->heard_at < 0 || now - peer->heard_at > 2 * HR_HEARTBEAT_NS) &&
            hr_member_is_live(&tenure->config.members->all[peer->member])) {
            return false;
        }
    }
    return true;
}

struct hr_heard hr_ownership_heard(const struct hr_ownership *tenure, uint64_t member)
{
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        if (tenure->peers[i].id == member) {
            return tenure->peers[i].clock;
        }
    }
    return (struct hr_heard){-1, 0};
}

void hr_ownership_add_mine(const struct hr_ownership *tenure, hr_ns now, uint8_t counts[HR_PARTITIONS])
{
    for (uint32_t p = 0; p < HR_PARTITIONS && now < tenure->lease_until; p++) {
        counts[p] = (uint8_t)(counts[p] + is_free(tenure->parts[p]));
    }
}

enum hr_holding hr_ownership_holding(const struct hr_ownership *tenure, uint32_t partition)
{
    uint8_t part = tenure->parts[partition];
    return !(part & HR_PART_HOLDS) ? HR_HOLDING_NOT : part & HR_PART_FROZEN ? HR_HOLDING_GIVING : HR_HOLDING;
}

uint32_t hr_ownership_epoch(const struct hr_ownership *tenure, uint32_t partition)
{
    return tenure->current.seats[partition].epoch;
}

uint64_t hr_ownership_lineage(const struct hr_ownership *tenure)
{
    return tenure->current.lineage;
}

uint32_t hr_ownership_owner(const struct hr_ownership *tenure, uint32_t partition)
{
    return tenure->current.lineage == 0 ? HR_MEMBER_NONE : member_of(tenure, tenure->current.seats[partition].owner);
}

uint32_t hr_ownership_standby(const struct hr_ownership *tenure, uint32_t partition)
{
    return tenure->current.lineage == 0 ? HR_MEMBER_NONE : member_of(tenure, tenure->current.seats[partition].standby);
}

uint32_t hr_ownership_giver(const struct hr_ownership *tenure, uint32_t partition)
{
    return tenure->current.lineage == 0 ? HR_MEMBER_NONE : member_of(tenure, tenure->current.seats[partition].giver);
}

/* --- standby copies --- */

bool hr_ownership_has_copy(const struct hr_ownership *tenure, uint32_t partition)
{
    return hr_ownership_holds(tenure, partition) || tenure->has_copy[partition];
}

uint32_t hr_ownership_copy_member(const struct hr_ownership *tenure, uint32_t partition, hr_ns now)
{
    uint8_t holder = hr_ownership_holds(tenure, partition) ? tenure->self : tenure->holders[partition];
    uint8_t keeper = hr_assignment_keeper(hr_ownership_assignment(tenure, partition), holder);
    if (tenure->current.lineage == 0 || keeper == HR_NODE_NONE) {
        return HR_MEMBER_NONE;
    }
    return keeper == tenure->self || is_reachable(tenure, keeper, now) ? member_of(tenure, keeper) : HR_MEMBER_NONE;
}

void hr_ownership_copy(struct hr_ownership *tenure, uint32_t worker, const struct hr_store_batch *batch,
                       uint64_t ticket, struct hr_now now)
{
    tenure->lent[worker] = (struct hr_lent_batch){batch, ticket};
    for (uint32_t i = 0; i < tenure->peer_count; i++) {
        tenure->peers[i].copying[worker] = (struct hr_copying){0, 0};
    }
    hr_handover_pump(tenure, now);
    send_streams(tenure, now.steady);
    hr_ownership_set_deadline(tenure);
}

bool hr_ownership_copied(const struct hr_ownership *tenure, uint32_t worker, uint64_t ticket)
{
    return tenure->lent[worker].batch == NULL || tenure->lent[worker].ticket != ticket;
}

struct hr_ownership_counts hr_ownership_counts(const struct hr_ownership *tenure, hr_ns now)
{
    struct hr_ownership_counts counts = tenure->counts;
    counts.version = tenure->current.version;
    counts.has_lease = now < tenure->lease_until;
    return counts;
}
