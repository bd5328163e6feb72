#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/routing/level_zero.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BYTES(literal)                 \
    {                                  \
        (literal), sizeof(literal) - 1 \
    }

/* Octal escapes end after three digits, so a text can follow its head directly. */
#define ATTRIBUTES "\252attributes"
#define PLAIN ATTRIBUTES "\201\241a\241b"
#define KEY "\243key\241k"

static void a_request_is_rewritten_or_refused(void **state)
{
    (void)state;
    static const struct {
        enum hr_method method;
        struct hr_span sent, rewritten; /* empty: refused */
    } rows[] = {
        {HR_METHOD_CHECK, BYTES("\201" PLAIN), BYTES("\201" PLAIN)},
        {HR_METHOD_CHECK,
         BYTES("\203" ATTRIBUTES "\203\241a\7\241b\300\241C\241c\244cost\312\100\0\0\0\247windows\303"),
         BYTES("\202" ATTRIBUTES "\201\241a\2417\244cost\2")},
        {HR_METHOD_CHECK, BYTES("\201" ATTRIBUTES "\201\241a\300"), BYTES("\201" ATTRIBUTES "\201\241-\240")},
        {HR_METHOD_THROTTLE, BYTES("\204" KEY "\244rate\2452/min\244peek\302\252any_period\303"),
         BYTES("\202" KEY "\244rate\2552 per 60000ms")},
        {HR_METHOD_THROTTLE, BYTES("\202" KEY "\244rate\2451.5/s"),
         BYTES("\203" KEY "\244rate\2543 per 2000ms\245burst\2")},
        {HR_METHOD_REFUND, BYTES("\203" PLAIN "\244cost\1\246age_ms\0"), BYTES("\202" PLAIN "\244cost\1")},
        {HR_METHOD_REFUND, BYTES("\203" PLAIN "\244cost\1\246age_ms\1"), BYTES("")},
        {HR_METHOD_REFUND, BYTES("\203" KEY "\244cost\1\244rate\2431/s"), BYTES("")},
        {HR_METHOD_CHECK, BYTES("\202" PLAIN "\246limits\221\241x"), BYTES("")},
        {HR_METHOD_THROTTLE, BYTES("\203" KEY "\244rate\2431/s\254count_denied\303"), BYTES("")},
        {HR_METHOD_CHARGE, BYTES("\201" PLAIN), BYTES("")},
        {HR_METHOD_RESET, BYTES("\201" KEY), BYTES("")},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        static struct hr_params params;
        char bytes[128];
        struct hr_fault fault;
        struct hr_packer out = {.at = bytes, .room = sizeof(bytes)};
        print_message("row %zu\n", i);
        assert_true(hr_params_decode(rows[i].method, rows[i].sent, &params, &fault));
        assert_int_equal(hr_level_zero_rewrite(rows[i].method, rows[i].sent, &params, &out),
                         rows[i].rewritten.bytes > 0);
        assert_true(hr_span_equal(hr_packer_bytes(&out), rows[i].rewritten));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_request_is_rewritten_or_refused)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
