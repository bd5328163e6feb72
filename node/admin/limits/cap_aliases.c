#include <string.h>

#include "gossip/message/generation.h"
#include "node/admin/limits/limits.h"
#include "region/global/strict/keeper/cap_rules.h"

#define ENTRY_NAME HR_SPAN(".cap-aliases")
#define EPOCH_NUMBER_BYTES 4

static const struct hr_store_key aliases_key = {8, {HR_RECORD_META, 'a', 'l', 'i', 'a', 's', 'e', 's'}};
static const struct hr_store_key epoch_key = {3, {HR_RECORD_CAP, 'r', 1}}; /* where level 0 keeps its latest rules */

struct stored {
    struct hr_cap_aliases *aliases;
    bool has_aliases; /* else only level 0 has written the store */
    struct hr_cap_rules rules;
};

static struct hr_cap_alias assume(const struct hr_control *control, const struct hr_limit *limit)
{
    return hr_cap_alias_assume(hr_shard_limiter(hr_core_shard(control->cores[0])), limit);
}

/* The store's failures are logged elsewhere. The other members have the table too. */
static void save(struct hr_control *control)
{
    uint8_t payload[HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES], memory[sizeof(payload) + 256];
    struct hr_store_batch batch;
    hr_batch_init(&batch, memory, sizeof(memory));
    if (hr_batch_put(&batch, &aliases_key, hr_cap_alias_encode(&control->aliases, payload)) == HR_OK) {
        enum hr_err err =
            hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch);
        (void)err;
    }
}

/* --- from the store --- */

static enum hr_err visit(void *user, const struct hr_record *record)
{
    struct stored *stored = user;
    struct hr_span payload = record->payload;
    if (hr_span_equal(record->key, hr_store_key_span(&aliases_key))) {
        stored->has_aliases = true;
        (void)hr_cap_alias_merge(stored->aliases, payload);
    } else if (hr_span_equal(record->key, hr_store_key_span(&epoch_key)) && payload.bytes > EPOCH_NUMBER_BYTES) {
        struct hr_span rules = {payload.at + EPOCH_NUMBER_BYTES, payload.bytes - EPOCH_NUMBER_BYTES};
        return hr_cap_rules_decode(rules, &stored->rules);
    }
    return HR_OK;
}

static bool has_zoned_cap(const struct hr_limit_set *set)
{
    for (uint32_t i = 0; i < set->limit_count; i++) {
        if (set->limits[i].scope == HR_SCOPE_GLOBAL && set->limits[i].rule.zone != NULL) {
            return true;
        }
    }
    return false;
}

/* tzdata may have been updated together with the program. A stored quota that no limit accounts for then belongs to
 * this one, if they are the only such pair of their size. 0: there is no such pair. */
static uint32_t infer_number(const struct hr_control *control, const struct hr_cap_rules *rules, uint64_t size)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    bool is_matched[HR_CAP_RULES_MAX] = {false};
    uint32_t limits_left = 0, rules_left = 0, number = 0;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        struct hr_cap_alias alias = assume(control, &set->limits[i]);
        const struct hr_cap_rule *rule = hr_cap_rules_find(rules, alias.to);
        if (rule != NULL) {
            is_matched[rule - rules->at] = true;
        }
        limits_left += rule == NULL && alias.from != alias.to && set->limits[i].rule.capacity == size;
    }
    for (uint32_t i = 0; i < rules->count; i++) {
        if (!is_matched[i] && rules->at[i].decays && rules->at[i].total == size) {
            rules_left++;
            number = rules->at[i].number;
        }
    }
    return limits_left == 1 && rules_left == 1 ? number : 0;
}

static bool adopt_stored(struct hr_control *control, const struct stored *stored, const struct hr_limit *limit)
{
    struct hr_cap_alias alias = assume(control, limit);
    alias.source = HR_CAP_ALIAS_STORED;
    if (alias.from != alias.to && hr_cap_rules_find(&stored->rules, alias.to) == NULL) {
        alias.source = HR_CAP_ALIAS_INFERRED;
        alias.to = stored->has_aliases ? 0 : infer_number(control, &stored->rules, limit->rule.capacity);
    }
    return hr_cap_alias_add(&control->aliases, alias);
}

void hr_cap_aliases_restore(struct hr_control *control)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    struct stored stored = {.aliases = &control->aliases};
    struct hr_store_loaded loaded;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        hr_limiter_set_cap_aliases(hr_shard_limiter(hr_core_shard(control->cores[i])), &control->aliases);
    }
    /* A store that cannot be read fails the restore that follows. */
    if (hr_core_caps(control->cores[0]) == NULL ||
        hr_store_load(control->store, HR_RECORD_META, visit, &stored, &loaded) != HR_OK ||
        (has_zoned_cap(set) && hr_store_load(control->store, HR_RECORD_CAP, visit, &stored, &loaded) != HR_OK)) {
        return;
    }
    bool is_unsaved = !stored.has_aliases;
    for (uint32_t i = 0; i < set->limit_count; i++) {
        is_unsaved |= adopt_stored(control, &stored, &set->limits[i]);
    }
    if (is_unsaved) {
        save(control);
    }
}

/* --- from and to the cluster --- */

/* Changes when a node of this region starts. */
static uint64_t sum_generations(const struct hr_members *members)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (strcmp(members->all[i].region, members->all[members->self].region) == 0) {
            sum += hr_generation_of(members->all[i].incarnation);
        }
    }
    return sum;
}

/* A write is sent to all members at once. A new node gets the table that way before it gets partitions. */
static void publish(struct hr_control *control, struct hr_span shared)
{
    uint8_t bytes[HR_CAP_ALIASES_MAX * HR_CAP_ALIAS_BYTES];
    struct hr_span own = hr_cap_alias_encode(&control->aliases, bytes);
    struct hr_core *core = control->cores[0];
    uint64_t generations = sum_generations(control->cluster->members);
    if (own.bytes > 0 && (!hr_span_equal(own, shared) || generations != control->aliases_generations) &&
        hr_core_write_map_entry(core, ENTRY_NAME, own, hr_core_next_version(core, hr_clock_now(control->clock))) ==
            HR_OK) {
        control->aliases_generations = generations;
    }
}

static bool has_regions(const struct hr_control *control)
{
    return control->cluster != NULL && hr_core_caps(control->cores[0]) != NULL;
}

bool hr_cap_aliases_are_due(const struct hr_control *control)
{
    return has_regions(control) && control->cluster->members->view != control->aliases_view;
}

bool hr_cap_aliases_update(struct hr_control *control)
{
    if (!has_regions(control)) {
        return false;
    }
    struct hr_span shared = HR_SPAN("");
    bool has_changed =
        hr_core_find_map_entry(control->cores[0], ENTRY_NAME, &shared) && hr_cap_alias_merge(&control->aliases, shared);
    if (has_changed) {
        save(control);
    }
    publish(control, shared);
    control->aliases_view = control->cluster->members->view;
    return has_changed;
}
