#include "base/utf8.h"

#include "base/assert.h"

/* The length of the UTF-8 sequence at `at`, or 0 if it is invalid (RFC 3629, section 4). The first byte narrows the
 * range of the second, which excludes overlong forms, surrogates and anything above U+10FFFF. */
static inline size_t sequence_bytes(const unsigned char *at, size_t left)
{
    unsigned first = at[0], low = 0x80, high = 0xbf;
    if (first < 0x80) {
        return 1;
    }
    if (first < 0xc2 || first > 0xf4) {
        return 0;
    }
    size_t bytes = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    if (first == 0xe0) {
        low = 0xa0;
    } else if (first == 0xf0) {
        low = 0x90;
    } else if (first == 0xed) {
        high = 0x9f;
    } else if (first == 0xf4) {
        high = 0x8f;
    }
    if (left < bytes || at[1] < low || at[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < bytes; i++) {
        if ((at[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    return bytes;
}

bool hr_utf8_is_valid(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes;) {
        size_t bytes = sequence_bytes((const unsigned char *)text.at + i, text.bytes - i);
        if (bytes == 0) {
            return false;
        }
        i += bytes;
    }
    return true;
}

struct hr_utf8_character hr_utf8_first(struct hr_span text)
{
    hr_assert(text.bytes > 0);
    const unsigned char *at = (const unsigned char *)text.at;
    size_t bytes = sequence_bytes(at, text.bytes);
    if (bytes == 0) {
        return (struct hr_utf8_character){.code = 0xfffd, .bytes = 1};
    }
    uint32_t code = at[0] & (0xffU >> bytes);
    for (size_t i = 1; i < bytes; i++) {
        code = code << 6 | (at[i] & 0x3fU);
    }
    return (struct hr_utf8_character){code, (uint8_t)bytes, true};
}
