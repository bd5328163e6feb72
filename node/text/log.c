#include "node/text/log.h"

#include "base/json_string.h"
#include "node/text/time_text.h"
#include "rpc/msgpack/json_writer.h"

/* Kept free while fields are written, so that any line can still be marked and ended. */
#define TAIL_BYTES (sizeof(",\"cut\":true}\n") - 1)

/* logfmt's numbers and quoted texts are those of JSON, so the writer serves both formats. */
struct line {
    enum hr_log_format format;
    struct hr_packer out;
    struct hr_json json; /* writes into `out` */
};

/* What logfmt can show as it is: visible ASCII but for the quote, the backslash and the equals sign. */
static bool is_bare(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        char byte = text.at[i];
        if (byte <= ' ' || byte > '~' || byte == '"' || byte == '\\' || byte == '=') {
            return false;
        }
    }
    return text.bytes > 0;
}

/* Returns the key with which to write the value. */
static const char *begin_field(struct line *line, const char *key)
{
    if (line->format == HR_LOG_JSON) {
        return key;
    }
    if (line->out.wanted > 0) {
        hr_pack_byte(&line->out, ' ');
    }
    hr_pack_raw(&line->out, key, strlen(key));
    hr_pack_byte(&line->out, '=');
    line->json = (struct hr_json){.packer = &line->out};
    return NULL;
}

static void put_text(struct line *line, const char *key, struct hr_span text, bool is_quoted)
{
    key = begin_field(line, key);
    if (is_quoted) {
        hr_json_text(&line->json, key, text);
    } else {
        hr_json_raw(&line->json, key, text);
    }
}

/* Writes as many whole characters as fit, and the closing quote. Writes nothing if the value cannot even begin. */
static void put_cut_text(struct line *line, const char *key, struct hr_span text, bool is_quoted)
{
    const struct line before = *line;
    put_text(line, key, HR_SPAN(""), is_quoted);
    const struct hr_packer empty = line->out;
    *line = before;
    if (!hr_packer_has_room(&empty, is_quoted ? 0 : 1)) {
        return;
    }
    struct hr_span rest = text;
    (void)hr_json_escape(&rest, empty.at + empty.wanted, empty.room - empty.wanted); /* only to measure */
    put_text(line, key, (struct hr_span){text.at, text.bytes - rest.bytes}, is_quoted);
}

/* False: it did not fit, and was cut or left out. */
static bool put_field(struct line *line, const struct hr_log_field *field)
{
    const struct line before = *line;
    const bool is_quoted = field->kind == HR_LOG_TEXT && (line->format == HR_LOG_JSON || !is_bare(field->value.text));
    switch (field->kind) {
    case HR_LOG_TEXT:
        put_text(line, field->key, field->value.text, is_quoted);
        break;
    case HR_LOG_INT:
        hr_json_signed(&line->json, begin_field(line, field->key), field->value.number);
        break;
    case HR_LOG_UINT:
        hr_json_whole(&line->json, begin_field(line, field->key), field->value.count);
        break;
    }
    if (hr_packer_fits(&line->out)) {
        return true;
    }
    *line = before;
    if (field->kind == HR_LOG_TEXT) {
        put_cut_text(line, field->key, field->value.text, is_quoted);
    }
    return false;
}

static bool put_fields(struct line *line, const struct hr_log_field *fields, size_t count)
{
    bool is_whole = true;
    for (size_t i = 0; i < count && is_whole; i++) {
        is_whole = put_field(line, &fields[i]);
    }
    return is_whole;
}

size_t hr_log_line(const struct hr_log_event *event, enum hr_log_format format, char ret_line[HR_LOG_LINE_BYTES_MAX])
{
    static const char *const levels[] = {"debug", "info", "warn", "error"};
    struct line line = {.format = format,
                        .out = {.at = ret_line, .room = HR_LOG_LINE_BYTES_MAX - TAIL_BYTES},
                        .json.packer = &line.out};
    char time[HR_INSTANT_TEXT_BYTES];
    hr_instant_text(event->at, time);
    const struct hr_log_field head[] = {
        hr_log_text("ts", hr_span_of(time)),
        hr_log_text("level", hr_span_of(levels[event->level])),
        hr_log_text("event", hr_span_of(event->name)),
    };
    if (format == HR_LOG_JSON) {
        hr_json_begin_object(&line.json);
    }
    const bool is_whole =
        put_fields(&line, head, sizeof(head) / sizeof(head[0])) && put_fields(&line, event->fields, event->field_count);
    line.out.room += TAIL_BYTES;
    if (!is_whole) {
        hr_json_bool(&line.json, begin_field(&line, "cut"), true);
    }
    if (format == HR_LOG_JSON) {
        hr_json_end_object(&line.json);
    }
    hr_json_end_line(&line.json);
    return hr_packer_bytes(&line.out).bytes;
}

void hr_log_write(const struct hr_log *log, const struct hr_log_event *event)
{
    char line[HR_LOG_LINE_BYTES_MAX];
    if (event->level < log->level_min) {
        return;
    }
    log->sink(log->context, line, hr_log_line(event, log->format, line));
}
