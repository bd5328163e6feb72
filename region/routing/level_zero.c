#include "region/routing/level_zero.h"

#include "limiter/policy/amount_text.h"

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

bool hr_level_zero_supports(enum hr_method method, const struct hr_params *params)
{
    bool is_new_throttle =
        method == HR_METHOD_THROTTLE && (params->peek || params->count_denied || params->durability != HR_PERIODIC);
    bool is_new_refund = method == HR_METHOD_REFUND && ((params->present & BIT(KEY)) != 0 || params->age_ms > 0);
    return method < HR_METHOD_PEER && params->limit_count == 0 && !is_new_throttle && !is_new_refund;
}

static bool has_capital(struct hr_span name)
{
    for (size_t i = 0; i < name.bytes; i++) {
        if (name.at[i] >= 'A' && name.at[i] <= 'Z') {
            return true;
        }
    }
    return false;
}

/* Level 0 rejects capitals in attribute names, so its limits cannot refer to them. It needs at least one attribute. */
static void drop_new_names(struct hr_params *params)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        params->attributes[kept] = params->attributes[i];
        kept += !has_capital(params->attributes[i].name);
    }
    if (kept == 0) {
        params->attributes[kept++] = (struct hr_attribute){HR_SPAN("-"), HR_SPAN("")};
    }
    params->attribute_count = kept;
}

/* Spells the rate like "100 per 60000ms". An invalid rate is left for the owner to reject. The default burst of a
 * fractional rate differs from the new amount, so it is made explicit. */
static void make_rate_plain(struct hr_params *params, struct hr_packer *room)
{
    struct hr_rate rate;
    struct hr_digits amount, period;
    if (hr_rate_parse(params->rate, &rate) != HR_OK) {
        return;
    }
    if (rate.is_stretched && params->burst == 0 && hr_algorithm_is_bucket(params->algorithm)) {
        params->burst = rate.default_burst;
        params->present |= BIT(BURST);
    }
    const struct hr_span parts[] = {hr_digits_of(rate.amount, &amount), HR_SPAN(" per "),
                                    hr_digits_of(rate.period_ns / HR_NS_PER_MS, &period), HR_SPAN("ms")};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        hr_pack_raw(room, parts[i].at, parts[i].bytes);
    }
    params->rate = hr_packer_bytes(room);
}

bool hr_level_zero_rewrite(enum hr_method method, struct hr_span map, struct hr_params *scratch, struct hr_packer *out)
{
    struct hr_fault fault;
    char rate[HR_RATE_BYTES_MAX];
    if (!hr_params_decode(method, map, scratch, &fault) || !hr_level_zero_supports(method, scratch)) {
        return false;
    }
    scratch->present &= ~(BIT(WINDOWS) | BIT(AGE_MS) | BIT(COUNT_DENIED) | BIT(DURABILITY) | BIT(ANY_PERIOD));
    if (method == HR_METHOD_THROTTLE) {
        scratch->present &= ~BIT(PEEK);
        make_rate_plain(scratch, &(struct hr_packer){.at = rate, .room = sizeof(rate)});
    }
    drop_new_names(scratch);
    hr_params_encode(scratch, out);
    scratch->rate = HR_SPAN("");
    return hr_packer_fits(out);
}
