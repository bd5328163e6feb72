#include "base/inline.h"
#include "node/door/common/common.h"
#include "rpc/msgpack/scalar.h"

#define BIT(place) (UINT32_C(1) << (place))
#define REQUEST_LINE_BITS (BIT(HR_MAPPING_METHOD) | BIT(HR_MAPPING_PATH) | BIT(HR_MAPPING_HOST))
#define ALWAYS_BITS (BIT(HR_MAPPING_IP) | REQUEST_LINE_BITS)
#define REPORT_OPTIONS_MAX 8 /* more than the method takes, so that it refuses a longer list */

/* The value, with the letters from `first` on in the other case. */
static struct hr_span fold(struct hr_span text, char first, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    struct hr_span value = hr_attribute_text(text, room);
    for (size_t i = 0; i < value.bytes; i++) {
        char c = value.at[i];
        room[i] = (char)(c >= first && c < first + 26 ? c ^ 0x20 : c);
    }
    return (struct hr_span){room, value.bytes};
}

/* Without the port, and the dot that roots a name. */
static struct hr_span host_name(struct hr_span host)
{
    struct hr_span name = hr_http_before(host, host.bytes > 0 && host.at[0] == '[' ? ']' : ':');
    if (name.bytes < host.bytes && host.at[name.bytes] == ']') {
        name.bytes++;
    }
    while (name.bytes > 0 && name.at[name.bytes - 1] == '.') {
        name.bytes--;
    }
    return name;
}

struct hr_span hr_http_host(struct hr_span authority, char room[HR_ATTRIBUTE_VALUE_BYTES_MAX])
{
    return fold(host_name(authority), 'A', room);
}

static void pack_pair(struct hr_packer *params, const struct hr_mapping *mapping, struct hr_span value)
{
    hr_pack_text(params, (struct hr_span){mapping->attribute, mapping->attribute_bytes});
    hr_pack_text(params, value);
}

/* The mapped headers that count. */
static uint32_t present_in(const struct hr_gateway_request *from)
{
    return from->path_below.bytes > 0 ? from->head->present & ~REQUEST_LINE_BITS : from->head->present;
}

static struct hr_span mapped_or(const struct hr_gateway_request *from, uint32_t place, struct hr_span otherwise)
{
    return (present_in(from) & BIT(place)) != 0 ? from->head->mapped[place] : otherwise;
}

static struct hr_span target_of(const struct hr_gateway_request *from)
{
    return mapped_or(from, HR_MAPPING_PATH, from->path_below);
}

/* A mapping's value as it was written; empty if it is absent. False: the query has several. */
static bool find_value(const struct hr_gateway_request *from, uint32_t place, struct hr_span *ret_value)
{
    const struct hr_mapping *mapping = &from->config->mappings[place];
    *ret_value = mapped_or(from, place, HR_SPAN(""));
    return mapping->kind != HR_SOURCE_QUERY ||
           hr_http_source_find(mapping, mapped_or(from, HR_MAPPING_PATH, from->head->target), ret_value);
}

/* The message names the source alone, since its values may be secrets. */
static void set_conflict(const struct hr_mapping *mapping, struct hr_fault *ret_fault)
{
    static const char *const texts[] = {[HR_SOURCE_HEADER] = "a header has several values, or is misspelt: ",
                                        [HR_SOURCE_QUERY] = "a query parameter has several values: ",
                                        [HR_SOURCE_COOKIE] = "a cookie has several values: ",
                                        [HR_SOURCE_BEARER] = "a header has several bearer tokens: "};
    hr_fault_set(ret_fault, HR_CODE_INVALID_ARGUMENT, texts[mapping->kind]);
    hr_fault_quote(ret_fault, mapping->name_bytes > 0 ? (struct hr_span){mapping->name, mapping->name_bytes}
                                                      : (struct hr_span){mapping->header, mapping->header_bytes});
}

bool hr_http_is_checkable(const struct hr_gateway_request *from, struct hr_fault *ret_fault)
{
    uint32_t conflicting = from->head->conflicting & present_in(from) & ALWAYS_BITS;
    if (conflicting != 0) {
        set_conflict(&from->config->mappings[__builtin_ctz(conflicting)], ret_fault);
        return false;
    }
    return hr_http_path_is_clear(target_of(from), ret_fault);
}

/* A bit for each mapping whose value is sent, and for the first conflicting one of each attribute that has any. */
struct sources {
    uint32_t chosen, invalid;
    struct hr_span values[HR_ATTRIBUTES_MAX];
};

/* Gives each attribute but those of ALWAYS_BITS its first source that is present, unless any is conflicting. */
static void choose_sources(const struct hr_gateway_request *from, struct sources *ret_sources)
{
    uint32_t served = 0, present = 0;
    ret_sources->chosen = ret_sources->invalid = 0;
    for (uint32_t left = (from->head->present & ~ALWAYS_BITS) | from->config->query_places; left != 0;
         left &= left - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(left), attribute = BIT(from->config->mappings[place].first);
        if (find_value(from, place, &ret_sources->values[place]) && (from->head->conflicting & BIT(place)) == 0) {
            present |= ret_sources->values[place].bytes > 0 ? BIT(place) : 0;
        } else {
            ret_sources->invalid |= (served & attribute) == 0 ? BIT(place) : 0;
            served |= attribute;
        }
    }
    for (; present != 0; present &= present - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(present), attribute = BIT(from->config->mappings[place].first);
        ret_sources->chosen |= (served & attribute) == 0 ? BIT(place) : 0;
        served |= attribute;
    }
}

HR_APART static void pack_invalid(struct hr_packer *params, const struct hr_gateway_request *from, uint32_t invalid)
{
    hr_pack_text(params, HR_SPAN("invalid_attributes"));
    hr_pack_map(params, (uint32_t)__builtin_popcount(invalid));
    for (; invalid != 0; invalid &= invalid - 1) {
        const struct hr_mapping *mapping = &from->config->mappings[__builtin_ctz(invalid)];
        struct hr_fault reason;
        set_conflict(mapping, &reason);
        pack_pair(params, mapping, hr_fault_text(&reason));
    }
}

HR_APART static void pack_decoded(struct hr_packer *params, const struct hr_mapping *mapping, struct hr_span value)
{
    char decoded[HR_SOURCE_BYTES_MAX], room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    pack_pair(params, mapping, hr_attribute_text(hr_http_source_decode(mapping, value, decoded), room));
}

static void pack_attributes(struct hr_packer *params, const struct hr_gateway_request *from,
                            const struct sources *sources, struct hr_span path)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_http_request *head = from->head;
    const struct hr_mapping *mappings = from->config->mappings;
    const struct hr_ip_text client = hr_http_client_address(from->peer, &head->forwarded_for, from->config);
    hr_pack_text(params, HR_SPAN("attributes"));
    hr_pack_map(params, (uint32_t)__builtin_popcount(sources->chosen | ALWAYS_BITS));
    pack_pair(params, &mappings[HR_MAPPING_IP], (struct hr_span){client.at, client.bytes});
    pack_pair(params, &mappings[HR_MAPPING_METHOD], fold(mapped_or(from, HR_MAPPING_METHOD, head->method), 'a', room));
    pack_pair(params, &mappings[HR_MAPPING_PATH], path);
    pack_pair(params, &mappings[HR_MAPPING_HOST], hr_http_host(mapped_or(from, HR_MAPPING_HOST, head->host), room));
    for (uint32_t left = sources->chosen; left != 0; left &= left - 1) {
        const int place = __builtin_ctz(left);
        if (mappings[place].kind == HR_SOURCE_HEADER) {
            pack_pair(params, &mappings[place], hr_attribute_text(sources->values[place], room));
        } else {
            pack_decoded(params, &mappings[place], sources->values[place]);
        }
    }
}

/* The text up to the separator. *rest is then what follows that. */
static struct hr_span take_until(struct hr_span *rest, char separator)
{
    const char *end = rest->bytes == 0 ? NULL : memchr(rest->at, separator, rest->bytes);
    const struct hr_span part = {rest->at, end == NULL ? rest->bytes : (size_t)(end - rest->at)};
    *rest = end == NULL ? HR_SPAN("") : (struct hr_span){end + 1, rest->bytes - part.bytes - 1};
    return hr_http_trim(part);
}

/* NAME=NUMBER or id=TEXT. The method refuses what it does not take. */
static void pack_report_option(struct hr_packer *params, struct hr_span option)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span name = take_until(&option, '=');
    int64_t millionths = 0;
    hr_pack_text(params, hr_attribute_text(name, room));
    if (!hr_span_equal(name, HR_SPAN("id")) && hr_millionths_parse(option, &millionths) == HR_OK && millionths >= 0 &&
        millionths % HR_MILLIONTHS == 0) {
        hr_pack_whole(params, (uint64_t)(millionths / HR_MILLIONTHS));
    } else {
        hr_pack_text(params, hr_attribute_text(option, room));
    }
}

/* The options follow the status and have no header of their own, which an older gateway would take from its client. */
void hr_http_pack_report(struct hr_packer *params, const struct hr_gateway_request *from)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    struct sources sources;
    struct hr_span rest = from->head->headroom_status, options[REPORT_OPTIONS_MAX];
    const struct hr_span status = take_until(&rest, ';');
    uint32_t count = 0;
    for (; rest.bytes > 0 && count < REPORT_OPTIONS_MAX; count++) {
        options[count] = take_until(&rest, ';');
    }
    choose_sources(from, &sources);
    hr_pack_map(params, 2 + count);
    pack_attributes(params, from, &sources, hr_http_path(target_of(from), room));
    hr_pack_text(params, HR_SPAN("status"));
    hr_pack_text(params, hr_attribute_text(status, room));
    for (uint32_t i = 0; i < count; i++) {
        pack_report_option(params, options[i]);
    }
}

static void pack_check(struct hr_packer *params, const struct hr_gateway_request *from, struct hr_span path)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span other_path = hr_http_other_path(target_of(from), room);
    struct sources sources;
    choose_sources(from, &sources);
    hr_pack_map(params, 3U + (other_path.bytes > 0) + (sources.invalid != 0));
    pack_attributes(params, from, &sources, path);
    if (sources.invalid != 0) {
        pack_invalid(params, from, sources.invalid);
    }
    if (other_path.bytes > 0) {
        hr_pack_text(params, HR_SPAN("other_path"));
        hr_pack_text(params, other_path);
    }
    hr_pack_text(params, HR_SPAN("windows"));
    hr_pack_bool(params, true);
    hr_pack_text(params, HR_SPAN("max_delay_ms"));
    hr_pack_whole(params, from->config->max_delay_ns / HR_NS_PER_MS);
}

void hr_http_pack_check(struct hr_packer *params, const struct hr_gateway_request *from)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    pack_check(params, from, hr_http_path(target_of(from), room));
}

bool hr_http_pack_literal_check(struct hr_packer *params, const struct hr_gateway_request *from)
{
    char room[HR_ATTRIBUTE_VALUE_BYTES_MAX], literal_room[HR_ATTRIBUTE_VALUE_BYTES_MAX];
    const struct hr_span literal = hr_http_literal_path(target_of(from), literal_room);
    if (hr_span_equal(literal, hr_http_path(target_of(from), room))) {
        return false;
    }
    pack_check(params, from, literal);
    return true;
}
