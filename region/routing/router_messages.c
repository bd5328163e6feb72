#include "region/routing/router_state.h"
#include "rpc/api/compact.h"

/* The size limit of a batch. A single call or answer that is longer gets its own message. */
#define MESSAGE_BYTES 65536U

/* The owner may use this fraction of the time left; the rest is for the answer's trip back. */
#define OWNER_TIME_PARTS 2

/* --- receiving --- */

/* Rejects a call that found no room. Its answer cannot be queued either, so it is sent at once. */
static void refuse_call(struct hr_router *router, uint64_t origin, uint64_t id)
{
    const struct hr_span no_room = HR_SPAN("RESOURCE_EXHAUSTED: " HR_OVERLOADED_TEXT);
    const struct hr_wire_answer wire = {id, HR_VERDICT_FAULT};
    struct hr_delta_coding texts; /* router->texts is in use for the calls */
    struct hr_le_writer out = hr_le_writer_of(router->message, sizeof(router->message));
    hr_wire_begin(&out);
    hr_delta_coding_begin(&texts);
    hr_wire_put_answer(&out, &texts, &wire, no_room);
    hr_outbox_send(router->config.outbox, HR_PEER_MESSAGE_ANSWER, origin,
                   (struct hr_span){(const char *)out.at, out.used});
}

/* True if the call may have been executed here already. Messages are never duplicated (envelope.h), an origin asks each
 * node at most once, and its retry names the silent node. So only a call that was passed on or retried can repeat. */
static bool has_come_before(struct hr_router *router, const struct hr_wire_call *call, uint64_t origin)
{
    uint8_t seen;
    if (router->config.is_one_process || (call->hops == 1 && call->silent == 0)) {
        return false;
    }
    bool has = call->silent == router->config.self || hr_recent_find(&router->seen, origin, call->id, &seen);
    if (!has) {
        hr_recent_add(&router->seen, origin, call->id, 1);
    }
    return has;
}

static void receive_call(struct hr_router *router, uint64_t from, const struct hr_wire_call *call,
                         const struct hr_pieces *params, hr_ns age, struct hr_now now)
{
    hr_ns left = (hr_ns)call->left_us * HR_NS_PER_US - age;
    uint64_t origin = call->hops > 1 ? call->origin : from;
    router->counts.received++;
    if (age < 0 || left <= 0) {
        router->counts.late++;
        return;
    }
    if (has_come_before(router, call, origin)) {
        router->counts.repeated++;
        return;
    }
    struct hr_job *job = hr_job_new(router, call->method, params);
    if (job == NULL) {
        hr_router_count_overload(router, now.steady);
        if (router->config.is_one_process) {
            refuse_call(router, origin, call->id);
        }
        return; /* the origin will decide without this node */
    }
    job->hops = call->hops;
    job->origin = origin;
    job->origin_id = call->id;
    job->tried = (struct hr_tried){call->silent != 0, {call->silent}};
    job->via = from;
    job->takes_compact = call->takes_compact;
    job->expires_at = now.steady + left;
    hr_job_start(router, job, NULL, now.steady + left / OWNER_TIME_PARTS, now);
}

/* True if the call may have gone through the check's earlier anchor. That owner returns it if the anchor is on this
 * node, and otherwise uses up the hop that a moving partition may need. So the check is sent again at once if the
 * detour brings no decision; its id makes that safe. */
static bool is_detour(const struct hr_job *job)
{
    return job->has_looked_back && !job->was_returned && job->tried.count == 0;
}

/* Retries a call that got NOT_NOW, under a new id. Each retry has a longer deadline, so that an owner with a slow store
 * can finish. After a silent call the job is not retried, because NOT_NOW could refer to either call. */
static void ask_again(struct hr_router *router, struct hr_job *job, hr_ns now)
{
    if (job->tried.count > 0) {
        return;
    }
    job->id += router->config.jobs_max;
    if (now >= job->defer_until) {
        hr_job_give_up_on_target(router, job, now);
        return;
    }
    bool is_back = is_detour(job);
    job->was_returned = true;
    if (is_back) {
        job->deadline = 0;
        hr_job_make_ready(router, job);
        return;
    }
    hr_job_defer_for_move(router, job, now);
    job->extra_wait_ns = hr_job_overdue(job, now);
}

/* Answers a check that was sent twice, and whose second call may still be in flight. If that admits it too, the journal
 * undoes one charge. But after a denial or an error, the second call's charge stays (docs/internals/adr/0066). */
static void answer_before_second_call(struct hr_router *router, struct hr_job *job, const struct hr_pieces *bytes,
                                      enum hr_call_verdict verdict)
{
    const bool may_charge = hr_job_find_charges(router, job); /* the answer frees the params */
    hr_job_answer_pieces(router, job, bytes, verdict);
    if (!may_charge || hr_is_admission(hr_buffer_bytes(&router->buffers, job->answer))) {
        return;
    }
    hr_router_mark_lost_request(router);
}

static void receive_answer(struct hr_router *router, uint64_t from, const struct hr_wire_answer *wire,
                           const struct hr_pieces *bytes, struct hr_now now)
{
    struct hr_job *job = hr_job_find(router, wire->id);
    if (job == NULL || job->state != HR_JOB_ASKING || job->hops > 0) {
        hr_call_window_shrink(&router->window); /* a live node has missed the deadline */
        return;
    }
    if (wire->verdict == HR_VERDICT_RESULT) {
        hr_job_note_result(router, job, now.steady);
    }
    if (wire->verdict == HR_VERDICT_NOT_NOW || (wire->verdict == HR_VERDICT_FAULT && is_detour(job))) {
        ask_again(router, job, now.steady);
    } else if (job->tried.count > 0 && from != job->target) {
        answer_before_second_call(router, job, bytes, wire->verdict);
    } else {
        hr_job_answer_pieces(router, job, bytes, wire->verdict);
    }
}

static enum hr_err receive_calls(struct hr_router *router, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_wire_call call;
    struct hr_pieces params;
    struct hr_wire_age age = {0, 0};
    struct hr_le_reader in;
    enum hr_err err = hr_wire_open_calls(body, &in, &age);
    hr_ns heard_age = hr_heard_age(age.stamp, age.ago_ns, now.steady);
    hr_delta_coding_begin(&router->texts);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_call(&in, &router->texts, &call, &params);
        if (err == HR_OK) {
            receive_call(router, from, &call, &params, heard_age, now);
        }
    }
    return err;
}

static enum hr_err receive_answers(struct hr_router *router, uint64_t from, struct hr_span body, struct hr_now now)
{
    struct hr_wire_answer wire;
    struct hr_pieces bytes;
    struct hr_le_reader in;
    enum hr_err err = hr_wire_open(body, &in);
    hr_delta_coding_begin(&router->texts);
    while (err == HR_OK && !hr_le_is_at_end(&in)) {
        err = hr_wire_get_answer(&in, &router->texts, &wire, &bytes);
        if (err == HR_OK) {
            receive_answer(router, from, &wire, &bytes, now);
        }
    }
    return err;
}

void hr_router_receive(struct hr_router *router, uint64_t from, enum hr_peer_message_kind kind, struct hr_span body,
                       struct hr_now now)
{
    enum hr_err err = kind == HR_PEER_MESSAGE_CALL ? receive_calls(router, from, body, now)
                                                   : receive_answers(router, from, body, now);
    router->counts.malformed += err != HR_OK;
}

/* --- sending --- */

static size_t bytes_of(const struct hr_job *job)
{
    return job->state == HR_JOB_ASKING ? HR_CALL_HEAD_BYTES + job->params.bytes
                                       : HR_ANSWER_HEAD_BYTES + job->answer.bytes;
}

/* A standby must be told of a skipped owner, or it would pass the check on to it. */
static uint64_t silent_member_of(const struct hr_job *job)
{
    return job->tried.count == 0 && job->asks_standby ? job->skipped : job->tried.members[0];
}

static void write_job(struct hr_router *router, const struct hr_job *job, hr_ns now, struct hr_le_writer *out)
{
    if (job->state == HR_JOB_ANSWERED) {
        const struct hr_wire_answer wire = {job->origin_id, job->verdict};
        hr_wire_put_answer(out, &router->texts, &wire, hr_buffer_bytes(&router->buffers, job->answer));
        return;
    }
    bool is_own = job->hops == 0;
    hr_ns left = job->deadline > now ? (job->deadline - now) / HR_NS_PER_US : 0;
    const struct hr_wire_call call = {
        .id = is_own ? job->id : job->origin_id,
        .origin = is_own ? 0 : job->origin,
        .silent = silent_member_of(job),
        .hops = (uint8_t)(job->hops + 1),
        .method = job->method,
        .left_us = left < HR_CALL_LEFT_US_MAX ? (uint32_t)left : HR_CALL_LEFT_US_MAX,
        .takes_compact = is_own || job->takes_compact,
    };
    hr_wire_put_call(out, &router->texts, &call, hr_buffer_bytes(&router->buffers, job->params));
}

/* Frees another node's job once it is sent: the answer goes to the origin, not through this node. */
static void sent(struct hr_router *router, struct hr_job *job)
{
    job->is_out = false;
    if (job->hops > 0 || job->state == HR_JOB_OVER) {
        hr_job_free(router, job);
    }
}

/* Writes the jobs with the same kind and target as the list's first into one message. Returns the jobs that remain. */
static struct hr_job_list fill_message(struct hr_router *router, struct hr_job_list list, hr_ns now,
                                       struct hr_le_writer *out)
{
    const struct hr_job first = router->jobs[list.head];
    struct hr_job_list left = {HR_ROUTER_NONE, HR_ROUTER_NONE};
    bool is_empty = true;
    for (uint32_t index = list.head, next; index != HR_ROUTER_NONE; index = next) {
        struct hr_job *job = &router->jobs[index];
        next = job->next_out;
        bool is_stale = job->state != HR_JOB_ASKING && !(job->state == HR_JOB_ANSWERED && job->hops > 0);
        bool goes = !is_stale && job->state == first.state && job->target == first.target &&
                    (is_empty || out->used + bytes_of(job) <= MESSAGE_BYTES);
        if (goes) {
            write_job(router, job, now, out);
            is_empty = false;
        }
        if (goes || is_stale) {
            sent(router, job);
        } else {
            hr_job_append_out(router, &left, job);
        }
    }
    return left;
}

static void begin_message(struct hr_router *router, const struct hr_peer_message *message, hr_ns now,
                          struct hr_le_writer *out)
{
    hr_delta_coding_begin(&router->texts);
    if (message->kind == HR_PEER_MESSAGE_ANSWER) {
        hr_wire_begin(out);
        return;
    }
    hr_wire_begin_calls(out, hr_wire_age_for(&router->config.places, message->to, now));
}

/* False: the jobs were stale, so there is no message. */
static bool write_message(struct hr_router *router, struct hr_job_list *list, hr_ns now,
                          struct hr_peer_message *ret_message)
{
    const struct hr_job *first = &router->jobs[list->head];
    enum hr_peer_message_kind kind = first->state == HR_JOB_ASKING ? HR_PEER_MESSAGE_CALL : HR_PEER_MESSAGE_ANSWER;
    *ret_message = hr_peer_message_of(kind, first->target, HR_SPAN(""));
    struct hr_le_writer out = hr_le_writer_of(router->message, sizeof(router->message));
    begin_message(router, ret_message, now, &out);
    size_t head_bytes = out.used;
    *list = fill_message(router, *list, now, &out);
    ret_message->body = (struct hr_span){(const char *)out.at, out.used};
    return out.used > head_bytes;
}

bool hr_router_next_message(struct hr_router *router, struct hr_now now, struct hr_peer_message *ret_message)
{
    bool has_message = false;
    while (router->out.mask != 0 && !has_message) {
        struct hr_job_list *list = &router->out.all[__builtin_ctz(router->out.mask)];
        has_message = list->head != HR_ROUTER_NONE && write_message(router, list, now.steady, ret_message);
        router->out.mask &= list->head == HR_ROUTER_NONE ? router->out.mask - 1 : UINT32_MAX;
    }
    router->counts.messages += has_message;
    return has_message;
}
