/* Overload (docs/internals/adr/0086): a client's check needs a place in the call window before it is routed. Until then
 * it waits in the fair queue, where no deadline runs, or is refused. */
#include "base/defect.h"
#include "base/minmax.h"
#include "region/routing/router_state.h"

/* Clients give up on a direct attempt after twice as long. */
#define QUEUED_NS_MAX (100 * HR_NS_PER_MS)

/* Checks leave this fraction of the jobs and buffers to other nodes' calls, and to charges, refunds and releases. */
#define RESERVED_PARTS 4

/* A worker sheds for this long after a sign of overload: a check has expired in the queue, a line was full, or requests
 * have waited this fraction of the longest wait. Shedding is no such sign, or it could sustain itself. */
#define SHED_PARTS 2
#define SHEDDING_NS HR_NS_PER_S

/* The queue is congested once a check expires while most flows wait: for this long, or until it is empty. It then
 * holds only enough checks to keep the window full. */
#define CONGESTED_NS HR_NS_PER_S
#define CONGESTED_CHECKS_MAX 256U

/* --- refusing --- */

void hr_router_count_overload(struct hr_router *router, hr_ns now)
{
    router->counts.overloaded++;
    router->refused_at = now;
}

bool hr_router_is_overloaded(const struct hr_router *router, hr_ns now)
{
    return now < router->refused_at + HR_OVERLOADED_NS;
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

/* A longer deadline is configured where the network is slow. */
static hr_ns queued_ns_max(const struct hr_router *router)
{
    return hr_max(router->config.deadline_ns, (hr_ns)QUEUED_NS_MAX);
}

bool hr_router_may_begin_check(const struct hr_router *router)
{
    return router->queue.count == 0 && hr_call_window_has_room(&router->window);
}

void hr_job_enter_window(struct hr_router *router, struct hr_job *job)
{
    hr_assert(job->hops == 0 && job->window != HR_JOB_IN_WINDOW && hr_call_window_has_room(&router->window));
    job->window = HR_JOB_IN_WINDOW;
    router->window.used++;
}

/* A check gives its place back after half of its deadline, so that a silent owner or a slow disk cannot hold up all
 * other checks. The deadline of a strict cap is too long for that: the queued checks would be refused first. */
static hr_ns leaves_window_at(const struct hr_router *router, const struct hr_job *job)
{
    return job->began_at + hr_min(job->first_wait_ns, queued_ns_max(router)) / 2;
}

void hr_job_begin_timing(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    if (job->window == HR_JOB_IN_WINDOW && job->first_wait_ns == 0) {
        job->began_at = now;
        job->first_wait_ns = job->deadline - now;
        router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(router, job));
    }
}

/* --- the queue --- */

void hr_fair_keys_add_of_limit(struct hr_fair_keys *keys, const struct hr_limit *limit, struct hr_id128 counter)
{
    if (limit->key_count > 0) {
        hr_fair_keys_add(keys, counter);
    }
}

struct hr_fair_keys hr_router_fair_keys_of(const struct hr_router *router, const struct hr_prepared *counters)
{
    const struct hr_limiter *limiter = router->config.limiter;
    struct hr_fair_keys keys = {0};
    if (counters->generation != hr_limiter_generation(limiter)) {
        return keys;
    }
    for (uint32_t i = 0; i < counters->count; i++) {
        hr_fair_keys_add_of_limit(&keys, hr_limiter_limit(limiter, counters->limits[i]), counters->ids[i]);
    }
    return keys;
}

/* A pause or a slow disk makes checks wait in the queue too. So that wait counts only if they take half of the room. */
static bool has_long_wait(const struct hr_router *router, hr_ns now)
{
    const hr_ns long_ns = queued_ns_max(router) / SHED_PARTS;
    if (router->read_wait_ns >= long_ns) {
        return true;
    }
    return router->queue.count > 0 && now - hr_fair_queue_oldest_at(&router->queue) >= long_ns &&
           router->queue.count >= hr_router_room_for_checks(router, 0);
}

/* Short waits are ordinary, and count only after a sign of overload. */
static bool is_shedding(struct hr_router *router, hr_ns now)
{
    if (has_long_wait(router, now)) {
        router->shedding_until = now + SHEDDING_NS;
    }
    return now < router->shedding_until && (router->queue.count > 0 || router->read_wait_ns > 0);
}

static bool sheds_keys(struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now)
{
    hr_fair_queue_count_arrival(&router->queue, keys);
    return is_shedding(router, now) && hr_fair_queue_is_heaviest(&router->queue, keys);
}

/* A congested queue stays short, because a refusal after the wait costs more than one on arrival. A few long flows
 * cannot fill it, and it always takes a flow that the flood has missed. */
static bool is_congested_for(const struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now)
{
    const struct hr_fair_queue *queue = &router->queue;
    return now < router->congested_until && queue->count >= CONGESTED_CHECKS_MAX &&
           queue->waiting_flows >= CONGESTED_CHECKS_MAX / 2 && !hr_fair_queue_is_sparse(queue, keys);
}

bool hr_router_may_queue_part(struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now)
{
    return !sheds_keys(router, keys, now) && !is_congested_for(router, keys, now);
}

/* A flow may grow only while it is shorter than the room that is left. So the heaviest are refused first, and however
 * many they are, they leave room for the others. */
bool hr_router_may_queue(struct hr_router *router, const struct hr_fair_keys *keys, size_t params_bytes, hr_ns now)
{
    if (!hr_router_may_queue_part(router, keys, now)) {
        return false;
    }
    if (hr_fair_queue_flow_length(&router->queue, keys) >= hr_router_room_for_checks(router, params_bytes)) {
        router->shedding_until = now + SHEDDING_NS;
        return false;
    }
    return true;
}

void hr_job_queue(struct hr_router *router, struct hr_job *job, const struct hr_fair_keys *keys, hr_ns now)
{
    hr_assert(job->hops == 0 && job->window != HR_JOB_IN_WINDOW && job->deadline == 0);
    if (router->queue.count == 0) {
        router->congested_until = 0;
    }
    hr_job_move(job, HR_JOB_QUEUED);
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

/* --- shedding on arrival --- */

void hr_router_set_read_wait(struct hr_router *router, hr_ns wait_ns)
{
    router->read_wait_ns = wait_ns;
}

/* The window does not bound what hot blocks decide, and that alone can take all of a worker's time. So the heaviest
 * keys are refused on arrival, and all keys while they wait too long to be read. */
bool hr_router_sheds(struct hr_router *router, const struct hr_prepared *counters, hr_ns now)
{
    if (hr_defect(SHEDDING_STAYS) && router->shedding_until != 0) {
        hr_router_count_overload(router, now);
        return true;
    }
    if (!is_shedding(router, now)) {
        return false;
    }
    if (router->read_wait_ns < queued_ns_max(router)) {
        const struct hr_fair_keys keys = hr_router_fair_keys_of(router, counters);
        if (!sheds_keys(router, &keys, now)) {
            return false;
        }
    }
    hr_router_count_overload(router, now);
    return true;
}

/* --- the wait for a coordinator --- */

/* The windows of all workers together allow more checks than one worker can coordinate. Refusing the excess at once
 * would hit any key. If it waits, answers slow down, the windows shrink, and the fair queues choose what to refuse.
 *
 * A job waits for half of the time that it has left. The deadline of a client's job restarts afterwards. */
void hr_router_await_coordinator(struct hr_router *router, uint64_t id, bool falls_back, hr_ns now)
{
    struct hr_job *job = hr_job_find_local(router, id);
    hr_assert(job != NULL && job->state == HR_JOB_COORDINATING);
    const bool is_check = job->method == HR_METHOD_CHECK;
    hr_job_move(job, HR_JOB_BLOCKED);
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
        if (job->window != HR_JOB_IN_WINDOW || job->first_wait_ns == 0) {
            continue;
        }
        if (now < leaves_window_at(router, job)) {
            router->window_wake_at = hr_min(router->window_wake_at, leaves_window_at(router, job));
        } else {
            hr_job_leave_window(router, job);
        }
    }
}

void hr_router_tick_queue(struct hr_router *router, hr_ns now)
{
    if (router->queue.waiting_flows > HR_FAIR_FLOWS / 2 && now >= oldest_expires_at(router)) {
        router->congested_until = now + CONGESTED_NS;
    }
    while (router->queue.count > 0 && now >= oldest_expires_at(router)) {
        struct hr_job *job = &router->jobs[hr_fair_queue_pop_oldest(&router->queue)];
        hr_assert(job->state == HR_JOB_QUEUED);
        hr_job_refuse(router, job, now);
        router->shedding_until = now + SHEDDING_NS;
    }
    if (router->queue.count > 0 && now >= router->window_wake_at) {
        free_overdue_places(router, now);
    }
}

hr_ns hr_router_queue_deadline(const struct hr_router *router)
{
    return router->queue.count == 0 ? INT64_MAX : hr_min(oldest_expires_at(router), router->window_wake_at);
}
