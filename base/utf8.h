/* UTF-8 (RFC 3629).
 * Thread: any. Pure. */
#ifndef HR_BASE_UTF8_H
#define HR_BASE_UTF8_H

#include "base/load.h"
#include "base/span.h"

/* Rejects overlong forms, surrogates, anything above U+10FFFF, and truncated sequences. NUL is valid. */
bool hr_utf8_is_valid(struct hr_span text);

struct hr_utf8_character {
    uint32_t code;
    uint8_t bytes;
    bool is_valid; /* if not, it is one byte, and its code is U+FFFD */
};

/* The first character of a text that is not empty. */
struct hr_utf8_character hr_utf8_first(struct hr_span text);

/* True for the C0 controls, DEL and the C1 controls. Some terminals obey the C1 controls too. */
static inline bool hr_utf8_is_control(uint32_t code)
{
    return code < 0x20 || (code >= 0x7f && code < 0xa0);
}

/* True if all eight bytes are ASCII and not NUL. Subtracting 1 sets the top bit of an ASCII byte only if it is 0. The
 * borrow affects higher bytes, but the result is false by then. */
static inline bool hr_utf8_word_is_plain(uint64_t word)
{
    return (((word - UINT64_C(0x0101010101010101)) | word) & UINT64_C(0x8080808080808080)) == 0;
}

/* True if the text is ASCII without NUL. Checks eight bytes at a time; the last eight may overlap earlier ones. */
static inline bool hr_utf8_is_plain(struct hr_span text)
{
    if (text.bytes < 8) {
        uint64_t filler = UINT64_C(0x0101010101010101) << (8 * text.bytes);
        return hr_utf8_word_is_plain(hr_load_short(text.at, text.bytes) | filler);
    }
    bool is_plain = hr_utf8_word_is_plain(hr_load64(text.at + text.bytes - 8));
    for (size_t at = 0; is_plain && at + 8 < text.bytes; at += 8) {
        is_plain = hr_utf8_word_is_plain(hr_load64(text.at + at));
    }
    return is_plain;
}

/* Editors on Windows begin a file with a byte order mark. */
static inline struct hr_span hr_utf8_skip_bom(struct hr_span text)
{
    bool has_bom = text.bytes >= 3 && hr_span_equal((struct hr_span){text.at, 3}, HR_SPAN("\xef\xbb\xbf"));
    return has_bom ? (struct hr_span){text.at + 3, text.bytes - 3} : text;
}

#endif
