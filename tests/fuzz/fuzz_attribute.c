/* Feeds arbitrary bytes to what normalizes and compares an attribute's value. A normal form must be its own. */
#include <stdint.h>
#include <stdio.h>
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

/* An integer has one spelling, which the C library reads and writes alike. */
static void check_integer(struct hr_span value)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX], text[32], written[32];
    const struct hr_span plain = hr_decimal_plain(value, room);
    if (!hr_decimal_is_integer(plain)) {
        return;
    }
    require(hr_decimal_compare(plain, value) == 0);
    (void)snprintf(text, sizeof(text), "%.*s", (int)plain.bytes, plain.at);
    if (text[0] == '-') {
        (void)snprintf(written, sizeof(written), "%lld", strtoll(text, NULL, 10));
    } else {
        (void)snprintf(written, sizeof(written), "%llu", strtoull(text, NULL, 10));
    }
    require(hr_span_equal(plain, hr_span_of(written)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    char once[HR_ATTRIBUTE_VALUE_BYTES_MAX], twice[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span value = {(const char *)data, bytes};
    if (!hr_attribute_value_is_valid(value)) {
        return 0;
    }
    check_address(value);
    check_integer(value);
    struct hr_span folded = hr_fold_case(hr_trim(value), once);
    require(folded.bytes <= bytes && hr_attribute_value_is_valid(folded));
    require(hr_span_equal(hr_fold_case(folded, twice), folded));
    if (hr_decimal_is_valid(value)) {
        require(hr_decimal_compare(value, value) == 0);
        require(hr_decimal_compare(value, HR_SPAN("80.5")) == -hr_decimal_compare(HR_SPAN("80.5"), value));
    }
    return 0;
}
