#include <assert.h>
#include <string.h>

#include "node/core/core_state.h"

static_assert(HR_HOLD_BYTES_MAX <= HR_CORE_LETTER_BYTES_MAX, "letters between cores are bounded");
static_assert(HR_CALL_ANSWER_BYTES_MAX + HR_ANSWER_HEAD_BYTES < HR_CORE_LETTER_BYTES_MAX, "answers too");

/* --- packets --- */

static bool is_neighbour(const struct hr_core *core, uint32_t member)
{
    const struct hr_members *members = core->members;
    return member != HR_MEMBER_NONE && strcmp(members->all[member].region, members->all[members->self].region) == 0;
}

/* Which member is the node of that worker? */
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

/* A letter among the nodes of one region. */
static void receive_of_region(struct hr_core *core, const struct hr_opened *letter, uint32_t from, struct hr_now now)
{
    switch ((int)letter->kind) {
    case HR_PEER_MESSAGE_HEARTBEAT:
    case HR_PEER_MESSAGE_STREAM:
    case HR_PEER_MESSAGE_OWNERSHIP:
    case HR_PEER_MESSAGE_CLOCK:
        hr_core_share_copies(core, now);
        hr_ownership_receive(core->tenure, letter->kind, from, letter->body, now);
        hr_core_share_copies(core, now);
        break;
    case HR_PEER_MESSAGE_CALL:
    case HR_PEER_MESSAGE_ANSWER:
        hr_router_receive(core->router, letter->from, letter->kind, letter->body, now);
        break;
    case HR_PEER_MESSAGE_HOLD:
    case HR_PEER_MESSAGE_HELD:
    case HR_PEER_MESSAGE_SETTLE:
    case HR_PEER_MESSAGE_STANDBY_HOLD:
    case HR_PEER_MESSAGE_STANDBY_HELD:
    case HR_PEER_MESSAGE_LEDGER:
        hr_holds_receive(core->holds, letter->from, letter->kind, letter->body, now);
        hr_shard_note_change(core->shard, now.steady);
        break;
    case HR_PEER_MESSAGE_HOT:
        receive_hot(core, letter->from, letter->body, now);
        break;
    case HR_PEER_MESSAGE_SIGNALS:
        hr_signal_exchange_receive(&core->signals, letter->from, letter->body, now.steady);
        break;
    case HR_PEER_MESSAGE_RELOAD:
        hr_reload_barrier_receive(&core->reload_barrier, core->members, &core->outbox, from, letter->body);
        break;
    case HR_PEER_MESSAGE_ACTIVITY:
        if (core->activity_handler != NULL) {
            core->activity_handler(core->activity_user, letter->from, letter->body, now);
        }
        break;
    default:
        break; /* HR_PEER_MESSAGE_CAPS goes between regions */
    }
}

/* Kinds of letters that are for the node as a whole. */
static bool is_common(enum hr_peer_message_kind kind)
{
    if ((kind >= HR_PEER_MESSAGE_STANDBY_HOLD && kind <= HR_PEER_MESSAGE_SIGNALS) || kind == HR_PEER_MESSAGE_HOT) {
        return false;
    }
    return kind < HR_PEER_MESSAGE_CALL || kind > HR_PEER_MESSAGE_SETTLE;
}

uint32_t hr_core_worker_for(const struct hr_core *core, struct hr_span packet, bool *ret_is_common)
{
    uint64_t to = 0;
    enum hr_peer_message_kind kind = HR_PEER_MESSAGE_SWIM;
    bool is_for_one = hr_envelope_peek(packet, &to, &kind) && to - core->node < core->slice.count;
    *ret_is_common = is_common(kind);
    return is_for_one && !is_common(kind) ? (uint32_t)(to - core->node) : 0;
}

uint32_t hr_core_receive(struct hr_core *core, struct hr_span packet, struct hr_now now)
{
    struct hr_opened letter;
    hr_core_begin_event(core, now);
    if (core->is_alone || hr_envelope_open(&core->envelope, packet, &letter) != HR_REFUSED_NOT ||
        (is_common(letter.kind) && core->first != core)) {
        return HR_MEMBER_NONE;
    }
    if (letter.kind == HR_PEER_MESSAGE_SWIM) {
        hr_swim_receive(core->swim, letter.from, letter.body, now.steady);
        hr_core_note_members(core, now.steady);
        return hr_members_find(core->members, letter.from);
    }
    uint32_t from = find_node(core, letter.from);
    if (from == HR_MEMBER_NONE) {
        return HR_MEMBER_NONE; /* who is no member has no say, whatever secret it holds; one that becomes a member says
                                  it again */
    }
    if (letter.kind == HR_PEER_MESSAGE_CATALOG) {
        hr_replicated_map_receive(&core->facts, letter.from, letter.body, &core->outbox);
    } else if (letter.kind == HR_PEER_MESSAGE_LISTS) {
        hr_list_exchange_receive(&core->lists, letter.from, letter.body, now.wall);
    } else if (is_neighbour(core, from)) {
        receive_of_region(core, &letter, from, now);
        hr_core_do_local(core, now);
    } else if (letter.kind == HR_PEER_MESSAGE_CAPS && core->caps != NULL) {
        hr_cap_keeper_receive(core->caps, letter.from, letter.body, now);
    } else if (letter.kind == HR_PEER_MESSAGE_USAGE && core->loose != NULL &&
               hr_loose_receive(core->loose, from, &letter, now)) {
        hr_shard_note_change(core->shard, now.steady);
    }
    return from;
}

/* Where a letter goes. False: its receiver is not known any more. */
static bool address_letter(struct hr_core *core, const struct hr_peer_message *letter, struct hr_packet *packet)
{
    packet->lane = letter->lane;
    packet->member = letter->to == 0 ? HR_MEMBER_NONE : find_node(core, letter->to);
    if (packet->member == HR_MEMBER_NONE) {
        packet->address = letter->address;
        return letter->address.bytes > 0;
    }
    const struct hr_member *member = &core->members->all[packet->member];
    packet->address = hr_span_of(letter->lane == HR_LANE_PEER ? member->rpc : member->gossip);
    return true;
}

static bool next_letter(struct hr_core *core, struct hr_now now, struct hr_peer_message *ret_letter)
{
    if (core->hot != NULL && hr_hot_has_messages(core->hot)) {
        hr_hot_flush(core->hot);
    }
    return hr_outbox_next(&core->outbox, ret_letter) || hr_router_next_letter(core->router, now, ret_letter);
}

bool hr_core_has_packet(const struct hr_core *core)
{
    return core->outbox.count > 0 || hr_cross_shard_has_letter(&core->errands) ||
           (core->hot != NULL && hr_hot_has_messages(core->hot)) ||
           (core->router != NULL && hr_router_has_letter(core->router));
}

bool hr_core_next_packet(struct hr_core *core, struct hr_now now, struct hr_packet *ret_packet)
{
    struct hr_peer_message letter;
    *ret_packet = (struct hr_packet){.is_inside = true};
    if (hr_cross_shard_next_letter(&core->errands, &ret_packet->member, &ret_packet->kind, &ret_packet->bytes)) {
        return true;
    }
    while (core->router != NULL && next_letter(core, now, &letter)) {
        uint64_t worker = letter.to - core->node;
        *ret_packet = (struct hr_packet){.kind = letter.kind, .is_inside = worker < core->slice.count};
        if (ret_packet->is_inside) {
            ret_packet->member = (uint32_t)worker;
            ret_packet->bytes = letter.body;
            return true;
        }
        size_t bytes = hr_envelope_seal(&core->envelope, &letter, core->members, core->packet);
        if (bytes > 0 && address_letter(core, &letter, ret_packet)) {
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
    const struct hr_peer_message message = {
        .to = to, .lane = HR_LANE_PEER, .kind = HR_PEER_MESSAGE_ACTIVITY, .body = body};
    (void)hr_outbox_put(&first->outbox, &message); /* the outbox counts what it drops */
}

void hr_core_set_newest_limits(struct hr_core *first, uint64_t digest, hr_ns now)
{
    hr_reload_barrier_set(&first->reload_barrier, digest, now);
}

const struct hr_member *hr_core_await_limits(struct hr_core *first, hr_ns now)
{
    return hr_reload_barrier_poll(&first->reload_barrier, first->members, &first->outbox, now);
}

/* --- letters between the cores of the node --- */

void hr_core_receive_letter(struct hr_core *core, uint32_t from, enum hr_peer_message_kind kind, struct hr_span body,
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
        hr_cross_shard_take_answers(&core->errands, body);
    } else if (kind == HR_PEER_MESSAGE_CALL || kind == HR_PEER_MESSAGE_ANSWER) {
        hr_router_receive(core->router, core->node + from, kind, body, now);
    } else {
        hr_holds_receive(core->holds, core->node + from, kind, body, now);
        hr_shard_note_change(core->shard, now.steady);
    }
}
