/* Limit set: an array of limits with an inverted index, which finds the limits that apply to a request.
 *
 * Each limit is indexed under one of its requirements: the values of an exact condition, or an attribute that its key
 * or a condition needs. The requirement that the fewest limits share is chosen. A limit without any is in `always`. The
 * cost of a match therefore depends on the request's attributes, not on the size of the set.
 *
 * Thread: any once built (read-only). Memory: the caller's, hr_limit_set_bytes(). No heap. */
#ifndef HR_LIMITER_POLICY_LIMIT_SET_H
#define HR_LIMITER_POLICY_LIMIT_SET_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"
#include "limiter/policy/stage.h"

/* One element of a posting list. */
struct hr_limit_candidate {
    uint32_t limit;
    bool always_applies; /* the limit has no requirement besides the one that it is indexed under */
};

/* A posting list: elements [first, first + count) of the set's `postings`. */
struct hr_posting {
    uint32_t first, count;
};

/* An index entry: an attribute name that a limit uses, or a value that a condition requires. */
struct hr_set_entry {
    struct hr_span text;
    uint64_t head, tail; /* first and last bytes of the text, for fast comparison */
    uint32_t scope;      /* names: 0; values: the number of their attribute */
    uint32_t number;     /* names: the number of the attribute */
    uint32_t shared_by;  /* number of limits that could be indexed here */
    bool used;           /* false: an empty slot of the hash table */
    bool has_values;     /* names: some limit is indexed under a value of this attribute */
    struct hr_posting posting;
};

struct hr_limit_set {
    const struct hr_limit *limits;
    uint32_t limit_count;
    uint32_t attribute_count;
    uint32_t attribute_uses, value_uses; /* by all limits together */
    uint32_t name_mask, value_mask;      /* sizes of the two hash tables, minus one */
    struct hr_set_entry *names, *values;
    struct hr_limit_candidate *postings; /* the posting lists */
    uint32_t *attributes;                /* for each limit: the attribute numbers of its key, conditions and shard_by */
    uint32_t *attribute_from;            /* for each limit: its first index in `attributes` */
    struct hr_posting always;
    const struct hr_policy *policy; /* NULL after hr_limit_set_build; the caller sets it if the file has a policy */
    const struct hr_span *deleted;  /* likewise: the names deleted at run time, whose counters do not stay dormant */
    uint32_t deleted_count;
    /* Optional, so that a put need not hash and pack every other limit again. */
    uint32_t previous_count;
    bool is_extension;               /* it has the limits of `previous`, and one more behind them */
    const struct hr_limit *previous; /* the limits of the set that this one replaces, which must still exist */
    const struct hr_span *packed;    /* each limit as limits.get shows it, or empty */
};

/* The limit's index in `previous`, if it is a copy of that limit; else UINT32_MAX. A copy is recognized by the address
 * of its name, and only if it has moved up by at most one place, as it does after one put or delete. */
static inline uint32_t hr_limit_set_origin(const struct hr_limit_set *set, uint32_t index)
{
    for (uint32_t i = index; i < set->previous_count && i <= index + 1; i++) {
        if (set->previous[i].name.at == set->limits[index].name.at) {
            return i;
        }
    }
    return UINT32_MAX;
}

/* The result of a match: the request's attributes as the set numbers them, and the touched limits in file order. */
struct hr_match {
    const struct hr_attribute *attributes; /* the request's */
    const struct hr_staged *staged;        /* used during the match; NULL if the request skipped the stage */
    bool needs_values;                     /* false: the result depends only on the attribute names and their order */
    uint32_t known_count;
    uint32_t known[HR_STAGED_MAX];     /* attribute numbers in the set */
    uint32_t positions[HR_STAGED_MAX]; /* their indexes in the request */
    uint32_t count;
    uint32_t limits[HR_TOUCHED_MAX];
};

/* The memory that hr_limit_set_build needs for these limits. */
size_t hr_limit_set_bytes(const struct hr_limit *limits, uint32_t limit_count);

/* HR_E_TOO_MANY: more than HR_LIMITS_MAX limits. HR_E_MEMORY: memory_bytes is below hr_limit_set_bytes(). The memory
 * must be aligned for any type. The set borrows it and the limits, which must be valid. */
HR_MUST enum hr_err hr_limit_set_build(struct hr_limit_set *set, const struct hr_limit *limits, uint32_t limit_count,
                                       void *memory, size_t memory_bytes);

/* Builds the set of `from`'s limits and one more, which `limits` has behind copies of them, by copying the index.
 * False: the hash tables must grow, or the memory is too small; hr_limit_set_build is needed. */
HR_MUST bool hr_limit_set_extend(struct hr_limit_set *set, const struct hr_limit_set *from,
                                 const struct hr_limit *limits, void *memory, size_t memory_bytes);

/* The same for `from`'s limits with one replaced by a limit that requires the same attributes and values. It keeps its
 * place, or moves behind all others. False: it requires others. The memory must be as large as `from`'s. */
HR_MUST bool hr_limit_set_replace(struct hr_limit_set *set, const struct hr_limit_set *from,
                                  const struct hr_limit *limits, uint32_t index, bool moves, void *memory);

/* HR_E_TOO_MANY: more than HR_TOUCHED_MAX limits apply. */
HR_MUST enum hr_err hr_limit_set_match(const struct hr_limit_set *set, const struct hr_request *request,
                                       struct hr_match *ret_match);

/* The same for a staged request. Key values then come from staged->keys. */
HR_MUST enum hr_err hr_limit_set_match_staged(const struct hr_limit_set *set, const struct hr_staged *staged,
                                              struct hr_match *ret_match);

/* The request's value for the i-th attribute of a touched limit's key. */
const struct hr_span *hr_match_key_value(const struct hr_limit_set *set, const struct hr_match *match, uint32_t limit,
                                         uint32_t i);

/* The request's value for the `shard_by` attribute of a touched limit that has one. NULL if the request lacks it. */
const struct hr_span *hr_match_tenant(const struct hr_limit_set *set, const struct hr_match *match, uint32_t limit);

#endif
