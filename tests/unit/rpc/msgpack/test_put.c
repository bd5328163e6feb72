/* The writers without checks write the bytes that msgpack-c does, and stay within the room that they ask for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "rpc/msgpack/pack_msgpack.h"
#include "rpc/msgpack/put.h"

static void assert_same(const struct hr_packer *expected, const char *from, const char *to)
{
    assert_int_equal(to - from, expected->wanted);
    assert_memory_equal(from, expected->at, expected->wanted);
}

static void compare_integer(uint64_t bits)
{
    char bytes[HR_PUT_INTEGER_BYTES], packed[HR_PUT_INTEGER_BYTES];
    struct hr_packer packer = {.at = packed, .room = sizeof(packed)};
    hr_pack_whole(&packer, bits);
    assert_same(&packer, bytes, hr_put_whole(bytes, bits));
    packer.wanted = 0;
    hr_pack_signed(&packer, (int64_t)bits);
    assert_same(&packer, bytes, hr_put_signed(bytes, (int64_t)bits));
}

static void integers_around_each_power_of_two_are_written_as_the_library_does(void **state)
{
    (void)state;
    for (unsigned bit = 0; bit < 64; bit++) {
        for (uint64_t step = 0; step < 3; step++) {
            uint64_t value = (UINT64_C(1) << bit) - 1 + step;
            compare_integer(value);
            compare_integer(0 - value);
        }
    }
}

static void texts_of_each_length_are_written_as_the_library_does(void **state)
{
    (void)state;
    char text[UINT8_MAX], bytes[UINT8_MAX + 2], packed[UINT8_MAX + 2];
    memset(text, 'x', sizeof(text));
    for (size_t length = 0; length <= sizeof(text); length++) {
        struct hr_packer packer = {.at = packed, .room = sizeof(packed)};
        hr_pack_text(&packer, (struct hr_span){text, length});
        assert_same(&packer, bytes, hr_put_text(bytes, (struct hr_span){text, length}));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_around_each_power_of_two_are_written_as_the_library_does),
        cmocka_unit_test(texts_of_each_length_are_written_as_the_library_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
