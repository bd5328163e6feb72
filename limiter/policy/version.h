/* Version: a copy of one limit's rule as of one load of the limits file, in the limiter's own memory.
 *
 * Each counter refers to the version under which its state was written. When a limit's numbers change, it gets a new
 * version and the old one is retired. A counter of a retired version is converted on its next access, as of the time of
 * the change. So a change takes effect for all counters at one instant, yet a load costs only O(limits). A retired
 * version is freed after the sweep has visited every counter.
 *
 * Thread: the limiter's. Pure. Memory: the caller's. */
#ifndef HR_LIMITER_POLICY_VERSION_H
#define HR_LIMITER_POLICY_VERSION_H

#include <stdint.h>

#include "base/bump.h"
#include "base/err.h"
#include "base/hash.h"
#include "base/minmax.h"
#include "base/units.h"
#include "limiter/algorithm/algorithm.h"
#include "limiter/persist/snapshot.h"
#include "limiter/policy/limit_set.h"
#include "limiter/strict/allocation.h"

struct hr_version {
    struct hr_rule rule;
    struct hr_quota_clock clock;   /* quota; frozen when the version retires */
    int64_t first_period;          /* quota: the current period when this version was created */
    uint64_t kept_since_s;         /* quota: the end of a period that the sweep has found kept; 0: none */
    uint64_t unkept_s;             /* quota: when a late change of the last period was dropped; 0: never */
    struct hr_hash_key name_key;   /* derived from the limit's name: the hash key for counter ids */
    struct hr_id128 limit_id;      /* derived from the limit's name: identifies the limit in stored records */
    struct hr_hash_key tenant_key; /* shard_by: the hash key for tenants (placement.h) */
    struct hr_id128 keyless_id;    /* the id of the only counter of a limit without a key */
    enum hr_durability durability;
    enum hr_path path;
    struct hr_cap cap;         /* strict global limits only (strict/allocation.h) */
    struct hr_id128 key_shape; /* hash of the key's attribute names */
    struct hr_tally tally;
    hr_ns retired_at;
    hr_ns reshaped_at;      /* when a reload last gave the limit another key or algorithm; 0: never */
    hr_ns queued_until;     /* not 0: a bucket of the limit may have a queue (decide/queue.h) until then */
    uint32_t shape;         /* key_shape as snapshots carry it; 0 for `throttle` rules and shares */
    uint32_t strict_number; /* global limit: the cap.number that it has, or would have if it were strict */
    uint32_t retired_pass;  /* the sweep pass at retirement */
    uint32_t generation;    /* the last load that included it; for an inline rule, the last pass that used it */
    uint32_t last_applied;  /* the last load under which the limit applied to a request; 0: none */
    uint32_t limit;         /* current version: the limit's index in the set */
    uint16_t successor;     /* retired version: its replacement; 0: the limit was removed */
    uint16_t next;          /* inline rule: next in its hash chain or in the free list */
    uint16_t base;          /* variant: the version of its limit; else 0 */
    uint16_t account;       /* in the memory budget */
    bool in_use, is_retired;
    uint8_t on_partition; /* enum hr_on_partition; a throttle rule has this and is_loose from its last call */
    bool is_loose;
    bool is_share;              /* this node's share of a limit (fallback/fallback.h) */
    bool has_terms;             /* its terms depend on the request (terms_of.h) */
    bool is_dormant;            /* made from a snapshot whose limit is not in force (persist/dormant.h) */
    bool is_leaving, is_waking; /* its counters are to become dormant; its dormant counters are to become live */
    bool is_deleted;            /* retired by the last load, because its name was deleted at run time */
    bool has_variants;          /* its limit has, by the limits file; an amount (terms.h) can give one to any limit */
    bool is_shared;             /* a variant for all numbers that round alike (hr_versions_variant) */
    bool keeps_previous;        /* the limit has keep_previous, and these are not its strikes */
    bool is_closing;            /* keeps_previous is set only until unclosed counters are closed (memory/previous.h) */
    bool same_calendar;         /* quota: the successor has the same unit and zone */
};

static inline bool hr_limit_has_variants(const struct hr_limit *limit)
{
    return limit->override_count > 0 || limit->penalty != NULL || limit->amount_from.bytes > 0;
}

/* True if a counter's state advances only when it is charged. A quota does, so that reading it while the wall clock is
 * ahead cannot end its period. Other algorithms use the steady clock, which never steps back. */
static inline bool hr_version_moves_when_charged(const struct hr_version *version)
{
    return hr_algorithm_has_calendar(version->rule.algorithm);
}

/* False if the counters of this version consist of an allocation alone, without a cell in the table. */
static inline bool hr_version_has_cell(const struct hr_version *version)
{
    return version->cap.kind != HR_ALLOCATION_SHARE && version->cap.kind != HR_ALLOCATION_ESCROW;
}

static inline bool hr_version_is_strict(const struct hr_version *version)
{
    return version->cap.number != 0;
}

/* A region that knows no other counts a strict cap as it does a regional limit (strict/lone.h). */
static inline bool hr_version_is_lone(const struct hr_version *version)
{
    return version->strict_number != 0 && !version->is_loose && !hr_version_is_strict(version);
}

/* A quota's hash of what decides when its periods end. It is stored, so it must never change. Not for a retired one. */
static inline uint64_t hr_version_calendar(const struct hr_version *version)
{
    const uint64_t words[] = {version->rule.unit, version->rule.zone != NULL ? version->rule.zone->id : 0,
                              version->clock.is_anchor_fixed ? version->clock.anchor_day : 0};
    return hr_plain_hash(words, sizeof(words), 0);
}

/* Keeps a base version off the fast path for so long. */
static inline void hr_version_note_queue(struct hr_version *base, hr_ns now, int64_t for_ms)
{
    hr_ns until = for_ms < (INT64_MAX - now) / HR_NS_PER_MS ? now + for_ms * HR_NS_PER_MS : INT64_MAX;
    base->queued_until = hr_max(base->queued_until, until);
    if (base->path == HR_PATH_FAST) {
        base->path = HR_PATH_CROSS_SHARD;
    }
}

/* Copies the options that may change without a new version. */
static inline void hr_version_set_options(struct hr_version *version, const struct hr_limit *limit)
{
    version->path = hr_limit_path(limit);
    if (version->queued_until != 0) {
        hr_version_note_queue(version, 0, 0);
    }
    version->has_variants = hr_limit_has_variants(limit);
    version->is_loose = hr_limit_is_loose(limit);
    version->keeps_previous = limit->keep_previous;
    version->is_closing = false;
    version->on_partition = (uint8_t)limit->on_partition;
}

/* Limits take version numbers from the bottom. Inline rules, which are in no limit set, take them from the top: about
 * 57,000 on a node, fewer if it has thousands of limits. */
struct hr_versions {
    struct hr_version *versions;   /* [0] is not used */
    uint32_t version_count;        /* limits have numbers below this, inline rules at or above it */
    uint32_t end;                  /* limits have never used a number at or above this */
    uint16_t *of_limit;            /* the version of each limit of the current set */
    uint16_t *by_name;             /* hash table of the current versions, by limit_id */
    uint16_t *by_rule;             /* hash chains of inline rules; same size as by_name */
    const struct hr_limit *limits; /* of the current set */
    const struct hr_span *deleted; /* likewise */
    uint32_t deleted_count, dormant_count;
    uint64_t last_deleted; /* the limit_id.lo that was last found among the deleted names */
    uint32_t name_mask;
    uint32_t limit_count, limit_versions_max;
    uint32_t inline_first, inline_end, free_inline_count;
    uint16_t free_inline;
    uint32_t generation;     /* loads so far */
    uint32_t reshaped_count; /* how often a long-lived loose limit has kept its name and got another shape or period */
    bool ends_keeping;       /* the next load takes keep_previous from a quota that has it, or changes its calendar */
    bool has_allocations;    /* false: global limits are decided as if they were regional */

    const struct hr_cap_aliases *aliases; /* NULL: none */
};

/* Makes room for limits_max limits and twice as many retired versions. */
void hr_versions_init(struct hr_versions *versions, uint32_t limits_max, struct hr_bump *bump);

/* Gives each limit of the set a version, and retires the versions that are left over. `pass` is the sweep pass.
 * HR_E_FULL: too few versions are free until the sweep has made two more passes; nothing was changed. */
HR_MUST enum hr_err hr_versions_load(struct hr_versions *versions, const struct hr_limit_set *set,
                                     const struct hr_hash_key *secret, struct hr_now now, uint32_t pass);

/* The limit_id of a name, and the current version of a limit_id (0: none). */
struct hr_id128 hr_versions_limit_id(const struct hr_hash_key *secret, struct hr_span name);
uint16_t hr_versions_in_force(const struct hr_versions *versions, struct hr_id128 limit_id);

/* The same by limit_id.lo, which identifies a limit in messages between nodes. */
uint16_t hr_versions_named(const struct hr_versions *versions, uint64_t name);

/* The current version that a snapshot of this limit_id.lo, algorithm and shape belongs to; 0: none. */
uint16_t hr_versions_matching(const struct hr_versions *versions, uint64_t name, enum hr_algorithm algorithm,
                              uint32_t shape);

/* Before `set` is loaded: sets ends_keeping, and is_leaving and is_deleted in the current versions. False: no
 * long-lived counter can be leaving. */
bool hr_versions_mark_leaving(struct hr_versions *versions, const struct hr_limit_set *set,
                              const struct hr_hash_key *secret, struct hr_now now);

/* A strict limit's cap number before aliases. by_digest: as protocol level 0 computes it (strict/cap_alias.h). */
uint32_t hr_versions_cap_number(const struct hr_limit *limit, const struct hr_hash_key *secret, bool by_digest);

/* Frees the versions that retired at least two passes ago. */
void hr_versions_free_passed(struct hr_versions *versions, uint32_t pass);

/* Finds or creates the version of an inline rule; 0: no number is free. hr_versions_share does the same for this node's
 * share of the limit with that account. The sweep calls hr_versions_keep_inline for each counter of an inline rule. A
 * rule that no counter refers to for a whole pass is freed. */
uint16_t hr_versions_inline(struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key name_key,
                            uint32_t pass);
uint16_t hr_versions_share(struct hr_versions *versions, const struct hr_rule *rule, uint16_t account,
                           struct hr_hash_key name_key, uint32_t pass);
uint16_t hr_versions_throttle(struct hr_versions *versions, const struct hr_limit *limit, struct hr_hash_key name_key,
                              uint32_t pass); /* also takes the limit's durability */
void hr_versions_keep_inline(struct hr_versions *versions, uint16_t number, uint32_t pass);
void hr_versions_free_idle_inline_rules(struct hr_versions *versions, uint32_t pass);
uint32_t hr_versions_inline_count(const struct hr_versions *versions);
uint32_t hr_versions_inline_count_max(const struct hr_versions *versions);

/* A variant is an inline rule that belongs to a current limit: its numbers under an override, an amount or a `reduce`
 * step, or its penalty's strikes. Only the capacity, and a bucket's rate and period, are read from `numbers`. Returns
 * `base` if they equal the limit's own. NULL: no number is free, or (for strikes) the limit has no penalty.
 *
 * When version numbers are scarce, new numbers that agree in three digits share a variant. Its rate is rounded up, and
 * its capacity is exact until the next call for the limit. */
struct hr_version *hr_versions_variant(struct hr_versions *versions, struct hr_version *base,
                                       const struct hr_rule *numbers, uint32_t pass);
struct hr_version *hr_versions_strikes(struct hr_versions *versions, const struct hr_version *base, uint32_t pass);

/* The same for numbers from the store or a peer. Returns `base` if they are invalid or the limit can have no variants.
 */
struct hr_version *hr_versions_variant_or_base(struct hr_versions *versions, struct hr_version *base,
                                               const struct hr_rule *numbers, uint32_t pass);

/* The same for a bucket that keeps its old rate when its limit is lowered (hr_rule_slows_debt), as after an override.
 */
struct hr_version *hr_versions_at_rate(struct hr_versions *versions, struct hr_version *base, const struct hr_rule *old,
                                       uint32_t pass);

/* Copies from the base version every field that is not specific to the variant. */
void hr_versions_follow(struct hr_versions *versions, struct hr_version *variant, const struct hr_version *base);

/* Finds or creates the inline version for the dormant counters with a valid snapshot's limit and numbers. NULL: the
 * limit was deleted, or no number is free. */
#define HR_DORMANT_RULES_MAX 8192U
struct hr_version *hr_versions_dormant(struct hr_versions *versions, const struct hr_counter_snapshot *snapshot,
                                       bool is_unsaved, const struct hr_hash_key *secret, uint32_t pass);

/* After a load: retires the dormant versions of deleted names, and sets is_waking in those whose limit is in force.
 * False: none is waking. */
bool hr_versions_mark_waking(struct hr_versions *versions, const struct hr_hash_key *secret);

/* The limit id in a snapshot. A variant's capacity is XORed into `hi`, so `lo` alone still identifies the limit. */
static inline struct hr_id128 hr_version_stored_id(const struct hr_version *version)
{
    return (struct hr_id128){version->limit_id.hi ^ (version->base != 0 ? version->rule.capacity : 0),
                             version->limit_id.lo};
}

/* The limit id of a `throttle` rule is {capacity, HR_INLINE_MARK}. Other limit ids are keyed hashes, so they do not
 * collide with it in practice. */
#define HR_INLINE_MARK UINT64_C(0x6f6e207468652073)

bool hr_rule_is_same(const struct hr_rule *a, const struct hr_rule *b);

static inline bool hr_rule_is_slower(const struct hr_rule *rule, const struct hr_rule *other)
{
    return !hr_u128_le(hr_u128_mul(other->rate, rule->period_ns), hr_u128_mul(rule->rate, other->period_ns));
}

/* True if a bucket with this debt under `old` is over the burst of `rule`, and would refill more slowly under it. */
static inline bool hr_rule_slows_debt(const struct hr_rule *old, const struct hr_rule *rule, struct hr_u128 debt)
{
    return hr_algorithm_is_bucket(rule->algorithm) && !hr_u128_le(debt, hr_u128_mul(rule->capacity, old->period_ns)) &&
           hr_rule_is_slower(rule, old);
}

/* Follows the successors of `from` to the current version; 0: the limit was removed. */
uint16_t hr_versions_newest(const struct hr_versions *versions, uint16_t from);

/* Converts a state of version `from` to the current version or to the variant of hr_versions_at_rate, and returns that.
 * Returns 0 and leaves the state unchanged if the limit was removed. The context is as for hr_state_advance, but its
 * time and clock are not used. */
uint16_t hr_versions_restate(struct hr_versions *versions, uint16_t from, union hr_state *state,
                             const struct hr_context *context, uint32_t pass);

#endif
