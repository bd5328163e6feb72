#include "gossip/sync/list_exchange.h"

#include "gossip/message/protocol_level.h"
#include "limiter/signal/live_codec.h"

/* Each body begins with its type.
 *
 *   SUM            checksum 8              of all edits
 *   DIGEST         { checksum 8 }...       of each segment: send those that differ, and your own digest
 *   DIGEST_REPLY   { checksum 8 }...       send those that differ
 *   EDITS          { edit }...             live_codec.h */
enum message_type { SUM = 1, DIGEST = 2, DIGEST_REPLY = 3, EDITS = 4 };

#define MESSAGE_BYTES (1 + 1024 * HR_LIST_EDIT_BYTES)
#define DIGEST_BYTES ((size_t)HR_LIST_SEGMENTS * 8)

/* The most edits sent for one digest, to leave room for other protocols. The next comparison continues the repair. */
#define REPAIR_EDITS_MAX 8192

void hr_list_exchange_init(struct hr_list_exchange *exchange, struct hr_list_edits *edits, struct hr_outbox *outbox,
                           uint64_t rng_seed, struct hr_bump *bump)
{
    *exchange = (struct hr_list_exchange){
        .edits = edits, .outbox = outbox, .message = hr_bump_take(bump, MESSAGE_BYTES, 1, 8), .rng = {rng_seed}};
}

/* --- sending --- */

static bool is_peer(const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    return index != members->self && hr_member_is_live(member) && hr_member_understands(member, HR_PEER_MESSAGE_LISTS);
}

/* A message being written, for one member or for all peers among `members`. */
struct draft {
    struct hr_list_exchange *exchange;
    uint64_t to;
    const struct hr_members *members;
    struct hr_le_writer out;
};

static struct draft begin(struct hr_list_exchange *exchange, enum message_type type, uint64_t to)
{
    struct draft draft = {.exchange = exchange, .to = to, .out = hr_le_writer_of(exchange->message, MESSAGE_BYTES)};
    hr_le_write_u8(&draft.out, (uint8_t)type);
    return draft;
}

static void send_to(const struct draft *draft, uint64_t to)
{
    hr_outbox_send(draft->exchange->outbox, HR_PEER_MESSAGE_LISTS, to,
                   (struct hr_span){(const char *)draft->out.at, draft->out.used}); /* anti-entropy repairs a loss */
}

/* Sends the message unless it is empty, and starts another of the same type. */
static void flush(struct draft *draft)
{
    if (draft->out.used > 1 && draft->members == NULL) {
        send_to(draft, draft->to);
    }
    for (uint32_t i = 0; draft->out.used > 1 && draft->members != NULL && i < draft->members->count; i++) {
        if (is_peer(draft->members, i)) {
            send_to(draft, draft->members->all[i].id);
        }
    }
    draft->out.used = 1;
}

static void add_segment(struct draft *draft, uint32_t segment, uint64_t after_version)
{
    const struct hr_list_edits *edits = draft->exchange->edits;
    const struct hr_list_edit *all = hr_list_edits_of(edits, segment);
    for (uint32_t i = 0; i < edits->segments[segment].count; i++) {
        if (draft->out.used == MESSAGE_BYTES) {
            flush(draft);
        }
        if (all[i].version > after_version) {
            hr_list_edit_write(&draft->out, &all[i]);
        }
    }
}

static void send_own_edits(struct hr_list_exchange *exchange, const struct hr_members *members)
{
    struct hr_list_edits *edits = exchange->edits;
    struct draft draft = begin(exchange, EDITS, 0);
    draft.members = members;
    for (uint32_t i = 0; i < HR_LIST_SEGMENTS; i++) {
        if (edits->segments[i].is_unsent) {
            edits->segments[i].is_unsent = false;
            add_segment(&draft, i, exchange->sent_version);
        }
    }
    flush(&draft);
    edits->has_unsent = false;
}

/* --- comparing --- */

static uint64_t sum_of(const struct hr_list_edits *edits)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; edits->count > 0 && i < HR_LIST_SEGMENTS; i++) {
        sum ^= edits->segments[i].checksum;
    }
    return sum;
}

static void send_digest(struct hr_list_exchange *exchange, enum message_type type, uint64_t to)
{
    struct draft draft = begin(exchange, type, to);
    for (uint32_t i = 0; i < HR_LIST_SEGMENTS; i++) {
        hr_le_write_u64(&draft.out, exchange->edits->segments[i].checksum);
    }
    flush(&draft);
}

/* Starts at a random segment, so that none is starved. */
static void send_differences(struct hr_list_exchange *exchange, uint64_t to, struct hr_span digest)
{
    struct draft draft = begin(exchange, EDITS, to);
    uint32_t first = (uint32_t)hr_rng_below(&exchange->rng, HR_LIST_SEGMENTS), sent = 0;
    for (uint32_t i = 0; i < HR_LIST_SEGMENTS && sent < REPAIR_EDITS_MAX; i++) {
        uint32_t number = (first + i) % HR_LIST_SEGMENTS;
        const struct hr_list_segment *segment = &exchange->edits->segments[number];
        if (segment->checksum != hr_load64(digest.at + (size_t)number * 8)) {
            add_segment(&draft, number, 0);
            sent += segment->count;
        }
    }
    flush(&draft);
}

void hr_list_exchange_receive(struct hr_list_exchange *exchange, uint64_t from, struct hr_span body, struct hr_wall now)
{
    struct hr_le_reader in = hr_le_reader_of(body);
    uint8_t type = hr_le_read_u8(&in);
    struct hr_span rest = hr_le_read_bytes(&in, in.bytes - in.used);
    if (type == SUM && rest.bytes == 8) {
        hr_list_edits_expire(exchange->edits, now);
        if (hr_load64(rest.at) != sum_of(exchange->edits)) {
            send_digest(exchange, DIGEST, from);
        }
    } else if ((type == DIGEST || type == DIGEST_REPLY) && rest.bytes == DIGEST_BYTES) {
        send_differences(exchange, from, rest);
        if (type == DIGEST) {
            send_digest(exchange, DIGEST_REPLY, from);
        }
    } else if (type != EDITS || !hr_list_edits_read(exchange->edits, rest, now)) {
        exchange->malformed++;
    }
}

static void compare(struct hr_list_exchange *exchange, const struct hr_members *members)
{
    uint64_t chosen = 0, seen = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (is_peer(members, i) && hr_rng_below(&exchange->rng, ++seen) == 0) {
            chosen = members->all[i].id;
        }
    }
    if (seen > 0) {
        struct draft draft = begin(exchange, SUM, chosen);
        hr_le_write_u64(&draft.out, sum_of(exchange->edits));
        flush(&draft);
    }
}

void hr_list_exchange_tick(struct hr_list_exchange *exchange, const struct hr_members *members, struct hr_now now)
{
    if (exchange->edits->has_unsent) {
        send_own_edits(exchange, members);
    }
    exchange->sent_version = exchange->edits->latest;
    if (now.steady >= exchange->compare_at && (exchange->has_lists || exchange->edits->count > 0)) {
        exchange->compare_at = now.steady + HR_LIST_COMPARE_NS;
        hr_list_edits_expire(exchange->edits, now.wall);
        compare(exchange, members);
    }
}
