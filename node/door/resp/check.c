#include "node/door/common/common.h"
#include "node/door/resp/resp.h"
#include "rpc/api/hex.h"

#define LEASE_REPLY_BYTES (sizeof("$32\r\n\r\n") + HR_LEASE_TEXT_BYTES)

void hr_resp_check(const struct hr_resp_command *command)
{
    struct hr_resp_session *session = command->session;
    int64_t cost = 0;
    if (!hr_resp_integer(command->arguments[0], &cost) || cost < 0 || cost > (int64_t)HR_COST_MAX) {
        hr_resp_refuse(command, "cost must be an integer from 0 to 2^53 - 1: HR.CHECK cost name value ...");
        return;
    }
    if (command->count % 2 == 0) {
        hr_resp_refuse(command, "the last attribute has no value: HR.CHECK cost name value ...");
        return;
    }
    struct hr_packer params = hr_channel_begin_call(session->channel);
    hr_pack_map(&params, 3);
    hr_pack_text(&params, HR_SPAN("max_delay_ms"));
    hr_pack_whole(&params, session->channel->config->api.max_delay_ns / HR_NS_PER_MS);
    hr_pack_text(&params, HR_SPAN("cost"));
    hr_pack_whole(&params, (uint64_t)cost);
    hr_pack_text(&params, HR_SPAN("attributes"));
    hr_pack_map(&params, command->count / 2);
    for (uint32_t i = 1; i < command->count; i++) {
        hr_pack_text(&params, command->arguments[i]); /* the core validates them */
    }
    hr_resp_pending(session, command->ticket)->wait = HR_RESP_CHECK;
    (void)hr_answer_queue_take(&session->queue);
    hr_channel_submit(session->channel, HR_METHOD_CHECK, command->ticket, &params);
}

static const struct hr_response_row *tightest_row(const struct hr_response_decision *decision)
{
    const struct hr_response_row *tightest = NULL;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_response_row *row = &decision->rows[i];
        if (row->mode == HR_ENFORCE && !row->allowed) {
            return row;
        }
        if (row->mode == HR_ENFORCE && (tightest == NULL || row->remaining < tightest->remaining)) {
            tightest = row;
        }
    }
    return tightest;
}

static struct hr_resp_verdict verdict_of(const struct hr_response_decision *decision)
{
    const struct hr_response_row *row = tightest_row(decision);
    bool can_retry = !decision->allowed && decision->retry_after_ms != HR_NEVER_MS;
    const int64_t reset_ms = row != NULL ? row->reset_after_ms : 0;
    return (struct hr_resp_verdict){
        .denied = !decision->allowed,
        .limit = row != NULL ? (int64_t)row->limit : -1,
        .remaining = row != NULL ? (int64_t)row->remaining : -1,
        .retry_s = can_retry ? hr_seconds_up(decision->retry_after_ms) : -1,
        .reset_s = reset_ms == HR_NEVER_MS ? -1 : hr_seconds_up(reset_ms),
    };
}

static void put_decision(struct hr_packer *out, const struct hr_response_decision *decision)
{
    const struct hr_resp_verdict verdict = verdict_of(decision);
    uint32_t leases = 0;
    for (uint32_t i = 0; i < decision->row_count; i++) {
        leases += decision->rows[i].has_lease;
    }
    hr_resp_put_verdict(out, &verdict, leases);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (decision->rows[i].has_lease) {
            char digits[HR_LEASE_TEXT_BYTES];
            hr_hex_write(decision->rows[i].lease, digits);
            hr_resp_put_bulk(out, (struct hr_span){digits, sizeof(digits)});
        }
    }
}

static void delay(struct hr_resp_session *session, uint32_t ticket, int64_t delay_ms)
{
    struct hr_channel *channel = session->channel;
    int64_t max_ms = (int64_t)channel->config->api.max_delay_ns / HR_NS_PER_MS;
    hr_ns until = channel->now.steady + (delay_ms < max_ms ? delay_ms : max_ms) * HR_NS_PER_MS;
    *hr_resp_pending(session, ticket) = (struct hr_resp_pending){.wait = HR_RESP_DELAY, .delayed_until = until};
    hr_resp_check_wake(session);
}

void hr_resp_check_answer(struct hr_resp_session *session, uint32_t ticket, const struct hr_response_decision *decision)
{
    char bytes[HR_RESP_REPLY_BYTES_MAX + HR_TOUCHED_MAX * LEASE_REPLY_BYTES];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    put_decision(&out, decision);
    if (decision->delay_ms > 0) {
        delay(session, ticket, decision->delay_ms);
    } else {
        hr_resp_reply(session, ticket, HR_SPAN(""));
    }
    hr_resp_reply(session, ticket + 1, hr_packer_bytes(&out));
}

void hr_resp_check_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault)
{
    hr_resp_reply(session, ticket, HR_SPAN(""));
    if (hr_fault_is_overload(fault)) {
        hr_resp_reply_overloaded(session, ticket + 1, -1);
    } else {
        hr_resp_reply_fault(session, ticket + 1, fault);
    }
}

void hr_resp_check_wake(struct hr_resp_session *session)
{
    struct hr_channel *channel = session->channel;
    channel->wake_at = 0;
    for (uint32_t ticket = session->queue.due; ticket != session->queue.next; ticket++) {
        const struct hr_resp_pending *pending = hr_resp_pending(session, ticket);
        if (pending->wait != HR_RESP_DELAY) {
            continue;
        }
        if (session->is_draining || pending->delayed_until <= channel->now.steady) {
            hr_resp_reply(session, ticket, HR_SPAN(""));
        } else if (channel->wake_at == 0 || pending->delayed_until < channel->wake_at) {
            channel->wake_at = pending->delayed_until;
        }
    }
}
