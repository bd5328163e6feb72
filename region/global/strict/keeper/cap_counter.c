/* The callbacks of the limiter and the lending protocol for one counter: sizing, reservation, eviction, promotion and
 * demotion. cap_bucket.c and cap_count.c do the work for the two kinds. */
#include "base/assert.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

/* The lowest bit of a number is used only between regions (cap_rules.h). */
static uint32_t limit_of(uint32_t number)
{
    return number & ~UINT32_C(1);
}

static struct hr_limiter *limiter_of(const struct hr_cap_keeper *keeper, struct hr_id128 id)
{
    return hr_cap_limiter_of(keeper, hr_partition_of(id));
}

static bool is_own(const struct hr_cap_keeper *keeper, struct hr_id128 id)
{
    return keeper->partitions.holding[hr_partition_of(id)] == HR_HOLDING;
}

static void size_at_base_share(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                               const struct hr_cap_limit *limit)
{
    if (limit->is_cover) {
        hr_cap_count_refresh(keeper, allocation, limit);
    } else {
        hr_cap_bucket_refresh(keeper, allocation, limit);
    }
    hr_cap_convert_from_loose(keeper, allocation, limit);
}

void hr_cap_counter_saved(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    struct hr_allocation *allocation =
        hr_limiter_find_allocation(limiter_of(keeper, entry->id), entry->id, entry->limit);
    struct hr_cap_limit limit;
    if (allocation == NULL || (allocation->kind == HR_ALLOCATION_SHARE) != (entry->slot == HR_CAP_SLOT_BUCKET)) {
        return;
    }
    if (allocation->kind != HR_ALLOCATION_SHARE) {
        hr_cap_count_saved(entry, &allocation->escrow);
    } else if (allocation->share.floor_until != INT64_MAX && hr_cap_limit_in_force(keeper, entry->limit, &limit)) {
        hr_cap_bucket_saved(entry, &limit.lend, &allocation->share);
    }
}

/* --- callbacks of the lending protocol --- */

/* NULL if there is no room, or the limit is in the epoch but not loaded here: its current window is then unknown. Also
 * while the node stops, since a promoted counter is not stored exactly. */
static struct hr_allocation *promote(struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t number)
{
    struct hr_cap_limit limit;
    if (hr_cap_is_stopping(keeper) || hr_cap_rules_find(&keeper->local.rules, limit_of(number)) == NULL ||
        !hr_cap_limit_in_force(keeper, limit_of(number), &limit) ||
        !hr_cap_ledger_admits(&keeper->ledger, &keeper->local.rules, id, limit_of(number))) {
        return NULL;
    }
    struct hr_allocation *allocation = hr_limiter_allocation(limiter_of(keeper, id), id, limit_of(number), keeper->now);
    if (allocation == NULL) {
        return NULL;
    }
    size_at_base_share(keeper, allocation, &limit);
    allocation->is_admitted = true;
    bool is_ready = limit.is_cover ? hr_cap_count_promote(keeper, allocation, &limit.cover)
                                   : hr_cap_bucket_promote(keeper, allocation, &limit.lend);
    return is_ready ? allocation : NULL;
}

static struct hr_share *host_share(void *context, struct hr_id128 id, uint32_t number, hr_ns now)
{
    struct hr_allocation *allocation = promote(context, id, number);
    (void)now;
    return allocation == NULL ? NULL : &allocation->share;
}

static struct hr_escrow *host_escrow(void *context, struct hr_id128 id, uint32_t number, hr_ns now)
{
    struct hr_allocation *allocation = promote(context, id, number);
    (void)now;
    return allocation == NULL ? NULL : &allocation->escrow;
}

static struct hr_cover_when host_when(void *context, struct hr_id128 id, uint32_t number, hr_ns now)
{
    struct hr_cap_keeper *keeper = context;
    (void)now;
    struct hr_limiter *limiter = limiter_of(keeper, id);
    hr_limiter_update_guard(limiter, id, limit_of(number), keeper->now);
    struct hr_allocation_window window = hr_limiter_window(limiter, limit_of(number), keeper->now);
    return (struct hr_cover_when){window.label, hr_max(0, hr_limiter_wall(limiter, keeper->now).ns - window.begin_ns),
                                  window.end_ns - window.begin_ns};
}

static bool load_window(void *context, struct hr_id128 id, uint32_t number, uint32_t place,
                        struct hr_cover_snapshot *ret_snapshot)
{
    const struct hr_cap_keeper *keeper = context;
    const struct hr_cap_entry *entry = hr_cap_ledger_find(&keeper->ledger, id, number, place);
    if (entry == NULL) {
        return false;
    }
    hr_cap_ledger_read_window(&keeper->ledger, entry, ret_snapshot);
    ret_snapshot->charged = entry->window.used;
    return true;
}

/* A promoted counter is always cached. It is sized again before it spends. */
static struct hr_allocation *demote(struct hr_cap_keeper *keeper, struct hr_id128 id, uint32_t number)
{
    struct hr_allocation *allocation = hr_limiter_find_allocation(limiter_of(keeper, id), id, limit_of(number));
    hr_assert(allocation != NULL);
    allocation->is_sized = false;
    return allocation;
}

static void keep_window(void *context, struct hr_id128 id, uint32_t number, const struct hr_cover_snapshot *snapshot)
{
    struct hr_cap_keeper *keeper = context;
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->epochs.current.rules, number);
    bool is_blank = snapshot->charged == 0 && !hr_cap_needs_rows(snapshot);
    (void)demote(keeper, id, number);
    if (is_blank && hr_cap_ledger_find(&keeper->ledger, id, number, hr_cover_place(snapshot->label)) == NULL) {
        return;
    }
    struct hr_cap_entry *entry = hr_cap_ledger_put_window(&keeper->ledger, id, number, snapshot);
    if (entry == NULL) {
        hr_cap_partition_distrust(keeper, hr_partition_of(id));
        return;
    }
    if (rule != NULL) { /* the entry of a limit that is gone stays as it was, so that a rollback finds it */
        entry->is_local = !rule->has_log;
    }
    hr_cap_ledger_save(&keeper->ledger, entry);
}

static void keep_bucket(void *context, struct hr_id128 id, uint32_t number, bool may_be_lent)
{
    struct hr_cap_keeper *keeper = context;
    struct hr_allocation *allocation = demote(keeper, id, number);
    struct hr_cap_limit limit;
    if (hr_cap_limit_in_force(keeper, allocation->number, &limit) &&
        !hr_cap_bucket_demote(keeper, allocation, &limit.lend, may_be_lent)) {
        hr_cap_partition_distrust(keeper, hr_partition_of(id));
    }
}

/* A share that is reclaimed from a backup has no rows, and leaves logged_since as it is. A lone node drops all rows; it
 * was last lone before the change of weights that added a region. */
static hr_ns rows_since(void *context, struct hr_id128 id)
{
    const struct hr_cap_keeper *keeper = context;
    const struct hr_cap_mark *mark = &keeper->partitions.marks[hr_partition_of(id)];
    const struct hr_cap_reweighed *reweighed = &keeper->epochs.reweighed;
    if ((mark->log & HR_CAP_LOG_OF_LONE) == 0) {
        return mark->logged_since;
    }
    return reweighed->epoch == 0 ? INT64_MAX : hr_max(mark->logged_since, reweighed->at);
}

struct hr_caps_host hr_cap_counter_host(struct hr_cap_keeper *keeper)
{
    return (struct hr_caps_host){keeper,      host_share,  host_escrow, host_when,
                                 load_window, keep_window, keep_bucket, rows_since};
}

/* --- callbacks of the limiter; they never wait --- */

/* Promotes the counter if there is room, and schedules a visit. True if it is promoted. */
static bool touch(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_cap_limit *limit)
{
    keeper->store.may_write = true;
    return hr_caps_touch(keeper->caps, allocation->id, limit->number, keeper->now.steady) == HR_OK &&
           hr_allocation_is_promoted(allocation);
}

static void size_allocation(void *context, struct hr_id128 id, uint32_t number, struct hr_now now)
{
    struct hr_cap_keeper *keeper = context;
    struct hr_cap_limit limit;
    hr_cap_lock(keeper);
    keeper->now = now;
    if (!is_own(keeper, id)) {
        hr_cap_partition_sync(keeper, hr_partition_of(id));
    }
    if (is_own(keeper, id) && hr_cap_limit_in_force(keeper, number, &limit)) {
        struct hr_allocation *allocation = hr_limiter_allocation(limiter_of(keeper, id), id, number, now);
        if (hr_allocation_is_promoted(allocation)) {
            (void)touch(keeper, allocation, &limit);
        } else {
            size_at_base_share(keeper, allocation, &limit);
        }
    } else {
        struct hr_allocation *allocation = hr_limiter_find_allocation(limiter_of(keeper, id), id, number);
        allocation->is_awaited = is_own(keeper, id) && hr_cap_epoch_is_due(keeper, number);
    }
    hr_cap_unlock(keeper);
}

/* Counts the counter from its first charge on. Concurrent usage is counted in the limiter's table, and a logged bucket
 * gets its entry with its first floor. */
static bool admit(void *context, struct hr_allocation *allocation, struct hr_now now)
{
    struct hr_cap_keeper *keeper = context;
    struct hr_cap_limit limit;
    bool has_room = true;
    hr_cap_lock(keeper);
    keeper->now = now;
    if (allocation->kind != HR_ALLOCATION_GUARD && allocation->is_sized &&
        hr_cap_limit_in_force(keeper, allocation->number, &limit)) {
        has_room = hr_cap_ledger_admits(&keeper->ledger, &keeper->local.rules, allocation->id, allocation->number) &&
                   (limit.is_cover ? hr_cap_count_open(keeper, allocation, &limit.cover)
                                   : hr_cap_bucket_is_logged(keeper, allocation->number) ||
                                         hr_cap_bucket_open(keeper, allocation, &limit.lend));
    }
    hr_cap_unlock(keeper);
    return has_room;
}

static bool reserve_locked(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, uint64_t cost)
{
    struct hr_cap_limit limit;
    if (!is_own(keeper, allocation->id) || !hr_cap_limit_in_force(keeper, allocation->number, &limit)) {
        return true;
    }
    if (limit.is_cover && allocation->escrow.waiting < cost) {
        allocation->escrow.waiting = cost;
    }
    if (hr_allocation_is_promoted(allocation)) {
        (void)touch(keeper, allocation, &limit);
        return true;
    }
    return limit.is_cover ? hr_cap_count_reserve(keeper, allocation, &limit.cover, cost)
                          : hr_cap_bucket_reserve(keeper, allocation, &limit.lend, cost);
}

static bool reserve(void *context, struct hr_allocation *allocation, uint64_t cost, struct hr_now now)
{
    struct hr_cap_keeper *keeper = context;
    hr_cap_lock(keeper);
    keeper->now = now;
    bool has_room = reserve_locked(keeper, allocation, cost);
    hr_cap_unlock(keeper);
    return has_room;
}

static bool evict(void *context, struct hr_allocation *allocation, struct hr_now now)
{
    struct hr_cap_keeper *keeper = context;
    hr_cap_lock(keeper);
    keeper->now = now;
    bool is_kept = !is_own(keeper, allocation->id) || hr_cap_write_back(keeper, allocation);
    hr_cap_unlock(keeper);
    return is_kept;
}

void hr_cap_keeper_join(struct hr_cap_keeper *keeper, struct hr_limiter *limiter)
{
    hr_limiter_set_allocation_backend(limiter,
                                      (struct hr_allocation_backend){size_allocation, admit, reserve, evict, keeper});
}

/* --- the notice queue --- */

static void notice_bucket(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_cap_limit *limit)
{
    struct hr_share *share = &allocation->share;
    bool is_low = share->level < share->low && !hr_caps_is_crowded(keeper->caps);
    if ((share->is_promoted || share->was_denied || is_low) && touch(keeper, allocation, limit)) {
        return;
    }
    share->wants_notice = share->was_denied = share->was_exceeded = false;
    bool is_due = share->level < share->renew_level || share->at >= share->floor_until - HR_SHARE_RENEW_NS;
    if (is_due && share->at < share->floor_until) {
        (void)reserve_locked(keeper, allocation, 0);
    }
}

static void notice_count(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                         const struct hr_cap_limit *limit)
{
    struct hr_escrow *escrow = &allocation->escrow;
    int64_t lendable =
        limit->cover.total - (int64_t)escrow->permission - escrow->elsewhere.spent - escrow->elsewhere.kept;
    bool is_short = escrow->denied > 0 || hr_escrow_remaining(escrow) < escrow->low;
    bool wants_loan = hr_caps_is_crowded(keeper->caps) ? escrow->denied > 0 && lendable > 0 : is_short;
    if ((escrow->is_promoted || wants_loan) && touch(keeper, allocation, limit)) {
        return;
    }
    escrow->wants_notice = false;
    escrow->denied = 0;
    if (escrow->renew_used > 0 && escrow->used > escrow->renew_used) {
        (void)reserve_locked(keeper, allocation, 0);
    }
}

static void notice(struct hr_cap_keeper *keeper, struct hr_allocation *allocation)
{
    struct hr_cap_limit limit;
    if (!allocation->is_sized || !is_own(keeper, allocation->id) ||
        !hr_cap_limit_in_force(keeper, allocation->number, &limit)) {
        return;
    }
    if (limit.is_cover) {
        notice_count(keeper, allocation, &limit);
    } else {
        notice_bucket(keeper, allocation, &limit);
    }
}

void hr_cap_keeper_serve(struct hr_cap_keeper *keeper, struct hr_limiter *limiter, struct hr_now now)
{
    struct hr_id128 id;
    uint32_t number;
    while (hr_limiter_next_notice(limiter, &id, &number)) {
        hr_cap_lock(keeper);
        keeper->now = now;
        notice(keeper, hr_limiter_find_allocation(limiter, id, number));
        hr_cap_unlock(keeper);
    }
}
