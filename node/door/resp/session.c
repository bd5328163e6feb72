#include "node/door/common/common.h"
#include "node/door/resp/resp.h"

void hr_resp_reply(struct hr_resp_session *session, uint32_t ticket, struct hr_span reply)
{
    hr_resp_pending(session, ticket)->wait = HR_RESP_DONE;
    hr_answer_queue_put(&session->queue, session->channel, ticket, &reply, 1);
}

void hr_resp_reply_integer(struct hr_resp_session *session, uint32_t ticket, int64_t integer)
{
    char bytes[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    hr_resp_put_head(&out, HR_RESP_INTEGER, integer);
    hr_resp_reply(session, ticket, hr_packer_bytes(&out));
}

void hr_resp_reply_bulk(struct hr_resp_session *session, uint32_t ticket, struct hr_span bytes)
{
    char head[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer out = {.at = head, .room = sizeof(head)};
    hr_resp_put_head(&out, HR_RESP_BULK, (int64_t)bytes.bytes);
    const struct hr_span parts[] = {hr_packer_bytes(&out), bytes, HR_SPAN("\r\n")};
    hr_answer_queue_put(&session->queue, session->channel, ticket, parts, 3);
}

void hr_resp_reply_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault)
{
    char bytes[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    hr_resp_put_fault(&out, fault);
    hr_resp_reply(session, ticket, hr_packer_bytes(&out));
}

void hr_resp_put_verdict(struct hr_packer *out, const struct hr_resp_verdict *verdict, uint32_t more)
{
    hr_resp_put_head(out, HR_RESP_ARRAY, 5 + (int64_t)more);
    hr_resp_put_head(out, HR_RESP_INTEGER, verdict->denied);
    hr_resp_put_head(out, HR_RESP_INTEGER, verdict->limit);
    hr_resp_put_head(out, HR_RESP_INTEGER, verdict->remaining);
    hr_resp_put_head(out, HR_RESP_INTEGER, verdict->retry_s);
    hr_resp_put_head(out, HR_RESP_INTEGER, verdict->reset_s);
}

void hr_resp_reply_verdict(struct hr_resp_session *session, uint32_t ticket, const struct hr_resp_verdict *verdict)
{
    char bytes[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    hr_resp_put_verdict(&out, verdict, 0);
    hr_resp_reply(session, ticket, hr_packer_bytes(&out));
}

void hr_resp_reply_overloaded(struct hr_resp_session *session, uint32_t ticket, int64_t limit)
{
    const int64_t wait_s = HR_DENIAL_OVERLOADED.retry_after_s;
    const struct hr_resp_verdict verdict = {.denied = true, .limit = limit, .retry_s = wait_s, .reset_s = wait_s};
    hr_resp_reply_verdict(session, ticket, &verdict);
}

void hr_resp_refuse(const struct hr_resp_command *command, const char *words)
{
    struct hr_fault fault;
    hr_fault_set(&fault, HR_CODE_INVALID_ARGUMENT, words);
    hr_resp_reply_fault(command->session, command->ticket, &fault);
}
