/* The problems of nodes whose files differ (node/admin/drift/drift.h). They name no token, entry or digest, since the
 * role `read` sees them, and on a node without tokens anybody does. */
#include <inttypes.h>
#include <string.h>

#include "node/admin/drift/drift_watch.h"
#include "node/admin/status/problems.h"

static_assert(HR_DRIFT_NAMES_MAX <= HR_PROBLEM_NAMES_MAX, "all limits that were found are shown");

static void check_files(const struct hr_drift *drift, enum hr_drift_topic topic, struct hr_problems *problems)
{
    static const struct {
        const char *subject, *advice;
    } texts[] = {
        [HR_DRIFT_TOKENS] = {"another token file", "Give all nodes the current token file, " HR_ADVICE_RELOAD},
        [HR_DRIFT_LISTS] = {"another list file or other list values",
                            "Give all nodes the current list files and limits file, " HR_ADVICE_RELOAD},
        [HR_DRIFT_API] = {"other api settings",
                          "Give the region's node files the same section api, and restart those nodes in turn."},
    };
    struct hr_drift_outliers outliers;
    struct hr_problem_names names = {0};
    hr_drift_find_outliers(drift, topic, &outliers);
    for (uint32_t i = 0; i < outliers.count; i++) {
        hr_problem_names_add(&names, drift->config.members->all[outliers.members[i]].name);
    }

    char text[HR_PROBLEM_NAMES_BYTES];
    if (names.count > 0) {
        hr_problems_add(problems, HR_PROBLEM_FILES_DIFFER, texts[topic].advice, "%" PRIu32 " %s %s than %s: %s.",
                        names.count, names.count == 1 ? "node has" : "nodes have", texts[topic].subject,
                        outliers.has_majority ? "most nodes" : "this node", hr_problem_names_text(&names, text));
    }
}

static bool has_same_limits(const struct hr_drift *drift, uint32_t one, uint32_t other)
{
    return hr_drift_differing_limits(drift, other) != NULL &&
           drift->peers[other].names.member_digest == drift->peers[one].names.member_digest;
}

/* One problem for all members that have the limits of this one, unless an earlier member has them too. */
static void check_limits(const struct hr_drift *drift, uint32_t member, struct hr_problems *problems)
{
    const struct hr_members *members = drift->config.members;
    const struct hr_drift_names *found = hr_drift_differing_limits(drift, member);
    struct hr_problem_names nodes = {0}, limits = {0};
    if (found == NULL) {
        return;
    }
    for (uint32_t other = 0; other < members->count; other++) {
        if (!has_same_limits(drift, member, other)) {
            continue;
        }
        if (other < member) {
            return;
        }
        hr_problem_names_add(&nodes, members->all[other].name);
    }
    for (uint32_t i = 0; i < found->count; i++) {
        hr_problem_names_add(&limits, found->at[i]);
    }

    char nodes_text[HR_PROBLEM_NAMES_BYTES], limits_text[HR_PROBLEM_NAMES_BYTES];
    hr_problems_add(problems, HR_PROBLEM_NODES_DISAGREE, "Give all nodes the same limits file, " HR_ADVICE_RELOAD,
                    "It differs from %s in the global limit%s %s%s.", hr_problem_names_text(&nodes, nodes_text),
                    found->count > 1 ? "s" : "", hr_problem_names_text(&limits, limits_text),
                    found->has_more ? " and more" : "");
}

void hr_check_drift(const struct hr_control *control, struct hr_problems *problems)
{
    const struct hr_drift *drift = hr_drift_watch_state(control->drift);
    if (drift == NULL) {
        return;
    }
    check_files(drift, HR_DRIFT_TOKENS, problems);
    check_files(drift, HR_DRIFT_LISTS, problems);
    check_files(drift, HR_DRIFT_API, problems);
    for (uint32_t member = 0; member < drift->config.members->count; member++) {
        check_limits(drift, member, problems);
    }
}
