#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/admin/admin.h"
#include "node/audit/search.h"
#include "node/audit/writer_uv.h"
#include "node/daemon/daemon.h"

/* The lines of an answer to another node. The rest of a message is for their headers and the other fields. */
#define RELAYED_LINES_BYTES_MAX (HR_RELAY_PAYLOAD_BYTES_MAX / 4 * 3)

struct hr_search {
    uv_work_t work;
    struct hr_searches *all;
    struct hr_search *next;
    struct hr_call call; /* without its params */
    uint64_t asker;      /* the member that passed it on, with the relay's id as the call's connection; 0: a client */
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
    int fd = hr_writer_open_file(search->all->control->audit_writer, &at.generation);
    if (fd < 0) {
        search->error = errno == ENOENT ? 0 : errno; /* the oldest file has been read */
        return;
    }
    search->error = hr_search_step(fd, &search->query, at.offset, &search->step);
    (void)close(fd); /* it was only read */
    if (!search->step.is_too_old && !search->step.has_met_after) {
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

/* NULL: *ret_fault says why. */
static struct hr_search *new_search(struct hr_searches *searches, const struct hr_call *call,
                                    struct hr_fault *ret_fault)
{
    const struct hr_control *control = searches->control;
    struct hr_query_context context = {.policy = hr_catalog_set(control->catalog)->policy,
                                       .now = hr_clock_now(control->clock).wall};
    if (control->audit != NULL) { /* a node without a log still relays */
        context.key = hr_audit_key(control->audit);
    }
    struct hr_search *search = searches->count < HR_SEARCHES_MAX ? calloc(1, sizeof(*search)) : NULL;
    hr_fault_set(ret_fault, HR_CODE_RESOURCE_EXHAUSTED, "too many searches are running");
    if (search == NULL || !hr_query_read(call->params, &context, &search->query, ret_fault)) {
        free(search);
        return NULL;
    }
    search->work.data = search;
    search->all = searches;
    search->call = (struct hr_call){.connection = call->connection, .msgid = call->msgid, .method = call->method};
    return search;
}

/* False: the search was freed, and *ret_fault says why. */
static bool start(struct hr_search *search, struct hr_fault *ret_fault)
{
    struct hr_searches *searches = search->all;
    if (searches->control->audit == NULL) {
        hr_fault_set(ret_fault, HR_CODE_NOT_FOUND, "this node keeps no decision log: its file says audit: false");
        free(search);
        return false;
    }
    searches->count++;
    (void)uv_queue_work(searches->loop, &search->work, run, on_done); /* fails only without a callback */
    return true;
}

/* The id of the other member whose log is asked for, or 0. */
static uint64_t member_asked(const struct hr_query *query, const struct hr_node_config *config)
{
    const struct hr_span region = hr_span_of(config->region), name = hr_span_of(config->name);
    uint64_t id =
        hr_member_id(query->region.bytes > 0 ? query->region : region, query->node.bytes > 0 ? query->node : name);
    return id == hr_member_id(region, name) ? 0 : id;
}

enum hr_served hr_searches_begin(struct hr_searches *searches, const struct hr_call *call, struct hr_packer *out)
{
    const struct hr_control *control = searches->control;
    struct hr_fault fault;
    struct hr_search *search = new_search(searches, call, &fault);
    uint64_t member = search != NULL ? member_asked(&search->query, control->config) : 0;
    bool has_begun = false;
    if (member != 0) {
        free(search);
        hr_control_pause_all(control, searches->worker);
        has_begun = hr_relay_begin(&searches->relay, control, member, call, &fault);
        hr_control_resume_all(control, searches->worker);
    } else if (search != NULL) {
        has_begun = start(search, &fault);
    }
    if (!has_begun) {
        hr_pack_error(out, call->msgid, &fault);
    }
    return has_begun ? HR_SERVED_WAITING : HR_SERVED_ANSWERED;
}

static void answer_member(const struct hr_control *control, uint64_t member, const struct hr_call *call,
                          const struct hr_packer *response)
{
    if (hr_packer_fits(response)) {
        hr_relay_send(control, member,
                      &(struct hr_relay_message){true, call->connection, call->msgid, hr_packer_bytes(response)});
    }
}

void hr_searches_take_request(struct hr_searches *searches, uint64_t from, const struct hr_relay_message *request)
{
    const struct hr_call call = {.connection = request->id, .msgid = request->msgid, .params = request->payload};
    struct hr_fault fault;
    struct hr_search *search = new_search(searches, &call, &fault);
    if (search != NULL) {
        search->asker = from;
        search->query.bytes_max = RELAYED_LINES_BYTES_MAX;
    }
    if (search == NULL || !start(search, &fault)) {
        char room[2 * sizeof(fault)];
        struct hr_packer out = {.at = room, .room = sizeof(room)};
        hr_pack_error(&out, call.msgid, &fault);
        answer_member(searches->control, from, &call, &out);
    }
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
    struct hr_map result = hr_pack_result_map(out, search->call.msgid);
    hr_map_add_text(&result, "node", search->all->control->config->name);
    hr_map_add_text(&result, "region", search->all->control->config->region);
    hr_pack_array(hr_map_add(&result, "lines"), search->step.count);
    for (uint32_t i = 0; i < search->step.count; i++) {
        hr_pack_text(out, search->step.lines[i]);
    }
    if (search->step.reached.bytes == 0) {
        hr_map_add_nil(&result, "reached");
    } else {
        hr_map_add_span(&result, "reached", search->step.reached);
    }
    if (search->step.newest.end != 0) {
        hr_hex_write((struct hr_id128){search->step.newest.hash, search->step.newest.end}, cursor);
        hr_map_add_span(&result, "position", (struct hr_span){cursor, sizeof(cursor)});
    }
    if (search->query.after.end != 0 && search->cursor.generation == 0 && !search->step.has_met_after) {
        hr_pack_bool(hr_map_add(&result, "gap"), true);
    }
    if (search->cursor.generation == 0) {
        hr_map_add_nil(&result, "cursor");
        return;
    }
    hr_hex_write((struct hr_id128){search->cursor.generation, search->cursor.offset}, cursor);
    hr_map_add_span(&result, "cursor", (struct hr_span){cursor, sizeof(cursor)});
}

/* The worker's room for an answer also serves for one that goes to another node. */
static void answer(const struct hr_search *search, struct hr_worker *worker)
{
    struct hr_packer out = hr_worker_begin_answer(worker);
    (search->error != 0 ? pack_error : pack_result)(search, &out);
    if (search->asker == 0) {
        hr_worker_end_answer(worker, &search->call, &out);
    } else {
        answer_member(search->all->control, search->asker, &search->call, &out);
    }
}

void hr_searches_turn(struct hr_searches *searches, struct hr_worker *worker, hr_ns now)
{
    hr_relay_turn(&searches->relay, worker, now);
    while (searches->done != NULL) {
        struct hr_search *search = searches->done;
        searches->done = search->next;
        searches->count--;
        if (worker != NULL) {
            answer(search, worker);
        }
        hr_search_step_free(&search->step);
        free(search);
    }
}
