#include "region/global/loose/in_flight.h"

#include "base/assert.h"
#include "base/defect.h"
#include "base/minmax.h"
#include "base/varint.h"

/* An acknowledgement may be overtaken while one connection replaces another. */
#define REORDER_NS (200 * HR_NS_PER_MS)

static struct hr_in_flight_message *message_of(struct hr_in_flight *flight, uint64_t ticket)
{
    return &flight->messages[ticket % HR_IN_FLIGHT_MESSAGES_MAX];
}

bool hr_in_flight_has_room(const struct hr_in_flight *flight, uint32_t messages, uint32_t reports)
{
    return flight->begun - flight->ended + messages <= HR_IN_FLIGHT_MESSAGES_MAX &&
           flight->used + reports <= HR_IN_FLIGHT_REPORTS_MAX;
}

uint64_t hr_in_flight_begin(struct hr_in_flight *flight, struct hr_loose_peer *peer, hr_ns now)
{
    hr_assert(hr_in_flight_has_room(flight, 1, 0));
    hr_assert(peer->id != 0);
    if (peer->window.used == 0) {
        peer->window.busy_since = now;
    }
    *message_of(flight, ++flight->begun) = (struct hr_in_flight_message){
        .peer = peer, .to = peer->id, .generation = peer->generation, .sent_at = now, .first = flight->next};
    return flight->begun;
}

void hr_in_flight_add(struct hr_in_flight *flight, struct hr_usage_receipt receipt)
{
    hr_assert(hr_in_flight_has_room(flight, 0, 1));
    hr_assert(flight->begun > flight->ended);
    flight->receipts[flight->next] = receipt;
    flight->next = (flight->next + 1) % HR_IN_FLIGHT_REPORTS_MAX;
    flight->used++;
    struct hr_in_flight_message *message = message_of(flight, flight->begun);
    message->count++;
    message->window_used = ++message->peer->window.used;
}

static bool has_same_peer(const struct hr_in_flight_message *message)
{
    return message->peer->id == message->to && message->peer->generation == message->generation;
}

static void finish_message(struct hr_in_flight_message *message)
{
    struct hr_window *window = &message->peer->window;
    window->used -= has_same_peer(message) && !hr_defect(REPORTS_STALL) ? hr_min(message->count, window->used) : 0;
    message->peer = NULL;
}

static bool is_lost(const struct hr_in_flight_message *message, hr_ns now)
{
    hr_ns age_ns = now - message->sent_at;
    bool is_skipped = message->peer->contact_at > message->sent_at;
    return !has_same_peer(message) || age_ns >= HR_USAGE_ACK_NS_MAX ||
           (is_skipped && age_ns >= REORDER_NS + message->peer->round_trip_ns);
}

static void finish_report(struct hr_in_flight *flight, uint32_t position, enum hr_usage_outcome outcome)
{
    struct hr_usage_receipt receipt = flight->receipts[position % HR_IN_FLIGHT_REPORTS_MAX];
    hr_usage_note_outcome(hr_usage_pool_of(flight->limiters[receipt.worker]), receipt, outcome);
    flight->failed += outcome == HR_USAGE_FAILED;
}

static uint64_t next_rejected(struct hr_le_reader *in)
{
    return in->used < in->bytes ? hr_varint_read(in) : UINT64_MAX;
}

void hr_in_flight_acknowledge(struct hr_in_flight *flight, uint64_t from, uint64_t ticket,
                              struct hr_le_reader *rejected, hr_ns now)
{
    struct hr_in_flight_message *message = message_of(flight, ticket);
    if (ticket <= flight->ended || ticket > flight->begun || message->peer == NULL || message->to != from) {
        return;
    }
    uint64_t next = next_rejected(rejected);
    for (uint32_t i = 0; i < message->count; i++) {
        const bool is_dropped = next == HR_LOOSE_DROPPED + i;
        if (is_dropped) {
            finish_report(flight, message->first + i, HR_USAGE_DROPPED);
        } else {
            finish_report(flight, message->first + i, i >= next ? HR_USAGE_FAILED : HR_USAGE_ACCEPTED);
        }
        if (is_dropped || i == next) {
            next = next_rejected(rejected);
        }
    }
    if (has_same_peer(message)) {
        message->peer->window.busy_since = hr_max(message->peer->window.busy_since, message->sent_at);
        hr_window_adapt(&message->peer->window, message->window_used, now - message->sent_at);
    }
    finish_message(message);
}

void hr_in_flight_expire(struct hr_in_flight *flight, hr_ns now)
{
    for (uint64_t ticket = flight->ended + 1; ticket <= flight->begun; ticket++) {
        struct hr_in_flight_message *message = message_of(flight, ticket);
        if (message->peer != NULL && is_lost(message, now)) {
            for (uint32_t i = 0; i < message->count; i++) {
                finish_report(flight, message->first + i, HR_USAGE_FAILED);
            }
            if (has_same_peer(message) && now - message->sent_at >= HR_USAGE_ACK_NS_MAX) {
                hr_window_adapt(&message->peer->window, message->window_used, now - message->sent_at);
            }
            finish_message(message);
        }
        if (message->peer == NULL && ticket == flight->ended + 1) {
            hr_assert(flight->used >= message->count);
            flight->ended++;
            flight->used -= message->count;
        }
    }
}
