/* The messages by which nodes decide together: golden vectors of each, every truncated prefix, values out of bounds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "region/routing/call_wire.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BYTES_MAX (64U << 10)

#define SERIAL 0xfedcba9876543210

static const struct hr_span params = {"\x81\xa1"
                                      "a\x01",
                                      4};

static void put_calls(struct hr_le_writer *out)
{
    static const struct hr_span other = {"\x81\xa1z\x01", 4}, none = {"", 0};
    struct hr_delta_coding texts;
    const struct {
        struct hr_wire_call call;
        struct hr_span params;
    } all[] = {
        {{0x1122334455667788, 0, 0, 1, HR_METHOD_CHECK, 15000, false}, params},
        {{7, 1002, 0, 2, HR_METHOD_REFUND, 10000000, false}, none},
        {{8, 0, 0, 1, HR_METHOD_CHECK, 15000, false}, params},
        {{9, 0, 64, 1, HR_METHOD_CHECK, 1, false}, other},
        {{10, 1002, 1004, 2, HR_METHOD_CHECK, 1, false}, other},
    };
    hr_delta_coding_begin(&texts);
    hr_wire_begin_calls(out, (struct hr_wire_age){0x0102030405060708, 50000000});
    for (size_t i = 0; i < COUNT(all); i++) {
        hr_wire_put_call(out, &texts, &all[i].call, all[i].params);
    }
}

static void put_answers(struct hr_le_writer *out)
{
    struct hr_delta_coding texts;
    const struct {
        struct hr_wire_answer answer;
        struct hr_span bytes;
    } all[] = {
        {{0x1122334455667788, HR_VERDICT_FAULT}, {"UNAVAILABLE: no", 15}},
        {{7, HR_VERDICT_RESULT}, {"\x80", 1}},
        {{8, HR_VERDICT_FAULT}, {"UNAVAILABLE: so", 15}},
        {{9, HR_VERDICT_NOT_NOW}, {"", 0}},
    };
    hr_delta_coding_begin(&texts);
    hr_wire_begin(out);
    for (size_t i = 0; i < COUNT(all); i++) {
        hr_wire_put_answer(out, &texts, &all[i].answer, all[i].bytes);
    }
}

static void put_hold(struct hr_le_writer *out)
{
    static const struct hr_wire_hold hold = {
        .serial = SERIAL,
        .priority = 42,
        .left_us = 9000,
        .verb = HR_HOLD_DENIED,
        .detail = true,
        .cost = 3,
        .counter_count = 2,
        .counters = {{.id = {0xabc0000000000001, 2}, .name = 0x0102030405060708},
                     {.id = {0xdef0000000000000, 4}, .name = 0x1112131415161718}},
    };
    hr_wire_put_hold(out, &hold);
}

static void put_held(struct hr_le_writer *out)
{
    static const struct hr_wire_held held = {
        .serial = SERIAL,
        .result = HR_HELD_NO,
        .delay_ms = 250,
        .row_count = 3,
        .rows = {{.allowed = true,
                  .has_lease = true,
                  .lease = {0xabc1111111111111, 3},
                  .remaining_before = 10,
                  .remaining_after = 9,
                  .reset_before_ms = 5,
                  .reset_after_ms = 1000},
                 {.retry_after_ms = HR_NEVER_MS, .wants_share = true},
                 {.allowed = true}},
    };
    hr_wire_put_held(out, &held);
}

static void put_hold_terms(struct hr_le_writer *out)
{
    static const struct hr_wire_hold hold = {
        .serial = SERIAL,
        .priority = 42,
        .left_us = 9000,
        .verb = HR_HOLD_REFUND,
        .cost = 3,
        .age_ms = 1500,
        .counter_count = 2,
        .counters =
            {{{1, 2},
              3,
              {.has_cost = true, .cost = 500, .override = 2, .anchor_day = 15, .is_retry = true, .is_shadow = true}},
             {.id = {4, 5}, .name = 6}},
    };
    hr_wire_put_hold(out, &hold);
}

static void put_hold_report(struct hr_le_writer *out)
{
    static const struct hr_wire_hold hold = {
        .serial = SERIAL,
        .priority = 42,
        .left_us = 9000,
        .verb = HR_HOLD_REPORT,
        .cost = 3,
        .status = 401,
        .counter_count = 2,
        .counters = {{.id = {1, 2}, .name = 3}, {.id = {4, 5}, .name = 6}},
    };
    hr_wire_put_hold(out, &hold);
}

static void put_held_policy(struct hr_le_writer *out)
{
    static const struct hr_wire_held held = {
        .serial = SERIAL,
        .result = HR_HELD_NO,
        .row_count = 2,
        .rows = {{.allowed = true, .warning = true, .has_capacity = true, .capacity = 200},
                 {.retry_after_ms = 60000, .reason = HR_REASON_BLOCK}},
    };
    hr_wire_put_held(out, &held);
}

static void put_outcome(struct hr_le_writer *out)
{
    const struct hr_wire_outcome outcome = {SERIAL, HR_OUTCOME_ABORT, true, 0};
    hr_wire_put_outcome(out, &outcome);
}

/* A text in one piece. */
static struct hr_span whole(const struct hr_pieces *text)
{
    static char at[HR_CALL_ANSWER_BYTES_MAX];
    hr_pieces_copy(text, at);
    return (struct hr_span){at, hr_pieces_bytes(text)};
}

/* Each reads a whole body and, where it can be read, writes it again. */
static enum hr_err again_calls(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_le_reader in;
    struct hr_wire_call call;
    struct hr_wire_age age = {0, 0};
    struct hr_delta_coding read, written;
    struct hr_pieces text;
    enum hr_err err = hr_wire_open_calls(body, &in, &age);
    hr_delta_coding_begin(&read);
    hr_delta_coding_begin(&written);
    hr_wire_begin_calls(out, age);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_call(&in, &read, &call, &text);
        if (err == HR_OK) {
            hr_wire_put_call(out, &written, &call, whole(&text));
        }
    }
    return err;
}

static enum hr_err again_answers(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_le_reader in;
    struct hr_wire_answer answer;
    struct hr_delta_coding read, written;
    struct hr_pieces text;
    enum hr_err err = hr_wire_open(body, &in);
    hr_delta_coding_begin(&read);
    hr_delta_coding_begin(&written);
    hr_wire_begin(out);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_answer(&in, &read, &answer, &text);
        if (err == HR_OK) {
            hr_wire_put_answer(out, &written, &answer, whole(&text));
        }
    }
    return err;
}

static enum hr_err again_hold(struct hr_span body, struct hr_le_writer *out)
{
    static struct hr_wire_hold hold;
    enum hr_err err = hr_wire_get_hold(body, &hold);
    if (err == HR_OK) {
        hr_wire_put_hold(out, &hold);
    }
    return err;
}

static enum hr_err again_held(struct hr_span body, struct hr_le_writer *out)
{
    static struct hr_wire_held held;
    enum hr_err err = hr_wire_get_held(body, &held);
    if (err == HR_OK) {
        hr_wire_put_held(out, &held);
    }
    return err;
}

static enum hr_err again_outcome(struct hr_span body, struct hr_le_writer *out)
{
    struct hr_wire_outcome outcome;
    enum hr_err err = hr_wire_get_outcome(body, &outcome);
    if (err == HR_OK) {
        hr_wire_put_outcome(out, &outcome);
    }
    return err;
}

static const struct {
    const char *name;
    unsigned version;
    void (*put)(struct hr_le_writer *out);
    enum hr_err (*again)(struct hr_span body, struct hr_le_writer *out);
    size_t whole_parts[5]; /* lengths before the end at which a body is whole, too */
} messages[] = {
    {"call", 3, put_calls, again_calls, {17, 39, 65, 83, 110}},
    {"answer", 3, put_answers, again_answers, {1, 29, 43, 57}},
    {"hold", 2, put_hold, again_hold, {0}},
    {"held", 2, put_held, again_held, {0}},
    {"settle", 2, put_outcome, again_outcome, {0}},
    {"hold_terms", 2, put_hold_terms, again_hold, {0}},
    {"hold_report", 2, put_hold_report, again_hold, {0}},
    {"held_policy", 2, put_held_policy, again_held, {0}},
};

static size_t load_golden(const char *name, unsigned version, uint8_t *ret_bytes)
{
    char path[128];
    size_t count = 0;
    char digits[3];
    (void)snprintf(path, sizeof(path), "tests/golden/region/%s.v%u.hex", name, version);
    FILE *file = fopen(path, "r");
    if (file == NULL) {
        fail_msg("cannot open %s", path);
        return 0;
    }
    while (count < BYTES_MAX && fgets(digits, sizeof(digits), file) != NULL && digits[0] != '\n') {
        ret_bytes[count++] = (uint8_t)strtoul(digits, NULL, 16);
    }
    (void)fclose(file);
    return count;
}

static void every_message_is_the_golden_one(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX], bytes[BYTES_MAX];
    for (size_t i = 0; i < COUNT(messages); i++) {
        size_t count = load_golden(messages[i].name, messages[i].version, golden);
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        messages[i].put(&out);
        if (out.failed || out.used != count || memcmp(bytes, golden, count) != 0) {
            fail_msg("%s", messages[i].name);
        }
    }
}

static void what_is_read_is_what_was_written(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX], bytes[BYTES_MAX];
    for (size_t i = 0; i < COUNT(messages); i++) {
        size_t count = load_golden(messages[i].name, messages[i].version, golden);
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        enum hr_err err = messages[i].again((struct hr_span){(const char *)golden, count}, &out);
        if (err != HR_OK || out.used != count || memcmp(bytes, golden, count) != 0) {
            fail_msg("%s: %s", messages[i].name, hr_err_text(err));
        }
    }
}

/* Each prefix lies in a block of its own size, so that a sanitizer sees the first byte read past its end. */
static void a_message_cut_short_is_refused(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX], bytes[BYTES_MAX];
    for (size_t i = 0; i < COUNT(messages); i++) {
        size_t count = load_golden(messages[i].name, messages[i].version, golden);
        for (size_t cut = 0; cut < count; cut++) {
            char *part = malloc(cut + 1);
            assert_non_null(part);
            memcpy(part + 1, golden, cut);
            struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
            enum hr_err err = messages[i].again((struct hr_span){part + 1, cut}, &out);
            bool is_whole = false;
            for (size_t k = 0; k < COUNT(messages[i].whole_parts); k++) {
                is_whole |= cut > 0 && cut == messages[i].whole_parts[k];
            }
            if (err != (is_whole ? HR_OK : HR_E_TRUNCATED)) {
                fail_msg("%s, %zu bytes: %s", messages[i].name, cut, hr_err_text(err));
            }
            free(part);
        }
    }
}

static void a_message_with_more_behind_it_is_refused(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX + 1], bytes[BYTES_MAX];
    for (size_t i = 0; i < COUNT(messages); i++) {
        size_t count = load_golden(messages[i].name, messages[i].version, golden);
        golden[count] = 0;
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        enum hr_err err = messages[i].again((struct hr_span){(const char *)golden, count + 1}, &out);
        if (err == HR_OK) {
            fail_msg("%s", messages[i].name);
        }
    }
}

static void another_version_is_refused(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX], bytes[BYTES_MAX];
    for (size_t i = 0; i < COUNT(messages); i++) {
        size_t count = load_golden(messages[i].name, messages[i].version, golden);
        golden[0]++;
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        if (messages[i].again((struct hr_span){(const char *)golden, count}, &out) != HR_E_INVALID) {
            fail_msg("%s", messages[i].name);
        }
    }
}

static void a_value_out_of_bounds_is_refused(void **state)
{
    (void)state;
    static uint8_t golden[BYTES_MAX], bytes[BYTES_MAX];
    static const struct {
        size_t message, at;
        uint8_t value;
    } rows[] = {
        {0, 8, 0x80},  /* a stamp before all time */
        {0, 16, 0x80}, /* that is yet to be */
        {0, 25, 0},    /* a call that was never sent */
        {0, 25, 3},    /* or too often */
        {0, 25, 2},    /* an origin that is not there */
        {0, 26, 1},    /* a check_many goes in parts */
        {0, 26, 6},    /* a method of the node itself */
        {0, 30, 0xff}, /* a deadline of an hour */
        {0, 31, 1},    /* the first text shares nothing */
        {0, 32, 1},    /* neither at its end */
        {0, 79, 5},    /* more than the first text has */
        {0, 97, 0},    /* somebody silent who is nobody */
        {1, 9, 3},     /* no verdict */
        {1, 56, 'n'},  /* less than could be shared */
        {1, 53, 3},    /* more than the first text has */
        {1, 66, 16},   /* the same of one that is empty */
        {2, 20, 0xff}, /* a deadline of an hour */
        {2, 21, 8},    /* no verb */
        {2, 29, 0x80}, /* more than any cost */
        {2, 30, 0},    /* no counter */
        {2, 30, 129},  /* too many */
        {3, 9, 8},     /* no result */
        {3, 10, 9},    /* no code */
        {3, 18, 0x80}, /* a delay below 0 */
        {3, 19, 129},  /* too many rows */
        {3, 20, 16},   /* no flag */
        {3, 44, 0xff}, /* more left than any limit has */
        {4, 9, 4},     /* no verb */
        {5, 37, 1},    /* an age of millennia */
        {6, 31, 9},    /* no status */
        {7, 21, 13},   /* a rule as a row's reason */
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        size_t count = load_golden(messages[rows[i].message].name, messages[rows[i].message].version, golden);
        golden[rows[i].at] = rows[i].value;
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        enum hr_err err = messages[rows[i].message].again((struct hr_span){(const char *)golden, count}, &out);
        if (err != HR_E_CORRUPT) {
            fail_msg("row %zu (%s): %s", i, messages[rows[i].message].name, hr_err_text(err));
        }
    }
}

/* It would be charged as two. */
static void a_counter_that_is_named_twice_is_refused(void **state)
{
    (void)state;
    static uint8_t bytes[HR_HOLD_BYTES_MAX];
    static struct hr_wire_hold hold = {
        .counter_count = 3,
        .counters = {{.id = {1, 2}, .name = 3}, {.id = {1, 3}, .name = 3}, {.id = {1, 2}, .name = 4}}};
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_wire_put_hold(&out, &hold);
    assert_int_equal(hr_wire_get_hold((struct hr_span){(const char *)out.at, out.used}, &hold), HR_E_CORRUPT);
}

static void the_largest_messages_have_room(void **state)
{
    (void)state;
    static struct hr_wire_hold hold;
    static struct hr_wire_held held;
    static uint8_t bytes[HR_HOLD_BYTES_MAX + HR_HELD_BYTES_MAX];
    hold.counter_count = HR_TOUCHED_MAX;
    struct hr_le_writer out = hr_le_writer_of(bytes, HR_HOLD_BYTES_MAX);
    hr_wire_put_hold(&out, &hold);
    assert_false(out.failed);
    held.row_count = HR_TOUCHED_MAX;
    for (uint32_t i = 0; i < HR_TOUCHED_MAX; i++) {
        held.rows[i].has_lease = true;
        held.rows[i].remaining_before = 1;
    }
    out = hr_le_writer_of(bytes, HR_HELD_BYTES_MAX);
    hr_wire_put_held(&out, &held);
    assert_false(out.failed);
}

static void a_row_has_the_waits_for_more_or_a_lease(void **state)
{
    static struct hr_wire_held held = {
        .result = HR_HELD_YES, .row_count = 1, .rows = {{.allowed = true, .more_before_ms = 7, .more_after_ms = 9}}};
    static struct hr_wire_held read;
    uint8_t bytes[128];
    (void)state;
    struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_wire_put_held(&out, &held);
    assert_int_equal(hr_wire_get_held((struct hr_span){(const char *)bytes, out.used}, &read), HR_OK);
    assert_true(read.rows[0].more_before_ms == 7 && read.rows[0].more_after_ms == 9);
    held.rows[0].has_lease = true;
    out = hr_le_writer_of(bytes, sizeof(bytes));
    hr_wire_put_held(&out, &held);
    assert_int_not_equal(hr_wire_get_held((struct hr_span){(const char *)bytes, out.used}, &read), HR_OK);
}

static void all_levels_of_a_row_arrive(void **state)
{
    static struct hr_wire_held sent = {.row_count = 1}, got;
    uint8_t bytes[64];
    (void)state;
    for (uint8_t i = 0; i < 128; i++) {
        const struct hr_held_row row = {.warning = i % 8, .reached = i / 8 % 8, .is_inexact = i >= 64};
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        sent.rows[0] = row;
        hr_wire_put_held(&out, &sent);
        assert_int_equal(hr_wire_get_held((struct hr_span){(const char *)bytes, out.used}, &got), HR_OK);
        assert_true(got.rows[0].warning == row.warning && got.rows[0].reached == row.reached &&
                    got.rows[0].is_inexact == row.is_inexact);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_message_is_the_golden_one),
        cmocka_unit_test(what_is_read_is_what_was_written),
        cmocka_unit_test(a_message_cut_short_is_refused),
        cmocka_unit_test(a_message_with_more_behind_it_is_refused),
        cmocka_unit_test(another_version_is_refused),
        cmocka_unit_test(a_value_out_of_bounds_is_refused),
        cmocka_unit_test(a_counter_that_is_named_twice_is_refused),
        cmocka_unit_test(the_largest_messages_have_room),
        cmocka_unit_test(a_row_has_the_waits_for_more_or_a_lease),
        cmocka_unit_test(all_levels_of_a_row_arrive),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
