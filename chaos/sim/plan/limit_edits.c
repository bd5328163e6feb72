#include "chaos/sim/plan/limit_edits.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "limiter/policy/placement.h"

#define HOUR_NS (3600 * (uint64_t)HR_NS_PER_S)

bool hr_edit_changes(enum hr_edit edit, const struct hr_limit *limit)
{
    if (edit < HR_EDIT_LOWER) {
        return false;
    }
    if (limit->rule.algorithm == HR_QUOTA) {
        return true;
    }
    return hr_algorithm_is_bucket(limit->rule.algorithm) &&
           (edit == HR_EDIT_LOWER ? hr_limit_is_strict(limit)
                                  : limit->scope != HR_SCOPE_GLOBAL && limit->rule.period_ns >= HOUR_NS);
}

static void set_key(struct hr_limit *limit, const struct hr_span *key, uint32_t count)
{
    limit->key = key;
    limit->key_count = count;
    limit->shard_by = limit->shard_with = HR_SPAN("");
}

static void change(struct hr_limit *limit, enum hr_edit edit, char name[HR_LIMIT_NAME_BYTES_MAX])
{
    if (edit == HR_EDIT_LOWER) {
        limit->rule.capacity = (limit->rule.capacity + HR_EDIT_LOWER_DIVISOR - 1) / HR_EDIT_LOWER_DIVISOR;
        limit->rule.rate = (limit->rule.rate + HR_EDIT_LOWER_DIVISOR - 1) / HR_EDIT_LOWER_DIVISOR;
    } else if (edit == HR_EDIT_RENAME) {
        size_t bytes = hr_min(limit->name.bytes, (size_t)HR_LIMIT_NAME_BYTES_MAX - 1);
        memcpy(name, limit->name.at, bytes);
        name[bytes] = '_';
        limit->name = (struct hr_span){name, bytes + 1};
    } else if (edit == HR_EDIT_REKEY) {
        set_key(limit, NULL, 0);
    }
}

/* Returns the number of limits. */
static uint32_t write_limits(struct hr_edited_limits *edited, const struct hr_limits_file *file, enum hr_edit edit)
{
    static const struct hr_span unused = {"unused-by-clients", sizeof("unused-by-clients") - 1};
    uint32_t count = 0;
    if (edit == HR_EDIT_HARMLESS && file->limit_count > 0 && file->limit_count < HR_LIMITS_MAX) {
        edited->limits[0] = file->limits[0];
        edited->limits[0].name = unused;
        set_key(&edited->limits[count++], &unused, 1);
    }
    for (uint32_t i = 0; i < file->limit_count; i++) {
        struct hr_limit limit = file->limits[i];
        bool is_changed = hr_edit_changes(edit, &limit);
        if (edit == HR_EDIT_RESHARD && hr_placement_is_guarded(&limit) && limit.key_count > 0) {
            limit.shard_by = hr_placement_is_by_key(&limit) ? limit.key[0] : HR_SPAN("");
            limit.shard_with = HR_SPAN("");
        } else if (is_changed) {
            change(&limit, edit, edited->names[i]);
        }
        if (!is_changed || edit != HR_EDIT_DROP) {
            edited->limits[count++] = limit;
        }
    }
    return count;
}

enum hr_err hr_edited_limits_init(struct hr_edited_limits *edited, const struct hr_limits_file *file, enum hr_edit edit)
{
    *edited = (struct hr_edited_limits){.limits = calloc(file->limit_count + 1, sizeof(*edited->limits)),
                                        .names = calloc(file->limit_count + 1, sizeof(*edited->names))};
    if (edited->limits == NULL || edited->names == NULL) {
        return HR_E_MEMORY;
    }
    edited->count = write_limits(edited, file, edit);
    edited->policy = file->policy;
    return HR_OK;
}

struct hr_limits_file *hr_edited_limits_file(const struct hr_edited_limits *edited)
{
    struct hr_problem problem;
    struct hr_limits_file *file = hr_limits_file_parse(HR_SPAN("limits: []"), "edited", &problem);
    if (file != NULL) {
        *file =
            (struct hr_limits_file){.limit_count = edited->count, .limits = edited->limits, .policy = edited->policy};
    }
    return file;
}

void hr_edited_limits_deinit(struct hr_edited_limits *edited)
{
    free(edited->limits);
    free(edited->names);
}
