/* Cap link: the state between two nodes of different regions, shared by all their global caps.
 *
 * The header of every message carries the sender's incarnation, renews the loan lease, and acknowledges messages, so
 * records need no acknowledgement of their own.
 *
 *    lease     The borrower may use its loans until T after it sent the newest stamp that the lender has echoed, by the
 *              borrower's clock. The lender takes the loans to have ended T_void after that stamp arrived, by its
 *              clock.
 *    session   All loans of one lender on one link. A session that has lapsed at the borrower is never revived: the
 *              borrower reports it, and the lender opens the next. The lender ends a session after T_void without echo.
 *    boot      One incarnation of the peer. A new boot holds no loans of the previous one, which may go on using them
 *              until its lease lapses. The counters set those loans aside until then (lend.h).
 *
 * A link is up only if it works in both directions. Thread: the owner's. Pure. Instants: this node's steady clock. */
#ifndef HR_REGION_GLOBAL_STRICT_CAP_LINK_H
#define HR_REGION_GLOBAL_STRICT_CAP_LINK_H

#include <stdint.h>

#include "base/units.h"
#include "region/global/strict/waterfill.h"

/* Earlier than any instant, and safe to subtract from one. */
#define HR_CAP_LONG_AGO (-(INT64_C(1) << 57))

struct hr_cap_times {
    hr_ns tick;       /* G: how often messages are sent */
    hr_ns gap;        /* minimum time between urgent messages */
    hr_ns lease;      /* T: at least 6 G and twice the longest one-way delay */
    hr_ns lease_void; /* T + T / 250 + 1 ms: covers clocks whose rates differ by 2 x 1000 ppm */
    hr_ns retry;      /* retransmission timeout of a record */
    hr_ns grace;      /* time for a borrower to return an oversized loan before it is recalled */
    hr_ns quiet;      /* a link in use sends a bare header this often */
};

/* Derives the other times from a tick and a lease, which lie in 1 ms to a day. */
struct hr_cap_times hr_cap_times_of(hr_ns tick, hr_ns lease);

struct hr_cap_header {
    uint64_t incarnation; /* the sender's */
    uint64_t known;       /* the receiver's newest incarnation that the sender has seen; 0: none */
    hr_ns stamp;          /* the sender's clock; opaque to the receiver */
    hr_ns echo;           /* a stamp of the receiver; renews the loans to the receiver */
    uint32_t number;      /* of this message, from 1 in each boot */
    uint32_t heard;       /* the highest message number received; 0: none */
    uint64_t heard_bits;  /* bit i is set if message heard - 1 - i was received */
    uint32_t session;     /* the sender's, as a lender */
    uint32_t lapsed;      /* the receiver's session that has lapsed at the sender; 0: none */
    uint32_t epoch;       /* the newest epoch that the sender knows */
    uint32_t low;         /* the epoch to whose shares it has lowered its own */
    bool is_established;  /* running for longer than any lease, or is_sole */
    bool is_sole;         /* the sender's previous boot is known to have stopped */
    bool is_wanted;       /* the sender has an active counter on this link, and wants regular headers */
    bool lacks;           /* the sender got a record of an unknown counter: introduce all again */
};

struct hr_cap_link {
    uint64_t incarnation;           /* this node's */
    uint64_t peer;                  /* the peer's newest incarnation; 0: no contact yet */
    uint32_t boots;                 /* how many boots of the peer were seen */
    hr_ns stale_until;              /* earlier boots may use their loans until then; LONG_AGO: none can */
    hr_ns stamp, stamp_at;          /* the peer's newest stamp, and when it arrived */
    hr_ns echoed, echoed_at;        /* the stamp echoed last, and when it had arrived */
    hr_ns heard_at;                 /* this node's newest stamp that the peer has echoed */
    hr_ns round;                    /* round-trip time: a decaying maximum */
    uint32_t number;                /* of the last message sent */
    uint32_t in_number, out_number; /* the highest message number received, and the highest acknowledged */
    uint64_t in_bits, out_bits;     /* bitmaps of the 64 numbers before those */
    uint32_t session;               /* this node's, as a lender */
    uint32_t peer_session;          /* the peer's; 0: none seen */
    bool is_lapsed;                 /* peer_session has lapsed here */
    hr_ns lease_until;              /* end of the lease on the peer's loans */
    bool lends;                     /* the session has a loan; set by the caller */
    bool is_stuck;                  /* a recall is overdue: renew nothing; set by the caller */
    bool lacks_ownership_lease;     /* another node may be the owner: renew nothing; set by the caller */
    bool owes_ack;                  /* received records are not acknowledged yet */
    bool is_wanted_there;           /* the peer has an active counter on this link */
    bool lacks;                     /* a record of an unknown counter arrived; set by the caller */
    uint32_t peer_epoch, peer_low;
    bool peer_is_established;
    hr_ns sent_at;
};

/* What LEND and COVER need to know about one counter's surroundings at one instant. */
struct hr_cap_context {
    const struct hr_cap_times *times;
    struct hr_cap_link *links[HR_REGIONS_MAX]; /* to the counter's owner in each region; NULL if unknown */
    hr_ns now;
};

/* How much of a message may be used. */
enum hr_cap_heard {
    HR_CAP_HEARD_OLD,      /* nothing: it is from an earlier boot of the peer */
    HR_CAP_HEARD_HEADER,   /* only the header: the peer does not know this boot, or its echo is too old */
    HR_CAP_HEARD_ALL,      /* the records too */
    HR_CAP_HEARD_OUTLIVED, /* the peer knows a later incarnation of this node, which must take a higher one */
};

void hr_cap_link_init(struct hr_cap_link *link, uint64_t incarnation);

/* Ends all loans on the link at once. The peer may use them until its lease lapses (stale_until); the lease is not
 * renewed. */
void hr_cap_link_cut(struct hr_cap_link *link, const struct hr_cap_times *times);

/* Expires the borrowed lease, and this node's session if it has not been echoed. */
void hr_cap_link_advance(struct hr_cap_link *link, const struct hr_cap_times *times, hr_ns now);

/* Processes a header, after hr_cap_link_advance. Its fields must be in range, but headers may arrive in any order. */
enum hr_cap_heard hr_cap_link_receive(struct hr_cap_link *link, const struct hr_cap_times *times,
                                      const struct hr_cap_header *header, hr_ns now);

/* The header of the next message. The caller fills in epoch, low, is_established and is_sole. */
struct hr_cap_header hr_cap_link_send(struct hr_cap_link *link, const struct hr_cap_times *times, hr_ns now);

/* True if the message was acknowledged. False also if it is too old to know. */
bool hr_cap_link_has_arrived(const struct hr_cap_link *link, uint32_t number);

/* The retransmission timeout: longer than a round trip. */
hr_ns hr_cap_link_retry(const struct hr_cap_link *link, const struct hr_cap_times *times);

/* True if many recent messages were lost. */
bool hr_cap_link_is_lossy(const struct hr_cap_link *link);

/* True if each side has received a message of the other within the lease time. */
static inline bool hr_cap_link_is_up(const struct hr_cap_link *link, const struct hr_cap_times *times, hr_ns now)
{
    return link->peer != 0 && now - link->stamp_at < times->lease && now - link->heard_at < times->lease;
}

/* True if the loans of the peer's session may be used. */
static inline bool hr_cap_link_may_use(const struct hr_cap_link *link, hr_ns now)
{
    return link->peer_session != 0 && !link->is_lapsed && now < link->lease_until;
}

#endif
