#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "cli/client/client.h"
#include "cli/commands.h"
#include "gossip/swim/member.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/reader.h"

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

enum { NAME, REGION, STATE, RPC, GOSSIP, TEXT_COUNT };

static const char *const titles[TEXT_COUNT] = {"name", "region", "state", "rpc", "gossip"};

struct row {
    struct hr_span texts[TEXT_COUNT];
    uint64_t incarnation;
    uint32_t owned, stood_by;
};

struct table {
    uint64_t view;
    bool has_partitions;
    uint32_t count, hidden_count;
    struct row rows[HR_MEMBERS_MAX];
};

/* --- reading --- */

static bool read_row(struct hr_span map, struct row *row)
{
    *row = (struct row){.incarnation = 0};
    const struct hr_map_field fields[] = {
        {"name", .text = &row->texts[NAME], .is_strict = true},
        {"region", .text = &row->texts[REGION], .is_strict = true},
        {"state", .text = &row->texts[STATE], .is_strict = true},
        {"rpc", .text = &row->texts[RPC], .is_strict = true},
        {"gossip", .text = &row->texts[GOSSIP], .is_strict = true},
        {"incarnation", .whole = &row->incarnation, .is_strict = true},
        {0},
    };
    return hr_map_read(map, fields) == HR_OK;
}

/* Each item is the index of a row, or -1. */
static bool count_places(struct hr_items places, bool is_owner, struct table *table)
{
    for (struct hr_span item; hr_items_next(&places, &item);) {
        int64_t place = -1;
        if (hr_unpack_signed(&(struct hr_unpacker){item}, &place) != HR_OK) {
            return false;
        }
        if (place >= 0 && place < (int64_t)table->count) {
            table->rows[place].owned += is_owner;
            table->rows[place].stood_by += !is_owner;
        }
    }
    return true;
}

static bool read_partitions(struct hr_span map, struct table *table)
{
    struct hr_items owners = {0}, standbys = {0};
    const struct hr_map_field fields[] = {
        {"owners", .items = &owners, .is_required = true},
        {"standbys", .items = &standbys, .is_required = true},
        {0},
    };
    return hr_map_read(map, fields) == HR_OK && count_places(owners, true, table) &&
           count_places(standbys, false, table);
}

static bool read_table(struct hr_span result, struct table *table)
{
    struct hr_items members = {0};
    struct hr_span member, partitions = {0};
    const struct hr_map_field fields[] = {
        {"view", .whole = &table->view, .is_required = true},
        {"members", .items = &members, .is_required = true},
        {"partitions", .value = &partitions, .is_strict = true},
        {0},
    };
    bool is_valid = hr_map_read(result, fields) == HR_OK && members.left <= HR_MEMBERS_MAX;
    for (table->count = 0; is_valid && hr_items_next(&members, &member); table->count++) {
        is_valid = read_row(member, &table->rows[table->count]);
    }
    table->has_partitions = partitions.bytes > 0;
    return is_valid && (!table->has_partitions || read_partitions(partitions, table));
}

/* --- printing --- */

/* Numbers count by their value, so eu-2 comes before eu-10. */
static int compare_names(struct hr_span a, struct hr_span b)
{
    char left[HR_MEMBER_NAME_BYTES_MAX + 1], right[HR_MEMBER_NAME_BYTES_MAX + 1];
    (void)snprintf(left, sizeof(left), "%.*s", (int)a.bytes, a.bytes > 0 ? a.at : "");
    (void)snprintf(right, sizeof(right), "%.*s", (int)b.bytes, b.bytes > 0 ? b.at : "");
    return strverscmp(left, right);
}

static int compare_rows(const void *a, const void *b)
{
    const struct row *left = a, *right = b;
    int order = compare_names(left->texts[REGION], right->texts[REGION]);
    return order != 0 ? order : compare_names(left->texts[NAME], right->texts[NAME]);
}

/* A forgotten node has the same state as one that stopped cleanly. */
static void hide_departed(struct table *table)
{
    uint32_t kept = 0;
    for (const struct row *row = table->rows; row < table->rows + table->count; row++) {
        if (!hr_span_equal(row->texts[STATE], HR_SPAN("left")) || row->owned + row->stood_by > 0) {
            table->rows[kept++] = *row;
        }
    }
    table->hidden_count = table->count - kept;
    table->count = kept;
}

/* Names and addresses are ASCII: bytes are columns. */
static int width_of(const struct table *table, int column)
{
    size_t width = strlen(titles[column]);
    for (uint32_t i = 0; i < table->count; i++) {
        width = hr_max(width, table->rows[i].texts[column].bytes);
    }
    return (int)width;
}

static void print_text(struct hr_span text, int width)
{
    hr_text_print(stdout, text);
    (void)printf("%*s", width - (int)text.bytes + 2, "");
}

static void print_table(const struct table *table)
{
    int widths[TEXT_COUNT];
    (void)printf("view %" PRIu64 "\n", table->view);
    for (int column = 0; column < TEXT_COUNT; column++) {
        widths[column] = width_of(table, column);
        print_text(hr_span_of(titles[column]), widths[column]);
    }
    (void)puts(table->has_partitions ? "incarnation   owns    standby" : "incarnation");
    for (uint32_t i = 0; i < table->count; i++) {
        const struct row *row = &table->rows[i];
        for (int column = 0; column < TEXT_COUNT; column++) {
            print_text(row->texts[column], widths[column]);
        }
        (void)printf("%11" PRIu64, row->incarnation);
        if (table->has_partitions) {
            (void)printf("  %5" PRIu32 "  %9" PRIu32, row->owned, row->stood_by);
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
    static struct table table;
    if (ask->json) {
        enum hr_err err = hr_value_print_json(stdout, result);
        (void)fputc('\n', stdout);
        return err;
    }
    if (!read_table(result, &table)) {
        return HR_E_INVALID;
    }
    if (!shows_all) {
        hide_departed(&table);
    }
    qsort(table.rows, table.count, sizeof(table.rows[0]), compare_rows);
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
