/* Call wire: the bytes of the messages by which nodes of a region decide together (kinds HR_PEER_MESSAGE_CALL to
 * HR_PEER_MESSAGE_SETTLE). Integers are little-endian; each body begins with its version.
 *
 *   CALL     version u8, stamp i64, ago_ns i64, then
 *            calls:   id u64, hops u8, method u8, left_us u32, origin u64 if hops > 1, silent u64 if the highest bit of
 *                     hops is set, params (delta_coding.h). The next bit of hops is takes_compact
 *   ANSWER   version u8, then answers: id u64, verdict u8, answer (delta_coding.h)
 *   HOLD     version u8, serial u64, priority u64, left_us u32, verb u8 (its highest bits: detail, has terms, has an
 *            age), cost u64, age_ms u64 if it has one, status u16 for REPORT, counters u8 + (id 16 bytes, name u64,
 *            terms if it has any) each
 *   HELD     version u8, serial u64, result u8, code u8, delay_ms i64, rows u8 + rows:
 *            flags u8, retry_after_ms i64 if it is denied, lease 16 bytes if it has one, four numbers if there are any,
 *            elsewhere u64 if it is shared; if a policy had a part in it, policy u8 and capacity u64 and earned u64 if
 * it has them SETTLE   version u8, serial u64, verb u8 (its highest bit: is_asked_again)
 *
 * Terms, ages, policies, the verbs from HR_HOLD_CHARGE on and HR_SETTLE_DENIED are of protocol level 1;
 * takes_compact is of level 2.
 * A decoder accepts what an encoder writes and nothing else: what it accepts encodes to the same bytes. Versions are
 * never changed in place.
 * Thread: any. Pure. Memory: spans are borrowed from the body. */
#ifndef HR_REGION_ROUTING_CALL_WIRE_H
#define HR_REGION_ROUTING_CALL_WIRE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/hash.h"
#include "base/le.h"
#include "base/span.h"
#include "base/units.h"
#include "limiter/decide/part.h"
#include "region/place.h"
#include "region/routing/delta_coding.h"
#include "rpc/api/fault.h"
#include "rpc/api/method.h"

#define HR_CALL_WIRE_VERSION 3U /* of calls and answers */
#define HR_HOLD_WIRE_VERSION 2U /* of the others */

/* Params of one request on its way: 32 attributes at their longest have room. */
#define HR_CALL_PARAMS_BYTES_MAX 40960U
#define HR_CALL_ANSWER_BYTES_MAX 49152U

/* A request is sent on at most so often. */
#define HR_CALL_HOPS_MAX 2U

/* Nothing waits longer than this for another node. */
#define HR_CALL_LEFT_US_MAX 10000000U

/* How old the calls of a message are, in terms of the receiver's clock: that showed `stamp` at least `ago_ns`, by the
 * sender's, before the message was written. */
struct hr_wire_age {
    hr_ns stamp, ago_ns;
};

/* Of a message written now. If the receiver's clock is unknown, the receiver will take it for too old. */
static inline struct hr_wire_age hr_wire_age_for(const struct hr_places *places, uint64_t to, hr_ns now)
{
    struct hr_heard heard = places->heard(places->teller, to, now);
    bool is_known = heard.stamp >= 0 && heard.at <= now;
    return is_known ? (struct hr_wire_age){heard.stamp, now - heard.at} : (struct hr_wire_age){0, 0};
}

struct hr_wire_call {
    uint64_t id;     /* the origin's, never used twice in its life */
    uint64_t origin; /* member who waits for the answer; 0: who sent it, which is so where hops is 1 */
    uint64_t silent; /* member who was asked before under this id, and has not answered; 0: none */
    uint8_t hops;    /* how often it was sent, 1 or more */
    enum hr_method method;
    uint32_t left_us;   /* until its deadline, when the message was written */
    bool takes_compact; /* the origin can expand a compact decision (rpc/api/compact.h) */
};

/* On the wire: never renumbered. */
enum hr_call_verdict {
    HR_VERDICT_RESULT = 0,  /* bytes are MessagePack, or a compact decision */
    HR_VERDICT_FAULT = 1,   /* ... are the text `CODE: message` */
    HR_VERDICT_NOT_NOW = 2, /* none: nothing was done, nor will be for this call; whoever waits may ask again */
};

struct hr_wire_answer {
    uint64_t id;
    enum hr_call_verdict verdict;
};

/* On the wire: never renumbered. */
enum hr_hold_verb {
    HR_HOLD_TAKE = 0,
    HR_HOLD_PEEK = 1,
    HR_HOLD_REFUND = 2,
    HR_HOLD_DENIED = 3, /* a take that another owner has denied: it is decided and counted, and takes nothing */
    HR_HOLD_CHARGE = 4,
    HR_HOLD_RESET = 5,
    HR_HOLD_REPORT = 6,
};

/* Is it carried out at once, without a hold (adjustment.h)? */
static inline bool hr_hold_verb_adjusts(enum hr_hold_verb verb)
{
    return verb == HR_HOLD_REFUND || verb >= HR_HOLD_CHARGE;
}

/* The method that a verb is a part of; and the verb of a method that is routed by its attributes. */
enum hr_method hr_hold_verb_method(enum hr_hold_verb verb);
enum hr_hold_verb hr_hold_verb_of(enum hr_method method, bool peek);

/* One owner's part of a request. */
struct hr_wire_hold {
    uint64_t serial;   /* the lead's name for this attempt; the lead is who sent it */
    uint64_t priority; /* the lower goes first; ties go by lead */
    uint32_t left_us;
    enum hr_hold_verb verb;
    bool detail; /* the rows' numbers are wanted */
    uint64_t cost;
    uint64_t age_ms; /* of a refund; else 0 */
    uint16_t status; /* of a report; else 0 */
    uint32_t counter_count;
    struct hr_counter counters[HR_TOUCHED_MAX];
};

/* On the wire: never renumbered. */
enum hr_held_result {
    HR_HELD_YES = 0,     /* all fit, and were taken; of a peek, and where another has denied it: would fit */
    HR_HELD_NO = 1,      /* denied */
    HR_HELD_RETRY = 2,   /* another's hold is in the way, and this one must not wait: give back and try again */
    HR_HELD_BUSY = 3,    /* another's hold was in the way for too long, or the store: code is UNAVAILABLE then */
    HR_HELD_MOVED = 4,   /* not, or not all, counters of this owner */
    HR_HELD_FAULT = 5,   /* could not be carried out: code */
    HR_HELD_CHANGED = 6, /* an adjustment has changed a counter */
    HR_HELD_NOTHING = 7  /* ... or found nothing to change */
};

/* What one counter says, and its numbers before the decision and after the take, or all zero. */
struct hr_held_row {
    struct hr_id128 lease;
    bool allowed, has_lease, wants_share;
    bool is_shared;             /* as in hr_row; never sent to a node of protocol level 0 */
    bool warning, has_capacity; /* likewise, as are the next two */
    uint8_t reason;
    uint64_t capacity;
    uint64_t earned; /* by how much the take has raised that: a retry budget's first try */
    uint64_t elsewhere;
    uint64_t remaining_before, remaining_after;
    int64_t retry_after_ms, reset_before_ms, reset_after_ms;
};

struct hr_wire_held {
    uint64_t serial;
    enum hr_held_result result;
    enum hr_code code; /* of HR_HELD_FAULT and HR_HELD_BUSY, else 0 */
    int64_t delay_ms;
    uint32_t row_count; /* 0, or one for each counter that was asked for, in that order */
    struct hr_held_row rows[HR_TOUCHED_MAX];
};

/* On the wire: never renumbered. Who holds asks the lead, which answers by one of the others. */
enum hr_settle_verb {
    HR_SETTLE_COMMIT = 0,
    HR_SETTLE_GIVE_BACK = 1,
    HR_SETTLE_ASK = 2,
    HR_SETTLE_DENIED = 3, /* give back, but for what count_denied keeps */
};

struct hr_wire_settle {
    uint64_t serial;
    enum hr_settle_verb verb;
    bool is_asked_again; /* another HOLD of that serial may yet come */
};

/* The largest HOLD, HELD and SETTLE. */
#define HR_HOLD_BYTES_MAX (48U + (24U + HR_TERMS_BYTES_MAX) * HR_TOUCHED_MAX)
#define HR_HELD_BYTES_MAX (32U + 90U * HR_TOUCHED_MAX)
#define HR_SETTLE_BYTES 10U

/* What one call or answer adds to a message at most, besides its params or answer. */
#define HR_CALL_HEAD_BYTES (30U + HR_TEXT_HEAD_BYTES)
#define HR_ANSWER_HEAD_BYTES (9U + HR_TEXT_HEAD_BYTES)

/* Writers fail (base/le.h) where there is no room. A message of calls begins with hr_wire_begin_calls, one of answers
 * with hr_wire_begin; `texts` is of one message, written or read. */
void hr_wire_begin(struct hr_le_writer *out);
void hr_wire_begin_calls(struct hr_le_writer *out, struct hr_wire_age age);
void hr_wire_put_call(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_call *call,
                      struct hr_span params);
void hr_wire_put_answer(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_answer *answer,
                        struct hr_span bytes);
void hr_wire_put_hold(struct hr_le_writer *out, const struct hr_wire_hold *hold);
void hr_wire_put_held(struct hr_le_writer *out, const struct hr_wire_held *held);
void hr_wire_put_settle(struct hr_le_writer *out, const struct hr_wire_settle *settle);

/* HR_E_INVALID: another version. HR_E_TRUNCATED: it ends early. HR_E_CORRUPT: a value out of bounds, or bytes left
 * over. get_call and get_answer are called until the reader is at its end (hr_le_is_at_end), after hr_wire_open_calls
 * and hr_wire_open. */
HR_MUST enum hr_err hr_wire_open(struct hr_span body, struct hr_le_reader *ret_in);
HR_MUST enum hr_err hr_wire_open_calls(struct hr_span body, struct hr_le_reader *ret_in, struct hr_wire_age *ret_age);
HR_MUST enum hr_err hr_wire_get_call(struct hr_le_reader *in, struct hr_delta_coding *texts,
                                     struct hr_wire_call *ret_call, struct hr_pieces *ret_params);
HR_MUST enum hr_err hr_wire_get_answer(struct hr_le_reader *in, struct hr_delta_coding *texts,
                                       struct hr_wire_answer *ret_answer, struct hr_pieces *ret_bytes);
HR_MUST enum hr_err hr_wire_get_hold(struct hr_span body, struct hr_wire_hold *ret_hold);
HR_MUST enum hr_err hr_wire_get_held(struct hr_span body, struct hr_wire_held *ret_held);
HR_MUST enum hr_err hr_wire_get_settle(struct hr_span body, struct hr_wire_settle *ret_settle);

#endif
