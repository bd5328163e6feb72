#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/commands.h"
#include "cli/replay/cases_yaml.h"
#include "cli/replay/replay.h"
#include "node/text/json_stream.h"
#include "node/text/value_text.h"

static const struct hr_help help = {
    .before = "usage: headroom test [OPTION...] CASES.yaml...\n"
              "\n"
              "Runs test cases (timed requests and expected answers) against the limits file that each\n"
              "names, under a virtual clock, and prints what differs.\n",
    .after =
        "  limits: limits.yaml\n"
        "  tests:\n"
        "    - name: a burst passes, then two a second\n"
        "      steps:\n"
        "        - {attributes: {api_key: k1}, times: 8, expect: {allowed: 5, denied: 3}}\n"
        "        - {at: 1.1s, attributes: {api_key: k1}, expect: {allowed: true, limits: {key-rps: {remaining: 1}}}}\n"
        "        - {op: reset, attributes: {api_key: k1}, limits: [key-rps], expect: {reset: true}}\n"
        "\n"
        "Exit status: 0 all tests passed, 1 something differs, 2 wrong usage or invalid input.\n",
};

/* Room for the counters of one test, which a person wrote. */
#define COUNTERS_MAX (1024 * 1024)

struct run {
    bool is_json;
    struct hr_json json;
    uint32_t tests, failed, differences;
    /* where it is */
    const char *path;
    const struct hr_cases *cases;
    const struct hr_case_test *test;
    uint32_t step; /* counted from 0 */
    struct hr_replay *replay;
    struct hr_problem problem;
};

/* Values as text */

struct value {
    char text[HR_LIMIT_NAME_BYTES_MAX + 1]; /* a limit's name is the longest */
    bool is_string;                         /* in JSON */
};

static struct value literal_of(const char *text)
{
    struct value value = {.is_string = false};
    (void)snprintf(value.text, sizeof(value.text), "%s", text);
    return value;
}

static struct value string_of(struct hr_span text)
{
    struct value value = {.is_string = true};
    (void)snprintf(value.text, sizeof(value.text), "%.*s", (int)text.bytes, text.at);
    return value;
}

static struct value value_of(const struct run *run, enum hr_want_field field, int64_t number)
{
    enum hr_want_kind kind = hr_want_field_kind(field);
    if (kind == HR_WANT_BOOL) {
        return literal_of(number != 0 ? "true" : "false");
    }
    if (kind == HR_WANT_ACTION) {
        return string_of(hr_span_of(hr_action_name((enum hr_action)number)));
    }
    if (kind == HR_WANT_MODE) {
        return string_of(hr_span_of(hr_mode_name((enum hr_mode)number)));
    }
    if (kind == HR_WANT_REASON) {
        return number == HR_REASON_NONE ? literal_of("null")
                                        : string_of(hr_span_of(hr_reason_name((enum hr_reason)number)));
    }
    if (kind == HR_WANT_NAME) {
        return number == HR_WANT_NO_LIMIT ? literal_of("null") : string_of(hr_want_name_at(run->cases->limits, number));
    }
    if (kind == HR_WANT_WAIT && number == HR_NEVER_MS && !run->is_json) {
        return literal_of("never");
    }
    struct value value = {.is_string = false};
    (void)snprintf(value.text, sizeof(value.text), "%" PRId64, number);
    return value;
}

static void put_value(struct hr_json *json, const char *key, const struct value *value)
{
    if (value->is_string) {
        hr_json_string(json, key, value->text);
    } else {
        hr_json_raw(json, key, hr_span_of(value->text));
    }
}

/* Differences */

static void print_difference(const struct run *run, const struct hr_want *want, const char *wanted, const char *got)
{
    hr_text_print(stdout, hr_span_of(run->path));
    (void)printf(":%" PRIu32 ": ", want->line);
    hr_text_print(stdout, run->test->name);
    (void)printf(", step %" PRIu32 ": ", run->step + 1);
    if (want->limit != NULL) {
        (void)printf("limits.%.*s.", (int)want->limit->name.bytes, want->limit->name.at);
    }
    (void)printf("%s: wanted %s, got %s\n", hr_want_field_name(&run->test->steps[run->step], want->field), wanted, got);
}

static void put_difference(struct run *run, const struct hr_want *want, const struct value *wanted,
                           const struct value *got)
{
    struct hr_json *json = &run->json;
    hr_json_begin_object(json);
    hr_json_string(json, "file", run->path);
    hr_json_whole(json, "line", want->line);
    hr_json_text(json, "test", run->test->name);
    hr_json_whole(json, "step", run->step + 1);
    if (want->limit != NULL) {
        hr_json_text(json, "limit", want->limit->name);
    } else {
        hr_json_null(json, "limit");
    }
    hr_json_string(json, "field", hr_want_field_name(&run->test->steps[run->step], want->field));
    put_value(json, "wanted", wanted);
    put_value(json, "got", got);
    hr_json_end_object(json);
}

static void differ(struct run *run, const struct hr_want *want, struct value got)
{
    const struct value wanted = value_of(run, want->field, want->value);
    if (run->is_json) {
        put_difference(run, want, &wanted, &got);
    } else {
        print_difference(run, want, wanted.text, got.text);
    }
    run->differences++;
}

static void compare(struct run *run, const struct hr_want *want, int64_t got)
{
    if (got != want->value) {
        differ(run, want, value_of(run, want->field, got));
    }
}

/* What came of a step, as values that can be compared. */

struct outcome {
    const struct hr_decision *decision; /* of the last request, or a reading; empty after any other op */
    uint64_t allowed, denied;
    bool is_done; /* any of the ops */
};

static const struct hr_row *find_row(const struct hr_decision *decision, const struct hr_limit *limit)
{
    for (uint32_t i = 0; i < decision->row_count; i++) {
        if (decision->rows[i].limit == limit) {
            return &decision->rows[i];
        }
    }
    return NULL;
}

static int64_t row_value(const struct hr_row *row, enum hr_want_field field)
{
    switch ((unsigned)field) {
    case HR_WANT_ROW_ALLOWED:
        return row->allowed;
    case HR_WANT_ROW_MODE:
        return hr_row_mode(row);
    case HR_WANT_ROW_LIMIT:
        return (int64_t)hr_row_capacity(row);
    case HR_WANT_ROW_REMAINING:
        return (int64_t)row->remaining;
    case HR_WANT_ROW_USED:
        return (int64_t)row->used;
    case HR_WANT_ROW_PREVIOUS:
        return (int64_t)row->previous;
    case HR_WANT_ROW_RETRY:
        return row->retry_after_ms;
    default:
        return row->reset_after_ms;
    }
}

static int64_t outcome_value(const struct run *run, const struct outcome *outcome, enum hr_want_field field)
{
    const struct hr_decision *decision = outcome->decision;
    switch ((unsigned)field) {
    case HR_WANT_ALLOWED:
        return decision->allowed;
    case HR_WANT_DOES:
        return (int64_t)decision->action;
    case HR_WANT_DECIDED_BY:
        return hr_want_place(run->cases->limits, hr_decision_decider(decision));
    case HR_WANT_WHY:
        return decision->reason;
    case HR_WANT_WARNING:
        return decision->warning;
    case HR_WANT_PERCENT:
        return decision->warning_percent;
    case HR_WANT_RETRY:
        return decision->retry_after_ms;
    case HR_WANT_DELAY:
        return decision->delay_ms;
    case HR_WANT_ALLOWED_COUNT:
        return (int64_t)outcome->allowed;
    case HR_WANT_DENIED_COUNT:
        return (int64_t)outcome->denied;
    default:
        return outcome->is_done;
    }
}

static void compare_row(struct run *run, const struct hr_want *want, const struct hr_decision *decision)
{
    const struct hr_row *row = find_row(decision, want->limit);
    if (want->field == HR_WANT_ROW_TOUCHED) {
        compare(run, want, row != NULL);
    } else if (row == NULL) {
        differ(run, want, literal_of(run->is_json ? "null" : "nothing: the request did not touch it"));
    } else if (want->field == HR_WANT_ROW_PREVIOUS && !row->limit->keep_previous) {
        differ(run, want, literal_of(run->is_json ? "null" : "nothing: the limit has no keep_previous"));
    } else {
        compare(run, want, row_value(row, want->field));
    }
}

static void compare_all(struct run *run, const struct hr_case_step *step, const struct outcome *outcome)
{
    for (uint32_t i = 0; i < step->want_count; i++) {
        const struct hr_want *want = &step->wants[i];
        if (want->limit != NULL) {
            compare_row(run, want, outcome->decision);
        } else {
            compare(run, want, outcome_value(run, outcome, want->field));
        }
    }
}

/* Running */

/* The serial of a step's i-th request. */
static uint64_t serial_of(uint32_t step, uint32_t i)
{
    return (uint64_t)step * HR_CASE_TIMES_MAX + i + 1;
}

/* A release or a renewal is done for each request of the step that it names. */
static bool run_step(struct run *run, const struct hr_case_step *step, struct outcome *outcome)
{
    struct hr_op op = step->op;
    bool has_lease = op.kind == HR_OP_RELEASE || op.kind == HR_OP_RENEW;
    uint32_t times = has_lease ? run->test->steps[step->lease_step].times : step->times;
    for (uint32_t i = 0; i < times; i++) {
        struct hr_replay_outcome one;
        op.request.serial = serial_of(run->step, i);
        op.target = serial_of(step->lease_step, i);
        if (hr_replay_run(run->replay, &op, &one, &run->problem) != HR_OK) {
            hr_problem_where(&run->problem, "%s:%" PRIu32, run->path, step->line);
            return false;
        }
        outcome->is_done |= one.is_done;
        if (one.reading != NULL) {
            outcome->decision = one.reading;
        }
        if (one.decision != NULL) {
            outcome->decision = one.decision;
            outcome->allowed += one.decision->allowed;
            outcome->denied += !one.decision->allowed;
        }
    }
    return true;
}

static bool run_steps(struct run *run)
{
    static const struct hr_decision nothing;
    for (run->step = 0; run->step < run->test->step_count; run->step++) {
        const struct hr_case_step *step = &run->test->steps[run->step];
        struct outcome outcome = {.decision = &nothing};
        if (!run_step(run, step, &outcome)) {
            return false;
        }
        compare_all(run, step, &outcome);
    }
    return true;
}

/* Each test starts with counters that nobody has touched. */
static bool run_test(struct run *run)
{
    uint32_t differences = run->differences;
    run->replay = hr_replay_open(run->cases->limits, COUNTERS_MAX, &run->problem);
    if (run->replay == NULL) {
        hr_problem_where(&run->problem, "%s", run->path);
        return false;
    }
    bool good = run_steps(run);
    hr_replay_close(run->replay);
    run->tests++;
    run->failed += !good || run->differences > differences;
    return good;
}

static bool run_files(struct run *run, struct hr_cases *const *files, char *const *paths, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        run->path = paths[i];
        run->cases = files[i];
        for (uint32_t j = 0; j < files[i]->test_count; j++) {
            run->test = &files[i]->tests[j];
            if (!run_test(run)) {
                return false;
            }
        }
    }
    return true;
}

static bool load_files(struct run *run, struct hr_cases **files, char *const *paths, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        files[i] = hr_cases_load(paths[i], &run->problem);
        if (files[i] == NULL) {
            return false;
        }
    }
    return true;
}

/* Behind the differences. error: what stopped the run, or NULL. */
static void print_counts(struct run *run, const struct hr_problem *error)
{
    uint32_t passed = run->tests - run->failed;
    if (!run->is_json) {
        (void)printf("%" PRIu32 " tests, %" PRIu32 " passed, %" PRIu32 " failed\n", run->tests, passed, run->failed);
        return;
    }
    struct hr_json *json = &run->json;
    hr_json_end_array(json);
    hr_json_whole(json, "tests", run->tests);
    hr_json_whole(json, "passed", passed);
    hr_json_whole(json, "failed", run->failed);
    if (error != NULL) {
        hr_json_string(json, "error", error->what);
        hr_json_string(json, "where", error->where);
    }
    hr_json_end_object(json);
    hr_json_end_line(json);
}

static int run_and_report(struct run *run, struct hr_cases *const *files, char *const *paths, uint32_t count)
{
    if (run->is_json) {
        run->json = hr_json_stream(stdout);
        hr_json_begin_object(&run->json);
        hr_json_begin_array_at(&run->json, "differences");
    }
    if (!run_files(run, files, paths, count)) {
        print_counts(run, &run->problem);
        return hr_cmd_fail(&run->problem);
    }
    print_counts(run, NULL);
    return run->failed > 0 ? HR_EXIT_FAILED : HR_EXIT_DONE;
}

/* All files are read before the first test runs: a mistake in the last one is told at once. */
static int test_files(struct run *run, char *const *paths, uint32_t count)
{
    struct hr_cases **files = calloc(count, sizeof(struct hr_cases *));
    if (files == NULL) {
        hr_problem_what(&run->problem, "no memory");
        return hr_cmd_fail(&run->problem);
    }
    int status =
        load_files(run, files, paths, count) ? run_and_report(run, files, paths, count) : hr_cmd_fail(&run->problem);
    for (uint32_t i = 0; i < count; i++) {
        hr_cases_free(files[i]);
    }
    free(files);
    return status;
}

int hr_cmd_test(int argc, char **argv)
{
    struct run run = {0};
    const struct hr_option options[] = {
        {"json", NULL, "print the differences and the counts as JSON", .flag = &run.is_json},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, options, NULL);
    if (operands.count == 0) {
        return hr_cmd_usage("no cases file was given");
    }
    return test_files(&run, operands.at, operands.count);
}
