/* A limit that changes between `cap: strict` and `cap: loose` keeps the usage of its counters
 * (limiter/loose/convert.h). To loose, every counter is converted soon after the load, or when its partition arrives.
 * To strict, each is converted when it is sized, and a promoted count also when counts are checked. New weights
 * wait until the counters that they affect are converted for good, under the adopted ones. */
#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "limiter/loose/convert.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define ENTRIES_PER_TICK 4096U

/* A standby keeps its entries this long, in case the owner fails before it has converted them. */
#define COPY_KEPT_NS (60 * HR_NS_PER_S)

static struct hr_base_shares base_shares(const struct hr_cap_keeper *keeper, struct hr_id128 id,
                                         const struct hr_cap_limit *limit)
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    struct hr_base_shares shares = {{0}};
    struct hr_lend_base_shares base_shares = {{0}, {0}};
    if (limit->is_cover) {
        hr_cover_base_shares_of(&limit->cover, id.lo, base_shares.depth);
    } else {
        hr_lend_base_shares_of(&limit->lend, id.lo, &base_shares);
    }
    for (uint32_t k = 0; k < regions->count; k++) {
        shares.of[k] = (uint64_t)(base_shares.depth[k] / (limit->is_cover ? 1 : limit->lend.token));
    }
    return shares;
}

/* --- to strict --- */

/* While the weights change, the limit as it was adopted. False at other times, and beside an older node, which would
 * take its part under the new weights. */
static bool find_former(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_cap_limit *ret_limit)
{
    const struct hr_cap_rules *adopted = &keeper->epochs.adopted.rules;
    const struct hr_cap_rule *rule = hr_cap_rules_find(adopted, number);
    if (rule == NULL || hr_cap_rules_have_same_weights(adopted, &keeper->epochs.current.rules) ||
        hr_cluster_level(keeper->config.members) < HR_LEVEL_LOOSE_PARTS) {
        return false;
    }
    hr_cap_rule_fill(adopted, rule, ret_limit);
    return true;
}

void hr_cap_convert_from_loose(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                               const struct hr_cap_limit *limit)
{
    struct hr_limiter *limiter = hr_cap_limiter_of(keeper, hr_partition_of(allocation->id));
    if (!hr_usage_was_loose(limiter, allocation->id)) {
        return;
    }
    struct hr_cap_limit adopted;
    const bool is_final = find_former(keeper, allocation->number, &adopted);
    const struct hr_base_shares shares = base_shares(keeper, allocation->id, is_final ? &adopted : limit);
    const int64_t share = (int64_t)shares.of[keeper->config.regions.self];
    int64_t units = (int64_t)hr_usage_to_strict(limiter, allocation->id, &shares, keeper->now);
    if (allocation->kind == HR_ALLOCATION_SHARE) {
        int64_t token = limit->lend.token, depth = is_final ? share * token : allocation->share.size.depth;
        allocation->share.level = hr_min(allocation->share.level, units > depth / token ? 0 : depth - units * token);
    } else if (allocation->kind == HR_ALLOCATION_ESCROW) {
        if (!is_final) {
            units = hr_min(units, share); /* until then, its cell keeps the rest */
        }
        allocation->escrow.used = (uint64_t)hr_max((int64_t)allocation->escrow.used, units);
    } else {
        hr_limiter_update_guard(limiter, allocation->id, allocation->number, keeper->now);
    }
}

static bool get_shares(void *context, struct hr_id128 id, uint32_t number, struct hr_base_shares ret_shares[2])
{
    const struct hr_cap_keeper *keeper = context;
    const struct hr_cap_rules *weights[] = {&keeper->epochs.adopted.rules, &keeper->epochs.current.rules};
    const struct hr_cap_rule *rule = hr_cap_rules_find(weights[1], number);
    for (uint32_t i = 0; rule != NULL && i < 2; i++) {
        struct hr_cap_limit limit;
        if (i > 0 || !find_former(keeper, number, &limit)) {
            hr_cap_rule_fill_under(weights[i], *rule, &limit);
        }
        ret_shares[i] = base_shares(keeper, id, &limit);
    }
    return rule != NULL;
}

/* Only after the partition's cache was flushed. Without room, the ledger stays as it is. */
static void convert_uncached(struct hr_cap_keeper *keeper, struct hr_allocation *allocation,
                             const struct hr_cap_limit *limit)
{
    struct hr_cap_ledger *ledger = &keeper->ledger;
    hr_allocation_reset(allocation, keeper->now.steady);
    (limit->is_cover ? hr_cap_count_refresh : hr_cap_bucket_refresh)(keeper, allocation, limit);
    hr_cap_convert_from_loose(keeper, allocation, limit);
    if (limit->is_cover) {
        (void)hr_cap_count_keep(keeper, allocation, &limit->cover);
    } else if (hr_cap_ledger_find(ledger, allocation->id, allocation->number, HR_CAP_SLOT_BUCKET) == NULL &&
               hr_cap_bucket_open(keeper, allocation, &limit->lend)) {
        hr_cap_ledger_save(ledger, hr_cap_ledger_find(ledger, allocation->id, allocation->number, HR_CAP_SLOT_BUCKET));
    }
}

/* The check of counts, and so the epoch, lasts until one more pass has found nothing to convert. */
static bool take_part(void *context, struct hr_id128 id, const struct hr_cap *cap, uint64_t part)
{
    struct hr_cap_keeper *keeper = context;
    struct hr_allocation uncached = {.id = id, .number = cap->number, .kind = (uint8_t)cap->kind};
    struct hr_allocation *allocation =
        hr_limiter_find_allocation(hr_cap_limiter_of(keeper, hr_partition_of(id)), id, cap->number);
    const bool is_promoted = allocation != NULL && hr_allocation_is_promoted(allocation);
    struct hr_cap_limit limit;
    if (!find_former(keeper, cap->number, &limit)) {
        return false;
    }
    const struct hr_cap_rules *rules = &keeper->epochs.current.rules; /* get_shares has found the rule there */
    hr_cap_rule_fill(rules, hr_cap_rules_find(rules, cap->number), &limit);
    if (cap->kind == HR_ALLOCATION_GUARD) { /* it keeps counting in its cell */
        hr_cap_convert_from_loose(keeper, &uncached, &limit);
        keeper->sweep.unchecked = HR_PARTITIONS + 1;
        return false;
    }
    if (!is_promoted) {
        convert_uncached(keeper, allocation = &uncached, &limit);
    }
    const bool is_count = cap->kind == HR_ALLOCATION_ESCROW;
    const struct hr_cap_entry *entry = hr_cap_ledger_find(
        &keeper->ledger, id, cap->number, is_count ? hr_cover_place(allocation->escrow.label) : HR_CAP_SLOT_BUCKET);
    const bool has_part = part == 0 || (entry != NULL && (!is_count || entry->window.charged >= (int64_t)part));
    if (has_part || !is_promoted) { /* a promoted count logs no more than it owns, so its cell must keep the rest */
        keeper->sweep.unchecked = HR_PARTITIONS + 1;
    }
    return has_part && (entry == NULL || (!entry->is_unsaved && !entry->is_writing));
}

void hr_cap_convert_reweigh(struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_range range = {hr_partition_first(partition), hr_partition_last(partition)};
    const struct hr_usage_reweighing how = {get_shares, take_part, keeper, keeper->config.regions.names};
    if (!hr_cap_rules_have_same_weights(&keeper->epochs.adopted.rules, &keeper->epochs.current.rules)) {
        hr_usage_reweigh(hr_cap_limiter_of(keeper, partition), range, &how, keeper->now);
    }
}

/* --- to loose --- */

/* The tokens missing from the region's base share, rounded to the nearest. Lent tokens count at the lender. */
static uint64_t spent_of_bucket(const struct hr_cap_keeper *keeper, struct hr_id128 id, const struct hr_lend_rule *rule,
                                struct hr_cap_level known)
{
    struct hr_lend_base_shares base_shares;
    struct hr_share share;
    hr_lend_base_shares_of(rule, id.lo, &base_shares);
    const struct hr_bucket_size size = {base_shares.rate[keeper->config.regions.self],
                                        base_shares.depth[keeper->config.regions.self]};
    hr_share_init(&share, hr_clamp_time(hr_min(known.at, keeper->now.steady)));
    hr_share_resize(&share, size, size, INT64_MAX);
    hr_share_add(&share, known.level);
    hr_share_advance(&share, &rule->scale, keeper->now.steady);
    return (uint64_t)((size.depth - share.level + rule->token / 2) / rule->token);
}

/* False if there is no room yet. Counters of concurrent usage are in the table already. */
static bool convert_entry(struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    const struct hr_cap_conversion *conversion = &keeper->conversion;
    const struct hr_cap_rule *rule = hr_cap_rules_find(&conversion->rules, entry->limit);
    struct hr_cap_limit limit;
    if (rule == NULL || entry->is_over ||
        rule->kind != (entry->slot == HR_CAP_SLOT_BUCKET ? HR_CAP_LEND : HR_CAP_COVER_WINDOWS)) {
        return true;
    }
    hr_cap_rule_fill(&conversion->rules, rule, &limit);
    const struct hr_base_shares shares = base_shares(keeper, entry->id, &limit);
    const struct hr_strict_usage usage = {
        .id = entry->id,
        .limit = conversion->limits[rule - conversion->rules.at],
        .period = limit.is_cover ? entry->window.label : 0,
        .units = limit.is_cover ? (uint64_t)entry->window.used
                                : spent_of_bucket(keeper, entry->id, &limit.lend, entry->bucket.exact),
    };
    return hr_usage_from_strict(hr_cap_limiter_of(keeper, hr_partition_of(entry->id)), &usage, &shares, keeper->now);
}

/* The cache is newer than the ledger, and is lost at the next epoch. */
static void convert_cached(struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_allocation *allocation = NULL;
    while ((allocation = hr_limiter_next_in_group(hr_cap_limiter_of(keeper, partition), partition, allocation)) !=
           NULL) {
        struct hr_cap_entry entry = {.id = allocation->id, .limit = allocation->number};
        if (allocation->kind == HR_ALLOCATION_SHARE && !allocation->share.is_fresh) {
            entry.slot = HR_CAP_SLOT_BUCKET;
            entry.bucket.exact = (struct hr_cap_level){allocation->share.level, allocation->share.at};
        } else if (allocation->kind == HR_ALLOCATION_ESCROW &&
                   (allocation->escrow.is_loaded || allocation->escrow.is_promoted)) {
            entry.window.label = allocation->escrow.label;
            entry.window.used = (int64_t)allocation->escrow.used;
        } else {
            continue;
        }
        (void)convert_entry(keeper, &entry); /* without room, its ledger entry is tried later */
    }
}

static void add_rule(struct hr_cap_conversion *conversion, const struct hr_cap_rule *rule, uint32_t limit)
{
    uint32_t at = conversion->rules.count++;
    for (; at > 0 && conversion->rules.at[at - 1].number > rule->number; at--) {
        conversion->rules.at[at] = conversion->rules.at[at - 1];
        conversion->limits[at] = conversion->limits[at - 1];
    }
    conversion->rules.at[at] = *rule;
    conversion->limits[at] = limit;
}

/* Finds the last strict rules of the limits that are loose. True if some have just changed. */
static bool find_rules(struct hr_cap_keeper *keeper)
{
    struct hr_cap_conversion *conversion = &keeper->conversion;
    const struct hr_cap_rules before = conversion->rules;
    bool has_new = false;
    conversion->rules = keeper->epochs.current.rules; /* for its regions */
    conversion->rules.count = 0;
    for (uint32_t i = 0; i < conversion->limit_count && conversion->rules.count < HR_CAP_RULES_MAX; i++) {
        uint32_t number = hr_usage_strict_number(keeper->config.limiters[0], i);
        const struct hr_cap_rule *known = hr_cap_rules_find(&before, number);
        const struct hr_cap_rule *rule =
            known != NULL ? known : hr_cap_rules_find(&keeper->epochs.current.rules, number);
        if (rule != NULL) {
            add_rule(conversion, rule, i);
            has_new |= known == NULL;
        }
    }
    return has_new;
}

static void begin(struct hr_cap_keeper *keeper)
{
    keeper->conversion.began_at = keeper->now.steady;
    for (uint32_t partition = 0; partition < HR_PARTITIONS; partition++) {
        keeper->conversion.is_done[partition] = false;
        if (keeper->partitions.holding[partition] == HR_HOLDING) {
            convert_cached(keeper, partition);
        }
    }
}

/* Returns the number of entries. */
static uint32_t convert_partition(struct hr_cap_keeper *keeper, uint32_t partition)
{
    const struct hr_cap_entry *entry = NULL;
    uint32_t count = 0;
    bool is_done = true;
    for (; is_done && (entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL; count++) {
        is_done = convert_entry(keeper, entry);
    }
    keeper->conversion.is_done[partition] = is_done;
    return count;
}

void hr_cap_convert_tick(struct hr_cap_keeper *keeper)
{
    struct hr_cap_conversion *conversion = &keeper->conversion;
    if (conversion->has_new_limits && find_rules(keeper)) {
        begin(keeper);
    }
    conversion->has_new_limits = false;
    for (uint32_t i = 0, entries = 0; conversion->rules.count > 0 && i < HR_PARTITIONS && entries < ENTRIES_PER_TICK;
         i++) {
        uint32_t partition = conversion->next++ % HR_PARTITIONS;
        if (keeper->partitions.holding[partition] != HR_HOLDING) {
            conversion->is_done[partition] = false;
        } else if (!conversion->is_done[partition]) {
            entries += convert_partition(keeper, partition);
        }
    }
}

bool hr_cap_convert_needs(const struct hr_cap_keeper *keeper, const struct hr_cap_entry *entry)
{
    const struct hr_cap_conversion *conversion = &keeper->conversion;
    uint32_t partition = hr_partition_of(entry->id);
    return hr_cap_rules_find(&conversion->rules, entry->limit) != NULL && !conversion->is_done[partition] &&
           (keeper->partitions.holding[partition] == HR_HOLDING ||
            keeper->now.steady - conversion->began_at < COPY_KEPT_NS);
}
