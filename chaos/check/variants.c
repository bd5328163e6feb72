#include "chaos/check/variants.h"

#include <stdlib.h>

bool hr_variants_init(struct hr_variants *variants, const struct hr_limits_file *file)
{
    uint32_t count = file->limit_count;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        count += file->limits[i].override_count;
    }
    variants->all = calloc(count + 1, sizeof(*variants->all));
    variants->first = calloc(file->limit_count + 1, sizeof(*variants->first));
    variants->file = (struct hr_limits_file){.limit_count = count, .limits = variants->all, .policy = file->policy};
    if (variants->all == NULL || variants->first == NULL) {
        return false;
    }
    uint32_t next = file->limit_count;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        const struct hr_limit *limit = &file->limits[i];
        variants->all[i] = *limit;
        variants->first[i] = next;
        for (uint32_t k = 0; k < limit->override_count; k++, next++) {
            variants->all[next] = *limit;
            variants->all[next].rule = limit->overrides[k].rule;
            variants->all[next].denies_all = limit->overrides[k].denies_all;
        }
    }
    return true;
}

void hr_variants_deinit(struct hr_variants *variants)
{
    free(variants->all);
    free(variants->first);
}
