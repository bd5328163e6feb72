/* Command-line options. A command describes each option in one row of a table. The parser, the error messages and the
 * option list of --help all follow from the rows.
 *
 * Thread: the main one. */
#ifndef HR_NODE_TEXT_OPTIONS_H
#define HR_NODE_TEXT_OPTIONS_H

#include <stdint.h>

#include "base/span.h"
#include "node/text/cmd.h"

/* A table ends with {0}. If an option is repeated, the last value counts, unless `parse` collects them. */
struct hr_option {
    const char *name;  /* without the dashes */
    const char *value; /* its placeholder, such as FILE; NULL: it takes none */
    const char *help;  /* wrapped when printed; "" hides an alias; NULL leaves the row out of a shared table */

    /* The destination, which determines the kind. A row sets one. It keeps its default unless the option is given. */
    bool *flag;        /* becomes true */
    int *choice;       /* becomes `chosen`; for flags that select one of several alternatives */
    const char **text; /* points into argv; with a `min` of 1 it must not be empty */
    uint64_t *number;  /* a whole number from min to max */
    uint64_t *period;  /* a time such as 90s, in nanoseconds, of at least min */
    void *to;          /* passed to `parse`, which returns false for a bad value */

    int chosen;
    uint64_t min, max;
    bool (*parse)(const char *text, void *to);
    const char *must; /* for `period` and `parse`: completes the error "--NAME must ..." */

    bool is_required;
    const char **given;  /* if not NULL, is set to `name` when the option is given */
    const char *heading; /* if not NULL, starts a section of the help */
    bool is_brief;       /* the help only names it and the rest of its table, after all others; needs a heading */
};

/* The text of --help before and after the option list. */
struct hr_help {
    const char *before, *after;
    const char *subcommands; /* with spaces between them, to correct a mistyped one; NULL: there are none */
};

/* The arguments that are not options. */
struct hr_operands {
    char **at;
    uint32_t count;
};

/* Parses argv as getopt_long does, by the command's own table and a shared one; either may be NULL. Exits the process
 * after --help, --version or a usage error, so call it before acquiring anything. */
struct hr_operands hr_options_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                    const struct hr_option *shared);

/* Decimal digits only, from min to max. For `parse` functions. */
bool hr_option_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret_number);

#endif
