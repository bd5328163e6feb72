/* Overload (docs/internals/adr/0086): a client's check needs a place in the call window before it is routed. Until then
 * it waits in the fair queue, where no deadline runs, or is refused. */
#include "base/minmax.h"
#include "region/routing/router_state.h"

/* Clients give up on a direct attempt after twice as long. */
#define QUEUED_NS_MAX (100 * HR_NS_PER_MS)

/* Checks leave this fraction of the jobs and buffers to other nodes' calls, and to charges, refunds and releases. */
#define RESERVED_PARTS 4

/* In a flood, the heaviest keys are refused on arrival once requests wait for this fraction of the longest wait. */
#define SHED_PARTS 4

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

/* Keys that are not known cost a second decoding, which is worth it only once checks wait. */
bool hr_router_needs_keys(const struct hr_router *router, bool are_known)
{
    if (router->queue.count > 0 || !hr_call_window_has_room(&router->window)) {
        return true;
    }
    return are_known && !router->config.is_one_process &&
           (router->window.used >= HR_FAIR_FIRST_PLACES || !hr_heavy_share_is_whole(&router->heavy_share));
}

bool hr_router_may_begin_check(const struct hr_router *router, const struct hr_fair_keys *keys)
{
    return hr_call_window_has_room(&router->window) && hr_fair_queue_may_pass(&router->queue, keys);
}

void hr_job_enter_window(struct hr_router *router, struct hr_job *job, const struct hr_fair_keys *keys)
{
    hr_assert(job->hops == 0 && job->window != HR_JOB_IN_WINDOW && hr_call_window_has_room(&router->window));
    if (keys != NULL) {
        hr_fair_queue_pass(&router->queue, hr_job_index(router, job), keys);
    }
    job->window = HR_JOB_IN_WINDOW;
    router->window.used++;
}

/* A longer deadline is configured where the network is slow. */
static hr_ns queued_ns_max(const struct hr_router *router)
{
    return hr_max(router->config.deadline_ns, (hr_ns)QUEUED_NS_MAX);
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

/* A congested queue stays short, because a refusal after the wait costs more than one on arrival. A few long flows
 * cannot fill it, and it always takes a flow that the flood has missed. */
bool hr_router_is_congested_for(const struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now)
{
    const struct hr_fair_queue *queue = &router->queue;
    return now < router->congested_until && queue->count >= CONGESTED_CHECKS_MAX &&
           queue->waiting_flows >= CONGESTED_CHECKS_MAX / 2 && !hr_fair_queue_is_sparse(queue, keys);
}

/* A flow may grow only while it is shorter than the room that is left. So the heaviest are refused first, and however
 * many they are, they leave room for the others. */
bool hr_router_may_queue(const struct hr_router *router, const struct hr_fair_keys *keys, size_t params_bytes,
                         hr_ns now)
{
    return !hr_router_is_congested_for(router, keys, now) &&
           hr_fair_queue_flow_length(&router->queue, keys) < hr_router_room_for_checks(router, params_bytes);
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
    return router->queue.count > 0 && hr_call_window_has_room(&router->window) &&
           hr_fair_queue_next(&router->queue) != NULL;
}

void hr_router_begin_queued(struct hr_router *router)
{
    while (hr_router_may_begin_queued(router)) {
        struct hr_job *job = &router->jobs[hr_fair_queue_pop(&router->queue)];
        hr_assert(job->state == HR_JOB_QUEUED);
        hr_job_enter_window(router, job, NULL);
        hr_job_make_ready(router, job);
    }
}

/* --- shedding on arrival --- */

void hr_router_set_read_wait(struct hr_router *router, hr_ns wait_ns)
{
    router->read_wait_ns = wait_ns;
}

static hr_ns long_wait_ns(const struct hr_router *router)
{
    return queued_ns_max(router) / SHED_PARTS;
}

/* True if the flow that has waited longest has more checks than any window holds. */
static bool has_long_flow(const struct hr_router *router)
{
    return router->queue.count > 0 &&
           hr_fair_queue_oldest_flow_length(&router->queue) >= hr_call_window_size_max(&router->window);
}

/* Ignores a wait that only a short flow's in-flight limit causes. */
static hr_ns queue_wait_ns(const struct hr_router *router, hr_ns now)
{
    if (has_long_flow(router)) {
        return now - hr_fair_queue_oldest_at(&router->queue);
    }
    const struct hr_fair_entry *next = hr_fair_queue_next(&router->queue);
    return next != NULL ? now - next->queued_at : 0;
}

static bool is_queue_slow(const struct hr_router *router, hr_ns now)
{
    return queue_wait_ns(router, now) >= long_wait_ns(router);
}

/* A pause or a slow disk makes requests wait too, but leaves no key with so many checks, and no such backlog unread. */
static bool has_sign_of_flood(const struct hr_router *router, hr_ns now)
{
    return router->read_wait_ns >= 2 * long_wait_ns(router) || (has_long_flow(router) && is_queue_slow(router, now));
}

/* True while any of the heaviest keys' checks are refused. A key that queues alone delays nobody else, and keeps its
 * share. */
static bool is_shedding(struct hr_router *router, hr_ns now)
{
    if (!hr_heavy_share_is_watching(&router->heavy_share, now) && !has_sign_of_flood(router, now)) {
        return false;
    }
    hr_ns wait_ns = router->read_wait_ns;
    if (hr_fair_queue_is_contended(&router->queue)) {
        wait_ns = hr_max(wait_ns, queue_wait_ns(router, now));
    }
    hr_heavy_share_note_wait(&router->heavy_share, wait_ns, long_wait_ns(router), now);
    return !hr_heavy_share_is_whole(&router->heavy_share) || is_queue_slow(router, now);
}

bool hr_router_sheds_keys(struct hr_router *router, const struct hr_fair_keys *keys, hr_ns now)
{
    hr_fair_queue_count_arrival(&router->queue, keys, now);
    if (!is_shedding(router, now) || !hr_fair_queue_is_heaviest(&router->queue, keys)) {
        return false;
    }
    const bool joins_slow_line = is_queue_slow(router, now) && hr_fair_queue_flow_length(&router->queue, keys) > 0;
    return joins_slow_line || hr_heavy_share_refuses(&router->heavy_share);
}

/* The window does not bound what hot blocks decide, and that alone can take all of a worker's time. So the heaviest
 * keys are refused as soon as requests wait, and all keys while they wait too long to be read. */
bool hr_router_sheds(struct hr_router *router, const struct hr_prepared *counters, hr_ns now)
{
    if (!is_shedding(router, now)) {
        return false;
    }
    if (router->read_wait_ns < queued_ns_max(router)) {
        const struct hr_fair_keys keys = hr_router_fair_keys_of(router, counters);
        if (!hr_router_sheds_keys(router, &keys, now)) {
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

static bool is_oldest_of_flood(const struct hr_router *router)
{
    return !hr_heavy_share_is_whole(&router->heavy_share) &&
           hr_fair_queue_is_entry_heaviest(&router->queue, router->queue.oldest);
}

/* While the heaviest keys are refused on arrival, their queued checks do not stay for long either. */
static hr_ns oldest_expires_at(const struct hr_router *router)
{
    const hr_ns queued_at = hr_fair_queue_oldest_at(&router->queue);
    const bool is_shed = router->refused_at >= queued_at && is_oldest_of_flood(router);
    return queued_at + (is_shed ? long_wait_ns(router) : queued_ns_max(router));
}

/* Where the window has shrunk and processor time is short, owners are slow rather than dead or waiting for a disk, and
 * more checks would only make them slower. */
static bool keeps_overdue_places(const struct hr_router *router)
{
    return hr_call_window_has_shrunk(&router->window) && router->read_wait_ns > 0;
}

/* An overdue check that keeps its place only ceases to hold up its own flow. */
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
        } else if (!keeps_overdue_places(router)) {
            hr_job_leave_window(router, job);
        } else if (hr_fair_queue_is_in_flight(&router->queue, hr_job_index(router, job))) {
            hr_fair_queue_end_flight(&router->queue, hr_job_index(router, job), false);
        }
    }
}

/* While the window has room, the oldest check waits only for its flow's slow start. Its owner is then silent or waits
 * for a disk, which is no reason to refuse it unless its key is flooding. */
static void expire_oldest(struct hr_router *router, hr_ns now)
{
    if (hr_call_window_has_room(&router->window) && !is_oldest_of_flood(router)) {
        hr_fair_queue_lift_oldest_bound(&router->queue);
        hr_router_begin_queued(router);
        return;
    }
    struct hr_job *job = &router->jobs[hr_fair_queue_pop_oldest(&router->queue)];
    hr_assert(job->state == HR_JOB_QUEUED);
    hr_job_refuse(router, job, now);
}

void hr_router_tick_queue(struct hr_router *router, hr_ns now)
{
    if (router->queue.waiting_flows > HR_FAIR_FLOWS / 2 &&
        now - hr_fair_queue_oldest_at(&router->queue) >= queued_ns_max(router)) {
        router->congested_until = now + CONGESTED_NS;
    }
    while (router->queue.count > 0 && now >= oldest_expires_at(router)) {
        expire_oldest(router, now);
    }
    if (router->queue.count > 0 && now >= router->window_wake_at) {
        free_overdue_places(router, now);
    }
}

hr_ns hr_router_queue_deadline(const struct hr_router *router)
{
    return router->queue.count == 0 ? INT64_MAX : hr_min(oldest_expires_at(router), router->window_wake_at);
}
