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

void hr_watch_limits(struct hr_file_watch *watch, const char *path)
{
    struct hr_problem ignored; /* loading the limits reports it */
    hr_file_watch_add(watch, path);
    struct hr_doc *doc = hr_doc_load(path, &ignored);
    if (doc != NULL) {
        const struct hr_config_value file = {.doc = doc, .path = path, .problem = &ignored};
        add_named(watch, &file, "lists", "file");
        add_named(watch, &file, "attributes", "geoip");
        hr_doc_free(doc);
    }
    hr_file_watch_prune(watch);
}
