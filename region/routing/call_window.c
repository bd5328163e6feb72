#include "region/routing/call_window.h"

#include "base/assert.h"
#include "base/minmax.h"

#define STEPS_MIN (HR_CALL_WINDOW_SIZE_MIN * HR_CALL_WINDOW_STEPS)
#define PERIOD_NS (250 * HR_NS_PER_MS)

struct hr_call_window hr_call_window_of(uint32_t size_initial, uint32_t size_max)
{
    const uint32_t steps_max = hr_max(size_max * HR_CALL_WINDOW_STEPS, STEPS_MIN);
    const uint32_t steps = hr_min(hr_max(size_initial * HR_CALL_WINDOW_STEPS, STEPS_MIN), steps_max);
    return (struct hr_call_window){.steps = steps, .steps_initial = steps, .steps_max = steps_max};
}

void hr_call_window_enter(struct hr_call_window *window)
{
    hr_assert(hr_call_window_has_room(window));
    window->used++;
    window->peak_used = hr_max(window->peak_used, window->used);
}

void hr_call_window_leave(struct hr_call_window *window)
{
    hr_assert(window->used > 0);
    window->used--;
}

/* A quarter more than the peak. */
static uint32_t steps_needed(const struct hr_call_window *window)
{
    const uint32_t steps = window->peak_used * (HR_CALL_WINDOW_STEPS + 1);
    return hr_min(hr_max(steps, window->steps_initial), window->steps_max);
}

void hr_call_window_note_quick(struct hr_call_window *window)
{
    if (window->steps < steps_needed(window)) {
        window->steps++;
    }
    if (window->steps_lost > 0) {
        window->steps_lost--;
    }
}

void hr_call_window_note_slow(struct hr_call_window *window)
{
    window->steps = hr_max(window->steps - 2, STEPS_MIN);
    window->steps_lost = hr_min(window->steps_lost + 2, window->steps_max - STEPS_MIN);
}

void hr_call_window_note_silence(struct hr_call_window *window, bool is_owner_dead)
{
    if (is_owner_dead || window->steps_lost == 0) {
        window->steps = hr_min(window->steps + HR_CALL_WINDOW_STEPS, window->steps_max);
    }
}

bool hr_call_window_has_shrunk(const struct hr_call_window *window)
{
    return window->steps_lost > window->steps / 3;
}

bool hr_call_window_is_congested(const struct hr_call_window *window)
{
    return window->steps_lost > 0 || window->used >= window->steps_max / HR_CALL_WINDOW_STEPS;
}

void hr_call_window_tick(struct hr_call_window *window, hr_ns now)
{
    if (now >= window->period_ends_at) {
        window->steps = hr_min(window->steps, steps_needed(window));
        window->peak_used = window->used;
        window->period_ends_at = now + PERIOD_NS;
    }
}
