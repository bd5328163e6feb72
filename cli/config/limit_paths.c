#include "cli/config/limit_paths.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "limiter/policy/overlap.h"
#include "limiter/policy/placement.h"

/* Only so many limits are tried as the tenant's, because each is compared with all others. */
#define CANDIDATES_MAX 64U

#define TIP_LIMITS_MIN 2U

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

static void print_tip(FILE *out, const struct hr_limits_file *file, struct group group)
{
    const struct hr_span tenant = group.tenant->key[0];
    if (group.member.bytes > 0) {
        (void)fprintf(out, "if each %.*s belongs to one %.*s, ", TEXT(group.member), TEXT(tenant));
    }
    if (hr_placement_is_guarded(group.tenant)) {
        (void)fprintf(out, "set `shard_by: {attribute: %.*s, with: %.*s}`", TEXT(tenant), TEXT(group.tenant->name));
    } else {
        (void)fprintf(out, "set `shard_by: %.*s`", TEXT(tenant));
    }
    uint32_t named = 0;
    for (const struct hr_limit *limit = file->limits; limit < file->limits + file->limit_count; limit++) {
        if (is_in_group(limit, &group)) {
            named++;
            (void)fprintf(out, "%s%.*s", named == 1 ? " on " : named < group.count ? ", " : " and ", TEXT(limit->name));
        }
    }
    (void)fprintf(out,
                  ": a check then needs one node for them, not several. Counters that move start afresh, and their "
                  "run-time overrides must be set again");
}

static void put_tip(struct hr_json *json, const struct hr_limits_file *file, struct group group)
{
    char *tip = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&tip, &bytes);
    if (out == NULL) {
        return;
    }
    print_tip(out, file, group);
    if (fclose(out) == 0) {
        hr_json_text(json, "tip", (struct hr_span){tip, bytes});
    }
    free(tip);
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
    const struct group group = best_group(file);
    if (group.count >= TIP_LIMITS_MIN) {
        (void)fputs("tip: ", stdout);
        print_tip(stdout, file, group);
        (void)putchar('\n');
    }
}

static void put_path(struct hr_json *json, const struct hr_limit *limit, uint32_t region_count)
{
    const char *slow = hr_limit_why_not_fast(limit), *cold = why_not_hot(limit, region_count);
    hr_json_begin_object(json);
    hr_json_text(json, "limit", limit->name);
    hr_json_bool(json, "fast", slow == NULL);
    if (slow != NULL) {
        hr_json_string(json, "why_not_fast", slow);
    }
    hr_json_bool(json, "hot", cold == NULL);
    if (cold != NULL) {
        hr_json_string(json, "why_not_hot", cold);
    }
    hr_json_end_object(json);
}

void hr_limit_paths_put_json(struct hr_json *json, const struct hr_limits_file *file, uint32_t region_count)
{
    if (file->limit_count == 0) {
        return;
    }
    hr_json_begin_array_at(json, "paths");
    for (uint32_t i = 0; i < file->limit_count; i++) {
        put_path(json, &file->limits[i], region_count);
    }
    hr_json_end_array(json);
    const struct group group = best_group(file);
    if (group.count >= TIP_LIMITS_MIN) {
        put_tip(json, file, group);
    }
}
