#include "cli/usage/usage_text.h"

#include <inttypes.h>

#include "base/minmax.h"
#include "cli/usage/key_file.h"
#include "node/text/json_stream.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

enum { USED, LIMIT, PREVIOUS, RESET, NUMBERS };

struct row {
    struct hr_span name;
    int64_t numbers[NUMBERS];        /* -1: there is none */
    enum hr_accuracy used, previous; /* both the same if only one figure is judged */
    const char *fault;               /* why it lacks the figure that is judged; NULL: it has it */
};

/* A node of an earlier release names no class, and one of a later release may have others. */
static enum hr_accuracy accuracy_of(bool is_estimate, struct hr_span name)
{
    enum hr_accuracy accuracy = HR_ACCURACY_EXACT;
    while (is_estimate && accuracy < HR_ACCURACY_LOSS && !hr_span_equal(name, hr_span_of(hr_accuracy_name(accuracy)))) {
        accuracy++;
    }
    return accuracy;
}

/* An empty map gives a row without figures. */
static struct row read_row(const struct hr_usage_style *style, struct hr_span map)
{
    struct row row = {.name = HR_SPAN(""), .numbers = {-1, -1, -1, -1}};
    struct hr_span used = HR_SPAN(""), previous = HR_SPAN("");
    bool is_estimate = false;
    const struct hr_map_field fields[] = {
        {"name", .text = &row.name, .is_required = true},
        {"used", .number = &row.numbers[USED]},
        {"limit", .number = &row.numbers[LIMIT]},
        {"previous", .number = &row.numbers[PREVIOUS]},
        {"reset_after_ms", .number = &row.numbers[RESET]},
        {"estimate", .flag = &is_estimate},
        {"accuracy", .text = &used},
        {"previous_accuracy", .text = &previous},
        {0},
    };
    if (hr_map_read(map, fields) != HR_OK) {
        row.fault = "cannot decode the node's answer";
    } else if (row.numbers[USED] < 0) {
        row.fault = "unknown: no region knows the total of a strict cap";
    } else if (style->is_previous && row.numbers[PREVIOUS] < 0) {
        row.fault = "unknown: the limit has no keep_previous or did not keep the last period";
    }
    row.used = accuracy_of(is_estimate, used);
    row.previous = row.numbers[PREVIOUS] >= 0 ? accuracy_of(is_estimate, previous) : row.used;
    if (style->is_previous) {
        row.used = row.previous;
    }
    return row;
}

static enum hr_accuracy row_accuracy(const struct row *row)
{
    return hr_max(row->used, row->previous);
}

static const char *note_of(const struct row *row)
{
    static const char *const notes[] = {
        [HR_ACCURACY_EXACT] = "",
        [HR_ACCURACY_BRIEF] = "brief: off by at most what was sent during incidents plus units preallocated or lent",
        [HR_ACCURACY_PENDING] = "pending: a node or region is away or late; ask again",
        [HR_ACCURACY_LOSS] = "loss: may be off by any amount",
    };
    return row->fault != NULL ? row->fault : notes[row_accuracy(row)];
}

/* Without the column of accuracy, the note is the word that scripts of earlier releases look for. */
static void print_csv(const struct hr_usage_style *style, const struct hr_usage_label *label, const struct row *row)
{
    for (uint32_t i = 0; i <= label->count; i++) {
        hr_key_print_csv(stdout, i < label->count ? label->at[i].value : row->name);
        (void)fputc(',', stdout);
    }
    for (int i = style->is_previous ? LIMIT : USED; i <= (style->is_previous ? PREVIOUS : RESET); i++) {
        (void)(row->numbers[i] < 0 ? fputc(',', stdout) : printf("%" PRId64 ",", row->numbers[i]));
    }
    const bool is_estimate = row->fault == NULL && row_accuracy(row) != HR_ACCURACY_EXACT;
    hr_key_print_csv(stdout, hr_span_of(is_estimate && !style->shows_accuracy ? "estimate" : note_of(row)));
    if (style->shows_accuracy) {
        (void)printf(",%s", row->fault == NULL ? hr_accuracy_name(row_accuracy(row)) : "");
    }
    (void)fputc('\n', stdout);
}

static void print_text(const struct hr_usage_style *style, const struct hr_usage_label *label, const struct row *row)
{
    char wait[HR_WAIT_TEXT_BYTES];
    for (uint32_t i = 0; i <= label->count; i++) {
        hr_text_print(stdout, i < label->count ? label->at[i].value : row->name);
        (void)fputs("  ", stdout);
    }
    if (row->fault != NULL) {
        (void)puts(row->fault);
        return;
    }
    if (!style->is_previous) {
        hr_wait_text(row->numbers[RESET], wait);
        (void)printf("%" PRId64 " of %" PRId64 ", ", row->numbers[USED], row->numbers[LIMIT]);
        (void)(row->numbers[RESET] == HR_NEVER_MS ? printf("never resets") : printf("resets in %s", wait));
    }
    if (row->numbers[PREVIOUS] >= 0) {
        (void)printf("%sprevious %" PRId64, style->is_previous ? "" : ", ", row->numbers[PREVIOUS]);
    }
    if (row_accuracy(row) != HR_ACCURACY_EXACT) {
        (void)printf(" (estimate, %s)", note_of(row));
    } else if (style->shows_accuracy) {
        (void)fputs(" (exact)", stdout);
    }
    if (row->used != row->previous) {
        (void)printf("; this period: %s, previous: %s", hr_accuracy_name(row->used), hr_accuracy_name(row->previous));
    }
    (void)fputc('\n', stdout);
}

static void print_json(const struct hr_usage_style *style, const struct hr_usage_label *label, struct hr_span limits,
                       const char *error, const struct row *worst)
{
    struct hr_json json = hr_json_stream(stdout);
    hr_json_begin_object(&json);
    hr_json_begin_object_at(&json, "attributes");
    for (uint32_t i = 0; i < label->count; i++) {
        hr_json_key(&json, label->at[i].name);
        hr_json_text(&json, NULL, label->at[i].value);
    }
    hr_json_end_object(&json);
    if (error != NULL) {
        hr_json_string(&json, "error", error);
    } else {
        (void)hr_json_value(&json, "limits", limits);
    }
    if (style->shows_accuracy) {
        hr_json_string(&json, "note", note_of(worst));
        if (worst->fault != NULL) {
            hr_json_null(&json, "accuracy");
        } else {
            hr_json_string(&json, "accuracy", hr_accuracy_name(row_accuracy(worst)));
        }
    }
    hr_json_end_object(&json);
    hr_json_end_line(&json);
}

void hr_usage_print_header(const struct hr_usage_style *style, const struct hr_usage_label *label)
{
    if (style->format != HR_USAGE_CSV) {
        return;
    }
    for (uint32_t i = 0; i < label->count; i++) {
        hr_key_print_csv(stdout, label->at[i].name);
        (void)fputc(',', stdout);
    }
    (void)printf("name,%s,note%s\n", style->is_previous ? "limit,previous" : "used,limit,previous,reset_after_ms",
                 style->shows_accuracy ? ",accuracy" : "");
}

bool hr_usage_print(const struct hr_usage_style *style, const struct hr_usage_label *label, struct hr_span result,
                    const char *error)
{
    const struct hr_span limits = hr_pairs_find(result, HR_SPAN("limits"));
    struct hr_items rows = {0};
    if (error == NULL && (hr_items_begin(limits, &rows) != HR_OK || rows.left == 0)) {
        error = "no limit applies to these attributes; --limits reads a limit whatever its conditions";
    }
    struct row worst = {.fault = NULL};
    for (uint32_t count = error != NULL ? 1 : rows.left; count > 0; count--) {
        struct hr_span map;
        struct row row = read_row(style, hr_items_next(&rows, &map) ? map : HR_SPAN(""));
        if (error != NULL) {
            row.fault = error;
        }
        if (worst.fault == NULL && (row.fault != NULL || row_accuracy(&row) > row_accuracy(&worst))) {
            worst = row;
        }
        if (style->format != HR_USAGE_JSON) {
            (style->format == HR_USAGE_CSV ? print_csv : print_text)(style, label, &row);
        }
    }
    if (style->format == HR_USAGE_JSON) {
        print_json(style, label, limits, error, &worst);
    }
    return worst.fault == NULL && row_accuracy(&worst) <= style->accepted;
}
