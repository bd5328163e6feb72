/* Hints: what this worker did without an owner, besides admitting units, and must tell it later (hinted handoff). They
 * share the table and the messages of the late charges (late_charges.h), and are resent until acknowledged.
 *
 *   CLAIM    A request with an id was admitted away from the owner that remembers the id. That owner stores the answer,
 *            and says whether this was the request's first admission. Until then its late charges are held back. If it
 *            was not, they are dropped, and the counters that were charged at once get a REFUND.
 *   ADOPT    The fallback has granted a slot lease. The owner makes it a lease of the real counter, under the same id.
 *   RELEASE  A client has released a lease.
 *
 * A claim that wins leaves a marker with its ticket in the table of ids. The marker is stored and replicated like an
 * answer, so a resent claim gets the same verdict, also from a later owner. hints.c opens with the rule.
 *
 * Thread: the worker's. Pure. Memory: that of the late charges. Time: supplied. */
#ifndef HR_REGION_FALLBACK_HINTS_H
#define HR_REGION_FALLBACK_HINTS_H

#include "region/fallback/late_charges.h"

/* An admitted request with an id. */
struct hr_id_claim {
    struct hr_request_id id;
    struct hr_unanswered call;
};

/* Opens a claim with room for count_max charges. False: there is no room, and the caller must charge them itself. */
bool hr_hints_claim(struct hr_late_charges *charges, const struct hr_id_claim *claim, uint32_t count_max,
                    struct hr_now now, struct hr_id128 *ret_ticket);

/* Adds one counter's cost to the claim just opened. is_owed: the fallback admitted it; otherwise it is charged. */
void hr_hints_add_to_claim(struct hr_late_charges *charges, struct hr_id128 ticket, struct hr_counter counter,
                           uint64_t cost, bool is_owed, struct hr_now now);

/* Call when the owner's copy of an admission arrives, and this worker has another answer to that id or is deciding it.
 * This worker's admission then counts as the duplicate. */
void hr_hints_note_rival(struct hr_late_charges *charges, const struct hr_request_id *id, struct hr_span answer,
                         struct hr_now now);

/* Call when a request with an id has ended undecided. If a rival arrived meanwhile, the id gets its answer. */
void hr_hints_note_undecided(struct hr_late_charges *charges, const struct hr_request_id *id, hr_ns now);

void hr_hints_adopt(struct hr_late_charges *charges, struct hr_counter counter, struct hr_id128 lease, uint64_t slots,
                    struct hr_now now);

/* Releases a lease whose owner is unreachable. False: there is no room. */
bool hr_hints_release(struct hr_late_charges *charges, struct hr_id128 lease, struct hr_now now);

/* Call at the owner for a renewal. True: it has to wait, because it may have overtaken the lease's ADOPT. A lease that
 * has expired looks the same, so this holds for about a quarter of a second after the first call. */
bool hr_hints_awaits_adoption(struct hr_late_charges *charges, struct hr_id128 lease, hr_ns now);

/* Call for every release that this worker sees, because it may overtake the lease's ADOPT. */
void hr_hints_note_release(struct hr_late_charges *charges, struct hr_id128 lease);

#endif
