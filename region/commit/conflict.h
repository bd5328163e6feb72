/* Conflicts: whether a participant's open holds are the cause of a denial, and who may wait for them (holds.h).
 *
 * Thread: the worker's. Pure. */
#ifndef HR_REGION_COMMIT_CONFLICT_H
#define HR_REGION_COMMIT_CONFLICT_H

#include "region/commit/participant.h"

enum hr_conflict {
    HR_CONFLICT_NONE, /* the denial stands whatever becomes of the holds */
    HR_CONFLICT_WAIT, /* the request is older than the holds, and may wait for them */
    HR_CONFLICT_DIE,  /* it is not, and must abort soon */
};

/* Classifies the denial of this hold in participant->before. *ret_blocker is one of the holds that cause it. */
enum hr_conflict hr_conflict_of(const struct hr_participant *participant, struct hr_hold *hold,
                                struct hr_hold **ret_blocker);

/* The same for a queued hold that fits: it conflicts with the open queued holds on its buckets. */
enum hr_conflict hr_conflict_in_queue(const struct hr_participant *participant, const struct hr_hold *hold,
                                      struct hr_hold **ret_blocker);

/* True if the counter has an open hold that a denial must wait for. */
bool hr_conflict_on_counter(const struct hr_participant *participant, struct hr_id128 counter);

/* The same for any enforced counter of a request. */
bool hr_conflict_on_request(const struct hr_participant *participant, const struct hr_touches *touches);

/* True if the cost might fit after the holds that were open at the first denial are aborted. Later holds do not matter:
 * if the earlier ones commit, the denial was right at that time. The rows must have `remaining`, and belong to these
 * touches. */
bool hr_conflict_may_clear(const struct hr_participant *participant, const struct hr_decision *denied,
                           const struct hr_touches *touches, uint64_t cost, struct hr_denial *denial);

#endif
