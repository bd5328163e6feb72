/* Delta coding: encodes each text of a message as its difference from the message's first text.
 *
 *   text     front u8, back u8, bytes u16, then that many bytes
 *
 * A text consists of the first `front` bytes of the first text, its own bytes, and the last `back` bytes of the first
 * text. Requests in one batch usually differ in a few bytes, as do their answers, so this saves sealing and sending
 * most of them. A text longer than HR_DELTA_CODING_SHARED_MAX shares nothing. The encoding is canonical: the writer
 * shares the longest prefix, then the longest suffix, and the reader rejects anything else.
 *
 * Thread: the caller's. Pure. Memory: the caller's. Every call is O(bytes of the text). */
#ifndef HR_REGION_ROUTING_DELTA_CODING_H
#define HR_REGION_ROUTING_DELTA_CODING_H

#include <stdint.h>
#include <string.h>

#include "base/le.h"
#include "base/span.h"

#define HR_DELTA_CODING_SHARED_MAX 255U

/* The overhead of one text. */
#define HR_TEXT_HEAD_BYTES 4U

/* A text as the concatenation of three spans. */
struct hr_pieces {
    struct hr_span front, between, back;
};

/* The coder's state for one message. */
struct hr_delta_coding {
    bool has_first;
    struct hr_span first; /* points into the message when reading, and to `copy` when writing */
    char copy[HR_DELTA_CODING_SHARED_MAX];
};

static inline struct hr_pieces hr_pieces_of(struct hr_span whole)
{
    return (struct hr_pieces){{"", 0}, whole, {"", 0}};
}

static inline size_t hr_pieces_bytes(const struct hr_pieces *text)
{
    return text->front.bytes + text->between.bytes + text->back.bytes;
}

/* Copies hr_pieces_bytes bytes. Most texts are alone in their message, and so have one piece. */
static inline void hr_pieces_copy(const struct hr_pieces *text, char *to)
{
    memcpy(to + text->front.bytes, text->between.at, text->between.bytes);
    if (text->front.bytes + text->back.bytes > 0) {
        memcpy(to, text->front.at, text->front.bytes);
        memcpy(to + text->front.bytes + text->between.bytes, text->back.at, text->back.bytes);
    }
}

/* Starts a new message. */
void hr_delta_coding_begin(struct hr_delta_coding *texts);

void hr_delta_coding_put(struct hr_delta_coding *texts, struct hr_span text, struct hr_le_writer *out);

/* False: the text is longer than bytes_max, is not canonical, or is truncated (which also fails the reader). The pieces
 * point into the message. */
bool hr_delta_coding_get(struct hr_delta_coding *texts, struct hr_le_reader *in, uint32_t bytes_max,
                         struct hr_pieces *ret_text);

#endif
