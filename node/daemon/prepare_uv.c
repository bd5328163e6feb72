#include <sys/mman.h>
#include <sys/random.h>
#include <unistd.h>

#include "node/admin/admin.h"
#include "node/admin/dashboard/dashboard.h"
#include "node/admin/drift/drift_watch.h"
#include "node/admin/limits/limits.h"
#include "node/config/watch/watch.h"
#include "node/core/backup/backup.h"
#include "node/daemon/daemon.h"
#include "node/daemon/daemon_state_uv.h"
#include "node/daemon/start/start.h"
#include "node/daemon/store/store.h"
#include "region/global/strict/keeper/cap_refusals.h"

/* A failing store counts as recovered after this long without an error, because a full disk may accept some batches. */
#define STORE_CALM_NS (10 * HR_NS_PER_S)

/* --- the store --- */

void hr_daemon_log_store(struct hr_daemon *daemon, const char *fault)
{
    uv_mutex_lock(&daemon->watch.mutex);
    hr_ns now = hr_clock_steady();
    bool was_failing = daemon->is_store_failing;
    bool is_failing = fault != NULL || (was_failing && now - daemon->store_failed < STORE_CALM_NS);
    daemon->is_store_failing = is_failing;
    if (fault != NULL) {
        daemon->store_failed = now;
    }
    uv_mutex_unlock(&daemon->watch.mutex);
    if (was_failing && !is_failing) {
        hr_control_log(&daemon->control, HR_LOG_INFO, "store_recovered", 0, NULL);
    } else if (!was_failing && fault != NULL) {
        hr_control_log(&daemon->control, HR_LOG_ERROR, "store_failing",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of("spending is not being saved")),
                                     hr_log_text("why", hr_span_of(fault))));
    }
}

/* Runs on the store's thread. */
static void store_done(void *user, const struct hr_store_result *results, size_t count)
{
    struct hr_daemon *daemon = user;
    for (size_t i = 0; i < count; i++) {
        hr_store_watch_result(&daemon->watch, &results[i]);
        hr_daemon_log_store(daemon, results[i].err == HR_OK ? NULL : hr_err_text(results[i].err));
        uint16_t number = hr_worker_number_of(results[i].ticket);
        struct hr_worker *worker = number < daemon->thread_count ? daemon->threads[number].worker : NULL;
        if (worker != NULL) {
            hr_worker_persisted(worker, &results[i]);
        }
    }
}

static bool open_store(struct hr_daemon *daemon, struct hr_problem *problem)
{
    bool is_abandoned = false;
    bool is_open = hr_data_folder_open_store(&daemon->data, &daemon->control, store_done, daemon, problem) &&
                   hr_region_mark_check(&daemon->control, problem) &&
                   hr_kept_regions_add(daemon->control.store, &daemon->in_force, problem) &&
                   hr_data_folder_check_secret(&daemon->data, &daemon->control, &is_abandoned, problem);
    if (is_abandoned) {
        hr_control_log(&daemon->control, HR_LOG_WARN, "secret_changed",
                       HR_LOG_FIELDS(hr_log_text("what", hr_span_of("all counters start from zero")),
                                     hr_log_text("where", hr_span_of(daemon->config->secret_file))));
    }
    return is_open;
}

/* --- the cores --- */

/* A counter costs one cache miss, and should not cost a TLB miss too. The pools are mostly empty, and huge pages would
 * make them resident. */
static void use_huge_pages(struct hr_span table)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), before = (uintptr_t)table.at % page;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): a span is const */
    (void)madvise((void *)((uintptr_t)table.at - before), table.bytes + before, MADV_HUGEPAGE);
}

static bool map_core_memory(struct hr_worker_thread *thread, size_t bytes, struct hr_problem *problem)
{
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    void *at = bytes == 0 ? MAP_FAILED : mmap(NULL, bytes, PROT_READ | PROT_WRITE, flags, -1, 0);
    if (at == MAP_FAILED) {
        hr_problem_what(problem, "cannot get %zu bytes of memory for the counters", bytes);
        hr_problem_where(problem, "memory");
        return false;
    }
    thread->core_memory = at;
    thread->core_bytes = bytes;
    return true;
}

static bool make_core(struct hr_daemon *daemon, struct hr_worker_thread *thread, struct hr_now now,
                      struct hr_problem *problem)
{
    const struct hr_slice slice = {thread->number, daemon->thread_count};
    struct hr_core_config config = hr_core_slice(&daemon->draft.core, slice);
    config.first = daemon->control.cores[0]; /* NULL for the first core itself */
    if (daemon->thread_count > 1) {
        config.guard = (struct hr_cap_guard){hr_worker_pool_lock, hr_worker_pool_unlock, daemon->control.pool};
    }
    size_t bytes = hr_core_bytes(&config),
           backup_bytes = bytes > 0 && config.first == NULL ? hr_core_backup_bytes() : 0;
    if (!map_core_memory(thread, bytes + backup_bytes, problem)) {
        return false;
    }
    struct hr_core *core = hr_core_init(&config, now, thread->core_memory, bytes);
    if (core == NULL) {
        hr_problem_what(problem, "the node's name, region or addresses cannot be used by other nodes");
        hr_problem_where(problem, "node %s", daemon->config->name);
        return false;
    }
    if (backup_bytes > 0) {
        hr_core_attach_backup(core, &config, (char *)thread->core_memory + bytes, now);
    }
    daemon->control.cores[thread->number] = core;
    use_huge_pages(hr_limiter_table_memory(hr_shard_limiter(hr_core_shard(core))));
    return true;
}

static bool make_pool(struct hr_daemon *daemon, struct hr_problem *problem)
{
    if (daemon->thread_count > 1) {
        daemon->control.pool = hr_worker_pool_new(daemon->thread_count);
        hr_problem_what(problem, "not enough memory for %u workers", daemon->thread_count);
        hr_problem_where(problem, "node.workers");
    }
    return daemon->control.pool != NULL || daemon->thread_count == 1;
}

static void note_kept_regions(struct hr_daemon *daemon)
{
    for (uint32_t i = daemon->config->region_count; i < daemon->in_force.region_count; i++) {
        hr_cap_keeper_note_kept_region(hr_core_caps(daemon->control.cores[0]),
                                       hr_span_of(daemon->in_force.regions[i].name));
    }
}

static bool make_cores(struct hr_daemon *daemon, struct hr_problem *problem)
{
    struct hr_core_draws draws;
    hr_ns wait_ns;
    hr_problem_what(problem, "cannot draw random numbers, or read the store");
    hr_problem_where(problem, "%s", daemon->data.path);
    if (getrandom(&draws, sizeof(draws), 0) != sizeof(draws) ||
        hr_generation_read(daemon->control.store, hr_clock_now(&daemon->clock).wall, &daemon->boot, &wait_ns) !=
            HR_OK ||
        !hr_core_draft_fill(&daemon->draft, &daemon->in_force, &daemon->data.secret, daemon->boot, draws, problem) ||
        !make_pool(daemon, problem)) {
        return false;
    }
    if (wait_ns > 0 && !daemon->draft.core.is_alone) {
        uv_sleep((unsigned)hr_ms_ceil(wait_ns));
    }
    struct hr_now now = hr_clock_now(&daemon->clock);
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (!make_core(daemon, &daemon->threads[i], now, problem)) {
            return false;
        }
    }
    note_kept_regions(daemon);
    return true;
}

/* --- files --- */

static void add_tls(struct hr_file_watch *watch, const struct hr_tls_config *files)
{
    hr_file_watch_add(watch, files->ca);
    hr_file_watch_add(watch, files->certificate);
    hr_file_watch_add(watch, files->key);
}

/* Call before the files are first read, so that no change is missed. */
static bool open_watches(struct hr_watches *watches, const struct hr_node_config *config,
                         struct hr_problem *ret_problem)
{
    if (!config->watch) {
        return true;
    }
    struct hr_file_watch *tokens = hr_file_watch_new(), *tls = hr_file_watch_new();
    *watches = (struct hr_watches){.limits = hr_file_watch_new(),
                                   .doors = {[HR_DOOR_PART_TOKENS] = tokens, [HR_DOOR_PART_TLS] = tls}};
    if (watches->limits == NULL || tokens == NULL || tls == NULL) {
        return hr_problem_set(ret_problem, "node.watch", "not enough memory");
    }
    hr_watch_limits(watches->limits, config->limits);
    hr_file_watch_add(tokens, config->tokens_file);
    add_tls(tls, &config->tls);
    for (enum hr_door door = 0; door < HR_DOOR_COUNT; door++) {
        add_tls(tls, &config->door_tls[door]);
    }
    return true;
}

static bool preflight(const struct hr_daemon *daemon, struct hr_problem *problem)
{
    const struct hr_node_config *config = daemon->config;
    const struct hr_limit_set *set = hr_catalog_set(daemon->control.catalog);
    const char *warning = NULL;
    struct sockaddr_storage http;
    if (config->listen.http.host[0] != '\0' && !hr_preflight_http(config, &http, problem)) {
        return false;
    }
    hr_problem_where(problem, "%s", config->limits);
    bool is_good = hr_preflight_limits(set->limits, set->limit_count, config->region_count, problem) &&
                   hr_preflight_tls(config, &warning, problem);
    hr_announce_doubt(&daemon->control, warning);
    return is_good;
}

static bool load_doors(struct hr_daemon *daemon, struct hr_problem *problem)
{
    daemon->signals.door_reload = (struct hr_door_reload){.loop = &daemon->threads[0].loop,
                                                          .control = &daemon->control,
                                                          .watches = daemon->watches.doors,
                                                          .fingerprint = hr_doors_fingerprint(&daemon->control.doors)};
    return hr_doors_load(&daemon->control.doors, problem) && hr_envoy_caps_start(&daemon->control, problem);
}

static bool make_monitors(struct hr_daemon *daemon, struct hr_problem *problem)
{
    daemon->control.dashboard = hr_dashboard_new(&daemon->control, &daemon->data.secret);
    daemon->control.unused = hr_unused_watch_new(&daemon->control);
    daemon->control.drift = hr_drift_watch_new(&daemon->control, &daemon->data.secret);
    hr_problem_what(problem, "not enough memory");
    hr_problem_where(problem, "start");
    return daemon->control.dashboard != NULL && daemon->control.unused != NULL && daemon->control.drift != NULL;
}

static bool fill_cores(struct hr_daemon *daemon, struct hr_restore *restore, struct hr_problem *problem)
{
    hr_cap_aliases_restore(&daemon->control);
    struct hr_now now = hr_clock_now(&daemon->clock);
    for (uint32_t i = 0; i < daemon->thread_count; i++) {
        if (hr_core_load(daemon->control.cores[i], hr_catalog_set(daemon->control.catalog), now) != HR_OK) {
            hr_problem_what(problem, "more limits than a node has room for");
            hr_problem_where(problem, "%s", daemon->config->limits);
            return false;
        }
    }
    return hr_restore_load(restore, problem);
}

bool hr_daemon_prepare_to_read(struct hr_daemon *daemon, struct hr_problem *ret_problem)
{
    struct hr_control *control = &daemon->control;
    struct hr_restore restore;
    enum hr_accepted_copy copy = HR_ACCEPTED_NONE;
    bool is_abandoned = false;
    hr_restore_init(&restore, control, daemon->data.path);
    if (!hr_data_folder_open_store(&daemon->data, control, NULL, NULL, ret_problem) ||
        !hr_region_mark_check(control, ret_problem) ||
        !hr_kept_regions_add(control->store, &daemon->in_force, ret_problem) ||
        !hr_data_folder_load_secret(&daemon->data, control, ret_problem) ||
        !hr_data_folder_check_secret(&daemon->data, control, &is_abandoned, ret_problem)) {
        return false;
    }
    if (is_abandoned) {
        return hr_problem_set(ret_problem, daemon->config->secret_file, "the store was written with another secret");
    }
    return hr_accepted_limits_open(control, daemon->data.path, &copy, ret_problem) &&
           hr_restore_limits(&restore, ret_problem) &&
           (copy != HR_ACCEPTED_DIFFERS || hr_accepted_limits_switch(control, daemon->data.path, true, ret_problem)) &&
           make_cores(daemon, ret_problem) && fill_cores(daemon, &restore, ret_problem);
}

bool hr_daemon_prepare(struct hr_daemon *daemon, struct hr_problem *ret_problem)
{
    const struct hr_node_config *config = daemon->config;
    struct hr_restore restore;
    bool has_secret = open_watches(&daemon->watches, config, ret_problem) &&
                      hr_data_folder_load_secret(&daemon->data, &daemon->control, ret_problem);
    hr_restore_init(&restore, &daemon->control, daemon->data.path);
    enum hr_accepted_copy copy = HR_ACCEPTED_NONE;
    if (!has_secret || !hr_accepted_limits_open(&daemon->control, daemon->data.path, &copy, ret_problem) ||
        !preflight(daemon, ret_problem) || !load_doors(daemon, ret_problem) || !open_store(daemon, ret_problem) ||
        !hr_restore_limits(&restore, ret_problem) ||
        (copy == HR_ACCEPTED_DIFFERS &&
         !hr_accepted_limits_switch(&daemon->control, daemon->data.path, !daemon->is_dev, ret_problem)) ||
        !make_cores(daemon, ret_problem)) {
        return false;
    }
    hr_accepted_limits_ask_region(&daemon->control, daemon->data.path, copy);
    if (!fill_cores(daemon, &restore, ret_problem) ||
        !hr_restore_finish(&restore, daemon->boot, &daemon->data.secret, ret_problem)) {
        return false;
    }
    /* A limit that was put may fit the new file, though it did not fit the old one. */
    if (copy == HR_ACCEPTED_DIFFERS) {
        hr_limits_retry_refused(&daemon->control, hr_clock_now(&daemon->clock));
    }
    return make_monitors(daemon, ret_problem) && hr_audit_open(&daemon->control, &daemon->data, ret_problem);
}

void hr_daemon_unprepare(struct hr_daemon *daemon)
{
    for (uint32_t i = 0; i < daemon->thread_count && daemon->threads[i].core_memory != NULL; i++) {
        (void)munmap(daemon->threads[i].core_memory, daemon->threads[i].core_bytes);
    }
    hr_worker_pool_free(daemon->control.pool);
    hr_dashboard_free(daemon->control.dashboard);
    hr_unused_watch_free(daemon->control.unused);
    hr_drift_watch_free(daemon->control.drift);
    hr_catalog_free(daemon->control.catalog);
    hr_refused_free(daemon->control.refused);
    hr_doors_free(&daemon->control.doors);
    hr_file_watch_free(daemon->watches.limits);
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
        hr_file_watch_free(daemon->watches.doors[part]);
    }
}
