/* Limits file: limits.yaml (docs/reference/limits-file.md) to a policy and valid limits. Strict: an unknown key, a
 * duplicate name or an impossible value is a problem with file, line and column; nothing half-loaded is ever returned.
 *
 * Thread: any, one call at a time. Memory: heap, freed by hr_limits_file_free. Reads the file, the lists and
 * databases that it names, and the machine's zoneinfo. */
#ifndef HR_NODE_CONFIG_LIMITS_LIMITS_YAML_H
#define HR_NODE_CONFIG_LIMITS_LIMITS_YAML_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/limit.h"
#include "limiter/policy/policy.h"
#include "node/config/doc/doc_yaml.h"
#include "node/config/limits/list_entry.h"
#include "node/text/problem.h"

#define HR_LIMITS_FILE_BYTES_MAX HR_DOC_BYTES_MAX

struct hr_limits_file {
    uint32_t limit_count;
    const struct hr_limit *limits;  /* all that they point to is owned by this */
    const struct hr_policy *policy; /* NULL: the file has nothing but limits */
    const struct hr_doc *doc;
    struct hr_span text;   /* after hr_limits_file_load only */
    uint64_t lists_digest; /* of the bytes of the list files; 0: there are none. At most HR_COST_MAX */
    const struct hr_list_report *list_reports; /* one for each list of the policy; NULL: lists were not read */
};

/* NULL on failure, with *ret_problem filled in. */
struct hr_limits_file *hr_limits_file_load(const char *path, struct hr_problem *ret_problem);

/* The same over bytes in memory; `path` is what problems call it. */
struct hr_limits_file *hr_limits_file_parse(struct hr_span text, const char *path, struct hr_problem *ret_problem);

/* The same without reading the lists and databases that it names. The result can be compared with other limits, but
 * must decide no request. */
struct hr_limits_file *hr_limits_file_parse_alone(struct hr_span text, const char *path,
                                                  struct hr_problem *ret_problem);

/* One limit by itself, as limits.put brings it, to a file of that limit. It may point into `policy` (or NULL), whose
 * attributes, lists and signals it can use. Reads no file but zoneinfo. */
struct hr_limits_file *hr_limits_file_parse_limit(struct hr_span text, const char *path, const struct hr_policy *policy,
                                                  struct hr_problem *ret_problem);

/* NULL is allowed. */
void hr_limits_file_free(struct hr_limits_file *file);

#endif
