#include <stdio.h>

#include "node/cli/client/ask.h"
#include "node/cli/commands.h"
#include "node/text/value_text.h"

static const struct hr_help help = {
    .before = "usage: headroom status [OPTION...]\n"
              "\n"
              "Prints a node's state: decisions, limits, memory, store and cluster.\n",
    .after = "Exit status: 0 done, 2 wrong usage, 3 the node did not answer.\n",
};

static enum hr_err print(const struct hr_ask *ask, struct hr_span result)
{
    if (!ask->json) {
        return hr_value_print(stdout, result);
    }
    enum hr_err err = hr_value_print_json(stdout, result);
    (void)fputc('\n', stdout);
    return err;
}

int hr_cmd_status(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_client client;
    struct hr_span result;
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, NULL, &ask);
    if (operands.count > 0) {
        return hr_cmd_usage("status takes no argument, not %s", operands.at[0]);
    }
    int status = hr_ask_once(&ask, &client, HR_METHOD_STATUS, NULL, &result);
    if (status == HR_EXIT_DONE) {
        status = print(&ask, result) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(&client);
        hr_client_close(&client);
    }
    return status;
}
