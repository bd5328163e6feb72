/* Page: what the reports of `sim` and `run` are made of: one file of HTML that needs nothing else, light or dark as the
 * reader's system is, and printable. Numbers of the charts are whole: no page depends on a machine's floating point.
 *
 * Thread: any. Memory: the stack. Whether all could be written is for the caller to ask of `out`. */
#ifndef HR_CHAOS_REPORT_PAGE_H
#define HR_CHAOS_REPORT_PAGE_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/histogram.h"
#include "base/span.h"
#include "base/units.h"
#include "chaos/check/central.h"
#include "node/text/problem.h"

/* --- text --- */

void hr_page_text(struct hr_span text, FILE *out); /* with what HTML would take for its own escaped */
void hr_page_whole(uint64_t value, FILE *out);     /* 1234567 as 1,234,567 */
void hr_page_time(hr_ns time, FILE *out);          /* 90 s, 5 min, 2 h 30 min */

/* --- the frame --- */

/* Up to the heading, which is `title`; a paragraph about it is to follow, and then the badge. */
void hr_page_begin(const char *title, FILE *out);
/* Ends the heading with `held`, the number of untested limits and the caveats (HTML), or with "Violated". */
void hr_page_badge(bool has_held, const char *held, uint32_t untested, const char *caveats, FILE *out);
void hr_page_figures_begin(FILE *out);
void hr_page_figure(uint64_t value, const char *what, FILE *out);
void hr_page_figures_end(FILE *out);
void hr_page_end(FILE *out);

/* A whole page, as put prints it, into a file. False: it could not be written, and *ret_problem says why. */
HR_MUST bool hr_page_write(const char *path, void (*put)(const void *of, FILE *out), const void *of,
                           struct hr_problem *ret_problem);

/* A table's beginning, up to its first row. columns: "Name", or ">Name" where numbers are below it. */
void hr_page_table(const char *id, const char *const *columns, uint32_t count, FILE *out);
void hr_page_numbers(const uint64_t *numbers, uint32_t count, FILE *out); /* a cell for each */
void hr_page_table_end(FILE *out);

/* "Latency, by phase": a row for each. */
void hr_page_latency(const char *const *phases, const struct hr_histogram *latency, uint32_t count, FILE *out);

/* --- charts --- */

/* Below each chart, a fault is a bar with its title, in the colour of its kind. */
enum hr_page_track { HR_PAGE_PROCESS, HR_PAGE_CLOCK, HR_PAGE_DISK, HR_PAGE_NETWORK, HR_PAGE_TRACKS };

struct hr_page_fault {
    hr_ns from, until;
    enum hr_page_track track;
    char title[160]; /* plain */
};

/* What all charts of a page have in common. */
struct hr_page_axis {
    struct hr_timing timing;
    const char *const *phases; /* HR_PHASE_COUNT names */
    uint32_t region_count;
    const char *regions[HR_SIM_REGIONS_MAX];
    uint32_t fault_count;
    struct hr_page_fault (*fault_at)(const void *of, uint32_t index); /* in the order of beginnings */
    const void *of;
};

struct hr_page_chart {
    const struct hr_page_axis *time;
    const struct hr_chart_slot *slots; /* HR_CHART_SLOTS */
    uint64_t burst;                    /* what may be admitted at once */
    uint64_t line_milli; /* what may be admitted for long, in thousandths a second; 0: the sum has no such bound */
};

/* The legend of all charts; then each, within a card that its caller has begun. */
void hr_page_legend(const struct hr_page_axis *time, FILE *out);
void hr_page_card(struct hr_span title, FILE *out); /* a caption is to follow, as a part of a paragraph */
void hr_page_chart(const struct hr_page_chart *chart, FILE *out);

#endif
