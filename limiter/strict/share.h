/* Share: this region's part of a global cap, as the hot path sees it. There are two forms:
 *    hr_share    for rates: a bucket whose rate and depth LEND sets (region/global/strict/lend.h)
 *    hr_escrow   for counts: the units of one window that COVER lets this region spend (region/global/strict/cover.h)
 * Decisions use no other state. Whatever moves between regions arrives here as a new size, or as units.
 *
 * One token of a bucket is 2^shift units. The shift is even, at most 20, and small enough that neither the whole rate
 * nor the whole burst exceeds 2^58 units (4 for the largest limits), which leaves room for sums over regions. Rates are
 * in units per period P, so "N per P" is exactly N x 2^shift and its parts add up without drift. The remainder of the
 * division by P is carried from one refill to the next.
 *
 * Thread: the limiter's. Pure. Instants lie in [0, HR_TIME_NS_MAX]. */
#ifndef HR_LIMITER_STRICT_SHARE_H
#define HR_LIMITER_STRICT_SHARE_H

#include <stdint.h>

#include "base/units.h"

#define HR_SHARE_SHIFT_MAX 20U
#define HR_SHARE_UNITS_MAX (INT64_C(1) << 58)

/* The refill rate of a bucket in units per period, and its depth in units. */
struct hr_bucket_size {
    int64_t refill, depth;
};

/* An estimate of the other regions' parts of a counter. It affects answers, never a decision. */
struct hr_elsewhere {
    int64_t spent;    /* units */
    int64_t kept;     /* units that they hold but will not lend */
    hr_ns at;         /* buckets only: when `spent` was estimated */
    uint32_t loan_ms; /* how long a loan takes; 0 if none is possible */
};

/* A floor is renewed this long before it expires. */
#define HR_SHARE_RENEW_NS HR_NS_PER_S

struct hr_share {
    int64_t level; /* 0 to the depth */
    int64_t rest;  /* remainder of the last refill; below the period */
    hr_ns at;      /* the instant of `level` */
    struct hr_bucket_size size;
    struct hr_bucket_size lapsed; /* the size from lapse_at on, when borrowed rate expires */
    hr_ns lapse_at;
    int64_t asked;       /* units requested since the last read, admitted or not */
    int64_t low;         /* below this level the region should borrow */
    uint32_t generation; /* of the caps' config when it was sized (region/global/strict/caps.h) */
    bool is_fresh;       /* not sized yet */
    bool is_promoted;    /* has lending state, and must not be evicted */
    bool wants_notice;   /* fresh, denied or low: the keeper should check it now */
    bool was_exceeded;   /* a cost exceeded the depth since the last check */
    bool was_denied;     /* a cost exceeded the level since the last check */

    /* The log guarantees a level of at least `floor` until `floor_until`. Spending below it waits for the log. */
    int64_t floor;
    int64_t renew_level; /* at least `floor`; below it the next floor is written in the background */
    hr_ns floor_until;   /* INT64_MAX: requests never wait, and the bucket may lend */
    hr_ns lent_until;    /* loans of an earlier owner may be in force until then */
    struct hr_elsewhere elsewhere;
};

/* Shared by all counters of a limit. */
struct hr_share_scale {
    uint64_t period_ns; /* P */
    uint32_t shift;
};

uint32_t hr_share_shift(uint64_t rate, uint64_t capacity);

/* Makes an empty bucket of size 0. */
void hr_share_init(struct hr_share *share, hr_ns now);

/* Refills up to now; an earlier now changes nothing. Call it before the functions below. */
void hr_share_advance(struct hr_share *share, const struct hr_share_scale *scale, hr_ns now);

/* Sets the size from now on, and the size from lapse_at on. This never raises the level. */
void hr_share_resize(struct hr_share *share, struct hr_bucket_size size, struct hr_bucket_size lapsed, hr_ns lapse_at);

/* Adds or removes transferred units. The level stays between 0 and the depth. */
void hr_share_add(struct hr_share *share, int64_t units);

/* Records the demand of a request, whether it fits or not. */
void hr_share_ask(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);
bool hr_share_fits(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);
void hr_share_take(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);
void hr_share_give_back(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);

/* True if a cost that fits would take the level below the logged floor. */
bool hr_share_waits(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);

/* Units that the other regions have spent and not yet refilled. `rate` is that of the whole cap, in units per
 * period. */
int64_t hr_share_spent_elsewhere(const struct hr_share *share, const struct hr_share_scale *scale, int64_t rate);

/* The fast path. The first is true if the cost fits and leaves enough that no notice is needed. The second then records
 * the demand and charges the cost. */
bool hr_share_has_plenty(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);
void hr_share_take_of_plenty(struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);

uint64_t hr_share_remaining(const struct hr_share *share, const struct hr_share_scale *scale);

/* Time until the cost fits at the current size, rounded up. HR_NEVER_MS if it exceeds the depth or the rate is 0: only
 * a loan can help then. */
int64_t hr_share_retry_ms(const struct hr_share *share, const struct hr_share_scale *scale, uint64_t cost);
int64_t hr_share_reset_ms(const struct hr_share *share, const struct hr_share_scale *scale);

struct hr_escrow {
    int64_t label;       /* the window's number */
    uint64_t permission; /* units of the window that this region may spend, including spent ones */
    uint64_t charged;    /* units that the log covers; spending more waits for the log */
    uint64_t used;
    uint64_t asked;
    uint64_t low;     /* with fewer units left the region should borrow */
    uint64_t waiting; /* the largest cost that waits for the log */
    uint64_t denied;  /* the largest cost denied since the last check */
    bool is_promoted; /* as in hr_share */
    bool wants_notice;
    bool is_loaded;      /* `used` includes what was spent before this struct was created */
    uint64_t renew_used; /* above this `charged` is raised in the background; 0: never */
    struct hr_elsewhere elsewhere;
};

/* Enters a later window, with no permission until it is sized. An earlier label changes nothing. */
void hr_escrow_enter(struct hr_escrow *escrow, int64_t label);
void hr_escrow_ask(struct hr_escrow *escrow, uint64_t cost);
void hr_escrow_ask_again(struct hr_escrow *escrow, uint64_t cost); /* leaves `asked` as it is */
bool hr_escrow_fits(const struct hr_escrow *escrow, uint64_t cost);

/* True if the cost fits but the log does not cover it. The request then waits (HR_E_PENDING) and is not denied. */
bool hr_escrow_waits(const struct hr_escrow *escrow, uint64_t cost);
void hr_escrow_take(struct hr_escrow *escrow, uint64_t cost);
void hr_escrow_give_back(struct hr_escrow *escrow, uint64_t cost);
uint64_t hr_escrow_remaining(const struct hr_escrow *escrow);

#endif
