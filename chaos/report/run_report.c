#include <stdio.h>
#include <string.h>

#include "chaos/live/run.h"
#include "node/text/json_stream.h"

void hr_run_strike_title(const struct hr_run *run, const struct hr_strike_plan *strike,
                         char ret_title[HR_RUN_TITLE_BYTES])
{
    const struct hr_fault_plan *fault = &run->scenario.faults[strike->fault];
    uint32_t node = run->struck[strike->strike].node;
    const char *subject = node < run->local.plan.node_count ? run->local.plan.nodes[node].name : fault->subject;
    (void)snprintf(ret_title, HR_RUN_TITLE_BYTES, "%s %s%s%s", hr_deed_name(fault->deed), subject,
                   fault->argument[0] != '\0' ? " " : "", fault->argument);
}

void hr_run_print_strike(const struct hr_run *run, const struct hr_strike_plan *strike)
{
    char title[HR_RUN_TITLE_BYTES];
    hr_ns at = hr_run_load_elapsed(run->load);
    if (run->is_quiet) {
        return;
    }
    hr_run_strike_title(run, strike, title);
    (void)printf("%4lld.%lld s  %s%s\n", (long long)(at / HR_NS_PER_S),
                 (long long)(at % HR_NS_PER_S / (HR_NS_PER_S / 10)), strike->is_over ? "end of " : "", title);
    (void)fflush(stdout); /* whether it could be written, main asks at the end */
}

static void print_phase(const struct hr_run *run, const struct hr_run_phase *phase)
{
    for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
        const struct hr_run_slot *slot = &phase->regions[region];
        (void)printf("%-8s %-8s %9u %9u %9u %9u\n", phase->name, run->local.plan.regions[region], slot->offered,
                     slot->admitted, slot->denied, hr_run_unanswered(slot));
    }
    if (!hr_run_has_cap(run)) {
        return;
    }
    unsigned long long over = phase->admitted > phase->bound ? phase->admitted - phase->bound : 0;
    (void)printf("%-8s %-8s %9s %9llu %31s%llu, overshoot %llu\n", phase->name, "all", "",
                 (unsigned long long)phase->admitted, "cap ", (unsigned long long)phase->bound, over);
}

void hr_run_print_load(const struct hr_run *run, FILE *out)
{
    const struct hr_scenario *scenario = &run->scenario;
    const struct hr_scenario_customers *customers = &scenario->customers;
    if (run->traffic != NULL) {
        (void)fprintf(out, "load: %s", run->traffic->about);
        return;
    }
    if (customers->count > 0) {
        (void)fprintf(out, "%s global limit for each of %u customers: burst %llu, sustained rate %s",
                      customers->is_strict ? "strict" : "loose", customers->count, (unsigned long long)customers->burst,
                      customers->rate_text);
    } else {
        (void)fprintf(out, "strict global cap: burst %llu, sustained rate %llu/s", (unsigned long long)scenario->burst,
                      (unsigned long long)scenario->cap_per_second);
    }
    (void)fprintf(out, "; load %llu/s per region", (unsigned long long)scenario->load_per_second);
}

static uint32_t count_late_faults(const struct hr_run *run)
{
    uint32_t late = 0;
    for (uint32_t i = 0; i < run->scenario.fault_count; i++) {
        late += run->scenario.faults[i].at >= run->scenario.lasts;
    }
    return late;
}

struct hr_caveats hr_run_caveats(const struct hr_run *run)
{
    const struct hr_comparisons *results = &run->central.results;
    char names[HR_NOTE_BYTES] = "";
    for (uint32_t i = 0; i < results->limit_count; i++) {
        if (run->bounds.is_unjudged[i] && !results->limits[i].is_untested) {
            hr_findings_append(names, results->limits[i].name);
        }
    }
    return hr_caveats_of(names, count_late_faults(run));
}

bool hr_run_is_incomplete(const struct hr_run *run)
{
    return hr_comparisons_untested(&run->central.results) > 0 || hr_run_caveats(run).text[0] != '\0';
}

void hr_run_find(const struct hr_run *run, struct hr_findings *ret_findings)
{
    const struct hr_run_slot total = hr_run_total(run);
    *ret_findings = (struct hr_findings){.central = &run->central.results, .phases = hr_run_phase_names};
    hr_findings_add_count(ret_findings, count_late_faults(run),
                          "faults that were not injected, being after the run's end");
    hr_findings_add_gaps(ret_findings, run->limits, run->traffic, hr_run_unanswered(&total));
    if (run->traffic != NULL) {
        hr_notes_add(&ret_findings->gaps, "the checks %s need the scenario's own limit and load",
                     run->scenario.is_masked ? "cap, burst, reserve and ledger"
                                             : "cap, burst, reserve, ledger and denied_under_85");
    }
    if (run->floods.spent_keys > 0 && run->floods.counts.inexact == 0) {
        hr_notes_add(&ret_findings->gaps, "the flood was no overload: all its %llu answers were exact",
                     (unsigned long long)run->floods.counts.answers);
    }
    if (run->floods.is_served_skipped) {
        const struct hr_flood_cpu cpu = run->floods.cpu;
        hr_notes_add(
            &ret_findings->gaps,
            "served was missed, but is not judged: the nodes got only %llu %% of the CPU time that they needed",
            (unsigned long long)(100 * cpu.running_ns / (cpu.running_ns + cpu.waiting_ns)));
    }
    if (run->scenario.is_masked) {
        hr_run_masked_add_gaps(run, ret_findings);
    }
    if (run->bounds.unjudged[0] != '\0') {
        hr_notes_add(&ret_findings->gaps, "compared, but held to no bound under these faults: %s",
                     run->bounds.unjudged);
    }
    if (run->scenario.has_widened_faults) {
        hr_notes_add(&ret_findings->gaps, "loss, delay and narrow acted on the links between all regions");
    }
}

void hr_run_print(const struct hr_run *run)
{
    struct hr_findings findings;
    hr_run_find(run, &findings);
    (void)printf("\n%s: %s\n", run->scenario.name, run->scenario.about);
    hr_run_print_load(run, stdout);
    (void)fputs("\n\n", stdout);
    hr_findings_print(&findings, stdout);
    (void)printf("\n%-8s %-8s %9s %9s %9s %9s\n", "phase", "region", "offered", "admitted", "denied", "no answer");
    for (uint32_t i = 0; i < run->phase_count; i++) {
        print_phase(run, &run->phases[i]);
    }
    (void)printf("\n%-16s %-34s %-26s %s\n", "check", "bound", "measured", "verdict");
    for (uint32_t i = 0; i < run->check_count; i++) {
        const struct hr_run_check *check = &run->checks[i];
        (void)printf("%-16s %-34s %-26s %s\n", check->name, check->bound, check->measured,
                     check->is_held ? "held" : "VIOLATED");
        if (check->example[0] != '\0') {
            (void)printf("  %s\n", check->example);
        }
    }
    if (hr_run_has_held(run) && hr_run_is_incomplete(run)) {
        const struct hr_caveats caveats = hr_run_caveats(run);
        (void)fputs("\nverdict: held", stdout);
        hr_findings_print_untested(&run->central.results, stdout);
        (void)puts(caveats.text);
    }
}

static void print_phase_json(const struct hr_run *run, const struct hr_run_phase *phase, struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_string(json, "phase", phase->name);
    hr_json_signed(json, "from_ms", phase->from / HR_NS_PER_MS);
    hr_json_signed(json, "to_ms", phase->to / HR_NS_PER_MS);
    hr_json_begin_array_at(json, "regions");
    for (uint32_t region = 0; region < run->local.plan.region_count; region++) {
        const struct hr_run_slot *slot = &phase->regions[region];
        hr_json_begin_object(json);
        hr_json_string(json, "region", run->local.plan.regions[region]);
        hr_json_whole(json, "offered", slot->offered);
        hr_json_whole(json, "admitted", slot->admitted);
        hr_json_whole(json, "denied", slot->denied);
        hr_json_whole(json, "no_answer", hr_run_unanswered(slot));
        hr_json_whole(json, "degraded", slot->degraded);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
    hr_json_whole(json, "admitted", phase->admitted);
    if (hr_run_has_cap(run)) {
        hr_json_whole(json, "cap", phase->bound);
    }
    hr_latency_print_json(phase->latency, "latency_us", json);
    hr_json_end_object(json);
}

void hr_run_print_checks_json(const struct hr_run *run, struct hr_json *json)
{
    hr_json_begin_array_at(json, "checks");
    for (uint32_t i = 0; i < run->check_count; i++) {
        const struct hr_run_check *check = &run->checks[i];
        hr_json_begin_object(json);
        hr_json_string(json, "check", check->name);
        hr_json_string(json, "bound", check->bound);
        hr_json_string(json, "measured", check->measured);
        hr_json_bool(json, "held", check->is_held);
        if (check->example[0] != '\0') {
            hr_json_string(json, "example", check->example);
        }
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
    hr_json_bool(json, "held", hr_run_has_held(run));
}

void hr_run_print_json(const struct hr_run *run)
{
    struct hr_json stream = hr_json_stream(stdout), *json = &stream;
    struct hr_findings findings;
    hr_run_find(run, &findings);

    hr_json_begin_object(json);
    hr_json_string(json, "scenario", run->scenario.name);
    hr_json_string(json, "command", run->command);
    hr_json_begin_array_at(json, "phases");
    for (uint32_t i = 0; i < run->phase_count; i++) {
        print_phase_json(run, &run->phases[i], json);
    }
    hr_json_end_array(json);
    hr_findings_print_json(&findings, json);
    hr_run_print_checks_json(run, json);
    hr_json_end_object(json);
    hr_json_end_line(json);
}
