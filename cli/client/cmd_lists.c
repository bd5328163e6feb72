#include <stdlib.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/text/attribute_text.h"

static const struct hr_help help = {
    .before = "usage: headroom lists add | remove NAME VALUE... [OPTION...]\n"
              "\n"
              "Changes a list of the limits file in the whole cluster. The change survives restarts.\n"
              "A value is a text, an address, or a network such as 192.0.2.0/24; at most 1000 at a time.\n",
    .after = "Exit status: 0 done, 2 wrong usage or no such list, 3 the node did not answer.\n",
    .subcommands = "add remove",
};

static void pack_values(struct hr_packer *packer, char *const *values, uint32_t count)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(packer, hr_attribute_shorten(HR_SPAN(""), hr_span_of(values[i]), room));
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
    static const struct hr_ask_flag add = {HR_METHOD_LISTS_ADD, "added", "added", "nothing was added"};
    static const struct hr_ask_flag remove = {HR_METHOD_LISTS_REMOVE, "removed", "removed", "nothing was removed"};
    struct hr_ask ask;
    struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME) | HR_PARAM_BIT(HR_PARAM_VALUES)};
    const struct hr_option options[] = {
        {"ttl", "TIME", "undo the change after this time, such as 1h", .period = &params.ttl_ns,
         .must = "be a time with a unit, such as 90s or 1h, from 1ms to 366d"},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    params.present |= params.ttl_ns > 0 ? HR_PARAM_BIT(HR_PARAM_TTL) : 0;
    if (operands.count < 3 || (strcmp(operands.at[0], "add") != 0 && strcmp(operands.at[0], "remove") != 0)) {
        return hr_cmd_usage("lists takes add or remove, a list's NAME, and one VALUE or more");
    }
    if (operands.count - 2 > HR_VALUES_MAX) {
        return hr_cmd_usage("at most %d values at a time", HR_VALUES_MAX);
    }
    params.name = hr_span_of(operands.at[1]);
    return send_values(&ask, strcmp(operands.at[0], "add") == 0 ? &add : &remove, &params, operands.at + 2,
                       operands.count - 2);
}
