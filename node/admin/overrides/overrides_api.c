#include "limiter/override/overrides.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/admin/lists/lists.h"
#include "node/admin/overrides/overrides.h"
#include "rpc/api/hex.h"

/* One call that is being answered. */
struct answering {
    struct hr_control *control;
    struct hr_limiter *limiter;
    struct hr_override_table *table;
    const struct hr_params *params;
    uint64_t msgid;
    struct hr_wall now;
    struct hr_packer *out;
};

static bool has(const struct hr_params *params, enum hr_param param)
{
    return (params->present & HR_PARAM_BIT(param)) != 0;
}

static struct hr_override_request request_of(const struct hr_params *params)
{
    return (struct hr_override_request){.limit = params->limit_name,
                                        .attributes = params->attributes,
                                        .attribute_count = params->attribute_count,
                                        .amount = params->amount,
                                        .ttl_ns = params->ttl_ns,
                                        .note = params->note};
}

/* Packs the error, and returns false. */
static bool refuse(const struct answering *a, enum hr_code code, const char *text)
{
    hr_pack_failure(a->out, a->msgid, code, text);
    return false;
}

static enum hr_code code_of(enum hr_err err)
{
    return err == HR_E_NOT_FOUND ? HR_CODE_NOT_FOUND : HR_CODE_INVALID_ARGUMENT;
}

static void answer_with_entry(const struct answering *a, struct hr_id128 id)
{
    const struct hr_override_entry *entry = hr_override_table_find(a->table, id, a->now);
    if (entry == NULL) {
        refuse(a, HR_CODE_NOT_FOUND, "there is no such override");
        return;
    }
    hr_pack_result_head(a->out, a->msgid);
    hr_override_pack(a->limiter, entry, a->now, a->out);
}

/* --- changes --- */

static bool commit(const struct answering *a, const char *event, uint32_t count)
{
    hr_core_note_overrides(a->control->cores[0]);
    hr_control_log(a->control, HR_LOG_INFO, "overrides_changed", HR_LOG_FIELDS(hr_log_uint(event, count)));
    return hr_live_store_confirm(a->control, a->msgid, a->out);
}

static bool set_entries(const struct answering *a, const struct hr_override_entry *entries, uint32_t count)
{
    if (hr_override_table_set(a->table, entries, count, a->now) != HR_OK) {
        return refuse(
            a, HR_CODE_RESOURCE_EXHAUSTED,
            "the cluster holds at most " HR_LITERAL(HR_OVERRIDE_TABLE_MAX) " overrides; nothing was changed. "
                                                                           "Delete some, or send customers' numbers "
                                                                           "with the requests (`amount: {from: ...}`)");
    }
    return commit(a, "set", count);
}

static void set_one(const struct answering *a)
{
    const struct hr_override_request request = request_of(a->params);
    struct hr_override_entry entry;
    enum hr_err err = hr_override_make(a->limiter, &request, a->now, &entry);
    if (err != HR_OK) {
        refuse(a, code_of(err), hr_limiter_fault(a->limiter));
    } else if (set_entries(a, &entry, 1)) {
        answer_with_entry(a, entry.id);
    }
}

static bool read_item(const struct answering *a, struct hr_span item, uint32_t index,
                      struct hr_override_entry *ret_entry)
{
    static struct hr_params params;
    struct hr_fault fault;
    struct hr_problem problem;
    if (!hr_params_decode(HR_METHOD_OVERRIDES_SET, item, &params, &fault)) {
        hr_problem_what(&problem, "items[%u]: %.*s", index, (int)fault.bytes, fault.text);
        return refuse(a, fault.code, problem.what);
    }
    const struct hr_override_request request = request_of(&params);
    enum hr_err err = hr_override_make(a->limiter, &request, a->now, ret_entry);
    if (err != HR_OK) {
        hr_problem_what(&problem, "items[%u]: %s", index, hr_limiter_fault(a->limiter));
        return refuse(a, code_of(err), problem.what);
    }
    return true;
}

static void set_many(const struct answering *a)
{
    static struct hr_override_entry entries[HR_VALUES_MAX];
    struct hr_unpacker in = {a->params->items.packed};
    uint32_t count = 0;
    for (struct hr_span item; count < a->params->items.count && hr_unpack_skip(&in, &item) == HR_OK; count++) {
        if (!read_item(a, item, count, &entries[count])) {
            return;
        }
    }
    if (set_entries(a, entries, count)) {
        struct hr_map result = hr_pack_result_map(a->out, a->msgid);
        hr_map_add_number(&result, "count", count);
    }
}

/* An id also reaches an override whose limit is gone, or whose attributes nobody remembers. */
static bool identify(const struct answering *a, struct hr_id128 *ret_id)
{
    const struct hr_params *params = a->params;
    if (has(params, HR_PARAM_ID) == has(params, HR_PARAM_LIMIT) ||
        (has(params, HR_PARAM_ID) && has(params, HR_PARAM_ATTRIBUTES))) {
        return refuse(a, HR_CODE_INVALID_ARGUMENT, "give either limit and attributes, or an id from overrides.list");
    }
    if (has(params, HR_PARAM_ID)) {
        return hr_hex_read(params->id, ret_id) ||
               refuse(a, HR_CODE_INVALID_ARGUMENT, "id must be 32 hexadecimal digits, as overrides.list shows it");
    }
    const struct hr_override_request request = request_of(params);
    enum hr_err err = hr_override_identify(a->limiter, &request, ret_id);
    return err == HR_OK || refuse(a, code_of(err), hr_limiter_fault(a->limiter));
}

static void delete_one(const struct answering *a, struct hr_id128 id)
{
    bool is_deleted = hr_override_table_delete(a->table, id, a->now);
    if (commit(a, "deleted", is_deleted)) {
        struct hr_map result = hr_pack_result_map(a->out, a->msgid);
        hr_map_add_flag(&result, "deleted", is_deleted);
    }
}

/* --- pages --- */

static void list(const struct answering *a)
{
    const struct hr_params *params = a->params;
    const struct hr_override_entry *entries[HR_VALUES_MAX + 1];
    const struct hr_override_page page = {
        .after = has(params, HR_PARAM_AFTER) ? &params->after : NULL,
        .limit = has(params, HR_PARAM_LIMIT) ? hr_override_limit_hash(a->limiter, params->limit_name) : 0,
        .count_max = params->count_max + 1U, /* the extra one shows whether another page follows */
    };
    uint32_t count = hr_override_table_list(a->table, page, a->now, entries);
    bool has_next = count > params->count_max;
    count -= has_next;
    struct hr_map result = hr_pack_result_map(a->out, a->msgid);
    hr_pack_array(hr_map_add(&result, "overrides"), count);
    for (uint32_t i = 0; i < count; i++) {
        hr_override_pack(a->limiter, entries[i], a->now, a->out);
    }
    hr_override_add_id(&result, "next", has_next ? entries[count - 1] : NULL);
}

void hr_overrides_api(struct hr_control *control, const struct hr_call *call, const struct hr_params *params,
                      struct hr_now now, struct hr_packer *out)
{
    struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(control->cores[0]));
    const struct answering a = {control, limiter,     hr_core_overrides(control->cores[0]),
                                params,  call->msgid, hr_limiter_wall(limiter, now),
                                out};
    struct hr_id128 id = {0};
    if (call->method == HR_METHOD_OVERRIDES_SET) {
        set_one(&a);
    } else if (call->method == HR_METHOD_OVERRIDES_SET_MANY) {
        set_many(&a);
    } else if (call->method == HR_METHOD_OVERRIDES_LIST) {
        list(&a);
    } else if (call->method == HR_METHOD_OVERRIDES_GET && identify(&a, &id)) {
        answer_with_entry(&a, id);
    } else if (call->method == HR_METHOD_OVERRIDES_DELETE && identify(&a, &id)) {
        delete_one(&a, id);
    }
}

uint32_t hr_overrides_count(struct hr_control *control, struct hr_now now)
{
    const struct hr_limiter *limiter = hr_shard_limiter(hr_core_shard(control->cores[0]));
    return hr_override_table_count(hr_core_overrides(control->cores[0]), hr_limiter_wall(limiter, now));
}
