#include "node/config/node/config_values.h"

#include <string.h>

#include "base/units.h"
#include "limiter/policy/amount_text.h"

bool hr_config_fault_of_form(const struct hr_config_source *source, hr_doc_node node, const char *what,
                             const char *form)
{
    struct hr_span text = hr_doc_text(source->doc, node);
    return hr_doc_fault(source->doc, node, source->problem, "%s must be %s, not \"%.*s\"", what, form,
                        hr_doc_shown(text), text.at);
}

bool hr_config_read_path(const struct hr_config_source *source, hr_doc_node node, const char *what,
                         char ret_path[HR_CONFIG_PATH_BYTES_MAX + 1])
{
    struct hr_span text;
    if (!hr_doc_scalar(source->doc, node, what, &text, source->problem)) {
        return false;
    }
    if (text.bytes == 0 || memchr(text.at, '\0', text.bytes) != NULL) {
        return hr_config_fault_of_form(source, node, what, "a path");
    }
    const char *slash = strrchr(source->path, '/');
    size_t folder_bytes = slash == NULL || text.at[0] == '/' ? 0 : (size_t)(slash - source->path) + 1;
    if (folder_bytes + text.bytes > HR_CONFIG_PATH_BYTES_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "%s is longer than a path can be: %zu bytes", what,
                            folder_bytes + text.bytes);
    }
    memcpy(ret_path, source->path, folder_bytes);
    memcpy(ret_path + folder_bytes, text.at, text.bytes);
    ret_path[folder_bytes + text.bytes] = '\0';
    return true;
}

bool hr_config_read_amount(const struct hr_config_source *source, hr_doc_node node,
                           const struct hr_amount_bounds *bounds, uint64_t *amount)
{
    struct hr_span text;
    uint64_t number = 0; /* stays, where it is out of even the widest range */
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(source->doc, node, bounds->what, &text, source->problem)) {
        return false;
    }
    if (hr_amount_parse(text, &number) == HR_E_INVALID) {
        return hr_config_fault_of_form(source, node, bounds->what, "a whole number, as 100, 10k or 2MiB");
    }
    if (number < bounds->min || number > bounds->max) {
        return hr_doc_fault(source->doc, node, source->problem, "%s must be from %llu to %llu, not \"%.*s\"",
                            bounds->what, (unsigned long long)bounds->min, (unsigned long long)bounds->max,
                            hr_doc_shown(text), text.at);
    }
    *amount = number;
    return true;
}

bool hr_config_read_duration(const struct hr_config_source *source, hr_doc_node node,
                             const struct hr_duration_bounds *bounds, uint64_t *duration_ns)
{
    struct hr_span text;
    uint64_t ns = 0;
    if (node == 0) {
        return true;
    }
    if (!hr_doc_scalar(source->doc, node, bounds->what, &text, source->problem)) {
        return false;
    }
    enum hr_err err = hr_period_parse(text, &ns);
    if (err == HR_E_INVALID) {
        return hr_config_fault_of_form(source, node, bounds->what, "a duration, as 100ms or 1s");
    }
    if (err != HR_OK || ns > bounds->max_s * (uint64_t)HR_NS_PER_S) {
        return hr_config_fault_of_form(source, node, bounds->what, bounds->range);
    }
    *duration_ns = ns;
    return true;
}
