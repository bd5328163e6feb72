#include "region/routing/downgrade.h"

#include "base/feature_level.h"
#include "limiter/policy/amount_text.h"

#define BIT(param) HR_PARAM_BIT(HR_PARAM_##param)

/* The keys that a node of that level does not accept for this method. Level 0 knows `peek` and `key`, but only for one
 * method each. */
static uint64_t unknown_keys(enum hr_method method, uint32_t level)
{
    uint64_t of_level_zero =
        (method == HR_METHOD_CHECK ? 0 : BIT(PEEK)) | (method == HR_METHOD_THROTTLE ? 0 : BIT(KEY));
    return hr_params_above(level) | (level < HR_LEVEL_REQUEST_FORMS ? of_level_zero : 0) |
           (level < HR_LEVEL_THROTTLE_ID && method == HR_METHOD_THROTTLE ? BIT(ID) : 0);
}

bool hr_downgrade_is_possible(enum hr_method method, const struct hr_params *params, uint32_t level)
{
    uint64_t essential =
        hr_params_changed(params) | (params->present & BIT(KEY)); /* even an empty key names a counter */
    /* Without its key_costs a check is still a decision, but a charge or refund would go to the wrong limits. */
    uint64_t binding = method == HR_METHOD_CHECK ? 0 : params->present & BIT(KEY_COSTS);
    uint64_t lost = ((essential & ~hr_params_with(HR_HINT)) | binding) & unknown_keys(method, level);
    return lost == 0 && (level >= HR_LEVEL_REQUEST_FORMS || method < HR_METHOD_PEER) &&
           (level >= HR_LEVEL_USAGE || method != HR_METHOD_USAGE);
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

bool hr_downgrade(enum hr_method method, struct hr_span map, uint32_t level, struct hr_params *scratch,
                  struct hr_packer *out)
{
    struct hr_fault fault;
    char rate[HR_RATE_BYTES_MAX];
    if (!hr_params_decode(method, map, scratch, &fault) || !hr_downgrade_is_possible(method, scratch, level)) {
        return false;
    }
    scratch->present &= ~unknown_keys(method, level);
    if (level < HR_LEVEL_REQUEST_FORMS) {
        drop_new_names(scratch);
    }
    if (level < HR_LEVEL_REQUEST_FORMS && method == HR_METHOD_THROTTLE) {
        make_rate_plain(scratch, &(struct hr_packer){.at = rate, .room = sizeof(rate)});
    }
    hr_params_encode(scratch, out);
    scratch->rate = HR_SPAN("");
    return hr_packer_fits(out);
}
