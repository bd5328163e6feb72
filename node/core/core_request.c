#include "limiter/adjust/adjust.h"
#include "node/core/core_state.h"

void hr_core_prepare(struct hr_core *core, struct hr_call *calls, uint32_t count)
{
    hr_shard_prepare(core->shard, calls, count);
}

const struct hr_template *hr_core_template(const struct hr_core *core)
{
    return hr_shard_template(core->shard);
}

/* May the shard decide it at once? Where it is known what the call touches, that is seen without reading it again. */
static bool is_for_shard(struct hr_core *core, const struct hr_call *call, const struct hr_prepared *known,
                         struct hr_now now)
{
    if (known == NULL) {
        return hr_router_is_here(core->router, call->method, call->params, false, now);
    }
    return hr_core_are_own(core, known, now) &&
           !hr_core_is_held_up(core, known, hr_shard_params(core->shard, call)->cost, now);
}

/* To where it can be decided. False: there is no room, and that is its answer. */
static bool send_off(struct hr_core *core, const struct hr_call *call, const struct hr_known *known, struct hr_now now,
                     struct hr_packer *out)
{
    const struct hr_asker asker = {call->connection, call->msgid, call->method};
    if (hr_router_take(core->router, &asker, call->params, known, now)) {
        return true;
    }
    struct hr_fault fault;
    hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "too many forwarded requests are in flight");
    hr_pack_error(out, call->msgid, &fault);
    return false;
}

static enum hr_served serve_here(struct hr_core *core, const struct hr_call *call, const struct hr_hot_plan *plan,
                                 struct hr_now now, struct hr_packer *out)
{
    enum hr_served served = hr_core_serve_shard(core, call, plan, now, out);
    if (core->caps != NULL) {
        hr_cap_keeper_serve(core->caps, hr_shard_limiter(core->shard), now);
    }
    return served;
}

static enum hr_served serve_in_region(struct hr_core *core, const struct hr_call *call, struct hr_now now,
                                      struct hr_packer *out)
{
    if (is_for_shard(core, call, hr_shard_prepared(core->shard, call), now)) {
        return serve_here(core, call, NULL, now, out);
    }
    struct hr_known read;
    const struct hr_known *known = hr_core_known_of(core, call, &read);
    const struct hr_hot_plan *plan = known == NULL ? NULL : hr_router_plan(core->router, known, now.steady);
    if (plan != NULL) {
        return serve_here(core, call, plan, now, out);
    }
    if (!hr_core_send_cross_request(core, call, now) && !send_off(core, call, known, now, out)) {
        return HR_SERVED_ANSWERED;
    }
    return HR_SERVED_WAITING; /* next_answer goes on with it: what else has been prepared is not to be disturbed */
}

/* Is it prepared, and the shard's to decide? One with detail, as most ask for, is never admitted at once: it is not
 * looked up in vain. */
static bool may_admit(const struct hr_core *core, const struct hr_call *call, struct hr_now now)
{
    const struct hr_prepared *known = hr_shard_prepared(core->shard, call);
    return known != NULL && !hr_shard_params(core->shard, call)->detail && hr_core_are_own(core, known, now);
}

uint32_t hr_core_admit(struct hr_core *core, const struct hr_call *calls, uint32_t count, struct hr_now now,
                       struct hr_packer *out)
{
    if (core->router == NULL) {
        return hr_shard_admit(core->shard, calls, count, now, out);
    }
    uint32_t done = 0; /* one by one: whichever is not admitted ends it, and this is called again for those behind */
    while (done < count && may_admit(core, &calls[done], now) &&
           hr_shard_admit(core->shard, &calls[done], 1, now, out) == 1) {
        done++;
    }
    return done;
}

/* Signals count a report once, at the worker that it came to. Its strikes are routed like any adjustment. */
static void feed_signals(struct hr_core *core, const struct hr_call *call, struct hr_now now)
{
    struct hr_fault fault;
    if (hr_params_decode(call->method, call->params, &core->params, &fault)) {
        const struct hr_request request = hr_params_request(&core->params, 0);
        hr_limiter_report_signals(hr_shard_limiter(core->shard), &request, core->params.status, now);
    }
}

enum hr_served hr_core_serve(struct hr_core *core, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    if (call->method == HR_METHOD_REPORT) {
        feed_signals(core, call, now);
    }
    if (core->router == NULL || hr_method_info(call->method)->routing == HR_ROUTING_NONE) {
        return hr_shard_serve(core->shard, call, now, out);
    }
    if (call->method == HR_METHOD_CHECK && call->prepared == 0) {
        struct hr_call read = *call;
        hr_shard_prepare_one(core->shard, &read);
        return serve_in_region(core, &read, now, out);
    }
    return serve_in_region(core, call, now, out);
}

/* What the shard has to say of a request that waited: its answer, or that it is to go elsewhere. True: it is an answer
 * for a client. */
static bool take_answer(struct hr_core *core, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    bool is_routed = call->connection == HR_CORE_ROUTED, is_let_go = out->wanted == 0;
    if (!is_routed) {
        return !is_let_go || !send_off(core, call, NULL, now, out);
    }
    if (is_let_go) {
        hr_router_keep(core->router, call->msgid, "its counters are being moved", now);
        return false;
    }
    hr_core_answer_routed(core, call->msgid, hr_packer_fits(out) ? hr_packer_bytes(out) : HR_SPAN(""));
    out->wanted = 0;
    return false;
}

/* True: it is an answer for a client. What was not decided goes on its way as any request. */
static bool next_cross_request_answer(struct hr_core *core, struct hr_now now, struct hr_packer *out,
                                      struct hr_call *ret_call)
{
    while (hr_core_next_cross_request(core, now, out, ret_call)) {
        if (out->wanted > 0 || !send_off(core, ret_call, NULL, now, out)) {
            return true;
        }
    }
    return false;
}

bool hr_core_has_answer(const struct hr_core *core)
{
    return hr_shard_has_answer(core->shard) || core->caps != NULL || core->cross_shard.done_count > 0 ||
           (core->router != NULL && (hr_router_has_answer(core->router) || hr_holds_has_done(core->holds)));
}

bool hr_core_next_answer(struct hr_core *core, struct hr_now now, struct hr_packer *out, struct hr_call *ret_call)
{
    while (hr_shard_next_answer(core->shard, now, out, ret_call)) {
        if (take_answer(core, ret_call, now, out)) {
            return true;
        }
    }
    if (core->router == NULL) {
        return false;
    }
    if (next_cross_request_answer(core, now, out, ret_call)) {
        return true;
    }
    struct hr_asker asker;
    hr_core_do_local(core, now);
    if (!hr_router_next_answer(core->router, out, &asker)) {
        return false;
    }
    *ret_call = (struct hr_call){.connection = asker.connection, .msgid = asker.msgid, .method = asker.method};
    return true;
}
