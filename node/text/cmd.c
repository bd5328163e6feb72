#include "node/text/cmd.h"

#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "node/text/suggestion.h"

/* For error lines. Each is set once. */
static const char *program_name = "headroom";
static const char *command_name = "";

int hr_cmd_fail(const struct hr_problem *problem)
{
    (void)fflush(stdout); /* what was answered before comes first; whether it could be written, main asks at the end */
    if (problem->where[0] == '\0') {
        (void)fprintf(stderr, "%s: %s\n", program_name, problem->what);
    } else {
        (void)fprintf(stderr, "%s: %s (%s)\n", program_name, problem->what, problem->where);
    }
    return HR_EXIT_INVALID;
}

int hr_cmd_fail_errno(const char *what, const char *where)
{
    struct hr_problem problem;
    (void)hr_problem_errno(&problem, where, what);
    return hr_cmd_fail(&problem);
}

int hr_cmd_usage(const char *format, ...)
{
    struct hr_problem problem;
    char what[sizeof(problem.what)];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof(what), format, args); /* a cut line is still a line */
    va_end(args);
    hr_problem_what(&problem, "%s", what);
    hr_problem_where(&problem, "see %s %s%s--help", program_name, command_name, command_name[0] == '\0' ? "" : " ");
    return hr_cmd_fail(&problem);
}

int hr_cmd_version(void)
{
    (void)printf("%s " HEADROOM_VERSION "\n", program_name);
    return HR_EXIT_DONE;
}

static int print_help(const struct hr_program *program)
{
    (void)printf("usage: %s COMMAND %s\n\n", program->name, program->arguments);
    for (size_t i = 0; i < program->command_count; i++) {
        if (program->commands[i].summary != NULL) {
            (void)printf("  %-8s %s\n", program->commands[i].name, program->commands[i].summary);
        }
    }
    (void)printf("\n  --help     print this help; also -h and help. For one command: %s help COMMAND\n"
                 "  --version  print the version; also version\n\n"
                 "Exit status: %s\n",
                 program->name, program->exits);
    return HR_EXIT_DONE;
}

static bool is_help(const char *word)
{
    return strcmp(word, "help") == 0 || strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

static bool is_version(const char *word)
{
    return strcmp(word, "version") == 0 || strcmp(word, "--version") == 0;
}

static int run_command(const struct hr_program *program, int argc, char **argv)
{
    const char *name = argv[0];
    struct hr_suggestion suggestion = {.typed = hr_span_of(name + strspn(name, "-"))};
    for (size_t i = 0; i < program->command_count; i++) {
        if (strcmp(name, program->commands[i].name) == 0) {
            command_name = name;
            return program->commands[i].run(argc, argv);
        }
        if (name[0] != '-') {
            hr_suggestion_offer(&suggestion, hr_span_of(program->commands[i].name));
        }
    }
    hr_suggestion_offer(&suggestion, HR_SPAN("help"));
    hr_suggestion_offer(&suggestion, HR_SPAN("version"));
    if (name[0] == '-' && suggestion.text[0] == '\0' && argc > 1) {
        return hr_cmd_usage("the command goes first, before options such as %s", name);
    }
    return hr_cmd_usage("unknown %s %s%s", name[0] == '-' ? "option" : "command", name, suggestion.text);
}

static int run(const struct hr_program *program, int argc, char **argv)
{
    if (argc < 2) {
        return hr_cmd_usage("no command was given");
    }
    if (is_version(argv[1])) {
        return hr_cmd_version();
    }
    if (!is_help(argv[1])) {
        return run_command(program, argc - 1, argv + 1);
    }
    if (argc == 2 || argv[2][0] == '-' || is_help(argv[2]) || is_version(argv[2])) {
        return print_help(program);
    }
    char option[] = "--help";
    return run_command(program, 2, (char *[]){argv[2], option, NULL});
}

void hr_cmd_begin(const char *program)
{
    program_name = program;
    (void)signal(SIGPIPE, SIG_IGN);
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) == -1) {
            /* The lowest that is free is this one. It is not to be used, so it is opened the wrong way round. */
            (void)open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        }
    }
}

int hr_cmd_end(int status)
{
    if (fflush(stdout) != 0 || ferror(stdout)) {
        const struct hr_problem problem = {"cannot write the output", "standard output"};
        return hr_cmd_fail(&problem);
    }
    return status;
}

int hr_program_run(const struct hr_program *program, int argc, char **argv)
{
    hr_cmd_begin(program->name);
    return hr_cmd_end(run(program, argc, argv));
}
