/* The router's choice of the next step, for every route that it can build from up to three counters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/routing/route.h"

enum { SELF = 1, FIRST_TRIED, SECOND_TRIED, OTHER, STANDBY };

/* Where a counter is. */
enum where { HERE, AT_OTHER, AT_FIRST_TRIED, AT_SECOND_TRIED, AT_SENDER, MOVING, NOWHERE, PLACES };

#define COUNTERS_MAX 3U

static void add(struct hr_route *route, enum where where)
{
    static const uint64_t owners[PLACES] = {SELF, OTHER, FIRST_TRIED, SECOND_TRIED, OTHER};
    bool is_avoided = where == AT_FIRST_TRIED && route->tried.count > 0 && !route->is_forwarded;
    uint64_t owner = is_avoided ? 0 : owners[where];
    if (route->count++ == 0) {
        route->is_first_lost = owner == 0;
        route->is_passed_on = where == AT_SENDER && route->is_forwarded;
    }
    route->here_count += where == HERE;
    route->is_moving |= where == MOVING;
    if (route->owner == 0) {
        route->owner = owner;
    }
}

/* Takes the next digit of a number whose digits have different bases. */
static uint32_t take(uint32_t *number, uint32_t base)
{
    uint32_t digit = *number % base;
    *number /= base;
    return digit;
}

enum built { BUILT, IMPOSSIBLE, NO_MORE };

static enum built build(uint32_t number, struct hr_route *route)
{
    *route = (struct hr_route){.self = SELF};
    route->kind = (enum hr_route_kind)take(&number, HR_ROUTE_KEY_OR_LEASE + 1);
    route->blocker = (enum hr_blocker)take(&number, HR_BLOCKER_COMMIT + 1);
    route->has_id = take(&number, 2) != 0;
    route->is_forwarded = take(&number, 2) != 0;
    route->may_be_hot = take(&number, 2) != 0;
    route->is_too_new = take(&number, 2) != 0;
    route->takes_journal = take(&number, 2) != 0;
    route->standby = take(&number, 2) != 0 ? STANDBY : 0;
    route->tried.count = take(&number, HR_TRIED_MAX + 1);
    for (uint32_t i = 0; i < route->tried.count; i++) {
        route->tried.members[i] = FIRST_TRIED + i;
    }
    while (number-- > 0) { /* the rest lists the counters' places, in bijective numeration */
        add(route, (enum where)take(&number, PLACES));
    }
    bool is_check = route->kind == HR_ROUTE_CHECK;
    bool is_possible = (route->tried.count < HR_TRIED_MAX || (is_check && !route->is_forwarded)) &&
                       (route->kind != HR_ROUTE_KEY_OR_LEASE || route->count == 1) &&
                       (is_check || !route->may_be_hot) &&
                       (route->kind == HR_ROUTE_ADJUSTMENT || !(route->is_too_new || route->takes_journal)) &&
                       !(route->is_too_new && route->takes_journal);
    return route->count > COUNTERS_MAX ? NO_MORE : is_possible ? BUILT : IMPOSSIBLE;
}

static bool only_a_doubtful_or_anchorless_change_is_journaled(const struct hr_route *route, struct hr_step step)
{
    bool lacks_anchor = route->has_id && route->is_first_lost && !route->is_moving;
    assert_int_equal(step.kind == HR_STEP_JOURNAL, route->takes_journal && (route->tried.count > 0 || lacks_anchor));
    return step.kind == HR_STEP_JOURNAL;
}

/* `rule` returns whether it applied to the route. The other rules are about routes that are not journaled. */
static void for_all_routes(bool (*rule)(const struct hr_route *route, struct hr_step step))
{
    struct hr_route route;
    enum built built;
    uint32_t applied = 0;
    for (uint32_t number = 0; (built = build(number, &route)) != NO_MORE; number++) {
        if (built == BUILT && (rule == only_a_doubtful_or_anchorless_change_is_journaled ||
                               hr_route_step(&route).kind != HR_STEP_JOURNAL)) {
            applied += rule(&route, hr_route_step(&route));
        }
    }
    assert_true(applied > 100);
}

static bool asks(struct hr_step step)
{
    return step.kind == HR_STEP_FORWARD || step.kind == HR_STEP_ASK_STANDBY;
}

/* True if the route has a remote counter, and none is changing owners. */
static bool is_remote(const struct hr_route *route)
{
    return !hr_route_is_all_here(route) && !route->is_moving && !route->is_passed_on;
}

static bool local_requests_follow_their_blocker(const struct hr_route *route, struct hr_step step)
{
    bool is_here = hr_route_is_all_here(route);
    assert_int_equal(step.kind == HR_STEP_SERVE, is_here && route->blocker == HR_BLOCKER_NONE);
    assert_int_equal(step.kind == HR_STEP_DEFER_FOR_ADOPTION, is_here && route->blocker == HR_BLOCKER_ADOPTION);
    assert_int_equal(step.kind == HR_STEP_DEFER_FOR_HOLDS, is_here && route->blocker == HR_BLOCKER_HOLDS);
    assert_true(!is_here || route->blocker != HR_BLOCKER_COMMIT || step.kind == HR_STEP_COORDINATE);
    return is_here;
}

static bool moving_counters_are_awaited(const struct hr_route *route, struct hr_step step)
{
    if (route->is_passed_on && !route->is_moving && route->may_be_hot && !route->has_id && route->here_count > 0) {
        assert_int_equal(step.kind, HR_STEP_COORDINATE);
        return true;
    }
    assert_int_equal(step.kind == HR_STEP_DEFER_FOR_MOVE, route->is_moving || route->is_passed_on);
    return route->is_moving;
}

static bool calls_go_to_another_member_that_the_origin_has_not_tried(const struct hr_route *route, struct hr_step step)
{
    if (asks(step)) {
        assert_int_equal(step.member, step.kind == HR_STEP_FORWARD ? route->owner : route->standby);
        assert_true(step.member != 0 && step.member != SELF);
        for (uint32_t i = 0; i < route->tried.count && !route->is_forwarded; i++) {
            assert_int_not_equal(step.member, route->tried.members[i]);
        }
    }
    return asks(step);
}

static bool an_id_goes_to_its_anchor(const struct hr_route *route, struct hr_step step)
{
    bool applies = is_remote(route) && route->has_id && !route->is_first_lost && route->tried.count == 0;
    if (applies) {
        assert_int_equal(step.kind == HR_STEP_FORWARD, route->owner != SELF);
    }
    return applies;
}

static bool the_standby_stands_in_for_a_lost_anchor(const struct hr_route *route, struct hr_step step)
{
    bool is_lost = is_remote(route) && route->kind == HR_ROUTE_CHECK && route->has_id && route->is_first_lost;
    bool may_ask = route->standby != 0 && !route->is_forwarded && route->tried.count < HR_TRIED_MAX;
    assert_int_equal(step.kind == HR_STEP_ASK_STANDBY, is_lost && may_ask);
    assert_true(!is_lost || may_ask || step.kind == HR_STEP_COORDINATE);
    return is_lost;
}

/* The router fails a check after a third silent member, which must not happen to one with an id. */
static bool a_check_with_an_id_ends_with_its_second_member(const struct hr_route *route, struct hr_step step)
{
    bool applies = is_remote(route) && route->kind == HR_ROUTE_CHECK && route->has_id &&
                   route->tried.count + route->is_forwarded == HR_TRIED_MAX;
    if (applies) {
        assert_int_equal(step.kind, HR_STEP_COORDINATE);
    }
    return applies;
}

static bool a_check_without_an_id_takes_the_shortest_path(const struct hr_route *route, struct hr_step step)
{
    bool applies = is_remote(route) && route->kind == HR_ROUTE_CHECK && !route->has_id;
    bool is_second_silent = route->tried.count == HR_TRIED_MAX && route->owner == SECOND_TRIED;
    bool risks_an_error = route->tried.count > 0 && !route->is_forwarded && route->count > 1;
    if (applies && (route->here_count > 0 || route->owner == 0 || is_second_silent || risks_an_error)) {
        assert_int_equal(step.kind, HR_STEP_COORDINATE);
    } else if (applies) {
        assert_int_equal(step.kind, HR_STEP_FORWARD);
    }
    return applies;
}

static bool only_requests_without_a_fallback_fail(const struct hr_route *route, struct hr_step step)
{
    bool is_adjustment = is_remote(route) && route->kind == HR_ROUTE_ADJUSTMENT;
    bool lacks_anchor = is_adjustment && route->has_id && route->is_first_lost;
    assert_int_equal(step.kind == HR_STEP_FAIL_NO_OWNER,
                     is_remote(route) && route->kind == HR_ROUTE_KEY_OR_LEASE && route->owner == 0);
    assert_int_equal(step.kind == HR_STEP_FAIL_NO_ANCHOR, lacks_anchor);
    assert_int_equal(step.kind == HR_STEP_FAIL_OLDER_NODE,
                     is_adjustment && route->is_too_new && !lacks_anchor && !asks(step));
    return step.kind >= HR_STEP_FAIL_NO_OWNER;
}

#define RULES(X)                                                \
    X(only_a_doubtful_or_anchorless_change_is_journaled)        \
    X(local_requests_follow_their_blocker)                      \
    X(moving_counters_are_awaited)                              \
    X(calls_go_to_another_member_that_the_origin_has_not_tried) \
    X(an_id_goes_to_its_anchor)                                 \
    X(the_standby_stands_in_for_a_lost_anchor)                  \
    X(a_check_with_an_id_ends_with_its_second_member)           \
    X(a_check_without_an_id_takes_the_shortest_path)            \
    X(only_requests_without_a_fallback_fail)

#define DEFINE_TEST(rule)                   \
    static void always_##rule(void **state) \
    {                                       \
        (void)state;                        \
        for_all_routes(rule);               \
    }
RULES(DEFINE_TEST)

#define LIST_TEST(rule) cmocka_unit_test(always_##rule),

int main(void)
{
    const struct CMUnitTest tests[] = {RULES(LIST_TEST)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
