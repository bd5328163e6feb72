/* The comparison with a central limiter (chaos/check/central.h) as text, JSON and HTML: a row for each phase of a run,
 * and their sum.
 *
 * Thread: any. Memory: the stack. The caller checks `out` for write errors. */
#ifndef HR_CHAOS_REPORT_COMPARISON_H
#define HR_CHAOS_REPORT_COMPARISON_H

#include <stdio.h>

#include "chaos/check/central.h"

struct hr_comparison_table {
    uint32_t count;
    const char *const *phases;
    const struct hr_comparison *rows; /* those without a request are left out */
};

struct hr_comparison hr_comparison_total(struct hr_comparison_table table);

void hr_comparison_print(struct hr_comparison_table table, FILE *out);
void hr_comparison_print_html(struct hr_comparison_table table, FILE *out);

/* The member "central" of a JSON object. */
void hr_comparison_print_json(struct hr_comparison_table table, FILE *out);

#endif
