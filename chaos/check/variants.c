#include "chaos/check/variants.h"

#include <stdlib.h>

#include "chaos/check/periods.h"
#include "limiter/policy/version.h"

bool hr_variants_init(struct hr_variants *variants, const struct hr_limits_file *file)
{
    uint32_t count = file->limit_count;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        count += file->limits[i].override_count;
    }
    variants->first_amount = count;
    variants->room = count + HR_AMOUNT_VARIANTS_MAX;
    variants->all = calloc(variants->room, sizeof(*variants->all));
    variants->first = calloc(file->limit_count + 1, sizeof(*variants->first));
    variants->file = (struct hr_limits_file){.limit_count = count, .limits = variants->all, .policy = file->policy};
    if (variants->all == NULL || variants->first == NULL) {
        return false;
    }
    uint32_t next = file->limit_count;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        const struct hr_limit *limit = &file->limits[i];
        variants->all[i] = *limit;
        variants->all[i].rule = hr_model_rule(limit, limit->rule);
        variants->first[i] = next;
        for (uint32_t k = 0; k < limit->override_count; k++, next++) {
            variants->all[next] = *limit;
            variants->all[next].rule = hr_model_rule(limit, limit->overrides[k].rule);
            variants->all[next].denies_all = limit->overrides[k].denies_all;
        }
    }
    return true;
}

uint32_t hr_variants_add(struct hr_variants *variants, uint32_t limit, const struct hr_terms *terms)
{
    if (!terms->has_amount) {
        return hr_variants_place(variants, limit, terms->override);
    }
    struct hr_limit variant = variants->all[limit];
    variant.rule = hr_model_rule(&variant, hr_terms_numbers(terms, &variants->all[limit]));
    variant.denies_all = terms->amount == 0;
    for (uint32_t place = variants->first_amount; place < variants->file.limit_count; place++) {
        const struct hr_limit *known = &variants->all[place];
        if (hr_span_equal(known->name, variant.name) && hr_rule_is_same(&known->rule, &variant.rule) &&
            known->denies_all == variant.denies_all) {
            return place;
        }
    }
    if (variants->file.limit_count == variants->room) {
        return UINT32_MAX;
    }
    variants->all[variants->file.limit_count] = variant;
    return variants->file.limit_count++;
}

void hr_variants_deinit(struct hr_variants *variants)
{
    free(variants->all);
    free(variants->first);
}
