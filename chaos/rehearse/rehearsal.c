#include "chaos/rehearse/rehearsal.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/minmax.h"
#include "cli/local/local_files.h"
#include "node/daemon/start/start.h"
#include "node/text/cmd.h"

#define SLOW_NS (20 * HR_NS_PER_MS) /* the shortest call deadline */

static void choose_columns(struct hr_rehearsal *rehearsal)
{
    for (enum hr_drill drill = 0; drill < HR_DRILL_COUNT; drill++) {
        const struct hr_drill_form *form = &hr_drill_forms[drill];
        if ((rehearsal->drills >> drill & 1) == 0) {
            continue;
        }
        if (rehearsal->copy.region_count < form->regions_min) {
            hr_notes_add(&rehearsal->notes, "%s was left out: it needs %u regions", form->name, form->regions_min);
        } else {
            rehearsal->columns[rehearsal->column_count++].drill = drill;
        }
    }
}

static bool plan_run(const struct hr_rehearsal *rehearsal, struct hr_rehearsal_column *column,
                     struct hr_problem *problem)
{
    const struct hr_copy *copy = &rehearsal->copy;
    struct hr_run *run = column->run = calloc(1, sizeof(*run));
    if (run == NULL) {
        (void)hr_problem_set(problem, "", "no memory");
        return false;
    }
    if (!hr_drill_scenario(column->drill, copy, &run->scenario, problem) ||
        !hr_local_plan_init(&run->local.plan, run->scenario.regions, run->scenario.nodes_each, problem)) {
        return false;
    }
    hr_scenario_scale(&run->scenario, (hr_ns)rehearsal->lasts_ns);
    run->scenario.load_per_second = hr_max(rehearsal->rps / copy->region_count, UINT64_C(1));
    run->is_quiet = run->has_failover = run->ends_by_kill = true;

    hr_local_plan_shrink(&run->local.plan, copy->sizes);
    for (const struct hr_copy_node *node = copy->nodes; node < copy->nodes + copy->node_count; node++) {
        run->local.plan.has_single_owners |= node->layout != HR_LAYOUT_SPREAD;
        run->bounds.flush_ns = hr_max(run->bounds.flush_ns, (hr_ns)node->flush_interval_ns);
    }
    run->configure = hr_copy_write;
    run->user = copy;

    run->limits_path = copy->limits;
    run->limits = rehearsal->limits;
    run->traffic = &column->traffic;
    const struct hr_traffic_plan plan = hr_run_traffic_plan(run);
    bool is_fitted = hr_traffic_fit(&column->traffic, &plan, problem);
    hr_problem_where(problem, "%s", copy->limits);
    return is_fitted;
}

/* True if a fault found no node, or had to wait until the load was over. */
static bool has_missed_fault(const struct hr_run *run)
{
    for (uint32_t i = 0; i < run->strike_count; i++) {
        const struct hr_strike_plan *strike = &run->strikes[i];
        const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
        bool lacks_node = hr_deed_is_of_node(fault->deed) && !fault->is_of_region &&
                          run->struck[strike->strike].node == run->local.plan.node_count;
        if (!strike->is_over && (lacks_node || run->done_at[i] >= run->scenario.lasts)) {
            return true;
        }
    }
    return false;
}

static void mark_untested(struct hr_comparisons *results)
{
    for (uint32_t i = 0; i < results->limit_count; i++) {
        results->limits[i].is_untested = !results->limits[i].is_shadow;
    }
}

/* The central limiter also counts a regional limit in each region, so no cell shows this. */
static void note_regional_quotas(struct hr_rehearsal *rehearsal)
{
    char names[HR_NOTE_BYTES] = "";
    for (uint32_t i = 0; i < rehearsal->limits->limit_count; i++) {
        const struct hr_limit *limit = &rehearsal->limits->limits[i];
        if (limit->scope == HR_SCOPE_REGION && limit->rule.algorithm == HR_QUOTA) {
            hr_findings_append(names, hr_rehearsal_cell(rehearsal->columns, i)->name);
        }
    }
    if (names[0] != '\0') {
        hr_notes_add(&rehearsal->notes,
                     "in region-loss, customers who move get a fresh quota, which the table does not count; "
                     "to prevent that, use `scope: global` for: %s",
                     names);
    }
}

static void add_notes(struct hr_rehearsal *rehearsal)
{
    char missed[HR_NOTE_BYTES] = "", slow[HR_NOTE_BYTES] = "";
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        const struct hr_run *run = rehearsal->columns[i].run;
        if (has_missed_fault(run)) {
            hr_findings_append(missed, run->scenario.name);
        }
        if (hr_histogram_quantile(&run->latency[HR_PHASE_CALM], 900) > SLOW_NS) {
            hr_findings_append(slow, run->scenario.name);
        }
        if (rehearsal->columns[i].drill == HR_DRILL_REGION) {
            note_regional_quotas(rehearsal);
        }
        if (run->bounds.unjudged[0] != '\0') {
            hr_notes_add(&rehearsal->notes, "in %s, compared but held to no bound: %s", run->scenario.name,
                         run->bounds.unjudged);
        }
    }
    if (missed[0] != '\0') {
        hr_notes_add(&rehearsal->notes, "not every fault came while the load ran, so raise --lasts for: %s", missed);
    }
    if (slow[0] != '\0') {
        hr_notes_add(&rehearsal->notes, "this machine was slow even before the fault, which may add errors to: %s",
                     slow);
    }
}

/* A run leaves its signals blocked, which the next one's nodes would inherit. */
static int run_column(struct hr_run *run)
{
    sigset_t before;
    (void)sigprocmask(SIG_BLOCK, NULL, &before);
    int status = hr_run(run);
    if (run->local.was_interrupted) {
        if (access(run->local.folder, F_OK) == 0) {
            hr_local_remove_folder(&run->local);
        }
        return HR_EXIT_FAILED;
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return run->check_count > 0 ? HR_EXIT_DONE : status;
}

static int run_columns(struct hr_rehearsal *rehearsal)
{
    struct hr_problem problem;
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        struct hr_rehearsal_column *column = &rehearsal->columns[i];
        if (!plan_run(rehearsal, column, &problem)) {
            return hr_cmd_fail(&problem);
        }
        (void)fprintf(stderr, "[%u/%u] %s: %s\n", i + 1, rehearsal->column_count, column->run->scenario.name,
                      column->run->scenario.about);
        int status = run_column(column->run);
        if (status != HR_EXIT_DONE) {
            return status;
        }
        if (has_missed_fault(column->run)) {
            mark_untested(&column->run->central.results);
        }
    }
    add_notes(rehearsal);
    return HR_EXIT_DONE;
}

int hr_rehearsal_run(struct hr_rehearsal *rehearsal)
{
    struct hr_problem problem;
    int status = hr_copy_read(&rehearsal->copy, rehearsal->folder, hr_processor_count(), &rehearsal->notes);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    rehearsal->limits = hr_limits_file_load(rehearsal->copy.limits, &problem);
    if (rehearsal->limits == NULL) {
        return hr_cmd_fail(&problem);
    }
    choose_columns(rehearsal);
    if (rehearsal->column_count == 0) {
        return hr_cmd_usage("these faults need more regions than %s has", rehearsal->folder);
    }
    return run_columns(rehearsal);
}

void hr_rehearsal_deinit(struct hr_rehearsal *rehearsal)
{
    for (uint32_t i = 0; i < rehearsal->column_count && rehearsal->columns[i].run != NULL; i++) {
        struct hr_rehearsal_column *column = &rehearsal->columns[i];
        hr_run_load_free(column->run->load);
        hr_comparisons_deinit(&column->run->central.results);
        hr_traffic_deinit(&column->traffic);
        free(column->run);
    }
    hr_limits_file_free(rehearsal->limits);
}

bool hr_rehearsal_has_held(const struct hr_rehearsal *rehearsal)
{
    bool has_held = true;
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        has_held &= hr_run_has_held(rehearsal->columns[i].run);
    }
    return has_held;
}

struct hr_caveats hr_rehearsal_caveats(const struct hr_rehearsal *rehearsal)
{
    char names[HR_NOTE_BYTES] = "";
    for (uint32_t limit = 0; limit < rehearsal->limits->limit_count; limit++) {
        for (uint32_t i = 0; i < rehearsal->column_count; i++) {
            const struct hr_limit_comparison *cell = hr_rehearsal_cell(&rehearsal->columns[i], limit);
            if (rehearsal->columns[i].run->bounds.is_unjudged[limit] && !cell->is_untested) {
                hr_findings_append(names, cell->name);
                break;
            }
        }
    }
    return hr_caveats_of(names, 0); /* a missed fault leaves its column untested */
}

uint32_t hr_rehearsal_untested(const struct hr_rehearsal *rehearsal)
{
    uint32_t count = 0;
    for (uint32_t limit = 0; limit < rehearsal->limits->limit_count; limit++) {
        bool is_untested = false;
        for (uint32_t i = 0; i < rehearsal->column_count; i++) {
            is_untested |= hr_rehearsal_cell(&rehearsal->columns[i], limit)->is_untested;
        }
        count += is_untested;
    }
    return count;
}
