#include <stdlib.h>

#include "limiter/policy/placement.h"
#include "limiter/policy/version.h"
#include "node/admin/limits/limits.h"

static bool has_same_key(const struct hr_limit *a, const struct hr_limit *b)
{
    bool is_same = a->key_count == b->key_count;
    for (uint32_t i = 0; is_same && i < a->key_count; i++) {
        is_same = hr_span_equal(a->key[i], b->key[i]);
    }
    return is_same;
}

/* --- identity --- */

static uint64_t mix_text(uint64_t digest, struct hr_span text)
{
    return hr_plain_hash(text.bytes > 0 ? text.at : "", text.bytes, digest);
}

/* The key's attributes, with the declarations that change their values. */
static uint64_t digest_key(struct hr_limit_in_file in)
{
    static const struct hr_declared_attribute plain;
    uint64_t digest = 0;
    for (uint32_t i = 0; i < in.limit->key_count; i++) {
        const struct hr_declared_attribute *found = hr_policy_attribute(in.policy, in.limit->key[i]);
        const struct hr_declared_attribute *a = found != NULL ? found : &plain;
        const bool respells_numbers = a->is_integer && a->match.bytes == 0; /* a segment has plain digits anyway */
        const uint8_t form[] = {respells_numbers ? 2 : a->is_ip, a->fold_case, a->trim, a->is_ip ? a->v4_prefix : 0,
                                a->is_ip ? a->v6_prefix : 0};
        digest = hr_plain_hash(form, sizeof(form), mix_text(mix_text(digest, in.limit->key[i]), a->of));
    }
    return digest;
}

const char *hr_limit_restart_cause(struct hr_limit_in_file old, struct hr_limit_in_file fresh, uint32_t region_count)
{
    static const struct hr_hash_key any_secret;
    const struct hr_limit *a = old.limit, *b = fresh.limit;
    if (!hr_algorithm_is_same(a->rule.algorithm, b->rule.algorithm)) {
        return "algorithm";
    }
    if (!has_same_key(a, b) || !hr_placement_is_same(a, b)) {
        return has_same_key(a, b) ? "shard_by" : "key";
    }
    bool are_strict[2] = {region_count > 1 && hr_limit_is_strict(a), region_count > 1 && hr_limit_is_strict(b)};
    if (a->scope != b->scope && (are_strict[0] || are_strict[1])) {
        return "scope";
    }
    if (are_strict[0] && are_strict[1] &&
        hr_versions_cap_number(a, &any_secret, false) != hr_versions_cap_number(b, &any_secret, false)) {
        return "period";
    }
    return digest_key(old) != digest_key(fresh) ? "attributes" : NULL;
}

uint64_t hr_limits_identity_digest(const struct hr_limits_file *file)
{
    uint64_t sum = 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        const uint8_t kind[] = {(uint8_t)hr_algorithm_canonical(limit->rule.algorithm), (uint8_t)limit->scope,
                                (uint8_t)limit->cap};
        uint64_t digest = mix_text(digest_key((struct hr_limit_in_file){limit, file->policy}), limit->name);
        if (!hr_placement_is_by_key(limit)) {
            digest = mix_text(mix_text(digest, limit->shard_by), limit->shard_with);
        }
        sum += hr_plain_hash(kind, sizeof(kind), digest);
    }
    return sum;
}

/* --- the guard against a new placement --- */

static bool keeps_counters(const struct hr_limit *old, const struct hr_limit *limit, struct hr_problem *problem)
{
    if (hr_placement_is_same(old, limit) || !hr_placement_is_guarded(old) || !has_same_key(old, limit)) {
        return true;
    }
    const int bytes = (int)limit->name.bytes;
    if (hr_placement_is_by_key(old) && limit->key_count == 1 && !hr_placement_extends_key(limit)) {
        hr_problem_what(problem,
                        "shard_by would restart the counters of %.*s; to keep them, give it and the tenant's other "
                        "limits \"shard_by: {attribute: %.*s, with: %.*s}\"",
                        bytes, limit->name.at, (int)limit->shard_by.bytes, limit->shard_by.at, bytes, limit->name.at);
    } else {
        hr_problem_what(problem, "changing shard_by would restart the counters of %.*s; if that is meant, rename it",
                        bytes, limit->name.at);
    }
    return false;
}

static uint32_t origin_in(const struct hr_limit_set *old, const struct hr_limit_set *set, uint32_t index)
{
    return set->previous == old->limits ? hr_limit_set_origin(set, index) : UINT32_MAX;
}

/* Adds the limits of `old` that `set` does not have unchanged. Origins rise with the index. */
static void index_replaced(struct hr_name_index *names, const struct hr_limit_set *old, const struct hr_limit_set *set)
{
    for (uint32_t i = 0, next = 0; i <= set->limit_count; i++) {
        uint32_t kept = i < set->limit_count ? origin_in(old, set, i) : old->limit_count;
        for (; kept != UINT32_MAX && next <= kept; next++) {
            if (next < kept) {
                hr_name_index_add(names, old->limits[next].name, &old->limits[next]);
            }
        }
    }
}

bool hr_limits_keep_placement(const struct hr_limit_set *old, const struct hr_limit_set *set,
                              struct hr_problem *ret_problem)
{
    struct hr_name_index names;
    if (!hr_name_index_make(&names, old->limit_count)) {
        hr_problem_what(ret_problem, "not enough memory for the limits");
        return false;
    }
    index_replaced(&names, old, set);
    bool is_kept = true;
    for (uint32_t i = 0; is_kept && i < set->limit_count; i++) {
        const struct hr_limit *before =
            origin_in(old, set, i) == UINT32_MAX ? hr_name_index_find(&names, set->limits[i].name) : NULL;
        is_kept = before == NULL || keeps_counters(before, &set->limits[i], ret_problem);
    }
    free(names.slots);
    return is_kept;
}
