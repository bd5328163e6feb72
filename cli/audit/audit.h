/* `headroom audit`: searches the decision logs of a region's nodes, or files. Private to the command.
 *
 * Thread: the main one. */
#ifndef HR_CLI_AUDIT_AUDIT_H
#define HR_CLI_AUDIT_AUDIT_H

#include <stdio.h>

#include "cli/client/client.h"
#include "node/audit/query.h"
#include "rpc/api/hex.h"

/* --- the search ---
 * Functions that return an exit status have printed why where it is not HR_EXIT_DONE. */

#define HR_AUDIT_PATHS_MAX 256

enum hr_audit_reach { HR_AUDIT_REGION, HR_AUDIT_NODE, HR_AUDIT_CLUSTER };

struct hr_audit_request {
    struct hr_ask ask;
    struct hr_params params; /* its attributes */
    const char *since, *until, *kind;
    uint64_t last;                             /* only so many of the newest entries; 0: all */
    bool follows;                              /* it goes on printing new entries */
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
    } *lines;
    size_t count, room;
    FILE *notes;        /* for people, after the entries; NULL: there are none */
    bool skips_regions; /* the cluster has regions that were not asked */
};

/* False: no memory, and that was said. */
HR_MUST bool hr_audit_found_add(struct hr_audit_found *found, struct hr_span line);

/* Keeps only the first `count` entries. */
void hr_audit_found_cut(struct hr_audit_found *found, size_t count);

/* Notes how far back a node's log or a file was searched. `reached` is empty if that is not known. */
void hr_audit_found_note_reach(struct hr_audit_found *found, const char *source, const char *reached);

/* Where the search of one log stands. Zero-filled: at its start. */
struct hr_audit_source {
    const char *node, *region; /* NULL: the log of the node that is asked */
    uint64_t taken;            /* entries */
    char cursor[HR_LEASE_TEXT_BYTES + 1];
    char after[HR_LEASE_TEXT_BYTES + 1]; /* the position at which an earlier search began; empty: none */
};

/* The params of the next audit.search. Good until the next call. */
struct hr_span hr_audit_request_pack(const struct hr_audit_request *request, const struct hr_audit_source *source);

/* Prints the entries in order of time, and leaves none. */
void hr_audit_found_print(const struct hr_audit_request *request, struct hr_audit_found *found);

/* Prints what the nodes have logged and go on logging. Returns only if the first call fails, or the output does. */
HR_MUST int hr_audit_follow(const struct hr_audit_request *request);

/* Both keep what they have found if a part fails. */
HR_MUST int hr_audit_search_nodes(const struct hr_audit_request *request, struct hr_audit_found *found);
HR_MUST int hr_audit_search_files(const struct hr_audit_request *request, struct hr_audit_found *found);

/* One entry for people. Hashes of the values that were asked for are shown as those values. */
void hr_audit_print(FILE *out, struct hr_span line, const struct hr_params *asked);

/* --- gunzip_zlib.c ---
 * Gunzip: lets a search, which reads backwards, read a log that was compressed with gzip. */

bool hr_is_gzip(int fd);

/* Returns a descriptor of a nameless temporary file with the contents of `fd`, which stays open. -1, with errno:
 * EBADMSG if it is damaged or cut short, EFBIG if it holds over 16 GiB. */
int hr_gunzip(int fd);

#endif
