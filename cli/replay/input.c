#include "cli/replay/input.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/utf8.h"
#include "cli/replay/replay.h"
#include "cli/replay/stream.h"

static_assert(HR_LINES_BUFFER_BYTES > HR_REQUEST_LINE_BYTES_MAX, "a line at its longest must reach the decoder");
static_assert(HR_LINES_BUFFER_BYTES / 4 > HR_ACCESS_LINE_BYTES_MAX, "a shortened line must still be too long");

#define IP_FIELD_MAX 1000

struct odd_lines {
    uint64_t count, first;
};

struct hr_input {
    const char *name;
    uint64_t line_number;
    struct hr_request_decoder *decoder; /* NULL for an access log */
    struct hr_log_order *order;
    bool has_requests;
    uint32_t ip_field;
    struct odd_lines skipped, late, without_address, forwarded, without_zone;
    const char *skip_reason; /* of the first */
    char room[HR_ACCESS_LINE_BYTES_MAX];
    struct hr_access_request request;
    struct hr_lines lines;
};

bool hr_input_format_parse(const char *text, void *ret_format)
{
    struct hr_input_format *format = ret_format;
    static const char *const logs[] = {"combined", "common", "nginx",   "apache", "caddy",
                                       "envoy",    "istio",  "haproxy", "traefik"};
    format->is_access_log = false;
    for (size_t i = 0; i < sizeof(logs) / sizeof(logs[0]); i++) {
        format->is_access_log |= strcmp(text, logs[i]) == 0;
    }
    return format->is_access_log || strcmp(text, "jsonl") == 0;
}

bool hr_input_ip_field_parse(const char *text, void *ret_format)
{
    struct hr_input_format *format = ret_format;
    char *end = NULL;
    unsigned long number = strtoul(text, &end, 10);
    bool is_last = strcmp(text, "last") == 0;
    format->ip_field = is_last ? HR_ACCESS_FIELD_LAST : (uint32_t)number;
    format->ip_field_text = text;
    return is_last || (*end == '\0' && number >= 1 && number <= IP_FIELD_MAX);
}

struct hr_input *hr_input_open(const char *path, struct hr_input_format format, struct hr_problem *ret_problem)
{
    if (format.ip_field != 0 && !format.is_access_log) {
        (void)hr_problem_set(ret_problem, "", "--ip-field is for an access log: add --format combined");
        return NULL;
    }
    int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    if (fd < 0) {
        (void)hr_problem_errno(ret_problem, path, "cannot open the requests");
        return NULL;
    }
    struct hr_input *input = calloc(1, sizeof(*input));
    if (input != NULL) {
        input->name = path != NULL ? path : "standard input";
        input->decoder = format.is_access_log ? NULL : hr_request_decoder_new();
        input->order = format.is_access_log ? hr_log_order_new() : NULL;
        input->ip_field = format.ip_field;
        hr_lines_init(&input->lines, fd);
        input->lines.ends_at_cr = format.is_access_log; /* in JSON it is white space */
    }
    if (input != NULL && (input->decoder != NULL || input->order != NULL)) {
        return input;
    }
    free(input);
    if (path != NULL) {
        (void)close(fd);
    }
    (void)hr_problem_set(ret_problem, "", "no memory");
    return NULL;
}

void hr_input_close(struct hr_input *input)
{
    if (input == NULL) {
        return;
    }
    if (input->lines.fd != STDIN_FILENO) {
        (void)close(input->lines.fd); /* was only read from */
    }
    hr_request_decoder_free(input->decoder);
    hr_log_order_free(input->order);
    free(input);
}

void hr_input_make_time_optional(struct hr_input *input, enum hr_op_kind default_kind)
{
    if (input->decoder != NULL) {
        hr_request_decoder_make_time_optional(input->decoder, default_kind);
    }
}

void hr_input_where(const struct hr_input *input, uint64_t line, struct hr_problem *ret_problem)
{
    hr_problem_where(ret_problem, "%s:%" PRIu64, input->name, line);
}

static enum hr_input_step fail(const struct hr_input *input, const char *what, struct hr_problem *problem)
{
    hr_problem_what(problem, "%s", what);
    hr_input_where(input, input->line_number, problem);
    return HR_INPUT_FAILED;
}

static bool is_blank(struct hr_span line)
{
    for (size_t i = 0; i < line.bytes; i++) {
        if (line.at[i] != ' ' && line.at[i] != '\t' && line.at[i] != '\r') {
            return false;
        }
    }
    return true;
}

/* Files that were joined may have a byte order mark on any line. */
static bool take_line(struct hr_input *input, struct hr_span *ret_text)
{
    while (hr_lines_take(&input->lines, ret_text)) {
        input->line_number++;
        *ret_text = hr_utf8_skip_bom(*ret_text);
        if (!is_blank(*ret_text)) {
            return true;
        }
    }
    return false;
}

/* NULL, or why the first line shows that nothing in this input can be read. */
static const char *encoding_fault(const struct hr_input *input, struct hr_span line)
{
    if (input->line_number > 1 || line.bytes < 2) {
        return NULL;
    }
    if (HR_SPAN_IS(line, "\x1f\x8b")) {
        return "the input is compressed: pipe it through zcat";
    }
    if (HR_SPAN_IS(line, "\xff\xfe") || HR_SPAN_IS(line, "\xfe\xff")) {
        return "the input is in UTF-16: convert it to UTF-8";
    }
    return NULL;
}

static enum hr_input_step next_json(struct hr_input *input, struct hr_op *ret_op, struct hr_problem *problem)
{
    struct hr_span text;
    struct hr_access_line line;
    if (!take_line(input, &text)) {
        return input->lines.ended ? HR_INPUT_END : HR_INPUT_DRY;
    }
    if (hr_request_decode(input->decoder, text, input->line_number, ret_op, problem) == HR_OK) {
        return HR_INPUT_OP;
    }
    if (encoding_fault(input, text) != NULL) {
        return fail(input, encoding_fault(input, text), problem);
    }
    bool is_message = memmem(text.at, text.bytes, "{\"level\":", 9) == text.at; /* as Caddy's log begins */
    if (is_message || hr_access_line_parse(text, 0, input->room, &line) == NULL) {
        return fail(input, "this is a line of an access log: use --format combined", problem);
    }
    hr_input_where(input, input->line_number, problem);
    return HR_INPUT_FAILED;
}

static void note_odd(struct odd_lines *lines, uint64_t number)
{
    if (lines->count++ == 0) {
        lines->first = number;
    }
}

/* False: no memory. */
static bool queue_log_line(struct hr_input *input, struct hr_span text)
{
    struct hr_access_line line;
    const char *fault = hr_access_line_parse(text, input->ip_field, input->room, &line);
    if (fault != NULL) {
        if (input->skipped.count == 0) {
            input->skip_reason = fault;
        }
        note_odd(&input->skipped, input->line_number);
        return true;
    }
    if (hr_log_order_is_late(input->order, line.at_us)) {
        note_odd(&input->late, input->line_number);
    }
    if (line.lacks_zone) {
        note_odd(&input->without_zone, input->line_number);
    }
    if (!line.has_address) {
        note_odd(&input->without_address, input->line_number);
    } else if (line.is_forwarded) {
        note_odd(&input->forwarded, input->line_number);
    }
    input->has_requests = true;
    return hr_log_order_put(input->order,
                            &(struct hr_log_entry){line.at_us, !line.has_fraction, input->line_number, text});
}

static enum hr_input_step give_log_line(struct hr_input *input, const struct hr_log_entry *entry, struct hr_op *ret_op)
{
    struct hr_access_line line = {0};
    (void)hr_access_line_parse(entry->text, input->ip_field, input->room, &line); /* as when it was queued */
    hr_access_request_read(&line, &input->request);
    *ret_op = (struct hr_op){
        .kind = HR_OP_CHECK,
        .at_us = entry->at_us < HR_OP_AT_US_MAX ? entry->at_us : HR_OP_AT_US_MAX,
        .request = {.attributes = input->request.attributes,
                    .attribute_count = input->request.attribute_count,
                    .cost = 1,
                    .serial = entry->number},
        .status = (uint16_t)line.status,
    };
    return HR_INPUT_OP;
}

static enum hr_input_step end_log(const struct hr_input *input, struct hr_problem *problem)
{
    if (input->has_requests || input->skipped.count == 0) {
        return HR_INPUT_END;
    }
    hr_problem_what(problem, "no line is in a known format of access logs: %s", input->skip_reason);
    hr_input_where(input, input->skipped.first, problem);
    return HR_INPUT_FAILED;
}

static enum hr_input_step next_log(struct hr_input *input, struct hr_op *ret_op, struct hr_problem *problem)
{
    struct hr_log_entry entry;
    struct hr_span text;
    while (!hr_log_order_take(input->order, false, &entry)) {
        if (!take_line(input, &text)) {
            if (!input->lines.ended) {
                return HR_INPUT_DRY;
            }
            return hr_log_order_take(input->order, true, &entry) ? give_log_line(input, &entry, ret_op)
                                                                 : end_log(input, problem);
        }
        if (encoding_fault(input, text) != NULL) {
            return fail(input, encoding_fault(input, text), problem);
        }
        if (!queue_log_line(input, text)) {
            return fail(input, "no memory", problem);
        }
    }
    return give_log_line(input, &entry, ret_op);
}

enum hr_input_step hr_input_next(struct hr_input *input, struct hr_op *ret_op, struct hr_problem *ret_problem)
{
    return input->decoder != NULL ? next_json(input, ret_op, ret_problem) : next_log(input, ret_op, ret_problem);
}

bool hr_input_fill(struct hr_input *input, struct hr_problem *ret_problem)
{
    enum hr_err err = hr_lines_fill(&input->lines);
    if (err == HR_E_TOO_MANY && input->order != NULL) {
        hr_lines_shorten(&input->lines); /* it is skipped and counted once it ends */
        return true;
    }
    if (err == HR_E_TOO_MANY) {
        hr_problem_what(ret_problem, "a line may hold at most %zu bytes", HR_REQUEST_LINE_BYTES_MAX);
        hr_input_where(input, input->line_number + 1, ret_problem);
        return false;
    }
    return err == HR_OK || hr_problem_errno(ret_problem, input->name, "cannot read the requests");
}

uint32_t hr_input_warnings(const struct hr_input *input, struct hr_problem ret_warnings[HR_INPUT_WARNINGS_MAX])
{
    const struct {
        struct odd_lines lines;
        const char *what, *advice, *reason;
    } kinds[HR_INPUT_WARNINGS_MAX] = {
        {input->skipped, "unreadable lines were skipped", "in the first, ", input->skip_reason},
        {input->late, "lines too far out of order were decided at a later time than their own",
         "give the oldest log first", ""},
        {input->without_address, "lines whose client is no address", "name the right field with --ip-field", ""},
        {input->forwarded, "lines that also have another address than their client's",
         "behind a load balancer, name that field with --ip-field, as last or by its number", ""},
        {input->without_zone, "lines whose time has no zone", "they were read as UTC, which matters to calendar quotas",
         ""},
    };
    uint32_t count = 0;
    for (size_t i = 0; i < HR_INPUT_WARNINGS_MAX; i++) {
        if (kinds[i].lines.count > 0) {
            hr_problem_what(&ret_warnings[count], "warning: %s: %" PRIu64 "; %s%s", kinds[i].what, kinds[i].lines.count,
                            kinds[i].advice, kinds[i].reason);
            hr_input_where(input, kinds[i].lines.first, &ret_warnings[count++]);
        }
    }
    return count;
}
