/* Feeds arbitrary bytes to the reader of documents with references to environment variables. What it refuses comes with
 * a reason and a place, and a text without references reads as it does without the reader. */
#include <stdlib.h>
#include <string.h>

#include "node/config/doc/env_doc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    const struct hr_span text = {bytes > 0 ? (const char *)data : "", bytes};
    struct hr_problem problem = {0};
    require(setenv("A", "x\"}\nb: [${A}", 1) == 0);
    struct hr_doc *doc = hr_env_doc_parse(text, "f", &problem);
    require(doc != NULL || (problem.what[0] != '\0' && problem.where[0] == 'f'));
    if (memchr(text.at, '$', bytes) == NULL && memchr(text.at, '\\', bytes) == NULL) { /* "\x24" is a $ too */
        struct hr_doc *plain = hr_doc_parse(text, "f", &problem);
        require((plain == NULL) == (doc == NULL));
        require(doc == NULL || hr_doc_count(doc, hr_doc_root(doc)) == hr_doc_count(plain, hr_doc_root(plain)));
        hr_doc_free(plain);
    }
    hr_doc_free(doc);
    return 0;
}
