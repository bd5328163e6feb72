/* In flight: the messages with reports that await their acknowledgement, oldest first. Only receipts are kept: a failed
 * report is rebuilt from its counter.
 *
 * A late message is not repeated, since TCP still holds it. It is lost if the peer has echoed a later one without
 * acknowledging it, as after a reconnect, if the peer has restarted, or after HR_USAGE_ACK_NS_MAX.
 *
 * Thread: the exchange's. Pure. Memory: the caller's, zero-filled except for `limiters`. */
#ifndef HR_REGION_GLOBAL_LOOSE_IN_FLIGHT_H
#define HR_REGION_GLOBAL_LOOSE_IN_FLIGHT_H

#include "base/le.h"
#include "limiter/loose/report.h"
#include "region/global/loose/peers.h"

#define HR_IN_FLIGHT_MESSAGES_MAX 8192U
#define HR_IN_FLIGHT_REPORTS_MAX (1U << 17)

struct hr_in_flight_message {
    struct hr_loose_peer *peer; /* NULL: acknowledged or lost */
    uint64_t to, generation;    /* of that peer when it was sent */
    hr_ns sent_at;
    uint32_t window_used;  /* with this message */
    uint32_t first, count; /* its receipts */
};

struct hr_in_flight {
    struct hr_limiter *const *limiters; /* by worker */
    uint64_t begun, ended;              /* counts of messages; a message's ticket is its ordinal, from 1 */
    uint32_t next, used;                /* the ring of receipts: next position, and count */
    uint64_t failed;                    /* reports that were lost or rejected */
    struct hr_in_flight_message messages[HR_IN_FLIGHT_MESSAGES_MAX];
    struct hr_usage_receipt receipts[HR_IN_FLIGHT_REPORTS_MAX];
};

bool hr_in_flight_has_room(const struct hr_in_flight *flight, uint32_t messages, uint32_t reports);

/* begin returns the message's ticket; add appends to the latest message. The peer must stay in place. */
uint64_t hr_in_flight_begin(struct hr_in_flight *flight, struct hr_loose_peer *peer, hr_ns now);
void hr_in_flight_add(struct hr_in_flight *flight, struct hr_usage_receipt receipt);

/* rejected: the rest of the acknowledgement (wire.h). An unknown ticket is ignored. */
void hr_in_flight_acknowledge(struct hr_in_flight *flight, uint64_t from, uint64_t ticket,
                              struct hr_le_reader *rejected, hr_ns now);

/* Fails the reports of lost messages, and frees finished messages. */
void hr_in_flight_expire(struct hr_in_flight *flight, hr_ns now);

#endif
