/* Limits reader: what the parts of the limits file's parser share. For limits_*.c only.
 *
 * Every function that returns bool is false, and every one that returns memory NULL, with the reader's problem filled
 * in. Those that read one value take node 0 for a key that was not given, and then leave the result as it is. */
#ifndef HR_NODE_CONFIG_LIMITS_LIMITS_READER_H
#define HR_NODE_CONFIG_LIMITS_LIMITS_READER_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"
#include "limiter/policy/limit_field.h"
#include "limiter/policy/policy.h"
#include "node/config/doc/doc_yaml.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/list_entry.h"

#define HR_COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

/* All that a parsed file points into, besides its text. */
struct hr_limits_memory {
    struct hr_limits_block *blocks;
    struct hr_zone_list zones;
    struct hr_geoip_files databases;
};

struct hr_limits_reader {
    const struct hr_doc *doc;
    const char *path;               /* of the file: other files are found beside it */
    const struct hr_policy *policy; /* as far as it has been read; may be NULL */
    bool is_alone;                  /* lists and databases are not read */
    uint64_t lists_digest;
    struct hr_list_report *list_reports;
    struct hr_limits_memory *memory;
    struct hr_problem *problem;
};

#define hr_limits_fault(r, node, ...) hr_doc_fault((r)->doc, (node), (r)->problem, __VA_ARGS__)

/* --- limits_reader.c: memory and single values --- */

/* Zero-filled memory that lasts as long as the file. The product is bounded by the caller. */
void *hr_limits_take(struct hr_limits_reader *r, hr_doc_node node, size_t count, size_t item_bytes);
bool hr_limits_keep_text(struct hr_limits_reader *r, hr_doc_node node, struct hr_span text, struct hr_span *ret_copy);
void hr_limits_memory_free(struct hr_limits_memory *memory);

/* Checks that the node is of that kind, and has 1 to max entries. */
bool hr_limits_expect_entries(struct hr_limits_reader *r, hr_doc_node node, enum hr_doc_kind kind, const char *what,
                              uint32_t max);

/* Checks that no earlier item or key of `parent` has the same text as the node. */
bool hr_limits_expect_first(struct hr_limits_reader *r, hr_doc_node parent, hr_doc_node node);

/* Checks that the key was given: `value` is not 0. `what` names the map at `node`, as in: a step needs "after". */
bool hr_limits_expect_given(struct hr_limits_reader *r, hr_doc_node node, const char *what, hr_doc_node value,
                            const char *key);

bool hr_limits_read_name(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_span *ret_name);
bool hr_limits_read_attribute(struct hr_limits_reader *r, hr_doc_node node, struct hr_span *ret_name);

/* One attribute's name or a list of 1 to max different ones. */
bool hr_limits_read_attributes(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint32_t max,
                               const struct hr_span **ret_names, uint32_t *ret_count);

bool hr_limits_read_description(struct hr_limits_reader *r, hr_doc_node node, struct hr_span *ret_text);

/* Relative to the limits file's folder. */
bool hr_limits_read_path(struct hr_limits_reader *r, hr_doc_node node, const char *what, const char **ret_path);

/* In any case, and with "-" or a space for "_". */
bool hr_limits_read_word(struct hr_limits_reader *r, hr_doc_node node, const struct hr_doc_keys *words,
                         uint32_t *ret_index);
bool hr_limits_read_bool(struct hr_limits_reader *r, hr_doc_node node, const char *what, bool *ret_value);

struct hr_limits_range {
    uint64_t min, max;
};

bool hr_limits_read_amount(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_limits_range range,
                           uint64_t *ret_amount);
bool hr_limits_read_duration(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint64_t *ret_ns);
bool hr_limits_read_percent(struct hr_limits_reader *r, hr_doc_node node, const char *what, uint32_t max_ppm,
                            uint32_t *ret_ppm);
bool hr_limits_read_statuses(struct hr_limits_reader *r, hr_doc_node node, const char *what,
                             struct hr_status_set *ret_set);

/* How an amount is written, and between which bounds, for the problem that `err` stands for. */
struct hr_amount_words {
    const char *what, *form, *range;
};
bool hr_limits_fault_of_amount(struct hr_limits_reader *r, hr_doc_node node, enum hr_err err,
                               const struct hr_amount_words *words);

/* --- the parts. `fields` has the value of each hr_limit_field, or 0 --- */

/* limits_when.c */
bool hr_limits_read_when(struct hr_limits_reader *r, hr_doc_node node, const char *what, struct hr_when *ret_when);

/* Says which network a text with host bits set is in. */
void hr_limits_describe_host_bits(struct hr_span text, struct hr_problem *ret_problem);

/* limits_algorithm.c: the algorithm with its CUSTOM parameters and the defaults of the others; the overrides. */
bool hr_limits_read_algorithm(struct hr_limits_reader *r, hr_doc_node node, const hr_doc_node *fields,
                              struct hr_limit *limit);
bool hr_limits_check_lifetime(struct hr_limits_reader *r, const hr_doc_node *fields, const struct hr_limit *limit);
bool hr_limits_read_own_amount(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit);
bool hr_limits_read_overrides(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit);

/* limits_cost.c, limits_penalty.c */
bool hr_limits_read_cost(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit);
bool hr_limits_read_penalty(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit);

/* limits_limit.c: one whole limit. */
bool hr_limits_read_limit(struct hr_limits_reader *r, hr_doc_node node, struct hr_limit *limit, hr_doc_node *ret_name);

/* limits_policy.c and limits_lists.c: the sections before the limits. Each may refer to those above it. */
bool hr_limits_read_declared_attributes(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy);
bool hr_limits_read_lists(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy);
bool hr_limits_read_signals(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy);
bool hr_limits_read_rules(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy);

#endif
