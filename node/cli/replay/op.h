/* Op: one line of `headroom replay`, or one step of `headroom test`. It is an RPC method with its parameters, at a time
 * of the virtual clock.
 *
 * Thread: any. Memory: spans and arrays are borrowed from whoever read the op. */
#ifndef HR_NODE_CLI_REPLAY_OP_H
#define HR_NODE_CLI_REPLAY_OP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"
#include "node/text/problem.h"
#include "rpc/api/params.h"

#define HR_OP_AT_US_MAX (HR_TIME_NS_MAX / HR_NS_PER_US)

#define HR_OP_FIELD_LIST(X)       \
    X(ATTRIBUTES, "attributes")   \
    X(COST, "cost")               \
    X(PEEK, "peek")               \
    X(LIMITS, "limits")           \
    X(ID, "id")                   \
    X(AGE_MS, "age_ms")           \
    X(STATUS, "status")           \
    X(NAME, "name")               \
    X(VALUE, "value")             \
    X(VALUES, "values")           \
    X(TTL, "ttl")                 \
    X(LIMIT, "limit")             \
    X(AMOUNT, "amount")           \
    X(NOTE, "note")               \
    X(MAX_WAIT_MS, "max_wait_ms") \
    X(LINE, "line")

enum hr_op_field {
#define X(field, name) HR_FIELD_##field,
    HR_OP_FIELD_LIST(X)
#undef X
        HR_FIELD_COUNT,
};

enum hr_op_kind {
    HR_OP_CHECK,
    HR_OP_RELEASE,
    HR_OP_RENEW,
    HR_OP_CHARGE,
    HR_OP_REFUND,
    HR_OP_RESET,
    HR_OP_REPORT,
    HR_OP_USAGE,
    HR_OP_SIGNALS_SET,
    HR_OP_LISTS_ADD,
    HR_OP_LISTS_REMOVE,
    HR_OP_OVERRIDES_SET,
    HR_OP_OVERRIDES_DELETE,
    HR_OP_KIND_COUNT,
};

struct hr_op_form {
    const char *name;
    const char *result;          /* the key of its answer, a boolean; NULL for a check or a usage */
    unsigned required, optional; /* a bit for each field */
};

struct hr_op {
    enum hr_op_kind kind;
    int64_t at_us; /* Unix time, 0 to HR_OP_AT_US_MAX */
    struct hr_request request;
    uint64_t target;              /* release, renew: the serial of the request that holds the leases */
    struct hr_span id;            /* empty: none */
    uint16_t status;              /* report */
    struct hr_span name;          /* of a signal, a list or a limit */
    int64_t value_millionths;     /* signals.set */
    const struct hr_span *values; /* lists */
    uint32_t value_count;
    uint64_t ttl_ns; /* lists, overrides.set; 0: none */
    uint64_t amount; /* overrides.set, as is the next */
    struct hr_span note;
};

const struct hr_op_form *hr_op_form(enum hr_op_kind kind);
const char *hr_op_field_name(enum hr_op_field field);

/* Below, false comes with ret_problem's `what` filled in. */

bool hr_op_kind_parse(struct hr_span name, enum hr_op_kind *ret_kind, struct hr_problem *ret_problem);

/* As the parameter max_wait_ms of a check does. */
void hr_op_set_max_wait(struct hr_op *op, uint64_t max_wait_ms);

/* Reads a field that is neither a map, a list, a flag nor a plain number from its text. */
bool hr_op_set_text(struct hr_op *op, enum hr_op_field field, struct hr_span text, struct hr_problem *ret_problem);

/* Does an op of this kind have these fields, a bit for each? *ret_field is the one that is missing or foreign. */
bool hr_op_has_form(enum hr_op_kind kind, unsigned fields, enum hr_op_field *ret_field, struct hr_problem *ret_problem);

/* A number of up to three digits, or "timeout". */
HR_MUST bool hr_op_parse_status(struct hr_span text, uint16_t *ret_status);

#endif
