/* The bounded tables of keys, their names, and the lists that are made of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "node/admin/dashboard/dashboard.h"
#include "node/text/value_text.h"

static const struct hr_safe_attributes safe = {2, {"ip", "plan"}};
static struct hr_sighting tables[2][HR_SIGHTINGS_MAX];
static struct hr_sighting_list list;

static int set_up(void **state)
{
    (void)state;
    memset(tables, 0, sizeof(tables));
    memset(&list, 0, sizeof(list));
    return 0;
}

static struct hr_sighting *see(struct hr_sighting *table, uint64_t key, hr_ns at)
{
    const struct hr_observation observation = {.rate_ppm = HR_PPM / 2, .now.steady = at};
    struct hr_sighting *sighting =
        hr_sightings_note(table, HR_SIGHTINGS_MAX, (struct hr_id128){.hi = 1, .lo = key}, &observation);
    hr_key_name_write(&sighting->name, &(struct hr_key_attributes){0}, &observation, &safe);
    return sighting;
}

/* The first `key_count` attributes are the key. */
static void assert_name(const struct hr_attribute *attributes, uint32_t count, uint32_t key_count, const char *wanted)
{
    struct hr_key_attributes key = {.count = key_count};
    struct hr_key_name name;
    char packed[2 * HR_KEY_NAME_BYTES_MAX], json[1024] = "";
    struct hr_packer out = {packed, sizeof(packed), 0};
    struct hr_map map = hr_map_begin(&out);
    memcpy(key.at, attributes, key_count * sizeof(*attributes));
    hr_key_name_write(&name, &key, &(struct hr_observation){.attributes = attributes, .attribute_count = count}, &safe);
    hr_key_name_add(&name, &map);
    FILE *file = fmemopen(json, sizeof(json), "w");
    assert_non_null(file);
    assert_int_equal(hr_value_print_json(file, hr_packer_bytes(&out)), HR_OK);
    assert_int_equal(fclose(file), 0);
    assert_non_null(strstr(json, wanted));
}

static void a_name_has_only_safe_values(void **state)
{
    const struct hr_attribute attributes[] = {{HR_SPAN("ip"), HR_SPAN("192.0.2.1")},
                                              {HR_SPAN("user"), HR_SPAN("ann")},
                                              {HR_SPAN("token"), HR_SPAN("secret")},
                                              {HR_SPAN("plan"), HR_SPAN("pro")}};
    (void)state;
    assert_name(attributes, 4, 2, "{\"key\":{\"ip\":\"192.0.2.1\",\"user\":null},\"attributes\":{\"plan\":\"pro\"}}");
    assert_name(&(struct hr_attribute){HR_SPAN("ip"), HR_SPAN("\xff")}, 1, 1, "{\"ip\":null}");
}

static void a_value_of_any_length_is_whole_or_withheld(void **state)
{
    char value[HR_ATTRIBUTE_VALUE_BYTES_MAX], whole[sizeof(value) + 16];
    struct hr_attribute attributes[HR_KEY_ATTRIBUTES_MAX];
    (void)state;
    memset(value, 'x', sizeof(value));
    for (size_t bytes = 0; bytes <= sizeof(value); bytes++) {
        attributes[0] = (struct hr_attribute){HR_SPAN("ip"), {value, bytes}};
        for (size_t i = 1; i < HR_KEY_ATTRIBUTES_MAX; i++) {
            attributes[i] = (struct hr_attribute){{value, HR_ATTRIBUTE_NAME_BYTES_MAX - i}, {value, bytes}};
        }
        attributes[HR_KEY_ATTRIBUTES_MAX - 1].name = HR_SPAN("plan");
        (void)snprintf(whole, sizeof(whole), "{\"ip\":\"%.*s\"", (int)bytes, value);
        assert_name(attributes, HR_KEY_ATTRIBUTES_MAX, HR_KEY_ATTRIBUTES_MAX - 1,
                    bytes <= 216 ? whole : "{\"ip\":null");
    }
}

static void a_frequent_key_outlasts_a_flood_of_others(void **state)
{
    (void)state;
    for (hr_ns i = 1; i <= 10000; i++) {
        (void)see(tables[0], i % 20 == 0 ? 0 : (uint64_t)i, i);
    }
    hr_sighting_list_add(&list, tables[0], 10000);
    assert_int_equal(list.count, HR_SIGHTINGS_LISTED_MAX);
    assert_int_equal(list.at[0].id.lo, 0);
    assert_int_equal(list.at[0].decisions, 1000);
    assert_null(hr_sightings_find(tables[0], HR_SIGHTINGS_MAX, (struct hr_id128){.hi = 1, .lo = 1}));
}

static void workers_are_added_up_and_recent_denials_come_first(void **state)
{
    const hr_ns now = HR_HISTORY_NS + HR_NS_PER_S;
    (void)state;
    (void)see(tables[0], 1, 0); /* too old */
    (void)see(tables[0], 2, 0); /* begins anew below */
    for (int i = 0; i < 9; i++) {
        (void)see(tables[0], 3, now - 60 * HR_NS_PER_S);
    }
    (void)see(tables[0], 2, now);
    (void)see(tables[1], 2, now);
    hr_sighting_list_add(&list, tables[0], now);
    hr_sighting_list_add(&list, tables[1], now);
    assert_int_equal(list.count, 2);
    assert_int_equal(list.at[0].decisions, 4);
    assert_int_equal(list.at[1].decisions, 18);
}

static void the_fullest_quotas_are_listed_within_the_room(void **state)
{
    (void)state;
    for (uint64_t i = 1; i <= 30; i++) {
        struct hr_sighting *sighting = see(tables[0], i, 0);
        sighting->capacity = HR_COST_MAX;
        sighting->used = HR_COST_MAX / 30 * i;
    }
    hr_sighting_list_add(&list, tables[0], 0);
    assert_int_equal(list.at[0].id.lo, 30);
    assert_int_equal(list.at[HR_SIGHTINGS_LISTED_MAX - 1].id.lo, 11);
    for (size_t room = 0; room < 2000; room += 50) {
        struct hr_packer out = {0};
        hr_sighting_list_pack(&list, 0, room, &out);
        assert_in_range(out.wanted + 150, room, room + 153);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_has_only_safe_values),
        cmocka_unit_test(a_value_of_any_length_is_whole_or_withheld),
        cmocka_unit_test_setup(a_frequent_key_outlasts_a_flood_of_others, set_up),
        cmocka_unit_test_setup(workers_are_added_up_and_recent_denials_come_first, set_up),
        cmocka_unit_test_setup(the_fullest_quotas_are_listed_within_the_room, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
