/* Reading values: every format, in its narrowest and widest bytes; and that no claim is believed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/unpack.h"
#include "tests/unit/rpc/golden.h"

#define BYTES(literal) HR_SPAN(literal)

static const struct {
    struct hr_span bytes;
    struct hr_head head;
} heads[] = {
    {{"\x00", 1}, {HR_KIND_WHOLE, 1, 0, 0}},
    {{"\x7f", 1}, {HR_KIND_WHOLE, 1, 0, 127}},
    {{"\x80", 1}, {HR_KIND_MAP, 1, 0, 0}},
    {{"\x8f", 1}, {HR_KIND_MAP, 1, 15, 0}},
    {{"\x90", 1}, {HR_KIND_ARRAY, 1, 0, 0}},
    {{"\x9f", 1}, {HR_KIND_ARRAY, 1, 15, 0}},
    {{"\xa0", 1}, {HR_KIND_TEXT, 1, 0, 0}},
    {{"\xbf", 1}, {HR_KIND_TEXT, 1, 31, 0}},
    {{"\xc0", 1}, {HR_KIND_NIL, 1, 0, 0}},
    {{"\xc2", 1}, {HR_KIND_BOOL, 1, 0, 0}},
    {{"\xc3", 1}, {HR_KIND_BOOL, 1, 0, 1}},
    {{"\xc4\xff", 2}, {HR_KIND_TEXT, 2, 255, 0}},
    {{"\xc5\x01\x02", 3}, {HR_KIND_TEXT, 3, 0x102, 0}},
    {{"\xc6\x01\x02\x03\x04", 5}, {HR_KIND_TEXT, 5, 0x1020304, 0}},
    {{"\xc7\x03\x2a", 3}, {HR_KIND_EXT, 3, 3, 0}},
    {{"\xc8\x01\x00\x2a", 4}, {HR_KIND_EXT, 4, 256, 0}},
    {{"\xc9\xff\xff\xff\xff\x2a", 6}, {HR_KIND_EXT, 6, UINT32_MAX, 0}},
    {{"\xca\x3f\x80\x00\x00", 5}, {HR_KIND_REAL, 5, 0, 0}},
    {{"\xcb\x3f\xf0\x00\x00\x00\x00\x00\x00", 9}, {HR_KIND_REAL, 9, 0, 0}},
    {{"\xcc\x05", 2}, {HR_KIND_WHOLE, 2, 0, 5}},
    {{"\xcd\xff\xff", 3}, {HR_KIND_WHOLE, 3, 0, 0xffff}},
    {{"\xce\xff\xff\xff\xff", 5}, {HR_KIND_WHOLE, 5, 0, UINT32_MAX}},
    {{"\xcf\xff\xff\xff\xff\xff\xff\xff\xff", 9}, {HR_KIND_WHOLE, 9, 0, UINT64_MAX}},
    {{"\xd0\x7f", 2}, {HR_KIND_WHOLE, 2, 0, 127}},
    {{"\xd0\x80", 2}, {HR_KIND_NEGATIVE, 2, 0, (uint64_t)-128}},
    {{"\xd1\x80\x00", 3}, {HR_KIND_NEGATIVE, 3, 0, (uint64_t)-32768}},
    {{"\xd1\x00\x01", 3}, {HR_KIND_WHOLE, 3, 0, 1}},
    {{"\xd2\xff\xff\xff\xff", 5}, {HR_KIND_NEGATIVE, 5, 0, (uint64_t)-1}},
    {{"\xd3\x80\x00\x00\x00\x00\x00\x00\x00", 9}, {HR_KIND_NEGATIVE, 9, 0, UINT64_C(1) << 63}},
    {{"\xd3\x7f\xff\xff\xff\xff\xff\xff\xff", 9}, {HR_KIND_WHOLE, 9, 0, INT64_MAX}},
    {{"\xd4\x2a", 2}, {HR_KIND_EXT, 2, 1, 0}},
    {{"\xd6\x2a", 2}, {HR_KIND_EXT, 2, 4, 0}},
    {{"\xd8\x2a", 2}, {HR_KIND_EXT, 2, 16, 0}},
    {{"\xd9\x20", 2}, {HR_KIND_TEXT, 2, 32, 0}},
    {{"\xda\x80\x00", 3}, {HR_KIND_TEXT, 3, 0x8000, 0}},
    {{"\xdb\xff\xff\xff\xff", 5}, {HR_KIND_TEXT, 5, UINT32_MAX, 0}},
    {{"\xdc\x00\x10", 3}, {HR_KIND_ARRAY, 3, 16, 0}},
    {{"\xdd\xff\xff\xff\xff", 5}, {HR_KIND_ARRAY, 5, UINT32_MAX, 0}},
    {{"\xde\x00\x10", 3}, {HR_KIND_MAP, 3, 16, 0}},
    {{"\xdf\x7f\xff\xff\xff", 5}, {HR_KIND_MAP, 5, INT32_MAX, 0}},
    {{"\xe0", 1}, {HR_KIND_NEGATIVE, 1, 0, (uint64_t)-32}},
    {{"\xff", 1}, {HR_KIND_NEGATIVE, 1, 0, (uint64_t)-1}},
};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static void every_format_has_its_kind_size_and_value(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(heads); i++) {
        struct hr_head head;
        print_message("row %zu\n", i);
        assert_int_equal(hr_head_read(heads[i].bytes, &head), HR_OK);
        assert_int_equal(head.kind, heads[i].head.kind);
        assert_int_equal(head.bytes, heads[i].head.bytes);
        assert_int_equal(head.length, heads[i].head.length);
        assert_true(head.number == heads[i].head.number);
    }
}

static void a_head_that_is_cut_short_is_truncated(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(heads); i++) {
        for (size_t cut = 0; cut < heads[i].bytes.bytes; cut++) {
            struct hr_span part = span_copy((struct hr_span){heads[i].bytes.at, cut});
            struct hr_head head;
            print_message("row %zu, %zu bytes\n", i, cut);
            assert_int_equal(hr_head_read(part, &head), HR_E_TRUNCATED);
            span_free(part);
        }
    }
}

static void the_one_unused_format_is_corrupt(void **state)
{
    (void)state;
    struct hr_head head;
    struct hr_unpacker in = {BYTES("\x92\x01\xc1")};
    struct hr_span value;
    assert_int_equal(hr_head_read(BYTES("\xc1\x00"), &head), HR_E_CORRUPT);
    assert_int_equal(hr_unpack_skip(&in, &value), HR_E_CORRUPT);
}

/* The same five bytes make msgpack-c 4.0.0 take 512 MiB. Ours takes nothing, and says so at once: there is no
 * allocation to measure, as the layer has no heap (tests/lint/check_purity.sh), so what is left to show is that the
 * claim is refused. */
static void sixteen_million_claimed_elements_cost_nothing(void **state)
{
    (void)state;
    struct hr_span bytes = span_copy(BYTES("\xdd\x00\xff\xff\xff"));
    struct hr_unpacker in = {bytes};
    struct hr_span value;
    struct hr_frame frame;
    uint32_t count = 7;
    assert_int_equal(hr_unpack_array(&in, &count), HR_E_TRUNCATED);
    assert_int_equal(hr_unpack_skip(&in, &value), HR_E_TRUNCATED);
    assert_int_equal(count, 7);
    assert_ptr_equal(in.left.at, bytes.at);
    hr_frame_init(&frame, HR_FRAME_BYTES_MAX);
    assert_int_equal(hr_frame_scan(&frame, bytes), HR_E_RANGE);
    span_free(bytes);
}

static void a_count_is_held_against_the_bytes_that_remain(void **state)
{
    (void)state;
    static const struct {
        struct hr_span bytes;
        enum hr_err array, map, text;
    } rows[] = {
        {{"\x93\x01\x02\x03", 4}, HR_OK, HR_E_INVALID, HR_E_INVALID},
        {{"\x94\x01\x02\x03", 4}, HR_E_TRUNCATED, HR_E_INVALID, HR_E_INVALID},
        {{"\x81\x01\x02", 3}, HR_E_INVALID, HR_OK, HR_E_INVALID},
        {{"\x82\x01\x02\x03", 4}, HR_E_INVALID, HR_E_TRUNCATED, HR_E_INVALID},
        {{"\xdf\xff\xff\xff\xff\x01", 6}, HR_E_INVALID, HR_E_TRUNCATED, HR_E_INVALID},
        {{"\xa2xy", 3}, HR_E_INVALID, HR_E_INVALID, HR_OK},
        {{"\xa3xy", 3}, HR_E_INVALID, HR_E_INVALID, HR_E_TRUNCATED},
        {{"\xdb\xff\xff\xff\xffxy", 7}, HR_E_INVALID, HR_E_INVALID, HR_E_TRUNCATED},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct hr_unpacker array = {rows[i].bytes}, map = {rows[i].bytes}, text = {rows[i].bytes};
        struct hr_span span;
        uint32_t count;
        print_message("row %zu\n", i);
        assert_int_equal(hr_unpack_array(&array, &count), rows[i].array);
        assert_int_equal(hr_unpack_map(&map, &count), rows[i].map);
        assert_int_equal(hr_unpack_text(&text, &span), rows[i].text);
    }
}

static void whole_numbers_are_neither_negative_nor_real(void **state)
{
    (void)state;
    static const struct {
        struct hr_span bytes;
        enum hr_err whole, with_sign;
        int64_t value;
    } rows[] = {
        {{"\x05", 1}, HR_OK, HR_OK, 5},
        {{"\xd3\x00\x00\x00\x00\x00\x00\x00\x05", 9}, HR_OK, HR_OK, 5},
        {{"\xff", 1}, HR_E_INVALID, HR_OK, -1},
        {{"\xd3\x80\x00\x00\x00\x00\x00\x00\x00", 9}, HR_E_INVALID, HR_OK, INT64_MIN},
        {{"\xcf\x80\x00\x00\x00\x00\x00\x00\x00", 9}, HR_OK, HR_E_RANGE, 0},
        {{"\xca\x40\xa0\x00\x00", 5}, HR_E_INVALID, HR_E_INVALID, 0},
        {{"\xcb\x40\x14\x00\x00\x00\x00\x00\x00", 9}, HR_E_INVALID, HR_E_INVALID, 0},
        {{"\xa1\x35", 2}, HR_E_INVALID, HR_E_INVALID, 0},
        {{"\xcd\x01", 2}, HR_E_TRUNCATED, HR_E_TRUNCATED, 0},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        struct hr_unpacker first = {rows[i].bytes}, second = {rows[i].bytes};
        uint64_t whole;
        int64_t with_sign = 0;
        print_message("row %zu\n", i);
        assert_int_equal(hr_unpack_whole(&first, &whole), rows[i].whole);
        assert_int_equal(hr_unpack_signed(&second, &with_sign), rows[i].with_sign);
        assert_true(with_sign == rows[i].value);
        assert_int_equal(second.left.bytes, rows[i].with_sign == HR_OK ? 0 : rows[i].bytes.bytes);
    }
}

/* Numbers at the end of what is there are read in another way than those that more stands behind. */
static void a_number_is_the_same_whatever_stands_behind_it(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT(heads); i++) {
        char more[32];
        struct hr_unpacker alone = {heads[i].bytes}, followed = {{more, sizeof(more)}};
        uint64_t first = 0, second = 1;
        print_message("row %zu\n", i);
        memset(more, 0xff, sizeof(more));
        memcpy(more, heads[i].bytes.at, heads[i].bytes.bytes);
        enum hr_err err = heads[i].head.kind == HR_KIND_WHOLE ? HR_OK : HR_E_INVALID;
        if (err == HR_OK || heads[i].head.length == 0) {
            assert_int_equal(hr_unpack_whole(&alone, &first), err);
        }
        assert_int_equal(hr_unpack_whole(&followed, &second), err);
        assert_true(err != HR_OK || (first == heads[i].head.number && second == first));
        assert_int_equal(sizeof(more) - followed.left.bytes, err == HR_OK ? heads[i].head.bytes : 0);
    }
}

static void skipping_takes_a_value_with_all_that_is_in_it(void **state)
{
    (void)state;
    struct hr_span bytes = BYTES("\x93\x81\xa1k\x92\xc0\xc3\xd5\x07zz\xc4\x02xy\x2a");
    struct hr_unpacker in = {bytes};
    struct hr_span value;
    uint64_t after;
    assert_int_equal(hr_unpack_skip(&in, &value), HR_OK);
    assert_int_equal(value.bytes, bytes.bytes - 1);
    assert_ptr_equal(value.at, bytes.at);
    assert_int_equal(hr_unpack_whole(&in, &after), HR_OK);
    assert_int_equal(after, 42);
    assert_int_equal(hr_unpack_skip(&in, &value), HR_E_TRUNCATED);
}

static void skipping_stops_at_the_seventeenth_level(void **state)
{
    (void)state;
    char bytes[HR_NESTING_MAX + 2];
    struct hr_span value;
    memset(bytes, 0x91, sizeof(bytes));
    bytes[HR_NESTING_MAX] = (char)0xc0;
    struct hr_unpacker in = {{bytes, HR_NESTING_MAX + 1}};
    assert_int_equal(hr_unpack_skip(&in, &value), HR_OK);
    bytes[HR_NESTING_MAX] = (char)0x90;
    in.left = (struct hr_span){bytes, HR_NESTING_MAX + 1};
    assert_int_equal(hr_unpack_skip(&in, &value), HR_E_TOO_MANY);
}

static void pairs_come_in_order_and_end(void **state)
{
    (void)state;
    struct hr_pairs pairs;
    struct hr_pair pair;
    assert_int_equal(hr_pairs_begin(&pairs, BYTES("\x82\xa1m\x91\x01\xc4\x01n\xc0")), HR_OK);
    assert_int_equal(hr_pairs_next(&pairs, &pair), HR_OK);
    assert_true(hr_span_equal(pair.key, HR_SPAN("m")));
    assert_true(hr_span_equal(pair.value, BYTES("\x91\x01")));
    assert_int_equal(hr_pairs_next(&pairs, &pair), HR_OK);
    assert_true(hr_span_equal(pair.key, HR_SPAN("n")));
    assert_true(hr_span_equal(pair.value, BYTES("\xc0")));
    assert_int_equal(hr_pairs_next(&pairs, &pair), HR_E_NOT_FOUND);
    assert_int_equal(hr_pairs_begin(&pairs, BYTES("\x91\x01")), HR_E_INVALID);
    assert_int_equal(hr_pairs_begin(&pairs, BYTES("\x81\x01\x02")), HR_OK);
    assert_int_equal(hr_pairs_next(&pairs, &pair), HR_E_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_format_has_its_kind_size_and_value),
        cmocka_unit_test(a_head_that_is_cut_short_is_truncated),
        cmocka_unit_test(the_one_unused_format_is_corrupt),
        cmocka_unit_test(sixteen_million_claimed_elements_cost_nothing),
        cmocka_unit_test(a_count_is_held_against_the_bytes_that_remain),
        cmocka_unit_test(whole_numbers_are_neither_negative_nor_real),
        cmocka_unit_test(a_number_is_the_same_whatever_stands_behind_it),
        cmocka_unit_test(skipping_takes_a_value_with_all_that_is_in_it),
        cmocka_unit_test(skipping_stops_at_the_seventeenth_level),
        cmocka_unit_test(pairs_come_in_order_and_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
