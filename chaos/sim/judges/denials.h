/* Denials: what the clients of each region remember (docs/internals/clients.md, "Remembered denials"), and whether
 * they are right to. Some of the requests that a client would deny from memory are sent anyway, and must be denied.
 *
 * Thread: one at a time. Memory: heap, an entry for each region and request, and a byte for each counter. */
#ifndef HR_CHAOS_SIM_JUDGES_DENIALS_H
#define HR_CHAOS_SIM_JUDGES_DENIALS_H

#include "chaos/check/bounds.h"

struct hr_denials_config {
    const struct hr_key_space *universe;
    struct hr_checker *checker;
    uint32_t regions;
};

/* NULL: no memory. */
struct hr_denials *hr_denials_new(const struct hr_denials_config *config);
void hr_denials_free(struct hr_denials *denials);

/* True: the client denies the request from memory. That is every second one that it could deny so. */
bool hr_denials_repeat(struct hr_denials *denials, uint32_t region, uint32_t shape, hr_ns at);

/* Other clients cannot see an adjustment, so their memory of its counters may be wrong. */
void hr_denials_note_adjustment(struct hr_denials *denials, const struct hr_shape *shape);

/* Takes the first answer to a check of a whole shape. `bounds` is NULL if an operator may have changed its limits. */
void hr_denials_answer(struct hr_denials *denials, const struct hr_bounds *bounds, const struct hr_bounds_query *query,
                       const struct hr_response_decision *told);

#endif
