/* Segments of answers: these bytes and no others, and whatever they are cut to, nothing beyond is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "storage/format/reply_segment.h"

/* Saved at 0x0102030405060708, "one" of partition 0x0abc, and "" of none. */
static const char golden[] = "\x08\x07\x06\x05\x04\x03\x02\x01"
                             "\xbc\x0a\x03\x00one"
                             "\xff\xff\x00\x00";
#define GOLDEN_BYTES (sizeof(golden) - 1)

static enum hr_err open_bytes(const char *at, size_t bytes, struct hr_reply_segment *ret_segment)
{
    const struct hr_record record = {HR_RECORD_REPLY, {"", 0}, {at, bytes}};
    return hr_reply_segment_open(&record, ret_segment);
}

static void what_is_written_are_these_bytes(void **state)
{
    (void)state;
    static uint8_t memory[HR_SEGMENT_BYTES_MAX];
    struct hr_le_writer writer = hr_reply_segment_begin(memory, 0x0102030405060708);
    hr_reply_segment_put(&writer, 0x0abc, HR_SPAN("one"));
    hr_reply_segment_put(&writer, HR_REPLY_NO_PARTITION, HR_SPAN(""));
    assert_int_equal(writer.used, GOLDEN_BYTES);
    assert_memory_equal(memory, golden, GOLDEN_BYTES);
}

static void what_was_written_comes_back(void **state)
{
    (void)state;
    struct hr_reply_segment segment;
    uint16_t partition;
    struct hr_span bytes;
    assert_int_equal(open_bytes(golden, GOLDEN_BYTES, &segment), HR_OK);
    assert_int_equal(segment.saved_at, 0x0102030405060708);
    assert_int_equal(hr_reply_segment_next(&segment, &partition, &bytes), HR_OK);
    assert_int_equal(partition, 0x0abc);
    assert_true(hr_span_equal(bytes, HR_SPAN("one")));
    assert_int_equal(hr_reply_segment_next(&segment, &partition, &bytes), HR_OK);
    assert_int_equal(partition, HR_REPLY_NO_PARTITION);
    assert_int_equal(bytes.bytes, 0);
    assert_int_equal(hr_reply_segment_next(&segment, &partition, &bytes), HR_E_NOT_FOUND);
}

static void what_is_cut_short_is_refused_where_it_ends(void **state)
{
    (void)state;
    static const size_t ends[] = {8, 15, 19}; /* nothing is missing there */
    for (size_t cut = 0; cut <= GOLDEN_BYTES; cut++) {
        struct hr_reply_segment segment;
        uint16_t partition;
        struct hr_span bytes;
        char *part = malloc(cut + 1); /* so that a sanitizer sees what is read beyond */
        assert_non_null(part);
        memcpy(part, golden, cut);
        enum hr_err err = open_bytes(part, cut, &segment);
        while (err == HR_OK) {
            err = hr_reply_segment_next(&segment, &partition, &bytes);
        }
        bool is_whole = cut == ends[0] || cut == ends[1] || cut == ends[2];
        assert_int_equal(err, is_whole ? HR_E_NOT_FOUND : HR_E_CORRUPT);
        free(part);
    }
}

static void records_of_other_kinds_and_times_that_cannot_be_are_refused(void **state)
{
    (void)state;
    struct hr_reply_segment segment;
    const struct hr_record lease = {HR_RECORD_LEASE, {"", 0}, {golden, GOLDEN_BYTES}};
    assert_int_equal(hr_reply_segment_open(&lease, &segment), HR_E_CORRUPT);
    assert_int_equal(open_bytes("\xff\xff\xff\xff\xff\xff\xff\xff", 8, &segment), HR_E_CORRUPT);
}

#define FIRST "a long text that both have, 1, and the same end"
#define SECOND "a long text that both have, 234, and the same end"
#define COMPRESSED "\0\0\0\0\0\0\0\0\1\0\x2f\0" FIRST "\2\0\x0c\0Z\0\x1c\x0c\0\003234\x12\x29\0"

static bool second_expands(const char *payload, size_t cut, size_t room)
{
    uint8_t memory[256];
    struct hr_le_writer out = hr_le_writer_of(memory, room);
    struct hr_reply_segment segment;
    uint16_t partition;
    struct hr_span bytes;
    assert_int_equal(open_bytes(payload, sizeof(COMPRESSED) - 1, &segment), HR_OK);
    assert_int_equal(hr_reply_segment_next(&segment, &partition, &bytes), HR_OK);
    assert_int_equal(hr_reply_segment_next(&segment, &partition, &bytes), HR_OK);
    bytes.bytes -= cut;
    bool is_expanded = hr_reply_segment_expand(&segment, bytes, &out);
    assert_true(!is_expanded || hr_span_equal((struct hr_span){(const char *)memory, out.used}, HR_SPAN(SECOND)));
    return is_expanded;
}

static void a_compressed_answer_has_these_bytes_and_refers_only_backwards(void **state)
{
    (void)state;
    static uint8_t memory[HR_SEGMENT_BYTES_MAX];
    char payload[] = COMPRESSED;
    struct hr_reply_index index = {0};
    struct hr_le_writer writer = hr_reply_segment_begin(memory, 0);
    hr_reply_segment_compress(&writer, &index, 1, HR_SPAN(FIRST));
    hr_reply_segment_compress(&writer, &index, 2, HR_SPAN(SECOND));
    assert_int_equal(writer.used, sizeof(payload) - 1);
    assert_memory_equal(memory, payload, writer.used);
    assert_true(second_expands(payload, 0, strlen(SECOND)));
    assert_false(second_expands(payload, 0, strlen(SECOND) - 1));
    assert_false(second_expands(payload, 1, strlen(SECOND)));
    payload[sizeof(payload) - 3]++;
    assert_false(second_expands(payload, 0, strlen(SECOND)));
}

/* One of three texts, with numbers of any width in it. Now and then it is cut, or a number is very long. */
static struct hr_span draw_answer(struct hr_rng *rng, char *text)
{
    struct hr_rng shape = {1 + hr_rng_below(rng, 3)};
    size_t used = 0;
    text[used++] = 0;
    for (int field = 0; field < 4; field++) {
        for (uint64_t left = hr_rng_below(rng, hr_rng_chance(rng, 1, 100) ? 400 : 6); left > 0; left--) {
            text[used++] = (char)hr_rng_next(rng);
        }
        for (int left = 20 + 90 * field; left > 0; left--) {
            text[used++] = (char)hr_rng_next(&shape);
        }
    }
    return (struct hr_span){text, hr_rng_chance(rng, 1, 20) ? hr_rng_below(rng, used) : used};
}

static void mixed_answers_shrink_and_their_copy_is_the_uncompressed_segment(void **state)
{
    (void)state;
    static uint8_t memory[3][HR_SEGMENT_BYTES_MAX];
    struct hr_rng rng = {7};
    for (int round = 0; round < 100; round++) {
        char text[4096];
        struct hr_reply_index index = {0};
        struct hr_le_writer plain = hr_reply_segment_begin(memory[0], 1), small = hr_reply_segment_begin(memory[1], 1),
                            copy = hr_reply_segment_begin(memory[2], 1);
        struct hr_reply_segment segment;
        struct hr_span bytes;
        uint16_t partition = 0;
        for (; hr_reply_segment_has_room(&plain, sizeof(text)); partition++) {
            bytes = draw_answer(&rng, text);
            hr_reply_segment_put(&plain, partition, bytes);
            hr_reply_segment_compress(&small, &index, partition, bytes);
        }
        assert_in_range(small.used, 1, plain.used / 4);
        assert_int_equal(open_bytes((const char *)small.at, small.used, &segment), HR_OK);
        while (hr_reply_segment_next(&segment, &partition, &bytes) == HR_OK) {
            assert_true(hr_reply_segment_copy(&segment, partition, bytes, &copy));
        }
        assert_int_equal(copy.used, plain.used);
        assert_memory_equal(copy.at, plain.at, plain.used);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_are_these_bytes),
        cmocka_unit_test(what_was_written_comes_back),
        cmocka_unit_test(what_is_cut_short_is_refused_where_it_ends),
        cmocka_unit_test(records_of_other_kinds_and_times_that_cannot_be_are_refused),
        cmocka_unit_test(a_compressed_answer_has_these_bytes_and_refers_only_backwards),
        cmocka_unit_test(mixed_answers_shrink_and_their_copy_is_the_uncompressed_segment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
