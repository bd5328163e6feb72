/* The public calls: what each sends, whether it may be repeated, and what a check decides when no node does. */
#include <string.h>

#include "clients/c/client.h"
#include "clients/c/clock.h"
#include "clients/c/failover.h"
#include "clients/c/frame.h"
#include "clients/c/request_msgpack.h"

#define CHECK_TIMEOUT_MS 2000
#define OTHER_TIMEOUT_MS 5000 /* these must wait for a failover, while a check gets a degraded answer */
#define FULL_RETRY_MS 5000    /* as in node/door/common/common.h */
#define REMEMBER_MS_MAX 250
#define ID_BYTES 16

/* More than any valid request has. A node drops the connection for a huge one, which would look like an outage and let
 * the request through. */
#define PARAMS_BYTES_MAX 65536

static bool refuse(struct headroom *client, const char *why)
{
    return hrc_fail(&client->error, HEADROOM_INVALID_ARGUMENT, "%s", why);
}

static bool fail_to_decode(struct headroom *client)
{
    return hrc_fail(&client->error, HEADROOM_BAD_ANSWER, "cannot decode the node's answer (%s)", client->node);
}

/* Starts a call that takes a request. */
static bool begin_request(struct headroom *client, const struct headroom_request *given,
                          struct headroom_request *ret_request)
{
    static const struct hrc_sized type = {"headroom_request",
                                          offsetof(struct headroom_request, age_ms) + sizeof(uint64_t), sizeof(*given)};
    if (!hrc_client_begin(client) || !hrc_copy_sized(given, &type, ret_request, &client->error)) {
        return false;
    }
    for (size_t i = 0; i < ret_request->attribute_count; i++) {
        if (ret_request->attributes == NULL || ret_request->attributes[i].name == NULL) {
            return refuse(client, "an attribute's name is NULL");
        }
    }
    for (size_t i = 0; i < ret_request->limit_count; i++) {
        if (ret_request->limits == NULL || ret_request->limits[i] == NULL) {
            return refuse(client, "a limit's name is NULL");
        }
    }
    return true;
}

/* Runs a call with the params that were just encoded. */
static bool run_encoded(struct headroom *client, struct hrc_call *call)
{
    if (client->params.is_short) {
        return hrc_fail_memory(&client->error);
    }
    if (client->params.size > PARAMS_BYTES_MAX) {
        return refuse(client, "the request is too large: at most 32 attributes, each of at most 1,024 bytes");
    }
    call->params = hrc_buffer_bytes(&client->params);
    return hrc_call_run(client, call);
}

static bool run(struct headroom *client, struct hrc_call *call, const struct hrc_params *params)
{
    hrc_encode_params(&client->params, params);
    return run_encoded(client, call);
}

/* Only for a detail code, or for words that the protocol fixes (docs/reference/rpc.md, "Errors"). */
static bool was_refused_for(const struct headroom *client, enum headroom_status status, const char *words)
{
    return client->error.status == status && strstr(client->error.text, words) != NULL;
}

/* Nodes below protocol level 3 have no detail codes, and their wording cannot change. */
static bool has_no_room_for_id(const struct headroom *client)
{
    return was_refused_for(client, HEADROOM_RESOURCE_EXHAUSTED, " [IDS_FULL]") ||
           was_refused_for(client, HEADROOM_RESOURCE_EXHAUSTED, "to remember");
}

/* Runs a check, charge or refund under an id, so that retries consume nothing. */
static bool run_with_id(struct headroom *client, struct hrc_call *call, struct hrc_params params)
{
    char id[ID_BYTES];
    if (params.request->id != NULL && params.request->id[0] != '\0') {
        params.id = (struct headroom_bytes){params.request->id, strlen(params.request->id)};
        return run(client, call, &params);
    }
    if (!hrc_random(id, sizeof(id), &client->error)) {
        return false;
    }
    params.id = (struct headroom_bytes){id, sizeof(id)};
    params.id_ttl_ms = (uint32_t)hrc_min(call->timeout_ms, HRC_RESEND_MS_MAX) + HRC_ID_TTL_MARGIN_MS;
    bool is_done = run(client, call, &params);
    params.id_ttl_ms = 0;
    if (was_refused_for(client, HEADROOM_INVALID_ARGUMENT, "unknown key \"id_ttl_ms\"")) { /* by the first release */
        is_done = run(client, call, &params);
    }
    /* A flood that fills a node's memory for ids must not switch the limits off. */
    if (has_no_room_for_id(client) && !call->is_in_doubt) {
        params.id = (struct headroom_bytes){0};
        call->delivery = HRC_ONCE;
        is_done = run(client, call, &params);
    }
    return is_done;
}

/* --- decisions --- */

static bool is_callers_fault(enum headroom_status status)
{
    return status >= HEADROOM_INVALID_ARGUMENT && status <= HEADROOM_UNIMPLEMENTED;
}

/* A peek asks how things are now, and a caller's id may have an answer already. Otherwise this encodes the request as
 * the denials know it. */
static bool encode_for_denials(struct headroom *client, const struct hrc_params *params)
{
    if (!client->remembers || params->peek || (params->request->id != NULL && params->request->id[0] != '\0')) {
        return false;
    }
    hrc_encode_params(&client->params, params);
    return !client->params.is_short;
}

static bool recall_denial(struct headroom *client, const struct hrc_params *params, int64_t now_ms)
{
    const struct hrc_denial *denial =
        now_ms < client->denials.expires_ms && encode_for_denials(client, params)
            ? hrc_denials_find(&client->denials, hrc_buffer_bytes(&client->params), now_ms)
            : NULL;
    return denial != NULL &&
           hrc_decode_remembered(client->decision_arena, hrc_buffer_bytes(&denial->result),
                                 now_ms > denial->heard_ms ? now_ms - denial->heard_ms : 0, &client->decision);
}

static bool take_decision(struct headroom *client, const struct hrc_call *call, const struct hrc_params *params)
{
    if (!hrc_decode_decision(client->decision_arena, call->result, &client->decision)) {
        return fail_to_decode(client);
    }
    if (client->decision.degraded && call->owner != NULL) {
        hrc_owner_forget(call->owner);
    } else if (client->decision.degraded) {
        hrc_leave_degraded(client);
    }
    int64_t remember_ms = client->decision.allowed ? 0 : hrc_decode_remember_ms(client->arena, call->result);
    if (remember_ms > 0 && encode_for_denials(client, params)) {
        hrc_denials_add(&client->denials, hrc_buffer_bytes(&client->params), call->result,
                        call->started_ms + hrc_min(remember_ms, REMEMBER_MS_MAX));
    }
    return true;
}

static bool ask_for_decision(struct headroom *client, const struct hrc_params *params)
{
    struct hrc_call call = hrc_call_begin(client, "check", CHECK_TIMEOUT_MS);
    if (recall_denial(client, params, call.started_ms)) {
        return true;
    }
    call.routed = params->request;
    bool is_done = params->peek ? run(client, &call, params) : run_with_id(client, &call, *params);
    return is_done && take_decision(client, &call, params);
}

static enum headroom_status decide(struct headroom *client, const struct headroom_request *given,
                                   struct hrc_params params, const struct headroom_decision **ret_decision)
{
    struct headroom_request request;
    params.request = &request;
    *ret_decision = &client->decision;
    if (begin_request(client, given, &request)) {
        params.max_wait_ms = request.max_wait_ms;
        bool is_decided = ask_for_decision(client, &params);
        if (!is_decided && was_refused_for(client, HEADROOM_INVALID_ARGUMENT, "unknown key \"max_wait_ms\"")) {
            params.max_wait_ms = 0; /* a node of an earlier release denies instead */
            is_decided = ask_for_decision(client, &params);
        }
        if (is_decided) {
            return HEADROOM_OK;
        }
    }
    enum headroom_status failure = client->error.status;
    if (!client->is_open || is_callers_fault(failure)) {
        client->decision = (struct headroom_decision){.failure = failure, .retry_after_ms = -1};
        return failure;
    }
    if (failure == HEADROOM_RESOURCE_EXHAUSTED) { /* a flood of made-up keys must not switch the limits off */
        client->decision =
            (struct headroom_decision){.failure = failure, .retry_after_ms = FULL_RETRY_MS, .reason = "full"};
        return HEADROOM_OK;
    }
    client->decision = (struct headroom_decision){.failure = failure,
                                                  .allowed = !client->fails_closed,
                                                  .retry_after_ms = client->fails_closed ? HRC_PROBE_INTERVAL_MS : 0};
    return HEADROOM_OK;
}

enum headroom_status headroom_check(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                    const struct headroom_decision **ret_decision)
{
    return decide(client, request, (struct hrc_params){.cost = cost}, ret_decision);
}

enum headroom_status headroom_peek(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                   const struct headroom_decision **ret_decision)
{
    return decide(client, request, (struct hrc_params){.cost = cost, .peek = true}, ret_decision);
}

/* --- the other calls --- */

static void read_flag(struct headroom *client, const struct hrc_call *call, const char *key, bool *ret_flag)
{
    bool flag = false;
    if (!hrc_decode_flag(client->arena, call->result, key, &flag)) {
        (void)fail_to_decode(client);
    } else if (ret_flag != NULL) {
        *ret_flag = flag;
    }
}

enum headroom_status headroom_charge(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                     bool *ret_charged)
{
    struct headroom_request copy;
    struct hrc_call call = hrc_call_begin(client, "charge", OTHER_TIMEOUT_MS);
    if (begin_request(client, request, &copy) &&
        run_with_id(client, &call, (struct hrc_params){.request = &copy, .cost = cost})) {
        read_flag(client, &call, "charged", ret_charged);
    }
    return client->error.status;
}

enum headroom_status headroom_refund(struct headroom *client, const struct headroom_request *request, uint64_t cost,
                                     bool *ret_refunded)
{
    struct headroom_request copy;
    struct hrc_call call = hrc_call_begin(client, "refund", OTHER_TIMEOUT_MS);
    hrc_denials_clear(&client->denials);
    if (begin_request(client, request, &copy) &&
        run_with_id(client, &call, (struct hrc_params){.request = &copy, .cost = cost, .age_ms = copy.age_ms})) {
        read_flag(client, &call, "refunded", ret_refunded);
    }
    return client->error.status;
}

static bool run_on_lease(struct headroom *client, struct hrc_call *call, const char *lease)
{
    if (!hrc_client_begin(client)) {
        return false;
    }
    if (lease == NULL) {
        return refuse(client, "the lease is NULL");
    }
    hrc_encode_pair(&client->params, "lease", lease);
    return run_encoded(client, call);
}

enum headroom_status headroom_renew(struct headroom *client, const char *lease, int64_t *ret_ttl_ms)
{
    int64_t ttl_ms = 0;
    struct hrc_call call = hrc_call_begin(client, "renew", OTHER_TIMEOUT_MS);
    if (run_on_lease(client, &call, lease) &&
        (hrc_decode_renewal(client->arena, call.result, &ttl_ms) || fail_to_decode(client)) && ret_ttl_ms != NULL) {
        *ret_ttl_ms = ttl_ms;
    }
    return client->error.status;
}

enum headroom_status headroom_release(struct headroom *client, const char *lease, bool *ret_released)
{
    struct hrc_call call = hrc_call_begin(client, "release", OTHER_TIMEOUT_MS);
    if (run_on_lease(client, &call, lease)) {
        read_flag(client, &call, "released", ret_released);
    }
    return client->error.status;
}

static void run_report(struct headroom *client, bool has_id)
{
    struct hrc_call call = hrc_call_begin(client, "report", OTHER_TIMEOUT_MS);
    call.delivery = has_id ? HRC_REPEATABLE : HRC_BEST_EFFORT;
    if (!run_encoded(client, &call) && call.is_in_doubt && !has_id) {
        hrc_error_clear(&client->error);
    }
}

enum headroom_status headroom_report(struct headroom *client, const struct headroom_request *request, int status)
{
    struct headroom_request copy;
    if (begin_request(client, request, &copy)) {
        hrc_encode_report(&client->params, &copy, status);
        run_report(client, false);
    }
    return client->error.status;
}

enum headroom_status headroom_report_cost(struct headroom *client, const struct headroom_request *request, int status,
                                          uint64_t cost)
{
    struct headroom_request copy;
    if (begin_request(client, request, &copy)) {
        const struct hrc_params params = {.request = &copy,
                                          .cost = cost,
                                          .age_ms = copy.age_ms,
                                          .id = {copy.id, copy.id != NULL ? strlen(copy.id) : 0},
                                          .status = &status};
        hrc_encode_params(&client->params, &params);
        run_report(client, params.id.size > 0);
    }
    return client->error.status;
}

enum headroom_status headroom_usage(struct headroom *client, const struct headroom_request *request,
                                    const struct headroom_limit_usage *const **ret_limits, size_t *ret_count)
{
    struct headroom_request copy;
    struct hrc_call call = hrc_call_begin(client, "usage", OTHER_TIMEOUT_MS);
    *ret_count = 0;
    if (begin_request(client, request, &copy)) {
        hrc_encode_usage(&client->params, &copy);
        if (run_encoded(client, &call) && !hrc_decode_usage(client->arena, call.result, ret_limits, ret_count)) {
            (void)fail_to_decode(client);
        }
    }
    return client->error.status;
}

/* Anything but one whole value would corrupt the stream. */
static bool is_one_value(struct headroom_bytes bytes)
{
    struct headroom_bytes value;
    return bytes.data != NULL && hrc_frame_take(&bytes, &value) && bytes.size == 0;
}

enum headroom_status headroom_call(struct headroom *client, const char *method, struct headroom_bytes params,
                                   unsigned flags, struct headroom_bytes *ret_result)
{
    struct hrc_call call = hrc_call_begin(client, method, OTHER_TIMEOUT_MS);
    hrc_denials_clear(&client->denials);
    call.params = params;
    call.delivery = flags == HEADROOM_IDEMPOTENT ? HRC_REPEATABLE : HRC_ONCE;
    if (!hrc_client_begin(client)) {
        return client->error.status;
    }
    if (method == NULL || (flags & ~HEADROOM_IDEMPOTENT) != 0) {
        (void)refuse(client, method == NULL ? "the method is NULL" : "flags has an unknown bit");
    } else if (params.size > 0 && !is_one_value(params)) {
        (void)refuse(client, "params must be one MessagePack map, of at most 16 levels");
    } else if (hrc_call_run(client, &call) && ret_result != NULL) {
        *ret_result = call.result;
    }
    return client->error.status;
}

enum headroom_status headroom_connect(struct headroom *client)
{
    struct hrc_call call = hrc_call_begin(client, NULL, OTHER_TIMEOUT_MS);
    return hrc_client_begin(client) && hrc_call_run(client, &call) ? HEADROOM_OK : client->error.status;
}
