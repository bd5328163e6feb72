/* The log of answers to requests with an id: into batches, and back at the next start. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "node/shard/reply_log.h"
#include "storage/format/reply_segment.h"

#define ANSWERS 2000U
#define BATCH_BYTES (300U << 10)
#define START (INT64_C(1000) * HR_NS_PER_S)

struct kept {
    struct hr_replies replies;
    struct hr_reply_log log;
    void *memory;
};

static void open_kept(struct kept *kept, struct hr_slice slice)
{
    const struct hr_replies_sizes sizes = {.count_max = 2 * ANSWERS, .bytes_max = 4U << 20};
    struct hr_bump bump = {0};
    hr_replies_init(&kept->replies, &sizes, &bump);
    kept->memory = calloc(1, bump.taken);
    assert_non_null(kept->memory);
    bump = (struct hr_bump){.at = kept->memory};
    hr_replies_init(&kept->replies, &sizes, &bump);
    hr_reply_log_init(&kept->log, slice);
}

static struct hr_id128 id_of(uint64_t n)
{
    return (struct hr_id128){n * 0x9e3779b97f4a7c15U, n};
}

/* Long enough that all of them are more than a batch. */
static struct hr_span answer_of(uint32_t n)
{
    static char text[256];
    (void)snprintf(text, sizeof(text), "%0255u", n);
    return (struct hr_span){text, sizeof(text) - 1};
}

static enum hr_reply_state ask(struct kept *kept, uint32_t n, hr_ns now, struct hr_span *ret_reply)
{
    enum hr_reply_state state;
    assert_int_equal(hr_replies_begin(&kept->replies, id_of(n), now, &state, ret_reply), HR_OK);
    return state;
}

/* Those of odd numbers go by no partition. */
static void keep(struct kept *kept, uint32_t n, hr_ns now)
{
    struct hr_span reply;
    assert_int_equal(ask(kept, n, now, &reply), HR_REPLY_NEW);
    hr_replies_finish(&kept->replies, id_of(n), HR_ID_TTL_MS_MAX, answer_of(n), now);
    if (n % 2 == 0) {
        hr_replies_file(&kept->replies, id_of(n), n % HR_PARTITIONS);
    }
}

static bool knows(struct kept *kept, uint32_t n, hr_ns now)
{
    struct hr_span reply;
    if (ask(kept, n, now, &reply) == HR_REPLY_NEW) {
        hr_replies_abandon(&kept->replies, id_of(n));
        return false;
    }
    struct hr_span answer = answer_of(n);
    assert_int_equal(reply.bytes, answer.bytes);
    assert_memory_equal(reply.at, answer.at, reply.bytes);
    return true;
}

/* Another boot, of so many shards, takes a batch in. */
static void restore(struct kept *boots, uint32_t count, const struct hr_store_batch *batch, hr_ns now)
{
    size_t offset = 0;
    struct hr_batch_op op;
    while (hr_batch_next(batch, &offset, &op)) {
        struct hr_record record;
        assert_true(op.is_put);
        assert_int_equal(hr_record_decode(op.key, op.value, &record), HR_OK);
        for (uint32_t i = 0; i < count; i++) {
            assert_int_equal(hr_reply_log_restore(&boots[i].log, &boots[i].replies, &record, 0, now), HR_OK);
        }
    }
}

static void more_than_a_batch_holds_goes_with_the_next_and_is_shared_out_anew(void **state)
{
    (void)state;
    static uint8_t memory[BATCH_BYTES];
    static struct kept first, boots[3];
    struct hr_store_batch batch;
    uint32_t batches = 0;
    open_kept(&first, (struct hr_slice){0, 0});
    for (uint32_t i = 0; i < 3; i++) {
        open_kept(&boots[i], (struct hr_slice){i, 3});
    }
    for (uint32_t n = 0; n < ANSWERS; n++) {
        keep(&first, n, START);
    }
    for (bool has_all = false; !has_all; batches++) {
        hr_batch_init(&batch, memory, sizeof(memory));
        has_all = hr_reply_log_put(&first.log, &first.replies, &batch, START);
        hr_replies_end_save(&first.replies, batches != 1); /* the second fails */
        has_all &= batches != 1;
        if (batches != 1) {
            restore(boots, 3, &batch, START);
        }
    }
    assert_true(batches > 3);
    for (uint32_t n = 0; n < ANSWERS; n++) {
        for (uint32_t i = 0; i < 3; i++) {
            bool is_own = n % 2 != 0 || hr_slice_of(n % HR_PARTITIONS, 3) == i;
            assert_int_equal(knows(&boots[i], n, START), is_own);
        }
    }
    for (uint32_t i = 0; i < 3; i++) {
        assert_false(hr_replies_has_unsaved(&boots[i].replies)); /* it is from there */
        free(boots[i].memory);
    }
    free(first.memory);
}

static void segments_are_small_and_fit_into_one_message_when_expanded(void **state)
{
    (void)state;
    static uint8_t memory[4 * BATCH_BYTES], message[HR_SEGMENT_BYTES_MAX];
    static struct kept kept;
    struct hr_store_batch batch;
    struct hr_batch_op op;
    uint32_t copied = 0;
    open_kept(&kept, (struct hr_slice){0, 0});
    for (uint32_t n = 0; n < ANSWERS; n++) {
        keep(&kept, n, START);
    }
    hr_batch_init(&batch, memory, sizeof(memory));
    assert_true(hr_reply_log_put(&kept.log, &kept.replies, &batch, START));
    assert_in_range(batch.bytes, 1, ANSWERS * answer_of(0).bytes / 4);
    for (size_t offset = 0; hr_batch_next(&batch, &offset, &op);) {
        struct hr_le_writer writer = hr_reply_segment_begin(message, START);
        struct hr_record record;
        struct hr_reply_segment segment;
        struct hr_span bytes;
        uint16_t partition;
        assert_int_equal(hr_record_decode(op.key, op.value, &record), HR_OK);
        assert_int_equal(hr_reply_segment_open(&record, &segment), HR_OK);
        while (hr_reply_segment_next(&segment, &partition, &bytes) == HR_OK) {
            copied += hr_reply_segment_copy(&segment, partition, bytes, &writer);
        }
    }
    assert_int_equal(copied, ANSWERS);
    free(kept.memory);
}

/* The pool holds two seconds of these answers, so the store must not hold their whole minute. */
static void the_segments_of_evicted_answers_are_deleted(void **state)
{
    (void)state;
    static uint8_t memory[BATCH_BYTES];
    static struct kept kept;
    struct hr_store_batch batch;
    open_kept(&kept, (struct hr_slice){0, 0});
    kept.replies.sizes.count_max = 2;
    for (uint32_t n = 0; n < 60; n++) {
        keep(&kept, n, START + n * HR_NS_PER_S);
        hr_batch_init(&batch, memory, sizeof(memory));
        assert_true(hr_reply_log_put(&kept.log, &kept.replies, &batch, START + n * HR_NS_PER_S));
        hr_replies_end_save(&kept.replies, true);
        uint64_t stored = kept.log.next - kept.log.eras[kept.log.oldest].first;
        assert_in_range(stored, n == 0 ? 1 : 2, 7);
    }
    free(kept.memory);
}

/* An hour of an answer each second: the segments in the store, and the eras that remember them, stay few. */
static void what_is_over_is_deleted(void **state)
{
    (void)state;
    static uint8_t memory[BATCH_BYTES];
    static struct kept kept;
    struct hr_store_batch batch;
    uint32_t stored = 0, most = 0;
    open_kept(&kept, (struct hr_slice){1, 4});
    for (uint32_t n = 0; n < 3600; n++) {
        hr_ns now = START + n * HR_NS_PER_S;
        keep(&kept, n, now);
        hr_batch_init(&batch, memory, sizeof(memory));
        assert_true(hr_reply_log_put(&kept.log, &kept.replies, &batch, now));
        hr_replies_end_save(&kept.replies, true);
        assert_int_equal(batch.put_count, 1);
        stored += 2 * batch.put_count - batch.count;
        most = hr_max(most, stored);
        assert_true(kept.log.count < HR_REPLY_ERAS_MAX);
    }
    print_message("%u segments at most\n", most);
    assert_in_range(most, HR_REPLY_KEPT_NS / HR_NS_PER_S, (HR_REPLY_KEPT_NS + 2 * HR_REPLY_ERA_NS) / HR_NS_PER_S);
    free(kept.memory);
}

static struct hr_record record_of(uint64_t number, struct hr_store_key *key)
{
    static uint8_t payload[8];
    *key = hr_store_key_of_number(HR_RECORD_REPLY, number);
    return (struct hr_record){HR_RECORD_REPLY, hr_store_key_span(key), {(const char *)payload, sizeof(payload)}};
}

/* Another shard had come much further in the numbers, which all share: what is between is not there to be deleted. */
static void only_what_was_written_is_deleted(void **state)
{
    (void)state;
    static uint8_t memory[BATCH_BYTES];
    static struct kept kept;
    struct hr_store_batch batch;
    open_kept(&kept, (struct hr_slice){1, 2});
    static const uint64_t numbers[] = {11, 864000};
    for (uint32_t i = 0; i < 2; i++) {
        struct hr_store_key key;
        const struct hr_record record = record_of(numbers[i], &key);
        assert_int_equal(hr_reply_log_restore(&kept.log, &kept.replies, &record, HR_NS_PER_S, START), HR_OK);
    }
    keep(&kept, 0, START);
    for (uint32_t i = 0; i < 2; i++) {
        hr_batch_init(&batch, memory, sizeof(memory));
        assert_true(hr_reply_log_put(&kept.log, &kept.replies, &batch, START + i * 70 * HR_NS_PER_S));
        hr_replies_end_save(&kept.replies, true);
        assert_int_equal(batch.count, i == 0 ? 1 : 2);
        assert_int_equal(batch.put_count, i == 0 ? 1 : 0);
    }
    assert_int_equal(kept.log.count, 0);
    free(kept.memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(more_than_a_batch_holds_goes_with_the_next_and_is_shared_out_anew),
        cmocka_unit_test(segments_are_small_and_fit_into_one_message_when_expanded),
        cmocka_unit_test(what_is_over_is_deleted),
        cmocka_unit_test(the_segments_of_evicted_answers_are_deleted),
        cmocka_unit_test(only_what_was_written_is_deleted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
