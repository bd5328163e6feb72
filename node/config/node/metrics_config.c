#include "node/config/node/metrics_config.h"

#include <string.h>

#include "node/metrics/metrics_labels.h"

#define LABEL_VALUES_DEFAULT 100

/* The attribute that already has this one's name as a label; NULL: none. */
static const char *namesake(const struct hr_labels *labels, struct hr_span attribute)
{
    char name[HR_LABEL_NAME_BYTES], other[HR_LABEL_NAME_BYTES];
    hr_label_name(attribute, name);
    for (uint32_t i = 0; i < labels->count; i++) {
        hr_label_name(hr_span_of(labels->names[i]), other);
        if (strcmp(name, other) == 0) {
            return labels->names[i];
        }
    }
    return NULL;
}

static bool read_label(const struct hr_config_source *source, hr_doc_node node, const struct hr_safe_attributes *safe,
                       struct hr_labels *labels)
{
    struct hr_span name;
    if (!hr_doc_scalar(source->doc, node, "a name in metrics.labels", &name, source->problem)) {
        return false;
    }
    if (!hr_attribute_is_safe(safe, name)) {
        return hr_doc_fault(source->doc, node, source->problem,
                            "metrics.labels would show the values of \"%.*s\"; if they may be shown, add it to "
                            "safe_attributes",
                            hr_doc_shown(name), name.at);
    }
    const char *other = namesake(labels, name);
    if (other != NULL) {
        return hr_doc_fault(source->doc, node, source->problem,
                            "metrics.labels has \"%s\" and \"%.*s\", which would be the same label", other,
                            hr_doc_shown(name), name.at);
    }
    if (labels->count == HR_LABELS_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "metrics.labels has more than %d names", HR_LABELS_MAX);
    }
    memcpy(labels->names[labels->count++], name.at, name.bytes);
    return true;
}

/* A list, or one name by itself. */
static bool read_labels(const struct hr_config_source *source, hr_doc_node list, const struct hr_safe_attributes *safe,
                        struct hr_labels *labels)
{
    if (hr_doc_kind(source->doc, list) != HR_DOC_LIST) {
        return hr_doc_is_null(source->doc, list) || read_label(source, list, safe, labels);
    }
    for (hr_doc_node item = hr_doc_first(source->doc, list); item != 0; item = hr_doc_next(source->doc, item)) {
        if (!read_label(source, item, safe, labels)) {
            return false;
        }
    }
    return true;
}

bool hr_metrics_config_read(const struct hr_config_source *source, hr_doc_node section,
                            const struct hr_safe_attributes *safe, struct hr_labels *labels)
{
    enum { LABELS, LABEL_VALUES, COUNT };
    static const char *const names[COUNT] = {"labels", "label_values"};
    static const struct hr_doc_keys keys = {"metrics", COUNT, names};
    static const struct hr_amount_bounds bounds = {"metrics.label_values", 1, HR_LABEL_VALUES_MAX};
    hr_doc_node values[COUNT];
    uint64_t values_max = LABEL_VALUES_DEFAULT;
    bool is_read = hr_doc_fields(source->doc, section, &keys, values, source->problem) &&
                   (values[LABELS] == 0 || read_labels(source, values[LABELS], safe, labels)) &&
                   hr_config_read_amount(source, values[LABEL_VALUES], &bounds, &values_max);
    labels->values_max = (uint32_t)values_max;
    return is_read;
}
