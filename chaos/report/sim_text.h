/* Sim text: an outcome for people, and as JSON for scripts. Functions of the outcome alone.
 *
 * Thread: one at a time. Whether all could be written is for the caller to ask of `out`. */
#ifndef HR_CHAOS_REPORT_SIM_TEXT_H
#define HR_CHAOS_REPORT_SIM_TEXT_H

#include <stdio.h>

#include "chaos/report/comparison.h"
#include "chaos/sim/sim.h"

/* One run, as the report and the JSON show it. */
struct hr_sim_told {
    const struct hr_sim_options *options;
    const struct hr_schedule *schedule;
    const struct hr_sim_outcome *outcome;
    const char *limits_name; /* the file's path, or what stands for it */
    const char *command;     /* that repeats it */
};

/* A phrase for the run's requests. */
const char *hr_sim_load_name(const struct hr_sim_options *options);

void hr_sim_find(const struct hr_sim_told *told, struct hr_findings *ret_findings);
struct hr_caveats hr_sim_caveats(const struct hr_sim_told *told);
bool hr_sim_is_incomplete(const struct hr_sim_told *told); /* it has an untested limit or a caveat */

/* The findings, what happened, and the rows of all invariants. */
void hr_sim_print(const struct hr_sim_told *told, FILE *out);

/* The findings of many runs. checked: for each invariant, how often. */
void hr_sim_print_sum(const struct hr_comparisons *sum, uint64_t unanswered, const uint64_t checked[HR_CHECK_COUNT],
                      FILE *out);

/* The share and the error of each class of accuracy. Nothing if there were no figures. */
void hr_sim_print_usage(const struct hr_bill_tally *usage, FILE *out);

void hr_sim_print_json(const struct hr_sim_told *told, FILE *out);

/* (report_html.c) The same with timelines, as one page that needs nothing else. */
void hr_sim_print_html(const struct hr_sim_told *told, FILE *out);

#endif
