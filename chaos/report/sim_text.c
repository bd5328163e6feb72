#include "chaos/report/sim_text.h"

#include <inttypes.h>

#include "chaos/check/variants.h"
#include "node/text/json_stream.h"
#include "node/text/time_text.h"

#define MS(ns) ((ns) / HR_NS_PER_MS)

static void print_strikes(const struct hr_sim_outcome *outcome, FILE *out)
{
    bool is_first = true;
    (void)fputs("faults  ", out);
    for (enum hr_sim_fault_kind strike = 0; strike < HR_STRIKE_COUNT; strike++) {
        if (outcome->strikes[strike] > 0) {
            (void)fprintf(out, "%s%s %" PRIu64, is_first ? "" : ", ", hr_strike_forms[strike].name,
                          outcome->strikes[strike]);
            is_first = false;
        }
    }
    (void)fputs(is_first ? "none\n" : "\n", out);
}

static void print_counts(const struct hr_sim_outcome *outcome, FILE *out)
{
    const struct hr_sim_counts *counts = &outcome->counts;
    (void)fprintf(out,
                  "asked %" PRIu64 ", admitted %" PRIu64 ", denied %" PRIu64 ", refused %" PRIu64 ", lost %" PRIu64
                  ", repeated %" PRIu64 ", waited %" PRIu64 ", degraded %" PRIu64 ", fast path %" PRIu64 "\n",
                  counts->asked, counts->admitted, counts->denied, counts->refused, counts->lost, counts->repeated,
                  counts->waited, counts->degraded, counts->fast_path);
    (void)fprintf(out, "crashes %" PRIu64 ", syncs %" PRIu64 ", failed syncs %" PRIu64 ", batches lost %" PRIu64 "\n",
                  counts->crashes, counts->syncs, counts->syncs_failed, counts->batches_lost);
    (void)fprintf(
        out, "judged %" PRIu64 " admissions, skipped %" PRIu64 "; judged %" PRIu64 " denials, skipped %" PRIu64 "\n",
        counts->admissions.judged, counts->admissions.skipped, counts->denials.judged, counts->denials.skipped);
    if (counts->audited > 0) {
        (void)fprintf(out, "audited %" PRIu64 " counters of quotas\n", counts->audited);
    }
    if (counts->hot.issued > 0) {
        (void)fprintf(out,
                      "hot counters: units advanced %" PRIu64 ", returned %" PRIu64 ", lost %" PRIu64
                      "; recalls %" PRIu64 "\n",
                      counts->hot.issued, counts->hot.returned, counts->hot.lost, counts->hot.recalls);
    }
}

void hr_sim_print_usage(const struct hr_bill_tally *usage, FILE *out)
{
    uint64_t figures = 0;
    for (enum hr_accuracy accuracy = 0; accuracy < HR_BILL_CLASSES; accuracy++) {
        figures += usage->classes[accuracy].figures;
    }
    for (enum hr_accuracy accuracy = 0; accuracy < HR_BILL_CLASSES && figures > 0; accuracy++) {
        const struct hr_bill_tally_class *one = &usage->classes[accuracy];
        const uint64_t per_mille = (one->figures * 1000 + figures / 2) / figures;
        (void)fprintf(out,
                      "usage %-7s %3" PRIu64 ".%" PRIu64 " %% of figures (%" PRIu64 "), wrong by %" PRIu64
                      " of %" PRIu64 " units\n",
                      hr_accuracy_name(accuracy), per_mille / 10, per_mille % 10, one->figures, one->units_wrong,
                      one->units);
    }
}

static bool is_used(const struct hr_excused *excused)
{
    return excused->skipped + excused->waived + excused->widened > 0;
}

static void print_excused(const struct hr_excused excused[HR_EXCUSE_COUNT], FILE *out)
{
    (void)fprintf(out, "%-20s %12s %12s %12s   %s\n", "excused", "skipped", "waived", "widened", "ground");
    for (enum hr_excuse excuse = HR_EXCUSE_NONE + 1; excuse < HR_EXCUSE_COUNT; excuse++) {
        const struct hr_excused *one = &excused[excuse];
        if (is_used(one)) {
            (void)fprintf(out, "  %-18s %12" PRIu64 " %12" PRIu64 " %12" PRIu64 "   %s\n", hr_excuse_forms[excuse].name,
                          one->skipped, one->waived, one->widened, hr_ground_name(hr_excuse_forms[excuse].ground));
        }
    }
}

const char *hr_sim_load_name(const struct hr_sim_options *options)
{
    return options->traffic != NULL     ? options->traffic->about
           : options->do_customers_move ? "the workload of moving customers"
           : options->has_customers     ? "the customer workload"
                                        : "the mixed workload";
}

static bool has_no_model(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)limit;
    return comparison->has_no_model;
}

static bool denies_early(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)comparison;
    struct hr_limit topped_up = *limit; /* keys with an amount or an override have their own number */
    topped_up.denies_all &= limit->amount_from.bytes == 0 && limit->override_count == 0;
    return hr_limit_denies_early(&topped_up);
}

static bool is_unshared(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)limit;
    return comparison->is_unshared;
}

static bool has_edges(const struct hr_limit_comparison *comparison, const struct hr_limit *limit)
{
    (void)comparison;
    return limit->rule.starts == HR_STARTS_CLOCK &&
           (limit->rule.algorithm == HR_FIXED_WINDOW || limit->rule.algorithm == HR_SLIDING_WINDOW);
}

static void add_unchecked(struct hr_findings *findings, const uint64_t checked[HR_CHECK_COUNT])
{
    char names[HR_NOTE_BYTES] = "";
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        if (checked[check] == 0) {
            hr_findings_append(names, hr_check_forms[check].name);
        }
    }
    if (names[0] != '\0') {
        hr_notes_add(&findings->gaps, "invariants that nothing put to the test: %s", names);
    }
}

static uint64_t count_late_faults(const struct hr_sim_told *told)
{
    uint64_t late = 0;
    for (uint32_t i = 0; i < told->schedule->count; i++) {
        late += told->schedule->all[i].from >= told->options->lasts_ns;
    }
    return late;
}

struct hr_caveats hr_sim_caveats(const struct hr_sim_told *told)
{
    return hr_caveats_of("", count_late_faults(told));
}

bool hr_sim_is_incomplete(const struct hr_sim_told *told)
{
    return hr_comparisons_untested(&told->outcome->central) > 0 || count_late_faults(told) > 0;
}

static void add_late_faults(const struct hr_sim_told *told, struct hr_findings *findings)
{
    hr_findings_add_count(findings, count_late_faults(told),
                          "faults that were not injected, being after the run's end");
    hr_findings_add_count(findings, told->outcome->untriggered,
                          "faults that were not injected, since their transfer never came");
    hr_findings_add_count(findings,
                          hr_schedule_count_open(told->schedule, told->options->lasts_ns) +
                              hr_schedule_count_open(&told->outcome->triggered, told->options->lasts_ns),
                          "faults that outlast the run, so that recovery was not checked");
}

void hr_sim_find(const struct hr_sim_told *told, struct hr_findings *ret_findings)
{
    const struct hr_sim_options *options = told->options;
    const struct hr_sim_outcome *outcome = told->outcome;
    uint64_t checked[HR_CHECK_COUNT];
    *ret_findings = (struct hr_findings){.central = &outcome->central, .phases = hr_phase_names};
    add_late_faults(told, ret_findings);
    hr_findings_add_gaps(ret_findings, options->limits, options->traffic,
                         outcome->counts.lost + outcome->counts.refused);
    hr_findings_add_limits(ret_findings, options->limits, is_unshared,
                           "not shared between regions, which takes 2 regions of 2 nodes");
    if (options->shape.nodes > 1 && !options->has_right_clocks) {
        hr_findings_add_limits(ret_findings, options->limits, has_edges,
                               "this workload's clocks are seconds off, which shows as wrong decisions of");
    }
    hr_findings_add_limits(ret_findings, options->limits, has_no_model, "compared, but not covered by the invariants");
    hr_findings_add_limits(ret_findings, options->limits, denies_early,
                           "compared, but the invariants cover only their admissions");
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        checked[check] = outcome->verdicts[check].checked;
    }
    add_unchecked(ret_findings, checked);
    hr_findings_add_count(ret_findings, outcome->counts.admissions.skipped,
                          "admissions that the invariants could not judge");
    hr_findings_add_count(ret_findings, outcome->counts.denials.skipped, "denials that the invariants could not judge");
}

void hr_sim_print_sum(const struct hr_comparisons *sum, uint64_t unanswered, const uint64_t checked[HR_CHECK_COUNT],
                      FILE *out)
{
    struct hr_findings findings = {.central = sum, .phases = hr_phase_names};
    hr_findings_add_count(&findings, unanswered, HR_FINDINGS_UNANSWERED);
    add_unchecked(&findings, checked);
    (void)fputc('\n', out);
    hr_findings_print(&findings, out);
    (void)fputc('\n', out);
}

void hr_sim_print(const struct hr_sim_told *told, FILE *out)
{
    const struct hr_sim_options *options = told->options;
    const struct hr_sim_outcome *outcome = told->outcome;
    struct hr_findings findings;
    bool has_failed = outcome->first != HR_CHECK_COUNT;
    (void)fprintf(out, "seed %" PRIu64 ": %s, trace %016" PRIx64 ", %u regions of %u nodes, %" PRId64 " s, %u faults\n",
                  options->seed, has_failed ? "FAILED" : "passed", outcome->trace, options->shape.regions,
                  options->shape.nodes, options->lasts_ns / HR_NS_PER_S, told->schedule->count);
    (void)fprintf(out, "load: %s\n", hr_sim_load_name(options));
    if (options->start_ns != 0) {
        char start[HR_INSTANT_TEXT_BYTES];
        hr_instant_text((struct hr_wall){options->start_ns}, start);
        (void)fprintf(out, "start: %s\n", start);
    }
    (void)fputc('\n', out);
    hr_sim_find(told, &findings);
    hr_findings_print(&findings, out);
    (void)fputc('\n', out);
    print_strikes(outcome, out);
    for (uint32_t i = 0; i < outcome->triggered.count; i++) {
        (void)fputs("triggered", out);
        hr_striking_print(&outcome->triggered.all[i], options->shape, out);
    }
    print_counts(outcome, out);
    hr_sim_print_usage(&outcome->usage, out);
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        const struct hr_verdict *verdict = &outcome->verdicts[check];
        const char *word = verdict->violated > 0 ? "VIOLATED" : verdict->checked > 0 ? "held" : "unchecked";
        (void)fprintf(out, "  %-24s %-9s %12" PRIu64 " checks", hr_check_forms[check].name, word, verdict->checked);
        if (verdict->skipped > 0) {
            (void)fprintf(out, ", %" PRIu64 " skipped", verdict->skipped);
        }
        if (verdict->violated > 0) {
            (void)fprintf(out, ", %" PRIu64 " violations, first at %" PRId64 " ms: %s", verdict->violated,
                          MS(verdict->first_at), verdict->first);
        }
        (void)fputc('\n', out);
    }
    print_excused(outcome->excused, out);
    if (!has_failed && hr_sim_is_incomplete(told)) {
        const struct hr_caveats caveats = hr_sim_caveats(told);
        (void)fputs("\nverdict: passed", out);
        hr_findings_print_untested(&outcome->central, out);
        (void)fprintf(out, "%s\n", caveats.text);
    }
}

/* --- JSON --- */

static void json_verdict(const struct hr_check_form *form, const struct hr_verdict *verdict, struct hr_json *json)
{
    hr_json_begin_object(json);
    hr_json_string(json, "name", form->name);
    hr_json_whole(json, "checked", verdict->checked);
    hr_json_whole(json, "violated", verdict->violated);
    hr_json_whole(json, "skipped", verdict->skipped);
    if (verdict->violated > 0) {
        hr_json_signed(json, "first_ms", MS(verdict->first_at));
        hr_json_string(json, "first", verdict->first);
    }
    hr_json_end_object(json);
}

static void json_judged(const struct hr_sim_judged *answers, const char *key, struct hr_json *json)
{
    hr_json_begin_object_at(json, key);
    hr_json_whole(json, "judged", answers->judged);
    hr_json_whole(json, "skipped", answers->skipped);
    hr_json_end_object(json);
}

static void json_verdicts(const struct hr_sim_outcome *outcome, struct hr_json *json)
{
    hr_json_begin_array_at(json, "invariants");
    for (enum hr_check check = 0; check < HR_CHECK_COUNT; check++) {
        json_verdict(&hr_check_forms[check], &outcome->verdicts[check], json);
    }
    hr_json_end_array(json);
    json_judged(&outcome->counts.admissions, "admissions", json);
    json_judged(&outcome->counts.denials, "denials", json);
}

static void json_usage(const struct hr_bill_tally *usage, struct hr_json *json)
{
    hr_json_begin_object_at(json, "usage");
    for (enum hr_accuracy accuracy = 0; accuracy < HR_BILL_CLASSES; accuracy++) {
        const struct hr_bill_tally_class *one = &usage->classes[accuracy];
        hr_json_begin_object_at(json, hr_accuracy_name(accuracy));
        hr_json_whole(json, "figures", one->figures);
        hr_json_whole(json, "units", one->units);
        hr_json_whole(json, "units_wrong", one->units_wrong);
        hr_json_end_object(json);
    }
    hr_json_end_object(json);
}

static void json_strike(const struct hr_striking *striking, struct hr_sim_shape shape, struct hr_json *json)
{
    const struct hr_strike_form *form = &hr_strike_forms[striking->strike];
    char place[HR_SIM_PLACE_BYTES_MAX];
    hr_json_begin_object(json);
    hr_json_signed(json, "from_ms", MS(striking->from));
    hr_json_signed(json, "until_ms", MS(striking->until));
    hr_json_string(json, "kind", form->name);
    hr_json_begin_array_at(json, "places");
    for (uint32_t k = 0; k < form->places; k++) {
        hr_sim_place_print(striking->places[k], shape, place);
        hr_json_string(json, NULL, place);
    }
    hr_json_end_array(json);
    if (form->unit[0] != '\0') {
        hr_json_signed(json, "number", striking->number);
        hr_json_string(json, "unit", form->unit);
    }
    if (hr_striking_has_trigger(striking)) {
        hr_json_begin_object_at(json, "on");
        hr_json_string(json, "transfer", hr_transfer_names[striking->trigger.transfer]);
        hr_json_whole(json, "message", striking->trigger.message);
        hr_json_string(json, "end", striking->trigger.strikes_sender ? "sender" : "receiver");
        hr_json_end_object(json);
    }
    hr_json_end_object(json);
}

static void json_strikes(const struct hr_sim_told *told, struct hr_json *json)
{
    hr_json_begin_array_at(json, "faults");
    for (uint32_t i = 0; i < told->schedule->count; i++) {
        json_strike(&told->schedule->all[i], told->options->shape, json);
    }
    hr_json_end_array(json);
    hr_json_whole(json, "triggered", told->outcome->triggered.count);
    hr_json_whole(json, "untriggered", told->outcome->untriggered);
}

static void json_timelines(const struct hr_sim_told *told, struct hr_json *json)
{
    hr_json_signed(json, "slot_ms", MS(told->options->lasts_ns / HR_SIM_SLOTS));
    hr_json_begin_array_at(json, "timelines");
    for (uint32_t i = 0; i < told->outcome->timeline_count; i++) {
        const struct hr_sim_timeline *timeline = &told->outcome->timelines[i];
        hr_json_begin_object(json);
        hr_json_text(json, "limit", told->options->limits->limits[timeline->limit].name);
        hr_json_begin_array_at(json, "offered");
        for (uint32_t slot = 0; slot < HR_SIM_SLOTS; slot++) {
            hr_json_whole(json, NULL, timeline->slots[slot].offered);
        }
        hr_json_end_array(json);
        hr_json_begin_array_at(json, "admitted");
        for (uint32_t slot = 0; slot < HR_SIM_SLOTS; slot++) {
            hr_json_whole(json, NULL, timeline->slots[slot].admitted);
        }
        hr_json_end_array(json);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void json_latency(const struct hr_sim_outcome *outcome, struct hr_json *json)
{
    hr_json_begin_object_at(json, "latency_us");
    for (enum hr_phase phase = 0; phase < HR_PHASE_COUNT; phase++) {
        hr_latency_print_json(&outcome->latency[phase], hr_phase_names[phase], json);
    }
    hr_json_end_object(json);
}

static void json_excuses(const struct hr_sim_outcome *outcome, struct hr_json *json)
{
    hr_json_begin_array_at(json, "excuses");
    for (enum hr_excuse excuse = HR_EXCUSE_NONE + 1; excuse < HR_EXCUSE_COUNT; excuse++) {
        const struct hr_excuse_form *form = &hr_excuse_forms[excuse];
        const struct hr_excused *one = &outcome->excused[excuse];
        if (is_used(one)) {
            hr_json_begin_object(json);
            hr_json_string(json, "name", form->name);
            hr_json_whole(json, "skipped", one->skipped);
            hr_json_whole(json, "waived", one->waived);
            hr_json_whole(json, "widened", one->widened);
            hr_json_string(json, "ground", hr_ground_name(form->ground));
            hr_json_string(json, "text", form->text);
            hr_json_end_object(json);
        }
    }
    hr_json_end_array(json);
}

static void json_counts(const struct hr_sim_outcome *outcome, struct hr_json *json)
{
    const struct hr_sim_counts *counts = &outcome->counts;
    hr_json_whole(json, "asked", counts->asked);
    hr_json_whole(json, "admitted", counts->admitted);
    hr_json_whole(json, "denied", counts->denied);
    hr_json_whole(json, "refused", counts->refused);
    hr_json_whole(json, "lost", counts->lost);
    hr_json_whole(json, "repeated", counts->repeated);
    hr_json_whole(json, "waited", counts->waited);
    hr_json_whole(json, "crashes", counts->crashes);
    hr_json_whole(json, "fast_path", counts->fast_path);
    hr_json_begin_object_at(json, "busiest_node");
    hr_json_whole(json, "messages", outcome->busiest.messages);
    hr_json_whole(json, "bytes", outcome->busiest.bytes);
    hr_json_end_object(json);
}

void hr_sim_print_json(const struct hr_sim_told *told, FILE *out)
{
    const struct hr_sim_options *options = told->options;
    struct hr_json stream = hr_json_stream(out), *json = &stream;
    struct hr_findings findings;
    char trace[17];
    hr_sim_find(told, &findings);
    (void)snprintf(trace, sizeof(trace), "%016" PRIx64, told->outcome->trace);

    hr_json_begin_object(json);
    hr_json_whole(json, "seed", options->seed);
    hr_json_bool(json, "passed", told->outcome->first == HR_CHECK_COUNT);
    hr_json_string(json, "trace", trace);
    hr_json_whole(json, "regions", options->shape.regions);
    hr_json_whole(json, "nodes", options->shape.nodes);
    hr_json_signed(json, "seconds", options->lasts_ns / HR_NS_PER_S);
    hr_json_whole(json, "rps", options->rps);
    hr_json_string(json, "limits", told->limits_name);
    hr_json_string(json, "command", told->command);
    json_counts(told->outcome, json);
    hr_findings_print_json(&findings, json);
    json_verdicts(told->outcome, json);
    json_usage(&told->outcome->usage, json);
    json_strikes(told, json);
    json_timelines(told, json);
    json_latency(told->outcome, json);
    json_excuses(told->outcome, json);
    hr_json_end_object(json);
    hr_json_end_line(json);
}
