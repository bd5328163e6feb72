#include "base/u128.h"
#include "node/door/common/common.h"
#include "node/door/resp/resp.h"

struct numbers {
    int64_t max_burst, count, period_s, quantity;
};

static bool read_number(struct hr_span text, int64_t min, int64_t max, int64_t *ret_number)
{
    return hr_resp_integer(text, ret_number) && *ret_number >= min && *ret_number <= max;
}

/* What is wrong with them, or NULL. */
static const char *read_numbers(const struct hr_resp_command *command, struct numbers *numbers)
{
    const int64_t max = (int64_t)HR_COST_MAX;
    numbers->quantity = 1;
    if (!read_number(command->arguments[1], -1, max - 1, &numbers->max_burst)) {
        return "max_burst must be an integer from -1 to 2^53 - 2";
    }
    if (!read_number(command->arguments[2], 1, max, &numbers->count)) {
        return "count must be an integer from 1 to 2^53 - 1";
    }
    if (!read_number(command->arguments[3], 1, HR_PERIOD_NS_MAX / HR_NS_PER_S, &numbers->period_s)) {
        return "period must be a whole number of seconds, from 1 second to 366 days";
    }
    if (command->count > 4 && !read_number(command->arguments[4], -max, max, &numbers->quantity)) {
        return "quantity must be an integer of at most 2^53 - 1";
    }
    return NULL;
}

static void submit(const struct hr_resp_command *command, const struct numbers *numbers)
{
    struct hr_resp_session *session = command->session;
    struct hr_resp_key_room key;
    char text[HR_RESP_REPLY_BYTES_MAX];
    struct hr_packer rate = {.at = text, .room = sizeof(text)};
    hr_resp_put_digits(&rate, numbers->count);
    hr_pack_byte(&rate, '/');
    hr_resp_put_digits(&rate, numbers->period_s);
    hr_pack_byte(&rate, 's');

    bool is_refund = numbers->quantity < 0;
    struct hr_packer params = hr_channel_begin_call(session->channel);
    hr_pack_map(&params, 5);
    hr_pack_text(&params, HR_SPAN("key"));
    hr_pack_text(&params, hr_resp_key(command->arguments[0], session->database, &key));
    hr_pack_text(&params, HR_SPAN("rate"));
    hr_pack_text(&params, hr_packer_bytes(&rate));
    hr_pack_text(&params, HR_SPAN("burst"));
    hr_pack_whole(&params, (uint64_t)numbers->max_burst + 1);
    hr_pack_text(&params, HR_SPAN("cost"));
    hr_pack_whole(&params, (uint64_t)(is_refund ? -numbers->quantity : numbers->quantity));
    hr_pack_text(&params, HR_SPAN("any_period")); /* redis-cell has one state for a key, whatever its rate */
    hr_pack_bool(&params, true);
    hr_channel_submit(session->channel, is_refund ? HR_METHOD_REFUND : HR_METHOD_THROTTLE, command->ticket, &params);
}

/* A bucket of size 0 needs no counter. */
static void reply_without_bucket(const struct hr_resp_command *command, int64_t quantity)
{
    struct hr_fault fault;
    if (hr_channel_permits(command->session->channel, HR_ROLE_CHECK, &fault)) {
        const struct hr_resp_verdict verdict = {.denied = quantity > 0, .retry_s = -1};
        hr_resp_reply_verdict(command->session, command->ticket, &verdict);
    } else {
        hr_resp_reply_fault(command->session, command->ticket, &fault);
    }
}

void hr_resp_throttle(const struct hr_resp_command *command)
{
    struct numbers numbers;
    const char *error = read_numbers(command, &numbers);
    if (error != NULL) {
        hr_resp_refuse(command, error);
    } else if (numbers.max_burst < 0) {
        reply_without_bucket(command, numbers.quantity);
    } else {
        *hr_resp_pending(command->session, command->ticket) = (struct hr_resp_pending){
            .wait = HR_RESP_THROTTLE,
            .throttle = {numbers.max_burst + 1, numbers.count, numbers.period_s, numbers.quantity < 0}};
        submit(command, &numbers);
    }
}

/* redis-cell cuts a time to milliseconds before it rounds up to seconds, whereas the core has rounded up. So a time
 * is 1 ms less here, unless it was a whole number of milliseconds. */
static int64_t cut_seconds(int64_t ms, bool is_whole)
{
    return hr_seconds_up(is_whole || ms <= 0 ? ms : ms - 1);
}

/* True if reset_after_ms is exactly the time to refill the missing tokens, as after a key's first request. */
static bool is_reset_whole(const struct hr_resp_pending *pending, const struct hr_response_row *row)
{
    struct hr_u128 needed = hr_u128_mul(row->limit - row->remaining, (uint64_t)pending->throttle.period_s * 1000);
    struct hr_u128 stated = hr_u128_mul((uint64_t)row->reset_after_ms, (uint64_t)pending->throttle.count);
    return hr_u128_le(needed, stated) && hr_u128_le(stated, needed);
}

void hr_resp_throttle_answer(struct hr_resp_session *session, uint32_t ticket,
                             const struct hr_response_decision *decision)
{
    const struct hr_response_row *row = &decision->rows[0];
    bool can_retry = !decision->allowed && decision->retry_after_ms != HR_NEVER_MS;
    struct hr_resp_verdict verdict = {
        .denied = !decision->allowed,
        .retry_s = can_retry ? cut_seconds(decision->retry_after_ms, false) : -1,
    };
    if (decision->row_count > 0) {
        verdict.limit = (int64_t)row->limit;
        verdict.remaining = (int64_t)row->remaining;
        verdict.reset_s = cut_seconds(row->reset_after_ms, is_reset_whole(hr_resp_pending(session, ticket), row));
    }
    hr_resp_reply_verdict(session, ticket, &verdict);
}

void hr_resp_throttle_fault(struct hr_resp_session *session, uint32_t ticket, const struct hr_fault *fault)
{
    const struct hr_resp_pending *pending = hr_resp_pending(session, ticket);
    if (hr_fault_is_overload(fault) && !pending->throttle.is_refund) {
        hr_resp_reply_overloaded(session, ticket, pending->throttle.burst);
    } else {
        hr_resp_reply_fault(session, ticket, fault);
    }
}
