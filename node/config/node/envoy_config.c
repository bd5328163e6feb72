#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "limiter/policy/limit.h"
#include "node/config/node/node.h"

#define WEEK_DAYS 7

/* --- the environment --- */

static bool is_on(const char *variable)
{
    const char *value = getenv(variable);
    return value != NULL && (strcasecmp(value, "true") == 0 || strcasecmp(value, "t") == 0 || strcmp(value, "1") == 0);
}

/* Envoy would refuse a response with an invalid name, so the default takes its place. */
static void read_name(const char *variable, const char *preset, char ret_name[HR_ENVOY_HEADER_NAME_BYTES_MAX + 1])
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    const char *value = getenv(variable);
    bool is_valid = value != NULL && value[0] != '\0' && value[strspn(value, allowed)] == '\0';
    (void)snprintf(ret_name, HR_ENVOY_HEADER_NAME_BYTES_MAX + 1, "%s", is_valid ? value : preset);
}

static uint32_t near_ppm(void)
{
    const char *value = getenv("NEAR_LIMIT_RATIO");
    double ratio = value == NULL ? 0 : strtod(value, NULL);
    return (uint32_t)((ratio > 0 && ratio <= 1 ? ratio : 0.8) * HR_PPM + 0.5);
}

/* WEEK_DAYS: the value is no day of the week. */
static uint32_t week_shift_days(void)
{
    static const char *const days[WEEK_DAYS] = {"Thursday", "Friday",  "Saturday", "Sunday",
                                                "Monday",   "Tuesday", "Wednesday"};
    const char *value = getenv("WEEK_RATE_LIMIT_RESET_DAY");
    uint32_t shift = 0;
    while (value != NULL && value[0] != '\0' && shift < WEEK_DAYS && strcasecmp(value, days[shift]) != 0) {
        shift++;
    }
    return shift;
}

void hr_envoy_config_init(struct hr_envoy_config *config)
{
    *config = (struct hr_envoy_config){
        .merge_domains = is_on("MERGE_DOMAIN_CONFIG"),
        .switches = {.is_shadow = is_on("SHADOW_MODE"),
                     .is_quota = is_on("QUOTA_MODE"),
                     .spares_others = is_on("STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT"),
                     .has_metadata = is_on("RESPONSE_DYNAMIC_METADATA"),
                     .has_metrics = is_on("USE_PROMETHEUS"),
                     .has_unit_headers = is_on("LIMIT_PER_UNIT_HEADERS_ENABLED"),
                     .hides_dots = is_on("SANITIZE_DESCRIPTOR_METRIC_DOTS"),
                     .near_ppm = near_ppm(),
                     .calendar = {is_on("USE_CALENDAR_MONTH_RATE_LIMIT"), week_shift_days() % WEEK_DAYS},
                     .response_headers.is_on = is_on("LIMIT_RESPONSE_HEADERS_ENABLED"),
                     .request_headers.is_on = is_on("LIMIT_REQUEST_HEADERS_ENABLED")},
    };
    struct hr_envoy_switches *switches = &config->switches;
    read_name("LIMIT_LIMIT_HEADER", "RateLimit-Limit", switches->response_headers.limit);
    read_name("LIMIT_REMAINING_HEADER", "RateLimit-Remaining", switches->response_headers.remaining);
    read_name("LIMIT_RESET_HEADER", "RateLimit-Reset", switches->response_headers.reset);
    read_name("LIMIT_REQUEST_LIMIT_HEADER", "RateLimit-Limit", switches->request_headers.limit);
    read_name("LIMIT_REQUEST_REMAINING_HEADER", "RateLimit-Remaining", switches->request_headers.remaining);
    read_name("LIMIT_REQUEST_RESET_HEADER", "RateLimit-Reset", switches->request_headers.reset);
}

const char *hr_envoy_config_note(size_t *cursor)
{
#define IGNORED(variable, harmless, advice)                    \
    {                                                          \
        variable, harmless, variable " has no effect: " advice \
    }
    static const struct {
        const char *variable, *harmless, *note; /* harmless: a value that needs no note; NULL: any but true */
    } notes[] = {
        {"SHADOW_MODE", NULL, "SHADOW_MODE is on: no request of Envoy is denied"},
        IGNORED("USE_CALENDAR_YEAR_RATE_LIMIT", NULL, "a year has 365 days; use a quota in a native domain"),
        IGNORED("CONFIG_TYPE", "FILE", "limits come from envoy.config, not from xDS"),
        IGNORED("RUNTIME_ROOT", "", "name the folder in envoy.config"),
        IGNORED("CACHE_KEY_PREFIX", "", "all nodes of a region share the counters of a domain"),
        IGNORED("GRPC_SERVER_USE_TLS", NULL, "set tls.grpc"),
        IGNORED("HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED", NULL, "a node with an empty folder is healthy"),
        IGNORED("USE_STATSD", NULL, "set USE_PROMETHEUS, and scrape /metrics"),
        IGNORED("USE_DOG_STATSD", NULL, "set USE_PROMETHEUS, and scrape /metrics"),
        IGNORED("PROMETHEUS_ADDR", "", "/metrics is at listen.http"),
        IGNORED("PROMETHEUS_MAPPER_YAML", "", "the metrics have their default names"),
    };
#undef IGNORED
    const size_t count = sizeof(notes) / sizeof(notes[0]);
    while (*cursor < count) {
        size_t i = (*cursor)++;
        const char *value = getenv(notes[i].variable);
        if (notes[i].harmless == NULL ? is_on(notes[i].variable)
                                      : value != NULL && strcasecmp(value, notes[i].harmless) != 0) {
            return notes[i].note;
        }
    }
    bool is_last = (*cursor)++ == count;
    return is_last && week_shift_days() == WEEK_DAYS
               ? "WEEK_RATE_LIMIT_RESET_DAY has no effect: name a day, such as Monday"
               : NULL;
}

/* --- the node file --- */

static bool read_domain(const struct hr_config_value *entry)
{
    struct hr_envoy_config *config = entry->member;
    struct hr_span name;
    if (!hr_config_text(entry, &name)) {
        return false;
    }
    if (name.bytes == 0 || name.bytes > HR_NATIVE_DOMAIN_BYTES_MAX || !hr_attribute_value_is_valid(name)) {
        return hr_config_must_be(entry, "1 to 127 bytes of text");
    }
    if (config->native_domain_count == HR_NATIVE_DOMAINS_MAX) {
        return HR_CONFIG_FAULT(entry, "envoy.native_domains has more than %d domains", HR_NATIVE_DOMAINS_MAX);
    }
    return hr_config_copy(config->native_domains[config->native_domain_count++], name);
}

const struct hr_config_key hr_envoy_keys[] = {
    {"config", HR_KEY_MEMBER(struct hr_envoy_config, folder), HR_KEY_PATH},
    {"native_domains", HR_KEY_LIST("a domain in envoy.native_domains", read_domain)},
    {"merge_domains", HR_KEY_MEMBER(struct hr_envoy_config, merge_domains), HR_KEY_BOOL},
    {0},
};

bool hr_envoy_is_native(const struct hr_envoy_config *config, struct hr_span domain)
{
    for (uint32_t i = 0; i < config->native_domain_count; i++) {
        if (hr_span_equal(hr_span_of(config->native_domains[i]), domain)) {
            return true;
        }
    }
    return false;
}
