#include <stdio.h>

#include "node/door/envoy/envoy.h"

static void add(struct hr_envoy_headers *headers, const char *name, uint32_t number)
{
    struct hr_envoy_header *header = &headers->at[headers->count++];
    header->name = name;
    (void)snprintf(header->value, sizeof(header->value), "%u", number);
}

/* The status with the least left among those of this unit, or among all for HR_ENVOY_NO_UNIT. NULL: there is none. */
static const struct hr_envoy_status *tightest(const struct hr_envoy_response *response, enum hr_envoy_unit unit)
{
    const struct hr_envoy_status *least = NULL;
    for (uint32_t i = 0; i < response->status_count; i++) {
        const struct hr_envoy_status *status = &response->statuses[i];
        if (status->has_limit && (unit == HR_ENVOY_NO_UNIT || status->limit.unit == unit) &&
            (least == NULL || status->remaining < least->remaining || status->is_over)) {
            least = status;
        }
    }
    return least;
}

static void add_three(const struct hr_envoy_header_names *names, const struct hr_envoy_response *response,
                      struct hr_envoy_headers *headers)
{
    const struct hr_envoy_status *status = names->is_on ? tightest(response, HR_ENVOY_NO_UNIT) : NULL;
    if (status != NULL) {
        add(headers, names->limit, status->limit.requests);
        add(headers, names->remaining, status->remaining);
        add(headers, names->reset, status->reset_s);
    }
}

void hr_envoy_headers_add(const struct hr_envoy_switches *switches, struct hr_envoy_response *response)
{
#define X(unit, suffix) [HR_ENVOY_##unit] = { "RateLimit-Limit-" suffix, "RateLimit-Remaining-" suffix }
    static const char *const names[][2] = {X(SECOND, "Seconds"), X(MINUTE, "Minutes"), X(HOUR, "Hours"), X(DAY, "Days"),
                                           X(MONTH, "Months"),   X(YEAR, "Years"),     X(WEEK, "Weeks")};
#undef X
    for (enum hr_envoy_unit unit = HR_ENVOY_SECOND; switches->has_unit_headers && unit <= HR_ENVOY_WEEK; unit++) {
        const struct hr_envoy_status *status = tightest(response, unit);
        if (status != NULL) {
            add(&response->headers, names[unit][0], status->limit.requests);
            add(&response->headers, names[unit][1], status->remaining);
        }
    }
    add_three(&switches->response_headers, response, &response->headers);
    add_three(&switches->request_headers, response, &response->request_headers);
}
