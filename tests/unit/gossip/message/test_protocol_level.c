/* Protocol levels: read from incarnations, and the lowest one of a region or cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "gossip/message/generation.h"
#include "gossip/message/protocol_level.h"

static void refutations_keep_level_and_generation(void **state)
{
    (void)state;
    assert_int_equal(hr_first_incarnation(7, 0), hr_generation_begin(7));
    for (uint32_t level = 0; level <= HR_INCARNATION_LEVEL_MAX; level++) {
        uint64_t first = hr_first_incarnation(7, level);
        assert_int_equal(hr_incarnation_level(first), level);
        assert_int_equal(hr_incarnation_level(first + 10000), level);
        assert_int_equal(hr_generation_of(first + 10000), 7);
        assert_int_equal(hr_member_is_too_old(&(struct hr_member){.incarnation = first + 10000}), level < 3);
    }
}

static void dead_members_count_and_departed_or_refused_ones_do_not(void **state)
{
    (void)state;
    struct hr_member all[] = {
        {.incarnation = hr_first_incarnation(3, HR_PROTOCOL_LEVEL), .level = HR_PROTOCOL_LEVEL, .region = "eu"},
        {.incarnation = hr_first_incarnation(9, 3), .region = "us", .state = HR_MEMBER_DEAD},
    };
    const struct hr_members members = {.all = all, .count = 2};
    assert_int_equal(hr_region_level(&members), HR_PROTOCOL_LEVEL);
    assert_int_equal(hr_cluster_level(&members), 3);
    assert_ptr_equal(hr_member_below_level(&members, 4), &all[1]);
    all[1].incarnation = hr_first_incarnation(9, 2);
    assert_int_equal(hr_cluster_level(&members), HR_PROTOCOL_LEVEL);
    assert_null(hr_member_below_level(&members, 4));
    all[1].incarnation = hr_first_incarnation(9, 3);
    all[1].state = HR_MEMBER_LEFT;
    assert_int_equal(hr_cluster_level(&members), HR_PROTOCOL_LEVEL);
    assert_int_equal(hr_region_level(NULL), HR_PROTOCOL_LEVEL);
}

/* Nodes of released versions read these numbers, and a kind's level decides whether they are sent it. */
static void released_kinds_keep_number_level_and_channel(void **state)
{
    (void)state;
    static const struct {
        enum hr_peer_message_kind kind;
        uint8_t number, level, channel;
    } released[] = {
        {HR_PEER_MESSAGE_SWIM, 1, 0, 0},
        {HR_PEER_MESSAGE_CAPS, 2, 0, 0},
        {HR_PEER_MESSAGE_HEARTBEAT, 3, 0, 1},
        {HR_PEER_MESSAGE_STREAM, 4, 0, 1},
        {HR_PEER_MESSAGE_CALL, 5, 0, 1},
        {HR_PEER_MESSAGE_ANSWER, 6, 0, 1},
        {HR_PEER_MESSAGE_HOLD, 7, 0, 1},
        {HR_PEER_MESSAGE_HELD, 8, 0, 1},
        {HR_PEER_MESSAGE_OUTCOME, 9, 0, 1},
        {HR_PEER_MESSAGE_CLOCK, 10, 0, 1},
        {HR_PEER_MESSAGE_CATALOG, 11, 0, 0},
        {HR_PEER_MESSAGE_OWNERSHIP, 12, 0, 1},
        {HR_PEER_MESSAGE_NUDGE, 13, 0, 1},
        {HR_PEER_MESSAGE_CROSS_SHARD, 14, 0, 1},
        {HR_PEER_MESSAGE_CROSS_SHARD_DONE, 15, 0, 1},
        {HR_PEER_MESSAGE_USAGE, 16, 1, 0},
        {HR_PEER_MESSAGE_STANDBY_HOLD, 17, 1, 1},
        {HR_PEER_MESSAGE_STANDBY_HELD, 18, 1, 1},
        {HR_PEER_MESSAGE_LATE_CHARGES, 19, 1, 1},
        {HR_PEER_MESSAGE_SIGNALS, 20, 1, 1},
        {HR_PEER_MESSAGE_LISTS, 21, 1, 0},
        {HR_PEER_MESSAGE_ACTIVITY, 22, 2, 1},
        {HR_PEER_MESSAGE_HOT, 23, 2, 1},
        {HR_PEER_MESSAGE_RELOAD, 24, 2, 1},
        {HR_PEER_MESSAGE_BACKUP, 26, 3, 1},
        {HR_PEER_MESSAGE_PLACEMENT, 27, 3, 1},
        {HR_PEER_MESSAGE_OVERRIDES, 28, 3, 0},
        {HR_PEER_MESSAGE_CATCH_UP, 29, 4, 0},
        {HR_PEER_MESSAGE_UNUSED, 32, 6, 1},
        {HR_PEER_MESSAGE_DETOUR, 33, 6, 0},
        {HR_PEER_MESSAGE_REMOTE_CLOCK, 34, 6, 0},
        {HR_PEER_MESSAGE_DRIFT, 35, 6, 0},
    };
    for (size_t i = 0; i < sizeof(released) / sizeof(released[0]); i++) {
        assert_int_equal(released[i].kind, released[i].number);
        assert_int_equal(hr_peer_message_info(released[i].kind)->channel, released[i].channel);
        for (uint32_t level = 0; level <= HR_PROTOCOL_LEVEL; level++) {
            const struct hr_member member = {.incarnation = hr_first_incarnation(1, level), .level = (uint8_t)level};
            assert_int_equal(hr_member_understands(&member, released[i].kind), level >= released[i].level);
        }
    }
}

static void every_kind_is_consistent(void **state)
{
    (void)state;
    assert_false(hr_peer_message_is_known(0));
    assert_false(hr_peer_message_is_known(HR_PEER_MESSAGE_KIND_MAX + 1));
    for (enum hr_peer_message_kind kind = 1; kind <= HR_PEER_MESSAGE_KIND_MAX; kind++) {
        const struct hr_peer_message_info *info = hr_peer_message_info(kind);
        bool is_regional = info->senders == HR_SENDERS_REGION || info->senders == HR_SENDERS_OWN_NODE;
        assert_true(info->level <= HR_PROTOCOL_LEVEL);
        assert_true(is_regional || info->channel == HR_CHANNEL_GOSSIP);
        assert_true(is_regional || info->receiver == HR_RECEIVER_NODE);
        assert_true(info->senders != HR_SENDERS_OWN_NODE || info->receiver == HR_RECEIVER_WORKER);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refutations_keep_level_and_generation),
        cmocka_unit_test(dead_members_count_and_departed_or_refused_ones_do_not),
        cmocka_unit_test(released_kinds_keep_number_level_and_channel),
        cmocka_unit_test(every_kind_is_consistent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
