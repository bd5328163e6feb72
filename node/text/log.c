#include "node/text/log.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/json_string.h"
#include "node/text/time_text.h"

/* Kept free while fields are written, so that any line can still be marked and ended. */
#define TAIL_BYTES (sizeof(",\"cut\":true}\n") - 1)

#define PIECE_BYTES_MAX 64 /* of a number */

struct line {
    enum hr_log_format format;
    bool is_cut;
    size_t used, room; /* used is never more than room */
    char *at;
};

/* All or nothing, and after the first that did not fit, nothing. */
static void put(struct line *line, struct hr_span piece)
{
    if (line->is_cut || piece.bytes > line->room - line->used) {
        line->is_cut = true;
        return;
    }
    memcpy(line->at + line->used, piece.at, piece.bytes);
    line->used += piece.bytes;
}

/* Into the room that was kept free. */
static void put_tail(struct line *line, struct hr_span piece)
{
    memcpy(line->at + line->used, piece.at, piece.bytes);
    line->used += piece.bytes;
}

__attribute__((format(printf, 2, 3))) static void put_format(struct line *line, const char *format, ...)
{
    char piece[PIECE_BYTES_MAX];
    va_list args;
    va_start(args, format);
    int count = vsnprintf(piece, sizeof(piece), format, args);
    va_end(args);
    if (count > 0 && (size_t)count < sizeof(piece)) { /* it fits: every caller's pieces are bounded */
        put(line, (struct hr_span){piece, (size_t)count});
    }
}

/* Texts. */

/* As many characters as fit, with `reserved` bytes left free. */
static void put_characters(struct line *line, struct hr_span text, size_t reserved)
{
    if (!line->is_cut) {
        line->used += hr_json_escape(&text, line->at + line->used, line->room - line->used - reserved);
        line->is_cut = text.bytes > 0;
    }
}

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

/* Room for the closing quote is set aside before the opening one is written: a text that is cut is closed as well. */
static void put_quoted(struct line *line, struct hr_span text)
{
    if (line->is_cut || line->room - line->used < 2) {
        line->is_cut = true;
        return;
    }
    put(line, HR_SPAN("\""));
    put_characters(line, text, 1);
    put_tail(line, HR_SPAN("\""));
}

static void put_text(struct line *line, struct hr_span text)
{
    if (line->format == HR_LOG_JSON || !is_bare(text)) {
        put_quoted(line, text);
    } else {
        put_characters(line, text, 0);
    }
}

/* Fields. */

static void put_key(struct line *line, const char *key)
{
    bool is_json = line->format == HR_LOG_JSON;
    if (line->used > 0) {
        put(line, is_json ? HR_SPAN(",\"") : HR_SPAN(" "));
    } else {
        put(line, is_json ? HR_SPAN("{\"") : HR_SPAN(""));
    }
    put(line, hr_span_of(key));
    put(line, is_json ? HR_SPAN("\":") : HR_SPAN("="));
}

static void put_value(struct line *line, const struct hr_log_field *field)
{
    switch (field->kind) {
    case HR_LOG_TEXT:
        put_text(line, field->value.text);
        return;
    case HR_LOG_INT:
        put_format(line, "%" PRId64, field->value.number);
        return;
    case HR_LOG_UINT:
        put_format(line, "%" PRIu64, field->value.count);
        return;
    }
}

/* A field whose value could not even begin leaves no trace. */
static void put_field(struct line *line, const struct hr_log_field *field)
{
    size_t before = line->used;
    put_key(line, field->key);
    size_t begin = line->used;
    put_value(line, field);
    if (line->is_cut && line->used == begin) {
        line->used = before;
    }
}

size_t hr_log_line(const struct hr_log_event *event, enum hr_log_format format, char ret_line[HR_LOG_LINE_BYTES_MAX])
{
    static const char *const levels[] = {"debug", "info", "warn", "error"};
    struct line line = {.format = format, .room = HR_LOG_LINE_BYTES_MAX - TAIL_BYTES, .at = ret_line};
    char time[HR_INSTANT_TEXT_BYTES];
    hr_instant_text(event->at, time);
    const struct hr_log_field head[] = {
        hr_log_text("ts", hr_span_of(time)),
        hr_log_text("level", hr_span_of(levels[event->level])),
        hr_log_text("event", hr_span_of(event->name)),
    };
    for (size_t i = 0; i < sizeof(head) / sizeof(head[0]); i++) {
        put_field(&line, &head[i]);
    }
    for (size_t i = 0; i < event->field_count && !line.is_cut; i++) {
        put_field(&line, &event->fields[i]);
    }
    bool is_json = format == HR_LOG_JSON;
    if (line.is_cut) {
        put_tail(&line, is_json ? HR_SPAN(",\"cut\":true") : HR_SPAN(" cut=true"));
    }
    put_tail(&line, is_json ? HR_SPAN("}\n") : HR_SPAN("\n"));
    return line.used;
}

void hr_log_write(const struct hr_log *log, const struct hr_log_event *event)
{
    char line[HR_LOG_LINE_BYTES_MAX];
    if (event->level < log->level_min) {
        return;
    }
    log->sink(log->context, line, hr_log_line(event, log->format, line));
}
