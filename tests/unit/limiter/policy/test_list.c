/* Lists: the hash table answers as a walk over the entries does. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/policy/fold.h"
#include "limiter/policy/list.h"

#define ENTRIES 60

/* From a small space, so that values often meet entries. */
static struct hr_span random_text(struct hr_rng *rng, bool may_be_network, char buffer[HR_NETWORK_TEXT_BYTES])
{
    static const char *const letters[] = {"a", "A", "b", "é", "É"};
    uint64_t kind = hr_rng_below(rng, 3);
    if (kind == 0) {
        (void)snprintf(buffer, HR_NETWORK_TEXT_BYTES, "%s%s%s", letters[hr_rng_below(rng, 5)],
                       letters[hr_rng_below(rng, 5)], letters[hr_rng_below(rng, 5)]);
        return hr_span_of(buffer);
    }
    struct hr_cidr address = {.family_bytes = kind == 1 ? 4 : 16, .prefix_bits = kind == 1 ? 32 : 128};
    for (size_t i = 0; i < address.family_bytes; i++) {
        address.address[i] = (uint8_t)hr_rng_below(rng, i == 0 ? 16 : i % 4 == 3 ? 2 : 1);
    }
    if (may_be_network && hr_rng_below(rng, 2) == 0) {
        address = hr_cidr_truncate(&address, (unsigned)hr_rng_below(rng, address.prefix_bits));
    }
    return hr_cidr_text(&address, buffer);
}

static void a_lookup_agrees_with_a_walk(void **state)
{
    (void)state;
    struct hr_rng rng = {7};
    unsigned found = 0, asked = 0;
    for (unsigned round = 0; round < 300; round++) {
        char texts[ENTRIES][HR_NETWORK_TEXT_BYTES], value[HR_NETWORK_TEXT_BYTES], folded[HR_NETWORK_TEXT_BYTES];
        struct hr_list_entry entries[ENTRIES];
        struct hr_list_size size = {0};
        struct hr_list list;
        unsigned count = round % ENTRIES;
        for (unsigned i = 0; i < count; i++) {
            assert_int_equal(hr_list_entry_parse(random_text(&rng, true, texts[i]), &entries[i]), HR_OK);
            hr_list_measure(&size, &entries[i]);
        }
        void *memory = calloc(1, hr_list_bytes(&size));
        hr_list_init(&list, HR_SPAN("l"), &size, memory);
        for (unsigned i = 0; i < count; i++) {
            hr_list_add(&list, &entries[i]);
        }
        for (unsigned k = 0; k < 100; k++, asked++) {
            struct hr_span text = random_text(&rng, false, value);
            const struct hr_list_probe probe = hr_list_probe_of(k % 2 ? hr_fold_case(text, folded) : text, k % 2);
            bool is_in = false;
            for (unsigned i = 0; i < count; i++) {
                is_in |= hr_list_entry_matches(&entries[i], &probe);
            }
            assert_int_equal(hr_list_has(&list, &probe, NULL), is_in);
            found += is_in;
        }
        free(memory);
    }
    assert_in_range(found, asked / 10, asked - asked / 10);
}

static void folding_knows_other_alphabets_and_never_grows(void **state)
{
    (void)state;
    static const char *const rows[][2] = {{"Ann@Example.COM", "ann@example.com"},
                                          {"ÉMILE", "émile"},
                                          {"ИВАН", "иван"},
                                          {"ΟΔΟΣ οδος", "οδοσ οδοσ"},
                                          {"Straße", "straße"},
                                          {"Iİı", "iİı"},
                                          {"ȺB", "Ⱥb"},
                                          {"", ""}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char buffer[32];
        if (!hr_span_equal(hr_fold_case(hr_span_of(rows[i][0]), buffer), hr_span_of(rows[i][1]))) {
            fail_msg("%s", rows[i][0]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lookup_agrees_with_a_walk),
        cmocka_unit_test(folding_knows_other_alphabets_and_never_grows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
