#include "node/daemon/audit_search_uv.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/admin/fields.h"
#include "node/audit/search.h"
#include "node/audit/writer_uv.h"
#include "node/daemon/audit_uv.h"

struct hr_search {
    uv_work_t work;
    struct hr_searches *all;
    struct hr_search *next;
    const struct hr_control *control;
    struct hr_call call; /* without its params */
    struct hr_query query;
    int error;
    struct hr_search_step step;
    struct hr_query_cursor cursor; /* where the next call continues; zero-filled: nothing is left */
};

/* Runs on libuv's thread pool. */
static void run(uv_work_t *work)
{
    struct hr_search *search = work->data;
    struct hr_query_cursor at = search->query.cursor;
    int fd = hr_writer_open_file(search->control->audit_writer, &at.generation);
    if (fd < 0) {
        search->error = errno == ENOENT ? 0 : errno; /* the oldest file has been read */
        return;
    }
    search->error = hr_search_step(fd, &search->query, at.offset, &search->step);
    (void)close(fd); /* it was only read */
    if (!search->step.is_too_old) {
        search->cursor = (struct hr_query_cursor){at.generation - (search->step.offset == 0), search->step.offset};
    }
}

static void on_done(uv_work_t *work, int status)
{
    struct hr_search *search = work->data;
    (void)status; /* it is never canceled */
    search->next = search->all->done;
    search->all->done = search;
}

enum hr_served hr_searches_begin(struct hr_searches *searches, const struct hr_control *control, uv_loop_t *loop,
                                 const struct hr_call *call, struct hr_packer *out)
{
    if (control->audit == NULL) {
        hr_pack_failure(out, call->msgid, HR_CODE_NOT_FOUND,
                        "this node keeps no decision log: its file says audit: false");
        return HR_SERVED_ANSWERED;
    }
    struct hr_fault fault;
    const struct hr_query_context context = {hr_catalog_set(control->catalog)->policy, hr_audit_key(control->audit),
                                             hr_clock_now(control->clock).wall};
    struct hr_search *search = searches->count < HR_SEARCHES_MAX ? calloc(1, sizeof(*search)) : NULL;
    hr_fault_set(&fault, HR_CODE_RESOURCE_EXHAUSTED, "too many searches are running");
    if (search == NULL || !hr_query_read(call->params, &context, &search->query, &fault)) {
        free(search);
        hr_pack_error(out, call->msgid, &fault);
        return HR_SERVED_ANSWERED;
    }
    search->work.data = search;
    search->all = searches;
    search->control = control;
    search->call = (struct hr_call){.connection = call->connection, .msgid = call->msgid, .method = call->method};
    searches->count++;
    (void)uv_queue_work(loop, &search->work, run, on_done); /* fails only without a callback */
    return HR_SERVED_WAITING;
}

static void pack_error(const struct hr_search *search, struct hr_packer *out)
{
    struct hr_fault fault;
    if (search->error == ESPIPE) {
        hr_fault_set(&fault, HR_CODE_NOT_FOUND, "audit.file is a stream, which this node cannot read back");
    } else {
        hr_fault_set(&fault, HR_CODE_UNAVAILABLE, "cannot read the decision log: ");
        hr_fault_add(&fault, uv_strerror(uv_translate_sys_error(search->error)));
    }
    hr_pack_error(out, search->call.msgid, &fault);
}

static void pack_result(const struct hr_search *search, struct hr_packer *out)
{
    char cursor[HR_LEASE_TEXT_BYTES];
    hr_pack_result_head(out, search->call.msgid);
    hr_pack_map(out, 4);
    hr_pack_text_field(out, "node", search->control->config->name);
    hr_pack_text_field(out, "region", search->control->config->region);
    hr_pack_key(out, "lines");
    hr_pack_array(out, search->step.count);
    for (uint32_t i = 0; i < search->step.count; i++) {
        hr_pack_text(out, search->step.lines[i]);
    }
    hr_pack_key(out, "cursor");
    if (search->cursor.generation == 0) {
        hr_pack_nil(out);
        return;
    }
    hr_hex_write((struct hr_id128){search->cursor.generation, search->cursor.offset}, cursor);
    hr_pack_text(out, (struct hr_span){cursor, sizeof(cursor)});
}

void hr_searches_turn(struct hr_searches *searches, struct hr_worker *worker)
{
    while (searches->done != NULL) {
        struct hr_search *search = searches->done;
        searches->done = search->next;
        searches->count--;
        if (worker != NULL) {
            struct hr_packer out = hr_worker_begin_answer(worker);
            (search->error != 0 ? pack_error : pack_result)(search, &out);
            hr_worker_end_answer(worker, &search->call, &out);
        }
        hr_search_step_free(&search->step);
        free(search);
    }
}
