#include "node/admin/lists/live_store.h"

#include "limiter/signal/live_codec.h"

#define BATCH_BYTES (1U << 20)
#define SEGMENT_BYTES (HR_LIST_SEGMENT_EDITS_MAX * HR_LIST_EDIT_BYTES)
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

/* --- lists --- */

static enum hr_err put_segment(const struct hr_list_edits *edits, uint32_t number, struct hr_store_batch *batch)
{
    uint8_t payload[SEGMENT_BYTES];
    struct hr_le_writer out = hr_le_writer_of(payload, sizeof(payload));
    const struct hr_store_key key = hr_store_key_of_number(HR_RECORD_LIST, number);
    for (uint32_t i = 0; i < edits->segments[number].count; i++) {
        hr_list_edit_write(&out, &hr_list_edits_of(edits, number)[i]);
    }
    return out.used == 0 ? hr_batch_delete(batch, &key)
                         : hr_batch_put(batch, &key, (struct hr_span){(const char *)payload, out.used});
}

/* As many as fit. */
static void put_unsaved(struct hr_list_edits *edits, struct hr_store_batch *batch)
{
    for (uint32_t i = 0; edits->has_unsaved && i < HR_LIST_SEGMENTS; i++) {
        if (edits->segments[i].is_unsaved && put_segment(edits, i, batch) != HR_OK) {
            return;
        }
        edits->segments[i].is_unsaved = false;
    }
    edits->has_unsaved = false;
}

/* After a failure. The record of a segment that has become empty may stay: its edits are over. */
static void save_all_again(struct hr_control *control)
{
    struct hr_list_edits *edits = hr_core_live(control->cores[0])->lists;
    for (uint32_t i = 0; edits->count > 0 && i < HR_LIST_SEGMENTS; i++) {
        edits->segments[i].is_unsaved |= edits->segments[i].count > 0;
    }
    edits->has_unsaved |= edits->count > 0;
    control->live.saved_signals = 0;
}

enum hr_err hr_live_store_save_lists(struct hr_control *control)
{
    struct hr_list_edits *edits = hr_core_live(control->cores[0])->lists;
    enum hr_err err = HR_OK;
    while (control->store != NULL && edits->has_unsaved && err == HR_OK) {
        struct hr_store_batch batch = empty_batch();
        put_unsaved(edits, &batch);
        err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch);
    }
    if (err != HR_OK) {
        save_all_again(control);
    }
    return err;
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
    bool is_sound = true;
    if (record->kind == HR_RECORD_LIST) {
        struct hr_list_edits *edits = hr_core_live(control->cores[0])->lists;
        uint64_t number = 0;
        uint32_t before = edits->count;
        if (hr_store_key_number(record->key, HR_RECORD_LIST, &number) != HR_OK || number >= HR_LIST_SEGMENTS) {
            return HR_E_CORRUPT;
        }
        is_sound = hr_list_edits_read(edits, record->payload, now.wall);
        bool has_dropped = edits->count - before != record->payload.bytes / HR_LIST_EDIT_BYTES;
        edits->segments[number].is_unsaved = has_dropped;
        edits->has_unsaved |= has_dropped;
    }
    for (uint32_t i = 0; record->kind == HR_RECORD_SIGNAL && i < control->worker_count; i++) {
        is_sound = restore_signals(control->cores[i], record->payload, now);
    }
    return is_sound ? HR_OK : HR_E_CORRUPT;
}

/* Has any commit failed since this was last asked? It may have been one of these. */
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
    if ((live->signals.count == 0 && live->lists->count == 0 && !live->lists->has_unsaved) || control->store == NULL ||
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
    put_unsaved(live->lists, &batch);
    if (batch.count == 0) {
        return;
    }
    control->live.save_at = now.steady + PAUSE_NS;
    if (hr_store_commit(control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch) != HR_OK) {
        save_all_again(control);
    }
}
