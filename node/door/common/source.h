/* Source: finds an attribute in a query, a Cookie header or an Authorization header, and gives all spellings of its
 * value one form. The texts may be any bytes.
 * Thread: any. Pure. */
#ifndef HR_NODE_DOOR_COMMON_SOURCE_H
#define HR_NODE_DOOR_COMMON_SOURCE_H

#include "node/config/node/api_config.h"

/* Only so much of a decoded value tells keys apart. */
#define HR_SOURCE_BYTES_MAX 8192

/* Looks through a request target, or one line of the mapping's header. *value is the value found so far, as it was
 * written; an empty one counts as absent. False: the text has one that differs. Not for HR_SOURCE_HEADER. */
HR_MUST bool hr_http_source_find(const struct hr_mapping *mapping, struct hr_span text, struct hr_span *value);

/* A found value without its quotes and escapes. The result lies in `room`, or is the value itself. */
struct hr_span hr_http_source_decode(const struct hr_mapping *mapping, struct hr_span value,
                                     char room[HR_SOURCE_BYTES_MAX]);

#endif
