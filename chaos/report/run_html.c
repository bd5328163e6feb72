#include "chaos/live/run.h"
#include "chaos/report/page.h"

static_assert(HR_LOCAL_REGIONS_MAX <= HR_SIM_REGIONS_MAX, "a chart tells all regions apart");
static_assert(HR_RUN_TITLE_BYTES <= sizeof((struct hr_page_fault){0}.title), "a fault's title fits");

/* The run, and its faults in the order of beginnings. */
struct page {
    const struct hr_run *run;
    uint32_t fault_count;
    struct hr_page_fault faults[HR_SCENARIO_STRIKES_MAX];
};

/* --- faults --- */

static enum hr_page_track track_of(enum hr_live_fault_kind deed)
{
    if (deed <= HR_LIVE_FAULT_LOSS) {
        return HR_PAGE_NETWORK;
    }
    if (hr_deed_is_of_clock(deed)) {
        return HR_PAGE_CLOCK;
    }
    return deed == HR_LIVE_FAULT_FILL || deed == HR_LIVE_FAULT_SLOW ? HR_PAGE_DISK : HR_PAGE_PROCESS;
}

/* When a strike was undone; those that are not last to the end. */
static hr_ns end_of(const struct hr_run *run, uint32_t strike)
{
    for (uint32_t i = 0; i < run->strike_count; i++) {
        if (run->strikes[i].is_over && run->strikes[i].strike == strike) {
            return run->strikes[i].at;
        }
    }
    return run->scenario.lasts;
}

/* Those that struck somebody. */
static void find_faults(struct page *page)
{
    const struct hr_run *run = page->run;
    const struct hr_local_plan *plan = &run->local.plan;
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_strike_plan *strike = &run->strikes[i];
        const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
        uint32_t node = run->struck[strike->strike].node;
        bool is_of_node = hr_deed_is_of_node(fault->deed);
        if (strike->is_over || strike->drifted_ms != 0 || (is_of_node && node >= plan->node_count)) {
            continue;
        }
        struct hr_page_fault *it = &page->faults[page->fault_count++];
        *it = (struct hr_page_fault){strike->at, end_of(run, strike->strike), track_of(fault->deed), ""};
        hr_run_strike_title(run, strike, it->title);
    }
}

static struct hr_page_fault fault_at(const void *of, uint32_t index)
{
    const struct page *page = of;
    return page->faults[index];
}

/* --- the top of the page --- */

static void put_head(const struct page *page, FILE *out)
{
    const struct hr_run *run = page->run;
    char held[32];
    (void)snprintf(held, sizeof(held), "%u check%s held", run->check_count, run->check_count == 1 ? "" : "s");
    hr_page_begin(run->scenario.name, out);
    hr_page_text(hr_span_of(run->scenario.about), out);
    (void)fprintf(out, "<br>%u region%s of %u node%s, real processes, for ", run->local.plan.region_count,
                  run->local.plan.region_count == 1 ? "" : "s", run->local.plan.nodes_each,
                  run->local.plan.nodes_each == 1 ? "" : "s");
    hr_page_time(run->scenario.lasts, out);
    (void)fputs(", limits: ", out);
    hr_page_text(hr_span_of(run->limits_path != NULL ? run->limits_path : "the scenario's"), out);
    (void)fputs("<br>", out);
    hr_run_print_load(run, out);
    const struct hr_caveats caveats = hr_run_caveats(run);
    hr_page_badge(hr_run_has_held(run), held, hr_comparisons_untested(&run->central.results), caveats.text, out);
}

static void put_figures(const struct page *page, FILE *out)
{
    const struct hr_run_slot sum = hr_run_total(page->run);
    hr_page_figures_begin(out);
    hr_page_figure(sum.offered, "requests", out);
    hr_page_figure(sum.admitted, "admitted", out);
    hr_page_figure(sum.denied, "denied", out);
    hr_page_figure(hr_run_unanswered(&sum), "without an answer", out);
    hr_page_figure(page->fault_count, "faults", out);
    hr_page_figures_end(out);
}

static void put_checks(const struct hr_run *run, FILE *out)
{
    static const char *const columns[] = {"Check", "Verdict", "Bound", "Measured"};
    (void)fputs("<h2>Checks</h2>", out);
    hr_page_table("checks", columns, sizeof(columns) / sizeof(columns[0]), out);
    for (uint32_t i = 0; i < run->check_count; i++) {
        const struct hr_run_check *check = &run->checks[i];
        (void)fprintf(out, "<tr><td><code>%s</code></td><td class=\"%s\">%s</td><td>%s</td><td>%s", check->name,
                      check->is_held ? "good" : "bad", check->is_held ? "held" : "violated", check->bound,
                      check->measured);
        (void)fputs(check->example[0] != '\0' ? "<br>" : "", out);
        hr_page_text(hr_span_of(check->example), out);
        (void)fputs("</td></tr>", out);
    }
    hr_page_table_end(out);
}

static void put_comparison(const struct page *page, FILE *out)
{
    const struct hr_run *run = page->run;
    struct hr_findings findings;
    struct hr_page_axis axis = {.timing = run->central.results.timing,
                                .phases = hr_run_phase_names,
                                .region_count = run->local.plan.region_count,
                                .fault_count = page->fault_count,
                                .fault_at = fault_at,
                                .of = page};
    for (uint32_t i = 0; i < axis.region_count; i++) {
        axis.regions[i] = run->local.plan.regions[i];
    }
    hr_run_find(run, &findings);
    hr_findings_print_html(&findings, out);
    hr_findings_print_charts(&findings, run->limits, false, &axis, out);
}

/* --- the rest --- */

static void put_phase(const struct hr_run *run, const struct hr_run_phase *phase, FILE *out)
{
    uint64_t all[4] = {0};
    for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
        const struct hr_run_slot *slot = &phase->regions[region];
        const uint64_t numbers[4] = {slot->offered, slot->admitted, slot->denied, hr_run_unanswered(slot)};
        (void)fprintf(out, "<tr><td>%s</td><td>%s</td>", phase->name, run->local.plan.regions[region]);
        hr_page_numbers(numbers, 4, out);
        (void)fputs(hr_run_has_cap(run) ? "<td></td><td></td></tr>" : "</tr>", out);
        for (uint32_t i = 0; i < 4; i++) {
            all[i] += numbers[i];
        }
    }
    const uint64_t cap[2] = {phase->bound, phase->admitted > phase->bound ? phase->admitted - phase->bound : 0};
    (void)fprintf(out, "<tr><td>%s</td><td><b>all</b></td>", phase->name);
    hr_page_numbers(all, 4, out);
    hr_page_numbers(cap, hr_run_has_cap(run) ? 2 : 0, out);
    (void)fputs("</tr>", out);
}

static void put_phases(const struct hr_run *run, FILE *out)
{
    static const char *const columns[] = {"Phase",   "Region",     ">Offered", ">Admitted",
                                          ">Denied", ">No answer", ">Cap",     ">Overshoot"};
    const char *names[HR_PHASE_COUNT];
    struct hr_histogram latency[HR_PHASE_COUNT];
    (void)fputs("<h2>By phase and region</h2>", out);
    hr_page_table("phases", columns, hr_run_has_cap(run) ? 8 : 6, out);
    for (uint32_t i = 0; i < run->phase_count; i++) {
        names[i] = run->phases[i].name;
        latency[i] = *run->phases[i].latency;
        put_phase(run, &run->phases[i], out);
    }
    hr_page_table_end(out);
    (void)fputs("<p>An answer counts as admitted or denied in the phase in which it arrived.</p>", out);
    hr_page_latency(names, latency, run->phase_count, out);
}

static void put_tenths(hr_ns time, FILE *out)
{
    (void)fprintf(out, "<td class=\"n\">%lld.%lld s</td>", (long long)(time / HR_NS_PER_S),
                  (long long)(time % HR_NS_PER_S / (HR_NS_PER_S / 10)));
}

static void put_faults(const struct page *page, FILE *out)
{
    static const char *const columns[] = {"Fault", ">From", ">Until"};
    (void)fputs("<h2>Faults</h2>", out);
    hr_page_table("faults", columns, sizeof(columns) / sizeof(columns[0]), out);
    for (uint32_t i = 0; i < page->fault_count; i++) {
        (void)fprintf(out, "<tr><td><code>%s</code></td>", page->faults[i].title);
        put_tenths(page->faults[i].from, out);
        put_tenths(page->faults[i].until, out);
        (void)fputs("</tr>", out);
    }
    hr_page_table_end(out);
}

void hr_run_print_html(const struct hr_run *run, FILE *out)
{
    static struct page page;
    page = (struct page){.run = run};
    find_faults(&page);
    put_head(&page, out);
    put_comparison(&page, out);
    put_figures(&page, out);
    put_checks(run, out);
    put_phases(run, out);
    put_faults(&page, out);
    (void)fputs("<h2>Reproduce</h2><pre id=\"command\">", out);
    hr_page_text(hr_span_of(run->command), out);
    (void)fputs("</pre>", out);
    hr_page_end(out);
}

void hr_run_print_html_sections(const struct hr_run *run, FILE *out)
{
    static struct page page;
    page = (struct page){.run = run};
    find_faults(&page);
    put_checks(run, out);
    put_comparison(&page, out);
}
