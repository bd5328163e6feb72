/* Caps home: what a counter may spend without lending state. That is its region's home, which follows from the rules
 * and the counter's id, plus or minus the units of a count that have moved earlier.
 *
 * Thread: that of the caps. Pure. */
#ifndef HR_REGION_GLOBAL_STRICT_CAPS_HOME_H
#define HR_REGION_GLOBAL_STRICT_CAPS_HOME_H

#include "region/global/strict/caps.h"

/* Prices a bucket from share->at on and advances it to now. Until share->lent_until it refills only at the reserve.
 * The limit may be one that no epoch knows yet. */
void hr_caps_price_bucket(struct hr_caps *caps, struct hr_id128 id, const struct hr_cap_limit *limit,
                          struct hr_share *share, hr_ns now);

/* Sets the permission of the escrow's window. snapshot: what is kept of that window; zero-filled if nothing is. */
void hr_caps_price_count(struct hr_caps *caps, struct hr_id128 id, const struct hr_cap_limit *limit,
                         const struct hr_cover_snapshot *snapshot, struct hr_escrow *escrow, hr_ns now);

/* Has the window spent or given units that the epoch being adopted assigns to another region? Then it must be promoted
 * and get them back first. */
bool hr_caps_is_overdrawn(const struct hr_caps *caps, struct hr_id128 id, const struct hr_cap_limit *limit,
                          const struct hr_cover_snapshot *snapshot);

/* Is the lending pool so full that the rest is saved for counters that deny and can be helped? */
bool hr_caps_is_crowded(const struct hr_caps *caps);

#endif
