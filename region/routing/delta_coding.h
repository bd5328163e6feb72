/* Delta coding: those of one message, each written by what tells it from the first.
 *
 *   text     front u8, back u8, bytes u16, then as many bytes: what lies between the first `front` bytes of the
 * message's first text and its last `back`
 *
 * Requests that go together mostly differ in a few bytes, and so do their answers: what is not written need not be
 * sealed, carried and opened. A text longer than HR_DELTA_CODING_SHARED_MAX shares nothing with any. There is one way
 * to write a text: as much as can be is shared, at the front first; and a reader takes nothing else.
 *
 * Thread: the owner's. Pure. Memory: the caller's. Every call is O(bytes of the text). */
#ifndef HR_REGION_ROUTING_DELTA_CODING_H
#define HR_REGION_ROUTING_DELTA_CODING_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/le.h"
#include "base/span.h"

#define HR_DELTA_CODING_SHARED_MAX 255U

/* What a text may add to a message, besides its bytes. */
#define HR_TEXT_HEAD_BYTES 4U

/* A text in up to three pieces, one behind another. */
struct hr_pieces {
    struct hr_span front, between, back;
};

/* What is known of a message. */
struct hr_delta_coding {
    bool has_first;
    struct hr_span first;                  /* a reader's lies in the message */
    char copy[HR_DELTA_CODING_SHARED_MAX]; /* a writer's here, where it may be shared */
};

static inline struct hr_pieces hr_pieces_of(struct hr_span whole)
{
    return (struct hr_pieces){{"", 0}, whole, {"", 0}};
}

static inline size_t hr_pieces_bytes(const struct hr_pieces *text)
{
    return text->front.bytes + text->between.bytes + text->back.bytes;
}

/* Requires: there is room for all of it. Most texts are the only one of their message, and of one piece. */
static inline void hr_pieces_copy(const struct hr_pieces *text, char *to)
{
    memcpy(to + text->front.bytes, text->between.at, text->between.bytes);
    if (text->front.bytes + text->back.bytes > 0) {
        memcpy(to, text->front.at, text->front.bytes);
        memcpy(to + text->front.bytes + text->between.bytes, text->back.at, text->back.bytes);
    }
}

/* Of a message that has no text yet. */
void hr_delta_coding_begin(struct hr_delta_coding *texts);

/* Requires: the text has at most UINT16_MAX bytes. */
void hr_delta_coding_put(struct hr_delta_coding *texts, struct hr_span text, struct hr_le_writer *out);

/* False: more than bytes_max, or not what put writes; of a message that ends early the reader has failed, as with
 * base/le.h. The pieces are borrowed from the message. */
bool hr_delta_coding_get(struct hr_delta_coding *texts, struct hr_le_reader *in, uint32_t bytes_max,
                         struct hr_pieces *ret_text);

#endif
