/* Input: the ops of `headroom replay`, from a file of JSON lines or from an access log.
 *
 * Blank lines and byte order marks are skipped. A JSON line that is wrong ends the input. A line of an access log that
 * cannot be read is skipped and counted, because real logs contain such lines.
 *
 * Thread: one. Memory: heap. */
#ifndef HR_CLI_REPLAY_INPUT_H
#define HR_CLI_REPLAY_INPUT_H

#include <stdint.h>

#include "base/err.h"
#include "cli/replay/op.h"
#include "node/text/problem.h"

/* Zero-filled: JSON lines. */
struct hr_input_format {
    bool is_access_log;
    uint32_t ip_field; /* as for hr_access_line_parse */
    const char *ip_field_text;
};

/* The parsers of --format ("jsonl", or any name of an access log) and --ip-field, into a struct hr_input_format. */
bool hr_input_format_parse(const char *text, void *ret_format);
bool hr_input_ip_field_parse(const char *text, void *ret_format);

/* The row of --ip-field in a table of options. */
#define HR_INPUT_IP_FIELD_OPTION(format)                                                   \
    {"ip-field",                                                                           \
     "N",                                                                                  \
     "the field of an access log that has the client's address: a number from 1, or last", \
     .parse = hr_input_ip_field_parse,                                                     \
     .to = (format),                                                                       \
     .must = "be last, or a number from 1 to 1000"}

enum hr_input_step {
    HR_INPUT_OP,
    HR_INPUT_DRY, /* nothing is left of what has been read: call hr_input_fill */
    HR_INPUT_END,
    HR_INPUT_FAILED,
};

struct hr_input;

/* path NULL: standard input. NULL on failure, with *ret_problem filled in. Close accepts NULL. */
struct hr_input *hr_input_open(const char *path, struct hr_input_format format, struct hr_problem *ret_problem);
void hr_input_close(struct hr_input *input);

/* For a reader that ignores times: a JSON line may lack its own. One without `op` is of default_kind. */
void hr_input_make_time_optional(struct hr_input *input, enum hr_op_kind default_kind);

/* Never blocks. The op is valid until the next call, and the serial of its request is the number of its line. An op
 * from an access log is a check, with the logged status or 0. */
enum hr_input_step hr_input_next(struct hr_input *input, struct hr_op *ret_op, struct hr_problem *ret_problem);

/* Reads once, and may block. */
HR_MUST bool hr_input_fill(struct hr_input *input, struct hr_problem *ret_problem);

/* Sets a problem's place to a line of the input. */
void hr_input_where(const struct hr_input *input, uint64_t line, struct hr_problem *ret_problem);

/* What a user should know about lines that were skipped, came late or have a doubtful client. Returns how many
 * warnings there are. */
#define HR_INPUT_WARNINGS_MAX 5
uint32_t hr_input_warnings(const struct hr_input *input, struct hr_problem ret_warnings[HR_INPUT_WARNINGS_MAX]);

#endif
