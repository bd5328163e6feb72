/* The UTC offsets of one IANA time zone, parsed from a TZif file (RFC 8536). From version 2 on, the parser reads the
 * 64-bit block and the footer, whose rule applies after the last transition. Version 1 has only 32-bit times.
 *
 * The caller reads the file.
 * Thread: any once parsed (read-only). Memory: the caller's, bounded by HR_ZONE_TRANSITIONS_MAX. */
#ifndef HR_LIMITER_CALENDAR_ZONE_H
#define HR_LIMITER_CALENDAR_ZONE_H

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/span.h"
#include "limiter/calendar/zone_rule.h"

#define HR_ZONE_TRANSITIONS_MAX 2048
#define HR_ZONE_TYPES_MAX 256
#define HR_ZONE_FILE_BYTES_MAX (256 * 1024)

struct hr_zone {
    size_t transition_count;
    int32_t first_offset_s;                    /* before the first transition */
    int64_t at_s[HR_ZONE_TRANSITIONS_MAX];     /* Unix seconds, ascending */
    int32_t offset_s[HR_ZONE_TRANSITIONS_MAX]; /* seconds east of UTC from at_s[i] on; neighbors always differ */
    bool has_rule;                             /* false: the last offset applies forever */
    int64_t rule_since_s;                      /* the rule applies from this time on; INT64_MIN: always */
    struct hr_zone_rule rule;
    uint32_t id;     /* hash of the name, so that a tzdata update does not change it; never 0 */
    uint64_t digest; /* hash of the file; identifies the zone at protocol level 0 */
};

/* Parses a whole TZif file, and checks every count against the file's size. On an error *ret_zone is unspecified.
 * HR_E_TRUNCATED: the file ends early. HR_E_TOO_MANY: it exceeds a bound above. HR_E_CORRUPT: it is not a consistent
 * TZif file. HR_E_INVALID: its times include leap seconds, unlike Unix time. */
HR_MUST enum hr_err hr_zone_parse(struct hr_span tzif, struct hr_zone *ret_zone);

/* Sets zone->id. Without this call, the id is a hash of the file. */
void hr_zone_set_name(struct hr_zone *zone, struct hr_span name);

/* at_s: Unix seconds within the years 4 to 9996. zone NULL is UTC. O(log transitions). */
struct hr_zone_offset hr_zone_offset_at(const struct hr_zone *zone, int64_t at_s);

#endif
