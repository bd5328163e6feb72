#include "region/ownership/ownership.h"

#include <assert.h>
#include <string.h>

#include "base/bump.h"
#include "base/defect.h"
#include "region/ownership/ownership_state.h"
#include "region/transfer/replication.h"

/* The longest time between ticks, which are aligned to multiples of it. */
#define TICK_NS (25 * HR_NS_PER_MS)

/* --- start --- */

static bool is_valid(const struct hr_ownership_config *config)
{
    bool has_stream =
        config->stream_bytes == 0 || (config->stream_bytes >= (HR_COPY_MESSAGES + 1) * HR_STREAM_MESSAGE_BYTES_MAX &&
                                      config->stream_bytes <= (1U << 30));
    return config->worker_count <= HR_WORKERS_MAX && config->nodes_max >= 1 &&
           config->nodes_max <= HR_REGION_NODES_MAX && has_stream && config->boot != 0;
}

static struct hr_ownership *lay_out(const struct hr_ownership_config *config, struct hr_peer **ret_peers,
                                    struct hr_bump *bump)
{
    uint32_t stream_bytes = config->stream_bytes == 0 ? HR_OWNERSHIP_STREAM_BYTES : config->stream_bytes;
    struct hr_ownership *ownership = hr_bump_take(bump, 1, sizeof(*ownership), 64);
    struct hr_peer *peers = hr_bump_take(bump, config->nodes_max, sizeof(*peers), 64);
    for (uint32_t i = 0; i < config->nodes_max; i++) {
        struct hr_stream stream;
        hr_stream_init(&stream, config->boot, stream_bytes, bump);
        if (peers != NULL) {
            peers[i].stream = stream;
        }
    }
    *ret_peers = peers;
    return ownership;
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
    struct hr_ownership *ownership = lay_out(config, &peers, &bump);
    ownership->config = *config;
    ownership->config.worker_count = config->worker_count == 0 ? 1 : config->worker_count;
    ownership->self_id = config->members->all[config->members->self].id;
    ownership->self = HR_NODE_NONE;
    ownership->peers = peers;
    ownership->started_at = ownership->remade_at = ownership->adopted_at = now;
    ownership->self_granted = INT64_MAX;
    ownership->lease_until = INT64_MIN;
    hr_discovery_begin(ownership, now);
    hr_ownership_members_changed(ownership, now);
    return ownership;
}

/* The deadline is cached, because the node reads it in every turn. */
void hr_ownership_set_deadline(struct hr_ownership *ownership)
{
    hr_ns deadline = ownership->tick_at;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0) {
            hr_ns stream_at = hr_stream_deadline(&peer->stream);
            deadline = peer->heartbeat_at < deadline ? peer->heartbeat_at : deadline;
            deadline = peer->resume_at != 0 && peer->resume_at < deadline ? peer->resume_at : deadline;
            deadline = stream_at < deadline ? stream_at : deadline;
        }
    }
    ownership->deadline = deadline;
}

/* --- peers --- */

static bool is_of_region(const struct hr_ownership *ownership, uint32_t member)
{
    const struct hr_members *members = ownership->config.members;
    return member != members->self && strcmp(members->all[member].region, members->all[members->self].region) == 0;
}

/* A slot can be reused if its peer is not live and not in the partition map. */
static bool may_be_replaced(const struct hr_ownership *ownership, const struct hr_peer *peer)
{
    return peer->id == 0 || (hr_partition_map_find(&ownership->current, peer->id) == HR_NODE_NONE &&
                             !hr_member_is_live(&ownership->config.members->all[peer->member]));
}

static struct hr_peer *slot_for(struct hr_ownership *ownership, uint64_t id)
{
    struct hr_peer *slot = NULL;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        if (ownership->peers[i].id == id) {
            return &ownership->peers[i];
        }
        if (slot == NULL && may_be_replaced(ownership, &ownership->peers[i])) {
            slot = &ownership->peers[i];
        }
    }
    if (slot == NULL && ownership->peer_count < ownership->config.nodes_max) {
        slot = &ownership->peers[ownership->peer_count++];
    }
    return slot;
}

static void note_member(struct hr_ownership *ownership, uint32_t member, hr_ns now)
{
    const struct hr_member *of = &ownership->config.members->all[member];
    struct hr_peer *peer = slot_for(ownership, of->id);
    if (peer == NULL) {
        return; /* more nodes than slots: the others form the region */
    }
    if (peer->id != of->id) {
        struct hr_stream stream = peer->stream;
        stream.peer_boot = 0;
        *peer = (struct hr_peer){
            .id = of->id, .heard_at = -1, .contact_at = -1, .stamp = -1, .clock = {-1, 0}, .acked = -1};
        peer->node = HR_NODE_NONE;
        peer->granted_at = now;
        hr_replication_skip_batches(peer);
        peer->stream = stream;
        hr_discovery_note_peer(ownership, now);
    }
    peer->member = member;
}

/* A node that left is no longer counted in majorities, but only if it cannot have voted for a map unknown here.
 * Otherwise peers could remove this node and then leave, which would make it a majority by itself. */
static void note_left(const struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now)
{
    bool has_left = peer->id != 0 && ownership->config.members->all[peer->member].state == HR_MEMBER_LEFT;
    if (has_left && !peer->has_left) {
        peer->is_gone = peer->heard_at >= 0 && now - peer->heard_at <= HR_HEARD_NS &&
                        peer->cluster_id == ownership->current.cluster_id &&
                        peer->version <= ownership->current.version;
    }
    peer->has_left = has_left;
    peer->is_gone &= has_left;
}

void hr_ownership_members_changed(struct hr_ownership *ownership, hr_ns now)
{
    const struct hr_members *members = ownership->config.members;
    for (uint32_t i = 0; i < members->count; i++) {
        bool is_known = hr_partition_map_find(&ownership->current, members->all[i].id) != HR_NODE_NONE;
        if (is_of_region(ownership, i) && (hr_member_is_live(&members->all[i]) || is_known)) {
            note_member(ownership, i, now);
        }
    }
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        note_left(ownership, &ownership->peers[i], now);
    }
    hr_ownership_locate_peers(ownership);
    hr_ownership_renew_lease(ownership);
    hr_ownership_set_deadline(ownership);
}

static struct hr_peer *peer_of_member(struct hr_ownership *ownership, uint32_t member)
{
    uint64_t id = ownership->config.members->all[member].id;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        if (ownership->peers[i].id == id) {
            return &ownership->peers[i];
        }
    }
    return NULL;
}

/* --- events --- */

void hr_ownership_send(struct hr_ownership *ownership, const struct hr_peer *peer, enum hr_peer_message_kind kind,
                       struct hr_span body)
{
    hr_outbox_send(ownership->config.outbox, kind, peer->id, body);
}

static void send_stream(struct hr_ownership *ownership, struct hr_peer *peer, hr_ns now)
{
    size_t bytes;
    while ((bytes = hr_stream_next_packet(&peer->stream, now, ownership->message)) > 0) {
        hr_ownership_send(ownership, peer, HR_PEER_MESSAGE_STREAM, (struct hr_span){(char *)ownership->message, bytes});
    }
}

static void send_streams(struct hr_ownership *ownership, hr_ns now)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0 && hr_stream_deadline(&peer->stream) <= now) {
            send_stream(ownership, peer, now);
        }
    }
}

static void receive_stream(struct hr_ownership *ownership, struct hr_peer *peer, struct hr_span body, struct hr_now now)
{
    uint64_t boot = hr_stream_peer_boot(body);
    struct hr_stream_packet packet;
    struct hr_span message;
    if (hr_stream_open(&peer->stream, boot)) {
        hr_handover_restart(ownership, peer);
    }
    enum hr_err err = hr_stream_receive(&peer->stream, body, now.steady, &packet);
    ownership->counts.refused += err == HR_E_CORRUPT;
    while (err == HR_OK && hr_stream_next_message(&packet, &message) &&
           hr_handover_take(ownership, peer, message, now)) {
        hr_stream_take(&peer->stream);
    }
}

static void found_region(struct hr_ownership *ownership, hr_ns now)
{
    hr_partition_map_found(&ownership->scratch, ownership->config.cluster_id, ownership->self_id);
    hr_ownership_adopt(ownership, &ownership->scratch, now);
    ownership->counts.founded++;
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        if (hr_ownership_is_in_contact(&ownership->peers[i], now)) {
            hr_ownership_push_partition_map(ownership, &ownership->peers[i], now);
        }
    }
}

/* True if batches need no longer wait for this standby. Silence does not show which side is cut off. If it is this
 * node, the standby will take over from its copy. So the wait ends only when a majority has answered since, or when the
 * ownership lease has expired and spending has stopped. */
static bool may_do_without(const struct hr_ownership *ownership, const struct hr_peer *peer, hr_ns now)
{
    bool is_renewed = ownership->lease_until > peer->heard_at + HR_HEARD_NS / 2 + HR_LEASE_NS;
    return now - peer->heard_at > HR_HEARD_NS &&
           (is_renewed || now >= ownership->lease_until || hr_defect(STANDBY_SPARED));
}

static void look_for_lost(struct hr_ownership *ownership, hr_ns now)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        struct hr_peer *peer = &ownership->peers[i];
        bool is_lost = peer->id != 0 && (peer->heard_at < 0 || may_do_without(ownership, peer, now));
        if (is_lost && !peer->is_lost) {
            peer->is_lost = true;
            hr_ownership_lose_copies(ownership, peer);
        }
    }
}

static void note_lapse(struct hr_ownership *ownership, hr_ns now)
{
    bool has_lease = now < ownership->lease_until;
    ownership->counts.lapses += ownership->had_lease && !has_lease;
    ownership->had_lease = has_lease;
}

/* Restoring may take long, so the timers start at the first tick, when the node can receive messages. */
static void begin_time(struct hr_ownership *ownership, hr_ns now)
{
    if (!ownership->has_begun) {
        ownership->has_begun = true;
        ownership->started_at = now;
        hr_discovery_begin(ownership, now);
    }
}

void hr_ownership_tick(struct hr_ownership *ownership, struct hr_now now)
{
    begin_time(ownership, now.steady);
    if (hr_discovery_tick(ownership, now.steady)) {
        found_region(ownership, now.steady);
    }
    look_for_lost(ownership, now.steady);
    note_lapse(ownership, now.steady);
    hr_ownership_pay_owed(ownership, now.steady);
    hr_ownership_run_leader(ownership, now.steady);
    if (now.steady >= ownership->tick_at) {
        hr_handover_tick(ownership, now);
    }
    hr_handover_pump(ownership, now);
    hr_ownership_weigh_clocks(ownership, now);
    hr_ownership_tell_clock(ownership, now);
    hr_ownership_heartbeat(ownership, now.steady);
    send_streams(ownership, now.steady);
    ownership->tick_at = hr_next_beat(now.steady, TICK_NS);
    hr_ownership_set_deadline(ownership);
}

void hr_ownership_receive(struct hr_ownership *ownership, enum hr_peer_message_kind kind, uint32_t from,
                          struct hr_span body, struct hr_now now)
{
    struct hr_peer *peer = from < ownership->config.members->count && is_of_region(ownership, from)
                               ? peer_of_member(ownership, from)
                               : NULL;
    if (peer == NULL) {
        return; /* from another region, or not in the table yet: it will be resent */
    }
    if (kind == HR_PEER_MESSAGE_HEARTBEAT) {
        hr_ownership_receive_heartbeat(ownership, peer, body, now.steady);
    } else if (kind == HR_PEER_MESSAGE_CLOCK) {
        hr_ownership_receive_clock(ownership, peer, body, now);
    } else if (kind == HR_PEER_MESSAGE_OWNERSHIP) {
        hr_ownership_receive_vote(ownership, peer, body, now.steady);
    } else if (kind == HR_PEER_MESSAGE_STREAM) {
        receive_stream(ownership, peer, body, now);
    }
    hr_handover_pump(ownership, now);
    send_streams(ownership, now.steady);
    hr_ownership_set_deadline(ownership);
}

hr_ns hr_ownership_deadline(const struct hr_ownership *ownership)
{
    return ownership->deadline;
}

/* True if a majority knows the current map, which does not contain this node. */
static bool is_out(struct hr_ownership *ownership, hr_ns now)
{
    hr_node_set knowing = 0;
    for (uint8_t i = 0; i < ownership->current.count; i++) {
        const struct hr_peer *peer = hr_ownership_peer_of(ownership, i);
        bool knows = peer != NULL && hr_ownership_is_in_contact(peer, now) &&
                     peer->cluster_id == ownership->current.cluster_id && peer->version >= ownership->current.version;
        knowing |= knows ? hr_node_bit(i) : 0;
    }
    return hr_partition_map_is_majority(&ownership->current, knowing, ownership->gone);
}

static void begin_to_leave(struct hr_ownership *ownership)
{
    for (uint32_t i = 0; i < ownership->peer_count && !ownership->is_leaving; i++) {
        ownership->peers[i].heartbeat_at = 0; /* announce it at once */
    }
    ownership->is_leaving = true;
    hr_ownership_set_deadline(ownership);
}

bool hr_ownership_is_last(const struct hr_ownership *ownership)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0 && !peer->is_leaving && hr_member_is_live(&ownership->config.members->all[peer->member])) {
            return false;
        }
    }
    return true;
}

bool hr_ownership_leave(struct hr_ownership *ownership, hr_ns now)
{
    begin_to_leave(ownership);
    if (ownership->current.cluster_id == 0) {
        return true;
    }
    if (ownership->self != HR_NODE_NONE) {
        return ownership->current.count == 1;
    }
    return is_out(ownership, now);
}

/* --- request path --- */

static uint32_t member_of(const struct hr_ownership *ownership, uint8_t node)
{
    if (node == HR_NODE_NONE) {
        return HR_MEMBER_NONE;
    }
    if (node == ownership->self) {
        return ownership->config.members->self;
    }
    uint32_t slot = ownership->peer_of[node];
    return slot == UINT32_MAX ? HR_MEMBER_NONE : ownership->peers[slot].member;
}

static inline bool is_reachable(const struct hr_ownership *ownership, uint8_t node, hr_ns now)
{
    uint32_t slot = ownership->peer_of[node];
    return slot != UINT32_MAX && ownership->peers[slot].heard_at >= 0 &&
           now - ownership->peers[slot].heard_at <= HR_LEASE_NS;
}

/* Requests wait during discovery, instead of failing. */
static enum hr_standing no_owner(const struct hr_ownership *ownership, hr_ns now)
{
    return now < ownership->discovery.wait_until ? HR_STANDING_MOVING : HR_STANDING_NOBODY;
}

/* True if the partition is held here and is not being handed over. */
static inline bool is_free(uint8_t part)
{
    return (part & (HR_PART_HOLDS | HR_PART_FROZEN)) == HR_PART_HOLDS;
}

enum hr_standing hr_ownership_standing(const struct hr_ownership *ownership, uint32_t partition, hr_ns now,
                                       uint32_t *ret_member)
{
    uint8_t part = ownership->parts[partition];
    if (part & HR_PART_HOLDS) {
        return now >= ownership->lease_until ? no_owner(ownership, now)
               : is_free(part)               ? HR_STANDING_MINE
                                             : HR_STANDING_MOVING;
    }
    if (ownership->current.cluster_id == 0) {
        return no_owner(ownership, now);
    }
    uint8_t holder = ownership->holders[partition];
    if (holder == ownership->self) {
        return HR_STANDING_MOVING; /* a standby's copy is in transit to this node, and no node holds the partition */
    }
    if (!is_reachable(ownership, holder, now)) {
        return no_owner(ownership, now);
    }
    *ret_member = ownership->peers[ownership->peer_of[holder]].member;
    return HR_STANDING_AT;
}

bool hr_ownership_hears_all(const struct hr_ownership *ownership, hr_ns now)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        const struct hr_peer *peer = &ownership->peers[i];
        if (peer->id != 0 && (peer->heard_at < 0 || now - peer->heard_at > 2 * HR_HEARTBEAT_NS) &&
            hr_member_is_live(&ownership->config.members->all[peer->member])) {
            return false;
        }
    }
    return true;
}

struct hr_heard hr_ownership_heard(const struct hr_ownership *ownership, uint64_t member)
{
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        if (ownership->peers[i].id == member) {
            return ownership->peers[i].clock;
        }
    }
    return (struct hr_heard){-1, 0};
}

void hr_ownership_add_mine(const struct hr_ownership *ownership, hr_ns now, uint8_t counts[HR_PARTITIONS])
{
    for (uint32_t p = 0; p < HR_PARTITIONS && now < ownership->lease_until; p++) {
        counts[p] = (uint8_t)(counts[p] + is_free(ownership->parts[p]));
    }
}

enum hr_holding hr_ownership_holding(const struct hr_ownership *ownership, uint32_t partition)
{
    uint8_t part = ownership->parts[partition];
    return !(part & HR_PART_HOLDS) ? HR_HOLDING_NOT : part & HR_PART_FROZEN ? HR_HOLDING_GIVING : HR_HOLDING;
}

uint32_t hr_ownership_epoch(const struct hr_ownership *ownership, uint32_t partition)
{
    return ownership->current.assignments[partition].epoch;
}

uint64_t hr_ownership_cluster_id(const struct hr_ownership *ownership)
{
    return ownership->current.cluster_id;
}

uint32_t hr_ownership_owner(const struct hr_ownership *ownership, uint32_t partition)
{
    return ownership->current.cluster_id == 0 ? HR_MEMBER_NONE
                                              : member_of(ownership, ownership->current.assignments[partition].owner);
}

uint32_t hr_ownership_standby(const struct hr_ownership *ownership, uint32_t partition)
{
    return ownership->current.cluster_id == 0 ? HR_MEMBER_NONE
                                              : member_of(ownership, ownership->current.assignments[partition].standby);
}

uint32_t hr_ownership_source(const struct hr_ownership *ownership, uint32_t partition)
{
    return ownership->current.cluster_id == 0 ? HR_MEMBER_NONE
                                              : member_of(ownership, ownership->current.assignments[partition].source);
}

/* --- standby copies --- */

bool hr_ownership_has_copy(const struct hr_ownership *ownership, uint32_t partition)
{
    return hr_ownership_holds(ownership, partition) || ownership->has_copy[partition];
}

uint32_t hr_ownership_copy_member(const struct hr_ownership *ownership, uint32_t partition, hr_ns now)
{
    uint8_t holder = hr_ownership_holds(ownership, partition) ? ownership->self : ownership->holders[partition];
    uint8_t keeper = hr_assignment_keeper(hr_ownership_assignment(ownership, partition), holder);
    if (ownership->current.cluster_id == 0 || keeper == HR_NODE_NONE) {
        return HR_MEMBER_NONE;
    }
    return keeper == ownership->self || is_reachable(ownership, keeper, now) ? member_of(ownership, keeper)
                                                                             : HR_MEMBER_NONE;
}

void hr_ownership_copy(struct hr_ownership *ownership, uint32_t worker, const struct hr_store_batch *batch,
                       uint64_t ticket, struct hr_now now)
{
    ownership->lent[worker] = (struct hr_lent_batch){batch, ticket};
    for (uint32_t i = 0; i < ownership->peer_count; i++) {
        ownership->peers[i].copying[worker] = (struct hr_copying){0, 0};
    }
    hr_handover_pump(ownership, now);
    send_streams(ownership, now.steady);
    hr_ownership_set_deadline(ownership);
}

bool hr_ownership_copied(const struct hr_ownership *ownership, uint32_t worker, uint64_t ticket)
{
    return ownership->lent[worker].batch == NULL || ownership->lent[worker].ticket != ticket;
}

struct hr_ownership_counts hr_ownership_counts(const struct hr_ownership *ownership, hr_ns now)
{
    struct hr_ownership_counts counts = ownership->counts;
    counts.version = ownership->current.version;
    counts.has_lease = now < ownership->lease_until;
    return counts;
}
