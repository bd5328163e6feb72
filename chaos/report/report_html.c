#include <inttypes.h>

#include "chaos/report/page.h"
#include "chaos/report/sim_text.h"

static void put_string(const char *text, FILE *out)
{
    hr_page_text(hr_span_of(text), out);
}

/* --- the top of the page --- */

static void put_head(const struct hr_sim_told *told, FILE *out)
{
    const struct hr_sim_options *options = told->options;
    bool has_held = told->outcome->first == HR_CHECK_COUNT;
    uint32_t checked = 0;
    char title[32], held[64];
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        checked += told->outcome->verdicts[check].checked > 0;
    }
    (void)snprintf(held, sizeof(held), "%u invariants held, %u not checked", checked, HR_CHECK_COUNT - checked);
    (void)snprintf(title, sizeof(title), "Seed %" PRIu64, options->seed);
    hr_page_begin(title, out);
    (void)fprintf(out, "%u region%s of %u node%s for ", options->shape.regions, options->shape.regions == 1 ? "" : "s",
                  options->shape.nodes, options->shape.nodes == 1 ? "" : "s");
    hr_page_time(options->lasts_ns, out);
    (void)fputs(", limits: ", out);
    put_string(told->limits_name, out);
    (void)fprintf(out, "<br>Load: %s", hr_sim_load_name(options));
    const struct hr_caveats caveats = hr_sim_caveats(told);
    hr_page_badge(has_held, held, hr_comparisons_untested(&told->outcome->central), caveats.text, out);
}

static void put_figures(const struct hr_sim_told *told, FILE *out)
{
    const struct hr_sim_counts *counts = &told->outcome->counts;
    hr_page_figures_begin(out);
    hr_page_figure(counts->asked, "requests", out);
    hr_page_figure(counts->admitted, "admitted", out);
    hr_page_figure(counts->denied, "denied", out);
    hr_page_figure(counts->refused, "refused with an error", out);
    hr_page_figure(counts->lost, "unanswered", out);
    hr_page_figure(counts->crashes, "crashes", out);
    hr_page_figure(told->schedule->count, "faults", out);
    hr_page_figures_end(out);
}

static void put_verdict(enum hr_check check, const struct hr_verdict *verdict, FILE *out)
{
    const char *word = verdict->violated > 0 ? "violated" : verdict->checked > 0 ? "held" : "unchecked";
    const char *colour = verdict->violated > 0 ? "bad" : verdict->checked > 0 ? "good" : "soft";
    (void)fprintf(out, "<tr><td><code>%s</code></td><td class=\"%s\">%s</td><td class=\"n\">",
                  hr_check_forms[check].name, colour, word);
    hr_page_whole(verdict->checked, out);
    (void)fprintf(out, "</td><td>%s", hr_check_forms[check].text);
    if (verdict->violated > 0) {
        (void)fputs("<br><span class=\"bad\">", out);
        hr_page_whole(verdict->violated, out);
        (void)fputs(" times, first after ", out);
        hr_page_time(verdict->first_at, out);
        (void)fputs(": ", out);
        put_string(verdict->first, out);
        (void)fputs("</span>", out);
    }
    (void)fputs("</td></tr>", out);
}

static void put_verdicts(const struct hr_sim_outcome *outcome, FILE *out)
{
    static const char *const columns[] = {"Invariant", "Verdict", ">Checks", "What must hold"};
    (void)fputs("<h2>Invariants</h2>", out);
    hr_page_table("invariants", columns, sizeof(columns) / sizeof(columns[0]), out);
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        put_verdict(check, &outcome->verdicts[check], out);
    }
    hr_page_table_end(out);
}

/* --- charts --- */

static enum hr_page_track track_of(enum hr_sim_fault_kind strike)
{
    if (strike <= HR_STRIKE_SLOW || strike >= HR_STRIKE_REBOOT) {
        return HR_PAGE_PROCESS;
    }
    if (strike <= HR_STRIKE_DRIFT) {
        return HR_PAGE_CLOCK;
    }
    return hr_strike_is_of_links(strike) ? HR_PAGE_NETWORK : HR_PAGE_DISK;
}

static struct hr_page_fault fault_at(const void *of, uint32_t index)
{
    const struct hr_sim_told *told = of;
    const struct hr_striking *striking = &told->schedule->all[index];
    const struct hr_strike_form *form = &hr_strike_forms[striking->strike];
    struct hr_page_fault fault = {striking->from, striking->until, track_of(striking->strike), ""};
    char places[2][HR_SIM_PLACE_BYTES_MAX] = {"", ""};
    for (uint32_t i = 0; i < form->places; i++) {
        hr_sim_place_print(striking->places[i], told->options->shape, places[i]);
    }
    (void)snprintf(fault.title, sizeof(fault.title), "%s %s%s%s", form->name, places[0], form->places > 1 ? " " : "",
                   places[1]);
    return fault;
}

static void put_comparison(const struct hr_sim_told *told, FILE *out)
{
    const struct hr_sim_options *options = told->options;
    struct hr_findings findings;
    struct hr_page_axis axis = {.timing = told->outcome->central.timing,
                                .phases = hr_phase_names,
                                .region_count = options->shape.regions,
                                .fault_count = told->schedule->count,
                                .fault_at = fault_at,
                                .of = told};
    for (uint32_t i = 0; i < axis.region_count; i++) {
        axis.regions[i] = hr_sim_region_name(i);
    }
    hr_sim_find(told, &findings);
    hr_findings_print_html(&findings, out);
    hr_findings_print_charts(&findings, options->limits, options->shape.nodes == 1, &axis, out);
}

/* --- the rest --- */

static void put_faults(const struct hr_sim_told *told, FILE *out)
{
    static const char *const columns[] = {"Kind", ">Injected", "What it does"};
    (void)fputs("<h2>Faults</h2>", out);
    hr_page_table("faults", columns, sizeof(columns) / sizeof(columns[0]), out);
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        if (told->outcome->strikes[strike] > 0) {
            (void)fprintf(out, "<tr><td><code>%s</code></td><td class=\"n\">%" PRIu64 "</td><td>%s</td></tr>",
                          hr_strike_forms[strike].name, told->outcome->strikes[strike], hr_strike_forms[strike].text);
        }
    }
    hr_page_table_end(out);
    (void)fputs("<details><summary>The schedule, as text</summary><pre>", out);
    hr_schedule_print(told->schedule, told->options->shape, out);
    (void)fputs("</pre></details>", out);
}

void hr_sim_print_html(const struct hr_sim_told *told, FILE *out)
{
    put_head(told, out);
    put_comparison(told, out);
    put_figures(told, out);
    put_verdicts(told->outcome, out);
    hr_page_latency(hr_phase_names, told->outcome->latency, HR_PHASE_COUNT, out);
    put_faults(told, out);
    (void)fputs("<h2>Reproduce</h2><pre id=\"command\">", out);
    put_string(told->command, out);
    (void)fprintf(out,
                  "</pre><p class=\"soft\" style=\"margin-top:8px\">Trace <code>%016" PRIx64 "</code>: the same "
                  "options give the same trace on every machine.</p>",
                  told->outcome->trace);
    hr_page_end(out);
}
