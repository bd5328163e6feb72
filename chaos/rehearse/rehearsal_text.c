#include <inttypes.h>

#include "base/minmax.h"
#include "chaos/rehearse/rehearsal.h"

#define CELL_WIDTH 11

/* The lines of a limit's row. */
enum line { OVER, DENIED, UNANSWERED, LINE_COUNT };
static const char *const labels[LINE_COUNT] = {"over", "denied", "unanswered"};

void hr_rehearsal_print_shape(const struct hr_rehearsal *rehearsal, FILE *out)
{
    const struct hr_copy *copy = &rehearsal->copy;
    for (uint32_t i = 0; i < copy->region_count; i++) {
        (void)fprintf(out, "%s%s (%u node%s, weight %u)", i > 0 ? ", " : "", copy->regions[i].name, copy->sizes[i],
                      copy->sizes[i] == 1 ? "" : "s", copy->regions[i].weight);
    }
}

static void print_cell(const struct hr_limit_comparison *cell, enum line line, FILE *out)
{
    const struct hr_comparison total = hr_comparison_total(cell->phases);
    char percent[HR_PERCENT_TEXT_BYTES];
    hr_percent_text(total.wrongly_admitted, total.central_admitted, percent);
    if (cell->is_shadow) {
        (void)fprintf(out, " %*s", CELL_WIDTH, line == OVER ? "shadow" : "-");
    } else if (line == OVER) {
        (void)fprintf(out, " %*s", CELL_WIDTH, cell->is_untested ? "untested" : percent);
    } else {
        (void)fprintf(out, " %*" PRIu64, CELL_WIDTH, line == DENIED ? total.denied_under_85 : total.unanswered);
    }
}

static void print_table(const struct hr_rehearsal *rehearsal, FILE *out)
{
    int width = (int)sizeof("limit");
    for (uint32_t row = 0; row < rehearsal->limits->limit_count; row++) {
        width = hr_max(width, (int)rehearsal->limits->limits[row].name.bytes);
    }
    (void)fprintf(out, "%-*s  %-10s", width, "limit", "");
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        (void)fprintf(out, " %*s", CELL_WIDTH, rehearsal->columns[i].run->scenario.name);
    }
    for (uint32_t row = 0; row < rehearsal->limits->limit_count; row++) {
        for (enum line line = OVER; line < LINE_COUNT; line++) {
            (void)fprintf(out, "\n%-*s  %-10s", width,
                          line == OVER ? hr_rehearsal_cell(rehearsal->columns, row)->name : "", labels[line]);
            for (uint32_t i = 0; i < rehearsal->column_count; i++) {
                print_cell(hr_rehearsal_cell(&rehearsal->columns[i], row), line, out);
            }
        }
    }
    (void)fputs("\n\n" HR_REHEARSAL_LEGEND "\n\n", out);
}

static void print_advice(const struct hr_rehearsal *rehearsal, FILE *out)
{
    struct hr_advice advice[HR_ADVICE_MAX];
    for (uint32_t i = 0, count = hr_rehearsal_advise(rehearsal, advice); i < count; i++) {
        const struct hr_tradeoff *remedy = advice[i].remedy;
        if (remedy->setting != NULL) {
            (void)fprintf(out, "%s\n  To lower that, set `%s`.\n  The price: %s.\n\n", advice[i].finding,
                          remedy->setting, remedy->price);
        } else {
            (void)fprintf(out, "%s\n  %s.\n\n", advice[i].finding, remedy->price);
        }
    }
}

static void print_violations(const struct hr_run *run, FILE *out)
{
    for (const struct hr_run_check *check = run->checks; check < run->checks + run->check_count; check++) {
        if (!check->is_held) {
            (void)fprintf(out, "%s violated the check %s (%s): %s\n  files and logs are in %s\n", run->scenario.name,
                          check->name, check->bound, check->example[0] != '\0' ? check->example : check->measured,
                          run->local.folder);
        }
    }
}

void hr_rehearsal_print(const struct hr_rehearsal *rehearsal, FILE *out)
{
    (void)fputs("\nregions: ", out);
    hr_rehearsal_print_shape(rehearsal, out);
    (void)fprintf(out, "\nlimits: %s\n\n", rehearsal->copy.limits);
    print_table(rehearsal, out);
    print_advice(rehearsal, out);
    for (uint32_t i = 0; i < rehearsal->notes.count; i++) {
        (void)fprintf(out, "note: %s\n", rehearsal->notes.texts[i]);
    }
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        print_violations(rehearsal->columns[i].run, out);
    }

    uint32_t untested = hr_rehearsal_untested(rehearsal);
    (void)fprintf(out, "verdict: %s", hr_rehearsal_has_held(rehearsal) ? "the guarantees held" : "VIOLATED");
    if (untested > 0) {
        (void)fprintf(out, "; %u limit%s left untested", untested, untested == 1 ? " was" : "s were");
    }
    const struct hr_caveats caveats = hr_rehearsal_caveats(rehearsal);
    (void)fprintf(out, "%s\n", caveats.text);
}
