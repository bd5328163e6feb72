/* Member table: a node's answer to `members`, for the commands that list the nodes or ask each of them.
 *
 * Thread: any. Memory: the caller's; keep it off small stacks. Its spans are borrowed from the answer. */
#ifndef HR_CLI_CLIENT_MEMBER_TABLE_H
#define HR_CLI_CLIENT_MEMBER_TABLE_H

#include "base/err.h"
#include "base/span.h"
#include "gossip/swim/member.h"

enum hr_member_column {
    HR_COLUMN_NAME,
    HR_COLUMN_REGION,
    HR_COLUMN_STATE,
    HR_COLUMN_RPC,
    HR_COLUMN_GOSSIP,
};
#define HR_COLUMN_COUNT (HR_COLUMN_GOSSIP + 1)

#define HR_LEVEL_UNSTATED UINT64_MAX

struct hr_member_row {
    struct hr_span texts[HR_COLUMN_COUNT];
    uint64_t incarnation;
    uint64_t level;           /* of the protocol; HR_LEVEL_UNSTATED if the asked node is too old to tell */
    uint32_t owned, stood_by; /* partitions */
};

struct hr_member_table {
    uint64_t view;
    bool has_partitions;
    uint32_t count, hidden_count;
    struct hr_member_row rows[HR_MEMBERS_MAX];
};

/* Sorts the rows by region and name. False: the answer cannot be decoded. */
HR_MUST bool hr_member_table_read(struct hr_span result, struct hr_member_table *table);

/* Removes the nodes that have stopped cleanly or were forgotten, and counts them in hidden_count. */
void hr_member_table_hide_departed(struct hr_member_table *table);

#endif
