/* Version: one limit's numbers as one load of a limits file had them, kept in the limiter's own memory.
 *
 * A counter says by its version under which numbers its state was written. A limit whose numbers change gets a new
 * version and leaves the old one, retired, to the counters that still refer to it: each is restated, as of the instant
 * of the change, when it is next looked at. So a change holds for all counters from one instant on, and costs no more
 * at once than the limits themselves. A retired version is free again when a sweep has since passed every counter.
 *
 * Thread: the limiter's. Pure. Memory: handed in. */
#ifndef HR_LIMITER_POLICY_VERSION_H
#define HR_LIMITER_POLICY_VERSION_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/units.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/policy/limit_set.h"
#include "limiter/strict/allocation.h"

struct hr_version {
    struct hr_rule rule;
    struct hr_quota_clock clock;   /* quota; of a retired version: as it stood when it retired */
    int64_t first_period;          /* quota: the calendar period in force when this version began */
    struct hr_hash_key name_key;   /* made of the limit's name: the key for its counters' identities */
    struct hr_id128 limit_id;      /* made of the limit's name: says in the store whose counter a record is */
    struct hr_hash_key tenant_key; /* shard_by: the key for its tenants' places (placement.h) */
    struct hr_id128 keyless_id;    /* the hash of no values: the id of the one counter of a limit without a key */
    enum hr_durability durability;
    enum hr_path path;
    struct hr_cap cap;         /* of a limit that holds over all regions (allocation.h) */
    struct hr_id128 key_shape; /* hash of the key's attribute names */
    struct hr_tally tally;
    hr_ns retired_at;
    uint32_t strict_number; /* of a global limit: cap.number, or what that would be if it were strict */
    uint32_t retired_pass;  /* of the sweep */
    uint32_t generation;    /* the last load that had it in force */
    uint32_t limit;         /* of one in force: which of the set's */
    uint16_t successor;     /* of a retired version: the one that took its place; 0: the limit is gone */
    uint16_t next;          /* of a spot rule: in its chain, or in the free list */
    uint16_t base;          /* of a variant: the version of its limit; else 0 */
    uint16_t account;       /* in the budget of memory */
    bool in_use, is_retired;
    bool is_loose, keeps_whole; /* cap: loose, on_partition: whole; of a throttle rule, as its last call said */
    bool is_share;              /* of a node's part of a limit (part.h) */
    bool has_terms;             /* its terms depend on the request (terms_of.h) */
    bool same_calendar;         /* quota: the successor has the same unit and zone */
};

static inline bool hr_limit_has_variants(const struct hr_limit *limit)
{
    return limit->override_count > 0 || limit->penalty != NULL;
}

/* Takes over what may change without a new version. */
static inline void hr_version_set_options(struct hr_version *version, const struct hr_limit *limit)
{
    version->path = hr_limit_path(limit);
    version->is_loose = hr_limit_is_loose(limit);
    version->keeps_whole = limit->on_partition == HR_PARTITION_WHOLE;
}

/* Limits take version numbers from the bottom. Spot rules, which are in no limit set, take them from the top: about
 * 57,000 on a node, fewer if it has thousands of limits. */
struct hr_versions {
    struct hr_version *versions;   /* [0] is not used */
    uint32_t version_count;        /* limits have numbers below this, spot rules none */
    uint32_t end;                  /* of those, none from here on was ever used */
    uint16_t *of_limit;            /* the version of each limit of the set in force */
    uint16_t *by_name;             /* hash table over the versions in force, by limit_id */
    uint16_t *by_rule;             /* chains of spot rules; as many as by_name has places */
    const struct hr_limit *limits; /* of the set in force */
    uint32_t name_mask;
    uint32_t limit_count, limit_versions_max;
    uint32_t inline_first, inline_end, free_inline_count;
    uint16_t free_inline;
    uint32_t generation;  /* loads so far */
    bool has_allocations; /* else limits of scope global are decided as if they were regional */

    const struct hr_cap_aliases *aliases; /* NULL: none */
};

/* Room for sets of limits_max limits and as many retired versions twice over. */
void hr_versions_init(struct hr_versions *versions, uint32_t limits_max, struct hr_bump *bump);

/* Gives each limit of the set its version, and retires those that no limit has any more. `pass` is the sweep's.
 * HR_E_FULL, with nothing changed: too few versions are free until a sweep has passed every counter twice. */
HR_MUST enum hr_err hr_versions_load(struct hr_versions *versions, const struct hr_limit_set *set,
                                     const struct hr_hash_key *secret, struct hr_now now, uint32_t pass);

/* The limit_id of a name, and the version in force of a limit_id; 0: there is none. */
struct hr_id128 hr_versions_limit_id(const struct hr_hash_key *secret, struct hr_span name);
uint16_t hr_versions_in_force(const struct hr_versions *versions, struct hr_id128 limit_id);

/* The same by the second word of the limit_id, which is how nodes name limits to each other. */
uint16_t hr_versions_named(const struct hr_versions *versions, uint64_t name);

/* A strict global limit's number before any alias; by_digest: as protocol level 0 computes it (share/cap_alias.h). */
uint32_t hr_versions_cap_number(const struct hr_limit *limit, const struct hr_hash_key *secret, bool by_digest);

/* Frees what retired two passes ago or earlier. */
void hr_versions_free_passed(struct hr_versions *versions, uint32_t pass);

/* The version of a rule given on the spot; 0: no number is free. hr_versions_keep_inline says
 * at each sweep that a counter still refers to one: one that nothing referred to for a whole pass makes way for another
 * rule. hr_versions_share: the same of a rule that is this node's part of the limit with that account. */
uint16_t hr_versions_inline(struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key name_key,
                            uint32_t pass);
uint16_t hr_versions_share(struct hr_versions *versions, const struct hr_rule *rule, uint16_t account,
                           struct hr_hash_key name_key, uint32_t pass);
uint16_t hr_versions_throttle(struct hr_versions *versions, const struct hr_limit *limit, struct hr_hash_key name_key,
                              uint32_t pass); /* with its durability */
void hr_versions_keep_inline(struct hr_versions *versions, uint16_t number, uint32_t pass);
void hr_versions_free_idle_inline_rules(struct hr_versions *versions, uint32_t pass);
uint32_t hr_versions_inline_count(const struct hr_versions *versions);
uint32_t hr_versions_inline_count_max(const struct hr_versions *versions);

/* A variant is a spot rule that belongs to a limit in force: its numbers under an override or a `reduce` step, or its
 * penalty's strikes. Of `numbers` only the amounts count: the capacity, and a bucket's rate and period. Where they are
 * the limit's own, that is `base`. NULL: no number is free, or the limit has no penalty. */
struct hr_version *hr_versions_variant(struct hr_versions *versions, struct hr_version *base,
                                       const struct hr_rule *numbers, uint32_t pass);
struct hr_version *hr_versions_strikes(struct hr_versions *versions, const struct hr_version *base, uint32_t pass);

/* The same for numbers from the store or another node: `base`, unless its limit has variants and they are valid. */
struct hr_version *hr_versions_variant_or_base(struct hr_versions *versions, struct hr_version *base,
                                               const struct hr_rule *numbers, uint32_t pass);

/* Takes over from its limit's version all that is not the variant's own. */
void hr_versions_follow(struct hr_versions *versions, struct hr_version *variant, const struct hr_version *base);

/* What a snapshot calls its limit. A variant's capacity is mixed into the first word, so the second finds the limit. */
static inline struct hr_id128 hr_version_stored_id(const struct hr_version *version)
{
    return (struct hr_id128){version->limit_id.hi ^ (version->base != 0 ? version->rule.capacity : 0),
                             version->limit_id.lo};
}

bool hr_rule_is_same(const struct hr_rule *a, const struct hr_rule *b);

/* What has taken the place of version `from`, or that itself where it is in force; 0: the limit is gone. */
uint16_t hr_versions_newest(const struct hr_versions *versions, uint16_t from);

/* Brings a state of version `from` up to the version in force and returns that; 0, with the state as it was, where the
 * limit is gone. Context as for hr_state_advance; its instant and clock are not used. */
uint16_t hr_versions_restate(const struct hr_versions *versions, uint16_t from, union hr_state *state,
                             const struct hr_context *context);

#endif
