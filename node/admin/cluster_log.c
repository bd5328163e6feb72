#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"

static enum hr_log_level level_of(enum hr_swim_event_kind kind)
{
    switch (kind) {
    case HR_SWIM_JOINED:
    case HR_SWIM_RECOVERED:
    case HR_SWIM_LEFT:
        return HR_LOG_INFO;
    case HR_SWIM_SUSPECTED:
    case HR_SWIM_REFUTED:
        return HR_LOG_DEBUG;
    case HR_SWIM_DIED:
        return HR_LOG_WARN;
    case HR_SWIM_NAME_CONFLICT:
    case HR_SWIM_USURPED:
    case HR_SWIM_OUTLIVED:
    case HR_SWIM_TABLE_FULL:
        break;
    }
    return HR_LOG_ERROR;
}

static void say_event(const struct hr_log *log, const struct hr_core *core, const struct hr_swim_event *event,
                      struct hr_now now)
{
    const struct hr_members *members = hr_core_members(core);
    struct hr_span name = HR_SPAN("-"), region = HR_SPAN("-");
    if (event->member < members->count) {
        name = hr_span_of(members->all[event->member].name);
        region = hr_span_of(members->all[event->member].region);
    }
    hr_log_write(log,
                 &(struct hr_log_event){now.wall, level_of(event->kind), "member",
                                        HR_LOG_FIELDS(hr_log_text("what", hr_span_of(hr_swim_event_text(event->kind))),
                                                      hr_log_text("name", name), hr_log_text("region", region))});
}

static void say_usurped(const struct hr_log *log, const struct hr_swim *swim, struct hr_now now)
{
    hr_log_write(log, &(struct hr_log_event){
                          now.wall, HR_LOG_ERROR, "name_taken",
                          HR_LOG_FIELDS(hr_log_text("by", hr_span_of(hr_swim_usurper(swim))),
                                        hr_log_text("what", HR_SPAN("another node took this node's region and name, "
                                                                    "so this one stops: give each a node.name of "
                                                                    "its own")))});
}

/* What happens in every healthy cluster: a packet that was late, doubled, or in flight while a node started anew. */
static bool is_ordinary(enum hr_refusal refusal)
{
    return refusal == HR_REFUSED_NOT || refusal == HR_REFUSED_OWN || refusal == HR_REFUSED_REPLAYED ||
           refusal == HR_REFUSED_FOR_OTHER_BOOT || refusal == HR_REFUSED_OLD_BOOT;
}

static void say_refusals(struct hr_cluster_log *said, const struct hr_core *core, const struct hr_log *log,
                         struct hr_now now)
{
    for (enum hr_refusal i = 0; i < HR_REFUSALS; i++) {
        uint64_t refused = hr_core_refused(core, i);
        if (is_ordinary(i) || refused == said->said[i] || now.steady < said->quiet_until[i]) {
            continue;
        }
        hr_log_write(log, &(struct hr_log_event){now.wall, HR_LOG_WARN, "packet_refused",
                                                 HR_LOG_FIELDS(hr_log_text("why", hr_span_of(hr_refusal_text(i))),
                                                               hr_log_uint("count", refused - said->said[i]))});
        said->said[i] = refused;
        said->quiet_until[i] = now.steady + HR_CLUSTER_LOG_NS;
    }
}

static void say_stranger(struct hr_cluster_log *said, const struct hr_swim *swim, const struct hr_log *log,
                         struct hr_now now)
{
    const struct hr_swim_stranger *stranger = hr_swim_stranger(swim);
    if (stranger->count == said->strangers || now.steady < said->strangers_quiet_until) {
        return;
    }
    hr_log_write(log, &(struct hr_log_event){
                          now.wall, HR_LOG_WARN, "member_refused",
                          HR_LOG_FIELDS(hr_log_text("why", HR_SPAN("its region is not among this node's regions")),
                                        hr_log_text("name", hr_span_of(stranger->name)),
                                        hr_log_text("region", hr_span_of(stranger->region)),
                                        hr_log_uint("count", stranger->count - said->strangers))});
    said->strangers = stranger->count;
    said->strangers_quiet_until = now.steady + HR_CLUSTER_LOG_NS;
}

static void say_unanswered(struct hr_cluster_log *said, const struct hr_swim *swim, const struct hr_log *log,
                           struct hr_now now)
{
    if (said->unanswered_quiet_until == 0 || !hr_swim_is_unanswered(swim)) {
        said->unanswered_quiet_until = now.steady + HR_CLUSTER_UNANSWERED_NS;
    }
    if (now.steady < said->unanswered_quiet_until) {
        return;
    }
    hr_log_write(
        log,
        &(struct hr_log_event){
            now.wall, HR_LOG_WARN, "unanswered",
            HR_LOG_FIELDS(hr_log_text("what", HR_SPAN("no node of cluster.join has answered. A node that rejects this "
                                                      "one logs why. Otherwise it is unreachable, "
                                                      "only one side has cluster.tls, or a certificate is "
                                                      "invalid: it is from another CA or expired, or a clock is "
                                                      "wrong")))});
    said->unanswered_quiet_until = now.steady + HR_CLUSTER_LOG_NS;
}

static void say_clock(struct hr_cluster_log *said, const struct hr_ownership *ownership, const struct hr_log *log,
                      struct hr_now now)
{
    struct hr_clock_doubt doubt = hr_ownership_clock_doubt(ownership);
    if (doubt.off_ns == 0 || now.steady < said->clock_quiet_until) {
        return;
    }
    hr_log_write(
        log,
        &(struct hr_log_event){
            now.wall, HR_LOG_ERROR, "clock_wrong",
            HR_LOG_FIELDS(
                hr_log_uint(doubt.off_ns > 0 ? "ahead_s" : "behind_s", hr_clock_off_s(doubt)),
                hr_log_text("what", doubt.is_overruled
                                        ? HR_SPAN("this machine's clock differs from its region's, which "
                                                  "calendar quotas follow: correct it")
                                        : HR_SPAN("the clocks of this region differ, and no majority agrees: correct "
                                                  "them, or calendar quotas may enter wrong periods")))});
    said->clock_quiet_until = now.steady + HR_CLUSTER_LOG_NS;
}

static void say_region_clock(struct hr_cluster_log *said, struct hr_region_clock clock, const struct hr_log *log,
                             struct hr_now now)
{
    if (clock.ahead_s == 0) {
        return;
    }
    hr_log_write(
        log, &(struct hr_log_event){
                 now.wall, HR_LOG_ERROR, "clock_wrong",
                 HR_LOG_FIELDS(hr_log_text("clock_region", hr_span_of(clock.region)),
                               hr_log_uint(clock.ahead_s > 0 ? "ahead_s" : "behind_s", hr_region_clock_off_s(clock)),
                               hr_log_text("what", HR_SPAN("the clocks of that region differ from the time of this "
                                                           "node's region: correct those that are wrong")))});
    said->region_clocks_quiet_until = now.steady + HR_CLUSTER_LOG_NS;
}

static void say_region_clocks(struct hr_cluster_log *said, const struct hr_ownership *ownership,
                              const struct hr_log *log, struct hr_now now)
{
    if (now.steady < said->region_clocks_quiet_until) {
        return;
    }
    const struct hr_clock_report report = hr_ownership_clock_report(ownership, now.steady);
    say_region_clock(said, report.own, log, now);
    for (uint32_t i = 0; i < report.count; i++) {
        say_region_clock(said, report.others[i], log, now);
    }
}

static void say_too_old(struct hr_cluster_log *said, const struct hr_members *members, const struct hr_log *log,
                        struct hr_now now)
{
    for (uint32_t i = 0; i < members->count && now.steady >= said->too_old_quiet_until; i++) {
        const struct hr_member *member = &members->all[i];
        if (member->state == HR_MEMBER_ALIVE && hr_member_is_too_old(member)) {
            hr_log_write(log,
                         &(struct hr_log_event){
                             now.wall, HR_LOG_ERROR, "member_refused",
                             HR_LOG_FIELDS(hr_log_text("why", HR_SPAN("it runs release 0.1.0. " HR_TOO_OLD_ADVICE)),
                                           hr_log_text("name", hr_span_of(member->name)),
                                           hr_log_text("region", hr_span_of(member->region)))});
            said->too_old_quiet_until = now.steady + HR_CLUSTER_LOG_NS;
        }
    }
}

/* A reload of all nodes takes a moment, so a short disagreement is not logged. */
static void say_dissent(struct hr_cluster_log *said, const struct hr_core *core, const struct hr_log *log,
                        struct hr_now now)
{
    static const char *const effects[HR_CAP_TOPICS] = {
        [HR_CAP_TOPIC_STRICT] = "this member has other strict caps: none can be raised until all nodes have the same",
        [HR_CAP_TOPIC_LOOSE] = "this member has other loose caps: each region enforces its own numbers",
        [HR_CAP_TOPIC_REGIONS] = "this member has other regions or weights: they change when all nodes have the same",
    };
    for (enum hr_cap_topic topic = 0; topic < HR_CAP_TOPICS && hr_core_caps(core) != NULL; topic++) {
        const struct hr_cap_dissent dissent = hr_cap_keeper_dissent(hr_core_caps(core), topic);
        const struct hr_span about = hr_span_of(hr_cap_topic_name(topic));
        const struct hr_member *member = &hr_core_members(core)->all[dissent.member];
        hr_ns *quiet_until = &said->dissent_quiet_until[topic];
        if (dissent.count == 0 && *quiet_until != 0) {
            hr_log_write(log, &(struct hr_log_event){now.wall, HR_LOG_INFO, "nodes_agree",
                                                     HR_LOG_FIELDS(hr_log_text("about", about))});
            *quiet_until = 0;
        } else if (dissent.count > 0 && now.steady >= hr_max(*quiet_until, dissent.since + HR_CLUSTER_DISSENT_NS)) {
            hr_log_write(log, &(struct hr_log_event){now.wall, HR_LOG_WARN, "nodes_disagree",
                                                     HR_LOG_FIELDS(hr_log_text("about", about),
                                                                   hr_log_uint("nodes", dissent.count),
                                                                   hr_log_text("member", hr_span_of(member->name)),
                                                                   hr_log_text("region", hr_span_of(member->region)),
                                                                   hr_log_text("what", hr_span_of(effects[topic])))});
            *quiet_until = now.steady + HR_CLUSTER_LOG_NS;
        }
    }
}

static void say_forfeits(struct hr_cluster_log *said, const struct hr_core *core, const struct hr_log *log,
                         struct hr_now now)
{
    uint32_t count = hr_core_caps(core) == NULL ? 0 : hr_cap_keeper_forfeited(hr_core_caps(core), now);
    if (count > 0 && said->forfeited == 0) {
        const struct hr_span what =
            HR_SPAN("the usage of strict caps in these partitions is missing: the region can only "
                    "borrow there, until their last owner returns with its store or the period ends");
        hr_log_write(
            log, &(struct hr_log_event){now.wall, HR_LOG_ERROR, "share_forfeited",
                                        HR_LOG_FIELDS(hr_log_uint("partitions", count), hr_log_text("what", what))});
    } else if (count == 0 && said->forfeited > 0) {
        hr_log_write(log, &(struct hr_log_event){now.wall, HR_LOG_INFO, "forfeit_ended",
                                                 HR_LOG_FIELDS(hr_log_uint("partitions", said->forfeited))});
    }
    said->forfeited = count == 0 ? 0 : hr_max(count, said->forfeited);
}

static void say_outdated_store(struct hr_cluster_log *said, const struct hr_core *core, const struct hr_log *log,
                               struct hr_now now)
{
    if (!said->has_outdated_store && hr_core_has_outdated_store(core)) {
        const struct hr_span what = HR_SPAN("this node has run since its store was last written: counts may have gone "
                                            "back, so the region's usage is marked as an estimate");
        hr_log_write(log, &(struct hr_log_event){now.wall, HR_LOG_ERROR, "store_outdated",
                                                 HR_LOG_FIELDS(hr_log_text("what", what))});
        said->has_outdated_store = true;
    }
}

enum hr_cluster_verdict hr_cluster_log_turn(struct hr_cluster_log *said, struct hr_core *core, const struct hr_log *log,
                                            struct hr_now now, uint64_t *ret_boot)
{
    struct hr_swim *swim = hr_core_swim(core);
    enum hr_cluster_verdict verdict = HR_CLUSTER_FINE;
    struct hr_swim_event event;
    while (swim != NULL && hr_swim_next_event(swim, &event)) {
        if (event.kind == HR_SWIM_USURPED) {
            say_usurped(log, swim, now);
            verdict = HR_CLUSTER_USURPED;
            continue;
        }
        say_event(log, core, &event, now);
        if (event.kind == HR_SWIM_OUTLIVED) {
            verdict = HR_CLUSTER_OUTLIVED;
            *ret_boot = event.boot;
        }
    }
    if (swim != NULL && now.steady >= said->look_at) {
        said->look_at = now.steady + HR_CLUSTER_LOOK_NS;
        say_refusals(said, core, log, now);
        say_stranger(said, swim, log, now);
        say_unanswered(said, swim, log, now);
        say_clock(said, hr_core_ownership(core), log, now);
        say_region_clocks(said, hr_core_ownership(core), log, now);
        say_too_old(said, hr_core_members(core), log, now);
        say_dissent(said, core, log, now);
        say_forfeits(said, core, log, now);
        say_outdated_store(said, core, log, now);
    }
    return verdict;
}
