#include "limiter/policy/amount_text.h"
#include "node/config/node/node.h"

#define KIB (UINT64_C(1) << 10)
#define MIB (UINT64_C(1) << 20)
#define GIB (UINT64_C(1) << 30)

static bool read_share(const struct hr_config_value *value, uint32_t *ret_ppm)
{
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (hr_span_equal(text, HR_SPAN("0"))) {
        text = HR_SPAN("0%");
    }
    return hr_percent_parse(text, ret_ppm) == HR_OK ||
           hr_config_must_be(value, "a percentage from 0% to 100%, as 1% or 0.05%");
}

static bool read_admitted(const struct hr_config_value *value)
{
    return read_share(value, value->member);
}

static bool read_denied(const struct hr_config_value *value)
{
    struct hr_audit_config *config = value->member;
    config->is_denied_auto = hr_span_equal(hr_doc_text(value->doc, value->node), HR_SPAN("auto"));
    return config->is_denied_auto || read_share(value, &config->denied_ppm);
}

#define AT(member) HR_KEY_MEMBER(struct hr_audit_config, member)

static const struct hr_config_key audit_keys[] = {
    {"file", AT(file), HR_KEY_PATH},
    {"admitted", AT(admitted_ppm), .read = read_admitted},
    {"denied", .read = read_denied},
    {"file_max", AT(file_bytes_max), HR_KEY_AMOUNT(4 * KIB, 1024 * GIB), .preset = 32 * MIB},
    {"files", AT(file_count), HR_KEY_AMOUNT(2, HR_AUDIT_FILES_MAX), .preset = 8},
    {"buffer", AT(buffer_bytes), HR_KEY_AMOUNT(64 * KIB, GIB), .preset = 8 * MIB},
    {0},
};

void hr_audit_config_init(struct hr_audit_config *config)
{
    *config = (struct hr_audit_config){.is_on = true, .is_denied_auto = true};
    hr_config_set_defaults(audit_keys, config);
}

bool hr_audit_config_read(const struct hr_config_value *value)
{
    struct hr_audit_config *config = value->member;
    if (hr_doc_kind(value->doc, value->node) != HR_DOC_SCALAR || hr_doc_is_null(value->doc, value->node)) {
        return hr_config_read_keys(value, audit_keys, value->what);
    }
    return hr_doc_bool(value->doc, value->node, value->what, &config->is_on, value->problem) ||
           hr_config_must_be(value, "a map such as {admitted: 1%}, or false");
}

bool hr_safe_attribute_read(const struct hr_config_value *entry)
{
    struct hr_safe_attributes *safe = entry->member;
    struct hr_span name;
    if (!hr_config_text(entry, &name)) {
        return false;
    }
    if (!hr_attribute_name_is_valid(name)) {
        return hr_config_must_be(entry, "1 to 64 of letters, 0-9, \"_\", \".\" and \"-\"");
    }
    if (hr_attribute_is_safe(safe, name)) {
        return true;
    }
    if (safe->count == HR_SAFE_ATTRIBUTES_MAX) {
        return HR_CONFIG_FAULT(entry, "safe_attributes has more than %d names", HR_SAFE_ATTRIBUTES_MAX);
    }
    return hr_config_copy(safe->names[safe->count++], name);
}
