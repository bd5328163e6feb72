#include "base/assert.h"
#include "limiter/persist/dormant.h"
#include "node/admin/limits/limit_record.h"
#include "node/admin/lists/lists.h"
#include "node/daemon/store/store.h"
#include "storage/format/reply_segment.h"
#include "storage/format/segment.h"
#include "storage/format/snapshots.h"

/* Room kept in `tidy` for the records of the clock, boot generation and secret, which are put in last. */
#define OWN_BYTES 256

void hr_restore_init(struct hr_restore *restore, struct hr_control *control, const char *data)
{
    *restore = (struct hr_restore){.control = control, .data = data};
    hr_batch_init(&restore->tidy, restore->memory, sizeof(restore->memory) - OWN_BYTES);
}

/* Drops the tombstone of a limit that the file does not have either. Only a standalone node may do this: in a cluster,
 * another node may have missed the deletion. */
static void forget_deleted(struct hr_restore *restore, struct hr_span name)
{
    struct hr_store_key key = hr_limit_record_key(name);
    enum hr_err err = hr_batch_delete(&restore->tidy, &key);
    (void)err; /* if the batch is full, the next start deletes it */
}

static enum hr_err visit_limit(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_catalog *catalog = restore->control->catalog;
    struct hr_problem problem;
    struct hr_limit_record change;
    if (!hr_limit_record_decode(record->payload, &change)) {
        return HR_E_CORRUPT;
    }
    bool is_alone = restore->control->config->listen.gossip.host[0] == '\0';
    if (change.json.bytes == 0 && is_alone && !hr_catalog_is_in_file(catalog, change.name)) {
        forget_deleted(restore, change.name);
        return HR_OK;
    }
    if (!hr_catalog_stage(catalog, &change, &problem)) {
        hr_refused_add(&restore->control->refused, change.name, change.version.time, &problem);
        hr_control_log(restore->control, HR_LOG_ERROR, "limit_left_out",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of(problem.what)),
                                     hr_log_text("where", hr_span_of(problem.where))));
    }
    return HR_OK;
}

static enum hr_err visit_map_entry(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_limit_record change;
    if (!hr_limit_record_decode(record->payload, &change)) {
        return HR_E_CORRUPT;
    }
    enum hr_err err = hr_core_restore_map_entry(restore->control->cores[0], change.name, change.json, change.version);
    return err == HR_E_RANGE ? HR_E_CORRUPT : HR_OK; /* if the map is full, other nodes resend the entry */
}

static enum hr_err visit_counters(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_segment_reader reader;
    enum hr_err err = hr_segment_open(record, &reader);
    if (err != HR_OK) {
        return err;
    }
    int64_t elapsed_ns = hr_down_time_since(&restore->down, reader.saved_at);
    for (uint32_t i = 0; i < restore->control->worker_count && err == HR_OK; i++) {
        struct hr_shard *shard = hr_core_shard(restore->control->cores[i]);
        err = restore->is_moved ? hr_shard_restore_moved(shard, record, elapsed_ns, restore->now)
                                : hr_shard_restore_counters(shard, record, elapsed_ns, restore->now);
    }
    hr_relayout_note(&restore->relayout, record);
    return err;
}

static enum hr_err visit_tombstone(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_limit_record change;
    bool is_tombstone = hr_limit_record_decode(record->payload, &change) && change.json.bytes == 0;
    for (uint32_t i = 0; is_tombstone && i < restore->control->worker_count; i++) {
        hr_limiter_clear_dormant(hr_shard_limiter(hr_core_shard(restore->control->cores[i])), change.name,
                                 restore->now);
    }
    return HR_OK;
}

/* The counters of a limit that was deleted just before the last stop are still in the log, and were restored as
 * dormant. They are saved empty before the limit's tombstone goes. If the store fails, the tombstone stays. */
static void clear_forgotten(struct hr_restore *restore)
{
    struct hr_store_loaded loaded;
    if (hr_store_load(restore->control->store, HR_RECORD_LIMIT, visit_tombstone, restore, &loaded) != HR_OK ||
        hr_relayout_save(&restore->relayout, restore->now) != HR_OK) {
        hr_batch_clear(&restore->tidy);
    }
}

static enum hr_err visit_lease(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_lease_snapshot snapshot;
    enum hr_err err = hr_lease_decode(record, &snapshot);
    if (err != HR_OK) {
        return err;
    }
    int64_t elapsed_ns = hr_down_time_since(&restore->down, snapshot.saved_at);
    snapshot.age_ns += hr_clamp_time(elapsed_ns);
    return hr_lease_order_add(&restore->leases, &snapshot, elapsed_ns);
}

static void restore_leases(struct hr_restore *restore)
{
    hr_lease_order_sort(&restore->leases);
    for (size_t i = 0; i < restore->leases.count; i++) {
        for (uint32_t worker = 0; worker < restore->control->worker_count; worker++) {
            struct hr_shard *shard = hr_core_shard(restore->control->cores[worker]);
            hr_shard_restore_lease(shard, &restore->leases.snapshots[i], 0, restore->now);
        }
    }
}

static enum hr_err visit_replies(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_reply_segment segment;
    enum hr_err err = hr_reply_segment_open(record, &segment);
    for (uint32_t i = 0; i < restore->control->worker_count && err == HR_OK; i++) {
        err = hr_shard_restore_replies(hr_core_shard(restore->control->cores[i]), record,
                                       hr_down_time_since(&restore->down, segment.saved_at), restore->now);
    }
    return err;
}

static enum hr_err visit_ownership(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    return hr_core_restore_ownership(restore->control->cores[0], record, restore->now);
}

static enum hr_err visit_cap(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    restore->has_obsolete_caps |= hr_core_caps(restore->control->cores[0]) == NULL;
    return hr_core_restore_cap(restore->control->cores[0], record, restore->now);
}

static enum hr_err visit_marks(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    return hr_core_restore_marks(restore->control->cores[0], record, restore->now);
}

static enum hr_err visit_journal(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    struct hr_journal_head head;
    enum hr_err err = hr_journal_read_head(record, &head);
    return err != HR_OK ? err
                        : hr_core_restore_journal(restore->control->cores[0], &head,
                                                  hr_down_time_since(&restore->down, head.saved_at), restore->now);
}

static enum hr_err visit_live(void *user, const struct hr_record *record)
{
    struct hr_restore *restore = user;
    return hr_live_store_restore(restore->control, record, restore->now);
}

/* The number of counters in a damaged segment is unknown, so the log gives the most that fit in it. */
static void log_damage(struct hr_control *control, enum hr_record_kind kind, const char *what,
                       const struct hr_store_loaded *loaded)
{
    uint64_t counters = loaded->bad_bytes / HR_SEGMENT_COUNTER_BYTES_MIN;
    control->damaged_records += loaded->bad;
    control->damaged_bytes += loaded->bad_bytes;
    if (loaded->bad > 0) {
        hr_control_log(control, HR_LOG_ERROR, "records_damaged",
                       HR_LOG_FIELDS(hr_log_text("kind", hr_span_of(what)), hr_log_uint("count", loaded->bad),
                                     hr_log_uint("bytes", loaded->bad_bytes),
                                     hr_log_uint("lost_at_most", kind == HR_RECORD_COUNTER ? counters : loaded->bad)));
    }
}

/* Without `visit` it only looks for damage. Without `what` it counts none. */
static bool load_kind(struct hr_restore *restore, enum hr_record_kind kind, hr_store_visit *visit, const char *what,
                      struct hr_problem *problem)
{
    struct hr_store_loaded loaded;
    enum hr_err err = visit != NULL ? hr_store_load(restore->control->store, kind, visit, restore, &loaded)
                                    : hr_store_find_damage(restore->control->store, (uint8_t)kind, NULL, &loaded);
    if (what != NULL) {
        restore->is_counted[kind] = true;
        log_damage(restore->control, kind, what, &loaded);
    }
    if (err == HR_OK) {
        return true;
    }
    hr_problem_what(problem,
                    err == HR_E_INVALID ? "the store was written by a newer version" : "cannot read the store: %s",
                    hr_err_text(err));
    hr_problem_where(problem, "%s", restore->data);
    return false;
}

static bool load_leases(struct hr_restore *restore, struct hr_problem *problem)
{
    bool is_loaded = load_kind(restore, HR_RECORD_LEASE, visit_lease, "lease", problem);
    if (is_loaded) {
        restore_leases(restore);
    }
    hr_lease_order_free(&restore->leases);
    return is_loaded;
}

/* Damage to a key can move its record to any kind. */
static bool check_other_kinds(struct hr_restore *restore, struct hr_problem *problem)
{
    for (unsigned kind = 0; kind <= UINT8_MAX; kind++) {
        if (!restore->is_counted[kind] && !load_kind(restore, (enum hr_record_kind)kind, NULL, "other", problem)) {
            return false;
        }
    }
    return true;
}

bool hr_restore_limits(struct hr_restore *restore, struct hr_problem *ret_problem)
{
    struct hr_catalog *catalog = restore->control->catalog;
    hr_assert(catalog != NULL);
    hr_assert(restore->control->store != NULL);
    if (!hr_down_time_read(restore->control->store, restore->control->clock, &restore->down, ret_problem) ||
        !load_kind(restore, HR_RECORD_LIMIT, visit_limit, NULL, ret_problem) ||
        hr_catalog_prepare_staged(catalog, ret_problem) == NULL) {
        return false;
    }
    hr_catalog_commit(catalog);
    return true;
}

static bool run_relayout(struct hr_restore *restore, struct hr_problem *problem)
{
    struct hr_control *control = restore->control;
    struct hr_relayout *relayout = &restore->relayout;
    enum hr_err err = restore->is_moved ? hr_relayout_run(relayout, restore->now) : HR_OK;
    if (err == HR_OK && restore->has_obsolete_caps) {
        err = hr_relayout_drop_caps(relayout, restore->now);
    }
    if (err == HR_OK) {
        return true;
    }
    hr_problem_what(problem, "cannot lay the store out for %u workers%s: %s", control->worker_count,
                    restore->has_obsolete_caps ? " and one region" : "", hr_err_text(err));
    hr_problem_where(problem, "%s", restore->data);
    return false;
}

/* The node can serve without these records; its status shows the failure. */
static void commit_tidy(struct hr_restore *restore, uint64_t boot, const struct hr_hash_key *secret)
{
    const struct hr_control *control = restore->control;
    restore->tidy.bytes_max = sizeof(restore->memory);
    enum hr_err err = hr_down_time_put(control->clock, &restore->tidy);
    if (err == HR_OK) {
        err = hr_generation_put(boot, &restore->tidy);
    }
    if (err == HR_OK) {
        err = hr_secret_mark_put(secret, &restore->tidy);
    }
    if (err == HR_OK) {
        err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS, &restore->tidy);
    }
    if (err != HR_OK) {
        hr_control_log(
            control, HR_LOG_ERROR, "store_failing",
            HR_LOG_FIELDS(
                hr_log_text("what", hr_span_of("cannot save the clock, boot generation and secret fingerprint")),
                hr_log_text("why", hr_span_of(hr_err_text(err)))));
    }
}

/* HR_OK: the store says that the node runs, and that damaged records have cost usage. */
static enum hr_err commit_run(const struct hr_restore *restore)
{
    const struct hr_control *control = restore->control;
    uint64_t ticket;
    hr_core_end_restore(control->cores[0], control->damaged_records > 0, restore->now);
    const struct hr_store_batch *batch = hr_core_next_run_batch(control->cores[0], false, restore->now.steady, &ticket);
    if (batch == NULL) {
        return HR_E_NOT_FOUND;
    }
    enum hr_err err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS, batch);
    hr_core_run_saved(control->cores[0], err == HR_OK, restore->now.steady);
    return err;
}

/* It searches again, because this start may have written good records under the same keys. If the store fails, the
 * next start finds the rest. */
static void delete_damaged(struct hr_restore *restore)
{
    const struct hr_control *control = restore->control;
    struct hr_store_loaded loaded;
    enum hr_err err = HR_OK;
    for (unsigned kind = 0; kind <= UINT8_MAX && err == HR_OK;) {
        hr_batch_clear(&restore->tidy);
        kind += hr_store_find_damage(control->store, (uint8_t)kind, &restore->tidy, &loaded) != HR_E_FULL;
        if (restore->tidy.count > 0) {
            err = hr_store_watch_commit(control->watch, control->store, HR_CONTROL_TICKETS, &restore->tidy);
        }
    }
}

static bool check_room(const struct hr_restore *restore, struct hr_problem *problem)
{
    if (!hr_core_would_lose_counters(restore->control->cores[0])) {
        return true;
    }
    hr_problem_what(problem, "memory.counters is too low for stored counters that no other node has taken; "
                             "start with the earlier values of memory.counters and node.workers");
    hr_problem_where(problem, "%s", restore->data);
    return false;
}

bool hr_restore_load(struct hr_restore *restore, struct hr_problem *ret_problem)
{
    struct hr_control *control = restore->control;
    uint32_t laid_out_for;
    restore->now = hr_clock_now(control->clock);
    if (hr_layout_read(control->store, &laid_out_for) != HR_OK) {
        hr_problem_what(ret_problem, "cannot read the store");
        hr_problem_where(ret_problem, "%s", restore->data);
        return false;
    }
    restore->is_moved = laid_out_for != control->worker_count;
    restore->relayout = (struct hr_relayout){.store = control->store,
                                             .watch = control->watch,
                                             .cores = control->cores,
                                             .count = control->worker_count,
                                             .ticket = &control->ticket};
    return load_kind(restore, HR_RECORD_LIMIT, visit_map_entry, "limit", ret_problem) &&
           load_kind(restore, HR_RECORD_LIST, visit_live, "list", ret_problem) &&
           load_kind(restore, HR_RECORD_OVERRIDE, visit_live, "override", ret_problem) &&
           load_kind(restore, HR_RECORD_SIGNAL, visit_live, "signal", ret_problem) &&
           load_kind(restore, HR_RECORD_MARK, visit_marks, "mark", ret_problem) &&
           load_kind(restore, HR_RECORD_JOURNAL, visit_journal, "journal", ret_problem) &&
           load_kind(restore, HR_RECORD_COUNTER, visit_counters, "counter", ret_problem) &&
           load_leases(restore, ret_problem) &&
           load_kind(restore, HR_RECORD_REPLY, visit_replies, "reply", ret_problem) &&
           load_kind(restore, HR_RECORD_OWNERSHIP, visit_ownership, "partition", ret_problem) &&
           load_kind(restore, HR_RECORD_CUSTODY, visit_ownership, "custody", ret_problem) &&
           load_kind(restore, HR_RECORD_CAP, visit_cap, "cap", ret_problem) &&
           check_other_kinds(restore, ret_problem) && check_room(restore, ret_problem);
}

bool hr_restore_finish(struct hr_restore *restore, uint64_t boot, const struct hr_hash_key *secret,
                       struct hr_problem *ret_problem)
{
    const bool is_damaged = restore->control->damaged_records > 0;
    enum hr_err err = is_damaged ? commit_run(restore) : HR_OK; /* before any write can remove a damaged record */
    if ((restore->is_moved || restore->has_obsolete_caps) && !run_relayout(restore, ret_problem)) {
        return false;
    }
    if (restore->tidy.count > 0) {
        clear_forgotten(restore);
    }
    commit_tidy(restore, boot, secret);
    if (!is_damaged) {
        err = commit_run(restore);
    } else if (err == HR_OK) {
        delete_damaged(restore);
    }
    if (!hr_core_would_hide_crash(restore->control->cores[0])) { /* after a crash the store already says that it runs */
        return true;
    }
    hr_problem_what(ret_problem, "cannot write to the store: %s", hr_err_text(err));
    hr_problem_where(ret_problem, "%s", restore->data);
    return false;
}
