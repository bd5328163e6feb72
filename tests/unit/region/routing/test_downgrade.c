#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "region/routing/downgrade.h"

#define BYTES(literal) {(literal), sizeof(literal) - 1}

#define P(name) HR_PARAM_BIT(HR_PARAM_##name)

/* The keys that HR_PARAM_LIST of commit 0a5154af lacks. */
#define NEWER (~UINT64_C(0) << HR_PARAM_FULL_PATH & ~UINT64_C(0) >> (64 - HR_PARAM_COUNT))

static void exactly_the_released_keys_are_of_level_three(void **state)
{
    (void)state;
    assert_int_equal(hr_params_above(3), NEWER);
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
#define SAMPLE_starts "\251first_use"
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

/* Returns the keys of the downgraded request; 0 if it is refused. */
static uint64_t downgraded_keys(enum hr_method method, uint64_t keys)
{
    static struct hr_params params;
    char sent[512], rewritten[512];
    struct hr_fault fault;
    struct hr_packer out = {.at = rewritten, .room = sizeof(rewritten)};
    struct hr_span map = pack_samples(keys, &(struct hr_packer){.at = sent, .room = sizeof(sent)});
    assert_true(hr_params_decode(method, map, &params, &fault));
    if (!hr_downgrade(method, map, 3, &params, &out)) {
        return 0;
    }
    assert_true(hr_params_decode(method, hr_packer_bytes(&out), &params, &fault));
    return params.present;
}

/* The parameter with those that it needs. */
static uint64_t with_needs(enum hr_param param)
{
    return HR_PARAM_BIT(param) | (param == HR_PARAM_ID_TTL_MS ? P(ID) : 0) | (param == HR_PARAM_CAP ? P(SCOPE) : 0) |
           (param == HR_PARAM_ON_PARTITION ? P(SCOPE) | P(CAP) : 0) | (param == HR_PARAM_STARTS ? P(ALGORITHM) : 0);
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
            uint64_t expected = (NEWER & bit) == 0 ? keys : (hr_params_with(HR_HINT) & bit) != 0 ? keys & ~bit : 0;
            expected &= method == HR_METHOD_REPORT ? info->required : UINT64_MAX; /* the others are for refund_on */
            assert_int_equal(downgraded_keys(method, keys), expected);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exactly_the_released_keys_are_of_level_three),
        cmocka_unit_test(a_new_key_is_dropped_if_it_is_a_hint_and_else_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
