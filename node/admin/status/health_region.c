/* The problems of the members, and of this node's region. */
#include <inttypes.h>
#include <string.h>

#include "base/feature_level.h"
#include "gossip/message/protocol_level.h"
#include "node/admin/status/problems.h"
#include "node/core/placement_check.h"

#define SILENT_NS (3 * HR_NS_PER_S) /* by then, gossip suspects a node that has crashed */
#define JOURNAL_STUCK_NS (30 * HR_NS_PER_S)

#define OR_FORGET "For one that is gone for good, run: headroom members forget NAME"

/* Gossip has its own port, so a member can be alive although its region cannot work with it. */
static void check_members(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    const struct hr_members *members = control->cluster != NULL ? control->cluster->members : NULL;
    const struct hr_ownership *ownership = control->is_draining ? NULL : hr_core_ownership(control->cores[0]);
    struct hr_problem_names dead = {0}, silent = {0}, differing = {0}, old = {0};
    bool needs_recovery = false;
    for (uint32_t i = 0; members != NULL && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (hr_placement_check_differs(control->cores[0], i, now)) {
            hr_problem_names_add(&differing, member->name);
        }
        if (member->state == HR_MEMBER_DEAD) {
            hr_problem_names_add(&dead, member->name);
            needs_recovery = needs_recovery || hr_needs_recovery(control->cores[0], member->region, now);
        } else if (member->state == HR_MEMBER_ALIVE && hr_member_is_too_old(member)) {
            hr_problem_names_add(&old, member->name);
        } else if (member->state == HR_MEMBER_ALIVE && i != members->self && ownership != NULL &&
                   hr_core_wait_reason(control->cores[0]) != HR_WAIT_LIMITS &&
                   !hr_placement_check_differs(control->cores[0], i, now) &&
                   strcmp(member->region, members->all[members->self].region) == 0 &&
                   !hr_ownership_is_in_contact(ownership, member->id, SILENT_NS, now)) {
            hr_problem_names_add(&silent, member->name);
        }
    }
    hr_problems_add_nodes(
        problems, HR_PROBLEM_MEMBER_DOWN,
        hr_problems_refusal_or(
            problems, needs_recovery
                          ? "Start each, or repair the network: a region has lost its majority. " HR_ADVICE_RECOVER
                          : "Start each, or repair the network. " OR_FORGET),
        "down or cut off", &dead);
    hr_problems_add_nodes(
        problems, HR_PROBLEM_MEMBER_SILENT,
        "Open listen.rpc between the nodes of the region, and check the rpc addresses in: headroom members",
        "alive, but out of reach by RPC", &silent);
    hr_problems_add_nodes(problems, HR_PROBLEM_MEMBER_SILENT, HR_TOO_OLD_ADVICE, "refused for running release 0.1.0",
                          &old);
    hr_problems_add_nodes(problems, HR_PROBLEM_LIMITS_DIFFER, "Give all nodes the same limits file, " HR_ADVICE_RELOAD,
                          "running with other limits than this one", &differing);
}

static uint32_t count_in_region(const struct hr_members *members, enum hr_member_state state)
{
    uint32_t count = 0;
    for (const struct hr_member *member = members->all; member < members->all + members->count; member++) {
        count += member->state == state && strcmp(member->region, members->all[members->self].region) == 0;
    }
    return count;
}

/* Without bootstrap_expect, only nodes that have left show that the region is meant to have more than one. A node that
 * is down is a problem of its own. */
static void check_standby(const struct hr_control *control, struct hr_problems *problems)
{
    const struct hr_core *first = control->cores[0];
    const struct hr_ownership *ownership = control->is_draining ? NULL : hr_core_ownership(first);
    if (ownership == NULL || !hr_is_admitted(first) || hr_ownership_map(ownership)->count > 1) {
        return;
    }
    const uint64_t expected = control->config->bootstrap_expect;
    const bool expects_more =
        expected == 0 ? count_in_region(hr_core_members(first), HR_MEMBER_LEFT) > 0 : expected > 1;
    if (expects_more && count_in_region(hr_core_members(first), HR_MEMBER_DEAD) == 0) {
        hr_problems_add(problems, HR_PROBLEM_NO_STANDBY,
                        "Start the other nodes, or add some. If one node is meant, set cluster.bootstrap_expect to 1.",
                        "It is the only node left in its region, so no standby has a copy of its counters.");
    }
}

static void check_layout(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    const struct hr_members *members = hr_core_members(control->cores[0]);
    struct hr_problem_names old = {0}, differing = {0};
    if (ownership != NULL && hr_ownership_counts(ownership, now).is_too_small) {
        hr_problems_add(problems, HR_PROBLEM_LAYOUT_DIFFERS,
                        "Raise the pools under memory in all node files, and restart the nodes in turn.",
                        "The region's counters would not fit on this node, so the layout stays spread.");
        return;
    }
    for (uint32_t i = 0; ownership != NULL && i < members->count; i++) {
        const struct hr_member *member = &members->all[i];
        if (control->config->layout != HR_LAYOUT_SPREAD && member->state != HR_MEMBER_LEFT &&
            hr_member_level(member) < HR_LEVEL_LAYOUT) {
            hr_problem_names_add(&old, member->name);
        } else if (hr_ownership_layout_differs(ownership, member->id, now)) {
            hr_problem_names_add(&differing, member->name);
        }
    }
    hr_problems_add_nodes(problems, HR_PROBLEM_LAYOUT_DIFFERS, "Upgrade each. Until then the layout is spread.",
                          "too old for cluster.layout", &old);
    hr_problems_add_nodes(
        problems, HR_PROBLEM_LAYOUT_DIFFERS,
        "Give the region's nodes the same cluster.layout and enough memory for it, and restart them in turn.",
        "asking for another layout than this one", &differing);
}

/* Entries also wait for a node that is down, which is a problem of its own. */
static void check_journal(const struct hr_core *first, hr_ns now, struct hr_problems *problems)
{
    const struct hr_core_journals journals = hr_core_journals(first, now);
    const struct hr_ownership *ownership = hr_core_ownership(first);
    const struct hr_members *members = hr_core_members(first);
    const char *advice = ownership != NULL && hr_needs_recovery(first, members->all[members->self].region, now)
                             ? HR_ADVICE_START_OTHERS
                             : "Start any node that is down. " OR_FORGET;
    const uint32_t unmerged = ownership == NULL ? 0 : hr_ownership_counts(ownership, now).unmerged;
    if (unmerged > 0) {
        hr_problems_add(problems, HR_PROBLEM_MERGE_WAITING, advice,
                        "Its strict caps of %" PRIu32
                        " partitions wait for a later owner's, so it owns nothing and has no copies of those.",
                        unmerged);
    }
    if (journals.left > 0) {
        hr_problems_add(problems, HR_PROBLEM_USAGE_INCOMPLETE, advice,
                        "%" PRIu32 " %s left with undelivered usage, so all usage is pending.", journals.left,
                        journals.left == 1 ? "node has" : "nodes have");
    } else if (journals.stuck_ns > JOURNAL_STUCK_NS) {
        hr_problems_add(problems, HR_PROBLEM_JOURNAL_STUCK, "Check the status of the other nodes of the region.",
                        "Its journal has an entry that no owner has taken for %" PRId64 " s.",
                        journals.age_ns / HR_NS_PER_S);
    }
}

static void check_custody(const struct hr_core *first, hr_ns now, struct hr_problems *problems)
{
    const struct hr_ownership *ownership = hr_core_ownership(first);
    if (ownership == NULL) {
        return;
    }
    const struct hr_ownership_counts counts = hr_ownership_counts(ownership, now);
    if (counts.without_room > 0) {
        hr_problems_add(problems, HR_PROBLEM_COUNTERS_RETAINED,
                        "Raise memory.counters on the other nodes, or add a node. Keep this node's disk.",
                        "It keeps the counters of %" PRIu32 " partitions, because their owners have no room for them.",
                        counts.without_room);
    } else if (counts.offered > 0 && counts.are_offers_stalled) {
        hr_problems_add(problems, HR_PROBLEM_COUNTERS_RETAINED,
                        "Check the status of the other nodes of the region. Keep this node's disk.",
                        "It keeps the counters of %" PRIu32 " partitions, because their owners have not stored them.",
                        counts.offered);
    }
}

void hr_check_region(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    check_members(control, now, problems);
    check_standby(control, problems);
    check_layout(control, now, problems);
    check_journal(control->cores[0], now, problems);
    check_custody(control->cores[0], now, problems);
}
