/* Auxiliary cells: further arrival times of a bucket, for its queue (queue.h) and its overdraft (loan.h). Each is a
 * cell with a bucket's state, so it expires, is saved and is handed over like the bucket. Its id is the bucket's with
 * some bits flipped, which keeps it in the same partition.
 *
 * All values here are counted from now, in the unit of arrival times (algorithm/gcra.h). Private to the limiter. */
#ifndef HR_LIMITER_DECIDE_AUXILIARY_H
#define HR_LIMITER_DECIDE_AUXILIARY_H

#include "limiter/memory/cell.h"

/* A bucket, under the numbers of one request. */
struct hr_bucket_ref {
    struct hr_limiter *limiter;
    struct hr_id128 id;
    struct hr_version *version;
};

static inline struct hr_u128 hr_u128_min(struct hr_u128 a, struct hr_u128 b)
{
    return hr_u128_le(a, b) ? a : b;
}

static inline struct hr_u128 hr_u128_max(struct hr_u128 a, struct hr_u128 b)
{
    return hr_u128_le(a, b) ? b : a;
}

static inline struct hr_u128 hr_bucket_now(struct hr_bucket_ref bucket)
{
    return hr_u128_mul((uint64_t)bucket.limiter->now.steady, bucket.version->rule.rate);
}

/* The time in which the bucket refills so many tokens. */
static inline struct hr_u128 hr_bucket_length(struct hr_bucket_ref bucket, uint64_t tokens)
{
    return hr_u128_mul(tokens, bucket.version->rule.period_ns);
}

/* 0 if the cell is absent or has expired. The mask 0 gives the bucket's own level. */
struct hr_u128 hr_auxiliary_load(struct hr_bucket_ref bucket, uint64_t mask);

/* Invalidates pointers to cells. False: there is no memory. */
bool hr_auxiliary_store(struct hr_bucket_ref bucket, uint64_t mask, struct hr_u128 value);

#endif
