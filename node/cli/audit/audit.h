/* `headroom audit`: searches the decision logs of a region's nodes, or files. The parts that its files share.
 *
 * Functions that return an exit status have printed why where it is not HR_EXIT_DONE. Thread: the main one. */
#ifndef HR_NODE_CLI_AUDIT_AUDIT_H
#define HR_NODE_CLI_AUDIT_AUDIT_H

#include <stdio.h>

#include "node/audit/query.h"
#include "node/cli/client/ask.h"

#define HR_AUDIT_PATHS_MAX 256

enum hr_audit_reach { HR_AUDIT_REGION, HR_AUDIT_NODE, HR_AUDIT_CLUSTER };

struct hr_audit_request {
    struct hr_ask ask;
    struct hr_params params; /* its attributes */
    const char *since, *until, *kind;
    uint64_t last;                             /* only so many of the newest entries; 0: all */
    int reach;                                 /* an enum hr_audit_reach */
    const char *config, *secret_file, *limits; /* these and the paths are for files */
    const char *paths[HR_AUDIT_PATHS_MAX];
    uint32_t path_count;
};

/* The entries found so far. Each source adds its newest first. */
struct hr_audit_found {
    struct hr_audit_line {
        char *text; /* with a NUL, without a newline */
        size_t number;
    } * lines;
    size_t count, room;
    bool skips_regions; /* the cluster has regions that were not asked */
};

/* False: no memory, and that was said. */
HR_MUST bool hr_audit_found_add(struct hr_audit_found *found, struct hr_span line);

/* The params of audit.search, for a source that has given `taken` entries; cursor may be empty. Good until the next
 * call. */
struct hr_span hr_audit_request_pack(const struct hr_audit_request *request, uint64_t taken, struct hr_span cursor);

/* Both keep what they have found if a part fails. */
HR_MUST int hr_audit_search_nodes(const struct hr_audit_request *request, struct hr_audit_found *found);
HR_MUST int hr_audit_search_files(const struct hr_audit_request *request, struct hr_audit_found *found);

/* One entry for people. Hashes of the values that were asked for are shown as those values. */
void hr_audit_print(FILE *out, struct hr_span line, const struct hr_params *asked);

#endif
