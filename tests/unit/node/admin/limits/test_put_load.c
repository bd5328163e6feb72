/* A put skips the limits that it leaves as they are. Whatever is put, deleted or reverted, the result must be that of
 * loading every limit anew. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"
#include "limiter/limiter_state.h"
#include "limiter/memory/accounts.h"
#include "node/admin/limits/catalog.h"
#include "node/admin/limits/limits.h"
#include "node/audit/policy_version.h"

#define START_NS (INT64_C(1700000000) * HR_NS_PER_S)
#define NAMES 24
#define SET_WORDS 4096

static const struct hr_now now = {START_NS, {START_NS}};
static const struct hr_hash_key secret = {{1}};
static const struct hr_limiter_sizes sizes = {
    .counters_max = 4096, .leases_max = 8, .log_blocks_max = 8, .limits_max = 64};

static void stage_any(struct hr_catalog *catalog, struct hr_rng *rng, uint64_t time)
{
    static const char *const forms[] = {"key: a, quota: 9/month",
                                        "key: a, quota: 5/month",
                                        "key: b, quota: 9/month",
                                        "key: a, quota: 9/month, shard_by: b",
                                        "key: a, quota: 9/month, mode: shadow",
                                        "key: b, rate: 7/24h, when: {c: x}",
                                        "rate: 90/s, when: {c: [x, y]}",
                                        "rate: 80/s, when: {c: [x, z]}",
                                        "key: b, rate: 9/24h, when: {c: x}",
                                        "key: b, rate: 9/24h, when: {c: a-value-of-more-than-16-bytes}"};
    char name[8], json[96];
    struct hr_problem problem;
    uint64_t form = hr_rng_below(rng, 12);
    (void)snprintf(name, sizeof(name), "l%u", (unsigned)hr_rng_below(rng, NAMES));
    (void)snprintf(json, sizeof(json), "{name: %s, %s}", name, forms[form % 10]);
    const struct hr_span value = form == 10 ? HR_SPAN("") : form == 11 ? HR_LIMIT_REVERTED : hr_span_of(json);
    assert_true(hr_catalog_stage(catalog, &(struct hr_limit_record){{time, 1}, hr_span_of(name), value}, &problem));
}

static void check_alike(struct hr_limiter *const limiters[2], struct hr_rng *rng)
{
    static struct hr_decision decisions[2];
    const struct hr_span values[] = {HR_SPAN("x"), HR_SPAN("y"), HR_SPAN("z"),
                                     HR_SPAN("a-value-of-more-than-16-bytes")};
    const struct hr_attribute attributes[] = {{HR_SPAN("a"), values[hr_rng_below(rng, 3)]},
                                              {HR_SPAN("b"), values[hr_rng_below(rng, 3)]},
                                              {HR_SPAN("c"), values[hr_rng_below(rng, 4)]}};
    const struct hr_request request = {attributes, 3, .cost = 1};
    for (int i = 0; i < 2; i++) {
        assert_int_equal(hr_limiter_check(limiters[i], &request, now, &decisions[i]), HR_OK);
    }
    assert_int_equal(decisions[0].row_count, decisions[1].row_count);
    for (uint32_t i = 0; i < decisions[0].row_count; i++) {
        assert_ptr_equal(decisions[0].rows[i].limit, decisions[1].rows[i].limit);
        assert_int_equal(decisions[0].rows[i].remaining, decisions[1].rows[i].remaining);
    }
    assert_int_equal(hr_limiter_dormant(limiters[0]).counters, hr_limiter_dormant(limiters[1]).counters);
}

/* The same limits, without what the catalog knows of the set before. */
static void rebuild(const struct hr_limit_set *set, struct hr_limit_set *whole, max_align_t memory[SET_WORDS])
{
    assert_int_equal(hr_limit_set_build(whole, set->limits, set->limit_count, memory, SET_WORDS * sizeof(*memory)),
                     HR_OK);
    whole->deleted = set->deleted;
    whole->deleted_count = set->deleted_count;
}

/* A reload merges the file and the changes anew. */
static void check_order(struct hr_catalog *catalog, struct hr_span text)
{
    struct hr_problem problem;
    const struct hr_limit_set *set = hr_catalog_set(catalog);
    const struct hr_limit_set *merged =
        hr_catalog_prepare_reload(catalog, hr_limits_file_parse(text, "limits", &problem), &problem);
    assert_int_equal(set->limit_count, merged->limit_count);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        assert_true(hr_span_equal(set->limits[i].name, merged->limits[i].name));
        assert_true(hr_span_equal(set->packed[i], merged->packed[i]));
    }
    uint32_t overruled = hr_catalog_overruled(catalog, HR_SPAN("l0")) != HR_NOT_OVERRULED;
    overruled += hr_catalog_overruled(catalog, HR_SPAN("l1")) != HR_NOT_OVERRULED;
    assert_int_equal(hr_catalog_overruled_count(catalog), overruled);
}

static void run(uint64_t seed, uint32_t *refused, uint32_t *extended)
{
    struct hr_rng rng = {seed};
    struct hr_problem problem;
    struct hr_limit_set plain[2];
    struct hr_policy_version versions[2] = {0};
    static max_align_t set_memory[2][SET_WORDS];
    const struct hr_span text =
        HR_SPAN("limits: [{name: l0, key: a, quota: 3/month}, {name: l1, key: b, rate: 4/24h}]");
    struct hr_catalog *catalog = hr_catalog_new_with(NULL, hr_limits_file_parse(text, "limits", &problem), &problem);
    size_t bytes = hr_limiter_bytes(&sizes);
    char *memory = calloc(2, bytes + 64);
    struct hr_limiter *limiters[2];
    for (size_t i = 0; i < 2; i++) {
        char *at = memory + i * (bytes + 64);
        limiters[i] = hr_limiter_init(&sizes, &secret, at + -(uintptr_t)at % 64, bytes);
    }
    for (uint64_t step = 1; step < 300; step++) {
        for (uint64_t i = hr_rng_chance(&rng, 1, 5) ? 0 : 3; i < 4; i++) {
            stage_any(catalog, &rng, 4 * step + i);
        }
        const struct hr_limit_set *old = hr_catalog_set(catalog), *set = hr_catalog_prepare_staged(catalog, &problem);
        struct hr_limit_set *whole = &plain[step % 2];
        versions[1].is_known = false;
        rebuild(set, whole, set_memory[step % 2]);
        bool is_kept = hr_limits_keep_placement(old, set, &problem);
        assert_int_equal(is_kept, hr_limits_keep_placement(old, whole, &problem));
        *extended += set->is_extension;
        *refused += !is_kept;
        hr_policy_version_update(&versions[0], &secret, set, (uint32_t)step);
        hr_policy_version_update(&versions[1], &secret, whole, 1);
        assert_memory_equal(versions[0].digits, versions[1].digits, HR_POLICY_VERSION_BYTES);
        assert_int_equal(hr_limiter_load(limiters[0], set, now), HR_OK);
        assert_int_equal(hr_limiter_load(limiters[1], whole, now), HR_OK);
        hr_catalog_commit(catalog);
        check_order(catalog, text);
        for (int i = 0; i < 3; i++) {
            check_alike(limiters, &rng);
        }
    }
    hr_catalog_free(catalog);
    free(memory);
}

static void a_put_has_the_effect_of_a_whole_load(void **state)
{
    uint32_t refused = 0, extended = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        run(seed, &refused, &extended);
    }
    assert_true(refused > 0 && extended > 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_put_has_the_effect_of_a_whole_load)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
