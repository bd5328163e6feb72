/* Compact decisions: expanded, they are the full answer byte for byte; cut off or changed, they are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/rng.h"
#include "rpc/api/compact.h"
#include "rpc/api/remember.h"
#include "rpc/msgpack/put.h"
#include "tests/unit/rpc/golden.h"

#define ROWS_MAX (HR_COMPACT_ROWS_MAX + 1)
#define BYTES_MAX 4096

/* --- the writer of protocol level 3 --- */

#define ROW_ALLOWED 1U
#define ROW_SHADOW 2U
#define ROW_WARNING 4U
#define ROW_REFILLS 8U
#define ROW_HIDDEN 16U

static bool can_be_compact(const struct hr_decision *decision, const struct hr_decision_form *form)
{
    bool can = form->detail && !form->degraded && decision->reason == HR_REASON_NONE && decision->delay_ms == 0 &&
               decision->row_count <= HR_COMPACT_ROWS_MAX;
    for (uint32_t i = 0; can && i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        can = !row->has_lease && !row->wants_share && !row->is_shared;
    }
    return can;
}

static char *put_limit(char *at, const struct hr_row *row)
{
    at = hr_put_text(at, row->limit->name);
    at = hr_put_whole(at, hr_row_capacity(row));
    return hr_put_whole(at, row->window_ms);
}

static char *put_level(char *at, const struct hr_row *row)
{
    at = hr_put_byte(at, (row->allowed ? ROW_ALLOWED : 0) | (hr_row_mode(row) == HR_SHADOW ? ROW_SHADOW : 0) |
                             (row->warning ? ROW_WARNING : 0) | (hr_row_refills(row) ? ROW_REFILLS : 0) |
                             (row->limit->hidden ? ROW_HIDDEN : 0));
    at = hr_put_whole(at, row->remaining);
    at = hr_put_signed(at, row->retry_after_ms);
    return hr_put_signed(at, row->reset_after_ms);
}

static void pack_compact(struct hr_packer *packer, const struct hr_decision *decision,
                         const struct hr_decision_form *form)
{
    if (!can_be_compact(decision, form)) {
        hr_pack_decision(packer, decision, form);
        return;
    }
    char *at = hr_put_byte(packer->at + packer->wanted, HR_COMPACT_MARK);
    at = hr_put_raw(hr_put_byte(at, form->origin->bytes), form->origin->packed, form->origin->bytes);
    at = hr_put_byte(at, decision->row_count);
    for (uint32_t i = 0; i < decision->row_count; i++) {
        at = put_limit(at, &decision->rows[i]);
    }
    for (uint32_t i = 0; i < decision->row_count; i++) {
        at = put_level(at, &decision->rows[i]);
    }
    if (!decision->allowed) {
        at = hr_put_byte(at, hr_remember_ms(decision, form->origin->remember_ms_max));
    }
    packer->wanted = (size_t)(hr_put_byte(at, decision->allowed) - packer->at);
}

/* --- tests --- */

static uint64_t draw_number(struct hr_rng *rng)
{
    return hr_rng_next(rng) >> (11 + hr_rng_below(rng, 53));
}

static void draw_row(struct hr_rng *rng, struct hr_limit *limit, struct hr_row *row)
{
    static const char name[HR_LIMIT_NAME_BYTES_MAX + 1] =
        "abcdefghijklmnopqrstuvwxyz-ABCDEFGHIJKLMNOPQRSTUVWXYZ_0123456789";
    *limit = (struct hr_limit){.name = {name, 1 + hr_rng_below(rng, HR_LIMIT_NAME_BYTES_MAX)}};
    limit->mode = hr_rng_chance(rng, 1, 8) ? HR_SHADOW : HR_ENFORCE;
    limit->rule.capacity = draw_number(rng);
    hr_row_init(row, limit, (struct hr_id128){1, 2}, hr_rng_chance(rng, 3, 4));
    row->has_lease = hr_rng_chance(rng, 1, 50);
    row->wants_share = hr_rng_chance(rng, 1, 50);
    row->is_shared = hr_rng_chance(rng, 1, 50);
    row->is_shadow = hr_rng_chance(rng, 1, 8);
    row->has_capacity = hr_rng_chance(rng, 1, 4);
    row->warning = row->allowed && hr_rng_chance(rng, 1, 8);
    row->reason = !row->allowed && hr_rng_chance(rng, 1, 10) ? HR_REASON_BLOCK : HR_REASON_NONE;
    row->capacity = draw_number(rng);
    row->window_ms = hr_rng_chance(rng, 1, 2) ? draw_number(rng) : 0;
    row->remaining = draw_number(rng);
    row->retry_after_ms = row->allowed ? 0 : hr_rng_chance(rng, 1, 4) ? HR_NEVER_MS : (int64_t)draw_number(rng);
    row->reset_after_ms = (int64_t)draw_number(rng);
}

static void a_compact_decision_expands_to_the_full_answer(void **state)
{
    (void)state;
    static struct hr_decision decision;
    struct hr_limit limits[ROWS_MAX];
    struct hr_origin origin;
    struct hr_rng rng = {1};
    uint32_t compact_count = 0;
    assert_int_equal(hr_origin_init(&origin, HR_SPAN("eu-1"), HR_SPAN("eu")), HR_OK);
    origin.remember_ms_max = HR_REMEMBER_MS_MAX;
    for (int round = 0; round < 5000; round++) {
        char bytes[3][BYTES_MAX];
        struct hr_packer full = {.at = bytes[0], .room = BYTES_MAX}, sent = {.at = bytes[1], .room = BYTES_MAX},
                         expanded = {.at = bytes[2], .room = BYTES_MAX};
        struct hr_decision_form form = {.origin = &origin, .detail = hr_rng_chance(&rng, 9, 10)};
        form.degraded = hr_rng_chance(&rng, 1, 20);
        decision.row_count = (uint32_t)hr_rng_below(&rng, ROWS_MAX + 1);
        for (uint32_t i = 0; i < decision.row_count; i++) {
            draw_row(&rng, &limits[i], &decision.rows[i]);
        }
        hr_decision_reduce(&decision, hr_rng_chance(&rng, 1, 20) ? 5 : 0);
        hr_pack_decision(&full, &decision, &form);
        pack_compact(&sent, &decision, &form);
        if (hr_is_compact(hr_packer_bytes(&sent))) {
            assert_int_equal(hr_compact_is_allowed(hr_packer_bytes(&sent)), decision.allowed);
            assert_true(hr_compact_expand(hr_packer_bytes(&sent), &expanded));
            sent = expanded;
            compact_count++;
        }
        assert_true(hr_span_equal(hr_packer_bytes(&sent), hr_packer_bytes(&full)));
    }
    assert_in_range(compact_count, 2000, 4000);
}

#define DENIAL                  \
    "\xc1\x10\xa4node\xa1n\xa6" \
    "region\xa1r\x01\xa3key\x0a\x00\x00\x03\xcc\xc8\xcd\x03\xe8\x94\x00"

static void a_compact_decision_has_these_bytes(void **state)
{
    (void)state;
    static struct hr_decision decision = {.row_count = 1};
    const struct hr_limit limit = {.name = HR_SPAN("key"), .rule = {.capacity = 10}};
    struct hr_origin origin;
    char bytes[BYTES_MAX];
    struct hr_packer packer = {.at = bytes, .room = sizeof(bytes)};
    assert_int_equal(hr_origin_init(&origin, HR_SPAN("n"), HR_SPAN("r")), HR_OK);
    origin.remember_ms_max = HR_REMEMBER_MS_MAX;
    decision.rows[0] = (struct hr_row){.limit = &limit, .remaining = 3, .retry_after_ms = 200, .reset_after_ms = 1000};
    hr_decision_reduce(&decision, 0);
    pack_compact(&packer, &decision, &(struct hr_decision_form){.origin = &origin, .detail = true});
    assert_int_equal(packer.wanted, sizeof(DENIAL) - 1);
    assert_memory_equal(bytes, DENIAL, packer.wanted);
}

static bool expands(struct hr_span compact)
{
    struct hr_packer measured = {0};
    struct hr_span copy = span_copy(compact);
    bool is_expanded = hr_compact_expand(copy, &measured);
    span_free(copy);
    assert_int_equal(measured.wanted > 0, is_expanded);
    return is_expanded;
}

static void one_that_is_cut_off_goes_on_or_contradicts_itself_is_refused(void **state)
{
    (void)state;
    char bytes[] = DENIAL;
    for (size_t count = 0; count <= sizeof(bytes); count++) {
        assert_int_equal(expands((struct hr_span){bytes, count}), count == sizeof(bytes) - 1);
    }
    bytes[sizeof(bytes) - 2] = 1;
    assert_false(expands((struct hr_span){bytes, sizeof(bytes) - 1}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_compact_decision_expands_to_the_full_answer),
        cmocka_unit_test(a_compact_decision_has_these_bytes),
        cmocka_unit_test(one_that_is_cut_off_goes_on_or_contradicts_itself_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
