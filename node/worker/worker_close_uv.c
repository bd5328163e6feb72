#include <stdlib.h>

#include "node/worker/worker_state.h"

void hr_worker_free_parts(struct hr_worker *worker)
{
    if (worker->peers != NULL) {
        hr_peers_free(worker->peers);
    }
    if (worker->inbox != NULL) {
        hr_inbox_close(worker->inbox);
        free(worker->inbox);
    }
    if (worker->connections != NULL) {
        hr_connections_free(worker->connections);
    }
    free(worker);
}

void hr_worker_free(struct hr_worker *worker)
{
    hr_assert(worker->handles == 0);
    uv_mutex_destroy(&worker->mailbox.lock);
    hr_worker_free_parts(worker);
}

void hr_worker_on_handle_closed(uv_handle_t *handle)
{
    struct hr_worker *worker = handle->data;
    if (--worker->handles > 0) {
        return;
    }
    worker->phase = HR_WORKER_STOPPED;
    if (worker->is_abandoned) {
        hr_worker_free(worker);
    } else if (worker->config.stopped != NULL) {
        worker->config.stopped(worker->config.user);
    }
}

void hr_worker_close_handles(struct hr_worker *worker)
{
    uv_mutex_lock(&worker->mailbox.lock);
    worker->mailbox.is_open = false;
    uv_mutex_unlock(&worker->mailbox.lock);
    if (worker->config.pool != NULL && !worker->is_abandoned) {
        hr_worker_pool_part(worker->config.pool, worker->config.number);
    }
    uv_close((uv_handle_t *)&worker->turn, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->busy_poll, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->timer, hr_worker_on_handle_closed);
    uv_close((uv_handle_t *)&worker->wake, hr_worker_on_handle_closed);
}
