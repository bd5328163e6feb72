#include "limiter/signal/live_codec.h"
#include "node/admin/admin.h"
#include "node/admin/lists/lists.h"

#define BATCH_BYTES (1U << 20)
#define SIGNALS_BYTES (8 + HR_SIGNALS_MAX * HR_SIGNAL_CHANGE_BYTES)

/* Between two commits that nobody waits for. */
#define PAUSE_NS (100 * HR_NS_PER_MS)
#define PAUSE_AFTER_FAILURE_NS HR_NS_PER_S

static struct hr_store_batch empty_batch(void)
{
    static uint8_t memory[BATCH_BYTES];
    struct hr_store_batch batch;
    hr_batch_init(&batch, memory, sizeof(memory));
    return batch;
}

/* --- tables --- */

static const enum hr_record_kind table_kinds[] = {HR_RECORD_LIST, HR_RECORD_OVERRIDE};
#define TABLES (sizeof(table_kinds) / sizeof(table_kinds[0]))

static struct hr_live_table *table_of(const struct hr_control *control, enum hr_record_kind kind)
{
    struct hr_core *first = control->cores[0];
    return kind == HR_RECORD_LIST ? &hr_core_live(first)->lists->table : &hr_core_overrides(first)->table;
}

/* Valid until the next call. */
static struct hr_span encode_segment(struct hr_live_table *table, uint32_t number)
{
    static uint8_t payload[HR_LIVE_SEGMENT_BYTES_MAX];
    struct hr_le_writer out = hr_le_writer_of(payload, sizeof(payload));
    table->ops->write(table, number, false, &out);
    return (struct hr_span){(const char *)payload, out.used};
}

/* As many segments as fit. The next batch continues at *next, so that steady changes starve no segment. */
static void put_table(struct hr_live_table *table, enum hr_record_kind kind, uint32_t *next,
                      struct hr_store_batch *batch)
{
    for (uint32_t step = 0; table->has_unsaved && step < HR_LIVE_SEGMENTS; step++) {
        const uint32_t i = (*next + step) % HR_LIVE_SEGMENTS;
        if (!table->segments[i].is_unsaved) {
            continue;
        }
        const struct hr_store_key key = hr_store_key_of_number(kind, i);
        const struct hr_span payload = encode_segment(table, i);
        if ((payload.bytes == 0 ? hr_batch_delete(batch, &key) : hr_batch_put(batch, &key, payload)) != HR_OK) {
            *next = i;
            return;
        }
        table->segments[i].is_unsaved = false;
    }
    table->has_unsaved = false;
}

static void put_unsaved(struct hr_control *control, struct hr_store_batch *batch)
{
    for (size_t k = 0; k < TABLES; k++) {
        put_table(table_of(control, table_kinds[k]), table_kinds[k], &control->live.next_segments[k], batch);
    }
}

static bool has_unsaved(const struct hr_control *control)
{
    return table_of(control, HR_RECORD_LIST)->has_unsaved || table_of(control, HR_RECORD_OVERRIDE)->has_unsaved;
}

/* After a failure. The record of a segment that has become empty may stay: its entries are over. */
static void save_all_again(struct hr_control *control)
{
    for (size_t k = 0; k < TABLES; k++) {
        struct hr_live_table *table = table_of(control, table_kinds[k]);
        for (uint32_t i = 0; table->count > 0 && i < HR_LIVE_SEGMENTS; i++) {
            table->segments[i].is_unsaved |= table->segments[i].count > 0;
        }
        table->has_unsaved |= table->count > 0;
    }
    control->live.saved_signals = 0;
}

/* Waits until the tables are stored. After an error, a later turn tries again. */
static enum hr_err save_and_wait(struct hr_control *control)
{
    enum hr_err err = HR_OK;
    while (control->store != NULL && has_unsaved(control) && err == HR_OK) {
        struct hr_store_batch batch = empty_batch();
        put_unsaved(control, &batch);
        err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch);
    }
    if (err != HR_OK) {
        save_all_again(control);
    }
    return err;
}

bool hr_live_store_confirm(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    bool is_saved = save_and_wait(control) == HR_OK;
    if (!is_saved) {
        hr_pack_failure(out, msgid, HR_CODE_UNAVAILABLE,
                        "the change applies, but this node cannot write it to its store; send it again");
    }
    return is_saved;
}

/* The segment is written again only if some of its entries have expired. */
static bool restore_segment(struct hr_control *control, const struct hr_record *record, struct hr_wall now)
{
    struct hr_live_table *table = table_of(control, record->kind);
    uint64_t number = 0;
    if (hr_store_key_number(record->key, record->kind, &number) != HR_OK || number >= HR_LIVE_SEGMENTS) {
        return false;
    }
    bool is_sound = table->ops->read(table, record->payload, now);
    table->segments[number].is_unsaved = encode_segment(table, (uint32_t)number).bytes != record->payload.bytes;
    table->has_unsaved |= table->segments[number].is_unsaved;
    hr_core_note_overrides(control->cores[0]);
    return is_sound;
}

/* --- signals --- */

/* Differs after each change; 0 while there was none. */
static uint64_t versions_of(const struct hr_signal_states *signals)
{
    uint64_t hash = 0;
    for (uint32_t i = 0; i < signals->count; i++) {
        const struct hr_signal_state *state = &signals->all[i];
        hash += state->change.version == 0 ? 0 : hr_plain_hash(&state->change, sizeof(state->change), state->id);
    }
    return hash;
}

static enum hr_err put_signals(const struct hr_signal_states *signals, struct hr_now now, struct hr_store_batch *batch)
{
    uint8_t payload[SIGNALS_BYTES];
    struct hr_le_writer out = hr_le_writer_of(payload, sizeof(payload));
    const struct hr_store_key key = hr_store_key_of_number(HR_RECORD_SIGNAL, 0);
    hr_le_write_i64(&out, now.wall.ns);
    for (uint32_t i = 0; i < signals->count; i++) {
        hr_signal_change_write(&out, &signals->all[i], now.steady);
    }
    return hr_batch_put(batch, &key, (struct hr_span){(const char *)payload, out.used});
}

static bool restore_signals(struct hr_core *core, struct hr_span payload, struct hr_now now)
{
    struct hr_le_reader in = hr_le_reader_of(payload);
    hr_ns elapsed = hr_clamp_time(hr_clamp_time(now.wall.ns) - hr_clamp_time(hr_le_read_i64(&in)));
    while (!in.failed && !hr_le_is_at_end(&in)) {
        uint64_t version;
        (void)hr_signal_change_read(&hr_core_live(core)->signals, &in, hr_clamp_time(now.steady - elapsed), &version);
    }
    return !in.failed;
}

/* --- both --- */

enum hr_err hr_live_store_restore(struct hr_control *control, const struct hr_record *record, struct hr_now now)
{
    bool is_sound = record->kind == HR_RECORD_SIGNAL ||
                    restore_segment(control, record, hr_core_expiry_time(control->cores[0], now));
    for (uint32_t i = 0; record->kind == HR_RECORD_SIGNAL && i < control->worker_count; i++) {
        is_sound = restore_signals(control->cores[i], record->payload, now);
    }
    return is_sound ? HR_OK : HR_E_CORRUPT;
}

/* True if any commit has failed since the last call. That commit may have held the live tables. */
static bool has_store_failed(struct hr_control *control)
{
    uv_mutex_lock(&control->watch->mutex);
    uint64_t failures = control->watch->failures;
    uv_mutex_unlock(&control->watch->mutex);
    bool has = failures != control->live.store_failures;
    control->live.store_failures = failures;
    return has;
}

void hr_live_store_turn(struct hr_control *control, struct hr_now now)
{
    struct hr_live *live = hr_core_live(control->cores[0]);
    bool is_empty = live->signals.count == 0 && live->lists->table.count == 0 && live->overrides == NULL;
    if ((is_empty && !has_unsaved(control)) || control->store == NULL ||
        (now.steady < control->live.save_at && !control->is_draining)) {
        return;
    }
    if (has_store_failed(control)) {
        save_all_again(control);
        control->live.save_at = now.steady + PAUSE_AFTER_FAILURE_NS;
        return;
    }
    struct hr_store_batch batch = empty_batch();
    uint64_t versions = versions_of(&live->signals);
    if (versions != control->live.saved_signals && put_signals(&live->signals, now, &batch) == HR_OK) {
        control->live.saved_signals = versions;
    }
    put_unsaved(control, &batch);
    if (batch.count == 0) {
        return;
    }
    control->live.save_at = now.steady + PAUSE_NS;
    if (hr_store_commit(control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch) != HR_OK) {
        save_all_again(control);
    }
}
