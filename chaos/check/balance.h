/* Balance: the exact account of quotas, for runs in which nothing may be forgotten. The models of bounds.h and loose.h
 * forgive what a failover may lose, and see one region at a time. An operator's actions may lose nothing, so this adds
 * up what was certainly and possibly charged, and compares both sums with what the regions have left:
 *
 *   counts-kept    no request is admitted beyond the quota, and no more is left than the certain charges leave
 *   quota-serves   no request is denied that has room, and no less is left than the possible charges leave
 *
 * The sums differ only by requests that got no answer, a degraded one, or one under a file that lacked their limit.
 *
 * Thread: one at a time. Memory: heap. Time: since the run began. */
#ifndef HR_CHAOS_CHECK_BALANCE_H
#define HR_CHAOS_CHECK_BALANCE_H

#include "chaos/check/loose.h"

struct hr_balance_config {
    const struct hr_key_space *space; /* borrowed, as is the checker */
    struct hr_checker *checker;
    uint32_t regions;
    int64_t first_s, last_s; /* a quota is checked if one of its periods holds both Unix times */
};

/* What may have been wrong between a request and its answer. */
struct hr_balance_doubts {
    bool lacked_limit;     /* a node of its region had a file without the quota */
    bool had_other_number; /* a node of its region had a file with another amount */
    bool were_apart;       /* regions could not reach each other, or had different files */
};

struct hr_balance;

/* NULL: no memory. */
struct hr_balance *hr_balance_new(const struct hr_balance_config *config);
void hr_balance_free(struct hr_balance *balance);

/* As hr_loose_checker_note. Peeks count only after hr_balance_expect_peek, and for a strict quota only joint ones. */
void hr_balance_note(struct hr_balance *balance, enum hr_loose_event event, const struct hr_bounds_query *query,
                     const struct hr_response_decision *decision, struct hr_balance_doubts doubts);

/* A region is gone for good. Its base share of strict quotas was at most share_ppm. Until calm_until nothing kept
 * a region from repaying its idle loans. */
void hr_balance_lose_region(struct hr_balance *balance, uint32_t region, uint32_t share_ppm, hr_ns calm_until);

/* A region has lent a lost one that many units of a strict quota more than it got from it; a later call replaces the
 * number. They count as spent, so those that the lost region was using may be missing, but no idle ones. */
void hr_balance_note_loan(struct hr_balance *balance, uint32_t counter, uint32_t lender, uint32_t lost, int64_t units);

/* Quotas have been deleted, so their counts may have restarted. */
void hr_balance_restart(struct hr_balance *balance);

/* A region has lost its stores, and forfeits its shares of strict quotas. */
void hr_balance_forfeit(struct hr_balance *balance);

/* An audit is made when no request is under way. True if the shape has a quota that this audit does not cover yet: the
 * caller must then peek at it in each running region. */
bool hr_balance_expect_peek(struct hr_balance *balance, const struct hr_shape *shape);

/* The limit of a strict quota of the shape that has been short in all audits so far, or NULL. Units that were under way
 * when lending paused arrive only when a region asks again, so the caller should make the regions ask. */
const struct hr_limit *hr_balance_find_short(const struct hr_balance *balance, const struct hr_shape *shape);

/* Ends the audit, and returns the number of its counters. `running` has a bit for each region. Units of a strict quota
 * that are between two regions show in neither, so a strict quota counts as short only if it was so in all audits up to
 * the one that is_last. */
uint32_t hr_balance_end_audit(struct hr_balance *balance, uint32_t running, bool is_last, hr_ns at);

#endif
