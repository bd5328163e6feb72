#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/feature_level.h"
#include "base/minmax.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/admin.h"
#include "node/admin/metrics/metrics.h"
#include "node/admin/status/status.h"
#include "node/core/placement_check.h"
#include "region/global/loose/exchange.h"

#define PROBLEMS_MAX 32
#define NAMES_SHOWN_MAX 8
#define SILENT_NS (3 * HR_NS_PER_S) /* by then, gossip suspects a node that has crashed */
#define JOURNAL_STUCK_NS (30 * HR_NS_PER_S)
#define S_PER_DAY 86400
#define EXPIRY_WARNING_DAYS 14 /* as in the alert HeadroomCertificateExpiring */

#define RECOVER \
    "If they are gone for good, run on a node that has kept its store: headroom region recover REGION --lost"
#define START_OTHERS \
    "Start the other nodes of the region. If they run, read their logs, and check the network. " RECOVER
#define OR_FORGET "For one that is gone for good, run: headroom members forget NAME"
#define RELOAD "then run: systemctl reload headroomd"

struct kind {
    const char *name, *runbook;
};

/* Each kind has a row in docs/reference/cli-and-status.md, "Health", which links to the same section. */
#define KIND(name, section) static const struct kind name = {#name, "docs/operate/runbook/" section}
KIND(not_ready, "nodes.md#a-node-is-not-ready");
KIND(not_admitted, "nodes.md#a-node-is-not-admitted");
KIND(stopping, "nodes.md#restart-the-nodes");
KIND(no_majority, "disasters.md#disaster-recovery");
KIND(store_failing, "nodes.md#a-node-cannot-write-to-its-store");
KIND(member_down, "nodes.md#a-node-is-away");
KIND(member_silent, "nodes.md#a-node-is-away");
KIND(usage_incomplete, "nodes.md#a-node-is-away");
KIND(merge_waiting, "nodes.md#a-node-is-away");
KIND(journal_stuck, "nodes.md#a-node-is-away");
KIND(region_unreachable, "regions.md#a-region-is-unreachable");
KIND(link_down, "regions.md#a-link-is-down");
KIND(reports_late, "regions.md#reports-are-late");
KIND(limits_refused, "limits.md#when-a-node-refuses-the-file");
KIND(put_refused, "limits.md#change-a-limit-at-run-time");
KIND(files_refused, "secrets.md#when-a-node-refuses-tokens-or-certificates");
KIND(share_forfeited, "backup.md#get-the-shares-of-strict-quotas-back");
KIND(layout_differs, "nodes.md#nodes-ask-for-different-layouts");
KIND(limits_differ, "limits.md#change-the-limits-file");
KIND(nodes_disagree, "regions.md#nodes-disagree");
KIND(memory_short, "memory.md#get-missing-copies-back");
KIND(copies_missing, "memory.md#get-missing-copies-back");
KIND(certificate_expiring, "secrets.md#renew-a-certificate");
KIND(clock_wrong, "nodes.md#a-clock-is-off");

struct problems {
    const char *refusal; /* hr_refusals_advice */
    uint32_t count;
    struct {
        const struct kind *kind;
        const char *advice;
        char what[sizeof(struct hr_problem) + 64];
    } all[PROBLEMS_MAX];
};

__attribute__((format(printf, 4, 5))) static void add(struct problems *problems, const struct kind *kind,
                                                      const char *advice, const char *format, ...)
{
    if (problems->count == PROBLEMS_MAX) {
        return;
    }
    uint32_t i = problems->count++;
    problems->all[i].kind = kind;
    problems->all[i].advice = advice;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(problems->all[i].what, sizeof(problems->all[i].what), format, args);
    va_end(args);
}

/* For a problem with nodes that seem to be away. */
static const char *refusal_or(const struct problems *problems, const char *advice)
{
    return problems->refusal != NULL ? problems->refusal : advice;
}

static const char *advice_for(enum hr_wait_reason reason)
{
    switch (reason) {
    case HR_WAIT_SEEDS:
    case HR_WAIT_EXPECTED:
        return "Start the other nodes. If they run, check that they reach each other's listen.gossip and listen.rpc, "
               "and read their logs.";
    case HR_WAIT_REFUSED:
        return "Give this node the secret, keys, CA and cluster settings of the others, and restart it.";
    case HR_WAIT_STORE_LOST:
        return "If this lasts, start the other nodes. For each that is gone for good, run: headroom members forget "
               "NAME";
    case HR_WAIT_MEMBERS:
        return "Start those nodes. For each that is gone for good, run: headroom members forget NAME";
    case HR_WAIT_LIMITS:
        return "Give it the limits file of the other nodes, " RELOAD;
    case HR_WAIT_MAJORITY:
        return START_OTHERS;
    case HR_WAIT_NONE:
    case HR_WAIT_DISCOVERY:
    case HR_WAIT_OWNERS:
    case HR_WAIT_CATCH_UP:
        break;
    }
    return "Wait a few seconds.";
}

static void check_readiness(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    const enum hr_wait_reason reason = hr_core_wait_reason(control->cores[0]);
    if (control->is_draining) {
        add(problems, &stopping, "Send requests to another node.", "It is stopping.");
    } else if (reason != HR_WAIT_NONE) {
        add(problems, &not_ready, refusal_or(problems, advice_for(reason)), "It is not ready: %s.",
            hr_wait_reason_text(reason));
    } else if (ownership != NULL && !hr_ownership_has_majority(ownership, now)) {
        add(problems, &no_majority, refusal_or(problems, START_OTHERS),
            "It is not part of a majority of its region, so on_unavailable decides its requests.");
    } else if (ownership != NULL && !hr_is_admitted(control->cores[0])) {
        add(problems, &not_admitted,
            "If this lasts, the region cannot vote. Stop no other node, and check their status for store_failing.",
            "Its region has not admitted it, so it holds no counters and does not count towards a majority.");
    } else if (!hr_is_ready(control)) {
        add(problems, &not_ready, refusal_or(problems, advice_for(reason)), "It is not ready: it is starting.");
    }
}

uint64_t hr_store_stall_ns(const struct hr_control *control)
{
    uint64_t busy_ns = control->store == NULL ? 0 : hr_store_busy_ns(control->store);
    return busy_ns >= HR_STORE_STALL_NS ? busy_ns : 0;
}

const char *hr_store_fault_text(const struct hr_control *control, hr_ns now)
{
    if (hr_store_stall_ns(control) > 0) {
        return HR_STORE_STALL_TEXT;
    }
    int64_t lag_ns = now - hr_total_oldest_change(control, now);
    enum hr_err fault = control->store == NULL
                            ? HR_OK
                            : hr_store_watch_fault(control->watch, lag_ns, control->config->flush_interval_ns);
    return fault == HR_OK ? NULL : hr_err_text(fault);
}

static void check_store(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    const char *fault = hr_store_fault_text(control, now);
    if (fault != NULL) {
        add(problems, &store_failing, "Make room in node.data, or repair the disk, before you restart the node.",
            "It cannot write to its store, and serves from memory: %s.", fault);
    }
}

/* The first few names in alphabetical order, as `headroom members` has them. */
struct names {
    uint32_t count;
    const char *first[NAMES_SHOWN_MAX + 1];
};

static void names_add(struct names *names, const char *name)
{
    uint32_t i = hr_min(names->count, (uint32_t)NAMES_SHOWN_MAX);
    for (names->count++; i > 0 && strverscmp(name, names->first[i - 1]) < 0; i--) {
        names->first[i] = names->first[i - 1];
    }
    names->first[i] = name;
}

static void add_names(struct problems *problems, const struct kind *kind, const char *advice, const char *state,
                      const struct names *names)
{
    char text[NAMES_SHOWN_MAX * (HR_MEMBER_NAME_BYTES_MAX + 2) + 1];
    for (size_t i = 0, used = 0; i < names->count && i < NAMES_SHOWN_MAX; i++) {
        used += (size_t)snprintf(text + used, sizeof(text) - used, "%s%s", i > 0 ? ", " : "", names->first[i]);
    }
    if (names->count > 0) {
        add(problems, kind, advice, "%" PRIu32 " %s %s: %s%s.", names->count,
            names->count == 1 ? "node is" : "nodes are", state, text,
            names->count > NAMES_SHOWN_MAX ? " and more" : "");
    }
}

/* Gossip has its own port, so a member can be alive although its region cannot work with it. */
static void check_members(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    const struct hr_members *members = control->cluster != NULL ? control->cluster->members : NULL;
    const struct hr_ownership *ownership = control->is_draining ? NULL : hr_core_ownership(control->cores[0]);
    struct names dead = {0}, silent = {0}, differing = {0}, old = {0};
    bool needs_recovery = false;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (hr_placement_check_differs(control->cores[0], i, now)) {
            names_add(&differing, member->name);
        }
        if (member->state == HR_MEMBER_DEAD) {
            names_add(&dead, member->name);
            needs_recovery = needs_recovery || hr_needs_recovery(control->cores[0], member->region, now);
        } else if (member->state == HR_MEMBER_ALIVE && hr_member_is_too_old(member)) {
            names_add(&old, member->name);
        } else if (member->state == HR_MEMBER_ALIVE && i != members->self && ownership != NULL &&
                   hr_core_wait_reason(control->cores[0]) != HR_WAIT_LIMITS &&
                   !hr_placement_check_differs(control->cores[0], i, now) &&
                   strcmp(member->region, members->all[members->self].region) == 0 &&
                   !hr_ownership_is_in_contact(ownership, member->id, SILENT_NS, now)) {
            names_add(&silent, member->name);
        }
    }
    add_names(problems, &member_down,
              refusal_or(problems, needs_recovery
                                       ? "Start each, or repair the network: a region has lost its majority. " RECOVER
                                       : "Start each, or repair the network. " OR_FORGET),
              "down or cut off", &dead);
    add_names(problems, &member_silent,
              "Open listen.rpc between the nodes of the region, and check the rpc addresses in: headroom members",
              "alive, but out of reach by RPC", &silent);
    add_names(problems, &member_silent, HR_TOO_OLD_ADVICE, "refused for running release 0.1.0", &old);
    add_names(problems, &limits_differ, "Give all nodes the same limits file, " RELOAD,
              "running with other limits than this one", &differing);
}

static void check_layout(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    const struct hr_members *members = hr_core_members(control->cores[0]);
    struct names old = {0}, differing = {0};
    if (ownership != NULL && hr_ownership_counts(ownership, now).is_too_small) {
        add(problems, &layout_differs, "Raise the pools under memory in all node files, and restart the nodes in turn.",
            "The region's counters would not fit on this node, so the layout stays spread.");
        return;
    }
    for (uint32_t i = 0; ownership != NULL && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (control->config->layout != HR_LAYOUT_SPREAD && member->state != HR_MEMBER_LEFT &&
            hr_member_level(member) < HR_LEVEL_LAYOUT) {
            names_add(&old, member->name);
        } else if (hr_ownership_layout_differs(ownership, member->id, now)) {
            names_add(&differing, member->name);
        }
    }
    add_names(problems, &layout_differs, "Upgrade each. Until then the layout is spread.", "too old for cluster.layout",
              &old);
    add_names(problems, &layout_differs,
              "Give the region's nodes the same cluster.layout and enough memory for it, and restart them in turn.",
              "asking for another layout than this one", &differing);
}

/* Entries also wait for a node that is down, which is a problem of its own. */
static void check_journal(const struct hr_core *first, hr_ns now, struct problems *problems)
{
    const struct hr_core_journals journals = hr_core_journals(first, now);
    const struct hr_ownership *ownership = hr_core_ownership(first);
    const struct hr_members *members = hr_core_members(first);
    const char *advice = ownership != NULL && hr_needs_recovery(first, members->all[members->self].region, now)
                             ? START_OTHERS
                             : "Start any node that is down. " OR_FORGET;
    const uint32_t unmerged = ownership == NULL ? 0 : hr_ownership_counts(ownership, now).unmerged;
    if (unmerged > 0) {
        add(problems, &merge_waiting, advice,
            "Its strict caps of %" PRIu32
            " partitions wait for a later owner's, so it owns nothing and has no copies of those.",
            unmerged);
    }
    if (journals.left > 0) {
        add(problems, &usage_incomplete, advice, "%" PRIu32 " %s left with undelivered usage, so all usage is pending.",
            journals.left, journals.left == 1 ? "node has" : "nodes have");
    } else if (journals.stuck_ns > JOURNAL_STUCK_NS) {
        add(problems, &journal_stuck, "Check the status of the other nodes of the region.",
            "Its journal has an entry that no owner has taken for %" PRId64 " s.", journals.age_ns / HR_NS_PER_S);
    }
}

static void check_regions(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(control->cores[0]));
    uint32_t count = hr_metrics_read_regions(control, now, regions);
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_span name = regions[i].name;
        /* `regions` leaves this node's own out, and `in_contact` does not. */
        bool is_silent = loose.is_active && (loose.in_contact >> (i + (i >= loose.regions->self)) & 1) == 0;
        if (regions[i].is_expected && (regions[i].live_nodes == 0 || is_silent)) {
            add(problems, &region_unreachable,
                refusal_or(
                    problems,
                    "Start its nodes, or open listen.gossip between the regions. If it is lost for good, remove it."),
                "The region %.*s %s, so global limits are not shared with it.", (int)name.bytes, name.at,
                regions[i].live_nodes == 0 ? "has no node in reach" : "does not answer for all of its counters");
        }
    }
}

static const char *dead_direction(struct hr_dead_links links)
{
    if (links.is_inbound_down && links.is_outbound_down) {
        return "to and from";
    }
    return links.is_inbound_down ? "from" : "to";
}

static void check_links(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    const struct hr_core *first = control->cores[0];
    const uint32_t count = hr_metrics_read_regions(control, now, regions);
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_span name = regions[i].name;
        const struct hr_dead_links links = hr_detours_dead_links(hr_core_detours(first), name, now);
        if (links.is_inbound_down || links.is_outbound_down) {
            add(problems, &link_down,
                "Repair the network, or open listen.gossip between the two regions: one more failure may split them.",
                "Its link %s the region %.*s is down, so packets go through the region %s.", dead_direction(links),
                (int)name.bytes, name.at, hr_core_members(first)->all[links.relay].region);
        }
    }
}

/* Reports also wait for a region that is out of reach, which is a problem of its own. */
static void check_reports(const struct hr_core *first, struct problems *problems)
{
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(first));
    const char *advice = "Give the link between the regions more bandwidth, or less loss.";
    for (uint32_t region = 0; loose.is_active && region < loose.regions->count; region++) {
        const struct hr_loose_reports *reports = &loose.reports[region];
        const struct hr_span name = loose.regions->names[region];
        if (reports->outgoing_late_ns > 0 && (loose.in_contact >> region & 1) != 0) {
            add(problems, &reports_late, advice,
                "Its usage reports to the region %.*s are up to %" PRId64 " s late, and the urgent ones %" PRId64
                " ms.",
                (int)name.bytes, name.at, reports->outgoing_late_ns / HR_NS_PER_S,
                reports->age_ns[HR_USAGE_URGENT] / HR_NS_PER_MS);
        }
        if (reports->incoming_late_ns > 0) {
            add(problems, &reports_late, advice,
                "The usage reports from the region %.*s are up to %" PRId64
                " s late, so the usage of loose caps is marked as an estimate.",
                (int)name.bytes, name.at, reports->incoming_late_ns / HR_NS_PER_S);
        }
    }
}

static void check_agreement(const struct hr_core *first, struct problems *problems)
{
    static const char *const subjects[HR_CAP_TOPICS] = {[HR_CAP_TOPIC_STRICT] = "strict caps",
                                                        [HR_CAP_TOPIC_LOOSE] = "loose caps",
                                                        [HR_CAP_TOPIC_REGIONS] = "regions or weights"};
    if (hr_core_caps(first) != NULL && hr_cap_keeper_is_removed(hr_core_caps(first))) {
        add(problems, &nodes_disagree, "Stop its nodes, and add it under a new name.",
            "Its region was removed as lost, and has no share of any strict cap.");
        return;
    }
    for (enum hr_cap_topic topic = 0; topic < HR_CAP_TOPICS && hr_core_caps(first) != NULL; topic++) {
        const struct hr_cap_dissent dissent = hr_cap_keeper_dissent(hr_core_caps(first), topic);
        if (dissent.count > 0) {
            add(problems, &nodes_disagree,
                topic == HR_CAP_TOPIC_REGIONS ? "Give all node files the same regions, and restart those nodes in turn."
                                              : "Give all nodes the same limits file, " RELOAD,
                "%s%s other %s than this node.", hr_core_members(first)->all[dissent.member].name,
                dissent.count == 1 ? " has" : " and more nodes have", subjects[topic]);
        }
    }
}

static void check_forfeits(const struct hr_core *first, struct hr_now now, struct problems *problems)
{
    uint32_t count = hr_core_caps(first) == NULL ? 0 : hr_cap_keeper_forfeited(hr_core_caps(first), now);
    if (count > 0) {
        add(problems, &share_forfeited,
            "Start any node that is down, with its store. If that is lost, see: headroom restore --reclaim-shares",
            "The usage of strict caps in %" PRIu32
            " of its partitions is missing, so the region can only borrow there.",
            count);
    }
}

static void check_files(const struct hr_control *control, struct problems *problems)
{
    if (control->has_reload_fault) {
        add(problems, &limits_refused, "Correct the file, " RELOAD,
            "It refused the limits file, and keeps the earlier limits: %s (%s)", control->reload_fault.what,
            control->reload_fault.where);
    }
    if (control->refused != NULL) {
        add(problems, &put_refused, "Put a limit that fits, or run: headroom limits revert NAME",
            "It cannot apply the limit %s that was put: %s", control->refused->name, control->refused->problem.what);
    }
    if (control->has_door_fault) {
        add(problems, &files_refused, "For the reason, run: headroom reload",
            "It refused its tokens, certificates or envoy.config, and keeps the earlier ones.");
    }
}

static void check_memory(const struct hr_control *control, hr_ns now, struct problems *problems)
{
    const struct hr_memory_shortage shortage = hr_memory_shortage(control, now);
    const char *advice =
        control->config->layout == HR_LAYOUT_SINGLE_OWNER
            ? "Raise it in all node files, and restart the nodes in turn."
            : "Start any node that is down. If none is, change the node file and restart, or add a node.";
    if (shortage.warning[0] != '\0') {
        add(problems, &memory_short, advice, "Memory is short: %s.", shortage.warning);
    }
    if (shortage.copies_missing > 0) {
        add(problems, &copies_missing, advice,
            "The standby copies of %" PRIu64 " partitions do not fit: raise memory.counters.", shortage.copies_missing);
    }
}

/* Only the certificate that expires first is named, because one file usually serves all listeners. */
static void check_certificates(const struct hr_control *control, struct hr_wall now, struct problems *problems)
{
    struct hr_metrics_tally all[HR_DOOR_COUNT + 1];
    const struct hr_metrics_tally *first = NULL;
    uint32_t count = hr_metrics_read_certificates(&control->doors, all).count;
    for (uint32_t i = 0; i < count; i++) {
        if (first == NULL || all[i].count <= first->count) {
            first = &all[i];
        }
    }
    int64_t left_s = first == NULL ? INT64_MAX : (int64_t)first->count - now.ns / HR_NS_PER_S;
    if (first != NULL && left_s < (int64_t)EXPIRY_WARNING_DAYS * S_PER_DAY) {
        char when[32] = "has expired";
        if (left_s > 0) {
            (void)snprintf(when, sizeof(when), "expires within %d day%s", (int)(left_s / S_PER_DAY) + 1,
                           left_s < S_PER_DAY ? "" : "s");
        }
        add(problems, &certificate_expiring, "Replace it, and run: headroom reload",
            "The certificate for %.*s, or its CA, %s.", (int)first->name.bytes, first->name.at, when);
    }
}

static void check_clock(const struct hr_ownership *ownership, struct problems *problems)
{
    uint64_t off_s = ownership == NULL ? 0 : hr_clock_off_s(hr_ownership_clock_doubt(ownership));
    if (off_s > 0) {
        add(problems, &clock_wrong, "Run NTP on all machines.", "Its clock is %" PRIu64 " s off its region's.", off_s);
    }
}

static const char *direction_of(int64_t ahead_s)
{
    return ahead_s > 0 ? "ahead of" : "behind";
}

/* A region that differs from several others, and agrees with none, names itself instead of each of them. */
static void check_region_clocks(const struct hr_ownership *ownership, hr_ns now, struct problems *problems)
{
    const char *advice = "Compare the clocks of each region with true time, and repair NTP where they are wrong.";
    const struct hr_clock_report report = hr_ownership_clock_report(ownership, now);
    if (report.own.ahead_s != 0) {
        add(problems, &clock_wrong, advice,
            "The clocks of the region %s have stepped %" PRIu64
            " s %s its time. It keeps that time until other regions confirm the step.",
            report.own.region, hr_region_clock_off_s(report.own), direction_of(report.own.ahead_s));
    }

    uint32_t differing_count = 0;
    for (uint32_t i = 0; i < report.count; i++) {
        differing_count += report.others[i].ahead_s != 0;
    }
    if (differing_count > 1 && differing_count == report.count) {
        const struct hr_region_clock other = report.others[0];
        add(problems, &clock_wrong, advice,
            "The time of the region %s is %" PRIu64 " s %s the clocks of %s, and agrees with no other region.",
            report.own.region, hr_region_clock_off_s(other), direction_of(-other.ahead_s), other.region);
        return;
    }
    for (uint32_t i = 0; i < report.count; i++) {
        const struct hr_region_clock other = report.others[i];
        if (other.ahead_s != 0) {
            add(problems, &clock_wrong, advice, "The clocks of the region %s are %" PRIu64 " s %s the time of %s.",
                other.region, hr_region_clock_off_s(other), direction_of(other.ahead_s), report.own.region);
        }
    }
}

void hr_pack_problems(const struct hr_control *control, struct hr_now now, struct hr_packer *out)
{
    struct problems problems = {.refusal = hr_refusals_advice(control, now.steady)};
    check_readiness(control, now.steady, &problems);
    check_store(control, now.steady, &problems);
    check_members(control, now.steady, &problems);
    check_layout(control, now.steady, &problems);
    check_journal(control->cores[0], now.steady, &problems);
    if (hr_core_wait_reason(control->cores[0]) != HR_WAIT_REFUSED) { /* else the other regions are not to blame */
        check_regions(control, now.steady, &problems);
    }
    check_links(control, now.steady, &problems);
    check_reports(control->cores[0], &problems);
    check_files(control, &problems);
    check_agreement(control->cores[0], &problems);
    check_forfeits(control->cores[0], now, &problems);
    check_memory(control, now.steady, &problems);
    check_certificates(control, now.wall, &problems);
    check_clock(hr_core_ownership(control->cores[0]), &problems);
    if (hr_core_ownership(control->cores[0]) != NULL) {
        check_region_clocks(hr_core_ownership(control->cores[0]), now.steady, &problems);
    }
    hr_pack_array(out, problems.count);
    for (uint32_t i = 0; i < problems.count; i++) {
        struct hr_map map = hr_map_begin(out);
        hr_map_add_text(&map, "kind", problems.all[i].kind->name);
        hr_map_add_text(&map, "what", problems.all[i].what);
        hr_map_add_text(&map, "advice", problems.all[i].advice);
        hr_map_add_text(&map, "runbook", problems.all[i].kind->runbook);
    }
}
