#include <ctype.h>
#include <stdio.h>

#include "base/assert.h"
#include "node/config/node/node.h"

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
    *config = (struct hr_api_config){.mapping_count = HR_MAPPING_DEFAULTS};
    hr_config_set_defaults(hr_api_keys, config);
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

static bool read_proxy(const struct hr_config_value *entry)
{
    struct hr_api_config *config = entry->member;
    struct hr_span text;
    if (!hr_config_text(entry, &text)) {
        return false;
    }
    if (config->proxy_count + NAMED_NETWORK_COUNT > HR_TRUSTED_PROXIES_MAX) {
        return HR_CONFIG_FAULT(entry, "api.trusted_proxies has more than %u networks", config->proxy_count);
    }
    if (add_named(config, text) > 0) {
        return true;
    }
    enum hr_err err = parse_network(text, &config->proxies[config->proxy_count]);
    if (err != HR_OK) {
        return hr_config_must_be(entry, err == HR_E_RANGE ? "a network with no bits set after its prefix"
                                                          : "an address, a network as 10.0.0.0/8, loopback or private");
    }
    config->proxy_count++;
    return true;
}

static bool read_proxies(const struct hr_config_value *list)
{
    struct hr_api_config *config = list->member;
    config->names_proxies = true;
    config->proxy_count = 0;
    return hr_config_read_each(list, "an entry of api.trusted_proxies", read_proxy);
}

static bool is_origin(const char *text)
{
    const char *host = strstr(text, "://");
    return host != NULL && host > text && host[3] != '\0' && strchr(host + 3, '/') == NULL &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.:/[]")] == '\0';
}

static bool read_origin(const struct hr_config_value *entry)
{
    struct hr_api_config *config = entry->member;
    struct hr_span text;
    if (!hr_config_text(entry, &text)) {
        return false;
    }
    if (config->cors_origin_count == HR_CORS_ORIGINS_MAX) {
        return HR_CONFIG_FAULT(entry, "api.cors_origins has more than %d entries", HR_CORS_ORIGINS_MAX);
    }
    char *origin = memset(config->cors_origins[config->cors_origin_count++], 0, HR_ORIGIN_BYTES_MAX + 1);
    text.bytes -= text.bytes > 0 && text.at[text.bytes - 1] == '/';
    for (size_t i = 0; text.bytes <= HR_ORIGIN_BYTES_MAX && i < text.bytes; i++) {
        origin[i] = (char)tolower((unsigned char)text.at[i]);
    }
    return is_origin(origin) || strcmp(origin, "*") == 0 ||
           hr_config_must_be(entry, "an origin, as https://app.example.com, or \"*\"");
}

const char *hr_api_config_cors_origin(const struct hr_api_config *config, struct hr_span origin)
{
    const char *any = NULL;
    for (uint32_t i = 0; origin.bytes > 0 && i < config->cors_origin_count; i++) {
        const char *entry = config->cors_origins[i];
        if (hr_span_equal(origin, hr_span_of(entry))) {
            return entry;
        }
        if (entry[0] == '*') {
            any = entry;
        }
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

static bool read_header(const struct hr_config_value *source, struct hr_mapping *mapping)
{
    const struct hr_span header = hr_doc_text(source->doc, source->node);
    if (!is_header_name(header)) {
        return hr_config_must_be(source,
                                 "a header's name, as X-User-Id, or {query: NAME}, {cookie: NAME} or {bearer: true}");
    }
    set_header(mapping, header);
    return true;
}

static bool read_source_name(const struct hr_config_value *value, struct hr_mapping *mapping)
{
    const struct hr_span name =
        hr_doc_is_null(value->doc, value->node) ? HR_SPAN("") : hr_doc_text(value->doc, value->node);
    if (mapping->kind == HR_SOURCE_COOKIE ? !is_header_name(name)
                                          : name.bytes < 1 || name.bytes > sizeof(mapping->name)) {
        return hr_config_must_be(value, "a name of 1 to 64 characters, as api_key");
    }
    mapping->name_bytes = (uint8_t)name.bytes;
    memcpy(mapping->name, name.at, name.bytes);
    set_header(mapping, mapping->kind == HR_SOURCE_COOKIE ? HR_SPAN("Cookie") : HR_SPAN(""));
    return true;
}

/* A header's name, or a map with one key. */
static bool read_source(const struct hr_config_value *source, struct hr_mapping *mapping)
{
    enum { KINDS = HR_SOURCE_BEARER + 1 };
    static const char *const names[] = {[HR_SOURCE_HEADER] = "header",
                                        [HR_SOURCE_QUERY] = "query",
                                        [HR_SOURCE_COOKIE] = "cookie",
                                        [HR_SOURCE_BEARER] = "bearer"};
    const struct hr_doc_keys keys = {source->what, KINDS, names};
    hr_doc_node nodes[KINDS];
    if (hr_doc_kind(source->doc, source->node) != HR_DOC_MAP) {
        return read_header(source, mapping);
    }
    if (!hr_doc_fields(source->doc, source->node, &keys, nodes, source->problem)) {
        return false;
    }
    if (hr_doc_count(source->doc, source->node) != 1) {
        return hr_config_must_be(source, "one key with a value; list several, as [{query: apikey}, {bearer: true}]");
    }
    while (mapping->kind < HR_SOURCE_BEARER && nodes[mapping->kind] == 0) {
        mapping->kind++;
    }
    struct hr_config_value value = hr_config_part(source, nodes[mapping->kind], source->what);
    if (mapping->kind == HR_SOURCE_HEADER) {
        return read_header(&value, mapping);
    }
    if (mapping->kind != HR_SOURCE_BEARER) {
        value.what = "a query parameter or cookie of api.attributes";
        return read_source_name(&value, mapping);
    }
    bool is_on = false;
    value.what = "bearer";
    set_header(mapping, HR_SPAN("Authorization"));
    return hr_doc_bool(value.doc, value.node, value.what, &is_on, value.problem) &&
           (is_on || hr_config_must_be(&value, "true; leave the source out to read no token"));
}

/* `place` is the attribute's own for its first source, and the next free one for the others. */
static bool add_source(const struct hr_config_value *map, hr_doc_node node, struct hr_span attribute, uint32_t place)
{
    const struct hr_config_value source = hr_config_part(map, node, "a source of api.attributes");
    struct hr_api_config *config = map->member;
    const uint32_t first = find_mapping(config, attribute);
    if (place == HR_ATTRIBUTES_MAX) {
        return HR_CONFIG_FAULT(&source, "api.attributes can add at most %d attributes or sources",
                               HR_ATTRIBUTES_MAX - HR_MAPPING_DEFAULTS);
    }
    struct hr_mapping *mapping = &config->mappings[place];
    config->mapping_count += place == config->mapping_count;
    set_mapping(config, place, attribute, HR_SPAN(""));
    mapping->first = (uint8_t)first;
    if (!hr_doc_is_null(map->doc, node) && !read_source(&source, mapping)) {
        return false;
    }
    config->query_places |= (uint32_t)(mapping->kind == HR_SOURCE_QUERY) << place;
    return first >= HR_MAPPING_API_KEY || (place == first && mapping->kind == HR_SOURCE_HEADER) ||
           HR_CONFIG_FAULT(&source, "%.*s is read from one header, which the gateway sets", (int)attribute.bytes,
                           attribute.at);
}

/* seen: a bit for each mapping that the file has named. */
static bool read_mapping(const struct hr_config_value *map, hr_doc_node key, uint64_t *seen)
{
    const struct hr_api_config *config = map->member;
    const struct hr_config_value name = hr_config_part(map, key, "a key of api.attributes");
    const struct hr_span attribute = hr_doc_text(map->doc, key);
    const hr_doc_node sources = hr_doc_value(map->doc, key);
    if (!hr_attribute_name_is_valid(attribute)) {
        return hr_config_must_be(&name, "an attribute's name, as user_id");
    }
    uint32_t place = find_mapping(config, attribute);
    if ((*seen >> place & 1) != 0) {
        return HR_CONFIG_FAULT(&name, "api.attributes has \"%.*s\" twice", (int)attribute.bytes, attribute.at);
    }
    *seen |= UINT64_C(1) << place;
    if (hr_doc_kind(map->doc, sources) != HR_DOC_LIST || hr_doc_count(map->doc, sources) == 0) {
        return add_source(map, sources, attribute, place);
    }
    for (hr_doc_node item = hr_doc_first(map->doc, sources); item != 0; item = hr_doc_next(map->doc, item)) {
        if (!add_source(map, item, attribute, place)) {
            return false;
        }
        place = config->mapping_count;
    }
    return true;
}

static bool read_mappings(const struct hr_config_value *map)
{
    uint64_t seen = 0;
    if (!hr_doc_expect(map->doc, map->node, HR_DOC_MAP, map->what, map->problem)) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(map->doc, map->node); key != 0; key = hr_doc_next(map->doc, key)) {
        if (!read_mapping(map, key, &seen)) {
            return false;
        }
    }
    return true;
}

#define AT(member) HR_KEY_MEMBER(struct hr_api_config, member)

const struct hr_config_key hr_api_keys[] = {
    {"attributes", .read = read_mappings},
    {"trusted_proxies", .read = read_proxies},
    {"cors_origins", HR_KEY_LIST("an entry of api.cors_origins", read_origin), .is_listed_last = true},
    {"max_delay", AT(max_delay_ns), HR_KEY_DURATION(60 * HR_NS_PER_S, "from 1ms to 1m"), .preset = 5 * HR_NS_PER_S},
    {"x_ratelimit_headers", AT(x_ratelimit_headers), HR_KEY_BOOL},
    {"hold_slots", AT(hold_slots), HR_KEY_BOOL},
    {"refusals", AT(refusals), .read = hr_api_refusals_read, .is_listed_last = true},
    {0},
};
