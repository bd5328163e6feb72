/* The replicated map has an entry `.missing.N` for a quota or fixed window N that has left the limits file. It holds
 * how many such caps there were until then, missing ones included, as 4 bytes. N counts as missing while there are
 * fewer. Otherwise it counts as renamed, so the counts under a misspelt name hold nothing up after a rollback.
 *
 * Restarts can lose the map, so the entry is stored with the epoch that removes N. The record's kind is
 * HR_RECORD_CUSTODY, which earlier releases ignore. Its key is KEY_MISSING 1 and N 4, and it has the entry's version 16
 * and value 4. */
#include "region/global/strict/keeper/cap_refusals.h"

#include "region/global/strict/keeper/cap_keeper_state.h"

#define MAP_ENTRY_MISSING ".missing."
#define KEY_MISSING 'm'
#define KEY_BYTES 6
#define RECORD_BYTES 20
#define NAME_BYTES (sizeof(MAP_ENTRY_MISSING) - 1 + sizeof(uint32_t))

/* --- missing quotas --- */

static struct hr_span name_of(uint32_t number, uint8_t bytes[NAME_BYTES])
{
    struct hr_le_writer writer = hr_le_writer_of(bytes, NAME_BYTES);
    hr_le_write_bytes(&writer, MAP_ENTRY_MISSING, sizeof(MAP_ENTRY_MISSING) - 1);
    hr_le_write_u32(&writer, number);
    return (struct hr_span){(const char *)bytes, writer.used};
}

/* 0 without an entry. */
static uint32_t read_former_count(const struct hr_cap_keeper *keeper, uint32_t number)
{
    uint8_t name[NAME_BYTES];
    struct hr_span value = HR_SPAN("");
    (void)hr_replicated_map_find(keeper->config.replicated_map, name_of(number, name), &value);
    struct hr_le_reader reader = hr_le_reader_of(value);
    return hr_le_read_u32(&reader);
}

static uint32_t count_quotas(const struct hr_cap_rules *rules)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < rules->count; i++) {
        count += rules->at[i].kind == HR_CAP_COVER_WINDOWS;
    }
    return count;
}

/* How many quotas the rules would have with the missing ones of which this node has counts. */
static uint32_t count_with_missing(const struct hr_cap_keeper *keeper, const struct hr_cap_rules *rules)
{
    const struct hr_cap_ledger *ledger = &keeper->ledger;
    uint32_t count = count_quotas(rules);
    for (uint32_t i = 1; i < ledger->budget.account_count; i++) {
        const uint32_t number = ledger->account_limits[i];
        if (ledger->budget.held[HR_POOL_COUNTERS][i] > 0 && hr_cap_rules_find(rules, number) == NULL) {
            count = hr_max(count, read_former_count(keeper, number));
        }
    }
    return count;
}

void hr_cap_note_removed_quota(struct hr_cap_keeper *keeper, uint32_t number, bool keeps_counts)
{
    const struct hr_cap_rules *before = &keeper->epochs.current.rules;
    const bool is_missing = keeps_counts && count_quotas(&keeper->local.rules) < count_quotas(before);
    const uint32_t former = is_missing ? count_with_missing(keeper, before) : 0;
    if (former != read_former_count(keeper, number)) {
        uint8_t name[NAME_BYTES], value[sizeof(former)];
        struct hr_le_writer writer = hr_le_writer_of(value, sizeof(value));
        hr_le_write_u32(&writer, former);
        (void)hr_cap_publish(keeper, name_of(number, name), &writer); /* every other node tries too */
    }
}

static bool put_removed_quota(const struct hr_cap_keeper *keeper, uint32_t number, struct hr_store_batch *batch)
{
    uint8_t name[NAME_BYTES], payload[RECORD_BYTES];
    const struct hr_replicated_entry_version version =
        hr_replicated_map_version(keeper->config.replicated_map, name_of(number, name));
    if (version.time == 0) {
        return true;
    }
    struct hr_store_key key = {.bytes = KEY_BYTES, .at = {HR_RECORD_CUSTODY, KEY_MISSING}};
    struct hr_le_writer writer = hr_le_writer_of(key.at + 2, sizeof(number));
    hr_le_write_u32(&writer, number);

    writer = hr_le_writer_of(payload, sizeof(payload));
    hr_le_write_u64(&writer, version.time);
    hr_le_write_u64(&writer, version.writer);
    hr_le_write_u32(&writer, read_former_count(keeper, number));
    return hr_batch_put(batch, &key, (struct hr_span){(const char *)payload, writer.used}) == HR_OK;
}

bool hr_cap_put_removed_quotas(const struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    const struct hr_cap_rules *before = &keeper->epochs.current.rules;
    for (const struct hr_cap_rule *rule = before->at; rule < before->at + before->count; rule++) {
        if (hr_cap_rules_find(&keeper->epochs.next.rules, rule->number) == NULL &&
            !put_removed_quota(keeper, rule->number, batch)) {
            return false;
        }
    }
    return true;
}

bool hr_cap_is_removed_quota(const struct hr_record *record)
{
    return record->kind == HR_RECORD_CUSTODY && record->key.bytes == KEY_BYTES && record->key.at[1] == KEY_MISSING;
}

enum hr_err hr_cap_restore_removed_quota(struct hr_replicated_map *map, const struct hr_record *record)
{
    if (record->payload.bytes != RECORD_BYTES) {
        return HR_E_CORRUPT;
    }
    uint8_t name[NAME_BYTES];
    struct hr_le_reader key = hr_le_reader_of((struct hr_span){record->key.at + 2, sizeof(uint32_t)});
    struct hr_le_reader reader = hr_le_reader_of(record->payload);
    const uint64_t time = hr_le_read_u64(&reader), writer = hr_le_read_u64(&reader);
    const enum hr_err err =
        hr_replicated_map_restore(map, name_of(hr_le_read_u32(&key), name), hr_le_read_bytes(&reader, sizeof(uint32_t)),
                                  (struct hr_replicated_entry_version){time, writer});
    return err == HR_OK || err == HR_E_FULL ? HR_OK : HR_E_CORRUPT; /* a full map must not prevent the start */
}

static bool lowers_own_share(const struct hr_cap_keeper *keeper, const uint32_t weights[HR_REGIONS_MAX])
{
    const uint32_t *current = keeper->epochs.current.rules.weights, self = keeper->config.regions.self;
    int64_t sum = 0, current_sum = 0;
    for (uint32_t k = 0; k < keeper->config.regions.count; k++) {
        sum += weights[k];
        current_sum += current[k];
    }
    return sum > 0 && hr_mul_div(weights[self], current_sum, sum) < current[self];
}

bool hr_cap_must_hold_weights(const struct hr_cap_keeper *keeper, const uint32_t weights[HR_REGIONS_MAX])
{
    return lowers_own_share(keeper, weights) &&
           count_quotas(&keeper->local.rules) < count_with_missing(keeper, &keeper->local.rules);
}

/* --- regions that the node file lacks --- */

bool hr_cap_stored_region_has_share(const struct hr_cap_stored_regions *stored, uint32_t index)
{
    return stored->has_caps && ((stored->weighted & stored->active) >> index & 1) != 0;
}

void hr_cap_keeper_note_kept_region(struct hr_cap_keeper *keeper, struct hr_span name)
{
    keeper->peers.kept |= UINT32_C(1) << hr_cap_tags_find(&keeper->peers.tags, hr_cap_tag_of(name));
}

struct hr_cap_refusals hr_cap_keeper_refusals(const struct hr_cap_keeper *keeper)
{
    const struct hr_cap_epochs *epochs = &keeper->epochs;
    hr_cap_lock(keeper);
    struct hr_cap_refusals refusals = {.holds_weights = keeper->agreement.holds_weights};
    for (uint32_t k = 0; k < keeper->config.regions.count && !refusals.has_share; k++) {
        if ((keeper->peers.kept >> k & 1) != 0) {
            refusals.kept_region = keeper->config.regions.names[k];
            refusals.has_share = epochs->adopted.rules.weights[k] > 0 || epochs->current.rules.weights[k] > 0;
        }
    }
    hr_cap_unlock(keeper);
    return refusals;
}
