#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define MAP_ENTRY_EPOCH HR_SPAN(".caps")

/* The protocol level from which nodes can spread a small limit, and how long a new node looks for older ones. */
#define SPREAD_LEVEL 1
#define LOOK_NS (3 * HR_NS_PER_S)

/* New weights skip ahead. A region that is cut off before it hears of them may begin epochs with the old weights, and
 * its reports about those must not pass for having lowered to the new ones. */
#define WEIGHTS_STEP 100U

static uint32_t number_after(uint32_t epoch, uint32_t step, uint64_t hash)
{
    uint32_t mask = (UINT32_C(1) << HR_CAP_EPOCH_HASH_BITS) - 1;
    return ((epoch >> HR_CAP_EPOCH_HASH_BITS) + step) << HR_CAP_EPOCH_HASH_BITS | ((uint32_t)hash & mask);
}

/* The cluster's epoch number; 0 if the entry is missing or invalid. */
static uint32_t read_map_entry(const struct hr_cap_keeper *keeper, uint64_t *ret_hash)
{
    struct hr_span value;
    *ret_hash = 0;
    if (!hr_replicated_map_find(keeper->config.replicated_map, MAP_ENTRY_EPOCH, &value)) {
        return 0;
    }
    struct hr_le_reader reader = hr_le_reader_of(value);
    uint32_t number = hr_le_read_u32(&reader);
    *ret_hash = hr_le_read_u64(&reader);
    return hr_le_is_at_end(&reader) ? number : 0;
}

static bool knows_all_regions(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_regions *regions = &keeper->config.regions;
    bool knows = keeper->now.steady - keeper->started_at > keeper->lease_void;
    for (uint32_t k = 0; k < regions->count; k++) {
        knows &= k == regions->self || regions->weights[k] == 0 || (keeper->stopped >> k & 1) != 0 ||
                 keeper->candidates_hash[k] != 0;
    }
    return knows;
}

/* Spreading moves base shares, so all regions must agree on it as on any other rule. A cluster that runs without it
 * switches in an epoch, once no older node is left. */
static bool should_spread(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_rules *rules = &keeper->current.rules;
    uint64_t agreed;
    if (keeper->plain_hash == keeper->spread_hash || hr_cluster_level(keeper->config.members) < SPREAD_LEVEL) {
        return false;
    }
    (void)read_map_entry(keeper, &agreed);
    if (agreed == keeper->spread_hash || keeper->current.hash == keeper->spread_hash) {
        return true;
    }
    bool runs_without = agreed == keeper->plain_hash;
    for (uint32_t i = 0; keeper->current.number != 0 && i < rules->count; i++) {
        runs_without |= !rules->at[i].spreads && hr_cap_rule_can_spread(rules, &rules->at[i]);
    }
    return !runs_without || (keeper->is_begun && knows_all_regions(keeper));
}

static void set_spreading(struct hr_cap_keeper *keeper, bool spreads)
{
    hr_cap_rules_spread(&keeper->local, spreads);
    keeper->local_hash = spreads ? keeper->spread_hash : keeper->plain_hash;
}

static void review_spreading(struct hr_cap_keeper *keeper)
{
    uint64_t agreed;
    bool spreads = should_spread(keeper);
    if (keeper->local_hash != (spreads ? keeper->spread_hash : keeper->plain_hash)) {
        uint32_t number = read_map_entry(keeper, &agreed); /* a node with outdated limits must not propose them */
        keeper->has_changed |= number == 0 || agreed == keeper->plain_hash || agreed == keeper->spread_hash;
        set_spreading(keeper, spreads);
    }
}

static void hash_local(struct hr_cap_keeper *keeper)
{
    hr_cap_rules_spread(&keeper->local, false);
    keeper->plain_hash = hr_cap_rules_hash(&keeper->local);
    hr_cap_rules_spread(&keeper->local, true);
    keeper->spread_hash = hr_cap_rules_hash(&keeper->local);
    set_spreading(keeper, should_spread(keeper));
}

static void review_weights(struct hr_cap_keeper *keeper)
{
    uint32_t before[HR_REGIONS_MAX];
    bool skipped = keeper->local.skips_weightless;
    memcpy(before, keeper->local.weights, sizeof(before));
    bool proposes = hr_cap_choose_weights(keeper);
    if (skipped != keeper->local.skips_weightless || memcmp(before, keeper->local.weights, sizeof(before)) != 0) {
        keeper->has_changed |= proposes;
        keeper->agreement.has_same_rules = false;
        hash_local(keeper);
    }
}

void hr_cap_epoch_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set)
{
    /* Limits beyond the maximum have no share in any region, which is safe. The config check reports them. */
    (void)hr_cap_rules_of(keeper->config.limiters[0], set, &keeper->config.regions, keeper->config.saves,
                          &keeper->local);
    uint64_t before = keeper->plain_hash;
    hash_local(keeper);
    keeper->has_changed |= keeper->is_loaded && before != keeper->plain_hash;
    keeper->is_loaded = true;
}

/* True if spreading is turned on or off for an otherwise unchanged limit. */
static bool changes_spreading(const struct hr_cap_rules *from, const struct hr_cap_rules *to)
{
    for (const struct hr_cap_rule *rule = to->at; rule < to->at + to->count; rule++) {
        const struct hr_cap_rule *before = hr_cap_rules_find(from, rule->number);
        if (before != NULL && before->total == rule->total && before->spreads != rule->spreads) {
            return true;
        }
    }
    return false;
}

static bool moves_base_shares(const struct hr_cap_rules *from, const struct hr_cap_rules *to)
{
    return !hr_cap_rules_have_same_weights(from, to) || changes_spreading(from, to);
}

static bool is_moving_shares(const struct hr_cap_keeper *keeper)
{
    return !hr_caps_is_adopted(keeper->caps) &&
           (keeper->has_returning_count || moves_base_shares(&keeper->adopted.rules, &keeper->current.rules));
}

/* Base shares that are being moved must stay the same in the next epoch. */
static bool must_finish(const struct hr_cap_keeper *keeper)
{
    return is_moving_shares(keeper) && (moves_base_shares(&keeper->current.rules, &keeper->local) ||
                                        hr_cluster_level(keeper->config.members) < HR_CAP_AGREEMENT_LEVEL);
}

bool hr_cap_epoch_is_due(const struct hr_cap_keeper *keeper, uint32_t number)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->local, number);
    bool is_next = keeper->next.number != 0 && hr_cap_rules_find(&keeper->next.rules, number) != NULL;
    return rule != NULL && !rule->is_shadow && keeper->config.saves && keeper->is_begun &&
           (is_next || (keeper->has_changed && !must_finish(keeper)));
}

bool hr_cap_limit_in_force(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_cap_limit *ret_limit)
{
    const struct hr_cap_rules *rules = &keeper->current.rules;
    const struct hr_cap_rule *rule =
        keeper->current.number == 0 || !keeper->is_begun ? NULL : hr_cap_rules_find(rules, number);
    if (rule == NULL) {
        rules = &keeper->local;
        rule = hr_cap_rules_find(rules, number);
        if (rule == NULL || rule->kind != HR_CAP_LEND || (rule->spreads && !keeper->is_begun) ||
            is_moving_shares(keeper)) {
            return false;
        }
    }
    hr_cap_rule_fill(rules, rule, ret_limit);
    return true;
}

void hr_cap_epoch_begin_check(struct hr_cap_keeper *keeper)
{
    keeper->unchecked = HR_PARTITIONS;
    memset(keeper->is_check_current, 0, sizeof(keeper->is_check_current));
    hr_caps_set_checking(keeper->caps, true);
}

void hr_cap_epoch_check_counts(struct hr_cap_keeper *keeper)
{
    if (is_moving_shares(keeper)) {
        hr_cap_epoch_begin_check(keeper);
    }
}

static void write_map_entry(struct hr_cap_keeper *keeper)
{
    uint8_t bytes[12];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u32(&writer, keeper->current.number);
    hr_le_write_u64(&writer, keeper->current.hash);
    (void)hr_cap_publish(keeper, MAP_ENTRY_EPOCH, &writer);
}

/* A count that returns was spent under the weights of its time, and is settled as if they changed with this epoch. A
 * region that is still at the adopted weights may be using a new limit under those. */
static bool configure(struct hr_cap_keeper *keeper, const struct hr_cap_epoch *epoch)
{
    const struct hr_cap_rules *rules = &epoch->rules, *before = &keeper->adopted.rules;
    for (uint32_t i = 0; i < rules->count; i++) {
        hr_cap_rule_fill(rules, &rules->at[i], &keeper->limits[i]);
    }
    if (hr_caps_configure(keeper->caps, epoch->number, keeper->limits, rules->count, keeper->now.steady) != HR_OK) {
        return false;
    }
    keeper->has_returning_count = false;
    for (uint32_t i = 0; i < rules->count && !hr_caps_is_adopted(keeper->caps); i++) {
        if (hr_cap_rules_find(before, rules->at[i].number) == NULL &&
            hr_cap_fill_as_dormant(keeper, rules, &rules->at[i], &keeper->limits[i])) {
            hr_caps_assume_before(keeper->caps, &keeper->limits[i]);
            keeper->has_returning_count = true;
        }
    }
    bool is_reweighing = keeper->adopted.number != 0 && !hr_cap_rules_have_same_weights(before, rules);
    for (uint32_t i = 0; i < rules->count && is_reweighing && !hr_defect(NEW_LIMIT_GAINS); i++) {
        hr_cap_rule_fill_under(before, rules->at[i], &keeper->limits[i]);
        hr_caps_assume_before(keeper->caps, &keeper->limits[i]);
    }
    return true;
}

/* Comes before the next epoch can begin, which is compared with `adopted`. */
static void note_adoption(struct hr_cap_keeper *keeper)
{
    if (!hr_caps_is_adopted(keeper->caps) || keeper->adopted.number == keeper->current.number) {
        return;
    }
    if (keeper->adopted.number != 0 &&
        !hr_cap_rules_have_same_weights(&keeper->adopted.rules, &keeper->current.rules)) {
        hr_cap_bucket_note_reweighed(keeper);
    }
    keeper->adopted = keeper->current;
    keeper->adopted_is_unsaved = keeper->config.saves;
}

void hr_cap_epoch_written(struct hr_cap_keeper *keeper)
{
    keeper->next_is_unsaved = keeper->next_is_writing = false;
    note_adoption(keeper);
    if (!hr_caps_is_adopted(keeper->caps)) {
        hr_caps_abandon_epoch(keeper->caps);
        keeper->current = keeper->adopted;
    } else if (keeper->stopped != 0 && !hr_cap_rules_have_same_weights(&keeper->next.rules, &keeper->current.rules)) {
        hr_caps_demote_all(keeper->caps); /* loans of a lost region are written off in the ledger */
    }
    if (configure(keeper, &keeper->next)) {
        keeper->current = keeper->next;
        hr_cap_epoch_check_counts(keeper);
    }
    keeper->next.number = 0;
}

/* An epoch is stored before it is announced: after a crash this node must not use more than it has reported. The first
 * lowers nothing, and requests are waiting for it; it is stored before any of their charges. */
static void begin(struct hr_cap_keeper *keeper, uint32_t number)
{
    hr_assert(keeper->next.number == 0);
    keeper->next.number = number;
    keeper->next.hash = keeper->local_hash;
    keeper->next.rules = keeper->local;
    keeper->has_changed = false;
    keeper->next_is_unsaved = true;
    if (!keeper->config.saves || keeper->current.number == 0) {
        hr_cap_epoch_written(keeper);
        note_adoption(keeper);
    }
}

/* At start: configures the stored epochs, adopted and then current. With none stored, begins a first epoch, whose
 * number is the same on all nodes with the same limits. */
static void begin_all(struct hr_cap_keeper *keeper)
{
    keeper->is_begun = true;
    if (keeper->adopted.number == 0) { /* the first epoch is adopted at once */
        keeper->adopted = keeper->current;
    }
    if (keeper->adopted.number != 0) {
        bool is_in_force = configure(keeper, &keeper->adopted);
        bool is_amid = keeper->current.number > keeper->adopted.number;
        if (!is_in_force || (is_amid && !configure(keeper, &keeper->current)) || !is_amid) {
            keeper->current = keeper->adopted;
        }
        keeper->has_changed = keeper->current.hash != keeper->local_hash;
        hr_cap_epoch_check_counts(keeper);
        return;
    }
    /* The weights of a region with a past must prevail over those that a new region has begun with. */
    begin(keeper, number_after(0, keeper->was_lone ? 2 : 1, keeper->local_hash));
}

/* True if this node has loaded a cap that the current epoch lacks or would exceed. */
static bool has_stricter_rule(const struct hr_cap_keeper *keeper)
{
    for (const struct hr_cap_rule *rule = keeper->local.at; rule < keeper->local.at + keeper->local.count; rule++) {
        const struct hr_cap_rule *old = hr_cap_rules_find(&keeper->current.rules, rule->number);
        if (old == NULL || rule->total < old->total || rule->rate < old->rate) {
            return true;
        }
    }
    return false;
}

/* Publishes this node's epoch, follows the cluster's, or proposes this node's changed limits. The next epoch waits
 * until all regions have adopted the current one, unless no node has the current one's limits any more, or this node
 * has stricter ones, or is back at the adopted ones. */
static void follow(struct hr_cap_keeper *keeper)
{
    uint64_t hash;
    uint32_t number = read_map_entry(keeper, &hash);
    bool is_mine = hash == keeper->local_hash;
    /* What a node published before it began the newest epoch says nothing about that epoch. */
    bool is_agreed =
        keeper->agreement.has_same_rules && keeper->agreement.newest_epoch >= number && !hr_defect(EPOCH_STUCK);
    hr_cap_publish_weights(keeper);
    if (number < keeper->current.number) {
        write_map_entry(keeper);
        return;
    }
    bool is_undone = keeper->local_hash == keeper->adopted.hash && !hr_defect(EPOCH_STUCK);
    bool gives_up = keeper->has_changed && (has_stricter_rule(keeper) || is_undone);
    /* A node that lingered would take the others' reports about the next epoch as adoption of its own. */
    bool is_obsolete = is_agreed || (number > keeper->current.number && is_mine) || gives_up;
    if (!hr_caps_is_adopted(keeper->caps) && (!is_obsolete || must_finish(keeper))) {
        return;
    }
    if (number > keeper->current.number && is_mine) {
        begin(keeper, number);
    } else if ((keeper->has_changed && keeper->local_hash != keeper->current.hash) || (is_agreed && !is_mine)) {
        bool has_same_weights = hr_cap_rules_have_same_weights(&keeper->current.rules, &keeper->local);
        begin(keeper, number_after(number, has_same_weights || hr_defect(WEIGHTS_OUTRUN) ? 1 : WEIGHTS_STEP,
                                   keeper->local_hash));
    }
}

/* A first epoch is in force at once, so a node without one must first learn the cluster's weights, and whether it
 * spreads. A node that has counters to serve does not wait for the weights. */
static bool may_begin(const struct hr_cap_keeper *keeper)
{
    uint64_t hash;
    bool knows_weights = read_map_entry(keeper, &hash) != 0 || keeper->has_history;
    bool knows_spreading = keeper->plain_hash == keeper->spread_hash || keeper->contact_at >= 0;
    return (knows_weights && knows_spreading) || keeper->current.number != 0 ||
           keeper->now.steady - keeper->started_at > LOOK_NS;
}

void hr_cap_epoch_tick(struct hr_cap_keeper *keeper)
{
    if (!keeper->is_loaded) {
        return;
    }
    review_weights(keeper);
    review_spreading(keeper);
    if (!keeper->is_begun && may_begin(keeper)) {
        begin_all(keeper);
    }
    if (!keeper->is_begun || keeper->next.number != 0 || keeper->current.number == 0) {
        return; /* the epoch is being stored */
    }
    if (keeper->adopted.number != 0 && keeper->adopted.number != keeper->current.number &&
        changes_spreading(&keeper->adopted.rules, &keeper->current.rules)) {
        keeper->spread_at = keeper->now.steady;
    }
    note_adoption(keeper);
    follow(keeper);
}
