#include "chaos/report/page.h"

#include <inttypes.h>
#include <string.h>

#include "base/minmax.h"
#include "base/u128.h"
#include "node/door/web/files.h"

/* A chart, in tenths of a pixel. */
#define LEFT 560
#define TOP 220
#define WIDTH 8900
#define HEIGHT 1400
#define FAULT_ROW 210 /* a bar and its label */
#define FAULT_ROWS_MAX 6
#define LETTER 62 /* the width of a label's character */

/* --- text --- */

void hr_page_text(struct hr_span text, FILE *out)
{
    for (size_t i = 0; i < text.bytes; i++) {
        char c = text.at[i];
        if (c == '&' || c == '<' || c == '>' || c == '"') {
            (void)fprintf(out, "&#%d;", c);
        } else {
            (void)fputc(c, out);
        }
    }
}

void hr_page_whole(uint64_t value, FILE *out)
{
    char digits[24];
    int count = snprintf(digits, sizeof(digits), "%" PRIu64, value);
    for (int i = 0; i < count; i++) {
        (void)fputc(digits[i], out);
        if ((count - i) % 3 == 1 && i + 1 < count) {
            (void)fputc(',', out);
        }
    }
}

void hr_page_time(hr_ns time, FILE *out)
{
    int64_t s = time / HR_NS_PER_S;
    if (s < 120) {
        (void)fprintf(out, "%" PRId64 " s", s);
    } else if (s < 7200) {
        (void)fprintf(out, s % 60 == 0 ? "%" PRId64 " min" : "%" PRId64 " min %02" PRId64 " s", s / 60, s % 60);
    } else {
        (void)fprintf(out, s % 3600 / 60 == 0 ? "%" PRId64 " h" : "%" PRId64 " h %02" PRId64 " min", s / 3600,
                      s % 3600 / 60);
    }
}

/* --- the frame --- */

void hr_page_begin(const char *title, FILE *out)
{
    (void)fputs("<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><meta name=\"viewport\" "
                "content=\"width=device-width,initial-scale=1\"><meta name=\"color-scheme\" content=\"light dark\">"
                "<title>Headroom chaos, ",
                out);
    hr_page_text(hr_span_of(title), out);
    (void)fprintf(out,
                  "</title><style>%.*s@media print { main { zoom: .8; } }</style></head>"
                  "<body><main><header><div><h1>",
                  (int)hr_web_page_css_bytes, (const char *)hr_web_page_css);
    hr_page_text(hr_span_of(title), out);
    (void)fputs("</h1><p class=\"soft\">", out);
}

void hr_page_badge(bool has_held, const char *held, uint32_t untested, const char *caveats, FILE *out)
{
    (void)fputs("</p></div><span id=\"verdict\" class=\"badge ", out);
    if (!has_held) {
        (void)fputs("bad\">Violated", out);
    } else if (untested > 0) {
        (void)fprintf(out, "soft\" style=\"white-space:normal\">%u limit%s untested; %s%s", untested,
                      untested == 1 ? "" : "s", held, caveats);
    } else if (caveats[0] != '\0') {
        (void)fprintf(out, "soft\" style=\"white-space:normal\">%s%s", held, caveats);
    } else {
        (void)fprintf(out, "good\">%s", held);
    }
    (void)fputs("</span></header>", out);
}

void hr_page_figures_begin(FILE *out)
{
    (void)fputs("<h2>Requests</h2><section class=\"facts\" style=\"margin-top:0\">", out);
}

void hr_page_figure(uint64_t value, const char *what, FILE *out)
{
    (void)fputs("<div><b>", out);
    hr_page_whole(value, out);
    (void)fprintf(out, "</b><span>%s</span></div>", what);
}

void hr_page_figures_end(FILE *out)
{
    (void)fputs("</section>", out);
}

void hr_page_end(FILE *out)
{
    (void)fputs("</main></body></html>\n", out);
}

bool hr_page_write(const char *path, void (*put)(const void *of, FILE *out), const void *of,
                   struct hr_problem *ret_problem)
{
    FILE *out = fopen(path, "we");
    if (out != NULL) {
        put(of, out);
    }
    bool is_good = out != NULL && !ferror(out);
    is_good = out != NULL && fclose(out) == 0 && is_good;
    return is_good || hr_problem_errno(ret_problem, path, "cannot write the report");
}

void hr_page_table(const char *id, const char *const *columns, uint32_t count, FILE *out)
{
    (void)fprintf(out, "<div class=\"card scroll\"><table id=\"%s\"><thead><tr>", id);
    for (uint32_t i = 0; i < count; i++) {
        bool is_number = columns[i][0] == '>';
        (void)fprintf(out, "<th%s>%s</th>", is_number ? " class=\"n\"" : "", columns[i] + is_number);
    }
    (void)fputs("</tr></thead><tbody>", out);
}

void hr_page_numbers(const uint64_t *numbers, uint32_t count, FILE *out)
{
    for (uint32_t i = 0; i < count; i++) {
        (void)fputs("<td class=\"n\">", out);
        hr_page_whole(numbers[i], out);
        (void)fputs("</td>", out);
    }
}

void hr_page_table_end(FILE *out)
{
    (void)fputs("</tbody></table></div>", out);
}

static void put_ms(uint64_t ns, FILE *out)
{
    (void)fprintf(out, "<td class=\"n\">%" PRIu64 ".%02" PRIu64 " ms</td>", ns / 1000000, ns % 1000000 / 10000);
}

void hr_page_latency(const char *const *phases, const struct hr_histogram *latency, uint32_t count, FILE *out)
{
    static const char *const columns[] = {"Phase", ">Answers", ">p50", ">p90", ">p99", ">p99.9", ">Worst"};
    (void)fputs("<h2>Latency, by phase</h2>", out);
    hr_page_table("latency", columns, sizeof(columns) / sizeof(columns[0]), out);
    for (uint32_t i = 0; i < count; i++) {
        (void)fprintf(out, "<tr><td>%s</td><td class=\"n\">", phases[i]);
        hr_page_whole(latency[i].count, out);
        (void)fputs("</td>", out);
        put_ms(hr_histogram_quantile(&latency[i], 500), out);
        put_ms(hr_histogram_quantile(&latency[i], 900), out);
        put_ms(hr_histogram_quantile(&latency[i], 990), out);
        put_ms(hr_histogram_quantile(&latency[i], 999), out);
        put_ms(latency[i].max_ns, out);
        (void)fputs("</tr>", out);
    }
    hr_page_table_end(out);
}

/* --- charts --- */

static const struct {
    const char *colour, *name;
} tracks[HR_PAGE_TRACKS] = {{"node", "process"}, {"clock", "clock"}, {"disk", "disk"}, {"net", "network"}};

/* Tenths of a pixel, with the point where it belongs. */
#define TENTHS "%" PRId64 ".%" PRId64
#define AS_TENTHS(value) (value) / 10, (value) % 10

/* A chart that is being drawn. */
struct drawing {
    const struct hr_page_chart *chart;
    uint64_t top; /* of the y axis, a second */
    FILE *out;
};

static int64_t x_of(const struct drawing *drawing, hr_ns at)
{
    hr_ns lasts = drawing->chart->time->timing.lasts;
    return LEFT + (int64_t)((uint64_t)(hr_min(at, lasts) / 1000) * WIDTH / (uint64_t)(lasts / 1000));
}

static int64_t x_of_slot(int64_t slot)
{
    return LEFT + WIDTH * slot / HR_CHART_SLOTS;
}

static uint64_t slot_ms(const struct hr_page_chart *chart)
{
    return (uint64_t)(chart->time->timing.lasts / HR_CHART_SLOTS / HR_NS_PER_MS);
}

static uint64_t per_second_milli(const struct hr_page_chart *chart, uint64_t of_slot)
{
    return hr_u128_saturate(hr_u128_div(hr_u128_mul(of_slot, 1000000), slot_ms(chart)), UINT64_MAX / HEIGHT / 10);
}

/* What the first so many regions have admitted. */
static uint64_t admitted_by(const struct hr_chart_slot *slot, uint32_t regions)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < regions; i++) {
        sum += slot->admitted[i];
    }
    return sum;
}

static int64_t y_of(const struct drawing *drawing, uint64_t milli)
{
    uint64_t height = milli * HEIGHT / (drawing->top * 1000);
    return TOP + HEIGHT - (int64_t)hr_min(height, HEIGHT);
}

static int64_t y_of_slot(const struct drawing *drawing, uint64_t of_slot)
{
    return y_of(drawing, per_second_milli(drawing->chart, of_slot));
}

static void put_rect(FILE *out, int64_t x, int64_t y, int64_t width, int64_t height)
{
    (void)fprintf(out, "<rect x=\"" TENTHS "\" y=\"" TENTHS "\" width=\"" TENTHS "\" height=\"" TENTHS "\"",
                  AS_TENTHS(x), AS_TENTHS(y), AS_TENTHS(width), AS_TENTHS(height));
}

/* Where any fault struck at all. */
static void put_shade(const struct drawing *drawing)
{
    const struct hr_page_axis *time = drawing->chart->time;
    for (uint32_t i = 0; i < time->fault_count;) {
        struct hr_page_fault fault = time->fault_at(time->of, i);
        hr_ns from = fault.from, until = fault.until;
        for (i++; i < time->fault_count && (fault = time->fault_at(time->of, i)).from <= until; i++) {
            until = hr_max(fault.until, until);
        }
        put_rect(drawing->out, x_of(drawing, from), TOP, x_of(drawing, until) - x_of(drawing, from), HEIGHT);
        (void)fputs(" fill=\"var(--shade)\" opacity=\".16\"/>", drawing->out);
    }
}

/* Each fault takes the first row that has room for its bar and its label. Those that find none share a last row, where
 * only a tooltip names them. Returns the number of rows; with `out` NULL it draws nothing. */
static int64_t put_faults(const struct drawing *drawing, FILE *out)
{
    const struct hr_page_axis *time = drawing->chart->time;
    int64_t ends[FAULT_ROWS_MAX + 1] = {0}, rows = 0;
    for (uint32_t i = 0; i < time->fault_count; i++) {
        const struct hr_page_fault fault = time->fault_at(time->of, i);
        int64_t x = x_of(drawing, fault.from), end = hr_max(x_of(drawing, fault.until), x + 10), row = 0;
        int64_t label_width = (int64_t)strlen(fault.title) * LETTER;
        int64_t label_x = hr_max(hr_min(x, LEFT + WIDTH - label_width), INT64_C(0));
        while (row < FAULT_ROWS_MAX && ends[row] > label_x) {
            row++;
        }
        int64_t y = TOP + HEIGHT + 260 + row * FAULT_ROW;
        ends[row] = hr_max(end, label_x + label_width) + LETTER;
        rows = hr_max(row + 1, rows);
        if (out != NULL) {
            put_rect(out, x, y, end - x, 50);
            (void)fprintf(out, " fill=\"var(--%s)\" opacity=\".75\"><title>", tracks[fault.track].colour);
            hr_page_text(hr_span_of(fault.title), out);
            (void)fprintf(out, "</title></rect><text class=\"fault\" x=\"" TENTHS "\" y=\"" TENTHS "\">",
                          AS_TENTHS(label_x), AS_TENTHS(y + 160));
            hr_page_text(hr_span_of(row < FAULT_ROWS_MAX ? fault.title : ""), out);
            (void)fputs("</text>", out);
        }
    }
    return rows;
}

/* A number at or above value that has round quarters. */
static uint64_t round_up(uint64_t value)
{
    static const uint64_t steps[] = {1, 2, 3, 4, 6, 8, 10, 12, 16};
    for (uint64_t unit = 1;; unit *= 10) {
        for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
            if (value <= steps[i] * unit) {
                return steps[i] * unit;
            }
        }
    }
}

/* The top leaves room for all that either limiter admitted. Denied requests may be cut off. */
static uint64_t find_top(const struct hr_page_chart *chart)
{
    uint64_t decided = 0, admitted = 0;
    for (const struct hr_chart_slot *slot = chart->slots; slot < chart->slots + HR_CHART_SLOTS; slot++) {
        decided = hr_max(slot->decided, decided);
        admitted = hr_max(hr_max(admitted_by(slot, HR_SIM_REGIONS_MAX), slot->central_admitted), admitted);
    }
    uint64_t max = per_second_milli(chart, hr_min(decided, admitted + admitted / 8));
    if (chart->line_milli < 3 * max) { /* a line far above all that was asked would flatten the rest */
        max = hr_max(chart->line_milli, max);
    }
    return round_up(max / 1000 + 1);
}

static void put_axes(const struct drawing *drawing)
{
    FILE *out = drawing->out;
    for (uint32_t i = 0; i <= 4; i++) {
        int64_t y = TOP + HEIGHT - HEIGHT / 4 * i;
        (void)fprintf(out, "<path d=\"M" TENTHS " " TENTHS "H" TENTHS "\" stroke=\"var(--grid)\"/>",
                      AS_TENTHS((int64_t)LEFT), AS_TENTHS(y), AS_TENTHS((int64_t)LEFT + WIDTH));
        (void)fprintf(out, "<text x=\"" TENTHS "\" y=\"" TENTHS "\" text-anchor=\"end\">",
                      AS_TENTHS((int64_t)LEFT - 70), AS_TENTHS(y + 40));
        uint64_t quarters = drawing->top * i;
        (void)fprintf(out, quarters % 4 == 0 ? "%" PRIu64 "</text>" : "%" PRIu64 ".%" PRIu64 "</text>", quarters / 4,
                      quarters % 4 * 25 / (quarters % 2 == 0 ? 10 : 1));
    }
    hr_ns lasts = drawing->chart->time->timing.lasts;
    uint32_t parts = lasts % (6 * HR_NS_PER_S) == 0 ? 6 : 5; /* of whole seconds, where that can be */
    for (uint32_t i = 0; i <= parts; i++) {
        hr_ns at = lasts / parts * i;
        (void)fprintf(out, "<text x=\"" TENTHS "\" y=\"" TENTHS "\" text-anchor=\"%s\">", AS_TENTHS(x_of(drawing, at)),
                      AS_TENTHS((int64_t)TOP + HEIGHT + 160),
                      i == 0       ? "start"
                      : i == parts ? "end"
                                   : "middle");
        hr_page_time(at, out);
        (void)fputs("</text>", out);
    }
}

/* Begins a path with a step for each slot: of what was decided, or of what the central limiter admitted. */
static void put_steps(const struct drawing *drawing, bool is_central)
{
    (void)fprintf(drawing->out, "<path class=\"%s\" d=\"M" TENTHS " " TENTHS, is_central ? "central" : "decided",
                  AS_TENTHS((int64_t)LEFT), AS_TENTHS((int64_t)TOP + HEIGHT));
    for (int64_t i = 0; i < HR_CHART_SLOTS; i++) {
        const struct hr_chart_slot *slot = &drawing->chart->slots[i];
        int64_t y = y_of_slot(drawing, is_central ? slot->central_admitted : slot->decided);
        (void)fprintf(drawing->out, "V" TENTHS "H" TENTHS, AS_TENTHS(y), AS_TENTHS(x_of_slot(i + 1)));
    }
}

/* One region's part of what was admitted, on top of those before it. */
static void put_part(const struct drawing *drawing, uint32_t region)
{
    FILE *out = drawing->out;
    int64_t slots = HR_CHART_SLOTS;
    (void)fprintf(out, "<path class=\"share\" d=\"M" TENTHS " " TENTHS, AS_TENTHS((int64_t)LEFT),
                  AS_TENTHS((int64_t)TOP + HEIGHT));
    for (int64_t i = 0; i < slots; i++) {
        int64_t y = y_of_slot(drawing, admitted_by(&drawing->chart->slots[i], region + 1));
        (void)fprintf(out, "V" TENTHS "H" TENTHS, AS_TENTHS(y), AS_TENTHS(x_of_slot(i + 1)));
    }
    for (int64_t i = slots; i-- > 0;) {
        int64_t y = y_of_slot(drawing, admitted_by(&drawing->chart->slots[i], region));
        (void)fprintf(out, "V" TENTHS "H" TENTHS, AS_TENTHS(y), AS_TENTHS(x_of_slot(i)));
    }
    (void)fprintf(out, "Z\" fill=\"var(--r%u)\"><title>%s</title></path>", region,
                  drawing->chart->time->regions[region]);
}

static void put_requests(const struct drawing *drawing)
{
    put_steps(drawing, false);
    (void)fprintf(drawing->out, "V" TENTHS "Z\" fill=\"var(--offered)\" opacity=\".6\"/>",
                  AS_TENTHS((int64_t)TOP + HEIGHT));
    for (uint32_t region = 0; region < drawing->chart->time->region_count; region++) {
        put_part(drawing, region);
    }
    put_steps(drawing, true);
    (void)fputs("\" fill=\"none\" stroke=\"var(--ink)\" stroke-width=\"1.6\"/>", drawing->out);
}

static void put_line(const struct drawing *drawing)
{
    uint64_t line = drawing->chart->line_milli;
    if (line == 0 || line > drawing->top * 1000) {
        return;
    }
    (void)fprintf(drawing->out,
                  "<path d=\"M" TENTHS " " TENTHS "H" TENTHS "\" stroke=\"var(--cap)\" stroke-width=\"1.5\" "
                  "stroke-dasharray=\"6 4\"/>",
                  AS_TENTHS((int64_t)LEFT), AS_TENTHS(y_of(drawing, line)), AS_TENTHS((int64_t)LEFT + WIDTH));
}

static void put_phases(const struct drawing *drawing)
{
    const struct hr_page_axis *time = drawing->chart->time;
    const hr_ns begins[] = {0, time->timing.faults_from, time->timing.healed_from, time->timing.lasts};
    for (enum hr_phase i = 0; i < HR_PHASE_COUNT; i++) {
        int64_t x = x_of(drawing, begins[i]), width = x_of(drawing, begins[i + 1]) - x;
        if (width < (int64_t)strlen(time->phases[i]) * LETTER + 40) {
            continue;
        }
        (void)fprintf(drawing->out, "<path d=\"M" TENTHS " " TENTHS "V" TENTHS "\" stroke=\"var(--line)\"/>",
                      AS_TENTHS(x), AS_TENTHS((int64_t)TOP - 120), AS_TENTHS((int64_t)TOP + HEIGHT));
        (void)fprintf(drawing->out, "<text x=\"" TENTHS "\" y=\"" TENTHS "\">%s</text>", AS_TENTHS(x + 40),
                      AS_TENTHS((int64_t)TOP - 50), time->phases[i]);
    }
}

/* Of what could be admitted: as much as the cap allows, or as was asked where that is less; in tenths of a per cent.
 * How far beyond the definition the worst interval was, seen by slots: within one, what comes and what is refilled are
 * one. */
static void put_figures(const struct hr_page_chart *chart, FILE *out)
{
    uint64_t refill = chart->line_milli * slot_ms(chart), debt = 0, worst = 0, admitted = 0, possible = 0;
    uint64_t full = chart->burst * 1000000, room = full;
    for (const struct hr_chart_slot *slot = chart->slots; slot < chart->slots + HR_CHART_SLOTS; slot++) {
        uint64_t offered = slot->decided * 1000000, taken = admitted_by(slot, HR_SIM_REGIONS_MAX) * 1000000;
        debt = debt + taken > refill ? debt + taken - refill : 0;
        worst = hr_max(debt, worst);
        room += refill;
        uint64_t could = hr_min(offered, room);
        possible += could;
        room = room - could < full ? room - could : full;
        admitted += taken;
    }
    uint64_t used = possible == 0 ? 1000 : admitted / (possible / 1000 + (possible < 1000));
    (void)fprintf(out,
                  "<div class=\"figures\"><span><b data-figure=\"utilisation\">%" PRIu64 ".%" PRIu64
                  " %%</b>utilisation of the cap</span><span><b data-figure=\"overshoot\">%" PRIu64
                  "</b>largest overshoot</span></div>",
                  used / 10, used % 10, worst > full ? (worst - full) / 1000000 : 0);
}

void hr_page_legend(const struct hr_page_axis *time, FILE *out)
{
    (void)fputs("<div class=\"legend\" style=\"margin-top:10px\">", out);
    for (uint32_t i = 0; i < time->region_count; i++) {
        (void)fprintf(out, "<span><i style=\"background:var(--r%u)\"></i>admitted in %s</span>", i, time->regions[i]);
    }
    (void)fputs(
        "<span><i style=\"background:var(--offered)\"></i>denied</span>"
        "<span><i style=\"background:var(--ink);height:3px;vertical-align:4px\"></i>central limiter admits</span>"
        "<span><i style=\"background:var(--cap);height:3px;vertical-align:4px\"></i>sustained rate</span>"
        "</div><div class=\"legend\"><span><i style=\"background:var(--shade);opacity:.4\"></i>faults:</span>",
        out);
    for (uint32_t track = 0; track < HR_PAGE_TRACKS; track++) {
        (void)fprintf(out, "<span><i style=\"background:var(--%s)\"></i>%s</span>", tracks[track].colour,
                      tracks[track].name);
    }
    (void)fputs("</div>", out);
}

void hr_page_card(struct hr_span title, FILE *out)
{
    (void)fputs("<section class=\"card timeline\"><h3>", out);
    hr_page_text(title, out);
    (void)fputs("</h3><p class=\"soft\">", out);
}

void hr_page_chart(const struct hr_page_chart *chart, FILE *out)
{
    const struct drawing drawing = {chart, find_top(chart), out};
    (void)fputs("</p>", out);
    if (chart->line_milli > 0) {
        put_figures(chart, out);
    }
    (void)fprintf(out, "<svg viewBox=\"0 0 %d %" PRId64 "\" role=\"img\" aria-label=\"admitted and denied over time\">",
                  (LEFT + WIDTH + 60) / 10, (TOP + HEIGHT + 260 + put_faults(&drawing, NULL) * FAULT_ROW) / 10);
    put_shade(&drawing);
    put_axes(&drawing);
    put_requests(&drawing);
    put_line(&drawing);
    put_phases(&drawing);
    (void)put_faults(&drawing, out);
    (void)fputs("</svg></section>", out);
}
