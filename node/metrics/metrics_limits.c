#include "node/metrics/metrics_limits.h"

#include <stddef.h>
#include <string.h>

#include "node/metrics/meter.h"

/* Flags for the kinds of limits that have a series in a family. */
enum {
    FOR_ALL = 1 << 0,
    FOR_THROTTLE = 1 << 1,
    FOR_RATES = 1 << 2,
    FOR_QUOTAS = 1 << 3,
    FOR_CENSUS = 1 << 4, /* quotas other than strict caps, which have no counters for the sweep to see */
    FOR_SLOTS = 1 << 5,
    FOR_STRICT = 1 << 6,
    FOR_LOOSE = 1 << 7,
};

struct family {
    const char *name, *help;
    unsigned members;
    size_t offset; /* of its number or distribution in a hr_metrics_limit */
};

#define AT(member) offsetof(struct hr_metrics_limit, member)

static const struct family numbers[] = {
    {"headroom_near_misses_total", "Admissions that left a tenth of the limit or less.", FOR_ALL | FOR_THROTTLE,
     AT(stats.near_misses)},
    {"headroom_quota_exhausted_total", "Requests that were denied because this quota had too little left.", FOR_QUOTAS,
     AT(stats.exhausted)},
    {"headroom_quota_keys", "Keys that have spent some of a quota in its current period.", FOR_CENSUS,
     AT(stats.quota.keys)},
    {"headroom_quota_exhausted_keys", "Keys that have spent all of a quota.", FOR_CENSUS, AT(stats.quota.exhausted)},
    {"headroom_quota_used", "Units of a quota that its keys have spent in the current period.", FOR_CENSUS,
     AT(stats.quota.used)},
    {"headroom_quota_remaining", "Units of a quota that those keys have left.", FOR_CENSUS, AT(stats.quota.remaining)},
    {"headroom_concurrency_active", "Slots of a concurrency limit that are held.", FOR_SLOTS, AT(stats.slots)},
    {"headroom_limit_counters", "Counters that a limit holds in memory.", FOR_ALL | FOR_THROTTLE, AT(memory.counters)},
    {"headroom_evictions_total", "Counters that were evicted because a pool was full.", FOR_ALL | FOR_THROTTLE,
     AT(memory.evicted)},
    {"headroom_memory_refusals_total", "Requests for which a limit got no memory.", FOR_ALL | FOR_THROTTLE,
     AT(memory.refused)},
    {"headroom_global_admitted_total", "Requests that a global limit admitted on this node.", FOR_STRICT, AT(allowed)},
    {"headroom_global_share",
     "What this node may spend of a global limit now, over its hot counters: tokens for each period, or units.",
     FOR_STRICT, AT(cap.share)},
    {"headroom_global_reserve", "This region's guaranteed share of one counter of a global limit.", FOR_STRICT,
     AT(cap.reserve)},
    {"headroom_global_lent", "Share of a global limit that is lent to other regions.", FOR_STRICT, AT(cap.lent)},
    {"headroom_global_borrowed", "Share of a global limit that is borrowed from other regions.", FOR_STRICT,
     AT(cap.borrowed)},
    {"headroom_global_overshoot_total",
     "Units above a loose cap that reports of other regions brought here, including charges, counted denials and units "
     "later given back.",
     FOR_LOOSE | FOR_THROTTLE, AT(stats.overshoot)},
};

static const struct {
    struct family family;
    const struct hr_meter_bounds *bounds;
    unsigned places;
} histograms[] = {
    {{"headroom_retry_after_seconds", "The wait that denied requests were told, by the limit that decided.",
      FOR_ALL | FOR_THROTTLE, AT(stats.retry_after)},
     &hr_retry_after_bounds_ms,
     3},
    {{"headroom_burst_used_ratio", "The part of a burst or window that was in use after an admission.",
      FOR_RATES | FOR_THROTTLE, AT(stats.level)},
     &hr_level_bounds_ppm,
     6},
    {{"headroom_quota_remaining_ratio", "The part of a quota that was left after an admission.", FOR_QUOTAS,
      AT(stats.level)},
     &hr_level_bounds_ppm,
     6},
};

static unsigned kinds_of(const struct hr_metrics_limit *limit)
{
    unsigned kinds = FOR_ALL | (limit->cap.is_global ? FOR_STRICT : 0) | (limit->is_loose ? FOR_LOOSE : 0);
    if (hr_algorithm_has_calendar(limit->algorithm)) {
        return kinds | FOR_QUOTAS | (limit->cap.is_global ? 0 : FOR_CENSUS);
    }
    return kinds | (hr_algorithm_has_leases(limit->algorithm) ? FOR_SLOTS : FOR_RATES);
}

/* Returns the family's next limit from *cursor (0 at first), with `throttle` last. NULL: no more. */
static const struct hr_metrics_limit *next_member(const struct hr_metrics_source *source, const struct family *family,
                                                  uint32_t *cursor)
{
    while (*cursor < source->limit_count) {
        const struct hr_metrics_limit *limit = &source->limits[(*cursor)++];
        if ((kinds_of(limit) & family->members) != 0) {
            return limit;
        }
    }
    return (*cursor)++ == source->limit_count && (family->members & FOR_THROTTLE) != 0 ? &source->throttle : NULL;
}

/* A family without members is left out. */
static void put_numbers(struct hr_metrics_writer *writer, const struct hr_metrics_source *source,
                        const struct family *family)
{
    uint32_t cursor = 0;
    const struct hr_metrics_limit *limit = next_member(source, family, &cursor);
    if (limit != NULL) {
        hr_metrics_family(writer, family->name, family->help);
    }
    for (; limit != NULL; limit = next_member(source, family, &cursor)) {
        uint64_t number;
        memcpy(&number, (const char *)limit + family->offset, sizeof(number));
        hr_metrics_labelled(writer, family->name, "limit", limit->name, number);
    }
}

/* A histogram takes a dozen series, so a limit gets one only once it has a value. */
static void put_histograms(struct hr_metrics_writer *writer, const struct hr_metrics_source *source,
                           const struct family *family, const struct hr_meter_bounds *bounds, unsigned places)
{
    const struct hr_metrics_limit *limit;
    hr_metrics_histogram_family(writer, family->name, family->help);
    for (uint32_t cursor = 0; (limit = next_member(source, family, &cursor)) != NULL;) {
        struct hr_distribution values;
        memcpy(&values, (const char *)limit + family->offset, sizeof(values));
        if (values.count > 0) {
            hr_metrics_histogram(writer,
                                 &(struct hr_metrics_histogram){family->name, limit->name, bounds->at, values.between,
                                                                bounds->count, values.count, values.sum, places});
        }
    }
}

static void put_result(struct hr_metrics_writer *writer, struct hr_span limit, const char *result, uint64_t count)
{
    hr_metrics_begin(writer, "headroom_decisions_total");
    hr_metrics_label(writer, "limit", limit);
    hr_metrics_label(writer, "result", hr_span_of(result));
    hr_metrics_value(writer, count);
}

static void put_decisions(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    hr_metrics_family(
        writer, "headroom_decisions_total",
        "Requests that touched a limit, by what it alone would answer; shadow_denied never changed an answer.");
    for (uint32_t i = 0; i < source->limit_count; i++) {
        const struct hr_metrics_limit *limit = &source->limits[i];
        put_result(writer, limit->name, "allowed", limit->allowed);
        put_result(writer, limit->name, "denied", limit->denied);
        put_result(writer, limit->name, "shadow_denied", limit->shadow_denied);
    }
}

static void put_denials(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    static const struct family denials = {"headroom_denials_total", "Denied requests, by the limit that decided.",
                                          FOR_ALL | FOR_THROTTLE, AT(stats.denials)};
    put_numbers(writer, source, &denials);
    hr_metrics_labelled(writer, denials.name, "limit", HR_SPAN("(rule)"), source->rule_denials);
    hr_metrics_family(writer, "headroom_shadow_denials_total",
                      "Requests that a shadow or canary limit would have denied, had it been enforced for their key.");
    for (uint32_t i = 0; i < source->limit_count; i++) {
        const struct hr_metrics_limit *limit = &source->limits[i];
        if (limit->is_on_trial) {
            hr_metrics_labelled(writer, "headroom_shadow_denials_total", "limit", limit->name,
                                limit->shadow_denied + limit->canary_denied);
        }
    }
}

void hr_metrics_write_limits(struct hr_metrics_writer *writer, const struct hr_metrics_source *source)
{
    put_decisions(writer, source);
    put_denials(writer, source);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        put_numbers(writer, source, &numbers[i]);
    }
    for (size_t i = 0; i < sizeof(histograms) / sizeof(histograms[0]); i++) {
        put_histograms(writer, source, &histograms[i].family, histograms[i].bounds, histograms[i].places);
    }
}
