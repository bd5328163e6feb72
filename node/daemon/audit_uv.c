#include <signal.h>
#include <stdlib.h>

#include "base/assert.h"
#include "node/audit/recorder.h"
#include "node/daemon/daemon.h"
#include "rpc/api/response.h"

struct hr_audit {
    struct hr_control *control;
    struct hr_recorder *recorders; /* one per worker; the worker's number is also its queue's */
    uv_mutex_t lock;               /* protects the fields below, and the last queue, which is for changes */
    struct hr_entry_author author;
    struct hr_params params;
    struct hr_staged staged;
    char entry[HR_ENTRY_BYTES_MAX];
};

/* --- changes --- */

/* The caller holds the lock. It is a worker, so the limits cannot change meanwhile: that needs all workers paused. */
static void put_change(struct hr_audit *audit, const struct hr_change *change)
{
    const struct hr_control *control = audit->control;
    struct hr_packer out = {.at = audit->entry, .room = sizeof(audit->entry)};
    hr_policy_version_update(&audit->author.policy, &audit->author.key, hr_catalog_set(control->catalog),
                             hr_limiter_generation(hr_shard_limiter(hr_core_shard(control->cores[0]))));
    hr_entry_change(&audit->author, change, hr_clock_now(control->clock).wall, &out);
    (void)hr_writer_put(control->audit_writer, control->worker_count, &out);
}

/* Records only the code of an error, because its message may quote a value. */
static void read_answer(const struct hr_door_change *made, struct hr_change *change)
{
    struct hr_message message;
    struct hr_fault fault;
    if (made->answer.bytes == 0 || hr_message_decode(made->answer, &message) != HR_OK) {
        change->result = HR_SPAN("forwarded");
    } else if (hr_unpack_error(message.error, &fault)) {
        change->result = hr_code_name(fault.code);
    } else {
        change->result = HR_SPAN("ok");
        bool is_put = made->method == HR_METHOD_LIMITS_PUT || made->method == HR_METHOD_LIMITS_PUT_MANY;
        change->limit = is_put ? message.result : HR_SPAN("");
    }
}

static void read_params(struct hr_audit *audit, struct hr_change *change)
{
    const struct hr_params *params = change->params = &audit->params;
    struct hr_staged *staged = &audit->staged;
    if ((params->present & HR_PARAM_BIT(HR_PARAM_NAME)) != 0) {
        change->name = params->name;
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_LIMIT)) != 0) {
        change->name = params->limit_name;
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_KEY)) != 0) {
        staged->own_attributes[0] = (struct hr_attribute){HR_SPAN("key"), params->key};
        change->attributes = staged->own_attributes;
        change->attribute_count = 1;
    }
    if ((params->present & HR_PARAM_BIT(HR_PARAM_ATTRIBUTES)) != 0) {
        struct hr_request request = hr_params_request(params, 0);
        request.purpose = HR_FOR_RESET; /* a change may name a segment of a path */
        const struct hr_policy *policy = hr_catalog_set(audit->control->catalog)->policy;
        hr_stage_run(policy, &request, NULL, hr_clock_now(audit->control->clock), staged);
        change->attributes = staged->attributes;
        change->attribute_count = staged->attribute_count;
        while (change->attribute_count > 0 && /* signals come last, and say nothing about a change */
               hr_signal_name_in(staged->attributes[change->attribute_count - 1].name).bytes > 0) {
            change->attribute_count--;
        }
    }
}

/* Logs each limit of a limits.put_many as a limits.put. */
static void put_each(struct hr_audit *audit, struct hr_change change)
{
    struct hr_unpacker in = {change.limit};
    uint32_t count = 0;
    enum hr_err err = hr_unpack_array(&in, &count);
    change.action = hr_method_name(HR_METHOD_LIMITS_PUT);
    while (err == HR_OK && count-- > 0 && hr_unpack_skip(&in, &change.limit) == HR_OK) {
        err = hr_unpack_word(change.limit, HR_SPAN("name"), &change.name);
        put_change(audit, &change);
    }
}

/* Logs each item of an overrides.set_many as an overrides.set. */
static void set_each(struct hr_audit *audit, struct hr_change change)
{
    struct hr_unpacker in = {audit->params.items.packed};
    struct hr_span item;
    struct hr_fault fault;
    change.action = hr_method_name(HR_METHOD_OVERRIDES_SET);
    while (hr_unpack_skip(&in, &item) == HR_OK &&
           hr_params_decode(HR_METHOD_OVERRIDES_SET, item, &audit->params, &fault)) {
        change.attribute_count = 0;
        read_params(audit, &change);
        put_change(audit, &change);
    }
}

static void on_change(void *user, const struct hr_door_change *made)
{
    struct hr_audit *audit = user;
    struct hr_fault fault;
    struct hr_change change = {
        .action = hr_method_name(made->method), .token = made->token, .door = hr_span_of(hr_door_name(made->door))};
    read_answer(made, &change);
    uv_mutex_lock(&audit->lock);
    if (hr_params_decode(made->method, made->params, &audit->params, &fault)) {
        read_params(audit, &change);
    }
    if (made->method == HR_METHOD_LIMITS_PUT_MANY && change.limit.bytes > 0) {
        put_each(audit, change);
    } else if (made->method == HR_METHOD_OVERRIDES_SET_MANY && hr_span_equal(change.result, HR_SPAN("ok"))) {
        set_each(audit, change);
    } else {
        put_change(audit, &change);
    }
    uv_mutex_unlock(&audit->lock);
}

void hr_audit_note_reload(struct hr_audit *audit, const char *section, bool is_loaded)
{
    if (audit == NULL) {
        return;
    }
    const struct hr_change change = {
        .action = HR_SPAN("reload"), .name = hr_span_of(section), .result = hr_span_of(is_loaded ? "ok" : "refused")};
    uv_mutex_lock(&audit->lock);
    put_change(audit, &change);
    uv_mutex_unlock(&audit->lock);
}

/* --- lifecycle --- */

static struct hr_wall wall_of(void *user)
{
    const struct hr_control *control = user;
    return hr_clock_now(control->clock).wall;
}

static void start_recorders(struct hr_audit *audit)
{
    struct hr_control *control = audit->control;
    for (uint32_t i = 0; i < control->worker_count; i++) {
        struct hr_recorder *recorder = &audit->recorders[i];
        recorder->shard = hr_core_shard(control->cores[i]);
        recorder->writer = control->audit_writer;
        recorder->queue = i;
        recorder->threshold_queue = control->worker_count + 1 + i;
        recorder->author = audit->author;
        hr_recorder_start(recorder, &control->config->audit);
    }
}

static void warn_of_audited(const struct hr_control *control)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    if (hr_has_audited_limit(set) || hr_has_audited_rule(set)) {
        const char *what = "a limit or rule has audit: true, but the node file says audit: false";
        hr_control_log(control, HR_LOG_WARN, "not_audited", HR_LOG_FIELDS(hr_log_text("what", hr_span_of(what))));
    }
    if (hr_has_warn_levels(set)) {
        const char *what =
            "a limit has warn_at or warn_left, but the node file says audit: false, so no threshold is logged";
        hr_control_log(control, HR_LOG_WARN, "not_audited", HR_LOG_FIELDS(hr_log_text("what", hr_span_of(what))));
    }
}

bool hr_audit_open(struct hr_control *control, const struct hr_data_folder *data, struct hr_problem *ret_problem)
{
    const struct hr_node_config *config = control->config;
    if (!config->audit.is_on) {
        warn_of_audited(control);
        return true;
    }
    (void)signal(SIGXFSZ, SIG_IGN); /* a file size limit then acts like a full disk */
    struct hr_audit *audit = calloc(1, sizeof(*audit));
    struct hr_recorder *recorders = calloc(control->worker_count, sizeof(*recorders));
    if (audit == NULL || recorders == NULL || uv_mutex_init(&audit->lock) != 0) {
        free(audit);
        free(recorders);
        return hr_problem_set(ret_problem, "audit", "not enough memory for the decision log");
    }
    control->audit = audit;
    audit->control = control;
    audit->recorders = recorders;
    audit->author = (struct hr_entry_author){.node = hr_span_of(config->name),
                                             .region = hr_span_of(config->region),
                                             .safe = &config->safe_attributes,
                                             .key = hr_attribute_hash_key(&data->secret)};
    const struct hr_writer_config writer = {
        &config->audit, data->path, 2 * control->worker_count + 1, audit->author, control->log, wall_of, control};
    control->audit_writer = hr_writer_open(&writer, ret_problem);
    if (control->audit_writer == NULL) {
        return false;
    }
    start_recorders(audit);
    control->doors.on_change = on_change;
    control->doors.on_change_user = audit;
    return true;
}

void hr_audit_close(struct hr_audit *audit)
{
    if (audit == NULL) {
        return;
    }
    hr_writer_close(audit->control->audit_writer);
    uv_mutex_destroy(&audit->lock);
    free(audit->recorders);
    free(audit);
}

void hr_audit_turn(struct hr_audit *audit, uint32_t worker, hr_ns now)
{
    if (audit != NULL) {
        hr_recorder_turn(&audit->recorders[worker], now);
    }
}

struct hr_hash_key hr_audit_key(const struct hr_audit *audit)
{
    hr_assert(audit != NULL);
    return audit->author.key;
}
