/* Feeds arbitrary bytes to what normalizes and compares an attribute's value. A normal form must be its own. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "limiter/policy/address.h"
#include "limiter/policy/decimal.h"
#include "limiter/policy/fold.h"
#include "limiter/policy/limit.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_address(struct hr_span value)
{
    char buffer[HR_NETWORK_TEXT_BYTES];
    struct hr_cidr address, again;
    if (hr_ip_parse_endpoint(value, &address) || hr_cidr_parse(value, &address) == HR_OK) {
        struct hr_span text = hr_cidr_text(&address, buffer);
        require(hr_ip_parse(text, &again) || hr_cidr_parse(text, &again) == HR_OK);
        require(memcmp(&address, &again, sizeof(again)) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    char once[HR_ATTRIBUTE_VALUE_BYTES_MAX], twice[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span value = {(const char *)data, bytes};
    if (!hr_attribute_value_is_valid(value)) {
        return 0;
    }
    check_address(value);
    struct hr_span folded = hr_fold_case(hr_trim(value), once);
    require(folded.bytes <= bytes && hr_attribute_value_is_valid(folded));
    require(hr_span_equal(hr_fold_case(folded, twice), folded));
    if (hr_decimal_is_valid(value)) {
        require(hr_decimal_compare(value, value) == 0);
        require(hr_decimal_compare(value, HR_SPAN("80.5")) == -hr_decimal_compare(HR_SPAN("80.5"), value));
    }
    return 0;
}
