/* Overload (docs/internals/adr/0086): a client's check needs a place in the call window before it is routed. Until then
 * it waits in the fair queue, where no deadline runs, or is refused. */
#include "base/minmax.h"
#include "region/routing/router_state.h"

/* Clients give up on a direct attempt after twice as long. */
#define QUEUED_NS_MAX (100 * HR_NS_PER_MS)

/* Checks leave this fraction of the jobs and buffers to other nodes' calls, and to charges, refunds and releases. */
#define RESERVED_PARTS 4

/* --- refusing --- */

void hr_router_count_overload(struct hr_router *router, hr_ns now)
{
    router->counts.overloaded++;
    router->overloaded_until = now + HR_OVERLOADED_NS;
}

bool hr_router_is_overloaded(const struct hr_router *router, hr_ns now)
{
    return now < router->overloaded_until;
}

void hr_router_shed(struct hr_router *router, uint64_t id, hr_ns now)
{
    hr_router_count_overload(router, now);
    hr_router_fail(router, id, HR_CODE_RESOURCE_EXHAUSTED, HR_OVERLOADED_TEXT);
}

static uint32_t unreserved(uint32_t max, uint32_t used)
{
    const uint32_t usable = max - max / RESERVED_PARTS;
    return used < usable ? usable - used : 0;
}

uint32_t hr_router_room_for_checks(const struct hr_router *router, size_t params_bytes)
{
    const struct hr_buffer_use buffers = hr_buffer_pool_use(&router->buffers, params_bytes);
    return hr_min(unreserved(router->config.jobs_max, router->slots.count), unreserved(buffers.max, buffers.used));
}

/* --- the window --- */

bool hr_router_may_begin_check(const struct hr_router *router)
{
    return router->queue.count == 0 && hr_call_window_has_room(&router->window);
}

void hr_job_enter_window(struct hr_router *router, struct hr_job *job)
{
    hr_assert(job->hops == 0 && !job->is_in_window && hr_call_window_has_room(&router->window));
    job->needs_window = false;
    job->is_in_window = true;
    router->window.used++;
}

/* A check gives its place back after half of its deadline, so that a silent owner cannot hold up all other checks. */
static hr_ns leaves_window_at(const struct hr_job *job)
{
    return job->began_at + job->first_wait_ns / 2;
}

void hr_job_begin_timing(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    if (job->is_in_window && job->first_wait_ns == 0) {
        job->began_at = now;
        job->first_wait_ns = job->deadline - now;
        router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(job));
    }
}

/* --- the queue --- */

void hr_job_queue(struct hr_router *router, struct hr_job *job, const struct hr_fair_keys *keys, hr_ns now)
{
    hr_assert(job->hops == 0 && !job->is_in_window && job->deadline == 0);
    job->state = HR_JOB_QUEUED;
    hr_fair_queue_push(&router->queue, hr_job_index(router, job), keys, now);
}

bool hr_router_may_begin_queued(const struct hr_router *router)
{
    return router->queue.count > 0 && hr_call_window_has_room(&router->window);
}

void hr_router_begin_queued(struct hr_router *router)
{
    while (hr_router_may_begin_queued(router)) {
        struct hr_job *job = &router->jobs[hr_fair_queue_pop(&router->queue)];
        hr_assert(job->state == HR_JOB_QUEUED);
        hr_job_enter_window(router, job);
        hr_job_make_ready(router, job);
    }
}

/* --- time --- */

/* A longer deadline is configured where the network is slow. */
static hr_ns oldest_expires_at(const struct hr_router *router)
{
    return hr_fair_queue_oldest_at(&router->queue) + hr_max(router->config.deadline_ns, (hr_ns)QUEUED_NS_MAX);
}

static void free_overdue_places(struct hr_router *router, hr_ns now)
{
    router->window_wake_at = INT64_MAX;
    for (uint32_t i = 0; i < router->slots.count; i++) {
        struct hr_job *job = &router->jobs[router->slots.order[i]];
        if (!job->is_in_window || job->first_wait_ns == 0) {
            continue;
        }
        if (now >= leaves_window_at(job)) {
            hr_job_leave_window(router, job);
        } else {
            router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(job));
        }
    }
}

void hr_router_tick_queue(struct hr_router *router, hr_ns now)
{
    while (router->queue.count > 0 && now >= oldest_expires_at(router)) {
        struct hr_job *job = &router->jobs[hr_fair_queue_pop_oldest(&router->queue)];
        hr_assert(job->state == HR_JOB_QUEUED);
        hr_router_count_overload(router, now);
        hr_job_fail(router, job, HR_CODE_RESOURCE_EXHAUSTED, HR_OVERLOADED_TEXT);
    }
    if (router->queue.count > 0 && now >= router->window_wake_at) {
        free_overdue_places(router, now);
    }
}

hr_ns hr_router_queue_deadline(const struct hr_router *router)
{
    return router->queue.count == 0 ? INT64_MAX : hr_min(oldest_expires_at(router), router->window_wake_at);
}
