/* SWIM's messages, little-endian: a type, its fields, and rumors.
 *
 *     type     u8
 *     PING     seq u32                              answered by an ACK with the same seq
 *     ACK      seq u32
 *     PING_REQ seq u32, target u64, wait u32        asks to ping the target; the sender waits `wait` microseconds
 *     NACK     seq u32                              the target was pinged and has not answered yet
 *     HELLO    digest u64                           the digest of the sender's table
 *     TABLE    flags u8, digest u64                 a part of the sender's table; only the last part's digest counts
 *     NEWS                                          rumors only
 *     count    u16
 *     rumors   id u64, incarnation u64, state u8 (bit 7: meta follows), accuser u64 if the state is suspect, meta:
 *              weight u24, number of the last worker u8, then name, region, host, rpc and gossip address, each a length
 *              u8 and its bytes
 *     count    u16                                  from level 7 on; older nodes stop reading before it
 *     levels   id u64, generation u32, level u8     of the sender, then of each rumor's member; level 0: not heard
 *
 * Later bytes are ignored.
 *
 * The decoder enforces the bounds of member.h. Thread: any. Pure. */
#ifndef HR_GOSSIP_SWIM_SWIM_WIRE_H
#define HR_GOSSIP_SWIM_SWIM_WIRE_H

#include <stdint.h>

#include "base/le.h"
#include "base/span.h"
#include "gossip/swim/member.h"

enum hr_swim_type {
    HR_SWIM_PING = 1,
    HR_SWIM_ACK = 2,
    HR_SWIM_PING_REQ = 3,
    HR_SWIM_NACK = 4,
    HR_SWIM_HELLO = 5,
    HR_SWIM_TABLE = 6,
    HR_SWIM_NEWS = 7,
};

enum { HR_SWIM_TABLE_LAST = 1, HR_SWIM_TABLE_ASKS = 2 };

struct hr_swim_head {
    enum hr_swim_type type;
    uint8_t flags;    /* TABLE */
    uint32_t seq;     /* PING, ACK, PING_REQ, NACK */
    uint32_t wait_us; /* PING_REQ */
    uint64_t target;  /* PING_REQ */
    uint64_t digest;  /* HELLO, TABLE */
};

/* A statement about a member. */
struct hr_rumor {
    uint64_t id, incarnation;
    enum hr_member_state state;
    uint64_t accuser; /* who suspects it, if the state is suspect; else 0 */
    uint8_t level;    /* as in hr_member; it travels among the levels */
    bool has_meta;    /* the following fields are set */
    uint32_t weight;
    uint8_t last_worker;
    struct hr_span name, region, host, rpc, gossip;
};

/* The protocol level of one run of a member. */
struct hr_stated_level {
    uint64_t id;
    uint32_t generation;
    uint8_t level;
};

#define HR_STATED_LEVEL_BYTES 13

/* The size of the levels that follow this many rumors, with their count. */
static inline size_t hr_swim_levels_bytes(size_t rumor_count)
{
    return 2 + (1 + rumor_count) * HR_STATED_LEVEL_BYTES;
}

/* The caller appends the count and the rumors. */
void hr_swim_write_head(struct hr_le_writer *writer, const struct hr_swim_head *head);

/* False: malformed. *ret_count is the announced number of rumors; read them one by one. */
bool hr_swim_read_head(struct hr_le_reader *reader, struct hr_swim_head *ret_head, uint16_t *ret_count);

void hr_rumor_write(struct hr_le_writer *writer, const struct hr_rumor *rumor);

/* False: truncated or malformed, and the rest is unreadable. The spans point into the message. */
bool hr_rumor_read(struct hr_le_reader *reader, struct hr_rumor *ret_rumor);

void hr_stated_level_write(struct hr_le_writer *writer, const struct hr_member *member);

/* Finds the levels that follow `count` rumors. The span is empty if the message has none, or if a rumor is malformed.
 * False: the levels are malformed, and the span is empty. */
bool hr_swim_find_levels(struct hr_le_reader rumors, uint16_t count, struct hr_span *ret_levels);

/* The level is 0 past the end. */
struct hr_stated_level hr_stated_level_read(struct hr_le_reader *reader);

/* The rumor's spans point into the member. */
struct hr_rumor hr_rumor_of(const struct hr_member *member, uint64_t accuser, bool has_meta);

/* True for a valid name or address: at most bytes_max of printable ASCII, without spaces. */
bool hr_member_text_is_valid(struct hr_span text, size_t bytes_max);

#endif
