#include <string.h>

#include "base/defect.h"
#include "base/minmax.h"
#include "limiter/fallback/fallback.h"
#include "limiter/memory/estimates.h"
#include "region/routing/router_state.h"
#include "rpc/api/compact.h"

/* --- memory and lists --- */

uint32_t hr_job_index(const struct hr_router *router, const struct hr_job *job)
{
    return (uint32_t)(job - router->jobs);
}

struct hr_job *hr_job_new(struct hr_router *router, enum hr_method method, const struct hr_pieces *params)
{
    struct hr_buffer kept;
    if (router->slots.count == router->config.jobs_max || hr_pieces_bytes(params) > HR_CALL_PARAMS_BYTES_MAX ||
        !hr_buffer_store_pieces(&router->buffers, params, &kept)) {
        return NULL;
    }
    uint32_t fresh = router->slots.fresh, index = hr_slots_take(&router->slots);
    if (index == fresh) {
        router->jobs[index].id = router->config.first_id / router->config.jobs_max * router->config.jobs_max + index;
    }
    struct hr_job *job = &router->jobs[index];
    hr_assert(job->state == HR_JOB_FREE);
    uint64_t id = job->id + router->config.jobs_max;
    *job = (struct hr_job){
        .id = id, .method = method, .params = kept, .gather = HR_ROUTER_NONE, .next_part = HR_ROUTER_NONE};
    job->expires_at = INT64_MAX;
    hr_job_move(job, HR_JOB_NEW);
    return job;
}

void hr_job_free(struct hr_router *router, struct hr_job *job)
{
    hr_buffer_free(&router->buffers, &job->params);
    hr_buffer_free(&router->buffers, &job->answer);
    if (job->is_out) {
        hr_job_move(job, HR_JOB_OVER); /* next_message frees it */
        return;
    }
    hr_job_move(job, HR_JOB_FREE);
    hr_slots_free(&router->slots, hr_job_index(router, job));
}

struct hr_job *hr_job_find(struct hr_router *router, uint64_t id)
{
    struct hr_job *job = &router->jobs[id % router->config.jobs_max];
    return job->state != HR_JOB_FREE && job->state != HR_JOB_OVER && job->id == id ? job : NULL;
}

struct hr_job *hr_job_find_local(const struct hr_router *router, uint64_t id)
{
    struct hr_job *job = &router->jobs[id % router->config.jobs_max];
    return job->id == id && hr_job_state_is_local(job->state) ? job : NULL;
}

void hr_job_push(struct hr_router *router, struct hr_job_list *list, struct hr_job *job)
{
    uint32_t index = hr_job_index(router, job);
    job->next = HR_ROUTER_NONE;
    if (list->tail == HR_ROUTER_NONE) {
        list->head = index;
    } else {
        router->jobs[list->tail].next = index;
    }
    list->tail = index;
}

struct hr_job *hr_job_pop(struct hr_router *router, struct hr_job_list *list)
{
    hr_assert(list->head != HR_ROUTER_NONE);
    struct hr_job *job = &router->jobs[list->head];
    list->head = job->next;
    if (list->head == HR_ROUTER_NONE) {
        list->tail = HR_ROUTER_NONE;
    }
    return job;
}

void hr_job_make_ready(struct hr_router *router, struct hr_job *job)
{
    hr_job_move(job, HR_JOB_READY);
    hr_job_push(router, &router->ready, job);
}

/* Hashes a connection or member to a list. */
static uint32_t list_of(uint64_t number)
{
    return (uint32_t)(number ^ number >> 32) % HR_JOB_LISTS;
}

void hr_job_append_out(struct hr_router *router, struct hr_job_list *list, struct hr_job *job)
{
    uint32_t index = hr_job_index(router, job);
    job->next_out = HR_ROUTER_NONE;
    if (list->tail == HR_ROUTER_NONE) {
        list->head = index;
    } else {
        router->jobs[list->tail].next_out = index;
    }
    list->tail = index;
}

void hr_job_put_out(struct hr_router *router, struct hr_job *job)
{
    if (job->is_out) {
        return;
    }
    uint32_t list = list_of(2 * job->target + (job->state == HR_JOB_ASKING));
    job->is_out = true;
    router->out.mask |= 1U << list;
    hr_job_append_out(router, &router->out.all[list], job);
}

void hr_router_wake_by(struct hr_router *router, hr_ns at)
{
    router->wake_at = hr_min(at, router->wake_at);
}

/* --- answers --- */

static bool has_result(const struct hr_job *job)
{
    return job->state == HR_JOB_ANSWERED && job->verdict == HR_VERDICT_RESULT;
}

static bool is_denial(const struct hr_router *router, const struct hr_job *job)
{
    return has_result(job) && !hr_is_admission(hr_buffer_bytes(&router->buffers, job->answer));
}

void hr_job_leave_window(struct hr_router *router, struct hr_job *job)
{
    if (job->window != HR_JOB_IN_WINDOW) {
        return;
    }
    hr_assert(router->window.used > 0);
    if (!hr_defect(WINDOW_LEAKS) || !is_denial(router, job)) {
        router->window.used--;
    }
    job->window = HR_JOB_OUTSIDE_WINDOW;

    const uint32_t index = hr_job_index(router, job);
    if (!hr_fair_queue_is_in_flight(&router->queue, index)) {
        return;
    }
    const bool is_denied = is_denial(router, job);
    if (is_denied && hr_fair_queue_is_entry_heaviest(&router->queue, index)) {
        hr_heavy_share_note_denial(&router->heavy_share);
    }
    hr_fair_queue_end_flight(&router->queue, index, has_result(job) && !is_denied);
}

/* A result that comes after the deadline has waited for a silent node, so it says nothing about the load. */
void hr_job_note_result(struct hr_router *router, const struct hr_job *job, hr_ns now)
{
    const hr_ns took_ns = now - job->began_at;
    if (job->first_wait_ns == 0 || took_ns >= job->first_wait_ns) {
        return;
    }
    if (took_ns <= hr_call_window_target_ns(&router->window, job->first_wait_ns)) {
        hr_call_window_grow(&router->window);
        return;
    }
    if (!hr_heavy_share_is_whole(&router->heavy_share)) { /* else an owner may only have paused */
        hr_call_window_trim(&router->window);
    }
    hr_call_window_shrink(&router->window);
    hr_heavy_share_note_slow_answer(&router->heavy_share);
}

void hr_gather_begin_part(struct hr_router *router, struct hr_gather *gather)
{
    if (gather->coming != HR_ROUTER_NONE) {
        struct hr_job *job = &router->jobs[gather->coming];
        gather->coming = job->next_part;
        hr_job_make_ready(router, job);
    }
}

static void answer_part(struct hr_router *router, struct hr_job *job)
{
    struct hr_gather *gather = &router->gathers[job->gather];
    hr_gather_begin_part(router, gather);
    if (--gather->left > 0) {
        return;
    }
    gather->next = HR_ROUTER_NONE;
    if (router->gathered.tail == HR_ROUTER_NONE) {
        router->gathered.head = job->gather;
    } else {
        router->gathers[router->gathered.tail].next = job->gather;
    }
    router->gathered.tail = job->gather;
}

void hr_job_answer_pieces(struct hr_router *router, struct hr_job *job, const struct hr_pieces *text,
                          enum hr_call_verdict verdict)
{
    static const struct hr_span no_room = {"RESOURCE_EXHAUSTED: no room for an answer", 41};
    hr_job_move(job, HR_JOB_ANSWERED);
    job->verdict = verdict;
    hr_buffer_free(&router->buffers, &job->params);
    hr_buffer_free(&router->buffers, &job->answer);
    if (!hr_buffer_store_pieces(&router->buffers, text, &job->answer)) {
        job->verdict = HR_VERDICT_FAULT;
        (void)hr_buffer_store(&router->buffers, no_room, &job->answer); /* freeing the params made room */
    }
    hr_job_leave_window(router, job);
    if (job->hops > 0) {
        job->target = job->origin;
        hr_job_put_out(router, job);
    } else if (job->gather != HR_ROUTER_NONE) {
        answer_part(router, job);
    } else {
        uint32_t list = list_of(job->asker.connection);
        router->answered.mask |= 1U << list;
        hr_job_push(router, &router->answered.all[list], job);
    }
}

void hr_job_answer(struct hr_router *router, struct hr_job *job, struct hr_span bytes, enum hr_call_verdict verdict)
{
    const struct hr_pieces text = hr_pieces_of(bytes);
    hr_job_answer_pieces(router, job, &text, verdict);
}

bool hr_job_find_charges(struct hr_router *router, const struct hr_job *job)
{
    struct hr_fault fault;
    if (job->method != HR_METHOD_CHECK ||
        !hr_params_decode(job->method, hr_buffer_bytes(&router->buffers, job->params), &router->params, &fault) ||
        router->params.peek) {
        return false;
    }
    const struct hr_request request = hr_params_request(&router->params, 0);
    return hr_limiter_touches(router->config.limiter, &request, &router->touches) == HR_OK;
}

void hr_router_mark_lost_request(struct hr_router *router)
{
    struct hr_limiter *limiter = router->config.limiter;
    for (uint32_t i = 0; i < router->touches.count; i++) {
        const struct hr_touch *touch = &router->touches.at[i];
        if (hr_limiter_is_billed(limiter, touch->name)) {
            hr_estimates_mark_counter(hr_limiter_estimates(limiter), touch->counter, HR_CAUSE_LOST_REQUEST);
        }
    }
}

void hr_job_fail(struct hr_router *router, struct hr_job *job, enum hr_code code, const char *error_text)
{
    /* Callers take a refused check as not charged, but the silent member may have admitted it. */
    if (code == HR_CODE_RESOURCE_EXHAUSTED && job->tried.count > 0 && hr_job_find_charges(router, job)) {
        hr_router_mark_lost_request(router);
    }

    struct hr_fault fault;
    hr_fault_set(&fault, code, error_text);
    char text[HR_CODE_BYTES_MAX + 2 + HR_FAULT_BYTES_MAX];
    struct hr_packer out = {.at = text, .room = sizeof(text)};
    struct hr_span name = hr_code_name(code);
    hr_pack_raw(&out, name.at, name.bytes);
    hr_pack_raw(&out, ": ", 2);
    hr_pack_raw(&out, fault.text, fault.bytes);
    hr_job_answer(router, job, hr_packer_bytes(&out), HR_VERDICT_FAULT);
}

bool hr_job_is_late(const struct hr_job *job, hr_ns now)
{
    return job->hops > 0 && now >= job->deadline;
}

void hr_job_put_off(struct hr_router *router, struct hr_job *job)
{
    router->counts.late++;
    hr_job_answer(router, job, HR_SPAN(""), HR_VERDICT_NOT_NOW);
}

/* A check survives two silent members, because on_unavailable can still decide it. Other requests survive one. */
void hr_job_give_up_on_target(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    hr_assert(job->state == HR_JOB_ASKING && job->hops == 0);
    router->counts.silent++;
    hr_silent_node_note_timeout(&router->silent_node, &router->config.places, job->target, now);
    if (job->tried.count == (job->method == HR_METHOD_CHECK ? HR_TRIED_MAX : 1)) {
        hr_job_fail(router, job, HR_CODE_DEADLINE_EXCEEDED, "the nodes that own its counters did not answer in time");
        return;
    }
    job->tried.members[job->tried.count++] = job->target;
    job->deadline = now + router->config.deadline_ns;
    hr_job_make_ready(router, job);
}

void hr_router_done(struct hr_router *router, uint64_t id, struct hr_span bytes, bool is_fault, hr_ns now)
{
    struct hr_job *job = hr_job_find_local(router, id);
    if (job == NULL) {
        return;
    }
    const bool is_coordinated = job->state == HR_JOB_COORDINATING; /* the coordinator notes its own executions */
    if (job->hops > 0 && !is_coordinated && !router->config.is_one_process && !is_fault &&
        (job->method == HR_METHOD_CHARGE || job->method == HR_METHOD_REFUND || job->method == HR_METHOD_REPORT ||
         hr_is_admission(bytes))) {
        hr_executed_note(hr_journal_executed(hr_holds_journal(router->config.holds)),
                         (struct hr_id128){job->origin, job->origin_id}, HR_EXECUTED, now);
    }
    if (!is_fault && is_coordinated) { /* one that was decided here says nothing about other nodes */
        hr_job_note_result(router, job, now);
    }
    hr_job_answer(router, job, bytes, is_fault ? HR_VERDICT_FAULT : HR_VERDICT_RESULT);
}

void hr_router_fail(struct hr_router *router, uint64_t id, enum hr_code code, const char *error_text)
{
    struct hr_job *job = hr_job_find_local(router, id);
    if (job != NULL) {
        hr_job_fail(router, job, code, error_text);
    }
}

bool hr_router_is_in_time(const struct hr_router *router, uint64_t id, hr_ns now)
{
    const struct hr_job *job = hr_job_find_local(router, id);
    return job != NULL && !hr_job_is_late(job, now);
}

void hr_router_wait_for_store(struct hr_router *router, uint64_t id)
{
    struct hr_job *job = hr_job_find_local(router, id);
    if (job != NULL && job->hops > 0) {
        hr_job_move(job, HR_JOB_PARKED);
        hr_router_wake_by(router, job->deadline);
    }
}
