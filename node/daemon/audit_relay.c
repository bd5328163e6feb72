#include <stdlib.h>

#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/daemon/daemon.h"

bool hr_relay_read(struct hr_span body, struct hr_relay_message *ret_message)
{
    if (body.bytes <= HR_RELAY_HEAD_BYTES || (uint8_t)body.at[0] > 1) {
        return false;
    }
    struct hr_le_reader in = hr_le_reader_of(body);
    ret_message->is_answer = hr_le_read_u8(&in) == 1;
    ret_message->id = hr_le_read_u64(&in);
    ret_message->msgid = hr_le_read_u64(&in);
    ret_message->payload = hr_le_read_bytes(&in, body.bytes - HR_RELAY_HEAD_BYTES);
    return ret_message->msgid <= HR_MSGID_MAX;
}

void hr_relay_send(const struct hr_control *control, uint64_t member, const struct hr_relay_message *message)
{
    size_t bytes = HR_RELAY_HEAD_BYTES + message->payload.bytes;
    uint8_t *body = bytes <= HR_PEER_MESSAGE_BYTES_MAX ? malloc(bytes) : NULL;
    if (body == NULL) {
        return;
    }
    struct hr_le_writer out = hr_le_writer_of(body, bytes);
    hr_le_write_u8(&out, message->is_answer);
    hr_le_write_u64(&out, message->id);
    hr_le_write_u64(&out, message->msgid);
    hr_le_write_bytes(&out, message->payload.at, message->payload.bytes);
    hr_core_send_for_driver(control->cores[0], HR_PEER_MESSAGE_SEARCH, member, (struct hr_span){(char *)body, bytes});
    free(body);
}

static bool can_ask(const struct hr_members *members, uint64_t id, struct hr_fault *ret_fault)
{
    uint32_t index = members != NULL ? hr_members_find(members, id) : HR_MEMBER_NONE;
    if (index == HR_MEMBER_NONE) {
        hr_fault_set(ret_fault, HR_CODE_NOT_FOUND, "there is no such node");
    } else if (!hr_member_is_live(&members->all[index])) {
        hr_fault_set(ret_fault, HR_CODE_UNAVAILABLE, "that node is down");
    } else if (hr_member_is_too_old(&members->all[index])) {
        hr_fault_set(ret_fault, HR_CODE_UNIMPLEMENTED, "that node is too old to be asked through another");
    } else {
        return true;
    }
    return false;
}

bool hr_relay_begin(struct hr_relay *relay, const struct hr_control *control, uint64_t member,
                    const struct hr_call *call, struct hr_fault *ret_fault)
{
    hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "too many searches are running");
    if (relay->count == HR_RELAYED_MAX || !can_ask(hr_core_members(control->cores[0]), member, ret_fault)) {
        return false;
    }
    hr_ns now = hr_clock_now(control->clock).steady;
    uint64_t id = hr_plain_hash(&call->connection, sizeof(call->connection), (uint64_t)now + call->msgid);
    relay->calls[relay->count++] =
        (struct hr_relayed_call){.call = {.connection = call->connection, .msgid = call->msgid, .method = call->method},
                                 .member = member,
                                 .id = id,
                                 .ends_at = now + HR_RELAY_NS_MAX};
    hr_relay_send(control, member, &(struct hr_relay_message){false, id, call->msgid, call->params});
    return true;
}

void hr_relay_take_answer(struct hr_relay *relay, uint64_t from, const struct hr_relay_message *answer)
{
    for (struct hr_relayed_call *call = relay->calls; call < relay->calls + relay->count; call++) {
        if (call->member == from && call->id == answer->id && call->answer == NULL &&
            (call->answer = malloc(answer->payload.bytes)) != NULL) {
            memcpy(call->answer, answer->payload.at, answer->payload.bytes);
            call->answer_bytes = answer->payload.bytes;
        }
    }
}

static void answer(struct hr_worker *worker, const struct hr_relayed_call *call)
{
    struct hr_packer out = hr_worker_begin_answer(worker);
    if (call->answer != NULL) {
        hr_pack_raw(&out, call->answer, call->answer_bytes);
    } else {
        hr_pack_failure(&out, call->call.msgid, HR_CODE_DEADLINE_EXCEEDED, "that node did not answer");
    }
    hr_worker_end_answer(worker, &call->call, &out);
}

void hr_relay_turn(struct hr_relay *relay, struct hr_worker *worker, hr_ns now)
{
    for (uint32_t i = relay->count; i-- > 0;) {
        struct hr_relayed_call call = relay->calls[i];
        if (worker != NULL && call.answer == NULL && now < call.ends_at) {
            continue;
        }
        relay->calls[i] = relay->calls[--relay->count];
        if (worker != NULL) {
            answer(worker, &call);
        }
        free(call.answer);
    }
}
