/* Watchdog: decides when an outbound connection is replaced, which is when its answer is overdue.
 *
 * A packet's answer is an acknowledgement (frame.h). A new connection's answer is the peer's greeting, together with a
 * packet from the member, which suggests that the address is right. The wait doubles each time that it runs
 * out, until an acknowledgement comes promptly. So answers that are late because of handshakes cause fewer and fewer.
 *
 * A wrong node acknowledges too, so the member's packet counts only for HR_WATCHDOG_WAIT_MS_MAX of sending.
 *
 * A peer below protocol level 4 acknowledges nothing. Its packets count instead, but they come over another flow, so
 * they count only in a connection's first HR_WATCHDOG_WAIT_MS_MAX.
 *
 * Pure. Times are in milliseconds, above 0, and never decrease. */
#ifndef HR_GOSSIP_TRANSPORT_WATCHDOG_H
#define HR_GOSSIP_TRANSPORT_WATCHDOG_H

#include <stddef.h>
#include <stdint.h>

#define HR_WATCHDOG_WAIT_MS 5000 /* long enough for TCP to repeat a segment three times between regions */
#define HR_WATCHDOG_WAIT_MS_MAX 30000

/* Serves the successive connections to one peer. All zero is the start. */
struct hr_watchdog {
    uint64_t wait_ms;
    uint64_t opened_at, received_at;
    uint64_t unacknowledged_since; /* 0: no acknowledgement is due */
    uint64_t unheard_since;        /* the first packet since the member was heard; 0: none */
    uint64_t received_bytes;
    bool was_heard;
};

/* TCP has connected. */
void hr_watchdog_opened(struct hr_watchdog *watchdog, uint64_t now);

/* Bytes have arrived on this connection. */
void hr_watchdog_received(struct hr_watchdog *watchdog, size_t bytes, uint64_t now);

/* A packet from the member has arrived on another. */
void hr_watchdog_heard(struct hr_watchdog *watchdog, uint64_t now);

/* Call for each packet that is queued for an open connection. False: the connection must be replaced. */
bool hr_watchdog_put(struct hr_watchdog *watchdog, uint64_t now);

/* True if the current or last connection has got its answer. */
bool hr_watchdog_is_confirmed(const struct hr_watchdog *watchdog);

#endif
