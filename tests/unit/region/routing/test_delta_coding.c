/* Texts of one message: each is read as it was written, is as short as it can be, and is taken in no other form. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "region/routing/delta_coding.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BYTES_MAX 1000U

static bool is_read(struct hr_delta_coding *texts, struct hr_le_reader *in, struct hr_span wanted)
{
    static char at[2 * BYTES_MAX];
    struct hr_pieces pieces;
    if (!hr_delta_coding_get(texts, in, BYTES_MAX, &pieces) || hr_pieces_bytes(&pieces) != wanted.bytes) {
        return false;
    }
    hr_pieces_copy(&pieces, at);
    return memcmp(at, wanted.at, wanted.bytes) == 0;
}

static void what_is_shared_with_the_first_is_not_written(void **state)
{
    (void)state;
    static const struct {
        const char *first, *second, *written;
    } rows[] = {
        {"abcd", "abcd", "\4\0\0\0"},
        {"abcd", "abxd", "\2\1\1\0x"},
        {"abcd", "xbcd", "\0\3\1\0x"},
        {"abcd", "abcx", "\3\0\1\0x"},
        {"abcd", "ab", "\2\0\0\0"},
        {"ab", "abab", "\2\0\2\0ab"},
        {"aaa", "aaaa", "\3\0\1\0a"},
        {"aaaa", "aaa", "\3\0\0\0"},
        {"abcd", "", "\0\0\0\0"},
        {"", "abcd", "\0\0\4\0abcd"},
        {"abcd", "cd", "\0\2\0\0"},
        {"abcd", "wxyz", "\0\0\4\0wxyz"},
        {"0123456789abcdef", "0123456789_bcdef", "\12\5\1\0_"},
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint8_t bytes[64];
        struct hr_delta_coding texts;
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        struct hr_span first = hr_span_of(rows[i].first), second = hr_span_of(rows[i].second);
        hr_delta_coding_begin(&texts);
        hr_delta_coding_put(&texts, first, &out);
        size_t begin = out.used;
        hr_delta_coding_put(&texts, second, &out);
        size_t wanted = HR_TEXT_HEAD_BYTES + (size_t)rows[i].written[2];
        struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
        hr_delta_coding_begin(&texts);
        if (out.used - begin != wanted || memcmp(bytes + begin, rows[i].written, wanted) != 0 ||
            !is_read(&texts, &in, first) || !is_read(&texts, &in, second) || !hr_le_is_at_end(&in)) {
            fail_msg("row %zu", i);
        }
    }
}

/* Of few messages, so that much is shared; now and then longer than may be. */
static struct hr_span draw(struct hr_rng *rng, char at[BYTES_MAX])
{
    uint64_t most = hr_rng_chance(rng, 1, 8) ? BYTES_MAX : HR_DELTA_CODING_SHARED_MAX + 2;
    size_t bytes = hr_rng_below(rng, most);
    memset(at, 'a', bytes);
    for (uint64_t i = hr_rng_below(rng, 4); i > 0 && bytes > 0; i--) {
        at[hr_rng_below(rng, bytes)] = 'b';
    }
    return (struct hr_span){at, bytes};
}

static void any_texts_are_read_as_they_were_written(void **state)
{
    (void)state;
    static char at[5][BYTES_MAX];
    static uint8_t bytes[8 * BYTES_MAX];
    for (uint64_t seed = 1; seed <= 2000; seed++) {
        struct hr_rng rng = {seed};
        struct hr_delta_coding texts;
        struct hr_span drawn[5];
        struct hr_le_writer out = hr_le_writer_of(bytes, sizeof(bytes));
        hr_delta_coding_begin(&texts);
        for (size_t i = 0; i < COUNT(drawn); i++) {
            drawn[i] = draw(&rng, at[i]);
            hr_delta_coding_put(&texts, drawn[i], &out);
        }
        struct hr_le_reader in = hr_le_reader_of((struct hr_span){(const char *)bytes, out.used});
        hr_delta_coding_begin(&texts);
        for (size_t i = 0; i < COUNT(drawn); i++) {
            if (!is_read(&texts, &in, drawn[i])) {
                fail_msg("seed %llu, text %zu", (unsigned long long)seed, i);
            }
        }
        assert_true(hr_le_is_at_end(&in));
    }
}

/* Behind "abcd", in this form or another. */
static void a_text_in_another_form_is_refused(void **state)
{
    (void)state;
    static const struct {
        const char *bytes;
        size_t count;
        bool is_valid;
    } rows[] = {
        {"\4\0\0\0", 4, true},   {"\3\1\0\0", 4, false},  /* the front first */
        {"\0\4\0\0", 4, false},  {"\5\0\0\0", 4, false},  /* more than there is */
        {"\3\2\0\0", 4, false},  {"\1\0\1\0b", 5, false}, /* more could be shared */
        {"\0\0\1\0a", 5, false}, {"\0\0\1\0d", 5, false},    {"\0\1\1\0c", 5, false},  {"\1\1\1\0x", 5, true},
        {"\0\0\2\0xy", 6, true}, {"\377\377\0\0", 4, false}, {"\2\0\376\0", 4, false}, /* and it is not there */
    };
    for (size_t i = 0; i < COUNT(rows); i++) {
        char bytes[32] = "\0\0\4\0abcd";
        struct hr_delta_coding texts;
        struct hr_pieces pieces;
        memcpy(bytes + 8, rows[i].bytes, rows[i].count);
        struct hr_le_reader in = hr_le_reader_of((struct hr_span){bytes, 8 + rows[i].count});
        hr_delta_coding_begin(&texts);
        assert_true(is_read(&texts, &in, HR_SPAN("abcd")));
        if (hr_delta_coding_get(&texts, &in, BYTES_MAX, &pieces) != rows[i].is_valid) {
            fail_msg("row %zu", i);
        }
    }
}

static void a_text_longer_than_asked_for_is_refused(void **state)
{
    (void)state;
    struct hr_delta_coding texts;
    struct hr_pieces pieces;
    struct hr_le_reader in = hr_le_reader_of(HR_SPAN("\0\0\4\0abcd"));
    hr_delta_coding_begin(&texts);
    assert_false(hr_delta_coding_get(&texts, &in, 3, &pieces));
    in = hr_le_reader_of(HR_SPAN("\0\0\4\0abcd\4\0\2\0ef"));
    hr_delta_coding_begin(&texts);
    assert_true(hr_delta_coding_get(&texts, &in, 5, &pieces));
    assert_false(hr_delta_coding_get(&texts, &in, 5, &pieces));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_is_shared_with_the_first_is_not_written),
        cmocka_unit_test(any_texts_are_read_as_they_were_written),
        cmocka_unit_test(a_text_in_another_form_is_refused),
        cmocka_unit_test(a_text_longer_than_asked_for_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
