#include <stdlib.h>
#include <string.h>

#include "node/admin/limits/limits.h"

#define RECEIVED_MAX 240       /* changes applied at once; records of the largest size fit one batch of the store */
#define RECORD_EXTRA_BYTES 256 /* in a batch, besides the JSON: the key, the headers and the name */

static_assert(RECEIVED_MAX * (HR_LIMIT_JSON_BYTES_MAX + RECORD_EXTRA_BYTES) <= HR_STORE_QUEUE_BYTES, "they fit");

/* --- the store --- */

/* A change without a version deletes the record. */
static enum hr_err add_record(struct hr_store_batch *batch, const struct hr_limit_record *change)
{
    static uint8_t payload[HR_LIMIT_RECORD_BYTES_MAX];
    struct hr_le_writer writer = hr_le_writer_of(payload, sizeof(payload));
    const struct hr_store_key key = hr_limit_record_key(change->name);
    hr_limit_record_write(&writer, change);
    return change->version.time == 0 ? hr_batch_delete(batch, &key)
                                     : hr_batch_put(batch, &key, (struct hr_span){(const char *)payload, writer.used});
}

/* What the replicated map has under the name. */
static struct hr_limit_record published(const struct hr_control *control, struct hr_span name)
{
    struct hr_limit_record record = {hr_replicated_map_version(hr_core_map(control->cores[0]), name), name, {"", 0}};
    (void)hr_core_find_map_entry(control->cores[0], name, &record.json);
    return record;
}

/* Stores the changes or, to undo that, what was published under their names. It waits for the commit, so that an
 * acknowledged change survives a restart. Blocking the loop for that long is acceptable, because changes are rare. */
static enum hr_err store(struct hr_control *control, struct hr_limit_records changes, bool is_undo)
{
    void *memory = malloc(HR_STORE_QUEUE_BYTES); /* only the pages that are written take memory */
    enum hr_err err = memory == NULL ? HR_E_MEMORY : HR_OK;
    struct hr_store_batch batch;
    hr_batch_init(&batch, memory, memory == NULL ? 0 : HR_STORE_QUEUE_BYTES);
    for (uint32_t i = 0; i < changes.count && err == HR_OK; i++) {
        const struct hr_limit_record record = is_undo ? published(control, changes.at[i].name) : changes.at[i];
        err = add_record(&batch, &record);
    }
    if (err == HR_OK && control->store != NULL) {
        err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS | ++control->ticket, &batch);
    }
    free(memory);
    return err;
}

/* --- this node's changes --- */

static bool has_room(const struct hr_control *control, struct hr_limit_records changes)
{
    uint32_t new_names = 0;
    size_t bytes = 0;
    for (uint32_t i = 0; i < changes.count; i++) {
        new_names += published(control, changes.at[i].name).version.time == 0;
        bytes += changes.at[i].name.bytes + changes.at[i].json.bytes;
    }
    return hr_replicated_map_has_room(hr_core_map(control->cores[0]), new_names, bytes);
}

enum hr_err hr_limits_publish(struct hr_control *control, const struct hr_limit_set *set,
                              struct hr_limit_records changes, struct hr_now now, struct hr_problem *ret_problem)
{
    if (!has_room(control, changes)) {
        hr_problem_what(ret_problem,
                        "too many limit names were put: reuse the name of a deleted limit, or use the limits file");
        return HR_E_FULL;
    }
    /* The store comes first, because loading a set cannot be undone without an effect on counters. */
    bool is_stored = store(control, changes, false) == HR_OK;
    if (!is_stored || !hr_limits_install(control, set, now, ret_problem)) {
        (void)store(control, changes, true); /* even a commit that failed may have reached the disk */
        if (!is_stored) {
            hr_problem_what(ret_problem, "cannot write the change to the store; nothing was changed");
        }
        return is_stored ? HR_E_FULL : HR_E_IO;
    }
    enum hr_err err = HR_OK;
    for (const struct hr_limit_record *change = changes.at; change < changes.at + changes.count; change++) {
        hr_refused_remove(&control->refused, change->name);
        if (hr_core_write_map_entry(control->cores[0], change->name, change->json, change->version) != HR_OK) {
            hr_problem_what(ret_problem, "the limit applies only on this node: no memory left to replicate it");
            err = HR_E_FULL;
        }
    }
    return err;
}

/* --- the other nodes' changes --- */

/* Applies what the replicated map has under the names of the changes, all or none. */
static bool apply(struct hr_control *control, struct hr_limit_records changes, struct hr_now now,
                  struct hr_problem *problem)
{
    for (uint32_t i = 0; i < changes.count; i++) {
        const struct hr_limit_record record = published(control, changes.at[i].name); /* a load may move its bytes */
        if (!hr_catalog_stage(control->catalog, &record, problem)) {
            hr_catalog_unstage(control->catalog);
            return false;
        }
    }
    const struct hr_limit_set *set = hr_catalog_prepare_staged(control->catalog, problem);
    return set != NULL && hr_limits_install(control, set, now, problem);
}

/* On failure the node runs without the change, and its log and status say why. */
static bool apply_one(struct hr_control *control, const struct hr_limit_record *change, struct hr_now now)
{
    struct hr_problem problem = {0};
    if (apply(control, (struct hr_limit_records){change, 1}, now, &problem)) {
        return true;
    }
    hr_refused_add(&control->refused, change->name, change->version.time, &problem);
    hr_control_log(control, HR_LOG_ERROR, "limit_refused",
                   HR_LOG_FIELDS(hr_log_text("limit", change->name), hr_log_text("why", hr_span_of(problem.what))));
    return false;
}

void hr_limits_retry_refused(struct hr_control *control, struct hr_now now)
{
    struct hr_refused *list = control->refused;
    control->refused = NULL;
    for (const struct hr_refused *entry = list; entry != NULL; entry = entry->next) {
        const struct hr_limit_record change = published(control, hr_span_of(entry->name));
        if (change.version.time != 0) {
            (void)apply_one(control, &change, now);
        }
    }
    hr_refused_free(list);
}

void hr_limits_receive(struct hr_control *control, struct hr_now now)
{
    static char names[RECEIVED_MAX][HR_REPLICATED_ENTRY_NAME_BYTES_MAX]; /* a load may move the map's bytes */
    static struct hr_limit_record records[RECEIVED_MAX];
    struct hr_limit_records changes = {records, 0};
    struct hr_limit_record next;
    struct hr_problem problem;
    hr_limits_refresh_aliases(control, now);
    while (changes.count < RECEIVED_MAX &&
           hr_core_next_map_entry(control->cores[0], &next.name, &next.json, &next.version)) {
        next.name.at = memcpy(names[changes.count], next.name.at, next.name.bytes);
        records[changes.count++] = next;
    }
    bool is_kept = changes.count > 0 && store(control, changes, false) == HR_OK;
    bool are_applied = changes.count > 1 && apply(control, changes, now, &problem);
    for (uint32_t i = 0; i < changes.count; i++) {
        if (are_applied || apply_one(control, &records[i], now)) {
            hr_refused_remove(&control->refused, records[i].name);
            hr_control_log(control, is_kept ? HR_LOG_INFO : HR_LOG_ERROR, "limit_changed",
                           HR_LOG_FIELDS(hr_log_text("limit", records[i].name), hr_log_uint("is_kept", is_kept)));
        }
    }
}
