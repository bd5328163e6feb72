#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/commands.h"
#include "cli/replay/input.h"
#include "cli/replay/replay.h"
#include "cli/replay/stream.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_yaml.h"

static const struct hr_help help = {
    .before = "usage: headroom replay --limits FILE [OPTION...] [REQUESTS | -]\n"
              "\n"
              "Runs recorded requests through the limits of FILE under a virtual clock and prints one\n"
              "answer for each line, as JSON. The requests come from a file, or from standard input.\n",
    .after = "A line has its time as at (RFC 3339) or at_us (Unix time in microseconds):\n"
             "  {\"at\": \"2024-01-01T12:00:00Z\", \"attributes\": {\"api_key\": \"k1\"}, \"cost\": 1}\n"
             "With op it calls another method: charge, refund, reset, report, signals.set, lists.add,\n"
             "lists.remove, overrides.set or overrides.delete with that method's parameters, or release or\n"
             "renew for the leases of a line:\n"
             "  {\"at_us\": 1704110401000000, \"op\": \"report\", \"attributes\": {\"ip\": \"::1\"}, \"status\": 401}\n"
             "  {\"at_us\": 1704110401000000, \"op\": \"release\", \"line\": 1}\n"
             "\n"
             "Exit status: 0 done, 2 wrong usage or invalid input.\n",
};

struct options {
    const char *limits_path, *against_path, *overrides_path;
    const char *requests_path; /* NULL: standard input */
    struct hr_input_format format;
    uint64_t counters_max;
    bool summary, json;
};

/* A limits file and its counters. */
struct engine {
    struct hr_limits_file *limits;
    struct hr_replay *replay;
};

/* One run. What it opened is closed at one place, whatever went wrong on the way. */
struct run {
    struct options options;
    struct engine engine, old;
    struct hr_input *input;
    struct hr_sink *sink;
    struct hr_summary *summary; /* these two NULL: print the answers */
    struct hr_diff *diff;
    struct hr_seen_requests seen;
    uint64_t refused_count; /* lines of an access log that a gateway would answer with 400 */
    struct hr_problem first_refusal;
    struct hr_problem problem;
};

/* Returns an exit status. */
static int parse(int argc, char **argv, struct options *options)
{
    const struct hr_option table[] = {
        {"limits", "FILE", "the limits file", .text = &options->limits_path, .is_required = true},
        {"format", "NAME",
         "jsonl (default), or combined: an access log of nginx, Apache, Caddy, Envoy, HAProxy or Traefik, which gives "
         "the attributes ip, method, path, host, user, referer and user_agent",
         .parse = hr_input_format_parse, .to = &options->format, .must = "be jsonl or combined"},
        HR_INPUT_IP_FIELD_OPTION(&options->format),
        {"overrides", "FILE", "run-time overrides as for headroom override import, which hold throughout",
         .text = &options->overrides_path},
        {"summary", NULL, "print a table by limit instead of the answers", .flag = &options->summary},
        {"against", "OLD", "print who is denied under FILE but allowed under the limits file OLD",
         .text = &options->against_path},
        {"json", NULL, "with --summary or --against: print it as JSON", .flag = &options->json},
        {"counters", "N",
         "room for N live counters (default 4000000), and for a sixteenth as many leases and blocks of sliding logs "
         "(20 requests each), but at least 8192 of both. A counter takes 60 bytes; counters are spread over the whole "
         "table, so many short-lived keys eventually touch all of that memory",
         .number = &options->counters_max, .min = 1, .max = HR_REPLAY_COUNTERS_MAX},
        {0},
    };
    const struct hr_operands operands = hr_options_parse(argc, argv, &help, table, NULL);
    if (operands.count > 1) {
        return hr_cmd_usage("one requests file at a time, not also %s", operands.at[1]);
    }
    if (options->summary && options->against_path != NULL && options->json) {
        return hr_cmd_usage("--json prints either --summary or --against");
    }
    if (operands.count > 0 && strcmp(operands.at[0], "-") != 0) {
        options->requests_path = operands.at[0];
    }
    return HR_EXIT_DONE;
}

static bool fault_at_output(struct run *run)
{
    return hr_problem_errno(&run->problem, "standard output", "cannot write the answers");
}

static bool open_engine(struct run *run, const char *path, struct engine *engine)
{
    engine->limits = hr_limits_file_load(path, &run->problem);
    if (engine->limits == NULL) {
        return false;
    }
    engine->replay = hr_replay_open(engine->limits, (uint32_t)run->options.counters_max, &run->problem);
    if (engine->replay == NULL) {
        hr_problem_where(&run->problem, "%s", path);
    }
    return engine->replay != NULL;
}

static bool open_outputs(struct run *run)
{
    bool compares = run->options.against_path != NULL;
    run->sink = malloc(sizeof(*run->sink));
    run->summary = run->options.summary ? hr_summary_new(run->engine.limits) : NULL;
    run->diff = compares ? hr_diff_new((uint32_t)run->options.counters_max) : NULL;
    if (run->sink == NULL || (run->options.summary && run->summary == NULL) || (compares && run->diff == NULL)) {
        return hr_problem_set(&run->problem, "", "no memory");
    }
    hr_sink_init(run->sink, STDOUT_FILENO);
    return true;
}

/* An override that the old limits cannot take is left out there, as it would be inactive in a cluster. */
static bool set_override(void *user, const struct hr_op *line, struct hr_problem *problem)
{
    const struct run *run = user;
    struct hr_replay_outcome outcome;
    struct hr_op op = *line;
    op.at_us = 0;
    op.ttl_ns = 0;
    if (run->old.replay != NULL && hr_replay_run(run->old.replay, &op, &outcome, problem) == HR_E_FULL) {
        return false;
    }
    return hr_replay_run(run->engine.replay, &op, &outcome, problem) == HR_OK;
}

static bool open_all(struct run *run)
{
    const struct options *options = &run->options;
    if (!open_engine(run, options->limits_path, &run->engine) ||
        (options->against_path != NULL && !open_engine(run, options->against_path, &run->old)) ||
        (options->overrides_path != NULL &&
         !hr_overrides_file_read(options->overrides_path, set_override, run, &run->problem))) {
        return false;
    }
    run->input = hr_input_open(options->requests_path, options->format, &run->problem);
    return run->input != NULL && open_outputs(run);
}

static void close_all(struct run *run)
{
    hr_diff_free(run->diff);
    hr_summary_free(run->summary);
    free(run->sink);
    hr_input_close(run->input);
    hr_replay_close(run->old.replay);
    hr_limits_file_free(run->old.limits);
    hr_replay_close(run->engine.replay);
    hr_limits_file_free(run->engine.limits);
}

/* A check from an access log has the status that the server gave. It is reported only if the check is allowed, since a
 * denied request would not have reached the server. */
static enum hr_err run_op(struct run *run, const struct engine *engine, const struct hr_op *op,
                          struct hr_replay_outcome *ret_outcome)
{
    enum hr_err err = hr_replay_run(engine->replay, op, ret_outcome, &run->problem);
    if (err != HR_OK || op->kind != HR_OP_CHECK || op->status == 0 || !ret_outcome->decision->allowed) {
        return err;
    }
    struct hr_op report = *op;
    struct hr_replay_outcome reported;
    report.kind = HR_OP_REPORT;
    return hr_replay_run(engine->replay, &report, &reported, &run->problem);
}

/* The end user writes the path, so one that is refused is no fault of the log. */
static bool is_refused_path(const struct run *run, const struct engine *engine, const struct hr_op *op, enum hr_err err)
{
    return err == HR_E_INVALID && run->options.format.is_access_log &&
           hr_replay_stage(engine->replay, &op->request)->non_integers != 0;
}

static bool compare(struct run *run, const struct hr_op *op, const struct hr_decision *decision)
{
    struct hr_replay_outcome old;
    struct hr_denier denier;
    enum hr_err err = run_op(run, &run->old, op, &old);
    if (err == HR_E_INVALID && decision == NULL) {
        return true; /* it names a limit, list or signal that only the new file has */
    }
    if (err != HR_OK && !is_refused_path(run, &run->old, op, err)) {
        const struct hr_problem cause = run->problem;
        hr_problem_what(&run->problem, "under %s: %s", run->options.against_path, cause.what);
        return false;
    }
    if (decision == NULL || op->request.peek) {
        return true;
    }
    if (!decision->allowed) {
        hr_denier_find(decision, hr_replay_stage(run->engine.replay, &op->request), &denier);
    }
    const bool was_allowed = err == HR_OK && old.decision->allowed;
    return hr_diff_count(run->diff, was_allowed, decision->allowed ? NULL : &denier, op->request.serial) ||
           hr_problem_set(&run->problem, "", "no memory");
}

static bool print_answer(struct run *run, const struct hr_op *op, const struct hr_replay_outcome *outcome)
{
    char *room = hr_sink_room(run->sink, HR_ANSWER_BYTES_MAX);
    if (room == NULL) {
        return fault_at_output(run);
    }
    if (outcome->reading != NULL) {
        hr_sink_wrote(run->sink, hr_answer_usage(outcome->reading, room));
    } else if (outcome->decision == NULL) {
        hr_sink_wrote(run->sink, hr_answer_flag(hr_op_form(op->kind)->result, outcome->is_done, room));
    } else if (run->options.format.is_access_log) {
        hr_sink_wrote(run->sink, hr_answer_numbered(outcome->decision, op->request.serial, room));
    } else {
        hr_sink_wrote(run->sink, hr_answer_decision(outcome->decision, room));
    }
    return true;
}

static bool answer(struct run *run, const struct hr_op *op)
{
    struct hr_replay_outcome outcome;
    const enum hr_err err = run_op(run, &run->engine, op, &outcome);
    if (is_refused_path(run, &run->engine, op, err)) {
        if (run->refused_count++ == 0) {
            run->first_refusal = run->problem;
            hr_input_where(run->input, op->request.serial, &run->first_refusal);
        }
        return true;
    }
    if (err != HR_OK || (run->diff != NULL && !compare(run, op, outcome.decision))) {
        hr_input_where(run->input, op->request.serial, &run->problem);
        return false;
    }
    if (op->kind == HR_OP_CHECK) {
        hr_seen_requests_add(&run->seen, &op->request);
    }
    if (run->summary != NULL && outcome.decision != NULL) {
        hr_summary_count(run->summary, outcome.decision, op->request.peek);
    } else if (run->summary != NULL) {
        hr_summary_count_op(run->summary, op->kind);
    }
    return run->summary != NULL || run->diff != NULL || print_answer(run, op, &outcome);
}

/* Sends the answers off before it waits for more input: whoever types requests into a pipe sees each answer at once. */
static bool answer_all(struct run *run)
{
    for (bool good = true; good;) {
        struct hr_op op;
        switch (hr_input_next(run->input, &op, &run->problem)) {
        case HR_INPUT_OP:
            good = answer(run, &op);
            break;
        case HR_INPUT_DRY:
            good = hr_sink_flush(run->sink) == HR_OK ? hr_input_fill(run->input, &run->problem) : fault_at_output(run);
            break;
        case HR_INPUT_END:
            return true;
        case HR_INPUT_FAILED:
            return false;
        }
    }
    return false;
}

static void print_notes(const struct run *run)
{
    struct hr_notes notes = {.count = 0};
    hr_notes_add_access_log(&notes, run->engine.limits);
    for (uint32_t i = 0; i < notes.count; i++) {
        (void)fprintf(stderr, "headroom: note: %s\n", notes.texts[i]);
    }
}

static void print_totals(const struct run *run)
{
    struct hr_problem warnings[HR_INPUT_WARNINGS_MAX];
    if (run->summary != NULL) {
        (run->options.json ? hr_summary_print_json : hr_summary_print)(run->summary, stdout);
    }
    if (run->diff != NULL) {
        (void)fputs(run->summary != NULL ? "\n" : "", stdout);
        (run->options.json ? hr_diff_print_json : hr_diff_print)(run->diff, stdout);
    }
    (void)fflush(stdout);
    uint32_t count = hr_input_warnings(run->input, warnings);
    for (uint32_t i = 0; i < count; i++) {
        (void)hr_cmd_fail(&warnings[i]); /* prints it; the exit status stays */
    }
    if (run->refused_count > 0) {
        struct hr_problem warning = run->first_refusal;
        hr_problem_what(&warning, "warning: lines that would get 400 were skipped: %" PRIu64 "; in the first, %s",
                        run->refused_count, run->first_refusal.what);
        (void)hr_cmd_fail(&warning);
    }
    if (run->options.format.is_access_log) {
        print_notes(run);
    }
    hr_unused_notes_print(&run->seen, hr_replay_limiter(run->engine.replay), stderr);
}

/* Whatever stopped it, the answers to all earlier lines go out first. */
static bool run_replay(struct run *run)
{
    if (!open_all(run)) {
        return false;
    }
    bool good = answer_all(run);
    if (hr_sink_flush(run->sink) != HR_OK && good) {
        return fault_at_output(run);
    }
    if (good) {
        print_totals(run);
    }
    return good;
}

int hr_cmd_replay(int argc, char **argv)
{
    struct run run = {.options.counters_max = HR_REPLAY_COUNTERS_DEFAULT};
    int status = parse(argc, argv, &run.options);
    if (status != HR_EXIT_DONE) {
        return status;
    }
    if (!run_replay(&run)) {
        status = hr_cmd_fail(&run.problem);
    }
    close_all(&run);
    return status;
}
