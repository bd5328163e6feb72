/* Table exchange: brings a live table (limiter/signal/live_table.h) to every node of every region.
 *
 * A node sends its own changes to all live members at once. What that misses is found by anti-entropy: each second it
 * compares one checksum with a random member; if they differ, the two compare the checksums of their segments, and each
 * sends the segments that differ, in bounded slices. A node with an empty table asks only if it is told to.
 * Segment 0 is always sent last, so that its entries can rely on the others.
 *
 * Each table has its own kind of message, on the gossip channel; bodies as in table_exchange.c. Thread: the only one
 * that uses the table at the time. Pure. Memory: handed in. */
#ifndef HR_GOSSIP_SYNC_TABLE_EXCHANGE_H
#define HR_GOSSIP_SYNC_TABLE_EXCHANGE_H

#include <stdint.h>

#include "base/bump.h"
#include "base/rng.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/signal/live_table.h"

#define HR_TABLE_COMPARE_NS HR_NS_PER_S

struct hr_table_exchange {
    struct hr_live_table *table;
    enum hr_peer_message_kind kind;
    struct hr_outbox *outbox;
    uint8_t *message; /* buffer for one outgoing message */
    struct hr_rng rng;
    bool is_expected;    /* set by the caller: compare although the table is empty */
    uint32_t first_asks; /* likewise, but only so many times: a new node should not wait until it is asked */
    hr_ns compare_at;
    uint64_t digest_sum; /* the table's checksum when it last asked for a repair */
    struct {
        bool is_due;
        uint64_t last;  /* members confirm in the order of their ids, and have up to this one */
        uint64_t asked; /* the member that is being asked */
        uint64_t sum;   /* that it was sent */
        hr_ns ask_at;
    } confirmation;
    uint64_t malformed; /* messages */
};

void hr_table_exchange_init(struct hr_table_exchange *exchange, struct hr_live_table *table,
                            enum hr_peer_message_kind kind, struct hr_outbox *outbox, uint64_t rng_seed,
                            struct hr_bump *bump);

void hr_table_exchange_receive(struct hr_table_exchange *exchange, uint64_t from, struct hr_span body,
                               struct hr_wall now);

/* Equal on two nodes that have the same entries. */
uint64_t hr_table_exchange_sum(const struct hr_table_exchange *exchange);

/* Compares with the member now. */
void hr_table_exchange_compare(struct hr_table_exchange *exchange, uint64_t member);

/* Sets confirmation.is_due until each live node of this region has had the same entries as this one. Only for a table
 * whose messages are of HR_LEVEL_JOURNAL or later. */
void hr_table_exchange_confirm(struct hr_table_exchange *exchange);

/* Sends this node's new changes. Once a second it also drops expired entries, and compares with a peer. */
void hr_table_exchange_tick(struct hr_table_exchange *exchange, const struct hr_members *members, struct hr_now now);

#endif
