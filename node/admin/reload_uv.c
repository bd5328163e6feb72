#include "node/admin/reload_uv.h"

#include "node/config/watched_limits.h"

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
    if (!reload->is_asked && hr_file_watch_has_changed(reload->watch)) {
        hr_limits_file_free(reload->file);
        reload->has_result = false;
    }
}

static void on_read(uv_work_t *work, int status)
{
    struct hr_reload *reload = work->data;
    (void)status; /* nobody cancels it */
    if (reload->has_result) {
        reload->done(reload->user, reload->file, &reload->problem);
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

void hr_reload_turn(struct hr_reload *reload, hr_ns now)
{
    if (reload->watch != NULL && !reload->is_reading && now - reload->polled_at >= HR_FILE_POLL_NS) {
        reload->polled_at = now;
        start(reload, false);
    }
}

void hr_reload_close(struct hr_reload *reload)
{
    hr_limits_file_free(reload->held);
}
