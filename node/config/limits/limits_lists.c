/* The section `lists`. */
#include <stdlib.h>

#include "base/hash.h"
#include "node/config/limits/limits.h"
#include "node/config/limits/limits_reader.h"
#include "node/text/file_bytes.h"

/* Where a list's entries come from. Either may be missing. */
struct sources {
    hr_doc_node values;
    const char *path;
    struct hr_file_bytes file;
};

static hr_doc_node first_value(const struct hr_limits_reader *r, const struct sources *sources)
{
    return sources->values == 0 ? 0 : hr_doc_first(r->doc, sources->values);
}

static bool measure_values(struct hr_limits_reader *r, const struct sources *sources, struct hr_list_size *size,
                           struct hr_list_report *report)
{
    for (hr_doc_node item = first_value(r, sources); item != 0; item = hr_doc_next(r->doc, item)) {
        struct hr_span text;
        if (!hr_doc_scalar(r->doc, item, "an entry of a list", &text, r->problem) ||
            !hr_list_entry_measure(text, size, report, r->problem)) {
            hr_doc_where(r->doc, item, r->problem);
            return false;
        }
    }
    return true;
}

static bool build(struct hr_limits_reader *r, hr_doc_node key, const struct sources *sources, struct hr_list *list)
{
    const struct hr_span text = {sources->file.at, sources->file.bytes};
    struct hr_list_size size = {0};
    struct hr_list_report *report = &r->list_reports[list - r->policy->lists];
    if (!measure_values(r, sources, &size, report) ||
        (sources->path != NULL && !hr_list_file_measure(text, sources->path, &size, report, r->problem))) {
        return false;
    }
    void *memory = hr_limits_take(r, key, 1, hr_list_bytes(&size));
    if (memory == NULL) {
        return false;
    }
    hr_list_init(list, hr_doc_text(r->doc, key), &size, memory);
    for (hr_doc_node item = first_value(r, sources); item != 0; item = hr_doc_next(r->doc, item)) {
        hr_list_entry_add(hr_doc_text(r->doc, item), list);
    }
    hr_list_file_add(text, list);
    if (text.bytes > 0) {
        r->lists_digest += hr_plain_hash(text.at, text.bytes, hr_plain_hash(list->name.at, list->name.bytes, 0));
    }
    return true;
}

static bool read_file(struct hr_limits_reader *r, hr_doc_node node, struct sources *sources)
{
    struct hr_problem problem;
    return node == 0 ||
           (hr_limits_read_path(r, node, "file", &sources->path) &&
            (r->is_alone || hr_file_read(sources->path, HR_LIST_FILE_BYTES_MAX, &sources->file, &problem) ||
             hr_limits_fault(r, node, "%s: %s", sources->path, problem.what)));
}

/* A list without entries is of use too: lists.add fills it. */
static bool read_sources(struct hr_limits_reader *r, hr_doc_node node, struct sources *sources)
{
    enum { VALUES, FILE_NAME, DESCRIPTION, KEYS };
    static const char *const names[KEYS] = {"values", "file", "description"};
    static const struct hr_doc_keys keys = {"a list's definition", KEYS, names};
    hr_doc_node values[KEYS] = {[VALUES] = node};
    struct hr_span description;
    if (hr_doc_kind(r->doc, node) != HR_DOC_LIST && !hr_doc_is_null(r->doc, node) &&
        !hr_doc_fields(r->doc, node, &keys, values, r->problem)) {
        return false;
    }
    sources->values = values[VALUES] == 0 || hr_doc_is_null(r->doc, values[VALUES]) ? 0 : values[VALUES];
    return (sources->values == 0 || hr_doc_expect(r->doc, sources->values, HR_DOC_LIST, "values", r->problem)) &&
           hr_limits_read_description(r, values[DESCRIPTION], &description) && read_file(r, values[FILE_NAME], sources);
}

static bool read_list(struct hr_limits_reader *r, hr_doc_node key, struct hr_list *list)
{
    struct sources sources = {0};
    bool is_read = hr_limits_read_name(r, key, "a list's name", &list->name) &&
                   read_sources(r, hr_doc_value(r->doc, key), &sources) && build(r, key, &sources, list);
    free(sources.file.at);
    return is_read;
}

bool hr_limits_read_lists(struct hr_limits_reader *r, hr_doc_node node, struct hr_policy *policy)
{
    if (node == 0 || !hr_limits_expect_entries(r, node, HR_DOC_MAP, "lists", HR_LISTS_MAX)) {
        return node == 0;
    }
    struct hr_list *lists = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*lists));
    policy->lists = lists;
    r->list_reports = hr_limits_take(r, node, hr_doc_count(r->doc, node), sizeof(*r->list_reports));
    bool is_read = lists != NULL && r->list_reports != NULL;
    for (hr_doc_node key = hr_doc_first(r->doc, node); is_read && key != 0; key = hr_doc_next(r->doc, key)) {
        is_read = hr_limits_expect_first(r, node, key) && read_list(r, key, &lists[policy->list_count++]);
    }
    return is_read;
}
