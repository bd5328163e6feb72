#include "base/minmax.h"
#include "node/admin/admin.h"
#include "node/daemon/daemon.h"
#include "region/ownership/clock_report.h"

/* The wait for a region that does not answer. headroom-chaos gives a call 500 ms. */
#define WAIT_NS_MAX (300 * HR_NS_PER_MS)

/* Returns how far the wall clock has stepped against the steady clock. */
static int64_t set_offsets(struct hr_clock *clock, const struct hr_params *params)
{
    const int64_t steady_ns = params->steady_offset_ms * HR_NS_PER_MS;
    const int64_t wall_ns = params->wall_offset_ms * HR_NS_PER_MS;
    const int64_t steady_step_ns = steady_ns - atomic_exchange(&clock->steady_offset_ns, steady_ns);
    const int64_t wall_step_ns = wall_ns - atomic_exchange(&clock->wall_offset_ns, wall_ns);
    return wall_step_ns - steady_step_ns;
}

/* All workers are paused. */
static enum hr_served begin(struct hr_clock_calls *calls, const struct hr_call *call, struct hr_packer *out)
{
    const struct hr_control *control = calls->control;
    static struct hr_params params;
    struct hr_fault fault;
    if (!hr_params_decode(call->method, call->params, &params, &fault)) {
        hr_pack_error(out, call->msgid, &fault);
        return HR_SERVED_ANSWERED;
    }
    if (!control->config->chaos) {
        hr_pack_failure(out, call->msgid, HR_CODE_PERMISSION_DENIED, "the node's file does not say chaos: true");
        return HR_SERVED_ANSWERED;
    }

    const int64_t step_ns = set_offsets(control->clock, &params);
    const bool may_be_held = hr_max(step_ns, -step_ns) >= HR_CLOCK_STEP_NS;
    if (may_be_held) {
        hr_core_announce_clock_step(control->cores[0]);
    }
    if (!may_be_held || !hr_core_is_announcing_clock_step(control->cores[0]) || calls->count == HR_CLOCK_CALLS_MAX) {
        hr_pack_success(out, call->msgid, "set");
        return HR_SERVED_ANSWERED;
    }

    if (calls->count == 0) {
        calls->deadline = hr_clock_steady() + WAIT_NS_MAX;
    }
    struct hr_call *waiting = &calls->waiting[calls->count++];
    *waiting = *call;
    waiting->params = (struct hr_span){"", 0};
    return HR_SERVED_WAITING;
}

enum hr_served hr_clock_calls_begin(struct hr_clock_calls *calls, const struct hr_call *call, struct hr_packer *out)
{
    hr_control_pause_all(calls->control, calls->worker);
    const enum hr_served served = begin(calls, call, out);
    hr_control_resume_all(calls->control, calls->worker);
    return served;
}

static bool is_announcing(const struct hr_clock_calls *calls)
{
    hr_control_pause_all(calls->control, calls->worker);
    const bool is = hr_core_is_announcing_clock_step(calls->control->cores[0]);
    hr_control_resume_all(calls->control, calls->worker);
    return is;
}

void hr_clock_calls_turn(struct hr_clock_calls *calls, struct hr_worker *worker)
{
    if (calls->count == 0 || (hr_clock_steady() < calls->deadline && is_announcing(calls))) {
        return;
    }
    while (calls->count > 0) {
        const struct hr_call call = calls->waiting[--calls->count];
        struct hr_packer out = hr_worker_begin_answer(worker);
        hr_pack_success(&out, call.msgid, "set");
        hr_worker_end_answer(worker, &call, &out);
    }
}
