#include "chaos/report/comparison.h"

#include <inttypes.h>
#include <string.h>

#include "base/minmax.h"
#include "base/u128.h"
#include "limiter/policy/placement.h"

#define LIST_BYTES_MAX 320 /* leaves room for the sentence before it */
#define CELL_BYTES HR_PERCENT_TEXT_BYTES
#define VERDICT_BYTES 224

/* --- gaps --- */

void hr_findings_append(char list[HR_NOTE_BYTES], const char *name)
{
    size_t used = strlen(list);
    if (used < 3 || strcmp(list + used - 3, "...") != 0) {
        (void)snprintf(list + used, HR_NOTE_BYTES - used, "%s%s", used > 0 ? ", " : "",
                       used + strlen(name) < LIST_BYTES_MAX - 8 ? name : "...");
    }
}

void hr_findings_add_limits(struct hr_findings *findings, const struct hr_limits_file *limits,
                            bool (*test)(const struct hr_limit_comparison *comparison, const struct hr_limit *limit),
                            const char *what)
{
    char names[HR_NOTE_BYTES] = "";
    for (uint32_t i = 0; i < findings->central->limit_count; i++) {
        if (test(&findings->central->limits[i], &limits->limits[i])) {
            hr_findings_append(names, findings->central->limits[i].name);
        }
    }
    if (names[0] != '\0') {
        hr_notes_add(&findings->gaps, "%s: %s", what, names);
    }
}

static bool is_unreached(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    return hr_comparison_total(comparison->phases).decided == 0 && !comparison->was_shadow && limit->mode != HR_SHADOW;
}

static bool is_shadow(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    return comparison->was_shadow || limit->mode == HR_SHADOW;
}

static bool is_never_exhausted(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    return hr_comparison_total(comparison->phases).decided > 0 && !comparison->was_exhausted &&
           limit->mode != HR_SHADOW;
}

/* The central limiter adds the region to such a limit's key, on which the canary depends. */
static bool has_other_canary(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)comparison;
    return limit->has_canary && limit->scope == HR_SCOPE_REGION && hr_placement_extends_key(limit);
}

static bool needs_reports(const struct hr_limits_file *limits)
{
    static const struct hr_status_set none;
    bool needs = limits->policy != NULL && limits->policy->signal_count > 0;
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        const struct hr_penalty *penalty = limits->limits[i].penalty;
        needs |= penalty != NULL && memcmp(&penalty->on_status, &none, sizeof(none)) != 0;
    }
    return needs;
}

void hr_findings_add_count(struct hr_findings *findings, uint64_t count, const char *what)
{
    if (count > 0) {
        hr_notes_add(&findings->gaps, "%s: %" PRIu64, what, count);
    }
}

void hr_findings_add_gaps(struct hr_findings *findings, const struct hr_limits_file *limits,
                          const struct hr_traffic *traffic, uint64_t unanswered)
{
    hr_findings_add_limits(findings, limits, is_unreached, "no request was decided by");
    hr_findings_add_limits(findings, limits, is_shadow, "in shadow, for all keys or some");
    hr_findings_add_limits(findings, limits, is_never_exhausted, "never exhausted, so no wrong admission could show");
    hr_findings_add_limits(findings, limits, has_other_canary, "the central limiter has other keys in the canary of");
    hr_findings_add_count(findings, unanswered, HR_FINDINGS_UNANSWERED);
    hr_findings_add_count(findings, findings->central->undecided, "requests that the central limiter could not decide");
    if (traffic != NULL) {
        hr_findings_add_count(findings, traffic->other_lines, "lines that were not sent, being peeks or no checks");
        hr_findings_add_count(findings, traffic->unsent_lines,
                              "checks that were not sent, being after the run's end or too many");
    }
    if (traffic != NULL && needs_reports(limits)) {
        hr_notes_add(&findings->gaps,
                     "no status is reported and no signal is set, so what depends on them is untested");
    }
}

/* --- a limit's verdict --- */

void hr_findings_print_untested(const struct hr_comparisons *central, FILE *out)
{
    char names[HR_NOTE_BYTES] = "";
    for (uint32_t i = 0; i < central->limit_count; i++) {
        if (central->limits[i].is_untested) {
            hr_findings_append(names, central->limits[i].name);
        }
    }
    if (names[0] != '\0') {
        (void)fprintf(out, ", but left untested: %s", names);
    }
}

struct hr_caveats hr_caveats_of(const char *unjudged_limits, uint64_t missed_faults)
{
    struct hr_caveats caveats = {""};
    if (unjudged_limits[0] != '\0') {
        (void)snprintf(caveats.text, sizeof(caveats.text), "; no bound was checked for: %s", unjudged_limits);
    }
    if (missed_faults > 0) {
        size_t used = strlen(caveats.text);
        (void)snprintf(caveats.text + used, sizeof(caveats.text) - used, "; faults not injected: %" PRIu64,
                       missed_faults);
    }
    return caveats;
}

void hr_percent_text(uint64_t part, uint64_t whole, char ret_text[HR_PERCENT_TEXT_BYTES])
{
    if (part == 0 || whole == 0) {
        (void)snprintf(ret_text, HR_PERCENT_TEXT_BYTES, "%s", part > 0 ? ">100 %" : "0 %");
        return;
    }
    uint64_t hundredths = hr_u128_saturate(hr_u128_div_ceil(hr_u128_mul(part, 10000), whole), UINT64_MAX);
    (void)snprintf(ret_text, HR_PERCENT_TEXT_BYTES, "%" PRIu64 ".%02" PRIu64 " %%", hundredths / 100, hundredths % 100);
}

/* Per cent of what the central limiter admits. Columns 0 to 2 are the
 * phases' wrong admissions, and 3 to 5 their wrong denials. Returns the count. */
static uint64_t write_cell(const struct hr_limit_comparison *limit, uint32_t column, char text[CELL_BYTES])
{
    const struct hr_comparison *phase = &limit->phases[column % HR_PHASE_COUNT];
    uint64_t wrong = column < HR_PHASE_COUNT ? phase->wrongly_admitted : phase->wrongly_denied;
    if (wrong == 0 && (phase->decided == 0 || limit->is_shadow)) {
        (void)snprintf(text, CELL_BYTES, "-");
    } else {
        hr_percent_text(wrong, phase->central_admitted, text);
    }
    return wrong;
}

/* These two return the colour of a page. */
static const char *write_decided(const struct hr_limit_comparison *limit, char text[VERDICT_BYTES])
{
    const struct hr_comparison total = hr_comparison_total(limit->phases);
    if (total.decided == 0 || limit->is_shadow) {
        (void)snprintf(text, VERDICT_BYTES, "not compared");
        return "soft";
    }
    const bool has_errors = total.wrongly_admitted + total.wrongly_denied + total.denied_under_85 > 0;
    if (!has_errors && limit->is_unshared) {
        (void)snprintf(text, VERDICT_BYTES, "not shared");
        return "soft";
    }
    if (!has_errors && limit->was_exhausted && limit->is_untested) {
        (void)snprintf(text, VERDICT_BYTES, "no wrong decision; not exhausted during the faults");
        return "soft";
    }
    if (!has_errors) {
        (void)snprintf(text, VERDICT_BYTES, "%s", limit->was_exhausted ? "exact" : "no wrong denial; never exhausted");
        return limit->was_exhausted ? "good" : "soft";
    }
    int used = snprintf(text, VERDICT_BYTES, "%s%" PRIu64 " wrongly admitted, %" PRIu64 " wrongly denied",
                        limit->is_unshared ? "not shared; " : "", total.wrongly_admitted, total.wrongly_denied);
    if (total.denied_under_85 > 0) {
        (void)snprintf(text + used, VERDICT_BYTES - (size_t)used, "; %" PRIu64 " denied under 85 %%",
                       total.denied_under_85);
    }
    return total.denied_under_85 > 0 ? "bad" : "";
}

static const char *write_verdict(const struct hr_limit_comparison *limit, char text[VERDICT_BYTES])
{
    const char *colour = write_decided(limit, text);
    uint64_t unanswered = hr_comparison_total(limit->phases).unanswered;
    if (unanswered == 0 || limit->is_shadow) {
        return colour;
    }
    size_t used = strlen(text);
    (void)snprintf(text + used, VERDICT_BYTES - used, "; %" PRIu64 " unanswered", unanswered);
    return strcmp(colour, "good") == 0 ? "" : colour;
}

/* Phases without a request are left out. */
static void print_totals(const struct hr_findings *findings,
                         void (*print)(const char *phase, const struct hr_comparison *row, FILE *out), FILE *out)
{
    const struct hr_comparison total = hr_comparison_total(findings->central->all);
    for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
        if (findings->central->all[phase].decided > 0) {
            print(findings->phases[phase], &findings->central->all[phase], out);
        }
    }
    print("total", &total, out);
}

/* --- text --- */

static void print_text_row(const char *phase, const struct hr_comparison *row, FILE *out)
{
    (void)fprintf(out, "  %-7s %9" PRIu64 " %9" PRIu64 " %15" PRIu64 " %17" PRIu64 " %15" PRIu64 " %18" PRIu64 "\n",
                  phase, row->decided, row->admitted, row->central_admitted, row->wrongly_admitted, row->wrongly_denied,
                  row->denied_under_85);
}

static void print_limits(const struct hr_findings *findings, FILE *out)
{
    const struct hr_comparisons *central = findings->central;
    char cell[CELL_BYTES], verdict[VERDICT_BYTES];
    int width = 5;
    for (uint32_t i = 0; i < central->limit_count; i++) {
        width = hr_max((int)strlen(central->limits[i].name), width);
    }
    (void)fprintf(out, "each limit, in per cent of what a central limiter admits:\n  %*s%29s%29s\n  %-*s", width, "",
                  "---- wrongly admitted ----", "----- wrongly denied -----", width, "limit");
    for (uint32_t column = 0; column < 2 * HR_PHASE_COUNT; column++) {
        (void)fprintf(out, " %*s", column % HR_PHASE_COUNT == 0 ? 10 : 8, findings->phases[column % HR_PHASE_COUNT]);
    }
    (void)fputs("   verdict\n", out);
    for (uint32_t i = 0; i < central->limit_count; i++) {
        (void)fprintf(out, "  %-*s", width, central->limits[i].name);
        for (uint32_t column = 0; column < 2 * HR_PHASE_COUNT; column++) {
            (void)write_cell(&central->limits[i], column, cell);
            (void)fprintf(out, " %*s", column % HR_PHASE_COUNT == 0 ? 10 : 8, cell);
        }
        (void)write_verdict(&central->limits[i], verdict);
        (void)fprintf(out, "   %s\n", verdict);
    }
}

void hr_findings_print(const struct hr_findings *findings, FILE *out)
{
    for (uint32_t i = 0; i < findings->gaps.count; i++) {
        (void)fprintf(out, "%s  - %s\n%s", i == 0 ? "not compared or not checked:\n" : "", findings->gaps.texts[i],
                      i + 1 == findings->gaps.count ? "\n" : "");
    }
    print_limits(findings, out);
    if (hr_comparison_total(findings->central->all).decided > 0) {
        (void)fputs(
            "\ncompared with a central limiter:\n"
            "  phase     decided  admitted  central admits  wrongly admitted  wrongly denied  denied under 85 %\n",
            out);
        print_totals(findings, print_text_row, out);
    }
}

/* --- HTML --- */

static void put_limit(const struct hr_limit_comparison *limit, FILE *out)
{
    char cell[CELL_BYTES], verdict[VERDICT_BYTES];
    (void)fputs("<tr><td><code>", out);
    hr_page_text(hr_span_of(limit->name), out);
    (void)fputs("</code></td>", out);
    for (uint32_t column = 0; column < 2 * HR_PHASE_COUNT; column++) {
        uint64_t wrong = write_cell(limit, column, cell);
        (void)fprintf(out, "<td class=\"n%s\" style=\"white-space:nowrap\" title=\"%" PRIu64 " of %" PRIu64 "\">",
                      wrong > 0 ? "" : " soft", wrong, limit->phases[column % HR_PHASE_COUNT].central_admitted);
        hr_page_text(hr_span_of(cell), out);
        (void)fputs("</td>", out);
    }
    const char *colour = write_verdict(limit, verdict);
    (void)fprintf(out, "<td class=\"%s\" style=\"padding-left:14px\">%s</td></tr>", colour, verdict);
}

void hr_findings_print_html(const struct hr_findings *findings, FILE *out)
{
    for (uint32_t i = 0; i < findings->gaps.count; i++) {
        (void)fputs(i == 0 ? "<h2>Not compared or not checked</h2><ul id=\"gaps\" class=\"card\" "
                             "style=\"padding-left:36px\"><li>"
                           : "<li>",
                    out);
        hr_page_text(hr_span_of(findings->gaps.texts[i]), out);
        (void)fputs(i + 1 == findings->gaps.count ? "</li></ul>" : "</li>", out);
    }
    (void)fputs("<h2>Each limit</h2><p class=\"soft\" style=\"margin-bottom:10px\">In per cent of what a central "
                "limiter admits, which decides the same requests without delay or faults. Differences are net for "
                "each key and phase. A denial under 85 % is of a key that had never used more of its limit.</p>"
                "<div class=\"card scroll\"><table id=\"limits\"><thead><tr><th></th>"
                "<th class=\"n\" colspan=\"3\">Wrongly admitted</th><th class=\"n\" colspan=\"3\">Wrongly denied</th>"
                "<th></th></tr><tr><th>Limit</th>",
                out);
    for (uint32_t column = 0; column < 2 * HR_PHASE_COUNT; column++) {
        (void)fprintf(out, "<th class=\"n\">%s</th>", findings->phases[column % HR_PHASE_COUNT]);
    }
    (void)fputs("<th style=\"padding-left:14px\">Verdict</th></tr></thead><tbody>", out);
    for (uint32_t i = 0; i < findings->central->limit_count; i++) {
        put_limit(&findings->central->limits[i], out);
    }
    hr_page_table_end(out);
}

/* Only a limit with one counter, whose costs are those of the requests, bounds the sum that a chart shows. */
static void put_chart(const struct hr_limit *limit, const struct hr_limit_comparison *comparison, uint64_t counters,
                      const struct hr_page_axis *axis, FILE *out)
{
    const struct hr_rule *rule = &limit->rule;
    const struct hr_comparison total = hr_comparison_total(comparison->phases);
    struct hr_page_chart chart = {.time = axis, .slots = comparison->slots, .burst = rule->capacity * counters};
    bool is_rate = hr_algorithm_is_bucket(rule->algorithm) && limit->key_count == 0 && limit->shard_by.bytes == 0;
    if (is_rate && limit->cost_count == 0 && limit->override_count == 0 && limit->amount_from.bytes == 0) {
        const struct hr_u128 scaled = hr_u128_mul(rule->rate * counters, 1000 * HR_NS_PER_S);
        chart.line_milli = hr_u128_saturate(hr_u128_div(scaled, rule->period_ns), UINT32_MAX);
    }
    hr_page_card(limit->name, out);
    (void)fprintf(out, "%s %s, capacity ",
                  hr_limit_is_loose(limit)    ? "loose global"
                  : hr_limit_is_strict(limit) ? "strict global"
                                              : "regional",
                  hr_algorithm_name(rule->algorithm));
    hr_page_whole(rule->capacity, out);
    (void)fputs("; admitted ", out);
    hr_page_whole(total.admitted, out);
    (void)fputs(" of ", out);
    hr_page_whole(total.decided, out);
    (void)fputs(" requests, the central limiter ", out);
    hr_page_whole(total.central_admitted, out);
    hr_page_chart(&chart, out);
}

static void print_html_row(const char *phase, const struct hr_comparison *row, FILE *out)
{
    const uint64_t cells[] = {row->decided,          row->admitted,       row->central_admitted,
                              row->wrongly_admitted, row->wrongly_denied, row->denied_under_85};
    (void)fprintf(out, "<tr><td>%s</td>", phase);
    hr_page_numbers(cells, sizeof(cells) / sizeof(cells[0]), out);
    (void)fputs("</tr>", out);
}

void hr_findings_print_charts(const struct hr_findings *findings, const struct hr_limits_file *limits,
                              bool is_standalone, const struct hr_page_axis *axis, FILE *out)
{
    static const char *const columns[] = {
        "Phase",           ">Decided",          ">Admitted", ">Central admits", ">Wrongly admitted",
        ">Wrongly denied", ">Denied under 85 %"};
    (void)fputs("<h2>Timelines</h2><p class=\"soft\">The requests of all keys of a limit, in cost per second, by time "
                "of answer. Denied requests above the top of a chart are clipped.</p>",
                out);
    hr_page_legend(axis, out);
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        bool is_shared = limits->limits[i].scope == HR_SCOPE_GLOBAL && !is_standalone;
        if (findings->central->limits[i].slots != NULL) {
            put_chart(&limits->limits[i], &findings->central->limits[i], is_shared ? 1 : axis->region_count, axis, out);
        }
    }
    (void)fputs("<h2>All requests, compared with the central limiter</h2>", out);
    hr_page_table("central", columns, sizeof(columns) / sizeof(columns[0]), out);
    print_totals(findings, print_html_row, out);
    hr_page_table_end(out);
}

/* --- JSON --- */

static void print_json_fields(const struct hr_comparison *row, struct hr_json *json)
{
    hr_json_whole(json, "decided", row->decided);
    hr_json_whole(json, "admitted", row->admitted);
    hr_json_whole(json, "central_admitted", row->central_admitted);
    hr_json_whole(json, "wrongly_admitted", row->wrongly_admitted);
    hr_json_whole(json, "wrongly_denied", row->wrongly_denied);
    hr_json_whole(json, "denied_under_85", row->denied_under_85);
    hr_json_whole(json, "unanswered", row->unanswered);
}

static void print_json_phases(const struct hr_findings *findings, const struct hr_comparison *phases,
                              struct hr_json *json)
{
    const struct hr_comparison total = hr_comparison_total(phases);
    print_json_fields(&total, json);
    hr_json_begin_array_at(json, "phases");
    for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
        if (phases[phase].decided + phases[phase].unanswered > 0) {
            hr_json_begin_object(json);
            hr_json_string(json, "phase", findings->phases[phase]);
            print_json_fields(&phases[phase], json);
            hr_json_end_object(json);
        }
    }
    hr_json_end_array(json);
}

void hr_findings_print_limits_json(const struct hr_findings *findings, struct hr_json *json)
{
    hr_json_begin_array_at(json, "limits");
    for (uint32_t i = 0; i < findings->central->limit_count; i++) {
        const struct hr_limit_comparison *limit = &findings->central->limits[i];
        hr_json_begin_object(json);
        hr_json_string(json, "limit", limit->name);
        hr_json_string(json, "algorithm", hr_algorithm_name(limit->algorithm));
        hr_json_bool(json, "exhausted", limit->was_exhausted);
        if (limit->is_shadow) {
            hr_json_bool(json, "shadow", true);
        }
        if (limit->is_unshared) {
            hr_json_bool(json, "shared", false);
        }
        if (limit->is_untested) {
            hr_json_bool(json, "untested", true);
        }
        print_json_phases(findings, limit->phases, json);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

void hr_findings_print_json(const struct hr_findings *findings, struct hr_json *json)
{
    hr_json_begin_array_at(json, "not_checked");
    for (uint32_t i = 0; i < findings->gaps.count; i++) {
        hr_json_string(json, NULL, findings->gaps.texts[i]);
    }
    hr_json_end_array(json);
    hr_json_begin_object_at(json, "central");
    print_json_phases(findings, findings->central->all, json);
    hr_findings_print_limits_json(findings, json);
    hr_json_end_object(json);
}

void hr_latency_print_json(const struct hr_histogram *latency, const char *key, struct hr_json *json)
{
    hr_json_begin_object_at(json, key);
    hr_json_whole(json, "count", latency->count);
    hr_json_whole(json, "p50", hr_histogram_quantile(latency, 500) / 1000);
    hr_json_whole(json, "p99", hr_histogram_quantile(latency, 990) / 1000);
    hr_json_whole(json, "p999", hr_histogram_quantile(latency, 999) / 1000);
    hr_json_whole(json, "max", latency->max_ns / 1000);
    hr_json_end_object(json);
}
