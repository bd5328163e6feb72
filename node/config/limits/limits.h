/* Parts of the limits file: lists, time zones, GeoIP databases, checks across limits, and notes. For the file's
 * parser (limits_yaml.h), the admin methods and the commands.
 *
 * Thread: any, one at a time for each object. */
#ifndef HR_NODE_CONFIG_LIMITS_LIMITS_H
#define HR_NODE_CONFIG_LIMITS_LIMITS_H

#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/calendar/zone.h"
#include "limiter/policy/list.h"
#include "limiter/policy/policy.h"
#include "node/config/limits/limits_yaml.h"
#include "node/config/limits/list_entry.h"
#include "node/text/problem.h"

/* --- limits_notes.c ---
 * Notes on a limits file: what is valid, but probably not what its author meant.
 * Thread: any. Memory: the caller's. */

#define HR_NOTES_MAX 16 /* a person reads no more */
#define HR_NOTE_BYTES 384

/* The first HR_NOTES_MAX sentences. */
struct hr_notes {
    uint32_t count;
    char texts[HR_NOTES_MAX][HR_NOTE_BYTES];
};

__attribute__((format(printf, 2, 3))) void hr_notes_add(struct hr_notes *notes, const char *format, ...);

/* region_count 0: it is not known. */
void hr_notes_add_limits(struct hr_notes *notes, const struct hr_limits_file *file, uint32_t region_count);

/* The part of those notes that is about the contents of lists, which change without an edit of the limits file. */
void hr_notes_add_lists(struct hr_notes *notes, const struct hr_limits_file *file);

/* Where a node takes the calls of gateways: forward auth at listen.api, Envoy at listen.grpc. */
struct hr_gateway_doors {
    bool has_forward_auth, has_envoy;
    bool holds_slots;
    uint64_t max_delay_ns;
};

/* What cannot work behind a gateway, or means something else there. One note of each kind names its first case. */
void hr_notes_add_gateways(struct hr_notes *notes, const struct hr_limits_file *file, struct hr_gateway_doors doors);

/* Where a replay of an access log differs from the proxy that wrote the log. */
void hr_notes_add_access_log(struct hr_notes *notes, const struct hr_limits_file *file);

/* --- borrowing.c ---
 * Borrowing: whether a limit's borrow_from names a lender that can serve it (limiter/decide/loan.h).
 * Thread: any. Memory: the caller's. Time: linear in the number of limits, for a limit that borrows. */

/* Why the limit that `borrower` names cannot lend, as the rest of a sentence about that limit. NULL: it can, or the
 * limit does not borrow. */
const char *hr_borrowing_fault(const struct hr_limit *borrower, const struct hr_limit *limits, uint32_t count);

/* Notes the requests for which a limit of a valid file cannot borrow. */
void hr_notes_add_borrowing(struct hr_notes *notes, const struct hr_limits_file *file, const struct hr_limit *borrower);

/* --- geoip_maxminddb.c ---
 * GeoIP: fields of MaxMind DB files (.mmdb), as the stage looks them up.
 *
 * A database is copied into memory, so that a lookup never waits for the disk, and an updater may overwrite the file.
 * Thread: one at a time for each hr_geoip_files; lookups on any. Memory: heap and anonymous files, owned by it. */

/* The databases of one limits file: each is read once. Zero-filled is empty. */
struct hr_geoip_files {
    struct hr_geoip_database *databases;
    struct hr_geoip_field *fields;
};

/* `field` is a path into a record, such as "country.iso_code" or "subdivisions.0.iso_code". *ret_geoip is valid as long
 * as `files`. HR_E_NOT_FOUND: the field is wrong. Any other: the file is. ret_problem->what says why. */
HR_MUST enum hr_err hr_geoip_open(struct hr_geoip_files *files, const char *path, struct hr_span field,
                                  struct hr_geoip *ret_geoip, struct hr_problem *ret_problem);

void hr_geoip_files_free(struct hr_geoip_files *files);

/* --- list_file.c ---
 * List files: one entry on each line, which is a text, an address or a network.
 *
 * White space around an entry and empty lines are ignored. A comment begins with "#" at the start of a line or after
 * white space; after an address or a network also with ";", as in public block lists.
 * Thread: any. Memory: none. */

#define HR_LIST_FILE_BYTES_MAX ((size_t)1 << 30)

/* Checks every line, and adds the entries to *size and *report. False: *ret_problem says what is wrong, at
 * PATH:LINE:COLUMN. */
bool hr_list_file_measure(struct hr_span text, const char *path, struct hr_list_size *size,
                          struct hr_list_report *report, struct hr_problem *ret_problem);

/* Adds the entries of a text that was measured. */
void hr_list_file_add(struct hr_span text, struct hr_list *list);

/* --- notes_patterns.c ---
 * Notes on the patterns of a condition that no ordinary request matches, such as a regular expression. For
 * limits_notes.c.
 * Thread: any. Memory: the caller's. */

/* subject: whose condition it is, such as "the rule banned". */
void hr_notes_add_patterns(struct hr_notes *notes, const struct hr_limits_file *file, const char *subject,
                           const struct hr_condition *condition);

/* --- zone_file.c ---
 * Zone files: IANA time zones by name from the machine's zoneinfo, $TZDIR or /usr/share/zoneinfo.
 *
 * A name is [A-Za-z0-9_+/-], relative and without `..`, so that none leads out of that folder.
 * Thread: any, one call at a time for each list. Memory: heap, owned by the list. */

#define HR_ZONE_NAME_BYTES_MAX 64

/* The zones of one limits file: each is read once. Zero-filled is empty. */
struct hr_zone_list {
    struct hr_zone_entry *first;
};

/* UTC is NULL, which every use of a zone takes for UTC. HR_E_NOT_FOUND: no zone of that name. HR_E_MEMORY. Any other:
 * its file is damaged or cannot be read. *ret_zone is valid as long as the list. */
HR_MUST enum hr_err hr_zone_list_find(struct hr_zone_list *list, struct hr_span name, const struct hr_zone **ret_zone);

void hr_zone_list_free(struct hr_zone_list *list);

#endif
