#include "node/admin/limits/reload_uv.h"

#include "node/admin/limits/limits.h"

/* On a thread of the pool. */
static void read_file(uv_work_t *work)
{
    struct hr_reload *reload = work->data;
    reload->has_result = reload->is_asked || hr_file_watch_poll(reload->watch, reload->polled_at);
    if (!reload->has_result) {
        return;
    }
    if (reload->watch != NULL && reload->is_asked) {
        hr_file_watch_accept(reload->watch);
    }
    if (reload->watch != NULL) {
        hr_watch_limits(reload->watch, reload->path);
    }
    reload->file = hr_catalog_read_file(reload->catalog, &reload->problem);
    reload->file_digest = reload->file == NULL ? 0 : hr_limits_identity_digest(reload->file);
    if (!reload->is_asked && hr_file_watch_has_changed(reload->watch)) {
        hr_limits_file_free(reload->file);
        reload->has_result = false;
    }
}

static void hand_over(struct hr_reload *reload, struct hr_limits_file *file, uint64_t digest)
{
    static const struct hr_problem none;
    reload->done(reload->user, file, file == NULL ? &reload->problem : &none);
    if (reload->watch != NULL && !reload->control->has_reload_fault) {
        reload->digest = digest;
    }
}

/* A newer file, also an invalid one, replaces the one that waits. */
static void take_result(struct hr_reload *reload)
{
    hr_limits_file_free(reload->held);
    reload->held = NULL;
    if (reload->is_asked || reload->file == NULL || reload->file_digest == reload->digest) {
        hand_over(reload, reload->file, reload->file_digest);
        return;
    }
    reload->held = reload->file;
    reload->held_digest = reload->file_digest;
    reload->is_hold_logged = false;
}

static void on_read(uv_work_t *work, int status)
{
    struct hr_reload *reload = work->data;
    (void)status; /* nobody cancels it */
    if (reload->has_result) {
        take_result(reload);
    }
    reload->is_reading = false;
    if (reload->is_due_again) {
        hr_reload_ask(reload);
    }
}

static void do_nothing(uv_work_t *work)
{
    (void)work;
}

void hr_reload_start(struct hr_reload *reload)
{
    (void)uv_queue_work(reload->loop, &reload->first, do_nothing, NULL); /* fails only without a callback */
}

static void start(struct hr_reload *reload, bool is_asked)
{
    reload->is_reading = true;
    reload->is_asked = is_asked;
    reload->work.data = reload;
    (void)uv_queue_work(reload->loop, &reload->work, read_file, on_read); /* fails only without a callback */
}

void hr_reload_ask(struct hr_reload *reload)
{
    reload->is_due_again = reload->is_reading;
    if (!reload->is_reading) {
        start(reload, true);
    }
}

static void await_region(struct hr_reload *reload, hr_ns now)
{
    const struct hr_member *awaited = hr_core_await_limits(reload->control->cores[0], now);
    if (awaited == NULL) {
        struct hr_limits_file *file = reload->held;
        reload->held = NULL;
        hand_over(reload, file, reload->held_digest);
    } else if (!reload->is_hold_logged) {
        reload->is_hold_logged = true;
        hr_control_log(
            reload->control, HR_LOG_INFO, "reload_waiting",
            HR_LOG_FIELDS(
                hr_log_text(
                    "what",
                    hr_span_of(
                        "new limits apply when all nodes of the region have them, after 2 minutes, or on SIGHUP")),
                hr_log_text("node", hr_span_of(awaited->name))));
    }
}

void hr_reload_turn(struct hr_reload *reload, hr_ns now)
{
    if (reload->watch == NULL) {
        return;
    }
    hr_core_set_newest_limits(reload->control->cores[0], reload->held != NULL ? reload->held_digest : reload->digest,
                              now);
    if (reload->held != NULL) {
        await_region(reload, now);
    }
    if (!reload->is_reading && now - reload->polled_at >= HR_FILE_POLL_NS) {
        reload->polled_at = now;
        start(reload, false);
    }
}

void hr_reload_close(struct hr_reload *reload)
{
    hr_limits_file_free(reload->held);
}
