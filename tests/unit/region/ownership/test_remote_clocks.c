#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "gossip/message/protocol_level.h"
#include "region/ownership/remote_clocks.h"

#define SECONDS(n) ((n) * HR_NS_PER_S)
#define NOW SECONDS(1000)
#define AHEAD SECONDS(1700000000) /* true time, as an offset from the steady clock */
#define MEMBERS 5

/* This node, and one of each of four other regions. */
static struct hr_member all[MEMBERS];
static struct hr_members members = {all, MEMBERS, MEMBERS, 0, 1};
static struct hr_remote_clocks clocks;

static int set_up(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < MEMBERS; i++) {
        all[i] = (struct hr_member){
            .id = i + 1, .incarnation = hr_first_incarnation(1, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL};
        (void)snprintf(all[i].region, sizeof(all[i].region), "r%u", i);
    }
    clocks = (struct hr_remote_clocks){.members = &members};
    return 0;
}

static void hear(uint32_t member, struct hr_remote_clock_message message)
{
    uint8_t body[HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX];
    const size_t bytes = hr_remote_clock_message_encode(&message, body);
    assert_true(hr_remote_clocks_receive(&clocks, member, (struct hr_span){(const char *)body, bytes}, NOW));
}

static void hear_at_once(uint32_t member, int64_t off_ns)
{
    hear(member, (struct hr_remote_clock_message){{NOW + AHEAD + off_ns}, 1, .echo = NOW});
}

static int64_t first_reported_s(void)
{
    struct hr_clock_report report = {0};
    hr_remote_clocks_compare(&clocks, AHEAD, NOW, &report);
    assert_int_equal(report.count, 1);
    return report.others[0].ahead_s;
}

static void half_of_the_regions_that_are_heard_confirm(void **state)
{
    (void)state;
    const int64_t stepped = AHEAD + SECONDS(3600);
    assert_false(hr_remote_clocks_confirm(&clocks, stepped, NOW));
    hear_at_once(1, SECONDS(3610));
    hear_at_once(2, 0);
    assert_true(hr_remote_clocks_confirm(&clocks, stepped, NOW));
    hear_at_once(3, SECONDS(3611));
    assert_false(hr_remote_clocks_confirm(&clocks, stepped, NOW));
    hear_at_once(4, SECONDS(3590));
    assert_true(hr_remote_clocks_confirm(&clocks, stepped, NOW));
    assert_false(hr_remote_clocks_confirm(&clocks, stepped, NOW + SECONDS(3)));
}

static void a_late_message_neither_confirms_a_step_back_nor_is_reported(void **state)
{
    (void)state;
    const hr_ns sent_at = NOW - SECONDS(30);
    hear(1, (struct hr_remote_clock_message){{sent_at + AHEAD}, 1, .echo = sent_at});
    assert_false(hr_remote_clocks_confirm(&clocks, AHEAD - SECONDS(30), NOW));
    assert_int_equal(first_reported_s(), 0);

    hear(1, (struct hr_remote_clock_message){{sent_at + AHEAD}, 1, .echo = 0}); /* it has not heard this node yet */
    assert_false(hr_remote_clocks_confirm(&clocks, AHEAD - SECONDS(30), NOW));
    assert_int_equal(first_reported_s(), 0);
}

static void offsets_are_reported_from_ten_seconds(void **state)
{
    (void)state;
    static const int64_t cases_s[][2] = {{0, 0}, {9, 0}, {-9, 0}, {10, 10}, {-10, -10}, {-300, -300}};
    for (size_t i = 0; i < sizeof(cases_s) / sizeof(cases_s[0]); i++) {
        hear_at_once(1, SECONDS(cases_s[i][0]));
        assert_int_equal(first_reported_s(), cases_s[i][1]);
    }
    hear(1, (struct hr_remote_clock_message){{HR_TIME_NS_MAX}, HR_TIME_NS_MAX, .echo = HR_TIME_NS_MAX});
    assert_int_equal(first_reported_s(), (HR_TIME_NS_MAX - NOW - AHEAD) / HR_NS_PER_S);
}

static void only_regions_of_this_release_can_confirm(void **state)
{
    (void)state;
    for (uint32_t i = 2; i < MEMBERS; i++) {
        all[i].incarnation = hr_first_incarnation(1, 5);
    }
    clocks.expects_regions = true;
    all[1].state = HR_MEMBER_DEAD;
    assert_true(hr_remote_clocks_can_confirm(&clocks));
    all[1].state = HR_MEMBER_LEFT;
    assert_false(hr_remote_clocks_can_confirm(&clocks));

    for (uint32_t i = 2; i < MEMBERS; i++) {
        all[i].state = HR_MEMBER_LEFT;
    }
    assert_true(hr_remote_clocks_can_confirm(&clocks));
    clocks.expects_regions = false;
    assert_false(hr_remote_clocks_can_confirm(&clocks));
}

static void only_an_answer_or_a_death_ends_the_wait_for_a_member(void **state)
{
    (void)state;
    all[3].incarnation = hr_first_incarnation(1, 5);
    assert_false(hr_remote_clocks_await_answer(&clocks));
    hr_remote_clocks_ask(&clocks);
    hear(1, (struct hr_remote_clock_message){{NOW + AHEAD}, 1, NOW, .is_answer = true});
    all[4].state = HR_MEMBER_DEAD;
    hear_at_once(2, 0);
    hear(2, (struct hr_remote_clock_message){{NOW + AHEAD}, 1, NOW, .is_question = true});
    assert_true(hr_remote_clocks_await_answer(&clocks));
    hear(2, (struct hr_remote_clock_message){{NOW + AHEAD}, 1, NOW, .is_answer = true});
    assert_false(hr_remote_clocks_await_answer(&clocks));
}

static void malformed_messages_are_refused(void **state)
{
    (void)state;
    char body[HR_REMOTE_CLOCK_MESSAGE_BYTES_MAX] = {0};
    assert_false(hr_remote_clocks_receive(&clocks, 1, (struct hr_span){body, sizeof(body)}, NOW));
    body[sizeof(body) - 1] = 4; /* an unknown flag */
    assert_false(hr_remote_clocks_receive(&clocks, 1, (struct hr_span){body, sizeof(body)}, NOW));
    assert_false(hr_remote_clocks_receive(&clocks, 1, (struct hr_span){body, sizeof(body) - 2}, NOW));
    for (size_t field = 0; field < 3; field++) {
        memset(body, 0, sizeof(body));
        memset(body + 8 * field, 0xff, 8);
        assert_false(hr_remote_clocks_receive(&clocks, 1, (struct hr_span){body, sizeof(body) - 1}, NOW));
    }
}

static void a_step_waits_until_all_other_regions_are_lost(void **state)
{
    (void)state;
    clocks.expects_regions = true;
    for (uint32_t i = 1; i < MEMBERS; i++) {
        assert_true(hr_remote_clocks_can_confirm(&clocks));
        hear_at_once(i, 0);
        clocks.lost.names[clocks.lost.count++] = hr_span_of(all[i].region);
        assert_false(hr_remote_clocks_confirm(&clocks, AHEAD, NOW));
    }
    assert_true(hr_remote_clocks_can_confirm(&clocks)); /* a region of the node file has not been met */
    clocks.lost.are_all_others = true;
    assert_false(hr_remote_clocks_can_confirm(&clocks));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(half_of_the_regions_that_are_heard_confirm, set_up),
        cmocka_unit_test_setup(a_late_message_neither_confirms_a_step_back_nor_is_reported, set_up),
        cmocka_unit_test_setup(offsets_are_reported_from_ten_seconds, set_up),
        cmocka_unit_test_setup(only_regions_of_this_release_can_confirm, set_up),
        cmocka_unit_test_setup(only_an_answer_or_a_death_ends_the_wait_for_a_member, set_up),
        cmocka_unit_test_setup(malformed_messages_are_refused, set_up),
        cmocka_unit_test_setup(a_step_waits_until_all_other_regions_are_lost, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
