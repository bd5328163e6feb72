#include <inttypes.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "node/text/value_text.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

#define INDENT 4U
#define OTHER_ROWS 6U /* the verdict, at most four after the problems, and the shell's prompt */

struct screen {
    uint32_t rows, columns;
    bool shows_runbooks;
};

/* Indented text that is wrapped between words. */
struct paragraph {
    FILE *out; /* NULL: only count the rows */
    size_t columns, column, rows;
};

static struct screen find_screen(void)
{
    struct winsize size = {0};
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_row == 0 || size.ws_col == 0) {
        return (struct screen){24, 80, true};
    }
    return (struct screen){size.ws_row, size.ws_col, true};
}

static void put(struct paragraph *paragraph, struct hr_span text)
{
    paragraph->column += text.bytes;
    if (paragraph->out != NULL) {
        hr_text_print(paragraph->out, text);
    }
}

static void end_line(struct paragraph *paragraph)
{
    paragraph->rows += (paragraph->column + paragraph->columns - 1) / paragraph->columns;
    paragraph->column = 0;
    if (paragraph->out != NULL) {
        (void)fputc('\n', paragraph->out);
    }
}

/* Also ends the line. */
static void put_words(struct paragraph *paragraph, struct hr_span text)
{
    for (size_t begin = 0, end = 0; begin < text.bytes; begin = ++end) {
        while (end < text.bytes && text.at[end] != ' ') {
            end++;
        }
        if (paragraph->column > INDENT && paragraph->column + 1 + end - begin > paragraph->columns) {
            end_line(paragraph);
        }
        put(paragraph, paragraph->column == 0 ? HR_SPAN("    ") : HR_SPAN(" "));
        put(paragraph, (struct hr_span){text.at + begin, end - begin});
    }
    if (paragraph->column > 0) {
        end_line(paragraph);
    }
}

/* Empty if the key is missing, as `runbook` is from older nodes. */
static struct hr_span text_of(struct hr_span map, const char *key)
{
    struct hr_span text;
    return hr_unpack_word(map, hr_span_of(key), &text) == HR_OK ? text : HR_SPAN("");
}

/* Returns its rows. `out` may be NULL. */
static size_t put_problem(FILE *out, struct screen screen, struct hr_span problem)
{
    struct paragraph paragraph = {.out = out, .columns = screen.columns};
    put(&paragraph, HR_SPAN("  - "));
    put(&paragraph, text_of(problem, "kind"));
    put(&paragraph, HR_SPAN(":"));
    put_words(&paragraph, text_of(problem, "what"));
    put_words(&paragraph, text_of(problem, "advice"));
    if (screen.shows_runbooks) {
        put_words(&paragraph, text_of(problem, "runbook"));
    }
    return paragraph.rows;
}

/* Puts the problems that fit, and always the first, which is the gravest. Returns how many are left out. */
static uint32_t put_problems(FILE *out, struct screen screen, struct hr_items problems)
{
    size_t rows = OTHER_ROWS;
    for (struct hr_span problem; hr_items_next(&problems, &problem);) {
        if (rows > OTHER_ROWS && rows + put_problem(NULL, screen, problem) > screen.rows) {
            return problems.left + 1;
        }
        rows += put_problem(out, screen, problem);
    }
    return 0;
}

enum hr_err hr_status_print_summary(struct hr_span result)
{
    struct hr_items problems, unused;
    const enum hr_err err = hr_items_begin(hr_pairs_find(result, HR_SPAN("problems")), &problems);
    if (err != HR_OK) {
        return err;
    }
    hr_text_print(stdout, text_of(result, "node"));
    (void)puts(problems.left == 0 ? " is healthy." : " needs attention:");

    struct screen screen = find_screen();
    screen.shows_runbooks = put_problems(NULL, screen, problems) == 0;
    const uint32_t left_out = put_problems(stdout, screen, problems);
    if (left_out > 0) {
        (void)printf("  - and %" PRIu32 " more\n", left_out);
    }

    (void)fputc('\n', stdout);
    if (hr_items_begin(hr_pairs_find(result, HR_SPAN("unused_limits")), &unused) == HR_OK && unused.left > 0) {
        (void)printf("note: %" PRIu32 " %s applied to no request.\n", unused.left,
                     unused.left == 1 ? "limit has" : "limits have");
    }
    (void)puts("Add --all for the details.");
    return HR_OK;
}
