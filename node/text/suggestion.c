#include "node/text/suggestion.h"

#include <ctype.h>
#include <stdio.h>

#include "base/minmax.h"

#define EDITS_MAX 2U

/* Case and the choice between - and _ cost nothing. */
static bool is_alike(char a, char b)
{
    return tolower((unsigned char)a) == tolower((unsigned char)b) || (a == '-' && b == '_') || (a == '_' && b == '-');
}

/* The optimal string alignment distance: insertions, deletions, substitutions and swaps of neighbours. */
static uint32_t edits_between(struct hr_span a, struct hr_span b)
{
    uint32_t rows[3][HR_SUGGESTION_WORD_BYTES_MAX + 1] = {{0}};
    for (uint32_t i = 0; i <= a.bytes; i++) {
        uint32_t *row = rows[i % 3];
        const uint32_t *above = rows[(i + 2) % 3], *two_above = rows[(i + 1) % 3];
        for (uint32_t k = 0; k <= b.bytes; k++) {
            if (i == 0 || k == 0) {
                row[k] = i + k;
                continue;
            }
            uint32_t inserted = hr_min(above[k], row[k - 1]) + 1;
            row[k] = hr_min(inserted, above[k - 1] + !is_alike(a.at[i - 1], b.at[k - 1]));
            if (i > 1 && k > 1 && is_alike(a.at[i - 1], b.at[k - 2]) && is_alike(a.at[i - 2], b.at[k - 1])) {
                row[k] = hr_min(row[k], two_above[k - 2] + 1);
            }
        }
    }
    return rows[a.bytes % 3][b.bytes];
}

void hr_suggestion_offer(struct hr_suggestion *suggestion, struct hr_span word)
{
    const struct hr_span typed = suggestion->typed;
    if (typed.bytes > HR_SUGGESTION_WORD_BYTES_MAX || word.bytes > HR_SUGGESTION_WORD_BYTES_MAX) {
        return;
    }
    uint32_t distance = edits_between(typed, word);
    bool is_typo = distance <= hr_min((uint32_t)typed.bytes / 3, EDITS_MAX);
    bool is_abbreviation = typed.bytes >= 3 && typed.bytes < word.bytes &&
                           edits_between(typed, (struct hr_span){word.at, typed.bytes}) == 0;
    if ((is_typo || is_abbreviation) && (suggestion->text[0] == '\0' || distance < suggestion->distance)) {
        suggestion->distance = distance;
        (void)snprintf(suggestion->text, sizeof(suggestion->text), "; did you mean %s%.*s?",
                       suggestion->prefix != NULL ? suggestion->prefix : "", (int)word.bytes, word.at);
    }
}

struct hr_suggestion hr_suggestion_among(struct hr_span typed, const char *const *words, uint32_t count)
{
    struct hr_suggestion suggestion = {.typed = typed};
    for (uint32_t i = 0; i < count; i++) {
        hr_suggestion_offer(&suggestion, hr_span_of(words[i]));
    }
    return suggestion;
}
