/* Outstanding units: what a counter's owner has granted to other nodes in hot blocks, and does not yet know to be spent
 * (docs/internals/adr/0024-hot-counters.md).
 *
 * Units are charged when they are granted, so the store, the standby and other regions count them like any others. Two
 * things are special while they are outstanding:
 *
 *  - A bucket does not refill them: they may be spent at any moment, and refill plus late spending would exceed its
 *    burst. Its debt stays at or above the outstanding units.
 *  - A request whose outcome depends on them gets HR_E_PENDING, and the counter is marked for recall.
 *
 * region/hot/grantor.h tracks which node holds the units, and carries out the recall.
 *
 * Thread: the limiter's. Pure. Memory: handed in. */
#ifndef HR_LIMITER_HOT_OUTSTANDING_H
#define HR_LIMITER_HOT_OUTSTANDING_H

#include "base/bump.h"
#include "base/id_index.h"
#include "limiter/adjust/adjust.h"
#include "limiter/decide/part.h"
#include "limiter/hot/block.h"

/* A flag of the cell. Code that decides without hr_cell_update must call hr_outstanding_hold_refill
 * before it reads such a bucket, and must leave its denials, and such a quota, to the general path. */
#define HR_CELL_OUTSTANDING 0x200U

struct hr_cell;

struct hr_outstanding {
    struct hr_counter counter; /* with the terms of all its blocks */
    uint64_t units;
    uint64_t capacity;              /* under those terms */
    int64_t granted_in, counted_in; /* of a quota: the period of the last grant, and the number that it has now */
    uint64_t digest;                /* of its limit */
    uint32_t references;            /* hr_outstanding_open calls minus hr_outstanding_close calls */
    uint32_t holders;               /* nodes that have a valid block; counted by the grantor */
    uint32_t deniers;               /* holders that may deny, because the counter is exhausted */
    uint32_t overdue;               /* blocks that have ended, and whose unspent units have not come back */
    uint32_t next_free;
    uint16_t version; /* of its limit. 0: void, because the counter was reset or evicted, or its limit is gone */
    bool is_outdated; /* the limit or the period has changed: units still come back, but none are granted */
    bool is_recalled;
};

struct hr_outstanding_pool {
    struct hr_outstanding *all;
    struct hr_id_index index;
    uint32_t count, count_max, fresh, first_free;
    bool has_new_recall; /* for the grantor, which clears it */
};

/* Takes zero-filled memory from the bump. The pool must outlive the limiter. */
void hr_outstanding_pool_init(struct hr_outstanding_pool *pool, uint32_t count_max, struct hr_bump *bump);
void hr_limiter_attach_outstanding(struct hr_limiter *limiter, struct hr_outstanding_pool *pool);

/* NULL: the counter has no record. */
struct hr_outstanding *hr_outstanding_find(const struct hr_outstanding_pool *pool, struct hr_id128 counter);

/* Finds or creates the record of a counter whose limit has this digest (hr_hot_digest), and takes a reference.
 * NULL: the limit differs or cannot be hot, the record has other terms, or there is no room. */
struct hr_outstanding *hr_outstanding_open(struct hr_limiter *limiter, struct hr_counter counter, uint64_t digest);
void hr_outstanding_close(struct hr_limiter *limiter, struct hr_outstanding *record);

void hr_outstanding_recall(struct hr_outstanding_pool *pool, struct hr_outstanding *record);

/* True for an exhausted bucket whose requests other nodes deny locally. */
bool hr_outstanding_is_exhausted_bucket(const struct hr_limiter *limiter, struct hr_id128 counter);

/* After a load: moves each record to its limit's current version, and recalls the counters of changed limits. */
void hr_outstanding_reload(struct hr_limiter *limiter);

/* A cell with outstanding units has become dormant or live, and had the id `from`. Its record moves with it, so that
 * unspent units still come back. */
void hr_outstanding_follow(struct hr_limiter *limiter, struct hr_id128 from, struct hr_cell *cell);

/* The counter's level as if `unspent` outstanding units had been returned, and the time left in its window. False: the
 * record is void or outdated, or blocks might leave too little of a bucket for the calls in its queue. */
struct hr_outstanding_view {
    struct hr_hot_level level;
    const struct hr_rule *rule;
    int64_t window;       /* the number of the window or calendar period */
    hr_ns window_left_ns; /* INT64_MAX for a bucket */
    bool has_presumed;    /* the level includes usage that is presumed for silent regions */
    bool keeps_previous;
};
bool hr_outstanding_view(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t unspent, struct hr_now now,
                         struct hr_outstanding_view *ret_view);

/* Charges units that hr_outstanding_view has just found room for. False: there is no memory for the counter. */
bool hr_outstanding_grant(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t units, struct hr_now now);

/* Ends the time in which these units can be spent. They stay charged, and a bucket starts to refill them. */
void hr_outstanding_release(struct hr_limiter *limiter, struct hr_outstanding *record, uint64_t units,
                            struct hr_now now);

/* Released units that turn out to be unspent. Units that have refilled since, or whose window is over, are free
 * already. */
struct hr_unspent {
    uint64_t units;
    int64_t window;
    hr_ns released_at;
};
void hr_outstanding_give_back(struct hr_limiter *limiter, const struct hr_outstanding *record,
                              const struct hr_unspent *unspent, struct hr_now now);

/* --- internal to the limiter --- */

bool hr_limiter_has_outstanding(const struct hr_limiter *limiter);

/* The count of a quota's cell has moved from the period `from` to another anchor day or calendar. */
void hr_outstanding_renumber(struct hr_limiter *limiter, const struct hr_cell *cell, int64_t from);

/* Another region has reset the counter, which cannot wait for a recall. Its blocks are recalled now, and their units do
 * not come back, because the count no longer has them. Not for a bucket, whose debt keeps them. */
void hr_outstanding_void(struct hr_limiter *limiter, const struct hr_cell *cell);

/* The outstanding units in an open quota, which `remaining` shows as free. 0 for other algorithms. */
struct hr_touched;
uint64_t hr_outstanding_in_quota(const struct hr_limiter *limiter, const struct hr_touched *touched);

/* Raises a bucket's debt to its outstanding units. */
void hr_outstanding_hold_refill(const struct hr_limiter *limiter, struct hr_cell *cell, hr_ns now);

/* True if the request must wait for a recall, which is then started. The
 * touched counters are open, except for a reset, and those of a check are judged. */
bool hr_outstanding_delays_check(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                 const struct hr_request *request, struct hr_context *context);
bool hr_outstanding_delays_adjustment(struct hr_limiter *limiter, const struct hr_resolved *resolved,
                                      enum hr_adjust_kind kind, struct hr_context *context);

#endif
