/* Remote clocks: the times that the clocks of the other regions show (docs/internals/adr/0081).
 *
 * Each serving node tells every node of another region the time on which its own region's clocks agree, once a second
 * and whenever that time has stepped. clocks.h follows a step only if other regions confirm it.
 *
 * A message also returns a reading of the receiver's steady clock from before it was sent. That bounds its transit, so
 * a slow link does not make a region seem to be behind.
 *
 * A node that must know when its step has been heard asks for an answer, which is the same message, sent at once.
 *
 * A clock is represented by its offset from this node's steady clock. Pure. */
#ifndef HR_REGION_OWNERSHIP_REMOTE_CLOCKS_H
#define HR_REGION_OWNERSHIP_REMOTE_CLOCKS_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "base/units.h"
#include "gossip/message/outbox.h"
#include "gossip/swim/member.h"
#include "region/ownership/clock_report.h"

struct hr_remote_clock_message {
    struct hr_wall shown; /* by the clocks of the sender's region */
    hr_ns stamp;          /* the sender's steady clock */
    hr_ns echo;           /* the receiver's last stamp, plus the time since it arrived; 0: none has */
    bool is_question, is_answer;
};

/* The three times, of 8 bytes each. Only a question (bit 0) or an answer (bit 1) has a byte of flags after them. */
#define HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX 25

size_t hr_remote_clock_message_encode(const struct hr_remote_clock_message *message,
                                      uint8_t out[HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX]);

/* HR_E_CORRUPT: a wrong length, an unknown flag, or a time out of range. */
HR_MUST enum hr_err hr_remote_clock_message_decode(struct hr_span body, struct hr_remote_clock_message *ret_message);

/* Zero-filled, with the first three fields set. */
struct hr_remote_clocks {
    const struct hr_members *members;
    struct hr_outbox *outbox;
    bool expects_regions; /* the node file lists other regions */
    struct hr_lost_regions lost;
    hr_ns send_at;
    int64_t told_ns; /* this region's clocks, as last sent */
    struct hr_remote_clock {
        hr_ns arrived_at, stamp;   /* of the member's last message; 0: there was none */
        int64_t least_ns, most_ns; /* the range in which its region's clocks lie */
        bool is_asked;             /* this node awaits its answer */
        bool has_asked;            /* it awaits this node's */
    } by_member[HR_MEMBERS_MAX];
};

/* Sends the time that this region's clocks show, if that is due, and to the members that have asked. */
void hr_remote_clocks_send(struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now);

/* Makes messages to all live members due, and asks each for an answer until it has given one. */
void hr_remote_clocks_ask(struct hr_remote_clocks *clocks);

/* True while a live member has not answered. O(members). */
bool hr_remote_clocks_await_answer(const struct hr_remote_clocks *clocks);

/* `member` is of another region. False: the message is malformed. */
bool hr_remote_clocks_receive(struct hr_remote_clocks *clocks, uint32_t member, struct hr_span body, hr_ns now);

/* True if another region could confirm a step, now or when it is back in reach. Lost regions and earlier
 * releases cannot. */
bool hr_remote_clocks_can_confirm(const struct hr_remote_clocks *clocks);

/* True if some region is heard. O(members). */
bool hr_remote_clocks_are_heard(const struct hr_remote_clocks *clocks, hr_ns now);

/* True if at least half of the regions that are heard, and at least one, certainly show this time to within
 * HR_CLOCK_STEP_NS. O(members). */
bool hr_remote_clocks_confirm(const struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now);

/* Lists the regions that are heard, each with its distance from this time. O(members). */
void hr_remote_clocks_compare(const struct hr_remote_clocks *clocks, int64_t ahead_ns, hr_ns now,
                              struct hr_clock_report *report);

#endif
