#include "node/cli/usage/usage_text.h"

#include <inttypes.h>

#include "node/cli/usage/key_file.h"
#include "node/text/time_text.h"
#include "node/text/value_text.h"
#include "rpc/msgpack/pairs.h"
#include "rpc/msgpack/reader.h"

enum { USED, LIMIT, PREVIOUS, RESET, NUMBERS };

struct row {
    struct hr_span name;
    int64_t numbers[NUMBERS]; /* -1: there is none */
    const char *note;         /* empty: the figures are exact */
};

/* An empty map gives a row without figures. */
static struct row read_row(struct hr_span map)
{
    struct row row = {.name = HR_SPAN(""), .numbers = {-1, -1, -1, -1}, .note = ""};
    bool is_estimate = false;
    const struct hr_map_field fields[] = {
        {"name", .text = &row.name, .is_required = true},
        {"used", .number = &row.numbers[USED]},
        {"limit", .number = &row.numbers[LIMIT]},
        {"previous", .number = &row.numbers[PREVIOUS]},
        {"reset_after_ms", .number = &row.numbers[RESET]},
        {"estimate", .flag = &is_estimate},
        {0},
    };
    if (hr_map_read(map, fields) != HR_OK) {
        row.note = "cannot decode the node's answer";
    } else if (row.numbers[USED] < 0) {
        row.note = "unknown: no region knows the total of a strict cap";
    } else if (is_estimate) {
        row.note = "estimate";
    }
    return row;
}

static void print_csv(const struct hr_usage_label *label, const struct row *row)
{
    for (uint32_t i = 0; i <= label->count; i++) {
        hr_key_print_csv(stdout, i < label->count ? label->at[i].value : row->name);
        (void)fputc(',', stdout);
    }
    for (int i = 0; i < NUMBERS; i++) {
        (void)(row->numbers[i] < 0 ? fputc(',', stdout) : printf("%" PRId64 ",", row->numbers[i]));
    }
    hr_key_print_csv(stdout, hr_span_of(row->note));
    (void)fputc('\n', stdout);
}

static void print_text(const struct hr_usage_label *label, const struct row *row)
{
    char wait[HR_WAIT_TEXT_BYTES];
    for (uint32_t i = 0; i <= label->count; i++) {
        hr_text_print(stdout, i < label->count ? label->at[i].value : row->name);
        (void)fputs("  ", stdout);
    }
    if (row->numbers[USED] >= 0) {
        hr_wait_text(row->numbers[RESET], wait);
        (void)printf("%" PRId64 " of %" PRId64 ", resets in %s", row->numbers[USED], row->numbers[LIMIT], wait);
    }
    if (row->numbers[PREVIOUS] >= 0) {
        (void)printf(", previous %" PRId64, row->numbers[PREVIOUS]);
    }
    (void)printf(row->numbers[USED] >= 0 && row->note[0] != '\0' ? " (%s)\n" : "%s\n", row->note);
}

static void print_json(const struct hr_usage_label *label, struct hr_span limits, const char *error)
{
    (void)fputs("{\"attributes\":{", stdout);
    for (uint32_t i = 0; i < label->count; i++) {
        (void)printf("%s\"%.*s\":", i > 0 ? "," : "", (int)label->at[i].name.bytes, label->at[i].name.at);
        hr_text_print_json(stdout, label->at[i].value);
    }
    (void)fputs(error != NULL ? "},\"error\":" : "},\"limits\":", stdout);
    if (error != NULL) {
        hr_text_print_json(stdout, hr_span_of(error));
    } else if (hr_value_print_json(stdout, limits) != HR_OK) {
        (void)fputs("null", stdout);
    }
    (void)puts("}");
}

void hr_usage_print_header(enum hr_usage_format format, const struct hr_usage_label *label)
{
    for (uint32_t i = 0; format == HR_USAGE_CSV && i < label->count; i++) {
        hr_key_print_csv(stdout, label->at[i].name);
        (void)fputs(i + 1 < label->count ? "," : ",name,used,limit,previous,reset_after_ms,note\n", stdout);
    }
}

bool hr_usage_print(enum hr_usage_format format, const struct hr_usage_label *label, struct hr_span result,
                    const char *error)
{
    const struct hr_span limits = hr_pairs_find(result, HR_SPAN("limits"));
    struct hr_items rows = {0};
    if (error == NULL && (hr_items_begin(limits, &rows) != HR_OK || rows.left == 0)) {
        error = "no limit applies to these attributes; --limits reads a limit whatever its conditions";
    }
    bool is_exact = error == NULL;
    for (uint32_t count = error != NULL ? 1 : rows.left; count > 0; count--) {
        struct hr_span map;
        struct row row = read_row(hr_items_next(&rows, &map) ? map : HR_SPAN(""));
        row.note = error != NULL ? error : row.note;
        is_exact &= row.note[0] == '\0';
        if (format != HR_USAGE_JSON) {
            (format == HR_USAGE_CSV ? print_csv : print_text)(label, &row);
        }
    }
    if (format == HR_USAGE_JSON) {
        print_json(label, limits, error);
    }
    return is_exact;
}
