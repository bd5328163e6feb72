/* Tells the region which limits are in force here, and logs differences (node/core/placement_check.h). */
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/audit/policy_version.h"
#include "node/core/placement_check.h"

static uint64_t digest_of_part(const struct hr_limit_set *part)
{
    static const struct hr_hash_key no_secret;
    struct hr_policy_version version = {0};
    hr_policy_version_update(&version, &no_secret, part, 0);
    return hr_plain_hash(version.digits, HR_POLICY_VERSION_BYTES, 0);
}

/* Release 0.2.0 leaves `periodic` and `local` out of a strict cap's map, so they must not count in its digest. */
static uint64_t digest_of_strict_cap(struct hr_limit limit)
{
    limit.implies_durability |= limit.durability == HR_PERIODIC;
    limit.implies_on_unavailable |= limit.on_unavailable == HR_UNAVAILABLE_LOCAL;
    return digest_of_part(&(struct hr_limit_set){.limits = &limit, .limit_count = 1});
}

uint64_t hr_limits_digest_policy(const struct hr_limit_set *set)
{
    return digest_of_part(&(struct hr_limit_set){.policy = set->policy});
}

uint64_t hr_limits_digest_limit(const struct hr_limit_set *set, uint32_t index)
{
    const struct hr_limit_set part = {
        .limits = &set->limits[index], .limit_count = 1, .packed = set->packed != NULL ? &set->packed[index] : NULL};
    return hr_limit_is_strict(part.limits) ? digest_of_strict_cap(*part.limits) : digest_of_part(&part);
}

/* The order of the limits does not count, because puts may reach the nodes in any order. */
static uint64_t digest_of(const struct hr_limit_set *set)
{
    uint64_t sum = hr_limits_digest_policy(set);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        sum += hr_limits_digest_limit(set, i);
    }
    return sum;
}

uint64_t hr_limits_digest_file(const struct hr_limits_file *file)
{
    return digest_of(
        &(struct hr_limit_set){.limits = file->limits, .limit_count = file->limit_count, .policy = file->policy});
}

static void log_newer_file(const struct hr_control *control, uint32_t member)
{
    hr_control_log(
        control, HR_LOG_ERROR, "limits_outdated",
        HR_LOG_FIELDS(hr_log_text("member", hr_span_of(hr_core_members(control->cores[0])->all[member].name)),
                      hr_log_text("what", HR_SPAN("that member has a newer limits file, so this node takes "
                                                  "no partitions: give it that file, and restart it"))));
}

static void log_refusal(const struct hr_control *control, const struct hr_placement_conflict *difference)
{
    const struct hr_member *member = &hr_core_members(control->cores[0])->all[difference->member];
    hr_control_log(control, HR_LOG_ERROR, "limits_outdated",
                   HR_LOG_FIELDS(hr_log_text("limit", hr_span_of(difference->limit)),
                                 hr_log_text("member", hr_span_of(member->name)),
                                 hr_log_text("what", HR_SPAN("this node's file lacks that limit or has other numbers, "
                                                             "so it takes no partitions: give it the region's file"))));
}

void hr_limits_compare_turn(struct hr_limits_compare *compare, const struct hr_control *control, hr_ns now)
{
    struct hr_core *first = control->cores[0];
    if (now < compare->due_at || hr_core_swim(first) == NULL) {
        return;
    }
    const uint32_t generation = hr_limiter_generation(hr_shard_limiter(hr_core_shard(first)));
    if (compare->due_at == 0 || generation != compare->generation) {
        compare->digest = digest_of(hr_catalog_set(control->catalog));
        compare->generation = generation;
    }
    compare->due_at = now + HR_PLACEMENT_ANNOUNCE_NS;
    hr_placement_check_announce(first, compare->digest);

    const struct hr_placement_conflict *difference = hr_placement_check_difference(first);
    const uint32_t newer = hr_file_check_newer(first);
    if (difference != NULL && !compare->is_outdated) {
        log_refusal(control, difference);
    } else if (newer != HR_MEMBER_NONE && !compare->is_outdated) {
        log_newer_file(control, newer);
    }
    compare->is_outdated = difference != NULL || newer != HR_MEMBER_NONE;

    const struct hr_members *members = hr_core_members(first);
    uint32_t other = 0;
    while (other < members->count && !hr_placement_check_differs(first, other, now)) {
        other++;
    }
    if (other < members->count && !compare->differs) {
        hr_control_log(control, HR_LOG_WARN, "limits_differ",
                       HR_LOG_FIELDS(hr_log_text("member", hr_span_of(members->all[other].name))));
    }
    compare->differs = other < members->count;
}
