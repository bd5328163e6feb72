/* Problems: what is wrong with a node or its cluster, and what to do about it, for `status` and the metrics. Each is a
 * state that holds now, and goes away with its cause.
 *
 * Thread: any, while all workers are paused. Memory: the caller's. */
#ifndef HR_NODE_ADMIN_STATUS_PROBLEMS_H
#define HR_NODE_ADMIN_STATUS_PROBLEMS_H

#include "node/admin/status/status.h"

/* The gravest first: the enum value, the name, and the section in docs/operate/runbook. Each kind has a row in
 * docs/reference/cli-and-status.md, "Health", which links to the same section. HeadroomProblem in
 * deploy/monitoring/alerts.yaml lists those that have an alert of their own. */
/* clang-format off */
#define HR_PROBLEM_LIST(X)                                                                                             \
    X(HR_PROBLEM_NOT_READY, "not_ready", "nodes.md#a-node-is-not-ready")                                               \
    X(HR_PROBLEM_NOT_ADMITTED, "not_admitted", "nodes.md#a-node-is-not-admitted")                                      \
    X(HR_PROBLEM_STOPPING, "stopping", "nodes.md#restart-the-nodes")                                                   \
    X(HR_PROBLEM_NO_MAJORITY, "no_majority", "disasters.md#disaster-recovery")                                         \
    X(HR_PROBLEM_STORE_FAILING, "store_failing", "nodes.md#a-node-cannot-write-to-its-store")                          \
    X(HR_PROBLEM_OVERLOADED, "overloaded", "overload.md#a-node-is-overloaded")                                         \
    X(HR_PROBLEM_CONNECTIONS_FULL, "connections_full", "overload.md#a-node-has-too-many-connections")                  \
    X(HR_PROBLEM_CANNOT_REFUTE, "cannot_refute", "nodes.md#a-node-is-away")                                            \
    X(HR_PROBLEM_MEMBER_DOWN, "member_down", "nodes.md#a-node-is-away")                                                \
    X(HR_PROBLEM_MEMBER_SILENT, "member_silent", "nodes.md#a-node-is-away")                                            \
    X(HR_PROBLEM_NO_STANDBY, "no_standby", "disasters.md#a-region-has-no-standby")                                     \
    X(HR_PROBLEM_USAGE_INCOMPLETE, "usage_incomplete", "nodes.md#a-node-is-away")                                      \
    X(HR_PROBLEM_COUNTERS_RETAINED, "counters_retained", "nodes.md#a-node-retains-counters") \
    X(HR_PROBLEM_MERGE_WAITING, "merge_waiting", "nodes.md#a-node-is-away")                                            \
    X(HR_PROBLEM_JOURNAL_STUCK, "journal_stuck", "nodes.md#a-node-is-away")                                            \
    X(HR_PROBLEM_REGION_UNREACHABLE, "region_unreachable", "regions.md#a-region-is-unreachable")                       \
    X(HR_PROBLEM_LINK_DOWN, "link_down", "regions.md#a-link-is-down")                                                  \
    X(HR_PROBLEM_REPORTS_LATE, "reports_late", "regions.md#reports-are-late")                                          \
    X(HR_PROBLEM_REGIONS_REFUSED, "regions_refused", "regions.md#a-change-is-refused")                                 \
    X(HR_PROBLEM_LIMITS_REFUSED, "limits_refused", "limits.md#when-a-node-refuses-the-file")                           \
    X(HR_PROBLEM_PUT_REFUSED, "put_refused", "limits.md#change-a-limit-at-run-time")                                   \
    X(HR_PROBLEM_FILES_REFUSED, "files_refused", "secrets.md#when-a-node-refuses-tokens-or-certificates")              \
    X(HR_PROBLEM_SHARE_FORFEITED, "share_forfeited", "backup.md#get-the-shares-of-strict-quotas-back")                 \
    X(HR_PROBLEM_LAYOUT_DIFFERS, "layout_differs", "nodes.md#nodes-ask-for-different-layouts")                         \
    X(HR_PROBLEM_LIMITS_DIFFER, "limits_differ", "limits.md#change-the-limits-file")                                   \
    X(HR_PROBLEM_NODES_DISAGREE, "nodes_disagree", "regions.md#nodes-disagree")                                        \
    X(HR_PROBLEM_FILES_DIFFER, "files_differ", "drift.md#nodes-have-different-files")                                  \
    X(HR_PROBLEM_MEMORY_SHORT, "memory_short", "memory.md#get-missing-copies-back")                                    \
    X(HR_PROBLEM_COPIES_MISSING, "copies_missing", "memory.md#get-missing-copies-back")                                \
    X(HR_PROBLEM_CERTIFICATE_EXPIRING, "certificate_expiring", "secrets.md#renew-a-certificate")                       \
    X(HR_PROBLEM_CLOCK_WRONG, "clock_wrong", "nodes.md#a-clock-is-off")
/* clang-format on */

enum hr_problem_kind {
#define X(value, ...) value,
    HR_PROBLEM_LIST(X)
#undef X
        HR_PROBLEM_KINDS
};

#define HR_PROBLEMS_MAX 32
#define HR_PROBLEM_NAMES_MAX 8
#define HR_PROBLEM_NAMES_BYTES (HR_PROBLEM_NAMES_MAX * (HR_MEMBER_NAME_BYTES_MAX + 2) + sizeof(" and more"))

#define HR_ADVICE_RECOVER \
    "If they are gone for good, run on a node that has kept its store: headroom region recover REGION --lost"
#define HR_ADVICE_START_OTHERS \
    "Start the other nodes of the region. If they run, read their logs, and check the network. " HR_ADVICE_RECOVER
#define HR_ADVICE_RELOAD "then run: systemctl reload headroomd"

struct hr_problems {
    const char *refusal;                /* hr_refusals_advice */
    uint32_t of_kind[HR_PROBLEM_KINDS]; /* also counts those for which `all` has no room */
    uint32_t count;
    struct {
        enum hr_problem_kind kind;
        const char *advice;
        char what[sizeof(struct hr_problem) + 64];
    } all[HR_PROBLEMS_MAX]; /* in the order of the kinds */
};

/* What the checks need of all workers. A scrape adds it up one worker at a time. */
struct hr_worker_sums {
    hr_ns store_lag_ns; /* the age of the oldest change that waits for the store */
    struct hr_memory_shortage memory;
    bool is_overloaded; /* any of them */
};

/* --- health.c --- */

/* True if the worker has lately refused requests for overload, or read them late. Only it needs to be paused. */
bool hr_is_worker_overloaded(const struct hr_control *control, uint32_t worker, hr_ns now);

void hr_find_problems(const struct hr_control *control, const struct hr_worker_sums *sums, struct hr_now now,
                      struct hr_problems *ret_problems);

/* --- health_node.c, health_region.c, health_global.c and health_drift.c ---
 * The checks of this node; of its region and the members; of other regions; and of files that should be the same. */

void hr_check_node(const struct hr_control *control, const struct hr_worker_sums *sums, struct hr_now now,
                   struct hr_problems *problems);
void hr_check_region(const struct hr_control *control, hr_ns now, struct hr_problems *problems);
void hr_check_global(const struct hr_control *control, struct hr_now now, struct hr_problems *problems);
void hr_check_drift(const struct hr_control *control, struct hr_problems *problems);

/* --- problems.c --- */

const char *hr_problem_kind_name(enum hr_problem_kind kind);
const char *hr_problem_kind_runbook(enum hr_problem_kind kind);

/* `advice` must be static. If the list is full, its least grave problem is dropped. */
__attribute__((format(printf, 4, 5))) void hr_problems_add(struct hr_problems *problems, enum hr_problem_kind kind,
                                                           const char *advice, const char *format, ...);

/* The advice for a problem with nodes that seem to be away. */
const char *hr_problems_refusal_or(const struct hr_problems *problems, const char *advice);

/* The first few names in alphabetical order, as `headroom members` has them. They are borrowed. */
struct hr_problem_names {
    uint32_t count;
    const char *first[HR_PROBLEM_NAMES_MAX + 1];
};

void hr_problem_names_add(struct hr_problem_names *names, const char *name);

/* Writes "a, b", or "a, b and more". Returns ret_text. */
const char *hr_problem_names_text(const struct hr_problem_names *names, char ret_text[HR_PROBLEM_NAMES_BYTES]);

/* Adds "2 nodes are STATE: a, b.", unless there is no name. */
void hr_problems_add_nodes(struct hr_problems *problems, enum hr_problem_kind kind, const char *advice,
                           const char *state, const struct hr_problem_names *names);

#endif
