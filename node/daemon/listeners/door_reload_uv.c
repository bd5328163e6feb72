#include "node/daemon/listeners/door_reload_uv.h"

#include "gossip/transport/credentials_mbedtls.h"
#include "node/admin/limits/limits.h"
#include "node/daemon/daemon.h"
#include "node/door/envoy/usage.h"

#define WARNING_EVERY_NS (60 * HR_NS_PER_S)
#define PART_BIT(part) (1U << (part))
#define ALL_PARTS (PART_BIT(HR_DOOR_PARTS) - 1)

/* Gossip has another TLS library than the doors, and both must accept the files. Runs on libuv's thread pool. */
static bool load_gossip_tls(struct hr_door_reload *reload)
{
    const struct hr_tls_config *tls = &reload->fresh.config->tls;
    const struct hr_gossip_config files = {.ca = tls->ca, .certificate = tls->certificate, .key = tls->key};
    struct hr_gossip_problem why;
    return tls->ca[0] == '\0' || hr_gossip_tls_load(&files, &reload->gossip_tls, &why) ||
           hr_problem_set(&reload->problems[HR_DOOR_PART_TLS], "cluster.tls", why.what);
}

/* Runs on libuv's thread pool. */
static void read_part(struct hr_door_reload *reload, enum hr_door_part part)
{
    struct hr_file_watch *watch = reload->watches == NULL ? NULL : reload->watches[part];
    bool is_asked = (reload->wanted & PART_BIT(part)) != 0;
    reload->wanted &= ~PART_BIT(part);
    if (hr_doors_section(&reload->fresh, part) == NULL ||
        !(is_asked || (watch != NULL && hr_file_watch_poll(watch, reload->polled_at)))) {
        return;
    }
    if (is_asked && watch != NULL) {
        hr_file_watch_accept(watch);
    }
    bool is_loaded = hr_doors_load_part(&reload->fresh, part, &reload->problems[part]) &&
                     (part != HR_DOOR_PART_TLS || load_gossip_tls(reload));
    if (is_asked || !hr_file_watch_has_changed(watch)) {
        reload->wanted |= PART_BIT(part);
        reload->loaded |= is_loaded ? PART_BIT(part) : 0;
    }
}

/* Runs on libuv's thread pool. */
static void read_files(uv_work_t *work)
{
    struct hr_door_reload *reload = work->data;
    uint64_t fingerprint = hr_doors_fingerprint(&reload->fresh);
    if (fingerprint != reload->fingerprint) {
        reload->fingerprint = fingerprint;
        reload->wanted |= PART_BIT(HR_DOOR_PART_CODECS);
    }
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
        read_part(reload, part);
    }
}

static bool install_gossip_tls(struct hr_door_reload *reload)
{
    return reload->gossip_tls.server == NULL ||
           hr_worker_swap_gossip_tls(reload->control->workers[0], &reload->gossip_tls) ||
           hr_problem_set(&reload->problems[HR_DOOR_PART_TLS], "cluster.tls", HR_UNSIGNED_TEXT);
}

/* All workers must be paused. */
static void install(struct hr_door_reload *reload)
{
    struct hr_control *control = reload->control;
    if ((reload->loaded & PART_BIT(HR_DOOR_PART_CODECS)) != 0 &&
        !hr_envoy_caps_reload(control, &reload->fresh, &reload->problems[HR_DOOR_PART_CODECS])) {
        reload->loaded &= ~PART_BIT(HR_DOOR_PART_CODECS);
    }
    if ((reload->loaded & PART_BIT(HR_DOOR_PART_TLS)) != 0 && !install_gossip_tls(reload)) {
        reload->loaded &= ~PART_BIT(HR_DOOR_PART_TLS);
    }
    for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
        if ((reload->loaded & PART_BIT(part)) != 0) {
            hr_doors_swap_part(&control->doors, &reload->fresh, part);
        } else if ((reload->wanted & PART_BIT(part)) != 0) {
            reload->faults[part] = reload->problems[part];
        }
    }
    for (uint32_t i = 0; i < control->worker_count && (reload->loaded & PART_BIT(HR_DOOR_PART_TOKENS)) != 0; i++) {
        hr_worker_review_roles(control->workers[i]);
    }
    reload->failing = (reload->failing | reload->wanted) & ~reload->loaded;
    control->has_door_fault = reload->failing != 0;
}

static void log_part(const struct hr_door_reload *reload, enum hr_door_part part)
{
    const struct hr_log_field section = hr_log_text("section", hr_span_of(hr_doors_section(&reload->fresh, part)));
    const struct hr_problem *problem = &reload->problems[part];
    hr_audit_note_reload(reload->control->audit, hr_doors_section(&reload->fresh, part),
                         (reload->loaded & PART_BIT(part)) != 0);
    if ((reload->loaded & PART_BIT(part)) != 0) {
        hr_control_log(reload->control, HR_LOG_INFO, "files_reloaded", HR_LOG_FIELDS(section));
        return;
    }
    hr_control_log(reload->control, HR_LOG_ERROR, "files_refused",
                   HR_LOG_FIELDS(section, hr_log_text("what", hr_span_of(problem->what)),
                                 hr_log_text("where", hr_span_of(problem->where))));
}

static void on_read(uv_work_t *work, int status)
{
    struct hr_door_reload *reload = work->data;
    struct hr_control *control = reload->control;
    (void)status; /* it is never canceled */
    if (reload->wanted != 0 && !control->is_draining) {
        hr_control_pause_all(control, 0);
        install(reload);
        hr_control_resume_all(control, 0);
        for (enum hr_door_part part = 0; part < HR_DOOR_PARTS; part++) {
            if ((reload->wanted & PART_BIT(part)) != 0) {
                log_part(reload, part);
            }
        }
    }
    hr_doors_free(&reload->fresh);
    hr_gossip_tls_free(&reload->gossip_tls);
    reload->is_reading = false;
    if (reload->is_asked) {
        hr_door_reload_ask(reload);
    }
}

static void start(struct hr_door_reload *reload, unsigned wanted)
{
    reload->is_reading = true;
    reload->wanted = wanted;
    reload->loaded = 0;
    reload->work.data = reload;
    hr_doors_init(&reload->fresh, reload->control->config);
    (void)uv_queue_work(reload->loop, &reload->work, read_files, on_read); /* fails only without a callback */
}

void hr_door_reload_ask(struct hr_door_reload *reload)
{
    reload->is_asked = reload->is_reading;
    if (!reload->is_reading) {
        start(reload, ALL_PARTS);
    }
}

static void warn_of_unknown_domain(struct hr_door_reload *reload, hr_ns now)
{
    const struct hr_envoy_tree *tree = reload->control->doors.shared[HR_DOOR_GRPC];
    char domain[HR_ENVOY_LABEL_BYTES_MAX];
    if (tree != NULL && now >= reload->warn_after && hr_envoy_usage_take_unknown(tree->usage, domain)) {
        reload->warn_after = now + WARNING_EVERY_NS;
        hr_control_log(
            reload->control, HR_LOG_WARN, "envoy_unknown_domain",
            HR_LOG_FIELDS(
                hr_log_text("domain", hr_span_of(domain)),
                hr_log_text(
                    "what",
                    HR_SPAN(
                        "it is in neither envoy.config nor envoy.native_domains, so nothing limits its requests"))));
    }
}

void hr_door_reload_turn(struct hr_door_reload *reload, hr_ns now)
{
    if (now - reload->polled_at < HR_NS_PER_S || reload->is_reading) {
        return;
    }
    const struct hr_control *control = reload->control;
    reload->polled_at = now;
    warn_of_unknown_domain(reload, now);
    if (!control->is_draining &&
        (control->config->watch || hr_doors_section(&control->doors, HR_DOOR_PART_CODECS) != NULL)) {
        start(reload, 0);
    }
}
