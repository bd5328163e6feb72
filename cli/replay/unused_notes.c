#include <inttypes.h>
#include <string.h>

#include "base/assert.h"
#include "cli/replay/replay.h"
#include "limiter/policy/match.h"
#include "node/text/suggestion.h"

static bool has_seen(const struct hr_seen_requests *seen, struct hr_span name)
{
    for (uint32_t i = 0; i < seen->name_count; i++) {
        if (hr_span_equal(seen->names[i], name)) {
            return true;
        }
    }
    return false;
}

void hr_seen_requests_add(struct hr_seen_requests *seen, const struct hr_request *check)
{
    seen->check_count++;
    for (uint32_t i = 0; i < check->attribute_count && seen->name_count < HR_SEEN_NAMES_MAX; i++) {
        const struct hr_span name = check->attributes[i].name;
        hr_assert(name.bytes <= sizeof(seen->texts[0]));
        if (!has_seen(seen, name)) {
            memcpy(seen->texts[seen->name_count], name.at, name.bytes);
            seen->names[seen->name_count] = (struct hr_span){seen->texts[seen->name_count], name.bytes};
            seen->name_count++;
        }
    }
}

/* The attribute that a request must send to have this one. Empty for a signal, which the node adds. */
static struct hr_span source_of(const struct hr_policy *policy, struct hr_span name)
{
    const struct hr_declared_attribute *declared = hr_policy_attribute(policy, name);
    if (hr_policy_signal(policy, hr_signal_name_in(name)) != NULL) {
        return HR_SPAN("");
    }
    return declared != NULL && declared->of.bytes > 0 ? declared->of : name;
}

/* True for a condition that an absent attribute fails. */
static bool needs_attribute(const struct hr_condition *condition)
{
    return !hr_condition_holds(condition, NULL);
}

/* The first attribute that the limit needs and no request has sent; empty if there is none. */
static struct hr_span find_missing(const struct hr_seen_requests *seen, const struct hr_policy *policy,
                                   const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < limit->key_count; i++) {
        const struct hr_span name = source_of(policy, limit->key[i]);
        if (name.bytes > 0 && !has_seen(seen, name)) {
            return name;
        }
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_span name = source_of(policy, limit->when[i].attribute);
        if (name.bytes > 0 && !has_seen(seen, name) && needs_attribute(&limit->when[i])) {
            return name;
        }
    }
    return HR_SPAN("");
}

static void print_missing(const struct hr_seen_requests *seen, const struct hr_policy *policy, struct hr_span name,
                          FILE *out)
{
    struct hr_suggestion suggestion = {.typed = name};
    for (uint32_t i = 0; i < seen->name_count; i++) {
        hr_suggestion_offer(&suggestion, seen->names[i]);
    }
    for (uint32_t i = 0; policy != NULL && i < policy->attribute_count; i++) {
        if (policy->attributes[i].of.bytes > 0) {
            hr_suggestion_offer(&suggestion, policy->attributes[i].name);
        }
    }
    (void)fprintf(out, "; no request had %.*s%s", (int)name.bytes, name.at, suggestion.text);
}

static void print_note(const struct hr_seen_requests *seen, const struct hr_policy *policy,
                       const struct hr_limit *limit, FILE *out)
{
    (void)fprintf(out, "headroom: note: limit %.*s has applied to none of %" PRIu64 " requests", (int)limit->name.bytes,
                  limit->name.at, seen->check_count);
    for (uint32_t i = 0; i < limit->key_count; i++) {
        (void)fprintf(out, "%s%.*s", i == 0 ? "; its key is " : ", ", (int)limit->key[i].bytes, limit->key[i].at);
    }
    for (uint32_t i = 0; i < limit->when_count; i++) {
        const struct hr_span name = limit->when[i].attribute;
        (void)fprintf(out, "%s%.*s", i == 0 ? "; it has conditions on " : ", ", (int)name.bytes, name.at);
    }
    const struct hr_span missing = find_missing(seen, policy, limit);
    if (missing.bytes > 0 && seen->name_count < HR_SEEN_NAMES_MAX) {
        print_missing(seen, policy, missing, out);
    }
    (void)fputc('\n', out);
}

void hr_unused_notes_print(const struct hr_seen_requests *seen, const struct hr_limiter *limiter, FILE *out)
{
    const struct hr_limit_set *set = hr_limiter_set(limiter);
    for (uint32_t i = 0; i < set->limit_count && seen->check_count >= HR_UNUSED_REQUESTS_MIN; i++) {
        if (hr_limiter_last_applied(limiter, i) == 0) {
            print_note(seen, set->policy, &set->limits[i], out);
        }
    }
}
