/* Feeds arbitrary bytes to a start that finds them in the store as answers of requests with an id: what it takes, it
 * can write to the store again, and take from there once more, byte for byte. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "node/shard/reply_log.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

#define NOW (INT64_C(1000) * HR_NS_PER_S)
#define BATCH_BYTES (1U << 20)

struct kept {
    struct hr_replies replies;
    struct hr_reply_log log;
    void *memory;
};

static void require(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void open_kept(struct kept *kept)
{
    const struct hr_replies_sizes sizes = {.count_max = 64, .bytes_max = 4 * HR_REPLY_BYTES_MAX};
    struct hr_bump bump = {0};
    hr_replies_init(&kept->replies, &sizes, &bump);
    kept->memory = calloc(1, bump.taken);
    require(kept->memory != NULL);
    bump = (struct hr_bump){.at = kept->memory};
    hr_replies_init(&kept->replies, &sizes, &bump);
    hr_reply_log_init(&kept->log, (struct hr_slice){0, 0});
}

static enum hr_err restore(struct kept *kept, struct hr_span key, struct hr_span payload)
{
    const struct hr_record record = {HR_RECORD_REPLY, key, payload};
    return hr_reply_log_restore(&kept->log, &kept->replies, &record, 0, NOW);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static struct kept first, second;
    static uint8_t memory[BATCH_BYTES];
    const struct hr_store_key key = hr_store_key_of_number(HR_RECORD_REPLY, 7);
    struct hr_store_batch batch;
    struct hr_batch_op op;
    struct hr_record record;
    size_t offset = 0;
    if (bytes > HR_RECORD_PAYLOAD_BYTES_MAX) {
        return 0;
    }
    open_kept(&first);
    open_kept(&second);
    hr_batch_init(&batch, memory, sizeof(memory));
    (void)!restore(&first, hr_store_key_span(&key), (struct hr_span){(const char *)data, bytes});
    first.replies.unsaved = first.replies.by_age.first; /* as if they were new */
    require(hr_reply_log_put(&first.log, &first.replies, &batch, NOW));
    while (hr_batch_next(&batch, &offset, &op)) {
        require(hr_record_decode(op.key, op.value, &record) == HR_OK);
        require(restore(&second, record.key, record.payload) == HR_OK);
    }
    require(second.replies.known_count == first.replies.known_count);
    first.replies.unsaved = first.replies.by_age.first;
    second.replies.unsaved = second.replies.by_age.first;
    while (hr_replies_has_unsaved(&first.replies)) {
        uint32_t partition;
        size_t used = hr_replies_next_unsaved(&first.replies, &partition, first.log.one);
        require(hr_replies_next_unsaved(&second.replies, &partition, second.log.one) == used);
        require(memcmp(first.log.one, second.log.one, used) == 0);
    }
    free(first.memory);
    free(second.memory);
    return 0;
}
