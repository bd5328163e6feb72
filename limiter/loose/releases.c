#include "limiter/loose/releases.h"

#include "base/defect.h"

static struct hr_usage_release *release_at(const struct hr_usage_releases *releases, uint32_t ordinal)
{
    return &releases->ring[ordinal % HR_USAGE_RELEASES_MAX];
}

static void drop_first(struct hr_usage_releases *releases)
{
    releases->next += releases->next == releases->first;
    releases->first++;
}

bool hr_releases_add(struct hr_usage_pool *pool, struct hr_id128 lease)
{
    struct hr_usage_releases *releases = &pool->releases;
    uint32_t region = 0;
    while (region < pool->regions.count && hr_usage_sign_lease(lease, pool->regions.tags[region]).lo != lease.lo) {
        region++;
    }
    if (region == pool->regions.count || region == pool->regions.self) {
        return false;
    }
    if (releases->end - releases->first == HR_USAGE_RELEASES_MAX) {
        drop_first(releases);
    }
    *release_at(releases, releases->end++) = (struct hr_usage_release){lease, (uint8_t)(1U << region)};
    return true;
}

bool hr_releases_next(struct hr_usage_pool *pool, struct hr_usage_export *ret_export)
{
    struct hr_usage_releases *releases = &pool->releases;
    while (releases->next != releases->end) {
        const struct hr_usage_release *release = release_at(releases, releases->next++);
        if (release->regions != 0) {
            *ret_export = (struct hr_usage_export){
                .report = {.id = release->lease, .rule.algorithm = HR_CONCURRENCY, .is_release = true},
                .index = releases->next - 1,
                .regions = release->regions};
            return true;
        }
    }
    return false;
}

void hr_releases_note_outcome(struct hr_usage_pool *pool, uint32_t ordinal, enum hr_usage_outcome outcome)
{
    struct hr_usage_releases *releases = &pool->releases;
    bool is_done = outcome == HR_USAGE_ACCEPTED || hr_defect(RELEASE_ONCE);
    if (is_done && ordinal - releases->first < releases->end - releases->first) {
        release_at(releases, ordinal)->regions = 0;
    }
    while (releases->first != releases->end && release_at(releases, releases->first)->regions == 0) {
        drop_first(releases);
    }
}
