#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "chaos/world/contacts.h"

enum { A = 1, B = 2, C = 4, D = 8 };

static void cuts_are_bridged_by_one_third_region_or_divide_the_regions_into_sides(void **state)
{
    static const struct {
        uint32_t regions;
        uint8_t cut[HR_SIM_REGIONS_MAX];
        struct hr_contacts contacts;
    } rows[] = {
        {2, {0}, {.is_complete = true, .sides = {A | B, A | B}}},
        {2, {B}, {.sides = {A, B}}},
        {3, {B, A}, {.has_relay = true, .is_complete = true, .sides = {A | B | C, A | B | C, A | B | C}}},
        {3, {B}, {.has_relay = true, .is_complete = true, .sides = {A | B | C, A | B | C, A | B | C}}},
        {3, {B | C}, {.sides = {A, B | C, B | C}}},
        /* A ring that works one way only. */
        {3, {B, C, A}, {.is_uncertain = true, .sides = {A, B, C}}},
        /* In the chain A - B - C - D, the ends would need two relays. */
        {4, {C | D, D, A, A | B}, {.has_relay = true, .sides = {A, B | C, B | C, D}}},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        const struct hr_contacts contacts = hr_contacts_of(rows[i].regions, rows[i].cut);
        assert_int_equal(contacts.has_relay, rows[i].contacts.has_relay);
        assert_int_equal(contacts.is_complete, rows[i].contacts.is_complete);
        assert_int_equal(contacts.is_uncertain, rows[i].contacts.is_uncertain);
        assert_memory_equal(contacts.sides, rows[i].contacts.sides, sizeof(contacts.sides));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cuts_are_bridged_by_one_third_region_or_divide_the_regions_into_sides),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
