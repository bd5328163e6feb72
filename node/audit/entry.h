/* Entries of the decision log: one line of JSON each, with its newline (docs/reference/logs.md). Every line
 * begins with {"ts":"..." and a time of fixed length, which searches rely on.
 *
 * Thread: any; an author belongs to one at a time. Pure. Memory: the packer's, which serves as a bounded text. */
#ifndef HR_NODE_AUDIT_ENTRY_H
#define HR_NODE_AUDIT_ENTRY_H

#include <stdint.h>
#include <string.h>

#include "node/audit/policy_version.h"
#include "node/metrics/observer.h"
#include "node/metrics/safe_attributes.h"
#include "node/text/time_text.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/json_writer.h"

/* More than the longest: 32 safe values of 1 KiB that are all escapes, and 128 rows. */
#define HR_ENTRY_BYTES_MAX (256U << 10)

#define HR_ENTRY_START "{\"ts\":\""

/* Compares two entries by their times, as strcmp does. */
static inline int hr_entry_compare_times(const char *first, const char *second)
{
    return strncmp(first, second, sizeof(HR_ENTRY_START) - 1 + HR_INSTANT_TEXT_BYTES - 1);
}

/* What all entries of a node share. */
struct hr_entry_author {
    struct hr_span node, region; /* these three are borrowed */
    const struct hr_safe_attributes *safe;
    struct hr_hash_key key; /* hr_attribute_hash_key */
    struct hr_policy_version policy;
    int64_t time_ms; /* of the last entry, and as text */
    char time_text[HR_INSTANT_TEXT_BYTES];
};

/* A change by an administrator, or a reload. */
struct hr_change {
    struct hr_span action;          /* the method's name, or "reload" */
    struct hr_span result;          /* "ok", "forwarded", "refused" or an error's code */
    struct hr_span token;           /* its name; empty: there was none */
    struct hr_span door;            /* empty for a reload */
    struct hr_span name;            /* of the limit, list, signal, member, region or reloaded section; may be empty */
    const struct hr_params *params; /* NULL for a reload */
    const struct hr_attribute *attributes; /* of a reset, normalised */
    uint32_t attribute_count;
    struct hr_span limit; /* of a limits.put that succeeded: the limit as limits.get packs it */
};

void hr_entry_decision(struct hr_entry_author *author, const struct hr_observation *observation, struct hr_packer *out);

/* One level of warn_at or warn_left that a counter has reached. */
struct hr_threshold {
    struct hr_id128 id; /* thresholds.h */
    uint64_t level;     /* one of the limit's warn_levels that applies to the row */
    const struct hr_row *row;
    const struct hr_staged *staged; /* the attributes of the request that found it so */
};
void hr_entry_threshold(struct hr_entry_author *author, const struct hr_threshold *threshold, struct hr_wall at,
                        struct hr_packer *out);

/* Takes some heap for a limit. */
void hr_entry_change(struct hr_entry_author *author, const struct hr_change *change, struct hr_wall at,
                     struct hr_packer *out);

/* `count` entries are missing before this one, the first of them no older than `since`. */
struct hr_audit_loss {
    const char *cause;
    uint64_t count;
    struct hr_wall since; /* 0: not known */
};
void hr_entry_loss(struct hr_entry_author *author, const struct hr_audit_loss *loss, struct hr_wall at,
                   struct hr_packer *out);

/* "started" or "stopped". */
void hr_entry_mark(struct hr_entry_author *author, const char *event, struct hr_wall at, struct hr_packer *out);

/* For the files of this header. hr_entry_begin opens the entry's object, and hr_entry_end closes it and the line. */
void hr_entry_begin(struct hr_entry_author *author, struct hr_span event, struct hr_wall at, struct hr_json *json);
void hr_entry_attributes(const struct hr_entry_author *author, const struct hr_attribute *attributes, uint32_t count,
                         struct hr_json *json);
void hr_entry_end(struct hr_json *json);

#endif
