#include "region/global/loose/in_flight.h"

#include "base/assert.h"
#include "base/varint.h"

static struct hr_in_flight_message *message_of(struct hr_in_flight *flight, uint64_t ticket)
{
    return &flight->messages[ticket % HR_IN_FLIGHT_MESSAGES_MAX];
}

bool hr_in_flight_has_room(const struct hr_in_flight *flight, uint32_t messages, uint32_t reports)
{
    return flight->begun - flight->ended + messages <= HR_IN_FLIGHT_MESSAGES_MAX &&
           flight->used + reports <= HR_IN_FLIGHT_REPORTS_MAX;
}

uint64_t hr_in_flight_begin(struct hr_in_flight *flight, uint64_t to, hr_ns deadline)
{
    hr_assert(hr_in_flight_has_room(flight, 1, 0));
    hr_assert(to != 0);
    *message_of(flight, ++flight->begun) =
        (struct hr_in_flight_message){.to = to, .deadline = deadline, .first = flight->next};
    return flight->begun;
}

void hr_in_flight_add(struct hr_in_flight *flight, struct hr_usage_receipt receipt)
{
    hr_assert(hr_in_flight_has_room(flight, 0, 1));
    hr_assert(flight->begun > flight->ended);
    flight->receipts[flight->next] = receipt;
    flight->next = (flight->next + 1) % HR_IN_FLIGHT_REPORTS_MAX;
    flight->used++;
    message_of(flight, flight->begun)->count++;
}

static void finish_report(struct hr_in_flight *flight, uint32_t position, bool has_failed)
{
    struct hr_usage_receipt receipt = flight->receipts[position % HR_IN_FLIGHT_REPORTS_MAX];
    hr_usage_note_outcome(hr_usage_pool_of(flight->limiters[receipt.worker]), receipt,
                          has_failed ? HR_USAGE_FAILED : HR_USAGE_ACCEPTED);
    flight->failed += has_failed;
}

static uint64_t next_rejected(struct hr_le_reader *in)
{
    return in->used < in->bytes ? hr_varint_read(in) : UINT64_MAX;
}

void hr_in_flight_acknowledge(struct hr_in_flight *flight, uint64_t from, uint64_t ticket,
                              struct hr_le_reader *rejected)
{
    struct hr_in_flight_message *message = message_of(flight, ticket);
    if (ticket <= flight->ended || ticket > flight->begun || message->to != from) {
        return;
    }
    uint64_t next = next_rejected(rejected);
    for (uint32_t i = 0; i < message->count; i++) {
        finish_report(flight, message->first + i, i >= next);
        next = i == next ? next_rejected(rejected) : next;
    }
    message->to = 0;
}

void hr_in_flight_expire(struct hr_in_flight *flight, hr_ns now)
{
    for (uint64_t ticket = flight->ended + 1; ticket <= flight->begun; ticket++) {
        struct hr_in_flight_message *message = message_of(flight, ticket);
        if (message->to != 0 && now >= message->deadline) {
            for (uint32_t i = 0; i < message->count; i++) {
                finish_report(flight, message->first + i, true);
            }
            message->to = 0;
        }
        if (message->to == 0 && ticket == flight->ended + 1) {
            hr_assert(flight->used >= message->count);
            flight->ended++;
            flight->used -= message->count;
        }
    }
}
