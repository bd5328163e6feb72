#include "node/admin/limits/limits_api.h"

#include <string.h>

#include "base/le.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/fields.h"
#include "node/admin/limits/cap_aliases.h"
#include "node/admin/limits/placement_guard.h"
#include "node/admin/limits/upgrade.h"
#include "node/admin/preflight.h"
#include "node/core/limit_map.h"
#include "rpc/msgpack/to_json.h"

#define JSON_BYTES_MAX 32768U

/* Into every core, or, where one of them has no room, into none: the old set goes back into those that were first. */
static enum hr_err load(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now)
{
    (void)hr_cap_aliases_update(control, set);
    for (uint32_t i = 0; i < control->worker_count; i++) {
        enum hr_err err = hr_core_load(control->cores[i], set, now);
        for (uint32_t k = 0; err != HR_OK && k < i; k++) {
            enum hr_err old_err = hr_core_load(control->cores[k], hr_catalog_set(control->catalog), now);
            (void)old_err; /* there was room for it a moment ago */
        }
        if (err != HR_OK) {
            return err;
        }
    }
    return HR_OK;
}

static const struct hr_limit *find_limit(const struct hr_limit_set *set, struct hr_span name)
{
    for (uint32_t i = 0; i < set->limit_count; i++) {
        if (hr_span_equal(set->limits[i].name, name)) {
            return &set->limits[i];
        }
    }
    return NULL;
}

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
    const struct hr_limit *limit = find_limit(hr_catalog_set(control->catalog), params->name);
    if (limit == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    hr_pack_result_head(out, msgid);
    hr_pack_limit(out, limit);
}

struct hr_store_key hr_limit_record_key(struct hr_span name)
{
    static const struct hr_hash_key no_secret = {{0}}; /* a node whose secret changes has its limits all the same */
    return hr_store_key_of_id(HR_RECORD_LIMIT, hr_keyed_hash(&no_secret, name.at, name.bytes));
}

bool hr_limit_record_decode(struct hr_span payload, struct hr_limit_record *ret_record)
{
    struct hr_le_reader reader = hr_le_reader_of(payload);
    ret_record->version.time = hr_le_read_u64(&reader);
    ret_record->version.writer = hr_le_read_u64(&reader);
    ret_record->name = hr_le_read_bytes(&reader, hr_le_read_u8(&reader));
    ret_record->json = hr_le_read_bytes(&reader, reader.bytes - reader.used);
    return hr_le_is_at_end(&reader);
}

/* Gives one change to the store and waits for it: it must hold across restarts before anybody is told so. This holds
 * the loop for the time of a commit, which an operator's rare call may. */
static enum hr_err keep_change(struct hr_control *control, const struct hr_limit_record *change)
{
    static uint8_t payload[16 + 1 + HR_LIMIT_NAME_BYTES_MAX + JSON_BYTES_MAX];
    static uint8_t memory[sizeof(payload) + 256];
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    struct hr_store_batch batch;
    if (control->store == NULL) {
        return HR_OK;
    }
    hr_le_write_u64(&writer, change->version.time);
    hr_le_write_u64(&writer, change->version.writer);
    hr_le_write_u8(&writer, (uint8_t)change->name.bytes);
    hr_le_write_bytes(&writer, change->name.at, change->name.bytes);
    hr_le_write_bytes(&writer, change->json.at, change->json.bytes);
    struct hr_store_key key = hr_limit_record_key(change->name);
    hr_batch_init(&batch, memory, sizeof(memory));
    enum hr_err err = hr_batch_put(&batch, &key, (struct hr_span){(const char *)payload, writer.used});
    uint64_t ticket = HR_CONTROL_TICKETS | ++control->ticket;
    return err == HR_OK ? hr_store_watch_commit(control->watch, control->store, ticket, &batch) : err;
}

/* Puts a prepared set in force, durably first, and tells the other nodes. Packs the fault where that fails. */
static bool put_in_force(struct hr_control *control, const struct hr_limit_set *set,
                         const struct hr_limit_record *change, uint64_t msgid, struct hr_now now, struct hr_packer *out)
{
    if (!hr_core_has_map_entry_room(control->cores[0], change->name, change->json.bytes)) {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED,
                        "too many limit names were put: reuse the name of a deleted limit, or use the limits file");
        return false;
    }
    enum hr_err err = keep_change(control, change);
    if (err != HR_OK) {
        hr_pack_failure(out, msgid, HR_CODE_UNAVAILABLE, "cannot write the change to the store; nothing was changed");
        return false;
    }
    if (load(control, set, now) != HR_OK) {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED, "more limits than this node has room for");
        return false;
    }
    hr_catalog_commit(control->catalog);
    hr_refused_remove(&control->refused, change->name);
    if (hr_core_write_map_entry(control->cores[0], change->name, change->json, change->version) != HR_OK) {
        hr_pack_failure(out, msgid, HR_CODE_RESOURCE_EXHAUSTED,
                        "the limit applies only on this node: no memory left to replicate it");
        return false;
    }
    return true;
}

/* Applies a change that the cluster has made. If that fails, the node goes on without it, and log and status say why.
 */
static bool apply(struct hr_control *control, const struct hr_limit_record *change, struct hr_now now)
{
    struct hr_problem problem = {0};
    uint64_t ordinal = change->version.time;
    const struct hr_limit_set *set = change->json.bytes > 0
                                         ? hr_catalog_prepare_put(control->catalog, ordinal, change->json, &problem)
                                         : hr_catalog_prepare_delete(control->catalog, ordinal, change->name, &problem);
    if (set != NULL && load(control, set, now) == HR_OK) {
        hr_catalog_commit(control->catalog);
        hr_refused_remove(&control->refused, change->name);
        return true;
    }
    if (set != NULL) {
        hr_problem_what(&problem, "more limits than this node has room for");
    }
    hr_refused_add(&control->refused, change->name, ordinal, &problem);
    hr_control_log(control, HR_LOG_ERROR, "limit_refused",
                   HR_LOG_FIELDS(hr_log_text("limit", change->name), hr_log_text("why", hr_span_of(problem.what))));
    return false;
}

static void retry_refused(struct hr_control *control, struct hr_now now)
{
    struct hr_refused *list = control->refused;
    control->refused = NULL;
    for (const struct hr_refused *entry = list; entry != NULL; entry = entry->next) {
        struct hr_limit_record change = {.version.time = entry->ordinal, .name = hr_span_of(entry->name)};
        if (hr_core_find_map_entry(control->cores[0], change.name, &change.json)) {
            (void)apply(control, &change, now);
        }
    }
    hr_refused_free(list);
}

void hr_limits_api_turn(struct hr_control *control, struct hr_now now)
{
    const struct hr_limit_set *set = hr_catalog_set(control->catalog);
    struct hr_limit_record change;
    if (hr_cap_aliases_update(control, set)) {
        (void)load(control, set, now); /* the set is in force already */
    }
    if (!hr_core_next_map_entry(control->cores[0], &change.name, &change.json, &change.version)) {
        return;
    }
    char name[HR_REPLICATED_ENTRY_NAME_BYTES_MAX]; /* loading may write to the replicated map, which moves its bytes */
    change.name.at = memcpy(name, change.name.at, change.name.bytes);
    bool is_kept = keep_change(control, &change) == HR_OK;
    if (apply(control, &change, now)) {
        hr_control_log(control, is_kept ? HR_LOG_INFO : HR_LOG_ERROR, "limit_changed",
                       HR_LOG_FIELDS(hr_log_text("limit", change.name), hr_log_uint("is_kept", is_kept)));
    }
}

static bool is_acceptable(const struct hr_control *control, const struct hr_limit_set *set, struct hr_problem *problem)
{
    return set != NULL && hr_preflight_limits(set->limits, set->limit_count, control->config->region_count, problem) &&
           hr_placement_guard_allows(hr_catalog_set(control->catalog), set, problem);
}

/* Older nodes know fewer spellings, such as "100/minute": they get the limit as limits.get writes it. */
static void respell(const struct hr_limit *limit, struct hr_span *json)
{
    static char packed_bytes[JSON_BYTES_MAX], text_bytes[JSON_BYTES_MAX];
    struct hr_packer packed = {.at = packed_bytes, .room = sizeof(packed_bytes)};
    struct hr_packer text = {.at = text_bytes, .room = sizeof(text_bytes)};
    hr_pack_limit(&packed, limit);
    if (hr_packer_fits(&packed) && hr_value_to_json(hr_packer_bytes(&packed), &text) == HR_OK &&
        hr_packer_fits(&text)) {
        *json = hr_packer_bytes(&text);
    }
}

bool hr_limits_api_adopt(struct hr_control *control, const struct hr_limit_set *set, struct hr_now now,
                         struct hr_problem *ret_problem)
{
    if (!is_acceptable(control, set, ret_problem)) {
        return false;
    }
    if (load(control, set, now) != HR_OK) {
        hr_problem_what(ret_problem, "more limits than this node has room for");
        return false;
    }
    hr_catalog_commit(control->catalog);
    return true;
}

void hr_limits_api_put(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                       struct hr_packer *out)
{
    static char json[JSON_BYTES_MAX];
    struct hr_packer text = {.at = json, .room = sizeof(json)};
    struct hr_problem problem;
    if (hr_value_to_json(params->limit, &text) != HR_OK || !hr_packer_fits(&text)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT,
                        "the limit is too large, or has a value that a limits file does not allow");
        return;
    }
    struct hr_limit_record change = {hr_core_next_version(control->cores[0], now), .json = hr_packer_bytes(&text)};
    const struct hr_limit_set *set =
        hr_catalog_prepare_put(control->catalog, change.version.time, change.json, &problem);
    if (!is_acceptable(control, set, &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
        return;
    }
    change.name = hr_catalog_put_name(control->catalog);
    const struct hr_members *members = hr_core_members(control->cores[0]);
    if (!hr_upgrade_allows_limit(members, find_limit(set, change.name), &problem)) {
        hr_pack_failure(out, msgid, HR_CODE_INVALID_ARGUMENT, problem.what);
        return;
    }
    if (hr_cluster_level(members) == 0) {
        respell(find_limit(set, change.name), &change.json);
    }
    if (put_in_force(control, set, &change, msgid, now, out)) {
        hr_limits_api_get(control, params, msgid, out);
    }
}

void hr_limits_api_delete(struct hr_control *control, const struct hr_params *params, uint64_t msgid, struct hr_now now,
                          struct hr_packer *out)
{
    struct hr_problem problem;
    if (find_limit(hr_catalog_set(control->catalog), params->name) == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_NOT_FOUND, "there is no limit of that name");
        return;
    }
    const struct hr_limit_record change = {hr_core_next_version(control->cores[0], now), params->name, HR_SPAN("")};
    const struct hr_limit_set *set =
        hr_catalog_prepare_delete(control->catalog, change.version.time, change.name, &problem);
    if (set == NULL) {
        hr_pack_failure(out, msgid, HR_CODE_INTERNAL, problem.what);
        return;
    }
    if (put_in_force(control, set, &change, msgid, now, out)) {
        hr_pack_success(out, msgid, "deleted");
    }
}

static void log_reload(struct hr_control *control, struct hr_now now)
{
    const struct hr_problem *fault = &control->reload_fault;
    if (control->has_reload_fault) {
        hr_log_write(control->log,
                     &(struct hr_log_event){now.wall, HR_LOG_ERROR, "reload_refused",
                                            HR_LOG_FIELDS(hr_log_text("what", hr_span_of(fault->what)),
                                                          hr_log_text("where", hr_span_of(fault->where)))});
        return;
    }
    uint32_t count = hr_catalog_set(control->catalog)->limit_count;
    uint32_t overruled = hr_catalog_overruled_count(control->catalog);
    hr_log_write(control->log, &(struct hr_log_event){
                                   now.wall, HR_LOG_INFO, "reloaded",
                                   HR_LOG_FIELDS(hr_log_uint("limits", count), hr_log_uint("overruled", overruled))});
}

void hr_limits_api_reload(struct hr_control *control, struct hr_limits_file *file, const struct hr_problem *problem,
                          struct hr_now now)
{
    control->reload_fault = *problem;
    const struct hr_limit_set *set =
        file == NULL ? NULL : hr_catalog_prepare_reload(control->catalog, file, &control->reload_fault);
    if (set != NULL && !hr_upgrade_allows_set(hr_core_members(control->cores[0]), set, &control->reload_fault)) {
        hr_problem_where(&control->reload_fault, "%s", control->config->limits);
        set = NULL;
    }
    if (set != NULL) {
        hr_problem_set(&control->reload_fault, control->config->limits, "more limits than this node has room for");
    }
    control->has_reload_fault =
        !is_acceptable(control, set, &control->reload_fault) || load(control, set, now) != HR_OK;
    if (!control->has_reload_fault) {
        hr_catalog_commit(control->catalog);
        control->reloaded = now;
    }
    retry_refused(control, now);
    log_reload(control, now);
}
