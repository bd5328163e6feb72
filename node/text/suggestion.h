/* Suggestion: the known word that is nearest to a mistyped one, for "did you mean" in an error.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_NODE_TEXT_SUGGESTION_H
#define HR_NODE_TEXT_SUGGESTION_H

#include <stdint.h>

#include "base/span.h"

#define HR_SUGGESTION_WORD_BYTES_MAX 64

/* Set `typed`, and `prefix` if wanted, and leave the rest zero. */
struct hr_suggestion {
    struct hr_span typed;
    const char *prefix; /* goes before the suggested word, such as "--" */
    uint32_t distance;
    char text[HR_SUGGESTION_WORD_BYTES_MAX + 32]; /* "; did you mean WORD?", or empty if no word is near */
};

/* Of words that are equally near, the first stays. */
void hr_suggestion_offer(struct hr_suggestion *suggestion, struct hr_span word);

/* Offers all of `words`. */
struct hr_suggestion hr_suggestion_among(struct hr_span typed, const char *const *words, uint32_t count);

#endif
