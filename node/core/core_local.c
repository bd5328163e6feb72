#include <string.h>

#include "node/core/core_state.h"
#include "region/fallback/journal.h"
#include "rpc/api/compact.h"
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
        hr_router_done(core->router, job, text, false, core->now.steady);
        return;
    }
    if (hr_message_decode(response, &message) != HR_OK) {
        hr_router_fail(core->router, job, HR_CODE_INTERNAL,
                       "the answer exceeds the maximum size of a message between nodes");
        return;
    }
    struct hr_unpacker error = {message.error};
    bool is_fault = hr_unpack_text(&error, &text) == HR_OK;
    hr_router_done(core->router, job, is_fault ? text : message.result, is_fault, core->now.steady);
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

/* Repeats the remembered reply for this id. An adjustment's reply is not stored, so it is packed again. */
static void repeat(struct hr_core *core, const struct hr_local_job *local, const struct hr_span *reply)
{
    struct hr_packer out = {.at = core->answer, .room = sizeof(core->answer)};
    if (hr_hold_verb_adjusts(local->coordinator.verb)) {
        hr_pack_adjustment(&out, local->method, true, false);
    } else {
        hr_pack_raw(&out, reply->at, reply->bytes);
    }
    hr_router_done(core->router, local->job, hr_packer_bytes(&out), false, core->now.steady);
}

/* Claims the request's id, if it has one, and completes request->id. False: the request has been answered or deferred.
 */
static bool claim(struct hr_core *core, const struct hr_local_job *local, struct hr_now now,
                  struct hr_coordinator_request *request)
{
    struct hr_request_id *id = &request->id;
    struct hr_fault fault;
    struct hr_span reply;
    if (!local->has_id || !hr_params_decode(local->method, local->params, &core->params, &fault)) {
        return true;
    }
    id->key = hr_shard_reply_key(core->shard, local->method, core->params.id);
    id->ttl_ms = core->params.id_ttl_ms;
    if (hr_journal_withholds(hr_holds_journal(core->holds), id->key, now.steady)) {
        hr_router_defer(core->router, local->job, HR_HOLDS_UNSTORED_TEXT, now);
        return false;
    }
    switch (hr_shard_claim(core->shard, id->key, now.steady, &reply)) {
    case HR_ID_CLAIMED:
        return true;
    case HR_ID_KNOWN:
        if (request->verb == HR_HOLD_TAKE && !hr_is_admission(reply)) {
            hr_holds_repeat_denial(core->holds, request, now);
        }
        repeat(core, local, &reply);
        break;
    case HR_ID_PENDING:
        hr_router_defer(core->router, local->job, "an earlier request with this id is still being decided", now);
        break;
    case HR_ID_NO_ROOM:
        hr_router_fail(core->router, local->job, HR_CODE_RESOURCE_EXHAUSTED, HR_REPLIES_FULL_TEXT);
        break;
    }
    return false;
}

/* Ends the claim, if the request has an id. `answer` is NULL if the request changed nothing. */
static void finish(struct hr_core *core, const struct hr_request_id *id, const struct hr_span *answer, hr_ns now)
{
    if (id->ttl_ms == 0) {
        return;
    }
    hr_shard_finish_and_wake(core->shard, id, answer, now);
    if (answer == NULL) {
        hr_journal_note_undecided(hr_holds_journal(core->holds), id, now);
    }
}

/* When an owner goes silent, all its requests briefly need a coordinator at once. That is no overload. */
static void await_coordinator(struct hr_core *core, const struct hr_local_job *local, struct hr_now now)
{
    const struct hr_touches *touches = local->coordinator.touches;
    bool falls_back = local->coordinator.unanswered.members[0] != 0;
    for (uint32_t i = 0; i < touches->count; i++) {
        const struct hr_place place = hr_core_place_for(core, touches->at[i].counter, now);
        falls_back |= place.kind == HR_PLACE_NOBODY || hr_place_is_at_node_of(&place, local->coordinator.skipped);
    }
    hr_router_await_coordinator(core->router, local->job, falls_back, now.steady);
}

static void coordinate(struct hr_core *core, const struct hr_local_job *local, struct hr_now now)
{
    struct hr_coordinator_request request = local->coordinator;
    if (!claim(core, local, now, &request)) {
        return;
    }
    request.wants_values = hr_observers_need_values(core->parts.observers, hr_observers_draw_for(local->job));
    if (hr_holds_coordinate(core->holds, &request, now) != HR_OK) {
        finish(core, &request.id, NULL, now.steady);
        await_coordinator(core, local, now);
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
    /* The rows lack their values if a sampling rate has risen since the request began. */
    bool lacks_values = !done->has_values && hr_observers_need_values(core->parts.observers, decided.draw);
    if (done->verb == HR_HOLD_TAKE && !lacks_values && hr_observers_may_want(core->parts.observers, decided.draw) &&
        hr_params_decode(HR_METHOD_CHECK, done->params, &core->params, &fault)) {
        hr_observers_report(core->parts.observers, &decided, now);
    }
}

static void report_levels(struct hr_core *core, const struct hr_coordinator_done *done, struct hr_now now)
{
    struct hr_fault fault;
    const bool is_check = done->verb == HR_HOLD_TAKE || done->verb == HR_HOLD_PEEK;
    if (core->parts.observers->watches_levels && (is_check || done->verb == HR_HOLD_CHARGE) && done->has_values &&
        hr_params_decode(is_check ? HR_METHOD_CHECK : HR_METHOD_CHARGE, done->params, &core->params, &fault)) {
        hr_observers_report_levels(core->parts.observers, &core->params, done->decision, now);
    }
}

/* Answers a request that this core has finished coordinating. */
static void answer_coordinated(struct hr_core *core, const struct hr_coordinator_done *done, struct hr_now now)
{
    struct hr_packer out = {.at = core->answer, .room = sizeof(core->answer)};
    if (done->is_moving) {
        finish(core, &done->id, NULL, now.steady);
        hr_router_defer(core->router, done->job, "its counters are being moved, or wait for the store", now);
        return;
    }
    count_coordinated(core, done);
    if (done->is_fault) {
        finish(core, &done->id, NULL, now.steady);
        hr_router_fail(core->router, done->job, done->code, done->error_text);
        return;
    }
    if (done->verb == HR_HOLD_USAGE) {
        hr_pack_usage(&out, done->decision);
    } else if (hr_hold_verb_adjusts(done->verb)) {
        hr_pack_adjustment(&out, hr_hold_verb_method(done->verb), done->refunded, done->degraded);
    } else {
        const struct hr_decision_form form = {core->parts.origin, done->detail, done->degraded};
        if (done->lacks_rows) { /* no remember_ms: a missing limit may have to count each denial */
            hr_pack_decision_as(&out, done->decision, &form, 0);
        } else {
            hr_pack_decision(&out, done->decision, &form);
        }
        observe_coordinated(core, done, now);
    }
    report_levels(core, done, now);
    bool adjusts = hr_hold_verb_adjusts(done->verb);
    const struct hr_span remembered = adjusts ? HR_SPAN("") : hr_packer_bytes(&out);
    finish(core, &done->id, !adjusts || done->refunded ? &remembered : NULL, now.steady);
    if (done->is_withheld) {
        hr_journal_withhold(hr_holds_journal(core->holds), &done->id, now.steady);
        hr_router_fail(core->router, done->job, done->code, done->error_text);
        return;
    }
    hr_router_done(core->router, done->job, hr_packer_bytes(&out), false, core->now.steady);
}

const struct hr_decoded_check *hr_core_describe_call(const struct hr_core *core, const struct hr_call *call,
                                                     struct hr_decoded_check *known)
{
    const struct hr_prepared *counters = hr_shard_prepared(core->shard, call);
    if (counters == NULL) {
        return NULL;
    }
    const struct hr_params *params = hr_shard_params(core->shard, call);
    *known = (struct hr_decoded_check){*counters,      params->cost,    params->id.bytes > 0, params->peek,
                                       params->detail, params->windows, params->id_ttl_ms};
    return known;
}

/* Takes the next group of ready requests, parses each once, and forwards it or serves it here. False: none is ready. */
static bool run_ready(struct hr_core *core, struct hr_now now)
{
    struct hr_ready_request ready[HR_TOGETHER_MAX];
    struct hr_call calls[HR_TOGETHER_MAX];
    struct hr_local_job local;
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
        struct hr_decoded_check known;
        if (!hr_router_route(core->router, ready[i].job, hr_core_describe_call(core, &calls[i], &known), now, &local)) {
            continue;
        }
        if (local.kind == HR_LOCAL_SERVE) {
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
