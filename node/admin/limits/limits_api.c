#include <stdlib.h>

#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/admin/limits/limits.h"
#include "node/config/limits/limits.h"
#include "node/core/limit_map.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/frame.h"
#include "rpc/msgpack/to_json.h"

void hr_limits_api_list(struct hr_control *control, uint64_t msgid, struct hr_packer *out)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    hr_pack_result_head(out, msgid);
    hr_pack_array(out, set->limit_count);
    for (uint32_t i = 0; i < set->limit_count; i++) {
        hr_pack_limit(out, &set->limits[i]);
    }
}

void hr_limits_api_get(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                       struct hr_packer *out)
{
    const struct hr_limit *limit = hr_catalog_find(control->catalog, params->name);
    if (limit == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    hr_pack_result_head(out, msgid);
    hr_pack_limit(out, limit);
}

static bool publish(struct hr_control *control, const struct hr_limit_set *set, struct hr_limit_records changes,
                    uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    struct hr_problem problem;
    enum hr_err err = hr_limits_publish(control, set, changes, now, &problem);
    if (err != HR_OK) {
        hr_pack_failure(out, msgid, err == HR_E_IO ? HR_CODE_UNAVAILABLE : HR_CODE_RESOURCE_EXHAUSTED, problem.what);
    }
    return err == HR_OK;
}

/* --- put --- */

/* The changes of one call. */
struct puts {
    uint32_t count;
    struct hr_limit_record changes[HR_VALUES_MAX];
    struct hr_packer texts; /* their JSON */
};

/* False: the value is too large, or is not what a limits file allows. */
static bool add_json(struct hr_packer *texts, struct hr_span value, struct hr_span *ret_json)
{
    struct hr_packer text = {texts->at + texts->wanted, hr_min(texts->room - texts->wanted, HR_LIMIT_JSON_BYTES_MAX),
                             0};
    if (hr_value_to_json(value, &text) != HR_OK || !hr_packer_fits(&text)) {
        return false;
    }
    texts->wanted += text.wanted;
    *ret_json = hr_packer_bytes(&text);
    return true;
}

/* On failure puts->count is the index of the limit at fault. */
static bool stage_puts(struct hr_control *control, struct hr_values limits, struct hr_now now, struct puts *puts,
                       struct hr_problem *problem)
{
    struct hr_unpacker in = {limits.packed};
    struct hr_limit_record change = {.version = hr_core_next_version(control->cores[0], now)};
    for (; puts->count < limits.count; change.version.time++) {
        struct hr_span map;
        if (hr_unpack_skip(&in, &map) != HR_OK || !add_json(&puts->texts, map, &change.json)) {
            hr_problem_what(problem, "the limit is too large, or has a value that a limits file does not allow");
            return false;
        }
        if (!hr_catalog_stage(control->catalog, &change, problem)) {
            return false;
        }
        if (hr_unpack_word(map, HR_SPAN("name"), &change.name) != HR_OK) {
            hr_problem_what(problem, "name must be text");
            return false;
        }
        puts->changes[puts->count++] = change;
    }
    return true;
}

/* Older nodes may know fewer spellings and keys. So they get the limit as limits.get writes it, without defaults. */
static void respell(const struct hr_limit *limit, struct hr_packer *texts, struct hr_span *json)
{
    static char bytes[HR_LIMIT_JSON_BYTES_MAX];
    struct hr_packer packed = {.at = bytes, .room = sizeof(bytes)};
    hr_pack_limit(&packed, limit);
    if (hr_packer_fits(&packed)) {
        (void)add_json(texts, hr_packer_bytes(&packed), json); /* otherwise it stays as it was sent */
    }
}

static bool suit_older_nodes(const struct hr_members *members, const struct hr_limit_set *set, struct puts *puts,
                             struct hr_problem *problem)
{
    struct hr_name_index names;
    if (hr_cluster_level(members) == HR_PROTOCOL_LEVEL) {
        return true;
    }
    bool is_allowed = hr_name_index_of_limits(&names, set->limits, set->limit_count);
    hr_problem_what(problem, "not enough memory for the limits");
    for (uint32_t i = 0; i < puts->count && is_allowed; i++) {
        const struct hr_limit *limit = hr_name_index_find(&names, puts->changes[i].name);
        is_allowed = hr_upgrade_allows_limit(members, limit, problem);
        respell(limit, &puts->texts, &puts->changes[i].json);
    }
    free(names.slots);
    return is_allowed;
}

/* Checks each borrower that is put, or whose lender is. One whose lender was deleted must not block other puts. */
static bool have_lenders(const struct hr_limit_set *set, const struct puts *puts, struct hr_problem *problem)
{
    for (const struct hr_limit *limit = set->limits; limit < set->limits + set->limit_count; limit++) {
        for (uint32_t i = 0; limit->borrow_from.bytes > 0 && i < puts->count; i++) {
            const struct hr_span name = puts->changes[i].name;
            bool is_concerned = hr_span_equal(name, limit->name) || hr_span_equal(name, limit->borrow_from);
            const char *fault = is_concerned ? hr_borrowing_fault(limit, set->limits, set->limit_count) : NULL;
            if (fault != NULL) {
                hr_problem_what(problem, "%.*s borrows from \"%.*s\", which %s", (int)limit->name.bytes, limit->name.at,
                                (int)limit->borrow_from.bytes, limit->borrow_from.at, fault);
                return false;
            }
        }
    }
    return true;
}

/* Returns the changes, which last until the next call. NULL: nothing was changed, and the error has been packed. */
static const struct puts *put(struct hr_control *control, struct hr_values limits, uint64_t msgid, struct hr_now now,
                              struct hr_packer *out)
{
    static char texts[4 * HR_FRAME_BYTES_MAX];
    static struct puts puts;
    struct hr_problem problem;
    puts.count = 0;
    puts.texts = (struct hr_packer){.at = texts, .room = sizeof(texts)};
    if (!stage_puts(control, limits, now, &puts, &problem)) {
        struct hr_problem placed;
        hr_problem_what(&placed, "items[%u]: %s", puts.count, problem.what);
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, limits.count > 1 ? placed.what : problem.what);
        hr_catalog_unstage(control->catalog);
        return NULL;
    }
    const struct hr_limit_set *set = hr_catalog_prepare_staged(control->catalog, &problem);
    if (!hr_limits_are_acceptable(control, set, &problem) || !have_lenders(set, &puts, &problem) ||
        !suit_older_nodes(hr_core_members(control->cores[0]), set, &puts, &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
        return NULL;
    }
    return publish(control, set, (struct hr_limit_records){puts.changes, puts.count}, msgid, now, out) ? &puts : NULL;
}

void hr_limits_api_put(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                       struct hr_packer *out)
{
    if (put(control, (struct hr_values){.packed = params->limit, .count = 1}, msgid, now, out) != NULL) {
        hr_limits_api_get(control, params, msgid, out);
    }
}

void hr_limits_api_put_many(struct hr_control *control, const struct hr_params *params, uint64_t msgid,
                            struct hr_now now, struct hr_packer *out)
{
    const struct puts *puts = put(control, params->items, msgid, now, out);
    if (puts == NULL) {
        return;
    }
    hr_pack_result_head(out, msgid);
    hr_pack_array(out, puts->count);
    for (uint32_t i = 0; i < puts->count; i++) {
        hr_pack_limit(out, hr_catalog_find(control->catalog, puts->changes[i].name));
    }
}

/* --- delete and revert --- */

static const struct hr_limit_set *prepare(struct hr_catalog *catalog, const struct hr_limit_record *change,
                                          struct hr_problem *problem)
{
    return hr_catalog_stage(catalog, change, problem) ? hr_catalog_prepare_staged(catalog, problem) : NULL;
}

void hr_limits_api_delete(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out)
{
    struct hr_problem problem;
    if (hr_catalog_find(control->catalog, params->name) == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    const struct hr_limit_record change = {hr_core_next_version(control->cores[0], now), params->name, HR_SPAN("")};
    const struct hr_limit_set *set = prepare(control->catalog, &change, &problem);
    if (set == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_INTERNAL, problem.what);
    } else if (publish(control, set, (struct hr_limit_records){&change, 1}, msgid, now, out)) {
        hr_pack_success(out, msgid, "deleted");
    }
}

void hr_limits_api_revert(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out)
{
    struct hr_core *core = control->cores[0];
    struct hr_problem problem;
    struct hr_span json;
    bool is_published = params->name.at[0] != HR_CAP_MAP_ENTRY_MARK &&
                        hr_core_find_map_entry(core, params->name, &json) && !hr_span_equal(json, HR_LIMIT_REVERTED);
    if (!is_published && hr_catalog_overruled(control->catalog, params->name) == HR_NOT_OVERRULED) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "no put or delete overrules the limits file for that name");
        return;
    }
    const struct hr_limit_record change = {hr_core_next_version(core, now), params->name, HR_LIMIT_REVERTED};
    const struct hr_limit_set *set = prepare(control->catalog, &change, &problem);
    if (!hr_limits_are_acceptable(control, set, &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
    } else if (publish(control, set, (struct hr_limit_records){&change, 1}, msgid, now, out)) {
        struct hr_map result = hr_pack_result_map(out, msgid);
        hr_map_add_flag(&result, "reverted", true);
        hr_map_add_flag(&result, "in_force", hr_catalog_find(control->catalog, params->name) != NULL);
    }
}
