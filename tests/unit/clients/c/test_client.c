/* libheadroom without a node: options, structs of other versions, and decisions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "clients/c/answer_msgpack.h"
#include "clients/c/frame.h"
#include "clients/c/headroom.h"

#define BYTES(literal) ((struct headroom_bytes){literal, sizeof(literal) - 1})

static enum headroom_status open_and_close(const void *options)
{
    struct headroom *client;
    enum headroom_status status = headroom_open(options, &client);
    assert_int_equal(headroom_error(client)[0] == '\0', status == HEADROOM_OK);
    headroom_close(client);
    return status;
}

static void nodes_are_a_list_of_addresses(void **state)
{
    static const char *const good[] = {"a:1", "[::1]:7400", " a.example.:65535 , b_c:2,", "a:1 b:2\n", ""};
    static const char *const bad[] = {"a", "a:", ":1", "a:0", "a:65536", "a:1x", "::1:7400", "[::1]", "a:1;b:2", ","};
    struct headroom_options options = {.size = sizeof(options)};
    (void)state;
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        options.nodes = good[i];
        assert_int_equal(open_and_close(&options), HEADROOM_OK);
    }
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        options.nodes = bad[i];
        assert_int_equal(open_and_close(&options), HEADROOM_INVALID_ARGUMENT);
    }
    assert_int_equal(open_and_close(NULL), HEADROOM_OK);
}

static void options_of_a_later_version_work_unless_they_ask_for_more(void **state)
{
    struct {
        struct headroom_options known;
        uint64_t added;
    } later = {{.size = sizeof(later)}, 0};
    (void)state;
    assert_int_equal(open_and_close(&later), HEADROOM_OK);
    later.added = 1;
    assert_int_equal(open_and_close(&later), HEADROOM_INVALID_ARGUMENT);
    later.known.size = 0;
    assert_int_equal(open_and_close(&later), HEADROOM_INVALID_ARGUMENT);
    later.known = (struct headroom_options){.size = sizeof(later.known), .flags = 1U << 20};
    assert_int_equal(open_and_close(&later), HEADROOM_INVALID_ARGUMENT);
}

static void a_malformed_call_is_refused_before_it_is_sent(void **state)
{
    const struct headroom_attribute nameless = {NULL, "v"};
    const struct headroom_request request = {.size = sizeof(request), .attributes = &nameless, .attribute_count = 1};
    const struct headroom_decision *decision;
    struct headroom *client;
    (void)state;
    assert_int_equal(headroom_open(NULL, &client), HEADROOM_OK);
    assert_int_equal(headroom_check(client, &request, 1, &decision), HEADROOM_INVALID_ARGUMENT);
    assert_false(decision->allowed);
    assert_int_equal(headroom_charge(client, NULL, 1, NULL), HEADROOM_INVALID_ARGUMENT);
    assert_int_equal(headroom_release(client, NULL, NULL), HEADROOM_INVALID_ARGUMENT);
    assert_int_equal(headroom_call(client, "status", BYTES("\x81"), 0, NULL), HEADROOM_INVALID_ARGUMENT);
    assert_int_equal(headroom_call(client, "status", BYTES("\x80\x80"), 0, NULL), HEADROOM_INVALID_ARGUMENT);
    assert_int_equal(headroom_socket(client), -1);
    headroom_close(client);
}

static void a_header_that_claims_too_much_is_refused_at_once(void **state)
{
    struct hrc_frame array = {0}, text = {0}, plausible = {0};
    (void)state;
    assert_int_equal(hrc_frame_scan(&array, BYTES("\xdd\xff\xff\xff\xff")), HRC_FRAME_INVALID);
    assert_int_equal(hrc_frame_scan(&text, BYTES("\xdb\x01\x00\x00\x00")), HRC_FRAME_INVALID);
    assert_int_equal(hrc_frame_scan(&plausible, BYTES("\xdd\x00\x10\x00\x00")), HRC_FRAME_PARTIAL);
}

/* In octal, because a hexadecimal escape would swallow the letters after it. */
static void every_member_of_a_decision_is_read(void **state)
{
    static const char encoded[] = "\212\257warning_percent\120"
                                  "\247allowed\302\250degraded\303\247warning\303\256retry_after_ms\377\250delay_ms\007"
                                  "\252decided_by\241a\246reason\245block\245added\220\246limits\221"
                                  "\210\244name\241b\247allowed\303\244mode\246shadow\245limit\012\251remaining\011"
                                  "\256retry_after_ms\002\256reset_after_ms\003\245lease\241c";
    struct msgpack_zone *arena = hrc_arena_new();
    struct headroom_decision decision;
    (void)state;
    assert_true(hrc_decode_decision(arena, BYTES(encoded), &decision));
    assert_true(!decision.allowed && decision.degraded && decision.warning && decision.failure == HEADROOM_OK);
    assert_true(decision.retry_after_ms == -1 && decision.delay_ms == 7 && decision.limit_count == 1);
    assert_int_equal(decision.warning_percent, 80);
    assert_string_equal(decision.decided_by, "a");
    assert_string_equal(decision.reason, "block");
    const struct headroom_limit *limit = decision.limits[0];
    assert_true(limit->allowed && limit->shadow && limit->limit == 10 && limit->remaining == 9);
    assert_true(limit->retry_after_ms == 2 && limit->reset_after_ms == 3);
    assert_string_equal(limit->name, "b");
    assert_string_equal(limit->lease, "c");

    assert_false(hrc_decode_decision(arena, BYTES("\200"), &decision));
    assert_false(hrc_decode_decision(arena, BYTES("\201\247allowed\001"), &decision));
    assert_false(hrc_decode_decision(arena, BYTES("\202\247allowed\303\246limits\221\001"), &decision));
    hrc_arena_free(arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nodes_are_a_list_of_addresses),
        cmocka_unit_test(options_of_a_later_version_work_unless_they_ask_for_more),
        cmocka_unit_test(a_malformed_call_is_refused_before_it_is_sent),
        cmocka_unit_test(a_header_that_claims_too_much_is_refused_at_once),
        cmocka_unit_test(every_member_of_a_decision_is_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
