/* Variants: a limits file as the checkers see it. They know plain limits only, so each override becomes a limit of its
 * own, with the same name, behind the limits of the file. So does each amount that a request gives, behind those.
 *
 * Thread: any. Memory: heap. */
#ifndef HR_CHAOS_CHECK_VARIANTS_H
#define HR_CHAOS_CHECK_VARIANTS_H

#include <stdint.h>

#include "base/err.h"
#include "limiter/policy/terms.h"
#include "node/config/limits/limits_yaml.h"

#define HR_AMOUNT_VARIANTS_MAX 256

struct hr_variants {
    struct hr_limits_file file;
    struct hr_limit *all;
    uint32_t *first;             /* of each limit of the file: the place of its first override */
    uint32_t first_amount, room; /* places */
};

/* The file is borrowed. False: no memory. Deinit in either case. */
HR_MUST bool hr_variants_init(struct hr_variants *variants, const struct hr_limits_file *file);
void hr_variants_deinit(struct hr_variants *variants);

/* override counts from 1; 0 is the limit itself. */
static inline uint32_t hr_variants_place(const struct hr_variants *variants, uint32_t limit, uint32_t override)
{
    return override == 0 ? limit : variants->first[limit] + override - 1;
}

/* The place for a request's terms, which is added if they have a new amount. UINT32_MAX: there are too many. */
uint32_t hr_variants_add(struct hr_variants *variants, uint32_t limit, const struct hr_terms *terms);

/* True if the checkers have a model of this limit's counters. */
static inline bool hr_limit_is_modelled(const struct hr_limit *limit)
{
    return limit->retry_when.count == 0 && limit->borrow_from.bytes == 0 &&
           (limit->anchor_day == 0 || limit->rule.unit == HR_WEEK) && limit->anchor_from.bytes == 0;
}

/* True if it may deny a request that its model has room for. What it admits is bounded all the same. */
static inline bool hr_limit_denies_early(const struct hr_limit *limit)
{
    return limit->penalty != NULL || limit->count_denied || limit->denies_all;
}

#endif
