#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/client/client.h"
#include "cli/client/member_table.h"
#include "cli/commands.h"
#include "node/text/value_text.h"

static const struct hr_help help = {
    .before = "usage: headroom members [--all] [--partitions] [OPTION...]\n"
              "       headroom members forget NAME [OPTION...]\n"
              "\n"
              "Lists the cluster's nodes as one node sees them, by region and name.\n"
              "A dead node still counts when its region's majority is computed, until you forget it.\n"
              "Forget only a node that will not come back. If its region has lost the majority, this is\n"
              "refused: see headroom region recover.\n",
    .after = "Exit status: 0 done, 2 wrong usage, no dead node of that name, or no majority, 3 the node\n"
             "did not answer.\n",
    .subcommands = "forget",
};

static const char *const titles[HR_COLUMN_COUNT] = {"name", "region", "state", "rpc", "gossip"};

/* --- printing --- */

/* Names and addresses are ASCII: bytes are columns. */
static int width_of(const struct hr_member_table *table, int column)
{
    size_t width = strlen(titles[column]);
    for (uint32_t i = 0; i < table->count; i++) {
        width = hr_max(width, table->rows[i].texts[column].bytes);
    }
    return (int)width;
}

static int incarnation_width(const struct hr_member_table *table)
{
    int width = (int)sizeof("incarnation") - 1;
    for (uint32_t i = 0; i < table->count; i++) {
        const int digits = snprintf(NULL, 0, "%" PRIu64, table->rows[i].incarnation);
        if (digits > width) {
            width = digits;
        }
    }
    return width;
}

static void print_text(struct hr_span text, int width)
{
    hr_text_print(stdout, text);
    (void)printf("%*s", width - (int)text.bytes + 2, "");
}

static void print_table(const struct hr_member_table *table)
{
    const bool has_levels = table->count > 0 && table->rows[0].level != HR_LEVEL_UNSTATED;
    const int digits = incarnation_width(table);
    int widths[HR_COLUMN_COUNT];
    (void)printf("view %" PRIu64 "\n", table->view);
    for (int column = 0; column < HR_COLUMN_COUNT; column++) {
        widths[column] = width_of(table, column);
        print_text(hr_span_of(titles[column]), widths[column]);
    }
    (void)printf("%*s%s%s\n", digits, "incarnation", table->has_partitions ? "   owns    standby" : "",
                 has_levels ? "  level" : "");
    for (uint32_t i = 0; i < table->count; i++) {
        const struct hr_member_row *row = &table->rows[i];
        for (int column = 0; column < HR_COLUMN_COUNT; column++) {
            print_text(row->texts[column], widths[column]);
        }
        (void)printf("%*" PRIu64, digits, row->incarnation);
        if (table->has_partitions) {
            (void)printf("  %5" PRIu32 "  %9" PRIu32, row->owned, row->stood_by);
        }
        if (has_levels) {
            (void)printf("  %5" PRIu64, row->level);
        }
        (void)putchar('\n');
    }
    if (table->hidden_count > 0) {
        (void)printf("--all shows %" PRIu32 " more that left or %s forgotten\n", table->hidden_count,
                     table->hidden_count == 1 ? "was" : "were");
    }
}

static enum hr_err print(const struct hr_ask *ask, bool shows_all, struct hr_span result)
{
    static struct hr_member_table table;
    if (ask->json) {
        enum hr_err err = hr_value_print_json(stdout, result);
        (void)fputc('\n', stdout);
        return err;
    }
    if (!hr_member_table_read(result, &table)) {
        return HR_E_INVALID;
    }
    if (!shows_all) {
        hr_member_table_hide_departed(&table);
    }
    print_table(&table);
    return HR_OK;
}

/* --- asking --- */

static int list_members(const struct hr_ask *ask, bool shows_all, bool with_partitions)
{
    struct hr_client client;
    struct hr_span result;
    struct hr_params params = {.partitions = with_partitions};
    params.present = with_partitions ? HR_PARAM_BIT(HR_PARAM_PARTITIONS) : 0;
    int status = hr_ask_once(ask, &client, HR_METHOD_MEMBERS, &params, &result);
    if (status == HR_EXIT_DONE) {
        status = print(ask, shows_all, result) == HR_OK ? HR_EXIT_DONE : hr_ask_garbage(&client);
        hr_client_close(&client);
    }
    return status;
}

static int forget_member(const struct hr_ask *ask, const char *name)
{
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_NAME), .name = hr_span_of(name)};
    const struct hr_ask_flag flag = {HR_METHOD_MEMBERS_FORGET, "forgotten", "forgotten", "it was not forgotten"};
    if (!hr_node_name_is_valid(params.name)) {
        return hr_cmd_usage("a node's name must be 1 to 64 of a-z, 0-9 and -, not \"%s\"", name);
    }
    return hr_ask_flag(ask, &params, &flag);
}

int hr_cmd_members(int argc, char **argv)
{
    struct hr_ask ask;
    bool shows_all = false, with_partitions = false;
    const struct hr_option options[] = {
        {"all", NULL, "also list the nodes that have left or were forgotten, as --json does", .flag = &shows_all},
        {"partitions", NULL,
         "also print how many partitions each node of the region holds as owner and as standby; --json lists them",
         .flag = &with_partitions},
        {"p", NULL, "", .flag = &with_partitions}, /* --profile would make this abbreviation ambiguous */
        {0},
    };
    const struct hr_operands operands = hr_ask_parse(argc, argv, &help, options, &ask);
    if (operands.count == 0) {
        return list_members(&ask, shows_all, with_partitions);
    }
    if (strcmp(operands.at[0], "forget") != 0) {
        return hr_cmd_usage("expected forget or no argument, not %s", operands.at[0]);
    }
    if (operands.count != 2 || with_partitions) {
        return hr_cmd_usage("members forget takes one NAME, and no --partitions");
    }
    return forget_member(&ask, operands.at[1]);
}
