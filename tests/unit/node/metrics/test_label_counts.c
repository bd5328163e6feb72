/* Label counts: no request is lost, whatever the values, and the bounds hold. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/rng.h"
#include "node/metrics/metrics_labels.h"

struct table {
    struct hr_label_counts counts;
    void *memory;
};

static struct table table_of(uint32_t values_max)
{
    const struct hr_labels labels = {2, values_max, {"route", "plan"}};
    struct table table;
    struct hr_bump bump = {0};
    hr_label_counts_init(&table.counts, &labels, &bump);
    table.memory = calloc(1, bump.taken);
    assert_non_null(table.memory);
    hr_label_counts_init(&table.counts, &labels, &(struct hr_bump){.at = table.memory});
    return table;
}

static void admit(struct table *table, const char *route, const char *plan, hr_ns now)
{
    const struct hr_attribute attributes[] = {{HR_SPAN("plan"), hr_span_of(plan)},
                                              {HR_SPAN("route"), hr_span_of(route)}};
    hr_label_counts_add(&table->counts, attributes, 2, (struct hr_label_amounts){.allowed = 1, .now = now});
}

/* NULL stands for any value. */
static uint64_t admitted(const struct table *table, const char *route, const char *plan)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < table->counts.series_count; i++) {
        if ((route == NULL || hr_span_equal(hr_label_counts_value(&table->counts, i, 0), hr_span_of(route))) &&
            (plan == NULL || hr_span_equal(hr_label_counts_value(&table->counts, i, 1), hr_span_of(plan)))) {
            sum += table->counts.series[i].allowed;
        }
    }
    return sum;
}

static void a_flood_of_routes_displaces_neither_known_routes_nor_plans(void **state)
{
    (void)state;
    struct table worker = table_of(1), node = table_of(1);
    admit(&worker, "search", "pro", 1);
    hr_label_counts_move(&worker.counts, &node.counts);
    admit(&worker, "junk", "pro", 2);
    admit(&worker, "search", "pro", 2);
    hr_label_counts_move(&worker.counts, &node.counts);
    assert_int_equal(admitted(&node, "search", "pro"), 2);
    assert_int_equal(admitted(&node, "(other)", "pro"), 1);
    assert_int_equal(admitted(&worker, NULL, NULL), 0);
    free(worker.memory);
    free(node.memory);
}

static void an_idle_value_makes_room_for_another(void **state)
{
    (void)state;
    struct table table = table_of(2);
    admit(&table, "old", "pro", 1);
    admit(&table, "busy", "pro", 2);
    hr_label_counts_expire(&table.counts, 2);
    admit(&table, "new", "pro", 3);
    admit(&table, "busy", "pro", 3);
    assert_int_equal(admitted(&table, "old", NULL), 0);
    assert_int_equal(admitted(&table, "new", "pro"), 1);
    assert_int_equal(admitted(&table, "busy", "pro"), 2);
    free(table.memory);
}

static void random_values_are_all_counted_within_the_bounds(void **state)
{
    (void)state;
    enum { VALUES = 20, ROUNDS = 20, EACH = 2000 };
    struct table table = table_of(VALUES);
    struct hr_rng rng = {1};
    for (hr_ns round = 0; round < ROUNDS; round++) {
        uint64_t before = admitted(&table, NULL, NULL);
        for (hr_ns i = 0; i < EACH; i++) {
            char route[8], plan[8];
            (void)snprintf(route, sizeof(route), "r%u", (unsigned)hr_rng_below(&rng, VALUES + 5));
            (void)snprintf(plan, sizeof(plan), "p%u", (unsigned)hr_rng_below(&rng, VALUES + 5));
            admit(&table, route, plan, round * EACH + i);
        }
        assert_int_equal(admitted(&table, NULL, NULL), before + EACH);
        assert_in_range(table.counts.series_count, VALUES * HR_LABEL_SERIES_PER_VALUE,
                        VALUES * HR_LABEL_SERIES_PER_VALUE + 1);
        assert_in_range(table.counts.dictionaries[0].count, 1, VALUES);
        hr_label_counts_expire(&table.counts, (round + 1) * EACH - (hr_ns)hr_rng_below(&rng, 100));
    }
    hr_label_counts_expire(&table.counts, INT64_MAX);
    assert_int_equal(table.counts.dictionaries[0].count + table.counts.dictionaries[1].count, 0);
    free(table.memory);
}

static void every_attribute_gets_a_name_that_prometheus_takes(void **state)
{
    (void)state;
    static const char *const names[][2] = {{"route", "route"},       {"x-plan.id", "x_plan_id"},
                                           {"job", "attribute_job"}, {"result", "attribute_result"},
                                           {"2fa", "attribute_2fa"}, {"__name__", "attribute___name__"}};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        char name[HR_LABEL_NAME_BYTES];
        hr_label_name(hr_span_of(names[i][0]), name);
        assert_string_equal(name, names[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_flood_of_routes_displaces_neither_known_routes_nor_plans),
        cmocka_unit_test(an_idle_value_makes_room_for_another),
        cmocka_unit_test(random_values_are_all_counted_within_the_bounds),
        cmocka_unit_test(every_attribute_gets_a_name_that_prometheus_takes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
