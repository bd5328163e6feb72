/* The methods that change counters without a decision: refund, charge, reset and report. */
#include "limiter/adjust/adjust.h"
#include "node/shard/shard_state.h"
#include "region/place.h"

/* Answers with the key's state after the refund, which Redis and Envoy clients receive. */
static enum hr_err refund_key(struct hr_shard *shard, uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    const struct hr_params *params = &shard->asked.params;
    const struct hr_request request = hr_params_request(params, 0), look = {.peek = true};
    const struct hr_throttle_key key = {params->key, params->any_period};
    struct hr_limit limit;
    if (!hr_shard_throttle_limit(shard, msgid, &limit, out)) {
        return HR_OK;
    }
    enum hr_err err = hr_limiter_refund_key(shard->limiter, &limit, key, &request, now);
    bool refunded = err == HR_OK;
    if (err == HR_OK || err == HR_E_NOT_FOUND) {
        err = hr_limiter_throttle_key(shard->limiter, &limit, key, &look, now, &shard->decision);
    }
    if (err == HR_OK) {
        const struct hr_decision_form form = {.origin = &shard->origin, .detail = true};
        hr_pack_result_head(out, msgid);
        hr_pack_refunded_decision(out, &shard->decision, &form, refunded);
    }
    return err == HR_E_TOO_MANY ? HR_E_RANGE : err;
}

static enum hr_err adjust(struct hr_shard *shard, enum hr_method method, struct hr_now now)
{
    const struct hr_params *params = &shard->asked.params;
    const struct hr_request request = hr_params_request(params, 0);
    return hr_limiter_adjust(shard->limiter, &request, hr_method_adjustment(method, params->status), now);
}

/* The anchor of an adjustment's id is the first counter that it touched. */
static void file_id(struct hr_shard *shard, enum hr_method method, struct hr_id128 key)
{
    struct hr_touches touches;
    const struct hr_request request = hr_params_request(&shard->asked.params, 0);
    if (hr_limiter_touches_for(shard->limiter, &request, hr_method_adjustment(method, 0), &touches) == HR_OK &&
        touches.count > 0) {
        hr_replies_file(&shard->replies, key, hr_place_partition(touches.at[0].counter));
    }
}

/* Only an id that changed something is remembered. No claim outlives the call: a request that must wait for the store
 * claims its id again afterwards. */
static enum hr_err adjust_once(struct hr_shard *shard, enum hr_method method, struct hr_now now)
{
    const struct hr_params *params = &shard->asked.params;
    const struct hr_id128 key = hr_shard_reply_key(shard, method, params->id);
    enum hr_reply_state state;
    struct hr_span reply;
    if (hr_replies_begin(&shard->replies, key, now.steady, &state, &reply) != HR_OK) {
        return HR_E_MEMORY;
    }
    if (state != HR_REPLY_NEW) {
        shard->counts.repeated += state == HR_REPLY_KNOWN;
        return state == HR_REPLY_KNOWN ? HR_OK : HR_E_PENDING;
    }
    enum hr_err err = adjust(shard, method, now);
    if (err != HR_OK) {
        hr_replies_abandon(&shard->replies, key);
    } else {
        hr_replies_finish(&shard->replies, key, params->id_ttl_ms, HR_SPAN(""), now.steady);
        file_id(shard, method, key);
    }
    return err;
}

enum hr_err hr_shard_adjust(struct hr_shard *shard, const struct hr_call *call, struct hr_now now,
                            struct hr_packer *out)
{
    const struct hr_params *params = &shard->asked.params;
    bool has_key = (params->present & HR_PARAM_BIT(HR_PARAM_KEY)) != 0;
    if (has_key && call->method == HR_METHOD_REFUND) {
        return refund_key(shard, call->msgid, now, out);
    }
    enum hr_err err = has_key                ? hr_limiter_reset_key(shard->limiter, params->key, now)
                      : params->id.bytes > 0 ? adjust_once(shard, call->method, now)
                                             : adjust(shard, call->method, now);
    if (err != HR_OK && err != HR_E_NOT_FOUND) {
        return err;
    }
    hr_pack_adjusted(out, call->msgid, call->method, err == HR_OK);
    return HR_OK;
}
