#include "node/metrics/metrics_writer.h"

#include <string.h>

#define DIGITS_MAX 20 /* of 2^64 - 1 */

static void put(struct hr_metrics_writer *writer, const char *bytes, size_t count)
{
    if (writer->wanted <= writer->room && count <= writer->room - writer->wanted && count > 0) {
        memcpy(writer->at + writer->wanted, bytes, count);
    }
    writer->wanted += count;
}

static void put_text(struct hr_metrics_writer *writer, const char *text)
{
    put(writer, text, strlen(text));
}

/* With leading zeros up to digits_min. */
static void put_number(struct hr_metrics_writer *writer, uint64_t number, unsigned digits_min)
{
    char digits[DIGITS_MAX];
    unsigned at = DIGITS_MAX;
    do {
        digits[--at] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0 || DIGITS_MAX - at < digits_min);
    put(writer, digits + at, DIGITS_MAX - at);
}

/* Without trailing zeros. */
static void put_decimal(struct hr_metrics_writer *writer, struct hr_metrics_decimal value)
{
    uint64_t one = 1;
    for (unsigned i = 0; i < value.places; i++) {
        one *= 10;
    }
    uint64_t fraction = value.units % one;
    put_number(writer, value.units / one, 1);
    if (fraction == 0) {
        return;
    }
    for (; fraction % 10 == 0; fraction /= 10) {
        value.places--;
    }
    put_text(writer, ".");
    put_number(writer, fraction, value.places);
}

static void put_escaped(struct hr_metrics_writer *writer, struct hr_span value)
{
    for (size_t i = 0; i < value.bytes; i++) {
        switch (value.at[i]) {
        case '\\':
            put_text(writer, "\\\\");
            break;
        case '"':
            put_text(writer, "\\\"");
            break;
        case '\n':
            put_text(writer, "\\n");
            break;
        default:
            put(writer, &value.at[i], 1);
        }
    }
}

static void put_family(struct hr_metrics_writer *writer, const char *name, const char *type, const char *help)
{
    const char *const parts[] = {"# HELP ", name, " ", help, "\n# TYPE ", name, " ", type, "\n"};
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        put_text(writer, parts[i]);
    }
}

void hr_metrics_family(struct hr_metrics_writer *writer, const char *name, const char *help)
{
    put_family(writer, name, strstr(name, "_total") != NULL ? "counter" : "gauge", help);
}

void hr_metrics_histogram_family(struct hr_metrics_writer *writer, const char *name, const char *help)
{
    put_family(writer, name, "histogram", help);
}

void hr_metrics_begin(struct hr_metrics_writer *writer, const char *name)
{
    put_text(writer, name);
    writer->has_labels = false;
}

static void begin_label(struct hr_metrics_writer *writer, const char *label)
{
    put_text(writer, writer->has_labels ? "," : "{");
    put_text(writer, label);
    put_text(writer, "=\"");
    writer->has_labels = true;
}

void hr_metrics_label(struct hr_metrics_writer *writer, const char *label, struct hr_span value)
{
    begin_label(writer, label);
    put_escaped(writer, value);
    put_text(writer, "\"");
}

void hr_metrics_decimal_label(struct hr_metrics_writer *writer, const char *label, struct hr_metrics_decimal value)
{
    begin_label(writer, label);
    put_decimal(writer, value);
    put_text(writer, "\"");
}

void hr_metrics_text_value(struct hr_metrics_writer *writer, struct hr_span number)
{
    put_text(writer, writer->has_labels ? "} " : " ");
    put(writer, number.at, number.bytes);
    put_text(writer, "\n");
}

void hr_metrics_decimal_value(struct hr_metrics_writer *writer, struct hr_metrics_decimal value)
{
    put_text(writer, writer->has_labels ? "} " : " ");
    put_decimal(writer, value);
    put_text(writer, "\n");
}

void hr_metrics_value(struct hr_metrics_writer *writer, uint64_t value)
{
    hr_metrics_decimal_value(writer, (struct hr_metrics_decimal){value, 0});
}

void hr_metrics_labelled(struct hr_metrics_writer *writer, const char *name, const char *label,
                         struct hr_span label_value, uint64_t value)
{
    hr_metrics_begin(writer, name);
    hr_metrics_label(writer, label, label_value);
    hr_metrics_value(writer, value);
}

void hr_metrics_single(struct hr_metrics_writer *writer, const char *name, const char *help, uint64_t value)
{
    hr_metrics_family(writer, name, help);
    hr_metrics_begin(writer, name);
    hr_metrics_value(writer, value);
}

static void begin_part(struct hr_metrics_writer *writer, const struct hr_metrics_histogram *histogram,
                       const char *suffix)
{
    hr_metrics_begin(writer, histogram->name);
    put_text(writer, suffix);
    if (histogram->limit.bytes > 0) {
        hr_metrics_label(writer, "limit", histogram->limit);
    }
}

void hr_metrics_histogram(struct hr_metrics_writer *writer, const struct hr_metrics_histogram *histogram)
{
    uint64_t up_to = 0;
    for (uint32_t i = 0; i < histogram->bound_count; i++) {
        up_to += histogram->between[i];
        begin_part(writer, histogram, "_bucket");
        hr_metrics_decimal_label(writer, "le", (struct hr_metrics_decimal){histogram->bounds[i], histogram->places});
        hr_metrics_value(writer, up_to);
    }
    begin_part(writer, histogram, "_bucket");
    hr_metrics_label(writer, "le", HR_SPAN("+Inf"));
    hr_metrics_value(writer, histogram->count);
    begin_part(writer, histogram, "_sum");
    hr_metrics_decimal_value(writer, (struct hr_metrics_decimal){histogram->sum, histogram->places});
    begin_part(writer, histogram, "_count");
    hr_metrics_value(writer, histogram->count);
}
