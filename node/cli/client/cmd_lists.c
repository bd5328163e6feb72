#include <stdlib.h>
#include <string.h>

#include "limiter/policy/amount_text.h"
#include "node/cli/client/ask.h"

static const char help[] = "usage: headroom lists add | remove NAME VALUE... [OPTION...]\n"
                           "\n"
                           "Changes a list of the limits file in the whole cluster. The change survives restarts.\n"
                           "A value is a text, an address, or a network such as 192.0.2.0/24; at most 1000 at a time.\n"
                           "\n"
                           "  --ttl TIME        undo the change after this time, such as 1h\n" HR_ASK_HELP "\n"
                           "Exit status: 0 done, 2 wrong usage or no such list, 3 the node did not answer.\n";

static void pack_values(struct hr_packer *packer, char *const *values, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(packer, hr_span_of(values[i]));
    }
}

static int send_values(const struct hr_ask *ask, const struct hr_ask_flag *flag, struct hr_params *params,
                       char *const *values, uint32_t count)
{
    struct hr_packer measure = {0};
    pack_values(&measure, values, count);
    struct hr_packer packer = {.at = malloc(measure.wanted + 1), .room = measure.wanted};
    if (packer.at == NULL) {
        return hr_cmd_fail_errno("cannot send the values", "");
    }
    pack_values(&packer, values, count);
    params->values = (struct hr_values){.packed = hr_packer_bytes(&packer), .count = count};
    int status = hr_ask_flag(ask, params, flag);
    free(packer.at);
    return status;
}

int hr_cmd_lists(int argc, char **argv)
{
    enum { TTL = HR_ASK_OWN };
    static const struct option options[] = {{"ttl", required_argument, NULL, TTL}, HR_ASK_OPTIONS};
    static const struct hr_ask_flag add = {HR_METHOD_LISTS_ADD, "added", "added", "nothing was added"};
    static const struct hr_ask_flag remove = {HR_METHOD_LISTS_REMOVE, "removed", "removed", "nothing was removed"};
    struct hr_ask ask = HR_ASK_INIT(argv[0]);
    struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME) | HR_PARAM_BIT(HR_PARAM_VALUES)};
    int option = 0, status = HR_EXIT_DONE;
    while ((option = hr_ask_option(&ask, argc, argv, options, help, &status)) != HR_OPTION_END) {
        if (option != TTL) {
            return status;
        }
        if (hr_period_parse(hr_span_of(optarg), &params.ttl_ns) != HR_OK) {
            return hr_cmd_usage(ask.command, "--ttl must be a time with a unit, such as 90s or 1h, from 1ms to 366d");
        }
        params.present |= HR_PARAM_BIT(HR_PARAM_TTL);
    }
    int count = argc - optind - 2;
    if (count < 1 || (strcmp(argv[optind], "add") != 0 && strcmp(argv[optind], "remove") != 0)) {
        return hr_cmd_usage(ask.command, "lists takes add or remove, a list's NAME, and one VALUE or more");
    }
    if (count > HR_VALUES_MAX) {
        return hr_cmd_usage(ask.command, "at most %d values at a time", HR_VALUES_MAX);
    }
    params.name = hr_span_of(argv[optind + 1]);
    return send_values(&ask, strcmp(argv[optind], "add") == 0 ? &add : &remove, &params, argv + optind + 2,
                       (uint32_t)count);
}
