/* Follows the ownership of partitions: taking one over, giving it up, and whether its entries are complete. */
#include <assert.h>

#include "base/assert.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

static_assert(HR_ALLOCATION_GROUP_BITS == HR_PARTITION_BITS, "a group of allocations is a partition");

/* While ownership is unchanged, all partitions are scanned only this often, to notice a cancelled handover. */
#define WALK_NS (500 * HR_NS_PER_MS)

bool hr_cap_partition_has_held(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const uint32_t since = hr_ownership_succession(keeper->config.ownership, partition)->own_since;
    return since != 0 && keeper->partitions.marks[partition].epoch >= since;
}

bool hr_cap_partition_may_be_outdated(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    return keeper->partitions.holding[partition] == HR_HOLDING_NOT && mark->trust == HR_CAP_TRUST_OWN &&
           !mark->is_replicated &&
           hr_ownership_owner(keeper->config.ownership, partition) != keeper->config.members->self;
}

static bool is_trusted(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    return mark->trust == HR_CAP_TRUST_COPY ||
           (mark->trust == HR_CAP_TRUST_OWN && hr_cap_partition_has_held(keeper, partition) &&
            mark->epoch <= hr_ownership_epoch(keeper->config.ownership, partition));
}

/* The node that creates a region's first partition map owns all partitions, without history. A region of one node keeps
 * that map, so there a mark from an earlier start shows that history exists. */
static struct hr_cap_mark fresh_mark(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_mark *old = &keeper->partitions.marks[partition];
    const struct hr_succession *succession = hr_ownership_succession(keeper->config.ownership, partition);
    bool has_past = old->log != 0 && keeper->past.origin != HR_CAP_ORIGIN_UNKNOWN;
    bool is_founded = !has_past && hr_ownership_counts(keeper->config.ownership, keeper->now.steady).version == 1;
    const struct hr_predecessors none = {{0}};
    return (struct hr_cap_mark){
        .log = hr_cap_next_log(keeper),
        .is_origin_pending = is_founded && keeper->past.origin != HR_CAP_ORIGIN_OLD,
        .is_founded = is_founded,
        .lost_at_ns = hr_max(1, hr_cap_wall(keeper).ns),
        .awaited = hr_cap_partition_has_held(keeper, partition) ? none : succession->predecessors,
        .logged_since = keeper->now.steady,
    };
}

/* The previous owner has stopped spending, so a floor that it logged for the future ends now. A bucket without a log is
 * outdated unless that owner handed it over. */
static void take_over_bucket(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry, bool is_handed_over)
{
    if (hr_cap_rules_find(&keeper->local.rules, entry->limit) != NULL) { /* a dormant one stays as it is */
        entry->is_local = !hr_cap_bucket_is_logged(keeper, entry->limit);
    }
    if (entry->is_local && !is_handed_over) {
        hr_cap_ledger_end(&keeper->ledger, entry);
    } else if (entry->bucket.floor.at > keeper->now.steady) {
        entry->is_unsaved |= entry->bucket.floor.at == INT64_MAX; /* or each start would find it empty again */
        entry->bucket.exact.at = entry->bucket.floor.at = keeper->now.steady;
    }
}

static void take_over_entries(struct hr_cap_keeper *keeper, uint32_t partition, bool is_copy, bool has_buckets)
{
    struct hr_cap_entry *entry = NULL;
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (entry->slot == HR_CAP_SLOT_BUCKET && !entry->is_over) {
            take_over_bucket(keeper, entry, has_buckets);
        }
        entry->is_unsaved = (entry->is_unsaved || is_copy) && !entry->is_local && !entry->is_over;
        if (entry->is_unsaved) {
            hr_cap_ledger_set_backlog(&keeper->ledger, partition, true);
        }
    }
}

/* Undoes the forfeit of a counter that was used before the region turned out to be new. A bucket started empty then, so
 * it can only have spent or lent what was refilled in `doubt_ns`. */
static void refund_entry(struct hr_cap_keeper *keeper, struct hr_cap_entry *entry, hr_ns doubt_ns)
{
    struct hr_cap_limit limit;
    struct hr_cover_snapshot snapshot;
    if (entry->slot != HR_CAP_SLOT_BUCKET) {
        hr_cap_ledger_read_window(&keeper->ledger, entry, &snapshot);
        snapshot.spent_elsewhere = hr_max(0, snapshot.spent_elsewhere - snapshot.lost);
        snapshot.lost = 0;
        (void)hr_cap_ledger_put_window(&keeper->ledger, entry->id, entry->limit, &snapshot); /* it needs no more room */
    } else if (hr_cap_limit_in_force(keeper, entry->limit, &limit) && !limit.is_cover) {
        hr_ns filled_ns = hr_lend_fill_ns(&limit.lend) - doubt_ns - 2 * keeper->lease_void;
        if (filled_ns > keeper->lease_void) {
            entry->bucket.exact = (struct hr_cap_level){0, hr_cap_instant_of(-filled_ns, keeper->now.steady)};
            (void)hr_cap_bucket_trim(entry);
        }
    }
    entry->is_unsaved = true;
}

static void resolve_origin(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_cap_entry *entry = NULL;
    mark->is_origin_pending = false;
    if (keeper->past.origin != HR_CAP_ORIGIN_NEW) {
        return;
    }
    /* Only the owner changes entries, not a standby. */
    while (mark->trust == HR_CAP_TRUST_OWN && (entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (!entry->is_over) {
            refund_entry(keeper, entry, hr_max(0, hr_cap_wall(keeper).ns - mark->lost_at_ns));
        }
    }
    mark->lost_at_ns = 0;
    mark->logged_since = mark->logged_since == INT64_MAX ? INT64_MAX : HR_CAP_LONG_AGO;
}

static void forfeit(struct hr_cap_keeper *keeper, uint32_t partition)
{
    const hr_ns ago_ns = hr_max(0, hr_cap_wall(keeper).ns - keeper->partitions.marks[partition].lost_at_ns);
    hr_caps_forfeit(keeper->caps, partition, keeper->now.steady - ago_ns);
    keeper->partitions.has_undated_forfeits |= hr_cap_awaits_wall(keeper);
}

void hr_cap_partitions_date_forfeits(struct hr_cap_keeper *keeper)
{
    struct hr_cap_partitions *partitions = &keeper->partitions;
    if (!partitions->has_undated_forfeits || hr_cap_awaits_wall(keeper)) {
        return;
    }
    partitions->has_undated_forfeits = false;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (partitions->holding[p] == HR_HOLDING && partitions->marks[p].lost_at_ns != 0) {
            forfeit(keeper, p);
        }
    }
}

/* Returns true if all buckets without a log are here. */
static bool own_in_caps(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    hr_ns now = keeper->now.steady;
    bool is_new = mark->is_founded && keeper->past.origin == HR_CAP_ORIGIN_NEW;
    bool inherits = !is_new && mark->buckets_epoch == mark->epoch;
    hr_caps_own(keeper->caps, partition, now, is_new, mark->log);
    if (inherits) {
        hr_caps_inherit(keeper->caps, partition, mark->buckets_since);
    }
    mark->buckets_epoch = 0;
    mark->is_founded &= !is_new; /* it is new only once */
    if (!is_new && mark->lost_at_ns != 0) {
        forfeit(keeper, partition);
    }
    return is_new || inherits;
}

/* Takes over a partition: updates its mark and passes its history to the caps. */
void hr_cap_partition_own(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    uint32_t epoch = hr_ownership_epoch(keeper->config.ownership, partition);
    if (!is_trusted(keeper, partition)) {
        hr_cap_ledger_end_partition(&keeper->ledger, partition);
        *mark = fresh_mark(keeper, partition);
    }
    bool was_own = mark->trust == HR_CAP_TRUST_OWN;
    mark->trust = HR_CAP_TRUST_OWN;
    mark->epoch = epoch;
    mark->is_replicated = false;
    if (mark->is_origin_pending && keeper->past.origin != HR_CAP_ORIGIN_UNKNOWN) {
        resolve_origin(keeper, partition);
    }
    mark->logged_since = hr_min(mark->logged_since, keeper->now.steady);
    take_over_entries(keeper, partition, !was_own, own_in_caps(keeper, partition));
    hr_cap_lone_take(keeper, partition);
    keeper->past.has_history |= !mark->is_origin_pending;
    mark->is_storing |= !was_own && keeper->ledger.partitions[partition].has_backlog;
    keeper->store.marks.is_unsaved = true;
    hr_cap_epoch_check_counts(keeper);
}

void hr_cap_partition_distrust(struct hr_cap_keeper *keeper, uint32_t partition)
{
    keeper->partitions.marks[partition].trust = HR_CAP_TRUST_NONE;
    keeper->partitions.marks[partition].is_coming = false;
    keeper->store.marks.is_unsaved = true;
}

bool hr_cap_write_back(struct hr_cap_keeper *keeper, struct hr_allocation *allocation)
{
    hr_assert(!hr_allocation_is_promoted(allocation));
    struct hr_cap_limit limit;
    if (!hr_cap_limit_in_force(keeper, allocation->number, &limit)) {
        return true;
    }
    return limit.is_cover ? hr_cap_count_keep(keeper, allocation, &limit.cover)
                          : hr_cap_bucket_keep(keeper, allocation, &limit.lend);
}

void hr_cap_partition_flush(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_allocation *allocation = NULL;
    while ((allocation = hr_limiter_next_in_group(hr_cap_limiter_of(keeper, partition), partition, allocation)) !=
           NULL) {
        if (hr_allocation_is_promoted(allocation)) {
            continue;
        }
        if (!hr_cap_write_back(keeper, allocation)) {
            hr_cap_partition_distrust(keeper, partition);
        }
        hr_allocation_reset(allocation, keeper->now.steady);
    }
}

/* Releases the reserved units. True if the entry changed. */
static bool trim(struct hr_cap_entry *entry)
{
    if (entry->slot == HR_CAP_SLOT_BUCKET) {
        return hr_cap_bucket_trim(entry);
    }
    hr_assert(entry->window.used <= entry->window.charged);
    bool changes = entry->window.charged != entry->window.used;
    entry->window.charged = entry->window.used;
    return changes;
}

/* Stops spending and lending in the partition. Afterwards the ledger has the exact usage of its counters. */
void hr_cap_partition_disown(struct hr_cap_keeper *keeper, uint32_t partition)
{
    hr_assert(keeper->partitions.holding[partition] == HR_HOLDING);
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_cap_entry *entry = NULL;
    mark->buckets_epoch = hr_ownership_epoch(keeper->config.ownership, partition);
    mark->buckets_since = hr_caps_known_since(keeper->caps, partition);
    hr_caps_disown(keeper->caps, partition);
    hr_cap_partition_flush(keeper, partition);
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (trim(entry) && !entry->is_local) { /* saved only if the handover is cancelled */
            entry->is_unsaved = true;
            entry->is_writing = false;
        }
    }
}

void hr_cap_partitions_resolve_origin(struct hr_cap_keeper *keeper)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (keeper->partitions.marks[p].is_origin_pending && keeper->partitions.holding[p] == HR_HOLDING) {
            hr_cap_partition_disown(keeper, p);
            hr_cap_partition_own(keeper, p);
        } else if (keeper->partitions.marks[p].is_origin_pending) {
            resolve_origin(keeper, p);
        }
    }
    keeper->store.marks.is_unsaved = true;
}

/* A copy is trusted only while this node is the standby, is becoming it, or has to pass the copy on. A former
 * owner's entries stay until the new holder has them. */
static void review_copy(struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    const struct hr_ownership *ownership = keeper->config.ownership;
    uint32_t self = keeper->config.members->self;
    bool is_close =
        hr_ownership_owner(ownership, partition) == self || hr_ownership_standby(ownership, partition) == self;
    const struct hr_cap_entry *first = hr_cap_ledger_next(&keeper->ledger, partition, NULL);
    bool has_any = mark->trust != HR_CAP_TRUST_NONE || mark->is_coming || (first != NULL && !first->is_over);
    is_close |= hr_ownership_source(ownership, partition) == self;
    if (mark->trust == HR_CAP_TRUST_FORMER) {
        is_close = hr_ownership_is_merging(ownership, partition);
        keeper->store.marks.is_unsaved |= !is_close;
    }
    if (has_any && !is_close && hr_ownership_cluster_id(ownership) != 0) {
        keeper->store.marks.is_unsaved |= mark->trust == HR_CAP_TRUST_OWN;
        mark->trust = HR_CAP_TRUST_NONE;
        mark->is_coming = false;
        hr_cap_ledger_end_partition(&keeper->ledger, partition);
    }
}

/* Own entries of a partition that is not held stay for as long as its move lasts, since either side may restart. */
static void review_own(struct hr_cap_keeper *keeper, uint32_t partition, bool was_held)
{
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    const bool is_merging = hr_ownership_is_merging(keeper->config.ownership, partition);
    const bool is_current = is_trusted(keeper, partition);
    if (mark->trust != HR_CAP_TRUST_OWN || (is_current && !is_merging)) {
        return;
    }
    keeper->store.marks.is_unsaved = true;
    if (is_merging && (is_current || was_held)) {
        mark->trust = HR_CAP_TRUST_FORMER;
        mark->epoch =
            hr_ownership_succession(keeper->config.ownership, partition)->own_name & ~HR_SUCCESSION_MAY_HAVE_GIVEN;
    } else if (mark->is_replicated) {
        mark->trust = HR_CAP_TRUST_COPY;
    } else {
        mark->trust = HR_CAP_TRUST_NONE;
        hr_cap_ledger_end_partition(&keeper->ledger, partition);
    }
}

/* The next holder may spend at any time what has no log. */
static void lose(struct hr_cap_keeper *keeper, uint32_t partition, enum hr_holding holding)
{
    const struct hr_ownership *ownership = keeper->config.ownership;
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_cap_entry *entry = NULL;
    if (keeper->partitions.holding[partition] == HR_HOLDING) {
        hr_cap_partition_disown(keeper, partition);
    }
    if (holding != HR_HOLDING_NOT) {
        return;
    }
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (entry->is_local || mark->trust != HR_CAP_TRUST_OWN) {
            hr_cap_ledger_end(&keeper->ledger, entry);
        }
    }
    mark->is_founded = false;
    mark->buckets_epoch = 0;
    mark->is_replicated = hr_ownership_standby(ownership, partition) == keeper->config.members->self &&
                          hr_ownership_source(ownership, partition) == keeper->config.members->self;
    review_own(keeper, partition, true);
}

void hr_cap_keeper_follow_timeline(struct hr_cap_keeper *keeper, struct hr_now now)
{
    const uint32_t timeline = hr_map_timeline(hr_ownership_counts(keeper->config.ownership, now.steady).version);
    if (timeline == keeper->partitions.timeline) {
        return;
    }
    keeper->now = now;
    keeper->partitions.timeline = timeline;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_cap_partition_distrust(keeper, p);
        lose(keeper, p, HR_HOLDING_NOT);
        keeper->partitions.holding[p] = HR_HOLDING_NOT;
    }
}

void hr_cap_partition_sync(struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_ownership *ownership = keeper->config.ownership;
    enum hr_holding holding = hr_ownership_holding(ownership, partition);
    struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    hr_cap_keeper_follow_timeline(keeper, keeper->now);
    if (!keeper->store.has_started) {
        hr_cap_lone_start(keeper);
    }
    if (keeper->partitions.holding[partition] == HR_HOLDING_NOT) {
        review_own(keeper, partition, false);
    } else if (holding != HR_HOLDING_NOT && mark->epoch != hr_ownership_epoch(ownership, partition)) {
        mark->epoch = hr_ownership_epoch(ownership, partition); /* held throughout */
        keeper->store.marks.is_unsaved = true;
    }
    if (holding == keeper->partitions.holding[partition]) {
        return;
    }
    if (holding == HR_HOLDING) {
        if (keeper->partitions.holding[partition] == HR_HOLDING_GIVING) { /* the handover was cancelled */
            mark->buckets_epoch = mark->epoch;
        }
        hr_cap_partition_own(keeper, partition);
    } else {
        lose(keeper, partition, holding);
    }
    keeper->partitions.holding[partition] = (uint8_t)holding;
}

void hr_cap_partitions_sync(struct hr_cap_keeper *keeper)
{
    const struct hr_ownership_counts counts = hr_ownership_counts(keeper->config.ownership, keeper->now.steady);
    const uint64_t values[] = {counts.version, counts.held, counts.given, counts.taken};
    uint64_t hash = hr_plain_hash(values, sizeof(values), hr_ownership_cluster_id(keeper->config.ownership));
    if (hash == keeper->partitions.ownership_hash && keeper->now.steady < keeper->partitions.walk_at) {
        return;
    }
    keeper->partitions.ownership_hash = hash;
    keeper->partitions.walk_at = keeper->now.steady + WALK_NS;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_cap_partition_sync(keeper, p);
        if (keeper->partitions.holding[p] == HR_HOLDING_NOT) {
            review_copy(keeper, p);
        }
    }
}

bool hr_cap_keeper_has_limits(const struct hr_cap_keeper *keeper)
{
    return keeper->local.rules.count > 0;
}

void hr_cap_partitions_reload(struct hr_cap_keeper *keeper)
{
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        if (keeper->partitions.holding[p] == HR_HOLDING) {
            keeper->partitions.marks[p].is_founded = false;
            hr_cap_partition_disown(keeper, p);
            hr_cap_partition_own(keeper, p);
        }
    }
}
