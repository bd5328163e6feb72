/* Template: a map whose texts differ from request to request while all else in it stays: the bytes before, between and
 * behind those texts. Clients write the same map again and again; where it matches the parse template of an earlier
 * one, a comparison tells its end and its texts, and no head in it need be read.
 *
 * Thread: any one at a time. Pure. Memory: the struct alone. Zero-filled, it matches nothing. */
#ifndef HR_RPC_MSGPACK_TEMPLATE_H
#define HR_RPC_MSGPACK_TEMPLATE_H

#include <stddef.h>
#include <stdint.h>

#include "base/span.h"

#define HR_TEMPLATE_TEXTS_MAX 16
#define HR_TEMPLATE_BYTES_MAX 512 /* of all that stays */

struct hr_template {
    uint32_t number;                            /* another one each time it is cut */
    uint32_t text_count;                        /* 0: it matches nothing */
    uint32_t pieces[HR_TEMPLATE_TEXTS_MAX + 1]; /* their sizes; they stand in `bytes`, one behind the other */
    char bytes[HR_TEMPLATE_BYTES_MAX];
};

/* That a map matches, to be handed on with it so that it is compared once: the template's number. */
typedef uint32_t hr_fit;
#define HR_FIT_UNKNOWN 0

static inline bool hr_fit_is_to(hr_fit fit, const struct hr_template *template)
{
    return fit != HR_FIT_UNKNOWN && fit == template->number;
}

/* True for the head of a fixstr. The other heads that a template takes have their length in a second byte. */
static inline bool hr_template_is_short(char head)
{
    return ((uint8_t)head & 0xe0) == 0xa0;
}

/* In a map that matches: the text whose head is there, right behind a piece. */
static inline struct hr_span hr_template_text(const char *head)
{
    bool is_short = hr_template_is_short(head[0]);
    return (struct hr_span){head + (is_short ? 1 : 2), is_short ? (uint8_t)head[0] & 0x1fU : (uint8_t)head[1]};
}

/* Cuts it out of `map`: a whole value, whose texts, which lie in it and in this order, may differ. Where it cannot, as
 * there are more texts or bytes than it holds, or a text that is no str or bin below 256 bytes in its shortest form, it
 * matches nothing. O(bytes). */
void hr_template_cut(struct hr_template *template, struct hr_span map, const struct hr_span *texts,
                     uint32_t text_count);

/* The size of the value that the bytes begin with, if it is there whole and matches, with text_count texts that
 * are str or bin below 256 bytes in their shortest form; any bytes may be in them. Else 0. O(bytes of it that stay). */
size_t hr_template_match(const struct hr_template *template, struct hr_span bytes, hr_fit *ret_fit);

#endif
