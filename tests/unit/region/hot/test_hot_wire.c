#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/hot/hot_wire.h"

static const struct hr_hot_entry grant = {.verb = HR_HOT_GRANT,
                                          .slot = 3,
                                          .block_id = 4,
                                          .stamp = 5,
                                          .spent = 6,
                                          .granted = 7,
                                          .lifetime_ns = 8,
                                          .is_exhausted = true,
                                          .level = {.remaining = 9, .debt = {.hi = 10, .lo = 11}, .reset_ms = 12}};

static size_t encode(const struct hr_hot_entry *entry, uint8_t bytes[HR_HOT_ENTRY_BYTES_MAX])
{
    struct hr_le_writer out = hr_le_writer_of(bytes, HR_HOT_ENTRY_BYTES_MAX);
    hr_hot_put_entry(&out, entry);
    assert_false(out.failed);
    return out.used;
}

static bool decodes(const uint8_t *bytes, size_t count)
{
    struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, count});
    struct hr_hot_entry entry;
    return hr_hot_get_entry(&in, &entry) && hr_le_is_at_end(&in);
}

static void a_grant_keeps_its_layout(void **state)
{
    static const uint8_t expected[74] = {[0] = 5,  [1] = 3,  [5] = 4,  [13] = 5,  [21] = 6,  [29] = 7,
                                         [37] = 8, [41] = 1, [42] = 9, [50] = 10, [58] = 11, [66] = 12};
    uint8_t bytes[HR_HOT_ENTRY_BYTES_MAX];
    (void)state;
    assert_int_equal(encode(&grant, bytes), sizeof(expected));
    assert_memory_equal(bytes, expected, sizeof(expected));
}

static void every_entry_decodes_and_no_prefix_of_it(void **state)
{
    (void)state;
    for (enum hr_hot_verb verb = HR_HOT_OPEN; verb <= HR_HOT_CLOSED; verb++) {
        struct hr_hot_entry entry = grant;
        uint8_t bytes[HR_HOT_ENTRY_BYTES_MAX];
        entry.verb = verb;
        size_t count = encode(&entry, bytes);
        for (size_t prefix = 0; prefix <= count; prefix++) {
            assert_int_equal(decodes(bytes, prefix), prefix == count);
        }
    }
}

static void only_an_open_with_terms_has_the_newer_layout(void **state)
{
    static const uint8_t plain[45] = {1}, with_terms[48] = {0x81, [45] = 2, 31, 1};
    const struct hr_hot_entry entry = {.verb = HR_HOT_OPEN, .terms = {2, 31}, .is_shared = true};
    uint8_t bytes[HR_HOT_ENTRY_BYTES_MAX];
    (void)state;
    assert_int_equal(encode(&(struct hr_hot_entry){.verb = HR_HOT_OPEN}, bytes), sizeof(plain));
    assert_memory_equal(bytes, plain, sizeof(plain));
    assert_int_equal(encode(&entry, bytes), sizeof(with_terms));
    assert_memory_equal(bytes, with_terms, sizeof(with_terms));
    assert_true(decodes(bytes, sizeof(with_terms)));
    bytes[46] = 32;
    assert_false(decodes(bytes, sizeof(with_terms)));
}

static void a_grant_that_boots_too_long_is_refused(void **state)
{
    struct hr_hot_entry entry = grant;
    uint8_t bytes[HR_HOT_ENTRY_BYTES_MAX];
    (void)state;
    entry.lifetime_ns = HR_HOT_LIFETIME_NS + 1;
    assert_false(decodes(bytes, encode(&entry, bytes)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_grant_keeps_its_layout),
        cmocka_unit_test(every_entry_decodes_and_no_prefix_of_it),
        cmocka_unit_test(only_an_open_with_terms_has_the_newer_layout),
        cmocka_unit_test(a_grant_that_boots_too_long_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
