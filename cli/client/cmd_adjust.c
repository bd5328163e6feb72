/* The commands that change counters without deciding a request. */
#include "cli/client/client.h"
#include "cli/commands.h"
#include "rpc/msgpack/reader.h"

#define BILL_ADVICE "To let a customer in and still bill them, use: headroom override set --ttl"

static const struct hr_request_command charge = {
    .help.before = "usage: headroom charge ATTRIBUTE... [OPTION...]\n"
                   "\n"
                   "Books the cost of work that is done, such as tokens or bytes, even beyond the limit.\n"
                   "A counter that is in debt denies every request.\n" HR_ATTRIBUTES_HELP,
    .cost = "the request's cost (default 1). A limit with its own cost computes the amount from the attributes, as in "
            "a check; the others book N",
    .limits = "only these limits, with commas between them",
    .id = "the same ID within 60 s charges only once",
    .help.after = "Exit status: 0 charged, 1 there was nothing to charge, 2 wrong usage, 3 the node did not answer.\n",
};

static const struct hr_request_command refund = {
    .help.before = "usage: headroom refund ATTRIBUTE... --cost N [OPTION...]\n"
                   "\n"
                   "Refunds the cost of an allowed request with these attributes, up to the full limit.\n"
                   "To free the slots of a concurrency limit, use headroom release.\n" HR_ATTRIBUTES_HELP,
    .cost = "the request's cost. A limit with its own cost computes the amount from the attributes, as in a check; the "
            "others get N back",
    .limits = "only these limits, with commas between them",
    .age = "how long ago it was charged, such as 90s: a later window gets nothing",
    .id = "the same ID within 60 s refunds only once",
    .required = HR_PARAM_BIT(HR_PARAM_COST),
    .help.after =
        "Exit status: 0 given back, 1 there was nothing to give back, 2 wrong usage, 3 the node did not answer.\n",
};

static const struct hr_request_command reset = {
    .help.before =
        "usage: headroom reset ATTRIBUTE... --limits NAMES [OPTION...]\n"
        "\n"
        "Clears the counters and penalties that these limits keep for the key in the attributes.\n"
        "What a quota had counted is then missing from the bill; headroom override set keeps it.\n" HR_ATTRIBUTES_HELP,
    .limits = "the limits, with commas between them",
    .required = HR_PARAM_BIT(HR_PARAM_LIMITS),
    .help.after = "Exit status: 0 cleared, 1 there was nothing to clear, 2 wrong usage, 3 the node did not answer.\n",
};

static const struct hr_request_command report = {
    .help.before = "usage: headroom report ATTRIBUTE... --status STATUS [OPTION...]\n"
                   "\n"
                   "Reports how a request ended, for circuit breakers, penalties with on_status and limits with "
                   "refund_on.\n" HR_ATTRIBUTES_HELP,
    .cost = "for refund_on: the request's cost (default 1)",
    .limits = "for refund_on: only these limits, with commas between them",
    .age = "for refund_on: how long ago it was checked, such as 90s: a later window gets nothing",
    .id = "the same ID within 60 s refunds only once",
    .status = "a number such as 503, or timeout",
    .required = HR_PARAM_BIT(HR_PARAM_STATUS),
    .help.after = "Exit status: 0 reported, 2 wrong usage, 3 the node did not answer.\n",
};

static int adjust(int argc, char **argv, const struct hr_request_command *command, const struct hr_ask_flag *flag)
{
    struct hr_ask ask;
    struct hr_params params;
    int status = hr_request_parse(command, argc, argv, &ask, &params);
    return status == HR_EXIT_DONE ? hr_ask_flag(&ask, &params, flag) : status;
}

int hr_cmd_charge(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_CHARGE, "charged", "charged", "there was nothing to charge"};
    return adjust(argc, argv, &charge, &flag);
}

int hr_cmd_refund(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_REFUND, "refunded", "refunded", "there was nothing to give back"};
    return adjust(argc, argv, &refund, &flag);
}

/* A quota with keep_previous is taken to be billed. The role `check` may reset a limit, but not read it. */
static void warn_if_billed(struct hr_client *client, struct hr_span name)
{
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME), .name = name};
    struct hr_span limit;
    bool keeps_previous = false;
    if (hr_client_call(client, HR_METHOD_LIMITS_GET, &params, &limit) == HR_CLIENT_ANSWERED) {
        hr_map_read_optional(limit, (const struct hr_map_field[]){{"keep_previous", .flag = &keeps_previous}, {0}});
    } else if (client->status == HEADROOM_PERMISSION_DENIED) {
        (void)fprintf(stderr,
                      "note: this token cannot read %.*s. If that is a billed quota, the cleared usage is missing from "
                      "the bill. " BILL_ADVICE "\n",
                      (int)name.bytes, name.at);
    }
    if (keeps_previous) {
        (void)fprintf(stderr,
                      "warning: %.*s has keep_previous, and the cleared usage is missing from the bill. " BILL_ADVICE
                      "\n",
                      (int)name.bytes, name.at);
    }
}

int hr_cmd_reset(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_RESET, "reset", "cleared", "there was nothing to clear"};
    struct hr_ask ask;
    struct hr_params params;
    struct hr_client client;
    int status = hr_request_parse(&reset, argc, argv, &ask, &params);
    if (status == HR_EXIT_DONE) {
        status = hr_ask_open(&ask, &client);
    }
    if (status != HR_EXIT_DONE) {
        return status;
    }

    status = hr_ask_flag_of(&ask, &client, &params, &flag);
    (void)fflush(stdout);
    for (uint32_t i = 0; status == HR_EXIT_DONE && i < params.limit_count; i++) {
        warn_if_billed(&client, params.limits[i]);
    }
    hr_client_close(&client);
    return status;
}

int hr_cmd_report_status(int argc, char **argv)
{
    static const struct hr_ask_flag flag = {HR_METHOD_REPORT, "reported", "reported", "it was not reported"};
    return adjust(argc, argv, &report, &flag);
}
