#include "region/global/loose/window.h"

#include "base/minmax.h"

static uint32_t size_of(const struct hr_window *window)
{
    return window->size == 0 ? HR_WINDOW_INITIAL : window->size;
}

uint32_t hr_window_room(const struct hr_window *window, uint32_t extra)
{
    const uint32_t size = size_of(window) + extra;
    return size - hr_min(window->used, size);
}

void hr_window_adapt(struct hr_window *window, uint32_t used, hr_ns round_trip_ns)
{
    hr_ns sample_ns = hr_min(hr_max(round_trip_ns, (hr_ns)1), 60 * HR_NS_PER_S);
    uint32_t size = size_of(window);
    if (window->base_ns == 0 || sample_ns < window->base_ns) {
        window->base_ns = sample_ns;
    } else if (used <= 2 * HR_WINDOW_MIN || size == HR_WINDOW_MIN) { /* so few make no queue: the path is longer */
        window->base_ns += (sample_ns - window->base_ns) / 4;
    }
    /* What the link delivers in the intended round trip, at the rate that this message has seen. */
    hr_ns intended_ns = window->base_ns + HR_WINDOW_QUEUE_NS;
    uint32_t fits = (uint32_t)hr_min(used * intended_ns / sample_ns, 2 * (hr_ns)used);
    if (sample_ns <= intended_ns) { /* a large window that is not used shrinks, since the link may change */
        window->size = hr_max(fits, size > HR_WINDOW_INITIAL ? size - size / 8 : size);
    } else if (used > size / 2) { /* otherwise the delay is not caused by reports */
        window->size = hr_max(hr_min(fits, size), HR_WINDOW_MIN);
    }
}
