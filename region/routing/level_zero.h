/* Level zero: rewrites a request for a node of protocol level 0, which reads fewer methods, keys and spellings.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_REGION_ROUTING_LEVEL_ZERO_H
#define HR_REGION_ROUTING_LEVEL_ZERO_H

#include "rpc/api/params.h"

#define HR_LEVEL_ZERO_TEXT "an older node of this region does not support this request; upgrade every node first"

/* True if the request can be expressed at protocol level 0. */
bool hr_level_zero_supports(enum hr_method method, const struct hr_params *params);

/* Packs the params as level 0 reads them, overwriting *scratch. False: they are malformed or not supported. */
HR_MUST bool hr_level_zero_rewrite(enum hr_method method, struct hr_span map, struct hr_params *scratch,
                                   struct hr_packer *out);

#endif
