/* Cap alias: the number that a strict global quota with a time zone keeps from protocol level 0.
 *
 * Messages and records identify a global limit by a hash of its definition. The hash covers the name of the time zone;
 * at level 0 it covers the zone file's bytes. An alias maps the first number to the second, so that usage survives the
 * upgrade (docs/internals/adr/0016). Merging tables is commutative and idempotent.
 *
 * Thread: one at a time. Pure. Memory: the struct; all zero is empty. */
#ifndef HR_LIMITER_STRICT_CAP_ALIAS_H
#define HR_LIMITER_STRICT_CAP_ALIAS_H

#include "base/span.h"
#include "limiter/limiter.h"

#define HR_CAP_ALIASES_MAX 1024
#define HR_CAP_ALIAS_BYTES 9 /* encoded: from 4, to 4, source 1; little-endian */

/* Of two aliases for one limit the greater source wins, then the greater number. */
enum hr_cap_alias_source {
    HR_CAP_ALIAS_ASSUMED,  /* only from 0.2.0: a member was at level 0, presumably with the same zone file */
    HR_CAP_ALIAS_INFERRED, /* the only stored rule that can be this limit's */
    HR_CAP_ALIAS_STORED,   /* a stored rule has the number that this node's zone file gives */
};

struct hr_cap_alias {
    uint32_t from, to;
    uint8_t source;
};

struct hr_cap_aliases {
    uint32_t count;
    struct hr_cap_alias at[HR_CAP_ALIASES_MAX]; /* sorted by from */
};

/* Returns the number itself if it has no alias. aliases may be NULL. */
uint32_t hr_cap_alias_resolve(const struct hr_cap_aliases *aliases, uint32_t number);

/* Both return true if the table changed. Invalid entries are ignored. A full table keeps the lowest numbers. */
bool hr_cap_alias_add(struct hr_cap_aliases *aliases, struct hr_cap_alias alias);
bool hr_cap_alias_merge(struct hr_cap_aliases *aliases, struct hr_span encoded);

struct hr_span hr_cap_alias_encode(const struct hr_cap_aliases *aliases,
                                   uint8_t out[HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES]);

/* A limit's two numbers under this node's zone file: equal without a time zone, and 0 unless it is a strict cap. */
struct hr_cap_alias hr_cap_alias_assume(const struct hr_limiter *limiter, const struct hr_limit *limit);

/* The table is borrowed, and read whenever limits are loaded. */
void hr_limiter_set_cap_aliases(struct hr_limiter *limiter, const struct hr_cap_aliases *aliases);

#endif
