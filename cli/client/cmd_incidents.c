#include <inttypes.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/client/client.h"
#include "cli/commands.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/api/reply.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

static const struct hr_help help = {
    .before = "usage: headroom incidents [OPTION...]\n"
              "\n"
              "Lists the faults that may have made usage inexact, in all regions, the latest first.\n"
              "After a brief one, a figure is off by at most what that customer sent during it, plus units\n"
              "preallocated or lent. After a loss, it may be off by any amount.\n"
              "A node that is down now, or a lost majority, is named on standard error.\n",
    .after = "Exit status: 0 it answered, with incidents or not, 2 wrong usage, 3 the node did not answer.\n",
};

/* Start, length, cause, class, region and node. */
#define COLUMNS "%-20s  %-8s  %-17s  %-5s  %-12s  %s"

static enum hr_err print_row(struct hr_span incident)
{
    char start[HR_INSTANT_TEXT_BYTES], length[HR_WAIT_TEXT_BYTES], cause[32] = "", accuracy[16] = "";
    char region[HR_NODE_NAME_BYTES_MAX + 1] = "", node[HR_NODE_NAME_BYTES_MAX + 1] = "-";
    uint64_t start_ms = 0, length_ms = 0, count = 1;
    bool is_ongoing = false;
    const struct hr_map_field fields[] = {
        {"start_ms", .whole = &start_ms, .is_required = true},
        {"length_ms", .whole = &length_ms, .is_required = true},
        {"cause", HR_COPY_TO(cause), .is_required = true},
        {"class", HR_COPY_TO(accuracy), .is_required = true},
        {"region", HR_COPY_TO(region), .is_required = true},
        {"node", HR_COPY_TO(node)},
        {"count", .whole = &count},
        {"ongoing", .flag = &is_ongoing},
        {0},
    };
    if (hr_map_read(incident, fields) != HR_OK || hr_max(start_ms, length_ms) > HR_TIME_NS_MAX / HR_NS_PER_MS) {
        return HR_E_INVALID;
    }
    hr_instant_text((struct hr_wall){(int64_t)start_ms * HR_NS_PER_MS}, start);
    memcpy(strchr(start, '.'), "Z", sizeof("Z")); /* incidents have whole seconds */
    hr_wait_text((int64_t)length_ms, length);
    (void)printf(COLUMNS, start, length, cause, accuracy, region, node);
    (void)(count > 1 ? printf("  (%" PRIu64 " older incidents in all)\n", count)
                     : puts(is_ongoing ? "  (ongoing: the node is away)" : ""));
    return HR_OK;
}

static enum hr_err print(const struct hr_ask *ask, struct hr_span result)
{
    struct hr_items incidents;
    enum hr_err err = hr_items_begin(hr_pairs_find(result, HR_SPAN("incidents")), &incidents);
    if (err != HR_OK) {
        return err;
    }
    if (ask->json) {
        err = hr_value_print_json(stdout, result);
        (void)fputc('\n', stdout);
        return err;
    }
    (void)(incidents.left == 0 ? puts("no incidents")
                               : printf(COLUMNS "\n", "start", "length", "cause", "class", "region", "node"));
    for (struct hr_span incident; err == HR_OK && hr_items_next(&incidents, &incident);) {
        err = print_row(incident);
    }
    return err;
}

/* An incident may be recorded only after its fault has ended, so an empty list does not mean that all is well. */
static void warn_of_current_faults(struct hr_client *client)
{
    static const struct hr_params none;
    struct hr_span status;
    struct hr_items problems;
    if (hr_client_call(client, HR_METHOD_STATUS, &none, &status) != HR_CLIENT_ANSWERED ||
        hr_items_begin(hr_pairs_find(status, HR_SPAN("problems")), &problems) != HR_OK) {
        return;
    }
    char node[HR_NODE_NAME_BYTES_MAX + 1] = "";
    hr_map_read_optional(status, (const struct hr_map_field[]){{"node", HR_COPY_TO(node)}, {0}});
    (void)fflush(stdout);
    for (struct hr_span problem; hr_items_next(&problems, &problem);) {
        char kind[32] = "", what[1024] = "";
        hr_map_read_optional(
            problem, (const struct hr_map_field[]){{"kind", HR_COPY_TO(kind)}, {"what", HR_COPY_TO(what)}, {0}});
        if (strcmp(kind, "no_majority") == 0 || strcmp(kind, "member_down") == 0) {
            (void)fprintf(stderr, "warning: %s reports %s now, which this list may lack until it ends: %s\n", node,
                          kind, what);
        }
    }
}

int hr_cmd_incidents(int argc, char **argv)
{
    struct hr_ask ask;
    struct hr_client client;
    struct hr_span result;
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, NULL, &ask);
    if (operands.count > 0) {
        return hr_cmd_usage("incidents takes no argument, not %s", operands.at[0]);
    }
    int status = hr_ask_once(&ask, &client, HR_METHOD_INCIDENTS, NULL, &result);
    if (status == HR_EXIT_DONE) {
        status = print(&ask, result) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(&client);
        warn_of_current_faults(&client);
        hr_client_close(&client);
    }
    return status;
}
