/* Op: one line of `headroom replay`, or one step of `headroom test`. It is an RPC method with its parameters, at a time
 * of the virtual clock.
 *
 * Thread: any. Memory: spans and arrays are borrowed from whoever read the op. */
#ifndef HR_CLI_REPLAY_OP_H
#define HR_CLI_REPLAY_OP_H

#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit.h"
#include "node/text/problem.h"
#include "rpc/api/params.h"

#define HR_OP_AT_US_MAX (HR_TIME_NS_MAX / HR_NS_PER_US)

/* The JSON and the YAML reader each know how these types are written. A DECIMAL is passed on as its text. */
enum hr_op_type {
    HR_OP_PAIRS,
    HR_OP_NUMBER,
    HR_OP_FLAG,
    HR_OP_TEXT,
    HR_OP_DECIMAL,
    HR_OP_TEXTS,
    HR_OP_AMOUNTS,
    HR_OP_EARLIER_LINE
};

/* Columns: the enum value, the key, the type, and the largest number or the most entries. */
#define HR_OP_FIELD_LIST(X)                                \
    X(ATTRIBUTES, "attributes", PAIRS, HR_ATTRIBUTES_MAX)  \
    X(COST, "cost", NUMBER, HR_COST_MAX)                   \
    X(PEEK, "peek", FLAG, 0)                               \
    X(LIMITS, "limits", TEXTS, HR_SELECTED_MAX)            \
    X(ID, "id", TEXT, 0)                                   \
    X(AGE_MS, "age_ms", NUMBER, HR_COST_MAX)               \
    X(STATUS, "status", TEXT, 0)                           \
    X(NAME, "name", TEXT, 0)                               \
    X(VALUE, "value", DECIMAL, 0)                          \
    X(VALUES, "values", TEXTS, HR_VALUES_MAX)              \
    X(TTL, "ttl", TEXT, 0)                                 \
    X(LIMIT, "limit", TEXT, 0)                             \
    X(AMOUNT, "amount", TEXT, 0)                           \
    X(NOTE, "note", TEXT, 0)                               \
    X(MAX_WAIT_MS, "max_wait_ms", NUMBER, HR_COST_MAX)     \
    X(DELAY_LEFT_MS, "delay_left_ms", NUMBER, HR_COST_MAX) \
    X(FULL_PATH, "full_path", TEXT, 0)                     \
    X(WRITTEN_PATH, "written_path", TEXT, 0)               \
    X(WRITTEN_FULL_PATH, "written_full_path", TEXT, 0)     \
    X(ACTUAL, "actual", AMOUNTS, HR_ATTRIBUTES_MAX)        \
    X(LINE, "line", EARLIER_LINE, 0)

enum hr_op_field {
#define X(field, ...) HR_FIELD_##field,
    HR_OP_FIELD_LIST(X)
#undef X
        HR_FIELD_COUNT,
};

struct hr_op_field_spec {
    const char *name;
    enum hr_op_type type;
    uint64_t max;
};

extern const struct hr_op_field_spec hr_op_fields[HR_FIELD_COUNT];

/* A field as it was read, in the members of its type. */
struct hr_op_value {
    uint64_t number;
    bool flag;
    struct hr_span text;
    const struct hr_span *texts;
    const struct hr_attribute *pairs;
    const struct hr_key_cost *amounts;
    uint32_t count; /* of texts, pairs or amounts */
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

/* Below, false comes with ret_problem's `what` filled in. */

bool hr_op_kind_parse(struct hr_span name, enum hr_op_kind *ret_kind, struct hr_problem *ret_problem);

/* Checks the number of attributes, which counts those that are null. */
bool hr_op_check_pair_count(size_t count, struct hr_problem *ret_problem);

/* Stores a value that has the field's type and is within its `max`. Texts are parsed and checked here. */
bool hr_op_set(struct hr_op *op, enum hr_op_field field, const struct hr_op_value *value,
               struct hr_problem *ret_problem);

/* Checks that `fields`, with a bit for each, suit an op of this kind. *ret_field is missing or not allowed. */
bool hr_op_has_form(enum hr_op_kind kind, unsigned fields, enum hr_op_field *ret_field, struct hr_problem *ret_problem);

/* A number of up to three digits, or "timeout". */
HR_MUST bool hr_op_parse_status(struct hr_span text, uint16_t *ret_status);

#endif
