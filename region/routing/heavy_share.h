/* Heavy share: the fraction of the heaviest keys' checks that a worker accepts (docs/internals/adr/0086).
 *
 * It is 1 until requests wait long. From then on it falls quickly while they wait at all, and rises slowly while they
 * do not, so the heaviest keys get the time that the others leave. A worker that is not overloaded has short waits too.
 * So these count only for a second after a long one, and for as long as the heaviest keys are denied anyway.
 *
 * A pause, a slow disk or a lossy link causes long waits too. So the share is whole again as soon as those have ended,
 * if the heaviest keys send too little for a flood.
 *
 * Thread: the caller's. Pure. */
#ifndef HR_REGION_ROUTING_HEAVY_SHARE_H
#define HR_REGION_ROUTING_HEAVY_SHARE_H

#include <stdint.h>

#include "base/units.h"

/* Zero-filled, it accepts all. */
struct hr_heavy_share {
    uint32_t refused_parts; /* of 1,024 */
    uint32_t owed_parts;    /* towards the next refusal */
    uint32_t checks;        /* of the heaviest keys, since counted_from; an accepted one may count twice */
    hr_ns counted_from;
    hr_ns updated_at, gains_from, short_waits_count_until;
    bool has_waited; /* since updated_at */
};

/* Call for each check that arrives in a flood, and while is_watching. `long_ns` is the wait at which the heaviest keys
 * get nothing. */
void hr_heavy_share_note_wait(struct hr_heavy_share *share, hr_ns wait_ns, hr_ns long_ns, hr_ns now);

/* An owner's slow answer counts as a short wait. note_denial is for a check of the heaviest keys. */
void hr_heavy_share_note_slow_answer(struct hr_heavy_share *share);
void hr_heavy_share_note_denial(struct hr_heavy_share *share);

static inline bool hr_heavy_share_is_whole(const struct hr_heavy_share *share)
{
    return share->refused_parts == 0;
}

/* True while waits still change the share. */
static inline bool hr_heavy_share_is_watching(const struct hr_heavy_share *share, hr_ns now)
{
    return !hr_heavy_share_is_whole(share) || now < share->short_waits_count_until;
}

/* Call once for a check of the heaviest keys. The refusals are spread evenly. */
bool hr_heavy_share_refuses(struct hr_heavy_share *share);

#endif
