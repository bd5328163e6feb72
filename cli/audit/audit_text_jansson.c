/* `headroom audit` for people: a line for each entry, and under a decision its attributes and counters. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "cli/audit/audit.h"
#include "node/text/value_text.h"

/* Of a hash: enough to tell values apart by eye. */
#define HASH_SHOWN_BYTES 9

static const char *text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "";
}

static bool is_true(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static double number_of(const json_t *object, const char *key)
{
    return json_number_value(json_object_get(object, key));
}

/* `before` and the field's text, if it has one. */
static void print_field(FILE *out, const char *before, const json_t *object, const char *key)
{
    if (text_of(object, key)[0] != '\0') {
        (void)fputs(before, out);
        hr_text_print(out, hr_span_of(text_of(object, key)));
    }
}

static void print_wait(FILE *out, const char *before, const json_t *wait_ms)
{
    char text[HR_WAIT_TEXT_BYTES];
    double ms = json_number_value(wait_ms);
    if (wait_ms != NULL) {
        hr_wait_text(json_is_number(wait_ms) && ms >= 0 && ms < 1e15 ? (int64_t)ms : HR_NEVER_MS, text);
        (void)fprintf(out, "%s%s", before, text);
    }
}

static struct hr_span shown_value(const char *name, const char *value, const struct hr_params *asked)
{
    bool is_hash = value[0] == '#' && strlen(value) == HR_HASHED_VALUE_BYTES;
    for (uint32_t i = 0; is_hash && asked != NULL && i < asked->attribute_count; i++) {
        if (hr_span_equal(asked->attributes[i].name, hr_span_of(name))) {
            return asked->attributes[i].value;
        }
    }
    return is_hash ? (struct hr_span){value, HASH_SHOWN_BYTES} : hr_span_of(value);
}

/* asked: NULL unless the entry is known to have those values. */
static void print_attributes(FILE *out, json_t *entry, const struct hr_params *asked)
{
    json_t *attributes = json_object_get(entry, "attributes");
    const char *before = "\n    ";
    for (void *at = json_object_iter(attributes); at != NULL; at = json_object_iter_next(attributes, at)) {
        const char *name = json_object_iter_key(at);
        (void)fputs(before, out);
        hr_text_print(out, hr_span_of(name));
        (void)fputc('=', out);
        hr_text_print(out, shown_value(name, text_of(attributes, name), asked));
        before = " ";
    }
}

static void print_row(FILE *out, const json_t *row)
{
    bool is_shadow = strcmp(text_of(row, "mode"), "shadow") == 0;
    print_field(out, "\n    ", row, "name");
    (void)fprintf(out, ": %.0f of %.0f left", number_of(row, "remaining"), number_of(row, "limit"));
    const json_t *reset_ms = json_object_get(row, "reset_after_ms");
    print_wait(out, json_is_null(reset_ms) ? ", resets " : ", resets in ", reset_ms);
    if (!is_true(row, "allowed")) {
        (void)fputs(is_shadow ? " (shadow: would deny)" : " (denies)", out);
    }
}

static void print_decision(FILE *out, json_t *entry, const struct hr_params *asked)
{
    const char *reason = text_of(entry, "reason");
    const json_t *rows = json_object_get(entry, "limits");
    (void)fputs(is_true(entry, "allowed") ? "allowed" : "denied", out);
    print_field(out, strcmp(reason, "rule") == 0 ? " by rule " : " by limit ", entry, "decided_by");
    (void)fputs(strcmp(reason, "shadow") == 0 ? ", but a shadow limit would deny" : "", out);
    if (strcmp(reason, "block") == 0 || strcmp(reason, "challenge") == 0) {
        print_field(out, ", penalty: ", entry, "reason");
    }
    const json_t *wait = json_object_get(entry, "retry_after_ms");
    if (json_is_null(wait)) {
        (void)fputs(", waiting does not help", out);
    } else {
        print_wait(out, ", retry after ", wait);
    }
    print_wait(out, ", delayed by ", json_object_get(entry, "delay_ms"));
    (void)fputs(is_true(entry, "degraded") ? ", degraded: an owner or a region did not answer" : "", out);
    (void)fprintf(out, "  (cost %.0f", number_of(entry, "cost"));
    print_field(out, ", policy ", entry, "policy_version");
    if (number_of(entry, "sample_rate") < 1) {
        (void)fprintf(out, ", sampled at %g%%", 100 * number_of(entry, "sample_rate"));
    }
    (void)fputc(')', out);
    print_attributes(out, entry, asked);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        print_row(out, json_array_get(rows, i));
    }
}

static void print_json(FILE *out, const char *before, const json_t *value)
{
    char *text = value == NULL ? NULL : json_dumps(value, JSON_ENCODE_ANY | JSON_REAL_PRECISION(15));
    if (text != NULL) {
        (void)fputs(before, out);
        hr_text_print(out, hr_span_of(text));
    }
    free(text);
}

static void print_change(FILE *out, json_t *entry)
{
    size_t value_count = json_array_size(json_object_get(entry, "values"));
    print_field(out, "", entry, "action");
    print_field(out, " ", entry, "name");
    print_json(out, " ", json_object_get(entry, "names"));
    print_json(out, " to ", json_object_get(entry, "value"));
    print_json(out, " to ", json_object_get(entry, "amount"));
    print_field(out, " ", entry, "override");
    if (value_count > 0) {
        (void)fprintf(out, ", %zu value%s", value_count, value_count == 1 ? "" : "s");
    }
    print_wait(out, " for ", json_object_get(entry, "ttl_ms"));
    print_field(out, ": ", entry, "result");
    (void)fputs("  (", out);
    if (text_of(entry, "door")[0] != '\0') {
        (void)fputs(text_of(entry, "token")[0] == '\0' ? "no token" : "token", out);
        print_field(out, " ", entry, "token");
        print_field(out, ", door ", entry, "door");
        (void)fputs(", ", out);
    }
    print_field(out, "policy ", entry, "policy_version");
    (void)fputc(')', out);
    print_attributes(out, entry, NULL);
    print_json(out, "\n    ", json_object_get(entry, "limit"));
}

static void print_threshold(FILE *out, const json_t *entry)
{
    print_field(out, "limit ", entry, "name");
    if (json_object_get(entry, "left") != NULL) {
        (void)fprintf(out, " has reached %.0f left of %.0f", number_of(entry, "left"), number_of(entry, "limit"));
    } else {
        (void)fprintf(out, " has reached %g%% of %.0f", number_of(entry, "percent"), number_of(entry, "limit"));
    }
    print_field(out, " in ", entry, "mode");
    print_field(out, ", id ", entry, "id");
}

void hr_audit_print(FILE *out, struct hr_span line, const struct hr_params *asked)
{
    json_t *entry = json_loadb(line.at, line.bytes, 0, NULL);
    const char *event = text_of(entry, "event");
    if (entry == NULL) {
        hr_text_print(out, line);
    }
    print_field(out, "", entry, "ts");
    print_field(out, "  ", entry, "node");
    (void)fputs("  ", out);
    if (strcmp(event, "decision") == 0) {
        print_decision(out, entry, asked);
    } else if (strcmp(event, "change") == 0) {
        print_change(out, entry);
    } else if (strcmp(event, "threshold") == 0) {
        print_threshold(out, entry);
        print_attributes(out, entry, asked);
    } else if (strcmp(event, "lost") == 0) {
        (void)fprintf(out, "%.0f entries are missing", number_of(entry, "missing"));
        print_field(out, " since ", entry, "since");
        print_field(out, ", cause: ", entry, "cause");
    } else {
        print_field(out, "", entry, "event");
    }
    (void)fputc('\n', out);
    json_decref(entry);
}
