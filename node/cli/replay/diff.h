/* Diff: how the decisions of a new limits file differ from those of an old one for the same requests, and who is newly
 * denied, by limit or rule and by key.
 *
 * Thread: one. Memory: heap, one record for each key that is newly denied, up to keys_max. */
#ifndef HR_NODE_CLI_REPLAY_DIFF_H
#define HR_NODE_CLI_REPLAY_DIFF_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/decision.h"
#include "limiter/policy/stage.h"

/* The limit or rule that denied a request, and the attributes by which it tells clients apart. */
struct hr_denier {
    struct hr_span name; /* borrowed for as long as the diff exists, like the names in the key */
    bool is_rule;
    uint32_t key_count;
    struct hr_attribute key[HR_ATTRIBUTES_MAX];
};

/* For a denied request. A limit's key is its own; a rule's is the attributes of its conditions. */
void hr_denier_find(const struct hr_decision *decision, const struct hr_staged *staged, struct hr_denier *ret_denier);

struct hr_diff;

/* Denials of keys beyond keys_max are counted, but not listed. NULL: no memory. Free accepts NULL. */
struct hr_diff *hr_diff_new(uint32_t keys_max);
void hr_diff_free(struct hr_diff *diff);

/* Counts the request of a line. denier is NULL if the new file allows it. False: no memory. */
HR_MUST bool hr_diff_count(struct hr_diff *diff, bool was_allowed, const struct hr_denier *denier, uint64_t line);

/* By limit, and the most denied key first. Whether all could be written is for the caller to ask of `out`. */
void hr_diff_print(struct hr_diff *diff, FILE *out);
void hr_diff_print_json(struct hr_diff *diff, FILE *out);

#endif
