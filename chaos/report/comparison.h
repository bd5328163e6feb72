/* Findings: what every output of `sim` and `run` leads with, as text, JSON and HTML. First comes what was not compared
 * or checked, then a verdict for each limit from the central limiter (chaos/check/central.h), then the counts of all
 * requests.
 *
 * Thread: any. Memory: the stack. The caller checks `out` for write errors. */
#ifndef HR_CHAOS_REPORT_COMPARISON_H
#define HR_CHAOS_REPORT_COMPARISON_H

#include <stdio.h>

#include "base/histogram.h"
#include "chaos/check/central.h"
#include "chaos/load/traffic.h"
#include "chaos/report/page.h"
#include "node/config/limits/limits.h"
#include "rpc/msgpack/json_writer.h"

struct hr_findings {
    const struct hr_comparisons *central;
    const char *const *phases; /* HR_PHASE_COUNT names */
    struct hr_notes gaps;      /* what was not compared or checked */
};

/* Adds the gaps that both commands have. traffic may be NULL. */
void hr_findings_add_gaps(struct hr_findings *findings, const struct hr_limits_file *limits,
                          const struct hr_traffic *traffic, uint64_t unanswered);

/* Adds "WHAT: COUNT" unless the count is 0. */
void hr_findings_add_count(struct hr_findings *findings, uint64_t count, const char *what);
#define HR_FINDINGS_UNANSWERED "attempts that got an error or no answer"

/* Adds "WHAT: NAMES" for the limits that pass the test, if any does. */
void hr_findings_add_limits(struct hr_findings *findings, const struct hr_limits_file *limits,
                            bool (*test)(const struct hr_limit_comparison *comparison, const struct hr_limit *limit),
                            const char *what);

/* Appends a name to a list with commas, which ends in "..." when it is full. */
void hr_findings_append(char list[HR_NOTE_BYTES], const char *name);

/* Prints ", but left untested: NAMES", as the end of a verdict, if any limit was. */
void hr_findings_print_untested(const struct hr_comparisons *central, FILE *out);

/* What a verdict adds to its untested limits, as clauses that each start with "; ". It is empty or fails --strict. */
struct hr_caveats {
    char text[HR_NOTE_BYTES + 96]; /* valid HTML too */
};
struct hr_caveats hr_caveats_of(const char *unjudged_limits, uint64_t missed_faults);

/* As "1.42 %", rounded up so that a single wrong decision shows. */
#define HR_PERCENT_TEXT_BYTES 32
void hr_percent_text(uint64_t part, uint64_t whole, char ret_text[HR_PERCENT_TEXT_BYTES]);

void hr_findings_print(const struct hr_findings *findings, FILE *out);
void hr_findings_print_html(const struct hr_findings *findings, FILE *out);

/* A chart for each limit that got requests, and the counts of all requests. */
void hr_findings_print_charts(const struct hr_findings *findings, const struct hr_limits_file *limits,
                              bool is_standalone, const struct hr_page_axis *axis, FILE *out);

/* The members "not_checked" and "central" of a JSON object. */
void hr_findings_print_json(const struct hr_findings *findings, struct hr_json *json);

/* The member "limits" of "central". */
void hr_findings_print_limits_json(const struct hr_findings *findings, struct hr_json *json);

/* An object with the count, and quantiles in microseconds. */
void hr_latency_print_json(const struct hr_histogram *latency, const char *key, struct hr_json *json);

#endif
