/* The keeper's records in the store, of the kind HR_RECORD_CAP. */
#include <string.h>

#include "base/assert.h"
#include "base/le.h"
#include "region/global/strict/keeper/cap_keeper_state.h"
#include "region/global/strict/keeper/cap_refusals.h"

/* The key's byte after the kind. Records are read in this order, and each may depend on earlier ones. */
#define KEY_REGIONS 'R' /* unnamed_tags, then the tags of the marks and rules: each count 1, then 4 for a region */
#define KEY_MARKS 'a'
#define KEY_UPTIME 'c'   /* hr_cap_uptime_ns of the last batch */
#define KEY_SINCE 'd'    /* uptime 8, then each partition's logged_since as an offset 8 */
#define KEY_LOST 'e'     /* each partition's awaited names 8; absent if all are 0 */
#define KEY_TIMELINE 'f' /* of the marks 4; absent if it is 0 */
#define KEY_ENTRY 'i'    /* id 16, limit 4, slot 1; receipts have one more byte */
#define KEY_RULES 'r'
#define KEY_REWEIGHED 'w' /* hr_cap_reweighed: the uptime at `at` 8, epoch 4, self 1, rules */
#define ENTRY_KEY_BYTES 23

#define MARK_HALVES 2U
#define MARKS_PER_RECORD (HR_PARTITIONS / MARK_HALVES)
#define MARK_OWN 1U
#define MARK_ORIGIN_PENDING 2U
#define MARK_FLOORS 4U /* slow buckets are logged */
#define MARK_FORMER 8U

/* The marks have the bits of the lost regions and, from this bit on, of the begun ones, which older nodes ignore. */
#define BEGUN_SHIFT 16U
static_assert(HR_REGIONS_MAX <= BEGUN_SHIFT, "both sets of regions fit in one word");

/* Room for an entry's two records, and for the marks and the uptime at the end of the batch. */
#define ENTRY_ROOM_BYTES (2 * HR_CAP_SNAPSHOT_BYTES_MAX + 37 * HR_PARTITIONS + 2048)

/* A stopping node spends at most this long on replacing upper bounds with exact counts. */
#define DRAIN_NS HR_NS_PER_S

/* The delay after a failed batch. */
#define RETRY_NS (50 * HR_NS_PER_MS)

static struct hr_store_key key_of_part(char what, uint8_t part)
{
    return (struct hr_store_key){.bytes = 3, .at = {HR_RECORD_CAP, (uint8_t)what, part}};
}

/* The id is big-endian, so that a partition's records are adjacent and its number is at a fixed offset. */
static struct hr_store_key key_of_entry(const struct hr_cap_entry *entry, bool is_receipts)
{
    struct hr_store_key key = {.bytes = is_receipts ? ENTRY_KEY_BYTES + 1 : ENTRY_KEY_BYTES,
                               .at = {HR_RECORD_CAP, KEY_ENTRY}};
    for (unsigned i = 0; i < 8; i++) {
        key.at[2 + i] = (uint8_t)(entry->id.hi >> (56 - 8 * i));
        key.at[10 + i] = (uint8_t)(entry->id.lo >> (56 - 8 * i));
    }
    for (unsigned i = 0; i < 4; i++) {
        key.at[18 + i] = (uint8_t)(entry->limit >> (24 - 8 * i));
    }
    key.at[22] = entry->slot;
    return key;
}

/* --- writing --- */

static bool put(struct hr_store_batch *batch, const struct hr_store_key *key, const uint8_t *bytes, size_t count)
{
    return hr_batch_put(batch, key, (struct hr_span){(const char *)bytes, count}) == HR_OK;
}

static bool has_room(const struct hr_store_batch *batch)
{
    return batch->count < HR_CAP_BATCH_ENTRIES_MAX && batch->bytes_max - batch->bytes > ENTRY_ROOM_BYTES;
}

static void put_entry(struct hr_cap_keeper *keeper, struct hr_store_batch *batch, struct hr_cap_entry *entry)
{
    struct hr_cap_store *store = &keeper->store;
    hr_assert(has_room(batch));
    struct hr_store_key key = key_of_entry(entry, false);
    (void)put(batch, &key, store->bytes, hr_cap_entry_encode(keeper, entry, store->bytes));
    size_t bytes = hr_cap_entry_encode_receipts(keeper, entry, store->bytes);
    if (bytes > 0) {
        key = key_of_entry(entry, true);
        entry->has_stored_receipts = put(batch, &key, store->bytes, bytes);
    }
    entry->is_local = entry->is_unsaved = false;
    entry->is_stored = entry->is_writing = true;
    store->writing[store->writing_count++] = entry;
}

/* If the batch fails, the records stay until the next start. At worst they overstate the usage. */
static void delete_entry(struct hr_store_batch *batch, struct hr_cap_entry *entry)
{
    const struct hr_store_key key = key_of_entry(entry, false), receipts = key_of_entry(entry, true);
    entry->has_stored_receipts = entry->has_stored_receipts && hr_batch_delete(batch, &receipts) != HR_OK;
    entry->is_stored = hr_batch_delete(batch, &key) != HR_OK;
}

static void put_promoted(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    struct hr_cap_store *store = &keeper->store;
    while (store->may_write && store->write_count < HR_CAP_WRITES_MAX && has_room(batch)) {
        struct hr_caps_write *write = &store->writes[store->write_count];
        store->may_write = hr_caps_next_write(keeper->caps, write);
        if (!store->may_write) {
            return;
        }
        struct hr_cap_entry *entry =
            hr_cap_ledger_put_window(&keeper->ledger, write->id, write->limit, &write->snapshot);
        if (entry == NULL) { /* units that cannot be logged are neither spent nor sent */
            hr_caps_written(keeper->caps, write, false, keeper->now.steady);
            return;
        }
        put_entry(keeper, batch, entry);
        store->write_count++;
    }
}

static void put_queued(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    struct hr_cap_entry *entry;
    while (has_room(batch) && (entry = hr_cap_ledger_next_queued(&keeper->ledger)) != NULL) {
        put_entry(keeper, batch, entry);
    }
}

/* False if the batch is full. */
static bool put_partition(struct hr_cap_keeper *keeper, struct hr_store_batch *batch, uint32_t partition)
{
    struct hr_cap_entry *entry = NULL;
    while ((entry = hr_cap_ledger_next(&keeper->ledger, partition, entry)) != NULL) {
        if (!has_room(batch)) {
            return false;
        }
        if (entry->is_over && entry->is_stored) {
            delete_entry(batch, entry);
        } else if (entry->is_unsaved) {
            put_entry(keeper, batch, entry);
        }
    }
    hr_cap_ledger_reap(&keeper->ledger, partition);
    hr_cap_ledger_set_backlog(&keeper->ledger, partition, false);
    keeper->store.may_be_stored |=
        keeper->partitions.marks[partition].is_storing || keeper->partitions.marks[partition].stored_lost_at_ns != 0;
    return true;
}

static void put_backlog(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    bool is_late = keeper->now.steady - keeper->store.drained_at > DRAIN_NS;
    for (uint32_t i = 0; i < HR_PARTITIONS && keeper->ledger.backlog_count > 0; i++, keeper->store.next_backlog++) {
        uint32_t p = keeper->store.next_backlog % HR_PARTITIONS;
        bool is_wanted =
            keeper->ledger.partitions[p].has_backlog &&
            (!is_late || keeper->partitions.marks[p].is_storing || keeper->partitions.marks[p].stored_lost_at_ns != 0);
        if (is_wanted && !put_partition(keeper, batch, p)) {
            return;
        }
    }
}

/* The mark as it holds for the store once that has the batch. */
static struct hr_cap_mark mark_to_store(const struct hr_cap_keeper *keeper, uint32_t partition)
{
    struct hr_cap_mark mark = keeper->partitions.marks[partition];
    const bool has_backlog = keeper->ledger.partitions[partition].has_backlog;
    const bool lacks_returned = has_backlog && mark.stored_lost_at_ns != 0;
    if (mark.trust == HR_CAP_TRUST_COPY || (has_backlog && mark.is_storing)) {
        mark.trust = HR_CAP_TRUST_NONE;
    }
    if (lacks_returned) {
        mark.lost_at_ns = hr_max(mark.lost_at_ns, mark.stored_lost_at_ns);
        mark.logged_since = INT64_MAX;
    }
    if (lacks_returned || mark.trust == HR_CAP_TRUST_NONE || mark.lost_at_ns == 0) {
        mark.awaited = (struct hr_predecessors){{0}};
    }
    return mark;
}

static size_t encode_marks(const struct hr_cap_keeper *keeper, uint32_t half, uint8_t *out)
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_RECORD_PAYLOAD_BYTES_MAX);
    hr_le_write_u8(&writer, (uint8_t)keeper->past.origin);
    hr_le_write_u32(&writer, keeper->peers.stopped | keeper->peers.begun << BEGUN_SHIFT);
    for (uint32_t p = half * MARKS_PER_RECORD; p < (half + 1) * MARKS_PER_RECORD; p++) {
        const struct hr_cap_mark mark = mark_to_store(keeper, p);
        bool is_own = mark.trust == HR_CAP_TRUST_OWN, is_former = mark.trust == HR_CAP_TRUST_FORMER;
        hr_le_write_u8(&writer,
                       (uint8_t)((is_own ? MARK_OWN | MARK_FLOORS : 0) | (is_former ? MARK_FORMER | MARK_FLOORS : 0) |
                                 (mark.is_origin_pending ? MARK_ORIGIN_PENDING : 0)));
        hr_le_write_u32(&writer, mark.epoch);
        hr_le_write_u64(&writer, mark.log);
        hr_le_write_i64(&writer, mark.lost_at_ns);
    }
    return writer.used;
}

static size_t encode_since(const struct hr_cap_keeper *keeper, uint8_t *out)
{
    struct hr_le_writer writer = hr_le_writer_of(out, HR_RECORD_PAYLOAD_BYTES_MAX);
    hr_le_write_i64(&writer, hr_cap_uptime_ns(keeper));
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_le_write_i64(&writer, hr_cap_offset_of(mark_to_store(keeper, p).logged_since, keeper->now.steady));
    }
    return writer.used;
}

static bool put_awaited(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    const struct hr_store_key key = key_of_part(KEY_LOST, 0);
    struct hr_le_writer writer = hr_le_writer_of(keeper->store.bytes, HR_RECORD_PAYLOAD_BYTES_MAX);
    uint32_t any = 0;
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        const struct hr_cap_mark mark = mark_to_store(keeper, p);
        hr_predecessors_write(&writer, mark.awaited);
        any |= mark.awaited.names[0];
    }
    return any != 0 ? put(batch, &key, keeper->store.bytes, writer.used) : hr_batch_delete(batch, &key) == HR_OK;
}

static bool put_timeline(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    const struct hr_store_key key = key_of_part(KEY_TIMELINE, 0);
    struct hr_le_writer writer = hr_le_writer_of(keeper->store.bytes, 4);
    hr_le_write_u32(&writer, keeper->partitions.timeline);
    return keeper->partitions.timeline != 0 ? put(batch, &key, keeper->store.bytes, writer.used)
                                            : hr_batch_delete(batch, &key) == HR_OK;
}

static size_t encode_regions(const struct hr_cap_keeper *keeper, uint8_t *out)
{
    const struct hr_cap_tags *const lists[] = {&keeper->store.unnamed_tags, &keeper->peers.tags};
    struct hr_le_writer writer = hr_le_writer_of(out, HR_RECORD_PAYLOAD_BYTES_MAX);
    for (size_t i = 0; i < 2; i++) {
        hr_le_write_u8(&writer, (uint8_t)lists[i]->count);
        for (uint32_t k = 0; k < lists[i]->count; k++) {
            hr_le_write_u32(&writer, lists[i]->of[k]);
        }
    }
    return writer.used;
}

static void put_marks(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    struct hr_cap_store *store = &keeper->store;
    struct hr_store_key key = key_of_part(KEY_REGIONS, 0);
    bool is_put = put(batch, &key, store->bytes, encode_regions(keeper, store->bytes));
    key = key_of_part(KEY_SINCE, 0);
    is_put = is_put && put(batch, &key, store->bytes, encode_since(keeper, store->bytes)) && put_awaited(keeper, batch);
    for (uint32_t half = 0; half < MARK_HALVES && is_put; half++) {
        key = key_of_part(KEY_MARKS, (uint8_t)half);
        is_put = put(batch, &key, store->bytes, encode_marks(keeper, half, store->bytes));
    }
    is_put = is_put && put_timeline(keeper, batch);
    hr_assert(is_put); /* has_room has left enough */
    store->marks.is_unsaved = !is_put;
    store->marks.is_writing = is_put;
}

static void put_uptime(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    const struct hr_store_key key = key_of_part(KEY_UPTIME, 0);
    struct hr_le_writer writer = hr_le_writer_of(keeper->store.bytes, 8);
    hr_le_write_i64(&writer, hr_cap_uptime_ns(keeper));
    (void)put(batch, &key, keeper->store.bytes, writer.used); /* with an older uptime, buckets refill a little less */
}

static bool put_epoch(struct hr_cap_keeper *keeper, uint8_t slot, const struct hr_cap_epoch *epoch,
                      struct hr_store_batch *batch)
{
    struct hr_store_key key = key_of_part(KEY_RULES, slot);
    struct hr_le_writer writer = hr_le_writer_of(keeper->store.bytes, 4);
    hr_le_write_u32(&writer, epoch->number);
    size_t bytes = 4 + hr_cap_rules_encode(&epoch->rules, keeper->store.bytes + 4);
    return put(batch, &key, keeper->store.bytes, bytes);
}

static bool put_reweighed(struct hr_cap_keeper *keeper, struct hr_store_batch *batch)
{
    const struct hr_cap_reweighed *reweighed = &keeper->epochs.reweighed;
    struct hr_store_key key = key_of_part(KEY_REWEIGHED, 0);
    struct hr_le_writer writer = hr_le_writer_of(keeper->store.bytes, 13);
    hr_le_write_i64(&writer, hr_cap_uptime_ns(keeper) - (keeper->now.steady - reweighed->at));
    hr_le_write_u32(&writer, reweighed->epoch);
    hr_le_write_u8(&writer, (uint8_t)reweighed->self);
    return put(batch, &key, keeper->store.bytes, 13 + hr_cap_rules_encode(&reweighed->rules, keeper->store.bytes + 13));
}

bool hr_cap_keeper_next_batch(struct hr_cap_keeper *keeper, struct hr_store_batch *batch, struct hr_now now)
{
    const struct hr_cap_epochs *epochs = &keeper->epochs;
    struct hr_cap_store *store = &keeper->store;
    hr_assert(store->writing_count == 0);
    keeper->now = now;
    if (!store->has_started || (now.steady < store->retry_at && store->drained_at == INT64_MAX)) {
        return false;
    }
    if (store->next.is_unsaved && hr_cap_put_removed_quotas(keeper, batch) &&
        put_epoch(keeper, 1, &epochs->next, batch)) {
        store->next.is_unsaved = false;
        store->next.is_writing = true;
    }
    if (store->adopted.is_unsaved && (epochs->reweighed.epoch == 0 || put_reweighed(keeper, batch)) &&
        (epochs->adopted.number == 0 || put_epoch(keeper, 0, &epochs->adopted, batch)) &&
        (epochs->phase == HR_CAP_PHASE_STORING || put_epoch(keeper, 1, &epochs->current, batch))) {
        store->adopted.is_unsaved = false;
        store->adopted.is_writing = true;
    }
    put_promoted(keeper, batch);
    put_queued(keeper, batch);
    put_backlog(keeper, batch);
    /* In the same batch: no record may be deleted while a stored mark says that its partition is complete. */
    if (store->marks.is_unsaved || store->may_be_stored) {
        put_marks(keeper, batch);
    }
    if (batch->count > 0) {
        put_uptime(keeper, batch);
    }
    return batch->count > 0;
}

bool hr_cap_keeper_has_unsaved_marks(const struct hr_cap_keeper *keeper)
{
    hr_cap_lock(keeper);
    bool has = keeper->store.marks.is_unsaved || keeper->store.marks.is_writing;
    for (uint32_t p = 0; p < HR_PARTITIONS && keeper->ledger.backlog_count > 0 && !has; p++) {
        const struct hr_cap_mark *mark = &keeper->partitions.marks[p];
        has = (mark->is_storing || mark->stored_lost_at_ns != 0) && keeper->ledger.partitions[p].has_backlog;
    }
    hr_cap_unlock(keeper);
    return has;
}

static void finish_entry_writes(struct hr_cap_keeper *keeper, bool is_durable)
{
    struct hr_cap_store *store = &keeper->store;
    for (uint32_t i = 0; i < store->writing_count; i++) {
        struct hr_cap_entry *entry = store->writing[i];
        if (!is_durable && entry->limit != 0 && !entry->is_over) {
            hr_cap_ledger_save(&keeper->ledger, entry);
            hr_cap_ledger_set_backlog(&keeper->ledger, hr_partition_of(entry->id), true);
        } else if (entry->is_writing) {
            entry->is_writing = false;
            hr_cap_counter_saved(keeper, entry);
        }
    }
    store->writing_count = 0;
    for (uint32_t p = 0; store->may_be_stored && p < HR_PARTITIONS; p++) {
        struct hr_cap_mark *mark = &keeper->partitions.marks[p];
        if ((mark->is_storing || mark->stored_lost_at_ns != 0) && !keeper->ledger.partitions[p].has_backlog) {
            mark->is_storing = false;
            mark->stored_lost_at_ns = 0;
        }
    }
    store->may_be_stored = false;
}

static void finish_record_write(struct hr_cap_record_state *record, bool is_durable)
{
    record->is_unsaved |= record->is_writing && !is_durable;
    record->is_writing = false;
}

void hr_cap_keeper_persisted(struct hr_cap_keeper *keeper, bool is_durable, struct hr_now now)
{
    struct hr_cap_store *store = &keeper->store;
    keeper->now = now;
    for (uint32_t i = 0; i < store->write_count; i++) {
        hr_caps_written(keeper->caps, &store->writes[i], is_durable, now.steady);
    }
    store->may_write |= store->write_count > 0;
    store->write_count = 0;
    finish_entry_writes(keeper, is_durable);
    if (!is_durable) {
        store->retry_at = now.steady + RETRY_NS;
    } else if (store->next.is_writing) {
        hr_cap_epoch_written(keeper);
    }
    finish_record_write(&store->next, is_durable);
    finish_record_write(&store->adopted, is_durable);
    finish_record_write(&store->marks, is_durable);
}

/* --- restoring --- */

static bool decode_regions(struct hr_le_reader *reader, struct hr_cap_tags lists[2])
{
    for (size_t i = 0; i < 2; i++) {
        lists[i].count = hr_le_read_u8(reader);
        reader->failed |= lists[i].count > HR_REGIONS_MAX;
        for (uint32_t k = 0; k < lists[i].count && !reader->failed; k++) {
            lists[i].of[k] = hr_le_read_u32(reader);
        }
    }
    return hr_le_is_at_end(reader);
}

/* After a change of the regions, the first batch rewrites all records that go by their numbers. */
static enum hr_err restore_regions(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    struct hr_cap_tags lists[2] = {{0}};
    if (!decode_regions(reader, lists)) {
        return HR_E_CORRUPT;
    }
    keeper->store.unnamed_tags = lists[0];
    keeper->store.stored_tags = lists[1];
    return HR_OK;
}

/* Converts rules that were stored for other regions. False if those are unknown, or none with a weight is left. */
static bool renumber_rules(struct hr_cap_keeper *keeper, struct hr_cap_rules *rules)
{
    uint32_t weights[HR_REGIONS_MAX] = {0}, any = 0;
    if (rules->region_count != keeper->store.stored_tags.count ||
        memcmp(&keeper->store.stored_tags, &keeper->peers.tags, sizeof(keeper->peers.tags)) == 0) {
        return false;
    }
    for (uint32_t k = 0; k < keeper->peers.tags.count; k++) {
        uint32_t stored = hr_cap_tags_find(&keeper->store.stored_tags, keeper->peers.tags.of[k]);
        any |= weights[k] = stored < rules->region_count ? rules->weights[stored] : 0;
    }
    rules->names = hr_cap_names_hash(&keeper->config.regions);
    rules->region_count = keeper->peers.tags.count;
    hr_cap_rules_set_weights(rules, weights, true);
    keeper->store.adopted.is_unsaved |= any != 0;
    return any != 0;
}

static enum hr_err restore_marks(struct hr_cap_keeper *keeper, uint32_t half, struct hr_le_reader *reader)
{
    uint8_t origin = hr_le_read_u8(reader);
    uint32_t regions = hr_le_read_u32(reader);
    if (half >= MARK_HALVES || origin > HR_CAP_ORIGIN_OLD) {
        return HR_E_CORRUPT;
    }
    for (uint32_t p = half * MARKS_PER_RECORD; p < (half + 1) * MARKS_PER_RECORD; p++) {
        struct hr_cap_mark *mark = &keeper->partitions.marks[p];
        uint8_t flags = hr_le_read_u8(reader);
        mark->trust = flags & MARK_OWN      ? HR_CAP_TRUST_OWN
                      : flags & MARK_FORMER ? HR_CAP_TRUST_FORMER
                                            : HR_CAP_TRUST_NONE;
        mark->is_origin_pending = (flags & MARK_ORIGIN_PENDING) != 0;
        mark->has_floors = (flags & MARK_FLOORS) != 0;
        mark->logged_since = INT64_MAX;
        mark->epoch = hr_le_read_u32(reader);
        mark->log = hr_le_read_u64(reader);
        mark->lost_at_ns = hr_le_read_i64(reader);
    }
    if (!hr_le_is_at_end(reader)) {
        memset(keeper->partitions.marks, 0, sizeof(keeper->partitions.marks));
        return HR_E_CORRUPT;
    }
    keeper->past.origin = (enum hr_cap_origin)origin;
    for (uint32_t k = 0; k < keeper->peers.tags.count; k++) {
        uint32_t stored = hr_cap_tags_find(&keeper->store.stored_tags, keeper->peers.tags.of[k]);
        if (stored < keeper->store.stored_tags.count) {
            keeper->peers.stopped |= (regions >> stored & 1) << k;
            keeper->peers.begun |= (regions >> (BEGUN_SHIFT + stored) & 1) << k;
        }
    }
    return HR_OK;
}

static enum hr_err restore_epoch(struct hr_cap_keeper *keeper, uint32_t slot, struct hr_span payload)
{
    struct hr_cap_epoch *epoch = slot == 0 ? &keeper->epochs.adopted : &keeper->epochs.current;
    struct hr_le_reader reader = hr_le_reader_of(payload);
    uint32_t number = hr_le_read_u32(&reader);
    struct hr_span rules = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    if (reader.failed || slot > 1 || number == 0 || hr_cap_rules_decode(rules, &epoch->rules) != HR_OK ||
        (epoch->rules.names != hr_cap_names_hash(&keeper->config.regions) && !renumber_rules(keeper, &epoch->rules))) {
        epoch->number = 0;
        keeper->local.has_changed = true;
        return reader.failed || slot > 1 ? HR_E_CORRUPT : HR_OK; /* rules for unknown regions are dropped */
    }
    epoch->number = number;
    epoch->hash = hr_cap_rules_hash(&epoch->rules);
    return HR_OK;
}

/* The uptime is negative if the change was before this store was created. */
static enum hr_err restore_reweighed(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    struct hr_cap_reweighed *reweighed = &keeper->epochs.reweighed;
    int64_t uptime_ns = hr_le_read_i64(reader);
    reweighed->epoch = hr_le_read_u32(reader);
    reweighed->self = hr_le_read_u8(reader);
    struct hr_span rules = hr_le_read_bytes(reader, reader->bytes - reader->used);
    if (reader->failed || uptime_ns < -HR_TIME_NS_MAX / 2 || hr_cap_rules_decode(rules, &reweighed->rules) != HR_OK ||
        reweighed->self >= reweighed->rules.region_count) {
        reweighed->epoch = reweighed->rules.count = 0;
        return HR_E_CORRUPT;
    }
    reweighed->at = hr_cap_instant_of(hr_min(0, uptime_ns - keeper->store.uptime_before_ns), keeper->now.steady);
    return HR_OK;
}

static enum hr_err restore_uptime(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    int64_t uptime_ns = hr_le_read_i64(reader);
    if (!hr_le_is_at_end(reader) || uptime_ns < 0 || uptime_ns > HR_TIME_NS_MAX / 2) {
        return HR_E_CORRUPT;
    }
    keeper->store.uptime_before_ns = uptime_ns;
    return HR_OK;
}

static enum hr_err restore_since(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    if (reader->bytes != sizeof(int64_t) * (1 + HR_PARTITIONS)) {
        return HR_E_CORRUPT;
    }
    hr_ns age = hr_max(0, keeper->store.uptime_before_ns - hr_clamp_time(hr_le_read_i64(reader)));
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        hr_ns since = hr_cap_instant_of(hr_le_read_i64(reader), keeper->now.steady - age);
        keeper->partitions.marks[p].logged_since = keeper->partitions.marks[p].has_floors ? since : INT64_MAX;
    }
    return HR_OK;
}

static enum hr_err restore_awaited(struct hr_cap_keeper *keeper, struct hr_le_reader *reader)
{
    if (reader->bytes != sizeof(struct hr_predecessors) * HR_PARTITIONS) {
        return HR_E_CORRUPT;
    }
    for (uint32_t p = 0; p < HR_PARTITIONS; p++) {
        keeper->partitions.marks[p].awaited = hr_predecessors_read(reader);
    }
    return HR_OK;
}

static enum hr_err restore_entry(struct hr_cap_keeper *keeper, const struct hr_record *record)
{
    if (record->key.bytes < ENTRY_KEY_BYTES) {
        return HR_E_CORRUPT;
    }
    uint32_t partition = (uint32_t)((uint8_t)record->key.at[2] << 4 | (uint8_t)record->key.at[3] >> 4);
    const struct hr_cap_mark *mark = &keeper->partitions.marks[partition];
    struct hr_cap_entry *entry = NULL;
    const struct hr_age age =
        hr_age_measured(keeper->store.uptime_before_ns - hr_cap_message_uptime_ns(record->payload));
    enum hr_err err = hr_cap_entry_apply(keeper, partition, record->payload, age, true, &entry);
    if (err == HR_E_FULL || err == HR_E_CORRUPT) {
        hr_cap_partition_distrust(keeper, partition);
    }
    if (err == HR_OK &&
        (mark->trust == HR_CAP_TRUST_NONE || (entry->slot == HR_CAP_SLOT_BUCKET && !mark->has_floors))) {
        /* receipts that follow will not find the ended entry */
        entry->has_stored_receipts = entry->slot != HR_CAP_SLOT_BUCKET;
        hr_cap_ledger_end(&keeper->ledger, entry);
    }
    return err == HR_E_CORRUPT ? err : HR_OK;
}

enum hr_err hr_cap_keeper_restore(struct hr_cap_keeper *keeper, const struct hr_record *record)
{
    if (record->key.bytes < 3) {
        return HR_E_CORRUPT;
    }
    struct hr_le_reader reader = hr_le_reader_of(record->payload);
    keeper->store.had_caps = true;
    switch (record->key.at[1]) {
    case KEY_REGIONS:
        return restore_regions(keeper, &reader);
    case KEY_MARKS:
        return restore_marks(keeper, (uint8_t)record->key.at[2], &reader);
    case KEY_UPTIME:
        return restore_uptime(keeper, &reader);
    case KEY_SINCE:
        return restore_since(keeper, &reader);
    case KEY_LOST:
        return restore_awaited(keeper, &reader);
    case KEY_TIMELINE:
        keeper->partitions.timeline = hr_le_read_u32(&reader);
        return hr_le_is_at_end(&reader) ? HR_OK : HR_E_CORRUPT;
    case KEY_ENTRY:
        return restore_entry(keeper, record);
    case KEY_RULES:
        return restore_epoch(keeper, (uint8_t)record->key.at[2], record->payload);
    case KEY_REWEIGHED:
        return restore_reweighed(keeper, &reader);
    default:
        return HR_E_CORRUPT;
    }
}

static void read_weighted(struct hr_cap_stored_regions *stored, struct hr_le_reader *reader)
{
    struct hr_cap_rules rules;
    if (hr_le_read_u32(reader) == 0 ||
        hr_cap_rules_decode(hr_le_read_bytes(reader, reader->bytes - reader->used), &rules) != HR_OK ||
        rules.region_count != stored->tags.count) {
        return;
    }
    stored->has_caps |= rules.count > 0;
    for (uint32_t k = 0; k < rules.region_count; k++) {
        stored->weighted |= (uint32_t)(rules.weights[k] > 0) << k;
    }
}

void hr_cap_stored_regions_read(struct hr_cap_stored_regions *stored, const struct hr_record *record)
{
    struct hr_le_reader reader = hr_le_reader_of(record->payload);
    struct hr_cap_tags lists[2] = {{0}};
    if (record->key.bytes < 3) {
        return;
    }
    const char what = record->key.at[1];
    if (what == KEY_REGIONS && decode_regions(&reader, lists)) {
        stored->tags = lists[1];
    } else if (what == KEY_MARKS) {
        (void)hr_le_read_u8(&reader); /* the origin */
        const uint32_t regions = hr_le_read_u32(&reader);
        stored->active = regions >> BEGUN_SHIFT & ~regions;
    } else if (what == KEY_ENTRY) {
        stored->has_caps = true;
    } else if (what == KEY_RULES) {
        read_weighted(stored, &reader);
    }
}

void hr_cap_keeper_note_stored_ownership(struct hr_cap_keeper *keeper)
{
    keeper->store.had_ownership = true;
}

void hr_cap_lone_restore(const struct hr_cap_lone_source *source, const struct hr_record *record, struct hr_now now)
{
    if (record->key.bytes == ENTRY_KEY_BYTES && record->key.at[1] == KEY_ENTRY) {
        hr_cap_lone_apply(source, record->payload, hr_age_measured(0), now); /* only a keeper tracks the uptime */
    }
}
