/* Call wire: the formats of the messages that decide requests within a region (HR_PEER_MESSAGE_CALL to
 * HR_PEER_MESSAGE_OUTCOME). Integers are little-endian.
 *
 *   CALL     version u8, stamp i64, ago_ns i64, then for each call:
 *            id u64, hops u8 (high bits: has `silent`, takes_compact), method u8, left_us u32,
 *            origin u64 if hops > 1, silent u64 if flagged, params (delta_coding.h)
 *   ANSWER   version u8, then for each answer: id u64, verdict u8, answer (delta_coding.h)
 *   HOLD     version u8, serial u64, priority u64, left_us u32, verb u8 (high bits: detail, has terms, has age),
 *            cost u64, age_ms u64 if flagged, status u16 for REPORT, count u8, then for each counter:
 *            id 16 bytes, name u64, terms if flagged
 *   HELD     version u8, serial u64, result u8, code u8, delay_ms i64, count u8, then for each row:
 *            flags u8, retry_after_ms i64 if denied or asking for a loan, and if flagged: lease 16 bytes, four
 *            numbers, elsewhere u64, loan_wait_ms i64, policy u8 (which flags capacity u64, earned u64, and
 *            more_before_ms i64 with more_after_ms i64)
 *   OUTCOME  version u8, serial u64, verb u8 (high bits: is_asked_again, has a delay), delay_ms u32 if flagged
 *
 * The encoding is canonical: every accepted body encodes back to the same bytes. A released version never changes.
 *
 * Thread: any. Pure. Memory: spans are borrowed from the body. */
#ifndef HR_REGION_ROUTING_CALL_WIRE_H
#define HR_REGION_ROUTING_CALL_WIRE_H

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

#define HR_CALL_WIRE_VERSION 3U /* of CALL and ANSWER */
#define HR_HOLD_WIRE_VERSION 2U /* of HOLD, HELD and OUTCOME */

/* The params of one request: enough for 32 attributes of the greatest length. */
#define HR_CALL_PARAMS_BYTES_MAX 40960U
#define HR_CALL_ANSWER_BYTES_MAX 49152U

/* How often a request may be forwarded. */
#define HR_CALL_HOPS_MAX 2U

/* The longest wait for another node. */
#define HR_CALL_LEFT_US_MAX 10000000U

/* Lets the receiver bound a message's age by its own clock. That clock showed `stamp` at least `ago_ns`, by the
 * sender's clock, before the message was written. */
struct hr_wire_age {
    hr_ns stamp, ago_ns;
};

/* The age of a message written now. If the receiver's clock is unknown, the receiver will reject it as too old. */
static inline struct hr_wire_age hr_wire_age_for(const struct hr_places *places, uint64_t to, hr_ns now)
{
    struct hr_heard heard = places->heard(places->context, to, now);
    bool is_known = heard.stamp >= 0 && heard.at <= now;
    return is_known ? (struct hr_wire_age){heard.stamp, now - heard.at} : (struct hr_wire_age){0, 0};
}

struct hr_wire_call {
    uint64_t id;     /* unique within one boot of the origin */
    uint64_t origin; /* the member that waits for the answer; 0 if hops is 1: the sender */
    uint64_t silent; /* a member that was asked under this id and did not answer; 0: none */
    uint8_t hops;    /* how often the call has been sent, 1 or more */
    enum hr_method method;
    uint32_t left_us;   /* time to its deadline when the message was written */
    bool takes_compact; /* the origin can expand a compact decision (rpc/api/compact.h) */
};

/* On the wire: never renumbered. */
enum hr_call_verdict {
    HR_VERDICT_RESULT = 0,  /* MessagePack, or a compact decision */
    HR_VERDICT_FAULT = 1,   /* the text `CODE: message` */
    HR_VERDICT_NOT_NOW = 2, /* no bytes. This call has had and will have no effect; the origin may retry */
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
    HR_HOLD_DENIED = 3, /* another participant has denied the take: book the denial, hold nothing */
    HR_HOLD_CHARGE = 4,
    HR_HOLD_RESET = 5,
    HR_HOLD_REPORT = 6,
    HR_HOLD_USAGE = 7, /* its rows are those of region/commit/adjustment.h */
};

/* True if the verb is applied at once, without a hold (region/commit/adjustment.h). */
static inline bool hr_hold_verb_adjusts(enum hr_hold_verb verb)
{
    return verb == HR_HOLD_REFUND || verb >= HR_HOLD_CHARGE;
}

/* Convert between verbs and the methods that are routed by their attributes. */
enum hr_method hr_hold_verb_method(enum hr_hold_verb verb);
enum hr_hold_verb hr_hold_verb_of(enum hr_method method, bool peek);

/* One participant's part of a request. */
struct hr_wire_hold {
    uint64_t serial;   /* identifies the attempt at the coordinator, which is the sender */
    uint64_t priority; /* lower is older; the coordinator's id breaks ties */
    uint32_t left_us;
    enum hr_hold_verb verb;
    bool detail; /* the answer must have the rows' numbers */
    uint64_t cost;
    uint64_t age_ms; /* of a refund; else 0 */
    uint16_t status; /* of a report; else 0 */
    uint32_t counter_count;
    struct hr_counter counters[HR_TOUCHED_MAX];
};

/* On the wire: never renumbered. */
enum hr_held_result {
    HR_HELD_YES = 0,     /* the cost fits; it was charged if the verb is TAKE */
    HR_HELD_NO = 1,      /* denied */
    HR_HELD_RETRY = 2,   /* an older request holds a counter: abort and retry */
    HR_HELD_BUSY = 3,    /* timed out waiting for a hold, or for the store (code UNAVAILABLE) */
    HR_HELD_MOVED = 4,   /* the receiver does not own all of these counters */
    HR_HELD_FAULT = 5,   /* failed; see `code` */
    HR_HELD_CHANGED = 6, /* an adjustment has changed a counter */
    HR_HELD_NOTHING = 7  /* an adjustment found nothing to change */
};

/* One counter's verdict, with its numbers before and after the charge. The numbers are zero without `detail`. */
struct hr_held_row {
    struct hr_id128 lease;
    bool allowed, has_lease, wants_share;
    bool is_shared, has_capacity, is_inexact; /* as in hr_row */
    uint8_t reason, warning, reached;         /* likewise; a node below level 5 gets only whether it warns */
    bool asks_loan, lends; /* limiter/decide/loan.h; set only in answer to terms that borrow or lend */
    int64_t loan_wait_ms;  /* if it lends */
    uint64_t capacity;
    uint64_t earned; /* capacity that the charge has added: a retry budget's first try */
    uint64_t elsewhere;
    uint64_t remaining_before, remaining_after;
    int64_t retry_after_ms, reset_before_ms, reset_after_ms;
    int64_t more_before_ms, more_after_ms; /* as in hr_row; never with a lease, or to a node below level 5 */
};

struct hr_wire_held {
    uint64_t serial;
    enum hr_held_result result;
    enum hr_code code; /* of HR_HELD_FAULT and HR_HELD_BUSY, else 0 */
    int64_t delay_ms;
    uint32_t row_count; /* 0, or one for each counter of the HOLD, in its order */
    struct hr_held_row rows[HR_TOUCHED_MAX];
};

/* On the wire: never renumbered. A participant sends QUERY; the coordinator sends the others. */
enum hr_outcome_verb {
    HR_OUTCOME_COMMIT = 0,
    HR_OUTCOME_ABORT = 1,
    HR_OUTCOME_QUERY = 2,
    HR_OUTCOME_DENIED = 3, /* abort, but keep the charges of count_denied limits */
};

struct hr_wire_outcome {
    uint64_t serial;
    enum hr_outcome_verb verb;
    bool is_asked_again; /* the HOLD was resent, so a copy may still arrive */
    uint32_t delay_ms;   /* of a committed request that waits for tokens; else 0 */
};

/* The largest HOLD, HELD and OUTCOME. */
#define HR_HOLD_BYTES_MAX (48U + (24U + HR_TERMS_BYTES_MAX) * HR_TOUCHED_MAX)
#define HR_HELD_BYTES_MAX (32U + 91U * HR_TOUCHED_MAX)

/* The largest overhead of one call or answer in a message. */
#define HR_CALL_HEAD_BYTES (30U + HR_TEXT_HEAD_BYTES)
#define HR_ANSWER_HEAD_BYTES (9U + HR_TEXT_HEAD_BYTES)

/* A writer fails (base/le.h) when it has no room. A CALL begins with hr_wire_begin_calls, an ANSWER with hr_wire_begin.
 * `texts` belongs to one message. */
void hr_wire_begin(struct hr_le_writer *out);
void hr_wire_begin_calls(struct hr_le_writer *out, struct hr_wire_age age);
void hr_wire_put_call(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_call *call,
                      struct hr_span params);
void hr_wire_put_answer(struct hr_le_writer *out, struct hr_delta_coding *texts, const struct hr_wire_answer *answer,
                        struct hr_span bytes);
void hr_wire_put_hold(struct hr_le_writer *out, const struct hr_wire_hold *hold);
void hr_wire_put_held(struct hr_le_writer *out, const struct hr_wire_held *held);
void hr_wire_put_outcome(struct hr_le_writer *out, const struct hr_wire_outcome *outcome);

/* HR_E_INVALID: unknown version. HR_E_TRUNCATED: the body ends early. HR_E_CORRUPT: a value is out of bounds, or bytes
 * are left over. After hr_wire_open_calls or hr_wire_open, call get_call or get_answer until hr_le_is_at_end. */
HR_MUST enum hr_err hr_wire_open(struct hr_span body, struct hr_le_reader *ret_in);
HR_MUST enum hr_err hr_wire_open_calls(struct hr_span body, struct hr_le_reader *ret_in, struct hr_wire_age *ret_age);
HR_MUST enum hr_err hr_wire_get_call(struct hr_le_reader *in, struct hr_delta_coding *texts,
                                     struct hr_wire_call *ret_call, struct hr_pieces *ret_params);
HR_MUST enum hr_err hr_wire_get_answer(struct hr_le_reader *in, struct hr_delta_coding *texts,
                                       struct hr_wire_answer *ret_answer, struct hr_pieces *ret_bytes);
HR_MUST enum hr_err hr_wire_get_hold(struct hr_span body, struct hr_wire_hold *ret_hold);
HR_MUST enum hr_err hr_wire_get_held(struct hr_span body, struct hr_wire_held *ret_held);
HR_MUST enum hr_err hr_wire_get_outcome(struct hr_span body, struct hr_wire_outcome *ret_outcome);

#endif
