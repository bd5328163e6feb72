#include "node/cli/client/request_options.h"

#include <string.h>

#include "node/cli/replay/op.h"
#include "node/text/time_text.h"

static int take_id(const struct hr_ask *ask, struct hr_params *params)
{
    params->id = hr_span_of(optarg);
    if (params->id.bytes < 1 || params->id.bytes > HR_ID_BYTES_MAX) {
        return hr_cmd_usage(ask->command, "--id must have 1 to %d bytes", HR_ID_BYTES_MAX);
    }
    return HR_EXIT_DONE;
}

/* The option may be given several times, too. */
static int take_limits(const struct hr_ask *ask, struct hr_params *params)
{
    for (const char *at = optarg;; at++) {
        const struct hr_span name = {at, strcspn(at, ",")};
        if (!hr_limit_name_is_valid(name) || params->limit_count == HR_SELECTED_MAX) {
            return hr_cmd_usage(ask->command, "--limits must be 1 to %d names of limits, with commas between them",
                                HR_SELECTED_MAX);
        }
        params->limits[params->limit_count++] = name;
        at += name.bytes;
        if (*at == '\0') {
            return HR_EXIT_DONE;
        }
    }
}

static int take_age(const struct hr_ask *ask, struct hr_params *params)
{
    int64_t age_us = 0;
    if (!hr_duration_parse(hr_span_of(optarg), &age_us)) {
        return hr_cmd_usage(ask->command, "--age must be a time with a unit, such as 250ms or 90s");
    }
    params->age_ms = (uint64_t)hr_ms_ceil(age_us * HR_NS_PER_US);
    return HR_EXIT_DONE;
}

static int take_status(const struct hr_ask *ask, struct hr_params *params)
{
    struct hr_op op = {0};
    struct hr_problem problem;
    if (!hr_op_set_text(&op, HR_FIELD_STATUS, hr_span_of(optarg), &problem)) {
        return hr_cmd_usage(ask->command, "--%s", problem.what);
    }
    params->status = op.status;
    return HR_EXIT_DONE;
}

static int take_option(const struct hr_ask *ask, int param, struct hr_params *params)
{
    static const struct hr_ask_range costs = {"--cost", 0, HR_COST_MAX};
    params->present |= HR_PARAM_BIT(param);
    switch (param) {
    case HR_PARAM_COST:
        return hr_ask_number(ask, optarg, &costs, &params->cost);
    case HR_PARAM_ID:
        return take_id(ask, params);
    case HR_PARAM_LIMITS:
        return take_limits(ask, params);
    case HR_PARAM_AGE_MS:
        return take_age(ask, params);
    default:
        return take_status(ask, params);
    }
}

static int check_required(const struct hr_ask *ask, unsigned missing)
{
    if (missing == 0) {
        return HR_EXIT_DONE;
    }
    return hr_cmd_usage(ask->command, "%s is missing",
                        missing == HR_PARAM_BIT(HR_PARAM_COST)     ? "--cost N"
                        : missing == HR_PARAM_BIT(HR_PARAM_LIMITS) ? "--limits NAMES"
                                                                   : "--status STATUS");
}

bool hr_request_parse(const struct hr_request_command *command, int argc, char **argv, struct hr_ask *ask,
                      struct hr_params *params, int *ret_exit)
{
    int option = 0;
    while ((option = hr_ask_option(ask, argc, argv, command->options, command->help, ret_exit)) != HR_OPTION_END) {
        if (option == HR_OPTION_EXIT) {
            return false;
        }
        *ret_exit = take_option(ask, option - HR_ASK_OWN, params);
        if (*ret_exit != HR_EXIT_DONE) {
            return false;
        }
    }
    *ret_exit = hr_ask_attributes(ask, argc, argv, params);
    if (*ret_exit == HR_EXIT_DONE) {
        *ret_exit = check_required(ask, command->required & ~params->present);
    }
    return *ret_exit == HR_EXIT_DONE;
}
