/* What time it is by several clocks, and the bytes in which nodes tell each other theirs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "region/ownership/clocks.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define HOURS(n) ((n)*3600 * HR_NS_PER_S)

static void the_earliest_clock_that_a_majority_is_near_counts(void **state)
{
    (void)state;
    static const struct {
        int64_t hours[5];
        uint32_t known, all;
        int64_t agreed; /* -1: none */
    } cases[] = {
        {{7}, 1, 1, 7},
        {{7}, 1, 2, -1},
        {{7, 9600}, 2, 2, -1},
        {{7, 8}, 2, 2, 7},
        {{8, 7}, 2, 3, 7},
        {{7, 9600, 7}, 3, 3, 7},
        {{9600, 9600, 7}, 3, 3, 9600},
        {{9600, 7, 8, 9}, 4, 4, 8},
        {{9600, 7, 7}, 3, 4, -1},
        {{0, 9600, 7, 8, 7}, 5, 5, 7},
        {{0, 2, 4, 6, 8}, 5, 5, -1},
    };
    for (uint32_t i = 0; i < COUNT(cases); i++) {
        int64_t ahead[5], agreed = HOURS(-1);
        for (uint32_t k = 0; k < 5; k++) {
            ahead[k] = HOURS(cases[i].hours[k]);
        }
        bool is_agreed = hr_clocks_agree(ahead, cases[i].known, cases[i].all, &agreed);
        if (is_agreed != (cases[i].agreed >= 0) || agreed != HOURS(cases[i].agreed)) {
            fail_msg("case %u: %ld h", i, (long)(agreed / HOURS(1)));
        }
    }
}

static void clocks_at_either_end_of_time_are_not_near(void **state)
{
    (void)state;
    assert_false(hr_clocks_are_near(-HR_TIME_NS_MAX, HR_TIME_NS_MAX));
    assert_false(hr_clocks_are_near(HR_TIME_NS_MAX, -HR_TIME_NS_MAX));
    assert_true(hr_clocks_are_near(HR_TIME_NS_MAX, HR_TIME_NS_MAX));
}

static void a_message_comes_as_it_was_written_or_not_at_all(void **state)
{
    (void)state;
    uint8_t bytes[HR_CLOCK_MESSAGE_BYTES + 1] = {0};
    struct hr_wall back = {0};
    hr_clock_message_encode((struct hr_wall){HR_TIME_NS_MAX}, bytes);
    for (size_t count = 0; count <= sizeof(bytes); count++) {
        enum hr_err expected = count == HR_CLOCK_MESSAGE_BYTES ? HR_OK : HR_E_CORRUPT;
        assert_int_equal(hr_clock_message_decode((struct hr_span){(const char *)bytes, count}, &back), expected);
    }
    assert_int_equal(back.ns, HR_TIME_NS_MAX);
    static const size_t bad_at[] = {0, 8}; /* version, and sign */
    for (uint32_t i = 0; i < COUNT(bad_at); i++) {
        hr_clock_message_encode((struct hr_wall){1}, bytes);
        bytes[bad_at[i]] = 0xff;
        struct hr_span body = {(const char *)bytes, HR_CLOCK_MESSAGE_BYTES};
        assert_int_equal(hr_clock_message_decode(body, &back), HR_E_CORRUPT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_earliest_clock_that_a_majority_is_near_counts),
        cmocka_unit_test(clocks_at_either_end_of_time_are_not_near),
        cmocka_unit_test(a_message_comes_as_it_was_written_or_not_at_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
