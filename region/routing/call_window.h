/* Call window: how many of its clients' checks a worker has in flight at other nodes (docs/internals/adr/0086).
 *
 * As in TCP's congestion control, it grows while answers are quick, and shrinks while they are slow. So the checks
 * in flight are as many as the owners can answer well within the deadline. Silence does not shrink it: a dead owner is
 * no reason to ask the living ones less.
 *
 * Quick answers to a few checks say nothing about many. So the window is never much larger than its recent use, as in
 * RFC 7661. Otherwise the start of a flood would bury the owners before their first slow answer is back.
 *
 * Thread: the caller's. Pure. */
#ifndef HR_REGION_ROUTING_CALL_WINDOW_H
#define HR_REGION_ROUTING_CALL_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

/* The size changes by a quarter of a check for a quick answer, and by a half for a slow one. In one round trip it
 * therefore grows by a quarter, or is halved. */
#define HR_CALL_WINDOW_STEPS 4U

/* Slow answers may also come from a slow network or disk, which asking less does not help. */
#define HR_CALL_WINDOW_SIZE_MIN 64U

struct hr_call_window {
    uint32_t used, peak_used;                 /* checks; the peak is of the current period */
    uint32_t steps, steps_initial, steps_max; /* the size, in HR_CALL_WINDOW_STEPS for each check */
    uint32_t steps_lost;                      /* to slow answers, less the quick answers since */
    hr_ns period_ends_at;
};

struct hr_call_window hr_call_window_of(uint32_t size_initial, uint32_t size_max);

static inline bool hr_call_window_has_room(const struct hr_call_window *window)
{
    return window->used < window->steps / HR_CALL_WINDOW_STEPS;
}

void hr_call_window_enter(struct hr_call_window *window);
void hr_call_window_leave(struct hr_call_window *window);

void hr_call_window_note_quick(struct hr_call_window *window);
void hr_call_window_note_slow(struct hr_call_window *window);

/* For a check that has left without an answer. Its owner may be dead, so others will wait as long and need places. */
void hr_call_window_note_silence(struct hr_call_window *window, bool is_owner_dead);

/* True if many recent answers were slow: the owners are busy rather than dead. */
bool hr_call_window_has_shrunk(const struct hr_call_window *window);

/* True if answers have been slow lately, or the window is full and cannot grow. */
bool hr_call_window_is_congested(const struct hr_call_window *window);

/* Call regularly. It takes away the places that were not used. */
void hr_call_window_tick(struct hr_call_window *window, hr_ns now);

#endif
