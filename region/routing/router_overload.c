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

/* The later parts of a check_many then begin at once. Otherwise each group of them would wait for its own refusal. */
void hr_job_refuse(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    hr_router_count_overload(router, now);
    hr_job_fail(router, job, HR_CODE_RESOURCE_EXHAUSTED, HR_OVERLOADED_TEXT);
    while (job->gather != HR_ROUTER_NONE && router->gathers[job->gather].coming != HR_ROUTER_NONE) {
        hr_gather_begin_part(router, &router->gathers[job->gather]);
    }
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

/* A longer deadline is configured where the network is slow. */
static hr_ns queued_ns_max(const struct hr_router *router)
{
    return hr_max(router->config.deadline_ns, (hr_ns)QUEUED_NS_MAX);
}

/* A check gives its place back after half of its deadline, so that a silent owner cannot hold up all other checks.
 * The deadline of a strict cap is too long for that: the queued checks would be refused first. */
static hr_ns leaves_window_at(const struct hr_router *router, const struct hr_job *job)
{
    return job->began_at + hr_min(job->first_wait_ns, queued_ns_max(router)) / 2;
}

void hr_job_begin_timing(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    if (job->is_in_window && job->first_wait_ns == 0) {
        job->began_at = now;
        job->first_wait_ns = job->deadline - now;
        router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(router, job));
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

/* --- the wait for a coordinator --- */

/* The windows of all workers together allow more checks than one worker can coordinate. Refusing the excess at once
 * would hit any key. If it waits, answers slow down, the windows shrink, and the fair queues choose what to refuse.
 *
 * A job waits for half of the time that it has left. The deadline of a client's job restarts afterwards. */
void hr_router_await_coordinator(struct hr_router *router, uint64_t id, bool falls_back, hr_ns now)
{
    struct hr_job *job = hr_job_find_local(router, id);
    hr_assert(job != NULL && job->is_coordinated);
    const bool is_check = job->method == HR_METHOD_CHECK;
    job->state = HR_JOB_BLOCKED;
    job->may_be_refused = is_check && !falls_back;
    job->resume_at = now + (job->deadline - now) / 2;
    if (job->hops == 0) {
        job->deadline = 0;
    }
    hr_job_push(router, is_check ? &router->blocked_checks : &router->blocked_others, job);
    hr_router_wake_by(router, job->resume_at);
}

bool hr_router_may_unblock(const struct hr_router *router, uint32_t promised)
{
    return (router->blocked_checks.head != HR_ROUTER_NONE || router->blocked_others.head != HR_ROUTER_NONE) &&
           hr_holds_free_coordinators(router->config.holds) > promised;
}

/* --- time --- */

static hr_ns oldest_expires_at(const struct hr_router *router)
{
    return hr_fair_queue_oldest_at(&router->queue) + queued_ns_max(router);
}

static void free_overdue_places(struct hr_router *router, hr_ns now)
{
    router->window_wake_at = INT64_MAX;
    for (uint32_t i = 0; i < router->slots.count; i++) {
        struct hr_job *job = &router->jobs[router->slots.order[i]];
        if (!job->is_in_window || job->first_wait_ns == 0) {
            continue;
        }
        if (now >= leaves_window_at(router, job)) {
            hr_job_leave_window(router, job);
        } else {
            router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(router, job));
        }
    }
}

void hr_router_tick_queue(struct hr_router *router, hr_ns now)
{
    while (router->queue.count > 0 && now >= oldest_expires_at(router)) {
        struct hr_job *job = &router->jobs[hr_fair_queue_pop_oldest(&router->queue)];
        hr_assert(job->state == HR_JOB_QUEUED);
        hr_job_refuse(router, job, now);
    }
    if (router->queue.count > 0 && now >= router->window_wake_at) {
        free_overdue_places(router, now);
    }
}

hr_ns hr_router_queue_deadline(const struct hr_router *router)
{
    return router->queue.count == 0 ? INT64_MAX : hr_min(oldest_expires_at(router), router->window_wake_at);
}
