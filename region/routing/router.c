#include "base/defect.h"
#include "base/minmax.h"
#include "region/routing/router_state.h"
#include "rpc/api/compact.h"
#include "rpc/api/message.h"

/* How many parts of a check_many are in flight at a time. If all were sent at once, the last would queue behind the
 * first and miss their deadlines. */
#define PARTS_TOGETHER 128

/* The window takes at most this fraction of the jobs, and no more than a worker can coordinate at a time. */
#define WINDOW_PARTS 8
#define WINDOW_SIZE_MAX 512U

/* --- memory --- */

/* The workers of a standalone node never give up on each other, so only the jobs bound their checks. */
static uint32_t window_size_max(const struct hr_router_config *config)
{
    return config->is_one_process ? config->jobs_max : hr_min(config->jobs_max / WINDOW_PARTS, WINDOW_SIZE_MAX);
}

struct hr_router *hr_router_init(const struct hr_router_config *config, struct hr_bump *bump)
{
    struct hr_router parts = {.config = *config,
                              .wake_at = INT64_MAX,
                              .window = hr_call_window_of(window_size_max(config)),
                              .window_wake_at = INT64_MAX,
                              .refused_at = INT64_MIN};
    struct hr_router *router = hr_bump_take(bump, 1, sizeof(*router), 64);
    parts.config.deadline_ns = config->deadline_ns > 0 ? config->deadline_ns : HR_CALL_DEADLINE_NS;
    hr_buffer_pool_init(&parts.buffers, 2 * config->jobs_max, bump);
    uint32_t recent = 1024;
    while (recent < 2 * config->jobs_max) {
        recent *= 2;
    }
    hr_recent_init(&parts.seen, recent, bump);
    hr_earlier_order_init(&parts.order, config->limits_max, bump);
    parts.jobs = hr_bump_take(bump, config->jobs_max, sizeof(struct hr_job), 64);
    hr_slots_init(&parts.slots, config->jobs_max, bump);
    hr_fair_queue_init(&parts.queue, config->jobs_max, bump);
    parts.gathers = hr_bump_take(bump, config->jobs_max, sizeof(struct hr_gather), 64);
    hr_slots_init(&parts.gather_slots, config->jobs_max, bump);
    parts.ready = parts.gathered = (struct hr_job_list){HR_ROUTER_NONE, HR_ROUTER_NONE};
    parts.deferred = parts.blocked_checks = parts.blocked_others = parts.ready;
    for (uint32_t i = 0; i < HR_JOB_LISTS; i++) {
        parts.answered.all[i] = parts.out.all[i] = parts.ready;
    }
    if (router == NULL) {
        return NULL;
    }
    *router = parts;
    return router;
}

/* --- client requests --- */

static void free_gather(struct hr_router *router, uint32_t index)
{
    for (uint32_t part = router->gathers[index].first; part != HR_ROUTER_NONE;) {
        uint32_t next = router->jobs[part].next_part;
        hr_job_free(router, &router->jobs[part]);
        part = next;
    }
    hr_slots_free(&router->gather_slots, index);
}

/* False: there is no room for all parts, and none was accepted. */
static bool take_many(struct hr_router *router, const struct hr_asker *asker, struct hr_span params, hr_ns now)
{
    struct hr_fault fault;
    if (!hr_params_decode(HR_METHOD_CHECK_MANY, params, &router->params, &fault)) {
        return false;
    }
    uint32_t count = router->params.requests.count;
    if (count > hr_router_room_for_checks(router, 0)) {
        return false;
    }
    struct hr_unpacker in = {router->params.requests.values};
    struct hr_span one;
    const uint32_t index = hr_slots_take(&router->gather_slots);
    hr_assert(count > 0 && index != HR_SLOT_NONE); /* each gather holds a job, and one is free */
    struct hr_gather *gather = &router->gathers[index];
    *gather = (struct hr_gather){.asker = *asker,
                                 .first = HR_ROUTER_NONE,
                                 .last = HR_ROUTER_NONE,
                                 .coming = HR_ROUTER_NONE,
                                 .count = count,
                                 .left = count};
    for (uint32_t i = 0; i < count && hr_unpack_skip(&in, &one) == HR_OK; i++) { /* already validated */
        const struct hr_pieces text = hr_pieces_of(one);
        struct hr_job *job = hr_job_new(router, HR_METHOD_CHECK, &text);
        if (job == NULL) {
            free_gather(router, index);
            return false;
        }
        job->gather = index;
        job->window = HR_JOB_NEEDS_WINDOW;
        if (gather->last == HR_ROUTER_NONE) {
            gather->first = hr_job_index(router, job);
        } else {
            router->jobs[gather->last].next_part = hr_job_index(router, job);
        }
        gather->last = hr_job_index(router, job);
    }
    gather->coming = gather->first;
    gather->defer_until = now + router->config.deadline_ns + HR_CALL_DEFER_NS;
    for (uint32_t i = 0; i < PARTS_TOGETHER; i++) {
        hr_gather_begin_part(router, gather);
    }
    return true;
}

/* NULL: there is no room. */
static struct hr_job *new_job(struct hr_router *router, const struct hr_asker *asker, struct hr_span params)
{
    const struct hr_pieces text = hr_pieces_of(params);
    struct hr_job *job = hr_job_new(router, asker->method, &text);
    if (job != NULL) {
        job->asker = *asker;
    }
    return job;
}

static bool queue_check(struct hr_router *router, const struct hr_asker *asker, struct hr_span params,
                        const struct hr_decoded_check *known, const struct hr_fair_keys *keys, hr_ns now)
{
    if (hr_router_sheds_keys(router, keys, now) || !hr_router_may_queue(router, keys, params.bytes, now)) {
        return false;
    }
    struct hr_job *job = new_job(router, asker, params);
    if (job == NULL) {
        return false;
    }
    if (known != NULL) {
        job->known = *known;
    }
    hr_job_queue(router, job, keys, now);
    return true;
}

/* Other methods than checks never queue: they follow admitted requests, and a refused charge or release is lost. */
static bool take_one(struct hr_router *router, const struct hr_asker *asker, struct hr_span params,
                     const struct hr_decoded_check *known, struct hr_now now)
{
    const bool is_check = asker->method == HR_METHOD_CHECK || asker->method == HR_METHOD_THROTTLE;
    if (is_check && hr_router_room_for_checks(router, params.bytes) == 0) {
        return false;
    }

    const bool needs_keys = is_check && hr_router_needs_keys(router, known != NULL);
    struct hr_fair_keys keys = {0};
    if (needs_keys) {
        keys = hr_router_fair_keys(router, asker->method, params, known, now);
        if (!hr_router_may_begin_check(router, &keys)) {
            return queue_check(router, asker, params, known, &keys, now.steady);
        }
    }

    struct hr_job *job = new_job(router, asker, params);
    if (job == NULL) {
        return false;
    }
    if (is_check) {
        hr_job_enter_window(router, job, needs_keys ? &keys : NULL);
    }
    hr_job_start(router, job, known, now.steady + hr_router_wait_ns(router, known, now.steady), now);
    return true;
}

bool hr_router_take(struct hr_router *router, const struct hr_asker *asker, struct hr_span params,
                    const struct hr_decoded_check *known, struct hr_now now)
{
    const bool is_taken = asker->method == HR_METHOD_CHECK_MANY ? take_many(router, asker, params, now.steady)
                                                                : take_one(router, asker, params, known, now);
    if (!is_taken) {
        hr_router_count_overload(router, now.steady);
    }
    return is_taken;
}

/* --- answers to clients --- */

/* Parses a job's answer `CODE: message` back into a fault. Any other answer gives INTERNAL. */
static void read_fault(const struct hr_router *router, const struct hr_job *job, struct hr_fault *fault)
{
    struct hr_span text = hr_buffer_bytes(&router->buffers, job->answer);
    const char *colon = job->verdict == HR_VERDICT_FAULT && text.bytes > 0 ? memchr(text.at, ':', text.bytes) : NULL;
    size_t name_bytes = colon == NULL ? 0 : (size_t)(colon - text.at);
    enum hr_code code = HR_CODE_INTERNAL;
    if (colon == NULL || name_bytes + 2 > text.bytes || !hr_code_find((struct hr_span){text.at, name_bytes}, &code)) {
        hr_fault_set(fault, HR_CODE_INTERNAL, "another node's answer is malformed");
        return;
    }
    hr_fault_begin(fault, code);
    hr_fault_add_text(fault, (struct hr_span){colon + 2, text.bytes - name_bytes - 2});
}

/* False: the job has no valid result, and nothing was packed. */
static bool pack_result(const struct hr_router *router, const struct hr_job *job, struct hr_packer *out)
{
    struct hr_span bytes = hr_buffer_bytes(&router->buffers, job->answer);
    if (job->verdict != HR_VERDICT_RESULT) {
        return false;
    }
    if (hr_is_compact(bytes)) {
        return hr_compact_expand(bytes, out);
    }
    hr_pack_raw(out, bytes.at, bytes.bytes);
    return true;
}

static void pack_answer(const struct hr_router *router, const struct hr_job *job, struct hr_packer *out)
{
    size_t begin = out->wanted;
    hr_pack_result_head(out, job->asker.msgid);
    if (!pack_result(router, job, out)) {
        struct hr_fault fault;
        read_fault(router, job, &fault);
        out->wanted = begin;
        hr_pack_error(out, job->asker.msgid, &fault);
    }
}

static void pack_part(const struct hr_router *router, const struct hr_job *job, struct hr_packer *out)
{
    if (!pack_result(router, job, out)) {
        struct hr_fault fault;
        read_fault(router, job, &fault);
        hr_pack_refusal(out, &fault);
    }
}

static bool next_gathered(struct hr_router *router, struct hr_packer *out, struct hr_asker *ret_asker)
{
    uint32_t index = router->gathered.head;
    if (index == HR_ROUTER_NONE) {
        return false;
    }
    struct hr_gather *gather = &router->gathers[index];
    router->gathered.head = gather->next;
    if (gather->next == HR_ROUTER_NONE) {
        router->gathered.tail = HR_ROUTER_NONE;
    }
    *ret_asker = gather->asker;
    hr_pack_result_head(out, gather->asker.msgid);
    hr_pack_array(out, gather->count);
    for (uint32_t part = gather->first; part != HR_ROUTER_NONE; part = router->jobs[part].next_part) {
        pack_part(router, &router->jobs[part], out);
    }
    if (!hr_packer_fits(out)) {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "the answer is longer than a message may be");
        out->wanted = 0;
        hr_pack_error(out, gather->asker.msgid, &fault);
    }
    free_gather(router, index);
    return true;
}

bool hr_router_next_answer(struct hr_router *router, struct hr_packer *out, struct hr_asker *ret_asker)
{
    if (router->answered.mask == 0) {
        return next_gathered(router, out, ret_asker);
    }
    uint32_t list = (uint32_t)__builtin_ctz(router->answered.mask);
    struct hr_job *job = hr_job_pop(router, &router->answered.all[list]);
    router->answered.mask &= ~((uint32_t)(router->answered.all[list].head == HR_ROUTER_NONE) << list);
    *ret_asker = job->asker;
    pack_answer(router, job, out);
    hr_job_free(router, job);
    return true;
}

/* --- time --- */

static void tick_job(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    const bool has_timed_out = hr_holds_read_until(router->config.holds, now) >= job->deadline;
    if (job->state == HR_JOB_ASKING && job->hops == 0 && has_timed_out && !hr_defect(SILENCE_WAITS)) {
        hr_job_give_up_on_target(router, job, now);
    } else if (job->state == HR_JOB_PARKED && hr_job_is_late(job, now)) {
        hr_job_put_off(router, job);
    }
}

/* Jobs that are due together are retried in the order in which they were deferred. */
static void tick_deferred(struct hr_router *router, hr_ns now)
{
    struct hr_job_list before = router->deferred;
    router->deferred = (struct hr_job_list){HR_ROUTER_NONE, HR_ROUTER_NONE};
    while (before.head != HR_ROUTER_NONE) {
        struct hr_job *job = hr_job_pop(router, &before);
        hr_assert(job->state == HR_JOB_DEFERRED);
        if (now < job->resume_at) {
            hr_job_push(router, &router->deferred, job);
        } else {
            hr_job_make_ready(router, job);
        }
    }
}

/* True for a client's check that cannot be deferred again. It would fail as unavailable, and its caller fail open. */
static bool is_check_out_of_time(const struct hr_job *job, hr_ns now)
{
    return job->method == HR_METHOD_CHECK && job->hops == 0 && now >= job->defer_until;
}

/* Takes the jobs that have waited too long for a coordinator out of the list. */
static void tick_blocked(struct hr_router *router, struct hr_job_list *list, struct hr_now now)
{
    struct hr_job_list before = *list;
    *list = (struct hr_job_list){HR_ROUTER_NONE, HR_ROUTER_NONE};
    while (before.head != HR_ROUTER_NONE) {
        struct hr_job *job = hr_job_pop(router, &before);
        hr_assert(job->state == HR_JOB_BLOCKED);
        if (now.steady < job->resume_at) {
            hr_job_push(router, list, job);
        } else if (job->may_be_refused || is_check_out_of_time(job, now.steady)) {
            hr_job_refuse(router, job, now.steady);
        } else {
            hr_job_defer_or_return(router, job, "too many multi-node requests are in flight", now.steady);
        }
    }
}

static hr_ns wake_of(const struct hr_job *job)
{
    if (job->state == HR_JOB_DEFERRED || job->state == HR_JOB_BLOCKED) {
        return job->resume_at;
    }
    return job->state == HR_JOB_ASKING || job->state == HR_JOB_PARKED ? job->deadline : INT64_MAX;
}

/* Usually nothing is due, because answers come long before their deadlines. */
void hr_router_tick(struct hr_router *router, struct hr_now now)
{
    hr_router_tick_queue(router, now.steady);
    if (now.steady < router->wake_at) {
        return;
    }
    router->wake_at = INT64_MAX;
    tick_blocked(router, &router->blocked_others, now);
    tick_blocked(router, &router->blocked_checks, now);
    tick_deferred(router, now.steady);
    for (uint32_t i = router->slots.count; i-- > 0;) {
        struct hr_job *job = &router->jobs[router->slots.order[i]];
        tick_job(router, job, now.steady);
        hr_router_wake_by(router, wake_of(job));
    }
}

/* May be early: an answer does not withdraw its job's deadline. */
hr_ns hr_router_deadline(const struct hr_router *router)
{
    return router->slots.count == 0 ? INT64_MAX : hr_min(router->wake_at, hr_router_queue_deadline(router));
}

/* --- accessors --- */

bool hr_router_has_ready(const struct hr_router *router)
{
    return router->ready.head != HR_ROUTER_NONE || hr_router_may_begin_queued(router) ||
           hr_router_may_unblock(router, 0);
}

bool hr_router_has_answer(const struct hr_router *router)
{
    return hr_router_has_ready(router) || router->answered.mask != 0 || router->gathered.head != HR_ROUTER_NONE;
}

bool hr_router_has_message(const struct hr_router *router)
{
    return router->out.mask != 0;
}

struct hr_router_counts hr_router_counts(const struct hr_router *router)
{
    return router->counts;
}

uint32_t hr_router_job_count(const struct hr_router *router)
{
    return router->slots.count;
}
