#include <string.h>

#include "node/core/core_state.h"
#include "region/fallback/hints.h"
#include "rpc/api/message.h"
#include "rpc/api/usage.h"

/* Extracts the result from a response just packed for `job`. False: it is an error response. */
static bool strip_head(uint64_t job, struct hr_span response, struct hr_span *ret_result)
{
    char bytes[16] = {0};
    struct hr_packer head = {.at = bytes, .room = sizeof(bytes)};
    hr_pack_result_head(&head, job);
    if (response.bytes <= head.wanted || memcmp(response.at, bytes, head.wanted) != 0) {
        return false;
    }
    *ret_result = (struct hr_span){response.at + head.wanted, response.bytes - head.wanted};
    return true;
}

void hr_core_answer_routed(struct hr_core *core, uint64_t job, struct hr_span response)
{
    struct hr_message message;
    struct hr_span text;
    if (strip_head(job, response, &text)) {
        hr_router_done(core->router, job, text, false);
        return;
    }
    if (hr_message_decode(response, &message) != HR_OK) {
        hr_router_fail(core->router, job, HR_CODE_INTERNAL,
                       "the answer exceeds the maximum size of a message between nodes");
        return;
    }
    struct hr_unpacker error = {message.error};
    bool is_fault = hr_unpack_text(&error, &text) == HR_OK;
    hr_router_done(core->router, job, is_fault ? text : message.result, is_fault);
}

void hr_core_resume_recalled(struct hr_core *core, struct hr_now now)
{
    hr_shard_wake(core->shard);
    hr_holds_wake(core->holds, now);
    hr_shard_note_change(core->shard, now.steady);
}

static void serve_local(struct hr_core *core, const struct hr_call *call, const struct hr_hot_plan *plan,
                        struct hr_now now)
{
    struct hr_packer out = {.at = core->answer, .room = sizeof(core->answer)};
    switch (hr_shard_serve(core->shard, call, plan, now, &out)) {
    case HR_SERVED_ANSWERED:
        hr_core_answer_routed(core, call->msgid, hr_packer_fits(&out) ? hr_packer_bytes(&out) : HR_SPAN(""));
        return;
    case HR_SERVED_WAITING:
        hr_router_wait_for_store(core->router, call->msgid); /* the answer comes from hr_shard_next_answer */
        return;
    case HR_SERVED_ELSEWHERE:
        hr_router_fail(core->router, call->msgid, HR_CODE_INTERNAL, "this method cannot be forwarded");
        return;
    }
}

static enum hr_err find_reply(void *user, struct hr_id128 id, hr_ns now, struct hr_span *ret_answer)
{
    const struct hr_core *core = user;
    return hr_replies_find(core->parts.replies, id, now, ret_answer);
}

static bool add_reply(void *user, struct hr_id128 id, struct hr_id128 counter, uint16_t ttl_ms, struct hr_span answer,
                      hr_ns now)
{
    struct hr_replies *replies = ((const struct hr_core *)user)->parts.replies;
    enum hr_reply_state state;
    struct hr_span known;
    bool is_added = hr_replies_begin(replies, id, now, &state, &known) == HR_OK && state == HR_REPLY_NEW;
    if (is_added) {
        hr_replies_finish(replies, id, ttl_ms, answer, now);
        hr_replies_file(replies, id, hr_place_partition(counter));
    }
    return is_added;
}

struct hr_id_table hr_core_id_table(struct hr_core *core)
{
    return (struct hr_id_table){find_reply, add_reply, core};
}

/* Computes the key of a request's idempotency id. False: it has none. */
static bool reply_key(struct hr_core *core, enum hr_hold_verb verb, struct hr_span params, struct hr_id128 *ret_key)
{
    struct hr_fault fault;
    enum hr_method method = hr_hold_verb_method(verb);
    if (verb == HR_HOLD_PEEK || !hr_params_decode(method, params, &core->params, &fault) ||
        core->params.id.bytes == 0) {
        return false;
    }
    *ret_key = hr_shard_reply_key(core->shard, method, core->params.id);
    return true;
}

/* Repeats the remembered reply for this id. An adjustment's reply is not stored, so it is packed again. */
static void repeat(struct hr_core *core, const struct hr_local *local, const struct hr_span *reply)
{
    struct hr_packer out = {.at = core->answer, .room = sizeof(core->answer)};
    if (hr_hold_verb_adjusts(local->coordinator.verb)) {
        hr_pack_adjustment(&out, local->method, true, false);
    } else {
        hr_pack_raw(&out, reply->at, reply->bytes);
    }
    core->parts.counts->repeated++;
    hr_router_done(core->router, local->job, hr_packer_bytes(&out), false);
}

/* Marks the request's id, if any, as pending, and notes it in `request`. False: the request has been answered or
 * postponed instead. */
static bool claim(struct hr_core *core, const struct hr_local *local, struct hr_now now,
                  struct hr_coordinator_request *request)
{
    struct hr_id128 key;
    struct hr_span reply;
    enum hr_reply_state state;
    if (!local->coordinator.has_id || !reply_key(core, local->coordinator.verb, local->params, &key)) {
        return true;
    }
    if (hr_replies_begin(core->parts.replies, key, now.steady, &state, &reply) != HR_OK) {
        hr_router_fail(core->router, local->job, HR_CODE_RESOURCE_EXHAUSTED, HR_REPLIES_FULL_TEXT);
        return false;
    }
    request->id = key;
    request->id_ttl_ms = request->verb == HR_HOLD_TAKE ? core->params.id_ttl_ms : 0;
    if (state == HR_REPLY_KNOWN) {
        repeat(core, local, &reply);
    } else if (state == HR_REPLY_PENDING) {
        hr_router_defer(core->router, local->job, "an earlier request with this id is still being decided", now);
    }
    return state == HR_REPLY_NEW;
}

static void finish_claim(struct hr_core *core, const struct hr_coordinator_done *done, bool is_decided,
                         struct hr_span answer, hr_ns now)
{
    struct hr_id128 key;
    if (!done->has_id || !reply_key(core, done->verb, done->params, &key)) {
        return;
    }
    hr_core_wake_retries(core);
    answer = hr_hold_verb_adjusts(done->verb) ? HR_SPAN("") : answer;
    if (!is_decided) {
        const struct hr_id_claim request = {.id = key, .counter = done->anchor, .ttl_ms = core->params.id_ttl_ms};
        hr_replies_abandon(core->parts.replies, key);
        hr_hints_note_undecided(hr_holds_late_charges(core->holds), &request, now);
        return;
    }
    hr_replies_finish(core->parts.replies, key, core->params.id_ttl_ms, answer, now);
    if (done->anchor.hi != 0) {
        hr_replies_file(core->parts.replies, key, hr_place_partition(done->anchor));
    }
}

/* Handles the lack of a free coordinator. When an owner goes silent, all its requests briefly need one at once, so
 * those wait instead of failing. */
static void refuse_or_keep(struct hr_core *core, const struct hr_local *local, struct hr_now now)
{
    static const char why[] = "too many multi-node requests are in flight";
    const struct hr_touches *touches = local->coordinator.touches;
    bool falls_back = local->coordinator.unanswered.member != 0;
    for (uint32_t i = 0; i < touches->count; i++) {
        falls_back |= hr_core_place_for(core, touches->at[i].counter, now).kind == HR_PLACE_NOBODY;
    }
    if (falls_back) {
        hr_router_defer(core->router, local->job, why, now);
    } else {
        hr_router_fail(core->router, local->job, HR_CODE_RESOURCE_EXHAUSTED, why);
    }
}

static void coordinate(struct hr_core *core, const struct hr_local *local, struct hr_now now)
{
    struct hr_coordinator_request request = local->coordinator;
    if (!claim(core, local, now, &request)) {
        return;
    }
    request.wants_values = hr_observers_need_values(core->parts.observers, hr_observers_draw_for(local->job));
    if (hr_holds_coordinate(core->holds, &request, now) != HR_OK) {
        const struct hr_coordinator_done none = {
            .verb = local->coordinator.verb, .has_id = local->coordinator.has_id, .params = local->params};
        finish_claim(core, &none, false, HR_SPAN(""), now.steady);
        refuse_or_keep(core, local, now);
    }
    hr_shard_note_change(core->shard, now.steady);
}

static void count_coordinated(struct hr_core *core, const struct hr_coordinator_done *done)
{
    struct hr_shard_counts *counts = core->parts.counts;
    counts->peeks += done->verb == HR_HOLD_PEEK;
    bool is_decision = done->verb == HR_HOLD_TAKE && !done->is_fault;
    counts->decisions += is_decision;
    counts->denied += is_decision && !done->decision->allowed;
}

static void observe_coordinated(struct hr_core *core, const struct hr_coordinator_done *done, struct hr_now now)
{
    struct hr_fault fault;
    const struct hr_final_decision decided = {&core->params, done->decision, hr_observers_draw_for(done->job),
                                              done->degraded};
    bool lacks_values =
        /* a sampling rate has just risen */
        !done->has_values && hr_observers_need_values(core->parts.observers, decided.draw);
    if (done->verb == HR_HOLD_TAKE && !lacks_values && hr_observers_may_want(core->parts.observers, decided.draw) &&
        hr_params_decode(HR_METHOD_CHECK, done->params, &core->params, &fault)) {
        hr_observers_report(core->parts.observers, &decided, now);
    }
}

/* Answers a request that this core has finished coordinating. */
static void answer_coordinated(struct hr_core *core, const struct hr_coordinator_done *done, struct hr_now now)
{
    struct hr_packer out = {.at = core->answer, .room = sizeof(core->answer)};
    if (done->is_moving) {
        finish_claim(core, done, false, HR_SPAN(""), now.steady);
        hr_router_defer(core->router, done->job, "its counters are being moved, or wait for the store", now);
        return;
    }
    count_coordinated(core, done);
    if (done->is_fault) {
        finish_claim(core, done, false, HR_SPAN(""), now.steady);
        hr_router_fail(core->router, done->job, done->code, done->error_text);
        return;
    }
    if (done->verb == HR_HOLD_USAGE) {
        hr_pack_usage(&out, done->decision);
    } else if (hr_hold_verb_adjusts(done->verb)) {
        hr_pack_adjustment(&out, hr_hold_verb_method(done->verb), done->refunded, done->degraded);
    } else {
        const struct hr_decision_form form = {core->parts.origin, done->detail, done->degraded};
        hr_pack_decision(&out, done->decision, &form);
        observe_coordinated(core, done, now);
    }
    bool is_decided = !hr_hold_verb_adjusts(done->verb) || done->refunded;
    finish_claim(core, done, is_decided, hr_packer_bytes(&out), now.steady);
    hr_router_done(core->router, done->job, hr_packer_bytes(&out), false);
}

const struct hr_known *hr_core_describe_call(const struct hr_core *core, const struct hr_call *call,
                                             struct hr_known *known)
{
    const struct hr_prepared *counters = hr_shard_prepared(core->shard, call);
    if (counters == NULL) {
        return NULL;
    }
    const struct hr_params *params = hr_shard_params(core->shard, call);
    *known = (struct hr_known){*counters,      params->cost,    params->id.bytes > 0, params->peek,
                               params->detail, params->windows, params->id_ttl_ms};
    return known;
}

/* Takes the next group of ready requests, parses each once, and forwards it or serves it here. False: none is ready. */
static bool run_ready(struct hr_core *core, struct hr_now now)
{
    struct hr_ready ready[HR_TOGETHER_MAX];
    struct hr_call calls[HR_TOGETHER_MAX];
    struct hr_local local;
    uint32_t count = hr_router_next_ready(core->router, ready, HR_TOGETHER_MAX);
    if (count == 0) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        calls[i] = (struct hr_call){
            .connection = HR_CORE_ROUTED, .msgid = ready[i].job, .method = ready[i].method, .params = ready[i].params};
    }
    if (!ready[0].is_known) {
        hr_shard_prepare(core->shard, calls, count);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hr_known known;
        if (!hr_router_route(core->router, ready[i].job, hr_core_describe_call(core, &calls[i], &known), now, &local)) {
            continue;
        }
        if (local.kind == HR_LOCAL_SERVE) {
            calls[i].takes_compact = local.takes_compact;
            serve_local(core, &calls[i], local.plan, now);
        } else {
            coordinate(core, &local, now);
        }
    }
    return true;
}

/* Runs ready requests and finished coordinators until none is left. */
static void run_all(struct hr_core *core, struct hr_now now)
{
    struct hr_coordinator_done done;
    for (bool any = true; any;) {
        any = false;
        while (hr_router_has_ready(core->router) && run_ready(core, now)) {
            any = true;
        }
        while (hr_holds_next_done(core->holds, now, &done)) {
            any = true;
            answer_coordinated(core, &done, now);
        }
    }
}

void hr_core_run_local(struct hr_core *core, struct hr_now now)
{
    if (hr_router_has_ready(core->router) || hr_holds_has_done(core->holds)) { /* rarely true */
        run_all(core, now);
    }
    if (core->caps != NULL) {
        hr_cap_keeper_serve(core->caps, core->limiter, now);
    }
}

static bool is_in_time(const struct hr_core *core, const struct hr_call *call, struct hr_now now)
{
    return call->connection != HR_CORE_ROUTED || hr_router_is_in_time(core->router, call->msgid, now.steady);
}

bool hr_core_is_here(void *user, const struct hr_call *call, bool has_begun, struct hr_now now)
{
    const struct hr_core *core = user;
    bool may_have_changed =
        !core->is_alone || hr_holds_open_count(core->holds) > 0; /* partitions never move between workers */
    return is_in_time(core, call, now) &&
           (!may_have_changed || hr_router_is_here(core->router, call->method, call->params, has_begun, now));
}
