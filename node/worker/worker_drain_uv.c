#include "base/minmax.h"
#include "node/worker/worker_state.h"
#include "region/global/loose/exchange.h"
#include "region/ownership/ownership.h"

/* True when all workers have answered their clients, which may need this worker, and none of its holds is open. */
static bool has_answered(struct hr_worker *worker)
{
    struct hr_worker_pool *pool = worker->config.pool;
    if (pool == NULL) {
        return worker->waiting == 0;
    }
    if (worker->waiting == 0 && !worker->has_answered) {
        worker->has_answered = true;
        hr_worker_pool_reach(pool, HR_WORKER_POOL_ANSWERED);
    }
    return hr_worker_pool_have_reached(pool, HR_WORKER_POOL_ANSWERED) &&
           hr_holds_open_count(hr_core_holds(worker->config.core)) == 0;
}

static bool are_all_silent(const struct hr_worker *worker)
{
    return worker->config.pool == NULL || hr_worker_pool_have_reached(worker->config.pool, HR_WORKER_POOL_SILENT);
}

static bool has_left(struct hr_worker *worker, struct hr_now now)
{
    now = hr_worker_pause_others(worker, now);
    bool has = hr_core_leave(worker->config.core, now);
    hr_worker_resume_others(worker);
    return has;
}

/* True if the other nodes are stopping too, so that the counters stay with their owners and standbys. */
static bool stops_with_region(const struct hr_worker *worker)
{
    const struct hr_ownership *ownership = hr_core_ownership(worker->config.core);
    return ownership != NULL && hr_ownership_map(ownership)->count > 1 && hr_ownership_is_last(ownership);
}

static void drain_core(struct hr_worker *worker, struct hr_now now)
{
    now = hr_worker_pause_others(worker, now);
    hr_core_drain(worker->config.core, now);
    hr_worker_resume_others(worker);
}

static void enter_phase(struct hr_worker *worker, enum hr_worker_phase phase, struct hr_now now)
{
    hr_assert(phase > worker->phase);
    worker->phase = phase;
    if (phase != HR_WORKER_SAVING) {
        worker->phase_ends_at = hr_max(now.steady, worker->farewell_ends_at) + HR_DRAIN_NS_MAX;
    }
    if (phase == HR_WORKER_FAREWELL && stops_with_region(worker)) {
        worker->phase_ends_at = now.steady;
        worker->farewell_ends_at = now.steady + HR_FAREWELL_NS;
    } else if (phase == HR_WORKER_FAREWELL) {
        worker->phase_ends_at = now.steady + (worker->gossip == NULL ? 0 : HR_FAREWELL_NS);
    } else if (phase == HR_WORKER_ANSWERING) {
        if (worker->config.pool != NULL) { /* the other workers were serving until now */
            hr_worker_pool_drain(worker->config.pool);
        }
        hr_worker_close_doors(worker);
        hr_worker_close_listener(worker, HR_DOOR_RPC);
        hr_connections_stop_requests(worker->connections);
    } else if (phase == HR_WORKER_SAVING) {
        hr_connections_stop_reading(worker->connections);
        drain_core(worker, now);
    } else if (phase == HR_WORKER_FLUSHING) {
        hr_worker_close_listener(worker, HR_DOOR_OPERATOR);
        hr_connections_end_all(worker->connections, now);
        hr_worker_close_transports(worker);
    } else if (phase == HR_WORKER_CLOSING) {
        hr_worker_close_handles(worker);
    }
}

static bool phase_is_over(struct hr_worker *worker, struct hr_now now)
{
    bool is_overdue = now.steady >= worker->phase_ends_at;
    switch (worker->phase) {
    case HR_WORKER_LEAVING:
        return has_left(worker, now) || hr_core_is_leave_stalled(worker->config.core, now.steady);
    case HR_WORKER_FAREWELL:
        return is_overdue;
    case HR_WORKER_ANSWERING:
        if (now.steady < worker->farewell_ends_at) {
            (void)has_left(worker, now); /* it hurries the flushes, which take the last changes to the standbys */
            return false;
        }
        return (has_answered(worker) && !worker->is_committing) || is_overdue;
    case HR_WORKER_SAVING:
        return (worker->is_saved && hr_loose_has_stopped(hr_core_loose(worker->config.core))) || is_overdue;
    case HR_WORKER_FLUSHING:
        if (is_overdue) {
            hr_connections_close_all(worker->connections);
        }
        return hr_connections_are_gone(worker->connections) && are_all_silent(worker) &&
               (worker->peers == NULL || hr_peers_are_gone(worker->peers));
    case HR_WORKER_SERVING:
    case HR_WORKER_CLOSING:
    case HR_WORKER_STOPPED:
        return false;
    }
    return false;
}

bool hr_worker_next_phase(struct hr_worker *worker, struct hr_now now)
{
    if (!phase_is_over(worker, now)) {
        return false;
    }
    enum hr_worker_phase next = worker->phase + 1;
    enter_phase(worker, next == HR_WORKER_SAVING && worker->is_committing ? HR_WORKER_FLUSHING : next, now);
    return true;
}

void hr_worker_drain(struct hr_worker *worker)
{
    if (worker->phase != HR_WORKER_SERVING) {
        return;
    }
    enter_phase(worker, HR_WORKER_LEAVING, hr_clock_now(worker->config.clock));
}
