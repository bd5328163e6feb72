#include "gossip/message/generation.h"

#include "base/le.h"
#include "base/minmax.h"
#include "node/daemon/store/store.h"
#include "storage/format/record.h"

/* A generation that is further ahead means that the clock has gone back. */
#define WAIT_NS_MAX (2 * HR_NS_PER_S)

static struct hr_store_key own_key(void)
{
    return (struct hr_store_key){.bytes = 5, .at = {HR_RECORD_META, 'l', 'i', 'f', 'e'}};
}

static enum hr_err visit(void *user, const struct hr_record *record)
{
    uint64_t *last = user;
    struct hr_store_key key = own_key();
    if (!hr_span_equal(record->key, hr_store_key_span(&key))) {
        return HR_OK;
    }
    struct hr_le_reader reader = hr_le_reader_of(record->payload);
    uint64_t boot = hr_le_read_uint(&reader, 8);
    if (!hr_le_is_at_end(&reader) || boot > HR_GENERATION_MAX) {
        return HR_E_CORRUPT;
    }
    *last = boot;
    return HR_OK;
}

enum hr_err hr_generation_read(struct hr_store *store, struct hr_wall now, uint64_t *ret_boot, hr_ns *ret_wait_ns)
{
    struct hr_store_loaded loaded;
    uint64_t last = 0, seconds = (uint64_t)(hr_clamp_time(now.ns) / HR_NS_PER_S);
    enum hr_err err = hr_store_load(store, HR_RECORD_META, visit, &last, &loaded);
    if (err != HR_OK) {
        return err;
    }
    uint64_t boot = last == 0 ? seconds + 1 : hr_max(seconds, last + 1);
    hr_ns ahead_ns = (hr_ns)boot * HR_NS_PER_S - hr_clamp_time(now.ns);
    *ret_wait_ns = ahead_ns > 0 && ahead_ns <= WAIT_NS_MAX ? ahead_ns : 0;
    *ret_boot = boot < HR_GENERATION_MAX ? boot : HR_GENERATION_MAX;
    return HR_OK;
}

enum hr_err hr_generation_put(uint64_t boot, struct hr_store_batch *batch)
{
    uint8_t payload[8];
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    hr_le_write_uint(&writer, boot, 8);
    struct hr_store_key key = own_key();
    return hr_batch_put(batch, &key, (struct hr_span){(const char *)payload, writer.used});
}
