#include "cli/config/limit_paths.h"

#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "limiter/policy/overlap.h"
#include "limiter/policy/placement.h"

/* Only so many limits are tried as the tenant's, because each is compared with all others. */
#define CANDIDATES_MAX 64U

#define TEXT(span) (int)(span).bytes, (span).at

/* --- the tip --- */

/* A limits file does not say which attribute belongs to which, so these usual names stand for that knowledge. */
static const char *const tenant_names[] = {
    "org",     "org_id",     "organization", "tenant", "tenant_id", "customer", "customer_id",
    "account", "account_id", "workspace",    "team",   "project",   NULL};
static const char *const member_names[] = {"api_key", "key", "token", "user", "user_id", NULL};
static const char *const caller_names[] = {"ip", "client_ip", "remote_address", "client", "client_id", NULL};

/* The limits that could share an owner with one whose key is a single attribute, the tenant. */
struct group {
    const struct hr_limit *tenant;
    struct hr_span member; /* an attribute that probably belongs to one tenant, or empty */
    uint32_t count;        /* of its limits */
};

/* The first of `names` that is in the limit's key, or empty. */
static struct hr_span find_in_key(const struct hr_limit *limit, const char *const *names)
{
    while (*names != NULL && !hr_limit_has_in_key(limit, hr_span_of(*names))) {
        names++;
    }
    return *names == NULL ? HR_SPAN("") : hr_span_of(*names);
}

/* True if the limit may apply together with the tenant's, and a node would let its counters move. */
static bool may_join(const struct hr_limit *limit, const struct hr_limit *tenant)
{
    return limit == tenant ||
           (!hr_placement_is_guarded(limit) && !hr_when_excludes((struct hr_when){tenant->when, tenant->when_count},
                                                                 (struct hr_when){limit->when, limit->when_count}));
}

static bool is_in_group(const struct hr_limit *limit, const struct group *group)
{
    return may_join(limit, group->tenant) &&
           (hr_limit_has_in_key(limit, group->tenant->key[0]) || hr_limit_has_in_key(limit, group->member));
}

static struct group group_of(const struct hr_limits_file *file, const struct hr_limit *tenant)
{
    struct group group = {.tenant = tenant, .member = HR_SPAN("")};
    bool has_members = find_in_key(tenant, tenant_names).bytes > 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (has_members && group.member.bytes == 0 && may_join(limit, tenant) &&
            !hr_limit_has_in_key(limit, tenant->key[0])) {
            group.member = find_in_key(limit, member_names);
        }
        group.count += is_in_group(limit, &group);
    }
    return group;
}

/* True if the key is one attribute that names a caller. One with few values, such as `method`, would leave most nodes
 * idle. */
static bool is_per_caller(const struct hr_limit *limit)
{
    return limit->key_count == 1 &&
           (find_in_key(limit, tenant_names).bytes > 0 || find_in_key(limit, member_names).bytes > 0 ||
            find_in_key(limit, caller_names).bytes > 0);
}

/* The largest group; of equal ones, that of a limit whose counters must not move. An author who uses shard_by needs no
 * tip. */
static struct group best_group(const struct hr_limits_file *file)
{
    struct group best = {.count = 0};
    uint32_t tried = 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (limit->shard_by.bytes > 0) {
            return (struct group){.count = 0};
        }
        if (!is_per_caller(limit) || tried++ >= CANDIDATES_MAX) {
            continue;
        }
        const struct group group = group_of(file, limit);
        if (best.tenant == NULL || group.count > best.count ||
            (group.count == best.count && hr_placement_is_guarded(limit) && !hr_placement_is_guarded(best.tenant))) {
            best = group;
        }
    }
    return best;
}

/* It quotes only names, so it needs no escaping in JSON. */
static void print_tip(const struct hr_limits_file *file, const char *before, const char *after)
{
    const struct group group = best_group(file);
    if (group.count < 2) {
        return;
    }
    const struct hr_span tenant = group.tenant->key[0];
    (void)printf("%s", before);
    if (group.member.bytes > 0) {
        (void)printf("if each %.*s belongs to one %.*s, ", TEXT(group.member), TEXT(tenant));
    }
    if (hr_placement_is_guarded(group.tenant)) {
        (void)printf("set `shard_by: {attribute: %.*s, with: %.*s}`", TEXT(tenant), TEXT(group.tenant->name));
    } else {
        (void)printf("set `shard_by: %.*s`", TEXT(tenant));
    }
    uint32_t named = 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (is_in_group(limit, &group)) {
            named++;
            (void)printf("%s%.*s", named == 1 ? " on " : named < group.count ? ", " : " and ", TEXT(limit->name));
        }
    }
    (void)printf(": a check then needs one node for them, not several. Counters that move start afresh, and their "
                 "run-time overrides must be set again%s",
                 after);
}

/* --- the limits --- */

/* A strict cap is a regional limit while there is only one region. */
static const char *why_not_hot(const struct hr_limit *limit, uint32_t region_count)
{
    return hr_limit_why_not_hot(limit, hr_limit_is_strict(limit) && region_count != 1);
}

void hr_limit_paths_print(const struct hr_limits_file *file, uint32_t region_count)
{
    size_t width = 0;
    for (uint32_t i = 0; i < file->limit_count; i++) {
        width = hr_max(width, file->limits[i].name.bytes);
    }
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        const char *slow = hr_limit_why_not_fast(limit), *cold = why_not_hot(limit, region_count);
        (void)printf("  %-*.*s  ", (int)width, TEXT(limit->name));
        if (slow == NULL || (cold != NULL && strcmp(slow, cold) == 0)) {
            (void)printf("%s CPU per check; ", slow == NULL ? "least" : "more");
        } else {
            (void)printf("more CPU per check (%s); ", slow);
        }
        (void)(cold == NULL ? puts("all nodes can share a busy key")
                            : printf("one node decides a busy key (%s)\n", cold));
    }
    print_tip(file, "tip: ", "\n");
}

void hr_limit_paths_print_json(const struct hr_limits_file *file, uint32_t region_count)
{
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        const char *slow = hr_limit_why_not_fast(limit), *cold = why_not_hot(limit, region_count);
        (void)printf("%s{\"limit\":\"%.*s\",", limit == file->limits ? ",\"paths\":[" : ",", TEXT(limit->name));
        (void)(slow == NULL ? printf("\"fast\":true,") : printf("\"fast\":false,\"why_not_fast\":\"%s\",", slow));
        (void)(cold == NULL ? printf("\"hot\":true}") : printf("\"hot\":false,\"why_not_hot\":\"%s\"}", cold));
    }
    (void)printf("%s", file->limit_count > 0 ? "]" : "");
    print_tip(file, ",\"tip\":\"", "\"");
}
