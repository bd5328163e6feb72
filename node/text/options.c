#include "node/text/options.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "limiter/policy/amount_text.h"
#include "node/text/suggestion.h"

#define ROWS_MAX 40
#define HELP_COLUMNS 100
#define FIRST_CODE 256 /* getopt_long returns this plus the row's index, which no short option can equal */

/* All options of one command. */
struct parser {
    uint32_t count;
    const struct hr_option *rows[ROWS_MAX];
    bool is_given[ROWS_MAX];
    bool ends_section[ROWS_MAX];
    bool is_brief[ROWS_MAX];
    struct option getopt_rows[ROWS_MAX + 1];
};

static void add_table(struct parser *parser, const struct hr_option *table)
{
    bool has_heading = false, is_brief = false;
    for (const struct hr_option *row = table; row != NULL && row->name != NULL; row++) {
        if (row->help != NULL) {
            hr_assert(parser->count < ROWS_MAX);
            uint32_t i = parser->count++;
            parser->rows[i] = row;
            parser->getopt_rows[i] = (struct option){row->name, row->value != NULL ? required_argument : no_argument,
                                                     NULL, FIRST_CODE + (int)i};
            is_brief |= row->is_brief;
            parser->is_brief[i] = is_brief;
            has_heading |= row->heading != NULL;
            parser->ends_section[i] = has_heading && row[1].name == NULL;
        }
    }
}

/* Help */

/* The length of "  --NAME VALUE  ". */
static int label_width(const struct hr_option *row)
{
    return (int)(strlen(row->name) + (row->value != NULL ? 1 + strlen(row->value) : 0) + 6);
}

/* Starts at column `indent`, and breaks lines between words and at each newline in the text. */
static void print_wrapped(const char *text, int indent)
{
    for (int column = indent;;) {
        int bytes = (int)strcspn(text, " \n");
        column += printf("%.*s", bytes, text);
        if (text[bytes] == '\0') {
            break;
        }
        bool is_newline = text[bytes] == '\n';
        text += bytes + 1;
        if (is_newline || column + 1 + (int)strcspn(text, " \n") > HELP_COLUMNS) {
            column = printf("\n%*s", indent, "") - 1;
        } else {
            column += printf(" ");
        }
    }
    (void)putchar('\n');
}

static void print_brief(const struct parser *parser)
{
    for (uint32_t i = 0; i < parser->count; i++) {
        if (parser->rows[i]->is_brief) {
            (void)printf("\n%s\n ", parser->rows[i]->heading);
        }
        if (parser->is_brief[i]) {
            (void)printf(" --%s%s", parser->rows[i]->name, parser->ends_section[i] ? "\n" : "");
        }
    }
}

static int print_help(const struct parser *parser, const struct hr_help *help)
{
    int indent = 0;
    for (uint32_t i = 0; i < parser->count; i++) {
        if (!parser->is_brief[i] && label_width(parser->rows[i]) > indent) {
            indent = label_width(parser->rows[i]);
        }
    }
    (void)printf("%s\n", help->before);
    for (uint32_t i = 0; i < parser->count; i++) {
        const struct hr_option *row = parser->rows[i];
        if (row->help[0] == '\0' || parser->is_brief[i]) {
            continue;
        }
        if (row->heading != NULL) {
            (void)printf("\n%s\n", row->heading);
        }
        (void)printf("  --%s %-*s", row->name, indent - 5 - (int)strlen(row->name),
                     row->value != NULL ? row->value : "");
        print_wrapped(row->help, indent);
        (void)fputs(parser->ends_section[i] ? "\n" : "", stdout);
    }
    print_brief(parser);
    if (help->after != NULL) {
        (void)printf("\n%s", help->after);
    }
    return HR_EXIT_DONE;
}

/* Parsing */

bool hr_option_number(const char *text, uint64_t min, uint64_t max, uint64_t *ret_number)
{
    char *end = NULL;
    errno = 0;
    unsigned long long number = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end != '\0' || errno != 0 || number < min || number > max) {
        return false;
    }
    *ret_number = number;
    return true;
}

/* Returns an exit status. */
static int store(const struct hr_option *row, const char *text)
{
    bool is_valid = true;
    if (row->flag != NULL) {
        *row->flag = true;
    } else if (row->choice != NULL) {
        *row->choice = row->chosen;
    } else if (row->text != NULL) {
        if (strlen(text) < row->min) {
            return hr_cmd_usage("the value of --%s is empty", row->name);
        }
        *row->text = text;
    } else if (row->number != NULL) {
        if (!hr_option_number(text, row->min, row->max, row->number)) {
            return hr_cmd_usage("--%s must be a whole number from %" PRIu64 " to %" PRIu64, row->name, row->min,
                                row->max);
        }
    } else if (row->period != NULL) {
        is_valid = hr_period_parse(hr_span_of(text), row->period) == HR_OK && *row->period >= row->min;
    } else {
        is_valid = row->parse(text, row->to);
    }
    if (row->given != NULL) {
        *row->given = row->name;
    }
    return is_valid ? HR_EXIT_DONE : hr_cmd_usage("--%s must %s", row->name, row->must);
}

/* Reports an argument that getopt_long rejected with `code`. */
static int reject(const struct parser *parser, int code, const char *argument)
{
    if (code == ':') {
        return hr_cmd_usage("option %s needs a value", argument);
    }
    if (optopt >= FIRST_CODE) {
        return hr_cmd_usage("option %s takes no value", argument);
    }
    if (optopt != 0) {
        return hr_cmd_usage("unknown option -%c", optopt);
    }
    const char *name = argument + strspn(argument, "-");
    struct hr_suggestion suggestion = {.typed = {name, strcspn(name, "=")}, .prefix = "--"};
    for (uint32_t i = 0; i < parser->count; i++) {
        hr_suggestion_offer(&suggestion, hr_span_of(parser->rows[i]->name));
    }
    return hr_cmd_usage("unknown option %s%s", argument, suggestion.text);
}

/* Exits if `word` is "help" or a mistyped subcommand. The command itself reports any other word. */
static void check_subcommand(const struct parser *parser, const struct hr_help *help, const char *word)
{
    struct hr_suggestion suggestion = {.typed = hr_span_of(word)};
    if (strcmp(word, "help") == 0) {
        exit(hr_cmd_end(print_help(parser, help)));
    }
    for (const char *at = help->subcommands; *at != '\0'; at += strspn(at, " ")) {
        const struct hr_span known = {at, strcspn(at, " ")};
        if (hr_span_equal(known, suggestion.typed)) {
            return;
        }
        hr_suggestion_offer(&suggestion, known);
        at += known.bytes;
    }
    if (suggestion.text[0] != '\0') {
        exit(hr_cmd_end(hr_cmd_usage("unknown subcommand %s%s", word, suggestion.text)));
    }
}

struct hr_operands hr_options_parse(int argc, char **argv, const struct hr_help *help, const struct hr_option *own,
                                    const struct hr_option *shared)
{
    bool wants_help = false, wants_version = false;
    const struct hr_option standard[] = {
        {"help", NULL, "print this help", .flag = &wants_help},
        {"version", NULL, "print the version", .flag = &wants_version},
        {0},
    };
    struct parser parser = {0};
    add_table(&parser, own);
    add_table(&parser, shared);
    add_table(&parser, standard);
    /* The ":" silences getopt's own messages. */
    for (int code; (code = getopt_long(argc, argv, ":h", parser.getopt_rows, NULL)) != -1;) {
        if (code < FIRST_CODE) {
            exit(hr_cmd_end(code == 'h' ? print_help(&parser, help) : reject(&parser, code, argv[optind - 1])));
        }
        parser.is_given[code - FIRST_CODE] = true;
        int status = store(parser.rows[code - FIRST_CODE], optarg);
        if (status != HR_EXIT_DONE) {
            exit(hr_cmd_end(status));
        }
        if (wants_help || wants_version) {
            exit(hr_cmd_end(wants_help ? print_help(&parser, help) : hr_cmd_version()));
        }
    }
    for (uint32_t i = 0; i < parser.count; i++) {
        if (parser.rows[i]->is_required && !parser.is_given[i]) {
            exit(hr_cmd_end(hr_cmd_usage("--%s %s is missing", parser.rows[i]->name, parser.rows[i]->value)));
        }
    }
    if (help->subcommands != NULL && optind < argc) {
        check_subcommand(&parser, help, argv[optind]);
    }
    return (struct hr_operands){argv + optind, optind < argc ? (uint32_t)(argc - optind) : 0};
}
