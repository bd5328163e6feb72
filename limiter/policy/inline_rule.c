/* Versions of inline rules, which are in no limit set: `throttle` rules, a node's shares of limits, variants, and
 * the rules of dormant counters. */
#include <string.h>

#include "base/minmax.h"
#include "limiter/algorithm/window.h"
#include "limiter/memory/budget.h"
#include "limiter/persist/packing.h"
#include "limiter/policy/version.h"

/* Version numbers that inline rules must leave for limits, and that `throttle` rules must leave for shares. */
#define LEFT_TO_LIMITS 8192U
#define LEFT_TO_SHARES 256U
#define LEFT_TO_LIVE_RULES 1024U /* by the rules of dormant counters */

/* Rounds up to three significant digits. */
static uint64_t rounded(uint64_t number)
{
    uint64_t step = 1;
    while (number > 1000 * step) {
        step *= 10;
    }
    return hr_min((number + step - 1) / step * step, HR_COST_MAX);
}

/* The rule by which a version is found. */
static struct hr_rule indexed_rule(const struct hr_version *version)
{
    struct hr_rule rule = version->rule;
    if (version->is_shared) {
        rule.capacity = rounded(rule.capacity);
    }
    return rule;
}

static uint16_t *chain_of(const struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key key)
{
    /* a reload changes the strikes' period in place */
    uint64_t period_ns = rule->algorithm == HR_STRIKES ? 0 : rule->period_ns;
    const uint64_t numbers[4] = {(uint64_t)rule->algorithm, rule->capacity, rule->rate, period_ns};
    uint64_t seed;
    memcpy(&seed, key.bytes, sizeof(seed));
    return &versions->by_rule[hr_plain_hash(numbers, sizeof(numbers), seed) & versions->name_mask];
}

/* Version numbers available to inline rules. The limits keep enough for all of them to change twice. */
static uint32_t numbers_left(const struct hr_versions *versions)
{
    uint32_t floor = versions->end + 2 * versions->limit_count;
    floor = hr_max(floor, LEFT_TO_LIMITS);
    floor = hr_min(floor, versions->limit_versions_max);
    return versions->free_inline_count + (versions->inline_first > floor ? versions->inline_first - floor : 0);
}

/* Every key may come with an amount of its own, so the last quarter of the numbers is for shared versions. */
static bool is_scarce(const struct hr_versions *versions)
{
    return numbers_left(versions) < versions->inline_end / 4;
}

static uint16_t take_number(struct hr_versions *versions)
{
    uint16_t number = versions->free_inline;
    if (number != 0) {
        versions->free_inline = versions->versions[number].next;
        versions->free_inline_count--;
        return number;
    }
    versions->inline_first--;
    if (versions->version_count > versions->inline_first) {
        versions->version_count = versions->inline_first;
    }
    return (uint16_t)versions->inline_first;
}

/* Distinguishes inline versions that have the same rule. */
struct identity {
    struct hr_hash_key name_key;
    uint16_t account, base;
    enum hr_durability durability;
    bool is_shared;
};

static bool has_rule(const struct hr_version *version, const struct hr_rule *rule)
{
    if (!version->is_shared) {
        return hr_rule_is_same(&version->rule, rule);
    }
    const struct hr_rule indexed = indexed_rule(version);
    return hr_rule_is_same(&indexed, rule);
}

static uint16_t find(struct hr_versions *versions, const struct hr_rule *rule, const struct identity *identity,
                     uint32_t pass)
{
    uint16_t number = *chain_of(versions, rule, identity->name_key);
    for (; number != 0; number = versions->versions[number].next) {
        struct hr_version *version = &versions->versions[number];
        if (version->account == identity->account && version->base == identity->base && !version->is_retired &&
            version->durability == identity->durability && version->is_shared == identity->is_shared &&
            has_rule(version, rule) &&
            (!version->is_dormant || memcmp(&version->name_key, &identity->name_key, HR_HASH_KEY_BYTES) == 0)) {
            version->generation = pass;
            break;
        }
    }
    return number;
}

static uint16_t find_or_create(struct hr_versions *versions, const struct hr_rule *rule, struct identity identity,
                               uint32_t pass)
{
    bool is_throttle = identity.account == HR_ACCOUNT_THROTTLE;
    uint16_t number = find(versions, rule, &identity, pass);
    if (number != 0 || numbers_left(versions) <= (is_throttle ? LEFT_TO_SHARES : 0)) {
        return number;
    }
    uint16_t *chain = chain_of(versions, rule, identity.name_key);
    number = take_number(versions);
    versions->versions[number] = (struct hr_version){
        .in_use = true,
        .is_share = !is_throttle && identity.base == 0,
        .is_shared = identity.is_shared,
        .account = identity.account,
        .base = identity.base,
        .rule = *rule,
        .clock.anchor_day = 1,
        .name_key = identity.name_key,
        .limit_id = is_throttle ? (struct hr_id128){rule->capacity, HR_INLINE_MARK} : (struct hr_id128){0, 0},
        .generation = pass,
        .durability = identity.durability,
        .next = *chain,
    };
    *chain = number;
    if (identity.base != 0) {
        hr_versions_follow(versions, &versions->versions[number], &versions->versions[identity.base]);
    }
    return number;
}

uint16_t hr_versions_inline(struct hr_versions *versions, const struct hr_rule *rule, struct hr_hash_key name_key,
                            uint32_t pass)
{
    return find_or_create(versions, rule, (struct identity){name_key, HR_ACCOUNT_THROTTLE, 0, HR_PERIODIC, false},
                          pass);
}

uint16_t hr_versions_throttle(struct hr_versions *versions, const struct hr_limit *limit, struct hr_hash_key name_key,
                              uint32_t pass)
{
    return find_or_create(versions, &limit->rule,
                          (struct identity){name_key, HR_ACCOUNT_THROTTLE, 0, limit->durability, false}, pass);
}

uint16_t hr_versions_share(struct hr_versions *versions, const struct hr_rule *rule, uint16_t account,
                           struct hr_hash_key name_key, uint32_t pass)
{
    return find_or_create(versions, rule, (struct identity){name_key, account, 0, HR_MEMORY, false}, pass);
}

/* --- variants --- */

static struct hr_rule with_amounts(struct hr_rule rule, const struct hr_rule *numbers)
{
    rule.capacity = numbers->capacity;
    if (hr_algorithm_is_bucket(rule.algorithm)) {
        rule.rate = numbers->rate;
        rule.period_ns = numbers->period_ns;
    }
    return rule;
}

static struct hr_version *variant_of(struct hr_versions *versions, const struct hr_version *base,
                                     const struct hr_rule *rule, uint32_t pass)
{
    struct identity identity = {base->name_key, base->account, (uint16_t)(base - versions->versions),
                                rule->algorithm == HR_STRIKES ? HR_PERIODIC : base->durability, false};
    uint16_t number = find(versions, rule, &identity, pass);
    if (number != 0) {
        return &versions->versions[number];
    }
    struct hr_rule indexed = *rule;
    if (is_scarce(versions)) {
        indexed.capacity = rounded(rule->capacity);
        indexed.rate = rounded(rule->rate);
        identity.is_shared = indexed.capacity != rule->capacity || indexed.rate != rule->rate;
    }
    number = find_or_create(versions, &indexed, identity, pass);
    if (number == 0) {
        return NULL;
    }
    versions->versions[number].rule.capacity = rule->capacity;
    return &versions->versions[number];
}

struct hr_version *hr_versions_variant(struct hr_versions *versions, struct hr_version *base,
                                       const struct hr_rule *numbers, uint32_t pass)
{
    const struct hr_rule rule = with_amounts(base->rule, numbers);
    if (hr_rule_is_same(&rule, &base->rule)) {
        return base;
    }
    struct hr_version *variant = variant_of(versions, base, &rule, pass);
    if (variant != NULL) { /* the base version keeps the calendar floor for its variants */
        variant->clock.floor = base->clock.floor;
        variant->clock.has_floor = base->clock.has_floor;
    }
    return variant;
}

struct hr_version *hr_versions_strikes(struct hr_versions *versions, const struct hr_version *base, uint32_t pass)
{
    const struct hr_penalty *penalty = versions->limits[base->limit].penalty;
    if (penalty == NULL) {
        return NULL;
    }
    /* With a capacity of 1, each strike is reported to other regions at once. */
    const struct hr_rule rule = {.algorithm = HR_STRIKES, .capacity = 1, .period_ns = penalty->within_ns};
    return variant_of(versions, base, &rule, pass);
}

struct hr_version *hr_versions_variant_or_base(struct hr_versions *versions, struct hr_version *base,
                                               const struct hr_rule *numbers, uint32_t pass)
{
    const struct hr_limit *limit = &versions->limits[base->limit];
    const struct hr_rule rule = with_amounts(limit->rule, numbers);
    bool is_valid =
        !hr_algorithm_has_twin(rule.algorithm) && !hr_version_is_strict(base) && hr_rule_fault(&rule) == NULL;
    struct hr_version *variant = is_valid ? hr_versions_variant(versions, base, &rule, pass) : NULL;
    return variant != NULL ? variant : base;
}

struct hr_version *hr_versions_at_rate(struct hr_versions *versions, struct hr_version *base, const struct hr_rule *old,
                                       uint32_t pass)
{
    const struct hr_rule numbers = {.capacity = base->rule.capacity, .rate = old->rate, .period_ns = old->period_ns};
    return hr_versions_variant_or_base(versions, base, &numbers, pass);
}

/* --- dormant counters --- */

static bool is_deleted(struct hr_versions *versions, uint64_t name, const struct hr_hash_key *secret)
{
    for (uint32_t i = 0; i < versions->deleted_count && versions->last_deleted != name; i++) {
        if (hr_versions_limit_id(secret, versions->deleted[i]).lo == name) {
            versions->last_deleted = name;
        }
    }
    return versions->last_deleted == name;
}

/* A snapshot lacks the capacity, which does not affect when a counter expires. */
static struct hr_rule dormant_rule(const struct hr_counter_snapshot *snapshot)
{
    const enum hr_algorithm algorithm = (enum hr_algorithm)snapshot->algorithm;
    struct hr_rule rule = {.algorithm = algorithm,
                           .unit = HR_HOUR,
                           .capacity = hr_algorithm_has_log(algorithm) ? HR_LOG_LIMIT_MAX : HR_COST_MAX,
                           .starts = hr_window_saved_starts(snapshot)};
    if (hr_snapshot_is_quota(snapshot)) {
        const struct hr_saved_quota saved = hr_saved_quota_unpack(snapshot);
        rule.unit = (enum hr_calendar_unit)saved.unit;
        rule.absent_zone_digest = saved.zone_digest;
    } else {
        rule.rate = snapshot->rate;
        rule.period_ns = snapshot->period_ns;
    }
    return rule;
}

struct hr_version *hr_versions_dormant(struct hr_versions *versions, const struct hr_counter_snapshot *snapshot,
                                       bool is_unsaved, const struct hr_hash_key *secret, uint32_t pass)
{
    struct hr_rule rule = dormant_rule(snapshot);
    const uint64_t key[2] = {snapshot->limit.lo, snapshot->limit.hi ^ (uint64_t)snapshot->shape << 32};
    struct identity identity = {.account = HR_ACCOUNT_DORMANT, .durability = is_unsaved ? HR_MEMORY : HR_PERIODIC};
    memcpy(identity.name_key.bytes, key, sizeof(key));
    uint16_t number = find(versions, &rule, &identity, pass);
    if (number == 0 && (versions->dormant_count >= HR_DORMANT_RULES_MAX / 2 || is_scarce(versions))) {
        /* The limit's variants share a version. A counter that wakes gets its own numbers with its next request. */
        memcpy(identity.name_key.bytes, (const uint64_t[2]){snapshot->limit.lo, snapshot->shape}, sizeof(key));
        rule.rate = rounded(rule.rate);
        number = find(versions, &rule, &identity, pass);
    }
    if (number != 0) {
        return &versions->versions[number];
    }
    if (versions->dormant_count == HR_DORMANT_RULES_MAX || numbers_left(versions) <= LEFT_TO_LIVE_RULES ||
        is_deleted(versions, snapshot->limit.lo, secret)) {
        return NULL;
    }
    struct hr_version *version = &versions->versions[find_or_create(versions, &rule, identity, pass)];
    version->is_dormant = true;
    version->is_share = false;
    version->limit_id = snapshot->limit;
    version->shape = snapshot->shape;
    if (hr_algorithm_has_calendar(rule.algorithm) && rule.absent_zone_digest != 0) {
        version->clock.is_zone_absent = true;
        version->clock.absent_zone_id = (uint32_t)hr_saved_quota_unpack(snapshot).zone_id;
    }
    versions->dormant_count++;
    return version;
}

bool hr_versions_mark_waking(struct hr_versions *versions, const struct hr_hash_key *secret)
{
    bool has_any = false;
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        struct hr_version *version = &versions->versions[i];
        if (version->in_use && version->is_dormant && !version->is_retired) {
            version->is_retired = is_deleted(versions, version->limit_id.lo, secret);
            version->is_waking =
                hr_versions_matching(versions, version->limit_id.lo, version->rule.algorithm, version->shape) != 0;
            has_any |= version->is_waking;
        }
    }
    return has_any;
}

/* --- freeing --- */

void hr_versions_keep_inline(struct hr_versions *versions, uint16_t number, uint32_t pass)
{
    if (number >= versions->inline_first) {
        versions->versions[number].generation = pass;
    }
}

static void unchain(struct hr_versions *versions, struct hr_version *version)
{
    const struct hr_rule rule = indexed_rule(version);
    uint16_t *link = chain_of(versions, &rule, version->name_key);
    while (&versions->versions[*link] != version) {
        link = &versions->versions[*link].next;
    }
    *link = version->next;
    version->in_use = false;
    versions->dormant_count -= version->is_dormant;
}

/* The free list hands out the highest number first, so that the lowest numbers can return to the limits. */
void hr_versions_free_idle_inline_rules(struct hr_versions *versions, uint32_t pass)
{
    versions->free_inline = 0;
    versions->free_inline_count = 0;
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        struct hr_version *version = &versions->versions[i];
        if (version->in_use && pass - version->generation >= 2) {
            unchain(versions, version);
        }
        if (!version->in_use && i == versions->inline_first) {
            versions->inline_first++;
        } else if (!version->in_use) {
            version->next = versions->free_inline;
            versions->free_inline = (uint16_t)i;
            versions->free_inline_count++;
        }
    }
    uint32_t most = versions->limit_versions_max;
    versions->version_count = hr_min(versions->inline_first, most);
}

uint32_t hr_versions_inline_count(const struct hr_versions *versions)
{
    return versions->inline_end - versions->inline_first - versions->free_inline_count;
}

uint32_t hr_versions_inline_count_max(const struct hr_versions *versions)
{
    return hr_versions_inline_count(versions) + numbers_left(versions) - LEFT_TO_SHARES;
}
