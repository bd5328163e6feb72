#include "node/config/node/audit_config.h"

#include <string.h>

#include "limiter/policy/amount_text.h"

#define KIB (UINT64_C(1) << 10)
#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

void hr_audit_config_init(struct hr_audit_config *config)
{
    *config = (struct hr_audit_config){
        .is_on = true, .is_denied_auto = true, .file_bytes_max = 32 * MIB, .file_count = 8, .buffer_bytes = 8 * MIB};
}

static bool read_rate(const struct hr_config_source *source, hr_doc_node node, const char *what, uint32_t *ret_ppm)
{
    struct hr_span text;
    if (!hr_doc_scalar(source->doc, node, what, &text, source->problem)) {
        return false;
    }
    text = hr_span_equal(text, HR_SPAN("0")) ? HR_SPAN("0%") : text;
    return hr_percent_parse(text, ret_ppm) == HR_OK ||
           hr_config_fault_of_form(source, node, what, "a percentage from 0% to 100%, as 1% or 0.05%");
}

static bool read_denied(const struct hr_config_source *source, hr_doc_node node, struct hr_audit_config *config)
{
    config->is_denied_auto = hr_span_equal(hr_doc_text(source->doc, node), HR_SPAN("auto"));
    return config->is_denied_auto || read_rate(source, node, "audit.denied", &config->denied_ppm);
}

bool hr_audit_config_read(const struct hr_config_source *source, hr_doc_node section, struct hr_audit_config *config)
{
    enum { PATH, ADMITTED, DENIED, FILE_MAX, FILES, BUFFER, COUNT };
    static const char *const names[COUNT] = {"file", "admitted", "denied", "file_max", "files", "buffer"};
    static const struct hr_doc_keys keys = {"audit", COUNT, names};
    static const struct hr_amount_bounds file_max = {"audit.file_max", 4 * KIB, 1024 * GIB};
    static const struct hr_amount_bounds files = {"audit.files", 2, HR_AUDIT_FILES_MAX};
    static const struct hr_amount_bounds buffer = {"audit.buffer", 64 * KIB, GIB};
    hr_doc_node values[COUNT];
    uint64_t file_count = config->file_count;
    if (hr_doc_kind(source->doc, section) == HR_DOC_SCALAR && !hr_doc_is_null(source->doc, section)) {
        return hr_doc_bool(source->doc, section, "audit", &config->is_on, source->problem) ||
               hr_config_fault_of_form(source, section, "audit", "a map such as {admitted: 1%}, or false");
    }
    bool is_read =
        hr_doc_fields(source->doc, section, &keys, values, source->problem) &&
        (values[PATH] == 0 || hr_config_read_path(source, values[PATH], "audit.file", config->file)) &&
        (values[ADMITTED] == 0 || read_rate(source, values[ADMITTED], "audit.admitted", &config->admitted_ppm)) &&
        (values[DENIED] == 0 || read_denied(source, values[DENIED], config)) &&
        hr_config_read_amount(source, values[FILE_MAX], &file_max, &config->file_bytes_max) &&
        hr_config_read_amount(source, values[FILES], &files, &file_count) &&
        hr_config_read_amount(source, values[BUFFER], &buffer, &config->buffer_bytes);
    config->file_count = (uint32_t)file_count;
    return is_read;
}

static bool read_safe_name(const struct hr_config_source *source, hr_doc_node node, struct hr_safe_attributes *safe)
{
    static const char what[] = "a name in safe_attributes";
    struct hr_span name;
    if (!hr_doc_scalar(source->doc, node, what, &name, source->problem)) {
        return false;
    }
    if (!hr_attribute_name_is_valid(name)) {
        return hr_config_fault_of_form(source, node, what, "1 to 64 of letters, 0-9, \"_\", \".\" and \"-\"");
    }
    if (hr_attribute_is_safe(safe, name)) {
        return true;
    }
    if (safe->count == HR_SAFE_ATTRIBUTES_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "safe_attributes has more than %d names",
                            HR_SAFE_ATTRIBUTES_MAX);
    }
    char *place = safe->names[safe->count++];
    memcpy(place, name.at, name.bytes);
    place[name.bytes] = '\0';
    return true;
}

/* A list, or one name by itself. */
bool hr_safe_attributes_read(const struct hr_config_source *source, hr_doc_node list, struct hr_safe_attributes *safe)
{
    if (hr_doc_kind(source->doc, list) != HR_DOC_LIST) {
        return read_safe_name(source, list, safe);
    }
    for (hr_doc_node item = hr_doc_first(source->doc, list); item != 0; item = hr_doc_next(source->doc, item)) {
        if (!read_safe_name(source, item, safe)) {
            return false;
        }
    }
    return true;
}
