/* Feeds arbitrary bytes to the reader of tokens files. What it refuses comes with a reason and a line; what it accepts
 * lets in neither the empty token nor the file's own text. */
#include <stdlib.h>
#include <string.h>

#include "node/config/node/tokens_sodium.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static const struct hr_token *find(const struct hr_tokens *tokens, struct hr_span token)
{
    struct hr_token_digest digest = hr_token_digest(token);
    return hr_tokens_find(tokens, &digest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    struct hr_problem problem = {0};
    struct hr_span text = {(const char *)data, bytes};
    struct hr_tokens *tokens = hr_tokens_parse(text, "f", &problem);
    if (tokens == NULL) {
        require(problem.what[0] != '\0' && strncmp(problem.where, "f:", 2) == 0);
        return 0;
    }
    const struct hr_token *seeded = find(tokens, HR_SPAN("a"));
    require(find(tokens, HR_SPAN("")) == NULL && find(tokens, text) == NULL);
    require(seeded == NULL || (seeded->role <= HR_ROLE_ADMIN && seeded->name[0] > ' ' &&
                               memchr(seeded->name, '\0', sizeof(seeded->name)) != NULL));
    hr_tokens_free(tokens);
    return 0;
}
