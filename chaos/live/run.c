#include "chaos/live/run.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cli/client/client.h"
#include "cli/local/local_files.h"
#include "cli/local/local_links.h"
#include "node/text/cmd.h"
#include "rpc/api/response.h"
#include "rpc/msgpack/pairs.h"

#define ASK_MS 500
#define WELL_NS_MAX (60 * HR_NS_PER_S) /* until a new cluster has formed its regions */
#define LOOK_NS (200 * HR_NS_PER_MS)
#define LATE_NS HR_NS_PER_S /* for the last answers */
#define LEDGER_ROW 1        /* behind the cap */
#define PATH_BYTES (HR_CONFIG_PATH_BYTES_MAX + 16)

/* --- health --- */

static bool are_all_alive(struct hr_span members, uint32_t wanted)
{
    struct hr_unpacker in = {members};
    uint32_t count = 0, alive = 0;
    if (hr_unpack_array(&in, &count) != HR_OK) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hr_span member, state;
        if (hr_unpack_skip(&in, &member) != HR_OK || hr_unpack_word(member, HR_SPAN("state"), &state) != HR_OK) {
            return false;
        }
        alive += hr_span_equal(state, HR_SPAN("alive"));
    }
    return alive == wanted;
}

static bool knows_all(struct hr_client *client, uint32_t wanted)
{
    static const struct hr_params none;
    struct hr_span result;
    struct hr_pairs pairs;
    struct hr_pair pair;
    if (hr_client_call(client, HR_METHOD_MEMBERS, &none, &result) != HR_CLIENT_ANSWERED ||
        hr_pairs_begin(&pairs, result) != HR_OK) {
        return false;
    }
    while (hr_pairs_next(&pairs, &pair) == HR_OK) {
        if (hr_span_equal(pair.key, HR_SPAN("members"))) {
            return are_all_alive(pair.value, wanted);
        }
    }
    return false;
}

/* From the counter's owner, that is, whether it admits or not. */
static bool decides(const struct hr_run *run, struct hr_client *client, struct hr_response_decision *ret_decision)
{
    struct hr_params params;
    struct hr_unpacker result;
    char tenant[HR_RUN_TENANT_BYTES];
    hr_run_params(run, 0, tenant, &params);
    params.present |= HR_PARAM_BIT(HR_PARAM_PEEK);
    params.peek = true;
    if (hr_client_call(client, HR_METHOD_CHECK, &params, &result.left) != HR_CLIENT_ANSWERED) {
        return false;
    }
    return hr_unpack_decision(&result, ret_decision) == HR_OK && !ret_decision->degraded;
}

static bool is_well(const struct hr_run *run)
{
    const struct hr_local_plan *plan = &run->local.plan;
    for (uint32_t i = 0; i < plan->node_count; i++) {
        struct hr_client client;
        struct hr_response_decision decision;
        if (!hr_client_open(&client, &plan->nodes[i].rpc, ASK_MS)) {
            return false;
        }
        bool is_node_well = knows_all(&client, plan->node_count) && decides(run, &client, &decision);
        hr_client_close(&client);
        if (!is_node_well) {
            return false;
        }
    }
    return true;
}

/* Any node of a region that can ask the owner will do. False: of some region none can. */
static bool read_ledgers(struct hr_run *run)
{
    const struct hr_local_plan *plan = &run->local.plan;
    uint32_t unread = (1U << plan->region_count) - 1;
    for (uint32_t i = 0; i < plan->node_count; i++) {
        struct hr_client client;
        struct hr_response_decision decision;
        if (!hr_client_open(&client, &plan->nodes[i].rpc, ASK_MS)) {
            continue;
        }
        if (decides(run, &client, &decision) && decision.row_count > LEDGER_ROW) {
            run->ledgers[plan->nodes[i].region] = decision.rows[LEDGER_ROW].limit - decision.rows[LEDGER_ROW].remaining;
            unread &= ~(1U << plan->nodes[i].region);
        }
        hr_client_close(&client);
    }
    return unread == 0;
}

/* --- strikes --- */

/* us-1; or us-owner, as it is now. node_count: there is none. */
static uint32_t find_node(const struct hr_run *run, const char *name)
{
    const struct hr_local_plan *plan = &run->local.plan;
    const char *dash = strrchr(name, '-');
    if (dash != NULL && strcmp(dash, "-owner") == 0) {
        uint32_t region = hr_run_find_region(plan, (struct hr_span){name, (size_t)(dash - name)});
        return region < plan->region_count ? hr_run_load_owner(run->load, region) : plan->node_count;
    }
    uint32_t i = 0;
    while (i < plan->node_count && strcmp(plan->nodes[i].name, name) != 0) {
        i++;
    }
    return i;
}

/* By the relays between the nodes. */
static int set_links(const struct hr_run *run, const struct hr_fault_plan *fault, bool is_over)
{
    struct hr_problem problem;
    char path[PATH_BYTES];
    bool is_set;
    (void)snprintf(path, sizeof(path), "%s/links", run->local.folder);
    if (fault->deed == HR_LIVE_FAULT_DELAY) {
        is_set = hr_local_links_tune(path, "delay", is_over ? run->scenario.delay : fault->subject, &problem);
    } else if (fault->deed == HR_LIVE_FAULT_LOSS) {
        is_set = hr_local_links_tune(path, "loss", is_over ? "0%" : fault->subject, &problem);
    } else {
        const struct hr_local_cuts cuts = hr_run_cuts(&run->scenario, run->is_in_force);
        is_set = hr_local_links_set_cuts(path, &cuts, &problem);
    }
    return is_set ? HR_EXIT_DONE : hr_cmd_fail(&problem);
}

static int set_net(struct hr_run *run, const struct hr_fault_plan *fault, bool is_over)
{
    uint32_t region = hr_run_find_region(&run->local.plan, hr_span_of(fault->subject));
    return run->net.is_own ? hr_run_net_strike(run, fault, region, is_over) : set_links(run, fault, is_over);
}

static int set_starve(struct hr_run *run, const struct hr_strike_plan *plan)
{
    if (plan->is_over) {
        hr_run_starve_end(run, plan);
    } else {
        const char *region = run->scenario.faults[plan->fault].subject;
        hr_run_starve_begin(run, plan, hr_run_find_region(&run->local.plan, hr_span_of(region)));
    }
    return HR_EXIT_DONE;
}

static int set_flood(struct hr_run *run, const struct hr_strike_plan *plan)
{
    if (plan->is_over) {
        hr_run_flood_end(run, plan->fault);
        return HR_EXIT_DONE;
    }
    run->struck[plan->strike].at = hr_run_load_elapsed(run->load);
    const char *region = run->scenario.faults[plan->fault].subject;
    return hr_run_flood_begin(run, plan->fault, hr_run_find_region(&run->local.plan, hr_span_of(region)));
}

static int set_clock(const struct hr_run *run, uint32_t node, int64_t steady_ms, int64_t wall_ms)
{
    if (run->is_faketime) {
        int status = hr_run_clock_set(run, node, wall_ms);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        wall_ms = 0; /* the node's own word is for the other clock alone */
    }
    const struct hr_params params = {.present = HR_PARAM_BIT(HR_PARAM_STEADY_OFFSET_MS) |
                                                HR_PARAM_BIT(HR_PARAM_WALL_OFFSET_MS),
                                     .steady_offset_ms = steady_ms,
                                     .wall_offset_ms = wall_ms};
    struct hr_client client;
    struct hr_span result;
    if (!hr_client_open(&client, &run->local.plan.nodes[node].rpc, ASK_MS)) {
        (void)hr_cmd_fail(&client.problem);
        return HR_EXIT_UNREACHABLE;
    }
    bool is_set = hr_client_call(&client, HR_METHOD_CHAOS_CLOCK, &params, &result) == HR_CLIENT_ANSWERED;
    hr_client_close(&client);
    if (!is_set) {
        struct hr_problem problem;
        hr_problem_what(&problem, "the node refused to shift its clocks");
        hr_problem_where(&problem, "%s", run->local.plan.nodes[node].name);
        (void)hr_cmd_fail(&problem);
        return HR_EXIT_UNREACHABLE;
    }
    return HR_EXIT_DONE;
}

static int strike_node(struct hr_run *run, const struct hr_strike_plan *plan, uint32_t node)
{
    const struct hr_fault_plan *fault = &run->scenario.faults[plan->fault];
    bool is_over = plan->is_over;
    if (fault->deed == HR_LIVE_FAULT_PAUSE || fault->deed == HR_LIVE_FAULT_ABORT) {
        run->is_paused[node] = !is_over;
    }
    switch ((int)fault->deed) {
    case HR_LIVE_FAULT_KILL:
    case HR_LIVE_FAULT_STOP:
        if (is_over) {
            hr_local_await_end(&run->local, node);
            return hr_local_start_node(&run->local, node);
        }
        hr_run_failover_leave(run, node);
        hr_local_end_node(&run->local, node, fault->deed == HR_LIVE_FAULT_KILL ? SIGKILL : SIGTERM);
        return HR_EXIT_DONE;
    case HR_LIVE_FAULT_ABORT:
    case HR_LIVE_FAULT_MOVE:
    case HR_LIVE_FAULT_STALE_DNS:
    case HR_LIVE_FAULT_SILENT_DNS:
        return hr_run_gossip_strike(run, fault->deed, node, is_over);
    case HR_LIVE_FAULT_PAUSE:
        hr_local_signal_node(&run->local, node, is_over ? SIGCONT : SIGSTOP);
        return HR_EXIT_DONE;
    case HR_LIVE_FAULT_FILL:
        return is_over ? hr_run_disk_free(run, node) : hr_run_disk_fill(run, node);
    case HR_LIVE_FAULT_SLOW:
        run->syncs.delays[node] = is_over ? 0 : fault->sync_delay;
        return HR_EXIT_DONE;
    default:
        return is_over ? set_clock(run, node, 0, 0)
                       : set_clock(run, node, fault->steady_ms + plan->drifted_ms, fault->wall_ms + plan->drifted_ms);
    }
}

/* Whoever runs no more is struck by nothing, and is not started twice. */
static int strike(struct hr_run *run, const struct hr_strike_plan *plan)
{
    const struct hr_fault_plan *fault = &run->scenario.faults[plan->fault];
    uint32_t *node = &run->struck[plan->strike].node;
    if (!hr_deed_is_of_node(fault->deed)) {
        *node = run->local.plan.node_count;
        run->is_in_force[plan->fault] = !plan->is_over;
        hr_run_print_strike(run, plan);
        if (fault->deed == HR_LIVE_FAULT_FLOOD) {
            return set_flood(run, plan);
        }
        return fault->deed == HR_LIVE_FAULT_STARVE ? set_starve(run, plan) : set_net(run, fault, plan->is_over);
    }
    bool is_step = plan->drifted_ms != 0;
    if (!plan->is_over && !is_step) {
        *node = find_node(run, fault->subject);
        bool is_running =
            *node < run->local.plan.node_count && run->local.nodes[*node].pid > 0 && !run->local.nodes[*node].is_ending;
        if (!is_running) {
            *node = run->local.plan.node_count;
        }
        run->struck[plan->strike].at = hr_run_load_elapsed(run->load);
    }
    if (*node == run->local.plan.node_count) {
        return HR_EXIT_DONE;
    }
    if (!is_step) {
        hr_run_print_strike(run, plan);
    }
    return strike_node(run, plan, *node);
}

/* --- from start to end --- */

static int write_limits(struct hr_run *run)
{
    char path[PATH_BYTES];
    if (run->limits_path != NULL) {
        return hr_local_take_limits(&run->local, run->limits_path);
    }
    (void)snprintf(path, sizeof(path), "%s/limits.yaml", run->local.folder);
    FILE *out = fopen(path, "we");
    if (out == NULL) {
        return hr_cmd_fail_errno("cannot write the file", path);
    }
    hr_scenario_write_limits(&run->scenario, out);
    bool is_written = ferror(out) == 0;
    is_written = fclose(out) == 0 && is_written;
    return is_written ? hr_local_take_limits(&run->local, path) : hr_cmd_fail_errno("cannot write the file", path);
}

static int prepare(struct hr_run *run)
{
    int status = hr_run_net_open(run); /* before ports are looked for, which are free in that network */
    run->local.plan.has_links = !run->net.is_own;
    run->local.plan.has_chaos = true;
    run->local.plan.has_tls = true;
    if (status == HR_EXIT_DONE) {
        status = hr_local_find_programs(&run->local);
    }
    if (status == HR_EXIT_DONE) {
        status = hr_local_make_folder(&run->local, run->folder);
    }
    if (status == HR_EXIT_DONE) {
        status = write_limits(run);
    }
    if (status == HR_EXIT_DONE) {
        status = hr_local_write_files(&run->local, run->scenario.delay);
    }
    if (status == HR_EXIT_DONE && run->configure != NULL) {
        status = run->configure(run->user, &run->local);
    }
    if (status == HR_EXIT_DONE) {
        status = hr_run_gossip_open(run);
    }
    if (status == HR_EXIT_DONE) {
        status = hr_run_clock_open(run);
    }
    return status == HR_EXIT_DONE ? hr_run_disks_open(run) : status;
}

static int stop_early(const struct hr_run *run)
{
    struct hr_problem problem;
    hr_problem_what(&problem, "stopped before its end");
    hr_problem_where(&problem, "%s", run->scenario.name);
    (void)hr_cmd_fail(&problem);
    return HR_EXIT_FAILED;
}

/* All processes serve; now they are to become one cluster. */
static int wait_until_well(struct hr_run *run)
{
    for (hr_ns waited = 0; !is_well(run); waited += LOOK_NS) {
        if (hr_local_wait(&run->local, LOOK_NS)) {
            return stop_early(run);
        }
        if (waited > WELL_NS_MAX) {
            struct hr_problem problem;
            hr_problem_what(&problem, "the nodes did not form a cluster");
            hr_problem_where(&problem, "their logs are in %s", run->local.folder);
            (void)hr_cmd_fail(&problem);
            return HR_EXIT_UNREACHABLE;
        }
    }
    return run->local.is_stopping ? stop_early(run) : HR_EXIT_DONE;
}

static int prepare_floods(struct hr_run *run)
{
    bool is_prepared[HR_LOCAL_REGIONS_MAX] = {false};
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < run->scenario.fault_count && status == HR_EXIT_DONE; i++) {
        const struct hr_fault_plan *fault = &run->scenario.faults[i];
        uint32_t region = hr_run_find_region(&run->local.plan, hr_span_of(fault->subject));
        if (fault->deed == HR_LIVE_FAULT_FLOOD && !is_prepared[region]) {
            is_prepared[region] = true;
            status = hr_run_flood_prepare(run, region);
        }
    }
    return status;
}

static int strike_all(struct hr_run *run)
{
    int status = HR_EXIT_DONE;
    for (uint32_t i = 0; i < run->strike_count && status == HR_EXIT_DONE; i++) {
        hr_run_failover_await(run, &run->strikes[i]);
        if (hr_run_starve_until(run, run->strikes[i].at)) {
            return stop_early(run);
        }
        hr_run_masked_look(run, i);
        status = strike(run, &run->strikes[i]);
        run->done_at[i] = hr_run_load_elapsed(run->load);
    }
    return status;
}

/* Up to the end of the load, and on until all is well, or had to be. */
static int wait_until_healed(struct hr_run *run)
{
    hr_ns begin = hr_run_load_elapsed(run->load), end = run->scenario.lasts + LATE_NS, now = begin;
    bool is_waiting = run->scenario.heals > 0;
    run->healed = -1;
    while (now < end || (is_waiting && now < begin + run->scenario.heals)) {
        hr_run_failover_look(run);
        if (is_waiting && is_well(run)) {
            is_waiting = false;
            run->healed = hr_run_load_elapsed(run->load) - begin;
        }
        if (hr_local_wait(&run->local, LOOK_NS)) {
            return stop_early(run);
        }
        now = hr_run_load_elapsed(run->load);
    }
    return HR_EXIT_DONE;
}

/* A fault may have lasted to the very end. */
static int wait_for_ledgers(struct hr_run *run)
{
    bool has_ledger = run->scenario.ledger != HR_SCENARIO_LEDGER_NONE;
    for (hr_ns waited = 0; has_ledger && !read_ledgers(run) && waited < WELL_NS_MAX; waited += LOOK_NS) {
        if (hr_local_wait(&run->local, LOOK_NS)) {
            return stop_early(run);
        }
    }
    return HR_EXIT_DONE;
}

static int run_loaded(struct hr_run *run)
{
    struct hr_problem problem;
    run->strike_count = hr_scenario_strikes(&run->scenario, run->strikes);
    struct hr_run_load_plan plan = {.cluster = &run->local.plan,
                                    .traffic = run->traffic,
                                    .per_second = run->scenario.load_per_second,
                                    .wants_detail = run->scenario.is_masked,
                                    .timing = hr_run_timing(run)};
    if (!hr_run_central_open(run, &plan, &problem) || !hr_run_masked_open(run, &problem) ||
        !hr_run_bounds_open(run, &problem)) {
        return hr_cmd_fail(&problem);
    }
    run->load = hr_run_load_start(&plan, &problem);
    if (run->load == NULL) {
        return hr_cmd_fail(&problem);
    }
    int status = strike_all(run);
    for (uint32_t i = 0; i < run->scenario.fault_count; i++) {
        hr_run_flood_end(run, i); /* if the run ended early */
    }
    if (status == HR_EXIT_DONE) {
        status = wait_until_healed(run);
    }
    hr_run_load_stop(run->load);
    for (enum hr_phase time = 0; time < HR_PHASE_COUNT; time++) {
        run->latency[time] = *hr_run_load_latency(run->load, time);
    }
    return status == HR_EXIT_DONE ? wait_for_ledgers(run) : status;
}

static int run_cluster(struct hr_run *run)
{
    int status = hr_local_start(&run->local);
    if (status == HR_EXIT_DONE) {
        status = wait_until_well(run);
    }
    if (status == HR_EXIT_DONE) {
        status = prepare_floods(run);
    }
    if (status == HR_EXIT_DONE) {
        status = run_loaded(run);
    }
    for (uint32_t node = 0; run->ends_by_kill && node < run->local.plan.node_count; node++) {
        hr_local_end_node(&run->local, node, SIGKILL);
    }
    (void)hr_local_stop(&run->local); /* local->has_failed is a check of its own */
    return status;
}

struct hr_traffic_plan hr_run_traffic_plan(const struct hr_run *run)
{
    static struct hr_strike_plan strikes[HR_SCENARIO_STRIKES_MAX];
    uint32_t regions = run->local.plan.region_count, count = hr_scenario_strikes(&run->scenario, strikes);
    struct hr_traffic_plan plan = {run->limits, run->scenario.lasts, regions, run->scenario.load_per_second * regions,
                                   .seed = 1};
    if (count > 0) {
        plan.faults_from = strikes[0].at;
        plan.faults_until = strikes[count - 1].at;
    }
    return plan;
}

bool hr_run_has_held(const struct hr_run *run)
{
    for (uint32_t i = 0; i < run->check_count; i++) {
        if (!run->checks[i].is_held) {
            return false;
        }
    }
    return true;
}

int hr_run(struct hr_run *run)
{
    int status = prepare(run);
    if (status == HR_EXIT_DONE) {
        status = run_cluster(run);
    }
    if (status == HR_EXIT_DONE) {
        hr_run_central_count_unanswered(run);
        hr_run_bounds_judge(run);
        hr_run_judge(run);
        status = hr_run_has_held(run) ? HR_EXIT_DONE : HR_EXIT_FAILED;
    }
    hr_run_bounds_close(run);
    hr_run_masked_close(run);
    hr_run_central_close(run);
    hr_run_disks_close(run);
    if (run->folder == NULL && status == HR_EXIT_DONE) { /* else its logs may tell why */
        hr_local_remove_folder(&run->local);
    }
    return status;
}
