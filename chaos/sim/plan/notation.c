#include "chaos/sim/plan/notation.h"

#include <stdio.h>
#include <string.h>

#include "chaos/world/place.h"
#include "limiter/policy/amount_text.h"
#include "node/text/options.h"

bool hr_notation_duration(struct hr_span text, hr_ns *ret_ns)
{
    bool is_negative = text.bytes > 0 && text.at[0] == '-';
    bool has_sign = is_negative || (text.bytes > 0 && text.at[0] == '+');
    const struct hr_span amount = {text.at + has_sign, text.bytes - has_sign};
    bool is_zero = hr_span_equal(amount, HR_SPAN("0s")) || hr_span_equal(amount, HR_SPAN("0ms"));
    uint64_t ns = 0;
    if (!is_zero && hr_period_parse(amount, &ns) != HR_OK) {
        return false;
    }
    *ret_ns = is_negative ? -(hr_ns)ns : (hr_ns)ns;
    return true;
}

bool hr_notation_regions(const char *text, void *ret_list)
{
    uint64_t count = 0;
    if (text[strspn(text, "0123456789")] != '\0') {
        return snprintf(ret_list, HR_REGION_LIST_BYTES, "%s", text) < HR_REGION_LIST_BYTES;
    }
    bool is_count = hr_option_number(text, 1, HR_SIM_REGIONS_MAX, &count);
    for (int i = 0, used = 0; is_count && i < (int)count; i++) {
        used += snprintf((char *)ret_list + used, HR_REGION_LIST_BYTES - (size_t)used, "%s%s", i > 0 ? "," : "",
                         hr_sim_default_regions[i]);
    }
    return is_count;
}
