#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/text/value_text.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

static const struct hr_help help = {
    .before = "usage: headroom status [OPTION...]\n"
              "\n"
              "Says whether a node is healthy and, if not, what to do. With --all, or into a pipe or file, it\n"
              "then prints the node's state: decisions, limits, memory, store and cluster.\n"
              "docs/reference/cli-and-status.md explains each key.\n",
    .after = "Exit status: 0 it answered, healthy or not, 2 wrong usage, 3 the node did not answer.\n",
};

static enum hr_err print_text(const char *before, struct hr_span map, const char *key, const char *after)
{
    struct hr_span text;
    enum hr_err err = hr_unpack_word(map, hr_span_of(key), &text);
    if (err == HR_OK) {
        (void)fputs(before, stdout);
        hr_text_print(stdout, text);
        (void)fputs(after, stdout);
    }
    return err;
}

/* Prints nothing for a node of a release that does not judge its health. */
static enum hr_err print_health(struct hr_span result)
{
    struct hr_items problems;
    if (hr_items_begin(hr_pairs_find(result, HR_SPAN("problems")), &problems) != HR_OK) {
        return HR_OK;
    }
    enum hr_err err = print_text("", result, "node", problems.left == 0 ? " is healthy.\n" : " needs attention:\n");
    for (struct hr_span problem; err == HR_OK && hr_items_next(&problems, &problem);) {
        err = print_text("  - ", problem, "what", "\n");
        if (err == HR_OK) {
            err = print_text("    ", problem, "advice", "\n");
        }
        if (err == HR_OK && hr_pairs_find(problem, HR_SPAN("runbook")).bytes > 0) { /* older nodes name none */
            err = print_text("    Runbook for ", problem, "kind", ": ");
            if (err == HR_OK) {
                err = print_text("", problem, "runbook", "\n");
            }
        }
    }
    (void)fputc('\n', stdout);
    return err;
}

/* Prints nothing for an empty array. */
static enum hr_err print_names(const char *before, struct hr_span array)
{
    struct hr_items names;
    enum hr_err err = hr_items_begin(array, &names);
    for (struct hr_span value, name; err == HR_OK && hr_items_next(&names, &value); before = ", ") {
        err = hr_unpack_text(&(struct hr_unpacker){value}, &name);
        if (err == HR_OK) {
            (void)fputs(before, stdout);
            hr_text_print(stdout, name);
        }
    }
    return err;
}

static enum hr_err print_unused_limit(struct hr_span limit)
{
    uint64_t requests;
    enum hr_err err = hr_unpack_whole(&(struct hr_unpacker){hr_pairs_find(limit, HR_SPAN("requests"))}, &requests);
    if (err == HR_OK) {
        err = print_text("note: limit ", limit, "name", "");
    }
    if (err == HR_OK) {
        (void)printf(" has applied to none of %" PRIu64 " requests in this region", requests);
        err = print_names("; its key is ", hr_pairs_find(limit, HR_SPAN("key")));
    }
    if (err == HR_OK) {
        err = print_names("; it has conditions on ", hr_pairs_find(limit, HR_SPAN("when")));
    }
    (void)fputc('\n', stdout);
    return err;
}

/* Older nodes name none. */
static enum hr_err print_unused_limits(struct hr_span result)
{
    struct hr_items limits;
    if (hr_items_begin(hr_pairs_find(result, HR_SPAN("unused_limits")), &limits) != HR_OK || limits.left == 0) {
        return HR_OK;
    }
    enum hr_err err = HR_OK;
    (void)fputc('\n', stdout);
    for (struct hr_span limit; err == HR_OK && hr_items_next(&limits, &limit);) {
        err = print_unused_limit(limit);
    }
    (void)fputs("A limit applies only to requests that have every attribute of its key, meet its conditions,\n"
                "and name it if they have `limits`.\n",
                stdout);
    return err;
}

static enum hr_err print(const struct hr_ask *ask, bool shows_all, struct hr_span result)
{
    const bool has_verdict = hr_pairs_find(result, HR_SPAN("problems")).bytes > 0;
    if (!ask->json && !shows_all && has_verdict && isatty(STDOUT_FILENO) == 1) {
        return hr_status_print_summary(result);
    }
    if (!ask->json) {
        static const char *const printed[] = {"problems", "unused_limits", NULL};
        enum hr_err err = print_health(result);
        if (err == HR_OK) {
            err = hr_value_print_except(stdout, result, printed);
        }
        return err == HR_OK ? print_unused_limits(result) : err;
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
    bool shows_all = false;
    const struct hr_option options[] = {
        {"all", NULL, "on a terminal, also print the node's state", .flag = &shows_all},
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count > 0) {
        return hr_cmd_usage("status takes no argument, not %s", operands.at[0]);
    }
    int status = hr_ask_once(&ask, &client, HR_METHOD_STATUS, NULL, &result);
    if (status == HR_EXIT_DONE) {
        status = print(&ask, shows_all, result) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(&client);
        hr_client_close(&client);
    }
    return status;
}
