/* What the parts of the cases reader share: cases_yaml.c reads files and tests, cases_step.c steps, and cases_expect.c
 * what is expected of a step. Each function is false, or NULL, with *problem filled in. */
#ifndef HR_CLI_REPLAY_CASES_READER_H
#define HR_CLI_REPLAY_CASES_READER_H

#include <stdlib.h>

#include "cli/replay/cases_yaml.h"
#include "node/config/doc/doc_yaml.h"

#define COUNT_OF(array) (uint32_t)(sizeof(array) / sizeof((array)[0]))

struct hr_cases_reader {
    struct hr_cases *cases;
    const struct hr_doc *doc;
    struct hr_problem *problem;
};

/* Zero-filled room for `count` items, also for none. */
static inline void *hr_cases_allocate(struct hr_cases_reader *r, hr_doc_node node, uint32_t count, size_t item_bytes)
{
    void *memory = calloc(count > 0 ? count : 1, item_bytes);
    if (memory == NULL) {
        (void)hr_doc_fault(r->doc, node, r->problem, "no memory for %u items", count);
    }
    return memory;
}

bool hr_cases_read_limit_name(struct hr_cases_reader *r, hr_doc_node node, const struct hr_limit **ret_limit);

/* Reads into the place behind the test's steps so far. */
bool hr_cases_read_step(struct hr_cases_reader *r, hr_doc_node map, struct hr_case_test *test);

bool hr_cases_read_expect(struct hr_cases_reader *r, hr_doc_node expect, struct hr_case_step *step);

#endif
