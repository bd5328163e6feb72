/* Shutdown: lets clients go elsewhere before the workers drain (worker_uv.h), so that a restart costs them no error.
 *
 *   1. /readyz fails, and all else goes on for node.shutdown_delay, so that load balancers notice.
 *   2. The new doors accept no more, and their codecs tell the clients to leave, for HR_DOOR_GRACE_NS at most.
 *   3. The workers drain.
 *
 * Thread: the first worker's. Memory: the struct. */
#ifndef HR_NODE_DAEMON_SHUTDOWN_UV_H
#define HR_NODE_DAEMON_SHUTDOWN_UV_H

#include <uv.h>

#include "node/admin/control.h"

/* Zero-filled before it begins. */
struct hr_shutdown {
    struct hr_control *control;
    hr_ns doors_close_at; /* of the machine's steady clock */
    uv_timer_t timer;
};

/* Once. It keeps the loop running until step 3 has begun. */
void hr_shutdown_begin(struct hr_shutdown *shutdown, struct hr_control *control, uv_loop_t *loop);

#endif
