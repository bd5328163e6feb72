#include <string.h>

#include "node/config/node/config_yaml.h"
#include "node/config/node/node.h"
#include "node/metrics/metrics_labels.h"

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

static bool read_label(const struct hr_config_value *entry)
{
    struct hr_node_config *config = entry->member;
    struct hr_labels *labels = &config->metric_labels;
    struct hr_span name;
    if (!hr_config_text(entry, &name)) {
        return false;
    }
    if (!hr_attribute_is_safe(&config->safe_attributes, name)) {
        return HR_CONFIG_FAULT(entry,
                               "metrics.labels would show the values of \"%.*s\"; if they may be shown, add it to "
                               "safe_attributes",
                               hr_doc_shown(name), name.at);
    }
    const char *other = namesake(labels, name);
    if (other != NULL) {
        return HR_CONFIG_FAULT(entry, "metrics.labels has \"%s\" and \"%.*s\", which would be the same label", other,
                               hr_doc_shown(name), name.at);
    }
    if (labels->count == HR_LABELS_MAX) {
        return HR_CONFIG_FAULT(entry, "metrics.labels has more than %d names", HR_LABELS_MAX);
    }
    return hr_config_copy(labels->names[labels->count++], name);
}

static bool read_labels(const struct hr_config_value *list)
{
    return hr_doc_is_null(list->doc, list->node) || hr_config_read_each(list, "a name in metrics.labels", read_label);
}

const struct hr_config_key hr_metrics_keys[] = {
    {"labels", .read = read_labels},
    {"label_values", HR_KEY_MEMBER(struct hr_node_config, metric_labels.values_max),
     HR_KEY_AMOUNT(1, HR_LABEL_VALUES_MAX), .preset = 100},
    {0},
};
