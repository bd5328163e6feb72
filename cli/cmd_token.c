#include <stdio.h>
#include <string.h>

#include "cli/commands.h"
#include "node/config/node/tokens_sodium.h"
#include "node/text/json_stream.h"

static const struct hr_help help = {
    .before = "usage: headroom token new ROLE NAME [OPTION...]\n"
              "\n"
              "Makes a random token for a client, and the line that admits it. The line goes into the nodes'\n"
              "auth.tokens_file; it holds only a digest, so the token cannot be shown again.\n"
              "\n"
              "ROLE is check (decisions, charges and leases), read (status and metrics) or admin (everything).\n",
    .after = "Exit status: 0 done, 2 wrong usage or a file that cannot be written.\n",
    .subcommands = "new",
};

/* An editor may have left the last line without its end. */
static bool lacks_newline(FILE *file)
{
    return fseek(file, -1, SEEK_END) == 0 && fgetc(file) != '\n';
}

static int append_line(const char *path, const char *line)
{
    FILE *file = fopen(path, "a+e");
    if (file == NULL) {
        return hr_cmd_fail_errno("cannot write the file", path);
    }
    const char *before = lacks_newline(file) ? "\n" : "";
    bool is_written = fseek(file, 0, SEEK_END) == 0 && fprintf(file, "%s%s\n", before, line) > 0;
    is_written = fclose(file) == 0 && is_written;
    return is_written ? HR_EXIT_DONE : hr_cmd_fail_errno("cannot write the file", path);
}

static void print(const struct hr_new_token *made, bool is_appended, bool is_json)
{
    if (is_json) {
        struct hr_json json = hr_json_stream(stdout);
        hr_json_begin_object(&json);
        hr_json_string(&json, "token", made->token);
        hr_json_string(&json, "line", made->line);
        hr_json_end_object(&json);
        hr_json_end_line(&json);
    } else if (is_appended) {
        (void)puts(made->token);
    } else {
        (void)printf("token, for the client:\n%s\n\nline, for the tokens file:\n%s\n", made->token, made->line);
    }
}

int hr_cmd_token(int argc, char **argv)
{
    const char *path = NULL;
    bool is_json = false;
    const struct hr_option options[] = {
        {"append", "FILE", "append the line to FILE, and print only the token", .text = &path},
        {"json", NULL, "print both as JSON", .flag = &is_json},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count != 3 || strcmp(operands.at[0], "new") != 0) {
        return hr_cmd_usage("expected new, a role (check, read or admin) and a name");
    }
    struct hr_new_token made;
    struct hr_problem problem;
    if (!hr_token_new(hr_span_of(operands.at[1]), hr_span_of(operands.at[2]), &made, &problem)) {
        return hr_cmd_usage("%s", problem.what);
    }
    int status = path != NULL ? append_line(path, made.line) : HR_EXIT_DONE;
    if (status == HR_EXIT_DONE) {
        print(&made, path != NULL, is_json);
    }
    return status;
}
