/* Key text: the bytes that are hashed into a counter's id. They are the key's values, each prefixed with a 2-byte
 * length.
 *
 * The text is assembled in a register and stored in whole 64-bit words, because the hash loads words right away.
 * Store-to-load forwarding is fast for a word written at once, and stalls for one written in pieces.
 *
 * Thread: the caller's. Pure. Memory: handed in, of HR_KEY_TEXT_WORDS. */
#ifndef HR_LIMITER_MEMORY_KEY_TEXT_H
#define HR_LIMITER_MEMORY_KEY_TEXT_H

#include <endian.h>
#include <stddef.h>
#include <stdint.h>

#include "base/load.h"
#include "base/span.h"
#include "limiter/policy/limit.h"

/* Room for a key of all the attributes that a request may have, and a last partial word. */
#define HR_KEY_TEXT_WORDS (HR_ATTRIBUTES_MAX * (2 + HR_ATTRIBUTE_VALUE_BYTES_MAX) / 8 + 1)

struct hr_key_text {
    uint64_t *words;        /* where the next full word is stored */
    uint64_t pending;       /* the word being assembled */
    unsigned pending_bytes; /* bytes used in `pending`, 0 to 7; the higher bytes are 0 */
};

/* The bits that a left shift by 0 to 56 pushes out of a word. Two steps, since a shift by 64 is undefined. */
static inline uint64_t hr_key_text_rest(uint64_t word, unsigned shift)
{
    return word >> 1 >> (63 - shift);
}

/* Appends the low 0 to 7 bytes of a number, whose higher bytes are 0. */
static inline void hr_key_text_put(struct hr_key_text *text, uint64_t number, unsigned bytes)
{
    unsigned shift = 8 * text->pending_bytes;
    text->pending |= number << shift;
    text->pending_bytes += bytes;
    if (text->pending_bytes >= 8) {
        *text->words++ = htole64(text->pending);
        text->pending = hr_key_text_rest(number, shift);
        text->pending_bytes -= 8;
    }
}

/* Appends the length and the bytes of a value of at most HR_ATTRIBUTE_VALUE_BYTES_MAX. */
static inline void hr_key_text_add(struct hr_key_text *text, struct hr_span value)
{
    hr_key_text_put(text, value.bytes, 2);
    const unsigned shift = 8 * text->pending_bytes;
    const char *at = value.at;
    size_t left = value.bytes;
    uint64_t pending = text->pending;
    uint64_t *words = text->words;
    for (; left >= 8; left -= 8, at += 8) {
        uint64_t word = hr_load64(at);
        *words++ = htole64(pending | word << shift);
        pending = hr_key_text_rest(word, shift);
    }
    text->pending = pending;
    text->words = words;
    hr_key_text_put(text, hr_load_short(at, left), (unsigned)left);
}

/* Stores the last word, and returns the length of the text, which begins at `words`. */
static inline size_t hr_key_text_end(struct hr_key_text *text, const uint64_t *words)
{
    *text->words = htole64(text->pending);
    return (size_t)(text->words - words) * sizeof(*words) + text->pending_bytes;
}

#endif
