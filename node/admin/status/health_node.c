/* The problems of this node itself. */
#include <inttypes.h>
#include <stdio.h>

#include "gossip/message/generation.h"
#include "node/admin/metrics/metrics.h"
#include "node/admin/status/problems.h"

#define S_PER_DAY 86400
#define EXPIRY_WARNING_DAYS 14 /* as in the alert HeadroomCertificateExpiring */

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
        return "Give it the limits file of the other nodes, and run: systemctl restart headroomd";
    case HR_WAIT_MAJORITY:
        return HR_ADVICE_START_OTHERS;
    case HR_WAIT_NONE:
    case HR_WAIT_DISCOVERY:
    case HR_WAIT_OWNERS:
    case HR_WAIT_CATCH_UP:
        break;
    }
    return "Wait a few seconds.";
}

static void check_readiness(const struct hr_control *control, hr_ns now, struct hr_problems *problems)
{
    const struct hr_ownership *ownership = hr_core_ownership(control->cores[0]);
    const enum hr_wait_reason reason = hr_core_wait_reason(control->cores[0]);
    if (control->is_draining) {
        hr_problems_add(problems, HR_PROBLEM_STOPPING, "Send requests to another node.", "It is stopping.");
    } else if (reason != HR_WAIT_NONE) {
        hr_problems_add(problems, HR_PROBLEM_NOT_READY, hr_problems_refusal_or(problems, advice_for(reason)),
                        "It is not ready: %s.", hr_wait_reason_text(reason));
    } else if (ownership != NULL && !hr_ownership_has_majority(ownership, now)) {
        hr_problems_add(problems, HR_PROBLEM_NO_MAJORITY, hr_problems_refusal_or(problems, HR_ADVICE_START_OTHERS),
                        "It is not part of a majority of its region, so on_unavailable decides its requests.");
    } else if (ownership != NULL && !hr_is_admitted(control->cores[0])) {
        hr_problems_add(
            problems, HR_PROBLEM_NOT_ADMITTED,
            "If this lasts, the region cannot vote. Stop no other node, and check their status for store_failing.",
            "Its region has not admitted it, so it holds no counters and does not count towards a majority.");
    } else if (!hr_is_ready(control)) {
        hr_problems_add(problems, HR_PROBLEM_NOT_READY, hr_problems_refusal_or(problems, advice_for(reason)),
                        "It is not ready: it is starting.");
    }
}

uint64_t hr_store_stall_ns(const struct hr_control *control)
{
    uint64_t busy_ns = control->store == NULL ? 0 : hr_store_busy_ns(control->store);
    return busy_ns >= HR_STORE_STALL_NS ? busy_ns : 0;
}

static const char *store_fault(const struct hr_control *control, hr_ns lag_ns)
{
    if (hr_store_stall_ns(control) > 0) {
        return HR_STORE_STALL_TEXT;
    }
    enum hr_err fault = control->store == NULL
                            ? HR_OK
                            : hr_store_watch_fault(control->watch, lag_ns, control->config->flush_interval_ns);
    return fault == HR_OK ? NULL : hr_err_text(fault);
}

const char *hr_store_fault_text(const struct hr_control *control, hr_ns now)
{
    return store_fault(control, now - hr_total_oldest_change(control, now));
}

static void check_store(const struct hr_control *control, hr_ns lag_ns, struct hr_problems *problems)
{
    const char *fault = store_fault(control, lag_ns);
    if (fault != NULL) {
        hr_problems_add(problems, HR_PROBLEM_STORE_FAILING,
                        "Make room in node.data, or repair the disk, before you restart the node.",
                        "It cannot write to its store, and serves from memory: %s.", fault);
    }
}

static void check_load(bool is_overloaded, struct hr_problems *problems)
{
    if (is_overloaded) {
        hr_problems_add(problems, HR_PROBLEM_OVERLOADED,
                        "Look for a flood with: headroom top. If the load is honest, add nodes or workers.",
                        "It is overloaded: it has refused requests, or read them late, within the last %d s.",
                        (int)(HR_OVERLOADED_NS / HR_NS_PER_S));
    }
}

static void check_connections(const struct hr_control *control, struct hr_problems *problems)
{
    uint32_t open = 0;
    bool is_full = false;
    for (uint32_t i = 0; i < control->worker_count && control->workers[i] != NULL; i++) {
        const uint32_t clients = hr_connections_clients(hr_worker_stats(control->workers[i]));
        is_full |= clients >= hr_connections_doors_max(control->clients_max);
        open += clients;
    }
    if (!is_full) {
        return;
    }

    char limit[64] = "rpc.connections";
    if (control->descriptors_max != 0) {
        (void)snprintf(limit, sizeof(limit), "its open file limit of %" PRIu64, control->descriptors_max);
    }
    hr_problems_add(problems, HR_PROBLEM_CONNECTIONS_FULL,
                    "Find the client that leaks connections, or raise that limit and restart the node.",
                    "It has %u of the %u connections that %s allows, so it may refuse new clients.", open,
                    control->clients_max * control->worker_count, limit);
}

static void check_files(const struct hr_control *control, struct hr_problems *problems)
{
    if (control->has_reload_fault) {
        hr_problems_add(problems, HR_PROBLEM_LIMITS_REFUSED, "Correct the file, " HR_ADVICE_RELOAD,
                        "It refused the limits file, and keeps the earlier limits: %s (%s)", control->reload_fault.what,
                        control->reload_fault.where);
    }
    if (control->refused != NULL) {
        hr_problems_add(problems, HR_PROBLEM_PUT_REFUSED, "Put a limit that fits, or run: headroom limits revert NAME",
                        "It cannot apply the limit %s that was put: %s", control->refused->name,
                        control->refused->problem.what);
    }
    if (control->has_door_fault) {
        hr_problems_add(problems, HR_PROBLEM_FILES_REFUSED, "For the reason, run: headroom reload",
                        "It refused its tokens, certificates or envoy.config, and keeps the earlier ones.");
    }
}

static void check_memory(const struct hr_control *control, const struct hr_memory_shortage *shortage,
                         struct hr_problems *problems)
{
    const char *advice =
        control->config->layout == HR_LAYOUT_SINGLE_OWNER
            ? "Raise it in all node files, and restart the nodes in turn."
            : "Start any node that is down. If none is, change the node file and restart, or add a node.";
    if (shortage->warning[0] != '\0') {
        hr_problems_add(problems, HR_PROBLEM_MEMORY_SHORT, advice, "Memory is short: %s.", shortage->warning);
    }
    if (shortage->copies_missing > 0) {
        hr_problems_add(problems, HR_PROBLEM_COPIES_MISSING, advice,
                        "The standby copies of %" PRIu64 " partitions do not fit: raise memory.counters.",
                        shortage->copies_missing);
    }
}

/* Only the certificate that expires first is named, because one file usually serves all listeners. */
static void check_certificates(const struct hr_control *control, struct hr_wall now, struct hr_problems *problems)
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
        hr_problems_add(problems, HR_PROBLEM_CERTIFICATE_EXPIRING, "Replace it, and run: headroom reload",
                        "The certificate for %.*s, or its CA, %s.", (int)first->name.bytes, first->name.at, when);
    }
}

static void check_clock(const struct hr_ownership *ownership, struct hr_problems *problems)
{
    uint64_t off_s = ownership == NULL ? 0 : hr_clock_off_s(hr_ownership_clock_doubt(ownership));
    if (off_s > 0) {
        hr_problems_add(problems, HR_PROBLEM_CLOCK_WRONG, "Run NTP on all machines.",
                        "Its clock is %" PRIu64 " s off its region's.", off_s);
    }
}

static void check_refutations(const struct hr_members *members, struct hr_problems *problems)
{
    if (members != NULL && hr_incarnation_is_last(members->all[members->self].incarnation)) {
        hr_problems_add(problems, HR_PROBLEM_CANNOT_REFUTE,
                        "Restart it. Then look for packet loss or pauses, which make other nodes suspect it.",
                        "It can refute no more suspicions in this run, so other nodes will take it for dead.");
    }
}

void hr_check_node(const struct hr_control *control, const struct hr_worker_sums *sums, struct hr_now now,
                   struct hr_problems *problems)
{
    check_readiness(control, now.steady, problems);
    check_store(control, sums->store_lag_ns, problems);
    check_load(sums->is_overloaded, problems);
    check_connections(control, problems);
    check_refutations(hr_core_members(control->cores[0]), problems);
    check_files(control, problems);
    check_memory(control, &sums->memory, problems);
    check_certificates(control, now.wall, problems);
    check_clock(hr_core_ownership(control->cores[0]), problems);
}
