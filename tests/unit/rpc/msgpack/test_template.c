/* The quick way to read a check, by the parse template of an earlier one, against the way without: the same results for
 * what clients write, and for what they should not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/rng.h"
#include "rpc/api/params.h"
#include "rpc/api/session.h"
#include "tests/unit/rpc/golden.h"

#define ROUNDS 60000
#define SEEDS 4
#define FRAME_BYTES_MAX 4096

static const struct hr_session_limits limits = {FRAME_BYTES_MAX, UINT32_MAX};

/* What clients of a few programs send: how many attributes, and which keys beside them. */
struct program {
    uint32_t attribute_count;
    bool has_cost, has_peek, has_detail, has_id, has_id_ttl, has_attributes_last;
};

static struct program random_program(struct hr_rng *rng)
{
    return (struct program){.attribute_count = hr_rng_chance(rng, 1, 8)
                                                   ? HR_TEMPLATE_TEXTS_MAX + 1 - (uint32_t)hr_rng_below(rng, 3)
                                                   : 1 + (uint32_t)hr_rng_below(rng, 5),
                            .has_cost = hr_rng_chance(rng, 1, 2),
                            .has_peek = hr_rng_chance(rng, 1, 4),
                            .has_detail = hr_rng_chance(rng, 1, 2),
                            .has_id = hr_rng_chance(rng, 1, 3),
                            .has_id_ttl = hr_rng_chance(rng, 1, 2),
                            .has_attributes_last = hr_rng_chance(rng, 1, 3)};
}

static void pack_value(struct hr_rng *rng, struct hr_packer *packer)
{
    static const size_t lengths[] = {0, 1, 7, 8, 31, 32, 33, 255, 256, 1024, 1025};
    char bytes[1025];
    size_t count = hr_rng_chance(rng, 1, 3) ? lengths[hr_rng_below(rng, sizeof(lengths) / sizeof(lengths[0]))]
                                            : hr_rng_below(rng, 40);
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (char)('a' + hr_rng_below(rng, 26));
    }
    if (count > 0 && hr_rng_chance(rng, 1, 20)) {
        bytes[hr_rng_below(rng, count)] = hr_rng_chance(rng, 1, 2) ? '\0' : '\xff';
    }
    if (hr_rng_chance(rng, 1, 20)) {
        hr_pack_bin(packer, (struct hr_span){bytes, count});
    } else {
        hr_pack_text(packer, (struct hr_span){bytes, count});
    }
}

static void pack_attributes(struct hr_rng *rng, const struct program *program, struct hr_packer *packer)
{
    static const char name[HR_TEMPLATE_TEXTS_MAX + 2] = "a_long_name_of_17";
    hr_pack_text(packer, HR_SPAN("attributes"));
    hr_pack_map(packer, program->attribute_count);
    for (uint32_t i = 0; i < program->attribute_count; i++) {
        hr_pack_text(packer, (struct hr_span){name, i + 1});
        if (i < 3 || i + 2 >= program->attribute_count) { /* else hardly any map with many would be valid */
            pack_value(rng, packer);
        } else {
            hr_pack_text(packer, (struct hr_span){name, hr_rng_below(rng, sizeof(name))});
        }
    }
}

static void pack_others(struct hr_rng *rng, const struct program *program, struct hr_packer *packer)
{
    if (program->has_cost) {
        hr_pack_text(packer, HR_SPAN("cost"));
        hr_pack_whole(packer, hr_rng_chance(rng, 1, 10) ? hr_rng_below(rng, 1000) : 1);
    }
    if (program->has_peek) {
        hr_pack_text(packer, HR_SPAN("peek"));
        hr_pack_bool(packer, hr_rng_chance(rng, 1, 10));
    }
    if (program->has_detail) {
        hr_pack_text(packer, HR_SPAN("detail"));
        hr_pack_bool(packer, hr_rng_chance(rng, 1, 10));
    }
    if (program->has_id) {
        hr_pack_text(packer, HR_SPAN("id"));
        pack_value(rng, packer);
    }
    if (program->has_id && program->has_id_ttl) {
        hr_pack_text(packer, HR_SPAN("id_ttl_ms"));
        hr_pack_whole(packer, hr_rng_chance(rng, 1, 10) ? 1000 : 2000);
    }
}

static void pack_map(struct hr_rng *rng, const struct program *program, struct hr_packer *packer)
{
    hr_pack_map(packer, 1 + (uint32_t)program->has_cost + program->has_peek + program->has_detail + program->has_id +
                            (program->has_id && program->has_id_ttl));
    if (program->has_attributes_last) {
        pack_others(rng, program, packer);
        pack_attributes(rng, program, packer);
    } else {
        pack_attributes(rng, program, packer);
        pack_others(rng, program, packer);
    }
}

/* One byte is another, or the end is cut off, or the next message begins behind it. */
static size_t spoil(struct hr_rng *rng, char *bytes, size_t count)
{
    switch (hr_rng_below(rng, 12)) {
    case 0:
        bytes[hr_rng_below(rng, count)] = (char)hr_rng_next(rng);
        return count;
    case 1:
        return hr_rng_below(rng, count + 1);
    case 2:
        bytes[count] = '\x94';
        return count + 1;
    default:
        return count;
    }
}

static void assert_same_params(const struct hr_params *a, const struct hr_params *b)
{
    assert_int_equal(a->present, b->present);
    assert_int_equal(a->attribute_count, b->attribute_count);
    for (uint32_t i = 0; i < a->attribute_count; i++) {
        assert_ptr_equal(a->attributes[i].name.at, b->attributes[i].name.at);
        assert_int_equal(a->attributes[i].name.bytes, b->attributes[i].name.bytes);
        assert_true(hr_span_equal(a->attributes[i].value, b->attributes[i].value));
        if (!a->is_converted) { /* else the text of a number is in the params themselves */
            assert_ptr_equal(a->attributes[i].value.at, b->attributes[i].value.at);
        }
    }
    assert_true(a->cost == b->cost && a->peek == b->peek && a->detail == b->detail);
    assert_true(hr_span_equal(a->id, b->id) && a->id_ttl_ms == b->id_ttl_ms);
}

/* The names of the last params that had a number for them. */
struct last {
    uint64_t number;
    char names[512];
};

static void assert_same_names(struct last *last, const struct hr_params *params)
{
    char names[sizeof(last->names)] = "";
    struct hr_packer packer = {.at = names, .room = sizeof(names)};
    for (uint32_t i = 0; i < params->attribute_count; i++) {
        hr_pack_text(&packer, params->attributes[i].name);
    }
    assert_true(hr_packer_fits(&packer));
    if (params->names == last->number) {
        assert_memory_equal(names, last->names, sizeof(names));
    }
    last->number = params->names;
    memcpy(last->names, names, sizeof(names));
}

/* True: it was accepted. */
static bool compare_params(struct hr_alike *alike, struct hr_span map, hr_fit fit, struct last *last)
{
    struct hr_params slow, quick;
    struct hr_fault slow_fault, quick_fault;
    bool is_valid = hr_params_decode(HR_METHOD_CHECK, map, &slow, &slow_fault);
    assert_int_equal(hr_params_decode_alike(alike, map, fit, &quick, &quick_fault), is_valid);
    if (is_valid) {
        assert_same_params(&slow, &quick);
        assert_int_equal(slow.names, 0);
        if (quick.names != 0) {
            assert_same_names(last, &quick);
        }
    } else {
        assert_int_equal(slow_fault.code, quick_fault.code);
        assert_int_equal(slow_fault.bytes, quick_fault.bytes);
        assert_memory_equal(slow_fault.text, quick_fault.text, slow_fault.bytes);
    }
    return is_valid;
}

/* True: it is a request; *ret_params are its, and *ret_fit what the session knows of them. */
static bool compare_events(const struct hr_alike *alike, struct hr_span frame, struct hr_span *ret_params,
                           hr_fit *ret_fit)
{
    struct hr_session slow, quick;
    struct hr_session_event a, b;
    hr_session_init(&slow, &limits);
    hr_session_init(&quick, &limits);
    quick.template = &alike->template;
    hr_session_next(&slow, (struct hr_span){frame.at, 1}, &a); /* from there it is scanned */
    if (a.kind == HR_SESSION_MORE) {
        hr_session_next(&slow, frame, &a);
    }
    hr_session_next(&quick, frame, &b);
    assert_int_equal(a.kind, b.kind);
    assert_int_equal(a.consumed, b.consumed);
    assert_int_equal(a.has_msgid, b.has_msgid);
    assert_true(!a.has_msgid || a.msgid == b.msgid);
    if (a.kind != HR_SESSION_REQUEST) {
        return false;
    }
    assert_int_equal(a.method, b.method);
    assert_ptr_equal(a.params.at, b.params.at);
    assert_int_equal(a.params.bytes, b.params.bytes);
    *ret_params = b.params;
    *ret_fit = b.fit;
    return true;
}

/* Returns how many valid ones were read by the parse template. */
static uint32_t run(uint64_t seed)
{
    struct hr_rng rng = {seed};
    struct hr_alike alike = {0};
    struct program program = random_program(&rng);
    struct last last = {0};
    uint32_t valid = 0;
    for (int i = 0; i < ROUNDS; i++) {
        char bytes[2 * FRAME_BYTES_MAX];
        struct hr_packer packer = {.at = bytes, .room = sizeof(bytes) - 1};
        if (hr_rng_chance(&rng, 1, 100)) {
            program = random_program(&rng);
        }
        hr_pack_request_head(&packer, hr_rng_below(&rng, 300),
                             hr_rng_chance(&rng, 1, 50) ? HR_SPAN("refund") : HR_SPAN("check"));
        pack_map(&rng, &program, &packer);
        assert_true(hr_packer_fits(&packer));
        size_t count = spoil(&rng, bytes, packer.wanted);
        struct hr_span frame = span_copy((struct hr_span){bytes, count}), params;
        hr_fit fit;
        if (count > 0 && compare_events(&alike, frame, &params, &fit)) {
            if (hr_rng_chance(&rng, 1, 4)) { /* also where more stands behind the map, and the fit is not known */
                params.bytes = count - (size_t)(params.at - frame.at);
                fit = HR_FIT_UNKNOWN;
            }
            valid += compare_params(&alike, params, fit, &last);
        }
        span_free(frame);
    }
    return valid - alike.others;
}

static void by_the_template_the_results_are_those_without(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        print_message("seed %lu\n", (unsigned long)seed);
        assert_true(run(seed) > ROUNDS / 10); /* else it is never used */
    }
}

#define MAP(value)         \
    "\x82\xaa"             \
    "attributes\x81"       \
    "\xa7"                 \
    "api_key" value "\xa4" \
    "cost\x05"

static void a_template_matches_what_differs_in_its_texts_alone(void **state)
{
    (void)state;
    static const struct {
        struct hr_span bytes;
        size_t left; /* behind the map; SIZE_MAX: no match */
    } rows[] = {
        {{MAP("\xa1x"), sizeof(MAP("\xa1x")) - 1}, 0},
        {{MAP("\xa0") "!!", sizeof(MAP("\xa0") "!!") - 1}, 2},
        {{MAP("\xa3xyz") "\x94", sizeof(MAP("\xa3xyz") "\x94") - 1}, 1},
        {{MAP("\xa1x"), sizeof(MAP("\xa1x")) - 2}, SIZE_MAX},         /* cut off */
        {{MAP("\xbfx"), sizeof(MAP("\xbfx")) - 1}, SIZE_MAX},         /* longer than what is there */
        {{MAP("\xd9\x01x"), sizeof(MAP("\xd9\x01x")) - 1}, SIZE_MAX}, /* not in its shortest form */
        {{MAP("\xc4\x01x"), sizeof(MAP("\xc4\x01x")) - 1}, 0},        /* bin */
        {{MAP("\xc5\x00\x01x"), sizeof(MAP("\xc5\x00\x01x")) - 1}, SIZE_MAX},
        {{MAP("\x05"), sizeof(MAP("\x05")) - 1}, SIZE_MAX},
        {{"", 0}, SIZE_MAX},
    };
    const struct hr_span map = HR_SPAN(MAP("\xa2ok"));
    const struct hr_span text = {map.at +
                                     sizeof("\x82\xaa"
                                            "attributes\x81\xa7"
                                            "api_key\xa2") -
                                     1,
                                 2};
    struct hr_template template = {0};
    hr_fit fit;
    assert_int_equal(hr_template_match(&template, map, &fit), 0);
    hr_template_cut(&template, map, &text, 1);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        size_t bytes = rows[i].left == SIZE_MAX ? 0 : rows[i].bytes.bytes - rows[i].left;
        print_message("row %zu\n", i);
        assert_int_equal(hr_template_match(&template, rows[i].bytes, &fit), bytes);
    }
}

/* As the C and Python clients write a check. */
#define WITH_ID(key, id) \
    HR_SPAN("\x83\xaa"   \
            "attributes\x81\xa1k\xa1" key "\xa2id\xc4\x02" id "\xa9id_ttl_ms\xcd\x07\xd0")

static void a_check_with_a_binary_id_is_read_by_the_template(void **state)
{
    (void)state;
    static struct hr_alike alike;
    struct hr_params params;
    struct hr_fault fault;
    assert_true(hr_params_decode_alike(&alike, WITH_ID("x", "\xa1\xa2"), HR_FIT_UNKNOWN, &params, &fault));
    assert_true(hr_params_decode_alike(&alike, WITH_ID("y", "\xff\x00"), HR_FIT_UNKNOWN, &params, &fault));
    assert_int_equal(alike.others, 1);
    assert_true(hr_span_equal(params.id, HR_SPAN("\xff\x00")) && params.id_ttl_ms == 2000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_template_matches_what_differs_in_its_texts_alone),
        cmocka_unit_test(a_check_with_a_binary_id_is_read_by_the_template),
        cmocka_unit_test(by_the_template_the_results_are_those_without),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
