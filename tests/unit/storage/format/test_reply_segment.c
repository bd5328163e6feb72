/* Segments of answers: these bytes and no others, and whatever they are cut to, nothing beyond is read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_written_are_these_bytes),
        cmocka_unit_test(what_was_written_comes_back),
        cmocka_unit_test(what_is_cut_short_is_refused_where_it_ends),
        cmocka_unit_test(records_of_other_kinds_and_times_that_cannot_be_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
