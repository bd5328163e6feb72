/* Sample: the attributes of a request that a given limit applies to. It has only the attributes of that limit's key and
 * conditions, and those that costs are read from, so that other limits seldom hide the one under test.
 *
 * Thread: one at a time. Memory: the struct, some 75 KiB. */
#ifndef HR_CHAOS_LOAD_SAMPLE_H
#define HR_CHAOS_LOAD_SAMPLE_H

#include "limiter/policy/stage.h"
#include "node/config/limits/limits_yaml.h"

struct hr_sample {
    const struct hr_limits_file *file;
    uint32_t serial; /* samples with different serials get different keys, where the conditions allow it */
    uint32_t count;
    struct hr_attribute attributes[HR_ATTRIBUTES_MAX];
    char texts[HR_ATTRIBUTES_MAX][HR_ATTRIBUTE_VALUE_BYTES_MAX + 1];
    struct hr_staged staged;
};

/* The caller sets `file` and `serial`. override counts from 1; 0 is the limit itself. The request points into the
 * sample. The limit may not apply after all: no attribute can satisfy a condition on a signal, for example. */
struct hr_request hr_sample_request(struct hr_sample *sample, const struct hr_limit *limit, uint32_t override);

/* The last request, with twice the limit's number in the attribute of its `amount`. */
struct hr_request hr_sample_add_amount(struct hr_sample *sample, const struct hr_limit *limit);

#endif
