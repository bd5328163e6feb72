/* The fields of a decision and of its rows, as callers get them. The writer (reply.c), the reader (response.c) and the
 * command's JSON follow from the lists here.
 *
 * Thread: any. Pure. */
#ifndef HR_RPC_API_DECISION_FIELDS_H
#define HR_RPC_API_DECISION_FIELDS_H

#include "base/inline.h"
#include "rpc/api/reply.h"
#include "rpc/api/response.h"

/* The traits of a field say where the command's JSON has it. */
#define HR_IN_CHECK 1U  /* `headroom check --json` */
#define HR_IN_REPLAY 2U /* `headroom replay` */
#define HR_IN_BOTH (HR_IN_CHECK | HR_IN_REPLAY)
#define HR_IN_VERDICT 4U /* it comes before all fields without this trait */

/* Each list has the order of the RPC, and these columns:
 *
 *    key, member of the response's struct, type, traits, value
 *
 * A base field is always there. An optional one is left out unless the HR_IS_SET_ macro of its type is true. */

#define HR_ROW_BASE_LIST(X)                                                    \
    X("name", name, text, HR_IN_BOTH, row->limit->name)                        \
    X("allowed", allowed, flag, HR_IN_BOTH, row->allowed)                      \
    X("mode", mode, mode, HR_IN_BOTH, hr_row_mode(row))                        \
    X("limit", limit, whole, HR_IN_BOTH, hr_row_capacity(row))                 \
    X("remaining", remaining, whole, HR_IN_BOTH, row->remaining)               \
    X("retry_after_ms", retry_after_ms, wait, HR_IN_BOTH, row->retry_after_ms) \
    X("reset_after_ms", reset_after_ms, wait, HR_IN_BOTH, row->reset_after_ms)

#define HR_ROW_OPTIONAL_LIST(X)                                                                   \
    X("window_ms", window_ms, whole, 0, row->window_ms)                                           \
    X("refills", refills, flag, 0, hr_row_refills(row))                                           \
    X("more_after_ms", more_after_ms, wait, 0, hr_row_more_after_ms(row))                         \
    X("hidden", hidden, flag, 0, row->limit->hidden)                                              \
    X("region_remaining", region_remaining, in_region, HR_IN_CHECK, hr_row_region_remaining(row)) \
    X("share", wants_share, flag, HR_IN_CHECK, row->wants_share)                                  \
    X("lease", lease, lease, HR_IN_BOTH, row->lease)

/* For speed, reply.c writes these from pieces that are packed ahead, and leaves out `limits` unless detail is asked
 * for. Only the origin's piece (hr_origin) has the node and the region. */
#define HR_DECISION_BASE_LIST(X)                                                                        \
    X("allowed", allowed, flag, HR_IN_BOTH | HR_IN_VERDICT, decision->allowed)                          \
    X("action", action, action, HR_IN_BOTH | HR_IN_VERDICT, decision->action)                           \
    X("decided_by", decided_by, text_or_nil, HR_IN_BOTH | HR_IN_VERDICT, hr_decision_decider(decision)) \
    X("retry_after_ms", retry_after_ms, wait, HR_IN_BOTH, decision->retry_after_ms)                     \
    X("delay_ms", delay_ms, wait, HR_IN_BOTH, decision->delay_ms)                                       \
    X("limits", row_count, rows, HR_IN_BOTH, decision->row_count)                                       \
    X("node", node, text, HR_IN_CHECK, HR_SPAN(""))                                                     \
    X("region", region, text, HR_IN_CHECK, HR_SPAN(""))

#define HR_DECISION_OPTIONAL_LIST(X)                                                                    \
    X("reason", reason, text, HR_IN_BOTH | HR_IN_VERDICT, hr_decision_reason_text(decision))            \
    X("warning", warning, flag, HR_IN_BOTH | HR_IN_VERDICT, decision->warning)                          \
    X("warning_percent", warning_percent, whole, HR_IN_BOTH | HR_IN_VERDICT, decision->warning_percent) \
    X("degraded", degraded, flag, HR_IN_CHECK, form->degraded || hr_decision_is_presumed(decision))     \
    X("refundable", refundable, flag, HR_IN_CHECK | HR_IN_VERDICT, hr_decision_is_refundable(decision)) \
    X("remember_ms", remember_ms, wait, 0, remember_ms)

/* The fields by number, in that order. */
#define HR_ROW_KEY(key, member, ...) HR_ROW_KEY_##member,
#define HR_DECISION_KEY(key, member, ...) HR_DECISION_KEY_##member,
enum { HR_ROW_BASE_LIST(HR_ROW_KEY) HR_ROW_OPTIONAL_LIST(HR_ROW_KEY) HR_ROW_KEY_COUNT };
enum { HR_DECISION_BASE_LIST(HR_DECISION_KEY) HR_DECISION_OPTIONAL_LIST(HR_DECISION_KEY) HR_DECISION_KEY_COUNT };

/* The first optional field follows the base fields. Of those, only `limits` is not required. */
#define HR_ROW_BASE_COUNT ((unsigned)HR_ROW_KEY_window_ms)
#define HR_DECISION_BASE_COUNT ((unsigned)HR_DECISION_KEY_reason)
#define HR_DECISION_REQUIRED_COUNT (HR_DECISION_BASE_COUNT - 1)

/* `fields` points to a struct hr_response_row or hr_response_decision. */
#define HR_IS_SET_flag(fields, member) ((fields)->member)
#define HR_IS_SET_whole(fields, member) ((fields)->member != 0)
#define HR_IS_SET_wait(fields, member) ((fields)->member != 0)
#define HR_IS_SET_text(fields, member) ((fields)->member.bytes > 0)
#define HR_IS_SET_in_region(fields, member) ((fields)->is_shared)
#define HR_IS_SET_lease(fields, member) ((fields)->has_lease)

static inline int64_t hr_row_more_after_ms(const struct hr_row *row)
{
    return row->window_ms != 0 && row->more_after_ms > 0 ? row->more_after_ms : 0;
}

static inline uint64_t hr_row_region_remaining(const struct hr_row *row)
{
    return row->remaining > row->elsewhere ? row->remaining - row->elsewhere : 0;
}

static inline struct hr_span hr_decision_reason_text(const struct hr_decision *decision)
{
    return decision->reason == HR_REASON_NONE ? HR_SPAN("") : hr_span_of(hr_reason_name(decision->reason));
}

/* True if a report may give the cost back. */
static inline bool hr_decision_is_refundable(const struct hr_decision *decision)
{
    bool is = false;
    for (uint32_t i = 0; decision->allowed && i < decision->row_count; i++) {
        is |= decision->rows[i].limit->refund_on != NULL;
    }
    return is;
}

#define HR_FILL_FIELD(key, member, type, traits, value) ret_fields->member = (value);

HR_FOLDED static inline void hr_row_fields(const struct hr_row *row, struct hr_response_row *ret_fields)
{
    HR_ROW_BASE_LIST(HR_FILL_FIELD)
    HR_ROW_OPTIONAL_LIST(HR_FILL_FIELD)
    ret_fields->is_shared = row->is_shared;
    ret_fields->has_lease = row->has_lease;
}

/* Fills all but the rows themselves. */
HR_FOLDED static inline void hr_decision_fields(const struct hr_decision *decision, const struct hr_decision_form *form,
                                                uint32_t remember_ms, struct hr_response_decision *ret_fields)
{
    HR_DECISION_BASE_LIST(HR_FILL_FIELD)
    HR_DECISION_OPTIONAL_LIST(HR_FILL_FIELD)
}

#undef HR_FILL_FIELD

#endif
