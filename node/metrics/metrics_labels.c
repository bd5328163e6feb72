#include "node/metrics/metrics_labels.h"

#include <string.h>

#include "node/metrics/metrics_writer.h"

#define FAMILY "headroom_answers_by_label_total"

static bool needs_prefix(struct hr_span attribute)
{
    static const char *const taken[] = {"result", "job", "instance", "le", "quantile"};
    for (size_t i = 0; i < sizeof(taken) / sizeof(taken[0]); i++) {
        if (hr_span_equal(attribute, hr_span_of(taken[i]))) {
            return true;
        }
    }
    return strchr("0123456789_.-", attribute.at[0]) != NULL;
}

void hr_label_name(struct hr_span attribute, char ret_name[HR_LABEL_NAME_BYTES])
{
    size_t at = needs_prefix(attribute) ? strlen(HR_LABEL_NAME_PREFIX) : 0;
    memcpy(ret_name, HR_LABEL_NAME_PREFIX, at);
    for (size_t i = 0; i < attribute.bytes; i++) {
        ret_name[at++] = (char)(attribute.at[i] == '.' || attribute.at[i] == '-' ? '_' : attribute.at[i]);
    }
    ret_name[at] = '\0';
}

static void begin_series(struct hr_metrics_writer *writer, const struct hr_label_counts *counts, uint32_t series)
{
    char name[HR_LABEL_NAME_BYTES];
    hr_metrics_begin(writer, FAMILY);
    for (uint32_t i = 0; i < counts->labels.count; i++) {
        hr_label_name(hr_span_of(counts->labels.names[i]), name);
        hr_metrics_label(writer, name, hr_label_counts_value(counts, series, i));
    }
}

size_t hr_metrics_write_labels(const struct hr_label_counts *counts, size_t room, char *ret_text)
{
    struct hr_metrics_writer writer = {.at = ret_text, .room = room};
    if (counts->labels.count > 0) {
        hr_metrics_family(&writer, FAMILY, "Requests by their answer and by the attributes in metrics.labels.");
    }
    for (uint32_t series = 0; series < counts->series_count; series++) {
        begin_series(&writer, counts, series);
        hr_metrics_label(&writer, "result", HR_SPAN("allowed"));
        hr_metrics_value(&writer, counts->series[series].allowed);
        begin_series(&writer, counts, series);
        hr_metrics_label(&writer, "result", HR_SPAN("denied"));
        hr_metrics_value(&writer, counts->series[series].denied);
    }
    return writer.wanted;
}
