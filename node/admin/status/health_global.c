/* The problems between regions: their links, global caps and clocks. */
#include <inttypes.h>

#include "node/admin/metrics/metrics.h"
#include "node/admin/status/problems.h"
#include "region/global/loose/exchange.h"
#include "region/global/strict/keeper/cap_refusals.h"

static void check_regions(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(control->cores[0]));
    uint32_t count = hr_metrics_read_regions(control, now, regions);
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_span name = regions[i].name;
        /* `regions` leaves this node's own out, and `in_contact` does not. */
        bool is_silent = loose.is_active && (loose.in_contact >> (i + (i >= loose.regions->self)) & 1) == 0;
        if (regions[i].is_expected && (regions[i].live_nodes == 0 || is_silent)) {
            hr_problems_add(
                problems, HR_PROBLEM_REGION_UNREACHABLE,
                hr_problems_refusal_or(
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

static void check_links(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    struct hr_metrics_region regions[HR_REGIONS_MAX];
    const struct hr_core *first = control->cores[0];
    const uint32_t count = hr_metrics_read_regions(control, now, regions);
    for (uint32_t i = 0; i < count; i++) {
        const struct hr_span name = regions[i].name;
        const struct hr_dead_links links = hr_detours_dead_links(hr_core_detours(first), name, now);
        if (links.is_inbound_down || links.is_outbound_down) {
            hr_problems_add(
                problems, HR_PROBLEM_LINK_DOWN,
                "Repair the network, or open listen.gossip between the two regions: one more failure may split them.",
                "Its link %s the region %.*s is %s, so packets go through the region %s.", dead_direction(links),
                (int)name.bytes, name.at, links.is_slow ? "too slow" : "down",
                hr_core_members(first)->all[links.relay].region);
        }
    }
}

/* Reports also wait for a region that is out of reach, which is a problem of its own. */
static void check_reports(const struct hr_core *first, struct hr_problems *problems)
{
    const struct hr_loose_status loose = hr_loose_status(hr_core_loose(first));
    const char *advice = "Give the link between the regions more bandwidth, or less loss.";
    for (uint32_t region = 0; loose.is_active && region < loose.regions->count; region++) {
        const struct hr_loose_reports *reports = &loose.reports[region];
        const struct hr_span name = loose.regions->names[region];
        if (reports->outgoing_late_ns > 0 && (loose.in_contact >> region & 1) != 0) {
            hr_problems_add(problems, HR_PROBLEM_REPORTS_LATE, advice,
                            "Its usage reports to the region %.*s are up to %" PRId64
                            " s late, and the urgent ones %" PRId64 " ms.",
                            (int)name.bytes, name.at, reports->outgoing_late_ns / HR_NS_PER_S,
                            reports->age_ns[HR_USAGE_URGENT] / HR_NS_PER_MS);
        }
        if (reports->incoming_late_ns > 0) {
            hr_problems_add(problems, HR_PROBLEM_REPORTS_LATE, advice,
                            "The usage reports from the region %.*s are up to %" PRId64
                            " s late, so the usage of loose caps is marked as an estimate.",
                            (int)name.bytes, name.at, reports->incoming_late_ns / HR_NS_PER_S);
        }
    }
}

static void check_agreement(const struct hr_core *first, struct hr_problems *problems)
{
    static const char *const subjects[HR_CAP_TOPICS] = {[HR_CAP_TOPIC_STRICT] = "strict caps",
                                                        [HR_CAP_TOPIC_LOOSE] = "loose caps",
                                                        [HR_CAP_TOPIC_REGIONS] = "regions or weights"};
    if (hr_core_caps(first) != NULL && hr_cap_keeper_is_removed(hr_core_caps(first))) {
        hr_problems_add(problems, HR_PROBLEM_NODES_DISAGREE, "Stop its nodes, and add it under a new name.",
                        "Its region was removed as lost, and has no share of any strict cap.");
        return;
    }
    for (enum hr_cap_topic topic = 0; topic < HR_CAP_TOPICS && hr_core_caps(first) != NULL; topic++) {
        const struct hr_cap_dissent dissent = hr_cap_keeper_dissent(hr_core_caps(first), topic);
        if (dissent.count > 0) {
            hr_problems_add(problems, HR_PROBLEM_NODES_DISAGREE,
                            topic == HR_CAP_TOPIC_REGIONS
                                ? "Give all node files the same regions, and restart those nodes in turn."
                                : "Give all nodes the same limits file, " HR_ADVICE_RELOAD,
                            "%s%s other %s than this node.", hr_core_members(first)->all[dissent.member].name,
                            dissent.count == 1 ? " has" : " and more nodes have", subjects[topic]);
        }
    }
}

static void check_refusals(const struct hr_core *first, struct hr_problems *problems)
{
    if (hr_core_caps(first) == NULL) {
        return;
    }
    const struct hr_cap_refusals refusals = hr_cap_keeper_refusals(hr_core_caps(first));
    const struct hr_span name = refusals.kept_region;
    if (refusals.has_share) {
        hr_problems_add(
            problems, HR_PROBLEM_REGIONS_REFUSED,
            "Run that region's nodes with its weight set to 0, until status --all shows adopted. If it is lost for "
            "good, run: headroom region remove REGION --lost",
            "It keeps the region %.*s, which its node file lacks, because that still has a share of the strict caps.",
            (int)name.bytes, name.at);
    } else if (name.bytes > 0) {
        hr_problems_add(problems, HR_PROBLEM_REGIONS_REFUSED,
                        "When status --all shows adopted, stop that region's nodes, and restart the others in turn.",
                        "It keeps the region %.*s, which has no share any more, until its next start.", (int)name.bytes,
                        name.at);
    }
    if (refusals.holds_weights) {
        hr_problems_add(
            problems, HR_PROBLEM_REGIONS_REFUSED, "Put it back into the limits file until status --all shows adopted.",
            "The old weights stay in force, because a strict quota or window with counts is missing from the limits.");
    }
}

static void check_forfeits(const struct hr_core *first, struct hr_now now, struct hr_problems *problems)
{
    uint32_t count = hr_core_caps(first) == NULL ? 0 : hr_cap_keeper_forfeited(hr_core_caps(first), now);
    if (count > 0) {
        hr_problems_add(
            problems, HR_PROBLEM_SHARE_FORFEITED,
            "Start any node that is down, with its store. If that is lost, see: headroom restore --reclaim-shares",
            "The usage of strict caps in %" PRIu32
            " of its partitions is missing, so the region can only borrow there.",
            count);
    }
}

static const char *direction_of(int64_t ahead_s)
{
    return ahead_s > 0 ? "ahead of" : "behind";
}

/* A region that differs from several others, and agrees with none, names itself instead of each of them. */
static void check_region_clocks(const struct hr_ownership *ownership, hr_ns now, struct hr_problems *problems)
{
    const char *advice = "Compare the clocks of each region with true time, and repair NTP where they are wrong.";
    const struct hr_clock_report report = hr_ownership_clock_report(ownership, now);
    if (report.own.ahead_s != 0) {
        hr_problems_add(problems, HR_PROBLEM_CLOCK_WRONG, advice,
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
        hr_problems_add(problems, HR_PROBLEM_CLOCK_WRONG, advice,
                        "The time of the region %s is %" PRIu64
                        " s %s the clocks of %s, and agrees with no other region.",
                        report.own.region, hr_region_clock_off_s(other), direction_of(-other.ahead_s), other.region);
        return;
    }
    for (uint32_t i = 0; i < report.count; i++) {
        const struct hr_region_clock other = report.others[i];
        if (other.ahead_s != 0) {
            hr_problems_add(problems, HR_PROBLEM_CLOCK_WRONG, advice,
                            "The clocks of the region %s are %" PRIu64 " s %s the time of %s.", other.region,
                            hr_region_clock_off_s(other), direction_of(other.ahead_s), report.own.region);
        }
    }
}

void hr_check_global(const struct hr_control *control, struct hr_now now, struct hr_problems *problems)
{
    const struct hr_core *first = control->cores[0];
    if (hr_core_wait_reason(first) != HR_WAIT_REFUSED) { /* else the other regions are not to blame */
        check_regions(control, now.steady, problems);
    }
    check_links(control, now.steady, problems);
    check_reports(first, problems);
    check_agreement(first, problems);
    check_refusals(first, problems);
    check_forfeits(first, now, problems);
    if (hr_core_ownership(first) != NULL) {
        check_region_clocks(hr_core_ownership(first), now.steady, problems);
    }
}
