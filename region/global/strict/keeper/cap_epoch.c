#include <string.h>

#include "base/assert.h"
#include "base/defect.h"
#include "base/le.h"
#include "region/global/strict/keeper/cap_keeper_state.h"

#define MAP_ENTRY_EPOCH HR_SPAN(".caps")

/* How long a new node looks for nodes that cannot spread a small limit. */
#define LOOK_NS (3 * HR_NS_PER_S)

/* An epoch with new weights raises the count by this much. A region that is cut off before it hears of them may begin
 * epochs with the old weights. Those must have lower numbers, or its reports would count as having lowered to the new
 * weights. */
#define WEIGHTS_STEP 100U

/* The diagram is in cap_epoch.h. */
static const bool TRANSITIONS[HR_CAP_PHASES][HR_CAP_PHASES] = {
    [HR_CAP_PHASE_UNLOADED] = {[HR_CAP_PHASE_STARTING] = true},
    [HR_CAP_PHASE_STARTING] = {[HR_CAP_PHASE_STORING] = true,
                               [HR_CAP_PHASE_ADOPTED] = true,
                               [HR_CAP_PHASE_LOWERING] = true},
    [HR_CAP_PHASE_ADOPTED] = {[HR_CAP_PHASE_STORING] = true},
    [HR_CAP_PHASE_STORING] = {[HR_CAP_PHASE_ADOPTED] = true, [HR_CAP_PHASE_LOWERING] = true},
    [HR_CAP_PHASE_LOWERING] = {[HR_CAP_PHASE_ADOPTED] = true, [HR_CAP_PHASE_STORING] = true},
};

static void enter(struct hr_cap_epochs *epochs, enum hr_cap_phase phase)
{
    hr_assert(TRANSITIONS[epochs->phase][phase]);
    hr_assert(phase != HR_CAP_PHASE_ADOPTED || epochs->current.number == epochs->adopted.number);
    hr_assert(phase != HR_CAP_PHASE_LOWERING || epochs->current.number > epochs->adopted.number);
    epochs->phase = phase;
}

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
        knows &= k == regions->self || regions->weights[k] == 0 || (keeper->peers.stopped >> k & 1) != 0 ||
                 keeper->peers.candidates_hash[k] != 0;
    }
    return knows;
}

/* Spreading moves base shares, so all regions must agree on it as on any other rule. A cluster that runs without it
 * switches in an epoch. */
static bool should_spread(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_rules *rules = &keeper->epochs.current.rules;
    uint64_t agreed;
    if (keeper->local.plain_hash == keeper->local.spread_hash) {
        return false;
    }
    (void)read_map_entry(keeper, &agreed);
    if (agreed == keeper->local.spread_hash || keeper->epochs.current.hash == keeper->local.spread_hash) {
        return true;
    }
    bool runs_without = agreed == keeper->local.plain_hash;
    for (uint32_t i = 0; keeper->epochs.current.number != 0 && i < rules->count; i++) {
        runs_without |= !rules->at[i].spreads && hr_cap_rule_can_spread(rules, &rules->at[i]);
    }
    return !runs_without || (hr_cap_epochs_have_begun(&keeper->epochs) && knows_all_regions(keeper));
}

static void set_spreading(struct hr_cap_local *local, bool spreads)
{
    hr_cap_rules_spread(&local->rules, spreads);
    local->hash = spreads ? local->spread_hash : local->plain_hash;
}

static void review_spreading(struct hr_cap_keeper *keeper)
{
    struct hr_cap_local *local = &keeper->local;
    uint64_t agreed;
    bool spreads = should_spread(keeper);
    if (local->hash != (spreads ? local->spread_hash : local->plain_hash)) {
        uint32_t number = read_map_entry(keeper, &agreed); /* a node with outdated limits must not propose them */
        local->has_changed |= number == 0 || agreed == local->plain_hash || agreed == local->spread_hash;
        set_spreading(local, spreads);
    }
}

static void hash_local(struct hr_cap_keeper *keeper)
{
    struct hr_cap_local *local = &keeper->local;
    hr_cap_rules_spread(&local->rules, false);
    local->plain_hash = hr_cap_rules_hash(&local->rules);
    hr_cap_rules_spread(&local->rules, true);
    local->spread_hash = hr_cap_rules_hash(&local->rules);
    set_spreading(local, should_spread(keeper));
}

static void review_weights(struct hr_cap_keeper *keeper)
{
    struct hr_cap_local *local = &keeper->local;
    uint32_t before[HR_REGIONS_MAX];
    bool skipped = local->rules.skips_weightless;
    memcpy(before, local->rules.weights, sizeof(before));
    bool proposes = hr_cap_choose_weights(keeper);
    if (skipped != local->rules.skips_weightless || memcmp(before, local->rules.weights, sizeof(before)) != 0) {
        local->has_changed |= proposes;
        keeper->agreement.has_same_rules = false;
        hash_local(keeper);
    }
}

void hr_cap_epoch_load(struct hr_cap_keeper *keeper, const struct hr_limit_set *set)
{
    struct hr_cap_local *local = &keeper->local;
    /* Limits beyond the maximum have no share in any region, which is safe. The config check reports them. */
    (void)hr_cap_rules_of(keeper->config.limiters[0], set, &keeper->config.regions, keeper->config.saves,
                          &local->rules);
    uint64_t before = local->plain_hash;
    hash_local(keeper);
    if (keeper->epochs.phase == HR_CAP_PHASE_UNLOADED) {
        enter(&keeper->epochs, HR_CAP_PHASE_STARTING);
    } else {
        local->has_changed |= before != local->plain_hash;
    }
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
           (keeper->epochs.has_returning_count ||
            moves_base_shares(&keeper->epochs.adopted.rules, &keeper->epochs.current.rules));
}

/* True if the current epoch must be adopted before the next begins. Some region may have adopted the base shares that
 * it moves, so it can be abandoned only for an epoch with the same base shares. */
static bool must_finish(const struct hr_cap_keeper *keeper)
{
    return is_moving_shares(keeper) && moves_base_shares(&keeper->epochs.current.rules, &keeper->local.rules);
}

bool hr_cap_epoch_is_due(const struct hr_cap_keeper *keeper, uint32_t number)
{
    const struct hr_cap_rule *rule = hr_cap_rules_find(&keeper->local.rules, number);
    bool is_next =
        keeper->epochs.phase == HR_CAP_PHASE_STORING && hr_cap_rules_find(&keeper->epochs.next.rules, number) != NULL;
    return rule != NULL && !rule->is_shadow && keeper->config.saves && hr_cap_epochs_have_begun(&keeper->epochs) &&
           (is_next || (keeper->local.has_changed && !must_finish(keeper)));
}

bool hr_cap_limit_in_force(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_cap_limit *ret_limit)
{
    const struct hr_cap_rules *rules = &keeper->epochs.current.rules;
    bool has_begun = hr_cap_epochs_have_begun(&keeper->epochs);
    const struct hr_cap_rule *rule =
        has_begun && keeper->epochs.current.number != 0 ? hr_cap_rules_find(rules, number) : NULL;
    if (rule == NULL) {
        rules = &keeper->local.rules;
        rule = hr_cap_rules_find(rules, number);
        if (rule == NULL || rule->kind != HR_CAP_LEND || (rule->spreads && !has_begun) || is_moving_shares(keeper)) {
            return false;
        }
    }
    hr_cap_rule_fill(rules, rule, ret_limit);
    return true;
}

/* True if a quota or window grows. If it was lowered before, a region may have spent more than even its new share. */
static bool raises_count(const struct hr_cap_rules *from, const struct hr_cap_rules *to)
{
    for (const struct hr_cap_rule *rule = to->at; rule < to->at + to->count; rule++) {
        const struct hr_cap_rule *before = hr_cap_rules_find(from, rule->number);
        if (before != NULL && rule->kind == HR_CAP_COVER_WINDOWS && rule->total > before->total) {
            return true;
        }
    }
    return false;
}

void hr_cap_epoch_check_counts(struct hr_cap_keeper *keeper)
{
    if (is_moving_shares(keeper) || raises_count(&keeper->epochs.adopted.rules, &keeper->epochs.current.rules)) {
        hr_cap_sweep_begin_check(keeper);
    }
}

static void write_map_entry(struct hr_cap_keeper *keeper)
{
    uint8_t bytes[12];
    struct hr_le_writer writer = hr_le_writer_of(bytes, sizeof(bytes));
    hr_le_write_u32(&writer, keeper->epochs.current.number);
    hr_le_write_u64(&writer, keeper->epochs.current.hash);
    (void)hr_cap_publish(keeper, MAP_ENTRY_EPOCH, &writer);
}

/* Puts an epoch in force in the caps; false if they refuse it. Limits that the adopted epoch lacks get rules to be
 * lowered from. A count that was dormant gets the weights under which it was spent. While the weights change, other new
 * limits get the adopted ones, since a region that has not begun this epoch may be using the limit under those. */
static bool configure(struct hr_cap_keeper *keeper, const struct hr_cap_epoch *epoch)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    const struct hr_cap_rules *rules = &epoch->rules, *before = &epochs->adopted.rules;
    for (uint32_t i = 0; i < rules->count; i++) {
        hr_cap_rule_fill(rules, &rules->at[i], &epochs->limits[i]);
    }
    if (hr_caps_configure(keeper->caps, epoch->number, epochs->limits, rules->count, keeper->now.steady) != HR_OK) {
        return false;
    }
    epochs->has_returning_count = false;
    for (uint32_t i = 0; i < rules->count && !hr_caps_is_adopted(keeper->caps); i++) {
        if (hr_cap_rules_find(before, rules->at[i].number) == NULL &&
            hr_cap_fill_as_dormant(keeper, rules, &rules->at[i], &epochs->limits[i])) {
            hr_caps_assume_before(keeper->caps, &epochs->limits[i]);
            epochs->has_returning_count = true;
        }
    }
    bool is_reweighing = epochs->adopted.number != 0 && !hr_cap_rules_have_same_weights(before, rules);
    for (uint32_t i = 0; i < rules->count && is_reweighing && !hr_defect(NEW_LIMIT_GAINS); i++) {
        hr_cap_rule_fill_under(before, rules->at[i], &epochs->limits[i]);
        hr_caps_assume_before(keeper->caps, &epochs->limits[i]);
    }
    return true;
}

/* Makes `current` the adopted epoch if the caps have found that all regions have lowered to it. */
static void note_adoption(struct hr_cap_keeper *keeper)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    if (!hr_caps_is_adopted(keeper->caps) || epochs->adopted.number == epochs->current.number) {
        return;
    }
    if (epochs->adopted.number != 0 &&
        !hr_cap_rules_have_same_weights(&epochs->adopted.rules, &epochs->current.rules)) {
        hr_cap_bucket_note_reweighed(keeper);
    }
    epochs->adopted = epochs->current;
    keeper->store.adopted.is_unsaved = keeper->config.saves;
    hr_cap_withdraw_lone_weights(keeper);
}

/* Call it once the caps have `current`. They adopt a first epoch at once. */
static void enter_current(struct hr_cap_keeper *keeper)
{
    note_adoption(keeper);
    enter(&keeper->epochs, hr_caps_is_adopted(keeper->caps) ? HR_CAP_PHASE_ADOPTED : HR_CAP_PHASE_LOWERING);
    hr_cap_epoch_check_counts(keeper);
}

void hr_cap_epoch_written(struct hr_cap_keeper *keeper)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    hr_assert(epochs->phase == HR_CAP_PHASE_STORING);
    keeper->store.next = (struct hr_cap_record_state){0};
    note_adoption(keeper); /* `current` may have been adopted during the write */
    if (!hr_caps_is_adopted(keeper->caps)) {
        hr_assert(!is_moving_shares(keeper) || !moves_base_shares(&epochs->current.rules, &epochs->next.rules));
        hr_caps_abandon_epoch(keeper->caps);
        epochs->current = epochs->adopted;
    } else if (keeper->peers.stopped != 0 &&
               !hr_cap_rules_have_same_weights(&epochs->next.rules, &epochs->current.rules)) {
        hr_caps_demote_all(keeper->caps); /* loans of a lost region are written off in the ledger */
    }
    if (configure(keeper, &epochs->next)) {
        epochs->current = epochs->next;
    }
    enter_current(keeper);
}

static void note_removed_quotas(struct hr_cap_keeper *keeper)
{
    const struct hr_cap_rules *before = &keeper->epochs.current.rules;
    for (const struct hr_cap_rule *rule = before->at; rule < before->at + before->count; rule++) {
        if (rule->kind == HR_CAP_COVER_WINDOWS && hr_cap_rules_find(&keeper->local.rules, rule->number) == NULL) {
            hr_cap_note_removed_quota(keeper, rule->number,
                                      rule->has_log && hr_cap_dormant_is_kept(keeper, rule->number));
        }
    }
}

/* An epoch is stored before it is announced: after a crash this node must not use more than it has reported. The first
 * lowers nothing, and requests are waiting for it; it is stored before any of their charges. */
static void begin(struct hr_cap_keeper *keeper, uint32_t number)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    note_removed_quotas(keeper);
    enter(epochs, HR_CAP_PHASE_STORING);
    epochs->next.number = number;
    epochs->next.hash = keeper->local.hash;
    epochs->next.rules = keeper->local.rules;
    keeper->local.has_changed = false;
    keeper->store.next.is_unsaved = true;
    if (!keeper->config.saves || epochs->current.number == 0) {
        hr_cap_epoch_written(keeper);
    }
}

/* Puts the stored epochs in force, adopted and then current. With none stored, begins a first epoch, whose number is
 * the same on all nodes with the same limits. */
static void start(struct hr_cap_keeper *keeper)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    if (epochs->adopted.number == 0) { /* the first epoch is adopted at once */
        epochs->adopted = epochs->current;
    }
    if (epochs->adopted.number == 0) {
        /* The weights of a region with a past must prevail over those that a new region has begun with. */
        begin(keeper, number_after(0, keeper->past.was_lone ? 2 : 1, keeper->local.hash));
        return;
    }
    if (!configure(keeper, &epochs->adopted) || epochs->current.number <= epochs->adopted.number ||
        !configure(keeper, &epochs->current)) {
        epochs->current = epochs->adopted;
    }
    keeper->local.has_changed = epochs->current.hash != keeper->local.hash;
    enter_current(keeper);
}

/* True if this node has loaded a cap that the current epoch lacks or would exceed. */
static bool has_stricter_rule(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_rules *rules = &keeper->local.rules;
    for (const struct hr_cap_rule *rule = rules->at; rule < rules->at + rules->count; rule++) {
        const struct hr_cap_rule *old = hr_cap_rules_find(&keeper->epochs.current.rules, rule->number);
        if (old == NULL || rule->total < old->total || rule->rate < old->rate) {
            return true;
        }
    }
    return false;
}

/* True if all nodes have this node's rules. What a node published before it began the cluster's epoch does not count.
 * So some node must report that epoch. If those that began it are gone, it is enough that all have heard of it, but
 * only where it holds up new weights: a node that returns with that epoch takes any later one for its adoption. */
static bool is_unanimous(const struct hr_cap_keeper *keeper, uint32_t cluster_epoch)
{
    const struct hr_cap_agreement *agreement = &keeper->agreement;
    const bool is_up_to_date = agreement->newest_epoch >= cluster_epoch ||
                               (agreement->all_want_weights && agreement->heard_epoch >= cluster_epoch);
    return agreement->has_same_rules && is_up_to_date && !hr_defect(EPOCH_STUCK);
}

/* True if changed rules need not wait for the adoption of the current epoch: all nodes have them, or they are stricter,
 * or they are the adopted ones again. */
static bool may_abandon(const struct hr_cap_keeper *keeper, uint32_t cluster_epoch)
{
    return is_unanimous(keeper, cluster_epoch) || has_stricter_rule(keeper) ||
           (keeper->local.hash == keeper->epochs.adopted.hash && !hr_defect(EPOCH_STUCK));
}

enum step {
    STEP_WAIT,
    STEP_PUBLISH, /* make the current epoch the cluster's */
    STEP_JOIN,    /* begin the cluster's epoch */
    STEP_PROPOSE, /* begin a later one, with this node's rules */
};

/* `number` and `hash` are those of the cluster's epoch. */
static enum step choose_step(const struct hr_cap_keeper *keeper, uint32_t number, uint64_t hash)
{
    const struct hr_cap_epochs *epochs = &keeper->epochs;
    const struct hr_cap_local *local = &keeper->local;
    hr_assert(epochs->phase == HR_CAP_PHASE_ADOPTED || epochs->phase == HR_CAP_PHASE_LOWERING);
    hr_assert((epochs->phase == HR_CAP_PHASE_ADOPTED) == hr_caps_is_adopted(keeper->caps));
    if (number < epochs->current.number) {
        return STEP_PUBLISH;
    }
    if (epochs->phase == HR_CAP_PHASE_LOWERING && must_finish(keeper)) {
        return STEP_WAIT;
    }
    /* Also while lowering: otherwise the others' reports about the later epoch would count as adoption of this one. */
    if (number > epochs->current.number && hash == local->hash) {
        return STEP_JOIN;
    }
    if (hash != local->hash && is_unanimous(keeper, number)) {
        return STEP_PROPOSE; /* no node has the rules of the cluster's epoch any more */
    }
    if (!local->has_changed || local->hash == epochs->current.hash) {
        return STEP_WAIT;
    }
    return epochs->phase == HR_CAP_PHASE_ADOPTED || may_abandon(keeper, number) ? STEP_PROPOSE : STEP_WAIT;
}

static void propose(struct hr_cap_keeper *keeper, uint32_t cluster_epoch)
{
    bool has_same_weights = hr_cap_rules_have_same_weights(&keeper->epochs.current.rules, &keeper->local.rules);
    uint32_t step = has_same_weights || hr_defect(WEIGHTS_OUTRUN) ? 1 : WEIGHTS_STEP;
    begin(keeper, number_after(cluster_epoch, step, keeper->local.hash));
}

/* Compares this node's epoch and rules with the cluster's epoch, and takes the step that brings them together. */
static void follow(struct hr_cap_keeper *keeper)
{
    uint64_t hash;
    uint32_t number = read_map_entry(keeper, &hash);
    hr_cap_publish_weights(keeper);
    switch (choose_step(keeper, number, hash)) {
    case STEP_WAIT:
        break;
    case STEP_PUBLISH:
        write_map_entry(keeper);
        break;
    case STEP_JOIN:
        begin(keeper, number);
        break;
    case STEP_PROPOSE:
        propose(keeper, number);
        break;
    }
}

static void watch_lowering(struct hr_cap_keeper *keeper)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    if (changes_spreading(&epochs->adopted.rules, &epochs->current.rules)) {
        epochs->spread_at = keeper->now.steady;
    }
    if (hr_caps_is_adopted(keeper->caps)) {
        note_adoption(keeper);
        enter(epochs, HR_CAP_PHASE_ADOPTED);
    }
}

/* A first epoch is in force at once, so a node without one must first learn the cluster's weights, and whether it
 * spreads. A node that has counters to serve does not wait for the weights. */
static bool may_start(const struct hr_cap_keeper *keeper)
{
    uint64_t hash;
    bool knows_weights = read_map_entry(keeper, &hash) != 0 || keeper->past.has_history;
    bool knows_spreading = keeper->local.plain_hash == keeper->local.spread_hash || keeper->peers.contact_at >= 0;
    return (knows_weights && knows_spreading) || keeper->epochs.current.number != 0 ||
           keeper->now.steady - keeper->started_at > LOOK_NS;
}

void hr_cap_epoch_tick(struct hr_cap_keeper *keeper)
{
    struct hr_cap_epochs *epochs = &keeper->epochs;
    if (epochs->phase == HR_CAP_PHASE_UNLOADED) {
        return;
    }
    review_weights(keeper);
    review_spreading(keeper);
    if (epochs->phase == HR_CAP_PHASE_STARTING && may_start(keeper)) {
        start(keeper);
    }
    if (epochs->phase == HR_CAP_PHASE_LOWERING) {
        watch_lowering(keeper);
    }
    if (epochs->phase == HR_CAP_PHASE_ADOPTED || epochs->phase == HR_CAP_PHASE_LOWERING) {
        follow(keeper);
    }
}
