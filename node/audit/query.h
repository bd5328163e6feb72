/* Query: which entries of the decision log a search is for.
 *
 * A decision matches if it has all the attributes asked for. So does a change, which also matches if it names one of
 * the values anywhere: in a list, or in a limit's conditions. A report of lost entries matches whatever is asked, as
 * they may have been the ones that are looked for.
 *
 * Thread: any. Memory: plain data, some 70 KiB; matching takes some heap. */
#ifndef HR_NODE_AUDIT_QUERY_H
#define HR_NODE_AUDIT_QUERY_H

#include "limiter/policy/policy.h"
#include "node/metrics/safe_attributes.h"
#include "node/text/time_text.h"
#include "rpc/api/fault.h"

#define HR_QUERY_COUNT_MAX 10000

enum hr_query_kind { HR_QUERY_ALL, HR_QUERY_DENIED, HR_QUERY_ADMITTED, HR_QUERY_CHANGES, HR_QUERY_THRESHOLDS };

/* The two ways in which a value may stand in the log. */
struct hr_query_value {
    char clear[HR_ATTRIBUTE_VALUE_BYTES_MAX + 1];
    char hash[HR_HASHED_VALUE_BYTES + 1];
};

struct hr_query_term {
    char name[HR_ATTRIBUTE_NAME_BYTES_MAX + 1];
    struct hr_query_value normalised;
    struct hr_query_value given; /* for lists, throttle keys, and entries from before the policy normalised it */
};

/* Where a search goes on: in the file of that generation (writer_uv.h), before that offset. Zero-filled: at the end of
 * the log. */
struct hr_query_cursor {
    uint64_t generation;
    uint64_t offset; /* 0: the file's end */
};

/* Names one line of a log. Unlike a cursor, it outlasts a restart of the node. Zero-filled: none. */
struct hr_log_position {
    uint64_t hash;
    uint64_t end; /* the offset behind it in its file */
};

struct hr_query {
    enum hr_query_kind kind;
    struct hr_wall since, until; /* both included */
    uint32_t count;              /* the most that one answer holds */
    size_t bytes_max;            /* of its lines, unless the first alone has more; 0: no bound */
    struct hr_query_cursor cursor;
    struct hr_log_position after; /* the search ends before it reaches this line */
    struct hr_span node, region;  /* whose log; empty: this one. They point into the params */
    char since_text[HR_INSTANT_TEXT_BYTES], until_text[HR_INSTANT_TEXT_BYTES];
    uint32_t term_count;
    struct hr_query_term terms[HR_ATTRIBUTES_MAX];
};

/* What a query is read under. */
struct hr_query_context {
    const struct hr_policy *policy; /* may be NULL */
    struct hr_hash_key key;         /* hr_attribute_hash_key */
    struct hr_wall now;
};

/* Reads the params of audit.search (docs/reference/logs.md). False: *ret_fault says what is wrong. */
HR_MUST bool hr_query_read(struct hr_span params, const struct hr_query_context *context, struct hr_query *ret_query,
                           struct hr_fault *ret_fault);

/* The time of an entry, as text without a NUL. Empty: the line is no entry. */
struct hr_span hr_entry_time(struct hr_span line);

/* A line without its newline. One that is no entry does not match. */
bool hr_query_matches(const struct hr_query *query, struct hr_span line);

#endif
