/* Call window: how many of its clients' checks a worker has in flight at other nodes (docs/internals/adr/0086).
 *
 * As in TCP's congestion control, it grows while answers are quick, and shrinks while they are slow. So the checks
 * in flight are as many as the owners can answer well within the deadline. Only answers count: a dead owner is no
 * reason to ask the living ones less.
 *
 * Thread: the caller's. Pure. */
#ifndef HR_REGION_ROUTING_CALL_WINDOW_H
#define HR_REGION_ROUTING_CALL_WINDOW_H

#include <stdint.h>

#include "base/minmax.h"
#include "base/units.h"

/* The size changes by a quarter of a check for a quick answer, and by a half for a slow one. In one round trip it
 * therefore grows by a quarter, or is halved. */
#define HR_CALL_WINDOW_STEPS 4U

/* Slow answers may also come from a slow network or disk, which asking less does not help. */
#define HR_CALL_WINDOW_SIZE_MIN 64U

/* On a busy processor most of the delay comes from scheduling. A window below this size adds little to that. */
#define HR_CALL_WINDOW_SIZE_SMALL 128U

struct hr_call_window {
    uint32_t used;             /* checks */
    uint32_t steps, steps_max; /* the size, in HR_CALL_WINDOW_STEPS for each check */
};

/* It starts at its largest size. */
static inline struct hr_call_window hr_call_window_of(uint32_t size_max)
{
    const uint32_t steps_max = hr_max(size_max, HR_CALL_WINDOW_SIZE_MIN) * HR_CALL_WINDOW_STEPS;
    return (struct hr_call_window){.steps = steps_max, .steps_max = steps_max};
}

static inline uint32_t hr_call_window_size_max(const struct hr_call_window *window)
{
    return window->steps_max / HR_CALL_WINDOW_STEPS;
}

static inline bool hr_call_window_has_room(const struct hr_call_window *window)
{
    return window->used < window->steps / HR_CALL_WINDOW_STEPS;
}

static inline bool hr_call_window_has_shrunk(const struct hr_call_window *window)
{
    return window->steps < window->steps_max / 4 * 3;
}

/* The longest time in which an answer is quick. */
static inline hr_ns hr_call_window_target_ns(const struct hr_call_window *window, hr_ns deadline_ns)
{
    const bool is_small = window->steps < HR_CALL_WINDOW_SIZE_SMALL * HR_CALL_WINDOW_STEPS;
    return is_small ? deadline_ns / 8 * 3 : deadline_ns / 4;
}

static inline void hr_call_window_grow(struct hr_call_window *window)
{
    window->steps = hr_min(window->steps + 1, window->steps_max);
}

/* Gives up the places that are not in use. Shrinking would otherwise have no effect for several round trips. */
static inline void hr_call_window_trim(struct hr_call_window *window)
{
    window->steps = hr_min(window->steps, hr_max(window->used, HR_CALL_WINDOW_SIZE_SMALL) * HR_CALL_WINDOW_STEPS);
}

static inline void hr_call_window_shrink(struct hr_call_window *window)
{
    window->steps = hr_max(window->steps - 2, HR_CALL_WINDOW_SIZE_MIN * HR_CALL_WINDOW_STEPS);
}

#endif
