/* Message: the request and response of Envoy's rate limit service as plain data, whether they travel as protobuf or as
 * JSON. Texts are any bytes.
 * Thread: any. Memory: everything pointed to is borrowed. */
#ifndef HR_NODE_DOOR_ENVOY_MESSAGE_H
#define HR_NODE_DOOR_ENVOY_MESSAGE_H

#include <stdint.h>

#include "base/span.h"
#include "base/units.h"
#include "limiter/calendar/calendar.h"
#include "node/config/node/node.h"
#include "rpc/api/fault.h"

#define HR_ENVOY_DESCRIPTORS_MAX 1024 /* in one request */
#define HR_ENVOY_HEADERS_MAX 18       /* two for each unit, three for the tightest limit, and a reason or a type */

struct json_t; /* metadata_jansson.c */

/* With Envoy's numbers. */
enum hr_envoy_unit {
    HR_ENVOY_NO_UNIT,
    HR_ENVOY_SECOND,
    HR_ENVOY_MINUTE,
    HR_ENVOY_HOUR,
    HR_ENVOY_DAY,
    HR_ENVOY_MONTH,
    HR_ENVOY_YEAR,
    HR_ENVOY_WEEK,
};

struct hr_envoy_rate {
    uint32_t requests;
    enum hr_envoy_unit unit;
    uint32_t multiplier; /* units in a window; 0: not given, which means 1 */
};

struct hr_envoy_entry {
    struct hr_span key, value;
};

struct hr_envoy_descriptor {
    const struct hr_envoy_entry *entries;
    size_t entry_count;
    bool has_limit, has_hits;
    bool is_refund; /* is_negative_hits */
    struct hr_envoy_rate limit;
    uint64_t hits;
};

struct hr_envoy_request {
    struct hr_span domain;
    const struct hr_envoy_descriptor *descriptors;
    size_t descriptor_count;
    uint32_t hits;
    struct hr_span id; /* the same in each of Envoy's tries; may be empty */
};

struct hr_envoy_status {
    bool is_over, has_limit;
    struct hr_envoy_rate limit;
    struct hr_span name;
    uint32_t remaining;
    uint32_t reset_s; /* 0: none */
};

struct hr_envoy_headers {
    uint32_t count;
    struct hr_envoy_header {
        const char *name;
        char value[sizeof("4294967295")];
    } at[HR_ENVOY_HEADERS_MAX];
};

struct hr_envoy_response {
    bool is_over;
    bool is_one_decision; /* all statuses are the same */
    uint32_t status_count;
    const struct hr_envoy_status *statuses;
    const struct hr_fault *complaint;     /* why the request cannot be checked, for the client; or NULL */
    const struct hr_api_refusal *refusal; /* the API's own answer to the client; or NULL */
    struct json_t *metadata;              /* or NULL */
    struct hr_envoy_headers headers, request_headers;
};

/* "HOUR"; "UNKNOWN" for no unit. */
const char *hr_envoy_unit_name(enum hr_envoy_unit unit);

/* By name in any letter case, or by number. HR_ENVOY_NO_UNIT: there is no such unit. */
enum hr_envoy_unit hr_envoy_unit_of_name(struct hr_span name);
enum hr_envoy_unit hr_envoy_unit_of_number(int64_t number);

/* The length of the window; 0 without a unit. */
uint64_t hr_envoy_window_s(struct hr_envoy_rate rate);

/* True if the calendar moves this rate's windows off the multiples of Unix time. */
bool hr_envoy_is_on_calendar(struct hr_envoy_rate rate, struct hr_envoy_calendar calendar);

/* The window that contains `now`, without a number. The rate has a unit. */
struct hr_period hr_envoy_window_at(struct hr_envoy_rate rate, struct hr_envoy_calendar calendar, hr_ns now);

/* What a descriptor costs, at most HR_COST_MAX. */
uint64_t hr_envoy_cost(const struct hr_envoy_request *request, const struct hr_envoy_descriptor *descriptor);

#endif
