/* GeoIP: fields of MaxMind DB files (.mmdb), as the stage looks them up.
 *
 * A database is copied into memory, so that a lookup never waits for the disk, and an updater may overwrite the file.
 *
 * Thread: one at a time for each hr_geoip_files; lookups on any. Memory: heap and anonymous files, owned by it. */
#ifndef HR_NODE_CONFIG_LIMITS_GEOIP_MAXMINDDB_H
#define HR_NODE_CONFIG_LIMITS_GEOIP_MAXMINDDB_H

#include "base/err.h"
#include "base/span.h"
#include "limiter/policy/policy.h"
#include "node/text/problem.h"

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

#endif
