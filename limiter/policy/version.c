#include "limiter/policy/version.h"

#include <string.h>

#include "base/assert.h"
#include "limiter/policy/placement.h"
#include "limiter/policy/terms_of.h"
#include "limiter/strict/cap_alias.h"

/* The current version, the one just retired, and the one retired before that, which waits for the sweep. */
#define VERSIONS_PER_LIMIT 3
#define INLINE_RULES_MIN 1280

void hr_versions_init(struct hr_versions *versions, uint32_t limits_max, struct hr_bump *bump)
{
    uint32_t names = 1;
    while (names < 4 * limits_max) { /* during a load the table holds both the old and the new limits */
        names <<= 1;
    }
    uint32_t numbers = (VERSIONS_PER_LIMIT + 1) * limits_max + INLINE_RULES_MIN;
    versions->inline_first = versions->inline_end = numbers <= UINT16_MAX ? numbers : UINT16_MAX + 1;
    versions->version_count = versions->limit_versions_max = VERSIONS_PER_LIMIT * limits_max + 1;
    versions->end = 1;
    versions->name_mask = names - 1;
    versions->versions =
        hr_bump_take(bump, versions->inline_end, sizeof(struct hr_version), alignof(struct hr_version));
    versions->of_limit = hr_bump_take(bump, limits_max, sizeof(uint16_t), alignof(uint16_t));
    versions->by_rule = hr_bump_take(bump, names, sizeof(uint16_t), alignof(uint16_t));
    versions->by_name = hr_bump_take(bump, names, sizeof(uint16_t), alignof(uint16_t));
}

void hr_versions_free_passed(struct hr_versions *versions, uint32_t pass)
{
    for (uint32_t i = 1; i < versions->end; i++) {
        struct hr_version *version = &versions->versions[i];
        if (version->in_use && version->is_retired && pass - version->retired_pass >= 2) {
            *version = (struct hr_version){.in_use = false};
        }
    }
}

struct hr_id128 hr_versions_limit_id(const struct hr_hash_key *secret, struct hr_span name)
{
    struct hr_hash_key purpose = hr_hash_subkey(secret, "limit id", 8);
    return hr_keyed_hash(&purpose, name.at, name.bytes);
}

/* The slot in `by_name` for this limit. It holds the number of the current version, or 0. */
static uint16_t *slot_of(const struct hr_versions *versions, struct hr_id128 limit_id)
{
    uint32_t at = (uint32_t)limit_id.lo & versions->name_mask;
    while (versions->by_name[at] != 0 &&
           !hr_id128_equal(versions->versions[versions->by_name[at]].limit_id, limit_id)) {
        at = (at + 1) & versions->name_mask;
    }
    return &versions->by_name[at];
}

uint16_t hr_versions_in_force(const struct hr_versions *versions, struct hr_id128 limit_id)
{
    return *slot_of(versions, limit_id);
}

uint16_t hr_versions_named(const struct hr_versions *versions, uint64_t name)
{
    uint32_t at = (uint32_t)name & versions->name_mask;
    while (versions->by_name[at] != 0 && versions->versions[versions->by_name[at]].limit_id.lo != name) {
        at = (at + 1) & versions->name_mask;
    }
    return versions->by_name[at];
}

static uint16_t strict_cap_numbered(const struct hr_versions *versions, uint64_t cap_number)
{
    for (uint32_t at = 0; at <= versions->name_mask; at++) {
        const struct hr_version *version = &versions->versions[versions->by_name[at]];
        if (versions->by_name[at] != 0 && version->strict_number == cap_number && !version->is_loose) {
            return versions->by_name[at];
        }
    }
    return 0;
}

uint16_t hr_versions_matching(const struct hr_versions *versions, uint64_t name, enum hr_algorithm algorithm,
                              uint32_t shape)
{
    uint16_t number =
        hr_limit_id_is_cap_number(name) ? strict_cap_numbered(versions, name) : hr_versions_named(versions, name);
    const struct hr_version *version = &versions->versions[number];
    bool is_same = algorithm == HR_STRIKES || hr_algorithm_is_same(algorithm, version->rule.algorithm);
    /* The cells of a strict cap are taken for a lone region's, and moved into the ledger (strict/lone.h). */
    bool would_be_moved = (shape & HR_SHAPE_REGIONAL) != 0 && algorithm != HR_STRIKES && !hr_version_has_cell(version);
    return is_same && !would_be_moved && (shape == 0 || (shape ^ version->shape) <= HR_SHAPE_REGIONAL) ? number : 0;
}

static void index_by_name(struct hr_versions *versions)
{
    memset(versions->by_name, 0, ((size_t)versions->name_mask + 1) * sizeof(*versions->by_name));
    for (uint32_t i = 1; i < versions->end; i++) {
        const struct hr_version *version = &versions->versions[i];
        if (version->in_use && !version->is_retired) {
            *slot_of(versions, version->limit_id) = (uint16_t)i;
        }
    }
}

static struct hr_id128 shape_with(struct hr_id128 shape, struct hr_span name)
{
    static const struct hr_hash_key no_secret = {{0}};
    const struct hr_id128 chain[2] = {shape, hr_keyed_hash(&no_secret, name.at, name.bytes)};
    return hr_keyed_hash(&no_secret, chain, sizeof(chain));
}

static struct hr_id128 shape_of(const struct hr_limit *limit)
{
    struct hr_id128 shape = {limit->key_count, 0};
    for (uint32_t i = 0; i < limit->key_count; i++) {
        shape = shape_with(shape, limit->key[i]);
    }
    return hr_placement_is_by_key(limit) ? shape : shape_with(shape_with(shape, limit->shard_by), limit->shard_with);
}

/* True if counters of `version` can be converted to `other`. A counter with an allocation has no other state except a
 * guard's, so it restarts when its limit changes between strict and regional. Between strict and loose it is converted
 * (loose/convert.h). */
static bool has_shape(const struct hr_version *version, const struct hr_version *other)
{
    return hr_algorithm_is_same(version->rule.algorithm, other->rule.algorithm) &&
           (version->cap.kind == other->cap.kind || (version->strict_number != 0 && other->strict_number != 0)) &&
           hr_id128_equal(version->key_shape, other->key_shape);
}

/* Regions share a counter only if this holds between their rules. */
static bool has_same_period(const struct hr_rule *a, const struct hr_rule *b)
{
    return hr_algorithm_is_bucket(a->algorithm) || (a->unit == b->unit && a->period_ns == b->period_ns);
}

static bool zone_is_same(const struct hr_zone *a, const struct hr_zone *b)
{
    return a == b || (a != NULL && b != NULL && a->id == b->id);
}

bool hr_rule_is_same(const struct hr_rule *a, const struct hr_rule *b)
{
    return a->algorithm == b->algorithm && a->unit == b->unit && a->capacity == b->capacity && a->rate == b->rate &&
           a->period_ns == b->period_ns && a->ttl_ns == b->ttl_ns && a->max_hold_ns == b->max_hold_ns &&
           a->ratio_ppm == b->ratio_ppm && a->min_retries == b->min_retries && a->starts == b->starts &&
           zone_is_same(a->zone, b->zone);
}

/* Two limits get the same cap number only if a share of one remains valid as a share of the other. */
static struct hr_cap cap_of(const struct hr_limit *limit, struct hr_id128 limit_id, struct hr_id128 key_shape,
                            bool by_digest)
{
    const struct hr_rule *rule = &limit->rule;
    struct hr_cap cap = {.kind = hr_algorithm(rule->algorithm)->allocation};
    bool is_bucket = cap.kind == HR_ALLOCATION_SHARE, is_quota = hr_algorithm_has_calendar(rule->algorithm);
    if (is_bucket) {
        cap.scale = (struct hr_share_scale){rule->period_ns, hr_share_shift(rule->rate, rule->capacity)};
    }
    const uint64_t words[] = {
        limit_id.hi,
        limit_id.lo,
        key_shape.hi,
        key_shape.lo,
        hr_algorithm_canonical(rule->algorithm),
        is_quota ? (uint64_t)rule->unit : rule->period_ns,
        is_quota && rule->zone != NULL ? (by_digest ? rule->zone->digest : rule->zone->id) : cap.scale.shift,
    };
    cap.number = (uint32_t)hr_plain_hash(words, sizeof(words), 0) & ~UINT32_C(1);
    cap.number += cap.number == 0 ? 2 : 0;
    return cap;
}

uint32_t hr_versions_cap_number(const struct hr_limit *limit, const struct hr_hash_key *secret, bool by_digest)
{
    return cap_of(limit, hr_versions_limit_id(secret, limit->name), shape_of(limit), by_digest).number;
}

static struct hr_version new_version(const struct hr_limit *limit, const struct hr_hash_key *secret, struct hr_now now,
                                     bool has_allocations)
{
    struct hr_version version = {
        .in_use = true,
        .rule = limit->rule,
        .key_shape = shape_of(limit),
        .name_key = hr_hash_subkey(secret, limit->name.at, limit->name.bytes),
        .limit_id = hr_versions_limit_id(secret, limit->name),
        .tenant_key = hr_placement_tenant_key(limit, secret),
        .durability = limit->durability,
        .is_loose = hr_limit_is_loose(limit),
    };
    version.shape = (uint32_t)version.key_shape.lo & ~HR_SHAPE_REGIONAL;
    if (version.shape == 0) {
        version.shape = ~HR_SHAPE_REGIONAL; /* without a key; 0 would match any */
    }
    version.shape |= limit->scope == HR_SCOPE_GLOBAL ? 0 : HR_SHAPE_REGIONAL;
    version.keyless_id = hr_keyed_hash(&version.name_key, "", 0);
    if (has_allocations && hr_limit_is_strict(limit)) {
        version.cap = cap_of(limit, version.limit_id, version.key_shape, false);
    }
    if (limit->anchor_day > 1 || limit->anchor_from.bytes > 0) {
        version.rule.unit = limit->rule.unit == HR_WEEK ? HR_ANCHORED_WEEK : HR_ANCHORED_MONTH;
        version.clock.anchor_day = limit->anchor_day > 1 ? limit->anchor_day : 1;
        version.clock.is_anchor_fixed = limit->anchor_from.bytes == 0;
    }
    if (hr_algorithm_has_calendar(limit->rule.algorithm)) {
        hr_quota_clock_set(&version.clock, &version.rule, now.wall);
        version.first_period = version.clock.current.number;
    }
    return version;
}

/* A retired version must not use its zone, which is freed with the old limits file. */
static void retire(struct hr_version *version, uint16_t successor, struct hr_now now, uint32_t pass)
{
    if (hr_algorithm_has_calendar(version->rule.algorithm)) {
        hr_quota_clock_set(&version->clock, &version->rule, now.wall);
    }
    version->rule.zone = NULL;
    version->successor = successor;
    version->retired_at = now.steady;
    version->retired_pass = pass;
    version->is_retired = true;
}

/* The new version must not reopen periods that the old one had closed. If the calendar differs, the floor becomes the
 * current period: the old zone is about to be freed, so nothing more exact is known. */
static void inherit_calendar(struct hr_version *version, struct hr_version *old)
{
    const struct hr_rule *from = &old->rule, *to = &version->rule;
    old->same_calendar = from->unit == to->unit && zone_is_same(from->zone, to->zone);
    if (hr_algorithm_has_calendar(to->algorithm) && old->clock.has_floor) {
        version->clock.floor = old->same_calendar ? old->clock.floor : version->first_period;
        version->clock.has_floor = true;
    }
}

static uint32_t count_free(const struct hr_versions *versions)
{
    uint32_t count = versions->version_count - versions->end;
    for (uint32_t i = 1; i < versions->end; i++) {
        count += !versions->versions[i].in_use;
    }
    return count;
}

/* *from keeps the search position for the next call. */
static uint16_t take_free(const struct hr_versions *versions, uint32_t *from)
{
    while (versions->versions[*from].in_use) {
        (*from)++;
        hr_assert(*from < versions->version_count);
    }
    return (uint16_t)*from;
}

/* Returns the version number for a limit of the new set: the current one if nothing changed, else a copy of
 * `version`. */
static uint16_t assign_version(struct hr_versions *versions, const struct hr_version *version, uint32_t *free_from,
                               struct hr_now now, uint32_t pass)
{
    uint16_t *slot = slot_of(versions, version->limit_id);
    struct hr_version *old = &versions->versions[*slot];
    if (*slot != 0 && has_shape(old, version) && old->shape == version->shape && old->is_loose == version->is_loose &&
        old->cap.number == version->cap.number && hr_rule_is_same(&old->rule, &version->rule)) {
        old->rule.zone = version->rule.zone;
        old->clock.current = version->clock.current; /* new tzdata may move the end of the period */
        old->clock.anchor_day = version->clock.anchor_day;
        old->clock.is_anchor_fixed = version->clock.is_anchor_fixed;
        old->tenant_key = version->tenant_key;
        old->durability = version->durability;
        old->strict_number = version->strict_number;
        return *slot;
    }
    uint16_t fresh = take_free(versions, free_from);
    versions->versions[fresh] = *version;
    if (fresh >= versions->end) {
        versions->end = fresh + 1U;
    }
    if (*slot != 0) {
        versions->versions[fresh].tally = old->tally;
        versions->versions[fresh].last_applied = old->last_applied;
        versions->versions[fresh].account = old->account;
        versions->versions[fresh].unkept_s = old->unkept_s;
        versions->versions[fresh].queued_until = old->queued_until;
        versions->versions[fresh].reshaped_at = has_shape(old, version) ? old->reshaped_at : now.steady;
        inherit_calendar(&versions->versions[fresh], old);
        retire(old, fresh, now, pass);
    }
    *slot = fresh;
    return fresh;
}

/* Retires the versions of limits that the new set lacks. */
static void retire_removed(struct hr_versions *versions, struct hr_now now, uint32_t pass)
{
    for (uint32_t i = 1; i < versions->end; i++) {
        struct hr_version *version = &versions->versions[i];
        if (version->in_use && !version->is_retired && version->generation != versions->generation) {
            retire(version, 0, now, pass);
        }
    }
}

/* True if a variant's counters can stay unchanged under the limit's new version. This matters for buckets: at the
 * limit's own rate they would drain too slowly or too fast until their next request. */
static bool can_follow(const struct hr_versions *versions, const struct hr_version *variant,
                       const struct hr_version *base)
{
    const struct hr_limit *limit = &versions->limits[base->limit];
    if (variant->rule.algorithm == HR_STRIKES) {
        return limit->penalty != NULL && hr_id128_equal(variant->key_shape, base->key_shape);
    }
    bool is_same_base = base == &versions->versions[variant->base];
    bool has_lost_variants = variant->has_variants && !hr_limit_has_variants(limit);
    return !has_lost_variants && !hr_version_is_strict(base) &&
           (is_same_base || (has_shape(variant, base) && hr_algorithm_is_bucket(base->rule.algorithm)));
}

/* Strikes are saved whatever the limit's durability, and an unreachable region is assumed to add none. */
void hr_versions_follow(struct hr_versions *versions, struct hr_version *variant, const struct hr_version *base)
{
    bool is_strikes = variant->rule.algorithm == HR_STRIKES;
    variant->base = (uint16_t)(base - versions->versions);
    variant->limit = base->limit;
    variant->limit_id = base->limit_id;
    variant->key_shape = base->key_shape;
    variant->shape = base->shape;
    variant->is_loose = base->is_loose;
    variant->keeps_previous = base->keeps_previous && !is_strikes;
    variant->has_variants = base->has_variants;
    variant->on_partition = is_strikes ? HR_PARTITION_WHOLE : base->on_partition;
    variant->durability = is_strikes ? HR_PERIODIC : base->durability;
    if (is_strikes) {
        variant->rule.period_ns = versions->limits[base->limit].penalty->within_ns;
    } else {
        variant->strict_number = base->strict_number;
        variant->rule.zone = base->rule.zone;
        variant->clock = base->clock;
    }
}

static void update_variants(struct hr_versions *versions, struct hr_now now, uint32_t pass)
{
    for (uint32_t i = versions->inline_first; i < versions->inline_end; i++) {
        struct hr_version *variant = &versions->versions[i];
        if (!variant->in_use || variant->base == 0 || variant->is_retired) {
            continue;
        }
        uint16_t number = hr_versions_newest(versions, variant->base);
        const struct hr_version *base = &versions->versions[number];
        if (number != 0 && can_follow(versions, variant, base)) {
            hr_versions_follow(versions, variant, base);
            continue;
        }
        variant->same_calendar = number == variant->base || versions->versions[variant->base].same_calendar;
        retire(variant, variant->rule.algorithm == HR_STRIKES ? 0 : number, now, pass);
    }
}

/* The current version of a limit that `set` leaves as it is; else 0. A cap in a time zone may have got an alias. */
static uint16_t find_unchanged(const struct hr_versions *versions, const struct hr_limit_set *set, uint32_t index)
{
    const struct hr_limit *limit = &set->limits[index];
    uint32_t origin = set->previous == versions->limits ? hr_limit_set_origin(set, index) : UINT32_MAX;
    return origin == UINT32_MAX || (limit->scope == HR_SCOPE_GLOBAL && limit->rule.zone != NULL)
               ? 0
               : versions->of_limit[origin];
}

bool hr_versions_mark_leaving(struct hr_versions *versions, const struct hr_limit_set *set,
                              const struct hr_hash_key *secret, struct hr_now now)
{
    struct hr_version *all = versions->versions;
    bool has_any = false;
    versions->ends_keeping = false;
    for (uint32_t i = 0; i < versions->limit_count; i++) {
        struct hr_version *old = &all[versions->of_limit[i]];
        old->is_leaving = old->has_variants || hr_algorithm_is_long_lived(old->rule.algorithm, old->rule.period_ns);
    }
    for (uint32_t i = 1; i < versions->end; i++) {
        all[i].is_deleted = false; /* a name that an earlier load deleted may be back */
    }
    for (uint32_t i = 0; i < set->limit_count; i++) {
        uint16_t unchanged = find_unchanged(versions, set, i);
        if (unchanged != 0) {
            all[unchanged].is_leaving = false;
            continue;
        }
        struct hr_version *old = &all[*slot_of(versions, hr_versions_limit_id(secret, set->limits[i].name))];
        if (old->is_leaving) {
            const struct hr_version next = new_version(&set->limits[i], secret, now, versions->has_allocations);
            old->is_leaving = !has_shape(old, &next);
            versions->ends_keeping |= old->keeps_previous && (!set->limits[i].keep_previous ||
                                                              hr_version_calendar(old) != hr_version_calendar(&next));
            versions->reshaped_count += next.is_loose && (old->is_leaving || !has_same_period(&old->rule, &next.rule));
        }
    }
    for (uint32_t i = 0; i < set->deleted_count; i++) {
        struct hr_version *old = &all[*slot_of(versions, hr_versions_limit_id(secret, set->deleted[i]))];
        old->is_leaving = false;
        old->is_deleted = old->in_use;
    }
    for (uint32_t i = 0; i < versions->limit_count; i++) {
        has_any |= all[versions->of_limit[i]].is_leaving;
    }
    return has_any;
}

enum hr_err hr_versions_load(struct hr_versions *versions, const struct hr_limit_set *set,
                             const struct hr_hash_key *secret, struct hr_now now, uint32_t pass)
{
    if (count_free(versions) < set->limit_count) {
        return HR_E_FULL;
    }
    index_by_name(versions);
    versions->generation++;
    versions->limit_count = set->limit_count;
    versions->deleted = set->deleted;
    versions->deleted_count = set->deleted_count;
    versions->last_deleted = 0;
    uint32_t free_from = 1;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        const struct hr_limit *limit = &set->limits[i];
        uint16_t number = find_unchanged(versions, set, i);
        if (number == 0) {
            struct hr_version version = new_version(limit, secret, now, versions->has_allocations);
            version.cap.number = hr_cap_alias_resolve(versions->aliases, version.cap.number);
            if (limit->scope == HR_SCOPE_GLOBAL) {
                version.strict_number =
                    hr_cap_alias_resolve(versions->aliases, hr_versions_cap_number(limit, secret, false));
            }
            number = assign_version(versions, &version, &free_from, now, pass);
            hr_version_set_options(&versions->versions[number], limit);
            versions->versions[number].has_terms = hr_limit_has_terms(limit);
        }
        versions->of_limit[i] = number;
        versions->versions[number].generation = versions->generation;
        versions->versions[number].limit = i;
    }
    versions->limits = set->limits;
    retire_removed(versions, now, pass);
    update_variants(versions, now, pass);
    index_by_name(versions); /* drops the versions that were just retired */
    return HR_OK;
}

uint16_t hr_versions_newest(const struct hr_versions *versions, uint16_t from)
{
    while (from != 0 && versions->versions[from].is_retired) {
        from = versions->versions[from].successor;
    }
    return from;
}

static bool keeps_shape(const struct hr_versions *versions, uint16_t from)
{
    const struct hr_version *old = &versions->versions[from];
    while (old->is_retired && has_shape(old, &versions->versions[old->successor])) {
        old = &versions->versions[old->successor];
    }
    return !old->is_retired;
}

uint16_t hr_versions_restate(struct hr_versions *versions, uint16_t from, union hr_state *state,
                             const struct hr_context *context, uint32_t pass)
{
    uint16_t newest = hr_versions_newest(versions, from);
    while (newest != 0 && from != newest) {
        const struct hr_version *old = &versions->versions[from], *next = &versions->versions[old->successor];
        int64_t to_period = old->same_calendar ? HR_PERIOD_SAME : next->first_period;
        struct hr_context then = *context;
        then.now.steady = old->retired_at;
        then.clock = &old->clock;
        if (keeps_shape(versions, from) &&
            hr_rule_slows_debt(
                &old->rule, &next->rule,
                hr_u128_sub_floor(state->gcra.arrival, hr_u128_mul((uint64_t)old->retired_at, old->rule.rate)))) {
            const struct hr_version *kept =
                hr_versions_at_rate(versions, &versions->versions[newest], &old->rule, pass);
            hr_state_adopt(state, &old->rule, &kept->rule, to_period, &then);
            return (uint16_t)(kept - versions->versions);
        }
        if (has_shape(old, next)) {
            hr_state_adopt(state, &old->rule, &next->rule, to_period, &then);
        } else {
            hr_state_clear(state, &old->rule, &then);
        }
        from = old->successor;
    }
    return newest;
}
