#include "gossip/message/outbox.h"

#include <string.h>

#include "base/assert.h"
#include "gossip/swim/member.h"

/* A message in the ring is this header, its address and its body, padded to a multiple of 8. It never wraps: a tail
 * that is too short is skipped, and marked by a header of kind 0 if one fits. */
struct head {
    uint64_t to;
    uint32_t body_bytes;
    uint16_t address_bytes;
    uint8_t channel;
    uint8_t kind;
};

static_assert(sizeof(struct head) == 16, "heads stay on multiples of 8");
static_assert(HR_MEMBER_ADDRESS_BYTES_MAX <= UINT16_MAX, "an address's length fits its field");

void hr_outbox_init(struct hr_outbox *outbox, size_t bytes_max, struct hr_bump *bump)
{
    size_t rounded = bytes_max & ~(size_t)7;
    uint8_t *ring = hr_bump_take(bump, rounded, 1, 8);
    *outbox = (struct hr_outbox){.ring = ring, .bytes_max = rounded};
}

static size_t message_bytes(size_t address_bytes, size_t body_bytes)
{
    return (sizeof(struct head) + address_bytes + body_bytes + 7) & ~(size_t)7;
}

/* The bytes to skip at the end of the ring before placing `need` bytes. */
static size_t skip_of(const struct hr_outbox *outbox, size_t need)
{
    size_t end = outbox->first + outbox->used;
    if (end >= outbox->bytes_max) {
        return 0; /* the free space is contiguous, below `first` */
    }
    size_t rest = outbox->bytes_max - end;
    return rest >= need ? 0 : rest;
}

static size_t place_of(const struct hr_outbox *outbox)
{
    size_t end = outbox->first + outbox->used;
    return end >= outbox->bytes_max ? end - outbox->bytes_max : end;
}

static void skip(struct hr_outbox *outbox, size_t bytes)
{
    struct head none = {0};
    if (bytes >= sizeof(none)) {
        memcpy(outbox->ring + place_of(outbox), &none, sizeof(none));
    }
    outbox->used += bytes;
}

static void copy(uint8_t *to, struct hr_span from)
{
    if (from.bytes > 0) {
        memcpy(to, from.at, from.bytes);
    }
}

bool hr_outbox_put(struct hr_outbox *outbox, const struct hr_peer_message *message)
{
    hr_assert(hr_peer_message_is_known(message->kind));
    if (message->body.bytes > HR_PEER_MESSAGE_BYTES_MAX || message->address.bytes > HR_MEMBER_ADDRESS_BYTES_MAX) {
        outbox->dropped++;
        return false;
    }
    if (outbox->used == 0) {
        outbox->first = 0;
    }
    size_t need = message_bytes(message->address.bytes, message->body.bytes);
    size_t skipped = skip_of(outbox, need);
    if (outbox->used + skipped + need > outbox->bytes_max) {
        outbox->dropped++;
        return false;
    }
    if (skipped > 0) {
        skip(outbox, skipped);
    }
    struct head head = {message->to, (uint32_t)message->body.bytes, (uint16_t)message->address.bytes,
                        (uint8_t)message->channel, (uint8_t)message->kind};
    uint8_t *at = outbox->ring + place_of(outbox);
    hr_assert(place_of(outbox) + need <= outbox->bytes_max);
    memcpy(at, &head, sizeof(head));
    copy(at + sizeof(head), message->address);
    copy(at + sizeof(head) + message->address.bytes, message->body);
    outbox->used += need;
    outbox->count++;
    return true;
}

void hr_outbox_send(struct hr_outbox *outbox, enum hr_peer_message_kind kind, uint64_t to, struct hr_span body)
{
    const struct hr_peer_message message = hr_peer_message_of(kind, to, body);
    (void)hr_outbox_put(outbox, &message);
}

static void release(struct hr_outbox *outbox, size_t bytes)
{
    hr_assert(bytes <= outbox->used);
    outbox->first += bytes;
    outbox->used -= bytes;
    if (outbox->first >= outbox->bytes_max) {
        outbox->first -= outbox->bytes_max;
    }
}

/* The header of the oldest message, after any skipped tail. */
static struct head oldest(struct hr_outbox *outbox)
{
    struct head head = {0};
    size_t rest = outbox->bytes_max - outbox->first;
    if (rest >= sizeof(head)) {
        memcpy(&head, outbox->ring + outbox->first, sizeof(head));
    }
    if (head.kind == 0) {
        release(outbox, rest);
        memcpy(&head, outbox->ring, sizeof(head));
    }
    return head;
}

bool hr_outbox_next(struct hr_outbox *outbox, struct hr_peer_message *ret_message)
{
    if (outbox->count == 0) {
        return false;
    }
    struct head head = oldest(outbox);
    const char *at = (const char *)outbox->ring + outbox->first + sizeof(head);
    *ret_message = (struct hr_peer_message){
        .to = head.to,
        .channel = (enum hr_peer_channel)head.channel,
        .kind = (enum hr_peer_message_kind)head.kind,
        .address = {at, head.address_bytes},
        .body = {at + head.address_bytes, head.body_bytes},
    };
    release(outbox, message_bytes(head.address_bytes, head.body_bytes));
    hr_assert((outbox->count == 1) == (outbox->used == 0));
    outbox->count--;
    return true;
}
