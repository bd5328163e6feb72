#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "region/routing/downgrade.h"
#include "rpc/msgpack/pairs.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define BYTES(literal)                 \
    {                                  \
        (literal), sizeof(literal) - 1 \
    }

/* Octal escapes end after three digits, so a text can follow its head directly. */
#define ATTRIBUTES "\252attributes"
#define PLAIN ATTRIBUTES "\201\241a\241b"
#define KEY "\243key\241k"
#define ID "\242id\304\1i"
#define GLOBAL "\245scope\246global"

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
        {HR_METHOD_CHECK, BYTES("\203" PLAIN ID "\251id_ttl_ms\5"), BYTES("\202" PLAIN ID)},
        {HR_METHOD_REFUND, BYTES("\204" PLAIN "\244cost\1" ID "\251id_ttl_ms\5"), BYTES("\203" PLAIN "\244cost\1" ID)},
        {HR_METHOD_THROTTLE, BYTES("\204" KEY "\244rate\2431/s" GLOBAL "\243cap\246strict"),
         BYTES("\203" KEY "\244rate\2541 per 1000ms" GLOBAL)},
        {HR_METHOD_THROTTLE, BYTES("\204" KEY "\244rate\2431/s" GLOBAL "\243cap\245loose"), BYTES("")},
        {HR_METHOD_THROTTLE, BYTES("\203" KEY "\244rate\2431/s\244peek\303"), BYTES("")},
        {HR_METHOD_REFUND, BYTES("\203\243key\240\244cost\1\244rate\2431/s"), BYTES("")},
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
        assert_int_equal(hr_downgrade(rows[i].method, rows[i].sent, 0, &params, &out), rows[i].rewritten.bytes > 0);
        assert_true(hr_span_equal(hr_packer_bytes(&out), rows[i].rewritten));
    }
}

static void only_a_check_does_without_its_key_costs(void **state)
{
    (void)state;
    static const enum hr_method methods[] = {HR_METHOD_CHECK, HR_METHOD_CHARGE, HR_METHOD_REFUND};
    static const struct hr_span sent[] = {BYTES("\203" PLAIN "\244cost\1\251key_costs\201\241a\7"),
                                          BYTES("\203" PLAIN "\244cost\1\251key_costs\200")};
    for (size_t i = 0; i < COUNT(methods) * COUNT(sent); i++) {
        static struct hr_params params;
        struct hr_fault fault;
        enum hr_method method = methods[i / COUNT(sent)];
        assert_true(hr_params_decode(method, sent[i % COUNT(sent)], &params, &fault));
        assert_int_equal(hr_downgrade_is_possible(method, &params, 2), method == HR_METHOD_CHECK);
        assert_true(hr_downgrade_is_possible(method, &params, 3));
    }
}

/* --- the whole table against the first release --- */

#define P(name) HR_PARAM_BIT(HR_PARAM_##name)

/* The keys that each method takes at protocol level 0: `shapes` in rpc/params.c of commit 73447fd. It never changes. */
static const char *const released[HR_METHOD_UNKNOWN] = {
    [HR_METHOD_CHECK] = " attributes cost id peek detail ",
    [HR_METHOD_CHECK_MANY] = " requests ",
    [HR_METHOD_THROTTLE] = " key rate burst cost algorithm scope ",
    [HR_METHOD_RELEASE] = " lease ",
    [HR_METHOD_RENEW] = " lease ",
    [HR_METHOD_REFUND] = " attributes cost id ",
    [HR_METHOD_LIMITS_GET] = " name ",
    [HR_METHOD_LIMITS_DELETE] = " name ",
    [HR_METHOD_MEMBERS] = " partitions ",
    [HR_METHOD_MEMBERS_FORGET] = " name ",
    [HR_METHOD_REGIONS_REMOVE] = " name ",
    [HR_METHOD_CHAOS_CLOCK] = " steady_offset_ms wall_offset_ms ",
};

static bool was_released(enum hr_method method, struct hr_span key)
{
    char padded[64];
    (void)snprintf(padded, sizeof(padded), " %.*s ", (int)key.bytes, key.at);
    return released[method] != NULL && strstr(released[method], padded) != NULL;
}

static void exactly_the_released_keys_are_of_level_zero(void **state)
{
    (void)state;
    for (unsigned param = 0; param < HR_PARAM_COUNT; param++) {
        struct hr_span key = hr_param_key(param);
        bool is_released = false;
        for (unsigned method = 0; method < HR_METHOD_UNKNOWN; method++) {
            is_released |= was_released(method, key);
        }
        if (is_released == ((hr_params_above(0) & HR_PARAM_BIT(param)) != 0)) {
            fail_msg("%s has the wrong level", key.at);
        }
    }
    assert_int_equal(hr_params_above(HR_PROTOCOL_LEVEL), 0);
}

/* A valid value of each type, other than the default where the type alone tells that. */
#define SAMPLE_flag "\303"
#define SAMPLE_whole "\2"
#define SAMPLE_whole16 "\2"
#define SAMPLE_amount "\2"
#define SAMPLE_age "\2"
#define SAMPLE_offset "\2"
#define SAMPLE_millionths "\2"
#define SAMPLE_period "\2421s"
#define SAMPLE_status "\2"
#define SAMPLE_text "\241t"
#define SAMPLE_bytes "\241b"
#define SAMPLE_rate "\2431/s"
#define SAMPLE_key "\241k"
#define SAMPLE_name "\241n"
#define SAMPLE_lease "\331\0400123456789abcdef0123456789abcdef"
#define SAMPLE_algorithm "\254fixed_window"
#define SAMPLE_scope "\246global"
#define SAMPLE_cap "\245loose"
#define SAMPLE_on_partition "\245whole"
#define SAMPLE_durability "\246memory"
#define SAMPLE_attributes "\201\241a\241b"
#define SAMPLE_key_costs "\201\241a\002"
#define SAMPLE_actuals SAMPLE_key_costs
#define SAMPLE_invalid "\201\241i\241r"
#define SAMPLE_path "\241/"
#define SAMPLE_limits "\221\241n"
#define SAMPLE_values "\221\241v"
#define SAMPLE_maps "\x91\x80"
#define SAMPLE_requests "\220"

static struct hr_span pack_samples(uint64_t params, struct hr_packer *out)
{
#define X(name, key, field, type, ...) BYTES(SAMPLE_##type),
    static const struct hr_span samples[] = {HR_PARAM_LIST(X)};
#undef X
    hr_pack_map(out, (uint32_t)__builtin_popcountll(params));
    for (unsigned param = 0; param < HR_PARAM_COUNT; param++) {
        if ((params & HR_PARAM_BIT(param)) != 0) {
            hr_pack_text(out, hr_param_key(param));
            hr_pack_raw(out, samples[param].at, samples[param].bytes);
        }
    }
    return hr_packer_bytes(out);
}

/* Returns the keys of the downgraded request, all of which the first release must take; 0 if it is refused. */
static uint64_t downgraded_keys(enum hr_method method, uint64_t keys)
{
    static struct hr_params params;
    char sent[512], rewritten[512];
    struct hr_fault fault;
    struct hr_packer out = {.at = rewritten, .room = sizeof(rewritten)};
    struct hr_span map = pack_samples(keys, &(struct hr_packer){.at = sent, .room = sizeof(sent)});
    assert_true(hr_params_decode(method, map, &params, &fault));
    if (!hr_downgrade(method, map, 0, &params, &out)) {
        return 0;
    }
    struct hr_pairs pairs;
    struct hr_pair pair;
    assert_int_equal(hr_pairs_begin(&pairs, hr_packer_bytes(&out)), HR_OK);
    while (hr_pairs_next(&pairs, &pair) == HR_OK) {
        if (!was_released(method, pair.key)) {
            fail_msg("%s is sent with %.*s", hr_method_name(method).at, (int)pair.key.bytes, pair.key.at);
        }
    }
    assert_true(hr_params_decode(method, hr_packer_bytes(&out), &params, &fault));
    return params.present;
}

/* The parameter with those that it needs. */
static uint64_t with_needs(enum hr_param param)
{
    return HR_PARAM_BIT(param) | (param == HR_PARAM_ID_TTL_MS ? P(ID) : 0) | (param == HR_PARAM_CAP ? P(SCOPE) : 0) |
           (param == HR_PARAM_ON_PARTITION ? P(SCOPE) | P(CAP) : 0);
}

static void a_new_key_is_dropped_if_it_is_a_hint_and_else_refused(void **state)
{
    (void)state;
    for (unsigned method = 0; method < HR_METHOD_UNKNOWN; method++) {
        const struct hr_method_info *info = hr_method_info(method);
        for (unsigned param = 0; info->routing != HR_ROUTING_NONE && param < HR_PARAM_COUNT; param++) {
            uint64_t bit = HR_PARAM_BIT(param), keys = info->required | with_needs(param);
            keys &= param == HR_PARAM_ACTUAL ? ~P(COST) : keys; /* it takes the place of that */
            if (((info->required | info->optional) & bit) == 0) {
                continue;
            }
            bool is_dropped = released[method] != NULL && (hr_params_with(HR_HINT) & bit) != 0 &&
                              (param != HR_PARAM_KEY_COSTS || method == HR_METHOD_CHECK) &&
                              (param != HR_PARAM_ID_TTL_MS || method != HR_METHOD_THROTTLE); /* its id is new */
            uint64_t expected = was_released(method, hr_param_key(param)) ? keys : is_dropped ? keys & ~bit : 0;
            assert_int_equal(downgraded_keys(method, keys), expected);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_is_rewritten_or_refused),
        cmocka_unit_test(only_a_check_does_without_its_key_costs),
        cmocka_unit_test(exactly_the_released_keys_are_of_level_zero),
        cmocka_unit_test(a_new_key_is_dropped_if_it_is_a_hint_and_else_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
