#include <string.h>

#include "cli/client/client.h"
#include "cli/replay/op.h"
#include "node/text/time_text.h"

static bool parse_id(const char *text, void *to)
{
    struct hr_params *params = to;
    params->present |= HR_PARAM_BIT(HR_PARAM_ID);
    params->id = hr_span_of(text);
    return params->id.bytes >= 1 && params->id.bytes <= HR_ID_BYTES_MAX;
}

/* Appends, so the option may be repeated. */
static bool parse_limits(const char *text, void *to)
{
    struct hr_params *params = to;
    params->present |= HR_PARAM_BIT(HR_PARAM_LIMITS);
    for (const char *at = text;; at++) {
        const struct hr_span name = {at, strcspn(at, ",")};
        if (!hr_limit_name_is_valid(name) || params->limit_count == HR_SELECTED_MAX) {
            return false;
        }
        params->limits[params->limit_count++] = name;
        at += name.bytes;
        if (*at == '\0') {
            return true;
        }
    }
}

static bool parse_ms(const char *text, uint64_t *ret_ms)
{
    int64_t us = 0;
    if (!hr_duration_parse(hr_span_of(text), &us)) {
        return false;
    }
    *ret_ms = (uint64_t)hr_ms_ceil(us * HR_NS_PER_US);
    return true;
}

struct hr_option hr_request_limits_option(const char *help, struct hr_params *params)
{
    const char *must = "be 1 to " HR_LITERAL(HR_SELECTED_MAX) " names of limits, with commas between them";
    return (struct hr_option){"limits", "NAMES", help, .parse = parse_limits, .to = params, .must = must};
}

static bool parse_age(const char *text, void *to)
{
    struct hr_params *params = to;
    params->present |= HR_PARAM_BIT(HR_PARAM_AGE_MS);
    return parse_ms(text, &params->age_ms);
}

static bool parse_max_wait(const char *text, void *to)
{
    struct hr_params *params = to;
    params->present |= HR_PARAM_BIT(HR_PARAM_MAX_WAIT_MS);
    return parse_ms(text, &params->max_wait_ms);
}

struct hr_option hr_request_max_wait_option(const char *help, struct hr_params *params)
{
    const char *must = "be a time with a unit, such as 250ms or 90s";
    return (struct hr_option){"max-wait", "TIME", help, .parse = parse_max_wait, .to = params, .must = must};
}

static bool parse_status(const char *text, void *to)
{
    struct hr_params *params = to;
    params->present |= HR_PARAM_BIT(HR_PARAM_STATUS);
    return hr_op_parse_status(hr_span_of(text), &params->status);
}

int hr_request_parse(const struct hr_request_command *command, int argc, char **argv, struct hr_ask *ret_ask,
                     struct hr_params *ret_params)
{
    const char *cost_option = NULL;
    struct hr_option limits = hr_request_limits_option(command->limits, ret_params);
    limits.is_required = command->required == HR_PARAM_BIT(HR_PARAM_LIMITS);
    const struct hr_option options[] = {
        {"cost", "N", command->cost, .number = &ret_params->cost, .max = HR_COST_MAX, .given = &cost_option,
         .is_required = command->required == HR_PARAM_BIT(HR_PARAM_COST)},
        limits,
        {"age", "TIME", command->age, .parse = parse_age, .to = ret_params,
         .must = "be a time with a unit, such as 250ms or 90s"},
        hr_request_max_wait_option(command->max_wait, ret_params),
        {"status", "STATUS", command->status, .parse = parse_status, .to = ret_params,
         .must = "be a number from 0 to 999, such as 503, or timeout",
         .is_required = command->required == HR_PARAM_BIT(HR_PARAM_STATUS)},
        {"id", "ID", command->id, .parse = parse_id, .to = ret_params,
         .must = "have 1 to " HR_LITERAL(HR_ID_BYTES_MAX) " bytes"},
        {0},
    };
    *ret_params = (struct hr_params){.cost = 1};
    const struct hr_operands operands = hr_ask_parse(argc, argv, &command->help, options, ret_ask);
    ret_params->present |= cost_option != NULL ? HR_PARAM_BIT(HR_PARAM_COST) : 0;
    return hr_ask_attributes(operands, ret_params);
}
