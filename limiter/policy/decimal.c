#include "limiter/policy/decimal.h"

/* A decimal without leading and trailing zeros. */
struct parts {
    int sign; /* -1, 0 or 1 */
    struct hr_span whole, fraction;
};

static size_t sign_bytes(struct hr_span text)
{
    return text.bytes > 0 && (text.at[0] == '-' || text.at[0] == '+');
}

bool hr_decimal_is_valid(struct hr_span text)
{
    size_t digits = 0, points = 0;
    for (size_t i = sign_bytes(text); i < text.bytes; i++) {
        digits += text.at[i] >= '0' && text.at[i] <= '9';
        points += text.at[i] == '.';
    }
    return digits > 0 && points <= 1 && sign_bytes(text) + digits + points == text.bytes;
}

static struct parts parts_of(struct hr_span text)
{
    size_t first = sign_bytes(text);
    while (first < text.bytes && text.at[first] == '0') {
        first++;
    }
    size_t point = first;
    while (point < text.bytes && text.at[point] != '.') {
        point++;
    }
    size_t decimals = point + (point < text.bytes), end = text.bytes;
    while (end > decimals && text.at[end - 1] == '0') {
        end--;
    }
    bool is_zero = point == first && end == decimals;
    return (struct parts){.sign = is_zero             ? 0
                                  : text.at[0] == '-' ? -1
                                                      : 1,
                          .whole = {text.at + first, point - first},
                          .fraction = {text.at + decimals, end - decimals}};
}

static int compare_sizes(size_t a, size_t b)
{
    return (a > b) - (a < b);
}

static int compare_digits(struct hr_span a, struct hr_span b)
{
    int order = memcmp(a.at, b.at, a.bytes < b.bytes ? a.bytes : b.bytes);
    return order != 0 ? (order > 0) - (order < 0) : compare_sizes(a.bytes, b.bytes);
}

int hr_decimal_compare(struct hr_span a, struct hr_span b)
{
    struct parts left = parts_of(a), right = parts_of(b);
    if (left.sign != right.sign) {
        return left.sign - right.sign;
    }
    int order = compare_sizes(left.whole.bytes, right.whole.bytes);
    if (order == 0) {
        order = compare_digits(left.whole, right.whole);
    }
    if (order == 0) {
        order = compare_digits(left.fraction, right.fraction);
    }
    return left.sign * order;
}

struct hr_span hr_decimal_plain(struct hr_span text, char *room)
{
    if (!hr_decimal_is_valid(text) || text.at[sign_bytes(text)] == '.') {
        return text;
    }
    const struct parts parts = parts_of(text);
    if (parts.fraction.bytes > 0) {
        return text;
    }
    const struct hr_span digits = parts.sign == 0 ? HR_SPAN("0") : parts.whole;
    const size_t minus = parts.sign < 0;
    memmove(room + minus, digits.at, digits.bytes);
    memset(room, '-', minus);
    return (struct hr_span){room, minus + digits.bytes};
}

bool hr_decimal_is_integer(struct hr_span text)
{
    return hr_decimal_is_valid(text) && memchr(text.at, '.', text.bytes) == NULL &&
           hr_decimal_compare(text, HR_SPAN("-9223372036854775808")) >= 0 &&
           hr_decimal_compare(text, HR_SPAN("18446744073709551615")) <= 0;
}

struct hr_span hr_decimal_text(uint64_t number, uint64_t scale, char buffer[HR_DECIMAL_TEXT_BYTES])
{
    size_t bytes = 1;
    for (uint64_t rest = number / scale; rest >= 10; rest /= 10) {
        bytes++;
    }
    for (uint64_t rest = number / scale, i = bytes; i > 0; rest /= 10) {
        buffer[--i] = (char)('0' + rest % 10);
    }
    if (number % scale > 0) {
        buffer[bytes++] = '.';
    }
    for (uint64_t rest = number % scale; rest > 0; rest = rest * 10 % scale) {
        buffer[bytes++] = (char)('0' + rest * 10 / scale);
    }
    return (struct hr_span){buffer, bytes};
}
