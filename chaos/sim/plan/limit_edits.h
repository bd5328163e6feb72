/* Limit edits: the limits files that a simulated operator loads in place of the run's own. Wrong ones change only
 * limits whose counters must outlive the mistake, so that all other limits stay fully checked.
 *
 * Thread: any once built. Memory: heap. */
#ifndef HR_CHAOS_SIM_PLAN_LIMIT_EDITS_H
#define HR_CHAOS_SIM_PLAN_LIMIT_EDITS_H

#include "node/config/limits/limits_yaml.h"

#define HR_EDIT_LOWER_DIVISOR 10

enum hr_edit {
    HR_EDIT_NONE,
    HR_EDIT_HARMLESS, /* a limit that matches no request comes before all others */
    HR_EDIT_RESHARD,  /* quotas and other long-lived limits have another shard_by, which nodes must refuse */
    HR_EDIT_LOWER,    /* quotas and strict buckets have a tenth of their numbers */
    HR_EDIT_DROP,     /* long-lived limits are missing */
    HR_EDIT_RENAME,   /* their names are misspelt */
    HR_EDIT_REKEY,    /* they have no key */
    HR_EDIT_COUNT,
};

struct hr_edited_limits {
    uint32_t count;
    struct hr_limit *limits;
    char (*names)[HR_LIMIT_NAME_BYTES_MAX];
    const struct hr_policy *policy;
};

/* Borrows the file. Deinit the result even after an error. */
HR_MUST enum hr_err hr_edited_limits_init(struct hr_edited_limits *edited, const struct hr_limits_file *file,
                                          enum hr_edit edit);
void hr_edited_limits_deinit(struct hr_edited_limits *edited);

/* A file that borrows these limits, for a catalog to take. NULL: no memory. */
struct hr_limits_file *hr_edited_limits_file(const struct hr_edited_limits *edited);

/* True if the edit changes what the limit decides. */
bool hr_edit_changes(enum hr_edit edit, const struct hr_limit *limit);

#endif
