#include "node/admin/reload_uv.h"

/* On a thread of the pool. */
static void read_file(uv_work_t *work)
{
    struct hr_reload *reload = work->data;
    reload->file = hr_catalog_read_file(reload->catalog, &reload->problem);
}

static void on_read(uv_work_t *work, int status)
{
    struct hr_reload *reload = work->data;
    (void)status; /* nobody cancels it */
    reload->done(reload->user, reload->file, &reload->problem);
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

void hr_reload_ask(struct hr_reload *reload)
{
    reload->is_due_again = reload->is_reading;
    if (!reload->is_reading) {
        reload->is_reading = true;
        reload->work.data = reload;
        (void)uv_queue_work(reload->loop, &reload->work, read_file, on_read); /* fails only without a callback */
    }
}
