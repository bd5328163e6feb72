#include "chaos/rehearse/rehearsal.h"
#include "node/text/value_text.h"

static void print_regions(const struct hr_copy *copy, FILE *out)
{
    for (uint32_t i = 0; i < copy->listed_count; i++) {
        (void)fprintf(out, "%s{\"region\":\"%s\",\"nodes\":%u,\"weight\":%u}", i > 0 ? "," : "", copy->regions[i].name,
                      copy->sizes[i], copy->regions[i].weight);
    }
}

static void print_columns(const struct hr_rehearsal *rehearsal, FILE *out)
{
    for (uint32_t i = 0; i < rehearsal->column_count; i++) {
        const struct hr_run *run = rehearsal->columns[i].run;
        const struct hr_findings findings = {.central = &run->central.results, .phases = hr_run_phase_names};
        (void)fprintf(out, "%s{\"fault\":\"%s\",\"about\":\"%s\",", i > 0 ? "," : "", run->scenario.name,
                      run->scenario.about);
        hr_findings_print_limits_json(&findings, out);
        (void)fputc(',', out);
        hr_run_print_checks_json(run, out);
        (void)fputc('}', out);
    }
}

static void print_advice(const struct hr_rehearsal *rehearsal, FILE *out)
{
    struct hr_advice advice[HR_ADVICE_MAX];
    for (uint32_t i = 0, count = hr_rehearsal_advise(rehearsal, advice); i < count; i++) {
        const struct hr_tradeoff *remedy = advice[i].remedy;
        (void)fprintf(out, "%s{\"limit\":\"%s\",\"fault\":\"%s\",\"figure\":\"%s\",\"finding\":\"%s\",",
                      i > 0 ? "," : "", advice[i].limit, hr_drill_forms[advice[i].drill].name,
                      advice[i].harm == HR_HARM_DENIED ? "denied_under_85" : "wrongly_admitted", advice[i].finding);
        if (remedy->setting != NULL) {
            (void)fprintf(out, "\"setting\":\"%s\",\"price\":\"%s\"}", remedy->setting, remedy->price);
        } else {
            (void)fprintf(out, "\"reason\":\"%s\"}", remedy->price);
        }
    }
}

void hr_rehearsal_print_json(const struct hr_rehearsal *rehearsal, FILE *out)
{
    (void)fputs("{\"limits_file\":", out);
    hr_text_print_json(out, hr_span_of(rehearsal->copy.limits));
    (void)fputs(",\"regions\":[", out);
    print_regions(&rehearsal->copy, out);
    (void)fputs("],\"faults\":[", out);
    print_columns(rehearsal, out);
    (void)fputs("],\"advice\":[", out);
    print_advice(rehearsal, out);
    (void)fputs("],\"notes\":[", out);
    for (uint32_t i = 0; i < rehearsal->notes.count; i++) {
        (void)fputs(i > 0 ? "," : "", out);
        hr_text_print_json(out, hr_span_of(rehearsal->notes.texts[i]));
    }
    (void)fprintf(out, "],\"untested\":%u,\"held\":%s}\n", hr_rehearsal_untested(rehearsal),
                  hr_rehearsal_has_held(rehearsal) ? "true" : "false");
}
