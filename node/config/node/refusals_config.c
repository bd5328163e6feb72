#include <string.h>

#include "base/utf8.h"
#include "node/config/node/node.h"

/* RFC 9110, 5.6.2 */
#define TOKEN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~"

static bool read_status(const struct hr_config_value *value)
{
    static const char *const names[] = {"402", "403", "429"};
    static const uint32_t statuses[] = {402, 403, 429};
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        if (hr_span_equal(text, hr_span_of(names[i]))) {
            *(uint32_t *)value->member = statuses[i];
            return true;
        }
    }
    return hr_config_must_be(value, "402, 403 or 429");
}

static bool is_printable_ascii(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        if (text.at[i] < ' ' || text.at[i] > '~') {
            return false;
        }
    }
    return true;
}

/* TYPE/SUBTYPE, and any parameters after a semicolon. */
static bool is_media_type(const char *text)
{
    const char *slash = text + strspn(text, TOKEN);
    if (slash == text || *slash != '/') {
        return false;
    }
    const char *end = slash + 1 + strspn(slash + 1, TOKEN);
    return end > slash + 1 && (*end == '\0' || end[strspn(end, " ")] == ';');
}

static bool read_content_type(const struct hr_config_value *value)
{
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (text.bytes > HR_API_REFUSAL_TYPE_BYTES_MAX) {
        return HR_CONFIG_FAULT(value, "%s may have %d bytes, not %zu", value->what, HR_API_REFUSAL_TYPE_BYTES_MAX,
                               text.bytes);
    }
    hr_config_copy(value->member, text);
    return (is_printable_ascii(text) && is_media_type(value->member)) ||
           hr_config_must_be(value, "a media type, as application/json");
}

static bool has_control_character(struct hr_span text)
{
    for (size_t i = 0; i < text.bytes; i++) {
        const uint8_t byte = (uint8_t)text.at[i];
        if ((byte < ' ' && byte != '\t' && byte != '\r' && byte != '\n') || byte == 0x7f) {
            return true;
        }
    }
    return false;
}

static bool read_body(const struct hr_config_value *value)
{
    struct hr_span text;
    if (hr_doc_kind(value->doc, value->node) != HR_DOC_SCALAR) {
        return HR_CONFIG_FAULT(value, "%s must be text; put JSON in single quotes", value->what);
    }
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (text.bytes > HR_API_REFUSAL_BODY_BYTES_MAX) {
        return HR_CONFIG_FAULT(value, "%s may have %d bytes, not %zu", value->what, HR_API_REFUSAL_BODY_BYTES_MAX,
                               text.bytes);
    }
    if (has_control_character(text) || !hr_utf8_is_valid(text)) {
        return HR_CONFIG_FAULT(value, "%s must be UTF-8 without control characters, except tabs and line breaks",
                               value->what);
    }
    char *body = value->member;
    hr_config_copy(body, text);
    return body[strspn(body, " \t\r\n")] != '\0' ||
           HR_CONFIG_FAULT(value, "%s is empty; leave it out to change only the status", value->what);
}

#define AT(member) HR_KEY_MEMBER(struct hr_api_refusal, member)

static const struct hr_config_key refusal_keys[] = {
    {"status", AT(status), .read = read_status, .is_required = true},
    {"content_type", AT(content_type), .read = read_content_type},
    {"body", AT(body), .read = read_body},
    {0},
};

const struct hr_api_refusal *hr_api_refusals_find(const struct hr_api_refusals *refusals, struct hr_span name)
{
    for (uint32_t i = 0; i < refusals->count; i++) {
        if (hr_span_equal(name, hr_span_of(refusals->at[i].name))) {
            return &refusals->at[i];
        }
    }
    return NULL;
}

static bool read_fields(const struct hr_config_value *map, hr_doc_node node, struct hr_api_refusal *refusal)
{
    struct hr_config_value entry = hr_config_part(map, node, "an entry of api.refusals");
    entry.member = refusal;
    if (!hr_config_read_keys(&entry, refusal_keys, NULL)) {
        return false;
    }

    const bool has_body = refusal->body[0] != '\0', has_type = refusal->content_type[0] != '\0';
    if (has_body && !has_type) {
        return HR_CONFIG_FAULT(&entry, "a body in api.refusals needs a content_type, as application/json");
    }
    if (has_type && !has_body) {
        return HR_CONFIG_FAULT(&entry, "a content_type in api.refusals needs a body");
    }
    return true;
}

static bool read_entry(const struct hr_config_value *map, hr_doc_node key)
{
    struct hr_api_refusals *refusals = map->member;
    const struct hr_config_value at_key = hr_config_part(map, key, "a key of api.refusals");
    const struct hr_span name = hr_doc_text(map->doc, key);
    if (!hr_limit_name_is_valid(name)) {
        return hr_config_must_be(&at_key, "the name of a limit or rule, as credits");
    }
    if (hr_api_refusals_find(refusals, name) != NULL) {
        return HR_CONFIG_FAULT(&at_key, "api.refusals has \"%.*s\" twice", (int)name.bytes, name.at);
    }
    if (refusals->count == HR_API_REFUSALS_MAX) {
        return HR_CONFIG_FAULT(&at_key, "api.refusals has more than %d entries", HR_API_REFUSALS_MAX);
    }

    struct hr_api_refusal *refusal = &refusals->at[refusals->count++];
    hr_config_copy(refusal->name, name);
    return read_fields(map, hr_doc_value(map->doc, key), refusal);
}

bool hr_api_refusals_read(const struct hr_config_value *value)
{
    if (!hr_doc_expect(value->doc, value->node, HR_DOC_MAP, value->what, value->problem)) {
        return false;
    }
    for (hr_doc_node key = hr_doc_first(value->doc, value->node); key != 0; key = hr_doc_next(value->doc, key)) {
        if (!read_entry(value, key)) {
            return false;
        }
    }
    return true;
}

bool hr_api_refusal_is_unused(const struct hr_api_refusal *refusal, const struct hr_limit *limits, uint32_t limit_count,
                              const struct hr_policy *policy)
{
    const struct hr_span name = hr_span_of(refusal->name);
    for (uint32_t i = 0; i < limit_count; i++) {
        if (hr_span_equal(limits[i].name, name)) {
            return false;
        }
    }
    return hr_policy_rule(policy, name) == NULL;
}
