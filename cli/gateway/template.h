/* Text templates, in a subset of Mustache. Values are not escaped, so the caller must have validated them.
 *
 *   {{NAME}}                the value's text, or else its number
 *   {{NAME.FIELD}}          a field of a list's first item
 *   {{#NAME}}...{{/NAME}}   once for each item of a list, with its fields; or once if the number is not 0
 *   {{^NAME}}...{{/NAME}}   once if the number is 0
 *
 * A section's tag that is alone on its line leaves no line. A section cannot contain one of the same name.
 *
 * Thread: any. Memory: the caller's. */
#ifndef HR_CLI_GATEWAY_TEMPLATE_H
#define HR_CLI_GATEWAY_TEMPLATE_H

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "base/span.h"

/* A table of these ends with {0}. */
struct hr_template_value {
    const char *name, *text;
    uint32_t number;
    const struct hr_template_value *const *items; /* of a list: `number` tables */
};

/* False: a name is unknown, or a tag or section does not end. The caller asks `out` whether all was written. */
HR_MUST bool hr_template_print(struct hr_span text, const struct hr_template_value *values, FILE *out);

#endif
