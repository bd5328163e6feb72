/* Commands of headroom-chaos. Each is run with its own name as argv[0] and returns the exit status (enum hr_exit).
 *
 * Thread: the main one. Answers go to standard output, one line about what went wrong to standard error. */
#ifndef HR_CHAOS_CMD_CMD_CHAOS_H
#define HR_CHAOS_CMD_CMD_CHAOS_H

#include <stddef.h>

#include "chaos/live/scenario.h"
#include "cli/replay/input.h"
#include "node/text/options.h"

/* The options that `sim` and `run` share; zero where they are not given. */
struct hr_chaos_options {
    const char *limits_path, *requests_path, *report_path;
    struct hr_input_format format;
    struct hr_scenario_cluster cluster;
    uint64_t lasts_ns;
    bool is_json, is_strict;
};

/* hr_options_parse with a command's own table and the shared options. */
struct hr_operands hr_chaos_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                  struct hr_chaos_options *options);

/* Appends an option and its value, quoted for a shell, unless the value is NULL. A command that is too long is cut. */
#define HR_CHAOS_COMMAND_BYTES 1024
void hr_chaos_append(char command[HR_CHAOS_COMMAND_BYTES], const char *option, const char *value);

/* Appends --limits, --requests, --format and --ip-field, as far as they were given. */
void hr_chaos_append_files(char command[HR_CHAOS_COMMAND_BYTES], const struct hr_chaos_options *options);

int hr_chaos_links(int argc, char **argv);
int hr_chaos_list(int argc, char **argv);
int hr_chaos_rehearse(int argc, char **argv);
int hr_chaos_report(int argc, char **argv);
int hr_chaos_run(int argc, char **argv);
int hr_chaos_sim(int argc, char **argv);

#endif
