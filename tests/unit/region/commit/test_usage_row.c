/* A row of `usage` on its way from the counter's owner to the caller. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/commit/adjustment.h"
#include "region/commit/transaction.h"
#include "rpc/api/usage.h"
#include "tests/lib/hex_bytes.h"

/* The answers of an owner of 0.2.0, for `used` 7 and `previous` 30. */
#define OLD_ANSWER(flags)                            \
    "0201000000000000000000000000000000000001" flags \
    "1e0000000000000007000000000000000000000000000000e803000000000000086400000000000000"
#define OLD_EXACT OLD_ANSWER("29")
#define OLD_ESTIMATE OLD_ANSWER("2d")

static const struct hr_limit limit = {.name = {"l", 1}, .rule.capacity = 100, .keep_previous = true};
static struct hr_wire_held held;
static struct hr_decision reading;
static uint8_t bytes[256];

static struct hr_span answer(uint8_t of_used, uint8_t of_previous)
{
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    reading.row_count = 1;
    reading.rows[0] = (struct hr_row){.limit = &limit,
                                      .has_capacity = true,
                                      .capacity = 100,
                                      .used = 7,
                                      .previous = 30,
                                      .reset_after_ms = 1000,
                                      .accuracy = {of_used, of_previous}};
    held = (struct hr_wire_held){.serial = 1};
    hr_adjustment_answer_usage(&reading, &held);
    hr_wire_put_held(&out, &held);
    return (struct hr_span){(const char *)bytes, out.used};
}

static bool has_pair(struct hr_span packed, const char *key, const char *value)
{
    char pair[64];
    struct hr_packer out = {.at = pair, .room = sizeof(pair)};
    hr_pack_text(&out, hr_span_of(key));
    hr_pack_text(&out, hr_span_of(value));
    return memmem(packed.at, packed.bytes, pair, out.wanted) != NULL;
}

static void assert_collected(struct hr_span body, enum hr_accuracy of_used, enum hr_accuracy of_previous)
{
    static struct hr_transaction txn = {.counter_count = 1, .counters = {{.has_row = true, .touch.limit = &limit}}};
    const bool is_estimate = of_used != HR_ACCURACY_EXACT || of_previous != HR_ACCURACY_EXACT;
    assert_int_equal(hr_wire_get_held(body, &held), HR_OK);
    assert_int_equal(held.rows[0].wants_share, is_estimate); /* all that a coordinator of 0.2.0 reads of it */
    txn.counters[0].row = held.rows[0];
    hr_adjustment_collect_usage(&txn, &reading);
    assert_true(reading.rows[0].used == 7 && reading.rows[0].previous == 30 && reading.rows[0].reset_after_ms == 1000);

    char result[256];
    struct hr_packer out = {.at = result, .room = sizeof(result)};
    hr_pack_usage(&out, &reading);
    const struct hr_span packed = hr_packer_bytes(&out);
    assert_int_equal(memmem(packed.at, packed.bytes, "estimate", 8) != NULL, is_estimate);
    assert_int_equal(memmem(packed.at, packed.bytes, "accuracy", 8) != NULL, is_estimate);
    assert_int_equal(has_pair(packed, "accuracy", hr_accuracy_name(of_used)), is_estimate);
    assert_int_equal(has_pair(packed, "previous_accuracy", hr_accuracy_name(of_previous)), is_estimate);
}

static void every_pair_of_classes_arrives(void **state)
{
    (void)state;
    for (uint8_t i = 0; i < 16; i++) {
        assert_collected(answer(i / 4, i % 4), i / 4, i % 4);
    }
}

static void an_estimate_of_the_last_release_reads_as_loss(void **state)
{
    (void)state;
    assert_collected(hex_bytes(OLD_EXACT, bytes, sizeof(bytes)), HR_ACCURACY_EXACT, HR_ACCURACY_EXACT);
    assert_collected(hex_bytes(OLD_ESTIMATE, bytes, sizeof(bytes)), HR_ACCURACY_LOSS, HR_ACCURACY_LOSS);
}

static void an_exact_row_has_the_bytes_of_the_last_release(void **state)
{
    (void)state;
    uint8_t old[sizeof(bytes)];
    assert_true(hr_span_equal(answer(HR_ACCURACY_EXACT, HR_ACCURACY_EXACT), hex_bytes(OLD_EXACT, old, sizeof(old))));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_pair_of_classes_arrives),
        cmocka_unit_test(an_estimate_of_the_last_release_reads_as_loss),
        cmocka_unit_test(an_exact_row_has_the_bytes_of_the_last_release),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
