#include "node/config/node/api_config.h"

#include <ctype.h>
#include <stdio.h>

#include "base/assert.h"

#define MAX_DELAY_NS_DEFAULT (5 * HR_NS_PER_S)

static const struct {
    const char *name, *network;
} named_networks[] = {
    {"loopback", "127.0.0.0/8"},  {"loopback", "::1/128"},       {"private", "10.0.0.0/8"},
    {"private", "172.16.0.0/12"}, {"private", "192.168.0.0/16"}, {"private", "100.64.0.0/10"},
    {"private", "fc00::/7"},
};
#define NAMED_NETWORK_COUNT (sizeof(named_networks) / sizeof(named_networks[0]))

/* Adds the networks with this name, and returns their number. */
static uint32_t add_named(struct hr_api_config *config, struct hr_span name)
{
    uint32_t before = config->proxy_count;
    for (size_t i = 0; i < NAMED_NETWORK_COUNT; i++) {
        if (hr_span_equal(name, hr_span_of(named_networks[i].name))) {
            hr_assert(config->proxy_count < HR_TRUSTED_PROXIES_MAX);
            struct hr_cidr *next = &config->proxies[config->proxy_count];
            config->proxy_count += hr_cidr_parse(hr_span_of(named_networks[i].network), next) == HR_OK;
        }
    }
    return config->proxy_count - before;
}

static void set_header(struct hr_mapping *mapping, struct hr_span header)
{
    mapping->header_bytes = (uint8_t)header.bytes;
    for (size_t i = 0; i < header.bytes; i++) {
        mapping->header[i] = (char)tolower((unsigned char)header.at[i]);
    }
}

static void set_mapping(struct hr_api_config *config, uint32_t place, struct hr_span attribute, struct hr_span header)
{
    struct hr_mapping *mapping = &config->mappings[place];
    *mapping = (struct hr_mapping){.attribute_bytes = (uint8_t)attribute.bytes, .first = (uint8_t)place};
    memcpy(mapping->attribute, attribute.at, attribute.bytes);
    set_header(mapping, header);
}

void hr_api_config_init(struct hr_api_config *config)
{
    *config = (struct hr_api_config){.mapping_count = HR_MAPPING_DEFAULTS, .max_delay_ns = MAX_DELAY_NS_DEFAULT};
    set_mapping(config, HR_MAPPING_IP, HR_SPAN("ip"), HR_SPAN("X-Forwarded-For"));
    set_mapping(config, HR_MAPPING_METHOD, HR_SPAN("method"), HR_SPAN("X-Forwarded-Method"));
    set_mapping(config, HR_MAPPING_PATH, HR_SPAN("path"), HR_SPAN("X-Forwarded-Uri"));
    set_mapping(config, HR_MAPPING_HOST, HR_SPAN("host"), HR_SPAN("X-Forwarded-Host"));
    set_mapping(config, HR_MAPPING_API_KEY, HR_SPAN("api_key"), HR_SPAN("X-Api-Key"));
    add_named(config, HR_SPAN("loopback"));
    add_named(config, HR_SPAN("private"));
}

/* A network, or an address as the network of itself. */
static enum hr_err parse_network(struct hr_span text, struct hr_cidr *ret_network)
{
    char network[64];
    if (text.bytes == 0 || text.bytes > sizeof(network) - sizeof("/128") || memchr(text.at, '/', text.bytes) != NULL) {
        return hr_cidr_parse(text, ret_network);
    }
    const char *prefix = memchr(text.at, ':', text.bytes) != NULL ? "128" : "32";
    (void)snprintf(network, sizeof(network), "%.*s/%s", (int)text.bytes, text.at, prefix);
    return hr_cidr_parse(hr_span_of(network), ret_network);
}

static bool read_proxy(const struct hr_config_source *source, hr_doc_node node, struct hr_api_config *config)
{
    static const char what[] = "an entry of api.trusted_proxies";
    struct hr_span text;
    if (!hr_doc_scalar(source->doc, node, what, &text, source->problem)) {
        return false;
    }
    if (config->proxy_count + NAMED_NETWORK_COUNT > HR_TRUSTED_PROXIES_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "api.trusted_proxies has more than %u networks",
                            config->proxy_count);
    }
    if (add_named(config, text) > 0) {
        return true;
    }
    enum hr_err err = parse_network(text, &config->proxies[config->proxy_count]);
    if (err != HR_OK) {
        return hr_config_fault_of_form(source, node, what,
                                       err == HR_E_RANGE ? "a network with no bits set after its prefix"
                                                         : "an address, a network as 10.0.0.0/8, loopback or private");
    }
    config->proxy_count++;
    return true;
}

/* Reads each entry of a list. A single value counts as a list of one. */
static bool read_each(const struct hr_config_source *source, hr_doc_node node, struct hr_api_config *config,
                      bool (*read_entry)(const struct hr_config_source *, hr_doc_node, struct hr_api_config *))
{
    if (hr_doc_kind(source->doc, node) != HR_DOC_LIST) {
        return read_entry(source, node, config);
    }
    for (hr_doc_node item = hr_doc_first(source->doc, node); item != 0; item = hr_doc_next(source->doc, item)) {
        if (!read_entry(source, item, config)) {
            return false;
        }
    }
    return true;
}

static bool read_proxies(const struct hr_config_source *source, hr_doc_node node, struct hr_api_config *config)
{
    config->names_proxies = true;
    config->proxy_count = 0;
    return read_each(source, node, config, read_proxy);
}

static bool is_origin(const char *text)
{
    const char *host = strstr(text, "://");
    return host != NULL && host > text && host[3] != '\0' && strchr(host + 3, '/') == NULL &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.:/[]")] == '\0';
}

static bool read_origin(const struct hr_config_source *source, hr_doc_node node, struct hr_api_config *config)
{
    static const char what[] = "an entry of api.cors_origins";
    struct hr_span text;
    if (!hr_doc_scalar(source->doc, node, what, &text, source->problem)) {
        return false;
    }
    if (config->cors_origin_count == HR_CORS_ORIGINS_MAX) {
        return hr_doc_fault(source->doc, node, source->problem, "api.cors_origins has more than %d entries",
                            HR_CORS_ORIGINS_MAX);
    }
    char *origin = memset(config->cors_origins[config->cors_origin_count++], 0, HR_ORIGIN_BYTES_MAX + 1);
    text.bytes -= text.bytes > 0 && text.at[text.bytes - 1] == '/';
    for (size_t i = 0; text.bytes <= HR_ORIGIN_BYTES_MAX && i < text.bytes; i++) {
        origin[i] = (char)tolower((unsigned char)text.at[i]);
    }
    return is_origin(origin) || strcmp(origin, "*") == 0 ||
           hr_config_fault_of_form(source, node, what, "an origin, as https://app.example.com, or \"*\"");
}

const char *hr_api_config_cors_origin(const struct hr_api_config *config, struct hr_span origin)
{
    const char *any = NULL;
    for (uint32_t i = 0; origin.bytes > 0 && i < config->cors_origin_count; i++) {
        const char *entry = config->cors_origins[i];
        if (hr_span_equal(origin, hr_span_of(entry))) {
            return entry;
        }
        any = entry[0] == '*' ? entry : any;
    }
    return any;
}

static bool is_header_name(struct hr_span name)
{
    static const char signs[] = "!#$%&'*+-.^_`|~"; /* RFC 9110, 5.6.2 */
    for (size_t i = 0; i < name.bytes; i++) {
        if (!isalnum((unsigned char)name.at[i]) && memchr(signs, name.at[i], sizeof(signs) - 1) == NULL) {
            return false;
        }
    }
    return name.bytes >= 1 && name.bytes <= HR_HEADER_NAME_BYTES_MAX;
}

/* mapping_count if there is none. */
static uint32_t find_mapping(const struct hr_api_config *config, struct hr_span attribute)
{
    uint32_t i = 0;
    while (i < config->mapping_count &&
           !hr_span_equal(attribute,
                          (struct hr_span){config->mappings[i].attribute, config->mappings[i].attribute_bytes})) {
        i++;
    }
    return i;
}

static bool read_header(const struct hr_config_source *source, hr_doc_node node, struct hr_mapping *mapping)
{
    const struct hr_span header = hr_doc_text(source->doc, node);
    if (!is_header_name(header)) {
        return hr_config_fault_of_form(
            source, node, "a source of api.attributes",
            "a header's name, as X-User-Id, or {query: NAME}, {cookie: NAME} or {bearer: true}");
    }
    set_header(mapping, header);
    return true;
}

static bool read_source_name(const struct hr_config_source *source, hr_doc_node node, struct hr_mapping *mapping)
{
    const struct hr_span name = hr_doc_is_null(source->doc, node) ? HR_SPAN("") : hr_doc_text(source->doc, node);
    if (mapping->kind == HR_SOURCE_COOKIE ? !is_header_name(name)
                                          : name.bytes < 1 || name.bytes > sizeof(mapping->name)) {
        return hr_config_fault_of_form(source, node, "a query parameter or cookie of api.attributes",
                                       "a name of 1 to 64 characters, as api_key");
    }
    mapping->name_bytes = (uint8_t)name.bytes;
    memcpy(mapping->name, name.at, name.bytes);
    set_header(mapping, mapping->kind == HR_SOURCE_COOKIE ? HR_SPAN("Cookie") : HR_SPAN(""));
    return true;
}

/* A header's name, or a map with one key. */
static bool read_source(const struct hr_config_source *source, hr_doc_node node, struct hr_mapping *mapping)
{
    enum { KINDS = HR_SOURCE_BEARER + 1 };
    static const char *const names[] = {[HR_SOURCE_HEADER] = "header",
                                        [HR_SOURCE_QUERY] = "query",
                                        [HR_SOURCE_COOKIE] = "cookie",
                                        [HR_SOURCE_BEARER] = "bearer"};
    static const struct hr_doc_keys keys = {"a source of api.attributes", KINDS, names};
    hr_doc_node values[KINDS];
    if (hr_doc_kind(source->doc, node) != HR_DOC_MAP) {
        return read_header(source, node, mapping);
    }
    if (!hr_doc_fields(source->doc, node, &keys, values, source->problem)) {
        return false;
    }
    while (mapping->kind < HR_SOURCE_BEARER && values[mapping->kind] == 0) {
        mapping->kind++;
    }
    const hr_doc_node value = values[mapping->kind];
    if (value == 0 || hr_doc_count(source->doc, node) != 1) {
        return hr_config_fault_of_form(source, node, keys.what,
                                       "one key with a value; list several, as [{query: apikey}, {bearer: true}]");
    }
    if (mapping->kind != HR_SOURCE_BEARER) {
        return (mapping->kind == HR_SOURCE_HEADER ? read_header : read_source_name)(source, value, mapping);
    }
    bool is_on = false;
    set_header(mapping, HR_SPAN("Authorization"));
    return hr_doc_bool(source->doc, value, "bearer", &is_on, source->problem) &&
           (is_on || hr_config_fault_of_form(source, value, "bearer", "true; leave the source out to read no token"));
}

/* `place` is the attribute's own for its first source, and the next free one for the others. */
static bool add_source(const struct hr_config_source *source, hr_doc_node node, struct hr_span attribute,
                       uint32_t place, struct hr_api_config *config)
{
    const uint32_t first = find_mapping(config, attribute);
    if (place == HR_ATTRIBUTES_MAX) {
        return hr_doc_fault(source->doc, node, source->problem,
                            "api.attributes can add at most %d attributes or sources",
                            HR_ATTRIBUTES_MAX - HR_MAPPING_DEFAULTS);
    }
    struct hr_mapping *mapping = &config->mappings[place];
    config->mapping_count += place == config->mapping_count;
    set_mapping(config, place, attribute, HR_SPAN(""));
    mapping->first = (uint8_t)first;
    if (!hr_doc_is_null(source->doc, node) && !read_source(source, node, mapping)) {
        return false;
    }
    config->query_places |= (uint32_t)(mapping->kind == HR_SOURCE_QUERY) << place;
    return first >= HR_MAPPING_API_KEY || (place == first && mapping->kind == HR_SOURCE_HEADER) ||
           hr_doc_fault(source->doc, node, source->problem, "%.*s is read from one header, which the gateway sets",
                        (int)attribute.bytes, attribute.at);
}

/* seen: a bit for each mapping that the file has named. */
static bool read_mapping(const struct hr_config_source *source, hr_doc_node key, uint64_t *seen,
                         struct hr_api_config *config)
{
    hr_doc_node value = hr_doc_value(source->doc, key);
    struct hr_span attribute = hr_doc_text(source->doc, key);
    if (!hr_attribute_name_is_valid(attribute)) {
        return hr_config_fault_of_form(source, key, "a key of api.attributes", "an attribute's name, as user_id");
    }
    uint32_t place = find_mapping(config, attribute);
    if ((*seen >> place & 1) != 0) {
        return hr_doc_fault(source->doc, key, source->problem, "api.attributes has \"%.*s\" twice",
                            (int)attribute.bytes, attribute.at);
    }
    *seen |= UINT64_C(1) << place;
    if (hr_doc_kind(source->doc, value) != HR_DOC_LIST || hr_doc_count(source->doc, value) == 0) {
        return add_source(source, value, attribute, place, config);
    }
    for (hr_doc_node item = hr_doc_first(source->doc, value); item != 0; item = hr_doc_next(source->doc, item)) {
        if (!add_source(source, item, attribute, place, config)) {
            return false;
        }
        place = config->mapping_count;
    }
    return true;
}

static bool read_mappings(const struct hr_config_source *source, hr_doc_node map, struct hr_api_config *config)
{
    uint64_t seen = 0;
    if (!hr_doc_expect(source->doc, map, HR_DOC_MAP, "api.attributes", source->problem)) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(source->doc, map); key != 0; key = hr_doc_next(source->doc, key)) {
        if (!read_mapping(source, key, &seen, config)) {
            return false;
        }
    }
    return true;
}

static bool read_switch(const struct hr_config_source *source, hr_doc_node node, const char *what, bool *is_on)
{
    return node == 0 || hr_doc_bool(source->doc, node, what, is_on, source->problem);
}

bool hr_api_config_read(const struct hr_config_source *source, hr_doc_node section, struct hr_api_config *config)
{
    enum { ATTRIBUTES, PROXIES, MAX_DELAY, X_RATELIMIT, HOLD_SLOTS, CORS_ORIGINS, COUNT };
    static const char *const names[COUNT] = {"attributes",          "trusted_proxies", "max_delay",
                                             "x_ratelimit_headers", "hold_slots",      "cors_origins"};
    static const struct hr_doc_keys keys = {"api", COUNT, names};
    static const struct hr_duration_bounds delay = {"api.max_delay", 60, "from 1ms to 1m"};
    hr_doc_node values[COUNT];
    if (section == 0) {
        return true;
    }
    return hr_doc_fields(source->doc, section, &keys, values, source->problem) &&
           (values[ATTRIBUTES] == 0 || read_mappings(source, values[ATTRIBUTES], config)) &&
           (values[PROXIES] == 0 || read_proxies(source, values[PROXIES], config)) &&
           (values[CORS_ORIGINS] == 0 || read_each(source, values[CORS_ORIGINS], config, read_origin)) &&
           hr_config_read_duration(source, values[MAX_DELAY], &delay, &config->max_delay_ns) &&
           read_switch(source, values[X_RATELIMIT], "api.x_ratelimit_headers", &config->x_ratelimit_headers) &&
           read_switch(source, values[HOLD_SLOTS], "api.hold_slots", &config->hold_slots);
}
