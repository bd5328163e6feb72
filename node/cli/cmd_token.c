#include <stdio.h>
#include <string.h>

#include "node/cli/cmd.h"
#include "node/config/node/tokens_sodium.h"

static const char help[] =
    "usage: headroom token new ROLE NAME [OPTION...]\n"
    "\n"
    "Makes a random token for a client, and the line that admits it. The line goes into the nodes'\n"
    "auth.tokens_file; it holds only a digest, so the token cannot be shown again.\n"
    "\n"
    "ROLE is check (decisions, charges and leases), read (status and metrics) or admin (everything).\n"
    "\n"
    "  --append FILE     append the line to FILE, and print only the token\n"
    "  --json            print both as JSON\n"
    "  --help            print this help\n"
    "  --version         print the version\n"
    "\n"
    "Exit status: 0 done, 2 wrong usage or a file that cannot be written.\n";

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
        (void)printf("{\"token\":\"%s\",\"line\":\"%s\"}\n", made->token, made->line);
    } else if (is_appended) {
        (void)puts(made->token);
    } else {
        (void)printf("token, for the client:\n%s\n\nline, for the tokens file:\n%s\n", made->token, made->line);
    }
}

int hr_cmd_token(int argc, char **argv)
{
    enum { APPEND = HR_OPTION_OWN, JSON };
    static const struct option options[] = {
        {"append", required_argument, NULL, APPEND}, {"json", no_argument, NULL, JSON}, HR_OPTIONS_COMMON};
    const char *path = NULL;
    bool is_json = false;
    int option = 0, status = HR_EXIT_DONE;
    while ((option = hr_cmd_option(argc, argv, options, help, &status)) != HR_OPTION_END) {
        if (option == HR_OPTION_EXIT) {
            return status;
        }
        path = option == APPEND ? optarg : path;
        is_json |= option == JSON;
    }
    if (argc - optind != 3 || strcmp(argv[optind], "new") != 0) {
        return hr_cmd_usage(argv[0], "expected new, a role (check, read or admin) and a name");
    }
    struct hr_new_token made;
    struct hr_problem problem;
    if (!hr_token_new(hr_span_of(argv[optind + 1]), hr_span_of(argv[optind + 2]), &made, &problem)) {
        return hr_cmd_usage(argv[0], "%s", problem.what);
    }
    status = path != NULL ? append_line(path, made.line) : HR_EXIT_DONE;
    if (status == HR_EXIT_DONE) {
        print(&made, path != NULL, is_json);
    }
    return status;
}
