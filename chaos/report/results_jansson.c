#include "chaos/report/results_jansson.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool copy(const json_t *text, char *ret_text, size_t room)
{
    const char *from = json_string_value(text);
    if (from == NULL || strlen(from) >= room) {
        return false;
    }
    memcpy(ret_text, from, strlen(from) + 1);
    return true;
}

/* Adds the number of that key to *sum. */
static bool add(const json_t *object, const char *key, uint64_t *sum)
{
    const json_t *value = json_object_get(object, key);
    json_int_t number = json_integer_value(value);
    if (!json_is_integer(value) || number < 0 || (uint64_t)number > UINT64_MAX - *sum) {
        return false;
    }
    *sum += (uint64_t)number;
    return true;
}

/* Lines of older versions have no comparison with a central limiter. */
static bool add_comparison(const json_t *run, uint64_t *wrongly_admitted, uint64_t *wrongly_denied)
{
    const json_t *central = json_object_get(run, "central");
    return central == NULL ||
           (add(central, "wrongly_admitted", wrongly_admitted) && add(central, "wrongly_denied", wrongly_denied));
}

/* Room for one more of `bytes` each in an array of `count`, which grows by doubling. NULL: there are too many, or there
 * is no memory. */
static void *grow(void *array, uint32_t count, size_t bytes)
{
    if (count == HR_RESULTS_KEPT_MAX) {
        return NULL;
    }
    bool is_full = (count & (count - 1)) == 0;
    return is_full ? realloc(array, (count > 0 ? (size_t)count * 2 : 1) * bytes) : array;
}

/* --- of sim --- */

static enum hr_check find_check(const char *name)
{
    enum hr_check check = 0;
    while (check < HR_CHECK_COUNT && strcmp(hr_check_forms[check].name, name) != 0) {
        check++;
    }
    return check;
}

static bool add_invariants(struct hr_results *results, const json_t *invariants, enum hr_check *ret_first)
{
    size_t i;
    const json_t *invariant;
    *ret_first = HR_CHECK_COUNT;
    json_array_foreach(invariants, i, invariant)
    {
        const char *name = json_string_value(json_object_get(invariant, "name"));
        enum hr_check check = name != NULL ? find_check(name) : HR_CHECK_COUNT;
        uint64_t violated = 0;
        if (check == HR_CHECK_COUNT || !add(invariant, "checked", &results->checked[check]) ||
            !add(invariant, "violated", &violated)) {
            return false;
        }
        results->violated[check] += violated;
        if (violated > 0 && check < *ret_first) {
            *ret_first = check;
        }
    }
    return json_is_array(invariants);
}

static bool add_strikes(struct hr_results *results, const json_t *faults)
{
    size_t i;
    const json_t *fault;
    json_array_foreach(faults, i, fault)
    {
        const char *kind = json_string_value(json_object_get(fault, "kind"));
        enum hr_sim_fault_kind strike;
        if (kind == NULL || !hr_strike_find(hr_span_of(kind), &strike)) {
            return false;
        }
        results->strikes[strike]++;
    }
    return json_is_array(faults);
}

static bool add_phase(struct hr_limit_comparison *limit, const json_t *counts)
{
    const char *name = json_string_value(json_object_get(counts, "phase"));
    for (enum hr_phase phase = 0; name != NULL && phase < HR_PHASE_COUNT; phase++) {
        struct hr_comparison *sum = &limit->phases[phase];
        if (strcmp(name, hr_phase_names[phase]) == 0) {
            return add(counts, "decided", &sum->decided) && add(counts, "admitted", &sum->admitted) &&
                   add(counts, "central_admitted", &sum->central_admitted) &&
                   add(counts, "wrongly_admitted", &sum->wrongly_admitted) &&
                   add(counts, "wrongly_denied", &sum->wrongly_denied) &&
                   add(counts, "denied_under_85", &sum->denied_under_85) &&
                   (json_object_get(counts, "unanswered") == NULL || add(counts, "unanswered", &sum->unanswered));
        }
    }
    return false;
}

/* Lines of older versions have none. */
static bool add_limits(struct hr_results *results, const json_t *limits)
{
    bool is_good = true;
    for (size_t i = 0; is_good && i < json_array_size(limits); i++) {
        const json_t *limit = json_array_get(limits, i), *phases = json_object_get(limit, "phases");
        struct hr_limit_comparison part = {.is_shadow = json_is_true(json_object_get(limit, "shadow")),
                                           .is_unshared = json_is_false(json_object_get(limit, "shared")),
                                           .is_untested = json_is_true(json_object_get(limit, "untested")),
                                           .was_exhausted = json_is_true(json_object_get(limit, "exhausted"))};
        is_good = copy(json_object_get(limit, "limit"), part.name, sizeof(part.name)) &&
                  hr_limit_name_is_valid(hr_span_of(part.name));
        for (size_t k = 0; is_good && k < json_array_size(phases); k++) {
            is_good = add_phase(&part, json_array_get(phases, k));
        }
        is_good = is_good && hr_comparisons_add(&results->central, &part);
    }
    return is_good;
}

static enum hr_err keep_failure(struct hr_results *results, const json_t *run, enum hr_check first)
{
    struct hr_results_failure *grown = grow(results->failures, results->failure_count, sizeof(*grown));
    if (grown == NULL) {
        return HR_E_TOO_MANY;
    }
    results->failures = grown;
    struct hr_results_failure *failure = &grown[results->failure_count];
    const char *check = first < HR_CHECK_COUNT ? hr_check_forms[first].name : "";
    (void)snprintf(failure->check, sizeof(failure->check), "%s", check);
    if (!copy(json_object_get(run, "command"), failure->command, sizeof(failure->command))) {
        return HR_E_INVALID;
    }
    results->failure_count++;
    return HR_OK;
}

static enum hr_err add_sim(struct hr_results *results, const json_t *run)
{
    const json_t *passed = json_object_get(run, "passed");
    enum hr_check first;
    bool is_good = json_is_boolean(passed) && add(run, "seconds", &results->seconds) &&
                   add(run, "asked", &results->asked) && add(run, "admitted", &results->admitted) &&
                   add(run, "denied", &results->denied) && add(run, "refused", &results->refused) &&
                   add(run, "lost", &results->lost) && add(run, "crashes", &results->crashes) &&
                   add_comparison(run, &results->wrongly_admitted, &results->wrongly_denied) &&
                   add_limits(results, json_object_get(json_object_get(run, "central"), "limits")) &&
                   add_invariants(results, json_object_get(run, "invariants"), &first) &&
                   add_strikes(results, json_object_get(run, "faults"));
    if (!is_good) {
        return HR_E_INVALID;
    }
    results->sims++;
    results->sims_failed += json_is_false(passed);
    return json_is_true(passed) ? HR_OK : keep_failure(results, run, first);
}

/* --- of run --- */

static bool read_check(const json_t *check, struct hr_results_check *ret_check)
{
    const json_t *held = json_object_get(check, "held");
    ret_check->is_held = json_is_true(held);
    return json_is_boolean(held) && copy(json_object_get(check, "check"), ret_check->name, sizeof(ret_check->name)) &&
           copy(json_object_get(check, "bound"), ret_check->bound, sizeof(ret_check->bound)) &&
           copy(json_object_get(check, "measured"), ret_check->measured, sizeof(ret_check->measured));
}

static bool read_scenario(const json_t *run, struct hr_results_scenario *ret_scenario)
{
    const json_t *held = json_object_get(run, "held"), *checks = json_object_get(run, "checks");
    *ret_scenario = (struct hr_results_scenario){.is_held = json_is_true(held),
                                                 .is_compared = json_object_get(run, "central") != NULL};
    ret_scenario->check_count = (uint32_t)json_array_size(checks);
    bool is_good = json_is_boolean(held) && json_array_size(checks) <= HR_RESULTS_CHECKS_MAX &&
                   add_comparison(run, &ret_scenario->wrongly_admitted, &ret_scenario->wrongly_denied) &&
                   copy(json_object_get(run, "scenario"), ret_scenario->name, sizeof(ret_scenario->name));
    for (uint32_t i = 0; is_good && i < ret_scenario->check_count; i++) {
        is_good = read_check(json_array_get(checks, i), &ret_scenario->checks[i]);
    }
    return is_good && json_is_array(checks);
}

static enum hr_err add_scenario(struct hr_results *results, const json_t *run)
{
    struct hr_results_scenario *grown = grow(results->scenarios, results->scenario_count, sizeof(*grown));
    if (grown == NULL) {
        return HR_E_TOO_MANY;
    }
    results->scenarios = grown;
    if (!read_scenario(run, &grown[results->scenario_count])) {
        return HR_E_INVALID;
    }
    results->scenario_count++;
    return HR_OK;
}

/* --- both --- */

enum hr_err hr_results_add(struct hr_results *results, struct hr_span line)
{
    json_t *run = json_loadb(line.at, line.bytes, JSON_REJECT_DUPLICATES, NULL);
    if (run == NULL) {
        return HR_E_INVALID;
    }
    bool is_scenario = json_object_get(run, "scenario") != NULL;
    enum hr_err err = is_scenario ? add_scenario(results, run) : add_sim(results, run);
    json_decref(run);
    return err;
}

bool hr_results_held(const struct hr_results *results)
{
    bool has_held = results->sims_failed == 0;
    for (uint32_t i = 0; i < results->scenario_count; i++) {
        has_held = has_held && results->scenarios[i].is_held;
    }
    return has_held;
}

void hr_results_deinit(struct hr_results *results)
{
    hr_comparisons_deinit(&results->central);
    free(results->failures);
    free(results->scenarios);
    *results = (struct hr_results){0};
}
