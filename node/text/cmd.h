/* What the three programs share: exit statuses, error lines and the dispatch of subcommands.
 *
 * Thread: the main one. Answers go to standard output, and one line per error to standard error. */
#ifndef HR_NODE_TEXT_CMD_H
#define HR_NODE_TEXT_CMD_H

#include <stddef.h>

#include "node/text/problem.h"

enum hr_exit {
    HR_EXIT_DONE = 0,
    HR_EXIT_FAILED = 1,      /* a check that failed, a request that was denied */
    HR_EXIT_INVALID = 2,     /* usage, or invalid input */
    HR_EXIT_UNREACHABLE = 3, /* the node that was asked did not answer */
};

struct hr_command {
    const char *name;
    const char *summary;               /* NULL: a topic of the help, which is not listed */
    int (*run)(int argc, char **argv); /* gets its name as argv[0], and returns the exit status */
};

/* A program that consists of subcommands. */
struct hr_program {
    const char *name;
    const char *arguments;             /* follows COMMAND in the usage line */
    const char *exits;                 /* the exit statuses, for the help */
    const struct hr_command *commands; /* sorted by name */
    size_t command_count;
};

/* Call it first in main. It sets the prefix of error lines and ignores SIGPIPE. It also occupies each closed standard
 * stream: otherwise the next file or socket would get that descriptor and the output, and libuv refuses to close it. */
void hr_cmd_begin(const char *program);

/* Flushes the output and returns `status`. If the output could not be written, reports that: HR_EXIT_INVALID. */
int hr_cmd_end(int status);

/* All of main: begins, runs the command that argv[1] names, and ends. */
int hr_program_run(const struct hr_program *program, int argc, char **argv);

/* Prints `PROGRAM: WHAT (WHERE)`, without the parentheses if WHERE is empty. Returns HR_EXIT_INVALID. */
int hr_cmd_fail(const struct hr_problem *problem);

/* The same for a call that has set errno: "WHAT: why (WHERE)". */
int hr_cmd_fail_errno(const char *what, const char *where);

/* The same for a usage error: WHERE says how to get the help of the running command. */
__attribute__((format(printf, 1, 2))) int hr_cmd_usage(const char *format, ...);

/* Prints the program's version. Returns HR_EXIT_DONE. */
int hr_cmd_version(void);

#endif
