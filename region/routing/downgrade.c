#include "region/routing/downgrade.h"

#include "base/feature_level.h"

bool hr_downgrade_is_possible(const struct hr_params *params, uint32_t level)
{
    return (hr_params_changed(params) & ~hr_params_with(HR_HINT) & hr_params_above(level)) == 0;
}

bool hr_downgrade(enum hr_method method, struct hr_span map, uint32_t level, struct hr_params *scratch,
                  struct hr_packer *out)
{
    struct hr_fault fault;
    if (!hr_params_decode(method, map, scratch, &fault) || !hr_downgrade_is_possible(scratch, level)) {
        return false;
    }
    scratch->present &= ~hr_params_above(level);
    if (method == HR_METHOD_REPORT && level < HR_LEVEL_REFUND_ON) { /* no limit can refund, so only strikes are left */
        scratch->present &= hr_method_info(method)->required | HR_PARAM_BIT(HR_PARAM_FULL_PATH);
    }
    hr_params_encode(scratch, out);
    return hr_packer_fits(out);
}
