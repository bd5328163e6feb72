#include "node/daemon/shutdown_uv.h"

#define STEP_MS 5

static void on_step(uv_timer_t *timer)
{
    struct hr_shutdown *shutdown = timer->data;
    const struct hr_control *control = shutdown->control;
    hr_ns now = hr_clock_steady();
    if (now < shutdown->doors_close_at && !hr_worker_are_doors_drained(control->workers[0])) {
        return; /* the doors are drained early only if the node was displaced and has stopped by itself */
    }
    bool are_drained = true;
    hr_worker_close_doors(control->workers[0]);
    for (uint32_t i = 0; i < control->worker_count; i++) {
        hr_worker_ask_to_close_doors(control->workers[i]);
        are_drained &= hr_worker_are_doors_drained(control->workers[i]);
    }
    if (are_drained || now >= shutdown->doors_close_at + HR_DOOR_GRACE_NS) {
        uv_close((uv_handle_t *)timer, NULL);
        hr_worker_drain(control->workers[0]);
    }
}

void hr_shutdown_begin(struct hr_shutdown *shutdown, struct hr_control *control, uv_loop_t *loop)
{
    control->is_draining = true;
    shutdown->control = control;
    shutdown->doors_close_at = hr_clock_steady() + (hr_ns)control->config->shutdown_delay_ns;
    (void)uv_timer_init(loop, &shutdown->timer); /* neither call can fail */
    (void)uv_timer_start(&shutdown->timer, on_step, STEP_MS, STEP_MS);
    shutdown->timer.data = shutdown;
    on_step(&shutdown->timer);
}
