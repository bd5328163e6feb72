/* Signal exchange: makes the workers and nodes of a region agree on their signals (limiter/signal/signals.h).
 *
 * Each worker sends the report and error counts of its windows to its node's first worker, which sends the node's sums
 * to the other nodes. Every first worker adds them up, and opens a breaker whose total is still failing a moment later,
 * when concurrent successes on other nodes have arrived. Changes (a breaker opens or closes, a gauge is set) are sent
 * at once. Every message holds the sender's whole state and is repeated, so a loss is harmless, and a starting node
 * learns everything from the first message.
 *
 * A message is HR_PEER_MESSAGE_SIGNALS: for each signal its change (live_codec.h), then requests 8, errors 8, and the
 * number of reports so far 8. A policy without signals sends nothing.
 *
 * Thread: one worker's. Pure. Memory: handed in, zero-filled. */
#ifndef HR_GOSSIP_SYNC_SIGNAL_EXCHANGE_H
#define HR_GOSSIP_SYNC_SIGNAL_EXCHANGE_H

#include <stdint.h>

#include "base/bump.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "limiter/signal/signals.h"

#define HR_SIGNAL_COUNTS_NS (50 * HR_NS_PER_MS)   /* how often counts are sent while they change */
#define HR_SIGNAL_CONFIRM_NS (150 * HR_NS_PER_MS) /* or a quarter of the window, if that is less */
#define HR_SIGNAL_REPEAT_NS (250 * HR_NS_PER_MS)
#define HR_SIGNAL_SILENCE_NS HR_NS_PER_S /* after this the counts of a silent sender are dropped */

struct hr_signal_exchange_config {
    struct hr_signal_states *signals;
    struct hr_outbox *outbox;
    const struct hr_members *members; /* NULL: the node is alone */
    uint64_t node;                    /* the id of its first worker; those of the others follow */
    uint32_t worker, worker_count;
};

struct hr_signal_source;

struct hr_signal_exchange {
    struct hr_signal_exchange_config config;
    struct hr_signal_source *sources; /* the first worker's: the other workers, then other nodes */
    uint32_t source_count;
    bool is_counting; /* some window holds reports */
    bool has_news;    /* changes to pass on to this node's workers */
    hr_ns ticked_at, repeat_at;
    hr_ns informed_at;    /* after a reset, all others have repeated their counts by then; 0: no tick since */
    uint64_t sent_counts; /* a hash of the counts last sent */
    uint64_t malformed;   /* messages */
    struct {
        uint64_t reports;
        hr_ns confirm_at; /* 0: it is not failing */
    } breakers[HR_SIGNALS_MAX];
};

void hr_signal_exchange_init(struct hr_signal_exchange *exchange, const struct hr_signal_exchange_config *config,
                             struct hr_bump *bump);

/* After hr_signals_load, which renumbers the signals. */
void hr_signal_exchange_reset(struct hr_signal_exchange *exchange);

/* `from` is a worker of this node, or another node of the region. */
void hr_signal_exchange_receive(struct hr_signal_exchange *exchange, uint64_t from, struct hr_span body, hr_ns now);

hr_ns hr_signal_exchange_deadline(const struct hr_signal_exchange *exchange);

/* Does nothing before the deadline. */
void hr_signal_exchange_tick(struct hr_signal_exchange *exchange, hr_ns now);

/* The reports in a breaker's window: this worker's, plus all that it has received. */
struct hr_report_counts hr_signal_exchange_counts(const struct hr_signal_exchange *exchange, uint32_t breaker,
                                                  hr_ns now);

#endif
