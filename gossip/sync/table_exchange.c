#include "gossip/sync/table_exchange.h"

#include "base/defect.h"
#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"

/* Each body begins with its type.
 *
 *   SUM            checksum 8              of all entries
 *   DIGEST         { checksum 8 }...       of each segment: send those that differ, and your own digest
 *   DIGEST_REPLY   { checksum 8 }...       send those that differ
 *   ENTRIES        { entry }...            in the table's encoding
 *   MORE           checksum 8              as SUM, after a repair that was cut short
 *   CONFIRM        checksum 8              as SUM, and answer if it is equal
 *   CONFIRMED      checksum 8
 *
 * For a table of HR_LEVEL_JOURNAL or later, a digest is sparse if that is shorter: { segment 2, checksum 8 }... of
 * segment 0 and of those whose checksum is not 0. */
enum message_type { SUM = 1, DIGEST = 2, DIGEST_REPLY = 3, ENTRIES = 4, MORE = 5, CONFIRM = 6, CONFIRMED = 7 };

#define CONFIRM_AGAIN_NS (200 * HR_NS_PER_MS)

#define MESSAGE_BYTES (1 + (62U << 10))
#define DIGEST_BYTES ((size_t)HR_LIVE_SEGMENTS * 8)
#define SPARSE_ROW_BYTES 10

/* The most entries sent for one digest, to leave room for other protocols. */
#define REPAIR_ENTRIES_MAX 8192

static_assert(HR_LIVE_SEGMENT_BYTES_MAX < MESSAGE_BYTES, "a segment fits one message");

void hr_table_exchange_init(struct hr_table_exchange *exchange, struct hr_live_table *table,
                            enum hr_peer_message_kind kind, struct hr_outbox *outbox, uint64_t rng_seed,
                            struct hr_bump *bump)
{
    *exchange = (struct hr_table_exchange){.table = table,
                                           .kind = kind,
                                           .outbox = outbox,
                                           .message = hr_bump_take(bump, MESSAGE_BYTES, 1, 8),
                                           .rng = {rng_seed}};
}

/* --- sending --- */

static bool is_peer(const struct hr_table_exchange *exchange, const struct hr_members *members, uint32_t index)
{
    const struct hr_member *member = &members->all[index];
    if (hr_defect(OVERRIDE_LOCAL) && exchange->kind == HR_PEER_MESSAGE_OVERRIDES &&
        !hr_member_is_near(members, member)) {
        return false;
    }
    return index != members->self && hr_member_is_live(member) && hr_member_understands(member, exchange->kind);
}

/* A message being written, for one member or for all peers among `members`. */
struct draft {
    struct hr_table_exchange *exchange;
    uint64_t to;
    const struct hr_members *members;
    struct hr_le_writer out;
};

static struct draft begin(struct hr_table_exchange *exchange, enum message_type type, uint64_t to)
{
    struct draft draft = {.exchange = exchange, .to = to, .out = hr_le_writer_of(exchange->message, MESSAGE_BYTES)};
    hr_le_write_u8(&draft.out, (uint8_t)type);
    return draft;
}

static void send_to(const struct draft *draft, uint64_t to)
{
    hr_outbox_send(draft->exchange->outbox, draft->exchange->kind, to,
                   (struct hr_span){(const char *)draft->out.at, draft->out.used}); /* anti-entropy repairs a loss */
}

/* Sends the message unless it is empty, and starts another of the same type. */
static void flush(struct draft *draft)
{
    if (draft->out.used > 1 && draft->members == NULL) {
        send_to(draft, draft->to);
    }
    for (uint32_t i = 0; draft->out.used > 1 && draft->members != NULL && i < draft->members->count; i++) {
        if (is_peer(draft->exchange, draft->members, i)) {
            send_to(draft, draft->members->all[i].id);
        }
    }
    draft->out.used = 1;
}

static void add_segment(struct draft *draft, uint32_t segment, bool only_unsent)
{
    struct hr_live_table *table = draft->exchange->table;
    if (draft->out.used + (size_t)table->segments[segment].count * table->ops->entry_bytes_max > MESSAGE_BYTES) {
        flush(draft);
    }
    table->ops->write(table, segment, only_unsent, &draft->out);
}

static void send_own_changes(struct hr_table_exchange *exchange, const struct hr_members *members)
{
    struct hr_live_table *table = exchange->table;
    struct draft draft = begin(exchange, ENTRIES, 0);
    draft.members = members;
    for (uint32_t i = HR_LIVE_SEGMENTS; i-- > 0;) {
        if (table->segments[i].is_unsent) {
            table->segments[i].is_unsent = false;
            add_segment(&draft, i, true);
        }
    }
    flush(&draft);
    table->has_unsent = false;
}

/* --- comparing --- */

static uint64_t sum_of(const struct hr_live_table *table)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; table->count > 0 && i < HR_LIVE_SEGMENTS; i++) {
        sum ^= table->segments[i].checksum;
    }
    return sum;
}

static void expire(struct hr_live_table *table, struct hr_wall now)
{
    if (table->ops->expire != NULL) {
        table->ops->expire(table, now);
    }
}

static void send_sum(struct hr_table_exchange *exchange, enum message_type type, uint64_t to)
{
    struct draft draft = begin(exchange, type, to);
    hr_le_write_u64(&draft.out, sum_of(exchange->table));
    flush(&draft);
}

static bool may_be_sparse(const struct hr_table_exchange *exchange)
{
    return hr_peer_message_info(exchange->kind)->level >= HR_LEVEL_JOURNAL;
}

/* A change in transit makes two sums differ, so a small table must not cost a full digest. */
static void send_digest(struct hr_table_exchange *exchange, enum message_type type, uint64_t to)
{
    struct draft draft = begin(exchange, type, to);
    const struct hr_live_segment *segments = exchange->table->segments;
    size_t rows = 1;
    for (uint32_t i = 1; i < HR_LIVE_SEGMENTS; i++) {
        rows += segments[i].checksum != 0;
    }
    const bool is_sparse = may_be_sparse(exchange) && rows * SPARSE_ROW_BYTES < DIGEST_BYTES;
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        if (!is_sparse) {
            hr_le_write_u64(&draft.out, segments[i].checksum);
        } else if (i == 0 || segments[i].checksum != 0) {
            hr_le_write_u16(&draft.out, (uint16_t)i);
            hr_le_write_u64(&draft.out, segments[i].checksum);
        }
    }
    flush(&draft);
    exchange->digest_sum = sum_of(exchange->table);
}

/* False: it is malformed. */
static bool read_digest(const struct hr_table_exchange *exchange, struct hr_span body,
                        uint64_t ret_checksums[HR_LIVE_SEGMENTS])
{
    struct hr_le_reader in = hr_le_reader_of(body);
    const bool is_sparse = may_be_sparse(exchange) && body.bytes > 0 && body.bytes < DIGEST_BYTES;
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS; i++) {
        ret_checksums[i] = is_sparse ? 0 : hr_le_read_u64(&in);
    }
    while (is_sparse && !in.failed && in.used < in.bytes) {
        const uint16_t segment = hr_le_read_u16(&in);
        if (segment >= HR_LIVE_SEGMENTS) {
            return false;
        }
        ret_checksums[segment] = hr_le_read_u64(&in);
    }
    return !in.failed && in.used == in.bytes;
}

/* Starts at a random segment, so that none is starved. */
static void send_differences(struct hr_table_exchange *exchange, uint64_t to, const uint64_t *checksums)
{
    struct draft draft = begin(exchange, ENTRIES, to);
    uint32_t first = (uint32_t)hr_rng_below(&exchange->rng, HR_LIVE_SEGMENTS), sent = 0;
    for (uint32_t i = 0; i < HR_LIVE_SEGMENTS && sent < REPAIR_ENTRIES_MAX; i++) {
        uint32_t number = i + 1 == HR_LIVE_SEGMENTS ? 0 : 1 + (first + i) % (HR_LIVE_SEGMENTS - 1);
        const struct hr_live_segment *segment = &exchange->table->segments[number];
        if (segment->checksum != checksums[number]) {
            add_segment(&draft, number, false);
            sent += segment->count;
        }
    }
    flush(&draft);
    if (sent >= REPAIR_ENTRIES_MAX) {
        send_sum(exchange, MORE, to);
    }
}

/* The next slice of a repair is requested at once, but only if the last has changed the table. So a repair runs at the
 * receiver's pace, and one that makes no progress stops until the next comparison. */
static void answer_sum(struct hr_table_exchange *exchange, uint64_t from, uint64_t other_sum, bool is_continuation)
{
    uint64_t sum = sum_of(exchange->table);
    if (sum != other_sum && !is_continuation) {
        send_digest(exchange, DIGEST, from);
    } else if (sum != other_sum && sum != exchange->digest_sum) {
        send_digest(exchange, DIGEST_REPLY, from);
    }
}

void hr_table_exchange_receive(struct hr_table_exchange *exchange, uint64_t from, struct hr_span body,
                               struct hr_wall now)
{
    struct hr_live_table *table = exchange->table;
    struct hr_le_reader in = hr_le_reader_of(body);
    uint8_t type = hr_le_read_u8(&in);
    struct hr_span rest = hr_le_read_bytes(&in, in.bytes - in.used);
    uint64_t checksums[HR_LIVE_SEGMENTS];
    if (type == CONFIRM && rest.bytes == 8 && hr_load64(rest.at) == sum_of(table)) {
        send_sum(exchange, CONFIRMED, from);
    } else if (type == CONFIRMED && rest.bytes == 8) {
        if (from == exchange->confirmation.asked && hr_load64(rest.at) == exchange->confirmation.sum) {
            exchange->confirmation.last = from;
            exchange->confirmation.ask_at = 0;
        }
    } else if ((type == SUM || type == MORE || type == CONFIRM) && rest.bytes == 8) {
        expire(table, now);
        answer_sum(exchange, from, hr_load64(rest.at), type == MORE);
    } else if ((type == DIGEST || type == DIGEST_REPLY) && read_digest(exchange, rest, checksums)) {
        send_differences(exchange, from, checksums);
        if (type == DIGEST) {
            send_digest(exchange, DIGEST_REPLY, from);
        }
    } else if (type != ENTRIES || !table->ops->read(table, rest, now)) {
        exchange->malformed++;
    }
}

uint64_t hr_table_exchange_sum(const struct hr_table_exchange *exchange)
{
    return sum_of(exchange->table);
}

void hr_table_exchange_compare(struct hr_table_exchange *exchange, uint64_t member)
{
    send_sum(exchange, SUM, member);
}

/* False: there is no peer. */
static bool compare(struct hr_table_exchange *exchange, const struct hr_members *members)
{
    uint64_t chosen = 0, seen = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (is_peer(exchange, members, i) && hr_rng_below(&exchange->rng, ++seen) == 0) {
            chosen = members->all[i].id;
        }
    }
    if (seen > 0) {
        send_sum(exchange, SUM, chosen);
    }
    return seen > 0;
}

void hr_table_exchange_confirm(struct hr_table_exchange *exchange)
{
    exchange->confirmation.is_due = true;
    exchange->confirmation.last = exchange->confirmation.asked = 0;
}

static void ask_confirmation(struct hr_table_exchange *exchange, const struct hr_members *members, hr_ns now)
{
    uint64_t next = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (is_peer(exchange, members, i) && member->id > exchange->confirmation.last &&
            (next == 0 || member->id < next) && hr_member_is_near(members, member)) {
            next = member->id;
        }
    }
    exchange->confirmation.is_due = next != 0;
    exchange->confirmation.asked = next;
    if (next != 0) {
        exchange->confirmation.ask_at = now + CONFIRM_AGAIN_NS;
        exchange->confirmation.sum = sum_of(exchange->table);
        send_sum(exchange, CONFIRM, next);
    }
}

void hr_table_exchange_tick(struct hr_table_exchange *exchange, const struct hr_members *members, struct hr_now now)
{
    if (exchange->table->has_unsent) {
        send_own_changes(exchange, members);
    }
    if (exchange->confirmation.is_due && now.steady >= exchange->confirmation.ask_at) {
        ask_confirmation(exchange, members, now.steady);
    }
    bool is_new = exchange->first_asks > 0;
    if (now.steady < exchange->compare_at || !(is_new || exchange->is_expected || exchange->table->count > 0)) {
        return;
    }
    expire(exchange->table, now.wall);
    if (compare(exchange, members) || !is_new) { /* a new node asks the first peer that it meets */
        exchange->compare_at = now.steady + HR_TABLE_COMPARE_NS;
        exchange->first_asks -= is_new;
    }
}
