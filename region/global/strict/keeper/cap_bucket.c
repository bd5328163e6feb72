/* Moves a bucket between the limiter's cache and the ledger. */
#include <string.h>

#include "base/assert.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

/* A floor lies this fraction of the depth below the level, and holds for half the bucket's fill time. That bounds what
 * a crash costs an active customer. */
#define RESERVED_PART 8
#define FLOOR_NS_MAX (3600 * HR_NS_PER_S)

bool hr_cap_bucket_is_logged(const struct hr_cap_keeper *keeper, uint32_t limit)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->local.rules, limit);
    return rule != NULL && rule->logs_level;
}

static struct hr_cap_entry *entry_of(const struct hr_cap_keeper *keeper, const struct hr_allocation *allocation)
{
    return hr_cap_ledger_find(&keeper->ledger, allocation->id, allocation->number, HR_CAP_SLOT_BUCKET);
}

static int64_t whole_tokens(const struct hr_lend_rule *rule, int64_t units)
{
    return units - units % rule->token;
}

void hr_cap_bucket_saved(const struct hr_cap_entry *entry, const struct hr_lend_rule *rule, struct hr_share *share)
{
    share->floor = entry->bucket.floor.level;
    share->floor_until = entry->bucket.floor.at;
    /* Renew halfway down to the floor, unless it covers little more than the waiting request. */
    int64_t reserved = share->level - share->floor;
    bool renews = share->floor > 0 && reserved > share->size.depth / RESERVED_PART / 2;
    share->renew_level = share->floor + (renews ? whole_tokens(rule, reserved / 2) : 0);
}

/* Before the burst was spread, one region held all of it and may have spent what is now this region's base share. */
static hr_ns base_share_since(const struct hr_cap_keeper *keeper, struct hr_id128 id, const struct hr_lend_rule *rule)
{
    if (!rule->is_spread || keeper->epochs.spread_at == HR_CAP_LONG_AGO) {
        return HR_CAP_LONG_AGO;
    }
    struct hr_lend_rule pooled = *rule;
    struct hr_lend_base_shares base_shares;
    pooled.is_spread = false;
    hr_lend_base_shares_of(&pooled, id.lo, &base_shares);
    return base_shares.depth[keeper->config.regions.self] > 0 ? HR_CAP_LONG_AGO : keeper->epochs.spread_at;
}

/* A region's part of all weights, in billionths. */
static int64_t part_of(const struct hr_cap_rules *rules, uint32_t region)
{
    int64_t sum = 0;
    for (uint32_t k = 0; k < rules->region_count; k++) {
        sum += rules->weights[k];
    }
    return hr_mul_div(rules->weights[region], 1000000000, sum);
}

/* If some bucket is still filling what it gained in an earlier change, the weights from before that change are kept,
 * unless this region's part was smaller under the adopted ones. */
void hr_cap_bucket_note_reweighed(struct hr_cap_keeper *keeper)
{
    struct hr_cap_reweighed *last = &keeper->epochs.reweighed;
    const struct hr_cap_rules *rules = &keeper->epochs.current.rules;
    uint32_t self = keeper->config.regions.self;
    bool is_filling = false;
    for (const struct hr_cap_rule *rule = last->rules.at; rule < last->rules.at + last->rules.count; rule++) {
        is_filling |= rule->kind == HR_CAP_LEND &&
                      keeper->now.steady - last->at <
                          hr_mul_div((int64_t)rule->total, (int64_t)rule->period_ns, (int64_t)rule->rate);
    }
    if (!is_filling || part_of(&keeper->epochs.adopted.rules, self) < part_of(&last->rules, last->self)) {
        last->rules = keeper->epochs.adopted.rules;
        last->self = self;
    }
    last->epoch = keeper->epochs.current.number;
    last->at = keeper->now.steady;
    last->rules.count = rules->count;
    memcpy(last->rules.at, rules->at, sizeof(rules->at));
}

/* A bucket refills at its former size until the last change of weights. */
static void refill_until_reweighed(const struct hr_cap_reweighed *reweighed, struct hr_allocation *allocation)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(&reweighed->rules, allocation->number);
    struct hr_share *share = &allocation->share;
    struct hr_cap_limit limit;
    struct hr_lend_base_shares base_shares;
    if (rule == NULL || share->at >= reweighed->at) {
        return;
    }
    hr_cap_rule_fill_under(&reweighed->rules, *rule, &limit);
    hr_lend_base_shares_of(&limit.lend, allocation->id.lo, &base_shares);
    const struct hr_bucket_size size = {base_shares.rate[reweighed->self], base_shares.depth[reweighed->self]};
    hr_share_resize(share, (struct hr_bucket_size){0, size.depth}, size, share->lent_until);
    hr_share_advance(share, &limit.lend.scale, reweighed->at);
}

/* A bucket without an entry has not been spent since its partition's records were last incomplete. */
static void load(const struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_lend_rule *rule,
                 bool is_logged)
{
    struct hr_share *share = &allocation->share;
    const struct hr_cap_entry *entry = entry_of(keeper, allocation);
    uint32_t partition = hr_partition_of(allocation->id);
    hr_ns since =
        is_logged ? keeper->partitions.marks[partition].logged_since : hr_caps_known_since(keeper->caps, partition);
    struct hr_cap_level known = entry != NULL ? entry->bucket.exact : (struct hr_cap_level){0, since};
    known.at = hr_max(known.at, base_share_since(keeper, allocation->id, rule));
    share->is_fresh = share->wants_notice = false;
    if (known.at == HR_CAP_LONG_AGO) {
        share->level = rule->depth; /* sizing cuts this down to the base share */
        if (keeper->epochs.reweighed.epoch != 0) {
            share->at = keeper->epochs.reweighed.at - 1;
        }
        share->lent_until = hr_min(share->lent_until, share->at); /* that may lie before the clock's zero */
        return;
    }
    share->level = known.level;
    share->at = known.at;
    share->lent_until = entry == NULL || entry->is_exact_lent ? known.at + keeper->lease_void : known.at;
    if (entry != NULL) {
        share->elsewhere.spent = hr_mul_div(rule->depth, entry->spent_elsewhere, UINT16_MAX);
        share->elsewhere.at = known.at;
    }
    if (entry != NULL && !entry->is_unsaved && !entry->is_writing) {
        hr_cap_bucket_saved(entry, rule, share);
    }
}

void hr_cap_bucket_refresh(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                           const struct hr_cap_limit *limit)
{
    struct hr_share *share = &allocation->share;
    bool is_logged = hr_cap_bucket_is_logged(keeper, allocation->number);
    if (share->is_fresh) {
        load(keeper, allocation, &limit->lend, is_logged);
    }
    if (!is_logged || share->floor_until == INT64_MAX) {
        share->floor = share->renew_level = 0;
        share->floor_until = is_logged ? 0 : INT64_MAX;
    }
    refill_until_reweighed(&keeper->epochs.reweighed, allocation);
    hr_caps_size_bucket(keeper->caps, allocation->id, limit, share, keeper->now.steady);
}

static void note_exact(struct hr_cap_entry *entry, const struct hr_lend_rule *rule, const struct hr_share *share)
{
    int64_t spent = hr_share_spent_elsewhere(share, &rule->scale, rule->rate);
    entry->bucket.exact = (struct hr_cap_level){share->level, share->at};
    entry->is_exact_lent = share->lent_until > share->at;
    entry->spent_elsewhere = (uint16_t)hr_min(UINT16_MAX, hr_mul_div(spent, UINT16_MAX, hr_max(1, rule->depth)));
}

bool hr_cap_bucket_trim(struct hr_cap_entry *entry)
{
    const struct hr_cap_level *exact = &entry->bucket.exact, *floor = &entry->bucket.floor;
    bool changes = floor->level != exact->level || floor->at != exact->at;
    entry->bucket.floor = *exact;
    entry->is_floor_lent = entry->is_exact_lent;
    return changes;
}

bool hr_cap_bucket_open(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_lend_rule *rule)
{
    const struct hr_share *share = &allocation->share;
    bool is_new = entry_of(keeper, allocation) == NULL;
    struct hr_cap_entry *entry =
        hr_cap_ledger_get(&keeper->ledger, allocation->id, allocation->number, HR_CAP_SLOT_BUCKET);
    if (entry == NULL) {
        return false;
    }
    note_exact(entry, rule, share);
    entry->is_local = !hr_cap_bucket_is_logged(keeper, allocation->number);
    if (is_new || entry->is_local) {
        (void)hr_cap_bucket_trim(entry);
    }
    return true;
}

bool hr_cap_bucket_keep(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_lend_rule *rule)
{
    const struct hr_share *share = &allocation->share;
    bool is_full = share->level == share->size.depth && share->lent_until <= share->at;
    bool is_unspent =
        !allocation->is_admitted && share->floor_until != INT64_MAX; /* spending would have waited for the log */
    if (share->is_fresh || ((is_full || is_unspent) && entry_of(keeper, allocation) == NULL)) {
        return true;
    }
    return hr_cap_bucket_open(keeper, allocation, rule);
}

/* Until the write completes the log may hold either floor, so the higher one applies. */
static bool write_floor(struct hr_cap_keeper *keeper, struct hr_allocation *allocation, const struct hr_lend_rule *rule,
                        struct hr_cap_level floor)
{
    hr_assert(floor.level <= allocation->share.level);
    struct hr_share *share = &allocation->share;
    struct hr_cap_entry *entry =
        hr_cap_ledger_get(&keeper->ledger, allocation->id, allocation->number, HR_CAP_SLOT_BUCKET);
    if (entry == NULL) {
        return false;
    }
    note_exact(entry, rule, share);
    entry->bucket.floor = floor;
    entry->is_floor_lent = entry->is_exact_lent || floor.at == INT64_MAX;
    entry->is_local = false;
    hr_cap_ledger_save(&keeper->ledger, entry);
    share->floor = share->renew_level = hr_max(share->floor, floor.level);
    share->floor_until = hr_min(share->floor_until, floor.at);
    return true;
}

/* A first request reserves only its own cost. */
bool hr_cap_bucket_reserve(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                           const struct hr_lend_rule *rule, uint64_t cost)
{
    const struct hr_share *share = &allocation->share;
    const struct hr_cap_entry *entry = entry_of(keeper, allocation);
    int64_t level_after = share->level - (int64_t)cost * rule->token;
    bool is_covered =
        entry != NULL && entry->is_queued && entry->is_unsaved && entry->bucket.floor.level <= level_after;
    if (is_covered || (entry != NULL && entry->is_writing)) {
        return true; /* requests that still wait after that write reserve again */
    }
    int64_t reserved =
        entry == NULL || hr_cap_is_stopping(keeper) ? 0 : whole_tokens(rule, share->size.depth / RESERVED_PART);
    struct hr_cap_level floor = {hr_max(0, level_after - reserved),
                                 keeper->now.steady +
                                     hr_min(FLOOR_NS_MAX, hr_max(HR_LEND_SLOW_NS, hr_lend_fill_ns(rule) / 2))};
    return write_floor(keeper, allocation, rule, floor);
}

/* While the bucket may lend, the log records it as empty and lent. */
bool hr_cap_bucket_promote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                           const struct hr_lend_rule *rule)
{
    struct hr_share *share = &allocation->share;
    bool is_short = share->was_denied || share->level < share->low;
    share->asked =
        is_short ? hr_min(share->asked, hr_max(share->size.depth, rule->token)) : 0; /* older demand is stale */
    return !hr_cap_bucket_is_logged(keeper, allocation->number) ||
           write_floor(keeper, allocation, rule, (struct hr_cap_level){0, INT64_MAX});
}

bool hr_cap_bucket_demote(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                          const struct hr_lend_rule *rule, bool may_be_lent)
{
    struct hr_share *share = &allocation->share;
    hr_share_advance(share, &rule->scale, keeper->now.steady);
    hr_share_resize(share, share->lapsed, share->lapsed, INT64_MAX); /* drop what it has borrowed */
    share->lent_until = may_be_lent ? share->at + keeper->lease_void : share->at;
    share->floor_until = 0;
    bool is_kept = hr_cap_bucket_keep(keeper, allocation, rule);
    struct hr_cap_entry *entry = entry_of(keeper, allocation);
    if (entry != NULL && hr_cap_bucket_trim(entry)) {
        hr_cap_ledger_save(&keeper->ledger, entry);
    }
    return is_kept;
}
