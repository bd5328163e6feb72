#include "rpc/api/fault.h"

#include <string.h>

#include "base/minmax.h"

static const struct hr_span names[] = {
#define X(name, text) {#name, sizeof(#name) - 1},
    HR_CODE_LIST(X)
#undef X
};

#define X(name, text) static_assert(sizeof(#name) - 1 <= HR_CODE_BYTES_MAX, "a code's name outgrows its bound");
HR_CODE_LIST(X)
#undef X

static_assert(sizeof(names) / sizeof(names[0]) == HR_CODE_COUNT, "INTERNAL is not the last code");

struct hr_span hr_code_name(enum hr_code code)
{
    return names[(size_t)code < HR_CODE_COUNT ? code : HR_CODE_INTERNAL];
}

bool hr_code_find(struct hr_span name, enum hr_code *ret_code)
{
    for (size_t i = 0; i < HR_CODE_COUNT; i++) {
        if (hr_span_equal(names[i], name)) {
            *ret_code = (enum hr_code)i;
            return true;
        }
    }
    return false;
}

static void add_byte(struct hr_fault *fault, char byte)
{
    if (fault->bytes < HR_FAULT_BYTES_MAX) {
        fault->text[fault->bytes++] = byte;
    }
}

void hr_fault_begin(struct hr_fault *fault, enum hr_code code)
{
    fault->code = code;
    fault->bytes = 0;
}

void hr_fault_add(struct hr_fault *fault, const char *words)
{
    const size_t bytes = strnlen(words, HR_FAULT_BYTES_MAX - fault->bytes);
    memcpy(fault->text + fault->bytes, words, bytes);
    fault->bytes += (uint32_t)bytes;
}

void hr_fault_add_number(struct hr_fault *fault, uint64_t number)
{
    char digits[20]; /* 2^64 - 1 has twenty */
    size_t first = sizeof(digits);
    do {
        digits[--first] = (char)('0' + number % 10);
        number /= 10;
    } while (number != 0);
    for (; first < sizeof(digits); first++) {
        add_byte(fault, digits[first]);
    }
}

void hr_fault_add_text(struct hr_fault *fault, struct hr_span text)
{
    const size_t bytes = hr_min(text.bytes, (size_t)(HR_FAULT_BYTES_MAX - fault->bytes));
    char *to = fault->text + fault->bytes;
    for (size_t i = 0; i < bytes; i++) {
        const char byte = text.at[i];
        to[i] = byte >= ' ' && byte <= '~' ? byte : '?';
    }
    fault->bytes += (uint32_t)bytes;
}

void hr_fault_quote(struct hr_fault *fault, struct hr_span text)
{
    bool is_long = text.bytes > HR_FAULT_QUOTE_BYTES_MAX;
    add_byte(fault, '"');
    hr_fault_add_text(fault, is_long ? (struct hr_span){text.at, HR_FAULT_QUOTE_BYTES_MAX} : text);
    hr_fault_add(fault, is_long ? "...\"" : "\"");
}

void hr_fault_set(struct hr_fault *fault, enum hr_code code, const char *words)
{
    hr_fault_begin(fault, code);
    hr_fault_add(fault, words);
}

bool hr_fault_is_overload(const struct hr_fault *fault)
{
    const struct hr_span detail = HR_SPAN(HR_DETAIL_OVERLOADED);
    return fault->code == HR_CODE_RESOURCE_EXHAUSTED && fault->bytes >= detail.bytes &&
           memcmp(fault->text + fault->bytes - detail.bytes, detail.at, detail.bytes) == 0;
}
