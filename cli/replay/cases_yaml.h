/* Cases: the if-then tables of `headroom test` (docs/reference/replay.md), read and checked against their
 * limits file, so that running them can only differ, never fail. Strict: whatever is unknown, impossible or without
 * effect is a problem with file, line and column.
 *
 * Thread: any, one call at a time. Memory: heap, freed by hr_cases_free. Reads the cases file and the limits file it
 * names. */
#ifndef HR_CLI_REPLAY_CASES_YAML_H
#define HR_CLI_REPLAY_CASES_YAML_H

#include <stdint.h>

#include "base/span.h"
#include "cli/replay/op.h"
#include "limiter/policy/limit.h"
#include "node/config/limits/limits_yaml.h"
#include "node/text/problem.h"

#define HR_CASE_TIMES_MAX 1000000 /* requests of one step */

/* What an expected value is, and so how it is written: value of the enum below. */
enum hr_want_kind {
    HR_WANT_BOOL,
    HR_WANT_COUNT,
    HR_WANT_WAIT,
    HR_WANT_ACTION,
    HR_WANT_REASON,
    HR_WANT_MODE,
    HR_WANT_NAME
};

/* field of an answer, name in files, kind. The first group is of one decision, the second of many, the third of any
 * other op, which gives it its name; the last of one limit in a decision. */
#define HR_WANT_LIST(X)                                  \
    X(HR_WANT_ALLOWED, "allowed", HR_WANT_BOOL)          \
    X(HR_WANT_DOES, "action", HR_WANT_ACTION)            \
    X(HR_WANT_DECIDED_BY, "decided_by", HR_WANT_NAME)    \
    X(HR_WANT_WHY, "reason", HR_WANT_REASON)             \
    X(HR_WANT_WARNING, "warning", HR_WANT_BOOL)          \
    X(HR_WANT_PERCENT, "warning_percent", HR_WANT_COUNT) \
    X(HR_WANT_RETRY, "retry_after_ms", HR_WANT_WAIT)     \
    X(HR_WANT_DELAY, "delay_ms", HR_WANT_COUNT)          \
    X(HR_WANT_ALLOWED_COUNT, "allowed", HR_WANT_COUNT)   \
    X(HR_WANT_DENIED_COUNT, "denied", HR_WANT_COUNT)     \
    X(HR_WANT_DONE, "", HR_WANT_BOOL)                    \
    X(HR_WANT_ROW_TOUCHED, "touched", HR_WANT_BOOL)      \
    X(HR_WANT_ROW_ALLOWED, "allowed", HR_WANT_BOOL)      \
    X(HR_WANT_ROW_MODE, "mode", HR_WANT_MODE)            \
    X(HR_WANT_ROW_LIMIT, "limit", HR_WANT_COUNT)         \
    X(HR_WANT_ROW_REMAINING, "remaining", HR_WANT_COUNT) \
    X(HR_WANT_ROW_USED, "used", HR_WANT_COUNT)           \
    X(HR_WANT_ROW_PREVIOUS, "previous", HR_WANT_COUNT)   \
    X(HR_WANT_ROW_RETRY, "retry_after_ms", HR_WANT_WAIT) \
    X(HR_WANT_ROW_RESET, "reset_after_ms", HR_WANT_WAIT)

enum hr_want_field {
#define X(value, name, kind) value,
    HR_WANT_LIST(X)
#undef X
};

/* One expected value. A name is the place of its limit in the limits file, with the rules counted on behind the limits,
 * or HR_WANT_NO_LIMIT. An action, a reason or a mode is its enum's value. */
#define HR_WANT_NO_LIMIT INT64_C(-1)

struct hr_want {
    enum hr_want_field field;
    const struct hr_limit *limit; /* of the row fields; else NULL */
    int64_t value;
    uint32_t line; /* in the cases file */
};

#define HR_CASE_NO_STEP UINT32_MAX

struct hr_case_step {
    uint32_t line;
    uint32_t times;       /* 1 to HR_CASE_TIMES_MAX */
    uint32_t lease_step;  /* release, renew: an earlier check of the same test, counted from 0 */
    struct hr_span label; /* empty: none */
    struct hr_op op;      /* its time is not before the step above */
    uint32_t want_count;
    struct hr_want *wants;
    struct hr_attribute *attributes;
    char (*long_values)[HR_ATTRIBUTE_VALUE_BYTES_MAX]; /* by attribute; NULL: none was shortened */
    struct hr_span *texts;                             /* the op's limits or values */
    struct hr_key_cost *amounts;
};

struct hr_case_test {
    struct hr_span name;
    int64_t start_us;
    uint32_t step_count;
    struct hr_case_step *steps;
};

struct hr_doc;

struct hr_cases {
    struct hr_doc *doc; /* owns all text */
    struct hr_limits_file *limits;
    uint32_t test_count;
    struct hr_case_test *tests;
};

/* NULL on failure, with *ret_problem filled in. */
struct hr_cases *hr_cases_load(const char *path, struct hr_problem *ret_problem);

/* NULL is allowed. */
void hr_cases_free(struct hr_cases *cases);

/* The place of a limit or rule as a value, and back. */
int64_t hr_want_place(const struct hr_limits_file *limits, struct hr_span name);
struct hr_span hr_want_name_at(const struct hr_limits_file *limits, int64_t place);

const char *hr_want_field_name(const struct hr_case_step *step, enum hr_want_field field);
enum hr_want_kind hr_want_field_kind(enum hr_want_field field);

#endif
