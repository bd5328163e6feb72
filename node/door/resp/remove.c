#include "node/door/resp/resp.h"
#include "rpc/api/response.h"

static void begin(const struct hr_resp_command *command, const char *flag)
{
    *hr_resp_pending(command->session, command->ticket) =
        (struct hr_resp_pending){.wait = HR_RESP_REMOVE, .remove = {.flag = flag, .open = command->count}};
}

static void submit(const struct hr_resp_command *command, enum hr_method method, const char *param,
                   struct hr_span value)
{
    struct hr_packer params = hr_channel_begin_call(command->session->channel);
    hr_pack_map(&params, 1);
    hr_pack_text(&params, hr_span_of(param));
    hr_pack_text(&params, value);
    hr_channel_submit(command->session->channel, method, command->ticket, &params);
}

void hr_resp_del(const struct hr_resp_command *command)
{
    begin(command, "reset");
    for (uint32_t i = 0; i < command->count; i++) {
        struct hr_resp_key_room room;
        submit(command, HR_METHOD_RESET, "key", hr_resp_key(command->arguments[i], command->session->database, &room));
    }
}

void hr_resp_release(const struct hr_resp_command *command)
{
    begin(command, "released");
    for (uint32_t i = 0; i < command->count; i++) {
        submit(command, HR_METHOD_RELEASE, "lease", command->arguments[i]);
    }
}

/* The reply waits for the last answer even after a fault: until then the ticket must not be used again. */
void hr_resp_remove_answer(struct hr_resp_session *session, uint32_t ticket, const struct hr_call_answer *answer)
{
    struct hr_resp_pending *pending = hr_resp_pending(session, ticket);
    bool is_found = false;
    if (answer->fault != NULL) {
        session->remove_fault = *answer->fault;
        pending->remove.has_failed = true;
    } else if (hr_unpack_flag(answer->result, hr_span_of(pending->remove.flag), &is_found) == HR_OK) {
        pending->remove.found += is_found;
    }
    if (--pending->remove.open > 0) {
        return;
    }
    if (pending->remove.has_failed) {
        hr_resp_reply_fault(session, ticket, &session->remove_fault);
    } else {
        hr_resp_reply_integer(session, ticket, pending->remove.found);
    }
}
