#include "rpc/msgpack/template.h"

#include <string.h>

#include "base/load.h"

#define STR8 0xd9
#define BIN8 0xc4 /* Headroom's clients send their ids as bin */

/* Reads a text's head. Returns where the text begins; NULL: it is no head in its shortest form, or the text is cut off.
 * An empty text in the last byte is not found: it is not worth a branch of its own. */
static inline const char *read_head(const char *at, const char *end, size_t *ret_bytes)
{
    if (end - at < 2) {
        return NULL;
    }
    uint8_t first = (uint8_t)at[0], second = (uint8_t)at[1];
    bool is_short = hr_template_is_short(*at);
    if (!is_short && first != BIN8 && (first != STR8 || second < 32)) {
        return NULL;
    }
    const char *text = at + (is_short ? 1 : 2);
    *ret_bytes = is_short ? first & 0x1fU : second;
    return *ret_bytes <= (size_t)(end - text) ? text : NULL;
}

/* Where the text's head begins, at `from` or behind; NULL: it is not one that read_head takes. */
static const char *find_head(struct hr_span map, const char *from, struct hr_span text)
{
    if (text.at <= from) {
        return NULL;
    }
    size_t head_bytes = text.bytes < 32 && hr_template_is_short(text.at[-1]) ? 1 : 2, read_bytes = 0;
    if ((size_t)(text.at - from) < head_bytes) {
        return NULL;
    }
    const char *head = text.at - head_bytes;
    bool is_found = read_head(head, map.at + map.bytes, &read_bytes) == text.at && read_bytes == text.bytes;
    return is_found ? head : NULL;
}

static bool add_piece(struct hr_template *template, uint32_t piece, size_t *used, const char *from, const char *to)
{
    size_t bytes = (size_t)(to - from);
    if (bytes > HR_TEMPLATE_BYTES_MAX - *used) {
        return false;
    }
    memcpy(template->bytes + *used, from, bytes);
    template->pieces[piece] = (uint32_t)bytes;
    *used += bytes;
    return true;
}

void hr_template_cut(struct hr_template *template, struct hr_span map, const struct hr_span *texts, uint32_t text_count)
{
    const char *from = map.at;
    size_t used = 0;
    template->text_count = 0;
    template->number++;
    if (text_count > HR_TEMPLATE_TEXTS_MAX) {
        return;
    }
    for (uint32_t i = 0; i < text_count; i++) {
        const char *head = find_head(map, from, texts[i]);
        if (head == NULL || !add_piece(template, i, &used, from, head)) {
            return;
        }
        from = texts[i].at + texts[i].bytes;
    }
    if (add_piece(template, text_count, &used, from, map.at + map.bytes)) {
        template->text_count = text_count;
    }
}

/* By words, the last of which may overlap the one before: pieces are short, and a call would cost as much. */
static inline bool is_same(const char *a, const char *b, size_t bytes)
{
    if (bytes < 8) {
        return hr_load_short(a, bytes) == hr_load_short(b, bytes);
    }
    for (size_t at = 0; at < bytes - 8; at += 8) {
        if (hr_load64(a + at) != hr_load64(b + at)) {
            return false;
        }
    }
    return hr_load64(a + bytes - 8) == hr_load64(b + bytes - 8);
}

size_t hr_template_match(const struct hr_template *template, struct hr_span bytes, hr_fit *ret_fit)
{
    const char *at = bytes.at, *end = bytes.at + bytes.bytes, *piece = template->bytes;
    uint32_t count = template->text_count;
    for (uint32_t i = 0; count > 0; i++) {
        size_t piece_bytes = template->pieces[i], text_bytes = 0;
        if (piece_bytes > (size_t)(end - at) || !is_same(piece, at, piece_bytes)) {
            return 0;
        }
        at += piece_bytes;
        if (i == count) {
            *ret_fit = template->number;
            return (size_t)(at - bytes.at);
        }
        piece += piece_bytes;
        const char *text = read_head(at, end, &text_bytes);
        if (text == NULL) {
            return 0;
        }
        at = text + text_bytes;
    }
    return 0;
}
