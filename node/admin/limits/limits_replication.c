#include "node/admin/limits/limits_replication.h"

#include <string.h>

#include "node/admin/limits/limits_install.h"

/* Waits for the commit, so that an acknowledged change survives a restart. Blocking the loop for that long is
 * acceptable, because changes are rare. */
static enum hr_err store_change(struct hr_control *control, const struct hr_limit_record *change)
{
    static uint8_t payload[HR_LIMIT_RECORD_BYTES_MAX], memory[HR_LIMIT_RECORD_BYTES_MAX + 256];
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    struct hr_store_batch batch;
    if (control->store == NULL) {
        return HR_OK;
    }
    hr_limit_record_write(&writer, change);
    struct hr_store_key key = hr_limit_record_key(change->name);
    hr_batch_init(&batch, memory, sizeof(memory));
    enum hr_err err = hr_batch_put(&batch, &key, (struct hr_span){(const char *)payload, writer.used});
    uint64_t ticket = HR_CONTROL_TICKETS | ++control->ticket;
    return err == HR_OK ? hr_store_watch_commit(control->watch, control->store, ticket, &batch) : err;
}

enum hr_err hr_limits_publish(struct hr_control *control, const struct hr_limit_set *set,
                              const struct hr_limit_record *change, struct hr_now now, struct hr_problem *ret_problem)
{
    if (!hr_core_has_map_entry_room(control->cores[0], change->name, change->json.bytes)) {
        hr_problem_what(ret_problem,
                        "too many limit names were put: reuse the name of a deleted limit, or use the limits file");
        return HR_E_FULL;
    }
    if (store_change(control, change) != HR_OK) {
        hr_problem_what(ret_problem, "cannot write the change to the store; nothing was changed");
        return HR_E_IO;
    }
    if (!hr_limits_install(control, set, now, ret_problem)) {
        return HR_E_FULL;
    }
    hr_refused_remove(&control->refused, change->name);
    if (hr_core_write_map_entry(control->cores[0], change->name, change->json, change->version) != HR_OK) {
        hr_problem_what(ret_problem, "the limit applies only on this node: no memory left to replicate it");
        return HR_E_FULL;
    }
    return HR_OK;
}

/* Applies a change from the replicated map. On failure the node runs without it, and its log and status say why. */
static bool apply(struct hr_control *control, const struct hr_limit_record *change, struct hr_now now)
{
    struct hr_problem problem = {0};
    uint64_t ordinal = change->version.time;
    const struct hr_limit_set *set = change->json.bytes > 0
                                         ? hr_catalog_prepare_put(control->catalog, ordinal, change->json, &problem)
                                         : hr_catalog_prepare_delete(control->catalog, ordinal, change->name, &problem);
    if (set != NULL && hr_limits_install(control, set, now, &problem)) {
        hr_refused_remove(&control->refused, change->name);
        return true;
    }
    hr_refused_add(&control->refused, change->name, ordinal, &problem);
    hr_control_log(control, HR_LOG_ERROR, "limit_refused",
                   HR_LOG_FIELDS(hr_log_text("limit", change->name), hr_log_text("why", hr_span_of(problem.what))));
    return false;
}

void hr_limits_retry_refused(struct hr_control *control, struct hr_now now)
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

void hr_limits_receive(struct hr_control *control, struct hr_now now)
{
    struct hr_limit_record change;
    hr_limits_refresh_aliases(control, now);
    if (!hr_core_next_map_entry(control->cores[0], &change.name, &change.json, &change.version)) {
        return;
    }
    char name[HR_REPLICATED_ENTRY_NAME_BYTES_MAX]; /* loading may write to the replicated map, which moves its bytes */
    change.name.at = memcpy(name, change.name.at, change.name.bytes);
    bool is_kept = store_change(control, &change) == HR_OK;
    if (apply(control, &change, now)) {
        hr_control_log(control, is_kept ? HR_LOG_INFO : HR_LOG_ERROR, "limit_changed",
                       HR_LOG_FIELDS(hr_log_text("limit", change.name), hr_log_uint("is_kept", is_kept)));
    }
}
