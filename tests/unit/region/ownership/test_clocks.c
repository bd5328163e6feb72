/* What time it is by several clocks, and the bytes in which nodes tell each other theirs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "region/ownership/clocks.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define HOURS(n) ((n) * 3600 * HR_NS_PER_S)

static struct hr_clock_readings readings_of(const int64_t *hours, uint32_t known, uint32_t all)
{
    struct hr_clock_readings readings = {.known = known, .all = all};
    for (uint32_t i = 0; i < known; i++) {
        readings.least_ns[i] = readings.most_ns[i] = HOURS(hours[i]);
    }
    return readings;
}

static void the_time_moves_only_with_a_majority(void **state)
{
    (void)state;
    static const struct {
        int64_t hours[5];
        uint32_t known, all;
        int64_t before, after;
    } cases[] = {
        {{9}, 1, 1, 7, 7},
        {{9}, 1, 3, 7, 7},
        {{7, 9600}, 2, 2, 7, 7},
        {{7, 0}, 2, 2, 7, 7},
        {{9, 8}, 2, 2, 7, 8},
        {{5, 6}, 2, 2, 7, 6},
        {{0, 7}, 2, 3, 7, 7},
        {{7, 9600, 7}, 3, 3, 9600, 7},
        {{9600, 9600, 7}, 3, 3, 7, 9600},
        {{9600, 9600, 7, 7}, 4, 4, 7, 7},
        {{9600, 9600}, 2, 5, 7, 7},
        {{0, 0, 7}, 3, 5, 7, 7},
        {{0, 2, 4, 6, 8}, 5, 5, 7, 4},
    };
    for (uint32_t i = 0; i < COUNT(cases); i++) {
        const struct hr_clock_readings readings = readings_of(cases[i].hours, cases[i].known, cases[i].all);
        int64_t after = hr_clocks_agree(&readings, HOURS(cases[i].before));
        if (after != HOURS(cases[i].after)) {
            fail_msg("case %u: %ld h", i, (long)(after / HOURS(1)));
        }
    }
}

/* The right clocks show 100 to 102, and so does the time at first. */
static void no_half_takes_the_time_out_of_the_range_of_the_others(void **state)
{
    (void)state;
    struct hr_rng rng = {1};
    int64_t time = HOURS(101), hours[9];
    for (uint32_t round = 0; round < 20000; round++) {
        uint32_t all = 1 + (uint32_t)hr_rng_below(&rng, 9), known = 1 + (uint32_t)hr_rng_below(&rng, all);
        for (uint32_t i = 0; i < known; i++) {
            hours[i] = (int64_t)(i < hr_max(all / 2, 1U) ? hr_rng_below(&rng, 200) : 100 + hr_rng_below(&rng, 3));
        }
        const struct hr_clock_readings readings = readings_of(hours, known, all);
        time = hr_clocks_agree(&readings, time);
        assert_in_range(time, HOURS(100), HOURS(102));
    }
}

static void late_messages_do_not_set_the_time_back(void **state)
{
    (void)state;
    struct hr_clock_readings readings = readings_of((int64_t[]){7, 5, 5}, 3, 3);
    readings.most_ns[1] = readings.most_ns[2] = HOURS(8);
    assert_int_equal(hr_clocks_agree(&readings, HOURS(7)), HOURS(7));
}

static void a_message_comes_as_it_was_written_or_not_at_all(void **state)
{
    (void)state;
    for (int has_common = 0; has_common < 2; has_common++) {
        const struct hr_clock_message message = {{HR_TIME_NS_MAX}, has_common, {has_common}};
        uint8_t bytes[HR_CLOCK_MESSAGE_BYTES_MAX + 1] = {0};
        struct hr_clock_message back = {0};
        const size_t length = has_common ? 17 : 9;
        assert_int_equal(hr_clock_message_encode(&message, bytes), length);
        for (size_t count = 0; count <= sizeof(bytes); count++) {
            enum hr_err expected = count == length ? HR_OK : HR_E_CORRUPT;
            assert_int_equal(hr_clock_message_decode((struct hr_span){(const char *)bytes, count}, &back), expected);
        }
        assert_true(back.own.ns == HR_TIME_NS_MAX && back.has_common == has_common && back.common.ns == has_common);
        for (size_t at = 0; at < length; at += 8) { /* the version, and the signs */
            (void)hr_clock_message_encode(&message, bytes);
            bytes[at] = 0xff;
            assert_int_equal(hr_clock_message_decode((struct hr_span){(const char *)bytes, length}, &back),
                             HR_E_CORRUPT);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_time_moves_only_with_a_majority),
        cmocka_unit_test(no_half_takes_the_time_out_of_the_range_of_the_others),
        cmocka_unit_test(late_messages_do_not_set_the_time_back),
        cmocka_unit_test(a_message_comes_as_it_was_written_or_not_at_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
