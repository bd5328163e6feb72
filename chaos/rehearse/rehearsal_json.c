#include "chaos/rehearse/rehearsal.h"
#include "node/text/json_stream.h"

static void print_regions(const struct hr_copy *copy, struct hr_json *json)
{
    hr_json_begin_array_at(json, "regions");
    for (uint32_t i = 0; i < copy->listed_count; i++) {
        hr_json_begin_object(json);
        hr_json_string(json, "region", copy->regions[i].name);
        hr_json_whole(json, "nodes", copy->sizes[i]);
        hr_json_whole(json, "weight", copy->regions[i].weight);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_columns(const struct hr_rehearsal *rehearsal, struct hr_json *json)
{
    hr_json_begin_array_at(json, "faults");
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        const struct hr_run *run = rehearsal->columns[i].run;
        const struct hr_findings findings = {.central = &run->central.results, .phases = hr_run_phase_names};
        hr_json_begin_object(json);
        hr_json_string(json, "fault", run->scenario.name);
        hr_json_string(json, "about", run->scenario.about);
        hr_findings_print_limits_json(&findings, json);
        hr_run_print_checks_json(run, json);
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

static void print_advice(const struct hr_rehearsal *rehearsal, struct hr_json *json)
{
    struct hr_advice advice[HR_ADVICE_MAX];
    hr_json_begin_array_at(json, "advice");
    for (uint32_t i = 0, count = hr_rehearsal_advise(rehearsal, advice); i < count; i++) {
        const struct hr_tradeoff *remedy = advice[i].remedy;
        hr_json_begin_object(json);
        hr_json_string(json, "limit", advice[i].limit);
        hr_json_string(json, "fault", hr_drill_forms[advice[i].drill].name);
        hr_json_string(json, "figure", advice[i].harm == HR_HARM_DENIED ? "denied_under_85" : "wrongly_admitted");
        hr_json_string(json, "finding", advice[i].finding);
        if (remedy->setting != NULL) {
            hr_json_string(json, "setting", remedy->setting);
            hr_json_string(json, "price", remedy->price);
        } else {
            hr_json_string(json, "reason", remedy->price);
        }
        hr_json_end_object(json);
    }
    hr_json_end_array(json);
}

void hr_rehearsal_print_json(const struct hr_rehearsal *rehearsal, FILE *out)
{
    struct hr_json stream = hr_json_stream(out), *json = &stream;
    hr_json_begin_object(json);
    hr_json_string(json, "limits_file", rehearsal->copy.limits);
    print_regions(&rehearsal->copy, json);
    print_columns(rehearsal, json);
    print_advice(rehearsal, json);
    hr_json_begin_array_at(json, "notes");
    for (uint32_t i = 0; i < rehearsal->notes.count; i++) {
        hr_json_string(json, NULL, rehearsal->notes.texts[i]);
    }
    hr_json_end_array(json);
    hr_json_whole(json, "untested", hr_rehearsal_untested(rehearsal));
    hr_json_bool(json, "held", hr_rehearsal_has_held(rehearsal));
    hr_json_end_object(json);
    hr_json_end_line(json);
}
