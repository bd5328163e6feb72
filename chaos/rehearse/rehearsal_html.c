#include "chaos/rehearse/rehearsal.h"

static void put_count(uint64_t count, const char *what, FILE *out)
{
    (void)fprintf(out, "<div class=\"%s\">", count > 0 ? "bad" : "soft");
    hr_page_whole(count, out);
    (void)fprintf(out, " %s</div>", what);
}

static void put_cell(const struct hr_limit_comparison *cell, FILE *out)
{
    const struct hr_comparison total = hr_comparison_total(cell->phases);
    char percent[HR_PERCENT_TEXT_BYTES];
    if (cell->is_shadow) {
        (void)fputs("<td class=\"n soft\">shadow</td>", out);
        return;
    }
    (void)fputs("<td class=\"n\" style=\"white-space:nowrap;font-size:13px\">", out);
    if (cell->is_untested) {
        (void)fputs("<b>untested</b>", out);
    } else {
        hr_percent_text(total.wrongly_admitted, total.central_admitted, percent);
        (void)fprintf(out, "<div class=\"%s\">%s over</div>", total.wrongly_admitted > 0 ? "" : "soft", percent);
    }
    put_count(total.denied_under_85, "denied", out);
    if (total.unanswered > 0) {
        put_count(total.unanswered, "unanswered", out);
    }
    (void)fputs("</td>", out);
}

static void put_table(const struct hr_rehearsal *rehearsal, FILE *out)
{
    (void)fputs(
        "<h2>What your customers get</h2><div class=\"card scroll\"><table id=\"rehearsal\"><thead><tr><th>Limit</th>",
        out);
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        const struct hr_scenario *scenario = &rehearsal->columns[i].run->scenario;
        (void)fprintf(out, "<th class=\"n\" title=\"%s\">%s</th>", scenario->about, scenario->name);
    }
    (void)fputs("</tr></thead><tbody>", out);
    for (uint32_t row = 0; row < rehearsal->limits->limit_count; row++) {
        (void)fprintf(out, "<tr><td><code>%s</code></td>", hr_rehearsal_cell(rehearsal->columns, row)->name);
        for (uint32_t i = 0; i < rehearsal->column_count; i++) {
            put_cell(hr_rehearsal_cell(&rehearsal->columns[i], row), out);
        }
        (void)fputs("</tr>", out);
    }
    hr_page_table_end(out);
    (void)fputs("<p class=\"soft\">" HR_REHEARSAL_LEGEND "</p>", out);
}

static void put_advice(const struct hr_rehearsal *rehearsal, FILE *out)
{
    struct hr_advice advice[HR_ADVICE_MAX];
    for (uint32_t i = 0, count = hr_rehearsal_advise(rehearsal, advice); i < count; i++) {
        const struct hr_tradeoff *remedy = advice[i].remedy;
        (void)fprintf(out, "%s<div class=\"card\"><h3>%s</h3>", i == 0 ? "<h2>The worst cells</h2>" : "",
                      advice[i].finding);
        if (remedy->setting != NULL) {
            (void)fprintf(out, "<p>To lower that, set <code>%s</code>.</p><p class=\"soft\">The price: %s.</p></div>",
                          remedy->setting, remedy->price);
        } else {
            (void)fprintf(out, "<p class=\"soft\">%s.</p></div>", remedy->price);
        }
    }
}

static void put_notes(const struct hr_notes *notes, FILE *out)
{
    if (notes->count == 0) {
        return;
    }
    (void)fputs("<h2>Notes</h2><ul class=\"card\" style=\"padding-left:36px\">", out);
    for (uint32_t i = 0; i < notes->count; i++) {
        (void)fputs("<li>", out);
        hr_page_text(hr_span_of(notes->texts[i]), out);
        (void)fputs("</li>", out);
    }
    (void)fputs("</ul>", out);
}

static void put_run(const struct hr_run *run, FILE *out)
{
    bool has_held = hr_run_has_held(run);
    (void)fprintf(out, "<details%s><summary><b class=\"%s\">%s</b>: %s</summary><p>", has_held ? "" : " open",
                  has_held ? "" : "bad", run->scenario.name, run->scenario.about);
    hr_run_print_load(run, out);
    (void)fputs("</p>", out);
    hr_run_print_html_sections(run, out);
    (void)fputs("</details>", out);
}

void hr_rehearsal_print_html(const void *of, FILE *out)
{
    const struct hr_rehearsal *rehearsal = of;
    hr_page_begin("Rehearsal", out);
    hr_rehearsal_print_shape(rehearsal, out);
    (void)fputs("<br>Real processes, ", out);
    hr_page_time((hr_ns)rehearsal->lasts_ns, out);
    (void)fputs(" for each fault, limits: ", out);
    hr_page_text(hr_span_of(rehearsal->copy.limits), out);
    const struct hr_caveats caveats = hr_rehearsal_caveats(rehearsal);
    hr_page_badge(hr_rehearsal_has_held(rehearsal), "Guarantees held", hr_rehearsal_untested(rehearsal), caveats.text,
                  out);
    put_table(rehearsal, out);
    put_advice(rehearsal, out);
    put_notes(&rehearsal->notes, out);
    (void)fputs("<h2>Each fault</h2>", out);
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        put_run(rehearsal->columns[i].run, out);
    }
    hr_page_end(out);
}
