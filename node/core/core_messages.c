#include "gossip/message/protocol_level.h"
#include "node/core/backup/backup_state.h"
#include "node/core/core_state.h"
#include "region/global/loose/wire.h"
#include "region/ownership/remote_clocks.h"

static_assert(HR_HOLD_BYTES_MAX <= HR_CORE_MESSAGE_BYTES_MAX, "messages between cores are bounded");
static_assert(HR_CALL_ANSWER_BYTES_MAX + HR_ANSWER_HEAD_BYTES < HR_CORE_MESSAGE_BYTES_MAX,
              "answers between cores are bounded");

/* Returns the member index of the node that a worker id belongs to. */
static uint32_t find_node(struct hr_core *core, uint64_t worker)
{
    uint32_t *found = &core->found[worker % HR_CORE_FOUND_MAX];
    return *found = hr_members_find_node_again(core->members, worker, *found);
}

/* --- receiving --- */

static void receive_swim(struct hr_node_state *node, uint64_t from, struct hr_span body, hr_ns now)
{
    hr_swim_receive(node->swim, from, body, now);
    hr_node_note_members(node, now);
}

/* Partitions will follow, and must not be served under outdated or unchecked limits. */
static void receive_ownership(struct hr_node_state *node, const struct hr_opened *message, uint32_t member,
                              struct hr_now now)
{
    hr_replicated_map_catch_up(&node->replicated_map, message->from, node->outbox);
    if (hr_placement_check_admits(node, member)) {
        hr_node_replicate_batches(node, now);
        hr_ownership_receive(node->ownership, message->kind, member, message->body, now);
        hr_node_store_arrivals(node, now.steady);
        hr_node_update_estimates(node, now);
        if (node->caps != NULL) {
            hr_cap_keeper_follow_timeline(node->caps, now);
        }
        hr_node_replicate_batches(node, now);
    }
}

static void receive_hot(struct hr_core *core, uint64_t from, struct hr_span body, struct hr_now now)
{
    if (hr_hot_receive(core->hot, from, body, now)) {
        hr_core_resume_recalled(core, now);
    }
    hr_shard_note_change(core->shard, now.steady);
}

/* A node that is configured with one region has no global caps. */
static void receive_global(struct hr_node_state *node, const struct hr_opened *message, uint32_t member,
                           struct hr_now now)
{
    if (node->caps == NULL) {
        return;
    }
    if (message->kind == HR_PEER_MESSAGE_CAPS) {
        hr_cap_keeper_receive(node->caps, message->from, message->body, now);
    } else if (hr_loose_receive(node->loose, member, message, now)) {
        hr_shard_note_change(node->first->shard, now.steady);
    }
}

static void receive_holds(struct hr_core *core, const struct hr_opened *message, struct hr_now now)
{
    hr_holds_receive(core->holds, message->from, message->kind, message->body, now);
    hr_shard_note_change(core->shard, now.steady);
}

static void pass_to_driver(struct hr_node_state *node, const struct hr_opened *message, struct hr_now now)
{
    if (node->handlers[message->kind].handle != NULL) {
        node->handlers[message->kind].handle(node->handlers[message->kind].user, message->from, message->body, now);
    }
}

static void receive_table(struct hr_node_state *node, const struct hr_opened *message, struct hr_now now)
{
    if (message->kind == HR_PEER_MESSAGE_CATALOG) {
        hr_replicated_map_receive(&node->replicated_map, message->from, message->body, node->outbox);
        return;
    }
    if (message->kind == HR_PEER_MESSAGE_MARKS) {
        hr_table_exchange_receive(&node->mark_exchange, message->from, message->body, now.wall);
        hr_node_update_estimates(node, now);
        return;
    }
    bool is_lists = message->kind == HR_PEER_MESSAGE_LISTS;
    hr_table_exchange_receive(is_lists ? &node->list_exchange : &node->override_exchange, message->from, message->body,
                              hr_core_expiry_time(node->first, now));
    hr_core_note_overrides(node->first);
}

static void receive_from_worker(struct hr_core *core, const struct hr_opened *message, struct hr_now now)
{
    if (message->kind == HR_PEER_MESSAGE_NUDGE) {
        hr_core_note_nudge(core);
    } else if (message->kind == HR_PEER_MESSAGE_CROSS_SHARD) {
        hr_core_run_cross_shard(core, (uint32_t)(message->from - core->node), message->body, now);
    } else {
        hr_cross_shard_take_answers(&core->cross_shard, message->body);
    }
}

/* The messages with which nodes compare their limits and run-time changes. */
static void receive_comparison(struct hr_node_state *node, const struct hr_opened *message, uint32_t member, hr_ns now)
{
    if (message->kind == HR_PEER_MESSAGE_RELOAD) {
        hr_reload_barrier_receive(&node->reload_barrier, node->members, node->outbox, member, message->body);
    } else if (message->kind == HR_PEER_MESSAGE_PLACEMENT) {
        hr_placement_check_receive(node, member, message->body, now);
    } else {
        hr_catch_up_receive(node, member, message->body);
    }
}

/* The handler of each kind in gossip/message/kinds.h. There is no default, so a missing kind does not compile. `member`
 * is the sender's index, if it is another member. */
static void dispatch(struct hr_core *core, const struct hr_opened *message, uint32_t member, struct hr_now now)
{
    const uint64_t from = message->from;
    const struct hr_span body = message->body;
    switch (message->kind) {
    case HR_PEER_MESSAGE_SWIM:
        receive_swim(hr_node_to_change(core), from, body, now.steady);
        break;
    case HR_PEER_MESSAGE_HEARTBEAT:
    case HR_PEER_MESSAGE_STREAM:
    case HR_PEER_MESSAGE_OWNERSHIP:
    case HR_PEER_MESSAGE_CLOCK:
    case HR_PEER_MESSAGE_RELAY:
        receive_ownership(hr_node_to_change(core), message, member, now);
        break;
    case HR_PEER_MESSAGE_REMOTE_CLOCK:
        hr_ownership_receive_remote_clock(core->ownership, member, body, now.steady);
        break;
    case HR_PEER_MESSAGE_CALL:
    case HR_PEER_MESSAGE_ANSWER:
        hr_router_receive(core->router, from, message->kind, body, now);
        break;
    case HR_PEER_MESSAGE_HOLD:
    case HR_PEER_MESSAGE_HELD:
    case HR_PEER_MESSAGE_OUTCOME:
    case HR_PEER_MESSAGE_STANDBY_HOLD:
    case HR_PEER_MESSAGE_STANDBY_HELD:
    case HR_PEER_MESSAGE_LATE_CHARGES:
        receive_holds(core, message, now);
        break;
    case HR_PEER_MESSAGE_HOT:
        receive_hot(core, from, body, now);
        break;
    case HR_PEER_MESSAGE_NUDGE:
    case HR_PEER_MESSAGE_CROSS_SHARD:
    case HR_PEER_MESSAGE_CROSS_SHARD_DONE:
        receive_from_worker(core, message, now);
        break;
    case HR_PEER_MESSAGE_CAPS:
    case HR_PEER_MESSAGE_USAGE:
        receive_global(hr_node_to_change(core), message, member, now);
        break;
    case HR_PEER_MESSAGE_CATALOG:
    case HR_PEER_MESSAGE_LISTS:
    case HR_PEER_MESSAGE_OVERRIDES:
    case HR_PEER_MESSAGE_MARKS:
        receive_table(hr_node_to_change(core), message, now);
        break;
    case HR_PEER_MESSAGE_SIGNALS:
        hr_signal_exchange_receive(&core->signals, from, body, now.steady);
        break;
    case HR_PEER_MESSAGE_RELOAD:
    case HR_PEER_MESSAGE_PLACEMENT:
    case HR_PEER_MESSAGE_CATCH_UP:
        receive_comparison(hr_node_to_change(core), message, member, now.steady);
        break;
    case HR_PEER_MESSAGE_BACKUP:
        hr_backup_receive(hr_node_to_change(core), from, body, now);
        break;
    case HR_PEER_MESSAGE_ACTIVITY:
    case HR_PEER_MESSAGE_UNUSED:
    case HR_PEER_MESSAGE_DRIFT:
    case HR_PEER_MESSAGE_SEARCH:
        pass_to_driver(hr_node_to_change(core), message, now);
        break;
    case HR_PEER_MESSAGE_DETOUR: /* hr_core_receive has unwrapped it, and no detour carries another */
        break;
    }
}

/* The secret alone does not make a sender a member. It will resend once it is one. */
static bool may_send(const struct hr_core *core, uint32_t member, enum hr_peer_senders senders)
{
    const struct hr_members *members = core->members;
    if (member == HR_MEMBER_NONE || hr_member_is_too_old(&members->all[member])) {
        return senders == HR_SENDERS_ANYONE;
    }
    bool is_of_region = hr_member_is_near(members, &members->all[member]);
    return senders == (is_of_region ? HR_SENDERS_REGION : HR_SENDERS_OTHER_REGIONS) || senders == HR_SENDERS_CLUSTER ||
           senders == HR_SENDERS_ANYONE;
}

bool hr_core_is_sealed(const struct hr_core *core, struct hr_span packet)
{
    return !core->is_alone && hr_envelope_is_sealed(&core->envelope, packet);
}

uint32_t hr_core_worker_for(const struct hr_core *core, struct hr_span packet, bool *ret_is_node_wide)
{
    uint64_t to = 0;
    enum hr_peer_message_kind kind;
    *ret_is_node_wide = !hr_envelope_peek(packet, &to, &kind) || !hr_peer_message_is_known(kind) ||
                        hr_peer_message_info(kind)->receiver == HR_RECEIVER_NODE;
    return !*ret_is_node_wide && to - core->node < core->slice.count ? (uint32_t)(to - core->node) : 0;
}

/* The packet that a detour brings is checked like any other, but is no sign that its sender's own link works. */
static void receive_detour(struct hr_core *core, uint32_t relay, struct hr_span body, struct hr_now now)
{
    const struct hr_span packet = hr_detours_receive(hr_node_to_change(core)->detours, relay, body, now.steady);
    struct hr_opened message;
    if (packet.bytes == 0 || hr_envelope_open(&core->envelope, packet, &message) != HR_REFUSED_NOT) {
        return;
    }
    const uint32_t member = find_node(core, message.from);
    if (may_send(core, member, hr_peer_message_info(message.kind)->senders)) {
        dispatch(core, &message, member, now);
    }
}

/* The heartbeats of loose caps and the clocks of regions both return a reading of this node's steady clock. */
static void note_round_trip(struct hr_node_state *node, uint32_t member, const struct hr_opened *message, hr_ns now)
{
    if (message->kind == HR_PEER_MESSAGE_USAGE) {
        struct hr_le_reader in = hr_le_reader_of(message->body);
        struct hr_loose_head head;
        if (hr_loose_read_head(&in, &head) && head.echo != 0 && head.echo <= now) {
            hr_detours_note_round_trip(node->detours, member, now - head.echo - head.held_ns);
        }
    } else if (message->kind == HR_PEER_MESSAGE_REMOTE_CLOCK) {
        struct hr_remote_clock_message clock;
        if (hr_remote_clock_message_decode(message->body, &clock) == HR_OK && clock.echo != 0) {
            hr_detours_note_round_trip(node->detours, member, now - clock.echo);
        }
    }
}

/* A packet to the first seed that comes back shows that this node is that seed. */
static void note_returned(struct hr_core *core)
{
    const uint64_t returned = core->envelope.returned;
    if (hr_core_is_first(core) && returned != 0 && returned == hr_node_of(core)->first_seed_sequence) {
        hr_node_to_change(core)->has_reached_self = true;
    }
}

static bool is_answer(enum hr_peer_message_kind kind)
{
    return kind == HR_PEER_MESSAGE_ANSWER || kind == HR_PEER_MESSAGE_HELD || kind == HR_PEER_MESSAGE_STANDBY_HELD;
}

uint32_t hr_core_receive(struct hr_core *core, struct hr_span packet, struct hr_now now)
{
    struct hr_opened message;
    core->now = now;
    if (core->is_alone || hr_envelope_open(&core->envelope, packet, &message) != HR_REFUSED_NOT) {
        note_returned(core);
        return HR_MEMBER_NONE;
    }
    const struct hr_peer_message_info *info = hr_peer_message_info(message.kind);
    if (info->receiver == HR_RECEIVER_NODE && !hr_core_is_first(core)) {
        return HR_MEMBER_NONE;
    }
    uint32_t member = find_node(core, message.from);
    if (!may_send(core, member, info->senders)) {
        return member;
    }
    if (info->channel == HR_CHANNEL_GOSSIP && member != HR_MEMBER_NONE) {
        note_round_trip(hr_node_to_change(core), member, &message, now.steady);
        hr_detours_heard(hr_node_to_change(core)->detours, member, &message, now.steady);
    }
    if (is_answer(message.kind) && member != HR_MEMBER_NONE) {
        core->answered_at[member] = now.steady;
    }
    if (message.kind == HR_PEER_MESSAGE_DETOUR) {
        receive_detour(core, member, message.body, now);
    } else {
        dispatch(core, &message, member, now);
    }
    if (info->senders == HR_SENDERS_REGION) {
        hr_core_run_local(core, now);
    }
    return info->senders == HR_SENDERS_ANYONE ? hr_members_find(core->members, message.from) : member;
}

void hr_core_receive_message(struct hr_core *core, uint32_t from, enum hr_peer_message_kind kind, struct hr_span body,
                             struct hr_now now)
{
    hr_assert(from < core->slice.count);
    hr_assert(hr_peer_message_info(kind)->receiver == HR_RECEIVER_WORKER);
    core->now = now;
    dispatch(core, &(struct hr_opened){.from = core->node + from, .kind = kind, .body = body}, HR_MEMBER_NONE, now);
}

/* --- sending --- */

/* Fills in the packet's destination. False: the receiver is no longer known, or is too old. */
static bool address_message(struct hr_core *core, const struct hr_peer_message *message, struct hr_packet *packet)
{
    packet->channel = message->channel;
    packet->member = message->to == 0 ? HR_MEMBER_NONE : find_node(core, message->to);
    if (packet->member == HR_MEMBER_NONE) {
        packet->address = message->address;
        if (message->to == 0 && hr_core_is_first(core) &&
            hr_swim_is_first_seed(hr_node_of(core)->swim, message->address)) {
            hr_node_to_change(core)->first_seed_sequence = core->envelope.sent_to_anyone;
        }
        return message->address.bytes > 0;
    }
    const struct hr_member *member = &core->members->all[packet->member];
    packet->address = hr_span_of(message->channel == HR_CHANNEL_PEER ? member->rpc : member->gossip);
    return message->kind == HR_PEER_MESSAGE_SWIM || !hr_member_is_too_old(member);
}

static bool next_message(struct hr_core *core, struct hr_now now, struct hr_peer_message *ret_message)
{
    if (core->hot != NULL && hr_hot_has_messages(core->hot)) {
        hr_hot_flush(core->hot);
    }
    return hr_outbox_next(&core->outbox, ret_message) || hr_router_next_message(core->router, now, ret_message);
}

bool hr_core_has_packet(const struct hr_core *core)
{
    return core->outbox.count > 0 || hr_cross_shard_has_message(&core->cross_shard) ||
           (core->hot != NULL && hr_hot_has_messages(core->hot)) ||
           (core->router != NULL && hr_router_has_message(core->router));
}

bool hr_core_next_packet(struct hr_core *core, struct hr_now now, struct hr_packet *ret_packet)
{
    struct hr_peer_message message;
    *ret_packet = (struct hr_packet){.is_inside = true};
    if (hr_cross_shard_next_message(&core->cross_shard, &ret_packet->member, &ret_packet->kind, &ret_packet->bytes)) {
        return true;
    }
    while (core->router != NULL && next_message(core, now, &message)) {
        const struct hr_peer_message_info *info = hr_peer_message_info(message.kind);
        uint64_t worker = message.to - core->node;
        hr_assert(message.channel == info->channel || message.kind == HR_PEER_MESSAGE_SWIM ||
                  message.kind == HR_PEER_MESSAGE_CATCH_UP);
        *ret_packet = (struct hr_packet){.kind = message.kind, .is_inside = worker < core->slice.count};
        if (ret_packet->is_inside && (info->receiver == HR_RECEIVER_NODE || core->slice.count == 1)) {
            continue; /* a reply to a sender that used one of this node's own ids */
        }
        if (ret_packet->is_inside) {
            hr_assert(message.body.bytes <= HR_CORE_MESSAGE_BYTES_MAX);
            ret_packet->member = (uint32_t)worker;
            ret_packet->bytes = message.body;
            return true;
        }
        hr_assert(info->senders != HR_SENDERS_OWN_NODE);
        size_t bytes = hr_envelope_seal(&core->envelope, &message, core->members, core->packet);
        if (bytes > 0 && address_message(core, &message, ret_packet)) {
            ret_packet->bytes = (struct hr_span){(const char *)core->packet, bytes};
            if (message.channel == HR_CHANNEL_PEER) {
                hr_holds_send_deferred(core->holds, message.to);
                core->has_sent_work |=
                    message.kind == HR_PEER_MESSAGE_STREAM ||
                    (info->receiver == HR_RECEIVER_WORKER && message.kind != HR_PEER_MESSAGE_SIGNALS);
            } else if (hr_core_is_first(core) && !core->is_alone && ret_packet->member != HR_MEMBER_NONE) {
                hr_detours_sent(hr_node_to_change(core)->detours, ret_packet->member, ret_packet->bytes, now.steady);
            }
            return true;
        }
    }
    return false;
}

/* --- visits --- */

bool hr_core_has_cross_request(const struct hr_core *core, uint32_t *worker)
{
    while (*worker < core->cross_shard.worker_count && core->cross_shard.others[*worker].asked_count == 0) {
        (*worker)++;
    }
    return *worker < core->cross_shard.worker_count;
}

/* Delivers all cross-shard requests and answers that `from` has queued for `to`. */
static void deliver_messages(struct hr_core *from, struct hr_core *to, struct hr_now now)
{
    enum hr_peer_message_kind kind;
    struct hr_span body;
    while (hr_cross_shard_message_to(&from->cross_shard, to->slice.number, &kind, &body)) {
        hr_core_receive_message(to, from->slice.number, kind, body, now);
    }
}

bool hr_core_visit(struct hr_core *core, uint32_t worker, struct hr_now now)
{
    struct hr_core *host = hr_node_of(core)->cores[worker];
    deliver_messages(core, host, now);
    deliver_messages(host, core, now);
    return host->cross_shard.done_count > 0 || hr_cross_shard_has_message(&host->cross_shard) ||
           (host->store.ticket == 0 && hr_shard_has_batch(host->shard, now.steady));
}
