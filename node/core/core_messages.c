#include <assert.h>
#include <string.h>

#include "node/core/core_state.h"

static_assert(HR_HOLD_BYTES_MAX <= HR_CORE_MESSAGE_BYTES_MAX, "messages between cores are bounded");
static_assert(HR_CALL_ANSWER_BYTES_MAX + HR_ANSWER_HEAD_BYTES < HR_CORE_MESSAGE_BYTES_MAX,
              "answers between cores are bounded");

/* --- packets --- */

static bool is_neighbour(const struct hr_core *core, uint32_t member)
{
    const struct hr_members *members = core->members;
    return member != HR_MEMBER_NONE && strcmp(members->all[member].region, members->all[members->self].region) == 0;
}

/* Returns the member index of the node that a worker id belongs to. */
static uint32_t find_node(struct hr_core *core, uint64_t worker)
{
    uint32_t *found = &core->found[worker % HR_CORE_FOUND_MAX];
    return *found = hr_members_find_node_again(core->members, worker, *found);
}

static void receive_hot(struct hr_core *core, uint64_t from, struct hr_span body, struct hr_now now)
{
    if (hr_hot_receive(core->hot, from, body, now)) {
        hr_core_resume_recalled(core, now);
    }
    hr_shard_note_change(core->shard, now.steady);
}

/* Handles a message from a node of this region. */
static void receive_of_region(struct hr_core *core, const struct hr_opened *message, uint32_t from, struct hr_now now)
{
    switch ((int)message->kind) {
    case HR_PEER_MESSAGE_HEARTBEAT:
    case HR_PEER_MESSAGE_STREAM:
    case HR_PEER_MESSAGE_OWNERSHIP:
    case HR_PEER_MESSAGE_CLOCK:
        hr_core_replicate_batches(core, now);
        hr_ownership_receive(core->ownership, message->kind, from, message->body, now);
        hr_core_replicate_batches(core, now);
        break;
    case HR_PEER_MESSAGE_CALL:
    case HR_PEER_MESSAGE_ANSWER:
        hr_router_receive(core->router, message->from, message->kind, message->body, now);
        break;
    case HR_PEER_MESSAGE_HOLD:
    case HR_PEER_MESSAGE_HELD:
    case HR_PEER_MESSAGE_OUTCOME:
    case HR_PEER_MESSAGE_STANDBY_HOLD:
    case HR_PEER_MESSAGE_STANDBY_HELD:
    case HR_PEER_MESSAGE_LATE_CHARGES:
        hr_holds_receive(core->holds, message->from, message->kind, message->body, now);
        hr_shard_note_change(core->shard, now.steady);
        break;
    case HR_PEER_MESSAGE_HOT:
        receive_hot(core, message->from, message->body, now);
        break;
    case HR_PEER_MESSAGE_SIGNALS:
        hr_signal_exchange_receive(&core->signals, message->from, message->body, now.steady);
        break;
    case HR_PEER_MESSAGE_RELOAD:
        hr_reload_barrier_receive(&core->reload_barrier, core->members, &core->outbox, from, message->body);
        break;
    case HR_PEER_MESSAGE_ACTIVITY:
        if (core->activity_handler != NULL) {
            core->activity_handler(core->activity_user, message->from, message->body, now);
        }
        break;
    default:
        break; /* HR_PEER_MESSAGE_CAPS goes between regions */
    }
}

/* True for message kinds that are for the whole node. */
static bool is_node_wide(enum hr_peer_message_kind kind)
{
    if ((kind >= HR_PEER_MESSAGE_STANDBY_HOLD && kind <= HR_PEER_MESSAGE_SIGNALS) || kind == HR_PEER_MESSAGE_HOT) {
        return false;
    }
    return kind < HR_PEER_MESSAGE_CALL || kind > HR_PEER_MESSAGE_OUTCOME;
}

uint32_t hr_core_worker_for(const struct hr_core *core, struct hr_span packet, bool *ret_is_node_wide)
{
    uint64_t to = 0;
    enum hr_peer_message_kind kind = HR_PEER_MESSAGE_SWIM;
    bool is_for_one = hr_envelope_peek(packet, &to, &kind) && to - core->node < core->slice.count;
    *ret_is_node_wide = is_node_wide(kind);
    return is_for_one && !is_node_wide(kind) ? (uint32_t)(to - core->node) : 0;
}

uint32_t hr_core_receive(struct hr_core *core, struct hr_span packet, struct hr_now now)
{
    struct hr_opened message;
    hr_core_begin_event(core, now);
    if (core->is_alone || hr_envelope_open(&core->envelope, packet, &message) != HR_REFUSED_NOT ||
        (is_node_wide(message.kind) && core->first != core)) {
        return HR_MEMBER_NONE;
    }
    if (message.kind == HR_PEER_MESSAGE_SWIM) {
        hr_swim_receive(core->swim, message.from, message.body, now.steady);
        hr_core_note_members(core, now.steady);
        return hr_members_find(core->members, message.from);
    }
    uint32_t from = find_node(core, message.from);
    if (from == HR_MEMBER_NONE) {
        return HR_MEMBER_NONE; /* The secret alone does not make a sender a member. It will resend once it is one. */
    }
    if (message.kind == HR_PEER_MESSAGE_CATALOG) {
        hr_replicated_map_receive(&core->replicated_map, message.from, message.body, &core->outbox);
    } else if (message.kind == HR_PEER_MESSAGE_LISTS) {
        hr_list_exchange_receive(&core->lists, message.from, message.body, now.wall);
    } else if (is_neighbour(core, from)) {
        receive_of_region(core, &message, from, now);
        hr_core_run_local(core, now);
    } else if (message.kind == HR_PEER_MESSAGE_CAPS && core->caps != NULL) {
        hr_cap_keeper_receive(core->caps, message.from, message.body, now);
    } else if (message.kind == HR_PEER_MESSAGE_USAGE && core->loose != NULL &&
               hr_loose_receive(core->loose, from, &message, now)) {
        hr_shard_note_change(core->shard, now.steady);
    }
    return from;
}

/* Fills in the packet's destination. False: the receiver is no longer known. */
static bool address_message(struct hr_core *core, const struct hr_peer_message *message, struct hr_packet *packet)
{
    packet->channel = message->channel;
    packet->member = message->to == 0 ? HR_MEMBER_NONE : find_node(core, message->to);
    if (packet->member == HR_MEMBER_NONE) {
        packet->address = message->address;
        return message->address.bytes > 0;
    }
    const struct hr_member *member = &core->members->all[packet->member];
    packet->address = hr_span_of(message->channel == HR_CHANNEL_PEER ? member->rpc : member->gossip);
    return true;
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
        uint64_t worker = message.to - core->node;
        *ret_packet = (struct hr_packet){.kind = message.kind, .is_inside = worker < core->slice.count};
        if (ret_packet->is_inside) {
            ret_packet->member = (uint32_t)worker;
            ret_packet->bytes = message.body;
            return true;
        }
        size_t bytes = hr_envelope_seal(&core->envelope, &message, core->members, core->packet);
        if (bytes > 0 && address_message(core, &message, ret_packet)) {
            ret_packet->bytes = (struct hr_span){(const char *)core->packet, bytes};
            return true;
        }
    }
    return false;
}

void hr_core_set_activity_handler(struct hr_core *first, hr_core_activity_handler *handler, void *user)
{
    first->activity_handler = handler;
    first->activity_user = user;
}

void hr_core_send_activity(struct hr_core *first, uint64_t to, struct hr_span body)
{
    hr_outbox_send(&first->outbox, HR_PEER_MESSAGE_ACTIVITY, to, body);
}

void hr_core_set_newest_limits(struct hr_core *first, uint64_t digest, hr_ns now)
{
    hr_reload_barrier_set(&first->reload_barrier, digest, now);
}

const struct hr_member *hr_core_await_limits(struct hr_core *first, hr_ns now)
{
    return hr_reload_barrier_poll(&first->reload_barrier, first->members, &first->outbox, now);
}

/* --- messages between the cores of the node --- */

void hr_core_receive_message(struct hr_core *core, uint32_t from, enum hr_peer_message_kind kind, struct hr_span body,
                             struct hr_now now)
{
    hr_core_begin_event(core, now);
    if (kind == HR_PEER_MESSAGE_NUDGE) {
        core->is_nudged = true;
    } else if (kind == HR_PEER_MESSAGE_SIGNALS) {
        hr_signal_exchange_receive(&core->signals, core->node + from, body, now.steady);
    } else if (kind == HR_PEER_MESSAGE_HOT) {
        receive_hot(core, core->node + from, body, now);
    } else if (kind == HR_PEER_MESSAGE_CROSS_SHARD) {
        hr_core_run_cross_shard(core, from, body, now);
    } else if (kind == HR_PEER_MESSAGE_CROSS_SHARD_DONE) {
        hr_cross_shard_take_answers(&core->cross_shard, body);
    } else if (kind == HR_PEER_MESSAGE_CALL || kind == HR_PEER_MESSAGE_ANSWER) {
        hr_router_receive(core->router, core->node + from, kind, body, now);
    } else {
        hr_holds_receive(core->holds, core->node + from, kind, body, now);
        hr_shard_note_change(core->shard, now.steady);
    }
}
