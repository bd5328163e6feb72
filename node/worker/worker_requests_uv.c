#include "node/worker/worker_state.h"

static void answer_elsewhere(struct hr_worker *worker, const struct hr_call *call, struct hr_now now,
                             struct hr_packer *out)
{
    if (worker->config.control != NULL) {
        worker->config.control(worker->config.user, call, now, out);
    }
    if (out->wanted == 0) {
        struct hr_fault fault;
        hr_fault_set(&fault, HR_CODE_UNIMPLEMENTED, "this node has no method ");
        hr_fault_quote(&fault, hr_method_name(call->method));
        hr_pack_error(out, call->msgid, &fault);
    }
}

static enum hr_served serve(void *user, const struct hr_call *call, struct hr_now now, struct hr_packer *out)
{
    struct hr_worker *worker = user;
    enum hr_served served = hr_core_serve(worker->config.core, call, now, out);
    if (served == HR_SERVED_WAITING) {
        worker->waiting++;
        hr_call_timer_start(&worker->call_timer, call, now.steady);
        return served;
    }
    if (call->method == HR_METHOD_RELOAD && worker->config.reloads.begin != NULL) {
        return worker->config.reloads.begin(worker->config.reloads.user, call, out);
    }
    const bool may_wait = call->method == HR_METHOD_AUDIT_SEARCH || call->method == HR_METHOD_CHAOS_CLOCK;
    if (may_wait && worker->config.deferred != NULL) {
        return worker->config.deferred(worker->config.user, call, out);
    }
    if (served == HR_SERVED_ELSEWHERE) {
        answer_elsewhere(worker, call, now, out);
    }
    return HR_SERVED_ANSWERED;
}

static void prepare(void *user, struct hr_call *calls, uint32_t count)
{
    struct hr_worker *worker = user;
    hr_core_prepare(worker->config.core, calls, count);
}

static uint32_t admit(void *user, const struct hr_call *calls, uint32_t count, struct hr_now now, struct hr_packer *out)
{
    struct hr_worker *worker = user;
    return hr_core_admit(worker->config.core, calls, count, now, out);
}

static bool page(void *user, struct hr_span path, struct hr_page *ret_page)
{
    const struct hr_worker *worker = user;
    return worker->config.page != NULL && worker->config.page(worker->config.user, path, ret_page);
}

static void yield(void *user)
{
    struct hr_worker *worker = user;
    hr_worker_report_connections(worker);
    hr_worker_pool_enter(worker->config.pool, worker->config.number);
}

struct hr_connections *hr_worker_new_connections(struct hr_worker *worker)
{
    const struct hr_worker_config *config = &worker->config;
    const struct hr_connections_config connections = {.loop = config->loop,
                                                      .clock = config->clock,
                                                      .connections_max = config->connections_max,
                                                      .session = config->session,
                                                      .template = hr_core_template(config->core),
                                                      .partial_bytes_max = config->partial_bytes_max,
                                                      .serve = serve,
                                                      .prepare = prepare,
                                                      .admit = admit,
                                                      .yield = config->pool != NULL ? yield : NULL,
                                                      .hand_off = config->pool != NULL ? hr_worker_hand_off : NULL,
                                                      .peer = config->has_peers ? hr_worker_on_peer : NULL,
                                                      .is_sealed = hr_worker_is_sealed,
                                                      .page = page,
                                                      .user = worker,
                                                      .doors = config->doors};
    return hr_connections_new(&connections);
}

static void deliver_answers(struct hr_worker *worker, struct hr_now now)
{
    for (;;) {
        struct hr_packer answer = hr_connections_begin_answer(worker->connections);
        struct hr_call call;
        if (!hr_core_next_answer(worker->config.core, now, &answer, &call)) {
            return;
        }
        worker->waiting--;
        hr_call_timer_stop(&worker->call_timer, &call, now.steady);
        hr_connections_end_answer(worker->connections, &call, &answer);
    }
}

/* Runs cross-shard requests directly in the cores of sleeping workers, instead of waking them. The clock is read after
 * entering such a core, because its last user may have had a later time than this turn. Returns the latest reading. */
static struct hr_now run_cross_requests(struct hr_worker *worker, struct hr_now now)
{
    struct hr_core *core = worker->config.core;
    bool may_visit = worker->config.pool != NULL && !worker->is_silent;
    for (uint32_t host = 0; may_visit && hr_core_has_cross_request(core, &host); host++) {
        if (hr_worker_pool_visit(worker->config.pool, host)) {
            now = hr_clock_now(worker->config.clock);
            hr_worker_pool_end_visit(worker->config.pool, host, hr_core_visit(core, host, now));
        }
    }
    return now;
}

struct hr_now hr_worker_answer_waiting(struct hr_worker *worker, struct hr_now now)
{
    do {
        now = run_cross_requests(worker, now);
        deliver_answers(worker, now);
    } while (hr_connections_resume(worker->connections, now));
    return now;
}

const struct hr_histogram *hr_worker_waits(const struct hr_worker *worker)
{
    return &worker->call_timer.durations;
}

struct hr_packer hr_worker_begin_answer(struct hr_worker *worker)
{
    return hr_connections_begin_answer(worker->connections);
}

void hr_worker_end_answer(struct hr_worker *worker, const struct hr_call *call, struct hr_packer *answer)
{
    hr_connections_end_answer(worker->connections, call, answer);
}
