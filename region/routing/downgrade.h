/* Downgrade: rewrites a request for nodes of an older protocol level, which read fewer keys.
 * The levels of the keys are in rpc/api/params.h.
 *
 * Thread: any. Pure. Memory: the caller's. */
#ifndef HR_REGION_ROUTING_DOWNGRADE_H
#define HR_REGION_ROUTING_DOWNGRADE_H

#include "rpc/api/params.h"

#define HR_DOWNGRADE_TEXT \
    "an older node of this region does not support this request; upgrade every node first" HR_DETAIL_OLDER_NODE

/* True if the request can be expressed at that level. */
bool hr_downgrade_is_possible(const struct hr_params *params, uint32_t level);

/* Packs the params as that level reads them, overwriting *scratch. False: they are malformed or cannot be expressed. */
HR_MUST bool hr_downgrade(enum hr_method method, struct hr_span map, uint32_t level, struct hr_params *scratch,
                          struct hr_packer *out);

#endif
