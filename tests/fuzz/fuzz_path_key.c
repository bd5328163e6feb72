/* A pattern, a newline and a target. A key is a valid value that names itself in a reading, and with fold_case the
 * case of the path does not change it. The type integer changes no key, and passes over no number. */
#include <stdint.h>
#include <stdlib.h>

#include "limiter/policy/decimal.h"
#include "limiter/policy/path_key.h"
#include "node/door/common/common.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static bool key_of(struct hr_span pattern, struct hr_span path, char *room, struct hr_span *ret_key)
{
    char again[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_declared_attribute declared = {.of = HR_SPAN("path"), .match = pattern, .fold_case = true};
    const struct hr_attribute sent = {HR_SPAN("path"), path};
    const struct hr_request request = {.attributes = &sent, .attribute_count = 1};
    if (!hr_path_key_of(&declared, &request, request.written, room, ret_key)) {
        return false;
    }
    require(hr_attribute_value_is_valid(*ret_key));
    require(hr_span_equal(*ret_key, hr_path_key_normal(*ret_key, true, again)));

    struct hr_declared_attribute integer = declared;
    struct hr_span number = HR_SPAN("");
    integer.is_integer = true;
    const bool matches = hr_path_key_of(&integer, &request, request.written, again, &number);
    require(matches ? hr_span_equal(number, *ret_key) : !hr_decimal_is_valid(*ret_key));
    return true;
}

static void check_upper_case(struct hr_span pattern, struct hr_span path)
{
    char upper[HR_ATTRIBUTE_VALUE_BYTES_MAX], rooms[2][HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct hr_span key = HR_SPAN(""), other = HR_SPAN("");
    for (size_t i = 0; i < path.bytes; i++) {
        upper[i] = (char)(path.at[i] >= 'a' && path.at[i] <= 'z' ? path.at[i] - 'a' + 'A' : path.at[i]);
    }
    require(key_of(pattern, path, rooms[0], &key) ==
            key_of(pattern, (struct hr_span){upper, path.bytes}, rooms[1], &other));
    require(hr_span_equal(key, other));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span input = {(const char *)data, bytes}, pattern = hr_http_before(input, '\n');
    if (hr_path_pattern_fault(pattern) != NULL || pattern.bytes == bytes) {
        return 0;
    }
    const struct hr_span target = {input.at + pattern.bytes + 1, bytes - pattern.bytes - 1};
    check_upper_case(pattern, hr_http_path(target, room));
    if (hr_attribute_value_is_valid(target)) {
        check_upper_case(pattern, target);
    }
    return 0;
}
