/* Usage text: prints what `headroom usage` has learnt of one key, for people, as CSV or as JSON. Thread: the main
 * one. */
#ifndef HR_CLI_USAGE_USAGE_TEXT_H
#define HR_CLI_USAGE_USAGE_TEXT_H

#include "limiter/decision.h"
#include "limiter/policy/limit.h"

enum hr_usage_format { HR_USAGE_TEXT, HR_USAGE_CSV, HR_USAGE_JSON };

struct hr_usage_style {
    enum hr_usage_format format;
    bool is_previous;          /* only the closed period is printed and judged */
    bool shows_accuracy;       /* in CSV and JSON */
    enum hr_accuracy accepted; /* the worst that passes */
};

/* The attributes that name a key in the output. */
struct hr_usage_label {
    struct hr_attribute at[HR_ATTRIBUTES_MAX];
    uint32_t count;
};

void hr_usage_print_header(const struct hr_usage_style *style, const struct hr_usage_label *label);

/* Prints the node's result, or `error` if that is not NULL. False: a figure is missing, or is not accepted. */
bool hr_usage_print(const struct hr_usage_style *style, const struct hr_usage_label *label, struct hr_span result,
                    const char *error);

#endif
