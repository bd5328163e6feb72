#include "region/routing/delta_coding.h"

#include <assert.h>

#include "base/assert.h"
#include "base/load.h"
#include "base/prefix.h"

static_assert(HR_DELTA_CODING_SHARED_MAX <= UINT8_MAX, "what is shared is told by a byte");

void hr_delta_coding_begin(struct hr_delta_coding *texts)
{
    texts->has_first = false;
    texts->first = (struct hr_span){"", 0};
}

static void note_first(struct hr_delta_coding *texts, struct hr_span text)
{
    if (!texts->has_first) {
        texts->has_first = true;
        texts->first = text.bytes <= HR_DELTA_CODING_SHARED_MAX ? text : (struct hr_span){"", 0};
    }
}

/* The most bytes that a text of this length may share with the first. */
static uint32_t shared_max(const struct hr_delta_coding *texts, size_t bytes)
{
    size_t least = texts->first.bytes < bytes ? texts->first.bytes : bytes;
    return bytes <= HR_DELTA_CODING_SHARED_MAX ? (uint32_t)least : 0;
}

/* The length of the common suffix, up to `most`. Both pointers are ends. */
static uint32_t same_back(const char *a, const char *b, uint32_t most)
{
    uint32_t same = 0;
    for (; most - same >= 8; same += 8) {
        uint64_t differs = hr_load64(a - same - 8) ^ hr_load64(b - same - 8);
        if (differs != 0) {
            return same + (uint32_t)__builtin_clzll(differs) / 8;
        }
    }
    while (same < most && *(a - same - 1) == *(b - same - 1)) {
        same++;
    }
    return same;
}

static const char *end_of(struct hr_span text)
{
    return text.at + text.bytes;
}

void hr_delta_coding_put(struct hr_delta_coding *texts, struct hr_span text, struct hr_le_writer *out)
{
    hr_assert(text.bytes <= UINT16_MAX);
    uint32_t most = shared_max(texts, text.bytes);
    uint32_t front = hr_common_prefix(texts->first.at, text.at, most);
    uint32_t back = same_back(end_of(texts->first), end_of(text), most - front);
    uint32_t between = (uint32_t)text.bytes - front - back;
    hr_le_write_u8(out, (uint8_t)front);
    hr_le_write_u8(out, (uint8_t)back);
    hr_le_write_u16(out, (uint16_t)between);
    hr_le_write_bytes(out, text.at + front, between);
    if (!texts->has_first && text.bytes <= HR_DELTA_CODING_SHARED_MAX) {
        memcpy(texts->copy, text.at, text.bytes);
        text.at = texts->copy;
    }
    note_first(texts, text);
}

/* True if the encoding is canonical: neither the prefix nor the suffix could be longer. */
static bool is_canonical(const struct hr_pieces *text, struct hr_span first, uint32_t most)
{
    size_t front = text->front.bytes, back = text->back.bytes;
    const char *next = text->between.bytes > 0 ? text->between.at : text->back.at;
    return (front == most || first.at[front] != *next) &&
           (front + back == most || first.at[first.bytes - back - 1] != *(end_of(text->between) - 1));
}

bool hr_delta_coding_get(struct hr_delta_coding *texts, struct hr_le_reader *in, uint32_t bytes_max,
                         struct hr_pieces *ret_text)
{
    const struct hr_span first = texts->first;
    uint32_t front = hr_le_read_u8(in), back = hr_le_read_u8(in), bytes = hr_le_read_u16(in);
    uint32_t most = shared_max(texts, front + back + bytes);
    struct hr_span between = hr_le_read_bytes(in, bytes);
    if (in->failed || front + back > most || front + back + bytes > bytes_max) {
        return false;
    }
    *ret_text = (struct hr_pieces){{first.at, front}, between, {end_of(first) - back, back}};
    note_first(texts, between);
    return is_canonical(ret_text, first, most);
}
