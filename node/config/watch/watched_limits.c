#include "base/hash.h"
#include "limiter/policy/limit_field.h"
#include "node/config/node/config_values.h"
#include "node/config/watch/watch.h"

/* The files at SECTION.*.FIELD. */
static void add_named(struct hr_file_watch *watch, const struct hr_config_value *file, const char *section,
                      const char *field)
{
    const struct hr_doc *doc = file->doc;
    hr_doc_node map = hr_doc_find(doc, hr_doc_root(doc), hr_span_of(section));
    if (map == 0 || hr_doc_kind(doc, map) != HR_DOC_MAP) {
        return;
    }
    for (hr_doc_node key = hr_doc_first(doc, map); key != 0; key = hr_doc_next(doc, key)) {
        char path[HR_CONFIG_PATH_BYTES_MAX + 1];
        struct hr_config_value name =
            hr_config_part(file, hr_doc_find(doc, hr_doc_value(doc, key), hr_span_of(field)), field);
        name.member = path;
        if (name.node != 0 && hr_config_read_path(&name)) {
            hr_file_watch_add(watch, path);
        }
    }
}

/* Of all its texts, in order. A document's depth is bounded. */
static uint64_t hash_texts(const struct hr_doc *doc, hr_doc_node node, uint64_t seed)
{
    if (hr_doc_kind(doc, node) == HR_DOC_SCALAR) {
        const struct hr_span text = hr_doc_text(doc, node);
        return hr_plain_hash(text.at, text.bytes, seed);
    }
    bool is_map = hr_doc_kind(doc, node) == HR_DOC_MAP;
    for (hr_doc_node item = hr_doc_first(doc, node); item != 0; item = hr_doc_next(doc, item)) {
        seed = hash_texts(doc, is_map ? hr_doc_value(doc, item) : item, seed);
    }
    return seed;
}

/* Hashes the fields of a counter's identity. Peers compare the result, so their order is fixed by the table. */
static uint64_t digest_limit(const struct hr_doc *doc, hr_doc_node limit)
{
    const char *names[HR_LIMIT_FIELDS] = {0};
    for (const struct hr_limit_field_spec *spec = hr_limit_fields; spec < hr_limit_fields + HR_LIMIT_FIELDS; spec++) {
        if (spec->identity > 0) {
            names[spec->identity - 1] = spec->name;
        }
    }
    uint64_t digest = 0;
    for (size_t i = 0; names[i] != NULL; i++) {
        hr_doc_node value = hr_doc_find(doc, limit, hr_span_of(names[i]));
        digest = value == 0 ? digest : hash_texts(doc, value, digest + i);
    }
    return digest;
}

static uint64_t digest_limits(const struct hr_doc *doc)
{
    uint64_t sum = 0;
    hr_doc_node list = hr_doc_find(doc, hr_doc_root(doc), HR_SPAN("limits"));
    for (hr_doc_node limit = list == 0 ? 0 : hr_doc_first(doc, list); limit != 0; limit = hr_doc_next(doc, limit)) {
        sum += digest_limit(doc, limit);
    }
    return sum;
}

uint64_t hr_watch_limits(struct hr_file_watch *watch, const char *path)
{
    struct hr_problem ignored; /* loading the limits reports it */
    uint64_t digest = 0;
    hr_file_watch_add(watch, path);
    struct hr_doc *doc = hr_doc_load(path, &ignored);
    if (doc != NULL) {
        const struct hr_config_value file = {.doc = doc, .path = path, .problem = &ignored};
        add_named(watch, &file, "lists", "file");
        add_named(watch, &file, "attributes", "geoip");
        digest = digest_limits(doc);
        hr_doc_free(doc);
    }
    hr_file_watch_prune(watch);
    return digest;
}
