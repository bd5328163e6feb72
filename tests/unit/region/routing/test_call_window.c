#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "region/routing/call_window.h"

#define INITIAL 128U
#define LARGEST 512U

/* Sends up to so many checks at once, and notes each answer. Returns how many had a place. */
static uint32_t round_trip(struct hr_call_window *window, uint32_t wanted, void (*note)(struct hr_call_window *))
{
    while (window->used < wanted && hr_call_window_has_room(window)) {
        hr_call_window_enter(window);
    }
    const uint32_t sent = window->used;
    while (window->used > 0) {
        hr_call_window_leave(window);
        note(window);
    }
    return sent;
}

static void note_unclear_silence(struct hr_call_window *window)
{
    hr_call_window_note_silence(window, false);
}

static void note_dead_owner(struct hr_call_window *window)
{
    hr_call_window_note_silence(window, true);
}

static void it_grows_only_by_use_and_returns_without_it(void **state)
{
    (void)state;
    struct hr_call_window window = hr_call_window_of(INITIAL, LARGEST);
    for (uint32_t i = 0; i < 1000; i++) {
        (void)round_trip(&window, 10, hr_call_window_note_quick);
    }
    static const uint32_t sizes[] = {INITIAL, 160, 200, 250, 312, 390, 487, LARGEST, LARGEST};
    for (uint32_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        assert_int_equal(round_trip(&window, 1000, hr_call_window_note_quick), sizes[i]);
    }
    hr_call_window_tick(&window, HR_NS_PER_S);
    assert_int_equal(round_trip(&window, 1000, hr_call_window_note_quick), LARGEST);
    hr_call_window_tick(&window, 2 * HR_NS_PER_S);
    hr_call_window_tick(&window, 3 * HR_NS_PER_S);
    assert_false(hr_call_window_is_congested(&window));
    assert_int_equal(round_trip(&window, 1000, hr_call_window_note_quick), INITIAL);
}

static void silence_doubles_it_unless_owners_may_be_busy(void **state)
{
    (void)state;
    struct hr_call_window window = hr_call_window_of(INITIAL, LARGEST);
    assert_int_equal(round_trip(&window, 1000, note_unclear_silence), INITIAL);
    assert_int_equal(round_trip(&window, 1000, hr_call_window_note_slow), 2 * INITIAL);
    assert_true(hr_call_window_is_congested(&window) && hr_call_window_has_shrunk(&window));
    assert_int_equal(round_trip(&window, 1000, note_unclear_silence), INITIAL);
    assert_int_equal(round_trip(&window, 1000, note_dead_owner), INITIAL);
    assert_int_equal(round_trip(&window, 1000, note_dead_owner), 2 * INITIAL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_grows_only_by_use_and_returns_without_it),
        cmocka_unit_test(silence_doubles_it_unless_owners_may_be_busy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
