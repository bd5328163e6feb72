#include "base/le.h"
#include "node/daemon/store/store.h"
#include "storage/format/segment.h"

/* Added to a stored worker count above 1, to mark how partitions map to workers (slice.h). A count without it was
 * written by a version with another mapping. */
#define SIDE_BY_SIDE 0x100U

static uint32_t encode_count(uint32_t workers)
{
    return workers > 1 ? workers + SIDE_BY_SIDE : workers;
}

/* Any value is valid: a count other than the node's causes a relayout. */
static uint32_t decode_count(uint32_t stored)
{
    return stored > SIDE_BY_SIDE ? stored - SIDE_BY_SIDE : stored == 1;
}

static struct hr_store_key own_key(void)
{
    return (struct hr_store_key){.bytes = 7, .at = {HR_RECORD_META, 'l', 'a', 'y', 'o', 'u', 't'}};
}

static enum hr_err visit(void *user, const struct hr_record *record)
{
    uint32_t *workers = user;
    struct hr_store_key key = own_key();
    if (!hr_span_equal(record->key, hr_store_key_span(&key))) {
        return HR_OK;
    }
    struct hr_le_reader reader = hr_le_reader_of(record->payload);
    uint64_t count = hr_le_read_uint(&reader, 4);
    if (!hr_le_is_at_end(&reader)) {
        return HR_E_CORRUPT;
    }
    *workers = decode_count((uint32_t)count);
    return HR_OK;
}

enum hr_err hr_layout_read(struct hr_store *store, uint32_t *ret_workers)
{
    struct hr_store_loaded loaded;
    *ret_workers = 1;
    enum hr_err err = hr_store_load(store, HR_RECORD_META, visit, ret_workers, &loaded);
    if (loaded.bad > 0) {
        *ret_workers = 0; /* the damaged record may have been this one */
    }
    return err;
}

/* --- relayout --- */

void hr_relayout_note(struct hr_relayout *relayout, const struct hr_record *segment)
{
    uint64_t number;
    if (hr_segment_number(segment->key, &number) == HR_OK && number < UINT64_MAX / 2) {
        if (relayout->beyond == 0) {
            relayout->first = number;
        }
        relayout->beyond = number + 1;
    }
}

static enum hr_err commit(struct hr_relayout *relayout, const struct hr_store_batch *batch)
{
    uint64_t ticket = HR_CONTROL_TICKETS | ++*relayout->ticket;
    return hr_store_watch_commit(relayout->watch, relayout->store, ticket, batch);
}

static enum hr_err put_layout(struct hr_relayout *relayout, uint32_t workers)
{
    uint8_t memory[256], payload[4];
    struct hr_store_batch batch;
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    struct hr_store_key key = own_key();
    hr_batch_init(&batch, memory, sizeof(memory));
    hr_le_write_uint(&writer, encode_count(workers), sizeof(payload));
    enum hr_err err = hr_batch_put(&batch, &key, (struct hr_span){(const char *)payload, writer.used});
    return err == HR_OK ? commit(relayout, &batch) : err;
}

/* Bypasses the core, because the standbys do not need these batches. */
static enum hr_err save(struct hr_relayout *relayout, struct hr_shard *shard, struct hr_now now)
{
    const struct hr_store_batch *batch;
    uint64_t ticket;
    enum hr_err err = HR_OK;
    while (err == HR_OK && (batch = hr_shard_next_batch(shard, now, true, &ticket)) != NULL) {
        err = commit(relayout, batch);
        hr_shard_persisted(shard, ticket, err, now);
    }
    return err;
}

static enum hr_err delete_old(struct hr_relayout *relayout)
{
    uint8_t memory[16384];
    struct hr_store_batch batch;
    enum hr_err err = HR_OK;
    hr_batch_init(&batch, memory, sizeof(memory));
    for (uint64_t number = relayout->first; number < relayout->beyond && err == HR_OK; number++) {
        struct hr_store_key key = hr_segment_key(number);
        if (hr_batch_delete(&batch, &key) != HR_OK) { /* the batch is full */
            err = commit(relayout, &batch);
            hr_batch_clear(&batch);
            if (err == HR_OK) {
                err = hr_batch_delete(&batch, &key);
            }
        }
    }
    return err == HR_OK && batch.count > 0 ? commit(relayout, &batch) : err;
}

enum hr_err hr_relayout_save(struct hr_relayout *relayout, struct hr_now now)
{
    enum hr_err err = HR_OK;
    for (uint32_t i = 0; i < relayout->count && err == HR_OK; i++) {
        err = save(relayout, hr_core_shard(relayout->cores[i]), now);
    }
    return err;
}

enum hr_err hr_relayout_run(struct hr_relayout *relayout, struct hr_now now)
{
    enum hr_err err = put_layout(relayout, 0);
    if (err == HR_OK) {
        err = hr_relayout_save(relayout, now);
    }
    if (err == HR_OK) {
        err = delete_old(relayout);
    }
    return err == HR_OK ? put_layout(relayout, relayout->count) : err;
}

/* HR_E_FULL ends the load when the batch is full. */
static enum hr_err visit_to_delete(void *batch, const struct hr_record *record)
{
    return hr_batch_delete_span(batch, record->key);
}

enum hr_err hr_relayout_drop_caps(struct hr_relayout *relayout, struct hr_now now)
{
    uint8_t memory[65536];
    struct hr_store_batch batch;
    struct hr_store_loaded loaded;
    enum hr_err err = hr_relayout_save(relayout, now);
    for (bool has_more = true; has_more && err == HR_OK;) {
        hr_batch_init(&batch, memory, sizeof(memory));
        err = hr_store_load(relayout->store, HR_RECORD_CAP, visit_to_delete, &batch, &loaded);
        has_more = err == HR_E_FULL;
        if ((err == HR_OK || has_more) && batch.count > 0) {
            err = commit(relayout, &batch);
        }
    }
    return err;
}
