#include "node/config/node/envoy_config.h"

#include <stdlib.h>
#include <strings.h>

#include "limiter/policy/limit.h"

void hr_envoy_config_init(struct hr_envoy_config *config)
{
    const char *merge = getenv("MERGE_DOMAIN_CONFIG");
    *config = (struct hr_envoy_config){
        .merge_domains =
            merge != NULL && (strcasecmp(merge, "true") == 0 || strcasecmp(merge, "t") == 0 || strcmp(merge, "1") == 0),
    };
}

static bool read_domain(const struct hr_config_source *source, hr_doc_node node, struct hr_envoy_config *config)
{
    static const char what[] = "a domain in envoy.native_domains";
    struct hr_span name;
    if (!hr_doc_scalar(source->doc, node, what, &name, source->problem)) {
        return false;
    }
    if (name.bytes == 0 || name.bytes > HR_NATIVE_DOMAIN_BYTES_MAX || !hr_attribute_value_is_valid(name)) {
        return hr_config_fault_of_form(source, node, what, "1 to 127 bytes of text");
    }
    if (config->native_domain_count == HR_NATIVE_DOMAINS_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "envoy.native_domains has more than %d domains",
                            HR_NATIVE_DOMAINS_MAX);
    }
    char *place = config->native_domains[config->native_domain_count++];
    memcpy(place, name.at, name.bytes);
    place[name.bytes] = '\0';
    return true;
}

/* A list, or one domain by itself. */
static bool read_domains(const struct hr_config_source *source, hr_doc_node node, struct hr_envoy_config *config)
{
    if (hr_doc_kind(source->doc, node) != HR_DOC_LIST) {
        return read_domain(source, node, config);
    }
    for (hr_doc_node item = hr_doc_first(source->doc, node); item != 0; item = hr_doc_next(source->doc, item)) {
        if (!read_domain(source, item, config)) {
            return false;
        }
    }
    return true;
}

bool hr_envoy_config_read(const struct hr_config_source *source, hr_doc_node section, struct hr_envoy_config *config)
{
    enum { FOLDER, NATIVE, MERGE, COUNT };
    static const char *const names[COUNT] = {"config", "native_domains", "merge_domains"};
    static const struct hr_doc_keys keys = {"envoy", COUNT, names};
    hr_doc_node values[COUNT];
    return hr_doc_fields(source->doc, section, &keys, values, source->problem) &&
           (values[FOLDER] == 0 || hr_config_read_path(source, values[FOLDER], "envoy.config", config->folder)) &&
           (values[NATIVE] == 0 || read_domains(source, values[NATIVE], config)) &&
           (values[MERGE] == 0 ||
            hr_doc_bool(source->doc, values[MERGE], "envoy.merge_domains", &config->merge_domains, source->problem));
}

bool hr_envoy_is_native(const struct hr_envoy_config *config, struct hr_span domain)
{
    for (uint32_t i = 0; i < config->native_domain_count; i++) {
        if (hr_span_equal(hr_span_of(config->native_domains[i]), domain)) {
            return true;
        }
    }
    return false;
}
