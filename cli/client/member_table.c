#include "cli/client/member_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rpc/msgpack/reader.h"

static bool read_row(struct hr_span map, struct hr_member_row *row)
{
    *row = (struct hr_member_row){.level = HR_LEVEL_UNSTATED};
    const struct hr_map_field fields[] = {
        {"name", .text = &row->texts[HR_COLUMN_NAME], .is_strict = true},
        {"region", .text = &row->texts[HR_COLUMN_REGION], .is_strict = true},
        {"state", .text = &row->texts[HR_COLUMN_STATE], .is_strict = true},
        {"rpc", .text = &row->texts[HR_COLUMN_RPC], .is_strict = true},
        {"gossip", .text = &row->texts[HR_COLUMN_GOSSIP], .is_strict = true},
        {"incarnation", .whole = &row->incarnation, .is_strict = true},
        {"level", .whole = &row->level, .is_strict = true},
        {0},
    };
    return hr_map_read(map, fields) == HR_OK;
}

/* Each item is the index of a row, or -1. */
static bool count_places(struct hr_items places, bool is_owner, struct hr_member_table *table)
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

static bool read_partitions(struct hr_span map, struct hr_member_table *table)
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
    const struct hr_member_row *left = a, *right = b;
    int order = compare_names(left->texts[HR_COLUMN_REGION], right->texts[HR_COLUMN_REGION]);
    return order != 0 ? order : compare_names(left->texts[HR_COLUMN_NAME], right->texts[HR_COLUMN_NAME]);
}

bool hr_member_table_read(struct hr_span result, struct hr_member_table *table)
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
    if (!is_valid || (table->has_partitions && !read_partitions(partitions, table))) {
        return false;
    }
    qsort(table->rows, table->count, sizeof(table->rows[0]), compare_rows);
    return true;
}

/* A forgotten node has the same state as one that stopped cleanly. */
void hr_member_table_hide_departed(struct hr_member_table *table)
{
    uint32_t kept = 0;
    for (const struct hr_member_row *row = table->rows; row < table->rows + table->count; row++) {
        if (!hr_span_equal(row->texts[HR_COLUMN_STATE], HR_SPAN("left")) || row->owned + row->stood_by > 0) {
            table->rows[kept++] = *row;
        }
    }
    table->hidden_count = table->count - kept;
    table->count = kept;
}
