#include "base/assert.h"
#include "base/inline.h"
#include "node/shard/shard_state.h"

/* --- preparation --- */

static bool decode(struct hr_shard *shard, const struct hr_call *call, struct hr_params *ret_params,
                   struct hr_fault *ret_fault)
{
    return call->method == HR_METHOD_CHECK
               ? hr_params_decode_alike(&shard->alike, call->params, call->fit, ret_params, ret_fault)
               : hr_params_decode(call->method, call->params, ret_params, ret_fault);
}

/* Checks that one parse template has read differ only in their texts, so their request is built once. */
static const struct hr_request *request_to_prepare(struct hr_shard *shard, const struct hr_params *params)
{
    if (params->names == 0 || params->names != shard->last_prepared.names) {
        shard->last_prepared = hr_params_request(params, 0);
    }
    shard->last_prepared.attributes = params->attributes;
    return &shard->last_prepared;
}

static void prepare(struct hr_shard *shard, struct hr_call *call, uint32_t place)
{
    struct hr_fault fault;
    struct hr_shard_request *asked = &shard->together[place];
    bool is_valid = call->method == HR_METHOD_CHECK &&
                    hr_params_decode_alike(&shard->alike, call->params, call->fit, &asked->params, &fault);
    if (is_valid) { /* otherwise hr_shard_serve decodes it again and refuses it */
        hr_limiter_prepare(shard->limiter, request_to_prepare(shard, &asked->params), &asked->prepared);
        call->prepared = place + 1;
    }
}

void hr_shard_prepare_one(struct hr_shard *shard, struct hr_call *call)
{
    prepare(shard, call, HR_TOGETHER_MAX);
}

static void prefetch_prepared(struct hr_shard *shard, const struct hr_call *calls, uint32_t count)
{
    if (count <= 1) {
        return; /* a single call gains nothing from a prefetch */
    }
    for (uint32_t i = 0; i < count && i < HR_TOGETHER_MAX; i++) {
        if (calls[i].prepared != 0) {
            hr_limiter_fetch(shard->limiter, &shard->together[i].prepared);
        }
    }
    for (uint32_t i = 0; i < count && i < HR_TOGETHER_MAX; i++) {
        if (calls[i].prepared != 0) {
            hr_limiter_prepare_reserves(shard->limiter, &shard->together[i].prepared);
        }
    }
}

HR_FLAT void hr_shard_prepare(struct hr_shard *shard, struct hr_call *calls, uint32_t count)
{
    for (uint32_t i = 0; i < count && i < HR_TOGETHER_MAX; i++) {
        prepare(shard, &calls[i], i);
    }
    prefetch_prepared(shard, calls, count);
}

void hr_shard_prepare_except(struct hr_shard *shard, struct hr_call *calls, uint32_t count,
                             const bool is_left_out[HR_TOGETHER_MAX])
{
    for (uint32_t i = 0; i < count && i < HR_TOGETHER_MAX; i++) {
        if (!is_left_out[i]) {
            prepare(shard, &calls[i], i);
        }
    }
    prefetch_prepared(shard, calls, count);
}

const struct hr_template *hr_shard_template(const struct hr_shard *shard)
{
    return &shard->alike.template;
}

const struct hr_prepared *hr_shard_prepared(const struct hr_shard *shard, const struct hr_call *call)
{
    const struct hr_prepared *prepared = call->prepared == 0 ? NULL : &shard->together[call->prepared - 1].prepared;
    return prepared != NULL && prepared->is_known ? prepared : NULL;
}

const struct hr_params *hr_shard_params(const struct hr_shard *shard, const struct hr_call *call)
{
    hr_assert(call->prepared != 0);
    return &shard->together[call->prepared - 1].params;
}

/* --- fast path --- */

/* True for a prepared check that the fast path may decide. */
static inline bool is_simple(const struct hr_call *call, const struct hr_params *params)
{
    return call->prepared != 0 && hr_params_are_simple(params);
}

HR_APART static void note_hot_keys(struct hr_shard *shard, const struct hr_prepared *admitted)
{
    for (uint32_t i = 0; i < admitted->count; i++) {
        hr_topk_add(&shard->hot_keys, admitted->ids[i], admitted->limits[i], false);
    }
}

static inline bool admit_prepared(struct hr_shard *shard, const struct hr_prepared *prepared, uint64_t cost,
                                  struct hr_now now)
{
    if (!hr_limiter_admit_prepared(shard->limiter, prepared, cost, now)) {
        return false;
    }
    shard->counts.decisions++;
    if (++shard->serial % HR_HOT_KEYS_SAMPLE == 0) {
        note_hot_keys(shard, prepared);
    }
    return true;
}

void hr_shard_pack_admitted(const struct hr_shard *shard, uint64_t msgid, struct hr_packer *out)
{
    hr_pack_result_head(out, msgid);
    hr_pack_raw(out, shard->admitted, shard->admitted_bytes);
}

/* Admits a simple check without detail that no observer wants. False: nothing was charged or packed. */
static inline bool admit(struct hr_shard *shard, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    const struct hr_shard_request *asked = hr_shard_request_of(shard, call);
    if (!is_simple(call, &asked->params) || asked->params.detail ||
        hr_observers_want_admission(&shard->observers, hr_observers_draw(&shard->observers)) ||
        !admit_prepared(shard, &asked->prepared, asked->params.cost, now)) {
        return false;
    }
    hr_observers_use_draw(&shard->observers);
    hr_shard_pack_admitted(shard, call->msgid, out);
    return true;
}

bool hr_shard_is_simple(const struct hr_shard *shard, const struct hr_call *call, uint32_t *ret_cost, bool *ret_detail)
{
    const struct hr_shard_request *asked = hr_shard_request_of(shard, call);
    *ret_cost = (uint32_t)asked->params.cost;
    *ret_detail = asked->params.detail;
    uint64_t taken = hr_params_with(HR_FAST) | HR_PARAM_BIT(HR_PARAM_ID) | HR_PARAM_BIT(HR_PARAM_ID_TTL_MS);
    return asked->params.cost <= UINT32_MAX && call->prepared != 0 && (asked->params.present & ~taken) == 0 &&
           !asked->params.peek && hr_limiter_is_plain(shard->limiter, &asked->prepared);
}

bool hr_shard_admit_prepared(struct hr_shard *shard, const struct hr_prepared *prepared, uint64_t cost,
                             struct hr_now now)
{
    bool is_admitted = admit_prepared(shard, prepared, cost, now);
    if (is_admitted) {
        hr_shard_note_change(shard, now.steady);
    }
    return is_admitted;
}

HR_FLAT uint32_t hr_shard_admit(struct hr_shard *shard, const struct hr_call *calls, uint32_t count, struct hr_now now,
                                struct hr_packer *out)
{
    uint32_t done = 0;
    while (done < count && admit(shard, &calls[done], now, out)) {
        done++;
    }
    if (done > 0) {
        hr_shard_note_change(shard, now.steady);
    }
    return done;
}

/* --- requests that wait for the store --- */

/* The partial answer to keep while waiting. Only a check_many has one. */
static struct hr_span answer_so_far(const struct hr_call *call, const struct hr_packer *out)
{
    return (struct hr_span){out->at, call->method == HR_METHOD_CHECK_MANY ? out->wanted : 0};
}

/* False: too many requests are waiting, or this one is too large to keep. */
static bool wait_for_store(struct hr_shard *shard, const struct hr_call *call, const struct hr_progress *progress,
                           const struct hr_packer *out, hr_ns now)
{
    if (!hr_packer_fits(out) || call->params.bytes > HR_FRAME_BYTES_MAX ||
        !hr_waiting_add(&shard->waiting, call, answer_so_far(call, out), progress, now)) {
        return false;
    }
    shard->counts.waited++;
    return true;
}

/* Restores a waiting request's params and partial answer. */
static enum hr_err resume(struct hr_shard *shard, const struct hr_waiting_request *waiting, struct hr_call *call,
                          struct hr_packer *out)
{
    struct hr_fault fault;
    hr_waiting_copy(&shard->waiting, waiting->params, shard->waiting_params);
    call->params = (struct hr_span){shard->waiting_params, waiting->params.bytes};
    call->prepared = 0;
    if (!hr_params_decode(call->method, call->params, &shard->asked.params, &fault)) {
        return HR_E_CORRUPT; /* cannot happen: it decoded before */
    }
    if (out->room < waiting->answer.bytes) {
        return HR_E_MEMORY;
    }
    hr_waiting_copy(&shard->waiting, waiting->answer, out->at);
    out->wanted = waiting->answer.bytes;
    return HR_OK;
}

enum hr_served hr_shard_serve(struct hr_shard *shard, const struct hr_call *call, const struct hr_hot_plan *plan,
                              struct hr_now now, struct hr_packer *out)
{
    if (hr_method_info(call->method)->routing == HR_ROUTING_NONE) {
        return HR_SERVED_ELSEWHERE;
    }
    struct hr_fault fault;
    if (call->prepared == 0 && !decode(shard, call, &shard->asked.params, &fault)) {
        hr_shard_refuse(call->msgid, &fault, out);
        return HR_SERVED_ANSWERED;
    }
    struct hr_progress progress = {0};
    enum hr_err err = hr_shard_execute(shard, call, plan, now, &progress, true, out);
    if (err == HR_E_PENDING) {
        if (wait_for_store(shard, call, &progress, out, now.steady)) {
            return HR_SERVED_WAITING;
        }
        err = hr_shard_give_up(shard, call, now, &progress, out);
    }
    hr_assert(!progress.has_claim);
    if (err == HR_OK) {
        hr_shard_note_change(shard, now.steady);
    } else {
        hr_shard_refuse_for(shard, call, err, out);
    }
    return HR_SERVED_ANSWERED;
}

void hr_shard_set_is_here(struct hr_shard *shard, hr_shard_is_here *is_here, void *user)
{
    shard->is_here = is_here;
    shard->is_here_user = user;
}

/* Releases a request whose counters have moved. A partly charged check_many cannot be routed again, so it is
 * refused. */
static void release(struct hr_shard *shard, const struct hr_call *call, struct hr_progress *progress,
                    struct hr_packer *out)
{
    if (out->wanted > 0) {
        hr_shard_refuse_for(shard, call, HR_E_PENDING, out);
    } else {
        hr_shard_abandon_claim(shard, &shard->asked.params, progress);
    }
}

/* Retries a waiting request. True: it was answered or released. */
static bool try_again(struct hr_shard *shard, uint32_t index, struct hr_now now, struct hr_packer *out)
{
    struct hr_waiting_request *waiting = &shard->waiting.requests[index];
    struct hr_call call = waiting->call;
    struct hr_progress progress = waiting->progress;
    bool may_wait = now.steady - waiting->since <= HR_WAITING_NS_MAX;
    enum hr_err err = resume(shard, waiting, &call, out);
    if (err == HR_OK && shard->is_here != NULL && !shard->is_here(shard->is_here_user, &call, out->wanted > 0, now)) {
        release(shard, &call, &progress, out);
        return true;
    }
    if (err == HR_OK) {
        err = hr_shard_execute(shard, &call, NULL, now, &progress, may_wait, out);
    }
    if (err == HR_E_PENDING) {
        bool can_wait = may_wait && hr_packer_fits(out);
        if (can_wait && hr_waiting_put_back(&shard->waiting, index, answer_so_far(&call, out), &progress)) {
            out->wanted = 0;
            return false;
        }
        err = hr_shard_give_up(shard, &call, now, &progress, out);
    }
    if (err == HR_OK) {
        hr_shard_note_change(shard, now.steady);
    } else {
        hr_shard_refuse_for(shard, &call, err, out);
    }
    return true;
}

bool hr_shard_has_answer(const struct hr_shard *shard)
{
    return shard->waiting.ready.head != 0;
}

bool hr_shard_next_answer(struct hr_shard *shard, struct hr_now now, struct hr_packer *out, struct hr_call *ret_call)
{
    uint32_t index;
    while ((index = hr_waiting_next_ready(&shard->waiting)) != 0) {
        if (try_again(shard, index, now, out)) {
            *ret_call = shard->waiting.requests[index].call;
            ret_call->params = (struct hr_span){shard->waiting_params, shard->waiting.requests[index].params.bytes};
            ret_call->prepared = 0;
            hr_waiting_drop(&shard->waiting, index);
            return true;
        }
    }
    return false;
}
