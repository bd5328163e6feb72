#include <inttypes.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "cli/replay/replay.h"
#include "node/text/json_stream.h"
#include "node/text/time_text.h"

struct tally {
    uint64_t asked, admitted, denied;
    int64_t worst_retry_ms;
};

struct hr_summary {
    const struct hr_limits_file *limits;
    struct tally total;
    uint64_t peeks, releases, other_ops;
    uint32_t rule_count;
    struct tally rows[]; /* one for each limit, then for each rule, in the file's order */
};

struct hr_summary *hr_summary_new(const struct hr_limits_file *limits)
{
    uint32_t rule_count = limits->policy != NULL ? limits->policy->rule_count : 0;
    struct hr_summary *summary =
        calloc(1, sizeof(*summary) + (limits->limit_count + rule_count) * sizeof(struct tally));
    if (summary != NULL) {
        summary->limits = limits;
        summary->rule_count = rule_count;
    }
    return summary;
}

void hr_summary_free(struct hr_summary *summary)
{
    free(summary);
}

/* Never is worse than any wait. */
static int64_t worse(int64_t a_ms, int64_t b_ms)
{
    if (a_ms == HR_NEVER_MS || b_ms == HR_NEVER_MS) {
        return HR_NEVER_MS;
    }
    return hr_max(a_ms, b_ms);
}

static void add(struct tally *tally, bool is_admitted, bool is_denied, int64_t retry_after_ms)
{
    tally->asked++;
    tally->admitted += is_admitted;
    tally->denied += is_denied;
    if (is_denied) {
        tally->worst_retry_ms = worse(tally->worst_retry_ms, retry_after_ms);
    }
}

void hr_summary_count(struct hr_summary *summary, const struct hr_decision *decision, bool peek)
{
    if (peek) {
        summary->peeks++;
        return;
    }
    add(&summary->total, decision->allowed, !decision->allowed, decision->retry_after_ms);
    if (decision->reason == HR_REASON_RULE) {
        const struct hr_policy *policy = summary->limits->policy;
        add(&summary->rows[summary->limits->limit_count + (hr_policy_rule(policy, decision->rule) - policy->rules)],
            decision->allowed, !decision->allowed, decision->retry_after_ms);
    }
    for (uint32_t i = 0; i < decision->row_count; i++) {
        const struct hr_row *row = &decision->rows[i];
        add(&summary->rows[row->limit - summary->limits->limits], decision->allowed && row->allowed, !row->allowed,
            row->retry_after_ms);
    }
}

void hr_summary_count_op(struct hr_summary *summary, enum hr_op_kind kind)
{
    summary->releases += kind == HR_OP_RELEASE;
    summary->other_ops += kind != HR_OP_RELEASE;
}

static int name_width(const struct hr_summary *summary)
{
    const struct hr_limits_file *limits = summary->limits;
    size_t width = sizeof("total") - 1;
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        width = hr_max(limits->limits[i].name.bytes, width);
    }
    for (uint32_t i = 0; i < summary->rule_count; i++) {
        width = hr_max(limits->policy->rules[i].name.bytes, width);
    }
    return (int)width;
}

static void print_row(FILE *out, int width, struct hr_span name, const char *mode, const struct tally *tally)
{
    char retry[HR_WAIT_TEXT_BYTES] = "-";
    if (tally->denied > 0) {
        hr_wait_text(tally->worst_retry_ms, retry);
    }
    (void)fprintf(out, "%-*.*s  %-7s %12" PRIu64 " %12" PRIu64 " %12" PRIu64 "  %s\n", width, (int)name.bytes, name.at,
                  mode, tally->asked, tally->admitted, tally->denied, retry);
}

void hr_summary_print(const struct hr_summary *summary, FILE *out)
{
    const struct hr_limits_file *limits = summary->limits;
    int width = name_width(summary);
    (void)fprintf(out, "%-*s  %-7s %12s %12s %12s  %s\n", width, "limit", "mode", "asked", "admitted", "denied",
                  "worst retry");
    for (uint32_t i = 0; i < summary->rule_count; i++) {
        print_row(out, width, limits->policy->rules[i].name, "rule", &summary->rows[limits->limit_count + i]);
    }
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        const struct hr_limit *limit = &limits->limits[i];
        print_row(out, width, limit->name,
                  limit->mode == HR_SHADOW ? "shadow"
                  : limit->has_canary      ? "canary"
                                           : "",
                  &summary->rows[i]);
    }
    print_row(out, width, HR_SPAN("total"), "", &summary->total);
    if (summary->peeks > 0 || summary->releases > 0 || summary->other_ops > 0) {
        (void)fprintf(out, "besides: %" PRIu64 " peeks, %" PRIu64 " releases", summary->peeks, summary->releases);
        if (summary->other_ops > 0) {
            (void)fprintf(out, ", %" PRIu64 " other ops", summary->other_ops);
        }
        (void)fputc('\n', out);
    }
}

/* Writes the rest of an open object. */
static void end_with_tally(struct hr_json *json, const struct tally *tally)
{
    hr_json_whole(json, "asked", tally->asked);
    hr_json_whole(json, "admitted", tally->admitted);
    hr_json_whole(json, "denied", tally->denied);
    hr_json_signed(json, "worst_retry_ms", tally->worst_retry_ms);
    hr_json_end_object(json);
}

void hr_summary_print_json(const struct hr_summary *summary, FILE *out)
{
    const struct hr_limits_file *limits = summary->limits;
    struct hr_json json = hr_json_stream(out);
    hr_json_begin_object(&json);
    hr_json_begin_array_at(&json, "limits");
    for (uint32_t i = 0; i < limits->limit_count; i++) {
        hr_json_begin_object(&json);
        hr_json_text(&json, "name", limits->limits[i].name);
        hr_json_string(&json, "mode", hr_mode_name(limits->limits[i].mode));
        end_with_tally(&json, &summary->rows[i]);
    }
    hr_json_end_array(&json);
    if (summary->rule_count > 0) {
        hr_json_begin_array_at(&json, "rules");
        for (uint32_t i = 0; i < summary->rule_count; i++) {
            hr_json_begin_object(&json);
            hr_json_text(&json, "name", limits->policy->rules[i].name);
            end_with_tally(&json, &summary->rows[limits->limit_count + i]);
        }
        hr_json_end_array(&json);
    }
    hr_json_begin_object_at(&json, "total");
    end_with_tally(&json, &summary->total);
    hr_json_whole(&json, "peeks", summary->peeks);
    hr_json_whole(&json, "releases", summary->releases);
    if (summary->other_ops > 0) {
        hr_json_whole(&json, "other_ops", summary->other_ops);
    }
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}
