#include "node/config/node/config_values.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "limiter/policy/amount_text.h"

#define SECTION_KEYS_MAX 32
#define WHAT_BYTES 64 /* a key with its sections, such as tls.redis.certificate */

struct hr_config_value hr_config_part(const struct hr_config_value *value, hr_doc_node node, const char *what)
{
    return (struct hr_config_value){value->doc, value->path, value->problem, node, what, value->key, value->member};
}

bool hr_config_text(const struct hr_config_value *value, struct hr_span *ret_text)
{
    return hr_doc_scalar(value->doc, value->node, value->what, ret_text, value->problem);
}

bool hr_config_copy(char *place, struct hr_span text)
{
    memcpy(place, text.at, text.bytes);
    place[text.bytes] = '\0';
    return true;
}

hr_doc_node hr_config_find(const struct hr_doc *doc, const char *path)
{
    hr_doc_node node = hr_doc_root(doc);
    for (const char *dot; (dot = strchr(path, '.')) != NULL; path = dot + 1) {
        node = hr_doc_find(doc, node, (struct hr_span){path, (size_t)(dot - path)});
    }
    return hr_doc_find(doc, node, hr_span_of(path));
}

bool hr_config_must_be(const struct hr_config_value *value, const char *form)
{
    const struct hr_span text = hr_doc_text(value->doc, value->node);
    return HR_CONFIG_FAULT(value, "%s must be %s, not \"%.*s\"", value->what, form, hr_doc_shown(text), text.at);
}

/* --- types --- */

/* The member is a bool, an enum, a uint32_t or a uint64_t. Always true. */
static bool store(const struct hr_config_key *key, void *member, uint64_t number)
{
    if (key->bytes == sizeof(bool)) {
        *(bool *)member = number != 0;
    } else if (key->bytes == sizeof(uint32_t)) {
        hr_assert(number <= UINT32_MAX);
        memcpy(member, &(uint32_t){(uint32_t)number}, sizeof(uint32_t));
    } else {
        hr_assert(key->bytes == sizeof(uint64_t));
        memcpy(member, &number, sizeof(number));
    }
    return true;
}

bool hr_config_read_bool(const struct hr_config_value *value)
{
    hr_assert(value->key->bytes == sizeof(bool));
    return hr_doc_bool(value->doc, value->node, value->what, value->member, value->problem);
}

bool hr_config_read_choice(const struct hr_config_value *value)
{
    const struct hr_doc_keys words = {value->what, (uint32_t)value->key->max, value->key->choices};
    uint32_t index = 0;
    return hr_doc_choice(value->doc, value->node, &words, &index, value->problem) &&
           store(value->key, value->member, value->key->min + index);
}

bool hr_config_read_amount(const struct hr_config_value *value)
{
    const struct hr_config_key *key = value->key;
    struct hr_span text;
    uint64_t number = 0;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    enum hr_err err = hr_amount_parse_or_zero(text, &number);
    if (err == HR_E_INVALID) {
        return hr_config_must_be(value, "a whole number, as 100, 10k or 2MiB");
    }
    if (err != HR_OK || number < key->min || number > key->max) {
        return HR_CONFIG_FAULT(value, "%s must be from %llu to %llu, not \"%.*s\"", value->what,
                               (unsigned long long)key->min, (unsigned long long)key->max, hr_doc_shown(text), text.at);
    }
    return store(key, value->member, number);
}

bool hr_config_read_duration(const struct hr_config_value *value)
{
    struct hr_span text;
    uint64_t ns = 0;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    enum hr_err err = hr_period_parse(text, &ns);
    if (err != HR_OK || ns > value->key->max) {
        return hr_config_must_be(value, err == HR_E_INVALID ? "a duration, as 100ms or 1s" : value->key->range);
    }
    return store(value->key, value->member, ns);
}

bool hr_config_read_path(const struct hr_config_value *value)
{
    struct hr_span text;
    if (!hr_config_text(value, &text)) {
        return false;
    }
    if (text.bytes == 0 || memchr(text.at, '\0', text.bytes) != NULL) {
        return hr_config_must_be(value, "a path");
    }
    const char *slash = strrchr(value->path, '/');
    size_t folder_bytes = slash == NULL || text.at[0] == '/' ? 0 : (size_t)(slash - value->path) + 1;
    if (folder_bytes + text.bytes > HR_CONFIG_PATH_BYTES_MAX) {
        return HR_CONFIG_FAULT(value, "%s is longer than a path can be: %zu bytes", value->what,
                               folder_bytes + text.bytes);
    }
    return hr_config_copy(mempcpy(value->member, value->path, folder_bytes), text);
}

bool hr_config_read_each(const struct hr_config_value *list, const char *what, hr_config_reader *read)
{
    struct hr_config_value entry = hr_config_part(list, list->node, what);
    if (hr_doc_kind(list->doc, list->node) != HR_DOC_LIST) {
        return read(&entry);
    }
    for (entry.node = hr_doc_first(list->doc, list->node); entry.node != 0;
         entry.node = hr_doc_next(list->doc, entry.node)) {
        if (!read(&entry)) {
            return false;
        }
    }
    return true;
}

/* --- sections --- */

void hr_config_set_defaults(const struct hr_config_key *keys, void *section)
{
    for (const struct hr_config_key *key = keys; key->name != NULL; key++) {
        if (key->keys != NULL) {
            hr_config_set_defaults(key->keys, (char *)section + key->offset);
        } else if (key->preset != 0) {
            store(key, (char *)section + key->offset, key->preset);
        }
    }
}

/* Refuses a key that is unknown or given twice. */
static bool has_known_keys(const struct hr_config_value *map, const struct hr_config_key *keys)
{
    const char *names[SECTION_KEYS_MAX];
    hr_doc_node nodes[SECTION_KEYS_MAX];
    uint32_t count = 0;
    for (int pass = 0; pass < 2; pass++) {
        for (const struct hr_config_key *key = keys; key->name != NULL; key++) {
            if (key->is_listed_last == (pass == 1)) {
                hr_assert(count < SECTION_KEYS_MAX);
                names[count++] = key->name;
            }
        }
    }
    return hr_doc_fields(map->doc, map->node, &(struct hr_doc_keys){map->what, count, names}, nodes, map->problem);
}

static bool has_what_it_needs(const struct hr_config_value *value)
{
    return value->key->needs == NULL || hr_config_find(value->doc, value->key->needs) != 0 ||
           HR_CONFIG_FAULT(value, "%s needs %s", value->what, value->key->needs);
}

/* A section checks what it needs when it is read. */
static bool check_value(const struct hr_config_value *value)
{
    return value->key->keys != NULL || has_what_it_needs(value);
}

static bool read_value(const struct hr_config_value *value)
{
    const struct hr_config_key *key = value->key;
    return key->entry != NULL ? hr_config_read_each(value, key->entry, key->read) : key->read(value);
}

/* Calls `visit` for each key that is given, and stops at a required one that is not. */
static bool visit_keys(const struct hr_config_value *map, const struct hr_config_key *keys, const char *prefix,
                       hr_config_reader *visit)
{
    for (const struct hr_config_key *key = keys; key->name != NULL; key++) {
        char what[WHAT_BYTES];
        (void)snprintf(what, sizeof(what), "%s%s%s", prefix != NULL ? prefix : "", prefix != NULL ? "." : "",
                       key->name);
        struct hr_config_value value =
            hr_config_part(map, hr_doc_find(map->doc, map->node, hr_span_of(key->name)), what);
        value.key = key;
        value.member = (char *)map->member + key->offset;
        if (value.node == 0 && key->is_required) {
            return HR_CONFIG_FAULT(map, "%s needs \"%s\"", map->what, key->name);
        }
        if (value.node != 0 && !visit(&value)) {
            return false;
        }
    }
    return true;
}

/* Unknown keys are reported first, then missing keys, then wrong values. */
bool hr_config_read_keys(const struct hr_config_value *map, const struct hr_config_key *keys, const char *prefix)
{
    return has_known_keys(map, keys) && visit_keys(map, keys, prefix, check_value) &&
           visit_keys(map, keys, prefix, read_value);
}

bool hr_config_read_section(const struct hr_config_value *value)
{
    return has_what_it_needs(value) && hr_config_read_keys(value, value->key->keys, value->what);
}
