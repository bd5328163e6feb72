/* A container that counts its entries has the bytes of one whose count was given in advance. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "rpc/msgpack/writer.h"

/* nil, then a map of `count` keys. The first value is an array of `count` numbers. */
static void pack_counted(struct hr_packer *out, uint32_t count)
{
    hr_pack_nil(out);
    hr_pack_map(out, count);
    for (uint32_t i = 0; i < count; i++) {
        hr_pack_text(out, HR_SPAN("k"));
        hr_pack_array(out, i == 0 ? count : 0);
        for (uint32_t item = 0; i == 0 && item < count; item++) {
            hr_pack_whole(out, item);
        }
    }
}

static void pack_counting(struct hr_packer *out, uint32_t count)
{
    hr_pack_nil(out);
    struct hr_map map = hr_map_begin(out);
    for (uint32_t i = 0; i < count; i++) {
        struct hr_array array = hr_array_begin(hr_map_add(&map, "k"));
        for (uint32_t item = 0; i == 0 && item < count; item++) {
            hr_pack_whole(hr_array_add(&array), item);
        }
    }
}

static void headers_are_the_shortest_at_each_size(void **state)
{
    static const uint32_t counts[] = {0, 1, 15, 16, 17, 65535, 65536, 65537};
    static char expected[1 << 19], actual[1 << 19];
    (void)state;
    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        struct hr_packer counted = {.at = expected, .room = sizeof(expected)};
        struct hr_packer counting = {.at = actual, .room = sizeof(actual)};
        pack_counted(&counted, counts[i]);
        pack_counting(&counting, counts[i]);
        assert_true(hr_span_equal(hr_packer_bytes(&counting), hr_packer_bytes(&counted)));
    }
}

static void what_does_not_fit_is_measured_and_not_written(void **state)
{
    char expected[128], actual[128], untouched[128];
    struct hr_packer counted = {.at = expected, .room = sizeof(expected)};
    (void)state;
    pack_counted(&counted, 17);
    memset(untouched, '#', sizeof(untouched));
    for (size_t room = 0; room <= counted.wanted; room++) {
        struct hr_packer out = {.at = room > 0 ? actual : NULL, .room = room};
        memset(actual, '#', sizeof(actual));
        pack_counting(&out, 17);
        assert_int_equal(out.wanted, counted.wanted);
        assert_memory_equal(actual + room, untouched, sizeof(actual) - room);
    }
    assert_memory_equal(actual, expected, counted.wanted);
}

static void each_type_of_value_is_written(void **state)
{
    char bytes[64];
    struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
    struct hr_map map = hr_map_begin(&out);
    (void)state;
    hr_map_add_nil(&map, "n");
    hr_map_add_flag(&map, "o", true);
    hr_map_add_number(&map, "p", UINT64_MAX);
    hr_map_add_text(&map, "q", NULL);
    hr_map_add_text(&map, "r", "");
    hr_map_add_span(&map, "s", HR_SPAN("x"));
    assert_true(
        hr_span_equal(hr_packer_bytes(&out), HR_SPAN("\x86\xa1n\xc0\xa1o\xc3\xa1p\xcf\0\x1f\xff\xff\xff\xff\xff\xff"
                                                     "\xa1q\xc0\xa1r\xa0\xa1s\xa1x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(headers_are_the_shortest_at_each_size),
        cmocka_unit_test(what_does_not_fit_is_measured_and_not_written),
        cmocka_unit_test(each_type_of_value_is_written),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
