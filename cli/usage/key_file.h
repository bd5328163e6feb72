/* Key file: the input of `headroom usage --keys`, which is one key a line, or CSV whose header names attributes. And
 * the reverse, a key as a CSV field.
 *
 * Thread: any. Memory: heap, freed by hr_key_file_free. */
#ifndef HR_CLI_USAGE_KEY_FILE_H
#define HR_CLI_USAGE_KEY_FILE_H

#include <stdio.h>

#include "limiter/policy/limit.h"
#include "node/text/problem.h"

#define HR_KEY_FILE_BYTES_MAX (64U << 20)

/* What the limits say about attributes. */
struct hr_key_schema {
    struct hr_span keys[HR_ATTRIBUTES_MAX]; /* the names in their keys; a header has at least one */
    uint32_t key_count;
    struct hr_span definitions;  /* a column whose name does not occur in these bytes is ignored */
    struct hr_span of_plain_key; /* the attribute of a file without a header; empty: it is not known */
};

struct hr_key_column {
    char name[HR_ATTRIBUTE_NAME_BYTES_MAX + 1];
    uint32_t position;
    bool is_key;
};

struct hr_key_file {
    char *cells; /* each is ended by NUL, and each row by the byte 1 */
    size_t bytes, next;
    uint32_t width, column_count;
    struct hr_key_column columns[HR_ATTRIBUTES_MAX];
};

/* Takes UTF-8, or UTF-16 with a byte order mark. False: ret_problem's `what` says why, and nothing is to be freed. */
HR_MUST bool hr_key_file_parse(struct hr_span text, const struct hr_key_schema *schema, struct hr_key_file *ret_file,
                               struct hr_problem *ret_problem);
void hr_key_file_free(struct hr_key_file *file);

struct hr_key_row {
    struct hr_span values[HR_ATTRIBUTES_MAX]; /* by column; empty: absent */
    const char *fault;                        /* why it cannot be asked for; NULL: its values are UTF-8 */
};

/* The next row that is not empty. False: there is none. */
bool hr_key_file_next(struct hr_key_file *file, struct hr_key_row *ret_row);

/* Writes a CSV field. A text that a spreadsheet would run or change gets an apostrophe in front, and so does one that
 * begins with an apostrophe. hr_key_file_next takes it off again. */
void hr_key_print_csv(FILE *out, struct hr_span text);

#endif
