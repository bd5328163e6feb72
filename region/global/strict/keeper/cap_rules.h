/* Cap rules: the numbers of the global limits that all regions must agree on. They are compared by hash, kept in the
 * store, and put in force by region/global/strict/caps.h.
 *
 * Thread: any. Pure. Memory: the caller's; about 40 KiB. */
#ifndef HR_REGION_GLOBAL_STRICT_KEEPER_CAP_RULES_H
#define HR_REGION_GLOBAL_STRICT_KEEPER_CAP_RULES_H

#include <stdint.h>

#include "base/err.h"
#include "base/le.h"
#include "base/span.h"
#include "limiter/limiter.h"
#include "region/global/strict/caps.h"

/* The most global limits in a set. */
#define HR_CAP_RULES_MAX 512U

struct hr_cap_regions {
    uint32_t count, self; /* regions are numbered in the order of their names */
    struct hr_span names[HR_REGIONS_MAX];
    uint32_t weights[HR_REGIONS_MAX];
};

/* The weights that the cluster has agreed on. */
struct hr_cap_standing {
    uint32_t weights[HR_REGIONS_MAX];
    uint32_t steady; /* a bit for each region that has a weight, and is not about to lose it or has just got it */
    uint32_t lost;   /* a bit for each region that an operator has declared lost */
};

enum hr_cap_kind { HR_CAP_LEND = 0, HR_CAP_COVER_WINDOWS = 1, HR_CAP_COVER_HELD = 2, HR_CAP_KIND_COUNT = 3 };

struct hr_cap_rule {
    uint32_t number; /* of the limit: hr_cap.number */
    uint8_t kind;    /* enum hr_cap_kind */
    bool decays;     /* the reserve shrinks with the time left in the window */
    bool has_log;
    bool spreads;    /* a small limit gives each region a unit; not at protocol level 0 */
    bool logs_level; /* of a slow bucket; local to the node: neither encoded nor hashed */
    bool is_shadow;  /* local too */
    uint32_t reserve_permille, slack_permille;
    uint64_t rate, period_ns; /* LEND */
    uint64_t total;           /* the burst, the units of a window, or the concurrent usage */
};

/* The regions in their order, by hashes of their names. A region's number changes when another is added or removed. */
struct hr_cap_tags {
    uint32_t count;
    uint32_t of[HR_REGIONS_MAX];
};
uint32_t hr_cap_tag_of(struct hr_span name);
struct hr_cap_tags hr_cap_tags_of(const struct hr_cap_regions *regions);

/* The region's number, or tags->count if it is not among them. */
uint32_t hr_cap_tags_find(const struct hr_cap_tags *tags, uint32_t tag);

struct hr_cap_rules {
    uint64_t names; /* hash of the regions' names */
    uint32_t region_count;
    uint32_t weights[HR_REGIONS_MAX];
    bool skips_weightless; /* a region of weight 0 does not affect who gets an odd unit; from protocol level 3 */
    uint32_t count;
    struct hr_cap_rule at[HR_CAP_RULES_MAX]; /* sorted by number */
};

/* Extracts the rules of the limiter's loaded set, and leaves the weights as they are. Shadow limits keep no log, since
 * they must never delay an answer. False if there are too many global limits; the excess ones have no share in any
 * region. */
bool hr_cap_rules_of(const struct hr_limiter *limiter, const struct hr_limit_set *set,
                     const struct hr_cap_regions *regions, bool saves, struct hr_cap_rules *ret_rules);

/* Sets HR_REGIONS_MAX weights. skips_weightless is only kept where it makes a difference. */
void hr_cap_rules_set_weights(struct hr_cap_rules *rules, const uint32_t *weights, bool skips_weightless);
bool hr_cap_rules_have_same_weights(const struct hr_cap_rules *a, const struct hr_cap_rules *b);

/* Turns spreading on or off for the rules that are small enough for it. A limit without a reserve guarantees no region
 * anything, and stays pooled. */
void hr_cap_rules_spread(struct hr_cap_rules *rules, bool spreads);
bool hr_cap_rule_can_spread(const struct hr_cap_rules *rules, const struct hr_cap_rule *rule);

/* Hashes of the ordered region names, and of all rules. */
uint64_t hr_cap_names_hash(const struct hr_cap_regions *regions);
uint64_t hr_cap_rules_hash(const struct hr_cap_rules *rules);

/* NULL if no rule has that number. */
const struct hr_cap_rule *hr_cap_rules_find(const struct hr_cap_rules *rules, uint32_t number);

/* Converts a rule for region/global/strict/caps.h. The lowest bit of the number is set if the bucket is pooled
 * (lend.h), so the regions treat a change to or from pooled as a different limit. */
void hr_cap_rule_fill(const struct hr_cap_rules *rules, const struct hr_cap_rule *rule, struct hr_cap_limit *ret_limit);

/* The same for a rule from another epoch: as it would be under these weights. */
void hr_cap_rule_fill_under(const struct hr_cap_rules *weights, struct hr_cap_rule rule,
                            struct hr_cap_limit *ret_limit);

/* Bytes, little-endian: names 8, regions and skips_weightless 1, weights 4 each, count 2, then for each rule number 4,
 * kind 1, flags 1, reserve 4, slack 4, rate 8, period 8, total 8. */
#define HR_CAP_RULE_BYTES 38U
#define HR_CAP_RULES_BYTES_MAX (11U + 4U * HR_REGIONS_MAX + HR_CAP_RULE_BYTES * HR_CAP_RULES_MAX)
size_t hr_cap_rules_encode(const struct hr_cap_rules *rules, uint8_t out[HR_CAP_RULES_BYTES_MAX]);

/* HR_E_CORRUPT if the size is wrong or a number is out of range. *ret_rules may then be partly written. */
HR_MUST enum hr_err hr_cap_rules_decode(struct hr_span bytes, struct hr_cap_rules *ret_rules);

/* The same for the part before the count. */
void hr_cap_rules_write_weights(struct hr_le_writer *writer, const struct hr_cap_rules *rules);
bool hr_cap_rules_read_weights(struct hr_le_reader *reader, struct hr_cap_rules *rules);

#endif
